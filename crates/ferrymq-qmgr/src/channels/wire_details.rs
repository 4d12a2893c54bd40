//! Converts the data that travels beside the frames of a receiver.

use ferrymq_channel::{BatchRefusal, ReceiverDetails, RefusalCause};
use ferrymq_types::ReasonCode;

use ferrymq_proto::channel_v1 as pb;

pub(super) fn to_wire(details: ReceiverDetails) -> pb::ReceiverDetails {
    pb::ReceiverDetails {
        fast_received: details.fast_received,
        is_fast_count_complete: details.is_fast_count_complete,
        last_committed: details.last_committed,
        refusal: details.refusal.map(|refusal| {
            let cause = match refusal.cause {
                RefusalCause::TooLarge => pb::RefusalCause::TooLarge,
                RefusalCause::Undeliverable => pb::RefusalCause::Undeliverable,
                RefusalCause::QueueManager => pb::RefusalCause::Unspecified,
            };
            pb::BatchRefusal {
                cause: cause.into(),
                number: refusal.number,
                reason: refusal.reason.get(),
            }
        }),
    }
}

pub(super) fn from_wire(wire: pb::ReceiverDetails) -> ReceiverDetails {
    let refusal = wire.refusal.map(|refusal| {
        let cause = match refusal.cause() {
            pb::RefusalCause::TooLarge => RefusalCause::TooLarge,
            pb::RefusalCause::Undeliverable => RefusalCause::Undeliverable,
            pb::RefusalCause::Unspecified => RefusalCause::QueueManager,
        };
        BatchRefusal {
            cause,
            number: refusal.number,
            reason: ReasonCode::new(refusal.reason),
        }
    });
    ReceiverDetails {
        fast_received: wire.fast_received,
        is_fast_count_complete: wire.is_fast_count_complete,
        last_committed: wire.last_committed,
        refusal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_cross_the_wire_and_an_unknown_cause_blames_no_message() {
        let with = |cause| pb::ReceiverDetails {
            fast_received: Some(0),
            is_fast_count_complete: true,
            last_committed: Some(7),
            refusal: Some(pb::BatchRefusal {
                cause,
                number: 8,
                reason: 2024,
            }),
        };
        for (sent, understood) in [(0, 0), (1, 1), (2, 2), (99, 0)] {
            assert_eq!(to_wire(from_wire(with(sent))), with(understood));
        }
    }
}
