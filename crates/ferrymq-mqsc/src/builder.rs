//! Builds commands from untrusted values.

use ferrymq_objects::{flag_switched_off, flag_word, quote};
use serde_json::Value;

use crate::secrets::without_secrets;

/// Keywords without a value that have an opposite starting with NO.
const NEGATABLE: [&str; 5] = ["REPLACE", "PURGE", "SHARE", "TRIGGER", "HARDENBO"];
/// Keywords without a value and without an opposite.
const SWITCHES: [&str; 5] = ["FORCE", "ALL", "CURRENT", "SAVED", "SHORT"];

/// A keyword or a value that cannot be part of a command. Its text holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidCommand(String);

type Result<T> = core::result::Result<T, InvalidCommand>;

/// One command. Values are always quoted, so they keep their case and cannot add keywords.
#[derive(Debug, Clone)]
pub struct Command {
    text: String,
    seen: Option<u64>,
}

impl Command {
    /// A command about one object.
    #[must_use]
    pub fn new(verb: &'static str, noun: &'static str, name: &str) -> Self {
        Self::starting(verb).set(noun, name)
    }

    /// A command that starts with fixed words, such as `ALTER QMGR`.
    #[must_use]
    pub fn starting(words: &'static str) -> Self {
        Self {
            text: words.to_owned(),
            seen: None,
        }
    }

    /// A command whose verb and noun come from a request.
    ///
    /// # Errors
    /// One of them is not a single word.
    pub fn checked(verb: &str, noun: &str, name: Option<&str>) -> Result<Self> {
        let name = name
            .map(|name| format!("({})", quote(name)))
            .unwrap_or_default();
        Ok(Self {
            text: format!("{} {}{name}", keyword(verb)?, keyword(noun)?),
            seen: None,
        })
    }

    /// Adds a keyword without a value.
    #[must_use]
    pub fn flag(self, keyword: &'static str) -> Self {
        self.append(keyword)
    }

    /// Adds a keyword with a value.
    #[must_use]
    pub fn set(self, keyword: &'static str, value: &str) -> Self {
        self.set_list(keyword, [value])
    }

    /// Adds a keyword with several values.
    #[must_use]
    pub fn set_list<'a>(
        self,
        keyword: &'static str,
        values: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let values: Vec<_> = values.into_iter().map(quote).collect();
        self.append(&format!("{keyword}({})", values.join(",")))
    }

    /// Refuses the command with 9014 if the object changed after this version was read.
    #[must_use]
    pub fn unless_changed_since(self, seen: Option<u64>) -> Self {
        Self { seen, ..self }
    }

    /// Asks DISPLAY for an attribute.
    ///
    /// # Errors
    /// The name is not a single word.
    pub fn request(self, name: &str) -> Result<Self> {
        Ok(self.append(&keyword(name)?))
    }

    /// Adds a parameter in the JSON form of IBM MQ, where `"replace": "yes"` stands for REPLACE.
    ///
    /// # Errors
    /// The name is not a single word, or the value has a form that the parameter cannot have.
    pub fn set_json(self, name: &str, value: &Value) -> Result<Self> {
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

    /// The command as MQSC.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// What [`Command::unless_changed_since`] was given.
    #[must_use]
    pub const fn seen(&self) -> Option<u64> {
        self.seen
    }
}

fn keyword(word: &str) -> Result<String> {
    if word.is_empty() || !word.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        let word = without_secrets(word).0;
        return Err(InvalidCommand(format!("{word:?} is not an MQSC keyword")));
    }
    Ok(word.to_ascii_uppercase())
}

fn scalar(name: &str, value: &Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(quote(text)),
        Value::Number(number) => Ok(number.to_string()),
        Value::Bool(yes) => Ok(quote(if *yes { "YES" } else { "NO" })),
        Value::Null | Value::Array(_) | Value::Object(_) => Err(InvalidCommand(format!(
            "{name} must be a string, a number or an array of them"
        ))),
    }
}

fn is_yes(name: &str, value: &Value) -> Result<bool> {
    match scalar(name, value)?.to_ascii_uppercase().as_str() {
        "'YES'" => Ok(true),
        "'NO'" => Ok(false),
        _ => Err(InvalidCommand(format!("{name} must be \"yes\" or \"no\""))),
    }
}

fn condition(text: &str) -> Result<String> {
    let invalid = || InvalidCommand("WHERE must have the form \"CURDEPTH GT 10\"".to_owned());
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
