//! The virtual environment for the Python client and for tests written in Python.

use std::path::{Path, PathBuf};
use std::process::Command;

use ferrymq_launcher::Result;

use crate::run::{Workspace, succeeds};

const CLIENT: &str = "clients/python";

const REQUIREMENTS: &str = "tests/console/requirements.txt";

/// A virtual environment in the target directory, with the client and all test dependencies installed.
pub(crate) struct Python<'a> {
    workspace: &'a Workspace,
    interpreter: PathBuf,
}

impl<'a> Python<'a> {
    pub(crate) fn prepare(workspace: &'a Workspace) -> Result<Self> {
        let folder = workspace.target.join("python");
        let python = Self {
            workspace,
            interpreter: folder.join("bin/python"),
        };
        if !succeeds(&mut python.module(".", &["pip", "--version"])) {
            let mut create = system_interpreter();
            workspace.step(create.args(["-m", "venv", "--clear"]).arg(&folder))?;
        }
        let mut install = python.module(".", &["pip", "install", "--quiet", "--no-compile"]);
        install.args(["-e", &format!("{CLIENT}[dev]")]);
        let inputs = [&format!("{CLIENT}/pyproject.toml"), REQUIREMENTS, file!()];
        workspace.if_changed("python/pip", &inputs, || {
            workspace.step(install.args(["-r", REQUIREMENTS]))
        })?;
        Ok(python)
    }

    pub(crate) fn interpreter(&self) -> &PathBuf {
        &self.interpreter
    }

    /// `python -m ARGUMENTS` in a folder of the workspace.
    pub(crate) fn module(&self, folder: &str, arguments: &[&str]) -> Command {
        let mut command = self.workspace.command(&self.interpreter);
        command
            .current_dir(self.workspace.source().join(folder))
            .arg("-m")
            .args(arguments);
        command
    }

    /// Builds the client's wheel in `folder`.
    pub(crate) fn wheel(&self, folder: &Path) -> Result<()> {
        let build = ["pip", "wheel", "--quiet", "--no-deps", ".", "--wheel-dir"];
        self.workspace.step(self.module(CLIENT, &build).arg(folder))
    }

    /// ruff on all Python code, mypy on the client's source and the manual's tools.
    pub(crate) fn lint(&self) -> Result<()> {
        let mut ruff = self.module(".", &["ruff", "check"]);
        self.workspace
            .step(ruff.current_dir(&self.workspace.root))?;
        self.workspace.step(&mut self.module(CLIENT, &["mypy"]))
    }

    /// The command that fails if the client's public API breaks that of `commit`.
    pub(crate) fn compare_api(&self, commit: &str) -> Command {
        let source = format!("--search={CLIENT}/src");
        let mut griffe = self.module(".", &["griffe", "check", "ferrymq", &source]);
        griffe
            .args(["--against", commit])
            .current_dir(&self.workspace.root);
        griffe
    }
}

/// Prefers Python 3.12 or newer, which one REST client in the tests requires.
fn system_interpreter() -> Command {
    let command = |version: &str| {
        let mut command = Command::new(format!("python{version}"));
        // A pyenv shim runs only a version that is selected.
        command.env("PYENV_VERSION", version);
        command
    };
    let mut versions = ["3.12", "3.13", "3.14"].into_iter();
    let usable =
        versions.find(|version| succeeds(command(version).args(["-c", "import ensurepip"])));
    usable.map_or_else(|| Command::new("python3"), command)
}

/// Whether virtual environments can be created.
pub(crate) fn is_installed() -> bool {
    succeeds(system_interpreter().args(["-c", "import ensurepip"]))
}

/// Whether the headers of Python and OpenSSL are installed.
pub(crate) fn can_compile_proton() -> bool {
    let header = "import os, sysconfig; os.stat(sysconfig.get_path('include') + '/Python.h')";
    succeeds(system_interpreter().args(["-c", header]))
        && succeeds(Command::new("pkg-config").arg("openssl"))
}
