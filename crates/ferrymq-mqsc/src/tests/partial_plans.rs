//! Which plans may run command by command.

use std::collections::BTreeSet;

use ferrymq_authority::{Applicant, Identity, User, admit, check_user, rights, topic_of_alias};
use ferrymq_objects::{AuthorityObject, KeptObject, ObjectKind, QueueManager};
use ferrymq_types::QueueName;

use super::planning::{make, queue_manager};
use crate::export::{Definition, Subject, definitions};
use crate::partial_plans::TUNING;
use crate::{Rehearsal, plan, propose, read_script, stepwise_order};

const BASE: &str = "ALTER QMGR AUTHREC(ENABLED)\nDEFINE QLOCAL(OPEN)\nDEFINE QLOCAL(PAY.SECRET)\n";

/// Each definition, with the endings that it can have. It can also be missing.
fn choices() -> Vec<(String, &'static [&'static str])> {
    let mut all: Vec<(String, &[&str])> = vec![
        ("DEFINE QLOCAL(PAY.NEW)".into(), &["", "MAXDEPTH(1)"]),
        (
            "DEFINE QALIAS(WAY)".into(),
            &["TARGET(OPEN)", "TARGET(PAY.SECRET)", "TARGET(PAY.NEW)"],
        ),
        (
            "DEFINE CHANNEL(APP)".into(),
            &["CHLTYPE(SVRCONN)", "CHLTYPE(SVRCONN) HBINT(1)"],
        ),
    ];
    for profile in ["**", "PAY.*", "PAY.NEW", "WAY"] {
        for group in ["g", "h"] {
            let record =
                format!("SET AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('{group}')");
            all.push((
                record,
                &["AUTHADD(NONE)", "AUTHADD(GET)", "AUTHADD(GET,PUT)"],
            ));
        }
    }
    for profile in ["A*", "APP"] {
        let users = format!("SET CHLAUTH('{profile}') TYPE(BLOCKUSER)");
        all.push((users, &["USERLIST('g')", "USERLIST('h')"]));
        for address in ["192.0.2.*", "192.0.2.1"] {
            let rule = format!("SET CHLAUTH('{profile}') TYPE(ADDRESSMAP) ADDRESS('{address}')");
            all.push((
                rule,
                &[
                    "USERSRC(CHANNEL)",
                    "USERSRC(NOACCESS)",
                    "USERSRC(NOACCESS) WARN(YES)",
                ],
            ));
        }
    }
    all
}

/// Who can do what, from which host, with the messages of which local queue.
fn reach(objects: &QueueManager) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (name, host) in ["g", "h", "gh"]
        .into_iter()
        .flat_map(|it| [(it, 1), (it, 2)])
    {
        let applicant = Applicant {
            channel: "APP",
            address: [192, 0, 2, host].into(),
            certificate: None,
            issuer: None,
            identity: Identity::Client(name),
        };
        if !objects.channels.keys().any(|it| it.as_str() == "APP")
            || admit(objects, &applicant).is_err()
            || check_user(objects, "APP", name, false).is_err()
        {
            continue;
        }
        let user = User {
            name: name.to_owned(),
            groups: name.chars().map(String::from).collect(),
            administrator: false,
        };
        for queue in objects
            .queues
            .keys()
            .filter(|it| !it.as_str().starts_with("SYSTEM."))
        {
            if let Ok((target, _)) = objects.resolve_for_input(queue) {
                let all = rights(objects, &user, AuthorityObject::Queue, queue.as_str());
                found.extend(
                    all.iter()
                        .map(|it| format!("{name} {host} {it:?} {}", target.base.name)),
                );
            }
        }
    }
    found
}

/// Generates plans between two sets of choices. `is_unsafe` gets the definitions before, during and after one.
fn assert_unsafe_plans_are_refused(
    choices: &[(String, &[&str])],
    is_unsafe: impl Fn([&QueueManager; 3]) -> bool,
) {
    let mut state = 1_u64;
    let mut draw = |below: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(state >> 33).unwrap() % below
    };
    let (mut accepted, mut harmful) = (0, 0);
    for round in 0..5000 {
        if round >= 200 && accepted > 10 && harmful > 5 {
            return;
        }
        let mut scripts = [BASE.to_owned(), BASE.to_owned()];
        for (start, endings) in choices {
            let [mut first, mut second] = [(); 2].map(|()| draw(endings.len() * 2));
            // Every other plan only adds definitions without wildcards, because few others are accepted.
            if round % 2 == 0 && !start.contains("*')") {
                first = endings.len();
                second = if start.starts_with("SET") {
                    draw(endings.len() * 5)
                } else {
                    second
                };
            } else if round % 2 == 0 || draw(2) == 0 {
                second = first;
            }
            for (script, choice) in scripts.iter_mut().zip([first, second]) {
                script.extend(endings.get(choice).map(|end| format!("{start} {end}\n")));
            }
        }
        let [before, after] = scripts.each_ref().map(|it| queue_manager(it));
        let changes = plan(before.queue_manager(), after.queue_manager());
        let order = stepwise_order(before.queue_manager(), &changes);
        let is_accepted = order.is_ok();
        // Refused plans only show that `is_unsafe` finds harm.
        if changes.len() < 2 || (!is_accepted && harmful > 5) {
            continue;
        }
        let order = order.unwrap_or_else(|_| (0..changes.len()).collect());
        let mut now = before.clone();
        let harms = order.into_iter().any(|index| {
            assert_eq!(changes[index].statements().len(), 1);
            make(&mut now, &changes[index..=index]);
            is_unsafe([&before, &now, &after].map(Rehearsal::queue_manager))
        });
        assert!(!(is_accepted && harms), "{}", scripts.join("\n"));
        assert!(harms || plan(now.queue_manager(), after.queue_manager()).is_empty());
        accepted += usize::from(is_accepted);
        harmful += usize::from(harms);
    }
    panic!("only {accepted} accepted and {harmful} harmful plans were generated");
}

#[test]
fn regression_no_part_of_an_accepted_plan_exposes_a_queue() {
    assert_unsafe_plans_are_refused(&choices(), |states| {
        let [before, now, after] = states.map(reach);
        !now.is_subset(&(&before | &after))
    });
}

/// Whether a publication on each of two topics, and a put to `WAY`, is stored. `None` if it is refused.
fn stored(objects: &QueueManager) -> [Option<bool>; 3] {
    let is_heard = |topic: &str| {
        let mut all = KeptObject::subscriptions(objects).filter_map(|it| it.terms(objects).ok());
        all.any(|it| ["#", topic].contains(&it.topic.as_str()))
    };
    let way = QueueName::new("WAY").unwrap();
    let put = match topic_of_alias(objects, (&way, None)) {
        Some(topic) => Some(is_heard(topic.as_str())),
        None => objects.resolve_for_input(&way).ok().map(|_| true),
    };
    [Some(is_heard("a")), Some(is_heard("b")), put]
}

#[test]
fn regression_no_part_of_an_accepted_plan_discards_a_publication() {
    let topics = [
        "TOPICSTR('a')",
        "TOPICSTR('b')",
        "TOPICSTR('#')",
        "TOPICOBJ(T)",
    ];
    let ways = [
        "QLOCAL(WAY)",
        "QALIAS(WAY) TARGET(OPEN)",
        "QALIAS(WAY) TARGET(T) TARGTYPE(TOPIC)",
    ];
    let choices: [(String, &[&str]); 5] = [
        ("DEFINE QLOCAL(NEW)".into(), &[""]),
        ("DEFINE TOPIC(T)".into(), &topics[..2]),
        ("DEFINE".into(), &ways),
        ("DEFINE SUB(S) DEST(NEW)".into(), &topics),
        ("DEFINE SUB(U) DESTCLAS(MANAGED)".into(), &topics),
    ];
    assert_unsafe_plans_are_refused(&choices, |states| {
        let [before, now, after] = states.map(stored);
        (0..3).any(|n| before[n] != Some(false) && now[n] == Some(false) && after[n] != Some(false))
    });
}

/// The definitions that a message for a queue can meet, with their policies.
fn route(objects: &QueueManager, start: &str) -> Vec<Definition> {
    let (all, mut found) = (definitions(objects), Vec::new());
    let mut pending = vec![start.to_owned()];
    while let Some(next) = pending.pop() {
        if !QueueName::new(&next).is_ok_and(|it| objects.queues.contains_key(&it)) {
            continue;
        }
        for it in &all {
            if matches!(&it.subject, Subject::Object { name, .. } if *name == next)
                && !found.contains(it)
            {
                let links = ["TARGET", "BOQNAME", "RQMNAME", "DLQNAME"].into_iter();
                pending.extend(
                    links.filter_map(|link| Some(it.attributes.get(link)?.as_str()?.to_owned())),
                );
                found.push(it.clone());
            }
        }
    }
    found
}

#[test]
fn regression_every_route_is_wholly_old_or_wholly_new_during_an_accepted_plan() {
    let choices: [(String, &[&str]); 6] = [
        (
            "DEFINE".into(),
            &[
                "QALIAS(A) TARGET(B)",
                "QALIAS(A) TARGET(Z)",
                "QREMOTE(A) RNAME(IN) RQMNAME(Z)",
            ],
        ),
        ("DEFINE QLOCAL(B)".into(), &["", "BOQNAME(C)", "BOQNAME(A)"]),
        ("DEFINE QLOCAL(C)".into(), &["CAPEXPRY(1)", "BOQNAME(Z)"]),
        (
            "DEFINE".into(),
            &[
                "QLOCAL(Z) USAGE(XMITQ)",
                "QLOCAL(Z) BOQNAME(B)",
                "QREMOTE(Z) RQMNAME(FAR)",
            ],
        ),
        (
            "DEFINE REDELIVERY(B)".into(),
            &["MAXFAIL(1)", "DLQMODE(SHARED) DLQNAME(D)"],
        ),
        ("DEFINE QLOCAL(D)".into(), &["USAGE(DLQ)"]),
    ];
    assert_unsafe_plans_are_refused(&choices, |states| {
        ["A", "B", "C", "Z"].into_iter().any(|start| {
            let [before, now, after] = states.map(|it| route(it, start));
            now != before && now != after
        })
    });
}

#[test]
fn every_listed_attribute_exists() {
    let of_queue_manager = &definitions(queue_manager("").queue_manager())[0];
    let kinds = [ObjectKind::LocalQueue, ObjectKind::SenderChannel];
    for keyword in TUNING {
        let is_known = kinds.iter().any(|it| it.attribute(keyword).is_ok());
        assert!(
            is_known || of_queue_manager.attributes.get(keyword).is_some(),
            "{keyword}"
        );
    }
}

#[test]
fn everyday_files_are_accepted_and_those_with_harmful_parts_are_refused() {
    let before = queue_manager(&format!(
        "{BASE}DEFINE QALIAS(WAY) TARGET(PAY.SECRET)\nDEFINE QALIAS(DANGLING) TARGET(LATER)
DEFINE SUB(S) TOPICSTR('s') DEST(OPEN)\nALTER QLOCAL(OPEN) MAXDEPTH(1)\nDEFINE QLOCAL(Q1)\nDEFINE QLOCAL(Q2) PUT(DISABLED) MAXDEPTH(1)
DEFINE QLOCAL(X) USAGE(XMITQ)\nALTER QMGR DEFXMITQ(X)\nDEFINE QREMOTE(R) RNAME(IN) RQMNAME(FAR)
DEFINE TOPIC(OLD) TOPICSTR('o')\nDEFINE SUB(O) TOPICOBJ(OLD) DESTCLAS(MANAGED)
SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)
SET AUTHREC PROFILE(Q2) OBJTYPE(QUEUE) GROUP('h') AUTHADD(PUT)
SET AUTHREC PROFILE(Q1) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)"
    ));
    let order = |script: &str| {
        let proposal = propose(&before, &read_script(script), false);
        assert_eq!(proposal.wrong, []);
        let name = |index: usize| match &proposal.changes[index].definition().subject {
            Subject::Object { name, .. } => name.as_str(),
            Subject::QueueManager => "QMGR",
            Subject::Authority { .. } | Subject::ChannelRule { .. } => "record",
        };
        let order = stepwise_order(before.queue_manager(), &proposal.changes);
        // A refusal names two different changes, so both if there are only two.
        if let Err((first, second)) = order {
            assert!(
                first != second && first.max(second) < proposal.changes.len(),
                "{script}"
            );
        }
        let order = order.ok()?;
        Some(Vec::from_iter(order.into_iter().map(name)).join(" "))
    };
    for (script, wanted) in [
        ("ALTER QMGR PERFMEV(ENABLED) ACCTQ(ON)\nDEFINE QLOCAL(A)\nALTER QLOCAL(OPEN) DESCR('x')\nDEFINE REDELIVERY(A) MAXFAIL(3)", "QMGR OPEN A A"),
        ("DEFINE QLOCAL(Z)\nALTER QALIAS(WAY) TARGET(Z)", "Z WAY"),
        ("DEFINE QLOCAL(Z) USAGE(XMITQ)\nALTER QREMOTE(R) RQMNAME(Z)", "Z R"),
        ("DEFINE QLOCAL(Z)\nALTER QMGR DEADQ(Z)", "Z QMGR"),
        ("DEFINE QLOCAL(Z)\nDEFINE SUB(U) TOPICSTR('t') DEST(Z)", "Z U"),
        ("ALTER QLOCAL(Q1) BOQNAME(Z)\nDEFINE QLOCAL(Z)", "Z Q1"),
        ("DEFINE QLOCAL(A)\nSET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('h') AUTHADD(PUT)", "A record"),
        ("DELETE QLOCAL(Q1)", "Q1 record"),
        ("ALTER QLOCAL(Q2) MAXDEPTH(2)\nDEFINE QLOCAL(A)", "Q2 A"),
        ("DEFINE QLOCAL(BANK) USAGE(XMITQ) TRIGDATA(OUT)\nDEFINE QREMOTE(A) RNAME(A) RQMNAME(BANK)
DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('bank') XMITQ(BANK)\nDEFINE CHANNEL(IN) CHLTYPE(RCVR)
SET CHLAUTH(IN) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET AUTHREC PROFILE(BANK) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)", "record record BANK A IN OUT"),
    ] {
        assert_eq!(order(script).as_deref(), Some(wanted), "{script}");
    }
    for script in [
        "DEFINE TOPIC(LATER) TOPICSTR('l')\nDEFINE SUB(U) TOPICOBJ(LATER) DEST(OPEN)",
        "ALTER SUB(S) SELECTOR('a = 1')\nDEFINE SUB(U) TOPICSTR('s') DEST(WAY)",
        "ALTER TOPIC(OLD) TOPICSTR('n')\nDEFINE SUB(U) TOPICSTR('o') DEST(WAY)",
        "ALTER QALIAS(WAY) TARGTYPE(TOPIC) TARGET(OLD)\nDEFINE SUB(U) TOPICSTR('o') DEST(OPEN)",
        "DEFINE QALIAS(A) TARGTYPE(TOPIC) TARGET(OLD)\nDEFINE SUB(U) TOPICSTR('o') DEST(OPEN)",
        "DELETE SUB(S)\nALTER QALIAS(WAY) TARGET(OPEN)",
        "ALTER QALIAS(WAY) TARGET(R)\nALTER QLOCAL(X) GET(DISABLED)",
        "DELETE SUB(S)\nDEFINE SUB(U) TOPICSTR('s/#') DEST(WAY)",
        "DELETE SUB(S)\nALTER TOPIC(OLD) TOPICSTR('s')",
        "ALTER QMGR AUTHREC(DISABLED)\nALTER QALIAS(WAY) TARGET(OPEN)",
        "ALTER QALIAS(DANGLING) TARGET(PAY.SECRET)\nALTER QALIAS(WAY) TARGET(OPEN)",
        "DELETE TOPIC(OLD)\nALTER SUB(O) TOPICOBJ('') TOPICSTR('o')",
        "DELETE QLOCAL(OPEN)\nALTER SUB(S) DEST(WAY)",
        "DEFINE REDELIVERY('PAY.>') DLQEXPIRY(1)\nDEFINE REDELIVERY(PAY.SECRET) DLQEXPIRY(0)",
        "DEFINE REDELIVERY(Q1) MAXFAIL(1)\nALTER QLOCAL(Q1) BOQNAME(PAY.SECRET)",
        "ALTER QLOCAL(Q1) PUT(DISABLED)\nALTER QLOCAL(Q2) PUT(ENABLED)",
        "ALTER QLOCAL(Q2) MAXDEPTH(2)\nALTER QALIAS(WAY) TARGET(Q1)",
        "DEFINE QLOCAL(T) TRIGGER PROCESS(T)\nDEFINE PROCESS(T)",
        "DEFINE QLOCAL(N) BOTHRESH(1)\nALTER QMGR DEADQ(Q1)",
        "DEFINE QREMOTE(GW) RQMNAME(QM1)\nDEFINE QLOCAL(Z)",
        "DEFINE QLOCAL(A) BOTHRESH(1)\nDEFINE QLOCAL(DLQ.A) USAGE(DLQ)",
        "DELETE QLOCAL(Q1)\nDEFINE QLOCAL(A)",
        "DEFINE QLOCAL(A)\nSET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(PUT)",
        "DELETE QLOCAL(Q2)",
        "ALTER QLOCAL(Q2) MAXDEPTH(2)\nALTER QLOCAL(OPEN) MAXDEPTH(2)",
        "DEFINE QALIAS(A) TARGTYPE(TOPIC) TARGET(OLD)\nDEFINE QLOCAL(Z)",
        "DEFINE QLOCAL(A) CLUSTER(C)\nSET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('h') AUTHADD(PUT)",
        "DEFINE QLOCAL(A)\nDEFINE QLOCAL(DLQ.A) USAGE(DLQ)\nDEFINE QALIAS(B) TARGET(DLQ.A)",
        "DELETE SUB(O)\nDEFINE SUB(U) TOPICSTR('o') DEST(WAY)",
        "DELETE SUB(S)\nDEFINE SUB(U) TOPICSTR('s') DEST(OPEN)",
        "DELETE SUB(O)\nDELETE QALIAS(WAY)",
        "DEFINE SUB(U) TOPICOBJ(OLD) DEST(OPEN)\nSET AUTHREC PROFILE(OLD) OBJTYPE(TOPIC) GROUP('g') AUTHADD(PUB)",
        "DELETE QREMOTE(R)\nDEFINE QLOCAL(R) USAGE(XMITQ)",
        "ALTER QALIAS(WAY) TARGET(Q1)\nALTER QLOCAL(Q1) CAPEXPRY(9)",
        "ALTER SUB(S) DESTQMGR(X)\nALTER QREMOTE(R) RQMNAME(NEAR)",
        "DEFINE QLOCAL(A) BOQNAME(B)\nDEFINE QLOCAL(B) BOQNAME(A)",
    ] {
        assert_eq!(order(script), None, "{script}");
    }
}
