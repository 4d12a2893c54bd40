//! `ferrymq cluster recover`: forced recovery of the definitions, and the forced switch of sites.

use std::path::Path;

use ferrymq_metadata::{ForcedRecovery, MAIN_SITE, RecoveryOptions};
use ferrymq_node::{Recovered, SiteCopies, recover_definitions};
use ferrymq_runtime::config::NodeConfig;
use serde::Serialize;

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::document;

fn document(node: &str, recovered: &Recovered) -> impl Serialize {
    let copy = &recovered.definitions;
    let qmgrs = recovered.queue_managers.iter().map(|(name, copies)| {
        let own = copies.own.as_ref().and_then(|it| it.as_ref().ok());
        let others = copies
            .others
            .iter()
            .map(crate::commands::replica::copies::document);
        document! {
            qmgr: name.as_str(),
            position: own.map(|it| it.position),
            newest: own.and_then(|it| it.newest).map(|time| time.to_string()),
            prepared: own.map(|it| &it.prepared),
            problem: copies.own.as_ref().and_then(|it| it.as_ref().err()),
            others: Vec::from_iter(others),
        }
    });
    let excluded = copy
        .others
        .iter()
        .filter(|it| !is_kept(copy, &it.node))
        .map(|other| {
            document! {
                node: &other.node,
                last_index: other.last_index.as_ref().ok(),
                later: other.is_later,
                problem: other.last_index.as_ref().err(),
            }
        });
    document! {
        node,
        last_index: copy.last_index,
        last_change: copy.last_change.map(|time| time.to_string()),
        excluded: Vec::from_iter(excluded),
        qmgrs: Vec::from_iter(qmgrs),
    }
}

fn is_kept(copy: &ForcedRecovery, node: &str) -> bool {
    copy.kept.iter().any(|it| it.name == node)
}

/// What a queue manager continues from in a forced switch.
fn copy_lines(node: &str, name: &str, copies: &SiteCopies) -> Vec<String> {
    let mut lines = Vec::new();
    match &copies.own {
        Some(Ok(own)) if own.position == 0 => lines.push(format!("{name} on {node}: empty")),
        Some(Ok(own)) => {
            let newest = own
                .newest
                .map(|time| format!("; its newest message or commit is from {time}"));
            lines.push(format!(
                "{name} on {node}: position {}{}",
                own.position,
                newest.unwrap_or_default()
            ));
            lines.extend(own.prepared.iter().map(|xid| format!(
                "{name} has prepared XA branch {xid}; settle it with `ferrymq xa` before its transaction manager connects"
            )));
        }
        Some(Err(why)) => lines.push(format!("{name} on {node}: unreadable ({why})")),
        None if copies.others.is_empty() => {
            lines.push(format!(
                "{name} has NO COPY in this site, and stays down; restore a backup"
            ));
        }
        None => {}
    }
    lines.extend(copies.others.iter().map(|it| match it.position {
        Some(position) => format!("{name} on {}: position {position}", it.node),
        None => format!("{name} on {}: {} ({})", it.node, it.state, it.problem),
    }));
    let own = copies.own.as_ref().and_then(|it| it.as_ref().ok());
    let mut positions = copies.others.iter().map(|it| it.position);
    if positions.any(|it| it.is_none() || it > own.map(|own| own.position)) {
        lines.push(format!(
            "{name} may continue from another node's copy; after the start, list its prepared XA branches with `ferrymq xa list`"
        ));
    }
    lines
}

/// One line for each node's copy.
fn comparison(node: &str, recovered: &Recovered) -> Vec<String> {
    let copy = &recovered.definitions;
    let changed = copy
        .last_change
        .map(|time| format!("; the newest was made or altered at {time}"));
    let own = format!(
        "{node}: definitions up to log entry {}{}",
        copy.last_index,
        changed.unwrap_or_default()
    );
    let others = copy.others.iter().map(|other| {
        let state = match &other.last_index {
            Ok(index) if other.is_later => {
                format!("later definitions, up to log entry {index}, which a recovery discards")
            }
            Ok(index) => format!("no later definitions (log entry {index})"),
            Err(why) => format!("not compared, so it may have had later definitions ({why})"),
        };
        format!("{}: {state}", other.node)
    });
    let all = recovered.queue_managers.iter();
    let copies = all.flat_map(|(name, copies)| copy_lines(node, name.as_str(), copies));
    [own].into_iter().chain(others).chain(copies).collect()
}

pub(super) async fn run(
    invocation: &mut Invocation,
    config_file: &Path,
    discard_later_data: bool,
    site: Option<String>,
) -> Result<(), Failure> {
    let config = NodeConfig::load(config_file)?;
    crate::commands::data_owner::warn_if_root(invocation, &config.node.data_dir);
    let node = config.node.name.clone();
    let in_site = config.site() != MAIN_SITE;
    let is_confirmed = invocation.options.yes;
    let options = RecoveryOptions {
        is_confirmed,
        discards_later_data: discard_later_data,
        site: site.clone(),
    };
    let copy = Box::pin(recover_definitions(config, options)).await?;
    let others = copy.definitions.others.iter().map(|it| it.node.as_str());
    let excluded = Vec::from_iter(others.filter(|it| !is_kept(&copy.definitions, it))).join(", ");
    let output = &mut invocation.output;
    if !is_confirmed {
        for line in comparison(&node, &copy) {
            output.remark(&line);
        }
        if let Some(site) = site {
            return Err(Failure::Usage(format!(
                "site {site} would continue from its latest copies. Later puts would be lost, and messages that were consumed later would return. \
                 Make sure that these nodes are stopped: {excluded}. Then confirm with --yes"
            )));
        }
        return Err(Failure::Usage(format!(
            "{node} would become the only voter, and every other node would have to join again. \
             Changes that only they have would be lost. Make sure that they are stopped, then confirm with --yes{}",
            if in_site {
                ". To keep the other nodes of its site, add --site"
            } else {
                ""
            }
        )));
    }
    if !output.is_text() {
        return output.document(&document(&node, &copy));
    }
    output.lines(comparison(&node, &copy))?;
    if let Some(site) = site {
        output.line(&format!(
            "site {site} takes over when this node starts: ferrymq serve --config {}",
            config_file.display()
        ))?;
        output.remark(&format!(
            "then, in a uniform cluster, run `ferrymq cluster repair`. These nodes can join again with `ferrymq cluster token --replace NODE`: {excluded}"
        ));
        return Ok(());
    }
    output.line(&format!(
        "{node} is the only voter; start it: ferrymq serve --config {}",
        config_file.display()
    ))?;
    output.remark(
        "then run `ferrymq replica recover` for each replicated queue manager, and join the other \
         nodes with `ferrymq cluster token --replace NODE`",
    );
    Ok(())
}
