//! `ferrymq cluster`: who is part of the cluster.

pub(super) mod health;
mod log_level;
mod placement;
mod recover;
mod repair;
mod uniform_member;
mod upgrade;

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use ferrymq_client::admin_wire::{
    CreateJoinTokenRequest, CreateSnapshotRequest, DrainNodeRequest, Member, RemoveMemberRequest,
    ReplicaSet,
};
use ferrymq_metadata::{JOIN_TOKEN_BYTES_MAX, Joined};
use ferrymq_node::JoinOptions;
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_runtime::config::NodeConfig;
use tempfile::NamedTempFile;

use crate::cli::{ClusterCommand, LeaderCommand, NodeArgs};
use crate::commands::sugar::attribute;
use crate::failure::{Failure, cannot};
use crate::input;
use crate::invocation::{Invocation, Retry};
use crate::layout::{document, given, or_dash, table};

/// The queue managers that have, or are to have, a replica on a member.
fn replicas_on<'a>(member: &Member, sets: &'a [ReplicaSet]) -> Vec<&'a str> {
    sets.iter()
        .filter(|set| set.replicas.iter().any(|r| r.node == member.name))
        .map(|set| set.queue_manager.as_str())
        .collect()
}

/// Runs one of the commands.
pub(crate) async fn run(
    invocation: &mut Invocation,
    command: ClusterCommand,
) -> Result<(), Failure> {
    match command {
        ClusterCommand::Members => members(invocation).await,
        ClusterCommand::Health { skip_channels } => health::run(invocation, skip_channels).await,
        ClusterCommand::LogLevel { level, node } => log_level::run(invocation, node, level).await,
        ClusterCommand::Upgrade { confirm } => upgrade::run(invocation, confirm).await,
        ClusterCommand::Repair { yes } => Box::pin(repair::run(invocation, yes)).await,
        ClusterCommand::Token {
            valid,
            replace,
            out,
        } => token(invocation, valid, replace, out.as_deref()).await,
        ClusterCommand::Init {
            node: NodeArgs { config },
            address,
        } => {
            let node = NodeConfig::load(&config)?;
            super::data_owner::warn_if_root(invocation, &node.node.data_dir);
            let first = ferrymq_node::init(&node, address)?;
            if node.auth.admin_peers.is_empty() {
                invocation.output.remark(
                    "warning: auth.admin_peers is empty, so nobody can run MQSC or create a join token; add the subject of an administrator's certificate",
                );
            }
            invocation.output.remark(
                "warning: a new queue manager has no DEADQ and no authority records; after the start, run `ferrymq config check`",
            );
            say_who(invocation, &node, &config, &first)
        }
        ClusterCommand::Join {
            node: NodeArgs { config },
            token_file,
            address,
            learner,
            unattended,
        } => {
            let options = JoinOptions {
                address,
                stays_learner: learner,
            };
            if unattended {
                return Box::pin(join_unattended(invocation, &config, &token_file, options)).await;
            }
            join(invocation, &config, &token_file, options).await
        }
        ClusterCommand::Balance { replicas, dry_run } => {
            placement::balance(invocation, replicas, dry_run).await
        }
        ClusterCommand::Drain {
            node,
            dry_run,
            cancel,
        } => {
            let request = DrainNodeRequest {
                node,
                dry_run,
                cancel,
            };
            placement::drain(invocation, request).await
        }
        ClusterCommand::Leave { node } => leave(invocation, &node).await,
        ClusterCommand::Recover {
            node: NodeArgs { config },
            discard_later_data,
            site,
        } => recover::run(invocation, &config, discard_later_data, site).await,
        ClusterCommand::Leader(LeaderCommand::Transfer { node }) => {
            let connected = invocation.connect(Retry::No).await?;
            let admin = connected.admin();
            let leader = admin.transfer_leadership(&node.unwrap_or_default()).await?;
            let text = format!("node {leader} is the leader");
            invocation
                .output
                .answer(&text, &document! { node_id: leader })
        }
        ClusterCommand::Snapshot => {
            let connected = invocation.connect(Retry::No).await?;
            let admin = connected.admin();
            let index = admin.call(CreateSnapshotRequest {}).await?.index;
            let text = format!("the snapshot has the definitions up to log entry {index}");
            invocation.output.answer(&text, &document! { index })
        }
    }
}

async fn token(
    invocation: &mut Invocation,
    valid: Duration,
    replace: Option<String>,
    out: Option<&Path>,
) -> Result<(), Failure> {
    // The file first: a token that cannot be written would be wasted.
    let file = out.map(|path| stage_secret_file(path).map(|file| (path, file)));
    let file = file.transpose()?;
    let connected = invocation.connect(Retry::No).await?;
    let token = create_token(&connected.client, valid, replace.unwrap_or_default()).await?;
    let document = document! { file: out, token: out.is_none().then_some(&token) };
    let Some((path, mut file)) = file else {
        return invocation.output.answer(&token, &document);
    };
    writeln!(file, "{token}")
        .and_then(|()| file.persist_noclobber(path)?.sync_all())
        .map_err(cannot("write", path))?;
    invocation.output.answer(&path.to_string_lossy(), &document)
}

/// A private temporary file beside `path`, which must not exist. It is removed unless it is persisted.
fn stage_secret_file(path: &Path) -> Result<NamedTempFile, Failure> {
    let staged = match path.symlink_metadata() {
        Ok(_) => Err(std::io::Error::other(
            "the file exists; remove it or choose another name",
        )),
        Err(_) => NamedTempFile::new_in(path.parent().unwrap_or(path)),
    };
    staged.map_err(|error| Failure::Usage(format!("cannot create {}: {error}", path.display())))
}

pub(super) async fn read_token(path: &Path) -> Result<String, Failure> {
    let wrong = |what: &str| {
        Failure::Usage(format!(
            "cannot read the token from {}: {what}",
            path.display()
        ))
    };
    let bytes = if path == Path::new("-") {
        input::all().await?
    } else {
        let mut bytes = Vec::new();
        let limit = JOIN_TOKEN_BYTES_MAX as u64 + 1;
        let read = File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
        read.map_err(|error| wrong(&error.to_string()))?;
        bytes
    };
    String::from_utf8(bytes).map_err(|_| wrong("it is not UTF-8 text"))
}

async fn join(
    invocation: &mut Invocation,
    config: &Path,
    token_file: &Path,
    options: JoinOptions,
) -> Result<(), Failure> {
    let node = NodeConfig::load(config)?;
    let token = read_token(token_file).await?;
    super::data_owner::warn_if_root(invocation, &node.node.data_dir);
    let joined = ferrymq_node::join(&node, &token, options).await?;
    say_who(invocation, &node, config, &joined)
}

/// Succeeds only if the node may be started: without an identity, it would take itself for node 1.
async fn join_unattended(
    invocation: &mut Invocation,
    config: &Path,
    token_file: &Path,
    options: JoinOptions,
) -> Result<(), Failure> {
    const TOKEN_LIFETIME: Duration = Duration::from_secs(60);
    let node = NodeConfig::load(config)?;
    let (name, is_new) = (&node.node.name, ferrymq_node::is_new_node(&node));
    if is_new && token_file.is_file() {
        return join(invocation, config, token_file, options).await;
    }
    if !is_new || node.cluster.peers.iter().any(|peer| peer.name == *name) {
        invocation.output.remark(&format!("{name} need not join"));
        return Ok(());
    }
    // The global option of the same name has this value too, and would be taken for a sign-in token.
    invocation.options.token_file = None;
    let client = invocation.connect(Retry::Yes).await?.client;
    let members = client.admin().members().await?.members;
    if members.iter().any(|member| member.name == *name) {
        return Err(Failure::Usage(format!(
            "{name} is a member of the cluster, but {} has no data; if its disk is lost, write a token from `ferrymq cluster token --replace {name}` to the token file",
            node.node.data_dir.display()
        )));
    }
    let token = create_token(&client, TOKEN_LIFETIME, String::new()).await?;
    let joined = ferrymq_node::join(&node, &token, options).await?;
    say_who(invocation, &node, config, &joined)
}

/// Says which node of which cluster the machine is from now on.
fn say_who(
    invocation: &mut Invocation,
    node: &NodeConfig,
    config: &Path,
    joined: &Joined,
) -> Result<(), Failure> {
    let document = document! { cluster: &joined.cluster, node_id: joined.node };
    let text = format!(
        "{} is node {} of cluster {}; start it: ferrymq serve --config {}",
        node.node.name,
        joined.node,
        joined.cluster,
        config.display()
    );
    invocation.output.answer(&text, &document)
}

/// The messages on a node, one line for each of its queue managers.
async fn holdings(client: &ferrymq_client::Client, node: &str) -> Result<Vec<String>, Failure> {
    /// A node that is to be removed is often down.
    const PATIENCE: Duration = Duration::from_secs(3);
    let admin = client.admin();
    let members = admin.members().await?.members;
    let named = members
        .iter()
        .find(|m| m.name == node)
        .or_else(|| members.iter().find(|m| m.id.to_string() == node));
    let mut lines = Vec::new();
    for qmgr in named.iter().flat_map(|member| &member.queue_managers) {
        let asked = admin.run_mqsc(qmgr, "DISPLAY QLOCAL(*) CURDEPTH");
        let answer = tokio::time::timeout(PATIENCE, asked)
            .await
            .ok()
            .and_then(Result::ok);
        let Some(answer) = answer.filter(|answer| answer.completion_code == 0) else {
            lines.push(format!(
                "{qmgr} does not answer; any messages stay in its data directory"
            ));
            continue;
        };
        let depths = answer.objects.iter().filter_map(|queue| {
            let depth = attribute(queue, "CURDEPTH").filter(|depth| *depth != "0")?;
            Some(format!("{depth} on {}", attribute(queue, "QUEUE")?))
        });
        lines.push(match depths.collect::<Vec<_>>().join(", ").as_str() {
            "" => format!("{qmgr} holds no messages"),
            depths => format!("{qmgr} holds messages: {depths}"),
        });
    }
    Ok(lines)
}

async fn leave(invocation: &mut Invocation, node: &str) -> Result<(), Failure> {
    if !invocation.options.yes {
        let text = format!(
            "node {node} would be removed from the cluster, and can rejoin only with an empty \
             data directory; confirm with --yes"
        );
        return Err(Failure::Usage(text));
    }
    let connected = invocation.connect(Retry::No).await?;
    for line in holdings(&connected.client, node).await? {
        invocation.output.remark(&line);
    }
    let request = RemoveMemberRequest {
        member: node.to_owned(),
    };
    let left = connected.admin().call(request).await?;
    if !left.queue_managers.is_empty() {
        invocation.output.remark(&format!(
            "{} refuses new messages there and can still be drained; to move it, add it to \
             node.qmgrs of another node",
            left.queue_managers.join(", ")
        ));
    }
    let document = document! { node_id: left.node_id, qmgrs: &left.queue_managers };
    let text = format!("node {} is no longer part of the cluster", left.node_id);
    invocation.output.answer(&text, &document)
}

async fn members(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let members = connected.admin().members().await?;
    let sets = connected.admin().replica_sets("").await?;
    let releases = connected.admin().releases().await?;
    let output = &mut invocation.output;
    if !output.is_text() {
        let nodes = members.members.iter().map(|member| {
            document! {
                id: member.id,
                name: &member.name,
                peer_address: &member.peer_address,
                role: &member.role,
                voter: member.voter,
                site: given(&member.site),
                matched_index: member.matched_index,
                applied_index: member.applied_index,
                problem: given(&member.problem),
                qmgrs: &member.queue_managers,
                replicas: replicas_on(member, &sets),
                release: releases.get(&member.id),
            }
        });
        return output.document(&document! {
            node_id: members.node_id,
            term: members.term,
            applied_index: members.applied_index,
            committed_index: members.committed_index,
            quorum: members.quorum,
            removed: members.removed,
            members: Vec::from_iter(nodes),
        });
    }
    let release = |member: &Member| or_dash(releases.get(&member.id));
    let table = table!(&members.members, |member| {
        "ID" => member.id,
        "NAME" => member.name,
        "ADDRESS" => member.peer_address,
        "ROLE" => member.role,
        "SITE" => member.site,
        // Only the leader knows it.
        "MATCHED" => or_dash((member.matched_index != 0).then_some(member.matched_index)),
        "QUEUE MANAGERS" => member.queue_managers.join(","),
        "REPLICAS" => replicas_on(member, &sets).join(","),
        "RELEASE" => release(member),
    });
    let has_sites = members.members.iter().any(|it| !it.site.is_empty());
    let table = table
        .optional("REPLICAS", !sets.is_empty())
        .optional("SITE", has_sites);
    // Scripts rely on the end of a row, where the number of columns varies.
    let has_column = output.is_terminal();
    table.optional("RELEASE", has_column).print(output)?;
    if !has_column {
        let each = members
            .members
            .iter()
            .map(|m| format!("{} {}", m.name, release(m)));
        output.remark(&format!("releases: {}", Vec::from_iter(each).join(", ")));
    }
    output.remark(&format!(
        "seen from node {}, term {}, applied {} of {}, {}",
        members.node_id,
        members.term,
        members.applied_index,
        members.committed_index,
        if members.quorum {
            "quorum"
        } else {
            "NO QUORUM: definitions cannot change"
        }
    ));
    Ok(())
}

/// A secret with which one machine can join, in place of the node `replaces` unless that is empty.
async fn create_token(
    client: &ferrymq_client::Client,
    lifetime: Duration,
    replaces: String,
) -> Result<String, Failure> {
    let valid_ms = u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX);
    let request = CreateJoinTokenRequest { valid_ms, replaces };
    Ok(client.admin().call(request).await?.token)
}
