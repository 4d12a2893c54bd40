//! What a change would do to existing messages.

use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;
use futures::future::join_all;

use super::fields::Inputs;
use super::kind::Family;
use super::subject::Subject;
use crate::console::params::queue_url;
use crate::console::ui::{self, Html, Tone, format};
use crate::error::Result;
use crate::mqsc::Object;

/// Queue attributes that apply to the messages already on the queue, and how.
const OF_QUEUES: [(&str, &str); 8] = [
    ("ORDERKEY", "Gets wait until their keys have been read."),
    (
        "ORDERACT",
        "This decides whether the failed ones are held or dead-lettered.",
    ),
    ("MSGDLVSQ", "They will be delivered in the new order."),
    (
        "BOTHRESH",
        "The new threshold applies to them, and their earlier backouts count.",
    ),
    (
        "BOQNAME",
        "The new backout queue applies to those that reach the threshold.",
    ),
    (
        "DLQSVC",
        "This decides whether the dead-letter rules retry, forward or kill them.",
    ),
    (
        "NPMCLASS",
        "This decides whether the non-persistent ones survive a clean restart.",
    ),
    (
        "UNIFORM",
        "This decides whether they can move to other members.",
    ),
];

/// The messages on one queue, or why they could not be counted.
struct Depth {
    qmgr: String,
    queue: String,
    count: Result<u64>,
}

impl Depth {
    async fn read(subject: &Subject<'_>, qmgr: &str, queue: &str) -> Self {
        let found = subject.visit.client().queue(qmgr, queue).await;
        Self {
            qmgr: qmgr.to_owned(),
            queue: queue.to_owned(),
            count: found.map(|queue| queue.map_or(0, |queue| queue.depth)),
        }
    }

    /// Of each instance of a queue that is not known to be empty.
    async fn of_instances(subject: &Subject<'_>, queue: &str) -> Vec<Self> {
        let holders = subject.holders();
        let reads: Vec<_> = holders
            .iter()
            .map(|qmgr| Self::read(subject, qmgr, queue))
            .collect();
        let mut depths = join_all(reads).await;
        depths.retain(|depth| depth.count != Ok(0));
        depths
    }

    /// Of a subscription's managed queue, unless that is known to be empty.
    async fn of_backlog(subject: &Subject<'_>, qmgr: &str, subscription: &Object) -> Option<Self> {
        let queue = subscription.get("DEST");
        if subscription.get("DESTCLAS") != "MANAGED" || queue.is_empty() {
            return None;
        }
        Some(Self::read(subject, qmgr, queue).await).filter(|it| it.count != Ok(0))
    }

    fn sentence(&self) -> Html {
        let address = queue_url("queues/messages", &self.qmgr, &self.queue);
        let place = ui::link(&address, &self.queue) + format!(" on {}", self.qmgr);
        match &self.count {
            Ok(count) => place + format!(" holds {}. ", format::plural(*count, "message")),
            Err(error) => place + format!(" may hold messages; the count failed: {error}. "),
        }
    }
}

/// The consequences that a preview shows. A change without any needs no preview.
#[derive(Debug, Default)]
pub(super) struct Effects {
    pub(super) notices: Html,
    /// Messages that are deleted.
    pub(super) lost: u64,
}

impl Effects {
    pub(super) async fn of_deletion(subject: &Subject<'_>) -> Result<Self> {
        let mut effects = Self::default();
        match (subject.kind.family, &subject.current) {
            (Family::Queue, _) if subject.kind.word == "QLOCAL" => {
                let advice = "They will be deleted permanently. To be able to restore them, keep the queue and purge it instead.";
                for depth in Depth::of_instances(subject, subject.name).await {
                    effects.lose(&depth, advice);
                }
            }
            (Family::Channel, _) => {
                let consequence = "They will wait until another channel serves that queue.";
                effects.transmission(subject, consequence).await;
            }
            (Family::Topic, _) => effects.dependants(subject, false).await?,
            (Family::Subscription, Some(current)) => {
                let qmgr = subject.visit.qmgr();
                if let Some(depth) = Depth::of_backlog(subject, qmgr, current).await {
                    let consequence = "They will be discarded. For one day, `ferrymq dlq undo` can restore them to a new subscription of the same name.";
                    effects.lose(&depth, consequence);
                }
            }
            _ => {}
        }
        if subject.kind.family == Family::Queue {
            let request = pb::PreviewDefinitionRequest {
                queue_manager: subject.visit.qmgr().to_owned(),
                command: subject.kind.delete(subject.name).text().to_owned(),
                ..Default::default()
            };
            // The deletion itself reports a refusal.
            let warning = subject
                .visit
                .client()
                .call(request)
                .await
                .unwrap_or_default()
                .warning;
            effects.notices += ui::notice(Tone::Warn, &warning).only_if(!warning.is_empty());
        }
        Ok(effects)
    }

    pub(super) async fn of_change(subject: &Subject<'_>, inputs: &Inputs) -> Result<Self> {
        let mut effects = Self::default();
        let Some(current) = &subject.current else {
            return Ok(effects);
        };
        let is_changed = |keyword: &str| inputs.changed(keyword).is_some();
        match subject.kind.family {
            Family::Queue if subject.kind.word == "QLOCAL" => effects.queue(subject, inputs).await,
            Family::Channel if is_changed("XMITQ") => {
                let consequence = "This channel will no longer send them.";
                effects.transmission(subject, consequence).await;
            }
            Family::Channel if is_changed("CONNAME") => {
                let consequence = "They will go to the new address when the channel next starts.";
                effects.transmission(subject, consequence).await;
            }
            Family::Topic if inputs.changed("TOPICSTR") == Some("") => {
                effects.dependants(subject, true).await?;
            }
            Family::Subscription if is_changed("DESTCLAS") => {
                let qmgr = subject.visit.qmgr();
                effects.backlog(subject, qmgr, current).await;
            }
            _ => {}
        }
        let has_lifetime = inputs.changed("EXPIRY").is_some_and(|it| it != "UNLIMITED");
        if subject.kind.family == Family::Subscription && has_lifetime {
            let text = format!(
                "The lifetime counts from the subscription's creation on {} at {} UTC. After it, the subscription receives no publications.",
                current.get("CRDATE"),
                current.get("CRTIME")
            );
            effects.note(Tone::Warn, text.into());
        }
        Ok(effects)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.notices.is_empty()
    }

    fn note(&mut self, tone: Tone, text: Html) {
        self.notices += ui::notice(tone, text);
    }

    fn lose(&mut self, depth: &Depth, consequence: &str) {
        self.lost += depth.count.as_ref().unwrap_or(&0);
        self.note(Tone::Bad, depth.sentence() + consequence);
    }

    async fn queue(&mut self, subject: &Subject<'_>, inputs: &Inputs) {
        let changed: Vec<_> = OF_QUEUES
            .iter()
            .filter(|(keyword, _)| inputs.changed(keyword).is_some())
            .map(|(keyword, consequence)| format!("{keyword}: {consequence}"))
            .collect();
        if changed.is_empty() {
            return;
        }
        for depth in Depth::of_instances(subject, subject.name).await {
            let lines = changed.iter().map(|line| ui::tag("p", "", line));
            self.note(Tone::Warn, depth.sentence() + lines.collect::<Html>());
        }
    }

    /// The messages that wait for a channel.
    async fn transmission(&mut self, subject: &Subject<'_>, consequence: &str) {
        let queue = subject.values.get("XMITQ");
        if queue.is_empty() {
            return;
        }
        for depth in Depth::of_instances(subject, queue).await {
            self.note(Tone::Warn, depth.sentence() + consequence);
        }
    }

    /// A subscription with messages keeps its topic and its managed queue.
    async fn backlog(&mut self, subject: &Subject<'_>, qmgr: &str, subscription: &Object) {
        if let Some(depth) = Depth::of_backlog(subject, qmgr, subscription).await {
            let consequence = format!(
                "It is the managed queue of subscription {}. The change is refused until they are consumed or moved.",
                subscription.get("SUB")
            );
            self.note(Tone::Warn, depth.sentence() + consequence);
        }
    }

    /// The subscriptions that end with a topic object. If it `stays` without its string, those end that have no string either.
    async fn dependants(&mut self, subject: &Subject<'_>, stays: bool) -> Result<()> {
        for qmgr in subject.holders() {
            let keywords = "TOPICOBJ TOPICSTR DEST DESTCLAS SUBTYPE";
            let found = Family::Subscription.display(subject.visit, qmgr, "*", keywords);
            let mut found = match found.await {
                Err(error) if error.status.is_server_error() => {
                    let text = format!(
                        "{qmgr} is not available. Its subscriptions on this topic object would end."
                    );
                    self.note(Tone::Bad, text.into());
                    continue;
                }
                found => found?,
            };
            found.retain(|it| {
                it.get("TOPICOBJ") == subject.name
                    && it.get("SUBTYPE") == "ADMIN"
                    && (!stays || it.get("TOPICSTR").is_empty())
            });
            for subscription in &found {
                let address = Family::Subscription.address(qmgr, subscription);
                let text = Html::from("Subscription ")
                    + ui::link(&address, subscription.get("SUB"))
                    + format!(" on {qmgr} takes its topic from this object, and will end.");
                self.note(Tone::Warn, text);
                self.backlog(subject, qmgr, subscription).await;
            }
        }
        Ok(())
    }
}
