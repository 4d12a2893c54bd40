//! Generated JMS programs give the same results on a node as on Artemis. `FERRYMQ_JMS_SEEDS=1-1000` runs more of them.

use std::env;
use std::path::Path;

use ferrymq_tests::amqp::{Endpoint, Library, StockClient, run};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::skip::skipped;

const SEEDS: &str = "1-8";

/// As in `ferrymq dev`, queues are created on first use, and JMS groups keep their order.
const OBJECTS: [&str; 4] = [
    "DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED) ORDERKEY('JMSXGroupID')",
    "DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(AUTO)",
    "ALTER QMODEL(SYSTEM.DURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')",
    "ALTER QMODEL(SYSTEM.NDURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')",
];

#[tokio::test]
async fn generated_jms_programs_give_the_same_results_as_on_artemis() {
    let Some(jms) = StockClient::find(Library::Jms) else {
        return;
    };
    let home = Path::new(&env::var_os("FERRYMQ_AMQP_CLIENTS").unwrap()).join("artemis");
    if !home.is_dir() {
        skipped("the comparison with Artemis, which `cargo xtask test --all` installs");
        return;
    }
    let mut nodes = Nodes::prepare_plain(1).await;
    nodes.listen_amqp(1);
    nodes.start_all().await;
    for command in OBJECTS {
        nodes.define(1, command).await;
    }
    let seeds = env::var("FERRYMQ_JMS_SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    let mut program = jms.program(&Endpoint::of(&nodes, 1), "CompareWithArtemis");
    eprint!("{}", run(program.env("ARTEMIS_HOME", home).arg(seeds)));
}
