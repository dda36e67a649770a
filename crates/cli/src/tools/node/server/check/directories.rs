//! The log directories: whether they are there, belong to this node, can be used by its user, and have space.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ottla_broker_server::StartCheck;
use ottla_config::ServerConfig;
use ottla_io::{Disk, DiskSpace, RealDisk};
use ottla_log::paths::{FileKind, FileName, LOCK, PartitionDir};
use ottla_quorum::storage::{ExpectedNode, LogDirectories};
use rustix::fs::{Access, access};
use rustix::process::geteuid;

use super::findings::Findings;
use super::running::RunningNode;
use super::user;

/// With less, even a node without partitions may fail to write its election and its checkpoints.
const START_BYTES_MIN: u64 = 64 << 10;

/// Checks `log.dirs` and `metadata.log.dir`. Returns whether the metadata can be read from them.
pub(super) fn check(config: &ServerConfig, running: Option<&RunningNode>, findings: &mut Findings) -> bool {
    let before = findings.stops().len();
    let dirs: BTreeSet<&str> =
        config.log_dirs.iter().chain([&config.metadata_log_dir]).map(String::as_str).collect();
    let there: Vec<&str> = dirs.into_iter().filter(|dir| is_there(dir, findings)).collect();
    for dir in &there {
        if let Ok(metadata) = fs::metadata(dir) {
            let user = NodeUser::of(running.and_then(RunningNode::user), &metadata);
            check_owners(Path::new(dir), user, findings);
        }
        if let Ok(space) = RealDisk.space(Path::new(dir)) {
            check_space(dir, space, findings);
        }
    }
    if findings.stops().len() == before {
        check_node(config, &there, findings);
    }
    findings.stops().len() == before
}

fn is_there(dir: &str, findings: &mut Findings) -> bool {
    let problem = match fs::metadata(dir) {
        Ok(metadata) if metadata.is_dir() => return true,
        Ok(_) => format!("{dir} is not a directory: correct log.dirs"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            format!("{dir} does not exist: mount its disk, or correct log.dirs")
        }
        Err(error) => format!("{dir} cannot be used: {error}; give this user access to it"),
    };
    findings.stop(problem);
    false
}

/// `meta.properties` of each directory, with one line for each that is wrong.
fn check_node(config: &ServerConfig, dirs: &[&str], findings: &mut Findings) {
    let found = LogDirectories::read(&RealDisk, dirs.iter().copied());
    let cluster_id = found.formatted.values().find_map(|properties| properties.cluster_id.clone());
    for (dir, properties) in &found.formatted {
        let formatted = BTreeMap::from([(dir.clone(), properties.clone())]);
        let one = LogDirectories { formatted, empty: BTreeSet::new(), failed: BTreeMap::new() };
        let expected = ExpectedNode { cluster_id: cluster_id.as_deref(), node_id: Some(config.node_id) };
        if let Err(error) = one.verify(expected) {
            findings.stop(format!("{error}; is the directory in log.dirs that of another node?"));
        }
    }
    let cluster_id = cluster_id.as_deref().unwrap_or("ID");
    for dir in &found.empty {
        findings.stop(format!(
            "{dir} is not formatted, since it has no meta.properties: mount its disk again, or, if it is new, run \
             `ottla storage format --ignore-formatted --cluster-id {cluster_id} --config FILE`"
        ));
    }
}

fn check_space(dir: &str, space: DiskSpace, findings: &mut Findings) {
    if space.usable < START_BYTES_MIN {
        findings.stop(format!("{dir} has {} bytes of free space: a reliable start needs 1 MiB, and 16 KiB for each partition; enlarge the volume, \
             or remove other files from it", space.usable));
    } else if StartCheck::is_nearly_full(space) {
        findings.differ(format!(
            "{dir} has {} MiB of free space: the node keeps a reserve and soon refuses records; delete topics, or lower their \
             retention",
            space.usable >> 20
        ));
    }
}

/// The user that will run the node.
#[derive(Clone, Copy)]
enum NodeUser {
    /// That of this process.
    Own(u32),
    /// Another one, while root runs this check.
    Other(u32),
}

impl NodeUser {
    /// That of the running node, or else the owner of the directory, if this process may use the files of all users.
    fn of(running: Option<u32>, dir: &Metadata) -> Self {
        let own = geteuid().as_raw();
        let expected = if own == 0 { running.unwrap_or_else(|| dir.uid()) } else { own };
        if expected == own { Self::Own(own) } else { Self::Other(expected) }
    }

    fn can_use(self, path: &Path, metadata: &Metadata) -> bool {
        let needed = access_needed(path, metadata);
        match self {
            // Apache Kafka makes its finished snapshots read-only; their owner can still remove them.
            Self::Own(user) if metadata.is_file() && metadata.uid() == user => {
                access(path, Access::READ_OK).is_ok()
            }
            Self::Own(_) => access(path, needed).is_ok(),
            // The user's groups are unknown, so a file that its group can use counts as usable.
            Self::Other(user) => {
                let bits = needed.bits();
                let has = |shift: u32| (metadata.mode() >> shift) & bits == bits;
                metadata.uid() == user || has(3) || has(0)
            }
        }
    }
}

/// The access that a node needs. Only segments and the lock are written in place; other files are replaced.
fn access_needed(path: &Path, metadata: &Metadata) -> Access {
    let change = Access::READ_OK | Access::WRITE_OK;
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_segment = FileName::parse(name).is_some_and(|file| file.kind != FileKind::ProducerSnapshot);
    match metadata.is_dir() {
        true => change | Access::EXEC_OK,
        false if is_segment || name == LOCK => change,
        false => Access::READ_OK,
    }
}

/// Adds files that the node's user cannot read and write, such as those from a start with `sudo`.
fn check_owners(dir: &Path, user: NodeUser, findings: &mut Findings) {
    let mut unusable = entries_of_node(dir).filter_map(|path| {
        let metadata = fs::metadata(&path).ok()?;
        (!user.can_use(&path, &metadata)).then(|| (path, metadata.uid()))
    });
    let first = unusable.next();
    let count = unusable.count();
    let (id, name) = match user {
        NodeUser::Own(id) | NodeUser::Other(id) => (id, user::name(id)),
    };
    if let NodeUser::Other(_) = user {
        findings.note(format!(
            "{} belongs to {name}. Start the node as {name}, too: files owned by root would later prevent Apache Kafka from starting.",
            dir.display()
        ));
    }
    let Some((path, owner)) = first else { return };
    let owner = user::name(owner);
    let is_whole = path == dir;
    let dir = dir.display();
    if is_whole {
        return findings.stop(format!(
            "{dir} belongs to {owner}, and user {name} cannot use it: run this check and the node as {owner}, with `sudo -u {owner}`"
        ));
    }
    let path = path.display();
    let others = if count == 0 { String::new() } else { format!(" and {count} more files") };
    findings.stop(format!(
        "{path}{others}: user {name} cannot use files that belong to {owner}, which can happen after a start with sudo; \
         run `chown -R {id} {dir}`"
    ));
}

/// A log directory, its files, its partitions and their files. Leaves out what is not a node's, such as `lost+found`.
fn entries_of_node(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let partitions = names(dir).filter(|path| path.is_dir()).filter(|path| {
        let name = path.file_name().and_then(|name| name.to_str());
        name.is_some_and(|name| PartitionDir::parse(name).is_some())
    });
    let within = partitions.flat_map(|partition| {
        let files = names(&partition).collect::<Vec<_>>();
        [partition].into_iter().chain(files)
    });
    [dir.to_owned()].into_iter().chain(names(dir).filter(|path| path.is_file())).chain(within)
}

/// What is in a directory; nothing if it cannot be listed, which is reported for the directory itself.
fn names(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()))
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn files_of_another_user_stop_the_node() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("orders-0")).unwrap();
        fs::create_dir(dir.path().join("lost+found")).unwrap();
        fs::write(dir.path().join("orders-0/00000000000000000000.log"), "").unwrap();
        let own = geteuid().as_raw();
        let stops = |user| {
            let mut findings = Findings::default();
            check_owners(dir.path(), user, &mut findings);
            findings.stops().to_vec()
        };
        assert_eq!(stops(NodeUser::Own(own)), [""; 0]);
        let other = own + 1;
        let found = stops(NodeUser::Other(other));
        assert!(found[0].contains("run this check and the node as "), "{found:?}");
        fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).unwrap();
        let found = stops(NodeUser::Other(other));
        let remedy = format!("run `chown -R {other} {}`", dir.path().display());
        assert!(found[0].contains(" and 1 more files: user ") && found[0].ends_with(&remedy), "{found:?}");
    }

    #[test]
    fn only_files_that_are_written_in_place_must_be_writable() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let metadata = file.path().metadata().unwrap();
        let needed = |name: &str| access_needed(&Path::new("/data").join(name), &metadata);
        assert_eq!(needed("orders-0/00000000000000000000.log"), Access::READ_OK | Access::WRITE_OK);
        assert_eq!(
            needed("__cluster_metadata-0/00000000000000000018-0000000001.checkpoint"),
            Access::READ_OK
        );
        assert_eq!(needed("recovery-point-offset-checkpoint"), Access::READ_OK);
    }

    #[test]
    fn nearly_full_volumes_make_a_difference() {
        let differences = |usable| {
            let mut findings = Findings::default();
            check_space("/data", DiskSpace { total: 1 << 40, usable }, &mut findings);
            findings.differences().to_vec()
        };
        assert_eq!(differences(1 << 30), [""; 0]);
        assert!(differences(70 << 20)[0].starts_with("/data has 70 MiB of free space"));
    }

    #[test]
    fn full_volume_stops_the_node() {
        let mut findings = Findings::default();
        check_space("/data", DiskSpace { total: 1 << 40, usable: 0 }, &mut findings);
        assert!(findings.stops()[0].contains("needs 1 MiB"));
    }
}
