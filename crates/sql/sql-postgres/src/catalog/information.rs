//! `information_schema`, with PostgreSQL's names of types. DataFusion's own has Arrow's.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::{MemTable, MemorySchemaProvider, SchemaProvider, TableProvider};

use crate::cells::{convert, postgres_type};
use crate::error::Result;

const COLUMNS: &str = "table_catalog table_schema table_name column_name ordinal_position data_type udt_name numeric_precision \
    numeric_scale is_nullable udt_schema is_identity is_generated is_updatable column_default character_maximum_length datetime_precision";

/// Views that tools join, and that have no rows here.
const EMPTY: [(&str, &str); 6] = [
    ("views", "table_catalog table_schema table_name view_definition"),
    (
        "table_constraints",
        "constraint_catalog constraint_schema constraint_name table_catalog table_schema table_name constraint_type",
    ),
    (
        "key_column_usage",
        "constraint_catalog constraint_schema constraint_name table_catalog table_schema table_name column_name ordinal_position",
    ),
    (
        "constraint_column_usage",
        "constraint_catalog constraint_schema constraint_name table_catalog table_schema table_name column_name",
    ),
    (
        "referential_constraints",
        "constraint_catalog constraint_schema constraint_name unique_constraint_catalog unique_constraint_schema unique_constraint_name",
    ),
    ("routines", "routine_catalog routine_schema routine_name routine_type"),
];

pub(super) fn schema(
    database: &str,
    tables: &BTreeMap<String, SchemaRef>,
) -> Result<Arc<dyn SchemaProvider>> {
    let row = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let mut columns = Vec::new();
    for (table, schema) in tables {
        for (index, field) in schema.fields().iter().enumerate() {
            let [precision, scale] = match field.data_type() {
                DataType::Decimal128(precision, scale) => [precision.to_string(), scale.to_string()],
                _ => Default::default(),
            };
            let (position, short) = ((index + 1).to_string(), postgres_type(field.data_type()));
            let start = [
                database,
                "public",
                table,
                field.name(),
                &position,
                long_name(short.name()),
                short.name(),
                &precision,
                &scale,
            ];
            columns.push([row(&start), row(&["YES", "pg_catalog", "NO", "NEVER", "NO"])].concat());
        }
    }
    let schema = MemorySchemaProvider::new();
    let filled = [
        ("columns", COLUMNS, columns),
        (
            "tables",
            "table_catalog table_schema table_name table_type",
            tables.keys().map(|name| row(&[database, "public", name, "BASE TABLE"])).collect(),
        ),
        ("schemata", "catalog_name schema_name schema_owner", vec![row(&[database, "public"])]),
    ];
    for (name, columns, rows) in
        filled.into_iter().chain(EMPTY.map(|(name, columns)| (name, columns, Vec::new())))
    {
        schema.register_table(name.to_owned(), table(columns, &rows)?)?;
    }
    Ok(Arc::new(schema))
}

/// `columns` has the names, separated by spaces.
pub(super) fn table(columns: &str, rows: &[Vec<String>]) -> Result<Arc<dyn TableProvider>> {
    let arrays = columns
        .split_whitespace()
        .enumerate()
        .map(|(index, name)| Ok((name, column(name, index, rows)?, true)));
    let batch = RecordBatch::try_from_iter_with_nullable(arrays.collect::<Result<Vec<_>>>()?)?;
    Ok(Arc::new(MemTable::try_new(batch.schema(), vec![vec![batch]])?))
}

/// Empty and missing texts are null.
fn column(name: &str, index: usize, rows: &[Vec<String>]) -> Result<ArrayRef> {
    let texts: StringArray = rows.iter().map(|row| row.get(index).filter(|text| !text.is_empty())).collect();
    let is_number = ["position", "precision", "scale", "length"].iter().any(|end| name.ends_with(end));
    Ok(convert(&texts, if is_number { &DataType::Int32 } else { &DataType::Utf8 })?)
}

fn long_name(short: &str) -> &str {
    match short {
        "bool" => "boolean",
        "int4" => "integer",
        "int8" => "bigint",
        "float8" => "double precision",
        "time" => "time without time zone",
        "timestamp" => "timestamp without time zone",
        "timestamptz" => "timestamp with time zone",
        other => other,
    }
}
