//! Marked browses: messages are handed out once, to one handle's browse or to those of all that co-operate.

use std::time::Duration;

use ferrymq_types::{Priority, ReasonCode};

use super::handles::{BROWSE, opened};
use super::harness::{C1, C2, World, get, put, queue_name, unit};
use crate::limits::MARKS_STEP_MAX;
use crate::{
    Browse, BrowseStep, CloseOption, ConnectionId, Get, HandleId, MarkOptions, MatchIds,
    OpenOptions, Reply, Request, RequestId, request,
};

const CO_OPERATIVE: OpenOptions = OpenOptions {
    co_operative: true,
    ..BROWSE
};
const NOTHING: MarkOptions = MarkOptions {
    unmarked: false,
    mark: false,
    mark_for_all: false,
    unmark: false,
    unmark_for_all: false,
};
/// `MQGMO_BROWSE_HANDLE`.
const FOR_HANDLE: MarkOptions = MarkOptions {
    unmarked: true,
    mark: true,
    ..NOTHING
};
/// `MQGMO_BROWSE_CO_OP`.
const FOR_ALL: MarkOptions = MarkOptions {
    unmarked: true,
    mark_for_all: true,
    ..NOTHING
};

/// The default of `MARKINT`, and a bit.
const LAPSED: Duration = Duration::from_millis(5_001);

fn with_marks(step: BrowseStep, marks: MarkOptions) -> Browse {
    Browse {
        marks,
        ..Browse::of(step)
    }
}

fn text_of(w: &World, id: RequestId) -> Option<Result<String, ReasonCode>> {
    Some(match &w.replies.get(&id)?.1 {
        Ok(Reply::Browsed(b)) => Ok(String::from_utf8(b.message.body.to_vec()).unwrap()),
        Ok(other) => panic!("{other:?}"),
        Err(failure) => Err(failure.reason),
    })
}

fn look(
    w: &mut World,
    connection: ConnectionId,
    handle: HandleId,
    marks: MarkOptions,
) -> Result<String, ReasonCode> {
    let browse = with_marks(BrowseStep::FirstOf(handle), marks);
    let id = w.ask(connection, browse);
    text_of(w, id).expect("an answer")
}

fn three_messages() -> World {
    let mut w = World::new();
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    w
}

#[test]
fn co_operating_browses_hand_out_each_message_once_until_its_mark_lapses() {
    let mut w = three_messages();
    let one = opened(&mut w, C1, "A", CO_OPERATIVE);
    let two = opened(&mut w, C2, "A", CO_OPERATIVE);
    assert_eq!(look(&mut w, C1, one, FOR_ALL).as_deref(), Ok("1"));
    assert_eq!(look(&mut w, C2, two, FOR_ALL).as_deref(), Ok("2"));
    assert_eq!(look(&mut w, C1, one, FOR_ALL).as_deref(), Ok("3"));
    assert_eq!(
        look(&mut w, C2, two, FOR_ALL),
        Err(ReasonCode::NO_MSG_AVAILABLE)
    );
    // Whoever does not co-operate sees them all.
    let other = opened(&mut w, C2, "A", BROWSE);
    assert_eq!(look(&mut w, C2, other, FOR_HANDLE).as_deref(), Ok("1"));
    assert_eq!(w.browse_texts("A").len(), 3);
    w.pass(LAPSED);
    assert_eq!(look(&mut w, C2, two, FOR_ALL).as_deref(), Ok("1"));
    assert_eq!(w.engine.next_tick(), w.until(Duration::from_secs(5)));
}

#[test]
fn a_mark_goes_with_its_handle_with_the_message_and_when_it_is_taken_away() {
    type End = fn(&mut World, HandleId);
    let table: [(&str, End, MarkOptions, bool); 8] = [
        ("nothing", |_, _| (), FOR_HANDLE, false),
        ("MARKINT", |w, _| w.pass(LAPSED), FOR_HANDLE, false),
        ("MARKINT", |w, _| w.pass(LAPSED), FOR_ALL, true),
        (
            "unmark",
            |w, handle| {
                let unmark = MarkOptions {
                    unmark: true,
                    ..NOTHING
                };
                assert_eq!(look(w, C1, handle, unmark).as_deref(), Ok("1"));
            },
            FOR_HANDLE,
            true,
        ),
        (
            "unmark for all",
            |w, handle| {
                let unmark_for_all = MarkOptions {
                    unmark_for_all: true,
                    ..NOTHING
                };
                assert_eq!(look(w, C1, handle, unmark_for_all).as_deref(), Ok("1"));
            },
            FOR_ALL,
            true,
        ),
        (
            "got and backed out",
            |w, _| {
                w.begin(C2, unit(1));
                let id = w.ask(
                    C2,
                    Get {
                        syncpoint: Some(unit(1)),
                        ..get("A")
                    },
                );
                assert!(w.got(id).is_some());
                w.back_out(C2, unit(1));
            },
            FOR_HANDLE,
            true,
        ),
        (
            "another handle of them is closed",
            |w, _| {
                let other = opened(w, C2, "A", CO_OPERATIVE);
                let option = CloseOption::None;
                let handle = other;
                w.done(C2, request::Close { handle, option });
            },
            FOR_ALL,
            false,
        ),
        (
            "an order that begins anew",
            |w, _| {
                w.alter_local("A", |q| {
                    q.delivery_sequence = ferrymq_objects::DeliverySequence::Fifo;
                });
            },
            FOR_ALL,
            false,
        ),
    ];
    for (what, end, marks, goes) in table {
        let mut w = World::new();
        w.put(put("A", "1"));
        let handle = opened(&mut w, C1, "A", CO_OPERATIVE);
        assert_eq!(look(&mut w, C1, handle, marks).as_deref(), Ok("1"));
        end(&mut w, handle);
        let found = look(&mut w, C1, handle, marks).is_ok();
        assert_eq!(found, goes, "{what}");
        let option = CloseOption::None;
        w.done(C1, request::Close { handle, option });
        let queue = w.engine.queue_id(&queue_name("A")).unwrap();
        assert!(
            w.engine.queues().get(queue).unwrap().marks().is_none(),
            "{what}"
        );
        assert!(w.engine.queues().next_lapse().is_none(), "{what}");
    }
}

#[test]
fn marks_that_exclude_each_other_or_need_a_handle_are_2046_and_a_second_one_2200() {
    let only = |set: fn(&mut MarkOptions)| {
        let mut marks = NOTHING;
        set(&mut marks);
        marks
    };
    let mut w = three_messages();
    let (plain, shares) = (
        opened(&mut w, C1, "A", BROWSE),
        opened(&mut w, C1, "A", CO_OPERATIVE),
    );
    let first = BrowseStep::FirstOf;
    let by_name = with_marks(BrowseStep::First(queue_name("A")), FOR_HANDLE);
    let with = |change: fn(&mut Browse)| {
        let mut browse = with_marks(first(shares), FOR_HANDLE);
        change(&mut browse);
        browse
    };
    let wrong = [
        ("no handle", by_name),
        (
            "not co-operating",
            with_marks(first(plain), only(|m| m.mark_for_all = true)),
        ),
        (
            "not co-operating",
            with_marks(first(plain), only(|m| m.unmark_for_all = true)),
        ),
        ("lock", with(|b| b.lock = true)),
        ("logical order", with(|b| b.logical_order = true)),
        ("whole groups", with(|b| b.all_messages_available = true)),
        ("mark and unmark", with(|b| b.marks.unmark = true)),
        (
            "under the cursor",
            with_marks(BrowseStep::UnderCursor(shares), only(|m| m.unmarked = true)),
        ),
    ];
    assert_eq!(look(&mut w, C1, shares, NOTHING).as_deref(), Ok("1"));
    for (what, browse) in wrong {
        let reason = w.refusal(C1, browse);
        assert_eq!(reason, ReasonCode::OPTIONS_ERROR, "{what}");
    }
    let mark_for_all = only(|m| m.mark_for_all = true);
    assert_eq!(look(&mut w, C1, shares, mark_for_all).as_deref(), Ok("1"));
    assert_eq!(
        look(&mut w, C1, shares, mark_for_all),
        Err(ReasonCode::MSG_MARKED_BROWSE_CO_OP)
    );
    let without_browse = request::Open {
        name: crate::ObjectName::local(queue_name("A")),
        options: OpenOptions {
            browse: false,
            output: true,
            ..CO_OPERATIVE
        },
        dynamic_name: None,
        selector: None,
    };
    assert_eq!(w.refusal(C1, without_browse), ReasonCode::OPTIONS_ERROR);
}

#[test]
fn a_browse_that_waits_for_an_unmarked_message_has_one_when_a_mark_goes() {
    for (marks, interval) in [(FOR_ALL, Some(Duration::from_secs(5))), (FOR_ALL, None)] {
        let mut w = three_messages();
        w.alter(|q| q.attributes.mark_interval = interval);
        let one = opened(&mut w, C1, "A", CO_OPERATIVE);
        let two = opened(&mut w, C2, "A", CO_OPERATIVE);
        for expected in ["1", "2", "3"] {
            assert_eq!(look(&mut w, C1, one, marks).as_deref(), Ok(expected));
            w.now = w.now.saturating_add(Duration::from_secs(1));
        }
        let waits = Browse {
            wait_until: w.until(Duration::from_secs(60)),
            ..with_marks(BrowseStep::FirstOf(two), marks)
        };
        let id = w.ask(C2, waits.clone());
        assert_eq!(text_of(&w, id), None);
        w.pass(Duration::from_millis(2_001));
        if interval.is_some() {
            assert_eq!(
                text_of(&w, id),
                Some(Ok("1".to_owned())),
                "the others are marked"
            );
            continue;
        }
        assert_eq!(text_of(&w, id), None, "NOLIMIT");
        let unmark_for_all = MarkOptions {
            unmark_for_all: true,
            ..NOTHING
        };
        let browse = Browse {
            matching: MatchIds {
                sequence: Some(w.browse("A")[1].cursor.sequence),
                ..MatchIds::default()
            },
            ..with_marks(BrowseStep::FirstOf(one), unmark_for_all)
        };
        let unmarked = w.ask(C1, browse);
        assert_eq!(text_of(&w, unmarked), Some(Ok("2".to_owned())));
        assert_eq!(text_of(&w, id), Some(Ok("2".to_owned())));
    }
}

#[test]
fn many_marked_messages_are_passed_over_in_steps() {
    let mut w = World::new();
    w.alter_local("A", |q| q.max_depth = 10_000);
    let handle = opened(&mut w, C1, "A", BROWSE);
    let count = MARKS_STEP_MAX * 2 + 10;
    let id = |number| RequestId(u64::MAX - number as u64);
    let requests = (0..count).flat_map(|number| {
        let mut put = put("A", &number.to_string());
        put.priority = Priority::new(1);
        let next = with_marks(BrowseStep::Next(handle), FOR_HANDLE);
        [
            (id(count + number), Request::Put(Box::new(put))),
            (id(number), Request::Browse(next)),
        ]
    });
    // In one input, because the harness checks every message after each.
    w.input(crate::Input::Requests {
        connection: C1,
        requests: requests.collect(),
    });
    for number in 0..count {
        assert_eq!(text_of(&w, id(number)), Some(Ok(number.to_string())));
    }
    w.put(put("A", "last"));
    let id = w.ask(C1, with_marks(BrowseStep::FirstOf(handle), FOR_HANDLE));
    let mut steps = 0;
    while text_of(&w, id).is_none() {
        assert!(w.engine.next_tick().is_some_and(|due| due <= w.now));
        w.pass(Duration::ZERO);
        steps += 1;
    }
    assert_eq!((text_of(&w, id), steps), (Some(Ok("last".to_owned())), 2));
}

#[test]
fn a_message_is_got_by_its_place_and_no_other() {
    let mut w = three_messages();
    let of = |sequence| Get {
        matching: MatchIds {
            sequence: Some(sequence),
            ..MatchIds::default()
        },
        ..get("A")
    };
    let second = w.browse("A")[1].cursor.sequence;
    let mut waits = of(second);
    waits.wait_until = w.until(Duration::from_secs(1));
    assert_eq!(w.get_refused(waits).1, ReasonCode::OPTIONS_ERROR);
    assert_eq!(&w.get(of(second)).1.message.body[..], b"2");
    assert_eq!(w.get_refused(of(second)).1, ReasonCode::NO_MSG_AVAILABLE);
    let (_, elsewhere) = (w.put(put("B", "b")), w.browse("B")[0].cursor.sequence);
    assert_eq!(w.get_refused(of(elsewhere)).1, ReasonCode::NO_MSG_AVAILABLE);
    assert_eq!(w.browse_texts("A"), ["1", "3"]);
}
