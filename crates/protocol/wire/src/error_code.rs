//! The error codes of the protocol.

use std::fmt;

/// How a client reacts to an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// No error.
    Success,
    /// The same request would fail again.
    Fatal,
    /// The same request may succeed later.
    Retriable,
    /// The same request may succeed later, and elsewhere: the client should ask for new metadata first.
    StaleMetadata,
}

macro_rules! error_codes {
    ($($code:literal $variant:ident $name:ident $kind:ident $message:literal;)+) => {
        /// An error code of the protocol, 16 bits on the wire.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i16)]
        pub enum ErrorCode {
            $(#[doc = concat!("`", stringify!($name), "`: ", $message, ".")] $variant = $code,)+
        }

        impl ErrorCode {
            /// Every code, by number.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The error of this number; `None` for one of a later release.
            pub const fn from_number(number: i16) -> Option<Self> {
                match number {
                    $($code => Some(Self::$variant),)+
                    _ => None,
                }
            }

            /// Kafka's name of the error, in capitals.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($name),)+
                }
            }

            /// What the error means, as a sentence in lower case.
            pub const fn message(self) -> &'static str {
                match self {
                    $(Self::$variant => $message,)+
                }
            }

            /// How a client reacts to the error.
            pub const fn kind(self) -> ErrorKind {
                match self {
                    $(Self::$variant => ErrorKind::$kind,)+
                }
            }
        }
    };
}

error_codes! {
    -1 UnknownServerError UNKNOWN_SERVER_ERROR Fatal "an unexpected server error occurred";
    0 None NONE Success "no error";
    1 OffsetOutOfRange OFFSET_OUT_OF_RANGE Fatal "the offset is out of range for the partition";
    2 CorruptMessage CORRUPT_MESSAGE Retriable "the records are corrupt: their checksum, size or content is invalid";
    3 UnknownTopicOrPartition UNKNOWN_TOPIC_OR_PARTITION StaleMetadata "the topic or partition does not exist on this broker, or is not visible to the client";
    4 InvalidFetchSize INVALID_FETCH_SIZE Fatal "the size of the fetch is not valid";
    5 LeaderNotAvailable LEADER_NOT_AVAILABLE StaleMetadata "the partition has no leader at the moment";
    6 NotLeaderOrFollower NOT_LEADER_OR_FOLLOWER StaleMetadata "this broker is not the leader or a replica of the partition";
    7 RequestTimedOut REQUEST_TIMED_OUT Retriable "time ran out before the request completed";
    8 BrokerNotAvailable BROKER_NOT_AVAILABLE Fatal "the broker is not available";
    9 ReplicaNotAvailable REPLICA_NOT_AVAILABLE StaleMetadata "this broker does not have a replica of the partition";
    10 MessageTooLarge MESSAGE_TOO_LARGE Fatal "a record batch is larger than the topic allows";
    11 StaleControllerEpoch STALE_CONTROLLER_EPOCH Fatal "the request comes from a controller that has been replaced";
    12 OffsetMetadataTooLarge OFFSET_METADATA_TOO_LARGE Fatal "the metadata of a committed offset is too long";
    13 NetworkException NETWORK_EXCEPTION StaleMetadata "the connection was lost before a response arrived";
    14 CoordinatorLoadInProgress COORDINATOR_LOAD_IN_PROGRESS Retriable "the coordinator is still loading its state";
    15 CoordinatorNotAvailable COORDINATOR_NOT_AVAILABLE StaleMetadata "there is no coordinator at the moment";
    16 NotCoordinator NOT_COORDINATOR StaleMetadata "this broker is not the coordinator";
    17 InvalidTopicException INVALID_TOPIC_EXCEPTION Fatal "the topic name is not valid, or the topic does not allow this operation";
    18 RecordListTooLarge RECORD_LIST_TOO_LARGE Fatal "the records exceed the segment size";
    19 NotEnoughReplicas NOT_ENOUGH_REPLICAS Retriable "fewer replicas are in sync than min.insync.replicas requires";
    20 NotEnoughReplicasAfterAppend NOT_ENOUGH_REPLICAS_AFTER_APPEND Retriable "the records were written, but then fewer replicas were in sync than min.insync.replicas requires";
    21 InvalidRequiredAcks INVALID_REQUIRED_ACKS Fatal "acks may only be -1, 0 or 1";
    22 IllegalGeneration ILLEGAL_GENERATION Fatal "the generation id is not the group's current generation";
    23 InconsistentGroupProtocol INCONSISTENT_GROUP_PROTOCOL Fatal "the member shares no protocol with the group, or the group is of another type";
    24 InvalidGroupId INVALID_GROUP_ID Fatal "the group id is not valid";
    25 UnknownMemberId UNKNOWN_MEMBER_ID Fatal "the group has no such member";
    26 InvalidSessionTimeout INVALID_SESSION_TIMEOUT Fatal "the session timeout is outside the range that the broker allows";
    27 RebalanceInProgress REBALANCE_IN_PROGRESS Fatal "the group is rebalancing";
    28 InvalidCommitOffsetSize INVALID_COMMIT_OFFSET_SIZE Fatal "the committed offsets are too large to store";
    29 TopicAuthorizationFailed TOPIC_AUTHORIZATION_FAILED Fatal "not authorized for the topic";
    30 GroupAuthorizationFailed GROUP_AUTHORIZATION_FAILED Fatal "not authorized for the group";
    31 ClusterAuthorizationFailed CLUSTER_AUTHORIZATION_FAILED Fatal "not authorized for the cluster";
    32 InvalidTimestamp INVALID_TIMESTAMP Fatal "the timestamp of a record is too far from the broker's time";
    33 UnsupportedSaslMechanism UNSUPPORTED_SASL_MECHANISM Fatal "the SASL mechanism is not enabled on the broker";
    34 IllegalSaslState ILLEGAL_SASL_STATE Fatal "this request is not valid in the current state of the SASL exchange";
    35 UnsupportedVersion UNSUPPORTED_VERSION Fatal "the broker does not support this version of the request";
    36 TopicAlreadyExists TOPIC_ALREADY_EXISTS Fatal "a topic with this name already exists";
    37 InvalidPartitions INVALID_PARTITIONS Fatal "the number of partitions is not valid";
    38 InvalidReplicationFactor INVALID_REPLICATION_FACTOR Fatal "the replication factor is not valid, or there are too few brokers for it";
    39 InvalidReplicaAssignment INVALID_REPLICA_ASSIGNMENT Fatal "the assignment of replicas is not valid";
    40 InvalidConfig INVALID_CONFIG Fatal "a config is not valid";
    41 NotController NOT_CONTROLLER Retriable "this node is not the active controller";
    42 InvalidRequest INVALID_REQUEST Fatal "the request is malformed or inconsistent; see the server's log for details";
    43 UnsupportedForMessageFormat UNSUPPORTED_FOR_MESSAGE_FORMAT Fatal "the log's message format is too old for this request";
    44 PolicyViolation POLICY_VIOLATION Fatal "a policy of the cluster forbids this";
    45 OutOfOrderSequenceNumber OUT_OF_ORDER_SEQUENCE_NUMBER Fatal "the sequence number is out of order";
    46 DuplicateSequenceNumber DUPLICATE_SEQUENCE_NUMBER Fatal "the sequence number is a duplicate";
    47 InvalidProducerEpoch INVALID_PRODUCER_EPOCH Fatal "the producer's epoch is older than the current epoch";
    48 InvalidTxnState INVALID_TXN_STATE Fatal "the transaction is in a state that does not allow this operation";
    49 InvalidProducerIdMapping INVALID_PRODUCER_ID_MAPPING Fatal "the transactional id belongs to another producer id";
    50 InvalidTransactionTimeout INVALID_TRANSACTION_TIMEOUT Fatal "the transaction timeout is longer than the broker allows";
    51 ConcurrentTransactions CONCURRENT_TRANSACTIONS Retriable "another operation on the same transaction is still in progress";
    52 TransactionCoordinatorFenced TRANSACTION_COORDINATOR_FENCED Fatal "the transaction coordinator has been replaced by one of a newer epoch";
    53 TransactionalIdAuthorizationFailed TRANSACTIONAL_ID_AUTHORIZATION_FAILED Fatal "not authorized for the transactional id";
    54 SecurityDisabled SECURITY_DISABLED Fatal "this security feature is not enabled on the cluster";
    55 OperationNotAttempted OPERATION_NOT_ATTEMPTED Fatal "the operation was not attempted, because another part of the request failed";
    56 KafkaStorageError KAFKA_STORAGE_ERROR StaleMetadata "a disk error occurred while accessing the log";
    57 LogDirNotFound LOG_DIR_NOT_FOUND Fatal "there is no such log directory on the broker";
    58 SaslAuthenticationFailed SASL_AUTHENTICATION_FAILED Fatal "the SASL credentials are not valid";
    59 UnknownProducerId UNKNOWN_PRODUCER_ID Fatal "the broker has no state for this producer id, possibly because its records have expired";
    60 ReassignmentInProgress REASSIGNMENT_IN_PROGRESS Fatal "the partition is being reassigned";
    61 DelegationTokenAuthDisabled DELEGATION_TOKEN_AUTH_DISABLED Fatal "delegation tokens are disabled on the cluster";
    62 DelegationTokenNotFound DELEGATION_TOKEN_NOT_FOUND Fatal "there is no such delegation token";
    63 DelegationTokenOwnerMismatch DELEGATION_TOKEN_OWNER_MISMATCH Fatal "the delegation token belongs to another principal";
    64 DelegationTokenRequestNotAllowed DELEGATION_TOKEN_REQUEST_NOT_ALLOWED Fatal "delegation token requests are not allowed on this kind of connection";
    65 DelegationTokenAuthorizationFailed DELEGATION_TOKEN_AUTHORIZATION_FAILED Fatal "not authorized for the delegation token";
    66 DelegationTokenExpired DELEGATION_TOKEN_EXPIRED Fatal "the delegation token has expired";
    67 InvalidPrincipalType INVALID_PRINCIPAL_TYPE Fatal "the principal type is not supported";
    68 NonEmptyGroup NON_EMPTY_GROUP Fatal "the group still has members";
    69 GroupIdNotFound GROUP_ID_NOT_FOUND Fatal "there is no such group";
    70 FetchSessionIdNotFound FETCH_SESSION_ID_NOT_FOUND Retriable "there is no such fetch session";
    71 InvalidFetchSessionEpoch INVALID_FETCH_SESSION_EPOCH Retriable "the fetch session epoch is not valid";
    72 ListenerNotFound LISTENER_NOT_FOUND StaleMetadata "the leader has no listener of this name";
    73 TopicDeletionDisabled TOPIC_DELETION_DISABLED Fatal "topic deletion is disabled on the cluster";
    74 FencedLeaderEpoch FENCED_LEADER_EPOCH StaleMetadata "the leader epoch is older than the broker's";
    75 UnknownLeaderEpoch UNKNOWN_LEADER_EPOCH Retriable "the leader epoch is newer than the broker's";
    76 UnsupportedCompressionType UNSUPPORTED_COMPRESSION_TYPE Fatal "this version of the request does not support the compression type";
    77 StaleBrokerEpoch STALE_BROKER_EPOCH Fatal "the broker epoch is stale, because the broker has registered again";
    78 OffsetNotAvailable OFFSET_NOT_AVAILABLE Retriable "the leader cannot report the offset yet, since the high watermark is still \
        catching up";
    79 MemberIdRequired MEMBER_ID_REQUIRED Fatal "the member must join again with the id that it was given";
    80 PreferredLeaderNotAvailable PREFERRED_LEADER_NOT_AVAILABLE StaleMetadata "the preferred leader is not available";
    81 GroupMaxSizeReached GROUP_MAX_SIZE_REACHED Fatal "the group has reached its maximum size";
    82 FencedInstanceId FENCED_INSTANCE_ID Fatal "this member was fenced by another member with the same group.instance.id";
    83 EligibleLeadersNotAvailable ELIGIBLE_LEADERS_NOT_AVAILABLE StaleMetadata "no replica that may become leader is available";
    84 ElectionNotNeeded ELECTION_NOT_NEEDED StaleMetadata "the partition already has the requested leader, so no election is needed";
    85 NoReassignmentInProgress NO_REASSIGNMENT_IN_PROGRESS Fatal "no reassignment is in progress";
    86 GroupSubscribedToTopic GROUP_SUBSCRIBED_TO_TOPIC Fatal "the group is still subscribed to the topic";
    87 InvalidRecord INVALID_RECORD Fatal "a record is not valid";
    88 UnstableOffsetCommit UNSTABLE_OFFSET_COMMIT Retriable "the offsets are pending in an open transaction";
    89 ThrottlingQuotaExceeded THROTTLING_QUOTA_EXCEEDED Retriable "the quota is exceeded";
    90 ProducerFenced PRODUCER_FENCED Fatal "a newer producer with the same transactional id has fenced this producer";
    91 ResourceNotFound RESOURCE_NOT_FOUND Fatal "there is no such resource";
    92 DuplicateResource DUPLICATE_RESOURCE Fatal "the resource already exists, or is specified twice";
    93 UnacceptableCredential UNACCEPTABLE_CREDENTIAL Fatal "the credential is not acceptable";
    94 InconsistentVoterSet INCONSISTENT_VOTER_SET Fatal "the voters in the request do not match the node's voter set";
    95 InvalidUpdateVersion INVALID_UPDATE_VERSION Fatal "the update is not based on the current version";
    96 FeatureUpdateFailed FEATURE_UPDATE_FAILED Fatal "the features could not be updated";
    97 PrincipalDeserializationFailure PRINCIPAL_DESERIALIZATION_FAILURE Fatal "the forwarded principal cannot be decoded";
    98 SnapshotNotFound SNAPSHOT_NOT_FOUND Fatal "there is no such snapshot";
    99 PositionOutOfRange POSITION_OUT_OF_RANGE Fatal "the position is outside the snapshot";
    100 UnknownTopicId UNKNOWN_TOPIC_ID StaleMetadata "the topic id is unknown to this broker";
    101 DuplicateBrokerRegistration DUPLICATE_BROKER_REGISTRATION Fatal "another broker with this id is already registered";
    102 BrokerIdNotRegistered BROKER_ID_NOT_REGISTERED Fatal "there is no such broker";
    103 InconsistentTopicId INCONSISTENT_TOPIC_ID StaleMetadata "the topic id does not match the topic id in the log";
    104 InconsistentClusterId INCONSISTENT_CLUSTER_ID Fatal "the cluster id does not match";
    105 TransactionalIdNotFound TRANSACTIONAL_ID_NOT_FOUND Fatal "there is no such transactional id";
    106 FetchSessionTopicIdError FETCH_SESSION_TOPIC_ID_ERROR Retriable "the fetch session mixes topic names and topic ids";
    107 IneligibleReplica INELIGIBLE_REPLICA Fatal "this replica may not join the in-sync replicas";
    108 NewLeaderElected NEW_LEADER_ELECTED Fatal "the change made another broker the leader";
    109 OffsetMovedToTieredStorage OFFSET_MOVED_TO_TIERED_STORAGE Fatal "the offset is only in tiered storage";
    110 FencedMemberEpoch FENCED_MEMBER_EPOCH Fatal "the member's epoch is older than the coordinator's";
    111 UnreleasedInstanceId UNRELEASED_INSTANCE_ID Fatal "another member still uses the instance id";
    112 UnsupportedAssignor UNSUPPORTED_ASSIGNOR Fatal "the assignor is not supported by the group";
    113 StaleMemberEpoch STALE_MEMBER_EPOCH Fatal "the member has an older epoch and must heartbeat first";
    114 MismatchedEndpointType MISMATCHED_ENDPOINT_TYPE Fatal "the request went to the wrong kind of endpoint, broker or controller";
    115 UnsupportedEndpointType UNSUPPORTED_ENDPOINT_TYPE Fatal "the endpoint type is not supported";
    116 UnknownControllerId UNKNOWN_CONTROLLER_ID Fatal "there is no such controller";
    117 UnknownSubscriptionId UNKNOWN_SUBSCRIPTION_ID Fatal "the metrics subscription id is unknown or outdated";
    118 TelemetryTooLarge TELEMETRY_TOO_LARGE Fatal "the metrics are larger than the broker accepts";
    119 InvalidRegistration INVALID_REGISTRATION Fatal "the controller rejected the registration as invalid";
    120 TransactionAbortable TRANSACTION_ABORTABLE Fatal "the transaction must be aborted before continuing";
    121 InvalidRecordState INVALID_RECORD_STATE Fatal "the record is not in a state that allows this acknowledgement";
    122 ShareSessionNotFound SHARE_SESSION_NOT_FOUND Retriable "there is no such share session";
    123 InvalidShareSessionEpoch INVALID_SHARE_SESSION_EPOCH Retriable "the share session epoch is not valid";
    124 FencedStateEpoch FENCED_STATE_EPOCH Fatal "the state epoch is older than the share coordinator's";
    125 InvalidVoterKey INVALID_VOTER_KEY Fatal "the voter's id and directory id do not match the known voter";
    126 DuplicateVoter DUPLICATE_VOTER Fatal "the node is already a voter";
    127 VoterNotFound VOTER_NOT_FOUND Fatal "there is no such voter";
    128 InvalidRegularExpression INVALID_REGULAR_EXPRESSION Fatal "the regular expression is not valid";
    129 RebootstrapRequired REBOOTSTRAP_REQUIRED Fatal "the client should reconnect to its bootstrap servers";
    130 StreamsInvalidTopology STREAMS_INVALID_TOPOLOGY Fatal "the topology of the streams application is not valid";
    131 StreamsInvalidTopologyEpoch STREAMS_INVALID_TOPOLOGY_EPOCH Fatal "the epoch of the topology is not valid";
    132 StreamsTopologyFenced STREAMS_TOPOLOGY_FENCED Fatal "the epoch of the topology is older than the group's";
    133 ShareSessionLimitReached SHARE_SESSION_LIMIT_REACHED Retriable "the broker has reached its limit of share sessions";
    134 GroupDeletionFailed GROUP_DELETION_FAILED Fatal "the group could not be deleted";
    135 StreamsTopologyDescriptionUpdateFailed STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED Fatal "the description of the topology could not be stored";
    136 ControllerIdNotRegistered CONTROLLER_ID_NOT_REGISTERED Fatal "there is no such controller";
}

impl ErrorCode {
    /// The number on the wire.
    pub const fn number(self) -> i16 {
        self as i16
    }

    /// Whether the same request may succeed later.
    pub const fn is_retriable(self) -> bool {
        matches!(self.kind(), ErrorKind::Retriable | ErrorKind::StaleMetadata)
    }

    /// `Ok` for [`None`](Self::None), otherwise the error.
    ///
    /// # Errors
    ///
    /// The code is an error.
    pub const fn into_result(self) -> Result<(), Self> {
        match self {
            Self::None => Ok(()),
            error => Err(error),
        }
    }
}

/// An unknown number of a later release is read as `UNKNOWN_SERVER_ERROR`, as in Kafka's clients.
impl From<i16> for ErrorCode {
    fn from(number: i16) -> Self {
        Self::from_number(number).unwrap_or(Self::UnknownServerError)
    }
}

impl From<ErrorCode> for i16 {
    fn from(code: ErrorCode) -> Self {
        code.number()
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name(), self.message())
    }
}

impl std::error::Error for ErrorCode {}
