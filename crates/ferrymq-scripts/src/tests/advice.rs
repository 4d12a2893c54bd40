//! Warnings and suggestions.

use ferrymq_mqsc::similar_queue;
use ferrymq_types::QueueName;

use super::Bench;
use crate::{lost_access, narrowed_grants, newly_withheld};

fn grant(profile: &str, authorities: &str) -> String {
    format!("SET AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('Apps') AUTHADD({authorities})")
}

#[test]
fn the_warning_for_a_setting_that_closes_channels_begins_with_that() {
    let of_channels = [
        "SCYEXIT(X)",
        "MSGEXIT(X)",
        "SENDEXIT(X)",
        "RCVEXIT(X)",
        "SPLPROT(ASPOLICY)",
    ];
    for (command, settings) in [
        (
            "ALTER QMGR",
            &["SSLFIPS(YES)", "SUITEB(128_BIT)", "SSLCRLNL(L)"][..],
        ),
        ("DEF CHL(C) CHLTYPE(RCVR)", &of_channels),
    ] {
        for setting in settings {
            let lines = Bench::new().must(&format!("{command} {setting}")).lines;
            let (keyword, _) = setting.split_once('(').unwrap();
            assert!(
                lines[1].starts_with(&format!(
                    "FMQ8029W: {keyword} ends inbound connections, and "
                )),
                "{lines:?}"
            );
        }
    }
}

#[test]
fn a_similar_queue_differs_in_case_or_by_one_typing_error() {
    let mut bench = Bench::new();
    for name in ["INVOICES", "BILL", "Bills", "Q1", "order-events", "SECRET"] {
        bench.must(&format!("DEF QL('{name}')"));
    }
    let dynamic = [QueueName::new("pay-slips").unwrap()].into();
    for (given, expected) in [
        ("Pay-Slip", "pay-slips"),
        ("pay-slips", ""),
        ("invoices", "INVOICES"),
        ("INVOICE", "INVOICES"),
        ("invocies", "INVOICES"),
        ("INVOYCES", "INVOICES"),
        ("BILLS", "Bills"),
        ("order_events", "order-events"),
        ("q1", "Q1"),
        ("Q2", ""),
        ("VOICES", ""),
        ("BILL", ""),
        ("secret", ""),
    ] {
        let found = similar_queue(
            bench.qm1(),
            &dynamic,
            &QueueName::new(given).unwrap(),
            |it| it.as_str() != "SECRET",
        );
        assert_eq!(found.map_or("", QueueName::as_str), expected, "{given}");
    }
}

#[test]
fn the_warning_for_an_object_that_refuses_callers_begins_with_that() {
    for (command, start) in [
        (
            "DEF AUTHINFO(A) AUTHTYPE(IDPWLDAP) CONNAME(H)",
            "CONNAME refuses the connections",
        ),
        (
            "DEF AUTHINFO(A) AUTHTYPE(IDPWOS) AUTHENMD(PAM)",
            "AUTHENMD refuses the connections",
        ),
        (
            "DEF AUTHINFO(A) AUTHTYPE(OCSP) OCSPURL(U)",
            "OCSPURL refuses the connections",
        ),
        (
            "SET POLICY(Q) SIGNALG(SHA256) SIGNER('CN=a')",
            "POLICY closes its queue",
        ),
    ] {
        let lines = Bench::new().must(command).lines;
        assert!(
            lines[1].starts_with(&format!("FMQ8029W: {start}")),
            "{lines:?}"
        );
    }
}

#[test]
fn a_profile_that_covers_a_name_without_a_qualifier_is_reported_until_that_has_a_record() {
    // The last two: what is lost and what remains, and whether PUT is withheld.
    for (profile, allowed, queue, loss, is_withheld) in [
        ("PAY.**", "NONE", "PAY", Some(("GET,INQ", "NONE")), false),
        ("**.PAY", "PUT,INQ", "PAY", Some(("GET", "INQ")), true),
        ("A.**.P*", "GET,INQ,PUT", "A.PAY", None, true),
        ("**.A.**", "NONE", "A.PAY", Some(("GET,INQ", "NONE")), false),
        ("PAY.**", "GET", "PAY", Some(("INQ", "GET")), false),
        ("PAY.**", "GET,INQ", "PAY", None, false),
        ("PAY.**", "NONE", "PAYROLL", None, false),
        ("PAY**", "NONE", "PAY", None, false),
    ] {
        let lost = Vec::from_iter(loss.map(|(lost, remaining)| format!(
            "unlike in earlier releases, PROFILE('{profile}') takes {lost} on {queue} from GROUP('Apps'); accept that with {}, or restore the access with {}",
            grant(queue, remaining),
            grant(queue, "GET,INQ")
        )));
        let withheld = Vec::from_iter(is_withheld.then(|| format!(
            "unlike in IBM MQ, PROFILE('{profile}') does not give GROUP('Apps') PUT on {queue}; if that access is needed, give it a record with PROFILE('{queue}')"
        )));
        let mut bench = Bench::new();
        bench.must(&grant("**", "GET,INQ"));
        bench.must(&grant(profile, allowed));
        assert_eq!(lost_access(bench.qm1(), &[]), [""; 0]);
        assert_eq!(lost_access(bench.qm1(), &[queue.to_owned()]), lost);
        let before = bench.qm1().clone();
        bench.must(&format!("DEF QL({queue})"));
        assert_eq!(lost_access(bench.qm1(), &[]), lost);
        assert_eq!(newly_withheld(&before, bench.qm1()), withheld);
        assert_eq!(newly_withheld(bench.qm1(), bench.qm1()), [""; 0]);
        bench.must(&grant(queue, allowed));
        assert_eq!(lost_access(bench.qm1(), &[]), [""; 0]);
        assert_eq!(newly_withheld(&before, bench.qm1()), [""; 0]);
    }
}

#[test]
fn regression_lost_access_includes_the_queues_that_a_policy_has_yet_to_create() {
    for (pattern, attributes, profile, queue) in [
        ("NONE.>", "DLQMODE(SHARED) DLQNAME(DLQ)", "DLQ.**", "DLQ"),
        ("NONE.>", "EXPACT(EXPIRYQ) EXPNAME(EXP)", "EXP.**", "EXP"),
        ("A", "DLQMODE(INDIVIDUAL)", "DLQ.A.**", "DLQ.A"),
    ] {
        let mut bench = Bench::new();
        bench.must("DEF QL(A)");
        bench.must(&grant("**", "GET"));
        bench.must(&grant(profile, "NONE"));
        bench.must(&format!("DEF REDELIVERY('{pattern}') {attributes}"));
        let lost = lost_access(bench.qm1(), &[]);
        assert_eq!(lost.len(), 1, "{attributes}");
        assert!(lost[0].ends_with(&grant(queue, "GET")), "{lost:?}");
    }
}

#[test]
fn a_grant_that_a_link_narrows_is_listed_until_its_command_runs() {
    let mut bench = Bench::new();
    for definition in [
        "QL(SECRET) BOQNAME(FAILED)",
        "QL(FAILED)",
        "QA(PAY) TARGET(SECRET)",
        "QL(BANK) USAGE(XMITQ)",
        "QL(OPEN) BOQNAME(OPEN.BOQ)",
        "QL(OPEN.BOQ)",
    ] {
        bench.must(&format!("DEF {definition}"));
    }
    for (profile, authorities) in [("**", "GET,PUT"), ("SYSTEM.**", "NONE"), ("SECRET", "PUT")] {
        bench.must(&grant(profile, authorities));
    }
    let narrowed = narrowed_grants(bench.qm1());
    let expected = [("GET,PUT", "BANK"), ("GET", "FAILED"), ("GET", "PAY")].map(|(lost, queue)| {
        let command = grant(queue, "GET,PUT");
        format!("PROFILE('**') no longer gives GROUP('Apps') {lost} on {queue}; to keep that, run {command}")
    });
    assert_eq!(narrowed, expected);
    for line in narrowed {
        bench.must(line.split_once(", run ").unwrap().1);
    }
    assert_eq!(narrowed_grants(bench.qm1()), [""; 0]);
}
