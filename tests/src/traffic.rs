//! A producer and a consumer that go on through crashes, and know for every message whether it was acknowledged.

use std::time::Duration;

use ferrymq_client::{Client, ClientError, ConnectOptions, Session, wire};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

/// Pause before a call is tried again.
const AGAIN: Duration = Duration::from_millis(20);

/// An id of a unit of work: whose it is and its number.
fn id(who: u8, number: u64) -> UnitOfWorkId {
    let mut bytes = [who; 16];
    bytes[8..].copy_from_slice(&number.to_be_bytes());
    UnitOfWorkId::new(bytes)
}

async fn connect(options: &ConnectOptions) -> Client {
    loop {
        if let Ok(client) = Client::connect(options).await {
            // The timeout of the options is for connecting; calls have their own ends.
            return client.with_timeout(None);
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Whether trying again may help: the node is down or going down.
pub(crate) fn is_passing(error: &ClientError) -> bool {
    const PASSING: [ReasonCode; 6] = [
        ReasonCode::CONNECTION_BROKEN,
        ReasonCode::Q_MGR_NOT_AVAILABLE,
        ReasonCode::HOST_NOT_AVAILABLE,
        ReasonCode::IN_DOUBT,
        ReasonCode::STOPPING,
        ReasonCode::STORAGE_MEDIUM_FULL,
    ];
    PASSING.contains(&error.reason()) || error.reason() == ReasonCode::new(2393)
}

/// Puts messages `0..count` to `queue`, each until it is acknowledged: a put that is repeated has the same id and takes
/// effect once.
///
/// # Panics
/// If a put is refused for good.
pub async fn produce(options: ConnectOptions, queue: String, count: u64) {
    let mut client = connect(&options).await;
    for number in 0..count {
        loop {
            let put = wire::PutRequest {
                queue: queue.clone(),
                message: Some(message_of(number.to_string())),
                unit_of_work_id: bytes::Bytes::copy_from_slice(id(1, number).as_bytes()),
                ..wire::PutRequest::default()
            };
            match client.put(put).await {
                Ok(_) => break,
                Err(error) if is_passing(&error) => client = connect(&options).await,
                Err(error) => panic!("put {number}: {error} ({})", error.reason()),
            }
        }
    }
}

/// Gets messages from `queue` under syncpoint, some at a time, until `count` are committed; returns their bodies in the order
/// of the commits. Every fifth unit of work is backed out.
///
/// # Panics
/// If a call is refused for good.
pub async fn consume(options: ConnectOptions, queue: String, count: usize) -> Vec<String> {
    let mut consumer = Consumer {
        options,
        queue,
        next: 0,
        committed: Vec::new(),
    };
    while consumer.committed.len() < count {
        let client = connect(&consumer.options).await;
        match client.session().await {
            Ok(session) => match consumer.work(&client, &session, count).await {
                Ok(()) => {}
                Err(error) if is_passing(&error) => {}
                Err(error) => panic!("consume: {error} ({})", error.reason()),
            },
            Err(error) if is_passing(&error) => {}
            Err(error) => panic!("session: {error} ({})", error.reason()),
        }
    }
    consumer.committed
}

struct Consumer {
    options: ConnectOptions,
    queue: String,
    next: u64,
    committed: Vec<String>,
}

impl Consumer {
    async fn work(
        &mut self,
        client: &Client,
        session: &Session,
        count: usize,
    ) -> Result<(), ClientError> {
        while self.committed.len() < count {
            let uow = id(2, self.next);
            self.next += 1;
            session.begin(Some(uow)).await?;
            let mut bodies = Vec::new();
            for _ in 0..10 {
                let get = get_within(&self.queue, if bodies.is_empty() { 500 } else { 0 });
                match session.get(get, Some(uow)).await? {
                    Some(message) => {
                        bodies.push(String::from_utf8_lossy(&message.data).into_owned());
                    }
                    None => break,
                }
            }
            if self.next.is_multiple_of(5) {
                session.back(uow).await?;
                continue;
            }
            match session.commit(uow).await {
                Ok(()) => self.committed.append(&mut bodies),
                Err(error) if is_passing(&error) => {
                    if self.was_committed(uow).await {
                        self.committed.append(&mut bodies);
                    }
                    return Err(error);
                }
                Err(error) => return Err(error),
            }
        }
        // Kept until here: its end ends the session.
        let _address = client.address();
        Ok(())
    }

    /// Asks for the outcome of a commit whose answer was lost, until there is an answer.
    async fn was_committed(&self, uow: UnitOfWorkId) -> bool {
        loop {
            let client = connect(&self.options).await;
            let request = wire::GetUnitOfWorkRequest {
                unit_of_work_id: bytes::Bytes::copy_from_slice(uow.as_bytes()),
                ..wire::GetUnitOfWorkRequest::default()
            };
            match client.get_unit_of_work(request).await {
                Ok(answer) => {
                    return answer.state() == wire::UnitOfWorkState::Committed;
                }
                Err(error) if is_passing(&error) => tokio::time::sleep(AGAIN).await,
                Err(error) => panic!("outcome: {error} ({})", error.reason()),
            }
        }
    }
}

/// The put of a persistent message.
#[must_use]
pub fn put_to(queue: &str, data: impl Into<bytes::Bytes>) -> wire::PutRequest {
    wire::PutRequest {
        queue: queue.to_owned(),
        message: Some(wire::Message {
            descriptor: Some(wire::MessageDescriptor {
                persistence: wire::Persistence::Persistent.into(),
                ..wire::MessageDescriptor::default()
            }),
            data: data.into(),
        }),
        ..wire::PutRequest::default()
    }
}

/// A get of whatever comes first.
#[must_use]
pub fn get_from(queue: &str) -> wire::GetRequest {
    wire::GetRequest {
        queue: queue.to_owned(),
        ..wire::GetRequest::default()
    }
}

/// A get that waits for a message that the test expects.
#[must_use]
pub fn get_waiting(queue: &str) -> wire::GetRequest {
    get_within(queue, 60_000)
}

/// `put` with a changed descriptor.
#[must_use]
pub fn described(
    mut put: wire::PutRequest,
    change: impl FnOnce(&mut wire::MessageDescriptor),
) -> wire::PutRequest {
    let message = put.message.get_or_insert_default();
    change(message.descriptor.get_or_insert_default());
    put
}

/// The put of a non-persistent message.
#[must_use]
pub fn non_persistent(queue: &str, data: impl Into<bytes::Bytes>) -> wire::PutRequest {
    let persistence = wire::Persistence::NonPersistent;
    described(put_to(queue, data), |d| d.set_persistence(persistence))
}

/// Gets all messages one by one, and returns the number in the first four bytes of each.
///
/// # Panics
/// If a get fails.
pub async fn drain(client: &Client, queue: &str) -> Vec<u32> {
    let mut numbers = Vec::new();
    while let Some(message) = client.get(get_from(queue)).await.expect("get") {
        let head = message.data.first_chunk().expect("four bytes");
        numbers.push(u32::from_be_bytes(*head));
    }
    numbers
}

/// A browse of all messages.
#[must_use]
pub fn browse_of(queue: &str) -> wire::BrowseRequest {
    wire::BrowseRequest {
        queue: queue.to_owned(),
        ..wire::BrowseRequest::default()
    }
}

/// Opens a queue for gets.
#[must_use]
pub fn open_input(queue: &str, input: wire::InputUse) -> wire::OpenCall {
    wire::OpenCall {
        queue: queue.to_owned(),
        input: input.into(),
        ..wire::OpenCall::default()
    }
}

/// Opens a queue for puts.
#[must_use]
pub fn open_output(queue: &str) -> wire::OpenCall {
    wire::OpenCall {
        queue: queue.to_owned(),
        output: true,
        ..wire::OpenCall::default()
    }
}

/// Opens a queue for browsing.
#[must_use]
pub fn open_browse(queue: &str) -> wire::OpenCall {
    wire::OpenCall {
        queue: queue.to_owned(),
        browse: true,
        ..wire::OpenCall::default()
    }
}

/// A subscription. With a name it is durable, and is resumed if it exists.
#[must_use]
pub fn subscribe_to(name: &str, topic: &str) -> wire::SubscribeCall {
    wire::SubscribeCall {
        name: name.into(),
        topic_string: topic.into(),
        durable: !name.is_empty(),
        create: true,
        resume: !name.is_empty(),
        ..wire::SubscribeCall::default()
    }
}

/// `get` as a session's call, outside syncpoint.
#[must_use]
pub fn get_call(get: wire::GetRequest) -> wire::GetCall {
    wire::GetCall {
        get: Some(get),
        ..wire::GetCall::default()
    }
}

/// A message without a descriptor.
#[must_use]
pub fn message_of(data: impl Into<bytes::Bytes>) -> wire::Message {
    wire::Message {
        data: data.into(),
        ..wire::Message::default()
    }
}

/// A get that waits. Through a handle, `queue` is empty.
#[must_use]
pub fn get_within(queue: &str, wait_ms: u32) -> wire::GetRequest {
    wire::GetRequest {
        wait_ms,
        ..get_from(queue)
    }
}

/// A string property.
#[must_use]
pub fn text_property(name: &str, text: &str) -> wire::Property {
    wire::Property {
        name: name.to_owned(),
        value: Some(wire::property::Value::String(text.to_owned())),
    }
}
