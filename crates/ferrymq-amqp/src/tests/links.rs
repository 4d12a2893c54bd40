//! Attaching and detaching, and what sources and targets mean.

use super::*;

const SELECTOR: u64 = 0x0000_468C_0000_0004;

fn source_with(durable: bool, filters: Vec<(&str, Value)>, capabilities: &[&str]) -> Value {
    let filters = filters.into_iter().map(|(key, value)| (symbol(key), value));
    let (durable, expiry) = if durable {
        (2, "never")
    } else {
        (0, "link-detach")
    };
    let filters = Value::Map(filters.collect());
    let (expiry, copy) = (symbol(expiry), symbol("copy"));
    list(
        0x28,
        [
            "T".into(),
            uint(durable),
            expiry,
            NULL,
            NO,
            NULL,
            copy,
            filters,
            NULL,
            NULL,
            symbols(capabilities),
        ],
    )
}

#[test]
fn addresses_name_a_kind_and_a_queue_manager() {
    use NodeKind::{Queue, TemporaryQueue, TemporaryTopic, Topic};
    let private = "TEMP/ferrymq-private-1";
    for prefix in ["", "topic://", "queue://", "queue:///"] {
        for hint in [None, Some(Queue), Some(Topic)] {
            let it = Address::parse(&format!("{prefix}{private}"), hint);
            assert_eq!((it.kind, &*it.name), (TemporaryTopic, private));
        }
    }
    for (text, hint, kind, name, queue_manager) in [
        ("A/B", None, Queue, "A/B", None),
        ("a/b", Some(Topic), Topic, "a/b", None),
        ("topic://a/b", Some(Queue), Topic, "a/b", None),
        ("queue://A", Some(TemporaryQueue), TemporaryQueue, "A", None),
        ("queue:///A", None, Queue, "A", None),
        ("topic://b?targetClient=1", None, Topic, "b", None),
        ("queue://QM2/A", Some(Topic), Queue, "A", Some("QM2")),
    ] {
        let it = Address::parse(text, hint);
        assert_eq!(
            (it.kind, &*it.name, it.queue_manager.as_deref()),
            (kind, name, queue_manager)
        );
    }
}

#[test]
fn copies_from_a_queue_are_browsed_and_copies_from_a_topic_are_not() {
    for (kind, is_browser) in [("queue", true), ("topic", false)] {
        let request =
            Peer::open().request(&attach_consumer(0, source_with(false, vec![], &[kind])));
        assert_eq!(request.terminus.is_browser, is_browser);
    }
}

#[test]
fn a_shared_durable_subscription_is_named_by_the_start_of_its_link_name() {
    let source = source_with(true, vec![], &["topic", "shared", "global"]);
    let request = Peer::open().request(&list(
        0x12,
        ["sub|global2".into(), uint(0), YES, NULL, NULL, source],
    ));
    let terminus = &request.terminus;
    assert!(terminus.is_durable && terminus.is_shared && terminus.is_global);
    assert_eq!(request.subscription_name(), "sub");
}

#[test]
fn only_applied_filters_are_echoed_under_the_keys_of_the_peer() {
    let filters = vec![
        ("mine", described(SELECTOR, "n = 1".into())),
        ("no-local", list(SELECTOR - 1, [])),
        ("unknown", described(77, "x".into())),
    ];
    let mut peer = Peer::open();
    only!(
        peer.send(&attach_consumer(0, source_with(false, filters, &["topic"]))),
        Event::AttachRequested(request)
    );
    assert_eq!(request.terminus.selector.as_deref(), Some("n = 1"));
    assert!(request.terminus.no_local);
    peer.accept(
        request.link,
        Terminus {
            no_local: false,
            ..request.terminus
        },
    );
    only!(peer.frames(), Performative::Attach(attach));
    let echoed: Vec<_> = attach.source.unwrap().filter.unwrap().into_iter().collect();
    assert_eq!(
        echoed,
        [("mine".into(), described(SELECTOR, "n = 1".into()))]
    );
}

#[test]
fn a_selector_that_is_no_string_is_refused() {
    let mut peer = Peer::open();
    let source = source_with(false, vec![("s", described(SELECTOR, uint(1)))], &["queue"]);
    assert_eq!(peer.send(&attach_consumer(0, source)), []);
    assert!(matches!(
        peer.frames()[..],
        [Performative::Attach(_), Performative::Detach(_)]
    ));
}

#[test]
fn a_lookup_is_answered_with_the_subscription_and_closed_by_the_owner() {
    let mut peer = Peer::open();
    only!(
        peer.send(&attach_consumer(0, NULL)),
        Event::AttachRequested(request)
    );
    assert_eq!(request.role, Role::Lookup);
    let (link, address) = (request.link, Some("T".to_owned()));
    peer.accept(
        link,
        Terminus {
            address,
            is_durable: true,
            ..Terminus::default()
        },
    );
    only!(peer.frames(), Performative::Attach(attach));
    assert_eq!(attach.source.unwrap().address.unwrap(), "T");
    let ending = LinkEnding::Closed(None);
    assert_eq!(
        peer.send(&detach(0, true)),
        [Event::Detached { link, ending }]
    );
    assert_eq!(peer.output(), b"");
    peer.command(Command::Detach { link, error: None });
    only!(peer.frames(), Performative::Detach(answer));
    assert!(answer.closed);
}

#[test]
fn a_dynamic_target_gets_its_address_from_the_owner_and_the_relay_has_none() {
    let mut peer = Peer::open();
    let dynamic = list(
        0x29,
        [NULL, NULL, NULL, NULL, YES, NULL, symbol("temporary-queue")],
    );
    only!(
        peer.send(&attach_producer(0, dynamic)),
        Event::AttachRequested(request)
    );
    assert!(request.terminus.is_dynamic);
    assert_eq!(request.terminus.kind, Some(NodeKind::TemporaryQueue));
    let address = Some("TMP.1".to_owned());
    peer.accept(
        request.link,
        Terminus {
            address,
            ..request.terminus
        },
    );
    assert!(format!("{:?}", peer.frames()[0]).contains("TMP.1"));
    assert_eq!(
        peer.request(&attach_producer(1, list(0x29, []))).terminus,
        Terminus::default()
    );
}

#[test]
fn regression_the_properties_of_a_dynamic_node_must_have_their_types() {
    for (key, value, is_valid) in [
        ("lifetime-policy", uint(7), false),
        ("lifetime-policy", list(0x24, []), false),
        ("lifetime-policy", described(0x2b, uint(7)), false),
        ("lifetime-policy", list(0x2b, []), true),
        ("lifetime-policy", list(0x2e, []), true),
        ("supported-dist-modes", "move".into(), false),
        ("supported-dist-modes", symbol("move"), true),
        ("supported-dist-modes", symbols(&["move", "copy"]), true),
        ("x-other", uint(7), true),
    ] {
        let properties = Value::Map([(symbol(key), value)].into_iter().collect());
        let node = |code| list(code, [NULL, NULL, NULL, NULL, YES, properties.clone()]);
        for attach in [
            attach_consumer(0, node(0x28)),
            attach_producer(0, node(0x29)),
        ] {
            let mut peer = Peer::open();
            let is_requested = matches!(peer.send(&attach)[..], [Event::AttachRequested(_)]);
            assert_eq!(is_requested, is_valid, "{attach:?}");
            if !is_valid {
                let Some(Performative::Detach(detach)) = peer.frames().pop() else {
                    panic!("{attach:?}")
                };
                assert_eq!(condition(detach.error), "amqp:invalid-field");
            }
        }
    }
}

#[test]
fn a_refused_link_is_attached_without_a_terminus_and_detached() {
    let mut peer = Peer::open();
    only!(
        peer.send(&attach_producer(0, target())),
        Event::AttachRequested(request)
    );
    let error = Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, "Q");
    assert!(error.description().starts_with("2085 "));
    peer.command(Command::Detach {
        link: request.link,
        error: Some(error),
    });
    let [Performative::Attach(attach), Performative::Detach(ours)] = &peer.frames()[..] else {
        panic!()
    };
    assert!(attach.target.is_none());
    assert_eq!(condition(ours.error.clone()), "amqp:not-found");
    assert_eq!(peer.send(&detach(0, true)), []);
}

#[test]
fn the_peer_may_reuse_a_handle_before_its_detach_is_answered() {
    let mut peer = Peer::open();
    let first = peer.attach(&attach_consumer(0, source()));
    peer.send(&detach(0, false));
    peer.request(&attach_consumer(0, source()));
    peer.command(Command::Detach {
        link: first,
        error: None,
    });
    let [Performative::Attach(attach), Performative::Detach(ours)] = &peer.frames()[..] else {
        panic!()
    };
    assert_eq!((attach.handle.0, ours.handle.0, ours.closed), (1, 0, false));
    peer.request(&attach_consumer(7, source()));
    only!(peer.frames(), Performative::Attach(attach));
    assert_eq!(attach.handle.0, 0);
}

#[test]
fn the_end_of_a_session_ends_its_links_and_late_commands_miss_its_successor() {
    let mut peer = Peer::open();
    let link = peer.consumer_with(1);
    let ending = LinkEnding::SessionEnded;
    assert_eq!(
        peer.send(&list(0x17, [])),
        [Event::Detached { link, ending }]
    );
    only!(peer.frames(), Performative::End(_));
    peer.send(&begin(10));
    peer.consumer_with(0);
    assert_eq!(
        peer.connection.command(send_command(link, 1, 1)),
        Err(CommandError::Unexpected)
    );
}

#[test]
fn too_many_links_end_the_connection() {
    let mut peer = Peer::with(
        Limits {
            links_max: 1,
            ..Limits::default()
        },
        &open(512),
    );
    peer.send(&attach_producer(0, target()));
    peer.send_on(1, &begin(10));
    only!(
        peer.send_on(1, &attach_producer(0, target())),
        Event::Closed(Ending::Fault(Fault::Limit(_)))
    );
}

#[test]
fn our_source_states_its_real_distribution_mode_and_timeout() {
    for (source, mode) in [
        (source(), "move"),
        (with(source(), 6, symbol("copy")), "copy"),
        (list(0x28, ["topic://T".into()]), "copy"),
    ] {
        let mut peer = Peer::open();
        peer.request(&attach_consumer(0, with(source, 3, uint(60))));
        only!(peer.frames(), Performative::Attach(attach));
        assert_eq!(
            (attach.initial_delivery_count, attach.unsettled),
            (Some(0), None)
        );
        let source = attach.source.unwrap();
        assert_eq!(
            Value::Symbol(source.distribution_mode.unwrap().into()),
            symbol(mode)
        );
        assert_eq!((source.timeout, source.dynamic_node_properties), (0, None));
    }
}

#[test]
fn an_incomplete_unsettled_map_is_refused() {
    let mut peer = Peer::open();
    assert_eq!(peer.send(&with(attach_consumer(0, source()), 8, YES)), []);
    let [Performative::Attach(_), Performative::Detach(ours)] = &peer.frames()[..] else {
        panic!()
    };
    assert_eq!(condition(ours.error.clone()), "amqp:not-implemented");
}

#[test]
fn only_a_selector_may_make_an_attach_long_and_it_counts_as_unanswered() {
    let long = "x".repeat(100_000);
    let filters = vec![("s", described(SELECTOR, long.as_str().into()))];
    let limits = Limits {
        unanswered_bytes_max: long.len(),
        ..Limits::default()
    };
    let mut peer = Peer::with(limits, &open(1_000_000));
    only!(
        peer.send(&attach_consumer(0, source_with(false, filters, &["queue"]))),
        Event::AttachRequested(request)
    );
    assert_eq!(
        peer.send(&attach_consumer(1, list(0x28, [long.into()]))),
        []
    );
    peer.command(Command::Detach {
        link: request.link,
        error: None,
    });
    only!(peer.events(), Event::Closed(Ending::Fault(Fault::Limit(_))));
}
