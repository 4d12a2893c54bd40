//! Channel authentication records at work: whether a partner may start an inbound channel, and as which user.

use std::net::IpAddr;

use ferrymq_objects::{ChannelRule, ChannelRuleType, QueueManager, UserSource, quote};
use ferrymq_types::{ChannelName, DistinguishedName, Glob};

use crate::address::AddressPattern;
use crate::client_authentication::PeerCertificateNames;
use crate::pattern::PeerPattern;
use crate::precedence::{Matcher, Rank, profile_rank, strictness};

/// Every administrator of the node, in `USERLIST`.
const ADMINISTRATORS: &str = "*MQADMIN";

/// The profile whose records apply to messaging through REST and the console. Generic profiles do not cover it.
pub const REST_PROFILE: &str = "SYSTEM.REST";

/// Who wants to start an inbound channel. It has passed the channel's own SSLPEER and SSLCAUTH.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    /// The channel.
    pub channel: &'a str,
    /// Where it comes from.
    pub address: IpAddr,
    /// Whom its certificate names, if it has one.
    pub certificate: Option<PeerCertificateNames<'a>>,
    /// Who issued that.
    pub issuer: Option<&'a DistinguishedName>,
    /// What it says it is.
    pub identity: Identity<'a>,
}

/// What a partner says it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity<'a> {
    /// A queue manager, by this name.
    QueueManager(&'a str),
    /// An application of this user.
    Client(&'a str),
}

/// What the records say of a partner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admission<'a> {
    /// The user that a record makes of it; `None`: as it would be without records.
    pub user: Option<&'a str>,
    /// The record that maps it, if one does.
    pub mapped_by: Option<&'a ChannelRule>,
    /// Records with WARN(YES) that would have decided.
    pub warned: Vec<&'a ChannelRule>,
}

fn rules(queue_manager: &QueueManager) -> impl Iterator<Item = &ChannelRule> {
    let enabled = match queue_manager.attributes.channel_authentication {
        ferrymq_objects::Enabled::Yes => true,
        ferrymq_objects::Enabled::No => false,
    };
    let all = enabled.then(|| queue_manager.channel_rules.values().flatten());
    all.into_iter().flatten()
}

/// The records whose profile covers a channel, except for `BLOCKADDR`.
fn rules_of<'a>(
    queue_manager: &'a QueueManager,
    channel: &str,
) -> impl Iterator<Item = &'a ChannelRule> {
    // A real channel of that name must not escape the generic profiles.
    let is_rest = channel == REST_PROFILE
        && ChannelName::new(channel).is_ok_and(|name| !queue_manager.channels.contains_key(&name));
    rules(queue_manager).filter(move |rule| {
        rule.profile == channel || (!is_rest && Glob::Asterisk.matches(&rule.profile, channel))
    })
}

fn blocking_address<'a>(
    queue_manager: &'a QueueManager,
    applicant: &Applicant<'_>,
) -> impl Iterator<Item = &'a ChannelRule> {
    // An entry that cannot be parsed blocks every address.
    let blocks = |text: &String| {
        let pattern = AddressPattern::parse(text).ok();
        pattern.is_none_or(|pattern| pattern.matches(applicant.address))
    };
    rules(queue_manager).filter(move |rule| {
        rule.rule_type == ChannelRuleType::BlockAddress
            && Glob::Asterisk.matches(&rule.profile, applicant.channel)
            && rule.addresses.iter().any(blocks)
    })
}

/// The mapping record that decides, and the warning records that would decide in its place.
fn best_mapping<'a>(
    queue_manager: &'a QueueManager,
    applicant: &Applicant<'_>,
) -> (Option<&'a ChannelRule>, Vec<&'a ChannelRule>) {
    let matching = rules_of(queue_manager, applicant.channel)
        .filter_map(Matcher::new)
        .filter(|matcher| matcher.matches(applicant))
        .map(|matcher| (matcher.rank(), matcher.rule));
    let (warning, enforced): (Vec<(Rank, _)>, Vec<_>) = matching.partition(|(_, rule)| rule.warn);
    let best = enforced
        .iter()
        .max_by_key(|(rank, rule)| (rank, strictness(rule)));
    let warning = warning
        .into_iter()
        .filter(|(rank, _)| best.is_none_or(|(best, _)| rank >= best));
    (
        best.map(|(_, rule)| *rule),
        warning.map(|(_, rule)| rule).collect(),
    )
}

/// Applies `BLOCKADDR`, then the most specific mapping record with `WARN(NO)`. Without one, the partner is admitted unchanged.
///
/// The result does not depend on the order in which the records were set: see [`takes_precedence`](crate::takes_precedence).
///
/// Source: IBM MQ, "Channel authentication records", and the order that its page on precedence gives.
///
/// # Errors
/// The record that refuses the partner.
pub fn admit<'a>(
    queue_manager: &'a QueueManager,
    applicant: &Applicant<'_>,
) -> Result<Admission<'a>, &'a ChannelRule> {
    let mut warned = Vec::new();
    for rule in blocking_address(queue_manager, applicant) {
        if !rule.warn {
            return Err(rule);
        }
        warned.push(rule);
    }
    let (best, warning) = best_mapping(queue_manager, applicant);
    warned.extend(warning);
    let user = match best.map(|rule| (rule, rule.user_source)) {
        Some((rule, UserSource::NoAccess)) => return Err(rule),
        Some((rule, UserSource::Map)) => Some(rule.mca_user.as_str()),
        Some((_, UserSource::Channel)) | None => None,
    };
    Ok(Admission {
        user,
        mapped_by: best,
        warned,
    })
}

/// As [`Admission::warned`], also for a partner that is refused.
#[must_use]
pub fn warning_rules<'a>(
    queue_manager: &'a QueueManager,
    applicant: &Applicant<'_>,
) -> Vec<&'a ChannelRule> {
    let addresses = blocking_address(queue_manager, applicant).filter(|rule| rule.warn);
    addresses
        .chain(best_mapping(queue_manager, applicant).1)
        .collect()
}

/// Applies `BLOCKUSER`, last, to the user that a partner has become. Of the records with `WARN(NO)`, only the one with the most specific
/// profile applies; if several are equally specific, all of them do.
///
/// # Errors
/// The record that refuses the user. If none does, a record with `warn` that would.
pub fn check_user<'a>(
    queue_manager: &'a QueueManager,
    channel: &str,
    user: &str,
    administrator: bool,
) -> Result<(), &'a ChannelRule> {
    let lists: Vec<_> = rules_of(queue_manager, channel)
        .filter(|rule| rule.rule_type == ChannelRuleType::BlockUser)
        .collect();
    let enforced = lists.iter().filter(|rule| !rule.warn);
    let best = enforced.map(|rule| profile_rank(&rule.profile)).max();
    let names_user = |entry: &String| entry == user || (administrator && entry == ADMINISTRATORS);
    let blocking = lists.into_iter().filter(|rule| {
        Some(profile_rank(&rule.profile)) >= best && rule.users.iter().any(names_user)
    });
    blocking.min_by_key(|rule| rule.warn).map_or(Ok(()), Err)
}

/// A record in MQSC syntax: its profile, type, patterns and result. The entries of a list are left out.
#[must_use]
pub fn describe_rule(rule: &ChannelRule) -> String {
    let quoted = |keyword: &str, text: &str| {
        (!text.is_empty()).then(|| format!("{keyword}({})", quote(text)))
    };
    let source = format!("USERSRC({})", rule.user_source.type_word());
    let clauses = [
        quoted("CHLAUTH", &rule.profile),
        Some(format!("TYPE({})", rule.rule_type.type_word())),
        quoted("SSLPEER", &rule.peer_name),
        quoted("SSLCERTI", &rule.issuer_name),
        quoted("CLNTUSER", &rule.client_user),
        quoted("QMNAME", &rule.queue_manager),
        quoted("ADDRESS", &rule.address),
        rule.rule_type.is_map().then_some(source),
        quoted("MCAUSER", &rule.mca_user),
        rule.warn.then(|| "WARN(YES)".to_owned()),
    ];
    clauses.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// What is wrong with the texts of a record that a command gives, in words; `None` if nothing is.
#[must_use]
pub fn check_rule_texts(rule: &ChannelRule) -> Option<(&'static str, String)> {
    let address = |text: &String| AddressPattern::parse(text).err().map(|e| e.to_string());
    let pattern = |text: &String| {
        let parsed = PeerPattern::parse_attribute(text);
        parsed.err().map(|e| e.to_string())
    };
    if let Some(why) = rule.addresses.iter().find_map(address) {
        return Some(("ADDRLIST", why));
    }
    if !rule.address.is_empty()
        && let Some(why) = address(&rule.address)
    {
        return Some(("ADDRESS", why));
    }
    if let Some(why) = pattern(&rule.peer_name) {
        return Some(("SSLPEER", why));
    }
    pattern(&rule.issuer_name).map(|why| ("SSLCERTI", why))
}
