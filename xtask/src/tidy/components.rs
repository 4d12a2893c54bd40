//! The order of the modules in the larger crates: each uses only those before it, so they form no cycle.

use std::path::Path;

use super::sources::code_only;
use super::{Finding, files_below, read};
use crate::run::Outcome;

/// A crate whose modules have an order.
struct Ordered {
    sources: &'static str,
    /// The modules, lowest first. ARCHITECTURE.md describes them.
    order: &'static [&'static str],
    /// What to do about a use of a higher module.
    remedy: &'static str,
}

const ENGINE: Ordered = Ordered {
    sources: "crates/ferrymq-engine/src",
    order: ENGINE_ORDER,
    remedy: "return a fact to the caller, or move the operation to a handler",
};

const RUNTIME: Ordered = Ordered {
    sources: "crates/ferrymq-qmgr/src",
    order: RUNTIME_ORDER,
    remedy: "move what both need down, or take it as an argument",
};

const ADMIN: Ordered = Ordered {
    sources: "crates/ferrymq-admin/src",
    order: ADMIN_ORDER,
    ..RUNTIME
};

const ADMIN_ORDER: &[&str] = &[
    // Shared types, and calls to the node.
    "runtime",
    "error",
    "secret",
    "download",
    "selection",
    "mqsc",
    "node",
    "client",
    "put_once",
    "listing",
    "documents",
    "export",
    // State.
    "sessions",
    "replay",
    "monitor",
    "operations",
    "app",
    // HTTP.
    "guard",
    "prefix",
    // The console: parts of pages.
    "console/assets",
    "console/params",
    "console/transmission",
    "console/ui",
    "console/correlation",
    "console/visit",
    "console/access",
    "console/actions",
    "console/body",
    "console/causes",
    "console/connections",
    "console/coverage",
    "console/history",
    "console/links",
    "console/replicas",
    "console/channel_map",
    "console/queue_activity",
    "console/page",
    "console/middleware",
    // Pages.
    "console/applications",
    "console/change_preview",
    "console/clients",
    "console/cluster",
    "console/dead_letters",
    "console/log",
    "console/mqsc",
    "console/security",
    "console/settings",
    "console/sign_in",
    "console/system",
    "console/audit",
    "console/backups",
    "console/rules",
    "console/states",
    "console/policies",
    "console/queue",
    "console/channels",
    "console/compose",
    "console/messages",
    "console/objects",
    "console/uniform",
    "console/attention",
    "console/find",
    "console/message",
    "console/operations",
    "console/queues",
    "console/edit",
    "console/jobs",
    "console/overview",
    // Routes.
    "console",
    "rest",
];

const COMMAND_LINE: Ordered = Ordered {
    sources: "crates/ferrymq/src",
    order: COMMAND_LINE_ORDER,
    ..RUNTIME
};

const COMMAND_LINE_ORDER: &[&str] = &[
    "allocator",
    "time_limit",
    "printable",
    "structure",
    "message",
    "parse",
    "cli",
    "failure",
    "aliases",
    "network_threads",
    "signals",
    "text_input",
    "output",
    "input",
    "progress",
    "context",
    "invocation",
    "commands",
    "main",
];

const RUNTIME_ORDER: &[&str] = &[
    // Configuration and the data directory.
    "text",
    "concurrency",
    "ids",
    "clock",
    "config",
    "logging",
    "error",
    "small_file",
    "store_files",
    "known_stores",
    "data_directory",
    "data_permissions",
    "descriptors",
    // Queue-manager runtime.
    "conversion",
    "answers",
    "movable",
    "sessions",
    "instances",
    "flusher",
    "network_thread",
    "events",
    "authority_cache",
    "home_view",
    "memory",
    "engine_thread",
    "queue_manager",
    "metadata_store",
    "store_check",
    "connections",
    "network",
    "host",
    "releases",
    "store_format",
    "migrate",
    // Security.
    "audit",
    "authorities",
    "channel_tls",
    "security",
    // Channels and replication.
    "channels",
    "statistics",
    "presence",
    "queue_managers",
    "replication",
    "homes",
    "subscriptions",
    "moving",
    "backup",
    "dynamic_queues",
    "planner",
    "balancing",
    "member_tasks",
    // Node.
    "node",
    // Commands.
    "commands",
    "autoconfig",
    // Application API.
    "application",
    // Listeners.
    "services",
    "amqp",
    "metrics",
    "web",
    // Start-up.
    "run",
    "join",
    "forced_recovery",
    "dev",
];

const ENGINE_ORDER: &[&str] = &[
    // Shared types.
    "work",
    "ordered",
    "packed",
    "limits",
    "migrate",
    "api",
    "entry",
    // Components.
    "catalog",
    "redefinitions",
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
    "redistribution",
    "forwarding",
    "queries",
    "adoption",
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
    "handlers/relocation",
    "handlers/moves",
    "handlers/redistribute",
    "handlers/forward",
    "handlers/redrive",
    "handlers/backout",
    "handlers/transmit",
    "handlers/queue_admin",
    "handlers/subscriptions",
    "handlers/queries",
    "handlers/members",
    "handlers/parking",
    "handlers/definitions",
    "handlers/delivery",
    "handlers/intake",
    "handlers/receiver",
    // Dispatch.
    "engine",
];

pub(super) fn check(root: &Path) -> Result<Vec<Finding>, Outcome> {
    let mut findings = check_crate(root, &ENGINE)?;
    findings.extend(check_crate(root, &RUNTIME)?);
    findings.extend(check_crate(root, &ADMIN)?);
    findings.extend(check_crate(root, &COMMAND_LINE)?);
    Ok(findings)
}

fn check_crate(root: &Path, ordered: &Ordered) -> Result<Vec<Finding>, Outcome> {
    let folder = root.join(ordered.sources);
    let mut findings = Vec::new();
    for path in files_below(&folder, "rs")? {
        let file = path
            .strip_prefix(&folder)
            .unwrap_or(&path)
            .to_string_lossy();
        if file != "lib.rs" && !file.starts_with("tests/") {
            findings.extend(check_file(ordered, &file, &read(&path)?));
        }
    }
    Ok(findings)
}

/// The place in `order` of the module that contains `path`.
fn rank(order: &[&str], path: &[&str]) -> Option<usize> {
    let module = match path {
        ["handlers", "handler"] => "handlers".to_owned(),
        ["handlers", name, ..] => format!("handlers/{name}"),
        ["console", name, ..] => format!("console/{name}"),
        [name, ..] => (*name).to_owned(),
        [] => return None,
    };
    order.iter().position(|known| *known == module)
}

fn check_file(ordered: &Ordered, file: &str, text: &str) -> Vec<Finding> {
    let Ordered {
        sources,
        order,
        remedy,
    } = ordered;
    let finding = |line: usize, advice: String| {
        Finding::new(
            format!("{sources}/{file}:{line}"),
            "component order",
            advice,
        )
    };
    let mut module: Vec<&str> = file
        .trim_end_matches(".rs")
        .trim_end_matches("/mod")
        .split('/')
        .collect();
    let Some(own) = rank(order, &module) else {
        return vec![finding(1, "has no place in the order: add it to xtask/src/tidy/components.rs and to ARCHITECTURE.md".to_owned())];
    };
    let code = code_only(text);
    let mut findings = Vec::new();
    for (line, number) in code.lines().zip(1..) {
        if line.ends_with("mod tests {") {
            module.push("tests");
        }
        for path in line.split(|c: char| !c.is_alphanumeric() && !"_:$".contains(c)) {
            if module[0] == "application" && is_of_grpc(path) {
                let advice = format!("`{path}` belongs to gRPC: translate it in the listener");
                findings.push(finding(number, advice));
            }
            let Some(target) = resolve(&module, path) else {
                continue;
            };
            // An enclosing module, as in `pub(in crate::console)`.
            if module.starts_with(&target) {
                continue;
            }
            let advice = match rank(order, &target) {
                Some(used) if used <= own => continue,
                Some(_) => format!("`{path}` is above this module: {remedy}"),
                None => format!(
                    "`{path}` hides which module is used: name it, as in `crate::module::Item`"
                ),
            };
            findings.push(finding(number, advice));
        }
    }
    findings
}

/// `ferrymq_proto::status::CallError` is a plain struct.
fn is_of_grpc(path: &str) -> bool {
    matches!(path.split_once("::"), Some(("tonic" | "prost" | "ferrymq_proto", rest)) if rest != "status::CallError")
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
            assert_eq!(check_file(&ENGINE, file, text), vec![], "{file}");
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
            let found = check_file(&ENGINE, file, &format!("//! A module.\n{text}"));
            let at: Vec<String> = found.into_iter().map(|finding| finding.at).collect();
            assert_eq!(at, [format!("{}/{file}:2", ENGINE.sources)], "{text}");
        }
    }

    #[test]
    fn a_floor_of_the_runtime_cannot_use_the_node() {
        let text = "use crate::node::Node;";
        assert_eq!(check_file(&RUNTIME, "replication/roles.rs", text).len(), 1);
        assert_eq!(check_file(&RUNTIME, "run.rs", text), vec![]);
    }

    #[test]
    fn the_application_api_cannot_use_grpc() {
        for (text, count) in [
            ("use tonic::Status;", 1),
            ("use ferrymq_proto::{convert, v1};", 1),
            ("use ferrymq_proto::status::CallError;", 0),
        ] {
            assert_eq!(
                check_file(&RUNTIME, "application/put.rs", text).len(),
                count
            );
        }
    }

    #[test]
    fn a_console_page_uses_only_the_pages_before_it() {
        for (text, count) in [
            ("use super::links;", 0),
            ("pub(in crate::console) fn show() {}", 0),
            ("use super::jobs;", 1),
        ] {
            assert_eq!(check_file(&ADMIN, "console/queue.rs", text).len(), count);
        }
    }

    #[test]
    fn a_new_module_needs_a_place() {
        assert_eq!(check_file(&ENGINE, "streams/mod.rs", "").len(), 1);
        assert_eq!(check_file(&ENGINE, "handlers/streams.rs", "").len(), 1);
    }

    #[test]
    fn the_engine_and_the_runtime_keep_their_order() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        assert_eq!(check(&root).ok(), Some(vec![]));
    }
}
