//! Runs the examples of the client crate.

#[path = "../../../crates/ferrymq-client/examples/consume.rs"]
mod consume;
#[path = "../../../crates/ferrymq-client/examples/put.rs"]
mod put;
#[path = "../../../crates/ferrymq-client/examples/request_reply.rs"]
mod request_reply;
#[path = "../../../crates/ferrymq-client/examples/trace.rs"]
mod trace;

use std::process::Command;

use ferrymq_tests::command_line::{assert_has, check};

use crate::clients::support::Site;

/// The examples read the environment, so the test runs them in a copy of itself that has this variable.
const CHILD: &str = "FERRYMQ_TEST_EXAMPLES";

#[test]
fn the_examples_work() {
    if std::env::var_os(CHILD).is_some() {
        put::main().unwrap();
        request_reply::main().unwrap();
        consume::main().unwrap();
        trace::main().unwrap();
        return;
    }
    let site = tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(Site::start(1));
    let mut child = Command::new(std::env::current_exe().unwrap());
    child
        .args([
            "--exact",
            "clients::examples::the_examples_work",
            "--nocapture",
        ])
        .env_clear();
    child.envs(
        site.command("version")
            .get_envs()
            .map(|(name, value)| (name, value.unwrap())),
    );
    let output = child
        .env(CHILD, "1")
        .env("FERRYMQ_QMGR", "QM1")
        .output()
        .unwrap();
    assert_has(
        &check(&output, 0).0,
        "put at QM1\norder 1001 is shipped\nprocessed order 1001\ncontinuing 00-7d1c9e52a04b4f6c8e3d5b2a19f07c64-3f9a1c7e5b2d8046-01\n",
    );
}
