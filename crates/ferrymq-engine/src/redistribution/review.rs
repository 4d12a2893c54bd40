//! Follows changes of definitions, consumers and channels, and decides which queues need a scan.

use std::fmt::Debug;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_types::{ObjectId, QueueManagerName, Sequence, Timestamp};

use super::announcement::Draft;
use super::demand::{Demand, DemandReview};
use super::inquiries::Asker;
use super::kept_queues::Reason;
use super::peers::{Changed, Peers};
use super::remaining::awaits_reply;
use super::returns::Returns;
use super::scan::{Purpose, ScanReview};
use super::sharing::{Sharing, SharingReview};
use super::{Redistribution, is_within, lookup_of, serves_waiting};
use crate::api::{Backlogs, ConsumerFilter, Presence, RequestId, Step};
use crate::catalog::Catalog;
use crate::connections::Connections;
use crate::limits::{MOVE_REST, PRESENCE_INTERVAL};
use crate::queues::{QueueState, Queues};
use crate::requests::{Pending, PendingGet, Requests};
use crate::routes::Routes;
use crate::transactions::Transactions;
use crate::work::{BTreeSet, Bookmark, Page};

/// The pause between the pages of a review, or of offers. Without it, every request would pay for one.
const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// The rest of the engine, as a review reads it.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) queues: &'a Queues,
    pub(crate) routes: &'a Routes,
    pub(crate) connections: &'a Connections,
    pub(crate) requests: &'a Requests,
    pub(crate) transactions: &'a Transactions,
    /// The newest sequence number.
    pub(crate) newest: Sequence,
    pub(crate) now: Timestamp,
}

/// A review that is under way. Whatever changes behind it asks for the next one.
#[derive(Debug, Default)]
pub(super) struct Review {
    backlogs: Backlogs,
    inquiries: Bookmark<Asker>,
    held: Bookmark<RequestId>,
    demand: DemandReview,
    knows_demand: bool,
    kept: Bookmark<(ObjectId, Reason)>,
    stays: Bookmark<ObjectId>,
    scans: ScanReview,
    sharing: SharingReview,
    draft: Draft,
    is_announced: bool,
}

/// The state that a change of cluster has replaced.
pub(super) type Former = (
    Demand,
    Peers,
    Sharing,
    Returns,
    Option<(Timestamp, Box<Review>)>,
);

/// Why the messages of a queue may have to be judged again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// No message that had to stay can move now.
    Nothing,
    /// A consumer here has gone.
    WeakerClaim,
    /// A member offers more, or a definition changed.
    Anything,
}

impl Redistribution {
    /// Follows the definitions of some queues. After a join or a suspension, [`Self::note_waiting_gets`] must follow.
    pub(crate) fn adopt(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        changed: &BTreeSet<ObjectId>,
        now: Timestamp,
    ) {
        let attributes = &catalog.qmgr().attributes;
        let cluster = attributes.uniform_cluster();
        let was_suspended = self.is_suspended;
        self.is_suspended = (cluster.as_ref()).is_some_and(|c| attributes.suspended.contains(c));
        if self.is_suspended && !was_suspended {
            self.remaining.note_suspension(now);
            // Otherwise every round of maintenance would lengthen the stay of a message without a consumer.
            self.returns.forget_all();
        }
        if cluster != self.cluster {
            self.cluster = cluster;
            self.former = Some(Box::new((
                take(&mut self.demand),
                take(&mut self.peers),
                take(&mut self.sharing),
                take(&mut self.returns),
                self.unfinished_review.take(),
            )));
            self.review_at = Some(now);
        }
        self.peers
            .adopt(catalog, self.is_suspended != was_suspended);
        self.follow_offers(catalog, queues, now);
        let mut all = changed.clone();
        self.heirs.clear();
        for (queue, heir) in catalog.superseded() {
            self.demand.forget(queue);
            self.heirs.insert(heir);
            all.insert(queue);
        }
        for queue in all {
            if queues.get(queue).is_none() {
                self.counts.remove(&queue);
                self.pauses.forget(queue);
                self.returns.forget(queue);
            }
            // Its order may have changed, or it may take no part any more.
            self.judge_again(catalog, queues, queue);
        }
        self.review_soon(now);
    }

    /// Notes a page of the gets that began before a join or a suspension. Returns whether it was the last.
    pub(crate) fn note_waiting_gets(
        &mut self,
        (requests, transactions): (&Requests, &Transactions),
        page: &mut Page,
        mark: &mut Bookmark<RequestId>,
        now: Timestamp,
    ) -> bool {
        !self.is_member()
            || page.visit(
                mark,
                |rest| requests.range(rest),
                |id, pending| {
                    if let Pending::Get(get) = pending {
                        self.note_get(get, now);
                        self.note_miss(transactions, get, Some(*id), now);
                    }
                },
            )
    }

    pub(crate) fn take_former(&mut self) -> Option<impl Debug + Send + use<>> {
        self.former.take()
    }

    /// Notes the transmission queues that have lost their channel.
    pub(crate) fn adopt_orphans(&mut self, catalog: &Catalog, now: Timestamp) {
        self.orphans = catalog.queues_without_channel();
        self.review_soon(now);
    }

    /// Records the presence of another member; `None` if it is down.
    pub(crate) fn set_presence(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        member: &QueueManagerName,
        presence: Option<Arc<Presence>>,
        now: Timestamp,
    ) {
        let presence = presence.filter(|p| Some(&p.cluster) == self.cluster.as_ref());
        self.held.note_presence(member);
        if !self.held.is_empty() || presence.as_ref().is_some_and(|p| !p.draining.is_empty()) {
            self.review_soon(now);
        } else if self.peers.draining().next().is_some() {
            self.review_within(now, PRESENCE_INTERVAL);
        }
        self.peers.set_presence(member, presence);
        self.follow_offers(catalog, queues, now);
    }

    /// Forgets consumers that have gone, announces the others, and finds the members that cannot be reached.
    /// Each call does one page of that.
    pub(crate) fn review(&mut self, view: View<'_>, step: &mut Step<'_>) {
        let page = &mut Page::new();
        let mut review = match self.unfinished_review.take() {
            Some((_, review)) => review,
            None => self.begin_review(view),
        };
        if !review.knows_demand && self.review_consumers(view, page, &mut review) {
            review.knows_demand = true;
            review.scans = self.review_peers(view);
            let drained = self.peers.draining().filter(|_| !self.is_suspended);
            let drained = drained.filter_map(|name| view.catalog.local(name).ok());
            review.draft.complete(drained);
        }
        let refund = |id| {
            if let Some(queue) = view.queues.get(id) {
                self.peers.refund(queue.name(), view.now);
            }
        };
        if review.knows_demand
            && !review.is_announced
            && self.scans.review(page, &mut review.scans, refund)
            && self.review_sharing(view, page, &mut review.sharing, &review.draft)
            && self.grant_offers(view, page, &mut review.draft)
        {
            review.is_announced = true;
            if self.announce(view, &mut review.draft, take(&mut review.backlogs), step)
                || !self.held.is_empty()
                || review.sharing.is_unsettled
                || review.demand.is_unsettled
                || (self.is_suspended && !self.kept.is_empty())
                || self.returns.has_stays()
                || self.peers.is_busy()
                || self.scans.need_review()
                || !self.rests.is_empty()
            {
                self.review_within(view.now, PRESENCE_INTERVAL);
            }
        }
        if !(review.is_announced && self.announcement.clean_up(page, &mut review.draft)) {
            self.unfinished_review = Some((view.now.saturating_add(PAGE_PAUSE), review));
        }
    }

    fn begin_review(&mut self, view: View<'_>) -> Box<Review> {
        self.review_at = None;
        self.pauses.review(view.now);
        self.rests
            .retain(|_, since| is_within(Some(*since), MOVE_REST, view.now));
        Box::new(Review {
            backlogs: self.backlogs.review(view.catalog, view.queues, view.now),
            ..Review::default()
        })
    }

    /// The first half of a review, which collects the consumers to announce. Returns whether it has seen all.
    fn review_consumers(&mut self, view: View<'_>, page: &mut Page, review: &mut Review) -> bool {
        if !self.review_inquiries(view, page, &mut review.inquiries, &mut review.backlogs) {
            return false;
        }
        let is_in_need =
            self.is_suspended
                .then_some(|get: &PendingGet, filter: &ConsumerFilter| {
                    self.remaining
                        .is_in_need(&self.kept, view.transactions, get, filter, view.now)
                });
        self.demand
            .review_holders(view, page, &mut review.demand, is_in_need)
            && self.review_kept(view, page, &mut review.kept)
            && self.review_stays(view, page, &mut review.stays)
            && self.review_interests(view, page, review)
            && self.review_held_gets(view, &mut review.held, &mut review.draft)
    }

    fn review_kept(
        &mut self,
        view: View<'_>,
        page: &mut Page,
        mark: &mut Bookmark<(ObjectId, Reason)>,
    ) -> bool {
        let (released, is_complete) = self.kept.review(view, page, mark);
        if self.is_suspended {
            for queue in released {
                self.aim(view.catalog, view.queues, queue, Cause::Anything);
            }
        }
        is_complete
    }

    fn review_interests(&mut self, view: View<'_>, page: &mut Page, review: &mut Review) -> bool {
        let have_stayed = self.remaining.have_stayed(view.now);
        let announce = |id, filter: &ConsumerFilter, readiness, lacks: bool| {
            if let Some(queue) = view.queues.get(id) {
                self.kept.note_consumer(queue);
                let attracts = || lacks && (have_stayed || awaits_reply(&self.kept, id, filter));
                if !self.is_suspended || attracts() {
                    review.draft.add(view.catalog, queue, filter, readiness);
                }
            }
        };
        let page = (page, self.peers.aim_cost());
        let is_complete = self
            .demand
            .review(page, &mut review.demand, view.now, announce);
        for (queue, weaker) in take(&mut review.demand.changed) {
            if !self.demand.reads(queue) {
                self.sharing.forget(queue);
            }
            let cause = if weaker.is_empty() {
                Cause::Nothing
            } else {
                Cause::WeakerClaim
            };
            self.aim(view.catalog, view.queues, queue, cause);
            self.scans.update(queue, |scan| scan.note_changes(&weaker));
        }
        is_complete
    }

    fn review_peers(&mut self, view: View<'_>) -> ScanReview {
        let View { queues, now, .. } = view;
        // A restart may have interrupted a recall. No member counts as reachable yet.
        if !std::mem::replace(&mut self.has_reviewed, true) {
            for queue in self.peers.blocked().iter().filter_map(|id| queues.get(*id)) {
                self.scans.recall(queue, true);
            }
        }
        self.peers.review(queues, view.routes, &self.scans, now);
        self.follow_offers(view.catalog, queues, now);

        let mut blocked = self.peers.blocked();
        blocked.extend(&self.orphans);
        for queue in &blocked {
            if let Some(queue) = queues.get(*queue).filter(|q| q.available_len() > 0) {
                self.scans.recall(queue, false);
            }
        }
        self.scans.begin_review(&blocked, now)
    }

    pub(super) fn comparison_due(&self) -> Option<Timestamp> {
        let last = self.compared_at.filter(|_| self.peers.is_comparing())?;
        Some(last.saturating_add(PAGE_PAUSE))
    }

    pub(crate) fn is_comparison_due(&self, now: Timestamp) -> bool {
        self.peers.is_comparing() && !is_within(self.compared_at, PAGE_PAUSE, now)
    }

    /// Takes over one page of the other members' offers.
    pub(crate) fn follow_offers(&mut self, catalog: &Catalog, queues: &Queues, now: Timestamp) {
        self.compared_at = Some(now);
        for Changed {
            queue,
            has_grown,
            inquiry,
        } in self.peers.compare(queues)
        {
            let cause = if has_grown {
                Cause::Anything
            } else {
                Cause::Nothing
            };
            if let Some((member, number)) = inquiry {
                self.note_inquiry((queue.clone(), member), number, now);
            }
            if let Ok(queue) = catalog.local(&queue) {
                self.aim(catalog, queues, queue, cause);
            }
        }
    }

    /// Other members may have offered a dynamic queue before it existed here, so it gets its scan with a message.
    pub(super) fn aim_dynamic(&mut self, catalog: &Catalog, queues: &Queues, id: ObjectId) {
        let is_offered = |queue: &QueueState| self.peers.is_offered(queue.name());
        if queues.get(id).is_some_and(is_offered) && self.scans.get(id).is_none() {
            self.aim(catalog, queues, id, Cause::Nothing);
        }
    }

    /// Lets all scans of a queue judge every message again.
    pub(super) fn judge_again(&mut self, catalog: &Catalog, queues: &Queues, queue: ObjectId) {
        self.sharing.end_scans(catalog, queues, queue);
        self.aim(catalog, queues, queue, Cause::Anything);
    }

    /// Gives a queue the scan that it needs, or none.
    fn aim(&mut self, catalog: &Catalog, queues: &Queues, id: ObjectId, cause: Cause) {
        let mut scan = self.scans.take(id);
        if scan.is_recall() {
            return self.scans.put_back(id, scan);
        }
        if catalog.heir_of(id).is_some() {
            scan.aim(Purpose::Merge, false);
            return self.scans.put_back(id, scan);
        }
        let Some(queue) = queues.get(id).filter(|q| serves_waiting(catalog, q)) else {
            return;
        };
        self.aim_sharing(queue);
        let keeps_all = self.demand.keeps_all(id);
        let (mut searches, mut lookups) = (BTreeSet::new(), Vec::new());
        for (filter, readiness) in self.peers.consumers(queue.name()) {
            if !filter.has_ids() && Some(readiness) <= keeps_all {
                continue;
            }
            if let Some(wanted) = lookup_of(filter) {
                lookups.push(wanted);
            } else {
                searches.insert((filter.clone(), readiness));
            }
        }
        let purpose = if self.drains(id) && self.peers.is_offered(queue.name()) {
            Purpose::Drain
        } else if !searches.is_empty() {
            Purpose::Search
        } else if lookups.is_empty() {
            return;
        } else {
            Purpose::Lookup
        };
        let again = cause == Cause::Anything || (cause == Cause::WeakerClaim && scan.has_kept());
        scan.aim(purpose, again);
        if purpose == Purpose::Search {
            scan.note_consumers(searches);
        }
        let found = lookups.iter().flat_map(|wanted| {
            let next = |after| queue.find(wanted, after, &BTreeSet::new());
            std::iter::successors(next(None), move |key| next(Some(*key)))
        });
        for key in found {
            if !scan.mark(key) {
                break;
            }
        }
        self.scans.put_back(id, scan);
    }
}
