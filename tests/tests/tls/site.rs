//! Nodes with their PKI, and the clients that the tests connect with.

use std::process::{Command, Output};

use ferrymq_client::{Client, Session};
use ferrymq_tests::cluster::{Nodes, binary};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::until;
use ferrymq_tests::warnings::REFUSALS;

use crate::tls::pki::{APPLICATION, Pki, Spec};

/// A gRPC message with a `PutRequest` for queue `Q`.
const PUT: &[u8] = b"\0\0\0\0\x05\x12\x01Q\x22\0";

/// Lets curl use weak certificates and old protocols, so that the refusal is the node's.
const PERMISSIVE_OPENSSL: &str = "openssl_conf=init\n[init]\nssl_conf=ssl\n[ssl]\nsystem_default=all\n[all]\nCipherString=DEFAULT@SECLEVEL=0\n";

pub(crate) const NODE: Spec<'static> = Spec {
    subject: "/O=FerryMQ/CN=QM1",
    extensions: "extendedKeyUsage=serverAuth,clientAuth",
    ..APPLICATION
};

pub(crate) struct Site {
    pub(crate) nodes: Nodes,
    pub(crate) pki: Pki,
}

pub(crate) async fn works(session: &Session) -> bool {
    session.put(put_to("Q", "x"), None).await.is_ok()
}

impl Site {
    pub(crate) async fn prepare(count: usize, together: bool) -> Self {
        let nodes = Nodes::prepare(count, together).await;
        nodes.expect_logged(REFUSALS);
        // Certificate files change under running nodes, which may read them at any moment.
        nodes.expect_logged(&["FMQ9047E", "FMQ9401W", "FMQ9402E"]);
        // The tests of limits: too many connections, and a data directory that others can read.
        nodes.expect_logged(&["FMQ9421W", "FMQ9430W"]);
        let directory = nodes.data(1).parent().unwrap().to_owned();
        Self {
            nodes,
            pki: Pki { directory },
        }
    }

    /// Starts a node with queue `Q` and channel `APP.SVRCONN`.
    pub(crate) async fn start(&mut self, number: usize) {
        self.nodes.bring_up(number).await;
        self.define_objects(number).await;
    }

    pub(crate) async fn define_objects(&self, number: usize) {
        self.nodes.define(number, "DEFINE QLOCAL(Q) REPLACE").await;
        self.nodes
            .define(
                number,
                "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12_OR_HIGHER) REPLACE",
            )
            .await;
    }

    pub(crate) async fn alter_channel(&self, attributes: &str) -> String {
        self.nodes
            .define(
                1,
                &format!("ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) {attributes}"),
            )
            .await
    }

    /// `host:port` of the first node.
    pub(crate) fn address(&self) -> String {
        self.nodes.address(1).to_string()
    }

    /// Issues a certificate for the nodes' address and for `NAME.test`.
    pub(crate) fn issue_node(&self, name: &str, spec: Spec<'_>) {
        let address = self.address();
        let (ip, _) = address.split_once(':').unwrap();
        let extensions = &format!(
            "{}\nsubjectAltName=IP:{ip},DNS:{name}.test",
            spec.extensions
        );
        self.pki.issue(name, Spec { extensions, ..spec });
    }

    pub(crate) async fn session(&self, name: &str) -> Session {
        self.try_session(name)
            .await
            .expect("the application is admitted")
    }

    pub(crate) async fn try_session(&self, name: &str) -> Option<Session> {
        let mut options = self.nodes.application_as(1, name);
        options.timeout = None;
        let session = Client::connect(&options).await.ok()?.session().await.ok()?;
        works(&session).await.then_some(session)
    }

    /// The headers, body and errors of a request.
    pub(crate) fn curl(&self, arguments: &str) -> String {
        let mut curl = Command::new("curl");
        self.pki.write("curl.cnf", PERMISSIVE_OPENSSL);
        curl.env("OPENSSL_CONF", "curl.cnf");
        curl.args([
            "-qsSi",
            "--noproxy",
            "*",
            "--max-time",
            "60",
            "--cacert",
            "ca.crt",
        ])
        .args(arguments.split_whitespace());
        let output = curl
            .current_dir(&self.pki.directory)
            .output()
            .expect("curl is installed");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Whether curl can put a message with certificate `name`, or with none if that is empty.
    pub(crate) fn admits(&self, name: &str, options: &str) -> bool {
        self.admits_at(&self.address(), name, options)
    }

    /// As [`admits`](Self::admits), reaching the first node under another host name.
    pub(crate) fn admits_at(&self, host: &str, name: &str, options: &str) -> bool {
        self.pki.write("put", PUT);
        let identity = if name.is_empty() {
            String::new()
        } else {
            format!("--cert {name}.crt --key {name}.key")
        };
        let answer = self.curl(&format!(
            "--http2 {identity} {options} -H content-type:application/grpc -H ferrymq-channel:APP.SVRCONN --data-binary @put \
             --connect-to ::{} https://{host}/ferrymq.v1.Messaging/Put",
            self.address()
        ));
        assert!(
            !answer.contains("curl: (58)"),
            "curl cannot use {name}: {answer}"
        );
        answer.contains("grpc-status: 0")
    }

    /// Whether the first node presents certificate `name` to `openssl s_client`.
    pub(crate) fn presents(&self, name: &str, more_alpn: &str) -> bool {
        let mut client = Command::new("openssl");
        client.args([
            "s_client",
            "-connect",
            &self.address(),
            "-alpn",
            &format!("h2{more_alpn}"),
        ]);
        let shown = client.output().unwrap().stdout;
        String::from_utf8_lossy(&shown).contains(&self.pki.openssl(&format!("x509 -in {name}.crt")))
    }

    /// The command line, as application `app` of the first node.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(binary());
        command
            .args(arguments.split_whitespace())
            .current_dir(&self.pki.directory)
            .env_clear();
        command
            .env("HOME", &self.pki.directory)
            .env("FERRYMQ_URL", format!("https://{}", self.address()));
        command.envs([
            ("FERRYMQ_CA", "ca.crt"),
            ("FERRYMQ_CERT", "app.crt"),
            ("FERRYMQ_KEY", "app.key"),
            ("FERRYMQ_CHANNEL", "APP.SVRCONN"),
        ]);
        command
    }

    pub(crate) fn run(&self, arguments: &str) -> Output {
        self.command(arguments).output().unwrap()
    }

    pub(crate) async fn logged(&self, number: usize, text: &str) {
        until(text, async || self.nodes.logged(number).contains(text)).await;
    }

    /// The port of `listen.metrics` at the first node's latest start.
    pub(crate) async fn metrics_port(&self) -> u16 {
        self.logged(1, "metrics are on ").await;
        let log = self.nodes.logged(1);
        let line = log
            .lines()
            .rfind(|line| line.contains("metrics are on "))
            .unwrap();
        line.rsplit(':').next().unwrap().parse().unwrap()
    }

    /// A page of `listen.metrics`, in plain HTTP.
    pub(crate) async fn monitor(&self, page: &str) -> String {
        self.curl(&format!(
            "http://127.0.0.1:{}/{page}",
            self.metrics_port().await
        ))
    }
}
