//! The schemas that only events of MySQL and MariaDB have.

use std::sync::{Arc, LazyLock};

use ottla_connect_data::{Field, Kind, Schema};
use ottla_debezium::schemas::{fields, optional, required, source};

use super::Product;

/// Where a change comes from, and the schemas of changes of the structure. The names have that of the product.
#[derive(Debug)]
pub(super) struct Schemas {
    pub(super) source: Arc<Schema>,
    pub(super) change_key: Arc<Schema>,
    pub(super) change: Arc<Schema>,
}

static MYSQL: LazyLock<Schemas> = LazyLock::new(|| {
    Schemas::new([
        "io.debezium.connector.mysql.Source",
        "io.debezium.connector.mysql.SchemaChangeKey",
        "io.debezium.connector.mysql.SchemaChangeValue",
    ])
});

static MARIADB: LazyLock<Schemas> = LazyLock::new(|| {
    Schemas::new([
        "io.debezium.connector.mariadb.Source",
        "io.debezium.connector.mariadb.SchemaChangeKey",
        "io.debezium.connector.mariadb.SchemaChangeValue",
    ])
});

impl Schemas {
    pub(super) fn of(product: Product) -> &'static Self {
        match product {
            Product::MySql => &MYSQL,
            Product::MariaDb => &MARIADB,
        }
    }

    fn new([source_name, key, value]: [&'static str; 3]) -> Self {
        let source = source(
            source_name,
            [
                ("table", optional(Kind::String)),
                ("server_id", required(Kind::Int64)),
                ("gtid", optional(Kind::String)),
                ("file", required(Kind::String)),
                ("pos", required(Kind::Int64)),
                ("row", required(Kind::Int32)),
                ("thread", optional(Kind::Int64)),
                ("query", optional(Kind::String)),
            ],
        );
        let change = Schema::of_fields([
            Field::new("source", Arc::clone(&source)),
            Field::new("ts_ms", required(Kind::Int64)),
            Field::new("databaseName", optional(Kind::String)),
            Field::new("schemaName", optional(Kind::String)),
            Field::new("ddl", optional(Kind::String)),
            Field::new("tableChanges", Schema::array_of(Arc::clone(&TABLE_CHANGE))),
        ]);
        let change_key = fields([("databaseName", required(Kind::String))]).named(key).versioned(1).shared();
        Self { source, change_key, change: change.named(value).versioned(1).shared() }
    }
}

fn texts() -> Schema {
    Schema::array_of(required(Kind::String)).optional()
}

/// A column in a change of the structure.
pub(super) static COLUMN: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    fields([
        ("name", required(Kind::String)),
        ("jdbcType", required(Kind::Int32)),
        ("nativeType", optional(Kind::Int32)),
        ("typeName", required(Kind::String)),
        ("typeExpression", optional(Kind::String)),
        ("charsetName", optional(Kind::String)),
        ("length", optional(Kind::Int32)),
        ("scale", optional(Kind::Int32)),
        ("position", required(Kind::Int32)),
        ("optional", optional(Kind::Boolean)),
        ("autoIncremented", optional(Kind::Boolean)),
        ("generated", optional(Kind::Boolean)),
        ("comment", optional(Kind::String)),
        ("defaultValueExpression", optional(Kind::String)),
        ("enumValues", texts()),
    ])
    .named("io.debezium.connector.schema.Column")
    .versioned(1)
    .shared()
});

/// A table in a change of the structure.
pub(super) static TABLE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    Schema::of_fields([
        Field::new("defaultCharsetName", optional(Kind::String)),
        Field::new("primaryKeyColumnNames", texts()),
        Field::new("columns", Schema::array_of(Arc::clone(&COLUMN))),
        Field::new("comment", optional(Kind::String)),
    ])
    .named("io.debezium.connector.schema.Table")
    .versioned(1)
    .optional()
    .shared()
});

/// What happened to a table.
pub(super) static TABLE_CHANGE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    Schema::of_fields([
        Field::new("type", required(Kind::String)),
        Field::new("id", required(Kind::String)),
        Field::new("table", Arc::clone(&TABLE)),
    ])
    .named("io.debezium.connector.schema.Change")
    .versioned(1)
    .shared()
});
