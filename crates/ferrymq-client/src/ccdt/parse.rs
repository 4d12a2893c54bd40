//! The keys of IBM MQ's JSON format.
//!
//! A wrong type refuses the table. A well-formed entry that FerryMQ cannot honour only becomes unusable, since one table often
//! serves many applications. An unknown key is a warning, as IBM MQ's clients ignore it, unless it may stand for a security key.

use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_tls::PeerPattern;
use ferrymq_transport::Target;
use ferrymq_types::{
    ChannelName, CipherSpec, CipherSpecError, MESSAGE_LENGTH_MAX, QueueManagerName,
};

use super::json::{self, Field, Value};
use super::unknown_keys::{UnknownKey, UnknownKeys};
use super::{Affinity, CCDT_BYTES_MAX, CcdtError, Entry, Problem, binary};
use crate::Reconnect;

/// The port of a connection that names none.
pub(crate) const PORT_DEFAULT: u16 = 1414;

/// The JSON of a table in either format.
pub(super) fn document(bytes: &[u8]) -> Result<Value, CcdtError> {
    if bytes.len() as u64 > CCDT_BYTES_MAX {
        return Err(CcdtError::TooLarge);
    }
    if bytes.starts_with(binary::MAGIC) {
        return Ok(json::parse(&binary::to_json(bytes)?)?);
    }
    let text = text_file::decode(bytes, Syntax::Json).map_err(|error| Problem::new("$", error))?;
    Ok(json::parse(&text)?)
}

pub(super) fn table(document: &Value) -> Result<(Vec<Entry>, Vec<Problem>), CcdtError> {
    let unknown = UnknownKeys::default();
    let [_, channels] = Field::root(document, &unknown).members(["$schema", "channel"])?;
    let channels = channels.required()?.items()?;
    let at_root = unknown.take();
    if let Some(key) = at_root.iter().find(|key| key.is_security) {
        // It was meant for every entry.
        return Err(key.problem.clone().into());
    }
    let mut warnings = at_root.into_iter().map(ignored_key).collect();
    let mut entries = Vec::new();
    for channel in channels {
        entries.push(entry(&channel, &unknown, &mut warnings)?);
    }
    Ok((entries, warnings))
}

fn ignored_key(key: UnknownKey) -> Problem {
    Problem::new(key.problem.path, format!("ignored: {}", key.problem.text))
}

/// A host name or IP address with a port.
pub(crate) fn target(host: &str, port: u16) -> Option<Target> {
    let unchecked = Target {
        host: host.to_owned(),
        port,
    };
    unchecked.to_string().parse().ok().filter(|_| port != 0)
}

fn entry(
    field: &Field<'_>,
    unknown: &UnknownKeys,
    warnings: &mut Vec<Problem>,
) -> Result<Entry, Problem> {
    let [
        name,
        kind,
        connection,
        management,
        security,
        general,
        exits,
        compression,
        timestamps,
    ] = field.members([
        "name",
        "type",
        "clientConnection",
        "connectionManagement",
        "transmissionSecurity",
        "general",
        "exits",
        "compression",
        "timestamps",
    ])?;
    let channel =
        ChannelName::new(name.required()?.text()?).map_err(|error| name.problem(error))?;
    kind.required()?.choice(&[("clientConnection", ())])?;
    let [description, length] = general.members(["description", "maximumMessageLength"])?;
    let [altered] = timestamps.members(["altered"])?;
    description.text()?;
    altered.text()?;
    let length = length.integer(0..=MESSAGE_LENGTH_MAX.into())?;
    let entry = Entry {
        channel,
        queue_manager: String::new(),
        addresses: Vec::new(),
        weight: 0,
        affinity: Affinity::Preferred,
        cipher_spec: None,
        peer_name: None,
        default_reconnect: Reconnect::Yes,
        max_message_length: length.filter(|length| *length != 0),
        unusable: None,
    };
    let mut reader = EntryReader { entry, warnings };
    reader.connection(&connection)?;
    reader.management(&management)?;
    reader.security(&security)?;
    reader.exits(&exits)?;
    reader.compression(&compression)?;
    reader.unknown_keys(unknown.take());
    Ok(reader.entry)
}

struct EntryReader<'a> {
    entry: Entry,
    warnings: &'a mut Vec<Problem>,
}

impl EntryReader<'_> {
    fn ignored(&mut self, field: &Field<'_>, why: &str) {
        self.warnings
            .push(field.problem(format!("has no effect: {why}")));
    }

    fn unusable(&mut self, problem: Problem) {
        let (cause, channel) = (&problem.text, &self.entry.channel);
        let text = format!("the entry cannot be used: {cause} (channel {channel})");
        self.warnings.push(Problem::new(&problem.path, text));
        self.entry.unusable.get_or_insert(problem);
    }

    fn unknown_keys(&mut self, keys: Vec<UnknownKey>) {
        // A misspelled key is reported in preference to its consequences.
        let other_cause = self.entry.unusable.take();
        for key in keys {
            if key.is_security {
                self.unusable(key.problem);
            } else {
                self.warnings.push(ignored_key(key));
            }
        }
        self.entry.unusable = self.entry.unusable.take().or(other_cause);
    }

    fn connection(&mut self, field: &Field<'_>) -> Result<(), Problem> {
        let [list, name, misnamed] =
            field.members(["connection", "queueManager", "queueManagerName"])?;
        self.entry.queue_manager = name.text()?.to_owned();
        if !self.entry.queue_manager.is_empty() {
            QueueManagerName::new(&self.entry.queue_manager)
                .map_err(|error| name.problem(error))?;
        }
        // Published tables have this mistake.
        if !misnamed.text()?.is_empty() {
            self.ignored(&misnamed, "the key is called \"queueManager\"");
        }
        for address in list.items()? {
            let [host, port] = address.members(["host", "port"])?;
            let port = port.integer(1..=65_535)?.unwrap_or(PORT_DEFAULT);
            match target(host.required()?.text()?.trim_matches(['[', ']']), port) {
                Some(target) => self.entry.addresses.push(target),
                None => self.unusable(host.expected("a host name or IP address")),
            }
        }
        if list.items()?.next().is_none() {
            self.unusable(list.problem(
                r#"the entry has no address; add one, such as [{"host": "mq1", "port": 1414}]"#,
            ));
        }
        Ok(())
    }

    fn management(&mut self, field: &Field<'_>) -> Result<(), Problem> {
        let [
            weight,
            affinity,
            reconnect,
            heartbeat,
            keepalive,
            disconnect,
            sharing,
            local,
        ] = field.members([
            "clientWeight",
            "affinity",
            "defaultReconnect",
            "heartbeatInterval",
            "keepAliveInterval",
            "disconnectInterval",
            "sharingConversations",
            "localAddress",
        ])?;
        self.entry.weight = weight.integer(0..=99)?.unwrap_or(0);
        let affinity =
            affinity.choice(&[("preferred", Affinity::Preferred), ("none", Affinity::None)])?;
        self.entry.affinity = affinity.unwrap_or(Affinity::Preferred);
        let reconnect = reconnect.choice(&[
            ("yes", Reconnect::Yes),
            ("no", Reconnect::No),
            ("queueManager", Reconnect::QueueManager),
            ("qmgr", Reconnect::QueueManager),
            ("disabled", Reconnect::Disabled),
        ])?;
        self.entry.default_reconnect = reconnect.unwrap_or(Reconnect::Yes);
        for (field, why) in [
            (heartbeat, "the client has its own heartbeat timeout"),
            (keepalive, "the client has its own heartbeat timeout"),
            (disconnect, "the client keeps idle connections"),
            (sharing, "each connection has its own socket"),
        ] {
            if field.integer::<i64>(-1..=999_999_999)?.is_some() {
                self.ignored(&field, why);
            }
        }
        if local.items()?.next().is_some() {
            self.ignored(&local, "the operating system chooses the local address");
        }
        Ok(())
    }

    fn security(&mut self, field: &Field<'_>) -> Result<(), Problem> {
        let [cipher, peer, label] = field.members([
            "cipherSpecification",
            "certificatePeerName",
            "certificateLabel",
        ])?;
        let secure = !cipher.text()?.is_empty();
        if secure {
            match CipherSpec::parse(cipher.text()?) {
                Ok(spec) => self.entry.cipher_spec = Some(spec),
                Err(error @ CipherSpecError::Unsupported(_)) => {
                    let advice = "`ferrymq ccdt convert --replace-ciphers` replaces it";
                    self.unusable(cipher.problem(format!("{error} ({advice})")));
                }
                Err(error) => self.unusable(cipher.problem(error)),
            }
        }
        match PeerPattern::parse_attribute(peer.text()?) {
            Ok(Some(_)) if !secure => {
                self.unusable(peer.problem("a peer name needs TLS; set cipherSpecification"))
            }
            Ok(pattern) => self.entry.peer_name = pattern,
            Err(error) => self.unusable(peer.problem(error)),
        }
        if !label.text()?.is_empty() {
            let text = "only the Java library uses it, as the alias in its key store; other clients present the certificate in --cert or FERRYMQ_CERT";
            self.warnings.push(label.problem(text));
        }
        Ok(())
    }

    fn exits(&mut self, field: &Field<'_>) -> Result<(), Problem> {
        let [security, send, receive] = field.members(["security", "send", "receive"])?;
        for exit in send.items()?.chain(receive.items()?).chain([security]) {
            let [name, data] = exit.members(["name", "userData"])?;
            data.text()?;
            if !name.text()?.is_empty() {
                self.unusable(name.problem("exits are not supported; remove it to use this entry"));
            }
        }
        Ok(())
    }

    fn compression(&mut self, field: &Field<'_>) -> Result<(), Problem> {
        for list in field.members(["header", "message"])? {
            for method in list.items()? {
                if !method.text()?.eq_ignore_ascii_case("none") {
                    self.ignored(&method, "client connections are not compressed");
                }
            }
        }
        Ok(())
    }
}
