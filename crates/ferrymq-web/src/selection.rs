//! The filter by which a request selects messages.

use bytes::Bytes;
use ferrymq_operations::{TraceId, combined_selector, origin_selector, parse_full_id};
use ferrymq_proto::admin_v1 as pb;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::error::{Error, Result};

/// Messages must match every field that is given. An empty value is refused, so that an unset script variable selects nothing.
#[derive(Debug, Clone, Default, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct Filter {
    /// The message id: 48 hexadecimal digits, or a `JMSMessageID`.
    pub(crate) message_id: Option<String>,
    /// The correlation id: 48 hexadecimal digits.
    pub(crate) correl_id: Option<String>,
    /// The trace id: 32 hexadecimal digits, or a `traceparent`.
    pub(crate) trace_id: Option<String>,
    /// The queue where the message failed, or `topic TOPIC` or `subscription NAME`.
    pub(crate) origin: Option<String>,
    /// The reason code of the failure.
    pub(crate) reason: Option<u32>,
    /// The cause hash of a dead-letter group: 16 hexadecimal digits.
    pub(crate) cause_hash: Option<String>,
    /// Text that the cause contains, ignoring case. Not together with `cause_hash` or canary batches.
    pub(crate) cause_text: Option<String>,
    /// Failed (or, if it did not fail, put) at or after this time, in milliseconds since 1970.
    pub(crate) since_ms: Option<u64>,
    /// Failed or put before this time.
    pub(crate) until_ms: Option<u64>,
    /// A message selector, such as `region = 'EU'`.
    pub(crate) selector: Option<String>,
    /// Text that the body contains.
    pub(crate) contains: Option<String>,
}

impl Filter {
    pub(crate) fn into_wire(self) -> Result<pb::MoveFilter> {
        if self.cause_hash.is_some() && self.cause_text.is_some() {
            return Err(Error::invalid("give cause_hash or cause_text, not both"));
        }
        let cause_hash = self
            .cause_hash
            .map(|hash| u64::from_str_radix(&hash, 16))
            .transpose();
        let by_selector = self.origin.as_deref().and_then(origin_selector);
        let origin_queue = self.origin.filter(|_| by_selector.is_none());
        let trace = self.trace_id.map(|id| id.parse::<TraceId>()).transpose()?;
        let selector = combined_selector(self.selector, by_selector, trace.as_ref());
        Ok(pb::MoveFilter {
            message_id: optional_id(self.message_id.as_deref())?,
            correlation_id: optional_id(self.correl_id.as_deref())?,
            origin_queue,
            reason: self.reason,
            cause_hash: cause_hash
                .map_err(|_| Error::invalid("a cause hash must be 16 hexadecimal digits"))?,
            cause_text: self.cause_text,
            since_ms: self.since_ms,
            until_ms: self.until_ms,
            selector,
            contains: self.contains.map(Bytes::from),
            ..Default::default()
        })
    }
}

/// The id of an optional parameter.
pub(crate) fn optional_id(text: Option<&str>) -> Result<Option<Bytes>> {
    Ok(text.map(parse_full_id).transpose()?)
}
