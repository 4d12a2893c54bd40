//! Refuses or logs the features of other brokers that would otherwise be accepted without effect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_amqp::{Address, AttachRequest, Error, Role, message};
use ferrymq_runtime::text::shorten;
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use tracing::warn;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::request_ids::RequestIds;
use super::vendor_addresses::{Objection, may_be_special, objection};
use crate::application::{Answer, Caller};

/// A warning is logged once for each destination in this period, up to [`WARNINGS_MAX`] in all.
const WARNING_PERIOD: Duration = Duration::from_secs(3600);
const WARNINGS_MAX: usize = 100;

/// Characters of an address that an error or a warning repeats.
const ADDRESS_SHOWN_MAX: usize = 100;

/// Fields that only another broker offers to selectors.
const FOREIGN_FIELDS: [&str; 11] = [
    "AMQPriority",
    "AMQExpiration",
    "AMQDurable",
    "AMQTimestamp",
    "AMQSize",
    "AMQUserID",
    "AMQGroupID",
    "_AMQ_ORIG_MESSAGE_ID",
    "_AMQ_ORIG_ROUTING_TYPE",
    "JMSActiveMQ",
    "JMS_IBM_MQMD_",
];

/// A special address. It works for a queue or durable subscription that exists, but creates none.
#[derive(Debug)]
pub(super) struct Caveat {
    address: String,
    advice: String,
}

impl Caveat {
    fn to_error(&self) -> Error {
        let text = format!(
            "{}: {}",
            shorten(&self.address, ADDRESS_SHOWN_MAX),
            self.advice
        );
        Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, &text)
    }
}

/// What the connections of a listener share.
#[derive(Debug, Default)]
pub(super) struct Compatibility {
    request_ids: Arc<RequestIds>,
    /// When the period began, and the hashes of its warnings.
    warned: Mutex<Option<(Instant, BTreeSet<u64>)>>,
}

impl Compatibility {
    pub(super) fn request_ids(&self) -> Arc<RequestIds> {
        self.request_ids.clone()
    }

    pub(super) fn check_destination(
        &self,
        caller: &Caller,
        address: &Address,
    ) -> Result<Option<Caveat>, Error> {
        if !may_be_special(&address.name) {
            return Ok(None);
        }
        self.check(caller, address, false)
    }

    pub(super) fn check_link(
        &self,
        caller: &Caller,
        request: &AttachRequest,
    ) -> Result<Option<Caveat>, Error> {
        let terminus = &request.terminus;
        let Some(address) = terminus.destination().filter(|_| !terminus.is_dynamic) else {
            return Ok(None);
        };
        let selector = terminus.selector.as_deref();
        if selector.is_some_and(|text| FOREIGN_FIELDS.iter().any(|it| text.contains(it))) {
            let advice = "the selector names a field that only another broker sets; use the JMS header fields, Root.MQMD.* or JMS_FerryMQ_DeadLetter*";
            self.warn(caller, &address.name, advice);
        }
        match self.check(caller, &address, request.role != Role::Producer)? {
            Some(caveat) if address.kind.is_topic() && !terminus.is_durable => {
                Err(caveat.to_error())
            }
            caveat => Ok(caveat),
        }
    }

    fn check(
        &self,
        caller: &Caller,
        address: &Address,
        reads: bool,
    ) -> Result<Option<Caveat>, Error> {
        match objection(address, reads, &caller.definitions()) {
            Some(Objection::Refuse(advice)) => {
                let may_exist = if address.kind.is_topic() {
                    reads
                } else {
                    !address.name.contains('?')
                };
                let caveat = Caveat {
                    address: address.name.clone(),
                    advice,
                };
                return if may_exist {
                    Ok(Some(caveat))
                } else {
                    Err(caveat.to_error())
                };
            }
            Some(Objection::Warn(advice)) => self.warn(caller, &address.name, advice),
            None => {}
        }
        Ok(None)
    }

    /// Takes the answer to the call that used a special address. Returns the error for the client if nothing has that address.
    pub(super) fn conclude(
        &self,
        caller: &Caller,
        caveat: &Caveat,
        answer: &Answer,
    ) -> Option<Error> {
        match answer {
            Answer::Failed(error) => [ReasonCode::UNKNOWN_OBJECT_NAME, ReasonCode::NO_SUBSCRIPTION]
                .contains(&error.reason)
                .then(|| caveat.to_error()),
            Answer::Subscription(found) if !found.topic.string.ends_with(&caveat.address) => {
                Some(caveat.to_error())
            }
            _ => {
                self.warn(caller, &caveat.address, &caveat.advice);
                None
            }
        }
    }

    /// Remembers the ids of a request, and logs the properties that have no effect.
    pub(super) fn note_message(&self, caller: &Caller, sent: &message::Put) {
        self.request_ids.remember(caller.user(), &sent.descriptor);
        for advice in &sent.warnings {
            self.warn(caller, sent.to.as_ref().map_or("", |it| &it.name), advice);
        }
    }

    fn warn(&self, caller: &Caller, address: &str, advice: &str) {
        let hash = xxh3_64_with_seed(address.as_bytes(), xxh3_64(advice.as_bytes()));
        let mut warned = self.warned.lock();
        warned.take_if(|(since, _)| since.elapsed() >= WARNING_PERIOD);
        let (_, hashes) = warned.get_or_insert_with(|| (Instant::now(), BTreeSet::new()));
        if hashes.len() < WARNINGS_MAX && hashes.insert(hash) {
            let destination = shorten(address, ADDRESS_SHOWN_MAX);
            warn!(id = "FMQ9447W", qmgr = %caller.queue_manager_name(), user = caller.user(), destination, advice = shorten(advice, 400), "a feature of another broker has no effect");
        }
    }
}
