//! Many readers of a topic that share one: what each of them has read, and whether the shared reader's records follow on from it.

mod audience;
mod backlog;
mod positions;
mod topic_position;

pub use audience::Audience;
pub use backlog::Backlog;
pub use positions::{Next, ParsePositionsError, Positions};
pub use topic_position::TopicPosition;
pub(crate) use topic_position::{carry, last_epochs};
