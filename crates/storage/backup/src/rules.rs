//! Reads the rules of a cluster that belong to no topic.

use ottla_client::admin::{ConfigResource, ConfigResourceType, ConfigSource, DescribeConfigsOptions};
use ottla_client::{Admin, ClientError};
use ottla_mirror::rules::{Rule, Rules};
use ottla_residency::{PREFIXES, PrefixRules};
use ottla_wire::ErrorCode;

const RESOURCES_PER_REQUEST: usize = 500;

/// The rules that a cluster shows to this user, and why it does not show others. Apache Kafka lists groups with keys since 4.1.
pub async fn rules_of(admin: &Admin) -> (Rules, Option<ClientError>) {
    let mut rules = Rules::default();
    let mut resources = match admin.list_config_resources(&[ConfigResourceType::Group]).await {
        Ok(groups) => groups,
        Err(error) => {
            return (rules, Some(error).filter(|error| error.code() != ErrorCode::UnsupportedVersion));
        }
    };
    resources.push(ConfigResource::new(ConfigResourceType::Broker, ""));
    let mut failure = None;
    for resources in resources.chunks(RESOURCES_PER_REQUEST) {
        for (resource, entries) in admin.describe_configs(resources, &DescribeConfigsOptions::default()).await
        {
            for entry in entries.map_err(|error| failure = Some(error)).unwrap_or_default() {
                let Some(value) = entry.value else { continue };
                if entry.source == ConfigSource::DynamicGroupConfig {
                    let rule = Rule::Group { name: resource.name.to_string(), key: entry.name.to_string() };
                    rules.0.insert(rule, value.to_string());
                } else if entry.name == PREFIXES {
                    rules.0.extend(Rules::of_prefixes(&PrefixRules::parse(&value).unwrap_or_default()).0);
                } else {
                    rules.add_limits(&entry.name, &value);
                }
            }
        }
    }
    (rules, failure)
}
