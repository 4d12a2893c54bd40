//! Running cargo and others: one place for the environment of every child, so that nothing is built twice.

use std::cell::RefCell;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{env, fs};

use ferrymq_launcher::{Result, command_line, quote, stdout};

use crate::mirror::Mirror;
use crate::timing::{Stopwatch, Timing};

/// The workspace and where it is built.
#[derive(Debug)]
pub(crate) struct Workspace {
    /// The folder of the root `Cargo.toml`.
    pub(crate) root: PathBuf,
    /// `CARGO_TARGET_DIR` of every child: outside the clone, so that fresh clones reuse what is built (RocksDB
    /// takes many minutes).
    pub(crate) target: PathBuf,
    environment: Vec<(&'static str, OsString)>,
    mirror: Option<Mirror>,
    total: Stopwatch,
    steps: RefCell<Vec<Timing>>,
}

impl Workspace {
    /// The workspace that this xtask was built in.
    pub(crate) fn find() -> Self {
        let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
        let root = manifest.parent().unwrap_or(manifest).to_owned();
        let target = target_dir(
            env::var_os("CARGO_TARGET_DIR"),
            env::var_os("XDG_CACHE_HOME"),
            env::var_os("HOME"),
            &root,
        );
        let mut environment = vec![
            ("CARGO_TARGET_DIR", target.clone().into_os_string()),
            // Container images often turn Python's bytecode cache off. Each test would then compile its imports again.
            ("PYTHONDONTWRITEBYTECODE", OsString::new()),
            (
                "PYTHONPYCACHEPREFIX",
                target.join("pycache").into_os_string(),
            ),
        ];
        // The compiler's command line is part of what decides whether RocksDB is built again: it is set here only.
        if on_path("ccache").is_some() {
            for (variable, compiler) in [("CC", "gcc"), ("CXX", "g++")] {
                if env::var_os(variable).is_none() && on_path(compiler).is_some() {
                    environment.push((variable, format!("ccache {compiler}").into()));
                }
            }
        }
        Self {
            root,
            target,
            environment,
            mirror: None,
            total: Stopwatch::start(),
            steps: RefCell::default(),
        }
    }

    /// Locks the target directory and updates its mirror of the sources, in which cargo runs from now on.
    pub(crate) fn prepare_build(&mut self) -> Result<()> {
        let failed = |error| format!("copy the sources to {}: {error}", self.target.display());
        self.mirror = Some(Mirror::update(&self.root, &self.target).map_err(failed)?);
        // Apart from the artifacts of a plain cargo that has the same target directory.
        let build = self.target.join("build");
        self.set(vec![("CARGO_BUILD_BUILD_DIR", build.into())]);
        Ok(())
    }

    /// The sources that are built and tested.
    pub(crate) fn source(&self) -> &Path {
        self.mirror.as_ref().map_or(&self.root, Mirror::path)
    }

    /// Calls `work` unless its last call succeeded with the same `inputs`: files and folders of the workspace.
    /// `stamp` is the file in the target directory that records them.
    pub(crate) fn if_changed(
        &self,
        stamp: &str,
        inputs: &[&str],
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let Some(mirror) = &self.mirror else {
            return work();
        };
        let path = self.target.join(stamp).with_added_extension("inputs");
        let failed = |error| format!("{}: {error}", path.display());
        let fingerprint = mirror.fingerprint(inputs).map_err(failed)?.to_string();
        if fs::read_to_string(&path).is_ok_and(|recorded| recorded == fingerprint) {
            eprintln!("xtask: {stamp}: its inputs have not changed");
            return Ok(());
        }
        fs::write(&path, "").map_err(failed)?;
        work()?;
        fs::write(&path, fingerprint).map_err(failed)
    }

    /// Adds variables to the environment of every child.
    pub(crate) fn set(&mut self, variables: Vec<(&'static str, OsString)>) {
        self.environment.extend(variables);
    }

    /// A command in the workspace's root with the environment that all share.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root);
        for (name, _) in env::vars_os() {
            if set_by_cargo_run(&name.to_string_lossy()) {
                command.env_remove(name);
            }
        }
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// `cargo` with `arguments`.
    pub(crate) fn cargo(&self, arguments: &[&str]) -> Command {
        let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let mut command = self.command(cargo);
        command.current_dir(self.source()).args(arguments);
        command
    }

    /// What the compiler calls this kind of machine.
    pub(crate) fn host(&self) -> Result<String> {
        let about = stdout(self.command("rustc").arg("-vV"))?;
        let host = about.lines().find_map(|line| line.strip_prefix("host: "));
        Ok(host.ok_or("rustc -vV names no host")?.to_owned())
    }

    /// Prints, runs and times `command`.
    pub(crate) fn step(&self, command: &mut Command) -> Result<()> {
        let shown = self.show(command);
        eprintln!("xtask: $ {shown}");
        let name = format!("{:.100}", command_line(command));
        match self.timed(&name, || command.status()) {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("failed ({status}): {name}")),
            Err(error) => Err(format!("run {name}: {error}")),
        }
    }

    /// Calls `work`, and prints and records its time.
    pub(crate) fn timed<T>(&self, name: &str, work: impl FnOnce() -> T) -> T {
        let (stopwatch, result) = (Stopwatch::start(), work());
        let timing = stopwatch.read(name);
        eprintln!("xtask: {timing}");
        self.steps.borrow_mut().push(timing);
        result
    }

    /// Prints the time of each step so far.
    pub(crate) fn print_times(&self) {
        eprintln!("xtask: the steps:");
        for timing in self
            .steps
            .borrow()
            .iter()
            .chain([&self.total.read("total")])
        {
            eprintln!("{timing}");
        }
    }

    /// The command with its own variables.
    fn show(&self, command: &Command) -> String {
        let mut words: Vec<String> = command
            .get_envs()
            .filter(|(name, _)| self.environment.iter().all(|(shared, _)| name != shared))
            .filter_map(|(name, value)| {
                Some(format!("{}={}", name.to_str()?, quote([value?.to_str()?])))
            })
            .collect();
        words.push(command_line(command));
        words.join(" ")
    }
}

/// The output of a command that may fail.
pub(crate) fn output(command: &mut Command) -> Result<Output> {
    command.output().map_err(|e| format!("{command:?}: {e}"))
}

/// The standard output of a command whose errors the user sees, and whether it succeeded.
pub(crate) fn capture(command: &mut Command) -> Result<(String, bool)> {
    let output = output(command.stderr(Stdio::inherit()))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    Ok((text, output.status.success()))
}

/// Whether a command runs and succeeds.
pub(crate) fn succeeds(command: &mut Command) -> bool {
    stdout(command).is_ok()
}

/// Creates a folder, or removes its contents.
pub(crate) fn emptied(folder: PathBuf) -> Result<PathBuf> {
    let failed = |error| format!("{}: {error}", folder.display());
    if folder.exists() {
        fs::remove_dir_all(&folder).map_err(failed)?;
    }
    fs::create_dir_all(&folder).map_err(failed)?;
    Ok(folder)
}

/// What `cargo run` sets for xtask and must not reach another cargo: build scripts that watch these variables
/// (ring's does) would run again at each change between `cargo xtask` and plain `cargo`.
fn set_by_cargo_run(variable: &str) -> bool {
    variable.starts_with("CARGO_PKG_")
        || matches!(
            variable,
            "CARGO_MANIFEST_DIR"
                | "CARGO_MANIFEST_PATH"
                | "CARGO_MANIFEST_LINKS"
                | "CARGO_PRIMARY_PACKAGE"
                | "CARGO_BIN_NAME"
                | "CARGO_CRATE_NAME"
                | "OUT_DIR"
        )
}

fn target_dir(
    given: Option<OsString>,
    cache: Option<OsString>,
    home: Option<OsString>,
    root: &Path,
) -> PathBuf {
    let set = |value: Option<OsString>| value.filter(|v| !v.is_empty()).map(PathBuf::from);
    let cache = set(cache).or_else(|| Some(set(home)?.join(".cache")));
    match (set(given), cache) {
        (Some(given), _) => root.join(given),
        (None, Some(cache)) => cache.join("ferrymq/target"),
        (None, None) => root.join("target"),
    }
}

/// The first executable of that name on PATH.
pub(crate) fn on_path(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH")?;
    env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|candidate| candidate.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_directory_is_outside_the_clone_unless_given() {
        let root = Path::new("/clone");
        let os = |text: &str| Some(OsString::from(text));
        let check = |given, cache, home, expected: &str| {
            assert_eq!(target_dir(given, cache, home, root), Path::new(expected));
        };
        check(os("/t"), os("/c"), os("/h"), "/t");
        check(os("target"), None, None, "/clone/target");
        check(None, os("/c"), os("/h"), "/c/ferrymq/target");
        check(None, None, os("/h"), "/h/.cache/ferrymq/target");
        check(os(""), os(""), os("/h"), "/h/.cache/ferrymq/target");
        check(None, None, None, "/clone/target");
    }

    #[test]
    fn what_cargo_run_sets_is_not_handed_on() {
        assert!(set_by_cargo_run("CARGO_PKG_VERSION_MAJOR"));
        assert!(set_by_cargo_run("CARGO_MANIFEST_DIR"));
        assert!(!set_by_cargo_run("CARGO_HOME"));
        assert!(!set_by_cargo_run("CARGO_TERM_COLOR"));
        assert!(!set_by_cargo_run("CARGO_TARGET_DIR"));
    }
}
