//! `[placement]`: where a node stands, for the choice of replicas.

use serde::Deserialize;

const NAME_LENGTH_MAX: usize = 63;

/// `[placement]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PlacementSection {
    /// The failure domain of the node, such as a rack or an availability zone. The replicas of a queue manager are spread over the
    /// zones. Default: the node is a zone of its own.
    zone: Option<String>,
    /// The data centre of the node, in a cluster with a recovery site. It is fixed when the node joins. Default: as in its entry of
    /// `cluster.peers`, or `main`.
    pub(super) site: Option<String>,
}

pub(super) fn check_name(key: &str, name: Option<&str>) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match name {
        Some(name)
            if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || !name.chars().all(is_allowed) =>
        {
            Err(format!(
                "{key}: {name:?} must be 1 to {NAME_LENGTH_MAX} letters, digits, dots, hyphens or underscores"
            ))
        }
        Some(_) | None => Ok(()),
    }
}

impl PlacementSection {
    pub(super) fn validate(&self) -> Result<(), String> {
        check_name("placement.zone", self.zone())?;
        check_name("placement.site", self.site.as_deref())
    }

    pub fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }
}
