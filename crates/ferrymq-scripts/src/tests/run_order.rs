//! Scripts that recreate a stopped channel before they empty a queue.

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use ferrymq_mqsc::{definitions, parse};

use crate::{Rehearsal, RunOrder};

const COMMANDS: [(char, &str); 19] = [
    ('s', "STOP CHANNEL(OUT)"),
    ('d', "DELETE CHL(OUT)"),
    (
        'n',
        "DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b') XMITQ(X)",
    ),
    ('a', "ALTER CHANNEL(OUT) CHLTYPE(SDR) HBINT(1)"),
    (
        'r',
        "SET AUTHREC OBJTYPE(CHANNEL) PROFILE(OUT) PRINCIPAL('eve') AUTHADD(DSP)",
    ),
    ('g', "START CHANNEL(OUT)"),
    ('l', "DEFINE CHANNEL(COPY) CHLTYPE(SDR) LIKE(OUT)"),
    (
        't',
        "ALTER CHANNEL(SYSTEM.DEF.SENDER) CHLTYPE(SDR) HBINT(2)",
    ),
    ('c', "CLEAR QL(X)"),
    ('m', "MOVE QL(X) TOQLOCAL(EMPTY)"),
    ('p', "DELETE QL(X) PURGE"),
    ('k', "DELETE QL(X)"),
    ('q', "DEFINE QL(X) USAGE(XMITQ) TRIGGER REPLACE"),
    ('o', "DEFINE QL(OUT)"),
    ('S', "STOP CHANNEL(A)"),
    ('D', "DELETE CHANNEL(A)"),
    ('N', "DEFINE CHANNEL(A) CHLTYPE(SVRCONN)"),
    ('G', "START CHANNEL(A)"),
    ('C', "CLEAR QL(PAY.EU)"),
];

fn text(letter: char) -> &'static str {
    COMMANDS.iter().find(|(it, _)| *it == letter).unwrap().1
}

/// The parts between blanks arrive one after the other.
fn arranged(letters: &str) -> String {
    let mut order = RunOrder::default();
    let parts = letters
        .split(' ')
        .flat_map(|it| order.arrange(it.chars().collect(), |it| text(*it)));
    parts.map(|(_, it)| it).collect()
}

#[test]
fn regression_a_stopped_channel_is_recreated_after_its_queue_is_emptied() {
    for (written, expected) in [
        ("qsdncg", "qsdcng"),
        ("qs dncg", "qsdcng"),
        ("qs d ncg", "qsdcng"),
        ("qsdnm", "qsdmn"),
        ("qsdnpqg", "qsdpnqg"),
        ("qsdnarsomcCg", "qsdomcnarsCg"),
        ("qSsDdNncCgG", "qSsDdNcnCgG"),
    ] {
        assert_eq!(arranged(written), expected);
    }
    for same in [
        "dncg", "sgdncg", "sncg", "sdngc", "sdnCg", "sdnkg", "sdnlcg", "sdntcg", "SDNCG",
    ] {
        assert_eq!(arranged(same), same);
    }
}

#[test]
fn the_order_changes_no_definition() {
    let (before, mut random) = (
        Rehearsal::new(),
        TestRng::deterministic_rng(RngAlgorithm::ChaCha),
    );
    let result = |letters: &str| {
        let mut state = before.clone();
        let attempts = letters
            .chars()
            .map(|it| state.attempt(&parse(text(it)).unwrap()));
        let failures = attempts.filter(Result::is_err).count();
        (failures, definitions(state.queue_manager()))
    };
    for seed in ["sdncg", "sdnmcg", "sSdDnNc"].repeat(40) {
        let mut written = seed.to_owned();
        for _ in 0..5 {
            let [place, command] = [written.len(), COMMANDS.len()]
                .map(|it| (random.next_u32() as usize).rem_euclid(it));
            written.insert(place, COMMANDS[command].0);
        }
        assert!(result(&written) == result(&arranged(&written)), "{written}");
    }
}
