//! The names, addresses and definitions of the members.

use std::sync::Arc;

use ferrymq_channel::Address;
use ferrymq_objects::{Action, AttributeValue, Command, Definitions, ObjectKind, QueueManager};
use ferrymq_types::{QueueManagerId, QueueManagerName, QueueName, Timestamp};

use crate::sim::dice::Dice;

pub(in crate::sim) fn member_name(member: usize) -> QueueManagerName {
    QueueManagerName::new(&format!("QM{member}")).expect("a valid name")
}

pub(in crate::sim) fn queue_name(name: &str) -> QueueName {
    QueueName::new(name).expect("a valid name")
}

/// The `CONNAME` of a member.
pub(in crate::sim) fn address_of(member: usize) -> AttributeValue {
    AttributeValue::text(&format!("host{member}(1414)"))
}

/// The inverse of [`address_of`].
pub(super) fn member_at(address: &Address) -> Option<usize> {
    address.host.strip_prefix("host")?.parse().ok()
}

type Pairs<'a> = &'a [(&'a str, AttributeValue)];

pub(in crate::sim) struct Metadata(Definitions);

impl Metadata {
    pub(in crate::sim) fn new(members: usize, dice: &mut Dice) -> Self {
        let mut this = Self(Definitions::new());
        this.0.command_version = Command::VERSION;
        for member in 0..members {
            let id = QueueManagerId::new(dice.bytes16());
            let node = member as u64 + 1;
            this.apply(member, Action::CreateQueueManager { id, node });
            let quiet = ("STRSTPEV", AttributeValue::Word("DISABLED".to_owned()));
            this.alter_queue_manager(member, &[quiet]);
        }
        this
    }

    pub(super) fn members(&self) -> usize {
        self.0.queue_managers.len()
    }

    pub(in crate::sim) fn of(&self, member: usize) -> Arc<QueueManager> {
        let known = self.0.known_by(&member_name(member));
        known.expect("every member is defined")
    }

    pub(in crate::sim) fn define(
        &mut self,
        member: usize,
        kind: ObjectKind,
        name: &str,
        pairs: Pairs<'_>,
    ) {
        let action = Action::Define {
            kind,
            name: name.to_owned(),
            attributes: pairs.iter().cloned().collect(),
            like: None,
            replace: true,
        };
        self.apply(member, action);
    }

    pub(in crate::sim) fn alter(
        &mut self,
        member: usize,
        kind: ObjectKind,
        name: &str,
        pairs: Pairs<'_>,
    ) {
        let (name, attributes) = (name.to_owned(), pairs.iter().cloned().collect());
        self.apply(
            member,
            Action::Alter {
                kind,
                name,
                attributes,
            },
        );
    }

    pub(in crate::sim) fn alter_queue_manager(&mut self, member: usize, pairs: Pairs<'_>) {
        let attributes = pairs.iter().cloned().collect();
        self.apply(member, Action::AlterQueueManager { attributes });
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
        if let Err(error) = self.0.apply(index, &command) {
            panic!("{command:?} is refused: {error:?}");
        }
    }
}
