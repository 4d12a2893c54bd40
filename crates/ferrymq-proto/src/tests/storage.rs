use std::sync::Arc;

use ferrymq_types::{
    AccountingToken, ApplicationType, CorrelationId, Death, FailureRecord, JobFilter, JobOrder,
    JobProgress, JobState, MessageDescriptor, MessageId, MessageType, MoveExpiry, PastDeaths,
    Persistence, Priority, Properties, Property, PropertyValue, QueueManagerId, Rejection, Removal,
    ReportOptions, Sent, UnitOfWorkId,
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
                })),
                intervention: Some(Box::new({
                    let mut done =
                        ferrymq_types::Intervention::new(Timestamp::from_millis(5), Some(6));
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
fn undo_state_and_a_refusal_return_as_stored() {
    let mut state = Box::<ferrymq_types::UndoState>::default();
    state.queue_manager = QueueManagerId::new([1; 16]);
    (state.epoch, state.sequence, state.backout_count) = (2, Sequence::new(3), 4);
    state.due = Some(Timestamp::from_millis(5));
    state.failure = Some(Box::new(Rejection {
        reason: ReasonCode::Q_FULL,
        cause: "db down".into(),
        consumer: "billing".into(),
        is_accounted: true,
    }));
    (state.is_held, state.is_death_derived) = (true, true);
    (state.header, state.format) = (Bytes::from_static(b"\xff\0"), "MQDEAD".into());
    (state.encoding, state.coded_character_set_id) = (6, 7);
    (state.channel_hops, state.has_put_queue_manager) = (8, true);
    let mut row = message_row();
    let record = row.descriptor.failure.as_mut().unwrap();
    let done = record.intervention.as_mut().unwrap();
    let channel = ChannelName::new("TO.QM1").unwrap();
    let refusal = ferrymq_types::Refusal::new(channel, "partner".into());
    done.refusal.insert(refusal).is_returning_report = true;
    done.undo = Some(state);
    done.transmission_queue = Some(QueueName::new("BANK").unwrap());

    let stored = row.to_stored();
    assert_eq!(MessageRow::from_stored(&stored), Ok(row));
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
    let encoded = encode_write_sets(&sets, sum);
    let (logged, _) = decode_logged_sets(&encoded.batch).unwrap();
    let rows: Vec<_> = logged
        .into_iter()
        .flat_map(|(_, changes)| changes)
        .filter_map(|change| match change {
            LoggedChange::Message(_, _, row) => Some(row),
            LoggedChange::Other(_, row) => row,
        })
        .collect();
    assert_eq!(rows, encoded.rows);
    let (mut decoded, bodies) = decode_write_sets(&encoded.batch).unwrap();
    let named: Vec<NamedBody> = encoded
        .bodies
        .iter()
        .map(|body| NamedBody {
            id: body.id,
            length: u32::try_from(body.bytes.len()).unwrap(),
            checksum: body.checksum,
        })
        .collect();
    assert_eq!(bodies, named);
    assert_eq!(bodies[2].checksum, sum(b"defg"));
    // Their bytes are behind the batch.
    let mut stored = encoded.bodies.into_iter();
    for change in decoded.iter_mut().flat_map(|set| &mut set.changes) {
        if let Change::SetBody { body, .. } = change {
            assert!(body.is_empty());
            *body = stored.next().unwrap().bytes;
        }
    }
    assert_eq!(decoded, sets);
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
        assert_eq!(decode_write_sets(&packed.batch).unwrap().1, packed.bodies);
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
    let row = SenderRow::try_from(row).unwrap();
    assert_eq!((row.start, row.reset_to), (0, None));
    let row = pb::ReceiverRow {
        channel: "A.B".into(),
        sender: Bytes::from_static(&[1; 16]),
        sender_name: "QM1".into(),
        last_batch: Bytes::from_static(&[0; 16]),
        ..pb::ReceiverRow::default()
    };
    assert_eq!(ReceiverRow::try_from(row).unwrap().reset_to, None);
}
