//! FerryMQ's `Send`, called as by a generated client.

use bytes::Bytes;
use ferrymq_proto::queues_v1::queues_client::QueuesClient;
use ferrymq_proto::queues_v1::{Message, SendRequest};
use tokio::runtime::Runtime;
use tokio_rustls::TlsConnector;
use tonic::transport::Channel;

use super::{Producer, Queue, grpc};
use crate::Result;

pub(super) struct Sender {
    client: QueuesClient<Channel>,
    runtime: Runtime,
    queue: Queue,
    stored: usize,
}

impl Sender {
    pub(super) fn connect(port: u16, tls: &TlsConnector, queue: &Queue) -> Result<Self> {
        let (runtime, channel) = grpc::connect(port, Some(tls))?;
        Ok(Self {
            client: QueuesClient::new(channel),
            runtime,
            queue: queue.clone(),
            stored: 0,
        })
    }
}

impl Producer for Sender {
    fn put(&mut self, body: &[u8]) -> Result<()> {
        self.put_to(&self.queue.clone(), body)
    }

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()> {
        let mut request = tonic::Request::new(SendRequest {
            send_id: format!("{:032x}", rand::random::<u128>()),
            queue: queue.name.clone(),
            message: Some(Message {
                data: Bytes::copy_from_slice(body),
                ..Message::default()
            }),
            ..SendRequest::default()
        });
        grpc::introduce(&mut request)?;
        self.runtime.block_on(self.client.send(request))?;
        self.stored += 1;
        Ok(())
    }

    fn confirmations(&mut self) -> Result<usize> {
        Ok(std::mem::take(&mut self.stored))
    }
}
