//! Refuses `null` in a selection. A script sends it for an unset variable, and ignoring it would select every message.

use serde_json::Value;

use crate::error::{Error, Result};
use crate::rest::parse_json;

/// The fields of a request that decide which messages it affects.
const SELECTING: [&str; 2] = ["filter", "limit"];

/// Checks the body of any request. The handler reports one that is not JSON.
pub(super) fn check(path: &str, body: &[u8]) -> Result<()> {
    // Only an action, such as `Q:purge`, has a selection in its body.
    if !path.contains(':') {
        return Ok(());
    }
    let found = match parse_json::<Value>(body) {
        Ok(Value::Object(fields)) => SELECTING
            .iter()
            .find_map(|name| find(name, fields.get(*name)?)),
        Ok(list @ Value::Array(_)) => find("body", &list),
        _ => None,
    };
    found.map_or(Ok(()), |name| {
        Err(Error::invalid(format!(
            "{name:.100} is null; give it a value, or leave it out to select regardless of it. Nothing was changed."
        )))
    })
}

/// The path of the first `null`.
fn find(path: &str, value: &Value) -> Option<String> {
    match value {
        Value::Null => Some(path.to_owned()),
        Value::Array(items) => items.iter().find_map(|item| find(path, item)),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(name, value)| find(&format!("{path}.{name}"), value)),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
