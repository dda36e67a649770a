//! Quotas of users, client ids and IP addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ottla_security::{ClientQuotas, QuotaEntity, QuotaKey, QuotaKind};
use ottla_wire::api::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData as DescribedPart,
    EntryData, ValueData,
};
use ottla_wire::metadata::client_quota::{ClientQuotaRecord, EntityData};
use ottla_wire::{ErrorCode, KafkaString};

use super::shared_map::SharedMap;
use crate::outcome::VersionedRecord;

/// The entity of a quota: the parts `user`, `client-id` and `ip`, each with a name, or `None` for the default.
pub type ClientQuotaEntity = BTreeMap<KafkaString, Option<KafkaString>>;

/// All quotas.
#[derive(Debug, Clone, Default)]
pub struct ClientQuotasImage {
    /// The quotas by entity and key.
    pub entities: SharedMap<ClientQuotaEntity, BTreeMap<KafkaString, f64>>,
    /// Derived from `entities`, record by record.
    limits: ClientQuotas,
    /// The connection rates by canonical address. Of several spellings of an address, the last in sort order applies.
    connection_rates: SharedMap<Option<IpAddr>, BTreeMap<ClientQuotaEntity, f64>>,
}

impl PartialEq for ClientQuotasImage {
    fn eq(&self, other: &Self) -> bool {
        self.entities == other.entities
    }
}

impl ClientQuotasImage {
    /// The quotas for throttling clients, in constant time. Those that this release does not know are left out.
    pub fn to_quotas(&self) -> ClientQuotas {
        self.limits.clone()
    }

    /// The quotas whose entities match a DescribeClientQuotas request.
    pub fn describe(&self, request: &DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
        let requested = match requested(&request.components) {
            Ok(requested) => requested,
            Err((error, message)) => {
                return DescribeClientQuotasResponse {
                    error_code: error.number(),
                    error_message: Some(message.into()),
                    entries: None,
                    ..DescribeClientQuotasResponse::default()
                };
            }
        };
        let is_shown = |entity: &ClientQuotaEntity| {
            let fits = |(part, names): (&&str, &Names)| match (names, entity.get(*part)) {
                (_, None) => false,
                (Names::Any, Some(_)) => true,
                (Names::Exactly(requested), Some(name)) => requested == name,
            };
            (!request.strict || entity.len() == requested.len()) && requested.iter().all(fits)
        };
        let entries = self.entities.iter().filter(|(entity, _)| is_shown(entity)).map(described);
        DescribeClientQuotasResponse {
            entries: Some(entries.collect()),
            ..DescribeClientQuotasResponse::default()
        }
    }

    /// Returns the entity of the record.
    pub(super) fn replay(&mut self, record: &ClientQuotaRecord) -> ClientQuotaEntity {
        let part = |part: &EntityData| {
            (part.entity_type.detach(), part.entity_name.as_ref().map(KafkaString::detach))
        };
        let entity: ClientQuotaEntity = record.entity.iter().map(part).collect();
        let mut quotas = self.entities.get(&entity).cloned().unwrap_or_default();
        if record.remove {
            quotas.remove(&record.key);
        } else {
            quotas.insert(record.key.detach(), record.value);
        }
        if quotas.is_empty() {
            self.entities.remove(&entity);
        } else {
            self.entities.insert(entity.clone(), quotas);
        }

        self.update_limit(&entity, &record.key, (!record.remove).then_some(record.value));
        entity
    }

    fn update_limit(&mut self, entity: &ClientQuotaEntity, key: &str, value: Option<f64>) {
        if let Some(address) = entity.get("ip") {
            let address = address.as_ref().map(|address| address.parse::<IpAddr>()).transpose();
            if let (ClientQuotas::CONNECTION_RATE_KEY, Ok(address)) = (key, address) {
                self.update_connection_rate(entity, address.map(|address| address.to_canonical()), value);
            }
            return;
        }

        let parts = entity.iter().map(|(part, name)| (part.as_str(), name.as_deref()));
        let Some(entity) = QuotaEntity::from_parts(parts) else { return };
        let Some(kind) = QuotaKind::from_key(key) else { return };

        match value {
            Some(value) => self.limits.set(QuotaKey { entity, kind }, value),
            None => self.limits.remove(&QuotaKey { entity, kind }),
        }
    }

    fn update_connection_rate(
        &mut self,
        entity: &ClientQuotaEntity,
        address: Option<IpAddr>,
        value: Option<f64>,
    ) {
        let mut spellings = self.connection_rates.get(&address).cloned().unwrap_or_default();
        match value {
            Some(value) => spellings.insert(entity.clone(), value),
            None => spellings.remove(entity),
        };

        if let Some((_, &rate)) = spellings.last_key_value() {
            self.limits.set_connection_rate(address, rate);
            self.connection_rates.insert(address, spellings);
        } else {
            self.limits.remove_connection_rate(address);
            self.connection_rates.remove(&address);
        }
    }

    pub(super) fn write(&self, records: &mut Vec<VersionedRecord>) {
        for (entity, quotas) in &self.entities {
            let part = |(entity_type, entity_name): (&KafkaString, &Option<KafkaString>)| EntityData {
                entity_type: entity_type.clone(),
                entity_name: entity_name.clone(),
                ..EntityData::default()
            };
            let parts: Vec<EntityData> = entity.iter().map(part).collect();
            for (key, &value) in quotas {
                let record = ClientQuotaRecord {
                    entity: parts.clone(),
                    key: key.clone(),
                    value,
                    ..ClientQuotaRecord::default()
                };
                records.push(VersionedRecord::new(record, 0));
            }
        }
    }
}

/// The requested names of a part of an entity; `None` is that of the default.
enum Names {
    Exactly(Option<KafkaString>),
    Any,
}

fn requested(components: &[ComponentData]) -> Result<BTreeMap<&str, Names>, (ErrorCode, String)> {
    let invalid = |message: &str| (ErrorCode::InvalidRequest, message.to_owned());
    let mut requested = BTreeMap::new();
    for component in components {
        let part = component.entity_type.as_str();
        if part.is_empty() {
            return Err(invalid("Invalid empty entity type."));
        }
        if requested.contains_key(part) {
            return Err(invalid(&format!("Entity type {part} cannot appear more than once in the filter.")));
        }
        if !["user", "client-id", "ip"].contains(&part) {
            return Err((ErrorCode::UnsupportedVersion, format!("Unsupported entity type {part}")));
        }
        let names = match (component.match_type, &component.r#match) {
            (0, Some(name)) => Names::Exactly(Some(name.clone())),
            (0, None) => {
                return Err(invalid("Request specified MATCH_TYPE_EXACT, but set match string to null."));
            }
            (1, None) => Names::Exactly(None),
            (2, None) => Names::Any,
            (1 | 2, Some(_)) => {
                let kind = if component.match_type == 1 { "DEFAULT" } else { "SPECIFIED" };
                let message =
                    format!("Request specified MATCH_TYPE_{kind}, but also specified a match string.");
                return Err(invalid(&message));
            }
            (other, _) => return Err(invalid(&format!("Unknown match type {other}"))),
        };
        requested.insert(part, names);
    }
    if requested.contains_key("ip") && requested.len() > 1 {
        return Err(invalid(
            "Invalid entity filter component combination. IP filter component should not be used with user or clientId \
             filter component.",
        ));
    }
    Ok(requested)
}

fn described((entity, quotas): (&ClientQuotaEntity, &BTreeMap<KafkaString, f64>)) -> EntryData {
    let part = |(part, name): (&KafkaString, &Option<KafkaString>)| DescribedPart {
        entity_type: part.clone(),
        entity_name: name.clone(),
        ..DescribedPart::default()
    };
    let value =
        |(key, &value): (&KafkaString, &f64)| ValueData { key: key.clone(), value, ..ValueData::default() };
    EntryData {
        entity: entity.iter().map(part).collect(),
        values: quotas.iter().map(value).collect(),
        ..EntryData::default()
    }
}
