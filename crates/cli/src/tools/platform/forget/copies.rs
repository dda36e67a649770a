//! The topics to which the platform copies whole records: dead letters, and MQTT's retained messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use ottla_cli_frame::Arguments;
use ottla_client::Admin;
use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions, TopicDescription};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_console::{RecordFilter, RecordPart, Verdict};
use ottla_forget::{Offsets, Order, PartitionId, RETAINED_MESSAGES, is_internal};
use ottla_forget_client::{ReadRecord, Reader};
use serde_json::Value;

use super::readers::topics_read;

/// The headers with the topic that a copy is from: those of sinks, of share groups, and of retained messages.
const ORIGIN_HEADERS: [&str; 3] = ["__connect.errors.topic", "__dlq.errors.topic", "ottla.topic"];

/// How long the nodes get to read a tombstone that must be erased itself.
const TOMBSTONE_GRACE: Duration = Duration::from_secs(3);

/// The topics whose copies are erased.
#[derive(Debug, Default)]
pub(super) struct Origins {
    pub(super) named: BTreeSet<String>,
    /// The results of queries, whose fields have other names.
    pub(super) results: BTreeSet<String>,
}

/// Which records of a topic with copies count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// Those whose header names one of the origins.
    Marked,
    /// Also those without such a header: a sink of one of the named topics writes to the topic.
    Unmarked,
    /// The same, but they may be from the result of a query.
    UnmarkedResults,
    /// The user has named the topic.
    All,
}

impl Origins {
    /// The topics that may have copies.
    pub(super) async fn copies(
        &self,
        admin: &Admin,
        topics: &BTreeSet<String>,
        connectors: &Value,
    ) -> BTreeMap<String, Scope> {
        let candidates = topics.iter().filter(|topic| !is_internal(topic));
        let resources: Vec<_> =
            candidates.map(|topic| ConfigResource::new(ConfigResourceType::Topic, topic.as_str())).collect();
        let configs = admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await;
        let of_groups = configs.into_iter().filter(|(_, entries)| {
            entries.iter().flatten().any(|entry| {
                entry.name == "errors.deadletterqueue.group.enable" && entry.value.as_deref() == Some("true")
            })
        });
        // Dead letters outlive their connector.
        let by_name =
            topics.iter().filter(|topic| topic.ends_with("-dead-letters") || *topic == RETAINED_MESSAGES);
        let marked = of_groups.map(|(resource, _)| resource.name.to_string()).chain(by_name.cloned());
        let mut copies: BTreeMap<_, _> = marked.map(|topic| (topic, Scope::Marked)).collect();
        let reached = self.named.union(&self.results).map(String::as_str).collect();
        for connector in connectors.as_object().into_iter().flat_map(|connectors| connectors.values()) {
            let letters = connector["info"]["config"][ottla_connect::letters::TOPIC].as_str().map(str::trim);
            let Some(letters) = letters.filter(|letters| topics.contains(*letters)) else { continue };
            for topic in topics_read(connector, &reached) {
                let scope = if self.named.contains(topic) { Scope::Unmarked } else { Scope::UnmarkedResults };
                let known = copies.entry(letters.to_owned()).or_insert(scope);
                *known = scope.max(*known);
            }
        }
        copies
    }

    /// The verdict on a copy, given that of the filter. `None` if it is from another topic.
    pub(super) fn judge(
        &self,
        scope: Scope,
        filter: &RecordFilter,
        record: &ReadRecord,
        parts: [RecordPart<'_>; 2],
        verdict: Verdict,
    ) -> Option<Verdict> {
        let origin = ORIGIN_HEADERS.iter().find_map(|name| record.header(name)).map(String::from_utf8_lossy);
        let may_be_result = match origin.as_deref() {
            _ if scope == Scope::All => false,
            Some(origin) if self.named.contains(origin) => false,
            Some(origin) if self.results.contains(origin) => true,
            None if scope != Scope::Marked => scope == Scope::UnmarkedResults,
            _ => return None,
        };
        // A dead letter is often malformed, and no path applies to it.
        if verdict != Verdict::Undecoded && !may_be_result {
            return Some(verdict);
        }
        let search = filter.search();
        // A result has its own keys and fields, so its 42 may be a product.
        if verdict == Verdict::Found {
            return Some(if search.is_distinctive() { verdict } else { Verdict::Undecoded });
        }
        let mut texts = parts.iter().flat_map(|part| [part.bytes, part.decoded.map(str::as_bytes)]).flatten();
        Some(match texts.any(|text| search.is_mentioned(text)) {
            true if search.is_distinctive() => Verdict::Found,
            false if parts[1].bytes.is_none() || parts[1].text().is_some() => Verdict::Other,
            _ => Verdict::Undecoded,
        })
    }
}

/// Ends the retention of the messages that an order erases, since each node has them in memory. A tombstone whose key names the person
/// joins the order.
pub(super) async fn end_retention(
    arguments: &Arguments,
    admin: &Admin,
    topic: &TopicDescription,
    filter: &RecordFilter,
    order: &mut Order,
) -> anyhow::Result<()> {
    let id = PartitionId { topic_id: topic.id, partition: 0 };
    let Some(offsets) = order.partitions.get_mut(&id).filter(|offsets| offsets.count() > 0) else {
        return Ok(());
    };
    // A device may have replaced its message since the search.
    let mut ended = last_records(admin, topic).await?;
    ended.retain(|_, record| offsets.covers_run(&record.place));
    let properties =
        arguments.client_properties().map_err(|_| anyhow::anyhow!("cannot read --command-config"))?;
    let producer = Producer::new(ProducerConfig::from_properties(properties)?);
    for key in ended.keys() {
        let record = ProducerRecord {
            topic: &topic.name,
            partition: Some(0),
            key: Some(key),
            ..ProducerRecord::default()
        };
        let written = async { producer.send(&record).await?.done().await };
        written.await.context("cannot clear a retained MQTT message, so nothing is erased")?;
    }
    ended.retain(|key, _| filter.search().is_mentioned(key));
    if !ended.is_empty() {
        tokio::time::sleep(TOMBSTONE_GRACE).await;
        let last = last_records(admin, topic).await?.into_iter();
        let tombstones: Offsets = last
            .filter(|(key, record)| ended.contains_key(key) && record.value.is_none())
            .map(|(_, record)| record.place)
            .collect();
        *offsets = offsets.union(&tombstones);
    }
    Ok(())
}

/// The last record of each key, with an empty value in place of its own.
async fn last_records(
    admin: &Admin,
    topic: &TopicDescription,
) -> anyhow::Result<BTreeMap<Vec<u8>, ReadRecord>> {
    let (mut pass, mut last) = (Reader::open(admin, topic).await?.leaders(), BTreeMap::new());
    while let Some(batch) = pass.next().await? {
        for mut record in batch.records {
            record.value = record.value.map(|_| Vec::new());
            last.extend(record.key.take().map(|key| (key, record)));
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    use ottla_forget::Run;
    use ottla_record::{LeaderEpoch, Offset, Timestamp};

    use super::*;

    fn judge(condition: &str, origin: &str, value: &str) -> Option<Verdict> {
        let origins = Origins { named: ["orders".to_owned()].into(), results: ["BIG".to_owned()].into() };
        let record = ReadRecord {
            place: Run::of_record(Offset(0), LeaderEpoch(0)),
            timestamp: Timestamp(0),
            key: None,
            value: None,
            headers: vec![(ORIGIN_HEADERS[0].into(), Some(origin.into()))],
        };
        let (filter, value) = (
            RecordFilter::of_condition(condition).unwrap(),
            RecordPart { bytes: Some(value.as_bytes()), decoded: None },
        );
        let key = RecordPart::default();
        origins.judge(Scope::Unmarked, &filter, &record, [key, value], filter.judge(key, value, &[]))
    }

    #[test]
    fn letter_of_another_topic_stays() {
        assert_eq!(
            ["orders", "items"].map(|origin| judge("id=42", origin, r#"{"id":42}"#)),
            [Some(Verdict::Found), None]
        );
    }

    #[test]
    fn match_in_a_letter_of_a_result_is_erased_for_an_address_and_doubted_for_an_id() {
        let verdicts =
            ["mail=a@b.c", "id=42"].map(|condition| judge(condition, "BIG", r#"{"id":42,"mail":"a@b.c"}"#));
        assert_eq!(verdicts, [Some(Verdict::Found), Some(Verdict::Undecoded)]);
    }

    #[test]
    fn letter_without_the_path_is_erased_for_an_address_and_doubted_for_an_id() {
        for (origin, value) in
            [("orders", r#"{"id":42,"mail":"a@b.c"#), ("BIG", r#"{"ID":42,"MAIL":"a@b.c"}"#)]
        {
            let verdicts =
                ["mail=a@b.c", "id=42", "id=4"].map(|condition| judge(condition, origin, value).unwrap());
            assert_eq!(verdicts, [Verdict::Found, Verdict::Undecoded, Verdict::Other], "{origin}");
        }
    }
}
