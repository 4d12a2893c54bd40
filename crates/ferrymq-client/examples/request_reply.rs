//! Sends a request and answers it. Usually these are two programs.
#![allow(clippy::print_stdout, reason = "an example")]

use std::error::Error;
use std::time::Duration;

use ferrymq_client::{Connection, Get, Put, ReplyQueue};

async fn ask(connection: &Connection) -> Result<(), Box<dyn Error>> {
    let requester = connection.requester(ReplyQueue::default()).await?;
    let request = Put::queue("ORDERS")
        .text("order 1001")
        .property("kind", "status");
    let reply = requester.request(request, Duration::from_secs(30)).await?;
    let message = reply.message.ok_or("no reply within 30 s")?;
    println!("{}", str::from_utf8(&message.data)?);
    Ok(())
}

async fn answer(connection: &Connection) -> Result<(), Box<dyn Error>> {
    let mut requests = connection.consume(Get::queue("ORDERS").selector("kind = 'status'"), 1);
    let (request, mut transaction) = requests.next().await?;
    let status = format!("{} is shipped", str::from_utf8(&request.data)?);
    let reply = Put::reply_to(&request).ok_or("no reply queue")?;
    transaction.put(reply.text(status)).await?;
    Ok(transaction.commit().await?)
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let connection = Connection::from_env().await?;
    tokio::try_join!(ask(&connection), answer(&connection))?;
    connection.close().await;
    Ok(())
}
