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
fn regression_a_message_beyond_the_limit_is_rejected_and_its_link_goes_on() {
    let mut peer = producer(Limits::default());
    let part = vec![0; MESSAGE_SIZE_MAX as usize];
    for kept in [part.len(), 0, 0] {
        assert_eq!(peer.send_with(&transfer(0, 0, true, NULL), &part), []);
        assert_eq!(peer.connection.incomplete_bytes(), kept);
    }
    assert_eq!(peer.send_with(&transfer(0, 0, false, NULL), b"end"), []);
    assert_eq!(peer.rejection(), "amqp:link:message-size-exceeded");
    let _unanswered = put(&mut peer, 1);
}

#[test]
fn the_owner_may_refuse_incomplete_messages_and_their_links_go_on() {
    let mut peer = producer(Limits::default());
    peer.send_with(&transfer(0, 0, true, NULL), b"start");
    peer.connection
        .refuse_incomplete(&Error::new("app:memory", ""));
    assert_eq!(peer.connection.incomplete_bytes(), 0);
    assert_eq!(peer.send_with(&transfer(0, 0, false, NULL), b"end"), []);
    assert_eq!(peer.rejection(), "app:memory");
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
    assert_eq!(peer.send_with(&transfer(1, 1, true, NULL), &[0; 6]), []);
    assert_eq!(peer.send(&transfer(1, 1, false, NULL)), []);
    assert_eq!(peer.rejection(), "amqp:resource-limit-exceeded");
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

#[test]
fn a_delivery_needs_an_id_and_a_tag_and_must_not_begin_inside_another() {
    for position in [1, 2] {
        let events =
            producer(Limits::default()).send(&with(transfer(0, 0, false, NULL), position, NULL));
        assert_eq!(failure(events), "amqp:invalid-field");
    }
    let mut peer = producer(Limits::default());
    peer.send(&transfer(0, 0, true, NULL));
    assert_eq!(
        failure(peer.send(&transfer(0, 1, false, NULL))),
        "amqp:not-allowed"
    );
    assert_eq!(peer.detach_condition(), "amqp:not-allowed");
    assert_eq!(peer.send(&transfer(0, 2, false, NULL)), []);
    assert_eq!(peer.output(), b"");
}

#[test]
fn a_delivery_is_presettled_if_any_of_its_frames_says_so() {
    for (first, last, is_presettled) in [(NULL, NULL, false), (YES, NULL, true), (NO, YES, true)] {
        let mut peer = producer(Limits::default());
        peer.send(&with(transfer(0, 0, true, NULL), 4, first));
        only!(
            peer.send(&with(transfer(0, 0, false, NULL), 4, last)),
            Event::Received { receipt, .. }
        );
        assert_eq!(receipt.is_presettled(), is_presettled);
    }
}

#[test]
fn a_resumed_delivery_is_ignored() {
    let mut peer = producer(Limits::default());
    assert_eq!(peer.send(&with(transfer(0, 0, true, NULL), 8, YES)), []);
    assert_eq!(peer.send(&transfer(0, 0, false, NULL)), []);
    assert_eq!(peer.output(), b"");
    let _unanswered = put(&mut peer, 1);
}

#[test]
fn a_presettled_producer_goes_on_after_a_passing_refusal_unless_the_message_is_durable() {
    let mut peer = producer(Limits::default());
    let presettled = |id| with(transfer(0, id, false, NULL), 4, YES);
    only!(peer.send(&presettled(1)), Event::Received { receipt, .. });
    let full = Error::from_reason(ReasonCode::Q_FULL, "Q");
    peer.settle(receipt, Outcome::Rejected(Some(full.clone())));
    assert_eq!(peer.events(), [Event::Discarded(full.clone())]);
    assert_eq!(peer.output(), b"");
    only!(
        peer.send_with(&presettled(2), &encode(&list(0x70, [YES]))),
        Event::Received { receipt, .. }
    );
    peer.settle(receipt, Outcome::Rejected(Some(full)));
    assert_eq!(failure(peer.events()), "amqp:resource-limit-exceeded");
}

#[test]
fn regression_a_presettled_message_that_is_too_long_detaches_its_producer_at_once() {
    let presettled = |more| with(transfer(0, 0, more, NULL), 4, YES);
    let mut peer = producer(Limits::default());
    let part = vec![0; MESSAGE_SIZE_MAX as usize];
    assert_eq!(peer.send_with(&presettled(true), &part), []);
    peer.send_with(&presettled(true), b"x");
    assert_eq!(peer.detach_condition(), "amqp:link:message-size-exceeded");
    assert_eq!(peer.connection.incomplete_bytes(), 0);
    for reason in [ReasonCode::DATA_LENGTH_ERROR, ReasonCode::MSG_TOO_BIG_FOR_Q] {
        let mut peer = producer(Limits::default());
        only!(
            peer.send(&presettled(false)),
            Event::Received { receipt, .. }
        );
        peer.settle(
            receipt,
            Outcome::Rejected(Some(Error::from_reason(reason, "Q"))),
        );
        assert_eq!(peer.detach_condition(), "amqp:link:message-size-exceeded");
    }
}

#[test]
fn regression_a_later_frame_must_not_contradict_the_first() {
    for (position, other) in [(2, binary(b"other")), (3, uint(1))] {
        let mut peer = producer(Limits::default());
        peer.send(&transfer(0, 0, true, NULL));
        let events = peer.send(&with(transfer(0, 0, false, NULL), position, other));
        assert_eq!(failure(events), "amqp:not-allowed");
    }
}

#[test]
fn a_routing_error_names_its_delivery_and_detaches_a_producer_that_cannot_hear_it() {
    let both = ["amqp:accepted:list", "amqp:rejected:list"];
    for (outcomes, settled, is_detached) in [
        (&both[..], NO, false),
        (&[], NO, false),
        (&both[..1], NO, true),
        (&both, YES, true),
    ] {
        // The longest tag and description still fit the smallest frame.
        let (mut peer, tag) = (Peer::with(Limits::default(), &open(512)), binary(&[7; 32]));
        peer.attach(&attach_listing(0, list(0x29, []), outcomes));
        let sent = with(
            with(transfer(0, 0, false, NULL), 2, tag.clone()),
            4,
            settled,
        );
        only!(peer.send(&sent), Event::Received { receipt, .. });
        let error = Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, &"Q".repeat(500));
        peer.settle(receipt, Outcome::Rejected(Some(error)));
        let error = if is_detached {
            only!(peer.events(), Event::Detached { .. });
            only!(peer.frames(), Performative::Detach(detach));
            detach.error
        } else {
            only!(vec![peer.answer()], DeliveryState::Rejected(rejected));
            rejected.error
        };
        assert_eq!(condition(error.clone()), "amqp:not-found");
        assert_eq!(error.unwrap().info.unwrap().get("delivery-tag"), Some(&tag));
    }
}
