use std::fs;
use std::sync::Arc;

use futures::stream;
use openraft::EntryPayload;
use openraft::storage::{RaftSnapshotBuilder as _, RaftStateMachine as _};
use openraft::type_config::alias::SnapshotOf;

use ferrymq_objects::{
    Action, AttributeValue, Authority, AuthorityChange, AuthorityObject, AuthorityProfile, Command,
    DefinitionKey, Definitions, DeleteKind, Entity, KeptKind, ObjectClass, ObjectKind,
};
use ferrymq_store::StoreError;

use super::{MemoryState, blank, by, command, create, define, entry, log_id, raised};
use crate::state::{SnapshotDirectory, SnapshotFile, StateMachine};
use crate::types::{Entry, Proposal, TypeConfig};

struct Machine {
    directory: tempfile::TempDir,
    rows: MemoryState,
}

impl Machine {
    fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            rows: MemoryState::default(),
        }
    }

    fn open(&self) -> Result<StateMachine, StoreError> {
        let snapshots = SnapshotDirectory::open(self.directory.path(), "test").unwrap();
        StateMachine::open(
            Arc::new(self.rows.clone()),
            Arc::new(snapshots),
            Arc::default(),
        )
    }

    fn snapshot(&self) -> std::path::PathBuf {
        self.directory.path().join("definitions.snapshot")
    }
}

async fn snapshot_of(machine: &mut StateMachine) -> SnapshotOf<TypeConfig, SnapshotFile> {
    let mut builder = machine.get_snapshot_builder().await;
    builder.build_snapshot().await.unwrap()
}

async fn apply(machine: &mut StateMachine, entries: Vec<Entry>) -> std::io::Result<()> {
    machine
        .apply(stream::iter(entries.into_iter().map(|e| Ok((e, None)))))
        .await
}

fn shown(machine: &StateMachine) -> Arc<Definitions> {
    Arc::clone(&machine.watch().borrow().definitions)
}

fn some_entries() -> Vec<Entry> {
    let delete = |number| {
        command(
            number,
            Action::Delete {
                kind: DeleteKind::Kind(ObjectKind::LocalQueue),
                name: "A".to_owned(),
            },
        )
    };
    vec![
        blank(1, 0),
        entry(1, 1, &create(1)),
        entry(1, 2, &define(2, "A")),
        entry(1, 3, &define(3, "B")),
        entry(1, 4, &delete(4)),
        entry(1, 5, &define(5, "A")),
        // Repeated: it must not delete the queue that was defined anew.
        entry(1, 6, &delete(4)),
        entry(1, 7, &define(7, "B")),
        entry(
            1,
            8,
            &command(
                8,
                Action::AlterQueueManager {
                    attributes: [("DESCR", AttributeValue::Text("x".to_owned()))]
                        .into_iter()
                        .collect(),
                },
            ),
        ),
        blank(1, 9),
        entry(1, 10, &kept(10, "NL")),
        entry(
            1,
            11,
            &authority(
                11,
                "A",
                AuthorityChange::Set {
                    add: [Authority::Get].into(),
                    remove: Default::default(),
                },
            ),
        ),
        entry(
            1,
            12,
            &authority(
                12,
                "B",
                AuthorityChange::Set {
                    add: [Authority::Get].into(),
                    remove: Default::default(),
                },
            ),
        ),
        // With its authority records.
        entry(1, 13, &delete(13)),
        entry(1, 14, &authority(14, "B", AuthorityChange::Delete)),
        entry(
            1,
            15,
            &authority(
                15,
                "C",
                AuthorityChange::Set {
                    add: Default::default(),
                    remove: Default::default(),
                },
            ),
        ),
        entry(1, 16, &define(16, "A")),
        raised(1, 17, Command::VERSION),
        entry(1, 18, &by("ann", 17, define(18, "NOTED"))),
        // Not seen: refused, and remembered so.
        entry(1, 19, &by("bob", 17, delete_noted(19))),
        entry(1, 20, &by("ann", 17, kept(20, "NOTED"))),
    ]
}

fn delete_noted(number: u8) -> Command {
    let (kind, name) = (DeleteKind::Kind(ObjectKind::LocalQueue), "NOTED".to_owned());
    command(number, Action::Delete { kind, name })
}

/// Defines an object that is kept.
fn kept(number: u8, name: &str) -> Command {
    command(
        number,
        Action::Define {
            kind: ObjectKind::Kept(KeptKind::NameList),
            name: name.to_owned(),
            attributes: [("NAMES", AttributeValue::List(vec!["X".to_owned()]))]
                .into_iter()
                .collect(),
            like: None,
            replace: false,
        },
    )
}

fn authority(number: u8, name: &str, change: AuthorityChange) -> Command {
    command(
        number,
        Action::ChangeAuthorities {
            profile: AuthorityProfile::new(AuthorityObject::Queue, name).unwrap(),
            entities: vec![Entity::new("PRINCIPAL", "app").unwrap()],
            change,
        },
    )
}

#[tokio::test]
async fn what_was_applied_is_there_again_after_a_restart_however_it_was_batched() {
    let whole = Machine::new();
    let mut machine = whole.open().unwrap();
    apply(&mut machine, some_entries()).await.unwrap();

    let single = Machine::new();
    let mut one_by_one = single.open().unwrap();
    for entry in some_entries() {
        apply(&mut one_by_one, vec![entry]).await.unwrap();
        let reopened = single.open().unwrap();
        assert_eq!(shown(&reopened), shown(&one_by_one));
    }

    assert_eq!(*whole.rows.rows.lock(), *single.rows.rows.lock());
    let mut reopened = whole.open().unwrap();
    assert_eq!(shown(&reopened), shown(&machine));
    assert_eq!(reopened.watch().borrow().index, 20);
    assert_eq!(
        reopened.applied_state().await.unwrap().0,
        Some(log_id(1, 20))
    );
    let queue_manager = shown(&reopened)
        .queue_managers
        .values()
        .next()
        .cloned()
        .unwrap();
    assert!(queue_manager.queues.keys().any(|q| q.as_str() == "A"));
    assert_eq!(shown(&reopened).remembered.len(), 17);
    let noted = DefinitionKey::Object(ObjectClass::Queue, "NOTED".to_owned());
    let last = &queue_manager.changes[&noted];
    assert_eq!((last.index, last.author.as_str()), (18, "ann"));
}

#[tokio::test]
async fn u15_nothing_is_shown_that_the_rows_do_not_have() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    apply(&mut open, vec![entry(1, 1, &create(1))])
        .await
        .unwrap();
    let before = shown(&open);
    *machine.rows.refuse.lock() = true;
    apply(&mut open, vec![entry(1, 2, &define(2, "A"))])
        .await
        .unwrap_err();
    assert_eq!(shown(&open), before);
}

#[tokio::test]
async fn inv_r7_an_entry_of_a_newer_release_stops_the_state_machine() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    let mut newer = define(2, "A");
    newer.version = Command::VERSION + 1;
    let entries = vec![entry(1, 1, &create(1)), entry(1, 2, &newer), blank(1, 3)];
    let refused = apply(&mut open, entries).await.unwrap_err();
    assert!(
        refused.to_string().contains("upgrade this node"),
        "{refused}"
    );
    assert_eq!(open.applied_state().await.unwrap().0, None);

    let garbage = Entry {
        log_id: log_id(1, 1),
        payload: EntryPayload::Normal(Proposal(bytes::Bytes::from_static(b"\xff"))),
    };
    apply(&mut open, vec![garbage]).await.unwrap_err();
}

#[tokio::test]
async fn inv_r7_a_new_version_of_commands_is_used_from_where_the_log_says_so() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    let queues = |open: &StateMachine| {
        let definitions = shown(open);
        let queue_manager = definitions.queue_managers.values().next().unwrap();
        let names = queue_manager.queues.keys().map(|q| q.as_str().to_owned());
        names.filter(|name| name.len() == 1).collect::<String>()
    };
    // As an older release wrote them.
    let [early, late] = [define(2, "A"), define(4, "B")].map(|command| Command {
        version: 7,
        ..by("ann", 1, command)
    });
    apply(
        &mut open,
        vec![entry(1, 1, &create(1)), entry(1, 2, &early)],
    )
    .await
    .unwrap();
    assert_eq!(queues(&open), "", "some node may not understand it");
    apply(
        &mut open,
        vec![raised(1, 3, 7), raised(1, 4, 6), entry(1, 5, &late)],
    )
    .await
    .unwrap();
    assert_eq!(queues(&open), "B");
    assert_eq!(shown(&machine.open().unwrap()).command_version, 7);
    // With a version come new system objects, which are stored as others are.
    let before = shown(&open).next_object_id;
    apply(&mut open, vec![raised(1, 6, Command::VERSION)])
        .await
        .unwrap();
    assert!(before < shown(&open).next_object_id);
    assert_eq!(shown(&machine.open().unwrap()), shown(&open));
}

#[tokio::test]
async fn inv_s3_a_lost_row_is_refused_at_open() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    apply(&mut open, some_entries()).await.unwrap();
    let keys: Vec<Vec<u8>> = machine.rows.rows.lock().keys().cloned().collect();
    for key in keys {
        let lost = machine.rows.rows.lock().remove(&key).unwrap();
        assert!(machine.open().is_err(), "{}", String::from_utf8_lossy(&key));
        machine.rows.rows.lock().insert(key, lost);
    }
    machine.open().unwrap();
}

#[tokio::test]
async fn inv_r2_a_snapshot_makes_another_node_the_same() {
    let leader = Machine::new();
    let mut from = leader.open().unwrap();
    apply(&mut from, some_entries()).await.unwrap();
    let snapshot = snapshot_of(&mut from).await;

    let follower = Machine::new();
    let mut to = follower.open().unwrap();
    apply(
        &mut to,
        vec![entry(1, 1, &create(9)), entry(1, 2, &define(8, "OLD"))],
    )
    .await
    .unwrap();
    to.install_snapshot(&snapshot.meta, snapshot.snapshot)
        .await
        .unwrap();
    assert_eq!(shown(&to), shown(&from));
    assert_eq!(*follower.rows.rows.lock(), *leader.rows.rows.lock());
    assert_eq!(shown(&follower.open().unwrap()), shown(&from));
    let kept = to.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(kept.meta, snapshot.meta);
}

#[tokio::test]
async fn inv_r6_a_snapshot_whose_rows_were_not_written_is_there_at_the_next_start() {
    let leader = Machine::new();
    let mut from = leader.open().unwrap();
    apply(&mut from, some_entries()).await.unwrap();
    let snapshot = snapshot_of(&mut from).await;
    // What a receiver has: a file of its own.
    let follower = Machine::new();
    let receiving = SnapshotDirectory::open(follower.directory.path(), "test").unwrap();
    let mut received = receiving.create().unwrap();
    received
        .write(&fs::read(leader.snapshot()).unwrap())
        .unwrap();

    let mut to = follower.open_with(receiving);
    *follower.rows.refuse.lock() = true;
    to.install_snapshot(&snapshot.meta, received)
        .await
        .unwrap_err();
    *follower.rows.refuse.lock() = false;

    let mut again = follower.open().unwrap();
    assert_eq!(again.applied_state().await.unwrap().0, None);
    let kept = again.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(kept.meta, snapshot.meta);
    again
        .install_snapshot(&kept.meta, kept.snapshot)
        .await
        .unwrap();
    assert_eq!(shown(&again), shown(&from));
}

impl Machine {
    fn open_with(&self, snapshots: SnapshotDirectory) -> StateMachine {
        StateMachine::open(
            Arc::new(self.rows.clone()),
            Arc::new(snapshots),
            Arc::default(),
        )
        .unwrap()
    }
}

#[tokio::test]
async fn inv_s3_a_flipped_bit_in_a_snapshot_is_found() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    apply(&mut open, vec![blank(1, 0), entry(1, 1, &create(1))])
        .await
        .unwrap();
    let made = snapshot_of(&mut open).await;
    drop(made);
    let file = machine.snapshot();
    let good = fs::read(&file).unwrap();
    let current = async || machine.open().unwrap().get_current_snapshot().await;
    for byte in (0..good.len())
        .step_by(7)
        .chain(good.len() - 20..good.len())
    {
        let mut bad = good.clone();
        bad[byte] ^= 1 << (byte % 8);
        fs::write(&file, &bad).unwrap();
        let refused = current().await.unwrap_err();
        assert!(
            refused.to_string().contains("definitions.snapshot"),
            "{byte}: {refused}"
        );
    }
    for length in [0, 7, 8, good.len() / 2, good.len() - 1] {
        fs::write(&file, &good[..length]).unwrap();
        current().await.unwrap_err();
    }
    fs::write(&file, [good.as_slice(), b"x"].concat()).unwrap();
    current().await.unwrap_err();
    fs::write(&file, good).unwrap();
    assert!(current().await.unwrap().is_some());
}

#[tokio::test]
async fn an_older_snapshot_does_not_take_the_place_of_a_newer_one() {
    let machine = Machine::new();
    let mut open = machine.open().unwrap();
    apply(&mut open, vec![blank(1, 0)]).await.unwrap();
    let mut slow = open.get_snapshot_builder().await;
    apply(&mut open, vec![entry(1, 1, &create(1))])
        .await
        .unwrap();
    snapshot_of(&mut open).await;
    let late = slow.build_snapshot().await.unwrap();
    assert_eq!(late.meta.last_log_id, Some(log_id(1, 0)));
    let current = open.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, Some(log_id(1, 1)));
    drop(late);
    let left = fs::read_dir(machine.directory.path()).unwrap().count();
    assert_eq!(left, 1);
}

#[tokio::test]
async fn a_newer_command_version_is_refused_in_the_log_and_in_the_rows() {
    use prost::Message as _;

    let (machine, newer) = (Machine::new(), Command::VERSION + 1);
    let mut open = machine.open().unwrap();
    apply(&mut open, vec![blank(1, 0)]).await.unwrap();
    assert!(apply(&mut open, vec![raised(1, 1, newer)]).await.is_err());
    let state = ferrymq_proto::storage_v1::DefinitionsState {
        command_version: newer,
        ..Default::default()
    };
    let mut rows = machine.rows.rows.lock();
    // Protobuf takes the last value of a repeated tag.
    state.encode(rows.get_mut(&b"s"[..]).unwrap()).unwrap();
    drop(rows);
    assert!(matches!(machine.open(), Err(StoreError::NewerFormat { found, .. }) if found == newer));
}
