//! Definitions that are valid but risky, for `config check`.

use ferrymq_objects::{AuthorityChecks, Channel, QueueManager};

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
            if matches!(channel, Channel::ServerConnection(_)) && !is_built_in {
                risks.push(format!("every client that channel {name} admits can use all queues, including transmission and SYSTEM queues: grant access with SET AUTHREC, then ALTER QMGR AUTHREC(ENABLED)"));
            }
        }
    }
    risks.extend(crate::exposure::exposures(queue_manager));
    risks.extend(ferrymq_authority::review_records(queue_manager));
    risks.extend(crate::short_matches::withheld_grants(queue_manager));
    risks
}
