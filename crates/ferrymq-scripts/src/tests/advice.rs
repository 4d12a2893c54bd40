//! Warnings and suggestions.

use ferrymq_mqsc::{parse, similar_queue};
use ferrymq_types::QueueName;

use super::Bench;
use crate::exposure::exposures;
use crate::{exposed_by, lost_access, newly_withheld};

fn grant(profile: &str, authorities: &str) -> String {
    format!("SET AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('Apps') AUTHADD({authorities})")
}

#[test]
fn a_broad_profile_on_a_queue_of_others_messages_is_reported_until_its_remedy_runs() {
    for profile in ["**", "A.**"] {
        for (script, expected) in [
            ("DEF QL(A.X) USAGE(XMITQ)", "transmission queue A.X"),
            ("ALTER QL(A.OLD) USAGE(DLQ)", "dead-letter queue A.OLD"),
            ("ALTER QMGR DEADQ(A.OLD)", "dead-letter queue A.OLD"),
            ("DEF QM(M) BOQNAME(A.OLD)", "backout queue A.OLD"),
            ("DEF QL(Q) BOQNAME(A.X);DEF QL(A.X)", "backout queue A.X"),
            (
                "DEF REDELIVERY('Q') DLQMODE(INDIVIDUAL) DLQPREFIX('A.');DEF QL(Q)",
                "dead-letter queue A.Q",
            ),
        ] {
            let mut bench = Bench::new();
            let start = format!(
                "{};{};DEF QL(A.OLD);DEF QL(A.PLAIN)",
                grant("SYSTEM.**", "NONE"),
                grant(profile, "GET,INQ")
            );
            let mut warnings = Vec::new();
            for command in start.split(';').chain(script.split(';')) {
                bench.must(command);
                warnings.extend(exposed_by(
                    bench.qm1(),
                    &parse(command).unwrap().action().unwrap(),
                ));
            }
            assert_eq!(warnings, exposures(bench.qm1()), "{script}");
            assert_eq!(warnings.len(), 1, "{script}: {warnings:?}");
            let (problem, remedy) = warnings[0].split_once("; close it with ").unwrap();
            assert_eq!(
                problem,
                format!("PROFILE('{profile}') gives GROUP('Apps') GET on the {expected}")
            );
            bench.must(remedy);
            assert_eq!(exposures(bench.qm1()), [""; 0]);
        }
    }
}

#[test]
fn a_definition_that_bypasses_a_closed_queue_manager_is_reported_until_its_remedy_runs() {
    let remote = "DEF QR(OUT) RNAME(IN) RQMNAME(BANK)";
    let closed_remote = format!("{};{remote}", grant("OUT", "NONE"));
    for (script, through) in [
        (remote.to_owned(), "OUT"),
        (format!("{remote} CLUSTER(C)"), "OUT"),
        (format!("{remote} XMITQ(LATER)"), "OUT"),
        (
            format!("{};{remote};{}", grant("O*", "NONE"), grant("O*", "PUT")),
            "OUT",
        ),
        (format!("{closed_remote};DEF QA(A) TARGET(OUT)"), "A"),
        ("DEF QR(OTHER) RQMNAME(BANK)".to_owned(), "OTHER"),
        (
            format!("{closed_remote};DEF SUB(S) TOPICSTR('t') DEST(OUT)"),
            "SUB('S')",
        ),
        (
            "DEF SUB(S) TOPICSTR('t') DEST(IN) DESTQMGR(BANK)".to_owned(),
            "SUB('S')",
        ),
    ] {
        for authority in ["NONE", "PUT"] {
            let mut bench = Bench::new();
            for (profile, kind, authority) in [
                ("SYSTEM.**", "QUEUE", "NONE"),
                ("BANK", "QUEUE", "NONE"),
                ("**", "QUEUE", "PUT"),
                ("**", "RQMNAME", "PUT"),
                ("SYSTEM.BASE.TOPIC", "TOPIC", "PUB"),
                ("BANK", "RQMNAME", authority),
            ] {
                bench.must(&grant(profile, authority).replace("QUEUE", kind));
            }
            bench.must("DEF QL(BANK) USAGE(XMITQ)");
            let mut warnings = Vec::new();
            for command in script.split(';') {
                bench.must(command);
                let action = parse(command).unwrap().action().unwrap();
                warnings.extend(exposed_by(bench.qm1(), &action));
            }
            assert_eq!(warnings, exposures(bench.qm1()), "{script}");
            assert_eq!(warnings.len(), usize::from(authority == "NONE"), "{script}");
            for warning in warnings {
                let (problem, remedy) = warning.split_once(" close it with ").unwrap();
                let route = format!("send through {through} to BANK,");
                assert!(problem.contains(&route), "{problem}");
                bench.must(remedy);
                assert_eq!(exposures(bench.qm1()), [""; 0]);
            }
        }
    }
}

#[test]
fn closing_a_queue_manager_reports_only_the_denied_and_the_receivers_that_put_for_a_group() {
    for (denied, expected) in [
        ("PRINCIPAL('intern')", &[][..]),
        ("GROUP('Apps')", &["GROUP('Apps')", "PRINCIPAL('mca')"]),
    ] {
        let mut bench = Bench::new();
        bench.must("DEF QL(BANK) USAGE(XMITQ)");
        bench.must("DEF QR(OUT) RNAME(IN) RQMNAME(BANK)");
        bench.must(&grant("O*", "PUT"));
        bench.must("SET AUTHREC PROFILE('O*') OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)");
        bench.must("SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('mca') AUTHADD(SETALL)");
        let close = format!("SET AUTHREC PROFILE(BANK) OBJTYPE(RQMNAME) {denied} AUTHADD(NONE)");
        bench.must(&close);
        let warnings = exposed_by(bench.qm1(), &parse(&close).unwrap().action().unwrap());
        let mut named = Vec::from_iter(warnings.iter().map(|it| it.split(' ').nth(2).unwrap()));
        named.sort_unstable();
        assert_eq!(named, expected);
    }
}

#[test]
fn a_record_that_is_meant_for_the_queue_or_reaches_no_message_is_not_reported() {
    for (profile, authorities) in [("DLQ.**", "GET"), ("DLQ.A", "GET"), ("**", "INQ,DSP")] {
        let mut bench = Bench::new();
        bench.must("DEF QL(DLQ.A) USAGE(DLQ)");
        bench.must(&grant(profile, authorities));
        assert_eq!(exposures(bench.qm1()), [""; 0], "{profile}");
    }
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
fn a_change_of_authority_records_warns_of_the_queues_that_it_opens() {
    let mut bench = Bench::new();
    bench.must("DEF QL(BANK) USAGE(XMITQ)");
    bench.must(&grant("SYSTEM.**", "NONE"));
    for (command, count) in [
        (grant("**", "INQ"), 0),
        (grant("**", "GET"), 1),
        (grant("ORDERS.**", "GET"), 0),
        (grant("B*", "GET").replace("Apps", "Movers"), 0),
        (grant("BANK", "NONE"), 0),
        (
            "DELETE AUTHREC PROFILE(BANK) OBJTYPE(QUEUE) GROUP('Apps')".to_owned(),
            1,
        ),
        ("ALTER QMGR AUTHREC(DISABLED)".to_owned(), 0),
        ("ALTER QMGR AUTHREC(ENABLED)".to_owned(), 1),
    ] {
        bench.must(&command);
        let warnings = exposed_by(bench.qm1(), &parse(&command).unwrap().action().unwrap());
        assert_eq!(warnings.len(), count, "{command}: {warnings:?}");
        assert!(
            warnings
                .iter()
                .all(|it| it.contains("GET on the transmission queue BANK;"))
        );
    }
    let before = bench.qm1().clone();
    for number in 0..12 {
        bench.must(&format!("DEF QL(X{number}) USAGE(XMITQ)"));
    }
    let warnings = crate::newly_exposed(&before, bench.qm1());
    assert!(warnings[0].contains("queue X0;"), "{warnings:?}");
    assert_eq!(
        warnings[10..],
        ["and 2 more; `ferrymq config check` lists all"]
    );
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
fn regression_an_ordinary_queue_without_a_qualifier_makes_no_profile_broad() {
    let mut bench = Bench::new();
    bench.must("DEF QL(DLQ)");
    bench.must("DEF QL(DLQ.A) USAGE(DLQ)");
    bench.must(&grant("DLQ.**", "GET"));
    assert_eq!(exposures(bench.qm1()), [""; 0]);
}
