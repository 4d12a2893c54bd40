//! `ferrymq cluster log-level`.

use serde_json::json;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(
    invocation: &mut Invocation,
    node: Option<String>,
    level: Option<String>,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let (cluster, node) = (connected.client.cluster(), node.unwrap_or_default());
    let (node, level) = match level {
        Some(level) => (cluster.set_log_level(&node, &level).await?, level),
        None => cluster.log_level(&node).await?,
    };
    let text = format!("the log level of {node} is {level}");
    invocation
        .output
        .answer(&text, &json!({"node": node, "level": level}))
}
