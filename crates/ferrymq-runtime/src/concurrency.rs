//! Runs many requests side by side.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::StreamExt as _;

/// So many requests share a write to the journal.
const AT_ONCE: usize = 64;

/// The results are in the order of their completion.
pub async fn run_together<F: Future>(steps: Vec<F>) -> Vec<F::Output> {
    let running = futures::stream::iter(steps).buffer_unordered(AT_ONCE);
    running.collect().await
}

/// As [`run_together`], but no step starts after a result for which `stops` is true. The steps that have started run to their end.
pub async fn run_together_until<F: Future>(
    steps: Vec<F>,
    stops: fn(&F::Output) -> bool,
) -> Vec<F::Output> {
    let is_stopped = &AtomicBool::new(false);
    let steps = Vec::from_iter(steps.into_iter().map(|step| async move {
        if is_stopped.load(Ordering::Relaxed) {
            return None;
        }
        let result = step.await;
        is_stopped.fetch_or(stops(&result), Ordering::Relaxed);
        Some(result)
    }));
    run_together(steps).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn after_a_stop_the_running_steps_end_and_no_other_starts() {
        let count = 3 * AT_ONCE;
        for failing in 0..=count {
            let (started, has_failed) = (&Cell::new(0), &Cell::new(false));
            let steps = (0..count).map(|number| async move {
                assert!(!has_failed.get());
                started.set(started.get() + 1);
                tokio::task::yield_now().await;
                has_failed.set(has_failed.get() || number == failing);
                number == failing
            });
            let results = run_together_until(steps.collect(), |failed| *failed).await;
            assert_eq!(results.len(), started.get());
            assert!(results.contains(&true) || results.len() == count);
        }
    }
}
