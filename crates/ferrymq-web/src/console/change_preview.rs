//! The page between a rule's or policy's form and saving it: what the change would do to existing messages.

use std::cmp::Reverse;

use axum::response::Redirect;
use ferrymq_deadletter::{fits, fits_cause};
use ferrymq_mqsc::Command;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;
use futures::future::join_all;

use super::page::Page;
use super::params::queue_url;
use super::ui::{self, Html, Table, Tone, cells, format, labelled};
use super::visit::Visit;
use crate::error::Result;

const SCAN_MS: u32 = 80;
/// For "Count longer"; below the timeout of a call.
const LONG_SCAN_MS: u32 = 25_000;

/// The parameter with a backout queue that a new rule is to handle.
pub(super) const SERVICED: &str = "serviced";

/// Each action of `DefinitionEffect` in words.
const ACTIONS: [(&str, &str); 18] = [
    ("stay", "Stay for an operator"),
    ("retry", "Retry"),
    ("kill", "Kill"),
    ("forward", "Forward"),
    ("poison", "Move to the poison queue"),
    ("reject", "Return to the sender's queue manager"),
    ("fault", "Stop the origin queue"),
    ("expire", "Remove by DLQEXPIRY"),
    ("over-limit", "Dead-letter instead of the next delivery"),
    (
        "over-limit-non-persistent",
        "No further delivery, and NPDLQ(NO) discards them",
    ),
    ("release", "Release these held messages for delivery"),
    ("move-held", "Try again to move these held messages"),
    ("block", "These delayed messages block the queue"),
    (
        "unblock",
        "These delayed messages no longer block the queue",
    ),
    ("expiry-discard", "Discard on expiry"),
    ("expiry-queue", "Move to the expiry queue on expiry"),
    ("expiry-dead-letter", "Dead-letter on expiry"),
    ("settings", "The new settings apply if they fail"),
];

async fn ask(
    visit: &Visit,
    qmgr: &str,
    command: &Command,
    scan_ms: u32,
) -> Result<pb::PreviewDefinitionResponse> {
    let request = pb::PreviewDefinitionRequest {
        queue_manager: qmgr.to_owned(),
        command: command.text().to_owned(),
        seen: visit.params.number("version")?,
        scan_ms,
        serviced_queue: visit.params.text(SERVICED).to_owned(),
    };
    visit.client().call(request).await
}

/// The command that lets rules handle a backout queue.
pub(super) fn service(queue: &str) -> Command {
    Command::new("ALTER", "QLOCAL", queue).set("DLQSVC", "YES")
}

/// Why a rule would match none of the dead letters of the queues that it names.
fn misses(visit: &Visit) -> Html {
    let (snapshot, given) = (visit.samples(), |keyword| {
        visit.params.get(keyword).unwrap_or("*")
    });
    let Some(sample) = snapshot.get(visit.qmgr()) else {
        return Html::default();
    };
    let named = sample
        .groups
        .iter()
        .filter(|it| fits(given("ORIGQ"), &it.origin_queue));
    let reasons = named.take(5).map(|group| {
        let kind = sample.queue(&group.queue).map(|it| it.kind.as_str());
        let why = if !fits_cause(given("CAUSE"), &group.cause) && u64::from_str_radix(given("CAUSE"), 16).ok() != group.cause_hash {
            format!("their cause is \"{}\"", ui::cause::headline(&group.cause, 160))
        } else if given("REASON").parse().is_ok_and(|it: u32| it != group.reason) {
            format!("their reason code is {}", group.reason)
        } else if matches!(kind, Some("local" | "backout")) && visit.params.text(SERVICED) != group.queue {
            "rules act on a backout queue only if it has DLQSVC(YES)".to_owned()
        } else {
            "another condition excludes them, an earlier rule takes them, or the action changes nothing".to_owned()
        };
        let count = format::plural(group.count, "dead letter");
        ui::notice(Tone::Warn, format!("No effect on {count} of {} on {}: {why}.", group.origin_queue, group.queue))
    });
    reasons.collect()
}

/// Checks a command without counting.
async fn validate(visit: &Visit, command: &Command) -> Result<pb::PreviewDefinitionResponse> {
    ask(visit, visit.qmgr(), command, 0).await
}

/// Leads from a form to its preview. A command that would be refused is reported at the form, which keeps its input.
pub(super) async fn check(visit: &Visit, command: &Command) -> Result<Redirect> {
    validate(visit, command).await?;
    Ok(Redirect::to(
        &visit.params.url(&format!("{}/preview", visit.page)),
    ))
}

pub(super) async fn show(visit: &Visit, noun: &str, command: &Command) -> Result<Page> {
    let is_long = visit.params.has("long");
    let scan_ms = if is_long { LONG_SCAN_MS } else { SCAN_MS };
    let checked = validate(visit, command).await?;
    let others = checked.other_members.iter().map(String::as_str);
    let members: Vec<&str> = std::iter::once(visit.qmgr()).chain(others).collect();
    let answers = join_all(
        members
            .iter()
            .map(|qmgr| ask(visit, qmgr, command, scan_ms)),
    )
    .await;
    let mut notices = ui::notice(Tone::Warn, format!("Warning: {}.", checked.warning))
        .only_if(!checked.warning.is_empty());
    let mut effects = Vec::new();
    for (qmgr, answer) in members.iter().zip(&answers) {
        notices += gaps(visit, qmgr, answer);
        let found = answer.iter().flat_map(|preview| &preview.effects);
        effects.extend(found.map(|effect| (*qmgr, effect)));
    }
    effects.sort_by_key(|(_, effect)| (Reverse(effect.immediate), Reverse(effect.count)));
    let is_complete = answers
        .iter()
        .all(|answer| matches!(answer, Ok(preview) if !preview.partial && preview.skipped == 0));
    let total = |is_counted: fn(&pb::DefinitionEffect) -> bool| {
        let counted = effects.iter().filter(|(_, effect)| is_counted(effect));
        let count = format::count(counted.map(|(_, effect)| effect.count).sum());
        if is_complete {
            count
        } else {
            format!("at least {count}")
        }
    };
    let stats = ui::stats(labelled![
        ("Messages affected", total(|_| true)),
        ("Handled at once", total(|effect| effect.immediate)),
    ]);
    let (shown, pager) = visit.paginate(&effects)?;
    let table = Table::new(
        "Effects",
        ["Queue", "Messages", "What happens", "When"],
        shown.iter().map(|(qmgr, effect)| row(qmgr, effect)),
    );
    let table = table
        .numeric(&["Messages"])
        .prose(&["What happens"])
        .or_empty(
            if is_complete {
                "No existing message is affected"
            } else {
                "No effect on the messages that were examined"
            },
            "The change also applies to messages that arrive later.",
        );
    let is_deletion = visit.params.text("action") == "delete";
    let name = visit.params.text("name");
    let title = format!(
        "{} {noun} {name}",
        if is_deletion { "Delete" } else { "Save" }
    );
    let body = notices
        + (noun == "rule" && effects.is_empty() && !is_deletion).then(|| misses(visit))
        + stats
        + ui::card_with("Existing messages", pager, table)
        + confirmation(visit, noun, command, is_deletion);
    Ok(Page::new(title, body).under(&visit.url("rules"), "Rules and policies"))
}

/// Says which messages of a queue manager the counts leave out.
fn gaps(visit: &Visit, qmgr: &str, answer: &Result<pb::PreviewDefinitionResponse>) -> Html {
    let preview = match answer {
        Ok(preview) => preview,
        Err(error) => {
            let text =
                format!("The change applies to {qmgr}, but its messages could not be counted.");
            return ui::notice(Tone::Bad, Html::from(text) + ui::detail(error.to_string()));
        }
    };
    let partial = Html::from(format!(
        "This preview is incomplete: it examined {} of {} on {qmgr}. The change applies to all of them. ",
        format::count(preview.examined),
        format::plural(preview.total, "message")
    )) + ui::link(&visit.url_with("long", "yes"), "Count for up to 25 seconds")
        .only_if(!visit.params.has("long"));
    let locked = format!(
        "Not counted: {} on {qmgr} that applications have locked.",
        format::plural(preview.skipped, "message")
    );
    ui::notice(Tone::Warn, partial).only_if(preview.partial)
        + ui::notice(Tone::Warn, locked).only_if(preview.skipped > 0)
}

fn in_words(action: &str) -> &str {
    let known = ACTIONS.iter().find(|(word, _)| *word == action);
    known.map_or(action, |(_, words)| words)
}

fn row(qmgr: &str, effect: &pb::DefinitionEffect) -> [Html; 4] {
    let previous = &effect.previous_action;
    let rule = ui::detail(format!("by rule {}", effect.rule)).only_if(!effect.rule.is_empty());
    let previous = ui::detail(format!("Without the change: {}", in_words(previous)))
        .only_if(!previous.is_empty() && *previous != effect.action);
    let when = if effect.immediate {
        ui::badge(Tone::Bad, "at once")
    } else {
        (Html::from("from ") + ui::time(effect.first_due_ms)).only_if(effect.first_due_ms != 0)
    };
    cells![
        ui::link(
            &queue_url("queues/messages", qmgr, &effect.queue),
            &effect.queue
        ) + ui::detail(qmgr),
        effect.count,
        ui::tag("strong", "", in_words(&effect.action)) + rule + previous,
        when,
    ]
}

fn confirmation(visit: &Visit, noun: &str, command: &Command, is_deletion: bool) -> Html {
    let entered = visit.params.without(&["long", "offset"]);
    let back = entered.url(visit.page.trim_end_matches("/preview"));
    let form = visit
        .form(&visit.page, visit.qmgr())
        .hidden(entered.without(&["qmgr", "csrf", "nonce"]).pairs())
        .beside(ui::button(&back, "Back to the form"));
    let form = if is_deletion {
        form.danger(&format!("Delete {noun}"), "")
    } else {
        form.primary(&format!("Save {noun}"), "")
    };
    let note = "Nothing has changed yet. What a rule retries or forwards cannot be undone; what it kills or DLQEXPIRY removes at once can be restored for at least 24 hours.";
    ui::card(
        "Confirm",
        ui::note(note)
            + ui::code_block(command.text())
            + visit
                .params
                .get(SERVICED)
                .map(|it| ui::code_block(service(it).text()))
            + form,
    )
}
