//! A stop does not wait for the rest of a script.

use ferrymq_types::QueueName;

use super::rig::Rig;
use crate::autoconfig::run_commands;
use crate::error::RunError;

#[tokio::test]
async fn regression_a_stop_ends_a_script_at_its_current_command() {
    let rig = Rig::start().await;
    let (server, host) = (rig.server(), rig.server().host());
    let local = &server.queue_managers().all_local()[0];
    let script = ["DELETE QLOCAL(PRIVATE)", "DEFINE QLOCAL(LATER)"].map(str::to_owned);
    let stop = async { host.shutdown().cancel() };
    let (result, ()) = tokio::join!(biased; run_commands(server, local, &script), stop);
    assert!(matches!(result, Err(RunError::Cancelled)), "{result:?}");
    let definitions = host.metadata().current().await.unwrap();
    let own = definitions.queue_managers.get(local.handle.name()).unwrap();
    assert!(own.queue(&QueueName::new("LATER").unwrap()).is_none());
    rig.stop().await;
}
