//! What a seed chooses for a round. It has no IO.

use std::fmt;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::network::NODES;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) seed: u64,
    /// Whether all topics have `flush.messages=1`.
    pub(super) flushes: bool,
    /// The assignment of each topic's only partition.
    pub(super) replicas: [i32; 3],
    pub(super) outage: Outage,
    /// The nodes of the outage, in the order of their restart. They include all damaged nodes.
    pub(super) stopped: Vec<i32>,
    /// At most one for each node.
    pub(super) damages: Vec<Damage>,
    /// Whether the filled topics reach the disks before the outage, as old records would have.
    pub(super) syncs: bool,
    pub(super) outage_delay: Duration,
    pub(super) restart_pause: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    /// The processes survive. They are only paused, so that no repair begins before the intact copies are counted.
    None,
    CleanStop,
    Kill,
    PowerCut,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Damage {
    pub(super) node: i32,
    pub(super) kind: Kind,
    /// Selects a batch by its offset, since replicas may roll their segments at different places. 100 is the last batch.
    pub(super) percent: i64,
    /// Selects a place in that batch, modulo its size.
    pub(super) bit: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    FlipBit,
    /// The checksum does not cover a header's offset, length and leader epoch, which a random bit would rarely hit.
    FlipHeaderBit,
    ZeroBlock,
    /// Removes only the `.log` file.
    RemoveLog(Segment),
    RemoveSegment(Segment),
    ShortenInBatch,
    /// Leaves a file that is valid by itself.
    ShortenBeforeBatch,
    RestorePartition,
    RestoreDirectory,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Segment {
    First,
    Middle,
    Last,
}

const ONLINE_KINDS: &[Kind] = &[
    Kind::FlipBit,
    Kind::FlipHeaderBit,
    Kind::ZeroBlock,
    Kind::RemoveLog(Segment::First),
    Kind::RemoveLog(Segment::Middle),
    Kind::RemoveSegment(Segment::First),
    Kind::RemoveSegment(Segment::Middle),
];

const OFFLINE_KINDS: &[Kind] = &[
    Kind::RemoveLog(Segment::Last),
    Kind::RemoveSegment(Segment::Last),
    Kind::ShortenInBatch,
    Kind::ShortenBeforeBatch,
    Kind::RestorePartition,
];

const OUTAGES: [Outage; 5] =
    [Outage::None, Outage::CleanStop, Outage::Kill, Outage::PowerCut, Outage::PowerCut];

impl Plan {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);

        // Consecutive seeds take turns, so that a short run has every outage.
        let outage = OUTAGES[(seed % OUTAGES.len() as u64) as usize];
        let is_pure_cut = outage == Outage::PowerCut && random.random_bool(0.4);
        let count = if is_pure_cut { 0 } else { [1, 1, 2, 3, 3][random.random_range(0..5)] };
        let victims = shuffled_nodes(&mut random);
        let stops_one = outage != Outage::None && count <= 1 && random.random_bool(0.4);

        Self {
            seed,
            flushes: false,
            replicas: shuffled_nodes(&mut random),
            outage,
            stopped: if stops_one { vec![victims[0]] } else { shuffled_nodes(&mut random).to_vec() },
            damages: damages(&victims[..count], outage, &mut random),
            syncs: random.random_bool(0.6),
            outage_delay: Duration::from_millis(random.random_range(0..500)),
            restart_pause: Duration::from_millis(random.random_range(0..1200)),
        }
    }

    /// Whether files are damaged after a crash, so that a node knows only what it had recorded some time before.
    pub(super) fn damages_after_crash(&self) -> bool {
        matches!(self.outage, Outage::Kill | Outage::PowerCut) && !self.damages.is_empty()
    }

    /// Whether every committed record must survive, even if only a journal has it.
    pub(super) fn is_lossless(&self) -> bool {
        self.flushes && self.damages.is_empty()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}, leader {}, ", self.seed, self.replicas[0])?;
        match self.outage {
            Outage::None => write!(f, "no outage")?,
            outage => write!(f, "{outage:?} of {:?}", self.stopped)?,
        }

        for Damage { node, kind, percent, .. } in &self.damages {
            write!(f, ", node {node} {kind:?}")?;
            if kind.uses_offset() {
                write!(f, " at {percent}%")?;
            }
        }
        Ok(())
    }
}

impl Kind {
    pub(super) fn is_restore(self) -> bool {
        matches!(self, Self::RestorePartition | Self::RestoreDirectory)
    }

    fn uses_offset(self) -> bool {
        match self {
            Self::RemoveLog(segment) | Self::RemoveSegment(segment) => segment == Segment::Middle,
            other => !other.is_restore(),
        }
    }
}

fn shuffled_nodes(random: &mut ChaCha8Rng) -> [i32; 3] {
    let mut nodes = NODES;
    nodes.shuffle(random);
    nodes
}

fn damages(victims: &[i32], outage: Outage, random: &mut ChaCha8Rng) -> Vec<Damage> {
    let is_offline = outage != Outage::None;
    let kinds = [ONLINE_KINDS, if is_offline { OFFLINE_KINDS } else { &[] }].concat();
    let is_same_place = random.random_bool(0.45);

    let mut damages: Vec<Damage> = Vec::new();
    for &node in victims {
        damages.push(match damages.first() {
            Some(&first) if is_same_place => Damage { node, ..first },
            _ => Damage {
                node,
                kind: kinds[random.random_range(0..kinds.len())],
                // Damage at the end is easily mistaken for a torn write, so it gets extra weight.
                percent: random.random_range(0..125).min(100),
                bit: random.random_range(0..1 << 20),
            },
        });
    }

    // A data directory includes the metadata log, which survives the rollback of only one voter.
    if let Some(first) = damages.first_mut()
        && is_offline
        && !is_same_place
        && random.random_bool(0.25)
    {
        first.kind = Kind::RestoreDirectory;
    }
    damages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_repeat_and_stay_within_the_fault_model() {
        for plan in (0..2000).map(Plan::new) {
            assert_eq!(plan, Plan::new(plan.seed));
            assert!(!plan.damages.is_empty() || plan.outage == Outage::PowerCut, "{plan}");

            for (index, damage) in plan.damages.iter().enumerate() {
                assert!(plan.stopped.contains(&damage.node), "{plan}");
                assert!(plan.outage != Outage::None || ONLINE_KINDS.contains(&damage.kind), "{plan}");
                assert!(damage.kind != Kind::RestoreDirectory || index == 0, "{plan}");
            }
        }
    }

    #[test]
    fn seeds_cover_every_kind_and_extent() {
        let plans: Vec<Plan> = (0..200).map(Plan::new).collect();

        for kind in [ONLINE_KINDS, OFFLINE_KINDS, &[Kind::RestoreDirectory]].concat() {
            assert!(
                plans.iter().flat_map(|plan| &plan.damages).any(|damage| damage.kind == kind),
                "{kind:?}"
            );
        }
        for extent in [(1, 0), (3, 0), (1, 1), (3, 1), (3, 2), (3, 3)] {
            assert!(
                plans.iter().any(|plan| (plan.stopped.len(), plan.damages.len()) == extent),
                "{extent:?}"
            );
        }
        for is_same in [true, false] {
            assert!(
                plans.iter().any(|plan| matches!(plan.damages[..], [a, _, c] if (a.bit == c.bit) == is_same))
            );
        }
    }
}
