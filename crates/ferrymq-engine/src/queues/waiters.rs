//! Who waits on a queue, in order of arrival, found by what they want.

use ferrymq_types::{Message, UnitOfWorkId};

use super::criteria::{Reach, Wanted};
use super::selector_index::{Equality, SelectorIndex};
use crate::api::RequestId;
use crate::entry::{Entry, hash_id};
use crate::limits::SELECTION_FEW_WALKS;
use crate::work::{BTreeSet, Rest};

/// What a waiting get or browse is filed under.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Filed {
    Any,
    /// It is found through the index of selectors.
    Selected,
    MessageId(u32),
    CorrelationId(u32),
    Group(u32),
    /// Number 1 of a group, or in none.
    First,
    /// In a complete group, or in none.
    Complete,
}

/// A place among the waiters of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WaiterKey((Filed, u64, RequestId));

fn file(wanted: &Wanted, equality: Option<&Equality>) -> Filed {
    match (wanted.message_id, wanted.correlation) {
        (Some(hash), _) => Filed::MessageId(hash),
        (None, Some(hash)) => Filed::CorrelationId(hash),
        (None, None) => match (wanted.ids.group_id, wanted.ids.message_sequence_number) {
            (Some(group), _) => Filed::Group(hash_id(group.as_bytes())),
            _ if wanted.complete => Filed::Complete,
            _ if equality.is_some() => Filed::Selected,
            (None, Some(1)) => Filed::First,
            (None, _) => Filed::Any,
        },
    }
}

/// The waiting gets, or the waiting browses, of one queue. A put finds those that want its message without looking at the others.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    filed: BTreeSet<(Filed, u64, RequestId)>,
    selected: SelectorIndex<(u64, RequestId)>,
    /// The same by their units of work. A consumer must see a message that its key reserves for it, if only to decline it.
    selected_by_unit: BTreeSet<(UnitOfWorkId, u64, RequestId)>,
    /// How many want something of the group.
    of_groups: usize,
    /// How many have [`Reach::ById`].
    by_id: usize,
}

impl Filed {
    const fn is_of_group(self) -> bool {
        match self {
            Self::Any | Self::Selected | Self::MessageId(_) | Self::CorrelationId(_) => false,
            Self::Group(_) | Self::First | Self::Complete => true,
        }
    }
}

impl Waiters {
    pub(crate) fn insert(
        &mut self,
        wanted: &Wanted,
        equality: Option<&Equality>,
        arrival: u64,
        id: RequestId,
    ) {
        let filed = file(wanted, equality);
        if filed == Filed::Selected {
            self.selected.insert(equality, (arrival, id));
            if let Reach::Get(Some(unit)) | Reach::ById(Some(unit)) = wanted.reach {
                self.selected_by_unit.insert((unit, arrival, id));
            }
        }
        let new = self.filed.insert((filed, arrival, id));
        if new && matches!(wanted.reach, Reach::ById(_)) {
            self.by_id = self.by_id.saturating_add(1);
        }
        self.of_groups = self
            .of_groups
            .saturating_add(usize::from(new && filed.is_of_group()));
    }

    pub(crate) fn remove(
        &mut self,
        wanted: &Wanted,
        equality: Option<&Equality>,
        arrival: u64,
        id: RequestId,
    ) {
        let filed = file(wanted, equality);
        if filed == Filed::Selected {
            self.selected.remove(equality, (arrival, id));
            if let Reach::Get(Some(unit)) | Reach::ById(Some(unit)) = wanted.reach {
                self.selected_by_unit.remove(&(unit, arrival, id));
            }
        }
        let was = self.filed.remove(&(filed, arrival, id));
        if was && matches!(wanted.reach, Reach::ById(_)) {
            self.by_id = self.by_id.saturating_sub(1);
        }
        self.of_groups = self
            .of_groups
            .saturating_sub(usize::from(was && filed.is_of_group()));
    }

    /// All of them, in the order of their arrival.
    pub(crate) fn in_order(&self) -> Vec<RequestId> {
        let mut all: Vec<(u64, RequestId)> = self
            .filed
            .iter()
            .map(|(_, arrival, id)| (*arrival, *id))
            .collect();
        all.sort_unstable();
        all.into_iter().map(|(_, id)| id).collect()
    }

    pub(crate) fn range(
        &self,
        (from, to): Rest<WaiterKey>,
    ) -> impl Iterator<Item = (WaiterKey, RequestId)> {
        let filed = self.filed.range((from.map(|it| it.0), to.map(|it| it.0)));
        filed.map(|key| (WaiterKey(*key), key.2))
    }

    pub(super) const fn has_gets_by_id(&self) -> bool {
        self.by_id > 0
    }

    pub(crate) fn len(&self) -> usize {
        self.filed.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.filed.is_empty()
    }

    /// Whether many of them would each read the row of a new message that is not in memory.
    pub(super) fn need_properties(&self) -> bool {
        self.len() > SELECTION_FEW_WALKS && self.selected.uses_properties()
    }

    pub(super) fn has_selected(&self) -> bool {
        !self.selected.is_empty()
    }

    /// As [`Self::next`], of those with an indexed selector.
    pub(super) fn next_selected(
        &self,
        entry: &Entry,
        message: Option<&Message>,
        reserved_for: Option<UnitOfWorkId>,
        after: Option<u64>,
    ) -> Option<(u64, RequestId)> {
        let from = after.map_or(Some(0), |arrival| arrival.checked_add(1))?;
        let holder = reserved_for.and_then(|unit| {
            let &(of, arrival, id) = self
                .selected_by_unit
                .range((unit, from, RequestId(0))..)
                .next()?;
            (of == unit).then_some((arrival, id))
        });
        let lists = self
            .selected
            .candidates(entry, message, (from, RequestId(0)));
        lists.filter_map(|mut list| list.next()).chain(holder).min()
    }

    /// The first without an indexed selector that arrived after `after` and may want the message. `complete`: its group is, or it is in none.
    pub(crate) fn next(
        &self,
        entry: &Entry,
        complete: bool,
        after: Option<u64>,
    ) -> Option<(u64, RequestId)> {
        let from = match after {
            Some(arrival) => arrival.checked_add(1)?,
            None => 0,
        };
        let first = |filed: Filed| {
            self.filed
                .range((filed, from, RequestId(0))..=(filed, u64::MAX, RequestId(u64::MAX)))
                .next()
                .map(|(_, arrival, id)| (*arrival, *id))
        };
        let by_message = [
            Some(Filed::Any),
            Some(Filed::MessageId(hash_id(entry.message_id.as_bytes()))),
            (entry.correlation != 0).then_some(Filed::CorrelationId(entry.correlation)),
        ];
        let by_message = by_message.into_iter().flatten().filter_map(first).min();
        if self.of_groups == 0 {
            return by_message;
        }
        let group = entry.group;
        let by_group = [
            group.map(|member| Filed::Group(hash_id(member.group.as_bytes()))),
            group
                .is_none_or(|member| member.number == 1)
                .then_some(Filed::First),
            complete.then_some(Filed::Complete),
        ];
        by_group
            .into_iter()
            .flatten()
            .filter_map(first)
            .chain(by_message)
            .min()
    }
}
