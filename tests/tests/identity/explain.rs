//! `auth explain` agrees with real connections, and its commands work.

use ferrymq_proto::status::CallError;
use ferrymq_tests::command_line::{assert_has, check, json};
use ferrymq_tests::traffic::put_to;

use crate::identity::support::{Caller, PASSWORD, add_user, cli, one_node, run};

const OBSTACLES: &str = "ALTER CHANNEL(APP) CHLTYPE(SVRCONN) SSLPEER('CN=other') SCYEXIT('check');\
    SET CHLAUTH(*) TYPE(BLOCKADDR) ADDRLIST('127.*');\
    SET CHLAUTH(APP) TYPE(SSLPEERMAP) SSLPEER('OU=Applications') USERSRC(NOACCESS);\
    SET CHLAUTH(*) TYPE(BLOCKUSER) USERLIST('alice','bob');\
    SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('alice') AUTHADD(GET)";

#[tokio::test]
async fn following_the_printed_commands_admits_the_client() {
    let nodes = one_node().await;
    add_user(&nodes, "alice");
    cli(&nodes, "auth user disable alice");
    run(&nodes, 1, OBSTACLES).await;
    assert_has(
        &nodes.define(1, "DISPLAY CHLAUTH(*)").await,
        "USERSRC(NOACCESS)",
    );
    let caller = Caller::connect(&nodes, 1, Some("app"))
        .await
        .with_password("alice", PASSWORD);
    let explain = "auth explain alice Q --via APP --client-cert app.crt --need put";

    for expected in [
        "SSLPEER", "channel", "CHLAUTH", "CHLAUTH", "CONNAUTH", "CHLAUTH", "AUTHREC", "AUTHREC",
    ] {
        assert_eq!(caller.put().await, 2035);
        let decision = json(&cli(&nodes, &format!("{explain} -o json")));
        assert_eq!(decision["allowed"], false);
        let failed = decision["steps"]
            .as_array()
            .unwrap()
            .iter()
            .find(|step| step["passed"] == false)
            .unwrap();
        assert_eq!(failed["check"], expected, "{decision:#}");
        let remedy = failed["remedy"].as_str().unwrap();
        match remedy.strip_prefix("ferrymq ") {
            Some(arguments) => cli(&nodes, &arguments.replace('\'', "")),
            None => nodes.define(1, remedy).await,
        };
    }
    assert_eq!(caller.put().await, 0);
    let text = cli(&nodes, &format!("{explain},get"));
    assert!(text.ends_with("Allowed, as user 'alice'.\n"), "{text}");

    cli(&nodes, "cert ca CN=Elsewhere --dir foreign");
    cli(
        &nodes,
        "cert client CN=app,OU=Applications,O=FerryMQ --dir foreign --out foreign/app",
    );
    let text = cli(&nodes, &explain.replace("app.crt", "foreign/app.crt"));
    assert!(text.starts_with("certificate  REFUSED"), "{text}");

    nodes
        .define(1, "DEFINE CHANNEL(PARTNER) CHLTYPE(RCVR)")
        .await;
    let output = nodes.run(1, &["auth", "explain", "alice", "Q", "--via", "PARTNER"]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("PARTNER links queue managers"), "{text}");
}

#[tokio::test]
async fn regression_the_printed_command_grants_nothing_that_a_restriction_has_taken() {
    let nodes = one_node().await;
    let records = "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT);\
        SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(GET,PUT,INQ);\
        SET AUTHREC PROFILE('Q.**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(INQ)";
    run(&nodes, 1, records).await;
    let caller = Caller::connect(&nodes, 1, Some("app")).await;
    assert_eq!(caller.put().await, 2035);
    let remedy = "SET AUTHREC PROFILE('Q') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(INQ,PUT)";
    let explain = "auth explain - Q --via APP --client-cert app.crt --need put";
    assert_has(&cli(&nodes, explain), remedy);
    nodes.define(1, remedy).await;
    assert_eq!(caller.put().await, 0);
}

#[tokio::test]
async fn a_refusal_names_the_missing_authority_or_the_log_entry() {
    let nodes = one_node().await;
    let caller = Caller::connect(&nodes, 1, Some("app")).await;
    let refusal = async |change| {
        run(&nodes, 1, change).await;
        let status = caller.send(put_to("Q", "x")).await.unwrap_err();
        CallError::from_status(&status).text
    };
    assert_eq!(
        refusal("ALTER QMGR AUTHREC(ENABLED)").await,
        "user 'app' has no CONNECT authority for the queue manager"
    );
    assert_eq!(
        refusal("SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)").await,
        "user 'app' has no PUT authority for QUEUE 'Q'"
    );
    let text = refusal("SET CHLAUTH(APP) TYPE(BLOCKUSER) USERLIST('app')").await;
    assert!(!text.contains("BLOCKUSER"), "{text}");
    let command = text.split('`').nth(1).unwrap();
    let found = cli(&nodes, command.strip_prefix("ferrymq ").unwrap());
    assert_has(&found, "BLOCKUSER");
    nodes
        .wait_logged(1, command.rsplit(' ').next().unwrap())
        .await;

    for (units, warns) in [
        ("OU=pay,OU=Applications", true),
        ("OU=Applications,OU=pay", false),
    ] {
        let command = format!("cert client CN=x,{units} --out {warns}");
        let (_, remarks) = check(&nodes.run_line(1, &command), 0);
        assert_eq!(remarks.contains("is not the first OU"), warns, "{remarks}");
    }
}
