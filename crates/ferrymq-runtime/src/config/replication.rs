//! Settings of replicated queue managers.

use std::collections::BTreeSet;

use ferrymq_replica::{ELECTION_TIMEOUT, ELECTION_TIMEOUT_RANGE};
use serde::Deserialize;

use super::Interval;

/// `[replication]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReplicationSection {
    /// The initial `REPLICAS` of the queue managers in `node.qmgrs`. The first node listed creates them. Default: none.
    pub nodes: Vec<String>,
    /// The shortest election timeout of a replica. A failover takes three to four times as long. Default `400ms`.
    pub election_timeout: Interval,
}

impl Default for ReplicationSection {
    fn default() -> Self {
        Self {
            nodes: Vec::new(),
            election_timeout: Interval(ELECTION_TIMEOUT),
        }
    }
}

impl ReplicationSection {
    pub(super) fn validate(&self, own_name: &String, has_sites: bool) -> Result<(), String> {
        let distinct: BTreeSet<&String> = self.nodes.iter().collect();
        let is_allowed = [0, 1, 3, 5].contains(&distinct.len())
            || (has_sites && [2, 4, 6, 8, 10].contains(&distinct.len()));
        if distinct.len() != self.nodes.len() || !is_allowed {
            return Err(
                "replication.nodes must name 1, 3 or 5 different nodes in each site".into(),
            );
        }
        if !distinct.is_empty() && !distinct.contains(own_name) {
            return Err(format!(
                "replication.nodes must include this node, {own_name:?}"
            ));
        }
        if !ELECTION_TIMEOUT_RANGE.contains(&self.election_timeout.0) {
            let (least, most) = ELECTION_TIMEOUT_RANGE.into_inner();
            return Err(format!(
                "replication.election_timeout must be between {least:?} and {most:?}"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_settings_are_refused_by_key() {
        let check = |text| {
            toml::from_str::<ReplicationSection>(text)
                .unwrap()
                .validate(&"a".to_owned(), false)
        };
        assert_eq!(check("nodes = ['b', 'a', 'c']"), Ok(()));
        for (text, expected) in [
            ("nodes = ['a', 'b']", "1, 3 or 5"),
            ("nodes = ['a', 'a', 'a']", "different"),
            ("nodes = ['b']", "this node"),
            ("election_timeout = '0s'", "between"),
        ] {
            assert!(check(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
