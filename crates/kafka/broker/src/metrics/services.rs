//! The metrics of connectors and other services that run in the process. They are clients of the node, and report their own values.

use std::fmt;

use parking_lot::Mutex;

use super::exposition::{Exposition, Labels};
use super::metric::Kind;
use super::table::{connectors, groups, services};

/// A value of a metric: its name as Prometheus shows it, its labels, and the value.
pub type Sample = (&'static str, Vec<(&'static str, String)>, f64);

/// Returns the current values.
pub type ReadSamples = Box<dyn Fn() -> Vec<Sample> + Send + Sync>;

/// Where the values come from.
#[derive(Default)]
pub struct ServiceMetrics(Mutex<Vec<ReadSamples>>);

impl fmt::Debug for ServiceMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceMetrics").finish_non_exhaustive()
    }
}

impl ServiceMetrics {
    /// Shows these values, too, from now on.
    pub fn read_from(&self, samples: ReadSamples) {
        self.0.lock().push(samples);
    }

    pub(super) fn encode(&self, out: &mut Exposition) {
        let samples: Vec<Sample> = self.0.lock().iter().flat_map(|read| read()).collect();
        for metric in
            [groups::FAMILY, connectors::FAMILY, services::FAMILY].iter().flat_map(|family| family.metrics)
        {
            let name = metric.exported();
            let found = samples.iter().filter(|(found, ..)| *found == name);
            let values: Vec<(Labels, f64)> =
                found.map(|(_, labels, value)| (labels.clone(), *value)).collect();
            let values = values.into_iter();
            match metric.kind {
                Kind::Counter => {
                    out.counters(metric, values.map(|(labels, value)| (labels, value as u64)));
                }
                Kind::Gauge | Kind::Summary => out.gauges(metric, values),
            }
        }
    }
}
