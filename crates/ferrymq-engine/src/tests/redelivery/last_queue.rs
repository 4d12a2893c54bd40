//! Consumers of dead-letter, expiry and backout queues.

use ferrymq_deadletter::DeadLetterAction;

use super::leaving::reject;
use super::moves::{page, request};
use super::service::{rule, wait};
use super::*;
use crate::tests::handles::NOTHING;
use crate::{MoveTo, request};

pub(super) fn open_to_browse(w: &mut World, name: &str) -> Result<(), ReasonCode> {
    let open = request::Open {
        name: ObjectName::local(queue_name(name)),
        options: OpenOptions {
            browse: true,
            ..NOTHING
        },
        dynamic_name: None,
        selector: None,
    };
    w.answer(C1, open).1.map(drop).map_err(|why| why.reason)
}

#[test]
fn a_message_that_fails_on_its_last_queue_waits_and_others_pass() {
    for (source, last) in [("A", "DLQ.A"), ("B", "BO"), ("FIFO", "DLQ")] {
        let mut w = dying_after("A", 1);
        for (number, text) in [(1, "bad"), (2, "good")] {
            w.put(put(source, text));
            reject(&mut w, source, number, "no");
        }
        for (number, seconds) in (3..).zip([1, 2, 4, 8, 16, 32, 60, 60_u32]) {
            fail_once(&mut w, last, number);
            if seconds == 4 {
                w.crash();
            }
            w.pass(SECOND * seconds - Duration::from_millis(1));
            assert_eq!(w.browse_texts(last), ["good"], "{last} {seconds}");
            w.pass(Duration::from_millis(1));
            assert_eq!(w.browse_texts(last), ["bad", "good"]);
        }
        fail_once(&mut w, last, 20);
        assert_eq!(page(&mut w, request(last, MoveTo::Origin)).moved, 2);
        assert_eq!(w.browse_texts(source), ["bad", "good"]);
    }
}

#[test]
fn a_rule_acts_on_a_dead_letter_that_waits_for_its_consumer() {
    let mut w = dying_after("A", 1);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    w.begin(C1, unit(2));
    w.get_in("DLQ.A", unit(2));
    rule(&mut w, "R", |r| {
        r.terms.action = DeadLetterAction::Retry;
        r.terms.cycle_delay = Duration::ZERO;
    });
    wait(&mut w, SECOND);
    w.back_out(C1, unit(2));
    wait(&mut w, Duration::ZERO);
    assert_eq!(w.browse_texts("A"), ["x"]);
}

#[test]
fn a_consumer_can_start_before_the_first_dead_letter() {
    let mut w = dying_after(">", 1);
    let unknown = Err(ReasonCode::UNKNOWN_OBJECT_NAME);
    for name in ["DLQ.MISSPELT", "EXP.A", "DLQ.DLQ", "A;POISON"] {
        assert_eq!(open_to_browse(&mut w, name), unknown, "{name}");
    }
    policy(&mut w, ">", |p| {
        p.expiry_action = Some(ExpiryAction::ExpiryQueue)
    });
    rule(&mut w, "R", |_| {});
    for name in ["DLQ.B", "EXP.A", "A;POISON"] {
        assert_eq!(open_to_browse(&mut w, name), Ok(()), "{name}");
        w.crash();
        assert!(w.browse(name).is_empty());
    }
    let waiting = Get {
        wait_until: w.until(60 * SECOND),
        ..get("DLQ.A")
    };
    let waiting = w.ask(C2, waiting);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    assert_eq!(&w.got(waiting).unwrap().1.message.body[..], b"x");
}
