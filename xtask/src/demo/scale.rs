//! A uniform cluster grows from three nodes to five and shrinks to three, under load and with a kill on the way.

use ferrymq_launcher::Result;

use super::cluster::Demo;
use super::load::Load;
use super::{Point, Shown};

pub(super) const POINTS: [Point; 1] = [(
    "Three nodes become five and three again, and the applications keep running",
    show,
)];

const ADDED: [usize; 2] = [4, 5];

fn show(demo: &mut Demo) -> Shown {
    admin(demo, "replica status --wait")?;
    step("The applications connect to *UNIFORM. Their CCDT lists three nodes");
    let load = Load::start(demo)?;
    load.advance(demo)?;

    step("Two nodes join, and each gets a queue manager");
    for number in ADDED {
        add_node(demo, number)?;
    }
    for number in ADDED {
        admin(demo, &format!("qmgr create QM{number} --node node{number}"))?;
    }
    admin(demo, "replica status --wait --quiet")?;
    admin(demo, "cluster balance --replicas")?;
    for number in ADDED {
        demo.wait(&format!("a consumer on QM{number}"), || {
            has_consumer(demo, number).then_some(())
        })?;
    }
    admin(demo, "qmgr list")?;
    load.advance(demo)?;

    step("A node is killed, and returns");
    demo.kill_node(2)?;
    load.advance(demo)?;
    admin(demo, "qmgr list")?;
    demo.start_node(2)?;
    admin(demo, "replica status --wait")?;
    load.advance(demo)?;

    step("The two queue managers hand over, and their nodes are drained and leave");
    for number in ADDED {
        admin(demo, &format!("qmgr delete QM{number} --hand-over"))?;
    }
    for number in ADDED {
        admin(demo, &format!("cluster drain node{number}"))?;
        admin(demo, &format!("cluster leave node{number} --yes"))?;
        demo.kill_node(number)?;
    }
    admin(demo, "qmgr list")?;
    load.advance(demo)?;
    load.finish(demo)
}

fn step(title: &str) {
    println!("\n--- {title}\n");
}

fn admin(demo: &Demo, line: &str) -> Result<String> {
    demo.show(&format!("--context admin1 {line}"))
}

/// Whether ORDERS on a queue manager has an application waiting for messages.
fn has_consumer(demo: &Demo, number: usize) -> bool {
    let display = format!("--context admin1 mqsc QM{number} -e 'DISPLAY QSTATUS(ORDERS) IPPROCS'");
    let shown = demo.launcher.run(&display);
    shown.is_ok_and(|shown| !shown.contains("IPPROCS(0)"))
}

fn add_node(demo: &mut Demo, number: usize) -> Result<()> {
    demo.cluster.add_node()?;
    println!("(node{number} has a certificate, and a configuration without queue managers)");
    let join = format!("cluster join --unattended --config node{number}/ferrymq.toml");
    admin(demo, &join)?;
    demo.start_node(number)
}
