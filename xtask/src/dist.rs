//! `cargo xtask dist`: the tarball, the Debian package, the Python wheel and the Java library.

use std::fs;
use std::path::{Path, PathBuf};

use ferrymq_launcher::Result;

use crate::python::Python;
use crate::run::{Workspace, emptied};
use crate::tools;

/// It builds the packaged manual.
pub(crate) const MDBOOK_VERSION: &str = "0.5.2";

/// Writes the packages of `binary` to `dist/`, and runs a cluster from each package that contains it.
pub(crate) fn run(workspace: &Workspace, binary: &Path) -> Result<()> {
    let script = |name: &str| workspace.command(workspace.root.join("deploy/packages").join(name));
    let out = emptied(workspace.root.join("dist"))?;
    let mdbook = tools::rust_program(workspace, "mdbook", MDBOOK_VERSION)?;
    let mut build = script("build.sh");
    workspace.step(build.env("MDBOOK", mdbook).arg(binary).arg(&out))?;
    Python::prepare(workspace)?.wheel(&out)?;
    crate::java::package(workspace, binary, &out)?;
    let listed = fs::read_dir(&out).map_err(|error| format!("{}: {error}", out.display()))?;
    let packages: Vec<PathBuf> = listed.flatten().map(|entry| entry.path()).collect();
    for package in &packages {
        let (program, arguments, inside) = match package.extension().and_then(|end| end.to_str()) {
            Some("deb") => ("dpkg-deb", ["--extract", "."], "usr/bin/ferrymq"),
            Some("gz") => ("tar", ["-xf", "--strip-components=1"], "bin/ferrymq"),
            _ => continue,
        };
        let unpacked = emptied(workspace.target.join("unpacked"))?;
        let ([before, after], mut unpack) = (arguments, workspace.command(program));
        unpack.current_dir(&unpacked);
        workspace.step(unpack.arg(before).arg(package).arg(after))?;
        workspace.step(script("smoke-test.sh").arg(unpacked.join(inside)))?;
    }
    for package in packages {
        eprintln!("xtask: wrote {}", package.display());
    }
    Ok(())
}
