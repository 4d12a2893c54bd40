//! Finds new public structs and enums that could not gain a field or variant once they are released.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The paths of the closed types that `current` exports and `released` does not. Both are rustdoc JSON with private items.
pub(super) fn added(released: &[u8], current: &[u8]) -> Result<Vec<String>, String> {
    let parse = |json| {
        serde_json::from_slice(json)
            .map(Crate)
            .map_err(|error| error.to_string())
    };
    let (released, current) = (parse(released)?, parse(current)?);
    let (old, new) = (released.exports()?, current.exports()?);
    // A released type may get a second path.
    let kept = new.iter().filter(|(path, _)| old.contains_key(*path));
    let kept: BTreeSet<_> = kept.map(|(_, item)| item["id"].as_u64()).collect();
    let closed = new
        .into_iter()
        .filter(|(_, item)| !kept.contains(&item["id"].as_u64()) && current.is_closed(item));
    Ok(closed.map(|(path, _)| path).collect())
}

struct Crate(Value);

impl Crate {
    /// Null for an item of another crate.
    fn item(&self, id: &Value) -> &Value {
        &self.0["index"][id.to_string()]
    }

    /// The items that other crates can name, by path.
    fn exports(&self) -> Result<BTreeMap<String, &Value>, &'static str> {
        let root = self.item(&self.0["root"]);
        let name = root["name"].as_str().ok_or("it has no root module")?;
        let mut exports = BTreeMap::new();
        let mut pending = vec![(name.to_owned(), root, Vec::new())];
        while let Some((path, module, mut parents)) = pending.pop() {
            // Re-exports can form a cycle.
            if parents.contains(&&module["id"]) {
                continue;
            }
            parents.push(&module["id"]);
            let items = list(&module["inner"]["module"]["items"]).map(|id| self.item(id));
            for item in items.filter(|item| is_public(item)) {
                let (name, target) = match &item["inner"]["use"] {
                    Value::Null => (item["name"].as_str(), item),
                    glob if glob["is_glob"] == true => (None, self.item(&glob["id"])),
                    import => (import["name"].as_str(), self.item(&import["id"])),
                };
                let path = name.map_or_else(|| path.clone(), |name| format!("{path}::{name}"));
                if target["inner"]["module"].is_object() {
                    pending.push((path, target, parents.clone()));
                } else if name.is_some() {
                    exports.insert(path, target);
                }
            }
        }
        Ok(exports)
    }

    fn is_closed(&self, item: &Value) -> bool {
        let (inner, kind) = (&item["inner"], &item["inner"]["struct"]["kind"]);
        let mut fields = list(&kind["plain"]["fields"]).chain(list(&kind["tuple"]));
        (inner["struct"].is_object() || inner["enum"].is_object())
            && !list(&item["attrs"]).any(|attribute| attribute == "non_exhaustive")
            && fields.all(|id| is_public(self.item(id)))
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn is_public(item: &Value) -> bool {
    item["visibility"] == "public"
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    /// Uses the toolchain's rustdoc, so that a change of its format fails here.
    fn document(source: &str) -> Vec<u8> {
        let mut rustdoc = Command::new("rustdoc")
            .env("RUSTC_BOOTSTRAP", "1")
            .args(crate::api::RUSTDOC_FLAGS.split_whitespace())
            .args(["--edition=2024", "--crate-name=c", "-o", "-", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        write!(rustdoc.stdin.take().unwrap(), "{source}").unwrap();
        rustdoc.wait_with_output().unwrap().stdout
    }

    #[test]
    fn only_new_exported_types_that_cannot_grow_are_reported() {
        let current = document(
            "mod inner { pub struct Old; pub struct Unreachable; pub enum Enum { A } }
             mod all { pub struct Unit; }
             pub use {all::*, inner::{Enum, Old, Old as Alias}};
             pub mod m { pub struct Tuple(pub u8); pub struct Opaque(u8); pub use crate::m; }
             pub struct Plain { pub a: u8 }
             pub struct Private { pub a: u8, pub(crate) b: u8 }
             #[non_exhaustive] pub enum Open { A }",
        );
        let found = added(&document("pub struct Old;"), &current).unwrap();
        assert_eq!(found, ["c::Enum", "c::Plain", "c::Unit", "c::m::Tuple"]);
    }
}
