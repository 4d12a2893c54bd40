//! Compares the public API of the library crates and of the Python client with the last release.
//!
//! cargo-semver-checks gets finished rustdoc JSON. Left to itself it would build every dependency twice more for each crate.

mod closed_types;

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::python::Python;
use crate::release::LAST;
use crate::run::{Outcome, Workspace, stdout};

/// It must read the rustdoc JSON of the toolchain in use.
const SEMVER_CHECKS_VERSION: &str = "0.51.0";

/// JSON output is unstable. `RUSTC_BOOTSTRAP` in cargo's own environment would rebuild the dependencies.
const RUSTDOC_WRAPPER: &str = "#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc \"$@\"\n";

const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --document-private-items \
                             --document-hidden-items --cap-lints=allow";

/// Fails on a breaking change, whatever the version number, and on a new closed type. Run it after clippy, whose artifacts it reuses.
pub(crate) fn check(workspace: &Workspace, python: &Python<'_>) -> Result<(), Outcome> {
    let guard = Guard::new(workspace)?;
    let mut broken = guard.broken_crates()?;
    if workspace.step(&mut python.compare_api(LAST)).is_err() {
        broken.push("the Python client".to_owned());
    }
    if broken.is_empty() {
        return Ok(());
    }
    Err(Outcome::Failed(format!(
        "the comparison with the API of release {LAST} failed for {}; see the output above, and \
         \"Compatibility\" in CONTRIBUTING.md",
        broken.join(", ")
    )))
}

struct Guard<'a> {
    workspace: &'a Workspace,
    /// Files that stay valid for one release, toolchain and version of cargo-semver-checks.
    cache: PathBuf,
    /// The folders in `crates` that were libraries in the release.
    crates: Vec<String>,
}

impl<'a> Guard<'a> {
    fn new(workspace: &'a Workspace) -> Result<Self, String> {
        let files = crate::release::git(workspace, &["ls-tree", "-r", "--name-only", LAST])?;
        let rustdoc = stdout(workspace.command("rustdoc").arg("--version"))?;
        let key = format!("{LAST} {} {SEMVER_CHECKS_VERSION}", rustdoc.trim());
        let key = key.replace(['(', ')'], "").replace(' ', "-");
        let cache = workspace.target.join("api").join(key);
        fs::create_dir_all(&cache).map_err(failed("create", &cache))?;
        Ok(Self {
            workspace,
            cache,
            crates: libraries(&files),
        })
    }

    fn broken_crates(&self) -> Result<Vec<String>, Outcome> {
        let tool =
            crate::tools::compiled(self.workspace, "cargo-semver-checks", SEMVER_CHECKS_VERSION)?;
        if !(self.crates.iter()).all(|name| self.json(name, "released").is_file()) {
            self.document_release()?;
        }
        self.document_checkout()?;
        let mut broken = Vec::new();
        for name in &self.crates {
            let [released, current, passed] =
                ["released", "current", "passed"].map(|kind| self.json(name, kind));
            let json = fs::read(&current).map_err(failed("read", &current))?;
            if fs::read(&passed).is_ok_and(|passed| passed == json) {
                continue;
            }
            let before = fs::read(&released).map_err(failed("read", &released))?;
            let closed = closed_types::added(&before, &json)
                .map_err(|error| format!("the rustdoc JSON of {name}: {error}"))?;
            for path in &closed {
                eprintln!(
                    "xtask: the new public type {path} could never grow; make it #[non_exhaustive] or private"
                );
            }
            let mut command = self.workspace.command(&tool);
            command
                .args(["semver-checks", "--release-type=minor", "--package", name])
                .arg("--baseline-rustdoc")
                .arg(&released)
                .arg("--current-rustdoc")
                .arg(&current);
            match self.workspace.step(&mut command) {
                Ok(()) if closed.is_empty() => {
                    fs::rename(&current, &passed).map_err(failed("write", &passed))?
                }
                _ => broken.push(name.clone()),
            }
        }
        Ok(broken)
    }

    fn json(&self, name: &str, kind: &str) -> PathBuf {
        self.cache.join(format!("{name}.{kind}.json"))
    }

    fn document_release(&self) -> Result<(), Outcome> {
        let source = self.cache.join("source");
        let archive = self.cache.join("source.tar");
        fs::create_dir_all(&source).map_err(failed("create", &source))?;
        let mut git = self.workspace.command("git");
        stdout(git.args(["archive", LAST, "-o"]).arg(&archive))?;
        let mut tar = Command::new("tar");
        stdout(tar.arg("-xmf").arg(&archive).current_dir(&source))?;
        // Cargo tells a workspace's crates apart by name and version, not by folder. With a version of their own, the
        // release's artifacts are never taken for those of a checkout.
        let manifest = source.join("Cargo.toml");
        let text = fs::read_to_string(&manifest).map_err(failed("read", &manifest))?;
        let text = text.replacen("\nversion = \"", "\nversion = \"0.0.0-released.", 1);
        // With its own profiles, the release would compile every dependency again.
        let current = self.workspace.source().join("Cargo.toml");
        let current = fs::read_to_string(&current).map_err(failed("read", &current))?;
        let profiles = |manifest: &str| manifest.find("\n[profile.").unwrap_or(manifest.len());
        let text = [&text[..profiles(&text)], &current[profiles(&current)..]].concat();
        fs::write(&manifest, text).map_err(failed("write", &manifest))?;
        self.document(self.workspace.cargo(&[]).current_dir(&source), "released")?;
        fs::remove_file(&archive).map_err(failed("remove", &archive))?;
        Ok(fs::remove_dir_all(&source).map_err(failed("remove", &source))?)
    }

    fn document_checkout(&self) -> Result<(), Outcome> {
        let sysroot = stdout(self.workspace.command("rustc").arg("--print=sysroot"))?;
        let driver = Path::new(sysroot.trim()).join("bin/clippy-driver");
        // With the variables that `cargo clippy` sets, cargo finds our crates checked already.
        let mut cargo = self.workspace.cargo(&[]);
        cargo
            .env("RUSTC_WORKSPACE_WRAPPER", driver)
            .env("CLIPPY_ARGS", "");
        self.document(&mut cargo, "current")
    }

    /// Writes the JSON of each crate to the cache.
    fn document(&self, cargo: &mut Command, kind: &str) -> Result<(), Outcome> {
        let wrapper = self.cache.join("rustdoc");
        fs::write(&wrapper, RUSTDOC_WRAPPER)
            .and_then(|()| fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)))
            .map_err(failed("write", &wrapper))?;
        // `--examples` selects the features of the tests' dependencies, as every other build does.
        cargo
            .args(["doc", "--workspace", "--no-deps", "--lib", "--examples"])
            .env("RUSTDOC", wrapper)
            .env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
        eprintln!("xtask: writing rustdoc JSON of the {kind} crates");
        // Captured, because cargo repeats clippy's warnings about released lines.
        self.workspace
            .timed(&format!("rustdoc, {kind} crates"), || stdout(cargo))?;
        for name in &self.crates {
            let file = format!("doc/{}.json", name.replace('-', "_"));
            let written = self.workspace.target.join(file);
            // Moved, so that a later run cannot read a stale file.
            fs::rename(&written, self.json(name, kind)).map_err(|error| {
                let written = written.display();
                format!("{written}: {error}; the released crate {name} must remain a library")
            })?;
        }
        Ok(())
    }
}

/// The crates that have a `lib.rs` in a list of the repository's files.
fn libraries(files: &str) -> Vec<String> {
    let library = |file: &str| {
        let name = file.strip_prefix("crates/")?.strip_suffix("/src/lib.rs")?;
        Some(name.to_owned())
    };
    files.lines().filter_map(library).collect()
}

fn failed(action: &str, path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{action} {}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_libraries_of_the_product_are_compared() {
        let files = "crates/ferrymq/src/main.rs\ncrates/ferrymq-tls/src/lib.rs\ntests/src/lib.rs";
        assert_eq!(libraries(files), ["ferrymq-tls"]);
    }
}
