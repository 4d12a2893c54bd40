//! Events of channels (`CHLEV`), as messages on `SYSTEM.ADMIN.CHANNEL.EVENT`: that one runs, that one runs no more and what it is then, that
//! an operator stopped one, and that a message could not be converted.
//!
//! Source: IBM MQ, "Channel events", "Channel Started", "Channel Stopped", "Channel Stopped By User", "Channel Conversion Error".

use std::sync::atomic::Ordering;

use ferrymq_channel::{ChannelState, ChannelStatus, Event};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_types::{
    ChannelName, CompletionCode, PCF_COMMAND_CHANNEL_EVENT, PcfMessage, PcfParameter, ReasonCode,
};

use crate::channels::{Machine, Shown, Status as _};

/// `MQRQ_CHANNEL_STOPPED_OK`, `_ERROR`, `_RETRY` and `_DISABLED`.
const OK: u64 = 7;
const ERROR: u64 = 8;
const RETRY: u64 = 9;
const DISABLED: u64 = 10;

/// Reasons of a conversion that failed.
const CONVERSION: core::ops::RangeInclusive<u32> = 2110..=2120;

/// `CHLEV`: whether this is to be reported. `is_exception`: also with `EXCEPTION`.
fn is_on(handle: &QueueManagerHandle, is_exception: bool) -> bool {
    handle
        .objects()
        .attributes
        .reports_channel_event(is_exception)
}

fn event(handle: &QueueManagerHandle, reason: u32, channel: &ChannelName) -> PcfMessage {
    let warning = CompletionCode::Warning.get();
    PcfMessage::event(PCF_COMMAND_CHANNEL_EVENT, warning, ReasonCode::new(reason))
        .text(PcfParameter::QUEUE_MANAGER_NAME, handle.name().as_str())
        .text(PcfParameter::CHANNEL_NAME, channel.as_str())
}

fn with_partner(event: PcfMessage, status: &ChannelStatus) -> PcfMessage {
    let event = match &status.transmission_queue {
        Some(queue) => event.text(PcfParameter::CHANNEL_TRANSMISSION_QUEUE, queue.as_str()),
        None => event,
    };
    event.text(PcfParameter::CONNECTION_NAME, &status.connection_name)
}

/// Shows the state that a channel is in now, and reports it if that is wanted. Of one that did not run it is not said that it stopped.
pub(super) fn follow<M: Machine>(
    machine: &Shown<M>,
    handle: &QueueManagerHandle,
    state: ChannelState,
) {
    machine.show(state);
    let runs = match state {
        ChannelState::Running => true,
        ChannelState::Inactive | ChannelState::Retrying | ChannelState::Stopped => false,
        _ => return,
    };
    let ran = machine.ran.swap(runs, Ordering::Relaxed);
    if runs == ran {
        return;
    }
    let status = machine.get().mca;
    let qualifier = match state {
        ChannelState::Retrying => RETRY,
        ChannelState::Stopped => DISABLED,
        _ if status.last_error.is_empty() => OK,
        _ => ERROR,
    };
    if !is_on(handle, !runs && qualifier != OK) {
        return;
    }
    let event = if runs {
        event(handle, 2282, &status.channel)
    } else {
        event(handle, 2283, &status.channel).number(PcfParameter::REASON_QUALIFIER, qualifier)
    };
    handle.report(with_partner(event, &status));
}

/// An operator stopped a channel.
pub(super) fn stopped_by_user(handle: &QueueManagerHandle, channel: &ChannelName) {
    if is_on(handle, true) {
        let event = event(handle, 2279, channel);
        handle.report(event.number(PcfParameter::REASON_QUALIFIER, DISABLED));
    }
}

/// Reports a message that could not be converted, if that is what happened.
pub(super) fn not_converted(handle: &QueueManagerHandle, status: &ChannelStatus, what: &Event) {
    if let Event::CannotSend { reason, .. } = what
        && CONVERSION.contains(&reason.get())
        && is_on(handle, true)
    {
        let event = event(handle, 2284, &status.channel);
        let why = u64::from(reason.get());
        let event = event.number(PcfParameter::CONVERSION_REASON, why);
        handle.report(with_partner(event, status));
    }
}
