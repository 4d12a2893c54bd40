//! Subscriptions, and their homes in a uniform cluster.
//!
//! JMS subscriptions need the same authority as native ones: `SUB` to create one, and `RESUME` to use one by its name.

use ferrymq_cluster::homes::Hold;
use ferrymq_cluster::subscriptions::{self, CaughtUp, joining};
use ferrymq_engine::{
    CloseOption, Failure, HandleId, JmsSubscription, Reply, Subscribe, Subscribed,
    jms_subscription_name, request, spans_cluster,
};
use ferrymq_objects::{AttributeValue, Attributes, Authority, KeptObject};
use ferrymq_types::{HomeKey, ReasonCode};

use super::{Caller, selector};

/// What an application asks for. For `None`, the engine says what is wrong.
fn definition(name: &str, wanted: &Attributes) -> Option<KeptObject> {
    let class = wanted
        .get("DEST")
        .is_none()
        .then(|| ("DESTCLAS", AttributeValue::Word("MANAGED".to_owned())));
    let wanted: Attributes = wanted
        .iter()
        .map(|(k, v)| (k, v.clone()))
        .chain(class)
        .collect();
    KeptObject::subscription(name, &wanted).ok()
}

pub(super) const fn to_attach(wanted: &JmsSubscription) -> &'static [Authority] {
    match wanted.name {
        Some(_) => &[Authority::Subscribe, Authority::Resume],
        None => &[Authority::Subscribe],
    }
}

/// Whether a call resumes a subscription without naming its topic.
pub(super) fn is_by_name_alone(call: &Subscribe) -> bool {
    call.resume && call.attributes.is_empty()
}

impl Caller {
    /// Whether its queue manager is in a uniform cluster.
    pub(super) fn is_member(&self) -> bool {
        self.definitions().attributes.uniform_cluster().is_some()
    }

    /// Sets the client id by which durable no-local subscriptions recognise this connection's publications.
    pub async fn set_client_id(&self, client_id: &str) {
        let request = request::SetClientId(client_id.to_owned());
        // The engine applies it before later requests. A failure means that the engine has stopped.
        drop(self.connection.start(request).await);
    }

    /// Refuses a durable subscription if the caller's next connection may reach a queue manager that does not have it.
    pub(super) fn check_group(&self, is_durable: bool) -> Result<(), Failure> {
        let own = &self.definitions().attributes;
        let route = match self.group.as_deref() {
            _ if !is_durable || own.uniform_cluster().is_some() => return Ok(()),
            None => return Ok(()),
            // The addresses of a replicated queue manager lead to no other.
            Some("*") if own.is_replicated() => return Ok(()),
            Some(group) if group.strip_prefix('*') == Some(own.name.as_str()) => return Ok(()),
            Some("*") => "several addresses without a name".to_owned(),
            Some(group) => format!("the group {group}"),
        };
        let text = format!(
            "a durable subscription cannot use {route}, because the next connection may reach another queue manager; name the queue manager, such as {}, or use a uniform cluster",
            own.name
        );
        Err(Failure::from(ReasonCode::DURABILITY_NOT_ALLOWED).explained(&text))
    }

    /// Creates, resumes or joins a subscription, or replaces an unused one whose terms differ. Its queue is open for shared input.
    ///
    /// # Errors
    /// 2035 without authority or for another user's subscription, 2429 if it is in use, 2432 if the name has another kind.
    pub(super) async fn attach_subscription(
        &self,
        wanted: JmsSubscription,
    ) -> Result<Subscribed, Failure> {
        self.may_topic(
            &wanted.topic.object,
            &wanted.topic.string,
            to_attach(&wanted),
        )?;
        self.check_group(wanted.durable)?;
        selector(wanted.selector.trim())?;
        let name = wanted
            .name
            .as_ref()
            .map(|name| jms_subscription_name(name, wanted.durable));
        let topic = [
            ("TOPICOBJ", &wanted.topic.object),
            ("TOPICSTR", &wanted.topic.string),
        ];
        let topic = Attributes::from_iter(topic.map(|(k, text)| (k, AttributeValue::text(text))));
        let _home = Box::pin(self.subscription_home(name.unwrap_or_default(), topic)).await?;
        let _publications = self.catch_up().await?;
        let request = request::AttachSubscription(Box::new(wanted));
        self.identify();
        Ok(*self.connection.ask(request).await?)
    }

    /// The terms of a durable subscription.
    ///
    /// # Errors
    /// 2428 if there is none, 2035 if the caller may not resume it.
    pub(super) async fn find_subscription(&self, name: &str) -> Result<JmsSubscription, Failure> {
        let _home =
            Box::pin(self.subscription_home(jms_subscription_name(name, true), Attributes::new()))
                .await?;
        let request = request::FindSubscription(name.to_owned());
        self.identify();
        let found = self.connection.ask(request).await?;
        self.may_topic("", &found.topic.string, &[Authority::Resume])?;
        Ok(*found)
    }

    /// Deletes a durable subscription and its publications.
    ///
    /// # Errors
    /// Those of [`Caller::find_subscription`], and 2429 while it has users.
    pub(super) async fn unsubscribe(&self, name: &str) -> Result<(), Failure> {
        self.find_subscription(name).await?;
        let request = request::Unsubscribe(name.to_owned());
        self.connection.ask(request).await
    }

    /// `MQSUB` by name alone, or on a member of a uniform cluster.
    pub(super) async fn subscribe_in_steps(&self, call: Box<Subscribe>) -> Result<Reply, Failure> {
        let (name, attributes) = (call.name.clone(), call.attributes.clone());
        let (creates, is_durable, wants_retained) =
            (call.create, call.durable, !call.new_publications_only);
        let terms =
            definition("new", &attributes).and_then(|it| it.terms(&self.definitions()).ok());
        let mut stored = None;
        if is_by_name_alone(&call) {
            stored = subscriptions::find(&self.connection, &name).await?;
        }
        let request = self.subscribe(call, stored.as_ref().map(|it| it.topic.as_str()))?;
        if !self.is_member() {
            return self.connection.ask(request).await;
        }
        let _home = Box::pin(self.subscription_home(name.clone(), attributes)).await?;
        let publications = Box::pin(subscriptions::catch_up(&self.homes())).await?;
        if let Some(terms) = terms.filter(|it| creates && !it.request_only)
            && subscriptions::find(&self.connection, &name)
                .await?
                .is_none()
        {
            if !is_durable {
                publications.check_predecessor(&terms)?;
            }
            if wants_retained {
                Box::pin(publications.check_retained(terms, false)).await?;
            }
        }
        self.connection.ask(request).await
    }

    /// `MQSUBRQ` on a member of a uniform cluster.
    pub(super) async fn request_in_cluster(&self, handle: HandleId) -> Result<u32, Failure> {
        let terms = self.connection.ask(request::TermsOf(handle)).await?;
        if let Some(publications) = self.catch_up().await? {
            Box::pin(publications.check_retained(*terms, true)).await?;
        }
        self.connection
            .ask(request::RequestPublications { handle })
            .await
    }

    /// Closes a subscription with a `DEST` queue. While all members answer, its end does not depend on their clocks.
    pub(super) async fn close_with_destination(
        &self,
        handle: HandleId,
        option: CloseOption,
    ) -> Result<ReasonCode, Failure> {
        let homes = self.homes();
        let have_arrived = !matches!(option, CloseOption::KeepSubscription)
            && Box::pin(subscriptions::check_arrived(&homes)).await.is_ok();
        let reply = self.connection.ask(request::Close { handle, option }).await;
        if have_arrived {
            Box::pin(subscriptions::forget_ended(&homes)).await;
        }
        reply
    }

    /// As [`subscriptions::catch_up`].
    async fn catch_up(&self) -> Result<Option<CaughtUp>, Failure> {
        if !self.is_member() {
            return Ok(None);
        }
        Box::pin(subscriptions::catch_up(&self.homes()))
            .await
            .map(Some)
    }

    /// Makes this member the home of a named subscription, unless it gets no publications from other members. 9022 if another is.
    async fn subscription_home(
        &self,
        name: String,
        wanted: Attributes,
    ) -> Result<Option<Hold>, Failure> {
        if self.homes().table().is_none() {
            return Ok(None);
        }
        if name.is_empty() {
            return Box::pin(joining::check(&self.homes())).await.map(|()| None);
        }
        joining::wait_for_receiver(&self.homes()).await?;
        let Some(definition) = definition(&name, &wanted) else {
            return Ok(None);
        };
        let name = definition.name.as_str().to_owned();
        let found = subscriptions::find(&self.connection, &name).await?;
        let (homes, key, objects) = (
            self.homes(),
            HomeKey::Subscription(name),
            self.definitions(),
        );
        let is_wanted_here = || {
            definition
                .terms(&objects)
                .is_ok_and(|terms| !spans_cluster(&objects, &terms))
        };
        let needs_home = match &found {
            Some(found) => found.spans_cluster,
            None => !is_wanted_here() || homes.home_of(&key).is_some(),
        };
        if needs_home && found.is_some() {
            // It may be older than the cluster's homes, and must not be taken for a new one.
            homes.ensure(&key, false).await?;
        }
        let hold = if needs_home {
            Some(self.acquire(&key).await?)
        } else {
            None
        };
        if found.is_none() {
            Box::pin(joining::check(&homes)).await?;
        }
        Ok(hold)
    }
}
