//! Redelivery policies for managed subscriptions, whose generated queue names mean nothing to an operator.

use ferrymq_objects::{QueueManager, Redelivery};
use ferrymq_types::QueueName;

use super::queue::QueueState;

/// Characters of the hash that keeps shortened names apart, with its dot.
const HASH_LENGTH: usize = 9;

/// The names that stand for the queue of a managed subscription.
#[derive(Debug)]
pub(crate) struct SubscriptionNames {
    /// What policy patterns match: `SYSTEM.TOPIC.prices.eu`.
    matched: String,
    /// What individual queues are named after: `SUB.billing` or `TOPIC.prices.eu`.
    label: String,
}

impl SubscriptionNames {
    /// Replaces `source` with the label in the name of an individual queue.
    fn rename(&self, name: &mut String, source: &str) {
        let Some((prefix, suffix)) = name.split_once(source) else {
            return;
        };
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "./_%".contains(c);
        let mut label: String = self
            .label
            .chars()
            .map(|c| if is_valid(c) { c } else { '_' })
            .collect();
        let room = QueueName::LENGTH_MAX
            .saturating_sub(prefix.len())
            .saturating_sub(suffix.len());
        if label.len() > room || label != self.label {
            // FNV-1a, which must not change: queues are named by it.
            let hash = self.label.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
                (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
            });
            label.truncate(room.saturating_sub(HASH_LENGTH));
            label = format!("{label}.{hash:08X}");
        }
        *name = format!("{prefix}{label}{suffix}");
    }
}

impl QueueState {
    /// Makes this the managed queue of a subscription. `topic` has dots between its levels.
    pub(crate) fn set_subscription(
        &mut self,
        qmgr: &QueueManager,
        topic: &str,
        durable_name: Option<&str>,
    ) {
        self.subscription = Some(Box::new(SubscriptionNames {
            matched: format!("SYSTEM.TOPIC.{topic}"),
            label: match durable_name {
                Some(name) => format!("SUB.{name}"),
                None => format!("TOPIC.{topic}"),
            },
        }));
        self.resolve_policy(qmgr);
    }

    /// Takes the settings that the redelivery policies give this queue.
    pub(super) fn resolve_policy(&mut self, qmgr: &QueueManager) {
        if self.definition.is_some() {
            self.redelivery = self.policy_under(qmgr).map(Box::new);
        }
    }

    /// What the policies of `qmgr` say of this queue.
    pub(crate) fn policy_under(&self, qmgr: &QueueManager) -> Option<Redelivery> {
        let definition = self.definition.as_deref()?;
        let own = self.name.as_str();
        let is_named = || {
            qmgr.redelivery.keys().any(|pattern| {
                pattern.as_str().starts_with("SYSTEM.MANAGED.") && pattern.matches(own)
            })
        };
        let names = self.subscription.as_deref();
        let source = names
            .filter(|_| !is_named())
            .map_or(own, |names| &names.matched);
        let mut policy = qmgr.redelivery_for(source, qmgr.usage_of(definition));
        if let (Some(policy), Some(names)) = (&mut policy, names) {
            for name in policy
                .dead_letter_queue
                .iter_mut()
                .chain([&mut policy.expiry_queue])
            {
                names.rename(name, source);
            }
        }
        policy
    }
}
