//! The connection over which `ferrymq-operations` makes its calls.

use tonic::{Request, Response, Status, Streaming};

use crate::connect::Service;
use crate::{Client, ClientError, Responses};

/// Administration over a client's connection. The trait `Operations` of `ferrymq-operations` has the calls.
#[derive(Debug)]
pub struct Admin<'a> {
    pub(crate) client: &'a Client,
}

impl Admin<'_> {
    /// The gRPC channel, which adds the client's credentials to each request.
    #[must_use]
    pub fn service(&self) -> Service {
        self.client.service()
    }

    /// A request that carries the client's deadline.
    pub fn request<T>(&self, message: T) -> Request<T> {
        self.client.request(message)
    }

    /// Waits for a response until the client's deadline.
    ///
    /// # Errors
    /// The node refused the call, the connection is lost, or the time is over.
    pub async fn answer<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, ClientError> {
        self.client.answer(call).await
    }

    /// Applies the client's deadline to a stream of responses.
    pub fn responses<T>(&self, stream: Streaming<T>) -> Responses<T> {
        Responses::new(stream, self.client.deadline())
    }
}
