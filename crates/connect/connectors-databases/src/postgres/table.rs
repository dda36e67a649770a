//! A table: its schemas, and its rows as values.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{Kind as Type, Scalar, Schema, SchemaAndValue, Value};
use ottla_debezium::{Change, ColumnSchema, TableSchema, packed_row};

use super::pgoutput::{Datum, Identity, Relation, RelationColumn, Tuple};
use super::schemas;
use super::settings::Settings;
use super::types::{Oid, Types};
use super::value::ValueError;
use super::value::default_value::default_value;
use super::value::kind::Kind;
use super::value::modes::Modes;

/// What the log does not say of a table, read from the catalogue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableFacts {
    /// Its columns.
    pub columns: Vec<ColumnFacts>,
    /// The columns of its primary key or else of a unique index, in their order.
    pub key: Vec<ByteString>,
    /// Why that key may be the same for two rows.
    pub key_flaw: Option<KeyFlaw>,
    /// The columns of its primary key, if that can be its replica identity.
    pub primary_key: Vec<ByteString>,
    /// The columns of the index of `REPLICA IDENTITY USING INDEX`.
    pub identity_index: Vec<ByteString>,
    /// The columns that tell each row from all others, also where the log says which row was deleted.
    pub row_key: Vec<ByteString>,
}

/// Why two rows may have the same key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFlaw {
    /// Within a statement or transaction.
    Deferrable,
    /// The index leaves rows out, or allows null.
    NotUnique,
}

/// What the log does not say of a column.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ColumnFacts {
    /// Its name.
    pub name: ByteString,
    /// Whether it may be null.
    pub is_nullable: bool,
    /// The expression of its default.
    pub default: Option<ByteString>,
    /// Its number, which no other column of the table ever has.
    pub number: i16,
    /// Its type.
    pub type_id: Oid,
    /// What the type has in parentheses; -1 if there is nothing.
    pub type_modifier: i32,
    /// Whether it is computed from other columns.
    pub is_generated: bool,
    /// For a generated column that the connector computes: the columns that its expression reads.
    pub inputs: Option<Vec<i16>>,
    /// Whether rows that are older than the column have a value in it.
    pub is_filled: bool,
    /// The transaction that has altered it last.
    pub version: u32,
    /// The labels of its enum.
    pub labels: Vec<String>,
}

/// A table whose changes become events.
#[derive(Debug)]
pub struct Table {
    /// Its schema.
    pub schema: ByteString,
    /// Its name.
    pub name: ByteString,
    /// In the order of the relation; none for columns that are left out.
    columns: Vec<Option<Column>>,
    pub(super) events: TableSchema,
    /// The value of the header `__ottla.types`, if events have it.
    pub(super) types_header: Option<SchemaAndValue>,
    /// Whether the replica identity has all columns of the records' key.
    pub(super) has_logged_key: bool,
    pub(super) has_deferrable_key: bool,
    /// The places of [`TableFacts::row_key`]; none if rows lack one of its columns.
    pub(super) row_key: Vec<usize>,
}

#[derive(Debug)]
struct Column {
    name: ByteString,
    kind: Kind,
    schema: Arc<Schema>,
    is_nullable: bool,
}

/// A value that cannot become part of an event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{table}.{column}: {problem}; or exclude the column with column.exclude.list")]
pub struct ColumnError {
    table: String,
    column: ByteString,
    problem: ValueError,
}

impl Table {
    /// The table with the columns that the log or the catalogue tells.
    pub(super) fn new(relation: &Relation, facts: &TableFacts, types: &Types, settings: &Settings) -> Self {
        let (schema, name) = (relation.schema.clone(), relation.name.clone());
        let full_name = format!("{schema}.{name}");
        let has_key_identity = matches!(relation.identity, Identity::Default | Identity::Index);
        let column = |column: &RelationColumn| {
            Column::new(column, has_key_identity && column.is_identity, facts, types, &settings.modes)
        };
        let columns: Vec<_> = relation.columns.iter().map(column).collect();
        let event_column = |column: &Column| {
            let (name, schema) = (column.name.clone(), Arc::clone(&column.schema));
            ColumnSchema::new(&full_name, name, schema, column.kind == Kind::Text(None), &settings.events)
        };
        let event_columns = columns.iter().map(|column| column.as_ref().map(event_column)).collect();
        let key = record_key(relation, facts);
        let events =
            TableSchema::new([&schema, &name], &schemas::SOURCE, event_columns, &key, &settings.events);
        let has_logged_key = events.key_places().iter().all(|place| relation.columns[*place].is_identity);
        let types_header = settings
            .has_types_header
            .then(|| SchemaAndValue::new(Schema::new(Type::String), events.row_types()));
        let has_deferrable_key = facts.key_flaw == Some(KeyFlaw::Deferrable);
        let place = |name: &ByteString| relation.columns.iter().position(|column| column.name == *name);
        let row_key = facts.row_key.iter().map(place).collect::<Option<_>>().unwrap_or_default();
        Self { schema, name, columns, events, types_header, has_logged_key, has_deferrable_key, row_key }
    }

    /// Whether events can say of this column that the log lacks its value.
    pub(super) fn has_placeholder(&self, place: usize, settings: &Settings) -> bool {
        self.columns[place].as_ref().is_none_or(|column| column.kind.unavailable(&settings.modes).is_ok())
    }

    /// The columns that are null in this row, although the catalogue forbids that by now.
    pub(super) fn unexpected_nulls<'a>(&'a self, row: &'a Tuple) -> impl Iterator<Item = &'a ByteString> {
        let nulls = self.columns.iter().zip(&row.0).filter(|(_, datum)| matches!(datum, Datum::Null));
        nulls
            .filter_map(|(column, _)| column.as_ref())
            .filter(|column| !column.is_nullable)
            .map(|column| &column.name)
    }

    /// Names of the relation's columns that no event has.
    pub(super) fn left_out<'a>(&'a self, relation: &'a Relation) -> impl Iterator<Item = &'a str> {
        let pairs = relation.columns.iter().zip(&self.columns);
        pairs.filter(|(_, column)| column.is_none()).map(|(column, _)| &*column.name)
    }

    /// The values of a row, and behind them the text of its header `__ottla.original` if it needs one. `old` has the values that an
    /// update did not touch.
    pub(super) fn values(
        &self,
        tuple: &Tuple,
        old: Option<&Tuple>,
        settings: &Settings,
    ) -> Result<Vec<Value>, ColumnError> {
        let mut originals = String::new();
        let mut value = |(place, column): (usize, &Option<Column>)| {
            let Some(column) = column.as_ref().filter(|_| self.events.has_column(place)) else {
                return Ok(Value::Null);
            };
            let datum = match tuple.0.get(place) {
                Some(Datum::Unchanged) => match old.and_then(|old| old.0.get(place)) {
                    Some(Datum::Text(text)) => &Datum::Text(text.clone()),
                    _ => &Datum::Unchanged,
                },
                Some(datum) => datum,
                None => &Datum::Null,
            };

            if settings.events.has_originals
                && let Datum::Text(text) = datum
                && let Some(original) = column.kind.original(text, &settings.modes)
                && let Some(field) = self.events.original_place(place)
                && let Some(value) = column.stand_in(text, settings)
            {
                original.add_to(&mut originals, field);
                let name = format!("{}.{}.{}", self.schema, self.name, column.name);
                settings.events.report_original(&name, &settings.warnings);
                return Ok(value);
            }
            self.value(column, datum, settings)
        };

        let mut values = Vec::with_capacity(self.columns.len());
        for column in self.columns.iter().enumerate() {
            values.push(value(column)?);
        }
        values.extend((!originals.is_empty()).then(|| originals.into()));
        Ok(values)
    }

    /// The event of a row, which has no [`Value`] for its cells. None if the row needs [`values`](Self::values).
    pub(super) fn packed<'a>(
        &self,
        cells: impl Iterator<Item = Option<&'a str>>,
        settings: &Settings,
    ) -> Option<Change> {
        let mut packer = self.events.packer()?;
        for (column, cell) in self.columns.iter().zip(cells) {
            let column = column.as_ref()?;
            match cell {
                None => packer.push(Scalar::Null)?,
                Some(text) => column.kind.pack(text, &column.schema, &settings.modes, &mut packer)?,
            }
        }
        packed_row(&self.events, packer)
    }

    /// The value that events have for this text of a column; none if they lack the column.
    pub(super) fn text_value(&self, place: usize, text: &str, settings: &Settings) -> Option<Value> {
        let column = self.columns.get(place)?.as_ref()?;
        column.kind.value(&text.into(), &column.schema, &settings.modes).ok()
    }

    fn value(&self, column: &Column, datum: &Datum, settings: &Settings) -> Result<Value, ColumnError> {
        let modes = &settings.modes;
        let value = match datum {
            Datum::Null => return Ok(column.absent(settings)),
            Datum::Unchanged => column.kind.unavailable(modes),
            Datum::Text(text) => {
                if let Some(loss) = column.kind.loss(text, modes) {
                    self.warn("form", column, loss, settings);
                }
                column.kind.value(text, &column.schema, modes)
            }
        };
        value.or_else(|problem| {
            let table = format!("{}.{}", self.schema, self.name);
            let error = ColumnError { table, column: column.name.clone(), problem };
            // No remedy brings back a value that the log lacks, so the task would fail here for ever.
            settings.events.after_failure(error, column.is_nullable || problem == ValueError::Unavailable)?;
            let substitute = if column.is_nullable { "null" } else { "the default or zero" };
            self.warn(
                "value",
                column,
                &format!("an event contains {substitute} instead of a value: {problem}"),
                settings,
            );
            Ok(column.absent(settings))
        })
    }

    fn warn(&self, kind: &str, column: &Column, text: &str, settings: &Settings) {
        let name = format!("{}.{}.{}", self.schema, self.name, column.name);
        settings.warnings.incident(format!("{kind}:{name}"), format!("{name}: {text}"));
    }
}

/// The columns of the records' key, unless the user chooses others. The catalogue has the key of today, while the relation has the
/// replica identity as of its rows, and a deleted row has no other columns.
pub(super) fn record_key(relation: &Relation, facts: &TableFacts) -> Vec<ByteString> {
    let identity = relation.columns.iter().filter(|column| column.is_identity);
    let identity: Vec<_> = identity.map(|column| column.name.clone()).collect();
    let is_covered = !facts.key.is_empty() && facts.key.iter().all(|name| identity.contains(name));
    let is_key = match relation.identity {
        _ if identity.is_empty() => true,
        Identity::Default => is_covered && identity.len() == facts.key.len(),
        Identity::Index => is_covered,
        Identity::Full | Identity::Nothing => true,
    };
    if is_key { facts.key.clone() } else { identity }
}

impl Column {
    fn new(
        column: &RelationColumn,
        is_key: bool,
        facts: &TableFacts,
        types: &Types,
        modes: &Modes,
    ) -> Option<Self> {
        let kind = Kind::of(column.type_id, column.type_modifier, types, modes)?;
        let facts = facts.columns.iter().find(|known| known.name == column.name);
        let is_nullable = !is_key && facts.is_none_or(|facts| facts.is_nullable);
        let plain = kind.schema(modes).shared();
        // Debezium does not read the defaults of domains.
        let is_domain = types.is_domain(column.type_id);
        let default = facts.filter(|_| !is_domain).and_then(|facts| facts.default.as_deref());
        let default = default.and_then(|text| default_value(text, column.type_id, &kind, &plain, modes));
        let schema = Arc::unwrap_or_clone(plain).with_default(default.unwrap_or_default());
        let schema = if is_nullable { schema.optional() } else { schema }.shared();
        Some(Self { name: column.name.clone(), kind, schema, is_nullable })
    }

    /// The value of an event whose header describes the text; none if an element of an array has no value either.
    fn stand_in(&self, text: &ByteString, settings: &Settings) -> Option<Value> {
        match self.kind {
            Kind::Decimal { .. } | Kind::VariableDecimal => Some(self.absent(settings)),
            _ => self.kind.value(text, &self.schema, &settings.modes).ok(),
        }
    }

    /// What stands where the log has no value: in columns that cannot be null, their default, or the zero of their type.
    fn absent(&self, settings: &Settings) -> Value {
        if self.is_nullable {
            return Value::Null;
        }
        let default = self.schema.default_value().cloned();
        default.unwrap_or_else(|| self.kind.zero(&self.schema, &settings.modes))
    }
}
