//! A producer's put tokens outlast the traffic of others.

use std::time::Duration;

use ferrymq_types::UnitOfWorkId;

use super::harness::{C1, World, definitions, put};
use super::private_queues::{connect, tell};
use crate::{ConnectionId, Limits, OUTCOME_KEPT, Put, Reply, request};

const LIMIT: usize = 32;

fn world() -> World {
    let limits = Limits {
        outcomes_max: LIMIT,
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    connect(&mut w, C1, "quiet");
    w
}

fn send(w: &mut World, connection: ConnectionId, queue: &str, token: u64) {
    let token = Some(UnitOfWorkId::new(u128::from(token).to_be_bytes()));
    w.pass(Duration::from_millis(10));
    w.done_put(
        connection,
        Put {
            token,
            ..put(queue, "x")
        },
    );
}

fn window(w: &mut World) -> Duration {
    match w.answer(C1, request::OutcomeWindow).1 {
        Ok(Reply::OutcomeWindow(window)) => window,
        other => panic!("{other:?}"),
    }
}

#[test]
fn regression_tokens_outlast_other_producers_and_restarts() {
    // The user, the queue, the connection unless each put has its own, and whether that closes in good order.
    for (user, queue, fixed, closes) in [
        ("quiet", "B", Some(1), false),
        ("quiet", "A", Some(2), false),
        ("quiet", "A", None, true),
        ("quiet", "B", None, false),
        ("busy", "A", None, false),
    ] {
        let mut w = world();
        (1..=3).for_each(|token| send(&mut w, C1, "A", token));
        for run in 1..=3 {
            for token in (run * 1000..).take(2 * LIMIT) {
                let connection = ConnectionId(fixed.unwrap_or(token));
                connect(&mut w, connection, user);
                send(&mut w, connection, queue, token);
                if closes {
                    tell(&mut w, connection, request::OrderlyClose);
                }
            }
            let depth = w.depth("A");
            (1..=3).for_each(|token| send(&mut w, ConnectionId(9), "A", token));
            assert_eq!(w.depth("A"), depth, "run {run}: {user} {queue} {fixed:?}");
            w.crash();
        }
    }
}

#[test]
fn a_shortened_window_is_reported_and_restarts_accumulate_no_tokens() {
    let mut w = world();
    for run in 1..=8 {
        w.crash();
        assert_eq!(window(&mut w), OUTCOME_KEPT);
        for token in (run * 1000..).take(LIMIT + 2) {
            send(&mut w, C1, "A", token);
        }
        assert!(window(&mut w) < Duration::from_secs(10));
        assert!(w.engine.take_shortened_outcome_window().is_some());
        send(&mut w, C1, "A", run);
        assert_eq!(w.engine.take_shortened_outcome_window(), None);
        // With the horizon, and the row that the next write set deletes.
        assert!(w.rows.units.len() <= 2 * LIMIT + 2);
    }
    w.pass(OUTCOME_KEPT);
    assert_eq!((window(&mut w), w.rows.units.len()), (OUTCOME_KEPT, 1));
}
