//! Where the SQL of the databases differs.

use bytestring::ByteString;
use ottla_connect_data::Schema;

use super::settings::Settings;
use super::table::{Table, TableName};
use super::text::Form;
use super::{mysql, postgres};
use crate::databases::mysql::Product;

/// The longest name in PostgreSQL, in bytes.
const NAME_BYTES_MAX: usize = 63;

/// The kind of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Postgres,
    MySql(Product),
}

/// The type of a new column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ColumnType {
    /// As `CREATE TABLE` has it.
    pub(super) sql: String,
    pub(super) form: Form,
}

impl ColumnType {
    pub(super) fn new(sql: impl Into<String>, form: Form) -> Self {
        Self { sql: sql.into(), form }
    }
}

impl Dialect {
    /// A name in quotes, for use in a statement.
    pub(super) fn quoted(self, name: &str) -> String {
        match self {
            Self::Postgres => postgres::quoted(name),
            Self::MySql(_) => mysql::quoted(name),
        }
    }

    /// The name of a table, for use in a statement.
    pub(super) fn table(self, name: &TableName) -> String {
        let schema = name.schema.as_deref().map_or_else(String::new, |schema| self.quoted(schema) + ".");
        schema + &self.quoted(&name.name)
    }

    /// The statement that creates an empty table like another, for a collection without documents.
    pub(super) fn create_like(self, name: &TableName, other: &Table) -> String {
        let (name, like) = (self.table(name), self.table(&other.name));
        match self {
            Self::MySql(_) => format!("CREATE TABLE {name} LIKE {like}"),
            Self::Postgres => {
                let key = if other.columns.iter().any(|column| column.name == "_id") {
                    ", PRIMARY KEY (_id)"
                } else {
                    ""
                };
                format!(
                    "CREATE TABLE {name} (LIKE {like}{key}); COMMENT ON TABLE {name} IS {}",
                    postgres::literal(&other.comment)
                )
            }
        }
    }

    /// What the server keeps of a name. PostgreSQL cuts a long one; MySQL refuses it.
    pub(super) fn kept_name(self, name: &str) -> &str {
        let limit = if self == Self::Postgres { NAME_BYTES_MAX.min(name.len()) } else { name.len() };
        let end = (0..=limit).rev().find(|end| name.is_char_boundary(*end));
        &name[..end.unwrap_or_default()]
    }

    /// Whether names are in small letters unless the settings keep their capitals. MySQL keeps the case of tables, and ignores that of
    /// columns.
    pub(super) const fn folds_names(self) -> bool {
        matches!(self, Self::Postgres)
    }

    /// The type of a new column for values with this schema.
    pub(super) fn column_type(self, schema: &Schema, settings: &Settings, is_key: bool) -> ColumnType {
        match self {
            Self::Postgres => postgres::column_type(schema, settings),
            Self::MySql(product) => mysql::column_type(schema, settings.product, product, is_key),
        }
    }

    /// A value's text as statements take it. For PostgreSQL it stays as it is, since it is a parameter; for MySQL it becomes a literal.
    ///
    /// # Errors
    ///
    /// The text does not suit the column.
    pub(super) fn cell(self, form: &Form, text: ByteString) -> Result<ByteString, String> {
        match self {
            Self::Postgres => Ok(text),
            Self::MySql(_) => mysql::literal(form, &text).map(Into::into),
        }
    }

    /// The default of a new column, for use in a statement; none if the type can have no default.
    pub(super) fn default(self, kind: &ColumnType, text: ByteString) -> Option<String> {
        match self {
            Self::Postgres => Some(postgres::literal(&text)),
            Self::MySql(product) => mysql::default(kind, &text, product),
        }
    }
}
