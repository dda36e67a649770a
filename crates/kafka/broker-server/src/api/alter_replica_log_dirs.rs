//! AlterReplicaLogDirs, versions 1 and 2: moves replicas of this broker to other log directories (KIP-113).

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::partitions::Partitions;
use ottla_broker::request::RequestContext;
use ottla_wire::api::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

/// The new log directory of each replica. For a duplicate replica, the last one wins.
type Targets = BTreeMap<(KafkaString, i32), KafkaString>;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let partitions = Arc::clone(&broker.partitions);
    let targets = targets(request);
    let all: Vec<_> = targets.keys().cloned().collect();
    let moved = tokio::task::spawn_blocking(move || move_all(&partitions, targets)).await;
    let results = moved.unwrap_or_else(|_| {
        all.into_iter().map(|replica| (replica, ErrorCode::UnknownServerError)).collect()
    });
    let mut topics: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
    for ((topic_name, partition_index), error) in results {
        let result = AlterReplicaLogDirPartitionResult {
            partition_index,
            error_code: error.number(),
            ..AlterReplicaLogDirPartitionResult::default()
        };
        match topics.last_mut().filter(|topic| topic.topic_name == topic_name) {
            Some(topic) => topic.partitions.push(result),
            None => topics.push(AlterReplicaLogDirTopicResult {
                topic_name,
                partitions: vec![result],
                ..AlterReplicaLogDirTopicResult::default()
            }),
        }
    }
    AlterReplicaLogDirsResponse { results: topics, ..AlterReplicaLogDirsResponse::default() }
}

fn targets(request: AlterReplicaLogDirsRequest) -> Targets {
    let mut targets = Targets::new();
    for dir in request.dirs {
        for topic in dir.topics {
            let replicas = topic.partitions.iter().map(|index| (topic.name.clone(), *index));
            targets.extend(replicas.map(|replica| (replica, dir.path.clone())));
        }
    }
    targets
}

fn move_all(partitions: &Arc<Partitions>, targets: Targets) -> Vec<((KafkaString, i32), ErrorCode)> {
    let move_one = |((topic, index), path): ((KafkaString, i32), KafkaString)| {
        let code = match partitions.move_replica(&topic, index, &path) {
            Ok(()) => ErrorCode::None,
            Err(error) => {
                tracing::warn!(%topic, index, %path, %error, "cannot move replica to another log directory");
                error.code()
            }
        };
        ((topic, index), code)
    };
    targets.into_iter().map(move_one).collect()
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{Rig, TOPIC};
    use ottla_wire::api::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    fn dir(path: &'static str, topic: &'static str, partitions: Vec<i32>) -> AlterReplicaLogDir {
        let name = KafkaString::from_static(topic);
        AlterReplicaLogDir {
            path: KafkaString::from_static(path),
            topics: vec![AlterReplicaLogDirTopic { name, partitions, ..AlterReplicaLogDirTopic::default() }],
            ..AlterReplicaLogDir::default()
        }
    }

    #[tokio::test]
    async fn duplicate_replica_has_one_response() {
        let rig = Rig::with_config("num.replica.alter.log.dirs.threads=0\n");
        rig.create_topic(2);
        let dirs = vec![
            dir("/data/none", TOPIC, vec![0, 1]),
            dir("/data/b", TOPIC, vec![0]),
            dir("/data/a", "absent", vec![7]),
        ];
        for version in 1..=2 {
            let request =
                AlterReplicaLogDirsRequest { dirs: dirs.clone(), ..AlterReplicaLogDirsRequest::default() };
            let body = rig.ask(ApiKey::AlterReplicaLogDirs, version, &request).await;
            let ResponseBody::AlterReplicaLogDirs(response) = body else { panic!() };
            let results: Vec<_> = response
                .results
                .iter()
                .flat_map(|topic| {
                    topic.partitions.iter().map(|p| (&*topic.topic_name, p.partition_index, p.error_code))
                })
                .collect();
            let (unknown, not_found) =
                (ErrorCode::UnknownTopicOrPartition.number(), ErrorCode::LogDirNotFound.number());
            assert_eq!(results, [("absent", 7, unknown), (TOPIC, 0, 0), (TOPIC, 1, not_found)]);
        }
    }
}
