//! Queue names that IBM MQ would refuse, in commands, policies, authority records and exports.

use ferrymq_authority::{User, rights};
use ferrymq_mqsc::export;
use ferrymq_objects::{AuthorityObject, Queue, Usage};
use ferrymq_types::QueueName;
use proptest::prelude::*;

use super::Bench;
use crate::{Product, Rehearsal, Translated, propose, read_script, translate};

/// Two words, the second of which IBM MQ refuses.
const NAME: &str = r"hr\.[a-z_]{1,9}([-:][a-z]{1,9}){1,12}|hr\.[a-z]{46,200}";

const LONG: &str = "orders.notification-email-requests";

const SAME_HASH: [&str; 2] = [
    "orders.notification-email-queue.olgupdlbdvdayfibqkadsmiyjpdegpzomdgdekuentsbkmnrnevipdhtbczsdrlf",
    "orders.notification-email-queue.guiiyciqzxxvcarfdposjrzmigjkkmukfvxiornjrfvbzcxnwidiuiqcvburxykq",
];

fn mq(name: &str) -> String {
    QueueName::mq_form(name).into_owned()
}

impl Bench {
    fn shows(&mut self, command: &str, part: &str) {
        let lines = self.must(command).lines.join("\n");
        assert!(lines.contains(part), "{part}: {lines}");
    }

    fn set_open(&mut self, profile: &str, is_open: bool) {
        let authority = if is_open { "GET" } else { "NONE" };
        self.must(&format!(
            "SET AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('nobody') AUTHADD({authority})"
        ));
    }

    fn is_open(&self, name: &str) -> bool {
        !rights(self.qm1(), &User::default(), AuthorityObject::Queue, name).is_empty()
    }

    fn max_failures(&self, name: &str) -> Option<u32> {
        self.qm1().redelivery_for(name, Usage::Normal)?.max_failures
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn commands_take_both_forms_and_show_the_applications(name in NAME) {
        let (mut bench, adapted) = (Bench::new(), mq(&name));
        bench.must(&format!("DEFINE QLOCAL('{name}')"));
        bench.must("DEFINE REDELIVERY('hr.*') MAXFAIL(2) DLQMODE(INDIVIDUAL)");
        bench.must(&format!("DEFINE QALIAS(IN) TARGET('{name}')"));
        bench.shows("DISPLAY QALIAS(IN) TARGET", &name);
        for form in [&name, &adapted] {
            assert!(!bench.run(&format!("DEFINE QLOCAL('{form}')")).is_done());
            bench.must(&format!("ALTER QLOCAL('{form}') MAXDEPTH(7)"));
            bench.shows(&format!("DISPLAY QLOCAL('{form}')"), &name);
            bench.shows(&format!("DISPLAY REDELIVERY('*') EFFECTIVE('{form}')"), &format!("TARGET(DLQ.{name})"));
            bench.set_open(form, true);
        }
        let exported = export(bench.qm1());
        assert_eq!(export(Rehearsal::of_export(&exported).unwrap().queue_manager()), exported);
        bench.must(&format!("DELETE QLOCAL('{adapted}')"));
        assert!(bench.qm1().authorities.is_empty());
    }

    #[test]
    fn neither_form_escapes_a_profile_that_closes_the_other(name in NAME, is_defined: bool) {
        let adapted = mq(&name);
        let (start, end) = (&name[..name.len() - 1], &name[name.len() - 3..]);
        for closed in ["hr.*", &name, &adapted, &format!("{start}*"), &format!("hr.*{end}")] {
            let mut bench = Bench::new();
            if is_defined {
                bench.must(&format!("DEFINE QLOCAL('{name}')"));
            }
            bench.set_open("**", true);
            bench.set_open("hr.*.*", true);
            assert!(bench.is_open(&name) && bench.is_open(&adapted));
            bench.set_open(closed, false);
            assert!(!bench.is_open(&name) && !bench.is_open(&adapted), "{closed}");
        }
    }

    #[test]
    fn a_profile_or_policy_for_either_form_applies_to_both(name in NAME) {
        let adapted = mq(&name);
        let of_stem = format!("{}*", &adapted[..adapted.len() - 16]);
        for pattern in ["hr.*", &name, &adapted, &of_stem] {
            let mut bench = Bench::new();
            bench.must(&format!("DEFINE QLOCAL('{name}')"));
            bench.set_open("**", false);
            bench.set_open(pattern, true);
            bench.must(&format!("DEFINE REDELIVERY('{pattern}') MAXFAIL(3)"));
            for form in [&name, &adapted] {
                assert!(bench.is_open(form), "{pattern} {form}");
                assert_eq!(bench.max_failures(form), Some(3), "{pattern} {form}");
            }
        }
    }
}

#[test]
fn a_profile_that_covered_the_hash_still_beats_a_less_specific_one() {
    for is_open in [true, false] {
        let mut bench = Bench::new();
        bench.set_open("**", !is_open);
        bench.set_open("hr.*.*", is_open);
        for name in ["hr.pay-slips", &mq("hr.notification-email-requests-eu")] {
            assert_eq!(bench.is_open(name), is_open, "{name}");
        }
    }
}

#[test]
fn regression_a_policy_that_covered_the_hash_applies_until_one_names_the_queue() {
    let mut bench = Bench::new();
    for (pattern, failures) in [("hr.>", 2), ("hr.*.*", 3), ("hr.*", 4)] {
        bench.must(&format!(
            "DEFINE REDELIVERY('{pattern}') MAXFAIL({failures})"
        ));
        assert_eq!(bench.max_failures("hr.pay-slips"), Some(failures));
    }
}

#[test]
fn regression_a_queue_without_the_end_of_its_name_is_closed_if_a_profile_could_close_it() {
    let adapted = mq(LONG);
    let as_backout_queue = format!("BOQNAME('{adapted}')");
    for (closed, attributes) in [("**.secret", ""), ("**.BACKOUT", &*as_backout_queue)] {
        for is_named in [true, false] {
            let mut bench = Bench::new();
            bench.must(&format!("DEFINE QLOCAL('{adapted}')"));
            bench.must(&format!("DEFINE QLOCAL(SOURCE) {attributes}"));
            bench.set_open("**", true);
            bench.set_open(closed, false);
            assert!(!bench.is_open(LONG) && !bench.is_open(&adapted), "{closed}");
            if is_named {
                bench.must(&format!("ALTER QLOCAL('{LONG}')"));
            } else {
                bench.set_open(&adapted, true);
            }
            assert!(bench.is_open(LONG) && bench.is_open(&adapted), "{closed}");
        }
    }
}

#[test]
fn an_address_that_is_not_a_name_is_covered_by_its_stem() {
    let mut bench = Bench::new();
    bench.set_open("**", true);
    bench.set_open("hr.*", false);
    bench.must("DEFINE REDELIVERY('hr.*') MAXFAIL(3)");
    let name = QueueName::from_address("hr.pay slips");
    assert!(!bench.is_open(name.as_str()));
    assert_eq!(bench.max_failures(name.as_str()), Some(3));
}

#[test]
fn a_profile_for_an_ending_closes_only_names_with_that_ending() {
    let mut bench = Bench::new();
    bench.set_open("**", true);
    bench.set_open("**.BACKOUT", false);
    bench.must(&format!("DEFINE QLOCAL('{LONG}.BACKOUT')"));
    assert!(bench.is_open(&mq(LONG)));
    assert!(!bench.is_open(&mq(&format!("{LONG}.BACKOUT"))));
}

#[test]
fn a_dead_letter_queue_and_its_former_name_have_the_same_profiles() {
    let names = ["DLQ.a-b".to_owned(), format!("DLQ.{}", mq("a-b"))];
    for closed in &names {
        let mut bench = Bench::new();
        bench.set_open("**", true);
        bench.set_open(closed, false);
        assert!(names.iter().all(|name| !bench.is_open(name)), "{closed}");
    }
}

#[test]
fn during_an_upgrade_only_mq_names_are_stored_and_checked() {
    let mut bench = Bench::new();
    bench.definitions.command_version = 12;
    bench.must("DEFINE QLOCAL('a-b') BOQNAME('c-d')");
    let queue = &bench.qm1().queues[&QueueName::new("a-b").unwrap()];
    let stored = queue.to_attributes();
    for (key, name) in [("QUEUE", "a-b"), ("BOQNAME", "c-d")] {
        assert_eq!(stored.get(key).unwrap().as_str().unwrap(), mq(name));
    }
    assert_eq!(
        Queue::from_attributes(&stored)
            .unwrap()
            .base()
            .name
            .as_str(),
        "a-b"
    );
    bench.must(&format!("DEFINE QLOCAL('{}')", mq(LONG)));
    let newer = [
        (
            "DEFINE REDELIVERY('orders.>') DLQMODE(INDIVIDUAL)",
            "than 48",
        ),
        ("DEFINE REDELIVERY('a-b') MAXFAIL(1)", "FMQ8050E"),
        ("DEFINE REDELIVERY('X') DLQSUFFIX('-dlq')", "FMQ8050E"),
        (
            "SET AUTHREC PROFILE('a-*') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
            "FMQ8050E",
        ),
        (&format!("ALTER QLOCAL('{LONG}')"), "FMQ8050E"),
        (
            &format!(
                "DEFINE SUB(S) TOPICSTR('t') DEST(Q) SELECTOR('a IN (''{}'')')",
                "x".repeat(11_000)
            ),
            "FMQ8050E",
        ),
        (&format!("ALTER QMGR DEADQ('{LONG}')"), "FMQ8050E"),
    ];
    for (command, why) in newer {
        assert!(bench.run(command).lines.concat().contains(why), "{command}");
    }
    bench.definitions.raise_version(13);
    for (command, _) in newer {
        bench.must(command);
    }
    bench.shows("DISPLAY QLOCAL('orders.*')", LONG);
}

#[test]
fn a_script_with_the_other_form_deletes_no_queue() {
    for (stored, written, signs) in [(LONG, &*mq(LONG), ""), (&*mq(LONG), LONG, "~")] {
        let script = |name| read_script(&format!("DEFINE QLOCAL('{name}')"));
        let mut before = Rehearsal::new();
        before
            .make_true(script(stored)[0].statement.as_ref().unwrap())
            .unwrap();
        let changes = propose(&before, &script(written), true).changes;
        let of_queue = changes
            .iter()
            .filter(|it| it.definition().subject.to_string().starts_with("QLOCAL"));
        assert_eq!(of_queue.map(crate::Change::sign).collect::<String>(), signs);
    }
}

#[test]
fn an_import_keeps_the_brokers_names() {
    let settings = r#"<address-settings><address-setting match="order-events">
        <max-delivery-attempts>4</max-delivery-attempts><dead-letter-address>dead-orders</dead-letter-address>
        </address-setting></address-settings>"#;
    let mut bench = Bench::new();
    for step in translate(Product::Artemis, settings, bench.qm1()).unwrap() {
        if let Translated::Command { command, .. } = step {
            bench.must(&command.text);
        }
    }
    assert_eq!(bench.max_failures("order-events"), Some(4));
    bench.shows("DISPLAY REDELIVERY('order-events') ALL", "dead-orders");
}

#[test]
fn regression_commands_and_policies_do_not_reach_another_name_with_the_same_hash() {
    let [first, second] = SAME_HASH;
    assert_eq!(mq(first), mq(second));
    assert!(!QueueName::are_same(first, second));
    let mut bench = Bench::new();
    bench.must(&format!("DEFINE QLOCAL('{first}')"));
    bench.must(&format!("DEFINE REDELIVERY('{second}') MAXFAIL(3)"));
    assert_eq!(bench.max_failures(first), None);
    for (verb, rest) in [
        ("DEFINE", "REPLACE"),
        ("ALTER", "MAXDEPTH(1)"),
        ("DELETE", ""),
    ] {
        let command = format!("{verb} QLOCAL('{second}') {rest}");
        assert!(!bench.run(&command).is_done(), "{command}");
    }
    bench.must(&format!("DELETE QLOCAL('{}')", mq(first)));
}
