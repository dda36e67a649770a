//! The catalogue: streams, tables, types, models and queries by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_service::Caller;

use super::{RowTime, Rules};
use crate::expressions::Scope;
use crate::formats::{Column, Columns, Layout};
use crate::models::Definition;
use crate::parser::ast::{Name, SourceKind};
use crate::parser::{Result, StatementError};
use crate::predictions::Predictor;
use crate::types::SqlType;

/// How the keys in a source's topic contain a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyWindow {
    /// The start of the window follows the key. The end is derived from the size.
    Time { size: i64 },
    /// End and start of the window follow the key.
    Session,
}

/// A stream or table over a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub name: String,
    pub kind: SourceKind,
    pub topic: String,
    pub key: Layout,
    /// The columns of the record's value, without `headers`.
    pub value: Layout,
    /// Columns for headers: for the last header with a name, or for all headers.
    pub headers: Vec<(Column, Option<String>)>,
    pub window: Option<KeyWindow>,
    /// The column with the time of a row, if it is not that of the record.
    pub row_time: Option<RowTime>,
    /// For how long a table keeps the versions of its rows, in milliseconds.
    pub history: Option<i64>,
    /// `REPEATED_ROWS`: whether queries count the rows of a [repeated snapshot](crate::snapshots) as new ones.
    pub(crate) counts_repeated_rows: bool,
    /// `SOURCE`: read-only.
    pub is_source: bool,
    /// Whether `CREATE … AS SELECT` has created it.
    pub(crate) is_result: bool,
    pub statement: String,
}

impl Source {
    /// Whether its value columns were guessed.
    pub const fn is_guessed(&self) -> bool {
        !self.is_result && self.value.spelling.is_some()
    }

    /// Its columns for the expressions of a query.
    pub(crate) fn scope(&self, alias: &str) -> Scope {
        let mut scope = Scope::of(alias, &self.key.columns, &self.value_columns(), self.window.is_some());
        if let Some(spelling) = &self.value.spelling {
            for column in &mut scope.columns {
                column.spelling = spelling.field(&column.name).clone();
            }
        }
        scope
    }

    /// The value columns for queries, including headers.
    pub(crate) fn value_columns(&self) -> Vec<Column> {
        let headers = self.headers.iter().map(|(column, _)| column);
        self.value.columns.iter().chain(headers).cloned().collect()
    }

    /// Whether keys or values are read with a schema besides the columns.
    pub const fn has_schemas(&self) -> bool {
        self.key.format.schema_type().is_some() || self.value.format.schema_type().is_some()
    }

    /// `` `A` STRING KEY, `B` BIGINT ``
    pub fn columns_text(&self) -> String {
        Columns { key: &self.key.columns, value: &self.value_columns() }.to_string()
    }
}

/// Who has created a stream, table or query, and from what. It stays the same when a statement replaces that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub owner: Caller,
    /// The topics that the query reads; none for a statement without a query.
    pub inputs: Vec<String>,
}

/// A query that runs until it is terminated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PersistentQuery {
    pub id: String,
    pub statement: String,
    /// The names of the sources that it reads.
    pub reads: Vec<String>,
    /// The name of the source to which it writes.
    pub sink: String,
    pub sink_topic: String,
    /// Whether the same statement created the sink.
    pub creates_sink: bool,
    pub is_paused: bool,
    pub rules: Rules,
    pub origin: Origin,
}

impl PersistentQuery {
    /// Whether it keeps a materialized view up to date. Its sink is then no stream or table.
    pub fn is_view(&self) -> bool {
        self.id.starts_with(ottla_sql_state::views::QUERY_PREFIX)
    }
}

/// Everything that a statement can refer to by name.
#[derive(Debug, Clone, Default)]
pub struct Catalogue {
    pub sources: BTreeMap<String, Arc<Source>>,
    /// The origin of each of `sources`.
    pub origins: BTreeMap<String, Origin>,
    /// The columns with embeddings, by the name of their source.
    pub vector_columns: BTreeMap<String, Vec<super::VectorColumn>>,
    pub types: BTreeMap<String, SqlType>,
    pub models: BTreeMap<String, Arc<Definition>>,
    /// Models in ONNX files. None has the name of one of `models`.
    pub predictors: BTreeMap<String, Arc<Predictor>>,
    pub queries: BTreeMap<String, PersistentQuery>,
}

impl Catalogue {
    /// The stream or table of this name.
    pub fn source(&self, name: &Name) -> Result<&Arc<Source>> {
        self.sources.get(&name.text).ok_or_else(|| {
            let similar = self.similar_source(name);
            let hint = similar.map_or_else(String::new, |other| format!("; did you mean `{}`?", other.name));
            StatementError::new(name.at, format!("{} does not exist{hint}", name.text))
        })
    }

    /// The model that a text in a function names. Names in statements are in upper case unless quoted.
    pub fn model(&self, name: &str) -> Option<&Arc<Definition>> {
        self.models.get(name).or_else(|| self.models.get(&name.to_uppercase()))
    }

    /// Whether a model of any kind has this name.
    pub fn has_model(&self, name: &str) -> bool {
        self.models.contains_key(name) || self.predictors.contains_key(name)
    }

    /// Adds a stream or table, or replaces the one with its name.
    pub fn add_source(&mut self, source: Arc<Source>, origin: Origin) {
        self.origins.entry(source.name.clone()).or_insert(origin);
        self.sources.insert(source.name.clone(), source);
    }

    /// The first stream or table whose name differs at most by case.
    pub fn similar_source(&self, name: &Name) -> Option<&Arc<Source>> {
        self.sources.values().find(|other| other.name.eq_ignore_ascii_case(&name.text))
    }

    /// Replaces names from `CREATE TYPE` by their types.
    pub fn resolved(&self, sql_type: &SqlType, at: usize) -> Result<SqlType> {
        Ok(match sql_type {
            SqlType::Named(name) => match self.types.get(name) {
                Some(known) => known.clone(),
                None => return Err(StatementError::new(at, format!("the type {name} is unknown"))),
            },
            SqlType::Array(item) => SqlType::Array(Box::new(self.resolved(item, at)?)),
            SqlType::Map(key, value) => {
                SqlType::Map(Box::new(self.resolved(key, at)?), Box::new(self.resolved(value, at)?))
            }
            SqlType::Struct(fields) => {
                let field = |(name, field): &(String, SqlType)| Ok((name.clone(), self.resolved(field, at)?));
                SqlType::Struct(fields.iter().map(field).collect::<Result<_>>()?)
            }
            other => other.clone(),
        })
    }

    /// The query that was created together with a stream or table.
    pub fn maker(&self, name: &str) -> Option<&PersistentQuery> {
        self.queries.values().find(|query| query.creates_sink && query.sink == name)
    }

    /// Whether a query fills the store of a `SOURCE TABLE`. It runs as long as the table exists.
    pub fn is_of_source_table(&self, query: &PersistentQuery) -> bool {
        !query.is_view() && self.sources.get(&query.sink).is_some_and(|source| source.is_source)
    }

    /// The queries that `TERMINATE`, `PAUSE` and `RESUME` mean by `ALL`.
    pub fn all_queries(&self) -> impl Iterator<Item = &PersistentQuery> {
        self.queries.values().filter(|query| !self.is_of_source_table(query))
    }

    /// The queries that read a source, and those that write to it.
    pub fn users(&self, name: &str) -> (Vec<&PersistentQuery>, Vec<&PersistentQuery>) {
        let readers = self.queries.values().filter(|query| query.reads.iter().any(|read| read == name));
        (
            readers.collect(),
            self.queries.values().filter(|query| query.sink == name && !query.is_view()).collect(),
        )
    }
}
