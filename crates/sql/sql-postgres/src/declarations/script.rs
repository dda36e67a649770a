//! Reads the statements of a file, each with its line.

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use ottla_sql_state::views::RelationKind;

use super::{Build, DEFAULT_ZONE, Declaration, Form, Scripted};
use crate::error::{QueryError, Result, code};
use crate::relations::source::SourceSpec;
use crate::relations::statement::{CreateRelation, RelationStatement};
use crate::settings::{ROLE, Settings};
use crate::statement::{Statement, is_space, plain};
use crate::views::index_statement::{CreateIndex, IndexStatement};
use crate::views::statement::{CreateView, ViewStatement};

/// Functions whose first argument is a table.
const TABLE_FUNCTIONS: [&str; 5] = ["latest", "history", "tumble", "hop", "session"];

/// What `SET` has chosen for the rest of a script.
#[derive(Default)]
struct ScriptSettings {
    team: Option<String>,
    zone: Option<String>,
}

impl Declaration {
    /// Each statement or error with its line. A statement that fails does not hide those after it.
    pub fn read_all(script: &str) -> Vec<(usize, Result<Scripted, QueryError>)> {
        let tokens =
            match Tokenizer::new(&PostgreSqlDialect {}, script).with_unescape(false).tokenize_with_location()
            {
                Ok(tokens) => tokens,
                Err(error) => {
                    return vec![(
                        error.location.line as usize,
                        Err(QueryError::new(code::SYNTAX, error.message)),
                    )];
                }
            };

        let mut settings = ScriptSettings::default();
        let mut statements = Vec::new();
        for tokens in tokens.split(|token| token.token == Token::SemiColon) {
            let Some(first) = tokens.iter().find(|token| !is_space(&token.token)) else { continue };
            let tokens: Vec<Token> = tokens.iter().map(|TokenWithSpan { token, .. }| token.clone()).collect();
            let read = settings.read(&tokens).transpose();
            statements.extend(read.map(|read| (first.span.start.line as usize, read)));
        }
        statements
    }

    /// Reads a statement that the cluster has printed.
    pub(super) fn of_statement(text: &str) -> Result<Self> {
        match Self::read_all(text).pop() {
            Some((_, Ok(Scripted::Object(declaration)))) => Ok(*declaration),
            Some((_, Err(error))) => Err(error),
            _ => Err(no_declaration()),
        }
    }
}

impl ScriptSettings {
    /// `None` for a `SET`.
    fn read(&mut self, tokens: &[Token]) -> Result<Option<Scripted>> {
        let question = match Statement::of(tokens).map_err(|error| in_files(error, tokens))? {
            Statement::View(question) => question,
            Statement::Set(name, value) => return self.set(&name, value).map(|()| None),
            _ => return Err(no_declaration()),
        };

        let form = match question.view().cloned() {
            Some(ViewStatement::Create(view)) => {
                Form::View(CreateView { replaces: false, if_not_exists: false, ..view })
            }
            Some(ViewStatement::Index(IndexStatement::Create(index))) => {
                Form::Index(CreateIndex { if_not_exists: false, ..index })
            }
            Some(ViewStatement::Relation(RelationStatement::Create(relation))) => {
                if relation.kind != RelationKind::View {
                    SourceSpec::parse(&relation.text)?;
                }
                Form::Relation(CreateRelation { replaces: false, if_not_exists: false, ..relation })
            }
            Some(ViewStatement::Relation(RelationStatement::Model { text, drops: false })) => {
                return Ok(Some(Scripted::Model(text, self.team.clone())));
            }
            _ => return Err(no_declaration()),
        };
        if let Form::View(view) = &form {
            crate::dialect::parse(&view.query)?;
        }

        let words = dotted_words(tokens);
        Ok(Some(Scripted::Object(Box::new(Declaration {
            reads: reads(&form, &words),
            mentions: words.into_iter().collect(),
            form,
            team: self.team.clone(),
            zone: self.zone.clone().unwrap_or_else(|| DEFAULT_ZONE.to_owned()),
            build: Build::default(),
        }))))
    }

    fn set(&mut self, name: &str, value: Option<String>) -> Result<()> {
        match name {
            ROLE => self.team = value.filter(|team| team != "none"),
            "timezone" => {
                value.iter().try_for_each(|zone| Settings::new("").set(name, zone))?;
                self.zone = value;
            }
            _ => return Err(no_declaration()),
        }
        Ok(())
    }
}

fn no_declaration() -> QueryError {
    QueryError::new(
        code::UNSUPPORTED,
        "a .sql file may have CREATE SOURCE, TABLE, VIEW, MATERIALIZED VIEW, ALERT, INDEX and MODEL, SET ROLE and SET TIME ZONE; \
         statements of ksqlDB belong in a .ksql file",
    )
}

/// The advice for an unknown statement is that for queries.
fn in_files(error: QueryError, tokens: &[Token]) -> QueryError {
    let first = tokens.iter().find(|token| !is_space(token)).map(plain).unwrap_or_default();
    if error == crate::statement::refusal(&first) { no_declaration() } else { error }
}

/// The tokens in lowercase, in which a name with dots is one.
fn dotted_words(tokens: &[Token]) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut follows_dot = false;
    for token in tokens.iter().filter(|token| !is_space(token)) {
        let word = plain(token).to_lowercase();
        match words.last_mut() {
            Some(last) if follows_dot || *token == Token::Period => last.push_str(&word),
            _ => words.push(word),
        }
        follows_dot = *token == Token::Period;
    }

    let unqualified = |word: String| word.strip_prefix("public.").map_or_else(|| word.clone(), str::to_owned);
    words.into_iter().map(unqualified).collect()
}

fn reads(form: &Form, words: &[String]) -> BTreeSet<String> {
    if let Form::Index(CreateIndex { view, .. }) | Form::View(CreateView { watched: Some(view), .. }) = form {
        return [view.to_lowercase()].into();
    }

    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let table = |at: usize| match words[at..] {
        // As in `extract(day from t)` and `a is distinct from b`.
        ["from", ..] if at >= 3 && ["extract", "substring", "trim", "overlay"].contains(&words[at - 3]) => {
            None
        }
        ["from", ..] if at >= 1 && words[at - 1] == "distinct" => None,
        ["from" | "join", name, ref rest @ ..] if name != "(" && rest.first() != Some(&"(") => Some(name),
        [function, "(", "table", name, ..] | [function, "(", name, ..]
            if TABLE_FUNCTIONS.contains(&function) =>
        {
            Some(name)
        }
        _ => None,
    };

    let is_own = |name: &&str| words.windows(3).any(|three| three == [*name, "as", "("]);
    let tables = (0..words.len()).filter_map(table);
    tables.filter(|name| !is_own(name) && !TABLE_FUNCTIONS.contains(name)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(script: &str) -> Vec<String> {
        let line = |(line, read): (usize, Result<Scripted>)| match read {
            Ok(Scripted::Object(own)) => {
                format!("{line} {} {} {:?} {:?}", own.kind(), own.name(), own.team, own.reads)
            }
            Ok(Scripted::Model(_, team)) => format!("{line} model {team:?}"),
            Err(error) => format!("{line} {:.20}", error.message),
        };
        Declaration::read_all(script).into_iter().map(line).collect()
    }

    #[test]
    fn statements_have_their_lines_and_teams() {
        let script = "-- a; comment\ncreate source s (a text);\nSET ROLE pay;\n\ncreate alert pay.late on v;\ndrop view x;\n\
                      create model m with (provider = 'local');\nreset role;\ncreate index on v (a, b)";
        assert_eq!(
            read(script),
            [
                "2 source s None {}",
                r#"5 alert pay.late Some("pay") {"v"}"#,
                "6 a .sql file may have",
                r#"7 model Some("pay")"#,
                r#"9 index v (a, b) None {"v"}"#,
            ]
        );
    }

    #[test]
    fn only_tables_count_as_read() {
        let script = "create view v as with w as (select extract(day from t) from shop.public.orders) \
                      select a is distinct from b from w join tumble(\"Ticks\", t, '1 s') on true join latest('a-b') on true";
        assert_eq!(read(script), [r#"1 view v None {"a-b", "shop.public.orders", "ticks"}"#]);
    }

    #[test]
    fn unterminated_text_has_its_line() {
        assert!(read("\n\ncreate view v as select 'a")[0].starts_with("3 Unterminated"));
    }
}
