//! How a conversation begins at the receiving end: the checks, the record, the answer.

use ferrymq_engine::{ChannelRecords, Reply, SenderClaim, request};
use ferrymq_objects::MessageSpeed;
use ferrymq_types::{ReasonCode, Timestamp};

use super::{Agreed, Effects, Phase, ReceiverEffect, ReceiverMca, ReceiverTimer};
use crate::mca::agreed_compression;
use crate::sequence::{mismatch, next_shown};
use crate::{
    Answer, Bind, BindAccepted, ChannelState, CloseReason, Event, PRODUCT_VERSION,
    PROTOCOL_VERSION, ReceiverFrame, silence_limit,
};

fn claim(bind: &Bind) -> SenderClaim {
    SenderClaim {
        start: bind.start,
        last_confirmed: bind.last_confirmed,
        last_sent: bind.last_sent,
        last_batch: bind.last_batch,
        next_shown: next_shown(bind.last_confirmed, bind.sequence_wrap),
    }
}

impl ReceiverMca {
    pub(super) fn bind_received(&mut self, bind: Bind, effects: &mut Effects) {
        self.set_state(ChannelState::Binding, effects);
        if let Err((reason, text)) = self.check_bind(&bind) {
            self.report(Event::NegotiationFailed { text: text.clone() }, effects);
            self.close(reason, text, effects);
            return;
        }
        self.ask(
            request::OpenReceiver {
                channel: bind.channel.clone(),
                sender: bind.queue_manager_id,
                sender_name: bind.queue_manager.clone(),
                generation: bind.generation,
                claim: claim(&bind),
            },
            effects,
        );
        self.phase = Phase::Binding(Box::new(bind));
    }

    /// Whether this end can speak as proposed.
    fn check_bind(&self, bind: &Bind) -> Result<(), (CloseReason, String)> {
        if bind.version != PROTOCOL_VERSION {
            let text = format!(
                "protocol version {} was requested, but this node supports {PROTOCOL_VERSION}",
                bind.version
            );
            return Err((CloseReason::ProtocolError, text));
        }
        if bind.channel != self.config.channel.base.name {
            return Err((CloseReason::ChannelUnknown, "no such channel".into()));
        }
        if let Some(wanted) = &bind.partner
            && *wanted != self.config.queue_manager
        {
            let text = format!("this is queue manager {}", self.config.queue_manager);
            return Err((CloseReason::WrongQueueManager, text));
        }
        if bind.sequence_wrap != self.config.channel.sequence_wrap {
            let text = format!(
                "SEQWRAP is {} at the sender and {} at the receiver",
                bind.sequence_wrap, self.config.channel.sequence_wrap
            );
            return Err((CloseReason::SequenceWrap, text));
        }
        let sensible = bind.generation > 0
            && bind.batch_size > 0
            && bind.message_length_max > 0
            && bind.start <= bind.last_confirmed
            && bind.last_confirmed <= bind.last_sent;
        if !sensible {
            let text = "the bind contains an invalid value".into();
            return Err((CloseReason::ProtocolError, text));
        }
        Ok(())
    }

    /// The queue manager said what it has of the channel.
    pub(super) fn opened(
        &mut self,
        now: Timestamp,
        bind: &Bind,
        result: Answer,
        effects: &mut Effects,
    ) {
        let row = match result {
            Ok(Reply::Receiver(state)) => state.row,
            Ok(Reply::Channels(ChannelRecords { receivers, .. })) => {
                let newer = receivers.into_iter().find(|row| {
                    row.channel == bind.channel
                        && row.sender == bind.queue_manager_id
                        && row.generation > bind.generation
                });
                let Some(row) = newer else {
                    return self.unexpected_answer("open the channel", effects);
                };
                row
            }
            Ok(_) => {
                self.unexpected_answer("open the channel", effects);
                return;
            }
            Err(failure) if failure.reason == ReasonCode::CHANNEL_SEQUENCE_ERROR => {
                // The sender's generation is outdated. The report needs this end's numbers.
                self.ask(request::ChannelRows, effects);
                return;
            }
            Err(failure) => {
                self.queue_manager_refused("open the channel", failure, effects);
                return;
            }
        };
        let Some(text) = mismatch(&row, bind.generation, &claim(bind)) else {
            return self.accept(now, bind, row.last_committed, row.last_batch, effects);
        };
        let event = Event::SequenceError {
            here: row.last_committed,
            there: bind.last_confirmed,
            text: text.clone(),
        };
        self.report(event, effects);
        self.details.last_committed = Some(row.last_committed);
        self.close(CloseReason::SequenceError, text, effects);
    }

    fn accept(
        &mut self,
        now: Timestamp,
        bind: &Bind,
        last_committed: u64,
        last_batch: ferrymq_types::UnitOfWorkId,
        effects: &mut Effects,
    ) {
        let channel = &self.config.channel;
        let fast = bind.fast && channel.non_persistent_message_speed == MessageSpeed::Fast;
        let batch_size = bind
            .batch_size
            .min(channel.batch_size)
            .min(self.config.max_uncommitted_messages)
            .max(1);
        let batch_window = bind.batch_window.min(channel.batch_window).max(1);
        let message_length_max = bind
            .message_length_max
            .min(self.config.message_length_max());
        let heartbeat_interval = bind.heartbeat_interval.max(channel.base.heartbeat_interval);
        let message_compression =
            agreed_compression(&bind.message_compression, &channel.message_compression);
        self.received = last_committed;
        self.last_committed = last_committed;
        self.last_batch = last_batch;
        self.started = Some(now);
        self.agreed = Some(Agreed {
            partner: bind.queue_manager.clone(),
            partner_id: bind.queue_manager_id,
            generation: bind.generation,
            batch_size,
            batch_window,
            message_length_max,
            heartbeat_interval,
            fast,
            message_compression,
            partner_version: bind.product_version,
        });
        self.phase = Phase::Running;
        self.report(Event::Starting, effects);
        effects.push(ReceiverEffect::Send(ReceiverFrame::BindAccepted(
            BindAccepted {
                queue_manager: self.config.queue_manager.clone(),
                queue_manager_id: self.config.queue_manager_id,
                last_committed,
                last_batch,
                batch_size,
                batch_window,
                message_length_max,
                heartbeat_interval,
                fast,
                message_compression,
                product_version: PRODUCT_VERSION,
            },
        )));
        self.set_state(ChannelState::Running, effects);
        self.arm_heartbeat(now, effects);
        if let Some(limit) = silence_limit(heartbeat_interval) {
            let at = now.saturating_add(limit);
            self.set_timer(ReceiverTimer::Silence, at, effects);
        }
    }
}
