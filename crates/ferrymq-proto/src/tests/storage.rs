use std::sync::Arc;

use ferrymq_types::{
    AccountReason, AccountingToken, ApplicationType, BatchInDoubt, ChannelName, CorrelationId,
    Death, DeathDetails, FailureRecord, Foreign, Intervention, JobFilter, JobOrder, JobProgress,
    JobState, MessageDescriptor, MessageId, MessageRow, MessageType, MoveExpiry, PastDeaths,
    Persistence, Priority, Properties, Property, PropertyValue, PurgeMark, QueueManagerId,
    QueueManagerName, QueueName, ReasonCode, Refusal, Rejection, Removal, ReportOptions, Sent,
    Subscriber, Timestamp, UndoState, UnitOfWorkId, UnitOfWorkOutcome,
};

use super::*;

fn message_row() -> MessageRow {
    MessageRow {
        descriptor: MessageDescriptor {
            report: ReportOptions::from_bits(0x0800_0000),
            expires_at: Some(Timestamp::from_millis(7)),
            feedback: 3,
            format: "MQSTR".into(),
            priority: Priority::MAX,
            persistence: Persistence::Persistent,
            message_id: MessageId::new([1; 24]),
            correlation_id: CorrelationId::new([2; 24]),
            reply_to_queue: "R".into(),
            reply_to_queue_manager: "QM2".into(),
            user_identifier: "ann".into(),
            put_application_name: "app".into(),
            put_time: Timestamp::from_millis(9),
            group_id: CorrelationId::new([3; 24]),
            message_sequence_number: 4,
            offset: 5,
            message_flags: 6,
            original_length: 70,
            accounting_token: AccountingToken::new([8; 32]),
            application_identity_data: "identity".into(),
            put_application_type: ApplicationType::UNIX,
            application_origin_data: "orig".into(),
            encoding: 273,
            coded_character_set_id: 500,
            message_type: MessageType::REQUEST,
            properties: Properties::new(vec![Property {
                name: "colour".into(),
                value: PropertyValue::String("red".into()),
            }])
            .unwrap(),
            channel_hops: 5,
            put_queue_manager: QueueManagerName::new("QM7").ok(),
            failure: Some(Box::new(FailureRecord {
                cycle_failed: 3,
                total_failed: 8,
                redrive_count: 1,
                hops: 2,
                current: Some(Death {
                    reason: ReasonCode::new(2362),
                    cause: "connection lost".into(),
                    cause_hash: u64::MAX,
                    queue_manager: QueueManagerName::new("QM1").unwrap(),
                    queue: QueueName::new("ORDERS").unwrap(),
                    sequence: Sequence::new(77),
                    failed: 3,
                    last_consumer: "billing (connection 4)".into(),
                    time: Timestamp::from_millis(99),
                    by: "queue manager QM1".into(),
                }),
                deaths: vec![PastDeaths {
                    queue: QueueName::new("ORDERS").unwrap(),
                    reason: ReasonCode::new(2362),
                    count: 2,
                    first: Timestamp::from_millis(11),
                    last: Timestamp::from_millis(99),
                    is_recent: true,
                }],
                deaths_left_out: 4,
                cycles: 2,
                poison_cycles: 1,
                quarantined: Some(Timestamp::from_millis(101)),
                faulted: true,
                sent: Some(Box::new(Sent {
                    job: 7,
                    from: QueueName::new("DLQ.ORDERS").unwrap(),
                    expires_at: Some(Timestamp::from_millis(102)),
                    before: FailureRecord {
                        cycles: 1,
                        ..FailureRecord::default()
                    },
                    undo: None,
                })),
                details: DeathDetails::default(),
                intervention: Some(Box::new({
                    let mut done = Intervention::new(Timestamp::from_millis(5), Some(6));
                    (done.replaced, done.restored) = (Some("-a\n+b".to_owned()), true);
                    done
                })),
                removed: Some(Box::new(Removal {
                    from: QueueName::new("ORDERS;POISON").unwrap(),
                    until: Timestamp::from_millis(103),
                    by: "rule OLD".into(),
                })),
            })),
        },
        header: Bytes::from_static(b"head"),
        body: BodyId::new(11),
        body_length: 3,
    }
}

#[test]
fn undo_state_and_details_are_stored_in_an_intervention() {
    let mut row = message_row();
    let record = row.descriptor.failure.as_mut().unwrap();
    record.sent.as_mut().unwrap().undo = Some(Box::new(undo_state()));
    record.details = DeathDetails {
        refusal: Some(Refusal {
            channel: ChannelName::new("TO.QM1").unwrap(),
            user: "partner".into(),
            is_returning_report: true,
        }),
        transmission_queue: Some(QueueName::new("BANK").unwrap()),
        subscriber: Some(Subscriber::new("prices".into(), "billing".into(), true)),
        foreign: Some(Foreign::new(false)),
        original_expiry: Some(Timestamp::from_millis(8)),
        undelivered: Some(Box::default()),
    };
    for has_intervention in [true, false] {
        let record = row.descriptor.failure.as_mut().unwrap();
        record.intervention.take_if(|_| !has_intervention);
        let bytes = row.to_stored();
        assert_eq!(MessageRow::from_stored(&bytes).as_ref(), Ok(&row));

        let stored = pb::MessageRow::decode(&*bytes).unwrap().failure.unwrap();
        let done = stored.intervention.unwrap();
        assert_eq!(
            (done.foreign_is_returnable, done.original_expiry),
            (Some(false), Some(8))
        );
        assert_eq!(done.time > 0, has_intervention);
        let before = stored.sent.unwrap().before.unwrap();
        assert_eq!(before.intervention.unwrap().undo.unwrap().sequence, 7);
    }
}

/// That of a held message.
fn undo_state() -> UndoState {
    UndoState {
        queue_manager: QueueManagerId::new([b'Q'; 16]),
        epoch: 2,
        sequence: Sequence::new(7),
        backout_count: 3,
        due: Some(Timestamp::from_millis(1_000)),
        failure: Some(Box::new(Rejection {
            reason: ReasonCode::Q_FULL,
            cause: "full".into(),
            consumer: "app".into(),
            is_accounted: true,
        })),
        is_held: true,
        header: Bytes::from_static(b"DLH"),
        format: "MQSTR".into(),
        encoding: 546,
        coded_character_set_id: 1208,
        channel_hops: 1,
        has_put_queue_manager: true,
    }
}

/// [`undo_state`] as release 0.2.0 stored it.
const PACKED_UNDO_STATE: &str = concat!(
    "\x01QQQQQQQQQQQQQQQQ",                 // version, queue manager id
    "\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x07", // epoch, sequence
    "\0\0\0\x03\0\0\0\0\0\0\x03\u{e8}",     // backout count, due time
    "\x01\0\0\0\0\x03DLH\0\0\0\x05MQSTR",   // held, death not derived, header, format
    "\0\0\x02\x22\0\0\x04\u{b8}\0\0\0\x01", // encoding, character set, hops
    "\x01\x01\0\0\x08\x05",                 // has a put queue manager, has a failure, reason
    "\0\0\0\x04full\0\0\0\x03app",          // cause, consumer
);

fn stored_sent(job: u32, before: pb::FailureRecord) -> Box<pb::Sent> {
    Box::new(pb::Sent {
        job,
        from: "DLQ".into(),
        expires_at: None,
        before: Some(Box::new(before)),
    })
}

#[test]
fn an_undo_state_is_taken_out_of_its_envelope() {
    let mut envelope = pb::FailureRecord::default();
    envelope.intervention.get_or_insert_default().operation = Some(9);
    envelope.removed.get_or_insert_default().by = PACKED_UNDO_STATE.to_owned();
    let mut before = pb::FailureRecord::default();
    before.intervention.get_or_insert_default().moved = Some(stored_sent(u32::MAX, envelope));

    let sent = Sent::load(stored_sent(0, before), "sent").unwrap();
    assert_eq!(sent.undo.as_deref(), Some(&undo_state()));
    let earlier = Intervention::new(Timestamp::ZERO, Some(9));
    assert_eq!(sent.before.intervention.as_deref(), Some(&earlier));
}

#[test]
fn a_death_that_was_derived_from_the_header_is_dropped() {
    for is_derived in [false, true] {
        let mut before: pb::FailureRecord = message_row().descriptor.failure.unwrap().store();
        let done = before.intervention.get_or_insert_default();
        done.undo.get_or_insert_default().is_death_derived = is_derived;
        let sent = Sent::load(stored_sent(0, before), "sent").unwrap();
        assert_eq!(sent.before.current.is_none(), is_derived);
    }
}

#[test]
fn the_mark_of_a_purge_is_stored_as_two_keywords() {
    for definition in [
        None,
        Some(vec![("MAXDEPTH".into(), AttributeValue::Number(9))]),
    ] {
        let row = QueueRow {
            definition,
            purge: Some(Box::new(PurgeMark {
                last: Sequence::new(7),
                who: "alice".into(),
            })),
            ..QueueRow::from_stored(&[0x0a, 1, b'Q']).unwrap()
        };
        let bytes = row.to_stored();
        let stored = pb::QueueRow::decode(&*bytes).unwrap().definition;
        assert!(stored.ends_with(&[
            attribute_to_stored("PURGETO", &AttributeValue::Number(7)),
            attribute_to_stored("PURGEBY", &AttributeValue::text("alice")),
        ]));
        assert_eq!(QueueRow::from_stored(&bytes), Ok(row));
    }
}

fn job() -> JobRow {
    let time = |n| Some(Timestamp::from_millis(n));
    JobRow {
        id: 7,
        state: JobState::Watching,
        order: JobOrder {
            from: QueueName::new("DLQ.A").unwrap(),
            to: QueueName::new("A").ok(),
            filter: JobFilter {
                message_id: Some(MessageId::new([1; 24])),
                correlation_id: Some(CorrelationId::new([2; 24])),
                origin: QueueName::new("B").ok(),
                reason: Some(ReasonCode::Q_FULL),
                cause_hash: Some(0),
                since: time(1),
                until: time(2),
                selector: "a = 1".into(),
            },
            limit: Some(5),
            rate: Some(6),
            canary: vec![1, 5, 25],
            gate: 20,
            expiry: MoveExpiry::Never,
            keeps_cycles: true,
            who: "ann".into(),
            why: "mended".into(),
        },
        progress: JobProgress {
            forwarded: 1,
            after: Sequence::new(8),
            last: Some(Sequence::new(9)),
            examined: 10,
            moved: 11,
            left: 12,
            reason: ReasonCode::TOO_MANY_DIED,
            consumed: 13,
            died: 14,
            gone: 15,
            undone: 16,
            stage: 1,
            before: [1, 2, 3],
            started: time(17),
            ended: time(18),
        },
        created: Timestamp::from_millis(19),
    }
}

fn one_of_each() -> Vec<WriteSet> {
    let queue = ObjectId::new(1);
    let sequence = Sequence::new(2);
    let channel = ChannelName::new("A.TO.B").unwrap();
    let uow = UnitOfWorkId::new([8; 16]);
    vec![
        WriteSet {
            position: Position::new(5),
            changes: vec![
                Change::SetQueue {
                    queue,
                    row: QueueRow {
                        name: QueueName::new("Q").unwrap(),
                        closed: true,
                        trigger_used: Some(Timestamp::from_millis(77)),
                        faulted: Some(Timestamp::from_millis(78)),
                        purge: None,
                        definition: None,
                    },
                },
                Change::SetBody {
                    id: BodyId::new(11),
                    body: Bytes::from_static(b"abc"),
                },
                Change::SetMessage {
                    queue,
                    sequence,
                    row: Box::new(message_row()),
                },
                Change::SetDeliveryCount {
                    queue,
                    sequence,
                    delivery: DeliveryCount {
                        count: 3,
                        due: Some(Timestamp::from_millis(4_711)),
                        rejection: Some(Box::new(Rejection {
                            reason: ReasonCode::MESSAGE_REJECTED,
                            cause: "no customer".to_owned(),
                            consumer: "billing".to_owned(),
                            is_accounted: true,
                        })),
                    },
                },
                Change::SetBody {
                    id: BodyId::new(12),
                    body: Bytes::new(),
                },
                Change::SetCounters {
                    sequence: Sequence::new(100),
                    body: BodyId::new(200),
                },
            ],
        },
        WriteSet {
            position: Position::new(6),
            changes: vec![
                Change::SetBody {
                    id: BodyId::new(13),
                    body: Bytes::from_static(b"defg"),
                },
                Change::DeleteMessage { queue, sequence },
                Change::DeleteBody {
                    id: BodyId::new(11),
                },
                Change::DeleteQueue { queue },
                Change::SetSender(Box::new(SenderRow {
                    channel: channel.clone(),
                    transmission_queue: queue,
                    generation: 2,
                    last_confirmed: 50,
                    last_batch: UnitOfWorkId::NONE,
                    in_doubt: vec![BatchInDoubt {
                        id: uow,
                        first_number: 51,
                        last_number: 53,
                        messages: vec![Sequence::new(4), Sequence::new(9)],
                    }],
                    partner: Some((
                        QueueManagerName::new("QM2").unwrap(),
                        QueueManagerId::new([4; 16]),
                    )),
                    start: 4,
                    reset_to: Some(5),
                })),
                Change::SetReceiver(Box::new(ReceiverRow {
                    channel: channel.clone(),
                    sender: QueueManagerId::new([5; 16]),
                    sender_name: QueueManagerName::new("QM3").unwrap(),
                    generation: 1,
                    last_committed: 7,
                    last_batch: uow,
                    reset_to: Some(9),
                })),
                Change::SetStanding(StandingRow {
                    channel: channel.clone(),
                    standing: Standing::Stopped,
                }),
                Change::SetStanding(StandingRow {
                    channel: channel.clone(),
                    standing: Standing::Started,
                }),
                Change::SetStanding(StandingRow {
                    channel: channel.clone(),
                    standing: Standing::Idle,
                }),
                Change::DeleteChannel { channel },
                Change::SetUnitOfWork(UnitOfWorkRow {
                    id: uow,
                    outcome: UnitOfWorkOutcome::BackedOut,
                    time: Timestamp::from_millis(1),
                    message_id: Some(MessageId::NONE),
                }),
                Change::DeleteUnitOfWork { id: uow },
                Change::SetAccount(Arc::new(AccountEntry {
                    operation: Some(6),
                    detail: "edited".to_owned(),
                    cause: "no stock".to_owned(),
                    correlation_id: CorrelationId::new([2; 24]),
                    number: 1,
                    message_id: MessageId::new([1; 24]),
                    from: QueueName::new("Q").unwrap(),
                    to: Some("DLQ@QM1".into()),
                    reason: AccountReason::DeadLettered(ReasonCode::new(2053)),
                    cause_hash: 99,
                    who: "A.TO.B".into(),
                    time: Timestamp::from_millis(2),
                })),
                Change::DeleteAccount { number: 1 },
                Change::SetJob(Box::new(job())),
                Change::DeleteJob { id: 7 },
                Change::SetSubscription(Box::new(SubscriptionRow {
                    number: 7,
                    id: CorrelationId::new([8; 24]),
                    object: None,
                    definition: vec![("TOPICSTR".to_owned(), AttributeValue::text("a/#"))],
                    managed_queue: Some(queue),
                    created: Timestamp::from_millis(3),
                })),
                Change::DeleteSubscription { number: 7 },
            ],
        },
    ]
}

fn sum(bytes: &[u8]) -> u64 {
    bytes.iter().map(|b| u64::from(*b)).sum()
}

#[test]
fn write_sets_come_back_as_they_were_and_name_their_bodies() {
    let sets = one_of_each();
    let packed = pack_write_sets(sets.iter(), sum);
    let (logged, bodies) = decode_logged_sets(&packed.batch).unwrap();
    let named = bodies.iter().map(|it| (it.length as usize, it.checksum));
    assert!(named.eq(bodies_of(&sets).map(|it| (it.len(), sum(it)))));
    assert_eq!(
        (&bodies, bodies[2].checksum),
        (&packed.bodies, sum(b"defg"))
    );

    let (mut rows, mut behind) = (Vec::new(), bodies_of(&sets));
    let mut complete = |change| match change {
        LoggedChange::Message(queue, sequence, encoded) => {
            let row = Box::new(MessageRow::from_stored(&encoded).unwrap());
            rows.push(encoded);
            Change::SetMessage {
                queue,
                sequence,
                row,
            }
        }
        LoggedChange::Other(Change::SetBody { id, body }, _) => {
            assert!(body.is_empty());
            let body = behind.next().unwrap().clone();
            Change::SetBody { id, body }
        }
        LoggedChange::Other(change, encoded) => {
            rows.extend(encoded);
            change
        }
    };
    let decoded = logged.into_iter().map(|(position, changes)| WriteSet {
        position,
        changes: changes.into_iter().map(&mut complete).collect(),
    });
    assert_eq!(Vec::from_iter(decoded), sets);
    assert!(
        packed
            .rows
            .into_iter()
            .map(|row| packed.batch.slice(row))
            .eq(rows)
    );
}

/// Numbers of every width, with 0 among them.
fn any_number(seed: &mut u64) -> u64 {
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    (*seed >> 1).checked_shr((*seed % 67) as u32).unwrap_or(0)
}

#[allow(clippy::cast_possible_truncation, reason = "random numbers")]
fn any_change(seed: &mut u64, others: &[Change]) -> Change {
    let (queue, number) = (ObjectId::new(any_number(seed)), any_number(seed));
    let (sequence, id) = (Sequence::new(number), BodyId::new(number));
    // Around the lengths at which a length needs a second and a third byte.
    let length = [0, 0, 16_200][(*seed % 3) as usize] + (*seed >> 8) as usize % 200;
    let bytes = Bytes::from(vec![(*seed >> 20) as u8 % 3; length]);
    match (*seed >> 32) % 7 {
        kind @ (0 | 1) => {
            let mut row = Box::new(message_row());
            if kind == 0 {
                row.descriptor = MessageDescriptor::default();
            }
            (row.header, row.body) = (bytes, id);
            row.descriptor.put_time = Timestamp::from_millis(any_number(seed));
            Change::SetMessage {
                queue,
                sequence,
                row,
            }
        }
        2 => Change::DeleteMessage { queue, sequence },
        3 => Change::SetBody { id, body: bytes },
        4 => Change::DeleteBody { id },
        _ => others[(*seed >> 40) as usize % others.len()].clone(),
    }
}

#[test]
fn a_packed_batch_is_what_protobuf_would_have_written() {
    use pb::change::Change::{SetAccount, SetMessage, SetUnitOfWork};
    let others: Vec<Change> = one_of_each().into_iter().flat_map(|s| s.changes).collect();
    for start in 1..=300_u64 {
        let seed = &mut start.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut sets = Vec::new();
        for _ in 0..start % 5 {
            let position = Position::new(any_number(seed));
            let changes = (0..*seed % 6).map(|_| any_change(seed, &others)).collect();
            sets.push(WriteSet { position, changes });
        }
        let (mut expected, mut rows) = (pb::WriteSetBatch::default(), Vec::new());
        for set in &sets {
            let changes = set.changes.iter().map(|change| {
                let change = change_to_stored(change, &sum);
                match &change {
                    SetMessage(pb::SetMessage { row, .. }) => {
                        let by_prost = pb::MessageRow::decode(&**row).unwrap().encode_to_vec();
                        rows.push(Bytes::from(by_prost));
                    }
                    SetUnitOfWork(row) | SetAccount(row) => rows.push(row.clone()),
                    _ => {}
                }
                let change = Some(change);
                pb::Change { change }
            });
            expected.write_sets.push(pb::WriteSet {
                position: set.position.get(),
                changes: changes.collect(),
            });
        }
        let packed = pack_write_sets(sets.iter(), sum);
        assert!(packed.batch == expected.encode_to_vec(), "seed {start}");
        let found = packed.rows.into_iter().map(|row| packed.batch.slice(row));
        assert!(found.eq(rows), "seed {start}");
        assert_eq!(decode_logged_sets(&packed.batch).unwrap().1, packed.bodies);
    }
}

#[test]
fn the_row_of_a_message_is_what_protobuf_would_have_written() {
    let whole = message_row();
    let mut extreme = whole.clone();
    extreme.descriptor.expires_at = Some(Timestamp::from_millis(0));
    extreme.descriptor.original_length = -1;
    extreme.descriptor.put_application_type = ApplicationType::new(i32::MIN);
    extreme.descriptor.feedback = u32::MAX;
    extreme.descriptor.put_time = Timestamp::from_millis(u64::MAX);
    extreme.descriptor.format = "x".repeat(20_000);
    let empty = MessageRow {
        descriptor: MessageDescriptor::default(),
        header: Bytes::new(),
        body: BodyId::new(0),
        body_length: 0,
    };
    for row in [whole, extreme, empty] {
        let stored = row.to_stored();
        let decoded = pb::MessageRow::decode(&*stored).unwrap();
        assert_eq!(decoded.encode_to_vec(), stored);
        assert_eq!(MessageRow::from_stored(&stored), Ok(row));
    }
}

#[test]
fn a_row_of_before_there_were_properties_has_none() {
    let row = message_row();
    let mut stored = pb::MessageRow::decode(&*row.to_stored()).unwrap();
    stored.properties.clear();
    let read = MessageRow::from_stored(&stored.encode_to_vec()).unwrap();
    assert!(read.descriptor.properties.is_empty());
    assert_eq!((read.body, read.header), (row.body, row.header));
}

#[test]
fn values_outside_their_range_are_refused() {
    let row = pb::MessageRow::decode(&*message_row().to_stored()).unwrap();
    let descriptor = row.descriptor.unwrap();
    let check = |change: fn(&mut pb::StoredDescriptor), field: &str| {
        let mut bad = descriptor.clone();
        change(&mut bad);
        let row = pb::MessageRow {
            descriptor: Some(bad),
            ..pb::MessageRow::default()
        };
        let error = MessageRow::from_stored(&row.encode_to_vec()).unwrap_err();
        assert!(error.to_string().contains(field), "{error}");
    };
    check(|d| d.priority = 10, "priority");
    check(|d| d.persistence = 0, "persistence");
    check(|d| d.message_type = 9, "message_type");
    check(
        |d| d.message_id = Bytes::from_static(b"short"),
        "message_id",
    );
    assert_eq!(
        MessageRow::from_stored(&[]),
        Err(FormatError::Missing("descriptor"))
    );
    assert!(matches!(
        QueueRow::from_stored(&[]),
        Err(FormatError::Name { .. })
    ));
    assert!(matches!(
        QueueRow::from_stored(&[0xff]),
        Err(FormatError::Protobuf(_))
    ));
}

#[test]
fn the_row_of_a_queue_that_was_written_before_triggers_reads_as_one_whose_trigger_is_unused() {
    // Field 1, the name `Q`; field 2, closed.
    assert_eq!(
        QueueRow::from_stored(&[0x0a, 1, b'Q', 0x10, 1]),
        Ok(QueueRow {
            name: QueueName::new("Q").unwrap(),
            closed: true,
            trigger_used: None,
            faulted: None,
            purge: None,
            definition: None,
        })
    );
}

#[test]
fn a_row_of_before_the_whole_context_was_kept_reads_without_it() {
    let mut row = pb::MessageRow::decode(&*message_row().to_stored()).unwrap();
    let d = row.descriptor.as_mut().unwrap();
    d.accounting_token.clear();
    d.application_identity_data.clear();
    d.put_application_type = 0;
    d.application_origin_data.clear();
    let older = row.encode_to_vec();
    let mut expected = message_row();
    expected.descriptor.accounting_token = AccountingToken::NONE;
    expected.descriptor.application_identity_data = String::new();
    expected.descriptor.put_application_type = ApplicationType::NO_CONTEXT;
    expected.descriptor.application_origin_data = String::new();
    assert_eq!(MessageRow::from_stored(&older), Ok(expected));
}

#[test]
fn rows_of_channels_from_before_resets_had_numbers_are_read() {
    let row = pb::SenderRow {
        channel: "A.B".into(),
        generation: 2,
        last_batch: Bytes::from_static(&[0; 16]),
        ..pb::SenderRow::default()
    };
    let row = SenderRow::load(row, "row").unwrap();
    assert_eq!((row.start, row.reset_to), (0, None));
    let row = pb::ReceiverRow {
        channel: "A.B".into(),
        sender: Bytes::from_static(&[1; 16]),
        sender_name: "QM1".into(),
        last_batch: Bytes::from_static(&[0; 16]),
        ..pb::ReceiverRow::default()
    };
    assert_eq!(ReceiverRow::load(row, "row").unwrap().reset_to, None);
}
