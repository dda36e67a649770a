//! The directories in which connectors keep files.

use std::path::{Path, PathBuf};

use ottla_connect_data::name_uuid;

/// A connector's name may have any character.
pub(super) fn of(root: &Path, connector: &str) -> PathBuf {
    root.join(name_uuid(connector.as_bytes()))
}

/// Those that belong to none of these connectors.
pub(super) fn unused<'a>(root: &Path, connectors: impl Iterator<Item = &'a str>) -> Vec<PathBuf> {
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
