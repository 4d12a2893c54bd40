//! How much a client can receive. A response that its gRPC library refuses, or chunks that it does not expect, would lose a message.

use ferrymq_proto::status::CallError;
use ferrymq_proto::v1;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::ReasonCode;
use prost::Message as _;
use tonic::Request;

use super::validation;

const RECEIVE_MAX_KEY: &str = "ferrymq-receive-max";
const CHUNKS_KEY: &str = "ferrymq-chunks";

/// The receive limit of gRPC libraries unless it is configured.
const RECEIVE_DEFAULT: u32 = 4 * 1024 * 1024;
const RECEIVE_MIN: u32 = 1024 * 1024;

/// More than the largest descriptor, with all properties and a failure record.
const DESCRIPTOR_BYTES_MAX: u32 = 100 * 1024;

/// More than the fields of a session's frame around one message.
const FRAMING_BYTES: usize = 128;

/// When a session sends data in chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Chunks {
    Never,
    /// If the message exceeds one response and the call's `length_max` asks for it all the same.
    OnRequest,
    /// For all large messages, so that they do not hold up other calls.
    Always,
}

/// What a client can receive.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReceiveLimit {
    bytes: u32,
    chunks: Chunks,
}

impl ReceiveLimit {
    /// Reads the request's metadata: 2046 for a value that is not valid.
    pub(super) fn of<T>(request: &Request<T>) -> Result<Self, CallError> {
        let value = |key: &str| {
            request
                .metadata()
                .get(key)
                .map(|v| v.to_str().unwrap_or_default())
        };
        let invalid = |text| call_error_with(ReasonCode::OPTIONS_ERROR, text);
        let bytes = match value(RECEIVE_MAX_KEY).map(str::parse::<u64>) {
            None => RECEIVE_DEFAULT,
            Some(Ok(bytes)) if bytes >= u64::from(RECEIVE_MIN) => {
                u32::try_from(bytes).unwrap_or(u32::MAX)
            }
            Some(_) => {
                return Err(invalid(format!(
                    "metadata {RECEIVE_MAX_KEY} must be a number of bytes, at least {RECEIVE_MIN}"
                )));
            }
        };
        let chunks = match validation::flag(request.metadata(), CHUNKS_KEY)? {
            Some(true) => Chunks::Always,
            Some(false) => Chunks::Never,
            None => Chunks::OnRequest,
        };
        Ok(Self { bytes, chunks })
    }

    /// The limit of a unary get, which has no chunks.
    pub(super) const fn for_unary(self) -> Self {
        Self {
            chunks: Chunks::OnRequest,
            ..self
        }
    }

    /// Bytes that a whole message may take, for a call with this `length_max`; `None` is unlimited.
    pub(super) fn response_max(self, length_max: u32) -> Option<u32> {
        let is_limited = match self.chunks {
            Chunks::Never => length_max == 0 || length_max > self.bytes - DESCRIPTOR_BYTES_MAX,
            Chunks::OnRequest => length_max == 0,
            Chunks::Always => false,
        };
        is_limited.then_some(self.bytes)
    }

    /// Bytes of data that fit beside any descriptor.
    pub(super) fn data_max(self, length_max: u32) -> Option<u32> {
        self.response_max(length_max)
            .map(|bytes| bytes - DESCRIPTOR_BYTES_MAX)
    }

    /// Whether the client accepts a gRPC message of this length.
    pub(super) const fn accepts(self, bytes: usize) -> bool {
        bytes <= self.bytes as usize
    }

    /// Whether the data of a large message leaves in chunks.
    pub(super) fn wants_chunks(self, message: &v1::Message) -> bool {
        match self.chunks {
            Chunks::Never => false,
            Chunks::OnRequest => !self.accepts(message.encoded_len() + FRAMING_BYTES),
            Chunks::Always => true,
        }
    }
}
