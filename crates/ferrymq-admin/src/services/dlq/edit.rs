//! Editing a dead letter, with a record of what changed.

use std::time::Duration;

use ferrymq_engine::{EditSummary, Edited, Failure, Move, MoveTo, Operation};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::authorities::retry_destinations;
use ferrymq_runtime::encryption::Keys;
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::{Message, Properties, ReasonCode};
use ring::digest::{SHA256, digest};
use similar::TextDiff;

use super::pages::page;
use super::{asked, reading};
use crate::services::admin::Operator;

/// Bytes of a difference that are kept.
const DIFFERENCE_LENGTH_MAX: usize = 8 * 1024;

/// After this time a correct difference is good enough, even if it is not the shortest.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Replaces one message, or only checks that it could; 2033 if it is no longer there.
pub(super) async fn run(
    connection: &Connection,
    request: pb::EditMessageRequest,
    who: Operator,
    dry_run: bool,
    keys: &Keys,
) -> Result<pb::PreviewEditResponse, Failure> {
    if who.view.is_limited() && request.target.is_empty() {
        // The new content is the operator's, so its origin needs PUT. Only a dry run tells which queue that is.
        let preview = Box::pin(edit(connection, request.clone(), &who, true, keys));
        let origin = preview.await?.target;
        let (queue, queue_manager) = origin.split_once('@').unwrap_or((&origin, ""));
        who.view.require_put(queue, queue_manager)?;
    }
    Box::pin(edit(connection, request, &who, dry_run, keys)).await
}

async fn edit(
    connection: &Connection,
    request: pb::EditMessageRequest,
    who: &Operator,
    dry_run: bool,
    keys: &Keys,
) -> Result<pb::PreviewEditResponse, Failure> {
    let order = Move {
        dry_run,
        ..asked::edit(request, who.name.clone())?
    };
    let mut lookup = order.clone();
    let MoveTo::Edited(edited) = std::mem::replace(&mut lookup.to, MoveTo::Here) else {
        return Err(unexpected());
    };
    let mut operation = Operation::default();
    operation.putter = who.view.putter();
    let found = page(connection, lookup, &mut operation).await?.found;
    let item = found.first().ok_or(ReasonCode::NO_MSG_AVAILABLE)?;
    let original = reading::load(connection, item)
        .await?
        .ok_or(ReasonCode::NO_MSG_AVAILABLE)?;
    // A new dead-letter header in the body would let a later retry put to any queue.
    let known: Vec<_> = retry_destinations(&original.body).collect();
    if let Some(new) = retry_destinations(&edited.body).find(|name| !known.contains(name)) {
        return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &new.queue));
    }
    let summary = tokio::task::spawn_blocking(move || summarize(&original, &edited));
    operation.edit = summary.await.map_err(|_| unexpected())?;
    if keys.sealer().is_some() {
        // The log is not encrypted, and a short body can be guessed from its hash.
        operation.edit.hashes = "encrypted body".to_owned();
    }
    operation.id = Some(asked::operation_id()?);
    let result = page(connection, order, &mut operation).await?;
    if let Some(&(_, reason)) = result.refused.first() {
        let object = Some(operation.refused_by(reason).to_owned()).filter(|name| !name.is_empty());
        return Err(Failure::new(reason, object));
    }
    let target = operation.targets.into_keys().next();
    Ok(pb::PreviewEditResponse {
        difference: operation.edit.difference,
        target: target.ok_or(ReasonCode::NO_MSG_AVAILABLE)?,
    })
}

fn summarize(original: &Message, edited: &Edited) -> EditSummary {
    let hash = |body: &[u8]| hex::encode(digest(&SHA256, body));
    let before = as_lines(&original.descriptor.properties, &original.body);
    let after = as_lines(&edited.properties, &edited.body);
    let diff = TextDiff::configure()
        .timeout(DIFF_TIMEOUT)
        .diff_lines(before.as_str(), after.as_str());
    let mut difference = diff.unified_diff().to_string();
    if difference.len() > DIFFERENCE_LENGTH_MAX {
        difference.truncate(difference.floor_char_boundary(DIFFERENCE_LENGTH_MAX));
        difference.push_str("\n(cut off)\n");
    }
    let hashes = format!(
        "body SHA-256 {} -> {}",
        hash(&original.body),
        hash(&edited.body)
    );
    EditSummary { hashes, difference }
}

/// One line for each property, then the body: as text, or in hexadecimal if it is not UTF-8.
fn as_lines(properties: &Properties, body: &[u8]) -> String {
    let mut lines: Vec<String> = properties
        .iter()
        .map(|p| format!("property {} = {:?}", p.name, p.value))
        .collect();
    match str::from_utf8(body) {
        Ok(text) => lines.push(text.to_owned()),
        Err(_) => lines.extend(body.chunks(32).map(hex::encode)),
    }
    lines.join("\n") + "\n"
}
