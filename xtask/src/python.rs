//! The virtual environment for the Python client and for tests written in Python.

use std::path::{Path, PathBuf};
use std::process::Command;

use ferrymq_launcher::Result;

use crate::run::{Workspace, succeeds};

const CLIENT: &str = "clients/python";

const REQUIREMENTS: &str = "tests/console/requirements.txt";

/// Fails on an interpreter that is too old or cannot create virtual environments.
const USABLE: &str = "import ensurepip, sys; assert sys.version_info >= (3, 15)";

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
        if !succeeds(Command::new(&python.interpreter).args(["-c", USABLE])) {
            let mut create = Command::new(system_interpreter(workspace)?);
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

fn system_interpreter(workspace: &Workspace) -> Result<PathBuf> {
    if succeeds(Command::new("python3").args(["-c", USABLE])) {
        return Ok("python3".into());
    }
    let prefix = crate::tools::conda(workspace, "python=3.15");
    let prefix = prefix.ok_or("put Python 3.15 or later, with venv, on PATH as python3")?;
    Ok(prefix.join("bin/python3"))
}

/// Whether the headers of Python and OpenSSL are installed.
pub(crate) fn can_compile_proton() -> bool {
    let header = "import os, sysconfig; os.stat(sysconfig.get_path('include') + '/Python.h')";
    succeeds(Command::new("python3").args(["-c", header]))
        && succeeds(Command::new("pkg-config").arg("openssl"))
}
