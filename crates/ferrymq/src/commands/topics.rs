//! `ferrymq pub` and `ferrymq sub`.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_client::wire;
use ferrymq_types::QueueName;

use super::{get, lines, put};
use crate::cli::{GetArgs, PublishArgs, SubscribeArgs};
use crate::failure::Failure;
use crate::invocation::Invocation;

pub(crate) async fn publish(invocation: &mut Invocation, args: PublishArgs) -> Result<(), Failure> {
    let (source, format) = put::source(&args.data).await?;
    let template = wire::PutRequest {
        topic_object: args.object.unwrap_or_default(),
        topic_string: args.topic,
        delivery_delay_ms: args.data.delay_ms(),
        retain: args.retain,
        warn_if_no_subscriptions: true,
        message: Some(wire::Message {
            descriptor: Some(put::descriptor_of(&args.message, format)?),
            data: Bytes::new(),
        }),
        ..wire::PutRequest::default()
    };
    put::put_all(invocation, template, source).await
}

/// Each message is removed from the subscription's queue once it is written out, as by `ferrymq get`.
pub(crate) async fn subscribe(
    invocation: &mut Invocation,
    args: SubscribeArgs,
) -> Result<(), Failure> {
    lines::check(args.lines, &invocation.output)?;
    let (connection, _) = invocation.open().await?;
    let wanted = wire::SubscribeCall {
        topic_object: args.object.unwrap_or_default(),
        topic_string: args.topic,
        selector: args.selector.unwrap_or_default(),
        durable: args.durable.is_some(),
        resume: args.durable.is_some(),
        name: args.durable.unwrap_or_default(),
        create: true,
        new_publications_only: args.new_only,
        ..wire::SubscribeCall::default()
    };
    let subscription = connection.subscribe(wanted).await?;
    invocation
        .output
        .remark(&format!("subscribed to {}", subscription.topic()));
    let queue = QueueName::new(&subscription.queue().name())
        .map_err(|error| Failure::System(format!("invalid subscription queue: {error}")))?;
    let from = GetArgs {
        queue,
        count: args.count,
        wait: args.wait.unwrap_or(Duration::MAX),
        id: None,
        correl: None,
        selector: None,
        no_convert: args.no_convert,
        lines: args.lines,
        out: None,
        rollback: false,
        cause: String::new(),
    };
    let got = Box::pin(get::get_all(
        invocation,
        &connection,
        Some(subscription.queue()),
        &from,
    ))
    .await;
    if args.remove {
        subscription.remove().await?;
    }
    connection.close().await;
    got
}
