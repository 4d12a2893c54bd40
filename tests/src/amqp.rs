//! Runs the programs in `tests/amqp-clients`, which use stock AMQP 1.0 clients, against a node.
//!
//! A program finds the listener in `AMQP_URL`, and its credentials in `AMQP_USER`, `AMQP_PASSWORD`, `AMQP_CA`, `AMQP_CERT` and `AMQP_KEY`.
//! Java gets the certificates as its default key store and trust store. `FERRYMQ_BIN` runs as an administrator of the node.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use ferrymq_client::ClientFiles;

use crate::cluster::{Nodes, binary};
use crate::skip::skipped;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/amqp-clients");

/// Seconds after which a single case has hung.
const CASE_TIMEOUT: u32 = 300;

/// A short-lived JVM spends less CPU time with these.
const JVM_OPTIONS: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

const STORE_PASSWORD: &str = "test-only";

/// Where a program connects, and as whom.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// `amqp://` or `amqps://`, or any other URL that the client accepts, such as `failover:(...)`.
    pub url: String,
    /// The trusted authority and the client's certificate.
    pub tls: Option<ClientFiles>,
    /// User and password.
    pub login: Option<(String, String)>,
    /// Further variables for the program.
    pub environment: Vec<(&'static str, OsString)>,
}

impl Endpoint {
    /// The [AMQP listener](Nodes::listen_amqp) of node `number`, with the certificate `app` if the node has TLS.
    #[must_use]
    pub fn of(nodes: &Nodes, number: usize) -> Self {
        let tls = nodes.application(number).tls;
        let scheme = if tls.is_some() { "amqps" } else { "amqp" };
        Self {
            url: format!("{scheme}://{}", nodes.amqp_address(number)),
            tls,
            login: None,
            environment: nodes.admin_environment(number),
        }
    }
}

/// A client library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    /// Qpid JMS 2.x.
    Jms,
    /// Qpid JMS 1.x, which runs the same sources with `javax.jms` in place of `jakarta.jms`.
    JavaxJms,
    /// Qpid JMS 2.x with Spring, for the sources in `jms/spring`.
    Spring,
    /// Qpid Proton for Python.
    Proton,
    /// rhea for Node.js.
    Rhea,
}

/// A library that `cargo xtask test --all` has installed.
#[derive(Debug)]
pub struct StockClient {
    library: Library,
    installation: PathBuf,
}

impl StockClient {
    /// `None`, and the test is recorded as skipped, if the library is not installed.
    #[must_use]
    pub fn find(library: Library) -> Option<Self> {
        let name = match library {
            Library::Jms => "jms",
            Library::JavaxJms => "jms-javax",
            Library::Spring => "spring",
            Library::Proton => "proton",
            Library::Rhea => "rhea",
        };
        Some(Self {
            library,
            installation: installed(name)?,
        })
    }

    /// Runs test cases in one process: JUnit classes (`Class` or `Class#method`), pytest ids, or files for `node --test`.
    ///
    /// # Panics
    /// If a case fails, with the runner's report.
    pub fn run_cases(&self, endpoint: &Endpoint, cases: &[&str]) {
        let mut command = self.interpreter(endpoint);
        match self.library {
            Library::Jms | Library::JavaxJms | Library::Spring => {
                command
                    .args(["org.junit.platform.console.ConsoleLauncher", "execute"])
                    .args(["--fail-if-no-tests", "--disable-banner"])
                    .args(["--disable-ansi-colors", "--details-theme=ascii"])
                    .arg("--include-engine=junit-jupiter")
                    .arg(format!(
                        "--config=junit.jupiter.execution.timeout.default={CASE_TIMEOUT}"
                    ));
                for case in cases {
                    command.args([if case.contains('#') { "-m" } else { "-c" }, case]);
                }
            }
            Library::Proton => {
                command.args(["-m", "pytest", "-q", "-p", "no:cacheprovider"]);
                command.arg(format!("--timeout={CASE_TIMEOUT}")).args(cases);
            }
            Library::Rhea => {
                command.args(["--test", "--test-reporter=spec"]).args(cases);
            }
        }
        eprint!("{}", run(&mut command));
    }

    /// The command for a Java main class or a script.
    #[must_use]
    pub fn program(&self, endpoint: &Endpoint, name: &str) -> Command {
        let mut command = self.interpreter(endpoint);
        command.arg(name);
        command
    }

    /// Runs an operation of rhea's `attempt.js`, with further connection options.
    ///
    /// # Errors
    /// The node's refusal.
    ///
    /// # Panics
    /// If Node.js cannot be started.
    pub fn attempt(
        &self,
        endpoint: &Endpoint,
        options: &serde_json::Value,
        operation: &str,
    ) -> Result<String, String> {
        let mut command = self.program(endpoint, "attempt.js");
        command.env("AMQP_OPTIONS", options.to_string());
        let output = command
            .args(operation.split(' '))
            .output()
            .expect("run node");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }

    fn interpreter(&self, endpoint: &Endpoint) -> Command {
        let (mut command, folder) = match self.library {
            Library::Jms | Library::JavaxJms | Library::Spring => (self.java(endpoint), "jms"),
            Library::Proton => {
                let python = std::env::var_os("FERRYMQ_PYTHON").expect("FERRYMQ_PYTHON is set");
                let mut command = Command::new(python);
                command.arg("-B").env("PYTHONPATH", &self.installation);
                (command, "proton")
            }
            Library::Rhea => {
                let mut command = Command::new("node");
                command.env("NODE_PATH", self.installation.join("node_modules"));
                (command, "rhea")
            }
        };
        command
            .current_dir(Path::new(SOURCES).join(folder))
            .stdin(Stdio::null())
            .env("FERRYMQ_BIN", binary())
            .env("AMQP_URL", &endpoint.url)
            .envs(endpoint.environment.iter().cloned());
        if let Some((user, password)) = &endpoint.login {
            command.envs([("AMQP_USER", user), ("AMQP_PASSWORD", password)]);
        }
        if let Some(tls) = &endpoint.tls {
            command.env("AMQP_CA", &tls.authorities);
            if let Some((certificate, key)) = &tls.certificate_and_key {
                command.envs([("AMQP_CERT", certificate), ("AMQP_KEY", key)]);
            }
        }
        command
    }

    fn java(&self, endpoint: &Endpoint) -> Command {
        let classes = self.classes();
        let path = format!("{}:{}/*", classes.display(), self.installation.display());
        let mut command = Command::new("java");
        command.args(JVM_OPTIONS).args(["-cp", &path]);
        command.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
        let mut add_store = |kind: &str, store: PathBuf| {
            command.arg(format!("-Djavax.net.ssl.{kind}={}", store.display()));
            command.arg(format!("-Djavax.net.ssl.{kind}Password={STORE_PASSWORD}"));
        };
        if let Some(tls) = &endpoint.tls {
            add_store("trustStore", trust_store(&tls.authorities));
            if let Some((certificate, key)) = &tls.certificate_and_key {
                add_store("keyStore", key_store(certificate, key));
            }
        }
        command
    }

    /// The compiled Java sources. The first test that finds them outdated compiles them for all.
    fn classes(&self) -> PathBuf {
        let api = match self.library {
            Library::JavaxJms => "javax.jms",
            _ => "jakarta.jms",
        };
        let folder = if self.library == Library::Spring {
            "jms/spring"
        } else {
            "jms/src"
        };
        let mut sources = BTreeMap::new();
        for source in fs::read_dir(Path::new(SOURCES).join(folder)).expect("list the sources") {
            let source = source.expect("list the sources");
            let text = fs::read_to_string(source.path()).expect("read a source");
            sources.insert(source.file_name(), text.replace("jakarta.jms", api));
        }
        let lock = fs::File::open(&self.installation).expect("open the installation");
        lock.lock().expect("lock the installation");
        let classes = self.installation.join("classes");
        let (stamp, inputs) = (classes.join("inputs"), format!("{sources:?}"));
        if fs::read_to_string(&stamp).is_ok_and(|compiled| compiled == inputs) {
            return classes;
        }
        if classes.exists() {
            fs::remove_dir_all(&classes).expect("remove the old classes");
        }
        fs::create_dir(&classes).expect("create a folder for the classes");
        let mut javac = Command::new("javac");
        javac.args(JVM_OPTIONS.map(|option| format!("-J{option}")));
        javac.args(["-encoding", "UTF-8", "-proc:none", "-cp"]);
        javac.arg(self.installation.join("*"));
        for (name, text) in &sources {
            fs::write(classes.join(name), text).expect("copy a source");
            javac.arg(classes.join(name));
        }
        run(&mut javac);
        fs::write(stamp, inputs).expect("record the compiled sources");
        classes
    }
}

/// A folder of `FERRYMQ_AMQP_CLIENTS`. `None`, and the test is recorded as skipped, if it is missing.
#[must_use]
pub fn installed(name: &str) -> Option<PathBuf> {
    let installation = std::env::var_os("FERRYMQ_AMQP_CLIENTS")
        .map(|clients| Path::new(&clients).join(name))
        .filter(|installation| installation.is_dir());
    if installation.is_none() {
        skipped(format!(
            "the steps that need {name}, which `cargo xtask test --all` installs in FERRYMQ_AMQP_CLIENTS"
        ));
    }
    installation
}

/// The command for a main class of `clients/java/tests`, which use FerryMQ's own library. `None` if that is not [`installed`].
#[must_use]
pub fn library_program(class: &str) -> Option<Command> {
    let built = installed("java")?.join("ferrymq-tests");
    let mut command = Command::new("java");
    command
        .args(JVM_OPTIONS)
        .args(["-cp", &format!("{0}/classes:{0}/lib/*", built.display())]);
    command.arg(format!("io.ferrymq.tests.{class}"));
    command
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/java"))
        .env("FERRYMQ_BIN", binary());
    Some(command)
}

fn trust_store(authority: &Path) -> PathBuf {
    let store = authority.with_extension("trust.p12");
    if !store.exists() {
        run(Command::new("keytool")
            .args(["-importcert", "-noprompt", "-storepass", STORE_PASSWORD])
            .arg("-file")
            .arg(authority)
            .arg("-keystore")
            .arg(&store));
    }
    store
}

fn key_store(certificate: &Path, key: &Path) -> PathBuf {
    let store = certificate.with_extension("p12");
    if !store.exists() {
        run(Command::new("openssl")
            .args(["pkcs12", "-export", "-passout"])
            .arg(format!("pass:{STORE_PASSWORD}"))
            .arg("-in")
            .arg(certificate)
            .arg("-inkey")
            .arg(key)
            .arg("-out")
            .arg(&store));
    }
    store
}

/// Runs a command and returns its standard output.
///
/// # Panics
/// If it fails, with all its output.
pub fn run(command: &mut Command) -> String {
    let program = command.get_program().to_owned();
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("run {program:?}: {error}"));
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(
        output.status.success(),
        "{program:?}: {}\n{err}{out}",
        output.status
    );
    out.into_owned()
}
