//! Admission of AMQP clients, beyond the rows of `attributes.txt`.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use ferrymq_tests::amqp::{self, Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{Nodes, private_address};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::wait::until;
use serde_json::{Value, json};

use crate::identity::support::{cli, cli_error, run, start};

/// As channel `APP` of gRPC callers.
pub(crate) const CHANNEL: &str = "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP) SSLCAUTH(OPTIONAL)";

/// In ASCII, because rhea truncates other passwords.
const PASSWORD: &str = "correct: horse";

pub(crate) fn add_bob(nodes: &Nodes) {
    std::fs::write(nodes.path("bob"), PASSWORD).expect("write the password");
    cli(nodes, "auth user add bob --new-password-file bob");
}

/// The listener of node 1, for a caller of `attributes.txt`.
pub(crate) fn endpoint(nodes: &Nodes, who: &str) -> Endpoint {
    let mut endpoint = Endpoint::of(nodes, 1);
    if let Some(tls) = &mut endpoint.tls {
        let files = ["crt", "key"].map(|extension| nodes.path(&format!("{who}.{extension}")));
        tls.certificate_and_key = ["app", "other", "admin"]
            .contains(&who)
            .then_some(files.into());
    }
    endpoint.login = match who {
        "bob" => Some(("bob".to_owned(), PASSWORD.to_owned())),
        "mistyped" => Some(("bob".to_owned(), "wrong".to_owned())),
        _ => None,
    };
    endpoint
}

struct Site {
    nodes: Nodes,
    rhea: StockClient,
}

impl Site {
    async fn start(nodes: Nodes) -> Option<Self> {
        let rhea = StockClient::find(Library::Rhea)?;
        nodes.listen_amqp(1);
        nodes.expect_logged(&["AMQ9519E", "AMQ9558E"]);
        let nodes = start(nodes).await;
        Some(Self { nodes, rhea })
    }

    fn attempt(&self, who: &str, operation: &str) -> Result<String, String> {
        (self.rhea).attempt(&endpoint(&self.nodes, who), &json!({}), operation)
    }

    #[track_caller]
    fn refuses(&self, who: &str, operation: &str, expected: &str) {
        let refusal = self.attempt(who, operation).expect_err(operation);
        assert!(refusal.contains(expected), "{refusal}");
    }

    /// A client that stays connected until the node ends its connection.
    fn hold(&self, who: &str) -> Child {
        let mut command = self.rhea.program(&endpoint(&self.nodes, who), "attempt.js");
        let mut child = command
            .arg("hold")
            .stdout(Stdio::piped())
            .spawn()
            .expect("run node");
        let mut line = String::new();
        let output = child.stdout.as_mut().expect("piped");
        BufReader::new(output)
            .read_line(&mut line)
            .expect("its output");
        assert_eq!(line, "open\n");
        child
    }

    async fn run(&self, script: &str) {
        run(&self.nodes, 1, script).await;
    }
}

async fn assert_cut_off(client: Child) {
    let client = std::sync::Mutex::new(client);
    let has_ended = async || {
        client
            .lock()
            .expect("no panic")
            .try_wait()
            .expect("its status")
            .is_some()
    };
    until("the node ends the connection", has_ended).await;
}

#[tokio::test]
async fn each_protocol_uses_only_its_own_channels_and_a_missing_one_is_no_security_error() {
    let Some(site) = Site::start(Nodes::prepare(1, false).await).await else {
        return;
    };
    site.run("START CHANNEL(SYSTEM.DEF.AMQP)").await;
    site.refuses("app", "open", "amqp:connection:forced: 2537");
    site.refuses("app", "open", "DEFINE CHANNEL(NAME) CHLTYPE(AMQP)");
    site.run(CHANNEL).await;
    site.attempt("app", "send Q").unwrap();
    let by_grpc = "put Q x --channel AMQP --cert app.crt --key app.key";
    assert!(cli_error(&site.nodes, by_grpc).contains("2035"));

    site.run("DEFINE CHANNEL(SECOND) CHLTYPE(AMQP)").await;
    site.refuses("app", "open", "AMQP and SECOND could both serve");
    let explained = cli(&site.nodes, "auth explain - --via AMQP");
    let port = site.nodes.amqp_address(1).port();
    let remedy = format!("ALTER CHANNEL('AMQP') CHLTYPE(AMQP) PORT({port})");
    assert!(explained.contains(&remedy), "{explained}");
    site.run(&remedy).await;
    let explained = cli(&site.nodes, "auth explain - --via AMQP -o json");
    assert_eq!(
        serde_json::from_str::<Value>(&explained).unwrap()["allowed"],
        true
    );
    site.attempt("anonymous", "open").unwrap();
}

#[tokio::test]
async fn amqp_connections_are_shown_audited_and_ended_when_their_admission_is_revoked() {
    let (nodes, metrics) = (Nodes::prepare(1, false).await, private_address());
    nodes.configure(1, "listen", &format!("metrics = \"{metrics}\""));
    let Some(site) = Site::start(nodes).await else {
        return;
    };
    site.run(CHANNEL).await;
    add_bob(&site.nodes);
    let client = site.hold("bob");
    let status = site
        .nodes
        .define(1, "DISPLAY CHSTATUS(AMQP) CHLTYPE(AMQP) ALL")
        .await;
    let connections = site.nodes.define(1, "DISPLAY CONN(*) ALL").await;
    assert_has(&status, "MCAUSER(bob)");
    assert_has(&status, "STATUS(RUNNING)");
    assert_has(&connections, "CHANNEL(AMQP)");
    assert_has(&connections, "USERID(bob)");
    let scraped =
        amqp::run(Command::new("curl").args(["-sS", &format!("http://{metrics}/metrics")]));
    assert!(
        scraped.contains(r#"listener_connections{node="n1",listener="amqp"} 1"#),
        "{scraped}"
    );
    cli(&site.nodes, "auth user disable bob");
    assert_cut_off(client).await;
    site.refuses(
        "bob",
        "open",
        "amqp:unauthorized-access: Failed to authenticate",
    );
    let audit = cli(&site.nodes, "log audit --by bob -o json");
    assert!(
        audit.contains(r#""amqp""#) && !audit.contains(r#""grpc""#),
        "{audit}"
    );

    let client = site.hold("app");
    site.run("SET CHLAUTH(AMQP) TYPE(SSLPEERMAP) SSLPEER('CN=app') USERSRC(NOACCESS)")
        .await;
    assert_cut_off(client).await;
    let client = site.hold("other");
    site.run("STOP CHANNEL(AMQP)").await;
    assert_cut_off(client).await;
    site.refuses("other", "open", "amqp:connection:forced: 2537");
    site.run("START CHANNEL(AMQP)").await;
    site.attempt("other", "open").unwrap();
}

#[tokio::test]
async fn a_temporary_queue_needs_only_the_authority_that_init_grants_on_its_model() {
    let Some(site) = Site::start(Nodes::prepare(1, false).await).await else {
        return;
    };
    site.run(CHANNEL).await;
    site.run("SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)")
        .await;
    site.nodes.expect_logged(&["AMQ8077W"]);
    site.refuses("app", "create", "2035");
    site.run("SET AUTHREC PROFILE(SYSTEM.DEFAULT.MODEL.QUEUE) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(GET,INQ,DSP)").await;
    site.attempt("app", "create").unwrap();
    site.attempt("app", "temporary").unwrap();
}

#[tokio::test]
async fn sasl_external_is_offered_only_where_no_password_can_be_needed() {
    let Some(site) = Site::start(Nodes::prepare(1, false).await).await else {
        return;
    };
    site.run(CHANNEL).await;
    let options = json!({"enable_sasl_external": true});
    let external = || {
        site.rhea
            .attempt(&endpoint(&site.nodes, "app"), &options, "open")
    };
    let refusal = external().unwrap_err();
    assert!(refusal.contains("No suitable mechanism"), "{refusal}");
    site.run("ALTER QMGR CONNAUTH(' ')").await;
    external().unwrap();
}

#[tokio::test]
async fn loopback_needs_no_channel_and_obeys_one_that_exists() {
    let Some(site) = Site::start(Nodes::prepare_plain(1).await).await else {
        return;
    };
    assert!(
        site.attempt("anonymous", "temporary")
            .unwrap()
            .starts_with("AMQP.")
    );
    site.refuses("anonymous", "send NEW", "amqp:not-found");
    site.run("DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) MAXDEPTH(7);\
        DEFINE TOPIC(SHOP) TOPICSTR('shop');DEFINE SUB(NEWS) TOPICSTR('shop/news') DEST(Q);\
        DEFINE CHANNEL(AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(AUTO) TMPQPRFX('REPLY.*') TPROOT(SHOP) MAXMSGL(1000)").await;
    site.attempt("anonymous", "send NEW").unwrap();
    site.nodes
        .wait_for(1, "DISPLAY QLOCAL(NEW)", "MAXDEPTH", "7")
        .await;
    assert!(
        site.attempt("anonymous", "temporary")
            .unwrap()
            .starts_with("REPLY.")
    );
    site.attempt("anonymous", "send topic://news").unwrap();
    site.nodes.wait_depth(1, "Q", 1).await;
    site.refuses("anonymous", "send Q 2000", "2010");
    site.run("ALTER CHANNEL(AMQP) CHLTYPE(AMQP) TMPMODEL(ABSENT)")
        .await;
    site.refuses("anonymous", "temporary", "2085");
    site.run("ALTER CHANNEL(AMQP) CHLTYPE(AMQP) AMQPKA(600000)")
        .await;
    let opened = site.attempt("anonymous", "open").unwrap();
    assert!(opened.contains(r#""idle_time_out":300000"#), "{opened}");
    site.run("STOP CHANNEL(AMQP) IGNSTATE(YES)").await;
    site.refuses("anonymous", "open", "2537");
}
