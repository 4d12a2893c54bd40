//! What must hold before a command or a plan defines or alters subscriptions.

use std::cell::LazyCell;

use ferrymq_cluster::homes::Hold;
use ferrymq_cluster::subscriptions::{self, CaughtUp, joining};
use ferrymq_engine::{Failure, hears_cluster, request, spans_cluster};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, KeptKind, KeptName, Queue, QueueManager, SubscriptionTerms, TopicTree,
};
use ferrymq_types::{HomeKey, ReasonCode};

use super::Executor;
use super::topics::not_now;

/// The name and the terms of a subscription.
pub(super) type Wanted = (String, SubscriptionTerms);

/// Kept until the definitions of the subscriptions are in force.
#[derive(Default)]
pub(super) struct Prepared {
    homes: Vec<Hold>,
    publications: Option<CaughtUp>,
}

impl Executor<'_> {
    /// Prepares the subscription that a command defines or alters, if there is one.
    pub(super) async fn check_subscription(
        &self,
        action: &Action,
    ) -> Result<Prepared, Box<Answer>> {
        let objects = self.objects();
        let wanted = Box::pin(self.wanted_terms(action, &objects)).await?;
        let prepared = self.prepare_subscriptions(wanted.as_slice(), &objects, false);
        Box::pin(prepared).await.map_err(|(_, answer)| answer)
    }

    /// `objects` are the definitions that the subscriptions will be part of, with their clusters. A dry run claims no name.
    /// A refusal has its index in `wanted`.
    pub(super) async fn prepare_subscriptions(
        &self,
        wanted: &[Wanted],
        objects: &QueueManager,
        is_dry_run: bool,
    ) -> Result<Prepared, (usize, Box<Answer>)> {
        let (index, failure) = match Box::pin(self.try_prepare(wanted, objects, is_dry_run)).await {
            Ok(prepared) => return Ok(prepared),
            Err(failed) => failed,
        };
        let name = wanted.get(index).map_or("", |(name, _)| name);
        let answer = if failure.reason == ReasonCode::HOME_NOT_AVAILABLE {
            not_now(name, failure)
        } else {
            let elsewhere = Box::pin(self.elsewhere(name)).await;
            elsewhere.unwrap_or_else(|| Answer::failed(failure.reason, name))
        };
        Err((index, Box::new(answer)))
    }

    async fn try_prepare(
        &self,
        wanted: &[Wanted],
        objects: &QueueManager,
        is_dry_run: bool,
    ) -> Result<Prepared, (usize, Failure)> {
        let mut prepared = Prepared::default();
        if wanted.is_empty() {
            return Ok(prepared);
        }
        self.check_room(wanted, objects).await?;
        let (homes, mut new) = (self.topic_homes(), Vec::new());
        for (index, (name, terms)) in wanted.iter().enumerate() {
            let at = |failure| (index, failure);
            if Box::pin(self.check_complete(name, terms))
                .await
                .map_err(at)?
                && !terms.request_only
            {
                new.push((index, terms));
            }
            if !spans_cluster(objects, terms) {
                continue;
            }
            if !is_dry_run {
                let key = HomeKey::Subscription(name.clone());
                prepared
                    .homes
                    .push(homes.acquire(&key, false).await.map_err(at)?);
            } else if Box::pin(subscriptions::other_holder(&homes, name))
                .await
                .is_some()
            {
                return Err(at(ReasonCode::HOME_ELSEWHERE.into()));
            }
        }
        let publications = subscriptions::catch_up(&homes).await;
        let publications = prepared
            .publications
            .insert(publications.map_err(|it| (0, it))?);
        for (index, terms) in new {
            let checked = publications.check_retained(terms.clone(), false).await;
            checked.map_err(|failure| (index, failure))?;
        }
        Ok(prepared)
    }

    /// Each subscription that needs a new managed queue can get one.
    async fn check_room(
        &self,
        wanted: &[Wanted],
        objects: &QueueManager,
    ) -> Result<(), (usize, Failure)> {
        let (engine, mut needy) = (self.local.handle.connect(), Vec::new());
        for (index, (name, terms)) in wanted.iter().enumerate() {
            let found = subscriptions::find(&engine, name).await;
            let found = found.map_err(|failure| (index, failure))?;
            if terms.destination.is_none() && found.is_none_or(|it| it.queue.is_none()) {
                needy.push((index, terms));
            }
        }
        let without_model = {
            let tree = LazyCell::new(|| TopicTree::new(objects));
            needy.iter().find(|(_, terms)| {
                let model = &tree.attributes(terms.topic.as_str()).durable_model;
                !matches!(objects.queues.get(model), None | Some(Queue::Model(_)))
            })
        };
        if let Some((index, _)) = without_model {
            return Err((*index, ReasonCode::OBJECT_TYPE_ERROR.into()));
        }
        let Some((last, _)) = needy.last() else {
            return Ok(());
        };
        let room = engine.ask(request::CheckRoomFor(needy.len())).await;
        room.map_err(|failure| (*last, failure))
    }

    /// The subscription would miss no publication. Returns whether it is new.
    async fn check_complete(&self, name: &str, terms: &SubscriptionTerms) -> Result<bool, Failure> {
        let (homes, objects) = (self.topic_homes(), self.objects());
        let defined = KeptName::new(KeptKind::Subscription, name).ok();
        let before = defined.and_then(|name| objects.kept.get(&name)?.terms(&objects).ok());
        match &before {
            None => joining::check(&homes).await?,
            Some(before) if before != terms && hears_cluster(&objects, before) => {
                subscriptions::check_arrived(&homes).await?;
            }
            Some(_) => {}
        }
        Ok(before.is_none())
    }
}
