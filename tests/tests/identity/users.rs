//! Passwords: replication, changes, and their effect on open connections.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Dev, Home, check, json};
use ferrymq_tests::wait::until;

use crate::identity::support::{
    Caller, PASSWORD, add_user, cli, cli_error, one_node, reason, run, start,
};
use crate::identity::web::Web;

#[tokio::test]
async fn users_are_replicated_and_survive_a_snapshot_and_a_crash() {
    let mut nodes = start(Nodes::prepare(3, true).await.with_elections()).await;
    add_user(&nodes, "gone");
    nodes.kill(3);
    add_user(&nodes, "carol --role auditor --group Finance");
    cli(&nodes, "auth user remove gone");
    cli(&nodes, "cluster snapshot");
    nodes.kill(1);
    for number in [1, 3] {
        nodes.start(number);
    }
    for number in 1..=3 {
        nodes.wait_up(number).await;
        let caller = Caller::connect(&nodes, number, None).await;
        let (carol, gone) = (
            caller.with_password("carol", PASSWORD),
            caller.with_password("gone", PASSWORD),
        );
        until("carol is known", async || {
            carol
                .who_am_i()
                .await
                .is_ok_and(|me| me.roles == ["auditor"])
        })
        .await;
        until("gone is refused", async || gone.put().await == 2035).await;
    }
    assert_eq!(
        cli(&nodes, "auth user list"),
        "carol\tenabled\tauditor\tFinance\n"
    );

    // The node that runs a forwarded command records the user, not the forwarding node.
    nodes.mqsc(1, 2, "DEFINE QLOCAL(FORWARDED)").await.unwrap();
    let entry = json(&cli(
        &nodes,
        "log audit -m QM2 --contains FORWARDED -o json",
    ));
    assert_eq!(entry["user"], "CN=admin,O=FerryMQ");
    assert_eq!(entry["interface"], "node");
}

#[tokio::test]
async fn a_change_ends_the_affected_connections_and_no_others() {
    let nodes = one_node().await;
    add_user(&nodes, "bystander");
    let connect = async |user: &str| {
        Caller::connect(&nodes, 1, None)
            .await
            .with_password(user, PASSWORD)
    };
    let bystander = connect("bystander").await.session().await;
    std::fs::write(nodes.path("new"), "another").unwrap();
    std::fs::write(
        nodes.path("block"),
        "SET CHLAUTH(APP) TYPE(BLOCKUSER) USERLIST('d')",
    )
    .unwrap();
    for (user, change) in [
        ("a", "auth user remove a"),
        ("b", "auth user disable b"),
        ("c", "auth user passwd c --new-password-file new"),
        ("d", "mqsc -f block"),
    ] {
        add_user(&nodes, user);
        let session = connect(user).await.session().await;
        let idle = connect(user).await;
        assert_eq!(idle.put().await, 0);
        cli(&nodes, "auth user enable bystander");
        cli(&nodes, change);
        session.assert_cut_off().await;
        assert_eq!(
            idle.put().await,
            2035,
            "{change}: a cached sign-in must not outlive it"
        );
    }
    assert_eq!(
        connect("c").await.with_password("c", "another").put().await,
        0
    );
    bystander.assert_closes_normally().await;
}

#[tokio::test]
async fn regression_disabling_a_user_refuses_a_certificate_of_that_name() {
    let nodes = Nodes::prepare(1, false).await;
    nodes.configure(1, "auth", r#"role_peers = { auditor = ["CN=other"] }"#);
    let web = Web::start(nodes).await;
    let nodes = &web.nodes;
    run(nodes, 1, "ALTER QMGR CONNAUTH(' ')").await;
    let connect = async |name| Caller::connect(nodes, 1, Some(name)).await;
    let session = connect("app").await.session().await;
    let certificate = ["--cert", "other.crt", "--key", "other.key"];
    for (change, expected) in [("disable", (2035, 2035, 401)), ("enable", (0, 0, 200))] {
        for user in ["app", "other"] {
            if change == "disable" {
                add_user(nodes, user);
            }
            cli(nodes, &format!("auth user {change} {user}"));
        }
        let results = (
            connect("app").await.put().await,
            reason(connect("other").await.who_am_i().await),
            web.call("/api/v1/queues", &certificate).0,
        );
        assert_eq!(results, expected, "{change}");
        let explain = "auth explain - Q --via APP --client-cert app.crt --need put -o json";
        assert_eq!(json(&cli(nodes, explain))["allowed"], change == "enable");
    }
    session.assert_cut_off().await;
}

#[tokio::test]
async fn bad_credentials_look_alike_and_never_fall_back_to_the_certificate() {
    let nodes = one_node().await;
    add_user(&nodes, "alice");
    cli(&nodes, "auth user add tokens-only --no-password");
    let admin = Caller::connect(&nodes, 1, Some("admin")).await;
    let wrong = [
        ("alice", "wrong"),
        ("alice", ""),
        ("ALICE", PASSWORD),
        ("tokens-only", ""),
        ("", ""),
    ];
    let malformed = [
        "",
        "Basic",
        "Basic !!!",
        "Basic YWxpY2U=",
        "Bearer x",
        "Digest x",
    ];
    let wrong = wrong.map(|(user, password)| admin.with_password(user, password));
    let mut texts = Vec::new();
    for caller in wrong
        .into_iter()
        .chain(malformed.map(|value| admin.with_authorization(value)))
    {
        assert_eq!(caller.put().await, 2035);
        let status = caller.who_am_i().await.unwrap_err();
        // Only the id of the log entry, which ends the text, differs.
        let (text, _) = status.message().rsplit_once(' ').unwrap();
        texts.push(text.to_owned());
        assert_eq!(reason::<()>(Err(status)), 2035);
    }
    texts.dedup();
    assert_eq!(texts.len(), 1, "{texts:?}");

    run(&nodes, 1, "ALTER QMGR CONNAUTH(' ')").await;
    assert_eq!(
        admin.with_password("alice", "wrong").put().await,
        0,
        "without CONNAUTH, channels ignore credentials"
    );
}

#[tokio::test]
async fn invalid_user_commands_name_the_cause() {
    let nodes = one_node().await;
    add_user(&nodes, "alice");
    for (arguments, expected) in [
        ("add alice --no-password", "user 'alice' already exists"),
        (
            "add a:b --new-password-file password",
            "cannot have a password",
        ),
        ("add a\u{7}b --no-password", "no control characters"),
        ("add local --no-password", "reserved"),
        ("add bob", "expected one line with the new password"),
        ("add bob --role root", "dlq-operator"),
        ("passwd alice --new-password-file missing", "missing"),
        ("disable bob", "there is no user 'bob'"),
        ("remove bob", "there is no user 'bob'"),
    ] {
        let error = cli_error(&nodes, &format!("auth user {arguments}"));
        assert!(error.contains(expected), "{arguments}: {error}");
    }
    assert_eq!(cli(&nodes, "auth user list"), "alice\tenabled\t-\t-\n");
}

#[tokio::test]
async fn regression_a_certificate_without_a_common_name_needs_a_named_user() {
    let nodes = one_node().await;
    add_user(&nodes, "alice");
    cli(
        &nodes,
        "cert client OU=Workloads,O=SPIRE --dir . --out workload",
    );
    let caller = Caller::connect(&nodes, 1, Some("workload")).await;
    assert_eq!(caller.put().await, 2035);
    nodes.wait_logged(1, "FMQ9312E").await;
    assert_eq!(caller.with_password("alice", PASSWORD).put().await, 0);
    run(
        &nodes,
        1,
        "SET CHLAUTH(APP) TYPE(SSLPEERMAP) SSLPEER('O=SPIRE') MCAUSER('settle')",
    )
    .await;
    assert_eq!(caller.put().await, 0);
}

/// The row of `CHCKLOCL` in the attribute table, which needs a node without TLS.
pub(crate) fn check_local_connections() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let password = home.directory.path().join("password");
    std::fs::write(&password, PASSWORD).expect("write the password");
    let password = password.to_str().expect("a UTF-8 path");
    let credentials = ["--user", "root", "--password-file", password];
    let put = ["put", "DEV.QUEUE.1", "x"];
    let run = |arguments: &[&str]| home.run(&[arguments, &["--url", &dev.url]].concat());
    let assert_needs_password = |arguments: &[&str]| {
        let refused = run(arguments);
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains("2035"),
            "{refused:?}"
        );
        check(&run(&[arguments, &credentials].concat()), 0);
    };
    dev.check(
        &[
            "auth",
            "user",
            "add",
            "root",
            "--role",
            "administrator",
            "--new-password-file",
            password,
        ],
        0,
    );
    dev.define(&[
        "DEFINE AUTHINFO(PW) AUTHTYPE(IDPWOS)",
        "ALTER QMGR CONNAUTH(PW)",
    ]);
    dev.check(&put, 0);
    dev.define(&["ALTER AUTHINFO(PW) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED)"]);
    assert_needs_password(&put);
    dev.define(&["ALTER AUTHINFO(PW) AUTHTYPE(IDPWOS) CHCKCLNT(NONE) CHCKLOCL(REQUIRED)"]);
    assert_needs_password(&put);
    assert_needs_password(&["auth", "whoami"]);
}
