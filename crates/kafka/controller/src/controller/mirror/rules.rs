//! Takes over the source's keys of groups and its rules for prefixes.

use std::collections::BTreeMap;

use ottla_config::{Change as ConfigChange, Operation};
use ottla_mirror::Entry;
use ottla_mirror::rules::{LIMIT_KEYS, Rule, Rules};
use ottla_residency::PREFIXES;
use ottla_wire::metadata::client_quota::{ClientQuotaRecord, EntityData};

use super::Change;
use crate::controller::configs::Alteration;
use crate::controller::error::RECORDS_PER_REQUEST_MAX;
use crate::controller::{Controller, Via};
use crate::image::{ClientQuotaEntity, ConfigResource, ConfigResourceType};
use crate::outcome::VersionedRecord;

/// The limit of a string in a record.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

impl Controller {
    /// Gives a team the source's rate, unless this cluster has set another one than the `copied` one.
    fn rate_record(
        &self,
        key: &str,
        team: &str,
        copied: Option<&String>,
        wanted: Option<&String>,
    ) -> Option<VersionedRecord> {
        let [copied, wanted] = [copied, wanted]
            .map(|text| text?.parse::<f64>().ok().filter(|rate| rate.is_finite() && *rate > 0.0));
        let user = EntityData {
            entity_type: "user".into(),
            entity_name: Some(format!("Group:{team}").into()),
            ..EntityData::default()
        };
        let entity = ClientQuotaEntity::from([(user.entity_type.clone(), user.entity_name.clone())]);
        let own = self.image.client_quotas().entities.get(&entity).and_then(|rates| rates.get(key)).copied();

        let record = ClientQuotaRecord {
            entity: vec![user],
            key: key.into(),
            value: wanted.unwrap_or_default(),
            remove: wanted.is_none(),
            ..ClientQuotaRecord::default()
        };
        (own != wanted && (own.is_none() || own == copied)).then(|| VersionedRecord::new(record, 0))
    }

    /// A resource whose change is refused gets a warning, and the next request tries it again.
    pub(super) fn sync_rules(&self, change: &mut Change<'_>, source: &Rules) {
        let (copied, inherited) = (change.link.rules(), self.inherited());
        let mut own = Rules::of_prefixes(&self.image.prefix_rules());
        for key in LIMIT_KEYS {
            own.add_limits(
                key,
                self.image.configs().value(&ConfigResource::ALL_BROKERS, key).map_or("", |value| value),
            );
        }

        let mut prefixes = own.clone();
        let mut resources: BTreeMap<ConfigResource, (Vec<ConfigChange>, Vec<Entry>)> = BTreeMap::new();
        for (rule, value) in copied.changes(source) {
            let entry = Entry::rule(rule, value);
            if entry.key.len() > TEXT_BYTES_MAX {
                change.warn("the settings of a group are not copied, since its name is too long");
            } else if let Rule::Group { name, key } = rule {
                let group = ConfigResource::new(ConfigResourceType::Group, name.as_str());
                let (changes, entries) = resources.entry(group).or_default();
                changes.push(config_change(key, value.cloned()));
                entries.push(entry);
            } else if let Rule::Rate { key, team } = rule {
                if change.records.len() < RECORDS_PER_REQUEST_MAX / 4 {
                    change.records.extend(self.rate_record(key, team, copied.0.get(rule), value));
                    change.set(entry);
                }
            } else {
                // The source neither lifts a region, nor replaces a rule that this cluster has made itself.
                let is_free = own.0.get(rule).is_none_or(|here| copied.0.get(rule) == Some(here));
                prefixes.0.extend(value.filter(|_| is_free).map(|value| (rule.clone(), value.clone())));
                if is_free && value.is_none() && matches!(rule, Rule::Limit { .. }) {
                    prefixes.0.remove(rule);
                }
                resources.entry(ConfigResource::ALL_BROKERS).or_default().1.push(entry);
            }
        }

        let settings = |rules: &Rules| {
            LIMIT_KEYS
                .map(|key| (key, rules.limits_value(key)))
                .into_iter()
                .chain([(PREFIXES, rules.prefixes_value())])
        };
        for ((key, value), _) in settings(&prefixes).zip(settings(&own)).filter(|(new, old)| new != old) {
            if value.len() > TEXT_BYTES_MAX {
                change.warn(&format!(
                    "{key} is not copied, since the combined rules of both clusters exceed the \
                     maximum length of a value"
                ));
                resources.remove(&ConfigResource::ALL_BROKERS);
                break;
            }
            let changes = &mut resources.entry(ConfigResource::ALL_BROKERS).or_default().0;
            changes.push(config_change(key, Some(value).filter(|value| !value.is_empty())));
        }

        for (resource, (changes, entries)) in resources {
            if change.records.len() > RECORDS_PER_REQUEST_MAX / 2 {
                break;
            }
            let what = match resource.resource_type {
                ConfigResourceType::Group => format!("the settings of group {} are", resource.name),
                _ => format!("{} is", changes.last().map_or(PREFIXES, |change| &change.name)),
            };
            match self.alter(&Alteration { resource, changes, is_new: false, via: Via::Broker }, &inherited) {
                Ok(records) => {
                    change.records.extend(records);
                    entries.into_iter().for_each(|entry| change.set(entry));
                }
                Err(error) => {
                    change.warn(&format!("{what} not copied: {}", error.message.unwrap_or_default()))
                }
            }
        }
    }
}

fn config_change(key: &str, value: Option<String>) -> ConfigChange {
    let operation = if value.is_some() { Operation::Set } else { Operation::Delete };
    ConfigChange { name: key.to_owned(), operation, value }
}
