//! DescribeLogDirs (KIP-113).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_wire::ErrorCode;
use ottla_wire::KafkaString;
use ottla_wire::api::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
};
use ottla_wire::codec::UnknownTaggedFields;

use super::{Admin, Results, outcome};
use crate::client::Target;
use crate::error::ClientError;
use crate::topic_partition::TopicPartition;

/// A log directory of a broker.
#[derive(Debug, Clone)]
pub struct LogDir {
    /// Its error: `KAFKA_STORAGE_ERROR` if it is offline.
    pub error: ErrorCode,
    /// The replicas in it.
    pub replicas: BTreeMap<TopicPartition, ReplicaSize>,
    /// Size of the volume in bytes; `None` if unknown.
    pub total_bytes: Option<i64>,
    /// Free space on the volume in bytes; `None` if unknown.
    pub usable_bytes: Option<i64>,
    /// Whether it is cordoned: no new partitions are placed in it.
    pub is_cordoned: bool,
}

/// A replica in a log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaSize {
    /// Size of its segments in bytes.
    pub size: i64,
    /// How many records it is behind the high watermark or, for a future replica, behind the current one.
    pub offset_lag: i64,
    /// Whether it is a future replica, which is being moved here from another directory.
    pub is_future: bool,
}

/// The log directories of a broker, and what else it reports.
#[derive(Debug, Clone)]
pub struct BrokerLogDirs {
    /// By path.
    pub directories: BTreeMap<KafkaString, LogDir>,
    /// The tagged fields of the response that Kafka does not define.
    pub fields: UnknownTaggedFields,
}

impl Admin {
    /// The log directories of brokers, by path. Each broker has its own result.
    pub async fn describe_log_dirs(&self, brokers: &[i32]) -> Results<i32, BTreeMap<KafkaString, LogDir>> {
        let described = self.describe_log_dirs_with(brokers, &UnknownTaggedFields::default()).await;
        described.into_iter().map(|(broker, found)| (broker, found.map(|found| found.directories))).collect()
    }

    /// The same with tagged fields in the request, which ask Ottla's brokers for further reports. Other brokers ignore them.
    pub async fn describe_log_dirs_with(
        &self,
        brokers: &[i32],
        fields: &UnknownTaggedFields,
    ) -> Results<i32, BrokerLogDirs> {
        let asked =
            brokers.iter().map(|broker| async move { (*broker, self.log_dirs_of(*broker, fields).await) });
        join_all(asked).await.into_iter().collect()
    }

    async fn log_dirs_of(
        &self,
        broker: i32,
        fields: &UnknownTaggedFields,
    ) -> Result<BrokerLogDirs, ClientError> {
        let request = |version| {
            // Version 1 has no tagged fields.
            let unknown_tagged_fields = if version >= 2 { fields.clone() } else { Default::default() };
            DescribeLogDirsRequest { topics: None, unknown_tagged_fields }
        };
        let mut response =
            self.client.call(&Target::Broker(broker), self.options(), request, |_| ErrorCode::None).await?;
        if response.results.is_empty() {
            // Versions before 3 have no error field for the whole response; an empty list had the same meaning.
            outcome(response.error_code, None)?;
            return Err(ErrorCode::ClusterAuthorizationFailed.into());
        }
        let fields = std::mem::take(&mut response.unknown_tagged_fields);
        Ok(BrokerLogDirs { directories: log_dirs(response), fields })
    }
}

fn log_dirs(response: DescribeLogDirsResponse) -> BTreeMap<KafkaString, LogDir> {
    response.results.into_iter().map(|dir| (dir.log_dir.clone(), log_dir(dir))).collect()
}

fn log_dir(dir: DescribeLogDirsResult) -> LogDir {
    let mut replicas = BTreeMap::new();
    for topic in dir.topics {
        for partition in topic.partitions {
            let DescribeLogDirsPartition { partition_size, offset_lag, is_future_key, .. } = partition;
            let size = ReplicaSize { size: partition_size, offset_lag, is_future: is_future_key };
            replicas.insert(TopicPartition::new(topic.name.clone(), partition.partition_index), size);
        }
    }
    LogDir {
        error: ErrorCode::from(dir.error_code),
        replicas,
        total_bytes: Some(dir.total_bytes).filter(|bytes| *bytes >= 0),
        usable_bytes: Some(dir.usable_bytes).filter(|bytes| *bytes >= 0),
        is_cordoned: dir.is_cordoned,
    }
}
