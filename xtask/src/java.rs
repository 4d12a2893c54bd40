//! Builds and packages the Java library.

use std::fs;
use std::path::Path;

use ferrymq_launcher::Result;

use crate::amqp_clients::maven;
use crate::run::{Workspace, on_path};

pub(crate) const POM: &str = "clients/java/pom.xml";

/// Builds it with its tests, in a folder for each module. A failed build leaves nothing for the tests to find.
pub(crate) fn build(workspace: &Workspace, folder: &Path) -> Result<()> {
    let partial = folder.with_extension("partial");
    let failed = |error| format!("build {}: {error}", folder.display());
    let build = || -> Result<()> {
        for old in [folder, &partial].into_iter().filter(|old| old.exists()) {
            fs::remove_dir_all(old).map_err(failed)?;
        }
        let output = format!("-Doutput={}", partial.display());
        workspace.step(maven(workspace, POM).args(["--quiet", "-Pall", "package", &output]))?;
        fs::rename(&partial, folder).map_err(failed)
    };
    workspace.if_changed("java", &["clients/java", file!()], build)?;
    if folder.exists() { Ok(()) } else { build() }
}

/// Writes its package to `out`, and runs the README's example from that against `binary`.
pub(crate) fn package(workspace: &Workspace, binary: &Path, out: &Path) -> Result<()> {
    if on_path("mvn").is_none() {
        eprintln!("xtask: the Java library is not packaged: install Java 25 and Maven 3.10");
        return Ok(());
    }
    let mut script = workspace.command(workspace.root.join("deploy/packages/java.sh"));
    workspace.step(script.arg(binary).arg(out))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_java_library_has_the_version_of_the_workspace() {
        let version = concat!("<version>", env!("CARGO_PKG_VERSION"), "</version>");
        assert!(include_str!("../../clients/java/pom.xml").contains(version));
    }
}
