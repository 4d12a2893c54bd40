//! Redrive jobs with canary batches, listed together with this node's bulk operations.

use std::cmp::Reverse;

use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_operations::Operations as _;
use ferrymq_proto::admin_v1 as pb;

use super::links;
use super::operations;
use super::page::Page;
use super::ui::{self, Form, Table, Tone, cells, labelled};
use super::visit::Visit;
use crate::client::job_control;
use crate::error::Result;

fn title(job: &pb::Job) -> String {
    format!(
        "Job {}: {} messages from {}",
        job.id,
        if job.target.is_empty() {
            "retry"
        } else {
            "move"
        },
        job.queue
    )
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    let mut rows = Vec::new();
    for (qmgr, sample) in snapshot
        .available()
        .filter(|(qmgr, _)| visit.includes(qmgr))
    {
        for job in &sample.jobs {
            let link = ui::link(&links::job(qmgr, job.id), title(job));
            rows.push((
                job.created_ms,
                cells![
                    link,
                    qmgr,
                    operations::state_badge(&job.state),
                    job.moved,
                    job.died,
                    &job.who,
                    ui::time(job.created_ms)
                ],
            ));
        }
    }
    for operation in visit.app.operations.list(&*visit.session.user) {
        let (covered, progress) = (operation.queue_managers(), operation.progress());
        if covered.iter().any(|qmgr| visit.includes(qmgr)) {
            let link = ui::link(
                &links::operation(&operation),
                links::operation_title(&operation, "messages"),
            );
            rows.push((
                operation.started_ms,
                cells![
                    link,
                    covered.join(", "),
                    operations::state_badge(progress.state.name()),
                    progress.counts.moved,
                    "",
                    &operation.user,
                    ui::time(operation.started_ms)
                ],
            ));
        }
    }
    rows.sort_by_key(|(started, _)| Reverse(*started));
    let (shown, pager) = visit.paginate(&rows)?;
    let table = Table::new(
        "Jobs",
        [
            "Job",
            "Queue manager",
            "State",
            "Messages",
            "Failed again",
            "By",
            "Started",
        ],
        shown.iter().map(|(_, row)| row.clone()),
    );
    let table = table
        .prose(&["Job", "By"])
        .numeric(&["Messages", "Failed again"])
        .or_empty(
            &super::coverage::qualified(&visit, &snapshot, "No jobs yet"),
            "Retry, move or discard messages, and follow the progress here.",
        );
    Ok(Page::new(
        "Dead letters",
        links::dead_letter_tabs(&visit) + ui::card_with("Jobs", pager, table),
    )
    .action(visit.qmgr_filter())
    .live())
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let job = visit
        .client()
        .job(visit.qmgr(), visit.params.required_number("id")?)
        .await?;
    let settled = job.consumed + job.died + job.gone + job.undone;
    let stats = ui::stats(labelled![
        ("Sent", job.moved),
        ("Waiting", job.moved.saturating_sub(settled)),
        ("Consumed", job.consumed),
        ("Failed again", job.died),
        ("Refused", job.left),
        ("Taken back", job.undone)
    ]);
    let advice = match job.state.as_str() {
        "watching" => Some(ui::notice(
            Tone::Info,
            "The job is waiting for an application to process the messages sent so far.",
        )),
        "stopped" => Some(ui::notice(
            Tone::Bad,
            format!(
                "The job has stopped, and the remaining messages are still on {}. Fix the cause, then resume.",
                job.queue
            ),
        )),
        "undone" if job.moved > settled => Some(ui::notice(
            Tone::Warn,
            format!(
                "Not taken back: {}, locked by an application or refused by {}. You can repeat the undo.",
                ui::format::plural(job.moved - settled, "message"),
                job.queue
            ),
        )),
        _ => None,
    };
    let facts = ui::facts(labelled![
        ("Queue manager", visit.qmgr()),
        ("Source", visit.queue_link(visit.qmgr(), &job.queue)),
        (
            "Destination",
            if job.target.is_empty() {
                "The origin of each message"
            } else {
                &job.target
            }
        ),
        ("Reason", ui::reason(job.reason)),
        ("Note", &job.why),
        (
            "Created",
            ui::time(job.created_ms) + format!(" by {}", job.who)
        ),
        ("Ended", ui::time(job.ended_ms)),
    ]);
    let actions = operations::state_badge(&job.state)
        + (visit.may(Permission::ManageDeadLetters) || visit.may_move(visit.qmgr(), &job.queue))
            .then(|| controls(&visit, &job, settled));
    Ok(Page::new(
        title(&job),
        stats + advice + ui::card_with("Progress", actions, facts),
    )
    .under("/console/dead-letters/jobs", "Jobs")
    .live())
}

fn controls(visit: &Visit, job: &pb::Job, settled: u64) -> Form {
    let form = visit
        .form(&visit.page, visit.qmgr())
        .hidden([("id", visit.params.text("id"))]);
    let form = match job.state.as_str() {
        "running" | "watching" => form.button("Pause", "pause").button("Cancel job", "cancel"),
        "planned" | "paused" | "stopped" => form
            .primary("Resume", "resume")
            .button("Cancel job", "cancel"),
        _ => form,
    };
    if job.moved > settled && visit.may(Permission::ManageDeadLetters) {
        form.button("Undo", "undo")
    } else {
        form
    }
}

pub(super) async fn control(visit: Visit) -> Result<Redirect> {
    let job = visit
        .client()
        .control_job(
            visit.qmgr(),
            visit.params.required_number("id")?,
            job_control(visit.params.text("action"))?,
        )
        .await?;
    visit.app.monitor.resample(visit.qmgr()).await;
    Ok(Redirect::to(&links::job(visit.qmgr(), job.id)))
}
