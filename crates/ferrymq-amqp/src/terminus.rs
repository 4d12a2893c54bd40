//! Sources and targets (3.5), with the capabilities and filters by which JMS clients describe a destination.

use fe2o3_amqp_types::definitions::{self, SenderSettleMode};
use fe2o3_amqp_types::messaging::{
    DistributionMode, FilterSet, NodeProperties, Source, Target, TargetArchetype,
    TerminusDurability, TerminusExpiryPolicy,
};
use fe2o3_amqp_types::performatives::Attach;
use serde_amqp::Value;
use serde_amqp::described::Described;
use serde_amqp::descriptor::Descriptor;
use serde_amqp::primitives::{Array, Symbol};

use crate::{Address, Error, LinkId, NodeKind};

pub(crate) const SHARED_SUBSCRIPTIONS: &str = "SHARED-SUBS";
const SHARED: &str = "shared";
const GLOBAL: &str = "global";

/// The descriptors of the lifetime policies (3.5.10 to 3.5.13).
const LIFETIME_POLICIES: [(u64, &str); 4] = [
    (0x2b, "amqp:delete-on-close:list"),
    (0x2c, "amqp:delete-on-no-links:list"),
    (0x2d, "amqp:delete-on-no-messages:list"),
    (0x2e, "amqp:delete-on-no-links-or-messages:list"),
];

/// A filter of the Apache registry. Clients choose the key freely; `key` is the one that Qpid JMS uses.
struct Filter {
    code: u64,
    name: &'static str,
    key: &'static str,
}

const SELECTOR: Filter = Filter {
    code: 0x0000_468C_0000_0004,
    name: "apache.org:selector-filter:string",
    key: "jms-selector",
};

const NO_LOCAL: Filter = Filter {
    code: 0x0000_468C_0000_0003,
    name: "apache.org:no-local-filter:list",
    key: "no-local",
};

impl Filter {
    /// The first filter of this type: its key and itself.
    fn find<'a>(
        &self,
        filters: Option<&'a FilterSet>,
    ) -> Option<(&'a Symbol, &'a Described<Value>)> {
        filters?.iter().find_map(|(key, value)| {
            let Value::Described(described) = value else {
                return None;
            };
            is_described_as(described, (self.code, self.name)).then_some((key, &**described))
        })
    }

    /// The entry that says that it is applied, under the key and descriptor that the peer used.
    fn applied(&self, requested: Option<&FilterSet>, value: Value) -> (Symbol, Value) {
        let (key, descriptor) = match self.find(requested) {
            Some((key, described)) => (key.clone(), described.descriptor.clone()),
            None => (self.key.into(), Descriptor::Code(self.code)),
        };
        let described = Described { descriptor, value };
        (key, Value::Described(Box::new(described)))
    }
}

/// The peer's part in a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It sends messages.
    Producer,
    /// It receives messages.
    Consumer,
    /// It is a consumer that names no source: it asks for the durable subscription of the link's name.
    /// JMS unsubscribes by closing such a link.
    Lookup,
}

/// A link that the peer wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachRequest {
    /// Its id from now on.
    pub link: LinkId,
    /// Its name.
    pub name: String,
    /// What the peer does with it.
    pub role: Role,
    /// Our end of it. A lookup has only `is_shared` and `is_global`.
    pub terminus: Terminus,
    /// A consumer takes messages at most once: no [`Event::Settled`](crate::Event::Settled) follows them.
    pub is_presettled: bool,
    /// Its session has a coordinator link, as a transacted JMS session has.
    pub is_transacted: bool,
    /// Bytes of the longest encoded message that the peer accepts.
    pub message_size_max: Option<u64>,
}

/// Our end of a link: where a producer's messages go, or where a consumer's come from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Terminus {
    /// The address. A producer that has none and is not dynamic names a destination in each message.
    pub address: Option<String>,
    /// What the peer takes it for.
    pub kind: Option<NodeKind>,
    /// The owner is to create a temporary destination, and to answer with its address.
    pub is_dynamic: bool,
    /// The subscription outlives the link.
    pub is_durable: bool,
    /// Several links may use the subscription.
    pub is_shared: bool,
    /// The subscription's name does not depend on the container id.
    pub is_global: bool,
    /// Messages stay on the queue.
    pub is_browser: bool,
    /// The message selector.
    pub selector: Option<String>,
    /// Publications of the same connection are left out.
    pub no_local: bool,
}

impl AttachRequest {
    /// The name of a durable or shared subscription. Links that share one differ in a suffix after `|`.
    #[must_use]
    pub fn subscription_name(&self) -> &str {
        match self.name.split_once('|') {
            Some((name, _)) if self.terminus.is_shared || self.terminus.is_global => name,
            _ => &self.name,
        }
    }

    /// The error refuses the link.
    pub(crate) fn from_wire(
        link: LinkId,
        attach: &Attach,
        is_transacted: bool,
    ) -> Result<Self, Error> {
        if attach.incomplete_unsettled {
            let text = "links cannot be resumed; attach without unsettled deliveries";
            return Err(Error::new("amqp:not-implemented", text));
        }
        let (role, terminus) = match (&attach.role, &attach.source, attach.target.as_deref()) {
            (definitions::Role::Sender, _, Some(TargetArchetype::Target(target))) => {
                check_node_properties(target.dynamic_node_properties.as_ref())?;
                let terminus = Terminus {
                    address: target.address.clone().filter(|it| !it.is_empty()),
                    is_dynamic: target.dynamic,
                    ..Terminus::with_capabilities(target.capabilities.as_ref())
                };
                (Role::Producer, terminus)
            }
            (definitions::Role::Sender, ..) => (Role::Producer, Terminus::default()),
            (definitions::Role::Receiver, Some(source), _) => {
                (Role::Consumer, Terminus::from_source(source)?)
            }
            (definitions::Role::Receiver, None, _) => {
                let capabilities = attach.desired_capabilities.as_ref();
                (Role::Lookup, Terminus::with_capabilities(capabilities))
            }
        };
        Ok(Self {
            link,
            name: attach.name.clone(),
            role,
            terminus,
            is_presettled: attach.snd_settle_mode == SenderSettleMode::Settled,
            is_transacted,
            message_size_max: attach.max_message_size.filter(|size| *size > 0),
        })
    }
}

impl Terminus {
    /// What its address and kind name.
    #[must_use]
    pub fn destination(&self) -> Option<Address> {
        Some(Address::parse(self.address.as_ref()?, self.kind))
    }

    fn with_capabilities(capabilities: Option<&Array<Symbol>>) -> Self {
        let mut kinds = NodeKind::ALL.into_iter();
        Self {
            kind: kinds.rfind(|kind| has(capabilities, kind.capability())),
            is_shared: has(capabilities, SHARED),
            is_global: has(capabilities, GLOBAL),
            ..Self::default()
        }
    }

    fn from_source(source: &Source) -> Result<Self, Error> {
        check_node_properties(source.dynamic_node_properties.as_ref())?;
        let filters = source.filter.as_ref();
        let selector = match SELECTOR.find(filters).map(|(_, filter)| &filter.value) {
            Some(Value::String(text)) => Some(text.clone()).filter(|it| !it.trim().is_empty()),
            // Leaving it out would deliver messages that the consumer did not ask for.
            Some(_) => {
                return Err(Error::new(
                    "amqp:invalid-field",
                    "the selector is not a string",
                ));
            }
            None => None,
        };
        let mut terminus = Self {
            address: source.address.clone().filter(|it| !it.is_empty()),
            is_dynamic: source.dynamic,
            is_durable: source.durable != TerminusDurability::None
                && source.expiry_policy == TerminusExpiryPolicy::Never,
            selector,
            no_local: NO_LOCAL.find(filters).is_some(),
            ..Self::with_capabilities(source.capabilities.as_ref())
        };
        // Qpid JMS asks for copies from topics too.
        terminus.is_browser = matches!(source.distribution_mode, Some(DistributionMode::Copy))
            && !terminus.destination().is_some_and(|it| it.kind.is_topic());
        Ok(terminus)
    }

    /// The source of our `attach`. It has only the filters that are applied (3.5.3).
    pub(crate) fn into_source(self, requested: Source) -> Source {
        let filters = requested.filter.as_ref();
        let capabilities = self.capabilities();
        let is_topic = self.destination().is_some_and(|it| it.kind.is_topic());
        let mode = if self.is_browser || is_topic {
            DistributionMode::Copy
        } else {
            DistributionMode::Move
        };
        let selector = self.selector.map(|it| SELECTOR.applied(filters, it.into()));
        let no_local = self
            .no_local
            .then(|| NO_LOCAL.applied(filters, Value::List(Vec::new())));
        let filter: FilterSet = selector.into_iter().chain(no_local).collect();
        let (durable, expiry_policy) = if self.is_durable {
            (
                TerminusDurability::Configuration,
                TerminusExpiryPolicy::Never,
            )
        } else {
            (TerminusDurability::None, TerminusExpiryPolicy::LinkDetach)
        };
        Source {
            address: self.address,
            durable,
            expiry_policy,
            filter: (!filter.is_empty()).then_some(filter),
            timeout: 0,
            distribution_mode: Some(mode),
            dynamic_node_properties: None,
            capabilities,
            ..requested
        }
    }

    /// The target of our `attach`.
    pub(crate) fn into_target(self) -> Target {
        Target {
            capabilities: self.capabilities(),
            address: self.address,
            dynamic: self.is_dynamic,
            ..Target::default()
        }
    }

    fn capabilities(&self) -> Option<Array<Symbol>> {
        let names = [
            self.kind.map(NodeKind::capability),
            self.is_shared.then_some(SHARED),
            self.is_global.then_some(GLOBAL),
        ];
        let symbols: Vec<Symbol> = names.into_iter().flatten().map(Symbol::from).collect();
        (!symbols.is_empty()).then_some(Array(symbols))
    }
}

fn is_described_as(value: &Described<Value>, (code, name): (u64, &str)) -> bool {
    match &value.descriptor {
        Descriptor::Code(own) => *own == code,
        Descriptor::Name(own) => own.as_str() == name,
    }
}

/// Checks the types of the properties that the standard defines (3.5.9).
fn check_node_properties(properties: Option<&NodeProperties>) -> Result<(), Error> {
    let get = |name| properties?.get(name).filter(|it| **it != Value::Null);
    let is_policy = |value: &Value| {
        matches!(value, Value::Described(it) if matches!(it.value, Value::List(_))
            && LIFETIME_POLICIES.into_iter().any(|policy| is_described_as(it, policy)))
    };
    let is_symbol = |value: &Value| matches!(value, Value::Symbol(_));
    let are_symbols = |value: &Value| {
        is_symbol(value) || matches!(value, Value::Array(all) if all.iter().all(is_symbol))
    };
    let text = if !get("lifetime-policy").is_none_or(is_policy) {
        "lifetime-policy is not a lifetime policy; send delete-on-close, or omit it"
    } else if !get("supported-dist-modes").is_none_or(are_symbols) {
        "supported-dist-modes is not a symbol or an array of symbols"
    } else {
        return Ok(());
    };
    Err(Error::new("amqp:invalid-field", text))
}

/// Bytes of the selector of a link.
pub(crate) fn selector_length(attach: &Attach) -> usize {
    let filters = attach.source.as_ref().and_then(|it| it.filter.as_ref());
    match SELECTOR.find(filters).map(|(_, filter)| &filter.value) {
        Some(Value::String(text)) => text.len(),
        Some(_) | None => 0,
    }
}

pub(crate) fn has(capabilities: Option<&Array<Symbol>>, name: &str) -> bool {
    capabilities.is_some_and(|all| all.iter().any(|symbol| symbol.as_str() == name))
}
