//! What the script of docs/secure/lock-down.md admits and refuses.

use ferrymq_tests::cluster::Nodes;

use crate::identity::support::{cli, cli_error};
use crate::identity::web::Web;

/// The guide's MQSC script.
fn script() -> &'static str {
    let guide = include_str!("../../../docs/secure/lock-down.md");
    let mut blocks = guide.split("```");
    let script = blocks.find_map(|block| block.strip_prefix("mqsc\n"));
    script.expect("the guide has a script")
}

#[tokio::test]
async fn the_manual_locks_a_queue_manager_down() {
    let web = Web::start(Nodes::prepare(1, false).await).await;
    let nodes = &web.nodes;
    cli(nodes, "init trial --nodes 3 --port 0");
    let objects = std::fs::read_to_string(nodes.path("trial/node1/objects.mqsc")).unwrap();
    std::fs::write(
        nodes.path("objects.mqsc"),
        objects.replace("O=FerryMQ", "O=Example"),
    )
    .unwrap();
    cli(nodes, "mqsc -f objects.mqsc");
    cli(
        nodes,
        "cert client CN=shop,OU=Applications,O=Example --dir . --out shop",
    );
    for user in ["alice", "oncall", "shop"] {
        std::fs::write(
            nodes.path(&format!("{user}.pw")),
            format!("secret of {user}\n"),
        )
        .unwrap();
    }
    std::fs::write(nodes.path("lockdown.mqsc"), script()).unwrap();
    for arguments in [
        "auth user add alice --role administrator --new-password-file alice.pw",
        "auth user add oncall --role dlq-operator --new-password-file oncall.pw",
        "auth user add shop --group Sales --new-password-file shop.pw",
        "mqsc QM1 -f lockdown.mqsc",
        "config check",
        "auth explain shop ORDERS --via APP.SVRCONN --client-cert shop.crt --need put",
        "put ORDERS hello --channel APP.SVRCONN --cert shop.crt --key shop.key --user shop --password-file shop.pw",
    ] {
        cli(nodes, arguments);
    }
    nodes.wait_depth(1, "ORDERS", 1).await;
    nodes
        .wait_for(1, "DISPLAY QLOCAL(ORDERS)", "MAXDEPTH", "100000")
        .await;
    for client in [
        "alice --via ADMIN.SVRCONN --subject CN=alice,OU=Administrators,O=Example",
        "shop --via APP.ANY.SVRCONN --client-cert shop.crt",
    ] {
        assert!(
            cli(nodes, &format!("auth explain {client}")).contains("Allowed"),
            "{client}"
        );
    }
    let partner = "DISPLAY CHLAUTH(QM3.TO.QM1) MATCH(RUNCHECK) QMNAME(QM3) ADDRESS('127.0.0.1') SSLPEER('CN=QM3,OU=Nodes,O=Example')";
    assert!(nodes.define(1, partner).await.contains("AMQ9783I"));

    // Choosing among several addresses must not look like a refused application.
    let address = nodes.address(1).to_string();
    let refusals = format!(
        "log audit --contains refused -m QM1 --channel ADMIN.SVRCONN --url https://{address},{address}"
    );
    assert_eq!(cli(nodes, &refusals), "");
    for half in [
        "--cert shop.crt --key shop.key",
        "--user shop --password-file shop.pw",
    ] {
        assert!(
            cli_error(nodes, &format!("put ORDERS x --channel APP.SVRCONN {half}"))
                .contains("2035")
        );
    }
    // The guide grants one put, and nothing else.
    let shop =
        "--channel APP.SVRCONN --cert shop.crt --key shop.key --user shop --password-file shop.pw";
    for command in [
        "get ORDERS",
        "get QM2",
        "get DEAD.LETTER.QUEUE",
        "put ORDERS.QM2 x",
        "pub news x",
    ] {
        let error = cli_error(nodes, &format!("{command} {shop}"));
        assert!(error.contains("2035"), "{command}: {error}");
    }
    assert_eq!(web.put("ORDERS", "shop", "secret of shop"), 403);
    assert_eq!(web.put("ORDERS", "alice", "secret of alice"), 201);
    let rights = cli(nodes, "auth explain shop ORDERS");
    assert!(rights.starts_with("shop for QUEUE ORDERS: PUT"), "{rights}");
}
