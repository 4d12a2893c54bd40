//! Moves of messages: back to where they failed, to another queue, or away for good.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::admin_wire::{
    MoveExpiry, MoveFilter, MoveMessagesRequest, MoveMessagesResponse, move_messages_request::To,
};
use ferrymq_client::{CallError, Client, ClientError};
use ferrymq_operations::{
    Members, MoveProgress, Operations as _, Reach, combined_selector, id_text, refused_count,
    skips_replaced_originals,
};
use ferrymq_types::{QueueName, ReasonCode};
use serde::Serialize;

use super::reach::{mention_leftovers, mention_remainder};
use super::{on_queue_manager, queue_manager_option};
use crate::cli::{ExpiryChoice, MessageFilter, MoveOptions};
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Connected, Invocation, Retry, since_ms};
use crate::layout::{document, given};
use crate::output::plural;
use crate::parse::{self, Origin};
use crate::progress::Progress;

/// A retry of more messages than this, without `--rate`, draws a warning.
const BULK_RETRY_MIN: u64 = 100;
/// How often `--wait` tries a locked message.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(400);

impl MessageFilter {
    const fn is_empty(&self) -> bool {
        self.id.is_none()
            && self.correl.is_none()
            && self.trace.is_none()
            && self.origin.is_none()
            && self.reason.is_none()
            && self.cause.is_none()
            && self.operation.is_none()
            && self.since.is_none()
            && self.until.is_none()
            && self.selector.is_none()
            && self.contains.is_none()
    }

    pub(crate) fn to_wire(&self) -> Result<MoveFilter, Failure> {
        let hash = self
            .cause
            .as_deref()
            .and_then(parse::unambiguous_cause_hash);
        let (origin_queue, origin) = match &self.origin {
            None => (None, None),
            Some(Origin::Queue(queue)) => (Some(queue.to_string()), None),
            Some(Origin::Selector(own)) => (None, Some(own.clone())),
        };
        Ok(MoveFilter {
            message_id: self.id.clone(),
            correlation_id: self.correl.clone(),
            origin_queue,
            reason: self.reason.map(ReasonCode::get),
            cause_hash: hash,
            cause_text: self.cause.clone().filter(|_| hash.is_none()),
            operation: self.operation.clone(),
            since_ms: since_ms(self.since)?,
            until_ms: since_ms(self.until)?,
            selector: combined_selector(self.selector.clone(), origin, self.trace.as_ref()),
            contains: self.contains.clone().map(Bytes::from),
            ..MoveFilter::default()
        })
    }
}

impl From<ExpiryChoice> for MoveExpiry {
    fn from(choice: ExpiryChoice) -> Self {
        match choice {
            ExpiryChoice::Remaining => Self::Remaining,
            ExpiryChoice::Original => Self::Original,
            ExpiryChoice::Never => Self::Never,
        }
    }
}

/// Moves messages of a queue and says what became of them. Without a queue, the queue manager finds the sources of a retry or an undo.
pub(crate) async fn relocate(
    invocation: &mut Invocation,
    queue: Option<&QueueName>,
    to: To,
    filter: &MessageFilter,
    options: &MoveOptions,
) -> Result<(), Failure> {
    if filter.is_empty() && !options.all && options.first.is_none() && !options.dry_run {
        let text = "select the messages with a filter, --first N, or --all";
        return Err(Failure::Usage(text.to_owned()));
    }
    let is_final = matches!(to, To::Nowhere(_)) && !options.dry_run;
    let asks = is_final && !invocation.options.yes;
    if asks && !input::is_terminal() {
        return Err(not_confirmed());
    }
    if asks && options.wait.is_some() {
        let text = "--wait needs --yes, because a locked message cannot be previewed";
        return Err(Failure::Usage(text.to_owned()));
    }
    let verb = match &to {
        To::Nowhere(_) => "remove",
        To::Back(_) => "restore",
        To::Origin(_) | To::Target(_) | To::Forward(_) => "move",
    };
    let is_retry = matches!(to, To::Origin(_)) && !options.dry_run;

    let by_id = filter.id.is_some();
    let empties = filter.is_empty() && options.first.is_none() && !options.dry_run;
    let filter = filter.to_wire()?;
    let connected = invocation.connect(Retry::Yes).await?;
    let mut request = MoveMessagesRequest {
        queue_manager: connected.queue_manager(),
        queue: queue.map(ToString::to_string).unwrap_or_default(),
        all_queues: queue.is_none(),
        to: Some(to),
        filter: Some(filter),
        limit: options.first,
        rate: options.rate,
        dry_run: options.dry_run,
        expiry: MoveExpiry::from(options.expiry).into(),
        keep_cycles: options.keep_cycles,
        ..MoveMessagesRequest::default()
    };
    let mut reach = Reach::new(options.cluster);
    if is_retry && !by_id {
        let warning = warn_of_bulk_retry(invocation, &connected.client, &request, &reach);
        Box::pin(warning).await?;
    }
    if asks || options.expect.is_some() {
        let preview = would_be_moved(invocation, &connected.client, &request, &reach).await?;
        let meant = preview.counts.matched;
        if let Some(expected) = options.expect.filter(|expected| *expected != meant) {
            let text = format!(
                "{}, but --expect is {expected}. Nothing was {verb}d.",
                match_count(meant)
            );
            return Err(Failure::Usage(text));
        }
        if asks {
            let place = place(&connected, options.cluster.then_some(&preview.members));
            let (messages, queue) = (plural(meant, "message"), &request.queue);
            let question = format!("Remove {messages} from {queue}{place}? Type the queue name: ");
            if !input::confirms(&invocation.output, &question, queue)? {
                return Err(not_confirmed());
            }
        }
        reach.limit_to(preview, &mut request);
    }
    let (mut last, mut members) = (MoveMessagesResponse::default(), Members::new());
    let mut progress = Progress::new(&invocation.output);
    let started = Instant::now();
    let may_wait = || options.wait.is_some_and(|wait| started.elapsed() < wait);
    let admin = connected.admin();
    let mut steps = admin.start_move(request.clone(), &reach).await?;
    let broken = loop {
        match steps.next().await {
            Ok(Some(step)) => {
                (last, members) = (step.counts, step.members);
                show(&mut progress, &last, options.first);
                invocation.done = (!options.dry_run)
                    .then(|| format!("{} {verb}d", plural(last.moved, "message")));
            }
            Ok(None) if last.done && last.matched == 0 && last.skipped > 0 && may_wait() => {
                tokio::time::sleep(LOCK_POLL_INTERVAL).await;
                steps = admin.start_move(request.clone(), &reach).await?;
                (last, members) = Default::default();
            }
            Ok(None) if last.done => break None,
            Ok(None) => break Some(ClientError::UnexpectedAnswer),
            Err(error) => break Some(error),
        }
    };
    drop(progress);
    let members = options.cluster.then_some(&members);
    if last.replaced > 0 && skips_replaced_originals(&request) {
        invocation.output.remark(&format!(
            "skipped {} originals of edited messages; `ferrymq dlq undo --id ID` restores one",
            last.replaced
        ));
    } else if last.replaced > 0 {
        invocation.output.remark("warning: this includes the original of an edited message; if both versions are delivered, it is processed twice");
    }
    let is_complete = options.cluster || (by_id && last.matched > 0);
    let mentions_others = !is_complete && broken.is_none();
    let finished = finish(
        invocation,
        &connected,
        &last,
        members,
        verb,
        options.dry_run,
        broken,
    );
    if mentions_others {
        Box::pin(mention_remainder(invocation, &connected, queue)).await;
    } else if empties && let Some((members, queue)) = members.zip(queue) {
        Box::pin(mention_leftovers(invocation, &connected, members, queue)).await;
    }
    finished
}

/// Such as ` on QM1, QM2, QM3`.
fn place(connected: &Connected, members: Option<&Members>) -> String {
    match members {
        Some(members) => format!(
            " on {}",
            Vec::from_iter(members.keys().map(String::as_str)).join(", ")
        ),
        None => on_queue_manager(connected),
    }
}

/// Warns before many messages are retried at once, or after a job has shown that they still fail.
async fn warn_of_bulk_retry(
    invocation: &Invocation,
    client: &Client,
    request: &MoveMessagesRequest,
    reach: &Reach,
) -> Result<(), Failure> {
    let jobs = client.admin().jobs(&request.queue_manager).await?;
    let last = jobs.iter().rfind(|job| {
        job.moved > 0 && (request.all_queues || QueueName::are_same(&job.queue, &request.queue))
    });
    if let Some(job) = last.filter(|job| job.reason == ReasonCode::TOO_MANY_DIED.get()) {
        invocation.output.remark(&format!("warning: job {} on {} ended with 9013 because {} of {} retried messages failed again; these may fail too", job.id, job.queue, job.died, job.moved));
    }
    if request.rate.is_some() || request.limit.is_some_and(|limit| limit <= BULK_RETRY_MIN) {
        return Ok(());
    }
    let sample = MoveMessagesRequest {
        limit: Some(BULK_RETRY_MIN + 1),
        ..request.clone()
    };
    let found = would_be_moved(invocation, client, &sample, reach).await?;
    if found.counts.moved > BULK_RETRY_MIN {
        invocation.output.remark(&format!("warning: retrying more than {BULK_RETRY_MIN} messages at once; `ferrymq dlq jobs plan QUEUE --canary 1,5,25` stops if they fail again"));
    }
    Ok(())
}

pub(super) fn match_count(count: u64) -> String {
    match count {
        1 => "1 message matches".to_owned(),
        _ => format!("{count} messages match"),
    }
}

/// 2033, in words that suit a filter.
pub(super) fn no_match(connected: &Connected) -> Failure {
    no_match_at(&on_queue_manager(connected))
}

fn no_match_at(place: &str) -> Failure {
    let error = CallError {
        text: format!("no messages match{place}"),
        ..CallError::new(ReasonCode::NO_MSG_AVAILABLE, None, None)
    };
    ClientError::Refused(error).into()
}

/// Why `target` refuses messages, and the next step.
pub(super) fn explain_refusal(reason: u32, target: &str) -> String {
    let reason = ReasonCode::new(reason);
    let meaning = reason.meaning().unwrap_or("unknown reason");
    let text = match (reason, target) {
        (ReasonCode::UNKNOWN_OBJECT_NAME, "") => {
            "no origin queue is known; name a target with `ferrymq dlq move`".to_owned()
        }
        (ReasonCode::OBJECT_ALREADY_EXISTS, _) => {
            "an import has already brought them back; --id restores a second copy".to_owned()
        }
        (_, "") => meaning.to_owned(),
        (ReasonCode::UNKNOWN_OBJECT_NAME, _) => {
            format!("queue {target} does not exist; define it, or name another target")
        }
        (ReasonCode::UNKNOWN_XMIT_Q, _) => format!(
            "{target}: the transmission queue on which it failed is missing, was not recorded, or belongs to another queue manager; define it, or name a queue that leads to the destination: `ferrymq dlq move QUEUE TARGET --id ID`"
        ),
        (ReasonCode::ALIAS_BASE_Q_TYPE_ERROR, _) => format!(
            "{target} leads to a topic, an alias or a model, not to a queue; name a queue with `ferrymq dlq move`"
        ),
        (ReasonCode::NO_SUBSCRIPTION, _) => format!(
            "{target}: the subscription has ended; retry once one with that name, topic and user exists, or name a queue: `ferrymq dlq move QUEUE TARGET --id ID`"
        ),
        (ReasonCode::NO_SUBS_MATCHED, _) => format!(
            "no subscription matches the publication for {target}; retry when one does, or purge it"
        ),
        (ReasonCode::PUBLICATION_FAILURE, _) => format!(
            "a subscriber's queue refuses the publication for {target}; check the depth, PUT and MAXMSGL of the queues in `DISPLAY SUB(*) DEST`"
        ),
        (ReasonCode::NOT_AUTHORIZED, _) => format!(
            "{target}: the user who put the message may not put there; see docs/reference/dead-letters.md#authority-for-a-retry for the record to set, or have an administrator run `ferrymq dlq move QUEUE TARGET --id ID`"
        ),
        (ReasonCode::Q_SPACE_NOT_AVAILABLE, _) => {
            format!("{target} or its quota has reached its MAXFSIZE; drain it, or raise that")
        }
        (ReasonCode::Q_FULL, _) => {
            format!("queue {target} is full; drain it, or raise its MAXDEPTH")
        }
        _ => format!("{target}: {meaning}"),
    };
    format!("{reason}: {text}")
}

/// Such as `Moved 3 of 3 matching messages to ORDERS (3 examined, 0 locked).`
pub(super) fn summary(last: &MoveMessagesResponse, verb: &str, dry_run: bool) -> String {
    let (first, rest) = verb.split_at(1);
    let action = if dry_run {
        format!("Would {verb}")
    } else {
        format!("{}{rest}d", first.to_uppercase())
    };
    let to = match last.targets.as_slice() {
        [] => String::new(),
        [one] => format!(" to {}", ferrymq_operations::queue_text(&one.queue)),
        several => format!(" to {} queues", several.len()),
    };
    format!(
        "{action} {} of {}{to} ({} examined, {} locked).",
        last.moved,
        plural(last.matched, "matching message"),
        last.examined,
        last.skipped
    )
}

/// Shows how far a move is that ends when so many are moved, or when all were looked at.
fn show(progress: &mut Progress, answer: &MoveMessagesResponse, limit: Option<u64>) {
    match limit.filter(|limit| *limit < answer.depth) {
        Some(limit) => progress.at(answer.moved, limit),
        None => progress.at(answer.examined, answer.depth),
    }
}

/// What a move would come to now.
pub(super) async fn would_be_moved(
    invocation: &Invocation,
    client: &Client,
    request: &MoveMessagesRequest,
    reach: &Reach,
) -> Result<MoveProgress, Failure> {
    let request = MoveMessagesRequest {
        dry_run: true,
        ..request.clone()
    };
    let limit = request.limit;
    let mut progress = Progress::new(&invocation.output);
    let mut steps = client.admin().start_move(request, reach).await?;
    let mut last = MoveProgress::default();
    while let Some(step) = steps.next().await? {
        show(&mut progress, &step.counts, limit);
        last = step;
    }
    Ok(last)
}

fn document(
    last: &MoveMessagesResponse,
    members: Option<&Members>,
    dry_run: bool,
) -> impl Serialize {
    let refused = last.refusals.iter().map(|refusal| {
        document! {
            reason: ReasonCode::new(refusal.reason).name(),
            mqrc: refusal.reason,
            count: refusal.count,
            example: id_text(&refusal.message_id),
            target: given(&refusal.target),
        }
    });
    let moved =
        members.map(|all| BTreeMap::from_iter(all.iter().map(|(name, it)| (name, it.moved))));
    document! {
        requested: last.matched,
        moved: last.moved,
        failed: refused_count(last),
        skipped: last.skipped,
        examined: last.examined,
        dry_run,
        refused: Vec::from_iter(refused),
        operation: given(&last.operation),
        targets: BTreeMap::from_iter(last.targets.iter().map(|it| (&it.queue, it.count))),
        #[serde(flatten)]
        members: moved.map(|members| document! { members }),
    }
}

/// Says what became of the messages, and why no more if the move broke off: what it had done stays done.
fn finish(
    invocation: &mut Invocation,
    connected: &Connected,
    last: &MoveMessagesResponse,
    members: Option<&Members>,
    verb: &str,
    dry_run: bool,
    broken: Option<ClientError>,
) -> Result<(), Failure> {
    let done = format!("{}{verb}d", if dry_run { "would be " } else { "" });
    let document = document(last, members, dry_run);
    let undo = given(&last.operation).map(|operation| {
        let cluster = if members.is_some() { " --cluster" } else { "" };
        format!(
            "To undo: ferrymq dlq undo {operation}{}{cluster}",
            queue_manager_option(connected)
        )
    });
    if let Some(error) = broken {
        let cause = Failure::from(error);
        if last.moved == 0 || dry_run {
            return Err(cause);
        }
        if !invocation.output.is_text() {
            invocation.output.document(&document)?;
        } else if let Some(undo) = &undo {
            invocation.output.line(undo)?;
        }
        // The page that was under way may have been moved as well.
        return Err(cause.after(format!("at least {} {done}", plural(last.moved, "message"))));
    }
    let output = &mut invocation.output;
    if output.is_text() {
        output.line(&summary(last, verb, dry_run))?;
        for (member, it) in members.into_iter().flatten() {
            output.line(&format!("  {member}: {} of {}", it.moved, it.matched))?;
        }
        for refused in &last.refusals {
            let why = explain_refusal(refused.reason, &refused.target);
            let (count, first) = (refused.count, id_text(&refused.message_id));
            output.line(&format!("{count} refused with {why} (first: {first})"))?;
        }
        if let Some(undo) = &undo {
            output.line(undo)?;
        }
    } else {
        output.document(&document)?;
    }
    if last.matched == 0 {
        return Err(no_match_at(&place(connected, members)));
    }
    if refused_count(last) > 0 {
        let done = format!(
            "{} of {} {done}",
            last.moved,
            plural(last.matched, "message")
        );
        return Err(Failure::Partly { done, cause: None });
    }
    Ok(())
}

fn not_confirmed() -> Failure {
    Failure::Usage(
        "removing messages needs confirmation: pass --yes, or type the queue name at the prompt"
            .to_owned(),
    )
}
