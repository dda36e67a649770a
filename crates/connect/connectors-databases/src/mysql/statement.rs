//! Which tables a statement changes. Only so much of it is read: the new structure comes from the catalogue.

use bytestring::ByteString;

use super::effect::Effect;
use super::structure::Action;
use super::tokens::{Token, Tokens};
use crate::databases::mysql::quoted;

/// A statement in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Statement {
    Begin,
    Commit,
    Rollback,
    /// It changes the structure of these tables.
    Tables(Vec<TableStatement>),
    /// It changes an index of this table.
    Index(TableName, String),
    /// It empties this table.
    Truncate(TableName),
    /// It creates or drops this database.
    Database(ByteString, String),
    /// It changes the defaults of a database.
    AlterDatabase(String),
    /// It changes nothing that events tell.
    Other,
}

/// A database and a table in it.
pub(super) type TableName = (ByteString, ByteString);

/// What a statement does to one table, and its part of the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TableStatement {
    pub(super) action: Action,
    pub(super) table: TableName,
    pub(super) text: String,
}

impl Statement {
    /// Reads a statement that ran in this database. Also returns what it does to tables without events for their rows.
    pub(super) fn read(text: &str, database: &ByteString, names: Names) -> (Self, Vec<(TableName, Effect)>) {
        let statement = match text.trim() {
            text if text.eq_ignore_ascii_case("BEGIN") => Self::Begin,
            text if text.eq_ignore_ascii_case("COMMIT") => Self::Commit,
            text if text.eq_ignore_ascii_case("ROLLBACK") => Self::Rollback,
            text => match Parser::new(text, database, names) {
                Some(mut parser) => return (parser.statement().unwrap_or(Self::Other), parser.effects),
                None => Self::Other,
            },
        };
        (statement, Vec::new())
    }
}

/// How a server keeps the names of databases and tables: `lower_case_table_names`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Names {
    /// As statements have them.
    #[default]
    AsWritten,
    /// In lower case.
    LowerCase,
}

pub(super) struct Parser<'a> {
    text: &'a str,
    /// Where this text begins in the one that the tokens know.
    offset: usize,
    database: &'a ByteString,
    names: Names,
    pub(super) tokens: Tokens,
    pub(super) effects: Vec<(TableName, Effect)>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, database: &'a ByteString, names: Names) -> Option<Self> {
        let mut tokens = Tokens::read(text);
        // MariaDB's SET STATEMENT … FOR, before the statement itself.
        if tokens.skip_words(&["SET", "STATEMENT"]) {
            tokens.skip_to(&["FOR"])?;
        }
        let offset = tokens.place()?;
        let text = text.get(offset..)?.trim().trim_end_matches(';');
        Some(Self { text, offset, database, names, tokens, effects: Vec::new() })
    }

    fn statement(&mut self) -> Option<Statement> {
        let Token::Word(verb) = self.tokens.next()? else { return None };
        match &*verb {
            "XA" => return self.tokens.skip_words(&["START"]).then_some(Statement::Begin),
            "INSERT" | "REPLACE" | "UPDATE" | "DELETE" | "LOAD" | "WITH" | "SELECT" | "DO" => {
                self.written_tables(&verb);
                return None;
            }
            _ => {}
        }
        let replaces = self.tokens.skip_words(&["OR", "REPLACE"]);
        self.skip(&["ONLINE", "OFFLINE"]);
        let (ignores, is_unique) = (self.tokens.skip_words(&["IGNORE"]), self.tokens.skip_words(&["UNIQUE"]));
        self.skip(&["ONLINE", "FULLTEXT", "SPATIAL", "VECTOR"]);
        let text = self.text.to_owned();
        if verb == "TRUNCATE" {
            self.skip(&["TABLE"]);
            let table = self.table()?;
            self.effects.push((table.clone(), Effect::Truncated));
            return Some(Statement::Truncate(table));
        }
        let Token::Word(object) = self.tokens.next()? else { return None };
        match (&*verb, &*object) {
            ("CREATE", "TABLE") => {
                let is_conditional = self.tokens.skip_words(&["IF", "NOT", "EXISTS"]);
                let table = self.table()?;
                if replaces {
                    self.effects.push((table.clone(), Effect::Dropped { is_conditional: true }));
                }
                self.effects.push((table.clone(), Effect::Created { is_conditional }));
                // With binlog_format=ROW, the server logs the columns in place of the query, and then the rows.
                if self.tokens.skip_to(&["SELECT", "TABLE"]).is_some() {
                    self.effects.push((table.clone(), Effect::Written));
                }
                Some(Statement::Tables(vec![TableStatement { action: Action::Create, table, text }]))
            }
            ("ALTER", "TABLE") => {
                self.skip(&["IF", "EXISTS"]);
                let table = self.table()?;
                if ignores {
                    self.effects.push((table.clone(), Effect::RowsMoved("ALTER IGNORE TABLE")));
                }
                let table = self.alterations(table);
                Some(Statement::Tables(vec![TableStatement { action: Action::Alter, table, text }]))
            }
            ("DROP", "TABLE" | "TABLES") => self.dropped().map(Statement::Tables),
            ("RENAME", "TABLE" | "TABLES") => self.renamed().map(Statement::Tables),
            ("CREATE" | "DROP", "INDEX") => {
                let is_primary = self.tokens.name()?.eq_ignore_ascii_case("PRIMARY");
                self.tokens.skip_to(&["ON"])?;
                let table = self.table()?;
                if is_primary {
                    self.effects.push((table.clone(), Effect::KeyChanged));
                } else if is_unique || replaces || verb == "DROP" {
                    self.effects.push((table.clone(), Effect::IndexChanged));
                }
                Some(Statement::Index(table, text))
            }
            ("CREATE" | "DROP", "DATABASE" | "SCHEMA") => {
                self.skip(&["IF", "NOT", "EXISTS"]);
                let name = self.tokens.name()?;
                let name = self.kept(name);
                if replaces || verb == "DROP" {
                    self.effects.push(((name.clone(), ByteString::new()), Effect::DatabaseDropped));
                }
                Some(Statement::Database(name, text))
            }
            ("ALTER", "DATABASE" | "SCHEMA") => Some(Statement::AlterDatabase(text)),
            _ => None,
        }
    }

    /// Notes the tables that a statement may write: all that it joins, if it updates or deletes.
    fn written_tables(&mut self, verb: &str) {
        // Old versions of rows have no events.
        if verb == "DELETE" && self.tokens.skip_words(&["HISTORY", "FROM"]) {
            return;
        }
        match verb {
            "LOAD" => drop(self.tokens.skip_to(&["TABLE"])),
            "WITH" => drop(self.tokens.skip_to(&["UPDATE", "DELETE"])),
            _ => {}
        }
        self.skip(&["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO"]);
        let mut tables = Vec::new();
        if matches!(verb, "INSERT" | "REPLACE" | "LOAD") {
            tables.extend(self.table());
        }
        // Before the FROM of a DELETE stand aliases.
        let mut is_table_next = verb != "DELETE" || self.tokens.skip_to(&["FROM"]).is_some();
        while matches!(verb, "UPDATE" | "DELETE" | "WITH") && self.tokens.peek().is_some() {
            if self.tokens.skip_any(&["SET", "WHERE", "ORDER", "RETURNING"]) {
                break;
            }
            if self.tokens.skip_any(&["FROM", "USING", "JOIN", "STRAIGHT_JOIN"])
                || self.tokens.skip_symbol(',')
            {
                is_table_next = true;
            } else if self.tokens.skip_symbol('(') {
                // Joins may stand in parentheses.
            } else if std::mem::take(&mut is_table_next) {
                tables.extend(self.table());
            } else {
                self.tokens.next();
            }
        }
        if tables.is_empty() {
            tables.push((self.database.clone(), ByteString::new()));
        }
        self.effects.extend(tables.into_iter().map(|table| (table, Effect::Written)));
    }

    pub(super) fn skip(&mut self, words: &[&str]) {
        while self.tokens.skip_any(words) {}
    }

    /// Each table is dropped by a statement of its own, as Debezium tells it.
    fn dropped(&mut self) -> Option<Vec<TableStatement>> {
        let is_conditional = self.tokens.skip_words(&["IF", "EXISTS"]);
        let condition = if is_conditional { "IF EXISTS " } else { "" };
        let mut tables = Vec::new();
        loop {
            let table = self.table()?;
            let (database, name) = (quoted(&table.0), quoted(&table.1));
            let text = format!("DROP TABLE {condition}{database}.{name}");
            self.effects.push((table.clone(), Effect::Dropped { is_conditional }));
            tables.push(TableStatement { action: Action::Drop, table, text });
            if !self.tokens.skip_symbol(',') {
                return Some(tables);
            }
        }
    }

    /// Each table is renamed by a statement of its own, as Debezium tells it.
    fn renamed(&mut self) -> Option<Vec<TableStatement>> {
        self.skip(&["IF", "EXISTS"]);
        let start = self.tokens.place()?;
        let verb = self.text.get(..start - self.offset)?;
        let mut tables = Vec::new();
        loop {
            let begin = self.tokens.place()? - self.offset;
            let old = self.table()?;
            self.tokens.skip_to(&["TO"])?;
            let table = self.table()?;
            self.effects.push((old, Effect::Renamed(table.clone())));
            let end = self.tokens.place().map_or(self.text.len(), |place| place - self.offset);
            let text = format!("{verb}{}", self.text.get(begin..end)?.trim_end());
            tables.push(TableStatement { action: Action::Alter, table, text });
            if !self.tokens.skip_symbol(',') {
                return Some(tables);
            }
        }
    }

    /// A table, perhaps behind its database and a dot. Words hold their dots: `shop.orders`, but also `shop.` before a name in quotes.
    pub(super) fn table(&mut self) -> Option<TableName> {
        let mut parts = vec![String::new()];
        loop {
            match self.tokens.next_as_written()? {
                Token::Word(word) => {
                    let mut words = word.split('.');
                    parts.last_mut()?.push_str(words.next()?);
                    parts.extend(words.map(str::to_owned));
                }
                Token::Name(name) | Token::Text(name) => parts.last_mut()?.push_str(&name),
                Token::Symbol(_) => return None,
            }
            let goes_on = matches!(self.tokens.peek(), Some(Token::Word(word)) if word.starts_with('.'));
            if !goes_on && parts.last().is_some_and(|part| !part.is_empty()) {
                break;
            }
        }
        let table = parts.pop()?;
        let database = parts.pop().map_or_else(|| self.database.clone(), |name| self.kept(name));
        Some((database, self.kept(table)))
    }

    fn kept(&self, name: String) -> ByteString {
        if self.names == Names::LowerCase { name.to_lowercase() } else { name }.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Statement {
        Statement::read(text, &"shop".into(), Names::AsWritten).0
    }

    /// The tables with what happens to them.
    #[track_caller]
    fn check(text: &str, expected: &str) {
        let name = |(database, table): &TableName| format!("{database}/{table}");
        let seen = match read(text) {
            Statement::Tables(tables) => {
                let one = |table: &TableStatement| format!("{:?} {}", table.action, name(&table.table));
                tables.iter().map(one).collect::<Vec<_>>().join(", ")
            }
            Statement::Index(table, _) => format!("Index {}", name(&table)),
            Statement::Truncate(table) => format!("Truncate {}", name(&table)),
            Statement::Database(database, _) => format!("Database {database}"),
            Statement::AlterDatabase(_) => "AlterDatabase".to_owned(),
            other => format!("{other:?}"),
        };
        assert_eq!(seen, expected, "{text}");
    }

    #[test]
    fn tables_are_found() {
        check("create table a (id int)", "Create shop/a");
        check("CREATE OR REPLACE TABLE IF NOT EXISTS `o``d`.`d.e` (id int)", "Create o`d/d.e");
        check("/* hint */ alter table other.größe add column rename_ int", "Alter other/größe");
        check("ALTER TABLE other . a RENAME COLUMN b TO c, rename to `new`", "Alter shop/new");
        check("DROP TABLE IF EXISTS `a`,other.`b` /* generated by server */", "Drop shop/a, Drop other/b");
        check("rename table a to b, c to other.d", "Alter shop/b, Alter other/d");
        check(
            "SET STATEMENT max_statement_time=1 FOR create unique index i using btree on a (b)",
            "Index shop/a",
        );
        check("truncate a", "Truncate shop/a");
        check("TRUNCATE TABLE `a`", "Truncate shop/a");
        check("create database if not exists x", "Database x");
    }

    #[test]
    fn other_statements_change_nothing() {
        for text in [
            "create temporary table a (b int)",
            "create view a as select 1",
            "flush tables",
            "",
            "'",
            "drop table",
        ] {
            check(text, "Other");
        }
        check(" begin ", "Begin");
        check("XA START X'61',X'',1", "Begin");
    }

    #[test]
    fn each_table_has_its_text() {
        let Statement::Tables(tables) = read("drop table if exists a, b;") else {
            panic!("no tables");
        };
        assert_eq!(tables[1].text, "DROP TABLE IF EXISTS `shop`.`b`");
        let text = "/* x */ rename table a to b , c to d";
        let Statement::Tables(tables) = read(text) else { panic!("no tables") };
        assert_eq!((&*tables[0].text, &*tables[1].text), ("rename table a to b", "rename table c to d"));
    }

    #[test]
    fn statements_name_the_tables_that_they_write() {
        for (text, expected) in [
            ("insert ignore into a(id) select id from b", "shop.a"),
            ("replace other.a values ('\\')", "other.a"),
            ("--\nupdate a x join `b` on x.id = b.id, c set x.v = 1, b.v = 2", "shop.a shop.b shop.c"),
            ("delete quick from a where id in (select id from b)", "shop.a"),
            ("delete x from (a as x join b) where 1", "shop.a shop.b"),
            ("with n as (select 1) update A set v = 1", "shop.a"),
            ("LOAD DATA INFILE 'f' INTO TABLE `a` FIELDS TERMINATED BY ','", "shop.a"),
            ("create table a select 1", "shop.a"),
            ("SELECT `shop`.`f`()", "shop."),
            ("delete history from a", ""),
            ("create table a like b", ""),
        ] {
            let (_, effects) = Statement::read(text, &"shop".into(), Names::LowerCase);
            let written = effects.iter().filter(|(_, effect)| *effect == Effect::Written);
            let names: Vec<_> = written.map(|((database, table), _)| format!("{database}.{table}")).collect();
            assert_eq!(names.join(" "), expected, "{text}");
        }
    }
}
