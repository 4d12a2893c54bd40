//! Compares the partners that a channel admits under two sets of definitions.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{REST_PROFILE, check_user};
use ferrymq_mqsc::Subject;
use ferrymq_objects::{
    ChannelRule, CheckClient, ConnectionAuthentication, Enabled, QueueManager, UserSource,
};
use ferrymq_types::{ChannelName, Glob};

/// The attributes of a channel that can only keep partners out.
pub(crate) const CHANNEL_LIMITS: &[&str] = &["SCYEXIT", "SSLCAUTH", "SSLCIPH", "SSLPEER"];

/// Those that decide whose authority a partner gets.
pub(crate) const CHANNEL_IDENTITY: &[&str] = &["MCAUSER", "PUTAUT"];

/// The settings that decide whom a channel admits, and as whom.
#[derive(Default)]
pub(crate) struct Admission {
    takes_calls: bool,
    /// Each can only keep partners out.
    limits: BTreeSet<String>,
    /// Any difference may admit more.
    others: BTreeSet<String>,
    /// The records with `NOACCESS`.
    blocked: BTreeSet<Subject>,
    /// The records that admit a partner.
    mappings: BTreeMap<Subject, (UserSource, String, CheckClient)>,
}

impl Admission {
    pub(crate) fn of(objects: &QueueManager, name: &ChannelName) -> Option<Self> {
        let (channel, mut found) = (objects.channels.get(name), Self::default());
        // The REST API has records, but no channel.
        if channel.is_none() && name.as_str() != REST_PROFILE {
            return None;
        }
        let setting = |keyword: &&str| {
            let value = channel?.setting(keyword)?;
            let value = value
                .as_str()
                .filter(|it| !matches!(it.trim(), "" | "OPTIONAL"))?;
            Some(format!("{keyword}({value})"))
        };
        found
            .limits
            .extend(CHANNEL_LIMITS.iter().filter_map(setting));
        found
            .others
            .extend(CHANNEL_IDENTITY.iter().filter_map(setting));
        found.takes_calls = channel.is_none_or(|it| !matches!(it.type_word(), "SDR" | "CLUSSDR"));
        if !found.takes_calls {
            return Some(found);
        }
        let authentication = objects.connection_authentication();
        if serves_applications(objects, name) && authentication != Ok(ConnectionAuthentication::OFF)
        {
            found.limits.insert(format!("{authentication:?}"));
            found.others.extend(
                authentication
                    .is_ok_and(|it| it.adopt)
                    .then(|| "ADOPTCTX".to_owned()),
            );
        }
        let is_enabled = objects.attributes.channel_authentication == Enabled::Yes;
        for rule in objects.channel_rules.values().flatten() {
            let takes_patterns = channel.is_some() || !rule.addresses.is_empty();
            let applies = rule.profile == name.as_str()
                || (takes_patterns && Glob::Asterisk.matches(&rule.profile, name.as_str()));
            if is_enabled && !rule.warn && applies {
                found.add_rule(objects, name, rule);
            }
        }
        Some(found)
    }

    fn add_rule(&mut self, objects: &QueueManager, channel: &ChannelName, rule: &ChannelRule) {
        self.limits
            .extend(rule.addresses.iter().map(|it| format!("ADDRLIST({it})")));
        // A more specific list overrides this one.
        let is_blocked = |user: &&String| {
            check_user(objects, channel.as_str(), user, false).is_err_and(|it| !it.warn)
        };
        self.limits.extend(
            rule.users
                .iter()
                .filter(is_blocked)
                .map(|it| format!("USERLIST({it})")),
        );
        if rule.rule_type.is_map() {
            let partner = Subject::channel_rule(&rule.profile, rule.rule_type, &rule.to_command());
            if rule.user_source == UserSource::NoAccess {
                self.blocked.insert(partner);
            } else {
                self.mappings.insert(
                    partner,
                    (rule.user_source, rule.mca_user.clone(), rule.check_client),
                );
            }
        }
    }

    pub(crate) const fn takes_calls(&self) -> bool {
        self.takes_calls
    }

    fn has_limits_of(&self, other: &Self) -> bool {
        self.limits.is_superset(&other.limits)
    }

    pub(crate) fn is_within(&self, other: &Self) -> bool {
        // A partner whose mapping is only removed falls to a wider record, or to none.
        let unblocked = other
            .mappings
            .iter()
            .filter(|(partner, _)| !self.blocked.contains(*partner));
        self.has_limits_of(other)
            && self.blocked.is_superset(&other.blocked)
            && self.others == other.others
            && self.mappings.iter().eq(unblocked)
    }
}

/// Whether the partners of a channel sign in, and read with their authority records. The REST API has no channel definition.
pub(crate) fn serves_applications(objects: &QueueManager, name: &ChannelName) -> bool {
    objects
        .channels
        .get(name)
        .is_none_or(|it| matches!(it.type_word(), "SVRCONN" | "AMQP"))
}
