//! `ferrymq cluster repair`: resets the channels between members of a uniform cluster whose sequence numbers disagree.

use std::time::Duration;

use ferrymq_types::mqrccf;
use futures::{StreamExt as _, stream};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::uniform_member::UniformMember;
use crate::commands::sugar::{succeeded, value};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::output::plural;

const MEMBERS_AT_ONCE: usize = 16;

/// A receiver may remember resets that its restored sender has forgotten. Each further reset passes one of them.
const RESETS_MAX: usize = 100;

const STOP_WAIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Default, Serialize)]
struct RepairDocument {
    channels: Vec<Mismatch>,
    /// The members and channels that could not be checked or repaired.
    problems: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Mismatch {
    qmgr: String,
    channel: String,
    partner: String,
    error: String,
    repaired: bool,
}

pub(super) async fn run(invocation: &mut Invocation, yes: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let client = invocation.client_for_one(&connected);
    let members = UniformMember::all(&client).await?;
    let visits = Vec::from_iter(members.iter().map(|member| Box::pin(visit(member, yes))));
    let mut all = RepairDocument::default();
    for found in stream::iter(visits)
        .buffered(MEMBERS_AT_ONCE)
        .collect::<Vec<_>>()
        .await
    {
        all.channels.extend(found.channels);
        all.problems.extend(found.problems);
    }
    if invocation.output.is_text() {
        let line = |it: &Mismatch| format!("{} on {}: {}", it.channel, it.qmgr, it.error);
        invocation.output.lines(all.channels.iter().map(line))?;
        invocation.output.lines(&all.problems)?;
    }
    let summary = format!(
        "Checked {}: {} out of sequence, {} repaired",
        plural(members.len(), "member"),
        plural(all.channels.len(), "channel"),
        all.channels
            .iter()
            .filter(|channel| channel.repaired)
            .count()
    );
    invocation.output.answer(&summary, &all)?;
    if !all.problems.is_empty() {
        let text =
            "not all channels were checked or repaired; fix the cause and repeat the command";
        Err(Failure::System(text.to_owned()))
    } else if !yes && !all.channels.is_empty() {
        let text = "a repaired channel sends all its waiting messages, even those that the partner already had; pass --yes to repair";
        Err(Failure::Usage(text.to_owned()))
    } else {
        Ok(())
    }
}

/// Checks the senders of one member.
async fn visit(member: &UniformMember<'_>, repairs: bool) -> RepairDocument {
    let (qmgr, mut found) = (member.name(), RepairDocument::default());
    let senders = member.senders().await;
    found
        .problems
        .extend(senders.as_ref().err().map(|why| format!("{qmgr}: {why}")));
    for (channel, partner) in senders.unwrap_or_default() {
        let result = match mismatch(member, &channel).await {
            Ok(Some(error)) => {
                let result = if repairs {
                    repair(member, &channel).await.map_err(|why| format!("{why}; if it stays stopped after a repair, run `ferrymq channel start {channel} -m {qmgr}`"))
                } else {
                    Ok(())
                };
                found.channels.push(Mismatch {
                    qmgr: qmgr.to_owned(),
                    channel: channel.clone(),
                    partner,
                    error,
                    repaired: repairs && result.is_ok(),
                });
                result
            }
            other => other.map(drop),
        };
        found.problems.extend(
            result
                .err()
                .map(|why| format!("{channel} on {qmgr}: {why}")),
        );
    }
    found
}

/// How the numbers of the two ends disagree, if they do. The channel need not have run since the restore.
async fn mismatch(member: &UniformMember<'_>, channel: &str) -> Result<Option<String>, String> {
    let answer = member.ask(&format!("PING CHANNEL('{channel}')")).await?;
    let text = answer.lines.join(" ");
    if succeeded(&answer) || answer.reason == mqrccf::CHANNEL_IN_USE.get() {
        Ok(None)
    } else if text.starts_with("AMQ9526E") {
        Ok(Some(text))
    } else {
        Err(text)
    }
}

async fn repair(member: &UniformMember<'_>, channel: &str) -> Result<(), String> {
    member
        .run(&format!("STOP CHANNEL('{channel}') MODE(FORCE)"))
        .await?;
    let (display, deadline) = (
        format!("DISPLAY CHSTATUS('{channel}')"),
        Instant::now() + STOP_WAIT,
    );
    while member
        .run(&display)
        .await?
        .iter()
        .any(|status| value(status, "STATUS") != "STOPPED")
    {
        if Instant::now() >= deadline {
            return Err("it did not stop".to_owned());
        }
        sleep(POLL_INTERVAL).await;
    }
    for _ in 0..RESETS_MAX {
        // Also before the first reset: the member may have repaired the channel itself, and a backout would then repeat a batch.
        if mismatch(member, channel).await?.is_none() {
            return member
                .run(&format!("START CHANNEL('{channel}')"))
                .await
                .map(drop);
        }
        // The partner's numbers no longer prove what it has, and only a backout cannot lose a message.
        member
            .run(&format!("RESOLVE CHANNEL('{channel}') ACTION(BACKOUT)"))
            .await?;
        member.run(&format!("RESET CHANNEL('{channel}')")).await?;
    }
    Err(format!(
        "its numbers still disagree after {RESETS_MAX} resets"
    ))
}
