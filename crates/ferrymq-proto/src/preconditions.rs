//! The preconditions of a proposal for the definitions' log.

use bytes::Bytes;
use prost::Message as _;

use crate::storage::FormatError;
use crate::storage_v1 as pb;

/// Its kind, name and digest.
pub type Precondition = (String, String, u64);

/// The encoded proposal with these further fields.
#[must_use]
pub fn append(proposal: &[u8], all: Vec<Precondition>) -> Bytes {
    let all = all.into_iter();
    let preconditions =
        Vec::from_iter(all.map(|(kind, name, digest)| pb::Precondition { kind, name, digest }));
    let fields = pb::Preconditions { preconditions }.encode_to_vec();
    [proposal, &fields].concat().into()
}

/// Those of an encoded proposal.
///
/// # Errors
/// [`FormatError`] if the bytes are no proposal.
pub fn decode(proposal: &[u8]) -> Result<Vec<Precondition>, FormatError> {
    let all = pb::Preconditions::decode(proposal)?
        .preconditions
        .into_iter();
    Ok(all.map(|it| (it.kind, it.name, it.digest)).collect())
}
