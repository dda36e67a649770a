//! Splits a text into statements, and tells questions from the commands of a session.

use std::sync::Arc;

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use crate::error::{QueryError, Result, code};
use crate::postgres::CopyOptions;
use crate::settings::READ_ONLY;
use crate::views::statement::ViewStatement;

pub(crate) const TEXT_BYTES_MAX: usize = 1 << 20;

/// Names, keywords and operators of one statement. Each can add a level to its syntax tree.
const WORDS_MAX: usize = 20_000;

/// Joins and set operations of one statement.
const TABLES_MAX: usize = 250;

/// By a recursive question with this name, asyncpg asks for the items of array types. The types that it
/// follows there do not exist here.
pub(crate) const TYPE_LOOKUP: &str = "typeinfo_tree";
const TYPE_LOOKUP_TEXT: &str = "SELECT oid::int8 AS oid, 'pg_catalog' AS ns, typname AS name, 'b' AS kind, NULL::int AS basetype, \
    typelem::int8 AS elemtype, ',' AS elemdelim, NULL::int AS range_subtype, NULL::text AS attrtypoids, NULL::text AS attrnames, \
    0 AS depth, NULL::text AS basetype_name, NULL::text AS elemtype_name, NULL::text AS range_subtype_name \
    FROM pg_catalog.pg_type AS typeinfo_tree WHERE oid = ANY($1)";

/// `SELECT`, `WITH`, `VALUES`, `EXPLAIN` of these, or a statement about a materialized view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    pub(crate) text: Arc<str>,
    /// Its names and keywords, in lower case.
    words: Arc<[String]>,
    /// The highest `$n` in it.
    pub(crate) parameter_count: usize,
    view: Option<Arc<ViewStatement>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Statement {
    Question(Question),
    /// Creates, drops or waits for a materialized view.
    View(Question),
    /// `COPY … TO STDOUT`
    Copy(Question, CopyOptions),
    /// Without a value, it resets the setting.
    Set(String, Option<String>),
    /// `SET LOCAL`, which lasts until the transaction ends.
    Local(Box<Self>),
    ResetAll,
    Show(String),
    /// Whether the client expects all questions of the transaction to see the same moment.
    Begin {
        wants_snapshot: bool,
        /// The value of `transaction_read_only`, if it names one.
        read_only: Option<String>,
    },
    /// `COMMIT` or `ROLLBACK`.
    End(&'static str),
    Declare {
        cursor: String,
        question: Question,
        is_held: bool,
    },
    /// Without a count, all rows.
    Fetch(String, Option<usize>),
    /// Without a name, all cursors.
    Close(Option<String>),
    /// Without a name, all prepared statements.
    Deallocate(Option<String>),
    DiscardAll,
    Savepoint(String),
    Release(String),
    RollbackToSavepoint(String),
    /// A command without effect, with the tag that confirms it.
    Ignored(&'static str),
}

impl Question {
    /// Reads a text that has one question.
    ///
    /// # Errors
    ///
    /// It has none, or several statements.
    pub fn new(text: &str) -> Result<Self, QueryError> {
        <[Self; 1]>::try_from(Self::script(text)?).map(|[question]| question).map_err(|_| no_question())
    }

    /// Reads a text that has one or more.
    ///
    /// # Errors
    ///
    /// It has none, or a statement that only a session of PostgreSQL's protocol runs.
    pub fn script(text: &str) -> Result<Vec<Self>, QueryError> {
        let question = |statement| match statement {
            Statement::Question(question) | Statement::View(question) => Ok(question),
            _ => Err(no_question()),
        };
        let questions = Statement::split(text)?.into_iter().map(question).collect::<Result<Vec<_>>>()?;
        if questions.is_empty() { Err(no_question()) } else { Ok(questions) }
    }

    /// The words that confirm it, if it has no rows, such as `CREATE MATERIALIZED VIEW`.
    pub fn tag(&self) -> Option<&'static str> {
        self.view()?.tag()
    }

    /// Whether it is a `SUBSCRIBE`, whose rows have no end.
    pub fn is_endless(&self) -> bool {
        matches!(self.view(), Some(ViewStatement::Subscribe { .. }))
    }

    /// Whether it mostly waits for a view, so that the limits on the time and the number of queries do not apply.
    pub(crate) fn waits(&self) -> bool {
        self.is_endless() || self.tag().is_some_and(|tag| tag != "INSERT")
    }

    pub(crate) fn view(&self) -> Option<&ViewStatement> {
        self.view.as_deref()
    }

    /// Refuses a statement without rows.
    fn with_rows(self) -> Result<Self> {
        if self.tag().is_some() { Err(no_question()) } else { Ok(self) }
    }

    fn of(tokens: &[Token]) -> Result<Self> {
        let is_value = |token: &&Token| {
            matches!(
                token,
                Token::Whitespace(_)
                    | Token::Comma
                    | Token::Number(..)
                    | Token::SingleQuotedString(_)
                    | Token::Placeholder(_)
            )
        };
        let words: Vec<String> = tokens.iter().filter_map(word).map(|word| word.to_lowercase()).collect();
        let tables = words
            .iter()
            .filter(|word| ["join", "union", "except", "intersect", "from"].contains(&word.as_str()));
        if tables.count() > TABLES_MAX || tokens.iter().filter(|token| !is_value(token)).count() > WORDS_MAX {
            let limits = format!(
                "the statement exceeds the maximum of {WORDS_MAX} identifiers and operators, or of {TABLES_MAX} tables"
            );
            return Err(QueryError::new(code::LIMIT, limits));
        }
        let number = |token: &Token| match token {
            Token::Placeholder(name) => name.strip_prefix('$')?.parse::<u16>().ok(),
            _ => None,
        };
        let parameter_count = tokens.iter().filter_map(number).max().unwrap_or(0).into();
        let (places, plain): (Vec<usize>, Vec<String>) = tokens
            .iter()
            .enumerate()
            .filter(|(_, token)| !is_space(token))
            .map(|(place, token)| (place, plain(token)))
            .unzip();
        let text = |range: std::ops::Range<usize>| {
            let [start, end] =
                [range.start, range.end].map(|index| places.get(index).copied().unwrap_or(tokens.len()));
            tokens[start..end].iter().map(written).collect()
        };
        let view =
            ViewStatement::read(&plain.iter().map(String::as_str).collect::<Vec<_>>(), &text).transpose()?;
        Ok(Self {
            view: view.map(Arc::new),
            text: tokens.iter().map(written).collect::<String>().into(),
            words: words.into(),
            parameter_count,
        })
    }

    /// Whether it may name this table.
    pub fn may_name(&self, table: &str) -> bool {
        let name = table.to_lowercase();
        self.mentions(&name) || name.split('.').all(|part| self.mentions(part))
    }

    pub(crate) fn calls_model(&self) -> bool {
        self.words.iter().any(|word| crate::dialect::models::usage_of(word).is_some())
    }

    /// Whether it has this name, which is in lower case.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        self.words.iter().any(|word| word == name)
    }
}

impl Statement {
    pub(crate) fn split(text: &str) -> Result<Vec<Self>> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!("the statement exceeds the maximum of {TEXT_BYTES_MAX} bytes"),
            ));
        }
        // Without unescaping, the tokens give the text of each statement again.
        let tokens = Tokenizer::new(&PostgreSqlDialect {}, text)
            .with_unescape(false)
            .tokenize()
            .map_err(ParserError::from)?;
        if tokens.iter().any(|token| written(token).contains('\0')) {
            return Err(QueryError::new(code::SYNTAX, "a statement cannot contain a null character"));
        }
        let statements = tokens.split(|token| *token == Token::SemiColon);
        statements.filter(|tokens| !tokens.iter().all(is_space)).map(Self::of).collect()
    }

    pub(crate) fn of(tokens: &[Token]) -> Result<Self> {
        let texts: Vec<String> = tokens.iter().filter(|token| !is_space(token)).map(plain).collect();
        let words: Vec<&str> = texts.iter().map(String::as_str).collect();
        let named = |name: &str| (name != "all").then(|| name.to_owned());
        let read_only = words.windows(2).find_map(|pair| match pair {
            ["read", "only"] => Some("on".to_owned()),
            ["read", "write"] => Some("off".to_owned()),
            _ => None,
        });
        Ok(match words[..] {
            ["with", "recursive", TYPE_LOOKUP, ..] => Self::Question(Question::new(TYPE_LOOKUP_TEXT)?),
            ["select" | "with" | "values" | "explain" | "(", ..] => Self::Question(Question::of(tokens)?),
            ["create" | "drop" | "alter" | "refresh" | "subscribe" | "insert", ..]
            | ["show", "create" | "models", ..]
                if let question = Question::of(tokens)?
                    && question.view.is_some() =>
            {
                if question.tag().is_some() {
                    Self::View(question)
                } else {
                    Self::Question(question)
                }
            }
            ["show", "materialized", "views"] => Self::Question(Question::new(
                "SELECT name, state, behind, left_out, key, partitions, owner, problem FROM pg_stat_views ORDER BY 1",
            )?),
            ["show", kinds @ ("objects" | "sources" | "views" | "alerts")] => {
                let pattern = match kinds {
                    "objects" => "%",
                    "sources" => "source|table",
                    other => other.trim_end_matches('s'),
                };
                Self::Question(Question::new(&format!(
                    "SELECT * FROM pg_objects WHERE kind SIMILAR TO '{pattern}' ORDER BY 1"
                ))?)
            }
            ["show", "indexes" | "index", ref rest @ ..] => {
                let view = rest.get(1..).map_or_else(
                    || "tablename".to_owned(),
                    |name| format!("'{}'", name.concat().replace('\'', "''")),
                );
                Self::Question(Question::new(&format!(
                    "SELECT tablename, indexname, indexdef FROM pg_indexes WHERE tablename = {view} ORDER BY 1, 2"
                ))?)
            }
            ["table", ..] => Self::Question(Question::new(&format!("SELECT * FROM {}", after(tokens, 1)))?),
            ["copy", ..] => copy(tokens)?,
            ["begin" | "start", ..] => Self::Begin {
                wants_snapshot: words.contains(&"repeatable") || words.contains(&"serializable"),
                read_only,
            },
            ["rollback", .., "to", name] | ["rollback", .., "to", "savepoint", name] => {
                Self::RollbackToSavepoint(name.to_owned())
            }
            ["commit" | "end", ..] => Self::End("COMMIT"),
            ["rollback" | "abort", ..] => Self::End("ROLLBACK"),
            ["savepoint", name] => Self::Savepoint(name.to_owned()),
            ["release", .., name] => Self::Release(name.to_owned()),
            ["create", "extension", "vector"] | ["create", "extension", "if", "not", "exists", "vector"] => {
                Self::Ignored("CREATE EXTENSION")
            }
            ["unlisten", _] => Self::Ignored("UNLISTEN"),
            ["set", "transaction", ..] if read_only.is_some() => {
                Self::Local(Self::Set(READ_ONLY[0].to_owned(), read_only).into())
            }
            ["set", "session", "characteristics", ..] if read_only.is_some() => {
                Self::Set(READ_ONLY[1].to_owned(), read_only)
            }
            ["set", "transaction", ..] | ["set", "session", "characteristics", ..] => Self::Ignored("SET"),
            // Pools of connections reset the role in this way.
            ["set", "session", "authorization", "default"]
            | ["reset", "session", "authorization"]
            | ["reset", "session_authorization"] => Self::Set(crate::settings::ROLE.to_owned(), None),
            ["set", "session", "authorization", user] => set(&["session_authorization", "=", user])?,
            ["set", "local", ref rest @ ..] => Self::Local(Box::new(set(rest)?)),
            ["set", "session", ref rest @ ..] | ["set", ref rest @ ..] => set(rest)?,
            ["reset", "all"] => Self::ResetAll,
            ["reset", ref name @ ..] => Self::Set(name.concat(), None),
            ["show", "transaction", "isolation", "level"] => Self::Show("transaction_isolation".to_owned()),
            ["show", "tables" | "topics"] => Self::Question(Question::new(
                "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' ORDER BY 1",
            )?),
            ["show", ref name @ ..] => Self::Show(name.concat()),
            ["discard", "all"] => Self::DiscardAll,
            ["discard", _] => Self::Ignored("DISCARD"),
            ["deallocate", .., name] => Self::Deallocate(named(name)),
            ["close", name] => Self::Close(named(name)),
            ["declare", cursor, ref rest @ ..] => declare(cursor, rest, tokens)?,
            ["fetch", ref direction @ .., cursor] => Self::Fetch(cursor.to_owned(), fetch_count(direction)?),
            _ => return Err(refusal(words.first().unwrap_or(&""))),
        })
    }
}

fn no_question() -> QueryError {
    QueryError::new(code::SYNTAX, "expected exactly one query, such as SELECT * FROM orders LIMIT 10")
}

/// The error for a statement that begins with this word, and is no question.
pub(crate) fn refusal(first_word: &str) -> QueryError {
    let word = first_word.to_uppercase();
    let writes =
        "INSERT UPDATE DELETE MERGE CREATE DROP ALTER TRUNCATE COPY GRANT REVOKE VACUUM ANALYZE COMMENT INTO";
    if writes.split(' ').any(|known| known == word) {
        let remedy = "use ottla produce to write records, CREATE MATERIALIZED VIEW to keep a result up to date, or ottla query --output to write files";
        return QueryError::new(
            code::READ_ONLY,
            format!("cannot execute {word}: queries only read; {remedy}"),
        );
    }
    QueryError::new(
        code::SYNTAX,
        format!("a query must begin with SELECT, WITH, VALUES or EXPLAIN, not with {word}"),
    )
}

fn set(words: &[&str]) -> Result<Statement> {
    let (name, value) = match words {
        ["time", "zone", value @ ..] => ("timezone".to_owned(), value),
        ["names", value @ ..] => ("client_encoding".to_owned(), value),
        ["role", value @ ..] if value.len() == 1 => ("role".to_owned(), value),
        _ => {
            let sign = words.iter().position(|word| ["=", "to"].contains(word));
            let sign = sign.ok_or_else(|| QueryError::new(code::SYNTAX, "expected SET name = value"))?;
            (words[..sign].concat(), &words[sign + 1..])
        }
    };
    Ok(Statement::Set(name, (!matches!(value, ["default" | "local"])).then(|| value.concat())))
}

/// The text after the first `count` tokens that are no spaces.
fn after(tokens: &[Token], count: usize) -> String {
    let start = tokens
        .iter()
        .enumerate()
        .filter(|(_, token)| !is_space(token))
        .nth(count)
        .map_or(tokens.len(), |(index, _)| index);
    tokens[start..].iter().map(written).collect()
}

/// `COPY table (columns) TO STDOUT options` or `COPY (query) TO STDOUT options`
fn copy(tokens: &[Token]) -> Result<Statement> {
    let is_word = |token: &Token, wanted: &str| matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted));
    let mut depth = 0;
    let to = tokens.iter().position(|token| {
        depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
        depth == 0 && is_word(token, "to")
    });
    let (source, rest) = tokens.split_at(to.unwrap_or(tokens.len()));
    let mut rest = rest.iter().filter(|token| !is_space(token)).skip(1);
    if !rest.next().is_some_and(|token| is_word(token, "stdout")) {
        let message = "cannot execute COPY with a file or FROM: queries only read; use psql's \\copy … TO to export a file, or ottla produce to import one";
        return Err(QueryError::new(code::READ_ONLY, message));
    }
    let options: Vec<_> =
        rest.map(|token| (plain(token), written(token).starts_with(['\'', '"', '$']))).collect();
    let options = CopyOptions::parse(
        &options.iter().map(|(word, is_quoted)| (word.as_str(), *is_quoted)).collect::<Vec<_>>(),
    )?;
    let (table, columns) =
        source.split_at(source.iter().position(|token| *token == Token::LParen).unwrap_or(source.len()));
    let (table, columns) = (after(table, 1), after(columns, 1));
    let text = match (table.trim(), columns.trim_end().strip_suffix(')')) {
        // Each level of COPY within COPY would keep its tokens.
        ("", Some(_))
            if source
                .iter()
                .filter(|token| word(token).is_some())
                .nth(1)
                .is_some_and(|token| is_word(token, "copy")) =>
        {
            return Err(refusal("copy"));
        }
        ("", Some(query)) => query.to_owned(),
        (table, columns) => format!("SELECT {} FROM {table}", columns.unwrap_or("*")),
    };
    Ok(Statement::Copy(Question::new(&text)?.with_rows()?, options))
}

fn declare(cursor: &str, words: &[&str], tokens: &[Token]) -> Result<Statement> {
    let start = tokens.iter().position(|token| matches!(token, Token::Word(_)) && plain(token) == "for");
    let start =
        start.ok_or_else(|| QueryError::new(code::SYNTAX, "expected DECLARE name CURSOR FOR query"))?;
    let has = |option: &str| words.iter().take_while(|word| **word != "for").any(|word| *word == option);
    if has("binary") {
        return Err(QueryError::new(code::UNSUPPORTED, "binary cursors are not supported"));
    }
    Ok(Statement::Declare {
        cursor: cursor.to_owned(),
        question: Question::of(&tokens[start + 1..])?.with_rows()?,
        is_held: has("with"),
    })
}

fn fetch_count(direction: &[&str]) -> Result<Option<usize>> {
    let counts: Vec<&str> =
        direction.iter().copied().filter(|word| !["forward", "next", "from", "in"].contains(word)).collect();
    match counts[..] {
        [] => Ok(Some(1)),
        ["all"] => Ok(None),
        [count] if count.parse().is_ok_and(|count: usize| count > 0) => Ok(count.parse().ok()),
        _ => Err(QueryError::new(code::UNSUPPORTED, "a cursor can only fetch forward")),
    }
}

pub(crate) fn is_space(token: &Token) -> bool {
    matches!(token, Token::Whitespace(_))
}

fn word(token: &Token) -> Option<&str> {
    if let Token::Word(word) = token { Some(&word.value) } else { None }
}

/// The token without its quotes, or in lower case if it has none.
pub(crate) fn plain(token: &Token) -> String {
    match token {
        Token::Word(word) if word.quote_style.is_some() => word.value.replace("\"\"", "\""),
        Token::SingleQuotedString(text) => text.replace("''", "'"),
        Token::EscapedStringLiteral(text) => text.clone(),
        Token::DollarQuotedString(text) => text.value.clone(),
        other => other.to_string().to_lowercase(),
    }
}

/// The token as a text that reads as the same token.
fn written(token: &Token) -> String {
    match token {
        Token::Whitespace(_) if !token.to_string().trim().is_empty() => " ".to_owned(),
        // The tokenizer unescapes these two in any case.
        Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) => {
            format!("'{}'", text.replace('\'', "''"))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semicolons_in_texts_and_comments_split_nothing() {
        let statements =
            Statement::split("select 'a;''b', \"c;\"\"\", E'\\';' -- ;\n/* ; */;; SET TIME ZONE -8").unwrap();
        let [Statement::Question(question), set] = &statements[..] else { panic!("{statements:?}") };
        assert_eq!(question.text.trim(), "select 'a;''b', \"c;\"\"\", ''';'");
        assert_eq!(*set, Statement::Set("timezone".to_owned(), Some("-8".to_owned())));
    }

    #[test]
    fn statements_that_write_or_name_files_are_refused() {
        for text in [
            "copy t to '/tmp/x'",
            "create external table t stored as csv location '/etc/passwd'",
            "update t set a = 1",
        ] {
            assert_eq!(Statement::split(text).unwrap_err().code, code::READ_ONLY);
        }
    }

    #[test]
    fn long_lists_pass_and_long_chains_do_not() {
        assert!(Question::new(&format!("select 1 in ({}1)", "1,".repeat(100_000))).is_ok());
        assert_eq!(
            Question::new(&format!("select 1{}", "+1".repeat(100_000))).unwrap_err().code,
            code::LIMIT
        );
    }

    #[test]
    fn copy_within_copy_is_refused() {
        assert_eq!(
            Statement::split("copy (copy (select 1) to stdout) to stdout").unwrap_err().code,
            code::READ_ONLY
        );
    }
}
