//! What of a command does nothing here, or is seldom meant, and what an answer says of that.

use ferrymq_objects::{
    NoEffect, ObjectKind, OperatorMessage, channel_rule_no_effect, is_placeholder,
    queue_manager_no_effect,
};
use ferrymq_types::CipherSpec;

use crate::statement::{Pattern, Statement};

/// What a setting does, from the reason in its [`NoEffect`]. The reason of one that refuses callers ends by saying so; that goes first.
#[must_use]
pub fn consequence(why: &str) -> String {
    match why.rsplit_once("; ").unwrap_or_default() {
        (cause, refusal) if refusal.ends_with("nobody while this is set") => {
            format!("ends inbound connections, and {refusal}: {cause}")
        }
        (cause, refusal) if refusal.ends_with("this object are refused") => {
            format!("refuses the connections that depend on this object: {cause}")
        }
        (cause, refusal) if refusal.starts_with("applications cannot open") => {
            format!("closes its queue to applications if it has SIGNALG or ENCALG: {cause}")
        }
        _ => format!("has no effect: {why}"),
    }
}

impl Statement {
    /// Whether all that it does is to be kept and shown.
    #[must_use]
    pub fn is_in_vain(&self) -> bool {
        matches!(self.attributes(), Some((Some(ObjectKind::Kept(kind)), _)) if kind.no_effect().is_some())
    }

    /// What of it has no effect, and why: attributes, or the noun of the whole.
    #[must_use]
    pub fn in_vain(&self) -> Vec<(&str, NoEffect)> {
        if let Self::SetChannelRule { attributes, .. } = self {
            let all = attributes.iter();
            return all
                .filter_map(|(k, v)| Some((k, channel_rule_no_effect(k, v)?)))
                .collect();
        }
        let Some((kind, attributes)) = self.attributes() else {
            return Vec::new();
        };
        if let Some(ObjectKind::Kept(kept)) = kind
            && let Some(whole) = kept.no_effect()
        {
            return vec![(kept.word(), whole)];
        }
        let no_effect = |keyword, value| match kind {
            Some(kind) => kind.no_effect(keyword, Some(value)),
            None => queue_manager_no_effect(keyword, Some(value)),
        };
        attributes
            .iter()
            .filter_map(|(k, v)| Some((k, no_effect(k, v)?)))
            .collect()
    }

    /// The lines that follow the answer once the command is done: a setting has no effect, or makes dead letters hard to tell apart.
    ///
    /// Every dump of IBM MQ defines the `SYSTEM.*` objects, so of their settings only those are named that somebody would miss.
    /// A namelist may still be named by `CLUSNL`.
    #[must_use]
    pub fn remarks(&self) -> Vec<OperatorMessage> {
        let is_system = self
            .object_name()
            .is_some_and(|it| it.starts_with("SYSTEM."));
        let missed = self
            .in_vain()
            .into_iter()
            .filter(|(what, n)| n.missed || !(is_system || *what == "NAMELIST"));
        let missed = missed.map(|(what, no_effect)| OperatorMessage {
            id: "FMQ8029W",
            text: format!("{what} {}.", consequence(no_effect.why)),
        });
        let placeholder = self.object_name().filter(|name| is_placeholder(name)).map(|name| OperatorMessage {
            id: "FMQ8029W",
            text: if name == "SYSTEM.JMS.MODEL.QUEUE" {
                format!("{name} supplies only BOTHRESH and BOQNAME, to JMS subscriptions created from now on. Other attributes and subscriptions use SYSTEM.DURABLE.MODEL.QUEUE and SYSTEM.NDURABLE.MODEL.QUEUE.")
            } else {
                format!("{name} is not used by FerryMQ: it exists so that IBM MQ scripts run unchanged.")
            },
        });
        let not_shown: &[String] = if let Self::Display(display) = self {
            &display.missing
        } else {
            &[]
        };
        let not_shown = not_shown.iter().map(|keyword| OperatorMessage {
            id: "FMQ8055W",
            text: format!("{keyword} is not shown: FerryMQ does not have it."),
        });
        let mode = self.attributes().and_then(|(_, it)| it.text("DLQMODE"));
        let shares = (mode == Some("SHARED")).then(|| OperatorMessage {
            id: "FMQ8014W",
            text: "DLQMODE(SHARED) mixes dead letters from several queues, so operators must filter them by origin. DLQMODE(INDIVIDUAL) keeps them apart.".to_owned(),
        });
        let starts_template = matches!(self, Self::StartChannel { name, .. } if name.as_str() == ObjectKind::AmqpChannel.default_object());
        let template = starts_template.then(|| OperatorMessage {
            id: "FMQ8029W",
            text: "SYSTEM.DEF.AMQP is a template that no client can use: DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) creates a channel from it.".to_owned(),
        });
        missed
            .chain(template)
            .chain(placeholder)
            .chain(not_shown)
            .chain(shares)
            .chain(self.unsupported_cipher_spec())
            .collect()
    }

    /// The remarks on a definition in a file. Those on `SYSTEM.*` objects are left out, because every export and dump defines them.
    #[must_use]
    pub fn warnings(&self) -> Vec<OperatorMessage> {
        let is_system = self
            .object_name()
            .is_some_and(|it| it.starts_with("SYSTEM."));
        if is_system || self.action().is_none() {
            return Vec::new();
        }
        self.remarks()
    }

    /// The warning for an `SSLCIPH` of IBM MQ that FerryMQ never negotiates.
    #[must_use]
    pub fn unsupported_cipher_spec(&self) -> Option<OperatorMessage> {
        let name = self
            .attributes()?
            .1
            .text("SSLCIPH")
            .filter(|name| !name.is_empty())?;
        let why = CipherSpec::parse(name).err()?;
        Some(OperatorMessage {
            id: "FMQ8200W",
            text: format!("The channel admits nobody: {why}."),
        })
    }

    /// The one object that it defines, alters or displays.
    fn object_name(&self) -> Option<&str> {
        if let Self::Define { name, .. } | Self::Alter { name, .. } = self {
            Some(name)
        } else if let Self::Display(display) = self
            && let Pattern::Exact(name) = &display.name
        {
            Some(name)
        } else {
            None
        }
    }
}
