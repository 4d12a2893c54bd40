//! `ferrymq browse`: never removes.

use ferrymq_client::{ClientError, Connector, Responses, wire};
use ferrymq_operations::Message;

use super::lines;
use crate::cli::BrowseArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::message::{Decoding, Place, ROW_HEADING, document, hexadecimal, row};

/// Rows that are written out at once: columns fit these rows.
const ROWS: usize = 256;

/// The first message, and the stream of the others.
async fn start(
    connected: &Connected,
    mut request: wire::BrowseRequest,
) -> Result<
    (
        Option<wire::BrowseResponse>,
        Responses<wire::BrowseResponse>,
    ),
    ClientError,
> {
    request.queue_manager = connected.queue_manager();
    let mut messages = connected.client.browse(request).await?;
    Ok((messages.next().await?, messages))
}

pub(crate) async fn run(invocation: &mut Invocation, args: BrowseArgs) -> Result<(), Failure> {
    lines::check(args.lines, &invocation.output)?;
    let mut connected = invocation.connect_active(Retry::Yes).await?;
    let request = wire::BrowseRequest {
        queue: args.queue.to_string(),
        message_id: args.id.clone().unwrap_or_default(),
        correlation_id: args.correl.clone().unwrap_or_default(),
        limit: args.limit.unwrap_or(0),
        selector: args.selector.clone().unwrap_or_default(),
        // Whatever the queue says, so that they are shown as what they are.
        properties: wire::PropertyOption::InDescriptor.into(),
        // Text is for reading, and bytes are as they are.
        convert: (!args.hex).then(wire::Conversion::default),
        wait_ms: u32::try_from(args.wait.as_millis()).unwrap_or(u32::MAX),
        fail_if_quiescing: !args.wait.is_zero(),
        ..wire::BrowseRequest::default()
    };
    let (mut next, mut messages) = match start(&connected, request.clone()).await {
        Ok(started) => started,
        Err(refusal) => {
            let connector = Connector::new(connected.destination.options.clone());
            let home = Box::pin(connector.home_client(refusal)).await?;
            connected.client = home.with_timeout(invocation.time_limit().left());
            start(&connected, request).await?
        }
    };
    let output = &mut invocation.output;
    // Who waits for messages sees each as it comes.
    let rows_max = if args.wait.is_zero() { ROWS } else { 1 };
    let mut number: u64 = 0;
    let mut rows = Vec::new();
    while let Some(found) = next {
        number = number.saturating_add(1);
        let message = Message::new(found.message.unwrap_or_default());
        if !output.is_text() {
            let place = Place {
                queue: args.queue.as_str(),
                queue_manager: connected.queue_manager_if_said(),
                position: Some(found.position),
                held: None,
            };
            output.record(&document(place, &message, Decoding::Readable))?;
        } else if args.lines {
            lines::write(output, &message)?;
        } else if args.hex {
            output.lines(hexadecimal(number, &message))?;
        } else {
            rows.push(row(found.position, &message));
            if rows.len() == rows_max {
                if rows_max == 1 && number > 1 {
                    output.more_rows(ROW_HEADING, &rows)?;
                } else {
                    output.table(ROW_HEADING, &rows)?;
                }
                rows.clear();
            }
        }
        if rows_max == 1 {
            output.flush()?;
        }
        next = messages.next().await?;
    }
    if !rows.is_empty() {
        output.table(ROW_HEADING, &rows)?;
    }
    if number == 0 {
        Err(Failure::NothingToBrowse(args.queue))
    } else {
        Ok(())
    }
}
