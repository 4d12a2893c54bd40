//! rustfmt and clippy for the lines written since the first release, the linters of the other languages, and the check of the Python API.
//!
//! Older lines are not gated, so that a new compiler's lints do not force changes to released code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::Path;

use ferrymq_launcher::{Result, stdout};
use serde_json::Value;

use crate::python::Python;
use crate::run::{Workspace, capture};

/// The last commit before these checks existed.
const BASELINE: &str = crate::release::FIRST;

pub(crate) fn run(workspace: &Workspace) -> Result<()> {
    let new = NewCode::since_baseline(workspace);
    let mut findings = BTreeSet::new();
    for file in workspace.timed("rustfmt", || unformatted(workspace, &new))? {
        findings.insert(format!("{file} is not formatted; run `cargo xtask fix`"));
    }
    let (messages, compiles) = workspace.timed("clippy", || clippy(workspace))?;
    for message in &messages {
        if list(&message["spans"]).any(|span| new.has_span(span)) || message["level"] == "error" {
            findings.extend(message["rendered"].as_str().map(str::to_owned));
        }
    }
    for finding in &findings {
        eprintln!("{finding}");
    }
    if !compiles || !findings.is_empty() {
        return Err("rustfmt or clippy failed".to_owned());
    }
    let python = Python::prepare(workspace)?;
    python.lint()?;
    crate::amqp_clients::lint(workspace)?;
    workspace.if_changed("api", &["clients/python", "xtask"], || {
        workspace.step(&mut python.compare_api(crate::release::LAST))
    })?;
    workspace.print_times();
    Ok(())
}

/// Applies clippy's safe suggestions to new lines, and formats the files that have new lines.
pub(crate) fn fix(workspace: &Workspace) -> Result<()> {
    let new = NewCode::since_baseline(workspace);
    let (messages, _) = clippy(workspace)?;
    // From the end of each file, so that the offsets of the others stay valid.
    for (file, bytes, text) in new.edits(&messages).into_iter().rev() {
        let path = workspace.root.join(file);
        let edited = fs::read_to_string(&path).and_then(|mut source| {
            source.replace_range(bytes, text);
            fs::write(&path, source)
        });
        edited.map_err(|error| format!("edit {file}: {error}"))?;
    }
    for file in unformatted(workspace, &new)? {
        let path = workspace.root.join(&file);
        let failed = |error| format!("format {file}: {error}");
        // Given a path, rustfmt would also format the modules that the file declares.
        let source = fs::File::open(&path).map_err(failed)?;
        let (formatted, true) = capture(workspace.command("rustfmt").stdin(source))? else {
            return Err(format!("rustfmt failed on {file}"));
        };
        fs::write(&path, formatted).map_err(failed)?;
    }
    Ok(())
}

/// The files with new lines that rustfmt would change.
fn unformatted(workspace: &Workspace, new: &NewCode) -> Result<BTreeSet<String>> {
    let mut check = workspace.cargo(&["fmt", "--all", "--check", "--", "-l"]);
    let (files, is_formatted) = capture(check.current_dir(&workspace.root))?;
    if !is_formatted && files.is_empty() {
        return Err("rustfmt did not run; install it with `rustup component add rustfmt`".into());
    }
    let files = files.lines().map(Path::new).map(|file| {
        let file = file.strip_prefix(&workspace.root).unwrap_or(file);
        file.to_string_lossy().into_owned()
    });
    let files = files.filter(|file| new.contains(file, &(0..u64::MAX)));
    Ok(files.collect())
}

/// Clippy's diagnostics, and whether the workspace compiles.
fn clippy(workspace: &Workspace) -> Result<(Vec<Value>, bool)> {
    let mut command = workspace.cargo(&["clippy", "--workspace", "--all-targets"]);
    let (lines, compiles) = capture(command.arg("--message-format=json"))?;
    let message = |line: &str| Some(line.parse::<Value>().ok()?.get_mut("message")?.take());
    Ok((lines.lines().filter_map(message).collect(), compiles))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A file, a range of its bytes, and their replacement.
type Edit<'a> = (&'a str, Range<usize>, &'a str);

/// The changed lines of each file that the baseline has, also under another name. Every line of any other file is new.
struct NewCode(BTreeMap<String, Vec<Range<u64>>>);

impl NewCode {
    /// Without the baseline, as in a shallow clone, everything counts as new.
    fn since_baseline(workspace: &Workspace) -> Self {
        let git =
            |line: &str| stdout(workspace.command("git").args(line.split(' '))).unwrap_or_default();
        let diff = "diff -U0 --find-renames -l0 --no-prefix --no-color --no-ext-diff";
        Self::parse(
            &git(&format!("ls-tree -r --name-only {BASELINE}")),
            &git(&format!("{diff} {BASELINE} -- *.rs")),
        )
    }

    fn parse(old_files: &str, diff: &str) -> Self {
        let mut files: BTreeMap<_, _> = old_files
            .lines()
            .map(|file| (file.to_owned(), Vec::new()))
            .collect();
        let mut file = "";
        for line in diff.lines() {
            if let Some(moved) = line.strip_prefix("rename to ") {
                files.insert(moved.to_owned(), Vec::new());
            }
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

    fn has_span(&self, span: &Value) -> bool {
        let line = |key| span[key].as_u64().unwrap_or_default();
        let file = span["file_name"].as_str().unwrap_or_default();
        self.contains(file, &(line("line_start")..line("line_end") + 1))
    }

    /// The edit that a span suggests, if it is safe and all its lines are new.
    fn edit<'a>(&self, span: &'a Value) -> Option<Edit<'a>> {
        let (file, number) = (span["file_name"].as_str()?, |key| span[key].as_u64());
        let byte = |key| usize::try_from(number(key)?).ok();
        let is_safe = span["suggestion_applicability"] == "MachineApplicable"
            && Path::new(file).is_relative()
            && (number("line_start")?..=number("line_end")?)
                .all(|line| self.contains(file, &(line..line + 1)));
        let text = span["suggested_replacement"].as_str().filter(|_| is_safe)?;
        Some((file, byte("byte_start")?..byte("byte_end")?, text))
    }

    /// The edits of the suggestions that can be made whole and touch no earlier one, in the order of the files.
    fn edits<'a>(&self, messages: &'a [Value]) -> Vec<Edit<'a>> {
        let mut edits: Vec<Edit<'a>> = Vec::new();
        let touch = |a: &Edit, b: &Edit| a.0 == b.0 && a.1.start <= b.1.end && b.1.start <= a.1.end;
        for child in messages.iter().flat_map(|m| list(&m["children"])) {
            let parts: Option<Vec<_>> = list(&child["spans"]).map(|s| self.edit(s)).collect();
            let parts = parts.unwrap_or_default();
            if !parts.iter().any(|a| edits.iter().any(|b| touch(a, b))) {
                edits.extend(parts);
            }
        }
        edits.sort_by_key(|(file, bytes, _)| (*file, bytes.start));
        edits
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
            "rename to moved.rs\n+++ edited.rs\n@@ -2 +2 @@ fn a\n@@ -4,0 +5,2 @@\n",
        );
        let gated =
            |file| Vec::from_iter((1..8).filter(|&line| new.contains(file, &(line..line + 1))));
        assert!(gated("old.rs").is_empty() && gated("moved.rs").is_empty());
        assert_eq!(gated("edited.rs"), [2, 5, 6]);
        assert_eq!(gated("added.rs").len(), 7);
    }

    #[test]
    fn a_suggestion_is_applied_once_and_only_if_all_its_lines_are_new() {
        let new = NewCode::parse("a.rs", "+++ a.rs\n@@ -2 +2,2 @@\n");
        let span = |first: u64, last: u64| {
            serde_json::json!({
                "file_name": "a.rs", "line_start": first, "line_end": last, "byte_start": first * 10, "byte_end": last * 10 + 5,
                "suggested_replacement": "x", "suggestion_applicability": "MachineApplicable",
            })
        };
        let messages = [
            vec![span(1, 2)],
            vec![span(3, 3), span(4, 4)],
            vec![span(2, 2)],
            vec![span(2, 2)],
        ]
        .map(|spans| serde_json::json!({"children": [{"spans": spans}]}));
        assert_eq!(new.edits(&messages), [("a.rs", 20..25, "x")]);
    }
}
