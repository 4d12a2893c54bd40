//! Samples the status of the whole cluster. All consoles of a node share the samples, so more viewers add no load on queue managers,
//! and a node that is down delays no page.

mod events;
mod history;
mod sample;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_authority::Permission;
use ferrymq_objects::Authority;
use ferrymq_operations::{Operations as _, Survey, latest_index, origin_text, queue_text};
use ferrymq_proto::admin_v1 as pb;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::error::{Error, Result};
use crate::node::Principal;
use crate::runtime::Tasks;
pub(crate) use events::Events;
pub(crate) use ferrymq_operations::{Rates, is_of_applications, is_system};
pub(crate) use history::{Metric, Point};
pub(crate) use sample::Sample;

/// The sampling interval while somebody watches.
pub(crate) const LIVE_INTERVAL: Duration = Duration::from_secs(2);
/// The sampling interval otherwise.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after a sample is at least this many times its duration, up to [`IDLE_INTERVAL`].
const PAUSE_FACTOR: u32 = 100;
/// A queue manager that takes longer counts as unavailable.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a page waits for new samples before it uses the previous ones.
const PAGE_WAIT: Duration = Duration::from_millis(50);
/// In a cluster of more nodes than this, a node samples only while its console is in use. Sampling calls every other node.
const ALWAYS_SAMPLED_NODES_MAX: usize = 9;
/// How long a console counts as in use after a visit: the length of its charts.
const IN_USE: Duration = Duration::from_secs(60 * 60);
/// How long the first page after a pause in sampling waits for samples.
const RESUME_WAIT: Duration = Duration::from_secs(3);

/// The latest sample of each queue manager, or why there is none; and the uniform clusters.
#[derive(Debug)]
pub(crate) struct Snapshot(
    BTreeMap<String, Result<Arc<Sample>>>,
    Arc<[pb::UniformCluster]>,
);

impl Snapshot {
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(crate) fn get(&self, qmgr: &str) -> Option<&Sample> {
        self.0.get(qmgr)?.as_deref().ok()
    }

    pub(crate) fn uniform_cluster(&self, name: &str) -> Option<&pb::UniformCluster> {
        self.1.iter().find(|cluster| cluster.name == name)
    }

    /// The uniform cluster in which this queue is one with those of its name on the other members.
    pub(crate) fn cluster_of(&self, qmgr: &str, queue: &str) -> Option<&pb::UniformCluster> {
        let has = |all: &[String], name| all.binary_search_by(|it| it.as_str().cmp(name)).is_ok();
        let cluster = self.1.iter().find(|cluster| has(&cluster.members, qmgr))?;
        (!is_system(queue) && !has(&cluster.own_queues, queue)).then_some(cluster)
    }

    /// How many members have a sample.
    pub(crate) fn answering(&self, cluster: &pb::UniformCluster) -> usize {
        let members = cluster.members.iter();
        members.filter(|name| self.get(name).is_some()).count()
    }

    /// The cause of some dead letter with this hash, as long as there is one.
    pub(crate) fn cause(&self, qmgr: &str, hash: u64) -> Option<&str> {
        let group = self
            .get(qmgr)?
            .groups
            .iter()
            .find(|group| group.cause_hash == Some(hash))?;
        Some(&group.cause)
    }

    /// `QUEUE` or `QUEUE@QMGR` for people: a managed queue is named by the subscription of its dead letters on `qmgr`.
    pub(crate) fn origin(&self, qmgr: &str, name: &str) -> String {
        let (queue, there) = name.split_once('@').unwrap_or((name, ""));
        let groups = self.get(qmgr).into_iter().flat_map(|it| &it.groups);
        let mut texts: BTreeSet<_> = groups
            .filter(|it| {
                it.origin_queue == queue && (there.is_empty() || it.origin_queue_manager == there)
            })
            .map(|it| origin_text(name, Some(&it.origin_topic), Some(&it.origin_subscription)))
            .collect();
        match texts.pop_first() {
            Some(first) => texts
                .iter()
                .fold(first, |all, next| format!("{all}; {next}")),
            None => queue_text(name).to_owned(),
        }
    }

    pub(crate) fn available(&self) -> impl Iterator<Item = (&str, &Sample)> {
        self.0
            .iter()
            .filter_map(|(name, sample)| Some((name.as_str(), sample.as_deref().ok()?)))
    }

    pub(crate) fn unavailable(&self) -> impl Iterator<Item = (&str, &Error)> {
        self.0
            .iter()
            .filter_map(|(name, sample)| Some((name.as_str(), sample.as_ref().err()?)))
    }
}

/// When the last sample ended, and how long it took.
type Timing = Option<(Instant, Duration)>;

#[derive(Debug)]
struct Tracker {
    name: String,
    /// Locked while a sample is being taken.
    timing: Arc<tokio::sync::Mutex<Timing>>,
    latest: Mutex<Result<Arc<Sample>>>,
    history: Mutex<history::History>,
}

impl Tracker {
    fn new(name: &str) -> Arc<Self> {
        Arc::new(Self {
            name: name.to_owned(),
            timing: Arc::default(),
            latest: Mutex::new(Err(Error::unavailable(
                "waiting for its first status report",
            ))),
            history: Mutex::default(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Monitor {
    client: Client,
    tasks: Tasks,
    survey: Mutex<Option<Survey>>,
    uniform_clusters: Mutex<Arc<[pb::UniformCluster]>>,
    trackers: Mutex<BTreeMap<String, Arc<Tracker>>>,
    watched: Mutex<Instant>,
    visited: Mutex<Option<Instant>>,
    pub(crate) events: Events,
}

impl Monitor {
    pub(crate) fn start(client: Client, local: &str, tasks: Tasks) -> Arc<Self> {
        let monitor = Arc::new(Self {
            client,
            tasks,
            survey: Mutex::default(),
            uniform_clusters: Mutex::default(),
            trackers: Mutex::new([(local.to_owned(), Tracker::new(local))].into()),
            watched: Mutex::new(Instant::now()),
            visited: Mutex::default(),
            events: Events::new(),
        });
        monitor.tasks.spawn(Arc::clone(&monitor).follow_members());
        monitor.tasks.spawn(Arc::clone(&monitor).follow_nodes());
        monitor
            .tasks
            .spawn(Arc::clone(&monitor).follow_queue_managers());
        monitor
    }

    fn is_paused(&self) -> bool {
        let nodes = self
            .survey
            .lock()
            .as_ref()
            .map(|it| it.members.members.len());
        nodes > Some(ALWAYS_SAMPLED_NODES_MAX)
            && self.visited.lock().is_none_or(|at| at.elapsed() >= IN_USE)
    }

    /// Notes that the console is in use. If sampling was paused, waits briefly for new samples.
    pub(crate) async fn visit(self: &Arc<Self>) {
        let was_paused = self.is_paused();
        *self.visited.lock() = Some(Instant::now());
        if was_paused {
            self.read_members().await;
            drop(timeout(RESUME_WAIT, join_all(self.sample_due(Duration::ZERO))).await);
        }
    }

    async fn follow_members(self: Arc<Self>) {
        loop {
            if !self.is_paused() {
                self.read_members().await;
            }
            sleep(LIVE_INTERVAL).await;
        }
    }

    async fn follow_nodes(self: Arc<Self>) {
        loop {
            sleep(IDLE_INTERVAL).await;
            let known = self.survey.lock().clone();
            if let Some(mut asked) = known.filter(|_| !self.is_paused()) {
                asked.ask_nodes(&self.client.clone().impatient()).await;
                self.survey
                    .lock()
                    .get_or_insert_default()
                    .adopt_nodes(asked);
            }
        }
    }

    /// The cluster's problems, from the latest samples.
    pub(crate) fn problems(&self, snapshot: &Snapshot) -> Vec<pb::Problem> {
        let reports = snapshot.0.iter().map(|(name, sample)| {
            (
                name.clone(),
                sample
                    .as_ref()
                    .map(|it| it.problems.clone())
                    .map_err(ToString::to_string),
            )
        });
        self.survey
            .lock()
            .as_ref()
            .map(|it| it.problems(reports))
            .unwrap_or_default()
    }

    async fn read_members(&self) {
        // The local node answers these, and fails only while it stops.
        if let Ok(clusters) = self.client.uniform_clusters().await {
            *self.uniform_clusters.lock() = clusters.into();
        }
        if let Ok(survey) = Survey::take(&self.client).await {
            self.set_survey(survey);
        }
    }

    fn set_survey(&self, mut survey: Survey) {
        let members = &survey.members;
        let mut trackers = self.trackers.lock();
        let names = members
            .members
            .iter()
            .flat_map(|member| &member.queue_managers);
        *trackers = names
            .map(|name| {
                (
                    name.clone(),
                    trackers.remove(name).unwrap_or_else(|| Tracker::new(name)),
                )
            })
            .collect();
        let mut known = self.survey.lock();
        self.events
            .compare_members(known.as_ref().map(|it| &it.members), members);
        if let Some(before) = known.take() {
            survey.needed = latest_index(&before.members.members);
            survey.adopt_nodes(before);
        }
        *known = Some(survey);
    }

    async fn follow_queue_managers(self: Arc<Self>) {
        loop {
            if !self.is_paused() {
                let is_watched = self.watched.lock().elapsed() < IDLE_INTERVAL;
                self.sample_due(if is_watched {
                    LIVE_INTERVAL
                } else {
                    IDLE_INTERVAL
                });
            }
            sleep(LIVE_INTERVAL / 4).await;
        }
    }

    /// Samples each queue manager in its own task, unless its last sample is newer than `interval`.
    fn sample_due(
        self: &Arc<Self>,
        interval: Duration,
    ) -> Vec<tokio::task::JoinHandle<Option<()>>> {
        let start = |tracker: &Arc<Tracker>| {
            let mut timing = Arc::clone(&tracker.timing).try_lock_owned().ok()?;
            let is_due = timing.is_none_or(|(ended, took)| {
                ended.elapsed() >= (took * PAUSE_FACTOR).clamp(interval, IDLE_INTERVAL)
            });
            let (monitor, tracker) = (Arc::clone(self), Arc::clone(tracker));
            is_due.then(|| {
                self.tasks
                    .spawn(async move { *timing = monitor.sample(&tracker).await })
            })
        };
        self.trackers.lock().values().filter_map(start).collect()
    }

    async fn sample(&self, tracker: &Tracker) -> Timing {
        let started = Instant::now();
        let previous = tracker.latest.lock().clone().ok();
        let sample = timeout(
            SAMPLE_TIMEOUT,
            Sample::take(&self.client, &tracker.name, previous.as_deref()),
        )
        .await;
        let sample = sample.unwrap_or_else(|_| Err(Error::unavailable("its node does not answer")));
        if let Ok(sample) = &sample {
            tracker.history.lock().record(sample);
            self.events
                .compare_samples(&tracker.name, previous.as_deref(), sample);
        }
        if let Err(error) = &sample {
            self.events.note_unavailable(&tracker.name, &error.text);
        }
        *tracker.latest.lock() = sample.map(Arc::new);
        Some((Instant::now(), started.elapsed()))
    }

    /// Takes a new sample after a change, so that the next page shows its effect.
    pub(crate) async fn resample(&self, qmgr: &str) {
        let Some(tracker) = self.trackers.lock().get(qmgr).cloned() else {
            return;
        };
        let mut timing = tracker.timing.lock().await;
        *timing = self.sample(&tracker).await;
    }

    /// Keeps the short sampling interval for a while.
    pub(crate) fn watch(&self) {
        *self.watched.lock() = Instant::now();
        *self.visited.lock() = Some(Instant::now());
    }

    /// Brings the samples up to date, as far as that is quick.
    pub(crate) async fn freshen(self: &Arc<Self>) {
        drop(timeout(PAGE_WAIT, join_all(self.sample_due(Duration::ZERO))).await);
    }

    /// The queue managers that admit the user.
    pub(crate) fn names(&self, user: &(dyn Principal + 'static)) -> Vec<String> {
        let mut names = Vec::from_iter(self.trackers.lock().keys().cloned());
        names.retain(|name| user.may(Permission::Display) || user.rights(name).is_some());
        names
    }

    /// The latest samples. For a user without a role, they have only the queues with `DSP` authority.
    pub(crate) fn snapshot(&self, user: &(dyn Principal + 'static)) -> Snapshot {
        let trackers = Vec::from_iter(self.trackers.lock().values().cloned());
        let samples = trackers.iter().filter_map(|tracker| {
            let mut latest = tracker.latest.lock().clone();
            if !user.may(Permission::Display) {
                let has = user.rights(&tracker.name)?;
                let shows = |queue: &str| has(queue, Authority::Display);
                latest = latest.map(|sample| Arc::new(sample.of_queues(shows)));
            }
            Some((tracker.name.clone(), latest))
        });
        Snapshot(samples.collect(), Arc::clone(&self.uniform_clusters.lock()))
    }

    pub(crate) fn members(&self) -> Option<pb::ListMembersResponse> {
        self.survey.lock().as_ref().map(|it| it.members.clone())
    }

    /// The last hour of a metric.
    pub(crate) fn series(&self, qmgr: &str, metric: &Metric) -> Vec<Point> {
        let tracker = self.trackers.lock().get(qmgr).cloned();
        tracker
            .map(|tracker| tracker.history.lock().series(metric))
            .unwrap_or_default()
    }
}
