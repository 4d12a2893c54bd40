//! A uniform cluster grows from three nodes to five and shrinks to three, under load and with a kill on the way.

use std::fs;
use std::net::TcpListener;

use super::cluster::Cluster;
use super::load::Load;
use super::{Point, Shown};

pub(super) const POINTS: [Point; 1] = [(
    "Three nodes become five and three again, and the applications keep running",
    show,
)];

const ADDED: [usize; 2] = [4, 5];

fn show(cluster: &mut Cluster) -> Shown {
    admin(cluster, "replica status --wait")?;
    step("The applications connect to *UNIFORM. Their CCDT lists three nodes");
    let load = Load::start(cluster)?;
    load.advance(cluster)?;

    step("Two nodes join, and each gets a queue manager");
    for number in ADDED {
        add_node(cluster, number)?;
    }
    for number in ADDED {
        admin(
            cluster,
            &format!("qmgr create QM{number} --node node{number}"),
        )?;
    }
    admin(cluster, "replica status --wait --quiet")?;
    admin(cluster, "cluster balance --replicas")?;
    for number in ADDED {
        cluster.wait(&format!("a consumer on QM{number}"), || {
            has_consumer(cluster, number).then_some(())
        })?;
    }
    admin(cluster, "qmgr list")?;
    load.advance(cluster)?;

    step("A node is killed, and returns");
    cluster.kill_node(2)?;
    load.advance(cluster)?;
    admin(cluster, "qmgr list")?;
    cluster.start_node(2)?;
    admin(cluster, "replica status --wait")?;
    load.advance(cluster)?;

    step("The two queue managers hand over, and their nodes are drained and leave");
    for number in ADDED {
        admin(cluster, &format!("qmgr delete QM{number} --hand-over"))?;
    }
    for number in ADDED {
        admin(cluster, &format!("cluster drain node{number}"))?;
        admin(cluster, &format!("cluster leave node{number} --yes"))?;
        cluster.kill_node(number)?;
    }
    admin(cluster, "qmgr list")?;
    load.advance(cluster)?;
    load.finish(cluster)
}

fn step(title: &str) {
    println!("\n--- {title}\n");
}

/// Shows a command of the administrator whose arguments have no blanks.
fn admin(cluster: &Cluster, line: &str) -> Result<(), String> {
    let arguments = ["--context", "admin1"].into_iter().chain(line.split(' '));
    cluster.show(&Vec::from_iter(arguments)).map(drop)
}

/// Whether ORDERS on a queue manager has an application waiting for messages.
fn has_consumer(cluster: &Cluster, number: usize) -> bool {
    let (name, display) = (format!("QM{number}"), "DISPLAY QSTATUS(ORDERS) IPPROCS");
    let shown = cluster.run(&["--context", "admin1", "mqsc", &name, "-e", display], None);
    shown.is_ok_and(|shown| !shown.contains("IPPROCS(0)"))
}

/// Gives a node a certificate and a configuration without queue managers, and lets it join.
fn add_node(cluster: &mut Cluster, number: usize) -> Result<(), String> {
    let node = format!("node{number}");
    fs::create_dir(cluster.path(&node)).map_err(|e| format!("create {node}: {e}"))?;
    admin(
        cluster,
        &format!(
            "cert server CN={node},OU=Nodes,O=FerryMQ --san 127.0.0.1 --dir certs --out {node}/node"
        ),
    )?;
    let free = || TcpListener::bind("127.0.0.1:0").map_err(|e| format!("find a free port: {e}"));
    let [mq, peer] = [free()?, free()?].map(|port| port.local_addr().map_err(|e| e.to_string()));
    let config = format!(
        "[node]\nname = \"{node}\"\ndata_dir = \"data\"\n\n\
         [listen]\nmq = \"{}\"\npeer = \"{}\"\n\n\
         [tls]\ncert = \"node.crt\"\nkey = \"node.key\"\nca = \"../certs/ca.crt\"\n\n\
         [auth]\nadmin_peers = [\"OU=Administrators,O=FerryMQ\"]\n",
        mq?, peer?
    );
    let file = format!("{node}/ferrymq.toml");
    fs::write(cluster.path(&file), config).map_err(|e| format!("write {file}: {e}"))?;
    admin(
        cluster,
        &format!("cluster join --unattended --config {file}"),
    )?;
    cluster.start_node(number)?;
    cluster.wait(&format!("{node} to be ready"), || {
        let log = fs::read_to_string(cluster.log_file(number)).ok()?;
        log.contains("FMQ9043I").then_some(())
    })
}
