//! Asks a cluster what lies in tiered storage.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_client::admin::{IsolationLevel, LogDir, OffsetSpec, Results};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_controller::incidents::{IncidentReport, SecurityReport};
use ottla_controller::scrub::{ScrubReport, ScrubRequest};
use ottla_tiered::report::TierReport;
use ottla_wire::KafkaString;

use crate::core::incidents::Incidents;
use crate::core::tiers::{PartitionTiers, Tiers};

impl Tiers {
    /// Describes the log directories of these brokers, whose answers have the reports.
    pub async fn with_log_dirs(
        admin: &Admin,
        brokers: &[i32],
    ) -> (Self, Results<i32, BTreeMap<KafkaString, LogDir>>) {
        Self::with_incidents(admin, brokers, &mut Incidents::default()).await
    }

    /// The same answers have the reports of incidents.
    pub(crate) async fn with_incidents(
        admin: &Admin,
        brokers: &[i32],
        incidents: &mut Incidents,
    ) -> (Self, Results<i32, BTreeMap<KafkaString, LogDir>>) {
        let (mut tiers, mut log_dirs) = (Self::default(), Results::new());
        let mut wanted = TierReport::default().to_fields();
        IncidentReport::default().add_to(&mut wanted);
        ScrubRequest::default().add_to(&mut wanted);
        for (broker, found) in admin.describe_log_dirs_with(brokers, &wanted).await {
            if let Some(report) = found.as_ref().ok().and_then(|found| IncidentReport::within(&found.fields))
            {
                incidents.add(broker, report);
            }
            if let Some(report) = found.as_ref().ok().and_then(|found| TierReport::within(&found.fields)) {
                tiers.add(broker, &report);
            }
            if let Some(report) = found.as_ref().ok().and_then(|found| ScrubReport::within(&found.fields)) {
                incidents.scrubs.0.insert(broker, report);
            }
            for problem in found
                .iter()
                .filter_map(|found| SecurityReport::within(&found.fields))
                .flat_map(|report| report.problems)
            {
                incidents.security.entry(problem).or_default().push(broker);
            }
            log_dirs.insert(broker, found.map(|found| found.directories));
        }
        (tiers, log_dirs)
    }

    /// Where the records of these tiered partitions lie. For a partition without a report, its leader is asked for offsets, which needs
    /// Apache Kafka 3.9.
    pub async fn of_partitions(
        &self,
        admin: &Admin,
        partitions: &[TopicPartition],
    ) -> Results<TopicPartition, PartitionTiers> {
        let specs =
            [OffsetSpec::Earliest, OffsetSpec::EarliestLocal, OffsetSpec::LatestTiered, OffsetSpec::Latest];
        let unreported = || partitions.iter().filter(|partition| !self.partitions.contains_key(partition));
        let list = |spec| {
            let asked = unreported().map(|partition| (partition.clone(), spec)).collect();
            admin.list_offsets(asked, IsolationLevel::ReadUncommitted)
        };
        let listed = join_all(specs.map(list)).await;
        let of = |partition: &TopicPartition| -> Result<PartitionTiers, ClientError> {
            if let Some(reported) = self.partitions.get(partition) {
                return Ok(*reported);
            }
            let offset = |index: usize| match listed[index].get(partition) {
                Some(found) => found.clone().map(|found| found.offset.0),
                None => Err(ottla_wire::ErrorCode::UnknownTopicOrPartition.into()),
            };
            Ok(PartitionTiers::of_offsets(offset(0)?..offset(3)?, offset(1)?, offset(2)?.saturating_add(1)))
        };
        partitions.iter().map(|partition| (partition.clone(), of(partition))).collect()
    }
}
