//! Numbers at one moment, by name and labels.

use std::collections::BTreeMap;
use std::fmt;

use ferrymq_journal::Latencies;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use crate::config::NodeConfig;

/// What a number is of.
pub(super) type Labels = Vec<(&'static str, String)>;

type Values = Vec<(Labels, f64)>;

/// What a metric is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A number that goes up and down.
    Gauge,
    /// One that only grows, from 0 at the start of the node. `_total` is added to its name.
    Counter,
}

/// A metric: its name without `ferrymq_`, what it is, and what it says.
#[derive(Debug, Clone, Copy)]
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) help: &'static str,
}

/// A metric of durations in seconds, named as a [`Metric`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Histogram {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
}

/// All numbers of one moment.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// Only metrics whose name begins so.
    family: Option<String>,
    metrics: BTreeMap<&'static str, (Metric, Values)>,
    histograms: BTreeMap<Histogram, Vec<(Labels, Latencies)>>,
}

impl Reading {
    pub(super) fn of(family: Option<String>) -> Self {
        Self {
            family,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, metric: Metric, labels: Labels, value: f64) {
        let family = self.family.as_deref().unwrap_or_default();
        if metric.name.starts_with(family) {
            let (_, values) = self
                .metrics
                .entry(metric.name)
                .or_insert_with(|| (metric, Vec::new()));
            values.push((labels, value));
        }
    }

    pub(super) fn add_times(&mut self, histogram: Histogram, labels: Labels, times: &Latencies) {
        if histogram
            .name
            .starts_with(self.family.as_deref().unwrap_or_default())
        {
            self.histograms
                .entry(histogram)
                .or_default()
                .push((labels, *times));
        }
    }

    /// In the text format of OpenMetrics.
    pub(super) fn into_text(self, config: &NodeConfig) -> Result<String, String> {
        let node = ("node".into(), config.node.name.clone().into());
        let mut registry = Registry::with_prefix_and_labels("ferrymq", [node].into_iter());
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        text::encode(&mut text, &registry).map_err(|error| error.to_string())?;
        Ok(text)
    }
}

impl Collector for Reading {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        for (metric, values) in self.metrics.values() {
            let kind = match metric.kind {
                Kind::Gauge => MetricType::Gauge,
                Kind::Counter => MetricType::Counter,
            };
            let mut described = encoder.encode_descriptor(metric.name, metric.help, None, kind)?;
            for (labels, value) in values {
                let mut labelled = described.encode_family(labels)?;
                match metric.kind {
                    Kind::Gauge => labelled.encode_gauge(value)?,
                    Kind::Counter => labelled.encode_counter::<NoLabelSet, _, f64>(value, None)?,
                }
            }
        }
        for (Histogram { name, help }, values) in &self.histograms {
            let mut described =
                encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
            for (labels, times) in values {
                let buckets = Vec::from_iter(times.buckets());
                let count = buckets.iter().map(|(_, count)| count).sum();
                let mut labelled = described.encode_family(labels)?;
                labelled.encode_histogram::<NoLabelSet>(
                    times.sum().as_secs_f64(),
                    count,
                    &buckets,
                    None,
                )?;
            }
        }
        Ok(())
    }
}
