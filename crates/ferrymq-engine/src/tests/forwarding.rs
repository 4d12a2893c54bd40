//! Puts to an ordered queue away from its home, and the pause while a home moves.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Action, AttributeValue, HomeTable, ObjectKind};
use ferrymq_types::{
    ClusterName, Home, HomeKey, HomeState, Priority, QueueManagerId, ReasonCode,
    TransmissionHeader, UnitOfWorkId,
};

use super::cluster::{Bench, text, transmission_queue, word};
use super::harness::{C1, C2, World, channel_name, get, put, put_np, qmgr_name, queue_name, unit};
use super::sender::MCA;
use crate::{
    ChannelHealth, ConnectionId, FailedCalls, Input, Object, ObjectName, Presence, Put, Reply,
    RequestId, Transmission, request,
};

const MOVER: ConnectionId = ConnectionId(20);

/// The engine of QM1, with the ordered queue `K`, which has no home yet.
fn bench() -> Bench {
    let mut bench = super::redistribution::bench();
    bench.define(
        "QM1",
        ObjectKind::LocalQueue,
        "K",
        &[("ORDERKEY", text("*"))],
    );
    announce(&mut bench.w, |_| {});
    bench
}

fn announce(w: &mut World, change: impl FnOnce(&mut Presence)) {
    let mut presence = Presence::new(ClusterName::new("C").unwrap());
    change(&mut presence);
    let request = request::SetPresence(qmgr_name("QM2"), Some(Arc::new(presence)));
    w.done(MOVER, request);
}

fn set_home(w: &mut World, member: &str, state: HomeState) {
    let mut table = HomeTable::default();
    let home = Home::new(qmgr_name(member), state, 1);
    table.set(HomeKey::Queue(queue_name("K")), Some(home));
    let request = request::SetHomes(Some(Arc::new(table)));
    w.done(MOVER, request);
}

pub(super) fn set_health(w: &mut World, health: ChannelHealth) {
    let channel = channel_name("TO.QM2");
    w.input(Input::ChannelChanged { channel, health });
}

fn start(w: &mut World, connection: ConnectionId, put: Put) -> RequestId {
    w.ask(connection, put)
}

/// `None` while the request waits.
fn result(w: &World, id: RequestId) -> Option<ReasonCode> {
    let (_, reply) = w.replies.get(&id)?;
    Some(
        reply
            .as_ref()
            .map_or_else(|it| it.reason, |_| ReasonCode::NONE),
    )
}

/// Runs the channel to QM2 until it has nothing more to send.
pub(super) fn deliver(w: &mut World) -> Vec<Transmission> {
    let channel = || channel_name("TO.QM2");
    let open = request::OpenSender {
        channel: channel(),
        transmission_queue: queue_name(&transmission_queue("QM2")),
    };
    let Ok(Reply::Sender(state)) = w.answer(MCA, open).1 else {
        panic!("no sender");
    };
    let (mut all, mut last) = (Vec::new(), state.last_sent);
    let next = request::SenderGet {
        channel: channel(),
        messages_max: 50,
        bytes_max: 1_000_000,
        fast: true,
        wait_until: None,
    };
    while let Ok(Reply::Transmissions(messages, _)) = w.answer(MCA, next.clone()).1 {
        let first_number = last.saturating_add(1);
        last = last.saturating_add(messages.len() as u64);
        let batch = UnitOfWorkId::new(u128::from(last).to_be_bytes());
        let prepare = request::PrepareBatch {
            channel: channel(),
            batch,
            messages: messages.iter().map(|it| it.sequence).collect(),
            first_number,
            last_number: last,
        };
        w.done(MCA, prepare);
        let settle = request::SettleSender {
            channel: channel(),
            generation: state.row.generation,
            last_committed: last,
            last_batch: batch,
            partner: (qmgr_name("QM2"), QueueManagerId::new([2; 16])),
            release: false,
        };
        w.answer(MCA, settle).1.unwrap();
        all.extend(messages);
    }
    all
}

fn texts(all: &[Transmission]) -> Vec<String> {
    let text = |it: &Transmission| String::from_utf8(it.message.body.to_vec()).unwrap();
    all.iter().map(text).collect()
}

fn at(member: &str, queue: &str) -> Put {
    let name = ObjectName {
        queue: queue_name(queue),
        queue_manager: Some(qmgr_name(member)),
    };
    Put {
        object: Object::Named(name),
        ..put(queue, "named")
    }
}

#[test]
fn regression_workload_balancing_does_not_spread_an_ordered_queue_that_has_no_home_yet() {
    let mut b = bench();
    let attributes = [("ORDERKEY", text("*")), ("CLWLUSEQ", word("ANY"))];
    b.queue("QM1", "K", &attributes);
    let no_homes = request::SetHomes(Some(Arc::default()));
    b.w.done(MOVER, no_homes);
    b.define("QM1", ObjectKind::RemoteQueue, "ANY", &[]);
    let named = [("RNAME", text("K")), ("RQMNAME", text("QM3"))];
    b.define("QM1", ObjectKind::RemoteQueue, "K.AT.QM3", &named);
    let sent = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let objects = [put("K", "").object, at("ANY", "K").object];
    for (text, object) in sent.into_iter().zip(objects.into_iter().cycle()) {
        b.w.put(Put {
            object,
            ..put("K", text)
        });
    }
    assert_eq!(b.waiting(), [0; 3]);

    b.w.put(put("K.AT.QM3", "named"));
    b.w.put(at("QM4", "K"));
    assert_eq!(b.waiting(), [0, 1, 1]);
    set_home(&mut b.w, "QM2", HomeState::Active);
    assert_eq!(texts(&deliver(&mut b.w)), sent);
}

#[test]
fn a_put_or_commit_is_answered_when_the_home_has_its_messages() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Active);
    let first = start(w, C1, put_np("K", "first"));
    let named = start(w, C1, at("QM3", "K"));
    w.begin(C1, unit(1));
    w.put(Put {
        syncpoint: Some(unit(1)),
        priority: Some(Priority::MAX),
        ..put("K", "urgent")
    });
    let commit = w.ask(
        C1,
        request::Commit {
            id: unit(1),
            failures: None,
        },
    );
    w.put(put("U", "is not held up"));
    assert_eq!([first, named, commit].map(|id| result(w, id)), [None; 3]);
    assert_eq!(w.get_refused(get("K")).1, ReasonCode::HOME_ELSEWHERE);

    let sent = deliver(w);
    assert_eq!(texts(&sent), ["first", "named", "urgent"]);
    let (header, _) = TransmissionHeader::read(&sent[0].message.header, w.now).unwrap();
    assert_eq!(header.descriptor.priority, Priority::default());
    assert_eq!(
        [first, named, commit].map(|id| result(w, id)),
        [Some(ReasonCode::NONE); 3]
    );
}

#[test]
fn an_outcome_stays_in_doubt_until_the_home_has_the_message_also_after_a_crash() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Active);
    let once = Put {
        token: Some(unit(1)),
        ..put("K", "1")
    };
    let first = start(w, C1, once.clone());
    set_health(w, ChannelHealth::Retrying);
    w.pass(Duration::from_secs(30));
    assert_eq!(result(w, first), Some(ReasonCode::IN_DOUBT));
    assert_eq!(w.depth("K"), 0, "it is not recalled");
    let again = start(w, C2, once);
    assert_eq!(result(w, again), None);

    w.crash();
    set_home(w, "QM2", HomeState::Active);
    let (id, age) = (unit(1), Duration::from_secs(30));
    let asked = w.ask(C1, request::ResolveOutcome { id, age });
    assert_eq!(result(w, asked), None);
    assert_eq!(texts(&deliver(w)), ["1"]);
    assert_eq!(result(w, asked), Some(ReasonCode::NONE));
}

#[test]
fn a_jms_put_waits_for_the_home_instead_of_being_in_doubt() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Active);
    w.done(C1, request::SetClientId("shop".to_owned()));
    let sent = start(w, C1, put("K", "1"));
    w.pass(Duration::from_secs(300));
    assert_eq!(result(w, sent), None);
    deliver(w);
    assert_eq!(result(w, sent), Some(ReasonCode::NONE));
}

#[test]
fn a_put_is_refused_while_the_home_is_full_or_stays_out_of_reach() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Active);
    announce(w, |it| it.full = [queue_name("K")].into());
    assert_eq!(w.put_refused(put("K", "x")), ReasonCode::Q_FULL);
    announce(w, |_| {});

    set_health(w, ChannelHealth::Retrying);
    start(w, C1, put("K", "outlasts a failover"));
    set_health(w, ChannelHealth::Ready);
    assert_eq!(deliver(w).len(), 1);

    set_health(w, ChannelHealth::Retrying);
    let waiting = start(w, C1, put("K", "x"));
    w.pass(Duration::from_secs(10));
    assert_eq!(result(w, waiting), Some(ReasonCode::HOME_NOT_AVAILABLE));
    assert_eq!(w.put_refused(put("K", "x")), ReasonCode::HOME_NOT_AVAILABLE);
    assert_eq!(w.depth("K"), 0);
}

#[test]
fn a_message_that_the_channel_to_the_home_would_dead_letter_is_refused() {
    let mut bench = bench();
    let narrow = Action::Alter {
        kind: ObjectKind::ClusterReceiverChannel,
        name: "TO.QM2".to_owned(),
        attributes: [("MAXMSGL", AttributeValue::Number(4))]
            .into_iter()
            .collect(),
    };
    bench.apply("QM2", narrow);
    set_home(&mut bench.w, "QM2", HomeState::Active);
    assert_eq!(
        bench.w.put_refused(put("K", "12345")),
        ReasonCode::MSG_TOO_BIG_FOR_CHANNEL
    );
}

#[test]
fn a_stored_backlog_goes_home_in_order_and_passes_no_locked_message() {
    let w = &mut bench().w;
    let numbers = Vec::from_iter((0..300).map(|n| n.to_string()));
    for number in &numbers {
        w.put(put("K", number));
    }
    w.crash();
    w.begin(C1, unit(1));
    w.get_in("K", unit(1));
    set_home(w, "QM2", HomeState::Active);
    assert!(deliver(w).is_empty());
    w.back_out(C1, unit(1));
    assert_eq!(texts(&deliver(w)), numbers);
}

#[test]
fn a_move_waits_for_open_work_and_later_puts_follow_the_backlog() {
    let (w, heir) = (&mut bench().w, || qmgr_name("QM2"));
    set_home(w, "QM1", HomeState::Active);
    let in_unit = |body| Put {
        syncpoint: Some(unit(1)),
        ..put("K", body)
    };
    w.begin(C1, unit(1));
    w.put(in_unit("1"));
    set_home(w, "QM1", HomeState::Paused(heir()));
    start(w, C2, put("K", "3"));
    w.disconnect(C2);
    let flush = w.ask(MOVER, request::FlushPaused);
    w.put(in_unit("2"));
    assert_eq!(result(w, flush), None);
    w.commit(C1, unit(1));
    assert_eq!(result(w, flush), Some(ReasonCode::NONE));

    set_home(w, "QM1", HomeState::Moving(heir()));
    let send = request::SendQueue {
        queue: queue_name("K"),
        to: heir(),
        target: queue_name("K"),
    };
    let send = w.ask(MOVER, send);
    assert_eq!(result(w, send), None);
    assert_eq!(texts(&deliver(w)), ["1", "2"]);
    assert_eq!(result(w, send), Some(ReasonCode::NONE));
    set_home(w, "QM2", HomeState::Active);
    assert_eq!(texts(&deliver(w)), ["3"]);
}

#[test]
fn the_heir_of_a_stalled_move_refuses_puts_and_their_commit() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Moving(qmgr_name("QM1")));
    w.begin(C1, unit(1));
    let waiting = start(
        w,
        C1,
        Put {
            syncpoint: Some(unit(1)),
            ..put("K", "x")
        },
    );
    let commit = request::Commit {
        id: unit(1),
        failures: Some(FailedCalls::default()),
    };
    let commit = w.ask(C1, commit);
    w.pass(Duration::from_secs(25));
    assert_eq!(result(w, waiting), Some(ReasonCode::HOME_NOT_AVAILABLE));
    assert_eq!(result(w, commit), Some(ReasonCode::BACKED_OUT));
}

#[test]
fn regression_a_put_to_another_member_has_the_defaults_of_the_shared_queue() {
    let mut bench = bench();
    bench.define(
        "QM1",
        ObjectKind::LocalQueue,
        "P",
        &[("DEFPSIST", word("YES"))],
    );
    bench.w.put(Put {
        persistence: None,
        ..at("QM2", "P")
    });
    bench.w.crash();
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn the_alias_of_a_member_applies_once_that_is_suspended() {
    let mut bench = bench();
    bench.define("QM1", ObjectKind::RemoteQueue, "QM3", &[]);
    let place = |w: &mut World, queue| w.put(at("QM3", queue)).1.resolved_queue_manager;
    assert_eq!(place(&mut bench.w, "U"), "QM3");
    let attributes = [("SUSPEND", AttributeValue::List(vec!["C".into()]))]
        .into_iter()
        .collect();
    bench.apply("QM3", Action::AlterQueueManager { attributes });
    assert_eq!(place(&mut bench.w, "U"), "QM1");
    assert_eq!(place(&mut bench.w, "ITS.OWN"), "QM3");
}

#[test]
fn adopted_commits_replace_fences_and_survive_a_crash() {
    let (mut old, mut heir) = (World::new(), World::new());
    let (id, age) = (unit(1), Duration::ZERO);
    let resolve = || request::ResolveOutcome { id, age };
    heir.ask(C1, resolve());
    old.put(Put {
        token: Some(id),
        ..put("A", "x")
    });
    let Ok(Reply::Commits(rows, horizon)) = old.answer(C1, request::ListCommits(None)).1 else {
        panic!("no commits");
    };
    heir.done(C1, request::AdoptCommits(rows.clone(), horizon));
    heir.crash();
    let found = heir.answer(C1, resolve()).1;
    assert!(matches!(found, Ok(Reply::UnitOfWork(Some(row))) if rows.contains(&row)));
}

#[test]
fn a_parked_put_delays_only_its_queue_its_unit_of_work_and_earlier_deliveries() {
    let w = &mut bench().w;
    set_home(w, "QM2", HomeState::Active);
    set_health(w, ChannelHealth::Retrying);
    w.put(put("U", "is passed on"));
    w.begin(C1, unit(1));
    w.get_in("U", unit(1));
    let first = start(w, C1, put("K", "1"));
    w.begin(C1, unit(2));
    start(
        w,
        C1,
        Put {
            syncpoint: Some(unit(2)),
            ..put("K", "2")
        },
    );
    let commit = w.ask(
        C1,
        request::Commit {
            id: unit(2),
            failures: None,
        },
    );

    w.put(put("U", "passes"));
    w.begin(C1, unit(3));
    w.get_in("U", unit(3));
    w.commit(C1, unit(3));

    let acknowledgement = w.ask(
        C1,
        request::Commit {
            id: unit(1),
            failures: None,
        },
    );
    let waiting = [first, commit, acknowledgement];
    assert_eq!(waiting.map(|id| result(w, id)), [None; 3]);
    set_health(w, ChannelHealth::Ready);
    assert_eq!(texts(&deliver(w)), ["1", "2"]);
    assert_eq!(waiting.map(|id| result(w, id)), [Some(ReasonCode::NONE); 3]);
}

#[test]
fn a_put_through_a_remote_queue_waits_for_a_move_too() {
    let mut bench = bench();
    let names = [("RNAME", text("K")), ("RQMNAME", text("QM3"))];
    bench.define("QM1", ObjectKind::RemoteQueue, "VIA", &names);
    let w = &mut bench.w;
    set_home(w, "QM3", HomeState::Moving(qmgr_name("QM2")));
    let sent = start(w, C1, put("VIA", "1"));
    assert_eq!((result(w, sent), w.depth("K")), (None, 0));
    set_home(w, "QM2", HomeState::Active);
    assert_eq!(texts(&deliver(w)), ["1"]);
}

#[test]
fn messages_on_their_way_to_a_removed_member_return_to_their_places() {
    for crashes in [false, true] {
        let mut bench = bench();
        let numbers = Vec::from_iter((0..300).map(|n| n.to_string()));
        for number in &numbers {
            bench.w.put(put("K", number));
        }
        set_home(&mut bench.w, "QM2", HomeState::Active);
        set_health(&mut bench.w, ChannelHealth::Retrying);
        super::redistribution::pass(&mut bench, Duration::from_secs(1));
        assert!((1..300).contains(&bench.w.depth("K")));
        if crashes {
            bench.w.crash();
        }
        let leave = Action::Alter {
            kind: ObjectKind::ClusterReceiverChannel,
            name: "TO.QM2".to_owned(),
            attributes: [("CLUSTER", text(""))].into_iter().collect(),
        };
        bench.apply("QM2", leave);
        set_home(&mut bench.w, "QM1", HomeState::Active);
        super::redistribution::pass(&mut bench, Duration::from_secs(1));
        assert_eq!(bench.w.browse_texts("K"), numbers);
        bench.w.crash();
        assert_eq!(bench.w.browse_texts("K"), numbers);
    }
}

#[test]
fn regression_a_message_with_full_properties_goes_home_with_its_attempts_and_due_time() {
    for properties in super::moved_attempts::full_properties() {
        let (w, mut message) = (&mut bench().w, put("K", "x"));
        message.descriptor.properties = properties.clone();
        w.put(message.clone());
        w.begin(C1, unit(1));
        w.get_in("K", unit(1));
        w.back_out(C1, unit(1));
        let due = w.until(Duration::from_secs(60));
        message.options.deliver_at = due;
        w.put(message);
        set_home(w, "QM2", HomeState::Active);
        let states = deliver(w).into_iter().map(|sent| {
            let mut descriptor = sent.message.descriptor.clone();
            let state = crate::redistribution::transit::unpack(&mut descriptor);
            assert_eq!(descriptor.properties, properties);
            (state.delivery.count, state.delivery.due)
        });
        assert_eq!(Vec::from_iter(states), [(1, None), (0, due)]);
    }
}
