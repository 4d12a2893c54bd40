//! Which connections a CHLAUTH mapping record matches, and which of two matching records decides.

use core::cmp::Reverse;

use ferrymq_objects::{ChannelRule, ChannelRuleType, CheckClient, UserSource};
use ferrymq_types::Glob;

use crate::address::AddressPattern;
use crate::channel_rules::{Applicant, Identity};
use crate::pattern::{PeerPattern, Specificity};

/// An exact name beats a pattern; then the longer text before the first `*` wins, then the longer literal text.
pub(crate) fn profile_rank(profile: &str) -> (usize, usize) {
    let literal = profile.chars().filter(|c| *c != '*').count();
    (profile.find('*').unwrap_or(usize::MAX), literal)
}

/// Whether some name matches both patterns.
pub(crate) fn profiles_overlap(one: &str, other: &str) -> bool {
    fn ends(pattern: &str) -> Option<(&str, &str)> {
        Some((pattern.split_once('*')?.0, pattern.rsplit_once('*')?.1))
    }
    match (ends(one), ends(other)) {
        (None, _) => Glob::Asterisk.matches(other, one),
        (_, None) => Glob::Asterisk.matches(one, other),
        (Some((start, end)), Some((other_start, other_end))) => {
            (start.starts_with(other_start) || other_start.starts_with(start))
                && (end.ends_with(other_end) || other_end.ends_with(end))
        }
    }
}

/// The precedence of a mapping record. Fields are compared in this order, and the greater rank decides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    profile: (usize, usize),
    identity: u8,
    queue_manager: (usize, usize),
    /// Without the values that are only `*`, unless the record names an issuer: `CN=*` must not override `OU=Contractors`.
    subject: Specificity,
    issuer: Specificity,
    whole_subject: Specificity,
    address: Option<Vec<Reverse<u16>>>,
}

/// What a mapping record does with a connection. The greater value is the stricter one.
pub(crate) fn effect(rule: &ChannelRule) -> (bool, CheckClient, bool, &str) {
    match rule.user_source {
        UserSource::NoAccess => (true, CheckClient::default(), false, ""),
        UserSource::Map => (false, rule.check_client, true, &rule.mca_user),
        UserSource::Channel => (false, rule.check_client, false, ""),
    }
}

/// Decides between records of equal rank, which earlier releases accepted. The texts make the order total.
pub(crate) fn strictness(rule: &ChannelRule) -> impl Ord + '_ {
    let texts = [
        &rule.profile,
        &rule.peer_name,
        &rule.issuer_name,
        &rule.queue_manager,
        &rule.address,
    ];
    (effect(rule), texts)
}

/// Whether the mapping record `one` is more specific than `other`, and so decides where both match.
///
/// They are compared by profile, type (`SSLPEERMAP`, then `USERMAP` and `QMGRMAP`, then `ADDRESSMAP`), `QMNAME`, `SSLPEER`, `SSLCERTI`
/// and `ADDRESS`. Distinguished names are compared attribute by attribute in the order `SERIALNUMBER`, `MAIL`, `UID`, `CN`, `T`, `OU`,
/// `DC`, `O` and so on, and addresses part by part from the left.
#[must_use]
pub fn takes_precedence(one: &ChannelRule, other: &ChannelRule) -> bool {
    let rank = |rule| Matcher::new(rule).map(|matcher| matcher.rank());
    rank(one) > rank(other)
}

/// A mapping record with its patterns parsed.
#[derive(Debug)]
pub(crate) struct Matcher<'a> {
    pub(crate) rule: &'a ChannelRule,
    pub(crate) subject: Option<PeerPattern>,
    pub(crate) issuer: Option<PeerPattern>,
    pub(crate) address: Option<AddressPattern>,
}

impl<'a> Matcher<'a> {
    /// `None` for a record that is a list, or that has an invalid pattern and so matches nobody.
    pub(crate) fn new(rule: &'a ChannelRule) -> Option<Self> {
        if !rule.rule_type.is_map() {
            return None;
        }
        let has_subject = rule.rule_type == ChannelRuleType::PeerName;
        let subject = has_subject.then(|| PeerPattern::parse(&rule.peer_name));
        let address = (!rule.address.is_empty()).then(|| AddressPattern::parse(&rule.address));
        Some(Self {
            rule,
            subject: subject.transpose().ok()?,
            issuer: PeerPattern::parse_attribute(&rule.issuer_name).ok()?,
            address: address.transpose().ok()?,
        })
    }

    /// Whether it matches a partner. The caller checks the profile.
    pub(crate) fn matches(&self, applicant: &Applicant<'_>) -> bool {
        let rule = self.rule;
        let has_identity = match applicant.identity {
            Identity::Client(user) if rule.rule_type == ChannelRuleType::ClientUser => {
                rule.client_user == user
            }
            Identity::QueueManager(name) if rule.rule_type == ChannelRuleType::QueueManager => {
                Glob::Asterisk.matches(&rule.queue_manager, name)
            }
            Identity::Client(_) => rule.rule_type != ChannelRuleType::QueueManager,
            Identity::QueueManager(_) => rule.rule_type != ChannelRuleType::ClientUser,
        };
        let has_subject = |pattern: &PeerPattern| {
            let names = applicant.certificate;
            names.is_some_and(|names| pattern.matches(names.subject, names.serial).is_ok())
        };
        let has_issuer = |pattern: &PeerPattern| {
            let issuer = applicant.issuer;
            issuer.is_some_and(|issuer| pattern.matches(issuer, &[]).is_ok())
        };
        let has_address = |pattern: &AddressPattern| pattern.matches(applicant.address);
        has_identity
            && self.subject.as_ref().is_none_or(has_subject)
            && self.issuer.as_ref().is_none_or(has_issuer)
            && self.address.as_ref().is_none_or(has_address)
    }

    /// Whether some connection matches both records.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        fn both<T>(one: Option<&T>, other: Option<&T>, overlap: fn(&T, &T) -> bool) -> bool {
            one.zip(other)
                .is_none_or(|(one, other)| overlap(one, other))
        }
        use ChannelRuleType::{ClientUser, QueueManager};
        let (a, b) = (self.rule, other.rule);
        let identities = match (a.rule_type, b.rule_type) {
            (ClientUser, ClientUser) => a.client_user == b.client_user,
            (QueueManager, QueueManager) => profiles_overlap(&a.queue_manager, &b.queue_manager),
            (ClientUser, QueueManager) | (QueueManager, ClientUser) => false,
            _ => true,
        };
        let names = PeerPattern::overlaps;
        identities
            && profiles_overlap(&a.profile, &b.profile)
            && both(self.subject.as_ref(), other.subject.as_ref(), names)
            && both(self.issuer.as_ref(), other.issuer.as_ref(), names)
            && both(
                self.address.as_ref(),
                other.address.as_ref(),
                AddressPattern::overlaps,
            )
    }

    pub(crate) const fn identity_rank(&self) -> u8 {
        match self.rule.rule_type {
            ChannelRuleType::PeerName => 3,
            ChannelRuleType::ClientUser | ChannelRuleType::QueueManager => 2,
            ChannelRuleType::Address
            | ChannelRuleType::BlockAddress
            | ChannelRuleType::BlockUser => 1,
        }
    }

    pub(crate) fn rank(&self) -> Rank {
        let [whole_subject, issuer] = [&self.subject, &self.issuer].map(|pattern| {
            let specificity = pattern.as_ref().map(PeerPattern::specificity);
            specificity.unwrap_or_default()
        });
        let mut subject = whole_subject.clone();
        subject.retain(|(_, literal, _)| *literal > 0 || !issuer.is_empty());
        Rank {
            profile: profile_rank(&self.rule.profile),
            identity: self.identity_rank(),
            queue_manager: profile_rank(&self.rule.queue_manager),
            subject,
            issuer,
            whole_subject,
            address: self.address.as_ref().map(AddressPattern::narrowness),
        }
    }
}
