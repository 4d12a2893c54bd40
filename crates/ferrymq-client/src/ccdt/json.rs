//! Strict JSON reading in which every error has a path.

use std::fmt;
use std::ops::RangeInclusive;

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::Problem;

/// Characters of a key or value that an error repeats.
const EXCERPT_MAX: usize = 60;

fn excerpt(text: &str) -> String {
    text.chars()
        .take(EXCERPT_MAX)
        .flat_map(char::escape_debug)
        .collect()
}

/// Parses a document. Unlike `serde_json::from_str`, it refuses duplicate keys.
pub(super) fn parse(text: &str) -> Result<Value, Problem> {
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
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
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
        let (parent, mut members) = (self.0.len(), Map::new());
        while let Some(key) = from.next_key::<String>()? {
            self.0.push('.');
            self.0.push_str(&excerpt(&key));
            if members.contains_key(&key) {
                return Err(de::Error::custom("duplicate key"));
            }
            members.insert(key, from.next_value_seed(Tracked(self.0))?);
            self.0.truncate(parent);
        }
        Ok(Value::Object(members))
    }
}

/// A value with its path. An absent value and `null` are the same.
pub(super) struct Field<'a> {
    path: String,
    value: &'a Value,
}

impl<'a> Field<'a> {
    pub(super) fn root(value: &'a Value) -> Self {
        Self {
            path: "$".to_owned(),
            value,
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
            other => other.to_string(),
        };
        self.problem(format!("expected {wanted}, found {found}"))
    }

    pub(super) fn required(&self) -> Result<&Self, Problem> {
        if self.value.is_null() {
            return Err(self.problem("this key is required"));
        }
        Ok(self)
    }

    /// The members of an object that may have no other keys.
    pub(super) fn members<const N: usize>(&self, keys: [&str; N]) -> Result<[Self; N], Problem> {
        match self.value {
            Value::Null => {}
            Value::Object(members) => {
                if let Some(unknown) = members.keys().find(|key| !keys.contains(&key.as_str())) {
                    return Err(self.unknown_key(&excerpt(unknown), &keys));
                }
            }
            _ => return Err(self.expected("an object")),
        }
        Ok(keys.map(|key| Self {
            path: format!("{}.{key}", self.path),
            value: &self.value[key],
        }))
    }

    fn unknown_key(&self, unknown: &str, keys: &[&str]) -> Problem {
        let scored = keys
            .iter()
            .map(|key| (strsim::jaro_winkler(key, unknown), key));
        let text = match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
            Some((score, key)) if score > 0.85 => format!("unknown key; did you mean \"{key}\"?"),
            _ => format!("unknown key; expected one of {}", keys.join(", ")),
        };
        Problem::new(format!("{}.{unknown}", self.path), text)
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
        let number = self.value.as_i64().filter(|number| range.contains(number));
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
