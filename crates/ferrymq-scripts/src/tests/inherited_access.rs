//! Existing authority records that open the objects of an imported script.

use std::collections::BTreeSet;

use ferrymq_authority::{User, rights, topic_objects};
use ferrymq_mqsc::parse;
use ferrymq_objects::{Authority, AuthorityObject, QueueManager, TopicTree};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};

use super::Bench;
use crate::inherited_access;

fn grant(profile: &str, kind: &str, group: &str, authorities: &str) -> String {
    format!(
        "SET AUTHREC PROFILE('{profile}') OBJTYPE({kind}) GROUP('{group}') AUTHADD({authorities})"
    )
}

/// The definitions after both, and the sentences of the refusal.
fn import(earlier: &[String], script: &[String]) -> (QueueManager, Vec<String>) {
    let mut bench = Bench::new();
    for command in earlier.iter().chain(script) {
        bench.must(command);
    }
    let statements = Vec::from_iter(script.iter().map(|it| parse(it).unwrap()));
    let found = inherited_access(bench.qm1(), statements.iter());
    (bench.qm1().clone(), found)
}

fn remedies(sentences: &[String]) -> impl Iterator<Item = String> {
    let all = sentences.iter();
    all.map(|it| it.split_once(" that with ").unwrap().1.to_owned())
}

#[test]
fn regression_an_import_names_the_earlier_records_that_open_its_objects() {
    let mut earlier = vec![
        grant("**", "QUEUE", "Apps", "GET,INQ"),
        grant("**", "RQMNAME", "Apps", "PUT"),
        grant("SYSTEM.BASE.TOPIC", "TOPIC", "Apps", "SUB,RESUME"),
        grant("SHARED", "QUEUE", "Apps", "GET"),
        grant("AMQ.**", "QUEUE", "Apps", "PUT"),
        grant("SYSTEM.DEFAULT.MODEL.QUEUE", "QUEUE", "Apps", "GET"),
    ];
    let mut script = Vec::from(
        [
            "DEF QL(BANK) USAGE(XMITQ)",
            "DEF QL(HR.A)",
            "DEF QL(HR.B)",
            "DEF QL(SHARED)",
            "DEF QM(SYSTEM.DEFAULT.MODEL.QUEUE) REPLACE",
            "DEF TOPIC(NEWS) TOPICSTR('news')",
        ]
        .map(str::to_owned),
    );
    script.push(grant("BANK", "QUEUE", "Apps", "NONE"));
    script.push(grant("AMQ.*", "QUEUE", "hr", "GET,PUT"));
    let found = import(&earlier, &script).1;
    assert_eq!(
        found,
        [
            "the existing PROFILE('**') gives GROUP('Apps') GET on the script's HR.A and 1 more of its names; revoke that with SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Apps') AUTHRMV(GET)",
            "the existing PROFILE('SHARED') gives GROUP('Apps') GET on the script's SHARED; revoke that with SET AUTHREC PROFILE('SHARED') OBJTYPE(QUEUE) GROUP('Apps') AUTHRMV(GET)",
            "the existing PROFILE('**') gives GROUP('Apps') PUT on the script's BANK; revoke that with SET AUTHREC PROFILE('**') OBJTYPE(RQMNAME) GROUP('Apps') AUTHRMV(PUT)",
            "the existing PROFILE('SYSTEM.BASE.TOPIC') gives GROUP('Apps') RESUME,SUB on the script's NEWS; revoke that with SET AUTHREC PROFILE('SYSTEM.BASE.TOPIC') OBJTYPE(TOPIC) GROUP('Apps') AUTHRMV(RESUME,SUB)",
        ]
    );
    // An export has these records itself.
    assert_eq!(
        import(&earlier, &[&script, &earlier[..]].concat()).1,
        [""; 0]
    );
    earlier.extend(remedies(&found));
    assert_eq!(import(&earlier, &script).1, [""; 0]);
}

#[test]
fn regression_records_without_their_objects_are_checked_too() {
    let broad = grant("**", "QUEUE", "Apps", "GET");
    for earlier in [vec![broad.clone()], vec![broad, "DEF QL(HR.A)".to_owned()]] {
        for profile in ["HR.A", "HR.*", "HR.**"] {
            let found = import(&earlier, &[grant(profile, "QUEUE", "hr", "GET")]).1;
            assert_eq!(found.len(), 1, "{profile}");
            assert!(found[0].contains(&format!("the script's {profile};")));
        }
    }
}

#[test]
fn regression_a_defined_queue_with_the_name_of_a_reply_queue_is_reported() {
    let earlier = [grant("AMQ.**", "QUEUE", "Apps", "PUT")];
    let mut script = vec![grant("AMQ.OLD", "QUEUE", "hr", "PUT")];
    assert_eq!(import(&earlier, &script).1, [""; 0]);
    script.push("DEF QL(AMQ.OLD)".to_owned());
    assert_eq!(import(&earlier, &script).1.len(), 1);
}

#[test]
fn a_further_grant_on_a_queue_is_accepted() {
    let earlier = ["DEF QL(HR)".to_owned(), grant("HR", "QUEUE", "Apps", "GET")];
    assert_eq!(
        import(&earlier, &[grant("HR", "QUEUE", "hr", "GET")]).1,
        [""; 0]
    );
}

#[test]
fn regression_a_subscription_below_an_open_topic_is_reported() {
    let earlier = [
        "DEF TOPIC(HR) TOPICSTR('hr')".to_owned(),
        grant("HR", "TOPIC", "Apps", "RESUME"),
    ];
    for (topic, count) in [
        ("TOPICSTR('hr/pay/#') TOPICOBJ(' ')", 1),
        ("TOPICOBJ(HR) TOPICSTR('pay')", 1),
        ("TOPICSTR('news')", 0),
    ] {
        let script = [format!("DEF SUB(S) {topic} DESTCLAS(MANAGED)")];
        assert_eq!(import(&earlier, &script).1.len(), count, "{topic}");
    }
}

#[test]
fn regression_records_that_would_not_be_enforced_are_reported() {
    let mut earlier = vec!["ALTER QMGR AUTHREC(DISABLED)".to_owned()];
    let script = [grant("HR", "QUEUE", "hr", "GET")];
    let found = import(&earlier, &script).1;
    assert_eq!(found.len(), 1);
    // An export says so itself.
    let export = [&script, &earlier[..]].concat();
    assert_eq!(import(&earlier, &export).1, [""; 0]);
    earlier.extend(remedies(&found));
    assert_eq!(import(&earlier, &script).1, [""; 0]);
}

const QUEUES: [&str; 4] = ["HR", "HR.A", "HR.A.B", "hr.pay-slips"];
const PATTERNS: [&str; 7] = ["**", "HR.**", "HR.*", "HR.?", "**.B", "H*", "hr.*"];
const GROUPS: [&str; 2] = ["Apps", "hr"];

fn records(
    queues: Vec<&'static str>,
    topics: Vec<&'static str>,
) -> impl Strategy<Value = Vec<String>> {
    let record = |profiles, kind, authorities: [&'static str; 4]| {
        (
            select(profiles),
            select(GROUPS.to_vec()),
            select(authorities.to_vec()),
        )
            .prop_map(move |(profile, group, allowed)| grant(profile, kind, group, allowed))
    };
    let one = prop_oneof![
        2 => record(queues, "QUEUE", ["NONE", "GET", "PUT", "GET,PUT"]),
        1 => record(topics, "TOPIC", ["NONE", "PUB", "SUB,RESUME", "PUB,SUB"]),
    ];
    vec(one, 1..5)
}

/// Each call that the records allow with the script's objects.
fn allowed(objects: &QueueManager) -> BTreeSet<(&'static str, &'static str, Authority)> {
    let queues = QUEUES.map(|it| (it, vec![(AuthorityObject::Queue, it.to_owned())]));
    let topic = ("hr/pay", topic_objects(&TopicTree::new(objects), "hr/pay"));
    let mut found = BTreeSet::new();
    for (label, names) in queues.into_iter().chain([topic]) {
        for (group, (kind, name)) in GROUPS
            .iter()
            .flat_map(|it| names.iter().map(move |name| (*it, name)))
        {
            let user = User {
                groups: [group.to_owned()].into(),
                ..User::default()
            };
            let all = rights(objects, &user, *kind, name).into_iter();
            found.extend(all.map(|it| (label, group, it)));
        }
    }
    found
}

proptest! {
    #![proptest_config(Config { cases: 400, rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    /// The reference is the same script on a queue manager without records.
    #[test]
    fn an_accepted_import_allows_no_more_than_on_an_empty_queue_manager(
        earlier in records([&PATTERNS[..], &QUEUES].concat(), vec!["SYSTEM.BASE.TOPIC", "UPPER", "PAY", "**", "PA*"]),
        own in records([&PATTERNS[..], &QUEUES].concat(), vec!["SYSTEM.BASE.TOPIC", "UPPER", "PAY", "P*"]),
    ) {
        let upper = "DEF TOPIC(UPPER) TOPICSTR('hr')".to_owned();
        let mut script = Vec::from(QUEUES.map(|it| format!("DEF QL('{it}')")));
        script.push("DEF TOPIC(PAY) TOPICSTR('hr/pay')".to_owned());
        script.extend(own);
        let (alone, found) = import(std::slice::from_ref(&upper), &script);
        prop_assert_eq!(found, [""; 0]);
        let mut earlier = [vec![upper], earlier].concat();
        let found = import(&earlier, &script).1;
        earlier.extend(remedies(&found));
        let (after, found) = import(&earlier, &script);
        prop_assert_eq!(found, [""; 0]);
        // In IBM MQ, HR.** also opens HR.
        let short = script.iter().filter(|it| it.contains("'HR.**'"));
        let exact = Vec::from_iter(short.map(|it| it.replace("HR.**", "HR")));
        let as_ibm = import(&["DEF QL(HR)".to_owned()], &exact).0;
        let (after, mut alone) = (allowed(&after), allowed(&alone));
        alone.extend(allowed(&as_ibm));
        prop_assert!(after.is_subset(&alone), "{:?}", after.difference(&alone));
    }
}
