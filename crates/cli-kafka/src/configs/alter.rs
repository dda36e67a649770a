//! `--alter`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cli_frame::config_units::without_unit;
use ottla_cli_frame::{Arguments, ClientProperties, Console, Stop, load_properties};
use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, DescribeConfigsOptions,
};
use ottla_config::GroupConfig;
use ottla_wire::ErrorCode;

use super::entity::{Entity, EntityType};
use super::options::{ADD_CONFIG, ADD_CONFIG_FILE, DELETE_CONFIG};
use super::{credentials, failed, quotas, racks};
use crate::share_groups::warn_of_dead_letters;

pub(super) async fn run(
    admin: &Admin,
    entity: &Entity,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let (kind, name) = (entity.kind(), entity.name().unwrap_or_default());
    let added = added(arguments)?;
    let deleted: Vec<&str> = arguments.values(&DELETE_CONFIG).into_iter().map(str::trim).collect();
    let Some(resource_type) = kind.resource_type() else {
        alter_client(admin, entity, &added, &deleted, arguments).await?;
        return write_done(console, kind, name);
    };
    let resource = ConfigResource::new(resource_type, name);
    if kind == EntityType::BrokerLogger {
        check_loggers(admin, &resource, added.keys().map(String::as_str), &deleted, arguments).await?;
    }
    let deletions = deleted.iter().map(|key| ConfigChange {
        name: (*key).into(),
        operation: AlterOperation::Delete,
        value: Some("".into()),
    });
    let additions = added.iter().map(|(key, value)| ConfigChange {
        name: key.as_str().into(),
        operation: AlterOperation::Set,
        value: Some(value.as_str().into()),
    });
    let changes = BTreeMap::from([(resource, deletions.chain(additions).collect())]);
    let results = admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
    for result in results.into_values() {
        match result {
            Err(error) if error.code() == ErrorCode::UnsupportedVersion => {
                return Err(Stop::Message(
                    "The INCREMENTAL_ALTER_CONFIGS API is not supported by the cluster. The API is supported starting \
                     from version 2.3.0. You may want to use an older version of this tool to interact with your cluster, \
                     or upgrade your brokers to version 2.3.0 or newer to avoid this error."
                        .to_owned(),
                ));
            }
            result => result.map_err(|error| failed(arguments, &error))?,
        }
    }
    write_done(console, kind, name)?;
    racks::warn(admin, &added, console).await?;
    if let Some((_, topic)) = added.iter().find(|(key, _)| key.as_str() == GroupConfig::DEAD_LETTER_TOPIC)
        && kind == EntityType::Group
    {
        warn_of_dead_letters(admin, console, name, Some(topic.trim())).await?;
    }
    Ok(())
}

fn write_done(console: &mut Console<'_>, kind: EntityType, name: &str) -> Result<(), Stop> {
    match name {
        "" => {
            writeln!(console.out(), "Completed updating default config for {} in the cluster.", kind.name())?
        }
        name => writeln!(console.out(), "Completed updating config for {} {name}.", kind.singular())?,
    }
    Ok(())
}

/// Alters quotas or a user's SCRAM credentials.
async fn alter_client(
    admin: &Admin,
    entity: &Entity,
    added: &ClientProperties,
    deleted: &[&str],
    arguments: &Arguments,
) -> Result<(), Stop> {
    let added_keys: Vec<&str> = added.keys().map(String::as_str).collect();
    match check_client_keys(entity, &added_keys, deleted).map_err(Stop::Message)? {
        Altered::Quotas => quotas::alter(admin, entity, added, deleted, arguments).await,
        Altered::Credentials => {
            credentials::alter(admin, entity.name().unwrap_or_default(), added, deleted, arguments).await
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Altered {
    Quotas,
    Credentials,
}

/// Finds out whether quotas or credentials are altered. One command cannot alter both.
fn check_client_keys(entity: &Entity, added: &[&str], deleted: &[&str]) -> Result<Altered, String> {
    let is_credential = |key: &&str| credentials::mechanism(key).is_some();
    if entity.kind() == EntityType::Ip {
        let keys = added.iter().chain(deleted).copied();
        let unknown: Vec<&str> = keys.filter(|key| !quotas::is_connection_quota(key)).collect();
        return match unknown.is_empty() {
            true => Ok(Altered::Quotas),
            false => Err(format!(
                "Only connection quota configs can be added for 'ips' using --bootstrap-server. Unexpected config names: {}",
                unknown.join(",")
            )),
        };
    }
    let is_user = entity.types == [EntityType::User];
    let (kind, keys) = if is_user { ("users", "quota and SCRAM credential") } else { ("clients", "quota") };
    for (done, collection, names) in [("added", "Set", added), ("deleted", "ArrayBuffer", deleted)] {
        let is_known = |key: &&str| quotas::is_quota(key) || (is_user && is_credential(key));
        let unknown: Vec<&str> = names.iter().copied().filter(|key| !is_known(key)).collect();
        if !unknown.is_empty() {
            let unknown = unknown.join(", ");
            return Err(format!(
                "Only {keys} configs can be {done} for '{kind}' using --bootstrap-server. Unexpected config names: \
                 {collection}({unknown})"
            ));
        }
    }
    let mut keys = added.iter().chain(deleted);
    if !keys.clone().any(is_credential) {
        return Ok(Altered::Quotas);
    }
    if entity.names.iter().any(String::is_empty) {
        return Err("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
                    --bootstrap-server."
            .to_owned());
    }
    if keys.any(|key| quotas::is_quota(key)) {
        return Err("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using \
                    --bootstrap-server."
            .to_owned());
    }
    Ok(Altered::Credentials)
}

/// Only levels of existing loggers can be altered.
async fn check_loggers<'a>(
    admin: &Admin,
    resource: &ConfigResource,
    added: impl Iterator<Item = &'a str>,
    deleted: &[&'a str],
    arguments: &Arguments,
) -> Result<(), Stop> {
    let results =
        admin.describe_configs(std::slice::from_ref(resource), &DescribeConfigsOptions::default()).await;
    let mut known = BTreeSet::new();
    for entries in results.into_values() {
        let entries = entries.map_err(|error| failed(arguments, &error))?;
        known.extend(entries.into_iter().map(|entry| entry.name));
    }
    let is_unknown = |name: &&str| !known.contains(*name);
    let unknown: Vec<&str> =
        deleted.iter().copied().filter(is_unknown).chain(added.filter(is_unknown)).collect();
    match unknown.is_empty() {
        true => Ok(()),
        false => Err(Stop::Message(format!("Invalid broker logger(s): {}", unknown.join(",")))),
    }
}

fn added(arguments: &Arguments) -> Result<ClientProperties, Stop> {
    let mut added = match arguments.value(&ADD_CONFIG_FILE)? {
        Some(file) => load_properties(file)?,
        None => ClientProperties::new(),
    };
    if let Some(list) = arguments.value(&ADD_CONFIG)? {
        added.extend(parse(list).map_err(Stop::Message)?);
    }
    for (key, value) in &mut added {
        *value = without_unit(key, value).map_err(Stop::Message)?;
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"$._-".contains(&byte);
    match added.keys().find(|key| !key.bytes().all(is_allowed)) {
        Some(key) => Err(Stop::Message(format!("Invalid character found for config key: {key}"))),
        None => Ok(added),
    }
}

/// Parses `k1=v1,k2=[v1,v2]`.
fn parse(list: &str) -> Result<ClientProperties, String> {
    let mut parsed = ClientProperties::new();
    let mut pairs = split_outside_brackets(list, ',');
    while pairs.len() > 1 && pairs.last().is_some_and(|pair| pair.is_empty()) {
        pairs.pop();
    }
    for pair in pairs {
        let [key, value] = split_outside_brackets(pair, '=')[..] else {
            return Err(
                "requirement failed: Invalid entity config: all configs to be added must be in the format \
                        \"key=val\" or  \"key=[val1,val2]\" to group values which contain commas."
                    .to_owned(),
            );
        };
        parsed.insert(key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned());
    }
    Ok(parsed)
}

/// Splits at separators that are not inside square brackets. An unclosed bracket does not count.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (place, _) in text.match_indices(separator) {
        let rest = &text[place + separator.len_utf8()..];
        let is_within = rest.split_once(']').is_some_and(|(before, _)| !before.contains('['));
        if !is_within {
            parts.push(&text[start..place]);
            start = place + separator.len_utf8();
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_and_quotas_are_altered_separately() {
        let of = |types: &[EntityType], name: &str, added: &[&str], deleted: &[&str]| {
            let entity = Entity { types: types.to_vec(), names: vec![name.to_owned(); types.len()] };
            check_client_keys(&entity, added, deleted)
        };
        let (user, client, ip) = ([EntityType::User], [EntityType::Client], [EntityType::Ip]);
        assert_eq!(of(&user, "a", &["SCRAM-SHA-256"], &["SCRAM-SHA-512"]), Ok(Altered::Credentials));
        assert_eq!(of(&user, "", &["producer_byte_rate"], &[]), Ok(Altered::Quotas));
        assert_eq!(of(&ip, "", &["connection_creation_rate"], &[]), Ok(Altered::Quotas));
        let check = |result: Result<Altered, String>, start: &str| {
            let error = result.unwrap_err();
            assert!(error.starts_with(start), "{error}");
        };
        check(of(&user, "", &["SCRAM-SHA-256"], &[]), "The use of --entity-default");
        check(
            of(&user, "a", &["SCRAM-SHA-256"], &["request_percentage"]),
            "Cannot alter both quota and SCRAM",
        );
        check(
            of(&user, "a", &["x"], &[]),
            "Only quota and SCRAM credential configs can be added for 'users'",
        );
        check(of(&client, "a", &["SCRAM-SHA-256"], &[]), "Only quota configs can be added for 'clients'");
        check(of(&ip, "a", &[], &["x"]), "Only connection quota configs can be added for 'ips'");
    }

    #[test]
    fn pairs() {
        let pairs = |list: &str| -> Vec<String> {
            parse(list).unwrap().into_iter().map(|(key, value)| format!("{key}={value}")).collect()
        };
        assert_eq!(pairs("a=1"), ["a=1"]);
        assert_eq!(pairs("a=1,b = 2 ,"), ["a=1", "b=2"]);
        assert_eq!(pairs("a=[1,2],b=[x=3,y]"), ["a=1,2", "b=x=3,y"]);
        assert_eq!(pairs("a="), ["a="]);
        for wrong in ["a", "a=1=2", "a=1,b"] {
            assert!(
                parse(wrong).unwrap_err().starts_with("requirement failed: Invalid entity config"),
                "{wrong}"
            );
        }
    }
}
