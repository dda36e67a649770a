//! The log directories of a joining node.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use ottla_cli_frame::random::random_bytes;
use ottla_config::ServerConfig;
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_log::meta_properties::MetaProperties;
use ottla_quorum::metadata::METADATA_LOG_DIR_NAME;
use ottla_quorum::storage::{DirectoriesError, ExpectedNode, Formatter, LogDirectories};
use ottla_record::Timestamp;
use ottla_wire::Uuid;

pub(super) struct Directories<'a> {
    config: &'a ServerConfig,
    found: LogDirectories,
}

impl<'a> Directories<'a> {
    pub(super) fn read(config: &'a ServerConfig) -> Self {
        let dirs = config.log_dirs.iter().chain([&config.metadata_log_dir]).map(String::as_str);
        Self { config, found: LogDirectories::read(&RealDisk, dirs) }
    }

    /// The id of the directory with the metadata log, once it is formatted.
    pub(super) fn metadata_id(&self) -> Option<Uuid> {
        self.found.formatted.get(&self.config.metadata_log_dir)?.directory_id
    }

    /// Fails unless each directory is empty or this node's own.
    pub(super) fn check(&self, cluster_id: &str) -> anyhow::Result<()> {
        self.verify(cluster_id, Some(self.config.node_id))?;
        for dir in &self.found.empty {
            if let Some(folder) = folders(dir)?.first() {
                bail!(
                    "{dir} is not formatted, but contains {folder}; a directory with data is never formatted, so choose \
                     an empty directory"
                );
            }
        }
        Ok(())
    }

    fn verify(&self, cluster_id: &str, node_id: Option<i32>) -> anyhow::Result<()> {
        if let Some((dir, error)) = self.found.failed.first_key_value() {
            bail!("{dir} cannot be read, and may contain data: {error}");
        }
        let dir = |path: &Path| path.parent().unwrap_or(path).display().to_string();
        self.found.verify(ExpectedNode { cluster_id: Some(cluster_id), node_id }).map_err(|error| match error {
            DirectoriesError::ClusterId { path, found, .. } => anyhow!(
                "{} has the data of another cluster, {found}, and stays as it is; choose an empty directory, or delete this one \
                 if its data are not needed",
                dir(&path)
            ),
            DirectoriesError::NodeId { path, found, .. } => anyhow!(
                "{} has the data of node {found} of this cluster; join with --id {found}, or choose an empty directory",
                dir(&path)
            ),
            other => other.into(),
        })
    }

    /// Formats the directories that are not formatted yet, and returns them.
    pub(super) fn format(self, cluster_id: &str) -> anyhow::Result<Vec<String>> {
        self.check(cluster_id)?;
        let formatter =
            Formatter { ignore_formatted: true, ..Formatter::for_config(self.config, cluster_id)? };
        formatter
            .run(&RealDisk, now(), &mut random_bytes, &mut |_| {})
            .context("cannot format the log directories")?;
        Ok(self.found.empty.into_iter().collect())
    }

    pub(super) fn has_partitions(&self) -> anyhow::Result<bool> {
        for dir in self.found.formatted.keys().chain(&self.found.empty) {
            if folders(dir)?.iter().any(|folder| folder != METADATA_LOG_DIR_NAME) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Those of these partitions that no directory has.
    pub(super) fn lacking(&self, mut partitions: Vec<String>) -> anyhow::Result<Vec<String>> {
        for dir in self.found.formatted.keys() {
            let present: BTreeSet<String> = folders(dir)?.into_iter().collect();
            partitions.retain(|partition| !present.contains(partition));
        }
        Ok(partitions)
    }

    /// Gives the directories of a node without partitions to another id. Their copy of the metadata is the same for all nodes.
    pub(super) fn change_node_id(&self, cluster_id: &str, id: i32) -> anyhow::Result<()> {
        for (dir, properties) in &self.found.formatted {
            if properties.cluster_id.as_deref() != Some(cluster_id) {
                return self.verify(cluster_id, None);
            }
            MetaProperties { node_id: Some(id), ..properties.clone() }.write(
                &RealDisk,
                Path::new(dir),
                now(),
            )?;
        }
        Ok(())
    }
}

fn now() -> Timestamp {
    Timestamp(SystemClock::new().now_ms())
}

/// The folders in a directory, except the one that a new file system has. An interrupted format leaves only files.
fn folders(dir: &str) -> anyhow::Result<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect::<Result<Vec<_>, _>>),
    };
    let entries = entries.with_context(|| format!("cannot read {dir}"))?;
    let folders = entries.iter().filter(|entry| entry.path().is_dir() && entry.file_name() != "lost+found");
    Ok(folders.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(id: i32, dirs: &[&Path]) -> ServerConfig {
        let dirs: Vec<_> = dirs.iter().map(|dir| dir.display().to_string()).collect();
        let text = format!(
            "process.roles=broker\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=one:9093\nlog.dirs={}",
            dirs.join(",")
        );
        ServerConfig::from_properties("server.properties", text.as_bytes()).unwrap()
    }

    #[test]
    fn only_empty_directories_are_formatted() {
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        fs::create_dir_all(new.join("lost+found")).unwrap();
        let format = |id, dirs: &[&Path], cluster| Directories::read(&config(id, dirs)).format(cluster);
        assert_eq!(format(4, &[&old], "shop").unwrap().len(), 1);
        assert_eq!(format(4, &[&old, &new], "shop").unwrap(), [new.display().to_string()]);
        assert_eq!(format(4, &[&old, &new], "shop").unwrap(), [""; 0]);
        assert!(format(4, &[&old], "bank").unwrap_err().to_string().contains("another cluster, shop"));
        assert!(format(5, &[&old], "shop").unwrap_err().to_string().contains("join with --id 4"));
        fs::create_dir(old.join("orders-0")).unwrap();
        fs::remove_file(old.join("meta.properties")).unwrap();
        assert!(format(4, &[&old], "shop").unwrap_err().to_string().contains("contains orders-0"));
    }

    #[test]
    fn only_partitions_of_the_replaced_disk_are_lacking() {
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        let config = config(4, &[&old, &new]);
        Directories::read(&config).format("shop").unwrap();
        fs::create_dir(old.join("orders-0")).unwrap();
        let partitions = vec!["orders-0".to_owned(), "orders-1".to_owned()];
        assert_eq!(Directories::read(&config).lacking(partitions).unwrap(), ["orders-1"]);
    }
}
