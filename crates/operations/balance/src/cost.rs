//! How far a broker is from its fair share.
//!
//! Brokers get equal shares, except that one whose disk would be crowded gets less of everything. The cost is the sum of the squared
//! deviations from the share, beyond a tolerance. So a cluster within the tolerance has nothing to gain, and no plan.

use crate::plan::BrokerLoad;

/// Disk, traffic, leaders and replicas.
pub(crate) type Load = [f64; 4];

/// The number of replicas only stands for costs that are not measured, such as open files and the time of a start.
const WEIGHTS: Load = [2.0, 1.0, 1.0, 0.25];
/// Deviations are relative to the share, but at least to this: a few bytes are not worth a move.
const SCALES_MIN: Load = [(16 << 20) as f64, (1 << 20) as f64, 1.0, 1.0];
/// A broker's share fills its disk up to this, unless the whole cluster is fuller.
const FILL_CROWDED: f64 = 0.75;

/// How far brokers may be from their share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tolerance {
    /// What a plan aims at.
    Narrow,
    /// What automatic balancing accepts before it begins, so that it does not follow every wobble.
    Wide,
}

impl Tolerance {
    /// Traffic varies more than the rest.
    const fn bands(self) -> Load {
        match self {
            Self::Narrow => [0.025, 0.05, 0.025, 0.025],
            Self::Wide => [0.1, 0.25, 0.1, 0.15],
        }
    }
}

pub(crate) const fn load_of(load: BrokerLoad) -> Load {
    [load.bytes as f64, load.traffic as f64, load.leaders as f64, load.replicas as f64]
}

/// The cost of a load, or the change of one.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    /// Of the deviations beyond the tolerance.
    pub(crate) excess: f64,
    /// Of the whole deviations. It chooses among changes that are worth making.
    pub(crate) whole: f64,
}

impl Cost {
    pub(crate) fn rank(self) -> f64 {
        self.excess + self.whole / 16.0
    }
}

/// A broker's fair share of the load.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Share {
    load: Load,
    bands: Load,
}

impl Share {
    /// The shares of brokers with these capacities in bytes.
    pub(crate) fn of_all(total: Load, capacities: &[f64], tolerance: Tolerance) -> Vec<Self> {
        let fill = FILL_CROWDED.max(total[0] / capacities.iter().sum::<f64>().max(1.0));
        let mut ascending: Vec<usize> = (0..capacities.len()).collect();
        ascending.sort_by(|&one, &other| capacities[one].total_cmp(&capacities[other]));
        let (mut parts, mut left) = (vec![0.0; capacities.len()], 1.0);
        for (done, &broker) in ascending.iter().enumerate() {
            let equal = left / (capacities.len() - done) as f64;
            parts[broker] = equal.min(capacities[broker] * fill / total[0].max(1.0));
            left -= parts[broker];
        }
        let share = |part: f64| Self { load: total.map(|total| total * part), bands: tolerance.bands() };
        parts.into_iter().map(share).collect()
    }

    /// Adds what it costs that a broker's load changes.
    pub(crate) fn add_change(&self, cost: &mut Cost, before: &Load, change: &Load) {
        for kind in (0..4).filter(|&kind| change[kind] != 0.0) {
            let deviation =
                |load: f64| (load - self.load[kind]).abs() / self.load[kind].max(SCALES_MIN[kind]);
            let (old, new) = (deviation(before[kind]), deviation(before[kind] + change[kind]));
            let excess = |deviation: f64| (deviation - self.bands[kind]).max(0.0).powi(2);
            cost.excess += WEIGHTS[kind] * (excess(new) - excess(old));
            cost.whole += WEIGHTS[kind] * (new * new - old * old);
        }
    }
}
