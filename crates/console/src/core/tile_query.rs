//! What a tile may run. It runs with the rights of its board's viewer, so it must do nothing but read.

use std::collections::BTreeSet;

use super::script::{Part, SqlSession, is_push_query, parts, tokens};

/// Functions that send rows to a language model, at the viewer's cost.
const MODEL_FUNCTIONS: [&str; 3] = ["AI_CLASSIFY", "AI_COMPLETE", "AI_EMBEDDING"];

const QUESTION_STARTS: [&str; 4] = ["SELECT", "WITH", "VALUES", "("];

/// In PostgreSQL's SQL, these words make a `SELECT` or `WITH` write.
const WRITING_WORDS: [&str; 5] = ["INTO", "INSERT", "UPDATE", "DELETE", "MERGE"];

/// The language of a tile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    /// ksqlDB's, for the SQL server.
    Streaming,
    /// PostgreSQL's, for the engine of questions.
    Question,
}

/// One statement that only reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TileQuery {
    /// With the values of its variables.
    pub(crate) sql: String,
    /// What `SET` has set before it.
    pub(crate) session: SqlSession,
    /// Whether it is a push query, which is not repeated.
    pub(crate) is_live: bool,
}

impl Language {
    pub(crate) fn of(name: &str) -> Option<Self> {
        match name {
            "streaming" => Some(Self::Streaming),
            // Stored boards have the second name.
            "postgres" | "question" => Some(Self::Question),
            _ => None,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Streaming => "streaming",
            Self::Question => "question",
        }
    }
}

impl TileQuery {
    /// Finds the query in the text of a tile. The error says why a tile cannot run this text.
    pub(crate) fn read(language: Language, text: &str) -> Result<Self, String> {
        match language {
            Language::Streaming => streaming(text),
            Language::Question => question(text),
        }
    }

    /// Whether it may read a topic, stream or table: all words of the name occur in it. Quotes and case make no difference, and neither
    /// does it matter that the word may be a column.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        words(name).is_subset(&words(&self.sql))
    }

    /// A function in it that asks a model.
    pub(crate) fn model_function(&self) -> Option<&'static str> {
        MODEL_FUNCTIONS.into_iter().find(|function| self.mentions(function))
    }

    /// Whether it may spell a name so that [`mentions`](Self::mentions) misses it, as `E'\x63'` and `U&'\0063'` do in a question.
    pub(crate) fn has_escapes(&self) -> bool {
        ["\\", "U&", "u&"].into_iter().any(|sign| self.sql.contains(sign))
    }
}

fn streaming(text: &str) -> Result<TileQuery, String> {
    let refusal =
        || "a tile is read-only: it accepts one SELECT, optionally preceded by SET and DEFINE".to_owned();
    let mut parts = parts(text);
    let Some(Part::Query(sql)) = parts.pop() else { return Err(refusal()) };
    let mut session = SqlSession::default();
    for part in parts {
        let Part::Change(change) = part else { return Err(refusal()) };
        session.change(change);
    }
    // The checks must see what the server will run.
    let sql = session.expand(&sql);
    session.variables.clear();
    let code = code(&sql);
    if code.first().is_none_or(|word| word != "SELECT") || code.iter().any(|word| word == ";") {
        return Err(refusal());
    }
    let query = TileQuery { is_live: is_push_query(&sql), sql, session };
    match query.model_function() {
        Some(function) => Err(format!(
            "a tile is read-only and cannot use {function}, because it would call the model for every viewer of the \
             board; store the results in a stream with CREATE STREAM … AS SELECT, and query that stream in the tile"
        )),
        None => Ok(query),
    }
}

fn question(text: &str) -> Result<TileQuery, String> {
    check_question(text, &QUESTION_STARTS, "a tile")?;
    Ok(TileQuery { sql: text.to_owned(), session: SqlSession::default(), is_live: false })
}

/// Refuses all but one statement that begins with one of these words and only reads. The error begins with `runner`.
pub(crate) fn check_question(text: &str, starts: &[&str], runner: &str) -> Result<(), String> {
    // PostgreSQL ends these elsewhere than `tokens` does, so they could hide a second statement.
    let is_unclear = |token: &str| match token.as_bytes() {
        [b'$' | b'`', ..] => true,
        [b'\'', ..] => token.contains("\\'"),
        [b'/', b'*', ..] => token[1..].contains("/*") || token.starts_with("/*/"),
        [b'-', b'-', ..] => token.trim_end().contains('\r'),
        _ => false,
    };
    if tokens(text).any(is_unclear) {
        return Err(format!(
            "{runner} does not accept $ or ` outside strings, \\' inside strings, or nested comments"
        ));
    }
    let code = code(text);
    let is_reading = code.first().is_some_and(|word| starts.contains(&word.as_str()))
        && !code.iter().any(|word| word == ";" || WRITING_WORDS.contains(&word.as_str()));
    if !is_reading {
        let words = WRITING_WORDS.join(", ");
        return Err(format!(
            "{runner} is read-only: it accepts one SELECT, in which names such as {words} must be in double quotes"
        ));
    }
    Ok(())
}

/// The tokens in upper case, without white space, comments and the last semicolon.
fn code(sql: &str) -> Vec<String> {
    let is_code =
        |token: &&str| !token.trim().is_empty() && !token.starts_with("--") && !token.starts_with("/*");
    let mut code: Vec<String> = tokens(sql).filter(is_code).map(str::to_uppercase).collect();
    code.pop_if(|last| last == ";");
    code
}

fn words(text: &str) -> BTreeSet<String> {
    let text = text.to_uppercase();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_variables_apply_to_the_query() {
        let text =
            "SET 'auto.offset.reset' = 'earliest'; DEFINE s = 'orders';\nselect * from ${s} emit changes;";
        let query = TileQuery::read(Language::Streaming, text).unwrap();
        assert_eq!((&*query.sql, query.is_live), ("select * from orders emit changes;", true));
        assert_eq!(query.session.properties["auto.offset.reset"], "earliest");
        assert!(!TileQuery::read(Language::Streaming, "SELECT 'emit' FROM a -- EMIT").unwrap().is_live);
    }

    #[test]
    fn streaming_tile_only_reads() {
        for text in [
            "",
            "DROP STREAM a;",
            "INSERT INTO a SELECT * FROM b;",
            "CREATE STREAM c AS SELECT * FROM a;",
            "DROP STREAM a; SELECT * FROM b;",
            "SELECT * FROM b; DROP STREAM a;",
            "SELECT * FROM a; SELECT * FROM b;",
            "DEFINE x = 'a; DROP STREAM a'; SELECT * FROM ${x};",
            "PRINT 'a';",
            "SELECT ai_complete('m', text) FROM a;",
            "DEFINE f = 'AI_'; SELECT ${f}EMBEDDING('m', text) FROM a;",
        ] {
            assert!(
                TileQuery::read(Language::Streaming, text).unwrap_err().starts_with("a tile is read-only"),
                "{text}"
            );
        }
    }

    #[test]
    fn question_tile_only_reads() {
        for text in [
            "select * from a where op = 'delete; now' and b = '$.c'; -- all",
            "with b as (select \"update\" from a) select * from b",
            "(select 1) union (select 2)",
        ] {
            assert!(TileQuery::read(Language::Question, text).is_ok(), "{text}");
        }
        for text in [
            "",
            "insert into a values (1)",
            "copy a to 'file'",
            "explain analyze insert into a values (1)",
            "select * into b from a",
            "with b as (delete from a returning *) select * from b",
            "select 1; drop table a",
            r"select E'\''; drop table a; --'",
            "select $$'$$; drop table a; --'",
            "select /* /* */ ' */ 1; drop table a; --'",
        ] {
            assert!(TileQuery::read(Language::Question, text).is_err(), "{text}");
        }
    }

    #[test]
    fn names_are_found_in_any_spelling() {
        let mentions = |text, name| TileQuery::read(Language::Streaming, text).unwrap().mentions(name);
        assert!(mentions("SELECT * FROM customers;", "CUSTOMERS"));
        assert!(mentions("SELECT * FROM a JOIN`customers-eu`c ON a.id = c.id;", "customers-eu"));
        assert!(mentions("DEFINE s = 'cust'; SELECT * FROM ${s}omers;", "CUSTOMERS"));
        assert!(!mentions("SELECT * FROM customers_per_day;", "CUSTOMERS"));
    }

    #[test]
    fn escapes_are_found() {
        let has_escapes = |name: &str| {
            let sql = format!("select * from latest({name})");
            TileQuery { sql, session: SqlSession::default(), is_live: false }.has_escapes()
        };
        assert_eq!(
            [r"E'\x63'", r"U&'\0063'", "u&'!0063' UESCAPE '!'", "'c'"].map(has_escapes),
            [true, true, true, false]
        );
    }
}
