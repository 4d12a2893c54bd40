//! The fields by which a plan in the definitions' log differs from a single command.

use bytes::Bytes;
use prost::Message as _;

use crate::storage::FormatError;
use crate::storage_v1 as pb;

/// A `PlanProposal`. `header` has no action, and `commands` are compressed.
#[must_use]
pub fn encode_proposal(header: pb::DefinitionProposal, count: u32, commands: Bytes) -> Vec<u8> {
    let proposal = pb::PlanProposal {
        version: header.version,
        request_id: header.request_id,
        queue_manager: header.queue_manager,
        time_ms: header.time_ms,
        author: header.author,
        count,
        commands,
    };
    proposal.encode_to_vec()
}

/// The count and the compressed commands. `None` for another kind of proposal.
///
/// # Errors
/// [`FormatError`] if the bytes are no proposal.
pub fn decode_proposal(bytes: &Bytes) -> Result<Option<(u32, Bytes)>, FormatError> {
    let proposal = pb::PlanProposal::decode(bytes.clone())?;
    Ok((proposal.count > 0).then_some((proposal.count, proposal.commands)))
}
