//! The object that a page is about, and the queue managers that a change to it reaches.

use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::{QueueName, ReasonCode};

use super::fields::{Inputs, Values};
use super::kind::{Family, Kind};
use crate::console::ui::{self, Form, Html, Tone, format};
use crate::console::visit::Visit;
use crate::error::{Error, Result};
use crate::mqsc::Object;

/// The uniform cluster of the request's queue manager, if it is in one.
#[derive(Debug)]
pub(super) struct Membership(Option<pb::UniformCluster>);

impl Membership {
    pub(super) async fn read(visit: &Visit) -> Result<Self> {
        Ok(Self(visit.client().cluster_of(visit.qmgr()).await?))
    }

    /// The label of the button that creates an object.
    pub(super) fn create_label(&self, what: &str, qmgr: &str, is_shared: bool) -> String {
        match &self.0 {
            Some(cluster) if is_shared => format!("Create {what} in cluster {}", cluster.name),
            Some(_) | None => format!("Create {what} on {qmgr}"),
        }
    }

    /// Says which members a change applies to.
    pub(super) fn notice(&self, qmgr: &str, is_shared: bool) -> Html {
        let Some(cluster) = &self.0 else {
            return Html::default();
        };
        let name = &cluster.name;
        let text = if is_shared {
            let members = format::plural(cluster.members.len() as u64, "member");
            format!("A change applies to every member of the uniform cluster {name} ({members}).")
        } else {
            format!(
                "A change applies only to {qmgr}, not to the rest of the uniform cluster {name}."
            )
        };
        ui::notice(Tone::Info, text)
    }
}

#[derive(Debug)]
pub(super) struct Subject<'a> {
    pub(super) visit: &'a Visit,
    pub(super) kind: Kind,
    pub(super) name: &'a str,
    /// `None` for a new object.
    pub(super) current: Option<Object>,
    /// Those of the object, or of the default object for a new one.
    pub(super) values: Values,
    defaults: Values,
    membership: Membership,
}

impl<'a> Subject<'a> {
    pub(super) async fn read(visit: &'a Visit, is_new: bool) -> Result<Self> {
        let family = Family::of(visit);
        let name = visit.params.raw(family.name_parameter());
        // Only a subscription's name can begin with a space.
        let name = if family == Family::Subscription {
            name.trim_end()
        } else {
            name.trim()
        };
        let current = if is_new {
            None
        } else {
            Some(find(visit, family, name).await?)
        };
        let word = current.as_ref().map(|object| family.type_of(object));
        let kind = family.kind(word.or_else(|| visit.params.get("type")))?;
        let (mut defaults, membership) =
            tokio::try_join!(kind.defaults(visit), Membership::read(visit))?;
        let mut values = current
            .as_ref()
            .map_or_else(|| defaults.clone(), Values::of);
        // `DISPLAY` shows `UNIFORM` only where it differs from this.
        defaults.set("UNIFORM", "YES");
        if is_new && kind.word == "QLOCAL" {
            values.set("DEFTYPE", "PREDEFINED");
        }
        Ok(Self {
            visit,
            kind,
            name,
            current,
            values,
            defaults,
            membership,
        })
    }

    pub(super) fn inputs(&self) -> Inputs {
        let mut omitted = Vec::new();
        if self.current.is_some() {
            omitted.extend_from_slice(self.kind.family.keys());
        }
        // On a cluster receiver it marks the channel as automatic.
        if self.membership.0.is_none() || self.kind.word == "CLUSRCVR" {
            omitted.push("UNIFORM");
        }
        Inputs::new(self.kind, &self.values, &self.defaults, &omitted)
    }

    /// Whether an application created it, so that it has no definition to alter.
    pub(super) fn is_of_application(&self) -> bool {
        self.values.get("SUBTYPE") == "API"
    }

    pub(super) fn create_label(&self, inputs: &Inputs) -> String {
        self.membership.create_label(
            self.kind.family.label(),
            self.visit.qmgr(),
            self.is_shared(inputs),
        )
    }

    /// The queue managers that have the object.
    pub(super) fn holders(&self) -> Vec<&str> {
        match &self.membership.0 {
            Some(cluster) if self.kind.is_shared(&self.values) => {
                cluster.members.iter().map(String::as_str).collect()
            }
            Some(_) | None => vec![self.visit.qmgr()],
        }
    }

    /// Whether all members of a uniform cluster would get the submitted values.
    fn is_shared(&self, inputs: &Inputs) -> bool {
        let mut values = self.values.clone();
        for keyword in ["UNIFORM", "CONNAME"] {
            if let Some(value) = inputs.changed(keyword) {
                values.set(keyword, value);
            }
        }
        let was_shared = self.current.is_some() && self.kind.is_shared(&self.values);
        was_shared || self.kind.is_shared(&values)
    }

    /// In a uniform cluster, says which members get the submitted values.
    pub(super) fn scope(&self, inputs: &Inputs) -> Html {
        let is_shared = self.is_shared(inputs);
        let exception = match self.kind.word {
            "CLNTCONN" => {
                "A client-connection channel with a connection name stays on this member."
            }
            _ if inputs.value("UNIFORM").is_empty() => "",
            _ => "With UNIFORM set to NO, the object stays on this member.",
        };
        let notice = self.membership.notice(self.visit.qmgr(), is_shared);
        let is_open = self.current.is_none() && !notice.is_empty() && !exception.is_empty();
        notice + ui::note(exception).only_if(is_open)
    }

    /// A form that acts on this object. It keeps the version that the user saw first.
    pub(super) fn form(&self) -> Form {
        let (visit, family) = (self.visit, self.kind.family);
        let form = visit.form(family.page(), visit.qmgr()).navigating();
        let Some(current) = &self.current else {
            return form.hidden([("type", self.kind.word)]);
        };
        let version = visit.params.owned("version");
        let version = version.unwrap_or_else(|| current.version().to_string());
        form.hidden(family.identity(current))
            .hidden([("version", version.as_str())])
    }

    /// Adds the attributes that identify an existing CHLAUTH record.
    pub(super) fn identified(&self, command: Command) -> Command {
        let keys = self.kind.family.keys().iter();
        keys.filter(|key| self.current.is_some() && !self.values.get(key).is_empty())
            .fold(command, |command, key| {
                command.set(key, self.values.get(key))
            })
    }
}

async fn find(visit: &Visit, family: Family, name: &str) -> Result<Object> {
    let (qmgr, params) = (visit.qmgr(), &visit.params);
    let found = family.display(visit, qmgr, name, "ALL").await?;
    let found = found.into_iter().find(|object| {
        let mut keys = family.keys().iter();
        let own = object.get(family.noun());
        (own == name || (family.noun() == "QUEUE" && QueueName::are_same(own, name)))
            && (params.get("type")).is_none_or(|word| word == family.type_of(object))
            && keys.all(|key| object.get(key) == params.raw(key))
    });
    found.ok_or_else(|| {
        Error::of(
            ReasonCode::UNKNOWN_OBJECT_NAME,
            format!("{qmgr} has no {} {name}", family.label()),
        )
    })
}
