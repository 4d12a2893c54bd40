//! The cells of all clients. Those of Rust run in this process.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::Instant;

use ferrymq_client::{
    CcdtSource, Connection, ConnectionError, ConnectionOptions, Get, MessageConsumer, Put, Route,
    Transaction, wire,
};
use ferrymq_tests::amqp::{Endpoint, Library, StockClient, installed, library_program};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Child;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

pub(super) const STOPPING: &str = "stopping";

const NATIVE_WAYS: &str = "GET TRANSACTED CONSUMER DURABLE SUBSCRIBER BUSY";
const JMS_WAYS: &str =
    "RECEIVE POLL LISTENER ACKNOWLEDGING TRANSACTED DURABLE SHARED SUBSCRIBER BUSY";

/// Only Qpid JMS follows a subscription to its member of a uniform cluster.
const NAMES_A_MEMBER: &str = "PROTON.DURABLE";

const CLIENTS: [(&str, &str); 5] = [
    ("RUST", NATIVE_WAYS),
    ("PYTHON", NATIVE_WAYS),
    ("LIBRARY", JMS_WAYS),
    ("STOCK", JMS_WAYS),
    (
        "PROTON",
        "RECEIVER PRESETTLED TRANSACTED DURABLE SUBSCRIBER",
    ),
];

pub(super) fn names() -> impl Iterator<Item = String> {
    CLIENTS
        .into_iter()
        .flat_map(|(client, ways)| ways.split(' ').map(move |way| format!("{client}.{way}")))
}

fn names_of(client: &str) -> impl Iterator<Item = String> {
    names().filter(move |it| it.starts_with(client) && it != NAMES_A_MEMBER)
}

/// The installed clients.
pub(super) struct Programs(StockClient);

impl Programs {
    pub(super) fn find() -> Option<Self> {
        installed("java")?;
        StockClient::find(Library::Proton).map(Self)
    }
}

pub(super) struct Cells {
    names: BTreeSet<String>,
    /// The last one is that of [`NAMES_A_MEMBER`].
    processes: Vec<Child>,
    tasks: JoinSet<()>,
    commands: Vec<UnboundedSender<String>>,
    reporter: UnboundedSender<String>,
    reports: UnboundedReceiver<String>,
    exchanges: usize,
    start: Instant,
}

impl Cells {
    pub(super) fn new() -> Self {
        let (reporter, reports) = unbounded_channel();
        Self {
            names: names().collect(),
            processes: Vec::new(),
            tasks: JoinSet::new(),
            commands: Vec::new(),
            reporter,
            reports,
            exchanges: 0,
            start: Instant::now(),
        }
    }

    /// `target` is a queue manager or a group.
    pub(super) async fn connect(
        &mut self,
        programs: &Programs,
        nodes: &Nodes,
        target: &str,
        jms_url: &str,
    ) {
        let mut java = library_program("PlannedStops").expect("it is installed");
        java.env("SITE", nodes.path("")).env("JMS_URL", jms_url);
        java.args(names_of("LIBRARY").chain(names_of("STOCK")));
        self.spawn(java, nodes, target);

        let client = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python");
        let mut python = Command::new(std::env::var_os("FERRYMQ_PYTHON").expect("it is set"));
        python.args(["-B", &format!("{client}/tests/planned_stops.py")]);
        python.env("PYTHONPATH", format!("{client}/src"));
        python.env("MQCCDTURL", nodes.path("ccdt.json"));
        python.args(names_of("PYTHON"));
        self.spawn(python, nodes, target);

        let mut endpoint = Endpoint::of(nodes, 1);
        let urls = nodes.numbers().map(|node| Endpoint::of(nodes, node).url);
        endpoint.url = Vec::from_iter(urls).join(" ");
        for (names, target) in [
            (Vec::from_iter(names_of("PROTON")), target),
            (vec![NAMES_A_MEMBER.to_owned()], "QM1"),
        ] {
            let mut proton = programs.0.program(&endpoint, "planned_stops.py");
            proton.args(names);
            self.spawn(proton, nodes, target);
        }

        for name in names_of("RUST") {
            let table = CcdtSource::file(nodes.path("ccdt.json"));
            let mut options = ConnectionOptions::new(Route::Ccdt(table));
            options.queue_manager = target.parse().unwrap();
            options.application = Some(name.clone());
            options.tls = nodes.application(1).tls;
            options.connect_timeout = PATIENCE;
            options.heartbeat_timeout = Some(PATIENCE);
            let cell = RustCell {
                name,
                connection: Box::pin(Connection::connect(options)).await.unwrap(),
                reporter: self.reporter.clone(),
            };
            let (commands, lines) = unbounded_channel();
            self.commands.push(commands);
            self.tasks.spawn(async move {
                if let Err(error) = Box::pin(cell.run(lines)).await {
                    cell.report(&error.to_string());
                }
            });
        }
    }

    fn spawn(&mut self, mut command: Command, nodes: &Nodes, target: &str) {
        command.env("FERRYMQ_QMGR", target);
        for (name, file) in [("CA", "ca.crt"), ("CERT", "app.crt"), ("KEY", "app.key")] {
            command.env(format!("FERRYMQ_{name}"), nodes.path("certs").join(file));
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut command = tokio::process::Command::from(command);
        let mut child = command.kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let reporter = self.reporter.clone();
        self.tasks.spawn(async move {
            while let Some(line) = lines.next_line().await.unwrap() {
                reporter.send(line).unwrap_or_default();
            }
        });
        self.processes.push(child);
    }

    pub(super) async fn tell(&mut self, line: &str) {
        for child in &mut self.processes {
            let input = child.stdin.as_mut().unwrap();
            input
                .write_all(format!("{line}\n").as_bytes())
                .await
                .unwrap();
        }
        for commands in &self.commands {
            // A cell that has ended has reported its error.
            commands.send(line.to_owned()).unwrap_or_default();
        }
    }

    pub(super) async fn exchange(&mut self, after: &str) {
        self.exchanges += 1;
        let text = format!("message {}", self.exchanges);
        self.tell(&text).await;
        let mut missing = BTreeSet::from_iter(self.names.iter().map(|it| format!("{it} {text}")));
        let mut wrong = Vec::new();
        while missing.len() > wrong.len()
            && let Ok(Some(report)) = tokio::time::timeout(PATIENCE, self.reports.recv()).await
        {
            if !missing.remove(&report) {
                wrong.push(report);
            }
        }
        assert!(
            missing.is_empty() && wrong.is_empty(),
            "after {after}: missing {missing:#?}, unexpected {wrong:#?}"
        );
        eprintln!("{:.1?}: all arrived after {after}", self.start.elapsed());
    }

    pub(super) async fn end_those_that_name_a_member(&mut self) {
        self.names.remove(NAMES_A_MEMBER);
        self.processes.pop().unwrap().kill().await.unwrap();
    }

    pub(super) async fn end(&mut self) {
        assert_eq!(self.reports.try_recv().ok(), None);
        self.tasks.shutdown().await;
    }
}

struct RustCell {
    name: String,
    connection: Connection,
    reporter: UnboundedSender<String>,
}

impl RustCell {
    fn report(&self, text: &str) {
        let report = format!("{} {text}", self.name);
        self.reporter.send(report).unwrap_or_default();
    }

    async fn run(&self, mut lines: UnboundedReceiver<String>) -> Result<(), ConnectionError> {
        let way = self.name.trim_start_matches("RUST.");
        let is_durable = way == "DURABLE";
        let subscription = if is_durable || way == "SUBSCRIBER" {
            let call = wire::SubscribeCall {
                name: if is_durable {
                    self.name.clone()
                } else {
                    String::new()
                },
                topic_string: self.name.clone(),
                durable: is_durable,
                create: true,
                ..Default::default()
            };
            Some(self.connection.subscribe(call).await?)
        } else {
            None
        };
        let to = if subscription.is_some() {
            Put::topic(&self.name)
        } else {
            Put::queue(&self.name)
        };
        let send = async {
            while let Some(line) = lines.recv().await {
                if line != STOPPING {
                    self.connection
                        .put(to.clone().text(line).persistent())
                        .await?;
                    if way == "BUSY" {
                        self.report(&self.get().await?);
                    }
                } else if way == "BUSY" {
                    self.work(&lines).await?;
                }
            }
            Ok::<_, ConnectionError>(())
        };
        let receive = async {
            match (way, &subscription) {
                ("BUSY", _) => Ok(()),
                ("GET", _) => loop {
                    self.report(&self.get().await?);
                },
                ("TRANSACTED", _) => loop {
                    let mut transaction = self.connection.transaction();
                    if let Some(message) = transaction.get(self.waiting_get()).await? {
                        self.commit(&message, transaction).await?;
                    }
                },
                (_, Some(it)) => self.consume(it.queue().consume(Get::default(), 10)).await,
                (_, None) => {
                    self.consume(self.connection.consume(Get::queue(&self.name), 10))
                        .await
                }
            }
        };
        tokio::try_join!(Box::pin(send), Box::pin(receive)).map(drop)
    }

    fn waiting_get(&self) -> Get {
        Get::queue(&self.name).wait(60 * PATIENCE)
    }

    async fn get(&self) -> Result<String, ConnectionError> {
        let message = self.connection.get(self.waiting_get()).await?;
        Ok(message
            .as_ref()
            .map_or_else(|| "no message".to_owned(), text_of))
    }

    async fn work(&self, lines: &UnboundedReceiver<String>) -> Result<(), ConnectionError> {
        let mut lap = 0;
        while lines.is_empty() {
            lap += 1;
            let text = format!("lap {lap}");
            let put = Put::queue(&self.name).text(text.clone()).persistent();
            self.connection.put(put).await?;
            let got = self.get().await?;
            if got != text {
                self.report(&format!("{got} in place of {text}"));
            }
        }
        Ok(())
    }

    async fn consume(&self, mut consumer: MessageConsumer) -> Result<(), ConnectionError> {
        loop {
            let (message, transaction) = consumer.next().await?;
            self.commit(&message, transaction).await?;
        }
    }

    async fn commit(
        &self,
        message: &wire::Message,
        transaction: Transaction,
    ) -> Result<(), ConnectionError> {
        match transaction.commit().await {
            Ok(()) => self.report(&text_of(message)),
            Err(ConnectionError::BackedOut { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

fn text_of(message: &wire::Message) -> String {
    String::from_utf8_lossy(&message.data).into_owned()
}
