//! `ferrymq dlq edit`: a dead message, mended by hand.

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
    let (admin, queue_manager) = (connected.admin(), connected.queue_manager());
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
        None => {
            let missing = || Failure::Usage("set EDITOR, or give the data with --body".to_owned());
            let editor = invocation.environment.editor().ok_or_else(missing)?;
            input::edit(&editor, &old, ".message").await?.into()
        }
    };
    if data == old && args.property.is_empty() {
        return Err(Failure::NothingThere(
            "nothing was changed, so the message was not retried".to_owned(),
        ));
    }
    message.check_edited(&data)?;
    let request = EditMessageRequest {
        queue_manager,
        queue: found.queue,
        position: found.position,
        message_id: Bytes::copy_from_slice(args.id.as_bytes()),
        target: args.to.iter().map(ToString::to_string).collect(),
        data,
        properties: properties(message.descriptor.properties, args)?,
        undo_s: args.undo.seconds(),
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
