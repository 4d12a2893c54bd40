//! Undo state and refusals are stored with the message.

use ferrymq_authority::Putter;
use ferrymq_objects::{AuthorityChecks, ObjectKind};
use ferrymq_types::{Message, QueueManagerId, Refusal};

use super::exact_undo::{PURGE, ask, operate, undo};
use super::moves::request;
use super::*;
use crate::tests::cluster::Bench;
use crate::tests::harness::{channel_name, qmgr_name};
use crate::{MoveTo, REMOVED_QUEUE, SenderClaim, request};

/// The receiver `IN` and no authority records: only an administrator may put.
pub(super) fn guarded() -> World {
    let mut bench = Bench::new();
    bench.define("QM1", ObjectKind::ReceiverChannel, "IN", &[]);
    let mut w = World::new();
    w.alter(|qmgr| {
        qmgr.channels = bench.w.qmgr.channels.clone();
        qmgr.attributes.authority_checks = AuthorityChecks::Enabled;
    });
    w
}

/// Makes `C2` the receiver `IN`, running as `user`.
pub(super) fn bind_as(w: &mut World, user: &str) {
    let run_as = request::RunAs {
        user: user.to_owned(),
        administrator: false,
    };
    w.done(C2, run_as);
    let bind = request::OpenReceiver {
        channel: channel_name("IN"),
        sender: QueueManagerId::new([9; 16]),
        sender_name: qmgr_name("QM0"),
        generation: 1,
        claim: SenderClaim::default(),
    };
    w.answer(C2, bind).1.unwrap();
}

/// `IN` runs as `user`, and has dead-lettered a message for `A` with 2035.
fn refused(user: &str) -> World {
    let mut w = guarded();
    bind_as(&mut w, user);
    let mut message = put("DLQ", "x");
    let (descriptor, reason) = (&mut message.descriptor, ReasonCode::NOT_AUTHORIZED);
    Putter::from_name(user).record_in(&mut descriptor.properties);
    message.header =
        DeadLetterHeader::wrap(descriptor, &message.header, reason, "A", "QM1", "IN", w.now);
    w.done_put(C2, message);
    w
}

fn refusal(w: &mut World, queue: &str) -> Option<Refusal> {
    record(w, queue).details.refusal
}

#[test]
fn a_refusal_survives_moves_and_undos_as_a_field_or_as_the_texts_of_release_0_2() {
    for (is_old, user) in [
        (true, "partner"),
        (true, ""),
        (false, "partner"),
        (false, ""),
    ] {
        let w = &mut refused(user);
        if is_old {
            w.restart_from_release_0_2();
        }
        let expected = (!is_old).then(|| Refusal::new(channel_name("IN"), user.into()));
        assert_eq!(refusal(w, "DLQ"), expected);
        assert_eq!(w.rows.account.len(), 1, "its arrival is logged");
        let before = w.rows.messages.clone();

        operate(w, request("DLQ", MoveTo::Queue(queue_name("BO"))), 1, None);
        assert_eq!(refusal(w, "BO"), expected);
        operate(w, request("BO", PURGE), 2, None);
        assert_eq!(refusal(w, REMOVED_QUEUE), expected);
        w.crash();
        assert_eq!([undo(w, 2), undo(w, 1)], [1, 1]);
        assert_eq!(w.rows.messages, before);
        let retried = operate(w, request("DLQ", MoveTo::Origin), 3, None);
        assert_eq!(retried == 1, user.is_empty(), "{is_old}");
    }
}

#[test]
fn an_import_keeps_the_refusal_and_a_retry_then_reads_no_text() {
    let mut message = Message::clone(&refused("").browse("DLQ")[0].message);
    let failure = message.descriptor.failure.as_mut().unwrap();
    let death = failure.current.as_mut().unwrap();
    (death.by, death.last_consumer) = Default::default();
    message.descriptor.properties = ferrymq_types::Properties::NONE;
    let w = &mut guarded();
    let import = request::Import {
        queue: queue_name("DLQ"),
        messages: vec![(message, None)],
        who: "operator".into(),
    };
    ask(w, import);
    assert!(refusal(w, "DLQ").is_some());
    let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
    assert_eq!(retried, 1);
}
