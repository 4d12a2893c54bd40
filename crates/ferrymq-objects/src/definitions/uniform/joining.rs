//! What becomes of the definitions of a queue manager that joins a uniform cluster.
//!
//! It gets what it lacks, and what it has only as a default. Nothing that an operator chose is overwritten: a difference refuses the join.

use super::objects::Settings;
use super::sharing::Sharing;
use super::{OWN_ATTRIBUTES, word};
use crate::attribute::Attributes;
use crate::channel_rule::ChannelRule;
use crate::command::{Action, Applied, DeleteKind};
use crate::error::CommandError;
use crate::kind::ObjectClass;
use crate::last_change::DefinitionKey;
use crate::migrate;
use crate::queue_manager::QueueManager;
use crate::table::Tabled;
use crate::table::uniform::UNIFORM;

/// The queue manager that joins, a member, and a new queue manager for the defaults.
#[derive(Clone, Copy)]
struct Sides<'a> {
    joiner: &'a QueueManager,
    member: &'a QueueManager,
    new: &'a QueueManager,
}

impl Sharing<'_> {
    pub(super) fn join(&mut self, joiner: &QueueManager) -> Result<(), CommandError> {
        let member = self.others().into_iter().next();
        self.keep_routes(joiner, member.as_deref())?;
        let Some(member) = member else {
            return Ok(());
        };

        let new = migrate::defaults_of(joiner, self.definitions.command_version);
        let joiner = self.definitions.member(&joiner.attributes.name)?;
        let sides = Sides {
            joiner: &joiner,
            member: &member,
            new: &new,
        };
        self.take_authorities(sides)?;
        self.take_attributes(sides)?;
        self.take_objects(sides)?;
        self.give_objects(sides)?;
        self.take_channel_rules(sides)
    }

    /// Its routes were made for this queue manager: a copy on another could lead nowhere, or to itself.
    fn keep_routes(
        &mut self,
        joiner: &QueueManager,
        member: Option<&QueueManager>,
    ) -> Result<(), CommandError> {
        for route in Settings::all(joiner).filter(|it| it.is_route() && !it.is_own()) {
            let theirs = member.and_then(|member| route.namesake(member));
            if theirs.is_none_or(|theirs| theirs.is_own()) {
                let keep = Action::Alter {
                    kind: route.kind,
                    name: route.name,
                    attributes: [(UNIFORM, word("NO"))].into_iter().collect(),
                };
                self.perform(&joiner.attributes.name, keep)?;
            }
        }
        Ok(())
    }

    fn take_attributes(&mut self, sides: Sides<'_>) -> Result<(), CommandError> {
        let mut attributes = Attributes::new();
        for (keyword, value) in sides.member.attributes.settable() {
            let own = sides.joiner.attributes.value_of(keyword);
            if OWN_ATTRIBUTES.contains(&keyword) || own.as_ref() == Some(&value) {
                continue;
            }
            // Without records, `AUTHREC(ENABLED)` only keeps applications out until it has joined.
            let is_provisional = keyword == "AUTHREC" && sides.joiner.authorities.is_empty();
            if own != sides.new.attributes.value_of(keyword) && !is_provisional {
                return Err(self.differs(sides, &DefinitionKey::QueueManager, keyword));
            }
            attributes.put(keyword, Some(value));
        }
        let name = &sides.joiner.attributes.name;
        self.perform(name, Action::AlterQueueManager { attributes })
    }

    fn take_objects(&mut self, sides: Sides<'_>) -> Result<(), CommandError> {
        for shared in Settings::all(sides.member).filter(|it| !it.is_own()) {
            if let Some(own) = shared.namesake(sides.joiner) {
                let is_default = is_default(&own, sides);
                match own.difference(&shared) {
                    Some(keyword) if !is_default => {
                        return Err(self.differs(sides, &own.key(), keyword));
                    }
                    None if own.is_same(&shared) || !(is_default || own.is_own()) => continue,
                    Some(_) | None => {}
                }
            }
            self.perform(&sides.joiner.attributes.name, shared.definition())?;
        }
        for shared in Settings::all(sides.member).filter(|it| !it.is_own()) {
            self.inherit_times(&shared, sides.member, sides.joiner);
        }
        Ok(())
    }

    /// Shares the objects that only the joiner has.
    fn give_objects(&mut self, sides: Sides<'_>) -> Result<(), CommandError> {
        for own in Settings::all(sides.joiner).filter(|it| !it.is_own()) {
            if own.namesake(sides.member).is_some_and(|it| !it.is_own()) {
                continue;
            }
            let class = own.kind.class();
            // They would change how the members treat their queues.
            if matches!(class, ObjectClass::Redelivery | ObjectClass::DeadLetterRule) {
                return Err(self.differs(sides, &own.key(), "that only one has it"));
            }
            // The cluster has deleted this system object. A queue may hold messages here.
            if class != ObjectClass::Queue && is_default(&own, sides) {
                let (kind, name) = (DeleteKind::Kind(own.kind), own.name);
                let delete = Action::DeleteAlone { kind, name };
                self.perform(&sides.joiner.attributes.name, delete)?;
            } else {
                self.begin_sharing(&own)?;
            }
        }
        Ok(())
    }

    fn take_channel_rules(&mut self, sides: Sides<'_>) -> Result<(), CommandError> {
        let rules = |owner: &QueueManager, profile: &String| -> Vec<Attributes> {
            let all = owner.channel_rules.get(profile).into_iter().flatten();
            all.map(ChannelRule::to_command).collect()
        };
        let (own, shared) = (&sides.joiner.channel_rules, &sides.member.channel_rules);
        for profile in own.keys().chain(shared.keys()) {
            let [own, wanted] = [sides.joiner, sides.member].map(|it| rules(it, profile));
            if own.len() == wanted.len() && own.iter().all(|rule| wanted.contains(rule)) {
                continue;
            }
            if own != rules(sides.new, profile) {
                let key = DefinitionKey::ChannelRules(profile.clone());
                return Err(self.differs(sides, &key, "its records"));
            }
            let applied = Applied::ChannelRulesSet {
                profile: profile.clone(),
            };
            self.change(&sides.joiner.attributes.name, &applied, |joiner| {
                match shared.get(profile) {
                    Some(rules) => joiner.channel_rules.insert(profile.clone(), rules.clone()),
                    None => joiner.channel_rules.remove(profile),
                };
            });
        }
        Ok(())
    }

    fn take_authorities(&mut self, sides: Sides<'_>) -> Result<(), CommandError> {
        let (own, shared) = (&sides.joiner.authorities, &sides.member.authorities);
        if let Some((profile, _)) = own.iter().find(|(key, it)| shared.get(*key) != Some(*it)) {
            let key = DefinitionKey::Authorities(profile.clone());
            return Err(self.differs(sides, &key, "its records"));
        }
        for (profile, records) in shared.iter().filter(|(key, _)| !own.contains_key(*key)) {
            let applied = Applied::AuthoritiesChanged {
                profile: profile.clone(),
                deleted: false,
            };
            self.change(&sides.joiner.attributes.name, &applied, |joiner| {
                joiner.authorities.insert(profile.clone(), records.clone());
            });
        }
        Ok(())
    }

    fn differs(&self, sides: Sides<'_>, key: &DefinitionKey, how: &str) -> CommandError {
        self.refused(format!(
            "{} cannot join, because {key} differs from that of member {} in {how}; make them equal, then repeat the command",
            sides.joiner.attributes.name, sides.member.attributes.name
        ))
    }
}

/// Whether it is a system object that nobody has changed.
fn is_default(object: &Settings, sides: Sides<'_>) -> bool {
    let default = object.namesake(sides.new);
    default.is_some_and(|default| default.is_same(object))
}
