//! Changes that reach the messages of a deep queue, or many queues with held messages, in several steps.

use ferrymq_objects::{DeliverySequence, Enabled, Queue};
use ferrymq_selector::Selector;
use ferrymq_types::{Priority, UnitOfWorkId};

use super::keys::{keyed, order_by};
use super::*;
use crate::queues::Wanted;
use crate::tests::harness::local;
use crate::work::{BTreeSet, count_work};
use crate::{Browse, BrowseStep, Get, MatchIds};

/// Runs the ticks that are due. Returns the work of the largest.
fn settle(w: &mut World) -> usize {
    let mut most = 0;
    while w.engine.next_tick().is_some_and(|at| at <= w.now) {
        most = most.max(count_work(|| w.pass(Duration::ZERO)).1);
    }
    most
}

fn unchecked(mut w: World) -> World {
    w.is_checked = false;
    w
}

fn put_numbers(w: &mut World, queue: &str, numbers: std::ops::Range<u32>) {
    for n in numbers {
        let mut message = put(queue, &n.to_string());
        message.priority = Priority::new(u8::try_from(n % 3).unwrap());
        w.put(message);
    }
}

fn set_order(w: &mut World, queue: &str, order: DeliverySequence) {
    w.alter_local(queue, |q| q.delivery_sequence = order);
}

#[test]
fn readers_wait_for_the_new_order() {
    let mut w = unchecked(World::without_cache());
    put_numbers(&mut w, "FIFO", 0..700);
    set_order(&mut w, "FIFO", DeliverySequence::Priority);
    let browse = w.ask(C2, Browse::of(BrowseStep::First(queue_name("FIFO"))));
    let selector = Some(Selector::parse("JMSPriority < 2").unwrap().into());
    let selecting = w.ask(
        C2,
        Get {
            selector,
            ..get("FIFO")
        },
    );
    assert!(!w.replies.contains_key(&browse) && !w.replies.contains_key(&selecting));
    settle(&mut w);
    assert!(matches!(&w.replies[&browse].1, Ok(Reply::Browsed(it)) if it.message.body == "2"));
    assert_eq!(w.got(selecting).unwrap().1.message.body, "1");

    set_order(&mut w, "FIFO", DeliverySequence::Fifo);
    // More than a page of readers.
    let gets = Vec::from_iter((0..699).map(|_| w.ask(C2, get("FIFO"))));
    settle(&mut w);
    for (id, n) in gets.into_iter().zip([0].into_iter().chain(2..)) {
        assert_eq!(w.got(id).unwrap().1.message.body, n.to_string());
    }
    w.check();
}

#[test]
fn a_channel_would_find_each_priority_in_order_while_the_order_changes_back_and_forth() {
    let mut w = unchecked(World::new());
    put_numbers(&mut w, "A", 0..900);
    let id = w.engine.queue_id(&queue_name("A")).unwrap();
    let any = Wanted::new(MatchIds::default());
    for (order, ticks) in [
        (DeliverySequence::Fifo, 2),
        (DeliverySequence::Priority, 1),
        (DeliverySequence::Fifo, 9),
    ] {
        set_order(&mut w, "A", order);
        for _ in 0..ticks {
            if order == DeliverySequence::Fifo {
                // Faster than a page for each tick.
                put_numbers(&mut w, "A", 0..210);
            }
            w.pass(Duration::ZERO);
            let q = w.engine.queues().get(id).unwrap();
            let next = |after| q.find(&any, after, &BTreeSet::new());
            let mut last = std::collections::BTreeMap::new();
            let keys = Vec::from_iter(std::iter::successors(next(None), |it| next(Some(*it))));
            assert_eq!(keys.len() as u64, q.depth());
            for key in keys {
                let priority = q.available(key).unwrap().priority;
                assert!(last.insert(priority, key.sequence) < Some(key.sequence));
            }
        }
    }
    assert!(!w.engine.is_refiling());
    w.check();
}

#[test]
fn keys_and_order_can_change_together() {
    for cached in [true, false] {
        let mut w = unchecked(World::caching(cached));
        order_by(&mut w, "A", "JMSXGroupID");
        for n in 0..600 {
            w.put(keyed("A", &format!("{}{n}", ["a", "b"][n % 2])));
        }
        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        for key in ["", "*", "JMSXGroupID"] {
            order_by(&mut w, "A", key);
            w.pass(Duration::ZERO);
            set_order(&mut w, "A", DeliverySequence::Fifo);
            w.check();
        }
        settle(&mut w);
        for n in (1..600).step_by(2) {
            assert_eq!(w.get_text("A"), format!("b{n}"));
        }
        assert_eq!(w.get_refused(get("A")).1, ReasonCode::NO_MSG_AVAILABLE);
        order_by(&mut w, "A", "");
        settle(&mut w);
        assert!(w.engine.queues().iter().all(|q| !q.is_keyed()));
        w.back_out(C1, unit(1));
        for n in (0..600).step_by(2) {
            assert_eq!(w.get_text("A"), format!("a{n}"));
        }
        w.check();
    }
}

#[test]
fn nothing_expires_on_a_new_dead_letter_queue_while_it_is_refiled() {
    let mut w = unchecked(World::new());
    for _ in 0..900 {
        w.put(expiring(&w, "x", Persistence::Persistent));
    }
    for (dead_letter_queue, kept) in [("A", 900), ("DLQ", 0)] {
        w.alter(|it| it.attributes.dead_letter_queue_name = Some(queue_name(dead_letter_queue)));
        assert!(w.engine.is_refiling());
        for _ in 0..20 {
            w.pass(1000 * SECOND);
        }
        let dead: usize = w
            .engine
            .queues()
            .iter()
            .filter_map(|q| Some(q.dead()?.len()))
            .sum();
        assert_eq!((w.depth("A"), dead as u64), (kept, kept));
        w.check();
    }
}

#[test]
fn held_messages_of_many_queues_are_retried_in_bounded_steps() {
    let [small, large] = [300, 900].map(|queues: u64| {
        let mut w = unchecked(World::new());
        w.alter(|qmgr| {
            for n in 0..queues {
                let mut queue = local(200 + n, &format!("N{n}"));
                queue.backout_threshold = 1;
                qmgr.queues
                    .insert(queue.base.name.clone(), Queue::Local(queue));
            }
        });
        w.alter_local("DLQ", |q| q.base.put = Enabled::No);
        for n in 0..queues {
            let (queue, id) = (
                format!("N{n}"),
                UnitOfWorkId::new(u128::from(n + 1).to_le_bytes()),
            );
            w.put(put(&queue, "x"));
            w.begin(C1, id);
            w.get_in(&queue, id);
            w.back_out(C1, id);
        }
        settle(&mut w);
        assert_eq!(w.depth("N0"), 1);
        let ((), first) = count_work(|| w.alter_local("DLQ", |q| q.base.put = Enabled::Yes));
        let most = first.max(settle(&mut w));
        assert_eq!(w.depth("DLQ"), queues);
        most
    });
    assert!(large * 2 <= small * 3, "{small} and {large}");
}
