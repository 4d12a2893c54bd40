//! Retry, move, discard and restore: a dry run first, then confirmation, progress and undo.

use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_operations::{
    Members, MoveProgress, REMOVED_QUEUE, Reach, job_request, refused_count,
    skips_replaced_originals,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_messages_request::To;

use super::actions;
use super::causes;
use super::dead_letters;
use super::links;
use super::messages;
use super::page::Page;
use super::params::queue_url;
use super::ui::{self, Field, Form, Html, Table, Tone, cells, format, labelled};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::operations::{Operation, Progress, State, UNDO_SECONDS, undo_request};

/// Starts a dry run.
pub(super) async fn preview(visit: Visit) -> Result<Redirect> {
    let params = &visit.params;
    if params.has("selected") && !params.has("position") {
        return Err(Error::invalid("select at least one message first."));
    }
    let forward = |page| Ok(Redirect::to(&params.without(&["action"]).url(page)));
    let request = match (params.text("action"), params.owned("target")) {
        ("export", _) => return forward("queues/export"),
        ("move", None) => return forward("dead-letters/move"),
        ("move", Some(target)) => request(&visit, To::Target(target))?,
        ("retry", _) => request(&visit, To::Origin(pb::ToOrigin {}))?,
        ("discard", _) => request(
            &visit,
            To::Nowhere(pb::ToNowhere {
                undo_s: UNDO_SECONDS,
            }),
        )?,
        ("restore", _) => request(&visit, To::Back(pb::ToBack {}))?,
        ("undo", _) => undo_request(visit.qmgr(), params.required("operation")?),
        _ => return Err(visit.unknown_action()),
    };
    start_preview(&visit, request, Reach::new(params.has("cluster"))).await
}

async fn start_preview(
    visit: &Visit,
    request: pb::MoveMessagesRequest,
    reach: Reach,
) -> Result<Redirect> {
    let request = pb::MoveMessagesRequest {
        dry_run: true,
        ..request
    };
    let (operations, user) = (&visit.app.operations, &visit.session.user);
    let preview = operations.start(user, request, reach).await?;
    Ok(Redirect::to(&links::operation(&preview)))
}

fn request(visit: &Visit, to: To) -> Result<pb::MoveMessagesRequest> {
    Ok(pb::MoveMessagesRequest {
        queue_manager: visit.qmgr().to_owned(),
        queue: visit.params.required("queue")?.to_owned(),
        filter: Some(messages::selection(&visit.params)?),
        to: Some(to),
        ..Default::default()
    })
}

pub(super) async fn choose_target(visit: Visit) -> Result<Page> {
    visit.require_move()?;
    let queue = visit.params.required("queue")?;
    let form = actions::form(&visit, &visit.params.without(&["action", "target"]))
        .field(Field::new("target", "Target queue", "").required())
        .primary("Preview", "move");
    let body = ui::card(
        "Destination",
        ui::note("Any local, alias or remote queue. Nothing moves until you confirm the preview.")
            + form,
    );
    Ok(Page::new(format!("Move messages from {queue}"), body)
        .under(&queue_url("queues/messages", visit.qmgr(), queue), queue))
}

pub(super) async fn control(visit: Visit) -> Result<Redirect> {
    let operation = visit
        .app
        .operations
        .get_to_control(visit.params.required("id")?, &*visit.session.user)?;
    match visit.params.text("action") {
        "cancel" => {
            operation.cancel();
            Ok(Redirect::to(&links::operation(&operation)))
        }
        "widen" => start_preview(&visit, operation.request.clone(), Reach::new(true)).await,
        // A preview is confirmed once, even from two browser tabs.
        "confirm" => Ok(Redirect::to(
            operation
                .confirmed
                .get_or_try_init(|| confirm(&visit, &operation))
                .await?,
        )),
        _ => Err(visit.unknown_action()),
    }
}

/// Runs what the preview showed, and returns the address of its progress page. Messages that arrived since then are not included.
async fn confirm(visit: &Visit, preview: &Operation) -> Result<String> {
    let Progress {
        state,
        counts,
        members,
    } = preview.progress();
    if !preview.request.dry_run || state != State::Done || counts.moved == 0 {
        return Err(Error::conflict(
            "only a complete preview that found messages can be confirmed",
        ));
    }
    let limit = visit
        .params
        .number("limit")?
        .unwrap_or(counts.moved)
        .min(counts.moved);
    let mut request = pb::MoveMessagesRequest {
        dry_run: false,
        limit: Some(limit),
        rate: visit.params.number("rate")?,
        ..preview.request.clone()
    };
    if limit == 0 || request.rate == Some(0) {
        return Err(Error::invalid(
            "the number of messages and the rate must be at least 1",
        ));
    }
    if let Some(To::Nowhere(discard)) = &mut request.to {
        visit.check_typed(&request.queue)?;
        if visit.params.has("permanent") {
            discard.undo_s = 0;
        }
    }
    let canary = visit.params.numbers("canary")?;
    if preview.covers_cluster && !canary.is_empty() {
        return Err(Error::invalid("canary batches run on one member"));
    }
    let mut reach = Reach::new(preview.covers_cluster);
    reach.limit_to(MoveProgress { counts, members }, &mut request);
    if !canary.is_empty() {
        let (qmgr, plan) = (
            &preview.request.queue_manager,
            job_request(request, canary)?,
        );
        let job = visit.client().start_job(plan).await?;
        visit.app.monitor.resample(qmgr).await;
        return Ok(links::job(qmgr, job.id));
    }
    let (operations, user) = (&visit.app.operations, &visit.session.user);
    let operation = operations.start(user, request, reach).await?;
    Ok(links::operation(&operation))
}

/// The original of an edited message leaves the removed messages only if its message id is given. Once restored, it moves like any other.
fn replaced_originals(request: &pb::MoveMessagesRequest, replaced: u64) -> Html {
    let originals = format::plural(replaced, "message");
    let notice = if skips_replaced_originals(request) {
        ui::notice(
            Tone::Warn,
            format!(
                "Skipped: {originals} that an edit has replaced. The edited version has already been sent, so the message would be processed twice. To restore an original anyway, open its page."
            ),
        )
    } else {
        ui::notice(
            Tone::Bad,
            format!(
                "This includes {originals} that an edit has replaced. The edited version has already been sent. If an application gets the original too, the message is processed twice."
            ),
        )
    };
    notice.only_if(replaced > 0)
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let (id, user) = (visit.params.required("id")?, &*visit.session.user);
    let operation = visit.app.operations.get(id, user)?;
    let request = &operation.request;
    let Progress {
        state,
        counts,
        members,
    } = operation.progress();
    let form = || {
        visit
            .form(links::OPERATION, &request.queue_manager)
            .hidden([("id", operation.id.as_str())])
    };
    let mut body = ui::stats(labelled![
        ("Examined", counts.examined),
        ("Matching", counts.matched),
        (
            if request.dry_run {
                "Ready"
            } else {
                "Completed"
            },
            counts.moved
        ),
        ("Refused", refused_count(&counts)),
        ("Locked by applications", counts.skipped),
    ]);
    if let State::Failed(error) = &state {
        body += ui::error_notice(error);
    }
    if matches!(state, State::Failed(_) | State::Cancelled) && !request.dry_run {
        body += ui::note("The counts are lower bounds. Each message is on exactly one queue.");
    }
    body += members_left_out(&visit, &operation, form());
    body += replaced_originals(request, counts.replaced);
    for refusal in &counts.refusals {
        let target = if refusal.target.is_empty() {
            "an unknown origin"
        } else {
            &refusal.target
        };
        body += ui::notice(
            Tone::Warn,
            Html::from(format!(
                "{} cannot go to {target} and will stay: ",
                format::plural(refusal.count, "message")
            )) + ui::reason(refusal.reason),
        );
    }
    let is_running = state == State::Running;
    let (done, total) = request
        .limit
        .map_or((counts.examined, counts.depth), |limit| {
            (counts.moved, limit)
        });
    let actions = if is_running {
        Html::from(form().button("Stop", "cancel")).only_if(operation.obeys(user))
    } else {
        actions::undo_button(
            &visit,
            &request.queue_manager,
            &counts.operation,
            operation.covers_cluster,
        )
        .only_if(!request.dry_run)
    };
    let bar = ui::bar("Progress", Tone::Info, done, total).only_if(is_running || !request.dry_run);
    let is_ready = request.dry_run && state == State::Done;
    body += ui::card_with(
        if request.dry_run {
            "Preview"
        } else {
            "Progress"
        },
        state_badge(state.name()).only_if(!is_ready) + actions,
        bar + summary(&visit, &operation, &counts),
    );
    body += member_counts(&members, request.dry_run);
    body += causes::card(&visit, &operation);
    if let Some(next) = operation.confirmed.get() {
        body += ui::notice(
            Tone::Info,
            Html::from("This preview has been confirmed. ") + ui::link(next, "See the result"),
        );
    } else if is_ready && counts.moved == 0 {
        body += ui::notice(
            Tone::Info,
            format!("There is nothing to {}.", operation.action()),
        );
    } else if is_ready {
        body += still_failing(&visit, &operation) + confirmation(form(), &operation, &counts);
        body += ui::note("An undo needs the role dlq-operator or administrator.")
            .only_if(!visit.may(Permission::ManageDeadLetters));
    }
    let page = Page::new(links::operation_title(&operation, "messages"), body)
        .under("/console/dead-letters", "Dead letters");
    Ok(if is_running { page.live() } else { page })
}

fn summary(visit: &Visit, operation: &Operation, counts: &pb::MoveMessagesResponse) -> Html {
    let request = &operation.request;
    let filter = request.filter.clone().unwrap_or_default();
    let group = filter.cause_hash;
    let snapshot = visit.samples();
    let targets = counts.targets.iter().map(|target| {
        ui::tag(
            "div",
            "",
            format!(
                "{}: {}",
                snapshot.origin(&request.queue_manager, &target.queue),
                format::plural(target.count, "message")
            ),
        )
    });
    ui::facts(labelled![
        (
            if operation.covers_cluster {
                "Members"
            } else {
                "Queue manager"
            },
            operation.queue_managers().join(", ")
        ),
        (
            "Source",
            visit
                .queue_link(&request.queue_manager, &request.queue)
                .only_if(!request.queue.is_empty())
        ),
        ("Destination", targets.collect::<Html>()),
        (
            "Selection",
            (filter == pb::MoveFilter::default()).then_some("Every message on the queue")
        ),
        (
            "Cause",
            group
                .and_then(|hash| snapshot.cause(&request.queue_manager, hash))
                .map(|text| ui::cause::headline(&ferrymq_deadletter::cause_label(text), 160))
        ),
        ("Cause contains", filter.cause_text),
        (
            "Origin",
            filter
                .origin_queue
                .map(|name| snapshot.origin(&request.queue_manager, &name))
        ),
        ("Reason", filter.reason.map(ui::reason)),
        (
            "Cause hash",
            group.map(|hash| ui::mono(&format!("{hash:016x}")))
        ),
        (
            "Correlation id",
            filter.correlation_id.map(|id| ui::mono(&hex::encode(id)))
        ),
        ("Selector", filter.selector),
        (
            "Body contains",
            filter
                .contains
                .map(|text| ui::mono(&String::from_utf8_lossy(&text)))
        ),
        ("Since", filter.since_ms.map(ui::time)),
        (
            "Started",
            ui::time(operation.started_ms) + format!(" by {}", operation.user)
        ),
    ])
}

fn still_failing(visit: &Visit, operation: &Operation) -> Html {
    let request = &operation.request;
    let cause = request.filter.as_ref().and_then(|filter| filter.cause_hash);
    let snapshot = visit.samples();
    let mut groups = operation
        .queue_managers()
        .iter()
        .filter_map(|qmgr| snapshot.get(qmgr))
        .flat_map(|sample| &sample.groups);
    let is_recent = groups.any(|group| {
        group.queue == request.queue
            && (cause.is_none() || cause == group.cause_hash)
            && dead_letters::is_still_failing(group)
    });
    ui::notice(Tone::Warn, "Messages like these failed within the last minute, so the cause may not be fixed yet. Try a few first.").only_if(is_recent && operation.action() == "retry")
}

fn confirmation(form: Form, operation: &Operation, counts: &pb::MoveMessagesResponse) -> Html {
    let (request, count) = (&operation.request, counts.moved);
    let label = links::operation_title(operation, &format::plural(count, "message"));
    let typed = format!("Type {} to confirm", request.queue);
    let typed = Field::new("typed", &typed, "").required();
    let (note, form) = match request.to {
        Some(To::Nowhere(_)) if request.queue == REMOVED_QUEUE => (
            "These messages will be deleted permanently.",
            form.field(typed).danger(&label, "confirm"),
        ),
        Some(To::Nowhere(_)) => (
            "Discarded messages can be restored for 24 hours.",
            form.field(typed)
                .field(Field::checkbox(
                    "permanent",
                    "Delete permanently, without undo",
                    false,
                ))
                .danger(&label, "confirm"),
        ),
        Some(To::Back(_)) => (
            "Each message returns to the queue that it was taken from.",
            form.primary(&label, "confirm"),
        ),
        _ if links::delivers_now(operation) => (
            "Applications can get these messages at once, even if they were due later. This cannot be undone.",
            form.primary(&label, "confirm"),
        ),
        _ => {
            // A job selects by descriptor only, and cannot watch its canaries on another queue manager.
            let is_remote = counts
                .targets
                .iter()
                .any(|target| target.queue.contains('@'));
            let can_be_job = !is_remote
                && !operation.covers_cluster
                && request.filter.as_ref().is_none_or(|filter| {
                    filter.positions.is_empty()
                        && filter.contains.is_none()
                        && filter.cause_text.is_none()
                });
            let canaries = [
                ("", "None: send all now"),
                ("1,5,25", "1, then 5, then 25 first"),
                ("10", "10 first"),
            ];
            let options = Html::from(can_be_job.then(|| {
                Field::new("canary", "Canary batches (stop if over 20 % fail)", "")
                    .select(&canaries)
            })) + Field::new("rate", "Messages per second", "").example("Unlimited")
                + Field::new("limit", "At most this many", "").example("All");
            (
                "This can be undone for each message until an application gets it or a channel sends it.",
                form.field(options.only_if(count > 1))
                    .primary(&label, "confirm"),
            )
        }
    };
    ui::card(
        "Confirm",
        ui::note(format!("Nothing has changed yet. {note}"))
            + form.beside(ui::button("/console/dead-letters", "Cancel")),
    )
}

/// Names the members that an operation on one member leaves out, and offers a preview for all.
fn members_left_out(visit: &Visit, operation: &Operation, control: Form) -> Html {
    let (request, others) = (&operation.request, operation.other_members());
    let filter = request.filter.as_ref();
    if others.is_empty() || filter.is_some_and(|it| !it.positions.is_empty()) {
        return Html::default();
    }
    let snapshot = visit.samples();
    let others = others
        .into_iter()
        .map(|member| match snapshot.get(&member) {
            Some(sample) if !request.all_queues => {
                let depth = format::plural(sample.depth_of(&request.queue), "message");
                format!("{member} ({depth})")
            }
            _ => member,
        });
    let text = format!(
        "This covers only {}, not {}.",
        request.queue_manager,
        Vec::from_iter(others).join(", ")
    );
    let may_widen = request.dry_run && operation.obeys(&*visit.session.user);
    let widen = may_widen.then(|| control.button("Preview on all members", "widen"));
    ui::notice(Tone::Info, ui::row(Html::from(text) + widen))
}

/// Each member's share of an operation that covers the cluster.
fn member_counts(members: &Members, is_preview: bool) -> Html {
    let moved = if is_preview { "Ready" } else { "Completed" };
    let labels = ["Member", "Matching", moved, "Locked"];
    let rows = members
        .iter()
        .map(|(name, it)| cells![name, it.matched, it.moved, it.skipped]);
    let table = Table::new("Members", labels, rows).numeric(&labels[1..]);
    ui::card("Members", table).only_if(!members.is_empty())
}

pub(super) fn state_badge(state: &str) -> Html {
    let tone = match state {
        "done" | "undone" => Tone::Good,
        "running" | "watching" | "undoing" => Tone::Info,
        "stopped" | "failed" => Tone::Bad,
        "paused" => Tone::Warn,
        _ => Tone::Neutral,
    };
    ui::badge(tone, state)
}
