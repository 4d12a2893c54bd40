//! A pattern cannot go around a closed queue.

use ferrymq_objects::{Authority, AuthorityObject, ObjectKind};
use ferrymq_types::AttributeValue;

use super::rights::{Bench, user};
use crate::{check, rights};

/// `**` is open to `Apps`, and the queue `PAY.SECRET` and the queue manager `BANK` are closed to them.
fn bench() -> Bench {
    use ObjectKind::{AliasQueue, LocalQueue, Redelivery, RemoteQueue};
    let mut bench = Bench::new();
    let definitions: [(_, _, &[(&'static str, &str)]); 18] = [
        (LocalQueue, "PAY.SECRET", &[("BOQNAME", "VIA")]),
        (AliasQueue, "VIA", &[("TARGET", "PAY.FAILED")]),
        (LocalQueue, "PAY.FAILED", &[("BOQNAME", "LAST")]),
        (LocalQueue, "LAST", &[]),
        (AliasQueue, "PAY.IN", &[("TARGET", "PAY.SECRET")]),
        (RemoteQueue, "SELF", &[("RNAME", "PAY.SECRET")]),
        (
            RemoteQueue,
            "TO.BANK",
            &[("RNAME", "IN"), ("RQMNAME", "BANK")],
        ),
        (RemoteQueue, "SWIFT", &[("RQMNAME", "BANK")]),
        (
            RemoteQueue,
            "TO.SWIFT",
            &[("RNAME", "IN"), ("RQMNAME", "SWIFT")],
        ),
        (
            RemoteQueue,
            "TO.SHOP",
            &[("RNAME", "IN"), ("RQMNAME", "SHOP")],
        ),
        (LocalQueue, "SHOP", &[("USAGE", "XMITQ")]),
        (LocalQueue, "OPEN", &[("BOQNAME", "ROUND")]),
        (LocalQueue, "ROUND", &[("BOQNAME", "OPEN")]),
        (LocalQueue, "DEAD", &[("USAGE", "DLQ")]),
        (AliasQueue, "UNDEAD", &[("TARGET", "DEAD")]),
        (Redelivery, ">", &[("DLQMODE", "INDIVIDUAL")]),
        (
            Redelivery,
            "HR.>",
            &[("DLQMODE", "SHARED"), ("DLQNAME", "COMMON")],
        ),
        (LocalQueue, "HR.IN", &[]),
    ];
    for (kind, name, attributes) in definitions {
        let value = |(keyword, text): &(&'static str, &str)| match *keyword {
            "USAGE" | "DLQMODE" => (*keyword, AttributeValue::Word((*text).into())),
            _ => (*keyword, AttributeValue::Text((*text).into())),
        };
        bench.define(kind, name, &Vec::from_iter(attributes.iter().map(value)));
    }
    bench.record("QUEUE ** GROUP(Apps) PUT,GET");
    bench.record("RQMNAME ** GROUP(Apps) PUT");
    bench.record("QUEUE PAY.SECRET GROUP(Apps) NONE");
    bench.record("RQMNAME BANK GROUP(Apps) NONE");
    bench
}

/// Those of the queues on which the user has `PUT`.
fn open(bench: &Bench, who: &str, queues: &str) -> String {
    let has_put = |name: &&str| {
        rights(bench.objects(), &user(who), AuthorityObject::Queue, name).contains(&Authority::Put)
    };
    Vec::from_iter(queues.split(' ').filter(has_put)).join(" ")
}

const OF_SECRET: &str = "PAY.IN SELF PAY.FAILED VIA LAST DLQ.PAY.SECRET PAY.SECRET;POISON";

#[test]
fn a_pattern_that_matches_a_closed_queue_opens_neither_its_aliases_nor_its_failed_messages() {
    let mut bench = bench();
    assert_eq!(open(&bench, "app Apps", OF_SECRET), "");
    let of_open = "OPEN ROUND DLQ.OPEN OPEN;POISON";
    assert_eq!(open(&bench, "app Apps", of_open), of_open);
    bench.record("QUEUE PAY.** GROUP(Apps) PUT");
    assert_eq!(open(&bench, "app Apps", OF_SECRET), "");

    // What the user has there counts, by whichever group.
    bench.record("QUEUE PAY.SECRET GROUP(Pay) PUT");
    assert_eq!(open(&bench, "app Apps,Pay", OF_SECRET), OF_SECRET);
    assert_eq!(open(&bench, "app Pay", OF_SECRET), "");

    bench.record("QUEUE DLQ.** GROUP(Apps) PUT");
    bench.record("QUEUE PAY.FAILED GROUP(Apps) PUT");
    let deliberate = "PAY.FAILED LAST DLQ.PAY.SECRET";
    assert_eq!(open(&bench, "app Apps", OF_SECRET), deliberate);
}

#[test]
fn the_widest_pattern_opens_no_queue_that_holds_the_messages_of_any_queue() {
    let mut bench = bench();
    let holding = "SHOP DEAD UNDEAD COMMON DLQ.SUB.billing SYSTEM.CLUSTER.TRANSMIT.UC.QM2";
    assert_eq!(open(&bench, "app Apps", holding), "");
    bench.record("QUEUE S* GROUP(Apps) PUT");
    assert_eq!(open(&bench, "app Apps", holding), "SHOP");
}

#[test]
fn a_pattern_opens_no_route_to_a_closed_queue_manager() {
    let mut bench = bench();
    let routes = "TO.BANK TO.SWIFT TO.SHOP";
    assert_eq!(open(&bench, "app Apps", routes), "TO.SHOP");
    let of = |object, name| rights(bench.objects(), &user("app Apps"), object, name);
    assert_eq!(of(AuthorityObject::RemoteQueueManager, "SWIFT"), [].into());
    assert_eq!(
        of(AuthorityObject::Queue, "TO.BANK"),
        [Authority::Get].into()
    );
    bench.record("RQMNAME BANK PRINCIPAL(app) PUT");
    assert_eq!(open(&bench, "app Apps", routes), routes);
}

#[test]
fn a_refusal_names_the_link() {
    let name = (AuthorityObject::Queue, "PAY.IN".to_owned());
    let wanted = [Authority::Put].into();
    let refusal = check(bench().objects(), &user("app Apps"), &[name], &wanted).unwrap_err();
    let expected =
        "PROFILE(**) grants no GET,PUT on 'PAY.IN', because it is linked to QUEUE 'PAY.SECRET'";
    assert!(refusal.to_string().contains(expected), "{refusal}");
}
