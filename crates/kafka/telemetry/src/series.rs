//! The values of one client's metrics.

use std::collections::BTreeMap;

/// Kind of a metric. It decides how the next push changes the value, and the type under which it is exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Only the last push counts.
    Gauge,
    /// A sum that may fall.
    Sum,
    /// A sum that only grows.
    Counter,
}

/// A metric name with one set of labels.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey {
    /// Name in Prometheus' form, without `_total`.
    pub name: Box<str>,
    /// Kind of the metric.
    pub kind: Kind,
    /// Names and values of the labels, in Prometheus' form.
    pub labels: Box<[(Box<str>, Box<str>)]>,
}

/// How a push changes the value of a series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Change {
    Set(f64),
    Add(f64),
}

pub(crate) type Series = BTreeMap<SeriesKey, f64>;

impl SeriesKey {
    /// Estimates the memory that the series takes, in bytes.
    pub(crate) fn size(&self) -> usize {
        const OF_SERIES: usize = 80;
        const OF_LABEL: usize = 64;
        let labels = self.labels.iter().map(|(name, value)| OF_LABEL + name.len() + value.len());
        OF_SERIES + self.name.len() + labels.sum::<usize>()
    }
}

/// Applies a push. Gauges that it does not contain are removed.
pub(crate) fn apply(series: &mut Series, changes: Vec<(SeriesKey, Change)>) {
    series.retain(|key, _| key.kind != Kind::Gauge);
    for (key, change) in changes {
        match change {
            Change::Set(value) => drop(series.insert(key, value)),
            Change::Add(difference) => *series.entry(key).or_insert(0.0) += difference,
        }
    }
}
