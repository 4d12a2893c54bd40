//! The tables of undelivered messages, cell by cell.

use ferrymq_objects::UseDlq;

use super::{
    DISCARD, EXCEPTION, EXCEPTION_WITH_FULL_DATA, Kind, NON_PERSISTENT, PERSISTENT, START,
    channel_name, message, qmgr, queue, reason,
};
use crate::undelivered::{Disposal, Next, OF_QUEUE_MANAGER, RETRIED, Site, Step};

/// A persistent message, a non-persistent one in a batch, and a fast one.
const KINDS: [(Kind, bool); 3] = [
    (PERSISTENT, false),
    (NON_PERSISTENT, false),
    (NON_PERSISTENT, true),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Receiver,
    BeforeSending,
    Refused,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deadq {
    Usable,
    Blank,
    /// Every put on it fails.
    Unusable,
}

#[derive(Debug, Clone, Copy)]
struct Case {
    place: Place,
    use_dlq: UseDlq,
    deadq: Deadq,
    report: u32,
    reply_queue_works: bool,
}

impl Case {
    /// For each of [`KINDS`], the steps that succeed and how it ends.
    fn outcomes(self) -> [String; 3] {
        KINDS.map(|(kind, is_fast)| {
            let site = Site {
                channel: channel_name(),
                queue_manager: qmgr("QM2"),
                sender: (self.place == Place::Receiver).then(|| qmgr("QM1")),
                use_dead_letter_queue: self.use_dlq,
                dead_letter_queue: (self.deadq != Deadq::Blank).then(|| queue("DLQ")),
                syncpoint: None,
            };
            let report = self.report;
            let mut disposal = Disposal::new(
                site,
                message("a", Kind { report, ..kind }),
                is_fast,
                reason(2085),
            );
            let (mut next, mut done) = (
                disposal.begin(START, self.place == Place::Refused),
                String::new(),
            );
            while !matches!(next, Next::Done | Next::NotConsumed) {
                let works = match disposal.step {
                    Step::DeadLetter | Step::ReportDeadLetter => self.deadq == Deadq::Usable,
                    Step::Report => self.reply_queue_works,
                    Step::Discard => true,
                };
                next = if works {
                    done += &format!("{:?} ", disposal.step);
                    disposal.succeeded(START)
                } else {
                    disposal.put_failed(START, reason(2053))
                };
            }
            format!("{done}{next:?}")
        })
    }
}

/// Every combination, each with the step that its report option adds.
fn cases() -> Vec<(Case, &'static str)> {
    let mut cases = Vec::new();
    for place in [Place::Receiver, Place::BeforeSending, Place::Refused] {
        for use_dlq in [UseDlq::Yes, UseDlq::No] {
            for deadq in [Deadq::Usable, Deadq::Blank, Deadq::Unusable] {
                for (report, step) in [
                    (0, ""),
                    (EXCEPTION, "Report "),
                    (EXCEPTION_WITH_FULL_DATA, "Report "),
                ] {
                    cases.push((
                        Case {
                            place,
                            use_dlq,
                            deadq,
                            report,
                            reply_queue_works: true,
                        },
                        step,
                    ));
                }
            }
        }
    }
    cases
}

fn dead_letters(case: Case) -> bool {
    (case.use_dlq, case.deadq) == (UseDlq::Yes, Deadq::Usable)
}

#[test]
fn usedlq_yes_and_a_usable_queue_dead_letters_every_kind() {
    for (case, report) in cases().into_iter().filter(|(case, _)| dead_letters(*case)) {
        // The sender's queue manager puts the report with the dead letter.
        let report = if case.place == Place::Receiver {
            report
        } else {
            ""
        };
        let expected = format!("DeadLetter {report}Done");
        assert_eq!(case.outcomes(), [expected.as_str(); 3], "{case:?}");
    }
}

#[test]
fn without_a_dead_letter_queue_only_fast_messages_are_discarded() {
    for (case, report) in cases().into_iter().filter(|(case, _)| !dead_letters(*case)) {
        let fast = format!("{report}Discard Done");
        assert_eq!(
            case.outcomes(),
            ["NotConsumed", "NotConsumed", &fast],
            "{case:?}"
        );
    }
}

#[test]
fn the_discard_option_discards_every_kind_after_its_report_unless_the_receiver_refused_it() {
    for (plain, report) in cases() {
        let case = Case {
            report: plain.report | DISCARD,
            ..plain
        };
        if case.place == Place::Refused {
            assert_eq!(case.outcomes(), plain.outcomes(), "{case:?}");
        } else {
            let expected = format!("{report}Discard Done");
            assert_eq!(case.outcomes(), [expected.as_str(); 3], "{case:?}");
        }
    }
}

#[test]
fn a_report_that_cannot_be_put_is_dead_lettered_then_held_or_dropped() {
    for (case, _) in cases()
        .into_iter()
        .filter(|(case, _)| case.place != Place::Refused)
    {
        let case = Case {
            report: DISCARD | EXCEPTION,
            reply_queue_works: false,
            ..case
        };
        let expected = match case.deadq {
            Deadq::Usable => ["ReportDeadLetter Discard Done"; 3],
            Deadq::Blank | Deadq::Unusable => ["NotConsumed", "Discard Done", "Discard Done"],
        };
        assert_eq!(case.outcomes(), expected, "{case:?}");
    }
}

#[test]
fn message_retry_is_for_2051_2053_and_2192() {
    assert_eq!(RETRIED, [2051, 2053, 2192].map(reason));
}

#[test]
fn what_is_the_queue_managers_fault_is_no_messages_fault() {
    for code in [2162, 2161, 2255, 2024, 9002, 9005, 9006, 9007] {
        assert!(OF_QUEUE_MANAGER.contains(&reason(code)), "{code}");
    }
    for code in [2030, 2031, 2035, 2051, 2053, 2052, 2085, 2087, 2192] {
        assert!(!OF_QUEUE_MANAGER.contains(&reason(code)), "{code}");
    }
}
