//! Takes over the source's keys of groups and its rules for prefixes.

use std::collections::BTreeMap;

use ottla_config::{Change as ConfigChange, Operation};
use ottla_mirror::Entry;
use ottla_mirror::rules::{Rule, Rules};
use ottla_residency::PREFIXES;

use super::Change;
use crate::controller::configs::Alteration;
use crate::controller::error::RECORDS_PER_REQUEST_MAX;
use crate::controller::{Controller, Via};
use crate::image::{ConfigResource, ConfigResourceType};

/// The limit of a string in a record.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

impl Controller {
    /// A resource whose change is refused gets a warning, and the next request tries it again.
    pub(super) fn sync_rules(&self, change: &mut Change<'_>, source: &Rules) {
        let (copied, inherited) = (change.link.rules(), self.inherited());
        let own = Rules::of_prefixes(&self.image.prefix_rules());
        let mut prefixes = own.clone();
        let mut resources: BTreeMap<ConfigResource, (Vec<ConfigChange>, Vec<Entry>)> = BTreeMap::new();
        for (rule, value) in copied.changes(source) {
            let entry = Entry::rule(rule, value);
            if entry.key.len() > TEXT_BYTES_MAX {
                change.warn("the keys of a group are not copied, since its name is too long");
            } else if let Rule::Group { name, key } = rule {
                let group = ConfigResource::new(ConfigResourceType::Group, name.as_str());
                let (changes, entries) = resources.entry(group).or_default();
                changes.push(config_change(key, value.cloned()));
                entries.push(entry);
            } else {
                // The source neither lifts a region, nor replaces a rule that this cluster has made itself.
                let is_free = own.0.get(rule).is_none_or(|here| copied.0.get(rule) == Some(here));
                prefixes.0.extend(value.filter(|_| is_free).map(|value| (rule.clone(), value.clone())));
                resources.entry(ConfigResource::ALL_BROKERS).or_default().1.push(entry);
            }
        }
        if prefixes.prefixes_value().len() > TEXT_BYTES_MAX {
            change.warn(&format!(
                "{PREFIXES} is not copied, since the rules of both clusters are too long for one value"
            ));
            resources.remove(&ConfigResource::ALL_BROKERS);
        } else if prefixes != own {
            let changes = &mut resources.entry(ConfigResource::ALL_BROKERS).or_default().0;
            changes.push(config_change(PREFIXES, Some(prefixes.prefixes_value())));
        }
        for (resource, (changes, entries)) in resources {
            if change.records.len() > RECORDS_PER_REQUEST_MAX / 2 {
                break;
            }
            let what = match resource.resource_type {
                ConfigResourceType::Group => format!("the keys of group {} are", resource.name),
                _ => format!("{PREFIXES} is"),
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
