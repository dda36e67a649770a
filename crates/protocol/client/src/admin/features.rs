//! Features of the cluster (KIP-584): read with ApiVersions, changed with UpdateFeatures.

use std::collections::BTreeMap;

use ottla_wire::api::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::{Admin, Results, outcome};
use crate::client::{CallOptions, Target};
use crate::error::{ApiError, ClientError};
use crate::net::NodeVersions;

/// Features as one node reports them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Features {
    /// The supported levels: lowest and highest.
    pub supported: BTreeMap<KafkaString, (i16, i16)>,
    /// The finalized levels of the cluster; `None` if the node does not know them.
    pub finalized: Option<FinalizedFeatures>,
}

/// The finalized levels of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinalizedFeatures {
    /// The metadata offset of these levels.
    pub epoch: i64,
    /// The lowest and the highest level of each feature; in practice they are equal.
    pub levels: BTreeMap<KafkaString, (i16, i16)>,
}

/// The allowed direction of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum UpgradeType {
    /// Only upgrades.
    Upgrade = 1,
    /// Downgrades that lose no metadata.
    SafeDowngrade = 2,
    /// Downgrades, even if they lose metadata.
    UnsafeDowngrade = 3,
}

/// A change of a feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpdateFeature {
    /// The new level; 0 disables the feature.
    pub level: i16,
    /// The allowed direction.
    pub upgrade_type: UpgradeType,
}

impl Features {
    fn of(versions: &NodeVersions) -> Self {
        let response = versions.response();
        let supported = response.supported_features.iter();
        let levels = response.finalized_features.iter();
        let epoch = response.finalized_features_epoch;
        Self {
            supported: supported.map(|f| (f.name.clone(), (f.min_version, f.max_version))).collect(),
            finalized: (epoch >= 0).then(|| FinalizedFeatures {
                epoch,
                levels: levels
                    .map(|f| (f.name.clone(), (f.min_version_level, f.max_version_level)))
                    .collect(),
            }),
        }
    }
}

impl Admin {
    /// Reads the features that a node reports; without an id, any node.
    ///
    /// # Errors
    ///
    /// The node could not be reached.
    pub async fn describe_features(&self, node: Option<i32>) -> Result<Features, ClientError> {
        use ottla_wire::api::api_versions::ApiVersionsRequest;
        let target = node.map_or(Target::Any, Target::Broker);
        let request = ApiVersionsRequest {
            client_software_name: KafkaString::from_static("ottla"),
            client_software_version: KafkaString::from_static(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        let versions = Versions::new(3, i16::MAX);
        let call = CallOptions { versions, ..self.options() };
        let response = self.client.call(&target, call, |_| request.clone(), |_| ErrorCode::None).await?;
        ApiError::check(response.error_code, None)?;
        Ok(Features::of(&NodeVersions::new(response)))
    }

    /// Changes features: all of them or none.
    ///
    /// # Errors
    ///
    /// The whole request failed. The results name the feature that caused it, if the node returns them.
    pub async fn update_features(
        &self,
        updates: &BTreeMap<KafkaString, UpdateFeature>,
        validate_only: bool,
    ) -> Result<Results<KafkaString, ()>, ClientError> {
        let call = CallOptions {
            versions: if validate_only { Versions::new(1, i16::MAX) } else { Versions::ALL },
            ..self.options()
        };
        let request = |version| UpdateFeaturesRequest {
            timeout_ms: self.timeout_ms(),
            feature_updates: updates.iter().map(|(name, update)| key(name, *update, version)).collect(),
            validate_only,
            ..UpdateFeaturesRequest::default()
        };
        let target = Target::Controller;
        let response =
            self.client.call(&target, call, request, |response| ErrorCode::from(response.error_code)).await?;
        ApiError::check(response.error_code, response.error_message.as_ref())?;
        let mut results: Results<KafkaString, ()> =
            updates.keys().map(|feature| (feature.clone(), Ok(()))).collect();
        for result in &response.results {
            let checked = outcome(result.error_code, result.error_message.as_ref());
            results.insert(result.feature.clone(), checked);
        }
        Ok(results)
    }
}

/// Version 0 has a flag instead of the upgrade type.
fn key(name: &KafkaString, update: UpdateFeature, version: i16) -> FeatureUpdateKey {
    let mut key = FeatureUpdateKey {
        feature: name.clone(),
        max_version_level: update.level,
        ..FeatureUpdateKey::default()
    };
    if version == 0 {
        key.allow_downgrade = update.upgrade_type != UpgradeType::Upgrade;
    } else {
        key.upgrade_type = update.upgrade_type as i8;
    }
    key
}
