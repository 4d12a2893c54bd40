//! Chooses the member of a uniform cluster for a connection that names none, and sends it to other members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_amqp::{Endpoint, Error, OpenRequest};
use ferrymq_cluster::balancing::refuses_clients;
use ferrymq_cluster::homes::Homes;
use ferrymq_cluster::replication::Replication;
use ferrymq_engine::{HomeUse, request};
use ferrymq_metadata::gossip::Entries;
use ferrymq_objects::QueueManager;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_transport::Target;
use ferrymq_types::{ClusterName, HomeKey, QueueManagerName, ReasonCode};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64;

use super::affinity::{Affinities, Affinity, PUBLISHED_MAX};
use super::client_ids::is_generated;
use super::port::Port;
use super::repeats::{Origin, Repeats};
use super::{error_of, try_again};

/// The keys of a [`Port::topic`] are the members that run. Its values are this or `draining`, a blank, and the listener's address.
const OPEN: &str = "open";

const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// How long a connection waits for its member to fail over, or for a single copy to restart, before it takes another.
const FAILOVER_WAIT: Duration = Duration::from_secs(60);
const RESTART_WAIT: Duration = Duration::from_secs(10);

/// Redirects to a home in a row. More mean that a connection needs two members.
const HOPS_MAX: u8 = 3;

/// A redirect of a connection that has lasted so long begins a new row.
const SETTLED_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Groups {
    replication: Arc<Replication>,
    port: Port,
    affinities: Arc<Affinities>,
    running: watch::Receiver<Entries>,
    /// The members that run nowhere, and since when.
    down: Mutex<BTreeMap<QueueManagerName, Instant>>,
}

/// A connection to a uniform cluster, and the member that it has got.
#[derive(Debug)]
pub(super) struct Visit {
    groups: Arc<Groups>,
    cluster: ClusterName,
    key: String,
    affinity: Affinity,
    /// Its virtual host, if that names a group. Without one, the client may be unable to reconnect.
    group: Option<String>,
    /// The one that the application has set.
    client_id: Option<HomeKey>,
    origin: Origin,
    is_published: bool,
    since: Instant,
}

impl Groups {
    pub(super) fn start(
        replication: &Arc<Replication>,
        port: Port,
        affinities: Arc<Affinities>,
    ) -> Arc<Self> {
        let host = replication.host();
        let groups = Arc::new(Self {
            replication: replication.clone(),
            port,
            affinities,
            running: host.gossip().watch(port.topic()),
            down: Mutex::default(),
        });
        let shared = groups.clone();
        host.tasks().spawn(async move {
            tokio::select! {
                () = shared.announce() => {}
                () = shared.replication.host().cancelled() => {}
            }
        });
        groups
    }

    /// Tells the other nodes which members run here. Until a uniform cluster is defined, it only waits for one.
    async fn announce(&self) {
        let host = self.replication.host();
        let is_member = |q: &Arc<QueueManager>| q.attributes.uniform_cluster().is_some();
        let mut applied = host.metadata().watch();
        let uniform = applied.wait_for(|it| it.definitions.queue_managers.values().any(is_member));
        if uniform.await.is_err() {
            return;
        }
        let mut announced = BTreeSet::new();
        loop {
            let before = std::mem::take(&mut announced);
            let address = self
                .port
                .own_address(host)
                .map(|it| it.to_string())
                .unwrap_or_default();
            for local in self.replication.queue_managers().all_local() {
                if is_member(&local.handle.objects()) {
                    let state = if refuses_clients(host, &local.handle) {
                        "draining"
                    } else {
                        OPEN
                    };
                    let name = local.handle.name().to_string();
                    host.gossip().publish(
                        self.port.topic(),
                        &name,
                        Some(format!("{state} {address}").into()),
                    );
                    announced.insert(name);
                }
            }
            for name in before.difference(&announced) {
                host.gossip().publish(self.port.topic(), name, None);
            }
            self.note_outages();
            self.affinities.sweep();
            tokio::time::sleep_until(ferrymq_replica::next_beat(ROUND_INTERVAL)).await;
        }
    }

    fn note_outages(&self) {
        let definitions = self.replication.host().metadata().definitions();
        let running = self.running.borrow().clone();
        let mut down = self.down.lock();
        let before = std::mem::take(&mut *down);
        for name in definitions.queue_managers.keys() {
            if !running.contains_key(name.as_str()) {
                down.insert(
                    name.clone(),
                    before.get(name).copied().unwrap_or_else(Instant::now),
                );
            }
        }
    }

    /// The members that are not being deleted.
    fn members(&self, cluster: &ClusterName) -> Vec<QueueManagerName> {
        let host = self.replication.host();
        let definitions = host.metadata().definitions();
        let members = definitions
            .uniform_members(cluster)
            .filter(|it| !host.is_closed(it));
        members.map(|it| it.attributes.name.clone()).collect()
    }

    fn local(&self, member: &QueueManagerName) -> Option<QueueManagerHandle> {
        Some(self.replication.queue_managers().local(member)?.handle)
    }

    /// For how long this node has not seen a member run.
    fn outage(&self, member: &QueueManagerName) -> Duration {
        let down = self.down.lock();
        down.get(member).map_or(Duration::ZERO, Instant::elapsed)
    }

    /// Whether a member runs, or is likely to run again soon, although it has not answered for the time of `silence`.
    pub(super) fn is_awaited(&self, member: &QueueManagerName, silence: Duration) -> bool {
        let wait = if self.replication.host().is_replicated(member) {
            FAILOVER_WAIT
        } else {
            RESTART_WAIT
        };
        self.outage(member).max(silence) < wait
    }

    /// One of the members that take new connections. `key` spreads the choice.
    fn open_member(&self, cluster: &ClusterName, key: &str) -> Option<QueueManagerName> {
        let running = self.running.borrow().clone();
        let open = self
            .members(cluster)
            .into_iter()
            .filter(|it| is_open(&running, it) == Some(true));
        open.max_by_key(|member| xxh3_64(format!("{key}{member}").as_bytes()))
    }

    /// For a new connection: the least used member that runs here, unless only other nodes have an open one.
    fn choose(&self, cluster: &ClusterName, key: &str) -> Option<QueueManagerName> {
        let host = self.replication.host();
        let local = self.members(cluster).into_iter().filter_map(|name| {
            let handle = self.local(&name)?;
            Some((
                refuses_clients(host, &handle),
                handle.sessions().count(),
                name,
            ))
        });
        match local.min() {
            Some((false, _, name)) => Some(name),
            draining => self
                .open_member(cluster, key)
                .or(draining.map(|(.., name)| name)),
        }
    }

    /// The member for a connection; `None` if it names its queue manager, or that is in no uniform cluster. `default` is the queue
    /// manager that it gets then.
    ///
    /// # Errors
    /// No member runs.
    pub(super) fn visit(
        self: &Arc<Self>,
        request: &OpenRequest,
        default: Option<&QueueManager>,
        may_relay: bool,
    ) -> Result<Option<Visit>, Error> {
        let virtual_host = request.hostname.as_deref().unwrap_or_default();
        let group = virtual_host.strip_prefix('*');
        let default = default.map(|it| &it.attributes);
        let is_named = default.is_some_and(|it| it.name.as_str() == virtual_host);
        let cluster = group
            .and_then(|name| ClusterName::new(name).ok())
            .filter(|it| !self.members(it).is_empty());
        // Another group may stand for a part of the cluster.
        let group = cluster.as_ref().map(|_| virtual_host.to_owned());
        let cluster = cluster.or_else(|| default?.uniform_cluster());
        let Some(cluster) =
            cluster.filter(|_| !is_named && (group.is_some() || request.is_qpid_jms()))
        else {
            return Ok(None);
        };
        let (id, members) = (&request.container_id, self.members(&cluster));
        let key = format!("{:016x}", xxh3_64(format!("{cluster} {id}").as_bytes()));
        let has_client_id = !is_generated(id);
        let may_recall = request.is_qpid_jms() && (group.is_some() || !has_client_id);
        let known = self
            .affinities
            .current(&key)
            .or_else(|| may_recall.then(|| self.affinities.recall(&key)).flatten());
        let origin = match known.as_ref().map(|it| &it.member) {
            None => Origin::Unknown,
            Some(it) if members.contains(it) && self.is_awaited(it, Duration::ZERO) => {
                Origin::Returned
            }
            Some(it) => Origin::Left(it.clone()),
        };
        let known = known.filter(|_| origin == Origin::Returned);
        // A client that is relayed could not follow a redirect from this member to its home.
        let any_local = members
            .iter()
            .filter(|_| may_relay)
            .find_map(|it| self.local(it));
        let is_home = |member: &QueueManagerName| {
            let table = self
                .local(member)
                .or_else(|| any_local.clone())
                .and_then(|it| it.homes().table());
            table.is_some_and(|it| {
                it.get(&HomeKey::ClientId(id.clone()))
                    .is_some_and(|home| home.is_active_on(member))
            })
        };
        let affinity = known.or_else(|| {
            let member = members.into_iter().find(is_home).or_else(|| match group {
                Some(_) => self.choose(&cluster, &key),
                None => default.map(|it| it.name.clone()),
            })?;
            Some(Affinity { member, hops: 0 })
        });
        let affinity = affinity.ok_or_else(|| {
            try_again(&format!(
                "no member of {cluster} is available; see `ferrymq status`"
            ))
        })?;
        Ok(Some(Visit {
            groups: self.clone(),
            cluster,
            key,
            affinity,
            group,
            client_id: has_client_id.then(|| HomeKey::ClientId(id.clone())),
            origin,
            is_published: false,
            since: Instant::now(),
        }))
    }
}

/// `None` if the member does not run.
fn is_open(running: &Entries, member: &QueueManagerName) -> Option<bool> {
    Some(
        running
            .get(member.as_str())?
            .value
            .starts_with(OPEN.as_bytes()),
    )
}

async fn has_subscriptions(homes: &Homes, client_id: Option<&HomeKey>) -> bool {
    let Some(key) = client_id else {
        return false;
    };
    let request = request::HomeUse(vec![key.clone()]);
    let reply = homes.handle().connect().ask(request).await;
    !matches!(reply, Ok(found) if found == [HomeUse::Unused])
}

/// The member that a refusal with 9022 names.
fn home_of(refusal: &CallError) -> Option<QueueManagerName> {
    let (member, _) = refusal.object.as_ref()?.split_once('@')?;
    QueueManagerName::new(member)
        .ok()
        .filter(|_| refusal.reason == ReasonCode::HOME_ELSEWHERE)
}

impl Visit {
    pub(super) const fn member(&self) -> &QueueManagerName {
        &self.affinity.member
    }

    /// The ids of the members that are asked before a repeated send is stored, with blanks between them.
    pub(super) fn member_ids(&self) -> String {
        let definitions = self.groups.replication.host().metadata().definitions();
        let members = definitions.uniform_members(&self.cluster);
        Vec::from_iter(members.map(|it| it.attributes.id.to_string())).join(" ")
    }

    pub(super) const fn is_of_group(&self) -> bool {
        self.group.is_some()
    }

    /// Whether its container id was known, as after a reconnect or a redirect.
    pub(super) const fn has_returned(&self) -> bool {
        matches!(self.origin, Origin::Returned)
    }

    pub(super) const fn has_client_id(&self) -> bool {
        self.client_id.is_some()
    }

    /// Whether it must go to another node for its member.
    pub(super) fn is_elsewhere(&self) -> bool {
        self.groups.local(self.member()).is_none() && (self.has_returned() || self.is_of_group())
    }

    pub(super) fn repeats(&self, idle: Duration) -> Repeats {
        Repeats::new(self.groups.clone(), self.origin.clone(), idle)
    }

    /// A client id may come again from another process, which only a group's URL is sure to lead to the member.
    const fn is_remembered(&self) -> bool {
        self.is_of_group() || !self.has_client_id()
    }

    /// Records that the member has admitted the connection.
    pub(super) fn begin(&mut self) -> Result<(), Error> {
        if self.is_remembered() {
            let affinity = Affinity {
                member: self.member().clone(),
                hops: 0,
            };
            self.is_published = self.groups.affinities.publish(&self.key, &affinity, 1);
            if !self.is_published {
                let text = format!(
                    "this node has {PUBLISHED_MAX} JMS connections to a uniform cluster; use another node, or name a member in amqp.vhost"
                );
                return Err(try_again(&text));
            }
        }
        Ok(())
    }

    /// The listener of a member that runs.
    pub(super) fn endpoint(&self, member: &QueueManagerName) -> Option<Endpoint> {
        let entry = self.groups.running.borrow().get(member.as_str()).cloned();
        let address = entry.and_then(|it| {
            str::from_utf8(&it.value)
                .ok()?
                .split(' ')
                .nth(1)?
                .parse::<Target>()
                .ok()
        })?;
        let mut endpoint = Endpoint::new(&address.host, address.port);
        if let Some(group) = &self.group {
            endpoint.hostname.clone_from(group);
        }
        Some(endpoint)
    }

    fn redirect(&self, member: &QueueManagerName, text: &str) -> Error {
        self.endpoint(member)
            .map_or_else(|| try_again(text), |it| Error::redirect(&it, text))
    }

    fn send_to(&self, member: QueueManagerName, hops: u8, text: &str) -> Error {
        let error = self.redirect(&member, text);
        self.groups
            .affinities
            .publish(&self.key, &Affinity { member, hops }, 0);
        error
    }

    pub(super) fn names_draining_home(&self, refusal: &CallError) -> bool {
        home_of(refusal)
            .is_some_and(|it| is_open(&self.groups.running.borrow(), &it) == Some(false))
    }

    /// The error that sends the connection to the home of its client id.
    pub(super) fn follow_client_id(&self, refusal: &CallError) -> Option<Error> {
        let (home, error) = (home_of(refusal)?, error_of(refusal));
        Some(if self.is_remembered() || self.has_returned() {
            self.send_to(
                home,
                self.affinity.hops.saturating_add(1),
                error.description(),
            )
        } else {
            self.redirect(&home, error.description())
        })
    }

    /// The error that sends the connection to the home of a link's source; `None` if it has been sent back and forth.
    pub(super) fn follow_link(&self, refusal: &CallError) -> Option<Error> {
        let hops = if self.since.elapsed() < SETTLED_AFTER {
            self.affinity.hops
        } else {
            0
        };
        let home = home_of(refusal).filter(|_| hops < HOPS_MAX)?;
        Some(self.send_to(home, hops + 1, error_of(refusal).description()))
    }

    /// Completes a moment after the member is found to be draining, unless the client id has subscriptions there; `None` if the connection never leaves.
    pub(super) fn draining(&self, homes: Homes) -> Option<BoxFuture<'static, ()>> {
        if !self.is_of_group() {
            return None;
        }
        let (mut running, member) = (self.groups.running.clone(), self.member().clone());
        let client_id = self.client_id.clone();
        Some(Box::pin(async move {
            loop {
                drop(
                    running
                        .wait_for(|it| is_open(it, &member) == Some(false))
                        .await,
                );
                tokio::time::sleep(ROUND_INTERVAL).await;
                if !has_subscriptions(&homes, client_id.as_ref()).await {
                    break;
                }
            }
        }))
    }

    /// As [`Self::leave`], for a client id that has come back to its last member and has nothing there.
    pub(super) async fn leave_on_arrival(&self, homes: &Homes) -> Option<Error> {
        let may_leave = self.is_of_group()
            && self.has_client_id()
            && self.affinity.hops == 0
            && refuses_clients(homes.replication().host(), homes.handle())
            && !has_subscriptions(homes, self.client_id.as_ref()).await;
        may_leave.then(|| self.leave()).flatten()
    }

    /// The error that sends the connection away from a member that is draining, if another takes it.
    pub(super) fn leave(&self) -> Option<Error> {
        let (groups, member) = (&self.groups, self.member());
        if !self.is_remembered()
            || !refuses_clients(groups.replication.host(), &groups.local(member)?)
        {
            return None;
        }
        let other = groups
            .open_member(&self.cluster, &self.key)
            .filter(|it| it != member)?;
        let text = format!(
            "{member} is suspended or short of disk space, so this connection moves to {other}"
        );
        Some(self.send_to(other, 0, &text))
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        if self.is_published {
            self.groups.affinities.release(&self.key);
        }
    }
}
