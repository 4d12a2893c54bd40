//! Clusters of queue managers: commands about them, and what DISPLAY shows of others.

use ferrymq_objects::status::ChannelState;
use ferrymq_objects::{Action, Command, Definitions, QueueManager};
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use crate::{ChannelInstance, RuntimeStatus, Statement, display, parse};

fn read(command: &str) -> String {
    match parse(command) {
        Ok(Statement::NotSupported { what }) => format!("?{what}"),
        Ok(statement) => {
            let text = statement.to_string();
            assert_eq!(parse(&text).unwrap(), statement, "{text}");
            text
        }
        Err(error) => format!("!{error}"),
    }
}

#[test]
fn commands_about_clusters_are_read() {
    for (command, expected) in [
        ("SUSPEND QMGR CLUSTER(C)", "SUSPEND QMGR CLUSTER('C')"),
        (
            "SUSPEND QMGR CLUSNL(NL) MODE(FORCE)",
            "SUSPEND QMGR CLUSNL('NL') MODE(FORCE)",
        ),
        ("RESUME QMGR CLUSTER(C)", "RESUME QMGR CLUSTER('C')"),
        (
            "RESUME QMGR CLUSTER(C) MODE(FORCE)",
            "!not a keyword of this command near 'MODE'",
        ),
        ("SUSPEND QMGR", "!CLUSTER or CLUSNL is required"),
        ("REFRESH CLUSTER(C) REPOS(YES)", "REFRESH CLUSTER(*)"),
        (
            "RESET CLUSTER(C) ACTION(FORCEREMOVE) QMNAME(QM4) QUEUES(YES)",
            "RESET CLUSTER('C') ACTION(FORCEREMOVE) QMNAME('QM4') QUEUES(YES)",
        ),
        (
            "RESET CLUSTER(C) QMID('QM4_2026-01-01_00.00.00') ACTION(FORCEREMOVE)",
            "RESET CLUSTER('C') ACTION(FORCEREMOVE) QMID('QM4_2026-01-01_00.00.00') QUEUES(NO)",
        ),
        (
            "RESET CLUSTER(C) QMNAME(QM4)",
            "!RESET CLUSTER needs ACTION(FORCEREMOVE)",
        ),
        (
            "RESET CLUSTER(C) ACTION(FORCEREMOVE)",
            "!RESET CLUSTER needs QMNAME or QMID",
        ),
        (
            "RESET CLUSTER(C) ACTION(FORCEREMOVE) QMNAME(A) QMID(B)",
            "!given more than once near 'QMID'",
        ),
        ("DIS QC(*)", "DISPLAY QCLUSTER('*')"),
        ("DIS Q(A) CLUSINFO", "DISPLAY QUEUE('A') CLUSINFO"),
        (
            "DIS Q(*) TYPE(QCLUSTER) CLUSQMGR",
            "DISPLAY QCLUSTER('*') CLUSQMGR",
        ),
        (
            "DIS CLUSQMGR(*) CLUSTER(C*) STATUS",
            "DISPLAY CLUSQMGR('*') WHERE(CLUSTER LK 'C*') STATUS",
        ),
        (
            "DEF CHL(TO.A) CHLTYPE(CLUSRCVR) CONNAME('h(1)') CLUSTER(C) CLWLWGHT(70)",
            "DEFINE CHANNEL('TO.A') CHLTYPE(CLUSRCVR) CLUSTER('C') CLWLWGHT(70) CONNAME('h(1)')",
        ),
    ] {
        assert_eq!(read(command), expected, "{command}");
    }
}

/// QM1 as it knows QM2, after these commands.
fn known_by_qm1(commands: &[(&str, &str)]) -> QueueManager {
    let mut definitions = Definitions::new();
    let mut index: u64 = 0;
    let mut apply = |queue_manager: &str, action: Action| {
        index += 1;
        let mut request = [0; 16];
        request[..8].copy_from_slice(&index.to_be_bytes());
        let command = Command::new(
            QueueManagerName::new(queue_manager).unwrap(),
            Timestamp::from_millis(951_782_399_999),
            request,
            None,
            action,
        );
        definitions.apply(index, &command).unwrap();
    };
    for (number, name) in [(1, "QM1"), (2, "QM2")] {
        let id = QueueManagerId::new([number; 16]);
        apply(name, Action::CreateQueueManager { id, node: 1 });
    }
    for (queue_manager, command) in commands {
        apply(queue_manager, parse(command).unwrap().action().unwrap());
    }
    let name = QueueManagerName::new("QM1").unwrap();
    (*definitions.known_by(&name).unwrap()).clone()
}

#[test]
fn display_shows_what_others_of_a_cluster_have() {
    let qm1 = known_by_qm1(&[
        (
            "QM1",
            "DEF CHL(TO.QM1) CHLTYPE(CLUSRCVR) CONNAME('a') CLUSTER(C)",
        ),
        (
            "QM2",
            "DEF CHL(TO.QM2) CHLTYPE(CLUSRCVR) CONNAME('b') CLUSTER(C)",
        ),
        ("QM2", "DEF QL(ORDERS) CLUSTER(C) DEFBIND(NOTFIXED)"),
        ("QM1", "DEF QL(ORDERS)"),
    ]);
    let name = qm1.clusters.members[1].channel_name().clone();
    let mut channel = ChannelInstance::new(
        name,
        ferrymq_objects::ObjectKind::ClusterSenderChannel,
        ChannelState::Inactive,
    );
    channel.status.state = ChannelState::Running;
    let status = RuntimeStatus {
        channels: vec![channel],
        ..RuntimeStatus::default()
    };
    let shown = |command: &str| -> Vec<String> {
        let Ok(Statement::Display(asked)) = parse(command) else {
            panic!("{command}");
        };
        let found = display(&asked, &qm1, &status);
        found.iter().flat_map(|o| o.lines()).collect()
    };
    assert_eq!(
        shown("DIS CLUSQMGR(*) DEFTYPE STATUS SUSPEND XMITQ"),
        [
            "AMQ8441I: Display Cluster Queue Manager details.",
            "   CLUSQMGR(QM1)                           CHANNEL(TO.QM1)",
            "   CLUSTER(C)                              DEFTYPE(CLUSRCVR)",
            "   STATUS(INACTIVE)                        SUSPEND(NO)",
            "   XMITQ( )",
            "AMQ8441I: Display Cluster Queue Manager details.",
            "   CLUSQMGR(QM2)                           CHANNEL(TO.QM2)",
            "   CLUSTER(C)                              DEFTYPE(CLUSSDRA)",
            "   STATUS(RUNNING)                         SUSPEND(NO)",
            "   XMITQ(SYSTEM.CLUSTER.TRANSMIT.TO.QM2)",
        ]
    );
    let cluster_queue = [
        "AMQ8409I: Display Queue details.",
        "   QUEUE(ORDERS)                           TYPE(QCLUSTER)",
        "   CLUSQMGR(QM2)                           CLUSQT(QLOCAL)",
        "   CLUSTER(C)                              DEFBIND(NOTFIXED)",
    ];
    assert_eq!(shown("DIS QC(ORD*) CLUSQT DEFBIND"), cluster_queue);
    let both = shown("DIS Q(ORDERS) CLUSQT DEFBIND CLUSINFO");
    assert_eq!(both[3..], cluster_queue);
    assert!(both[1].contains("TYPE(QLOCAL)"), "{both:?}");
    assert_eq!(shown("DIS CLUSQMGR(*) CLUSTER(X)"), [""; 0]);
    // All of it can be shown, each keyword once.
    for command in ["DIS CLUSQMGR(QM2)", "DIS QC(ORDERS)"] {
        let all = shown(command);
        assert!(all.len() > 8, "{all:?}");
    }
}
