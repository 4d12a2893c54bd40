//! The names of the Rust client that the manual of release 0.3.0 gives. Its examples have the rest, and are compiled too.

use std::time::Duration;

use ferrymq_client::wire::property::Value;
use ferrymq_client::{
    Client, Connection, ConnectionError, ConnectionOptions, Event, Get, MessageConsumer, Outcome,
    Put, ReasonCode, Receipt, Reconnect, ReplyQueue, RequestHandle, Session, Transaction,
};

#[expect(dead_code, reason = "it only has to compile")]
async fn program(
    options: ConnectionOptions,
    client: Client,
) -> Result<(), Box<dyn std::error::Error>> {
    let options = options.on_event(|event| match event {
        Event::Moved { queue_manager, .. } | Event::MoveFailed { queue_manager, .. } => {
            assert_eq!(queue_manager, "QM1");
        }
        _ => {}
    });
    let connection = Connection::connect(options).await?;
    let put = Put::queue("A").property("kind", "a");
    let _ = Value::String("a".into());
    match connection.put(put).await {
        Ok(Receipt { queue_manager, .. }) | Err(ConnectionError::BackedOut { queue_manager }) => {
            assert_eq!(queue_manager, "QM1");
        }
        Err(ConnectionError::InDoubt(doubt)) => {
            let _: Outcome = connection.resolve(&doubt, Duration::ZERO).await?;
        }
        Err(error) => assert_eq!(error.reason(), ReasonCode::Q_FULL),
    }
    drop::<Transaction>(connection.transaction());
    drop::<MessageConsumer>(connection.consume(Get::queue("A"), 1));
    let _: RequestHandle = connection.requester(ReplyQueue::default()).await?;
    let _: Session = client.session().await?;
    Ok(())
}

#[test]
fn the_documented_options_keep_their_names_and_defaults() {
    let url = |name: &str| (name == "FERRYMQ_URL").then(|| "http://127.0.0.1:1414".to_owned());
    let options = ConnectionOptions::from_variables(url).unwrap();
    assert!(options.application.is_some());
    assert_eq!(options.reconnect, None::<Reconnect>);
    assert_eq!(options.reconnect_timeout, Duration::from_mins(30));
    assert_eq!(options.restart_timeout, Duration::from_secs(20));
    assert_eq!(options.heartbeat_timeout, None::<Duration>);
    assert_eq!(options.in_doubt_timeout, None::<Duration>);
}
