//! Looks up the topics of a produce request and the headers of its batches.

use std::sync::Arc;

use ottla_broker::partitions::{PartitionError, Topic, Topics};
use ottla_broker::security::Access;
use ottla_record::{BatchHeader, HEADER_SIZE, Magic};
use ottla_security::AclOperation;

use super::decode::{LocatedTopic, TOPIC_ID_VERSION_MIN};

/// The topic by its id or, in old versions, by its name, if the client may write to it.
pub(super) fn find_topic<'a>(
    topics: &'a Topics,
    version: i16,
    at: &LocatedTopic,
    body: &[u8],
    access: Option<&Access>,
) -> Result<&'a Arc<Topic>, PartitionError> {
    let check = |name: &str| match access.is_none_or(|access| access.topic(AclOperation::Write, name)) {
        true => Ok(()),
        false => Err(PartitionError::NotAllowed),
    };
    if version >= TOPIC_ID_VERSION_MIN {
        let topic = topics.by_id(at.id).ok_or(PartitionError::UnknownTopicId)?;
        check(&topic.state.name)?;
        return Ok(topic);
    }
    let name =
        std::str::from_utf8(&body[at.name.clone()]).map_err(|_| PartitionError::UnknownTopicOrPartition)?;
    check(name)?;
    topics.by_name(name).ok_or(PartitionError::UnknownTopicOrPartition)
}

/// The header of the first batch, if its magic is 2.
pub(super) fn header(records: &[u8]) -> Option<BatchHeader> {
    let header = BatchHeader::parse(records.get(..HEADER_SIZE)?).ok()?;
    (header.magic == Magic::V2).then_some(header)
}
