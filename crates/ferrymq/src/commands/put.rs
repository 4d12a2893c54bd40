//! `ferrymq put`.

mod producer;

use std::fs::File;
use std::io::BufReader;

use bytes::Bytes;
use ferrymq_client::{properties_to_wire, wire};
use ferrymq_types::{MessageDescriptor, Properties, Property};
use tokio::sync::mpsc;

use crate::cli::{DataArgs, MessageOptions, PutArgs};
use crate::failure::Failure;
use crate::input;
use crate::invocation::Invocation;
use crate::parse::QueueAt;
pub(super) use producer::put_all;

/// Lines of stdin that are read ahead.
const LINES_AHEAD: usize = 128;

/// Where the data comes from.
pub(crate) enum Source {
    /// The same message so many times.
    Repeated { data: Bytes, count: u64 },
    /// A message per line, up to a blank one if a person types.
    Typed {
        lines: mpsc::Receiver<Result<Vec<u8>, Failure>>,
        until_blank: bool,
    },
    /// A message per line of a file.
    File(BufReader<File>),
}

pub(crate) async fn run(invocation: &mut Invocation, args: PutArgs) -> Result<(), Failure> {
    let (source, format) = source(&args.data).await?;
    let mut descriptor = descriptor_of(&args.message, format)?;
    if let Some(reply_to) = &args.reply_to {
        (descriptor.reply_to_queue, descriptor.reply_to_queue_manager) = reply_to.names();
    }
    let template = wire::PutRequest {
        delivery_delay_ms: args.data.delay_ms(),
        ..request(&args.queue, descriptor, Bytes::new())
    };
    put_all(invocation, template, source).await
}

/// What is to be put, and the format that such data has.
pub(super) async fn source(args: &DataArgs) -> Result<(Source, &'static str), Failure> {
    let typed = |until_blank| Source::Typed {
        lines: input::lines(LINES_AHEAD),
        until_blank,
    };
    let body = args.body.as_deref().unwrap_or("-");
    let lines = match body.strip_prefix('@') {
        Some(path) if args.lines => Source::File(BufReader::new(input::open(path)?)),
        None if args.lines && body == "-" => typed(false),
        None if args.lines => {
            let why =
                "--lines needs stdin or @FILE; a text argument is always one message".to_owned();
            return Err(Failure::Usage(why));
        }
        None if args.body.is_none() && input::is_terminal() => typed(true),
        Some(_) | None => {
            let ((data, format), count) = (input::body(body).await?, args.count);
            return Ok((Source::Repeated { data, count }, format));
        }
    };
    Ok((lines, MessageDescriptor::FORMAT_STRING))
}

/// A put of one message to a queue.
pub(super) fn request(
    to: &QueueAt,
    descriptor: wire::MessageDescriptor,
    data: Bytes,
) -> wire::PutRequest {
    let ((queue, object_queue_manager), descriptor) = (to.names(), Some(descriptor));
    wire::PutRequest {
        queue,
        object_queue_manager,
        message: Some(wire::Message { descriptor, data }),
        ..wire::PutRequest::default()
    }
}

/// The values of `--property`, with valid names and within the limits.
pub(super) fn checked_properties(given: &[Property]) -> Result<Properties, Failure> {
    Properties::new(given.to_vec()).map_err(|reason| {
        let text = Properties::explain_names(given.iter().map(|p| p.name.as_str()));
        let text = text.as_deref().or(reason.meaning()).unwrap_or_default();
        Failure::Usage(format!("--property: {reason}: {text}"))
    })
}

/// The descriptor that the options ask for; `format` is that of the data, unless they name one.
pub(super) fn descriptor_of(
    options: &MessageOptions,
    format: &str,
) -> Result<wire::MessageDescriptor, Failure> {
    let properties = checked_properties(&options.properties)?;
    let mut descriptor = wire::MessageDescriptor {
        expiry: options.expiry,
        format: options.format.clone().unwrap_or_else(|| format.to_owned()),
        priority: options.priority,
        message_id: options.msgid.clone().unwrap_or_default(),
        correlation_id: options.correl.clone().unwrap_or_default(),
        properties: properties_to_wire(&properties),
        ..wire::MessageDescriptor::default()
    };
    descriptor.set_persistence(match (options.persistent, options.nonpersistent) {
        (true, _) => wire::Persistence::Persistent,
        (false, true) => wire::Persistence::NonPersistent,
        (false, false) => wire::Persistence::Unspecified,
    });
    Ok(descriptor)
}

impl Source {
    /// The data of the next message; `None` after the last.
    async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Repeated { count: 0, .. } => Ok(None),
            Self::Repeated { data, count } => {
                *count = count.saturating_sub(1);
                Ok(Some(data.clone()))
            }
            Self::Typed { lines, until_blank } => match lines.recv().await.transpose()? {
                Some(line) if *until_blank && line.is_empty() => Ok(None),
                line => Ok(line.map(Bytes::from)),
            },
            Self::File(file) => Ok(input::next_line(file)?.map(Bytes::from)),
        }
    }
}
