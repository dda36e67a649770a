//! Parses types.

use super::cursor::Cursor;
use super::error::{Result, StatementError};
use crate::types::{PRECISION_MAX, SqlType};

impl Cursor<'_> {
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        self.nested(|cursor| {
            let at = cursor.at();
            let name = cursor.any_name("a type")?.text;
            Ok(match name.as_str() {
                "BOOLEAN" => SqlType::Boolean,
                "INT" | "INTEGER" => SqlType::Integer,
                "BIGINT" => SqlType::Bigint,
                "DOUBLE" => SqlType::Double,
                "VARCHAR" | "STRING" => cursor.text_type(&name)?,
                "BYTES" => SqlType::Bytes,
                "TIME" => SqlType::Time,
                "DATE" => SqlType::Date,
                "TIMESTAMP" => SqlType::Timestamp,
                "DEC" | "DECIMAL" => cursor.decimal(at)?,
                "ARRAY" if cursor.takes_symbol("<") => {
                    let item = cursor.sql_type()?;
                    cursor.symbol(">")?;
                    SqlType::Array(Box::new(item))
                }
                "MAP" if cursor.takes_symbol("<") => {
                    let key = cursor.sql_type()?;
                    cursor.symbol(",")?;
                    let value = cursor.sql_type()?;
                    cursor.symbol(">")?;
                    SqlType::Map(Box::new(key), Box::new(value))
                }
                "STRUCT" if cursor.takes_symbol("<>") => SqlType::Struct(Vec::new()),
                "STRUCT" if cursor.takes_symbol("<") => {
                    let fields = cursor.list(|cursor| {
                        let name = cursor.any_name("the name of a field")?.text;
                        Ok((name, cursor.sql_type()?))
                    })?;
                    cursor.symbol(">")?;
                    SqlType::Struct(fields)
                }
                _ => SqlType::Named(name),
            })
        })
    }

    /// The type of a cast, which may also have PostgreSQL's name.
    pub(super) fn cast_type(&mut self) -> Result<SqlType> {
        let at = self.at();
        if self.takes(&["DOUBLE", "PRECISION"]) {
            return Ok(SqlType::Double);
        }
        let sql_type = self.sql_type()?;
        let SqlType::Named(name) = &sql_type else { return Ok(sql_type) };
        Ok(match name.as_str() {
            "TEXT" | "JSON" | "JSONB" => SqlType::Varchar,
            "BOOL" => SqlType::Boolean,
            "INT4" => SqlType::Integer,
            "INT8" => SqlType::Bigint,
            "FLOAT" | "FLOAT8" => SqlType::Double,
            "TIMESTAMPTZ" => SqlType::Timestamp,
            "NUMERIC" => self.decimal(at)?,
            _ => sql_type,
        })
    }

    /// The rest of `VARCHAR`, or of ksqlDB's `VARCHAR(STRING)`.
    fn text_type(&mut self, name: &str) -> Result<SqlType> {
        if self.takes_symbol("(") {
            if !self.takes(&["STRING"]) {
                return Err(StatementError::new(
                    self.at(),
                    format!("{name} does not accept a length: remove the parentheses"),
                ));
            }
            self.symbol(")")?;
        }
        Ok(SqlType::Varchar)
    }

    fn decimal(&mut self, at: usize) -> Result<SqlType> {
        if !self.takes_symbol("(") {
            return Ok(SqlType::Numeric);
        }
        let precision = self.whole_number("the number of digits")?;
        let scale =
            if self.takes_symbol(",") { self.whole_number("the number of decimal places")? } else { 0 };
        self.symbol(")")?;
        if !(1..=u64::from(PRECISION_MAX)).contains(&precision) || scale > precision {
            let message = format!(
                "DECIMAL({precision}, {scale}) is invalid: DECIMAL precision must be 1 to {PRECISION_MAX}, and scale must not exceed the precision"
            );
            return Err(StatementError::new(at, message));
        }
        Ok(SqlType::Decimal { precision: precision as u32, scale: scale as u32 })
    }
}
