//! Who may depend on whom. ARCHITECTURE.md has the reasons.

use std::collections::{BTreeMap, VecDeque};

use super::Finding;
use super::metadata::{Graph, Kind};

/// A crate may use those of its own layer and of the layers before it, except that the clients do not use the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layer {
    /// Names and values.
    Base,
    /// What decides; no I/O, no clock, no async.
    Core,
    /// Disk, wire and consensus.
    Edges,
    Server,
    Clients,
    /// The binary, tests and tools, which may use everything.
    Top,
}

impl Layer {
    /// Whether it does no I/O.
    pub(super) fn is_core(self) -> bool {
        self <= Self::Core
    }
}

/// Every crate of the workspace, without the prefix `ferrymq-`.
const CRATES: &[(Layer, &str)] = &[
    (Layer::Base, "types"),
    (
        Layer::Core,
        "selector deadletter conversion objects authority mqsc scripts engine channel amqp",
    ),
    (
        Layer::Edges,
        "proto store journal store-rocksdb tls transport raft metadata replica",
    ),
    (Layer::Server, "runtime cluster messaging admin node"),
    (Layer::Clients, "client operations web launcher"),
    (Layer::Top, "ferrymq compare tests sim xtask"),
];

/// Crates below the server that a client must not link.
const NOT_IN_CLIENTS: &[&str] = &[
    "ferrymq-engine",
    "ferrymq-channel",
    "ferrymq-store",
    "ferrymq-journal",
    "ferrymq-store-rocksdb",
    "ferrymq-raft",
    "ferrymq-metadata",
    "ferrymq-replica",
];

/// What the core must not reach, however far away.
const NOT_IN_CORE: &[&str] = &[
    "tokio",
    "tonic",
    "prost",
    "rocksdb",
    "openraft",
    "rustls",
    "hyper",
    "mio",
    "rand",
    "getrandom",
];

/// Optional dependencies that nothing enables. `cargo metadata` lists them because a feature names them with `?`;
/// `cargo tree` shows that they are not built.
const NOT_BUILT: &[(&str, &str)] = &[("ordered-float", "rand")];

/// Libraries that only the named crates may use.
const KEPT: &[(&str, &[&str])] = &[
    ("rocksdb", &["ferrymq-store-rocksdb"]),
    (
        "openraft",
        &["ferrymq-raft", "ferrymq-metadata", "ferrymq-replica"],
    ),
];

/// The layer of one of our crates.
pub(super) fn layer(name: &str) -> Option<Layer> {
    let short = match name {
        "ferrymq" | "xtask" => name,
        _ => name.strip_prefix("ferrymq-")?,
    };
    let mut layers = CRATES.iter();
    let found = layers.find(|(_, names)| names.split(' ').any(|known| known == short));
    found.map(|(layer, _)| *layer)
}

pub(super) fn check(graph: &Graph) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, package) in graph.members() {
        let name = package.name.as_str();
        let Some(layer) = layer(name) else {
            findings.push(Finding::new(
                name,
                "layers",
                "is in no layer: add it to xtask/src/tidy/layers.rs and to ARCHITECTURE.md with what it does not know",
            ));
            continue;
        };
        for (kind, dependency) in &package.dependencies {
            let Some(dependency) = graph.packages.get(dependency) else {
                continue;
            };
            let dependency = dependency.name.as_str();
            findings.extend(arrow(name, layer, *kind, dependency));
        }
        if layer.is_core() {
            findings.extend(reaches(graph, id));
        }
    }
    findings
}

/// What is wrong with `name` depending on `dependency` directly.
fn arrow(name: &str, layer: Layer, kind: Kind, dependency: &str) -> Option<Finding> {
    if name == "ferrymq-tests" {
        return None;
    }
    if let Some((_, keepers)) = KEPT.iter().find(|(kept, _)| *kept == dependency) {
        return (!keepers.contains(&name)).then(|| {
            let keeper = keepers.join(" or ");
            Finding::new(
                name,
                "one keeper",
                format!("depends on {dependency}: only {keeper} may; use what {keeper} offers"),
            )
        });
    }
    // Tests may look upwards.
    if kind == Kind::Dev {
        return None;
    }
    let used = self::layer(dependency)?;
    let is_of_server = used == Layer::Server || NOT_IN_CLIENTS.contains(&dependency);
    let allowed = used <= layer && !(layer == Layer::Clients && is_of_server);
    (!allowed).then(|| {
        Finding::new(
            name,
            "layers",
            format!("depends on {dependency}: remove it, or move what is needed to a lower layer"),
        )
    })
}

/// Every library of [`NOT_IN_CORE`] that is reached from `start` through normal dependencies, with the way to it.
fn reaches(graph: &Graph, start: &str) -> Vec<Finding> {
    let mut came_from: BTreeMap<&str, &str> = BTreeMap::new();
    let mut waiting = VecDeque::from([start]);
    let mut findings = Vec::new();
    while let Some(id) = waiting.pop_front() {
        let Some(package) = graph.packages.get(id) else {
            continue;
        };
        if NOT_IN_CORE.contains(&package.name.as_str()) {
            let mut way = vec![package.name.as_str()];
            let mut at = id;
            while let Some(previous) = came_from.get(at) {
                way.extend(graph.packages.get(*previous).map(|p| p.name.as_str()));
                at = previous;
            }
            way.reverse();
            let first = way.first().copied().unwrap_or(start);
            findings.push(Finding::new(
                first,
                "core knows no I/O",
                format!(
                    "reaches {} ({}): remove the dependency, because core crates must not do I/O",
                    package.name,
                    way.join(" -> ")
                ),
            ));
            continue;
        }
        for (kind, next) in &package.dependencies {
            let next_name = graph.packages.get(next).map_or("", |p| p.name.as_str());
            if NOT_BUILT.contains(&(package.name.as_str(), next_name)) {
                continue;
            }
            if *kind == Kind::Normal && next != start && !came_from.contains_key(next.as_str()) {
                came_from.insert(next, id);
                waiting.push_back(next);
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Metadata as cargo prints it, from "who depends on whom, and how".
    fn graph(members: &[&str], arrows: &[(&str, &str, Value)]) -> Graph {
        let mut names: Vec<&str> = members.to_vec();
        names.extend(arrows.iter().flat_map(|(from, to, _)| [*from, *to]));
        names.sort_unstable();
        names.dedup();
        let packages: Vec<Value> = names
            .iter()
            .map(|name| json!({"id": name, "name": name, "manifest_path": format!("/w/{name}/Cargo.toml")}))
            .collect();
        let nodes: Vec<Value> = names
            .iter()
            .map(|name| {
                let deps: Vec<Value> = arrows
                    .iter()
                    .filter(|(from, ..)| from == name)
                    .map(|(_, to, kind)| json!({"pkg": to, "dep_kinds": [{"kind": kind}]}))
                    .collect();
                json!({"id": name, "deps": deps})
            })
            .collect();
        let metadata = json!({"packages": packages, "resolve": {"nodes": nodes}, "workspace_members": members});
        Graph::parse(&metadata).unwrap()
    }

    fn report(members: &[&str], arrows: &[(&str, &str, Value)]) -> Vec<String> {
        let findings = check(&graph(members, arrows));
        findings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_core_crate_with_tokio_is_reported() {
        let found = report(
            &["ferrymq-engine"],
            &[("ferrymq-engine", "tokio", Value::Null)],
        );
        assert_eq!(found.len(), 1);
        assert!(found[0].starts_with("ferrymq-engine: core knows no I/O: reaches tokio"));
    }

    #[test]
    fn tokio_behind_another_library_is_reported_with_the_way_to_it() {
        let found = report(
            &["ferrymq-types"],
            &[
                ("ferrymq-types", "handy", Value::Null),
                ("handy", "tokio", Value::Null),
                ("tokio", "mio", Value::Null),
            ],
        );
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("(ferrymq-types -> handy -> tokio)"));
    }

    #[test]
    fn what_only_tests_and_build_scripts_use_is_not_reached() {
        let found = report(
            &["ferrymq-types"],
            &[
                ("ferrymq-types", "rand", json!("dev")),
                ("ferrymq-types", "getrandom", json!("build")),
            ],
        );
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn an_arrow_upwards_is_reported() {
        let found = report(
            &["ferrymq-types", "ferrymq-engine", "ferrymq-client"],
            &[
                ("ferrymq-engine", "ferrymq-types", Value::Null),
                ("ferrymq-types", "ferrymq-engine", Value::Null),
                ("ferrymq-client", "ferrymq-engine", Value::Null),
            ],
        );
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("ferrymq-types: layers: depends on ferrymq-engine"));
        assert!(found[1].starts_with("ferrymq-client: layers: depends on ferrymq-engine"));
    }

    #[test]
    fn rocksdb_and_openraft_have_one_keeper_each() {
        let found = report(
            &[
                "ferrymq-store-rocksdb",
                "ferrymq-runtime",
                "ferrymq-metadata",
            ],
            &[
                ("ferrymq-store-rocksdb", "rocksdb", Value::Null),
                ("ferrymq-metadata", "openraft", Value::Null),
                ("ferrymq-runtime", "rocksdb", Value::Null),
                ("ferrymq-runtime", "openraft", json!("dev")),
            ],
        );
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(
            found
                .iter()
                .all(|f| f.starts_with("ferrymq-runtime: one keeper"))
        );
    }

    #[test]
    fn tests_may_use_everything_and_a_new_crate_needs_a_layer() {
        let found = report(
            &["ferrymq-tests", "ferrymq-surprise"],
            &[
                ("ferrymq-tests", "rocksdb", Value::Null),
                ("ferrymq-tests", "ferrymq-runtime", Value::Null),
            ],
        );
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with("ferrymq-surprise: layers: is in no layer"));
    }
}
