//! Every RPC against every role. The RPCs come from the protobuf descriptors, so a new one without a row fails.

use std::collections::BTreeSet;

use ferrymq_proto::admin_v1::move_messages_request::To;
use ferrymq_proto::{DESCRIPTOR_SET, admin_v1 as pb, channel_v1, v1};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::traffic::{get_from, put_to};
use prost::Message;
use tonic::Status;
use tonic_prost::ProstCodec;

use crate::identity::support::{Caller, PASSWORD, add_user, one_node, reason, run, start};
use crate::queues_api::{receive_request, send_request};

/// Who is allowed: `A`dministrator, `R`ead-only, `D`ead-letter operator, a`U`ditor, a user with `N`o role, anonymous (`-`), or
/// a `T`eam's operator. Authority records are enabled. They give the team its queues, and the others nothing.
const TABLE: &[(&str, &str)] = &[
    ("Messaging/Put", "AT"),
    ("Messaging/Get", "AT"),
    ("Messaging/Browse", "ART"),
    ("Messaging/Browse dead letters", "ARDT"),
    ("Messaging/Session", "ARDUT"),
    ("Messaging/GetUnitOfWork", "ARDUT"),
    ("Messaging/GetChannelTable", "ARDUT"),
    ("Messaging/Handshake", "ARDUT"),
    ("Messaging/ResolveUnitOfWork", "ARDUT"),
    ("Queues/Send", "AT"),
    ("Queues/Receive", "AT"),
    ("Queues/Ack", "ARDUT"),
    ("Queues/Nack", "ARDUT"),
    ("Monitor/GetStatus", "ARDUT"),
    ("Monitor/ListSchedules", "ARDU"),
    ("Monitor/ListConnections", "ARDU"),
    ("Monitor/ListChannelErrors", "ARDU"),
    ("Monitor/DescribeNode", "ARDU"),
    ("Monitor/ListUniformClusters", "ARDUT"),
    ("Diagnostics/ListReleases", "ARDU"),
    ("Diagnostics/GetLogLevel", "ARDU"),
    ("Diagnostics/SetLogLevel", "A"),
    ("Admin/RunMqsc", "A"),
    ("Admin/RunMqsc display", "ARDUT"),
    ("Admin/RunMqscCommands", "A"),
    ("Admin/ListMembers", "ARDU"),
    ("Admin/Dump", "AR"),
    ("Admin/ListAccount", "ARDUT"),
    ("Admin/ExportDefinitions", "ARDU"),
    ("Admin/GetAutoconfig", "ARDU"),
    ("Admin/CreateBackup", "A"),
    ("Admin/DescribeBackup", "A"),
    ("Admin/ListBackups", "A"),
    ("Plans/CheckPlan", "ARDU"),
    ("Plans/ApplyPlan", "A"),
    ("Upgrades/GetUpgrade", "ARDU"),
    ("Upgrades/ConfirmUpgrade", "A"),
    ("Keys/ListKeys", "ARDU"),
    ("Keys/UseKey", "A"),
    ("Keys/RetireKey", "A"),
    ("Xa/ListBranches", "ARDU"),
    ("Xa/ForceBranch", "A"),
    ("Cluster/CreateJoinToken", "A"),
    ("Cluster/CreateClusterBackup", "A"),
    ("Cluster/RemoveMember", "A"),
    ("Cluster/MoveLeadership", "A"),
    ("Cluster/CreateSnapshot", "A"),
    ("Replication/ListReplicas", "ARDU"),
    ("Replication/SwitchActive", "A"),
    ("Replication/ForceRecovery", "A"),
    ("Replication/ListCopies", "ARDU"),
    ("Replication/RecoverFromCopy", "A"),
    ("Placement/ListPlacement", "ARDU"),
    ("Placement/AddQueueManager", "A"),
    ("Placement/MoveQueueManager", "A"),
    ("Placement/DeleteQueueManager", "A"),
    ("Placement/PlanBalance", "ARDU"),
    ("Placement/DrainNode", "A"),
    ("Placement/SwitchSite", "A"),
    ("Discovery/Locate", "ARDUN-T"),
    // Without the secret of a session, these change and reveal nothing.
    ("Balancing/AwaitMove", "ARDUN-T"),
    ("Balancing/ConfirmArrival", "ARDUN-T"),
    ("Dlq/ListGroups", "ARDUT"),
    ("Dlq/ReadMessage", "ARDT"),
    ("Dlq/BrowseMessages", "ART"),
    ("Dlq/BrowseMessages dead letters", "ARDT"),
    ("Dlq/ListMessages", "ART"),
    ("Dlq/ListMessages dead letters", "ARDT"),
    ("Dlq/FindMessages", "ART"),
    ("Dlq/FindMessages dead letters", "ARDT"),
    ("Dlq/CountMessages", "ARDUT"),
    ("Dlq/MoveMessages", "AT"),
    ("Dlq/MoveMessages dead letters", "ADT"),
    ("Dlq/MoveMessages dead letters elsewhere", "AT"),
    ("Dlq/MoveClusterMessages", "A"),
    ("Dlq/PlanJob", "AT"),
    ("Dlq/PlanJob dead letters", "ADT"),
    ("Dlq/PlanJob dead letters elsewhere", "A"),
    ("Dlq/ControlJob", "ADT"),
    ("Dlq/ListJobs", "ARDUT"),
    ("Dlq/EditMessage", "AT"),
    ("Dlq/EditMessage dead letters", "ADT"),
    ("Dlq/EditMessage dead letters elsewhere", "AT"),
    ("Dlq/PreviewEdit", "AT"),
    ("Dlq/PreviewEdit dead letters", "ADT"),
    ("Dlq/ImportMessages", "A"),
    ("Dlq/DescribeLog", "ARDUT"),
    ("Dlq/PreviewDefinition", "A"),
    ("Dlq/CountCauses", "ART"),
    ("Dlq/CountCauses dead letters", "ARDT"),
    ("Dlq/SearchLog", "ARDUT"),
    ("Dlq/ListRuleHits", "ARDU"),
    ("Dlq/ListAlerts", "ARDUT"),
    ("Auth/WhoAmI", "ARDUNT"),
    ("Auth/ListUsers", "ARU"),
    ("Auth/AddUser", "A"),
    ("Auth/UpdateUser", "A"),
    ("Auth/RemoveUser", "A"),
    ("Auth/ExplainAccess", "ARU"),
    ("Auth/ListAudit", "AU"),
    ("Auth/VerifyAudit", "AU"),
    // No role makes a caller a queue manager or a node.
    ("Channel/Run", ""),
    ("Channel/Serve", ""),
    ("Channel/Ping", ""),
    ("GossipService/Exchange", ""),
    ("MoveRelay/ContinueMove", ""),
    ("UniformMember/PrepareChange", ""),
    ("UniformMember/AskMember", ""),
    ("UniformMember/JoinBackup", ""),
    ("UniformMember/AwaitDefinitions", ""),
    ("RaftService/StreamAppend", ""),
    ("RaftService/Vote", ""),
    ("RaftService/PreVote", ""),
    ("RaftService/TransferLeader", ""),
    ("RaftService/InstallSnapshot", ""),
    ("RaftService/Propose", ""),
    ("RaftService/ProposeAll", ""),
    ("RaftService/ReadIndex", ""),
    ("RaftService/GetStatus", ""),
    ("RaftService/ChangeMembers", ""),
    ("RaftService/Join", ""),
    ("RaftService/GetVoterReport", ""),
    ("RaftService/ReportLostEntry", ""),
    ("BatchService/RunBatch", ""),
    ("ReplicaService/Append", ""),
    ("ReplicaService/Heartbeat", ""),
    ("ReplicaService/Vote", ""),
    ("ReplicaService/TransferLeader", ""),
    ("ReplicaService/OfferSnapshot", ""),
    ("ReplicaService/WriteSnapshot", ""),
    ("ReplicaService/InstallSnapshot", ""),
    ("ReplicaService/Describe", ""),
    ("ReplicaService/FetchBody", ""),
    ("ReplicaService/Inspect", ""),
    ("ReplicaService/DigestRows", ""),
];

const OBJECTS: &str = "ALTER QMGR AUTHREC(ENABLED);DEFINE QLOCAL(FAILED);ALTER QLOCAL(Q) BOQNAME(FAILED);\
    DEFINE CHANNEL(IN) CHLTYPE(RCVR);DEFINE QLOCAL(X) USAGE(XMITQ);DEFINE CHANNEL(OUT) CHLTYPE(SVR) XMITQ(X);\
    SET AUTHREC OBJTYPE(QMGR) GROUP('team') AUTHADD(CONNECT);\
    SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('team') AUTHADD(DSP,BROWSE,GET,PUT,CLR);\
    SET AUTHREC PROFILE(FAILED) OBJTYPE(QUEUE) GROUP('team') AUTHADD(DSP,BROWSE,GET,CLR)";

#[derive(Message)]
struct PlanRequest {
    #[prost(string, repeated, tag = "2")]
    commands: Vec<String>,
    #[prost(uint64, tag = "4")]
    total: u64,
}

#[derive(Message)]
struct PlanResponse {
    #[prost(message, repeated, tag = "2")]
    refusals: Vec<PlanRefusal>,
    #[prost(string, repeated, tag = "3")]
    remarks: Vec<String>,
}

#[derive(Message)]
struct PlanRefusal {
    #[prost(message, required, tag = "2")]
    answer: pb::RunMqscResponse,
}

fn all_paths() -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    let set = prost_types::FileDescriptorSet::decode(DESCRIPTOR_SET).expect("descriptors");
    for file in &set.file {
        for service in &file.service {
            paths.extend(
                service.method.iter().map(|method| {
                    format!("/{}.{}/{}", file.package(), service.name(), method.name())
                }),
            );
        }
    }
    paths
}

/// Sends one message to an RPC of any kind and returns the first response.
async fn call<R: Message + Default + 'static>(
    caller: &Caller,
    path: &str,
    message: impl Message + 'static,
) -> Result<R, Status> {
    let mut grpc = tonic::client::Grpc::new(caller.transport.clone());
    grpc.ready().await.expect("a connection");
    let responses = grpc
        .server_streaming(
            caller.request(message),
            path.parse().expect("a path"),
            ProstCodec::<_, R>::default(),
        )
        .await;
    Ok(responses?.into_inner().message().await?.unwrap_or_default())
}

/// Whether the call gets past authorisation. It may then fail for another reason.
async fn is_allowed(caller: &Caller, path: &str, row: &str) -> bool {
    let queue = if row.contains("dead letters") {
        "FAILED"
    } else {
        "Q"
    }
    .to_owned();
    let target = if row.ends_with("elsewhere") { "Q" } else { "" }.to_owned();
    let command = if row.ends_with("display") {
        "DISPLAY QLOCAL(*)"
    } else {
        "CLEAR QLOCAL(Q)"
    }
    .to_owned();
    let edit = pb::EditMessageRequest {
        queue: queue.clone(),
        target: target.clone(),
        ..Default::default()
    };
    let by_reason = |answer: &pb::RunMqscResponse| {
        if answer.reason == 2035 {
            Err(Status::permission_denied(""))
        } else {
            Ok(())
        }
    };
    let result: Result<(), Status> = match path.rsplit('/').next().expect("a method") {
        "Run" | "Serve" | "Ping" => return Box::pin(is_partner(caller, path)).await,
        "Put" => call(caller, path, put_to("Q", "x")).await,
        "Get" => call(caller, path, get_from("Q")).await,
        "Send" => call(caller, path, send_request("roles", "Q", "x")).await,
        "Receive" => call(caller, path, receive_request("Q", 0)).await,
        "Browse" => {
            call(
                caller,
                path,
                v1::BrowseRequest {
                    queue,
                    ..Default::default()
                },
            )
            .await
        }
        "BrowseMessages" => {
            call(
                caller,
                path,
                pb::BrowseMessagesRequest {
                    queue,
                    ..Default::default()
                },
            )
            .await
        }
        "ListMessages" => {
            let request = pb::ListMessagesRequest {
                queue,
                ..Default::default()
            };
            call(caller, path, request).await
        }
        "FindMessages" => {
            let request = pb::FindMessagesRequest {
                dead_letters_only: row.contains("dead letters"),
                ..Default::default()
            };
            call(caller, path, request).await
        }
        "CountMessages" => {
            let request = pb::CountMessagesRequest {
                queue,
                ..Default::default()
            };
            call(caller, path, request).await
        }
        "CountCauses" => {
            let request = pb::CountCausesRequest {
                queue,
                ..Default::default()
            };
            call(caller, path, request).await
        }
        "PlanJob" => {
            call(
                caller,
                path,
                pb::PlanJobRequest {
                    queue,
                    target,
                    ..Default::default()
                },
            )
            .await
        }
        "EditMessage" => call(caller, path, edit).await,
        "PreviewEdit" => {
            call(
                caller,
                path,
                pb::PreviewEditRequest {
                    edit: Some(edit),
                    ..Default::default()
                },
            )
            .await
        }
        "MoveMessages" => {
            let to = Some(if target.is_empty() {
                To::Origin(pb::ToOrigin {})
            } else {
                To::Target(target)
            });
            call(
                caller,
                path,
                pb::MoveMessagesRequest {
                    queue,
                    to,
                    ..Default::default()
                },
            )
            .await
        }
        "RunMqsc" => call(
            caller,
            path,
            pb::RunMqscRequest {
                command,
                ..Default::default()
            },
        )
        .await
        .and_then(|answer| by_reason(&answer)),
        "RunMqscCommands" => {
            let commands = vec!["DISPLAY QMGR".to_owned(), command];
            let response = call::<pb::RunMqscCommandsResponse>(
                caller,
                path,
                pb::RunMqscCommandsRequest {
                    commands,
                    ..Default::default()
                },
            )
            .await;
            response.and_then(|response| by_reason(&response.answers[1]))
        }
        "ApplyPlan" => {
            let plan = PlanRequest {
                commands: vec!["ALTER QMGR DESCR('x')".to_owned()],
                total: 1,
            };
            let response = call::<PlanResponse>(caller, path, plan).await;
            response.and_then(|it| it.refusals.iter().try_for_each(|it| by_reason(&it.answer)))
        }
        _ => call(caller, path, ()).await,
    };
    if let Err(status) = &result {
        let is_answer = std::error::Error::source(status).is_none();
        assert!(is_answer, "{row}: the connection failed: {status:?}");
    }
    let is_served = result
        .as_ref()
        .err()
        .is_none_or(|status| status.code() != tonic::Code::Unimplemented);
    is_served && reason(result) != 2035
}

/// Message channels refuse with a frame, not with a status.
async fn is_partner(caller: &Caller, path: &str) -> bool {
    use channel_v1::{
        Bind, Call, PingRequest, PingResponse, RunRequest, RunResponse, run_request, run_response,
    };
    let (version, channel, queue_manager) = (1, "IN".to_owned(), "QM2".to_owned());
    let answer = if path.ends_with("Ping") {
        format!(
            "{:?}",
            call::<PingResponse>(
                caller,
                path,
                PingRequest {
                    version,
                    channel,
                    queue_manager,
                    ..Default::default()
                }
            )
            .await
        )
    } else if path.ends_with("Serve") {
        let frame = Some(run_response::Frame::Call(Call {
            version,
            channel: "OUT".to_owned(),
            queue_manager,
            ..Default::default()
        }));
        format!(
            "{:?}",
            call::<RunRequest>(
                caller,
                path,
                RunResponse {
                    frame,
                    details: None
                }
            )
            .await
        )
    } else {
        let bind = Bind {
            version,
            channel,
            queue_manager,
            queue_manager_id: vec![7; 16].into(),
            ..Default::default()
        };
        format!(
            "{:?}",
            call::<RunResponse>(
                caller,
                path,
                RunRequest {
                    frame: Some(run_request::Frame::Bind(bind))
                }
            )
            .await
        )
    };
    !answer.contains("reason: NotAuthorized")
}

#[tokio::test]
async fn a_plan_that_is_cut_short_changes_nothing() {
    let nodes = start(Nodes::prepare(1, true).await).await;
    let caller = Caller::connect(&nodes, 1, Some("admin")).await;
    // The second attempt would find the queue, had the first defined it.
    for (total, is_applied) in [(2, false), (1, true)] {
        let commands = vec!["DEFINE QLOCAL(FIRST)".to_owned()];
        let path = "/ferrymq.admin.v1.Plans/ApplyPlan";
        let answer = call::<PlanResponse>(&caller, path, PlanRequest { commands, total }).await;
        assert_eq!(answer.is_ok_and(|it| it.refusals.is_empty()), is_applied);
    }
}

async fn send_plan(caller: &Caller, method: &str, command: &str) -> Result<PlanResponse, Status> {
    let plan = PlanRequest {
        commands: vec![command.to_owned()],
        total: 1,
    };
    call(caller, &format!("/ferrymq.admin.v1.Plans/{method}"), plan).await
}

#[tokio::test]
async fn a_dry_run_warns_exactly_if_its_caller_may_not_apply_the_plan() {
    let nodes = one_node().await;
    add_user(&nodes, "reader --role read-only");
    let reader = Caller::connect(&nodes, 1, None)
        .await
        .with_password("reader", PASSWORD);
    let mut applied = 0;
    for grant in [
        "PROFILE(Q) OBJTYPE(QUEUE) AUTHADD(CHG)",
        "PROFILE('@class') OBJTYPE(QUEUE) AUTHADD(CRT)",
        "PROFILE('**') OBJTYPE(QUEUE) AUTHADD(ALLADM)",
        "OBJTYPE(QMGR) AUTHADD(CHG)",
    ] {
        run(
            &nodes,
            1,
            &format!("SET AUTHREC {grant} PRINCIPAL('reader')"),
        )
        .await;
        for command in [
            "ALTER QLOCAL(Q) DESCR('x')",
            &format!("DEFINE QLOCAL(N{applied})"),
            "ALTER QMGR DESCR('x')",
            "ALTER QMGR UNICLUS(U)",
            "SET CHLAUTH(X) TYPE(BLOCKUSER) USERLIST('x') ACTION(REPLACE)",
            "SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
        ] {
            let send = async |method| send_plan(&reader, method, command).await.unwrap();
            let warnings = send("CheckPlan").await.remarks;
            let is_applied = send("ApplyPlan").await.refusals.is_empty();
            assert_eq!(warnings.is_empty(), is_applied, "{command} after {grant}");
            applied += usize::from(is_applied);
        }
    }
    assert!((5..20).contains(&applied), "{applied}");
}

#[tokio::test]
async fn regression_a_dry_run_warns_if_the_channel_maps_or_refuses_its_caller() {
    let nodes = one_node().await;
    add_user(&nodes, "reader --role read-only");
    nodes.expect_logged(&["AMQ9558E"]);
    let grants = "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('reader','clerk') AUTHADD(CONNECT,DSP,CHG)";
    run(&nodes, 1, grants).await;
    let mapping = "SET CHLAUTH(APP) TYPE(USERMAP) CLNTUSER('reader')";
    for (change, is_allowed) in [
        ("ALTER CHANNEL(APP) CHLTYPE(SVRCONN) MCAUSER('clerk')", true),
        ("ALTER AUTHINFO(PW) AUTHTYPE(IDPWOS) ADOPTCTX(NO)", false),
        ("ALTER AUTHINFO(PW) AUTHTYPE(IDPWOS) ADOPTCTX(YES)", true),
        (&format!("{mapping} MCAUSER('clerk')"), false),
        (
            &format!("{mapping} MCAUSER('unknown') ACTION(REPLACE)"),
            false,
        ),
        (&format!("{mapping} ACTION(REMOVE)"), true),
        ("STOP CHANNEL(APP)", false),
    ] {
        run(&nodes, 1, change).await;
        let reader = Caller::connect(&nodes, 1, None)
            .await
            .with_password("reader", PASSWORD);
        let send = async |method| send_plan(&reader, method, "ALTER QMGR DESCR('x')").await;
        let warnings = send("CheckPlan").await.expect(change).remarks;
        let is_applied = send("ApplyPlan")
            .await
            .is_ok_and(|it| it.refusals.is_empty());
        assert_eq!(
            (warnings.is_empty(), is_applied),
            (is_allowed, is_allowed),
            "{change}"
        );
    }
}

#[tokio::test]
async fn every_rpc_admits_exactly_the_listed_roles() {
    let nodes = Nodes::prepare(1, true).await;
    nodes.configure(1, "auth", r#"role_peers = { auditor = ["CN=other"] }"#);
    let nodes = start(nodes).await;
    run(&nodes, 1, OBJECTS).await;
    let anonymous = Caller::connect(&nodes, 1, None).await;
    let mut callers = Vec::new();
    for (letter, role) in [
        ("A", "--role administrator"),
        ("R", "--role read-only"),
        ("D", "--role dlq-operator"),
        ("U", "--role auditor"),
        ("N", ""),
        ("T", "--group team"),
    ] {
        add_user(&nodes, &format!("{letter} {role}"));
        callers.push((letter, anonymous.with_password(letter, PASSWORD)));
    }
    callers.push(("-", anonymous));
    let by_certificate = Caller::connect(&nodes, 1, Some("other")).await;
    let config = std::fs::read_to_string(nodes.path("n1.toml")).unwrap();
    let peer_address = config
        .lines()
        .find_map(|line| line.strip_prefix("peer = "))
        .unwrap()
        .trim_matches('"');
    let at_peer_port = Caller::connect_to(&nodes, peer_address, Some("admin")).await;

    let mut wrong = Vec::new();
    for path in all_paths() {
        let rpc = path.rsplit('.').next();
        let rows: Vec<_> = TABLE
            .iter()
            .filter(|(row, _)| row.split(' ').next() == rpc)
            .collect();
        if rows.is_empty() {
            wrong.push(format!("{path} has no row"));
        }
        for (row, expected) in rows {
            let mut cells: Vec<_> = callers
                .iter()
                .map(|(letter, caller)| (*letter, caller, expected.contains(letter)))
                .collect();
            if !expected.is_empty() {
                cells.push((
                    "an auditor's certificate",
                    &by_certificate,
                    expected.contains('U'),
                ));
                cells.push(("an administrator at the peer port", &at_peer_port, false));
            } else if call::<()>(&at_peer_port, &path, ()).await.is_ok() {
                wrong.push(format!("{row} serves an administrator at the peer port"));
            }
            for (who, caller, allowed) in cells {
                if Box::pin(is_allowed(caller, &path, row)).await != allowed {
                    wrong.push(format!("{row} for {who}: allowed should be {allowed}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_role_confines_its_holder_without_authority_records() {
    let nodes = one_node().await;
    add_user(&nodes, "reader --role read-only");
    let anonymous = Caller::connect(&nodes, 1, None).await;
    let reader = anonymous.with_password("reader", PASSWORD);
    assert_eq!([anonymous.put().await, reader.put().await], [0, 2035]);
    let mqsc = async |command: &str| {
        let request = pb::RunMqscRequest {
            command: command.to_owned(),
            ..Default::default()
        };
        call::<pb::RunMqscResponse>(&reader, "/ferrymq.admin.v1.Admin/RunMqsc", request).await
    };
    assert!(mqsc("DISPLAY QLOCL(*)").await.unwrap().syntax_error);
    assert!(
        mqsc("CLEAR QLOCAL(Q)")
            .await
            .unwrap_err()
            .message()
            .contains("needs the role administrator")
    );
}

#[tokio::test]
async fn a_report_needs_put_authority_for_the_reply_queue() {
    let nodes = one_node().await;
    let grant = |queue| {
        format!("SET AUTHREC PROFILE({queue}) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)")
    };
    run(
        &nodes,
        1,
        "DEFINE QLOCAL(PAYROLL);SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)",
    )
    .await;
    run(&nodes, 1, &grant("Q")).await;
    let caller = Caller::connect(&nodes, 1, Some("app")).await;
    let put = async |report| {
        let mut put = put_to("Q", "x");
        put.message.as_mut().unwrap().descriptor = Some(v1::MessageDescriptor {
            report,
            reply_to_queue: "PAYROLL".into(),
            ..Default::default()
        });
        reason(caller.send(put).await)
    };
    // Arrival, delivery, expiration and exception reports, each with full data.
    for report in [0x700, 0x3800, 0xe0_0000, 0x700_0000] {
        assert_eq!(put(report).await, 2035);
    }
    assert_eq!(put(0).await, 0);
    run(&nodes, 1, &grant("PAYROLL")).await;
    assert_eq!(put(0x700).await, 0);
    nodes.wait_depth(1, "PAYROLL", 1).await;
}

#[tokio::test]
async fn a_receiver_needs_put_authority_for_a_local_reply_queue() {
    let nodes = start(Nodes::prepare(2, false).await).await;
    nodes.link(2, 1).await;
    let confined = "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(RCVR) MCAUSER('mca');\
        SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('mca') AUTHADD(SETALL);\
        SET AUTHREC PROFILE(IN) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)";
    run(&nodes, 1, confined).await;
    let caller = Caller::connect(&nodes, 2, Some("app")).await;
    // An arrival report, then an exception report too, which is dead-lettered along with its message.
    for (report, depth) in [(0x700, 1), (0x700_0700, 3)] {
        let mut put = put_to("OUT.1", "x");
        let descriptor = put.message.as_mut().unwrap().descriptor.as_mut().unwrap();
        descriptor.report = report;
        descriptor.reply_to_queue = "Q".into();
        descriptor.reply_to_queue_manager = "QM1".into();
        caller.send(put).await.unwrap();
        nodes.wait_depth(1, "DLQ", depth).await;
        assert_eq!(nodes.depth(1, "Q").await, 0);
    }
}

#[tokio::test]
async fn credentials_take_precedence_over_an_administrators_certificate() {
    let nodes = one_node().await;
    run(&nodes, 1, "ALTER QMGR CONNAUTH(' ') AUTHREC(ENABLED)").await;
    for (user, role) in [("oncall", "--role dlq-operator"), ("admin", "")] {
        add_user(&nodes, &format!("{user} {role}"));
        let caller = Caller::connect(&nodes, 1, Some("admin"))
            .await
            .with_password(user, PASSWORD);
        for rpc in ["RunMqsc", "RunMqscCommands"] {
            let path = format!("/ferrymq.admin.v1.Admin/{rpc}");
            assert!(
                !Box::pin(is_allowed(&caller, &path, rpc)).await,
                "{user}: {rpc}"
            );
        }
    }
}
