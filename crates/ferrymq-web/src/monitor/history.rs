//! The last hour of a queue manager's samples, for charts.

use std::collections::{HashMap, VecDeque};

use super::Sample;
use ferrymq_proto::admin_v1 as pb;

const WINDOW_MS: u64 = 3_600_000;
/// Samples within one step become one point.
const STEP_MS: u64 = 10_000;
/// Metrics beyond this have no history. A queue has up to three, and a dead-letter group one.
const SERIES_MAX: usize = 3000;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Metric {
    PutRate,
    GetRate,
    Depth,
    DeadLetters,
    QueueDepth(String),
    QueuePutRate(String),
    QueueGetRate(String),
    Group {
        queue: String,
        origin: (String, String),
        reason: u32,
        cause_hash: Option<u64>,
    },
}

impl Metric {
    const fn is_rate(&self) -> bool {
        matches!(
            self,
            Self::PutRate | Self::GetRate | Self::QueuePutRate(_) | Self::QueueGetRate(_)
        )
    }

    pub(crate) fn group(group: &pb::DeadGroup) -> Self {
        Self::Group {
            queue: group.queue.clone(),
            origin: (
                group.origin_queue.clone(),
                group.origin_queue_manager.clone(),
            ),
            reason: group.reason,
            cause_hash: group.cause_hash,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Point {
    pub(crate) time_ms: u64,
    pub(crate) value: f64,
}

#[derive(Debug, Default)]
pub(super) struct History {
    series: HashMap<Metric, VecDeque<Point>>,
    /// The time of the previous sample, if every metric that was not zero then has a series.
    complete_at: Option<u64>,
}

impl History {
    pub(super) fn record(&mut self, sample: &Sample) {
        let totals = [
            (Metric::PutRate, sample.rates.put),
            (Metric::GetRate, sample.rates.get),
            (Metric::Depth, sample.depth as f64),
            (Metric::DeadLetters, sample.dead_letters as f64),
        ];
        let groups = sample
            .groups
            .iter()
            .map(|group| (Metric::group(group), group.count as f64));
        let queues = sample.queues.iter().filter(|(queue, _)| queue.depth > 0);
        let queues =
            queues.map(|(queue, _)| (Metric::QueueDepth(queue.name.clone()), queue.depth as f64));
        let busy = sample
            .queues
            .iter()
            .filter(|(_, rates)| rates.put + rates.get > 0.0);
        let rates = busy.flat_map(|(queue, rates)| {
            [
                (Metric::QueuePutRate(queue.name.clone()), rates.put),
                (Metric::QueueGetRate(queue.name.clone()), rates.get),
            ]
        });
        self.record_values(
            sample.time_ms,
            totals.into_iter().chain(groups).chain(queues).chain(rates),
        );
    }

    /// Metrics that are not listed are zero.
    fn record_values(&mut self, time_ms: u64, values: impl Iterator<Item = (Metric, f64)>) {
        let zero = self.complete_at.replace(time_ms).map(|time_ms| Point {
            time_ms,
            value: 0.0,
        });
        for (metric, value) in values {
            if self.series.len() >= SERIES_MAX && !self.series.contains_key(&metric) {
                self.complete_at = None;
                continue;
            }
            let is_rate = metric.is_rate();
            let points = self
                .series
                .entry(metric)
                .or_insert_with(|| zero.into_iter().collect());
            append(points, Point { time_ms, value }, is_rate);
        }
        self.series.retain(|metric, points| {
            if points.back().is_some_and(|last| last.time_ms == time_ms) {
                return true;
            }
            append(
                points,
                Point {
                    time_ms,
                    value: 0.0,
                },
                metric.is_rate(),
            );
            points.iter().any(|point| point.value > 0.0)
        });
    }

    pub(super) fn series(&self, metric: &Metric) -> Vec<Point> {
        self.series
            .get(metric)
            .into_iter()
            .flatten()
            .copied()
            .collect()
    }
}

/// Within a step, the last value of a gauge counts, and the time-weighted mean of a rate.
fn append(points: &mut VecDeque<Point>, mut point: Point, is_rate: bool) {
    // The upper bound drops the points that a clock step backwards left in the future.
    points.retain(|old| {
        (point.time_ms.saturating_sub(WINDOW_MS)..point.time_ms).contains(&old.time_ms)
    });
    let mut newest = points.iter().rev().copied();
    if let (Some(last), Some(before)) = (newest.next(), newest.next())
        && last.time_ms / STEP_MS == point.time_ms / STEP_MS
    {
        if is_rate {
            let share =
                (last.time_ms - before.time_ms) as f64 / (point.time_ms - before.time_ms) as f64;
            point.value = last.value * share + point.value * (1.0 - share);
        }
        points.pop_back();
    }
    points.push_back(point);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_within_a_step_counts_in_the_rate() {
        let mut history = History::default();
        for (time_ms, rate) in [(9_000, 0.0), (11_000, 100.0), (17_000, 0.0)] {
            history.record_values(time_ms, [(Metric::PutRate, rate)].into_iter());
        }
        assert_eq!(
            history.series(&Metric::PutRate).last(),
            Some(&Point {
                time_ms: 17_000,
                value: 25.0
            })
        );
    }

    #[test]
    fn history_is_bounded_and_forgets_drained_queues() {
        let mut history = History::default();
        history.record_values(0, [(Metric::QueueDepth("Q".into()), 5.0)].into_iter());
        for step in 1..=1000 {
            history.record_values(step * 5000, [(Metric::Depth, 1.0)].into_iter());
        }
        assert_eq!(history.series.len(), 1);
        assert_eq!(history.series(&Metric::Depth).len(), 361);
    }
}
