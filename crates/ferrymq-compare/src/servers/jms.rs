//! The brokers with an AMQP 1.0 listener, and the JMS program that loads them.

use std::fs;
use std::path::Path;
use std::process::Command;

use ferrymq_launcher::{PATIENCE, Process, free_port, retry, stdout};

use super::site::start;
use super::{Site, ferrymq, rabbitmq};
use crate::Result;
use crate::clients::Queue;
use crate::plan::{Name, Part};

const PROGRAM: &str = include_str!("../../../../tests/amqp-clients/jms/src/Benchmark.java");

const GO_FILES: [(&str, &str); 3] = [
    ("main.go", include_str!("../../go-amqp/main.go")),
    ("go.mod", include_str!("../../go-amqp/go.mod")),
    ("go.sum", include_str!("../../go-amqp/go.sum")),
];

const QUEUE_PREFIX: &str = "JMS_";

/// The most pairs of any workload.
const QUEUES: usize = 8;

/// A broker, which is killed when this is dropped.
pub(crate) struct JmsServer {
    pub(crate) name: Name,
    url: String,
    processes: Vec<Process>,
}

impl JmsServer {
    pub(crate) fn start(site: &Site, part: Part, name: Name) -> Result<Self> {
        let (queues, is_cluster) = (
            Queue::numbered(QUEUE_PREFIX, QUEUES),
            part == Part::Recommended,
        );
        let plain = |(port, processes)| (format!("amqp://127.0.0.1:{port}"), processes);
        let (url, processes) = match name {
            Name::FerryMq | Name::Baseline if is_cluster => {
                ferrymq::jms_replicas(site, name, &queues)
            }
            Name::FerryMq | Name::Baseline => ferrymq::amqp(site, name, &queues).map(plain),
            Name::RabbitMq => rabbitmq::amqp(site, is_cluster, &queues).map(plain),
            Name::Artemis => artemis(site).map(plain),
            Name::Redis | Name::ActiveMq | Name::Nats | Name::Floor => {
                Err("it has no JMS workloads".into())
            }
        }?;
        Ok(Self {
            name,
            url,
            processes,
        })
    }

    pub(crate) fn url_and_queue_prefix(&self) -> String {
        let path = if self.name == Name::RabbitMq {
            "/queues/"
        } else {
            ""
        };
        format!("{} {path}{QUEUE_PREFIX}", self.url)
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.processes.iter().map(Process::id).collect()
    }
}

/// The broker of `artemis create`, with one acceptor and no web console. It creates queues on first use.
fn artemis(site: &Site) -> Result<(u16, Vec<Process>)> {
    let (launcher, port) = (site.launcher(Name::Artemis, Path::new("sh"))?, free_port()?);
    let arguments = format!(
        "create broker --silent --user compare --password compare --allow-anonymous --host 127.0.0.1 --default-port {port} \
         --no-web --no-amqp-acceptor --no-hornetq-acceptor --no-mqtt-acceptor --no-stomp-acceptor"
    );
    let mut create = launcher.command([site.installation(Name::Artemis).join("bin/artemis")]);
    stdout(create.args(arguments.split(' ')))?;
    let path = "broker/etc/broker.xml";
    let config = launcher.read(path)?;
    // On a disk that is over 90 % full, Artemis would block its producers for ever.
    let config = config.replace("<max-disk-usage>90<", "<max-disk-usage>-1<");
    launcher.write(path, &config)?;
    if !config.contains("<journal-type>ASYNCIO") {
        println!("Artemis uses its NIO journal. Install libaio to measure its default journal.");
    }
    let mut command = launcher.command(["broker/bin/artemis", "run"]);
    command.env("JAVA_ARGS_APPEND", "-Djava.net.preferIPv4Stack=true");
    let process = start(&launcher, &mut command, port)?;
    // It listens before it is active.
    retry(PATIENCE, || {
        let log = launcher.read("broker/log/artemis.log")?;
        log.find("AMQ221007")
            .ok_or("it did not become active".to_owned())
    })?;
    Ok((port, vec![process]))
}

impl Site {
    /// Builds the Go program, which has the protocol of the JMS program.
    pub(crate) fn go_program(&self) -> Result<Command> {
        let folder = self.tools().join("go-amqp");
        fs::create_dir_all(&folder)?;
        for (name, text) in GO_FILES {
            fs::write(folder.join(name), text)?;
        }
        let mut go = Command::new("go");
        go.args(["build", "-buildvcs=false", "-o", "benchmark"]);
        stdout(go.current_dir(&folder)).map_err(|error| format!("needs Go 1.27: {error}"))?;
        Ok(Command::new(folder.join("benchmark")))
    }

    /// The command for the JMS program, which ends with its input.
    pub(crate) fn jms_program(&self) -> Result<Command> {
        let source = self.jms_client().join("Benchmark.java");
        fs::write(&source, PROGRAM)?;
        let mut java = Command::new("java");
        java.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
        java.arg("-cp").arg(self.jms_client().join("*")).arg(source);
        Ok(java)
    }
}
