//! `MSGLOG` and `STREAMQ` agree with what was committed, whatever is backed out or lost in a crash.

use ferrymq_objects::Command;
use ferrymq_types::{AccountReason, AttributeValue, Position, ReasonCode, Timestamp};

use super::harness::{C1, C2, World, put, unit};
use super::random::Chance;
use crate::{Put, Reply, request};

const ROOM: u32 = 12;

fn counts(w: &mut World) -> [usize; 3] {
    let all = request::Account {
        after: 0,
        since: Timestamp::ZERO,
        limit: u32::MAX,
    };
    let (_, Ok(Reply::Account(entries))) = w.answer(C2, all) else {
        panic!("no log");
    };
    [
        AccountReason::Put,
        AccountReason::Got,
        AccountReason::Failed,
    ]
    .map(|reason| entries.iter().filter(|it| it.reason == reason).count())
}

#[test]
fn the_log_and_the_copies_follow_the_commits() {
    for seed in 1..=40_u64 {
        let (mut w, mut chance) = (
            World::new(),
            Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
        );
        let must_copy = seed % 2 == 0;
        let word = |it: &str| AttributeValue::Word(it.to_owned());
        let mut kept = vec![
            ("MSGLOG", word("YES")),
            ("STREAMQ", AttributeValue::Text("FIFO".to_owned())),
        ];
        kept.extend(must_copy.then(|| ("STRMQOS", word("MUSTDUP"))));
        w.alter_local("A", |q| q.base.kept = kept.into_iter().collect());
        w.alter_local("FIFO", |q| q.max_depth = ROOM);
        w.engine
            .raise_command_version(Command::VERSION_OF_STREAMING);
        // After each step: its write set, the counts of puts, gets and failures, and the copies.
        let mut history = vec![(Position::ZERO, [0; 3], Vec::new())];
        for step in 0..60 {
            let (_, mut logged, mut copies) = history.last().cloned().unwrap();
            let (id, body, commits) = (unit(step), format!("m{step}"), !chance.one_in(3));
            let has_room = copies.len() < ROOM as usize;
            match chance.below(7) {
                0..=3 => {
                    let syncpoint = chance.one_in(2).then_some(id);
                    syncpoint.inspect(|id| w.begin(C1, *id));
                    let name = if chance.one_in(2) { "A" } else { "AL" };
                    let refusal = w
                        .answer(
                            C1,
                            Put {
                                syncpoint,
                                ..put(name, &body)
                            },
                        )
                        .1
                        .err();
                    assert_eq!(
                        refusal.as_ref().map(|it| it.reason),
                        (must_copy && !has_room).then_some(ReasonCode::Q_FULL),
                        "{seed}"
                    );
                    syncpoint.inspect(|id| {
                        _ = if commits {
                            w.commit(C1, *id)
                        } else {
                            w.back_out(C1, *id)
                        }
                    });
                    if refusal.is_none() && (commits || syncpoint.is_none()) {
                        logged[0] += 1;
                        copies.extend(has_room.then_some(body));
                    }
                }
                4 | 5 if logged[0] > logged[1] => {
                    w.begin(C1, id);
                    w.get_in("A", id);
                    _ = if commits {
                        w.commit(C1, id)
                    } else {
                        w.back_out(C1, id)
                    };
                    logged[if commits { 1 } else { 2 }] += 1;
                }
                _ => {
                    history.truncate(
                        history
                            .len()
                            .saturating_sub(usize::try_from(chance.below(3)).unwrap())
                            .max(1),
                    );
                    let position;
                    (position, logged, copies) = history.last().cloned().unwrap();
                    w.crash_at(position);
                    w.engine
                        .raise_command_version(Command::VERSION_OF_STREAMING);
                }
            }
            assert_eq!(
                (counts(&mut w), w.browse_texts("FIFO")),
                (logged, copies.clone()),
                "seed {seed}, step {step}"
            );
            assert_eq!(w.depth("A"), (logged[0] - logged[1]) as u64);
            history.push((w.rows.position, logged, copies));
        }
    }
}
