//! Moves messages from the busy consumers here to idle ones on other members.

use ferrymq_selector::QueuedFields;

use super::{Parcel, RedistributeHandler, Round, wish_of};
use crate::api::{ConsumerFilter, Step};
use crate::handlers::moves::move_handler;
use crate::queues::Woken;
use crate::redistribution::{Claim, Scan, Split};

impl RedistributeHandler<'_> {
    /// Goes on with one scan for idle consumers.
    pub(super) fn share_backlog(&mut self, step: &mut Step<'_>) {
        let Some((queue, filter, scan)) = self.redistribution.next_sharing_scan() else {
            return;
        };
        if self.catalog.is_quiescing() || self.queues.get(queue).is_none() {
            return;
        }
        let mut round = Round::new(queue, scan);
        self.scan(step, &mut round, Some(&filter));
        self.redistribution
            .put_sharing_scan_back(queue, filter, round.scan);
        move_handler!(self).carry_out(step, round.plan);
    }

    /// Offers a new message to the other members before a busy consumer here can prefetch it.
    pub(crate) fn divert(&mut self, step: &mut Step<'_>, woken: Woken) {
        let queue = self.queues.get(woken.queue).filter(|q| !q.is_faulted());
        let Some(entry) = queue.and_then(|q| q.available(woken.key)) else {
            return;
        };
        if entry.group.is_none()
            && entry.backout_count == 0
            && !entry.is_expired(step.now)
            && !self.catalog.is_quiescing()
        {
            let mut round = Round::new(woken.queue, Scan::default());
            self.share(step, &mut round, &[(woken.key, entry)], None);
            move_handler!(self).carry_out(step, round.plan);
        }
    }

    /// Moves a parcel to the member whose turn it is, or `only` to an idle consumer with this filter. Pauses if all have had their share.
    pub(super) fn share(
        &mut self,
        step: &mut Step<'_>,
        round: &mut Round,
        parcel: &Parcel,
        only: Option<&ConsumerFilter>,
    ) {
        let Some(rows) = self.rows(&round.scan, parcel) else {
            return;
        };
        let Some(wish) = wish_of(parcel, &rows, step.now) else {
            return;
        };
        let now = step.now;
        let selects = |filter: &ConsumerFilter| {
            let mut messages = parcel.iter().zip(&rows).map(|((_, entry), row)| {
                QueuedFields::new(&row.descriptor, &row.header, entry.backout_count, now)
            });
            !(wish.is_addressed && filter.is_any()) && messages.any(|it| filter.matches(&it))
        };
        let queue = self.queues.get(round.queue);
        let here = self.redistribution.claim_here(round.queue, &wish, false);
        let may_go = only.is_none_or(selects)
            && !here.is_some_and(Claim::is_by_id)
            && queue.zip(parcel.first()).is_some_and(|(q, (key, entry))| {
                entry.group.is_none_or(|group| q.is_complete(&group))
                    || self.redistribution.group_split(q, key.sequence) == Split::Yes
            });
        if !may_go || !self.has_bodies(step, round, parcel) {
            return;
        }
        let Some(queue) = self.queues.get(round.queue) else {
            return;
        };
        let target = match only {
            Some(only) => self
                .redistribution
                .choose_idle(self.queues, queue, only, now),
            None => self
                .redistribution
                .choose_in_turn(self.queues, queue, &wish),
        };
        match target {
            None => round.scan.pause(),
            Some(target) if wish.length > target.length_max => {}
            Some(target) => self.send(step, round, parcel, rows, &target),
        }
    }
}
