//! `PING CHANNEL`: whether the partner would admit the channel and its sequence numbers, and bytes come back as they went.

use bytes::Bytes;

use ferrymq_channel::{Address, Close, CloseReason, SenderConfig, predict_sequence_error};
use ferrymq_engine::{ChannelRecords, request, sender_row_at_start};
use ferrymq_objects::{QueueManager, SenderChannel};
use ferrymq_proto::channel_v1 as pb;

use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;

use ferrymq_types::{ChannelName, ReasonCode, ReceiverRow, SenderRow, mqrccf};

use crate::channels::dialer::{CONNECT_TIMEOUT, DialError, Dialer, client};
use crate::channels::locator::{Destination, Locator};
use crate::channels::wire;

/// Most bytes of test data that are sent back.
pub const PING_BYTES_MAX: usize = 32_768;

/// Why a ping failed, as an operator is told.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct PingFailure {
    /// The message's id.
    pub id: &'static str,
    /// `MQRCCF_*`.
    pub reason: ReasonCode,
    text: String,
}

impl PingFailure {
    fn unreachable(text: String) -> Self {
        Self {
            id: "AMQ9202E",
            reason: mqrccf::HOST_NOT_AVAILABLE,
            text: format!("the partner is unreachable at all its addresses: {text}"),
        }
    }

    fn error(id: &'static str, text: impl Into<String>) -> Self {
        Self {
            id,
            reason: mqrccf::PING_ERROR,
            text: text.into(),
        }
    }

    /// The partner does not admit the channel.
    fn closed(close: &Close) -> Self {
        let id = match close.reason {
            CloseReason::ChannelUnknown => "AMQ9520E",
            CloseReason::ChannelWrongType => "AMQ9547E",
            CloseReason::ChannelStopped | CloseReason::QueueManagerStopping => "AMQ9558E",
            CloseReason::NotAuthorized => "AMQ9557E",
            CloseReason::WrongQueueManager => "AMQ9524E",
            _ => "AMQ9503E",
        };
        Self::error(id, format!("the partner refuses it: {}", close.text))
    }
}

/// Sends `data` to the first address of `CONNAME` that admits the channel, and compares what comes back.
pub(crate) async fn ping(
    dialer: &Dialer,
    definition: SenderChannel,
    objects: &QueueManager,
    data: Bytes,
) -> Result<(), PingFailure> {
    let config = SenderConfig::new(definition, objects)
        .map_err(|error| PingFailure::error("AMQ9503E", error.to_string()))?;
    if config.addresses.is_empty() {
        let text = "it has no CONNAME; its requester opens the connection";
        return Err(PingFailure::error("AMQ8214E", text));
    }
    let (handle, name) = (&dialer.handle, &config.channel.base.name);
    let stored = sender_row(handle, name).await?;
    let row = sender_row_at_start(objects, name, stored.clone());
    let sent_to = row.only_partner().map(|(name, _)| name.clone());
    let partner = config.partner.clone().or(sent_to);
    let request = pb::PingRequest {
        version: ferrymq_channel::PROTOCOL_VERSION,
        channel: config.channel.base.name.to_string(),
        queue_manager: config.queue_manager.to_string(),
        partner: wire::optional_name(partner.as_ref()),
        data: data.clone(),
        queue_manager_id: Bytes::copy_from_slice(config.queue_manager_id.as_bytes()),
    };
    let destination = Destination {
        channel: config.channel.base.clone(),
        addresses: config.addresses.clone(),
        partner,
        is_requester: false,
    };
    let locator = Locator::new(dialer.clone(), destination, None);
    let (mut unreachable, mut refused) = (Vec::new(), None);
    for address in &config.addresses {
        let mut response = match call(&locator, address, request.clone()).await {
            Ok(response) => response,
            Err(text) => {
                unreachable.push(format!("{address}: {text}"));
                continue;
            }
        };
        let numbers = response.numbers.take();
        if let Err(failure) = compare(response, &data) {
            // The channel would try its next address too.
            refused.get_or_insert(failure);
            continue;
        }
        return match numbers {
            // If the row has changed, the channel has run meanwhile and compared the numbers itself.
            Some(numbers) if sender_row(handle, name).await? == stored => {
                compare_numbers(&config, &row, &numbers)
            }
            Some(_) | None => Ok(()),
        };
    }
    Err(refused.unwrap_or_else(|| PingFailure::unreachable(unreachable.join("; "))))
}

async fn rows(handle: &QueueManagerHandle) -> Result<ChannelRecords, String> {
    let rows = handle.connect().ask(request::ChannelRows).await;
    rows.map_err(|it| format!("the sequence numbers cannot be read: {}", it.reason))
}

async fn sender_row(
    handle: &QueueManagerHandle,
    channel: &ChannelName,
) -> Result<Option<SenderRow>, PingFailure> {
    let ChannelRecords { senders, .. } = rows(handle)
        .await
        .map_err(|text| PingFailure::error("AMQ9509E", text))?;
    Ok(senders.into_iter().find(|row| row.channel == *channel))
}

/// What this queue manager has stored for the sender that pings it.
pub async fn receiver_numbers(
    handle: &QueueManagerHandle,
    channel: &ChannelName,
    sender: &[u8],
) -> Result<pb::ReceiverNumbers, Close> {
    let ChannelRecords { receivers, .. } = rows(handle)
        .await
        .map_err(|text| Close::new(CloseReason::QueueManagerStopping, text))?;
    let row = receivers
        .into_iter()
        .find(|row| row.channel == *channel && row.sender.as_bytes() == sender);
    let numbers = row.map(|row| pb::ReceiverNumbers {
        generation: row.generation,
        last_committed: row.last_committed,
        last_batch: wire::id(row.last_batch),
        reset_to: row.reset_to,
    });
    Ok(numbers.unwrap_or_default())
}

fn compare_numbers(
    config: &SenderConfig,
    row: &SenderRow,
    numbers: &pb::ReceiverNumbers,
) -> Result<(), PingFailure> {
    let last_batch = wire::unit_of_work(&numbers.last_batch)
        .map_err(|error| PingFailure::error("AMQ9207E", error.to_string()))?;
    let receiver = (numbers.generation > 0).then(|| ReceiverRow {
        channel: row.channel.clone(),
        sender: config.queue_manager_id,
        sender_name: config.queue_manager.clone(),
        generation: numbers.generation,
        last_committed: numbers.last_committed,
        last_batch,
        reset_to: numbers.reset_to,
    });
    match predict_sequence_error(row, config.channel.sequence_wrap, receiver.as_ref()) {
        Some(event) => Err(PingFailure::error("AMQ9526E", event.to_string())),
        None => Ok(()),
    }
}

async fn call(
    locator: &Locator,
    address: &Address,
    mut request: pb::PingRequest,
) -> Result<pb::PingResponse, String> {
    let connection = locator.connect(address).await.map_err(|error| error.text)?;
    if let Some(partner) = locator.partner() {
        request.partner = partner.to_string();
    }
    let answer = tokio::time::timeout(CONNECT_TIMEOUT, client(&connection).ping(request)).await;
    match answer.map_err(|_| "no answer")? {
        Ok(response) => Ok(response.into_inner()),
        Err(status) => Err(DialError::of_call(&connection, &status).text),
    }
}

fn compare(response: pb::PingResponse, sent: &Bytes) -> Result<(), PingFailure> {
    use pb::ping_response::Result as Got;
    match response.result {
        Some(Got::Data(data)) if data == *sent => Ok(()),
        Some(Got::Data(_)) => Err(PingFailure::error(
            "AMQ9999E",
            "the echoed data differs from the data sent",
        )),
        Some(Got::Close(close)) => Err(match wire::close_from_wire(close) {
            Ok(close) => PingFailure::closed(&close),
            Err(error) => PingFailure::error("AMQ9207E", error.to_string()),
        }),
        None => Err(PingFailure::error("AMQ9207E", "the response is empty")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_that_comes_back_different_is_a_ping_error() {
        let sent = Bytes::from_static(b"0123456789abcdef");
        let answer = |result| {
            compare(
                pb::PingResponse {
                    result,
                    numbers: None,
                },
                &sent,
            )
        };
        let data =
            |bytes: &'static [u8]| Some(pb::ping_response::Result::Data(Bytes::from_static(bytes)));
        assert_eq!(answer(data(b"0123456789abcdef")), Ok(()));
        assert_eq!(
            answer(data(b"0123456789abcdeF")).unwrap_err().reason,
            mqrccf::PING_ERROR
        );
        assert_eq!(answer(None).unwrap_err().id, "AMQ9207E");
        let close = Close::new(CloseReason::ChannelUnknown, "channel not found");
        let closed = Some(pb::ping_response::Result::Close(wire::close_to_wire(close)));
        assert_eq!(answer(closed).unwrap_err().id, "AMQ9520E");
    }
}
