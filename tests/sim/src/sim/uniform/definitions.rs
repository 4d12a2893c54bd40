//! The definitions of the members.

use ferrymq_objects::{AttributeValue, ObjectKind};

use crate::sim::dice::Dice;
use crate::sim::runtime::{Metadata, address_of};

const CLUSTER: &str = "UNIFORM";
/// Single messages with a colour.
pub(super) const ORDERS: &str = "ORDERS";
/// Groups of messages.
pub(super) const BATCHES: &str = "BATCHES";
/// Messages that are got by correlation id.
pub(super) const REPLIES: &str = "REPLIES";

pub(super) fn uniform_cluster(members: usize, dice: &mut Dice) -> Metadata {
    let number = AttributeValue::Number;
    let depth = [("MAXDEPTH", number(dice.pick(&[100, 5_000])))];
    let batch_size = dice.pick(&[2, 50]);
    let mut metadata = Metadata::new(members, dice);
    for member in 0..members {
        metadata.define(member, ObjectKind::LocalQueue, ORDERS, &depth);
        for queue in [BATCHES, REPLIES] {
            metadata.define(member, ObjectKind::LocalQueue, queue, &[]);
        }
        let receiver = [
            ("CONNAME", address_of(member)),
            ("CLUSTER", AttributeValue::text(CLUSTER)),
            ("BATCHSZ", number(batch_size)),
            ("DISCINT", number(2)),
            ("HBINT", number(2)),
            ("SHORTTMR", number(1)),
            ("SHORTRTY", number(1_000)),
        ];
        let kind = ObjectKind::ClusterReceiverChannel;
        metadata.define(member, kind, &format!("TO.{member}"), &receiver);
        metadata.alter_queue_manager(member, &[("UNICLUS", AttributeValue::text(CLUSTER))]);
    }
    metadata
}

pub(super) fn suspend(metadata: &mut Metadata, member: usize) {
    let clusters = AttributeValue::List(vec![CLUSTER.to_owned()]);
    metadata.alter_queue_manager(member, &[("SUSPEND", clusters)]);
}
