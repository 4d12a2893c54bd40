//! Steps 3 to 5 of docs/security.md and its `auth explain` example, as printed.

use ferrymq_tests::cluster::Nodes;

use crate::identity::support::{cli, cli_error};
use crate::identity::web::Web;

const MANUAL: &str = include_str!("../../../docs/security.md");

fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    MANUAL
        .split("```")
        .filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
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
    std::fs::write(nodes.path("lockdown.mqsc"), blocks("mqsc").next().unwrap()).unwrap();
    for arguments in blocks("sh")
        .flat_map(str::lines)
        .filter_map(|line| line.strip_prefix("ferrymq "))
    {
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
    let (command, printed) = blocks("console").next().unwrap().split_once('\n').unwrap();
    assert_eq!(
        cli(nodes, command.strip_prefix("$ ferrymq ").unwrap()),
        printed
    );
}
