//! Processes each order in a transaction, until the queue is empty.
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use ferrymq_client::{Connection, ConnectionError, Get};

#[tokio::main]
pub(crate) async fn main() -> Result<(), ConnectionError> {
    let connection = Connection::from_env().await?;
    loop {
        let mut transaction = connection.transaction();
        let next = Get::queue("ORDERS").wait(Duration::from_secs(1));
        let Some(message) = transaction.get(next).await? else {
            break;
        };
        let Ok(order) = str::from_utf8(&message.data) else {
            transaction.reject("the order is not UTF-8").await?;
            continue;
        };
        // Puts made with `transaction.put` commit together with the get.
        match transaction.commit().await {
            Ok(()) => println!("processed {order}"),
            // The connection was lost: the order is delivered again.
            Err(ConnectionError::BackedOut { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    connection.close().await;
    Ok(())
}
