//! `[placement]`: where a node stands, for the choice of replicas.

use serde::Deserialize;

const ZONE_LENGTH_MAX: usize = 63;

/// `[placement]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PlacementSection {
    /// The failure domain of the node, such as a rack or an availability zone. The replicas of a queue manager are spread over the
    /// zones. Default: the node is a zone of its own.
    zone: Option<String>,
}

impl PlacementSection {
    pub(super) fn validate(&self) -> Result<(), String> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        match &self.zone {
            Some(zone)
                if !(1..=ZONE_LENGTH_MAX).contains(&zone.len())
                    || !zone.chars().all(is_allowed) =>
            {
                Err(format!(
                    "placement.zone: {zone:?} must be 1 to {ZONE_LENGTH_MAX} letters, digits, dots, hyphens or underscores"
                ))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }
}
