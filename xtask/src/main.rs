//! What a developer runs: `cargo xtask <command>`. Depends on next to nothing, so that it is there in seconds.

mod amqp_clients;
mod bench;
mod build;
mod chaos;
mod compare;
mod demo;
mod dependencies;
mod dist;
mod fuzz;
mod grpc_examples;
mod java;
mod lint;
mod mirror;
mod python;
mod release;
mod rocksdb;
mod run;
mod setup;
mod suites;
mod tidy;
mod timing;
mod tools;
mod upgrade;

use std::path::PathBuf;
use std::process::ExitCode;

use ferrymq_launcher::Result;

use run::Workspace;
use suites::Tier;

/// Every command and what it does, in the order in which the usage lists them.
const COMMANDS: &[(&str, &str)] = &[
    (
        "demo",
        "build and demonstrate a three-node cluster [--keep]; demo deadletter: redelivery and \
         dead letters; demo console: a cluster to explore in a browser; demo scale: a uniform \
         cluster grows and shrinks under load; demo site: a recovery site takes over; [--binary FILE] builds nothing",
    ),
    (
        "test",
        "run tidy, build and test: [--quick, changed crates only] [--all, as CI does] [PART_OF_A_NAME ...]",
    ),
    (
        "ci",
        "run lint, docs, tidy, cargo-deny without advisories, then test --all and upgrade",
    ),
    (
        "lint",
        "run rustfmt, clippy, ruff, mypy, PMD and ESLint, and compare the Python API with the last release (CI runs this first)",
    ),
    (
        "tidy",
        "check crate layers, lint settings, file sizes and documents",
    ),
    (
        "fix",
        "apply rustfmt and clippy's fixes to code newer than the first release",
    ),
    (
        "sim",
        "run the simulators with fresh seeds: [--seeds N] [--first S] [--release] [--storage, only storage faults] \
         [--properties, the unit and property tests instead]",
    ),
    (
        "chaos",
        "test three nodes under faults: [--minutes N] [--seed S] [--threads N, network threads] [--binary PATH, with crash points] \
         [--replicated [--replicas 3|5] [--messages N] [--cases TEXT,...]]",
    ),
    (
        "fuzz",
        "fuzz the parsers of MQSC, DNs, SSLPEER, selectors, MQRFH2, AMQP and CCDTs: [--minutes N] for each",
    ),
    (
        "bench",
        "measure throughput, failover and scale: [--only PART,...] [--runs N] [--shorter N] [--deep N, such as 5000000] [--failovers N] [--binary PATH] [--baseline PATH]",
    ),
    (
        "compare",
        "compare the speed with RabbitMQ, Redis, ActiveMQ, Artemis and NATS, which it installs; --help lists the options",
    ),
    (
        "upgrade",
        "upgrade three nodes of the last release under load: [--from OLD_BINARY] [--to NEW_BINARY]",
    ),
    (
        "dist",
        "write a tarball, a Debian package and the Python wheel to dist/",
    ),
    (
        "release",
        "check the dependencies for advisories and the exact pins for newer versions, then run dist",
    ),
    (
        "cargo",
        "run cargo build, check, doc, run or test on the build that the other commands use",
    ),
    ("setup", "install missing build dependencies"),
    ("docs", "build the documentation of the workspace"),
];

fn usage() -> String {
    let mut text = String::from("usage: cargo xtask <command>\n\n");
    for (name, what) in COMMANDS {
        text.push_str(&format!("  {name:<7}  {what}\n"));
    }
    text
}

/// Options of the commands; what a command does not know is refused.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    keep: bool,
    story: demo::Story,
    release: bool,
    storage: bool,
    properties: bool,
    tier: Tier,
    seeds: Option<u64>,
    first: Option<u64>,
    minutes: Option<u64>,
    seed: Option<u64>,
    threads: Option<u64>,
    replicated: bool,
    replicas: Option<u64>,
    messages: Option<u64>,
    cases: Option<String>,
    bench: bench::Plan,
    from: Option<PathBuf>,
    to: Option<PathBuf>,
    binary: Option<PathBuf>,
    /// Arguments for another program, which checks them.
    passed_on: Vec<String>,
}

fn binary_path(option: &str, path: &str) -> Result<PathBuf> {
    std::fs::canonicalize(path).map_err(|error| format!("{option} {path}: {error}"))
}

fn parse(command: &str, arguments: &[String]) -> Result<Options> {
    if !COMMANDS.iter().any(|(name, _)| *name == command) {
        return Err(format!("unknown command {command}"));
    }
    let mut options = Options::default();
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument} needs a value"));
        let mut number = || -> Result<u64> {
            let text = value()?;
            text.parse()
                .map_err(|_| format!("{argument} needs a number, not {text:?}"))
        };
        match (command, argument.as_str()) {
            ("compare" | "cargo", _) => options.passed_on.push(argument.clone()),
            ("test", "--quick" | "--all") if options.tier != Tier::Standard => {
                return Err("give either --quick or --all".to_owned());
            }
            ("test", "--quick") => options.tier = Tier::Quick,
            ("test", "--all") => options.tier = Tier::All,
            ("test", filter) if !filter.starts_with('-') => {
                options.passed_on.push(argument.clone())
            }
            ("demo", "--keep") => options.keep = true,
            ("demo", "deadletter") => options.story = demo::Story::DeadLetters,
            ("demo", "console") => options.story = demo::Story::Console,
            ("demo", "scale") => options.story = demo::Story::Scale,
            ("demo", "site") => options.story = demo::Story::Site,
            ("sim", "--release") => options.release = true,
            ("sim", "--storage") => options.storage = true,
            ("sim", "--properties") => options.properties = true,
            ("sim", "--seeds") => options.seeds = Some(number()?),
            ("sim", "--first") => options.first = Some(number()?),
            ("chaos" | "fuzz", "--minutes") => options.minutes = Some(number()?.max(1)),
            ("chaos", "--seed") => options.seed = Some(number()?),
            ("chaos", "--threads") => match number()? {
                0 => return Err("--threads needs at least 1".to_owned()),
                count => options.threads = Some(count),
            },
            ("chaos", "--replicated") => options.replicated = true,
            ("chaos", "--replicas") => match number()? {
                count @ (3 | 5) => options.replicas = Some(count),
                count => return Err(format!("--replicas needs 3 or 5, not {count}")),
            },
            ("chaos", "--messages") => options.messages = Some(number()?),
            ("chaos", "--cases") => options.cases = Some(value()?.clone()),
            ("bench", "--runs") => options.bench.runs = number()?.max(1),
            ("bench", "--shorter") => options.bench.shorter = number()?.max(1),
            ("bench", "--deep") => options.bench.deep = number()?.max(100),
            ("bench", "--failovers") => options.bench.failovers = number()?.max(1),
            ("bench", "--only") => options.bench.parts.extend(bench::parts(value()?)?),
            ("bench", "--baseline") => {
                options.bench.baseline = Some(binary_path(argument, value()?)?)
            }
            ("bench" | "chaos" | "demo", "--binary") => {
                options.binary = Some(binary_path(argument, value()?)?)
            }
            ("upgrade", "--from") => options.from = Some(binary_path(argument, value()?)?),
            ("upgrade", "--to") => options.to = Some(binary_path(argument, value()?)?),
            _ => return Err(format!("{command} has no option {argument}")),
        }
    }
    if !options.replicated
        && (options.replicas.or(options.messages).is_some() || options.cases.is_some())
    {
        return Err("--replicas, --messages and --cases need --replicated".to_owned());
    }
    if options.storage && options.properties {
        return Err("give either --storage or --properties".to_owned());
    }
    let first = options.passed_on.first().map_or("", String::as_str);
    if command == "cargo" && !["build", "check", "doc", "run", "test"].contains(&first) {
        let usage =
            "cargo takes build, check, doc, run or test, because it runs in a copy of the sources";
        return Err(usage.to_owned());
    }
    Ok(options)
}

fn execute(command: &str, options: &Options) -> Result<ExitCode> {
    let builds = match command {
        "tidy" => false,
        "bench" | "demo" => options.binary.is_none(),
        "compare" => compare::builds_ferrymq(&options.passed_on),
        "upgrade" => options.from.is_none() || options.to.is_none(),
        _ => true,
    };
    // First, since what it installs decides how everything is built.
    if matches!(command, "test" | "ci" | "lint" | "chaos") {
        setup::ensure_for_tests()?;
    } else if builds {
        setup::ensure()?;
    }
    let mut workspace = Workspace::find();
    // These build the load generator even if they are given a binary.
    if builds || command == "compare" || command == "bench" && bench::compares(&options.bench.parts)
    {
        workspace.prepare_build()?;
    }
    // Before the long build.
    if command == "release" {
        dependencies::check_for_release(&workspace)?;
    }
    if matches!(command, "ci" | "lint" | "chaos") || options.tier == Tier::All {
        setup::ensure_clients(&mut workspace)?;
    }
    if builds && command != "fuzz" {
        let release = options.release
            || options.passed_on.iter().any(|word| word == "--release")
            || matches!(command, "bench" | "compare" | "dist" | "release");
        workspace.set(rocksdb::environment(&workspace, release)?);
    }
    match command {
        "demo" => {
            let binary = match &options.binary {
                Some(binary) => binary.clone(),
                None => build::demo(&workspace)?,
            };
            if options.story == demo::Story::Console {
                // It runs until it is interrupted, and must not keep the target directory locked.
                drop(workspace);
            }
            return Ok(demo::run(&binary, options.story, options.keep));
        }
        "test" => {
            workspace.timed("tidy", || tidy::check(&workspace))?;
            suites::test(&workspace, options.tier, &options.passed_on)?;
        }
        "ci" => {
            suites::static_checks(&workspace)?;
            tidy::check(&workspace)?;
            suites::test(&workspace, Tier::All, &[])?;
            upgrade::run(&workspace, None, None)?;
        }
        "lint" => lint::run(&workspace)?,
        "tidy" => tidy::check(&workspace)?,
        "fix" => lint::fix(&workspace)?,
        "sim" => suites::simulate(&workspace, options)?,
        "cargo" => build::cargo(&workspace, &options.passed_on)?,
        "chaos" => chaos::run(&workspace, options)?,
        "bench" => bench::run(&workspace, options.binary.as_deref(), &options.bench)?,
        "compare" => return compare::run(&workspace, &options.passed_on),
        "dist" | "release" => dist::run(&workspace, &build::release(&workspace)?)?,
        "fuzz" => fuzz::run(&workspace, options.minutes.unwrap_or(1))?,
        "upgrade" => upgrade::run(&workspace, options.from.as_deref(), options.to.as_deref())?,
        "docs" => suites::docs(&workspace)?,
        // `setup`, which is done.
        _ => {}
    }
    Ok(ExitCode::SUCCESS)
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((command, rest)) = arguments.split_first() else {
        eprint!("{}", usage());
        return ExitCode::from(2);
    };
    let options = match parse(command, rest) {
        Ok(options) => options,
        Err(message) => {
            eprintln!("xtask: {message}\n\n{}", usage());
            return ExitCode::from(2);
        }
    };
    execute(command, &options).unwrap_or_else(|message| {
        eprintln!("xtask: {message}");
        ExitCode::FAILURE
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn options_belong_to_their_command() {
        let sim = parse("sim", &words("--seeds 500 --first 81")).unwrap();
        assert_eq!((sim.seeds, sim.first), (Some(500), Some(81)));
        assert!(parse("demo", &words("--keep")).unwrap().keep);
        assert_eq!(
            parse("test", &words("--keep")),
            Err("test has no option --keep".to_owned())
        );
        assert!(parse("sim", &words("--seeds many")).is_err());
        assert!(parse("sim", &words("--seeds")).is_err());
        let chaos = parse("chaos", &words("--messages 7 --replicated")).unwrap();
        assert_eq!((chaos.replicated, chaos.messages), (true, Some(7)));
        assert!(parse("chaos", &words("--messages 7")).is_err());
        let threads = |text| parse("chaos", &words(text)).map(|options| options.threads);
        assert_eq!(threads("--threads 4"), Ok(Some(4)));
        assert!(threads("--threads 0").is_err());
    }

    #[test]
    fn an_unknown_command_is_a_usage_error() {
        assert_eq!(parse("tets", &[]), Err("unknown command tets".to_owned()));
        assert!(parse("cargo", &words("update")).is_err());
    }
}
