//! Keeps connectors for files out of the node's own files. A user of the REST API could otherwise read its keys, or
//! write into its logs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_connect_data::topics::Settings;
use parking_lot::RwLock;

/// Files and folders that file connectors must not touch, such as the node's data. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ProtectedFiles(Arc<RwLock<BTreeSet<PathBuf>>>);

impl ProtectedFiles {
    /// Protects a file or folder from tasks that start from now on.
    pub fn add(&self, path: impl Into<PathBuf>) {
        self.0.write().insert(path.into());
    }
}

/// Refuses a connector for files whose file is one of `protected`, or below one of these folders.
pub(super) fn check(settings: &Settings, protected: &ProtectedFiles) -> Result<(), String> {
    let class = settings.get("connector.class").map_or("", |class| class.trim());
    let file = settings.get("file").filter(|_| class.contains("FileStream"));
    let Some(file) = file else { return Ok(()) };
    let path = real(Path::new(file));
    if protected.0.read().iter().any(|own| path.starts_with(real(own))) {
        return Err(format!(
            "file={file} is among the node's own files, such as its data, which connectors may not access: specify a file in another location"
        ));
    }
    Ok(())
}

/// The path without links. Of a file that does not exist, the folder counts.
fn real(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    if let Ok(found) = absolute.canonicalize() {
        return found;
    }
    match (absolute.parent(), absolute.file_name()) {
        (Some(folder), Some(name)) => real(folder).join(name),
        _ => absolute,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_into_the_data_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        std::fs::create_dir(&data).unwrap();
        std::os::unix::fs::symlink(&data, folder.path().join("link")).unwrap();
        let protected = ProtectedFiles::default();
        protected.add(data);
        let is_allowed = |class: &str, file: &str| {
            let file = folder.path().join(file).display().to_string();
            let pairs = [("connector.class", class.to_owned()), ("file", file)];
            let settings = pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
            check(&settings, &protected).is_ok()
        };
        assert!(is_allowed("FileStreamSink", "database"));
        assert!(!is_allowed("FileStreamSink", "data/new"));
        assert!(!is_allowed("org.apache.kafka.connect.file.FileStreamSourceConnector", "link/x"));
        assert!(!is_allowed("FileStreamSink", "data/../data/x"));
        assert!(is_allowed("io.other.Connector", "data/x"));
    }
}
