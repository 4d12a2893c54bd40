//! `ferrymq backup`.

use std::path::Path;

use ferrymq_client::admin_wire::{CreateClusterBackupRequest, DescribeBackupRequest};
use ferrymq_cluster::backup::{
    BackupError, BackupReport, Cut, Freshness, Manifest, list_backups, parts_in, restore_backup,
    verify_backup,
};
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_types::Timestamp;
use serde::Serialize;

use crate::cli::BackupCommand;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::{document, time};
use crate::output::plural;

#[derive(Debug, Serialize)]
struct BackupDocument<'a> {
    directory: String,
    node: Option<&'a str>,
    begun_ms: Option<u64>,
    stores: Vec<StoreDocument>,
    files: u64,
    bytes: u64,
    /// Where it was restored.
    data_dir: Option<String>,
    #[serde(flatten)]
    freshness: FreshnessDocument,
}

#[derive(Debug, Default, Serialize)]
struct FreshnessDocument {
    copies: Vec<CopyDocument>,
    /// Whether all copies are current; `None` if the backup does not record it.
    current: Option<bool>,
    /// Only a command that reads the backup knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    cut: Option<Cut>,
}

/// A replica, or the definitions.
#[derive(Debug, Serialize)]
struct CopyDocument {
    qmgr: Option<String>,
    problem: Option<String>,
}

impl CopyDocument {
    fn name(&self) -> &str {
        self.qmgr.as_deref().unwrap_or("definitions")
    }
}

const NOT_CURRENT: &str = "NOT CONFIRMED CURRENT";

impl FreshnessDocument {
    fn new(copies: Vec<CopyDocument>) -> Self {
        let is_current = copies.iter().all(|copy| copy.problem.is_none());
        Self {
            current: (!copies.is_empty()).then_some(is_current),
            copies,
            cut: None,
        }
    }

    fn read(backup: &Path) -> Result<Self, BackupError> {
        let copies = Freshness::read(backup)?
            .into_iter()
            .map(|copy| CopyDocument {
                qmgr: copy.qmgr,
                problem: copy.problem,
            });
        Ok(Self {
            cut: Cut::read(backup)?,
            ..Self::new(copies.collect())
        })
    }

    fn lines(&self) -> Vec<String> {
        if self.copies.is_empty() {
            return vec!["the backup does not record how current its copies are".to_owned()];
        }
        let line = |copy: &CopyDocument| {
            let name = copy.name();
            match &copy.problem {
                None => format!("{name}: current when the backup began"),
                Some(problem) => format!("{name}: {NOT_CURRENT}: {problem}"),
            }
        };
        self.copies
            .iter()
            .map(line)
            .chain(self.cut_text())
            .collect()
    }

    /// Fails with exit status 3 if a copy is not confirmed current.
    fn check(&self) -> Result<(), Failure> {
        let doubtful = self.copies.iter().filter(|copy| copy.problem.is_some());
        let names: Vec<_> = doubtful.map(CopyDocument::name).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err(Failure::Incomplete(format!(
            "the backup can be restored, but may lack messages or changes of: {}. Keep it until you have a current one",
            names.join(", ")
        )))
    }

    fn cut_text(&self) -> Option<String> {
        let cut = self.cut.as_ref()?;
        let (taken, nodes) = (Timestamp::from_millis(cut.taken_ms), cut.nodes.join(", "));
        Some(format!("consistent cut of {taken}, written by {nodes}"))
    }
}

#[derive(Debug, Serialize)]
struct StoreDocument {
    qmgr: String,
    position: u64,
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        let text = error.to_string();
        match error {
            BackupError::Target { .. }
            | BackupError::NoBackup(_)
            | BackupError::OneOfSeveral { .. } => Self::Usage(text),
            BackupError::Manifest { .. }
            | BackupError::Damaged(_)
            | BackupError::Store(_)
            | BackupError::Check(_) => Self::System(text),
        }
    }
}

pub(crate) async fn run(
    invocation: &mut Invocation,
    command: BackupCommand,
) -> Result<(), Failure> {
    match command {
        BackupCommand::Create { directory, cluster } => {
            let directory = std::path::absolute(&directory)
                .map_err(|error| Failure::Usage(format!("{}: {error}", directory.display())))?;
            let directory = directory.display().to_string();
            if cluster {
                create_for_cluster(invocation, &directory).await
            } else {
                create(invocation, directory).await
            }
        }
        BackupCommand::List { directory } => list(invocation, &directory),
        BackupCommand::Verify { directory } => verify(invocation, &directory),
        BackupCommand::Restore {
            directory,
            data_dir,
            definitions,
        } => {
            super::data_owner::warn_if_root(invocation, &data_dir);
            let report = restore_backup(&directory, &data_dir, definitions)?;
            say(invocation, &directory, &report, Some(&data_dir))
        }
    }
}

/// One backup, or each part of a cluster backup that is on this machine.
fn verify(invocation: &mut Invocation, directory: &Path) -> Result<(), Failure> {
    let mut parts = Vec::from_iter(parts_in(directory));
    parts.sort();
    let is_of_cluster = !parts.is_empty();
    parts.extend((!is_of_cluster).then(|| directory.to_owned()));
    let (mut result, mut absent, mut present) = (Ok(()), Vec::new(), Vec::new());
    for part in &parts {
        let (report, freshness) = (verify_backup(part)?, FreshnessDocument::read(part)?);
        say(invocation, part, &report, None)?;
        result = result.and(freshness.check());
        present.push(report.manifest.node);
        absent = freshness.cut.map(|it| it.nodes).unwrap_or_default();
    }
    absent.retain(|it| !present.contains(it));
    if is_of_cluster && !absent.is_empty() {
        invocation.output.remark(&format!(
            "the parts of {} are not here; verify them on their machines",
            absent.join(", ")
        ));
    }
    result
}

fn list(invocation: &mut Invocation, directory: &Path) -> Result<(), Failure> {
    let backups = list_backups(directory)?;
    let output = &mut invocation.output;
    for backup in &backups {
        let (directory, manifest) = (
            backup.directory.display().to_string(),
            backup.manifest.as_ref(),
        );
        let freshness = FreshnessDocument::read(&backup.directory);
        let problem = manifest.err().or(freshness.as_ref().err());
        let problem = problem.map(ToString::to_string);
        let (known, freshness) = (manifest.ok(), freshness.unwrap_or_default());
        if !output.is_text() {
            output.record(&document! {
                directory,
                node: known.map(|it| &it.node),
                cluster: known.map(|it| &it.cluster),
                version: known.map(|it| &it.version),
                begun: known.map(|it| time(it.begun_ms)),
                stores: known.map(stores_of).unwrap_or_default(),
                files: known.map(|it| it.files.len()),
                bytes: known.map(Manifest::bytes),
                problem,
                #[serde(flatten)]
                freshness,
            })?;
        } else if let Some(problem) = problem {
            output.line(&format!("{directory}: NOT WHOLE: {problem}"))?;
        } else if let Some(manifest) = known {
            output.line(&format!("{directory}: {}", summary(manifest, &freshness)))?;
        }
    }
    if backups.is_empty() {
        return Err(Failure::NothingThere(format!(
            "no backup in {}",
            directory.display()
        )));
    }
    Ok(())
}

fn summary(manifest: &Manifest, freshness: &FreshnessDocument) -> String {
    let stores = manifest.stores.iter();
    let stores = stores.map(|it| format!("{} up to position {}, ", it.qmgr, it.position));
    let remark = match freshness.current {
        Some(false) => Some(NOT_CURRENT.to_owned()),
        Some(true) | None => freshness.cut_text(),
    };
    format!(
        "{}, node {} of cluster {}, {}{} files, {} bytes{}",
        time(manifest.begun_ms),
        manifest.node,
        manifest.cluster,
        stores.collect::<String>(),
        manifest.files.len(),
        manifest.bytes(),
        remark.map(|it| format!(", {it}")).unwrap_or_default()
    )
}

fn stores_of(manifest: &Manifest) -> Vec<StoreDocument> {
    let stores = manifest.stores.iter().map(|store| StoreDocument {
        qmgr: store.qmgr.clone(),
        position: store.position,
    });
    stores.collect()
}

async fn create_for_cluster(invocation: &mut Invocation, directory: &str) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let directory = directory.to_owned();
    let request = CreateClusterBackupRequest { directory };
    let made = connected.admin().call(request).await?;
    let output = &mut invocation.output;
    let mut parts = Vec::new();
    for part in &made.parts {
        let (node, directory, bytes) = (part.node.as_str(), part.directory.as_str(), part.bytes);
        let qmgrs = part.queue_managers.as_slice();
        if output.is_text() {
            let contents = [qmgrs, &["definitions".to_owned()]].concat().join(", ");
            output.line(&format!("{directory} on {node}: {contents}; {bytes} bytes"))?;
        }
        parts.push(document! { node, directory, qmgrs, bytes });
    }
    let paused_ms = made.paused_ms;
    let summary = format!(
        "complete: a consistent cut of all queue managers in {}; channels paused for {paused_ms} ms",
        plural(parts.len(), "part")
    );
    output.answer(&summary, &document! { parts, paused_ms })
}

async fn create(invocation: &mut Invocation, directory: String) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let admin = connected.admin();
    let made = admin.create_backup(&directory).await?;
    let request = DescribeBackupRequest {
        directory: directory.clone(),
    };
    let copies = admin.call(request).await?.copies;
    let copies = copies.into_iter().map(|copy| CopyDocument {
        qmgr: Some(copy.queue_manager).filter(|name| !name.is_empty()),
        problem: Some(copy.problem).filter(|problem| !problem.is_empty()),
    });
    let freshness = FreshnessDocument::new(copies.collect());
    let result = freshness.check();
    let (files, bytes) = (made.files, made.bytes);
    let stores = Vec::from_iter(made.stores.into_iter().map(|store| StoreDocument {
        qmgr: store.queue_manager,
        position: store.position,
    }));
    let output = &mut invocation.output;
    if !output.is_text() {
        output.document(&BackupDocument {
            directory,
            node: None,
            begun_ms: None,
            stores,
            files,
            bytes,
            data_dir: None,
            freshness,
        })?;
        return result;
    }
    for store in &stores {
        output.line(&format!(
            "{}: copied up to position {}",
            store.qmgr, store.position
        ))?;
    }
    output.lines(freshness.lines())?;
    let state = if result.is_ok() {
        "complete"
    } else {
        "written"
    };
    output.line(&format!(
        "{directory}: {state}, {files} files, {bytes} bytes"
    ))?;
    result
}

fn say(
    invocation: &mut Invocation,
    directory: &Path,
    report: &BackupReport,
    data_dir: Option<&Path>,
) -> Result<(), Failure> {
    let manifest: &Manifest = &report.manifest;
    let (files, bytes) = (manifest.files.len() as u64, manifest.bytes());
    let freshness = FreshnessDocument::read(directory)?;
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&BackupDocument {
            directory: directory.display().to_string(),
            node: Some(&manifest.node),
            begun_ms: Some(manifest.begun_ms),
            stores: stores_of(manifest),
            files,
            bytes,
            data_dir: data_dir.map(|d| d.display().to_string()),
            freshness,
        });
    }
    output.line(&format!(
        "node {} of cluster {}: {files} files, {bytes} bytes, as in the manifest",
        manifest.node, manifest.cluster
    ))?;
    output.lines(report.stores.iter().flat_map(super::store::lines))?;
    output.lines(freshness.lines())?;
    match data_dir {
        Some(data_dir) => output.line(&format!("restored to {}", data_dir.display())),
        None => Ok(()),
    }
}
