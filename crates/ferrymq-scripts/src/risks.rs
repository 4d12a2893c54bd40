//! Definitions that are valid but risky, for `config check`.

use ferrymq_authority::entity_rights;
use ferrymq_mqsc::{Definition, Subject, definitions};
use ferrymq_objects::{
    Authority, AuthorityChecks, AuthorityObject, Channel, Entity, KeptKind, ObjectKind,
    PUBLICATIONS, PutAuthority, QueueManager, quote,
};

/// One warning for each risk, with its remedy.
#[must_use]
pub fn risks(queue_manager: &QueueManager) -> Vec<String> {
    let mut risks = Vec::new();
    let attributes = &queue_manager.attributes;
    if attributes.dead_letter_queue_name.is_none() {
        risks.push("the queue manager has no DEADQ, so one undeliverable message stops its channel: ALTER QMGR DEADQ(SYSTEM.DEAD.LETTER.QUEUE)".to_owned());
    }
    if attributes.authority_checks != AuthorityChecks::Enabled {
        for (name, channel) in &queue_manager.channels {
            let is_built_in =
                channel.is_template() || ferrymq_objects::is_placeholder(name.as_str());
            if matches!(channel, Channel::ServerConnection(_) | Channel::Amqp(_)) && !is_built_in {
                risks.push(format!("every client that channel {name} admits can use all queues, including transmission and SYSTEM queues: grant access with SET AUTHREC, then ALTER QMGR AUTHREC(ENABLED)"));
            }
        }
    }
    for (name, channel) in &queue_manager.channels {
        if attributes.authority_checks == AuthorityChecks::Enabled
            && !channel.is_template()
            && !ferrymq_objects::is_placeholder(name.as_str())
            && !channel.base().is_automatic()
            && (channel.receiving()).is_some_and(|it| it.put_authority == PutAuthority::Default)
        {
            let kind = channel.kind().type_word();
            risks.push(format!("channel {name} checks only its own user, so the sender's applications reach every queue that this user may use: ALTER CHANNEL({}) CHLTYPE({kind}) PUTAUT(PUTTER)", quote(name.as_str())));
        }
    }
    risks.extend(ferrymq_authority::review_records(queue_manager));
    risks.extend(crate::short_matches::withheld_grants(queue_manager));
    risks
}

/// A warning for each cluster receiver whose user may not deliver publications. `hears_others`: another member has a cluster topic.
#[must_use]
pub fn refused_publications(queue_manager: &QueueManager, hears_others: bool) -> Vec<String> {
    let all = definitions(queue_manager);
    let of_kind = |wanted| {
        all.iter()
            .filter(move |it| matches!(it.subject, Subject::Object { kind, .. } if kind == wanted))
    };
    let text = |it: &Definition, keyword| {
        let value = it.attributes.get(keyword)?.as_str()?.trim();
        (!value.is_empty()).then(|| value.to_owned())
    };
    let has_topics = hears_others
        || of_kind(ObjectKind::Kept(KeptKind::Topic)).any(|it| text(it, "CLUSTER").is_some());
    if !has_topics || queue_manager.attributes.authority_checks != AuthorityChecks::Enabled {
        return Vec::new();
    }
    let warning = |receiver: &Definition| {
        let user = text(receiver, "MCAUSER")?;
        let entity = Entity::Principal(user.clone());
        let (_, rights) =
            entity_rights(queue_manager, &entity, AuthorityObject::Queue, PUBLICATIONS);
        let mut records = queue_manager
            .authorities
            .values()
            .filter_map(|it| it.get(&entity));
        let may_deliver = rights.contains(&Authority::Put)
            && rights.contains(&Authority::SetAll)
            && records.any(|it| it.contains(&Authority::Publish));
        (!may_deliver).then(|| format!(
            "{} dead-letters the publications of cluster topics: give its user {user}, or a group of that user, PUT and SETALL on {PUBLICATIONS} and PUB on the topics",
            receiver.subject
        ))
    };
    of_kind(ObjectKind::ClusterReceiverChannel)
        .filter_map(warning)
        .collect()
}
