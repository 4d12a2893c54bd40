//! Closes open connections that would no longer be admitted, and ends readers that have lost their authority. TLS verifies a
//! certificate only at the handshake, and a session is authorised only when it begins.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_runtime::security;
use ferrymq_tls::{TlsIdentity, explain};
use ferrymq_transport::{OpenConnection, PeerInfo};
use ferrymq_types::Timestamp;
use tracing::warn;

use crate::queue_managers::QueueManagers;

/// How often new connections, changed definitions and reloaded TLS files are noticed.
const TICK: Duration = Duration::from_millis(200);
/// How often all conditions are evaluated without a change of definitions: tokens expire.
const CONDITIONS_INTERVAL: Duration = Duration::from_secs(5);
/// How often all chains are verified without a reload: intermediate certificates expire.
const CHAINS_INTERVAL: Duration = Duration::from_secs(300);

pub(super) async fn run(queue_managers: Arc<QueueManagers>) {
    let (mut conditions, mut chains) = (ConditionCheck::default(), ChainCheck::default());
    let mut checked_index = 0;
    loop {
        tokio::select! {
            () = queue_managers.host().cancelled() => return,
            () = tokio::time::sleep(TICK) => {}
        }
        let queue_managers = queue_managers.clone();
        let index = queue_managers.served();
        let has_changed = std::mem::replace(&mut checked_index, index) != index;
        // Thousands of signatures must not occupy a thread that serves clients.
        let checked = tokio::task::spawn_blocking(move || {
            let open = queue_managers.host().connections().registry().open();
            conditions.run(&open, index);
            for local in queue_managers.all_local().iter().filter(|_| has_changed) {
                // The definitions of other queue managers count too.
                local.handle.sessions().begin_round();
                local.handle.sessions().recheck(|_| true);
            }
            if let Some(tls) = queue_managers.host().tls() {
                chains.run(&open, tls.current(), queue_managers.host().clock().now());
            }
            (conditions, chains)
        });
        (conditions, chains) = checked.await.unwrap_or_default();
    }
}

/// Evaluates the conditions that services have attached to connections.
#[derive(Default)]
struct ConditionCheck {
    round: u64,
    /// When the round began, and with which index of the definitions.
    began: Option<(Instant, u64)>,
}

impl ConditionCheck {
    fn run(&mut self, open: &[Arc<OpenConnection>], definitions: u64) {
        if self
            .began
            .is_none_or(|(at, index)| index != definitions || at.elapsed() >= CONDITIONS_INTERVAL)
        {
            self.round += 1;
            self.began = Some((Instant::now(), definitions));
        }
        for connection in open {
            if let Err(why) = connection.peer.evaluate_conditions(self.round) {
                close(&connection.peer, &why);
            }
        }
    }
}

/// Verifies the certificate chains of peers.
#[derive(Default)]
struct ChainCheck {
    /// The newest connection verified in this round. New ones are verified once more, as a handshake can overlap a reload.
    verified_up_to: u64,
    /// When the round began, and with which files.
    began: Option<(Instant, Arc<TlsIdentity>)>,
}

impl ChainCheck {
    fn run(&mut self, open: &[Arc<OpenConnection>], identity: Arc<TlsIdentity>, now: Timestamp) {
        if self.began.as_ref().is_none_or(|(at, files)| {
            !Arc::ptr_eq(files, &identity) || at.elapsed() >= CHAINS_INTERVAL
        }) {
            self.verified_up_to = 0;
            self.began = Some((Instant::now(), identity.clone()));
        }
        let mut results = HashMap::new();
        for connection in open {
            let (peer, role) = (&connection.peer, connection.role);
            let is_new = connection.number > self.verified_up_to;
            self.verified_up_to = self.verified_up_to.max(connection.number);
            if peer
                .certificate
                .as_ref()
                .is_some_and(|certificate| is_new || certificate.not_after < now)
            {
                let verify = || {
                    let verified = identity.verify_open_connection(role, &peer.chain);
                    verified.map(|()| identity.scope_of(role, &peer.chain))
                };
                match results.entry((role, &peer.chain)).or_insert_with(verify) {
                    Ok(scope) if scope.contains(&peer.scope) => {}
                    Ok(_) => close(peer, "the scope of its certificate's CA was narrowed"),
                    Err(error) => close(peer, &explain(error)),
                }
            }
        }
    }
}

fn close(peer: &PeerInfo, why: &str) {
    if !peer.is_disconnected() {
        warn!(id = "FMQ9410W", address = %peer.address, subject = %security::subject(peer), "connection closed: {why}");
        peer.disconnect();
    }
}
