//! Messages from the peer.

use super::*;

fn producer(limits: Limits) -> Peer {
    let mut peer = Peer::with(limits, &open(65536));
    peer.attach(&attach_producer(0, target()));
    peer
}

fn put(peer: &mut Peer, id: u32) -> Receipt {
    only!(
        peer.send_with(&transfer(0, id, false, NULL), b"message"),
        Event::Received { receipt, .. }
    );
    receipt
}

fn failure(events: Vec<Event>) -> String {
    only!(
        events,
        Event::Detached {
            ending: LinkEnding::Failed(error),
            ..
        }
    );
    error.condition().to_owned()
}

#[test]
fn only_the_owner_accepts_and_neighbours_share_a_disposition() {
    let mut peer = producer(Limits::default());
    let receipts = [0, 1, 2, 3].map(|id| put(&mut peer, id));
    assert_eq!(peer.output(), b"");
    let outcomes = [
        Outcome::Accepted,
        Outcome::Accepted,
        Outcome::Rejected(None),
        Outcome::Accepted,
    ];
    for (receipt, outcome) in receipts.into_iter().zip(outcomes) {
        peer.settle(receipt, outcome);
    }
    let ranges = peer.frames().into_iter().map(|frame| {
        let Performative::Disposition(it) = frame else {
            panic!()
        };
        (it.first, it.last, it.state.unwrap().is_accepted())
    });
    assert_eq!(
        ranges.collect::<Vec<_>>(),
        [(0, Some(1), true), (2, None, false), (3, None, true)]
    );
}

#[test]
fn credit_returns_with_the_answers_also_to_presettled_messages() {
    let mut peer = producer(Limits {
        producer_credit: 2,
        ..Limits::default()
    });
    let presettled = list(0x14, [uint(0), uint(0), binary(b"t"), uint(0), YES]);
    only!(peer.send(&presettled), Event::Received { receipt, .. });
    let _unanswered = put(&mut peer, 1);
    peer.settle(receipt, Outcome::Accepted);
    only!(peer.frames(), Performative::Flow(flow));
    assert_eq!(
        (flow.delivery_count, flow.link_credit, flow.next_incoming_id),
        (Some(2), Some(1), Some(2))
    );
    let _unanswered = put(&mut peer, 2);
    assert_eq!(
        failure(peer.send(&transfer(0, 3, false, NULL))),
        "amqp:link:transfer-limit-exceeded"
    );
}

#[test]
fn frames_are_joined_and_an_aborted_delivery_is_dropped() {
    let mut peer = producer(Limits::default());
    assert_eq!(peer.send_with(&transfer(0, 0, true, NULL), b"lost"), []);
    assert_eq!(
        peer.send(&list(
            0x14,
            [uint(0), NULL, NULL, NULL, NULL, YES, NULL, NULL, NULL, YES]
        )),
        []
    );
    assert_eq!(peer.send_with(&transfer(0, 1, true, NULL), b"one "), []);
    only!(
        peer.send_with(&list(0x14, [uint(0)]), b"two"),
        Event::Received { payload, .. }
    );
    assert_eq!(payload, "one two");
}

#[test]
fn a_message_beyond_the_limit_ends_only_its_link() {
    let mut peer = producer(Limits::default());
    let part = vec![0; MESSAGE_SIZE_MAX as usize];
    assert_eq!(peer.send_with(&transfer(0, 0, true, NULL), &part), []);
    assert_eq!(
        failure(peer.send_with(&transfer(0, 0, true, NULL), b"x")),
        "amqp:link:message-size-exceeded"
    );
    assert_eq!(
        peer.send_with(&transfer(0, 0, false, NULL), b"still in flight"),
        []
    );
    assert_eq!(peer.send(&detach(0, true)), []);
    peer.attach(&attach_producer(0, target()));
    let _unanswered = put(&mut peer, 1);
}

#[test]
fn incomplete_messages_share_a_limit() {
    let mut peer = producer(Limits {
        incomplete_bytes_max: 10,
        ..Limits::default()
    });
    peer.attach(&attach_producer(1, target()));
    assert_eq!(peer.send_with(&transfer(0, 0, true, NULL), &[0; 6]), []);
    assert_eq!(
        failure(peer.send_with(&transfer(1, 1, true, NULL), &[0; 6])),
        "amqp:resource-limit-exceeded"
    );
    assert_eq!(peer.send_with(&transfer(0, 0, true, NULL), &[0; 4]), []);
}

#[test]
fn input_pauses_while_too_much_is_unanswered_and_the_peer_is_not_idle_then() {
    let mut peer = producer(Limits {
        unanswered_bytes_max: 5,
        frame_size_max: 512,
        ..Limits::default()
    });
    let receipt = put(&mut peer, 0);
    for id in 1..3 {
        assert!(peer.connection.wants_input());
        assert_eq!(peer.send_with(&transfer(0, id, false, NULL), &[0; 300]), []);
    }
    assert!(!peer.connection.wants_input());
    peer.connection.tick(peer.connection.deadline().unwrap());
    peer.settle(receipt, Outcome::Accepted);
    only!(peer.events(), Event::Received { .. });
}
