//! JSON reading in which every error has a path.

use std::fmt;
use std::ops::RangeInclusive;

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Serialize, Serializer};
use serde_json::Number;

use super::Problem;
use super::unknown_keys::UnknownKeys;

/// Characters of a key or value that an error repeats.
const EXCERPT_MAX: usize = 60;

fn excerpt(text: &str) -> String {
    text.chars()
        .take(EXCERPT_MAX)
        .flat_map(char::escape_debug)
        .collect()
}

/// Unlike `serde_json::Value`, it keeps duplicate keys and their order.
#[derive(Debug)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    Array(Vec<Value>),
    Object(Vec<(String, Value)>),
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => to.serialize_unit(),
            Self::Bool(value) => value.serialize(to),
            Self::Number(number) => number.serialize(to),
            Self::String(text) => text.serialize(to),
            Self::Array(items) => items.serialize(to),
            Self::Object(members) => {
                to.collect_map(members.iter().map(|(key, value)| (key, value)))
            }
        }
    }
}

impl Value {
    pub(super) fn member_mut(&mut self, key: &str) -> Option<&mut Self> {
        let Self::Object(members) = self else {
            return None;
        };
        let member = members.iter_mut().find(|member| member.0 == key)?;
        Some(&mut member.1)
    }

    fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Also `1414.0` and `"1414"`, which templates produce.
    fn as_integer(&self) -> Option<i64> {
        match self {
            Self::Number(number) => number.as_f64()?.to_string().parse().ok(),
            Self::String(text) => text.trim().parse().ok(),
            Self::Null | Self::Bool(_) | Self::Array(_) | Self::Object(_) => None,
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Value, Problem> {
    if text.trim().is_empty() {
        return Err(Problem::new("$", "the table is empty"));
    }
    let mut path = "$".to_owned();
    let mut parser = serde_json::Deserializer::from_str(text);
    let value = Tracked(&mut path).deserialize(&mut parser);
    value
        .and_then(|value| parser.end().map(|()| value))
        .map_err(|error| {
            let hint = if error.is_syntax() {
                " (JSON has no comments, trailing commas or unquoted text)"
            } else {
                ""
            };
            Problem::new(path, format!("{error}{hint}"))
        })
}

/// Builds a value. After an error, the string holds the path at which it occurred.
struct Tracked<'a>(&'a mut String);

impl<'de> DeserializeSeed<'de> for Tracked<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Tracked<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Number::from_f64(value).map_or(Value::Null, Value::Number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let (parent, mut items) = (self.0.len(), Vec::new());
        loop {
            self.0.push_str(&format!("[{}]", items.len()));
            let item = from.next_element_seed(Tracked(self.0))?;
            self.0.truncate(parent);
            match item {
                Some(item) => items.push(item),
                None => return Ok(Value::Array(items)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let (parent, mut members) = (self.0.len(), Vec::new());
        while let Some(key) = from.next_key::<String>()? {
            self.0.push('.');
            self.0.push_str(&excerpt(&key));
            members.push((key, from.next_value_seed(Tracked(self.0))?));
            self.0.truncate(parent);
        }
        Ok(Value::Object(members))
    }
}

/// A value with its path. An absent value and `null` are the same.
pub(super) struct Field<'a> {
    path: String,
    value: &'a Value,
    unknown: &'a UnknownKeys,
}

impl<'a> Field<'a> {
    pub(super) fn root(value: &'a Value, unknown: &'a UnknownKeys) -> Self {
        Self {
            path: "$".to_owned(),
            value,
            unknown,
        }
    }

    pub(super) fn problem(&self, text: impl fmt::Display) -> Problem {
        Problem::new(&self.path, text)
    }

    pub(super) fn expected(&self, wanted: &str) -> Problem {
        let found = match self.value {
            Value::Object(_) => "an object".to_owned(),
            Value::Array(_) => "an array".to_owned(),
            Value::String(text) => format!("the string \"{}\"", excerpt(text)),
            Value::Number(number) => number.to_string(),
            Value::Bool(value) => value.to_string(),
            Value::Null => "null".to_owned(),
        };
        self.problem(format!("expected {wanted}, found {found}"))
    }

    pub(super) fn required(&self) -> Result<&Self, Problem> {
        if self.value.is_null() {
            let misspelling = self.unknown.misspelling_of(&self.path);
            return Err(misspelling.unwrap_or_else(|| self.problem("this key is required")));
        }
        Ok(self)
    }

    /// These members of an object. Its other keys are added to the [`UnknownKeys`].
    pub(super) fn members<const N: usize>(
        &self,
        keys: [&'static str; N],
    ) -> Result<[Self; N], Problem> {
        let members: &[(String, Value)] = match self.value {
            Value::Null => &[],
            Value::Object(members) => members,
            _ => return Err(self.expected("an object")),
        };
        let mut fields = keys.map(|key| Self {
            path: format!("{}.{key}", self.path),
            value: &Value::Null,
            unknown: self.unknown,
        });
        let mut seen = [false; N];
        for (key, value) in members {
            match keys.iter().position(|known| known == key) {
                Some(index) if seen[index] => {
                    return Err(fields[index].problem("duplicate key; remove one of them"));
                }
                Some(index) => (seen[index], fields[index].value) = (true, value),
                None => {
                    self.unknown.add(&self.path, &excerpt(key), &keys);
                    // At the root, an unknown key may hold entries that were taken out of use.
                    if self.path != "$" {
                        self.find_security_keys(&format!("{}.{}", self.path, excerpt(key)), value);
                    }
                }
            }
        }
        Ok(fields)
    }

    /// Looks for misplaced security keys in the value of an unknown key.
    fn find_security_keys(&self, path: &str, value: &Value) {
        let Value::Object(members) = value else {
            return;
        };
        for (key, value) in members {
            self.unknown.add_if_security(path, &excerpt(key));
            self.find_security_keys(&format!("{path}.{}", excerpt(key)), value);
        }
    }

    pub(super) fn items(&self) -> Result<impl Iterator<Item = Self>, Problem> {
        let items: &[Value] = match self.value {
            Value::Null => &[],
            Value::Array(items) => items,
            _ => return Err(self.expected("an array")),
        };
        let item = |(index, value)| Self {
            path: format!("{}[{index}]", self.path),
            value,
            unknown: self.unknown,
        };
        Ok(items.iter().enumerate().map(item))
    }

    /// A string without surrounding blanks; empty if absent.
    pub(super) fn text(&self) -> Result<&'a str, Problem> {
        match self.value {
            Value::Null => Ok(""),
            Value::String(text) => Ok(text.trim()),
            _ => Err(self.expected("a string")),
        }
    }

    pub(super) fn integer<T: TryFrom<i64>>(
        &self,
        range: RangeInclusive<i64>,
    ) -> Result<Option<T>, Problem> {
        if self.value.is_null() {
            return Ok(None);
        }
        let number = self
            .value
            .as_integer()
            .filter(|number| range.contains(number));
        let number = number.and_then(|number| T::try_from(number).ok());
        number.map(Some).ok_or_else(|| {
            self.expected(&format!(
                "an integer from {} to {}",
                range.start(),
                range.end()
            ))
        })
    }

    /// One of several words, in any case.
    pub(super) fn choice<T: Copy>(&self, words: &[(&str, T)]) -> Result<Option<T>, Problem> {
        if self.value.is_null() {
            return Ok(None);
        }
        let text = self.text().unwrap_or_default();
        let found = words
            .iter()
            .find(|(word, _)| word.eq_ignore_ascii_case(text));
        found.map(|(_, value)| Some(*value)).ok_or_else(|| {
            let words: Vec<String> = words.iter().map(|(word, _)| format!("{word:?}")).collect();
            self.expected(&words.join(" or "))
        })
    }
}
