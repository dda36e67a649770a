//! The definition of a metric: its name, its unit, what it means, and when to alert.

/// A metric, as the table declares it.
#[derive(Debug, Clone, Copy)]
pub struct Metric {
    /// As it is exported, without the endings that formats add: `_total` and `_count`.
    pub name: &'static str,
    pub kind: Kind,
    pub(crate) unit: Unit,
    /// All labels that its values may have.
    pub labels: &'static [&'static str],
    /// What is counted or measured, without a full stop.
    pub(crate) help: &'static str,
    /// How to interpret it, in whole sentences; empty where the help says all.
    pub(crate) advice: &'static str,
    /// How the dashboard draws it, if it does.
    pub(crate) graph: Option<Graph>,
    pub(crate) alerts: [Option<Alert>; 2],
}

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It only grows; `_total` is added to its name.
    Counter,
    /// It goes up and down.
    Gauge,
    /// Quantiles of the last minute or two; the name with `_count` has the number of all measurements.
    Summary,
}

/// The unit of a metric's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    /// No unit.
    Number,
    Bytes,
    Milliseconds,
    Seconds,
    /// From 0 to 100.
    Percent,
    /// From 0 to 1.
    Share,
}

/// The lines of a graph.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Graph {
    /// One for each node.
    Node,
    /// One for each value of this label, the ten largest.
    Largest(&'static str),
    /// One for each error code but `NONE`, the ten most frequent.
    Errors,
}

/// When to alert a person.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Alert {
    pub(crate) name: &'static str,
    /// The PromQL expression that is compared with the limit.
    pub(crate) expression: &'static str,
    pub(crate) limit: Limit,
    /// For how long the condition must hold.
    pub(crate) minutes: u32,
    pub(crate) severity: Severity,
    /// What is wrong, as a sentence in which Prometheus replaces `{{ … }}`.
    pub(crate) summary: &'static str,
    /// What to do.
    pub(crate) remedy: &'static str,
}

/// Beyond this limit the alert fires.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Limit {
    Above(f64),
    Below(f64),
}

/// How soon a person must act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    /// Now: clients fail, or records may be lost.
    Critical,
    /// Within the day.
    Warning,
}

/// Metrics of one part of a node.
#[derive(Debug)]
pub struct Family {
    pub(crate) title: &'static str,
    pub metrics: &'static [&'static Metric],
}

impl Metric {
    pub(super) const fn counter(name: &'static str, unit: Unit, help: &'static str) -> Self {
        Self::new(name, Kind::Counter, unit, help)
    }

    pub(super) const fn gauge(name: &'static str, unit: Unit, help: &'static str) -> Self {
        Self::new(name, Kind::Gauge, unit, help)
    }

    pub(super) const fn summary(name: &'static str, unit: Unit, help: &'static str) -> Self {
        Self::new(name, Kind::Summary, unit, help)
    }

    const fn new(name: &'static str, kind: Kind, unit: Unit, help: &'static str) -> Self {
        Self { name, kind, unit, labels: &[], help, advice: "", graph: None, alerts: [None; 2] }
    }

    /// Sets the labels that its values may have.
    pub(super) const fn by(self, labels: &'static [&'static str]) -> Self {
        Self { labels, ..self }
    }

    pub(super) const fn advice(self, advice: &'static str) -> Self {
        Self { advice, ..self }
    }

    pub(super) const fn graph(self, graph: Graph) -> Self {
        Self { graph: Some(graph), ..self }
    }

    /// Adds an alert.
    pub(super) const fn alert(self, alert: Alert) -> Self {
        assert!(self.alerts[0].is_none(), "a metric has at most two alerts");
        Self { alerts: [self.alerts[1], Some(alert)], ..self }
    }

    /// The name of its values; the count of a summary has another one.
    pub fn exported(&self) -> String {
        match self.kind {
            Kind::Counter => format!("{}_total", self.name),
            Kind::Gauge | Kind::Summary => self.name.to_owned(),
        }
    }
}

/// Declares metrics as constants, and the family that holds them all.
macro_rules! family {
    ($title:literal: $($metric:ident = $value:expr;)+) => {
        $(pub const $metric: Metric = $value;)+

        pub const FAMILY: Family = Family { title: $title, metrics: &[$(&$metric),+] };
    };
}

/// PromQL for a count that has grown in the last quarter of an hour. `increase` alone misses a job that fails before its first scrape.
macro_rules! recent_growth {
    ($name:literal) => {
        concat!("((", $name, " unless ", $name, " offset 15m) or increase(", $name, "[15m]))")
    };
}

pub(super) use {family, recent_growth};
