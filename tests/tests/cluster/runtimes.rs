//! The harness runs nodes on both runtimes, whatever the machine.

use std::fs;

use ferrymq_tests::cluster::{Nodes, network_threads};
use ferrymq_tests::command_line::assert_has;

#[tokio::test]
async fn each_node_runs_the_runtime_that_the_harness_chose() {
    let nodes = Nodes::started(2, false).await;
    for number in nodes.numbers() {
        let (_, chosen) = network_threads(number);
        let log = nodes.wait_logged(number, "FMQ9523I").await;
        assert_has(&log, &format!(r#""threads":{}"#, chosen.display()));
        let tasks = fs::read_dir(format!("/proc/{}/task", nodes.process_id(number))).unwrap();
        let mut names = tasks.flat_map(|task| fs::read_to_string(task?.path().join("comm")));
        // Only the one-thread runtime has a thread of this name.
        assert_eq!(names.any(|name| name == "network\n"), chosen == "1");
    }
}
