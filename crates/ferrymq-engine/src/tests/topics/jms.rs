//! JMS subscriptions.

use std::collections::BTreeMap;

use ferrymq_objects::KeptObject;
use ferrymq_types::Priority;

use super::*;
use crate::tests::random::Chance;
use crate::{Get, JmsSubscription, Source, request};

fn anonymous(string: &str) -> JmsSubscription {
    JmsSubscription {
        topic: topic(string),
        ..JmsSubscription::default()
    }
}

fn with_name(name: &str, string: &str, durable: bool, shared: bool) -> JmsSubscription {
    JmsSubscription {
        name: Some(name.into()),
        durable,
        shared,
        ..anonymous(string)
    }
}

impl Bench {
    fn client(
        &mut self,
        who: ConnectionId,
        request: impl Into<Request>,
    ) -> Result<Reply, ReasonCode> {
        let (_, answer) = self.world.answer(who, request);
        answer.map_err(|failure| failure.reason)
    }

    fn attach(
        &mut self,
        who: ConnectionId,
        wanted: &JmsSubscription,
    ) -> Result<Subscribed, ReasonCode> {
        let request = request::AttachSubscription(Box::new(wanted.clone()));
        let Reply::Subscribed(subscribed) = self.client(who, request)? else {
            panic!("not the reply of an attach");
        };
        Ok(*subscribed)
    }

    fn leave(&mut self, who: ConnectionId, subscribed: &Subscribed) {
        for handle in [subscribed.queue.as_ref().unwrap().handle, subscribed.handle] {
            let option = CloseOption::None;
            self.world.done(who, request::Close { handle, option });
        }
    }

    fn find(&mut self, who: ConnectionId, name: &str) -> Result<JmsSubscription, ReasonCode> {
        let reply = self.client(who, request::FindSubscription(name.into()))?;
        let Reply::Subscription(found) = reply else {
            panic!("{reply:?}");
        };
        Ok(*found)
    }

    fn unsubscribe(&mut self, who: ConnectionId, name: &str) -> Result<(), ReasonCode> {
        let request = request::Unsubscribe(name.into());
        self.client(who, request).map(drop)
    }

    fn publish_as(&mut self, who: ConnectionId, client_id: &str, body: &str) {
        let named = request::SetClientId(client_id.into());
        self.client(who, named).unwrap();
        self.world.begin(who, unit(body.as_bytes()[0]));
        let put = Put {
            syncpoint: Some(unit(body.as_bytes()[0])),
            ..publication("a", body)
        };
        self.world.done_put(who, put);
        self.world.commit(who, unit(body.as_bytes()[0]));
    }
}

#[test]
fn a_copy_keeps_the_publishers_fields_and_nothing_retained_is_sent() {
    let mut b = Bench::new();
    b.world.put(retained("a", "old"));
    let queue = b.attach(C1, &anonymous("a")).unwrap().destination;
    let mut put = publication("a", "new");
    put.priority = Priority::new(7);
    put.descriptor.message_id = message_id(1);
    put.descriptor.correlation_id = correlation(2);
    put.descriptor.expires_at = b.world.until(std::time::Duration::from_secs(60));
    b.world.put(put.clone());
    let (_, got) = b.world.get(get(&queue));
    let d = &got.message.descriptor;
    assert_eq!(
        (
            d.message_id,
            d.correlation_id,
            d.priority.get(),
            d.expires_at
        ),
        (message_id(1), correlation(2), 7, put.descriptor.expires_at)
    );
    assert!(b.world.is_empty(&queue));
}

#[test]
fn no_local_compares_the_connection_or_if_durable_the_client_id() {
    let mut b = Bench::new();
    b.client(C1, request::SetClientId("me".into())).unwrap();
    let [brief, kept] = [anonymous("a"), with_name("me:s", "a", true, false)].map(|wanted| {
        let no_local = true;
        let attached = b.attach(C1, &JmsSubscription { no_local, ..wanted });
        attached.unwrap().destination
    });
    b.publish_as(C1, "me", "1");
    b.publish_as(C2, "me", "2");
    b.publish_as(C2, "other", "3");
    assert_eq!(b.texts(&brief), ["2", "3"]);
    b.world.crash();
    b.publish_as(C2, "me", "4");
    b.publish_as(C1, "other", "5");
    assert_eq!(b.texts(&kept), ["3", "5"]);
}

#[test]
fn only_its_owner_or_an_administrator_reaches_a_named_subscription() {
    let mut b = Bench::new();
    let run_as = |user: &str, administrator| request::RunAs {
        user: user.into(),
        administrator,
    };
    b.client(C1, run_as("ann", false)).unwrap();
    b.client(C2, run_as("bob", false)).unwrap();
    let refused = Some(ReasonCode::NOT_AUTHORIZED);
    for durable in [false, true] {
        let own = b.attach(C1, &with_name("s", "a", durable, true)).unwrap();
        let joined = b.attach(C2, &with_name("s", "a", durable, true));
        assert_eq!(joined.err(), refused);
        b.leave(C1, &own);
    }
    let replaced = b.attach(C2, &with_name("s", "b", true, true));
    assert_eq!(replaced.err(), refused);
    assert_eq!(b.find(C2, "s").err(), refused);
    assert_eq!(b.unsubscribe(C2, "s").err(), refused);
    b.client(C2, run_as("bob", true)).unwrap();
    b.unsubscribe(C2, "s").unwrap();
    assert!(b.is_clean());
}

#[test]
fn jms_neither_uses_nor_replaces_a_native_subscription() {
    let mut b = Bench::new();
    b.subscribe(durable("s", "a"));
    b.world.disconnect(C1);
    let attached = b.attach(C1, &with_name("s", "b", true, false));
    assert_eq!(attached.err(), Some(ReasonCode::SUB_ALREADY_EXISTS));
    assert_eq!(b.unsubscribe(C1, "s"), Err(ReasonCode::NO_SUBSCRIPTION));
}

#[test]
fn a_refused_replacement_keeps_the_subscription() {
    let mut b = Bench::new();
    b.define(TOPIC, "T", &[("TOPICSTR", "b"), ("DURSUB", "NO")]);
    let queue = b.attach(C1, &with_name("s", "a", true, false)).unwrap();
    b.publish("a", "1");
    b.world.disconnect(C1);
    let replaced = b.attach(C1, &with_name("s", "b", true, false));
    assert_eq!(replaced.err(), Some(ReasonCode::DURABILITY_NOT_ALLOWED));
    assert_eq!(b.texts(&queue.destination), ["1"]);
}

#[test]
fn any_name_and_a_selector_of_several_lines_survive_a_restart() {
    let mut b = Bench::new();
    let names = ["é", "é ", "é\n", "é\\u{a}"];
    let selecting = |name, selector: &str| JmsSubscription {
        selector: selector.into(),
        ..with_name(name, "a/#", true, true)
    };
    for name in names {
        let attached = b.attach(C1, &selecting(name, "x = 1\nOR\ty = 'a b'\n"));
        assert!(!attached.unwrap().resumed);
    }
    b.world.crash();
    for name in names {
        assert_eq!(b.find(C1, name), Ok(selecting(name, "x = 1 OR y = 'a b'")));
    }
    // A release without JMS skips rows that it cannot read, and so does not serve them on other terms.
    for row in b.world.rows.subscriptions.values() {
        assert!(KeptObject::from_attributes(&row.definition.iter().cloned().collect()).is_err());
    }
}

#[test]
fn the_jms_model_queue_supplies_the_backout_settings() {
    let mut b = Bench::new();
    let settings = [("BOTHRESH", "1"), ("BOQNAME", "Q1")];
    b.define(ObjectKind::ModelQueue, "SYSTEM.JMS.MODEL.QUEUE", &settings);
    let queues = [anonymous("a"), with_name("s", "a", true, false)]
        .map(|wanted| b.attach(C1, &wanted).unwrap().destination);
    let native = b.subscribe(to("a")).destination;
    b.publish("a", "1");
    for (n, queue) in (1..).zip(queues.iter().chain([&native])) {
        b.world.begin(C1, unit(n));
        b.world.get_in(queue, unit(n));
        b.world.back_out(C1, unit(n));
    }
    assert_eq!(b.texts("Q1"), ["1", "1"]);
    assert_eq!(b.texts(&native), ["1"]);
}

/// A subscription as Jakarta Messaging describes it.
struct Expected {
    terms: JmsSubscription,
    users: Vec<(ConnectionId, Subscribed)>,
    messages: Vec<String>,
}

/// By name and durability.
type Model = BTreeMap<(Option<String>, bool), Expected>;

fn attach_to_model(b: &mut Bench, model: &mut Model, who: ConnectionId, terms: JmsSubscription) {
    let key = (terms.name.clone(), terms.durable);
    let expected = match model.get(&key) {
        None => Ok(false),
        Some(it) if it.terms.shared != terms.shared => Err(ReasonCode::SUB_ALREADY_EXISTS),
        Some(it) if it.users.is_empty() => Ok(it.terms == terms),
        Some(it) if terms.shared && it.terms == terms => Ok(true),
        Some(_) => Err(ReasonCode::SUBSCRIPTION_IN_USE),
    };
    let attached = b.attach(who, &terms);
    assert_eq!(attached.clone().map(|it| it.resumed), expected);
    if expected == Ok(false) {
        let (users, messages) = (Vec::new(), Vec::new());
        let new = Expected {
            terms,
            users,
            messages,
        };
        model.insert(key.clone(), new);
    }
    if let Ok(subscribed) = attached {
        model.get_mut(&key).unwrap().users.push((who, subscribed));
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "a failure shows its seed")]
fn random_attaches_closes_and_crashes_follow_jakarta_messaging() {
    for seed in 1..=16 {
        println!("seed {seed}");
        let (mut b, mut chance, mut model) = (Bench::new(), Chance(seed), Model::new());
        for n in 0..120 {
            let who = ConnectionId(1 + chance.below(3));
            let [name, string] = [(); 2].map(|()| if chance.one_in(3) { "a" } else { "b" });
            let durable = chance.one_in(2);
            let key = (Some(name.to_owned()), durable);
            match (chance.below(16), model.get_mut(&key)) {
                (0..5, _) => {
                    let terms = with_name(name, string, durable, !durable || !chance.one_in(3));
                    attach_to_model(&mut b, &mut model, who, terms);
                }
                (5..7, Some(it)) if !it.users.is_empty() => {
                    let (user, subscribed) = it.users.remove(0);
                    b.leave(user, &subscribed);
                }
                (7..10, Some(it)) if !it.users.is_empty() && !it.messages.is_empty() => {
                    let (user, subscribed) = it.users.last().unwrap();
                    let source = Source::Handle(subscribed.queue.as_ref().unwrap().handle);
                    let id = b.world.ask(*user, Get::of(source));
                    let (_, got) = b.world.got(id).unwrap();
                    assert_eq!(got.message.body, it.messages.remove(0));
                }
                (10, found) if durable => {
                    let expected = match found {
                        None => Err(ReasonCode::NO_SUBSCRIPTION),
                        Some(it) if it.users.is_empty() => Ok(()),
                        Some(_) => Err(ReasonCode::SUBSCRIPTION_IN_USE),
                    };
                    assert_eq!(b.unsubscribe(who, name), expected);
                    model.retain(|k, _| *k != key || expected.is_err());
                }
                (11, _) => {
                    b.world.disconnect(who);
                    for it in model.values_mut() {
                        it.users.retain(|(user, _)| *user != who);
                    }
                }
                (12, _) if durable => {
                    b.world.crash();
                    model.values_mut().for_each(|it| it.users.clear());
                }
                (_, _) => {
                    b.publish(string, &n.to_string());
                    let reached = model
                        .values_mut()
                        .filter(|it| it.terms.topic.string == string);
                    reached.for_each(|it| it.messages.push(n.to_string()));
                }
            }
            model.retain(|_, it| it.terms.durable || !it.users.is_empty());
            let all = b.status().subscriptions;
            assert_eq!(all.len(), model.len());
            for ((name, durable), it) in &model {
                let is_it = |s: &&SubscriptionStatus| {
                    let has_name = s.definition.name.as_str().ends_with(name.as_ref().unwrap());
                    has_name && s.is_durable == *durable
                };
                let shown = all.iter().find(is_it).unwrap();
                assert_eq!(shown.connection, it.users.iter().map(|(c, _)| *c).min());
                assert_eq!(b.texts(&shown.destination), it.messages);
            }
        }
    }
}
