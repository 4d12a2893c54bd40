//! Warns of an `AUTOQ` model whose queues admit only one consumer.

use ferrymq_objects::{Channel, DefaultInputUse, ObjectKind, Queue, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

fn automatic_model(channel: &Channel) -> Option<QueueName> {
    QueueName::new(channel.amqp()?.automatic_model?).ok()
}

/// The warning for an AMQP channel whose `AUTOQ` is an exclusive model, or for that model.
#[must_use]
pub fn exclusive_model_problem(
    qmgr: &QueueManager,
    kind: ObjectKind,
    name: &str,
) -> Option<String> {
    let model = if kind == ObjectKind::AmqpChannel {
        automatic_model(qmgr.channels.get(&ChannelName::new(name).ok()?)?)?
    } else {
        let name = QueueName::new(name)
            .ok()
            .filter(|_| kind == ObjectKind::ModelQueue)?;
        qmgr.channels
            .values()
            .filter_map(automatic_model)
            .find(|model| *model == name)?
    };
    let Queue::Model(definition) = qmgr.queues.get(&model)? else {
        return None;
    };
    let is_shared = definition.template.share
        && definition.template.default_input_use == DefaultInputUse::Shared;
    (!is_shared).then(|| {
        format!(
            "the queues that AUTOQ creates refuse a second consumer with 2042; run ALTER QMODEL('{model}') SHARE DEFSOPT(SHARED)"
        )
    })
}
