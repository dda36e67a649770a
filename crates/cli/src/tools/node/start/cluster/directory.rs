//! The directory of a local cluster.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use ottla_config::Written;
use ottla_java::Writer;

const VOTERS: &str = "controller.quorum.voters";

/// The path as the user typed it.
pub(super) struct Directory(PathBuf);

impl Directory {
    pub(super) fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// The configuration file of a node.
    pub(super) fn configuration(&self, id: u16) -> PathBuf {
        configuration_of(&self.0, id)
    }

    /// The log file of a node.
    pub(super) fn log(&self, id: u16) -> PathBuf {
        self.0.join(format!("node-{id}.log"))
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(super) fn write_configuration(&self, id: u16, written: &Written) -> anyhow::Result<()> {
        let mut writer = Writer::new();
        writer.comment(" Regenerated on every start of ottla --nodes; use --override to change a value.");
        written.iter().for_each(|(key, value)| writer.entry(key, &value.text));
        self.write(&format!("node-{id}.properties"), &writer.into_text())
    }

    /// Only the owner may read the file, since it may have a password.
    pub(super) fn write(&self, name: &str, text: &str) -> anyhow::Result<()> {
        let path = self.file(name);
        fs::create_dir_all(&self.0)
            .and_then(|()| File::options().write(true).create(true).truncate(true).mode(0o600).open(&path))
            .and_then(|mut file| file.write_all(text.as_bytes()))
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

pub(super) fn data_of(directory: &Path, id: u16) -> PathBuf {
    directory.join(format!("node-{id}"))
}

fn configuration_of(directory: &Path, id: u16) -> PathBuf {
    directory.join(format!("node-{id}.properties"))
}

/// The nodes whose data a directory holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::tools::node::start) enum Found {
    Nothing,
    /// A single node.
    Node,
    /// A cluster of this many nodes.
    Cluster(usize),
    /// The same, started with `--secure`.
    SecureCluster(usize),
}

impl Found {
    pub(in crate::tools::node::start) fn read(directory: &Path) -> anyhow::Result<Self> {
        let path = configuration_of(directory, 1);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(_) if directory.join("meta.properties").exists() => return Ok(Self::Node),
            Err(_) => return Ok(Self::Nothing),
        };
        let written = Written::from_file(&path.to_string_lossy(), &bytes)?;
        let cluster =
            if directory.join("node.password").exists() { Self::SecureCluster } else { Self::Cluster };
        Ok(written.text(VOTERS).map_or(Self::Nothing, |voters| cluster(voters.split(',').count())))
    }

    /// Fails unless `count` nodes can use the data; 1 stands for a start without `--nodes`.
    pub(in crate::tools::node::start) fn must_be(
        self,
        count: u16,
        is_secure: bool,
        path: &str,
    ) -> anyhow::Result<()> {
        match self {
            Self::SecureCluster(_) if !is_secure => bail!(
                "{path} has the data of a secured cluster: start it with --secure, or choose another directory with --dir"
            ),
            Self::Node | Self::Cluster(_) if is_secure => bail!(
                "{path} has the data of a cluster without users: start it without --secure, or choose another directory with --dir"
            ),
            Self::Cluster(nodes) | Self::SecureCluster(nodes) if nodes != usize::from(count) => bail!(
                "{path} has the data of {nodes} nodes: start them with --nodes {nodes}, or choose another directory with --dir"
            ),
            Self::Node if count > 1 => bail!(
                "{path} has the data of one node: start it without --nodes, or choose another directory with --dir"
            ),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::Origin;

    use super::*;

    #[test]
    fn data_of_another_number_of_nodes_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = Directory::new(temporary.path());
        assert_eq!(Found::read(temporary.path()).unwrap(), Found::Nothing);

        let mut written = Written::default();
        written.set(VOTERS, "1@localhost:1,2@localhost:2,3@localhost:3", Origin::Override { position: 1 });
        directory.write_configuration(1, &written).unwrap();
        let found = Found::read(temporary.path()).unwrap();
        assert_eq!(found, Found::Cluster(3));
        assert!(found.must_be(3, false, "data").is_ok());
        assert_eq!(
            found.must_be(5, false, "data").unwrap_err().to_string(),
            "data has the data of 3 nodes: start them with --nodes 3, or choose another directory with --dir"
        );
        assert!(found.must_be(1, false, "data").is_err() && found.must_be(3, true, "data").is_err());

        directory.write("node.password", "a").unwrap();
        let found = Found::read(temporary.path()).unwrap();
        assert_eq!([true, false].map(|is_secure| found.must_be(3, is_secure, "data").is_ok()), [true, false]);
    }

    #[test]
    fn data_of_a_single_node_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("meta.properties"), "version=1\n").unwrap();
        let found = Found::read(temporary.path()).unwrap();
        assert_eq!(found, Found::Node);
        assert!(found.must_be(1, false, "data").is_ok());
        assert!(found.must_be(3, false, "data").is_err());
    }
}
