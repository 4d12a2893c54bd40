//! Messages that a sending channel cannot deliver.

use ferrymq_objects::{Queue, Usage};
use ferrymq_types::{
    AccountReason, DeadLetterHeader, MessageType, ReasonCode, ReportOptions, Sequence,
};

use super::harness::{World, channel_name, get, local, put, put_np, queue_name};
use super::sender::{MCA, open, prepare, settle, settled, take, two_batches};
use crate::{Context, Event, Put, Request, request};

/// `MQRO_EXCEPTION_WITH_FULL_DATA`.
const EXCEPTION_WITH_FULL_DATA: u32 = 0x0700_0000;

fn dead_letter(sequence: Sequence) -> Request {
    request::SenderDeadLetter {
        channel: channel_name("QM1.TO.QM2"),
        sequence,
        reason: ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
        report: true,
    }
    .into()
}

fn check_dead(w: &mut World, body: &[u8]) {
    let dead = w.browse("DLQ");
    let message = &dead.last().unwrap().message;
    let header = DeadLetterHeader::read(&message.data()).unwrap();
    assert_eq!(header.reason, ReasonCode::MSG_TOO_BIG_FOR_CHANNEL);
    assert_eq!(header.destination_queue, "THERE");
    assert_eq!(header.destination_queue_manager, "QM2");
    assert_eq!(header.format, "MQSTR");
    assert_eq!(&message.data()[DeadLetterHeader::LENGTH..], body);
}

#[test]
fn a_message_that_cannot_be_sent_is_dead_lettered_and_its_batch_goes_on_without_it() {
    for cached in [true, false] {
        let mut w = World::caching(cached);
        for n in 1..=3 {
            let mut p = put("R", &n.to_string());
            p.descriptor.format = "MQSTR".into();
            w.put(p);
        }
        open(&mut w, MCA);
        let all = take(&mut w, 3);
        w.done(MCA, dead_letter(all[0].sequence));
        check_dead(&mut w, b"1");
        w.done(MCA, prepare(&all, 1, 1, 3));
        // In doubt too.
        let after = w.done(MCA, dead_letter(all[1].sequence));
        assert_eq!(after, w.rows.position);
        check_dead(&mut w, b"2");
        let row = w.rows.senders.values().next().unwrap();
        assert_eq!(row.in_doubt[0].messages, [all[2].sequence]);
        assert_eq!(
            w.refusal(MCA, dead_letter(all[0].sequence)),
            ReasonCode::NO_MSG_AVAILABLE
        );
        w.crash();
        open(&mut w, MCA);
        settled(&mut w, settle(1, 3, 1, true));
        assert_eq!((w.depth("XQ"), w.depth("DLQ")), (0, 2));
        let reasons: Vec<_> = w.rows.account.values().map(|e| e.reason).collect();
        assert_eq!(
            reasons,
            [AccountReason::DeadLettered(ReasonCode::MSG_TOO_BIG_FOR_CHANNEL); 2]
        );
    }
}

#[test]
fn a_dead_letter_queue_elsewhere_takes_what_does_not_go_the_same_way() {
    for message in [put("R", "x"), put_np("R", "x")] {
        let mut w = World::new();
        w.alter(|qmgr| {
            let mut transmission = local(60, "XQ3");
            transmission.usage = Usage::Transmission;
            let Some(Queue::Remote(mut dead)) = qmgr.queues.get(&queue_name("R")).cloned() else {
                panic!("it is remote");
            };
            dead.base = local(61, "DEAD.QM3").base;
            dead.transmission_queue = Some(queue_name("XQ3"));
            for queue in [Queue::Local(transmission), Queue::Remote(dead)] {
                qmgr.queues.insert(queue.base().name.clone(), queue);
            }
            qmgr.attributes.dead_letter_queue_name = Some(queue_name("R"));
        });
        w.put(message);
        open(&mut w, MCA);
        let sequence = take(&mut w, 1)[0].sequence;
        let refused = w.refusal(MCA, dead_letter(sequence));
        assert_eq!(refused, ReasonCode::OBJECT_IN_USE);
        w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DEAD.QM3")));
        w.done(MCA, dead_letter(sequence));
        assert_eq!((w.depth("XQ"), w.depth("XQ3")), (0, 1));
    }
}

#[test]
fn regression_the_report_about_a_dead_letter_is_in_its_write_set() {
    for fast in [false, true] {
        let mut w = World::new();
        let mut p = if fast {
            put_np("R", "12345")
        } else {
            put("R", "12345")
        };
        p.descriptor.report = ReportOptions::from_bits(EXCEPTION_WITH_FULL_DATA);
        p.descriptor.reply_to_queue = "A".into();
        w.put(p);
        open(&mut w, MCA);
        let all = take(&mut w, 1);
        assert_eq!(all[0].fast, fast);
        let before = w.rows.position;
        w.done(MCA, dead_letter(all[0].sequence));
        assert_eq!((w.depth("DLQ"), w.depth("A")), (1, 1));
        let (_, report) = w.get(get("A"));
        let descriptor = &report.message.descriptor;
        assert_eq!(descriptor.message_type, MessageType::REPORT);
        assert_eq!(
            descriptor.feedback,
            ReasonCode::MSG_TOO_BIG_FOR_CHANNEL.get()
        );
        assert_eq!(report.message.data(), "12345");
        // A crash finds both or none.
        let kept = if fast { before } else { before.next() };
        w.crash_at(kept);
        assert_eq!(w.depth("DLQ"), w.depth("A"));
        assert_eq!(w.depth("DLQ"), u64::from(!fast));
    }
}

#[test]
fn a_message_that_was_put_with_its_header_as_data_is_dead_lettered_without_it() {
    let mut w = World::new();
    let mut p = put("R", "body");
    p.descriptor.format = "MQSTR".into();
    w.put(p);
    let (_, got) = w.get(get("XQ"));
    for body in [got.message.data(), b"no header at all".to_vec().into()] {
        w.put(Put {
            descriptor: got.message.descriptor.clone(),
            body,
            context: Context::SetAll,
            ..put("XQ", "")
        });
    }
    open(&mut w, MCA);
    let all = take(&mut w, 9);
    w.done(MCA, dead_letter(all[0].sequence));
    check_dead(&mut w, b"body");
    w.done(MCA, dead_letter(all[1].sequence));
    let dead = w.browse("DLQ");
    let data = dead[1].message.data();
    assert_eq!(&data[DeadLetterHeader::LENGTH..], b"no header at all");
    let header = DeadLetterHeader::read(&data).unwrap();
    assert_eq!(header.format, "MQXMIT");
    w.crash();
    assert_eq!(w.depth("DLQ"), 2);
}

#[test]
fn inv_d6_where_the_dead_letter_queue_cannot_take_it_the_message_stays() {
    let mut w = World::new();
    w.put(put("R", "x"));
    open(&mut w, MCA);
    let all = take(&mut w, 1);
    w.alter_local("DLQ", |q| q.max_depth = 0);
    assert_eq!(
        w.refusal(MCA, dead_letter(all[0].sequence)),
        ReasonCode::Q_FULL
    );
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    assert_eq!(
        w.refusal(MCA, dead_letter(all[0].sequence)),
        ReasonCode::UNKNOWN_OBJECT_NAME
    );
    w.disconnect(MCA);
    assert_eq!(w.browse_texts("XQ"), ["x"]);
}

#[test]
fn inv_n2_a_fast_message_that_cannot_be_sent_is_dead_lettered_or_accounted_for() {
    let mut w = World::new();
    for n in 1..=2 {
        let mut p = put_np("R", &n.to_string());
        p.descriptor.format = "MQSTR".into();
        w.put(p);
    }
    open(&mut w, MCA);
    let written = w.journal.len();
    let all = take(&mut w, 9);
    assert_eq!(w.depth("XQ"), 0);
    w.done(MCA, dead_letter(all[0].sequence));
    check_dead(&mut w, b"1");
    let discard = |sequence| request::SenderDiscard {
        channel: channel_name("QM1.TO.QM2"),
        sequence,
        reason: ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
    };
    w.done(MCA, discard(all[1].sequence));
    let accounted = w
        .events
        .iter()
        .filter(|(_, e)| matches!(e, Event::Accounted(_)))
        .count();
    assert_eq!(accounted, 2);
    assert_eq!(
        w.refusal(MCA, discard(all[1].sequence)),
        ReasonCode::NO_MSG_AVAILABLE
    );
    assert_eq!(w.journal.len(), written + 1, "the dead letter is logged");
}

#[test]
fn a_persistent_message_is_discarded_with_a_durable_account_entry() {
    let mut w = two_batches();
    let first = w.rows.senders.values().next().unwrap().in_doubt[0].messages[0];
    let discard = request::SenderDiscard {
        channel: channel_name("QM1.TO.QM2"),
        sequence: first,
        reason: ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
    };
    w.done(MCA, discard);
    w.crash();
    assert_eq!(w.depth("XQ"), 4);
    assert_eq!(w.rows.account.len(), 1);
    let row = w.rows.senders.values().next().unwrap();
    assert_eq!(row.in_doubt[0].messages.len(), 1);
}
