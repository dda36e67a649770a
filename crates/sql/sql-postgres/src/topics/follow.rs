//! Reads the records that a topic gets after a moment, without an end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray, TimestampMicrosecondArray};
use datafusion::arrow::error::ArrowError;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecords, ReaderKind};
use ottla_client::{Admin, TopicPartition};
use ottla_http::server::holding;
use ottla_record::Offset;
use ottla_sql_state::views::RowCodec;

use super::cluster::{Cluster, Topic};
use super::read::{SETTINGS, explained};
use crate::error::{QueryError, Result, code};
use crate::times::Zone;

const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Kafka's default of `delete.retention.ms`.
const TOMBSTONE_RETENTION_MS: i64 = 86_400_000;

/// A subscriber may always be this far behind, since a commit can take that long.
const DELAY_MS_MIN: i64 = 10_000;

pub(crate) struct Follower {
    consumer: Box<Consumer>,
    topic: Arc<Topic>,
    zone: Zone,
    codec: RowCodec,
    /// How far a subscriber may be behind before compaction can remove tombstones that it has not read.
    delay_ms_max: i64,
    polled_at_ms: i64,
    /// Set if it reads whole transactions.
    cut: Option<Cut>,
}

/// The offsets up to which a follower reads next.
#[derive(Default)]
struct Cut {
    ends: BTreeMap<TopicPartition, Offset>,
    /// Whether it has returned records since it last reported progress.
    has_news: bool,
}

impl Follower {
    pub(super) async fn open(
        cluster: &Cluster,
        topic: Arc<Topic>,
        zone: Zone,
        codec: RowCodec,
    ) -> Result<Self> {
        let consumer = cluster.source.login.reader(ReaderKind::Client, &SETTINGS);
        let mut consumer =
            Box::new(consumer.map_err(|error| QueryError::new(code::CONNECTION, error.to_string()))?);
        let partition = |number: &i32| TopicPartition::new(topic.name.clone(), *number);
        let partitions: Vec<_> = topic.offsets.keys().map(partition).collect();
        consumer.assign(partitions).await.map_err(|error| explained(&topic, error))?;
        for (number, offsets) in &topic.offsets {
            consumer
                .seek(&partition(number), Offset(offsets.end))
                .map_err(|error| explained(&topic, error))?;
        }

        let delay_ms_max = cluster
            .tombstone_retention_ms(&topic.name)
            .await
            .unwrap_or(TOMBSTONE_RETENTION_MS)
            .max(DELAY_MS_MIN);
        Ok(Self { consumer, topic, zone, codec, delay_ms_max, polled_at_ms: ottla_io::now_ms(), cut: None })
    }

    /// Makes [`next`](Self::next) return `None` whenever the records so far split no transaction, beginning with those before the first.
    pub(crate) fn report_progress(&mut self) {
        self.cut = Some(Cut { has_news: true, ..Cut::default() });
    }

    async fn poll(&mut self) -> Result<Option<ConsumerRecords>, ConsumerError> {
        let Some(cut) = &mut self.cut else { return self.consumer.poll(POLL_TIMEOUT).await.map(Some) };
        if let Some(records) = self.consumer.poll_before(&cut.ends, POLL_TIMEOUT).await? {
            cut.has_news |= !records.is_empty();
            return Ok(Some(records));
        }
        if std::mem::take(&mut cut.has_news) {
            return Ok(None);
        }

        if self.consumer.wait_for_progress(POLL_TIMEOUT).await? {
            let partitions = Vec::from_iter(self.consumer.assignment());
            cut.ends = Admin::of(self.consumer.client().clone()).consistent_ends(&partitions).await?;
        }
        Ok(Some(ConsumerRecords::default()))
    }

    /// The next records as `_key`, `_time` and `_value`. The batch may be empty.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let Some(records) = self.poll().await.map_err(|error| explained(&self.topic, error))? else {
            return Ok(None);
        };
        if !records.is_empty() {
            // The subscriber may stall, and must not be granted memory for its next record meanwhile.
            self.consumer.stop_waiting();
        }

        let previous_poll = std::mem::replace(&mut self.polled_at_ms, ottla_io::now_ms());
        let oldest = records.iter().map(|record| record.timestamp().0).fold(previous_poll, i64::min);
        if self.polled_at_ms.saturating_sub(oldest) > self.delay_ms_max {
            let message = format!(
                "the subscriber's lag exceeds delete.retention.ms of {}, so it may miss deletions; subscribe again",
                self.topic.name
            );
            return Err(QueryError::new(code::REMOVED, message));
        }

        let known = self.consumer.client().metadata().cluster();
        if known.topic(&self.topic.name).is_some_and(|now| !now.id.is_zero() && now.id != self.topic.id) {
            return Err(QueryError::new(
                code::REMOVED,
                format!("the topic {} was replaced; subscribe again", self.topic.name),
            ));
        }
        let keys: StringArray =
            records.iter().map(|record| record.key().map(String::from_utf8_lossy)).collect();
        let changed = || {
            QueryError::new(
                code::REMOVED,
                format!("the value schema of {} has changed; subscribe again", self.topic.name),
            )
        };
        let row = |value| self.codec.decode(value).ok_or_else(changed);
        let values = records
            .iter()
            .map(|record| record.value().map(row).transpose())
            .collect::<Result<StringArray>>()?;
        let times = TimestampMicrosecondArray::from_iter_values(
            records.iter().map(|record| record.timestamp().0.saturating_mul(1000)),
        );
        let columns: [ArrayRef; 3] =
            [Arc::new(keys), Arc::new(times.with_timezone(self.zone.name())), Arc::new(values)];
        let batch = RecordBatch::try_from_iter_with_nullable(
            ["_key", "_time", "_value"].into_iter().zip(columns).map(|(name, column)| (name, column, true)),
        )?;
        Ok(Some(with_guard(batch, records.charge().cloned())?))
    }
}

/// Makes the keys of these records keep `guard`. They become a column of the subscriber's rows, so it lives as long as those.
pub(crate) fn with_guard(
    records: RecordBatch,
    guard: impl Send + 'static,
) -> Result<RecordBatch, ArrowError> {
    let (schema, mut columns, _) = records.into_parts();
    let (offsets, text, nulls) = columns[0].as_string::<i32>().clone().into_parts();
    columns[0] = Arc::new(StringArray::try_new(offsets, holding(text.to_vec(), guard).into(), nulls)?);
    RecordBatch::try_new(schema, columns)
}
