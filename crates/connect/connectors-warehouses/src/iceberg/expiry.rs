//! Removes our old snapshots, and the files that only they had.

use std::collections::{HashMap, HashSet};

use ottla_connect_core::TaskError;
use serde_json::json;

use super::manifest::{Manifest, file};
use super::metadata::{Metadata, Snapshot};
use super::remote::{FILE_PREFIX, Remote};

/// Snapshots expire in groups, since each change of a table writes all its metadata anew.
const COUNT_MIN: usize = 10;
const COUNT_MAX: usize = 100;
const USUAL_AGE_MS: i64 = 5 * 24 * 3_600_000;

/// Unless the table names an age, a branch keeps no more. Each commit loads them all.
const USUAL_KEPT_MAX: u64 = 5000;

/// Users are warned of a table with more. Answers of the catalog end at some 80,000.
const WARNED_COUNT: usize = 20_000;

/// Expires what the table's properties allow. After a conflict it is left for the next time.
pub(super) async fn expire(remote: &mut Remote, now_ms: i64) -> Result<(), TaskError> {
    let expired = expired(&remote.metadata, remote.branch(), now_ms);
    if expired.len() < COUNT_MIN || !remote.settings.expires || remote.is_fresh {
        return match remote.metadata.snapshots.len() {
            count if count > WARNED_COUNT => Err(TaskError::retriable(format!(
                "the table has {count} snapshots, which slows each commit; run expire_snapshots"
            ))),
            _ => Ok(()),
        };
    }
    let requirements = remote.metadata.refs.keys().map(|name| remote.unmoved(name)).collect();
    // Catalogs before Iceberg 1.9 take one id in each update.
    let updates =
        expired.iter().map(|snapshot| json!({ "action": "remove-snapshots", "snapshot-ids": [snapshot.id] }));
    if remote.update(requirements, updates.collect()).await?.is_some() {
        remote.reload().await?;
    }
    if expired.iter().any(|snapshot| remote.metadata.snapshots.contains_key(&snapshot.id)) {
        return Ok(());
    }
    let unused = unused_files(remote, &expired).await?;
    remote.storage.discard(unused).await;
    Ok(())
}

/// The oldest snapshots that no branch or tag retains, up to the first one of another writer.
fn expired(metadata: &Metadata, branch: &str, now_ms: i64) -> Vec<Snapshot> {
    if metadata.property("gc.enabled") == Some(false) {
        return Vec::new();
    }
    let named_age_ms = metadata.property("history.expire.max-snapshot-age-ms");
    let age_ms = named_age_ms.unwrap_or(USUAL_AGE_MS);
    let count = metadata.property("history.expire.min-snapshots-to-keep").unwrap_or(1);
    let mut retained = HashSet::new();
    for reference in metadata.refs.values() {
        let Some(head) = reference["snapshot-id"].as_i64() else { continue };
        retained.insert(head);
        if reference["type"] == "branch" {
            let since = now_ms.saturating_sub(reference["max-snapshot-age-ms"].as_i64().unwrap_or(age_ms));
            let count = reference["min-snapshots-to-keep"].as_u64().unwrap_or(count);
            let has_age = named_age_ms.is_some() || reference["max-snapshot-age-ms"].is_i64();
            let most = if has_age { u64::MAX } else { USUAL_KEPT_MAX };
            let kept = (0..).zip(metadata.ancestors(head)).take_while(|(place, snapshot)| {
                *place < count || *place < most && snapshot.timestamp_ms >= since
            });
            retained.extend(kept.map(|(_, snapshot)| snapshot.id));
        }
    }
    // The branch's rule counts for its ancestors, and the table's for all others.
    let ancestors: HashSet<_> = metadata
        .reference(branch)
        .into_iter()
        .flat_map(|head| metadata.ancestors(head))
        .map(|snapshot| snapshot.id)
        .collect();
    let is_old = |snapshot: &Snapshot| {
        ancestors.contains(&snapshot.id) || snapshot.timestamp_ms < now_ms.saturating_sub(age_ms)
    };
    // Up to 1.9, Iceberg takes a snapshot that is cut off from its branch for one that was rolled back, and deletes the files that it added.
    let foreign = metadata
        .snapshots
        .values()
        .filter(|snapshot| !snapshot.is_ours)
        .map(|snapshot| snapshot.sequence)
        .min();
    let is_before_foreign = |snapshot: &Snapshot| foreign.is_none_or(|foreign| snapshot.sequence < foreign);
    let all = metadata.snapshots.values().filter(|snapshot| {
        is_before_foreign(snapshot) && !retained.contains(&snapshot.id) && is_old(snapshot)
    });
    let mut all: Vec<_> = all.collect();
    all.sort_unstable_by_key(|snapshot| snapshot.sequence);
    all.into_iter().take(COUNT_MAX).cloned().collect()
}

/// The files that no snapshot has any more.
///
/// A snapshot has only what it added or its parent has. So it is enough to ask the snapshots without a parent in the table, and of
/// those only the ones that are not older than the file. The heads are asked too, since a file can be added again.
async fn unused_files(remote: &mut Remote, expired: &[Snapshot]) -> Result<Vec<String>, TaskError> {
    let snapshots = &remote.metadata.snapshots;
    let heads: Vec<_> =
        remote.metadata.refs.keys().filter_map(|name| remote.metadata.reference(name)).collect();
    let is_root = |snapshot: &Snapshot| snapshot.parent.is_none_or(|parent| !snapshots.contains_key(&parent));
    let mut witnesses: Vec<_> = snapshots
        .values()
        .filter(|snapshot| is_root(snapshot) || heads.contains(&snapshot.id))
        .cloned()
        .collect();
    witnesses.sort_unstable_by_key(|snapshot| -snapshot.sequence);

    let mut manifests = HashMap::<String, Manifest>::new();
    for snapshot in expired {
        manifests.extend(
            remote
                .manifests(snapshot)
                .await?
                .into_iter()
                .map(|manifest| (manifest.path().to_owned(), manifest)),
        );
    }
    manifests.retain(|_, manifest| !remote.metadata.snapshots.contains_key(&manifest.version().snapshot));
    for witness in &witnesses {
        if manifests.values().any(|manifest| manifest.version().sequence <= witness.sequence) {
            remote.manifests(witness).await?.iter().for_each(|kept| _ = manifests.remove(kept.path()));
        }
    }

    // Files of other writers may belong to other tables, too.
    let mut files = HashMap::<String, i64>::new();
    for manifest in manifests.values() {
        let read = remote.read_manifest(manifest, |entry| {
            let path = entry.file().text(file::PATH);
            if path.rsplit('/').next().is_some_and(|name| name.starts_with(FILE_PREFIX)) {
                files.insert(path.to_owned(), entry.sequence());
            }
            Ok(())
        });
        read.await?;
    }
    let mut seen = HashSet::new();
    for witness in &witnesses {
        if !files.values().any(|sequence| *sequence <= witness.sequence) {
            break;
        }
        for manifest in remote.manifests(witness).await? {
            if !files.is_empty() && seen.insert(manifest.path().to_owned()) {
                let read = remote.read_manifest(&manifest, |entry| {
                    files.remove(entry.file().text(file::PATH));
                    Ok(())
                });
                read.await?;
            }
        }
    }
    let lists = expired.iter().map(|snapshot| snapshot.manifest_list.clone());
    Ok(files.into_keys().chain(manifests.into_keys()).chain(lists).collect())
}
