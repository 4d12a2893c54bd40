//! Shared definitions of uniform clusters.

use ferrymq_types::{ClusterName, QueueManagerId, QueueManagerName, QueueName};

use super::{Bench, attributes, define, number, text, word};
use crate::{
    Action, AuthorityChange, AuthorityObject, AuthorityProfile, Command, DeleteKind, Entity,
    KeptKind, ObjectKind, Queue, QueueManager,
};

const NAMES: [&str; 4] = ["QM1", "QM2", "QM3", "QM4"];
const LOCAL: ObjectKind = ObjectKind::LocalQueue;

fn bench() -> Bench {
    let mut bench = Bench::new();
    bench.definitions.raise_version(Command::VERSION);
    for (node, name) in (2..).zip(&NAMES[1..]) {
        let id = QueueManagerId::new([node; 16]);
        let node = node.into();
        let create = Action::CreateQueueManager { id, node };
        bench.at(name, create).unwrap();
    }
    bench
}

fn join(cluster: &str) -> Action {
    Action::AlterQueueManager {
        attributes: attributes(&[("UNICLUS", text(cluster))]),
    }
}

fn alter(name: &str, pairs: &[(&str, crate::AttributeValue)]) -> Action {
    Action::Alter {
        kind: LOCAL,
        name: name.into(),
        attributes: attributes(pairs),
    }
}

fn grant(profile: &str, group: &str) -> Action {
    Action::ChangeAuthorities {
        profile: AuthorityProfile::new(AuthorityObject::Queue, profile).unwrap(),
        entities: vec![Entity::Group(group.into())],
        change: AuthorityChange::Set {
            add: [crate::Authority::Put].into(),
            remove: [].into(),
        },
    }
}

impl Bench {
    fn of(&self, name: &str) -> &QueueManager {
        &self.definitions.queue_managers[&QueueManagerName::new(name).unwrap()]
    }

    fn queue_of(&self, owner: &str, name: &str) -> Option<&Queue> {
        self.of(owner).queues.get(&QueueName::new(name).unwrap())
    }

    fn refusal(&mut self, at: &str, action: Action) -> String {
        let before = self.definitions.queue_managers.clone();
        let text = self.at(at, action).unwrap_err().message().text;
        assert_eq!(before, self.definitions.queue_managers);
        text
    }
}

#[test]
fn a_member_that_joins_later_gets_what_was_defined_once() {
    let mut b = bench();
    b.at("QM1", join("G")).unwrap();
    b.at("QM2", join("G")).unwrap();
    b.at("QM2", define(LOCAL, "Q", &[("MAXDEPTH", number(7))]))
        .unwrap();
    b.at("QM1", grant("Q", "apps")).unwrap();
    let default = alter("SYSTEM.DEFAULT.LOCAL.QUEUE", &[("MAXDEPTH", number(9))]);
    b.at("QM1", default).unwrap();
    let (kind, name) = (DeleteKind::Channel, "SYSTEM.DEF.SVRCONN".into());
    b.at("QM1", Action::Delete { kind, name }).unwrap();
    b.at("QM3", join("G")).unwrap();
    for member in &NAMES[..3] {
        let depth = |name| b.queue_of(member, name).unwrap().setting("MAXDEPTH");
        assert_eq!(depth("Q"), Some(number(7)));
        assert_eq!(depth("SYSTEM.DEFAULT.LOCAL.QUEUE"), Some(number(9)));
        assert_eq!(b.of(member).authorities.len(), 1);
        assert_eq!(b.of(member).channels.len(), b.of("QM4").channels.len() - 1);
        assert_eq!(
            b.of(member).attributes.authority_checks,
            crate::AuthorityChecks::Enabled
        );
    }
    assert!(b.queue_of("QM4", "Q").is_none());
    let id = |member| b.queue_of(member, "Q").unwrap().base().id;
    assert!(id("QM1") != id("QM2") && id("QM2") != id("QM3"));
}

#[test]
fn a_difference_refuses_the_join_and_routes_stay_where_they_are() {
    let mut b = bench();
    for (name, depth, other) in [("QM1", 1, "QM2"), ("QM2", 2, "QM1")] {
        b.at(
            name,
            define(
                LOCAL,
                "Q",
                &[("MAXDEPTH", number(depth)), ("DEFPSIST", word("YES"))],
            ),
        )
        .unwrap();
        b.at(name, define(LOCAL, other, &[("USAGE", word("XMITQ"))]))
            .unwrap();
    }
    b.at("QM2", define(LOCAL, "ONLY", &[])).unwrap();
    b.at("QM1", join("G")).unwrap();
    assert_eq!(
        b.refusal("QM2", join("G")),
        "Nothing was changed in uniform cluster G: QM2 cannot join, because QUEUE(Q) differs from that of member QM1 in MAXDEPTH; \
         make them equal, then repeat the command."
    );
    b.at("QM2", alter("Q", &[("MAXDEPTH", number(1))])).unwrap();
    b.at("QM2", join("G")).unwrap();
    assert!(b.queue_of("QM1", "ONLY").is_some());
    assert!(b.queue_of("QM1", "QM1").is_none() && b.queue_of("QM2", "QM2").is_none());
    assert!(
        b.refusal("QM2", define(LOCAL, "QM2", &[]))
            .contains("member QM1 has its own QUEUE(QM2), which differs in USAGE")
    );
    assert!(b.refusal("QM2", join("H")).contains("QM2 is a member of G"));

    b.at("QM3", grant("**", "everybody")).unwrap();
    assert!(b.refusal("QM3", join("G")).contains("AUTHREC PROFILE(**)"));
}

#[test]
fn members_reach_each_other_through_automatic_receivers_until_they_leave() {
    let mut b = bench();
    for name in ["QM1", "QM2"] {
        b.at(name, join("G")).unwrap();
        for address in ["old(1)", "new(2)"] {
            let update = b.of(name).receiver_update(address, true).unwrap();
            b.at(name, update).unwrap();
            assert_eq!(b.of(name).receiver_update(address, true), None);
        }
    }
    let outsider = [("CLUSTER", text("G")), ("CONNAME", text("x(3)"))];
    let receiver = define(ObjectKind::ClusterReceiverChannel, "TO.QM3", &outsider);
    b.at("QM3", receiver).unwrap();
    let peers = |b: &Bench| -> Vec<String> {
        let known = b.definitions.known_by(&b.qm1().attributes.name).unwrap();
        let peers = known.uniform_peers();
        peers.map(|it| it.channel_name().to_string()).collect()
    };
    assert_eq!(peers(&b), ["UC.QM2"]);
    let known = b.definitions.clusters_of(b.of("QM3"));
    assert!(known.senders.is_empty());
    b.at("QM2", join("")).unwrap();
    assert_eq!(peers(&b), [""; 0]);
    assert!(
        b.of("QM2")
            .channels
            .values()
            .all(|it| !it.base().is_automatic())
    );
}

#[test]
fn members_agree_after_any_commands_and_a_refusal_changes_nothing() {
    for seed in 1..40_u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut below = |limit: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            usize::try_from(state >> 40).unwrap() % limit
        };
        let mut b = bench();
        for _ in 0..60 {
            let name = ["A", "B", "C"][below(3)];
            let mark = ("UNIFORM", word(["YES", "YES", "NO"][below(3)]));
            let depth = ("MAXDEPTH", number(below(2) as u64));
            let action = match below(10) {
                0..3 => join(["G", "G", "G", ""][below(4)]),
                3 => define(LOCAL, name, &[mark, depth]),
                4 => define(ObjectKind::RemoteQueue, name, &[mark]),
                5 => alter(name, &[mark]),
                6 => alter(name, &[depth]),
                7 => define(
                    ObjectKind::Kept(KeptKind::Topic),
                    name,
                    &[("TOPICSTR", text(name))],
                ),
                8 => grant(name, "apps"),
                _ => Action::Delete {
                    kind: DeleteKind::Kind(LOCAL),
                    name: name.into(),
                },
            };
            let before = b.definitions.queue_managers.clone();
            if b.at(NAMES[below(4)], action).is_err() {
                assert_eq!(before, b.definitions.queue_managers, "seed {seed}");
            }
            let cluster = ClusterName::new("G").unwrap();
            let shared = b.definitions.uniform_members(&cluster).map(|member| {
                let queues = member.queues.values().filter(|q| q.base().is_shared());
                let queues = queues.filter(|q| q.base().name.as_str().len() == 1);
                let queues: Vec<_> = queues.map(|q| (&q.base().name, q.settings())).collect();
                let kept: Vec<_> = member.kept.keys().collect();
                (queues, kept, &member.authorities)
            });
            let shared: Vec<_> = shared.collect();
            assert!(shared.is_sorted_by(|a, b| a == b), "seed {seed}");
        }
    }
}
