//! `ferrymq ccdt`: export, convert, check and try client channel definition tables.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use ferrymq_client::ccdt::{Affinity, Ccdt, CcdtDocument, Entry, LoadedCcdt};
use ferrymq_client::{Candidate, CcdtSource, ClientError, Connector, ReasonCode, Reconnect, Route};
use ferrymq_journal::{Writers, replace_file};
use futures::StreamExt as _;
use serde::Serialize;
use serde_json::{Value, json};

use super::jms_url::failover_url;
use crate::cli::CcdtCommand;
use crate::context::effective;
use crate::failure::{Failure, cannot};
use crate::invocation::{Invocation, Retry};
use crate::layout::{or_dash, table};
use crate::output::{Output, plural};

/// Addresses that `test` connects to at once.
const PROBES_MAX: usize = 32;

pub(crate) async fn run(invocation: &mut Invocation, command: CcdtCommand) -> Result<(), Failure> {
    match command {
        CcdtCommand::Export {
            jms: true,
            amqp_port,
            ..
        } => export_jms_url(invocation, amqp_port).await,
        CcdtCommand::Export { out, .. } => export(invocation, out.as_deref()).await,
        CcdtCommand::Convert {
            table,
            out,
            replace_ciphers,
        } => {
            let (source, out) = (source(invocation, table)?, out.as_deref());
            convert(&source, out, replace_ciphers, &mut invocation.output).await
        }
        CcdtCommand::Validate { table } => {
            validate(&source(invocation, table)?, &mut invocation.output).await
        }
        CcdtCommand::Show { table } => show(&source(invocation, table)?, invocation).await,
        CcdtCommand::Test { table, dry_run } => {
            source(invocation, table)?;
            test(invocation, dry_run).await
        }
    }
}

/// The table of this command. An argument counts as `--ccdt`.
fn source(invocation: &mut Invocation, argument: Option<String>) -> Result<CcdtSource, Failure> {
    let (options, environment) = (&mut invocation.options, &invocation.environment);
    options.ccdt = argument.or(options.ccdt.take());
    let settings = effective(options, environment)?.settings;
    match settings.without_secrets(environment)?.route {
        Route::Ccdt(source) => Ok(source),
        other => Err(Failure::Usage(format!(
            "no CCDT is in use (commands connect to {other}); give its file or URL"
        ))),
    }
}

/// The cluster's table, and its text.
async fn fetch(invocation: &mut Invocation) -> Result<(Ccdt, String), Failure> {
    let client = invocation.connect(Retry::No).await?.client;
    // Any node serves the table, whichever queue manager was named.
    let text = match client.channel_table().await {
        Err(error) if error.reason() == ReasonCode::Q_MGR_NAME_ERROR => {
            client.with_queue_manager("").channel_table().await?
        }
        // A standby cannot admit applications.
        Err(error) if error.reason() == ReasonCode::STANDBY_Q_MGR => {
            let active = invocation.connect_active(Retry::No).await?.client;
            active.channel_table().await?
        }
        text => text?,
    };
    let table = Ccdt::parse(text.as_bytes())
        .map_err(|error| Failure::System(format!("the exported table is invalid: {error}")))?;
    if table.entries().is_empty() {
        let hint = "the cluster has no client-connection channels; add them with DEFINE CHANNEL(NAME) CHLTYPE(CLNTCONN) CONNAME('host(port)') QMNAME(QMGR)";
        return Err(Failure::NothingThere(hint.to_owned()));
    }
    Ok((table, text))
}

async fn export_jms_url(invocation: &mut Invocation, port: Option<u16>) -> Result<(), Failure> {
    let (table, _) = fetch(invocation).await?;
    let wanted = invocation.destination()?.options.queue_manager;
    let url = failover_url(table.entries(), &wanted, port)?;
    if wanted.name().is_none() && invocation.output.is_text() {
        invocation.output.remark("a send whose answer is lost can be stored twice if the client reconnects to another queue manager; in a uniform cluster, it returns to its member while that runs");
    }
    invocation.output.answer(&url, &json!({"url": url}))
}

async fn export(invocation: &mut Invocation, out: Option<&Path>) -> Result<(), Failure> {
    let (table, text) = fetch(invocation).await?;
    write(&table, &text, out, json!({}), &mut invocation.output)
}

async fn convert(
    source: &CcdtSource,
    out: Option<&Path>,
    replace_ciphers: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let loaded = load_current(source).await?;
    if loaded.is_binary() {
        if let Some(path) = out
            && path.is_file()
            && fs::read(path).is_ok_and(|present| present == loaded.bytes())
        {
            return Err(Failure::Usage(format!(
                "--out would replace the binary table {}, which cannot be converted back; name another file",
                path.display()
            )));
        }
        output.remark("settings that have no effect in FerryMQ, such as LOCLADDR, SHARECNV, COMPMSG and USERID, are left out");
    }
    let mut document = CcdtDocument::parse(loaded.bytes()).map_err(|error| source.error(error))?;
    let mut changes = Vec::new();
    if replace_ciphers {
        for change in document.replace_old_cipher_specs() {
            let (entry, channel) = (change.entry, change.channel.as_str());
            let (old, new) = (change.old, change.new);
            output.remark(&format!(
                "$.channel[{entry}] ({channel}): replacing {old} with {new}"
            ));
            changes.push(json!({"entry": entry, "channel": channel, "old": old, "new": new}));
        }
    }
    let text = format!("{document}\n");
    let table = Ccdt::parse(text.as_bytes()).map_err(|error| {
        Failure::Usage(format!(
            "cannot convert {source}: as indented JSON, {error}; split it"
        ))
    })?;
    write(&table, &text, out, json!({"changes": changes}), output)
}

/// Prints a table, or writes it to `out` and prints a summary. `summary` has the command's own JSON members.
fn write(
    table: &Ccdt,
    text: &str,
    out: Option<&Path>,
    mut summary: Value,
    output: &mut Output,
) -> Result<(), Failure> {
    warn(table, output);
    let Some(path) = out else {
        return output.exact(text.trim_end());
    };
    replace(path, text.trim_end()).map_err(cannot("write", path))?;
    summary["file"] = json!(path.to_string_lossy());
    summary["entries"] = json!(table.entries().len());
    output.answer(
        &format!("Wrote {} to {}.", entries(table), path.display()),
        &summary,
    )
}

/// Running clients read the file, so they must never see a part of it.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let mode = match fs::metadata(path) {
        Ok(present) if !present.is_file() => return fs::write(path, text),
        Ok(present) => present.permissions().mode() & 0o7777,
        Err(_) => 0o644,
    };
    let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    replace_file(&path, Writers::Many, Some(mode), |file| {
        writeln!(file, "{text}")
    })
}

fn entries(table: &Ccdt) -> String {
    plural(table.entries().len(), "entry")
}

fn warn(table: &Ccdt, output: &Output) {
    for warning in table.warnings() {
        output.remark(&format!("warning: {warning}"));
    }
}

/// The table as it is now, never its last good copy.
async fn load_current(source: &CcdtSource) -> Result<LoadedCcdt, Failure> {
    let loaded = source.load().await?;
    if let Some(error) = loaded.stale() {
        return Err(source.error(error.clone()).into());
    }
    Ok(loaded)
}

async fn validate(source: &CcdtSource, output: &mut Output) -> Result<(), Failure> {
    let loaded = load_current(source).await?;
    let table = loaded.table();
    if output.is_text() {
        warn(table, output);
    }
    if let Some(problem) = table
        .entries()
        .iter()
        .find_map(|entry| entry.unusable.clone())
    {
        return Err(source.error(problem.into()).into());
    }
    if output.is_text() {
        return output.line(&format!("{source} is valid: {}.", entries(table)));
    }
    let warnings: Vec<_> = table
        .warnings()
        .iter()
        .map(|warning| json!({"path": warning.path, "message": warning.text}))
        .collect();
    output.document(&json!({"ccdt": source.to_string(), "entries": table.entries().len(), "warnings": warnings}))
}

/// An entry for `show`, or one of its addresses for `test`.
#[derive(Debug, Serialize)]
struct Row {
    qmgr: String,
    channel: String,
    addresses: Vec<String>,
    weight: u32,
    affinity: &'static str,
    reconnect: &'static str,
    cipher_spec: Option<String>,
    peer_name: Option<String>,
    connected_to: Option<String>,
    mqrc: Option<u32>,
    status: Option<String>,
}

impl Row {
    fn of(entry: &Entry) -> Self {
        Self {
            qmgr: entry.queue_manager.clone(),
            channel: entry.channel.to_string(),
            addresses: entry.addresses.iter().map(ToString::to_string).collect(),
            weight: entry.weight,
            affinity: if entry.affinity == Affinity::None {
                "none"
            } else {
                "preferred"
            },
            reconnect: match entry.default_reconnect {
                Reconnect::Yes => "yes",
                Reconnect::QueueManager => "qmgr",
                Reconnect::Disabled => "disabled",
                _ => "no",
            },
            cipher_spec: entry.cipher_spec.map(|spec| spec.to_string()),
            peer_name: entry.peer_name.as_ref().map(ToString::to_string),
            connected_to: None,
            mqrc: None,
            status: entry
                .unusable
                .as_ref()
                .map(|problem| format!("unusable: {}", problem.text)),
        }
    }
}

fn print(rows: Vec<Row>, output: &mut Output) -> Result<(), Failure> {
    if !output.is_text() {
        return output.document(&rows);
    }
    let table = table!(rows, |row| {
        "QMGR" => row.qmgr,
        "CHANNEL" => row.channel,
        "ADDRESS" => row.addresses.join(","),
        "WEIGHT" => row.weight,
        "AFFINITY" => row.affinity,
        "RECONNECT" => row.reconnect,
        "TLS" => or_dash(row.cipher_spec),
        "PEER" => or_dash(row.peer_name),
        "STATUS" => or_dash(row.status),
    });
    table.print(output)
}

async fn show(source: &CcdtSource, invocation: &mut Invocation) -> Result<(), Failure> {
    let loaded = source.load().await?;
    if let Some(warning) = loaded.warning() {
        invocation
            .output
            .remark(&format!("CCDT {source}: {warning}"));
    }
    warn(loaded.table(), &invocation.output);
    let wanted = invocation.options.queue_manager.as_ref();
    if let Some(error) = wanted.and_then(|wanted| loaded.select(wanted).err()) {
        return Err(source.error(error).into());
    }
    let matches =
        |entry: &&Entry| wanted.is_none_or(|wanted| wanted.entry_name() == entry.queue_manager);
    let entries = loaded.table().entries().iter().filter(matches);
    print(entries.map(Row::of).collect(), &mut invocation.output)
}

async fn test(invocation: &mut Invocation, dry_run: bool) -> Result<(), Failure> {
    let connector = Connector::new(invocation.destination()?.options);
    let candidates = connector.candidates().await?;
    let row = |candidate: &Candidate| {
        Some(Row {
            addresses: vec![candidate.address()],
            ..Row::of(candidate.entry()?)
        })
    };
    let mut rows: Vec<Row> = candidates.iter().filter_map(row).collect();
    if dry_run {
        return print(rows, &mut invocation.output);
    }
    let probes = futures::stream::iter(&candidates).map(|candidate| connector.probe(candidate));
    let results: Vec<_> = probes.buffered(PROBES_MAX).collect().await;
    let any_connected = results.iter().any(Result::is_ok);
    let mut failures: Vec<ClientError> = Vec::new();
    for (row, result) in rows.iter_mut().zip(results) {
        match result {
            Ok(answer) => {
                row.status = Some(format!(
                    "connected to {} as {}",
                    answer.queue_manager, answer.user
                ));
                (row.mqrc, row.connected_to) = (Some(0), Some(answer.queue_manager));
            }
            Err(error) if error.reason() == ReasonCode::STANDBY_Q_MGR && any_connected => {
                row.status = Some("standby replica".to_owned());
                row.mqrc = Some(error.reason().get());
            }
            Err(error) => {
                row.status = Some(format!("{}: {}", error.reason(), error.with_causes()));
                row.mqrc = Some(error.reason().get());
                failures.push(error);
            }
        }
    }
    print(rows, &mut invocation.output)?;
    match (candidates.len() - failures.len(), failures.pop()) {
        (_, None) => Ok(()),
        (0, Some(error)) => Err(error.into()),
        (working, Some(_)) => Err(Failure::Partly {
            done: format!("{working} of {} addresses work", candidates.len()),
            cause: None,
        }),
    }
}
