//! Says where a page's figures are partial or out of date.

use super::ui::{self, Html, Tone, format};
use super::visit::Visit;
use crate::monitor::Snapshot;
use crate::runtime::now_ms;

/// More than the longest pause between samples and the time that one may take.
const STALE_AFTER_MS: u64 = 20_000;
/// Queue managers that are named; more are counted.
const NAMES_MAX: usize = 3;

/// The queue managers of this page that could not be asked, in words.
pub(super) fn missing(visit: &Visit, snapshot: &Snapshot) -> Option<String> {
    let names = snapshot.unavailable().map(|(qmgr, _)| qmgr);
    let mut names: Vec<_> = names.filter(|qmgr| visit.includes(qmgr)).collect();
    let chosen = visit.params.get("qmgr");
    names.extend(chosen.filter(|chosen| snapshot.names().all(|name| name != *chosen)));
    match names.len() {
        0 => None,
        1..=NAMES_MAX => Some(names.join(", ")),
        count => Some(format!("{count} queue managers")),
    }
}

/// A count or a statement such as "No dead letters", with the queue managers that it does not cover.
pub(super) fn qualified(visit: &Visit, snapshot: &Snapshot, statement: &str) -> String {
    missing(visit, snapshot).map_or_else(
        || statement.to_owned(),
        |names| format!("{statement}, but {names} could not be asked"),
    )
}

/// A notice for each queue manager whose latest sample is old.
pub(super) fn stale(snapshot: &Snapshot) -> Html {
    let old = snapshot
        .available()
        .filter(|(_, sample)| now_ms().saturating_sub(sample.time_ms) > STALE_AFTER_MS);
    old.map(|(qmgr, sample)| {
        let age = format::age(sample.time_ms).unwrap_or_default();
        ui::notice(Tone::Warn, format!("The figures of {qmgr} are {age} old."))
    })
    .collect()
}
