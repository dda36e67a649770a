//! AlterClientQuotas, API key 49: changes quotas of users, client ids and IP addresses (KIP-546).

use std::collections::BTreeMap;
use std::net::IpAddr;

use ottla_record::Timestamp;
use ottla_security::{ClientQuotas, QuotaKind};
use ottla_wire::api::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, OpData, RequestEntryData, ResponseEntityData,
    ResponseEntryData,
};
use ottla_wire::metadata::client_quota::{ClientQuotaRecord, EntityData};
use ottla_wire::{ErrorCode, KafkaString};

use crate::controller::Controller;
use crate::controller::error::{ApiError, check_size, error_fields};
use crate::image::ClientQuotaEntity;
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Changes the quotas of each valid entity. The response has an error for each of the others.
    pub fn handle_alter_client_quotas(
        &mut self,
        _now: Timestamp,
        request: &AlterClientQuotasRequest,
    ) -> Outcome<AlterClientQuotasResponse> {
        let mut records = Vec::new();
        let mut order = Vec::new();
        let mut results: BTreeMap<ClientQuotaEntity, Result<(), ApiError>> = BTreeMap::new();
        for entry in &request.entries {
            let entity = entity_of(entry);
            // The first of several entries has been applied, but like Kafka the response has only the error.
            let result = if results.contains_key(&entity) {
                Err(duplicate(&entity))
            } else {
                order.push(entity.clone());
                self.alter_quotas(&entity, &entry.ops).and_then(|altered| {
                    check_size(records.len() + altered.len())?;
                    records.extend(altered);
                    Ok(())
                })
            };
            results.insert(entity, result);
        }
        let response = AlterClientQuotasResponse {
            entries: order.iter().map(|entity| response_entry(entity, &results[entity])).collect(),
            ..AlterClientQuotasResponse::default()
        };
        Outcome::atomic(if request.validate_only { Vec::new() } else { records }, response)
    }

    fn alter_quotas(
        &self,
        entity: &ClientQuotaEntity,
        operations: &[OpData],
    ) -> Result<Vec<VersionedRecord>, ApiError> {
        self.metadata_version()?;
        let mut wanted: BTreeMap<&KafkaString, Option<f64>> = BTreeMap::new();
        for operation in operations {
            let value = (!operation.remove).then_some(operation.value);
            if wanted.insert(&operation.key, value).is_some() {
                return Err(duplicate(entity));
            }
        }
        let is_address = check_entity(entity)?;
        let existing = self.image.client_quotas().entities.get(entity);
        let mut records = Vec::new();
        for (key, value) in wanted {
            if let Some(value) = value {
                check_value(key, value, is_address)?;
            }
            let before = existing.and_then(|quotas| quotas.get(key)).copied();
            if value != before {
                records.push(record(entity, key, value));
            }
        }
        Ok(records)
    }
}

fn entity_of(entry: &RequestEntryData) -> ClientQuotaEntity {
    entry.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone())).collect()
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

fn duplicate(entity: &ClientQuotaEntity) -> ApiError {
    let part = |(part, name): (&KafkaString, &Option<KafkaString>)| {
        format!("{part}={}", name.as_deref().unwrap_or("null"))
    };
    let parts: Vec<String> = entity.iter().map(part).collect();
    invalid(format!("Ignoring duplicate entity ClientQuotaEntity(entries={{{}}})", parts.join(", ")))
}

/// Checks an entity. Returns whether it is an IP address.
fn check_entity(entity: &ClientQuotaEntity) -> Result<bool, ApiError> {
    if entity.is_empty() {
        return Err(invalid("Invalid empty client quota entity".to_owned()));
    }
    for (part, name) in entity {
        if !["user", "client-id", "ip"].contains(&part.as_str()) {
            return Err(invalid(format!("Unhandled client quota entity type: {part}")));
        }
        if name.as_ref().is_some_and(|name| name.is_empty()) {
            return Err(invalid(format!("Empty {part} not supported")));
        }
    }
    match entity.get("ip") {
        None => Ok(false),
        Some(_) if entity.len() > 1 => Err(invalid(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
                .to_owned(),
        )),
        // Kafka also accepts host names, and resolves them each time when it reads the record.
        Some(Some(name)) if name.parse::<IpAddr>().is_err() => {
            Err(invalid(format!("{name} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(true),
    }
}

fn check_value(key: &str, value: f64, is_address: bool) -> Result<(), ApiError> {
    let kind = QuotaKind::from_key(key);
    let is_known = if is_address { key == ClientQuotas::CONNECTION_RATE_KEY } else { kind.is_some() };
    if !is_known {
        return Err(invalid(format!("Invalid configuration key {key}")));
    }
    // This also refuses NaN, which is not greater than 0.
    if value.is_nan() || value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    let (integer, max) = match kind {
        Some(QuotaKind::Request | QuotaKind::ControllerMutation) => return Ok(()),
        Some(QuotaKind::Produce | QuotaKind::Fetch) => ("a LONG", i64::MAX as f64),
        None => ("an INT", f64::from(i32::MAX)),
    };
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {integer}.")));
    }
    if value % 1.0 > 1e-6 {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

fn record(entity: &ClientQuotaEntity, key: &KafkaString, value: Option<f64>) -> VersionedRecord {
    let part = |(part, name): (&KafkaString, &Option<KafkaString>)| EntityData {
        entity_type: part.clone(),
        entity_name: name.clone(),
        ..EntityData::default()
    };
    let record = ClientQuotaRecord {
        entity: entity.iter().map(part).collect(),
        key: key.clone(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..ClientQuotaRecord::default()
    };
    VersionedRecord::new(record, 0)
}

fn response_entry(entity: &ClientQuotaEntity, result: &Result<(), ApiError>) -> ResponseEntryData {
    let (error_code, error_message) = error_fields(result);
    let part = |(part, name): (&KafkaString, &Option<KafkaString>)| ResponseEntityData {
        entity_type: part.clone(),
        entity_name: name.clone(),
        ..ResponseEntityData::default()
    };
    let entity = entity.iter().map(part).collect();
    ResponseEntryData { error_code, error_message, entity, ..ResponseEntryData::default() }
}
