//! Browsing over sessions with a real node: waits, lengths, conversion, marks, and how consumers use their queue.

use std::time::Duration;

use ferrymq_client::{Client, ClientError, ConsumeMode, GotMessage, Queue, Session, wire};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::traffic::{browse_of, get_call, get_from, open_input, put_to};
use ferrymq_tests::wait::until;
use ferrymq_types::ReasonCode;

/// "Hello" in EBCDIC.
const HELLO: &[u8] = b"\xc8\x85\x93\x93\x96";

/// A node with queue A, and a client.
async fn node() -> (Nodes, Client) {
    Nodes::single(&["DEFINE QLOCAL(A)"]).await
}

async fn put(session: &Session, text: &str) {
    let put = session.put(put_to("A", text.to_owned()), None).await;
    put.expect("put");
}

async fn open(session: &Session, input: wire::InputUse, co_operative: bool) -> Queue<'_> {
    let open = wire::OpenCall {
        browse: true,
        co_operative,
        ..open_input("A", input)
    };
    session.open(open).await.expect("open")
}

fn browse(step: wire::BrowseStep) -> wire::BrowseCall {
    wire::BrowseCall {
        step: step.into(),
        ..wire::BrowseCall::default()
    }
}

fn text(got: Option<GotMessage>) -> String {
    let got = got.expect("a message");
    String::from_utf8_lossy(&got.message.data).into_owned()
}

/// 2080, and the length that comes with it.
fn too_long<T: std::fmt::Debug>(result: Result<T, ClientError>) -> Option<u32> {
    let error = result.expect_err("too long");
    assert_eq!(error.reason(), ReasonCode::TRUNCATED_MSG_FAILED);
    error.message_length()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browse_waits_for_the_next_message_and_ends_with_its_session() {
    let (_nodes, client) = node().await;
    let session = client.session().await.expect("a session");
    let other = client.session().await.expect("a session");
    let queue = open(&session, wire::InputUse::Unspecified, false).await;
    for number in ["1", "2"] {
        let next = wire::BrowseCall {
            wait_unlimited: true,
            ..browse(wire::BrowseStep::Next)
        };
        let (shown, ()) = tokio::join!(queue.browse_with(next), put(&other, number));
        assert_eq!(text(shown.expect("browsed")), number);
    }
    let brief = wire::BrowseCall {
        wait_ms: 10,
        ..browse(wire::BrowseStep::Next)
    };
    assert!(queue.browse_with(brief).await.expect("browsed").is_none());
    // As a stream, which ends when nothing has come for so long.
    let request = |wait_ms| wire::BrowseRequest {
        wait_ms,
        ..browse_of("A")
    };
    let mut stream = client.browse(request(60_000)).await.expect("browsing");
    for number in ["1", "2", "3"] {
        if number == "3" {
            put(&other, number).await;
        }
        let shown = stream.next().await.expect("browsed").expect("a message");
        assert_eq!(shown.message.expect("it").data, number);
    }
    let mut stream = client.browse(request(1)).await.expect("browsing");
    let mut shown = 0;
    while stream.next().await.expect("browsed").is_some() {
        shown += 1;
    }
    assert_eq!(shown, 3);
    let third = queue.browse_with(browse(wire::BrowseStep::Next)).await;
    assert_eq!(text(third.expect("browsed")), "3");
    let waits = wire::BrowseCall {
        wait_unlimited: true,
        ..browse(wire::BrowseStep::Next)
    };
    // The queue manager ends the session only when nothing is under way.
    let waiting = tokio::time::timeout(Duration::from_millis(200), queue.browse_with(waits));
    assert!(waiting.await.is_err(), "nothing comes");
    let closing = tokio::time::timeout(PATIENCE, session.close()).await;
    closing.expect("in time").expect("closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_length_of_a_message_that_is_too_long_is_told() {
    let (_nodes, client) = node().await;
    let session = client.session().await.expect("a session");
    put(&session, "eleven long").await;
    let queue = open(&session, wire::InputUse::Shared, false).await;
    let short = |accept_truncated| wire::BrowseCall {
        length_max: 3,
        accept_truncated,
        ..browse(wire::BrowseStep::First)
    };
    assert_eq!(too_long(queue.browse_with(short(false)).await), Some(11));
    let under_cursor = browse(wire::BrowseStep::UnderCursor);
    let nowhere = queue.browse_with(under_cursor).await.expect_err("nowhere");
    assert_eq!(nowhere.reason(), ReasonCode::NO_MSG_UNDER_CURSOR);
    let cut = queue.browse_with(short(true)).await.expect("browsed");
    let cut = cut.expect("a message");
    assert_eq!(
        (&cut.message.data[..], cut.length, cut.warning),
        (&b"ele"[..], 11, ReasonCode::TRUNCATED_MSG_ACCEPTED)
    );
    let get = wire::GetRequest {
        length_max: 3,
        ..get_from("A")
    };
    assert_eq!(too_long(client.get(get.clone()).await), Some(11));
    assert_eq!(too_long(session.get(get.clone(), None).await), Some(11));
    let consumer = session.consume(get.clone(), ConsumeMode::Settle, 1).await;
    assert_eq!(too_long(consumer.expect("sent").next().await), Some(11));
    let cut = wire::GetCall {
        get: Some(get),
        accept_truncated: true,
        ..wire::GetCall::default()
    };
    let cut = queue.get(cut).await.expect("got").expect("a message");
    assert_eq!((cut.message.data.len(), cut.length), (3, 11));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_is_converted_for_browses_and_consumers_with_a_warning_if_it_cannot_be() {
    let (_nodes, client) = node().await;
    let session = client.session().await.expect("a session");
    let mut convert = get_from("A");
    convert.convert = Some(wire::Conversion::default());
    for (data, ccsid) in [(HELLO, 37), (&b"\xff"[..], 819), (&b"?"[..], 9)] {
        let mut put = put_to("A", data);
        let message = put.message.get_or_insert_default();
        let descriptor = message.descriptor.get_or_insert_default();
        descriptor.format = "MQSTR".into();
        descriptor.coded_character_set_id = ccsid;
        session.put(put, None).await.expect("put");
    }
    let expected = [
        ("Hello", ReasonCode::NONE),
        ("\u{ff}", ReasonCode::NONE),
        ("?", ReasonCode::SOURCE_CCSID_ERROR),
    ];
    let request = wire::BrowseRequest {
        convert: convert.convert,
        ..browse_of("A")
    };
    let mut stream = client.browse(request).await.expect("browsing");
    for (text, warning) in expected {
        let shown = stream.next().await.expect("browsed").expect("a message");
        let data = shown.message.expect("it").data;
        assert_eq!((&data[..], shown.reason), (text.as_bytes(), warning.get()));
    }
    let consumer = session.consume(convert, ConsumeMode::NoSyncpoint, 3).await;
    let mut consumer = consumer.expect("consuming");
    for (text, warning) in expected {
        let delivered = consumer.next().await.expect("delivered");
        assert_eq!(
            (&delivered.message.data[..], delivered.warning),
            (text.as_bytes(), warning)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_has_the_queue_for_itself_or_uses_the_handle_of_who_has() {
    let (_nodes, client) = node().await;
    let (session, other) = (
        client.session().await.expect("a session"),
        client.session().await.expect("a session"),
    );
    put(&session, "x").await;
    let exclusive = wire::ConsumeCall {
        get: Some(get_from("A")),
        input: wire::InputUse::Exclusive.into(),
        ..wire::ConsumeCall::default()
    };
    let mode = ConsumeMode::Settle;
    let consumer = session.consume_with(exclusive.clone(), mode, 1).await;
    let mut consumer = consumer.expect("consuming");
    consumer.next().await.expect("delivered");
    let second = other.consume_with(exclusive, mode, 1).await;
    let refused = second.expect("sent").next().await.expect_err("in use");
    assert_eq!(refused.reason(), ReasonCode::OBJECT_IN_USE);
    consumer.stop().await.expect("stopped");

    let queue = open(&session, wire::InputUse::Exclusive, false).await;
    let consumer = queue.consume(get_from("A"), mode, 1).await;
    let mut consumer = consumer.expect("consuming");
    let delivered = consumer.next().await.expect("delivered");
    let settled = consumer.send_commit(vec![delivered.delivery], None).await;
    settled.expect("sent").wait().await.expect("committed");
    consumer.stop().await.expect("stopped");
    // The handle stays open, and the consumer's end was not its end.
    put(&session, "y").await;
    let got = queue.get(wire::GetCall::default()).await.expect("got");
    assert_eq!(text(got), "y");
    let consumer = queue.consume(get_from("A"), mode, 1).await;
    let mut consumer = consumer.expect("consuming");
    queue.close().await.expect("closed");
    let ended = consumer.next().await.expect_err("ended");
    assert_eq!(ended.reason(), ReasonCode::HOBJ_ERROR);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn co_operating_browses_hand_out_messages_that_are_got_by_their_tokens() {
    let (nodes, client) = node().await;
    nodes.define(1, "ALTER QMGR MARKINT(NOLIMIT)").await;
    let session = client.session().await.expect("a session");
    let other = client.session().await.expect("a session");
    for number in ["1", "2"] {
        put(&session, number).await;
    }
    let unmarked = || wire::BrowseCall {
        unmarked: true,
        mark_for_all: true,
        ..browse(wire::BrowseStep::First)
    };
    let one = open(&session, wire::InputUse::Unspecified, true).await;
    let two = open(&other, wire::InputUse::Shared, true).await;
    let first = one.browse_with(unmarked()).await.expect("browsed");
    let first = first.expect("a message");
    assert_eq!(
        (&first.message.data[..], first.token.len()),
        (&b"1"[..], 16)
    );
    let second = two.browse_with(unmarked()).await.expect("browsed");
    assert_eq!(text(second), "2");
    assert!(one.browse_with(unmarked()).await.expect("asked").is_none());
    let by_token = |token: &[u8]| {
        get_call(wire::GetRequest {
            message_token: bytes::Bytes::copy_from_slice(token),
            ..wire::GetRequest::default()
        })
    };
    let got = two.get(by_token(&first.token)).await.expect("got");
    assert_eq!(text(got), "1");
    let gone = two.get(by_token(&first.token)).await.expect("asked");
    assert!(gone.is_none());
    let wrong = two.get(by_token(b"short")).await.expect_err("no token");
    assert_eq!(wrong.reason(), ReasonCode::MSG_TOKEN_ERROR);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maxmsgl_and_maxinst_of_a_channel_hold_for_its_applications() {
    let (nodes, client) = node().await;
    nodes.expect_logged(&["AMQ9489E", "AMQ9490E"]);
    let all = client.session().await.expect("a session");
    put(&all, "as long as it wants").await;
    let alter = "ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) MAXMSGL(10) MAXINST(1)";
    nodes.define(1, alter).await;
    // A limit holds for who connects from then on; the one connection may have many sessions.
    let session = client.session().await.expect("a session");
    let put_of = |length| put_to("A", vec![b'x'; length]);
    session.put(put_of(10), None).await.expect("put");
    for length in [11, 300_000] {
        let refused = session.put(put_of(length), None).await.expect_err("longer");
        assert_eq!(refused.reason(), ReasonCode::DATA_LENGTH_ERROR, "{length}");
    }
    assert_eq!(too_long(session.get(get_from("A"), None).await), Some(19));
    let request = browse_of("A");
    let mut stream = client.browse(request).await.expect("browsing");
    let shown = stream.next().await.expect("browsed").expect("a message");
    assert_eq!(shown.message_length, 19);
    assert_eq!(shown.message.expect("it").data.len(), 10);

    let second = nodes.client(1).await;
    let refused = second.session().await.expect_err("one too many");
    assert_eq!(refused.reason(), ReasonCode::CHANNEL_NOT_AVAILABLE);
    drop((all, session, stream, client));
    until("the place is free", async || {
        let check = |e: &ClientError| assert_eq!(e.reason(), ReasonCode::CHANNEL_NOT_AVAILABLE);
        second.session().await.inspect_err(check).is_ok()
    })
    .await;
}
