//! A producer's messages as puts.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_amqp::{Address, Error, LinkId, Outcome, Receipt, TransactionId, message};
use ferrymq_engine::{Context, Object, Put, PutOptions};
use ferrymq_objects::Authority;
use ferrymq_runtime::text::shorten;
use ferrymq_types::{MessageId, Persistence, ReasonCode, UnitOfWorkId};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_128;

use super::{Bridge, Peer};
use crate::amqp::compatibility::Caveat;
use crate::amqp::repeats;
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
    ) -> Result<(PutCall, Option<Caveat>), Error> {
        let (caller, now) = (peer.caller, peer.caller.now());
        let marked = self.library.and_then(|_| repeats::split_age(payload));
        let (repeat_age, payload) = marked
            .as_ref()
            .map_or((None, payload), |(age, rest)| (Some(*age), rest));
        let sent = message::to_native(payload, now)?;
        if let Some(user) = &sent.user_id {
            self.check_sender(caller, user)?;
        }
        let (object, caveat) = match self.links.get(&link).and_then(|link| link.producer()) {
            Some(Some(object)) => (object, None),
            Some(None) => self.named_object(caller, sent.to.as_ref())?,
            None => {
                return Err(Error::from_reason(
                    ReasonCode::HOBJ_ERROR,
                    "the link has ended",
                ));
            }
        };
        self.compatibility.note_message(caller, &sent);
        let syncpoint = transaction.map(|it| self.unit(caller, it)).transpose()?;
        let descriptor = sent.descriptor;
        // After a failover Qpid JMS repeats an unanswered send, byte for byte. Other clients may reuse an id for a new message.
        let may_be_repeated = self.is_qpid_jms
            && syncpoint.is_none()
            && !receipt.is_presettled()
            && descriptor.persistence == Persistence::Persistent
            && descriptor.message_id != MessageId::NONE;
        let token = may_be_repeated.then(|| UnitOfWorkId::new(xxh3_128(payload).to_be_bytes()));
        let call = PutCall {
            expiry: descriptor.expires_at.map(|at| at.since(now)),
            delay: sent.deliver_at.map_or(Duration::ZERO, |at| at.since(now)),
            brief: true,
            is_user_id_checked: true,
            repeat_age,
            put: Box::new(Put {
                object,
                priority: Some(descriptor.priority),
                persistence: sent.persistence,
                descriptor,
                header: Bytes::new(),
                body: sent.data,
                context: Context::Default,
                options: PutOptions::default(),
                syncpoint,
                logical_order: false,
                token,
            }),
        };
        Ok((call, caveat))
    }

    pub(super) fn reject(&mut self, peer: &mut Peer<'_>, receipt: Receipt, error: Error) {
        peer.settle(receipt, Outcome::Rejected(Some(error)));
        // One of them may have been deleted.
        self.created.clear();
    }

    /// Logs the first presettled message of the connection that was refused, then the tenth, the hundredth and so on.
    pub(super) fn log_discarded(&mut self, caller: &Caller, error: &Error) {
        self.discarded += 1;
        if self.discarded == 10_u64.pow(self.discarded.ilog10()) {
            warn!(
                id = "FMQ9448W",
                qmgr = %caller.queue_manager_name(),
                client = shorten(&self.client_id, 100),
                messages = self.discarded,
                cause = shorten(error.description(), 400),
                "refused a presettled AMQP message; its producer must send unsettled to learn of refusals"
            );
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
    fn named_object(
        &mut self,
        caller: &Caller,
        to: Option<&Address>,
    ) -> Result<(Object, Option<Caveat>), Error> {
        let address = to.ok_or_else(|| {
            let text = "neither the link nor the message's `to` has an address";
            Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, text)
        })?;
        let caveat = self.compatibility.check_destination(caller, address)?;
        let object = self.object(caller, address)?;
        if let Object::Named(name) = &object
            && caveat.is_none()
            && !self.created.contains(&name.queue)
            && let Some(create) = self.creation(caller, address, name, Authority::Put)
        {
            if self.created.len() >= CREATED_MAX {
                self.created.clear();
            }
            self.created.insert(name.queue.clone());
            self.calls.tell(create);
        }
        Ok((object, caveat))
    }
}
