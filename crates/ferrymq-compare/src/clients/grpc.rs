//! A blocking gRPC stream. Its runtime has no thread of its own, so data moves only while the caller waits in it.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_proto::v1::{SessionRequest, SessionResponse};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::{PATIENCE, Result};

const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// Puts that share one gRPC message, outside a transaction.
pub(super) const BATCH_MAX: usize = 64;

/// Mutual TLS with `ca.crt`, `USER.crt` and `USER.key` of a directory.
pub(super) fn tls(directory: &Path, user: &str) -> Result<TlsConnector> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(directory.join("ca.crt"))?)?;
    let certificate = CertificateDer::from_pem_file(directory.join(format!("{user}.crt")))?;
    let key = PrivateKeyDer::from_pem_file(directory.join(format!("{user}.key")))?;
    #[expect(deprecated, reason = "ring has no post-quantum key exchange")]
    let mut config = ClientConfig::builder_with_provider(crypto::ring::default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate], key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config).into())
}

pub(super) fn connect(port: u16, tls: Option<&TlsConnector>) -> Result<(Runtime, Channel)> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .tcp_nodelay(true)
        .connect_timeout(PATIENCE)
        .timeout(PATIENCE)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let channel = match tls.cloned() {
        None => runtime.block_on(endpoint.connect()),
        Some(tls) => {
            let connector = tower::service_fn(move |_: Uri| {
                let tls = tls.clone();
                async move {
                    let socket = TcpStream::connect(address).await?;
                    socket.set_nodelay(true)?;
                    let stream = tls.connect(address.ip().into(), socket).await;
                    stream.map(TokioIo::new)
                }
            });
            runtime.block_on(endpoint.connect_with_connector(connector))
        }
    };
    let channel = channel.map_err(|error| format!("connect to {address}: {error:?}"))?;
    Ok((runtime, channel))
}

/// As an application of QM1 in a cluster of `ferrymq init`.
pub(super) fn introduce<T>(request: &mut tonic::Request<T>) -> Result<()> {
    let metadata = request.metadata_mut();
    metadata.insert("ferrymq-queue-manager", "QM1".parse()?);
    metadata.insert("ferrymq-channel", "APP.SVRCONN".parse()?);
    Ok(())
}

/// A session of `ferrymq.v1.Messaging`.
pub(super) struct Stream {
    requests: UnboundedSender<SessionRequest>,
    answers: Streaming<SessionResponse>,
    runtime: Runtime,
}

impl Stream {
    /// With TLS, it connects as an application of QM1 in a cluster of `ferrymq init`.
    pub(super) fn open(port: u16, tls: Option<&TlsConnector>) -> Result<Self> {
        let (runtime, channel) = connect(port, tls)?;
        let (requests, receiver) = unbounded_channel();
        let mut request = tonic::Request::new(UnboundedReceiverStream::new(receiver));
        if tls.is_some() {
            introduce(&mut request)?;
        }
        let answers = runtime.block_on(MessagingClient::new(channel).session(request))?;
        Ok(Self {
            requests,
            answers: answers.into_inner(),
            runtime,
        })
    }

    /// Queues a request until the caller next waits.
    pub(super) fn send(&self, request: SessionRequest) -> Result<()> {
        Ok((self.requests.send(request)).map_err(|_| "the server ended the stream")?)
    }

    /// Gives the connection one turn to write the queued requests.
    pub(super) fn flush(&self) {
        self.runtime.block_on(tokio::task::yield_now());
    }

    /// Gives a request that has no answer the time to reach the server.
    pub(super) fn pause(&self) {
        (self.runtime).block_on(async { tokio::time::sleep(Duration::from_millis(5)).await });
    }

    /// The next answer, or `None` if none comes within `wait`. With zero it takes only an answer that has been read already.
    fn next(&mut self, wait: Duration) -> Result<Option<SessionResponse>> {
        let answer = self.runtime.block_on(async {
            if wait.is_zero() {
                tokio::select! {
                    biased;
                    answer = self.answers.message() => Some(answer),
                    () = std::future::ready(()) => None,
                }
            } else {
                timeout(wait, self.answers.message()).await.ok()
            }
        });
        match answer.transpose()? {
            Some(None) => Err("the server ended the stream".into()),
            answer => Ok(answer.flatten()),
        }
    }

    /// Passes answers to `count` until it has counted something and no answer is left. Returns the sum, or 0 after `wait`.
    pub(super) fn poll(
        &mut self,
        wait: Duration,
        mut count: impl FnMut(SessionResponse) -> Result<usize>,
    ) -> Result<usize> {
        let mut sum = 0;
        while let Some(answer) = self.next(if sum == 0 { wait } else { Duration::ZERO })? {
            sum += count(answer)?;
        }
        Ok(sum)
    }

    /// As [`Self::poll`], but fails if nothing is counted within [`PATIENCE`].
    pub(super) fn wait(
        &mut self,
        count: impl FnMut(SessionResponse) -> Result<usize>,
    ) -> Result<usize> {
        match self.poll(PATIENCE, count)? {
            0 => Err(format!("the server did not answer within {} s", PATIENCE.as_secs()).into()),
            sum => Ok(sum),
        }
    }
}
