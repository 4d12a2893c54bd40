//! Keys that the format does not have, and what to write instead. `clients/ccdt-vectors.json` specifies this for all clients.

use std::cell::RefCell;
use std::collections::HashMap;

use super::Problem;

/// The keys whose loss would weaken a connection, and the place of each.
const SECURITY_KEYS: [(&str, &str); 4] = [
    ("transmissionSecurity", "directly in the entry"),
    ("cipherSpecification", "in transmissionSecurity"),
    ("certificatePeerName", "in transmissionSecurity"),
    ("exits", "directly in the entry"),
];

const MQSC_SECURITY_KEYS: [(&str, &str); 2] = [
    ("sslciph", "cipherSpecification"),
    ("sslpeer", "certificatePeerName"),
];

/// The least [`similarity`] of a misspelling.
const NEAR_MISS_RATIO: f64 = 0.75;

/// A key of at least this many characters counts as an abbreviation of the keys that contain it.
const ABBREVIATION_LENGTH_MIN: usize = 6;

/// A key that the format does not have.
pub(super) struct UnknownKey {
    pub(super) problem: Problem,
    /// Whether it may stand for a security setting.
    pub(super) is_security: bool,
    /// The paths of the keys that it resembles.
    meant: Vec<String>,
}

/// The unknown keys of a document, collected while it is read.
#[derive(Default)]
pub(super) struct UnknownKeys {
    found: RefCell<Vec<UnknownKey>>,
    /// Cached, since a generated table repeats a key in every entry.
    advice: RefCell<HashMap<(String, Vec<&'static str>), Advice>>,
}

impl UnknownKeys {
    /// `known` are the keys that the object at the path `parent` may have.
    pub(super) fn add(&self, parent: &str, key: &str, known: &[&'static str]) {
        let mut cache = self.advice.borrow_mut();
        let advice = cache
            .entry((key.to_lowercase(), known.to_vec()))
            .or_insert_with_key(|(key, known)| advice(key, known));
        let path = |key: &str| format!("{parent}.{key}");
        self.found.borrow_mut().push(UnknownKey {
            problem: Problem::new(path(key), &advice.text),
            // Any key below `exits` may stand for an exit that the channel relies on.
            is_security: advice.is_security || parent.contains(".exits"),
            meant: advice.meant.iter().copied().map(path).collect(),
        });
    }

    /// Adds a key of an unknown object, if it may stand for a security setting.
    pub(super) fn add_if_security(&self, parent: &str, key: &str) {
        if advice(&key.to_lowercase(), &[]).is_security {
            self.add(parent, key, &[]);
        }
    }

    /// The keys found since the last call.
    pub(super) fn take(&self) -> Vec<UnknownKey> {
        self.found.take()
    }

    /// An unknown key that resembles the one at `path`.
    pub(super) fn misspelling_of(&self, path: &str) -> Option<Problem> {
        let found = self.found.borrow();
        let key = found
            .iter()
            .find(|key| key.meant.iter().any(|meant| meant == path))?;
        Some(key.problem.clone())
    }
}

struct Advice {
    text: String,
    meant: Vec<&'static str>,
    is_security: bool,
}

fn advice(key: &str, known: &[&'static str]) -> Advice {
    let meant = resembled(key, known);
    let security = meant
        .iter()
        .find_map(|name| SECURITY_KEYS.iter().find(|(key, _)| key == name));
    let text = match security {
        Some((name, place)) if !known.contains(name) => format!("{name} belongs {place}"),
        _ if meant.is_empty() => format!("expected {}", known.join(" or ")),
        _ => format!("expected {}", meant.join(" or ")),
    };
    Advice {
        text: format!("unknown key; {text}"),
        is_security: security.is_some(),
        meant,
    }
}

/// The key most similar to a lower-case `key`, or else those that it abbreviates.
fn resembled(key: &str, known: &[&'static str]) -> Vec<&'static str> {
    let security = SECURITY_KEYS.iter().map(|(name, _)| name);
    let spellings: Vec<(String, &'static str)> = known
        .iter()
        .chain(security.filter(|name| !known.contains(name)))
        .map(|name| (name.to_lowercase(), *name))
        .chain(MQSC_SECURITY_KEYS.map(|(keyword, name)| (keyword.to_owned(), name)))
        .collect();
    let closest = spellings
        .iter()
        .map(|(spelling, name)| (similarity(spelling, key), spelling, *name))
        .filter(|(ratio, ..)| *ratio >= NEAR_MISS_RATIO)
        .max_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(b.1)));
    match closest {
        Some((.., name)) => vec![name],
        None if key.len() < ABBREVIATION_LENGTH_MIN => Vec::new(),
        None => spellings
            .iter()
            .filter(|(spelling, _)| spelling.contains(key))
            .map(|(_, name)| *name)
            .collect(),
    }
}

/// The Ratcliff-Obershelp similarity, from 0 to 1. The Python client has it from `difflib`; `strsim` lacks it.
fn similarity(a: &str, b: &str) -> f64 {
    let [a, b] = [a, b].map(|text| text.chars().collect::<Vec<_>>());
    (2 * matching(&a, &b)) as f64 / (a.len() + b.len()) as f64
}

/// The length of the first longest common run, plus the matches on either side of it.
fn matching(a: &[char], b: &[char]) -> usize {
    let (mut in_a, mut in_b, mut length) = (0, 0, 0);
    for i in 0..a.len() {
        for j in 0..b.len() {
            let pairs = a[i..].iter().zip(&b[j..]);
            let run = pairs.take_while(|(a, b)| a == b).count();
            if run > length {
                (in_a, in_b, length) = (i, j, run);
            }
        }
    }
    if length == 0 {
        return 0;
    }
    length + matching(&a[..in_a], &b[..in_b]) + matching(&a[in_a + length..], &b[in_b + length..])
}
