//! Quotas of users, clients and IP addresses.

use std::collections::BTreeMap;

use ottla_cli_frame::java::{double_text, hash_code, sort_as_map};
use ottla_cli_frame::{Arguments, ClientProperties, Console, Stop};
use ottla_client::Admin;
use ottla_client::admin::{QuotaEntity, QuotaNames};
use ottla_security::{ClientQuotas, QuotaKind};
use ottla_wire::KafkaString;

use super::entity::{Entity, EntityType};
use super::failed;

/// Whether a key is a quota of users or clients.
pub(super) fn is_quota(key: &str) -> bool {
    QuotaKind::from_key(key).is_some()
}

/// Whether a key is a quota of IP addresses.
pub(super) fn is_connection_quota(key: &str) -> bool {
    key == ClientQuotas::CONNECTION_RATE_KEY
}

/// The name of an entity's type in requests.
fn part(kind: EntityType) -> KafkaString {
    KafkaString::from_static(match kind {
        EntityType::User => "user",
        EntityType::Client => "client-id",
        _ => "ip",
    })
}

async fn described(
    admin: &Admin,
    entity: &Entity,
    arguments: &Arguments,
) -> Result<BTreeMap<QuotaEntity, BTreeMap<KafkaString, f64>>, Stop> {
    if entity.names.len() > entity.types.len() {
        return Err(Stop::Message("More entity names specified than entity types".to_owned()));
    }
    let names = |index: usize| match entity.names.get(index).map(String::as_str) {
        None => QuotaNames::Any,
        Some("") => QuotaNames::Default,
        Some(name) => QuotaNames::Exactly(name.into()),
    };
    let parts = entity.types.iter().enumerate().map(|(index, kind)| (part(*kind), names(index)));
    let quotas = admin.describe_client_quotas(&parts.collect(), true).await;
    quotas.map_err(|error| failed(arguments, &error))
}

/// `--describe`.
pub(super) async fn describe(
    admin: &Admin,
    entity: &Entity,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    for (entity, quotas) in described(admin, entity, arguments).await? {
        writeln!(console.out(), "{}", line(&entity, &quotas))?;
    }
    Ok(())
}

fn line(entity: &QuotaEntity, quotas: &BTreeMap<KafkaString, f64>) -> String {
    let labels = [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")];
    let parts = labels.iter().filter_map(|(part, label)| {
        Some(match entity.get(*part)? {
            Some(name) => format!("{label} '{name}'"),
            None => format!("the default {label}"),
        })
    });
    let parts = parts.collect::<Vec<_>>().join(", ");
    let mut quotas: Vec<_> = quotas.iter().collect();
    let count = quotas.len();
    sort_as_map(&mut quotas, count, |(key, _)| hash_code(key));
    let quotas = quotas.iter().map(|(key, value)| format!("{key}={}", double_text(**value)));
    format!("Quota configs for {parts} are {}", quotas.collect::<Vec<_>>().join(", "))
}

/// `--alter`.
pub(super) async fn alter(
    admin: &Admin,
    entity: &Entity,
    added: &ClientProperties,
    deleted: &[&str],
    arguments: &Arguments,
) -> Result<(), Stop> {
    let existing = described(admin, entity, arguments).await?.into_values().next().unwrap_or_default();
    let unknown: Vec<&str> = deleted.iter().copied().filter(|key| !existing.contains_key(*key)).collect();
    if !unknown.is_empty() {
        return Err(Stop::Message(format!("Invalid config(s): {}", unknown.join(","))));
    }
    let mut changes: BTreeMap<KafkaString, Option<f64>> =
        deleted.iter().map(|key| (KafkaString::from(*key), None)).collect();
    for (key, value) in added {
        let parsed = value.trim().parse::<f64>().map_err(|_| {
            Stop::Message(format!("Cannot parse quota configuration value for {key}: {value}"))
        })?;
        changes.insert(key.as_str().into(), Some(parsed));
    }
    let names = entity.names.iter().map(|name| (!name.is_empty()).then(|| name.as_str().into()));
    let entity: QuotaEntity = entity.types.iter().map(|kind| part(*kind)).zip(names).collect();
    let results = admin.alter_client_quotas(&BTreeMap::from([(entity, changes)]), false).await;
    results.into_values().try_for_each(|result| result.map_err(|error| failed(arguments, &error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines() {
        let check = |parts: &[(&'static str, Option<&str>)], expected: &str| {
            let name = |&(part, name): &(&'static str, Option<&str>)| {
                (KafkaString::from_static(part), name.map(KafkaString::from))
            };
            let quotas =
                BTreeMap::from([("producer_byte_rate".into(), 1000.0), ("request_percentage".into(), 12.5)]);
            let line = line(&parts.iter().map(name).collect(), &quotas);
            let (parts, quotas) = line.split_once(" are ").unwrap();
            assert_eq!(parts, format!("Quota configs for {expected}"));
            let mut quotas: Vec<&str> = quotas.split(", ").collect();
            quotas.sort_unstable();
            assert_eq!(quotas, ["producer_byte_rate=1000.0", "request_percentage=12.5"]);
        };
        check(&[("user", Some("alice"))], "user-principal 'alice'");
        check(
            &[("client-id", None), ("user", Some("alice"))],
            "user-principal 'alice', the default client-id",
        );
        check(&[("ip", None)], "the default ip");
    }
}
