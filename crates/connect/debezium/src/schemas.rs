//! The schemas that all events share. Their names, versions and order of fields are Debezium's.

use std::sync::{Arc, LazyLock};

use ottla_connect_data::{Field, Kind, Schema};

pub const fn required(kind: Kind) -> Schema {
    Schema::new(kind)
}

pub fn optional(kind: Kind) -> Schema {
    Schema::new(kind).optional()
}

pub fn fields<const N: usize>(fields: [(&'static str, Schema); N]) -> Schema {
    Schema::of_fields(fields.map(|(name, schema)| Field::new(name, schema)))
}

pub fn shared<const N: usize>(name: &'static str, all: [(&'static str, Schema); N]) -> Arc<Schema> {
    fields(all).named(name).versioned(1).shared()
}

/// The schema of `source`: what all databases have there, and then the fields of this one.
pub fn source<const N: usize>(name: &'static str, more: [(&'static str, Schema); N]) -> Arc<Schema> {
    let snapshot = optional(Kind::String)
        .named("io.debezium.data.Enum")
        .versioned(1)
        .with_parameter(
            "allowed",
            "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental",
        )
        .with_default("false");
    let common = [
        ("version", required(Kind::String)),
        ("connector", required(Kind::String)),
        ("name", required(Kind::String)),
        ("ts_ms", required(Kind::Int64)),
        ("snapshot", snapshot),
        ("db", required(Kind::String)),
        ("sequence", optional(Kind::String)),
        ("ts_us", optional(Kind::Int64)),
        ("ts_ns", optional(Kind::Int64)),
    ];
    let all = common.into_iter().chain(more).map(|(name, schema)| Field::new(name, schema));
    Schema::of_fields(all).named(name).versioned(1).shared()
}

/// The place of an event in its transaction.
pub static BLOCK: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    fields([
        ("id", required(Kind::String)),
        ("total_order", required(Kind::Int64)),
        ("data_collection_order", required(Kind::Int64)),
    ])
    .named("event.block")
    .versioned(1)
    .optional()
    .shared()
});

pub(super) static TRANSACTION_KEY: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    shared("io.debezium.connector.common.TransactionMetadataKey", [("id", required(Kind::String))])
});

/// How many events of a transaction a table has.
pub(super) static COLLECTION: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    fields([("data_collection", required(Kind::String)), ("event_count", required(Kind::Int64))])
        .named("event.collection")
        .versioned(1)
        .optional()
        .shared()
});

pub(super) static TRANSACTION: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    shared(
        "io.debezium.connector.common.TransactionMetadataValue",
        [
            ("status", required(Kind::String)),
            ("id", required(Kind::String)),
            ("event_count", optional(Kind::Int64)),
            ("data_collections", Schema::array_of(Arc::clone(&COLLECTION)).optional()),
            ("ts_ms", required(Kind::Int64)),
        ],
    )
});

pub(super) static HEARTBEAT_KEY: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    shared("io.debezium.connector.common.ServerNameKey", [("serverName", required(Kind::String))])
});

pub(super) static HEARTBEAT: LazyLock<Arc<Schema>> =
    LazyLock::new(|| shared("io.debezium.connector.common.Heartbeat", [("ts_ms", required(Kind::Int64))]));

/// The schema of a table's events, still without its name.
pub fn envelope(row: &Arc<Schema>, source: &Arc<Schema>) -> Schema {
    Schema::of_fields([
        Field::new("before", Arc::clone(row)),
        Field::new("after", Arc::clone(row)),
        Field::new("source", Arc::clone(source)),
        Field::new("transaction", Arc::clone(&BLOCK)),
        Field::new("op", required(Kind::String)),
        Field::new("ts_ms", optional(Kind::Int64)),
        Field::new("ts_us", optional(Kind::Int64)),
        Field::new("ts_ns", optional(Kind::Int64)),
    ])
    .versioned(2)
}
