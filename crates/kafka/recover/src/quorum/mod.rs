//! One survivor becomes the only voter.
//!
//! [`Survivor`] is what a node's disks hold, and [`Plan`] the records that continue its metadata log. [`StoppedNode`] appends them.
//! The log is only extended, so nodes that have a part of it follow the survivor as any other leader.

mod logs;
mod node;
mod plan;
#[cfg(test)]
mod tests;

pub use logs::StoredLog;
pub use node::{StoppedNode, Survivor};
pub use plan::Plan;
