//! The kinds of objects that have generated forms, and the commands that define, alter and delete them.

use ferrymq_mqsc::Command;
use ferrymq_objects::{
    Action, AttributeSpec, AttributeValue, Attributes, ChannelRule, ChannelRuleType, NoEffect,
    ObjectKind, channel_rule_attributes, channel_rule_no_effect,
};
use ferrymq_types::mqrccf;

use super::fields::Values;
use crate::console::params::url;
use crate::console::visit::Visit;
use crate::error::{Error, Result};
use crate::mqsc::Object;

/// The attributes that, with the profile and the type, identify a CHLAUTH record.
const RULE_KEYS: [&str; 5] = ["CLNTUSER", "QMNAME", "SSLPEER", "SSLCERTI", "ADDRESS"];

/// Objects that share a list and an MQSC noun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Queue,
    Channel,
    Topic,
    Subscription,
    ChannelRule,
}

impl Family {
    /// The families besides queues, whose list comes from the monitor's samples.
    pub(super) const LISTED: [Self; 4] = [
        Self::Topic,
        Self::Subscription,
        Self::Channel,
        Self::ChannelRule,
    ];

    /// The family that the requested page is about.
    pub(super) fn of(visit: &Visit) -> Self {
        let mut all = Self::LISTED.into_iter();
        all.find(|family| visit.page == family.list() || visit.page == family.page())
            .unwrap_or(Self::Queue)
    }

    /// The noun of `DISPLAY`, which is also the keyword of the name.
    pub(super) const fn noun(self) -> &'static str {
        match self {
            Self::Queue => "QUEUE",
            Self::Channel => "CHANNEL",
            Self::Topic => "TOPIC",
            Self::Subscription => "SUB",
            Self::ChannelRule => "CHLAUTH",
        }
    }

    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Channel => "channel",
            Self::Topic => "topic",
            Self::Subscription => "subscription",
            Self::ChannelRule => "CHLAUTH record",
        }
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Queue => "Queues",
            Self::Channel => "Channel definitions",
            Self::Topic => "Topics",
            Self::Subscription => "Subscriptions",
            Self::ChannelRule => "CHLAUTH records",
        }
    }

    pub(super) const fn list(self) -> &'static str {
        match self {
            Self::Queue => "queues",
            Self::Channel => "channels/definitions",
            Self::Topic => "topics",
            Self::Subscription => "topics/subscriptions",
            Self::ChannelRule => "security/channel-rules",
        }
    }

    /// The page of one object. Without a name it defines a new one.
    pub(super) const fn page(self) -> &'static str {
        match self {
            Self::Queue => "queues/settings",
            Self::Channel => "channels/definition",
            Self::Topic => "topics/topic",
            Self::Subscription => "topics/subscription",
            Self::ChannelRule => "security/channel-rule",
        }
    }

    pub(super) fn name_parameter(self) -> &'static str {
        if self == Self::Queue { "queue" } else { "name" }
    }

    /// The attributes besides name and type that identify an object.
    pub(super) fn keys(self) -> &'static [&'static str] {
        if self == Self::ChannelRule {
            &RULE_KEYS
        } else {
            &[]
        }
    }

    /// Its kinds. A new object is of the first, unless the user chooses another.
    pub(super) fn kinds(self) -> impl Iterator<Item = Kind> {
        let types: &'static [(&'static str, &'static str)] = match self {
            Self::Queue => &[
                ("QLOCAL", "Local"),
                ("QALIAS", "Alias"),
                ("QREMOTE", "Remote"),
                ("QMODEL", "Model"),
            ],
            Self::Channel => &[
                ("SDR", "Sender"),
                ("RCVR", "Receiver"),
                ("SVR", "Server"),
                ("RQSTR", "Requester"),
                ("CLUSSDR", "Cluster sender"),
                ("CLUSRCVR", "Cluster receiver"),
                ("SVRCONN", "Server connection"),
                ("CLNTCONN", "Client connection"),
                ("AMQP", "AMQP"),
            ],
            Self::Topic => &[("TOPIC", "")],
            Self::Subscription => &[("SUB", "")],
            Self::ChannelRule => &[
                ("SSLPEERMAP", "By certificate"),
                ("ADDRESSMAP", "By address"),
                ("USERMAP", "By client user"),
                ("QMGRMAP", "By queue manager"),
                ("BLOCKUSER", "Blocked users"),
                ("BLOCKADDR", "Blocked addresses"),
            ],
        };
        types.iter().map(move |&(word, label)| Kind {
            family: self,
            word,
            label,
        })
    }

    /// The kind that `word` names; without one, the first.
    pub(super) fn kind(self, word: Option<&str>) -> Result<Kind> {
        let found = self
            .kinds()
            .find(|kind| word.is_none_or(|word| word == kind.word));
        found.ok_or_else(|| {
            let words: Vec<_> = self.kinds().map(|kind| kind.word).collect();
            Error::invalid(format!(
                "the type of a {} must be one of {}",
                self.label(),
                words.join(", ")
            ))
        })
    }

    pub(super) fn type_of(self, object: &Object) -> &str {
        match self {
            Self::Queue | Self::ChannelRule => object.get("TYPE"),
            Self::Channel => object.get("CHLTYPE"),
            Self::Topic | Self::Subscription => self.noun(),
        }
    }

    /// The parameters that identify an object.
    pub(super) fn identity(self, object: &Object) -> Vec<(&str, &str)> {
        let mut pairs = vec![
            (self.name_parameter(), object.get(self.noun())),
            ("type", self.type_of(object)),
        ];
        pairs.extend(self.keys().iter().map(|key| (*key, object.get(key))));
        pairs
    }

    pub(super) fn address(self, qmgr: &str, object: &Object) -> String {
        let pairs = [vec![("qmgr", qmgr)], self.identity(object)].concat();
        url(self.page(), &pairs)
    }

    /// The objects of a name or a generic name, with the attributes that `keywords` lists.
    pub(super) async fn display(
        self,
        visit: &Visit,
        qmgr: &str,
        name: &str,
        keywords: &'static str,
    ) -> Result<Vec<Object>> {
        let command = Command::new("DISPLAY", self.noun(), name).flag(keywords);
        match visit.client().display(qmgr, command).await {
            Err(error) if error.reason == Some(mqrccf::CHLAUTH_NOT_FOUND) => Ok(Vec::new()),
            found => found,
        }
    }
}

/// One type of object, such as an alias queue or a sender channel.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind {
    pub(super) family: Family,
    /// The value of `TYPE` or `CHLTYPE`, or the noun.
    pub(super) word: &'static str,
    /// Empty in a family of one kind.
    pub(super) label: &'static str,
}

impl Kind {
    /// `None` for CHLAUTH records.
    fn object_kind(self) -> Option<ObjectKind> {
        ObjectKind::from_type_word(self.word)
    }

    pub(super) fn rule_type(self) -> Option<ChannelRuleType> {
        ChannelRuleType::from_type_word(self.word)
    }

    pub(super) fn attributes(self) -> Vec<&'static AttributeSpec> {
        match self.object_kind() {
            Some(kind) => kind.attributes(),
            None => channel_rule_attributes(self.rule_type()).collect(),
        }
    }

    /// Why an attribute has no effect, whatever its value.
    pub(super) fn no_effect(self, keyword: &str) -> Option<NoEffect> {
        match self.object_kind() {
            Some(kind) => kind.no_effect(keyword, None),
            None => channel_rule_no_effect(keyword, &AttributeValue::text("any")),
        }
    }

    /// What MQSC gives a new object: the attributes of the queue manager's default object, if that exists.
    pub(super) async fn defaults(self, visit: &Visit) -> Result<Values> {
        let name = match self.object_kind() {
            Some(kind) => kind.default_object(),
            None => return Ok(self.rule_defaults()),
        };
        let family = self.family;
        let found = family.display(visit, visit.qmgr(), name, "ALL").await?;
        let found = found.iter().find(|it| family.type_of(it) == self.word);
        Ok(found.map(Values::of).unwrap_or_default())
    }

    fn rule_defaults(self) -> Values {
        let rule = self.rule_type().and_then(|rule_type| {
            ChannelRule::from_command("*", rule_type, &Attributes::new()).ok()
        });
        let mut values = Values::default();
        for (keyword, value) in rule.iter().flat_map(ChannelRule::displayed) {
            values.set(keyword, value.as_str().unwrap_or_default());
        }
        values
    }

    /// Whether a uniform cluster gives every member an object with these values.
    pub(super) fn is_shared(self, values: &Values) -> bool {
        let Some(kind) = self.object_kind() else {
            return true;
        };
        let is_dynamic = self.word == "QLOCAL" && values.get("DEFTYPE").ends_with("DYN");
        let deciding = ["UNIFORM", "CONNAME"];
        let deciding = deciding.map(|keyword| (keyword, AttributeValue::text(values.get(keyword))));
        let definition = Action::Define {
            kind,
            name: String::new(),
            attributes: deciding.into_iter().collect(),
            like: None,
            replace: false,
        };
        !is_dynamic && !definition.defines_own_object()
    }

    /// A `DEFINE` or an `ALTER` without attributes; for a CHLAUTH record, the `SET` that corresponds to it.
    pub(super) fn change(self, name: &str, is_new: bool) -> Command {
        let verb = if is_new { "DEFINE" } else { "ALTER" };
        match self.family {
            Family::Channel => Command::new(verb, "CHANNEL", name).set("CHLTYPE", self.word),
            Family::ChannelRule => self.set_rule(name, if is_new { "ADD" } else { "REPLACE" }),
            Family::Queue | Family::Topic | Family::Subscription => {
                Command::new(verb, self.word, name)
            }
        }
    }

    pub(super) fn delete(self, name: &str) -> Command {
        match (self.family, self.rule_type()) {
            // A profile has at most one list of each type.
            (_, Some(rule_type)) if !rule_type.is_map() => self.set_rule(name, "REMOVEALL"),
            (_, Some(_)) => self.set_rule(name, "REMOVE"),
            (Family::Channel, None) => {
                let is_client = self.word == "CLNTCONN";
                let table = if is_client { "CLNTTAB" } else { "QMGRTAB" };
                Command::new("DELETE", "CHANNEL", name).set("CHLTABLE", table)
            }
            (_, None) => Command::new("DELETE", self.word, name),
        }
    }

    fn set_rule(self, profile: &str, action: &str) -> Command {
        Command::new("SET", "CHLAUTH", profile)
            .set("TYPE", self.word)
            .set("ACTION", action)
    }
}
