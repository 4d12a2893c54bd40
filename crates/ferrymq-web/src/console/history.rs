//! Charts of the last hour.

use super::ui::{self, Html, chart};
use super::visit::Visit;
use crate::monitor::{Metric, Snapshot};

/// A chart with a line for each queue manager.
pub(super) fn card(visit: &Visit, snapshot: &Snapshot, title: &str, metric: &Metric) -> Html {
    let names = snapshot.names().filter(|qmgr| visit.includes(qmgr));
    let series: Vec<_> = names
        .map(|qmgr| (qmgr, visit.app.monitor.series(qmgr, metric)))
        .collect();
    ui::card(title, chart::lines(title, &series))
}
