//! Redelivery policies: what several say together, and which are refused.

use ferrymq_deadletter::Backoff;
use ferrymq_types::{AttributeValue, QueueManagerId, QueueManagerName, Timestamp};

use crate::{
    Action, Applied, Attributes, BUILT_IN, Command, CommandError, Definitions, DeleteKind,
    DeliveryOrder, ExpiryAction, ObjectKind, RedeliveryPattern, RedeliveryPolicy, Usage,
    effective_redelivery, redelivery_of,
};

struct World {
    definitions: Definitions,
    index: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            definitions: Definitions::new(),
            index: 0,
        };
        let create = Action::CreateQueueManager {
            id: QueueManagerId::new([1; 16]),
            node: 1,
        };
        world.run(create).unwrap();
        world
    }

    fn run(&mut self, action: Action) -> Result<Applied, CommandError> {
        self.index += 1;
        let mut request = [0; 16];
        request[8..].copy_from_slice(&self.index.to_be_bytes());
        let command = Command::new(
            QueueManagerName::new("QM1").unwrap(),
            Timestamp::from_millis(self.index),
            request,
            None,
            action,
        );
        self.definitions.apply(self.index, &command)
    }

    fn define(
        &mut self,
        kind: ObjectKind,
        name: &str,
        given: &[(&str, AttributeValue)],
    ) -> Result<Applied, CommandError> {
        self.run(Action::Define {
            kind,
            name: name.to_owned(),
            attributes: given
                .iter()
                .map(|(k, v)| (*k, v.clone()))
                .collect::<Attributes>(),
            like: None,
            replace: true,
        })
    }

    fn policy(
        &mut self,
        pattern: &str,
        given: &[(&str, AttributeValue)],
    ) -> Result<Applied, CommandError> {
        self.define(ObjectKind::Redelivery, pattern, given)
    }

    fn refused(&mut self, pattern: &str, given: &[(&str, AttributeValue)]) -> String {
        let before = self.definitions.queue_managers.clone();
        let Err(CommandError::Redelivery { why, .. }) = self.policy(pattern, given) else {
            panic!("not refused");
        };
        assert_eq!(self.definitions.queue_managers, before);
        why
    }

    fn of(&self, name: &str, usage: Usage) -> Option<crate::Redelivery> {
        let qmgr = self.definitions.queue_managers.values().next().unwrap();
        redelivery_of(name, usage, qmgr.redelivery.values())
    }
}

fn n(number: u64) -> AttributeValue {
    AttributeValue::Number(number)
}

fn w(word: &str) -> AttributeValue {
    AttributeValue::Word(word.to_owned())
}

fn t(text: &str) -> AttributeValue {
    AttributeValue::text(text)
}

#[test]
fn without_a_policy_there_is_none_and_a_blank_one_changes_nothing() {
    let mut world = World::new();
    assert_eq!(world.of("ORDERS", Usage::Normal), None);
    world.policy(">", &[]).unwrap();
    let of = world.of("ORDERS", Usage::Normal).unwrap();
    assert_eq!(of.max_failures, None);
    assert!(!of.schedule.delays());
    assert_eq!(
        (of.order, of.dead_letter_queue),
        (DeliveryOrder::Relaxed, None)
    );
    assert_eq!(of.expiry_action, ExpiryAction::Discard);
    assert!(of.dead_letter_non_persistent);
}

/// Two queues whose dead-letter queue would be the same one, though each is to have its own: the second is refused, also where the policies
/// were there before both.
#[test]
fn a_new_queue_does_not_share_what_another_one_has_for_itself() {
    let mut world = World::new();
    let own = |prefix| [("DLQMODE", w("INDIVIDUAL")), ("DLQPREFIX", t(prefix))];
    world.policy("A.>", &own("D.")).unwrap();
    world.policy("B.>", &own("D.A.")).unwrap();
    let shared = [("DLQMODE", w("SHARED")), ("DLQNAME", t("D.A.C"))];
    world.policy("C.>", &shared).unwrap();
    let define = |world: &mut World, name| world.define(ObjectKind::LocalQueue, name, &[]);
    for name in ["A.B.1", "C.1", "C.2", "A.D"] {
        define(&mut world, name).unwrap();
    }
    // Nodes of an older release would take it.
    define(&mut world, "B.1").unwrap();
    world.definitions.command_version = Command::VERSION;
    define(&mut world, "B.1").expect("it was there");
    for name in ["B.D", "A.B.2"] {
        define(&mut world, name).unwrap();
    }
    for (name, expected) in [
        (
            "B.2",
            "queues A.B.2 and B.2 would share the dead-letter queue D.A.B.2",
        ),
        (
            "A.C",
            "queues C.1 and A.C would share the dead-letter queue D.A.C",
        ),
    ] {
        let refused = define(&mut world, name).unwrap_err().message().text;
        assert!(refused.contains(expected), "{refused}");
    }
    let qmgr = world.definitions.queue_managers.values().next().unwrap();
    let fails_to = |name| {
        let name = ferrymq_types::QueueName::new(name).unwrap();
        qmgr.fails_to(&name).map(ToString::to_string)
    };
    assert_eq!(fails_to("D.A.B.2").as_deref(), Some("A.B.2"));
    assert_eq!(fails_to("D.A.C").as_deref(), Some("C.1"));
    assert_eq!(fails_to("D.A.B.3"), None);
    // One that is for something else only has the name.
    define(&mut world, "D.A.B.2").unwrap();
    let qmgr = world.definitions.queue_managers.values().next().unwrap();
    let taken = ferrymq_types::QueueName::new("D.A.B.2").unwrap();
    assert_eq!(qmgr.fails_to(&taken), None);
}

/// Acceptance check 8: the more specific policy gives one field, and the others still come from the general one.
#[test]
fn fields_are_merged_from_the_most_specific_pattern_on() {
    let mut world = World::new();
    let general = [
        ("MAXFAIL", n(6)),
        ("INITDELAY", n(1000)),
        ("REDELAY", n(1000)),
        ("BACKOFF", w("EXP")),
        ("MAXDELAY", n(60_000)),
        ("DLQMODE", w("INDIVIDUAL")),
    ];
    world.policy(">", &general).unwrap();
    world.policy("payments.>", &[("MAXFAIL", n(11))]).unwrap();
    let of = world.of("payments.settlement", Usage::Normal).unwrap();
    assert_eq!(of.max_failures, Some(11));
    assert_eq!(
        (of.schedule.initial, of.schedule.backoff),
        (1000, Backoff::Exponential)
    );
    assert_eq!(
        of.dead_letter_queue.as_deref(),
        Some("DLQ.payments.settlement")
    );

    let qmgr = world.definitions.queue_managers.values().next().unwrap();
    let fields = effective_redelivery(
        "payments.settlement",
        Usage::Normal,
        qmgr.redelivery.values(),
    );
    let fields = fields.unwrap();
    let from = |keyword: &str| {
        let (_, value, from) = fields.iter().find(|(k, ..)| *k == keyword).unwrap();
        (value.clone(), from.as_str())
    };
    assert_eq!(from("MAXFAIL"), (n(11), "payments.>"));
    assert_eq!(from("INITDELAY"), (n(1000), ">"));
    assert_eq!(from("JITTER"), (n(0), BUILT_IN));
    assert_eq!(from("MULT"), (t("2.0"), BUILT_IN));
}

#[test]
fn merge_no_takes_nothing_from_less_specific_patterns() {
    let mut world = World::new();
    world
        .policy(">", &[("DLQMODE", w("INDIVIDUAL")), ("MAXFAIL", n(3))])
        .unwrap();
    world
        .policy("A.>", &[("MAXFAIL", n(5)), ("MERGE", w("NO"))])
        .unwrap();
    world.policy("A.B", &[("JITTER", n(15))]).unwrap();
    let of = world.of("A.B", Usage::Normal).unwrap();
    assert_eq!(
        (of.max_failures, of.schedule.jitter, of.dead_letter_queue),
        (Some(5), 15, None)
    );
}

#[test]
fn g4_patterns_are_not_for_queues_that_keep_what_failed_unless_they_name_their_first_word() {
    let mut world = World::new();
    world.policy(">", &[("MAXFAIL", n(3))]).unwrap();
    for usage in [
        Usage::Backout,
        Usage::DeadLetter,
        Usage::Expiry,
        Usage::Poison,
    ] {
        assert_eq!(world.of("DLQ.ORDERS", usage), None);
    }
    assert!(world.of("DLQ.ORDERS", Usage::Normal).is_some());
    world.policy("DLQ.>", &[("MAXFAIL", n(2))]).unwrap();
    let of = world.of("DLQ.ORDERS", Usage::DeadLetter).unwrap();
    assert_eq!(of.max_failures, Some(2));
}

#[test]
fn policies_that_cannot_be_meant_are_refused_and_say_what_to_do() {
    let mut world = World::new();
    let cap = world.refused("A", &[("INITDELAY", n(5000)), ("MAXDELAY", n(1000))]);
    assert!(cap.contains("raise MAXDELAY"), "{cap}");
    let endless = world.refused("A", &[("MAXFAIL", w("INFINITE"))]);
    assert!(endless.contains("set INITDELAY or REDELAY"), "{endless}");
    let uncapped = [("MAXFAIL", w("INFINITE")), ("MAXDELAY", n(0))];
    assert!(world.refused("A", &uncapped).contains("in a tight loop"));
    let unnamed = world.refused("A", &[("DLQMODE", w("SHARED"))]);
    assert!(unnamed.contains("needs DLQNAME"), "{unnamed}");
    let own = world.refused("DLQ.>", &[("DLQMODE", w("INDIVIDUAL"))]);
    assert!(own.contains("would match the policy itself"), "{own}");
    let itself = [("DLQMODE", w("INDIVIDUAL")), ("DLQPREFIX", t(""))];
    assert!(
        world
            .refused("A", &itself)
            .contains("would match the policy itself")
    );
    // A number that no delivery has, in the table of the attribute.
    let zero = world.policy("A", &[("MAXFAIL", n(0))]);
    assert!(matches!(zero, Err(CommandError::Attribute(_))), "{zero:?}");
    let delay = [
        ("MAXFAIL", w("INFINITE")),
        ("INITDELAY", n(1)),
        ("REDELAY", n(1)),
    ];
    world.policy("A", &delay).unwrap();
}

#[test]
fn what_is_inherited_is_checked_with_what_inherits() {
    let mut world = World::new();
    world
        .policy(">", &[("INITDELAY", n(5000)), ("REDELAY", n(5000))])
        .unwrap();
    let cap = world.refused("A.>", &[("MAXDELAY", n(1000))]);
    assert!(cap.contains("MAXDELAY(1000)"), "{cap}");
    world.policy(">", &[("INITDELAY", n(100))]).unwrap();
    world.policy("A.>", &[("MAXDELAY", n(1000))]).unwrap();
    // The general policy may not be altered under it either.
    let cap = world.refused(">", &[("INITDELAY", n(5000))]);
    assert!(cap.contains("MAXDELAY(1000)"), "{cap}");
}

#[test]
fn a_policy_can_set_the_delays_of_dead_letter_and_expiry_queues() {
    let mut world = World::new();
    world.definitions.raise_version(Command::VERSION);
    let individual = [("DLQMODE", w("INDIVIDUAL")), ("EXPACT", w("EXPIRYQ"))];
    let delays = [("INITDELAY", n(300)), ("REDELAY", n(300))];
    world.policy("EXP.>", &delays).unwrap();
    world.policy(">", &individual).unwrap();
    world.policy("DLQ.>", &delays).unwrap();
    let shared = [("DLQMODE", w("SHARED")), ("DLQNAME", t("orders.dlq"))];
    world.policy("orders.>", &shared).unwrap();
    world.policy("orders.dlq", &delays).unwrap();
    let own = world.refused("A", &[("DLQPREFIX", t(""))]);
    assert!(own.contains("would match the policy itself"), "{own}");
}

#[test]
fn policies_that_lead_into_each_other_are_refused() {
    let mut world = World::new();
    let to = |name: &str| [("DLQMODE", w("SHARED")), ("DLQNAME", t(name))];
    world.policy("A.>", &to("B.DEAD")).unwrap();
    let back = world.refused("B.>", &to("A.DEAD"));
    assert!(back.contains("form a loop"), "{back}");
    world.policy("B.>", &to("C.DEAD")).unwrap();
}

#[test]
fn two_queues_never_share_a_dead_letter_queue_that_is_for_each_alone() {
    let mut world = World::new();
    world.define(ObjectKind::LocalQueue, "A.B", &[]).unwrap();
    world.define(ObjectKind::LocalQueue, "B", &[]).unwrap();
    world
        .policy(
            "A.>",
            &[("DLQMODE", w("INDIVIDUAL")), ("DLQPREFIX", t("D."))],
        )
        .unwrap();
    let shared = world.refused(
        "B",
        &[("DLQMODE", w("INDIVIDUAL")), ("DLQPREFIX", t("D.A."))],
    );
    assert!(
        shared.contains("would share the dead-letter queue D.A.B"),
        "{shared}"
    );
}

#[test]
fn a_queue_of_an_application_does_not_become_a_dead_letter_queue() {
    let mut world = World::new();
    world.define(ObjectKind::LocalQueue, "ORDERS", &[]).unwrap();
    world
        .define(ObjectKind::LocalQueue, "DLQ.ORDERS", &[])
        .unwrap();
    let taken = world.refused("ORDERS", &[("DLQMODE", w("INDIVIDUAL"))]);
    assert!(taken.contains("USAGE(DLQ)"), "{taken}");
    world
        .define(ObjectKind::LocalQueue, "DLQ.ORDERS", &[("USAGE", w("DLQ"))])
        .unwrap();
    world
        .policy("ORDERS", &[("DLQMODE", w("INDIVIDUAL"))])
        .unwrap();
}

#[test]
fn a_policy_goes_as_it_came() {
    let mut world = World::new();
    world.policy("A.#", &[("MAXFAIL", n(3))]).unwrap();
    assert!(world.of("A.B", Usage::Normal).is_some());
    let kind = DeleteKind::Kind(ObjectKind::Redelivery);
    let delete = |name: &str| Action::Delete {
        kind,
        name: name.to_owned(),
    };
    assert!(matches!(
        world.run(delete("B.>")),
        Err(CommandError::NotFound { .. })
    ));
    world.run(delete("A.>")).unwrap();
    assert_eq!(world.of("A.B", Usage::Normal), None);
    assert!(matches!(
        world.policy("A*", &[]),
        Err(CommandError::Name { .. })
    ));
}

#[test]
fn a_policy_comes_back_from_a_snapshot_whole() {
    let given = [
        ("BACKOFF", w("EXP")),
        ("BOEXEMPT", w("YES")),
        ("DESCR", t("orders")),
        ("DLQEXPIRY", n(60)),
        ("DLQMODE", w("SHARED")),
        ("DLQNAME", t("DEAD.ORDERS")),
        ("DLQPREFIX", t("D.")),
        ("DLQSUFFIX", t(".D")),
        ("EXPACT", w("EXPIRYQ")),
        ("EXPNAME", t("EXPIRED")),
        ("EXPPREFIX", t("E.")),
        ("EXPSUFFIX", t("")),
        ("INITDELAY", n(1)),
        ("JITTER", n(15)),
        ("MAXDELAY", n(86_400_000)),
        ("MAXFAIL", w("INFINITE")),
        ("MERGE", w("NO")),
        ("MULT", t("1.5")),
        ("NPDLQ", w("NO")),
        ("ORDER", w("STRICT")),
        ("REDELAY", n(7)),
    ];
    let settable = ObjectKind::Redelivery
        .attributes()
        .into_iter()
        .filter(|s| s.settable);
    assert_eq!(settable.count(), given.len());
    let mut world = World::new();
    world.definitions.command_version = Command::VERSION;
    world.policy("A.*.>", &given).unwrap();
    world.policy(">", &[]).unwrap();
    let qmgr = world.definitions.queue_managers.values().next().unwrap();
    for policy in qmgr.redelivery.values() {
        let stored = policy.to_attributes();
        assert_eq!(
            RedeliveryPolicy::from_attributes(&stored).as_ref(),
            Ok(policy)
        );
    }
    let pattern = RedeliveryPattern::new("A.*.>").unwrap();
    assert_eq!(qmgr.redelivery[&pattern].settings().len(), given.len());
    let blank = RedeliveryPattern::new(">").unwrap();
    let said: Vec<&str> = qmgr.redelivery[&blank]
        .displayed()
        .iter()
        .map(|(k, _)| *k)
        .collect();
    assert_eq!(said, ["ALTDATE", "ALTTIME", "DESCR", "MERGE"]);
}

/// What is left without a policy is checked as what a policy would leave is: else no later change would be taken.
#[test]
fn regression_a_policy_that_others_need_stays() {
    let mut world = World::new();
    world.policy(">", &[("MAXDELAY", n(3_600_000))]).unwrap();
    world.policy("A.>", &[("INITDELAY", n(600_000))]).unwrap();
    let delete = Action::Delete {
        kind: DeleteKind::Kind(ObjectKind::Redelivery),
        name: ">".to_owned(),
    };
    let Err(CommandError::Redelivery { pattern, why }) = world.run(delete.clone()) else {
        panic!("deleted");
    };
    assert_eq!(pattern, ">");
    assert!(
        why.contains("policy A.> would be invalid without it"),
        "{why}"
    );
    world.policy("A.>", &[("INITDELAY", n(1))]).unwrap();
    world.run(delete).unwrap();
}

/// A queue that was defined after a policy may make it wrong. That stands in the way of no other change.
#[test]
fn what_was_wrong_before_does_not_refuse_a_change() {
    let mut world = World::new();
    world.define(ObjectKind::LocalQueue, "A", &[]).unwrap();
    let own = [("DLQMODE", w("INDIVIDUAL"))];
    world.policy(">", &own).unwrap();
    world.define(ObjectKind::LocalQueue, "DLQ.A", &[]).unwrap();
    world.policy("B", &[("MAXFAIL", n(3))]).unwrap();
    world
        .policy(">", &[own[0].clone(), ("JITTER", n(15))])
        .unwrap();
    world.define(ObjectKind::LocalQueue, "X.A", &[]).unwrap();
    let new = world.refused("A", &[("DLQPREFIX", t("X."))]);
    assert!(new.starts_with("X.A, the dead-letter queue of A"), "{new}");
}

/// A policy is judged by what it gives to names that are its own, not by what a more specific one says of some of them.
#[test]
fn a_more_specific_policy_does_not_make_a_general_one_right() {
    let mut world = World::new();
    world.policy("A.*", &[("MAXDELAY", n(3_600_000))]).unwrap();
    let cap = world.refused("A.>", &[("INITDELAY", n(600_000))]);
    assert!(cap.contains("MAXDELAY(300000)"), "{cap}");
}

#[test]
fn regression_expiry_queues_are_checked_as_dead_letter_queues_are() {
    let long = "L".repeat(46);
    for (mode, part) in [("DLQMODE", "DLQ"), ("EXPACT", "EXP")] {
        let on = if mode == "EXPACT" {
            "EXPIRYQ"
        } else {
            "INDIVIDUAL"
        };
        let taken = format!("{part}.A");
        let mut world = World::new();
        for name in ["A", &taken, &long] {
            world.define(ObjectKind::LocalQueue, name, &[]).unwrap();
        }
        let why = world.refused("A", &[(mode, w(on))]);
        assert!(why.contains(&format!("{taken}, the ")), "{why}");
        assert!(
            why.contains("is defined with another type or USAGE"),
            "{why}"
        );
        let why = world.refused(&long, &[(mode, w(on))]);
        assert!(why.contains("longer than 48 characters"), "{why}");
        // The other use is none that it can have.
        let other = if mode == "EXPACT" { "DLQ" } else { "EXPIRY" };
        let usage = [("USAGE", w(other))];
        world
            .define(ObjectKind::LocalQueue, &taken, &usage)
            .unwrap();
        world.refused("A", &[(mode, w(on))]);
        let usage = [("USAGE", w(if mode == "EXPACT" { "EXPIRY" } else { "DLQ" }))];
        world
            .define(ObjectKind::LocalQueue, &taken, &usage)
            .unwrap();
        world.policy("A", &[(mode, w(on))]).unwrap();
    }
    let mut world = World::new();
    for name in ["A", "B"] {
        world.define(ObjectKind::LocalQueue, name, &[]).unwrap();
    }
    let both = [
        ("DLQMODE", w("SHARED")),
        ("DLQNAME", t("OFF")),
        ("EXPACT", w("EXPIRYQ")),
        ("EXPNAME", t("OFF")),
    ];
    let why = world.refused("A", &both);
    assert!(why.contains("OFF would be the dead-letter queue"), "{why}");
}

/// Whatever is accepted can be defined anew in the order of an export, where no queue is yet.
#[test]
fn policies_are_defined_anew_in_their_order() {
    let patterns = [">", "A.>", "A.*", "*.B", "A.B", "A.B.>", "*"];
    let fields = [
        [("MAXDELAY", n(3_600_000))],
        [("INITDELAY", n(600_000))],
        [("MAXFAIL", w("INFINITE"))],
        [("REDELAY", n(1))],
        [("MERGE", w("NO"))],
        [("DLQMODE", w("INDIVIDUAL"))],
        [("EXPACT", w("EXPIRYQ"))],
    ];
    let mut random = 1_u64;
    let mut next = |below: usize| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(random >> 33).unwrap() % below
    };
    let mut accepted = 0;
    for _ in 0..300 {
        let mut from = World::new();
        for _ in 0..12 {
            let pattern = patterns[next(patterns.len())];
            let given: Vec<_> = (0..2)
                .flat_map(|_| fields[next(fields.len())].clone())
                .collect();
            accepted += usize::from(from.policy(pattern, &given).is_ok());
        }
        let mut to = World::new();
        let qmgr = from.definitions.queue_managers.values().next().unwrap();
        for policy in qmgr.redelivery_in_order() {
            let settings = policy.settings();
            let given: Vec<_> = settings.iter().map(|(k, v)| (k, v.clone())).collect();
            let defined = to.policy(policy.pattern.as_str(), &given);
            assert!(
                defined.is_ok(),
                "{defined:?} of {:?}",
                qmgr.redelivery.keys().collect::<Vec<_>>()
            );
        }
    }
    assert!(accepted > 1_000, "{accepted}");
}

/// With the prefix that ActiveMQ Classic has by itself.
#[test]
fn regression_the_long_names_of_system_queues_refuse_no_policy_for_all() {
    let mut world = World::new();
    let given = [
        ("DLQMODE", w("INDIVIDUAL")),
        ("DLQPREFIX", t("ActiveMQ.DLQ.Queue.")),
    ];
    world.policy(">", &given).unwrap();
    let named = world.refused("SYSTEM.>", &given);
    assert!(named.contains("SYSTEM.DEFAULT.INITIATION.QUEUE"), "{named}");
}
