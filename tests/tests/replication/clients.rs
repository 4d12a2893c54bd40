//! The Rust client, the Python client, the command line and channels follow the active replica.

use std::process::{Command, Stdio};
use std::time::Duration;

use ferrymq_client::{CcdtSource, Connection, Connector, Put, Route};
use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::{json, text};
use ferrymq_tests::skip::skipped_as;
use ferrymq_tests::wait::eventually;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Child;

use crate::replication::channels::start_flows;
use crate::replication::site::{FAULTS, Site};

fn start_python(site: &Site, node: usize) -> Option<Child> {
    start_python_with(&site.nodes.url(node + 1), |command| {
        site.identify(command, "app")
    })
}

pub(crate) fn start_python_with(url: &str, identify: impl FnOnce(&mut Command)) -> Option<Child> {
    let Some(python) = std::env::var_os("FERRYMQ_PYTHON") else {
        skipped_as(
            "replication: Python client",
            "FERRYMQ_PYTHON is not set; `cargo xtask test` sets it",
        );
        return None;
    };
    let mut command = Command::new(python);
    command.args([
        "-c",
        include_str!("../../../clients/python/tests/failover_client.py"),
    ]);
    identify(&mut command);
    command
        .env("FERRYMQ_URL", url)
        .env("FERRYMQ_CHANNEL", "APP.SVRCONN");
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    Some(
        tokio::process::Command::from(command)
            .kill_on_drop(true)
            .spawn()
            .expect("start Python"),
    )
}

pub(crate) async fn advance(python: Option<&mut Child>) {
    let Some(python) = python else { return };
    python
        .stdin
        .as_mut()
        .expect("stdin is piped")
        .write_all(b"\n")
        .await
        .expect("write to Python");
    let mut lines = BufReader::new(python.stdout.as_mut().expect("stdout is piped")).lines();
    let line = tokio::time::timeout(PATIENCE, lines.next_line()).await;
    assert!(
        matches!(line, Ok(Ok(Some(_)))),
        "the Python client: {line:?}"
    );
}

/// Waits for a standby's answer to a client that does not follow it.
async fn standby_names_the_active_replica(site: &Site) {
    eventually(async || {
        let active = site.in_sync().await;
        let client = Box::pin(Connector::new(site.options((active + 1) % 3, "QM1")).client()).await;
        let client = client
            .map_err(|error| error.to_string())?
            .with_redirect(true);
        let answer = client.handshake().await;
        match answer {
            Err(error)
                if error.reason().get() == 2543
                    && error.object() == site.connection_name().split(',').nth(active) =>
            {
                Ok(())
            }
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

/// Also that of a node that is down, which may be the next active one.
async fn clients_learn_all_addresses(site: &Site, via: usize) {
    eventually(async || {
        let client = Box::pin(Connector::new(site.options(via, "QM1")).active_client()).await;
        let answer = client.map_err(|error| error.to_string())?.handshake().await;
        let location = answer.map_err(|error| error.to_string())?.location;
        assert_eq!(location.map(|found| found.addresses.len()), Some(3));
        Ok(())
    })
    .await;
}

/// Writes a CCDT whose address and SSLPEER are those of one standby. Returns its path.
async fn pin_a_standby(site: &Site) -> String {
    let active = site.in_sync().await;
    let standby = (active + 1) % 3;
    let generated = std::fs::read_to_string(site.nodes.path("ccdt.json")).expect("read the CCDT");
    let mut entry = json(&generated)["channel"][0].take();
    let addresses = &mut entry["clientConnection"]["connection"];
    *addresses = vec![addresses[standby].take()].into();
    entry["transmissionSecurity"]["certificatePeerName"] = format!("CN=QM{}", standby + 1).into();
    let path = site.nodes.path("pinned.json");
    std::fs::write(&path, format!(r#"{{"channel": [{entry}]}}"#)).expect("write the CCDT");
    path.display().to_string()
}

async fn a_standby_relays_clients_whose_sslpeer_excludes_the_active_replica(site: &Site) {
    let ccdt = pin_a_standby(site).await;
    let mut options = site.options(0, "QM1");
    options.route = Route::Ccdt(CcdtSource::file(&ccdt));
    let connection = Box::pin(Connection::connect(options)).await;
    connection.expect("a relayed connection").close().await;

    // `start_python` reports the skip.
    let Some(python) = std::env::var_os("FERRYMQ_PYTHON") else {
        return;
    };
    let script = "import ferrymq, sys; ferrymq.connect('QM1', ccdt=sys.argv[1], connect_timeout=120, heartbeat_timeout=120).close()";
    let mut command = Command::new(python);
    site.identify(command.args(["-c", script, &ccdt]), "app");
    let output = tokio::process::Command::from(command).output().await;
    let output = output.expect("run Python");
    assert!(output.status.success(), "{}", text(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_and_channels_follow_every_kind_of_failover_exactly_once() {
    let mut site = Site::start().await;
    site.run(
        0,
        &[
            "mqsc",
            "QM1",
            "-e",
            "DEFINE QLOCAL(PYTHON) DEFPSIST(YES) REPLACE",
        ],
    )
    .await;
    standby_names_the_active_replica(&site).await;
    Box::pin(a_standby_relays_clients_whose_sslpeer_excludes_the_active_replica(&site)).await;
    let members = json(&site.run(0, &["cluster", "members", "-ojson"]).await);
    assert_eq!(
        members["members"][1]["replicas"],
        json(r#"["QM1", "QM2", "QM3"]"#)
    );
    let generated = std::fs::read_to_string(site.nodes.path("ccdt.json")).unwrap();
    let entry = &json(&generated)["channel"][0]["clientConnection"];
    assert_eq!(entry["connection"].as_array().unwrap().len(), 3);

    // Both clients are given one address, that of a standby.
    let standby = (site.in_sync().await + 1) % 3;
    let connection = site.connect(standby, "QM1").await;
    let mut flows = Box::pin(start_flows(&site, &connection)).await;
    let mut python = start_python(&site, standby);
    advance(python.as_mut()).await;
    for fault in FAULTS {
        let node = site.inject(fault).await;
        for flow in &mut flows {
            flow.advance().await;
        }
        advance(python.as_mut()).await;
        Box::pin(clients_learn_all_addresses(&site, (node + 1) % 3)).await;
        site.heal(node);
    }
    // The requester's end.
    site.run(0, &["replica", "switch", "QM2"]).await;
    for flow in flows {
        flow.finish().await;
    }
    if let Some(mut python) = python {
        assert!(python.wait().await.unwrap().success());
    }

    connection
        .put(Put::queue("ORDERS").text("the last order"))
        .await
        .unwrap();
    for node in 0..3 {
        assert!(
            site.run(node, &["browse", "ORDERS", "-mQM1"])
                .await
                .contains("the last order")
        );
    }

    site.nodes.kill(1);
    site.nodes.kill(2);
    let mut options = site.options(2, "QM1");
    options.connect_timeout = Duration::from_secs(1);
    eventually(
        async || match Box::pin(Connection::connect(options.clone())).await {
            Err(error)
                if error.reason().get() == 2059 && error.to_string().contains("majority") =>
            {
                Ok(())
            }
            other => Err(format!("{:?}", other.map(drop))),
        },
    )
    .await;
}
