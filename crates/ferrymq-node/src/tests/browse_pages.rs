//! A browser gets many messages with each answer, because with replicas each answer costs a proof of leadership.

use ferrymq_engine::{Browse, BrowseStep, HandleId, OpenOptions};
use ferrymq_messaging::application::{Answer, Call, Found, OpenCall, Wait};

use super::rig::{Rig, Session, name, put, read};

async fn put_all(session: &mut Session, bodies: &[String]) {
    let puts = bodies.iter().map(|it| Call::Put(put("Q", it))).collect();
    let first = session.send(puts).await;
    for id in (first..).take(bodies.len()) {
        assert_eq!(session.reason(id).await, 0);
    }
}

async fn open(session: &mut Session) -> HandleId {
    let open = Call::Open(OpenCall {
        name: name("Q"),
        options: OpenOptions {
            browse: true,
            ..OpenOptions::default()
        },
        dynamic_name: String::new(),
        selector: String::new(),
    });
    let id = session.send(vec![open]).await;
    match session.next(id).await {
        Ok(Answer::Opened(opened)) => opened.handle,
        other => panic!("{other:?}"),
    }
}

/// Browses until the handle has shown exactly `expected`, and returns the sizes of the pages.
async fn pages(
    session: &mut Session,
    handle: HandleId,
    credit: u32,
    cancels: bool,
    expected: &[String],
) -> Vec<usize> {
    let (mut sizes, mut bodies) = (Vec::new(), Vec::new());
    while bodies.len() < expected.len() {
        let mut call = read(Browse::of(BrowseStep::Next(handle)));
        call.wait = Wait::UntilCancelled;
        let id = session.send(vec![Call::BrowsePage(call, credit)]).await;
        if cancels {
            session.send(vec![Call::Cancel(id)]).await;
        }
        let Ok(Answer::BrowsePage(page)) = session.next(id).await else {
            panic!("no page after {} messages", bodies.len());
        };
        sizes.push(page.len());
        bodies.extend(page.iter().map(|got| got.message.data()));
    }
    assert_eq!(bodies, expected);
    sizes
}

#[tokio::test]
async fn regression_a_browser_gets_bounded_pages_and_misses_no_message() {
    let rig = Rig::start().await;
    let mut session = rig.session("ALICE", false).await;
    let small: Vec<_> = (0..600).map(|n| format!("message {n}")).collect();
    put_all(&mut session, &small).await;

    let mut handle = open(&mut session).await;
    pages(&mut session, handle, 1000, true, &small).await;
    for (credit, size_max) in [(50, 50), (1000, 256)] {
        handle = open(&mut session).await;
        let sizes = pages(&mut session, handle, credit, false, &small).await;
        assert!(
            sizes.len() <= 100 && sizes.iter().all(|size| *size <= size_max),
            "{sizes:?}"
        );
    }

    let counter = rig.queue_manager().connect();
    let browse = read(Browse::of(BrowseStep::First(name("Q").queue)));
    let mut browser = rig
        .connect("ALICE")
        .await
        .unwrap()
        .into_browser(browse)
        .unwrap();
    let (before, mut bodies) = (counter.request_ids(0), Vec::new());
    while let Found::Message(shown) = browser.next().await.unwrap() {
        bodies.push(shown.got.message.data());
    }
    assert_eq!(bodies, small);
    let requests = counter.request_ids(0).0 - before.0;
    assert!(requests <= 100, "{requests} requests");

    let large = vec!["x".repeat(600_000); 5];
    put_all(&mut session, &large).await;
    let sizes = pages(&mut session, handle, 1000, false, &large).await;
    assert!(sizes.iter().all(|size| *size <= 2), "{sizes:?}");
    rig.stop().await;
}
