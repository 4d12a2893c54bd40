//! Statistics, clearing, closing, dumps.

use std::time::Duration;

use ferrymq_types::{AccountReason, ObjectId, ReasonCode, Sequence};

use super::harness::{
    C1, C2, SAME_HASH, World, definitions, get, local, put, put_np, queue_name, unit,
};
use crate::{
    ChannelRecords, Closing, DumpItem, Get, Put, QueueStatistics, Reply, Request, request,
};

fn statistics(w: &mut World, queue: &str) -> QueueStatistics {
    match w
        .answer(
            C2,
            request::QueueStatistics {
                beginning: String::new(),
            },
        )
        .1
    {
        Ok(Reply::Queues(queues)) => queues[&queue_name(queue)].clone(),
        other => panic!("{other:?}"),
    }
}

fn clear(queue: &str) -> Request {
    request::Clear {
        queue: queue_name(queue),
        who: "operator".into(),
    }
    .into()
}

fn close(queue: &str, purge: bool) -> Request {
    request::CloseQueue {
        queue: queue_name(queue),
        closing: Closing::Deletion { purge },
        who: "operator".into(),
    }
    .into()
}

#[test]
fn statistics_count_what_is_there_and_who_uses_it() {
    let mut w = World::new();
    let first = w.now;
    w.put(put("A", "1"));
    w.now = w.now.saturating_add(Duration::from_secs(1));
    w.put(put("A", "2"));
    w.begin(C1, unit(1));
    w.put(Put {
        syncpoint: Some(unit(1)),
        ..put("A", "3")
    });
    let s = statistics(&mut w, "A");
    assert_eq!((s.depth, s.uncommitted), (3, 1));
    assert_eq!(
        (s.oldest, s.last_put, s.last_get),
        (Some(first), Some(w.now), None)
    );
    assert_eq!((s.input_handles, s.output_handles), (0, 1));
    w.get_in("A", unit(1));
    let wait = Get {
        wait_until: w.until(Duration::from_secs(1)),
        ..get("FIFO")
    };
    w.ask(C1, wait);
    let s = statistics(&mut w, "A");
    assert_eq!((s.depth, s.uncommitted, s.oldest), (3, 2, Some(w.now)));
    assert_eq!(statistics(&mut w, "FIFO").input_handles, 1);
    let (after, _) = w.answer(
        C2,
        request::QueueStatistics {
            beginning: String::new(),
        },
    );
    assert_eq!(after, w.rows.position);
}

#[test]
fn clear_removes_everything_with_an_account_unless_somebody_uses_the_queue() {
    let mut w = World::new();
    w.put(put("A", "p"));
    w.put(put_np("A", "np"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    assert_eq!(w.refusal(C2, clear("A")), ReasonCode::OBJECT_IN_USE);
    w.back_out(C1, unit(1));
    let (after, reply) = w.answer(C2, clear("A"));
    assert!(matches!(reply, Ok(Reply::Cleared(2))));
    assert_eq!(after, w.rows.position);
    let entry = w.rows.account.values().next().unwrap();
    assert_eq!(
        (entry.reason, entry.who.as_str()),
        (AccountReason::Cleared, "operator")
    );
    assert_eq!(w.rows.account.len(), 1);
    w.crash();
    assert_eq!(w.depth("A"), 0);
    assert_eq!(w.refusal(C2, clear("AL")), ReasonCode::OBJECT_TYPE_ERROR);
    assert_eq!(w.refusal(C2, clear("NO")), ReasonCode::UNKNOWN_OBJECT_NAME);
}

#[test]
fn u15_a_closed_queue_takes_and_gives_nothing_also_after_a_crash() {
    let mut w = World::new();
    w.put(put("A", "x"));
    assert_eq!(w.refusal(C2, close("A", false)), ReasonCode::Q_NOT_EMPTY);
    w.done(C2, close("A", true));
    for _ in 0..2 {
        assert_eq!(w.put_refused(put("A", "y")), ReasonCode::Q_DELETED);
        assert_eq!(w.get_refused(get("A")).1, ReasonCode::Q_DELETED);
        w.crash();
    }
    assert_eq!(w.rows.account.len(), 1);
    let reopen = request::ReopenQueue {
        queue: queue_name("A"),
    };
    let after = w.done(C2, reopen);
    assert_eq!(after, w.rows.position);
    w.put(put("A", "y"));
}

#[test]
fn u15_a_queue_in_use_is_not_closed() {
    let mut w = World::new();
    let wait = Get {
        wait_until: w.until(Duration::from_secs(1)),
        ..get("A")
    };
    let waiting = w.ask(C1, wait);
    assert_eq!(w.refusal(C2, close("A", true)), ReasonCode::OBJECT_IN_USE);
    w.input(crate::Input::Cancelled { id: waiting });
    w.begin(C1, unit(1));
    w.put(Put {
        syncpoint: Some(unit(1)),
        ..put("A", "x")
    });
    assert_eq!(w.refusal(C2, close("A", true)), ReasonCode::OBJECT_IN_USE);
    w.back_out(C1, unit(1));
    w.done(C2, close("A", false));
}

#[test]
fn a_dump_comes_in_pages_and_changes_nothing() {
    let mut w = World::new();
    for n in 0..5 {
        w.put(put("A", &n.to_string()));
        w.put(put_np("FIFO", &n.to_string()));
    }
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    let before = w.rows.clone();
    let mut all: Vec<DumpItem> = Vec::new();
    loop {
        let after: Option<(ObjectId, Sequence)> = all.last().map(|i| (i.queue.0, i.sequence));
        let page = request::Dump { after, limit: 3 };
        match w.answer(C2, page).1 {
            Ok(Reply::Dump(items)) if items.is_empty() => break,
            Ok(Reply::Dump(items)) => all.extend(items),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(all.len(), 10);
    assert_eq!(all.iter().filter(|i| i.held).count(), 1);
    assert!(
        all.windows(2)
            .all(|p| (p[0].queue.0, p[0].sequence) < (p[1].queue.0, p[1].sequence))
    );
    assert_eq!(w.rows, before);
}

#[test]
fn channels_stay_stopped_over_a_restart() {
    let mut w = World::new();
    let set = |stopped| request::SetChannelStopped {
        channel: super::harness::channel_name("C"),
        stopped,
    };
    let position = w.done(C1, set(true));
    assert_eq!(w.done(C1, set(true)), position);
    w.crash();
    let stopped = |w: &mut World| match w.answer(C1, request::ChannelRows).1 {
        Ok(Reply::Channels(ChannelRecords { stopped, .. })) => stopped.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(stopped(&mut w), 1);
    w.done(C1, set(false));
    assert_eq!(stopped(&mut w), 0);
    w.crash();
    assert_eq!(stopped(&mut w), 0);
}

#[test]
fn a_channel_that_ran_is_known_after_a_restart_unless_it_ended_or_was_stopped() {
    let mut w = World::new();
    let channel = super::harness::channel_name("QM1.TO.QM2");
    let started = |w: &mut World| {
        w.crash();
        match w.answer(C1, request::ChannelRows).1 {
            Ok(Reply::Channels(ChannelRecords { started, .. })) => started.len(),
            other => panic!("{other:?}"),
        }
    };
    let set = |started| request::SetChannelStarted {
        channel: channel.clone(),
        started,
    };
    let stop = |stopped| request::SetChannelStopped {
        channel: channel.clone(),
        stopped,
    };
    assert_eq!(started(&mut w), 0);
    super::sender::open(&mut w, C1);
    // Another try writes nothing.
    let written = w.journal.len();
    super::sender::open(&mut w, C1);
    assert_eq!(w.journal.len(), written);
    assert_eq!(started(&mut w), 1);
    w.done(C1, set(false));
    assert_eq!(started(&mut w), 0);
    w.done(C1, set(true));
    w.done(C1, stop(true));
    // What was under way when it was stopped does not start it.
    w.done(C1, set(true));
    assert_eq!(started(&mut w), 0);
    w.done(C1, stop(false));
    assert_eq!(started(&mut w), 0);
    w.done(C1, set(true));
    w.done(C1, stop(false));
    assert_eq!(started(&mut w), 1);
}

#[test]
fn statistics_are_found_by_prefix_and_in_pages() {
    let named = ["a-b", "a_b", "a:b", "a-b.c", "a.b", SAME_HASH[0]];
    let numbered = (0..2 * crate::work::Page::ENTRIES).map(|n| format!("N{n}.Q"));
    let mut qmgr = definitions();
    for (id, name) in (200..).zip(numbered.chain(named.map(String::from))) {
        let queue = ferrymq_objects::Queue::Local(local(id, &name));
        qmgr.queues.insert(queue_name(&name), queue);
    }
    let mut w = World::with(qmgr, Default::default());
    let mut all = Vec::from_iter(w.engine.queues().iter().map(|q| q.name().clone()));
    all.sort();
    let (long, adapted) = (&SAME_HASH[0][..60], queue_name(SAME_HASH[0]));
    for text in [
        "",
        "a",
        "a-",
        "a_",
        "a-b",
        "N99",
        "z",
        "?",
        long,
        adapted.mq_name(),
    ] {
        let beginning = text.to_owned();
        let Ok(Reply::Queues(found)) = w.query(request::QueueStatistics { beginning }) else {
            panic!("{text}");
        };
        let wanted = all
            .iter()
            .filter(|it| it.as_str().starts_with(text) || it.mq_name() == text);
        assert!(found.keys().eq(wanted), "{text}");
    }
    w.is_checked = false;
    for beginning in (0..2 * crate::work::Page::ENTRIES).map(|n| format!("N{n}.")) {
        let found = w.answer(C1, request::QueueStatistics { beginning }).1;
        assert!(matches!(found, Ok(Reply::Queues(it)) if it.len() == 1));
    }
}

#[test]
fn a_unit_of_work_counts_once_as_a_putter_until_it_ends() {
    let mut w = World::new();
    for id in [unit(1), unit(2)] {
        w.begin(C1, id);
        for queue in ["A", "A", "B", "A"] {
            let mut put = put(queue, "x");
            put.syncpoint = Some(id);
            w.put(put);
        }
    }
    let queue = w.engine.queue_id(&queue_name("A")).unwrap();
    assert_eq!(w.engine.transactions().putters(queue), 2);
    w.commit(C1, unit(1));
    assert_eq!(w.engine.transactions().putters(queue), 1);
    w.back_out(C1, unit(2));
    assert_eq!(w.engine.transactions().putters(queue), 0);
}
