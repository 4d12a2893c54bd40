//! `ferrymq log messages`.

use std::collections::BTreeSet;

use ferrymq_client::admin_wire::{
    DescribeLogRequest, DescribeLogResponse, ListAccountRequest, ListAccountResponse,
};
use ferrymq_operations::{Operations as _, Transport as _, id_text, log_texts};
use ferrymq_types::ReasonCode;
use serde::Serialize;

use crate::cli::AccountArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, since_ms};
use crate::layout::{Table, document, given, or_dash, table, time};
use crate::parse;

pub(super) fn document(entry: &ListAccountResponse) -> impl Serialize {
    let mqrc = (entry.reason_code != 0).then_some(entry.reason_code);
    document! {
        number: entry.number,
        message_id: id_text(&entry.message_id),
        from: &entry.from,
        to: given(&entry.to),
        reason: &entry.reason,
        mqrc,
        mqrc_name: mqrc.and_then(|code| ReasonCode::new(code).name()),
        who: &entry.who,
        time: time(entry.time_ms),
        cause_hash: (entry.cause_hash != 0).then(|| format!("{:016x}", entry.cause_hash)),
        operation: given(&entry.operation),
        detail: given(&entry.detail),
        cause: given(&entry.cause),
    }
}

fn table(entries: &[ListAccountResponse]) -> Table {
    let entries = entries
        .iter()
        .map(|it| (it, log_texts(&it.from, &it.to, &it.detail)));
    table!(entries, |(entry, [from, to, detail])| {
        "TIME" => time(entry.time_ms),
        "MESSAGE ID" => id_text(&entry.message_id),
        "FROM" => or_dash(given(from)),
        "TO" => or_dash(given(to)),
        "REASON" => entry.reason,
        "CODE" => or_dash((entry.reason_code != 0).then_some(entry.reason_code)),
        "WHO" => entry.who,
        "OPERATION" => or_dash(given(&entry.operation)),
        "DETAIL" => details(&[detail, &entry.cause]),
    })
}

/// One cell for all parts that are not empty.
pub(super) fn details(parts: &[&str]) -> String {
    or_dash(given(
        &Vec::from_iter(parts.iter().copied().filter_map(given)).join("; "),
    ))
}

/// All that an entry says apart from its time, event, source and user.
pub(super) fn explanation(entry: &ListAccountResponse) -> String {
    let [_, to, detail] = log_texts(&entry.from, &entry.to, &entry.detail);
    let to = given(to).map(|to| format!("to {to}"));
    let code = (entry.reason_code != 0).then(|| ReasonCode::new(entry.reason_code).to_string());
    let operation = given(&entry.operation).map(|id| format!("operation {id}"));
    let [to, code, operation] = [to, code, operation].map(Option::unwrap_or_default);
    details(&[&to, detail, &code, &entry.cause, &operation])
}

pub(crate) async fn run(invocation: &mut Invocation, args: &AccountArgs) -> Result<(), Failure> {
    let since_ms = since_ms(args.since)?.unwrap_or(0);
    let connected = super::dlq::connect(invocation).await?;
    let admin = connected.admin();
    let causes = match &args.cause {
        Some(cause) => cause_hashes(invocation, &connected, cause).await?,
        None => BTreeSet::new(),
    };
    let wanted = ListAccountRequest {
        queue_manager: connected.queue_manager(),
        since_ms,
        message_id: args.id.clone(),
        // The node filters by one hash; several are filtered below.
        cause_hash: causes.first().copied().filter(|_| causes.len() == 1),
        queue: args.queue.as_ref().map(ToString::to_string),
        ..ListAccountRequest::default()
    };
    let mut entries = admin.stream(wanted).await?;
    let output = &mut invocation.output;
    let (mut page, mut has_entries) = (Vec::new(), false);
    while let Some(entry) = entries.next().await? {
        has_entries = true;
        if args.cause.is_some() && !causes.contains(&entry.cause_hash) {
            continue;
        }
        if output.is_text() {
            page.push(entry);
        } else {
            output.record(&document(&entry))?;
        }
        if page.len() == 256 {
            table(&std::mem::take(&mut page)).print(output)?;
        }
    }
    if !page.is_empty() {
        table(&page).print(output)?;
    }
    output.flush()?;
    if output.is_text() {
        let queue_manager = connected.queue_manager();
        let log = admin.call(DescribeLogRequest { queue_manager }).await?;
        // The categories leave out the entries of MSGLOG.
        if !(has_entries && log.categories.is_empty()) {
            output.remark(&reach(&log));
        }
        if let Some(id) = &args.id {
            output.remark(&format!(
                "`ferrymq find {}` also searches the queues, and all queue managers",
                id_text(id)
            ));
        }
    }
    Ok(())
}

/// The hashes that `--cause` selects. Log entries store only the start of the text, so partial text is looked up in the dead-letter groups.
async fn cause_hashes(
    invocation: &mut Invocation,
    connected: &Connected,
    cause: &str,
) -> Result<BTreeSet<u64>, Failure> {
    if let Some(hash) = parse::unambiguous_cause_hash(cause) {
        return Ok(BTreeSet::from([hash]));
    }
    let groups = match super::dlq::all_groups(connected).await {
        // A role may read the log without being allowed to list dead letters.
        Err(error) if error.reason() == Some(ReasonCode::NOT_AUTHORIZED) => Vec::new(),
        groups => groups?,
    };
    invocation.output.remark(
        "partial text matches only the causes that `ferrymq dlq groups` shows you; \
         for other causes, give the complete text or the hash",
    );
    let part = cause.to_lowercase();
    Ok(groups
        .iter()
        .filter(|group| group.cause.to_lowercase().contains(&part))
        .filter_map(|group| group.cause_hash)
        .chain([ferrymq_deadletter::cause_hash(cause)])
        .chain(parse::cause_hash(cause))
        .collect())
}

/// Where the log begins, so that a missing entry is not taken for proof that nothing happened.
fn reach(log: &DescribeLogResponse) -> String {
    let categories = log.categories.iter();
    let Some(oldest) = categories.clone().map(|it| it.oldest_ms).min() else {
        return "the log is empty".to_owned();
    };
    if categories.clone().map(|it| it.entries).sum::<u64>() < log.capacity {
        return format!("the log begins at {}", time(oldest));
    }
    let starts =
        Vec::from_iter(categories.map(|it| format!("{} for {}", time(it.oldest_ms), it.name)));
    format!(
        "the log is full ({} entries, storage.message_log_entries) and begins at {}",
        log.capacity,
        starts.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn an_entry_says_who_what_why_and_when() {
        let entry = ListAccountResponse {
            number: 3,
            message_id: Bytes::from_static(&[1; 24]),
            from: "A".into(),
            to: "DLQ".into(),
            reason: "dead_lettered".into(),
            reason_code: 2053,
            who: "receiver QM1.TO.QM2".into(),
            time_ms: 0,
            ..ListAccountResponse::default()
        };
        let json = serde_json::to_value(document(&entry)).unwrap();
        assert_eq!(json["message_id"], "01".repeat(24));
        assert_eq!(json["mqrc_name"], "MQRC_Q_FULL");
        assert_eq!(json["time"], "1970-01-01T00:00:00.000Z");
        let gone = ListAccountResponse {
            to: String::new(),
            reason_code: 0,
            ..entry
        };
        let json = serde_json::to_value(document(&gone)).unwrap();
        assert!(json["to"].is_null() && json["mqrc"].is_null());
        assert_eq!(table(&[gone]).rows[0][3..6], ["-", "dead_lettered", "-"]);
    }
}
