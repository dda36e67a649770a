//! Sends dead letters back to their topics.

use ottla_client::TopicPartition;
use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::ConsumerRecords;
use ottla_client::producer::ProducerRecord;
use ottla_record::Timestamp;
use ottla_registry::api::Request;
use serde_json::Value;

use super::copies::{check_region, regions};
use super::reader::{any_record_at, no_record, record_at};
use super::{Answer, Context, parse, produce};
use crate::core::dead_letter::{Origin, is_of_queue, origin, original_headers};
use crate::server::error::ApiError;

/// Produces the record to `{"topic": …}`, or to the topic in its headers, without the headers about the failure. The dead letter stays in
/// its topic, since single records cannot be deleted.
pub(super) async fn send_back(
    context: &Context,
    topic: &str,
    partition: &str,
    offset: &str,
    request: &Request,
) -> Answer {
    context.check_copy(topic)?;
    let place = TopicPartition::new(topic, parse(partition, "the partition")?);
    let offset: i64 = parse(offset, "the offset")?;
    let body = request.object()?;
    let _permit = context.reader()?;
    let (records, is_committed) = any_record_at(&context.access, &place, offset).await?;
    if !is_committed {
        let problem = "the message is not committed: its transaction was aborted or is still open, or an earlier transaction is open";
        return Err(ApiError::new(409, problem));
    }
    let record = records.iter().next().ok_or_else(|| no_record(&place, offset))?;
    let headers: Vec<(&[u8], Option<&[u8]>)> = record.headers().collect();
    let named =
        body.get("topic").and_then(Value::as_str).filter(|topic| !topic.is_empty()).map(str::to_owned);
    let target = named.or_else(|| origin(headers.iter().copied()).map(|origin| origin.topic));
    let target = target.ok_or_else(|| {
        ApiError::bad_request(
            "the message's headers do not contain its original topic; choose a target topic",
        )
    })?;
    check_region(&regions(context), topic, &target).await?;

    let original = match origin(headers.iter().copied()).filter(|_| is_of_queue(&headers)) {
        Some(origin) => {
            let letter = Letter { key: record.key(), value: record.value(), time: record.timestamp() };
            Box::pin(original_of(context, &origin, &target, letter)).await?
        }
        None => None,
    };
    let record = original.as_ref().and_then(|records| records.iter().next()).unwrap_or(record);
    let headers = original_headers(record.headers());
    let record = ProducerRecord {
        topic: &target,
        partition: None,
        timestamp: None,
        key: record.key(),
        value: record.value(),
        headers: &headers,
    };
    produce::write(context, &record).await
}

/// A dead letter of a share group.
#[derive(Clone, Copy)]
struct Letter<'a> {
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    time: Timestamp,
}

impl Letter<'_> {
    const fn has_copy(self) -> bool {
        self.key.is_some() || self.value.is_some()
    }

    /// A topic that was created again has another record at the letter's offset.
    fn refers_to(self, key: Option<&[u8]>, value: Option<&[u8]>, time: Timestamp) -> bool {
        if self.has_copy() { (key, value) == (self.key, self.value) } else { time <= self.time }
    }
}

/// The record to which a letter of a share group refers. None if it cannot be read, and the letter has a copy of it.
async fn original_of(
    context: &Context,
    origin: &Origin,
    target: &str,
    letter: Letter<'_>,
) -> Result<Option<ConsumerRecords>, ApiError> {
    let read = async {
        context.check_copy(&origin.topic)?;
        check_region(&regions(context), &origin.topic, target).await?;

        let partition = origin.partition.and_then(|partition| i32::try_from(partition).ok());
        let (partition, offset) = partition
            .zip(origin.offset)
            .ok_or_else(|| ApiError::bad_request("the headers lack the original partition and offset"))?;
        let place = TopicPartition::new(origin.topic.as_str(), partition);
        let records = record_at(&context.access, &place, offset, IsolationLevel::ReadCommitted).await?;

        let is_meant = records
            .iter()
            .next()
            .is_some_and(|found| letter.refers_to(found.key(), found.value(), found.timestamp()));
        is_meant
            .then_some(records)
            .ok_or_else(|| ApiError::new(409, "the original offset now holds a different message"))
    };

    match read.await {
        Ok(records) => Ok(Some(records)),
        Err(_) if letter.has_copy() => Ok(None),
        Err(error) => Err(ApiError::new(
            error.status,
            format!(
                "the dead-letter record has no copy of the original message, which cannot be read from {}: {}. To include a copy in future \
                 dead-letter records, set errors.deadletterqueue.copy.record.enable=true on the group",
                origin.topic, error.message
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_a_later_topic_is_not_the_original() {
        let bare = Letter { key: None, value: None, time: Timestamp(10) };
        let copy = Letter { value: Some(b"a"), ..bare };

        assert!(
            bare.refers_to(None, Some(b"a"), Timestamp(9))
                && !bare.refers_to(None, Some(b"a"), Timestamp(11))
        );
        assert!(
            copy.refers_to(None, Some(b"a"), Timestamp(11))
                && !copy.refers_to(None, Some(b"b"), Timestamp(9))
        );
    }
}
