//! MQGET with the options that browse.

use super::*;
use crate::request;

/// MQGET with the options that browse.
#[test]
fn mqget_browse_options_by_states() {
    type Step = fn(&mut World) -> Browse;
    let first: Step = |_| Browse::of(BrowseStep::First(queue_name("A")));
    let first_of: Step = |w| Browse::of(BrowseStep::FirstOf(opened(w, C1, "A", ALL)));
    let next_of: Step = |w| Browse::of(BrowseStep::Next(opened(w, C1, "A", ALL)));
    let under: Step = |w| Browse::of(BrowseStep::UnderCursor(opened(w, C1, "A", ALL)));
    let locked: Step = |w| Browse {
        lock: true,
        ..Browse::of(BrowseStep::FirstOf(opened(w, C1, "A", ALL)))
    };
    let lock_without_handle: Step = |_| Browse {
        lock: true,
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let not_for_browse: Step = |w| {
        let options = OpenOptions {
            input: Some(InputUse::Shared),
            ..OpenOptions::default()
        };
        Browse::of(BrowseStep::FirstOf(opened(w, C1, "A", options)))
    };
    let if_not_quiescing: Step = |_| Browse {
        fail_if_quiescing: true,
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let waiting: Step = |w| Browse {
        wait_until: w.until(Duration::from_secs(10)),
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let under_and_waiting: Step = |w| {
        let handle = opened(w, C1, "A", ALL);
        outcome(w, Request::Browse(Browse::of(BrowseStep::Next(handle))));
        w.get_text("A");
        Browse {
            wait_until: w.until(Duration::from_secs(10)),
            ..Browse::of(BrowseStep::UnderCursor(handle))
        }
    };
    let small_buffer: Step = |_| Browse {
        length_max: Some(4),
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let accept_truncated: Step = |_| Browse {
        length_max: Some(4),
        accept_truncated: true,
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let large_buffer: Step = |_| Browse {
        length_max: Some(5),
        ..Browse::of(BrowseStep::First(queue_name("A")))
    };
    let table: &[(&str, Step, &str, State, Outcome)] = &[
        (
            "BROWSE_FIRST by name",
            first,
            "empty",
            nothing,
            Failed(2033),
        ),
        (
            "BROWSE_FIRST by name",
            first,
            "a message",
            one_message,
            Done,
        ),
        (
            "BROWSE_FIRST by name",
            first,
            "GET(DISABLED)",
            get_inhibited,
            Failed(2016),
        ),
        (
            "BROWSE_FIRST by name",
            first,
            "locked",
            one_locked,
            Failed(2033),
        ),
        (
            "BROWSE_FIRST by name",
            first,
            "uncommitted",
            one_uncommitted,
            Failed(2033),
        ),
        (
            "BROWSE_FIRST by name",
            first,
            "expired",
            one_expired,
            Failed(2033),
        ),
        ("BROWSE_FIRST", first_of, "a message", one_message, Done),
        (
            "BROWSE_NEXT of a new cursor",
            next_of,
            "a message",
            one_message,
            Done,
        ),
        (
            "BROWSE_MSG_UNDER_CURSOR",
            under,
            "cursor nowhere",
            one_message,
            Failed(2034),
        ),
        ("LOCK", locked, "a message", one_message, Done),
        ("LOCK", locked, "locked by a unit", one_locked, Failed(2033)),
        (
            "LOCK by name",
            lock_without_handle,
            "a message",
            one_message,
            Failed(2046),
        ),
        (
            "BROWSE_FIRST",
            not_for_browse,
            "handle open for input",
            one_message,
            Failed(2036),
        ),
        (
            "FAIL_IF_QUIESCING",
            if_not_quiescing,
            "quiescing",
            quiescing,
            Failed(2161),
        ),
        ("WAIT", waiting, "empty", nothing, Waits),
        ("WAIT", waiting, "a message", one_message, Done),
        ("WAIT", waiting, "locked by a unit", one_locked, Waits),
        ("WAIT", waiting, "uncommitted", one_uncommitted, Waits),
        ("WAIT", waiting, "expired", one_expired, Waits),
        (
            "WAIT",
            waiting,
            "GET(DISABLED)",
            get_inhibited,
            Failed(2016),
        ),
        (
            "WAIT and BROWSE_MSG_UNDER_CURSOR",
            under_and_waiting,
            "got by somebody",
            one_message,
            Failed(2034),
        ),
        (
            "buffer too short",
            small_buffer,
            "a message",
            one_message,
            Failed(2080),
        ),
        (
            "buffer too short",
            small_buffer,
            "empty",
            nothing,
            Failed(2033),
        ),
        (
            "buffer just long enough",
            large_buffer,
            "a message",
            one_message,
            Done,
        ),
        (
            "ACCEPT_TRUNCATED_MSG",
            accept_truncated,
            "a message",
            one_message,
            Done,
        ),
    ];
    check_table(table, Request::Browse);
}

/// How the wait of a browse ends: as that of a get, but that a message stays for others.
#[test]
fn mqget_browse_with_wait_by_what_ends_it() {
    type End = fn(&mut World, HandleId);
    let table: &[(&str, End, Outcome)] = &[
        (
            "a message",
            |w, _| {
                w.put(put("A", "x"));
            },
            Done,
        ),
        (
            "a message that is committed",
            |w, _| {
                one_uncommitted(w);
                w.commit(C2, unit(9));
            },
            Done,
        ),
        (
            "put and taken back",
            |w, _| {
                one_uncommitted(w);
                w.back_out(C2, unit(9));
            },
            Waits,
        ),
        (
            "the interval",
            |w, _| w.pass(Duration::from_secs(11)),
            Failed(2033),
        ),
        (
            "GET(DISABLED)",
            |w, _| w.alter_local("A", |q| q.get = Enabled::No),
            Failed(2016),
        ),
        ("quiescing", |w, _| quiescing(w), Failed(2161)),
        (
            "its handle is closed",
            |w, handle| {
                let option = CloseOption::None;
                w.done(C1, request::Close { handle, option });
            },
            Failed(2019),
        ),
        (
            "its queue is deleted",
            |w, _| {
                w.alter(|q| {
                    q.queues.remove(&queue_name("A"));
                });
            },
            Failed(2052),
        ),
    ];
    for (what, end, expected) in table {
        let mut w = World::new();
        let handle = opened(&mut w, C1, "A", ALL);
        let request = Browse {
            wait_until: w.until(Duration::from_secs(10)),
            fail_if_quiescing: true,
            ..Browse::of(BrowseStep::Next(handle))
        };
        let id = w.ask(C1, request);
        assert!(!w.replies.contains_key(&id), "{what}: it waits");
        end(&mut w, handle);
        let found = match w.replies.get(&id) {
            None => Waits,
            Some((_, Ok(_))) => Done,
            Some((_, Err(failure))) => Failed(failure.reason.get()),
        };
        assert_eq!(found, *expected, "{what}");
        w.disconnect(C1);
        assert_eq!(w.engine.waiting_requests(), 0, "{what}");
    }
}
