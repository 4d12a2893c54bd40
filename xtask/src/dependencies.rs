//! Checks of the dependencies: `deny.toml`, security advisories, and newer versions of exact pins.

use std::fs;

use ferrymq_launcher::{Result, stdout};

use crate::run::Workspace;
use crate::tools;

const DENY_VERSION: &str = "0.19.0";

/// Licences, banned crates and sources. The result depends only on the commit.
pub(crate) fn check_policy(workspace: &Workspace) -> Result<()> {
    deny(workspace, &["bans", "licenses", "sources"])
}

/// Everything, with the registry and the advisory database as they are today. It fails if either cannot be reached.
pub(crate) fn check_for_release(workspace: &Workspace) -> Result<()> {
    let path = workspace.root.join("Cargo.toml");
    let manifest = fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))?;
    check_pins(&manifest, |name| newest_version(workspace, name))?;
    deny(workspace, &[])
}

/// Installs cargo-deny if it is missing. Without `checks`, it runs all of them.
fn deny(workspace: &Workspace, checks: &[&str]) -> Result<()> {
    let mut command =
        workspace.command(tools::rust_program(workspace, "cargo-deny", DENY_VERSION)?);
    command.args(["check", "--hide-inclusion-graph"]);
    workspace.step(command.args(checks))
}

fn newest_version(workspace: &Workspace, name: &str) -> Result<String> {
    // Inside a workspace, cargo describes the locked version.
    let mut info = workspace.cargo(&["info", "--color=never", name]);
    let text = stdout(info.current_dir("/"))?;
    let version = text.lines().find_map(|line| line.strip_prefix("version: "));
    // If the newest needs a later compiler: `1.0.0 (latest 2.0.0)`.
    let version = version.and_then(|text| text.rsplit("(latest ").next()?.split([' ', ')']).next());
    Ok(version
        .ok_or_else(|| format!("cargo info {name} names no version"))?
        .to_owned())
}

/// `cargo update` never moves an exact pin. Each must be the newest version, or its comment must say `reviewed NEWEST:`.
fn check_pins(manifest: &str, newest: impl Fn(&str) -> Result<String>) -> Result<()> {
    let mut outdated = Vec::new();
    for line in manifest.lines() {
        let (entry, comment) = line.split_once('#').unwrap_or((line, ""));
        let pinned = entry.split('"').find_map(|text| text.strip_prefix('='));
        let (Some(name), Some(pinned)) = (entry.split([' ', '=']).next(), pinned) else {
            continue;
        };
        let newest = newest(name)?;
        if newest != pinned && !comment.contains(&format!("reviewed {newest}:")) {
            outdated.push(format!(
                "Cargo.toml pins {name} {pinned}, but {newest} is published; upgrade, or read its \
                 changes and add \"reviewed {newest}: REASON\" to the comment on that line"
            ));
        }
    }
    if outdated.is_empty() {
        return Ok(());
    }
    Err(outdated.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exact_pin_is_the_newest_version_or_has_been_reviewed_against_it() {
        let check = |line: &str| check_pins(line, |_| Ok("0.10.2".to_owned()));
        let alpha = r#"raft = { version = "=0.10.0-alpha.1", features = ["a"] }"#;
        for comment in ["", "# reviewed 0.10.1: no fixes"] {
            let error = check(&format!("{alpha} {comment}")).unwrap_err();
            assert!(error.contains("raft 0.10.0-alpha.1, but 0.10.2"), "{error}");
        }
        check(&format!("{alpha} # reviewed 0.10.2: no fixes")).unwrap();
        check("raft = \"=0.10.2\"\nbytes = \"1\"").unwrap();
        assert!(check_pins(alpha, |_| Err("no registry".to_owned())).is_err());
    }
}
