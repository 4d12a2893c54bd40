//! JMS subscriptions: shared or unshared, and replaced when their terms change.
//!
//! Source: Jakarta Messaging 3.1, "Receiving messages from topics".

use ferrymq_objects::Attributes;
use ferrymq_selector::CONSUMER_SELECTOR_LENGTH_MAX;
use ferrymq_types::{AttributeValue, Position, ReasonCode};

use super::{SubscriptionHandler, differences};
use crate::api::{
    Answer, ConnectionId, Failure, JmsSubscription, Reply, Step, Subscribe, TopicName,
};
use crate::topics::{JmsTerms, Subscription, jms_subscription_name};

/// `SELECTOR` holds one line, so line breaks and tabs between tokens become spaces. 2519 for a control character in a string.
fn one_line(selector: &str) -> Result<String, Failure> {
    if selector.trim().len() > CONSUMER_SELECTOR_LENGTH_MAX {
        let text = format!(
            "the selector of a subscription can have {CONSUMER_SELECTOR_LENGTH_MAX} bytes; shorten it with IN or LIKE"
        );
        return Err(Failure::of(ReasonCode::SELECTION_STRING_ERROR, &text));
    }
    let mut in_string = false;
    let line = selector.trim().chars().map(|c| {
        in_string ^= c == '\'';
        match c {
            _ if !c.is_control() => Ok(c),
            _ if c.is_whitespace() && !in_string => Ok(' '),
            _ => Err(Failure::of(
                ReasonCode::SELECTION_STRING_ERROR,
                &"the selector of a subscription cannot compare with a control character; use LIKE with _",
            )),
        }
    });
    line.collect()
}

/// The request in the terms of `MQSUB`.
fn as_native(wanted: &JmsSubscription) -> Result<Subscribe, Failure> {
    let name = match &wanted.name {
        Some(name) if !name.is_empty() => jms_subscription_name(name, wanted.durable),
        None if !wanted.durable && !wanted.shared => String::new(),
        Some(_) | None => {
            let text = "a durable or shared subscription needs a name";
            return Err(Failure::from(ReasonCode::SUB_NAME_ERROR).explained(text));
        }
    };
    let attributes = [
        ("TOPICOBJ", wanted.topic.object.clone()),
        ("TOPICSTR", wanted.topic.string.clone()),
        ("SELECTOR", one_line(&wanted.selector)?),
        // Zeros keep the publisher's correlation id.
        ("DESTCORL", "0".repeat(48)),
    ];
    let attributes = attributes.map(|(keyword, text)| (keyword, AttributeValue::Text(text)));
    Ok(Subscribe {
        name,
        attributes: Attributes::from_iter(attributes),
        durable: wanted.durable,
        ..Subscribe::default()
    })
}

impl SubscriptionHandler<'_> {
    /// Creates, resumes, joins or replaces a subscription, and opens its queue.
    pub(crate) fn attach_jms(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        wanted: &JmsSubscription,
    ) -> Answer {
        let mut native = as_native(wanted)?;
        let client_id = self.connections.client_id(connection);
        let client_id = client_id.filter(|_| wanted.durable).unwrap_or_default();
        let jms = JmsTerms {
            shared: wanted.shared,
            no_local: wanted.no_local.then(|| client_id.to_owned()),
        };
        let found = self.topics.number_of(&native.name);
        let (number, after) = match found {
            Some(number) if self.is_reusable(connection, number, &native, &jms)? => {
                (number, Position::ZERO)
            }
            Some(_) | None => {
                // A replacement that is refused leaves the old subscription as it is.
                let (number, subscription) =
                    self.new_subscription(step, connection, &mut native, Some(jms))?;
                let ended = found.map_or(Position::ZERO, |old| self.end_subscription(step, old));
                let added = self.add_subscription(step, number, subscription)?;
                (number, added.max(ended))
            }
        };
        let resumed = found == Some(number);
        let (position, subscribed) = self.attach(step, connection, number, resumed)?;
        Ok((after.max(position), Reply::Subscribed(Box::new(subscribed))))
    }

    /// Whether an existing subscription is the wanted one. If not, it is to be replaced.
    fn is_reusable(
        &self,
        connection: ConnectionId,
        number: u64,
        wanted: &Subscribe,
        jms: &JmsTerms,
    ) -> Result<bool, Failure> {
        let refused = |reason, text: &str| Err(Failure::of(reason, &wanted.name).explained(text));
        let subscription = self.topics.subscription(number);
        let subscription = subscription.ok_or(ReasonCode::NO_SUBSCRIPTION)?;
        self.check_owner(connection, subscription)?;
        let same_kind = subscription.is_durable() == wanted.durable;
        let Some(stored) = subscription.jms.as_ref().filter(|_| same_kind) else {
            return refused(
                ReasonCode::SUB_ALREADY_EXISTS,
                "a subscription of another kind has this name; choose another name, or remove it with DELETE SUB",
            );
        };
        if stored.shared != jms.shared {
            let kind = if stored.shared {
                "a shared"
            } else {
                "an unshared"
            };
            return refused(
                ReasonCode::SUB_ALREADY_EXISTS,
                &format!(
                    "{kind} subscription has this name; choose another name, or unsubscribe first"
                ),
            );
        }
        let (terms, _) = self.wanted_terms(wanted, &wanted.name)?;
        let differences = differences(&subscription.terms, &terms)
            .or_else(|| (stored != jms).then(|| "another no-local setting".to_owned()));
        match differences {
            _ if subscription.users.is_empty() => Ok(differences.is_none()),
            _ if !jms.shared => refused(
                ReasonCode::SUBSCRIPTION_IN_USE,
                "the subscription is not shared and has a consumer; close that consumer, or use a shared subscription",
            ),
            Some(differences) => refused(
                ReasonCode::SUBSCRIPTION_IN_USE,
                &format!(
                    "the subscription has consumers, and exists with {differences}. Use the same values, or close all its consumers to replace it"
                ),
            ),
            None => Ok(true),
        }
    }

    /// The durable JMS subscription of this name: 2428 if there is none, 2035 if it is another user's.
    fn own_durable(
        &self,
        connection: ConnectionId,
        name: &str,
    ) -> Result<(&Subscription, &JmsTerms), Failure> {
        let name = jms_subscription_name(name, true);
        let found = self.topics.number_of(&name);
        let found = found.and_then(|number| self.topics.subscription(number));
        let found = found.filter(|s| s.is_durable());
        let found = found.and_then(|s| Some((s, s.jms.as_ref()?)));
        let found = found.ok_or_else(|| Failure::of(ReasonCode::NO_SUBSCRIPTION, &name))?;
        self.check_owner(connection, found.0)?;
        Ok(found)
    }

    pub(crate) fn find_jms(&self, connection: ConnectionId, name: String) -> Answer {
        let (subscription, jms) = self.own_durable(connection, &name)?;
        let found = JmsSubscription {
            name: Some(name),
            topic: TopicName {
                object: String::new(),
                string: subscription.terms.topic.to_string(),
            },
            selector: subscription.terms.selector.clone(),
            durable: true,
            shared: jms.shared,
            no_local: jms.no_local.is_some(),
        };
        let reply = Reply::Subscription(Box::new(found));
        Ok((subscription.position, reply))
    }

    pub(crate) fn unsubscribe_jms(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        name: &str,
    ) -> Answer {
        let name = self.own_durable(connection, name)?.0.name().to_owned();
        self.delete_subscription(step, &name)
    }
}
