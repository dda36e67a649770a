//! The salted keys of SCRAM users in the metadata files of a source. No request returns them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use bytes::Bytes;
use ottla_cli_frame::OptionSpec;
use ottla_mirror::listed;
use ottla_record::{Batches, Decompressor};
use ottla_wire::KafkaString;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;

pub(super) const USERS: OptionSpec = OptionSpec::value(
    "users",
    "PATH",
    "With start: import the source's SCRAM users with their passwords. PATH is a copy of a source node's \
     __cluster_metadata-0 directory, or of a snapshot in that directory.",
);

/// How many users one request adds.
pub(super) const PER_REQUEST: usize = 1000;

type Users = BTreeMap<(KafkaString, i8), UserScramCredentialRecord>;

/// The users in a folder or a file.
pub(super) fn read(path: &Path) -> anyhow::Result<Vec<UserScramCredentialRecord>> {
    let mut users = Users::new();
    for file in if path.is_dir() { files_in(path)? } else { vec![path.to_owned()] } {
        let bytes = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        replay(&bytes, &mut users)
            .with_context(|| format!("{} is not a snapshot or segment of a metadata log", file.display()))?;
    }
    let remedy =
        "specify the whole directory __cluster_metadata-0, because a snapshot lacks the newest changes";
    ensure!(!users.is_empty(), "{} has no SCRAM users; {remedy}", path.display());
    Ok(users.into_values().collect())
}

/// The newest snapshot, and then all segments. Records that the snapshot contains already lead to the same state again.
fn files_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let files: BTreeSet<PathBuf> = entries.with_context(|| format!("cannot read {}", folder.display()))?;
    let with_ending = |ending: &'static str| {
        files.iter().filter(move |file| file.extension().is_some_and(|found| found == ending))
    };
    let is_numbered = |file: &&PathBuf| file.file_stem().is_some_and(|stem| stem != "bootstrap");
    Ok(with_ending("checkpoint").rfind(is_numbered).into_iter().chain(with_ending("log")).cloned().collect())
}

fn replay(bytes: &[u8], users: &mut Users) -> anyhow::Result<()> {
    let mut decompressor = Decompressor::with_limit(64 << 20);
    for batch in Batches::new(bytes) {
        let batch = match batch {
            // The node was writing while the file was copied.
            Err(error) if error.is_truncated() => break,
            batch => batch?,
        };
        batch.verify()?;
        if batch.attributes.is_control() {
            continue;
        }
        for record in batch.records(&mut decompressor)? {
            // Records of other types may be those of a later release.
            match MetadataRecord::decode(Bytes::copy_from_slice(record?.value.unwrap_or_default())) {
                Ok((MetadataRecord::UserScramCredential(user), _)) => {
                    drop(users.insert((user.name.clone(), user.mechanism), user))
                }
                Ok((MetadataRecord::RemoveUserScramCredential(user), _)) => {
                    drop(users.remove(&(user.name, user.mechanism)))
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// The users for the list of what a mirror copies.
pub(super) fn described(users: &[UserScramCredentialRecord]) -> String {
    format!("the passwords of {}", listed(users.iter().map(|user| &user.name).collect::<BTreeSet<_>>()))
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord};
    use ottla_wire::metadata::remove_user_scram_credential::RemoveUserScramCredentialRecord;

    use super::*;

    fn batch(records: &[MetadataRecord]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        for record in records {
            let mut value = BytesMut::new();
            record.encode(0, &mut value).unwrap();
            builder.append(&NewRecord { value: Some(&value), ..NewRecord::default() }).unwrap();
        }
        builder.build(&mut Compressor::new()).unwrap()
    }

    fn user(name: &str) -> MetadataRecord {
        UserScramCredentialRecord { name: name.into(), mechanism: 1, iterations: 4096, ..Default::default() }
            .into()
    }

    #[test]
    fn segments_change_the_users_of_the_newest_snapshot() {
        let folder = tempfile::tempdir().unwrap();
        let removal =
            RemoveUserScramCredentialRecord { name: "bob".into(), mechanism: 1, ..Default::default() };
        for (name, records) in [
            ("00000000000000000003-0000000001.checkpoint", vec![user("old")]),
            ("00000000000000000007-0000000001.checkpoint", vec![user("ann"), user("bob")]),
            ("00000000000000000007.log", vec![removal.into(), user("carl")]),
        ] {
            fs::write(folder.path().join(name), batch(&records)).unwrap();
        }
        assert_eq!(described(&read(folder.path()).unwrap()), "the passwords of ann, carl");
    }

    #[test]
    fn other_file_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "bootstrap.servers=old:9092\nsecurity.protocol=SASL_SSL\n").unwrap();
        assert!(read(file.path()).unwrap_err().to_string().contains(&file.path().display().to_string()));
    }
}
