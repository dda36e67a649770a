//! Files generated from the table of metrics: the reference page, a dashboard for Grafana and alert rules for Prometheus.

mod alerts;
mod dashboard;
mod page;

pub use alerts::alert_rules;
pub use dashboard::dashboard;
pub use page::reference_page;

use super::metric::{Alert, Limit, Metric};
use super::table::FAMILIES;

/// All alerts, each with its metric.
fn alerts() -> impl Iterator<Item = (&'static Metric, Alert)> {
    let metrics = FAMILIES.iter().flat_map(|family| family.metrics.iter().copied());
    metrics.flat_map(|metric| metric.alerts.into_iter().flatten().map(move |alert| (metric, alert)))
}

impl Limit {
    /// The condition, to be added to the alert's expression.
    fn comparison(self) -> String {
        match self {
            Self::Above(limit) => format!("> {limit}"),
            Self::Below(limit) => format!("< {limit}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::metrics::metric::Graph;

    #[test]
    fn metrics_and_alerts_are_well_formed() {
        let mut names = BTreeSet::new();
        for metric in FAMILIES.iter().flat_map(|family| family.metrics) {
            assert!(names.insert(metric.name), "{} is declared twice", metric.name);
            assert!(!metric.help.ends_with('.') && !metric.help.is_empty(), "{}", metric.name);
            assert!(metric.advice.is_empty() || metric.advice.ends_with('.'), "{}", metric.name);
            if let Some(Graph::Largest(label)) = metric.graph {
                assert!(metric.labels.contains(&label), "{} has no label {label}", metric.name);
            }
        }
        let alerts: Vec<_> = alerts().collect();
        assert!(alerts.iter().all(|(metric, alert)| alert.expression.contains(&metric.exported())));
        let unique: BTreeSet<_> = alerts.iter().map(|(_, alert)| alert.name).collect();
        assert_eq!(unique.len(), alerts.len());
    }
}
