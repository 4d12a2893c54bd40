//! The states of generated scripts, judged by the functions that admit real callers.

use std::collections::BTreeSet;

use ferrymq_authority::{Applicant, Identity, User, admit, check_user, records_decide, rights};
use ferrymq_mqsc::parse;
use ferrymq_objects::{Authority, AuthorityObject, DefinitionKey, QueueManager};
use ferrymq_types::QueueName;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::{InterimAccess, Rehearsal, opens_anything};

pub(super) const BASE: &str = "DEFINE QLOCAL(PAY.EU);DEFINE QLOCAL('pay-slips');DEFINE QALIAS(IN) TARGET(PAY.EU);DEFINE CHANNEL(A) CHLTYPE(SVRCONN);ALTER QMGR AUTHREC(ENABLED)";

/// `#` stands for the object type and a user.
pub(super) const COMMANDS: &str = "\
DEFINE CHANNEL(A) CHLTYPE(SVRCONN) REPLACE
DEFINE CHANNEL(B) CHLTYPE(SVRCONN) MCAUSER('eve') REPLACE
ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')
DELETE CHANNEL(A)
SET CHLAUTH(*) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET CHLAUTH(*) TYPE(ADDRESSMAP) ACTION(REMOVEALL)
SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('10.*') MCAUSER('eve')
SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('10.0.0.2') USERSRC(NOACCESS)
SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('10.*') USERSRC(NOACCESS) ACTION(REPLACE)
SET CHLAUTH(*) TYPE(BLOCKUSER) USERLIST('eve')
SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('bob')
ALTER QMGR CHLAUTH(DISABLED)
ALTER QMGR CHLAUTH(ENABLED)
ALTER QMGR AUTHREC(DISABLED)
ALTER QMGR AUTHREC(ENABLED)
ALTER QALIAS(IN) TARGET('pay-slips')
ALTER QALIAS(IN) TARGET(PAY.EU)
SET AUTHREC PROFILE(IN) # AUTHADD(GET)
SET AUTHREC PROFILE('**') # AUTHADD(GET)
SET AUTHREC PROFILE('**') # AUTHRMV(GET)
SET AUTHREC PROFILE('*.EU') # AUTHADD(GET)
SET AUTHREC PROFILE('PAY.*') # AUTHADD(NONE)
SET AUTHREC PROFILE('pay-slips') # AUTHADD(NONE)
DELETE AUTHREC PROFILE('pay-slips') #";

/// The state after each command that is accepted.
pub(super) fn run(
    definitions: &mut Rehearsal,
    script: &str,
) -> Vec<(QueueManager, Option<DefinitionKey>)> {
    let script = script.replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')");
    let state = |command| {
        let action = parse(command).unwrap().action().unwrap();
        definitions.apply(action.clone()).ok()?;
        Some((definitions.queue_manager().clone(), action.key()))
    };
    script.split(';').filter_map(state).collect()
}

/// Who can get from which local queue.
pub(super) fn reachable(objects: &QueueManager) -> BTreeSet<(String, QueueName)> {
    let mut found = BTreeSet::new();
    for (name, channel) in objects
        .channels
        .iter()
        .filter(|(it, _)| it.as_str().len() == 1)
    {
        let fixed = channel.setting("MCAUSER").unwrap();
        for (address, caller) in [
            ("10.0.0.1", "bob"),
            ("10.0.0.2", "bob"),
            ("11.0.0.1", "eve"),
        ] {
            let applicant = Applicant {
                channel: name.as_str(),
                address: address.parse().unwrap(),
                certificate: None,
                issuer: None,
                identity: Identity::Client(caller),
            };
            let Ok(admission) = admit(objects, &applicant) else {
                continue;
            };
            let user = admission
                .user
                .or(fixed.as_str().filter(|it| !it.is_empty()))
                .unwrap_or(caller);
            let user = User {
                name: user.to_owned(),
                ..User::default()
            };
            for queue in objects
                .queues
                .keys()
                .filter(|it| !it.as_str().starts_with("SYSTEM."))
            {
                let may_get = !records_decide(objects)
                    || rights(objects, &user, AuthorityObject::Queue, queue.as_str())
                        .contains(&Authority::Get);
                if may_get
                    && check_user(objects, name.as_str(), &user.name, false).is_ok()
                    && let Ok((local, _)) = objects.resolve_for_input(queue)
                {
                    found.insert((address.to_owned(), local.base.name.clone()));
                }
            }
        }
    }
    found
}

#[test]
fn an_accepted_state_gives_only_the_access_from_before_or_after() {
    let (all, mut base) = (Vec::from_iter(COMMANDS.lines()), Rehearsal::new());
    run(&mut base, BASE);
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let (mut accepted, mut exposing) = (0, 0);
    for _ in 0..100 {
        let [earlier, script] = [6, 4].map(|count| {
            Vec::from_iter((0..count).map(|_| all[random.next_u32() as usize % all.len()]))
                .join(";")
        });
        let mut definitions = base.clone();
        run(&mut definitions, &earlier);
        let before = definitions.queue_manager().clone();
        let states = run(&mut definitions, &script);
        let after = definitions.queue_manager();
        assert_eq!(
            InterimAccess::new(after, after).check(after, &[]),
            Ok(()),
            "{earlier}\n{script}"
        );
        let meant = &reachable(&before) | &reachable(after);
        assert!(
            opens_anything(&before, after) || meant == reachable(&before),
            "{earlier}\n{script}"
        );
        let mut access = InterimAccess::new(&before, after);
        for (state, key) in &states {
            let is_accepted = access.check(state, key.as_slice()).is_ok();
            let afresh = InterimAccess::new(&before, after).check(state, &[]);
            assert_eq!(is_accepted, afresh.is_ok(), "{earlier}\n{script}");
            let is_safe = reachable(state).is_subset(&meant);
            assert!(is_safe || !is_accepted, "{earlier}\n{script}");
            if !is_accepted {
                exposing += usize::from(!is_safe);
                break;
            }
            accepted += 1;
        }
    }
    assert!(accepted > 150 && exposing > 2, "{accepted} {exposing}");
}

#[test]
fn usual_orders_are_accepted() {
    for script in [
        "DEFINE QLOCAL(NEW);DELETE QLOCAL(PAY.EU);DEFINE QALIAS(PAY.EU) TARGET(NEW);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(PUT)",
        "SET AUTHREC PROFILE('PAY.*') # AUTHADD(NONE);SET AUTHREC PROFILE('**') # AUTHADD(GET)",
        "DEFINE CHANNEL(TMP) CHLTYPE(SDR) CONNAME('a') XMITQ(PAY.EU);DELETE CHANNEL(TMP)",
        "DEFINE QLOCAL(NEW);ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')",
        "SET CHLAUTH(*) TYPE(BLOCKADDR) ADDRLIST('11.*');ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')",
        "SET CHLAUTH(B) TYPE(BLOCKUSER) USERLIST('bob');DEFINE CHANNEL(B) CHLTYPE(SVRCONN);SET AUTHREC PROFILE(IN) # AUTHADD(GET)",
    ] {
        let mut definitions = Rehearsal::new();
        let (before, _) = run(&mut definitions, BASE).pop().unwrap();
        let states = run(&mut definitions, script);
        assert_eq!(states.len(), script.split(';').count(), "{script}");
        let mut access = InterimAccess::new(&before, definitions.queue_manager());
        for (state, key) in states {
            assert_eq!(access.check(&state, key.as_slice()), Ok(()), "{script}");
        }
    }
}

#[test]
fn revocations_open_nothing() {
    let mut definitions = Rehearsal::new();
    let earlier = format!("{BASE};SET CHLAUTH(A) TYPE(USERMAP) CLNTUSER('eve') MCAUSER('shop')");
    let (before, _) = run(&mut definitions, &earlier).pop().unwrap();
    let script = "SET CHLAUTH(*) TYPE(BLOCKUSER) USERLIST('eve');ALTER QLOCAL(PAY.EU) GET(DISABLED);\
        SET CHLAUTH(A) TYPE(USERMAP) CLNTUSER('eve') USERSRC(NOACCESS) ACTION(REPLACE);ALTER CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a');\
        SET CHLAUTH(A) TYPE(USERMAP) CLNTUSER('eve') ACTION(REMOVE)";
    let states = run(&mut definitions, script).into_iter();
    assert_eq!(
        Vec::from_iter(states.map(|(it, _)| opens_anything(&before, &it))),
        [false, false, false, false, true]
    );
}

#[test]
fn regression_each_partner_and_route_counts() {
    let rule = |user, rest| format!("SET CHLAUTH(A) TYPE(USERMAP) CLNTUSER('{user}') {rest}");
    let (admit, block) = ("MCAUSER('shop')", "USERSRC(NOACCESS)");
    let mut before = Rehearsal::new();
    run(
        &mut before,
        &[
            BASE.to_owned(),
            rule("a", admit),
            rule("b", block),
            rule("c", block),
        ]
        .join(";"),
    );
    for (command, opens) in [
        (rule("d", block), false),
        (rule("d", admit), true),
        (rule("b", "ACTION(REMOVE)"), true),
        ("ALTER QMGR DEADQ(PAY.EU)".to_owned(), true),
        ("ALTER QMGR CHLAUTH(DISABLED)".to_owned(), true),
    ] {
        let (after, _) = run(&mut before.clone(), &command).pop().unwrap();
        assert_eq!(
            opens_anything(before.queue_manager(), &after),
            opens,
            "{command}"
        );
    }
}

#[test]
fn regression_policies_and_the_records_of_the_rest_api_restrict_too() {
    for restriction in [
        "SET POLICY(PAY.EU) SIGNALG(SHA256)",
        "SET CHLAUTH(SYSTEM.REST) TYPE(BLOCKUSER) USERLIST('eve')",
    ] {
        let mut definitions = Rehearsal::new();
        let (before, _) = run(&mut definitions, BASE).pop().unwrap();
        let states = run(
            &mut definitions,
            &format!("SET AUTHREC PROFILE('**') # AUTHADD(GET);{restriction}"),
        );
        let (granted, after) = (&states[0].0, &states[1].0);
        assert!(
            InterimAccess::new(&before, after)
                .check(granted, &[])
                .is_err(),
            "{restriction}"
        );
        assert!(opens_anything(after, granted), "{restriction}");
    }
}

#[test]
fn regression_a_queue_is_restricted_before_messages_are_redirected_to_it() {
    let mut base = Rehearsal::new();
    let earlier = "DEFINE QLOCAL(OPEN);DEFINE QALIAS(SAME) TARGET(OPEN);DEFINE SUB(S) TOPICSTR('s') DEST(PAY.EU);\
        DEFINE QREMOTE(R) RNAME(R) RQMNAME(FAR);SET AUTHREC PROFILE(OPEN) # AUTHADD(GET)";
    run(&mut base, &format!("{BASE};{earlier}"));
    for (command, is_safe) in [
        ("ALTER QALIAS(IN) TARGQ(OPEN)", false),
        ("ALTER SUB(S) DEST(OPEN)", false),
        ("DEFINE SUB(NEW) TOPICSTR('s') DEST(OPEN)", false),
        ("ALTER QMGR DEADQ(OPEN)", false),
        ("DEFINE QALIAS(NEW) TARGET(OPEN)", false),
        ("ALTER QLOCAL(PAY.EU) BOQNAME(OPEN)", false),
        ("ALTER QREMOTE(R) XMITQ(OPEN)", false),
        ("DEFINE QALIAS(IN) LIKE(SAME) REPLACE", false),
        ("ALTER QREMOTE(R) RNAME(OPEN) RQMNAME(QM)", false),
        ("ALTER QREMOTE(R) RNAME(OPEN)", true),
        ("ALTER QREMOTE(R) RQMNAME(OPEN)", false),
        ("DEFINE QALIAS('new-in') TARGET(OPEN)", false),
        ("DEFINE QALIAS(SAME) TARGET(OPEN) REPLACE", true),
    ] {
        let states = run(
            &mut base.clone(),
            &format!("{command};DELETE AUTHREC PROFILE(OPEN) #"),
        );
        let mut access = InterimAccess::new(base.queue_manager(), &states[1].0);
        assert_eq!(
            access.check(&states[0].0, states[0].1.as_slice()).is_ok(),
            is_safe,
            "{command}"
        );
    }
}

#[test]
fn regression_a_queue_needs_its_closing_record_until_it_is_deleted() {
    let mut definitions = Rehearsal::new();
    let earlier = format!(
        "{BASE};SET AUTHREC PROFILE('**') # AUTHADD(GET);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(NONE)"
    );
    let (before, _) = run(&mut definitions, &earlier).pop().unwrap();
    let states = run(
        &mut definitions,
        "DELETE AUTHREC PROFILE(PAY.EU) #;DELETE QLOCAL(PAY.EU) AUTHREC(NO)",
    );
    assert_eq!(
        InterimAccess::new(&before, &states[1].0).check(&states[0].0, &[]),
        Err("PRINCIPAL(eve) has GET on QUEUE(PAY.EU)".to_owned())
    );
}
