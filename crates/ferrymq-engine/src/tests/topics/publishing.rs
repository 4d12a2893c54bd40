//! Publishing: what subscribers get, and when.

use ferrymq_types::{Change, CorrelationId, Persistence, PropertyValue};

use super::*;
use crate::{ObjectName, OpenOptions, PutOptions, request};

#[test]
fn a_copy_says_what_it_is_about_and_whose_it_is() {
    let mut b = Bench::new();
    let given = [
        ("TOPICSTR", "a/+"),
        ("DEST", "Q1"),
        ("USERDATA", "mine"),
        ("PUBAPPID", "app"),
        ("PUBPRTY", "7"),
        ("DESTCORL", "0102"),
    ];
    b.define(SUB, "S", &given);
    b.define(
        SUB,
        "T",
        &[("TOPICSTR", "a/b"), ("DEST", "Q2"), ("PSPROP", "NONE")],
    );
    let (_, done) = b.world.put(publication("a/b", "x"));
    let (_, got) = b.world.get(get("Q1"));
    let d = &got.message.descriptor;
    let text = |name| match d.properties.get(name) {
        Some(PropertyValue::String(text)) => text.clone(),
        other => panic!("{name}: {other:?}"),
    };
    assert_eq!(
        (text("mqps.Top"), text("mqps.Sud")),
        ("a/b".into(), "mine".into())
    );
    assert_eq!(d.application_identity_data, "app");
    assert_eq!(d.priority.get(), 7);
    assert_eq!(
        d.correlation_id,
        CorrelationId::from_slice(&[1, 2]).unwrap()
    );
    assert_ne!(
        d.message_id, done.message_id,
        "each copy has an id of its own"
    );
    let (_, other) = b.world.get(get("Q2"));
    let id = b.subscription("T").unwrap().id;
    assert!(other.message.descriptor.properties.is_empty());
    assert_eq!(other.message.descriptor.correlation_id, id);
    assert_ne!(other.message.descriptor.message_id, d.message_id);
}

#[test]
fn all_copies_are_in_one_write_set_with_one_body() {
    let mut b = Bench::new();
    for (name, queue) in [("1", "Q1"), ("2", "Q2"), ("3", "Q2")] {
        b.define(SUB, name, &[("TOPICSTR", "a"), ("DEST", queue)]);
    }
    let before = b.world.journal.len();
    b.publish("a", "x");
    let written = &b.world.journal[before..];
    assert_eq!(written.len(), 1);
    let count = |is: fn(&Change) -> bool| written[0].changes.iter().filter(|c| is(c)).count();
    assert_eq!(count(|c| matches!(c, Change::SetMessage { .. })), 3);
    assert_eq!(count(|c| matches!(c, Change::SetBody { .. })), 1);
    // It stays as long as one of them does, also over a restart.
    assert_eq!(b.world.get_text("Q1"), "x");
    b.world.crash();
    assert_eq!(b.world.get_text("Q2"), "x");
    assert_eq!(b.world.rows.bodies.len(), 1);
    assert_eq!(b.world.get_text("Q2"), "x");
    assert!(b.world.rows.bodies.is_empty());
}

#[test]
fn a_publication_in_a_unit_of_work_is_seen_with_the_rest_of_it() {
    let mut b = Bench::new();
    for (name, queue) in [("1", "Q1"), ("2", "Q2")] {
        b.define(SUB, name, &[("TOPICSTR", "a"), ("DEST", queue)]);
    }
    for (n, commits) in [(1, false), (2, true)] {
        let unit = unit(n);
        b.world.begin(C1, unit);
        for put in [retained("a", "x"), put("Q3", "y")] {
            let syncpoint = Some(unit);
            b.world.put(Put { syncpoint, ..put });
        }
        for queue in ["Q1", "Q2", "Q3"] {
            assert!(b.world.is_empty(queue));
        }
        let before = b.world.journal.len();
        if commits {
            b.world.commit(C1, unit);
            assert_eq!(b.world.journal.len(), before + 1);
        } else {
            b.world.back_out(C1, unit);
            assert!(b.world.rows.bodies.is_empty());
            assert!(b.status().retained.is_empty());
        }
    }
    let texts = ["Q1", "Q2", "Q3"].map(|queue| b.texts(queue));
    assert_eq!(texts, [["x"], ["x"], ["y"]]);
    assert_eq!(b.status().retained, ["a"]);
}

#[test]
fn an_alias_of_a_topic_publishes() {
    let mut b = Bench::new();
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    let alias = [("TARGET", "T"), ("TARGTYPE", "TOPIC")];
    b.define(ObjectKind::AliasQueue, "NEWS", &alias);
    let queue = b.subscribe(to("a")).destination;
    b.world.put(put("NEWS", "by name"));
    let options = OpenOptions {
        output: true,
        ..OpenOptions::default()
    };
    let open = request::Open {
        name: ObjectName::local(queue_name("NEWS")),
        options,
        dynamic_name: None,
        selector: None,
    };
    let (_, Ok(Reply::Opened(opened))) = b.world.answer(C1, open) else {
        panic!("it opens");
    };
    b.world.put(Put {
        object: Object::Handle(opened.handle),
        ..put("NEWS", "by handle")
    });
    assert_eq!(b.texts(&queue), ["by name", "by handle"]);
    let publisher = &b.status().publishers[0];
    assert_eq!((publisher.topic.as_str(), publisher.publications), ("a", 1));
    b.alter(ObjectKind::AliasQueue, "NEWS", &[("PUT", "DISABLED")]);
    assert_eq!(
        b.world.put_refused(put("NEWS", "x")),
        ReasonCode::PUT_INHIBITED
    );
    b.close(opened.handle, CloseOption::None);
    // It can be put to, and nothing else.
    assert_eq!(
        b.world.get_refused(get("NEWS")).1,
        ReasonCode::ALIAS_BASE_Q_TYPE_ERROR
    );
    b.delete(TOPIC, "T");
    assert_eq!(
        b.world.put_refused(put("NEWS", "x")),
        ReasonCode::UNKNOWN_ALIAS_BASE_Q
    );
}

#[test]
fn what_topics_say_holds_for_publications() {
    let mut b = Bench::new();
    let said = [
        ("TOPICSTR", "a"),
        ("DEFPSIST", "YES"),
        ("DEFPRTY", "6"),
        ("CAPEXPRY", "50"),
    ];
    b.define(TOPIC, "A", &said);
    b.define(TOPIC, "B", &[("TOPICSTR", "a/b"), ("PUB", "DISABLED")]);
    b.define(SUB, "S", &[("TOPICSTR", "#"), ("DEST", "Q1")]);
    let by_default = |topic| Put {
        persistence: None,
        ..publication(topic, "x")
    };
    b.world.put(by_default("a/c"));
    let (_, got) = b.world.get(get("Q1"));
    let d = &got.message.descriptor;
    assert_eq!(
        (d.persistence, d.priority.get()),
        (Persistence::Persistent, 6)
    );
    let soon = b.world.until(std::time::Duration::from_secs(5));
    assert_eq!(d.expires_at, soon);
    assert_eq!(
        b.world.put_refused(by_default("a/b/c")),
        ReasonCode::PUT_INHIBITED
    );
    b.world.put(by_default("x"));
    let (_, got) = b.world.get(get("Q1"));
    assert_eq!(
        got.message.descriptor.persistence,
        Persistence::NonPersistent
    );
}

#[test]
fn nobody_need_subscribe() {
    let mut b = Bench::new();
    let (_, done) = b.world.put(publication("a", "x"));
    assert_eq!(done.warning, ReasonCode::NONE);
    assert!(!done.message_id.is_none());
    let options = PutOptions {
        warn_if_no_subscriptions: true,
        ..PutOptions::default()
    };
    let (_, done) = b.world.put(Put {
        options,
        ..publication("a", "x")
    });
    assert_eq!(done.warning, ReasonCode::NO_SUBS_MATCHED);
}

#[test]
fn inv_i1_a_publication_that_is_repeated_with_its_token_is_made_once() {
    let mut b = Bench::new();
    b.define(SUB, "S", &[("TOPICSTR", "a"), ("DEST", "Q1")]);
    let put = Put {
        token: Some(unit(9)),
        ..publication("a", "x")
    };
    let (_, first) = b.world.put(put.clone());
    b.world.crash();
    let (_, again) = b.world.put(put);
    assert_eq!(first.message_id, again.message_id);
    assert_eq!(b.texts("Q1"), ["x"]);
}

#[test]
fn what_is_no_topic_is_refused() {
    let mut b = Bench::new();
    for (topic, expected) in [
        ("", ReasonCode::TOPIC_STRING_ERROR),
        ("a\u{7}", ReasonCode::TOPIC_STRING_ERROR),
        (&"/".repeat(300), ReasonCode::TOPIC_STRING_ERROR),
    ] {
        assert_eq!(b.world.put_refused(publication(topic, "x")), expected);
    }
    let name = TopicName {
        object: "NONE".into(),
        string: "a".into(),
    };
    let put = Put {
        object: Object::Topic(name.clone()),
        ..put("Q1", "x")
    };
    assert_eq!(b.world.put_refused(put), ReasonCode::UNKNOWN_OBJECT_NAME);
    // A topic is open for output, and for nothing else.
    let options = OpenOptions {
        output: true,
        browse: true,
        ..OpenOptions::default()
    };
    let open = request::OpenTopic {
        name: topic("a"),
        options,
    };
    assert_eq!(b.world.refusal(C1, open), ReasonCode::OPTIONS_ERROR);
    let mut grouped = publication("a", "x");
    grouped.descriptor.message_flags = 8;
    assert_eq!(b.world.put_refused(grouped), ReasonCode::OPTIONS_ERROR);
}

#[test]
fn a_subscription_can_name_a_queue_elsewhere() {
    let mut b = Bench::new();
    b.define(ObjectKind::LocalQueue, "QM2", &[("USAGE", "XMITQ")]);
    let given = [("TOPICSTR", "a"), ("DEST", "THERE"), ("DESTQMGR", "QM2")];
    b.define(SUB, "S", &given);
    b.publish("a", "x");
    let (_, got) = b.world.get(get("QM2"));
    let (header, _) =
        ferrymq_types::TransmissionHeader::read(&got.message.header, b.world.now).unwrap();
    assert_eq!(header.remote_queue, "THERE");
    assert_eq!(header.remote_queue_manager, "QM2");
    assert!(got.message.descriptor.properties.get("mqps.Top").is_some());
}

#[test]
fn regression_a_topic_alias_publishes_behind_a_queue_manager_alias() {
    let mut b = Bench::new();
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    b.define(
        ObjectKind::AliasQueue,
        "NEWS",
        &[("TARGET", "T"), ("TARGTYPE", "TOPIC")],
    );
    b.define(ObjectKind::RemoteQueue, "HERE", &[("RQMNAME", "QM1")]);
    b.define(ObjectKind::RemoteQueue, "BLANK", &[]);
    b.define(ObjectKind::RemoteQueue, "AWAY", &[("RQMNAME", "QM2")]);
    let queue = b.subscribe(to("a")).destination;
    let at = |name| Put {
        object: Object::Named(ObjectName::parse("NEWS", name).unwrap()),
        ..put("NEWS", name)
    };
    b.world.put(at("HERE"));
    b.world.put(at("BLANK"));
    assert_eq!(
        b.world.put_refused(at("AWAY")),
        ReasonCode::UNKNOWN_REMOTE_Q_MGR
    );
    b.alter(ObjectKind::RemoteQueue, "HERE", &[("PUT", "DISABLED")]);
    assert_eq!(b.world.put_refused(at("HERE")), ReasonCode::PUT_INHIBITED);
    assert_eq!(b.texts(&queue), ["HERE", "BLANK"]);
}
