//! The messages of `google.pubsub.v1`, with the fields that the connectors use.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

pub(super) const PUBLISH: &str = "/google.pubsub.v1.Publisher/Publish";
pub(super) const GET_TOPIC: &str = "/google.pubsub.v1.Publisher/GetTopic";
pub(super) const PULL: &str = "/google.pubsub.v1.Subscriber/Pull";
pub(super) const ACKNOWLEDGE: &str = "/google.pubsub.v1.Subscriber/Acknowledge";
pub(super) const MODIFY_ACK_DEADLINE: &str = "/google.pubsub.v1.Subscriber/ModifyAckDeadline";
pub(super) const GET_SUBSCRIPTION: &str = "/google.pubsub.v1.Subscriber/GetSubscription";
pub(super) const TEST_PERMISSIONS: &str = "/google.iam.v1.IAMPolicy/TestIamPermissions";

/// The most messages of one request or answer.
pub(super) const MESSAGES_MAX: usize = 1000;

#[derive(Clone, PartialEq, Message)]
pub(super) struct PubsubMessage {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) data: Bytes,
    #[prost(btree_map = "string, string", tag = "2")]
    pub(super) attributes: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    pub(super) message_id: String,
    #[prost(message, optional, tag = "4")]
    pub(super) publish_time: Option<Timestamp>,
    #[prost(string, tag = "5")]
    pub(super) ordering_key: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Timestamp {
    #[prost(int64, tag = "1")]
    pub(super) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(super) nanos: i32,
}

#[derive(Message)]
pub(super) struct PublishRequest {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    /// Each is an encoded [`PubsubMessage`], which has the same bytes on the wire, and is cheap to send again.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) messages: Vec<Bytes>,
}

#[derive(Message)]
pub(super) struct PublishResponse {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(super) message_ids: Vec<Bytes>,
}

#[derive(Message)]
pub(super) struct PullRequest {
    #[prost(string, tag = "1")]
    pub(super) subscription: String,
    #[prost(int32, tag = "3")]
    pub(super) max_messages: i32,
}

#[derive(Message)]
pub(super) struct PullResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) received_messages: Vec<ReceivedMessage>,
}

#[derive(Message)]
pub(super) struct ReceivedMessage {
    #[prost(string, tag = "1")]
    pub(super) ack_id: String,
    #[prost(message, required, tag = "2")]
    pub(super) message: PubsubMessage,
}

#[derive(Message)]
pub(super) struct AcknowledgeRequest {
    #[prost(string, tag = "1")]
    pub(super) subscription: String,
    #[prost(string, repeated, tag = "2")]
    pub(super) ack_ids: Vec<String>,
}

#[derive(Message)]
pub(super) struct ModifyAckDeadlineRequest {
    #[prost(string, tag = "1")]
    pub(super) subscription: String,
    #[prost(int32, tag = "3")]
    pub(super) ack_deadline_seconds: i32,
    #[prost(string, repeated, tag = "4")]
    pub(super) ack_ids: Vec<String>,
}

/// `GetTopicRequest` and `GetSubscriptionRequest`.
#[derive(Message)]
pub(super) struct GetRequest {
    #[prost(string, tag = "1")]
    pub(super) name: String,
}

#[derive(Message)]
pub(super) struct Subscription {
    #[prost(string, tag = "2")]
    pub(super) topic: String,
    #[prost(message, optional, tag = "4")]
    pub(super) push_config: Option<PushConfig>,
    #[prost(bool, tag = "10")]
    pub(super) enable_message_ordering: bool,
}

#[derive(Message)]
pub(super) struct PushConfig {
    #[prost(string, tag = "1")]
    pub(super) push_endpoint: String,
}

#[derive(Message)]
pub(super) struct TestPermissionsRequest {
    #[prost(string, tag = "1")]
    pub(super) resource: String,
    #[prost(string, repeated, tag = "2")]
    pub(super) permissions: Vec<String>,
}

#[derive(Message)]
pub(super) struct TestPermissionsResponse {
    #[prost(string, repeated, tag = "1")]
    pub(super) permissions: Vec<String>,
}
