//! CreatePartitions, API key 37: adds partitions to topics.

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_wire::ErrorCode;
use ottla_wire::api::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic, CreatePartitionsTopicResult,
};

use super::create_topics::all_inactive;
use crate::controller::Controller;
use crate::controller::error::{ApiError, RECORDS_PER_REQUEST_MAX, error_fields};
use crate::features::MetadataVersion;
use crate::image::TopicImage;
use crate::outcome::{Outcome, VersionedRecord};
use crate::state_topics::StateTopic;

/// The key by which an SQL query names the topics that must keep their number of partitions.
const PARTITIONED_LIKE: &str = "ottla.partitioned.like";

impl Controller {
    /// Adds partitions to each valid topic. The response has an error for each of the others.
    pub fn handle_create_partitions(
        &mut self,
        _now: Timestamp,
        request: &CreatePartitionsRequest,
    ) -> Outcome<CreatePartitionsResponse> {
        let mut seen = BTreeSet::new();
        let duplicates: BTreeSet<&str> = request
            .topics
            .iter()
            .map(|topic| topic.name.as_str())
            .filter(|name| !seen.insert(*name))
            .collect();
        let mut results: Vec<_> = duplicates
            .iter()
            .map(|name| {
                let error = ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name.");
                result(name, &Err(error))
            })
            .collect();
        let (mut records, mut added) = (Vec::new(), Vec::new());
        for topic in request.topics.iter().filter(|topic| !duplicates.contains(topic.name.as_str())) {
            let created = self.create_partitions(topic, RECORDS_PER_REQUEST_MAX - records.len(), &added);
            added.push((topic.name.as_str(), created.as_ref().map_or(0, Vec::len)));
            results.push(result(&topic.name, &created));
            records.extend(created.unwrap_or_default());
        }
        let records = if request.validate_only { Vec::new() } else { records };
        Outcome::atomic(records, CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() })
    }

    fn create_partitions(
        &mut self,
        requested: &CreatePartitionsTopic,
        max: usize,
        added: &[(&str, usize)],
    ) -> Result<Vec<VersionedRecord>, ApiError> {
        let version = self.metadata_version()?;
        let topic = self.image.topics().topic_by_name(&requested.name).cloned();
        let topic = topic.ok_or(ApiError { code: ErrorCode::UnknownTopicOrPartition, message: None })?;
        self.check_not_mirrored(&topic.name, None)?;
        let additional = additional(&topic, requested)?;
        if StateTopic::of(&topic.name).is_some() {
            let message = format!(
                "{} is an internal topic. With more partitions, the state in it would no longer be found.",
                topic.name
            );
            return Err(ApiError::new(ErrorCode::PolicyViolation, message));
        }
        self.check_no_keyed_state(&topic.name)?;
        if additional > max {
            let message = "Excessively large number of partitions per request.";
            return Err(ApiError::new(ErrorCode::PolicyViolation, message));
        }
        let factor = topic.partitions.values().next().map_or(0, |partition| partition.replicas.len());
        self.check_partition_limits(&topic.name, additional, added)?;
        self.charge_mutations(additional)?;
        let region = self.image.region_of(&topic.name);
        let placements = match &requested.assignments {
            Some(assignments) => {
                for assignment in assignments {
                    self.check_assignment(&assignment.broker_ids, Some(factor))?;
                    self.check_within(&region, &assignment.broker_ids)?;
                }
                assignments.iter().map(|assignment| assignment.broker_ids.clone()).collect()
            }
            None => {
                let factor = i16::try_from(factor).unwrap_or(i16::MAX);
                self.place_within(&region, additional, factor)?
            }
        };
        let is_manual = requested.assignments.is_some();
        self.new_partition_records(version, &topic, placements, is_manual)
    }

    /// With more partitions, producers would send a key to another partition than the one whose task has its state.
    fn check_no_keyed_state(&self, topic: &str) -> Result<(), ApiError> {
        let holder = self.image.configs().resources().find(|(_, values)| {
            values.get(PARTITIONED_LIKE).is_some_and(|topics| topics.split(',').any(|name| name == topic))
        });
        let Some((holder, _)) = holder else { return Ok(()) };
        let name = holder.name.as_str();
        let query =
            name.split_once("query_").and_then(|(_, rest)| rest.strip_suffix("-positions")).unwrap_or(name);
        let message = format!(
            "The query {query} keeps state for each partition of {topic}, so adding partitions would \
             make its results wrong. TERMINATE the query and DROP its result, add the partitions, and \
             create it again after SET 'auto.offset.reset'='earliest'. If the query no longer exists, \
             delete its topic {name}."
        );
        Err(ApiError::new(ErrorCode::PolicyViolation, message))
    }

    fn new_partition_records(
        &self,
        version: MetadataVersion,
        topic: &TopicImage,
        placements: Vec<Vec<i32>>,
        is_manual: bool,
    ) -> Result<Vec<VersionedRecord>, ApiError> {
        let first = topic.partitions.keys().next_back().map_or(0, |last| last + 1);
        let record = |(partition, replicas): (i32, Vec<i32>)| {
            let factor = replicas.len();
            match self.new_partition(version, replicas) {
                Some(new) => Ok(self.partition_record(version, topic.id, partition, &new)),
                None if is_manual => {
                    Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, all_inactive(partition)))
                }
                None => Err(ApiError::new(
                    ErrorCode::InvalidReplicationFactor,
                    format!(
                        "Unable to replicate the partition {factor} time(s): All brokers are currently fenced or in \
                         controlled shutdown."
                    ),
                )),
            }
        };
        (first..).zip(placements).map(record).collect()
    }
}

/// Number of partitions to add.
fn additional(topic: &TopicImage, requested: &CreatePartitionsTopic) -> Result<usize, ApiError> {
    let existing = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let invalid = |message: String| Err(ApiError::new(ErrorCode::InvalidPartitions, message));
    if requested.count == existing {
        return invalid(format!("Topic already has {existing} partition(s)."));
    }
    let additional = requested.count.checked_sub(existing).and_then(|count| usize::try_from(count).ok());
    let Some(additional) = additional else {
        return invalid(format!(
            "The topic {} currently has {existing} partition(s); {} would not be an increase.",
            requested.name, requested.count
        ));
    };
    match &requested.assignments {
        Some(assignments) if assignments.len() != additional => {
            let message = format!(
                "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            );
            Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message))
        }
        _ => Ok(additional),
    }
}

fn result(name: &str, created: &Result<Vec<VersionedRecord>, ApiError>) -> CreatePartitionsTopicResult {
    let (error_code, error_message) = error_fields(created);
    CreatePartitionsTopicResult {
        name: name.into(),
        error_code,
        error_message,
        ..CreatePartitionsTopicResult::default()
    }
}
