use ferrymq_types::{InternalProperty, MessageDescriptor, Persistence, Placement, PropertyValue};

use super::*;

const NOW: Timestamp = Timestamp::from_millis(5_000);

fn batch_message(length: usize) -> SenderFrame {
    SenderFrame::Message(Box::new(BatchMessage {
        batch: UnitOfWorkId::new([7; 16]),
        number: 9,
        routed: RoutedMessage {
            remote_queue: "Q".into(),
            remote_queue_manager: "QM2".into(),
            message: Message {
                descriptor: MessageDescriptor {
                    persistence: Persistence::Persistent,
                    channel_hops: 3,
                    put_queue_manager: QueueManagerName::new("QM1").ok(),
                    ..MessageDescriptor::default()
                },
                header: Bytes::new(),
                body: (0..length)
                    .map(|i| u8::try_from(i % 251).unwrap())
                    .collect(),
            },
        },
    }))
}

fn sender_to_wire(frame: SenderFrame, now: Timestamp) -> Vec<pb::RunRequest> {
    super::sender_to_wire(frame, now, &Packing::default())
}

#[test]
fn queue_names_cross_the_wire_in_the_form_that_older_partners_know() {
    let mut frame = batch_message(1);
    if let SenderFrame::Message(m) = &mut frame {
        m.routed.remote_queue = "order-events".into();
        m.routed.message.descriptor.reply_to_queue = "order-events".into();
    }
    let sent = format!("{:?}", sender_to_wire(frame, NOW));
    assert_eq!(sent.matches("order_events.90025F8E59BEBED3").count(), 2);
}

#[tokio::test]
async fn regression_a_long_destination_crosses_the_wire_in_full() {
    let mut frame = batch_message(1);
    if let SenderFrame::Message(m) = &mut frame {
        m.routed.remote_queue = "orders.notification-email-requests".into();
        m.routed.message.descriptor.reply_to_queue = "shop:replies".into();
    }
    let wire = sender_to_wire(frame.clone(), NOW).remove(0);
    let mut assembler = Assembler::default();
    assembler.packing.begin(MessageCompression::None, 1024);
    assert_eq!(assembler.receive(wire, NOW).await.unwrap(), Some(frame));
}

#[test]
fn internal_properties_travel_beside_full_ones_and_a_delivery_state_only_with_a_move() {
    let longest = PropertyValue::String("x".repeat(ferrymq_types::PROPERTIES_LENGTH_MAX - 1));
    let frame = |placement, has_state| {
        let mut frame = batch_message(1);
        if let SenderFrame::Message(m) = &mut frame {
            let d = &mut m.routed.message.descriptor;
            d.set_placement(placement);
            d.failure = (placement == Placement::Moving).then(Box::default);
            d.properties = d.properties.with("a", Some(longest.clone())).unwrap();
            d.properties.set_arrived(true);
            for key in [InternalProperty::Putter, InternalProperty::NamedDestination] {
                d.properties.set_internal(key, key.name().into());
            }
            if has_state {
                d.properties
                    .set_internal(InternalProperty::Delivery, "state".into());
            }
        }
        frame
    };
    for (placement, arrives) in [(Placement::Moving, true), (Placement::Free, false)] {
        let sent = sender_to_wire(frame(placement, true), NOW).remove(0);
        let received = Assembler::default().take(sent, NOW);
        assert_eq!(received, Ok(Some(frame(placement, arrives))));
    }
}

#[tokio::test]
async fn messages_of_any_length_cross_the_wire_whole_however_they_are_compressed() {
    let lengths = [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES + 17];
    for (length, compression) in lengths
        .into_iter()
        .flat_map(|length| MessageCompression::ALL.map(|c| (length, c)))
    {
        let frame = batch_message(length);
        let mut assembler = Assembler::default();
        assembler.packing.begin(compression, 1024 * 1024);
        let mut got = None;
        let frames = super::sender_to_wire(frame.clone(), NOW, &assembler.packing);
        let last = frames.len() - 1;
        for (i, wire) in frames.into_iter().enumerate() {
            got = assembler.receive(wire, NOW).await.unwrap();
            assert_eq!(got.is_some(), i == last);
        }
        assert_eq!(got, Some(frame), "{length}");
    }
}

#[test]
fn a_received_message_has_crossed_a_channel_whatever_its_sender_says() {
    let mut frame = batch_message(1);
    if let SenderFrame::Message(sent) = &mut frame {
        sent.routed.message.descriptor.channel_hops = 0;
    }
    let sent = sender_to_wire(frame, NOW).remove(0);
    let Ok(Some(SenderFrame::Message(received))) = Assembler::default().take(sent, NOW) else {
        panic!("no message");
    };
    assert_eq!(received.routed.message.descriptor.hops(), 1);
}

#[test]
fn sec_w1_announced_lengths_that_lie_are_refused() {
    let chunk = |n: usize| pb::RunRequest {
        frame: Some(Frame::Chunk(pb::Chunk {
            data: vec![0; n].into(),
        })),
    };
    let head = sender_to_wire(batch_message(CHUNK_BYTES + 10), NOW).swap_remove(0);
    let mut assembler = Assembler::default();
    assert_eq!(assembler.take(chunk(1), NOW), Err(FrameError::Chunks));
    assert_eq!(assembler.take(head.clone(), NOW), Ok(None));
    assert_eq!(
        assembler.take(head.clone(), NOW),
        Err(FrameError::Chunks),
        "no chunk came"
    );
    assert_eq!(
        assembler.take(chunk(11), NOW),
        Err(FrameError::Chunks),
        "one byte too many"
    );
    let mut endless = head;
    if let Some(Frame::Message(m)) = &mut endless.frame {
        m.following = u32::MAX;
    }
    assert!(matches!(
        Assembler::default().take(endless, NOW),
        Err(FrameError::TooLong(_))
    ));
    assert_eq!(
        Assembler::default().take(pb::RunRequest { frame: None }, NOW),
        Err(FrameError::Empty)
    );
}

#[test]
fn every_close_reason_crosses_the_wire() {
    for (reason, _) in CLOSE_REASONS {
        let close = Close::new(reason, "x");
        assert_eq!(close_from_wire(close_to_wire(close.clone())), Ok(close));
    }
    assert!(
        close_from_wire(pb::Close {
            reason: 0,
            text: String::new()
        })
        .is_err()
    );
    assert!(
        close_from_wire(pb::Close {
            reason: 99,
            text: String::new()
        })
        .is_err()
    );
}

#[test]
fn a_fast_message_crosses_the_wire_in_chunks() {
    let mut batch = batch_message(CHUNK_BYTES + 1);
    let frame = SenderFrame::Fast(Box::new(message_of(&mut batch).unwrap().clone()));
    let (mut assembler, sent) = (Assembler::default(), sender_to_wire(frame.clone(), NOW));
    assert!(matches!(sent[0].frame, Some(Frame::Fast(_))));
    let received = Vec::from_iter(sent.into_iter().map(|it| assembler.take(it, NOW)));
    assert_eq!(received, [Ok(None), Ok(Some(frame))]);
}

#[test]
fn a_refusal_travels_in_the_details_and_an_unknown_cause_blames_no_message() {
    let with = |cause| pb::RunResponse {
        frame: Some(pb::run_response::Frame::Close(close_to_wire(Close::new(
            CloseReason::BatchRefused,
            "x",
        )))),
        details: Some(pb::ReceiverDetails {
            fast_received: Some(0),
            is_fast_count_complete: false,
            last_committed: Some(7),
            refusal: Some(pb::BatchRefusal {
                cause,
                number: 8,
                reason: 2024,
            }),
        }),
    };
    for (sent, understood) in [(0, 0), (1, 1), (2, 2), (99, 0)] {
        let (frame, fast_received) = receiver_from_wire(with(sent)).unwrap();
        assert_eq!(receiver_to_wire(frame, fast_received), with(understood));
    }
}

#[test]
fn the_count_of_fast_messages_travels_in_the_details_of_the_answer_to_a_bind() {
    let accepted = pb::BindAccepted {
        queue_manager: "QM2".into(),
        queue_manager_id: vec![2; 16].into(),
        batch_window: 1,
        ..Default::default()
    };
    let wire = pb::RunResponse {
        frame: Some(pb::run_response::Frame::BindAccepted(accepted)),
        details: Some(pb::ReceiverDetails {
            fast_received: Some(3),
            is_fast_count_complete: true,
            ..Default::default()
        }),
    };
    let (frame, _) = receiver_from_wire(wire.clone()).unwrap();
    assert_eq!(receiver_to_wire(frame, None), wire);
}
