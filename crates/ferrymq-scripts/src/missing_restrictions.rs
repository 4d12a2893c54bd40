//! The checks of failed restrictions that need the definitions. Imports and startup scripts make them before their commands take effect.

use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{AuthorityChange, ChannelRule, ObjectKind, QueueManager, UserSource};
use ferrymq_types::{AttributeValue, ChannelName, QueueName};

use crate::admission::{CHANNEL_IDENTITY, CHANNEL_LIMITS};
use crate::interim_access::{InterimAccess, gains_reader};
use crate::rehearsal::Rehearsal;
use crate::stages::queue_to_empty;

/// Whether a command that is refused because its object exists in `objects` would have restricted that object.
///
/// A script without `REPLACE` leaves other values to the operator. It needs its own only in place of a blank one, of a record that
/// admits the same partner, or of another route on which it grants access or moves messages.
#[must_use]
pub fn lacks_restriction(
    objects: &QueueManager,
    statement: &Statement,
    script: &[Statement],
) -> bool {
    let Statement::Define {
        kind,
        name,
        attributes,
        ..
    } = statement
    else {
        return lacks_block(objects, statement);
    };
    let text = |value: Option<&AttributeValue>| {
        let text = value.and_then(AttributeValue::as_str).unwrap_or_default();
        text.trim().to_owned()
    };
    // An ALTER may make up for the DEFINE.
    let is_altered = |keyword: &str| {
        script.iter().any(|it| {
            matches!(it, Statement::Alter { name: other, attributes, .. } if other == name && attributes.get(keyword).is_some())
        })
    };
    let lacks = |keyword: &str, stored: Option<AttributeValue>, must_be_blank: bool| {
        let (given, stored) = (text(attributes.get(keyword)), text(stored.as_ref()));
        !given.is_empty()
            && given != stored
            && (stored.is_empty() || !must_be_blank)
            && !is_altered(keyword)
    };
    if kind.is_channel() {
        let stored = ChannelName::new(name).ok();
        let stored = stored.and_then(|it| objects.channels.get(&it));
        return stored
            .filter(|it| it.kind() == *kind)
            .is_some_and(|stored| {
                let mut keywords = CHANNEL_IDENTITY.iter().chain(CHANNEL_LIMITS);
                keywords.any(|it| lacks(it, stored.setting(it), true))
            });
    }
    let stored = QueueName::new(name).ok();
    let Some(stored) = stored.and_then(|it| objects.queues.get(&it)) else {
        return false;
    };
    let uses_it = |it: &Statement| {
        matches!(it, Statement::MoveQueue { to, .. } if *to == stored.base().name)
            || matches!(
                it,
                Statement::ChangeAuthorities { profile, change: AuthorityChange::Set { .. }, .. }
                    if *kind == ObjectKind::AliasQueue && profile.covers(name)
            )
    };
    ["RNAME", "RQMNAME", "TARGET", "XMITQ"]
        .into_iter()
        .any(|it| lacks(it, stored.setting(it), false))
        && script.iter().any(uses_it)
}

/// Whether a command sets a CHLAUTH record that blocks, while the stored record for the same partner admits it.
fn lacks_block(objects: &QueueManager, statement: &Statement) -> bool {
    let Statement::SetChannelRule {
        profile,
        rule_type,
        attributes,
        ..
    } = statement
    else {
        return false;
    };
    let blocks = |it: &ChannelRule| it.user_source == UserSource::NoAccess && !it.warn;
    let mut stored = objects.channel_rules.get(profile).into_iter().flatten();
    ChannelRule::from_command(profile, *rule_type, attributes)
        .is_ok_and(|given| blocks(&given) && stored.any(|it| it.is_same(&given) && !blocks(it)))
}

/// Whether the definitions before the `failed` position are safe without that command and the later ones.
#[must_use]
pub fn may_end_at(before: &QueueManager, commands: &[String], failed: usize) -> bool {
    let (mut intended, mut reached) = (Rehearsal::of(before), None);
    for (position, command) in commands.iter().enumerate() {
        let Ok(statement) = parse(command) else {
            continue;
        };
        if position == failed {
            reached = Some((intended.queue_manager().clone(), queue_to_empty(&statement)));
        }
        drop(statement.action().map(|it| intended.apply(it)));
    }
    reached.is_some_and(|(state, queue)| {
        let mut access = InterimAccess::new(before, intended.queue_manager());
        access.check(&state, &[]).is_ok()
            && !queue.is_some_and(|it| gains_reader(before, &state, &it))
    })
}
