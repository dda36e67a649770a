//! The table of targets.

mod append;
mod avro_schema;
mod batch;
mod binlog;
mod checkpoint;
mod config;
mod connect;
mod group;
mod gzip;
mod journal;
mod json_schema;
mod lz4;
mod manifest;
mod message;
mod metadata;
mod mirror;
mod mqtt;
mod mqtt_websocket;
mod names;
mod node;
mod producer_snapshot;
mod properties;
mod protobuf_schema;
mod recovery;
mod request;
mod sasl;
mod snappy;
mod text;
mod txn;
mod webhook;
mod zstd;

use crate::Target;

/// All targets, by name.
pub const TARGETS: &[Target] = &[
    append::TARGET,
    avro_schema::TARGET,
    batch::TARGET,
    binlog::TARGET,
    checkpoint::TARGET,
    journal::TARGET,
    config::TARGET,
    connect::TARGET,
    group::TARGET,
    gzip::TARGET,
    json_schema::TARGET,
    lz4::TARGET,
    manifest::TARGET,
    message::TARGET,
    metadata::TARGET,
    mirror::TARGET,
    mqtt::TARGET,
    mqtt_websocket::TARGET,
    names::TARGET,
    node::TARGET,
    producer_snapshot::TARGET,
    properties::TARGET,
    protobuf_schema::TARGET,
    recovery::TARGET,
    request::TARGET,
    sasl::TARGET,
    snappy::TARGET,
    text::TARGET,
    txn::TARGET,
    webhook::TARGET,
    zstd::TARGET,
];
