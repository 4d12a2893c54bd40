//! Checks a publication against its topic, and decides who gets a copy.

use std::cell::OnceCell;
use std::sync::Arc;

use ferrymq_objects::{Enabled, PublicationDelivery, UseDlq};
use ferrymq_types::{Message, Persistence, ReasonCode, Timestamp};

use super::cluster::{ACCEPTED_PROPERTY, is_retained_only, time_of};
use super::{Copies, CopyHandler, Publication, without_publication};
use crate::api::{ConnectionId, Failure, ObjectName, Step};
use crate::handlers::routing::check_descriptor;
use crate::queues::is_full;
use crate::topics::{PUBLICATION_REACH_MAX, PublishedTo, Topics, version_of};

/// The connection that publishes, and its JMS client id.
type Publisher<'a> = (ConnectionId, Option<&'a str>);

impl Publication {
    pub(crate) fn new(
        topics: &Topics,
        to: &PublishedTo,
        mut message: Message,
        now: Timestamp,
    ) -> Result<Self, Failure> {
        let d = &mut message.descriptor;
        d.leave_group();
        check_descriptor(d)?;
        if let Some(cap) = topics.attributes(to.topic.as_str()).cap_expiry {
            let latest = now.saturating_add(cap);
            d.expires_at = Some(d.expires_at.unwrap_or(latest).min(latest));
        }
        let version = version_of(&d.properties).filter(|_| to.is_from_another);
        let is_retained = is_retained_only(to, d);
        let accepted = time_of(to, d, ACCEPTED_PROPERTY);
        d.properties = without_publication(&d.properties)?;
        Ok(Self {
            topic: to.topic.clone(),
            message,
            is_retained,
            is_from_another: to.is_from_another,
            accepted,
            version,
            common_properties: OnceCell::new(),
        })
    }
}

impl CopyHandler<'_> {
    /// 2051 if the topic or its alias takes no publications, 2046 for a message of a group.
    pub(crate) fn check_topic(&self, to: &PublishedTo, is_in_group: bool) -> Result<(), Failure> {
        let attributes = self.topics.attributes(to.topic.as_str());
        if to.is_inhibited(self.catalog.qmgr()) || attributes.publish == Enabled::No {
            return Err(Failure::of(ReasonCode::PUT_INHIBITED, &to.topic));
        }
        // A group is an order on one queue.
        if is_in_group {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, &to.topic));
        }
        Ok(())
    }

    /// Addresses the copies for subscriptions and other cluster members, and the retained one. Returns the number of those members.
    pub(crate) fn address_all(
        &mut self,
        step: &mut Step<'_>,
        publisher: Option<Publisher<'_>>,
        publication: &Publication,
        retain: bool,
        copies: &mut Copies,
    ) -> Result<usize, Failure> {
        let length = publication.message.stored_length() as u64;
        if length > u64::from(self.catalog.qmgr().attributes.max_message_length) {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        let attributes = Arc::clone(self.topics.attributes(publication.topic.as_str()));
        let delivery = match publication.message.descriptor.persistence {
            Persistence::Persistent => attributes.persistent_delivery,
            Persistence::NonPersistent => attributes.non_persistent_delivery,
        };
        let may_dead_letter = attributes.use_dead_letter_queue == UseDlq::Yes;
        self.address_copies(
            step,
            publisher,
            publication,
            delivery,
            may_dead_letter,
            copies,
        )?;
        let others = if attributes.publishes_elsewhere && !publication.is_from_another {
            self.tell_others(step, publication, retain, delivery, may_dead_letter, copies)?
        } else {
            0
        };
        if retain {
            self.plan_retained(step, publication, copies)
                .map_err(|_| Failure::of(ReasonCode::PUT_NOT_RETAINED, &publication.topic))?;
        }
        Ok(others)
    }

    /// Addresses a copy for each subscription that wants the publication. 2502 if one that must have it cannot.
    fn address_copies(
        &mut self,
        step: &mut Step<'_>,
        publisher: Option<Publisher<'_>>,
        publication: &Publication,
        delivery: PublicationDelivery,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<(), Failure> {
        if publication.is_retained {
            // The subscriptions that existed when it was published have had it.
            return Ok(());
        }
        let topic = publication.topic.as_str();
        let hears_others = self.topics.attributes(topic).subscribes_elsewhere;
        // The ended subscriptions that get it. They come before their successors.
        let mut ended: Vec<(ObjectName, Timestamp)> = Vec::new();
        let matching = self.topics.matching(topic);
        copies
            .addressed
            .reserve(matching.len().min(PUBLICATION_REACH_MAX));
        for number in matching {
            let subscription = self.topics.subscription(number);
            let Some(subscription) = subscription.filter(|s| !s.terms.request_only) else {
                continue;
            };
            if publication.is_from_another && !(subscription.terms.hears_others && hears_others) {
                continue;
            }
            let end = subscription.end_time(step.now);
            if end.is_some_and(|end| publication.accepted.is_none_or(|at| at > end))
                || subscription.has_lost_destination(self.catalog, self.queues)
            {
                continue;
            }
            // A subscriber that has reconnected gets it once.
            if ended.iter().any(|(queue, at)| {
                *at <= subscription.created && *queue == subscription.destination()
            }) {
                continue;
            }
            if publisher
                .is_some_and(|(connection, client_id)| subscription.excludes(connection, client_id))
                || !subscription.wants(
                    &publication.message.descriptor,
                    publication.topic.as_str(),
                    step.now,
                )
            {
                continue;
            }
            if subscription.is_revoked(self.catalog, self.topics.tree()) {
                let who = format!(
                    "subscription {}, whose owner lacks SUB",
                    subscription.name()
                );
                let queue = subscription.destination().queue;
                copies.give_up(publication, queue, ReasonCode::NOT_AUTHORIZED, who);
                continue;
            }
            if copies.reached.len() >= PUBLICATION_REACH_MAX {
                return Err(Failure::of(ReasonCode::LIMIT_EXCEEDED, &publication.topic));
            }
            ended.extend(end.map(|at| (subscription.destination(), at)));
            let must = match delivery {
                PublicationDelivery::All => true,
                PublicationDelivery::AllDurable => subscription.is_durable(),
                PublicationDelivery::AllAvailable => false,
            };
            let mut addressed =
                self.address_copy(step, number, publication, may_dead_letter, copies);
            if must
                && addressed.is_err_and(is_full)
                && publication.is_from_another
                && self.catalog.homes().is_some()
            {
                // It is too late to refuse the publisher, and the other subscribers must not wait for this one.
                copies.is_accepted = true;
                addressed = self.address_copy(step, number, publication, false, copies);
                copies.is_accepted = false;
            }
            let Err(reason) = addressed else {
                copies.reached.push(number);
                continue;
            };
            // Another member has acknowledged it, and keeps it until there is space.
            if reason == ReasonCode::STORAGE_MEDIUM_FULL && publication.accepted.is_some() {
                return Err(reason.into());
            }
            let subscription = self.topics.subscription(number).ok_or(reason)?;
            let name = subscription.name();
            if must {
                let object = format!("{} (subscription {name}: {reason})", publication.topic);
                return Err(Failure::of(ReasonCode::PUBLICATION_FAILURE, &object));
            }
            let from = self.catalog.storable(&subscription.destination().queue);
            copies.give_up(
                publication,
                from,
                reason,
                format!("publication for subscription {name}"),
            );
        }
        Ok(())
    }
}
