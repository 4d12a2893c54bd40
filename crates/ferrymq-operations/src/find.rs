//! Where a message is and what has happened to it, from the queues and message logs of several queue managers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::str::FromStr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::amqp::Id;
use ferrymq_types::{MessageId, PUBLISHED_AS, Timestamp};
use futures::future::{join, join_all};

use crate::{
    InvalidValue, Message, Operations as _, REMOVED_QUEUE, TraceId, Transport, parse_full_id,
    parse_wanted_id,
};

/// Messages and log entries that one queue manager returns.
const MESSAGES_MAX: u32 = 50;
const ENTRIES_MAX: u32 = 1000;
/// Messages whose entries are read after a search by correlation id.
const RELATED_MAX: usize = 64;
/// Ids that a queue manager searches its queues for at once.
const IDS_MAX: usize = 32;
/// The shortest end of a message id, as the console prints it.
const ENDING_BYTES_MIN: usize = 6;
/// How long the dead letters are searched for a trace id, which no index has.
const TRACE_TIME: Duration = Duration::from_millis(2500);

/// A message id or its end, a correlation id or a trace id, in any spelling. A text that can be several of these is all of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedId {
    /// As `FindMessagesRequest.ids`.
    pub ids: Vec<Bytes>,
    trace: Option<TraceId>,
}

impl FromStr for WantedId {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let text = text.trim();
        if let Ok(id) = parse_full_id(text) {
            return Ok(Self {
                ids: vec![id],
                trace: None,
            });
        }
        if text.bytes().all(|it| it == b'0') && matches!(text.len(), 0 | 48) {
            return Err(InvalidValue(
                "an id must not be empty or all zeros".to_owned(),
            ));
        }
        let ending = hex::decode(text.trim_start_matches(['…', '.'])).ok();
        let ending = ending.filter(|it| (ENDING_BYTES_MIN..MessageId::LENGTH).contains(&it.len()));
        let as_text = Bytes::copy_from_slice(&Id::String(text).to_native());
        let ids = [
            Some(as_text),
            ending.map(Bytes::from),
            parse_wanted_id(text).ok(),
        ];
        Ok(Self {
            ids: ids.into_iter().flatten().collect(),
            trace: text.parse().ok(),
        })
    }
}

/// One event of a message.
#[derive(Debug, Clone)]
pub struct Step {
    /// Where it happened.
    pub qmgr: String,
    /// Its `reason` may also be `sent` or `received`, by a channel. Number 0 is a put that only the message's descriptor tells.
    pub entry: pb::ListAccountResponse,
}

/// The result of a search.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// The oldest first, by the clock of each node.
    pub steps: Vec<Step>,
    /// The messages that are on a queue now, each with its queue manager.
    pub places: Vec<(String, Message)>,
    /// What could not be searched, a sentence each.
    pub gaps: Vec<String>,
    /// Since when no log has dropped an entry about a failure, an expiry or an operator; 0 if none ever has.
    pub complete_since_ms: u64,
    /// The same for the entries of `MSGLOG`.
    pub traffic_since_ms: u64,
}

/// What to search for, and how much to return.
#[derive(Debug)]
pub struct Search<'a> {
    /// The id.
    pub wanted: &'a WantedId,
    /// For a user who may read only dead letters.
    pub dead_letters_only: bool,
    /// Bytes of each body.
    pub data_max: u32,
}

impl Search<'_> {
    /// Asks all at once. Give the client a time limit, so that one that hangs is reported.
    pub async fn run<T: Transport<Error: Display>>(
        &self,
        client: &T,
        qmgrs: &[String],
    ) -> Timeline {
        let mut timeline = Timeline::default();
        let search = |ids: Vec<Bytes>| {
            join_all(
                qmgrs
                    .iter()
                    .map(move |qmgr| self.queued(client, qmgr, ids.clone())),
            )
        };
        let (mut queued, mut logs) = join(
            search(self.wanted.ids.clone()),
            read_logs(client, qmgrs, &self.wanted.ids),
        )
        .await;
        // Each copy of a publication has an id of its own.
        let copies = logs
            .iter()
            .flatten()
            .flat_map(|it| &it.entries)
            .filter(|it| it.detail.starts_with(PUBLISHED_AS));
        let mut ids = Vec::from_iter(
            self.wanted
                .ids
                .iter()
                .chain(copies.map(|it| &it.message_id))
                .cloned(),
        );
        if ids.len() > self.wanted.ids.len() {
            timeline.gaps.extend((ids.len() > IDS_MAX).then(|| {
                "Not all copies of the publication were searched for; find each by its own id"
                    .to_owned()
            }));
            ids.truncate(IDS_MAX);
            queued = search(ids).await;
        }
        for (qmgr, answer) in qmgrs.iter().zip(queued) {
            match answer {
                Ok((found, is_partial)) => {
                    timeline
                        .places
                        .extend(found.into_iter().map(|it| (qmgr.clone(), it)));
                    timeline.gaps.extend(is_partial.then(|| {
                        format!("The search on {qmgr} is incomplete, so more messages may match")
                    }));
                }
                Err(why) => timeline
                    .gaps
                    .push(format!("{qmgr} was not searched: {why}")),
            }
        }
        // Only the entry of a put has the correlation id.
        let logged = logs
            .iter()
            .flatten()
            .flat_map(|it| &it.entries)
            .map(|it| &it.message_id);
        let placed = timeline.places.iter().map(|it| &it.1.descriptor.message_id);
        let related = BTreeSet::from_iter(logged.chain(placed).cloned());
        if related
            .iter()
            .any(|id| !self.wanted.ids.iter().any(|it| id.ends_with(it)))
        {
            let too_many = format!(
                "Only the entries of {RELATED_MAX} of {} messages are shown",
                related.len()
            );
            timeline
                .gaps
                .extend((related.len() > RELATED_MAX).then_some(too_many));
            let related = Vec::from_iter(related.into_iter().rev().take(RELATED_MAX));
            logs = read_logs(client, qmgrs, &related).await;
            for log in logs.iter_mut().flatten() {
                log.entries.retain(|it| related.contains(&it.message_id));
            }
        }
        for (qmgr, log) in qmgrs.iter().zip(logs) {
            timeline.add_log(qmgr, log);
        }
        timeline.add_puts();
        // Within one millisecond, a put precedes what follows from it on another queue manager.
        timeline
            .steps
            .sort_by_key(|it| (it.entry.time_ms, it.entry.number != 0));
        timeline
    }

    /// The matching messages of one queue manager, and whether more may match.
    async fn queued<T: Transport>(
        &self,
        client: &T,
        qmgr: &str,
        ids: Vec<Bytes>,
    ) -> Result<(Vec<Message>, bool), T::Error> {
        let request = pb::FindMessagesRequest {
            queue_manager: qmgr.to_owned(),
            ids,
            dead_letters_only: self.dead_letters_only,
            limit: MESSAGES_MAX,
            data_max: self.data_max,
            ..Default::default()
        };
        let mut found = client.call(request).await?;
        if let Some(trace) = &self.wanted.trace {
            self.add_dead_letters(client, qmgr, trace, &mut found)
                .await?;
        }
        Ok((
            found.messages.into_iter().map(Message::stored).collect(),
            found.partial,
        ))
    }

    /// The queues take turns until the time is used.
    async fn add_dead_letters<T: Transport>(
        &self,
        client: &T,
        qmgr: &str,
        trace: &TraceId,
        found: &mut pb::FindMessagesResponse,
    ) -> Result<(), T::Error> {
        let began = Instant::now();
        let mut queues =
            BTreeSet::from_iter(client.groups(qmgr).await?.into_iter().map(|it| it.queue));
        queues.remove(REMOVED_QUEUE);
        let mut pending = VecDeque::from_iter(queues.into_iter().map(|queue| (queue, 0)));
        while found.messages.len() < MESSAGES_MAX as usize
            && began.elapsed() < TRACE_TIME
            && let Some((queue, after_position)) = pending.pop_front()
        {
            let request = pb::ListMessagesRequest {
                queue_manager: qmgr.to_owned(),
                queue: queue.clone(),
                filter: Some(pb::MoveFilter {
                    selector: Some(trace.selector(None)),
                    after_position,
                    ..Default::default()
                }),
                limit: MESSAGES_MAX,
                data_max: Some(self.data_max),
                ..Default::default()
            };
            // The queue may be gone, or closed to the user's role.
            let Ok(page) = client.call(request).await else {
                found.partial = true;
                continue;
            };
            found.partial |= page.skipped > 0;
            found.messages.extend(page.messages);
            pending.extend((page.next_position != 0).then_some((queue, page.next_position)));
        }
        found.partial |= !pending.is_empty();
        Ok(())
    }
}

async fn read_logs<T: Transport<Error: Display>>(
    client: &T,
    qmgrs: &[String],
    ids: &[Bytes],
) -> Vec<Result<pb::SearchLogResponse, String>> {
    let calls = qmgrs.iter().map(|qmgr| {
        client.call(pb::SearchLogRequest {
            queue_manager: qmgr.clone(),
            entries: Some(pb::ListAccountRequest {
                newest: ENTRIES_MAX,
                ..Default::default()
            }),
            ids: ids.to_vec(),
            ..Default::default()
        })
    });
    let logs = join_all(calls).await.into_iter().map(|log| match log {
        Ok(log) if log.next.is_none() => Err("a node has an older release".to_owned()),
        log => log.map_err(|why| why.to_string()),
    });
    logs.collect()
}

impl Timeline {
    fn add_log(&mut self, qmgr: &str, log: Result<pb::SearchLogResponse, String>) {
        let log = match log {
            Ok(log) => log,
            Err(why) => {
                let is_said = self
                    .gaps
                    .iter()
                    .any(|it| it.starts_with(&format!("{qmgr} was not")));
                return self.gaps.extend(
                    (!is_said).then(|| format!("The log of {qmgr} was not searched: {why}")),
                );
            }
        };
        self.complete_since_ms = self.complete_since_ms.max(log.complete_since_ms);
        self.traffic_since_ms = self.traffic_since_ms.max(log.traffic_since_ms);
        let is_cut = log.entries.len() >= ENTRIES_MAX as usize;
        self.gaps.extend(
            is_cut.then(|| format!("Only the last {ENTRIES_MAX} entries of {qmgr} are shown")),
        );
        for mut entry in log.entries.into_iter().rev() {
            match (entry.reason.as_str(), entry.who.starts_with("channel ")) {
                ("put", true) => "received".clone_into(&mut entry.reason),
                ("got", true) => "sent".clone_into(&mut entry.reason),
                _ => {}
            }
            self.steps.push(Step {
                qmgr: qmgr.to_owned(),
                entry,
            });
        }
    }

    /// Adds the put of each queued message of which no log has it.
    fn add_puts(&mut self) {
        let puts = self.steps.iter().filter(|it| it.entry.reason == "put");
        let known = BTreeSet::from_iter(puts.map(|it| it.entry.message_id.clone()));
        let places = BTreeMap::from_iter(
            self.places
                .iter()
                .map(|it| (&it.1.descriptor.message_id, it)),
        );
        for (id, (qmgr, message)) in places.into_iter().filter(|it| !known.contains(it.0)) {
            let (descriptor, origin) = (&message.descriptor, &message.put_queue_manager);
            let names = [
                &descriptor.user_identifier,
                &descriptor.put_application_name,
            ]
            .map(|it| it.trim());
            self.steps.push(Step {
                qmgr: if origin.is_empty() { qmgr } else { origin }.clone(),
                entry: pb::ListAccountResponse {
                    message_id: id.clone(),
                    reason: "put".to_owned(),
                    time_ms: descriptor.put_time_ms,
                    who: match names {
                        ["", only] | [only, ""] => only.to_owned(),
                        [user, application] => format!("{user} ({application})"),
                    },
                    ..Default::default()
                },
            });
        }
    }

    /// What the logs cover, so that a missing entry is not taken for proof.
    #[must_use]
    pub fn coverage(&self) -> String {
        let since = match self.complete_since_ms {
            0 => "is complete".to_owned(),
            time => format!("is complete since {}", Timestamp::from_millis(time)),
        };
        let traffic = match self.traffic_since_ms {
            0 => String::new(),
            time => format!(", and complete since {}", Timestamp::from_millis(time)),
        };
        format!(
            "The record of dead letters, expiry and operators' actions {since}. Puts, gets and failures are recorded only on queues with MSGLOG(YES){traffic}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_printed_form_of_an_id_is_accepted() {
        let id: [u8; 24] = std::array::from_fn(|it| u8::try_from(it).unwrap() + 0xa0);
        let digits = hex::encode(id);
        let padded = |start: &[u8]| [start, &[0; 24][start.len()..]].concat();
        let long = "a correlation id of a JMS application";
        for (text, expected) in [
            (format!(" {}\n", digits.to_uppercase()), id.to_vec()),
            (format!("ID:{digits}"), id.to_vec()),
            (format!("…{}", &digits[36..]), id[18..].to_vec()),
            (digits[36..].to_owned(), id[18..].to_vec()),
            ("order-17".to_owned(), padded(b"order-17")),
            ("1001".to_owned(), padded(b"1001")),
            ("1001".to_owned(), padded(&[0x10, 1])),
            (long.to_owned(), Id::String(long).to_native().to_vec()),
        ] {
            assert!(
                text.parse::<WantedId>()
                    .unwrap()
                    .ids
                    .contains(&expected.into()),
                "{text}"
            );
        }
        assert!("a1".repeat(16).parse::<WantedId>().unwrap().trace.is_some());
        assert!(" ".parse::<WantedId>().is_err() && "0".repeat(48).parse::<WantedId>().is_err());
    }
}
