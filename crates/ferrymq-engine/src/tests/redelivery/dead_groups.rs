//! Groups of dead messages, and one of them by its id.

use ferrymq_types::{MessageId, QueueName};

use super::moves::{dead, page, request};
use super::*;
use crate::{DeadGroup, DumpItem, MoveTo, request};

/// All groups, read one at a time.
fn groups(w: &mut World) -> Vec<DeadGroup> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let ask = request::DeadGroups { after, limit: 1 };
        let page = match w.answer(C1, ask).1 {
            Ok(Reply::DeadGroups(page)) => page,
            other => panic!("{other:?}"),
        };
        let Some(last) = page.last() else { return all };
        after = Some(last.place);
        all.extend(page);
    }
}

fn of(w: &mut World, queue: &str) -> Vec<DeadGroup> {
    let mut all = groups(w);
    all.retain(|group| group.queue == queue_name(queue));
    all
}

#[test]
fn groups_are_kept_as_messages_come_and_go() {
    let mut w = dead(true);
    for crash in [false, true] {
        if crash {
            w.crash();
        }
        let found = of(&mut w, "DLQ.A");
        assert_eq!(found.len(), 1);
        let origin = ("A".to_owned(), "QM1".to_owned());
        assert_eq!(
            (&found[0].origin, found[0].count, found[0].cause.as_str()),
            (&origin, 3, "backed out")
        );
        assert_eq!((found[0].oldest, found[0].newest), (w.now, w.now));
        assert_eq!(of(&mut w, "DLQ")[0].reason.get(), 2362);
    }
    w.pass(SECOND);
    w.put(put("A", "a 4"));
    w.begin(C2, unit(70));
    let in_unit = Get {
        syncpoint: Some(unit(70)),
        ..get("A")
    };
    w.answer(C2, in_unit).1.unwrap();
    w.disconnect(C2);
    let found = of(&mut w, "DLQ.A");
    let counts: Vec<(u64, &str)> = found.iter().map(|g| (g.count, g.cause.as_str())).collect();
    assert_eq!(counts, [(3, "backed out"), (1, "connection lost")]);
    w.get(get("DLQ.A"));
    assert_eq!(of(&mut w, "DLQ.A")[0].count, 2);
    page(&mut w, request("DLQ.A", MoveTo::Origin));
    assert!(of(&mut w, "DLQ.A").is_empty());
    let left: Vec<QueueName> = groups(&mut w).into_iter().map(|g| g.queue).collect();
    assert_eq!(
        left,
        [queue_name("DLQ")],
        "what is on its way again is not dead"
    );
}

fn find(w: &mut World, message_id: MessageId) -> Option<DumpItem> {
    match w.answer(C1, request::FindDead { message_id }).1 {
        Ok(Reply::Dump(mut found)) => found.pop(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_dead_message_is_found_by_its_id_whatever_becomes_of_it_there() {
    let mut w = dead(true);
    let id = w.browse("DLQ.A")[1].message.descriptor.message_id;
    let found = find(&mut w, id).unwrap();
    assert_eq!((found.queue.1, found.held), (queue_name("DLQ.A"), false));
    // Inhibited, and in somebody's hand.
    w.alter_local("DLQ", |q| q.get = ferrymq_objects::Enabled::No);
    w.begin(C2, unit(99));
    let mut get = Get {
        syncpoint: Some(unit(99)),
        ..get("DLQ.A")
    };
    get.matching.message_id = Some(id);
    w.answer(C2, get).1.unwrap();
    assert!(find(&mut w, id).unwrap().held);
    // A message that lives is not meant, and neither is any.
    let (_, live) = w.put(put("FIFO", "x"));
    assert!(find(&mut w, live.message_id).is_none());
    assert!(find(&mut w, MessageId::NONE).is_none());
}

#[test]
fn a_message_that_no_queue_takes_is_found_on_its_own() {
    let mut w = world("A", |p| p.max_failures = times(1));
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    let (_, done) = w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    let found = find(&mut w, done.message_id).unwrap();
    assert_eq!(found.queue.1, queue_name("A"));
}
