//! DescribeClientQuotas and AlterClientQuotas (KIP-546).

use std::collections::BTreeMap;

use ottla_wire::api::ApiKey;
use ottla_wire::api::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use ottla_wire::api::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Admin, Results, complete, not_controller, outcome};
use crate::client::Target;
use crate::error::{ApiError, ClientError};

/// The entity of a quota: the parts `user`, `client-id` and `ip`, each with a name or, for the default, without one.
pub type QuotaEntity = BTreeMap<KafkaString, Option<KafkaString>>;

/// A filter for the names in one part of an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuotaNames {
    /// This name.
    Exactly(KafkaString),
    /// The default, which applies to all names without a quota of their own.
    Default,
    /// Any name and the default.
    Any,
}

impl Admin {
    /// The quotas of entities that have these parts. With `is_strict`, they have no other parts.
    ///
    /// # Errors
    ///
    /// The request failed.
    pub async fn describe_client_quotas(
        &self,
        parts: &BTreeMap<KafkaString, QuotaNames>,
        is_strict: bool,
    ) -> Result<BTreeMap<QuotaEntity, BTreeMap<KafkaString, f64>>, ClientError> {
        let component = |(part, names): (&KafkaString, &QuotaNames)| {
            let (match_type, name) = match names {
                QuotaNames::Exactly(name) => (0, Some(name.clone())),
                QuotaNames::Default => (1, None),
                QuotaNames::Any => (2, None),
            };
            ComponentData { entity_type: part.clone(), match_type, r#match: name, ..ComponentData::default() }
        };
        let request = DescribeClientQuotasRequest {
            components: parts.iter().map(component).collect(),
            strict: is_strict,
            ..DescribeClientQuotasRequest::default()
        };
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        ApiError::check(response.error_code, response.error_message.as_ref())?;
        let entries = response.entries.into_iter().flatten().map(|entry| {
            let entity = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
            let values = entry.values.into_iter().map(|value| (value.key, value.value));
            (entity.collect(), values.collect())
        });
        Ok(entries.collect())
    }

    /// Sets quotas, or removes those without a value. Each entity has its own result.
    pub async fn alter_client_quotas(
        &self,
        changes: &BTreeMap<QuotaEntity, BTreeMap<KafkaString, Option<f64>>>,
        validate_only: bool,
    ) -> Results<QuotaEntity, ()> {
        let request = AlterClientQuotasRequest {
            entries: changes.iter().map(|(entity, quotas)| entry(entity, quotas)).collect(),
            validate_only,
            ..AlterClientQuotasRequest::default()
        };
        let response = self
            .call(&Target::Any, request, |response| {
                not_controller(response.entries.iter().map(|entry| entry.error_code))
            })
            .await;
        match response {
            Err(error) => changes.keys().map(|entity| (entity.clone(), Err(error.clone()))).collect(),
            Ok(response) => {
                let results = response.entries.into_iter().map(|entry| {
                    let checked = outcome(entry.error_code, entry.error_message.as_ref());
                    let entity = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
                    (entity.collect(), checked)
                });
                complete(results.collect(), changes.keys().cloned(), || ClientError::Incomplete {
                    api: ApiKey::AlterClientQuotas,
                    missing: "an entity".to_owned(),
                })
            }
        }
    }
}

fn entry(entity: &QuotaEntity, quotas: &BTreeMap<KafkaString, Option<f64>>) -> RequestEntryData {
    let part = |(part, name): (&KafkaString, &Option<KafkaString>)| RequestEntityData {
        entity_type: part.clone(),
        entity_name: name.clone(),
        ..RequestEntityData::default()
    };
    let operation = |(key, value): (&KafkaString, &Option<f64>)| OpData {
        key: key.clone(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..OpData::default()
    };
    RequestEntryData {
        entity: entity.iter().map(part).collect(),
        ops: quotas.iter().map(operation).collect(),
        ..RequestEntryData::default()
    }
}
