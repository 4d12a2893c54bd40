//! A queue whose dead messages the dead-letter service sees to, and operators who send them on their way, remove them and bring
//! them back, by hand and with jobs.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_engine::{JobControl, Move, MoveExpiry, MoveFilter, MoveTo, Reply, Request, request};
use ferrymq_objects::{AttributeValue, ObjectKind};
use ferrymq_types::{JobFilter, JobOrder, Sequence};

use crate::sim::clients::queue_name;
use crate::sim::definitions::Metadata;
use crate::sim::node::{Answer, What};
use crate::sim::world::World;

/// The queue, and where what fails there may be.
pub(crate) const WORK_QUEUE: &str = "WORK.Q";
pub(crate) const WORK_DEAD_LETTERS: &str = "DLQ.WORK.Q";
pub(crate) const WORK_POISON: &str = "WORK.Q;POISON";
pub(crate) const REMOVED: &str = ferrymq_engine::REMOVED_QUEUE;
/// Messages may fail this often there, in a cycle.
pub(crate) const WORK_MAX: u32 = 2;

/// Jobs that one run may make, so that most requests are about one that is there.
const JOBS_MAX: u64 = 4;

impl Metadata {
    pub(crate) fn work_queue(&mut self, node: usize) {
        self.define(node, ObjectKind::LocalQueue, WORK_QUEUE, &[]);
        let policy = [
            ("MAXFAIL", AttributeValue::Number(u64::from(WORK_MAX))),
            ("DLQMODE", AttributeValue::Word("INDIVIDUAL".to_owned())),
        ];
        self.define(node, ObjectKind::Redelivery, "WORK.>", &policy);
        self.work_rule(node, "RETRY", "MOVE", "REPROCESS");
    }

    /// What the services do.
    pub(crate) fn work_rule(&mut self, node: usize, dead: &str, poison: &str, quarantined: &str) {
        let word = |word: &str| AttributeValue::Word(word.to_owned());
        let rule = [
            ("ORIGQ", AttributeValue::Text(WORK_QUEUE.to_owned())),
            ("DLQACT", word(dead)),
            ("MAXCYCLES", AttributeValue::Number(1)),
            ("CYCLEDELAY", AttributeValue::Number(1)),
            ("POISONACT", word(poison)),
            ("PSNACT", word(quarantined)),
            ("PSNDELAY", AttributeValue::Number(1)),
            ("MAXPOISONCYCLES", AttributeValue::Number(1)),
            ("UNDOWINDOW", AttributeValue::Number(5)),
        ];
        self.define(node, ObjectKind::DeadLetterRule, "WORK", &rule);
    }
}

impl World {
    /// An operator has other rules.
    pub(crate) fn other_rule(&mut self) {
        let dead = self.dice.pick(&["RETRY", "RETRY", "IGNORE", "KILL"]);
        let poison = self.dice.pick(&["MOVE", "MOVE", "DROP", "REJECT", "FAULT"]);
        let quarantined = self.dice.pick(&["IGNORE", "REPROCESS", "KILL"]);
        self.trace.add(self.now, || {
            format!("the rule is {dead}, {poison}, {quarantined}")
        });
        self.metadata.work_rule(1, dead, poison, quarantined);
        self.definitions_changed(1);
    }

    /// What an operator asks for next.
    pub(crate) fn redrive_request(&mut self) -> (What, Request) {
        let from = self.dice.pick(&[
            WORK_DEAD_LETTERS,
            WORK_DEAD_LETTERS,
            WORK_DEAD_LETTERS,
            WORK_POISON,
            REMOVED,
            WORK_QUEUE,
        ]);
        let from = queue_name(from);
        let expiry = [
            MoveExpiry::Remaining,
            MoveExpiry::Original,
            MoveExpiry::Never,
        ];
        let expiry = self.dice.pick(&expiry);
        let keeps_cycles = self.dice.percent(30);
        let request = match self.dice.below(10) {
            0..5 => Request::from(request::MovePage(
                Box::new(Move {
                    to: match self.dice.below(5) {
                        _ if from.as_str() == REMOVED => MoveTo::Back,
                        _ if from.as_str() == WORK_QUEUE => MoveTo::Queue(queue_name(WORK_POISON)),
                        0 => MoveTo::Nowhere {
                            undo: Duration::from_millis(self.dice.below(4_000)),
                        },
                        1 => MoveTo::Queue(queue_name(WORK_QUEUE)),
                        _ => MoveTo::Origin,
                    },
                    from,
                    filter: MoveFilter::default(),
                    after: Sequence::ZERO,
                    last: None,
                    examined_max: 50,
                    moved_max: self.dice.pick(&[1, 3, 50]),
                    dry_run: self.dice.percent(5),
                    expiry,
                    who: "ann".to_owned(),
                    keeps_cycles,
                    job: None,
                }),
                None,
            )),
            5.. if self.statistics.jobs == 0
                || self.statistics.jobs < JOBS_MAX && self.dice.percent(20) =>
            {
                Request::from(request::PlanJob(
                    Box::new(JobOrder {
                        from: queue_name(self.dice.pick(&[WORK_DEAD_LETTERS, WORK_POISON])),
                        to: None,
                        filter: JobFilter::default(),
                        limit: self.dice.pick(&[None, None, Some(2)]),
                        rate: self.dice.pick(&[None, Some(10)]),
                        canary: if self.dice.percent(50) {
                            vec![1, 2]
                        } else {
                            Vec::new()
                        },
                        gate: 60,
                        expiry,
                        keeps_cycles,
                        who: "bob".to_owned(),
                        why: String::new(),
                    }),
                    None,
                ))
            }
            _ => Request::from(request::ControlJob {
                id: 1 + u32::try_from(self.dice.below(self.statistics.jobs)).unwrap_or(0),
                control: self.dice.pick(&[
                    JobControl::Start,
                    JobControl::Start,
                    JobControl::Start,
                    JobControl::Pause,
                    JobControl::Cancel,
                    JobControl::Undo,
                ]),
            }),
        };
        (What::Redrive, request)
    }

    /// An operator hears what was done.
    pub(crate) fn redriven(&mut self, answer: &Answer) {
        match answer {
            Ok(Reply::MovedPage(page, _)) => self.statistics.redriven += page.moved,
            Ok(Reply::Job(job)) => {
                self.statistics.jobs = self.statistics.jobs.max(u64::from(job.id));
            }
            Ok(_) | Err(_) => {}
        }
    }
}

/// Messages that jobs sent and of which nothing is known, by job: what jobs say, and what is there.
pub(crate) type Outstanding = BTreeMap<u32, (u64, u64)>;
