//! Plans that move replicas and leaders between brokers: to empty some of them, or to even out disks, traffic and leaders.
//!
//! The crate does no IO, reads no clock and is not random. Its shell, in `ottla drain` and `ottla balance`, describes a [`Cluster`],
//! gets a [`Plan`] from [`drain`] or [`balance`], and asks a [`Mover`] which moves may begin. No state outlasts a run: a plan follows
//! from the cluster as it is, so a run can end anywhere and the next one continues.

mod cluster;
mod cost;
pub mod messages;
mod mover;
mod plan;
mod planner;
#[cfg(test)]
mod tests;

pub use cluster::{Broker, BrokerState, Cluster, Disk, Partition, PartitionId, Traffic};
pub use cost::Tolerance;
pub use mover::{Mover, Progress};
pub use plan::{BrokerLoad, Move, Obstacle, Plan};
pub use planner::{balance, balance_with_replicas, drain, replicate};
