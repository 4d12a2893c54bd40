//! Translates between MQSC attributes and the nested JSON of the version 1 resources.

use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::mqsc::Object;

/// MQSC words and their JSON strings.
pub(super) type Words = &'static [(&'static str, &'static str)];

/// How an MQSC value is written in JSON.
#[derive(Debug, Clone, Copy)]
pub(super) enum Form {
    Text,
    Number,
    /// The MQSC words for true and for false.
    Switch(&'static str, &'static str),
    /// True for this word. It cannot be written.
    Is(&'static str),
    /// 1 for YES, otherwise 0. It cannot be written.
    Any,
    Choice(Words),
    /// A date, and the keyword of its time. It cannot be written.
    Time(&'static str),
    /// `CONNAME`, as hosts and ports. It cannot be written.
    Connections,
}

/// A JSON path, such as `storage.maximumDepth`, with its MQSC keyword.
#[derive(Debug, Clone, Copy)]
pub(super) struct Field(
    pub(super) &'static str,
    pub(super) &'static str,
    pub(super) Form,
);

impl Field {
    /// `None` if the object does not have the attribute.
    pub(super) fn read(&self, object: &Object) -> Option<Value> {
        let (_, text) = object.pairs().find(|(keyword, _)| *keyword == self.1)?;
        Some(match self.2 {
            Form::Text => text.into(),
            // The only words in place of a number are AUTO and NOLIMIT.
            Form::Number => text.parse::<i64>().unwrap_or(-1).into(),
            Form::Switch(word, _) | Form::Is(word) => (text == word).into(),
            Form::Any => u8::from(text == "YES").into(),
            Form::Choice(words) => {
                let known = words.iter().find(|(word, _)| *word == text);
                known.map_or_else(|| text.to_lowercase().into(), |(_, json)| (*json).into())
            }
            Form::Time(_) if text.is_empty() => "".into(),
            Form::Time(time) => {
                format!("{text}T{}.000Z", object.get(time).replace('.', ":")).into()
            }
            Form::Connections => {
                let addresses = text.split(',').filter(|it| !it.trim().is_empty());
                addresses.map(connection).collect()
            }
        })
    }

    /// The value for [`ferrymq_mqsc::Command::set_json`].
    pub(super) fn write(&self, value: &Value) -> Result<Value> {
        let (written, expected) = match self.2 {
            Form::Text => (value.as_str().map(Value::from), "a string".to_owned()),
            Form::Number => (value.as_u64().map(Value::from), "a whole number".to_owned()),
            Form::Switch(on, off) => (
                value.as_bool().map(|it| if it { on } else { off }.into()),
                "true or false".to_owned(),
            ),
            Form::Choice(words) => {
                let given = value.as_str().unwrap_or_default();
                let known = words.iter().find(|it| it.1.eq_ignore_ascii_case(given));
                let names: Vec<_> = words.iter().map(|(_, json)| *json).collect();
                (
                    known.map(|(word, _)| (*word).into()),
                    format!("one of {}", names.join(", ")),
                )
            }
            Form::Is(_) | Form::Any | Form::Time(_) | Form::Connections => {
                (None, "left out; change it with MQSC".to_owned())
            }
        };
        written.ok_or_else(|| Error::invalid(format!("{} must be {expected}", self.0)))
    }

    fn is_within(&self, group: &str) -> bool {
        let rest = self.0.strip_prefix(group);
        group == "*" || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

fn connection(address: &str) -> Value {
    let address = address.trim();
    let parts = address.strip_suffix(')').and_then(|it| it.split_once('('));
    match parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?))) {
        Some((host, port)) => json!({"host": host, "port": port}),
        None => json!({"host": address}),
    }
}

/// The fields that a parameter such as `attributes=general,storage.maximumDepth` names.
pub(super) fn select(table: &[Field], names: Option<&str>) -> Result<Vec<Field>> {
    let mut selected = Vec::new();
    for name in names.into_iter().flat_map(|names| names.split(',')) {
        let before = selected.len();
        selected.extend(table.iter().filter(|field| field.is_within(name.trim())));
        if selected.len() == before {
            return Err(unknown(name));
        }
    }
    Ok(selected)
}

pub(super) fn unknown(name: &str) -> Error {
    Error::invalid(format!(
        "this resource has no attribute {name:?}; the mqsc action has all attributes"
    ))
}

/// Adds the fields that the object has to `entry`.
pub(super) fn fill(entry: &mut Value, fields: &[Field], object: &Object) {
    for field in fields {
        if let Some(value) = field.read(object) {
            let path = field.0.split('.');
            *path.fold(&mut *entry, |parent, name| &mut parent[name]) = value;
        }
    }
}

/// The parameter `filter=ATTRIBUTE:OPERATOR:VALUE`.
#[derive(Debug)]
pub(super) struct Condition {
    field: Field,
    /// Whether a lower, an equal and a higher value pass.
    passes: [bool; 3],
    value: String,
}

impl Condition {
    pub(super) fn parse(text: &str, tables: &[&[Field]]) -> Result<Self> {
        let invalid = || {
            Error::invalid(
                "filter must be ATTRIBUTE:OPERATOR:VALUE, with equalTo, notEqualTo, lessThan, greaterThan, lessThanOrEqualTo or greaterThanOrEqualTo",
            )
        };
        let (name, rest) = text.split_once(':').ok_or_else(invalid)?;
        let (operator, value) = rest.split_once(':').ok_or_else(invalid)?;
        let mut fields = tables.iter().copied().flatten();
        let field = *fields
            .find(|it| it.0 == name)
            .ok_or_else(|| unknown(name))?;
        if matches!(field.2, Form::Number | Form::Any) && value.parse::<i64>().is_err() {
            return Err(Error::invalid(format!("filter: {name} needs a number")));
        }
        let passes = match operator {
            "lessThan" => [true, false, false],
            "lessThanOrEqualTo" => [true, true, false],
            "equalTo" => [false, true, false],
            "notEqualTo" => [true, false, true],
            "greaterThanOrEqualTo" => [false, true, true],
            "greaterThan" => [false, false, true],
            _ => return Err(invalid()),
        };
        let value = value.to_owned();
        Ok(Self {
            field,
            passes,
            value,
        })
    }

    pub(super) fn is_within(&self, group: &str) -> bool {
        self.field.is_within(group)
    }

    /// A final `*` in the value stands for any text.
    pub(super) fn matches(&self, object: &Object) -> bool {
        let Some(actual) = self.field.read(object) else {
            return false;
        };
        let text = actual
            .as_str()
            .map_or_else(|| actual.to_string(), str::to_owned);
        let order = match (actual.as_i64(), self.value.strip_suffix('*')) {
            (Some(number), _) => number.cmp(&self.value.parse().unwrap_or_default()),
            (None, Some(start)) if text.starts_with(start) => std::cmp::Ordering::Equal,
            (None, _) => text.cmp(&self.value),
        };
        self.passes[usize::from(order.is_ge()) + usize::from(order.is_gt())]
    }
}
