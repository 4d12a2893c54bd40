//! The numbers of one scrape, by metric and labels.

use std::collections::BTreeMap;
use std::fmt;

use ferrymq_deadletter::fits;
use ferrymq_journal::Latencies;
use ferrymq_runtime::config::MetricsSection;
use ferrymq_types::{QueueName, Timestamp};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use serde::Deserialize;

use super::catalog::Metric;

/// The label of all objects beyond `metrics.max_objects` together.
pub(super) const OTHERS: &str = "_other";

pub(super) type Label<'a> = (&'static str, &'a str);
type Series = (Vec<(&'static str, String)>, Sample);

/// The query of a scrape.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Wanted {
    /// Only objects whose name matches: `*` stands for any characters.
    r#match: Option<String>,
    /// Only metrics whose name begins so, after `ferrymq_`.
    family: String,
}

/// The value of one series.
#[derive(Debug)]
pub(super) enum Sample {
    Number(f64),
    Times(Box<Latencies>),
}

impl From<f64> for Sample {
    fn from(value: f64) -> Self {
        Self::Number(value)
    }
}

/// Exact up to 2^53, which no queue or counter reaches.
impl From<u64> for Sample {
    fn from(count: u64) -> Self {
        Self::Number(count as f64)
    }
}

impl From<bool> for Sample {
    fn from(is_so: bool) -> Self {
        Self::Number(is_so.into())
    }
}

pub(super) fn age(since: Option<Timestamp>, now: Timestamp) -> f64 {
    since.map_or(0.0, |since| now.since(since).as_secs_f64())
}

/// The text of a label that may be absent.
pub(super) fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|it| it.to_string()).unwrap_or_default()
}

#[derive(Debug)]
pub(super) struct Reading {
    wanted: Wanted,
    section: MetricsSection,
    metrics: BTreeMap<Metric, Vec<Series>>,
}

impl Reading {
    pub(super) fn new(wanted: Wanted, section: MetricsSection) -> Self {
        Self {
            wanted,
            section,
            metrics: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, metric: Metric, labels: &[Label<'_>], value: impl Into<Sample>) {
        self.push(metric, &[], labels, value.into());
    }

    fn push(&mut self, metric: Metric, first: &[Label<'_>], rest: &[Label<'_>], value: Sample) {
        if metric.describe().0.starts_with(&self.wanted.family) {
            let labels = first.iter().chain(rest);
            let labels = labels.map(|(name, text)| (*name, (*text).to_owned()));
            let all = self.metrics.entry(metric).or_default();
            all.push((labels.collect(), value));
        }
    }

    pub(super) const fn of<'a>(&'a mut self, qmgr: &'a str) -> QueueManagerReading<'a> {
        QueueManagerReading {
            reading: self,
            qmgr,
        }
    }

    /// In the text format of OpenMetrics.
    pub(super) fn into_text(self, node: &str) -> Result<String, String> {
        let node = ("node".into(), node.to_owned().into());
        let mut registry = Registry::with_prefix_and_labels("ferrymq", [node].into_iter());
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        text::encode(&mut text, &registry).map_err(|error| error.to_string())?;
        Ok(text)
    }
}

/// Adds series with the label of one queue manager.
pub(super) struct QueueManagerReading<'a> {
    reading: &'a mut Reading,
    qmgr: &'a str,
}

impl QueueManagerReading<'_> {
    pub(super) fn add(&mut self, metric: Metric, labels: &[Label<'_>], value: impl Into<Sample>) {
        self.reading
            .push(metric, &[("qmgr", self.qmgr)], labels, value.into());
    }

    pub(super) const fn max_objects(&self) -> usize {
        self.reading.section.max_objects
    }

    /// Whether both the configuration and the query include an object.
    pub(super) fn wants(&self, name: &str) -> bool {
        let adapted = QueueName::mq_form(name);
        let matches = |pattern: &str| fits(pattern, name) || pattern == adapted;
        let patterns = self.reading.section.objects.iter();
        let configured = patterns.fold(false, |is_in, pattern| match pattern.strip_prefix('!') {
            Some(pattern) => is_in && !matches(pattern),
            None => is_in || matches(pattern),
        });
        configured && self.reading.wanted.r#match.as_deref().is_none_or(matches)
    }
}

impl Collector for Reading {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        for (metric, series) in &self.metrics {
            let (name, help, kind) = metric.describe();
            let mut described = encoder.encode_descriptor(name, help, None, kind)?;
            for (labels, sample) in series {
                let mut labelled = described.encode_family(labels)?;
                match (sample, kind) {
                    (Sample::Number(value), MetricType::Counter) => {
                        labelled.encode_counter::<NoLabelSet, _, f64>(value, None)?;
                    }
                    (Sample::Number(value), _) => labelled.encode_gauge(value)?,
                    (Sample::Times(times), _) => {
                        let (sum, buckets) =
                            (times.sum().as_secs_f64(), Vec::from_iter(times.buckets()));
                        let count = buckets.iter().map(|(_, count)| count).sum();
                        labelled.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
                    }
                }
            }
        }
        Ok(())
    }
}
