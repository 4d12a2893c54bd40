//! Documents at the root: the commands that they show exist, the files that they name exist.

use std::path::Path;

use ferrymq_launcher::Result;

use super::{Finding, read};
use crate::COMMANDS;

const DOCUMENTS: &[&str] = &[
    "README.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "CHANGELOG.md",
];

pub(super) fn check(root: &Path) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for document in DOCUMENTS {
        let text = read(&root.join(document))?;
        findings.extend(unknown_tasks(document, &text));
        for link in links(&text) {
            if !root.join(link).exists() {
                findings.push(Finding::new(
                    *document,
                    "links",
                    format!("links to {link}, which does not exist: fix the link"),
                ));
            }
        }
    }
    Ok(findings)
}

fn unknown_tasks(document: &str, text: &str) -> Vec<Finding> {
    text.match_indices("cargo xtask ")
        .filter_map(|(at, found)| {
            let rest = text.get(at.saturating_add(found.len())..)?;
            let task: String = rest.chars().take_while(char::is_ascii_lowercase).collect();
            let known = task.is_empty() || COMMANDS.iter().any(|(name, _)| *name == task);
            (!known).then(|| {
                Finding::new(
                    document,
                    "commands",
                    format!("shows `cargo xtask {task}`, which does not exist"),
                )
            })
        })
        .collect()
}

/// Relative targets of Markdown links.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("](").filter_map(|(at, found)| {
        let rest = text.get(at.saturating_add(found.len())..)?;
        let target = rest.split_once(')')?.0;
        let file = target.split('#').next().unwrap_or_default();
        (!file.is_empty() && !file.contains("://")).then_some(file)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_does_not_exist_is_reported() {
        assert_eq!(unknown_tasks("README.md", "`cargo xtask test`\n"), vec![]);
        assert_eq!(unknown_tasks("README.md", "`cargo xtask fly`\n").len(), 1);
        assert_eq!(
            unknown_tasks("README.md", "`cargo xtask <command>`\n"),
            vec![]
        );
    }

    #[test]
    fn links_to_the_web_and_inside_the_page_are_left_alone() {
        let text = "[a](docs/a.md) [b](https://x.org/y) [c](#part) [d](b.md#part)";
        assert_eq!(links(text).collect::<Vec<_>>(), vec!["docs/a.md", "b.md"]);
    }
}
