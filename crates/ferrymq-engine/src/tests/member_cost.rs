//! The counted work of one step, as a uniform cluster gets more members.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Action, ObjectKind};
use ferrymq_types::{ClusterName, QueueManagerId};

use super::cluster::{Bench, apply, text, transmission_queue};
use super::handles::{self, SHARED};
use super::harness::{C1, C2, channel_name, put, qmgr_name, queue_name};
use super::redistribution::bench;
use super::uniform_flow::announce;
use crate::limits::{PRESENCE_INTERVAL, SELECTION_ROWS_MAX};
use crate::{
    ChannelHealth, ConsumerFilter, Get, Input, Offer, Presence, Readiness, Reply, Source,
    count_work, request,
};

const QUEUES: usize = 80;

/// QM1 among many members, and its largest step.
struct Large {
    bench: Bench,
    members: u8,
    largest: usize,
}

impl Large {
    /// Every other member has a waiting consumer for each of `queues`, and its channel is down.
    fn new(members: u8, queues: &[String]) -> Self {
        let mut bench = bench();
        bench.w.is_checked = false;
        let define = |kind, name: String, given: &[_]| Action::Define {
            kind,
            name,
            attributes: given.iter().cloned().collect(),
            like: None,
            replace: true,
        };
        for queue in queues {
            let action = define(ObjectKind::LocalQueue, queue.clone(), &[]);
            apply(&mut bench.definitions, "QM1", action);
        }
        for n in 5..=members {
            let (id, node) = (QueueManagerId::new([n; 16]), u64::from(n));
            let given = [("CONNAME", text("host")), ("CLUSTER", text("C"))];
            let attributes = [("UNICLUS", text("C"))].into_iter().collect();
            for action in [
                Action::CreateQueueManager { id, node },
                define(
                    ObjectKind::ClusterReceiverChannel,
                    format!("TO.QM{n}"),
                    &given,
                ),
                Action::AlterQueueManager { attributes },
            ] {
                apply(&mut bench.definitions, &format!("QM{n}"), action);
            }
        }
        bench.define("QM1", ObjectKind::LocalQueue, "U", &[]);
        let mut large = Self {
            bench,
            members,
            largest: 0,
        };
        large.set_channels(ChannelHealth::Retrying);
        let mut presence = Presence::new(ClusterName::new("C").unwrap());
        for queue in queues {
            let offer = Offer {
                room: 1_000,
                grant: 1,
                consumers: [(ConsumerFilter::default(), Readiness::Waiting)].into(),
                ..Offer::default()
            };
            presence.offers.insert(queue_name(queue), offer);
        }
        let presence = Arc::new(presence);
        for n in 2..=members {
            let member = qmgr_name(&format!("QM{n}"));
            let request = request::SetPresence(member, Some(Arc::clone(&presence)));
            large.bench.w.done(C1, request);
        }
        large.run();
        large.largest = 0;
        large
    }

    fn set_channels(&mut self, health: ChannelHealth) {
        for n in 2..=self.members {
            let channel = channel_name(&format!("TO.QM{n}"));
            self.bench
                .w
                .input(Input::ChannelChanged { channel, health });
        }
    }

    /// Lets enough time pass for all pages of the work that is due.
    fn run(&mut self) {
        let mut ticks = vec![Duration::from_millis(1); 600];
        ticks.insert(0, PRESENCE_INTERVAL);
        for tick in ticks {
            let ((), work) = count_work(|| self.bench.w.pass(tick));
            self.largest = self.largest.max(work);
        }
    }

    fn sent(&mut self) -> u64 {
        let ways = (2..=self.members).map(|n| transmission_queue(&format!("QM{n}")));
        ways.map(|way| self.bench.w.depth(&way)).sum()
    }
}

#[track_caller]
fn assert_flat(largest_step: impl Fn(u8) -> usize) {
    let (small, large) = (largest_step(25), largest_step(100));
    assert!(large <= 2 * small, "{small} entries became {large}");
}

fn many_queues() -> Vec<String> {
    (0..QUEUES).map(|n| format!("U{n}")).collect()
}

#[test]
fn regression_no_step_grows_with_the_members_that_compete_for_a_backlog() {
    assert_flat(|members| {
        let mut large = Large::new(members, &["U".to_owned()]);
        for _ in 0..SELECTION_ROWS_MAX {
            large.bench.w.put(put("U", "x"));
        }
        large.set_channels(ChannelHealth::Ready);
        large.run();
        assert_eq!(large.sent(), SELECTION_ROWS_MAX as u64);
        large.largest
    });
}

#[test]
fn regression_no_step_grows_with_the_members_that_offer_many_queues() {
    assert_flat(|members| {
        let queues = many_queues();
        let mut large = Large::new(members, &queues);
        large.set_channels(ChannelHealth::Ready);
        large.run();
        for queue in &queues {
            let opened = large.bench.w.answer(C2, handles::open(queue, SHARED)).1;
            let Ok(Reply::Opened(opened)) = opened else {
                panic!("{opened:?}");
            };
            let get = Get::of(Source::Handle(opened.handle));
            large.bench.w.get_refused(get);
            large.bench.w.put(put(queue, "x"));
        }
        large.run();
        large.bench.w.disconnect(C2);
        large.run();
        assert_eq!(large.sent(), QUEUES as u64);
        for n in 2..=members {
            let ((), work) = count_work(|| announce(&mut large.bench, &format!("QM{n}"), |_| {}));
            large.largest = large.largest.max(work);
        }
        large.run();
        large.largest
    });
}
