//! Nodes with users, and callers that use nothing but gRPC metadata.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_proto::{admin_v1, v1};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::check;
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::warnings::REFUSALS;
use ferrymq_tls::{ClientTls, ServerRule};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

pub(crate) const PASSWORD: &str = "corr\u{e8}ct: horse";

/// Queue `Q`, and channel `APP` on which certificates and credentials are optional.
pub(crate) const OBJECTS: &str = "DEFINE QLOCAL(Q);DEFINE CHANNEL(APP) CHLTYPE(SVRCONN) SSLCAUTH(OPTIONAL);\
    DEFINE AUTHINFO(PW) AUTHTYPE(IDPWOS) CHCKCLNT(OPTIONAL) FAILDLAY(0);ALTER QMGR CONNAUTH(PW)";

pub(crate) async fn start(mut nodes: Nodes) -> Nodes {
    // Every test of this suite has somebody refused, at the port of the nodes too.
    nodes.expect_logged(REFUSALS);
    nodes.expect_logged(&[
        "refused a call from another node",
        "refused a request to join",
    ]);
    nodes.start_all().await;
    for number in nodes.numbers() {
        run(&nodes, number, OBJECTS).await;
    }
    nodes
}

pub(crate) async fn one_node() -> Nodes {
    start(Nodes::prepare(1, false).await).await
}

/// Runs MQSC commands that are separated by semicolons.
pub(crate) async fn run(nodes: &Nodes, number: usize, script: &str) {
    for command in script.split_terminator(';') {
        nodes.define(number, command).await;
    }
}

/// The output of a successful command of the administrator at node 1.
#[track_caller]
pub(crate) fn cli(nodes: &Nodes, arguments: &str) -> String {
    check(&nodes.run_line(1, arguments), 0).0
}

/// The error output of a command that must fail.
#[track_caller]
pub(crate) fn cli_error(nodes: &Nodes, arguments: &str) -> String {
    let output = nodes.run_line(1, arguments);
    assert!(!output.status.success(), "{arguments}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

pub(crate) fn add_user(nodes: &Nodes, arguments: &str) {
    std::fs::write(nodes.path("password"), format!("\u{feff}{PASSWORD}\r\n"))
        .expect("write the password");
    cli(
        nodes,
        &format!("auth user add {arguments} --new-password-file password"),
    );
}

/// The reason code of a call; 0 for success.
pub(crate) fn reason<T>(result: Result<T, Status>) -> u32 {
    result.map_or_else(|status| CallError::from_status(&status).reason.get(), |_| 0)
}

/// One connection that names channel `APP`.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) transport: Channel,
    authorization: Option<String>,
}

impl Caller {
    pub(crate) async fn connect(nodes: &Nodes, number: usize, certificate: Option<&str>) -> Self {
        let address = nodes.address(number).to_string();
        Self::connect_to(nodes, &address, certificate).await
    }

    pub(crate) async fn connect_to(
        nodes: &Nodes,
        address: &str,
        certificate: Option<&str>,
    ) -> Self {
        let mut files = nodes
            .application_as(1, certificate.unwrap_or("app"))
            .tls
            .expect("TLS files");
        files.certificate_and_key.take_if(|_| certificate.is_none());
        let tls = ClientTls::load(&files, ServerRule::HostName).expect("valid TLS files");
        let targets = [address.parse().expect("an address")];
        let connection = ferrymq_transport::connect(&targets, Some(&tls), PATIENCE).await;
        Self {
            transport: connection.expect("a connection").channel(),
            authorization: None,
        }
    }

    pub(crate) fn with_authorization(&self, value: &str) -> Self {
        Self {
            authorization: Some(value.to_owned()),
            ..self.clone()
        }
    }

    pub(crate) fn with_password(&self, user: &str, password: &str) -> Self {
        self.with_authorization(&format!(
            "Basic {}",
            STANDARD.encode(format!("{user}:{password}"))
        ))
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request
            .metadata_mut()
            .insert("ferrymq-channel", "APP".parse().expect("ASCII"));
        if let Some(value) = &self.authorization {
            request
                .metadata_mut()
                .insert("authorization", value.parse().expect("ASCII"));
        }
        request
    }

    pub(crate) async fn send(&self, put: v1::PutRequest) -> Result<(), Status> {
        MessagingClient::new(self.transport.clone())
            .put(self.request(put))
            .await
            .map(drop)
    }

    /// The reason code of a put to `Q`.
    pub(crate) async fn put(&self) -> u32 {
        reason(self.send(put_to("Q", "confidential body")).await)
    }

    pub(crate) async fn who_am_i(&self) -> Result<admin_v1::WhoAmIResponse, Status> {
        let mut auth = admin_v1::auth_client::AuthClient::new(self.transport.clone());
        Ok(auth
            .who_am_i(self.request(admin_v1::WhoAmIRequest {}))
            .await?
            .into_inner())
    }

    pub(crate) async fn session(&self) -> IdleSession {
        let (requests, sent) = mpsc::channel(1);
        let opened = MessagingClient::new(self.transport.clone())
            .session(self.request(ReceiverStream::new(sent)))
            .await;
        IdleSession {
            requests,
            responses: opened.expect("a session").into_inner(),
        }
    }
}

/// A session without calls.
pub(crate) struct IdleSession {
    requests: mpsc::Sender<v1::SessionRequest>,
    responses: Streaming<v1::SessionResponse>,
}

impl IdleSession {
    pub(crate) async fn assert_cut_off(mut self) {
        let ended = tokio::time::timeout(PATIENCE, self.responses.message()).await;
        assert!(matches!(ended, Ok(Err(_))), "{ended:?}");
    }

    pub(crate) async fn assert_closes_normally(mut self) {
        drop(self.requests);
        while self
            .responses
            .message()
            .await
            .expect("the session was not cut off")
            .is_some()
        {}
    }
}
