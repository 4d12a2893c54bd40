//! The scripts of a node that is stopped while it starts.

use super::rig::Rig;
use crate::commands::{EVERYTHING, run_all};

#[tokio::test]
async fn regression_a_script_runs_to_its_end_after_a_stop_was_requested() {
    let rig = Rig::start().await;
    let local = &rig.server().queue_managers().all_local()[0];
    let script = [
        "DEFINE QLOCAL(LATER)",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(LATER)",
        "DELETE QLOCAL(PRIVATE)",
        "SET CHLAUTH(EVE) TYPE(BLOCKUSER) USERLIST('eve')",
    ]
    .map(str::to_owned);
    rig.server().host().shutdown().cancel();
    let answers = Box::pin(run_all(
        rig.server(),
        local,
        &script,
        "rig",
        None,
        EVERYTHING,
    ))
    .await;
    let done = answers.iter().filter(|it| it.is_done());
    assert_eq!(done.count(), script.len(), "{answers:?}");
    rig.stop().await;
}
