//! Keeps a send that Qpid JMS repeats after a reconnect from being stored on a second member of a uniform cluster.
//!
//! A JMS session has one unanswered send at most, so only its first send on a connection can be a repeat. That send is looked up and
//! fenced on the other members, and is in doubt unless all of them answer.
//!
//! A new connection must work while a member is down, and looks like a restored one. So an *opening send*, which could be the first of a
//! new connection, is always fenced on a majority of the members before it is stored. Any later majority then knows that it was tried.
//!
//! The Java library marks a repeat with its age. It is in doubt if a queue manager has dropped ids of that age, also outside a uniform cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_cluster::homes::Homes;
use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::stopping;
use ferrymq_runtime::ids;
use ferrymq_types::{
    MessageDescriptor, PropertyValue, QueueManagerName, ReasonCode, Timestamp, UnitOfWorkId,
};
use futures::future::{BoxFuture, join_all};

use super::group::Groups;
use crate::application::{Call, Caller, PutCall, PutState};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A repeat follows the restoration of the links at once. Within this time, no timestamp shows that a send is new.
const REPEAT_WINDOW: Duration = Duration::from_secs(5);

/// How far a client's clock may differ from ours.
const CLOCK_SKEW: Duration = Duration::from_secs(1);

/// The highest number of a session, and of a producer in it, with an opening send. It bounds the cost of a producer for each message.
const OPENING_NUMBER_MAX: u64 = 32;

/// The object of the refusal.
const OBJECT: &str = "this send";

/// A section of delivery annotations that precedes the unchanged message. Its last eight bytes follow: the age in milliseconds.
const AGE_MARK: &[u8] = b"\x00\x53\x71\xc1\x1d\x02\xa3\x11x-opt-ferrymq-age\x80";

/// What a node knows of a connection's previous member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    /// The connection is new, or the node has not heard of it.
    Unknown,
    /// It is on the member that it had, or was sent to.
    Returned,
    /// Its member is down or is no longer one.
    Left(QueueManagerName),
}

/// The check of one connection's sends.
#[derive(Debug)]
pub(super) struct Repeats {
    groups: Arc<Groups>,
    origin: Origin,
    /// The time from its last restored link to these sends.
    idle: Duration,
}

/// The members that must say that they lack a send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quorum {
    Running,
    Majority,
    All,
}

impl Quorum {
    /// `members` includes the one that asks.
    const fn is_met(self, members: usize, silent: usize) -> bool {
        match self {
            Self::Running => true,
            Self::Majority => 2 * silent < members,
            Self::All => silent == 0,
        }
    }
}

/// Whether a send was refused as in doubt. Unlike after other errors with 9002, a reconnect would not settle it.
pub(super) fn is_refusal(error: &CallError) -> bool {
    error.reason == ReasonCode::IN_DOUBT && error.object.as_deref() == Some(OBJECT)
}

/// The age and the message of a marked repeat.
pub(super) fn split_age(payload: &Bytes) -> Option<(Duration, Bytes)> {
    let (age, message) = payload.strip_prefix(AGE_MARK)?.split_first_chunk()?;
    let age = Duration::from_millis(u64::from_be_bytes(*age));
    Some((age, payload.slice_ref(message)))
}

/// Replaces each marked repeat that this queue manager might not recognise by its failure.
pub(super) async fn check_ages(caller: &Caller, calls: &mut [(u64, Call)]) {
    for (_, call) in calls {
        if let Call::Put(PutCall {
            repeat_age: Some(age),
            ..
        }) = call
        {
            // An unused id has an outcome only if all outcomes of that age are kept.
            let probe = async {
                caller
                    .resolve("", ids::random_unit_of_work()?, *age)
                    .await
                    .map_err(|it| it.reason.into())
            };
            let why = match Box::pin(probe).await {
                Ok(outcome) if outcome.row.is_some() => continue,
                Ok(_) => forgotten(caller.queue_manager_name()),
                Err(why) => why,
            };
            *call = Call::Invalid { why, adds_to: None };
        }
    }
}

impl Repeats {
    pub(super) const fn new(groups: Arc<Groups>, origin: Origin, idle: Duration) -> Self {
        Self {
            groups,
            origin,
            idle,
        }
    }

    /// Replaces each put among `first_sends` that must not be stored by its failure: 9020 if a member has it.
    pub(super) async fn check(
        &self,
        caller: &Caller,
        first_sends: &[u64],
        calls: &mut [(u64, Call)],
    ) {
        let mut checks = Vec::new();
        for (number, call) in calls {
            if first_sends.contains(number) {
                checks.push(self.check_call(caller, call));
            }
        }
        join_all(checks).await;
    }

    fn check_call<'a>(&'a self, caller: &'a Caller, call: &'a mut Call) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (Call::Put(send), homes) = (&mut *call, caller.homes()) else {
                return;
            };
            let Some(token) = send.put.token.filter(|_| homes.table().is_some()) else {
                return;
            };
            let found = tokio::select! {
                found = self.search(caller, token, &send.put.descriptor, send.repeat_age) => found,
                () = homes.replication().host().cancelled() => Err(stopping()),
            };
            let why = match found {
                Ok(PutState::Absent(token)) => {
                    send.put.token = Some(token);
                    return;
                }
                Ok(PutState::Forgotten) => forgotten(caller.queue_manager_name()),
                Ok(PutState::Stored) => ReasonCode::PUT_ID_REUSED.into(),
                Err(why) => why,
            };
            *call = Call::Invalid { why, adds_to: None };
        })
    }

    async fn search(
        &self,
        caller: &Caller,
        token: UnitOfWorkId,
        message: &MessageDescriptor,
        age: Option<Duration>,
    ) -> Result<PutState, Failure> {
        let (homes, started) = (caller.homes(), Instant::now());
        let mut quorum = self.quorum(message, caller.now());
        'members: loop {
            // This member's token is chosen first, so that two searches for one send cannot both let it pass.
            let members = self.members(&homes);
            let own = caller
                .find_put(caller.queue_manager_name(), token, false, None)
                .await?;
            if own == PutState::Stored {
                return Ok(own);
            }
            // A member whose next token is not the first has fenced an earlier attempt.
            let is_untried = |state: PutState| state == PutState::Absent(token);
            if !is_untried(own) {
                quorum = Quorum::All;
            }
            let mut silent = Vec::from_iter(&members);
            let mut asks_all = quorum == Quorum::All;
            loop {
                let (mut asked, mut questions) = (Vec::new(), Vec::new());
                for &member in &silent {
                    if asks_all || homes.is_up(member) {
                        asked.push(member);
                        questions.push(caller.find_put(
                            member,
                            token,
                            true,
                            age.map(|it| it + started.elapsed()),
                        ));
                    }
                }
                let answers = join_all(questions).await;
                for (member, answer) in asked.into_iter().zip(answers) {
                    match answer {
                        Ok(PutState::Stored) => return answer,
                        Ok(PutState::Forgotten) => return Err(forgotten(member)),
                        Ok(state) if is_untried(state) => {}
                        Ok(_) => quorum = Quorum::All,
                        Err(_) => continue,
                    }
                    silent.retain(|it| *it != member);
                }
                // The outcomes of a deleted member may have reached its heir after that answered.
                if self.members(&homes) != members {
                    continue 'members;
                }
                if quorum.is_met(members.len() + 1, silent.len()) {
                    return Ok(own);
                }
                let mut down = silent.clone();
                down.retain(|it| !self.groups.is_awaited(it, started.elapsed()));
                if asks_all
                    && !quorum.is_met(members.len() + 1, down.len())
                    && let Some(member) = down.first()
                {
                    return Err(in_doubt(member, quorum));
                }
                asks_all = true;
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// The other members, and the connection's last one if that has left the cluster with its outcomes.
    fn members(&self, homes: &Homes) -> Vec<QueueManagerName> {
        let (mut members, definitions) = (
            homes.others(),
            homes.replication().host().metadata().definitions(),
        );
        if let Origin::Left(left) = &self.origin
            && left != homes.handle().name()
            && !members.contains(left)
            && definitions.queue_managers.contains_key(left)
        {
            members.push(left.clone());
        }
        members
    }

    fn quorum(&self, message: &MessageDescriptor, now: Timestamp) -> Quorum {
        match (is_opening(message), message.properties.get("jms.Tms")) {
            (true, _) => Quorum::Majority,
            (false, Some(PropertyValue::Int64(created))) if is_new(*created, now, self.idle) => {
                Quorum::Running
            }
            (false, _) => Quorum::All,
        }
    }
}

/// Whether both the client's clock and ours show that a message was created after its connection was restored.
fn is_new(created: i64, now: Timestamp, idle: Duration) -> bool {
    let created = Timestamp::from_millis(u64::try_from(created).unwrap_or(0));
    idle >= REPEAT_WINDOW && now.since(created) <= idle && created.since(now) <= CLOCK_SKEW
}

/// Whether a message could be the first of a new connection.
pub(super) fn is_opening(message: &MessageDescriptor) -> bool {
    matches!(message.properties.get("jms.Mid"), Some(PropertyValue::String(id)) if is_opening_id(id))
}

/// The default ids of Qpid JMS end with `:SESSION:PRODUCER-SEQUENCE`, which count from 1.
fn is_opening_id(id: &str) -> bool {
    let is_low = |it: &str| it.parse::<u64>().is_ok_and(|it| it <= OPENING_NUMBER_MAX);
    id.strip_suffix("-1")
        .is_some_and(|producer| producer.rsplit(':').take(2).all(is_low))
}

fn forgotten(by: &QueueManagerName) -> Failure {
    Failure::of(ReasonCode::IN_DOUBT, &OBJECT).explained(&format!(
        "{OBJECT} may have been stored before a reconnect, and its id may have been dropped by {by} since, so it was not stored again; check at the receiver before you repeat it, or send in transactions"
    ))
}

fn in_doubt(member: &QueueManagerName, quorum: Quorum) -> Failure {
    let failure = Failure::of(ReasonCode::IN_DOUBT, &OBJECT);
    failure.explained(&if quorum == Quorum::All {
        format!(
            "member {member} does not answer, and may have stored {OBJECT} before a reconnect, so it was not stored again; check at the receiver when {member} is back, or send it again if a duplicate does no harm"
        )
    } else {
        format!(
            "member {member} does not answer, and only a majority of the members can tell a producer's first send from a repeat, so {OBJECT} was not stored here; start {member}, or name one member in amqp.vhost; this producer can send it again now, but after a reconnect that may store it twice"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_timestamp_makes_a_send_new_right_after_a_reconnect() {
        let new = |created: i64, idle| {
            let now = Timestamp::from_millis(100_000);
            is_new(created * 1000, now, Duration::from_secs(idle))
        };
        assert!((-1..200).all(|created| !new(created, 4)));
        assert_eq!(
            [0, 94, 95, 101, 102].map(|it| new(it, 5)),
            [false, false, true, true, false]
        );
    }

    #[test]
    fn only_the_first_default_id_of_an_early_producer_is_an_opening_one() {
        let opens = |end| is_opening_id(&format!("ID:12345678-1234-1234-1234-123456789012{end}"));
        assert_eq!([":1:1:1-1", ":900:32:32-1"].map(opens), [true; 2]);
        assert_eq!(
            [":1:1:1-2", ":1:1:1-11", ":1:33:1-1", ":1:1:33-1", ""].map(opens),
            [false; 5]
        );
    }

    #[test]
    fn half_of_the_members_are_no_majority() {
        let most_silent = |all| (0..all).rfind(|silent| Quorum::Majority.is_met(all, *silent));
        assert_eq!([1, 2, 3, 4, 5].map(most_silent), [0, 0, 1, 1, 2].map(Some));
    }
}
