//! `ferrymq tail`: the new entries of the message log for one queue.

use std::time::Duration;

use ferrymq_client::admin_wire::{ListAccountRequest, LogPlace, SearchLogRequest};
use ferrymq_mqsc::Command;
use ferrymq_operations::{Transport as _, id_text};
use futures::future::join_all;

use super::account::{self, explanation};
use super::cluster::health::ANSWER_TIMEOUT;
use super::sugar::{attribute, display};
use crate::cli::traffic::TailArgs;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::{document, table, time};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PAGE: u32 = 5000;

/// One queue manager's log.
struct Source {
    qmgr: String,
    place: LogPlace,
    is_failing: bool,
}

pub(crate) async fn run(invocation: &mut Invocation, args: &TailArgs) -> Result<(), Failure> {
    let (connected, queue) = (invocation.connect(Retry::Yes).await?, args.queue.as_str());
    let shown = display(
        &connected,
        queue,
        Command::new("DISPLAY", "QLOCAL", queue).flag("MSGLOG"),
        0,
    )
    .await?;
    let members = super::find::members(&connected, queue).await?.into_iter();
    let mut sources = Vec::from_iter(members.map(|qmgr| Source {
        qmgr,
        place: LogPlace::default(),
        is_failing: false,
    }));
    let mut greeting = Some(
        if shown
            .iter()
            .any(|it| attribute(it, "MSGLOG") == Some("YES"))
        {
            format!("following {queue}")
        } else {
            let at = connected
                .queue_manager_if_said()
                .map(|it| format!("{it} "))
                .unwrap_or_default();
            format!(
                "following only the dead letters, expiry and moves of {queue}. For its puts and gets, run: ferrymq mqsc {at}-e \"ALTER QLOCAL('{queue}') MSGLOG(YES)\""
            )
        },
    );
    let mut client = connected.client.clone().with_timeout(Some(ANSWER_TIMEOUT));
    let (wanted, mut printed) = (args.count.unwrap_or(u64::MAX), 0);
    while printed < wanted {
        if sources.iter().all(|it| it.is_failing)
            && let Ok(other) = invocation.connect(Retry::No).await
        {
            client = other.client.with_timeout(Some(ANSWER_TIMEOUT));
        }
        let (admin, output) = (client.admin(), &mut invocation.output);
        let pages = join_all(sources.iter().map(|source| {
            admin.call(SearchLogRequest {
                queue_manager: source.qmgr.clone(),
                entries: Some(ListAccountRequest {
                    queue: Some(queue.to_owned()),
                    newest: PAGE,
                    ..Default::default()
                }),
                after: Some(source.place),
                ..Default::default()
            })
        }));
        let (pages, mut entries) = (pages.await, Vec::new());
        for (source, page) in sources.iter_mut().zip(pages) {
            let was_failing = std::mem::replace(&mut source.is_failing, page.is_err());
            let qmgr = &source.qmgr;
            match page {
                Ok(page) => {
                    let old = || {
                        Failure::System(format!("{qmgr} has an older release; finish the upgrade"))
                    };
                    source.place = page.next.ok_or_else(old)?;
                    if page.missed > 0 {
                        output.remark(&format!(
                            "missed {} entries of {qmgr}, some of which may be of other queues",
                            page.missed
                        ));
                    }
                    entries.extend(page.entries.into_iter().rev().map(|it| (qmgr.clone(), it)));
                }
                Err(error) if error.reason() == ferrymq_types::ReasonCode::NOT_AUTHORIZED => {
                    return Err(error.into());
                }
                Err(error) if !was_failing => {
                    output.remark(&format!("waiting for {qmgr}: {error}"))
                }
                Err(_) => {}
            }
        }
        greeting.take().inspect(|it| output.remark(it));
        let has_more = entries.len() >= PAGE as usize;
        entries.sort_by_key(|it| it.1.time_ms);
        entries.truncate(usize::try_from(wanted - printed).unwrap_or(usize::MAX));
        let table = table!(&entries, |(qmgr, entry)| {
            "TIME" => time(entry.time_ms),
            "MESSAGE ID" => id_text(&entry.message_id),
            "QMGR" => qmgr,
            "EVENT" => format!("{:<1$}", entry.reason, if output.is_terminal() { 13 } else { 0 }),
            "WHO" => entry.who,
            "DETAIL" => explanation(entry),
        });
        if !output.is_text() {
            for (qmgr, entry) in &entries {
                output.record(
                    &document! { qmgr, #[serde(flatten)] entry: account::document(entry) },
                )?;
            }
        } else if printed > 0 {
            output.more_rows(&table.heading, &table.rows)?;
        } else if !entries.is_empty() {
            table.print(output)?;
        }
        output.flush()?;
        printed += entries.len() as u64;
        if !has_more && printed < wanted {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
