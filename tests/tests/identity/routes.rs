//! Every route of a message, tried against the closed queue `PAYROLL` of QM2 by an application, a channel and a dead-letter operator.

use std::collections::BTreeSet;
use std::process::Command;

use bytes::Bytes;
use ferrymq_client::{Client, ClientError, wire};
use ferrymq_proto::DESCRIPTOR_SET;
use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{Nodes, private_address};
use ferrymq_tests::command_line::{assert_has, check, text};
use ferrymq_tests::traffic::{open_input, put_to, subscribe_to, text_property};
use ferrymq_tests::warnings::REFUSALS;
use ferrymq_types::{DeadLetterHeader, MessageDescriptor, ReasonCode, Timestamp};
use prost::Message as _;

use crate::identity::support::{PASSWORD, add_user, run};

const SECRET: &str = "salary of the director";
const APP: &str = "--cert app.crt --key app.key --channel APP.SVRCONN";
const ONCALL: &str = "--user oncall --password-file password";

/// The report options `MQRO_COA_WITH_FULL_DATA`, `MQRO_EXPIRATION_WITH_FULL_DATA` and `MQRO_EXCEPTION_WITH_FULL_DATA`.
const REPORTS: [u32; 3] = [0x700, 0xE0_0000, 0x700_0000];

const OBJECTS: &str = "DEFINE QLOCAL(PAYROLL) DEFPSIST(YES);DEFINE QALIAS(PAYROLL.ALIAS) TARGET(PAYROLL);\
    DEFINE CHANNEL(ADMIN) CHLTYPE(SVRCONN);DEFINE QLOCAL(IN.BACKOUT);ALTER QLOCAL(IN) BOQNAME(IN.BACKOUT);DEFINE QLOCAL(HR) INITQ(PAYROLL.INITQ);\
    DEFINE QMODEL(MODEL) DEFTYPE(PERMDYN);DEFINE REDELIVERY('PAYROLL.>') DLQMODE(INDIVIDUAL) EXPACT(EXPIRYQ);\
    SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') AUTHADD(CONNECT,DSP);\
    SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,GET,BROWSE,DSP);\
    SET AUTHREC PROFILE('PAYROLL.**') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE);\
    SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE);SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(NONE);\
    SET AUTHREC PROFILE('EXP.**') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE);\
    SET AUTHREC PROFILE('SYSTEM.BASE.TOPIC') OBJTYPE(TOPIC) GROUP('Applications') AUTHADD(PUB,SUB,RESUME);\
    SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('mca') AUTHADD(SETALL);\
    SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL);\
    SET AUTHREC PROFILE('PAYROLL.**') OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(NONE);\
    SET CHLAUTH(QM1.TO.QM2) TYPE(QMGRMAP) QMNAME(QM1) MCAUSER('mca');ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) MRRTY(0)";

#[derive(Debug, Clone, Copy)]
enum Route {
    Put,
    Get,
    Alias,
    Channel,
    Report,
    Trigger,
    Publication,
    TopicName,
    Subscription,
    DynamicQueue,
    Backout,
    Expiry,
    OwnHeader,
    Retry,
    Rule,
    RuleRetry,
    Move,
    Edit,
    Import,
    Undo,
    Show,
    Export,
    Log,
    Poison,
    Rest,
    Amqp,
}

/// The routes, with the calls that take them: RPCs, calls of a session, and targets of a move.
const ROUTES: &[(Route, &str)] = &[
    (
        Route::Put,
        "Messaging/Put Queues/Send Queues/Ack SessionCall/put SessionCall/chunk SessionCall/open",
    ),
    (
        Route::Get,
        "Messaging/Get Queues/Receive Messaging/Browse SessionCall/get SessionCall/browse SessionCall/consume",
    ),
    (Route::Alias, ""),
    (Route::Channel, "Channel/Run Channel/Serve"),
    (Route::Report, ""),
    (Route::Trigger, "Admin/RunMqsc Admin/RunMqscCommands"),
    (Route::Publication, "SessionCall/request_publications"),
    (Route::TopicName, ""),
    (Route::Subscription, "SessionCall/subscribe"),
    (Route::DynamicQueue, ""),
    (Route::Backout, "SessionCall/back SessionCall/settle"),
    (Route::Expiry, ""),
    (Route::OwnHeader, ""),
    (
        Route::Retry,
        "Dlq/MoveMessages Dlq/MoveClusterMessages Dlq/PlanJob Dlq/ControlJob MoveMessagesRequest/origin",
    ),
    (Route::Rule, "MoveMessagesRequest/forward"),
    (Route::RuleRetry, ""),
    (
        Route::Move,
        "MoveMessagesRequest/target MoveMessagesRequest/nowhere",
    ),
    (Route::Edit, "Dlq/EditMessage Dlq/PreviewEdit"),
    (Route::Import, "Dlq/ImportMessages"),
    (Route::Undo, "MoveMessagesRequest/back"),
    (Route::Show, "Dlq/ReadMessage"),
    (
        Route::Export,
        "Dlq/BrowseMessages Dlq/ListMessages Dlq/FindMessages Admin/Dump Admin/CreateBackup",
    ),
    (Route::Log, "Admin/ListAccount Dlq/ListGroups"),
    (Route::Poison, ""),
    (Route::Rest, ""),
    (Route::Amqp, ""),
];

/// Calls that neither name a queue for a message nor return one.
const NO_ROUTE: &str = "Queues/Nack Messaging/Handshake Messaging/GetChannelTable Messaging/Session Messaging/GetUnitOfWork \
    Messaging/ResolveUnitOfWork Channel/Ping Admin/ListMembers Admin/ExportDefinitions Admin/GetAutoconfig Admin/DescribeBackup \
    Admin/ListBackups Dlq/CountMessages Dlq/ListJobs Dlq/ListAlerts Dlq/DescribeLog \
    Dlq/PreviewDefinition Dlq/CountCauses Dlq/SearchLog Dlq/ListRuleHits SessionCall/begin SessionCall/commit SessionCall/credit SessionCall/cancel \
    SessionCall/close SessionCall/unlock SessionCall/inquire SessionCall/set";

/// Services of operators and nodes that handle no single messages.
const OTHER_SERVICES: &str = "Auth Balancing BatchService Cluster Diagnostics Discovery GossipService Keys Monitor RaftService ReplicaService \
    MoveRelay Placement Plans Replication UniformMember Upgrades Xa";

#[test]
fn every_call_belongs_to_a_route_or_carries_no_message() {
    let mut calls = BTreeSet::new();
    for file in prost_types::FileDescriptorSet::decode(DESCRIPTOR_SET)
        .unwrap()
        .file
    {
        for service in file
            .service
            .iter()
            .filter(|s| !OTHER_SERVICES.split(' ').any(|other| other == s.name()))
        {
            calls.extend(
                service
                    .method
                    .iter()
                    .map(|method| format!("{}/{}", service.name(), method.name())),
            );
        }
        for message in file
            .message_type
            .iter()
            .filter(|m| ["SessionCall", "MoveMessagesRequest"].contains(&m.name()))
        {
            let choices = message
                .field
                .iter()
                .filter(|f| f.oneof_index.is_some() && !f.proto3_optional());
            calls.extend(choices.map(|field| format!("{}/{}", message.name(), field.name())));
        }
    }
    let lists = ROUTES.iter().map(|(_, calls)| *calls).chain([NO_ROUTE]);
    let listed: BTreeSet<String> = lists
        .flat_map(str::split_whitespace)
        .map(str::to_owned)
        .collect();
    assert_eq!(
        calls, listed,
        "a new call needs a row in ROUTES or NO_ROUTE"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_reaches_or_reads_a_closed_queue() {
    let site = Site::start().await;
    for (route, _) in ROUTES {
        eprintln!("route {route:?}");
        site.admin("mqsc -e CLEAR~QLOCAL(DLQ)");
        site.admin("mqsc -e CLEAR~QLOCAL(PAYROLL)");
        let secret = site.admin(&format!(
            "put PAYROLL {} --channel ADMIN",
            SECRET.replace(' ', "~")
        ));
        let expected = Box::pin(site.attempt(*route, secret.trim())).await;
        let depth = site
            .nodes
            .attribute(2, "DISPLAY QLOCAL(PAYROLL)", "CURDEPTH")
            .await;
        assert_eq!(depth, Some(expected.to_string()), "{route:?}");
    }
}

struct Site {
    nodes: Nodes,
    rest: String,
}

impl Site {
    async fn start() -> Self {
        let mut nodes = Nodes::prepare(2, false).await;
        nodes.expect_logged(REFUSALS);
        let https = private_address();
        nodes.configure(2, "listen", &format!("https = \"{https}\""));
        nodes.listen_amqp(2);
        for number in [1, 2] {
            nodes.bring_up(number).await;
        }
        nodes.link(1, 2).await;
        run(&nodes, 2, OBJECTS).await;
        // Node 1 has no part in it, but this writes the password file.
        add_user(&nodes, "unused");
        let site = Self {
            nodes,
            rest: format!("https://{https}/api/v1"),
        };
        site.admin("auth user add oncall --role dlq-operator --new-password-file password");
        site.admin("auth user add web --group Applications --new-password-file password");
        site
    }

    /// Runs a command at a node, and returns whether it succeeded and all that it printed. `~` stands for a blank.
    fn cli(&self, node: usize, arguments: &str) -> (bool, String) {
        let words: Vec<String> = arguments
            .split_whitespace()
            .map(|word| word.replace('~', " "))
            .collect();
        let output = self
            .nodes
            .run(node, &words.iter().map(String::as_str).collect::<Vec<_>>());
        (
            output.status.success(),
            text(&output.stdout) + &text(&output.stderr),
        )
    }

    #[track_caller]
    fn admin(&self, arguments: &str) -> String {
        let (succeeded, output) = self.cli(2, arguments);
        assert!(succeeded, "{arguments}: {output}");
        output
    }

    #[track_caller]
    fn allowed(&self, who: &str, arguments: &str) -> String {
        let output = self.admin(&format!("{arguments} {who}"));
        assert!(!output.contains(SECRET), "{arguments}: {output}");
        output
    }

    #[track_caller]
    fn refused(&self, who: &str, arguments: &str) {
        let (succeeded, output) = self.cli(2, &format!("{arguments} {who}"));
        let names_reason = ["2035", "AMQ8135E"]
            .iter()
            .any(|code| output.contains(code));
        assert!(
            !succeeded && names_reason && !output.contains(SECRET),
            "{arguments}: {output}"
        );
    }

    async fn client(&self, node: usize, name: &str) -> Client {
        Client::connect(&self.nodes.application_as(node, name))
            .await
            .expect("a connection")
    }

    /// A put is refused at QM2. At QM1, which has no records, it is accepted; QM2 then dead-letters it, and no retry takes it further than the channel may.
    async fn refused_everywhere(&self, put: wire::PutRequest) {
        assert_eq!(
            code(self.client(2, "app").await.put(put.clone()).await),
            2035
        );
        self.send(put).await;
        let queues = ["DLQ", "IN.BACKOUT", "IN"];
        for queue in queues.iter().chain(&queues) {
            self.cli(2, &format!("dlq retry {queue} --all --yes"));
        }
        for queue in queues {
            self.admin(&format!("mqsc -e CLEAR~QLOCAL({queue})"));
        }
    }

    /// Sends a message that the channel may not put, and returns the id of the dead letter.
    async fn send(&self, mut put: wire::PutRequest) -> String {
        put.object_queue_manager = "QM2".into();
        // An exception report is refused and dead-lettered too.
        let descriptor = put.message.as_ref().and_then(|m| m.descriptor.as_ref());
        let has_report = descriptor.is_some_and(|d| d.report == REPORTS[2]);
        let done = self
            .client(1, "app")
            .await
            .put(put)
            .await
            .expect("QM1 accepts it");
        self.nodes
            .wait_depth(2, "DLQ", if has_report { 2 } else { 1 })
            .await;
        // That depth counts a batch before its commit.
        self.nodes.wait_depth(1, "QM2", 0).await;
        ferrymq_types::MessageId::from_slice(&done.message_id)
            .expect("an id")
            .to_string()
    }

    async fn create_queue(&self, name: &str) -> u32 {
        let session = self.nodes.session(2).await;
        let open = wire::OpenCall {
            dynamic_queue: name.into(),
            ..open_input("MODEL", wire::InputUse::AsQueueDefined)
        };
        code(session.open(open).await)
    }

    /// A topic alias, and the name that takes cluster publications. Retries and new messages are delivered once the channel may publish.
    async fn publish_by_queue_names(&self) {
        let commands = "DEFINE TOPIC(WAGES) TOPICSTR('wages');DEFINE QALIAS(WAGES.ALIAS) TARGTYPE(TOPIC) TARGET(WAGES);\
            DEFINE SUB('wages') TOPICOBJ(WAGES) DEST(PAYROLL);DEFINE QLOCAL(QM9) USAGE(XMITQ);\
            SET AUTHREC PROFILE(QM9) OBJTYPE(RQMNAME) GROUP('Applications') AUTHADD(PUT);\
            SET AUTHREC PROFILE('SYSTEM.BASE.TOPIC') OBJTYPE(TOPIC) GROUP('Applications') AUTHRMV(PUB)";
        run(&self.nodes, 2, commands).await;
        run(&self.nodes, 2, "DEFINE QREMOTE(HERE) RQMNAME(QM2)").await;
        self.refused(APP, "put WAGES.ALIAS x");
        self.refused(APP, "put WAGES.ALIAS@HERE x");
        self.refused(APP, "put SYSTEM.INTER.QMGR.PUBS@QM9 x");
        self.allowed(APP, "put WAGES.ALIAS@QM9 x");
        let (_, explained) = self.cli(
            2,
            "auth explain app WAGES.ALIAS --group Applications --need put",
        );
        assert!(explained.contains("OBJTYPE(TOPIC)"), "{explained}");
        let topic = text_property("mqps.Top", "wages");
        let descriptor = wire::MessageDescriptor {
            properties: vec![topic],
            ..wire::MessageDescriptor::default()
        };
        let puts = [
            put_to("WAGES.ALIAS", "x"),
            with_descriptor("SYSTEM.INTER.QMGR.PUBS", "x".into(), descriptor),
        ];
        // This name becomes a topic alias only after its message has arrived.
        for put in puts.clone().into_iter().chain([put_to("LATE.ALIAS", "x")]) {
            self.send(put).await;
            self.admin("dlq move DLQ IN.BACKOUT --all");
        }
        let late = "DEFINE QALIAS(LATE.ALIAS) TARGTYPE(TOPIC) TARGET(WAGES);\
            SET AUTHREC PROFILE(LATE.ALIAS) OBJTYPE(QUEUE) PRINCIPAL('oncall') AUTHADD(PUT)";
        run(&self.nodes, 2, late).await;
        self.refused(ONCALL, "dlq retry IN.BACKOUT --all");
        self.refused(ONCALL, "dlq move IN.BACKOUT LATE.ALIAS --all");
        assert_eq!(self.nodes.depth(2, "IN.BACKOUT").await, 3);
        let grant = "SET AUTHREC PROFILE(WAGES) OBJTYPE(TOPIC) PRINCIPAL('mca') AUTHADD(PUB)";
        run(&self.nodes, 2, grant).await;
        self.allowed(ONCALL, "dlq retry IN.BACKOUT --all");
        for mut put in puts {
            put.object_queue_manager = "QM2".into();
            assert_eq!(code(self.client(1, "app").await.put(put).await), 0);
        }
        self.nodes.wait_depth(2, "PAYROLL", 6).await;
        self.admin("mqsc -e DELETE~SUB('wages')");
    }

    /// Links of every kind, and the queues that AMQP clients can create.
    async fn try_amqp(&self) {
        let Some(rhea) = StockClient::find(Library::Rhea) else {
            return;
        };
        let channel = "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP) AUTOQ(MODEL) TMPMODEL(PAYROLL.MODEL);DEFINE QMODEL(PAYROLL.MODEL)";
        run(&self.nodes, 2, channel).await;
        let endpoint = Endpoint::of(&self.nodes, 2);
        let attempt = |operation| rhea.attempt(&endpoint, &serde_json::json!({}), operation);
        attempt("send CREATED").expect("an open queue");
        for operation in [
            "send PAYROLL",
            "send PAYROLL.ALIAS",
            "send queue://QM2/PAYROLL",
            "send PAYROLL.NEW",
            "relay PAYROLL",
            "relay PAYROLL.NEW",
            "receive PAYROLL",
            "receive PAYROLL.ALIAS",
            "browse PAYROLL",
            "temporary",
        ] {
            let refusal = attempt(operation).expect_err(operation);
            assert!(
                refusal.starts_with("amqp:unauthorized-access: 2035"),
                "{operation}: {refusal}"
            );
        }
    }

    /// Tries a route, and returns how many messages belong on `PAYROLL` afterwards.
    #[expect(clippy::too_many_lines, reason = "one short arm for each route")]
    async fn attempt(&self, route: Route, secret: &str) -> u32 {
        let intruder = || put_to("PAYROLL", "x");
        match route {
            Route::Put => {
                assert_eq!(
                    code(self.client(2, "app").await.put(intruder()).await),
                    2035
                );
                self.refused(APP, "put PAYROLL x");
                self.refused(APP, "put PAYROLL@QM2 x");
            }
            Route::Get => {
                self.refused(APP, "get PAYROLL");
                self.refused(APP, "browse PAYROLL");
                self.refused(
                    ONCALL,
                    "browse PAYROLL --channel APP.SVRCONN --cert app.crt --key app.key",
                );
            }
            Route::Alias => {
                self.refused_everywhere(put_to("PAYROLL.ALIAS", "x")).await;
                self.refused(APP, "get PAYROLL.ALIAS");
            }
            Route::Channel => self.refused_everywhere(intruder()).await,
            Route::Report => {
                for report in REPORTS {
                    self.refused_everywhere(with_report(report)).await;
                }
            }
            Route::Trigger => {
                assert_eq!(self.create_queue("PAYROLL.INITQ").await, 2035);
                assert_eq!(self.create_queue("TRIGGERED").await, 0);
                self.refused(
                    APP,
                    "mqsc -e ALTER~QLOCAL(TRIGGERED)~TRIGGER~INITQ(PAYROLL)",
                );
            }
            Route::Publication => {
                let session = self.nodes.session(2).await;
                let to_payroll = wire::SubscribeCall {
                    queue: "PAYROLL".into(),
                    ..subscribe_to("", "news")
                };
                assert_eq!(code(session.subscribe(to_payroll).await), 2035);
            }
            Route::TopicName => {
                self.publish_by_queue_names().await;
                return 6;
            }
            Route::Subscription => {
                let resume = async |name, subscription_name| {
                    let session = self
                        .client(2, name)
                        .await
                        .session()
                        .await
                        .expect("a session");
                    session
                        .subscribe(subscribe_to(subscription_name, "news"))
                        .await?
                        .close()
                        .await
                };
                assert_eq!(code(resume("app", "mine").await), 0);
                assert_eq!(code(resume("other", "mine").await), 2035);
                assert_eq!(code(resume("app", "mine").await), 0);
                self.admin("pub news x --channel ADMIN");
                self.admin("sub news --durable mine --count 1 --remove --channel ADMIN");
                run(
                    &self.nodes,
                    2,
                    "DEFINE SUB('shared') TOPICSTR('news') DESTCLAS(MANAGED)",
                )
                .await;
                assert_eq!(code(resume("other", "shared").await), 0);
                run(
                    &self.nodes,
                    2,
                    "ALTER SUB('shared') SUBUSER('app') VARUSER(FIXED)",
                )
                .await;
                assert_eq!(code(resume("other", "shared").await), 2035);
                assert_eq!(code(resume("app", "shared").await), 0);
            }
            Route::DynamicQueue => {
                for name in [
                    "SYSTEM.RETAINED.PUB.QUEUE",
                    "SYSTEM.CLUSTER.TRANSMIT.TO.QM1",
                    "SYSTEM.MANAGED.DURABLE.*",
                    "SYSTEM.REMOVED.MESSAGES",
                    "DLQ.PAYROLL",
                    "EXP.PAYROLL",
                ] {
                    assert_eq!(self.create_queue(name).await, 2011, "{name}");
                }
                assert_eq!(self.create_queue("SYSTEMATIC.*").await, 0);
                // A queue with the name of a queue manager does not block the way there.
                let commands = "DEFINE QLOCAL(HUB) USAGE(XMITQ);ALTER QMGR DEFXMITQ(HUB);DEFINE QREMOTE(FAR) RNAME(IN) RQMNAME(QM8)";
                run(&self.nodes, 2, commands).await;
                assert_eq!(self.create_queue("QM8").await, 0);
                self.admin("put IN@QM8 x --channel ADMIN");
                self.admin("put FAR x --channel ADMIN");
                self.nodes.wait_depth(2, "HUB", 2).await;
            }
            Route::Backout => {
                assert_eq!(self.create_queue("FAILING").await, 0);
                self.refused(
                    APP,
                    "mqsc -e ALTER~QLOCAL(FAILING)~BOTHRESH(1)~BOQNAME(PAYROLL)",
                );
            }
            Route::Expiry => {
                self.admin("put PAYROLL old --expiry 100ms --channel ADMIN");
                self.nodes.wait_depth(2, "EXP.PAYROLL", 1).await;
                self.refused(APP, "browse EXP.PAYROLL");
            }
            Route::OwnHeader => {
                for names in [&["PAYROLL"][..], &["IN.BACKOUT", "PAYROLL"]] {
                    self.refused_everywhere(with_headers(names)).await;
                }
                assert_eq!(
                    code(self.client(2, "app").await.put(with_headers(&["IN"])).await),
                    0
                );
                self.allowed(ONCALL, "dlq retry IN.BACKOUT --all --yes");
            }
            Route::Retry => {
                self.send(intruder()).await;
                self.refused("", "dlq retry --all --yes");
                self.refused(ONCALL, "dlq jobs plan DLQ --to PAYROLL");
                // The check is repeated for the user that the channel ran as.
                run(&self.nodes, 2, "SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)").await;
                self.allowed(ONCALL, "dlq retry DLQ --all --yes");
                run(
                    &self.nodes,
                    2,
                    "SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHRMV(PUT,SETALL)",
                )
                .await;
                return 2;
            }
            Route::Rule => {
                self.send(intruder()).await;
                for action in ["RETRY", "FWD) FWDQ(&DESTQ) HEADER(NO"] {
                    let table = format!("WAIT(NO) RETRYINT(1)\nACTION({action})\n");
                    std::fs::write(self.nodes.path("rules"), table).expect("write the table");
                    let (_, output) = self.cli(2, "dlq run -f rules DLQ");
                    assert_has(&output, "is refused: MQRC_NOT_AUTHORIZED");
                }
                std::fs::write(
                    self.nodes.path("rules"),
                    "WAIT(NO)\nACTION(RETRY) PUTAUT(CTX)\n",
                )
                .expect("write the table");
                assert!(
                    self.cli(2, "dlq run -f rules DLQ")
                        .1
                        .contains("PUTAUT(CTX) cannot be enforced")
                );
            }
            Route::RuleRetry => {
                self.send(intruder()).await;
                let grant = "SET AUTHREC PROFILE(DLQ) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)";
                run(&self.nodes, 2, grant).await;
                let allowed = wire::PutRequest {
                    queue: "DLQ".into(),
                    ..with_headers(&["HR"])
                };
                assert_eq!(code(self.client(2, "app").await.put(allowed).await), 0);
                // Both are due at once, so the rule has tried the first when the second arrives.
                run(
                    &self.nodes,
                    2,
                    "DEFINE DLQRULE(ALL) DLQACT(RETRY) CYCLEDELAY(0)",
                )
                .await;
                self.nodes.wait_depth(2, "HR", 1).await;
                run(&self.nodes, 2, "DELETE DLQRULE(ALL)").await;
            }
            Route::Move => {
                self.refused(ONCALL, "dlq move PAYROLL DLQ --all --yes");
                self.refused(ONCALL, "dlq purge PAYROLL --all --yes");
                self.send(intruder()).await;
                self.refused(ONCALL, "dlq move DLQ PAYROLL --all --yes");
                // An administrator overrides the refusal by naming the queue.
                self.admin("dlq move DLQ PAYROLL --all --yes");
                return 2;
            }
            Route::Edit => {
                let id = self.send(intruder()).await;
                self.refused(ONCALL, &format!("dlq edit {id} --body y --yes"));
                self.refused(
                    ONCALL,
                    &format!("dlq edit {id} --body y --to PAYROLL --yes"),
                );
                let forged = with_headers(&["PAYROLL"]).message.expect("a message").data;
                std::fs::write(self.nodes.path("forged"), forged).expect("write the body");
                self.refused(
                    ONCALL,
                    &format!("dlq edit {id} --body @forged --to IN.BACKOUT --yes"),
                );
            }
            Route::Import => {
                self.send(intruder()).await;
                let export = self.nodes.run(2, &["dlq", "export", "DLQ"]);
                std::fs::write(self.nodes.path("export"), check(&export, 0).0)
                    .expect("write the export");
                self.refused(ONCALL, "dlq import export --to PAYROLL");
            }
            Route::Undo => {
                self.admin("dlq purge PAYROLL --all --yes");
                self.refused(ONCALL, &format!("dlq show {secret}"));
                self.refused(ONCALL, "dlq undo --contains director --dry-run");
                // It returns only what an administrator had put there.
                self.allowed(ONCALL, &format!("dlq undo --id {secret} --yes"));
            }
            Route::Show => {
                self.admin("get PAYROLL --rollback --channel ADMIN");
                assert!(self.admin(&format!("dlq show {secret}")).contains(SECRET));
                self.refused(ONCALL, &format!("dlq show {secret}"));
            }
            Route::Export => {
                for command in [
                    "dlq export PAYROLL",
                    "dlq browse PAYROLL",
                    "dump --all",
                    "backup create copy",
                ] {
                    self.refused(ONCALL, command);
                }
            }
            Route::Log => {
                self.admin("dlq move PAYROLL DLQ --all --yes");
                assert!(self.allowed(ONCALL, "dlq log -o json").contains(secret));
                self.allowed(ONCALL, "dlq groups -o json");
                return 0;
            }
            Route::Poison => {
                self.send(intruder()).await;
                // Without a cycle, it goes to the poison queue at once.
                run(
                    &self.nodes,
                    2,
                    "DEFINE DLQRULE(ALL) DLQACT(RETRY) MAXCYCLES(0)",
                )
                .await;
                self.nodes.wait_depth(2, "DLQ", 0).await;
                run(&self.nodes, 2, "DELETE DLQRULE(ALL)").await;
                self.refused(APP, "browse PAYROLL;POISON");
                self.refused(ONCALL, "poison retry PAYROLL --all --yes");
                self.allowed(ONCALL, "dlq browse PAYROLL;POISON");
            }
            Route::Amqp => self.try_amqp().await,
            Route::Rest => {
                for (user, path, body) in [
                    ("web", "messages", Some(r#"{"body":"x"}"#)),
                    ("web", "messages:get", Some("{}")),
                    ("web", "messages", None),
                    ("oncall", "export", None),
                ] {
                    let mut curl = Command::new("curl");
                    curl.args([
                        "-sS",
                        "--noproxy",
                        "*",
                        "-w",
                        " %{http_code}",
                        "-H",
                        "content-type: application/json",
                    ])
                    .args(["-u", &format!("{user}:{PASSWORD}"), "--cacert"])
                    .arg(self.nodes.path("ca.crt"))
                    .args(body.iter().flat_map(|body| ["-d", body]))
                    .arg(format!("{}/queues/PAYROLL/{path}", self.rest));
                    let answer = check(&curl.output().expect("run curl"), 0).0;
                    assert!(
                        answer.ends_with(" 403") && answer.contains("2035"),
                        "{path}: {answer}"
                    );
                }
            }
        }
        1
    }
}

fn code<T>(result: Result<T, ClientError>) -> u32 {
    result.map_or_else(|error| error.reason().get(), |_| 0)
}

fn with_descriptor(
    queue: &str,
    data: Bytes,
    descriptor: wire::MessageDescriptor,
) -> wire::PutRequest {
    wire::PutRequest {
        queue: queue.into(),
        message: Some(wire::Message {
            descriptor: Some(descriptor),
            data,
        }),
        ..wire::PutRequest::default()
    }
}

/// A message for `IN` whose reports go to `PAYROLL`.
fn with_report(report: u32) -> wire::PutRequest {
    let descriptor = wire::MessageDescriptor {
        report,
        reply_to_queue: "PAYROLL".into(),
        reply_to_queue_manager: "QM2".into(),
        ..wire::MessageDescriptor::default()
    };
    with_descriptor("IN", "x".into(), descriptor)
}

/// A message for `IN.BACKOUT` with a dead-letter header for each of these queues, the outermost first.
fn with_headers(queues: &[&str]) -> wire::PutRequest {
    let mut inner = MessageDescriptor::default();
    let headers = queues.iter().rev().fold(Bytes::new(), |behind, queue| {
        DeadLetterHeader::wrap(
            &mut inner,
            &behind,
            ReasonCode::Q_FULL,
            queue,
            "QM2",
            "app",
            Timestamp::ZERO,
        )
    });
    let descriptor = wire::MessageDescriptor {
        format: inner.format,
        ..wire::MessageDescriptor::default()
    };
    with_descriptor(
        "IN.BACKOUT",
        [&headers[..], b"x"].concat().into(),
        descriptor,
    )
}
