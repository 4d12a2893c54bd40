//! The list of the summaries that are true of a checkpoint.

use bytes::Bytes;
use prost::Message as _;

use ferrymq_types::{ObjectId, Sequence};

use crate::{RowKey, RowState, Table};

/// The version of the list and of the summaries. Any other is ignored.
const FORMAT: u32 = 1;

/// The stored messages of a queue in a range of sequence numbers.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Span {
    #[prost(uint64, tag = "1")]
    pub(crate) queue: u64,
    #[prost(uint64, tag = "2")]
    pub(super) from: u64,
    /// Exclusive.
    #[prost(uint64, tag = "3")]
    pub(super) to: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) rows: u64,
    /// XXH3-64 of its summary, which is also the summary's name. `None` if too few of its rows can be abridged.
    #[prost(fixed64, optional, tag = "5")]
    pub(crate) checksum: Option<u64>,
}

impl Span {
    pub(crate) fn start(&self) -> RowKey {
        RowKey::message(ObjectId::new(self.queue), Sequence::new(self.from))
    }

    pub(crate) fn end(&self) -> RowKey {
        RowKey::message(ObjectId::new(self.queue), Sequence::new(self.to))
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct List {
    #[prost(uint32, tag = "1")]
    format: u32,
    /// The version of the test that chose the rows to abridge.
    #[prost(uint32, tag = "2")]
    rule: u32,
    #[prost(uint64, tag = "3")]
    position: u64,
    #[prost(uint64, tag = "4")]
    messages: u64,
    #[prost(message, repeated, tag = "5")]
    spans: Vec<Span>,
}

impl List {
    fn new(rule: u32, state: &RowState, spans: Vec<Span>) -> Self {
        Self {
            format: FORMAT,
            rule,
            position: state.position.get(),
            messages: state.counts.get(Table::Messages),
            spans,
        }
    }
}

/// No bytes for no spans.
pub(super) fn encode(rule: u32, state: &RowState, spans: Vec<Span>) -> Bytes {
    if spans.is_empty() {
        return Bytes::new();
    }
    List::new(rule, state, spans).encode_to_vec().into()
}

/// `None` unless the list belongs to this checkpoint. A release without summaries leaves an old list behind.
pub(super) fn decode(rule: u32, state: &RowState, bytes: &[u8]) -> Option<Vec<Span>> {
    let mut list = List::decode(bytes).ok()?;
    let spans = std::mem::take(&mut list.spans);
    (list == List::new(rule, state, Vec::new())).then_some(spans)
}
