//! What the definitions of `ferrymq init` allow.

use ferrymq_tests::command_line::{assert_has, check, json};

use crate::identity::support::{add_user, cli, cli_error, one_node, run};

#[tokio::test]
async fn regression_init_closes_queues_of_failed_messages_and_keeps_administrators_to_their_channel()
 {
    let nodes = one_node().await;
    cli(&nodes, "init trial --port 0");
    cli(&nodes, "mqsc -f trial/node1/objects.mqsc");
    run(
        &nodes,
        1,
        "DEFINE QLOCAL(DLQ.PAYROLL);DEFINE QLOCAL(EXP.PAYROLL)",
    )
    .await;
    let app = "--channel APP.SVRCONN --cert app.crt --key app.key";
    cli(&nodes, &format!("put ORDERS x {app}"));
    for queue in [
        "DEAD.LETTER.QUEUE",
        "DLQ.PAYROLL",
        "EXP.PAYROLL",
        "ORDERS.BACKOUT",
        "PAYROLL;POISON",
        "SYSTEM.FALLBACK.DEAD.LETTERS",
    ] {
        for command in [format!("browse {queue}"), format!("put {queue} x")] {
            let error = cli_error(&nodes, &format!("{command} {app}"));
            assert!(error.contains("2035"), "{command}: {error}");
        }
        let explain = format!("auth explain app --group Applications {queue} -o json");
        let rights = json(&cli(&nodes, &explain));
        assert_eq!(
            rights["authorities"],
            serde_json::json!(["NONE"]),
            "{queue}"
        );
    }

    let error = cli_error(&nodes, &format!("get AMQ.OTHERS {app}"));
    assert!(error.contains("2035"), "{error}");

    let grant = |profile: &str| {
        format!(
            "SET AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(BROWSE)"
        )
    };
    // Earlier releases of `init` wrote no record for reply queues.
    let delete = "DELETE AUTHREC PROFILE('AMQ.**') OBJTYPE(QUEUE) GROUP('Applications')";
    run(&nodes, 1, delete).await;
    let browse = format!("browse AMQ.Z00000000000001_ {app}");
    let error = cli_error(&nodes, &browse);
    assert!(error.contains("2035"), "{error}");
    run(&nodes, 1, &grant("AMQ.**")).await;
    let error = cli_error(&nodes, &browse);
    assert!(error.contains("2085"), "{error}");

    run(&nodes, 1, &grant("**?POISON")).await;
    run(&nodes, 1, &grant("SYSTEM.**")).await;
    // An automatically created queue can have this origin.
    let error = cli_error(&nodes, &format!("browse SUB.orders;POISON {app}"));
    assert!(error.contains("2085"), "{error}");
    for label in ["SYSTEM.SUB.billing:sub", "SYSTEM.TOPIC.prices"] {
        let browse = format!("browse {label};POISON {app}");
        let error = cli_error(&nodes, &browse);
        assert!(error.contains("2035"), "{error}");
        run(&nodes, 1, &grant(label)).await;
        // The open is now allowed, and finds no queue.
        let error = cli_error(&nodes, &browse);
        assert!(error.contains("2085"), "{error}");
    }

    add_user(&nodes, "alice --role administrator");
    let error = cli_error(
        &nodes,
        &format!("browse ORDERS {app} --user alice --password-file password"),
    );
    assert!(error.contains("2035"), "{error}");
    cli(
        &nodes,
        "cert client CN=alice,OU=Administrators,O=FerryMQ --dir . --out alice",
    );
    cli(
        &nodes,
        "browse ORDERS --channel ADMIN.SVRCONN --cert alice.crt --key alice.key --user alice --password-file password",
    );
}

#[tokio::test]
async fn a_new_transmission_queue_is_closed_and_an_application_learns_no_closed_name() {
    let nodes = one_node().await;
    cli(&nodes, "init trial --port 0");
    cli(&nodes, "mqsc -f trial/node1/objects.mqsc");
    let as_app = |command: &str| {
        cli_error(
            &nodes,
            &format!("{command} --channel APP.SVRCONN --cert app.crt --key app.key"),
        )
    };
    run(
        &nodes,
        1,
        "DEFINE QLOCAL(BANK) USAGE(XMITQ);DEFINE QLOCAL(PAY)",
    )
    .await;
    assert_has(&as_app("get pay"), "did you mean PAY?");
    assert_has(&as_app("get BANK"), "2035");

    run(
        &nodes,
        1,
        "SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') AUTHADD(DSP)",
    )
    .await;
    for command in ["get bank", "queue show bank"] {
        let error = as_app(command);
        assert!(error.contains("2085") && !error.contains("BANK"), "{error}");
    }

    add_user(&nodes, "shop");
    let (_, remark) = check(&nodes.run_line(1, "auth user disable shop"), 0);
    assert_has(&remark, "every certificate with CN=shop");
}
