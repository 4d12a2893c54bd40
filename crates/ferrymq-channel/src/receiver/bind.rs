//! How a conversation begins at the receiving end: the checks, the record, the answer.

use ferrymq_engine::{Reply, SenderClaim, request};
use ferrymq_objects::MessageSpeed;
use ferrymq_types::{ReasonCode, ReceiverRow, Timestamp};

use super::{Effects, Phase, ReceiverMca, ReceiverTimer, send};
use crate::mca::agreed_compression;
use crate::sequence::{mismatch, next_shown};
use crate::{
    Answer, Bind, BindAccepted, ChannelState, Close, CloseReason, Event, PRODUCT_VERSION,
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
            self.report(Event::NegotiationFailed(text.clone()), effects);
            return self.close(Close::new(reason, text), effects);
        }
        let request = request::OpenReceiver {
            channel: bind.channel.clone(),
            sender: bind.queue_manager_id,
            sender_name: bind.queue_manager.clone(),
            generation: bind.generation,
            claim: claim(&bind),
        };
        self.ask(request, effects);
        (self.phase, self.bind) = (Phase::Binding, Some(bind));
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

    /// The queue manager has answered with its record of the channel.
    pub(super) fn opened(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        let Some(bind) = self.bind.clone() else {
            return;
        };
        let row = match result {
            Ok(Reply::Receiver(state)) => Some(state.row),
            Ok(Reply::Channels(rows)) => rows.receivers.into_iter().find(|row| {
                row.channel == bind.channel
                    && row.sender == bind.queue_manager_id
                    && row.generation > bind.generation
            }),
            Ok(_) => None,
            // The sender's generation is outdated. The report needs this end's numbers.
            Err(failure) if failure.reason == ReasonCode::CHANNEL_SEQUENCE_ERROR => {
                return self.ask(request::ChannelRows, effects);
            }
            Err(failure) => {
                return self.queue_manager_refused("open the channel", failure, effects);
            }
        };
        let Some(row) = row else {
            let failure = ReasonCode::UNEXPECTED_ERROR.into();
            return self.queue_manager_refused("open the channel", failure, effects);
        };
        match mismatch(&row, bind.generation, &claim(&bind)) {
            Some(text) => {
                self.sequence_error(row.last_committed, bind.last_confirmed, text, effects)
            }
            None => self.accept(now, &bind, &row, effects),
        }
    }

    fn accept(&mut self, now: Timestamp, bind: &Bind, row: &ReceiverRow, effects: &mut Effects) {
        let (config, channel) = (&self.config, &self.config.channel);
        let batch_size = channel.batch_size.min(config.max_uncommitted_messages);
        let accepted = BindAccepted {
            queue_manager: config.queue_manager.clone(),
            queue_manager_id: config.queue_manager_id,
            last_committed: row.last_committed,
            last_batch: row.last_batch,
            batch_size: bind.batch_size.min(batch_size).max(1),
            batch_window: bind.batch_window.min(channel.batch_window).max(1),
            message_length_max: bind.message_length_max.min(config.message_length_max()),
            heartbeat_interval: bind.heartbeat_interval.max(channel.base.heartbeat_interval),
            fast: bind.fast && channel.non_persistent_message_speed == MessageSpeed::Fast,
            message_compression: agreed_compression(
                &bind.message_compression,
                &channel.message_compression,
            ),
            product_version: PRODUCT_VERSION,
            fast_received: self.fast_count().map(|count| count.received),
            is_fast_count_complete: self.tally.as_ref().is_some_and(|it| it.is_complete),
        };
        self.received = row.last_committed;
        self.last_committed = row.last_committed;
        self.last_batch = row.last_batch;
        self.started = Some(now);
        self.agreed = Some(accepted.clone());
        self.phase = Phase::Running;
        self.report(Event::Starting, effects);
        send(ReceiverFrame::BindAccepted(accepted), effects);
        self.set_state(ChannelState::Running, effects);
        self.arm_heartbeat(now, effects);
        if let Some(limit) = silence_limit(self.heartbeat_interval()) {
            self.set_timer(ReceiverTimer::Silence, now.saturating_add(limit), effects);
        }
    }
}
