//! Finding queue managers through a table, and the errors when that fails.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::time::Duration;

use ferrymq_client::{Connection, ConnectionOptions, Route};
use ferrymq_tests::command_line::{Home, assert_has, check, json};

use crate::clients::support::{Site, command, entry, path, run};

#[tokio::test]
async fn regression_only_the_named_queue_manager_serves() {
    let mut site = Site::start(2).await;
    let (first, second) = (site.target(1), site.target(2));
    let list = format!("--url https://{first},{second} --channel APP.SVRCONN");
    site.run("put ORDERS one -m QM1", 0);
    site.run(&format!("put ORDERS two --count 2 -m QM2 {list}"), 0);
    assert_has(
        &site.run(&format!("browse ORDERS -m QM2 {list}"), 0).0,
        "two",
    );
    assert_eq!(site.run(&format!("get ORDERS -m QM2 {list}"), 0).0, "two");
    let server = format!("APP.SVRCONN/TCP/{}", site.nodes.connection_name(2));
    let got = site
        .command("get ORDERS -o json")
        .env("MQSERVER", server)
        .output()
        .unwrap();
    assert_eq!(json(&check(&got, 0).0)["qmgr"], "QM2");

    site.nodes.kill(2);
    let error = site
        .run(&format!("get ORDERS -m QM2 --timeout 2s {list}"), 6)
        .1;
    assert_has(&error, &format!("{first}: "));
    assert_has(&error, &format!("{second}: Connection refused"));
    assert!(!error.contains("ferrymq dev"), "{error}");
    let tested = json(&site.run("ccdt test -m *ANY -o json", 3).0);
    assert_eq!(tested[0]["connected_to"], "QM1");
    assert_eq!(tested[1]["mqrc"], 2538);
    assert_eq!(
        site.run("ccdt test -m *ANY --dry-run", 0).0.lines().count(),
        2
    );
    assert_has(
        &site.run("get ORDERS -m QM9", 1).1,
        r#"the table has "ANY", "QM1", "QM2""#,
    );

    site.write_table(&[entry("QM2", &first)]);
    assert_has(&site.run("get ORDERS -m QM2", 1).1, "(2058)");
    assert_eq!(site.run("get ORDERS -m *QM2", 0).0, "one");
}

#[tokio::test]
async fn the_settings_of_an_entry_are_enforced() {
    let site = Site::start(1).await;
    site.nodes.expect_logged(&["FMQ9420W"]);
    for (key, value, status, said) in [
        ("certificatePeerName", "CN=QM1,O=FerryMQ", 0, ""),
        ("certificatePeerName", "CN=QM2", 6, "(2398)"),
        ("cipherSpecification", "ANY_TLS12", 0, ""),
        // The node has an ECDSA certificate.
        (
            "cipherSpecification",
            "ECDHE_RSA_AES_128_GCM_SHA256",
            6,
            "(2393)",
        ),
        (
            "cipherSpecification",
            "ANY_TSL13",
            2,
            "$.channel[0].transmissionSecurity.cipherSpecification",
        ),
        ("cipherSpecification", "", 6, "this port speaks TLS"),
    ] {
        let mut entry = entry("", &site.target(1));
        entry["transmissionSecurity"][key] = value.into();
        site.write_table(&[entry]);
        assert_has(&site.run("put ORDERS x", status).1, said);
    }
    let mut entry = entry("", &site.target(1));
    entry["general"]["maximumMessageLength"] = 3.into();
    site.write_table(&[entry]);
    site.run("put ORDERS 123", 0);
    assert_has(&site.run("put ORDERS 1234", 1).1, "(2010)");
    let plain = format!("cluster members --url http://{}", site.target(1));
    assert_has(&site.run(&plain, 6).1, "this port speaks TLS");
    binary_tables_connect_and_convert(&site);
}

fn binary_tables_connect_and_convert(site: &Site) {
    const OLD: &str = "TLS_RSA_WITH_AES_128_CBC_SHA256";
    for (cipher, peer, status, said) in [
        ("ANY_TLS13", "CN=QM1", 0, ""),
        ("ANY_TLS13", "CN=QM2", 6, "(2398)"),
        (OLD, "CN=QM1", 2, "ferrymq ccdt convert --replace-ciphers"),
    ] {
        let table = binary_table(&site.nodes.connection_name(1), cipher, peer);
        std::fs::write(path(&site.home, "AMQCLCHL.TAB"), table).unwrap();
        let mut put = site.command("put ORDERS x");
        put.env_remove("MQCCDTURL")
            .env("MQCHLLIB", path(&site.home, ""));
        assert_has(&check(&put.output().unwrap(), status).1, said);
    }
    assert_has(&site.run("ccdt convert AMQCLCHL.TAB", 0).0, OLD);
    let in_place = site.run("ccdt convert AMQCLCHL.TAB --out AMQCLCHL.TAB", 2);
    assert_has(&in_place.1, "name another file");
    let (summary, remarks) = site.run(
        "ccdt convert AMQCLCHL.TAB --replace-ciphers --out ccdt.json -o json",
        0,
    );
    assert_eq!(json(&summary)["changes"][0]["old"], OLD);
    assert_has(
        &remarks,
        &format!("(APP.SVRCONN): replacing {OLD} with ANY_TLS12_OR_HIGHER"),
    );
    assert_has(&site.run("ccdt convert", 0).0, "CN=QM1");
    site.run("put ORDERS x", 0);
}

/// One entry with an MQCD of version 7, which begins at byte 24.
fn binary_table(address: &str, cipher: &str, peer: &str) -> Vec<u8> {
    let content = 1886 + peer.len();
    let mut file = vec![0_u8; 24 + content + 4];
    let numbers: [(usize, usize); 8] = [
        (4, 20 + content),
        (8, content),
        (44, 7),
        (48, 6),
        (52, 2),
        (1516, 1748),
        (1708, peer.len()),
        (1780, 6),
    ];
    for (offset, number) in numbers {
        file[offset..offset + 4].copy_from_slice(&u32::try_from(number).unwrap().to_le_bytes());
    }
    let texts: [(usize, &str); 6] = [
        (0, "AMQR"),
        (24, "APP.SVRCONN"),
        (1048, address),
        (1672, cipher),
        (1904, "\x01\x01\x01\x01\x01\x01"),
        (1910, peer),
    ];
    for (offset, text) in texts {
        file[offset..offset + text.len()].copy_from_slice(text.as_bytes());
    }
    file
}

#[tokio::test]
async fn an_exported_table_leads_to_its_queue_manager() {
    let site = Site::start(1).await;
    assert_has(&site.run("ccdt export -m QM1", 4).1, "CHLTYPE(CLNTCONN)");
    let address = site.nodes.connection_name(1);
    let define = format!(
        "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(CLNTCONN) CONNAME('{address}') QMNAME(PAY) SSLCIPH(ANY_TLS13) CLNTWGHT(7)"
    );
    site.nodes.define(1, &define).await;
    site.run("ccdt export -m QM1 --out exported.json", 0);
    assert_eq!(
        site.run("ccdt validate exported.json", 0),
        (
            "exported.json is valid: 1 entry.\n".to_owned(),
            String::new()
        )
    );
    assert_eq!(
        json(&site.run("ccdt show exported.json -o json", 0).0)[0]["weight"],
        7
    );
    let mut put = site.command("put ORDERS x -m *PAY -o json");
    put.env_remove("MQCCDTURL")
        .env("MQCHLLIB", path(&site.home, ""))
        .env("MQCHLTAB", "exported.json");
    assert_eq!(json(&check(&put.output().unwrap(), 0).0)["qmgr"], "QM1");
}

#[tokio::test]
async fn regression_an_unknown_key_does_not_refuse_the_table() {
    let site = Site::start(1).await;
    let mut working = entry("QM1", &site.target(1));
    working["connectionManagement"]["heartInterval"] = 300.into();
    site.write_table(std::slice::from_ref(&working));
    for line in ["ccdt validate", "ccdt show"] {
        assert_has(
            &site.run(line, 0).1,
            "heartInterval: ignored: unknown key; expected heartbeatInterval",
        );
    }
    let mut misspelled = entry("QM2", &site.target(1));
    misspelled["transmissionSecurity"]["certificatePeerNme"] = "CN=QM2".into();
    site.write_table(&[working, misspelled]);
    site.run("put ORDERS x -m QM1", 0);
    for line in ["put ORDERS x -m *QM2", "ccdt validate"] {
        assert_has(
            &site.run(line, 2).1,
            "$.channel[1].transmissionSecurity.certificatePeerNme: unknown key; expected certificatePeerName",
        );
    }
}

#[test]
fn a_url_is_fetched_through_the_proxy_with_both_credentials() {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap();
    let serving = std::thread::spawn(move || {
        let (mut socket, _) = proxy.accept().unwrap();
        let mut lines = BufReader::new(socket.try_clone().unwrap())
            .lines()
            .map(Result::unwrap);
        // It plays the server behind it too.
        ["\r\n", "Content-Length: 14\r\n\r\n{\"channel\":[]}"].map(|rest| {
            let request: Vec<String> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
            socket
                .write_all(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes())
                .unwrap();
            request.join("\n")
        })
    });
    let home = Home::new();
    let mut validate = command(&home, "ccdt validate http://me:p%40ss@mq.invalid/t.json");
    validate
        .env("ALL_PROXY", format!("http://me:pw@{address}"))
        .env("NO_PROXY", "");
    check(&validate.output().unwrap(), 0);
    let [connect, get] = serving.join().unwrap();
    assert_has(&connect, "CONNECT mq.invalid:80");
    assert_has(&connect, "Basic bWU6cHc=");
    assert_has(&get, "Basic bWU6cEBzcw==");
}

#[test]
fn bad_files_are_refused_with_their_cause() {
    let home = Home::new();
    assert_has(
        &run(&home, "put Q x --ccdt table", 2).1,
        "CCDT table: No such file",
    );
    for (content, said) in [
        (b"AMQR\0\0\0\0".to_vec(), "ferrymq ccdt export"),
        (vec![b' '; 16 * 1024 * 1024 + 1], "16 MiB"),
        (
            br#"{"channel": [{"nmae": 1}]}"#.to_vec(),
            "$.channel[0].nmae: unknown key; expected name",
        ),
        (
            b"{\"channel\": [{\n\"name\": <X>}]}".to_vec(),
            "$.channel[0].name: expected value at line 2 column 9",
        ),
    ] {
        std::fs::write(path(&home, "table"), content).unwrap();
        assert_has(&run(&home, "ccdt validate table", 2).1, said);
    }
}

#[test]
fn a_url_falls_back_to_its_last_good_copy() {
    let home = Home::new();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    let serving = std::thread::spawn(move || {
        let table = serde_json::json!({"channel": [entry("CACHED", &address.into())]}).to_string();
        for (status, body) in [
            (404, ""),
            (200, table.as_str()),
            (200, "<html>"),
            (503, ""),
            (503, ""),
        ] {
            let (mut socket, _) = server.accept().unwrap();
            BufReader::new(&socket)
                .lines()
                .map(Result::unwrap)
                .find(String::is_empty)
                .unwrap();
            let answer = format!(
                "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            socket.write_all(answer.as_bytes()).unwrap();
        }
        server
    });
    let show = format!("ccdt show http://{address}/ccdt.json");
    assert_has(&run(&home, &show, 6).1, "(2600)");
    for stale in [false, true, true] {
        let (rows, remarks) = run(&home, &show, 0);
        assert_has(&rows, "CACHED");
        assert_eq!(
            remarks.contains("using the last good copy"),
            stale,
            "{remarks}"
        );
    }
    assert_has(&run(&home, &show.replace("show", "validate"), 6).1, "503");
    let _silent = serving.join().unwrap();
    assert_has(&run(&Home::new(), &show, 6).1, "no answer within 5s");
}

#[tokio::test]
async fn servers_that_accept_and_never_answer_are_each_named() {
    let servers = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = servers
        .each_ref()
        .map(|server| server.local_addr().unwrap().to_string());
    let mut options = ConnectionOptions::new(Route::Url(
        format!("http://{}", addresses.join(",")).parse().unwrap(),
    ));
    options.connect_timeout = Duration::from_millis(100);
    let error = Connection::connect(options).await.unwrap_err();
    assert_eq!(error.reason().get(), 2538);
    for address in addresses {
        assert_has(
            &error.to_string(),
            &format!("{address}: no answer within 100ms"),
        );
    }
}
