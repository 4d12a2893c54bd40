//! Tables and keys that are newer than the released `NodeConfig`, which can gain no field. They travel in a private field of its
//! `limits`, so a program that loads a file and runs it gets every setting. A new table needs a field here and in `NodeFile`.

use std::path::Path;

use super::NodeConfig;
use super::advertise::AdvertiseSection;
use super::listen::AmqpAddress;
use super::placement::PlacementSection;
use super::trust::TrustEntry;

/// The tables, as read from the node file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Additions {
    pub(crate) trust: Vec<TrustEntry>,
    pub(crate) advertise: AdvertiseSection,
    pub(crate) placement: PlacementSection,
    /// `listen.amqp`.
    pub(crate) amqp: Option<AmqpAddress>,
    /// `listen.https_prefix`.
    pub(crate) https_prefix: String,
}

impl Additions {
    pub(super) fn resolve_paths(&mut self, base: &Path) {
        for entry in &mut self.trust {
            entry.ca = base.join(&entry.ca);
        }
    }

    pub(super) fn validate(&self, config: &NodeConfig) -> Result<(), String> {
        if !self.trust.is_empty() && config.tls.is_none() {
            return Err("[[trust]] needs [tls]; add [tls] or remove the entries".into());
        }
        if let Some(address) = self.amqp.map(AmqpAddress::get)
            && config.tls.is_none()
            && !address.ip().is_loopback()
        {
            return Err(format!(
                "listen.amqp is {address}, which is not a loopback address, and [tls] is missing; add [tls] or listen on loopback"
            ));
        }
        self.advertise.validate()?;
        self.placement.validate()?;
        self.trust.iter().try_for_each(TrustEntry::validate)
    }
}

impl NodeConfig {
    pub(crate) const fn additions(&self) -> &Additions {
        &self.limits.additions
    }

    pub(crate) const fn set_amqp_address(&mut self, address: AmqpAddress) {
        self.limits.additions.amqp = Some(address);
    }
}
