//! Parses JSON request bodies within limits.
//!
//! A parsed value takes up to a hundred times its length, and an error message repeats the text that it is about. So a first pass,
//! which builds nothing, stops at the first value that is beyond a limit or that no request can have.

use std::fmt;

use ferrymq_mqsc::COMMAND_LENGTH_MAX;
use ferrymq_types::PROPERTIES_MAX;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Visitor};

use crate::error::{Error, Result};

/// The most values of one request. A message with all its properties needs the most.
const VALUES_MAX: usize = 2 * PROPERTIES_MAX;
/// The most bytes of a request's names and strings, apart from a message body.
const TEXT_BYTES_MAX: usize = 2 * COMMAND_LENGTH_MAX;
/// The top-level field that holds a message body.
const MESSAGE_BODY: &str = "body";

/// Parses a JSON body whatever its `Content-Type`, which scripts often leave at curl's default.
pub(super) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let check = Check {
        used: &mut Used::default(),
        place: Place::Root,
    };
    let checked = check.deserialize(&mut serde_json::Deserializer::from_slice(body));
    let parsed = checked.and_then(|_| serde_json::from_slice(body));
    parsed.map_err(|error| {
        Error::invalid(format!(
            "the request body is not the expected UTF-8 JSON: {:.300}",
            ferrymq_mqsc::without_secrets(&error.to_string()).0
        ))
    })
}

#[derive(Default)]
struct Used {
    values: usize,
    text_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Root,
    Key,
    Member,
    MessageBody,
    Item,
}

/// Checks one key or value. Its result tells whether that is the string [`MESSAGE_BODY`].
struct Check<'a> {
    used: &'a mut Used,
    place: Place,
}

impl Check<'_> {
    fn inner(&mut self, place: Place) -> Check<'_> {
        Check {
            used: self.used,
            place,
        }
    }

    fn allow_container<E: de::Error>(&self) -> Result<(), E> {
        match self.place {
            Place::Item => Err(E::custom("no field takes an array of arrays or objects")),
            Place::Root | Place::Key | Place::Member | Place::MessageBody => Ok(()),
        }
    }
}

impl<'de> DeserializeSeed<'de> for Check<'_> {
    type Value = bool;

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Result<bool, D::Error> {
        self.used.values += usize::from(self.place != Place::Key);
        if self.used.values > VALUES_MAX {
            let text = format!("it has more than {VALUES_MAX} values");
            return Err(de::Error::custom(text));
        }
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Check<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_bool<E>(self, _: bool) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_i64<E>(self, _: i64) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_u64<E>(self, _: u64) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_f64<E>(self, _: f64) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<bool, E> {
        if self.place != Place::MessageBody {
            self.used.text_bytes += text.len();
        }
        if self.used.text_bytes > TEXT_BYTES_MAX {
            return Err(E::custom(format!(
                "apart from a message body, its names and strings have more than {TEXT_BYTES_MAX} bytes"
            )));
        }
        Ok(text == MESSAGE_BODY)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(mut self, mut items: A) -> Result<bool, A::Error> {
        self.allow_container()?;
        while items.next_element_seed(self.inner(Place::Item))?.is_some() {}
        Ok(false)
    }

    fn visit_map<A: de::MapAccess<'de>>(mut self, mut members: A) -> Result<bool, A::Error> {
        self.allow_container()?;
        while let Some(is_body) = members.next_key_seed(self.inner(Place::Key))? {
            let place = if is_body && self.place == Place::Root {
                Place::MessageBody
            } else {
                Place::Member
            };
            members.next_value_seed(self.inner(place))?;
        }
        Ok(false)
    }
}
