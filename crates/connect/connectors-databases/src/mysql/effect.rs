//! What statements do to tables without events for their rows, and which clauses of `ALTER TABLE` do nothing of the kind.

use super::definition::ColumnDefinition;
use super::statement::{Parser, TableName};
use super::tokens::Token;

/// What a statement does to one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Effect {
    /// The log has the statement in place of the rows. The table's name is empty if the statement calls a function.
    Written,
    Created {
        is_conditional: bool,
    },
    Dropped {
        is_conditional: bool,
    },
    /// The table's name is empty.
    DatabaseDropped,
    Truncated,
    Renamed(TableName),
    /// These words remove rows, or bring others.
    RowsMoved(&'static str),
    /// This clause changes the values of rows, or is not known to leave them alone.
    Rewritten(String),
    ColumnAdded(ColumnDefinition),
    ColumnDropped(String),
    /// With the former name and the new one.
    ColumnRenamed(String, String),
    /// The column with this name gets a new definition.
    ColumnChanged(String, ColumnDefinition),
    KeyChanged,
    /// A unique index may have come or gone, which is the key of a table without a primary key.
    IndexChanged,
    ForeignKeyDropped,
}

/// The first words of clauses that change no row.
const HARMLESS: &[&str] = &[
    "ALGORITHM",
    "ALTER",
    "ANALYZE",
    "AUTOEXTEND_SIZE",
    "AUTO_INCREMENT",
    "AVG_ROW_LENGTH",
    "CHARACTER",
    "CHARSET",
    "CHECK",
    "CHECKSUM",
    "COALESCE",
    "COLLATE",
    "COMMENT",
    "COMPRESSION",
    "DEFAULT",
    "DELAY_KEY_WRITE",
    "DISABLE",
    "ENABLE",
    "ENCRYPTED",
    "ENCRYPTION",
    "ENGINE",
    "FORCE",
    "KEY_BLOCK_SIZE",
    "LOCK",
    "MAX_ROWS",
    "MIN_ROWS",
    "OPTIMIZE",
    "PACK_KEYS",
    "PAGE_CHECKSUM",
    "PAGE_COMPRESSED",
    "PARTITION",
    "REBUILD",
    "REMOVE",
    "REORGANIZE",
    "ROW_FORMAT",
    "STATS_AUTO_RECALC",
    "STATS_PERSISTENT",
    "STATS_SAMPLE_PAGES",
    "TABLESPACE",
    "TRANSACTIONAL",
    "WITH",
    "WITHOUT",
];

/// The first words of clauses that remove rows or bring others, and what users call them.
const MOVES: [(&[&str], &str); 6] = [
    (&["DROP", "PARTITION"], "DROP PARTITION"),
    (&["TRUNCATE"], "TRUNCATE PARTITION"),
    (&["EXCHANGE"], "EXCHANGE PARTITION"),
    (&["CONVERT", "PARTITION"], "CONVERT PARTITION"),
    (&["DISCARD"], "DISCARD TABLESPACE"),
    (&["IMPORT"], "IMPORT TABLESPACE"),
];

impl Parser<'_> {
    /// Notes the effects of the clauses of `ALTER TABLE`. Returns the name that the table has then.
    pub(super) fn alterations(&mut self, table: TableName) -> TableName {
        self.skip(&["NOWAIT"]);
        if self.tokens.skip_words(&["WAIT"]) {
            self.tokens.next();
        }
        let (mut effects, mut name) = (Vec::new(), None);
        // Commas in the last clause of these kinds separate names.
        while self.tokens.peek().is_some()
            && !self.tokens.skip_any(&["ORDER", "REORGANIZE", "REBUILD", "OPTIMIZE"])
        {
            if let Some((_, words)) = MOVES.iter().find(|(words, _)| self.tokens.skip_words(words)) {
                effects.push(Effect::RowsMoved(words));
                let other = self.tokens.skip_to(&["TABLE"]).and_then(|()| self.table());
                self.effects.extend(other.map(|other| (other, Effect::RowsMoved(words))));
                break;
            }
            if self.clause(&mut effects, &mut name).is_none() {
                effects.push(Effect::Rewritten("an unrecognized clause".to_owned()));
            }
            while self.tokens.end_of_item() == Some(')') {}
        }
        self.effects.extend(effects.into_iter().map(|effect| (table.clone(), effect)));
        let Some(name) = name.filter(|name| *name != table) else { return table };
        self.effects.push((table, Effect::Renamed(name.clone())));
        name
    }

    fn clause(&mut self, effects: &mut Vec<Effect>, name: &mut Option<TableName>) -> Option<()> {
        let Token::Word(verb) = self.tokens.next()? else { return None };
        match &*verb {
            "ADD" => self.added(effects)?,
            "DROP" => effects.extend(self.removed()),
            "MODIFY" | "CHANGE" => {
                self.skip(&["COLUMN", "IF", "EXISTS"]);
                let old = self.tokens.name()?;
                let new = if verb == "CHANGE" { self.tokens.name()? } else { old.clone() };
                effects.push(Effect::ColumnChanged(old, self.tokens.column(new)));
            }
            "RENAME" if self.tokens.skip_words(&["COLUMN"]) => {
                self.skip(&["IF", "EXISTS"]);
                let old = self.tokens.name()?;
                self.skip(&["TO"]);
                effects.push(Effect::ColumnRenamed(old, self.tokens.name()?));
            }
            "RENAME" if self.tokens.skip_any(&["INDEX", "KEY"]) => {}
            "RENAME" => {
                self.skip(&["TO", "AS"]);
                *name = Some(self.table()?);
            }
            "CONVERT" if self.tokens.skip_words(&["TABLE"]) => {
                let other = self.table()?;
                self.effects.push((other, Effect::Dropped { is_conditional: false }));
                effects.push(Effect::RowsMoved("CONVERT TABLE"));
            }
            "CONVERT" => {
                self.skip(&["TO", "CHARACTER", "SET", "CHARSET"]);
                // It has the characters of all others.
                if !self.tokens.name()?.eq_ignore_ascii_case("utf8mb4") {
                    effects.push(Effect::Rewritten("CONVERT TO CHARACTER SET".to_owned()));
                }
            }
            _ if HARMLESS.contains(&&*verb) => {}
            _ => effects.push(Effect::Rewritten(verb)),
        }
        Some(())
    }

    fn added(&mut self, effects: &mut Vec<Effect>) -> Option<()> {
        const CONSTRAINTS: [&str; 4] = ["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"];
        if self.tokens.skip_words(&["CONSTRAINT"]) {
            self.tokens.skip_to(&CONSTRAINTS)?;
            self.tokens.back();
        }
        if self.tokens.skip_words(&["PRIMARY"]) {
            effects.push(Effect::KeyChanged);
        } else if self.tokens.skip_words(&["UNIQUE"]) {
            effects.push(Effect::IndexChanged);
        } else if !self.tokens.skip_any(&[
            "INDEX",
            "KEY",
            "FULLTEXT",
            "SPATIAL",
            "FOREIGN",
            "CHECK",
            "PARTITION",
        ]) && !self.tokens.skip_words(&["SYSTEM", "VERSIONING"])
            && !self.tokens.skip_words(&["PERIOD", "FOR"])
            && !self.tokens.skip_words(&["PERIOD", "IF", "NOT", "EXISTS", "FOR"])
        {
            self.skip(&["COLUMN", "IF", "NOT", "EXISTS"]);
            let is_list = self.tokens.skip_symbol('(');
            loop {
                let name = self.tokens.name()?;
                effects.push(Effect::ColumnAdded(self.tokens.column(name)));
                if !is_list || !self.tokens.skip_symbol(',') {
                    break;
                }
            }
        }
        Some(())
    }

    fn removed(&mut self) -> Option<Effect> {
        const WITHOUT_EFFECT: [&[&str]; 4] =
            [&["CHECK"], &["SYSTEM", "VERSIONING"], &["PERIOD", "FOR"], &["PERIOD", "IF", "EXISTS", "FOR"]];
        if WITHOUT_EFFECT.iter().any(|words| self.tokens.skip_words(words)) {
            return None;
        }
        if self.tokens.skip_words(&["PRIMARY"]) {
            return Some(Effect::KeyChanged);
        }
        if self.tokens.skip_words(&["FOREIGN"]) {
            return Some(Effect::ForeignKeyDropped);
        }
        let is_index = self.tokens.skip_any(&["INDEX", "KEY", "CONSTRAINT"]);
        self.skip(&["COLUMN", "IF", "EXISTS"]);
        Some(match self.tokens.name().unwrap_or_default() {
            name if !is_index => Effect::ColumnDropped(name),
            name if name.eq_ignore_ascii_case("PRIMARY") => Effect::KeyChanged,
            _ => Effect::IndexChanged,
        })
    }
}

/// Types of which each holds all values of those before it.
const LADDERS: [&[&str]; 3] = [
    &["TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT"],
    &["TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT"],
    &["TINYBLOB", "BLOB", "MEDIUMBLOB", "LONGBLOB"],
];

impl ColumnDefinition {
    /// Whether the rows that a table has when it gets this column have null in it.
    pub(super) fn starts_as_null(&self) -> bool {
        self.is_nullable
            && !(self.has_default || self.is_generated || self.is_numbered || self.type_name == "SERIAL")
    }

    /// Whether all values stay as they are when the column gets the new definition. `charset` is that of the table.
    pub(super) fn fits_into(&self, new: &Self, charset: &str) -> bool {
        let [old_charset, new_charset] =
            [self, new].map(|column| column.charset.as_deref().unwrap_or(charset));
        self.name == new.name
            && (new.is_nullable || !self.is_nullable)
            && (self.is_numbered || !new.is_numbered)
            && !new.is_generated
            && (old_charset == new_charset || new_charset == "utf8mb4")
            && self.type_fits_into(new)
    }

    fn type_fits_into(&self, new: &Self) -> bool {
        let [(old_type, old_sign), (new_type, new_sign)] = [self, new].map(|column| {
            let (name, sign) = column.type_name.split_once(' ').unwrap_or((&column.type_name, ""));
            (if name == "INTEGER" { "INT" } else { name }, sign)
        });
        let number = |column: &Self, at: usize| {
            column.arguments.get(at).and_then(|text| text.parse().ok()).unwrap_or(0_i64)
        };
        let is_higher = |ladder: &&[&str]| {
            ladder.iter().skip_while(|name| **name != old_type).any(|name| *name == new_type)
        };
        old_sign == new_sign
            && match (old_type, new_type) {
                ("CHAR" | "VARCHAR", "VARCHAR") | ("CHAR", "CHAR") | ("VARBINARY", "VARBINARY") => {
                    number(self, 0) <= number(new, 0)
                }
                ("CHAR" | "VARCHAR", "TEXT" | "MEDIUMTEXT" | "LONGTEXT") => true,
                ("DECIMAL", "DECIMAL") => {
                    let whole = |column| number(column, 0) - number(column, 1);
                    whole(self) <= whole(new) && number(self, 1) <= number(new, 1)
                }
                ("ENUM", "ENUM") | ("SET", "SET") => new.arguments.starts_with(&self.arguments),
                _ => LADDERS.iter().any(is_higher) || old_type == new_type && self.arguments == new.arguments,
            }
    }
}
