//! Dead-letter queues of queues whose names IBM MQ would refuse.

use ferrymq_objects::{AuthorityChecks, Queue};

use super::*;
use crate::tests::handles::NOTHING;
use crate::tests::harness::local;

#[test]
fn a_long_name_is_stored_only_when_every_node_can_read_it() {
    let source = "orders.notification-email-list";
    let target = queue_name(&format!("DLQ.{source}"));
    let mut w = World::new();
    w.command_version = 12;
    w.alter(|qmgr| {
        qmgr.queues
            .insert(queue_name(source), Queue::Local(local(40, source)));
    });
    policy(&mut w, "orders.*", |p| {
        p.max_failures = times(1);
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
    });
    w.put(put(source, "x"));
    fail_once(&mut w, source, 1);

    for (version, checks, stored) in [
        (12, AuthorityChecks::Disabled, target.mq_name()),
        // The name in an open could be made to fit the hash and another profile.
        (13, AuthorityChecks::Enabled, target.mq_name()),
        (13, AuthorityChecks::Disabled, target.as_str()),
    ] {
        w.alter(|qmgr| qmgr.attributes.authority_checks = checks);
        w.command_version = version;
        w.crash();
        let open = Request::Open {
            name: ObjectName::local(target.clone()),
            options: OpenOptions {
                browse: true,
                ..NOTHING
            },
            dynamic_name: None,
            selector: None,
        };
        w.answer(C1, open).1.unwrap();
        let row = w.rows.queues.values().find(|row| row.name == target);
        assert_eq!(row.unwrap().name.stored_name(), stored);
        for form in [target.as_str(), target.mq_name()] {
            assert_eq!(record(&mut w, form).current.unwrap().queue.as_str(), source);
        }
    }
}
