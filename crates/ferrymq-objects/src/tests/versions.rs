//! Versions of commands: nodes of two releases make the same of one log.

use ferrymq_types::{ObjectId, QueueManagerId, QueueManagerName, QueueName, Timestamp};

use super::{Bench, attributes, define, number, text, word};
use crate::{
    Action, AttributeValue, ChannelRuleType, Command, CommandError, Definitions, DeleteKind,
    KeptKind, KeptName, ObjectKind, RuleChange, STATISTICS_QUEUE,
};

const AUTHINFO: ObjectKind = ObjectKind::Kept(KeptKind::AuthenticationInformation);
const NAMELIST: ObjectKind = ObjectKind::Kept(KeptKind::NameList);
const CLIENT: ObjectKind = ObjectKind::Kept(KeptKind::ClientConnection);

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
fn a_command_has_the_lowest_version_that_understands_it() {
    let define = |kind, pairs: &[(&str, AttributeValue)]| define(kind, "X", pairs).version();
    let local = ObjectKind::LocalQueue;
    assert_eq!(define(local, &[("MAXDEPTH", number(1))]), 1);
    assert_eq!(define(local, &[("CLUSTER", text(""))]), 2);
    assert_eq!(define(NAMELIST, &[]), 2);
    assert_eq!(define(ObjectKind::ServerChannel, &[]), 4);
    // It had no effect once: a node of that time keeps it, but for what is new.
    let compressed = |by: &str| {
        let value = AttributeValue::Word(by.to_owned());
        define(ObjectKind::ReceiverChannel, &[("COMPMSG", value)])
    };
    assert_eq!((compressed("RLE,ANY"), compressed("ZLIBFAST,ZSTD")), (2, 6));
    let alter = |keyword, value| Action::AlterQueueManager {
        attributes: attributes(&[(keyword, value)]),
    };
    assert_eq!(alter("DESCR", text("")).version(), 1);
    assert_eq!(alter("CCSID", number(819)).version(), 2);
    let delete = |kind| Action::Delete {
        kind: DeleteKind::Kind(kind),
        name: "X".into(),
    };
    assert_eq!(delete(local).version(), 1);
    assert_eq!(delete(AUTHINFO).version(), 2);
}

#[test]
fn what_came_after_the_switch_in_the_log_needs_it() {
    let version = |kind, pairs: &[(&str, AttributeValue)]| define(kind, "X", pairs).version();
    let newest = Command::VERSION_OF_DUMPS;
    assert_eq!(version(CLIENT, &[]), newest);
    for kind in [ObjectKind::LocalQueue, ObjectKind::RemoteQueue] {
        assert_eq!(version(kind, &[("OTELTRAC", word("ON"))]), newest);
    }
    let usage = |of| version(ObjectKind::ModelQueue, &[("USAGE", word(of))]);
    assert_eq!((usage("NORMAL"), usage("XMITQ")), (1, newest));
    for keyword in ["ACTVCONO", "ACTVTRC", "OTELPCTL", "OTELTRAC"] {
        let attributes = attributes(&[(keyword, word("X"))]);
        assert_eq!(Action::AlterQueueManager { attributes }.version(), newest);
    }
    assert_eq!(custom("c").version(), newest);
    let delete = Action::Delete {
        kind: DeleteKind::Kind(CLIENT),
        name: "X".into(),
    };
    assert_eq!(delete.version(), newest);
    let mut b = Bench::new();
    let refused = b.apply(define(CLIENT, "X", &[])).unwrap_err();
    assert_eq!(refused, CommandError::NotYet { version: newest });
}

fn custom(value: &str) -> Action {
    Action::SetChannelRule {
        profile: "X".into(),
        rule_type: ChannelRuleType::BlockUser,
        attributes: attributes(&[("CUSTOM", text(value))]),
        change: RuleChange::Add,
    }
}

#[test]
fn a_new_attribute_that_says_its_default_keeps_nobody_waiting() {
    let pairs = |trace| [("OTELTRAC", word(trace)), ("CLUSTER", text(""))];
    let suited = |trace, version| {
        let action = define(ObjectKind::LocalQueue, "X", &pairs(trace)).suited_to(version);
        (action.version(), action)
    };
    let without = define(ObjectKind::LocalQueue, "X", &[("CLUSTER", text(""))]);
    assert_eq!(suited("QMGR", 6), (2, without));
    assert_eq!(suited("ON", 6).0, Command::VERSION_OF_DUMPS);
    assert_eq!(
        suited("QMGR", Command::VERSION).0,
        Command::VERSION_OF_DUMPS
    );
    assert_eq!(custom("").suited_to(6).version(), 1);
    assert_eq!(custom("c").suited_to(6), custom("c"));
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
    let added = b.definitions.raise_version(Command::VERSION_OF_STATISTICS);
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
    b.definitions
        .raise_version(Command::VERSION_OF_RETAINED_QUEUE);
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
