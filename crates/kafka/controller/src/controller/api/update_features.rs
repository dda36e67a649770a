//! UpdateFeatures, API key 57: changes the finalized levels of features (KIP-584).

use std::collections::BTreeMap;

use ottla_config::GroupConfig;
use ottla_record::Timestamp;
use ottla_wire::api::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use ottla_wire::metadata::no_op::NoOpRecord;
use ottla_wire::{ErrorCode, KafkaString};

use crate::controller::Controller;
use crate::controller::error::ApiError;
use crate::features::{
    ELIGIBLE_LEADER_REPLICAS_VERSION, Feature, KRAFT_VERSION, METADATA_VERSION, MetadataVersion,
    SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS, VersionRange,
};
use crate::image::ConfigResourceType;
use crate::outcome::{Outcome, VersionedRecord};

/// The result of a request to change feature levels.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdatedFeatures {
    /// The response.
    pub response: UpdateFeaturesResponse,
    /// The new level of `kraft.version`. It is written as a control record, which must be in the log before the records
    /// of `outcome`.
    pub kraft_version: Option<i16>,
}

/// The kind of change that the user allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UpgradeType {
    Unknown,
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl UpgradeType {
    fn from_id(id: i8) -> Self {
        match id {
            1 => Self::Upgrade,
            2 => Self::SafeDowngrade,
            3 => Self::UnsafeDowngrade,
            _ => Self::Unknown,
        }
    }
}

impl Controller {
    /// Updates all features in the request, or none.
    pub fn handle_update_features(
        &mut self,
        _now: Timestamp,
        request: &UpdateFeaturesRequest,
        version: i16,
    ) -> Outcome<UpdatedFeatures> {
        let unchanged = |response| Outcome::unchanged(UpdatedFeatures { response, kraft_version: None });
        let records = match self.update_features(request) {
            Ok(records) => records,
            Err(error) => return unchanged(refusal(&error)),
        };
        // Later versions have only an error for the whole request.
        let updates = if version <= 1 { request.feature_updates.as_slice() } else { &[] };
        let result = |update: &FeatureUpdateKey| UpdatableFeatureResult {
            feature: update.feature.clone(),
            error_message: Some(KafkaString::from_static("NONE")),
            ..UpdatableFeatureResult::default()
        };
        let response = UpdateFeaturesResponse {
            error_message: None,
            results: updates.iter().map(result).collect(),
            ..UpdateFeaturesResponse::default()
        };
        if request.validate_only {
            return unchanged(response);
        }
        let kraft_version = self.raised_kraft_version(request);
        Outcome::atomic(records, UpdatedFeatures { response, kraft_version })
    }

    fn raised_kraft_version(&self, request: &UpdateFeaturesRequest) -> Option<i16> {
        let updates =
            request.feature_updates.iter().filter(|update| update.feature.as_str() == KRAFT_VERSION);
        let level = updates.map(|update| update.max_version_level).max();
        level.filter(|&level| level > self.kraft_version)
    }

    fn update_features(&self, request: &UpdateFeaturesRequest) -> Result<Vec<VersionedRecord>, ApiError> {
        let current = self.metadata_version()?;
        let mut proposed = self.image.features().all_levels();
        for update in &request.feature_updates {
            proposed.insert(update.feature.to_string(), update.max_version_level);
        }
        let mut records = Vec::new();
        if proposed.get(ELIGIBLE_LEADER_REPLICAS_VERSION).is_some_and(|&level| level > 0)
            && request
                .feature_updates
                .iter()
                .any(|update| update.feature.as_str() == ELIGIBLE_LEADER_REPLICAS_VERSION)
        {
            records = self.elr_safety_records();
        }
        for update in &request.feature_updates {
            records.extend(self.update_feature(current, update, &proposed)?);
        }
        Ok(records)
    }

    fn update_feature(
        &self,
        current_version: MetadataVersion,
        update: &FeatureUpdateKey,
        proposed: &BTreeMap<String, i16>,
    ) -> Result<Option<VersionedRecord>, ApiError> {
        let (name, level) = (update.feature.as_str(), update.max_version_level);
        let invalid = |reason: String| invalid_update(name, level, &reason);
        let upgrade_type = UpgradeType::from_id(update.upgrade_type);
        if upgrade_type == UpgradeType::Unknown {
            return Err(invalid("The controller does not support the given upgrade type.".to_owned()));
        }
        let current = match name {
            METADATA_VERSION => current_version.level(),
            KRAFT_VERSION => self.kraft_version,
            other => self.image.features().level(other),
        };
        if level < 0 {
            return Err(invalid("A feature version cannot be less than 0.".to_owned()));
        }
        self.check_supported(current_version, name, level).map_err(invalid)?;
        if level < current && upgrade_type == UpgradeType::Upgrade {
            return Err(invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or \
                 unsafe downgrade."
                    .to_owned(),
            ));
        }
        if level > current && upgrade_type != UpgradeType::Upgrade {
            return Err(invalid("Can't downgrade to a newer version.".to_owned()));
        }
        match name {
            METADATA_VERSION => check_metadata_version(current_version, level, upgrade_type)?,
            KRAFT_VERSION if level == current => return Ok(None),
            KRAFT_VERSION if level < current => {
                return Err(invalid("Can't downgrade the version of this feature.".to_owned()));
            }
            // The level itself is in a control record. This record notifies all nodes that replay the metadata.
            KRAFT_VERSION => return Ok(Some(VersionedRecord::new(NoOpRecord::default(), 0))),
            other => {
                let feature = Feature::from_name(other)
                    .ok_or_else(|| invalid(format!("Feature {other} not found.")))?;
                feature.check_level(level, proposed).map_err(invalid)?;
            }
        }
        if name == SHARE_VERSION && level < SHARE_VERSION_DEAD_LETTERS && level < current {
            self.check_no_dead_letters().map_err(invalid)?;
        }
        let record = FeatureLevelRecord {
            name: update.feature.clone(),
            feature_level: level,
            ..FeatureLevelRecord::default()
        };
        Ok(Some(VersionedRecord::new(record, 0)))
    }

    /// Kafka lowers `share.version` all the same, and then archives the records of such groups without dead letters.
    fn check_no_dead_letters(&self) -> Result<(), String> {
        let (configs, key) = (self.image.configs(), GroupConfig::DEAD_LETTER_TOPIC);
        for (resource, _) in configs.resources() {
            if resource.resource_type == ConfigResourceType::Group
                && configs.value(resource, key).is_some_and(|topic| !topic.trim().is_empty())
            {
                let group = &resource.name;
                return Err(format!(
                    "The group {group} would no longer write dead-letter records. First remove its \
                     setting with: ottla configs --alter --entity-type groups --entity-name {group} \
                     --delete-config {key}"
                ));
            }
        }
        Ok(())
    }

    /// Checks that every node of the cluster supports the level.
    pub(in crate::controller) fn check_supported(
        &self,
        current: MetadataVersion,
        name: &str,
        level: i16,
    ) -> Result<(), String> {
        let own_id = self.options.node_id;
        let own = self.options.supported_features.get(name).copied();
        supports(&format!("Local controller {own_id}"), own, level)?;
        let cluster = self.image.cluster();
        for broker in cluster.brokers.values() {
            let range = broker.supported_features.get(name).copied();
            supports(&format!("Broker {}", broker.id), range, level)?;
        }
        if !current.has_controller_registrations() {
            return Ok(());
        }
        for controller in cluster.controllers.values().filter(|controller| controller.id != own_id) {
            let range = controller.supported_features.get(name).copied();
            supports(&format!("Controller {}", controller.id), range, level)?;
        }
        let is_unknown = |id: &&i32| **id != own_id && !cluster.controllers.contains_key(id);
        match self.options.static_voters.iter().find(is_unknown) {
            None => Ok(()),
            Some(id) => Err(format!("controller {id} has not registered, and may not support this feature")),
        }
    }
}

fn supports(node: &str, range: Option<VersionRange>, level: i16) -> Result<(), String> {
    let range = range.unwrap_or(VersionRange::DISABLED);
    if range.contains(level) {
        return Ok(());
    }
    if range.max == 0 {
        return Err(format!("{node} does not support this feature."));
    }
    Err(format!("{node} only supports versions {range}"))
}

fn check_metadata_version(
    current: MetadataVersion,
    level: i16,
    upgrade_type: UpgradeType,
) -> Result<(), ApiError> {
    let Some(new) = MetadataVersion::from_level(level) else {
        let message = format!(
            "Invalid metadata.version {level}. Valid versions are from {} to {}.",
            MetadataVersion::MINIMUM.level(),
            MetadataVersion::LATEST_TESTING.level()
        );
        return Err(ApiError::new(ErrorCode::InvalidUpdateVersion, message));
    };
    if new >= current || current.can_go_back_to(new) {
        return Ok(());
    }
    let reason = match upgrade_type {
        UpgradeType::UnsafeDowngrade => "Unsafe metadata downgrade is not supported in this version.",
        _ => "Refusing to perform the requested downgrade because it might delete metadata information.",
    };
    let message =
        format!("Unsupported metadata.version downgrade from {} to {level}. {reason}", current.level());
    Err(ApiError::new(ErrorCode::InvalidUpdateVersion, message))
}

fn invalid_update(name: &str, level: i16, reason: &str) -> ApiError {
    let message = format!("Invalid update version {level} for feature {name}. {reason}");
    ApiError::new(ErrorCode::InvalidUpdateVersion, message)
}

fn refusal(error: &ApiError) -> UpdateFeaturesResponse {
    let message = error.message.as_deref().unwrap_or_default();
    let message =
        format!("The update failed for all features since the following feature had an error: {message}");
    UpdateFeaturesResponse {
        error_code: error.code.number(),
        error_message: Some(KafkaString::from(message)),
        ..UpdateFeaturesResponse::default()
    }
}
