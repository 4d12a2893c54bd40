//! CHLAUTH records at REST and the console.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

use ferrymq_tests::cluster::{Nodes, private_address};

use crate::identity::support::{PASSWORD, add_user, run, start};

/// Node 1 with a console.
pub(crate) struct Web {
    pub(crate) nodes: Nodes,
    url: String,
}

impl Web {
    pub(crate) async fn start(nodes: Nodes) -> Self {
        let address = private_address();
        nodes.configure(1, "listen", &format!("https = \"{address}\""));
        let nodes = start(nodes).await;
        nodes.wait_logged(1, "FMQ9700I").await;
        let url = format!("https://{address}");
        Self { nodes, url }
    }

    fn curl(&self, path: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new("curl");
        command
            .current_dir(self.nodes.path(""))
            .args([
                "-sSN",
                "--noproxy",
                "*",
                "--max-time",
                "60",
                "--cacert",
                "ca.crt",
            ])
            .args(["-H", "ibm-mq-rest-csrf-token: x", "-w", "\n%{http_code}"])
            .args(arguments)
            .arg(format!("{}{path}", self.url));
        command
    }

    /// The HTTP status and the body.
    pub(crate) fn call(&self, path: &str, arguments: &[&str]) -> (u16, String) {
        let output = self.curl(path, arguments).output().expect("run curl");
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8_lossy(&output.stdout);
        let (body, status) = text.rsplit_once('\n').expect("a status");
        (status.parse().expect("a status"), body.to_owned())
    }

    pub(crate) fn put(&self, queue: &str, user: &str, password: &str) -> u16 {
        let path = format!("/api/v1/queues/{queue}/messages");
        self.call(
            &path,
            &["-u", &format!("{user}:{password}"), "-d", r#"{"body":"x"}"#],
        )
        .0
    }
}

#[tokio::test]
async fn regression_a_blocked_address_cannot_sign_in_and_gets_no_cached_status() {
    let nodes = Nodes::prepare(1, false).await;
    let config = std::fs::read_to_string(nodes.path("n1.toml")).unwrap();
    std::fs::write(
        nodes.path("n1.toml"),
        config.replace(r#"["QM1"]"#, r#"["QM1", "QM2"]"#),
    )
    .unwrap();
    let web = Web::start(nodes).await;
    add_user(&web.nodes, "alice --role read-only");
    let (basic, password) = (format!("alice:{PASSWORD}"), format!("password={PASSWORD}"));
    let login = serde_json::json!({ "username": "alice", "password": PASSWORD }).to_string();
    let jar = ["-b", "cookies", "-c", "cookies"];
    let requests: [(&str, &[&str]); 6] = [
        (
            "/console/sign-in",
            &["-d", "user=alice", "--data-urlencode", &password],
        ),
        ("/console/queues", &[]),
        ("/ibmmq/rest/v2/login", &["-d", &login]),
        ("/ibmmq/rest/v2/login", &[]),
        ("/ibmmq/rest/v2/login", &["-u", &basic]),
        ("/api/v1/queues?qmgr=QM1", &["-u", &basic]),
    ];
    let statuses =
        || requests.map(|(path, arguments)| web.call(path, &[&jar, arguments].concat()).0);
    assert_eq!(statuses(), [303, 200, 204, 200, 200, 200]);
    let events = ("/api/v1/events/stream", ["-u", &basic]);
    let mut stream = web
        .curl(events.0, &events.1)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut output, mut text) = (BufReader::new(stream.stdout.take().unwrap()), String::new());
    assert_ne!(output.read_line(&mut text).unwrap(), 0);

    let block = "SET CHLAUTH(*) TYPE(BLOCKADDR) ADDRLIST('127.*')";
    web.nodes.mqsc(1, 2, block).await.unwrap();
    assert_eq!(statuses(), [403, 403, 403, 403, 200, 200]);
    output.read_to_string(&mut text).unwrap();
    assert!(
        stream.wait().unwrap().success(),
        "the node ends the open stream"
    );
    assert_eq!(web.call(events.0, &events.1).0, 403);
    run(&web.nodes, 1, block).await;
    assert_eq!(statuses(), [403; 6]);
}

#[tokio::test]
async fn only_records_of_the_rest_profile_restrict_rest_messaging() {
    let web = Web::start(Nodes::prepare(1, false).await).await;
    for user in ["shop", "hook", "alice --role administrator"] {
        add_user(&web.nodes, user);
    }
    let set = "SET CHLAUTH(SYSTEM.REST)";
    for (script, expected) in [
        (
            "SET AUTHREC OBJTYPE(QMGR) GROUP('nobody') AUTHADD(CONNECT);SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('nobody') AUTHADD(PUT);\
            SET CHLAUTH(*) TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(NOACCESS)".to_owned(),
            [201, 201, 201],
        ),
        (format!("{set} TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(NOACCESS)"), [403, 403, 201]),
        (format!("{set} TYPE(USERMAP) CLNTUSER('hook') USERSRC(CHANNEL)"), [403, 201, 201]),
    ] {
        run(&web.nodes, 1, &script).await;
        let statuses = ["shop", "hook", "alice"].map(|user| web.put("Q", user, PASSWORD));
        assert_eq!(statuses, expected, "{script}");
    }
    let ibm = "/ibmmq/rest/v2/messaging/qmgr/QM1/queue/Q/message";
    let shop = format!("shop:{PASSWORD}");
    assert_eq!(
        web.call(
            ibm,
            &["-u", &shop, "-H", "content-type: text/plain", "-d", "x"]
        )
        .0,
        403
    );
}
