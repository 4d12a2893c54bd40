//! Runs many requests side by side.

use futures::StreamExt as _;

/// So many requests share a write to the journal.
const AT_ONCE: usize = 64;

/// The results are in the order of their completion.
pub(crate) async fn run_together<F: Future>(steps: Vec<F>) -> Vec<F::Output> {
    let running = futures::stream::iter(steps).buffer_unordered(AT_ONCE);
    running.collect().await
}
