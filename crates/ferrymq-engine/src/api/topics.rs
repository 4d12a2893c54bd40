//! What is asked about topics.

use ferrymq_objects::Attributes;
use ferrymq_types::CorrelationId;

use super::effect::Opened;
use super::input::HandleId;

/// What a topic is called: an object, a string, or both, of which the object's topic string comes first. `ObjectName`, `ObjectString`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicName {
    /// A TOPIC object; blank is none.
    pub object: String,
    /// A topic string; blank is none.
    pub string: String,
}

/// A subscription that an application wants. `MQSUB`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subscribe {
    /// `SubName`; blank: it is given one, by which operators find it. A durable one needs a name: 2440.
    pub name: String,
    /// What it asks for, by the keywords of `DEFINE SUB`; without `DEST` a queue is made. To resume one nothing need be said.
    pub attributes: Attributes,
    /// It is kept when the application goes. `MQSO_DURABLE`.
    pub durable: bool,
    /// It may be made, if there is none of the name: 2428 else. `MQSO_CREATE`.
    pub create: bool,
    /// It may be there already: 2432 else. `MQSO_RESUME`.
    pub resume: bool,
    /// A new one does not get what was published and retained before. `MQSO_NEW_PUBLICATIONS_ONLY`.
    pub new_publications_only: bool,
    /// Refused with 2161 while the queue manager quiesces. `MQSO_FAIL_IF_QUIESCING`.
    pub fail_if_quiescing: bool,
}

/// A subscription with the rules of Jakarta Messaging. Its copies keep the publisher's ids, and it gets no retained publications.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JmsSubscription {
    /// Any text. Durable and non-durable subscriptions have separate names. Without one it is neither durable nor shared.
    pub name: Option<String>,
    /// Its topic, with the wildcards of `WSCHEMA(TOPIC)`.
    pub topic: TopicName,
    /// Blank is none.
    pub selector: String,
    /// It outlives its last user.
    pub durable: bool,
    /// It may have several users, and each publication goes to one of them.
    pub shared: bool,
    /// It gets no publications from its users' connections, nor, if it is durable, from any with the same client id.
    pub no_local: bool,
}

/// An application has a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribed {
    /// By which it is closed, and retained publications are asked for.
    pub handle: HandleId,
    /// Its name.
    pub name: String,
    /// `SUBID`.
    pub id: CorrelationId,
    /// The topic string, wildcards included.
    pub topic: String,
    /// Its queue, open for input, if the queue manager made it.
    pub queue: Option<Opened>,
    /// The name of its queue.
    pub destination: String,
    /// Whether it was there already.
    pub resumed: bool,
}
