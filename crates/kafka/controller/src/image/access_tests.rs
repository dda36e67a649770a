//! ACLs and quotas that are updated record by record must equal those that are built from a snapshot.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_record::Offset;
use ottla_security::{
    AccessFilter, AccessRule, AccessRules, AclOperation, Authorizer, ClientQuotas, PatternFilter,
    PatternType, Permission, Principal, QuotaKind, ResourceType,
};
use ottla_wire::Uuid;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::client_quota::{ClientQuotaRecord, EntityData};
use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;
use proptest::prelude::*;
use proptest::sample::select;

use super::{MetadataImage, MetadataLoader, Provenance};

fn rule() -> impl Strategy<Value = AccessRule> {
    let pattern = (select(vec![PatternType::Literal, PatternType::Prefixed]), "ab?");
    let client = ("User:[ab]", select(vec!["*", "1.1.1.1", "1.1.0.0/16"]));
    let grant = (
        select(vec![AclOperation::All, AclOperation::Read]),
        select(vec![Permission::Allow, Permission::Deny]),
    );

    (pattern, client, grant).prop_map(|(pattern, client, grant)| AccessRule {
        resource_type: ResourceType::Topic,
        pattern_type: pattern.0,
        resource_name: pattern.1.into(),
        principal: client.0.into(),
        host: client.1.into(),
        operation: grant.0,
        permission: grant.1,
    })
}

fn record() -> impl Strategy<Value = MetadataRecord> {
    let id = || (1..9_u8).prop_map(|number| Uuid([number; 16]));
    let create = (rule(), id()).prop_map(|(rule, id)| rule.to_record(id).into());
    let delete = id().prop_map(|id| RemoveAccessControlEntryRecord { id, ..Default::default() }.into());

    let entity = select(vec![
        ("user", Some("a")),
        ("user", Some("Group:x")),
        ("user", None),
        ("ip", Some("1.1.1.1")),
        ("ip", Some("::ffff:1.1.1.1")),
        ("ip", None),
    ]);
    let quota = (entity, 0..3_u8).prop_map(|((part, name), value)| {
        let key = if part == "ip" { ClientQuotas::CONNECTION_RATE_KEY } else { QuotaKind::Fetch.key() };
        let entity = vec![EntityData {
            entity_type: part.into(),
            entity_name: name.map(Into::into),
            ..Default::default()
        }];

        ClientQuotaRecord {
            entity,
            key: key.into(),
            value: value.into(),
            remove: value == 0,
            ..Default::default()
        }
        .into()
    });

    prop_oneof![create, delete, quota]
}

fn decisions(rules: &AccessRules, image: &MetadataImage) -> String {
    let host = IpAddr::from([1, 1, 1, 1]);
    let authorizer = Authorizer::new("", true).unwrap().with_rules(Arc::new(rules.clone()));
    let allowed = ["a", "ab"]
        .map(|name| authorizer.authorized_operations(&Principal::user("a"), host, ResourceType::Topic, name));

    let quotas = image.client_quotas().to_quotas();
    let limits = (quotas.find(QuotaKind::Fetch, "a", ""), quotas.connection_rate(host), quotas.has_groups());

    format!("{} {allowed:?} {limits:?}", rules.len())
}

proptest! {
    #[test]
    fn deltas_equal_a_rebuild(steps in prop::collection::vec(prop::collection::vec(record(), 1..4), 0..20)) {
        let mut loader = MetadataLoader::new();
        let mut rules = AccessRules::default();

        for (offset, records) in (0..).map(Offset).zip(steps) {
            for record in &records {
                // The removal of an unknown ACL fails, and changes nothing.
                let _ = loader.replay(Provenance { offset, ..Provenance::NONE }, record);
            }
            let Some(delta) = loader.publish() else { continue };
            rules = delta.apply_to_acls(&rules);

            let mut snapshot = Vec::new();
            delta.image.acls.write(&mut snapshot);
            delta.image.client_quotas.write(&mut snapshot);
            let records = snapshot.iter().map(|record| &record.record);
            let rebuilt = MetadataImage::of_snapshot(Provenance::NONE, records).unwrap();
            let rebuilt_rules = AccessRules::new(rebuilt.effective_acls());

            prop_assert_eq!(decisions(&rules, &delta.image), decisions(&rebuilt_rules, &rebuilt));
            prop_assert_eq!(&delta.image.acls, &rebuilt.acls);
            prop_assert_eq!(delta.acls_changed(), delta.previous.acls != rebuilt.acls);
            prop_assert_eq!(delta.client_quotas_changed(), delta.previous.client_quotas != rebuilt.client_quotas);
        }
    }

    #[test]
    fn index_finds_what_a_scan_finds(
        rules in prop::collection::vec(rule(), 1..60),
        is_set in any::<[bool; 5]>(),
    ) {
        let mut image = MetadataImage::default();
        for (number, rule) in (1..).zip(&rules) {
            image.replay(&rule.to_record(Uuid([number; 16])).into()).unwrap();
        }

        let wanted = &rules[0];
        for patterns in [PatternFilter::Any, PatternFilter::Match, PatternFilter::Of(wanted.pattern_type)] {
            let filter = AccessFilter {
                resource_type: Some(wanted.resource_type),
                patterns,
                resource_name: is_set[0].then(|| wanted.resource_name.clone()),
                principal: is_set[1].then(|| wanted.principal.clone()),
                host: is_set[2].then(|| wanted.host.clone()),
                operation: is_set[3].then_some(wanted.operation),
                permission: is_set[4].then_some(wanted.permission),
            };

            let scanned = image.acls.rules().filter(|rule| filter.fits(rule));
            prop_assert!(image.acls.matching(&filter).into_values().eq(scanned));
        }
    }
}
