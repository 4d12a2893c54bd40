//! Bounds the CPU and memory that unauthenticated callers can spend on password hashes and token signatures.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ferrymq_proto::status::CallError;
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Checks that run or wait.
const PENDING_MAX: usize = 256;
/// Of those, from one IP address: one noisy host leaves room for the others.
const PENDING_PER_ADDRESS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct VerifierPool {
    running: Arc<Semaphore>,
    pending: Mutex<BTreeMap<IpAddr, usize>>,
}

/// A place among the pending checks.
struct Ticket<'a> {
    pool: &'a VerifierPool,
    address: IpAddr,
}

impl VerifierPool {
    pub(super) fn new(concurrent: usize) -> Self {
        Self {
            running: Arc::new(Semaphore::new(concurrent)),
            pending: Mutex::default(),
        }
    }

    /// Runs `check` on a blocking thread when its turn comes. Fails at once with 2537 if too many are pending.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        address: IpAddr,
        check: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let busy = || {
            super::error(
                ReasonCode::CHANNEL_NOT_AVAILABLE,
                "too many credentials are waiting to be checked; try again",
            )
        };
        let _ticket = self.ticket(address).ok_or_else(busy)?;
        let permit = Arc::clone(&self.running)
            .acquire_owned()
            .await
            .map_err(|_| busy())?;
        // The thread holds the permit, because it runs on if the caller disconnects.
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            check()
        });
        checked
            .await
            .map_err(|cause| super::error(ReasonCode::UNEXPECTED_ERROR, cause.to_string()))
    }

    fn ticket(&self, address: IpAddr) -> Option<Ticket<'_>> {
        let mut pending = self.pending.lock();
        if pending.values().sum::<usize>() >= PENDING_MAX {
            return None;
        }
        let count = pending.entry(address).or_default();
        (*count < PENDING_PER_ADDRESS_MAX).then(|| {
            *count += 1;
            Ticket {
                pool: self,
                address,
            }
        })
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut pending = self.pool.pending.lock();
        if let Some(count) = pending.remove(&self.address).filter(|count| *count > 1) {
            pending.insert(self.address, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn excess_checks_are_refused_at_once_and_cancelled_ones_free_their_place() {
        let pool = VerifierPool::new(0);
        let check = |host| Box::pin(pool.run(IpAddr::from([127, 0, 0, host]), || ()));
        let refusal = |host| {
            check(host)
                .now_or_never()
                .map(|result| result.unwrap_err().reason)
        };
        let mut waiting = Vec::new();
        for host in 1..=4 {
            for _ in 0..PENDING_PER_ADDRESS_MAX {
                let mut pending = check(host);
                assert!(pending.as_mut().now_or_never().is_none());
                waiting.push(pending);
            }
            assert_eq!(refusal(host), Some(ReasonCode::CHANNEL_NOT_AVAILABLE));
        }
        assert_eq!(refusal(5), Some(ReasonCode::CHANNEL_NOT_AVAILABLE));
        waiting.clear();
        assert_eq!(refusal(1), None);
        assert!(pool.pending.lock().is_empty());
    }
}
