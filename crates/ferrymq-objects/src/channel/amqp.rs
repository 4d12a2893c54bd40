//! The attributes that only AMQP channels have.

use core::time::Duration;

use ferrymq_types::AttributeValue;

use super::{Channel, keys};
use crate::attribute::{AttributeError, AttributeForm, Attributes};

/// The attributes that only a channel of `CHLTYPE(AMQP)` has. The default value has those of a new channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AmqpChannel<'a> {
    /// `PORT`: the channel serves the listener with this port. Default 5672.
    pub port: u32,
    /// `AMQPKA`: how long a client may send nothing; zero is no limit. `None` is `AUTO`, the default.
    pub keep_alive: Option<Duration>,
    /// `TPROOT`: the topic object whose string precedes every topic address. Default `SYSTEM.BASE.TOPIC`.
    pub topic_root: &'a str,
    /// `TMPMODEL`: the model of temporary queues. Default `SYSTEM.DEFAULT.MODEL.QUEUE`.
    pub temporary_model: &'a str,
    /// `TMPQPRFX`: the start of the names of temporary queues, without the final `*`. Default `AMQP.`.
    pub temporary_prefix: &'a str,
    /// `AUTOQ`: the model of queues that are created on first use. `None`, the default, creates none.
    pub automatic_model: Option<&'a str>,
}

impl Default for AmqpChannel<'_> {
    fn default() -> Self {
        static NONE: Attributes = Attributes::new();
        Self::read(&NONE)
    }
}

impl<'a> AmqpChannel<'a> {
    fn read(kept: &'a Attributes) -> Self {
        let keep_alive = keys::AMQPKA.get(kept).and_then(AttributeValue::as_u64);
        let prefix = keys::TMPQPRFX.text(kept);
        Self {
            port: keys::PORT.number(kept),
            keep_alive: keep_alive.map(Duration::from_millis),
            topic_root: keys::TPROOT.text(kept),
            temporary_model: keys::TMPMODEL.text(kept),
            temporary_prefix: prefix.strip_suffix('*').unwrap_or(prefix),
            automatic_model: keys::AUTOQ.get(kept).and_then(AttributeValue::as_str),
        }
    }

    /// Checks the values that the table cannot.
    pub(crate) fn check(&self) -> Result<(), AttributeError> {
        let refuse = |keyword, given, allowed| Err(AttributeError::value(keyword, given, allowed));
        let prefix = AttributeValue::text(self.temporary_prefix);
        if self.temporary_model.is_empty() {
            refuse("TMPMODEL", "", "the name of a model queue")
        } else if AttributeForm::NamePart.check(&prefix).is_err() {
            let allowed = "the start of a queue name, such as 'AMQP.*'";
            refuse("TMPQPRFX", self.temporary_prefix, allowed)
        } else {
            Ok(())
        }
    }
}

impl Channel {
    /// Its AMQP attributes, if it is of `CHLTYPE(AMQP)`.
    #[must_use]
    pub fn amqp(&self) -> Option<AmqpChannel<'_>> {
        matches!(self, Self::Amqp(_)).then(|| AmqpChannel::read(&self.base().kept))
    }
}
