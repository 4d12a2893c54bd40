//! The nodes of the cluster.

use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_operations::Operations as _;

use super::page::Page;
use super::replicas;
use super::ui::{self, Html, Table, Tone, cells, labelled};
use super::visit::Visit;
use crate::error::{Error, Result};

pub(super) async fn show(visit: Visit) -> Result<Page> {
    visit.session.user.require(Permission::Display)?;
    let cluster = visit
        .app
        .monitor
        .members()
        .ok_or_else(|| Error::unavailable("the node is still starting"))?;
    let leader = cluster
        .members
        .iter()
        .find(|member| member.role == "leader");
    let stats = ui::stats(labelled![
        ("Quorum", if cluster.quorum { "Yes" } else { "No" }),
        ("Leader", leader.map_or("None", |leader| &leader.name)),
        ("Raft term", cluster.term),
        ("Committed log index", cluster.committed_index),
    ]);
    let releases = visit.client().releases().await?;
    let rows = cluster.members.iter().map(|member| {
        let tone = match member.role.as_str() {
            "leader" => Tone::Info,
            "follower" => Tone::Good,
            "unreachable" => Tone::Bad,
            _ => Tone::Neutral,
        };
        let transfer = visit
            .form("cluster", "")
            .hidden([("member", member.name.as_str())])
            .button("Make leader", "");
        cells![
            ui::tag("strong", "", &member.name)
                + ui::detail("serves this console").only_if(member.id == cluster.node_id),
            ui::badge(tone, &member.role) + ui::detail(&member.problem),
            member.queue_managers.join(", "),
            &member.peer_address,
            releases.get(&member.id).map_or("unknown", String::as_str),
            (member.applied_index > 0)
                .then(|| cluster.committed_index.saturating_sub(member.applied_index)),
            Html::from(transfer).only_if(member.role == "follower" && visit.is_administrator()),
        ]
    });
    let table = Table::new(
        "Nodes",
        [
            "Node",
            "Role",
            "Queue managers",
            "Peer address",
            "Release",
            "Entries behind",
            "Actions",
        ],
        rows,
    )
    .keyed(cluster.members.iter().map(|member| member.name.clone()))
    .prose(&["Role"])
    .numeric(&["Entries behind"])
    .controls("Actions");
    let sets = visit.client().replica_sets("").await?;
    let replicas = replicas::card(&visit, &sets);
    let note = ui::note(
        "Definitions and users are replicated to every node. Messages are stored by the replicas of their queue manager, or by its one node if it has no REPLICAS.",
    );
    Ok(Page::new(
        "Cluster",
        stats + ui::card("Nodes", table) + replicas + note,
    )
    .live())
}

pub(super) async fn transfer(visit: Visit) -> Result<Redirect> {
    let member = visit.params.required("member")?;
    visit.client().transfer_leadership(member).await?;
    visit
        .done(
            format!("Leadership was transferred to {member}."),
            "/console/cluster",
        )
        .await
}
