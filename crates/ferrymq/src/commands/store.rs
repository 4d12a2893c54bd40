//! `ferrymq store create` and `check`.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use ferrymq_runtime::config::NodeConfig;
use ferrymq_runtime::store_check::{CheckError, StoreReport, check_stores};
use serde::Serialize;

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::document;
use crate::output::plural;

pub(crate) fn create(invocation: &mut Invocation, config: &Path) -> Result<(), Failure> {
    let data_dir = NodeConfig::load(config)?.node.data_dir;
    let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
    let is_mount = device(&data_dir) != device(&data_dir.join(".."));
    // Without the volume, the node would find the directory that `init` created, and start empty.
    if is_mount && data_dir == config.with_file_name("data") && !data_dir.is_symlink() {
        return Err(Failure::Usage(format!(
            "the volume at {} may hide the data directory that `init` created; set node.data_dir to a directory inside the volume",
            data_dir.display()
        )));
    }
    super::data_owner::warn_if_root(invocation, &data_dir);
    ferrymq_runtime::data_directory::create_data_directory(&data_dir)?;
    let text = format!(
        "{} is ready for the first start: ferrymq serve --config {}",
        data_dir.display(),
        config.display()
    );
    let document = serde_json::json!({"data_dir": data_dir});
    invocation.output.answer(&text, &document)
}

fn document(report: &StoreReport) -> impl Serialize {
    let queues = report.queues.iter().map(|queue| {
        document! {
            id: queue.id,
            queue: &queue.name,
            dynamic: queue.dynamic,
            closed: queue.closed,
            messages: queue.messages,
            bytes: queue.bytes,
        }
    });
    let findings = report.findings.iter().map(|finding| {
        document! {
            file: &finding.file,
            offset: finding.offset,
            what: &finding.what,
            refuses_open: finding.refuses_open,
        }
    });
    document! {
        name: &report.name,
        directory: report.directory.to_string_lossy(),
        epoch: report.epoch,
        position: report.position,
        checkpoint: report.checkpoint,
        segments: report.segments,
        rows: BTreeMap::from_iter(report.rows.iter().copied()),
        queues: Vec::from_iter(queues),
        keys: &report.keys,
        torn_tail: &report.torn_tail,
        findings: Vec::from_iter(findings),
        opens: !report.refuses_open(),
    }
}

fn number(n: Option<u64>) -> String {
    n.map_or_else(|| "unknown".to_owned(), |n| n.to_string())
}

pub(crate) fn check(invocation: &mut Invocation, directory: &Path) -> Result<(), Failure> {
    let reports = check_stores(directory).map_err(|error| match error {
        CheckError::NoStore(_) => Failure::Usage(error.to_string()),
        CheckError::Store(_) => Failure::System(error.to_string()),
    })?;
    let output = &mut invocation.output;
    if output.is_text() {
        output.lines(reports.iter().flat_map(lines))?;
    } else {
        output.document(&Vec::from_iter(reports.iter().map(document)))?;
    }
    let damaged = reports.iter().filter(|r| r.refuses_open()).count();
    if damaged > 0 {
        return Err(Failure::System(format!(
            "{damaged} of {} stores are damaged, so the node will not start; restore them \
             from a backup, or remove their queue managers from node.qmgrs",
            reports.len()
        )));
    }
    Ok(())
}

pub(crate) fn lines(report: &StoreReport) -> Vec<String> {
    let mut lines = vec![format!(
        "{}: {}, epoch {}, position {}, checkpoint at {}, {} segments",
        report.name,
        if report.refuses_open() {
            "DAMAGED"
        } else {
            "ok"
        },
        number(report.epoch),
        number(report.position),
        number(report.checkpoint),
        report.segments,
    )];
    lines.extend(
        report
            .rows
            .iter()
            .map(|(table, rows)| format!("  {rows} rows of {table} at the checkpoint")),
    );
    for queue in &report.queues {
        let name = match &queue.name {
            Some(name) => name.clone(),
            None => format!("without a name, id {}", queue.id),
        };
        let kind = if queue.dynamic {
            "dynamic queue"
        } else {
            "queue"
        };
        let closed = if queue.closed { ", being deleted" } else { "" };
        lines.push(format!(
            "  {kind} {name}{closed}: {}, {}",
            plural(queue.messages, "message"),
            plural(queue.bytes, "byte")
        ));
    }
    let keys = report.keys.iter();
    lines
        .extend(keys.map(|(id, messages)| format!("  key {id}: {}", plural(*messages, "message"))));
    if let Some(cut) = &report.torn_tail {
        lines.push(format!(
            "  torn tail, never acknowledged, truncated at the next start: {cut}"
        ));
    }
    for finding in &report.findings {
        let at = finding
            .offset
            .map_or_else(String::new, |offset| format!(" at byte {offset}"));
        let weight = if finding.refuses_open {
            "damage"
        } else {
            "remark"
        };
        lines.push(format!(
            "  {weight}: {}{at}: {}",
            finding.file, finding.what
        ));
    }
    lines
}
