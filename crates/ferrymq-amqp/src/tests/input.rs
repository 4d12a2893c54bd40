//! Input that is invalid, cut anywhere, or damaged.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

fn fault(bytes: &[u8]) -> Fault {
    let mut peer = Peer::open();
    only!(peer.bytes(bytes), Event::Closed(Ending::Fault(fault)));
    only!(peer.frames(), Performative::Close(close));
    assert!(close.error.is_some());
    fault
}

#[test]
fn an_impossible_frame_is_refused_by_its_header() {
    for header in [
        [0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0],
        [0, 4, 0, 1, 2, 0, 0, 0],
        [0, 0, 0, 7, 2, 0, 0, 0],
        [0, 0, 0, 9, 1, 0, 0, 0],
        [0, 0, 0, 9, 3, 0, 0, 0],
        [0, 0, 0, 9, 2, 1, 0, 0],
    ] {
        assert!(matches!(fault(&header), Fault::Framing(_)));
    }
    let before_sasl = [SASL, &[0, 0, 0x80, 1, 2, 1, 0, 0]].concat();
    only!(
        Peer::new(Limits::default()).bytes(&before_sasl),
        Event::Closed(Ending::Fault(Fault::Framing(_)))
    );
}

#[test]
fn sizes_depth_and_counts_are_checked_before_decoding() {
    let deep = encode(&(0..33).fold(NULL, |inner, _| Value::List(vec![inner])));
    let descriptors = b"\x00\x53\x01".repeat(50_000);
    for (body, problem) in [
        (
            &b"\x00\x53\x10\xc0\x06\x01\xb1\xff\xff\xff\xff"[..],
            "longer than",
        ),
        (b"\x00\x53\x17\xc0\x02\x02\x40\x40", "longer than"),
        (
            b"\x00\x53\x17\xc0\x03\x01\x40\x40",
            "larger than its elements",
        ),
        (b"\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40", "too many"),
        (b"\xc1\x02\x01\x40", "without a value"),
        (b"\xe0\x04\x01\xc0\x01\x00", "composite"),
        (b"\x00\x53\x19\x45", "unknown performative"),
        (&deep, "too deeply"),
        (&descriptors, "unknown type"),
    ] {
        let fault = fault(&frame(0, body)).to_string();
        assert!(fault.contains(problem), "{fault}");
    }
}

#[test]
fn regression_the_field_after_an_empty_array_is_read_correctly() {
    // An open without offered capabilities, whose array has a constructor, and with a desired one.
    let name = b"sole-connection-for-container";
    let fields = [
        &b"\xa1\x01c\x40\x40\x40\x40\x40\x40\xe0\x02\x00\xb3\xa3\x1d"[..],
        name,
    ]
    .concat();
    let body = [&[0x00, 0x53, 0x10, 0xc0, 45, 9], &fields[..]].concat();
    let mut peer = Peer::new(Limits::default());
    peer.bytes(AMQP);
    peer.command(Command::Authenticate(Verdict::Accepted));
    only!(peer.bytes(&frame(0, &body)), Event::OpenRequested(request));
    assert!(request.is_sole_connection);
}

#[test]
fn a_frame_out_of_place_ends_the_connection() {
    for performative in [open(512), begin(1)] {
        assert!(matches!(
            fault(&frame(0, &encode(&performative))),
            Fault::Violation(_)
        ));
    }
}

#[test]
fn a_peer_that_asks_without_reading_is_paused_and_given_up() {
    let limits = Limits {
        output_bytes_max: 500,
        frame_size_max: 512,
        ..Limits::default()
    };
    let mut peer = Peer::with(limits, &open(512));
    let echo = list(
        0x13,
        [
            uint(0),
            uint(9),
            uint(0),
            uint(9),
            NULL,
            NULL,
            NULL,
            NULL,
            NO,
            YES,
        ],
    );
    let is_paused = (0..200).any(|_| peer.send(&echo).is_empty() && !peer.connection.wants_input());
    assert!(is_paused);
    peer.connection.tick(peer.connection.deadline().unwrap());
    assert_eq!(
        peer.events(),
        [Event::Closed(Ending::Fault(Fault::IdleTimeout))]
    );
    assert!(peer.output().len() < 2000);
}

/// A connection with every performative, SASL and a transaction.
fn conversation() -> Vec<u8> {
    let id = || binary(&TransactionId(1).to_wire());
    let body = |value| encode(&described(0x77, value));
    let text = body("a message in two frames".into());
    let frames = [
        (open(512), vec![]),
        (begin(100), vec![]),
        (attach_producer(0, target()), vec![]),
        (attach_consumer(1, source()), vec![]),
        (
            attach_producer(2, list(0x30, [symbols(&["amqp:local-transactions"])])),
            vec![],
        ),
        (flow(100, 1, 2, true), vec![]),
        (transfer(2, 0, false, NULL), body(list(0x31, []))),
        (transfer(0, 1, true, list(0x34, [id()])), text[..9].to_vec()),
        (list(0x14, [uint(0)]), text[9..].to_vec()),
        (
            disposition(0, 1, true, list(0x34, [id(), accepted()])),
            vec![],
        ),
        (transfer(2, 2, false, NULL), body(list(0x32, [id()]))),
        (detach(1, true), vec![]),
        (list(0x17, []), vec![]),
        (list(0x18, []), vec![]),
    ];
    let init = frame(
        1,
        &encode(&list(0x41, [symbol("PLAIN"), binary(b"\0a\0b")])),
    );
    let mut bytes = [SASL, &init, AMQP].concat();
    for (performative, payload) in frames {
        bytes.extend(frame(0, &[encode(&performative), payload].concat()));
    }
    bytes
}

const SMALL_FRAME: u32 = 512;

/// Plays an owner that accepts everything. Returns the events as text, and the output.
fn serve<'a>(reads: impl Iterator<Item = &'a [u8]>) -> (Vec<String>, Vec<u8>) {
    let limits = Limits {
        frame_size_max: SMALL_FRAME,
        control_size_max: SMALL_FRAME,
        ..Limits::default()
    };
    let mut peer = Peer::new(limits);
    let mut log = Vec::new();
    for read in reads.map(Some).chain([None]) {
        match read {
            Some(bytes) => peer.connection.receive(NOW, bytes),
            None => peer.connection.receive_end(),
        }
        while let Some(event) = peer.connection.poll_event() {
            log.push(format!("{event:?}"));
            for command in answers(event) {
                log.push(format!("{:?}", peer.connection.command(command)));
            }
        }
        // Input that is kept is less than a frame.
        assert!(peer.connection.wants_input() || log.last().unwrap().starts_with("Closed"));
    }
    (log, peer.output())
}

fn answers(event: Event) -> Vec<Command> {
    vec![match event {
        Event::AuthenticationRequested(_) => Command::Authenticate(Verdict::Accepted),
        Event::OpenRequested(_) => open_command(),
        Event::AttachRequested(it) => Command::Attach {
            link: it.link,
            terminus: it.terminus,
            message_size_max: 100,
        },
        Event::CreditChanged { link, .. } => {
            return vec![send_command(link, 1, 600), Command::Drained(link)];
        }
        Event::Received { receipt, .. }
        | Event::Declared { receipt, .. }
        | Event::Discharged { receipt, .. } => Command::Settle {
            receipt,
            outcome: Outcome::Accepted,
        },
        Event::Detached { link, .. } => Command::Detach { link, error: None },
        Event::CloseRequested(_) => Command::Close(None),
        Event::Settled { .. } | Event::Abandoned(_) | Event::Discarded(_) | Event::Closed(_) => {
            return Vec::new();
        }
    }]
}

#[test]
fn the_conversation_commits_and_closes_also_byte_by_byte() {
    let bytes = conversation();
    let (log, output) = serve(bytes.chunks(1));
    assert!(
        log.iter().any(|line| line.contains("commit: true")),
        "{log:#?}"
    );
    assert_eq!(log.last().unwrap(), "Closed(Closed)");
    assert_eq!((log, output), serve([&bytes[..]].into_iter()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn any_stream_ends_once_and_in_the_same_way_however_it_is_cut(
        changes in vec((any::<Index>(), any::<u8>()), 0..4),
        sizes in vec(1..80_usize, 1..20),
    ) {
        let mut bytes = conversation();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        let mut rest = &bytes[..];
        let reads = sizes.iter().cycle().map_while(|size| {
            rest.split_off(..rest.len().min(*size)).filter(|read| !read.is_empty())
        });
        let (log, output) = serve(reads);
        prop_assert_eq!(log.iter().position(|line| line.starts_with("Closed")), Some(log.len() - 1));
        prop_assert_eq!((log, output), serve([&bytes[..]].into_iter()));
    }
}
