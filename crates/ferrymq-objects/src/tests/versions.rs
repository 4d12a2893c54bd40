//! Versions of commands: nodes of two releases make the same of one log.

use ferrymq_types::{
    ChannelName, ObjectId, QueueManagerId, QueueManagerName, QueueName, Timestamp,
};

use super::{Bench, attributes, define, number, text, word};
use crate::{
    Action, Channel, Command, CommandError, Definitions, DeleteKind, KeptKind, KeptName,
    ObjectKind, STATISTICS_QUEUE,
};

#[test]
fn a_command_of_the_first_version_makes_what_it_always_made() {
    let mut old = Definitions::new();
    let command = |version, action: Action| Command {
        version,
        queue_manager: QueueManagerName::new("QM1").unwrap(),
        time: Timestamp::ZERO,
        request: [1; 16],
        author: None,
        action,
    };
    old.apply(1, &command(1, create())).unwrap();
    let queue_manager = old.queue_managers.values().next().unwrap();
    assert!(queue_manager.kept.is_empty());
    assert_eq!(queue_manager.channels.len(), 3);
    assert_eq!(old.next_object_id, ObjectId::new(15));
}

#[test]
fn a_command_waits_for_the_version_of_its_newest_attribute() {
    let policy = |pairs: &[_]| define(ObjectKind::Redelivery, "A.>", pairs);
    let mut b = Bench::new();
    b.definitions.raise_version(Command::VERSION_MIN);
    let refused = b.apply(policy(&[("BOEXEMPT", word("YES"))]));
    assert_eq!(refused, Err(CommandError::NotYet { version: 14 }));
    b.must(policy(&[("MAXFAIL", number(3))]));
}

#[test]
fn an_amqp_channel_is_stored_as_a_marked_server_connection() {
    let mut b = Bench::new();
    let applied = b.must(define(ObjectKind::AmqpChannel, "A", &[("PORT", number(1))]));
    let channel = &b.qm1().channels[&ChannelName::new("A").unwrap()];
    let stored = channel.to_attributes();
    assert_eq!(stored.get("TYPE"), Some(&word("SVRCONN")));
    assert_eq!(stored.get("CHLTYPE"), Some(&word("AMQP")));
    assert_eq!(Channel::from_attributes(&stored).as_ref(), Ok(channel));
    let remembered = b.definitions.remembered.back().unwrap();
    assert_eq!(remembered.outcome, Ok(applied));
    assert_eq!(remembered.outcome_words()[1], "SVRCONN");
}

#[test]
fn a_new_attribute_that_says_its_default_keeps_nobody_waiting() {
    let queue = |pairs: &[_]| define(ObjectKind::LocalQueue, "X", pairs);
    let ordered = |key| queue(&[("ORDERKEY", text(key))]);
    assert_eq!(ordered("").suited_to(12), queue(&[]));
    assert_eq!(ordered("k").suited_to(12), ordered("k"));
    assert_eq!(ordered("").suited_to(13), ordered(""));
}

#[test]
fn queue_managers_get_what_is_new_when_every_node_knows_it() {
    let statistics = QueueName::new(STATISTICS_QUEUE).unwrap();
    let client = KeptName::new(KeptKind::ClientConnection, "SYSTEM.DEF.CLNTCONN").unwrap();
    let mut b = Bench::new();
    b.at("QM2", create()).unwrap();
    b.define(ObjectKind::AliasQueue, STATISTICS_QUEUE, &[]);
    b.must(Action::Delete {
        kind: DeleteKind::Kind(ObjectKind::Process),
        name: "SYSTEM.DEFAULT.PROCESS".into(),
    });
    let added = b.definitions.raise_version(8);
    let added: Vec<String> = added.iter().map(|(qm, a)| format!("{qm} {a:?}")).collect();
    assert_eq!(added.len(), 3, "{added:?}");
    // For each of the two: 51 default objects of IBM MQ, and two subscription models.
    assert_eq!(b.definitions.raise_version(Command::VERSION).len(), 106);
    // What has the name stays, and what was deleted does not come back.
    let alias = &b.qm1().queues[&statistics];
    assert_eq!(alias.kind(), ObjectKind::AliasQueue);
    assert!(b.qm1().processes.is_empty());
    assert_eq!(b.definitions.raise_version(Command::VERSION), []);
    // One that is made later has the same.
    b.at("QM3", create()).unwrap();
    let mut ids = std::collections::BTreeSet::new();
    for name in ["QM2", "QM3"] {
        let made = &b.definitions.queue_managers[&QueueManagerName::new(name).unwrap()];
        assert!(ids.insert(made.queues[&statistics].base().id));
        assert!(ids.insert(made.kept[&client].id));
    }
    assert!(ids.iter().all(|id| *id < b.definitions.next_object_id));
}

#[test]
fn new_queue_managers_have_wide_channel_windows_and_upgraded_ones_keep_theirs() {
    let windows = |b: &Bench, name: &str| -> Vec<u32> {
        let channels =
            &b.definitions.queue_managers[&QueueManagerName::new(name).unwrap()].channels;
        let defaults = channels
            .values()
            .filter(|c| c.base().name.as_str() == c.kind().default_object());
        defaults
            .filter_map(|c| {
                c.sending()
                    .map(|c| c.batch_window)
                    .or_else(|| Some(c.receiving()?.batch_window))
            })
            .collect()
    };
    for (before, window) in [(Command::VERSION_AT_FIRST, 32), (12, 4)] {
        let mut b = Bench::new();
        b.definitions.raise_version(before);
        b.definitions.raise_version(Command::VERSION);
        b.at("QM2", create()).unwrap();
        assert_eq!(windows(&b, "QM1"), [window; 5]);
        assert_eq!(windows(&b, "QM2"), [32; 5]);
        for name in ["QM2", "QM1"] {
            let attributes = attributes(&[("UNICLUS", text("UC"))]);
            b.at(name, Action::AlterQueueManager { attributes })
                .unwrap();
        }
    }
}

#[test]
fn new_queue_managers_have_more_handles_and_join_upgraded_ones() {
    for (before, first) in [(Command::VERSION_AT_FIRST, 4096), (12, 256)] {
        let mut b = Bench::new();
        b.definitions.raise_version(before);
        b.definitions.raise_version(Command::VERSION);
        b.at("QM2", create()).unwrap();
        let handles = |b: &Bench| -> Vec<u32> {
            let all = b.definitions.queue_managers.values();
            all.map(|it| it.attributes.max_handles).collect()
        };
        assert_eq!(handles(&b), [first, 4096]);
        for name in ["QM1", "QM2"] {
            let attributes = attributes(&[("UNICLUS", text("UC"))]);
            b.at(name, Action::AlterQueueManager { attributes })
                .unwrap();
        }
        assert_eq!(handles(&b), [first; 2]);
    }
}

fn create() -> Action {
    Action::CreateQueueManager {
        id: QueueManagerId::NONE,
        node: 1,
    }
}

#[test]
fn a_transmission_queue_in_a_cluster_is_refused_where_it_is_new() {
    let both = [("USAGE", word("XMITQ")), ("CLUSTER", text("C"))];
    let mut b = Bench::new();
    b.define(ObjectKind::LocalQueue, "OLD", &both);
    b.definitions.raise_version(Command::VERSION);
    let refused = b.apply(define(ObjectKind::LocalQueue, "NEW", &both));
    assert!(matches!(refused, Err(CommandError::Attribute(e)) if e.keyword == "USAGE"));
    let alter = |pair| Action::Alter {
        kind: ObjectKind::LocalQueue,
        name: "OLD".into(),
        attributes: attributes(&[pair]),
    };
    b.must(alter(("DESCR", text("d"))));
    b.must(alter(("CLUSTER", text(""))));
    b.apply(alter(("CLUSTER", text("C")))).unwrap_err();
}

#[test]
fn alter_creates_the_retained_queue_once_every_node_does_so() {
    let alter = |depth| Action::Alter {
        kind: ObjectKind::LocalQueue,
        name: crate::RETAINED_QUEUE.into(),
        attributes: attributes(&[("MAXDEPTH", number(depth))]),
    };
    let mut b = Bench::new();
    b.definitions.raise_version(9);
    assert!(matches!(
        b.apply(alter(7)),
        Err(CommandError::NotFound { .. })
    ));
    b.definitions.raise_version(10);
    let id = b.definitions.next_object_id;
    b.apply(alter(u64::MAX)).unwrap_err();
    b.must(alter(7));
    b.must(alter(8));
    let queue = &b.qm1().queues[&QueueName::new(crate::RETAINED_QUEUE).unwrap()];
    assert_eq!(queue.setting("MAXDEPTH"), Some(number(8)));
    assert_eq!(queue.setting("MAXMSGL"), Some(number(104_857_600)));
    assert_eq!(
        (queue.base().id, b.definitions.next_object_id),
        (id, id.next())
    );
}
