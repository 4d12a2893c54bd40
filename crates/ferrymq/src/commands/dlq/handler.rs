//! `ferrymq dlq run`: dead messages by a rules table of IBM MQ's dead-letter queue handler.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::admin_wire::{
    BrowseMessagesRequest, MoveExpiry, MoveFilter, MoveMessagesRequest, MoveMessagesResponse,
    ToForward, ToNowhere, ToOrigin, move_messages_request::To,
};
use ferrymq_client::wire::Death;
use ferrymq_conversion::text_file::Syntax;
use ferrymq_deadletter::{HandlerAction, HandlerTable, Subject, TABLE_LENGTH_MAX, Target, Wait};
use ferrymq_operations::{Message, Operations as _, origin_text};
use ferrymq_types::{
    ApplicationType, MessageDescriptor, MessageId, MessageType, Persistence, QueueName, ReasonCode,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::cli::HandlerArgs;
use crate::commands::sugar::value;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};
use crate::layout::{document, given};
use crate::output::plural;

/// How often it looks whether messages have come.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Messages of which it remembers how far it is with them, those that left included: one that comes back has the next rule.
const REMEMBERED_MAX: usize = 100_000;

/// Messages that are handled together. Those with the same action and target take one call.
const PAGE: usize = 256;

pub(super) async fn run(invocation: &mut Invocation, args: &HandlerArgs) -> Result<(), Failure> {
    let table = read(args).await?;
    // Only -m overrides INPUTQM: a context or an environment variable is just a default.
    if invocation.options.queue_manager.is_none() {
        invocation.options.queue_manager = table.input_queue_manager.clone().map(Into::into);
    }
    let connected = super::connect(invocation).await?;

    let queue = match args.queue.as_ref().or(table.input_queue.as_ref()) {
        Some(queue) => queue.to_string(),
        None => dead_letter_queue(&connected).await?,
    };
    let mut handler = Handler {
        connected,
        queue,
        undo_s: args.undo.seconds(),
        known: BTreeMap::new(),
        handled: 0,
        dry_run: args.dry_run,
        reserved: HashMap::new(),
    };
    let mut worked = Instant::now();
    loop {
        let seen = handler.state().await?;
        let pass = handler.pass(invocation, &table).await?;
        if pass.did_something {
            worked = Instant::now();
        }
        if args.dry_run {
            if pass.next_attempt.is_some() {
                continue;
            }
            invocation.output.remark(&format!(
                "dry run: {} would be handled",
                plural(handler.handled, "message")
            ));
            return Ok(());
        }
        if let Some(due) = pass.next_attempt {
            handler
                .wait(&seen, due.saturating_duration_since(Instant::now()))
                .await?;
            continue;
        }
        let patience = match table.wait {
            Wait::Never => Duration::ZERO,
            Wait::For(time) => time.saturating_sub(worked.elapsed()),
            Wait::Always => Duration::MAX,
        };
        if !handler.wait(&seen, patience).await? {
            let said = format!("{} handled", plural(handler.handled, "message"));
            invocation.output.remark(&said);
            return Ok(());
        }
    }
}

async fn read(args: &HandlerArgs) -> Result<HandlerTable, Failure> {
    let name = args.file.display();
    let text = super::read_text(&args.file, Syntax::Script, TABLE_LENGTH_MAX as u64).await?;
    HandlerTable::read(&text).map_err(|error| Failure::Usage(format!("{name}, {error}")))
}

/// `DEADQ`.
async fn dead_letter_queue(connected: &Connected) -> Result<String, Failure> {
    let (admin, queue_manager) = (connected.admin(), connected.queue_manager());
    let answer = admin.run_mqsc(&queue_manager, "DISPLAY QMGR DEADQ").await?;
    let name = answer.objects.first().map(|qmgr| value(qmgr, "DEADQ"));
    name.filter(|name| !name.is_empty()).ok_or_else(|| {
        Failure::Usage(
            "the queue manager has no dead-letter queue; name the source queue or set DEADQ"
                .to_owned(),
        )
    })
}

struct Handler {
    connected: Connected,
    queue: String,
    undo_s: u32,
    known: BTreeMap<Identity, Attempts>,
    handled: u64,
    dry_run: bool,
    /// The places on target queues that a dry run has used up.
    reserved: HashMap<u64, u64>,
}

/// What a rule does with a message next.
struct Attempt {
    dead: Dead,
    /// The rule, and how often it was tried before.
    number: usize,
    tried: u32,
    action: &'static str,
    /// `None` once it was tried, or if the message does not say where.
    to: Option<To>,
    /// The id of the operation, or why the message stays.
    result: Result<String, ReasonCode>,
}

/// Recognises a message that comes back. Copies of a publication and reports can share a message id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    id: MessageId,
    origin: String,
    body_hash: u64,
    /// Counts otherwise identical messages on the queue.
    copy: u32,
}

/// How far the rules have got with a message.
#[derive(Debug, Clone, Copy, Default)]
struct Attempts {
    /// The first rule that may still apply, and how often it was tried.
    rule: usize,
    tried: u32,
    /// The earliest time for the next attempt.
    due: Option<Instant>,
}

/// What one look at the queue came to.
#[derive(Debug, Default)]
struct Pass {
    did_something: bool,
    /// When the first waiting message is due.
    next_attempt: Option<Instant>,
}

impl Pass {
    fn try_again_at(&mut self, due: Instant) {
        self.next_attempt = Some(self.next_attempt.map_or(due, |other| other.min(due)));
    }
}

/// A dead letter. Its origin and reason are those of its header, if it has one.
struct Dead {
    identity: Identity,
    death: Death,
    message: Message,
    /// The fields that rules can match.
    descriptor: MessageDescriptor,
}

impl Dead {
    /// `None` if nothing says that it is dead.
    fn new(message: Message) -> Option<Self> {
        let mut death = message.death.clone()?;
        if let Some(header) = &message.header {
            death.queue.clone_from(&header.destination_queue);
            death
                .queue_manager
                .clone_from(&header.destination_queue_manager);
            death.reason = header.reason.get();
        }
        let d = message.descriptor.clone();
        let identity = Identity {
            id: MessageId::from_slice(&d.message_id)?,
            origin: death.queue.clone(),
            body_hash: xxh3_64(&message.body),
            copy: 0,
        };
        let descriptor = MessageDescriptor {
            persistence: if message.is_persistent() {
                Persistence::Persistent
            } else {
                Persistence::NonPersistent
            },
            feedback: d.feedback,
            message_type: MessageType::new(d.message_type).unwrap_or_default(),
            put_application_type: ApplicationType::new(d.put_application_type),
            put_application_name: d.put_application_name,
            application_identity_data: d.application_identity_data,
            reply_to_queue: d.reply_to_queue,
            reply_to_queue_manager: d.reply_to_queue_manager,
            user_identifier: d.user_identifier,
            ..MessageDescriptor::default()
        };
        Some(Self {
            identity,
            death,
            message,
            descriptor,
        })
    }

    fn subject(&self) -> Subject<'_> {
        Subject {
            operation: "",
            origin_queue: &self.death.queue,
            origin_queue_manager: &self.death.queue_manager,
            reason: self.death.reason,
            cause: &self.death.cause,
            format: self.message.format(),
            descriptor: &self.descriptor,
        }
    }
}

impl Handler {
    /// What changes when messages come or go.
    async fn state(&self) -> Result<Vec<(u64, u64)>, Failure> {
        let groups = super::all_groups(&self.connected).await?;
        let here = groups
            .iter()
            .filter(|group| QueueName::are_same(&group.queue, &self.queue));
        Ok(here.map(|group| (group.count, group.newest_ms)).collect())
    }

    /// Waits until messages have come or gone, or for so long; says whether there is something to look at.
    async fn wait(&self, seen: &[(u64, u64)], patience: Duration) -> Result<bool, Failure> {
        let began = Instant::now();
        loop {
            let left = patience.saturating_sub(began.elapsed());
            if self.state().await? != seen {
                return Ok(true);
            }
            if left.is_zero() {
                return Ok(false);
            }
            tokio::time::sleep(left.min(LOOK_INTERVAL)).await;
        }
    }

    async fn pass(
        &mut self,
        invocation: &mut Invocation,
        table: &HandlerTable,
    ) -> Result<Pass, Failure> {
        let request = BrowseMessagesRequest {
            queue_manager: self.connected.queue_manager(),
            queue: self.queue.clone(),
            filter: Some(MoveFilter::default()),
            ..BrowseMessagesRequest::default()
        };
        let mut found = self.connected.admin().stream(request).await?;
        let mut pass = Pass::default();
        let mut copies: BTreeMap<Identity, u32> = BTreeMap::new();
        // One time for the whole pass, or a later message could become due and overtake one that was not yet.
        let (mut page, now) = (Vec::new(), Instant::now());
        while let Some(answer) = found.next().await? {
            let Some(found) = answer.found else { continue };
            let Some(mut dead) = Dead::new(Message::stored(found)) else {
                continue;
            };
            let seen = copies.entry(dead.identity.clone()).or_default();
            dead.identity.copy = std::mem::replace(seen, seen.saturating_add(1));
            page.extend(self.next_attempt(table, dead, now, &mut pass));
            if page.len() == PAGE {
                let page = std::mem::take(&mut page);
                self.handle(invocation, table, page, &mut pass).await?;
            }
        }
        self.handle(invocation, table, page, &mut pass).await?;
        Ok(pass)
    }

    /// What the next rule for a message says, if that is due.
    fn next_attempt(
        &self,
        table: &HandlerTable,
        mut dead: Dead,
        now: Instant,
        pass: &mut Pass,
    ) -> Option<Attempt> {
        let known = self.known.get(&dead.identity).copied().unwrap_or_default();
        let (number, rule) = table.rule_for(&dead.subject(), known.rule)?;
        let (action, to) = self.order(&rule.action, &dead)?;
        // New messages wake the handler, but must not use up the attempts of others.
        if let Some(due) = known.due.filter(|due| *due > now) {
            pass.try_again_at(due);
            return None;
        }
        (dead.message.data, dead.message.body) = (Bytes::new(), Bytes::new());
        Some(Attempt {
            dead,
            number,
            tried: if number == known.rule { known.tried } else { 0 },
            action,
            to,
            result: Err(ReasonCode::UNKNOWN_OBJECT_NAME),
        })
    }

    /// Makes the attempts, and reports them in their order. A failed call ends the command after those that were made are reported.
    async fn handle(
        &mut self,
        invocation: &mut Invocation,
        table: &HandlerTable,
        mut page: Vec<Attempt>,
        pass: &mut Pass,
    ) -> Result<(), Failure> {
        let mut acted = Ok(());
        while acted.is_ok()
            && let Some(to) = page.iter().find_map(|it| it.to.clone())
        {
            let alike = Vec::from_iter(page.iter_mut().filter(|it| it.to.as_ref() == Some(&to)));
            acted = self.act(alike, to).await;
        }
        // One time for the page, so that its next attempts take one call too.
        let wait = if self.dry_run {
            Duration::ZERO
        } else {
            table.retry_interval
        };
        let due = Instant::now() + wait;
        for attempt in page.iter().filter(|it| it.to.is_none()) {
            self.report(invocation, table, (attempt, due), pass)?;
        }
        invocation.output.flush()?;
        acted
    }

    /// Remembers and prints the result of an attempt.
    fn report(
        &mut self,
        invocation: &mut Invocation,
        table: &HandlerTable,
        (attempt, due): (&Attempt, Instant),
        pass: &mut Pass,
    ) -> Result<(), Failure> {
        let (dead, number, action) = (&attempt.dead, attempt.number, attempt.action);
        let (rule, refused) = (&table.rules[number], attempt.result.as_ref().err().copied());
        let tried = attempt.tried.saturating_add(1);
        let next = if refused.is_none() && (self.dry_run || rule.action == HandlerAction::Discard) {
            // A discarded message comes back only by an operator's undo, which no rule may reverse.
            Attempts {
                rule: table.rules.len(),
                ..Attempts::default()
            }
        } else if self.dry_run || tried >= rule.attempts {
            Attempts {
                rule: number.saturating_add(1),
                tried: 0,
                due: refused.map(|_| due),
            }
        } else {
            Attempts {
                rule: number,
                tried,
                due: Some(due),
            }
        };
        if self.known.len() >= REMEMBERED_MAX && !self.dry_run {
            self.known.pop_first();
        }
        self.known.insert(dead.identity.clone(), next);
        pass.did_something = true;
        if refused.is_some() {
            pass.try_again_at(due);
        }
        self.handled = self.handled.saturating_add(u64::from(refused.is_none()));
        invocation.done = Some(format!("{} handled", plural(self.handled, "message")));
        let (id, line, output) = (dead.identity.id, rule.line, &mut invocation.output);
        if !output.is_text() {
            return output.record(&document! {
                message_id: id.to_string(),
                origin_queue: &dead.death.queue,
                origin_qmgr: &dead.death.queue_manager,
                origin_topic: dead.message.facts.topic(),
                origin_subscription: dead.message.facts.subscription(),
                mqrc: dead.death.reason,
                rule: line,
                action,
                done: refused.is_none(),
                refused: refused.map_or(0, ReasonCode::get),
                dry_run: self.dry_run,
                operation: attempt.result.as_deref().ok().and_then(given),
            });
        }
        let said = match refused {
            None if self.dry_run => format!("would {action}"),
            None => action.to_owned(),
            Some(reason) => format!("{action} is refused: {reason}"),
        };
        let (topic, subscription) = (
            dead.message.facts.topic(),
            dead.message.facts.subscription(),
        );
        let queue = origin_text(&dead.death.queue, topic.as_deref(), subscription.as_deref());
        let queue = queue.replace(char::is_control, "?");
        output.line(&format!("{id}\t{queue}\tline {line}\t{said}"))
    }

    /// What an action means for a message: `None`, it stays; its way is `None` if the message does not say where.
    fn order(&self, action: &HandlerAction, dead: &Dead) -> Option<(&'static str, Option<To>)> {
        let undo_s = self.undo_s;
        Some(match action {
            HandlerAction::Ignore => return None,
            HandlerAction::Discard => ("DISCARD", Some(To::Nowhere(ToNowhere { undo_s }))),
            HandlerAction::Retry => ("RETRY", Some(To::Origin(ToOrigin {}))),
            HandlerAction::Forward {
                queue,
                queue_manager,
                header,
            } => {
                let d = &dead.descriptor;
                let name = |target: &Target, destination: &str, reply: &str| match target {
                    Target::Named(name) => name.clone(),
                    Target::Destination => destination.to_owned(),
                    Target::Reply => reply.to_owned(),
                };
                let queue = name(queue, &dead.death.queue, &d.reply_to_queue);
                let queue_manager = queue_manager.as_ref().map(|target| {
                    name(target, &dead.death.queue_manager, &d.reply_to_queue_manager)
                });
                let to = ToForward {
                    queue,
                    queue_manager: queue_manager.unwrap_or_default(),
                    keep_header: *header,
                };
                ("FWD", (!to.queue.is_empty()).then_some(To::Forward(to)))
            }
        })
    }

    /// Moves messages to one target, and gives each attempt its result.
    async fn act(&mut self, attempts: Vec<&mut Attempt>, to: To) -> Result<(), Failure> {
        let request = MoveMessagesRequest {
            queue_manager: self.connected.queue_manager(),
            queue: self.queue.clone(),
            to: Some(to),
            filter: Some(MoveFilter {
                positions: attempts.iter().map(|it| it.dead.message.position).collect(),
                ..MoveFilter::default()
            }),
            limit: None,
            rate: None,
            dry_run: self.dry_run,
            reserved: self.reserved.clone(),
            all_queues: false,
            expiry: MoveExpiry::Remaining.into(),
            keep_cycles: true,
        };
        let mut answers = self.connected.admin().stream(request).await?;
        let mut last = MoveMessagesResponse::default();
        while let Some(answer) = answers.next().await? {
            last = answer;
        }
        // An answer that a failover has lost is known only by its count.
        let all_moved = last.moved == attempts.len() as u64;
        for attempt in attempts {
            attempt.to = None;
            attempt.result = match last.results.get(&attempt.dead.message.position) {
                Some(0) => Ok(last.operation.clone()),
                Some(reason) => Err(ReasonCode::new(*reason)),
                None if all_moved => Ok(last.operation.clone()),
                None => Err(ReasonCode::NO_MSG_AVAILABLE),
            };
        }
        self.reserved = last.reserved;
        Ok(())
    }
}
