//! What the members of a cluster know of each other, and how names resolve to its queues.

use ferrymq_types::{ChannelName, ClusterName, QueueManagerId, QueueManagerName, QueueName};

use super::{Bench, attributes, define, number, text, word};
use crate::ObjectKind::{
    AliasQueue, ClusterReceiverChannel, ClusterSenderChannel, LocalQueue, ReceiverChannel,
    RemoteQueue, SenderChannel,
};
use crate::{
    Action, AttributeValue, Binding, CommandError, KeptKind, ObjectKind, QueueManager, Resolution,
    Target,
};

/// QM1 to QM3 are in cluster C, QM3 in D too, and QM4 in none.
fn bench() -> Bench {
    let mut b = Bench::new();
    for (number, name) in [(2, "QM2"), (3, "QM3"), (4, "QM4")] {
        let id = QueueManagerId::new([number; 16]);
        let node = u64::from(number);
        b.at(name, Action::CreateQueueManager { id, node }).unwrap();
    }
    for (qmgr, cluster) in [("QM1", "C"), ("QM2", "C"), ("QM3", "C"), ("QM3", "D")] {
        let name = format!("{cluster}.{qmgr}");
        let given = [("CONNAME", text("host(1414)")), ("CLUSTER", text(cluster))];
        at(&mut b, qmgr, ClusterReceiverChannel, &name, &given);
    }
    b
}

fn at(
    b: &mut Bench,
    queue_manager: &str,
    kind: ObjectKind,
    name: &str,
    pairs: &[(&str, AttributeValue)],
) {
    b.at(queue_manager, define(kind, name, pairs)).unwrap();
}

/// QM1 as it knows the others, with the transmission queues that its engine makes.
fn qm1(b: &Bench) -> QueueManager {
    let name = QueueManagerName::new("QM1").unwrap();
    let known = b.definitions.known_by(&name).unwrap();
    let mut bench = Bench {
        definitions: b.definitions.clone(),
        index: 1000,
    };
    for sender in known.clusters.senders.values() {
        let queue = sender.transmission_queue.as_str();
        bench.define(LocalQueue, queue, &[("USAGE", word("XMITQ"))]);
    }
    (*bench.definitions.known_by(&name).unwrap()).clone()
}

/// The outcome in a line: reason code, or path, `>` and the end; places are `queue manager by channel`.
fn resolve(qmgr: &QueueManager, queue: &str, queue_manager: &str) -> String {
    let queue = QueueName::new(queue).unwrap();
    let queue_manager = QueueManagerName::new(queue_manager).ok();
    match qmgr.resolve_for_output(&queue, queue_manager.as_ref()) {
        Err(reason) => reason.get().to_string(),
        Ok(found) => described(&found),
    }
}

fn described(found: &Resolution<'_>) -> String {
    let path: Vec<&str> = found.path.iter().map(|q| q.base().name.as_str()).collect();
    let end = match &found.target {
        Target::Local(q) => q.base.name.to_string(),
        Target::Remote {
            remote_queue,
            remote_queue_manager,
            transmission_queue,
        } => format!(
            "{remote_queue}@{remote_queue_manager} by {}",
            transmission_queue.base.name
        ),
        Target::Cluster(target) => {
            let at = target.queue_manager.as_ref().map_or("", AsRef::as_ref);
            let places = target.places.iter();
            let places = places.map(|p| p.member.channel_name().as_str());
            format!(
                "{}@{at} in {}",
                target.queue,
                places.collect::<Vec<_>>().join(" ")
            )
        }
    };
    format!("{} > {end}", path.join(" "))
}

#[test]
fn members_know_each_other_and_the_queues_that_they_advertise() {
    let mut b = bench();
    at(&mut b, "QM2", LocalQueue, "Q", &[("CLUSTER", text("C"))]);
    at(&mut b, "QM3", LocalQueue, "Q", &[("CLUSTER", text("D"))]);
    at(&mut b, "QM3", LocalQueue, "P", &[]);
    at(&mut b, "QM4", LocalQueue, "Q", &[("CLUSTER", text("C"))]);
    let known = qm1(&b);
    let members: Vec<String> = known
        .clusters
        .members
        .iter()
        .map(|m| format!("{}:{}:{}", m.cluster, m.queue_manager, m.is_local))
        .collect();
    // QM4 says that it has a queue in the cluster, but nobody can reach it.
    assert_eq!(members, ["C:QM1:true", "C:QM2:false", "C:QM3:false"]);
    let queues: Vec<_> = known.clusters.queues.keys().map(AsRef::as_ref).collect();
    assert_eq!(queues, ["Q"]);
    let senders: Vec<_> = known.clusters.senders.keys().map(AsRef::as_ref).collect();
    assert_eq!(senders, ["C.QM2", "C.QM3"]);
    // Who is in no cluster has its definitions as they are.
    let name = QueueManagerName::new("QM4").unwrap();
    let known = b.definitions.known_by(&name).unwrap();
    assert!(std::sync::Arc::ptr_eq(
        &known,
        &b.definitions.queue_managers[&name]
    ));
}

#[test]
fn a_cluster_sender_is_what_the_receiver_says() {
    let mut b = bench();
    let given = [("BATCHSZ", number(7)), ("SSLPEER", text("O=FerryMQ"))];
    b.at(
        "QM2",
        Action::Alter {
            kind: ClusterReceiverChannel,
            name: "C.QM2".into(),
            attributes: attributes(&given),
        },
    )
    .unwrap();
    let known = qm1(&b);
    let sender = known.sender(&ChannelName::new("C.QM2").unwrap()).unwrap();
    assert_eq!(sender.batch_size, 7);
    assert_eq!(sender.base.ssl_peer_name, "O=FerryMQ");
    assert_eq!(sender.connection_name, "host(1414)");
    assert_eq!(
        sender.transmission_queue.as_str(),
        "SYSTEM.CLUSTER.TRANSMIT.C.QM2"
    );
    let defaults = ["SYSTEM.DEF.SENDER", "SYSTEM.DEF.SERVER"].len();
    assert_eq!(known.senders().count(), defaults + 2);
}

#[test]
fn name_lists_stand_for_clusters() {
    let mut b = bench();
    let list = AttributeValue::List(vec!["X".into(), "C".into()]);
    let kind = ObjectKind::Kept(KeptKind::NameList);
    at(&mut b, "QM2", kind, "NL", &[("NAMES", list)]);
    at(&mut b, "QM2", LocalQueue, "Q", &[("CLUSNL", text("NL"))]);
    assert_eq!(resolve(&qm1(&b), "Q", ""), " > Q@ in C.QM2");
}

#[test]
fn rule_22_names_lead_to_clusters_where_nothing_here_has_them() {
    let mut b = bench();
    let c = ("CLUSTER", text("C"));
    let c = || c.clone();
    for (qmgr, queue) in [("QM2", "Q"), ("QM3", "Q"), ("QM1", "OWN"), ("QM2", "OWN")] {
        at(&mut b, qmgr, LocalQueue, queue, &[c()]);
    }
    at(&mut b, "QM2", LocalQueue, "HIDDEN", &[c()]);
    at(&mut b, "QM1", LocalQueue, "HIDDEN", &[]);
    at(&mut b, "QM1", AliasQueue, "A", &[("TARGET", text("Q"))]);
    at(
        &mut b,
        "QM1",
        AliasQueue,
        "A.OWN",
        &[("TARGET", text("OWN"))],
    );
    at(
        &mut b,
        "QM2",
        AliasQueue,
        "A.Q2",
        &[("TARGET", text("Q")), c()],
    );
    at(
        &mut b,
        "QM1",
        RemoteQueue,
        "R",
        &[("RNAME", text("THERE")), ("RQMNAME", text("QM3"))],
    );
    at(&mut b, "QM1", RemoteQueue, "ANY", &[]);
    at(
        &mut b,
        "QM3",
        RemoteQueue,
        "PARTNER",
        &[("RQMNAME", text("QM9")), c()],
    );
    let known = qm1(&b);
    for (queue, queue_manager, expected) in [
        ("Q", "", " > Q@ in C.QM2 C.QM3"),
        ("OWN", "", " > OWN@ in C.QM1 C.QM2"),
        ("OWN", "QM1", "OWN > OWN"),
        ("HIDDEN", "", "HIDDEN > HIDDEN"),
        ("HIDDEN", "QM2", " > HIDDEN@QM2 in C.QM2"),
        // Rule 22: the name of the queue manager itself switches the choice off.
        ("Q", "QM1", "2085"),
        ("Q", "QM2", " > Q@QM2 in C.QM2"),
        ("ANYTHING", "QM3", " > ANYTHING@QM3 in C.QM3"),
        ("A", "", "A > Q@ in C.QM2 C.QM3"),
        ("A", "QM1", "A > Q@ in C.QM2 C.QM3"),
        ("A.OWN", "", "A.OWN > OWN@ in C.QM1 C.QM2"),
        ("A.OWN", "QM1", "A.OWN OWN > OWN"),
        ("A.Q2", "", " > A.Q2@ in C.QM2"),
        ("R", "", "R > THERE@QM3 in C.QM3"),
        ("Q", "ANY", "ANY > Q@ in C.QM2 C.QM3"),
        ("Q", "PARTNER", " > Q@PARTNER in C.QM3"),
        ("Q", "QM4", "2087"),
        ("NOWHERE", "", "2085"),
    ] {
        assert_eq!(
            resolve(&known, queue, queue_manager),
            expected,
            "{queue} at {queue_manager}"
        );
    }
}

#[test]
fn a_place_that_was_chosen_is_the_queue_here_or_a_transmission_queue() {
    let mut b = bench();
    let c = || ("CLUSTER", text("C"));
    at(&mut b, "QM1", LocalQueue, "Q", &[c()]);
    at(&mut b, "QM2", LocalQueue, "Q", &[c()]);
    at(&mut b, "QM1", AliasQueue, "A", &[("TARGET", text("Q"))]);
    at(
        &mut b,
        "QM1",
        AliasQueue,
        "B",
        &[("TARGET", text("Q")), c()],
    );
    at(
        &mut b,
        "QM2",
        AliasQueue,
        "B",
        &[("TARGET", text("Q")), c()],
    );
    let known = qm1(&b);
    let check = |queue: &str, place: usize, expected: &str| {
        let found = known.resolve_for_output(&QueueName::new(queue).unwrap(), None);
        let Resolution { path, target } = found.unwrap();
        let Target::Cluster(target) = target else {
            panic!("{target:?}");
        };
        let place = target.places[place];
        let found = known.resolve_at(path, target, place).unwrap();
        assert_eq!(described(&found), expected, "{queue}");
    };
    let by = "SYSTEM.CLUSTER.TRANSMIT.C.QM2";
    check("Q", 0, "Q > Q");
    check("Q", 1, &format!("Q {by} > Q@QM2 by {by}"));
    check("A", 0, "A Q > Q");
    check("A", 1, &format!("A Q {by} > Q@QM2 by {by}"));
    check("B", 0, "B Q > Q");
    check("B", 1, &format!("B {by} > B@QM2 by {by}"));
}

#[test]
fn no_other_channel_has_the_name_of_a_cluster_receiver() {
    let mut b = bench();
    let given = [("CONNAME", text("host(1414)")), ("CLUSTER", text("C"))];
    for kind in [ClusterReceiverChannel, SenderChannel, ReceiverChannel] {
        let error = b.at("QM4", define(kind, "C.QM2", &given)).unwrap_err();
        assert!(matches!(error, CommandError::Name { .. }), "{error}");
    }
    // A cluster sender of the name is how IBM MQ joins a cluster.
    at(&mut b, "QM1", ClusterSenderChannel, "C.QM2", &given);
    assert!(qm1(&b).clusters.members[1].is_defined);
    // Two queue managers may have the two ends of any other channel.
    at(&mut b, "QM4", ReceiverChannel, "X", &[]);
    at(&mut b, "QM3", ReceiverChannel, "X", &[]);
    assert!(
        b.at("QM2", define(ClusterReceiverChannel, "X", &given))
            .is_err()
    );
}

#[test]
fn who_is_suspended_is_known_to_the_others() {
    let mut b = bench();
    let mut say = |keyword: &str, clusters: &[&str]| {
        let names = clusters.iter().map(|c| (*c).to_owned()).collect();
        let attributes = attributes(&[(keyword, AttributeValue::List(names))]);
        let action = Action::AlterQueueManager { attributes };

        b.at("QM3", action).unwrap();
        let known = qm1(&b);
        let mut members = known.clusters.members.iter();
        members.any(|m| m.is_suspended)
    };
    assert!(!say("SUSPEND", &["D"]));
    assert!(say("SUSPEND", &["C"]));
    assert!(!say("RESUME", &["C", "X"]));
    let name = QueueManagerName::new("QM3").unwrap();
    let stored = b.definitions.queue_managers[&name]
        .attributes
        .to_attributes();
    let still = AttributeValue::List(vec!["D".into()]);
    assert_eq!(stored.get("SUSPEND"), Some(&still));
}

#[test]
fn who_leaves_a_cluster_names_it_no_more() {
    let mut b = bench();
    let given = [("CLUSTER", text("C"))];
    at(&mut b, "QM2", LocalQueue, "ORDERS", &given);
    let cluster = ClusterName::new("C").unwrap();
    let leaving = |b: &Bench, name: &str, queues| {
        let name = QueueManagerName::new(name).unwrap();
        b.definitions.queue_managers[&name].leaving(&cluster, queues)
    };
    assert_eq!(leaving(&b, "QM4", true), Ok(Vec::new()));
    assert_eq!(leaving(&b, "QM2", true).unwrap().len(), 2);
    for action in leaving(&b, "QM2", false).unwrap() {
        b.at("QM2", action).unwrap();
    }
    let known = qm1(&b);
    let mut members = known.clusters.members.iter();
    assert!(members.all(|m| m.queue_manager.as_str() != "QM2"));
    assert!(known.clusters.queues.is_empty());
    // The queue is in the cluster again when its queue manager is.
    at(
        &mut b,
        "QM2",
        ClusterReceiverChannel,
        "C.QM2.AGAIN",
        &[("CONNAME", text("host")), given[0].clone()],
    );
    assert_eq!(qm1(&b).clusters.queues.len(), 1);
    // A name list is not this queue manager's alone to change.
    let list = [("NAMES", AttributeValue::List(vec!["C".into(), "D".into()]))];
    at(
        &mut b,
        "QM3",
        ObjectKind::Kept(KeptKind::NameList),
        "NL",
        &list,
    );
    let through = [("CONNAME", text("host")), ("CLUSNL", text("NL"))];
    at(&mut b, "QM3", ClusterReceiverChannel, "NL.QM3", &through);
    assert_eq!(leaving(&b, "QM3", false), Err("NL".to_owned()));
}

#[test]
fn defbind_says_when_the_place_is_chosen() {
    let mut b = bench();
    let mut binding = |name: &str, pairs: &[(&str, AttributeValue)]| {
        b.define(LocalQueue, name, pairs);
        b.qm1().queues[&QueueName::new(name).unwrap()].default_binding()
    };
    assert_eq!(binding("A", &[]), Binding::Open);
    let not_fixed = [("DEFBIND", word("NOTFIXED"))];
    assert_eq!(binding("B", &not_fixed), Binding::NotFixed);
    assert_eq!(binding("C", &[("DEFBIND", word("GROUP"))]), Binding::Group);
}

#[test]
fn only_advertised_objects_change_the_clusters() {
    let mut b = bench();
    let [list, topic] = [KeptKind::NameList, KeptKind::Topic].map(ObjectKind::Kept);
    let shared = || ("CLUSTER", text("C"));
    for (action, is_same) in [
        (define(LocalQueue, "OWN", &[]), true),
        (define(LocalQueue, "SHARED", &[shared()]), false),
        (
            Action::Alter {
                kind: LocalQueue,
                name: "SHARED".to_owned(),
                attributes: attributes(&[("CLUSTER", text(""))]),
            },
            false,
        ),
        (define(list, "LIST", &[]), false),
        (
            define(LocalQueue, "LISTED", &[("CLUSNL", text("LIST"))]),
            false,
        ),
        (
            define(topic, "T", &[("TOPICSTR", text("t")), shared()]),
            false,
        ),
        (
            define(
                ClusterReceiverChannel,
                "SECOND",
                &[("CONNAME", text("host(1414)")), shared()],
            ),
            false,
        ),
        (
            Action::AlterQueueManager {
                attributes: attributes(&[("CLWLUSEQ", word("ANY"))]),
            },
            false,
        ),
    ] {
        let before = b.definitions.clone();
        b.at("QM2", action.clone()).unwrap();
        assert_eq!(
            b.definitions.has_same_clusters(&before),
            is_same,
            "{action:?}"
        );
    }
}
