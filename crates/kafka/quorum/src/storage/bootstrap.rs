//! `bootstrap.checkpoint`: the first records of a new cluster's metadata log.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use ottla_controller::VersionedRecord;
use ottla_controller::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion};
use ottla_io::Disk;
use ottla_log::error::DiskError;
use ottla_raft::{BatchPlace, SnapshotId, append_control};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::KafkaString;
use ottla_wire::control::ControlRecord;
use ottla_wire::control::snapshot::{SnapshotFooterRecord, SnapshotHeaderRecord};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use thiserror::Error;

use crate::framing::{BatchRecords, FramingError, MetadataBatches};
use crate::metadata::METADATA_LOG_DIR_NAME;
use crate::snapshot;

/// File name in each log directory.
const BOOTSTRAP_CHECKPOINT: &str = "bootstrap.checkpoint";

/// Maximum size of the file. Kafka writes a few hundred bytes, and more for each SCRAM credential.
const FILE_LEN_MAX: u64 = 64 << 20;

/// The first records of a new cluster's metadata log.
#[derive(Debug, Clone, PartialEq)]
pub struct BootstrapMetadata {
    records: Vec<VersionedRecord>,
    metadata_version_level: i16,
    source: String,
}

/// The bootstrap records cannot be read or used.
#[derive(Debug, Error)]
pub enum BootstrapError {
    /// The file cannot be read.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The file does not contain valid records.
    #[error("{} is damaged; format the directory again or restore the file", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The message is that of Kafka. The controller needs the feature level to write any record.
    #[error("No FeatureLevelRecord for {METADATA_VERSION} was found in the bootstrap metadata from {0}")]
    NoMetadataVersion(String),
}

impl BootstrapMetadata {
    /// The default without a file: only the `metadata.version` of a new cluster.
    pub fn latest() -> Self {
        let level = MetadataVersion::DEFAULT.level();
        Self {
            records: vec![feature_level(METADATA_VERSION, level)],
            metadata_version_level: level,
            source: "the default bootstrap".to_owned(),
        }
    }

    /// Records with these feature levels, except `kraft.version`, which has a control record.
    pub fn from_levels(
        metadata_version: MetadataVersion,
        levels: &BTreeMap<String, i16>,
        source: &str,
    ) -> Self {
        let others = levels
            .iter()
            .filter(|(name, level)| **level > 0 && *name != METADATA_VERSION && *name != KRAFT_VERSION);
        let metadata_version_level = metadata_version.level();
        let mut records = vec![feature_level(METADATA_VERSION, metadata_version_level)];
        records.extend(others.map(|(name, level)| feature_level(name, *level)));
        Self { records, metadata_version_level, source: source.to_owned() }
    }

    /// Uses these records.
    ///
    /// # Errors
    ///
    /// If none of them sets `metadata.version`.
    pub fn from_records(records: Vec<VersionedRecord>, source: &str) -> Result<Self, BootstrapError> {
        let level = records.iter().rev().find_map(|record| match &record.record {
            MetadataRecord::FeatureLevel(feature) if feature.name == METADATA_VERSION => {
                Some(feature.feature_level)
            }
            _ => None,
        });
        let metadata_version_level =
            level.ok_or_else(|| BootstrapError::NoMetadataVersion(source.to_owned()))?;
        Ok(Self { records, metadata_version_level, source: source.to_owned() })
    }

    /// The records and their versions.
    pub fn records(&self) -> &[VersionedRecord] {
        &self.records
    }

    /// The first `metadata.version` of the cluster. The file is kept during upgrades, so this may be older than all
    /// supported levels, which only matters while the metadata log is empty.
    pub fn metadata_version_level(&self) -> i16 {
        self.metadata_version_level
    }

    /// A description of where the records come from.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Reads the file in a log directory, or returns [`latest`](Self::latest) without one. Apache Kafka 4.4 writes no such
    /// file, but puts the records into the first snapshot of the metadata log (KIP-1170).
    ///
    /// # Errors
    ///
    /// If the file cannot be read or is invalid.
    pub fn read(disk: &dyn Disk, log_dir: &Path) -> Result<Self, BootstrapError> {
        let snapshot = log_dir.join(METADATA_LOG_DIR_NAME).join(snapshot::file_name(SnapshotId::BOOTSTRAP));
        // Before 4.4 the snapshot has only the voters.
        if let Some(records) = Self::read_records(disk, &snapshot)?.filter(|records| !records.is_empty()) {
            return Self::from_records(records, &format!("the bootstrap snapshot: {}", snapshot.display()));
        }
        let path = log_dir.join(BOOTSTRAP_CHECKPOINT);
        match Self::read_records(disk, &path)? {
            Some(records) => Self::from_records(
                records,
                &format!("the binary bootstrap metadata file: {}", path.display()),
            ),
            None => Ok(Self::latest()),
        }
    }

    /// The metadata records of a file; `None` if it does not exist.
    fn read_records(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<VersionedRecord>>, BootstrapError> {
        let bytes = match disk.read(path, FILE_LEN_MAX) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(DiskError { action: "read", path: path.to_owned(), source }.into()),
        };
        let mut records = Vec::new();
        let mut read = || -> Result<(), FramingError> {
            for run in BatchRecords::all_of(&bytes) {
                if let BatchRecords::Metadata(some) = run? {
                    records.extend(some);
                }
            }
            Ok(())
        };
        match read() {
            Ok(()) => Ok(Some(records)),
            Err(source) => Err(BootstrapError::Malformed { path: path.to_owned(), source: Box::new(source) }),
        }
    }

    /// Writes the file in a log directory atomically.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn write(&self, disk: &dyn Disk, log_dir: &Path, now: Timestamp) -> Result<(), DiskError> {
        let path = log_dir.join(BOOTSTRAP_CHECKPOINT);
        disk.write_atomically(&path, &self.to_bytes(now)).map_err(|source| DiskError {
            action: "write",
            path,
            source,
        })
    }

    /// The contents of the file: a batch with the header, a batch for each record, and a batch with the footer.
    pub fn to_bytes(&self, now: Timestamp) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut place = BatchPlace { base_offset: Offset(0), epoch: LeaderEpoch(0), timestamp: now };
        let header = ControlRecord::SnapshotHeader(SnapshotHeaderRecord::default());
        place.base_offset = append_control(&mut bytes, place, &[header]);
        let mut batches = MetadataBatches::new(place);
        for record in &self.records {
            batches.push(std::slice::from_ref(record)).expect("the record can be encoded");
        }
        place.base_offset = batches.next_offset();
        bytes.extend(batches.take_bytes());
        let footer = ControlRecord::SnapshotFooter(SnapshotFooterRecord::default());
        append_control(&mut bytes, place, &[footer]);
        bytes
    }
}

fn feature_level(name: &str, feature_level: i16) -> VersionedRecord {
    let record =
        FeatureLevelRecord { name: KafkaString::from(name), feature_level, ..FeatureLevelRecord::default() };
    VersionedRecord { record: record.into(), version: 0 }
}

/// The same text as in Java, for the output of `kafka-storage format`.
impl fmt::Display for BootstrapMetadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BootstrapMetadata(records=[")?;
        for (index, VersionedRecord { record, version }) in self.records.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}ApiMessageAndVersion(")?;
            fmt_record(record, f)?;
            write!(f, " at version {version})")?;
        }
        let level = self.metadata_version_level;
        write!(f, "], metadataVersionLevel={level}, source={})", self.source)
    }
}

fn fmt_record(record: &MetadataRecord, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match record {
        MetadataRecord::FeatureLevel(feature) => {
            write!(f, "FeatureLevelRecord(name='{}', featureLevel={})", feature.name, feature.feature_level)
        }
        MetadataRecord::UserScramCredential(credential) => {
            // Kafka also prints salt and keys. We hide them, since they are derived from the password.
            write!(
                f,
                "UserScramCredentialRecord(name='{}', mechanism={}, salt=[hidden], storedKey=[hidden], \
                 serverKey=[hidden], iterations={})",
                credential.name, credential.mechanism, credential.iterations
            )
        }
        other => f.write_str(other.schema().name),
    }
}
