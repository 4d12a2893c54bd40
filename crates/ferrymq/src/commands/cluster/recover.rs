//! `ferrymq cluster recover`: forced recovery of the definitions.

use std::path::Path;

use ferrymq_metadata::{ForcedRecovery, RecoveryOptions};
use ferrymq_node::recover_definitions;
use ferrymq_runtime::config::NodeConfig;
use serde::Serialize;

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::document;

fn document(node: &str, copy: &ForcedRecovery) -> impl Serialize {
    let excluded = copy.others.iter().map(|other| {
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
    }
}

/// One line for each node's copy.
fn comparison(node: &str, copy: &ForcedRecovery) -> Vec<String> {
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
    [own].into_iter().chain(others).collect()
}

pub(super) async fn run(
    invocation: &mut Invocation,
    config_file: &Path,
    discard_later_data: bool,
) -> Result<(), Failure> {
    let config = NodeConfig::load(config_file)?;
    crate::commands::data_owner::warn_if_root(invocation, &config.node.data_dir);
    let node = config.node.name.clone();
    let mut options = RecoveryOptions::default();
    options.is_confirmed = invocation.options.yes;
    options.discards_later_data = discard_later_data;
    let copy = Box::pin(recover_definitions(config, options)).await?;
    let output = &mut invocation.output;
    if !options.is_confirmed {
        for line in comparison(&node, &copy) {
            output.remark(&line);
        }
        return Err(Failure::Usage(format!(
            "{node} would become the only voter, and every other node would have to join again. \
             Changes that only they have would be lost. Make sure that they are stopped, then confirm with --yes"
        )));
    }
    if !output.is_text() {
        return output.document(&document(&node, &copy));
    }
    output.lines(comparison(&node, &copy))?;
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
