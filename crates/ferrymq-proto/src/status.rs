//! The one place where a reason code becomes a gRPC status, and a status a reason code again.

use std::collections::HashMap;
use std::time::Duration;

use ferrymq_types::ReasonCode;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// The domain of our error details.
pub const DOMAIN: &str = "ferrymq.dev";

/// The trailer that has the reason code of a failed call, for clients that decode no details.
pub const REASON_KEY: &str = "ferrymq-reason";

/// The descriptors of `google.rpc`, with which reflection clients decode the error details.
pub const ERROR_DESCRIPTOR_SET: &[u8] = tonic_types::pb::FILE_DESCRIPTOR_SET;

/// Why a call failed: what an application sees.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}{}: {text}", object.as_ref().map(|o| format!(" for {o}")).unwrap_or_default())]
pub struct CallError {
    /// The reason code. `MQCC` is 2.
    pub reason: ReasonCode,
    /// The object concerned, if any.
    pub object: Option<String>,
    /// The queue manager, if one answered.
    pub queue_manager: Option<String>,
    /// One sentence.
    pub text: String,
    /// Bytes of the data of a message that was too long: 2080. `DataLength`.
    pub message_length: Option<u32>,
}

impl CallError {
    /// With the table's sentence for `reason`.
    #[must_use]
    pub fn new(reason: ReasonCode, object: Option<String>, queue_manager: Option<String>) -> Self {
        let text = reason
            .meaning()
            .unwrap_or("no description is available for this code")
            .to_owned();
        Self {
            reason,
            object,
            queue_manager,
            text,
            message_length: None,
        }
    }

    /// The status to send.
    #[must_use]
    pub fn to_status(&self) -> Status {
        self.status_with(code(self.reason), None)
    }

    /// As [`CallError::to_status`], with reason code and object in the message too, for clients that do not decode details.
    #[must_use]
    pub fn to_descriptive_status(&self) -> Status {
        self.status_with(code(self.reason), Some(self.to_string()))
    }

    /// As [`CallError::to_descriptive_status`], for the `Queues` service. Its calls can be repeated, so every outage is `UNAVAILABLE`.
    #[must_use]
    pub fn to_queues_status(&self) -> Status {
        let code = match self.reason {
            ReasonCode::NO_QUORUM | ReasonCode::IN_DOUBT | ReasonCode::HOME_NOT_AVAILABLE => {
                Code::Unavailable
            }
            ReasonCode::UOW_NOT_AVAILABLE => Code::FailedPrecondition,
            reason => code(reason),
        };
        self.status_with(code, Some(self.to_string()))
    }

    fn status_with(&self, code: Code, description: Option<String>) -> Status {
        let reason = self.reason;
        let mut metadata = HashMap::from([
            ("mqcc".to_owned(), "2".to_owned()),
            ("mqrc".to_owned(), reason.get().to_string()),
        ]);
        for (key, value) in [("object", &self.object), ("qmgr", &self.queue_manager)] {
            if let Some(value) = value {
                metadata.insert(key.to_owned(), value.clone());
            }
        }
        if let Some(length) = self.message_length {
            metadata.insert("message_length".to_owned(), length.to_string());
        }
        if description.is_some() {
            metadata.insert("text".to_owned(), self.text.clone());
        }
        let name = reason
            .name()
            .map_or_else(|| reason.get().to_string(), str::to_owned);
        let mut details = ErrorDetails::with_error_info(name, DOMAIN, metadata);
        if matches!(
            code,
            Code::Unavailable | Code::Aborted | Code::ResourceExhausted
        ) {
            details.set_retry_info(Some(Duration::from_secs(1)));
        }
        let mut trailers = MetadataMap::new();
        trailers.insert(REASON_KEY, reason.get().into());
        Status::with_error_details_and_metadata(
            code,
            description.unwrap_or_else(|| self.text.clone()),
            details,
            trailers,
        )
    }

    /// What a status says; a status that is not ours becomes the reason that is nearest.
    #[must_use]
    pub fn from_status(status: &Status) -> Self {
        if let Some(info) = status.get_details_error_info()
            && info.domain == DOMAIN
            && let Some(reason) = info.metadata.get("mqrc").and_then(|n| n.parse().ok())
        {
            return Self {
                reason: ReasonCode::new(reason),
                object: info.metadata.get("object").cloned(),
                queue_manager: info.metadata.get("qmgr").cloned(),
                text: info
                    .metadata
                    .get("text")
                    .map_or(status.message(), String::as_str)
                    .to_owned(),
                message_length: info
                    .metadata
                    .get("message_length")
                    .and_then(|n| n.parse().ok()),
            };
        }
        let reason = match status.code() {
            Code::Unauthenticated | Code::PermissionDenied => ReasonCode::NOT_AUTHORIZED,
            Code::InvalidArgument => ReasonCode::OPTIONS_ERROR,
            Code::OutOfRange | Code::ResourceExhausted => ReasonCode::MSG_TOO_BIG_FOR_Q_MGR,
            Code::Unavailable => ReasonCode::Q_MGR_NOT_AVAILABLE,
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::DataLoss => ReasonCode::CONNECTION_BROKEN,
            Code::NotFound
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::Unimplemented
            | Code::Internal => ReasonCode::UNEXPECTED_ERROR,
        };
        Self {
            reason,
            object: None,
            queue_manager: None,
            text: status.message().to_owned(),
            message_length: None,
        }
    }
}

/// The gRPC code of a reason.
#[must_use]
pub fn code(reason: ReasonCode) -> Code {
    match reason.get() {
        2058 | 2085 | 2428 | 2437 => Code::NotFound,
        2035 => Code::PermissionDenied,
        2024 | 2025 | 2053 | 2056 | 2071 | 2102 | 2192 | 2537 | 9004 => Code::ResourceExhausted,
        2016
        | 2033
        | 2034
        | 2037
        | 2039
        | 2042
        | 2051
        | 2052
        | 2055
        | 2082
        | 2087
        | 2091
        | 2092
        | 2184
        | 2196..=2200
        | 2268
        | 2429
        | 2432
        | 2436
        | 2479
        | 2502
        | 2503
        | 2526
        | 9001
        | 9015
        | 9022
        | 9023
        | 9026
        | 9027 => Code::FailedPrecondition,
        2010 | 2013 | 2026 | 2027 | 2029 | 2030 | 2031 | 2046 | 2047 | 2049 | 2050 | 2061
        | 2090 | 2110 | 2255 | 2331 | 2334 | 2335 | 2425 | 2440 | 2442 | 2459 | 2473 | 2478
        | 2504 | 2516 | 2519 | 2522 | 9021 => Code::InvalidArgument,
        9020 | 9025 => Code::AlreadyExists,
        9024 => Code::NotFound,
        2080 => Code::OutOfRange,
        2298 => Code::Unimplemented,
        2003 | 9014 => Code::Aborted,
        2009 | 2059 | 2161 | 2162 | 2538 | 2543 | 9007 => Code::Unavailable,
        2101 | 9003 => Code::DataLoss,
        9002 => Code::Unknown,
        _ => Code::Internal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_survives_the_wire() {
        let error = CallError::new(ReasonCode::Q_FULL, Some("A".into()), Some("QM1".into()));
        let status = error.to_status();
        assert_eq!(status.code(), Code::ResourceExhausted);
        let info = status.get_details_error_info().unwrap();
        assert_eq!(info.reason, "MQRC_Q_FULL");
        assert_eq!(CallError::from_status(&status), error);
        let too_long = CallError {
            message_length: Some(17),
            ..CallError::new(ReasonCode::TRUNCATED_MSG_FAILED, None, None)
        };
        assert_eq!(CallError::from_status(&too_long.to_status()), too_long);
    }

    #[test]
    fn a_status_of_the_transport_becomes_the_nearest_reason() {
        let reason = |status: Status| CallError::from_status(&status).reason;
        assert_eq!(
            reason(Status::unavailable("x")),
            ReasonCode::Q_MGR_NOT_AVAILABLE
        );
        assert_eq!(
            reason(Status::unknown("transport error")),
            ReasonCode::CONNECTION_BROKEN
        );
    }
}
