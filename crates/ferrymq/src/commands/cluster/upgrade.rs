//! `ferrymq cluster upgrade`.

use ferrymq_client::{Client, UpgradeState};
use serde_json::json;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(invocation: &mut Invocation, confirm: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.client.admin();
    let Some(mut state) = admin.upgrade_state().await? else {
        return Err(Failure::System(
            "the connected node runs an older release; upgrade it, or connect to an upgraded node"
                .to_owned(),
        ));
    };
    if confirm {
        admin.confirm_upgrade().await?;
        (state.awaits_confirmation, state.obstacles) = (false, Vec::new());
    }
    let document = json!({
        "release": state.release, "awaits_confirmation": state.awaits_confirmation, "obstacles": state.obstacles,
    });
    invocation.output.answer(&describe(&state), &document)
}

/// What `cluster health` adds. It reports problems itself, so a failed call adds nothing.
pub(super) async fn reminder(client: &Client) -> Option<String> {
    let state = client.admin().upgrade_state().await.ok()??;
    state.awaits_confirmation.then(|| describe(&state))
}

fn describe(state: &UpgradeState) -> String {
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
