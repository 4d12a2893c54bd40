//! The message log: what left a queue by another way than a committed get (invariant V2), and the traffic of queues with `MSGLOG(YES)`.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_types::{
    AccountEntry, AccountReason, Change, CorrelationId, MessageId, Persistence, Position,
    QueueName, Timestamp,
};

use super::Journal;
use crate::api::{Event, LogCategory, LogExtent, REMOVED_QUEUE, Reply, Step};
use crate::catalog::Catalog;
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::work::{BTreeMap, BTreeSet, VecDeque, counted};

#[derive(Debug)]
struct Accounted {
    entry: Arc<AccountEntry>,
    position: Position,
    written: bool,
}

/// The detail of the entry of an imported message.
pub(crate) const IMPORTED: &str = "imported";

/// The detail of the entry of a dead letter that a retry has published.
pub(crate) const PUBLISHED: &str = "published";

/// The category that has a limit of its own, so that it cannot evict the entries that an undo needs.
const TRAFFIC: &str = "traffic";

/// The most bytes that an entry keeps of a cause.
const CAUSE_BYTES_MAX: usize = 200;

/// A full log drops the oldest entry of its largest category, so a flood of one kind cannot evict the others.
fn category(entry: &AccountEntry) -> &'static str {
    use AccountReason as R;
    match entry.reason {
        _ if entry.operation.is_some() => "operations",
        R::Expired | R::Lapsed => "expiry",
        R::Cleared => "clearing",
        R::Put | R::Got | R::Failed => TRAFFIC,
        R::Moved | R::Restored => "operations",
        R::DeadLettered(_)
        | R::BackedOut
        | R::Discarded(_)
        | R::Retried
        | R::Waiting
        | R::Quarantined
        | R::Forwarded
        | R::Rejected
        | R::Faulted
        | R::Removed
        | R::Held(_) => "failures",
    }
}

/// Entries by number. Those of non-persistent messages are in memory only, unless they concern dead letters.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// The numbers of each category, in ascending order.
    categories: BTreeMap<&'static str, VecDeque<u64>>,
    entries: BTreeMap<u64, Accounted>,
    /// The entries of [`TRAFFIC`], in ascending order. They are in neither of the above.
    traffic: VecDeque<Accounted>,
    /// The numbers of the entries of imports, by message.
    imports: BTreeSet<(MessageId, u64)>,
    last: u64,
    /// The last number that recovery has found. An earlier run may have used higher ones for entries that it did not store.
    recovered: u64,
    /// Whether rows may have the fields and reasons of store revision 2.
    has_revision_2: bool,
    /// Rows to delete with the next write set.
    forgotten: Vec<u64>,
}

/// An entry to be made.
#[derive(Debug)]
pub(crate) struct Note {
    pub(crate) message_id: MessageId,
    pub(crate) from: QueueName,
    pub(crate) to: Option<String>,
    pub(crate) reason: AccountReason,
    pub(crate) who: String,
    /// 0 if nothing is known of a cause.
    pub(crate) cause_hash: u64,
    /// Whether it must survive a restart: the message would.
    pub(crate) durable: bool,
    pub(crate) detail: Detail,
}

/// What only some entries have.
#[derive(Debug, Default)]
pub(crate) struct Detail {
    pub(crate) operation: Option<u64>,
    pub(crate) text: String,
    /// The label of the subscription whose queue the entry names; empty if it is unknown, and must not be looked up here.
    pub(crate) subscription: Option<String>,
    /// The message was taken off a queue for good: a term of the conservation check.
    pub(crate) is_removal: bool,
    pub(crate) cause: String,
    pub(crate) correlation_id: CorrelationId,
}

impl Detail {
    /// The subscription comes last. Texts by which entries are recognised stay as they are.
    fn into_text(self) -> String {
        match (self.text.as_str(), self.subscription.unwrap_or_default()) {
            ("", label) => label,
            (text, label) if label.is_empty() || [IMPORTED, PUBLISHED].contains(&text) => {
                text.to_owned()
            }
            (text, label) => format!("{text}; {label}"),
        }
    }

    pub(crate) fn text(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            ..Self::default()
        }
    }

    /// Adds the first line of a cause.
    pub(crate) fn caused_by(mut self, cause: &str) -> Self {
        let line = cause.trim_start().lines().next().unwrap_or_default();
        let (start, _) = line.split_at(line.floor_char_boundary(CAUSE_BYTES_MAX));
        start.clone_into(&mut self.cause);
        self
    }

    pub(crate) fn removal(operation: Option<u64>) -> Self {
        Self {
            operation,
            is_removal: true,
            ..Self::default()
        }
    }

    /// After a crash, this is the only trace of why a non-persistent dead letter is gone.
    pub(crate) fn of_dead_letter(persistence: Persistence) -> Self {
        match persistence {
            Persistence::Persistent => Self::default(),
            Persistence::NonPersistent => Self::text("non-persistent: does not survive a restart"),
        }
    }
}

impl Account {
    fn keep(&mut self, accounted: Accounted) {
        let number = accounted.entry.number;
        if accounted.entry.reason.is_traffic() {
            let is_earlier = |other: &Accounted| other.entry.number < number;
            if self.traffic.back().is_none_or(is_earlier) {
                return self.traffic.push_back(accounted);
            }
            let at = self.traffic.partition_point(is_earlier);
            return self.traffic.insert(at, accounted);
        }
        let numbers = self
            .categories
            .entry(category(&accounted.entry))
            .or_default();
        let at = numbers.partition_point(|other| *other < number);
        numbers.insert(at, number);
        if accounted.entry.detail == IMPORTED {
            self.imports.insert((accounted.entry.message_id, number));
        }
        self.entries.insert(number, accounted);
    }

    fn evict_beyond(&mut self, capacity: usize) {
        while self.traffic.len() > capacity
            && let Some(old) = self.traffic.pop_front()
        {
            self.forgotten
                .extend(old.written.then_some(old.entry.number));
        }
        while self.entries.len() > capacity {
            let largest = self
                .categories
                .values_mut()
                .max_by_key(|numbers| numbers.len());
            let Some(number) = largest.and_then(VecDeque::pop_front) else {
                return;
            };
            let Some(old) = self.entries.remove(&number) else {
                continue;
            };
            self.imports.remove(&(old.entry.message_id, number));
            if old.written {
                self.forgotten.push(number);
            }
        }
    }

    pub(super) fn categories(&self) -> Vec<LogCategory> {
        let described = self.categories.iter().filter_map(|(name, numbers)| {
            let oldest = self.entries.get(numbers.front()?)?.entry.time;
            Some(LogCategory {
                name,
                entries: numbers.len(),
                oldest,
            })
        });
        described.collect()
    }

    /// The queues to which an operation moved messages.
    fn targets_of(&self, operation: u64) -> BTreeSet<&str> {
        let entries = self.entries.values().map(|accounted| &accounted.entry);
        entries
            .filter(|entry| entry.operation == Some(operation))
            .filter_map(|entry| entry.to.as_deref())
            .collect()
    }

    /// The stored entries of an operation that follow the number `after`.
    pub(super) fn stored_of(
        &self,
        operation: u64,
        after: u64,
    ) -> impl Iterator<Item = &AccountEntry> {
        let later = self.entries.range(after.saturating_add(1)..);
        later
            .filter(move |(_, it)| it.written && it.entry.operation == Some(operation))
            .map(|(_, it)| &*it.entry)
    }

    pub(super) fn take_forgotten(&mut self, changes: &mut Vec<Change>) {
        let some = self.forgotten.len().min(CHANGES_PER_WRITE_SET);
        changes.extend(
            self.forgotten
                .drain(..some)
                .map(|number| Change::DeleteAccount { number }),
        );
    }
}

/// Entries that have numbers and wait for their write set.
type Numbered = Vec<(Arc<AccountEntry>, bool)>;

impl Journal {
    /// Numbers the entries and adds the changes of durable ones.
    pub(crate) fn account_entries(
        &mut self,
        now: Timestamp,
        notes: Vec<Note>,
        changes: &mut Vec<Change>,
    ) -> Numbered {
        let mut numbered = Vec::with_capacity(notes.len());
        for mut note in notes {
            if !note.reason.is_traffic() {
                self.ledger.log(note.reason, note.detail.is_removal);
            }
            if !self.account.has_revision_2 {
                note.detail.cause.clear();
            }
            self.account.last = self.account.last.saturating_add(1);
            let entry = Arc::new(AccountEntry {
                number: self.account.last,
                message_id: note.message_id,
                from: note.from,
                to: note.to,
                reason: note.reason,
                who: note.who,
                cause_hash: note.cause_hash,
                time: now,
                operation: note.detail.operation,
                cause: std::mem::take(&mut note.detail.cause),
                correlation_id: note.detail.correlation_id,
                detail: note.detail.into_text(),
            });
            if note.durable {
                changes.push(Change::SetAccount(Arc::clone(&entry)));
            }
            numbered.push((entry, note.durable));
        }
        numbered
    }

    /// Keeps the entries and tells of them.
    pub(crate) fn account_written(
        &mut self,
        step: &mut Step<'_>,
        entries: Numbered,
        position: Position,
    ) {
        for (entry, written) in entries {
            if !entry.reason.is_traffic() {
                step.report(position, Event::Accounted(Arc::clone(&entry)));
            }
            self.account.keep(Accounted {
                entry,
                position,
                written,
            });
        }
        self.account.evict_beyond(self.limits.account_entries_max);
    }

    /// Writes the changes together with the entries, if there is anything to write; else returns zero.
    pub(crate) fn write_logged(
        &mut self,
        step: &mut Step<'_>,
        mut changes: Vec<Change>,
        notes: Vec<Note>,
    ) -> Position {
        if notes.is_empty() {
            return self.write_any(step, changes);
        }
        let entries = self.account_entries(step.now, notes, &mut changes);
        let position = self.write_any(step, changes);
        self.account_written(step, entries, position);
        position
    }

    pub(crate) fn account_page(
        &self,
        after: u64,
        since: Timestamp,
        limit: u32,
    ) -> (Position, Reply) {
        let (log, limit) = (&self.account, limit as usize);
        let is_recent = |it: &&Accounted| it.entry.time >= since;
        let later = log.entries.range((Excluded(after), Unbounded));
        let mut page = Vec::from_iter(later.map(|(_, it)| it).filter(is_recent).take(limit));
        let first = log.traffic.partition_point(|it| it.entry.number <= after);
        let traffic = counted(log.traffic.range(first..));
        page.extend(traffic.filter(is_recent).take(limit));
        page.sort_by_key(|it| it.entry.number);
        page.truncate(limit);
        let position = page.iter().map(|it| it.position).max();
        let entries = page.into_iter().map(|it| Arc::clone(&it.entry));
        (
            position.unwrap_or(Position::ZERO),
            Reply::Account(entries.collect()),
        )
    }

    pub(crate) fn log_extent(&self) -> LogExtent {
        let (log, categories) = (&self.account, self.account.categories());
        // Only the largest categories lose entries, and they take turns.
        let largest = categories.iter().map(|it| it.entries).max().unwrap_or(0);
        let is_full = log.entries.len() >= self.limits.account_entries_max;
        let is_cut = |it: &&LogCategory| is_full && it.entries.saturating_add(1) >= largest;
        LogExtent {
            last: log.last,
            recovered: log.recovered,
            complete_since: categories.iter().filter(is_cut).map(|it| it.oldest).max(),
            traffic_since: log
                .traffic
                .front()
                .filter(|_| log.traffic.len() >= self.limits.account_entries_max)
                .map(|it| it.entry.time),
        }
    }

    /// Lets entries have causes, and queues log their traffic.
    pub(crate) const fn enable_revision_2(&mut self) {
        self.account.has_revision_2 = true;
    }

    pub(crate) const fn may_log_traffic(&self) -> bool {
        self.account.has_revision_2
    }

    pub(crate) fn undo_sources(&self, catalog: &Catalog, operation: Option<u64>) -> Vec<QueueName> {
        let mut names = operation
            .map(|id| self.account.targets_of(id))
            .unwrap_or_default();
        names.insert(REMOVED_QUEUE);
        let names = names
            .into_iter()
            .filter_map(|name| QueueName::new(name).ok());
        names.filter(|name| catalog.local(name).is_ok()).collect()
    }

    /// Whether a message with this id was imported after `time`.
    pub(crate) fn is_imported_after(&self, id: MessageId, time: Timestamp) -> bool {
        let mut imports = self.account.imports.range((id, 0)..=(id, u64::MAX));
        let last = (imports.next_back()).and_then(|(_, number)| self.account.entries.get(number));
        last.is_some_and(|import| import.entry.time > time)
    }

    /// The number of the last stored entry, and its write set.
    pub(crate) fn last_stored_entry(&self) -> (u64, Position) {
        let last = self.account.entries.values().rev().find(|it| it.written);
        last.map_or((0, Position::ZERO), |it| (it.entry.number, it.position))
    }

    pub(crate) fn recover_account(&mut self, entry: AccountEntry) {
        self.account.last = self.account.last.max(entry.number);
        self.account.recovered = self.account.last;
        self.account.keep(Accounted {
            entry: Arc::new(entry),
            position: Position::ZERO,
            written: true,
        });
    }
}

/// A queue name for an account entry, from text that nobody checked: what no name may have becomes `_`.
#[must_use]
pub fn account_name(queue: &str) -> QueueName {
    if let Ok(name) = QueueName::new(queue) {
        return name.reduced();
    }
    let clean: String = queue
        .trim_end_matches(' ')
        .chars()
        .map(|c| {
            let fine = c.is_ascii_alphanumeric() || matches!(c, '.' | '/' | '_' | '%');
            if fine { c } else { '_' }
        })
        .take(QueueName::LENGTH_MAX)
        .collect();
    let text = if clean.is_empty() { "_" } else { &clean };
    QueueName::new(text).expect("1 to 48 characters, all allowed")
}
