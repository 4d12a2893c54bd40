//! What a subscription asks for: the attributes of a SUB object, read once. Applications ask with the same attributes.
//!
//! Source: IBM MQ, "DEFINE SUB".

use core::time::Duration;

use ferrymq_types::{
    AccountingToken, AttributeValue, CorrelationId, Priority, QueueManagerName, QueueName,
    ReasonCode, TopicString,
};

use crate::attribute::Attributes;
use crate::kept::subscription::keys;
use crate::kept::{KeptName, KeptObject};
use crate::kind::{KeptKind, ObjectKind};
use crate::queue_manager::QueueManager;
use crate::table::{Key, Tabled};
use crate::topic::TopicError;

/// What the wildcards of a subscription are. `WSCHEMA`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum WildcardSchema {
    /// `TOPIC`: `#` is any number of levels, `+` is one.
    #[default]
    Topic,
    /// `CHAR`: `*` is any number of characters, `?` is one, `%` takes the meaning from the next.
    Character,
}

/// The correlation id of what a subscriber gets. `DESTCORL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublicationCorrelation {
    /// The id of the subscription: blank.
    Subscription,
    /// That of the publisher: zeros.
    Publisher,
    /// This one.
    Given(CorrelationId),
}

/// The priority of what a subscriber gets. `PUBPRTY`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublicationPriority {
    /// `ASPUB`.
    AsPublished,
    /// `ASQDEF`.
    AsQueueDefined,
    /// This one.
    Given(Priority),
}

/// What a subscription asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionTerms {
    /// The topic string of `TOPICOBJ` and `TOPICSTR` together, wildcards included.
    pub topic: TopicString,
    /// `WSCHEMA`.
    pub schema: WildcardSchema,
    /// `DEST` and `DESTQMGR`; `None`: the queue manager makes a queue. `DESTCLAS(MANAGED)`.
    pub destination: Option<(QueueName, Option<QueueManagerName>)>,
    /// `DESTCORL`.
    pub correlation: PublicationCorrelation,
    /// `SELECTOR`; blank is none.
    pub selector: String,
    /// `USERDATA`.
    pub user_data: String,
    /// `EXPIRY`: how long it lasts from its definition on; `None` for ever.
    pub expiry: Option<Duration>,
    /// `PSPROP`: whether messages say what they are about in their properties.
    pub has_properties: bool,
    /// `PUBACCT`.
    pub accounting_token: Option<AccountingToken>,
    /// `PUBAPPID`.
    pub application_identity_data: String,
    /// `PUBPRTY`.
    pub priority: PublicationPriority,
    /// `SUBUSER`: whose messages they are.
    pub user: String,
    /// `REQONLY`: publications are retained ones that are asked for, and no others.
    pub request_only: bool,
    /// `SUBSCOPE`: whether it gets what was published at other queue managers of a cluster.
    pub hears_others: bool,
}

/// Why a subscription cannot be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TermsError {
    /// Its topic is none.
    #[error(transparent)]
    Topic(#[from] TopicError),
    /// `DEST` is missing.
    #[error("DEST is required, or DESTCLAS(MANAGED)")]
    Destination,
    /// `DESTCORL` or `PUBACCT` is no hexadecimal number.
    #[error("{0} takes hexadecimal digits")]
    Digits(&'static str),
}

impl TermsError {
    /// The reason code.
    #[must_use]
    pub const fn reason(self) -> ReasonCode {
        match self {
            Self::Topic(TopicError::UnknownObject) => ReasonCode::UNKNOWN_OBJECT_NAME,
            Self::Topic(TopicError::String(_)) => ReasonCode::TOPIC_STRING_ERROR,
            Self::Destination => ReasonCode::INVALID_DESTINATION,
            Self::Digits(_) => ReasonCode::OPTIONS_ERROR,
        }
    }
}

/// Digits that may be quoted as IBM MQ shows them: `X'00'`.
fn digits(text: &str) -> &str {
    let quoted = text
        .strip_prefix("X'")
        .or_else(|| text.strip_prefix("x'"))
        .and_then(|rest| rest.strip_suffix('\''));
    quoted.unwrap_or(text)
}

impl KeptObject {
    /// The subscriptions of a queue manager that commands defined, and that are to be; the default object is none.
    pub fn subscriptions(queue_manager: &QueueManager) -> impl Iterator<Item = &Self> {
        let default = ObjectKind::Kept(KeptKind::Subscription).default_object();
        let kept = queue_manager.kept.values();
        kept.filter(|object| object.name.kind() == KeptKind::Subscription)
            .filter(move |object| object.name.as_str() != default)
    }

    /// What a SUB object asks for.
    ///
    /// # Errors
    /// [`TermsError`]: there is no such subscription until somebody mends it.
    pub fn terms(&self, queue_manager: &QueueManager) -> Result<SubscriptionTerms, TermsError> {
        let text = |key: Key| key.text(&self.kept);
        let topic = queue_manager.resolve_topic(text(keys::TOPICOBJ), text(keys::TOPICSTR))?;
        let destination = match (text(keys::DESTCLAS), QueueName::new(text(keys::DEST)).ok()) {
            ("MANAGED", _) => None,
            (_, Some(queue)) => Some((queue, QueueManagerName::new(text(keys::DESTQMGR)).ok())),
            (_, None) => return Err(TermsError::Destination),
        };
        let correlation = match digits(text(keys::DESTCORL)) {
            "" => PublicationCorrelation::Subscription,
            given => match CorrelationId::from_hex(given) {
                Some(id) if id.is_none() => PublicationCorrelation::Publisher,
                Some(id) => PublicationCorrelation::Given(id),
                None => return Err(TermsError::Digits("DESTCORL")),
            },
        };
        let accounting_token = match digits(text(keys::PUBACCT)) {
            "" => None,
            given => Some(AccountingToken::from_hex(given).ok_or(TermsError::Digits("PUBACCT"))?),
        };
        let priority = match keys::PUBPRTY.get(&self.kept) {
            Some(AttributeValue::Word(word)) if word == "ASQDEF" => {
                PublicationPriority::AsQueueDefined
            }
            given => given
                .and_then(AttributeValue::as_u64)
                .and_then(|n| Priority::new(u8::try_from(n).ok()?))
                .map_or(PublicationPriority::AsPublished, PublicationPriority::Given),
        };
        let expiry = keys::EXPIRY
            .get(&self.kept)
            .and_then(AttributeValue::as_u64);
        Ok(SubscriptionTerms {
            topic,
            schema: match text(keys::WSCHEMA) {
                "CHAR" => WildcardSchema::Character,
                _ => WildcardSchema::Topic,
            },
            destination,
            correlation,
            selector: text(keys::SELECTOR).to_owned(),
            user_data: text(keys::USERDATA).to_owned(),
            expiry: expiry.map(|tenths| Duration::from_millis(tenths.saturating_mul(100))),
            has_properties: text(keys::PSPROP) != "NONE",
            accounting_token,
            application_identity_data: text(keys::PUBAPPID).to_owned(),
            priority,
            user: text(keys::SUBUSER).to_owned(),
            request_only: text(keys::REQONLY) == "YES",
            hears_others: text(keys::SUBSCOPE) != "QMGR",
        })
    }

    /// Whether only the user `SUBUSER` and administrators may resume this subscription. `VARUSER(FIXED)`.
    #[must_use]
    pub fn has_fixed_user(&self) -> bool {
        keys::VARUSER.text(&self.kept) == "FIXED"
    }

    /// A subscription of an application with these attributes.
    ///
    /// # Errors
    /// 2440 for a name that is none, 2046 for an attribute that a subscription does not have or take.
    pub fn subscription(name: &str, attributes: &Attributes) -> Result<Self, ReasonCode> {
        let name = KeptName::new(KeptKind::Subscription, name);
        let mut object = Self::with_defaults(name.map_err(|_| ReasonCode::SUB_NAME_ERROR)?);
        object
            .set_all(attributes)
            .map_err(|_| ReasonCode::OPTIONS_ERROR)?;
        Ok(object)
    }
}
