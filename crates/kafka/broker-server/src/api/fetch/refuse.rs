//! Error responses to requests that fail as a whole, which no client of Kafka's sends, and to clients that lack an ACL.

use bytes::Bytes;
use ottla_broker::fetch_sessions::TopicKey;
use ottla_broker::partitions::PartitionError;
use ottla_broker::security::Access;
use ottla_security::AclOperation;
use ottla_wire::ErrorCode;
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};

use super::read::Target;
use super::{READ_COMMITTED, READ_UNCOMMITTED, TOPIC_ID_VERSION_MIN};

/// The response to a request with an unknown isolation level.
pub(super) fn unknown_isolation(request: &FetchRequest, version: i16) -> Option<FetchResponse> {
    let is_known = [READ_UNCOMMITTED, READ_COMMITTED].contains(&request.isolation_level);
    (!is_known).then(|| whole(request, version))
}

/// An error for the whole response and, up to version 12, also for each partition.
pub(super) fn whole(request: &FetchRequest, version: i16) -> FetchResponse {
    let error_code = ErrorCode::UnknownServerError.number();
    let partition = |partition_index| PartitionData {
        partition_index,
        error_code,
        high_watermark: -1,
        aborted_transactions: Some(Vec::new()),
        records: Some(Bytes::new()),
        ..PartitionData::default()
    };
    let topics = request.topics.iter().filter(|_| version < TOPIC_ID_VERSION_MIN);
    let responses = topics.map(|topic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        partitions: topic.partitions.iter().map(|asked| partition(asked.partition)).collect(),
        ..FetchableTopicResponse::default()
    });
    FetchResponse {
        error_code,
        session_id: request.session_id,
        responses: responses.collect(),
        ..FetchResponse::default()
    }
}

/// Refuses the partitions that the client may not read. For a follower, one ACL on the cluster decides for all of them.
pub(super) fn forbidden(
    access: &Access,
    is_follower: bool,
    targets: &mut [Target],
    note_read: impl Fn(&str),
) {
    let may_copy = is_follower && access.cluster(AclOperation::ClusterAction);
    for of_topic in targets.chunk_by_mut(Target::has_topic_of) {
        let name = match (&of_topic[0].topic, &of_topic[0].wanted.key.topic) {
            (Some(topic), _) => &topic.name,
            (None, TopicKey::Name(name)) => name,
            // `UNKNOWN_TOPIC_ID` for a topic that does not exist reveals nothing.
            (None, TopicKey::Id(_)) => continue,
        };
        let is_allowed = if is_follower { may_copy } else { access.topic(AclOperation::Read, name) };
        if !is_allowed {
            of_topic.iter_mut().for_each(|target| target.partition = Err(PartitionError::NotAllowed));
        } else if !is_follower {
            note_read(name);
        }
    }
}
