//! The types of columns, with values at their edges.

mod mariadb;
mod postgres;

use ottla_rival::Kind;

/// A type of column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ColumnType {
    /// As `create table` has it.
    pub(super) sql: &'static str,
    /// An expression for the meaning of a value in the column `$c`. It gives the same text for the source's column and for
    /// any other type that the copy may choose for it.
    pub(super) meaning: &'static str,
    /// Expressions for values, in which `$n` is a number that no other row of the table has. The first can be a default.
    pub(super) values: &'static [&'static str],
}

/// The types of one database.
pub(super) struct Types {
    /// Each value of these must reach the copy.
    pub(super) ordinary: &'static [ColumnType],
    /// The same, with values that the database keeps outside of the row.
    pub(super) large: &'static [ColumnType],
    /// The same, with one value for each `$n`.
    pub(super) keys: &'static [ColumnType],
    /// Types or values for which events have no form. They must reach the copy, or be named.
    pub(super) exotic: &'static [ColumnType],
}

pub(super) const fn column(
    sql: &'static str,
    meaning: &'static str,
    values: &'static [&'static str],
) -> ColumnType {
    ColumnType { sql, meaning, values }
}

/// The meaning of a value that every fitting type prints alike.
pub(super) const PRINTED: &str = "$c";

/// The meaning of a number, whatever its scale, in both databases.
pub(super) const NUMBER: &str = "cast($c as decimal(65,20))";

/// The number of a row.
pub(super) const ROW_NUMBER: ColumnType = column("int", PRINTED, &["$n"]);

/// Short text in both databases.
pub(super) const NOTE: ColumnType =
    column("varchar(40)", PRINTED, &["'new'", "'paid'", "concat('row ', $n)"]);

pub(super) const fn of(kind: Kind) -> &'static Types {
    match kind {
        Kind::Postgres => &postgres::TYPES,
        Kind::MariaDb => &mariadb::TYPES,
    }
}
