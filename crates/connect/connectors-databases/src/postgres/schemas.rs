//! The schemas that only PostgreSQL's events have.

use std::sync::{Arc, LazyLock};

use ottla_connect_data::{Field, Kind, Schema};
use ottla_debezium::BinaryMode;
use ottla_debezium::schemas::{BLOCK, optional, required, shared, source};

/// Where a change comes from.
pub(super) static SOURCE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    source(
        "io.debezium.connector.postgresql.Source",
        [
            ("schema", required(Kind::String)),
            ("table", required(Kind::String)),
            ("txId", optional(Kind::Int64)),
            ("lsn", optional(Kind::Int64)),
            ("xmin", optional(Kind::Int64)),
            ("origin", optional(Kind::String)),
            ("origin_lsn", optional(Kind::Int64)),
        ],
    )
});

pub(super) static MESSAGE_KEY: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    shared("io.debezium.connector.postgresql.MessageKey", [("prefix", optional(Kind::String))])
});

/// The schemas of what `pg_logical_emit_message` wrote: the event's, and that of the message within it.
pub(super) struct MessageSchemas {
    pub(super) event: Arc<Schema>,
    pub(super) message: Arc<Schema>,
}

/// With bytes as they are.
static BYTES: LazyLock<MessageSchemas> = LazyLock::new(|| MessageSchemas::of(Kind::Bytes));

/// With bytes as text, in base64 or hexadecimal.
static TEXT: LazyLock<MessageSchemas> = LazyLock::new(|| MessageSchemas::of(Kind::String));

impl MessageSchemas {
    fn of(content: Kind) -> Self {
        let fields = [("prefix", optional(Kind::String)), ("content", optional(content))];
        let message = shared("io.debezium.connector.postgresql.Message", fields);
        let event = Schema::of_fields([
            Field::new("op", required(Kind::String)),
            Field::new("ts_ms", optional(Kind::Int64)),
            Field::new("source", Arc::clone(&SOURCE)),
            Field::new("transaction", Arc::clone(&BLOCK)),
            Field::new("message", Arc::clone(&message)),
        ]);
        let event = event.named("io.debezium.connector.postgresql.MessageValue").versioned(1).shared();
        Self { event, message }
    }

    pub(super) fn for_mode(mode: BinaryMode) -> &'static Self {
        if mode == BinaryMode::Bytes { &BYTES } else { &TEXT }
    }
}
