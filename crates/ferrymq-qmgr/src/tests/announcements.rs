//! What a node tells the partners of its queue managers.

use std::collections::BTreeSet;

use ferrymq_proto::storage_v1::placement_proposal::Change;
use tokio::time::timeout;

use super::rig::{PATIENCE, Rig};
use crate::queue_managers::announcements;

/// A sender that it refused while closed would otherwise wait for `SHORTTMR`, and stall a hand-over.
#[tokio::test(flavor = "multi_thread")]
async fn regression_a_queue_manager_is_announced_again_when_its_deletion_is_called_off() {
    let rig = Rig::start().await;
    let (host, objects) = (rig.node().host(), rig.queue_manager().objects());
    let (name, id) = (&objects.attributes.name, objects.attributes.id);
    host.tasks()
        .spawn(announcements::run(rig.node().queue_managers().clone()));
    let (mut entries, mut seen) = (host.gossip().watch("running"), BTreeSet::new());
    for change in [None, Some(Change::Close(7)), Some(Change::Reopen(7))] {
        if let Some(change) = change {
            assert!(
                Box::pin(host.change_placement(name, id, change))
                    .await
                    .unwrap()
            );
        }
        let news = entries.wait_for(|all| {
            all.get(name.as_str())
                .is_some_and(|it| seen.insert(it.value.to_vec()))
        });
        assert!(matches!(timeout(PATIENCE, news).await, Ok(Ok(_))));
    }
    rig.stop().await;
}
