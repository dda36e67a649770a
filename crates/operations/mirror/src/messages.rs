//! Requests about mirrors, and their responses.
//!
//! They travel in a tagged field of an IncrementalAlterConfigs request without resources, which brokers know how to forward to the
//! controller. So a node has no API that Apache Kafka lacks, and Apache Kafka answers without the field.

use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;
use ottla_wire::{DecodeError, EncodeError, ErrorCode, KafkaString, Message, Struct, Uuid};

use crate::Settings;

/// The version of IncrementalAlterConfigs that has tagged fields.
pub const CARRIER_VERSION: i16 = 1;

/// The tag of the field, far above Kafka's own: "mirr".
const TAG: u32 = 0x6d69_7272;

/// How many partitions one request changes, unless a single topic has more. Each takes a record in the metadata log.
const PARTITIONS_PER_REQUEST: usize = 2000;

macro_rules! numbered {
    ($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $id:literal,)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name { $($(#[$doc])* $variant = $id,)* }

        impl $name {
            /// All values.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// The value with this number in messages.
            pub fn from_id(id: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| *value as i8 == id)
            }
        }
    };
}
pub(crate) use numbered;

numbered! {
    /// What a request asks for. The broker that gets it answers the first three, the controller decides the others.
    Action {
        /// The state of all mirrors at this broker.
        Status = 0,
        /// What a mirror with these `settings` would copy. `topics` may have `_schemas`, with a checksum for each id of the registry here.
        Survey = 1,
        /// Which of these `transactions` have a commit marker in a partition that this broker leads.
        FindCommits = 2,
        /// Creates a mirror with these `settings`, or changes its settings.
        Start = 3,
        /// Stops copying.
        Pause = 4,
        /// Continues copying, also of these stopped `topics`.
        Resume = 5,
        /// Sets `bytes_per_second`.
        Throttle = 6,
        /// Lets all brokers copy topics, configurations, ACLs and offsets at once.
        Refresh = 7,
        /// Makes the `topics` here like those of the source.
        SyncTopics = 8,
        /// Replaces the mirror's `acls`.
        SyncAcls = 9,
        /// Adds the `users` that do not exist.
        AddUsers = 10,
        /// Lets leaders make these `cuts`.
        Cut = 11,
        /// Deletes the `topics`, so that they are copied again.
        CopyAnew = 12,
        /// The first step of a promotion: the `topics` no longer follow.
        Stop = 13,
        /// The second step: leaders commit these `transactions` in the `topics`, and abort all others.
        EndTransactions = 14,
        /// The last step: the `topics` take writes.
        Open = 15,
        /// Creates these `topics` for a restore.
        RestoreTopics = 16,
        /// Takes over what has changed in the source's [rules](crate::rules), which are in `settings`.
        SyncRules = 17,
    }
}

numbered! {
    /// The state of a mirrored partition. Those that need more attention are greater.
    State {
        /// Its leader copies from the source.
        Copying = 0,
        /// It copies, but the source had deleted some records before they were copied.
        Gap = 1,
        /// A promotion has stopped the copy.
        Stopped = 2,
        /// The mirror is paused.
        Paused = 3,
        /// The source has not answered yet.
        Starting = 4,
        /// The last attempt has failed.
        Retrying = 5,
        /// No broker of this cluster leads it.
        NoLeader = 6,
        /// The source no longer has the topic.
        SourceGone = 7,
        /// The source has another topic with this name.
        MadeAnew = 8,
        /// The source may have compacted a deletion away before it was copied.
        Stale = 9,
        /// It has records that the source does not have.
        Diverged = 10,
    }
}

impl State {
    /// Its name for operators.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Copying => "COPYING",
            Self::Gap => "GAP",
            Self::Stopped => "STOPPED",
            Self::Paused => "PAUSED",
            Self::Starting => "STARTING",
            Self::Retrying => "RETRYING",
            Self::NoLeader => "NO_LEADER",
            Self::SourceGone => "SOURCE_GONE",
            Self::MadeAnew => "MADE_ANEW",
            Self::Stale => "STALE",
            Self::Diverged => "DIVERGED",
        }
    }
}

/// One [`Action::SyncAcls`] changes at most so many ACLs. Their audit events must fit into the same batch of the metadata log.
pub const ACLS_PER_SYNC_MAX: usize = 2500;

/// A request about a mirror. Each [`Action`] names the fields that it uses.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct MirrorRequest {
    /// The [`Action`].
    pub action: i8,
    /// The name of the mirror.
    pub name: KafkaString,
    /// The entries of its [`Settings`].
    pub settings: Vec<Pair>,
    /// The limit for each broker; 0 for none, -1 to leave it as it is.
    #[field(default = -1)]
    pub bytes_per_second: i64,
    /// Topics.
    pub topics: Vec<SourceTopic>,
    /// The source's ACLs, without ids.
    pub acls: Vec<AccessControlEntryRecord>,
    /// Salted keys of users.
    pub users: Vec<UserScramCredentialRecord>,
    /// Ends of logs to cut off.
    pub cuts: Vec<PartitionCut>,
    /// Transactions that are open in mirrored partitions.
    pub transactions: Vec<Transaction>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Pair {
    /// The key.
    pub key: KafkaString,
    /// The value.
    pub value: KafkaString,
}

/// A topic of the source. Only [`Action::SyncTopics`] needs more than its name.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct SourceTopic {
    /// Its name.
    pub name: KafkaString,
    /// Its id; zero before Kafka 2.8.
    pub id: Uuid,
    /// The number of its partitions.
    pub partitions: i32,
    /// The number of its replicas.
    pub replication_factor: i16,
    /// The highest leader epoch of its partitions.
    pub leader_epoch: i32,
    /// The configuration that it must have here; null to leave it as it is.
    #[field(nullable = "0+", default = null)]
    pub configs: Option<Vec<Pair>>,
}

/// A [`Cut`](crate::Cut) of a partition.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct PartitionCut {
    /// The topic.
    pub topic: KafkaString,
    /// The partition.
    pub partition: i32,
    /// The first offset that is removed.
    pub offset: i64,
    /// The end offset of the log before the cut.
    pub end_offset: i64,
    /// The leader epoch of its last record.
    pub last_epoch: i32,
}

/// An open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Struct)]
pub struct Transaction {
    /// Its producer.
    pub producer_id: i64,
    /// The producer's epoch in its batches.
    pub producer_epoch: i16,
}

/// The response to a [`MirrorRequest`].
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct MirrorResponse {
    /// The error of the whole request.
    pub error_code: i16,
    /// Its cause and remedy.
    pub error_message: KafkaString,
    /// The [generation](crate::Link::generation) that a command has begun.
    pub generation: i64,
    /// What was left out, or would be, each with its reason. A status has its [notes](Self::notes_of) here.
    pub warnings: Vec<KafkaString>,
    /// What a survey has found to copy.
    pub findings: Vec<KafkaString>,
    /// The source's topics whose names other topics have here.
    pub taken_names: Vec<KafkaString>,
    /// The id of the surveyed cluster.
    pub cluster_id: KafkaString,
    /// The status of each mirror.
    pub links: Vec<LinkStatus>,
    /// The transactions that have a commit marker.
    pub transactions: Vec<Transaction>,
}

/// A mirror at one broker.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct LinkStatus {
    /// Its name.
    pub name: KafkaString,
    /// The bootstrap servers of its source.
    pub source: KafkaString,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The limit for each broker; 0 for none.
    pub bytes_per_second: i64,
    /// Bytes that this broker has copied since its start.
    pub bytes: i64,
    /// The [generation](crate::Link::generation) that the broker's partitions have.
    pub generation: i64,
    /// The generation in which this broker last began a complete copy of topics, ACLs and orders to erase; -1 for none.
    #[field(default = -1)]
    pub topics_generation: i64,
    /// The copy of committed offsets; null if the mirror leaves them out.
    #[field(nullable = "0+", default = null)]
    pub offsets: Option<OffsetsStatus>,
    /// What keeps parts from being copied.
    pub problems: Vec<KafkaString>,
    /// Other topics with producers whose ids the source may have given out, too.
    pub topics_of_early_producers: Vec<KafkaString>,
    /// All of its topics.
    pub topics: Vec<TopicStatus>,
}

/// The copy of committed offsets at one broker, for the groups that it coordinates.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct OffsetsStatus {
    /// The generation in which the current or last attempt began.
    #[field(default = -1)]
    pub attempted_generation: i64,
    /// The generation in which the last complete copy began; -1 for none.
    #[field(default = -1)]
    pub copied_generation: i64,
    /// Milliseconds since that copy, or since the first attempt.
    pub age_ms: i64,
    /// The partitions of `__consumer_offsets` that it was for.
    pub partitions: Vec<i32>,
    /// How many partitions that topic has.
    pub partition_count: i32,
    /// How many groups had offsets to copy.
    pub groups: i32,
    /// Groups that have members here, so that their offsets were not changed.
    pub groups_with_members: Vec<KafkaString>,
}

/// A mirrored topic at one broker.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopicStatus {
    /// Its name.
    pub name: KafkaString,
    /// Its [`Phase`](crate::Phase).
    pub phase: i8,
    /// How many partitions it has.
    pub partition_count: i32,
    /// Those that the broker leads.
    pub partitions: Vec<PartitionStatus>,
}

/// A mirrored partition at its leader.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct PartitionStatus {
    /// Its number.
    pub index: i32,
    /// The leader epoch here.
    #[field(default = -1)]
    pub leader_epoch: i32,
    /// Its [`State`].
    pub state: i8,
    /// Why the last attempt has failed.
    pub error: KafkaString,
    /// The start offset here.
    pub start_offset: i64,
    /// The end offset here.
    pub end_offset: i64,
    /// The leader epoch of the last record.
    #[field(default = -1)]
    pub last_epoch: i32,
    /// Whether all in-sync replicas have all records.
    pub is_replicated: bool,
    /// The last known end offset at the source; -1 if there is none.
    #[field(default = -1)]
    pub source_end_offset: i64,
    /// The offset from which on records exist only here; -1 if there are none.
    #[field(default = -1)]
    pub diverging_offset: i64,
    /// Records that the source deleted before this leader copied them.
    pub missed_records: i64,
    /// Milliseconds since it last had all records of the source.
    pub lag_ms: i64,
    /// For how many milliseconds the source's end offset is known to have stood still.
    pub quiet_ms: i64,
    /// Its open transactions.
    pub transactions: Vec<Transaction>,
}

impl PartitionStatus {
    /// Its state. One of a later release counts as a failure.
    pub fn state(&self) -> State {
        State::from_id(self.state).unwrap_or(State::Retrying)
    }

    /// Records that the source is known to have behind the end here.
    pub fn lag(&self) -> i64 {
        (self.source_end_offset - self.end_offset).max(0)
    }

    /// Records that only this cluster has.
    pub fn records_only_here(&self) -> i64 {
        if self.diverging_offset < 0 {
            0
        } else {
            self.end_offset - self.diverging_offset.max(self.start_offset)
        }
    }
}

impl MirrorRequest {
    /// A request without further fields.
    pub fn new(action: Action, name: &str) -> Self {
        Self { action: action as i8, name: name.into(), ..Self::default() }
    }

    /// A request with settings.
    pub fn with_settings(action: Action, name: &str, settings: &Settings) -> Self {
        let pair = |(key, value): (String, String)| Pair { key: key.into(), value: value.into() };
        Self { settings: settings.entries().into_iter().map(pair).collect(), ..Self::new(action, name) }
    }

    /// As many copies of this request as the topics need, each with some of them. There is at least one.
    pub fn for_topics(&self, topics: impl IntoIterator<Item = SourceTopic>) -> Vec<Self> {
        let (mut requests, mut last, mut partitions) = (Vec::new(), self.clone(), 0);
        for topic in topics {
            // Its configuration takes records, too.
            let size =
                topic.partitions.unsigned_abs() as usize + topic.configs.as_ref().map_or(0, Vec::len) + 2;
            if partitions > 0 && partitions + size > PARTITIONS_PER_REQUEST {
                requests.push(std::mem::replace(&mut last, self.clone()));
                partitions = 0;
            }
            partitions += size;
            last.topics.push(topic);
        }
        requests.push(last);
        requests
    }

    /// The settings in the request.
    pub fn settings(&self) -> Settings {
        Settings::of(self.settings.iter().map(|pair| (pair.key.as_str(), pair.value.as_str())))
    }

    /// The request of Kafka's protocol that carries this one.
    ///
    /// # Errors
    ///
    /// If a text is longer than 32,767 bytes.
    pub fn wrap(&self) -> Result<IncrementalAlterConfigsRequest, EncodeError> {
        Ok(IncrementalAlterConfigsRequest { unknown_tagged_fields: field(self)?, ..Default::default() })
    }

    /// The request in a request of Kafka's protocol, if there is one.
    pub fn within(carrier: &IncrementalAlterConfigsRequest) -> Option<Result<Self, DecodeError>> {
        carrier.unknown_tagged_fields.carried(TAG)
    }
}

impl MirrorResponse {
    /// A refusal.
    pub fn error(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        let error_message = format!("{:.4000}", message.to_string()).into();
        Self { error_code: code.number(), error_message, ..Self::default() }
    }

    /// Adds a note about a mirror to a status. [`LinkStatus`] cannot get a field for it while nodes of earlier releases answer, too.
    pub fn add_note(&mut self, mirror: &str, note: &str) {
        self.warnings.push(format!("{mirror}: {note:.4000}").into());
    }

    /// The notes about a mirror in a status.
    pub fn notes_of<'a>(&'a self, mirror: &'a str) -> impl Iterator<Item = &'a str> {
        self.warnings.iter().filter_map(move |note| note.strip_prefix(mirror)?.strip_prefix(": "))
    }

    /// The response of Kafka's protocol that carries this one.
    pub fn wrap(&self) -> IncrementalAlterConfigsResponse {
        let fields = field(self).or_else(|error| field(&Self::error(ErrorCode::UnknownServerError, error)));
        IncrementalAlterConfigsResponse {
            unknown_tagged_fields: fields.unwrap_or_default(),
            ..Default::default()
        }
    }

    /// The response in a response of Kafka's protocol. `None` if the node does not know mirrors.
    pub fn within(carrier: &IncrementalAlterConfigsResponse) -> Option<Self> {
        let response = carrier.unknown_tagged_fields.carried(TAG)?;
        Some(response.unwrap_or_else(|error| Self::error(ErrorCode::UnsupportedVersion, error)))
    }
}

fn field(message: &impl Message) -> Result<UnknownTaggedFields, EncodeError> {
    UnknownTaggedFields::carrying(TAG, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_survives_its_carrier() {
        let acl = AccessControlEntryRecord { principal: "User:ann".into(), ..Default::default() };
        let request = MirrorRequest { acls: vec![acl], ..MirrorRequest::new(Action::SyncAcls, "old") };
        let bytes = request.wrap().unwrap().to_bytes(CARRIER_VERSION).unwrap();
        let carrier = IncrementalAlterConfigsRequest::decode(bytes, CARRIER_VERSION).unwrap();
        assert_eq!(MirrorRequest::within(&carrier).unwrap().unwrap(), request);
        assert!(MirrorRequest::within(&IncrementalAlterConfigsRequest::default()).is_none());
    }

    #[test]
    fn many_partitions_take_several_requests() {
        let topic = |partitions| SourceTopic { partitions, ..SourceTopic::default() };
        let requests = MirrorRequest::new(Action::Stop, "old").for_topics([5000, 900, 900, 900].map(topic));
        assert_eq!(requests.iter().map(|request| request.topics.len()).collect::<Vec<_>>(), [1, 2, 1]);
        assert_eq!(MirrorRequest::new(Action::Open, "old").for_topics([]).len(), 1);
    }

    #[test]
    fn notes_of_mirrors_with_similar_names() {
        let mut response = MirrorResponse::default();
        response.add_note("old", "a: b");
        response.add_note("older", "c");
        assert_eq!(response.notes_of("old").collect::<Vec<_>>(), ["a: b"]);
    }
}
