//! What `SHOW CREATE TABLE` says: the structure of a table in the server's own words.

use bytestring::ByteString;

use super::tokens::{Token, Tokens, unescaped};

/// A table as the catalogue has it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definition {
    /// Its columns, in order.
    pub columns: Vec<ColumnDefinition>,
    /// The columns of its primary key, or else of the first unique index whose columns cannot be null.
    pub key: Vec<ByteString>,
    /// Whether that is its primary key.
    pub has_primary_key: bool,
    /// Its character set.
    pub charset: String,
    /// Its comment, with quotes doubled.
    pub comment: Option<String>,
    /// Its storage engine, in capitals.
    pub engine: String,
    /// Its foreign keys that change its rows when a row of the parent changes.
    pub cascades: Vec<Cascade>,
    /// Whether MariaDB keeps old versions of its rows in it.
    pub is_versioned: bool,
    /// Whether it is a sequence of MariaDB.
    pub is_sequence: bool,
}

/// A column as the catalogue has it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ColumnDefinition {
    /// Its name.
    pub name: ByteString,
    /// Its type without what stands in parentheses, such as `INT UNSIGNED`.
    pub type_name: String,
    /// What stands in parentheses: numbers, or texts in quotes.
    pub arguments: Vec<String>,
    /// The character set, if it is not the table's.
    pub charset: Option<String>,
    /// Whether it may be null.
    pub is_nullable: bool,
    /// Its default.
    pub default: DefaultValue,
    /// Whether it has a default other than null, also one that only the server can calculate.
    pub has_default: bool,
    /// Whether the server calculates its values.
    pub is_generated: bool,
    /// Whether it tells until when a version of a row was current.
    pub is_row_end: bool,
    /// Whether its own definition makes it a key, which only statements of users do.
    pub is_key: bool,
    /// Whether the server numbers the rows.
    pub is_numbered: bool,
    /// Whether updates of the row set it to the time.
    pub is_updated: bool,
    /// Its comment, with quotes doubled.
    pub comment: Option<String>,
}

/// The default of a column.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum DefaultValue {
    /// None, null, or what only the server can calculate.
    #[default]
    None,
    /// A number or text.
    Text(String),
    /// The time at which the row is written.
    Now,
}

/// A foreign key with `CASCADE` or `SET NULL`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cascade {
    /// The name of the constraint.
    pub name: String,
    /// Its columns in its own table.
    pub own_columns: Vec<ByteString>,
    /// The table that it refers to, behind its database if that is another one.
    pub parent: Vec<String>,
    /// The columns of that table.
    pub columns: Vec<String>,
    /// Whether it changes rows when their parent is deleted.
    pub follows_deletes: bool,
    /// Whether it deletes them then.
    pub deletes_rows: bool,
    /// Whether it does so when one of these columns changes.
    pub follows_updates: bool,
}

impl Definition {
    /// Reads the second column of `SHOW CREATE TABLE`; none if it is no table.
    pub fn read(statement: &str) -> Option<Self> {
        let mut tokens = Tokens::read(statement);
        if !tokens.skip_words(&["CREATE"]) {
            return None;
        }
        while !matches!(tokens.next()?, Token::Word(word) if word == "TABLE") {}
        while tokens.next()? != Token::Symbol('(') {}
        let mut definition = Self::default();
        let (mut unique, mut period) = (Vec::new(), None);
        loop {
            match tokens.next()? {
                Token::Name(name) => definition.columns.push(tokens.column(name)),
                Token::Word(word) if word == "PRIMARY" => definition.key = tokens.index(),
                Token::Word(word) if word == "UNIQUE" => unique.push(tokens.index()),
                Token::Word(word) if word == "CONSTRAINT" => definition.cascades.extend(tokens.cascade()),
                Token::Word(word) if word == "PERIOD" => period = tokens.period().or(period),
                _ => {}
            }
            if tokens.end_of_item() != Some(',') {
                break;
            }
        }
        tokens.options(&mut definition);
        // In a key WITHOUT OVERLAPS, the period stands for its end and its start.
        for key in unique.iter_mut().chain([&mut definition.key]) {
            if let Some((name, columns)) = &period
                && key.pop_if(|last| last == name).is_some()
            {
                key.extend(columns.iter().rev().cloned());
            }
        }
        definition.has_primary_key = !definition.key.is_empty();
        if !definition.has_primary_key {
            let is_required = |name: &ByteString| {
                definition.columns.iter().any(|column| column.name == *name && !column.is_nullable)
            };
            let is_key = |index: &Vec<ByteString>| !index.is_empty() && index.iter().all(is_required);
            definition.key = unique.into_iter().find(is_key).unwrap_or_default();
        }
        Some(definition)
    }

    /// The column with this name.
    pub fn column(&self, name: &str) -> Option<&ColumnDefinition> {
        self.columns.iter().find(|column| column.name == name)
    }
}

impl Tokens {
    /// What follows the name of a column.
    pub(super) fn column(&mut self, name: String) -> ColumnDefinition {
        let mut column = ColumnDefinition { name: name.into(), is_nullable: true, ..Default::default() };
        if let Some(Token::Word(word)) = self.next() {
            column.type_name = word;
        }
        if self.skip_symbol('(') {
            while let Some(token) = self.next() {
                match token {
                    Token::Text(text) => column.arguments.push(format!("'{text}'")),
                    Token::Word(word) => column.arguments.push(word),
                    Token::Symbol(')') => break,
                    _ => {}
                }
            }
        }
        loop {
            match self.peek() {
                None | Some(Token::Symbol(',' | ')')) => return column,
                Some(Token::Symbol('(')) => drop(self.skip_group()),
                _ => self.attribute(&mut column),
            }
        }
    }

    fn attribute(&mut self, column: &mut ColumnDefinition) {
        let Some(Token::Word(word)) = self.next() else { return };
        match &*word {
            "UNSIGNED" | "ZEROFILL" | "PRECISION" => {
                column.type_name.push(' ');
                column.type_name.push_str(&word);
            }
            "CHARACTER" | "CHARSET" => {
                self.skip_words(&["SET"]);
                column.charset = self.word();
            }
            "NOT" if self.skip_words(&["NULL"]) => column.is_nullable = false,
            "DEFAULT" if !self.skip_words(&["NULL"]) => {
                (column.default, column.has_default) = (self.default(), true);
            }
            "AS" => {
                column.is_generated = true;
                column.is_row_end = self.skip_words(&["ROW", "END"]);
            }
            "PRIMARY" | "UNIQUE" | "KEY" => column.is_key = true,
            "AFTER" => drop(self.next()),
            "ON" if self.skip_words(&["UPDATE"]) => {
                self.next();
                column.is_updated = true;
            }
            "AUTO_INCREMENT" => column.is_numbered = true,
            "COMMENT" => {
                if let Some(Token::Text(text)) = self.next() {
                    column.comment = Some(text);
                }
            }
            _ => {}
        }
    }

    fn word(&mut self) -> Option<String> {
        match self.next() {
            Some(Token::Word(word)) => Some(word.to_lowercase()),
            _ => None,
        }
    }

    fn default(&mut self) -> DefaultValue {
        match self.next() {
            Some(Token::Text(text)) => DefaultValue::Text(unescaped(&text)),
            Some(Token::Word(word)) => match &*word {
                "CURRENT_TIMESTAMP" => DefaultValue::Now,
                // Bits, and bytes as hexadecimal digits.
                "B" | "X" | "_BINARY" | "_UTF8MB4" => self.default(),
                _ if self.peek() == Some(&Token::Symbol('(')) => DefaultValue::None,
                _ => DefaultValue::Text(word),
            },
            Some(Token::Symbol('(')) => {
                self.back();
                self.skip_group();
                DefaultValue::None
            }
            _ => DefaultValue::None,
        }
    }

    /// The name of a constraint, if it is a foreign key that changes rows.
    fn cascade(&mut self) -> Option<Cascade> {
        let mut cascade = Cascade { name: self.name()?, ..Cascade::default() };
        while self.peek().is_some_and(|token| !matches!(token, Token::Symbol(',' | ')'))) {
            if self.skip_words(&["FOREIGN", "KEY"]) {
                cascade.own_columns = self.index();
            } else if self.skip_words(&["REFERENCES"]) {
                while !self.skip_symbol('(') {
                    if let Token::Name(part) = self.next()? {
                        cascade.parent.push(part);
                    }
                }
                while !self.skip_symbol(')') {
                    if let Token::Name(column) = self.next()? {
                        cascade.columns.push(column);
                    }
                }
            } else if self.skip_words(&["ON", "DELETE"]) {
                cascade.deletes_rows = self.skip_words(&["CASCADE"]);
                cascade.follows_deletes = cascade.deletes_rows || self.skip_words(&["SET"]);
            } else if self.skip_words(&["ON", "UPDATE"]) {
                cascade.follows_updates = self.skip_any(&["CASCADE", "SET"]);
            } else if !self.skip_group() {
                self.next();
            }
        }
        (cascade.follows_deletes || cascade.follows_updates).then_some(cascade)
    }

    /// The name of an application's period, and its two columns.
    fn period(&mut self) -> Option<(ByteString, Vec<ByteString>)> {
        self.skip_words(&["FOR"]);
        let Token::Name(name) = self.next()? else { return None };
        Some((name.into(), self.index()))
    }

    /// The columns of an index; none if it has expressions.
    fn index(&mut self) -> Vec<ByteString> {
        while !matches!(self.peek(), None | Some(Token::Symbol(_))) {
            self.next();
        }
        if !self.skip_symbol('(') {
            return Vec::new();
        }
        let (mut names, mut has_expression) = (Vec::new(), false);
        let mut is_behind_name = false;
        loop {
            match self.next() {
                Some(Token::Name(name)) => {
                    names.push(name.into());
                    is_behind_name = true;
                    continue;
                }
                Some(Token::Symbol('(')) => {
                    // Behind a name it is the length of a prefix.
                    has_expression |= !is_behind_name;
                    self.back();
                    self.skip_group();
                }
                None | Some(Token::Symbol(')')) => break,
                _ => {}
            }
            is_behind_name = false;
        }
        if has_expression { Vec::new() } else { names }
    }

    fn options(&mut self, definition: &mut Definition) {
        while let Some(token) = self.next() {
            let Token::Word(word) = token else { continue };
            definition.is_versioned |= word == "WITH" && self.skip_words(&["SYSTEM", "VERSIONING"]);
            if !self.skip_symbol('=') {
                continue;
            }
            match self.next() {
                Some(Token::Word(charset)) if word == "CHARSET" => {
                    definition.charset = charset.to_lowercase()
                }
                Some(Token::Word(engine)) if word == "ENGINE" => definition.engine = engine,
                Some(Token::Word(value)) if word == "SEQUENCE" => definition.is_sequence = value == "1",
                Some(Token::Text(comment)) if word == "COMMENT" => definition.comment = Some(comment),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARIADB: &str = "CREATE TABLE `od``d` (\n  `id` int(11) NOT NULL AUTO_INCREMENT,\n  \
        `n` int(5) unsigned zerofill NOT NULL DEFAULT 00007 COMMENT 'it''s, (1',\n  \
        `b` bit(5) DEFAULT b'101',\n  `e` enum('a','c,d','it''s') CHARACTER SET latin1 COLLATE latin1_bin DEFAULT 'it''s',\n  \
        `v` int(11) GENERATED ALWAYS AS (`id` * 2) VIRTUAL,\n  `u` char(36) DEFAULT uuid(),\n  \
        `d` decimal(5,3) DEFAULT -1.500,\n  \
        `t` timestamp NOT NULL DEFAULT current_timestamp() ON UPDATE current_timestamp(),\n  \
        `j` longtext DEFAULT NULL CHECK (json_valid(`j`)),\n  PRIMARY KEY (`id`),\n  KEY `k` (`n`)\n\
        ) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci COMMENT='x'";

    #[test]
    fn columns_have_types_defaults_and_comments() {
        let table = Definition::read(MARIADB).unwrap();
        let column = |name: &str| table.column(name).unwrap().clone();
        assert_eq!((table.columns.len(), &*table.key), (9, &["id".into()][..]));
        assert_eq!((&*table.charset, table.comment.as_deref()), ("utf8mb4", Some("x")));
        assert!(column("id").is_numbered && !column("id").is_nullable && column("v").is_nullable);
        let number = column("n");
        assert_eq!(
            (&*number.type_name, &*number.arguments),
            ("INT UNSIGNED ZEROFILL", &["5".to_owned()][..])
        );
        assert_eq!(number.default, DefaultValue::Text("00007".to_owned()));
        assert_eq!(number.comment.as_deref(), Some("it''s, (1"));
        let text = |name: &str| match column(name).default {
            DefaultValue::Text(text) => text,
            other => format!("{other:?}"),
        };
        assert_eq!(
            ["b", "e", "u", "d", "t", "j"].map(text),
            ["101", "it's", "None", "-1.500", "Now", "None"]
        );
        assert_eq!(column("e").arguments, ["'a'", "'c,d'", "'it''s'"]);
        assert_eq!(column("e").charset.as_deref(), Some("latin1"));
        assert!(column("t").is_updated);
    }

    #[test]
    fn mysql_has_comments_with_versions() {
        let statement = "CREATE TABLE `t` (\n  `a` int DEFAULT '5' /*!80023 INVISIBLE */,\n  \
            `g` point NOT NULL /*!80003 SRID 4326 */,\n  UNIQUE KEY `x` ((`a` + 1)),\n  UNIQUE KEY `y` (`a`),\n  \
            UNIQUE KEY `z` (`g`(5))\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*!50100 PARTITION BY KEY () */";
        let table = Definition::read(statement).unwrap();
        assert_eq!(table.column("a").unwrap().default, DefaultValue::Text("5".to_owned()));
        assert_eq!(table.key, ["g"], "the first unique index without nulls");
    }

    #[test]
    fn other_statements_are_no_table() {
        for statement in ["", "CREATE VIEW `v` AS select 1", "CREATE TABLE `a", "CREATE TABLE `a` ("] {
            assert_eq!(Definition::read(statement), None, "{statement}");
        }
    }

    #[test]
    fn cascades_versions_and_periods() {
        let statement = "CREATE TABLE `t` (`id` int NOT NULL, `s` date NOT NULL, `e` date NOT NULL, \
            `until` timestamp(6) GENERATED ALWAYS AS ROW END, PERIOD FOR `p` (`s`, `e`), \
            PRIMARY KEY (`id`,`p` WITHOUT OVERLAPS), PERIOD FOR SYSTEM_TIME (`since`, `until`), \
            CONSTRAINT `a` FOREIGN KEY (`id`) REFERENCES `o` (`id`) ON DELETE NO ACTION, \
            CONSTRAINT `b` FOREIGN KEY (`id`) REFERENCES `o` (`id`) ON UPDATE SET NULL, \
            CONSTRAINT `c` CHECK (`id` > 0)) ENGINE=InnoDB WITH SYSTEM VERSIONING";
        let table = Definition::read(statement).unwrap();
        assert_eq!(table.key, ["id", "e", "s"]);
        let (parent, columns) = (vec!["o".to_owned()], vec!["id".to_owned()]);
        let cascade = Cascade {
            name: "b".to_owned(),
            own_columns: vec!["id".into()],
            parent,
            columns,
            follows_deletes: false,
            deletes_rows: false,
            follows_updates: true,
        };
        assert_eq!(table.cascades, [cascade]);
        assert!(table.is_versioned && table.column("until").unwrap().is_row_end);
        assert_eq!(table.engine, "INNODB");
    }
}
