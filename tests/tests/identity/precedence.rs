//! Which CHLAUTH or authority record decides, on a real node.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::json;

use crate::identity::support::{Caller, cli, one_node, run};

const EXPLAIN: &str = "auth explain - Q --via APP --client-cert app.crt";

async fn refusal(nodes: &Nodes, command: &str) -> String {
    nodes.mqsc(1, 1, command).await.expect_err(command)
}

#[tokio::test]
async fn regression_a_broader_record_never_overrides_a_block() {
    let nodes = one_node().await;
    let caller = Caller::connect(&nodes, 1, Some("app")).await;
    for (kind, narrow, broad) in [
        (
            "SSLPEERMAP",
            "SSLPEER('CN=app')",
            "SSLPEER('OU=Applications,O=FerryMQ')",
        ),
        (
            "SSLPEERMAP",
            "SSLPEER('CN=app')",
            "SSLPEER('OU=Applications')",
        ),
        ("SSLPEERMAP", "SSLPEER('CN=ap*')", "SSLPEER('CN=*')"),
        (
            "SSLPEERMAP",
            "SSLPEER('OU=Applications')",
            "SSLPEER('CN=*')",
        ),
        (
            "ADDRESSMAP",
            "ADDRESS('127.0-5.*')",
            "ADDRESS('127.0-255.*')",
        ),
        ("ADDRESSMAP", "ADDRESS('127.0.0.*')", "ADDRESS('127.*.0.1')"),
    ] {
        let set = format!("SET CHLAUTH(APP) TYPE({kind})");
        let block = format!("{set} {narrow} USERSRC(NOACCESS)");
        let allow = format!("{set} {broad} USERSRC(CHANNEL)");
        for script in [format!("{block};{allow}"), format!("{allow};{block}")] {
            run(&nodes, 1, &script).await;
            assert_eq!(caller.put().await, 2035, "{script}");
            let explained = cli(&nodes, EXPLAIN);
            let expected =
                format!("blocked by CHLAUTH('APP') TYPE({kind}) {narrow} USERSRC(NOACCESS)");
            assert!(explained.contains(&expected), "{explained}");
            run(&nodes, 1, &format!("{set} ACTION(REMOVEALL)")).await;
        }
    }

    // One batch: the second record is checked against the first.
    let script = "SET CHLAUTH(APP) TYPE(SSLPEERMAP) SSLPEER('CN=a*') USERSRC(NOACCESS)\n\
        SET CHLAUTH(APP) TYPE(SSLPEERMAP) SSLPEER('CN=*p') USERSRC(CHANNEL)\n";
    std::fs::write(nodes.path("tie.mqsc"), script).unwrap();
    for command in [["config", "check"], ["config", "diff"], ["mqsc", "-f"]] {
        let output = nodes.run(1, &[command[0], command[1], "tie.mqsc"]);
        assert!(!output.status.success(), "{command:?}");
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(shown.contains("neither record is more specific"), "{shown}");
    }
    assert_eq!(caller.put().await, 2035);
}

#[tokio::test]
async fn regression_a_warning_record_changes_no_decision() {
    let nodes = one_node().await;
    let caller = Caller::connect(&nodes, 1, Some("app")).await;
    run(
        &nodes,
        1,
        "SET CHLAUTH('A*') TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(NOACCESS);\
        SET CHLAUTH(APP) TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(NOACCESS) WARN(YES)",
    )
    .await;
    assert_eq!(caller.put().await, 2035);
    let warning = "USERSRC(NOACCESS) WARN(YES) matches, but only warns";
    assert!(cli(&nodes, EXPLAIN).contains(warning));

    run(
        &nodes,
        1,
        "SET CHLAUTH('A*') TYPE(ADDRESSMAP) ADDRESS(*) MCAUSER('guest') ACTION(REPLACE)",
    )
    .await;
    assert_eq!(caller.put().await, 0);
    assert!(nodes.wait_logged(1, "AMQ9777W").await.contains("guest"));
    let explained = cli(&nodes, EXPLAIN);
    assert!(
        explained.contains(warning) && explained.ends_with("as user 'guest'.\n"),
        "{explained}"
    );

    for (list, own, other) in [
        ("TYPE(BLOCKADDR) ADDRLIST", "127.*", "10.9.9.9"),
        ("TYPE(BLOCKUSER) USERLIST", "guest", "bob"),
    ] {
        let set = format!("SET CHLAUTH(*) {list}");
        run(&nodes, 1, &format!("{set}('{own}')")).await;
        let error = refusal(&nodes, &format!("{set}('{other}') WARN(YES)")).await;
        assert!(error.contains("Add the entries with WARN(NO)"), "{error}");
        assert_eq!(caller.put().await, 2035);
        run(
            &nodes,
            1,
            &format!("{set}('{other}') WARN(YES) ACTION(REPLACE)"),
        )
        .await;
        let error = refusal(&nodes, &format!("{set}('{own}')")).await;
        assert!(error.contains("Add the entries with WARN(YES)"), "{error}");
    }
    run(
        &nodes,
        1,
        "SET CHLAUTH(*) TYPE(BLOCKUSER) USERLIST('guest') ACTION(REPLACE);\
        SET CHLAUTH(APP) TYPE(BLOCKUSER) USERLIST('bob') WARN(YES)",
    )
    .await;
    assert_eq!(caller.put().await, 2035);
}

#[tokio::test]
async fn config_check_names_the_records_whose_outcome_changed() {
    let nodes = one_node().await;
    run(
        &nodes,
        1,
        "SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('CN=app') USERSRC(NOACCESS);\
        SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('OU=Applications') USERSRC(CHANNEL);\
        SET CHLAUTH(B) TYPE(SSLPEERMAP) SSLPEER('OU=Applications') USERSRC(CHANNEL);\
        SET CHLAUTH(B) TYPE(SSLPEERMAP) SSLPEER('CN=app') USERSRC(NOACCESS);\
        SET CHLAUTH('W.*') TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(NOACCESS);\
        SET CHLAUTH(W.1) TYPE(ADDRESSMAP) ADDRESS(*) MCAUSER('guest') WARN(YES);\
        SET CHLAUTH(*) TYPE(BLOCKADDR) ADDRLIST('10.9.9.9') WARN(YES);\
        SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT);\
        SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(NONE);\
        SET AUTHREC PROFILE('Q*') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT);\
        ALTER QMGR DEADQ(Q)",
    )
    .await;
    assert_eq!(
        Caller::connect(&nodes, 1, Some("app")).await.put().await,
        2035
    );

    let checked = json(&cli(&nodes, "config check -o json"));
    let warnings = checked["warnings"].as_array().unwrap();
    let expected = [
        "CHLAUTH('A') TYPE(SSLPEERMAP) SSLPEER('CN=app') USERSRC(NOACCESS) applies where earlier releases chose CHLAUTH('A')",
        "CHLAUTH('W.*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS) applies where earlier releases chose CHLAUTH('W.1')",
        "MCAUSER('guest') WARN(YES) only logs its matches",
        "TYPE(BLOCKADDR) WARN(YES) blocks none of its entries",
        "PROFILE('Q') OBJTYPE(QUEUE) PRINCIPAL('app') applies where earlier releases chose PROFILE('Q*')",
    ];
    assert_eq!(warnings.len(), expected.len(), "{checked:#}");
    for (warning, expected) in warnings.iter().zip(expected) {
        assert!(warning.as_str().unwrap().contains(expected), "{warning}");
    }
}
