//! rustfmt and clippy for the lines written since the first release, ruff and mypy for Python, and the API guard.
//!
//! Older lines are not gated, so that a new compiler's lints do not force changes to released code.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::python::Python;
use crate::run::{Outcome, Workspace};

/// The last commit before these checks existed.
const BASELINE: &str = crate::release::FIRST;

pub(crate) fn run(workspace: &Workspace) -> Result<(), Outcome> {
    let new = NewCode::since_baseline(workspace);
    let mut findings = BTreeSet::new();
    let (unformatted, is_formatted) =
        capture(&mut workspace.cargo(&["fmt", "--all", "--check", "--", "-l"]))?;
    if !is_formatted && unformatted.is_empty() {
        findings.insert(
            "rustfmt did not run; install it with `rustup component add rustfmt`".to_owned(),
        );
    }
    for file in unformatted.lines().map(Path::new) {
        let file = file
            .strip_prefix(&workspace.root)
            .unwrap_or(file)
            .to_string_lossy();
        if new.contains(&file, &(0..u64::MAX)) {
            findings.insert(format!("{file} is not formatted; run `cargo xtask fix`"));
        }
    }
    let (messages, compiles) = capture(&mut workspace.cargo(&[
        "clippy",
        "--workspace",
        "--all-targets",
        "--message-format=json",
    ]))?;
    for line in messages
        .lines()
        .filter_map(|line| line.parse::<Value>().ok())
    {
        let message = &line["message"];
        let is_new = message["spans"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|span| {
                let line = |key| span.get(key).and_then(Value::as_u64).unwrap_or_default();
                new.contains(
                    span["file_name"].as_str().unwrap_or_default(),
                    &(line("line_start")..line("line_end") + 1),
                )
            });
        if is_new || message["level"] == "error" {
            findings.extend(message["rendered"].as_str().map(str::to_owned));
        }
    }
    for finding in &findings {
        eprintln!("{finding}");
    }
    if !compiles || !findings.is_empty() {
        return Err(Outcome::Failed("rustfmt or clippy failed".to_owned()));
    }
    let python = Python::prepare(workspace)?;
    python.lint()?;
    crate::api::check(workspace, &python)
}

/// The standard output of a command, and whether it succeeded.
fn capture(command: &mut Command) -> Result<(String, bool), String> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("run {command:?}: {error}"))?;
    Ok((
        String::from_utf8_lossy(&output.stdout).into_owned(),
        output.status.success(),
    ))
}

/// The changed lines of each file that the baseline has. Every line of any other file is new.
struct NewCode(BTreeMap<String, Vec<Range<u64>>>);

impl NewCode {
    /// Without the baseline, as in a shallow clone, everything counts as new.
    fn since_baseline(workspace: &Workspace) -> Self {
        let git = |arguments: &[&str]| {
            capture(workspace.command("git").args(arguments))
                .unwrap_or_default()
                .0
        };
        Self::parse(
            &git(&["ls-tree", "-r", "--name-only", BASELINE]),
            &git(&[
                "diff",
                "-U0",
                "--no-prefix",
                "--no-color",
                "--no-ext-diff",
                BASELINE,
                "--",
                "*.rs",
            ]),
        )
    }

    fn parse(old_files: &str, diff: &str) -> Self {
        let mut files: BTreeMap<_, _> = old_files
            .lines()
            .map(|file| (file.to_owned(), Vec::new()))
            .collect();
        let mut file = "";
        for line in diff.lines() {
            file = line.strip_prefix("+++ ").unwrap_or(file);
            if let Some(added) = line
                .strip_prefix("@@ ")
                .and_then(|hunk| hunk.split(' ').nth(1))
                && let (first, count) = added.split_once(',').unwrap_or((added, "1"))
                && let (Ok(first), Ok(count)) = (first.parse::<u64>(), count.parse::<u64>())
                && let Some(changed) = files.get_mut(file)
            {
                changed.push(first..first + count);
            }
        }
        Self(files)
    }

    fn contains(&self, file: &str, lines: &Range<u64>) -> bool {
        let overlaps =
            |changed: &Range<u64>| changed.start < lines.end && lines.start < changed.end;
        self.0
            .get(file)
            .is_none_or(|changed| changed.iter().any(overlaps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_files_and_changed_lines_are_gated() {
        let new = NewCode::parse(
            "old.rs\nedited.rs",
            "+++ edited.rs\n@@ -2 +2 @@ fn a\n@@ -4,0 +5,2 @@\n",
        );
        let gated =
            |file| Vec::from_iter((1..8).filter(|&line| new.contains(file, &(line..line + 1))));
        assert!(gated("old.rs").is_empty());
        assert_eq!(gated("edited.rs"), [2, 5, 6]);
        assert_eq!(gated("added.rs").len(), 7);
    }
}
