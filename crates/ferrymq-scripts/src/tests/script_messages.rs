//! Generated scripts that move and redirect messages. The functions that route real puts and admit real callers say who could read each.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{KeptObject, Queue, QueueManager, Target};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::interim_access::{reachable, run};
use crate::{FailureRule, InterimAccess, Rehearsal};

const BASE: &str = "ALTER QMGR AUTHREC(ENABLED);DEFINE CHANNEL(A) CHLTYPE(SVRCONN);\
    DEFINE QLOCAL(SECRET);DEFINE QALIAS(TO) TARGET(SECRET);DEFINE SUB(S) TOPICSTR('s') DEST(SECRET);\
    DEFINE QLOCAL('q-1');DEFINE QALIAS(IN) TARGET('q-1');SET AUTHREC PROFILE(IN) # AUTHADD(GET);\
    DEFINE QLOCAL(X) USAGE(XMITQ);DEFINE QLOCAL(Y) USAGE(XMITQ);DEFINE QREMOTE(R) RNAME(R) RQMNAME(Y);\
    DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a') XMITQ(X) SSLCIPH(ANY)";

const RESTRICTIONS: &str = "\
DELETE AUTHREC PROFILE(IN) #
SET AUTHREC PROFILE(IN) # AUTHRMV(GET)
SET AUTHREC PROFILE('q-1') # AUTHRMV(GET)
SET AUTHREC PROFILE('I*') # AUTHRMV(GET)
DELETE QALIAS(IN)
ALTER QALIAS(IN) TARGET(N)
DEFINE QALIAS(IN) TARGET(N) REPLACE
ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')
DELETE CHANNEL(A)
ALTER CHANNEL(OUT) CHLTYPE(SDR) SSLPEER('CN=a')
ALTER CHANNEL(OUT) CHLTYPE(SDR) XMITQ(Y)
DELETE CHANNEL(OUT)";

const OTHERS: &str = "\
SET AUTHREC PROFILE('q-1') # AUTHADD(GET)
SET AUTHREC PROFILE('I*') # AUTHADD(GET)
SET AUTHREC PROFILE('*') # AUTHADD(GET)
SET AUTHREC PROFILE(N) # AUTHADD(GET)
DEFINE CHANNEL(B) CHLTYPE(SVRCONN) MCAUSER('eve')
DEFINE QLOCAL(N)
DEFINE QALIAS(I2) TARGET(SECRET)
DEFINE QALIAS(IN) TARGET('q-1')
DELETE QLOCAL('q-1') PURGE AUTHREC(NO);DEFINE QLOCAL('q-1')
DELETE QREMOTE(R);DEFINE QLOCAL(R)
DELETE QLOCAL(Y) PURGE
MOVE QLOCAL(SECRET) TOQLOCAL('q-1') TYPE(ADD)
MOVE QLOCAL(SECRET) TOQLOCAL(N) TYPE(ADD)
MOVE QLOCAL(N) TOQLOCAL('q-1') TYPE(ADD)
MOVE QLOCAL('q-1') TOQLOCAL(N) TYPE(ADD)
MOVE QLOCAL(Y) TOQLOCAL(X) TYPE(ADD)
MOVE QLOCAL(SECRET) TOQLOCAL(IN) TYPE(ADD)
MOVE QLOCAL(SECRET) TOQLOCAL(R) TYPE(ADD)
ALTER QALIAS(TO) TARGET('q-1')
ALTER QALIAS(TO) TARGET(R)
ALTER SUB(S) DEST('q-1')
ALTER SUB(S) DEST(IN)
ALTER SUB(S) DEST(R)
ALTER SUB(S) DESTQMGR(X)
DELETE SUB(S);DEFINE SUB(S) TOPICSTR('t') DEST(IN)
ALTER QLOCAL(SECRET) BOQNAME(IN)
ALTER QMGR DEADQ('q-1')
ALTER QMGR DEFXMITQ(X)
ALTER QREMOTE(R) RQMNAME(X)
ALTER QREMOTE(R) RQMNAME(FAR)
ALTER QLOCAL('q-1') USAGE(DLQ);DEFINE REDELIVERY(SECRET) DLQMODE(SHARED) DLQNAME('q-1')";

/// Applications and partners, each with a queue that it reads.
fn readers(objects: &QueueManager) -> BTreeSet<(String, QueueName)> {
    let mut found = reachable(objects);
    if let Some(sender) = objects
        .channels
        .values()
        .find(|it| it.base().name.as_str() == "OUT")
    {
        let [queue, peer] =
            ["XMITQ", "SSLPEER"].map(|it| sender.setting(it).unwrap().as_str().unwrap().to_owned());
        let partners = std::iter::once("partner").chain(peer.is_empty().then_some("stranger"));
        found.extend(partners.map(|it| (it.to_owned(), queue.parse().unwrap())));
    }
    found
}

fn names(objects: &QueueManager) -> impl Iterator<Item = &QueueName> {
    objects
        .queues
        .keys()
        .filter(|it| !it.as_str().starts_with("SYSTEM."))
}

/// The local queue on which a put ends.
fn end_of(
    objects: &QueueManager,
    queue: &QueueName,
    manager: Option<&QueueManagerName>,
) -> Option<QueueName> {
    let (Target::Local(it)
    | Target::Remote {
        transmission_queue: it,
        ..
    }) = objects.resolve_for_output(queue, manager).ok()?.target
    else {
        return None;
    };
    Some(it.base.name.clone())
}

#[derive(Clone)]
struct World {
    definitions: Rehearsal,
    /// Applications put to these names in every state.
    names: Vec<QueueName>,
    /// Each is the name or topic to which it was sent.
    messages: BTreeMap<QueueName, BTreeSet<String>>,
}

impl World {
    fn new(definitions: Rehearsal) -> Self {
        let names = names(definitions.queue_manager()).cloned().collect();
        let mut world = Self {
            definitions,
            names,
            messages: BTreeMap::new(),
        };
        world.deliver();
        world
    }

    fn objects(&self) -> &QueueManager {
        self.definitions.queue_manager()
    }

    fn deliver(&mut self) {
        let objects = self.definitions.queue_manager();
        let mut puts = Vec::new();
        for name in &self.names {
            let (mut dead, mut backout) = (None, None);
            if let Some(Queue::Local(it)) = objects.queues.get(name) {
                dead = objects
                    .redelivery_for(name.as_str(), it.usage)
                    .and_then(|it| it.dead_letter_queue?.parse().ok());
                backout.clone_from(&it.backout_requeue_name);
            }
            let dead = dead.or_else(|| objects.attributes.dead_letter_queue_name.clone());
            puts.extend([Some(name.clone()), dead, backout].map(|it| (name.to_string(), it, None)));
        }
        for terms in KeptObject::subscriptions(objects).map(|it| it.terms(objects).unwrap()) {
            let (queue, manager) = terms.destination.unwrap();
            puts.push((terms.topic.as_str().to_owned(), Some(queue), manager));
        }
        self.messages
            .retain(|it, _| objects.queues.contains_key(it));
        for (message, queue, manager) in puts {
            if let Some(end) = queue.and_then(|it| end_of(objects, &it, manager.as_ref())) {
                self.messages.entry(end).or_default().insert(message);
            }
        }
    }

    fn run(&mut self, statement: &Statement) -> Result<(), ReasonCode> {
        if let Statement::MoveQueue { from, to, .. } = statement {
            let to = end_of(self.objects(), to, None)
                .filter(|_| self.objects().queues.contains_key(from))
                .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
            let moved = self.messages.remove(from).unwrap_or_default();
            self.messages.entry(to).or_default().extend(moved);
        } else {
            self.definitions
                .apply(statement.action().unwrap())
                .map_err(|it| it.reason())?;
        }
        self.deliver();
        Ok(())
    }

    fn read_by(&self, readers: BTreeSet<(String, QueueName)>) -> BTreeSet<(String, String)> {
        let read = readers.into_iter().flat_map(|(reader, queue)| {
            self.messages
                .get(&queue)
                .into_iter()
                .flatten()
                .map(move |it| (reader.clone(), it.clone()))
        });
        read.collect()
    }
}

struct Case {
    earlier: String,
    commands: Vec<String>,
    before: World,
    after: World,
    /// Who reads which message before the script or after it.
    meant: BTreeSet<(String, String)>,
}

impl Case {
    /// Valid commands, among which is a restriction. Each earlier name leads to a queue.
    fn generate(count: usize) -> impl Iterator<Item = Self> {
        let (mut base, mut random) = (
            Rehearsal::new(),
            TestRng::deterministic_rng(RngAlgorithm::ChaCha),
        );
        assert_eq!(run(&mut base, BASE).len(), BASE.split(';').count());
        // Unused system queues only cost time.
        let mut objects = base.queue_manager().clone();
        let is_used =
            |name: &str| !name.starts_with("SYSTEM.") || name.starts_with("SYSTEM.DEFAULT.");
        objects.queues = objects
            .queues
            .into_iter()
            .filter(|(it, _)| is_used(it.as_str()))
            .collect();
        let base = Rehearsal::of(&objects);
        (0..count).map(move |_| {
            let mut below = |limit: usize| random.next_u32() as usize % limit;
            let [earlier, script] = [(3, 9), (5, 4)].map(|(count, rarity)| {
                let restriction = below(rarity);
                let commands = (0..count).map(|it| {
                    let pool = if it == restriction || below(8) == 0 {
                        RESTRICTIONS
                    } else {
                        OTHERS
                    };
                    pool.lines().nth(below(pool.lines().count())).unwrap()
                });
                Vec::from_iter(commands)
                    .join(";")
                    .replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')")
            });
            let mut definitions = base.clone();
            for action in earlier
                .split(';')
                .filter_map(|it| parse(it).unwrap().action())
            {
                let mut next = definitions.clone();
                drop(next.apply(action));
                let objects = next.queue_manager();
                if names(objects).all(|it| objects.resolve_for_output(it, None).is_ok()) {
                    definitions = next;
                }
            }
            let before = World::new(definitions);
            let mut after = before.clone();
            let valid = script
                .split(';')
                .filter(|it| after.run(&parse(it).unwrap()).is_ok());
            let commands = valid.map(str::to_owned).collect();
            let meant = [&before, &after]
                .into_iter()
                .flat_map(|it| it.read_by(readers(it.objects())))
                .collect();
            Self {
                earlier,
                commands,
                before,
                after,
                meant,
            }
        })
    }

    /// A reader of a queue in the last state may get anything on it. The deletion of a queue restricts nobody.
    fn exposed(&self, state: &World) -> BTreeSet<(String, String)> {
        let mut leaving = &readers(state.objects()) - &readers(self.after.objects());
        leaving.retain(|(_, it)| self.after.objects().queues.contains_key(it));
        &state.read_by(leaving) - &self.meant
    }

    /// The first state that the check before a run refuses.
    fn refused_state(&self) -> Option<World> {
        let (mut state, mut access) = (
            self.before.clone(),
            InterimAccess::new(self.before.objects(), self.after.objects()),
        );
        for statement in self.commands.iter().map(|it| parse(it).unwrap()) {
            state.run(&statement).unwrap();
            if let Statement::MoveQueue { from, to, .. } = &statement {
                access.note_move(from.clone(), to.clone());
            }
            if access
                .check(
                    state.objects(),
                    statement.action().and_then(|it| it.key()).as_slice(),
                )
                .is_err()
            {
                return Some(state);
            }
            assert_eq!(
                self.exposed(&state),
                [].into(),
                "{}\n{:#?}\nat {statement}",
                self.earlier,
                self.commands
            );
        }
        None
    }

    /// Runs the commands one by one, and returns whether the rule has prevented an exposure.
    fn run_with_failures(&self, failing: [usize; 2]) -> bool {
        let (mut state, mut unguarded) = (self.before.clone(), self.before.clone());
        let mut rule = FailureRule::default();
        for (position, command) in self.commands.iter().enumerate() {
            let statement = parse(command).unwrap();
            let run = |it: &mut World| {
                if failing.contains(&position) {
                    Err(ReasonCode::OBJECT_IN_USE)
                } else {
                    it.run(&statement)
                }
            };
            run(&mut unguarded).unwrap_or_default();
            if rule.refusal(command).is_none() {
                let reason = run(&mut state).err().unwrap_or(ReasonCode::NONE);
                rule.note(command, reason, &[], &self.commands[position + 1..]);
            } else {
                assert!(failing.iter().any(|it| *it < position), "{command}");
            }
            assert_eq!(
                self.exposed(&state),
                [].into(),
                "{}\n{:#?}\nat {position}, failing {failing:?}",
                self.earlier,
                self.commands
            );
        }
        !self.exposed(&unguarded).is_empty()
    }
}

#[test]
fn regression_whoever_is_to_lose_a_queue_gets_no_other_messages_from_it() {
    let (mut accepted, mut refused, mut prevented) = (0, 0, 0);
    for (round, case) in Case::generate(150).enumerate() {
        if let Some(state) = case.refused_state() {
            refused += usize::from(!case.exposed(&state).is_empty());
        } else {
            accepted += 1;
            let length = case.commands.len();
            for first in 0..length {
                // Half of the rounds have a second failure.
                prevented += usize::from(case.run_with_failures([first, round % (2 * length)]));
            }
        }
    }
    assert!(
        accepted > 90 && refused > 10 && prevented > 10,
        "{accepted} {refused} {prevented}"
    );
}
