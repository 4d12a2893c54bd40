//! `ferrymq cluster log-level`.

use ferrymq_client::admin_wire::{GetLogLevelRequest, SetLogLevelRequest};
use ferrymq_operations::Transport as _;
use serde_json::json;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(
    invocation: &mut Invocation,
    node: Option<String>,
    level: Option<String>,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let (admin, node) = (connected.admin(), node.unwrap_or_default());
    let (node, level) = if let Some(level) = level {
        let request = SetLogLevelRequest {
            node,
            level: level.clone(),
        };
        (admin.call(request).await?.node, level)
    } else {
        let current = admin.call(GetLogLevelRequest { node }).await?;
        (current.node, current.level)
    };
    let text = format!("the log level of {node} is {level}");
    invocation
        .output
        .answer(&text, &json!({"node": node, "level": level}))
}
