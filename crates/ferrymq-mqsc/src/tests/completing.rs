//! What is offered can be typed, and what is wrong is pointed at.

use crate::{complete, parse, words};

fn offered(command: &str) -> Vec<String> {
    let completion = complete(command);
    completion.candidates.into_iter().map(|c| c.text).collect()
}

#[test]
fn words_are_offered_where_they_fit() {
    assert_eq!(offered("DEF"), ["DEFINE"]);
    assert_eq!(offered("def ql"), ["QLOCAL("]);
    assert_eq!(offered("ALTER QM"), ["QMGR", "QMODEL("]);
    assert_eq!(offered("DEF QL(A) MAXD"), ["MAXDEPTH("]);
    assert_eq!(offered("DEF QL (A) MAXDEPTH(5) MAXD"), [""; 0]);
    assert_eq!(offered("DEF QL(A) GET("), ["DISABLED)", "ENABLED)"]);
    assert_eq!(offered("DEF QL(A) DESCR('MAXD"), [""; 0]);
    assert_eq!(offered("DIS QL(A) CURD"), ["CURDEPTH"]);
    assert_eq!(offered("DIS QS(A) WH"), ["WHERE("]);
    assert_eq!(offered("STOP CHANNEL(A) MODE(F"), ["FORCE)"]);
    assert_eq!(offered("X "), [""; 0]);
    assert_eq!(offered("DEF X("), [""; 0]);
}

#[test]
fn attributes_of_a_channel_are_those_of_its_type() {
    assert_eq!(offered("DEF CHL(A) CONN"), [""; 0]);
    assert_eq!(offered("DEF CHL(A) CHLT"), ["CHLTYPE("]);
    assert_eq!(
        offered("DEF CHL(A) CHLTYPE("),
        [
            "AMQP)",
            "CLNTCONN)",
            "CLUSRCVR)",
            "CLUSSDR)",
            "RCVR)",
            "RQSTR)",
            "SDR)",
            "SVR)",
            "SVRCONN)"
        ]
    );
    assert_eq!(offered("DEF CHL(A) CHLTYPE(SDR) CONN"), ["CONNAME("]);
    assert_eq!(offered("DEF CHL(A) CHLTYPE(RCVR) CONN"), [""; 0]);
}

#[test]
fn names_are_asked_for_where_they_fit() {
    let names_of = |command: &str| complete(command).names_of;
    assert_eq!(names_of("DIS QL(A"), Some("QLOCAL"));
    assert_eq!(complete("DIS QL('A").start, 8);
    assert_eq!(names_of("DEF QR(A) XMITQ("), Some("QUEUE"));
    assert_eq!(names_of("DEF QL(A) LIKE("), Some("QLOCAL"));
    assert_eq!(names_of("DEF QL(A) DESCR("), None);
    assert_eq!(names_of("DEF QL(A) "), None);
}

/// A table that offers what the parser does not know would teach wrong words.
#[test]
fn what_is_offered_is_understood() {
    for verb in words::verbs() {
        for noun in words::nouns(verb) {
            let types = match noun {
                "CHANNEL" if matches!(verb, "DEFINE" | "ALTER") => {
                    vec!["CHLTYPE(SDR)", "CHLTYPE(RCVR)", "CHLTYPE(SVRCONN)"]
                }
                "CHLAUTH" if verb == "SET" => vec!["TYPE(ADDRESSMAP)", "TYPE(BLOCKUSER)"],
                _ => vec![""],
            };
            let name = offered(&format!("{verb} {noun}"));
            let bracket = name.first().is_some_and(|n| n.ends_with('('));
            let name = if bracket { "(A)" } else { "" };
            for of_type in types {
                let start = format!("{verb} {noun}{name} {of_type} ");
                for word in offered(&start) {
                    let mut command = format!("{start}{word}");
                    if word.ends_with('(') {
                        let first = offered(&command).into_iter().next();
                        command.push_str(first.as_deref().unwrap_or("1)"));
                    }
                    if let Err(error) = parse(&command) {
                        let unknown = [
                            "not known",
                            "not a keyword",
                            "takes no value",
                            "needs a value",
                        ];
                        let is_unknown = unknown.iter().any(|u| error.message.contains(u));
                        assert!(!is_unknown, "{command}: {error}");
                    }
                }
            }
        }
    }
}

#[test]
fn carets_stand_under_the_wrong_word() {
    let point = |command: &str| parse(command).unwrap_err().pointer(command);
    let (line, carets) = point("DEFINE QLOCL(A)").unwrap();
    assert_eq!(
        (line.as_str(), carets.as_str()),
        ("DEFINE QLOCL(A)", "       ^^^^^")
    );
    let (line, carets) = point("DEF QL(A) DESCR('ö') maxdept(5)").unwrap();
    let at = carets.find('^').unwrap();
    let word: String = line.chars().skip(at).take(carets.len() - at).collect();
    assert_eq!(word, "maxdept");
    let long = format!("DEF QL(A) DESCR('{}') MAXDEPT(5)", "x".repeat(60));
    let (line, carets) = point(&long).unwrap();
    assert!(
        line.starts_with("xxx") && carets.len() < 50,
        "{line}\n{carets}"
    );
    assert_eq!(point("DEF QL(A"), None);
}
