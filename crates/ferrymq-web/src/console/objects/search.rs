//! Finds objects of every kind on all queue managers.

use std::time::Duration;

use futures::future::{join_all, try_join_all};

use super::kind::Family;
use super::{authorities, list};
use crate::console::coverage;
use crate::console::page::Page;
use crate::console::params::queue_url;
use crate::console::queue;
use crate::console::ui::{self, Html, Table, Tone, cells, format};
use crate::console::visit::Visit;
use crate::error::{Error, Result};
use crate::monitor::{Sample, is_system};

/// How long the page waits for one queue manager.
const WAIT: Duration = Duration::from_secs(5);

/// Matches sort by these fields: exact names first, and system objects last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Match<'a> {
    is_partial: bool,
    is_system: bool,
    name: String,
    kind: &'static str,
    qmgr: &'a str,
    /// `None` for a local queue. Its address is made only if its row is shown.
    address: Option<String>,
    detail: String,
}

impl<'a> Match<'a> {
    fn new(search: &str, qmgr: &'a str, kind: &'static str, name: &str) -> Self {
        Self {
            is_partial: !name.eq_ignore_ascii_case(search),
            is_system: is_system(name),
            name: name.to_owned(),
            kind,
            qmgr,
            address: None,
            detail: String::new(),
        }
    }

    fn row(&self) -> [Html; 4] {
        let address = self.address.clone();
        let address = address.unwrap_or_else(|| queue_url("queues/status", self.qmgr, &self.name));
        cells![
            ui::link(&address, format::shorten(&self.name, 120)),
            self.kind,
            self.qmgr,
            format::shorten(&self.detail, 160)
        ]
    }
}

fn matching_queues<'a>(search: &str, qmgr: &'a str, sample: &Sample) -> Vec<Match<'a>> {
    let all = sample.queues.iter().map(|(queue, _)| queue);
    all.filter(|queue| list::contains([queue.name.as_str()], search))
        .map(|queue| Match {
            address: (!queue::holds_messages(queue))
                .then(|| queue_url(Family::Queue.page(), qmgr, &queue.name)),
            detail: queue.kind.clone(),
            ..Match::new(search, qmgr, Family::Queue.label(), &queue.name)
        })
        .collect()
}

async fn matching_objects<'a>(
    visit: &Visit,
    search: &str,
    qmgr: &'a str,
) -> Result<Vec<Match<'a>>> {
    let lists = try_join_all(Family::LISTED.map(|family| list::all(visit, qmgr, family)));
    let read = async { tokio::try_join!(lists, authorities::all(visit, qmgr)) };
    let read = tokio::time::timeout(WAIT, Box::pin(read)).await;
    let (lists, records) = read.map_err(|_| Error::unavailable("it did not answer in time"))??;
    let mut matches = Vec::new();
    for (family, objects) in Family::LISTED.into_iter().zip(lists) {
        for object in objects {
            let name = object.get(family.noun());
            let mut summary = list::summary(family, &object).to_vec();
            summary.retain(|text| !text.is_empty());
            let others = ["TOPICSTR"].iter().chain(family.keys());
            if list::contains(others.map(|key| object.get(key)).chain([name]), search) {
                matches.push(Match {
                    address: Some(family.address(qmgr, &object)),
                    detail: summary.join(" · "),
                    ..Match::new(search, qmgr, family.label(), name)
                });
            }
        }
    }
    for record in records {
        let profile = record.get("PROFILE");
        if list::contains([profile, record.get("ENTITY")], search) {
            let entity = authorities::entity(&record);
            matches.push(Match {
                address: Some(authorities::address(qmgr, &record)),
                detail: format!("{} · {entity}", record.get("OBJTYPE")),
                ..Match::new(search, qmgr, "authority record", profile)
            });
        }
    }
    Ok(matches)
}

pub(in crate::console) async fn search(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    let search = list::search_text(&visit);
    let mut samples: Vec<_> = snapshot.available().collect();
    samples.retain(|_| !search.is_empty());
    let reads: Vec<_> = samples
        .iter()
        .map(|(qmgr, _)| matching_objects(&visit, &search, qmgr))
        .collect();
    let results = join_all(reads).await;
    let (mut matches, mut body) = (Vec::new(), Html::default());
    for ((qmgr, sample), result) in samples.iter().zip(results) {
        matches.extend(matching_queues(&search, qmgr, sample));
        match result {
            Ok(found) => matches.extend(found),
            Err(error) => {
                let text = format!("Only the queues of {qmgr} were searched: {error}");
                body += ui::notice(Tone::Warn, text);
            }
        }
    }
    matches.sort_unstable();
    let (shown, pager) = visit.paginate(&matches)?;
    let labels = ["Name", "Kind", "Queue manager", "Details"];
    let table = Table::new("Objects", labels, shown.iter().map(Match::row));
    let table = table.prose(&["Name", "Details"]).or_empty(
        &coverage::qualified(&visit, &snapshot, "No object matches"),
        "Enter part of the name of a queue, topic, subscription or channel, a topic string, or the profile or user of a security record.",
    );
    let filter = visit
        .filter(&[])
        .field(visit.field("search", "Contains"))
        .button("Search", "");
    let title = format::plural(matches.len() as u64, "object");
    let title = coverage::qualified(&visit, &snapshot, &title);
    let body = body + filter + ui::card_with(&title, pager, table);
    let find = crate::console::links::find_button(
        &visit,
        visit.params.text("search"),
        "Find a message with this id",
    );
    Ok(Page::new("Search", body).action(find))
}
