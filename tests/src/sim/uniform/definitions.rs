//! The definitions of the members.

use std::sync::Arc;

use ferrymq_objects::{
    Action, AttributeValue, Attributes, Command, Definitions, ObjectKind, QueueManager,
};
use ferrymq_types::{ChannelName, QueueManagerId, QueueManagerName, QueueName, Timestamp};

use crate::sim::dice::Dice;

const CLUSTER: &str = "UNIFORM";
/// Single messages with a colour.
pub(super) const ORDERS: &str = "ORDERS";
/// Groups of messages.
pub(super) const BATCHES: &str = "BATCHES";
/// Messages that are got by correlation id.
pub(super) const REPLIES: &str = "REPLIES";

pub(super) fn member_name(member: usize) -> QueueManagerName {
    QueueManagerName::new(&format!("QM{member}")).expect("a valid name")
}

pub(super) fn channel_to(member: usize) -> ChannelName {
    ChannelName::new(&format!("TO.{member}")).expect("a valid name")
}

/// The inverse of [`channel_to`].
pub(super) fn member_of(channel: &ChannelName) -> usize {
    let number = channel.as_str().strip_prefix("TO.");
    number
        .and_then(|n| n.parse().ok())
        .expect("a cluster channel")
}

pub(super) fn queue_name(name: &str) -> QueueName {
    QueueName::new(name).expect("a valid name")
}

#[derive(Debug)]
pub(super) struct Metadata(Definitions);

fn text(text: &str) -> AttributeValue {
    AttributeValue::text(text)
}

fn attributes(pairs: &[(&str, AttributeValue)]) -> Attributes {
    pairs.iter().cloned().collect()
}

impl Metadata {
    pub(super) fn new(members: usize, dice: &mut Dice) -> Self {
        let mut this = Self(Definitions::new());
        this.0.command_version = Command::VERSION;
        let number = AttributeValue::Number;
        let depth = [("MAXDEPTH", number(dice.pick(&[100, 5_000])))];
        let batch_size = dice.pick(&[2, 50]);
        for member in 0..members {
            let id = QueueManagerId::new(dice.bytes16());
            let node = member as u64 + 1;
            this.apply(member, Action::CreateQueueManager { id, node });
            this.define(member, ObjectKind::LocalQueue, ORDERS, &depth);
            for queue in [BATCHES, REPLIES] {
                this.define(member, ObjectKind::LocalQueue, queue, &[]);
            }
            let receiver = [
                ("CONNAME", text(&format!("host{member}(1414)"))),
                ("CLUSTER", text(CLUSTER)),
                ("BATCHSZ", number(batch_size)),
                ("DISCINT", number(2)),
                ("HBINT", number(2)),
                ("SHORTTMR", number(1)),
                ("SHORTRTY", number(1_000)),
            ];
            let kind = ObjectKind::ClusterReceiverChannel;
            this.define(member, kind, channel_to(member).as_str(), &receiver);
            let quiet = ("STRSTPEV", AttributeValue::Word("DISABLED".to_owned()));
            for pair in [quiet, ("UNICLUS", text(CLUSTER))] {
                let attributes = attributes(&[pair]);
                this.apply(member, Action::AlterQueueManager { attributes });
            }
        }
        this
    }

    pub(super) fn of(&self, member: usize) -> Arc<QueueManager> {
        let known = self.0.known_by(&member_name(member));
        known.expect("every member is defined")
    }

    pub(super) fn suspend(&mut self, member: usize) {
        let attributes = attributes(&[("SUSPEND", AttributeValue::List(vec![CLUSTER.to_owned()]))]);
        self.apply(member, Action::AlterQueueManager { attributes });
    }

    fn define(
        &mut self,
        member: usize,
        kind: ObjectKind,
        name: &str,
        pairs: &[(&str, AttributeValue)],
    ) {
        let action = Action::Define {
            kind,
            name: name.to_owned(),
            attributes: attributes(pairs),
            like: None,
            replace: true,
        };
        self.apply(member, action);
    }

    fn apply(&mut self, member: usize, action: Action) {
        let index = self.0.applied_index + 1;
        let (time, request) = (Timestamp::from_millis(1_000), u128::from(index));
        let command = Command::new(
            member_name(member),
            time,
            request.to_be_bytes(),
            None,
            action,
        );
        self.0.apply(index, &command).expect("a valid command");
    }
}
