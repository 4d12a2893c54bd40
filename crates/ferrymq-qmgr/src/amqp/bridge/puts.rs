//! A producer's messages as puts.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_amqp::{Address, Error, LinkId, Outcome, Receipt, TransactionId, message};
use ferrymq_engine::{Context, Object, Put, PutOptions};
use ferrymq_objects::Authority;
use ferrymq_types::{MessageId, Persistence, ReasonCode, UnitOfWorkId};
use xxhash_rust::xxh3::xxh3_128;

use super::{Bridge, Peer};
use crate::application::{Caller, PutCall};

/// Queues of which a connection remembers that it has asked for their creation.
const CREATED_MAX: usize = 1024;

impl Bridge {
    pub(super) fn put(
        &mut self,
        peer: &Peer<'_>,
        link: LinkId,
        payload: &Bytes,
        transaction: Option<TransactionId>,
        receipt: &Receipt,
    ) -> Result<PutCall, Error> {
        let (caller, now) = (peer.caller, peer.caller.now());
        let sent = message::to_native(payload, now)?;
        if let Some(user) = &sent.user_id {
            self.check_sender(caller, user)?;
        }
        let object = match self.links.get(&link).and_then(|link| link.producer()) {
            Some(Some(object)) => object,
            Some(None) => self.named_object(caller, sent.to.as_ref())?,
            None => {
                return Err(Error::from_reason(
                    ReasonCode::HOBJ_ERROR,
                    "the link has ended",
                ));
            }
        };
        let syncpoint = transaction.map(|it| self.unit(caller, it)).transpose()?;
        let descriptor = sent.descriptor;
        // After a failover Qpid JMS repeats an unanswered send, byte for byte. Other clients may reuse an id for a new message.
        let may_be_repeated = self.is_qpid_jms
            && syncpoint.is_none()
            && !receipt.is_presettled()
            && descriptor.persistence == Persistence::Persistent
            && descriptor.message_id != MessageId::NONE;
        let token = may_be_repeated.then(|| UnitOfWorkId::new(xxh3_128(payload).to_be_bytes()));
        Ok(PutCall {
            expiry: descriptor.expires_at.map(|at| at.since(now)),
            delay: sent.deliver_at.map_or(Duration::ZERO, |at| at.since(now)),
            brief: true,
            put: Box::new(Put {
                object,
                priority: Some(descriptor.priority),
                persistence: Some(descriptor.persistence),
                descriptor,
                header: Bytes::new(),
                body: sent.data,
                context: Context::Default,
                options: PutOptions::default(),
                syncpoint,
                logical_order: false,
                token,
            }),
        })
    }

    /// Refuses a message. A producer that expects no answer learns of it by losing its link.
    pub(super) fn reject(
        &mut self,
        peer: &mut Peer<'_>,
        link: LinkId,
        receipt: Receipt,
        error: Error,
    ) {
        let is_presettled = receipt.is_presettled();
        peer.settle(receipt, Outcome::Rejected(Some(error.clone())));
        // One of them may have been deleted.
        self.created.clear();
        if is_presettled {
            self.fail(peer, link, error);
        }
    }

    /// Consumers trust `user-id`.
    fn check_sender(&self, caller: &Caller, user: &[u8]) -> Result<(), Error> {
        let own = [
            Some(caller.user()),
            self.settings.authenticated_user.as_deref(),
        ];
        if own
            .into_iter()
            .flatten()
            .any(|name| name.as_bytes() == user)
        {
            return Ok(());
        }
        let text = format!(
            "the message's user-id is not the connection's user, {}; leave it out",
            caller.user()
        );
        Err(Error::from_reason(ReasonCode::NOT_AUTHORIZED, &text))
    }

    /// Where a message of an anonymous producer goes.
    fn named_object(&mut self, caller: &Caller, to: Option<&Address>) -> Result<Object, Error> {
        let address = to.ok_or_else(|| {
            let text = "neither the link nor the message's `to` has an address";
            Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, text)
        })?;
        let object = self.object(caller, address)?;
        if let Object::Named(name) = &object
            && !self.created.contains(&name.queue)
            && let Some(create) = self.creation(caller, address, name, Authority::Put)
        {
            if self.created.len() >= CREATED_MAX {
                self.created.clear();
            }
            self.created.insert(name.queue.clone());
            self.calls.tell(create);
        }
        Ok(object)
    }
}
