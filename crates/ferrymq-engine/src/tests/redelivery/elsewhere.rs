//! What fails or expires, and other queue managers: queues for it may be there, and it may be on its way there.

use ferrymq_objects::Queue;
use ferrymq_types::{MessageRow, ObjectId, TransmissionHeader};

use super::super::harness::named;
use super::moves::{page, request};
use super::*;
use crate::MoveTo;

/// Where the first message of the transmission queue is going, and what is behind the header.
fn sent(w: &mut World) -> (String, String, Vec<u8>) {
    let data = w.browse("XQ")[0].message.data();
    let (header, length) = TransmissionHeader::read(&data, w.now).unwrap();
    let rest = data[length..].to_vec();
    (header.remote_queue, header.remote_queue_manager, rest)
}

/// R09 of the known faults: a dead-letter queue and a backout queue that are defined as queues of another queue manager.
#[test]
fn what_failed_goes_to_the_queue_of_another_queue_manager() {
    for as_dead_letter in [false, true] {
        let mut w = World::new();
        let there = Some(queue_name("R"));
        w.alter_local("A", |q| q.backout_threshold = 1);
        if as_dead_letter {
            w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = there);
        } else {
            w.alter_local("A", |q| q.backout_requeue_name = there);
        }
        let message = expiring(&w, "x", Persistence::Persistent);
        w.put(message);
        fail_once(&mut w, "A", 1);
        assert_eq!(w.depth("A"), 0);
        w.crash();
        let (queue, queue_manager, data) = sent(&mut w);
        assert_eq!((queue.as_str(), queue_manager.as_str()), ("THERE", "QM2"));
        if as_dead_letter {
            let header = DeadLetterHeader::read(&data).unwrap();
            let from = header.destination_queue.as_str();
            assert_eq!((header.reason.get(), from), (2362, "A"));
        } else {
            assert_eq!(data, b"x");
        }
        w.pass(3600 * SECOND);
        assert_eq!(w.depth("XQ"), 1, "its time passes no more");
    }
}

/// So does what never failed and is taken by no queue, as a report.
#[test]
fn what_was_made_here_and_fits_nowhere_goes_to_the_queue_of_another_queue_manager() {
    let mut w = World::new();
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("R")));
    w.alter_local("FIFO", |q| q.max_depth = 0);
    let mut asks = put("A", "x");
    // A confirmation of arrival.
    asks.descriptor.report = ReportOptions::from_bits(0x0100);
    asks.descriptor.reply_to_queue = "FIFO".into();
    w.put(asks);
    w.crash();
    let (queue, queue_manager, data) = sent(&mut w);
    assert_eq!((queue.as_str(), queue_manager.as_str()), ("THERE", "QM2"));
    let header = DeadLetterHeader::read(&data).unwrap();
    let wanted = (header.destination_queue.as_str(), header.reason);
    assert_eq!(wanted, ("FIFO", ReasonCode::Q_FULL));
}

/// R35 of the known faults: what becomes of a message that expires on its way is what is said of the queue that it was going to.
#[test]
fn what_expires_on_its_way_follows_the_policies_of_its_destination() {
    for cache in [true, false] {
        let mut w = World::caching(cache);
        policy(&mut w, ">", |p| {
            p.expiry_action = Some(ExpiryAction::ExpiryQueue)
        });
        let late = |w: &World| crate::Put {
            object: named("R"),
            ..expiring(w, "late", Persistence::Persistent)
        };
        let message = late(&w);
        w.put(message);
        w.pass(11 * SECOND);
        assert_eq!(w.depth("XQ"), 0);
        assert_eq!(w.browse_texts("EXP.THERE"), ["late"], "as it was put");
        let death = record(&mut w, "EXP.THERE").current.unwrap();
        let place = (death.queue.as_str(), death.queue_manager.as_str());
        assert_eq!((place, death.reason.get()), (("THERE", "QM2"), 258));
        // An operator sends it on its way again, where there is one to the queue manager.
        w.alter(|qmgr| {
            let Some(Queue::Remote(mut way)) = qmgr.queues.get(&queue_name("R")).cloned() else {
                panic!("it is remote");
            };
            way.base.id = ObjectId::new(60);
            way.base.name = queue_name("QM2");
            way.remote_name = None;
            qmgr.queues.insert(queue_name("QM2"), Queue::Remote(way));
        });
        let moved = page(&mut w, request("EXP.THERE", MoveTo::Origin));
        assert_eq!(moved.moved, 1);
        let (queue, queue_manager, data) = sent(&mut w);
        assert_eq!((queue.as_str(), queue_manager.as_str()), ("THERE", "QM2"));
        assert_eq!(data, b"late");
        assert!(w.rows.messages.values().all(|row: &MessageRow| {
            row.descriptor
                .failure
                .as_ref()
                .is_none_or(|f| f.current.is_none())
        }));

        policy(&mut w, "THERE", |p| {
            p.expiry_action = Some(ExpiryAction::Discard)
        });
        let message = late(&w);
        w.put(message);
        w.pass(11 * SECOND);
        assert!(w.is_empty("EXP.THERE"));
    }
}

/// What is reported of a message that fails on its way is the message, without what was in front of it there.
#[test]
fn regression_a_report_from_a_transmission_queue_is_about_the_message_as_it_was_put() {
    const WITH_DATA: u32 = 0x0300_0000;
    const RETURNED: u32 = 0x0700_0000 | 0x0800_0000;
    for (options, body, dead) in [(WITH_DATA, 100, 1), (RETURNED, 200, 0)] {
        for cache in [true, false] {
            let mut w = World::caching(cache);
            w.alter_local("XQ", |q| q.backout_threshold = 1);
            let mut asks = put("R", &"x".repeat(200));
            asks.descriptor.format = "MQSTR".into();
            asks.descriptor.report = ReportOptions::from_bits(options);
            asks.descriptor.reply_to_queue = "FIFO".into();
            w.put(asks);
            fail_once(&mut w, "XQ", 1);
            let about = format!("{options:x} cache {cache}");
            assert_eq!((w.depth("XQ"), w.depth("DLQ")), (0, dead), "{about}");
            let report = &w.browse("FIFO")[0].message;
            assert_eq!(report.descriptor.format, "MQSTR", "{about}");
            assert_eq!(report.data(), "x".repeat(body), "{about}");
        }
    }
}
