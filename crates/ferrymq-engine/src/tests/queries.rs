//! Listings and searches that take several steps.

use ferrymq_objects::Queue;

use super::harness::{C1, C2, World, definitions, local, put, queue_name, unit};
use crate::work::Page;
use crate::{Failure, Input, Limits, Put, Reply, Request, RequestId, request};

impl World {
    pub(super) fn query(&mut self, request: impl Into<Request>) -> Result<Reply, Failure> {
        let id = self.ask(C1, request);
        self.finish_query(id)
    }

    pub(super) fn finish_query(&mut self, id: RequestId) -> Result<Reply, Failure> {
        while self.engine.has_paused_walks() {
            self.input(Input::Ticked);
        }
        self.replies[&id].1.clone()
    }
}

/// `A` is on the first page, and `Z` on the third.
fn world() -> World {
    let mut qmgr = definitions();
    let names = (0..2 * Page::ENTRIES).map(|n| format!("N{n}"));
    for (id, name) in (200..).zip(names.chain(["Z".to_owned()])) {
        qmgr.queues
            .insert(queue_name(&name), Queue::Local(local(id, &name)));
    }
    let mut w = World::with(qmgr, Limits::default());
    w.is_checked = false;
    w
}

fn statistics() -> Request {
    request::QueueStatistics {
        beginning: String::new(),
    }
    .into()
}

#[test]
fn statistics_show_a_message_that_moves_to_an_earlier_page() {
    let mut w = world();
    w.put(put("Z", "x"));
    let id = w.ask(C2, statistics());
    w.get_text("Z");
    w.put(put("A", "x"));
    // Another query must not take the news for itself.
    w.answer(C1, request::OpenQueues).1.unwrap();
    let Ok(Reply::Queues(found)) = w.finish_query(id) else {
        panic!("no statistics");
    };
    assert_eq!(["A", "Z"].map(|it| found[&queue_name(it)].depth), [1, 0]);
}

#[test]
fn a_query_ends_with_its_cancellation_or_its_connection() {
    let mut w = world();
    let [id, _] = [C1, C2].map(|connection| w.ask(connection, statistics()));
    w.input(Input::Cancelled { id });
    assert!(w.engine.has_paused_walks());
    w.disconnect(C2);
    assert!(!w.engine.has_paused_walks());
}

#[test]
fn searches_pass_pages_of_empty_queues_and_uncommitted_messages() {
    let mut w = world();
    w.begin(C1, unit(1));
    for _ in 0..2 * Page::ENTRIES {
        w.put(Put {
            syncpoint: Some(unit(1)),
            ..put("Z", "uncommitted")
        });
    }
    w.put(put("Z", "failed"));
    w.begin(C1, unit(2));
    w.get_in("Z", unit(2));
    w.back_out(C1, unit(2));
    let (_, got) = w.get_in("Z", unit(1));
    let message_id = got.message.descriptor.message_id;
    let (after, limit) = (None, 5);
    for request in [
        Request::from(request::Dump { after, limit }),
        request::FindDead { message_id }.into(),
    ] {
        let Ok(Reply::Dump(found)) = w.query(request) else {
            panic!("no messages");
        };
        assert!(found.iter().map(|it| it.sequence).eq([got.sequence]));
    }
}
