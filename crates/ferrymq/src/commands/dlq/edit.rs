//! `ferrymq dlq edit`: a dead message, mended by hand.

use std::path::Path;
use std::process::Command;

use bytes::Bytes;
use ferrymq_client::admin_wire::EditMessageRequest;
use ferrymq_client::{properties_to_wire, wire};
use ferrymq_operations::{Message, Operations as _, Transport as _};

use crate::cli::EditArgs;
use crate::commands::put::checked_properties;
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(invocation: &mut Invocation, args: &EditArgs) -> Result<(), Failure> {
    let given = match &args.body {
        Some(text) => Some(input::body(text).await?.0),
        None => None,
    };
    let connected = invocation.connect(Retry::Yes).await?;
    let (admin, queue_manager) = (connected.client.admin(), connected.queue_manager());
    let found = super::messages::find(&connected, args.id).await?;
    if found.state == "replaced" {
        return Err(Failure::Usage(format!(
            "this message was already edited and retried; to send it a second time, restore it with `ferrymq dlq undo --id {}{}`",
            args.id,
            super::queue_manager_option(&connected)
        )));
    }
    let message = Message::new(found.message.unwrap_or_default());
    let old = message.body.clone();
    let data = match given {
        Some(data) => data,
        // Whoever only sets properties needs no editor.
        None if !args.property.is_empty() => old.clone(),
        None => edited(&old)?,
    };
    if data == old && args.property.is_empty() {
        return Err(Failure::NothingThere(
            "nothing was changed, so the message was not retried".to_owned(),
        ));
    }
    let checked = message.check_edited(&data);
    checked.map_err(|error| Failure::Usage(error.to_string()))?;
    let request = EditMessageRequest {
        queue_manager,
        queue: found.queue,
        position: found.position,
        message_id: Bytes::copy_from_slice(args.id.as_bytes()),
        target: args
            .to
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        data,
        properties: properties(message.descriptor.properties, args)?,
        undo_s: u32::try_from(args.undo.undo_for.as_secs()).unwrap_or(u32::MAX),
    };
    if args.dry_run {
        let preview = admin.preview_edit(request).await?;
        let output = &mut invocation.output;
        if !output.is_text() {
            return output.document(
                &serde_json::json!({ "target": preview.target, "difference": preview.difference }),
            );
        }
        output.line(&format!(
            "Would send the edited message to {}.",
            preview.target
        ))?;
        return output.lines(preview.difference.lines());
    }
    admin.call(request).await?;
    invocation.output.remark("sent the edited message");
    Ok(())
}

/// The old properties with those that are set.
fn properties(old: Vec<wire::Property>, args: &EditArgs) -> Result<Vec<wire::Property>, Failure> {
    let new = properties_to_wire(&checked_properties(&args.property)?);
    let is_kept = |old: &wire::Property| new.iter().all(|new| new.name != old.name);
    let mut all: Vec<wire::Property> = old.into_iter().filter(is_kept).collect();
    all.extend(new);
    Ok(all)
}

/// What the user's editor makes of the data.
fn edited(data: &[u8]) -> Result<Bytes, Failure> {
    let system =
        |what: &str, error: std::io::Error| Failure::System(format!("cannot {what}: {error}"));
    let editor = ["VISUAL", "EDITOR"]
        .iter()
        .find_map(|name| std::env::var(name).ok())
        .filter(|editor| !editor.trim().is_empty())
        .ok_or_else(|| Failure::Usage("set EDITOR, or give the data with --body".to_owned()))?;
    // Only its owner can read it, and it is removed when it is dropped: messages are nobody else's business.
    let draft = tempfile::NamedTempFile::with_suffix(".message")
        .and_then(|draft| std::fs::write(&draft, data).map(|()| draft))
        .map_err(|error| system("write the message to a file", error))?;
    edit(&editor, draft.path())?;
    let read = std::fs::read(&draft);
    Ok(read
        .map_err(|error| system("read the edited message", error))?
        .into())
}

fn edit(editor: &str, file: &Path) -> Result<(), Failure> {
    // It may have arguments of its own.
    let mut words = editor.split_whitespace();
    let program = words.next().unwrap_or(editor);
    let status = Command::new(program).args(words).arg(file).status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::System(format!("{program} ended with {status}"))),
        Err(error) => Err(Failure::System(format!("cannot start {program}: {error}"))),
    }
}
