//! Topics that a source reads besides the system that it is for, such as the one with signals of users.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use ottla_connect_core::{TaskError, TopicReader, TopicRecord, Topics, Work};
use ottla_connect_data::Bytes;
use ottla_service::{FollowedTopic, FollowedTopicConfig, StartAt, TopicEvent};
use ottla_wire::ErrorCode;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::worker::{Worker, kafka_error};

/// So many records wait in memory.
const WAITING: usize = 16;

/// The topics of the worker's cluster.
pub(super) struct ClusterTopics(pub(super) Arc<Worker>);

impl fmt::Debug for ClusterTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterTopics")
    }
}

impl Topics for ClusterTopics {
    fn follow(&self, topic: &str, next: Option<i64>) -> Work<'static, Box<dyn TopicReader>> {
        let config =
            FollowedTopicConfig { creates: false, ..FollowedTopicConfig::new(topic, "connect-reader") };
        let login = self.0.config.login.clone();
        Box::pin(async move {
            let next = match next {
                Some(next) => next,
                None => end_of(&FollowedTopic::new(login.clone(), config.clone())).await?,
            };
            let topic =
                FollowedTopic::new(login, FollowedTopicConfig { start: StartAt::Offset(next), ..config });
            let (sender, records) = mpsc::channel(WAITING);
            let task = tokio::spawn(async move { follow(&topic, &sender).await });
            Ok(Box::new(Reader { next, records, task }) as Box<dyn TopicReader>)
        })
    }
}

struct Reader {
    next: i64,
    records: mpsc::Receiver<TopicRecord>,
    task: JoinHandle<()>,
}

impl TopicReader for Reader {
    fn next_offset(&self) -> i64 {
        self.next
    }

    fn next(&mut self) -> Pin<Box<dyn Future<Output = TopicRecord> + Send + '_>> {
        Box::pin(async {
            let Some(record) = self.records.recv().await else { return std::future::pending().await };
            self.next = record.offset + 1;
            record
        })
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The end offset. All records of a topic are new that is missing now, or may not be described.
async fn end_of(topic: &FollowedTopic) -> Result<i64, TaskError> {
    match topic.end_offsets().await {
        Ok(ends) => Ok(ends.first().copied().unwrap_or_default()),
        Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => Ok(0),
        Err(error) => Err(kafka_error(error.code(), &error)),
    }
}

async fn follow(topic: &FollowedTopic, records: &mpsc::Sender<TopicRecord>) {
    let mut follower = topic.follower();
    loop {
        let TopicEvent::Records(batch) = follower.next().await else { continue };
        for record in batch.iter() {
            let (key, value) = (record.key(), record.value());
            let record = TopicRecord {
                offset: record.offset().0,
                key: key.map(Bytes::copy_from_slice),
                value: value.map(Bytes::copy_from_slice),
            };
            if records.send(record).await.is_err() {
                return;
            }
        }
    }
}
