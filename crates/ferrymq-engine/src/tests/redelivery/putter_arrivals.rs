//! A message from another member needs its putter's authority when it arrives.

use std::time::Duration;

use ferrymq_objects::{
    AttributeValue, Authority, AuthorityChecks, Channel, Entity, ObjectKind, Queue,
};
use ferrymq_types::{DeadLetterHeader, ReasonCode};

use super::exact_undo::operate;
use super::moves::request;
use super::putter_retries::{grant, putter};
use crate::limits::POLLING_PERIOD;
use crate::tests::cluster::Bench;
use crate::tests::forwarding::deliver;
use crate::tests::harness::{C1, alias, channel_name, local, put, qmgr_name, queue_name, remote};
use crate::tests::redistribution::{bench, offer, pass, receive};
use crate::{Context, MoveTo, Object, ObjectName, OpenOptions, Readiness, Reply, request};

const HOUR: Duration = Duration::from_hours(1);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Trip {
    Put,
    OldHandle,
    Move,
    Retry,
    OperatorsMove,
    /// To a backout queue.
    Failure,
    /// Through a remote queue that is gone at the arrival.
    RemoteQueue,
    /// It left before putters were recorded.
    Unrecorded,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    /// It is still the queue that all members share.
    Nothing,
    /// As a queue that only this member has.
    Recreated,
    Alias,
    IncompleteRemote,
}

/// Sends a message to `U` on QM2.
fn send(bench: &mut Bench, trip: Trip) {
    let name = ObjectName {
        queue: queue_name("U"),
        queue_manager: Some(qmgr_name("QM2")),
    };
    let (mut message, now) = (put("U", "x"), bench.w.now);
    if trip != Trip::Unrecorded {
        putter(&bench.w).record_in(&mut message.descriptor.properties);
    }
    match trip {
        Trip::Put | Trip::Unrecorded => message.object = Object::Named(name),
        Trip::RemoteQueue | Trip::OperatorsMove | Trip::Failure => {
            let mut via = remote(901, "VIA");
            (via.remote_name, via.remote_queue_manager) = (Some(name.queue), name.queue_manager);
            via.transmission_queue = None;
            let via = Queue::Remote(via);
            (bench.w).alter(|qmgr| drop(qmgr.queues.insert(queue_name("VIA"), via)));
            let first = if trip == Trip::RemoteQueue {
                "VIA"
            } else {
                "DLQ"
            };
            message.object = Object::Named(ObjectName::local(queue_name(first)));
        }
        Trip::OldHandle => {
            let open = request::Open {
                name,
                options: OpenOptions {
                    output: true,
                    ..OpenOptions::default()
                },
                dynamic_name: None,
                selector: None,
            };
            let Ok(Reply::Opened(opened)) = bench.w.answer(C1, open).1 else {
                panic!("no handle");
            };
            message.object = Object::Handle(opened.handle);
            bench.w.pass(HOUR);
        }
        Trip::Move => {}
        Trip::Retry => {
            let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
            message.header =
                DeadLetterHeader::wrap(d, &message.header, full, "U", "QM2", "QM1", now);
            message.object = Object::Named(ObjectName::local(queue_name("DLQ")));
        }
    }
    bench.w.put(message);
    if trip == Trip::Move {
        offer(bench, "QM2", "U", Readiness::Waiting);
        pass(bench, POLLING_PERIOD);
    } else if trip == Trip::OperatorsMove {
        let to = MoveTo::Queue(queue_name("VIA"));
        assert_eq!(operate(&mut bench.w, request("DLQ", to), 1, None), 1);
    } else if trip == Trip::Failure {
        bench.w.alter_local("DLQ", |queue| {
            (queue.backout_threshold, queue.backout_requeue_name) = (1, Some(queue_name("VIA")));
        });
        super::fail_once(&mut bench.w, "DLQ", 100);
    } else if trip == Trip::Retry {
        assert_eq!(
            operate(&mut bench.w, request("DLQ", MoveTo::Origin), 1, None),
            1
        );
    }
}

#[test]
fn an_arrival_needs_its_putters_authority_unless_a_definition_or_an_operator_chose_the_queue() {
    let changes = [
        Change::Nothing,
        Change::Recreated,
        Change::Alias,
        Change::IncompleteRemote,
    ];
    let trips = [
        Trip::Put,
        Trip::OldHandle,
        Trip::Move,
        Trip::Retry,
        Trip::OperatorsMove,
        Trip::Failure,
        Trip::RemoteQueue,
        Trip::Unrecorded,
    ];
    for trip in trips {
        for (change, granted) in changes.iter().flat_map(|it| [(*it, "U"), (*it, "OTHER")]) {
            let bench = &mut bench();
            bench.define("QM1", ObjectKind::LocalQueue, "DLQ", &[]);
            bench.w.pass(HOUR);
            send(bench, trip);
            let sent = deliver(&mut bench.w).remove(0).message;

            // This member plays the receiving one too.
            bench.w.alter(|qmgr| {
                qmgr.attributes.authority_checks = AuthorityChecks::Enabled;
                qmgr.queues.remove(&queue_name("VIA"));
                let Some(Channel::ClusterReceiver(channel)) =
                    qmgr.channels.get_mut(&channel_name("TO.QM1"))
                else {
                    panic!("TO.QM1 is a cluster receiver");
                };
                let automatic = AttributeValue::Word("YES".into());
                channel
                    .sender
                    .base
                    .kept
                    .insert("UNIFORM", automatic)
                    .unwrap();
                let entity = if trip == Trip::Unrecorded {
                    Entity::Principal("app".into())
                } else {
                    Entity::Group("Payments".into())
                };
                grant(qmgr, granted, entity, &[Authority::Put]);
                let (mut new, other) = (local(900, "U"), alias(900, "U", "DLQ"));
                let private = AttributeValue::Word("NO".into());
                new.base.kept.insert("UNIFORM", private).unwrap();
                let mut incomplete = remote(900, "U");
                incomplete.transmission_queue = Some(queue_name("MISSING"));
                let queue = match change {
                    Change::Nothing => return,
                    Change::Recreated => Queue::Local(new),
                    Change::Alias => Queue::Alias(other),
                    Change::IncompleteRemote => Queue::Remote(incomplete),
                };
                qmgr.queues.insert(queue_name("U"), queue);
            });
            let mut arriving = put("U", "x");
            arriving.descriptor.properties = sent.descriptor.properties.clone();
            if trip == Trip::Failure {
                arriving.descriptor.failure = sent.descriptor.failure.clone();
            }
            arriving.descriptor.put_time = sent.descriptor.put_time;
            arriving.descriptor.user_identifier = "app".into();
            arriving
                .descriptor
                .set_placement(sent.descriptor.placement());
            arriving.descriptor.add_hop();
            arriving.context = Context::SetAll;
            let is_exempt = matches!(trip, Trip::Failure | Trip::OperatorsMove)
                || trip == Trip::Move && change == Change::Nothing;
            let expected = match change {
                Change::IncompleteRemote => Err(ReasonCode::UNKNOWN_XMIT_Q),
                _ if granted == "OTHER" && !is_exempt => Err(ReasonCode::NOT_AUTHORIZED),
                Change::Nothing | Change::Recreated | Change::Alias => Ok(()),
            };
            let result = receive(bench, arriving).map_err(|it| it.reason);
            assert_eq!(result, expected, "{trip:?} {change:?} {granted}");
        }
    }
}
