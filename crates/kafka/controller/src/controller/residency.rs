//! Residency: no decision gives a broker outside a topic's region a replica that it does not have already.
//!
//! The controller writes the region of a rule for a prefix into the key of each topic that it matches. So a client learns a topic's
//! region from its configuration alone, and the region goes with the topic into mirrors and backups.

use std::collections::BTreeMap;

use ottla_residency::{InvalidRule, PLACEMENT, PREFIXES, PrefixRules, Region, STORE_RACK, rack_text};
use ottla_wire::ErrorCode;
use ottla_wire::metadata::MetadataRecord;

use super::Controller;
use super::configs::{Alteration, record};
use super::error::ApiError;
use super::placement::Placer;
use crate::image::{ConfigResource, ConfigResourceType};
use crate::outcome::VersionedRecord;

const TIERED: &str = "remote.storage.enable";
const COPY_DISABLED: &str = "remote.log.copy.disable";

type Values = BTreeMap<String, String>;

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidConfig, message)
}

fn unreadable(key: &str, error: &InvalidRule) -> ApiError {
    invalid(format!("Invalid value for configuration {key}: {error}."))
}

/// The region of a topic whose key has the value `own`.
pub(super) fn region_under(rules: &PrefixRules, topic: &str, own: Option<&str>) -> Result<Region, ApiError> {
    let own = Region::parse(own.unwrap_or_default()).map_err(|error| unreadable(PLACEMENT, &error))?;
    let of_rules = rules.region_of(topic);
    let region = own.intersection(&of_rules);
    if region.is_nowhere() {
        return Err(invalid(format!(
            "No rack could hold the topic {topic}: its {PLACEMENT} allows {own}, and the cluster's {PREFIXES} allow {of_rules}. \
             Change one of them."
        )));
    }
    Ok(region)
}

/// Refuses that a topic with these values is copied to a store outside its region.
fn check_store(topic: &str, region: &Region, values: &Values, store: Option<&str>) -> Result<(), ApiError> {
    let is_on = |key| values.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    let store = store.map(str::trim);
    if !is_on(TIERED) || is_on(COPY_DISABLED) || region.allows(store) {
        return Ok(());
    }
    Err(invalid(format!(
        "The topic {topic} must stay in {region}, but would be tiered to a store with {}. If the store is in that region, declare \
         it: ottla configs --alter --entity-type brokers --entity-default --add-config {STORE_RACK}=RACK. Otherwise do not tier the \
         topic, or set {COPY_DISABLED}=true.",
        rack_text(store)
    )))
}

/// Refuses records that change the cluster's rules, in a request that also changes topics. Each would be checked without the other.
pub(super) fn check_rules_stay(records: &[VersionedRecord]) -> Result<(), ApiError> {
    let key = records.iter().find_map(|one| match &one.record {
        MetadataRecord::Config(config) => [PREFIXES, STORE_RACK].into_iter().find(|key| config.name == *key),
        _ => None,
    });
    key.map_or(Ok(()), |key| {
        Err(invalid(format!(
            "{key} cannot be changed in the same request as topic settings; change it in a separate request"
        )))
    })
}

impl Controller {
    /// Checks a change that leads to the values `altered`, and makes its records obey the rules for prefixes.
    pub(super) fn apply_residency(
        &self,
        alteration: &Alteration,
        altered: &Values,
        records: &mut Vec<VersionedRecord>,
    ) -> Result<(), ApiError> {
        let Alteration { resource, changes, is_new, .. } = alteration;
        let touches = |keys: &[&str]| changes.iter().any(|change| keys.contains(&change.name.as_str()));
        match resource.resource_type {
            ConfigResourceType::Topic if *is_new || touches(&[PLACEMENT, TIERED, COPY_DISABLED]) => {
                let store = self.image.configs().value(&ConfigResource::ALL_BROKERS, STORE_RACK);
                let store = store.map(|rack| rack.as_str());
                if let Some(value) = narrowed(&self.image.prefix_rules(), store, &resource.name, altered)? {
                    records.retain(|one| !matches!(&one.record, MetadataRecord::Config(config) if config.name == PLACEMENT));
                    let old = self.image.configs().value(resource, PLACEMENT);
                    records.extend(
                        old.is_none_or(|old| *old != *value)
                            .then(|| record(resource, PLACEMENT, Some(&value))),
                    );
                }
                Ok(())
            }
            ConfigResourceType::Broker if touches(&[PREFIXES, STORE_RACK]) => {
                if resource.name.is_empty() {
                    return self.narrow_all_topics(altered, records);
                }
                match [PREFIXES, STORE_RACK].into_iter().find(|key| altered.contains_key(*key)) {
                    Some(key) => Err(invalid(format!(
                        "{key} is a cluster-wide setting; set it with --entity-default."
                    ))),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    /// Applies the cluster's new values to the topics that exist.
    fn narrow_all_topics(
        &self,
        cluster: &Values,
        records: &mut Vec<VersionedRecord>,
    ) -> Result<(), ApiError> {
        let rules = PrefixRules::parse(cluster.get(PREFIXES).map_or("", String::as_str));
        let rules = rules.map_err(|error| unreadable(PREFIXES, &error))?;
        let store = cluster.get(STORE_RACK).map(String::as_str);
        for topic in self.image.topics().iter() {
            let resource = ConfigResource::topic(topic.name.clone());
            let value = narrowed(&rules, store, &topic.name, &self.image.configs().texts(&resource))?;
            records.extend(value.map(|value| record(&resource, PLACEMENT, Some(&value))));
        }
        Ok(())
    }

    /// Chooses the replicas of new partitions among the brokers of a region.
    pub(super) fn place_within(
        &mut self,
        region: &Region,
        partitions: usize,
        factor: i16,
    ) -> Result<Vec<Vec<i32>>, ApiError> {
        let mut placer = Placer::new(self.image.cluster(), region, &mut self.random);
        let (brokers, unfenced) = placer.counts();
        placer.place(partitions, factor).map_err(|error| {
            if region.is_anywhere() {
                return error;
            }
            let message = format!(
                "The topic must stay in {region} ({PLACEMENT}), where {brokers} broker(s) can host \
                 replicas and {unfenced} of them are running. The replication factor is {factor}. \
                 Start brokers with a broker.rack in that region, or choose a lower replication \
                 factor."
            );
            ApiError::new(error.code, message)
        })
    }

    /// Refuses new replicas on these brokers unless all are in the region.
    pub(super) fn check_within<'a>(
        &self,
        region: &Region,
        brokers: impl IntoIterator<Item = &'a i32>,
    ) -> Result<(), ApiError> {
        let rack = |id: i32| self.image.cluster().broker(id).and_then(|broker| broker.rack.as_deref());
        let Some(&outside) = brokers.into_iter().find(|id| !region.allows(rack(**id))) else { return Ok(()) };
        let inside: Vec<i32> = self.brokers_in(region).collect();
        let message = format!(
            "The topic must stay in {region} ({PLACEMENT}), but broker {outside} has {}. Choose among the brokers {inside:?}, or \
             change {PLACEMENT}.",
            rack_text(rack(outside))
        );
        Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message))
    }

    /// The registered brokers of a region.
    pub(super) fn brokers_in(&self, region: &Region) -> impl Iterator<Item = i32> {
        let brokers = self.image.cluster().brokers.values();
        brokers.filter(|broker| region.allows(broker.rack.as_deref())).map(|broker| broker.id)
    }

    /// Refuses a broker that would take its replicas out of their region. A new machine with an old id would copy them at once. A
    /// broker that was outside before may return, or its replicas could never be moved.
    pub(super) fn check_rack(&self, broker: i32, rack: Option<&str>) -> Result<(), ApiError> {
        let former = self.image.cluster().broker(broker).map(|former| former.rack.as_deref());
        if former == Some(rack) {
            return Ok(());
        }
        for topic in self.image.topics().iter() {
            if !topic.partitions.values().any(|partition| partition.replicas.contains(&broker)) {
                continue;
            }
            let region = self.image.region_of(&topic.name);
            if !region.allows(rack) && former.is_none_or(|former| region.allows(former)) {
                let message = format!(
                    "Broker {broker} is registering with {}, but has replicas of {}, which must stay \
                     in {region}.",
                    rack_text(rack),
                    topic.name
                );
                return Err(ApiError::new(ErrorCode::PolicyViolation, message));
            }
        }
        Ok(())
    }
}

/// Checks the values of a topic. Returns the value that its key must get, if the rules allow less than it does.
fn narrowed(
    rules: &PrefixRules,
    store: Option<&str>,
    topic: &str,
    values: &Values,
) -> Result<Option<String>, ApiError> {
    let own = values.get(PLACEMENT).map(String::as_str);
    let region = region_under(rules, topic, own)?;
    check_store(topic, &region, values, store)?;
    Ok(region.value().filter(|_| region != Region::stored(own)))
}
