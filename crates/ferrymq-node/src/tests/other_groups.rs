//! A node without a replica learns every change of a group.

use std::pin::pin;
use std::time::Duration;

use ferrymq_admin::commands;
use ferrymq_cluster::replication::{Replication, other_groups};
use ferrymq_replica::GroupStatus;
use futures::FutureExt as _;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::rig::{PATIENCE, Rig};

/// The task gets no turn until both are ready, as on a busy node. Then either may be selected first.
#[tokio::test]
async fn regression_a_change_that_coincides_with_the_timer_is_not_missed() {
    let rig = Rig::start().await;
    let (host, name) = (rig.server().host(), rig.queue_manager().name().clone());
    let alter = format!("ALTER QMGR REPLICAS('{}')", host.config().node.name);
    let queue_managers = rig.server().queue_managers().clone();
    let local = queue_managers.local(&name).unwrap();
    let run = commands::run(rig.server(), &local, &alter, "rig", None, None);
    assert!(Box::pin(run).await.is_done());
    // Its registry has no replica, like that of any other node.
    let observer = Replication::new(queue_managers, mpsc::unbounded_channel().0);
    let mut follow = pin!(other_groups::follow(&observer));
    let (mut entries, key) = (host.gossip().watch("replicas"), format!("{name} 99"));
    for epoch in 100..116 {
        let view = GroupStatus {
            epoch,
            ..GroupStatus::default()
        };
        let value = view.encode();
        host.gossip().publish("replicas", &key, Some(value.clone()));
        let arrived = entries.wait_for(|all| all.get(&key).is_some_and(|it| it.value == value));
        timeout(PATIENCE, arrived).await.unwrap().unwrap();
        sleep(Duration::from_millis(260)).await;
        assert_eq!(follow.as_mut().now_or_never(), None);
        assert_eq!(observer.status(&name).unwrap().epoch, epoch);
    }
    rig.stop().await;
}
