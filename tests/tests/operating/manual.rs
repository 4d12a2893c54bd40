//! The manual: its commands work as printed, and its references and links match the product.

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

fn pages() -> Vec<PathBuf> {
    let mut pages = files(&repository("docs"), "md");
    pages.push(repository("README.md"));
    pages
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

/// The shell and MQSC blocks of all pages, by `PAGE/HEADING.N.LANGUAGE`.
fn blocks() -> BTreeMap<String, String> {
    let mut blocks = BTreeMap::new();
    for page in pages() {
        let name = page.file_stem().unwrap().to_str().unwrap();
        let text = read(&page);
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

fn run_scenario(name: &str) {
    run_scenario_with(name, &[]);
}

/// The scenario finds `tools` in `~/tools`.
fn run_scenario_with(name: &str, tools: &[&str]) {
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
fn the_examples_for_one_node_work_as_printed() {
    run_scenario("one_node");
}

#[test]
fn the_dead_letter_examples_work_as_printed() {
    run_scenario("dead_letters");
}

#[test]
fn the_runbook_and_the_cluster_examples_work_as_printed() {
    run_scenario("cluster");
}

#[test]
fn regression_the_import_guide_closes_imported_queues_and_keeps_replies_working() {
    run_scenario("import");
}

#[test]
fn the_membership_and_backup_procedures_work_as_printed() {
    run_scenario("nodes");
}

#[test]
fn the_uniform_cluster_examples_work_as_printed() {
    run_scenario("uniform");
}

#[test]
fn the_scaling_procedures_work_as_printed() {
    run_scenario("scaling");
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
    run_scenario_with("kubernetes/main", &tools);
}

#[test]
fn the_image_survives_a_rolling_restart_when_built_as_printed() {
    if !nix::unistd::Uid::effective().is_root() {
        return ferrymq_tests::skip::skipped("it needs root");
    }
    run_scenario_with("image", &["podman", "runc", "catatonit"]);
}

#[test]
fn every_block_of_commands_is_run_or_listed_with_a_reason() {
    let directory = repository(SCENARIOS);
    let scripts: String = files(&directory, "sh").iter().map(read).collect();
    let mut missing = blocks();
    missing
        .retain(|name, _| !scripts.contains(&format!("doc {}", name.rsplit_once('.').unwrap().0)));
    let list = read(directory.join("not_run.txt"));
    for line in list.lines().filter(|line| !line.starts_with('#')) {
        let (prefix, _reason) = line.split_once(' ').unwrap();
        let before = missing.len();
        missing.retain(|name, _| !name.starts_with(prefix));
        assert!(missing.len() < before, "remove {prefix} from not_run.txt");
    }
    assert!(
        missing.is_empty(),
        "add to {SCENARIOS}: {:#?}",
        missing.keys()
    );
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
fn the_index_lists_every_page() {
    let index = read(repository("docs/README.md"));
    let docs = repository("docs");
    for page in files(&docs, "md") {
        let name = page.strip_prefix(&docs).unwrap().to_str().unwrap();
        let is_exempt = name == "README.md" || name.starts_with("adr/");
        let is_listed = index.contains(&format!("]({name})"));
        assert!(is_exempt || is_listed, "add {name} to docs/README.md");
    }
}

#[test]
fn regression_the_manual_states_what_operators_once_missed() {
    for (page, statement) in [
        (
            "channels",
            "[ends the open connections](security.md#open-connections)",
        ),
        ("tls", "on server-connection and AMQP channels"),
        (
            "messaging",
            "a deep backlog is read from disk and drains more slowly",
        ),
        ("scaling", "cannot leave a suspended member"),
        ("concepts", "## Choose a topology"),
        ("backup", "## Testing a restore"),
        ("backup", "uniform cluster"),
        ("glossary", "uniform cluster"),
        ("runbook", "uniform cluster"),
        ("../CHANGELOG", "[uniform clusters]"),
    ] {
        let text = read(repository(&format!("docs/{page}.md"))).to_lowercase();
        assert!(
            text.contains(&statement.to_lowercase()),
            "{page}.md lacks {statement:?}"
        );
    }
}

#[test]
fn regression_the_manual_lacks_the_phrases_that_readers_could_not_follow() {
    for (page, phrase) in [
        ("scaling", "the first member of a new one does"),
        ("machine-faults", "lacks to two segments"),
        ("machine-faults", "So can one that fills the disk"),
    ] {
        let text = read(repository(&format!("docs/{page}.md")));
        assert!(!text.contains(phrase), "{page}.md has {phrase:?}");
    }
}

#[test]
fn the_manual_names_no_commit_and_no_past_run() {
    let is_commit = |word: &str| {
        word.len() == 7
            && word != "ed25519"
            && word
                .bytes()
                .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
            && word.contains(char::is_alphabetic)
            && word.contains(char::is_numeric)
    };
    for page in pages()
        .iter()
        .filter(|it| !it.starts_with(repository("docs/adr")))
    {
        let text = prose(page).to_lowercase();
        let commit = text
            .split(|c: char| !c.is_alphanumeric())
            .find(|it| is_commit(it));
        let remarks = ["earlier build", "ran beside", "not part of this repository"];
        let remark = remarks.into_iter().find(|it| text.contains(it));
        assert_eq!(commit.or(remark), None, "{}", page.display());
    }
}

#[test]
fn the_generated_references_are_current() {
    let script = format!(
        r#"python3 '{}' --check "$(command -v ferrymq)""#,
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

#[test]
fn every_alert_has_a_runbook_entry() {
    let names_after = |file: &str, prefix: &str| -> BTreeSet<String> {
        read(repository(file))
            .lines()
            .filter_map(|line| Some(line.trim().strip_prefix(prefix)?.to_owned()))
            .collect()
    };
    let alerts = names_after("deploy/prometheus/rules.yml", "- alert: ");
    let mut entries = names_after("docs/runbook.md", "### ");
    entries.retain(|heading| heading.starts_with("FerryMQ"));
    assert!(!alerts.is_empty());
    assert_eq!(entries, alerts);
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let others = [
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "clients/python/README.md",
        "clients/spring-boot/README.md",
        "tests/README.md",
    ];
    assert_no_broken_link(pages().into_iter().chain(others.map(repository)));
}

#[test]
fn the_packaged_manual_has_no_dead_link() {
    let home = Home::new();
    let script = repository("deploy/packages/documents.sh");
    shell::run(&home, &format!("'{}' 'the manual'", script.display()));
    let manual = home.directory.path().join("the manual");
    assert_no_broken_link(files(&manual, "md"));
    let index = read(manual.join("docs/README.md"));
    assert_has(&index, "](../clients/python/README.md)");
    assert_has(&index, "(`CONTRIBUTING.md` in the repository)");
    // These keep all their links, because users need the examples and the chart.
    for page in ["applications", "deployment", "getting-started"] {
        let page = format!("docs/{page}.md");
        assert_eq!(read(manual.join(&page)), read(repository(&page)));
    }
}

fn assert_no_broken_link(pages: impl IntoIterator<Item = PathBuf>) {
    let mut broken = Vec::new();
    for page in pages {
        let text = prose(&page);
        let links = text
            .split("](")
            .skip(1)
            .map(|rest| rest.split_once(')').unwrap().0);
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            let found = target.exists()
                && (anchor.is_empty() || anchors(&prose(&target)).any(|known| known == anchor));
            if !found {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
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
    let page = read(repository("docs/durability.md"));
    let mut cited = BTreeMap::new();
    for (directory, extension) in [
        ("crates", "rs"),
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
    assert!(cited.is_empty(), "add to docs/durability.md: {cited:#?}");
}

#[test]
fn every_rule_and_invariant_has_its_own_id() {
    let page = read(repository("docs/durability.md"));
    let first_cells = page.lines().filter_map(|line| line.split('|').nth(1));
    let mut seen = BTreeSet::new();
    for id in first_cells.flat_map(|cell| cited_ids(&format!("// invariant {cell}"))) {
        assert!(seen.insert(id.clone()), "{id} is stated twice");
    }
    assert!(seen.contains("C1"));
}
