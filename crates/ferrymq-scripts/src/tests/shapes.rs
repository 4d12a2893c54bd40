//! Whether DISPLAY looks as scripts expect that read what `runmqsc` prints. Source: printed sessions of IBM MQ.

use super::exporting::of_every_kind;

/// Where a second cell begins.
const SECOND: usize = 43;
/// Longest cell that has another one beside it.
const SHARED_MAX: usize = 37;

/// What a DISPLAY prints first: the command, the start of its heading, and the words that come before the others.
const SHAPES: &[(&str, &str, &[&str])] = &[
    (
        "QMGR",
        "AMQ8408I: Display Queue Manager details.",
        &["QMNAME"],
    ),
    (
        "QUEUE(*)",
        "AMQ8409I: Display Queue details.",
        &["QUEUE", "TYPE"],
    ),
    (
        "QLOCAL(*)",
        "AMQ8409I: Display Queue details.",
        &["QUEUE", "TYPE"],
    ),
    (
        "QREMOTE(*)",
        "AMQ8409I: Display Queue details.",
        &["QUEUE", "TYPE"],
    ),
    (
        "QALIAS(*)",
        "AMQ8409I: Display Queue details.",
        &["QUEUE", "TYPE"],
    ),
    (
        "QMODEL(*)",
        "AMQ8409I: Display Queue details.",
        &["QUEUE", "TYPE"],
    ),
    (
        "CHANNEL(*)",
        "AMQ8414I: Display Channel details.",
        &["CHANNEL", "CHLTYPE"],
    ),
    (
        "CHLAUTH(*)",
        "AMQ8878I: Display channel authentication record details.",
        &["CHLAUTH", "TYPE"],
    ),
    (
        "PROCESS(*)",
        "AMQ8407I: Display Process details.",
        &["PROCESS"],
    ),
    (
        "NAMELIST(*)",
        "AMQ8550I: Display namelist details.",
        &[
            "NAMELIST", "NAMCOUNT", "NAMES", "DESCR", "ALTDATE", "ALTTIME",
        ],
    ),
    (
        "LISTENER(*)",
        "AMQ8630I: Display listener information details.",
        &[
            "LISTENER", "CONTROL", "TRPTYPE", "PORT", "IPADDR", "BACKLOG", "DESCR", "ALTDATE",
            "ALTTIME",
        ],
    ),
    ("SERVICE(*)", "AMQ8", &["SERVICE"]),
    ("AUTHINFO(*)", "AMQ8", &["AUTHINFO", "AUTHTYPE"]),
    ("COMMINFO(*)", "FMQ8023I", &["COMMINFO"]),
    ("TOPIC(*)", "AMQ8", &["TOPIC", "TYPE"]),
    ("SUB(*)", "AMQ8", &["SUB"]),
    ("POLICY(*)", "FMQ8026I", &["POLICY"]),
    (
        "QUOTA(*)",
        "FMQ8043I",
        &["QUOTA", "CURFSIZE", "MATCH", "MAXFSIZE"],
    ),
    ("AUTHREC", "AMQ8", &["PROFILE"]),
    (
        "REDELIVERY(*)",
        "FMQ8005I: Display redelivery policy details.",
        &["REDELIVERY"],
    ),
    (
        "DLQRULE(*)",
        "FMQ8013I: Display dead-letter rule details.",
        &["DLQRULE"],
    ),
    (
        "QSTATUS(ORDERS)",
        "AMQ8450I: Display queue status details.",
        &["QUEUE", "TYPE"],
    ),
];

/// The cells of a line: one, or a second one in its column.
fn cells(line: &str) -> Vec<String> {
    let characters: Vec<char> = line.chars().collect();
    assert!(
        line.starts_with("   ") && !line.starts_with("    "),
        "{line:?}"
    );
    assert_eq!(line, line.trim_end(), "blanks at the end");
    let text = |part: &[char]| part.iter().collect::<String>();
    let has_two = characters.len() > SECOND
        && characters[SECOND - 1] == ' '
        && characters[SECOND] != ' '
        && is_cell(text(&characters[3..SECOND]).trim_end());
    if !has_two {
        return vec![text(&characters[3..])];
    }
    let first = text(&characters[3..SECOND]).trim_end().to_owned();
    assert!(first.chars().count() <= SHARED_MAX, "{line:?}");
    vec![first, text(&characters[SECOND..])]
}

/// `WORD` or `WORD(value)`.
fn is_cell(text: &str) -> bool {
    let word = text.split('(').next().unwrap_or_default();
    let is_word = !word.is_empty()
        && word
            .bytes()
            .all(|b| b.is_ascii_uppercase() || b.is_ascii_digit());
    is_word && (word.len() == text.len() || text.ends_with(')'))
}

#[test]
fn every_object_is_printed_in_cells_and_in_its_order() {
    let mut bench = of_every_kind();
    bench.must("DEFINE QLOCAL(ORDERS)");
    let mut disorderly = Vec::new();
    for (what, heading, first) in SHAPES {
        let command = format!("DISPLAY {what} ALL");
        let answer = bench.must(&command);
        let mut objects: Vec<Vec<String>> = Vec::new();
        for line in &answer.lines {
            if line.starts_with("AMQ") || line.starts_with("FMQ") {
                assert!(line.starts_with(heading), "{command}: {line}");
                objects.push(Vec::new());
            } else if line.trim_start().starts_with(',') {
                // A list goes on below its first item.
                assert!(line.starts_with("        ,"), "{command}: {line:?}");
            } else {
                let object = objects.last_mut().expect("a heading comes first");
                object.extend(cells(line));
            }
        }
        assert!(!objects.is_empty(), "{command}");
        for object in objects {
            let words: Vec<&str> = object.iter().filter_map(|c| c.split('(').next()).collect();
            let open_list = |cell: &&String| !is_cell(cell) && !cell.starts_with("NAMES(");
            assert_eq!(object.iter().find(open_list), None, "{command}");
            assert_eq!(&words[..first.len()], *first, "{command}: {words:?}");
            let is_wrong = |pair: &&[&str]| {
                // NOTRIGGER stands where TRIGGER would.
                // The exception of the queue manager.
                if matches!(**pair, ["SSLFIPS", "KEYRPWD"]) {
                    return false;
                }
                let [a, b] = [pair[0], pair[1]].map(|w| w.strip_prefix("NO").unwrap_or(w));
                a > b && pair[0] > pair[1]
            };
            let rest = &words[first.len()..];
            // Some kinds have an order of their own, and end with when the object was altered.
            if rest.last() == Some(&"ALTTIME") || first[0] == "PROFILE" {
                continue;
            }
            let wrong = rest.windows(2).find(is_wrong);
            if wrong.is_some() {
                disorderly.push(format!("{command}: {words:?}"));
            }
        }
    }
    assert_eq!(disorderly, [""; 0], "{}", disorderly.join("\n"));
}
