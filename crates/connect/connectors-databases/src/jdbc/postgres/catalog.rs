//! The tables of PostgreSQL's catalogue.

use super::literal;
use crate::databases::postgres::Row;
use crate::jdbc::capacity::Capacity;
use crate::jdbc::dialect::Dialect;
use crate::jdbc::pgvector::Extension;
use crate::jdbc::table::{Column, Table, TableName};
use crate::jdbc::text::Form;

/// The query for the columns of a table. Types of domains are those below them.
pub(super) fn columns_query(name: &TableName) -> String {
    format!(
        "SELECT a.attname, pg_catalog.format_type(b.oid, -1), b.typname, e.typname, \
         CASE t.typtype WHEN 'd' THEN t.typtypmod ELSE a.atttypmod END, \
         (a.attnotnull OR t.typnotnull) AND NOT a.atthasdef AND a.attidentity = '' AND t.typdefault IS NULL, \
         a.attgenerated <> '', a.attidentity = 'a', NOT a.attnotnull, t.typtype = 'd', \
         pg_catalog.format_type(b.oid, CASE t.typtype WHEN 'd' THEN t.typtypmod ELSE a.atttypmod END) \
         FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid \
         JOIN pg_catalog.pg_type b ON b.oid = CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.oid END \
         LEFT JOIN pg_catalog.pg_type e ON e.oid = b.typelem AND b.typcategory = 'A' \
         WHERE a.attrelid = pg_catalog.to_regclass({}) AND a.attnum > 0 AND NOT a.attisdropped \
         ORDER BY a.attnum",
        literal(&Dialect::Postgres.table(name))
    )
}

/// The query for the unique indexes by which an upsert finds its row, with a row for each of their columns.
pub(super) fn indexes_query(name: &TableName) -> String {
    format!(
        "SELECT i.indexrelid, a.attname FROM pg_catalog.pg_index i JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid \
         AND a.attnum = ANY ((i.indkey::pg_catalog.int2[])[0:i.indnkeyatts - 1]) \
         WHERE i.indrelid = pg_catalog.to_regclass({}) AND i.indisunique AND i.indpred IS NULL AND i.indexprs IS NULL",
        literal(&Dialect::Postgres.table(name))
    )
}

/// The query for its comment, and for whether it has triggers that run before a row is written.
pub(super) fn facts_query(name: &TableName) -> String {
    format!(
        "SELECT pg_catalog.obj_description(t.oid, 'pg_class'), \
         EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = t.oid AND tgtype & 3 = 3) \
         FROM (SELECT pg_catalog.to_regclass({})::pg_catalog.oid AS oid) t",
        literal(&Dialect::Postgres.table(name))
    )
}

/// The query for the name of pgvector's type, for whether the role may use its schema, and for the names of these two.
pub(super) const PGVECTOR_QUERY: &str = "SELECT pg_catalog.format_type(t.oid, -1), \
    pg_catalog.has_schema_privilege(t.typnamespace, 'USAGE'), t.typnamespace::pg_catalog.regnamespace, \
    pg_catalog.quote_ident(current_user) FROM pg_catalog.pg_type t \
    JOIN pg_catalog.pg_extension x ON x.extnamespace = t.typnamespace WHERE x.extname = 'vector' AND t.typname = 'vector'";

/// What that query found.
pub(super) fn pgvector(rows: &[Row]) -> Extension {
    match rows.first().map(|row| [0, 1, 2, 3].map(|place| text(row, place))) {
        Some([name, "t", ..]) => Extension::Usable(name.strip_suffix("vector").unwrap_or_default().to_owned()),
        Some([_, _, schema, role]) => Extension::Unusable(format!(
            "pgvector is in the schema {schema}, on which the role has no USAGE privilege: run GRANT USAGE ON SCHEMA {schema} TO {role}"
        )),
        None => Extension::Unusable(
            "the pgvector extension is not installed: install it on the server, and run CREATE EXTENSION vector in this database".to_owned(),
        ),
    }
}

/// The table that the queries found; none if there are no columns.
pub(super) fn read(name: &TableName, columns: &[Row], indexes: &[Row], facts: &[Row]) -> Option<Table> {
    let facts = facts.first().filter(|_| !columns.is_empty())?;
    let mut table = Table::new(name.clone(), columns.iter().map(column).collect());
    table.set_unique(indexes.iter().map(|row| [0, 1].map(|place| text(row, place).to_owned())));
    (table.comment, table.has_triggers) = (text(facts, 0).to_owned(), text(facts, 1) == "t");
    Some(table)
}

fn text(row: &Row, place: usize) -> &str {
    row.get(place).and_then(|value| value.as_deref()).unwrap_or_default()
}

fn column(row: &Row) -> Column {
    let text = |place| text(row, place);
    let modifier = text(4).parse().unwrap_or(-1);
    let form = match text(3) {
        "" => form(text(2), modifier),
        element => Form::Array(Box::new(form(element, modifier))),
    };
    Column {
        name: text(0).to_owned(),
        cast: text(1).to_owned(),
        kind: text(10).to_owned(),
        capacity: Capacity::of(Dialect::Postgres, text(10)),
        form,
        // Another type would drop the checks of a domain.
        attributes: (text(9) != "t").then(String::new),
        is_nullable: text(8) == "t",
        ignores_case: false,
        is_required: text(5) == "t",
        is_generated: text(6) == "t",
        is_always_identity: text(7) == "t",
    }
}

/// What a type reads, by its name and its modifier, which has lengths and digits.
fn form(name: &str, modifier: i32) -> Form {
    let digits = if modifier < 0 { 6 } else { modifier };
    match name {
        "bool" => Form::Boolean,
        // The modifier has the precision above the scale, which has eleven bits, and is raised by four.
        "numeric" if modifier >= 4 => Form::Number(Some(((modifier - 4) & 0x7FF ^ 0x400) - 0x400)),
        "int2" | "int4" | "int8" | "oid" => Form::Number(Some(0)),
        "numeric" | "float4" | "float8" | "money" => Form::Number(None),
        "text" | "varchar" | "bpchar" | "name" | "citext" => Form::Text,
        "bytea" => Form::Bytes,
        "date" => Form::Date,
        "time" | "timetz" => Form::Time(digits),
        "timestamp" | "timestamptz" => Form::Timestamp(digits),
        "interval" => Form::Interval,
        "bit" | "varbit" => Form::Bits,
        "json" | "jsonb" => Form::Json,
        "vector" | "halfvec" | "sparsevec" => Form::Vector,
        "hstore" => Form::Hstore,
        "box" => Form::Box,
        "lseg" => Form::Segment,
        "path" => Form::Path,
        "polygon" => Form::Polygon,
        _ => Form::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catalogue_says_what_a_type_reads() {
        let row = |name: &str, element: Option<&str>, modifier: &str| -> Row {
            let texts = [Some("c"), Some("x"), Some(name), element, Some(modifier), Some("t"), Some("f")];
            texts.into_iter().map(|text| text.map(Into::into)).collect()
        };
        let form = |name, element, modifier| column(&row(name, element, modifier)).form;
        assert_eq!(form("numeric", None, "655366"), Form::Number(Some(2)));
        assert_eq!(form("numeric", None, "-1"), Form::Number(None));
        assert_eq!(form("timestamp", None, "3"), Form::Timestamp(3));
        assert_eq!(form("_int4", Some("int4"), "-1"), Form::Array(Box::new(Form::Number(Some(0)))));
        let column = column(&row("mood", None, "-1"));
        assert_eq!((column.form, column.is_required, column.is_generated), (Form::Other, true, false));
    }
}
