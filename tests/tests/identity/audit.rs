//! The audit log, and secrets in output.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, json};

use crate::identity::support::{Caller, PASSWORD, add_user, cli, cli_error, one_node};
use crate::identity::web::Web;

#[tokio::test]
async fn the_log_survives_a_kill_and_reveals_an_edit() {
    let mut nodes = one_node().await;
    add_user(&nodes, "alice");
    cli_error(&nodes, "auth user remove nobody");
    let caller = Caller::connect(&nodes, 1, None).await;
    assert_eq!(caller.with_password("alice", PASSWORD).put().await, 0);
    assert_eq!(caller.with_password("alice", "mistyped").put().await, 2035);
    nodes.mqsc(1, 1, "DELETE QLOCAL(Q)").await.unwrap_err();
    cli(&nodes, "browse Q --channel APP");
    cli(&nodes, "dump --all");
    nodes.restart(1).await;

    let listed = cli(&nodes, "log audit -o json");
    let summary = |line| {
        ["user", "action", "result", "object", "detail"]
            .map(|key| json(line)[key].as_str().unwrap().to_owned())
            .join("|")
    };
    let entries: Vec<String> = listed.lines().map(summary).collect();
    let mut rest = entries.iter();
    for expected in [
        "CN=admin,O=FerryMQ|sign-in|allowed||certificate",
        "CN=admin,O=FerryMQ|mqsc|allowed||DEFINE QLOCAL(Q)",
        "CN=admin,O=FerryMQ|add-user|allowed|alice|",
        "CN=admin,O=FerryMQ|remove-user|failed|nobody|",
        "alice|sign-in|allowed||password",
        "alice|connect|refused|APP|authentication failed for user 'alice': the password is wrong",
        "CN=admin,O=FerryMQ|mqsc|failed||reason 2055: DELETE QLOCAL(Q)",
        "CN=admin,O=FerryMQ|read-messages|allowed|Q|",
        "CN=admin,O=FerryMQ|dump|allowed|",
    ] {
        assert!(
            rest.any(|entry| entry.starts_with(expected)),
            "{expected} in {entries:#?}"
        );
    }
    let written = listed + &nodes.logged(1) + &cli(&nodes, "config export");
    for secret in ["horse", "mistyped", "argon2", "confidential"] {
        assert!(!written.contains(secret), "{secret}");
    }

    assert!(cli(&nodes, "log audit --verify").contains("is intact"));
    let path = nodes.data(1).join("audit/00000000000000000001.jsonl");
    std::fs::write(
        &path,
        std::fs::read_to_string(&path)
            .unwrap()
            .replace("DEFINE QLOCAL(Q)", "DEFINE QLOCAL(X)"),
    )
    .unwrap();
    let error = cli_error(&nodes, "log audit --verify");
    assert_has(&error, "1.jsonl, line 2: entry 2 does not match its hash");
}

#[tokio::test]
async fn passwords_in_scripts_appear_in_no_output() {
    let nodes = one_node().await;
    let valid = "ALTER QMGR KEYRPWD('hunter2')\nDEFINE AUTHINFO(L) AUTHTYPE(IDPWLDAP) REPLACE ldappwd +\n ('a)+\n hunter2')\n";
    let invalid = "ALTER QMGR KEYRPWD(hunter2) NONSENSE\nALTER QMGR KEYRPWD(a hunter2)\nALTER QMGR INITKEY('hunter2\nDEFINE QLOCAL(A) PASSWORD(hunter2)\n";
    for script in [valid, invalid] {
        std::fs::write(nodes.path("s.mqsc"), script).unwrap();
        for command in [
            "mqsc -f",
            "mqsc -v -f",
            "config diff",
            "config import --from ibm --dry-run",
            "config apply --yes",
        ] {
            for format in ["text", "json"] {
                let arguments = format!("{command} s.mqsc -o {format}");
                let output = nodes.run_line(1, &arguments);
                let shown = String::from_utf8([output.stdout, output.stderr].concat())
                    .unwrap()
                    .to_lowercase();
                assert!(
                    !shown.contains("hunter2") && !shown.contains("usage:"),
                    "{arguments}: {shown}"
                );
            }
        }
    }
    let logs = cli(&nodes, "log audit") + &nodes.logged(1);
    assert!(
        logs.contains("KEYRPWD(********)") && !logs.to_lowercase().contains("hunter2"),
        "{logs}"
    );
}

#[tokio::test]
async fn regression_malformed_input_leaves_no_secret_in_any_output_or_file() {
    let nodes = Nodes::prepare(1, false).await;
    nodes.expect_logged(&["FMQ9048W"]);
    let script = "ALTER QMGR KEYRPWD=hunter2\nALTER QMGR KEYRPW('hunter2')\nALTER QMGR KEYRPWD(a)hunter2)\n\
        ALTER QMGR KEYRPWD(\"a)hunter2\")\nALTER QMGR KEYRPWD(a;hunter2)\nALTER QMGR keyrpwd\n('hunter2')\n\
        ALTER QMGR INITKEY('it's) +\n hunter2')\nDEFINE QLOCAL(HELP) REPLACE DESCR('password: ask Ann')\n";
    std::fs::write(nodes.path("s.mqsc"), script).unwrap();
    let config = std::fs::read_to_string(nodes.path("n1.toml")).unwrap();
    std::fs::write(
        nodes.path("n1.toml"),
        config + "[autoconfig]\nmqsc = [\"s.mqsc\"]\n",
    )
    .unwrap();
    let web = Web::start(nodes).await;
    let nodes = &web.nodes;
    // Hiding changes what is shown of a command, not what it does.
    assert!(
        nodes
            .define(1, "DISPLAY QLOCAL(HELP) DESCR")
            .await
            .contains("password: ask Ann")
    );
    add_user(nodes, "alice --role administrator");

    let mut shown = Vec::new();
    for arguments in [
        "mqsc -f s.mqsc",
        "mqsc -f s.mqsc -o json",
        "config check s.mqsc",
        "config import --from ibm --dry-run s.mqsc",
        "config autoconfig",
        "status --url https://alice:hunter2@127.0.0.1",
        "context show --url amqp://alice:hunter2@127.0.0.1",
        "status --user alice:hunter2",
        "status --user alice:hunter2 --password-file password",
    ] {
        let output = nodes.run_line(1, arguments);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!text.contains("Usage:"), "{text}");
        shown.push((arguments, text));
    }
    let alice = format!("alice:{PASSWORD}");
    let text = "ALTER QMGR INIT+\nKEY('hunter2')";
    for (body, status) in [
        (
            serde_json::json!({ "type": "runCommand", "parameters": { "command": text } }),
            200,
        ),
        (
            serde_json::json!({ "type": "runCommand", "parameters": "ALTER QMGR KEYRPWD(hunter2)" }),
            400,
        ),
        (
            serde_json::json!({ "type": "runCommandJSON", "command": "alter", "qualifier": "qmgr", "parameters": { "keyPwd": "hunter2" } }),
            200,
        ),
    ] {
        let answer = web.call(
            "/ibmmq/rest/v2/admin/action/qmgr/QM1/mqsc",
            &["-u", &alice, "-d", &body.to_string()],
        );
        assert_eq!(answer.0, status, "{}", answer.1);
        shown.push(("REST", answer.1));
    }
    // The name and the password in each other's fields.
    assert_eq!(web.put("Q", "hunter2", "alice"), 401);
    nodes.wait_logged(1, "FMQ9302E").await;
    shown.push(("audit log", cli(nodes, "log audit")));
    shown.push(("log", nodes.logged(1)));
    shown.retain(|(_, text)| text.to_lowercase().contains("hunter2"));
    assert!(shown.is_empty(), "{shown:#?}");
}
