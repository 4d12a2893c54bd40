//! Subscriptions. Publications are put: to an open topic, or by [`crate::wire::PutRequest`] with a topic in it.

use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{CloseCall, CloseOption, RequestPublicationsCall, SubscribeCall};

use super::{Queue, Session, done, expecting};
use crate::ClientError;

/// A subscription that this session has open. One that is not durable ends with it.
#[derive(Debug)]
pub struct Subscription<'a> {
    session: &'a Session,
    handle: u64,
    /// Its name, by which a durable one is taken up again.
    pub name: String,
    /// The topic string, wildcards included.
    pub topic: String,
    /// Where publications are.
    pub queue: String,
    /// That queue, open for input, if the queue manager made it for the subscription.
    pub messages: Option<Queue<'a>>,
    /// It was there already.
    pub resumed: bool,
}

impl Session {
    /// Subscribes to topics. `MQSUB`. When this returns, the subscription is durable, if it is to be, and has what was retained for it.
    ///
    /// # Errors
    /// 2425 for what is no topic string, 2428, 2429 and 2432 for a subscription that is not there, in use, or another; 2436 and 2503
    /// where the topic does not allow it; 2526; what ends the session.
    pub async fn subscribe(&self, wanted: SubscribeCall) -> Result<Subscription<'_>, ClientError> {
        let subscribing = self.ask(Call::Subscribe(wanted), expecting!(Subscribe));
        let subscribed = subscribing.await?;
        let messages = (subscribed.queue_handle != 0)
            .then(|| Queue::of(self, subscribed.queue_handle, &subscribed.queue));
        Ok(Subscription {
            session: self,
            handle: subscribed.handle,
            name: subscribed.name,
            topic: subscribed.topic,
            queue: subscribed.queue,
            messages,
            resumed: subscribed.resumed,
        })
    }
}

impl Subscription<'_> {
    /// Asks for the retained publications of its topics, and returns how many came. `MQSUBRQ`.
    ///
    /// # Errors
    /// 2437 if there are none; what ends the session.
    pub async fn request_publications(&self) -> Result<u32, ClientError> {
        let handle = self.handle;
        let request = Call::RequestPublications(RequestPublicationsCall { handle });
        let answer = self.session.ask(request, expecting!(Publications)).await?;
        Ok(answer.publications)
    }

    /// Closes the subscription: one that is durable is kept, with what comes to its queue.
    ///
    /// # Errors
    /// What ends the session.
    pub async fn close(self) -> Result<(), ClientError> {
        self.close_with(CloseOption::Unspecified).await
    }

    /// Removes the subscription, and with it the queue that was made for it.
    ///
    /// # Errors
    /// 2045 for one that a command defined; what ends the session.
    pub async fn remove(self) -> Result<(), ClientError> {
        self.close_with(CloseOption::RemoveSubscription).await
    }

    async fn close_with(self, option: CloseOption) -> Result<(), ClientError> {
        let close = Call::Close(CloseCall {
            handle: self.handle,
            option: option.into(),
        });
        self.session.ask(close, done).await
    }
}
