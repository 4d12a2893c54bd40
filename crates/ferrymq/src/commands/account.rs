//! `ferrymq log account`, `ferrymq dlq log`: what became of messages but for committed gets.

use std::collections::BTreeSet;

use ferrymq_client::admin_wire::{
    DescribeLogRequest, DescribeLogResponse, ListAccountRequest, ListAccountResponse,
};
use ferrymq_operations::{Operations as _, Transport as _, id_text, log_texts};
use ferrymq_types::{ReasonCode, Timestamp};
use serde::Serialize;

use crate::cli::AccountArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, now};
use crate::parse;

/// An entry as JSON.
#[derive(Debug, Serialize)]
struct EntryDocument<'a> {
    number: u64,
    message_id: String,
    from: &'a str,
    to: Option<&'a str>,
    reason: &'a str,
    mqrc: Option<u32>,
    mqrc_name: Option<&'static str>,
    who: &'a str,
    time: String,
    /// Null if nothing is known of a cause.
    cause_hash: Option<String>,
    operation: Option<&'a str>,
    detail: Option<&'a str>,
}

impl<'a> EntryDocument<'a> {
    fn new(entry: &'a ListAccountResponse) -> Self {
        let mqrc = (entry.reason_code != 0).then_some(entry.reason_code);
        Self {
            number: entry.number,
            message_id: id_text(&entry.message_id),
            from: &entry.from,
            to: (!entry.to.is_empty()).then_some(entry.to.as_str()),
            reason: &entry.reason,
            mqrc,
            mqrc_name: mqrc.and_then(|code| ReasonCode::new(code).name()),
            who: &entry.who,
            operation: Some(entry.operation.as_str()).filter(|id| !id.is_empty()),
            detail: Some(entry.detail.as_str()).filter(|text| !text.is_empty()),
            time: Timestamp::from_millis(entry.time_ms).to_string(),
            cause_hash: (entry.cause_hash != 0).then(|| format!("{:016x}", entry.cause_hash)),
        }
    }

    fn row(&self) -> Vec<String> {
        let texts = log_texts(self.from, self.to.unwrap_or(""), self.detail.unwrap_or(""));
        let [from, to, detail] = texts.map(|it| if it.is_empty() { "-" } else { it });
        vec![
            self.time.clone(),
            self.message_id.clone(),
            from.to_owned(),
            to.to_owned(),
            self.reason.to_owned(),
            self.mqrc
                .map_or_else(|| "-".to_owned(), |code| code.to_string()),
            self.who.to_owned(),
            self.operation.unwrap_or("-").to_owned(),
            detail.to_owned(),
        ]
    }
}

const HEADING: &[&str] = &[
    "TIME",
    "MESSAGE ID",
    "FROM",
    "TO",
    "REASON",
    "CODE",
    "WHO",
    "OPERATION",
    "DETAIL",
];

pub(crate) async fn run(invocation: &mut Invocation, args: &AccountArgs) -> Result<(), Failure> {
    let since = args
        .since
        .map_or(Ok(Timestamp::ZERO), |since| since.at(now()));
    let since = since.map_err(Failure::Usage)?;
    let connected = invocation.connect(Retry::Yes).await?;
    super::dlq::mention_other_members(invocation, &connected).await;
    let admin = connected.client.admin();
    let causes = match &args.cause {
        Some(cause) => cause_hashes(invocation, &connected, cause).await?,
        None => BTreeSet::new(),
    };
    let wanted = ListAccountRequest {
        queue_manager: connected.queue_manager(),
        since_ms: since.as_millis(),
        message_id: args.id.clone(),
        // The node filters by one hash; several are filtered below.
        cause_hash: causes.first().copied().filter(|_| causes.len() == 1),
        queue: args.queue.as_ref().map(ToString::to_string),
        ..ListAccountRequest::default()
    };
    let mut entries = admin.stream(wanted).await?;
    let output = &mut invocation.output;
    let mut rows = Vec::new();
    while let Some(entry) = entries.next().await? {
        if args.cause.is_some() && !causes.contains(&entry.cause_hash) {
            continue;
        }
        let document = EntryDocument::new(&entry);
        if output.is_text() {
            rows.push(document.row());
        } else {
            output.record(&document)?;
        }
        if rows.len() == 256 {
            output.table(HEADING, &rows)?;
            rows.clear();
        }
    }
    if !rows.is_empty() {
        output.table(HEADING, &rows)?;
    }
    output.flush()?;
    if output.is_text() {
        let queue_manager = connected.queue_manager();
        let log = admin.call(DescribeLogRequest { queue_manager }).await?;
        output.remark(&reach(&log));
    }
    Ok(())
}

/// The hashes that `--cause` selects. Log entries store only the hash, so partial text is looked up in the dead-letter groups.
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
    let Some(oldest) = log
        .categories
        .iter()
        .map(|category| category.oldest_ms)
        .min()
    else {
        return "the log is empty".to_owned();
    };
    if log
        .categories
        .iter()
        .map(|category| category.entries)
        .sum::<u64>()
        < log.capacity
    {
        return format!("the log begins at {}", Timestamp::from_millis(oldest));
    }
    let starts: Vec<String> = log
        .categories
        .iter()
        .map(|category| {
            format!(
                "{} for {}",
                Timestamp::from_millis(category.oldest_ms),
                category.name
            )
        })
        .collect();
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
        let json = serde_json::to_value(EntryDocument::new(&entry)).unwrap();
        assert_eq!(json["message_id"], "01".repeat(24));
        assert_eq!(json["mqrc_name"], "MQRC_Q_FULL");
        assert_eq!(json["time"], "1970-01-01T00:00:00.000Z");
        let gone = ListAccountResponse {
            to: String::new(),
            reason_code: 0,
            ..entry
        };
        let json = serde_json::to_value(EntryDocument::new(&gone)).unwrap();
        assert!(json["to"].is_null() && json["mqrc"].is_null());
        assert_eq!(
            EntryDocument::new(&gone).row()[3..6],
            ["-", "dead_lettered", "-"]
        );
    }
}
