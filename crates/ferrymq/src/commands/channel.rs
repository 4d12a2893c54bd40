//! `ferrymq channel`: sugar over MQSC.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_client::admin_wire::DisplayedObject;
use ferrymq_mqsc::Command;
use ferrymq_types::{ReasonCode, mqrccf};
use serde::Serialize;

use crate::cli::ChannelCommand;
use crate::commands::holds::Hold;
use crate::commands::sugar::{all, change, display, value};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::table;

/// A channel as JSON.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct ChannelDocument {
    channel: String,
    chltype: String,
    conname: String,
    xmitq: String,
    status: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<Hold>,
}

pub(crate) async fn run(
    invocation: &mut Invocation,
    command: ChannelCommand,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let (verb, name) = match command {
        ChannelCommand::List => return list(invocation, &connected).await,
        ChannelCommand::Start { name } => ("START", name),
        ChannelCommand::Stop { name } => ("STOP", name),
    };
    let command = Command::new(verb, "CHANNEL", name.as_str());
    let object = ("channel", name.as_str());
    change(&mut invocation.output, &connected, object, command.text()).await
}

async fn list(invocation: &mut Invocation, connected: &Connected) -> Result<(), Failure> {
    let none_defined = ReasonCode::UNKNOWN_OBJECT_NAME.get();
    let defined = display(connected, "CHANNEL(*)", all("CHANNEL"), none_defined).await?;
    let none_running = mqrccf::CHL_STATUS_NOT_FOUND.get();
    let running = display(connected, "CHSTATUS(*)", all("CHSTATUS"), none_running).await?;
    let channels = channels(&defined, &running);
    if channels.is_empty() {
        return Err(Failure::NoMessage);
    }
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&channels);
    }
    let table = table!(channels, |it| {
        "CHANNEL" => it.channel,
        "TYPE" => it.chltype,
        "CONNECTION" => it.conname,
        "TRANSMISSION QUEUE" => it.xmitq,
        "STATUS" => it.status,
    });
    table.print(output)?;
    output.flush()?;
    for hold in running.iter().filter_map(Hold::of) {
        output.remark(&hold.to_string());
    }
    Ok(())
}

/// Definitions and how they run, joined by name; what runs without a definition has only a status.
fn channels(defined: &[DisplayedObject], running: &[DisplayedObject]) -> Vec<ChannelDocument> {
    // A channel of applications may run a thousand times.
    let mut status: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for object in running {
        let of = status.entry(value(object, "CHANNEL")).or_default();
        of.insert(value(object, "STATUS"));
    }
    let held = |object| Some((value(object, "CHANNEL"), Hold::of(object)?));
    let mut holds: BTreeMap<_, _> = running.iter().filter_map(held).collect();
    let joined = |status: BTreeSet<String>| Vec::from_iter(status).join(",");
    let mut channels: Vec<ChannelDocument> = Vec::new();
    for object in defined {
        let channel = value(object, "CHANNEL");
        let status = status.remove(&channel).unwrap_or_default();
        channels.push(ChannelDocument {
            chltype: value(object, "CHLTYPE"),
            conname: value(object, "CONNAME"),
            xmitq: value(object, "XMITQ"),
            status: if status.is_empty() {
                "INACTIVE".to_owned()
            } else {
                joined(status)
            },
            hold: holds.remove(&channel),
            channel,
        });
    }
    channels.extend(status.into_iter().map(|(channel, status)| ChannelDocument {
        hold: holds.remove(&channel),
        channel,
        chltype: String::new(),
        conname: String::new(),
        xmitq: String::new(),
        status: joined(status),
    }));
    channels
}

#[cfg(test)]
mod tests {
    use ferrymq_client::admin_wire::Attribute;

    use super::*;

    fn object(attributes: &[(&str, &str)]) -> DisplayedObject {
        let attribute = |(keyword, value): &(&str, &str)| Attribute {
            keyword: (*keyword).to_owned(),
            value: Some((*value).to_owned()),
            number: false,
        };
        DisplayedObject {
            heading: String::new(),
            attributes: attributes.iter().map(attribute).collect(),
        }
    }

    #[test]
    fn definitions_and_status_are_joined_by_name() {
        let defined = [
            object(&[
                ("CHANNEL", "A.TO.B"),
                ("CHLTYPE", "SDR"),
                ("XMITQ", "B"),
                ("CONNAME", "h(1)"),
            ]),
            object(&[("CHANNEL", "B.TO.A"), ("CHLTYPE", "RCVR"), ("XMITQ", " ")]),
        ];
        let running = [
            object(&[("CHANNEL", "A.TO.B"), ("STATUS", "RUNNING")]),
            object(&[("CHANNEL", "GONE"), ("STATUS", "STOPPED")]),
        ];
        let found = channels(&defined, &running);
        let short: Vec<(&str, &str, &str)> = found
            .iter()
            .map(|c| (c.channel.as_str(), c.xmitq.as_str(), c.status.as_str()))
            .collect();
        assert_eq!(
            short,
            [
                ("A.TO.B", "B", "RUNNING"),
                ("B.TO.A", "", "INACTIVE"),
                ("GONE", "", "STOPPED")
            ]
        );
    }
}
