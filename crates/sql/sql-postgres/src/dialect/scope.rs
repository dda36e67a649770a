//! What the names in an expression can stand for.

use datafusion::logical_expr::Expr;
use datafusion::sql::sqlparser::ast::{Ident, NamedWindowDefinition, TableAlias};

use super::names::folded;
use super::query::SortKey;
use super::{Binder, Need, plans};
use crate::cells::JSONB;
use crate::error::{QueryError, Result, code};
use crate::functions::{Mark, Typed, arrays};
use crate::subplan::Slot;

#[derive(Debug, Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) value: Typed,
}

#[derive(Debug, Clone)]
pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    /// A column that is null where an outer join has found no row of this table.
    pub(super) presence: Option<Expr>,
    /// Whether it is a function with one value, which the table's name then stands for.
    pub(super) is_value: bool,
}

/// The tables of a `FROM`.
#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    pub(super) tables: Vec<Table>,
    /// What `*` stands for. The columns of `USING` are here once.
    pub(super) columns: Vec<Column>,
}

/// A query whose expressions are being bound.
#[derive(Default)]
pub(super) struct Level {
    pub(super) scope: Scope,
    /// The select list, whose names other clauses may use.
    pub(super) outputs: Vec<Column>,
    /// The current clause, if it may have no aggregates and windows.
    pub(super) plain_clause: Option<&'static str>,
    pub(super) group_window: Option<super::time_windows::GroupWindow>,
    pub(super) named_windows: Vec<NamedWindowDefinition>,
    /// The order of the rows that `FROM` has.
    pub(super) order: Vec<SortKey>,
    /// The calls that nodes of their own compute, each with the name of its column.
    pub(super) aggregates: Vec<(String, Expr)>,
    pub(super) windows: Vec<(String, Expr)>,
    /// The lists of the functions that return rows.
    pub(super) sets: Vec<(String, Expr)>,
}

/// The values that a subquery takes from the queries around it.
pub(super) struct Capture {
    /// The number of levels around the subquery.
    pub(super) depth: usize,
    pub(super) values: Vec<(Slot, Expr)>,
}

impl Level {
    pub(super) fn of_clause(scope: Scope, clause: &'static str) -> Self {
        Self { scope, plain_clause: Some(clause), ..Self::default() }
    }
}

impl Scope {
    /// One table. The alias may rename it and its first columns.
    pub(super) fn of(name: &str, mut columns: Vec<Column>, alias: Option<&TableAlias>) -> Result<Self> {
        let name = alias.map_or_else(|| name.to_owned(), |alias| folded(&alias.name));
        let names = alias.map_or(&[][..], |alias| &alias.columns);
        if names.len() > columns.len() {
            let message = format!(
                "table \"{name}\" has {} columns available but {} columns specified",
                columns.len(),
                names.len()
            );
            return Err(QueryError::new(code::INVALID, message));
        }
        columns.iter_mut().zip(names).for_each(|(column, renamed)| column.name = folded(&renamed.name));
        Ok(Self {
            tables: vec![Table { name, columns: columns.clone(), presence: None, is_value: false }],
            columns,
        })
    }

    pub(super) fn and(&self, right: &Self) -> Result<Self> {
        let is_repeated = |table: &&Table| !table.name.is_empty() && self.table(&table.name).is_some();
        if let Some(Table { name, .. }) = right.tables.iter().find(is_repeated) {
            return Err(QueryError::new(
                code::AMBIGUOUS,
                format!("table name \"{name}\" specified more than once"),
            ));
        }
        Ok(Self {
            tables: [&self.tables[..], &right.tables].concat(),
            columns: [&self.columns[..], &right.columns].concat(),
        })
    }

    fn table(&self, name: &str) -> Option<&Table> {
        self.tables.iter().find(|table| table.name == name)
    }
}

/// The index of the column with this name.
///
/// `userId` without quotes finds the field `userId`. PostgreSQL would look only for `userid`, but JSON has many such names.
pub(super) fn find(columns: &[Column], name: &Ident) -> Result<Option<usize>> {
    let lower = folded(name);
    let spellings: [&dyn Fn(&str) -> bool; 3] =
        [&|own| own == lower, &|own| own == name.value, &|own| own.to_lowercase() == lower];
    for is_named in &spellings[..if name.quote_style.is_some() { 1 } else { 3 }] {
        let mut found = columns.iter().enumerate().filter(|(_, column)| is_named(&column.name));
        let Some((index, first)) = found.next() else { continue };
        if found.any(|(_, other)| other.value.expr != first.value.expr) {
            return Err(QueryError::new(
                code::AMBIGUOUS,
                format!("column reference \"{lower}\" is ambiguous"),
            ));
        }
        return Ok(Some(index));
    }
    Ok(None)
}

impl Binder<'_> {
    pub(super) fn level(&mut self) -> &mut Level {
        self.levels.last_mut().expect("each expression is bound within a level")
    }

    pub(super) fn within<T>(&mut self, level: Level, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.levels.push(level);
        let bound = bind(self);
        self.levels.pop();
        bound
    }

    /// Binds a subquery, and returns the values that it takes from outside.
    pub(super) fn capturing<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, Capture)> {
        self.captures.push(Capture { depth: self.levels.len(), values: Vec::new() });
        let bound = bind(self)?;
        Ok((bound, self.captures.pop().expect("it was pushed above")))
    }

    /// The parameter by which a subquery gets a value.
    pub(super) fn capture(count: &mut usize, capture: &mut Capture, value: &Typed) -> Typed {
        if value.literal().is_some() {
            return value.clone();
        }
        let index = capture.values.iter().position(|(_, known)| *known == value.expr).unwrap_or_else(|| {
            *count += 1;
            capture.values.push((Slot::new(*count, value.data_type.clone()), value.expr.clone()));
            capture.values.len() - 1
        });
        value.with_expr(capture.values[index].0.call())
    }

    /// A value of the level with this index, as the current level sees it.
    fn seen_from_here(&mut self, level: usize, value: Typed) -> Typed {
        let captures = self.captures.iter_mut().filter(|capture| capture.depth > level);
        captures.fold(value, |value, capture| Self::capture(&mut self.count, capture, &value))
    }

    /// The columns of the table with this name, which may have a schema before it.
    pub(super) fn table_named(&mut self, name: &[Ident]) -> Option<(usize, Table)> {
        let name = folded(name.last()?);
        self.levels
            .iter()
            .enumerate()
            .rev()
            .find_map(|(index, level)| Some((index, level.scope.table(&name)?.clone())))
    }

    pub(super) fn columns_of(&mut self, name: &[Ident]) -> Result<Vec<Column>> {
        let (level, table) = self.table_named(name).ok_or_else(|| no_table(name))?;
        let seen = |Column { name, value }| Column { name, value: self.seen_from_here(level, value) };
        Ok(table.columns.into_iter().map(seen).collect())
    }

    /// The row of a table as a record.
    pub(super) fn row_of(&mut self, name: &[Ident]) -> Result<Typed> {
        let (level, Table { columns, presence, is_value, .. }) =
            self.table_named(name).ok_or_else(|| no_table(name))?;
        if is_value {
            return Ok(self.seen_from_here(level, columns[0].value.clone()));
        }
        let record = arrays::record(columns.into_iter().map(|column| (column.name, column.value)).collect());
        let present =
            presence.map(|presence| record.with_expr(plans::when(presence, record.expr.clone(), None)));
        Ok(self.seen_from_here(level, present.unwrap_or(record)))
    }

    /// A column without the name of its table.
    pub(super) fn unqualified(&mut self, name: &Ident) -> Result<Option<Typed>> {
        for level in (0..self.levels.len()).rev() {
            let columns = &self.levels[level].scope.columns;
            if let Some(value) = find(columns, name)?.map(|index| columns[index].value.clone()) {
                return Ok(Some(self.seen_from_here(level, value)));
            }
        }
        let outputs = &self.level().outputs;
        Ok(find(outputs, name)?.map(|index| outputs[index].value.clone()))
    }

    pub(super) fn column(&mut self, parts: &[Ident]) -> Result<Typed> {
        let (name, table) = parts.split_last().expect("a name has a part");
        if table.is_empty() {
            return match self.unqualified(name)? {
                Some(value) => Ok(value),
                None if self.table_named(parts).is_some() => self.row_of(parts),
                None if folded(name) == "current_role" => self.context.apply("current_role", Vec::new()),
                None if folded(name) == "current_schema" => self.context.apply("current_schema", Vec::new()),
                None => self.no_column(parts),
            };
        }
        if let Some((level, Table { columns, .. })) = self.table_named(table) {
            return match find(&columns, name)? {
                Some(index) => Ok(self.seen_from_here(level, columns[index].value.clone())),
                None => self.no_column(parts),
            };
        }
        // The name may be that of a column, with members after it.
        let length = if parts.len() > 2 && self.table_named(&parts[..1]).is_some() { 2 } else { 1 };
        let value = if length == 2 { Some(self.column(&parts[..2])?) } else { self.unqualified(&parts[0])? };
        let value = value.ok_or_else(|| no_table(table))?;
        if value.data_type.is_nested() || matches!(value.mark, Mark::Nested(_)) {
            return parts[length..].iter().try_fold(value, |record, name| self.field(record, name));
        }
        let step = |arrow: &str, name: &Ident| format!(" {arrow} '{}'", name.value.replace('\'', "''"));
        let steps: String =
            table[length..].iter().map(|name| step("->", name)).chain([step("->>", name)]).collect();
        let column = &parts[length - 1];
        let remedy = format!("; to read a JSON field, write {column}{steps}");
        let has_json = [JSONB, datafusion::arrow::datatypes::DataType::Utf8].contains(&value.data_type);
        Err(QueryError::new(
            code::NO_TABLE,
            format!("{column} is a column and not a table{}", if has_json { &*remedy } else { "" }),
        ))
    }

    /// `(record).name`
    pub(super) fn field(&self, record: Typed, name: &Ident) -> Result<Typed> {
        if let Mark::Nested(members) = record.mark.clone() {
            return self.context.nested_field(record, &members, &name.value);
        }

        let fields: Vec<_> =
            arrays::fields(&record).into_iter().map(|(name, value)| Column { name, value }).collect();
        let missing = || {
            QueryError::new(
                code::NO_COLUMN,
                format!("the value has no field {name}; use ->> to read a JSON field"),
            )
        };
        Ok(fields[find(&fields, name)?.ok_or_else(missing)?].value.clone())
    }

    fn no_column<T>(&mut self, parts: &[Ident]) -> Result<T> {
        let (name, written) =
            (&parts[parts.len() - 1], parts.iter().map(folded).collect::<Vec<_>>().join("."));
        let mut known: Vec<&str> = self
            .levels
            .iter()
            .rev()
            .flat_map(|level| &level.scope.columns)
            .map(|column| &*column.name)
            .collect();
        known.truncate(30);
        let hint = match known.contains(&"_key") {
            true if known.iter().all(|column| column.starts_with('_')) => format!(
                "; the columns are {}. If the topic is empty, register a schema or use CREATE SOURCE; otherwise try _value ->> '{}'",
                known.join(", "),
                name.value
            ),
            true => format!(
                "; the columns are {}; _value ->> '{}' reads a field that few records have",
                known.join(", "),
                name.value
            ),
            false if known.is_empty() => String::new(),
            false => format!("; the columns are {}", known.join(", ")),
        };
        let error = QueryError::new(code::NO_COLUMN, format!("column \"{written}\" does not exist{hint}"));
        self.needs(Need::Field(name.value.clone(), error))
    }
}

fn no_table(name: &[Ident]) -> QueryError {
    let name = name.last().map(folded).unwrap_or_default();
    QueryError::new(code::NO_TABLE, format!("missing FROM-clause entry for table \"{name}\""))
}
