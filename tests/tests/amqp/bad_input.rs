//! What is not AMQP 1.0, and peers that stall, on raw sockets. Each ends only its own connection, with a logged cause.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use ferrymq_tests::cluster::Nodes;

const HEADER: &[u8] = b"AMQP\x00\x01\x00\x00";

/// Descriptors of performatives.
const OPEN: u8 = 0x10;
const BEGIN: u8 = 0x11;
const CLOSE: u8 = 0x18;

/// A read that takes longer has hung.
const PATIENCE: Duration = Duration::from_secs(60);

fn frame(body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(body.len() + 8).unwrap();
    [&size.to_be_bytes()[..], &[2, 0, 0, 0], body].concat()
}

fn list(count: u32, elements: &[u8]) -> Vec<u8> {
    let size = u32::try_from(elements.len() + 4).unwrap();
    [
        &[0xd0][..],
        &size.to_be_bytes(),
        &count.to_be_bytes(),
        elements,
    ]
    .concat()
}

fn performative(descriptor: u8, fields: &[u8]) -> Vec<u8> {
    frame(&[&[0, 0x53, descriptor][..], fields].concat())
}

/// A header and an `open`, followed by `more`.
fn opened(more: &[u8]) -> Vec<u8> {
    [HEADER, &performative(OPEN, &list(1, b"\xa1\x03raw")), more].concat()
}

fn send(nodes: &Nodes, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(nodes.amqp_address(1)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

/// All that the node sends until it closes the connection.
fn answer(mut stream: &TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    bytes
}

#[tokio::test]
async fn bad_input_ends_only_its_own_connection_and_its_cause_is_logged() {
    let mut nodes = Nodes::prepare_plain(1).await;
    nodes.listen_amqp(1);
    nodes.bring_up(1).await;
    nodes.expect_logged(&["FMQ9441W"]);
    let mut bystander = send(&nodes, &opened(&[]));

    let deep = (0..1000).fold(vec![0x40], |inner, _| list(1, &inner));
    let mut misplaced_open = opened(&[]);
    misplaced_open[HEADER.len() + 7] = 1;
    let cases: [(&[u8], &str); 12] = [
        (&misplaced_open, "on channel 1"),
        (b"AMQP\x00\x00\x09\x01", "AMQP 0-9-1"),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "speaks HTTP"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "speaks HTTP"),
        (
            b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc",
            "TLS on a port without it",
        ),
        (&opened(b"\xff\xff\xff\xff\x02\0\0\0"), "invalid frame"),
        (&opened(b"\0\0\0\x04\x02\0\0\0"), "invalid frame"),
        (&opened(&performative(BEGIN, &deep)), "invalid encoding"),
        (
            &opened(&performative(BEGIN, &list(u32::MAX, &[]))),
            "invalid encoding",
        ),
        (
            &[HEADER, &performative(CLOSE, &[0x45])].concat(),
            "open must be the first",
        ),
        (b"", "not completed in time"),
        (&opened(&[])[..12], "not completed in time"),
    ];
    let streams = cases.map(|(bytes, cause)| (send(&nodes, bytes), cause));
    for (stream, cause) in streams {
        assert!(answer(&stream).starts_with(b"AMQP"), "{cause}");
        let address = format!("\"{}\"", stream.local_addr().unwrap());
        drop(stream);
        let log = nodes.wait_logged(1, &address).await;
        let line = log.lines().find(|line| line.contains(&address)).unwrap();
        assert!(
            line.contains("FMQ9441W") && line.contains(cause),
            "{cause}: {line}"
        );
    }

    bystander.write_all(&performative(CLOSE, &[0x45])).unwrap();
    let answered = answer(&bystander);
    assert!(
        answered.ends_with(&performative(CLOSE, &[0x45])),
        "{answered:x?}"
    );
}

#[tokio::test]
async fn a_user_who_is_disabled_between_sasl_and_open_is_refused() {
    let mut nodes = Nodes::prepare_plain(1).await;
    nodes.listen_amqp(1);
    nodes.bring_up(1).await;
    for command in [
        "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP)",
        "DEFINE AUTHINFO(PW) AUTHTYPE(IDPWOS) CHCKCLNT(OPTIONAL) FAILDLAY(0)",
        "ALTER QMGR CONNAUTH(PW)",
    ] {
        nodes.define(1, command).await;
    }
    let password = nodes.data(1).with_file_name("password");
    std::fs::write(&password, "correct horse").unwrap();
    let file = format!("--new-password-file={}", password.display());
    assert!(
        nodes
            .run(1, &["auth", "user", "add", "bob", &file])
            .status
            .success()
    );

    let mut init = performative(0x41, &list(2, b"\xa3\x05PLAIN\xa0\x12\0bob\0correct horse"));
    init[5] = 1;
    let sign_in = || {
        let mut stream = send(&nodes, &[b"AMQP\x03\x01\0\0", &init[..]].concat());
        stream.read_exact(&mut [0; 8]).unwrap();
        // The mechanisms, then the outcome.
        for _ in 0..2 {
            let mut size = [0; 4];
            stream.read_exact(&mut size).unwrap();
            let mut rest = vec![0; u32::from_be_bytes(size) as usize - 4];
            stream.read_exact(&mut rest).unwrap();
        }
        stream
    };
    let is_refused = |mut stream: TcpStream| {
        let open_and_close = opened(&performative(CLOSE, &[0x45]));
        stream.write_all(&open_and_close).unwrap();
        String::from_utf8_lossy(&answer(&stream)).contains("2035 MQRC_NOT_AUTHORIZED")
    };
    let (first, second) = (sign_in(), sign_in());
    assert!(!is_refused(first));
    assert!(
        nodes
            .run(1, &["auth", "user", "disable", "bob"])
            .status
            .success()
    );
    nodes.expect_logged(&["since the sign-in"]);
    assert!(is_refused(second));
}

#[tokio::test]
async fn regression_a_virtual_host_in_the_wrong_case_reaches_no_other_queue_manager() {
    let mut nodes = Nodes::prepare_plain(1).await;
    nodes.listen_amqp(1);
    let path = nodes.path("n1.toml");
    let config = std::fs::read_to_string(&path).unwrap();
    std::fs::write(path, config.replace(r#"["QM1"]"#, r#"["QM1", "QM2"]"#)).unwrap();
    nodes.bring_up(1).await;
    for (host, refusal) in [
        ("qm2", Some("differs only in case")),
        ("QM2", None),
        ("qm1", Some("differs only in case")),
        ("mq1", Some("several queue managers (QM1, QM2)")),
    ] {
        let fields = [b"\xa1\x03raw\xa1\x03", host.as_bytes()].concat();
        let frames = [
            HEADER,
            &performative(OPEN, &list(2, &fields)),
            &performative(CLOSE, &[0x45]),
        ]
        .concat();
        let reply = answer(&send(&nodes, &frames));
        let reply = String::from_utf8_lossy(&reply);
        assert_eq!(
            reply.contains("2058 MQRC_Q_MGR_NAME_ERROR"),
            refusal.is_some(),
            "{host}: {reply}"
        );
        assert!(reply.contains(refusal.unwrap_or_default()), "{reply}");
    }
}
