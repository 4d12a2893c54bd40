//! The order of the modules in `ferrymq-engine`: each uses only those before it, so they form no cycle.

use std::path::Path;

use super::sources::code_only;
use super::{Finding, files_below, read};
use crate::run::Outcome;

const SOURCES: &str = "crates/ferrymq-engine/src";

/// The modules, lowest first. ARCHITECTURE.md describes them.
const ORDER: &[&str] = &[
    // Shared types.
    "ordered",
    "limits",
    "api",
    "entry",
    // Components.
    "catalog",
    "journal",
    "bodies",
    "queues",
    "routes",
    "connections",
    "transactions",
    "channels",
    "topics",
    "jobs",
    "dead_letters",
    "events",
    "requests",
    // Handlers.
    "handlers",
    "handlers/status",
    "handlers/availability",
    "handlers/readers",
    "handlers/browse",
    "handlers/messages",
    "handlers/routing",
    "handlers/events",
    "handlers/triggers",
    "handlers/commit",
    "handlers/get",
    "handlers/put",
    "handlers/sender",
    "handlers/provisioning",
    "handlers/open",
    "handlers/publish",
    "handlers/planning",
    "handlers/moves",
    "handlers/redrive",
    "handlers/backout",
    "handlers/transmit",
    "handlers/queue_admin",
    "handlers/subscriptions",
    // Dispatch.
    "engine",
];

pub(super) fn check(root: &Path) -> Result<Vec<Finding>, Outcome> {
    let folder = root.join(SOURCES);
    let mut findings = Vec::new();
    for path in files_below(&folder, "rs")? {
        let file = path
            .strip_prefix(&folder)
            .unwrap_or(&path)
            .to_string_lossy();
        if file != "lib.rs" && !file.starts_with("tests/") {
            findings.extend(check_file(&file, &read(&path)?));
        }
    }
    Ok(findings)
}

/// The place in [`ORDER`] of the module that contains `path`.
fn rank(path: &[&str]) -> Option<usize> {
    let module = match path {
        ["handlers", "handler"] => "handlers".to_owned(),
        ["handlers", name, ..] => format!("handlers/{name}"),
        [name, ..] => (*name).to_owned(),
        [] => return None,
    };
    ORDER.iter().position(|known| *known == module)
}

fn check_file(file: &str, text: &str) -> Vec<Finding> {
    let finding = |line: usize, advice: String| {
        Finding::new(
            format!("{SOURCES}/{file}:{line}"),
            "component order",
            advice,
        )
    };
    let mut module: Vec<&str> = file
        .trim_end_matches(".rs")
        .trim_end_matches("/mod")
        .split('/')
        .collect();
    let Some(own) = rank(&module) else {
        return vec![finding(1, "has no place in the order: add it to xtask/src/tidy/components.rs and to ARCHITECTURE.md".to_owned())];
    };
    let code = code_only(text);
    let mut findings = Vec::new();
    for (line, number) in code.lines().zip(1..) {
        if line == "mod tests {" {
            module.push("tests");
        }
        for path in line.split(|c: char| !c.is_alphanumeric() && !"_:$".contains(c)) {
            let Some(target) = resolve(&module, path) else {
                continue;
            };
            let advice = match rank(&target) {
                Some(used) if used <= own => continue,
                Some(_) => format!(
                    "`{path}` is above this module: return a fact to the caller, or move the operation to a handler"
                ),
                None => format!(
                    "`{path}` hides which module is used: name it, as in `crate::api::Reply`"
                ),
            };
            findings.push(finding(number, advice));
        }
    }
    findings
}

/// The segments, from the crate root, of a `crate::` or `super::` path that is written in `module`.
fn resolve<'a>(module: &[&'a str], path: &'a str) -> Option<Vec<&'a str>> {
    if !path.starts_with("crate::") && !path.starts_with("super::") {
        return None;
    }
    let mut target = module.to_vec();
    for segment in path.split("::") {
        match segment {
            "crate" => target.clear(),
            "super" => target.truncate(target.len().saturating_sub(1)),
            name => target.push(name),
        }
    }
    Some(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_modules_and_siblings_may_be_used() {
        for (file, text) in [
            (
                "queues/expiry.rs",
                "use crate::journal::Journal;\nuse super::{A, B};",
            ),
            (
                "queues/mod.rs",
                "/// [`crate::Engine`]\npub(crate) fn f() {}",
            ),
            (
                "handlers/get.rs",
                "use super::handler;\nuse crate::handlers::commit::A;",
            ),
            ("ordered.rs", "mod tests {\n    use super::*;\n}"),
        ] {
            assert_eq!(check_file(file, text), vec![], "{file}");
        }
    }

    #[test]
    fn an_upward_use_is_found_however_it_is_written() {
        for (file, text) in [
            ("queues/expiry.rs", "use crate::requests::Requests;"),
            ("queues/expiry.rs", "fn f(_: &crate::topics::Topics) {}"),
            ("queues/expiry.rs", "use super::super::engine::Engine;"),
            ("queues/mod.rs", "use super::handlers::get::A;"),
            ("queues/mod.rs", "impl crate::Engine {}"),
            ("queues/mod.rs", "use crate::{api::Reply, topics::Topics};"),
            ("handlers/commit.rs", "use super::get::get_handler;"),
            ("handlers/commit.rs", "use crate::handlers::*;"),
        ] {
            let found = check_file(file, &format!("//! A module.\n{text}"));
            let at: Vec<String> = found.into_iter().map(|finding| finding.at).collect();
            assert_eq!(at, [format!("{SOURCES}/{file}:2")], "{text}");
        }
    }

    #[test]
    fn a_new_module_needs_a_place() {
        assert_eq!(check_file("streams/mod.rs", "").len(), 1);
        assert_eq!(check_file("handlers/streams.rs", "").len(), 1);
    }

    #[test]
    fn the_engine_keeps_the_order() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        assert_eq!(check(&root).ok(), Some(vec![]));
    }
}
