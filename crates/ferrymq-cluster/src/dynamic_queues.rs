//! Keeps the name of a dynamic queue unique in a uniform cluster.
//!
//! Only its own engine knows a dynamic queue, so the other members are asked before a name is taken. A permanent one that is wanted
//! on a second member becomes a shared definition. Each engine then merges its own into that, also one that was down.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_objects::{Action, LocalQueue, ObjectKind, Queue, Usage};
use ferrymq_proto::member_v1::{FindDynamic, FoundDynamic};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode, mqrccf};
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::homes::{Answer, Homes};
use crate::queue_managers::APPLY_TIMEOUT;
use crate::replication::MemberCall;

/// Defined queues from which applications can add no more. Beyond: 2102.
const QUEUES_MAX: usize = 20_000;

/// How long after a creation the other members are asked again.
const SECOND_LOOK: Duration = Duration::from_secs(2);

/// The least time between two searches for hidden queues.
const RENAME_INTERVAL: Duration = Duration::from_secs(1);

impl MemberCall for FindDynamic {
    const KIND: &'static str = "find-dynamic";
    const TIMEOUT: Duration = Duration::from_secs(5);
    type Reply = FoundDynamic;
}

fn find_dynamic(names: &[QueueName], share: bool) -> FindDynamic {
    let names = names.iter().map(ToString::to_string).collect();
    FindDynamic { names, share }
}

impl Answer for FindDynamic {
    async fn answer(self, homes: &Homes) -> Result<FoundDynamic, Failure> {
        let names = self.names.iter().filter_map(|it| QueueName::new(it).ok());
        let request = request::FindDynamic(names.collect());
        let mut queues = homes.handle().connect().ask(request).await?;
        let found = self
            .names
            .iter()
            .find_map(|name| queues.remove(&QueueName::new(name).ok()?));
        let Some(queue) = found else {
            return Ok(FoundDynamic::default());
        };
        let is_shared = self.share && !is_counted(&queue.base.name) && can_be_shared(homes, &queue);
        if is_shared {
            define(homes, queue).await?;
        }
        Ok(FoundDynamic {
            exists: true,
            is_shared,
        })
    }
}

/// Whether a name ends in a plain counter, with which members of release 0.2.0 gave different queues the same name.
fn is_counted(name: &QueueName) -> bool {
    let mut high_digits = name.as_str().bytes().rev().skip(10).take(6);
    is_generated(name) && high_digits.all(|digit| digit == b'0')
}

/// Whether a name ends as those that a queue manager generates.
pub fn is_generated(name: &QueueName) -> bool {
    let ending = name.as_str().bytes().rev();
    !name.has_two_forms()
        && ending
            .take_while(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
            .count()
            >= 16
}

/// Whether this is an application's permanent queue in a uniform cluster. Each member makes its own queues for failed messages.
pub fn can_be_shared(homes: &Homes, queue: &LocalQueue) -> bool {
    let (objects, name) = (homes.handle().objects(), &queue.base.name);
    homes.table().is_some()
        && !queue.definition_type.is_temporary()
        && queue.usage == Usage::Normal
        && !name.as_str().starts_with("SYSTEM.")
        && objects.usage_by_policy(name).is_none()
        && !ferrymq_authority::is_own_queue_name(&objects, name)
}

type Answers = Vec<(QueueManagerName, Result<FoundDynamic, Failure>)>;

/// Asks the other members that are running.
fn ask(homes: &Homes, index: u64, call: FindDynamic) -> BoxFuture<'_, Answers> {
    let mut members = homes.others();
    members.retain(|member| homes.is_up(member));
    Box::pin(async move {
        let answers = homes
            .replication()
            .ask_members(&members, index, &call)
            .await;
        members.into_iter().zip(answers).collect::<Answers>()
    })
}

/// Another member that has a dynamic queue with one of these names.
pub async fn holder(homes: &Homes, names: &[QueueName]) -> Option<QueueManagerName> {
    let mut answers = ask(homes, 0, find_dynamic(names, false)).await.into_iter();
    answers.find_map(|(member, found)| found.ok()?.exists.then_some(member))
}

/// Keeps the messages reachable whose queue has lost its name to an alias, remote, model or transmission queue.
pub(crate) async fn rename_hidden(homes: Homes) {
    let handle = homes.handle();
    let mut views = handle.homes().watch();
    loop {
        let request = request::RenameHiddenQueues;
        if homes.table().is_some()
            && let Ok(renamed) = handle.connect().ask(request).await
        {
            let qmgr = handle.name();
            for (old, new) in renamed {
                warn!(id = "FMQ9732W", %qmgr, "a definition has taken the name of the dynamic queue {old}, which is now {new}; pass its messages on with `ferrymq move {new} TARGET --all -m {qmgr}`, and delete it");
            }
        }
        sleep(RENAME_INTERVAL).await;
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// Makes another member's dynamic queue of this name a shared one. Returns whether there was one.
///
/// # Errors
/// 2100 if it cannot be shared, or unless the caller `may_share` it.
pub async fn share(homes: &Homes, name: &QueueName, may_share: bool) -> Result<bool, Failure> {
    let call = find_dynamic(std::slice::from_ref(name), may_share);
    for (member, found) in ask(homes, 0, call).await {
        match found {
            Ok(found) if found.is_shared => return served(homes, name).await.map(|()| true),
            Ok(found) if found.exists => {
                let text = format!(
                    "member {member} has a dynamic queue of this name; connect to {member}, or choose another name"
                );
                return Err(refusal(ReasonCode::OBJECT_ALREADY_EXISTS, name, &text));
            }
            Err(why) if why.reason != ReasonCode::Q_MGR_NOT_AVAILABLE => return Err(why),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(false)
}

/// As [`share`], for a dynamic queue that is about to be created here. Another member may be doing the same, so it asks again later.
pub async fn before_creation(
    homes: &Homes,
    name: &QueueName,
    may_share: bool,
) -> Result<(), Failure> {
    if !share(homes, name, may_share).await? && may_share {
        let (later, name) = (homes.clone(), name.clone());
        homes.replication().host().tasks().spawn(async move {
            let ended = later.replication().host().shutdown();
            let again = async {
                sleep(SECOND_LOOK).await;
                let own = find_dynamic(std::slice::from_ref(&name), false);
                if own.answer(&later).await.is_ok_and(|own| own.exists) {
                    drop(share(&later, &name, true).await);
                }
            };
            ended.run_until_cancelled(Box::pin(again)).await;
        });
    }
    Ok(())
}

/// Defines a queue with these attributes on every member, unless the name is defined already.
pub fn define(homes: &Homes, queue: LocalQueue) -> BoxFuture<'_, Result<(), Failure>> {
    let (kind, name) = (ObjectKind::LocalQueue, queue.base.name.clone());
    let queue = Queue::Local(queue);
    let settable = kind.attributes().into_iter().filter(|it| it.settable);
    let attributes = settable.filter_map(|it| Some((it.keyword, queue.setting(it.keyword)?)));
    let action = Action::Define {
        kind,
        name: name.to_string(),
        attributes: attributes.collect(),
        like: None,
        replace: false,
    };
    Box::pin(async move {
        let (handle, replication) = (homes.handle(), homes.replication());
        if handle.objects().queues.len() >= QUEUES_MAX {
            let text = format!(
                "the cluster has {QUEUES_MAX} queues, so it creates no more; delete some, or define this one"
            );
            return Err(refusal(ReasonCode::RESOURCE_PROBLEM, &name, &text));
        }
        match replication
            .queue_managers()
            .alter(handle.name(), action)
            .await
        {
            Ok(()) => {
                info!(id = "FMQ9730I", qmgr = %handle.name(), queue = %name, "defined an application's queue on every member")
            }
            Err(reason) if reason == mqrccf::OBJECT_ALREADY_EXISTS => served(homes, &name).await?,
            Err(reason) => return Err(not_defined(reason, &name)),
        }
        // The application may use it on another member next.
        ask(homes, replication.host().applied(), FindDynamic::default()).await;
        Ok(())
    })
}

/// Waits until this member has the definition that another one has made.
async fn served(homes: &Homes, name: &QueueName) -> Result<(), Failure> {
    let (replication, me) = (homes.replication(), homes.handle().name());
    let mut definitions = replication.host().metadata().watch();
    let defined = definitions.wait_for(|applied| {
        let own = applied.definitions.queue_managers.get(me);
        own.is_some_and(|own| own.queues.contains_key(name))
    });
    let is_defined = matches!(timeout(APPLY_TIMEOUT, defined).await, Ok(Ok(_)));
    let index = replication.host().applied();
    if is_defined && replication.queue_managers().wait_served(index).await {
        return Ok(());
    }
    Err(not_defined(ReasonCode::IN_DOUBT, name))
}

fn not_defined(cause: ReasonCode, name: &QueueName) -> Failure {
    let text = format!(
        "the queue could not be defined on every member: {cause}; check `ferrymq cluster health` and try again, or define it"
    );
    refusal(ReasonCode::RESOURCE_PROBLEM, name, &text)
}

fn refusal(reason: ReasonCode, name: &QueueName, text: &str) -> Failure {
    let object = Some(name.to_string());
    Failure::new(reason, object).explained(text)
}
