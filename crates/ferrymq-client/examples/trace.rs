//! Passes W3C trace context from a producer to a consumer. With OpenTelemetry, the maps are the carriers of `inject` and `extract`.
#![allow(clippy::print_stdout, reason = "an example")]

use std::collections::HashMap;

use ferrymq_client::wire::property::Value;
use ferrymq_client::{Connection, ConnectionError, Get, Put};

#[tokio::main]
pub(crate) async fn main() -> Result<(), ConnectionError> {
    let connection = Connection::from_env().await?;
    let parent = "00-7d1c9e52a04b4f6c8e3d5b2a19f07c64-3f9a1c7e5b2d8046-01";
    let injected = HashMap::from([("traceparent", parent), ("tracestate", "shop=eu")]);
    let mut order = Put::queue("ORDERS").text("order 1002").persistent();
    for (name, value) in injected {
        order = order.property(name, value);
    }
    connection.put(order).await?;

    let mut transaction = connection.transaction();
    if let Some(message) = transaction.get(Get::queue("ORDERS")).await? {
        let mut to_extract = HashMap::new();
        for property in message.descriptor.unwrap_or_default().properties {
            if let Some(Value::String(text)) = property.value {
                to_extract.insert(property.name, text);
            }
        }
        if let Some(parent) = to_extract.get("traceparent") {
            println!("continuing {parent}");
        }
    }
    transaction.commit().await?;
    connection.close().await;
    Ok(())
}
