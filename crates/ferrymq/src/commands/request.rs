//! `ferrymq request`: asks, and writes out the reply.

use std::time::Instant;

use ferrymq_client::{ReplyQueue, wire};
use ferrymq_operations::{Message, id_text};
use ferrymq_types::ReportOptions;

use super::get::write_message;
use super::put::{descriptor_of, request};
use crate::cli::RequestArgs;
use crate::failure::Failure;
use crate::input;
use crate::invocation::Invocation;

pub(crate) async fn run(invocation: &mut Invocation, args: RequestArgs) -> Result<(), Failure> {
    let (data, format) = input::body(args.body.as_deref().unwrap_or("-")).await?;
    let report = ReportOptions::NONE
        .with_pass_message_id(args.pass_msgid)
        .with_pass_correlation_id(args.pass_correl);
    let descriptor = wire::MessageDescriptor {
        report: report.bits(),
        ..descriptor_of(&args.message, format)?
    };
    let (connection, _) = invocation.open().await?;
    let put = request(&args.queue, descriptor, data);
    let reply_queue = match args.reply_queue {
        Some(queue) => ReplyQueue::Named(queue.to_string()),
        None => ReplyQueue::Model {
            model: args.model.to_string(),
            name: String::new(),
        },
    };
    let mut requester = connection.requester(reply_queue).await?;
    // UTF-8 by default.
    requester.convert = (!args.no_convert).then(wire::Conversion::default);
    let started = Instant::now();
    let reply = requester.request(put, args.wait).await?;
    let round_trip = started.elapsed();
    let Some(message) = reply.message else {
        let id = id_text(&reply.request.message_id);
        invocation
            .output
            .remark(&format!("no reply to {id} within {:?}", args.wait));
        requester.close().await?;
        return Err(Failure::NoMessage);
    };
    let output = &mut invocation.output;
    output.remark(&format!(
        "reply after {:.3} ms",
        round_trip.as_secs_f64() * 1000.0
    ));
    let (queue, queue_manager) = (requester.reply_queue(), connection.queue_manager());
    let message = Message::new(message);
    write_message(output, &queue, queue_manager.as_deref(), &message)?;
    output.flush()?;
    requester.close().await?;
    connection.close().await;
    Ok(())
}
