//! DISPLAY: what is found, what of it is shown, and how.

use ferrymq_objects::ObjectKind;
use ferrymq_objects::status::{ChannelState, ChannelStatus, QueueStatistics};
use ferrymq_types::{ChannelName, QueueManagerName, QueueName, Timestamp, UnitOfWorkId};

use super::Bench;
use crate::{ChannelInstance, ConnectionStatus, Link, OpenObject, QueueManagerStatus};

fn bench() -> Bench {
    let mut b = Bench::new();
    for command in [
        "DEF QL(ORDERS) DESCR('Orders (north)') BOTHRESH(3) BOQNAME(ORDERS.BO)",
        "DEF QL(ORDERS.BO)",
        "DEF QL(QM2) USAGE(XMITQ)",
        "DEF QA(ORDERS.ALIAS) TARGET(ORDERS)",
        "DEF QR(FAR) RNAME(NEAR) RQMNAME(QM2)",
        "DEF CHL(QM1.TO.QM2) CHLTYPE(SDR) CONNAME('192.0.2.7(1414)') XMITQ(QM2)",
        "DEF CHL(QM2.TO.QM1) CHLTYPE(RCVR)",
        "ALTER QMGR DEADQ(SYSTEM.DEAD.LETTER.QUEUE)",
    ] {
        b.must(command);
    }
    b.status.queues.insert(
        QueueName::new("ORDERS").unwrap(),
        QueueStatistics {
            depth: 12,
            uncommitted: 1,
            input_handles: 2,
            output_handles: 3,
            oldest: Some(Timestamp::ZERO),
            last_put: Some(Timestamp::from_millis(951_782_399_999)),
            delayed: 4,
            held: 5,
            dead: 7,
            unattended: 6,
            ..QueueStatistics::default()
        },
    );
    b.status.now = Timestamp::from_millis(60_000);
    b
}

fn sender() -> ChannelInstance {
    let name = ChannelName::new("QM1.TO.QM2").unwrap();
    let mut status = ChannelStatus {
        connection_name: "192.0.2.7(1414)".into(),
        partner: QueueManagerName::new("QM2").ok(),
        partner_version: 1_020_300,
        transmission_queue: QueueName::new("QM2").ok(),
        in_doubt: true,
        current_batch: UnitOfWorkId::new([0xab; 16]),
        current_messages: 4,
        current_number: 104,
        last_number: 100,
        short_retries_left: 10,
        long_retries_left: 999_999_999,
        started: Some(Timestamp::from_millis(951_782_400_000)),
        batch_size: 50,
        batch_window: 4,
        heartbeat_interval: 300,
        message_length_max: 4_194_304,
        fast: true,
        peer: "CN=evil\u{1b}[2J".into(),
        substate: "MQGET",
        ..ChannelStatus::new(name, ChannelState::Running)
    };
    let (counters, measures) = (&mut status.counters, &mut status.measures);
    (counters.messages, counters.batches, counters.bytes_sent) = (104, 3, 9000);
    measures.batch_size.add(3);
    measures.batch_size.add(11);
    measures.network_time.add(1000);
    measures.queue_time.add(5000);
    let link = Link {
        job: "000013B0".into(),
        frames_sent: 9,
        cipher_suite: Some("TLS13_AES_256_GCM_SHA384"),
        ..Link::default()
    };
    ChannelInstance {
        channel_type: ObjectKind::SenderChannel,
        status,
        has_agent: true,
        link,
        keep_alive: None,
    }
}

fn show(b: &mut Bench, command: &str) -> String {
    b.run(command).lines.join("\n")
}

#[test]
fn one_queue_is_shown_whole() {
    let mut b = bench();
    let mut shown = b.run("dis q(ORDERS)").objects.remove(0);
    // The reference page has the attributes that come later.
    let kind = Some(ObjectKind::LocalQueue);
    shown.pairs.retain(|(keyword, value)| {
        !value
            .as_ref()
            .is_some_and(|it| ObjectKind::is_default_newer_than(kind, keyword, it, 13))
    });
    assert_eq!(
        shown.lines().join("\n"),
        "\
AMQ8409I: Display Queue details.
   QUEUE(ORDERS)                           TYPE(QLOCAL)
   ACCTQ(QMGR)                             ALTDATE(2000-02-28)
   ALTTIME(23.59.59)                       BOQNAME(ORDERS.BO)
   BOTHRESH(3)                             CAPEXPRY(NOLIMIT)
   CLCHNAME( )                             CLUSNL( )
   CLUSTER( )                              CLWLPRTY(0)
   CLWLRANK(0)                             CLWLUSEQ(QMGR)
   CRDATE(2000-02-28)                      CRTIME(23.59.59)
   CURDEPTH(12)                            CUSTOM( )
   DEFBIND(OPEN)                           DEFPRESP(SYNC)
   DEFPRTY(0)                              DEFPSIST(YES)
   DEFREADA(NO)                            DEFSOPT(SHARED)
   DEFTYPE(PREDEFINED)                     DESCR(Orders (north))
   DISTL(NO)                               DLQSVC(NO)
   GET(ENABLED)                            HARDENBO
   IMGRCOVQ(QMGR)                          INITQ( )
   IPPROCS(2)                              MAXDEPTH(5000)
   MAXFSIZE(DEFAULT)                       MAXMSGL(4194304)
   MONQ(QMGR)                              MSGDLVSQ(PRIORITY)
   NPMCLASS(NORMAL)                        OPPROCS(3)
   ORDERACT(CONTINUE)                      ORDERKEY( )
   OTELPCTL(QMGR)                          OTELTRAC(QMGR)
   PROCESS( )                              PROPCTL(COMPAT)
   PUT(ENABLED)                            QDEPTHHI(80)
   QDEPTHLO(20)                            QDPHIEV(DISABLED)
   QDPLOEV(DISABLED)                       QDPMAXEV(ENABLED)
   QSVCIEV(NONE)                           QSVCINT(999999999)
   RETINTVL(999999999)                     SCOPE(QMGR)
   SHARE                                   STATQ(QMGR)
   STREAMQ( )                              STRMQOS(BESTEF)
   TRIGDATA( )                             TRIGDPTH(1)
   NOTRIGGER                               TRIGMPRI(0)
   TRIGTYPE(FIRST)                         USAGE(NORMAL)"
    );
    assert_eq!(
        show(&mut b, "dis q(ORDERS)"),
        show(&mut b, "dis ql(ORDERS) all")
    );
}

#[test]
fn several_are_shown_by_their_keys_and_what_was_asked() {
    let mut b = bench();
    assert_eq!(
        show(&mut b, "DIS Q(ORDERS*)"),
        "\
AMQ8409I: Display Queue details.
   QUEUE(ORDERS)                           TYPE(QLOCAL)
AMQ8409I: Display Queue details.
   QUEUE(ORDERS.ALIAS)                     TYPE(QALIAS)
AMQ8409I: Display Queue details.
   QUEUE(ORDERS.BO)                        TYPE(QLOCAL)"
    );
    assert_eq!(
        show(&mut b, "DIS Q(ORDERS*) TARGET CURDEPTH TYPE"),
        "\
AMQ8409I: Display Queue details.
   QUEUE(ORDERS)                           TYPE(QLOCAL)
   CURDEPTH(12)
AMQ8409I: Display Queue details.
   QUEUE(ORDERS.ALIAS)                     TYPE(QALIAS)
   TARGET(ORDERS)
AMQ8409I: Display Queue details.
   QUEUE(ORDERS.BO)                        TYPE(QLOCAL)
   CURDEPTH(0)"
    );
    assert_eq!(
        show(&mut b, "dis chl(QM1.TO.QM2) xmitq"),
        "\
AMQ8414I: Display Channel details.
   CHANNEL(QM1.TO.QM2)                     CHLTYPE(SDR)
   XMITQ(QM2)"
    );
    assert_eq!(
        show(&mut b, "dis qmgr deadq"),
        "\
AMQ8408I: Display Queue Manager details.
   QMNAME(QM1)                             DEADQ(SYSTEM.DEAD.LETTER.QUEUE)"
    );
    assert!(show(&mut b, "DIS QMGR").contains("QMID(QM1_2000-02-28_23.59.59)"));
}

#[test]
fn where_picks_and_its_attribute_is_shown() {
    let mut b = bench();
    let names = |b: &mut Bench, command: &str| -> Vec<String> {
        b.run(command)
            .objects
            .iter()
            .map(|o| match &o.pairs[0].1 {
                Some(v) => v.as_str().unwrap_or_default().to_owned(),
                None => String::new(),
            })
            .collect()
    };
    for (command, expected) in [
        ("DIS QL(*) WHERE(CURDEPTH GT 0)", vec!["ORDERS"]),
        ("DIS QL(*) WHERE(CURDEPTH GE 13)", vec![]),
        ("DIS QL(O*) WHERE(CURDEPTH LT 12)", vec!["ORDERS.BO"]),
        (
            "DIS QL(O*) WHERE(CURDEPTH LE 12)",
            vec!["ORDERS", "ORDERS.BO"],
        ),
        ("DIS QL(O*) WHERE(CURDEPTH EQ 12)", vec!["ORDERS"]),
        ("DIS QL(O*) WHERE(CURDEPTH NE 12)", vec!["ORDERS.BO"]),
        (
            "DIS Q(*) WHERE(USAGE EQ XMITQ)",
            vec!["QM2", "SYSTEM.CLUSTER.TRANSMIT.QUEUE"],
        ),
        ("DIS Q(O*) WHERE(TYPE NE QLOCAL)", vec!["ORDERS.ALIAS"]),
        ("DIS Q(*) WHERE(DESCR LK 'Orders*')", vec!["ORDERS"]),
        ("DIS QL(O*) WHERE(DESCR NL 'Orders*')", vec!["ORDERS.BO"]),
        ("DIS Q(*) WHERE(BOQNAME EQ ORDERS.BO)", vec!["ORDERS"]),
        ("DIS Q(*) WHERE(RQMNAME EQ QM2)", vec!["FAR"]),
        ("DIS CHL(Q*) WHERE(CHLTYPE EQ RCVR)", vec!["QM2.TO.QM1"]),
    ] {
        assert_eq!(names(&mut b, command), expected, "{command}");
    }
    assert_eq!(
        show(&mut b, "DIS QL(*) WHERE(CURDEPTH GT 0)"),
        "\
AMQ8409I: Display Queue details.
   QUEUE(ORDERS)                           TYPE(QLOCAL)
   CURDEPTH(12)"
    );
}

#[test]
fn nothing_found_is_said() {
    let mut b = bench();
    for (command, line) in [
        (
            "DISPLAY QLOCAL('DOES.NOT.EXIST')",
            "AMQ8147E: FerryMQ object DOES.NOT.EXIST not found.",
        ),
        (
            "DIS QA(ORDERS)",
            "AMQ8147E: FerryMQ object ORDERS not found.",
        ),
        ("DIS Q(NONE*)", "AMQ8147E: FerryMQ object NONE* not found."),
        ("DIS CHL(NONE)", "AMQ8147E: FerryMQ object NONE not found."),
        ("DIS QS(FAR)", "AMQ8147E: FerryMQ object FAR not found."),
        ("DIS CHS(QM1.TO.QM2)", "AMQ8420I: Channel Status not found."),
    ] {
        let answer = b.run(command);
        assert_eq!(answer.lines, [line]);
        assert!(!answer.is_done() && !answer.syntax_error, "{command}");
    }
}

#[test]
fn queue_status_is_what_runs() {
    let mut b = bench();
    assert_eq!(
        show(&mut b, "DIS QS(ORDERS)"),
        "\
AMQ8450I: Display queue status details.
   QUEUE(ORDERS)                           TYPE(QUEUE)
   CURDEPTH(12)                            CURFSIZE(0)
   DEAD(7)                                 DELAYED(4)
   FAULTED(NO)                             HELD(5)
   IPPROCS(2)                              LGETDATE( )
   LGETTIME( )                             LPUTDATE(2000-02-28)
   LPUTTIME(23.59.59)                      MSGAGE(60)
   OPPROCS(3)                              UNATTEND(6)
   UNCOM(YES)"
    );
    assert_eq!(
        show(&mut b, "DIS QS(*) WHERE(IPPROCS EQ 2)"),
        "\
AMQ8450I: Display queue status details.
   QUEUE(ORDERS)                           TYPE(QUEUE)
   IPPROCS(2)"
    );
}

#[test]
fn a_server_connection_shows_who_is_connected_and_nothing_of_batches() {
    let mut b = bench();
    let name = ChannelName::new("APP.SVRCONN").unwrap();
    let kind = ObjectKind::ServerConnectionChannel;
    let mut instance = ChannelInstance::new(name, kind, ChannelState::Running);
    instance.status.connection_name = "192.0.2.9(40001)".into();
    instance.status.counters.messages = 7;
    instance.link.user = "orders".into();
    instance.link.application = Some(("billing".into(), 2));
    b.status.channels = vec![instance];
    assert_eq!(
        show(&mut b, "DIS CHS(APP.SVRCONN) ALL"),
        "\
AMQ8417I: Display Channel Status details.
   CHANNEL(APP.SVRCONN)                    CHLTYPE(SVRCONN)
   BUFSRCVD(0)                             BUFSSENT(0)
   BYTSRCVD(0)                             BYTSSENT(0)
   CHSTADA( )                              CHSTATI( )
   COMPHDR(NONE,NONE)                      COMPMSG(NONE,NONE)
   CONNAME(192.0.2.9(40001))               CURRENT
   EXITTIME(0,0)                           JOBNAME( )
   KAINT(AUTO)                             LOCLADDR( )
   LSTMSGDA( )                             LSTMSGTI( )
   MCASTAT(RUNNING)                        MCAUSER(orders)
   MSGS(7)                                 RAPPLTAG(billing)
   SECPROT(NONE)                           SSLCERTI( )
   SSLCERTU( )                             SSLCIPH( )
   SSLKEYDA( )                             SSLKEYTI( )
   SSLPEER( )                              SSLRKEYS(0)
   STATUS(RUNNING)                         STOPREQ(NO)
   SUBSTATE( )                             CURSHCNV(2)
   MAXSHCNV(999999999)                     RVERSION( )
   RPRODUCT( )"
    );
}

#[test]
fn channel_status_is_current_or_saved() {
    let mut b = bench();
    let receiver = ChannelName::new("QM2.TO.QM1").unwrap();
    b.status.channels = vec![
        sender(),
        ChannelInstance::new(
            receiver,
            ObjectKind::ReceiverChannel,
            ChannelState::Inactive,
        ),
    ];
    let waiting = QueueStatistics {
        depth: 11,
        uncommitted: 4,
        ..QueueStatistics::default()
    };
    b.status
        .queues
        .insert(QueueName::new("QM2").unwrap(), waiting);
    assert_eq!(
        show(&mut b, "DIS CHS(QM1.TO.QM2)"),
        "\
AMQ8417I: Display Channel Status details.
   CHANNEL(QM1.TO.QM2)                     CHLTYPE(SDR)
   BATCHES(3)                              BATCHSZ(50)
   BATCHWND(4)                             BUFSRCVD(0)
   BUFSSENT(9)                             BYTSRCVD(0)
   BYTSSENT(9000)                          CHSTADA(2000-02-29)
   CHSTATI(00.00.00)                       COMPHDR(NONE,NONE)
   COMPMSG(NONE,NONE)                      COMPRATE(0,0)
   COMPTIME(0,0)                           CONNAME(192.0.2.7(1414))
   CURLUWID(ABABABABABABABABABABABABABABABAB)
   CURMSGS(4)                              CURRENT
   CURSEQNO(104)                           EXITTIME(0,0)
   HBINT(300)                              INDOUBT(YES)
   JOBNAME(000013B0)                       KAINT(AUTO)
   LOCLADDR( )                             LONGRTS(999999999)
   LSTLUWID(00000000000000000000000000000000)
   LSTMSGDA( )                             LSTMSGTI( )
   LSTSEQNO(100)                           MAXMSGL(4194304)
   MCASTAT(RUNNING)                        MCAUSER( )
   MSGS(104)                               NETTIME(1000,1000)
   NPMSPEED(FAST)                          RQMNAME(QM2)
   SECPROT(TLSV13)                         SHORTRTS(10)
   SSLCERTI( )                             SSLCERTU( )
   SSLCIPH(TLS13_AES_256_GCM_SHA384)       SSLKEYDA( )
   SSLKEYTI( )                             SSLPEER(CN=evil?[2J)
   SSLRKEYS(0)                             STATUS(RUNNING)
   STOPREQ(NO)                             SUBSTATE(MQGET)
   XBATCHSZ(4,3)                           XMITQ(QM2)
   XQMSGSA(7)                              XQTIME(5000,5000)
   RVERSION(01020300)                      RPRODUCT(FMQ)"
    );
    assert_eq!(
        show(&mut b, "DIS CHS(*)"),
        "\
AMQ8417I: Display Channel Status details.
   CHANNEL(QM1.TO.QM2)                     CHLTYPE(SDR)
   CONNAME(192.0.2.7(1414))                CURRENT
   RQMNAME(QM2)                            STATUS(RUNNING)
   SUBSTATE(MQGET)                         XMITQ(QM2)"
    );
    assert_eq!(
        show(&mut b, "DIS CHS(*) SHORT ALL"),
        "\
AMQ8417I: Display Channel Status details.
   CHANNEL(QM1.TO.QM2)                     CHLTYPE(SDR)
   CONNAME(192.0.2.7(1414))                SHORT
   STATUS(RUNNING)"
    );
    assert_eq!(
        show(&mut b, "DIS CHS(*) SAVED LSTSEQNO"),
        "\
AMQ8417I: Display Channel Status details.
   CHANNEL(QM1.TO.QM2)                     CHLTYPE(SDR)
   CONNAME(192.0.2.7(1414))                LSTSEQNO(100)
   RQMNAME(QM2)                            SAVED
   XMITQ(QM2)
AMQ8417I: Display Channel Status details.
   CHANNEL(QM2.TO.QM1)                     CHLTYPE(RCVR)
   CONNAME( )                              LSTSEQNO(0)
   RQMNAME( )                              SAVED"
    );
    for (command, found) in [
        ("DIS CHS(*) WHERE(STATUS EQ RUNNING)", 1),
        ("DIS CHS(*) WHERE(STATUS NE RUNNING)", 0),
        ("DIS CHS(*) CONNAME('192.0.2.7*')", 1),
        ("DIS CHS(*) CONNAME('192.0.2.8')", 0),
        ("DIS CHS(*) XMITQ(QM2)", 1),
        ("DIS CHS(*) XMITQ(QM3)", 0),
        ("DIS CHS(*) WHERE(INDOUBT EQ YES)", 1),
        ("DIS CHS(*) WHERE(MSGS GT 103)", 1),
    ] {
        assert_eq!(b.run(command).objects.len(), found, "{command}");
    }
}

#[test]
fn every_state_of_a_channel_has_its_word() {
    let words: Vec<&str> = [
        ChannelState::Inactive,
        ChannelState::Starting,
        ChannelState::Binding,
        ChannelState::Requesting,
        ChannelState::Running,
        ChannelState::Paused,
        ChannelState::Stopping,
        ChannelState::Retrying,
        ChannelState::Stopped,
    ]
    .map(ChannelState::as_str)
    .to_vec();
    assert_eq!(
        words.join(" "),
        "INACTIVE STARTING BINDING REQUESTING RUNNING PAUSED STOPPING RETRYING STOPPED"
    );
}

#[test]
fn a_process_is_defined_shown_altered_and_deleted() {
    let mut b = Bench::new();
    assert_eq!(
        show(
            &mut b,
            "DEF PRO(ORDERS) APPLICID('/usr/bin/orders -a') USERDATA(x) DESCR('starts it')"
        ),
        "AMQ8010I: FerryMQ process created."
    );
    assert_eq!(
        show(&mut b, "ALT PROCESS(ORDERS) APPLTYPE(70000)"),
        "AMQ8012I: FerryMQ process changed."
    );
    assert_eq!(
        show(&mut b, "DIS PROCESS(ORDERS)"),
        "\
AMQ8407I: Display Process details.
   PROCESS(ORDERS)                         ALTDATE(2000-02-28)
   ALTTIME(23.59.59)                       APPLICID(/usr/bin/orders -a)
   APPLTYPE(70000)                         DESCR(starts it)
   ENVRDATA( )                             USERDATA(X)"
    );
    assert_eq!(
        show(&mut b, "DIS PRO(*) APPLTYPE WHERE(APPLTYPE EQ UNIX)"),
        "\
AMQ8407I: Display Process details.
   PROCESS(SYSTEM.DEFAULT.PROCESS)         APPLTYPE(UNIX)"
    );
    assert_eq!(
        show(&mut b, "DELETE PROCESS(ORDERS)"),
        "AMQ8011I: FerryMQ process deleted."
    );
    assert_eq!(
        show(&mut b, "DIS PRO(ORDERS)"),
        "AMQ8147E: FerryMQ object ORDERS not found."
    );
}

#[test]
fn a_depth_trigger_that_was_used_is_shown_as_notrigger() {
    let mut b = Bench::new();
    b.must("DEF QL(ORDERS) TRIGGER TRIGTYPE(DEPTH) TRIGDPTH(3) TRIGMPRI(2) PROCESS(P)");
    let shown = "DIS QL(ORDERS) TRIGGER TRIGDPTH";
    assert!(show(&mut b, shown).contains(" TRIGGER"));
    let name = QueueName::new("ORDERS").unwrap();
    let used = QueueStatistics {
        trigger_used: true,
        ..QueueStatistics::default()
    };
    b.status.queues.insert(name, used);
    assert!(show(&mut b, shown).contains("NOTRIGGER"));
}

#[test]
fn a_running_queue_manager_shows_itself_its_listener_and_who_is_connected() {
    let mut b = Bench::new();
    b.must("DEF LSTR(HERE) PORT(1415)");
    b.must("DEF LSTR(ELSEWHERE) PORT(1416)");
    b.status.queue_manager = QueueManagerStatus {
        started: Some(Timestamp::from_millis(951_782_399_999)),
        listens_on: Some(([127, 0, 0, 1], 1415).into()),
        connections: vec![ConnectionStatus {
            id: 0x1f,
            application: "ferry".into(),
            host: None,
            user: "ann".into(),
            channel: Some(ChannelName::new("APP").unwrap()),
            address: "10.0.0.1".into(),
        }],
        replicas: None,
        open: vec![OpenObject {
            connection: 0x1f,
            name: "ORDERS".into(),
            input: "EXCL",
            browse: false,
            output: true,
            inquire: false,
            set: false,
            consumer: None,
            owner: None,
        }],
    };
    b.must("DEF QL(ORDERS)");
    b.must("DEF QL(QUIET)");
    let mut check = |command: &str, expected: &str| {
        let answer = b.run(command);
        let cells: Vec<&str> = answer
            .lines
            .iter()
            .flat_map(|l| l.split_whitespace())
            .collect();
        assert_eq!(cells.join(" "), expected, "{command}");
    };
    check(
        "DIS QMSTATUS",
        "AMQ8705I: Display Queue Manager Status Details. QMNAME(QM1) STATUS(RUNNING)",
    );
    check(
        "DIS QMSTATUS ALL",
        "AMQ8705I: Display Queue Manager Status Details. QMNAME(QM1) STATUS(RUNNING) CHINIT(RUNNING) CMDSERV(RUNNING) \
         CONNS(1) STARTDA(2000-02-28) STARTTI(23.59.59)",
    );
    check(
        "DIS LSSTATUS(*) PORT",
        "AMQ8631I: Display listener status details. LISTENER(HERE) STATUS(RUNNING) PORT(1415)",
    );
    let connection = "AMQ8276I: Display Connection details. CONN(000000000000001F) \
                      EXTCONN(00000000000000000000000000000000)";
    check(
        "DIS CONN(*) WHERE(CHANNEL EQ APP) APPLTAG",
        &format!("{connection} APPLTAG(ferry) CHANNEL(APP) TYPE(CONN)"),
    );
    check(
        "DIS CONN(000000000000001F) TYPE(CONN)",
        &format!(
            "{connection} APPLTAG(ferry) CHANNEL(APP) CONNAME(10.0.0.1) TYPE(CONN) USERID(ann)"
        ),
    );
    check(
        "DIS CONN(*) TYPE(HANDLE) APPLTAG CONNTAG",
        "AMQ8276I: Display Connection details. CONN(000000000000001F) OBJNAME(ORDERS) APPLTAG(ferry) OBJTYPE(QUEUE) \
         TYPE(HANDLE) FMQ8055W: CONNTAG is not shown: FerryMQ does not have it.",
    );
    let status = "AMQ8450I: Display queue status details.";
    check(
        "DIS QS(ORDERS) TYPE(HANDLE) ALL",
        &format!(
            "{status} QUEUE(ORDERS) TYPE(HANDLE) APPLTAG(ferry) BROWSE(NO) CHANNEL(APP) CONN(000000000000001F) \
             CONNAME(10.0.0.1) INPUT(EXCL) INQUIRE(NO) OUTPUT(YES) SET(NO) USERID(ann)"
        ),
    );
    check(
        "DIS QS(QUIET) TYPE(HANDLE)",
        &format!("{status} QUEUE(QUIET) TYPE(HANDLE)"),
    );
    check(
        "DIS CONN(*) WHERE(APPLTAG LK 'x*')",
        "AMQ8461E: No connection matches.",
    );
}
