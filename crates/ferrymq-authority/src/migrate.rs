//! Finds the stored records that earlier releases accepted and this one cannot order, or that they applied differently.

use core::cmp::Ordering;

use ferrymq_objects::{AuthorityProfile, ChannelRule, CheckClient, QueueManager, UserSource};

use crate::address::AddressPattern;
use crate::channel_rules::describe_rule;
use crate::precedence::{Matcher, effect, profile_rank, profiles_overlap, strictness};
use crate::profiles::{ranks, specificity};

/// Warnings about CHLAUTH and authority records that cannot be ordered, or whose outcome differs from that in earlier releases.
#[must_use]
pub fn review_records(queue_manager: &QueueManager) -> Vec<String> {
    let rules: Vec<_> = queue_manager.channel_rules.values().flatten().collect();
    let mut warnings = review_mappings(&rules);
    warnings.extend(review_lists(&rules));
    warnings.extend(review_authorities(queue_manager));
    warnings
}

/// `rules` are in stored order, which decided ties in earlier releases.
fn review_mappings(rules: &[&ChannelRule]) -> Vec<String> {
    let matchers = rules.iter().filter_map(|rule| Matcher::new(rule));
    let ranked: Vec<_> = matchers
        .enumerate()
        .map(|(place, matcher)| (matcher.rank(), (matcher.former_rank(), place), matcher))
        .collect();
    let mut warnings = Vec::new();
    for (rank, former, matcher) in &ranked {
        let rule = matcher.rule;
        if rule.warn {
            let mapped = rule.user_source == UserSource::Map
                || rule.check_client != CheckClient::AsQueueManager;
            if mapped && rule.user_source != UserSource::NoAccess {
                warnings.push(format!(
                    "{} only logs its matches; earlier releases applied it. Set WARN(NO) to apply it",
                    describe_rule(rule)
                ));
            }
            continue;
        }
        let is_neutral = effect(rule) == (false, CheckClient::AsQueueManager, false, "");
        let (mut tied, mut overtaken) = (Vec::new(), Vec::new());
        for (other_rank, other_former, other) in &ranked {
            let list = if other.rule.warn {
                (other_former > former && !is_neutral).then_some(&mut overtaken)
            } else if effect(other.rule) == effect(rule) {
                None
            } else if rank == other_rank {
                (strictness(rule) > strictness(other.rule)).then_some(&mut tied)
            } else {
                (rank > other_rank && other_former > former).then_some(&mut overtaken)
            };
            if let Some(list) = list.filter(|_| matcher.overlaps(other)) {
                list.push(other.rule);
            }
        }
        if !tied.is_empty() {
            warnings.push(format!(
                "{} cannot be ordered against {}, and decides where both match. Narrow or remove one of them",
                describe_rule(rule),
                describe_all(&tied)
            ));
        }
        warnings.extend(overtakes(rule, &overtaken));
    }
    warnings
}

fn review_lists(rules: &[&ChannelRule]) -> Vec<String> {
    let is_list = |rule: &&&ChannelRule| !rule.rule_type.is_map();
    let lists: Vec<_> = rules.iter().filter(is_list).copied().collect();
    let former = |rule: &ChannelRule| (profile_rank(&rule.profile), rule.profile.clone());
    let mut warnings = Vec::new();
    for &rule in &lists {
        if rule.warn {
            warnings.push(format!(
                "{} blocks none of its entries, not even those that were added with WARN(NO). To block them, set the list with WARN(NO) ACTION(REPLACE)",
                describe_rule(rule)
            ));
            continue;
        }
        let hid_it = |other: &&ChannelRule| {
            other.rule_type == rule.rule_type
                && (other.warn || profile_rank(&other.profile) == profile_rank(&rule.profile))
                && former(other) > former(rule)
                && profiles_overlap(&other.profile, &rule.profile)
        };
        let overtaken: Vec<_> = lists.iter().copied().filter(hid_it).collect();
        warnings.extend(overtakes(rule, &overtaken));
    }
    warnings
}

fn overtakes(rule: &ChannelRule, others: &[&ChannelRule]) -> Option<String> {
    (!others.is_empty()).then(|| {
        format!(
            "{} applies where earlier releases chose {}. Check the result with `ferrymq auth explain --via CHANNEL`",
            describe_rule(rule),
            describe_all(others)
        )
    })
}

fn describe_all(rules: &[&ChannelRule]) -> String {
    let described: Vec<_> = rules.iter().map(|rule| describe_rule(rule)).collect();
    described.join(" or ")
}

fn review_authorities(queue_manager: &QueueManager) -> Vec<String> {
    let all = &queue_manager.authorities;
    let generic = all
        .iter()
        .filter(|(profile, _)| profile.as_str().contains('*'));
    let mut warnings = Vec::new();
    for (loser, lost) in generic {
        for (winner, records) in all.iter().filter(|(one, _)| now_beats(one, loser)) {
            let changed = records.iter().filter(|(entity, authorities)| {
                lost.get(*entity).is_some_and(|lost| lost != *authorities)
            });
            warnings.extend(changed.map(|(entity, _)| {
                format!(
                    "AUTHREC PROFILE('{}') OBJTYPE({}) {}('{}') applies where earlier releases chose PROFILE('{}'). Check the result with `ferrymq auth explain`",
                    winner.as_str(),
                    winner.object().type_word(),
                    entity.type_word(),
                    entity.name(),
                    loser.as_str()
                )
            }));
        }
    }
    warnings
}

fn now_beats(one: &AuthorityProfile, other: &AuthorityProfile) -> bool {
    let (a, b) = (one.as_str(), other.as_str());
    one.object() == other.object()
        && specificity(a, b).is_gt()
        && former_specificity(a, b).is_lt()
        && profiles_overlap(&a.replace('?', "*"), &b.replace('?', "*"))
}

/// The rank in earlier releases, where the record that was set later won a tie.
type FormerRank = (
    (usize, usize),
    u8,
    (usize, usize),
    Option<(u8, usize, usize)>,
);

impl Matcher<'_> {
    fn former_rank(&self) -> FormerRank {
        let names = match &self.subject {
            Some(subject) => {
                let (elements, exact) = subject.former_rank();
                let issuer = self.issuer.as_ref().map_or(0, |i| i.former_rank().0);
                (elements.saturating_add(issuer), exact)
            }
            None => profile_rank(&self.rule.queue_manager),
        };
        (
            profile_rank(&self.rule.profile),
            self.identity_rank(),
            names,
            self.address.as_ref().map(AddressPattern::former_rank),
        )
    }
}

/// The order in earlier releases, in which `ORDERS*` beat `ORDERS`.
fn former_specificity(one: &str, other: &str) -> Ordering {
    ranks(one).cmp(ranks(other))
}
