//! Timers of the group coordinator.

use ottla_wire::KafkaString;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Scan for expired offsets and empty groups.
    Expiration,
    /// End of the join phase.
    Join(KafkaString),
    /// Remove members that have not sent SyncGroup.
    Sync(KafkaString),
    /// The session of a classic group's member expires.
    Session(KafkaString, KafkaString),
    /// The session of a consumer group's member expires.
    ConsumerSession(KafkaString, KafkaString),
    /// A member of a consumer group has not revoked its partitions in time.
    Revocation(KafkaString, KafkaString),
    /// A classic member of a consumer group has not rejoined in time.
    ClassicJoin(KafkaString, KafkaString),
    /// A classic member of a consumer group has not sent SyncGroup in time.
    ClassicSync(KafkaString, KafkaString),
    /// The session of a share group's member expires.
    ShareSession(KafkaString, KafkaString),
    /// The session of a streams group's member expires.
    StreamsSession(KafkaString, KafkaString),
    /// A member of a streams group has not revoked its tasks in time.
    StreamsRevocation(KafkaString, KafkaString),
    /// The initial delay of a streams group is over: members get tasks with their next heartbeats.
    StreamsDelay(KafkaString),
}

impl Timer {
    /// All timers that a member of a consumer group can have.
    pub(crate) fn all_of_consumer(group: &KafkaString, member: &KafkaString) -> [Self; 4] {
        [Self::ConsumerSession, Self::Revocation, Self::ClassicJoin, Self::ClassicSync]
            .map(|timer| timer(group.clone(), member.clone()))
    }
}
