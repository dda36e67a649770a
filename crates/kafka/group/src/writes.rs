//! What the coordinator does once a write is done.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_wire::KafkaString;

use crate::classic::{Generation, Protocol};
use crate::consumer::Downgrade;
use crate::group::Group;
use crate::outcome::Response;
use crate::timer::Timer;

/// Writes in flight.
pub(crate) type Writes = ottla_coordinator::Writes<Completion, Response>;

/// What follows a write.
#[derive(Debug)]
pub(crate) enum Completion {
    /// The records are replayed once they are appended.
    Replay,
    /// Nothing: the group already has the written state, and keeps it if the write fails.
    Done,
    /// A new classic group. If the write fails, it is removed and the former group with its id is restored.
    NewGroup { group: KafkaString, former: Option<Group> },
    /// The records are replayed once they are appended. If the write fails, the timer that caused it is set again. `downgrade` is
    /// the classic group that replaces the group; it has state that its record does not store.
    Consumer { timer: Option<Timer>, downgrade: Option<Box<Downgrade>> },
    /// The members of the generation get their assignments.
    Assignment { generation: Generation, assignments: BTreeMap<KafkaString, Bytes> },
    /// A static member that has rejoined continues, or is restored under its former id.
    StaticMember(Box<StaticMember>),
}

/// A static member that has rejoined under a new member id while its group is stable.
#[derive(Debug)]
pub(crate) struct StaticMember {
    pub(crate) group: KafkaString,
    pub(crate) instance_id: KafkaString,
    pub(crate) new_id: KafkaString,
    pub(crate) old_id: KafkaString,
    pub(crate) old_protocols: Vec<Protocol>,
    pub(crate) old_rebalance_timeout_ms: i32,
    pub(crate) old_session_timeout_ms: i32,
    /// The former leader. An old client that reads its own id there would compute a new assignment.
    pub(crate) former_leader: Option<KafkaString>,
    /// Whether the client understands that a leader may skip the assignment (KIP-814).
    pub(crate) supports_skipping_assignment: bool,
}
