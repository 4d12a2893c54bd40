//! The value of a member's gossip entry: a protobuf message, so that later releases can add fields.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_engine::{Backlogs, ConsumerFilter, MatchIds, Offer, Presence, Readiness};
use ferrymq_proto::member_v1 as pb;
use ferrymq_selector::Selector;
use ferrymq_types::{
    ClusterName, CorrelationId, MessageId, QueueManagerName, QueueName, Timestamp,
};
use prost::Message as _;

pub(super) fn encode(presence: &Presence, started: Timestamp) -> Bytes {
    let consumer = |offer: &Offer, (filter, readiness): (&ConsumerFilter, &Readiness)| {
        let (ids, idle) = (filter.ids(), offer.idle.get(filter));
        pb::Consumer {
            idle: idle.map(|(_, consumers)| *consumers),
            is_idle_polling: idle.is_some_and(|(how, _)| *how == Readiness::Polling),
            is_standby: offer.standby.contains(filter),
            is_waiting: *readiness == Readiness::Waiting,
            message_id: ids.message_id.map(|id| id.as_bytes().to_vec()),
            correlation_id: ids.correlation_id.map(|id| id.as_bytes().to_vec()),
            group_id: ids.group_id.map(|id| id.as_bytes().to_vec()),
            selector: filter.selector().map(str::to_owned),
        }
    };
    let offers = presence.offers.iter().map(|(queue, offer)| pb::Offer {
        queue: queue.mq_name().to_owned(),
        room: offer.room,
        grant: offer.grant,
        inquiry: offer.inquiry,
        consumers: offer
            .consumers
            .iter()
            .map(|it| consumer(offer, it))
            .collect(),
    });
    let wire = pb::Presence {
        started: started.as_millis(),
        cluster: presence.cluster.to_string(),
        offers: offers.collect(),
        full: encode_names(&presence.full),
        lacks_space: presence.lacks_space,
        draining: encode_names(&presence.draining),
        backlogs: Some(encode_backlogs(&presence.backlogs)),
    };
    wire.encode_to_vec().into()
}

fn encode_names(queues: &BTreeSet<QueueName>) -> Vec<String> {
    queues.iter().map(|it| it.mq_name().to_owned()).collect()
}

fn encode_backlogs(backlogs: &Backlogs) -> pb::Backlogs {
    let answers = backlogs
        .answers
        .iter()
        .map(|((queue, member), inquiry)| pb::InquiryAnswer {
            queue: queue.mq_name().to_owned(),
            member: member.to_string(),
            inquiry: *inquiry,
        });
    pb::Backlogs {
        queues: encode_names(&backlogs.queues),
        is_truncated: backlogs.is_truncated,
        answers: answers.collect(),
    }
}

/// Leaves out the consumers that this release does not understand: they attract nothing from here.
pub(super) fn decode(value: &[u8]) -> Option<Presence> {
    let wire = pb::Presence::decode(value).ok()?;
    let mut presence = Presence::new(ClusterName::new(&wire.cluster).ok()?);
    for offered in wire.offers {
        let mut offer = Offer::default();
        (offer.room, offer.grant) = (offered.room, offered.grant);
        offer.inquiry = offered.inquiry;
        for wire in offered.consumers {
            let idle = wire.idle.map(|n| (readiness(!wire.is_idle_polling), n));
            let is_standby = wire.is_standby;
            if let Some((filter, readiness)) = consumer(wire) {
                offer.standby.extend(is_standby.then(|| filter.clone()));
                offer.idle.extend(idle.map(|idle| (filter.clone(), idle)));
                offer.consumers.insert(filter, readiness);
            }
        }
        let queue = QueueName::new(&offered.queue).ok()?;
        presence.offers.insert(queue, offer);
    }
    presence.draining = decode_names(&wire.draining)?;
    presence.full = decode_names(&wire.full)?;
    presence.lacks_space = wire.lacks_space;
    presence.backlogs = wire
        .backlogs
        .as_ref()
        .and_then(decode_backlogs)
        .unwrap_or_default();
    Some(presence)
}

fn decode_names(names: &[String]) -> Option<BTreeSet<QueueName>> {
    names.iter().map(|name| QueueName::new(name).ok()).collect()
}

fn decode_backlogs(wire: &pb::Backlogs) -> Option<Backlogs> {
    let mut backlogs = Backlogs {
        queues: decode_names(&wire.queues)?,
        is_truncated: wire.is_truncated,
        ..Backlogs::default()
    };
    for answer in &wire.answers {
        let queue = QueueName::new(&answer.queue).ok()?;
        let member = QueueManagerName::new(&answer.member).ok()?;
        backlogs.answers.insert((queue, member), answer.inquiry);
    }
    Some(backlogs)
}

pub(super) fn lacks_space(value: &[u8]) -> bool {
    pb::Space::decode(value).is_ok_and(|wire| wire.lacks_space)
}

const fn readiness(is_waiting: bool) -> Readiness {
    if is_waiting {
        Readiness::Waiting
    } else {
        Readiness::Polling
    }
}

fn consumer(wire: pb::Consumer) -> Option<(ConsumerFilter, Readiness)> {
    let id = |bytes: Option<Vec<u8>>| bytes.map(<[u8; 24]>::try_from).transpose().ok();
    let ids = MatchIds {
        message_id: id(wire.message_id)?.map(MessageId::new),
        correlation_id: id(wire.correlation_id)?.map(CorrelationId::new),
        group_id: id(wire.group_id)?.map(CorrelationId::new),
        ..MatchIds::default()
    };
    let selector = wire
        .selector
        .map(|text| Selector::parse_for_consumer(&text));
    let selector = selector.transpose().ok()?.map(Arc::new);
    Some((
        ConsumerFilter::new(ids, selector),
        readiness(wire.is_waiting),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inquiries_and_backlogs_survive_the_encoding() {
        let (queue, member) = (
            QueueName::new("new-orders").unwrap(),
            QueueManagerName::new("QM2").unwrap(),
        );
        let (mut offer, mut filled) = (Offer::default(), Backlogs::default());
        offer.inquiry = Some(7);
        (filled.queues, filled.is_truncated) = ([queue.clone()].into(), true);
        filled.answers.insert((queue.clone(), member), 9);
        let mut presence = Presence::new(ClusterName::new("C").unwrap());
        presence.offers.insert(queue, offer);
        for backlogs in [Backlogs::default(), filled] {
            presence.backlogs = backlogs;
            assert_eq!(
                decode(&encode(&presence, Timestamp::ZERO)).as_ref(),
                Some(&presence)
            );
        }
    }

    #[test]
    fn every_state_of_a_consumer_survives_the_encoding() {
        for case in 0..16 {
            let [waits, is_idle, waits_idle, is_standby] = [1, 2, 4, 8].map(|bit| case & bit != 0);
            let (mut offer, any) = (Offer::default(), ConsumerFilter::default);
            offer.consumers.insert(any(), readiness(waits));
            offer
                .idle
                .extend(is_idle.then(|| (any(), (readiness(waits_idle), 3))));
            offer.standby.extend(is_standby.then(any));
            let mut presence = Presence::new(ClusterName::new("C").unwrap());
            presence.offers.insert(QueueName::new("Q").unwrap(), offer);
            assert_eq!(decode(&encode(&presence, Timestamp::ZERO)), Some(presence));
        }
    }
}
