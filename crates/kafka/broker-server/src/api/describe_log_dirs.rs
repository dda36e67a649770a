//! DescribeLogDirs, versions 1 to 5: lists the log directories with their free space and partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;
use ottla_balance::messages::TrafficReport;
use ottla_broker::Broker;
use ottla_broker::partitions::{Directory, Partitions};
use ottla_broker::remote;
use ottla_broker::request::RequestContext;
use ottla_contract::BreachReport;
use ottla_controller::incidents::IncidentReport;
use ottla_controller::scrub::{ScrubReport, ScrubRequest};
use ottla_cost::CostReport;
use ottla_record::Timestamp;
use ottla_security::AclOperation;
use ottla_telemetry::ProducerReport;
use ottla_tiered::report::TierReport;
use ottla_wire::api::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ottla_wire::{ErrorCode, KafkaString};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let partitions = Arc::clone(&broker.partitions);
    let version = broker.metadata.image().features().metadata_version();
    let has_cordoned = version.is_none_or(|version| version.has_cordoned_directories());
    let wants_traffic = TrafficReport::within(&request.unknown_tagged_fields).is_some();
    let wants_tiers = TierReport::within(&request.unknown_tagged_fields).is_some();
    let mut unknown_tagged_fields =
        if wants_traffic { partitions.traffic().to_fields() } else { Default::default() };
    if let Some(BreachReport { topic, .. }) = BreachReport::within(&request.unknown_tagged_fields) {
        // A cause may have the key of a map, which is part of a record.
        let may_see = context.access(broker).is_none_or(|access| access.topic(AclOperation::Read, &topic));
        let breaches =
            partitions.topics().by_name(&topic).filter(|_| may_see).map(|topic| topic.state.breaches.all());
        unknown_tagged_fields = BreachReport { topic, breaches: breaches.unwrap_or_default() }.to_fields();
    }
    if IncidentReport::within(&request.unknown_tagged_fields).is_some() {
        incidents(broker, context).await.add_to(&mut unknown_tagged_fields);
        ottla_broker::security::security_report(broker).add_to(&mut unknown_tagged_fields);
    }
    if let Some(wanted) = ScrubRequest::within(&request.unknown_tagged_fields) {
        match scrub(broker, context, wanted).await {
            Ok(report) => report.add_to(&mut unknown_tagged_fields),
            Err(error) => {
                return DescribeLogDirsResponse {
                    error_code: error.number(),
                    ..DescribeLogDirsResponse::default()
                };
            }
        }
    }
    if ProducerReport::within(&request.unknown_tagged_fields).is_some() {
        producers(broker, context).add_to(&mut unknown_tagged_fields);
    }
    if let Some(CostReport { is_of_minute, .. }) = CostReport::within(&request.unknown_tagged_fields) {
        let (broker, context) = (Arc::clone(broker), context.clone());
        let report =
            tokio::task::spawn_blocking(move || super::cost::report(&broker, &context, is_of_minute));
        report.await.iter().for_each(|report| {
            report.add_as_answer(&request.unknown_tagged_fields, &mut unknown_tagged_fields)
        });
    }
    let describe = move || {
        let wanted = request.topics.as_deref().map(wanted);
        let directories = partitions.directories().iter();
        let describe = |directory: &Arc<Directory>| {
            let result = describe(&partitions, directory, wanted.as_ref());
            DescribeLogDirsResult { is_cordoned: result.is_cordoned && has_cordoned, ..result }
        };
        let is_wanted =
            |topic: &str, index| wanted.as_ref().is_none_or(|wanted| wanted.contains(&(topic, index)));
        let tiers = wants_tiers.then(|| remote::report(&partitions, is_wanted)).flatten();
        let held = wants_tiers.then(|| remote::held_report(&partitions)).flatten();
        (directories.map(describe).collect(), tiers, held)
    };
    match tokio::task::spawn_blocking(describe).await {
        Ok((results, tiers, held)) => {
            held.iter().for_each(|held| held.add_to(&mut unknown_tagged_fields));
            tiers.iter().for_each(|tiers| tiers.add_to(&mut unknown_tagged_fields));
            DescribeLogDirsResponse { results, unknown_tagged_fields, ..DescribeLogDirsResponse::default() }
        }
        Err(_) => DescribeLogDirsResponse {
            error_code: ErrorCode::UnknownServerError.number(),
            ..DescribeLogDirsResponse::default()
        },
    }
}

async fn incidents(broker: &Broker, context: &RequestContext) -> IncidentReport {
    let (certificates, now_ms) = (broker.certificates.clone(), broker.clock.now_ms());
    let certificates =
        tokio::task::spawn_blocking(move || certificates.problems(now_ms)).await.unwrap_or_default();
    let is_visible = |topic: &str| is_visible(broker, context, topic);
    IncidentReport {
        certificates,
        ..IncidentReport::of(&broker.metadata.image(), Timestamp(now_ms), is_visible)
    }
}

async fn scrub(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ScrubRequest,
) -> Result<ScrubReport, ErrorCode> {
    if request.bytes_per_second > 0 {
        if context.access(broker).is_some_and(|access| !access.cluster(AclOperation::Alter)) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        broker.partitions.request_scrub(request);
    }

    let broker = Arc::clone(broker);
    let context = context.clone();
    let elections =
        IncidentReport::of(&broker.metadata.image(), Timestamp(broker.clock.now_ms()), |_| true).losses;
    let report = move || {
        let is_visible = |topic: &str| is_visible(&broker, &context, topic);
        let mut report = broker.partitions.scrub_report(is_visible).without(&elections);

        if context.access(&broker).is_some() {
            let hidden = broker.partitions.scrub_report(|topic| !is_visible(topic));
            report.hides_damage = !hidden.damaged.is_empty()
                || !hidden.lost.is_empty()
                || elections.iter().any(|loss| !is_visible(&loss.topic));
        }
        report
    };
    tokio::task::spawn_blocking(report).await.map_err(|_| ErrorCode::UnknownServerError)
}

pub(super) fn is_visible(broker: &Broker, context: &RequestContext, topic: &str) -> bool {
    context.access(broker).is_none_or(|access| {
        access.hides_nothing(AclOperation::Describe, ottla_security::ResourceType::Topic, topic)
    })
}

/// The producers of the topics that the client may describe.
fn producers(broker: &Broker, context: &RequestContext) -> ProducerReport {
    let (access, now) = (context.access(broker), Timestamp(broker.clock.now_ms()));
    let mut producers = Vec::new();
    for topic in broker.partitions.topics().iter() {
        let name = &topic.state.name;
        let found = topic.state.producers.lock().report(name, now);
        if !found.is_empty()
            && access.as_ref().is_none_or(|access| {
                access.hides_nothing(AclOperation::Describe, ottla_security::ResourceType::Topic, name)
            })
        {
            producers.extend(found);
        }
    }
    ProducerReport { producers }
}

fn wanted(topics: &[DescribableLogDirTopic]) -> HashSet<(&str, i32)> {
    topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|&partition| (&*topic.topic, partition)))
        .collect()
}

fn describe(
    partitions: &Partitions,
    directory: &Directory,
    wanted: Option<&HashSet<(&str, i32)>>,
) -> DescribeLogDirsResult {
    let result = DescribeLogDirsResult {
        log_dir: directory.absolute_path().to_string_lossy().into_owned().into(),
        ..DescribeLogDirsResult::default()
    };
    let Some(description) = partitions.describe(directory) else {
        return DescribeLogDirsResult { error_code: ErrorCode::KafkaStorageError.number(), ..result };
    };
    let mut topics: BTreeMap<String, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for log in description.logs {
        let name = (log.partition.topic.as_str(), log.partition.partition);
        if wanted.is_some_and(|wanted| !wanted.contains(&name)) {
            continue;
        }
        topics.entry(log.partition.topic).or_default().push(DescribeLogDirsPartition {
            partition_index: log.partition.partition,
            partition_size: saturating_i64(log.size),
            offset_lag: log.offset_lag,
            is_future_key: log.is_future,
            ..DescribeLogDirsPartition::default()
        });
    }
    let topic = |(name, partitions): (String, _)| DescribeLogDirsTopic {
        name: KafkaString::from(name),
        partitions,
        ..DescribeLogDirsTopic::default()
    };
    DescribeLogDirsResult {
        topics: topics.into_iter().map(topic).collect(),
        total_bytes: description.space.map_or(-1, |space| saturating_i64(space.total)),
        usable_bytes: description.space.map_or(-1, |space| saturating_i64(space.usable)),
        is_cordoned: directory.is_cordoned(),
        ..result
    }
}

fn saturating_i64(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{Rig, TOPIC, batch};
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    async fn ask(
        rig: &Rig,
        version: i16,
        topics: Option<Vec<DescribableLogDirTopic>>,
    ) -> DescribeLogDirsResponse {
        let request = DescribeLogDirsRequest { topics, ..DescribeLogDirsRequest::default() };
        let body = rig.ask(ApiKey::DescribeLogDirs, version, &request).await;
        let ResponseBody::DescribeLogDirs(response) = body else { panic!() };
        response
    }

    #[tokio::test]
    async fn every_version_describes_all_directories() {
        let rig = Rig::with_config("cordoned.log.dirs=/data/b\n");
        rig.disk.set_capacity(Some(1 << 30));
        rig.create_topic(2);
        rig.append(1, 1);
        for version in 1..=5 {
            let response = ask(&rig, version, None).await;
            let [a, b] = &response.results[..] else { panic!("{response:?}") };
            assert_eq!((&*a.log_dir, &*b.log_dir), ("/data/a", "/data/b"));
            assert_eq!((a.topics[0].name.as_str(), b.topics.len()), (TOPIC, 0));
            let sizes: Vec<_> = a.topics[0].partitions.iter().map(|p| p.partition_size).collect();
            assert_eq!(sizes, [0, batch(1).len() as i64]);
            assert_eq!(a.total_bytes, if version < 4 { -1 } else { 1 << 30 });
            assert!(version < 4 || a.usable_bytes < a.total_bytes);
            assert_eq!((a.is_cordoned, b.is_cordoned), (false, version >= 5));
        }
    }

    #[tokio::test]
    async fn only_requested_partitions_are_listed() {
        let rig = Rig::new();
        rig.create_topic(2);
        let topic = DescribableLogDirTopic {
            topic: KafkaString::from_static(TOPIC),
            partitions: vec![1],
            ..DescribableLogDirTopic::default()
        };
        let response = ask(&rig, 4, Some(vec![topic])).await;
        assert!(response.results[0].topics.is_empty());
        assert_eq!(response.results[1].topics[0].partitions[0].partition_index, 1);
    }

    #[tokio::test]
    async fn offline_directory_has_error() {
        let rig = Rig::new();
        rig.create_topic(2);
        rig.partitions().close();
        let response = ask(&rig, 4, None).await;
        assert!(
            response.results.iter().all(|result| result.error_code == ErrorCode::KafkaStorageError.number())
        );
    }
}
