//! What a run has found and written.

use bytes::Bytes;
use ottla_mirror::messages::{Pair, Transaction};
use ottla_record::crc32c;
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::{KafkaString, Message, Struct, Uuid};

use crate::OFFSETS_TOPIC;

const MAGIC: &[u8] = b"ottla backup\n";
const VERSION: i16 = 0;
/// Begins a frame that Zstandard's decoders skip. Its length follows in four bytes, the least significant first.
const SKIPPABLE_FRAME: [u8; 4] = 0x184d_2a50_u32.to_le_bytes();

/// The cluster at one run, and the pieces that the run has added.
///
/// Its object has the line `ottla backup`, the version in two bytes, this message compressed with Zstandard, and the CRC-32C of all
/// that in four bytes. If it has [rules](Self::rules), they come before the message, in a frame that earlier releases skip.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct Manifest {
    /// The number of the run, from 1.
    pub run: i64,
    /// Random, and part of the names of its chunks: two processes may try to make the same run. One that continues
    /// another has the same token, and other numbers for its chunks.
    pub token: i64,
    /// The token of the run before; 0 if that is not known.
    pub previous_token: i64,
    /// When each partition had reached its [floor](Partition::floor_offset), by the clock of the process that made the run.
    pub time_ms: i64,
    /// The time of the newest marker below a floor, by the brokers' clocks. The run has all records of each transaction that was
    /// decided until then.
    pub marker_time_ms: i64,
    /// The id of the cluster.
    pub cluster_id: KafkaString,
    /// The runs that have copied everything, oldest first. Runs before the first of them are no longer part of the backup.
    pub full_runs: Vec<FullRun>,
    /// The topics by name. `__consumer_offsets` is among them if it could be read.
    pub topics: Vec<Topic>,
    /// What the run has added, in the order of its chunks.
    pub pieces: Vec<Piece>,
    /// The groups, as they were shortly before [`Self::time_ms`].
    pub groups: Vec<Group>,
    /// The ACLs, without ids.
    pub acls: Vec<AccessControlEntryRecord>,
    /// The quotas of clients.
    pub quotas: Vec<Quota>,
    /// The names of the users with SCRAM passwords. No request reads a password.
    pub users: Vec<KafkaString>,
    /// Records that the cluster has lost or removed since the run before.
    pub losses: Vec<KafkaString>,
    /// What the run has left out.
    pub notes: Vec<KafkaString>,
    /// The [rules](ottla_mirror::rules) for groups and prefixes, and the [bindings](ottla_mirror::bindings) of names. They are not part of the message.
    #[field(versions = "1+", ignorable)]
    pub rules: Vec<Pair>,
}

/// The content of the skippable frame. Later releases may add fields.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
struct Extension {
    rules: Vec<Pair>,
}

/// A run that needs no earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct FullRun {
    /// Its number.
    pub run: i64,
    /// Its [time](Manifest::time_ms).
    pub time_ms: i64,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Topic {
    /// Its name.
    pub name: KafkaString,
    /// Its id; zero before Kafka 2.8.
    pub id: Uuid,
    /// The number of its replicas.
    pub replication_factor: i16,
    /// All values of its configuration.
    pub configs: Vec<Config>,
    /// Its partitions in order.
    pub partitions: Vec<Partition>,
}

/// A configuration value of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Config {
    /// The key.
    pub key: KafkaString,
    /// The value.
    pub value: KafkaString,
    /// Whether it is set on the topic, and not inherited from the brokers.
    pub is_own: bool,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Partition {
    /// Names the pieces that make up its log. The upper half is the run that began it. A partition gets a new series when it is copied
    /// anew, so earlier runs keep what they had.
    pub series: i64,
    /// Where the series begins.
    pub first_offset: i64,
    /// The log start offset.
    pub start_offset: i64,
    /// The high watermark at the run's time.
    pub floor_offset: i64,
    /// The offset up to which the series is complete. It is above the floor by what transactions have needed to end.
    pub end_offset: i64,
    /// In `__consumer_offsets`: the last stable offset before [`Manifest::groups`] were read. The next run's series begins there.
    pub stable_offset: i64,
    /// The epoch of the leader whose log the series is known to agree with.
    pub leader_epoch: i32,
    /// The leader epoch of the last batch.
    #[field(default = -1)]
    pub last_epoch: i32,
    /// The transactions that are open at the end offset.
    pub open: Vec<Transaction>,
}

/// Whole batches of one partition within a chunk.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Piece {
    /// Its [series](Partition::series).
    pub series: i64,
    /// The number of its chunk within the run.
    pub chunk: i32,
    /// Where it begins in the chunk.
    pub position: i32,
    /// Its bytes.
    pub size: i32,
    /// Their CRC-32C. That of a batch does not cover its offset.
    pub checksum: i64,
    /// The end offset of the series before it.
    pub start_offset: i64,
    /// The offset after its last batch.
    pub end_offset: i64,
    /// The greatest timestamp of its batches.
    #[field(default = -1)]
    pub max_timestamp: i64,
    /// The earliest time of its markers; -1 without markers.
    #[field(default = -1)]
    pub first_marker_ms: i64,
    /// The latest one.
    #[field(default = -1)]
    pub last_marker_ms: i64,
    /// The offset after its last marker.
    pub marker_end_offset: i64,
    /// Whether compaction had removed records of it.
    pub has_holes: bool,
    /// If it has markers, the transactions that were open before it.
    pub open: Vec<Transaction>,
}

/// A group with its offsets.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Group {
    /// Its id.
    pub name: KafkaString,
    /// Whether it is a share group, whose offsets are start offsets.
    pub is_share: bool,
    /// Its offsets.
    pub offsets: Vec<Committed>,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Committed {
    /// The topic.
    pub topic: KafkaString,
    /// The partition.
    pub partition: i32,
    /// The offset of the next record to consume.
    pub offset: i64,
    /// The client's text.
    pub metadata: KafkaString,
}

/// One quota of a user, a client id or an address.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Quota {
    /// Whose it is.
    pub entity: Vec<EntityPart>,
    /// Such as `producer_byte_rate`.
    pub key: KafkaString,
    /// The limit.
    pub value: f64,
}

/// A part of the name of a quota's entity.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct EntityPart {
    /// `user`, `client-id` or `ip`.
    pub kind: KafkaString,
    /// Null for the default.
    #[field(nullable = "0+", default = null)]
    pub name: Option<KafkaString>,
}

/// Why bytes are no manifest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    Damaged(String),
    /// It is whole, and has this version.
    Newer(i16),
}

pub(crate) fn to_object(message: &impl Message, rules: &[Pair]) -> Result<Bytes, String> {
    let message = message.to_bytes(VERSION).map_err(|error| error.to_string())?;
    let compressed = zstd::bulk::compress(&message, 1).map_err(|error| error.to_string())?;
    let mut bytes = [MAGIC, &VERSION.to_be_bytes()].concat();
    if !rules.is_empty() {
        let extension =
            Extension { rules: rules.to_vec() }.to_bytes(VERSION).map_err(|error| error.to_string())?;
        let len = u32::try_from(extension.len()).map_err(|error| error.to_string())?;
        bytes.extend([&SKIPPABLE_FRAME, &len.to_le_bytes(), &extension[..]].concat());
    }
    bytes.extend(compressed);
    bytes.extend(crc32c(&bytes).to_be_bytes());
    Ok(bytes.into())
}

/// The message and the rules.
pub(crate) fn from_object<M: Message>(bytes: &[u8]) -> Result<(M, Vec<Pair>), Unreadable> {
    let damaged = |cause: &dyn std::fmt::Display| Unreadable::Damaged(cause.to_string());
    let checked = bytes.split_last_chunk().filter(|(body, crc)| crc32c(body).to_be_bytes() == **crc);
    let (body, _) = checked.ok_or_else(|| damaged(&"its checksum is wrong"))?;
    let versioned = body.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
    let (version, compressed) = versioned.ok_or_else(|| damaged(&"it is not a manifest"))?;
    let version = i16::from_be_bytes(*version);
    if version != VERSION {
        return Err(Unreadable::Newer(version));
    }
    let message = zstd::decode_all(compressed).map_err(|error| damaged(&error))?;
    let frame = compressed.strip_prefix(&SKIPPABLE_FRAME).and_then(<[u8]>::split_first_chunk);
    let rules = match frame.and_then(|(len, rest)| rest.get(..u32::from_le_bytes(*len) as usize)) {
        Some(frame) => {
            Extension::decode_prefix(&mut Bytes::copy_from_slice(frame), version)
                .map_err(|error| damaged(&error))?
                .rules
        }
        None => Vec::new(),
    };
    Ok((M::decode(message.into(), version).map_err(|error| damaged(&error))?, rules))
}

impl Manifest {
    /// The oldest run that is still part of the backup.
    pub fn oldest_run(&self) -> i64 {
        self.full_runs.first().map_or(self.run, |full| full.run)
    }

    /// Whether it has copied everything, and needs no earlier run.
    pub fn is_full(&self) -> bool {
        self.full_runs.last().is_some_and(|full| full.run == self.run)
    }

    /// The bytes of batches that it has added.
    pub fn bytes(&self) -> i64 {
        self.pieces.iter().map(|piece| i64::from(piece.size)).sum()
    }

    /// The topics that can be restored.
    pub fn user_topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics.iter().filter(|topic| topic.name != OFFSETS_TOPIC)
    }

    /// Whether a cluster still has one of its topics, and so was not built anew. Tiered topics count only if the run has no others:
    /// `ottla recover tiers` gives them their ids in a new cluster, too.
    pub fn has_surviving_topic(&self, exists: impl Fn(&Topic) -> bool) -> bool {
        let is_tiered = |topic: &Topic| topic.config(crate::restore::TIERING_KEY) == Some("true");
        let are_all_tiered = self.topics.iter().all(is_tiered);
        self.topics.iter().any(|topic| (are_all_tiered || !is_tiered(topic)) && exists(topic))
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Topic> {
        let position = self.topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok()?;
        self.topics.get(position)
    }

    /// All partitions, each with its topic and its index.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&Topic, i32, &Partition)> {
        self.topics.iter().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(move |(index, partition)| (topic, index, partition))
        })
    }

    /// The partition and the offsets of a piece, in words.
    pub(crate) fn described(&self, piece: &Piece) -> String {
        match self.partitions().find(|(_, _, partition)| partition.series == piece.series) {
            Some((topic, index, _)) => {
                format!(
                    "offsets {} to {} of {}-{index}",
                    piece.start_offset,
                    piece.end_offset - 1,
                    topic.name
                )
            }
            None => "records that the run has copied again".to_owned(),
        }
    }
}

impl Topic {
    /// Whether it is one within a query of SQL or Kafka Streams, which deletes its records soon after it has processed them.
    pub(crate) fn is_repartition(&self) -> bool {
        self.name.ends_with("-repartition")
    }

    pub(crate) fn config(&self, key: &str) -> Option<&str> {
        self.configs.iter().find(|config| config.key == key).map(|config| config.value.as_str())
    }

    /// The time in a key that applies only with this cleanup policy; `None` for no limit.
    pub(crate) fn limit_ms(&self, policy: &str, key: &str) -> Option<i64> {
        self.config("cleanup.policy").filter(|policies| policies.contains(policy))?;
        self.config(key)?.parse().ok().filter(|limit| *limit >= 0)
    }
}

/// The first series that a run can begin.
pub(crate) const fn first_series(run: i64) -> i64 {
    run << 32
}

/// The run that has begun a series.
pub(crate) const fn run_of(series: i64) -> i64 {
    series >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_changed_or_missing_byte_shows() {
        let manifest = Manifest { run: 3, cluster_id: "c".into(), ..Manifest::default() };
        let rules = vec![Pair { key: "prefix/eu.".into(), value: "eu-*".into() }];
        let bytes = to_object(&manifest, &rules).unwrap();
        assert_eq!(from_object::<Manifest>(&bytes), Ok((manifest, rules)));
        for position in 0..bytes.len() {
            let mut changed = bytes.to_vec();
            changed[position] ^= 1;
            assert!(matches!(from_object::<Manifest>(&changed), Err(Unreadable::Damaged(_))));
            assert!(matches!(from_object::<Manifest>(&bytes[..position]), Err(Unreadable::Damaged(_))));
        }
    }
}
