//! The directory of a local cluster.

use std::fs;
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

    pub(super) fn write_configuration(&self, id: u16, written: &Written) -> anyhow::Result<()> {
        let mut writer = Writer::new();
        writer.comment(" Written anew by every start of ottla --nodes; --override changes a value.");
        written.iter().for_each(|(key, value)| writer.entry(key, &value.text));
        let (path, text) = (self.configuration(id), writer.into_text());
        fs::create_dir_all(&self.0)
            .and_then(|()| fs::write(&path, text))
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
        Ok(written.text(VOTERS).map_or(Self::Nothing, |voters| Self::Cluster(voters.split(',').count())))
    }

    /// Fails unless `count` nodes can use the data; 1 stands for a start without `--nodes`.
    pub(in crate::tools::node::start) fn must_be(self, count: u16, path: &str) -> anyhow::Result<()> {
        match self {
            Self::Cluster(nodes) if nodes != usize::from(count) => bail!(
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
        assert!(found.must_be(3, "data").is_ok());
        assert_eq!(
            found.must_be(5, "data").unwrap_err().to_string(),
            "data has the data of 3 nodes: start them with --nodes 3, or choose another directory with --dir"
        );
        assert!(found.must_be(1, "data").is_err());
    }

    #[test]
    fn data_of_a_single_node_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("meta.properties"), "version=1\n").unwrap();
        let found = Found::read(temporary.path()).unwrap();
        assert_eq!(found, Found::Node);
        assert!(found.must_be(1, "data").is_ok());
        assert!(found.must_be(3, "data").is_err());
    }
}
