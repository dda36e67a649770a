//! DeleteTopics, API key 20: deletes topics by name or id.

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::Timestamp;
use ottla_wire::api::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};
use ottla_wire::metadata::remove_topic::RemoveTopicRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use crate::controller::Controller;
use crate::controller::error::{ApiError, check_size};
use crate::image::ConfigResource;
use crate::outcome::{Outcome, VersionedRecord};

/// First version with an error code for clusters in which topics cannot be deleted.
const KNOWS_DELETION_DISABLED: i16 = 3;

/// The topics of a request, without duplicates.
#[derive(Default)]
struct RequestedTopics {
    names: BTreeSet<KafkaString>,
    duplicate_names: BTreeSet<KafkaString>,
    ids: BTreeSet<Uuid>,
    duplicate_ids: BTreeSet<Uuid>,
    results: Vec<DeletableTopicResult>,
}

impl Controller {
    /// Deletes each existing topic. The response has an error for each of the others.
    pub fn handle_delete_topics(
        &mut self,
        _now: Timestamp,
        request: &DeleteTopicsRequest,
        version: i16,
    ) -> Outcome<DeleteTopicsResponse> {
        let (records, responses) = match self.delete_topics(request, version) {
            Ok(outcome) => outcome,
            Err(error) => (Vec::new(), refuse_all(request, &error)),
        };
        let response = DeleteTopicsResponse { responses, ..DeleteTopicsResponse::default() };
        Outcome::atomic(records, response)
    }

    fn delete_topics(
        &mut self,
        request: &DeleteTopicsRequest,
        request_version: i16,
    ) -> Result<(Vec<VersionedRecord>, Vec<DeletableTopicResult>), ApiError> {
        self.metadata_version()?;
        if !self.options.config.keys.general.delete_topic_enable {
            return Err(if request_version < KNOWS_DELETION_DISABLED {
                let message = "This version does not support topic deletion.";
                ApiError::new(ErrorCode::InvalidRequest, message)
            } else {
                ApiError { code: ErrorCode::TopicDeletionDisabled, message: None }
            });
        }
        let mut wanted = RequestedTopics::of(request);
        let named = self.resolve(&mut wanted);
        check_size(named.len())?;
        let mut records = Vec::new();
        for (id, name) in named {
            let partitions = self.image.topics().topic(id).map_or(0, |topic| topic.partitions.len());
            if let Err(error) = self.check_not_needed(&name).and_then(|()| self.charge_mutations(partitions))
            {
                wanted.results.push(result(Some(name), id, Some(&error)));
                continue;
            }
            let record = RemoveTopicRecord { topic_id: id, ..RemoveTopicRecord::default() };
            records.push(VersionedRecord::new(record, 0));
            wanted.results.push(result(Some(name), id, None));
        }
        Ok((records, wanted.results))
    }

    /// Kafka deletes the list of remote segments like any topic, and with it the way to all remote records.
    fn check_not_needed(&self, name: &str) -> Result<(), ApiError> {
        if name != "__remote_log_metadata" {
            return Ok(());
        }
        let is_tiered = |topic: &KafkaString| {
            let value =
                self.image.configs().value(&ConfigResource::topic(topic.clone()), "remote.storage.enable");
            value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        };
        let Some(tiered) = self.image.topics().iter().find(|topic| is_tiered(&topic.name)) else {
            return Ok(());
        };
        let message =
            format!("{name} lists the remote segments of {}. Delete all tiered topics first.", tiered.name);
        Err(ApiError::new(ErrorCode::PolicyViolation, message))
    }

    /// The topics to delete, by id. Adds errors for missing and repeated ones.
    fn resolve(&self, wanted: &mut RequestedTopics) -> BTreeMap<Uuid, KafkaString> {
        let topics = self.image.topics();
        let mut resolved = BTreeMap::new();
        for &id in &wanted.ids {
            match topics.topic(id) {
                Some(topic) => drop(resolved.insert(id, topic.name.clone())),
                None => {
                    let error = ApiError::plain(ErrorCode::UnknownTopicId);
                    wanted.results.push(result(None, id, Some(&error)));
                }
            }
        }
        for name in &wanted.names {
            let Some(id) = topics.topic_id(name) else {
                let error = ApiError::plain(ErrorCode::UnknownTopicOrPartition);
                wanted.results.push(result(Some(name.clone()), Uuid::ZERO, Some(&error)));
                continue;
            };
            if wanted.duplicate_ids.contains(&id) || resolved.insert(id, name.clone()).is_some() {
                resolved.remove(&id);
                let error = ApiError::new(
                    ErrorCode::InvalidRequest,
                    "The provided topic name maps to an ID that was already supplied.",
                );
                wanted.results.push(result(Some(name.clone()), id, Some(&error)));
            }
        }
        resolved
    }
}

impl RequestedTopics {
    fn of(request: &DeleteTopicsRequest) -> Self {
        let mut wanted = Self::default();
        for name in &request.topic_names {
            wanted.add_name(name);
        }
        let invalid = |message: &str| ApiError::new(ErrorCode::InvalidRequest, message);
        for topic in &request.topics {
            match &topic.name {
                Some(name) if topic.topic_id.is_zero() => wanted.add_name(name),
                Some(name) => {
                    let error = invalid("You may not specify both topic name and topic id.");
                    wanted.results.push(result(Some(name.clone()), topic.topic_id, Some(&error)));
                }
                None if topic.topic_id.is_zero() => {
                    let error = invalid("Neither topic name nor id were specified.");
                    wanted.results.push(result(None, Uuid::ZERO, Some(&error)));
                }
                None => add_once(&mut wanted.ids, &mut wanted.duplicate_ids, topic.topic_id),
            }
        }
        for name in &wanted.duplicate_names {
            let error = invalid("Duplicate topic name.");
            wanted.results.push(result(Some(name.clone()), Uuid::ZERO, Some(&error)));
        }
        for &id in &wanted.duplicate_ids {
            let error = invalid("Duplicate topic id.");
            wanted.results.push(result(None, id, Some(&error)));
        }
        wanted
    }

    fn add_name(&mut self, name: &KafkaString) {
        add_once(&mut self.names, &mut self.duplicate_names, name.clone());
    }
}

/// Adds an item, or moves it to `duplicates` if it is repeated.
fn add_once<T: Ord + Clone>(once: &mut BTreeSet<T>, duplicates: &mut BTreeSet<T>, item: T) {
    if duplicates.contains(&item) {
        return;
    }
    if !once.insert(item.clone()) {
        once.remove(&item);
        duplicates.insert(item);
    }
}

fn result(name: Option<KafkaString>, topic_id: Uuid, error: Option<&ApiError>) -> DeletableTopicResult {
    DeletableTopicResult {
        name,
        topic_id,
        error_code: error.map_or(ErrorCode::None, |error| error.code).number(),
        error_message: error.and_then(ApiError::text),
        ..DeletableTopicResult::default()
    }
}

fn refuse_all(request: &DeleteTopicsRequest, error: &ApiError) -> Vec<DeletableTopicResult> {
    let by_name = request.topic_names.iter().map(|name| result(Some(name.clone()), Uuid::ZERO, Some(error)));
    let by_either =
        request.topics.iter().map(|topic| result(topic.name.clone(), topic.topic_id, Some(error)));
    by_name.chain(by_either).collect()
}
