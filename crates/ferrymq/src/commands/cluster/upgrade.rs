//! `ferrymq cluster upgrade`.

use ferrymq_client::{Client, UpgradeState};
use serde_json::json;
use tokio::time::timeout;

use super::health::ANSWER_TIMEOUT;
use super::lost_access::LostAccess;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

const UNDECIDED: &str = "users have lost access to objects that need an exact authority record, which `ferrymq cluster upgrade` prints";

pub(super) async fn run(invocation: &mut Invocation, confirm: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.client.admin();
    let Some(mut state) = admin.upgrade_state().await? else {
        return Err(Failure::System(
            "the connected node runs an older release; upgrade it, or connect to an upgraded node"
                .to_owned(),
        ));
    };
    let mut lost = LostAccess::default();
    if state.awaits_confirmation {
        lost = LostAccess::find(&connected.client).await?;
    }
    for warning in lost.warnings() {
        invocation.output.remark(&warning);
    }
    if confirm {
        if !lost.sentences().is_empty() {
            return Err(Failure::System(format!(
                "the upgrade was not confirmed: {UNDECIDED}"
            )));
        }
        admin.confirm_upgrade().await?;
        (state.awaits_confirmation, state.obstacles) = (false, Vec::new());
    }
    add_obstacle(&mut state, &lost);
    let document = json!({
        "release": state.release, "awaits_confirmation": state.awaits_confirmation, "obstacles": state.obstacles,
        "lost_access": lost.sentences(),
    });
    invocation.output.answer(&describe(&state), &document)
}

/// What `cluster health` adds. It reports problems itself, so a failed or slow call adds nothing.
pub(super) async fn reminders(client: &Client) -> Vec<String> {
    let state = client.admin().upgrade_state().await.ok().flatten();
    let Some(mut state) = state.filter(|it| it.awaits_confirmation) else {
        return Vec::new();
    };
    let found = timeout(ANSWER_TIMEOUT, LostAccess::find(client)).await;
    let lost = found.ok().and_then(Result::ok).unwrap_or_default();
    add_obstacle(&mut state, &lost);
    lost.warnings().chain([describe(&state)]).collect()
}

fn add_obstacle(state: &mut UpgradeState, lost: &LostAccess) {
    let is_undecided = !lost.sentences().is_empty();
    let obstacle = is_undecided.then(|| UNDECIDED.to_owned());
    state.obstacles.extend(obstacle);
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
