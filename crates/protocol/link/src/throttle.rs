//! Throttling (KIP-219): a broker that enforces a quota answers at once, and the client must then send nothing for the throttle time.

use std::time::Duration;

use ottla_wire::api::ApiKey;
use ottla_wire::schema::Schema;
use tokio::time::Instant;

/// How a node throttles one connection.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// When the client may send again.
    pub(crate) until: Option<Instant>,
    /// The sum of all throttle times. Meanwhile the node does not read requests in flight, so their time limits grow by the same
    /// time.
    total: Duration,
}

/// A time limit for a node's response, which grows when the node throttles the connection meanwhile.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeLimit {
    pub(crate) limit: Duration,
    since: Instant,
    /// The sum of all throttle times when the limit began.
    throttled: Duration,
}

impl Throttle {
    pub(crate) fn time_limit(&self, limit: Duration) -> TimeLimit {
        TimeLimit { limit, since: Instant::now(), throttled: self.total }
    }

    pub(crate) fn deadline(&self, time_limit: TimeLimit) -> Instant {
        time_limit.since + time_limit.limit + (self.total - time_limit.throttled)
    }

    /// Adds the throttle time of a response. It never shortens the wait that an earlier response began.
    pub(crate) fn add(&mut self, time: Duration, now: Instant) {
        self.total += time;
        self.until = self.until.max(Some(now + time));
    }
}

/// The first version of an API at which the client must wait for the throttle time. Before, the node delays the response itself. `None`
/// if the client never waits.
const fn first_version(api: ApiKey) -> Option<i16> {
    Some(match api {
        ApiKey::AlterPartitionReassignments
        | ApiKey::AlterUserScramCredentials
        | ApiKey::DescribeTopicPartitions
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::ElectLeaders
        | ApiKey::IncrementalAlterConfigs
        | ApiKey::ListPartitionReassignments
        | ApiKey::OffsetDelete
        | ApiKey::UnregisterBroker
        | ApiKey::UnregisterController => 0,
        ApiKey::AddOffsetsToTxn
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AlterConfigs
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::CreateAcls
        | ApiKey::CreateDelegationToken
        | ApiKey::CreatePartitions
        | ApiKey::DeleteAcls
        | ApiKey::DeleteGroups
        | ApiKey::DeleteRecords
        | ApiKey::DescribeAcls
        | ApiKey::DescribeDelegationToken
        | ApiKey::DescribeLogDirs
        | ApiKey::EndTxn
        | ApiKey::ExpireDelegationToken
        | ApiKey::InitProducerId
        | ApiKey::RenewDelegationToken
        | ApiKey::TxnOffsetCommit => 1,
        ApiKey::ApiVersions
        | ApiKey::DeleteTopics
        | ApiKey::DescribeConfigs
        | ApiKey::DescribeGroups
        | ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::ListGroups
        | ApiKey::SyncGroup => 2,
        ApiKey::CreateTopics | ApiKey::JoinGroup | ApiKey::ListOffsets => 3,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 4,
        ApiKey::Metadata | ApiKey::Produce => 6,
        ApiKey::Fetch => 8,
        _ => return None,
    })
}

/// Whether the client must wait for the throttle time of a response at this version.
pub(crate) fn counts(api: ApiKey, version: i16) -> bool {
    first_version(api).is_some_and(|first| version >= first)
}

/// Where the throttle time stands in an answer's bytes, if it counts and stands at a fixed place: nearly all answers
/// begin with it.
pub(crate) fn position(api: ApiKey, version: i16, answer: &Schema) -> Option<usize> {
    if !counts(api, version) {
        return None;
    }
    let mut position = 0;
    for field in answer.root.fields.iter().filter(|field| field.is_plain(version)) {
        if field.name == "throttleTimeMs" {
            return Some(position);
        }
        position += Some(field.ty.fixed_len()).filter(|len| *len > 0)?;
    }
    None
}

#[cfg(test)]
mod tests {
    use ottla_wire::Message;
    use ottla_wire::api::Request;
    use ottla_wire::api::metadata::MetadataRequest;
    use ottla_wire::api::offset_delete::OffsetDeleteRequest;
    use ottla_wire::api::produce::ProduceRequest;

    use super::*;

    fn position_of<R: Request>(version: i16) -> Option<usize> {
        position(R::KEY, version, R::Response::SCHEMA)
    }

    #[test]
    fn throttle_time_is_found_where_it_counts() {
        assert_eq!(position_of::<MetadataRequest>(6), Some(0));
        assert_eq!(position_of::<MetadataRequest>(5), None);
        assert_eq!(position_of::<OffsetDeleteRequest>(0), Some(2));
        // Behind the partitions, where the producer reads it.
        assert_eq!(position_of::<ProduceRequest>(9), None);
        assert!(counts(ApiKey::Produce, 6) && !counts(ApiKey::Produce, 5));
    }
}
