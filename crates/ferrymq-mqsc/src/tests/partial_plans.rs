//! Which plans may run command by command.

use std::collections::BTreeSet;

use ferrymq_authority::{Applicant, Identity, User, admit, check_user, rights, topic_of_alias};
use ferrymq_objects::{AuthorityObject, KeptObject, QueueManager};
use ferrymq_types::QueueName;

use super::planning::{make, queue_manager};
use crate::{Rehearsal, check_partial_runs, plan, propose, read_script};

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
    for _ in 0..200 {
        let mut scripts = [BASE.to_owned(), BASE.to_owned()];
        for (start, endings) in choices {
            // Half of the definitions are missing at first, so that many plans only add.
            let first = draw(endings.len() * 2);
            let second = if draw(2) == 0 {
                draw(endings.len() + 1)
            } else {
                first
            };
            for (script, choice) in scripts.iter_mut().zip([first, second]) {
                script.extend(endings.get(choice).map(|end| format!("{start} {end}\n")));
            }
        }
        let [before, after] = scripts.each_ref().map(|it| queue_manager(it));
        let changes = plan(before.queue_manager(), after.queue_manager(), |_| true);
        let is_accepted = check_partial_runs(before.queue_manager(), &changes).is_ok();
        let mut now = before.clone();
        let harms = changes.chunks(1).any(|change| {
            make(&mut now, change);
            is_unsafe([&before, &now, &after].map(Rehearsal::queue_manager))
        });
        assert!(!(is_accepted && harms), "{}", scripts.join("\n"));
        accepted += usize::from(is_accepted && changes.len() > 1);
        harmful += usize::from(harms);
    }
    assert!(accepted > 10 && harmful > 5, "{accepted} {harmful}");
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
    let choices: [(String, &[&str]); 4] = [
        ("DEFINE TOPIC(T)".into(), &topics[..2]),
        ("DEFINE".into(), &ways),
        ("DEFINE SUB(S) DEST(OPEN)".into(), &topics),
        ("DEFINE SUB(U) DESTCLAS(MANAGED)".into(), &topics),
    ];
    assert_unsafe_plans_are_refused(&choices, |states| {
        let [before, now, after] = states.map(stored);
        (0..3).any(|n| before[n] != Some(false) && now[n] == Some(false) && after[n] == Some(true))
    });
}

#[test]
fn everyday_files_are_accepted_and_a_refusal_names_both_changes() {
    let before = queue_manager(&format!(
        "{BASE}DEFINE QALIAS(WAY) TARGET(PAY.SECRET)\nDEFINE QALIAS(DANGLING) TARGET(LATER)
DEFINE SUB(S) TOPICSTR('s') DEST(OPEN)
DEFINE QLOCAL(X) USAGE(XMITQ)\nALTER QMGR DEFXMITQ(X)\nDEFINE QREMOTE(R) RNAME(IN) RQMNAME(FAR)
DEFINE TOPIC(OLD) TOPICSTR('o')\nDEFINE SUB(O) TOPICOBJ(OLD) DESTCLAS(MANAGED)
SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)"
    ));
    let check = |script: &str| {
        let proposal = propose(&before, &read_script(script), false);
        assert_eq!(proposal.wrong, []);
        let title = |index: usize| proposal.changes[index].definition().title();
        let refused = check_partial_runs(before.queue_manager(), &proposal.changes).err();
        refused.map(|(first, second)| format!("{} {}", title(first), title(second)))
    };
    for script in [
        "ALTER QMGR MAXUMSGS(7)\nDEFINE QLOCAL(A)\nALTER QLOCAL(OPEN) MAXDEPTH(9)\nDEFINE REDELIVERY(A) MAXFAIL(3)",
        "DEFINE QLOCAL(A)\nALTER QALIAS(WAY) TARGET(A)",
        "ALTER QMGR PERFMEV(ENABLED)\nALTER QLOCAL(PAY.SECRET) PUT(DISABLED)\nALTER QALIAS(WAY) PUT(DISABLED)",
        "ALTER QLOCAL(OPEN) BOQNAME(B1)\nALTER QLOCAL(PAY.SECRET) BOQNAME(B2)",
        "DEFINE QLOCAL(A)\nDEFINE QALIAS(B) TARGET(A)\nDEFINE TOPIC(T) TOPICSTR('t')\nDEFINE SUB(U) TOPICOBJ(T) DEST(A)",
        "DELETE SUB(S)\nDELETE QALIAS(WAY)\nDELETE QLOCAL(OPEN)\nDEFINE QLOCAL(A)",
        "DEFINE QLOCAL(BANK) USAGE(XMITQ)\nDEFINE CHANNEL(IN) CHLTYPE(RCVR)
SET CHLAUTH(IN) TYPE(SSLPEERMAP) SSLPEER('CN=bank') USERSRC(MAP) MCAUSER('bank')
SET CHLAUTH(IN) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET AUTHREC PROFILE(OPEN) OBJTYPE(QUEUE) PRINCIPAL('bank') AUTHADD(PUT)
SET AUTHREC PROFILE(BANK) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)",
    ] {
        assert_eq!(check(script), None, "{script}");
    }
    for (script, pair) in [
        (
            "DEFINE TOPIC(LATER) TOPICSTR('l')\nDEFINE SUB(U) TOPICOBJ(LATER) DEST(OPEN)",
            "TOPIC('LATER') SUB('U')",
        ),
        (
            "ALTER SUB(S) SELECTOR('a = 1')\nDEFINE SUB(U) TOPICSTR('s') DEST(WAY)",
            "SUB('S') SUB('U')",
        ),
        (
            "ALTER TOPIC(OLD) TOPICSTR('n')\nDEFINE SUB(U) TOPICSTR('o') DEST(WAY)",
            "TOPIC('OLD') SUB('U')",
        ),
        (
            "ALTER QALIAS(WAY) TARGTYPE(TOPIC) TARGET(OLD)\nDEFINE SUB(U) TOPICSTR('o') DEST(OPEN)",
            "QALIAS('WAY') SUB('U')",
        ),
        (
            "DEFINE QALIAS(A) TARGTYPE(TOPIC) TARGET(OLD)\nDEFINE SUB(U) TOPICSTR('o') DEST(OPEN)",
            "QALIAS('A') SUB('U')",
        ),
        (
            "DELETE SUB(S)\nALTER QALIAS(WAY) TARGET(OPEN)",
            "SUB('S') QALIAS('WAY')",
        ),
        (
            "ALTER QALIAS(WAY) TARGET(R)\nALTER QLOCAL(X) GET(DISABLED)",
            "QALIAS('WAY') QLOCAL('X')",
        ),
        (
            "DELETE SUB(S)\nDEFINE SUB(U) TOPICSTR('s/#') DEST(WAY)",
            "SUB('S') SUB('U')",
        ),
        (
            "DELETE SUB(O)\nDEFINE SUB(U) TOPICSTR('o') DEST(WAY)",
            "SUB('O') SUB('U')",
        ),
        (
            "DELETE SUB(S)\nALTER TOPIC(OLD) TOPICSTR('s')",
            "SUB('S') TOPIC('OLD')",
        ),
        (
            "DELETE SUB(S)\nDEFINE SUB(U) TOPICSTR('s') DEST(OPEN)",
            "SUB('S') SUB('U')",
        ),
        (
            "ALTER QMGR AUTHREC(DISABLED)\nALTER QALIAS(WAY) TARGET(OPEN)",
            "QMGR QALIAS('WAY')",
        ),
        (
            "ALTER QALIAS(DANGLING) TARGET(PAY.SECRET)\nALTER QALIAS(WAY) TARGET(OPEN)",
            "QALIAS('DANGLING') QALIAS('WAY')",
        ),
        (
            "DELETE TOPIC(OLD)\nALTER SUB(O) TOPICOBJ('') TOPICSTR('o')",
            "TOPIC('OLD') SUB('O')",
        ),
        (
            "DELETE QLOCAL(OPEN)\nALTER SUB(S) DEST(WAY)",
            "QLOCAL('OPEN') SUB('S')",
        ),
    ] {
        assert_eq!(check(script).as_deref(), Some(pair));
    }
}
