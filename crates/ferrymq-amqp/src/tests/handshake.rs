//! Protocol headers, SASL, open, close and deadlines.

use super::*;

fn after_sasl_init(mechanism: &str, response: &[u8]) -> (Peer, Vec<Event>) {
    let mut peer = Peer::new(Limits::default());
    peer.bytes(SASL);
    assert!(peer.output().starts_with(SASL));
    let init = list(0x41, [symbol(mechanism), binary(response)]);
    let events = peer.bytes(&frame(1, &encode(&init)));
    (peer, events)
}

fn password() -> Credentials {
    Credentials::Password {
        user: "app".to_owned(),
        password: "secret".to_owned(),
    }
}

fn at(seconds: u64) -> Timestamp {
    NOW.saturating_add(Duration::from_secs(seconds))
}

#[test]
fn another_protocol_is_named_and_answered_with_our_header() {
    for (bytes, protocol) in [
        (b"AMQP\0\0\x09\x01", Protocol::OldAmqp),
        (b"AMQP\x01\x01\0\x0a", Protocol::OldAmqp),
        (b"GET / HT", Protocol::Http),
        (b"PRI * HT", Protocol::Http),
        (b"\x16\x03\x01\x02\0\x01\0\x01", Protocol::Tls),
        (b"CONNECT\n", Protocol::Unknown(*b"CONNECT\n")),
    ] {
        let mut peer = Peer::new(Limits::default());
        let ending = Ending::Fault(Fault::WrongProtocol(protocol));
        assert_eq!(peer.bytes(bytes), [Event::Closed(ending)]);
        assert_eq!(peer.output(), SASL);
        assert!(!peer.connection.wants_input());
    }
}

#[test]
fn each_mechanism_gives_its_credentials() {
    // Longer than the 512 bytes that the standard allows a SASL frame.
    let token = "t".repeat(2000);
    let bearer = format!("user=app\x01auth=Bearer {token}\x01\x01");
    let user = "app".to_owned();
    for (mechanism, response, credentials) in [
        ("PLAIN", "\0app\0secret", password()),
        ("PLAIN", "app\0app\0secret", password()),
        ("XOAUTH2", &bearer, Credentials::Token { user, token }),
        ("ANONYMOUS", "trace", Credentials::Anonymous),
        ("EXTERNAL", "", Credentials::External),
    ] {
        let (_, events) = after_sasl_init(mechanism, response.as_bytes());
        assert!(!format!("{events:?}").contains("secret"));
        assert_eq!(events, [Event::AuthenticationRequested(credentials)]);
    }
}

#[test]
fn a_missing_initial_response_is_asked_for() {
    let (mut peer, events) = after_sasl_init("PLAIN", b"");
    assert_eq!(events, []);
    assert_eq!(peer.output(), frame(1, &encode(&list(0x42, [binary(b"")]))));
    let response = frame(1, &encode(&list(0x43, [binary(b"\0app\0secret")])));
    assert_eq!(
        peer.bytes(&response),
        [Event::AuthenticationRequested(password())]
    );
}

#[test]
fn an_unoffered_mechanism_or_an_invalid_response_ends_the_connection() {
    for (mechanism, response) in [
        ("GSSAPI", "x"),
        ("PLAIN", "app"),
        ("PLAIN", "root\0app\0secret"),
    ] {
        let (_, events) = after_sasl_init(mechanism, response.as_bytes());
        only!(events, Event::Closed(Ending::Fault(Fault::Violation(_))));
    }
}

#[test]
fn nothing_that_follows_the_credentials_is_handled_before_the_verdict() {
    for (verdict, code) in [
        (Verdict::Accepted, 0),
        (Verdict::Refused, 1),
        (Verdict::Unavailable, 4),
    ] {
        let (mut peer, _) = after_sasl_init("ANONYMOUS", b"");
        assert_eq!(
            peer.bytes(&[AMQP, &frame(0, &encode(&open(512)))].concat()),
            []
        );
        assert_eq!(
            peer.connection.command(open_command()),
            Err(CommandError::Unexpected)
        );
        peer.command(Command::Authenticate(verdict));
        assert_eq!(
            peer.output(),
            frame(1, &encode(&list(0x44, [Value::Ubyte(code)])))
        );
        if verdict == Verdict::Accepted {
            only!(peer.events(), Event::OpenRequested(_));
        } else {
            assert_eq!(peer.events(), [Event::Closed(Ending::NotAuthenticated)]);
        }
    }
}

#[test]
fn a_peer_without_sasl_needs_a_verdict_too() {
    let mut peer = Peer::new(Limits::default());
    assert_eq!(
        peer.bytes(AMQP),
        [Event::AuthenticationRequested(Credentials::Absent)]
    );
    peer.output();
    peer.command(Command::Authenticate(Verdict::Refused));
    let [Performative::Open(_), Performative::Close(close)] = &peer.frames()[..] else {
        panic!()
    };
    assert_eq!(condition(close.error.clone()), "amqp:unauthorized-access");
}

#[test]
fn open_offers_the_jms_capabilities_and_lists_other_servers() {
    let mut peer = Peer::opening(Limits::default(), &open(65536));
    let failover = vec![Endpoint::new("node2", 5671)];
    peer.command(Command::Open {
        container_id: "QM1".to_owned(),
        failover,
    });
    only!(peer.frames(), Performative::Open(open));
    assert_eq!(open.offered_capabilities.unwrap().len(), 4);
    assert_eq!(open.idle_time_out, Some(30_000));
    let properties = open.properties.unwrap();
    let Some(Value::List(servers)) = properties.get("failover-server-list") else {
        panic!()
    };
    let [Value::Map(server)] = &servers[..] else {
        panic!()
    };
    assert_eq!(server.get(&symbol("network-host")), Some(&"node2".into()));
}

#[test]
fn a_refused_connection_is_opened_with_a_warning_and_closed_with_its_error() {
    for (error, key) in [
        (
            Error::redirect(&Endpoint::new("node2", 5671), "standby"),
            "network-host",
        ),
        (Error::container_id_in_use("in use"), "invalid-field"),
    ] {
        let mut peer = Peer::opening(Limits::default(), &open(512));
        peer.command(Command::Close(Some(error.clone())));
        let [Performative::Open(open), Performative::Close(close)] = &peer.frames()[..] else {
            panic!()
        };
        let properties = open.properties.as_ref().unwrap();
        assert!(properties.contains_key("amqp:connection-establishment-failed"));
        assert_eq!(condition(close.error.clone()), error.condition());
        assert!(close.error.clone().unwrap().info.unwrap().contains_key(key));
    }
}

#[test]
fn proton_gets_no_open_before_a_refusal_that_asks_it_to_try_again() {
    for (channel_max, condition, frames) in [
        (32767, "amqp:connection:forced", 1),
        (32767, "amqp:unauthorized-access", 2),
        (65535, "amqp:connection:forced", 2),
    ] {
        let open = with(open(512), 3, Value::Ushort(channel_max));
        let mut peer = Peer::opening(Limits::default(), &open);
        peer.command(Command::Close(Some(Error::new(condition, "refused"))));
        let sent = peer.frames();
        assert_eq!(sent.len(), frames);
        assert!(matches!(sent.last(), Some(Performative::Close(_))));
    }
}

#[test]
fn a_close_is_answered_by_the_owner() {
    let mut peer = Peer::open();
    assert_eq!(peer.send(&list(0x18, [])), [Event::CloseRequested(None)]);
    assert_eq!(peer.output(), b"");
    peer.command(Command::Close(None));
    only!(peer.frames(), Performative::Close(_));
    assert_eq!(peer.events(), [Event::Closed(Ending::Closed)]);
    assert_eq!(peer.connection.deadline(), None);
}

#[test]
fn frames_before_the_end_of_input_are_handled() {
    let mut peer = Peer::open();
    peer.connection
        .receive(NOW, &frame(0, &encode(&attach_producer(0, target()))));
    peer.connection.receive_end();
    assert!(matches!(
        peer.events()[..],
        [Event::AttachRequested(_), Event::Closed(Ending::Lost)]
    ));
}

#[test]
fn a_slow_handshake_is_not_prolonged_by_input() {
    let mut peer = Peer::new(Limits::default());
    peer.connection.receive(at(9), SASL);
    assert_eq!(peer.events(), []);
    assert_eq!(peer.connection.deadline(), Some(at(10)));
    peer.connection.tick(at(10));
    assert_eq!(
        peer.events(),
        [Event::Closed(Ending::Fault(Fault::HandshakeTimeout))]
    );
}

#[test]
fn after_sasl_the_peer_has_ten_minutes_to_open() {
    let (mut peer, _) = after_sasl_init("ANONYMOUS", b"");
    let accept = Command::Authenticate(Verdict::Accepted);
    assert_eq!(peer.connection.command(accept), Ok(()));
    assert_eq!(peer.connection.deadline(), Some(at(600)));
}

#[test]
fn heartbeats_are_sent_and_a_silent_peer_is_given_up() {
    let open = list(0x10, ["client".into(), NULL, NULL, NULL, uint(80_000)]);
    let mut peer = Peer::with(Limits::default(), &open);
    peer.connection.receive(at(5), &frame(0, &[]));
    assert_eq!(peer.events(), []);
    assert_eq!(peer.connection.deadline(), Some(at(40)));
    peer.connection.tick(at(40));
    assert_eq!(peer.connection.poll_output(at(40)).unwrap(), frame(0, &[]));
    assert_eq!(peer.connection.deadline(), Some(at(65)));
    peer.connection.tick(at(65));
    assert_eq!(
        peer.events(),
        [Event::Closed(Ending::Fault(Fault::IdleTimeout))]
    );
}

#[test]
fn a_connection_is_small() {
    assert!(size_of::<Connection>() <= 640);
}
