//! The three tiers of tests, which cargo-nextest runs as `.config/nextest.toml` says, and the long run with fresh seeds.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::Command;
use std::{env, fs, thread};

use ferrymq_launcher::{Result, stdout};

use crate::python::Python;
use crate::run::Workspace;
use crate::timing::Timing;
use crate::{Options, amqp_clients, build, dependencies, tools};

const NEXTEST_VERSION: &str = "0.9.132";

/// The seeds of `cargo xtask sim`, unless `--seeds` says otherwise.
const SIMULATION_SEEDS: u64 = 200;

/// What `FERRYMQ_EXHAUSTIVE=1` sets, for the generated tests that do not read that variable. Without it, they run a sample.
const EXHAUSTIVE: [(&str, &str); 6] = [
    ("FERRYMQ_SIM_SEEDS", "200"),
    ("FERRYMQ_JMS_SEEDS", "1-8"),
    ("FERRYMQ_IMPORT_SEEDS", "1-2"),
    ("FERRYMQ_REDELIVERY_SEEDS", "1,2"),
    ("FERRYMQ_PLANNED_STOPS", "all"),
    ("FERRYMQ_XA_KILLS", "200"),
];

/// Tests that run at once for each core. A test of nodes mostly waits.
const TESTS_PER_CORE: usize = 3;

/// The groups that only `--all` runs, each with its nextest filter.
const ONLY_IN_ALL: &[(&str, &str)] = &[
    ("Helm and promtool", "test(/^operating::helm::/)"),
    ("chaos with replicas", "test(/^chaos::.*replicated/)"),
    (
        "generated imports",
        "test(an_import_leaves_no_access_after) | test(an_import_has_the_result_of) | test(script_messages::)",
    ),
    ("the slow transfer", "test(ends_a_slow_transfer)"),
    ("power cuts in an ingestion", "test(/^power_cuts::/)"),
    ("the flood", "test(survives_a_flood)"),
    (
        "large simulations",
        "test(/a_hundred_members_hold|fifty_nodes|planted_faults/)",
    ),
    (
        "clusters under load",
        "test(/^(uniform::(grow|mesh)|cluster::(kills|who_starts|cluster_queues)|channel_load)::/)",
    ),
    (
        "machine faults",
        "test(/^(spilling|large_messages|machine|storage_faults)::/)",
    ),
    (
        "every bit flip and crash point",
        "test(/inv_s3_a_flipped_bit|fault_p2_a|a_crash_at_any_write_leaves_the_whole_file|script_continues_after_a_crash/)",
    ),
    (
        "replicas beyond failover and slow disks",
        "binary(nodes) & test(/^replication::/) - test(/::(failover|slow_disks)::/)",
    ),
    (
        "older releases, file encodings and encryption",
        "test(/^operating::(compatibility|encryption|files)::/)",
    ),
    (
        "the longer Python and REST files",
        "test(/^python::.*test_(injection|programs|examples|reconnect|balancing|prefetch|rest_native|objects|uniform_comparison|failover)$/)",
    ),
    ("the comparisons with ActiveMQ", "test(/^amqp::artemis::/)"),
    (
        "the manual's guides and scenarios",
        "test(/^python::guide::|_as_printed$|_in_every_topology$/)",
    ),
    (
        "JMS, rhea and Proton",
        "test(/^(amqp::(library|planned_stops|stock_clients)|identity::amqp)::/)",
    ),
];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Tier {
    Quick,
    #[default]
    Standard,
    All,
}

/// Runs the tests of `tier`. With `filters`, only those whose name contains one of them.
pub(crate) fn test(workspace: &Workspace, tier: Tier, filters: &[String]) -> Result<()> {
    // A test that cannot set itself up adds a line to the first file. Every test adds one to the second.
    let [skipped, times] =
        ["skipped-tests.txt", "test-times.txt"].map(|f| workspace.target.join(f));
    let failed = |error| format!("test reports in {}: {error}", workspace.target.display());
    fs::write(&skipped, "")
        .and(fs::write(&times, ""))
        .map_err(failed)?;
    let mut nextest = nextest(workspace)?;
    nextest
        .args(filters)
        .env("FERRYMQ_SKIPPED", &skipped)
        .env("FERRYMQ_TEST_TIMES", &times);
    // A changed crate may have no unit tests, but a filter must match.
    nextest.args((tier == Tier::Quick && filters.is_empty()).then_some("--no-tests=warn"));
    let result = match tier {
        Tier::Quick => quick(workspace, nextest),
        _ => full(workspace, nextest, tier, filters.is_empty()),
    };
    eprintln!("xtask: the slowest tests (all are in {}):", times.display());
    for timing in Timing::slowest(&fs::read_to_string(&times).map_err(failed)?, 15) {
        eprintln!("{timing}");
    }
    workspace.print_times();
    for line in BTreeSet::from_iter(fs::read_to_string(&skipped).map_err(failed)?.lines()) {
        eprintln!("xtask: skipped {line}");
    }
    if tier == Tier::Quick {
        eprintln!(
            "xtask: left to `cargo xtask test`: unit tests of unchanged crates; doc, conformance, \
             simulator, cluster, Python and REST tests"
        );
    }
    if tier != Tier::All {
        let groups = Vec::from_iter(ONLY_IN_ALL.iter().map(|(name, _)| *name)).join("; ");
        eprintln!(
            "xtask: left to `cargo xtask test --all`: browsers, Spring, nginx, HAProxy, grpcurl, generated clients and pymqrest; {groups}"
        );
    }
    result
}

fn nextest(workspace: &Workspace) -> Result<Command> {
    let mut command = workspace.command(tools::rust_program(
        workspace,
        "cargo-nextest",
        NEXTEST_VERSION,
    )?);
    command
        .current_dir(workspace.source())
        .args(["nextest", "run"]);
    let tests = thread::available_parallelism().map_or(1, usize::from) * TESTS_PER_CORE;
    let tests = tests.to_string();
    let mut defaults = vec![("NEXTEST_TEST_THREADS", tests.as_str())];
    if env::var("FERRYMQ_EXHAUSTIVE").is_ok_and(|value| value == "1") {
        defaults.extend(EXHAUSTIVE);
    }
    defaults.retain(|(variable, _)| env::var_os(variable).is_none());
    command.envs(defaults);
    Ok(command)
}

fn quick(workspace: &Workspace, mut nextest: Command) -> Result<()> {
    workspace.step(&mut workspace.cargo(&["check", "--workspace", "--all-targets"]))?;
    let git = |arguments: &[&str]| stdout(workspace.command("git").args(arguments));
    let pushed = git(&["merge-base", "HEAD", "@{upstream}"])
        .or_else(|_| git(&["merge-base", "HEAD", "main"]))
        .unwrap_or_else(|_| "HEAD".to_owned());
    let files = git(&["diff", "--name-only", "--no-renames", pushed.trim()])?
        + &git(&["ls-files", "--others", "--exclude-standard"])?;
    if files.lines().any(|file| file.starts_with("Cargo.")) {
        return workspace.step(nextest.args(build::WORKSPACE).args(["--lib", "--bins"]));
    }
    let packages = packages_of(&workspace.root, &files);
    if packages.is_empty() {
        eprintln!("xtask: no crate differs from {pushed:.8}, so no test runs");
        return Ok(());
    }
    // `ferrymq` has no library, so selecting it adds only its features: those with which the dependencies are built already.
    nextest.args(["--package=ferrymq", build::CRASH_POINTS]);
    let mut arguments = BTreeSet::new();
    for name in packages {
        arguments.insert(format!("--package={name}"));
        arguments.insert(match name {
            "ferrymq" | "ferrymq-compare" | "xtask" => format!("--bin={name}"),
            _ => "--lib".to_owned(),
        });
    }
    workspace.step(nextest.args(arguments))
}

/// The packages that contain the listed files.
fn packages_of<'a>(root: &Path, files: &'a str) -> BTreeSet<&'a str> {
    let package = |file: &'a str| match Vec::from_iter(file.split('/'))[..] {
        ["crates", name, ..] if root.join("crates").join(name).is_dir() => Some(name),
        ["proto", ..] => Some("ferrymq-proto"),
        ["tests", "sim", ..] => Some("ferrymq-sim"),
        ["tests", "src", ..] => Some("ferrymq-tests"),
        ["xtask", ..] => Some("xtask"),
        _ => None,
    };
    files.lines().filter_map(package).collect()
}

fn full(
    workspace: &Workspace,
    mut nextest: Command,
    tier: Tier,
    with_doc_tests: bool,
) -> Result<()> {
    let python = Python::prepare(workspace)?;
    if tier == Tier::All {
        nextest.env(
            "FERRYMQ_AMQP_CLIENTS",
            amqp_clients::install(workspace, &python),
        );
    } else {
        let groups = Vec::from_iter(ONLY_IN_ALL.iter().map(|(_, filter)| *filter));
        nextest.arg(format!("--filterset=not ({})", groups.join(" | ")));
        let options = env::var("PYTEST_ADDOPTS").unwrap_or_default();
        nextest.env("PYTEST_ADDOPTS", format!("-m 'not tools' {options}"));
        // Each chaos scenario once, without the random faults after them.
        nextest.env("FERRYMQ_CHAOS_SECONDS", "0");
        // With CI=true a skipped test fails, but this tier needs neither root nor the AMQP clients.
        nextest.env_remove("CI");
    }
    // In one step, so that the test programs use the cores that the binary's last crates leave idle.
    workspace.step(
        workspace
            .cargo(&["build", "--bin=ferrymq", "--tests"])
            .args(build::WORKSPACE),
    )?;
    let binary = build::development(workspace)?;
    nextest
        .env("FERRYMQ_BIN", binary)
        .env("FERRYMQ_PYTHON", python.interpreter());
    workspace.step(nextest.args(build::WORKSPACE).arg("--tests"))?;
    if with_doc_tests {
        workspace.step(
            workspace
                .cargo(&["test", "--quiet", "--doc"])
                .args(build::WORKSPACE),
        )?;
    }
    Ok(())
}

/// The simulators, or the crates' property tests, with fresh seeds unless `--first` gives one.
pub(crate) fn simulate(workspace: &Workspace, options: &Options) -> Result<()> {
    let first = options
        .first
        .unwrap_or_else(|| RandomState::new().hash_one(()) >> 32);
    let seeds = options.seeds.unwrap_or(SIMULATION_SEEDS);
    eprintln!("xtask: repeat this run with --first {first} --seeds {seeds}");
    let mut command = workspace.cargo(&["test"]);
    command
        .args(build::WORKSPACE)
        .args(options.release.then_some("--release"));
    if options.properties {
        command.args(["--quiet", "--lib"]);
        return (first..first.saturating_add(seeds)).try_for_each(|seed| {
            workspace.step(command.env("PROPTEST_RNG_SEED", seed.to_string()))
        });
    }
    command.args(["--test", "sim"]).arg(if options.storage {
        "storage::"
    } else {
        "--test=simulation"
    });
    command.env("FERRYMQ_SIM_FIRST", first.to_string());
    command.env("FERRYMQ_SIM_SEEDS", seeds.to_string());
    workspace.step(command.args(["--", "--nocapture"]))
}

/// Formatting, lints, documentation, dependencies. Edits nothing.
pub(crate) fn static_checks(workspace: &Workspace) -> Result<()> {
    crate::lint::run(workspace)?;
    docs(workspace)?;
    dependencies::check_policy(workspace)
}

/// Documentation of the workspace; a warning is an error.
pub(crate) fn docs(workspace: &Workspace) -> Result<()> {
    let mut command = workspace.cargo(&["doc", "--workspace", "--no-deps"]);
    workspace.step(command.env("RUSTDOCFLAGS", "-D warnings"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quick_tier_tests_the_crates_of_the_changed_files() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let files =
            "README.md\ncrates/ferrymq-engine/src/lib.rs\ncrates/deleted/Cargo.toml\nproto/a.proto";
        let packages = Vec::from_iter(packages_of(&root, files));
        assert_eq!(packages, ["ferrymq-engine", "ferrymq-proto"]);
    }
}
