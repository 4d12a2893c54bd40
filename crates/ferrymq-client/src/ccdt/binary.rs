//! Translates IBM MQ's binary table (`AMQCLCHL.TAB`) to the JSON format, whose rules then apply.
//!
//! The file is `AMQR`, records, and a zero integer. A record is a header, a channel definition (MQCD), a trailer, the exit lists and
//! the peer name. IBM documents only the MQCD; the rest is known from the Perl module `MQSeries::Config::ChannelTable`. The lengths
//! must therefore add up exactly: unexplained bytes could be a peer name or an exit.
//!
//! `clients/ccdt-binary-vectors.json` specifies this for all clients.

use ferrymq_types::{ChannelName, MESSAGE_LENGTH_MAX, QueueManagerName};
use serde_json::{Value, json};

use super::{CCDT_BYTES_MAX, CcdtError, PORT_DEFAULT, Problem};

/// The first bytes of a binary table.
pub(super) const MAGIC: &[u8] = b"AMQR";

const HEADER_BYTES: usize = 20;
const TRAILER_BYTES: usize = 132;
/// IBM MQ allows 999 characters in each of the six lists.
const EXIT_LISTS_BYTES_MAX: usize = 65_535;
/// The length of the MQCD in versions 4 to 12, with pointers of four bytes.
const MQCD_BYTES: [usize; 9] = [1540, 1552, 1648, 1748, 1840, 1864, 1876, 1940, 1944];
/// Shorter definitions, before version 6, have no exit lists and at most a short trailer.
const MQCD_WITH_LISTS_BYTES_MIN: usize = 1648;
const SHORT_TRAILER_BYTES: usize = 20;
const CLNTCONN: usize = 6;
const TCP: usize = 2;
const HEARTBEAT_DEFAULT: usize = 300;

pub(super) fn to_json(file: &[u8]) -> Result<String, CcdtError> {
    let (mut offset, mut number) = (MAGIC.len(), 1);
    let mut entries = String::new();
    loop {
        let rest = &file[offset..];
        if number > 1 && rest.len() >= 4 && rest.iter().all(|byte| *byte == 0) {
            return Ok(format!(r#"{{"channel":[{entries}]}}"#));
        }
        let (length, entry) = record(rest).map_err(|cause| {
            let name = decode(field(rest, HEADER_BYTES, 20));
            let name = ChannelName::new(&name).map_or(String::new(), |name| format!(" ({name})"));
            Problem::new(
                format!("binary entry {number}{name} at byte {offset}"),
                format!("{cause}; copy the table again in binary mode, or list its channels with IBM's `runmqsc -n`, \
                     define them here, and run `ferrymq ccdt export`"),
            )
        })?;
        if let Some(entry) = entry {
            if !entries.is_empty() {
                entries.push(',');
            }
            entries.push_str(&entry.to_string());
        }
        if entries.len() as u64 > CCDT_BYTES_MAX {
            return Err(CcdtError::TooLarge);
        }
        offset += length;
        number += 1;
    }
}

/// The length of the first record, and its entry unless it is deleted or has no `CONNAME`.
fn record(rest: &[u8]) -> Result<(usize, Option<Value>), String> {
    if integer(rest, 0) == Some(0) && rest.iter().any(|byte| *byte != 0) {
        return Err("data follows the end of the table".to_owned());
    }
    if matches!(field(rest, HEADER_BYTES + 20, 4), [0, 0, 0, 4..=12]) {
        return Err("its integers are big-endian, which is not supported".to_owned());
    }
    let (Some(length), Some(used)) = (integer(rest, 0), integer(rest, 4)) else {
        return Err("the file is cut short".to_owned());
    };
    let record = rest.get(..length).ok_or_else(|| {
        format!(
            "the file is cut short: it has {} of the entry's {length} bytes",
            rest.len()
        )
    })?;
    let content = record
        .get(HEADER_BYTES..)
        .and_then(|space| space.get(..used));
    match content {
        None => Err(format!(
            "its {length} bytes cannot hold a header and {used} bytes of content"
        )),
        Some([]) => Ok((length, None)),
        Some(content) => Ok((length, Definition::split(content)?.entry()?)),
    }
}

/// The parts of a record's content. The length of the MQCD decides which fields it has, so a wrong version hides none.
struct Definition<'a> {
    mqcd: &'a [u8],
    exit_lists: &'a [u8],
    peer_name: &'a [u8],
}

impl<'a> Definition<'a> {
    fn split(content: &'a [u8]) -> Result<Self, String> {
        let version = integer(content, 20).unwrap_or(0);
        let least = version
            .checked_sub(4)
            .and_then(|index| MQCD_BYTES.get(index));
        let least =
            *least.ok_or_else(|| format!("MQCD version {version} is not one of 4 to 12"))?;
        let length = integer(content, 1492).unwrap_or(0);
        if !(least..=content.len()).contains(&length) {
            return Err(format!(
                "an MQCD of {length} bytes does not fit version {version} and {} bytes of content",
                content.len()
            ));
        }
        let (mqcd, rest) = content.split_at(length);
        let (trailer, lists) = if length < MQCD_WITH_LISTS_BYTES_MIN {
            (rest.len().min(SHORT_TRAILER_BYTES), 0)
        } else {
            (TRAILER_BYTES, integer(rest, 8).unwrap_or(0))
        };
        let peer = integer(mqcd, 1684).unwrap_or(0);
        let sum: u64 = [length, trailer, lists, peer]
            .iter()
            .map(|part| *part as u64)
            .sum();
        if sum != content.len() as u64 {
            return Err(format!(
                "the definition, exits and SSLPEER add up to {sum} bytes, but the content has {}",
                content.len()
            ));
        }
        let (exit_lists, peer_name) = rest[trailer..].split_at(lists);
        Ok(Self {
            mqcd,
            exit_lists,
            peer_name,
        })
    }

    fn entry(&self) -> Result<Option<Value>, String> {
        if integer(self.mqcd, 24) != Some(CLNTCONN) {
            return Err("CHLTYPE is not CLNTCONN".to_owned());
        }
        let addresses = self.text("CONNAME", 1024, 264)?;
        if addresses.is_empty() {
            return Ok(None);
        }
        let name = self.text("CHANNEL", 0, 20)?;
        if ChannelName::new(&name).is_err() {
            return Err("CHANNEL is not a valid name".to_owned());
        }
        let queue_manager = self.text("QMNAME", 96, 48)?;
        if !queue_manager.is_empty() && QueueManagerName::new(&queue_manager).is_err() {
            return Err("QMNAME is not a valid name".to_owned());
        }
        let connections: Vec<Value> = if integer(self.mqcd, 28) == Some(TCP) {
            let items = addresses.split(',').map(str::trim);
            items
                .filter(|item| !item.is_empty())
                .map(connection)
                .collect()
        } else {
            // JSON has no transport type. An invalid host keeps the entry unusable.
            vec![json!({"host": format!("TRPTYPE is not TCP: {addresses}")})]
        };
        let mut entry = json!({
            "name": name,
            "type": "clientConnection",
            "clientConnection": {"connection": connections, "queueManager": queue_manager},
        });
        for (section, key, value) in self.settings()? {
            if !value.is_null() && value != "" {
                entry[section][key] = value;
            }
        }
        for (kind, exits) in self.exits()? {
            entry["exits"][kind] = exits;
        }
        Ok(Some(entry))
    }

    /// The JSON section, key and value of each optional setting.
    fn settings(&self) -> Result<[(&'static str, &'static str, Value); 9], String> {
        let length = self.number("MAXMSGL", 844, MESSAGE_LENGTH_MAX as usize)?;
        // It has no effect, and the default deserves no warning.
        let heartbeat = self
            .number("HBINT", 1480, 999_999)?
            .filter(|seconds| *seconds != HEARTBEAT_DEFAULT);
        let weight = self.number("CLNTWGHT", 1856, 99)?;
        let affinity = self.choice("AFFINITY", 1860, &["none", "preferred"])?;
        let reconnect =
            self.choice("DEFRECON", 1872, &["no", "yes", "queueManager", "disabled"])?;
        let cipher = self.text("SSLCIPH", 1648, 32)?;
        let label = self.text("CERTLABL", 1876, 64)?;
        let peer = printable("SSLPEER", self.peer_name)?;
        if peer.is_empty() && self.peer_name.contains(&0) {
            return Err("SSLPEER has a length but no text".to_owned());
        }
        let description = decode(field(self.mqcd, 32, 64));
        Ok([
            ("general", "description", json!(description)),
            ("general", "maximumMessageLength", json!(length)),
            (
                "connectionManagement",
                "heartbeatInterval",
                json!(heartbeat),
            ),
            ("connectionManagement", "clientWeight", json!(weight)),
            ("connectionManagement", "affinity", json!(affinity)),
            ("connectionManagement", "defaultReconnect", json!(reconnect)),
            ("transmissionSecurity", "cipherSpecification", json!(cipher)),
            ("transmissionSecurity", "certificateLabel", json!(label)),
            ("transmissionSecurity", "certificatePeerName", json!(peer)),
        ])
    }

    /// The members of `exits`. JSON has no `message` there, but any unknown key makes the entry unusable too.
    fn exits(&self) -> Result<Vec<(&'static str, Value)>, String> {
        let lists: Vec<&[u8]> = match self.exit_lists {
            [] => vec![self.exit_lists; 7],
            bytes => bytes.splitn(7, |byte| *byte == 1).collect(),
        };
        if lists.len() != 7 || !lists[6].is_empty() || self.exit_lists.len() > EXIT_LISTS_BYTES_MAX
        {
            return Err("the exit lists are malformed".to_owned());
        }
        let mut members = Vec::new();
        if let Some(security) = exit(field(self.mqcd, 328, 128), field(self.mqcd, 856, 32))? {
            members.push(("security", security));
        }
        for (index, kind) in ["message", "send", "receive"].into_iter().enumerate() {
            let mut data = lists[2 * index + 1].split(|byte| *byte == 2);
            let mut exits: Vec<Value> = Vec::new();
            for name in lists[2 * index].split(|byte| *byte == 2) {
                exits.extend(exit(name, data.next().unwrap_or_default())?);
            }
            // The MQCD has room for one exit of each kind, which the list may repeat.
            let name = field(self.mqcd, 456 + 128 * index, 128);
            if let Some(single) = exit(name, field(self.mqcd, 888 + 32 * index, 32))?
                && !exits.contains(&single)
            {
                exits.insert(0, single);
            }
            let count = integer(self.mqcd, 1504 + 4 * index).unwrap_or(0);
            if count > exits.len() {
                return Err(format!(
                    "it names {} of its {count} {kind} exits",
                    exits.len()
                ));
            }
            if !exits.is_empty() {
                members.push((kind, Value::Array(exits)));
            }
        }
        Ok(members)
    }

    fn text(&self, keyword: &str, offset: usize, length: usize) -> Result<String, String> {
        printable(keyword, field(self.mqcd, offset, length))
    }

    fn number(&self, keyword: &str, offset: usize, max: usize) -> Result<Option<usize>, String> {
        match integer(self.mqcd, offset) {
            Some(number) if number > max => Err(format!("{keyword} is {number}, not 0 to {max}")),
            number => Ok(number),
        }
    }

    fn choice(
        &self,
        keyword: &str,
        offset: usize,
        words: &[&'static str],
    ) -> Result<Option<&'static str>, String> {
        let index = self.number(keyword, offset, words.len() - 1)?;
        Ok(index.map(|index| words[index]))
    }
}

fn exit(name: &[u8], data: &[u8]) -> Result<Option<Value>, String> {
    let name = printable("an exit name", name)?;
    Ok((!name.is_empty()).then(|| json!({"name": name, "userData": decode(data)})))
}

/// One `host` or `host(port)`. Any other text becomes an invalid host, which makes the entry unusable.
fn connection(item: &str) -> Value {
    let with_port = || {
        let (host, port) = item.strip_suffix(')')?.split_once('(')?;
        let port = port.trim().parse::<u16>().ok().filter(|port| *port != 0)?;
        Some((host.trim(), port))
    };
    let (host, port) = with_port().unwrap_or((item, PORT_DEFAULT));
    json!({"host": host, "port": port})
}

/// Empty if `bytes` end before the field does.
fn field(bytes: &[u8], offset: usize, length: usize) -> &[u8] {
    bytes.get(offset..offset + length).unwrap_or_default()
}

fn integer(bytes: &[u8], offset: usize) -> Option<usize> {
    Some(u32::from_le_bytes(field(bytes, offset, 4).try_into().ok()?) as usize)
}

/// A text without its padding. The file names no character set: this reads UTF-8, or else ISO 8859-1.
fn decode(bytes: &[u8]) -> String {
    let text: String = match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    };
    text.trim_end_matches([' ', '\0'])
        .trim_start_matches(' ')
        .to_owned()
}

fn printable(keyword: &str, bytes: &[u8]) -> Result<String, String> {
    let text = decode(bytes);
    if text.contains(char::is_control) {
        return Err(format!("{keyword} contains a control character"));
    }
    Ok(text)
}
