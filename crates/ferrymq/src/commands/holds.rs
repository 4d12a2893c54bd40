//! Held channels and transmission queues, as their queue managers explain them.

use std::fmt;
use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::DisplayedObject;
use serde::Serialize;

use crate::commands::sugar::{attribute, display_at, value};
use crate::output::plural;

const BACKLOGS: &str = "DISPLAY QSTATUS(*) WHERE(CURDEPTH GT 0) ALL";
/// A hold must last this long, so that a channel that is just starting does not count.
pub(super) const CONFIRM_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Hold {
    cause: String,
    text: String,
    channel: Option<String>,
    message_id: Option<String>,
    mqrc: Option<u32>,
    command: Option<String>,
}

impl Hold {
    /// The hold in a channel's or a queue's status.
    pub(super) fn of(status: &DisplayedObject) -> Option<Self> {
        let get = |keyword| attribute(status, keyword).map(str::to_owned);
        Some(Self {
            cause: get("HOLD")?,
            text: get("HOLDTEXT")?,
            channel: get("HOLDCHL"),
            message_id: get("HOLDMSG"),
            mqrc: get("HOLDRC").and_then(|code| code.parse().ok()),
            command: get("HOLDCMD"),
        })
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.command
            .iter()
            .try_for_each(|command| write!(f, ". Run: {command}"))
    }
}

/// A transmission queue whose messages no channel is sending.
#[derive(Debug, Serialize)]
pub(super) struct HeldQueue {
    qmgr: String,
    queue: String,
    depth: u64,
    #[serde(flatten)]
    hold: Hold,
}

impl HeldQueue {
    pub(super) fn is_held_by(&self, channel: &str) -> bool {
        self.hold.channel.as_deref() == Some(channel)
    }

    /// Those of one queue manager, or why it did not answer.
    pub(super) async fn find(client: &Client, qmgr: &str) -> Result<Vec<Self>, String> {
        let first = Self::ask(client, qmgr).await?;
        if first.is_empty() {
            return Ok(first);
        }
        tokio::time::sleep(CONFIRM_AFTER).await;
        let mut held = Self::ask(client, qmgr).await?;
        held.retain(|now| first.iter().any(|before| before.queue == now.queue));
        Ok(held)
    }

    async fn ask(client: &Client, qmgr: &str) -> Result<Vec<Self>, String> {
        let backlogs = display_at(client, qmgr, BACKLOGS).await;
        let backlogs = backlogs.map_err(|why| why.sentence())?;
        let held = backlogs.iter().filter_map(|status| {
            Some(Self {
                hold: Hold::of(status)?,
                qmgr: qmgr.to_owned(),
                queue: value(status, "QUEUE"),
                depth: value(status, "CURDEPTH").parse().unwrap_or_default(),
            })
        });
        Ok(held.collect())
    }
}

impl fmt::Display for HeldQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (qmgr, queue, hold) = (&self.qmgr, &self.queue, &self.hold);
        let messages = plural(self.depth, "unsent message");
        write!(
            f,
            "{qmgr}: transmission queue {queue} has {messages}. {hold}"
        )
    }
}
