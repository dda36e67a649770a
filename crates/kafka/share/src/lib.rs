//! Share groups (KIP-932): consumers that share the records of a partition and acknowledge each of them.
//!
//! - [`SharePartition`] is one partition as one group sees it, on the broker that leads it. It hands out records, locks them for
//!   the member that got them, and takes acknowledgements. A new leader must know what is settled, so each change becomes a
//!   [`StateWrite`] for the share coordinator and takes effect once the coordinator has stored it.
//! - [`ShareCoordinator`] is the state machine of one partition of `__share_group_state`. It stores what partition leaders write,
//!   fences former leaders, and says up to where its log can be deleted.
//! - [`ShareSessions`] are the sessions of the members that fetch from one broker.
//!
//! Start at [`SharePartition::acquire`]. The crate does no IO, never reads a clock, and never sees records, only their offsets.
//! Membership and assignment of share groups are in `ottla-group`.
//!
//! It implements KIP-932, KIP-1191 (dead letters), KIP-1206 (strict record limits), KIP-1222 (renewal of locks) and KIP-1226
//! (counts of settled records). The [`RetryDelay`] is Ottla's own.

mod dead_letter_topic;
mod offset_range;
mod partition;
mod session;
mod state;
mod state_batch;

pub use dead_letter_topic::{DeadLetterRules, DeadLetterTopic, DeadLetterTopicError};
pub use offset_range::OffsetRange;
pub use partition::{
    AbortedTransaction, Acknowledgement, AcquireMode, AcquireRequest, AcquiredRecords, DeadLetterCause,
    DeadLetters, FetchedBatch, Outcome, RetryDelay, ShareLimits, SharePartition, StateWrite, StoredState,
    leader_error, mark_aborted,
};
pub use session::{ConnectionId, FetchHeader, PartitionAnswer, SessionKey, ShareSessions, TopicIdPartition};
pub use state::{
    InitialState, Request, Response, ShareCoordinator, ShareCoordinatorConfig, ShareRecord, StateOutcome,
    StatePartition, StateReply,
};
pub use state_batch::{DeliveryState, StateBatch};
