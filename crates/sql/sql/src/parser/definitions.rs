//! `CREATE`: streams, tables, types and models.

use super::ast::{
    ColumnDefinition, ColumnRole, CreateAs, CreateModel, CreateSource, IfTaken, Properties, PropertyValue,
    SourceKind, Statement,
};
use super::cursor::Cursor;
use super::error::Result;
use super::lexer::Kind;

impl Cursor<'_> {
    pub(super) fn create(&mut self) -> Result<Statement> {
        self.word("CREATE")?;
        if self.takes(&["TYPE"]) {
            let if_not_exists = self.takes(&["IF", "NOT", "EXISTS"]);
            let name = self.name("a name for the type")?.text;
            self.word("AS")?;
            return Ok(Statement::CreateType { name, sql_type: self.sql_type()?, if_not_exists });
        }
        let replaces = self.takes(&["OR", "REPLACE"]);
        if self.takes(&["MODEL"]) {
            let if_taken = self.if_taken(replaces);
            let name = self.name("a name for the model")?;
            return Ok(Statement::CreateModel(CreateModel {
                name,
                if_taken,
                properties: self.properties()?,
            }));
        }
        if self.takes(&["MATERIALIZED", "VIEW"]) {
            let if_taken = self.if_taken(replaces);
            let (name, properties) = (self.name("a name")?, self.properties()?);
            self.word("AS")?;
            return Ok(Statement::CreateAs(CreateAs {
                kind: None,
                name,
                if_taken,
                properties,
                query: self.query()?,
            }));
        }
        let is_source = self.takes(&["SOURCE"]);
        let kind = self.source_kind()?;
        let if_taken = self.if_taken(replaces);
        let name = self.name("a name")?;
        let columns = if self.is_symbol("(") { Some(self.columns()?) } else { None };
        let properties = self.properties()?;
        if columns.is_none() && !is_source && self.takes(&["AS"]) {
            let query = self.query()?;
            return Ok(Statement::CreateAs(CreateAs { kind: Some(kind), name, if_taken, properties, query }));
        }
        let columns = columns.unwrap_or_default();
        Ok(Statement::CreateSource(CreateSource { kind, name, if_taken, is_source, columns, properties }))
    }

    /// An optional `IF NOT EXISTS`; `replaces` if there was an `OR REPLACE`.
    fn if_taken(&mut self, replaces: bool) -> IfTaken {
        match self.takes(&["IF", "NOT", "EXISTS"]) {
            true => IfTaken::Keep,
            false if replaces => IfTaken::Replace,
            false => IfTaken::Refuse,
        }
    }

    /// `STREAM name (columns) WITH (…)` of an `ASSERT`.
    pub(super) fn source(&mut self) -> Result<CreateSource> {
        let kind = self.source_kind()?;
        let name = self.name("the name of a stream or table")?;
        let columns = if self.is_symbol("(") { self.columns()? } else { Vec::new() };
        let properties = self.properties()?;
        Ok(CreateSource { kind, name, if_taken: IfTaken::Refuse, is_source: false, columns, properties })
    }

    pub(super) fn source_kind(&mut self) -> Result<SourceKind> {
        if self.takes(&["STREAM"]) {
            Ok(SourceKind::Stream)
        } else if self.takes(&["TABLE"]) {
            Ok(SourceKind::Table)
        } else {
            self.expected("STREAM, TABLE, MATERIALIZED VIEW, TYPE, MODEL, SOURCE CONNECTOR or SINK CONNECTOR")
        }
    }

    /// `None` for `MATERIALIZED VIEW`.
    pub(super) fn kind_or_view(&mut self) -> Result<Option<SourceKind>> {
        if self.takes(&["MATERIALIZED", "VIEW"]) { Ok(None) } else { self.source_kind().map(Some) }
    }

    fn columns(&mut self) -> Result<Vec<ColumnDefinition>> {
        self.symbol("(")?;
        if self.takes_symbol(")") {
            return Ok(Vec::new());
        }
        let columns = self.column_list()?;
        self.symbol(")")?;
        Ok(columns)
    }

    pub(super) fn column_list(&mut self) -> Result<Vec<ColumnDefinition>> {
        self.list(|cursor| {
            let name = cursor.any_name("the name of a column")?;
            let sql_type = cursor.sql_type()?;
            Ok(ColumnDefinition { name, sql_type, role: cursor.column_role()? })
        })
    }

    fn column_role(&mut self) -> Result<ColumnRole> {
        if self.takes(&["PRIMARY", "KEY"]) {
            Ok(ColumnRole::PrimaryKey)
        } else if self.takes(&["KEY"]) {
            Ok(ColumnRole::Key)
        } else if self.takes(&["HEADERS"]) {
            Ok(ColumnRole::Header(None))
        } else if self.takes(&["HEADER"]) {
            self.symbol("(")?;
            let name = self.string("the name of a header in quotes")?;
            self.symbol(")")?;
            Ok(ColumnRole::Header(Some(name)))
        } else {
            Ok(ColumnRole::Value)
        }
    }

    /// An optional `WITH (NAME=value, …)`.
    pub(super) fn properties(&mut self) -> Result<Properties> {
        if !self.takes(&["WITH"]) {
            return Ok(Vec::new());
        }
        self.symbol("(")?;
        if self.takes_symbol(")") {
            return Ok(Vec::new());
        }
        let properties = self.list(|cursor| {
            let name = cursor.any_name("the name of a property")?;
            cursor.symbol("=")?;
            Ok((name, cursor.property_value()?))
        })?;
        self.symbol(")")?;
        Ok(properties)
    }

    pub(super) fn property_value(&mut self) -> Result<PropertyValue> {
        if self.kind() == Kind::Text {
            return Ok(PropertyValue::Text(self.string("a value")?));
        }
        for (word, value) in [("TRUE", true), ("FALSE", false)] {
            if self.takes(&[word]) {
                return Ok(PropertyValue::Boolean(value));
            }
        }
        let sign = if self.takes_symbol("-") { -1 } else { 1 };
        let number = self.whole_number("a string, a whole number, TRUE or FALSE")?;
        Ok(PropertyValue::Number(sign * i64::try_from(number).unwrap_or(i64::MAX)))
    }
}
