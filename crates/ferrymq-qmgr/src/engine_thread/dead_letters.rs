//! Requests to the engine about dead letters.

use ferrymq_engine::{
    DeadLetterReply, DeadLetterRequest, DeadLetterStatistics, Failure, Reply, Request as Ask,
};

use super::handle::{Connection, unexpected};

/// Asks the engine about dead letters.
pub(crate) async fn ask(
    connection: &Connection,
    request: DeadLetterRequest,
) -> Result<DeadLetterReply, Failure> {
    match connection.ask(Ask::DeadLetters(Box::new(request))).await? {
        Reply::DeadLetters(reply) => Ok(*reply),
        _ => Err(unexpected()),
    }
}

pub(crate) async fn statistics(connection: &Connection) -> Result<DeadLetterStatistics, Failure> {
    match ask(connection, DeadLetterRequest::Statistics).await? {
        DeadLetterReply::Statistics(statistics) => Ok(statistics),
        _ => Err(unexpected()),
    }
}
