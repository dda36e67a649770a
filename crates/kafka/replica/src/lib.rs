//! Replication of partitions: the leader's view of its followers, and the follower's reaction to its leader's
//! responses.
//!
//! A [`Leader`] is a partition at the broker that leads it. It gets appends, followers' fetches and new metadata, and
//! returns an [`Outcome`]: whether the high watermark has moved, and a [`Proposal`] for the controller to change the
//! in-sync replicas. The [`IsrUpdates`] of a broker combine proposals into AlterPartition requests.
//!
//! A [`Follower`] is a partition at a broker that copies it. It returns the position for the next Fetch, and the
//! [`Step`] for each response: append, truncate the log where it diverges, or restart it. A [`FetchSession`] keeps
//! repeated requests small.
//!
//! The crate never does IO, reads no clock, and never sees records: logs, connections and waiting requests belong to
//! the broker. Its rules are those of Kafka's `Partition`, `Replica`, `AbstractFetcherThread` and
//! `AlterPartitionManager`, with KIP-101, KIP-279, KIP-497, KIP-841, KIP-903 and KIP-966.
//!
//! The simulator `judges/sim/src/replicas` tests the crate with several brokers, a controller and a network that loses
//! messages. The scenarios in its folder `stories` show the exchange of messages step by step.

mod brokers;
mod fetch_session;
mod follower;
mod isr_updates;
mod leader;

pub use brokers::{Brokers, ServingBroker};
pub use fetch_session::{FetchSession, FetchTarget};
pub use follower::{Answer, FetchPosition, Follower, FollowerLog, LeaderBounds, Step};
pub use isr_updates::{AnsweredProposal, IsrUpdates, TopicIdPartition};
pub use leader::{
    Acknowledgement, Assignment, CommittedIsr, Fetch, FollowerProgress, InSyncReplica, IsrChange, IsrState,
    Leader, Outcome, Proposal, Settings, UnusableFetch, Wait,
};
