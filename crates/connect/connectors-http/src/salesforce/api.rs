//! The messages of `eventbus.v1`, with the fields that the connectors use.

use bytes::Bytes;
use prost::Message;

pub(super) const SUBSCRIBE: &str = "/eventbus.v1.PubSub/Subscribe";
pub(super) const GET_SCHEMA: &str = "/eventbus.v1.PubSub/GetSchema";
pub(super) const GET_TOPIC: &str = "/eventbus.v1.PubSub/GetTopic";

/// The values of `ReplayPreset`.
pub(super) const LATEST: i32 = 0;
pub(super) const EARLIEST: i32 = 1;
pub(super) const CUSTOM: i32 = 2;

/// The most events that a subscriber may have asked for.
pub(super) const EVENTS_MAX: i32 = 100;

/// `TopicRequest` and `SchemaRequest`.
#[derive(Message)]
pub(super) struct GetRequest {
    #[prost(string, tag = "1")]
    pub(super) name: String,
}

#[derive(Message)]
pub(super) struct TopicInfo {
    #[prost(bool, tag = "4")]
    pub(super) can_subscribe: bool,
}

#[derive(Message)]
pub(super) struct SchemaInfo {
    #[prost(string, tag = "1")]
    pub(super) schema_json: String,
}

#[derive(Message)]
pub(super) struct FetchRequest {
    #[prost(string, tag = "1")]
    pub(super) topic_name: String,
    #[prost(int32, tag = "2")]
    pub(super) replay_preset: i32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) replay_id: Bytes,
    #[prost(int32, tag = "4")]
    pub(super) num_requested: i32,
}

#[derive(Message)]
pub(super) struct FetchResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) events: Vec<ConsumerEvent>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) latest_replay_id: Vec<u8>,
}

#[derive(Message)]
pub(super) struct ConsumerEvent {
    #[prost(message, required, tag = "1")]
    pub(super) event: ProducerEvent,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) replay_id: Vec<u8>,
}

#[derive(Message)]
pub(super) struct ProducerEvent {
    #[prost(string, tag = "2")]
    pub(super) schema_id: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) payload: Bytes,
}
