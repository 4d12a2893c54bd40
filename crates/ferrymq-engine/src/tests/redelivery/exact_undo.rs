//! After an operation and its undo, every message has its former position, state, due time, header and history.

use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;

use ferrymq_deadletter::DeadLetterAction;
use ferrymq_objects::{DeadLetterRule, TriggerType};
use ferrymq_types::{
    Change, DeliveryCount, JobFilter, JobOrder, JobProgress, Message, MessageDescriptor, Priority,
    Properties, Sequence, Timestamp,
};

use super::moves::{dead, request};
use super::*;
use crate::api::State;
use crate::entry::message_of;
use crate::tests::harness::{correlation, definitions};
use crate::tests::random::Chance;
use crate::tests::triggers::{fired, monitored};
use crate::{
    BackOutCause, Edited, JobControl, Limits, Move, MoveExpiry, MoveTo, Operation, Put,
    REMOVED_QUEUE, request,
};

const SEEDS: u64 = 40;
const ROUNDS: u64 = 4;
const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const PURGE: MoveTo = MoveTo::Nowhere { undo: HOUR };

/// All that a queue manager knows about one message.
#[derive(Debug, PartialEq)]
struct Dumped {
    state: State,
    due: Option<Timestamp>,
    expires_at: Option<Timestamp>,
    backout_count: u32,
    cause: String,
    is_dead: bool,
    message: Message,
}

type Dump = BTreeMap<(String, Sequence), Dumped>;

fn dump(w: &mut World) -> Dump {
    let mut entries = Vec::new();
    for q in w.engine.queues().iter() {
        let of_queue = q.entries(Unbounded);
        entries.extend(of_queue.map(|(sequence, e)| (q.id(), q.name().to_string(), sequence, e)));
    }
    let mut all = Dump::new();
    for (queue, name, sequence, entry) in entries {
        let states = request::MessageStates(vec![(queue, sequence)]);
        let Reply::MessageStates(mut states) = ask(w, states) else {
            panic!("{name}/{sequence} has no state");
        };
        let state = states.remove(0).unwrap();
        let message = match w.rows.messages.get(&(queue, sequence)) {
            Some(row) => message_of(row.clone(), w.rows.bodies[&row.body].clone()),
            None => w.engine.bodies().get(sequence).unwrap().clone(),
        };
        let dumped = Dumped {
            state: entry.state,
            due: entry.due,
            expires_at: entry.expires_at,
            backout_count: entry.backout_count,
            cause: state.last_cause,
            is_dead: state.is_dead,
            message: Message::clone(&message),
        };
        all.insert((name, sequence), dumped);
    }
    all
}

#[track_caller]
fn assert_same(now: &Dump, before: &Dump, context: &str) {
    assert!(
        now.keys().eq(before.keys()),
        "{context}: {:?} was {:?}",
        now.keys(),
        before.keys()
    );
    for (place, message) in now {
        assert_eq!(message, &before[place], "{context}: {place:?}");
    }
}

pub(super) fn ask(w: &mut World, request: impl Into<Request>) -> Reply {
    w.answer(C1, request).1.unwrap()
}

fn settle(w: &mut World) {
    for _ in 0..1_000 {
        if w.engine.next_tick().is_none_or(|at| at > w.now) {
            return;
        }
        w.pass(Duration::ZERO);
    }
    panic!("it never rests");
}

/// Runs one page with an operation id, and returns how many messages it moved.
pub(super) fn operate(w: &mut World, page: Move, id: u64, of_operation: Option<u64>) -> u64 {
    let mut operation = Operation::default();
    (operation.id, operation.of_operation) = (Some(id), of_operation);
    let request = request::MovePage(Box::new(page), Some(Box::new(operation)));
    let Reply::MovedPage(page, _) = ask(w, request) else {
        panic!("no page");
    };
    settle(w);
    page.moved
}

pub(super) fn undo(w: &mut World, id: u64) -> u64 {
    let Reply::QueueNames(sources) = ask(w, request::UndoSources(Some(id))) else {
        panic!("no queues");
    };
    let back = |queue: &ferrymq_types::QueueName| request(queue.as_str(), MoveTo::Back);
    let pages = sources.iter().map(back);
    pages.map(|page| operate(w, page, 0, Some(id))).sum()
}

pub(super) fn control(w: &mut World, id: u32, control: JobControl) {
    let answer = w.answer(C1, request::ControlJob { id, control }).1;
    assert!(matches!(answer, Ok(Reply::Job(_))), "{answer:?}");
    settle(w);
}

pub(super) fn start_job(w: &mut World, from: &str, limit: u64) -> u32 {
    start_job_to(w, from, None, limit)
}

pub(super) fn job_order(from: &str, to: Option<&str>, limit: u64) -> JobOrder {
    JobOrder {
        from: queue_name(from),
        to: to.map(queue_name),
        filter: JobFilter::default(),
        limit: Some(limit),
        rate: None,
        canary: Vec::new(),
        gate: 100,
        expiry: MoveExpiry::Remaining,
        keeps_cycles: false,
        who: "operator".to_owned(),
        why: String::new(),
    }
}

fn start_job_to(w: &mut World, from: &str, to: Option<&str>, limit: u64) -> u32 {
    let order = job_order(from, to, limit);
    let Ok(Reply::Job(job)) = w.answer(C1, request::PlanJob(Box::new(order), None)).1 else {
        panic!("no job");
    };
    control(w, job.id, JobControl::Start);
    job.id
}

fn scheduled(w: &World, queue: &str, body: &str) -> Put {
    let mut message = put(queue, body);
    message.options.deliver_at = w.until(24 * HOUR);
    message
}

/// Failures on `A` wait an hour, those on `B` go to `DLQ` with a header, and those on `FIFO` are held, because its backout queue
/// takes nothing and `DLQ` has no room for their length.
fn filled(chance: &mut Chance, persistent_only: bool) -> World {
    let mut w = if chance.one_in(2) {
        World::new()
    } else {
        World::without_cache()
    };
    policy(&mut w, "A", |p| {
        p.max_failures = times(5);
        (p.initial_delay, p.max_delay) = (Some(3_600_000), Some(3_600_000));
    });
    w.alter_local("B", |q| {
        (q.backout_threshold, q.backout_requeue_name) = (1, None);
    });
    w.alter_local("FIFO", |q| q.backout_threshold = 1);
    w.alter_local("DLQ", |q| q.max_message_length = 300);
    for number in 1..=20_u8 {
        let queue = ["A", "B", "FIFO"][usize::from(number % 3)];
        let body = format!("{number:0$}", if queue == "FIFO" { 400 } else { 1 });
        let mut message = if chance.one_in(4) {
            scheduled(&w, queue, &body)
        } else {
            put(queue, &body)
        };
        let is_ready = message.options.deliver_at.is_none();
        message.priority = Priority::new(u8::try_from(chance.below(3)).unwrap());
        message.descriptor.format = "MQSTR".into();
        if !persistent_only && chance.one_in(3) {
            message.persistence = Some(Persistence::NonPersistent);
        }
        if chance.one_in(3) {
            message.descriptor.expires_at = w.until(48 * HOUR);
        }
        if chance.one_in(3) {
            message.descriptor.group_id = correlation(number % 2 + 1);
            message.descriptor.message_sequence_number = number.into();
            message.descriptor.message_flags = MessageDescriptor::FLAG_MSG_IN_GROUP;
        }
        w.put(message);
        if is_ready && !chance.one_in(3) {
            w.begin(C1, unit(number));
            w.get_in(queue, unit(number));
            let cause = Some(Box::new(BackOutCause {
                text: format!("failure {number}"),
                ..BackOutCause::backed_out()
            }));
            let id = unit(number);
            w.done(C1, request::BackOut { id, cause });
        }
        w.pass(Duration::from_millis(7));
    }
    settle(&mut w);
    w
}

fn pick<T: Clone>(chance: &mut Chance, all: &[T]) -> T {
    all[usize::try_from(chance.below(all.len() as u64)).unwrap()].clone()
}

/// A purge, retry or move of some of the messages of a queue. A retry leaves out delayed ones: making them due has no undo.
fn random_page(chance: &mut Chance, before: &Dump) -> Move {
    let queues: Vec<&String> = before.keys().map(|(queue, _)| queue).collect();
    let from = pick(chance, &queues);
    let to = match chance.below(3) {
        0 if from != REMOVED_QUEUE => PURGE,
        1 => MoveTo::Origin,
        _ => MoveTo::Queue(queue_name(pick(chance, &["A", "BO", "DLQ", "R"]))),
    };
    let chosen = before.iter().filter(|((queue, _), message)| {
        let is_made_due = to == MoveTo::Origin && message.state == State::Delayed;
        queue == from && !is_made_due && !chance.one_in(3)
    });
    let places = chosen.map(|((_, sequence), _)| *sequence).collect();
    let mut page = request(from, to);
    page.filter.places = Some(places);
    page.expiry = pick(chance, &[MoveExpiry::Remaining, MoveExpiry::Never]);
    page
}

#[test]
fn random_operations_and_their_undos_change_nothing() {
    let mut undone = BTreeMap::new();
    for seed in 1..=SEEDS {
        let chance = &mut Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let restarts = seed % 3 != 0;
        let w = &mut filled(chance, restarts);
        let disturb = |w: &mut World, chance: &mut Chance| {
            w.pass(SECOND);
            if restarts && chance.one_in(2) {
                w.crash();
            }
            settle(w);
        };
        for round in 0..ROUNDS {
            // Up to three operations follow each other, and are undone in reverse order.
            let mut done = Vec::new();
            for number in 1..=chance.below(3) + 1 {
                let (id, before) = (round * 10 + number, dump(w));
                let page = random_page(chance, &before);
                let context = format!("seed {seed}, round {round}, {} to {:?}", page.from, page.to);
                let places = page.filter.places.clone().unwrap();
                let moved = operate(w, page, id, None);
                let after = dump(w);
                for (place, message) in &before {
                    if places.contains(&place.1) && !after.contains_key(place) {
                        *undone.entry(format!("{:?}", message.state)).or_insert(0) += 1;
                    }
                }
                done.push((id, moved, before, context));
                disturb(w, chance);
            }
            if chance.one_in(2) {
                let before = dump(w);
                let (from, to) = pick(
                    chance,
                    &[("DLQ", None), ("DLQ", Some("BO")), ("A", Some("DLQ"))],
                );
                let job = start_job_to(w, from, to, chance.below(4) + 1);
                disturb(w, chance);
                control(w, job, JobControl::Undo);
                let context = format!("seed {seed}, round {round}, job");
                assert_same(&dump(w), &before, &context);
            }
            for (id, moved, before, context) in done.into_iter().rev() {
                assert_eq!(undo(w, id), moved, "{context}");
                assert_same(&dump(w), &before, &context);
                disturb(w, chance);
                assert_same(&dump(w), &before, &format!("{context}, later"));
            }
        }
    }
    for state in ["Available", "Delayed", "Poison"] {
        assert!(undone.get(state) > Some(&20), "{undone:?}");
    }
}

#[test]
fn a_scheduled_message_stays_scheduled_through_moves_and_an_edit() {
    let mut w = World::new();
    let message = scheduled(&w, "A", "tomorrow");
    let due = message.options.deliver_at;
    w.put(message);
    let edited = MoveTo::Edited(Box::new(Edited {
        to: None,
        body: "edited".into(),
        properties: Properties::NONE,
        undo: Duration::ZERO,
    }));
    for (from, to, lands) in [
        ("A", MoveTo::Queue(queue_name("FIFO")), "FIFO"),
        ("FIFO", MoveTo::Queue(queue_name("DLQ")), "DLQ"),
        ("DLQ", MoveTo::Origin, "FIFO"),
        ("FIFO", edited, "FIFO"),
        ("FIFO", PURGE, REMOVED_QUEUE),
        (REMOVED_QUEUE, MoveTo::Queue(queue_name("R")), "XQ"),
    ] {
        assert_eq!(operate(&mut w, request(from, to), 1, None), 1, "{from}");
        for _ in 0..2 {
            let ((queue, _), message) = dump(&mut w).pop_first().unwrap();
            let expected = due.filter(|_| lands != REMOVED_QUEUE);
            assert_eq!((queue.as_str(), message.due), (lands, expected));
            w.crash();
        }
    }
}

#[test]
fn only_a_retry_that_names_a_scheduled_message_delivers_it_early() {
    let mut w = World::new();
    let (_, done) = w.put(scheduled(&w, "A", "tomorrow"));
    let mut retry = request("A", MoveTo::Origin);
    assert_eq!(operate(&mut w, retry.clone(), 1, None), 0);
    retry.filter.message_id = Some(done.message_id);
    assert_eq!(operate(&mut w, retry, 2, None), 1);
    w.crash();
    assert_eq!(w.get_text("A"), "tomorrow");
}

#[test]
fn a_message_that_became_due_while_it_was_removed_returns_ready() {
    let mut w = world("A", |p| p.initial_delay = Some(5_000));
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    operate(&mut w, request("A", PURGE), 1, None);
    w.pass(6 * SECOND);
    undo(&mut w, 1);
    w.crash();
    assert_eq!(w.get(get("A")).1.backout_count, 1);
}

#[test]
fn what_a_rule_removed_returns_to_its_position_and_is_not_removed_again() {
    let mut w = dead(true);
    let before = dump(&mut w);
    // One is purged before the rule exists, and the rule removes the others.
    let first = Move {
        moved_max: 1,
        ..request("DLQ.A", PURGE)
    };
    operate(&mut w, first, 1, None);
    let mut rule = DeadLetterRule::with_defaults(ferrymq_types::ObjectName::new("K").unwrap());
    rule.terms.action = DeadLetterAction::Kill;
    w.alter(|qmgr| {
        qmgr.dead_letter_rules.insert(rule.name.clone(), rule);
    });
    settle(&mut w);
    let back = request(REMOVED_QUEUE, MoveTo::Back);
    assert_eq!(operate(&mut w, back, 2, None), 4);
    w.crash();
    settle(&mut w);
    let mut after = dump(&mut w);
    for dumped in after.values_mut() {
        let record = dumped.message.descriptor.failure.as_mut().unwrap();
        assert!(record.intervention.take().unwrap().restored);
    }
    assert_same(&after, &before, "restored");
}

#[test]
fn the_last_four_operations_on_a_message_can_be_undone() {
    let mut w = World::new();
    w.put(put("A", "x"));
    let queues = ["A", "FIFO", "A", "FIFO", "A", "FIFO", "A"];
    for (id, pair) in (1..).zip(queues.windows(2)) {
        let page = request(pair[0], MoveTo::Queue(queue_name(pair[1])));
        operate(&mut w, page, id, None);
    }
    let undone = [6, 5, 4, 3, 2].map(|id| undo(&mut w, id));
    assert_eq!(undone, [1, 1, 1, 1, 0]);
}

#[test]
fn operations_of_an_older_release_are_undone_to_the_end_of_the_queue() {
    for to in [PURGE, MoveTo::Origin] {
        let mut w = dead(true);
        let first = Move {
            moved_max: 1,
            ..request("DLQ.A", to)
        };
        operate(&mut w, first, 1, None);
        for change in w.journal.iter_mut().flat_map(|set| &mut set.changes) {
            if let Change::SetMessage { row, .. } = change
                && let Some(record) = &mut row.descriptor.failure
                && let Some(done) = &mut record.intervention
            {
                done.moved.as_mut().unwrap().undo = None;
                done.moved.take_if(|_| record.removed.is_some());
            }
        }
        w.crash();
        assert_eq!(undo(&mut w, 1), 1);
        assert_eq!(w.browse_texts("DLQ.A"), ["a 2", "a 3", "a 1"]);
    }
}

#[test]
fn a_message_that_a_job_cannot_take_back_keeps_its_due_time() {
    let mut w = World::without_cache();
    w.put(scheduled(&w, "A", "tomorrow"));
    let park = request("A", MoveTo::Queue(queue_name("DLQ")));
    operate(&mut w, park, 1, None);
    let job = start_job(&mut w, "DLQ", 1);
    w.alter_local("DLQ", |q| q.max_depth = 0);
    let before = dump(&mut w);
    control(&mut w, job, JobControl::Undo);
    assert_same(&dump(&mut w), &before, "refused");
    assert!(w.depth("A") == 1 && w.is_empty("A"));
}

#[test]
fn an_import_stores_the_due_time() {
    let mut w = World::new();
    w.put(put("A", "x"));
    let message = Message::clone(&w.get(get("A")).1.message);
    let due = w.until(HOUR);
    let import = request::Import {
        queue: queue_name("A"),
        messages: vec![(message, due)],
        who: "operator".to_owned(),
    };
    ask(&mut w, import);
    let stored: Vec<&DeliveryCount> = w.rows.counts.values().collect();
    assert_eq!((stored.len(), stored[0].due), (1, due));
    assert!(w.is_empty("A"));
    w.pass(HOUR);
    assert_eq!(w.get_text("A"), "x");
}

#[test]
fn recovered_dead_letters_are_not_counted_as_arrivals() {
    let mut w = dead(true);
    w.crash();
    let arrivals = |w: &World| {
        let totals = &w.engine.dead_letter_statistics().queues[&queue_name("DLQ.A")];
        (totals.arrivals.values().sum::<u64>(), totals.bytes)
    };
    assert_eq!(arrivals(&w), (0, 9));
    w.put(put("A", "a 4"));
    fail_once(&mut w, "A", 20);
    assert_eq!(arrivals(&w), (1, 12));
}

#[test]
fn regression_spilled_messages_survive_a_refused_undo() {
    let limits = Limits {
        non_persistent_bytes_max: 5_000,
        spill_window_bytes: 2_000,
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    let texts: Vec<String> = (0..10).map(|n| format!("{n:01000}")).collect();
    for text in &texts {
        w.put(put_np("A", text));
    }
    let park = request("A", MoveTo::Queue(queue_name("DLQ")));
    operate(&mut w, park, 1, None);
    let job = start_job(&mut w, "DLQ", 10);
    w.alter_local("DLQ", |q| q.max_depth = 0);
    assert!(w.disk.len() > 5);
    control(&mut w, job, JobControl::Undo);
    assert_eq!(w.browse_texts("A"), texts);
}

#[test]
fn regression_a_scheduled_message_that_is_delivered_early_triggers() {
    let mut w = monitored(TriggerType::Every);
    w.put(put("T", "now"));
    w.put(scheduled(&w, "T", "one"));
    w.put(scheduled(&w, "T", "two"));
    assert_eq!(fired(&mut w), 1);
    let mut retry = request("T", MoveTo::Origin);
    retry.filter.places = Some(dump(&mut w).into_keys().map(|(_, at)| at).collect());
    assert_eq!(operate(&mut w, retry, 1, None), 2);
    assert_eq!(fired(&mut w), 2);
}

fn progress(w: &mut World) -> JobProgress {
    match w.answer(C1, request::Jobs).1 {
        Ok(Reply::Jobs(jobs)) => jobs[0].progress.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn regression_a_job_takes_back_a_held_message_once_there_is_room() {
    let mut w = World::without_cache();
    w.put(put("A", "x"));
    let job = start_job_to(&mut w, "A", Some("FIFO"), 1);
    w.alter_local("FIFO", |q| q.backout_threshold = 1);
    for queue in ["A", "DLQ"] {
        w.alter_local(queue, |q| q.max_depth = 0);
    }
    fail_once(&mut w, "FIFO", 1);
    let held = dump(&mut w);
    assert!(held.values().all(|message| message.state == State::Poison));
    control(&mut w, job, JobControl::Undo);
    assert_same(&dump(&mut w), &held, "refused");
    assert_eq!(progress(&mut w).outstanding(), 1);

    w.alter_local("A", |q| q.max_depth = 1);
    control(&mut w, job, JobControl::Undo);
    assert_eq!((progress(&mut w).undone, w.depth("FIFO")), (1, 0));
    assert_eq!(w.get_text("A"), "x");
}

#[test]
fn a_job_does_not_take_back_a_dead_letter_that_was_purged_after_its_move() {
    let mut w = dead(true);
    let job = start_job_to(&mut w, "DLQ.A", Some("DLQ"), 3);
    let mut first = request("DLQ", PURGE);
    (first.moved_max, first.filter.origin) = (1, Some(queue_name("A")));
    operate(&mut w, first, 1, None);
    w.pass(2 * SECOND);
    w.crash();
    control(&mut w, job, JobControl::Undo);
    let counts = progress(&mut w);
    assert_eq!(
        (counts.undone, counts.gone, counts.consumed, counts.died),
        (2, 1, 0, 0)
    );
    assert_eq!(w.browse_texts("DLQ.A"), ["a 2", "a 3"]);
}

#[test]
fn regression_a_message_that_an_operator_takes_away_has_not_failed_again() {
    for away in [PURGE, MoveTo::Queue(queue_name("DLQ"))] {
        let mut w = dead(true);
        start_job(&mut w, "DLQ.A", 3);
        assert_eq!(operate(&mut w, request("A", away), 1, None), 3);
        w.pass(2 * SECOND);
        let counts = progress(&mut w);
        assert_eq!((counts.gone, counts.died), (3, 0));
    }
}

#[test]
fn a_purge_that_a_full_disk_refuses_is_previewed_as_refused() {
    let mut w = World::new();
    w.put(put("A", "x"));
    w.input(Input::SpaceChanged {
        puts_allowed: false,
    });
    for dry_run in [true, false] {
        let page = Move {
            dry_run,
            ..request("A", PURGE)
        };
        let purge = request::MovePage(Box::new(page), Some(Box::default()));
        let Reply::MovedPage(page, operation) = ask(&mut w, purge) else {
            panic!("no page");
        };
        let full = ReasonCode::STORAGE_MEDIUM_FULL;
        assert_eq!(
            (page.refused[0].1, operation.refused_by(full)),
            (full, REMOVED_QUEUE)
        );
    }
}

#[test]
fn a_running_clear_spares_an_undone_message_and_leaves_no_other_to_move() {
    use crate::tests::purge::{DEEP, clear, fill, finish};

    let mut w = World::new();
    w.put(put("A", "undone"));
    assert_eq!(operate(&mut w, request("A", PURGE), 1, None), 1);
    fill(&mut w, DEEP, || put("A", "old"));
    w.engine.pause_purges(true);
    w.ask(C1, clear("A"));
    assert_eq!(operate(&mut w, request("A", PURGE), 2, None), 0);
    assert_eq!(undo(&mut w, 1), 1);
    w.engine.pause_purges(false);
    finish(&mut w);
    assert_eq!(w.browse_texts("A"), ["undone"]);
}

#[test]
fn regression_a_page_that_is_read_when_a_clear_begins_moves_nothing() {
    use crate::tests::purge::{DEEP, clear, fill, finish};

    let mut w = World::without_cache();
    fill(&mut w, DEEP, || put("A", "old"));
    w.crash();
    w.reads = false;
    let mut page = request("A", MoveTo::Queue(queue_name("B")));
    page.after = w.rows.messages.keys().nth(DEEP - 5).unwrap().1;
    let asked = w.ask(C1, request::MovePage(Box::new(page), None));
    w.ask(C1, clear("A"));
    w.read_rows();
    assert!(matches!(&w.replies[&asked].1, Ok(Reply::MovedPage(page, _)) if page.end));
    finish(&mut w);
    assert_eq!(w.engine.message_count(), 0);
}
