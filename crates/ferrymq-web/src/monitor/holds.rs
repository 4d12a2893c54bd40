//! The transmission queues whose messages no channel is sending, as their queue manager explains them.

use ferrymq_mqsc::HoldCause;
use ferrymq_operations::Operations as _;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::QueueName;

use crate::client::Client;
use crate::error::Result;
use crate::mqsc::Object;

/// A field that does not apply is empty.
#[derive(Debug)]
pub(crate) struct Hold {
    cause: String,
    pub(crate) queue: String,
    pub(crate) channel: String,
    pub(crate) text: String,
    pub(crate) command: String,
}

impl Hold {
    /// The hold in a channel's or a queue's status.
    pub(crate) fn of(status: &Object) -> Option<Self> {
        let get = |keyword| status.get(keyword).to_owned();
        (!status.get("HOLD").is_empty()).then(|| Self {
            cause: get("HOLD"),
            queue: get("QUEUE"),
            channel: get("HOLDCHL"),
            text: get("HOLDTEXT"),
            command: get("HOLDCMD"),
        })
    }

    /// Whether `START CHANNEL` is all that it needs.
    pub(crate) fn ends_with_a_start(&self) -> bool {
        let causes = [HoldCause::Stop, HoldCause::NotStarted].map(HoldCause::word);
        causes.contains(&self.cause.as_str()) && !self.command.is_empty()
    }
}

/// Makes no call while every transmission queue is empty, or has a channel that runs without an error.
pub(super) async fn find(
    client: &Client,
    qmgr: &str,
    status: &pb::GetStatusResponse,
) -> Result<Vec<Hold>> {
    let is_served = |queue: &str| {
        let mut channels = status.channels.iter();
        channels.any(|it| {
            it.transmission_queue == queue && it.state == "RUNNING" && it.last_error.is_empty()
        })
    };
    let suspects = status
        .queues
        .iter()
        .filter(|it| it.kind == "transmission" && it.depth > 0 && !is_served(&it.name));
    let names: Vec<_> = suspects.map(|queue| &queue.name).collect();
    let (Some(first), Some(last)) = (names.first(), names.last()) else {
        return Ok(Vec::new());
    };
    // The names are sorted.
    let common = first
        .chars()
        .zip(last.chars())
        .map_while(|(a, b)| (a == b).then_some(a));
    let prefix: String = common.take(QueueName::LENGTH_MAX - 1).collect();
    let command = format!("DISPLAY QSTATUS('{prefix}*') WHERE(CURDEPTH GT 0) ALL");
    let found = Object::all(client.run_mqsc(qmgr, &command).await?);
    Ok(found.iter().filter_map(Hold::of).collect())
}
