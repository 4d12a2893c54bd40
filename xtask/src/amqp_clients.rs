//! Installs the AMQP clients, the ActiveMQ brokers, WildFly and the OpenID provider that the tests run, and lints the Java and JavaScript code.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ferrymq_launcher::Result;

use crate::python::Python;
use crate::run::{Workspace, emptied, on_path};
use crate::{grpc_examples, java};

const JMS: &str = "tests/amqp-clients/jms/pom.xml";
const PROTON: &str = "tests/amqp-clients/proton/requirements.txt";
const RHEA: &str = "tests/amqp-clients/rhea/package.json";
const OIDC_PROVIDER: &str = "tests/console/provider/package.json";
const SPRING_BOOT: &str = "clients/spring-boot/pom.xml";
const WILDFLY: &str = "clients/java/tests/wildfly/pom.xml";
pub(crate) const PMD: [&str; 2] = [
    "org.apache.maven.plugins:maven-pmd-plugin:3.28.0:check",
    "-Dpmd.printFailingErrors",
];

/// Returns the value of `FERRYMQ_AMQP_CLIENTS`. If a client cannot be installed, its tests are listed as skipped.
pub(crate) fn install(workspace: &Workspace, python: &Python) -> PathBuf {
    let jms = |name, arguments: &[&str]| install_jms(workspace, name, arguments);
    let proton = install_one(workspace, "proton", PROTON, |folder| {
        let mut pip = python.module(".", &["pip", "install", "--quiet", "-r", PROTON]);
        // Proton is compiled from source, several times faster without optimisation.
        pip.arg("--target").arg(folder).env("CFLAGS", "-O0");
        pip
    });
    let jakarta = jms("jms", &["dependency:copy-dependencies"]);
    let javax = jms("jms-javax", &["dependency:copy-dependencies", "-Pjavax"]);
    let artemis = install_artemis(workspace);
    let classic = jms("classic", &["dependency:copy-dependencies", "-Pclassic"]);
    let spring = jms("spring", &["dependency:copy-dependencies", "-Pspring"]);
    let rhea = install_npm(workspace, "rhea", RHEA);
    let provider = install_npm(workspace, "oidc-provider", OIDC_PROVIDER);
    let wildfly = install_one(workspace, "wildfly", WILDFLY, |folder| {
        let mut maven = maven(workspace, WILDFLY);
        maven.args([
            "dependency:unpack",
            &format!("-DoutputDirectory={}", folder.display()),
        ]);
        maven
    });
    let library = install_library(workspace);
    let grpc = grpc_examples::build(workspace);
    for result in [
        library, wildfly, jakarta, javax, artemis, classic, spring, proton, rhea, provider, grpc,
    ] {
        if let Err(cause) = result {
            eprintln!("xtask: continuing without a program for tests: {cause}");
        }
    }
    workspace.target.join("amqp-clients")
}

/// PMD on Java, the compiler on the Spring Boot example, ESLint on JavaScript, and the linters of the gRPC examples.
pub(crate) fn lint(workspace: &Workspace) -> Result<()> {
    let java = [
        "tests/amqp-clients/jms",
        "clients/spring-boot",
        "clients/java",
    ];
    lint_with(workspace, "mvn", &java, || {
        workspace.step(maven(workspace, JMS).args(PMD))?;
        let output = format!("-Doutput={}", workspace.target.join("java-lint").display());
        let mut library = maven(workspace, java::POM);
        workspace.step(library.args(["-Pall", "compile", &output]).args(PMD))?;
        workspace.step(maven(workspace, SPRING_BOOT).arg("compile").args(PMD))
    })?;
    lint_with(workspace, "go", grpc_examples::INPUTS, || {
        grpc_examples::lint(workspace)
    })?;
    let javascript = [
        "clients/grpc-node",
        "tests/amqp-clients/rhea",
        "tests/console/provider",
    ];
    lint_with(workspace, "npm", &javascript, || {
        let modules = install_npm(workspace, "rhea", RHEA)?.join("node_modules");
        let mut eslint = workspace.command(modules.join(".bin/eslint"));
        eslint
            .arg("--config=tests/amqp-clients/rhea/eslint.config.js")
            .args(javascript);
        workspace.step(eslint.env("NODE_PATH", modules))
    })
}

/// Calls `work` if its inputs have changed. Outside CI, it is skipped without `program`.
fn lint_with(
    workspace: &Workspace,
    program: &str,
    inputs: &[&str],
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    if on_path(program).is_none() && std::env::var_os("CI").is_none() {
        let inputs = inputs.join(" and ");
        eprintln!("xtask: skipped the linter of {inputs}: {program} is missing");
        return Ok(());
    }
    let inputs = [inputs, &[file!()]].concat();
    workspace.if_changed(&format!("lint-{program}"), &inputs, work)
}

pub(crate) fn maven(workspace: &Workspace, project: &str) -> Command {
    let mut command = workspace.command("mvn");
    command.args(["--batch-mode", "--no-transfer-progress", "--file", project]);
    if std::env::var_os("MAVEN_OPTS").is_none() {
        // A short-lived JVM spends less CPU time with these.
        command.env("MAVEN_OPTS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC");
    }
    command
}

pub(crate) fn install_artemis(workspace: &Workspace) -> Result<PathBuf> {
    install_jms(workspace, "artemis", &["dependency:unpack@artemis"])
}

/// Returns the folder that has the build of each module.
pub(crate) fn install_library(workspace: &Workspace) -> Result<PathBuf> {
    let folder = workspace.target.join("amqp-clients/java");
    java::build(workspace, &folder).map(|()| folder)
}

fn install_jms(workspace: &Workspace, name: &str, arguments: &[&str]) -> Result<PathBuf> {
    install_one(workspace, name, JMS, |folder| {
        let mut maven = maven(workspace, JMS);
        maven.args(arguments);
        maven.arg(format!("-DoutputDirectory={}", folder.display()));
        maven
    })
}

fn install_npm(workspace: &Workspace, name: &str, manifest: &str) -> Result<PathBuf> {
    install_one(workspace, name, manifest, |folder| {
        let mut npm = workspace.command("npm");
        npm.args(["install", "--no-audit", "--no-fund", "--ignore-scripts"]);
        npm.current_dir(folder);
        npm
    })
}

/// Runs `installer` on a new folder with a copy of `manifest`, unless the installed copy is current. Only a complete installation gets `name`.
fn install_one(
    workspace: &Workspace,
    name: &str,
    manifest: &str,
    installer: impl FnOnce(&Path) -> Command,
) -> Result<PathBuf> {
    let folder = workspace.target.join("amqp-clients").join(name);
    let failed = |error| format!("install {}: {error}", folder.display());
    let file = manifest.rsplit('/').next().unwrap_or(manifest);
    let wanted = fs::read(workspace.root.join(manifest)).map_err(failed)?;
    if fs::read(folder.join(file)).is_ok_and(|installed| installed == wanted) {
        return Ok(folder);
    }
    if folder.exists() {
        fs::remove_dir_all(&folder).map_err(failed)?;
    }
    let partial = emptied(folder.with_extension("partial"))?;
    fs::write(partial.join(file), wanted).map_err(failed)?;
    workspace.step(&mut installer(&partial))?;
    fs::rename(&partial, &folder).map_err(failed)?;
    Ok(folder)
}
