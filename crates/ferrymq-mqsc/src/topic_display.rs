//! What DISPLAY shows of topics and subscriptions that run: `SUB`, `SBSTATUS` and `TPSTATUS`.
//!
//! Source: IBM MQ, "DISPLAY SUB", "DISPLAY SBSTATUS", "DISPLAY TPSTATUS".

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::status::{ConnectionId, PublisherStatus, SubscriptionStatus, TopicStatus};
use ferrymq_objects::{AttributeValue, BASE_TOPIC, KeptKind, QueueManager, TopicTree};
use ferrymq_types::{topic_and_above, topic_matches};

use crate::found::{Found, kept, keyed};
use crate::statement::{Display, Pattern, TopicView};
use crate::status::RuntimeStatus;
use crate::status_row::{
    Shown, date, keywords, number, plain, shown, status_rows, text, time, word, yes_no,
};

/// `ACTCONN`; zeros for none.
fn connection(id: Option<ConnectionId>) -> Option<AttributeValue> {
    text(&format!("{:048X}", id.map_or(0, |it| it.0)))
}

status_rows! {
    SUBSCRIPTION_STATUS: SubscriptionStatus;
    "ACTCONN", false, false, |s| connection(s.connection);
    "CRDATE", false, false, |s| date(Some(s.created));
    "CRTIME", false, false, |s| time(Some(s.created));
    "DEST", false, false, |s| text(&s.destination);
    "DURABLE", false, false, |s| yes_no(s.is_durable);
    "LMSGDATE", false, false, |s| date(s.last_message);
    "LMSGTIME", false, false, |s| time(s.last_message);
    "NUMMSGS", true, false, |s| number(s.messages);
    "RESMDATE", false, false, |s| date(s.resumed);
    "RESMTIME", false, false, |s| time(s.resumed);
    "SUBID", false, false, |s| text(&s.id.to_string().to_ascii_uppercase());
    "SUBTYPE", false, false, |s| word(if s.is_administrative { "ADMIN" } else { "API" });
    "TOPICSTR", false, false, |s| text(&s.topic);
}

/// What DISPLAY SUB shows besides the definition.
pub(crate) const SUBSCRIPTION_RUNTIME: [&str; 5] =
    ["SUBID", "DURABLE", "SUBTYPE", "CRDATE", "CRTIME"];

status_rows! {
    PUBLISHER_STATUS: PublisherStatus;
    "ACTCONN", false, false, |p| connection(Some(p.connection));
    "LPUBDATE", false, false, |p| date(p.last);
    "LPUBTIME", false, false, |p| time(p.last);
    "NUMPUBS", true, false, |p| number(p.publications);
}

/// A place in the tree of topics.
pub(crate) struct TopicNode<'a> {
    topic: &'a str,
    tree: &'a TopicTree,
    runtime: &'a TopicStatus,
}

/// What `TYPE(TOPIC)` shows; all but the first are as `TopicAttributes` says, or counted.
const TOPIC_WORDS: [&str; 16] = [
    "ADMIN", "DEFPRTY", "DEFPSIST", "DURSUB", "MDURMDL", "MNDURMDL", "NPMSGDLV", "PMSGDLV", "PUB",
    "PUBCOUNT", "PUBSCOPE", "RETAINED", "SUB", "SUBCOUNT", "SUBSCOPE", "USEDLQ",
];

/// The words of IBM MQ that are not shown, or not of everything that runs.
pub(crate) const TOPIC_STATUS_NOT_SUPPORTED: &[&str] = &[
    "CLROUTE", "CLUSTER", "COMMINFO", "DEFPRESP", "MCAST", "MCASTREL", "PUBSCOPE", "SUBSCOPE",
];

pub(crate) fn topic_keywords(view: TopicView) -> Vec<Shown> {
    let of_topic = |word| plain(word, matches!(word, "DEFPRTY" | "PUBCOUNT" | "SUBCOUNT"));
    match view {
        TopicView::Topic => TOPIC_WORDS.map(of_topic).to_vec(),
        TopicView::Subscriptions => keywords(SUBSCRIPTION_STATUS),
        TopicView::Publishers => keywords(PUBLISHER_STATUS),
    }
}

/// `DISPLAY SUB`: those of commands, as they are defined, and those that only the queue manager knows.
pub(crate) fn subscriptions(
    display: &Display,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
) -> Vec<Found> {
    let mut found = BTreeMap::new();
    let defined = (queue_manager.kept.values()).filter(|it| display.name.matches(it.name.as_str()));
    for object in defined.filter(|o| o.name.kind() == KeptKind::Subscription) {
        found.insert(object.name.as_str(), kept(object));
    }
    let running = status.topics.subscriptions.iter();
    for subscription in running.filter(|it| display.name.matches(it.definition.name.as_str())) {
        let mut of_it = kept(&subscription.definition);
        let all = shown(SUBSCRIPTION_STATUS, subscription);
        for keyword in SUBSCRIPTION_RUNTIME {
            let Some(pair) = all.iter().find(|(k, _)| *k == keyword) else {
                continue;
            };
            if keyword == "SUBID" {
                of_it.keys.insert(0, pair.clone());
            } else {
                of_it.rest.push(pair.clone());
            }
        }
        // The name of the queue that was made for it.
        let destination = of_it.rest.iter_mut().find(|(k, _)| *k == "DEST");
        if let Some((_, value)) = destination {
            *value = AttributeValue::text(&subscription.destination);
        }
        found.insert(subscription.definition.name.as_str(), of_it);
    }
    found.into_values().collect()
}

/// `DISPLAY SBSTATUS`.
pub(crate) fn subscription_statuses(display: &Display, runtime: &TopicStatus) -> Vec<Found> {
    let name = |s: &SubscriptionStatus| s.definition.name.as_str().to_owned();
    let mut all: Vec<&SubscriptionStatus> = runtime.subscriptions.iter().collect();
    all.retain(|s| display.name.matches(s.definition.name.as_str()));
    all.sort_by_key(|s| name(s));
    all.into_iter()
        .map(|s| {
            keyed(
                "AMQ8099I: FerryMQ subscription status inquired.",
                vec![("SUB", AttributeValue::Text(name(s)))],
                &["SUBID"],
                shown(SUBSCRIPTION_STATUS, s),
            )
        })
        .collect()
}

const TOPIC_HEADING: &str = "AMQ8754I: Display topic status details.";

/// `DISPLAY TPSTATUS`: of the topics that somebody defined, uses, or retains a publication of, and of those above them.
pub(crate) fn topic_status(
    display: &Display,
    view: TopicView,
    queue_manager: &QueueManager,
    runtime: &TopicStatus,
) -> Vec<Found> {
    let (Pattern::Exact(pattern) | Pattern::Prefix(pattern)) = &display.name;
    let named = |topic: &str| vec![("TOPICSTR", AttributeValue::text(topic))];
    match view {
        TopicView::Topic => {
            let tree = TopicTree::new(queue_manager);
            let subscribed = runtime.subscriptions.iter().map(|s| s.topic.as_str());
            let open = runtime.publishers.iter().map(|p| p.topic.as_str());
            let retained = runtime.retained.iter().map(String::as_str);
            let used = tree.topics().chain(subscribed).chain(open).chain(retained);
            let mut topics: BTreeSet<&str> = used.flat_map(topic_and_above).collect();
            topics.insert("");
            let meant = topics.into_iter().filter(|t| topic_matches(pattern, t));
            let node = |topic| TopicNode {
                topic,
                tree: &tree,
                runtime,
            };
            meant.map(|topic| node(topic).found()).collect()
        }
        TopicView::Subscriptions => {
            let all = runtime.subscriptions.iter();
            all.filter(|s| topic_matches(pattern, &s.topic))
                .map(|s| {
                    let mut all = shown(SUBSCRIPTION_STATUS, s);
                    all.retain(|(k, _)| *k != "TOPICSTR");
                    keyed(TOPIC_HEADING, named(&s.topic), &["SUBID"], all)
                })
                .collect()
        }
        TopicView::Publishers => {
            let all = runtime.publishers.iter();
            all.filter(|p| topic_matches(pattern, &p.topic))
                .map(|p| {
                    let all = shown(PUBLISHER_STATUS, p);
                    keyed(TOPIC_HEADING, named(&p.topic), &["ACTCONN"], all)
                })
                .collect()
        }
    }
}

impl TopicNode<'_> {
    fn found(&self) -> Found {
        let runtime = self.runtime;
        let root = self.topic.is_empty().then_some(BASE_TOPIC);
        let object = self.tree.object_at(self.topic).or(root);
        let count = |n: usize| AttributeValue::Number(n as u64);
        let open = runtime.publishers.iter().filter(|p| p.topic == self.topic);
        let subscribed = runtime.subscriptions.iter();
        let subscribed = subscribed.filter(|s| s.topic == self.topic);
        let is_retained = runtime.retained.iter().any(|topic| topic == self.topic);
        let attributes = self.tree.attributes(self.topic);
        let scope = |elsewhere| AttributeValue::Word(if elsewhere { "ALL" } else { "QMGR" }.into());
        let mut rest = attributes.displayed();
        rest.push(("PUBSCOPE", scope(attributes.publishes_elsewhere)));
        rest.push(("SUBSCOPE", scope(attributes.subscribes_elsewhere)));
        rest.push(("PUBCOUNT", count(open.count())));
        rest.push(("SUBCOUNT", count(subscribed.count())));
        rest.extend(yes_no(is_retained).map(|value| ("RETAINED", value)));
        Found {
            heading: TOPIC_HEADING,
            keys: vec![
                ("TOPICSTR", AttributeValue::text(self.topic)),
                ("ADMIN", AttributeValue::text(object.unwrap_or_default())),
            ],
            rest,
        }
    }
}
