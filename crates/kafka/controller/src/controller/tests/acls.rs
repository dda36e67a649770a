//! Creating and deleting ACLs.

use ottla_wire::api::create_acls::{AclCreation, CreateAclsRequest};
use ottla_wire::api::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsRequest};
use ottla_wire::api::describe_acls::DescribeAclsRequest;

use super::*;

/// An ACL that lets a user read a topic.
fn allow(user: &str, topic: &str) -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: topic.into(),
        resource_pattern_type: 3,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
        ..AclCreation::default()
    }
}

/// A filter for the ACLs of a user, or for all.
fn of(user: Option<&str>) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        host_filter: None,
        principal_filter: user.map(|user| format!("User:{user}").into()),
        operation: 1,
        permission_type: 1,
        ..DeleteAclsFilter::default()
    }
}

fn create(cluster: &mut Cluster, creations: Vec<AclCreation>) -> Vec<(i16, String)> {
    let request = CreateAclsRequest { creations, ..CreateAclsRequest::default() };
    let outcome = cluster.controller.handle_create_acls(cluster.now, &request);
    let results = cluster.apply(outcome).results.into_iter();
    results.map(|result| (result.error_code, result.error_message.unwrap_or_default().into())).collect()
}

fn delete(cluster: &mut Cluster, filters: Vec<DeleteAclsFilter>) -> Vec<DeleteAclsFilterResult> {
    let request = DeleteAclsRequest { filters, ..DeleteAclsRequest::default() };
    let outcome = cluster.controller.handle_delete_acls(cluster.now, &request);
    cluster.apply(outcome).filter_results
}

#[test]
fn acl_is_created_once() {
    let mut cluster = Cluster::with_brokers(1);
    let done = (0, String::new());
    let twice = vec![allow("alice", "a"), allow("alice", "a"), allow("bob", "a")];
    assert_eq!(create(&mut cluster, twice), vec![done.clone(); 3]);
    assert_eq!(cluster.last.len(), 2);
    assert_eq!(create(&mut cluster, vec![allow("bob", "a")]), [done]);
    assert!(cluster.last.is_empty());
    assert_eq!(cluster.image().acls().rules().count(), 2);
}

#[test]
fn only_invalid_acls_are_refused() {
    let mut cluster = Cluster::with_brokers(1);
    let good = allow("alice", "a");
    let creations = vec![
        AclCreation { resource_type: 4, ..good.clone() },
        AclCreation { resource_name: "".into(), ..good.clone() },
        AclCreation { resource_type: 1, ..good.clone() },
        AclCreation { resource_pattern_type: 2, ..good.clone() },
        AclCreation { operation: 0, ..good.clone() },
        AclCreation { permission_type: 1, ..good.clone() },
        AclCreation { principal: "alice".into(), ..good.clone() },
        good,
    ];
    let results = create(&mut cluster, creations);
    let messages: Vec<&str> = results.iter().map(|(_, message)| message.as_str()).collect();
    assert_eq!(
        messages,
        [
            "The only valid name for the CLUSTER resource is kafka-cluster",
            "Invalid empty resource name",
            "Invalid resourceType ANY",
            "Invalid patternType MATCH",
            "Invalid operation UNKNOWN",
            "Invalid permissionType ANY",
            "Could not parse principal from `alice` (no colon is present separating the principal type from the principal name)",
            "",
        ]
    );
    assert_eq!(cluster.last.len(), 1);
}

#[test]
fn response_lists_deleted_acls_by_filter() {
    let mut cluster = Cluster::with_brokers(1);
    create(&mut cluster, vec![allow("alice", "a"), allow("alice", "b"), allow("bob", "a")]);
    let unknown = DeleteAclsFilter { operation: 0, ..of(None) };
    let results =
        delete(&mut cluster, vec![of(Some("alice")), of(Some("carol")), unknown, of(Some("alice"))]);
    let found: Vec<usize> = results.iter().map(|result| result.matching_acls.len()).collect();
    assert_eq!(found, [2, 0, 0, 2]);
    assert_eq!(results[2].error_message.as_deref(), Some("Unknown entryFilter."));
    assert_eq!(cluster.last.len(), 2);
    assert_eq!(cluster.image().acls().rules().next().unwrap().principal, "User:bob");
}

#[test]
fn too_many_matching_acls_are_all_kept() {
    let mut cluster = Cluster::with_brokers(1);
    for part in 0..2 {
        let creations = (0..5001).map(|number| allow("alice", &format!("{part}-{number}"))).collect();
        create(&mut cluster, creations);
    }
    let results = delete(&mut cluster, vec![of(None)]);
    let expected = "Cannot remove more than 10000 acls in a single delete operation.";
    assert_eq!(results[0].error_message.as_deref(), Some(expected));
    assert!(results[0].matching_acls.is_empty() && cluster.last.is_empty());
}

#[test]
fn only_the_active_controller_decides() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.controller.deactivate();
    assert_code(create(&mut cluster, vec![allow("alice", "a")])[0].0, ErrorCode::NotController);
    assert_code(delete(&mut cluster, vec![of(None)])[0].error_code, ErrorCode::NotController);
}

#[test]
fn acls_are_described_by_resource() {
    let mut cluster = Cluster::with_brokers(1);
    create(&mut cluster, vec![allow("alice", "a"), allow("bob", "a"), allow("alice", "b")]);
    let describe = |operation| {
        let request = DescribeAclsRequest {
            resource_type_filter: 1,
            resource_name_filter: None,
            pattern_type_filter: 1,
            principal_filter: None,
            host_filter: None,
            operation,
            permission_type: 1,
            ..DescribeAclsRequest::default()
        };
        cluster.image().acls().describe(&request)
    };
    let found = describe(3).resources;
    let found: Vec<_> =
        found.iter().map(|resource| (resource.resource_name.as_str(), resource.acls.len())).collect();
    assert_eq!(found, [("a", 2), ("b", 1)]);
    assert!(describe(4).resources.is_empty());
    assert_code(describe(0).error_code, ErrorCode::InvalidRequest);
}

#[test]
fn address_ranges_need_their_metadata_version() {
    let error_at = |level, host: &str| {
        let mut cluster = Cluster::new("", &[(METADATA_VERSION, level)]);
        let results = create(&mut cluster, vec![AclCreation { host: host.into(), ..allow("ann", "t") }]);
        ErrorCode::from(results[0].0)
    };
    assert_eq!(error_at(31, "10.0.0.0/8"), ErrorCode::UnsupportedVersion);
    assert_eq!(error_at(32, "10.0.0.0/8"), ErrorCode::None);
    assert_eq!(error_at(32, "10.0.0.0/33"), ErrorCode::InvalidRequest);
    assert_eq!([error_at(31, ""), error_at(32, "")], [ErrorCode::None, ErrorCode::InvalidRequest]);
}

#[test]
fn range_of_an_earlier_release_matches_nobody_until_the_upgrade() {
    use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
    let hosts_at = |level| {
        let mut cluster = Cluster::new("", &[(METADATA_VERSION, level)]);
        create(&mut cluster, vec![allow("ann", "t")]);
        let MetadataRecord::AccessControlEntry(any) = cluster.last[0].record.clone() else { panic!() };
        cluster.replay(
            &AccessControlEntryRecord { id: Uuid::from_halves(9, 9), host: "10.0.0.0/8".into(), ..any }
                .into(),
        );
        let mut hosts: Vec<String> = cluster.image().effective_acls().map(|rule| rule.host.into()).collect();
        hosts.sort();
        hosts
    };
    assert_eq!(hosts_at(31), ["", "*"]);
    assert_eq!(hosts_at(32), ["*", "10.0.0.0/8"]);
}
