//! `meta.properties`: which node and cluster a log directory belongs to.

use std::path::{Path, PathBuf};

use ottla_io::Disk;
use ottla_java::{Entry, Properties, Writer, date as java_date};
use ottla_record::Timestamp;
use ottla_wire::Uuid;

use crate::error::{CheckpointError, DiskError, MalformedLineError, UnknownVersionError};
use crate::paths::META_PROPERTIES;

const FILE_LEN_MAX: u64 = 1 << 20;
const NEWEST_VERSION: i64 = 1;

/// Format version of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaPropertiesVersion {
    /// Written with ZooKeeper: has `broker.id`, and all properties except the version are optional.
    V0,
    /// Written with KRaft: always has `node.id` and `cluster.id`.
    V1,
}

/// Content of `meta.properties`.
///
/// ```text
/// #
/// #Sat Nov 21 01:09:29 UTC 2026
/// node.id=1
/// directory.id=AAAAAAAAAAAAAAAAAAAACQ
/// version=1
/// cluster.id=AAAAAAAAAAAAAAAAAAAAAA
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaProperties {
    /// Format version.
    pub version: MetaPropertiesVersion,
    /// The cluster.
    pub cluster_id: Option<String>,
    /// The node.
    pub node_id: Option<i32>,
    /// Id of the log directory; missing if it was formatted before 3.7 (KIP-858).
    pub directory_id: Option<Uuid>,
}

impl MetaProperties {
    /// Reads the file of a log directory; `None` if it is missing, so that the directory is not formatted.
    pub fn read(disk: &dyn Disk, log_dir: &Path) -> Result<Option<Self>, CheckpointError> {
        let path = log_dir.join(META_PROPERTIES);
        match disk.read(&path, FILE_LEN_MAX) {
            Ok(bytes) => Self::parse(&path, &bytes).map(Some),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(DiskError { action: "read", path, source }.into()),
        }
    }

    /// Parses the file; `path` is for errors.
    pub fn parse(path: &Path, bytes: &[u8]) -> Result<Self, CheckpointError> {
        let file = File { path: path.to_owned(), properties: Properties::default() };
        let properties = Properties::parse(bytes).map_err(|error| {
            file.malformed(error.line, "a malformed escape", "four hexadecimal digits after \\u")
        })?;
        let file = File { properties, ..file };
        let version = file.version()?;
        let (node_id_key, node_id_expected) = match version {
            MetaPropertiesVersion::V0 => ("broker.id", "broker.id and a number"),
            MetaPropertiesVersion::V1 => ("node.id", "node.id and a number"),
        };
        let node_id = file.number(node_id_key, node_id_expected)?;
        let cluster_id = file.last("cluster.id").map(|property| property.value.clone());
        if version == MetaPropertiesVersion::V1 {
            file.require(node_id.is_some(), node_id_expected)?;
            file.require(cluster_id.is_some(), "cluster.id and an id")?;
        }
        let directory_id = match file.last("directory.id") {
            None => None,
            Some(property) => Some(property.value.parse().map_err(|_| {
                file.malformed(property.line, &property.value, "an id of 22 characters as directory.id")
            })?),
        };
        Ok(Self { version, cluster_id, node_id, directory_id })
    }

    /// Replaces the file of a log directory atomically.
    pub fn write(&self, disk: &dyn Disk, log_dir: &Path, now: Timestamp) -> Result<(), DiskError> {
        let path = log_dir.join(META_PROPERTIES);
        disk.write_atomically(&path, self.to_text(now).as_bytes()).map_err(|source| DiskError {
            action: "write",
            path,
            source,
        })
    }

    /// The file's text. As in Java, the second line has the time.
    pub fn to_text(&self, now: Timestamp) -> String {
        let (version, node_id_key) = match self.version {
            MetaPropertiesVersion::V0 => ("0", "broker.id"),
            MetaPropertiesVersion::V1 => ("1", "node.id"),
        };
        let mut writer = Writer::new();
        writer.comment("");
        writer.comment(&java_date::text(now.0));
        if let Some(node_id) = self.node_id {
            writer.entry(node_id_key, &node_id.to_string());
        }
        if let Some(directory_id) = self.directory_id {
            writer.entry("directory.id", &directory_id.to_string());
        }
        writer.entry("version", version);
        if let Some(cluster_id) = &self.cluster_id {
            writer.entry("cluster.id", cluster_id);
        }
        writer.into_text()
    }
}

struct File {
    path: PathBuf,
    properties: Properties,
}

impl File {
    /// The last property with this name; earlier ones are ignored.
    fn last(&self, key: &str) -> Option<&Entry> {
        self.properties.get(key)
    }

    fn number(&self, key: &str, expected: &'static str) -> Result<Option<i32>, CheckpointError> {
        let Some(property) = self.last(key) else { return Ok(None) };
        match property.value.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(self.malformed(property.line, &property.value, expected)),
        }
    }

    fn version(&self) -> Result<MetaPropertiesVersion, CheckpointError> {
        let Some(property) = self.last("version") else { return Ok(MetaPropertiesVersion::V0) };
        match property.value.trim().parse() {
            Ok(0) => Ok(MetaPropertiesVersion::V0),
            Ok(1) => Ok(MetaPropertiesVersion::V1),
            Ok(found) => {
                Err(UnknownVersionError { path: self.path.clone(), found, supported: NEWEST_VERSION }.into())
            }
            Err(_) => Err(self.malformed(property.line, &property.value, "version and a number")),
        }
    }

    fn require(&self, present: bool, expected: &'static str) -> Result<(), CheckpointError> {
        let line = self.properties.entries.last().map_or(1, |property| property.line + 1);
        if present { Ok(()) } else { Err(self.malformed(line, "the end of the file", expected)) }
    }

    fn malformed(&self, line: usize, found: &str, expected: &'static str) -> CheckpointError {
        MalformedLineError {
            path: self.path.clone(),
            line,
            found: found.chars().take(100).collect(),
            expected,
        }
        .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    const GOLDEN: &str = "#\n#Sat Nov 21 01:09:29 UTC 2026\nnode.id=1\ndirectory.id=AAAAAAAAAAAAAAAAAAAACQ\n\
                          version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAA\n";

    fn golden() -> MetaProperties {
        MetaProperties {
            version: MetaPropertiesVersion::V1,
            cluster_id: Some("AAAAAAAAAAAAAAAAAAAAAA".to_owned()),
            node_id: Some(1),
            directory_id: Some(Uuid::from_halves(0, 9)),
        }
    }

    fn parse(text: &str) -> Result<MetaProperties, String> {
        MetaProperties::parse(Path::new("meta.properties"), text.as_bytes())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn file_has_kafkas_format() {
        assert_eq!(golden().to_text(Timestamp(1_795_223_369_999)), GOLDEN);
        let rig = Rig::new();
        assert_eq!(MetaProperties::read(&*rig.disk, &rig.dir).expect("missing"), None);
        golden().write(&*rig.disk, &rig.dir, Timestamp(0)).expect("write");
        assert_eq!(MetaProperties::read(&*rig.disk, &rig.dir).expect("read"), Some(golden()));
        assert_eq!(rig.names(), [META_PROPERTIES]);
    }

    #[test]
    fn old_files_are_read() {
        let old = MetaProperties {
            version: MetaPropertiesVersion::V0,
            cluster_id: None,
            node_id: None,
            directory_id: None,
        };
        assert_eq!(parse(""), Ok(old.clone()));
        let known = MetaProperties { cluster_id: Some("c l".to_owned()), node_id: Some(7), ..old };
        assert_eq!(parse("version=0\nbroker.id = 7\nnode.id=x\ncluster.id=c l\n"), Ok(known.clone()));
        assert_eq!(parse(&known.to_text(Timestamp(0))), Ok(known));
        assert_eq!(
            parse("node.id=5\nnode.id=1\nversion = 1 \ncluster.id=x").map(|read| read.node_id),
            Ok(Some(1))
        );
    }

    #[test]
    fn errors_name_the_malformed_line() {
        let check = |text, expected: &str| assert_eq!(parse(text).expect_err(text), expected);
        check(
            "version=2\n",
            "meta.properties has format version 2, this release reads version 1; a newer release wrote it",
        );
        check("\nversion=x\n", "line 2 of meta.properties is \"x\", expected version and a number");
        check("version=1\nnode.id=a\n", "line 2 of meta.properties is \"a\", expected node.id and a number");
        check(
            "version=1\ncluster.id=c\n",
            "line 3 of meta.properties is \"the end of the file\", expected node.id and a number",
        );
        check(
            "version=1\nnode.id=1\n",
            "line 3 of meta.properties is \"the end of the file\", expected cluster.id and an id",
        );
        check(
            "directory.id=abc\n",
            "line 1 of meta.properties is \"abc\", expected an id of 22 characters as directory.id",
        );
        check(
            "cluster.id=\\u12\n",
            "line 1 of meta.properties is \"a malformed escape\", expected four hexadecimal digits after \\u",
        );
    }
}
