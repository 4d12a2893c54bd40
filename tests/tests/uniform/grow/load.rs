//! A uniform cluster grows from three nodes to five and shrinks to three, while the same applications put and get.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ferrymq_client::{CcdtSource, Connection, ConnectionOptions, Get, Put, Route};
use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::wait::block_until;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use super::site::Site;

/// Instances of each of the two applications: one for each of five members.
const INSTANCES: usize = 5;

/// Producers wait while so many messages are outstanding. On a slow machine they would outrun the consumers.
const BACKLOG_MAX: usize = 20;

/// What the applications were told.
#[derive(Default)]
struct Ledger {
    acknowledged: Vec<String>,
    received: Vec<String>,
    /// The queue managers to which a consumer was connected when it got a message.
    served_by: BTreeSet<String>,
}

#[derive(Default)]
struct Shared {
    ledger: Mutex<Ledger>,
    producers_stop: AtomicBool,
    consumers_stop: AtomicBool,
}

impl Shared {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap()
    }
}

/// Any error fails an application, and so the test.
struct Load {
    runtime: Runtime,
    shared: Arc<Shared>,
    producers: Vec<JoinHandle<()>>,
    consumers: Vec<JoinHandle<()>>,
}

fn options(site: &Site, application: &str) -> ConnectionOptions {
    let mut options =
        ConnectionOptions::new(Route::Ccdt(CcdtSource::file(site.nodes.path("ccdt.json"))));
    options.queue_manager = "*UNIFORM".parse().unwrap();
    options.application = Some(application.to_owned());
    options.in_doubt_timeout = Some(PATIENCE);
    // By default, a client of a group leaves a member that is silent for 2 s.
    options.heartbeat_timeout = Some(PATIENCE);
    options.connect_timeout = PATIENCE;
    options.tls = site.nodes.application(1).tls;
    options
}

async fn produce(connection: Connection, instance: usize, shared: Arc<Shared>) {
    for number in (0..).take_while(|_| !shared.producers_stop.load(Ordering::Relaxed)) {
        let has_room = {
            let ledger = shared.ledger();
            ledger.acknowledged.len() < ledger.received.len() + BACKLOG_MAX
        };
        tokio::time::sleep(Duration::from_millis(50)).await;
        if !has_room {
            continue;
        }
        let order = format!("{instance}.{number}");
        let put = connection.put(Put::queue("ORDERS").text(order.clone()).persistent());
        Box::pin(put).await.expect("put");
        shared.ledger().acknowledged.push(order);
    }
}

async fn consume(connection: Connection, shared: Arc<Shared>) {
    while !shared.consumers_stop.load(Ordering::Relaxed) {
        let get = connection.get(Get::queue("ORDERS").wait(Duration::from_millis(500)));
        if let Some(message) = Box::pin(get).await.expect("get") {
            let mut ledger = shared.ledger();
            ledger
                .received
                .push(String::from_utf8(message.data.to_vec()).unwrap());
            ledger.served_by.extend(connection.queue_manager());
        }
    }
}

impl Load {
    fn start(site: &Site) -> Self {
        let (runtime, shared) = (Runtime::new().unwrap(), Arc::<Shared>::default());
        let connect = |application| {
            let connecting = Box::pin(Connection::connect(options(site, application)));
            runtime.block_on(connecting).expect("connect")
        };
        let producer = |instance| runtime.spawn(produce(connect("shop"), instance, shared.clone()));
        let consumer = |_| runtime.spawn(consume(connect("warehouse"), shared.clone()));
        Self {
            producers: (0..INSTANCES).map(producer).collect(),
            consumers: (0..INSTANCES).map(consumer).collect(),
            runtime,
            shared,
        }
    }

    fn wait(&self, what: &str, is_done: impl Fn(&Ledger) -> bool) {
        block_until(|| {
            let mut tasks = self.producers.iter().chain(&self.consumers);
            assert!(!tasks.any(JoinHandle::is_finished), "an application failed");
            let ledger = self.shared.ledger();
            let (put, got) = (ledger.acknowledged.len(), ledger.received.len());
            let state = format!("{what}: {put} put, {got} got from {:?}", ledger.served_by);
            is_done(&ledger).then_some(()).ok_or(state)
        });
    }

    /// Waits until more messages have arrived than were put before this call.
    fn advance(&self) {
        let goal = self.shared.ledger().acknowledged.len() + 20;
        self.wait("more messages", |ledger| ledger.received.len() >= goal);
    }

    /// Ends the applications, and checks that each message has arrived once.
    fn finish(mut self) {
        self.shared.producers_stop.store(true, Ordering::Relaxed);
        for producer in std::mem::take(&mut self.producers) {
            self.runtime.block_on(producer).unwrap();
        }
        self.wait("all messages", |l| l.received.len() >= l.acknowledged.len());
        self.shared.consumers_stop.store(true, Ordering::Relaxed);
        for consumer in self.consumers {
            self.runtime.block_on(consumer).unwrap();
        }
        let mut ledger = self.shared.ledger();
        ledger.acknowledged.sort();
        ledger.received.sort();
        assert_eq!(ledger.received, ledger.acknowledged);
    }
}

#[test]
fn a_cluster_grows_to_five_nodes_and_shrinks_to_three_under_load_and_loses_no_message() {
    let mut site = Site::start(&["--replicas=3", "--uniform"], "");
    // The channels of a deleted member are closed.
    site.nodes
        .expect_logged(&["is not a member of this queue manager's uniform cluster"]);
    let load = Load::start(&site);
    load.advance();
    for node in [4, 5] {
        site.add_node(node, None);
    }
    for name in ["QM4", "QM5"] {
        site.run(&format!("qmgr create {name}"));
        assert_eq!(site.listed(name)["uniform_cluster"], "UNIFORM");
    }
    load.wait("consumers on all members", |l| l.served_by.len() == 5);

    site.nodes.kill(4);
    load.advance();
    site.restart(4);
    site.run("replica status --wait --timeout 2m");

    site.refuse("qmgr delete QM1", 1, &["--hand-over"]);
    // One of the first members goes, and one of the new ones stays and moves.
    for name in ["QM5", "QM2"] {
        site.run(&format!("qmgr delete {name} --hand-over"));
    }
    for node in [5, 4] {
        site.run(&format!("cluster drain node{node}"));
        site.run(&format!("cluster leave node{node} --yes"));
        site.nodes.kill(node);
    }
    load.shared.ledger().served_by.clear();
    load.wait("consumers on the remaining members", |ledger| {
        ["QM1", "QM3", "QM4"]
            .iter()
            .all(|name| ledger.served_by.contains(*name))
    });
    load.finish();
    for name in ["QM1", "QM3", "QM4"] {
        site.wait_depth(name, "ORDERS", 0);
    }
}
