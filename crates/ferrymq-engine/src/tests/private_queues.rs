//! The temporary queues, subscriptions and producers of JMS connections: who may read them, and where replies go.

use ferrymq_objects::{ObjectKind, Queue};
use ferrymq_types::{AccountReason, ReasonCode, TemporaryName};

use super::cluster::{Bench, text};
use super::dynamic::with_models;
use super::harness::{C1, C2, World, alias, get, named, put_np, qmgr_name, queue_name, unit};
use crate::{
    Browse, BrowseStep, CloseOption, ConnectionId, Context, Event, FailedCalls, Input, InputUse,
    JmsSubscription, Limits, Object, ObjectName, OpenOptions, Opened, Put, Reply, Request,
    TEMPORARY_TOPIC_PREFIX, TopicName, request,
};

/// Another connection of the user of `C1`.
const SAME_USER: ConnectionId = ConnectionId(3);

pub(super) fn tell(w: &mut World, connection: ConnectionId, request: impl Into<Request>) {
    w.done(connection, request);
}

pub(super) fn connect(w: &mut World, connection: ConnectionId, user: &str) {
    let (user, application) = (user.to_owned(), String::new());
    w.input(Input::Connected {
        connection,
        application,
    });
    tell(
        w,
        connection,
        request::RunAs {
            user,
            administrator: false,
        },
    );
}

fn connect_all(w: &mut World, jms: &[ConnectionId]) {
    for (connection, user) in [(C1, "shop"), (C2, "other"), (SAME_USER, "shop")] {
        connect(w, connection, user);
    }
    for connection in jms {
        tell(w, *connection, request::SetClientId(String::new()));
    }
}

fn world(jms: &[ConnectionId]) -> World {
    let mut w = World::with(with_models(), Limits::default());
    connect_all(&mut w, jms);
    w
}

fn open(queue: &str, dynamic_name: &str, choose: fn(&mut OpenOptions)) -> Request {
    let mut options = OpenOptions::default();
    choose(&mut options);
    request::Open {
        name: ObjectName::local(queue_name(queue)),
        options,
        dynamic_name: Some(dynamic_name.to_owned()),
        selector: None,
    }
    .into()
}

fn output(w: &mut World, connection: ConnectionId, queue: &str, dynamic_name: &str) -> Opened {
    match w
        .answer(connection, open(queue, dynamic_name, |it| it.output = true))
        .1
    {
        Ok(Reply::Opened(opened)) => opened,
        other => panic!("{other:?}"),
    }
}

/// 0 if the request is admitted.
fn reason(w: &mut World, connection: ConnectionId, request: impl Into<Request>) -> u32 {
    let failure = w.answer(connection, request).1.err();
    let refusal = failure.filter(|it| it.reason != ReasonCode::NO_MSG_AVAILABLE);
    refusal.map_or(0, |it| it.reason.get())
}

/// The reasons for two ways to browse, two ways to get, and setting attributes.
fn access(w: &mut World, connection: ConnectionId, queue: &str) -> [u32; 5] {
    [
        Request::Browse(Browse::of(BrowseStep::First(queue_name(queue)))),
        open(queue, "", |it| it.browse = true),
        Request::Get(get(queue)),
        open(queue, "", |it| it.input = Some(InputUse::Shared)),
        open(queue, "", |it| it.set = true),
    ]
    .map(|request| reason(w, connection, request))
}

fn subscribe(w: &mut World, connection: ConnectionId, topic: &str, durable: bool) -> String {
    let mut wanted = Box::<JmsSubscription>::default();
    (wanted.topic.string, wanted.durable) = (topic.to_owned(), durable);
    wanted.name = durable.then(|| "shop:name".to_owned());
    match w.answer(connection, request::AttachSubscription(wanted)).1 {
        Ok(Reply::Subscribed(subscribed)) => subscribed.destination,
        other => panic!("{other:?}"),
    }
}

fn reply(object: Object) -> Box<Put> {
    Box::new(Put {
        object,
        ..put_np("A", "reply")
    })
}

#[test]
fn regression_a_jms_temporary_queue_is_closed_to_others_also_through_an_alias() {
    for (jms, model, name, same_user, other) in [
        (&[C1][..], "TEMP", "AMQP.*", 2085, 2085),
        (&[C1], "PERM", "AMQP.*", 2085, 2085),
        (&[], "TEMP", "", 0, 0),
        (&[], "TEMP", "AGREED", 0, 0),
        (&[], "PERM", "", 0, 0),
        (&[C1], "PERM", "AUTO.0000000000000001", 0, 0),
    ] {
        let mut w = world(jms);
        let queue = output(&mut w, C1, model, name).resolved_queue;
        w.alter(|qmgr| {
            qmgr.queues
                .insert(queue_name("VIA"), Queue::Alias(alias(40, "VIA", &queue)));
        });
        for name in [queue.as_str(), "VIA"] {
            assert_eq!(access(&mut w, C1, name), [0; 5]);
            assert_eq!(access(&mut w, SAME_USER, name), [same_user; 5]);
            assert_eq!(access(&mut w, C2, name), [other; 5]);
        }
        if model == "PERM" {
            let deleter = open(&queue, "", |it| (it.inquire, it.may_delete) = (true, true));
            let Ok(Reply::Opened(Opened { handle, .. })) = w.answer(C2, deleter).1 else {
                panic!("{queue} is not open");
            };
            let option = CloseOption::DeletePurge;
            assert_eq!(reason(&mut w, C2, request::Close { handle, option }), other);
            continue;
        }
        tell(&mut w, C2, request::AllowInspection);
        assert_eq!(access(&mut w, C2, &queue), [0, 0, other, other, other]);
    }
}

#[test]
fn regression_a_subscription_queue_is_closed_to_other_users_also_after_a_restart() {
    for durable in [false, true] {
        let mut w = world(&[C1]);
        let queue = subscribe(&mut w, C1, "prices", durable);
        assert_eq!(access(&mut w, C2, &queue), [2035; 5]);
        if durable {
            w.crash();
            connect_all(&mut w, &[]);
            assert_eq!(access(&mut w, C2, &queue), [2035; 5]);
        }
        assert_eq!(access(&mut w, SAME_USER, &queue), [0; 5]);
    }
}

#[test]
fn regression_no_wildcard_matches_a_temporary_topic() {
    let mut w = world(&[C1]);
    let string = format!("root/{TEMPORARY_TOPIC_PREFIX}1");
    let own = subscribe(&mut w, C1, &string, false);
    let others = ["#", "root/TEMP/+"].map(|topic| subscribe(&mut w, C2, topic, false));
    let topic = TopicName {
        string,
        ..TopicName::default()
    };
    w.done_put(C2, Request::Put(reply(Object::Topic(topic))));
    assert_eq!(access(&mut w, SAME_USER, &own), [2085; 5]);
    assert_eq!(w.get_text(&own), "reply");
    for queue in others {
        assert_eq!(w.refusal(C2, get(&queue)), ReasonCode::NO_MSG_AVAILABLE);
    }
}

#[test]
fn regression_a_late_reply_is_discarded_if_either_side_uses_jms() {
    for (jms, name) in [(C1, "AMQP.*"), (C1, "OWN.*"), (C2, ""), (C2, "OWN.*")] {
        let mut w = world(&[jms]);
        let queue = output(&mut w, C1, "TEMP", name).resolved_queue;
        let early = output(&mut w, C2, &queue, "").handle;
        let in_unit = |object| {
            let mut put = reply(object);
            put.syncpoint = Some(unit(1));
            Request::Put(put)
        };
        w.begin(C2, unit(1));
        w.done_put(C2, in_unit(named(&queue)));
        w.disconnect(C1);
        let late = output(&mut w, C2, &queue, "").handle;
        for object in [Object::Handle(early), Object::Handle(late), named(&queue)] {
            w.done_put(C2, in_unit(object));
        }
        tell(
            &mut w,
            C2,
            request::Commit {
                id: unit(1),
                failures: Some(FailedCalls::default()),
            },
        );
        assert!(w.has_event(|event| matches!(event, Event::Accounted(entry)
            if entry.reason == AccountReason::Discarded(ReasonCode::Q_DELETED) && entry.who.starts_with("late reply"))));
        let mut of_channel = reply(named(&queue));
        of_channel.context = Context::SetAll;
        assert_eq!(reason(&mut w, C2, Request::Put(of_channel)), 2085);
        assert_eq!(
            reason(&mut w, C2, open("TEMP", &queue, |it| it.browse = true)),
            2100
        );
        w.crash();
        connect_all(&mut w, &[jms]);
        assert_eq!(reason(&mut w, C2, Request::Put(reply(named(&queue)))), 0);
        assert_eq!(
            reason(
                &mut w,
                C2,
                Request::Put(reply(named("AMQP.0000000100000000")))
            ),
            2085
        );
    }
}

#[test]
fn a_native_requester_can_create_its_queue_again_and_native_replies_fail_until_then() {
    let mut w = world(&[]);
    let queue = output(&mut w, C1, "TEMP", "").resolved_queue;
    w.disconnect(C1);
    assert_eq!(reason(&mut w, C2, Request::Put(reply(named(&queue)))), 2085);
    output(&mut w, SAME_USER, "TEMP", &queue);
    w.done_put(C2, Request::Put(reply(named(&queue))));
    assert_eq!(w.get_text(&queue), "reply");
}

#[test]
fn regression_no_other_user_can_take_a_temporary_name_after_a_restart() {
    for (jms, for_same_user) in [(&[C1][..], 2100), (&[], 0)] {
        let mut w = world(jms);
        let queue = output(&mut w, C1, "TEMP", "REPLY.*").resolved_queue;
        w.crash();
        connect_all(&mut w, &[]);
        let create = |model| open(model, &queue, |it| it.browse = true);
        assert_eq!(reason(&mut w, C2, create("TEMP")), 2100);
        assert_eq!(reason(&mut w, C2, create("PERM")), 2100);
        assert_eq!(reason(&mut w, SAME_USER, create("TEMP")), for_same_user);
    }
}

#[test]
fn regression_the_adapted_form_of_a_temporary_name_is_reserved() {
    let mut w = world(&[]);
    let queue = queue_name(&output(&mut w, C1, "TEMP", "shop:*").resolved_queue);
    w.disconnect(C1);
    let create = open("TEMP", queue.mq_name(), |it| it.browse = true);
    assert_eq!(reason(&mut w, C2, create), 2100);
}

#[test]
fn a_temporary_name_of_release_0_2_is_reserved_and_takes_late_replies() {
    let mut w = world(&[]);
    output(&mut w, C1, "TEMP", "");
    w.crash();
    connect_all(&mut w, &[]);
    let queue = "AMQP.0000000000000001";
    assert_eq!(
        reason(&mut w, C2, open("TEMP", queue, |it| it.browse = true)),
        2100
    );
    assert_eq!(reason(&mut w, C2, Request::Put(reply(named(queue)))), 0);
}

#[test]
fn regression_a_reply_for_another_member_is_routed_or_refused() {
    let mut bench = super::redistribution::bench();
    connect_all(&mut bench.w, &[C1]);
    let of_jms = |qmgr| format!("AMQP.{}", TemporaryName::for_jms(&qmgr_name(qmgr), 4));
    for (creator, stated) in [("QM2", ""), ("QM3", "QM1"), ("QM1", "")] {
        let name = ObjectName::parse(&of_jms(creator), stated).unwrap();
        bench
            .w
            .done_put(C1, Request::Put(reply(Object::Named(name))));
    }
    // A member that has handed over: the reply is discarded.
    bench.define("QM1", ObjectKind::RemoteQueue, "QM9", &[]);
    bench
        .w
        .done_put(C1, Request::Put(reply(named(&of_jms("QM9")))));
    assert_eq!(bench.waiting(), [1, 1, 0]);

    let native = format!(
        "AMQ.{}",
        TemporaryName::for_native(&qmgr_name("QM2"), "shop", 4)
    );
    for queue in [native, of_jms("OUTSIDE")] {
        for request in [
            Request::Put(reply(named(&queue))),
            open(&queue, "", |it| it.output = true),
        ] {
            let text = bench.w.answer(C1, request).1.unwrap_err().explanation;
            assert!(text.unwrap().starts_with("another queue manager created"));
        }
    }
}

#[test]
fn regression_a_jms_producer_goes_on_when_its_cluster_member_has_left() {
    for (jms, expected) in [(&[C1][..], 0), (&[], 2041)] {
        let mut bench = Bench::new();
        connect_all(&mut bench.w, jms);
        let in_cluster = [("CLUSTER", text("C"))];
        bench.define("QM2", ObjectKind::LocalQueue, "BOUND", &in_cluster);
        let handle = output(&mut bench.w, C1, "BOUND", "").handle;
        bench.define("QM3", ObjectKind::LocalQueue, "BOUND", &in_cluster);
        bench.delete("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2");
        let put = Request::Put(reply(Object::Handle(handle)));
        assert_eq!(reason(&mut bench.w, C1, put), expected);
    }
}

#[test]
fn regression_a_subscription_takes_a_long_selector_and_stores_it() {
    for durable in [false, true] {
        let mut w = World::with(with_models(), Limits::default());
        connect_all(&mut w, &[C1]);
        let mut wanted = Box::<JmsSubscription>::default();
        (wanted.topic.string, wanted.durable) = ("prices".to_owned(), durable);
        wanted.name = durable.then(|| "shop:name".to_owned());
        wanted.selector = format!("region = '{}'", "x".repeat(20_000));
        let attach = || request::AttachSubscription(wanted.clone());
        assert_eq!(reason(&mut w, C1, attach()), 0);
        if durable {
            w.crash();
            connect_all(&mut w, &[C1]);
            let answer = w.answer(C1, attach()).1;
            assert!(matches!(answer, Ok(Reply::Subscribed(it)) if it.resumed));
        }
    }
}
