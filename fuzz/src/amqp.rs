//! No input makes an AMQP connection or the message mapping panic, and a converted message can be converted again.
//!
//! The input is tried as a whole stream, and as frames on a connection that has a producer and a consumer.
//! For that, a byte in front of each frame body gives its length.
#![no_main]

use ferrymq_amqp::message::{Delivery, body_as_json, to_amqp, to_native};
use ferrymq_amqp::{Command, Connection, Event, Limits, Mechanism, Outcome, Verdict};
use ferrymq_types::{Message, Timestamp};
use libfuzzer_sys::fuzz_target;

const NOW: Timestamp = Timestamp::ZERO;

/// Open, begin, a producer with handle 0, and a consumer with handle 1.
const OPENING: [&[u8]; 4] = [
    b"\x00\x53\x10\xc0\x03\x01\xa1\x00",
    b"\x00\x53\x11\xc0\x07\x04\x40\x43\x52\x09\x52\x09",
    b"\x00\x53\x12\xc0\x05\x03\xa1\x00\x43\x42",
    b"\x00\x53\x12\xc0\x06\x03\xa1\x00\x52\x01\x41",
];

fuzz_target!(|bytes: &[u8]| {
    serve(bytes);
    let mut stream = b"AMQP\x00\x01\x00\x00".to_vec();
    let mut rest = bytes;
    let bodies = std::iter::from_fn(|| {
        let length = usize::from(*rest.split_off_first()?);
        rest.split_off(..length.min(rest.len()))
    });
    for body in OPENING.into_iter().chain(bodies) {
        stream.extend((body.len() as u32 + 8).to_be_bytes());
        stream.extend([2, 0, 0, 0]);
        stream.extend(body);
        convert(body);
    }
    serve(&stream);
});

/// Plays an owner that accepts everything.
fn serve(stream: &[u8]) {
    let mechanisms = [Mechanism::Plain, Mechanism::XOauth2, Mechanism::Anonymous];
    let mut connection = Connection::new(Limits::default(), &mechanisms, NOW);
    connection.receive(NOW, stream);
    connection.receive_end();
    for tag in 0..1000 {
        while connection.poll_output(NOW).is_some() {}
        let command = match connection.poll_event() {
            None => return,
            Some(Event::AuthenticationRequested(_)) => Command::Authenticate(Verdict::Accepted),
            Some(Event::OpenRequested(_)) => Command::Open {
                container_id: String::new(),
                failover: Vec::new(),
            },
            Some(Event::AttachRequested(request)) => Command::Attach {
                link: request.link,
                terminus: request.terminus,
                message_size_max: 400,
            },
            Some(Event::CreditChanged { link, .. }) => Command::Send {
                link,
                tag,
                payload: bytes::Bytes::new().into(),
            },
            Some(
                Event::Received { receipt, .. }
                | Event::Declared { receipt, .. }
                | Event::Discharged { receipt, .. },
            ) => Command::Settle {
                receipt,
                outcome: Outcome::Accepted,
            },
            Some(Event::Detached { link, .. }) => Command::Detach { link, error: None },
            Some(Event::CloseRequested(_)) => Command::Close(None),
            Some(_) => continue,
        };
        _ = connection.command(command);
    }
}

fn convert(sections: &[u8]) {
    let Ok(put) = to_native(&sections.to_vec().into(), NOW) else {
        return;
    };
    _ = body_as_json(&put.data);
    let message = Message {
        descriptor: put.descriptor,
        header: Default::default(),
        body: put.data,
    };
    let payload = to_amqp(&message, &Delivery::new("QM1", 0, NOW));
    let again = to_native(&payload.to_bytes(), NOW).expect("our own message is valid");
    assert_eq!(again.data, message.body);
}
