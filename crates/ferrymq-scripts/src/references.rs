//! What definitions name that is missing, and which definitions name an object. Every way to define or delete one warns through this.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Attribute, Subject};
use ferrymq_objects::{
    Action, AttributeForm, AttributeSpec, AttributeValue, DefinitionType, KeptKind, KeptName,
    ObjectClass, ObjectKind, ObjectMap, Queue, QueueManager, Usage, changed_keys,
    queue_manager_attribute, queue_manager_attributes,
};
use ferrymq_types::{CipherSpec, ProcessName, QueueName};

use crate::automatic_queues::exclusive_model_problem;

const NO_QUEUE: &str = "there is no queue ";
/// Dependants that a warning names.
const NAMED_MAX: usize = 10;

/// An attribute that names what is missing.
#[derive(Debug)]
pub struct MissingTarget {
    /// A sentence with the definition, the attribute and the reason.
    pub warning: String,
    /// The queue that is not defined. It may still exist as a dynamic queue.
    pub queue: Option<String>,
}

/// What a `DEFINE` or `ALTER` names that `queue_manager` lacks.
#[must_use]
pub fn missing_targets(queue_manager: &QueueManager, action: &Action) -> Vec<MissingTarget> {
    let subject = action
        .object()
        .map_or(Subject::QueueManager, |(kind, name, _)| Subject::Object {
            kind,
            name: name.to_owned(),
        });
    let given = action.attributes().into_iter().flat_map(|it| it.1.iter());
    // These have warnings of their own.
    let given = given.filter(|(keyword, _)| !matches!(*keyword, "CONNAUTH" | "SSLCIPH"));
    let found = given.filter_map(|(keyword, value)| {
        let in_vain = action
            .object()
            .and_then(|(kind, ..)| kind.no_effect(keyword, Some(value)));
        let why = missing(&subject, keyword, value, queue_manager).filter(|_| in_vain.is_none())?;
        Some(MissingTarget {
            warning: format!("{subject}{} is unusable: {why}.", Attribute(keyword, value)),
            queue: why.strip_prefix(NO_QUEUE).map(str::to_owned),
        })
    });
    found.collect()
}

/// The definitions that name each queue, process and topic object.
#[derive(Debug, Default)]
pub struct Dependants {
    /// The version that `by_target` describes.
    of: Option<QueueManager>,
    by_target: BTreeMap<String, BTreeSet<(String, ObjectClass)>>,
    /// The attributes of each kind that name something.
    keywords: BTreeMap<Option<ObjectKind>, Vec<(&'static str, ObjectClass)>>,
}

impl Dependants {
    /// Makes these the dependants in `new`. It takes time for each definition that differs from the last version.
    pub fn follow(&mut self, new: &QueueManager) -> &Self {
        let old = self.of.replace(new.clone());
        let old = old.filter(|it| it.attributes.name == new.attributes.name);
        match &old {
            Some(old) => self.update(old, Some(new), false),
            None => self.by_target.clear(),
        }
        self.update(new, old.as_ref(), true);
        self
    }

    /// Adds or removes the references of those definitions in `of` that `other` does not have.
    fn update(&mut self, of: &QueueManager, other: Option<&QueueManager>, adds: bool) {
        fn own<'a, K: Ord, V: PartialEq>(
            map: &'a ObjectMap<K, V>,
            other: Option<&'a ObjectMap<K, V>>,
        ) -> Vec<&'a V> {
            match other {
                Some(other) => changed_keys(other, map)
                    .filter_map(|it| map.get(it))
                    .collect(),
                None => map.values().collect(),
            }
        }
        let mut found = Vec::new();
        let settings = of.attributes.settings();
        found.extend(self.references(of, None, "", &|it| settings.get(it).cloned()));
        for queue in own(&of.queues, other.map(|it| &it.queues)) {
            let (kind, name) = (Some(queue.kind()), queue.base().name.as_str());
            found.extend(self.references(of, kind, name, &|it| queue.setting(it)));
        }
        for channel in own(&of.channels, other.map(|it| &it.channels)) {
            let (kind, name) = (Some(channel.kind()), channel.base().name.as_str());
            found.extend(self.references(of, kind, name, &|it| channel.setting(it)));
        }
        for object in own(&of.kept, other.map(|it| &it.kept)) {
            let (kind, settings) = (ObjectKind::Kept(object.name.kind()), object.settings());
            let value_of = |it: &str| settings.get(it).cloned();
            found.extend(self.references(of, Some(kind), object.name.as_str(), &value_of));
        }
        for rule in own(&of.dead_letter_rules, other.map(|it| &it.dead_letter_rules)) {
            if let (Some(queue), None) = (&rule.forward_queue, &rule.forward_queue_manager) {
                let named = format!("FWDQ of DLQRULE({})", rule.name);
                found.push((queue.to_string(), (named, ObjectClass::Queue)));
            }
        }
        for (target, named) in found {
            let all = self.by_target.entry(target.clone()).or_default();
            if adds {
                all.insert(named);
            } else if all.remove(&named) && all.is_empty() {
                self.by_target.remove(&target);
            }
        }
    }

    /// What one definition names, each with the attribute that does and the class of the target. `kind` is `None` for the queue manager.
    fn references(
        &mut self,
        queue_manager: &QueueManager,
        kind: Option<ObjectKind>,
        name: &str,
        value_of: &dyn Fn(&str) -> Option<AttributeValue>,
    ) -> Vec<(String, (String, ObjectClass))> {
        let keywords = self.keywords.entry(kind).or_insert_with(|| {
            let specs = kind.map_or_else(
                || queue_manager_attributes().collect(),
                ObjectKind::attributes,
            );
            let class_of = |it: &AttributeSpec| match (it.keyword, it.form) {
                ("TOPICOBJ" | "TPROOT", _) => Some(TOPIC),
                ("TARGET", _) | (_, AttributeForm::QueueName) => Some(ObjectClass::Queue),
                (_, AttributeForm::ProcessName) => Some(ObjectClass::Process),
                _ => None,
            };
            specs
                .into_iter()
                .filter_map(|it| Some((it.keyword, class_of(it)?)))
                .collect()
        });
        let reference = |&(keyword, class): &(&str, ObjectClass)| {
            let value = value_of(keyword)?;
            let target = value.as_str().filter(|it| !it.is_empty())?;
            let subject = kind.map_or(Subject::QueueManager, |kind| Subject::Object {
                kind,
                name: name.to_owned(),
            });
            let is_topic = names_topic(&subject, keyword, queue_manager);
            let named = (
                format!("{keyword} of {subject}"),
                if is_topic { TOPIC } else { class },
            );
            must_be_here(&subject, keyword, queue_manager).then(|| (target.to_owned(), named))
        };
        keywords.iter().filter_map(reference).collect()
    }

    /// A sentence for the deletion of an object; `None` if nothing names it.
    #[must_use]
    pub fn warning(&self, class: ObjectClass, name: &str) -> Option<String> {
        let all = self.by_target.get(name)?.iter().filter(|it| it.1 == class);
        let named = Vec::from_iter(all.clone().take(NAMED_MAX).map(|it| it.0.as_str())).join(", ");
        let more = match all.count() {
            0 => return None,
            1..=NAMED_MAX => String::new(),
            count => format!(" and {} more", count.saturating_sub(NAMED_MAX)),
        };
        Some(format!(
            "{name} is still named by {named}{more}, which cannot work without it."
        ))
    }
}

const TOPIC: ObjectClass = ObjectKind::Kept(KeptKind::Topic).class();

/// The others may name the queue of another queue manager, or one that is made when it is needed.
fn must_be_here(subject: &Subject, keyword: &str, queue_manager: &QueueManager) -> bool {
    match (keyword, subject) {
        ("DEST", Subject::Object { name, .. }) => {
            let subscription = KeptName::new(KeptKind::Subscription, name).ok();
            let settings = subscription
                .and_then(|it| queue_manager.kept.get(&it))
                .map(|it| it.settings());
            settings.is_some_and(|it| {
                let there = it.text("DESTQMGR").unwrap_or_default();
                it.text("DESTCLAS") != Some("MANAGED")
                    && (there.is_empty() || there == queue_manager.attributes.name.as_str())
            })
        }
        _ => !matches!(keyword, "RNAME" | "DLQNAME" | "EXPNAME" | "FWDQ"),
    }
}

/// Why a remote queue leads nowhere. The members of a cluster may still come.
fn lacks_route(subject: &Subject, there: &str, queue_manager: &QueueManager) -> Option<String> {
    let Subject::Object { name, .. } = subject else {
        return None;
    };
    let (name, mut channels) = (QueueName::new(name).ok()?, queue_manager.channels.values());
    let says = |keyword| {
        queue_manager
            .queues
            .get(&name)
            .and_then(|it| it.setting(keyword))
            .is_some_and(|it| it.as_str().is_some_and(|it| !it.is_empty()))
    };
    let is_stranded = says("RNAME")
        && !says("XMITQ")
        && queue_manager.resolve_for_output(&name, None).is_err()
        && !channels.any(|it| {
            it.kind() == ObjectKind::ClusterReceiverChannel
                && !it.base().name.as_str().starts_with("SYSTEM.")
        });
    is_stranded.then(|| {
        format!("no transmission queue leads to {there}; define one of that name, or set XMITQ")
    })
}

/// Whether an attribute is the name of a topic object.
fn names_topic(subject: &Subject, keyword: &str, queue_manager: &QueueManager) -> bool {
    let Subject::Object { kind, name } = subject else {
        return false;
    };
    let is_alias = *kind == ObjectKind::AliasQueue && keyword == "TARGET";
    let name = QueueName::new(name).ok().filter(|_| is_alias);
    matches!(keyword, "TOPICOBJ" | "TPROOT")
        || name.is_some_and(|name| queue_manager.topic_alias(&name).is_some())
}

/// What an attribute names that is not there.
pub(crate) fn missing(
    subject: &Subject,
    keyword: &str,
    value: &AttributeValue,
    queue_manager: &QueueManager,
) -> Option<String> {
    let name = value.as_str().filter(|name| !name.is_empty())?;
    if keyword == "CONNAUTH" {
        let why = queue_manager.connection_authentication().err()?;
        return Some(format!("{why}, so all applications are refused"));
    }
    if keyword == "SSLCIPH" {
        let why = CipherSpec::parse(name).err()?;
        return Some(format!("the channel admits nobody: {why}"));
    }
    if matches!(keyword, "AUTOQ" | "TMPMODEL") {
        let (wanted, word) = match keyword {
            "AUTOQ" => (DefinitionType::PermanentDynamic, "PERMDYN"),
            _ => (DefinitionType::TemporaryDynamic, "TEMPDYN"),
        };
        let queue = queue_manager.queues.get(&QueueName::new(name).ok()?);
        let fits =
            matches!(queue, Some(Queue::Model(model)) if model.template.definition_type == wanted);
        if fits && keyword == "AUTOQ" {
            return exclusive_model_problem(queue_manager, ObjectKind::ModelQueue, name);
        }
        return (!fits).then(|| format!("there is no model queue {name} with DEFTYPE({word})"));
    }
    if names_topic(subject, keyword, queue_manager) {
        let missing = queue_manager.resolve_topic(name, "x").is_err();
        return missing.then(|| format!("there is no topic object {name}"));
    }
    let spec = match subject {
        Subject::QueueManager => queue_manager_attribute(keyword),
        Subject::Object { kind, .. } => kind.attribute(keyword),
        Subject::ChannelRule { .. } | Subject::Authority { .. } => return None,
    };
    let form = spec.ok()?.form;
    if form == AttributeForm::ProcessName {
        let name = ProcessName::new(name).ok()?;
        let there = queue_manager.processes.contains_key(&name);
        return (!there).then(|| format!("there is no process {name}"));
    }
    if keyword == "RQMNAME" {
        return lacks_route(subject, name, queue_manager);
    }
    if form != AttributeForm::QueueName || !must_be_here(subject, keyword, queue_manager) {
        return None;
    }
    let name = QueueName::new(name).ok()?;
    let transmits = matches!(keyword, "XMITQ" | "DEFXMITQ");
    match queue_manager.queues.get(&name) {
        None if queue_manager.resolve_for_output(&name, None).is_ok() => None,
        None => Some(format!("{NO_QUEUE}{name}")),
        Some(Queue::Local(q)) if transmits && q.usage != Usage::Transmission => {
            Some(format!("queue {name} is not a transmission queue"))
        }
        Some(_) => None,
    }
}
