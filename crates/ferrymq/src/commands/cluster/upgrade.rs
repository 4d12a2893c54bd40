//! `ferrymq cluster upgrade`.

use ferrymq_client::admin_wire::{ConfirmUpgradeRequest, GetUpgradeRequest};
use ferrymq_operations::{Transport as _, upgrade_text};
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
    invocation.output.answer(&upgrade_text(&state), &document)?;
    if invocation.output.is_text() {
        invocation
            .output
            .lines(lost_access.iter().chain(&changes))?;
    }
    Ok(())
}
