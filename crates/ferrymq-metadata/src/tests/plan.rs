use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use ferrymq_objects::{
    Action, AttributeValue, Authority, AuthorityChange, AuthorityObject, AuthorityProfile, Command,
    CommandError, Definitions, DeleteKind, Entity, ObjectKind, UNICLUS,
};
use ferrymq_types::{QueueManagerId, QueueManagerName, ReasonCode, Timestamp};

use super::node::Node;
use super::{LONG, by, command, create, define};
use crate::codec::command_to_proto;
use crate::error::ProposeError;
use crate::{Metadata, Plan, PlanOutcome, PlanWriter, Preconditions};

struct Draws(u64);

impl Draws {
    fn next(&mut self) -> u64 {
        self.0 = xxh3_64(&self.0.to_be_bytes());
        self.0
    }

    /// A command of a user who has seen everything.
    fn command(&mut self, action: Action) -> Command {
        let request = u128::from(self.next()) << 64;
        let command = Command {
            request: request.to_be_bytes(),
            ..command(0, action)
        };
        by("ann", u64::MAX, command)
    }

    /// Few names make refusals likely.
    fn action(&mut self) -> Action {
        let (kind, name) = (ObjectKind::LocalQueue, format!("Q{}", self.next() % 4));
        let description = AttributeValue::text(&self.next().to_string());
        let attributes = [("DESCR", description)].into_iter().collect();
        match self.next() % 8 {
            0 => Action::Alter {
                kind,
                name,
                attributes,
            },
            1 => Action::Delete {
                kind: DeleteKind::Kind(kind),
                name,
            },
            2 => Action::AlterQueueManager { attributes },
            3 => uniform_cluster(if self.next().is_multiple_of(2) {
                "U"
            } else {
                ""
            }),
            4 => Action::ChangeAuthorities {
                profile: AuthorityProfile::new(AuthorityObject::Queue, &name).unwrap(),
                entities: vec![Entity::Group("g".to_owned())],
                change: AuthorityChange::Set {
                    add: [Authority::Get].into(),
                    remove: [].into(),
                },
            },
            other => Action::Define {
                kind,
                name,
                attributes,
                like: None,
                replace: other != 5,
            },
        }
    }
}

pub(super) fn uniform_cluster(name: &str) -> Action {
    let attributes = [(UNICLUS, AttributeValue::text(name))]
        .into_iter()
        .collect();
    Action::AlterQueueManager { attributes }
}

fn try_plan(commands: &[Command], seen: u64) -> Result<Option<Plan>, ProposeError> {
    let mut writer = PlanWriter::new()?;
    commands.iter().try_for_each(|it| writer.push(it))?;
    writer.finish(seen)
}

pub(super) fn plan(commands: &[Command], seen: u64) -> Plan {
    try_plan(commands, seen).unwrap().unwrap()
}

async fn propose(metadata: &Metadata, plan: &Plan) -> Result<PlanOutcome, ProposeError> {
    Ok(metadata
        .propose_plan(plan, &Preconditions::default())
        .await?
        .unwrap())
}

/// QM1, and QM2 as the only member of a uniform cluster.
pub(super) async fn start(node: &Node) -> Metadata {
    let metadata = node.open().await;
    metadata.propose(&create(1)).await.unwrap();
    let id = QueueManagerId::new([8; 16]);
    let other = [
        Action::CreateQueueManager { id, node: 1 },
        uniform_cluster("U"),
    ];
    for (number, action) in (2..).zip(other) {
        let (name, time) = (
            QueueManagerName::new("QM2").unwrap(),
            Timestamp::from_millis(1),
        );
        let command = Command::new(name, time, [number; 16], None, action);
        metadata.propose(&command).await.unwrap();
    }
    metadata
}

#[tokio::test]
async fn a_plan_does_what_its_commands_do_one_by_one_or_nothing() {
    let (node, mut draws) = (Node::new(), Draws(1));
    let mut metadata = start(&node).await;
    let (mut applied, mut refused_late) = (0, 0);
    for round in 0..120 {
        let before = metadata.definitions();
        let commands = Vec::from_iter((0..=draws.next() % 6).map(|_| {
            let action = draws.action();
            draws.command(action)
        }));
        let plan = plan(&commands, before.applied_index);
        let outcome = propose(&metadata, &plan).await.unwrap();

        let mut expected = Definitions::clone(&before);
        let mut steps = commands.iter().enumerate();
        let refusal =
            steps.find_map(|(n, it)| Some((n, expected.apply(outcome.index(), it).err()?)));
        assert_eq!(outcome.refusal(), refusal.as_ref(), "round {round}");
        applied += usize::from(refusal.is_none());
        refused_late += usize::from(refusal.as_ref().is_some_and(|(n, _)| *n > 0));
        let expected = if refusal.is_some() {
            before
        } else {
            Arc::new(expected)
        };
        let after = metadata.definitions();
        assert_eq!(
            after.queue_managers, expected.queue_managers,
            "round {round}"
        );
        assert_eq!(after.next_object_id, expected.next_object_id);

        if round % 3 == 0 {
            metadata.shutdown().await;
            node.disk.crash(round);
            metadata = node.open().await;
        }
        assert_eq!(propose(&metadata, &plan).await.unwrap(), outcome);
        assert_eq!(metadata.definitions(), after, "round {round}");
    }
    assert!(
        applied > 20 && refused_late > 20,
        "{applied} {refused_late}"
    );
    metadata.shutdown().await;
}

#[tokio::test]
async fn a_plan_overwrites_nothing_that_its_author_had_not_seen() {
    let (node, mut draws) = (Node::new(), Draws(2));
    let metadata = start(&node).await;
    let changed = metadata.propose(&define(9, "A")).await.unwrap().index;
    let kind = DeleteKind::Kind(ObjectKind::LocalQueue);
    let actions = [
        define(0, "B").action,
        Action::Delete {
            kind,
            name: "A".to_owned(),
        },
    ];
    let stale = plan(&actions.clone().map(|it| draws.command(it)), changed - 1);
    let outcome = propose(&metadata, &stale).await.unwrap();
    assert!(
        matches!(outcome.refusal(), Some((1, CommandError::Changed { .. }))),
        "{outcome:?}"
    );
    let current = plan(&actions.map(|it| draws.command(it)), changed);
    assert_eq!(propose(&metadata, &current).await.unwrap().refusal(), None);
    metadata.shutdown().await;
}

#[tokio::test]
async fn an_unreadable_plan_stays_out_of_the_log() {
    let node = Node::new();
    let metadata = start(&node).await;
    let index = metadata.watch().borrow().index;
    let whole = plan(&[define(9, "A"), define(10, "B")], 0).encode();
    let (_, commands) = ferrymq_proto::plans::decode_proposal(&whole)
        .unwrap()
        .unwrap();
    let header = || command_to_proto(&define(9, "A"));
    let encode = |count, commands| {
        Bytes::from(ferrymq_proto::plans::encode_proposal(
            header(),
            count,
            commands,
        ))
    };
    let cut = (0..commands.len()).map(|length| encode(2, commands.slice(..length)));
    for proposal in cut.chain([encode(3, commands.clone()), plan(&[create(9)], 0).encode()]) {
        let result = metadata.inner.propose_encoded(proposal).await;
        assert!(matches!(result, Err(ProposeError::Format(_))), "{result:?}");
    }
    assert_eq!(metadata.watch().borrow().index, index);
    metadata.shutdown().await;
}

/// About 25 KiB each when compressed. They are refused, so they fill only the log.
fn incompressible(draws: &mut Draws, count: usize) -> Vec<Command> {
    Vec::from_iter((0..count).map(|_| {
        let name = String::from_iter((0..3000).map(|_| format!("{:016x}", draws.next())));
        draws.command(define(0, &name).action)
    }))
}

#[test]
fn a_plan_that_exceeds_an_entry_is_refused() {
    let refused = try_plan(&incompressible(&mut Draws(3), 140), 0).unwrap_err();
    assert_eq!(refused.reason(), ReasonCode::LIMIT_EXCEEDED);
}

#[tokio::test]
async fn large_plans_do_not_fill_the_log() {
    let (mut node, mut draws) = (Node::new(), Draws(4));
    node.log.log_bytes_max = 4 << 20;
    let metadata = start(&node).await;
    let mut written = 0;
    while written < 2 * node.log.log_bytes_max {
        let plan = plan(&incompressible(&mut draws, 7), 0);
        written += plan.encode().len() as u64;
        let proposed = tokio::time::timeout(LONG, propose(&metadata, &plan)).await;
        assert!(proposed.unwrap().unwrap().refusal().is_some());
    }
    metadata.propose(&define(9, "A")).await.unwrap();
    metadata.shutdown().await;
}
