//! A machine with many processors and little memory.

use ferrymq_tests::command_line::json;
use ferrymq_tests::wait::{block_until, require};

use crate::machine::support::{Node, http};

fn start(limit: &str, variables: &str) -> Node {
    let mut node = Node::new();
    node.configure(
        "[storage]",
        &format!("[limits]\nmemory = '{limit}'\n[storage]"),
    );
    let shell = format!("unset FERRYMQ_NETWORK_THREADS && export {variables}");
    assert!(node.start_after(&shell, node.log_file()));
    node
}

fn used_mebibytes(node: &Node) -> f64 {
    let (_, scrape) = http(&node.monitoring, "/metrics?family=memory");
    let line = scrape
        .lines()
        .find(|line| line.starts_with("ferrymq_memory_used_bytes"));
    let bytes = line.and_then(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
    bytes.expect("the metric") / 1024.0 / 1024.0
}

#[test]
fn regression_the_memory_limit_bounds_the_network_threads() {
    for (variables, threads) in [
        ("FERRYMQ_NETWORK_THREADS=64", 4),
        ("TOKIO_WORKER_THREADS=64", 4),
        ("FERRYMQ_NETWORK_THREADS=1 TOKIO_WORKER_THREADS=64", 1),
    ] {
        let node = start("256MiB", variables);
        let line = block_until(|| {
            let log = node.log();
            let line = log.lines().find(|line| line.contains("FMQ9523I"));
            line.map(json).ok_or(log)
        });
        assert_eq!(line["inserts"]["threads"], threads, "{variables}");
    }
}

#[test]
fn regression_idle_network_threads_return_their_memory() {
    let node = start("1GiB", "TOKIO_WORKER_THREADS=16 MIMALLOC_ALLOW_THP=0");
    node.mqsc("DEFINE QLOCAL(Q)");
    let before = used_mebibytes(&node);
    // Each thread keeps pages for each size.
    for size in [100, 140, 200, 280, 400] {
        let line = format!(
            "bench putget --queue Q --nonpersistent --clients 32 --window 1 --messages 2 --size {size}KiB"
        );
        node.run(&Vec::from_iter(line.split(' ')), 0);
    }
    node.mqsc("CLEAR QLOCAL(Q)");
    block_until(|| {
        // Frequent scrapes would keep the node from becoming idle.
        std::thread::sleep(std::time::Duration::from_secs(2));
        let kept = used_mebibytes(&node) - before;
        require(kept < 30.0, format!("{kept} MiB are kept"))
    });
}
