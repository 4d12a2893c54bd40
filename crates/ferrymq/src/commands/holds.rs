//! Held channels, as their queue managers explain them.

use std::fmt;

use ferrymq_client::admin_wire::DisplayedObject;
use serde::Serialize;

use crate::commands::sugar::attribute;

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
