//! A TCP relay that loses requests or answers on demand.

use std::time::Duration;

use ferrymq_client::Target;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Applies to the connections that are open when it is set. Later ones work normally.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    LoseRequests,
    LoseAnswers,
    /// The client sees the end, and the node only when the next fault is set.
    CutClient,
    Cut,
}

/// Runs until the test's runtime ends.
pub(crate) struct Relay {
    pub(crate) target: Target,
    fault: watch::Sender<Fault>,
}

impl Relay {
    pub(crate) async fn to(node: Target) -> Self {
        Self::with_time_per_byte(node, Duration::ZERO).await
    }

    /// A slow relay, which takes no faults.
    pub(crate) async fn with_time_per_byte(node: Target, time: Duration) -> Self {
        // On the node's address, which its certificate names.
        let listener = TcpListener::bind((node.host.as_str(), 0)).await.unwrap();
        let fault = watch::Sender::new(Fault::None);
        let relay = Self {
            target: listener.local_addr().unwrap().into(),
            fault: fault.clone(),
        };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, node.to_string(), fault.subscribe(), time));
            }
        });
        relay
    }

    pub(crate) fn set(&self, fault: Fault) {
        self.fault.send_replace(fault);
    }
}

async fn forward(
    mut client: TcpStream,
    node: String,
    mut faults: watch::Receiver<Fault>,
    time_per_byte: Duration,
) -> Option<()> {
    let mut node = TcpStream::connect(node).await.ok()?;
    client.set_nodelay(true).and(node.set_nodelay(true)).ok()?;
    if !time_per_byte.is_zero() {
        let (client, node) = (client.split(), node.split());
        return tokio::select! {
            ended = trickle(client.0, node.1, time_per_byte) => ended,
            ended = trickle(node.0, client.1, time_per_byte) => ended,
        };
    }
    let (mut request, mut answer, mut fault) = (vec![0; 65_536], vec![0; 65_536], Fault::None);
    loop {
        let (read, buffer, to, lost_by) = tokio::select! {
            biased;
            _ = faults.changed() => {
                fault = *faults.borrow();
                match fault {
                    Fault::Cut => return None,
                    Fault::CutClient => break,
                    _ => continue,
                }
            }
            read = client.read(&mut request) => (read, &request, &mut node, Fault::LoseRequests),
            read = node.read(&mut answer) => (read, &answer, &mut client, Fault::LoseAnswers),
        };
        let length = read.ok().filter(|length| *length > 0)?;
        if fault != lost_by {
            to.write_all(&buffer[..length]).await.ok()?;
        }
    }
    drop(client);
    faults.changed().await.ok()
}

async fn trickle(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    time_per_byte: Duration,
) -> Option<()> {
    let mut segment = [0; 1_500];
    loop {
        let length = from.read(&mut segment).await.ok().filter(|n| *n > 0)?;
        tokio::time::sleep(time_per_byte * u32::try_from(length).ok()?).await;
        to.write_all(&segment[..length]).await.ok()?;
    }
}
