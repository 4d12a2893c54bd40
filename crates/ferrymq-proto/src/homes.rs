//! The homes of uniform clusters, as entries of the definitions' log and as rows.

use ferrymq_types::{ClusterName, Home, HomeChange, HomeKey, HomeState, QueueManagerName};
use prost::Message as _;

use crate::storage::FormatError;
use crate::storage_v1 as pb;

/// A proposal of this command version.
#[must_use]
pub fn encode_proposal(version: u32, cluster: &ClusterName, changes: &[HomeChange]) -> Vec<u8> {
    let rows = changes.iter().map(|change| pb::HomeRow {
        revision: change.expected(),
        ..row(change.key(), change.result(0).as_ref())
    });
    let proposal = pb::HomesProposal {
        version,
        cluster: cluster.to_string(),
        changes: rows.collect(),
    };
    proposal.encode_to_vec()
}

/// The reverse of [`encode_proposal`].
///
/// # Errors
/// [`FormatError`] for anything else.
pub fn decode_proposal(bytes: &[u8]) -> Result<(ClusterName, Vec<HomeChange>), FormatError> {
    let proposal = pb::HomesProposal::decode(bytes)?;
    if proposal.changes.is_empty() {
        return Err(FormatError::Missing("action"));
    }
    let changes: Result<_, _> = proposal.changes.iter().map(change_of).collect();
    Ok((cluster_of(&proposal.cluster)?, changes?))
}

/// The value of a row.
#[must_use]
pub fn encode_row(cluster: &ClusterName, key: &HomeKey, home: &Home) -> Vec<u8> {
    let stored = pb::HomeRow {
        cluster: cluster.to_string(),
        revision: home.revision(),
        ..row(key, Some(home))
    };
    stored.encode_to_vec()
}

/// The reverse of [`encode_row`].
///
/// # Errors
/// [`FormatError`] for anything else.
pub fn decode_row(bytes: &[u8]) -> Result<(ClusterName, HomeKey, Home), FormatError> {
    let row = pb::HomeRow::decode(bytes)?;
    let change = change_of(&row)?;
    let home = change.result(row.revision);
    let home = home.ok_or(FormatError::Missing("member"))?;
    Ok((cluster_of(&row.cluster)?, change.key().clone(), home))
}

fn row(key: &HomeKey, home: Option<&Home>) -> pb::HomeRow {
    let text = |name: Option<&QueueManagerName>| name.map(ToString::to_string).unwrap_or_default();
    pb::HomeRow {
        kind: key.kind().to_owned(),
        name: key.name().to_owned(),
        member: text(home.map(Home::member)),
        state: home.map_or("", |home| home.state().word()).to_owned(),
        successor: text(home.and_then(Home::successor)),
        ..pb::HomeRow::default()
    }
}

fn change_of(row: &pb::HomeRow) -> Result<HomeChange, FormatError> {
    let key = HomeKey::from_parts(&row.kind, &row.name).ok_or_else(|| wrong("kind", &row.kind))?;
    if row.member.is_empty() {
        return Ok(HomeChange::new(key, row.revision, None));
    }
    let member = QueueManagerName::new(&row.member).map_err(|_| wrong("member", &row.member))?;
    let state = HomeState::from_parts(&row.state, &row.successor);
    let state = state.ok_or_else(|| wrong("state", &row.state))?;
    Ok(HomeChange::new(key, row.revision, Some((member, state))))
}

fn cluster_of(name: &str) -> Result<ClusterName, FormatError> {
    ClusterName::new(name).map_err(|_| wrong("cluster", name))
}

fn wrong(field: &'static str, value: &str) -> FormatError {
    let value = value.to_owned();
    FormatError::Value { field, value }
}
