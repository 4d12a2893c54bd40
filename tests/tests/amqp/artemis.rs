//! Generated JMS programs give the same results on a node as on Artemis. `FERRYMQ_JMS_SEEDS=1-1000` runs more of them.
//! So do imported configurations of Artemis and ActiveMQ Classic, or the report names the difference. `FERRYMQ_IMPORT_SEEDS=1-20` runs 200 policies of each.

use std::env;
use std::path::Path;

use ferrymq_tests::amqp::{Endpoint, Library, StockClient, run};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::skip::skipped;

const SEEDS: &str = "1-4";
const IMPORT_SEEDS: &str = "1";

/// As in `ferrymq dev`, queues are created on first use, and JMS groups keep their order.
const OBJECTS: [&str; 5] = [
    "ALTER QMGR DEADQ(SYSTEM.DEAD.LETTER.QUEUE)",
    "DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED) ORDERKEY('JMSXGroupID')",
    "DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(AUTO)",
    "ALTER QMODEL(SYSTEM.DURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')",
    "ALTER QMODEL(SYSTEM.NDURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')",
];

#[tokio::test]
async fn generated_jms_programs_give_the_same_results_as_on_artemis() {
    let seeds = env::var("FERRYMQ_JMS_SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    compare("CompareWithArtemis", &[&seeds]).await;
}

#[tokio::test]
async fn an_import_keeps_the_brokers_behaviour_or_reports_the_difference() {
    let seeds = env::var("FERRYMQ_IMPORT_SEEDS").unwrap_or_else(|_| IMPORT_SEEDS.to_owned());
    compare("CompareImports", &[&seeds, "artemis", "activemq"]).await;
}

async fn compare(class: &str, arguments: &[&str]) {
    let Some(jms) = StockClient::find(Library::Jms) else {
        return;
    };
    let clients = env::var_os("FERRYMQ_AMQP_CLIENTS").unwrap();
    let homes = [("ARTEMIS_HOME", "artemis"), ("CLASSIC_HOME", "classic")]
        .map(|(variable, folder)| (variable, Path::new(&clients).join(folder)));
    if !homes.iter().all(|(_, home)| home.is_dir()) {
        skipped(
            "the comparison with the ActiveMQ brokers, which `cargo xtask test --all` installs",
        );
        return;
    }
    let mut nodes = Nodes::prepare_plain(1).await;
    nodes.listen_amqp(1);
    nodes.start_all().await;
    for command in OBJECTS {
        nodes.define(1, command).await;
    }
    let mut program = jms.program(&Endpoint::of(&nodes, 1), class);
    eprint!("{}", run(program.envs(homes).args(arguments)));
}
