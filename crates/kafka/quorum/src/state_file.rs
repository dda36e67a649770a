//! `quorum-state`: the file with the last election of the quorum (KIP-595).
//!
//! Two files next to it, which Apache Kafka ignores, keep a voter with an empty or copied disk from overriding data. `origin` shows that
//! the directory was copied, and `catching-up` keeps the restriction on votes across restarts.

use std::path::{Path, PathBuf};

use ottla_io::{Disk, OpenMode};
use ottla_log::error::DiskError;
use ottla_raft::{Election, ReplicaKey};
use ottla_record::LeaderEpoch;
use ottla_wire::Uuid;
use ottla_wire::files::quorum_state::{QuorumStateData, Voter};
use ottla_wire::json;
use serde_json::Value;
use thiserror::Error;

const FILE: &str = "quorum-state";
/// An empty file that exists while [`Election::is_catching_up`] holds, for which Kafka's format has no field.
const CATCHING_UP: &str = "catching-up";
/// A file that holds its own [id](Disk::file_id), and so shows that the directory was copied.
const ORIGIN: &str = "origin";
const FILE_LEN_MAX: u64 = 1 << 20;
/// The field with the version of the other fields.
const DATA_VERSION: &str = "data_version";

/// The file cannot be used.
#[derive(Debug, Error)]
pub enum QuorumStateError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("{} is not a valid quorum state: {reason}; if the file is damaged, restore it from a backup", path.display())]
    Malformed { path: PathBuf, reason: String },
}

/// Reads the file in the directory of the metadata log; `None` before the first election.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Election>, QuorumStateError> {
    let path = dir.join(FILE);
    let bytes = match disk.read(&path, FILE_LEN_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(DiskError { action: "read", path, source }.into()),
    };
    let state = parse(&bytes).map_err(|reason| QuorumStateError::Malformed { path, reason })?;
    let path = dir.join(CATCHING_UP);
    let is_catching_up = disk.exists(&path).map_err(|source| DiskError { action: "read", path, source })?;
    let known = |id: i32| (id >= 0).then_some(id);
    Ok(Some(Election {
        epoch: LeaderEpoch(state.leader_epoch),
        leader_id: known(state.leader_id),
        voted: known(state.voted_id).map(|id| ReplicaKey::new(id, state.voted_directory_id)),
        is_catching_up,
    }))
}

fn parse(bytes: &[u8]) -> Result<QuorumStateData, String> {
    let mut value: Value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let fields = value.as_object_mut().ok_or_else(|| "expected an object".to_owned())?;
    let version = fields.shift_remove(DATA_VERSION).and_then(|version| version.as_i64());
    let version = version.ok_or_else(|| format!("expected a number as {DATA_VERSION}"))?;
    if !(0..=1).contains(&version) {
        return Err(format!("{DATA_VERSION} {version}, expected 0 or 1"));
    }
    json::from_json(&value, version as i16).map_err(|error| error.to_string())
}

/// Replaces the file. At `kraft.version` 0 it also contains the static voters. The caller syncs the directory.
pub(crate) fn write(
    disk: &dyn Disk,
    dir: &Path,
    election: Election,
    kraft_version: i16,
    voters: &[i32],
) -> Result<(), DiskError> {
    mark_catching_up(disk, dir, election)?;
    mark_original(disk, dir)?;

    let version = kraft_version.min(1);
    let voter = |&voter_id: &i32| Voter { voter_id, ..Voter::default() };
    let mut state = QuorumStateData {
        leader_id: election.leader_id.unwrap_or(-1),
        leader_epoch: election.epoch.0,
        voted_id: election.voted.map_or(-1, |voted| voted.id),
        ..QuorumStateData::default()
    };
    if version > 0 {
        state.voted_directory_id = election.voted.map_or(Uuid::ZERO, ReplicaKey::directory_or_zero);
    }
    if version == 0 {
        state.current_voters = Some(voters.iter().map(voter).collect());
    }
    let mut value = json::to_json(&state, version).expect("a state of this version");
    let fields = value.as_object_mut().expect("a message is an object");
    fields.insert(DATA_VERSION.to_owned(), Value::from(version));
    let path = dir.join(FILE);
    disk.replace(&path, value.to_string().as_bytes()).map_err(|source| DiskError {
        action: "write",
        path,
        source,
    })
}

/// Whether the directory was copied since the last election was written.
pub(crate) fn is_copy(disk: &dyn Disk, dir: &Path) -> bool {
    is_original(disk, dir) == Some(false)
}

/// `None` if that is unknown.
fn is_original(disk: &dyn Disk, dir: &Path) -> Option<bool> {
    let path = dir.join(ORIGIN);
    let stored = disk.read(&path, FILE_LEN_MAX).ok()?;
    Some(stored.strip_suffix(b"\n")? == disk.file_id(&path)?.as_bytes())
}

fn mark_original(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    if is_original(disk, dir) == Some(true) || disk.file_id(dir).is_none() {
        return Ok(());
    }

    let path = dir.join(ORIGIN);
    let write = || {
        if is_copy(disk, dir) {
            // The mark of a copy must outlast the evidence for it.
            disk.sync_dir(dir)?;
        }

        // If a power loss empties the file, the next election writes it again.
        let file = disk.open(&path, OpenMode::Truncate)?;
        file.write_all_at(format!("{}\n", disk.file_id(&path).unwrap_or_default()).as_bytes(), 0)
    };
    write().map_err(|source| DiskError { action: "write", path, source })
}

fn mark_catching_up(disk: &dyn Disk, dir: &Path, election: Election) -> Result<(), DiskError> {
    let path = dir.join(CATCHING_UP);
    let marked = disk.exists(&path).and_then(|exists| match (exists, election.is_catching_up) {
        (false, true) => disk.open(&path, OpenMode::Create).map(drop),
        (true, false) => disk.remove_file(&path),
        _ => Ok(()),
    });
    marked.map_err(|source| DiskError { action: "write", path, source })
}

#[cfg(test)]
mod tests {
    use ottla_io::sim::{SimClock, SimDisk};

    use super::*;

    fn disk() -> SimDisk {
        let disk = SimDisk::new(1, &SimClock::new(0));
        disk.create_dir_all(Path::new("/d")).unwrap();
        disk
    }

    #[test]
    fn file_equals_that_of_kafka() {
        let (disk, dir) = (disk(), Path::new("/d"));
        assert_eq!(read(&disk, dir).unwrap(), None);
        let check = |kraft_version, text: &str| {
            let election = Election { epoch: LeaderEpoch(7), leader_id: Some(1), ..Election::default() };
            write(&disk, dir, election, kraft_version, &[1]).unwrap();
            assert_eq!(String::from_utf8(disk.read(&dir.join(FILE), 1000).unwrap()).unwrap(), text);
            assert_eq!(read(&disk, dir).unwrap(), Some(election));
        };
        check(
            0,
            r#"{"clusterId":"","leaderId":1,"leaderEpoch":7,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#,
        );
        check(
            1,
            r#"{"leaderId":1,"leaderEpoch":7,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#,
        );
    }

    #[test]
    fn vote_is_read_back() {
        let (disk, dir) = (disk(), Path::new("/d"));
        let voted = Some(ReplicaKey::new(2, Uuid([3; 16])));
        for is_catching_up in [true, true, false] {
            let election = Election { epoch: LeaderEpoch(8), leader_id: None, voted, is_catching_up };
            write(&disk, dir, election, 1, &[]).unwrap();
            assert_eq!(read(&disk, dir).unwrap(), Some(election));
        }
    }

    #[test]
    fn invalid_files_are_refused() {
        let (disk, dir) = (disk(), Path::new("/d"));
        for text in ["", "{", "[]", "{}", r#"{"data_version":2}"#, r#"{"leaderId":"x","data_version":1}"#] {
            disk.open(&dir.join(FILE), OpenMode::Truncate).unwrap().write_all_at(text.as_bytes(), 0).unwrap();
            let error = read(&disk, dir).unwrap_err().to_string();
            assert!(error.starts_with("/d/quorum-state is not a valid quorum state"), "{error}");
        }
    }

    #[test]
    fn copy_is_recognised_until_its_next_election() {
        let dir = Path::new("/d");
        let disk = disk();
        write(&disk, dir, Election::default(), 1, &[]).unwrap();
        assert!(!is_copy(&disk, dir));

        let copy = disk.copy();
        assert!(is_copy(&copy, dir));

        write(&copy, dir, Election::default(), 1, &[]).unwrap();
        assert!(!is_copy(&copy.kill(), dir));
    }
}
