//! Channels that do not send, receive or admit applications.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_channel::ChannelState;
use ferrymq_cluster::channels::{Instance, diagnose};
use ferrymq_engine::Failure;
use ferrymq_mqsc::Hold;
use ferrymq_objects::Channel;
use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::{Severity, problem};
use ferrymq_types::{ChannelName, QueueName, ReasonCode};

use super::{Inspection, plural};

impl Inspection<'_> {
    /// `of_queues` may have the remedy for a paused receiver.
    pub(super) async fn channels(&self, of_queues: &[Problem]) -> Result<Vec<Problem>, Failure> {
        let diagnosis = diagnose(&self.local.channels, self.statistics, self.now).await?;
        let all = self.local.channels.statuses();
        let instances = BTreeMap::from_iter(all.iter().map(|it| (&it.mca.channel, it)));
        let mut problems = Vec::new();
        for (queue, hold) in &diagnosis.queues {
            let depth = self.statistics.get(queue).map_or(0, |it| it.depth);
            let mut held = self.not_sending("held", Severity::Critical, hold, &instances);
            if hold.channel.is_none() {
                held.title = format!("Transmission queue {queue} has no channel");
            }
            let waiting = plural(depth, "unsent message");
            held.cause = format!("transmission queue {queue} has {waiting}. {}", hold.text);
            (held.queue, held.messages) = (queue.to_string(), depth);
            problems.push(held);
        }
        let holding = BTreeSet::from_iter(diagnosis.queues.values().flat_map(|it| &it.channel));
        for (name, hold) in &diagnosis.channels {
            // Messages for another member do not wait on a transmission queue, but on their own queues.
            let severity = match self.member_behind(name) {
                Some(_) => Severity::Critical,
                None => Severity::Warning,
            };
            if !holding.contains(name) {
                problems.push(self.not_sending("channel", severity, hold, &instances));
            }
        }
        problems.extend(all.iter().filter_map(|it| self.paused(it, of_queues)));
        let inbound = self.objects.channels.values();
        problems.extend(inbound.filter_map(|it| self.stopped(it)));
        Ok(problems)
    }

    fn member_behind(&self, channel: &ChannelName) -> Option<&str> {
        let mut peers = self.objects.uniform_peers();
        let peer = peers.find(|it| it.channel_name() == channel)?;
        Some(peer.queue_manager.as_str())
    }

    fn not_sending(
        &self,
        kind: &str,
        severity: Severity,
        hold: &Hold,
        instances: &BTreeMap<&ChannelName, &Instance>,
    ) -> Problem {
        let channel = hold.channel.as_ref();
        let status = channel.and_then(|it| instances.get(it)).map(|it| &it.mca);
        let state = match status.map(|it| (it.state, it.in_doubt)) {
            Some((ChannelState::Running, _)) => "blocked",
            Some((_, true)) => "in doubt",
            Some((ChannelState::Stopped, _)) => "stopped",
            Some((ChannelState::Inactive, _)) | None => "inactive",
            Some(_) => "retrying",
        };
        let member = channel.and_then(|it| self.member_behind(it));
        let to = member
            .map(|it| format!(" to member {it}"))
            .unwrap_or_default();
        let channel = channel.map(ToString::to_string).unwrap_or_default();
        let title = format!("Channel {channel}{to} is {state}");
        Problem {
            channel,
            subject: hold.cause.word().to_owned(),
            message_id: hold.message_id.map(|it| it.to_string()).unwrap_or_default(),
            reason: hold.reason.map_or(0, ReasonCode::get),
            ..problem(kind, severity, title)
                .because(&hold.text, "")
                .ended_by(hold.commands.join(" && "))
        }
    }

    fn paused(&self, receiver: &Instance, of_queues: &[Problem]) -> Option<Problem> {
        let ((queue, reason), status) = (receiver.refusal()?, &receiver.mca);
        let kind = match reason {
            ReasonCode::PUT_INHIBITED => "put-inhibited",
            _ => "full",
        };
        let mut own = of_queues.iter().filter(|it| it.kind == kind);
        let own = own.find(|it| QueueName::are_same(&it.queue, queue));
        let title = format!("Channel {} is paused", status.channel);
        let remedy = "Let that queue take it, or it becomes a dead letter after MRRTY attempts. All later messages wait";
        Some(Problem {
            channel: status.channel.to_string(),
            reason: reason.get(),
            ..problem("paused", Severity::Critical, title)
                .because(format!("{queue} refuses its message with {reason}"), remedy)
                .ended_by(own.map_or("", |it| &it.command))
        })
    }

    fn stopped(&self, channel: &Channel) -> Option<Problem> {
        let name = &channel.base().name;
        if channel.sending().is_some() || !self.local.channels.is_stopped(name) {
            return None;
        }
        let (severity, cause) = match channel {
            Channel::ServerConnection(_) | Channel::Amqp(_) => {
                (Severity::Critical, "it refuses every application")
            }
            _ => (Severity::Warning, "it refuses its senders"),
        };
        Some(Problem {
            channel: name.to_string(),
            ..problem("stopped", severity, format!("Channel {name} is stopped"))
                .because(cause, "")
                .ended_by(format!("ferrymq channel start {name} -m {}", self.name()))
        })
    }
}
