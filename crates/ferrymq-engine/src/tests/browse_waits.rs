//! Browses that wait: what they see, in whose way they are, and what their handle has locked meanwhile.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{
    DeliveryOrder, DeliverySequence, RedeliveryPattern, RedeliveryPolicy, TriggerType,
};
use ferrymq_selector::Selector;
use ferrymq_types::{Priority, ReasonCode};

use super::handles::{ALL, opened};
use super::harness::{C1, C2, World, correlation, get, put, queue_name, unit};
use super::triggers::{fired, monitored};
use crate::{
    Browse, BrowseStep, Get, HandleId, InputUse, MatchIds, OpenOptions, Put, Reply, Request,
    RequestId, Source, request,
};

const FOREVER: Duration = Duration::from_secs(3600);

fn waiting(w: &World, step: BrowseStep) -> Browse {
    Browse {
        wait_until: w.until(FOREVER),
        ..Browse::of(step)
    }
}

fn first(w: &World, queue: &str) -> Browse {
    waiting(w, BrowseStep::First(queue_name(queue)))
}

/// What a browse was answered with, if it was.
fn shown(w: &World, id: RequestId) -> Option<String> {
    match &w.replies.get(&id)?.1 {
        Ok(Reply::Browsed(b)) => Some(String::from_utf8(b.message.body.to_vec()).unwrap()),
        other => panic!("{other:?}"),
    }
}

fn urgent(text: &str) -> Put {
    Put {
        priority: Priority::new(9),
        ..put("A", text)
    }
}

#[test]
fn every_browse_that_waits_sees_a_message_before_a_get_takes_it() {
    let mut w = World::new();
    let getting = w.ask(
        C1,
        Get {
            wait_until: w.until(FOREVER),
            ..get("A")
        },
    );
    let browse = first(&w, "A");
    let browsing = [C1, C2].map(|c| w.ask(c, browse.clone()));
    w.put(put("A", "x"));
    for id in browsing {
        assert_eq!(shown(&w, id).as_deref(), Some("x"));
    }
    assert!(w.got(getting).is_some());
    assert!(w.is_empty("A"));
    assert_eq!(w.engine.waiting_requests(), 0);
}

#[test]
fn a_browse_that_waits_sees_what_comes_behind_its_cursor_and_nothing_else() {
    for cached in [true, false] {
        let mut w = World::caching(cached);
        w.put(put("A", "1"));
        let handle = opened(&mut w, C1, "A", ALL);
        let next = waiting(&w, BrowseStep::Next(handle));
        let one = w.ask(C1, next.clone());
        assert_eq!(shown(&w, one).as_deref(), Some("1"));
        let two = w.ask(C1, next);
        w.put(urgent("in front"));
        assert_eq!(shown(&w, two), None);
        w.put(put("A", "2"));
        assert_eq!(shown(&w, two).as_deref(), Some("2"));
    }
}

#[test]
fn a_browse_that_waits_for_ids_or_by_a_selector_sees_what_it_wants() {
    for cached in [true, false] {
        let mut w = World::caching(cached);
        w.put(put("A", "0"));
        let matching = MatchIds {
            correlation_id: Some(correlation(7)),
            ..MatchIds::default()
        };
        let selector = Selector::parse("Root.MQMD.Priority = 3").unwrap();
        let by_id = w.ask(
            C1,
            Browse {
                matching,
                ..first(&w, "A")
            },
        );
        let selected = w.ask(
            C1,
            Browse {
                selector: Some(Arc::new(selector)),
                ..first(&w, "A")
            },
        );
        w.put(put("A", "1"));
        assert_eq!((shown(&w, by_id), shown(&w, selected)), (None, None));
        let mut wanted = put("A", "2");
        wanted.descriptor.correlation_id = correlation(7);
        w.put(wanted);
        assert_eq!(shown(&w, by_id).as_deref(), Some("2"));
        assert_eq!(shown(&w, selected), None);
        w.put(Put {
            priority: Priority::new(3),
            ..put("A", "3")
        });
        assert_eq!(shown(&w, selected).as_deref(), Some("3"));
    }
}

#[test]
fn a_browse_that_waits_is_in_nobodys_way() {
    let mut w = monitored(TriggerType::First);
    w.alter_local("T", |q| q.share = false);
    let browse = first(&w, "T");
    w.ask(C2, browse);
    match w
        .answer(
            C1,
            request::QueueStatistics {
                beginning: String::new(),
            },
        )
        .1
    {
        Ok(Reply::Queues(queues)) => assert_eq!(queues[&queue_name("T")].input_handles, 0),
        other => panic!("{other:?}"),
    }
    w.put(put("T", "x"));
    assert_eq!(fired(&mut w), 1, "nobody reads the queue");
    let browse = Browse {
        step: BrowseStep::After(queue_name("T"), w.browse("T")[0].cursor),
        ..first(&w, "T")
    };
    w.ask(C2, browse);
    let exclusive = OpenOptions {
        input: Some(InputUse::Exclusive),
        ..OpenOptions::default()
    };
    opened(&mut w, C1, "T", exclusive);
}

#[test]
fn a_browse_that_waits_keeps_its_place_when_the_order_changes() {
    let mut w = World::new();
    w.put(put("A", "low"));
    w.put(urgent("high"));
    let handle = opened(&mut w, C1, "A", ALL);
    for expected in ["high", "low"] {
        let next = waiting(&w, BrowseStep::Next(handle));
        let id = w.ask(C1, next);
        assert_eq!(shown(&w, id).as_deref(), Some(expected));
    }
    let next = waiting(&w, BrowseStep::Next(handle));
    let id = w.ask(C1, next);
    assert_eq!(shown(&w, id), None);
    // First in first out, `high` is behind `low`, where the cursor is.
    w.alter_local("A", |q| q.delivery_sequence = DeliverySequence::Fifo);
    assert_eq!(shown(&w, id).as_deref(), Some("high"));
}

#[test]
fn a_browse_that_waits_and_locks_has_the_message_for_itself() {
    let mut w = World::new();
    let handles = [C1, C2].map(|c| opened(&mut w, c, "A", ALL));
    let lock = |w: &World, handle| Browse {
        lock: true,
        ..waiting(w, BrowseStep::Next(handle))
    };
    let browse = lock(&w, handles[0]);
    let one = w.ask(C1, browse);
    let browse = lock(&w, handles[1]);
    let other = w.ask(C2, browse);
    w.put(put("A", "x"));
    assert_eq!(shown(&w, one).as_deref(), Some("x"));
    assert_eq!(shown(&w, other), None);
    assert!(w.is_empty("A"));
    w.done(C1, request::Unlock { handle: handles[0] });
    assert_eq!(shown(&w, other).as_deref(), Some("x"));
}

/// A message `a` that the browse of a handle has locked, and `longer` behind it.
fn locked(w: &mut World) -> HandleId {
    w.put(put("A", "a"));
    w.put(put("A", "longer"));
    let handle = opened(w, C1, "A", ALL);
    let lock = Browse {
        lock: true,
        ..Browse::of(BrowseStep::Next(handle))
    };
    let id = w.ask(C1, lock);
    assert_eq!(shown(w, id).as_deref(), Some("a"));
    handle
}

#[test]
fn a_call_that_fails_leaves_what_its_handle_has_locked() {
    type Fails = fn(HandleId) -> Request;
    let table: [(&str, Fails, ReasonCode); 4] = [
        (
            "get under the cursor, too long",
            |handle| {
                Request::Get(Get {
                    length_max: Some(0),
                    ..Get::of(Source::UnderCursor(handle))
                })
            },
            ReasonCode::TRUNCATED_MSG_FAILED,
        ),
        (
            "get under the cursor, MAXUMSGS reached",
            |handle| {
                Request::Get(Get {
                    syncpoint: Some(unit(1)),
                    ..Get::of(Source::UnderCursor(handle))
                })
            },
            ReasonCode::SYNCPOINT_LIMIT_REACHED,
        ),
        (
            "get under the cursor, no such unit",
            |handle| {
                Request::Get(Get {
                    syncpoint: Some(unit(7)),
                    ..Get::of(Source::UnderCursor(handle))
                })
            },
            ReasonCode::UOW_NOT_AVAILABLE,
        ),
        (
            "browse, too long",
            |handle| {
                Request::Browse(Browse {
                    length_max: Some(3),
                    ..Browse::of(BrowseStep::Next(handle))
                })
            },
            ReasonCode::TRUNCATED_MSG_FAILED,
        ),
    ];
    for cached in [true, false] {
        for (case, request, reason) in &table {
            let mut w = World::caching(cached);
            w.alter(|q| q.attributes.max_uncommitted_messages = 1);
            w.begin(C1, unit(1));
            w.put(Put {
                syncpoint: Some(unit(1)),
                ..put("B", "x")
            });
            let handle = locked(&mut w);
            assert_eq!(w.refusal(C1, request(handle)), *reason, "{case}");
            assert_eq!(w.browse_texts("A"), ["longer"], "{case}");
            w.done(C1, request::Unlock { handle });
            assert_eq!(w.browse_texts("A"), ["a", "longer"], "{case}");
        }
    }
}

#[test]
fn what_a_handle_has_locked_is_free_when_its_browse_waits_and_not_while_it_reads() {
    let mut w = World::without_cache();
    let handle = locked(&mut w);
    w.reads = false;
    let next = waiting(&w, BrowseStep::Next(handle));
    let browsing = w.ask(C1, next);
    let getting = w.ask(C2, get("A"));
    w.reads = true;
    while !w.fetches.is_empty() {
        w.read();
    }
    let (_, got) = w.got(getting).expect("the one that is not locked");
    assert_eq!(&got.message.body[..], b"longer");
    // That was the next one, so that the browse waits.
    assert_eq!(shown(&w, browsing), None);
    assert_eq!(w.get_text("A"), "a");
}

#[test]
fn a_browse_that_waits_sees_what_strict_order_lets_go() {
    let mut w = World::new();
    w.alter(|qmgr| {
        let pattern = RedeliveryPattern::new("A").unwrap();
        let policy = RedeliveryPolicy {
            initial_delay: Some(1_000),
            order: Some(DeliveryOrder::Strict),
            ..RedeliveryPolicy::empty(pattern.clone())
        };
        qmgr.redelivery.insert(pattern, policy);
    });
    w.put(put("A", "fails"));
    w.put(put("A", "behind"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.back_out(C1, unit(1));
    let selector = Selector::parse("Root.MQMD.BackoutCount = 0").unwrap();
    let browse = Browse {
        selector: Some(Arc::new(selector)),
        ..first(&w, "A")
    };
    let selected = w.ask(C2, browse);
    let browse = first(&w, "A");
    let any = w.ask(C2, browse);
    assert_eq!((shown(&w, selected), shown(&w, any)), (None, None));
    w.pass(Duration::from_secs(2));
    assert_eq!(shown(&w, selected).as_deref(), Some("behind"));
    assert_eq!(shown(&w, any).as_deref(), Some("fails"));
}
