//! Commands, answers and rows of definitions in protobuf.
//!
//! What cannot be read is refused, never guessed: a node that skipped a command would differ from the others.

mod authorities;
pub(crate) mod plan;

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_objects::{
    Action, Applied, AttributeError, Attributes, Author, AuthorityProfile, AuthorityRecords,
    Channel, ChannelRule, ChannelRuleType, Command, CommandError, DeadLetterRule, DefinitionKey,
    Definitions, DeleteKind, KeptObject, LastChange, ObjectClass, ObjectKind, Process, Queue,
    QueueManager, QueueManagerAttributes, RedeliveryPolicy, Remembered, RequestId, RuleChange,
};
use ferrymq_proto::storage::{FormatError, attribute_from_stored, attribute_to_stored};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_proto::storage_v1::definition_row::Definition;
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use plan::Plan;

/// What `DELETE CHANNEL` without a type says as its kind.
const ANY_CHANNEL: &str = "CHANNEL";

pub(crate) fn value(field: &'static str, value: impl ToString) -> FormatError {
    FormatError::Value {
        field,
        value: value.to_string(),
    }
}

/// Encodes a command.
pub(crate) fn encode_command(command: &Command) -> Bytes {
    Bytes::from(command_to_proto(command).encode_to_vec())
}

pub(crate) fn command_to_proto(command: &Command) -> pb::DefinitionProposal {
    use pb::definition_proposal::Action as Pb;

    let action = match &command.action {
        Action::CreateQueueManager { id, node } => Pb::CreateQueueManager(pb::CreateQueueManager {
            id: Bytes::copy_from_slice(id.as_bytes()),
            node: *node,
        }),
        Action::AlterQueueManager { attributes } => Pb::AlterQueueManager(pb::AlterQueueManager {
            attributes: attributes_to_proto(attributes),
        }),
        Action::HostQueueManager { from, node } => Pb::HostQueueManager(pb::HostQueueManager {
            from: *from,
            node: *node,
        }),
        Action::Define {
            kind,
            name,
            attributes,
            like,
            replace,
        } => {
            let mut attributes = attributes.clone();
            Pb::Define(pb::DefineObject {
                kind: kind.store(&mut attributes).to_owned(),
                name: name.clone(),
                like: like.clone(),
                replace: *replace,
                attributes: attributes_to_proto(&attributes),
            })
        }
        Action::Alter {
            kind,
            name,
            attributes,
        } => {
            let mut attributes = attributes.clone();
            Pb::Alter(pb::AlterObject {
                kind: kind.store(&mut attributes).to_owned(),
                name: name.clone(),
                attributes: attributes_to_proto(&attributes),
            })
        }
        Action::SetChannelRule {
            profile,
            rule_type,
            attributes,
            change,
        } => Pb::SetChannelRule(pb::SetChannelRule {
            profile: profile.clone(),
            r#type: rule_type.type_word().to_owned(),
            action: change.type_word().to_owned(),
            attributes: attributes_to_proto(attributes),
        }),
        Action::ChangeAuthorities {
            profile,
            entities,
            change,
        } => Pb::ChangeAuthorities(authorities::change_to_proto(profile, entities, change)),
        Action::Delete { kind, name } => Pb::Delete(delete_to_proto(*kind, name, false)),
        Action::DeleteAlone { kind, name } => Pb::Delete(delete_to_proto(*kind, name, true)),
    };
    pb::DefinitionProposal {
        version: command.version,
        request_id: Bytes::copy_from_slice(&command.request),
        queue_manager: command.queue_manager.to_string(),
        time_ms: command.time.as_millis(),
        action: Some(action),
        author: command.author.as_ref().map(|author| pb::DefinitionAuthor {
            name: author.name.clone(),
            seen: author.seen,
        }),
    }
}

/// Encodes that commands up to `version` may come from here on.
pub(crate) fn encode_raised_version(version: u32) -> Bytes {
    let proposal = pb::DefinitionProposal {
        version,
        action: Some(pb::definition_proposal::Action::RaiseVersion(version)),
        ..pb::DefinitionProposal::default()
    };
    Bytes::from(proposal.encode_to_vec())
}

fn delete_to_proto(kind: DeleteKind, name: &str, keep_authorities: bool) -> pb::DeleteObject {
    let kind = match kind {
        DeleteKind::Kind(kind) => kind.type_word(),
        DeleteKind::Channel => ANY_CHANNEL,
    };
    pb::DeleteObject {
        kind: kind.to_owned(),
        name: name.to_owned(),
        keep_authorities,
    }
}

/// What is proposed to the cluster.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Proposed {
    Command(Command),
    /// Commands up to this version may come from here on.
    RaisedVersion(u32),
    User(pb::ReplaceUser),
    Placement(pb::PlacementProposal),
    Homes(ferrymq_types::ClusterName, Vec<ferrymq_types::HomeChange>),
    Plan(Plan),
}

/// Decodes a command.
///
/// # Errors
/// [`FormatError`]: not a command, or one of a version that this release does not know.
pub(crate) fn decode_command(bytes: &Bytes) -> Result<Command, FormatError> {
    match decode_proposal(bytes)? {
        Proposed::Command(command) => Ok(command),
        Proposed::RaisedVersion(_)
        | Proposed::User(_)
        | Proposed::Placement(_)
        | Proposed::Homes(..)
        | Proposed::Plan(_) => Err(FormatError::Missing("command")),
    }
}

/// Decodes what is in the log.
///
/// # Errors
/// [`FormatError`]: it makes no sense, or is of a version that this release does not know.
pub(crate) fn decode_proposal(bytes: &Bytes) -> Result<Proposed, FormatError> {
    let proposal = pb::DefinitionProposal::decode(bytes.clone())?;
    if proposal.action.is_some() || !Command::understands(proposal.version) {
        return proposal_from_proto(proposal);
    }
    if let Some(plan) = Plan::decode(proposal, bytes)? {
        return Ok(Proposed::Plan(plan));
    }
    let placement = pb::PlacementProposal::decode(bytes.clone())?;
    match placement.change {
        Some(_) => Ok(Proposed::Placement(placement)),
        None => ferrymq_proto::homes::decode_proposal(bytes)
            .map(|(cluster, changes)| Proposed::Homes(cluster, changes)),
    }
}

/// Reads a proposal that has an action.
pub(crate) fn proposal_from_proto(
    proposal: pb::DefinitionProposal,
) -> Result<Proposed, FormatError> {
    use pb::definition_proposal::Action as Pb;

    if !Command::understands(proposal.version) {
        return Err(value("version", proposal.version));
    }
    let action = match proposal.action.ok_or(FormatError::Missing("action"))? {
        Pb::RaiseVersion(version) => return Ok(Proposed::RaisedVersion(version)),
        Pb::ReplaceUser(replace) => return Ok(Proposed::User(replace)),
        Pb::CreateQueueManager(create) => Action::CreateQueueManager {
            id: QueueManagerId::from_slice(&create.id)
                .filter(|_| create.id.len() == QueueManagerId::LENGTH)
                .ok_or_else(|| value("id", format!("of {} bytes", create.id.len())))?,
            node: create.node,
        },
        Pb::AlterQueueManager(alter) => Action::AlterQueueManager {
            attributes: attributes_from_proto(alter.attributes)?,
        },
        Pb::HostQueueManager(host) => Action::HostQueueManager {
            from: host.from,
            node: host.node,
        },
        Pb::Define(define) => {
            let mut attributes = attributes_from_proto(define.attributes)?;
            Action::Define {
                kind: kind(&define.kind, &mut attributes)?,
                name: define.name,
                attributes,
                like: define.like,
                replace: define.replace,
            }
        }
        Pb::Alter(alter) => {
            let mut attributes = attributes_from_proto(alter.attributes)?;
            Action::Alter {
                kind: kind(&alter.kind, &mut attributes)?,
                name: alter.name,
                attributes,
            }
        }
        Pb::SetChannelRule(set) => Action::SetChannelRule {
            rule_type: ChannelRuleType::from_type_word(&set.r#type)
                .ok_or_else(|| value("type", &set.r#type))?,
            change: RuleChange::from_type_word(&set.action)
                .ok_or_else(|| value("action", &set.action))?,
            attributes: attributes_from_proto(set.attributes)?,
            profile: set.profile,
        },
        Pb::ChangeAuthorities(change) => authorities::change_from_proto(change)?,
        Pb::Delete(delete) => {
            let kind = if delete.kind == ANY_CHANNEL {
                DeleteKind::Channel
            } else {
                DeleteKind::Kind(kind(&delete.kind, &mut Attributes::new())?)
            };
            let name = delete.name;
            if delete.keep_authorities {
                Action::DeleteAlone { kind, name }
            } else {
                Action::Delete { kind, name }
            }
        }
    };
    Ok(Proposed::Command(Command {
        version: proposal.version,
        queue_manager: queue_manager_name(&proposal.queue_manager)?,
        time: Timestamp::from_millis(proposal.time_ms),
        request: request_id(&proposal.request_id)?,
        author: proposal.author.map(|author| Author {
            name: author.name,
            seen: author.seen,
        }),
        action,
    }))
}

fn kind(word: &str, attributes: &mut Attributes) -> Result<ObjectKind, FormatError> {
    ObjectKind::from_stored(word, attributes).ok_or_else(|| value("kind", word))
}

fn queue_manager_name(text: &str) -> Result<QueueManagerName, FormatError> {
    QueueManagerName::new(text).map_err(|source| FormatError::Name {
        field: "queue_manager",
        source,
    })
}

pub(crate) fn request_id(bytes: &[u8]) -> Result<RequestId, FormatError> {
    bytes
        .try_into()
        .map_err(|_| value("request_id", format!("of {} bytes", bytes.len())))
}

fn attributes_to_proto(attributes: &Attributes) -> Vec<pb::DefinitionAttribute> {
    attributes
        .iter()
        .map(|(keyword, value)| attribute_to_stored(keyword, value))
        .collect()
}

fn attributes_from_proto(list: Vec<pb::DefinitionAttribute>) -> Result<Attributes, FormatError> {
    let mut attributes = Attributes::new();
    for attribute in list {
        let (keyword, found) = attribute_from_stored(attribute)?;
        attributes
            .insert(&keyword, found)
            .map_err(|e| value("attributes", e))?;
    }
    Ok(attributes)
}

/// An answer as it is stored and sent.
pub(crate) fn outcome_to_proto(remembered: &Remembered) -> pb::DefinitionOutcome {
    pb::DefinitionOutcome {
        index: remembered.index,
        words: remembered.outcome_words(),
    }
}

/// Reads an answer.
///
/// # Errors
/// [`FormatError::Value`] if it is none that this release knows.
pub(crate) fn outcome_from_proto(
    request: RequestId,
    outcome: &pb::DefinitionOutcome,
) -> Result<Result<Applied, CommandError>, FormatError> {
    Remembered::from_words(request, outcome.index, &outcome.words)
        .map(|r| r.outcome)
        .ok_or_else(|| value("words", outcome.words.join(" ")))
}

/// The row of a request.
pub(crate) fn encode_request(remembered: &Remembered) -> Vec<u8> {
    pb::DefinitionRequestRow {
        request_id: Bytes::copy_from_slice(&remembered.request),
        outcome: Some(outcome_to_proto(remembered)),
    }
    .encode_to_vec()
}

/// Reads the row of a request.
///
/// # Errors
/// [`FormatError`] if it makes no sense.
pub(crate) fn decode_request(bytes: &[u8]) -> Result<Remembered, FormatError> {
    let row = pb::DefinitionRequestRow::decode(bytes)?;
    let outcome = row.outcome.ok_or(FormatError::Missing("outcome"))?;
    let request = request_id(&row.request_id)?;
    Ok(Remembered {
        request,
        index: outcome.index,
        outcome: outcome_from_proto(request, &outcome)?,
    })
}

/// The row of a queue manager without its objects.
pub(crate) fn encode_queue_manager(queue_manager: &QueueManager) -> Vec<u8> {
    definition(Definition::QueueManager(pb::QueueManagerDefinition {
        node: queue_manager.node,
        attributes: attributes_to_proto(&queue_manager.attributes.to_attributes()),
    }))
}

/// The row of an object.
pub(crate) fn encode_object(
    queue_manager: &QueueManagerName,
    class: ObjectClass,
    attributes: &Attributes,
) -> Vec<u8> {
    let variant = match class {
        ObjectClass::Queue => Definition::Queue,
        ObjectClass::Channel => Definition::Channel,
        ObjectClass::Process => Definition::Process,
        ObjectClass::Redelivery => Definition::Redelivery,
        ObjectClass::DeadLetterRule => Definition::DeadLetterRule,
        ObjectClass::Kept(_) => Definition::Kept,
    };
    definition(variant(pb::ObjectDefinition {
        queue_manager: queue_manager.to_string(),
        attributes: attributes_to_proto(attributes),
    }))
}

/// The row of the authority records of a profile.
pub(crate) fn encode_authorities(
    queue_manager: &QueueManagerName,
    profile: &AuthorityProfile,
    records: &AuthorityRecords,
) -> Vec<u8> {
    definition(Definition::Authorities(authorities::records_to_proto(
        queue_manager,
        profile,
        records,
    )))
}

/// The row of the channel authentication records of a profile.
pub(crate) fn encode_channel_rules(
    queue_manager: &QueueManagerName,
    profile: &str,
    rules: &[ChannelRule],
) -> Vec<u8> {
    definition(Definition::ChannelRules(pb::ChannelRules {
        queue_manager: queue_manager.to_string(),
        profile: profile.to_owned(),
        rules: rules
            .iter()
            .map(|rule| pb::ChannelRule {
                attributes: attributes_to_proto(&rule.to_attributes()),
            })
            .collect(),
    }))
}

fn definition(definition: Definition) -> Vec<u8> {
    pb::DefinitionRow {
        definition: Some(definition),
        last_change: None,
    }
    .encode_to_vec()
}

/// Adds who changed a definition last to its row.
pub(crate) fn add_last_change(row: &mut Vec<u8>, change: &LastChange) {
    // Encoded messages that follow each other are one with the fields of both.
    let change = pb::DefinitionRow {
        definition: None,
        last_change: Some(pb::LastChange {
            index: change.index,
            time_ms: change.time.as_millis(),
            author: change.author.clone(),
        }),
    };
    row.extend(change.encode_to_vec());
}

/// Reads the row of a definition, and puts the definition and its last change where they belong.
///
/// # Errors
/// [`FormatError`] if it makes no sense to this release, or is of an object whose queue manager is not there: that row is lost.
pub(crate) fn load_definition(
    definitions: &mut Definitions,
    bytes: &[u8],
) -> Result<(), FormatError> {
    let row = pb::DefinitionRow::decode(bytes)?;
    let key = DefinitionKey::object;
    let (owner, key) = match row.definition.ok_or(FormatError::Missing("definition"))? {
        Definition::QueueManager(stored) => {
            let attributes = read(stored.attributes, QueueManagerAttributes::from_attributes)?;
            let name = attributes.name.clone();
            let empty = QueueManager {
                attributes,
                queues: Default::default(),
                channels: Default::default(),
                processes: Default::default(),
                channel_rules: Default::default(),
                redelivery: Default::default(),
                dead_letter_rules: Default::default(),
                kept: Default::default(),
                authorities: Default::default(),
                changes: Default::default(),
                referrers: Default::default(),
                clusters: Default::default(),
                node: stored.node,
            };
            definitions
                .queue_managers
                .insert(name.clone(), Arc::new(empty));
            (
                owner(definitions, name.as_str())?,
                DefinitionKey::QueueManager,
            )
        }
        Definition::Queue(stored) => {
            let (owner, queue) = object(definitions, stored, Queue::from_attributes)?;
            let key = key(ObjectClass::Queue, queue.base().name.as_str());
            owner.queues.insert(queue.base().name.clone(), queue);
            (owner, key)
        }
        Definition::Channel(stored) => {
            let (owner, channel) = object(definitions, stored, Channel::from_attributes)?;
            let key = key(ObjectClass::Channel, channel.base().name.as_str());
            owner.channels.insert(channel.base().name.clone(), channel);
            (owner, key)
        }
        Definition::Process(stored) => {
            let (owner, process) = object(definitions, stored, Process::from_attributes)?;
            let key = key(ObjectClass::Process, process.name.as_str());
            owner.processes.insert(process.name.clone(), process);
            (owner, key)
        }
        Definition::Redelivery(stored) => {
            let (owner, policy) = object(definitions, stored, RedeliveryPolicy::from_attributes)?;
            let key = key(ObjectClass::Redelivery, policy.pattern.as_str());
            owner.redelivery.insert(policy.pattern.clone(), policy);
            (owner, key)
        }
        Definition::DeadLetterRule(stored) => {
            let (owner, rule) = object(definitions, stored, DeadLetterRule::from_attributes)?;
            let key = key(ObjectClass::DeadLetterRule, rule.name.as_str());
            owner.dead_letter_rules.insert(rule.name.clone(), rule);
            (owner, key)
        }
        Definition::Kept(stored) => {
            let (owner, kept) = object(definitions, stored, KeptObject::from_attributes)?;
            let key = key(ObjectClass::Kept(kept.name.kind()), kept.name.as_str());
            owner.kept.insert(kept.name.clone(), kept);
            (owner, key)
        }
        Definition::ChannelRules(stored) => {
            let profile = stored.profile;
            let rule = |attributes: &_| ChannelRule::from_attributes(&profile, attributes);
            let rules = stored.rules.into_iter().map(|r| read(r.attributes, rule));
            let rules = rules.collect::<Result<_, _>>()?;
            let owner = owner(definitions, &stored.queue_manager)?;
            owner.channel_rules.insert(profile.clone(), rules);
            (owner, DefinitionKey::ChannelRules(profile))
        }
        Definition::Authorities(stored) => {
            let owner = owner(definitions, &stored.queue_manager)?;
            let (profile, records) = authorities::records_from_proto(stored)?;
            owner.authorities.insert(profile.clone(), records);
            (owner, DefinitionKey::Authorities(profile))
        }
    };
    if let Some(change) = row.last_change {
        let change = LastChange {
            index: change.index,
            time: Timestamp::from_millis(change.time_ms),
            author: change.author,
        };
        owner.changes.insert(key, change);
    }
    Ok(())
}

fn read<T>(
    stored: Vec<pb::DefinitionAttribute>,
    from_attributes: impl FnOnce(&Attributes) -> Result<T, AttributeError>,
) -> Result<T, FormatError> {
    from_attributes(&attributes_from_proto(stored)?).map_err(|e| value("attributes", e))
}

/// The queue manager that a stored object belongs to, and the object.
fn object<T>(
    definitions: &mut Definitions,
    stored: pb::ObjectDefinition,
    from_attributes: fn(&Attributes) -> Result<T, AttributeError>,
) -> Result<(&mut QueueManager, T), FormatError> {
    let object = read(stored.attributes, from_attributes)?;
    Ok((owner(definitions, &stored.queue_manager)?, object))
}

fn owner<'a>(
    definitions: &'a mut Definitions,
    name: &str,
) -> Result<&'a mut QueueManager, FormatError> {
    definitions
        .queue_managers
        .get_mut(&queue_manager_name(name)?)
        .map(Arc::make_mut)
        .ok_or_else(|| value("queue_manager", name))
}
