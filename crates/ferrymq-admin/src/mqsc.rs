//! Builds MQSC commands from untrusted values, and reads their reports.

use std::collections::BTreeMap;

use ferrymq_objects::{
    AttributeForm, any_channel_attribute, any_queue_attribute, flag_switched_off, flag_word,
    queue_manager_attribute,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::{ReasonCode, mqrccf};
use serde_json::Value;

use crate::error::{Error, Result};

/// Keywords without a value that have an opposite starting with NO.
const NEGATABLE: [&str; 5] = ["REPLACE", "PURGE", "SHARE", "TRIGGER", "HARDENBO"];
/// Keywords without a value and without an opposite.
const SWITCHES: [&str; 5] = ["FORCE", "ALL", "CURRENT", "SAVED", "SHORT"];
/// List attributes of objects other than queues, channels and the queue manager.
const OTHER_LISTS: [&str; 4] = ["NAMES", "AUTHLIST", "USERLIST", "ADDRLIST"];

/// One command. Values are always quoted, so they keep their case and cannot add keywords.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    text: String,
    seen: Option<u64>,
}

impl Command {
    pub(crate) fn new(verb: &'static str, noun: &'static str, name: &str) -> Self {
        Self {
            text: format!("{verb} {noun}({})", quote(name)),
            seen: None,
        }
    }

    /// A command whose verb and noun come from a request.
    pub(crate) fn checked(verb: &str, noun: &str, name: Option<&str>) -> Result<Self> {
        let name = name
            .map(|name| format!("({})", quote(name)))
            .unwrap_or_default();
        Ok(Self {
            text: format!("{} {}{name}", keyword(verb)?, keyword(noun)?),
            seen: None,
        })
    }

    pub(crate) fn flag(self, keyword: &'static str) -> Self {
        self.append(keyword)
    }

    pub(crate) fn set(self, keyword: &'static str, value: &str) -> Self {
        self.append(&format!("{keyword}({})", quote(value)))
    }

    /// Refuses the command with 9014 if the object changed after this version was read.
    pub(crate) fn unless_changed_since(self, seen: Option<u64>) -> Self {
        Self { seen, ..self }
    }

    /// Asks DISPLAY for an attribute.
    pub(crate) fn request(self, name: &str) -> Result<Self> {
        Ok(self.append(&keyword(name)?))
    }

    /// Adds a parameter in the JSON form of IBM MQ, where `"replace": "yes"` stands for REPLACE.
    pub(crate) fn set_json(self, name: &str, value: &Value) -> Result<Self> {
        let name = keyword(name)?;
        let opposite = flag_switched_off(&name).filter(|flag| NEGATABLE.contains(flag));
        let part = if let Some(flag) = opposite {
            flag_word(flag, !is_yes(&name, value)?)
        } else if NEGATABLE.contains(&name.as_str()) {
            flag_word(&name, is_yes(&name, value)?)
        } else if SWITCHES.contains(&name.as_str()) {
            if !is_yes(&name, value)? {
                return Ok(self);
            }
            name
        } else if name == "WHERE" {
            condition(value.as_str().unwrap_or_default())?
        } else {
            let items = value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice);
            let items: Vec<_> = items
                .iter()
                .map(|item| scalar(&name, item))
                .collect::<Result<_>>()?;
            format!(
                "{name}({})",
                if items.is_empty() {
                    quote("")
                } else {
                    items.join(",")
                }
            )
        };
        Ok(self.append(&part))
    }

    fn append(mut self, part: &str) -> Self {
        self.text.push(' ');
        self.text.push_str(part);
        self
    }

    pub(crate) fn into_parts(self) -> (String, Option<u64>) {
        (self.text, self.seen)
    }
}

fn quote(value: &str) -> String {
    format!("'{}'", value.replace('\'', "''"))
}

fn keyword(word: &str) -> Result<String> {
    if word.is_empty() || !word.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        let word = ferrymq_mqsc::without_secrets(word).0;
        return Err(Error::invalid(format!("{word:?} is not an MQSC keyword")));
    }
    Ok(word.to_ascii_uppercase())
}

fn scalar(name: &str, value: &Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(quote(text)),
        Value::Number(number) => Ok(number.to_string()),
        Value::Bool(yes) => Ok(quote(if *yes { "YES" } else { "NO" })),
        _ => Err(Error::invalid(format!(
            "{name} must be a string, a number or an array of them"
        ))),
    }
}

fn is_yes(name: &str, value: &Value) -> Result<bool> {
    match scalar(name, value)?.to_ascii_uppercase().as_str() {
        "'YES'" => Ok(true),
        "'NO'" => Ok(false),
        _ => Err(Error::invalid(format!("{name} must be \"yes\" or \"no\""))),
    }
}

fn condition(text: &str) -> Result<String> {
    let invalid = || Error::invalid("WHERE must have the form \"CURDEPTH GT 10\"");
    let (attribute, rest) = text.trim().split_once(' ').ok_or_else(invalid)?;
    let (operator, value) = rest.trim_start().split_once(' ').ok_or_else(invalid)?;
    let value = value.trim_start();
    let value = match value
        .strip_prefix('\'')
        .and_then(|value| value.strip_suffix('\''))
    {
        Some(quoted) => quoted.replace("''", "'"),
        None => value.to_ascii_uppercase(),
    };
    Ok(format!(
        "WHERE({} {} {})",
        keyword(attribute)?,
        keyword(operator)?,
        quote(&value)
    ))
}

pub(crate) fn means_no_match(reason: ReasonCode) -> bool {
    reason == ReasonCode::UNKNOWN_OBJECT_NAME || reason == mqrccf::CHL_STATUS_NOT_FOUND
}

pub(crate) fn succeeded(report: pb::RunMqscResponse) -> Result<pb::RunMqscResponse> {
    if report.reason == 0 {
        return Ok(report);
    }
    Err(Error::of(
        ReasonCode::new(report.reason),
        report.lines.join("\n"),
    ))
}

/// An object as DISPLAY reported it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Object {
    attributes: Vec<pb::Attribute>,
    version: u64,
}

impl Object {
    pub(crate) fn all(report: pb::RunMqscResponse) -> Vec<Self> {
        let objects = report.objects.into_iter();
        objects
            .map(|object| Self {
                attributes: object.attributes,
                version: report.seen,
            })
            .collect()
    }

    /// For [`Command::unless_changed_since`].
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// Empty if the object does not have the attribute.
    pub(crate) fn get(&self, keyword: &str) -> &str {
        self.pairs()
            .find(|(name, _)| *name == keyword)
            .map_or("", |(_, value)| value)
    }

    /// Keywords and values. NOTRIGGER appears as TRIGGER with the value NO.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.attributes.iter().map(|attribute| {
            let keyword = attribute.keyword.as_str();
            match (attribute.value.as_deref(), flag_switched_off(keyword)) {
                (Some(value), _) => (keyword, value.trim_end()),
                (None, Some(flag)) => (flag, "NO"),
                (None, None) => (keyword, "YES"),
            }
        })
    }

    /// With lower-case keys, numbers as numbers and lists as arrays.
    pub(crate) fn to_json(&self) -> BTreeMap<String, Value> {
        let entries = self
            .pairs()
            .zip(&self.attributes)
            .map(|((keyword, value), attribute)| {
                let value = match value.parse::<i64>() {
                    Ok(number) if attribute.number => number.into(),
                    _ if is_list(keyword) => {
                        value.split(',').filter(|item| !item.is_empty()).collect()
                    }
                    _ => value.into(),
                };
                (keyword.to_ascii_lowercase(), value)
            });
        entries.collect()
    }
}

fn is_list(keyword: &str) -> bool {
    let spec = any_queue_attribute(keyword)
        .or_else(|_| any_channel_attribute(keyword))
        .or_else(|_| queue_manager_attribute(keyword));
    OTHER_LISTS.contains(&keyword)
        || spec.is_ok_and(|spec| {
            matches!(
                spec.form,
                AttributeForm::List { .. } | AttributeForm::WordList(_)
            )
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_parameters_become_mqsc_and_cannot_add_keywords() {
        let cases = [
            (
                "descr",
                json!("x') PUT(DISABLED"),
                Some(" DESCR('x'') PUT(DISABLED')"),
            ),
            ("maxdepth", json!(5), Some(" MAXDEPTH(5)")),
            ("replace", json!("no"), Some(" NOREPLACE")),
            ("noshare", json!("yes"), Some(" NOSHARE")),
            ("force", json!("no"), Some("")),
            ("names", json!(["a", "b"]), Some(" NAMES('a','b')")),
            (
                "where",
                json!("descr lk 'a b*'"),
                Some(" WHERE(DESCR LK 'a b*')"),
            ),
            ("purge", json!("perhaps"), None),
            ("a) b(", json!(1), None),
            ("descr", json!({}), None),
        ];
        for (name, value, expected) in cases {
            let command = Command::new("ALTER", "QLOCAL", "q").set_json(name, &value);
            let expected = expected.map(|part| format!("ALTER QLOCAL('q'){part}"));
            assert_eq!(command.ok().map(|command| command.text), expected);
        }
    }
}
