//! Plans `CREATE` and `INSERT INTO … SELECT`: new sources, and the topics to which queries write.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::records::headers_type;
use super::select::{Planned, Purpose, plan};
use super::with::With;
use super::{Catalogue, RowTime, Rules, Settings, Source};
use crate::expressions::{fitted, is_pseudo_column};
use crate::formats::{Column, DEBEZIUM_IS_READ_ONLY, Format, Layout, SchemaOptions};
use crate::parser::ast::{
    ColumnDefinition, ColumnRole, CreateAs, CreateSource, Emit, Name, Properties, Query, SelectItem,
    SourceKind,
};
use crate::parser::{Result, StatementError};
use crate::types::SqlType;

/// Where a persistent query writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sink {
    pub source: Source,
    /// The properties of the statement, for a topic that must be created.
    pub with: With,
}

/// The source that a `CREATE … WITH` declares.
pub fn create_source(
    catalogue: &Catalogue,
    create: &CreateSource,
    statement: &str,
) -> Result<(Source, With)> {
    let with = With::new(&create.properties)?;
    let error = |message: String| Err(StatementError::new(create.name.at, message));
    let Some(topic) = with.topic.clone() else {
        return error("the property KAFKA_TOPIC is missing: WITH (KAFKA_TOPIC='…')".to_owned());
    };
    let Some(value_format) = with.value_format else {
        return error("the property VALUE_FORMAT is missing: WITH (VALUE_FORMAT='JSON')".to_owned());
    };
    let DeclaredColumns { key, value, headers } = declared_columns(catalogue, create)?;
    if create.columns.is_empty() {
        let message = "the statement declares no columns; they can be omitted only for JSON and DEBEZIUM, which \
            infer them, and for AVRO, PROTOBUF and JSON_SR, which read them from the schema registry";
        return error(message.to_owned());
    }
    if create.kind == SourceKind::Table && key.is_empty() {
        return error(format!("table {} has no PRIMARY KEY column", create.name.text));
    }
    let key_format = with.source_key_format();
    let row_time = RowTime::new(&with, &key, &value)?;
    let source = Source {
        name: create.name.text.clone(),
        kind: create.kind,
        topic,
        value: with.value_layout(value_format, value)?,
        key: with.key_layout(key_format, key)?,
        headers,
        window: with.window,
        row_time,
        history: with.history_of(create.kind, with.window)?,
        counts_repeated_rows: with.counts_repeated_rows,
        is_source: create.is_source,
        is_result: false,
        statement: statement.to_owned(),
    };
    Ok((source, with))
}

/// The columns of a `CREATE` by the part of the record that holds them.
#[derive(Default)]
struct DeclaredColumns {
    key: Vec<Column>,
    value: Vec<Column>,
    /// With the name of the header, or without one for all headers.
    headers: Vec<(Column, Option<String>)>,
}

fn declared_columns(catalogue: &Catalogue, create: &CreateSource) -> Result<DeclaredColumns> {
    let mut columns = DeclaredColumns::default();
    let mut names = BTreeSet::new();
    for ColumnDefinition { name, sql_type, role } in &create.columns {
        let error = |message: String| Err(StatementError::new(name.at, message));
        if !names.insert(&name.text) {
            return error(format!("there are two columns named {}", name.text));
        }
        if is_pseudo_column(&name.text) {
            return error(format!("{} is a system column of every source; choose another name", name.text));
        }
        let column = Column::new(&name.text, catalogue.resolved(sql_type, name.at)?);
        match (role, create.kind) {
            (ColumnRole::Value, _) => columns.value.push(column),
            (ColumnRole::Key, SourceKind::Stream) | (ColumnRole::PrimaryKey, SourceKind::Table) => {
                columns.key.push(column)
            }
            (ColumnRole::Key, SourceKind::Table) => {
                return error(format!("{}: the key of a table is declared with PRIMARY KEY", name.text));
            }
            (ColumnRole::PrimaryKey, SourceKind::Stream) => {
                return error(format!("{}: the key of a stream is declared with KEY", name.text));
            }
            (ColumnRole::Header(header), _) => {
                let (keyword, expected) = match header {
                    Some(_) => ("HEADER", SqlType::Bytes),
                    None => ("HEADERS", headers_type()),
                };
                if column.sql_type != expected {
                    return error(format!(
                        "{}: the type of a {keyword} column must be {expected}",
                        name.text
                    ));
                }
                columns.headers.push((column, header.clone()));
            }
        }
    }
    Ok(columns)
}

/// The query of a `CREATE … AS SELECT`, and the source that it creates.
pub fn plan_create_as(
    catalogue: &Catalogue,
    create: &CreateAs,
    statement: &str,
    settings: &Settings,
) -> Result<(Planned, Sink)> {
    let mut with = With::new(&create.properties)?;
    refuse_debezium([with.key_format, with.value_format], with.at)?;
    let purpose = Purpose::Topic {
        name: &create.name.text,
        key_format: with.key_format,
        is_view: create.kind.is_none(),
        has_history: with.history.is_some(),
        settings,
    };
    let planned = persistent(catalogue, &create.query, purpose)?;
    if create.kind.is_some_and(|kind| kind != planned.kind) {
        let message = match planned.kind {
            SourceKind::Table => "the result is a TABLE, since it has one row for each key: use CREATE TABLE",
            SourceKind::Stream if create.query.emit == Emit::Once => {
                "the result is a STREAM, since EMIT ONCE never changes a row: use CREATE STREAM"
            }
            SourceKind::Stream => "the result is a STREAM, since nothing is grouped: use CREATE STREAM",
        };
        return Err(StatementError::new(create.name.at, message));
    }
    let prefix = settings.topic_prefix.as_deref().unwrap_or_default();
    let topic = with.topic.clone().unwrap_or_else(|| format!("{prefix}{}", create.name.text));
    let value_format = with.value_format.unwrap_or_else(|| planned.from.value.format.written());
    if settings.unwraps(value_format, planned.value.len()) {
        with.wrap_single_value.get_or_insert(false);
    }
    if settings.rules >= Rules::Second {
        inherit_message_name(&mut with.key_schema, planned.key.format, &planned.from.key);
        inherit_message_name(&mut with.value_schema, value_format, &planned.from.value);
    }
    let spelling = planned.spelling.of_result().filter(|_| settings.rules >= Rules::Third).map(Arc::new);
    let source = Source {
        name: create.name.text.clone(),
        kind: planned.kind,
        topic,
        key: with.key_layout(planned.key.format, planned.key.columns.clone())?,
        value: Layout { spelling, ..with.value_layout(value_format, planned.value.clone())? },
        headers: Vec::new(),
        window: planned.window,
        row_time: RowTime::new(&with, &planned.key.columns, &planned.value)?,
        history: with.history_of(planned.kind, planned.window)?,
        counts_repeated_rows: with.counts_repeated_rows,
        is_source: false,
        is_result: true,
        statement: statement.to_owned(),
    };
    Ok((planned, Sink { source, with }))
}

/// As in ksqlDB, the Protobuf message of a result has the name that the statement of its source has set.
fn inherit_message_name(options: &mut SchemaOptions, format: Format, source: &Layout) {
    if [format, source.format] == [Format::Protobuf; 2] && options.id.is_none() && options.name.is_none() {
        options.name.clone_from(&source.options.name);
    }
}

/// The query of an `INSERT INTO … SELECT`, and where it writes.
pub fn plan_insert(
    catalogue: &Catalogue,
    target: &Name,
    properties: &Properties,
    query: &Query,
    settings: &Settings,
) -> Result<(Planned, Sink)> {
    let sink: Arc<Source> = Arc::clone(catalogue.source(target)?);
    let error = |at, message: String| Err(StatementError::new(at, message));
    if let Some((name, _)) = properties.iter().find(|(name, _)| name.text != "QUERY_ID") {
        return error(name.at, format!("{} is not a property of INSERT INTO", name.text));
    }
    if sink.kind == SourceKind::Table {
        return error(target.at, format!("INSERT INTO needs a stream, and {} is a table", target.text));
    }
    if sink.is_source {
        return error(target.at, format!("{} was declared as SOURCE, which is read-only", target.text));
    }
    refuse_debezium([Some(sink.key.format), Some(sink.value.format)], target.at)?;
    let purpose = Purpose::Topic {
        name: &sink.name,
        key_format: Some(sink.key.format),
        is_view: false,
        has_history: false,
        settings,
    };
    let planned = persistent(catalogue, &fitted_to(&sink, query), purpose)?;
    let types = |columns: &[Column]| columns.iter().map(|column| column.sql_type.clone()).collect::<Vec<_>>();
    let fits = |(own, wanted): (&Column, &Column)| {
        own == wanted
            || own.name == wanted.name
                && sink.value.format != Format::Kafka
                && is_written_alike(&own.sql_type, &wanted.sql_type)
    };
    if planned.kind == SourceKind::Table
        || types(&planned.key.columns) != types(&sink.key.columns)
        || planned.value.len() != sink.value.columns.len()
        || !planned.value.iter().zip(&sink.value.columns).all(fits)
    {
        let message = format!(
            "the columns of the result do not match {}: they are {}, and must be {}",
            target.text,
            crate::formats::Columns { key: &planned.key.columns, value: &planned.value },
            sink.columns_text()
        );
        return error(target.at, message);
    }
    Ok((planned, Sink { source: (*sink).clone(), with: With::default() }))
}

/// The query with its literals cast to the types of the sink's columns (see [`fitted`]).
fn fitted_to(sink: &Source, query: &Query) -> Query {
    let typed = |item: &SelectItem| match item {
        SelectItem::One { expression, alias: Some(name) } => {
            let column = sink.value.columns.iter().find(|column| column.name == *name);
            let to = column.map(|column| fitted(expression, &column.sql_type));
            SelectItem::One {
                expression: to.unwrap_or_else(|| expression.clone()),
                alias: Some(name.clone()),
            }
        }
        other => other.clone(),
    };
    Query { select: query.select.iter().map(typed).collect(), ..query.clone() }
}

fn refuse_debezium(written: [Option<Format>; 2], at: usize) -> Result<()> {
    if written.contains(&Some(Format::Debezium)) {
        return Err(StatementError::new(at, DEBEZIUM_IS_READ_ONLY));
    }
    Ok(())
}

/// Plans a query that runs until it is terminated.
fn persistent(catalogue: &Catalogue, query: &Query, purpose: Purpose<'_>) -> Result<Planned> {
    if query.limit.is_some() {
        return Err(StatementError::new(query.at, "LIMIT cannot be used in a persistent query"));
    }
    let planned = plan(catalogue, query, purpose)?;
    let inputs = &planned.plan.inputs;
    for (index, input) in inputs.iter().enumerate() {
        let shared = inputs[..index].iter().find(|other| other.source.topic == input.source.topic);
        let Some(other) = shared.map(|other| &other.source) else { continue };
        // The records of a topic are read only once, from one offset on and in one format.
        let how = |source: &Source| (source.kind, source.key.format, source.value.format);
        if how(other) != how(&input.source) {
            let message = format!(
                "{} and {} have the same topic, {}, but not the same type and formats: declare both as streams or both as tables, with the same formats",
                other.name, input.source.name, other.topic
            );
            return Err(StatementError::new(query.at, message));
        }
    }
    Ok(planned)
}

/// Whether the types differ only where one has a guessed number. All formats but `KAFKA` write a number by its digits.
fn is_written_alike(own: &SqlType, wanted: &SqlType) -> bool {
    match (own, wanted) {
        (SqlType::Numeric, SqlType::Bigint | SqlType::Double) => true,
        (_, SqlType::Numeric) => own.is_number(),
        (SqlType::Array(own), SqlType::Array(wanted)) => is_written_alike(own, wanted),
        (SqlType::Struct(own), SqlType::Struct(wanted)) => {
            own.len() == wanted.len()
                && own
                    .iter()
                    .zip(wanted)
                    .all(|(own, wanted)| own.0 == wanted.0 && is_written_alike(&own.1, &wanted.1))
        }
        _ => own == wanted,
    }
}
