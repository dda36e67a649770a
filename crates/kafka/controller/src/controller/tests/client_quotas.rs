//! Quotas of users, client ids and IP addresses.

use ottla_security::QuotaKind;
use ottla_wire::api::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use ottla_wire::api::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};

use super::*;

/// An entity such as `user=alice`, or `user` for the default, and changes of its quotas: `KEY=VALUE` sets, `KEY`
/// removes.
fn entry(entity: &[&str], operations: &[&str]) -> RequestEntryData {
    let part = |text: &&str| {
        let (part, name) = text.split_once('=').map_or((*text, None), |(part, name)| (part, Some(name)));
        RequestEntityData {
            entity_type: part.into(),
            entity_name: name.map(Into::into),
            ..RequestEntityData::default()
        }
    };
    let operation = |text: &&str| {
        let (key, value) = text.split_once('=').map_or((*text, None), |(key, value)| (key, Some(value)));
        OpData {
            key: key.into(),
            value: value.map_or(0.0, |value| value.parse().unwrap()),
            remove: value.is_none(),
            ..OpData::default()
        }
    };
    RequestEntryData {
        entity: entity.iter().map(part).collect(),
        ops: operations.iter().map(operation).collect(),
        ..RequestEntryData::default()
    }
}

/// Changes quotas. Returns the error message for each entity, or an empty one.
fn alter(cluster: &mut Cluster, entries: Vec<RequestEntryData>, validate_only: bool) -> Vec<String> {
    let request = AlterClientQuotasRequest { entries, validate_only, ..AlterClientQuotasRequest::default() };
    let outcome = cluster.controller.handle_alter_client_quotas(cluster.now, &request);
    let entries = cluster.apply(outcome).entries.into_iter();
    entries.map(|entry| entry.error_message.unwrap_or_default().into()).collect()
}

#[test]
fn quotas_are_set_changed_and_removed() {
    let mut cluster = Cluster::with_brokers(1);
    let alice = |operations: &[&str]| vec![entry(&["user=alice"], operations)];
    let both = ["producer_byte_rate=1000", "request_percentage=12.5"];
    assert_eq!(alter(&mut cluster, alice(&both), true), [""]);
    assert!(cluster.last.is_empty(), "it was to be checked only");
    assert_eq!(alter(&mut cluster, alice(&both), false), [""]);
    assert_eq!(cluster.last.len(), 2);
    let changes = ["producer_byte_rate=1000", "request_percentage", "consumer_byte_rate"];
    assert_eq!(alter(&mut cluster, alice(&changes), false), [""]);
    assert_eq!(cluster.last.len(), 1, "only what changes is written");
    let quotas = cluster.image().client_quotas().to_quotas();
    assert_eq!(quotas.find(QuotaKind::Produce, "alice", "").unwrap().limit, 1000.0);
    assert!(!quotas.has(QuotaKind::Request));
}

#[test]
fn addresses_have_quotas_of_their_own() {
    let mut cluster = Cluster::with_brokers(1);
    let entries = vec![
        entry(&["ip=10.0.0.1"], &["connection_creation_rate=5"]),
        entry(&["ip"], &["connection_creation_rate=9"]),
        entry(&["ip=nowhere"], &["connection_creation_rate=5"]),
        entry(&["ip", "user=alice"], &["connection_creation_rate=5"]),
        entry(&["ip=10.0.0.2"], &["producer_byte_rate=5"]),
    ];
    let expected = [
        "",
        "",
        "nowhere is not a valid IP or resolvable host.",
        "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        "Invalid configuration key producer_byte_rate",
    ];
    assert_eq!(alter(&mut cluster, entries, false), expected);
    let quotas = cluster.image().client_quotas().to_quotas();
    assert_eq!(quotas.connection_rate("10.0.0.1".parse().unwrap()), Some(5.0));
    assert_eq!(quotas.connection_rate("10.0.0.2".parse().unwrap()), Some(9.0));
}

#[test]
fn invalid_quotas_are_refused_with_kafkas_messages() {
    let mut cluster = Cluster::with_brokers(1);
    let mut check = |entity: &[&str], operation: &str, message: &str| {
        assert_eq!(alter(&mut cluster, vec![entry(entity, &[operation])], false), [message]);
    };
    check(&[], "producer_byte_rate=1", "Invalid empty client quota entity");
    check(&["group=a"], "producer_byte_rate=1", "Unhandled client quota entity type: group");
    check(&["user="], "producer_byte_rate=1", "Empty user not supported");
    check(&["user=a"], "bytes=1", "Invalid configuration key bytes");
    check(&["user=a"], "producer_byte_rate=0", "Quota producer_byte_rate must be greater than 0");
    check(&["user=a"], "request_percentage=NaN", "Quota request_percentage must be greater than 0");
    check(&["user=a"], "producer_byte_rate=1.5", "producer_byte_rate cannot be a fractional value.");
    check(
        &["user=a"],
        "producer_byte_rate=1e30",
        "Proposed value for producer_byte_rate is too large for a LONG.",
    );
}

#[test]
fn repeated_entity_is_refused() {
    let mut cluster = Cluster::with_brokers(1);
    let twice = vec![
        entry(&["user=a", "client-id"], &["producer_byte_rate=1"]),
        entry(&["client-id", "user=a"], &["producer_byte_rate=2"]),
        entry(&["user=b"], &["producer_byte_rate=1", "producer_byte_rate=2"]),
    ];
    let expected = [
        "Ignoring duplicate entity ClientQuotaEntity(entries={client-id=null, user=a})",
        "Ignoring duplicate entity ClientQuotaEntity(entries={user=b})",
    ];
    assert_eq!(alter(&mut cluster, twice, false), expected);
    assert_eq!(cluster.last.len(), 1);
}

#[test]
fn quotas_are_described_by_entity() {
    let mut cluster = Cluster::with_brokers(1);
    let entities: [&[&str]; 4] = [&["user=a"], &["user"], &["user=a", "client-id=c"], &["client-id=c"]];
    let entries = entities.iter().map(|entity| entry(entity, &["producer_byte_rate=1"])).collect();
    alter(&mut cluster, entries, false);
    let describe = |strict, components: &[(&str, i8, Option<&str>)]| {
        let component = |&(part, match_type, name): &(&str, i8, Option<&str>)| ComponentData {
            entity_type: part.into(),
            match_type,
            r#match: name.map(Into::into),
            ..ComponentData::default()
        };
        let components = components.iter().map(component).collect();
        let request = DescribeClientQuotasRequest { strict, components, ..Default::default() };
        let response = cluster.image().client_quotas().describe(&request);
        response
            .entries
            .map(|entries| entries.len())
            .ok_or_else(|| response.error_message.unwrap_or_default())
    };
    assert_eq!(describe(false, &[]), Ok(4));
    assert_eq!(describe(false, &[("user", 0, Some("a"))]), Ok(2));
    assert_eq!(describe(true, &[("user", 0, Some("a"))]), Ok(1));
    assert_eq!(describe(false, &[("user", 1, None)]), Ok(1));
    assert_eq!(describe(false, &[("user", 2, None)]), Ok(3));
    assert_eq!(describe(true, &[("user", 2, None), ("client-id", 2, None)]), Ok(1));
    let refused = |components: &[_]| describe(false, components).unwrap_err();
    assert_eq!(refused(&[("", 2, None)]), "Invalid empty entity type.");
    assert_eq!(refused(&[("group", 2, None)]), "Unsupported entity type group");
    assert_eq!(refused(&[("user", 3, None)]), "Unknown match type 3");
    assert!(refused(&[("user", 2, None), ("user", 2, None)]).starts_with("Entity type user cannot appear"));
    assert!(refused(&[("user", 2, None), ("ip", 2, None)]).starts_with("Invalid entity filter component"));
    assert!(refused(&[("user", 1, Some("a"))]).starts_with("Request specified MATCH_TYPE_DEFAULT"));
}
