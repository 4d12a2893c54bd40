//! Queue names that IBM MQ would refuse: their form in commands and snapshots, and the queues that they find.
//! See `docs/adr/0023-queue-names.md`.

use ferrymq_selector::SELECTOR_LENGTH_MAX;
use ferrymq_types::{AttributeValue, QueueName};

use crate::kind::declaration;
use crate::redelivery::targets::TargetName;
use crate::{Action, AttributeForm, Attributes, ObjectClass, ObjectKind, Queue, QueueManager};

/// The [stored name](QueueName::stored_name) of the queue called `text`.
fn stored(text: &str) -> String {
    match QueueName::new(text) {
        Ok(name) if name.has_two_forms() => name.stored_name().to_owned(),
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
        .map(|(keyword, text)| (keyword.to_owned(), stored(text)))
        .collect();
    for (keyword, text) in changed {
        attributes.put(&keyword, Some(AttributeValue::Text(text)));
    }
}

impl Action {
    /// With stored names, so that older nodes understand it if they can.
    pub(crate) fn with_stored_names(mut self) -> Self {
        let (class, name, like) = match &mut self {
            Self::Define {
                kind,
                name,
                attributes,
                like,
                ..
            } => {
                store_names(Some(*kind), attributes);
                (kind.class(), name, like.as_mut())
            }
            Self::Alter {
                kind,
                name,
                attributes,
            } => {
                store_names(Some(*kind), attributes);
                (kind.class(), name, None)
            }
            Self::Delete { kind, name } | Self::DeleteAlone { kind, name } => {
                (kind.class(), name, None)
            }
            Self::AlterQueueManager { attributes } => {
                store_names(None, attributes);
                return self;
            }
            Self::CreateQueueManager { .. }
            | Self::HostQueueManager { .. }
            | Self::SetChannelRule { .. }
            | Self::ChangeAuthorities { .. } => return self,
        };
        if class == ObjectClass::Queue {
            for name in like.into_iter().chain([name]) {
                *name = stored(name);
            }
        }
        self
    }

    /// Whether it has a queue name, pattern or selector that needs [`crate::Command::VERSION_OF_FULL_NAMES`].
    #[must_use]
    pub fn exceeds_mq_limits(&self) -> bool {
        let in_name = |class, name: &str| {
            matches!(class, ObjectClass::Queue | ObjectClass::Redelivery) && is_beyond_mq(name)
        };
        let in_values = |kind, attributes: &Attributes| {
            let forms = &[AttributeForm::QueueName, AttributeForm::NamePart];
            let prefix = attributes.get("TMPQPRFX").and_then(AttributeValue::as_str);
            let selector = attributes.get("SELECTOR").and_then(AttributeValue::as_str);
            prefix.is_some_and(is_beyond_mq)
                || selector.is_some_and(|text| text.len() > SELECTOR_LENGTH_MAX)
                || values_beyond_mq(kind, attributes, forms).next().is_some()
        };
        match self {
            Self::Define {
                kind,
                name,
                attributes,
                like,
                ..
            } => {
                like.iter()
                    .chain([name])
                    .any(|name| in_name(kind.class(), name))
                    || in_values(Some(*kind), attributes)
            }
            Self::Alter {
                kind,
                name,
                attributes,
            } => in_name(kind.class(), name) || in_values(Some(*kind), attributes),
            Self::Delete { kind, name } | Self::DeleteAlone { kind, name } => {
                in_name(kind.class(), name)
            }
            Self::AlterQueueManager { attributes } => in_values(None, attributes),
            Self::ChangeAuthorities { profile, .. } => is_beyond_mq(profile.as_str()),
            Self::CreateQueueManager { .. }
            | Self::HostQueueManager { .. }
            | Self::SetChannelRule { .. } => false,
        }
    }
}

impl QueueManager {
    /// The name as the queue's definition has it, if that knows the application's form.
    #[must_use]
    pub fn full_name<'a>(&'a self, name: &'a QueueName) -> &'a QueueName {
        let defined = self.queues.get(name).map(|queue| &queue.base().name);
        defined
            .filter(|defined| defined.has_two_forms())
            .unwrap_or(name)
    }

    /// The queue that has this name, and not another name with the same hash.
    #[must_use]
    pub fn queue(&self, name: &QueueName) -> Option<&Queue> {
        let found = self.queues.get(name)?;
        (!name.collides_with(&found.base().name)).then_some(found)
    }

    /// The queue that an open of `name` reaches.
    pub(crate) fn queue_named(&self, name: &QueueName) -> Option<&Queue> {
        self.queue(name).or_else(|| self.former_target(name))
    }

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
