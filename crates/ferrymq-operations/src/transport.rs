//! How calls reach a node: over a client's connection, or inside the node's own process.

use std::fmt;

use ferrymq_client::{Admin, ClientError};
use futures::stream::{self, BoxStream};
use futures::{Stream, TryStreamExt as _};
use tonic::Streaming;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::service::Routes;
use tower::util::{MapErr, MapResponse};

use crate::calls::{Call, Channel};

/// A channel to a node, with one caller's identity, time limit and error type.
#[tonic::async_trait]
pub trait Transport: Sync {
    /// Why a call failed.
    type Error: Send + 'static;

    /// Makes any administration call.
    async fn call<C: Call>(&self, request: C) -> Result<C::Response, Self::Error>;

    /// Reads the stream that a call has returned.
    fn follow<T: Send + 'static>(&self, stream: Streaming<T>) -> Responses<T, Self::Error>;

    /// The error for a response that lacks a required part.
    fn incomplete_response() -> Self::Error;
}

/// The responses of a streaming call. Dropping them cancels the call.
pub struct Responses<T, E>(BoxStream<'static, Result<T, E>>);

impl<T, E> Responses<T, E> {
    /// Wraps a stream.
    pub fn new(stream: impl Stream<Item = Result<T, E>> + Send + 'static) -> Self {
        Self(Box::pin(stream))
    }

    /// The next response; `None` after the last.
    ///
    /// # Errors
    /// The call failed.
    pub async fn next(&mut self) -> Result<Option<T>, E> {
        self.0.try_next().await
    }

    /// The remaining responses.
    pub fn into_stream(self) -> BoxStream<'static, Result<T, E>> {
        self.0
    }
}

impl<T, E> fmt::Debug for Responses<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responses").finish_non_exhaustive()
    }
}

/// A channel to the services of this process.
#[must_use]
pub fn in_process(services: Routes) -> Channel {
    let never = |error: !| -> tonic::transport::Error { error };
    Channel::new(MapErr::new(services, never))
}

#[tonic::async_trait]
impl Transport for Admin<'_> {
    type Error = ClientError;

    async fn call<C: Call>(&self, request: C) -> Result<C::Response, ClientError> {
        let call = C::send(channel(self), self.request(request));
        self.answer(call).await
    }

    fn follow<T: Send + 'static>(&self, stream: Streaming<T>) -> Responses<T, ClientError> {
        let responses = self.responses(stream);
        Responses::new(stream::try_unfold(responses, |mut responses| async move {
            let next = responses.next().await;
            next.map(|next| next.map(|response| (response, responses)))
        }))
    }

    fn incomplete_response() -> ClientError {
        ClientError::UnexpectedAnswer
    }
}

fn channel(admin: &Admin<'_>) -> Channel {
    let boxed = |response: http::Response<_>| response.map(Body::new);
    Channel::new(MapResponse::new(admin.service(), boxed))
}
