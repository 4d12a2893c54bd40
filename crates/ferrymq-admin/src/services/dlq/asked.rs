//! What is asked for, from the wire. What is given is meant as it is: nothing that is empty or 0 stands for "all".

use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{
    Edited, Failure, Move, MoveExpiry, MoveFilter, MoveTo, Operation, REMOVED_QUEUE,
};
use ferrymq_proto::{admin_v1 as pb, convert, properties_from_wire};
use ferrymq_runtime::failures::selector;
use ferrymq_runtime::ids;
use ferrymq_runtime::security::View;
use ferrymq_types::{
    CAUSE_LENGTH_MAX, CorrelationId, MessageId, ObjectId, Properties, QueueManagerName, QueueName,
    ReasonCode, Sequence, Timestamp,
};

use crate::services::admin::Operator;

/// Which messages of a queue, and what is to become of them.
pub(super) struct Asked {
    pub(super) order: Move,
    pub(super) operation: Operation,
    /// The engine names the source queues, in place of `order.from`.
    pub(super) all_queues: bool,
    /// Limits those source queues.
    pub(super) view: View,
    /// Bytes that their data has.
    pub(super) contains: Option<Bytes>,
    pub(super) limit: Option<u64>,
    /// Messages in a second.
    pub(super) rate: Option<u32>,
}

pub(super) fn move_messages(
    request: pb::MoveMessagesRequest,
    who: Operator,
) -> Result<Asked, Failure> {
    use pb::move_messages_request::To;

    let to = match &request.to {
        Some(To::Origin(_)) => MoveTo::Origin,
        Some(To::Target(name)) => MoveTo::Queue(queue(name)?),
        Some(To::Forward(to)) => MoveTo::Forward {
            queue: queue(&to.queue)?,
            queue_manager: match to.queue_manager.as_str() {
                "" => None,
                name => Some(
                    QueueManagerName::new(name).map_err(|_| ReasonCode::UNKNOWN_REMOTE_Q_MGR)?,
                ),
            },
            header: to.keep_header,
        },
        Some(To::Nowhere(away)) => MoveTo::Nowhere {
            undo: Duration::from_secs(away.undo_s.into()),
        },
        Some(To::Back(_)) => MoveTo::Back,
        None => return Err(ReasonCode::OPTIONS_ERROR.into()),
    };
    let expiry = expiry_of(request.expiry());
    if request.rate == Some(0) {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    let from = match (request.all_queues, request.queue.as_str(), &to) {
        (false, name, _) => name,
        (true, "", MoveTo::Origin | MoveTo::Back) => REMOVED_QUEUE,
        (true, ..) => return Err(ReasonCode::OPTIONS_ERROR.into()),
    };
    let mut asked = asked(from, to, request.filter, request.limit, who.name)?;
    asked.operation.id = Some(operation_id()?);
    asked.operation.putter = who.view.putter();
    let reserved = request.reserved.into_iter();
    asked.operation.reserved = reserved
        .map(|(queue, places)| (ObjectId::new(queue), places))
        .collect();
    Ok(Asked {
        all_queues: request.all_queues,
        view: who.view,
        order: Move {
            dry_run: request.dry_run,
            expiry,
            keeps_cycles: request.keep_cycles,
            ..asked.order
        },
        // What is only looked at takes nobody's time.
        rate: request.rate.filter(|_| !request.dry_run),
        ..asked
    })
}

pub(super) fn operation_id() -> Result<u64, Failure> {
    ids::random().map(u64::from_be_bytes)
}

/// The move of one message as it was changed.
pub(super) fn edit(mut request: pb::EditMessageRequest, who: String) -> Result<Move, Failure> {
    convert::remove_facts(&mut request.properties);
    let to = optional_queue(&request.target)?;
    if let Some(text) =
        Properties::explain_names(request.properties.iter().map(|p| p.name.as_str()))
    {
        return Err(Failure::from(ReasonCode::PROPERTY_NAME_ERROR).explained(&text));
    }
    let edited = Edited {
        to,
        body: request.data,
        properties: properties_from_wire(request.properties)?,
        undo: Duration::from_secs(request.undo_s.into()),
    };
    let filter = pb::MoveFilter {
        message_id: Some(request.message_id),
        positions: vec![request.position],
        ..pb::MoveFilter::default()
    };
    let to = MoveTo::Edited(Box::new(edited));
    let mut order = asked(&request.queue, to, Some(filter), None, who)?.order;

    (order.examined_max, order.moved_max) = (1, 1);
    Ok(order)
}

pub(super) fn browse(request: pb::BrowseMessagesRequest, who: String) -> Result<Asked, Failure> {
    let (queue, to) = (&request.queue, MoveTo::Here);
    asked(queue, to, request.filter, request.limit, who)
}

pub(super) const fn expiry_of(expiry: pb::MoveExpiry) -> MoveExpiry {
    match expiry {
        pb::MoveExpiry::Unspecified | pb::MoveExpiry::Remaining => MoveExpiry::Remaining,
        pb::MoveExpiry::Original => MoveExpiry::Original,
        pb::MoveExpiry::Never => MoveExpiry::Never,
    }
}

pub(super) fn queue(name: &str) -> Result<QueueName, Failure> {
    QueueName::new(name).map_err(|_| {
        Failure::new(
            ReasonCode::UNKNOWN_OBJECT_NAME,
            Some(name.chars().take(QueueName::LENGTH_MAX).collect()),
        )
    })
}

/// `None` for an empty name.
pub(super) fn optional_queue(name: &str) -> Result<Option<QueueName>, Failure> {
    (!name.is_empty()).then(|| queue(name)).transpose()
}

fn asked(
    from: &str,
    to: MoveTo,
    filter: Option<pb::MoveFilter>,
    limit: Option<u64>,
    who: String,
) -> Result<Asked, Failure> {
    let mut filter = filter.unwrap_or_default();
    let contains = filter.contains.take();
    if limit == Some(0) || contains.as_ref().is_some_and(Bytes::is_empty) {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    let mut operation = Operation::default();
    operation.began_at = filter.last_position.map(Sequence::new);
    let of_operation = filter
        .operation
        .take()
        .map(|id| u64::from_str_radix(&id, 16));
    operation.of_operation = of_operation
        .transpose()
        .map_err(|_| ReasonCode::MATCH_OPTIONS_ERROR)?;
    if let Some(text) = filter.cause_text.take() {
        if text.trim().is_empty() || text.len() > CAUSE_LENGTH_MAX {
            return Err(ReasonCode::OPTIONS_ERROR.into());
        }
        (operation.cause_text, filter.cause_hash) = (Some(text), None);
    }
    let positions = filter.positions.iter().copied();
    let before_first = positions.clone().min().unwrap_or(0).saturating_sub(1);
    let after = Sequence::new(filter.after_position.max(before_first));
    let ends = positions.max().into_iter().chain(filter.last_position);
    let last = ends.min().map(Sequence::new);
    let order = Move {
        from: queue(from)?,
        to,
        filter: filter_of(filter)?,
        after,
        last,
        // Each page has its own.
        examined_max: 0,
        moved_max: 0,
        dry_run: false,
        expiry: MoveExpiry::default(),
        who,
        keeps_cycles: false,
        job: None,
    };
    Ok(Asked {
        order,
        operation,
        all_queues: false,
        view: View::default(),
        contains,
        limit,
        rate: None,
    })
}

pub(super) fn filter_of(filter: pb::MoveFilter) -> Result<MoveFilter, Failure> {
    let id = |bytes: Option<Bytes>| -> Result<Option<[u8; 24]>, Failure> {
        let id = bytes.map(|bytes| <[u8; 24]>::try_from(&bytes[..]));
        id.transpose()
            .map_err(|_| ReasonCode::MATCH_OPTIONS_ERROR.into())
    };
    let selector = match filter.selector.as_deref().map(str::trim) {
        None => None,
        Some("") => return Err(ReasonCode::SELECTOR_SYNTAX_ERROR.into()),
        Some(text) => selector(text)?,
    };
    Ok(MoveFilter {
        message_id: id(filter.message_id)?.map(MessageId::new),
        correlation_id: id(filter.correlation_id)?.map(CorrelationId::new),
        origin: filter.origin_queue.as_deref().map(queue).transpose()?,
        reason: filter.reason.map(ReasonCode::new),
        cause_hash: filter.cause_hash,
        since: filter.since_ms.map(Timestamp::from_millis),
        until: filter.until_ms.map(Timestamp::from_millis),
        selector,
        places: (!filter.positions.is_empty())
            .then(|| filter.positions.into_iter().map(Sequence::new).collect()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(filter: pb::MoveFilter) -> Result<MoveFilter, u32> {
        let request = pb::MoveMessagesRequest {
            queue: "A".into(),
            to: Some(pb::move_messages_request::To::Nowhere(
                pb::ToNowhere::default(),
            )),
            filter: Some(filter),
            ..pb::MoveMessagesRequest::default()
        };
        let asked = move_messages(request, Operator::default());
        asked.map(|a| a.order.filter).map_err(|f| f.reason.get())
    }

    /// What a script sends whose variable is not set would else remove every message.
    #[test]
    fn regression_an_empty_value_is_refused_and_0_is_not_any() {
        let none = pb::MoveFilter::default;
        let refused = [
            (
                pb::MoveFilter {
                    selector: Some(" ".into()),
                    ..none()
                },
                2459,
            ),
            (
                pb::MoveFilter {
                    message_id: Some(Bytes::new()),
                    ..none()
                },
                2247,
            ),
            (
                pb::MoveFilter {
                    correlation_id: Some(Bytes::new()),
                    ..none()
                },
                2247,
            ),
            (
                pb::MoveFilter {
                    origin_queue: Some(String::new()),
                    ..none()
                },
                2085,
            ),
            (
                pb::MoveFilter {
                    contains: Some(Bytes::new()),
                    ..none()
                },
                2046,
            ),
        ];
        for (filter, reason) in refused {
            assert_eq!(of(filter.clone()).unwrap_err(), reason, "{filter:?}");
        }
        let zeros = of(pb::MoveFilter {
            reason: Some(0),
            cause_hash: Some(0),
            since_ms: Some(0),
            until_ms: Some(0),
            ..none()
        });
        let zeros = zeros.unwrap();
        assert_eq!(
            (zeros.reason, zeros.cause_hash),
            (Some(ReasonCode::NONE), Some(0))
        );
        assert_eq!(zeros.until, Some(Timestamp::ZERO));
        let all = of(none()).unwrap();
        assert!(all.reason.is_none() && all.until.is_none() && all.selector.is_none());
    }

    #[test]
    fn a_limit_or_a_rate_of_0_is_refused() {
        let request = |limit, rate| pb::MoveMessagesRequest {
            queue: "A".into(),
            to: Some(pb::move_messages_request::To::Origin(pb::ToOrigin {})),
            limit,
            rate,
            ..pb::MoveMessagesRequest::default()
        };
        for (limit, rate) in [(Some(0), None), (None, Some(0))] {
            let asked = move_messages(request(limit, rate), Operator::default());
            assert_eq!(
                asked.err().map(|f| f.reason),
                Some(ReasonCode::OPTIONS_ERROR)
            );
        }
        let asked = move_messages(request(None, None), Operator::default()).unwrap();
        assert!(asked.limit.is_none() && asked.rate.is_none());
    }
}
