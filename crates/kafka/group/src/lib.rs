//! The group coordinator: members of groups, their assignments, and committed offsets.
//!
//! Start at [`GroupCoordinator`], the state machine of one partition of `__consumer_offsets`. Its methods `handle_*` take an
//! event and the time and return an [`Outcome`]: replies to send, [`Write`]s to append to the log, and actions for other parts of
//! the node. The caller carries these out and reports the results.
//!
//! It serves classic groups, whose members compute the assignment, consumer groups (KIP-848), streams groups (KIP-1071) and share
//! groups (KIP-932). A group may change between the classic and the consumer protocol while it has members. The progress of share
//! groups is stored by the share coordinator in `ottla-share`.
//!
//! The crate does no IO and never reads a clock or a random number. State that must survive changes only through records: a
//! coordinator that takes over [replays](GroupCoordinator::replay) them.

mod assignor;
mod classic;
mod cluster;
mod config;
mod consumer;
mod coordinator;
mod group;
mod java;
mod offsets;
mod outcome;
mod record;
mod share;
mod streams;
mod timer;
mod writes;

pub use assignor::Assignor;
pub use classic::{ClassicGroup, ClassicGroupState, Member};
pub use cluster::{
    ClusterView, ConsumerGroupTiming, FixedCluster, GroupTopic, StreamsGroupSettings, TopicChanges,
};
pub use config::{GroupCoordinatorConfig, MigrationPolicy};
pub use consumer::{
    ConsumerGroup, ConsumerGroupState, ConsumerMember, ExpressionsToResolve, MemberState, OwnedPartitions,
    Partitions, ResolvedExpressions, TopicFilter,
};
pub use coordinator::{DeletedTopic, GroupCoordinator, GroupFilter, MemberIdSeed};
pub use offsets::{OffsetAndMetadata, Offsets};
pub use ottla_coordinator::{
    Now, Token, TransactionEnd, TransactionalProducer, WriteId, WriteTransaction, partition_for,
};
pub use outcome::{Action, Outcome, Reply, RequestContext, Response, SharePartitions, operation_error};
pub use record::{GroupRecord, RecordOrigin, Write};
pub use share::{ShareGroup, ShareMember};
pub use streams::{
    QueryEndpoint, StreamsGroup, StreamsGroupState, StreamsMember, StreamsMemberState, TaskIds, Tasks,
};
