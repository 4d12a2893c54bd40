//! `ferrymq init`: writes the configuration, certificates and definitions of a new TLS cluster.

mod files;
mod names;
pub(super) mod topology;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ferrymq_metadata::MAIN_SITE;
use ferrymq_runtime::encryption::Key;
use ferrymq_tls::authority::{
    AUTHORITY_DAYS_DEFAULT, Authority, CertificatePaths, LEAF_DAYS_DEFAULT, Validity, parse_subject,
};
use serde_json::json;

use crate::cli::InitArgs;
use crate::failure::Failure;
use crate::invocation::{Invocation, now};
use crate::output::plural;
pub(super) use files::shell_word;
use topology::{Listener, Node};

/// The server-connection channel that admits administrators.
pub(super) const ADMIN_CHANNEL: &str = "ADMIN.SVRCONN";

/// In the directory of each node.
const KEY_FILE: &str = "message.keys";

/// What the applications of a new cluster may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// Every ordinary queue and topic.
    Open,
    /// The example queue, reply queues and the routes within the cluster.
    Closed,
}

pub(crate) fn run(invocation: &mut Invocation, args: &InitArgs) -> Result<(), Failure> {
    let named = names::check(&args.qmgrs, args.uniform.is_none())
        .map_err(|text| Failure::Usage(format!("--qmgrs: {text}")))?;
    let one_for_each = named.filter(|count| *count > 1 && args.hosts.is_empty());
    let like_recovery = args
        .recovery_nodes
        .filter(|_| args.hosts.is_empty() && args.replicas.is_none());
    let count = args.nodes.or(one_for_each).or(like_recovery);
    let three = like_recovery.filter(|_| count >= Some(3)).and(Some(3));
    let replicas = args.replicas.or(three);
    let nodes = topology::plan(count, &args.hosts, args.port, replicas)?;
    let nodes = topology::with_names(nodes, &args.qmgrs)?;
    let nodes = topology::in_uniform_cluster(nodes, args.uniform.as_ref())?;
    let nodes = topology::with_recovery_site(nodes, args.recovery_nodes, &args.recovery_hosts)?;
    topology::check_connection_names(&nodes)?;
    let directory = &args.directory;
    let is_closed = args.closed || !(args.open || args.hosts.is_empty());
    let start = if is_closed {
        Start::Closed
    } else {
        Start::Open
    };
    let key = args.encrypt.then(Key::generate).transpose();
    let key = key.map_err(|error| Failure::System(format!("cannot generate a key: {error}")))?;
    let storage = key
        .as_ref()
        .map(|key| format!("key_file = \"{KEY_FILE}\"\nfirst_key = \"{}\"\n", key.id()));
    create(
        directory,
        &nodes,
        start,
        &storage.unwrap_or_default(),
        key.as_ref(),
    )?;
    let output = &mut invocation.output;
    let replicas = nodes[0].replicas(&nodes);
    let recovery_copies = replicas.iter().filter(|it| it.is_recovery()).count();
    let copies = replicas.len() - recovery_copies;
    if !output.is_text() {
        let node = |node: &Node| {
            json!({
                "qmgr": node.queue_manager,
                "address": node.address(Listener::Clients),
                "config": configuration_path(directory, node.number),
                "site": node.site.unwrap_or(MAIN_SITE),
            })
        };
        return output.document(&json!({
            "nodes": nodes.iter().map(node).collect::<Vec<_>>(),
            "replicas": copies,
            "closed": is_closed,
            "key": key.as_ref().map(Key::id),
            "ccdt": directory.join("ccdt.json"),
            "admin_env": directory.join("admin.env"),
            "app_env": directory.join("app.env"),
        }));
    }
    let file = |name: &str| shell_word(&directory.join(name));
    output.line(&match copies {
        _ if recovery_copies > 0 => format!("Each queue manager has {} in site main, and {recovery_copies} in site recovery.", plural(copies, "replica")),
        1 => "Each queue manager has a single copy: its messages are lost with its node's disk. For production, use --replicas 3.".to_owned(),
        _ => format!("Each queue manager has {copies} copies, one on each of {copies} nodes."),
    })?;
    output.line("Start each node. To run one on another machine, copy its directory there.")?;
    for node in &nodes {
        output.line(&format!(
            "  ferrymq serve --config {}    # {} on {}{}",
            shell_word(&configuration_path(directory, node.number)),
            node.queue_manager,
            node.address(Listener::Clients),
            node.site
                .map(|it| format!(", site {it}"))
                .unwrap_or_default()
        ))?;
    }
    output.line("Then:")?;
    output.line(&format!("  . {} && ferrymq status", file("admin.env")))?;
    output.line(&format!(
        "  . {} && ferrymq put ORDERS hello && ferrymq get ORDERS",
        file("app.env")
    ))?;
    if is_closed {
        output.line("Applications can use only ORDERS and reply queues. Give a team its own queues and topics with `ferrymq team add NAME`.")?;
    }
    if key.is_some() {
        output.line(&format!(
            "Messages are encrypted. Keep a copy of {} apart from the nodes and their backups: a lost key means lost messages. Against theft of a disk, move each node's file to another volume, and change storage.key_file.",
            file(&format!("node1/{KEY_FILE}"))
        ))?;
    }
    output.line(&format!(
        "Keep {} safe: it signs certificates, and no node needs it.",
        file("certs/ca.key")
    ))
}

pub(super) fn configuration_path(directory: &Path, number: usize) -> PathBuf {
    directory.join(format!("node{number}/ferrymq.toml"))
}

/// Writes a cluster into `directory`, which must be empty or absent. `extra` is added to each node's `[storage]`.
pub(super) fn create(
    directory: &Path,
    nodes: &[Node],
    start: Start,
    extra: &str,
    key: Option<&Key>,
) -> Result<(), Failure> {
    let failed =
        |error| Failure::Usage(format!("cannot write to {}: {error}", directory.display()));
    match fs::read_dir(directory).map(|mut entries| entries.next()) {
        Ok(None) => {}
        Ok(Some(_)) => {
            return Err(Failure::Usage(format!(
                "{} is not empty, so nothing was written; choose a new or empty directory",
                directory.display()
            )));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            fs::create_dir_all(directory).map_err(failed)?
        }
        Err(error) => return Err(failed(error)),
    }
    let absolute = fs::canonicalize(directory).map_err(failed)?;
    if absolute.to_str().and(directory.to_str()).is_none() {
        return Err(failed(std::io::Error::other(
            "its name is not UTF-8; choose another",
        )));
    }
    // A failure removes the staging directory, so that the command can be repeated.
    let staging = tempfile::tempdir_in(directory).map_err(failed)?;
    let write = |name: &str, text: &str| fs::write(staging.path().join(name), text).map_err(failed);
    let subdirectory = |name: &str| {
        let path = staging.path().join(name);
        fs::create_dir(&path).map(|()| path).map_err(failed)
    };

    let certs = subdirectory("certs")?;
    let root = Authority::create(
        &parse_subject("CN=FerryMQ authority,O=FerryMQ")?,
        Validity::days(now(), AUTHORITY_DAYS_DEFAULT),
    )?;
    let root_paths = CertificatePaths::in_directory(&certs, "ca");
    root.write(&root_paths)?;
    let authority = Authority::load(&root_paths)?;
    let validity = Validity::days(now(), LEAF_DAYS_DEFAULT);
    for (name, unit) in [("admin", "Administrators"), ("app", "Applications")] {
        let subject = parse_subject(&format!("CN={name},OU={unit},O=FerryMQ"))?;
        authority
            .issue_client(&subject, validity)?
            .write(&CertificatePaths::in_directory(&certs, name))?;
    }
    for node in nodes {
        let name = format!("node{}", node.number);
        let mut hosts = vec![node.host.clone()];
        hosts.extend((node.host == "127.0.0.1").then(|| "localhost".to_owned()));
        let issued = authority.issue_server(&parse_subject(&node.subject())?, &hosts, validity)?;
        issued.write(&CertificatePaths::in_directory(
            &subdirectory(&name)?,
            "node",
        ))?;
        ferrymq_runtime::data_directory::create_data_directory(
            &staging.path().join(&name).join("data"),
        )?;
        if let Some(key) = key {
            super::key::add(&staging.path().join(&name).join(KEY_FILE), key).map_err(failed)?;
        }
        write(&format!("{name}/ca.crt"), &root.certificate_pem)?;
        write(
            &format!("{name}/ferrymq.toml"),
            &files::configuration(node, nodes, extra),
        )?;
        write(
            &format!("{name}/objects.mqsc"),
            &files::definitions(node, nodes, start),
        )?;
    }
    write("ccdt.json", &files::ccdt(nodes))?;
    write("admin.env", &files::admin_environment(&absolute, nodes))?;
    write("app.env", &files::application_environment(&absolute, nodes))?;

    for entry in fs::read_dir(staging.path()).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        fs::rename(entry.path(), directory.join(entry.file_name())).map_err(failed)?;
    }
    Ok(())
}
