//! The differences between consecutive samples, kept so that an event stream can resume.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use ferrymq_proto::admin_v1 as pb;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::Sample;
use crate::runtime::now_ms;

const EVENTS_MAX: usize = 512;
/// An event with more changes says `"truncated": true`.
const CHANGES_MAX: usize = 500;

#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub(crate) id: u64,
    pub(crate) kind: &'static str,
    pub(crate) json: Arc<str>,
}

#[derive(Debug)]
struct Log {
    events: VecDeque<Event>,
    last_id: u64,
    /// The queue managers whose changes cannot be reported.
    unavailable: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct Events(Mutex<Log>);

impl Events {
    pub(super) fn new() -> Self {
        // Ids start at the time, so that an id from an earlier run or another node is not mistaken for one of this run.
        Self(Mutex::new(Log {
            events: VecDeque::new(),
            last_id: now_ms() * 1000,
            unavailable: BTreeSet::new(),
        }))
    }

    /// The events after `id`, or a `reset` event if they are not all known.
    pub(crate) fn after(&self, id: Option<u64>) -> Vec<Event> {
        let log = self.0.lock();
        let known = log.last_id - log.events.len() as u64..=log.last_id;
        match id.filter(|id| known.contains(id)) {
            Some(id) => log
                .events
                .iter()
                .filter(|event| event.id > id)
                .cloned()
                .collect(),
            None => vec![Event {
                id: log.last_id,
                kind: "reset",
                json: if log.unavailable.is_empty() {
                    "{}".into()
                } else {
                    json!({"unavailable": log.unavailable}).to_string().into()
                },
            }],
        }
    }

    fn push(&self, kind: &'static str, data: &Value) {
        let mut log = self.0.lock();
        log.last_id += 1;
        let id = log.last_id;
        log.events.push_back(Event {
            id,
            kind,
            json: data.to_string().into(),
        });
        if log.events.len() > EVENTS_MAX {
            log.events.pop_front();
        }
    }

    /// Reports once that no events of a queue manager follow until its `reset`.
    pub(super) fn note_unavailable(&self, qmgr: &str, cause: &str) {
        if self.0.lock().unavailable.insert(qmgr.to_owned()) {
            self.push("unavailable", &json!({"qmgr": qmgr, "cause": cause}));
        }
    }

    pub(super) fn compare_members(
        &self,
        before: Option<&pb::ListMembersResponse>,
        now: &pb::ListMembersResponse,
    ) {
        let describe = |cluster: &pb::ListMembersResponse| {
            let members = cluster
                .members
                .iter()
                .map(|member| json!({"name": member.name, "role": member.role}));
            json!({"quorum": cluster.quorum, "members": members.collect::<Value>()})
        };
        let exists = |qmgr: &String| {
            now.members
                .iter()
                .any(|it| it.queue_managers.contains(qmgr))
        };
        self.0.lock().unavailable.retain(exists);
        let now = describe(now);
        if before.map(describe).as_ref() != Some(&now) {
            self.push("cluster", &now);
        }
    }

    pub(super) fn compare_samples(&self, qmgr: &str, before: Option<&Sample>, now: &Sample) {
        let Some(before) = before else {
            self.0.lock().unavailable.remove(qmgr);
            return self.push("reset", &json!({"qmgr": qmgr}));
        };
        let report = |kind, changes: &mut dyn Iterator<Item = Value>| {
            let first: Vec<_> = changes.take(CHANGES_MAX).collect();
            if !first.is_empty() {
                self.push(
                    kind,
                    &json!({"qmgr": qmgr, "changes": first, "truncated": changes.next().is_some()}),
                );
            }
        };
        let changed = now.queues.iter().filter(|(queue, _)| {
            before
                .queue(&queue.name)
                .is_none_or(|old| old.depth != queue.depth)
        });
        let changed = changed.map(|(queue, _)| json!({"name": queue.name, "depth": queue.depth}));
        let deleted = before
            .queues
            .iter()
            .filter(|(queue, _)| now.queue(&queue.name).is_none());
        report(
            "queue",
            &mut changed
                .chain(deleted.map(|(queue, _)| json!({"name": queue.name, "deleted": true}))),
        );

        let channels = now.channels.iter().filter(|new| {
            !before
                .channels
                .iter()
                .any(|old| old.name == new.name && old.state == new.state)
        });
        report("channel", &mut channels.map(|channel| json!({"name": channel.name, "state": channel.state, "last_error": channel.last_error})));

        let jobs = now.jobs.iter().filter(|job| !before.jobs.contains(job));
        report("job", &mut jobs.map(|job| json!({"id": job.id.to_string(), "state": job.state, "moved": job.moved, "failed_again": job.died})));

        let raised = now
            .alerts
            .iter()
            .filter(|alert| !before.alerts.contains(alert))
            .map(|alert| (alert, true));
        let cleared = before
            .alerts
            .iter()
            .filter(|alert| !now.alerts.contains(alert))
            .map(|alert| (alert, false));
        report("alert", &mut cleared.chain(raised).map(|(alert, active)| json!({"queue": alert.queue, "alert": alert.alert, "active": active})));
    }
}
