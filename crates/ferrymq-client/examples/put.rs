//! Puts a persistent message. Source `app.env` first.
#![allow(clippy::print_stdout, reason = "an example")]

use ferrymq_client::{Connection, ConnectionError, Put};

#[tokio::main]
pub(crate) async fn main() -> Result<(), ConnectionError> {
    let connection = Connection::from_env().await?;
    let order = Put::queue("ORDERS").text("order 1001").persistent();
    let receipt = connection.put(order).await?;
    println!("put at {}", receipt.queue_manager);
    connection.close().await;
    Ok(())
}
