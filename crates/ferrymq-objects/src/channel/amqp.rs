//! AMQP channels.
//!
//! The released `Channel` and `ObjectKind` can gain no variant. An AMQP channel is therefore a server-connection channel with the
//! attribute `CHLTYPE(AMQP)`, which selects the table below. Commands carry the same attribute.

use core::time::Duration;

use super::attributes::{BASE, CipherName, SVRCONN, set_uniform_mark, uniform_mark};
use crate::table::codec::{date, time};
use crate::table::forms::{
    DESCRIPTION, MESSAGE_LENGTH, NAME, NINES, SHOWN, YES_NO, number, number_or, one_of, text, words,
};
use crate::table::{Declaration, attributes};
use crate::{
    AttributeError, AttributeForm, AttributeProblem, AttributeSpec, AttributeValue, Attributes,
    Channel, ChannelBase, Command, NoEffect, ObjectKind, ServerConnectionChannel,
    SslClientAuthentication, any_channel_attribute,
};

const ADDRESSES: NoEffect = NoEffect::missed("the node listens on the address of listen.amqp");
const CLIENT_IDS: NoEffect = NoEffect::missed(
    "a client id is not verified and cannot be the user; the channel admits nobody while this is set",
);

// Source: IBM MQ, "DEFINE CHANNEL", AMQP channel. `AUTOQ` and `MAXINSTC` are FerryMQ's.
attributes! {
    Channel, &[ObjectKind::ServerConnectionChannel];
    ALTDATE: SHOWN => computed(|o| Some(date(o.base().altered)));
    ALTTIME: SHOWN => computed(|o| Some(time(o.base().altered)));
    AMQPKA: number_or("AUTO", 0, 999_999_999) => sparse("AUTO");
    AUTOQ: NAME => sparse("");
    // `ChannelBase::certificate_label` reads it with the key of the other channels.
    CERTLABL: text(64) => descriptive("");
    CHLTYPE: words(&[AmqpChannel::TYPE]) => sparse("").since(Command::VERSION_OF_AMQP);
    DESCR: DESCRIPTION => field(BASE, description);
    LOCLADDR: text(48) => ignored("", ADDRESSES);
    MAXINST: NINES => field(SVRCONN, max_instances);
    MAXINSTC: NINES => field(SVRCONN, max_instances_per_client);
    MAXMSGL: MESSAGE_LENGTH => field(BASE, max_message_length);
    MCAUSER: text(64) => field(SVRCONN, mca_user);
    PORT: number(1, 65_535) => sparse("5672");
    SSLCAUTH: one_of::<SslClientAuthentication>() => field(SVRCONN, ssl_client_authentication);
    SSLCIPH: text(64) => field(BASE, ssl_cipher as CipherName);
    SSLPEER: text(1024) => field(BASE, ssl_peer_name);
    TMPMODEL: NAME => sparse("SYSTEM.DEFAULT.MODEL.QUEUE");
    TMPQPRFX: text(32) => sparse("AMQP.*");
    TPROOT: AttributeForm::ObjectName => sparse("SYSTEM.BASE.TOPIC");
    UNIFORM: YES_NO => custom(uniform_mark, set_uniform_mark).since(Command::VERSION_OF_UNIFORM_CLUSTERS);
    USECLTID: YES_NO => ignored("NO", CLIENT_IDS);
}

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
    /// The value of `CHLTYPE`.
    pub const TYPE: &'static str = "AMQP";

    /// The channel that new ones take their attributes from. No client can use it.
    pub const DEFAULT_OBJECT: &'static str = "SYSTEM.DEF.AMQP";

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

    /// Whether the attributes of a command or a definition include `CHLTYPE(AMQP)`.
    #[must_use]
    pub fn is_named_in(attributes: &Attributes) -> bool {
        keys::CHLTYPE.get(attributes).is_some()
    }

    /// The attribute of AMQP channels that `word`, in upper case, names.
    ///
    /// # Errors
    /// [`AttributeProblem`]: not known, not supported, or of another channel type.
    pub fn attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
        match declaration(word) {
            Some(found) => Ok(&found.spec),
            None => any_channel_attribute(word).and(Err(AttributeProblem::NotApplicable)),
        }
    }

    /// The attributes of AMQP channels besides `CHLTYPE`, alphabetically.
    #[must_use]
    pub fn attributes() -> Vec<&'static AttributeSpec> {
        let all = ROWS.iter().map(|row| &row.declaration.spec);
        all.filter(|spec| spec.keyword != keys::CHLTYPE.keyword)
            .collect()
    }

    /// Checks the values that the table cannot.
    pub(crate) fn check(&self) -> Result<(), AttributeError> {
        let refuse = |keyword, given: &str, allowed: &str| {
            let (given, allowed) = (given.to_owned(), allowed.to_owned());
            Err(AttributeError::new(
                keyword,
                AttributeProblem::Value { given, allowed },
            ))
        };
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

pub(crate) fn declaration(word: &str) -> Option<&'static Declaration> {
    let mut all = ROWS.iter().map(|row| &row.declaration);
    all.find(|declaration| declaration.spec.is(word))
}

impl ChannelBase {
    pub(super) fn is_amqp(&self) -> bool {
        AmqpChannel::is_named_in(&self.kept)
    }

    pub(crate) fn make_amqp(&mut self) {
        let word = AttributeValue::Word(AmqpChannel::TYPE.to_owned());
        self.kept.put(keys::CHLTYPE.keyword, Some(word));
    }
}

impl ServerConnectionChannel {
    /// Its AMQP attributes if it is of `CHLTYPE(AMQP)`; `None` if it is of `CHLTYPE(SVRCONN)`.
    #[must_use]
    pub fn amqp(&self) -> Option<AmqpChannel<'_>> {
        (self.base.is_amqp()).then(|| AmqpChannel::read(&self.base.kept))
    }
}

impl Channel {
    /// The value of `CHLTYPE`. Unlike [`Channel::kind`] it tells `AMQP` from `SVRCONN`.
    #[must_use]
    pub fn type_word(&self) -> &'static str {
        self.kind().type_word_of(&self.base().kept)
    }
}
