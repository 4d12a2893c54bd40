//! The replicas of each replicated queue manager, on the cluster page.

use std::time::Duration;

use axum::response::Redirect;
use ferrymq_operations::Operations as _;
use ferrymq_proto::admin_v1 as pb;

use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::Visit;
use crate::error::Result;

/// Empty if no queue manager is replicated.
pub(super) fn card(visit: &Visit, sets: &[pb::ReplicaSet]) -> Html {
    let rows = sets.iter().flat_map(|set| {
        set.replicas
            .iter()
            .map(move |replica| row(visit, set, replica))
    });
    let table = Table::new(
        "Replicas",
        [
            "Queue manager",
            "Quorum",
            "Node",
            "Role",
            "State",
            "Lag",
            "Actions",
        ],
        rows,
    )
    .keyed(sets.iter().flat_map(|set| {
        let nodes = set.replicas.iter().map(|replica| &replica.node);
        nodes.map(move |node| format!("{} {node}", set.queue_manager))
    }))
    .prose(&["State"])
    .numeric(&["Lag"])
    .controls("Actions");
    ui::card("Replicas", table).only_if(!sets.is_empty())
}

fn quorum(set: &pb::ReplicaSet) -> Html {
    let (in_sync, total) = (
        set.voting().filter(|replica| replica.in_sync).count(),
        set.voting().count(),
    );
    if set.quorum {
        let tone = if in_sync == total {
            Tone::Good
        } else {
            Tone::Warn
        };
        ui::badge(tone, &format!("{in_sync} of {total} in sync"))
    } else {
        ui::badge(Tone::Bad, "No quorum")
    }
}

fn lag(set: &pb::ReplicaSet, replica: &pb::Replica) -> Option<String> {
    let bytes = format::bytes(replica.lag_bytes);
    if replica.is_recovery() {
        let seconds = Duration::from_millis(replica.lag_ms).as_secs_f64();
        return Some(format!("{seconds:.1} s, {bytes}"));
    }
    set.quorum.then_some(bytes)
}

fn row(visit: &Visit, set: &pb::ReplicaSet, replica: &pb::Replica) -> [Html; 7] {
    let is_first = set.replicas.first() == Some(replica);
    let is_active = replica.node == set.active_node;
    let (tone, state) = match (replica.connected, set.quorum, replica.in_sync) {
        (false, ..) => (Tone::Bad, "not connected"),
        (true, false, _) => (Tone::Warn, "waiting for a majority"),
        (true, true, false) => (Tone::Warn, "catching up"),
        (true, true, true) => (Tone::Good, "in sync"),
    };
    let switch = visit
        .form("cluster/switch", &set.queue_manager)
        .hidden([("node", replica.node.as_str())])
        .button("Make active", "");
    cells![
        ui::tag("strong", "", &set.queue_manager).only_if(is_first),
        quorum(set).only_if(is_first),
        Html::from(&replica.node) + ui::detail(&replica.site),
        ui::badge(
            if is_active { Tone::Info } else { Tone::Neutral },
            &replica.role
        ),
        ui::badge(tone, state) + ui::detail(&replica.problem),
        lag(set, replica),
        Html::from(switch).only_if(
            tone == Tone::Good && !is_active && !replica.is_recovery() && visit.is_administrator()
        ),
    ]
}

pub(super) async fn switch(visit: Visit) -> Result<Redirect> {
    let (qmgr, node) = (visit.qmgr(), visit.params.required("node")?);
    visit.client().switch_active(qmgr, node).await?;
    visit
        .done(
            format!("{qmgr} is now active on {node}."),
            "/console/cluster",
        )
        .await
}
