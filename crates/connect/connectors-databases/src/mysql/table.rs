//! A table: its schemas, and its rows as values.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{Bytes, Decimal, Schema, Value, logical};
use ottla_debezium::{ColumnSchema, TableSchema};

use super::Product;
use super::binlog::{LogColumn, TableMap};
use super::charset::{Charset, Collations};
use super::column_type as of;
use super::datum::Datum;
use super::definition::{ColumnDefinition, Definition};
use super::schemas::Schemas;
use super::settings::Settings;
use super::value::{Kind, ValueError};
use crate::databases::mysql::Row;

/// A table whose changes become events.
#[derive(Debug)]
pub struct Table {
    /// Its database.
    pub database: ByteString,
    /// Its name.
    pub name: ByteString,
    /// In the order of the table; none for columns that are left out.
    columns: Vec<Option<Column>>,
    /// The places of the columns that only the log has: those that MariaDB adds for versions and for long unique indexes.
    hidden: Vec<usize>,
    /// The place in the log's rows that tells until when a version of a row was current.
    row_end: Option<usize>,
    pub(super) events: TableSchema,
}

/// The end of the current version of a row, in microseconds since 1970. MariaDB 11.5 has moved it.
const NEVER: [i64; 2] = [2_147_483_647_999_999, 4_294_967_295_999_999];

#[derive(Debug)]
struct Column {
    name: ByteString,
    kind: Kind,
    charset: Charset,
    schema: Arc<Schema>,
    is_nullable: bool,
}

/// Why a table or a row cannot become an event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// A value that has no place in an event.
    #[error("{table}.{column}: {problem}; or exclude the column with column.exclude.list")]
    Value {
        /// The table.
        table: String,
        /// The column.
        column: ByteString,
        /// What is wrong.
        problem: ValueError,
    },
    /// Text that we cannot read.
    #[error(
        "{table}.{column} has the character set {charset}, which only Debezium's Java connector supports: run ALTER TABLE {table} CONVERT \
         TO CHARACTER SET utf8mb4, or set ottla.runtime=java"
    )]
    Charset {
        /// The table.
        table: String,
        /// The column.
        column: ByteString,
        /// The character set.
        charset: String,
    },
    /// Times whose length the log does not tell.
    #[error(
        "{table}.{column} uses the temporal format of MariaDB 5.3, which cannot be read from the binlog: run ALTER TABLE {table} FORCE with \
         mysql56_temporal_format=ON, and reset the connector's offsets"
    )]
    OldTime {
        /// The table.
        table: String,
        /// The column.
        column: ByteString,
    },
}

impl Table {
    /// The table as of the rows in the log. The catalogue adds defaults and unique indexes; what it says may be newer.
    pub(super) fn of_log(
        map: &TableMap,
        definition: Option<&Definition>,
        collations: &Collations,
        settings: &Settings,
    ) -> Result<Self, TableError> {
        let table = format!("{}.{}", map.database, map.table);
        let mut columns = Vec::with_capacity(map.columns.len());
        let (hidden, row_end) = match settings.product {
            Product::MariaDb => hidden_columns(map, definition),
            Product::MySql => (Vec::new(), None),
        };
        for (place, column) in map.columns.iter().enumerate().filter(|(place, _)| !hidden.contains(place)) {
            let name = column.name.clone();
            let is_wanted =
                || map.key.contains(&place) || settings.events.columns.wants(&format!("{table}.{name}"));
            let charset = collations.charset(column.collation);
            let charset = match Charset::named(charset) {
                Some(charset) => charset,
                None if column.collation == 0 || charset == "binary" || !is_wanted() => Charset::Utf8,
                None => {
                    let charset =
                        if charset.is_empty() { column.collation.to_string() } else { charset.to_owned() };
                    return Err(TableError::Charset { table, column: name, charset });
                }
            };
            let facts = definition.and_then(|definition| definition.column(&column.name));
            let has_fraction = facts.and_then(Kind::of_definition).is_some_and(|kind| {
                matches!(kind, Kind::Time(1..) | Kind::DateTime(1..) | Kind::Timestamp(1..))
            });
            if has_fraction && matches!(column.kind, of::TIME | of::DATETIME | of::TIMESTAMP) {
                return Err(TableError::OldTime { table, column: name });
            }
            let kind = Kind::of_log(column, charset, facts);
            columns.push(kind.map(|kind| {
                Column::new(column.name.clone(), kind, charset, column.is_nullable, facts, settings)
            }));
        }
        let names = map.columns.iter().map(|column| &column.name);
        let primary: Vec<_> = map.key.iter().filter_map(|place| names.clone().nth(*place).cloned()).collect();
        // A key that the catalogue has and the log lacks is newer than the rows.
        let unique = definition.filter(|definition| !definition.has_primary_key);
        let key = match unique {
            Some(definition) if primary.is_empty() => &definition.key,
            _ => &primary,
        };
        Ok(Self { hidden, row_end, ..Self::new([&map.database, &map.table], columns, key, settings) })
    }

    /// The table as the catalogue has it, for snapshots.
    pub(super) fn of_definition(
        names: [&ByteString; 2],
        definition: &Definition,
        settings: &Settings,
    ) -> Self {
        let column = |column: &ColumnDefinition| {
            let kind = Kind::of_definition(column)?;
            let name = column.name.clone();
            Some(Column::new(name, kind, Charset::Utf8, column.is_nullable, Some(column), settings))
        };
        let columns = definition.columns.iter().map(column).collect();
        Self::new(names, columns, &definition.key, settings)
    }

    fn new(
        [database, name]: [&ByteString; 2],
        columns: Vec<Option<Column>>,
        key: &[ByteString],
        settings: &Settings,
    ) -> Self {
        let full_name = format!("{database}.{name}");
        let event_column = |column: &Column| {
            let (name, schema) = (column.name.clone(), Arc::clone(&column.schema));
            let is_text = matches!(column.kind, Kind::Text | Kind::Address(_));
            ColumnSchema::new(&full_name, name, schema, is_text, &settings.events)
        };
        let event_columns = columns.iter().map(|column| column.as_ref().map(event_column)).collect();
        let source = &Schemas::of(settings.product).source;
        let events = TableSchema::new([database, name], source, event_columns, key, &settings.events);
        Self {
            database: database.clone(),
            name: name.clone(),
            columns,
            hidden: Vec::new(),
            row_end: None,
            events,
        }
    }

    /// `DATABASE.TABLE`
    pub(super) fn full_name(&self) -> String {
        format!("{}.{}", self.database, self.name)
    }

    /// The text of a column in a key, as a query would return it. None if the value does not tell that, and `Some(None)` for null.
    pub(super) fn key_text(&self, name: &str, values: &[Value]) -> Option<Option<Bytes>> {
        let is_named = |column: &Option<Column>| {
            column.as_ref().is_some_and(|column| column.name.eq_ignore_ascii_case(name))
        };
        let place = self.columns.iter().position(is_named).filter(|place| self.events.has_column(*place))?;
        let Column { kind, schema, .. } = self.columns[place].as_ref()?;

        Some(Some(match (values.get(place)?, schema.name()) {
            (Value::Null, _) => return Some(None),
            (Value::String(text), name) if *kind == Kind::Text || name == Some("io.debezium.data.Uuid") => {
                text.as_bytes().clone()
            }
            (Value::Bytes(bytes), None) => bytes.clone(),
            (Value::Bytes(bytes), Some(logical::DECIMAL)) if schema.parameter("scale") == Some("0") => {
                Decimal::from_unscaled(bytes, 0).ok()?.to_string().into()
            }
            // This may be the upper half of an unsigned type.
            (Value::Int64(..0), _) | (_, Some(_)) => return None,
            (number, None) => number.as_i64()?.to_string().into(),
        }))
    }

    /// Of all that the log has for the columns, what belongs to those that users see.
    pub(super) fn shown<'a, T>(&'a self, all: &'a [T]) -> impl Iterator<Item = &'a T> {
        all.iter().enumerate().filter(|(place, _)| !self.hidden.contains(place)).map(|(_, one)| one)
    }

    /// Whether queries see this row of the log. With system versioning, a deletion only ends the row's version.
    pub(super) fn is_current(&self, row: &[Datum]) -> bool {
        match self.row_end.and_then(|place| row.get(place)) {
            Some(Datum::Timestamp(end, _)) => end.is_some_and(|end| NEVER.contains(&end)),
            Some(Datum::Unsigned(transaction)) => *transaction == u64::MAX,
            _ => true,
        }
    }

    /// The values of a row in the log, and behind them the text of its header `__ottla.original` if it needs one.
    pub(super) fn values(&self, row: &[Datum], settings: &Settings) -> Result<Vec<Value>, TableError> {
        let mut originals = String::new();
        let mut values = Vec::with_capacity(self.columns.len());
        for ((place, column), datum) in self.columns.iter().enumerate().zip(self.shown(row)) {
            values.push(match column {
                Some(column) => self.value(place, column, Some(datum), &mut originals, settings)?,
                None => Value::Null,
            });
        }

        values.extend((!originals.is_empty()).then(|| originals.into()));
        Ok(values)
    }

    /// The values of a row of a snapshot, in which columns that are left out are missing.
    pub(super) fn copied_values(&self, row: &Row, settings: &Settings) -> Result<Vec<Value>, TableError> {
        let mut texts = row.iter();
        let mut originals = String::new();
        let value = |(place, column): (usize, &Option<Column>)| {
            let Some(column) = column else { return Ok(Value::Null) };
            let mut datum = match texts.next() {
                Some(Some(text)) => column.kind.parse(text),
                _ => Some(Datum::Null),
            };
            // A key must be the same text as in changes.
            if let (Kind::Timestamp(all), Some(Datum::Timestamp(_, digits))) = (&column.kind, &mut datum)
                && self.events.key_places().contains(&place)
            {
                *digits = Some(*all);
            }
            self.value(place, column, datum.as_ref(), &mut originals, settings)
        };

        let mut values = Vec::with_capacity(self.columns.len());
        for value in self.columns.iter().enumerate().map(value) {
            values.push(value?);
        }

        values.extend((!originals.is_empty()).then(|| originals.into()));
        Ok(values)
    }

    /// `datum` is none if the server's text has an unknown form.
    fn value(
        &self,
        place: usize,
        column: &Column,
        datum: Option<&Datum>,
        originals: &mut String,
        settings: &Settings,
    ) -> Result<Value, TableError> {
        if !self.events.has_column(place) {
            return Ok(Value::Null);
        }
        let modes = &settings.modes;
        let report = |problem: &str| {
            let name = format!("{}.{}", self.full_name(), column.name);
            settings.warnings.incident(format!("value:{name}"), format!("{name}: {problem}"));
        };

        let mut substitute = None;
        if let Some(flaw) = datum.and_then(|datum| column.kind.flaw(datum, modes)) {
            let original = datum.filter(|_| settings.events.has_originals).and_then(Datum::original);
            match self.events.original_place(place).zip(original) {
                Some((field, (original, datum))) => {
                    original.add_to(originals, field);
                    substitute = Some(datum);
                    settings.events.report_original(
                        &format!("{}.{}", self.full_name(), column.name),
                        &settings.warnings,
                    );
                }
                None => report(flaw),
            }
        }

        let value = match substitute.as_ref().or(datum) {
            Some(datum) => column.kind.value(datum, column.charset, &column.schema, modes),
            None => Err(ValueError::Form),
        };
        match value {
            Ok(Value::Null) => {}
            Ok(value) => return Ok(value),
            Err(problem) => {
                // Debezium replaces such times in all columns.
                let has_substitute = column.is_nullable || problem == ValueError::Duration;
                let substitute = format!("events contain null or a default instead of a value: {problem}");
                let error =
                    TableError::Value { table: self.full_name(), column: column.name.clone(), problem };
                settings.events.after_failure(error, has_substitute)?;
                report(&substitute);
            }
        }
        if column.is_nullable {
            return Ok(Value::Null);
        }
        let default = column.schema.default_value().cloned();
        Ok(default.unwrap_or_else(|| column.kind.zero(&column.schema, modes)))
    }
}

/// The places of the columns that MariaDB hides from users, and that of the end of a row's version.
fn hidden_columns(map: &TableMap, definition: Option<&Definition>) -> (Vec<usize>, Option<usize>) {
    let defined = |column: &LogColumn| definition.and_then(|definition| definition.column(&column.name));
    // The names decide, since the definition may be newer than the rows.
    let implicit = |name: &str| {
        map.columns.iter().position(|column| {
            let is_time = column.kind == of::TIMESTAMP2 && column.metadata == 6;
            column.name == name && is_time && !column.is_nullable && defined(column).is_none()
        })
    };
    let period = implicit("row_start").zip(implicit("row_end"));
    let is_hash = |column: &LogColumn| column.name.starts_with("DB_ROW_HASH_") && defined(column).is_none();
    let hashes = map.columns.iter().enumerate().filter(|(_, column)| is_hash(column)).map(|(place, _)| place);
    let explicit =
        map.columns.iter().position(|column| defined(column).is_some_and(|column| column.is_row_end));
    (
        hashes.chain(period.into_iter().flat_map(<[usize; 2]>::from)).collect(),
        period.map(|(_, end)| end).or(explicit),
    )
}

impl Column {
    fn new(
        name: ByteString,
        kind: Kind,
        charset: Charset,
        is_nullable: bool,
        definition: Option<&ColumnDefinition>,
        settings: &Settings,
    ) -> Self {
        let modes = &settings.modes;
        let plain = kind.schema(modes).shared();
        let default = definition.and_then(|definition| kind.default_datum(&definition.default, is_nullable));
        // The catalogue's text is UTF-8, whatever the column has.
        let default = default.and_then(|default| kind.value(&default, Charset::Utf8, &plain, modes).ok());
        let schema = Arc::unwrap_or_clone(plain).with_default(default.unwrap_or_default());
        // Debezium's parser for MySQL leaves comments out.
        let comment = definition.and_then(|definition| definition.comment.as_ref());
        let schema = match comment.filter(|_| settings.product == Product::MariaDb) {
            Some(comment) => schema.documented(comment.as_str()),
            None => schema,
        };
        let schema = if is_nullable { schema.optional() } else { schema }.shared();
        Self { name, kind, charset, schema, is_nullable }
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    fn copied(columns: &str, row: &[&'static str], more: &[(&str, &str)]) -> (Vec<Value>, Vec<String>) {
        let settings = test_settings(Product::MariaDb, more);
        let definition = Definition::read(&format!("CREATE TABLE `t` ({columns})")).unwrap();
        let table = Table::of_definition([&"shop".into(), &"t".into()], &definition, &settings);
        let row = row.iter().map(|text| Some((*text).into())).collect();
        (table.copied_values(&row, &settings).unwrap(), settings.warnings.texts())
    }

    #[test]
    fn changed_values_name_their_column() {
        for (column, text, problem) in [
            ("date", "0000-00-00", "does not exist"),
            ("datetime NOT NULL", "2020-02-30 00:00:00", "does not exist"),
            ("timestamp", "0000-00-00 00:00:00", "does not exist"),
            ("date", "0001-01-01", "enable.time.adjuster=false"),
            ("bigint unsigned", "9223372036854775808", "bigint.unsigned.handling.mode=precise"),
            ("int", "many", "unknown form"),
        ] {
            let (_, warnings) = copied(&format!("`c` {column}"), &[text], &[]);
            assert!(warnings[0].starts_with("shop.t.c: ") && warnings[0].contains(problem), "{warnings:?}");
            let excluded = copied(&format!("`c` {column}"), &[text], &[("column.exclude.list", "shop.t.c")]);
            assert_eq!(excluded.1, [""; 0]);
        }
    }

    #[test]
    fn partial_date_becomes_its_first_day_beside_the_header() {
        let columns = "`id` int NOT NULL, `a` date, `b` date, `c` date, PRIMARY KEY (`id`)";
        let row = ["1", "1970-00-00", "1970-02-00", "1970-00-03"];

        let (values, _) = copied(columns, &row, &[("ottla.original.header", "true")]);
        let header = "fields;1=zero-month-day;2=zero-day;3=zero-month";
        assert_eq!(values, [1.into(), 0.into(), 31.into(), 2.into(), header.into()]);

        assert_eq!(copied(columns, &row, &[]).0[1], Value::Null);
    }

    #[test]
    fn early_years_stay() {
        let seen =
            copied("`d` date, `y` year(4)", &["0001-01-01", "0000"], &[("enable.time.adjuster", "false")]);
        assert_eq!(seen, (vec![(-719_162).into(), 0.into()], Vec::new()));
    }

    #[test]
    fn timestamp_in_a_key_has_all_digits() {
        let (values, _) =
            copied("`t` timestamp(3) NOT NULL, PRIMARY KEY (`t`)", &["1970-01-01 00:00:01.100"], &[]);
        assert_eq!(values, ["1970-01-01T00:00:01.100Z".into()]);
    }

    #[test]
    fn system_versioned_table_has_only_current_rows() {
        let column = |name: &str, kind, metadata| LogColumn {
            name: name.into(),
            kind,
            metadata,
            ..LogColumn::default()
        };
        let columns = vec![
            column("id", of::LONG, 0),
            column("row_start", of::TIMESTAMP2, 6),
            column("row_end", of::TIMESTAMP2, 6),
            column("DB_ROW_HASH_1", of::LONGLONG, 0),
        ];
        let map = TableMap { database: "shop".into(), table: "t".into(), columns, key: vec![0, 2] };
        let settings = test_settings(Product::MariaDb, &[]);
        let table = Table::of_log(&map, None, &Collations::default(), &settings).unwrap();
        let time = |micros| Datum::Timestamp(Some(micros), Some(6));
        let row = |end| [Datum::Signed(7), time(1), time(end), Datum::Signed(9)];
        assert!(table.is_current(&row(NEVER[0])) && !table.is_current(&row(2)));
        assert_eq!(table.values(&row(NEVER[0]), &settings).unwrap(), [7.into()]);
        assert_eq!(table.events.key_places(), [0]);
    }
}
