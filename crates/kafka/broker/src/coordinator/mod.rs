//! The coordinators of groups, transactions and share groups, which keep their state in internal topics.
//!
//! A `Coordinators` has the coordinators of one internal topic: one for each partition that this node leads. A
//! coordinator is a task that owns an inbox and a `Core`, the state machine. It loads the partition and passes
//! requests to the core one by one. It appends the records that the core returns, some of them gathered into
//! one batch, and responds once they are replicated. The tasks have threads of their own, so that neither loading nor a slow disk
//! delays a connection.

mod append;
mod core;
mod gather;
pub mod group;
mod handle;
mod loader;
mod loads;
mod shard;
mod shards;
pub mod share;
mod stall;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod threads;
pub mod transaction;

pub(crate) use self::core::{ActionRunner, Core, Effects, MetadataChange, Origin};
pub(crate) use self::gather::Linger;
pub(crate) use self::handle::WeakShard;
pub(crate) use self::shards::{CoordinatorOptions, Coordinators};

/// The topic with the state of groups and their committed offsets.
pub const CONSUMER_OFFSETS: &str = "__consumer_offsets";
/// The topic with the state of transactions.
pub const TRANSACTION_STATE: &str = "__transaction_state";
/// The topic with the state of share partitions.
pub const SHARE_GROUP_STATE: &str = "__share_group_state";
