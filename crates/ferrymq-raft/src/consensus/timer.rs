//! Decides when a member stands for election and when it refuses candidates. It reads no clock.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::Vote;

/// The wait doubles after each lost election, at most this often.
const DOUBLINGS_MAX: u32 = 4;
/// The most that a slow write of a vote adds to the wait.
const GRACE_MAX: Duration = Duration::from_secs(10);
/// A leader whose handover has produced no successor stands again after this many leases.
const HANDOVER_LEASES: u32 = 8;
/// A heartbeat is given up after this long at the latest, so that the next one can use a new connection.
const HEARTBEAT_TIMEOUT_MAX: Duration = Duration::from_secs(5);
/// Takes openraft's own lease and vote timeout out of effect.
const NEVER: Duration = Duration::from_secs(24 * 60 * 60);

/// The time limits of a group.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    pub(super) heartbeat: Duration,
    pub(super) lease: Duration,
}

impl Timing {
    /// A follower refuses candidates for `lease` after its leader's last message. It stands two thirds of a lease to one lease later.
    pub const fn new(heartbeat: Duration, lease: Duration) -> Self {
        Self { heartbeat, lease }
    }

    /// How long a leader or its majority may be silent. By then the followers have started an election.
    pub fn silence_max(self) -> Duration {
        self.lease.saturating_mul(2)
    }

    /// The settings that leave all timing to [`run`](super::run).
    pub fn raft_config(self) -> openraft::Config {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            enable_tick: false,
            enable_elect: false,
            election_timeout_min: millis(NEVER),
            election_timeout_max: millis(NEVER * 2),
            // Without the tick, this only tells the network how long a heartbeat may take.
            heartbeat_interval: millis(self.silence_max().min(HEARTBEAT_TIMEOUT_MAX)),
            quorum_loss_probe_interval: None,
            // A restarted leader leads only after an election (invariant R5).
            enable_leader_restore: Some(false),
            ..openraft::Config::default()
        }
    }
}

/// This member's term as leader.
#[derive(Debug)]
struct Office {
    vote: Vote,
    /// When a majority last answered.
    confirmed_at: Duration,
}

/// All its moments are in *running time*, which leaves out the periods in which this process was not scheduled: a member that could
/// not listen must not take the others for silent.
#[derive(Debug)]
pub(super) struct Timer {
    timing: Timing,
    id: u64,
    now: Duration,
    /// The real time at `now`, and the real time from which on the process counts as not running.
    real: Duration,
    overdue: Duration,
    /// The leader that called last, and when.
    leader: Option<(Vote, Duration)>,
    office: Option<Office>,
    /// The vote with which this member last began a handover.
    handover: Option<Vote>,
    lease_until: Duration,
    /// Until then, the election that this member voted in may still be waiting for other disks.
    grace_until: Duration,
    /// The start of the random wait before the next round of pre-votes.
    wait_from: Duration,
    rounds: u64,
    /// Whether nothing has spoken against standing since the round began.
    is_round_open: bool,
    /// How often it has stood since the group last had a leader.
    candidacies: u32,
    /// The calls that wait for a vote to be stored.
    storing: u32,
}

impl Timer {
    pub(super) const fn new(timing: Timing, id: u64) -> Self {
        Self {
            timing,
            id,
            now: Duration::ZERO,
            real: Duration::ZERO,
            overdue: Duration::ZERO,
            leader: None,
            office: None,
            handover: None,
            lease_until: Duration::ZERO,
            grace_until: Duration::ZERO,
            wait_from: Duration::ZERO,
            rounds: 0,
            is_round_open: false,
            candidacies: 0,
            storing: 0,
        }
    }

    pub(super) fn advance(&mut self, real: Duration) {
        self.now += real.min(self.overdue).saturating_sub(self.real);
        self.real = real;
    }

    /// The next tick is due within `period`. Running time stops when it is a whole period late.
    pub(super) fn tick(&mut self, period: Duration) {
        self.overdue = self.real + period * 2;
    }

    pub(super) const fn now(&self) -> Duration {
        self.now
    }

    fn postpone(&mut self, time: Duration) {
        self.wait_from = self.now + time;
        self.is_round_open = false;
    }

    /// Begins the wait again, unless it has not begun yet.
    pub(super) fn restart_wait(&mut self) {
        self.wait_from = self.wait_from.max(self.now);
    }

    pub(super) fn hear_leader(&mut self, vote: Vote) {
        if self.leader.is_some_and(|(known, _)| known > vote) {
            return;
        }
        self.leader = Some((vote, self.now));
        (self.lease_until, self.grace_until) = (self.now + self.timing.lease, Duration::ZERO);
        self.candidacies = 0;
        self.postpone(self.timing.lease);
    }

    pub(super) fn leader_within(&self, time: Duration) -> Option<Vote> {
        let (vote, at) = self.leader?;
        (self.now - at < time).then_some(vote)
    }

    /// Ends the lease of a leader that hands over.
    pub(super) fn release(&mut self, leader: Vote) {
        if self.leader.is_some_and(|(known, _)| known == leader) {
            self.lease_until = Duration::ZERO;
            self.postpone(Duration::ZERO);
        }
    }

    /// Records the vote with which this member leads, if it does, and whether a majority has answered since the last call.
    pub(super) fn lead(&mut self, vote: Option<Vote>, is_confirmed: bool) {
        let previous = self.office.take();
        let Some(vote) = vote else { return };
        let previous = previous.filter(|office| office.vote == vote && !is_confirmed);
        let confirmed_at = previous.map_or(self.now, |office| office.confirmed_at);
        self.office = Some(Office { vote, confirmed_at });
        if self.handover != Some(vote) {
            (self.candidacies, self.grace_until) = (0, Duration::ZERO);
            self.postpone(self.timing.heartbeat);
        }
    }

    pub(super) fn hand_over(&mut self, vote: Vote) {
        if self.handover.replace(vote) != Some(vote) {
            self.postpone(self.timing.lease * HANDOVER_LEASES);
        }
    }

    /// How many times the longest silence has passed since a majority answered this leader.
    fn silences(&self) -> Option<u128> {
        let silence = self.now - self.office.as_ref()?.confirmed_at;
        (silence.as_nanos()).checked_div(self.timing.silence_max().as_nanos())
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.silences() == Some(0)
    }

    /// A leader without a majority pauses its heartbeats half of the time, so that the followers that it reaches can elect another.
    pub(super) fn pauses_heartbeats(&self) -> bool {
        self.silences().is_some_and(|count| count % 2 == 1)
    }

    pub(super) fn refuses_votes(&self) -> bool {
        self.now < self.lease_until || self.is_confirmed()
    }

    pub(super) fn refuses_pre_votes(&self) -> bool {
        self.refuses_votes() || self.storing > 0 || self.now < self.grace_until
    }

    pub(super) const fn begin_storing(&mut self) {
        self.storing += 1;
    }

    pub(super) const fn end_storing(&mut self) {
        self.storing -= 1;
    }

    /// Records a new vote whose write began at `since`. The other voters probably need as long.
    pub(super) fn stored(&mut self, vote: Vote, since: Duration) {
        if self.leader.is_some_and(|(known, _)| known >= vote) {
            return;
        }
        let grace = ((self.now - since) * 2).min(GRACE_MAX);
        (self.lease_until, self.grace_until) = (Duration::ZERO, self.now + grace);
        self.postpone(grace);
    }

    /// The time until the next round of pre-votes; `None` while a vote is being stored.
    pub(super) fn until_round(&self, term: u64) -> Option<Duration> {
        let draw = [term.to_le_bytes(), self.rounds.to_le_bytes()];
        let [random, ..] = xxh3_64_with_seed(draw.as_flattened(), self.id).to_le_bytes();
        let wait = self.timing.lease * (512 + u32::from(random)) / 768;
        let doublings = self.candidacies.saturating_sub(1).min(DOUBLINGS_MAX);
        let due = self.wait_from + wait * (1 << doublings);
        (self.storing == 0).then(|| due.saturating_sub(self.now))
    }

    pub(super) fn begin_round(&mut self) {
        self.postpone(Duration::ZERO);
        self.rounds += 1;
        self.is_round_open = true;
    }

    /// Returns whether the round's result still applies.
    pub(super) fn end_round(&mut self) -> bool {
        std::mem::take(&mut self.is_round_open) && self.storing == 0
    }

    pub(super) const fn stand(&mut self) {
        self.candidacies = self.candidacies.saturating_add(1);
    }

    pub(super) const fn has_stood(&self) -> bool {
        self.candidacies > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEAT: Duration = Duration::from_millis(100);

    fn timer(id: u64) -> Timer {
        let mut timer = Timer::new(Timing::new(BEAT, BEAT * 6), id);
        timer.tick(BEAT);
        timer
    }

    fn run(timer: &mut Timer, beats: u32) {
        for _ in 0..beats {
            timer.advance(timer.real + BEAT);
            timer.tick(BEAT);
        }
    }

    fn wait(timer: &Timer) -> u128 {
        timer.until_round(1).unwrap().as_millis()
    }

    #[test]
    fn an_election_begins_between_one_and_two_leases_after_the_last_message() {
        for id in 0..100 {
            let mut timer = timer(id);
            timer.hear_leader(Vote::new_committed(1, 7));
            assert!((1000..1200).contains(&wait(&timer)));
            run(&mut timer, 5);
            assert!(timer.refuses_votes());
            run(&mut timer, 1);
            assert!(!timer.refuses_pre_votes());
        }
    }

    #[test]
    fn a_member_that_was_not_scheduled_takes_nobody_for_silent() {
        let (mut leader, mut follower, vote) = (timer(1), timer(2), Vote::new_committed(1, 1));
        leader.lead(Some(vote), true);
        follower.hear_leader(vote);
        for timer in [&mut leader, &mut follower] {
            timer.advance(BEAT * 600);
            assert!(timer.refuses_votes() && !timer.pauses_heartbeats());
        }
        assert!(wait(&follower) >= 800);
    }

    #[test]
    fn the_wait_doubles_with_each_lost_election_until_there_is_a_leader() {
        let mut timer = timer(1);
        let first = wait(&timer);
        let factors = [(); 6].map(|()| {
            timer.stand();
            wait(&timer) / first
        });
        assert_eq!(factors, [1, 2, 4, 8, 16, 16]);
        timer.hear_leader(Vote::new_committed(9, 2));
        assert_eq!(wait(&timer), 600 + first);
    }

    #[test]
    fn a_slow_write_of_a_vote_gives_the_election_more_time() {
        let mut timer = timer(1);
        timer.begin_storing();
        run(&mut timer, 21);
        assert!(timer.until_round(1).is_none() && timer.refuses_pre_votes());
        timer.stored(Vote::new(2, 1), Duration::ZERO);
        timer.end_storing();
        assert!((4600..4800).contains(&wait(&timer)));
        assert!(timer.refuses_pre_votes() && !timer.refuses_votes());
    }

    #[test]
    fn a_leader_that_calls_during_a_round_ends_it() {
        let mut timer = timer(1);
        timer.begin_round();
        timer.hear_leader(Vote::new_committed(1, 2));
        assert!(!timer.end_round());
    }

    #[test]
    fn a_leader_without_a_majority_pauses_and_stands_again_only_after_a_handover() {
        let (mut timer, vote) = (timer(1), Vote::new_committed(1, 1));
        let pauses = [(); 4].map(|()| {
            run(&mut timer, 12);
            timer.lead(Some(vote), false);
            assert!(wait(&timer) > 0);
            timer.pauses_heartbeats()
        });
        assert_eq!(pauses, [false, true, false, true]);
        timer.hand_over(vote);
        run(&mut timer, 54);
        timer.lead(Some(vote), false);
        assert_eq!(wait(&timer), 0);
    }
}
