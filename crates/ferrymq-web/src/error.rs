//! The error of a request. The console and each REST API render it in their own format.

use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use ferrymq_mqsc::InvalidCommand;
use ferrymq_operations::InvalidValue;
use ferrymq_proto::status::{self, CallError};
use ferrymq_types::ReasonCode;
use tonic::{Code, Status};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The queue manager is not available, is quiescing, or is a standby; or the home of a queue is not available.
const DECLINED: [u32; 4] = [2059, 2161, 2543, 9023];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Error {
    pub(crate) status: StatusCode,
    /// `None` for a problem with the HTTP request itself.
    pub(crate) reason: Option<ReasonCode>,
    pub(crate) object: Option<String>,
    pub(crate) text: String,
    /// A node has answered that it did not carry the request out.
    is_declined: bool,
}

impl Error {
    pub(crate) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self {
            status,
            reason: None,
            object: None,
            text: text.into(),
            is_declined: false,
        }
    }

    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    pub(crate) fn not_found(text: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, text)
    }

    pub(crate) fn conflict(text: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, text)
    }

    pub(crate) fn forbidden(text: impl Into<String>) -> Self {
        Self::of(ReasonCode::NOT_AUTHORIZED, text)
    }

    pub(crate) fn unavailable(text: impl Into<String>) -> Self {
        Self::of(ReasonCode::Q_MGR_NOT_AVAILABLE, text)
    }

    /// A failure with a reason code, which determines the HTTP status.
    pub(crate) fn of(reason: ReasonCode, text: impl Into<String>) -> Self {
        let status = match (reason, status::code(reason)) {
            (ReasonCode::UNEXPECTED_ERROR | ReasonCode::CORRUPT_STORE, _) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            (
                ReasonCode::NO_QUORUM
                | ReasonCode::HOME_NOT_AVAILABLE
                | ReasonCode::IN_DOUBT
                | ReasonCode::CONNECTION_BROKEN,
                _,
            )
            | (_, Code::Unavailable) => StatusCode::SERVICE_UNAVAILABLE,
            (ReasonCode::NO_MSG_AVAILABLE, _) | (_, Code::NotFound) => StatusCode::NOT_FOUND,
            (ReasonCode::CHANGED_MEANWHILE, _) => StatusCode::PRECONDITION_FAILED,
            (_, Code::PermissionDenied) => StatusCode::FORBIDDEN,
            (
                _,
                Code::FailedPrecondition
                | Code::ResourceExhausted
                | Code::Aborted
                | Code::AlreadyExists,
            ) => StatusCode::CONFLICT,
            _ => StatusCode::BAD_REQUEST,
        };
        Self {
            reason: Some(reason),
            ..Self::new(status, text)
        }
    }

    /// A failed sign-in. It does not reveal whether the user exists.
    pub(crate) fn sign_in_failed(status: Status) -> Self {
        let error = Self::from(status);
        match error.reason {
            Some(ReasonCode::NOT_AUTHORIZED) => Self::new(
                StatusCode::UNAUTHORIZED,
                "the user name, password or token is not valid",
            ),
            Some(ReasonCode::CHANNEL_NOT_AVAILABLE) => Self::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too many sign-in attempts; try again in a few seconds",
            ),
            _ => error,
        }
    }

    /// The member of a uniform cluster at which a refused call is to be repeated.
    ///
    /// # Errors
    /// The error itself, unless it is 9022.
    pub(crate) fn into_home(self) -> Result<String> {
        let home = self.object.as_ref().and_then(|it| it.split_once('@'));
        match home {
            Some((member, _)) if self.reason == Some(ReasonCode::HOME_ELSEWHERE) => {
                Ok(member.to_owned())
            }
            _ => Err(self),
        }
    }

    /// False if the request may have taken effect.
    pub(crate) fn changed_nothing(&self) -> bool {
        self.status.is_client_error()
            || self.is_declined
            || self.reason == Some(ReasonCode::NO_QUORUM)
    }

    /// The next step, if the reason code has a help page.
    pub(crate) fn hint(&self) -> Option<String> {
        let reason = self.reason.filter(|reason| reason.page().is_some())?;
        Some(format!(
            "Run `ferrymq rc {}` for likely causes and remedies.",
            reason.get()
        ))
    }

    /// The error that a response stands for: a handler's, or a rejection by the router or an extractor.
    pub(crate) async fn extract(mut response: Response) -> Result<Response> {
        const REJECTION_BYTES_MAX: usize = 4096;
        if let Some(error) = response.extensions_mut().remove::<Self>() {
            return Err(error);
        }
        let status = response.status();
        if !status.is_client_error() {
            return Ok(response);
        }
        let text = match axum::body::to_bytes(response.into_body(), REJECTION_BYTES_MAX).await {
            Ok(text) if !text.is_empty() => String::from_utf8_lossy(&text).into_owned(),
            _ => status.canonical_reason().unwrap_or_default().to_lowercase(),
        };
        Err(Self::new(status, text))
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(object) = self
            .object
            .as_ref()
            .filter(|object| !self.text.contains(*object))
        {
            write!(f, "{object}: ")?;
        }
        f.write_str(&self.text)
    }
}

impl std::error::Error for Error {}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        let error = CallError::from_status(&status);
        Self {
            object: error.object,
            // A broken connection has these reason codes too, but no details.
            is_declined: !status.details().is_empty() && DECLINED.contains(&error.reason.get()),
            ..Self::of(error.reason, error.text)
        }
    }
}

impl From<InvalidCommand> for Error {
    fn from(error: InvalidCommand) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<InvalidValue> for Error {
    fn from(error: InvalidValue) -> Self {
        Self::invalid(error.to_string())
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        (self.status, Extension(self)).into_response()
    }
}
