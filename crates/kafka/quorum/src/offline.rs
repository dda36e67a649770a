//! The metadata log of a stopped node, for `ottla recover`.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_controller::VersionedRecord;
use ottla_controller::image::MetadataImage;
use ottla_io::Disk;
use ottla_log::error::DiskError;
use ottla_log::paths::{FileKind, FileName};
use ottla_raft::{BatchPlace, Election, KRAFT_VERSION_MAX, ReplicaKey, VoterNode, VoterSet, append_control};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::control::ControlRecord;
use ottla_wire::control::kraft_version::KRaftVersionRecord;
use ottla_wire::control::leader_change::{LeaderChangeMessage, Voter};
use ottla_wire::metadata::MetadataRecord;

use crate::framing::MetadataBatches;
use crate::log::{MetadataLog, MetadataLogOptions};
use crate::metadata::endpoints::completed;
use crate::start::replay_all;
use crate::{MetadataFailure, StartMetadataError, state_file, voters};

pub use crate::log::Damage;
pub use ottla_raft::EPOCH_LEAP;

/// The most records in one batch.
const BATCH_RECORDS_MAX: usize = 1000;

/// What a node's copy of the metadata log holds, committed or not.
#[derive(Debug, Clone)]
pub struct StoredMetadata {
    /// The state of the cluster, without an open transaction.
    pub image: Arc<MetadataImage>,
    /// Whether the log ends within a transaction.
    pub has_open_transaction: bool,
    /// The topics that were deleted since the last snapshot.
    pub deleted_topics: BTreeSet<Uuid>,
    /// The epoch of the last record.
    pub epoch: LeaderEpoch,
    /// The end offset.
    pub end_offset: Offset,
    /// The offset of the newest change that the node knew to be committed.
    pub last_committed: Option<Offset>,
    /// The damage at which the log ends early.
    pub damage: Option<Damage>,
    /// The last election.
    pub election: Election,
    /// The voters.
    pub voters: VoterSet,
    /// Whether these are from the configuration.
    pub has_static_voters: bool,
}

impl StoredMetadata {
    /// Loads a copy of the log, and cuts that at a torn end or at damage.
    pub fn load(
        disk: Arc<dyn Disk>,
        config: &ServerConfig,
        now: Timestamp,
    ) -> Result<Self, StartMetadataError> {
        let options = MetadataLogOptions::of(config);
        let damage = Damage::find(&*disk, &options.dir())?;
        // Warnings about repairs of the copy would read as if the node's files had changed.
        let (mut log, state) =
            tracing::subscriber::with_default(tracing::subscriber::NoSubscriber::new(), || {
                MetadataLog::open(disk, options, voters::static_voters(config), now)
            })?;
        let mut deleted_topics = BTreeSet::new();
        let loader = replay_all(&mut log, |record| {
            if let MetadataRecord::RemoveTopic(removed) = record {
                deleted_topics.insert(removed.topic_id);
            }
        })?;
        Ok(Self {
            image: Arc::clone(loader.published()),
            has_open_transaction: loader.in_transaction(),
            deleted_topics,
            damage,
            epoch: state.view.last_epoch(),
            end_offset: state.view.end_offset(),
            last_committed: state.last_committed.map(|batch| batch.base_offset),
            election: state.election.unwrap_or_default(),
            voters: state.quorum.voters().clone(),
            has_static_voters: state.quorum.kraft_version() == 0,
        })
    }
}

/// Appends an epoch in which this node is the only voter, with these records. The caller has locked the directory.
///
/// The epoch is a segment of its own, which one rename adds: a crash leaves all of it or nothing.
pub fn append_epoch_as_only_voter(
    disk: &Arc<dyn Disk>,
    config: &ServerConfig,
    key: ReplicaKey,
    epoch: LeaderEpoch,
    records: &[VersionedRecord],
    now: Timestamp,
) -> Result<(), StartMetadataError> {
    let (mut log, state) =
        MetadataLog::open(Arc::clone(disk), MetadataLogOptions::of(config), VoterSet::default(), now)?;
    log.flush(now).and_then(|()| log.close(now)).map_err(MetadataFailure::from)?;
    let (dir, end_offset) = (log.dir(), state.view.end_offset());
    let path = FileName::live(end_offset, FileKind::Log).in_dir(dir);
    let failed = |source| DiskError { action: "write", path: path.clone(), source };

    let endpoints = voters::endpoints_of(&completed(&config.listeners.advertised_controller, &[]));
    let voters = VoterSet::from_iter([VoterNode { key, endpoints, kraft_versions: (0, KRAFT_VERSION_MAX) }]);
    let only = vec![Voter { voter_id: key.id, ..Voter::default() }];
    let elected = LeaderChangeMessage {
        leader_id: key.id,
        voters: only.clone(),
        granting_voters: only,
        ..Default::default()
    };
    let control = [
        ControlRecord::LeaderChange(elected),
        ControlRecord::KraftVersion(KRaftVersionRecord { kraft_version: 1, ..Default::default() }),
        ControlRecord::KraftVoters(voters.to_record()),
    ];
    let (mut bytes, mut place) = (Vec::new(), BatchPlace { base_offset: end_offset, epoch, timestamp: now });
    place.base_offset = append_control(&mut bytes, place, &control);
    let mut batches = MetadataBatches::new(place);
    for records in records.chunks(BATCH_RECORDS_MAX) {
        batches.push(records).map_err(|error| failed(std::io::Error::other(error)))?;
        bytes.extend(batches.take_bytes());
    }
    disk.write_atomically(&path, &bytes).map_err(failed)?;
    state_file::write(&**disk, dir, Election { epoch, ..Election::default() }, 1, &[])?;
    Ok(disk.sync_dir(dir).map_err(failed)?)
}
