//! Warns of the messages that a plan would discard with the managed queues of subscriptions, and of those that it would expose.

use ferrymq_mqsc::{Change, Command, Rehearsal, deleted_managed_queues, newly_exposed};

use crate::commands::sugar::attribute;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};
use crate::output::plural;

pub(super) async fn warn(
    invocation: &Invocation,
    connected: &Connected,
    before: &Rehearsal,
    changes: &[Change],
) -> Result<(), Failure> {
    let mut after = before.clone();
    for statement in changes.iter().flat_map(Change::statements) {
        // A command that is refused discards nothing.
        drop(after.make_true(&statement));
    }
    for exposure in newly_exposed(before.queue_manager(), after.queue_manager()) {
        invocation.output.remark(&format!("warning: {exposure}"));
    }
    for name in deleted_managed_queues(before.queue_manager(), after.queue_manager()) {
        let Some(queue) = shown(connected, ("SUB", &name), "DEST").await? else {
            continue;
        };
        let depth = shown(connected, ("QUEUE", &queue), "CURDEPTH").await?;
        if let Some(depth) = depth.filter(|depth| depth != "0") {
            invocation.output.remark(&format!(
                "warning: this plan discards {} with {queue}, the managed queue of subscription {name}",
                plural(depth, "message")
            ));
        }
    }
    Ok(())
}

/// One attribute of an object; `None` if the object is gone.
async fn shown(
    connected: &Connected,
    (noun, name): (&'static str, &str),
    keyword: &'static str,
) -> Result<Option<String>, Failure> {
    let command = Command::new("DISPLAY", noun, name).flag(keyword);
    let (admin, queue_manager) = (connected.client.admin(), connected.queue_manager());
    let answer = admin.run_mqsc(&queue_manager, command.text()).await?;
    // A name that ends with an asterisk also matches others.
    let mut objects = answer.objects.iter();
    let object = objects.find(|it| attribute(it, noun) == Some(name.trim()));
    Ok(object
        .and_then(|it| attribute(it, keyword))
        .map(str::to_owned))
}
