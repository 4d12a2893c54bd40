//! `[[trust]]`: certificate authorities that are trusted for some peers only.

use std::path::PathBuf;

use ferrymq_tls::TrustScope;
use ferrymq_types::ChannelName;
use serde::Deserialize;

/// `[[trust]]`. The CAs of an entry are trusted only for what their entries list, even if `tls.ca` has them too.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustEntry {
    /// A file with one or more CA certificates.
    pub(super) ca: PathBuf,
    /// Whose certificates they issue: any of `nodes`, `administrators` (all roles, and `metrics.peers`) and `applications`.
    #[serde(default)]
    issues: Vec<String>,
    /// Channels on which their certificates are accepted: names, or beginnings of names with a final `*`.
    #[serde(default)]
    channels: Vec<String>,
}

const KINDS: [&str; 3] = ["nodes", "administrators", "applications"];

impl TrustEntry {
    pub(super) fn validate(&self) -> Result<(), String> {
        let entry = format!("[[trust]] for {}", self.ca.display());
        if self.issues.is_empty() && self.channels.is_empty() {
            return Err(format!(
                "{entry} trusts it for nothing; set issues or channels"
            ));
        }
        if let Some(kind) = self.issues.iter().find(|k| !KINDS.contains(&k.as_str())) {
            return Err(format!(
                "{entry}: issues has {kind:?}; use nodes, administrators or applications, and list a partner's channels in channels"
            ));
        }
        for pattern in self.channels.iter().filter(|pattern| *pattern != "*") {
            let name = pattern.strip_suffix('*').unwrap_or(pattern);
            if ChannelName::new(name).is_ok_and(|valid| valid.as_str() == name) {
                continue;
            }
            return Err(format!(
                "{entry}: channels has {pattern:?}; use a channel name, or its beginning with a final *"
            ));
        }
        Ok(())
    }

    pub(crate) fn to_scoped_file(&self) -> (PathBuf, TrustScope) {
        let mut scope = TrustScope::default();
        [scope.nodes, scope.administrators, scope.applications] =
            KINDS.map(|kind| self.issues.iter().any(|given| given == kind));
        scope.channels.clone_from(&self.channels);
        (self.ca.clone(), scope)
    }
}
