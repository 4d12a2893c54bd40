//! The exact causes of the messages in a preview. A group ignores numbers, so it can hold different failures.

use super::params::Params;
use super::ui::{self, Html, Table, Tone, cause, cells, format};
use super::visit::Visit;
use crate::operations::Operation;

/// Empty unless the operation is a finished preview of messages that have failed.
pub(super) fn card(visit: &Visit, operation: &Operation) -> Html {
    let request = &operation.request;
    if !visit.may_browse(&request.queue_manager, &request.queue) {
        return Html::default();
    }
    let counted = match operation.causes() {
        Some(Ok(counted)) if counted.causes.iter().any(|it| !it.cause.is_empty()) => counted,
        Some(Err(error)) => {
            let text = Html::from("The exact causes of these messages could not be counted.");
            return ui::notice(Tone::Warn, text + ui::detail(error.to_string()));
        }
        _ => return Html::default(),
    };
    let rows = counted
        .causes
        .iter()
        .map(|it| cells![name(operation, &it.cause), it.count]);
    let listed: u64 = counted.causes.iter().map(|it| it.count).sum();
    let others = counted.matched.saturating_sub(listed);
    let others = (others > 0).then(|| cells!["Other causes", others]);
    let table = Table::new("Exact causes", ["Cause", "Messages"], rows.chain(others));
    let partial = ui::note(format!(
        "These counts are lower bounds, from {}: there were too many messages or causes to count them all.",
        format::plural(counted.matched, "matching message")
    ));
    ui::card(
        "Most frequent causes",
        partial.only_if(counted.partial) + table.prose(&["Cause"]).numeric(&["Messages"]),
    )
}

/// Links to the messages whose cause contains this one's first line.
fn name(operation: &Operation, text: &str) -> Html {
    let Some(first) = text.trim().lines().next() else {
        return "No cause recorded".into();
    };
    if operation.covers_cluster {
        // A list of messages shows one member.
        return cause::headline(text, 160).into();
    }
    let request = &operation.request;
    let filter = request.filter.as_ref();
    let origin = filter.and_then(|it| it.origin_queue.as_deref());
    let selector = filter.and_then(|it| it.selector.as_deref());
    let list = Params::default()
        .with("qmgr", &request.queue_manager)
        .with("queue", &request.queue)
        .with("origin", origin.unwrap_or_default())
        .with("selector", selector.unwrap_or_default())
        .with("text", first);
    ui::link(&list.url("queues/messages"), cause::headline(text, 160))
}
