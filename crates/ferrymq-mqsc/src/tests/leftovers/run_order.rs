//! Scripts that recreate a stopped channel before they empty a queue.

use super::*;
use crate::RunOrder;

const COMMANDS: [(char, &str); 21] = [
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
    ('f', "!CLEAR QL(X)"),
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
    ('+', "+PAY.EU"),
];

fn text(letter: char) -> &'static str {
    COMMANDS.iter().find(|(it, _)| *it == letter).unwrap().1
}

fn script(letters: &str) -> String {
    Vec::from_iter(letters.chars().map(text)).join(";")
}

/// The parts between blanks arrive one after the other.
fn arranged(letters: &str) -> String {
    let mut order = RunOrder::default();
    let parts = letters
        .split(' ')
        .flat_map(|it| order.arrange(it.chars().collect(), |it| text(*it).trim_start_matches('!')));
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
        for guard in [Guard::Whole, Guard::Running] {
            let outcome = run(&base(), &script(expected), guard);
            assert_eq!(
                (outcome.withheld, outcome.has_failure),
                (vec![], false),
                "{written}"
            );
        }
    }
    for same in [
        "dncg", "sgdncg", "sncg", "sdngc", "sdnCg", "sdnkg", "sdnlcg", "sdntcg", "SDN+CG",
    ] {
        assert_eq!(arranged(same), same);
    }
}

#[test]
fn regression_no_run_starts_the_new_sender_if_its_queue_is_not_emptied() {
    // Where only the DEFINE is refused, the START of the deleted channel fails by itself.
    for (setup, written, runs) in [
        ("q", "sdnfg", ["n", "n"]),
        ("q", "sdnkg", ["dng", "dng"]),
        ("o", "sdnkg", ["dng", "dng"]),
        ("dns", "sdnfg", ["ng", "n"]),
    ] {
        for guard in [Guard::Whole, Guard::Running] {
            let (mut node, order) = (Node::new(&base()), arranged(written));
            run_on(&mut node, &[], &script(setup), Guard::None);
            for expected in runs {
                let withheld = run_on(&mut node, &[], &script(&order), guard).withheld;
                let refused =
                    String::from_iter(withheld.iter().filter_map(|it| order.chars().nth(*it)));
                assert_eq!(refused, expected, "{setup} {written}");
            }
        }
    }
}

#[test]
fn the_order_changes_no_result() {
    let (before, mut random) = (base(), TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = |letters: &str| {
        let mut node = Node::new(&before);
        let has_failure = run_on(&mut node, &[], &script(letters), Guard::None).has_failure;
        (
            has_failure,
            crate::definitions(node.state.queue_manager()),
            node.messages,
            node.stopped,
        )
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
