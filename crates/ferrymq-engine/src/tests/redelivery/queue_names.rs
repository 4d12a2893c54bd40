//! Dead-letter queues of queues whose names IBM MQ would refuse.

use ferrymq_objects::{AuthorityChecks, Queue};
use ferrymq_types::{AttributeValue, Change, PROPERTIES_MAX, Properties, Property, PropertyValue};

use super::exact_undo::operate;
use super::moves::request;
use super::*;
use crate::tests::handles::NOTHING;
use crate::tests::harness::{SAME_HASH, local, remote};
use crate::{MoveTo, request};

#[test]
fn an_open_completes_the_adapted_name_that_release_0_2_stored() {
    let source = "orders.notification-email-list";
    let target = queue_name(&format!("DLQ.{source}"));
    let mut w = World::new();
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

    for change in w.journal.iter_mut().flat_map(|set| &mut set.changes) {
        if let Change::SetQueue { row, .. } = change {
            row.name = row.name.reduced();
            for (_, value) in row.definition.iter_mut().flatten() {
                if value.as_str() == Some(target.as_str()) {
                    *value = AttributeValue::text(target.mq_name());
                }
            }
        }
    }

    for (checks, stored) in [
        // The name in an open could be made to fit the hash and another profile.
        (AuthorityChecks::Enabled, target.mq_name()),
        (AuthorityChecks::Disabled, target.as_str()),
    ] {
        w.alter(|qmgr| qmgr.attributes.authority_checks = checks);
        w.crash();
        let open = request::Open {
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

/// `R` leads to the first of two names with one hash, and a local queue has the second.
fn with_long_remote() -> World {
    let [there, here] = SAME_HASH;
    let mut w = World::new();
    w.alter(|qmgr| {
        let mut far = remote(8, "R");
        far.remote_name = Some(queue_name(there));
        qmgr.queues.insert(queue_name("R"), Queue::Remote(far));
        qmgr.queues
            .insert(queue_name(here), Queue::Local(local(40, here)));
    });
    w
}

#[test]
fn regression_a_full_destination_is_stored_or_the_put_is_refused() {
    let property = |n| Property {
        name: format!("p{n}"),
        value: PropertyValue::String(String::new()),
    };
    let mut w = with_long_remote();
    w.put(put("R", "x"));
    let waiting = w.browse("XQ");
    assert!(!waiting[0].message.descriptor.properties.is_empty());
    let mut full = put("R", "y");
    full.descriptor.properties =
        Properties::new((0..PROPERTIES_MAX).map(property).collect()).unwrap();
    assert_eq!(w.put_refused(full), ReasonCode::PROPERTIES_TOO_BIG);
}

#[test]
fn regression_a_message_that_expires_on_a_transmission_queue_keeps_its_full_names() {
    let mut w = with_long_remote();
    policy(&mut w, "orders.>", |p| {
        p.expiry_action = Some(ExpiryAction::ExpiryQueue);
        p.expiry_name = Some(Some(queue_name("LATE")));
    });
    let mut message = put("R", "x");
    message.descriptor.expires_at = Some(w.now.saturating_add(SECOND));
    message.descriptor.reply_to_queue = "shop:replies".into();
    w.put(message);
    w.pass(SECOND * 600);
    assert!(w.is_empty("XQ"));
    assert_eq!(
        record(&mut w, "LATE").current.unwrap().queue.as_str(),
        SAME_HASH[0]
    );
    let expired = w.browse("LATE");
    assert!(expired[0].message.descriptor.properties.is_empty());
    assert_eq!(expired[0].message.descriptor.reply_to_queue, "shop:replies");
}

#[test]
fn regression_a_stored_message_with_full_properties_can_leave_for_a_long_remote_name() {
    for is_backout in [true, false] {
        let (mut w, mut full) = (with_long_remote(), put("A", "x"));
        let [properties, _] = crate::tests::moved_attempts::full_properties();
        full.descriptor.properties = properties.clone();
        w.put(full);
        if is_backout {
            w.alter_local("A", |q| {
                (q.backout_threshold, q.backout_requeue_name) = (1, Some(queue_name("R")))
            });
            fail_once(&mut w, "A", 1);
        } else {
            operate(
                &mut w,
                request("A", MoveTo::Queue(queue_name("R"))),
                1,
                None,
            );
        }
        let mut sent = w.browse("XQ")[0].message.descriptor.properties.clone();
        assert_eq!(sent.remove_destination().as_deref(), Some(SAME_HASH[0]));
        assert_eq!(sent, properties);
    }
}
