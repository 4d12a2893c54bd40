//! Channels, handles, and errors that end a session.

use super::*;

const FRAMING_ERROR: &str = "amqp:connection:framing-error";

fn close_condition(peer: &mut Peer) -> String {
    let Some(Performative::Close(close)) = peer.frames().pop() else {
        panic!()
    };
    peer.connection
        .tick(NOW.saturating_add(Duration::from_secs(3600)));
    assert_eq!(peer.send_on(1, &begin(1)), []);
    assert_eq!(peer.output(), b"");
    condition(close.error)
}

#[test]
fn open_must_be_on_channel_0() {
    let mut peer = Peer::new(Limits::default());
    peer.bytes(AMQP);
    peer.command(Command::Authenticate(Verdict::Accepted));
    peer.output();
    only!(peer.send_on(1, &open(512)), Event::Closed(_));
    assert_eq!(close_condition(&mut peer), FRAMING_ERROR);
}

#[test]
fn a_channel_beyond_either_limit_is_a_framing_error() {
    for (sessions_max, channel_max) in [(3, 9), (9, 2)] {
        let limits = Limits {
            sessions_max,
            ..Limits::default()
        };
        let mut peer = Peer::with(limits, &with(open(512), 3, Value::Ushort(channel_max)));
        assert_eq!(peer.bytes(&[0, 0, 0, 8, 2, 0, 0, 2]), []);
        peer.send_on(2, &begin(1));
        only!(peer.frames(), Performative::Begin(answer));
        assert_eq!(answer.remote_channel, Some(2));
        peer.send_on(3, &begin(1));
        assert_eq!(close_condition(&mut peer), FRAMING_ERROR);
    }
}

#[test]
fn a_handle_that_is_in_use_or_beyond_either_limit_closes_the_connection() {
    let beyond = Limits::default().links_max;
    for (performative, condition) in [
        (attach_producer(0, target()), "amqp:session:handle-in-use"),
        (attach_producer(1, target()), "amqp:resource-limit-exceeded"),
        (attach_producer(beyond, target()), FRAMING_ERROR),
        (detach(beyond, true), FRAMING_ERROR),
    ] {
        let mut peer = Peer::open();
        peer.send_on(1, &with(begin(1), 4, uint(0)));
        peer.send_on(1, &attach_producer(0, target()));
        peer.send_on(1, &performative);
        assert_eq!(close_condition(&mut peer), condition);
    }
}

#[test]
fn an_unattached_handle_ends_only_its_session_which_discards_until_the_peer_ends_it() {
    for performative in [
        flow(1, 5, 1, false),
        detach(5, true),
        transfer(5, 0, false, NULL),
    ] {
        let mut peer = Peer::open();
        peer.consumer_with(1);
        only!(
            peer.send(&performative),
            Event::Detached {
                ending: LinkEnding::Failed(_),
                ..
            }
        );
        only!(peer.frames(), Performative::End(end));
        assert_eq!(condition(end.error), "amqp:session:unattached-handle");
        for late in [
            performative,
            attach_producer(0, target()),
            disposition(0, 0, true, accepted()),
            list(0x17, []),
        ] {
            assert_eq!(peer.send(&late), []);
        }
        assert_eq!(peer.output(), b"");
        peer.send(&begin(10));
        peer.consumer_with(1);
    }
}

#[test]
fn a_session_flow_follows_the_transfer_id_of_the_peer_and_has_no_link_state() {
    let mut peer = Peer::open();
    peer.send(&with(
        list(0x13, [uint(0), uint(9), uint(7), uint(9)]),
        9,
        YES,
    ));
    only!(peer.frames(), Performative::Flow(it));
    assert_eq!(it.next_incoming_id, Some(7));
    assert_eq!([it.delivery_count, it.link_credit, it.available], [None; 3]);
    assert!(it.handle.is_none() && it.properties.is_none() && !it.drain);
}
