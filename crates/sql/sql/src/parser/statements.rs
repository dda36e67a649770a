//! Parses all statements except `SELECT` and `CREATE`.

use std::time::Duration;

use super::ast::{Alter, Assert, Asserted, Explained, InsertValues, Listing, Print, SourceKind, Statement};
use super::cursor::Cursor;
use super::error::{Result, StatementError};
use super::lexer::Kind;

/// The default timeout of `ASSERT`.
const ASSERT_TIMEOUT: Duration = Duration::from_secs(1);

impl Cursor<'_> {
    pub(super) fn statement(&mut self) -> Result<Statement> {
        if self.is_word("SELECT") {
            return Ok(Statement::Query(self.query()?));
        }
        if let Some(statement) = self.connector_statement()? {
            return Ok(Statement::Connector(statement));
        }
        if self.is_word("CREATE") {
            return self.create();
        }
        if self.takes(&["INSERT", "INTO"]) {
            return self.insert();
        }
        if self.takes(&["SHOW"]) || self.takes(&["LIST"]) {
            return self.show();
        }
        if self.takes(&["DESCRIBE"]) {
            return self.describe();
        }
        if self.takes(&["EXPLAIN"]) {
            return self.explain();
        }
        if self.takes(&["DROP"]) {
            return self.drop_one();
        }
        if self.takes(&["TERMINATE"]) {
            return Ok(Statement::Terminate(self.one_or_all()?));
        }
        if self.takes(&["PAUSE"]) {
            return Ok(Statement::Pause(self.one_or_all()?));
        }
        if self.takes(&["RESUME"]) {
            return Ok(Statement::Resume(self.one_or_all()?));
        }
        if self.takes(&["ALTER"]) {
            return self.alter();
        }
        if self.takes(&["ASSERT"]) {
            return self.assert();
        }
        if self.takes(&["DEFINE"]) {
            let name = self.any_name("the name of a variable")?.text;
            self.symbol("=")?;
            return Ok(Statement::Define { name, value: self.string("a value in quotes")? });
        }
        if self.takes(&["UNDEFINE"]) {
            return Ok(Statement::Undefine(self.any_name("the name of a variable")?.text));
        }
        if self.takes(&["SET"]) {
            let name = self.string("the name of a property in quotes")?;
            self.symbol("=")?;
            return Ok(Statement::Set { name, value: self.string("a value in quotes")? });
        }
        if self.takes(&["UNSET"]) {
            return Ok(Statement::Unset(self.string("the name of a property in quotes")?));
        }
        if self.takes(&["PRINT"]) {
            return self.print();
        }
        self.expected("a statement such as SELECT, CREATE, INSERT, SHOW, DESCRIBE or DROP")
    }

    /// An error for a feature of ksqlDB that Ottla lacks.
    pub(super) fn refused<T>(&self, what: &str) -> Result<T> {
        Err(StatementError::new(self.at(), format!("{what} is not supported yet")))
    }

    /// The id of a query, or `None` for `ALL`.
    fn one_or_all(&mut self) -> Result<Option<String>> {
        if self.takes(&["ALL"]) { Ok(None) } else { Ok(Some(self.any_name("the id of a query")?.text)) }
    }

    fn alter(&mut self) -> Result<Statement> {
        if self.is_word("SYSTEM") {
            return self.refused("set the server's properties in its configuration file; ALTER SYSTEM");
        }
        let kind = self.source_kind()?;
        let name = self.name("the name of a stream or table")?;
        let columns = self.list(|cursor| {
            cursor.word("ADD")?;
            cursor.takes(&["COLUMN"]);
            Ok((cursor.any_name("the name of a column")?, cursor.sql_type()?))
        })?;
        Ok(Statement::Alter(Alter { kind, name, columns }))
    }

    fn assert(&mut self) -> Result<Statement> {
        let exists = !self.takes(&["NOT", "EXISTS"]);
        let what = if self.takes(&["TOPIC"]) {
            Asserted::Topic { name: self.resource("a topic")?, properties: self.properties()? }
        } else if self.takes(&["SCHEMA"]) {
            let subject = if self.takes(&["SUBJECT"]) { Some(self.resource("a subject")?) } else { None };
            let at = self.at();
            let id = if self.takes(&["ID"]) { Some(self.whole_number("the id of a schema")?) } else { None };
            let id = id.map(i32::try_from).transpose();
            let id = id.map_err(|_| StatementError::new(at, "a schema ID must not exceed 2147483647"))?;
            if subject.is_none() && id.is_none() {
                return self.expected("SUBJECT or ID");
            }
            Asserted::Schema { subject, id }
        } else if self.is_word("STREAM") || self.is_word("TABLE") {
            Asserted::Source(self.source()?)
        } else {
            return self.expected("TOPIC, SCHEMA, STREAM or TABLE");
        };
        let timeout = if self.takes(&["TIMEOUT"]) { self.duration()? } else { ASSERT_TIMEOUT };
        Ok(Statement::Assert(Assert { exists, what, timeout }))
    }

    /// The name of a topic or subject, with or without quotes. It keeps its case.
    pub(super) fn resource(&mut self, what: &str) -> Result<String> {
        match self.kind() {
            Kind::Text => self.string(what),
            Kind::Word => Ok(self.advance().to_owned()),
            _ => Ok(self.any_name(what)?.text),
        }
    }

    fn insert(&mut self) -> Result<Statement> {
        let target = self.name("the name of a stream or table")?;
        let properties = self.properties()?;
        if self.is_word("SELECT") {
            return Ok(Statement::InsertSelect { target, properties, query: self.query()? });
        }
        let mut columns = Vec::new();
        if self.takes_symbol("(") {
            columns = self.list(|cursor| cursor.any_name("the name of a column"))?;
            self.symbol(")")?;
        }
        self.word("VALUES")?;
        self.symbol("(")?;
        let values = self.list(Self::expression)?;
        self.symbol(")")?;
        Ok(Statement::InsertValues(InsertValues { target, columns, values }))
    }

    fn show(&mut self) -> Result<Statement> {
        let listings = [
            ("STREAMS", Listing::Streams),
            ("TABLES", Listing::Tables),
            ("QUERIES", Listing::Queries),
            ("FUNCTIONS", Listing::Functions),
            ("TYPES", Listing::Types),
            ("MODELS", Listing::Models),
            ("PROPERTIES", Listing::Properties),
            ("VARIABLES", Listing::Variables),
        ];
        for (word, listing) in listings {
            if self.takes(&[word]) {
                let is_extended = self.takes(&["EXTENDED"]);
                return Ok(match listing {
                    Listing::Streams if is_extended => Statement::DescribeAll(SourceKind::Stream),
                    Listing::Tables if is_extended => Statement::DescribeAll(SourceKind::Table),
                    _ => Statement::Show(listing),
                });
            }
        }
        let all = self.takes(&["ALL"]);
        if self.takes(&["TOPICS"]) {
            self.takes(&["EXTENDED"]);
            return Ok(Statement::Show(Listing::Topics { all }));
        }
        self.expected(
            "STREAMS, TABLES, TOPICS, QUERIES, FUNCTIONS, TYPES, MODELS, CONNECTORS, PROPERTIES or VARIABLES",
        )
    }

    fn describe(&mut self) -> Result<Statement> {
        if self.takes(&["FUNCTION"]) {
            return Ok(Statement::DescribeFunction(self.any_name("the name of a function")?.text));
        }
        // A stream may be called MODEL.
        if self.is_word("MODEL") && self.is_name_ahead(1) && !self.is_word_ahead(1, "EXTENDED") {
            self.advance();
            return Ok(Statement::DescribeModel(self.name("the name of a model")?));
        }
        for (word, kind) in [("STREAMS", SourceKind::Stream), ("TABLES", SourceKind::Table)] {
            if self.takes(&[word]) {
                self.takes(&["EXTENDED"]);
                return Ok(Statement::DescribeAll(kind));
            }
        }
        let name = self.name("the name of a stream or table")?;
        self.takes(&["EXTENDED"]);
        Ok(Statement::Describe { name })
    }

    fn explain(&mut self) -> Result<Statement> {
        let is_statement = ["SELECT", "CREATE", "INSERT"].iter().any(|word| self.is_word(word));
        let explained = if is_statement {
            Explained::Statement(Box::new(self.statement()?))
        } else {
            Explained::QueryId(self.any_name("a statement or the id of a query")?.text)
        };
        Ok(Statement::Explain(explained))
    }

    fn drop_one(&mut self) -> Result<Statement> {
        if self.takes(&["TYPE"]) {
            let if_exists = self.takes(&["IF", "EXISTS"]);
            return Ok(Statement::DropType { name: self.name("the name of a type")?.text, if_exists });
        }
        if self.takes(&["MODEL"]) {
            let if_exists = self.takes(&["IF", "EXISTS"]);
            return Ok(Statement::DropModel { name: self.name("the name of a model")?, if_exists });
        }
        let kind = self.kind_or_view()?;
        let if_exists = self.takes(&["IF", "EXISTS"]);
        let name = self.name("the name of a stream or table")?;
        let delete_topic = self.takes(&["DELETE", "TOPIC"]);
        Ok(Statement::Drop { kind, name, if_exists, delete_topic })
    }

    fn print(&mut self) -> Result<Statement> {
        let topic = self.resource("a topic")?;
        let from_beginning = self.takes(&["FROM", "BEGINNING"]);
        let interval = if self.takes(&["INTERVAL"]) || self.takes(&["SAMPLE"]) {
            self.whole_number("a number of records")?.max(1)
        } else {
            1
        };
        let limit =
            if self.takes(&["LIMIT"]) { Some(self.whole_number("a number of records")?) } else { None };
        Ok(Statement::Print(Print { topic, from_beginning, interval, limit }))
    }
}
