//! Who may do what: records, a user, an object and an operation, with what is allowed or the words of the refusal.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_objects::{
    Action, Attributes, Authority, AuthorityChange, AuthorityObject, AuthorityProfile, Command,
    Definitions, Entity, ObjectKind, QUEUE_MANAGER_PROFILE, QueueManager,
};
use ferrymq_types::{
    AttributeValue, InternalProperty, MessageDescriptor, Properties, QueueManagerId,
    QueueManagerName, QueueName, Timestamp,
};

use crate::{IndirectRoutes, Putter, User, check, opened, records_decide, rights};

/// A queue manager that commands were run on.
pub(super) struct Bench {
    definitions: Definitions,
    commands: u64,
}

impl Bench {
    pub(super) fn new() -> Self {
        let mut bench = Self {
            definitions: Definitions::new(),
            commands: 0,
        };
        bench.definitions.command_version = Command::VERSION;
        let id = QueueManagerId::new([1; 16]);
        bench.run(Action::CreateQueueManager { id, node: 1 });
        bench
    }

    fn run(&mut self, action: Action) {
        self.commands += 1;
        let mut request = [0; 16];
        request[..8].copy_from_slice(&self.commands.to_be_bytes());
        let command = Command::new(
            QueueManagerName::new("QM1").unwrap(),
            Timestamp::ZERO,
            request,
            None,
            action,
        );
        self.definitions.apply(self.commands, &command).unwrap();
    }

    /// `SET AUTHREC`, as `QUEUE ORDERS.* PRINCIPAL(app) GET,PUT`.
    pub(super) fn record(&mut self, text: &str) {
        let mut words = text.split(' ');
        let mut next = || words.next().unwrap();
        let object = AuthorityObject::from_type_word(next()).unwrap();
        let profile = AuthorityProfile::new(object, next()).unwrap();
        let (of_type, name) = next().trim_end_matches(')').split_once('(').unwrap();
        let authorities = next().split(',').map(|w| object.authorities(w).unwrap());
        self.run(Action::ChangeAuthorities {
            profile,
            entities: vec![Entity::new(of_type, name).unwrap()],
            change: AuthorityChange::Set {
                add: authorities.flatten().collect(),
                remove: BTreeSet::new(),
            },
        });
    }

    pub(super) fn define(
        &mut self,
        kind: ObjectKind,
        name: &str,
        given: &[(&'static str, AttributeValue)],
    ) {
        self.run(Action::Define {
            kind,
            name: name.to_owned(),
            attributes: given
                .iter()
                .map(|(k, v)| (*k, v.clone()))
                .collect::<Attributes>(),
            like: None,
            replace: false,
        });
    }

    pub(super) fn objects(&self) -> &Arc<QueueManager> {
        self.definitions.queue_managers.values().next().unwrap()
    }
}

/// A user with groups behind it: `app Applications,Payments`.
pub(super) fn user(text: &str) -> User {
    let (name, groups) = text.split_once(' ').unwrap_or((text, ""));
    let groups = groups.split(',').filter(|g| !g.is_empty());
    User {
        name: name.to_owned(),
        groups: groups.map(str::to_owned).collect(),
        administrator: name == "admin",
    }
}

#[test]
fn a_message_keeps_the_groups_that_count_and_no_name_passes_for_another() {
    let mut bench = Bench::new();
    bench.record("QUEUE PAY GROUP(Payments) PUT");
    bench.record("QUEUE PAY PRINCIPAL(app) PUT");
    let many = Vec::from_iter((0..200).map(|n| format!("Directory-group-{n}"))).join(",");
    for n in 0..100 {
        bench.record(&format!("QUEUE OTHER GROUP(Directory-group-{n}) PUT"));
    }
    let long = "x".repeat(300);
    let users = [
        ("admin".to_owned(), true),
        ("app".to_owned(), true),
        ("app2".to_owned(), false),
        (format!("app{long} Others"), false),
        (format!("{long} app"), false),
        (format!("{long} Payments"), true),
        (format!("other {many}"), false),
        (format!("other {many},Payments"), true),
        (
            "other Others\u{8}Payments,Others\0Payments".to_owned(),
            false,
        ),
    ];
    for (text, may_put) in users {
        let mut properties = Properties::NONE;
        Putter::new([&**bench.objects()], &user(&text)).record_in(&mut properties);
        assert!(properties.internal(InternalProperty::Putter).unwrap().len() <= 4096);
        let putter = Putter::recorded(&properties).unwrap();
        assert_eq!(may_reach(&bench, &putter, "PAY"), may_put, "{text}");
    }
}

fn may_reach(bench: &Bench, putter: &Putter, queue: &str) -> bool {
    let routes = IndirectRoutes::new(Arc::new(QueueManager::clone(bench.objects())));
    let name = (&QueueName::new(queue).unwrap(), None);
    putter.may_reach(bench.objects(), &routes, name)
}

#[test]
fn regression_a_presumed_putter_has_its_own_authority_and_that_of_every_application() {
    let open = "QUEUE ** GROUP(Others) PUT";
    let cases: [(&[&str], &str, bool); 10] = [
        (&[], "app", false),
        (&[open], "app", true),
        (&[open, "QMGR self GROUP(nobody) CONNECT"], "app", true),
        // Its group may be the one that has lost the pattern.
        (&[open, "QMGR self GROUP(Former) CONNECT"], "app", false),
        (&[open, "QMGR self PRINCIPAL(app) CONNECT"], "app", false),
        (&[open, "QMGR self PRINCIPAL(app2) CONNECT"], "app", true),
        (
            &[open, "QMGR self PRINCIPAL(payments-service) CONNECT"],
            "payments-ser",
            false,
        ),
        (
            &["QMGR self GROUP(Only) CONNECT", "QUEUE PAY GROUP(Only) PUT"],
            "app",
            true,
        ),
        (&["QUEUE PAY PRINCIPAL(app) PUT"], "app", true),
        (
            &["QUEUE PAY PRINCIPAL(payments-ser) PUT"],
            "payments-ser",
            false,
        ),
    ];
    for (records, user_identifier, may_put) in cases {
        let mut bench = Bench::new();
        records.iter().for_each(|it| bench.record(it));
        let descriptor = MessageDescriptor {
            user_identifier: user_identifier.into(),
            ..MessageDescriptor::default()
        };
        let found = may_reach(&bench, &Putter::of(&descriptor), "PAY");
        assert_eq!(found, may_put, "{records:?} {user_identifier}");
    }
}

#[test]
fn a_copy_has_its_subscribers_authority_and_its_reports_the_publishers() {
    let mut bench = Bench::new();
    bench.record("QUEUE MINE PRINCIPAL(reader) PUT");
    let putter = |name| Putter::new([&**bench.objects()], &user(name));
    for publisher in [Putter::presumed(""), putter("writer")] {
        let mut descriptor = MessageDescriptor::default();
        if publisher != Putter::presumed("") {
            publisher.record_in(&mut descriptor.properties);
        }
        // The second subscriber gets a copy that was published again.
        for (subscriber, may_put) in [("other", false), ("reader", true)] {
            putter(subscriber).record_as_chooser(&mut descriptor);
            let of_copy = Putter::of(&descriptor);
            assert_eq!(may_reach(&bench, &of_copy, "MINE"), may_put);
            assert_eq!(of_copy.for_reports(), publisher);
        }
    }
}

#[test]
fn records_decide_as_the_table_says() {
    let records = [
        "QMGR self PRINCIPAL(app) CONNECT,INQ",
        "QMGR self GROUP(Applications) CONNECT",
        "QUEUE ORDERS.** PRINCIPAL(app) PUT,INQ",
        "QUEUE ORDERS.EU PRINCIPAL(app) GET",
        "QUEUE ORDERS.* GROUP(Readers) GET,BROWSE",
        "QUEUE ORDERS.EU.? GROUP(Readers) BROWSE",
        "QUEUE PUBLIC GROUP(nobody) PUT",
        "QUEUE @class PRINCIPAL(ops) CRT",
        "QUEUE ** PRINCIPAL(ops) ALLADM",
        "QUEUE LOCKED PRINCIPAL(ops) NONE",
        "CHANNEL TO.* PRINCIPAL(ops) CTRL",
        "TOPIC NEWS.* PRINCIPAL(app) PUB",
        "RQMNAME QM2 PRINCIPAL(app) PUT",
    ];
    let mut bench = Bench::new();
    records.iter().for_each(|r| bench.record(r));
    let none = "no record applies";
    let table = [
        ("app", "QMGR", QUEUE_MANAGER_PROFILE, "CONNECT", ""),
        (
            "app",
            "QMGR",
            QUEUE_MANAGER_PROFILE,
            "SETALL",
            "no SETALL for QMGR 'self': PRINCIPAL(app) PROFILE(self): CONNECT,INQ",
        ),
        ("other", "QMGR", QUEUE_MANAGER_PROFILE, "CONNECT", none),
        (
            "other Applications",
            "QMGR",
            QUEUE_MANAGER_PROFILE,
            "CONNECT",
            "",
        ),
        // `**` goes on over points.
        ("app", "QUEUE", "ORDERS.EU.WEST", "PUT", ""),
        (
            "app",
            "QUEUE",
            "ORDERS.EU.WEST",
            "PUT,GET",
            "user 'app' has no GET for QUEUE 'ORDERS.EU.WEST': PRINCIPAL(app) PROFILE(ORDERS.**): INQ,PUT",
        ),
        // Of one user the most specific profile alone counts.
        ("app", "QUEUE", "ORDERS.EU", "GET", ""),
        (
            "app",
            "QUEUE",
            "ORDERS.EU",
            "PUT",
            "PRINCIPAL(app) PROFILE(ORDERS.EU): GET",
        ),
        // What a user and its groups have adds up.
        ("app Readers", "QUEUE", "ORDERS.US", "PUT,GET,BROWSE", ""),
        ("app Readers", "QUEUE", "ORDERS.EU.X", "PUT,BROWSE", ""),
        (
            "app Readers",
            "QUEUE",
            "ORDERS.EU.X",
            "GET",
            "GROUP(Readers) PROFILE(ORDERS.EU.?): BROWSE",
        ),
        // `*` ends at a point.
        ("x Readers", "QUEUE", "ORDERS.EU.WEST", "GET", none),
        // The case of names counts.
        ("APP", "QUEUE", "ORDERS.EU", "GET", none),
        ("app readers", "QUEUE", "ORDERS.US", "GET", "PRINCIPAL(app)"),
        // A group is no user of the same name.
        ("Readers", "QUEUE", "ORDERS.US", "GET", none),
        ("anybody", "QUEUE", "PUBLIC", "PUT", ""),
        (
            "anybody",
            "QUEUE",
            "PUBLIC",
            "GET",
            "GROUP(nobody) PROFILE(PUBLIC): PUT",
        ),
        ("ops", "QUEUE", "ANY", "CLR,DLT,CHG,DSP", ""),
        (
            "ops",
            "QUEUE",
            "LOCKED",
            "DSP",
            "PRINCIPAL(ops) PROFILE(LOCKED): NONE",
        ),
        // The right to define is for the kind of object, and not covered by a pattern of names.
        ("ops", "QUEUE", "@class", "CRT", ""),
        ("ops", "QUEUE", "@class", "DSP", "PROFILE(@class): CRT"),
        ("app", "QUEUE", "@class", "CRT", none),
        ("ops", "CHANNEL", "TO.QM2", "CTRL", ""),
        (
            "ops",
            "CHANNEL",
            "TO.QM2",
            "CTRLX",
            "has no CTRLX for CHANNEL 'TO.QM2'",
        ),
        // Topics are asked for like everything else.
        ("app", "TOPIC", "NEWS.TODAY", "PUB", ""),
        ("app", "TOPIC", "NEWS.TODAY", "SUB", "has no SUB"),
        ("admin", "QUEUE", "LOCKED", "PUT,GET", ""),
        ("", "QUEUE", "ORDERS.EU", "GET", none),
    ];
    for (who, object, name, wanted, expected) in table {
        let object = AuthorityObject::from_type_word(object).unwrap();
        let wanted: BTreeSet<Authority> = wanted
            .split(',')
            .map(|w| Authority::from_type_word(w).unwrap())
            .collect();
        let names = [(object, name.to_owned())];
        let refused = check(bench.objects(), &user(who), &names, &wanted).err();
        let refused = refused.map(|r| r.to_string()).unwrap_or_default();
        let case = format!("{who} {name} {wanted:?}: {refused}");
        assert_eq!(refused.is_empty(), expected.is_empty(), "{case}");
        assert!(refused.contains(expected), "{case}");
    }
}

#[test]
fn the_first_record_makes_records_decide_and_the_last_one_does_not_end_it() {
    let mut bench = Bench::new();
    assert!(!records_decide(bench.objects()));
    let record = "QUEUE A PRINCIPAL(app) GET";
    bench.record(record);
    assert!(records_decide(bench.objects()));
    bench.run(Action::ChangeAuthorities {
        profile: AuthorityProfile::new(AuthorityObject::Queue, "A").unwrap(),
        entities: vec![Entity::Principal("app".to_owned())],
        change: AuthorityChange::Delete,
    });
    assert!(bench.objects().authorities.is_empty() && records_decide(bench.objects()));
    let off = [("AUTHREC", AttributeValue::Word("DISABLED".to_owned()))];
    let attributes = off.into_iter().collect();
    bench.run(Action::AlterQueueManager { attributes });
    bench.record(record);
    assert!(!records_decide(bench.objects()));
}

#[test]
fn a_queue_is_looked_up_by_the_name_that_was_opened() {
    let t = AttributeValue::text;
    let mut bench = Bench::new();
    let transmission = [("USAGE", AttributeValue::Word("XMITQ".to_owned()))];
    bench.define(ObjectKind::LocalQueue, "LOCAL", &[]);
    bench.define(ObjectKind::LocalQueue, "QM2", &transmission);
    bench.define(ObjectKind::LocalQueue, "OUT", &transmission);
    bench.define(ObjectKind::AliasQueue, "ALIAS", &[("TARGET", t("LOCAL"))]);
    let remote = [("RNAME", t("FAR")), ("RQMNAME", t("QM2"))];
    bench.define(ObjectKind::RemoteQueue, "REMOTE", &remote);
    let elsewhere = [("RQMNAME", t("QM3")), ("XMITQ", t("OUT"))];
    bench.define(ObjectKind::RemoteQueue, "SITE", &elsewhere);
    bench.define(ObjectKind::RemoteQueue, "ME", &[("RQMNAME", t("QM1"))]);
    let table = [
        ("LOCAL", "", "QUEUE LOCAL"),
        ("LOCAL", "QM1", "QUEUE LOCAL"),
        ("ALIAS", "", "QUEUE ALIAS"),
        ("REMOTE", "", "QUEUE REMOTE"),
        ("NOT.THERE", "", "QUEUE NOT.THERE"),
        ("FAR", "QM2", "RQMNAME QM2, QUEUE QM2"),
        ("FAR", "SITE", "RQMNAME SITE, QUEUE OUT"),
        // Another name for this queue manager opens nothing more.
        ("LOCAL", "ME", "QUEUE LOCAL"),
        ("ALIAS", "ME", "QUEUE ALIAS"),
        ("FAR", "QM9", "RQMNAME QM9"),
    ];
    for (queue, queue_manager, expected) in table {
        let queue = QueueName::new(queue).unwrap();
        let queue_manager = QueueManagerName::new(queue_manager).ok();
        let found = opened(bench.objects(), &queue, queue_manager.as_ref());
        let found = found.iter().map(|(o, n)| format!("{} {n}", o.type_word()));
        assert_eq!(found.collect::<Vec<_>>().join(", "), expected);
    }
}

#[test]
fn thousands_of_records_are_looked_through_at_once() {
    let mut bench = Bench::new();
    for n in 0..3_000 {
        bench.record(&format!("QUEUE Q.{n}.* PRINCIPAL(app) GET"));
    }
    let found = rights(
        bench.objects(),
        &user("app"),
        AuthorityObject::Queue,
        "Q.2999.A",
    );
    assert_eq!(found, BTreeSet::from([Authority::Get]));
}

/// What `app` may do with a queue, under records such as `PAY.** GET`.
fn allowed(records: &[&str], queue: &str) -> String {
    let mut bench = Bench::new();
    for record in records {
        let record = record.replace(' ', " PRINCIPAL(app) ");
        bench.record(&format!("QUEUE {record}"));
    }
    let found = rights(bench.objects(), &user("app"), AuthorityObject::Queue, queue);
    Vec::from_iter(found.iter().map(|it| it.type_word())).join(",")
}

#[test]
fn regression_a_double_asterisk_without_a_qualifier_restricts_and_grants_nothing() {
    for (records, queue, expected) in [
        (&["** GET,PUT", "PAY.** NONE"][..], "PAY", ""),
        (&["** GET,PUT", "PAY.** PUT,INQ"], "PAY", "PUT"),
        (&["** GET,PUT", "PAY.** PUT,INQ"], "PAY.EU", "INQ,PUT"),
        (&["** GET", "PAY.** NONE"], "PAYROLL", "GET"),
        (&["** GET", "**.PAY NONE"], "PAY", ""),
        (&["** GET", "A.**.P* NONE"], "A.PAY", ""),
        (&["PAY* GET", "PAY.** NONE"], "PAY", ""),
        (&["PAY.** GET"], "PAY", ""),
        (&["** NONE", "PAY.** GET"], "PAY", ""),
        // A more specific profile overrules it.
        (&["PAY GET", "PAY.** NONE"], "PAY", "GET"),
        (&["P* GET", "**.PAY NONE"], "PAY", "GET"),
        (&["A.* GET", "A.*.** NONE"], "A.B", "GET"),
        (&["** GET", "**.PAY NONE", "PAY.** GET"], "PAY", "GET"),
    ] {
        assert_eq!(allowed(records, queue), expected, "{records:?} {queue}");
    }
}

#[test]
fn regression_both_names_of_an_adapted_queue_are_restricted_without_a_qualifier() {
    for name in ["pay-slips", "hr.pay-slips", &"long-name.".repeat(6)[..59]] {
        let adapted = QueueName::new(name).unwrap().mq_name().to_owned();
        for profile in [format!("{name}.**"), format!("**.{name}")] {
            let (closed, open) = (format!("{profile} NONE"), format!("{profile} GET"));
            for queue in [name, &adapted] {
                let exact = format!("{name} PUT");
                assert_eq!(allowed(&["** GET", &closed], queue), "", "{closed} {queue}");
                assert_eq!(allowed(&[&open], queue), "", "{open} {queue}");
                assert_eq!(allowed(&["** GET", &closed, &exact], queue), "PUT");
            }
        }
    }
}

#[test]
fn the_refusal_names_a_grant_that_does_not_reach_the_shorter_name() {
    let mut bench = Bench::new();
    bench.record("QUEUE PAY.** GROUP(Apps) GET");
    let refusal = |who, wanted| {
        let names = [(AuthorityObject::Queue, "PAY".to_owned())];
        let refused = check(bench.objects(), &user(who), &names, &[wanted].into());
        refused.unwrap_err().records
    };
    assert_eq!(
        refusal("app Apps", Authority::Get),
        [
            "PROFILE(PAY.**) grants access only to names that have a part in the place of **. To open this one, set a record with PROFILE('PAY')"
        ]
    );
    assert_eq!(refusal("app Apps", Authority::Put), [""; 0]);
    assert_eq!(refusal("app", Authority::Get), [""; 0]);
}

#[test]
fn a_lookup_finds_every_profile_that_covers_a_name() {
    let words = |parts: &[&str]| {
        let mut all = vec![String::new()];
        for _ in 0..4 {
            let longer = all
                .iter()
                .flat_map(|it| parts.iter().map(move |end| format!("{it}{end}")));
            all = Vec::from_iter(BTreeSet::from_iter(longer.chain(all.clone())));
        }
        all.split_off(1)
    };
    let mut bench = Bench::new();
    for profile in words(&["A", "B", ".", "*", "**", "?"]) {
        bench.record(&format!("QUEUE {profile} GROUP(g) PUT"));
    }
    bench.record("TOPIC ** GROUP(g) PUB");
    let (objects, kind) = (bench.objects(), AuthorityObject::Queue);
    for name in words(&["A", "B", "."]) {
        let covers = |it: &&AuthorityProfile| it.covers(&name);
        let found = objects.profiles_for(kind, &name).into_iter().map(|it| it.0);
        let all = objects.authorities.keys().filter(|it| it.object() == kind);
        assert!(found.filter(covers).eq(all.filter(covers)), "{name}");
    }
}

#[test]
fn a_lookup_reads_no_profile_of_another_team() {
    let mut bench = Bench::new();
    bench.record("QUEUE ** GROUP(ops) DSP");
    for team in 0..1000 {
        bench.record(&format!("QUEUE APP{team}.** GROUP(team{team}) PUT"));
        bench.record(&format!("QUEUE APP{team}.IN GROUP(ops) GET"));
    }
    let read = bench
        .objects()
        .profiles_for(AuthorityObject::Queue, "APP7.IN");
    let read = Vec::from_iter(read.iter().map(|it| it.0.as_str()));
    assert_eq!(read, ["**", "APP7.**", "APP7.IN"]);
}
