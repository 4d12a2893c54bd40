//! `ferrymq cluster upgrade`.

use std::time::Duration;

use ferrymq_client::{Client, UpgradeState};
use serde_json::json;

use super::health::ANSWER_TIMEOUT;
use super::lost_access::LostAccess;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

const UNDECIDED: &str = "the objects that it has closed need exact authority records";

/// How long a queue manager may take to export its definitions.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn run(invocation: &mut Invocation, confirm: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.client.admin();
    let Some(mut state) = admin.upgrade_state().await? else {
        return Err(Failure::System(
            "the connected node runs an older release; upgrade it, or connect to an upgraded node"
                .to_owned(),
        ));
    };
    let lost = LostAccess::find(&connected.client, &state, EXPORT_TIMEOUT).await?;
    let output = &mut invocation.output;
    for sentence in lost.unchecked() {
        output.remark(&format!("warning: {sentence}"));
    }
    if confirm {
        if !lost.sentences().is_empty() {
            let conclusion = format!("the upgrade was not confirmed: {UNDECIDED}");
            return Err(output.refusal(lost.sentences(), &conclusion));
        }
        admin.confirm_upgrade().await?;
        (state.awaits_confirmation, state.obstacles) = (false, Vec::new());
    }
    add_obstacle(&mut state, &lost);
    let document = json!({
        "release": state.release, "awaits_confirmation": state.awaits_confirmation, "obstacles": state.obstacles,
        "lost_access": lost.sentences(), "unchecked": lost.unchecked(),
    });
    if output.is_text() {
        output.lines(lost.sentences())?;
    }
    output.answer(&describe(&state), &document)
}

/// What `cluster health` adds. It reports problems itself, so a failed call adds nothing.
pub(super) async fn reminders(client: &Client) -> Vec<String> {
    let state = client.admin().upgrade_state().await.ok().flatten();
    let Some(mut state) = state.filter(|it| it.awaits_confirmation) else {
        return Vec::new();
    };
    let found = LostAccess::find(client, &state, ANSWER_TIMEOUT).await;
    let lost = found.unwrap_or_default();
    add_obstacle(&mut state, &lost);
    let warnings = lost.sentences().iter().chain(lost.unchecked());
    let warnings = warnings.map(|it| format!("warning: {it}"));
    warnings.chain([describe(&state)]).collect()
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
