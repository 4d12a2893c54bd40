//! Queue names that IBM MQ would refuse: their form in commands and snapshots, and the queues that they find.
//! See `docs/adr/0023-queue-names.md`.

use ferrymq_selector::SELECTOR_LENGTH_MAX;
use ferrymq_types::{AttributeValue, QueueName};

use crate::attribute::{AttributeForm, Attributes};
use crate::command::Action;
use crate::kind::{ObjectClass, ObjectKind};
use crate::lookup::declaration;
use crate::queue::Queue;
use crate::queue_manager::QueueManager;
use crate::redelivery::targets::{HASH_LENGTH, TargetName};

/// The name under which an object is stored: that of a queue is its [stored name](QueueName::stored_name).
pub(crate) fn stored_name(class: ObjectClass, text: &str) -> String {
    match QueueName::new(text) {
        Ok(name) if class == ObjectClass::Queue && name.has_two_forms() => {
            name.stored_name().to_owned()
        }
        Ok(_) | Err(_) => text.to_owned(),
    }
}

/// Whether a name or pattern is one that release 0.2.0 refuses.
fn is_beyond_mq(text: &str) -> bool {
    text.trim_end_matches(' ').len() > QueueName::LENGTH_MAX || text.contains(['-', ':'])
}

/// The attributes of these forms whose values release 0.2.0 refuses.
fn values_beyond_mq<'a>(
    kind: Option<ObjectKind>,
    attributes: &'a Attributes,
    forms: &'a [AttributeForm],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    attributes.iter().filter_map(move |(keyword, value)| {
        let text = value.as_str().filter(|text| is_beyond_mq(text))?;
        forms
            .contains(&declaration(kind, keyword)?.spec.form)
            .then_some((keyword, text))
    })
}

/// Replaces the queue names among the attributes of a `kind` of object with their stored names.
pub(crate) fn store_names(kind: Option<ObjectKind>, attributes: &mut Attributes) {
    let changed: Vec<_> = values_beyond_mq(kind, attributes, &[AttributeForm::QueueName])
        .map(|(keyword, text)| (keyword.to_owned(), stored_name(ObjectClass::Queue, text)))
        .collect();
    for (keyword, text) in changed {
        attributes.put(&keyword, Some(AttributeValue::Text(text)));
    }
}

impl Action {
    /// With the stored names of queues.
    pub(super) fn with_stored_names(mut self) -> Self {
        if let Some((kind, attributes)) = self.attributes_mut() {
            store_names(kind, attributes);
        }
        if let Self::Define {
            kind,
            like: Some(like),
            ..
        } = &mut self
        {
            *like = stored_name(kind.class(), like);
        }
        if let Self::Define { kind, name, .. } | Self::Alter { kind, name, .. } = &mut self {
            *name = stored_name(kind.class(), name);
        } else if let Self::Delete { kind, name } | Self::DeleteAlone { kind, name } = &mut self {
            *name = stored_name(kind.class(), name);
        }
        self
    }

    /// Whether it has a queue name, pattern or selector that release 0.2.0 refuses.
    pub(super) fn exceeds_mq_limits(&self) -> bool {
        let in_name = |class, name: &str| {
            matches!(class, ObjectClass::Queue | ObjectClass::Redelivery) && is_beyond_mq(name)
        };
        let in_values = |(kind, attributes): (_, &Attributes)| {
            let forms = &[AttributeForm::QueueName, AttributeForm::NamePart];
            attributes.text("TMPQPRFX").is_some_and(is_beyond_mq)
                || attributes
                    .text("SELECTOR")
                    .is_some_and(|text| text.len() > SELECTOR_LENGTH_MAX)
                || values_beyond_mq(kind, attributes, forms).next().is_some()
        };
        self.attributes().is_some_and(in_values)
            || self
                .object()
                .is_some_and(|(kind, name, _)| in_name(kind.class(), name))
            || self
                .deleted()
                .is_some_and(|(kind, name)| in_name(kind.class(), name))
            || matches!(self, Self::Define { kind, like: Some(like), .. } if in_name(kind.class(), like))
            || matches!(self, Self::ChangeAuthorities { profile, .. } if is_beyond_mq(profile.as_str()))
    }
}

impl QueueManager {
    /// The dead-letter or expiry queue with a [former name](Self::former_names) of `name`, unless a local queue has `name` itself.
    #[must_use]
    pub fn former_target(&self, name: &QueueName) -> Option<&Queue> {
        if matches!(self.queues.get(name), Some(Queue::Local(_))) {
            return None;
        }
        self.former_names(name)
            .iter()
            .filter_map(|former| self.queues.get(former))
            .find(|queue| matches!(queue, Queue::Local(local) if local.usage.keeps_failed()))
    }

    /// The names that release 0.2.0 may have given the individual dead-letter or expiry queue `name`: it put the prefix and suffix
    /// around the MQ name of the source, or around a subscription's label with a hash.
    #[must_use]
    pub fn former_names(&self, name: &QueueName) -> Vec<QueueName> {
        if !name.has_two_forms() {
            return Vec::new();
        }
        let mut names = self.with_source_as(name, QueueName::mq_name);
        let splits = self.target_names(name.as_str());
        names.extend(splits.iter().filter_map(TargetName::hashed));
        names
    }

    /// The name of which `name` is a [former name](Self::former_names).
    #[must_use]
    pub fn current_name(&self, name: &QueueName) -> Option<QueueName> {
        self.with_source_as(name, QueueName::as_str).pop()
    }

    /// The other names that result if the part of `target` between a policy's prefix and suffix is written in `form`.
    fn with_source_as(&self, target: &QueueName, form: fn(&QueueName) -> &str) -> Vec<QueueName> {
        let rewritten = |parts: TargetName<'_>| {
            let source = QueueName::new(parts.source).ok()?;
            QueueName::new(&parts.around(form(self.full_name(&source)))).ok()
        };
        self.target_names(target.as_str())
            .into_iter()
            .filter_map(rewritten)
            .filter(|name| name != target)
            .collect()
    }
}

impl TargetName<'_> {
    /// The name that release 0.2.0 gave a subscription's queue, if IBM MQ would refuse the plain one. It must never change.
    pub(crate) fn hashed(&self) -> Option<QueueName> {
        if !self.has_label() {
            return None;
        }
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "./_%".contains(c);
        let mut label = self.source.replace(|c| !is_valid(c), "_");
        let room = QueueName::LENGTH_MAX.saturating_sub(self.around("").len());
        if label.len() <= room && label == self.source {
            return None;
        }
        // FNV-1a.
        let hash = self.source.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
            (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
        });
        label.truncate(room.saturating_sub(HASH_LENGTH + 1));
        QueueName::new(&self.around(&format!("{label}.{hash:08X}"))).ok()
    }
}
