//! Messages to the peer.

use super::*;

fn credit(link: LinkId, credit: u32, drain: bool) -> Event {
    Event::CreditChanged {
        link,
        credit,
        drain,
    }
}

fn settled(link: LinkId, tag: u64, outcome: Outcome) -> Event {
    Event::Settled {
        link,
        tag,
        outcome,
        transaction: None,
        receipt: None,
    }
}

#[test]
fn credit_that_precedes_our_attach_is_reported_after_it() {
    let mut peer = Peer::open();
    only!(
        peer.send(&attach_consumer(1, source())),
        Event::AttachRequested(request)
    );
    assert_eq!(peer.send(&flow(10, 1, 5, false)), []);
    peer.accept(request.link, request.terminus);
    assert_eq!(peer.events(), [credit(request.link, 5, false)]);
}

#[test]
fn messages_in_flight_count_against_new_credit() {
    let mut peer = Peer::open();
    let link = peer.consumer_with(3);
    assert_eq!(peer.send(&flow(10, 1, 4, false)), [credit(link, 1, false)]);
    assert_eq!(peer.send(&flow(10, 1, 2, false)), [credit(link, 0, false)]);
    assert_eq!(
        peer.connection.command(send_command(link, 1, 1)),
        Err(CommandError::NoCredit)
    );
}

#[test]
fn a_drain_ends_when_the_owner_has_nothing_or_the_credit_is_used() {
    for given in [1, 5] {
        let mut peer = Peer::open();
        let link = peer.consumer_with(0);
        assert_eq!(
            peer.send(&flow(10, 1, given, true)),
            [credit(link, given, true)]
        );
        peer.command(send_command(link, 1, 1));
        peer.command(Command::Drained(link));
        let [Performative::Transfer(_), Performative::Flow(flow)] = &peer.frames()[..] else {
            panic!()
        };
        assert_eq!(
            (flow.delivery_count, flow.link_credit, flow.drain),
            (Some(given), Some(0), true)
        );
    }
}

#[test]
fn an_echo_is_answered_for_a_link_and_for_a_session() {
    let mut peer = Peer::open();
    peer.consumer_with(0);
    for (handle, credit) in [(uint(1), Some(10)), (NULL, None)] {
        peer.send(&list(
            0x13,
            [
                uint(0),
                uint(9),
                uint(0),
                uint(9),
                handle,
                NULL,
                NULL,
                NULL,
                NO,
                YES,
            ],
        ));
        only!(peer.frames(), Performative::Flow(flow));
        assert_eq!(flow.link_credit, credit);
    }
}

#[test]
fn a_message_is_cut_to_the_frame_size_of_the_peer() {
    for (frame_size, size) in (470..490)
        .map(|size| (512, size))
        .chain([(512, 5000), (20_000, 90_000)])
    {
        let mut peer = Peer::with(Limits::default(), &open(frame_size));
        let link = peer.consumer_with(0);
        let body: Bytes = (0..=u8::MAX).cycle().take(size).collect();
        let payload = Payload([
            body.slice(..9),
            body.slice(9..size - 9),
            body.slice(size - 9..),
        ]);
        peer.command(Command::Send {
            link,
            tag: 1,
            payload,
        });
        let mut joined = Vec::new();
        for (performative, payload, length) in peer.whole_frames() {
            let Performative::Transfer(transfer) = performative else {
                panic!()
            };
            joined.extend(payload);
            assert!(length <= frame_size as usize);
            assert_eq!(transfer.more, joined.len() < size);
        }
        assert_eq!(joined, body);
    }
}

#[test]
fn a_closed_window_holds_back_frames_and_the_end_of_a_drain() {
    let mut peer = Peer::with(Limits::default(), &open(512));
    let link = peer.consumer_with(0);
    peer.send(&flow(1, 1, 5, true));
    peer.command(send_command(link, 1, 600));
    only!(peer.frames(), Performative::Transfer(_));
    assert_eq!(peer.connection.credit(link), 0);
    assert_eq!(
        peer.connection.command(Command::Drained(link)),
        Err(CommandError::NoCredit)
    );
    assert_eq!(
        peer.send(&list(0x13, [uint(1), uint(9), uint(0), uint(9)])),
        [credit(link, 4, true)]
    );
    only!(peer.frames(), Performative::Transfer(_));
}

#[test]
fn output_that_is_not_taken_suspends_credit() {
    let mut peer = Peer::with(
        Limits {
            output_bytes_max: 1000,
            ..Limits::default()
        },
        &open(65536),
    );
    let link = peer.consumer_with(0);
    peer.command(send_command(link, 1, 1000));
    peer.command(send_command(link, 2, 1000));
    assert_eq!(
        peer.connection.command(send_command(link, 3, 1)),
        Err(CommandError::NoCredit)
    );
    assert_eq!(peer.frames().len(), 2);
    assert_eq!(peer.events(), [credit(link, 8, false)]);
}

#[test]
fn unsettled_deliveries_suspend_credit() {
    let mut peer = Peer::with(
        Limits {
            unsettled_max: 2,
            ..Limits::default()
        },
        &open(512),
    );
    let link = peer.consumer_with(2);
    assert_eq!(peer.connection.credit(link), 0);
    let events = peer.send(&disposition(0, 0, true, accepted()));
    assert_eq!(
        events,
        [
            settled(link, 100, Outcome::Accepted),
            credit(link, 1, false)
        ]
    );
}

#[test]
fn every_outcome_is_reported_once_for_each_delivery_of_its_range() {
    let modified = |failed, undeliverable_here| Outcome::Modified {
        failed,
        undeliverable_here,
    };
    let error = list(0x1d, [symbol("amqp:decode-error"), "why".into()]);
    for (state, outcome) in [
        (accepted(), Outcome::Accepted),
        (
            list(0x25, [error]),
            Outcome::Rejected(Some(Error::new("amqp:decode-error", "why"))),
        ),
        (list(0x26, []), Outcome::Released),
        (list(0x27, [NO, YES]), modified(false, true)),
        (NULL, modified(true, false)),
    ] {
        let mut peer = Peer::open();
        let link = peer.consumer_with(3);
        // The range wraps around.
        let range = disposition(u32::MAX - 5, 1, true, state);
        assert_eq!(
            peer.send(&range),
            [100, 101].map(|tag| settled(link, tag, outcome.clone()))
        );
        assert_eq!(peer.send(&range), []);
    }
}

#[test]
fn a_confirmation_for_go_amqp_does_not_repeat_its_error() {
    let mut peer = Peer::open();
    peer.consumer_with(1);
    let rejected = list(0x25, [list(0x1d, [symbol("app:bad")])]);
    only!(
        peer.send(&disposition(0, 0, false, rejected)),
        Event::Settled {
            outcome,
            receipt: Some(receipt),
            ..
        }
    );
    assert_eq!(peer.output(), b"");
    peer.settle(receipt, outcome);
    assert!(matches!(peer.answer(), DeliveryState::Rejected(it) if it.error.is_none()));
}

#[test]
fn outcomes_after_a_detach_are_ignored() {
    let mut peer = Peer::open();
    peer.consumer_with(2);
    only!(peer.send(&detach(1, true)), Event::Detached { .. });
    assert_eq!(peer.send(&disposition(0, 1, true, list(0x26, []))), []);
}

#[test]
fn a_presettled_consumer_gets_settled_messages_up_to_its_size_limit() {
    let mut peer = Peer::open();
    let (settled, size) = (Value::Ubyte(1), Value::Ulong(5));
    let link = peer.attach(&list(
        0x12,
        [
            "c".into(),
            uint(1),
            YES,
            settled,
            NULL,
            source(),
            NULL,
            NULL,
            NULL,
            NULL,
            size,
        ],
    ));
    peer.send(&flow(10, 1, 1, false));
    assert_eq!(
        peer.connection.command(send_command(link, 1, 6)),
        Err(CommandError::MessageTooLong)
    );
    peer.command(send_command(link, 1, 5));
    only!(peer.frames(), Performative::Transfer(transfer));
    assert_eq!(transfer.settled, Some(true));
    assert_eq!(peer.send(&disposition(0, 0, true, accepted())), []);
}

#[test]
fn each_delivery_has_its_own_id_and_tag_and_no_state() {
    let mut peer = Peer::open();
    let link = peer.consumer_with(0);
    for id in 0..2 {
        peer.command(send_command(link, id.into(), 1));
        only!(peer.frames(), Performative::Transfer(it));
        assert_eq!(
            (it.delivery_id, it.message_format, it.settled),
            (Some(id), Some(0), Some(false))
        );
        assert_eq!(
            it.delivery_tag.unwrap().as_slice(),
            u64::from(id).to_be_bytes()
        );
        assert!(it.state.is_none() && !it.resume);
    }
    // Without a delivery count, credit counts from our attach.
    assert_eq!(
        peer.send(&with(flow(9, 1, 5, false), 5, NULL)),
        [credit(link, 3, false)]
    );
}

#[test]
fn a_probe_needs_no_credit_and_counts_against_the_next() {
    let mut peer = Peer::open();
    let link = peer.consumer_with(10);
    peer.command(Command::Probe {
        link,
        tag: 1,
        payload: None,
    });
    assert_eq!(
        peer.send(&flow(1000, 1, u32::MAX, false)),
        [credit(link, 0, false)]
    );
    assert_eq!(
        peer.send(&flow(1000, 1, 12, false)),
        [credit(link, 1, false)]
    );
}
