//! `ferrymq cluster upgrade`.

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{ConfirmUpgradeRequest, GetUpgradeRequest, GetUpgradeResponse};
use ferrymq_operations::Transport as _;
use serde_json::json;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(invocation: &mut Invocation, confirm: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.admin();
    let mut state = admin.call(GetUpgradeRequest {}).await?;
    let (changes, lost_access) = (state.changes.clone(), state.lost_access.clone());
    if confirm {
        admin.call(ConfirmUpgradeRequest {}).await?;
        state = admin.call(GetUpgradeRequest {}).await?;
    }
    // `unchecked` is always empty, because every node has all definitions.
    let document = json!({
        "release": state.release, "awaits_confirmation": state.awaits_confirmation, "obstacles": state.obstacles,
        "changes": changes, "lost_access": lost_access, "unchecked": [],
    });
    invocation.output.answer(&describe(&state), &document)?;
    if invocation.output.is_text() {
        invocation
            .output
            .lines(lost_access.iter().chain(&changes))?;
    }
    Ok(())
}

/// What `cluster health` adds. It reports problems itself, so a failed call adds nothing.
pub(super) async fn reminders(client: &Client) -> Vec<String> {
    let state = client.admin().call(GetUpgradeRequest {}).await.ok();
    Vec::from_iter(
        state
            .filter(|it| it.awaits_confirmation)
            .as_ref()
            .map(describe),
    )
}

fn describe(state: &GetUpgradeResponse) -> String {
    let (release, obstacles) = (&state.release, state.obstacles.join(", "));
    match (state.awaits_confirmation, obstacles.is_empty()) {
        (true, true) => format!(
            "the upgrade to {release} can be taken back; its new features are off until `ferrymq cluster upgrade --confirm`"
        ),
        (true, false) => format!(
            "the upgrade to {release} can be taken back, and cannot be confirmed yet: {obstacles}"
        ),
        (false, true) => {
            format!("the features of {release} are enabled, and no older release can run")
        }
        (false, false) => format!("the features of {release} wait for all nodes: {obstacles}"),
    }
}
