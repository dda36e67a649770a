//! Notices when a topic changes under a push query or `PRINT`, whose consumer would otherwise miss records in silence.

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_wire::{KafkaString, Uuid};

/// The settings of a watched consumer. It continues at the oldest record after retention, and finds new partitions.
pub(crate) const SETTINGS: [(&str, &str); 4] = [
    ("allow.auto.create.topics", "false"),
    ("auto.offset.reset", "earliest"),
    ("isolation.level", "read_committed"),
    ("metadata.max.age.ms", "20000"),
];

/// The topics of a consumer that has all their partitions.
#[derive(Debug, Default)]
pub(crate) struct SourceWatch(Vec<Watched>);

#[derive(Debug)]
struct Watched {
    name: KafkaString,
    id: Uuid,
    partitions: i32,
    /// Whether the query has state or watermarks that rely on the number of partitions.
    is_fixed: bool,
}

/// Why a query cannot continue.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SourceError {
    #[error("the topic {0} was deleted and created again; run the query again")]
    Replaced(KafkaString),
    #[error(
        "the partition count of the topic {0} has increased, which this query cannot handle; run the query again"
    )]
    Repartitioned(KafkaString),
    #[error(
        "the log of partition {0} was truncated and no longer has records that the query had read; run the \
         query again"
    )]
    Truncated(TopicPartition),
    #[error(transparent)]
    Consumer(#[from] ConsumerError),
}

impl SourceWatch {
    /// Adds a topic whose partitions are assigned already.
    pub(crate) async fn add(
        &mut self,
        consumer: &mut Consumer,
        topic: &str,
        is_fixed: bool,
    ) -> Result<(), ConsumerError> {
        let client = consumer.client();
        let found = client.metadata().topic(&topic.into(), client.deadline()).await?;
        let partitions =
            consumer.assignment().iter().filter(|partition| partition.topic == found.name).count() as i32;
        self.0.push(Watched { name: found.name.clone(), id: found.id, partitions, is_fixed });
        Ok(())
    }

    pub(crate) fn id_of(&self, topic: &str) -> Option<Uuid> {
        self.0.iter().find(|watched| *watched.name == *topic).map(|watched| watched.id)
    }

    /// Must follow each poll, before its records are used. Assigns new partitions, and returns warnings about deleted records.
    pub(crate) async fn check(&mut self, consumer: &mut Consumer) -> Result<Vec<String>, SourceError> {
        let cluster = consumer.client().metadata().cluster();
        let mut added = Vec::new();
        for watched in &mut self.0 {
            if let Some(topic) = cluster.topic(&watched.name) {
                added.extend(watched.update(topic.id, topic.partitions.len() as i32)?);
            }
        }
        if !added.is_empty() {
            added.extend(consumer.assignment());
            consumer.assign(added).await?;
        }

        let resets = consumer.take_auto_resets().into_iter();
        resets
            .filter_map(|(partition, reset)| describe_reset(partition, reset.from?.0, reset.to.0).transpose())
            .collect()
    }
}

impl Watched {
    /// Returns the new partitions. The id is zero while the topic is missing, and on old brokers.
    fn update(&mut self, id: Uuid, partitions: i32) -> Result<Vec<TopicPartition>, SourceError> {
        if id != self.id && !id.is_zero() && !self.id.is_zero() {
            return Err(SourceError::Replaced(self.name.clone()));
        }
        if partitions > self.partitions && self.is_fixed {
            return Err(SourceError::Repartitioned(self.name.clone()));
        }

        let added = self.partitions..partitions;
        self.partitions = self.partitions.max(partitions);
        Ok(added.map(|number| TopicPartition::new(self.name.clone(), number)).collect())
    }
}

fn describe_reset(partition: TopicPartition, from: i64, to: i64) -> Result<Option<String>, SourceError> {
    if to < from {
        return Err(SourceError::Truncated(partition));
    }
    Ok((from < to).then(|| {
        format!("the offsets {from} to {} of {partition} were deleted before they were read", to - 1)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid([1; 16]);

    fn watched(is_fixed: bool) -> Watched {
        Watched { name: "orders".into(), id: ID, partitions: 2, is_fixed }
    }

    #[test]
    fn new_partitions_are_added_once_unless_their_number_is_fixed() {
        let mut topic = watched(false);
        assert_eq!(topic.update(ID, 3).unwrap(), [TopicPartition::new("orders", 2)]);
        assert!([2, 3].into_iter().all(|count| topic.update(ID, count).unwrap().is_empty()));
        assert!(matches!(watched(true).update(ID, 3), Err(SourceError::Repartitioned(_))));
    }

    #[test]
    fn missing_topic_is_awaited_and_another_one_ends_the_query() {
        let mut topic = watched(true);
        assert!(topic.update(Uuid::ZERO, 0).unwrap().is_empty());
        assert!(matches!(topic.update(Uuid([2; 16]), 2), Err(SourceError::Replaced(_))));
    }

    #[test]
    fn reset_warns_forwards_and_fails_backwards() {
        let reset = |to| describe_reset(TopicPartition::new("orders", 0), 5, to);
        assert!(reset(9).unwrap().unwrap().starts_with("the offsets 5 to 8 of orders-0"));
        assert_eq!(reset(5).unwrap(), None);
        assert!(matches!(reset(0), Err(SourceError::Truncated(_))));
    }
}
