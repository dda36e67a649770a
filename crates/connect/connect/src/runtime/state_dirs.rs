//! The directories in which connectors keep files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_connect_data::name_uuid;

use super::worker::Worker;

/// A connector's name may have any character.
pub(super) fn of(root: &Path, connector: &str) -> PathBuf {
    root.join(name_uuid(connector.as_bytes()))
}

/// Removes those of deleted connectors, in the background.
pub(super) fn remove_unused(worker: &Arc<Worker>) {
    let find = |worker: &Worker| {
        worker
            .config
            .state_dir
            .as_ref()
            .map(|root| unused(root, worker.state.read().connectors.names()))
            .unwrap_or_default()
    };
    if find(worker).is_empty() {
        return;
    }

    let worker = Arc::clone(worker);
    tokio::spawn(async move {
        // A worker that has just started does not know all connectors yet.
        if worker.configs.catch_up().await.is_ok() {
            for directory in find(&worker) {
                tokio::task::spawn_blocking(|| std::fs::remove_dir_all(directory));
            }
        }
    });
}

/// Those that belong to none of these connectors.
fn unused<'a>(root: &Path, connectors: impl Iterator<Item = &'a str>) -> Vec<PathBuf> {
    let Ok(entries) = root.read_dir() else { return Vec::new() };
    let used = Vec::from_iter(connectors.map(|name| of(root, name)));
    entries.flatten().map(|entry| entry.path()).filter(|path| !used.contains(path)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directory_of_a_deleted_connector_is_unused() {
        let root = tempfile::tempdir().unwrap();
        let [_, deleted] = ["kept", "../deleted"].map(|name| {
            std::fs::create_dir(of(root.path(), name)).unwrap();
            of(root.path(), name)
        });
        assert_eq!(unused(root.path(), ["kept"].into_iter()), [deleted]);
    }
}
