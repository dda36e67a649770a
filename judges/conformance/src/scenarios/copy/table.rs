//! A captured table, and the statements that change its rows.
//!
//! Each row has a number that the table never uses again, and its key follows from such a number. So no statement can fail,
//! whichever rows exist.

use ottla_rival::Kind;

use super::quirks::Quirk;
use super::types::{ColumnType, ROW_NUMBER};
use crate::random::Random;

#[derive(Debug, Clone)]
pub(super) struct Table {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// The part of the name by which a message names the table, its topic or its copy.
    pub(super) mention: String,
    /// The column with the rows' numbers. No other table has its name, so it also finds the copy.
    pub(super) tag: String,
    pub(super) columns: Vec<Column>,
    /// What is special about the table. Without it, nothing excuses a difference.
    pub(super) quirk: Option<&'static Quirk>,
    pub(super) changes_keys: bool,
    next_number: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: ColumnType,
    pub(super) role: Role,
    pub(super) has_default: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Key,
    /// See [`Table::tag`].
    Tag,
    Required,
    Nullable,
}

impl Column {
    pub(super) fn new(name: &str, kind: ColumnType, role: Role) -> Self {
        Self { name: name.to_owned(), kind, role, has_default: false }
    }

    pub(super) fn definition(&self, kind: Kind) -> String {
        let mut sql = format!("{} {}", quoted(kind, &self.name), self.kind.sql);
        if self.role != Role::Nullable {
            sql += " not null";
        }
        if self.has_default {
            sql += &format!(" default {}", self.kind.values[0]);
        }
        sql
    }

    /// Generated columns have no values.
    fn is_written(&self) -> bool {
        !self.kind.values.is_empty()
    }

    fn value(&self, number: usize, random: &mut Random) -> String {
        if self.role == Role::Nullable && random.percent(20) {
            return "null".to_owned();
        }
        random.pick(self.kind.values).replace("$n", &number.to_string())
    }
}

impl Table {
    /// The table with this place among those of a seed. It has only its tag so far.
    pub(super) fn new(kind: Kind, place: usize, ending: &str) -> Self {
        let (mention, tag) = (format!("tab{place:02}"), format!("row{place:02}"));
        let columns = vec![Column::new(&tag, ROW_NUMBER, Role::Tag)];
        let name = format!("{mention}{ending}");
        Self { kind, name, mention, tag, columns, quirk: None, changes_keys: false, next_number: 0 }
    }

    pub(super) fn quoted(&self) -> String {
        quoted(self.kind, &self.name)
    }

    /// Fills in `$columns` (their definitions), `$key` (its columns), `$tag`, `$mention` and `$table`.
    pub(super) fn fill(&self, template: &str) -> String {
        let columns: Vec<_> = self.columns.iter().map(|column| column.definition(self.kind)).collect();
        let key: Vec<_> = self.key().map(|column| quoted(self.kind, &column.name)).collect();
        template
            .replace("$columns", &columns.join(", "))
            .replace("$key", &key.join(", "))
            .replace("$tag", &self.tag)
            .replace("$mention", &self.mention)
            .replace("$table", &self.quoted())
    }

    pub(super) fn insert(&mut self, count: usize, random: &mut Random) -> String {
        let numbers: Vec<_> = (0..count).map(|_| self.new_number()).collect();
        let written = || self.columns.iter().filter(|column| column.is_written());
        let names: Vec<_> = written().map(|column| quoted(self.kind, &column.name)).collect();
        let row = |number| {
            let values: Vec<_> = written().map(|column| column.value(number, random)).collect();
            format!("({})", values.join(", "))
        };
        let rows: Vec<_> = numbers.into_iter().map(row).collect();
        format!("insert into {} ({}) values\n  {};\n", self.quoted(), names.join(", "), rows.join(",\n  "))
    }

    /// An insert, an update, a delete or a change of a key.
    pub(super) fn change(&mut self, random: &mut Random) -> String {
        match random.below(10) {
            0..3 => self.insert(1 + random.below(2), random),
            3..5 => format!("delete from {} where {};\n", self.quoted(), self.one_row(random)),
            5..7 if self.changes_keys => self.change_key(random),
            _ => self.update(random),
        }
    }

    fn update(&mut self, random: &mut Random) -> String {
        let number = self.new_number();
        let is_data =
            |column: &&Column| matches!(column.role, Role::Required | Role::Nullable) && column.is_written();
        let data: Vec<_> = self.columns.iter().filter(is_data).collect();
        let column = random.pick(&data);
        let (name, value) = (quoted(self.kind, &column.name), column.value(number, random));
        let rows = match random.percent(40) {
            true => format!("{} % 3 = {}", self.tag, random.below(3)),
            false => self.one_row(random),
        };
        format!("update {} set {name} = {value} where {rows};\n", self.quoted())
    }

    fn change_key(&mut self, random: &mut Random) -> String {
        let (row, number) = (self.one_row(random), self.new_number());
        let part = |column: &Column| {
            format!("{} = {}", quoted(self.kind, &column.name), column.value(number, random))
        };
        let parts: Vec<_> = self.key().map(part).collect();
        format!("update {} set {} where {row};\n", self.quoted(), parts.join(", "))
    }

    fn key(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.role == Role::Key)
    }

    /// A condition for a row that may be gone.
    fn one_row(&self, random: &mut Random) -> String {
        format!("{} = {}", self.tag, random.below(self.next_number.max(1)))
    }

    fn new_number(&mut self) -> usize {
        self.next_number += 1;
        self.next_number - 1
    }
}

pub(super) fn quoted(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Postgres => format!("\"{}\"", name.replace('"', "\"\"")),
        Kind::MariaDb => format!("`{}`", name.replace('`', "``")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserts_never_repeat_a_key() {
        let mut table = Table::new(Kind::Postgres, 3, " \"x\"");
        table.columns.insert(0, Column::new("id", ROW_NUMBER, Role::Key));
        let random = &mut Random(1);
        let head = "insert into \"tab03 \"\"x\"\"\" (\"id\", \"row03\") values\n";
        assert_eq!(table.insert(2, random), format!("{head}  (0, 0),\n  (1, 1);\n"));
        assert!(table.change_key(random).contains("set \"id\" = 2 where row03 = "));
        assert_eq!(table.insert(1, random), format!("{head}  (3, 3);\n"));
    }
}
