//! The manual's procedures that need more than one shell, and its references to the code. `tests/manual` runs its guides and checks its links.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use ferrymq_tests::command_line::{Home, assert_has};

use crate::operating::shell::{self, repository};

const SCENARIOS: &str = "tests/tests/operating/manual";

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

/// The files with this extension, at any depth.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found
}

/// A page without its code blocks.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

/// The link targets that GitHub gives to the headings.
fn anchors(prose: &str) -> impl Iterator<Item = String> {
    let headings = prose.lines().filter(|line| line.starts_with('#'));
    headings.map(|heading| {
        let kept = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        kept.trim().to_lowercase().replace(' ', "-")
    })
}

/// The shell and MQSC blocks of the pages that scenarios follow, by `PAGE/HEADING.N.LANGUAGE`.
fn blocks() -> BTreeMap<String, String> {
    let mut blocks = BTreeMap::new();
    for name in [
        "operate/containers",
        "operate/kubernetes",
        "reference/authority",
    ] {
        let text = read(repository(&format!("docs/{name}.md")));
        let mut parts = text.split("```");
        let (mut heading, mut number) = (String::new(), 0);
        while let (Some(before), Some(block)) = (parts.next(), parts.next()) {
            if let Some(anchor) = anchors(before).last() {
                (heading, number) = (anchor, 0);
            }
            if let Some((language @ ("sh" | "mqsc"), code)) = block.split_once('\n') {
                number += 1;
                blocks.insert(
                    format!("{name}/{heading}.{number}.{language}"),
                    code.to_owned(),
                );
            }
        }
    }
    blocks
}

/// The scenario finds `tools` in `~/tools`.
fn run_scenario(name: &str, tools: &[&str]) {
    let home = Home::new();
    let links = home.directory.path().join("tools");
    for tool in tools {
        let Some(directory) = shell::directory_of(tool) else {
            return;
        };
        fs::create_dir_all(&links).unwrap();
        std::os::unix::fs::symlink(directory.join(tool), links.join(tool)).unwrap();
    }
    for (name, code) in blocks() {
        let file = home.directory.path().join("blocks").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, code).unwrap();
    }
    let script = format!(
        r#"REPOSITORY='{}'
        . "$REPOSITORY/{SCENARIOS}/lib.sh"
        . "$REPOSITORY/{SCENARIOS}/{name}.sh""#,
        repository(".").display()
    );
    shell::run(&home, &script);
}

#[test]
fn regression_the_import_guide_closes_imported_queues_and_keeps_replies_working() {
    run_scenario("import", &[]);
}

#[test]
fn regression_an_import_into_a_closed_cluster_needs_no_record_and_opens_nothing() {
    run_scenario("import_closed", &[]);
}

#[test]
fn teams_are_separate_on_linked_queue_managers() {
    run_scenario("teams", &[]);
}

#[test]
fn teams_are_separate_in_a_uniform_cluster() {
    run_scenario("uniform_teams", &[]);
}

#[test]
fn applications_read_only_their_queues_in_every_topology() {
    run_scenario("topologies", &[]);
}

#[test]
fn the_kubernetes_procedures_work_as_printed() {
    let tools = [
        "etcd",
        "kube-apiserver",
        "kube-controller-manager",
        "kubectl",
        "helm",
        "jq",
    ];
    run_scenario("kubernetes/main", &tools);
}

#[test]
fn the_image_survives_a_rolling_restart_when_built_as_printed() {
    if !nix::unistd::Uid::effective().is_root() {
        return ferrymq_tests::skip::skipped("it needs root");
    }
    run_scenario("image", &["podman", "runc", "catatonit"]);
}

#[test]
fn the_readme_shows_lines_of_a_tested_example() {
    let page = read(repository("README.md"));
    let (_, rest) = page.split_once("```rust\n").unwrap();
    let (code, _) = rest.split_once("```").unwrap();
    let indented: String = code.lines().map(|line| format!("    {line}\n")).collect();
    let example = read(repository("crates/ferrymq-client/examples/put.rs"));
    assert!(example.contains(&indented), "put.rs lacks:\n{code}");
}

#[test]
fn the_generated_references_are_current() {
    let script = format!(
        r#"python3 -B '{}' --check "$(command -v ferrymq)""#,
        repository("docs/reference/generate.py").display()
    );
    shell::run(&Home::new(), &script);
}

#[test]
fn every_command_has_a_man_page() {
    let home = Home::new();
    let out = shell::run(
        &home,
        "ferrymq man man/man1; ferrymq man man/man1/ferrymq.1 2>&1 || echo $?",
    );
    assert!(
        out.contains("man/man1/ferrymq.1") && out.ends_with("\n2\n"),
        "{out}"
    );
    let directory = home.directory.path().join("man/man1");
    let expected: BTreeSet<_> = anchors(&prose(&repository("docs/reference/cli.md")))
        .filter(|anchor| anchor.starts_with("ferrymq"))
        .map(|command| directory.join(format!("{command}.1")))
        .collect();
    assert_eq!(BTreeSet::from_iter(files(&directory, "1")), expected);
    let page = read(directory.join("ferrymq-dlq-retry.1")).replace(r"\-", "-");
    assert_has(&page, "[--dry-run]");
    assert_has(&page, "[--expect <N>]");
}

/// The rule and invariant ids in a line: in a test's name, or in a comment.
fn cited_ids(line: &str) -> Vec<String> {
    let is_id = |word: &&str| {
        word.split_at_checked(1).is_some_and(|(letter, number)| {
            letter.chars().all(char::is_uppercase) && matches!(number.parse(), Ok(1..100_u8))
        })
    };
    let (code, comment) = line.split_once("//").unwrap_or((line, ""));
    let mut ids = Vec::new();
    for (prefix, letter) in [("fn inv_", ""), ("mod inv_", ""), ("fn u", "U")] {
        if let Some((_, name)) = code.split_once(prefix) {
            let name = format!("{letter}{}", name.to_uppercase());
            ids.extend(name.split('_').take_while(is_id).map(str::to_owned));
        }
    }
    let names_invariants = comment.to_lowercase().contains("invariant");
    let words = comment
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(is_id);
    ids.extend(
        words
            .filter(|id| names_invariants || id.starts_with('U'))
            .map(str::to_owned),
    );
    // Functions such as `u32_at` are named after integer types.
    ids.retain(|id| id != "U32" && id != "U64");
    ids
}

#[test]
fn every_cited_rule_and_invariant_is_stated() {
    let page = read(repository("docs/internals/durability.md"));
    let mut cited = BTreeMap::new();
    for (directory, extension) in [
        ("crates", "rs"),
        ("tests/sim", "rs"),
        ("tests/src", "rs"),
        ("tests/tests", "rs"),
        ("proto", "proto"),
    ] {
        for file in files(&repository(directory), extension) {
            cited.extend(
                read(&file)
                    .lines()
                    .flat_map(cited_ids)
                    .map(|id| (id, file.clone())),
            );
        }
    }
    assert!(["U7", "C1", "T2"].iter().all(|id| cited.contains_key(*id)));
    cited.retain(|id, _| !page.contains(&format!("\n| {id} | ")));
    assert!(
        cited.is_empty(),
        "add to docs/internals/durability.md: {cited:#?}"
    );
}

#[test]
fn every_rule_and_invariant_has_its_own_id() {
    let page = read(repository("docs/internals/durability.md"));
    let first_cells = page.lines().filter_map(|line| line.split('|').nth(1));
    let mut seen = BTreeSet::new();
    for id in first_cells.flat_map(|cell| cited_ids(&format!("// invariant {cell}"))) {
        assert!(seen.insert(id.clone()), "{id} is stated twice");
    }
    assert!(seen.contains("C1"));
}
