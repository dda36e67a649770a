//! Restores what is no topic: the offsets of groups, ACLs and quotas.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use futures_util::{StreamExt as _, stream};
use ottla_backup::manifest::Group;
use ottla_backup::restore::Ends;
use ottla_backup::{Manifest, store_bindings};
use ottla_client::admin::QuotaEntity;
use ottla_client::{Admin, ClientError, OffsetAndMetadata, TopicPartition};
use ottla_mirror::bindings::Bindings;
use ottla_mirror::offsets::positions_topic;
use ottla_mirror::{count, listed};
use ottla_record::Offset;
use ottla_security::{AccessRule, ResourceType};
use ottla_wire::ErrorCode;

const GROUPS_AT_ONCE: usize = 50;
const RULES_PER_REQUEST: usize = 1000;

/// Returns notes about the groups that need their offsets and do not get them. `exists` tells the topics of the cluster.
pub(super) async fn restore_groups(
    admin: &Admin,
    groups: &[Group],
    ends: &Ends,
    exists: impl Fn(&str) -> bool,
) -> anyhow::Result<Vec<String>> {
    let mut committed = stream::iter(groups)
        .map(async |group| (group, commit(admin, group, ends).await))
        .buffered(GROUPS_AT_ONCE);
    let mut with_members = Vec::new();
    while let Some((group, result)) = committed.next().await {
        match result {
            Err(error) if matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) => {
                let has_positions = positions_topic(&group.name).is_some_and(|topic| exists(&topic));
                with_members.extend((!has_positions).then_some(&group.name));
            }
            result => {
                result.with_context(|| format!("cannot restore the offsets of group {}", group.name))?
            }
        }
    }
    let note = "these groups have members here, so their offsets are not restored; stop them and reset their offsets";
    Ok((!with_members.is_empty()).then(|| format!("{note}: {}", listed(with_members))).into_iter().collect())
}

async fn commit(admin: &Admin, group: &Group, ends: &Ends) -> Result<(), ClientError> {
    // A consumer with an offset above the end would be reset, or skip new records. The epoch is that of a record, and may be unknown.
    let offsets = group.offsets.iter().filter_map(|committed| {
        let partition = TopicPartition::new(committed.topic.clone(), committed.partition);
        let offset = Offset(committed.offset.min(*ends.get(&partition)?));
        Some((
            partition,
            OffsetAndMetadata { metadata: committed.metadata.clone(), ..OffsetAndMetadata::new(offset) },
        ))
    });
    let offsets: BTreeMap<_, _> = offsets.collect();
    let results = match group.is_share {
        _ if offsets.is_empty() => return Ok(()),
        true => {
            admin
                .alter_share_group_offsets(
                    &group.name,
                    &offsets.into_iter().map(|(at, start)| (at, start.offset.0)).collect(),
                )
                .await?
        }
        false => admin.alter_group_offsets(&group.name, &offsets).await?,
    };
    results.into_values().collect()
}

/// Returns notes about what is left to do.
pub(super) async fn restore_acls(admin: &Admin, manifest: &Manifest) -> anyhow::Result<Vec<String>> {
    // The bindings come first, or else the brokers would bind the names of the ACLs by themselves.
    let bindings = Bindings::among(&manifest.rules);
    let has_bindings = bindings.pairs.is_empty()
        || store_bindings(admin, &bindings)
            .await
            .context("cannot restore the ACLs; --without acls leaves them out")?;

    let mut notes = Vec::new();
    let (of_cluster, rules): (Vec<_>, Vec<_>) = manifest
        .acls
        .iter()
        .filter_map(AccessRule::from_record)
        .partition(|rule| rule.resource_type == ResourceType::Cluster);
    for rules in rules.chunks(RULES_PER_REQUEST) {
        let created = admin
            .create_acls(&rules.iter().cloned().collect())
            .await
            .into_values()
            .collect::<Result<(), _>>();
        if created.as_ref().is_err_and(|error| error.code() == ErrorCode::SecurityDisabled) {
            notes.push(format!(
                "this cluster has no authorizer, so {} are not restored, and all clients may do everything",
                count(manifest.acls.len(), "ACL")
            ));
            return Ok(notes);
        }
        created.context("cannot restore the ACLs; --without acls leaves them out")?;
    }
    if !has_bindings {
        notes.push(
            "this cluster has not stored which LDAP accounts and groups the ACLs refer to, so deny ACLs no longer apply \
             to any that were renamed; add those ACLs again with ottla acls"
                .to_owned(),
        );
    }
    if !of_cluster.is_empty() {
        let described = of_cluster.iter().map(|rule| {
            format!("{} {} for {} from {}", rule.permission, rule.operation, rule.principal, rule.host)
        });
        let cause = "ACLs on the cluster itself could lock out its brokers and you, so add those that you want with ottla acls";
        notes.push(format!("{cause}: {}", described.collect::<Vec<_>>().join(", ")));
    }
    Ok(notes)
}

/// A note that names the users of the backup that have no password here.
pub(super) async fn missing_users(admin: &Admin, manifest: &Manifest) -> Option<String> {
    let here: BTreeSet<_> =
        admin.describe_user_scram_credentials(&[]).await.unwrap_or_default().into_keys().collect();
    let missing: Vec<&str> =
        manifest.users.iter().filter(|user| !here.contains(*user)).map(|user| user.as_str()).collect();
    let note = "backups contain no passwords, so set the passwords of these users with ottla configs";
    (!missing.is_empty()).then(|| format!("{note}: {}", missing.join(", ")))
}

pub(super) async fn restore_quotas(admin: &Admin, manifest: &Manifest) -> anyhow::Result<()> {
    let mut changes: BTreeMap<QuotaEntity, BTreeMap<_, _>> = BTreeMap::new();
    for quota in &manifest.quotas {
        let entity = quota.entity.iter().map(|part| (part.kind.clone(), part.name.clone())).collect();
        changes.entry(entity).or_default().insert(quota.key.clone(), Some(quota.value));
    }
    if changes.is_empty() {
        return Ok(());
    }
    let results = admin.alter_client_quotas(&changes, false).await;
    results
        .into_values()
        .collect::<Result<(), _>>()
        .context("cannot restore the quotas; --without quotas leaves them out")
}
