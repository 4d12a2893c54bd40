//! Spaces one client's messages for `--rate`.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::cli::BenchArgs;

#[derive(Debug)]
pub(super) struct Pacer {
    /// The client's share of the rate, as the time between two messages.
    interval: Duration,
    due: Instant,
    /// When the last pause ended.
    woken: Instant,
}

impl Pacer {
    /// `None` without `--rate`. The clients take turns, starting at `start`.
    pub(super) fn for_client(args: &BenchArgs, index: u32, start: Instant) -> Option<Self> {
        let gap = Duration::from_secs(1) / args.rate?;
        Some(Self {
            interval: gap * args.clients,
            due: start + gap * index,
            woken: start,
        })
    }

    /// Waits until the next `messages` are due, and returns the time from which their latency counts.
    ///
    /// A client that is behind counts from the due time, so that a stall shows in every message that it delayed. A timer that
    /// fires late is not the server's latency.
    pub(super) async fn next(&mut self, messages: u32) -> Instant {
        let due = self.due;
        self.due += self.interval * messages;
        if due > Instant::now() {
            tokio::time::sleep_until(due.into()).await;
            self.woken = Instant::now();
        }
        due.max(self.woken)
    }
}

/// Awaits `pause`, and meanwhile hands each of `answers` to `answered` as it arrives, oldest first.
pub(super) async fn collect_during<T, A: Future + Unpin, E>(
    pause: impl Future<Output = T>,
    answers: &mut VecDeque<A>,
    mut answered: impl FnMut(A::Output) -> Result<(), E>,
) -> Result<T, E> {
    let mut pause = std::pin::pin!(pause);
    while let Some(oldest) = answers.front_mut() {
        tokio::select! {
            biased;
            answer = oldest => {
                answers.pop_front();
                answered(answer)?;
            }
            end = &mut pause => return Ok(end),
        }
    }
    Ok(pause.await)
}

#[cfg(test)]
mod tests {
    use futures::channel::oneshot;

    use super::*;

    #[tokio::test]
    async fn regression_an_answer_is_timed_during_the_pause_in_which_it_arrives() {
        let (senders, mut answers): (Vec<_>, VecDeque<_>) =
            (0..3).map(|_| oneshot::channel()).unzip();
        let mut senders = senders.into_iter();
        let pause = async {
            senders.next().unwrap().send(1).unwrap();
            tokio::task::yield_now().await;
        };
        let mut seen = Vec::new();
        collect_during(pause, &mut answers, |answer| answer.map(|n| seen.push(n)))
            .await
            .unwrap();
        assert_eq!((seen, answers.len()), (vec![1], 2));
    }

    #[tokio::test]
    async fn clients_take_turns_and_late_messages_count_from_their_due_time() {
        #[derive(clap::Parser)]
        struct Command {
            #[command(flatten)]
            args: BenchArgs,
        }
        let Command { args } = clap::Parser::parse_from(["bench", "--rate=100", "--clients=4"]);
        let start = Instant::now() - Duration::from_secs(1);
        let mut pacer = Pacer::for_client(&args, 1, start).unwrap();
        for (messages, due) in [(1, 10), (5, 50), (1, 250)] {
            assert_eq!((pacer.next(messages).await - start).as_millis(), due);
        }
    }
}
