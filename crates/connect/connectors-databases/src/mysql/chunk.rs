//! A table that is read in chunks while changes go on: its statements, and what changes do to a chunk.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{Bytes, Value};
use ottla_debezium::requests::{RequestedTable, TableProgress};
use ottla_debezium::window::{ChunkRow, OpenChunk, RowKey};

use super::definition::ColumnDefinition;
use super::settings::Settings;
use super::snapshot::{SnapshotTable, columns};
use super::table::{Table, TableError};
use super::value::Kind;
use crate::databases::mysql::{Row, literal, quoted};

/// A table with the columns that tell its rows apart.
#[derive(Debug)]
pub(super) struct ChunkTable {
    pub(super) described: SnapshotTable,
    pub(super) table: Arc<Table>,
    key: Vec<KeyColumn>,
}

/// A column of the key.
#[derive(Debug)]
struct KeyColumn {
    /// Where it stands in the table.
    place: usize,
    /// What statements order and compare.
    expression: String,
    form: KeyForm,
}

/// How a value becomes part of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyForm {
    Number,
    Text,
    Bytes,
}

/// Where the log stands: a file and a position in it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogPlace {
    pub(super) file: ByteString,
    pub(super) position: u64,
}

impl LogPlace {
    /// Whether all before `other` is before this place, too. Names of files end with numbers that grow, also in length.
    pub(super) fn has_reached(&self, other: &Self) -> bool {
        let order = |place: &Self| (place.file.len(), place.file.clone(), place.position);
        order(self) >= order(other)
    }
}

impl KeyColumn {
    fn new(place: usize, column: &ColumnDefinition) -> Self {
        let name = quoted(&column.name);
        let kind = column.type_name.split(' ').next().unwrap_or_default();
        let (expression, form) = match kind {
            "BINARY" | "VARBINARY" | "TINYBLOB" | "BLOB" | "MEDIUMBLOB" | "LONGBLOB" => {
                (name, KeyForm::Bytes)
            }
            // Servers order them by number, and print text or bytes.
            "ENUM" | "SET" | "BIT" => (format!("({name} + 0)"), KeyForm::Number),
            // Servers print six digits of them.
            "FLOAT" => (format!("({name} + 0e0)"), KeyForm::Number),
            "TINYINT" | "SMALLINT" | "MEDIUMINT" | "INT" | "BIGINT" | "DECIMAL" | "DOUBLE" | "YEAR" => {
                (name, KeyForm::Number)
            }
            _ => (name, KeyForm::Text),
        };
        Self { place, expression, form }
    }

    fn selected(&self) -> String {
        if self.form == KeyForm::Bytes {
            format!("HEX({})", self.expression)
        } else {
            self.expression.clone()
        }
    }

    fn literal(&self, value: &str) -> String {
        let is_number = || {
            !value.is_empty() && value.chars().all(|c| matches!(c, '0'..='9' | '+' | '-' | '.' | 'e' | 'E'))
        };
        match self.form {
            // A text would be compared with the precision of a double.
            KeyForm::Number if is_number() => value.to_owned(),
            KeyForm::Bytes if value.chars().all(|c| c.is_ascii_hexdigit()) => format!("x'{value}'"),
            _ => literal(value),
        }
    }
}

impl ChunkTable {
    /// None if the table has no key, or one with values that events cannot have.
    pub(super) fn new(described: SnapshotTable, table: Arc<Table>) -> Option<Self> {
        let columns = &described.definition.columns;
        let column = |name: &ByteString| {
            let place = columns.iter().position(|column| column.name == *name)?;
            Kind::of_definition(&columns[place])?;
            Some(KeyColumn::new(place, &columns[place]))
        };
        let key = described.definition.key.iter().map(column).collect::<Option<Vec<_>>>();
        let key = key.filter(|key| !key.is_empty())?;
        Some(Self { described, table, key })
    }

    /// The statement that returns the greatest key.
    pub(super) fn maximum_statement(&self, request: &RequestedTable) -> String {
        let order: Vec<_> = self.key.iter().map(|column| format!("{} DESC", column.expression)).collect();
        format!(
            "SELECT {} FROM {} ORDER BY {} LIMIT 1",
            self.selected_key(),
            self.source(request),
            order.join(", ")
        )
    }

    /// The statement that returns the rows of a chunk, each with its key behind it.
    pub(super) fn statement(
        &self,
        request: &RequestedTable,
        progress: &TableProgress,
        rows: usize,
    ) -> String {
        format!(
            "SELECT {}, {} {} LIMIT {rows}",
            columns(&self.described),
            self.selected_key(),
            self.range(request, progress)
        )
    }

    /// The statement that returns the key at this position in a range, counted from 1.
    pub(super) fn key_statement(
        &self,
        request: &RequestedTable,
        range: &TableProgress,
        position: usize,
    ) -> String {
        format!(
            "SELECT {} {} LIMIT 1 OFFSET {}",
            self.selected_key(),
            self.range(request, range),
            position - 1
        )
    }

    /// The statement that returns the rows with these keys.
    pub(super) fn lookup_statement<'a>(&self, keys: impl Iterator<Item = &'a [Bytes]>) -> String {
        let equal = |(column, text): (&KeyColumn, &Bytes)| {
            let text = if column.form == KeyForm::Bytes {
                hex::encode(text).into()
            } else {
                String::from_utf8_lossy(text)
            };
            format!("{} = {}", column.expression, column.literal(&text))
        };
        let conditions =
            Vec::from_iter(keys.map(|key| Vec::from_iter(self.key.iter().zip(key).map(equal)).join(" AND ")));
        format!(
            "SELECT {} FROM {} WHERE {}",
            columns(&self.described),
            self.described.quoted_name(),
            conditions.join(" OR ")
        )
    }

    /// A row of that statement that has only its key.
    pub(super) fn row_of_key(&self, key: &[Bytes]) -> Row {
        let columns = self
            .described
            .definition
            .columns
            .iter()
            .enumerate()
            .filter(|(_, column)| Kind::of_definition(column).is_some());
        columns
            .map(|(place, _)| key.get(self.key.iter().position(|column| column.place == place)?).cloned())
            .collect()
    }

    fn range(&self, request: &RequestedTable, progress: &TableProgress) -> String {
        let order: Vec<_> = self.key.iter().map(|column| &*column.expression).collect();
        let begin = progress.last.as_ref().map(|last| format!("{} AND ", self.compared(last, ">", ">")));
        format!(
            "FROM {} WHERE {}{} ORDER BY {}",
            self.source(request),
            begin.unwrap_or_default(),
            if progress.maximum.is_empty() {
                "true".to_owned()
            } else {
                self.compared(&progress.maximum, "<", "<=")
            },
            order.join(", ")
        )
    }

    /// The statement that returns all rows in the order of the chunks, each with its key behind it.
    pub(super) fn whole_statement(&self) -> String {
        let order: Vec<_> = self.key.iter().map(|column| &*column.expression).collect();
        let (columns, table) = (columns(&self.described), self.described.quoted_name());
        format!("SELECT {columns}, {} FROM {table} ORDER BY {}", self.selected_key(), order.join(", "))
    }

    /// Takes the key off a row of these statements, and returns its place.
    pub(super) fn split_place(&self, row: &mut Row) -> Vec<ByteString> {
        self.place(&row.split_off(row.len().saturating_sub(self.key.len())))
    }

    /// A row that such a statement returned.
    pub(super) fn row(&self, mut row: Row, settings: &Settings) -> Result<ChunkRow<Vec<Value>>, TableError> {
        let place = self.split_place(&mut row);
        let values = self.table.copied_values(&row, settings)?;
        Ok(ChunkRow { key: self.key_of(&values), place, row: values })
    }

    /// The values of a key that a statement returned.
    pub(super) fn place(&self, key: &Row) -> Vec<ByteString> {
        let text =
            |value: &Option<_>| String::from_utf8_lossy(value.as_deref().unwrap_or_default()).as_ref().into();
        key.iter().map(text).collect()
    }

    fn key_of(&self, values: &[Value]) -> RowKey {
        let value = |column: &KeyColumn| format!("{:?}", values.get(column.place)).into();
        self.key.iter().map(value).collect()
    }

    fn selected_key(&self) -> String {
        self.key.iter().map(KeyColumn::selected).collect::<Vec<_>>().join(", ")
    }

    fn source(&self, request: &RequestedTable) -> String {
        request.source(&self.described.quoted_name())
    }

    /// Compares the key with values, column by column: servers use no index for comparisons of whole rows.
    fn compared(&self, values: &[ByteString], sign: &str, last_sign: &str) -> String {
        let mut condition = String::new();
        for (at, (column, value)) in self.key.iter().zip(values).enumerate().rev() {
            let (name, value) = (&column.expression, column.literal(value));
            condition = if at + 1 == self.key.len() {
                format!("{name} {last_sign} {value}")
            } else {
                format!("{name} {sign}= {value} AND ({name} {sign} {value} OR {condition})")
            };
        }
        format!("({condition})")
    }
}

/// Takes note of a change. `is_sent` says whether it has an event.
pub(super) fn handle_change<'a>(
    chunk: &mut OpenChunk<ChunkTable, Vec<Value>>,
    columns: impl Iterator<Item = &'a ByteString>,
    (old, new): (Option<&[Value]>, Option<&[Value]>),
    is_sent: bool,
) {
    let table = &chunk.table;
    if !table.described.definition.columns.iter().map(|column| &column.name).eq(columns) {
        chunk.window.spoil();
        return;
    }
    let (old_key, new_key) = (old.map(|old| table.key_of(old)), new.map(|new| table.key_of(new)));
    if let Some(old) = old_key.filter(|key| Some(key) != new_key.as_ref()) {
        chunk.window.leave_out(&old);
    }
    let (Some(new), Some(key)) = (new, new_key) else { return };
    if is_sent {
        chunk.window.leave_out(&key);
    } else if let Some(waiting) = chunk.window.row_mut(&key) {
        *waiting = new.to_vec();
    }
}

#[cfg(test)]
mod tests {
    use super::super::Product;
    use super::super::definition::Definition;
    use super::super::settings::test_settings;
    use super::*;

    fn table(create: &str) -> Option<ChunkTable> {
        let name: (ByteString, ByteString) = ("shop".into(), "a".into());
        let definition = Definition::read(create).unwrap();
        let table =
            Table::of_definition([&name.0, &name.1], &definition, &test_settings(Product::MariaDb, &[]));
        ChunkTable::new(SnapshotTable { name, statement: create.to_owned(), definition }, Arc::new(table))
    }

    #[test]
    fn chunk_lies_between_two_keys() {
        let table =
            table("CREATE TABLE `a` (`x` bigint NOT NULL, `y` binary(2) NOT NULL, PRIMARY KEY (`x`,`y`))");
        let progress = TableProgress {
            last: Some(vec!["9007199254740993".into(), "00FF".into()]),
            maximum: vec!["7'".into(), "'".into()],
        };
        assert_eq!(
            table.unwrap().statement(&RequestedTable::default(), &progress, 10),
            "SELECT `x`, `y`, `x`, HEX(`y`) FROM `shop`.`a` WHERE \
             (`x` >= 9007199254740993 AND (`x` > 9007199254740993 OR `y` > x'00FF')) AND \
             (`x` <= '7''' AND (`x` < '7''' OR `y` <= '''')) ORDER BY `x`, `y` LIMIT 10"
        );
    }

    #[test]
    fn table_without_key_has_no_chunks() {
        assert!(table("CREATE TABLE `a` (`x` int, UNIQUE KEY `u` (`x`))").is_none());
        assert!(table("CREATE TABLE `a` (`x` int NOT NULL, UNIQUE KEY `u` (`x`))").is_some());
    }

    #[test]
    fn files_of_the_log_have_an_order() {
        let place = |file: &'static str, position| LogPlace { file: file.into(), position };
        assert!(place("bin.000002", 4).has_reached(&place("bin.000001", 900)));
        assert!(place("bin.1000000", 4).has_reached(&place("bin.999999", 4)));
        assert!(!place("bin.000001", 4).has_reached(&place("bin.000001", 5)));
    }
}
