//! The modules of the larger crates form no cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ferrymq_launcher::Result;

use super::sources::code_only;
use super::{Finding, files_below, read};

/// A crate, and the module whose children must form no cycle. An empty one is the crate's root.
const CHECKED: &[(&str, &str)] = &[
    ("ferrymq-objects", ""),
    ("ferrymq-mqsc", ""),
    ("ferrymq-scripts", ""),
    ("ferrymq-engine", ""),
    ("ferrymq-engine", "handlers"),
    ("ferrymq-raft", ""),
    ("ferrymq-metadata", ""),
    ("ferrymq-replica", ""),
    ("ferrymq-runtime", ""),
    ("ferrymq-cluster", ""),
    ("ferrymq-messaging", ""),
    ("ferrymq-admin", ""),
    ("ferrymq-node", ""),
    ("ferrymq-web", ""),
    ("ferrymq-web", "console"),
    ("ferrymq", ""),
];

/// For each module, the siblings that it uses, each with the file and line of one use.
type Uses = BTreeMap<String, BTreeMap<String, String>>;

pub(super) fn check(root: &Path) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (name, parent) in CHECKED {
        let folder = root.join("crates").join(name).join("src");
        let mut files = BTreeMap::new();
        for path in files_below(&folder, "rs")? {
            let file = path.strip_prefix(&folder).unwrap_or(&path);
            files.insert(file.to_string_lossy().into_owned(), read(&path)?);
        }
        let found = check_crate(&files, parent).into_iter();
        findings.extend(found.map(|(at, advice)| {
            Finding::new(format!("crates/{name}/src/{at}"), "module cycles", advice)
        }));
    }
    Ok(findings)
}

/// The place and the text of each finding among the children of `parent`.
fn check_crate(files: &BTreeMap<String, String>, parent: &str) -> Vec<(String, String)> {
    let module_of = |file: &'_ str| {
        let path = file.trim_end_matches(".rs").trim_end_matches("/mod");
        Vec::from_iter(path.split('/').map(str::to_owned))
    };
    let child = |path: &[String]| match path {
        [name, ..] if parent.is_empty() => Some(name.clone()),
        [first, name, ..] if first == parent => Some(name.clone()),
        _ => None,
    };
    let children = BTreeSet::from_iter(files.keys().filter_map(|file| child(&module_of(file))));
    let (mut uses, mut findings) = (Uses::new(), Vec::new());
    for (file, text) in files {
        let module = module_of(file);
        let Some(own) = child(&module).filter(|own| own != "lib" && own != "tests") else {
            continue;
        };
        let code = code_only(text);
        let lines = code.lines().take_while(|l| !l.ends_with("mod tests {"));
        for (line, number) in lines.zip(1..) {
            let at = || format!("{file}:{number}");
            for path in line.split(|c: char| !c.is_alphanumeric() && !"_:$".contains(c)) {
                if module[0] == "application" && is_of_grpc(path) {
                    let advice = format!("`{path}` belongs to gRPC: translate it in the listener");
                    findings.push((at(), advice));
                }
                match resolve(&module, path).and_then(|target| child(&target)) {
                    Some(used) if used == own => {}
                    Some(used) if children.contains(&used) => {
                        let of_own = uses.entry(own.clone()).or_default();
                        of_own.entry(used).or_insert_with(at);
                    }
                    // The macro that all handlers use.
                    Some(used) if used == "handler" => {}
                    Some(_) => findings.push((
                        at(),
                        format!("`{path}` hides which module is used: name it, as in `crate::module::Item`"),
                    )),
                    None => {}
                }
            }
        }
    }
    findings.extend(find_cycle(uses));
    findings
}

fn find_cycle(mut uses: Uses) -> Option<(String, String)> {
    // Removes the modules that use none of the others, until each that remains uses another.
    loop {
        let remaining = BTreeSet::from_iter(uses.keys().cloned());
        uses.retain(|_, used| {
            used.retain(|module, _| remaining.contains(module));
            !used.is_empty()
        });
        if uses.len() == remaining.len() {
            break;
        }
    }
    let mut way: Vec<(&String, &String, &String)> = Vec::new();
    let mut module = uses.keys().next()?;
    while way.iter().all(|(user, ..)| *user != module) {
        let (used, at) = uses[module].first_key_value()?;
        way.push((module, used, at));
        module = used;
    }
    let cycle = Vec::from_iter(way.into_iter().skip_while(|(user, ..)| *user != module));
    let steps = cycle
        .iter()
        .map(|(user, used, at)| format!("{user} uses {used} ({at})"));
    let advice = format!(
        "{}: move what both need down, or return a fact to the caller",
        Vec::from_iter(steps).join(", ")
    );
    Some((cycle[0].2.clone(), advice))
}

/// `ferrymq_proto::status::CallError` is a plain struct.
fn is_of_grpc(path: &str) -> bool {
    matches!(path.split_once("::"), Some(("tonic" | "prost" | "ferrymq_proto", rest)) if rest != "status::CallError")
}

/// The segments, from the crate root, of a `crate::` or `super::` path that is written in `module`.
fn resolve(module: &[String], path: &str) -> Option<Vec<String>> {
    if !path.starts_with("crate::") && !path.starts_with("super::") {
        return None;
    }
    let mut target = module.to_vec();
    for segment in path.split("::") {
        match segment {
            "crate" => target.clear(),
            "super" => target.truncate(target.len().saturating_sub(1)),
            name => target.push(name.to_owned()),
        }
    }
    Some(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The places of the findings in a crate where `topics` uses `queues`, and `get` uses `commit` and `topics`.
    fn places(parent: &str, file: &str, text: &str) -> Vec<String> {
        let files = [
            ("queues/mod.rs", ""),
            ("journal.rs", ""),
            ("topics.rs", "use crate::queues::Queues;"),
            ("handlers/commit.rs", ""),
            (
                "handlers/get.rs",
                "use super::commit::A;\nuse crate::topics::B;",
            ),
            (file, text),
        ];
        let files = files.map(|(file, text)| (file.to_owned(), text.to_owned()));
        let found = check_crate(&BTreeMap::from_iter(files), parent);
        Vec::from_iter(found.into_iter().map(|(at, _)| at))
    }

    #[test]
    fn uses_that_close_no_cycle_are_allowed() {
        for text in [
            "use crate::journal::Journal;\nuse super::{A, B};",
            "/// [`crate::topics::Topics`]\npub(crate) fn f() {}",
            "mod tests {\n    use crate::topics::Topics;\n}",
        ] {
            assert_eq!(places("", "queues/expiry.rs", text), [""; 0], "{text}");
        }
    }

    #[test]
    fn a_cycle_is_found_however_it_is_written() {
        for (parent, file, text) in [
            ("", "queues/expiry.rs", "fn f(_: &crate::topics::Topics) {}"),
            ("", "queues/expiry.rs", "use super::super::topics::Topics;"),
            ("", "queues/mod.rs", "use super::handlers::commit::A;"),
            ("", "queues/mod.rs", "impl crate::Engine {}"),
            ("", "queues/mod.rs", "use crate::{journal, topics};"),
            ("handlers", "handlers/commit.rs", "use super::get::A;"),
            ("handlers", "handlers/commit.rs", "use crate::handlers::*;"),
        ] {
            assert_eq!(places(parent, file, text).len(), 1, "{text}");
        }
    }

    #[test]
    fn the_application_api_cannot_use_grpc() {
        for (text, count) in [
            ("use tonic::Status;", 1),
            ("use ferrymq_proto::{convert, v1};", 1),
            ("use ferrymq_proto::status::CallError;", 0),
        ] {
            assert_eq!(places("", "application/put.rs", text).len(), count);
        }
    }
}
