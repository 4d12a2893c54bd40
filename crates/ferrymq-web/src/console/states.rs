//! Why applications can or cannot get a message: its state in lists and on its page, and the counts of a queue.

use ferrymq_operations::{Message, Operations as _};
use ferrymq_proto::admin_v1 as pb;

use super::dead_letters;
use super::links;
use super::ui::{self, Html, Tone, cause, format};
use super::visit::Visit;
use crate::documents;

/// The states by which a list can be filtered, with their labels.
pub(super) const FILTERS: [(&str, &str); 6] = [
    ("", "Any"),
    ("ready", "Ready"),
    ("locked", "Locked"),
    ("delayed", "Delayed"),
    ("scheduled", "Scheduled"),
    ("held", "Held"),
];

fn tone(state: &str) -> Tone {
    match state {
        "held" | "faulted" => Tone::Bad,
        "delayed" | "replaced" => Tone::Warn,
        "scheduled" | "locked" => Tone::Info,
        "ready" => Tone::Good,
        _ => Tone::Neutral,
    }
}

pub(super) fn badge(message: &Message) -> Html {
    let also_replaced = message.is_replaced() && message.state != "replaced";
    ui::badge(tone(&message.state), &message.state)
        + ui::badge(Tone::Warn, "replaced").only_if(also_replaced)
}

/// The state and the due time, for a table.
pub(super) fn cell(message: &Message) -> Html {
    badge(message)
        + ui::detail(Html::from("due ") + ui::time(message.due_ms)).only_if(message.due_ms != 0)
}

/// The last failure, for a table.
pub(super) fn failure(message: &Message) -> Html {
    if let Some(death) = &message.death {
        let text = dead_letters::cause_or_meaning(&death.cause, death.reason);
        return Html::from(cause::headline(text, 90))
            + ui::detail(format!("on {}", message.origin()));
    }
    let backouts = message.descriptor.backout_count;
    Html::from(cause::headline(&message.last_cause, 90))
        + ui::detail(format::plural(backouts.into(), "backout")).only_if(backouts > 0)
}

/// Explains a state in which no application gets the message.
pub(super) async fn notice(visit: &Visit, message: &Message) -> Html {
    let due = ui::time(message.due_ms);
    let explanation = match message.state.as_str() {
        "locked" => {
            let holder = documents::non_empty(&message.holder)
                .unwrap_or_else(|| "an open unit of work, a browse or a channel".to_owned());
            Html::from(format!(
                "Locked by {holder}. It cannot be moved or exported until it is released. "
            )) + ui::link(
                &super::params::queue_url("queues/status", visit.qmgr(), &message.queue),
                "View the queue's consumers",
            )
        }
        "delayed" => {
            Html::from("Delayed: this message failed, and is delivered again at ") + due + "."
        }
        "scheduled" => {
            Html::from("Scheduled: this message has a delivery delay, and is not delivered before ")
                + due
                + "."
        }
        "held" => {
            Html::from(
                "Held: this message must leave the queue, but no backout or dead-letter queue accepts it. ",
            ) + refusal(visit, message).await
        }
        "faulted" => Html::from("Faulted: this poison message has stopped its queue."),
        _ => return Html::default(),
    };
    let last = ui::tag("p", "", "Last failure:") + cause::full(&message.last_cause);
    ui::notice(
        tone(&message.state),
        ui::tag("p", "", explanation) + last.only_if(!message.last_cause.is_empty()),
    )
}

/// Why the next queue refused a held message. Only the message log knows.
async fn refusal(visit: &Visit, message: &Message) -> Html {
    let request = pb::ListAccountRequest {
        queue_manager: visit.qmgr().to_owned(),
        message_id: Some(message.descriptor.message_id.clone()),
        newest: 10,
        ..Default::default()
    };
    match visit.client().log(request).await {
        Ok(entries) => entries
            .iter()
            .find(|entry| entry.reason.starts_with("held"))
            .map_or_else(
                || "The message log no longer has the reason.".into(),
                |entry| {
                    Html::from(
                        "The last one tried, which is normally the queue manager's DEADQ, gave ",
                    ) + ui::reason(entry.reason_code)
                        + "."
                },
            ),
        Err(error) => format!("The reason could not be read from the message log: {error}").into(),
    }
}

/// Warns that an edited version was sent in this message's place, and shows the edit.
pub(super) fn replacement(message: &Message) -> Html {
    let warning = ui::notice(
        Tone::Warn,
        ui::tag("strong", "", "Replaced by an edited message.")
            + " The edited version has already been sent. If you restore and retry this original, both are processed.",
    );
    let lines = message
        .difference
        .lines()
        .filter(|line| !line.starts_with("@@"));
    let lines = lines.map(|line| {
        let marked = match line.chars().next() {
            Some('-') => ui::tag("del", "", line),
            Some('+') => ui::tag("ins", "", line),
            _ => line.into(),
        };
        marked + "\n"
    });
    let difference = ui::card(
        "Changes made by the edit",
        ui::code_block(lines.collect::<Html>()),
    );
    (warning + difference).only_if(message.is_replaced())
}

/// The messages of a queue by state, each count linked to its list.
pub(super) async fn counts(visit: &Visit, queue: &str) -> Html {
    let qmgr = visit.qmgr();
    let counts = match visit.client().count_messages(qmgr, queue).await {
        Ok(counts) => counts,
        Err(error) => {
            return ui::notice(
                Tone::Warn,
                format!("Counts by state are not available: {error}"),
            );
        }
    };
    let numbers = [
        counts.ready,
        counts.locked,
        counts.delayed,
        counts.scheduled,
        counts.held,
    ];
    let may_browse = visit.may_browse(qmgr, queue);
    let stats = FILTERS[1..]
        .iter()
        .zip(numbers)
        .map(|((state, label), number)| {
            let value = if number > 0 && may_browse {
                ui::link(&links::messages_in_state(qmgr, queue, state), number)
            } else {
                number.into()
            };
            (*label, value)
        });
    let blocked = ui::notice(
        Tone::Warn,
        "This queue keeps strict order, so the ready messages behind a delayed one wait for it.",
    );
    ui::stats(stats.collect()) + blocked.only_if(counts.blocked)
}
