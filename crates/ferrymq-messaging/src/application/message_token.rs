//! `MsgToken`: the place of a message on its queue manager, as a value that programs keep and give back.

use bytes::Bytes;
use ferrymq_types::{QueueManagerId, ReasonCode, Sequence};

/// Bytes of each half of a token: of the queue manager's id, and of the place, which no other message there ever has.
const HALF: usize = 8;

fn half_of(queue_manager: &QueueManagerId) -> [u8; HALF] {
    let (halves, _) = queue_manager.as_bytes().as_chunks();
    halves.first().copied().unwrap_or_default()
}

/// The token of the message in this place.
pub(super) fn message_token(queue_manager: &QueueManagerId, sequence: Sequence) -> Bytes {
    let halves = [half_of(queue_manager), sequence.get().to_be_bytes()];
    Bytes::copy_from_slice(halves.as_flattened())
}

/// The place that a token is of: 2331 if it is none. Empty and all zeros are no token.
pub(super) fn place_of(
    queue_manager: &QueueManagerId,
    token: &[u8],
) -> Result<Option<Sequence>, ReasonCode> {
    if token.iter().all(|byte| *byte == 0) {
        return Ok(None);
    }
    let ([of, place], []) = token.as_chunks() else {
        return Err(ReasonCode::MSG_TOKEN_ERROR);
    };
    // Places are counted from 1: another queue manager's token finds nothing here.
    let place = if *of == half_of(queue_manager) {
        u64::from_be_bytes(*place)
    } else {
        0
    };
    Ok(Some(Sequence::new(place)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_leads_back_to_its_message_and_to_none_elsewhere() {
        let (here, elsewhere) = (QueueManagerId::new([1; 16]), QueueManagerId::new([2; 16]));
        let token = message_token(&here, Sequence::new(77));
        assert_eq!(token.len(), 16);
        assert_eq!(place_of(&here, &token), Ok(Some(Sequence::new(77))));
        assert_eq!(place_of(&elsewhere, &token), Ok(Some(Sequence::new(0))));
        assert_eq!(place_of(&here, &[]), Ok(None));
        assert_eq!(place_of(&here, &[0; 16]), Ok(None));
        for length in [1, 8, 15, 17, 24] {
            let wrong = place_of(&here, &vec![1; length]);
            assert_eq!(wrong, Err(ReasonCode::MSG_TOKEN_ERROR), "{length}");
        }
    }
}
