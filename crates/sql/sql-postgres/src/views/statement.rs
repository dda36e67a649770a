//! The statements about materialized views.

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};
use ottla_sql_state::views::{Definition, Emit, Format};

use super::index_statement::IndexStatement;
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::functions::intervals;
use crate::relations::statement::RelationStatement;
use crate::times::DAY;

const CREATE: &str = "CREATE [OR REPLACE] MATERIALIZED VIEW [IF NOT EXISTS] name [(columns)] [WITH (key = 'columns', partitions = n, value_format = 'json' | 'avro' | 'protobuf', distributed = true, retention = '7 days', discard_history = true)] AS query [EMIT ON WINDOW CLOSE]";
const CREATE_ALERT: &str = "CREATE [OR REPLACE] ALERT [IF NOT EXISTS] name ON view [WITH (hold = '30 seconds', retention = '7 days')]";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ViewStatement {
    Create(CreateView),
    Drop {
        names: Vec<String>,
        if_exists: bool,
        cascades: bool,
    },
    /// Waits until the view has caught up.
    Refresh(String),
    Rename {
        from: String,
        to: String,
    },
    ExplainCreate(CreateView),
    Explain(String),
    Subscribe {
        name: String,
        has_snapshot: bool,
        /// Whether a row marks each moment at which the changes so far form a state of the view.
        has_progress: bool,
        /// The condition after `WHERE`.
        filter: Option<String>,
    },
    Index(IndexStatement),
    Relation(RelationStatement),
    /// Only checks the statement.
    ExplainRelation(RelationStatement),
    ShowCreate(String),
    ShowModels,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CreateView {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    pub(crate) key: Vec<String>,
    pub(crate) partitions: Option<i32>,
    pub(crate) is_distributed: bool,
    pub(crate) value_format: Option<Format>,
    /// How long its topic keeps a row.
    pub(crate) retention_ms: Option<i64>,
    /// Whether a replacement is built even if it is unchanged, or loses the rows of expired records.
    pub(crate) discards_history: bool,
    pub(crate) query: String,
    pub(crate) emit: Emit,
    /// For an alert, the view that its query reads.
    pub(crate) watched: Option<String>,
    pub(crate) replaces: bool,
    pub(crate) if_not_exists: bool,
    /// `WITH NO DATA`: the statement ends before the view has caught up.
    pub(crate) is_in_background: bool,
}

pub(crate) fn usage(right: &str) -> QueryError {
    QueryError::new(
        code::SYNTAX,
        format!("syntax error: write {right}; a name with a hyphen needs double quotes"),
    )
}

pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A month has 30 days.
fn milliseconds(interval: &str) -> Option<i64> {
    let Cell::Interval(months, days, micros) = intervals::parse(interval)? else { return None };
    Some((i64::from(months) * 30 + i64::from(days)) * (DAY / 1000) + micros / 1000)
}

/// An interval of up to a thousand years that is not negative.
pub(crate) fn microseconds(interval: &str) -> Option<i64> {
    milliseconds(interval).filter(|period| (0..366 * DAY).contains(period)).map(|period| period * 1000)
}

/// Whether two queries differ only in white space, comments and the case of unquoted words.
pub(crate) fn is_same_query(one: &str, other: &str) -> bool {
    let tokens = |text| {
        let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize().ok()?;
        Some(Vec::from_iter(tokens.into_iter().filter_map(|token| match token {
            Token::Whitespace(_) => None,
            Token::Word(word) if word.quote_style.is_none() => {
                Some(Token::make_word(&word.value.to_ascii_lowercase(), None))
            }
            other => Some(other),
        })))
    };
    one == other || tokens(one).is_some_and(|own| Some(own) == tokens(other))
}

/// Takes a name from the start of some words. As in queries, the dots in the name of a topic need no quotes.
pub(crate) fn name(words: &mut &[&str]) -> Option<String> {
    let mut parts = vec![*words.split_off_first()?];
    while let [".", part, rest @ ..] = *words {
        parts.push(part);
        *words = rest;
    }
    Some(if let ["public", name] | [_, "public", name] = parts[..] {
        name.to_owned()
    } else {
        parts.join(".")
    })
}

pub(crate) fn skips<'w>(words: &mut &[&'w str], start: &[&'w str]) -> bool {
    words.strip_prefix(start).map(|rest| *words = rest).is_some()
}

/// Takes a list in parentheses, and returns its items.
pub(crate) fn list<'a, 'w>(words: &mut &'a [&'w str]) -> Option<Vec<&'a [&'w str]>> {
    let end = words.iter().position(|word| *word == ")").filter(|_| words[0] == "(")?;
    Some(words.split_off(..=end)?[1..end].split(|word| *word == ",").collect())
}

impl ViewStatement {
    /// `None` if the statement is of another kind. `text` gives the text of a range of the words.
    pub(crate) fn read(
        all: &[&str],
        text: &dyn Fn(std::ops::Range<usize>) -> String,
    ) -> Option<Result<Self>> {
        let mut words = all;
        let is_explained = skips(&mut words, &["explain"]);
        let whole_name = |mut words: &[&str]| name(&mut words).filter(|_| words.is_empty());
        let offset = all.len() - words.len();
        if let Some(statement) =
            RelationStatement::read(words, &|range| text(range.start + offset..range.end + offset))
        {
            return Some(statement.map(if is_explained { Self::ExplainRelation } else { Self::Relation }));
        }

        Some(match *words {
            ["create", "materialized", "view", ..]
            | ["create", "alert", ..] | ["create", "or", "replace", "alert", ..] | ["create", "or", "replace", "materialized", "view", ..] => {
                let create = CreateView::read(words, &|range| text(range.start + offset..range.end + offset));
                create.map(if is_explained { Self::ExplainCreate } else { Self::Create })
            }
            ["materialized", "view", ref rest @ ..] if is_explained => {
                whole_name(rest).map(Self::Explain).ok_or_else(|| usage("EXPLAIN MATERIALIZED VIEW name"))
            }
            _ if is_explained => return None,
["show", "models"] => Ok(Self::ShowModels),
            ["show", "create", "materialized", "view", ref rest @ ..]
            | ["show", "create", "source" | "table" | "view" | "alert", ref rest @ ..] => {
                whole_name(rest).map(Self::ShowCreate).ok_or_else(|| usage("SHOW CREATE kind name"))
            }
            ["drop", "materialized", "view", ref rest @ ..]  => {
                Self::drop(rest).ok_or_else(|| usage("DROP MATERIALIZED VIEW [IF EXISTS] name, … [CASCADE]"))
            }
            ["refresh", "materialized", "view", ref rest @ ..] => {
                let rest = rest.strip_prefix(&["concurrently"]).unwrap_or(rest);
                let name = whole_name(rest.strip_suffix(&["with", "data"]).unwrap_or(rest));
                name.map(Self::Refresh).ok_or_else(|| usage("REFRESH MATERIALIZED VIEW name"))
            }
            ["alter", "materialized", "view", ref from @ .., "rename", "to", to] => whole_name(from)
                .map(|from| Self::Rename { from, to: to.to_owned() })
                .ok_or_else(|| usage("the name of a view")),
            ["subscribe", ref rest @ ..] => Self::subscribe(rest, &|range| text(range.start + 1..range.end + 1)).ok_or_else(|| {
                usage("SUBSCRIBE name [WHERE condition] [WITH (snapshot = false, progress = true)], with the name of a materialized view")
            }),
            ["create", "index", ..] if words.windows(2).any(|pair| matches!(pair, ["using", "hnsw" | "ivfflat"])) => {
                Err(QueryError::new(code::UNSUPPORTED, "vector indexes are not supported or required; a materialized view with a key searches vectors in memory"))
            }
            _ => IndexStatement::read(words)?.map(Self::Index),
        })
    }

    pub(crate) fn drop(mut words: &[&str]) -> Option<Self> {
        let (if_exists, mut names) = (skips(&mut words, &["if", "exists"]), vec![name(&mut words)?]);
        while skips(&mut words, &[","]) {
            names.push(name(&mut words)?);
        }
        matches!(words, [] | ["cascade" | "restrict"]).then(|| Self::Drop {
            names,
            if_exists,
            cascades: words == ["cascade"],
        })
    }

    fn subscribe(all: &[&str], text: &dyn Fn(std::ops::Range<usize>) -> String) -> Option<Self> {
        let start =
            all.windows(4).rposition(|words| matches!(words, ["with", "(", _, "="])).unwrap_or(all.len());
        let (mut words, options) = all.split_at(start);
        let mut has_snapshot = true;
        let mut has_progress = false;
        if let [_, _, options @ ..] = options {
            for option in options.strip_suffix(&[")"])?.split(|word| *word == ",") {
                match option {
                    ["snapshot", "=", value] => has_snapshot = value.parse().ok()?,
                    ["progress", "=", value] => has_progress = value.parse().ok()?,
                    _ => return None,
                }
            }
        }

        let end = words.len();
        skips(&mut words, &["to"]);
        let name = name(&mut words)?;

        let filter = match words {
            [] => None,
            ["where", condition @ ..] if !condition.is_empty() => Some(text(end - condition.len()..end)),
            _ => return None,
        };
        Some(Self::Subscribe { name, has_snapshot, has_progress, filter })
    }

    /// What a cancelled statement leaves behind.
    pub(crate) const fn cancelled(&self) -> &'static str {
        match self {
            Self::Create(_) => {
                "canceling the wait, but the view may still be built and replace the existing view; SHOW \
                 MATERIALIZED VIEWS shows its state, and DROP or CREATE OR REPLACE stops the build"
            }
            Self::Relation(_) => {
                "canceling the wait, but the statement may have taken effect, and an INSERT may have written some of its rows"
            }
            Self::Index(_) => {
                "canceling the wait, but the statement continues on the server; pg_indexes lists the indexes"
            }
            _ => {
                "canceling the wait, but the statement continues on the server; SHOW MATERIALIZED VIEWS shows the state of each view"
            }
        }
    }

    /// The tag that confirms it, unless it has rows.
    pub(crate) const fn tag(&self) -> Option<&'static str> {
        match self {
            Self::Create(view) if view.emit.is_alert() => Some("CREATE ALERT"),
            Self::Create(_) => Some("CREATE MATERIALIZED VIEW"),
            Self::Relation(statement) => Some(statement.tag()),
            Self::Drop { .. } => Some("DROP MATERIALIZED VIEW"),
            Self::Index(IndexStatement::Create(_)) => Some("CREATE INDEX"),
            Self::Index(IndexStatement::Drop { .. }) => Some("DROP INDEX"),
            Self::Refresh(_) => Some("REFRESH MATERIALIZED VIEW"),
            Self::Rename { .. } => Some("ALTER MATERIALIZED VIEW"),
            Self::ExplainCreate(_)
            | Self::Explain(_)
            | Self::ExplainRelation(_)
            | Self::ShowCreate(_)
            | Self::ShowModels
            | Self::Subscribe { .. } => None,
        }
    }
}

impl CreateView {
    fn read(all: &[&str], text: &dyn Fn(std::ops::Range<usize>) -> String) -> Result<Self> {
        let (mut words, mut view) = (&all[1..], Self::default());
        view.replaces = skips(&mut words, &["or", "replace"]);
        let is_alert = skips(&mut words, &["alert"]);
        let wrong = || usage(if is_alert { CREATE_ALERT } else { CREATE });
        skips(&mut words, &["materialized", "view"]);
        view.if_not_exists = skips(&mut words, &["if", "not", "exists"]);
        view.name = name(&mut words).ok_or_else(wrong)?;
        if is_alert {
            let watched = skips(&mut words, &["on"])
                .then(|| name(&mut words))
                .flatten()
                .filter(|_| words.first() != Some(&"("))
                .ok_or_else(wrong)?;
            view.query =
                format!("SELECT {} FROM history({})", super::operators::alert::INPUT, quoted(&watched));
            view.watched = Some(watched);
            view.emit = Emit::Alerts { hold: 0 };
        }

        for column in list(&mut words).unwrap_or_default() {
            let [column] = column else { return Err(usage(CREATE)) };
            view.columns.push((*column).to_owned());
        }
        for option in skips(&mut words, &["with"]).then(|| list(&mut words)).flatten().unwrap_or_default() {
            match option {
                ["hold", "=", period] if is_alert && let Some(hold) = microseconds(period) => {
                    view.emit = Emit::Alerts { hold }
                }
                ["key" | "distributed" | "value_format", ..] if is_alert => return Err(wrong()),
                ["key", "=", columns] => {
                    view.key = columns.split(',').map(|column| column.trim().to_owned()).collect()
                }
                ["partitions", "=", count] if let Ok(count @ 1..) = count.parse() => {
                    view.partitions = Some(count)
                }
                ["value_format", "=", name]
                    if name.eq_ignore_ascii_case("json") || Format::named(name).is_some() =>
                {
                    view.value_format = Format::named(name)
                }
                ["distributed", "=", value] if let Ok(value) = value.parse() => view.is_distributed = value,
                ["discard_history", "=", value] if let Ok(value) = value.parse() => {
                    view.discards_history = value
                }
                ["retention", "=", period] if let Some(period @ 1..) = milliseconds(period) => {
                    view.retention_ms = Some(period)
                }
                _ => return Err(wrong()),
            }
        }
        if is_alert {
            return words.is_empty().then_some(view).ok_or_else(wrong);
        }

        if !skips(&mut words, &["as"])
            || !matches!(words.first(), Some(&("select" | "with" | "values" | "(")))
        {
            return Err(usage(CREATE));
        }
        let start = all.len() - words.len();
        view.is_in_background = words.ends_with(&["with", "no", "data"]);
        let query =
            words.strip_suffix(&["with", "no", "data"]).or_else(|| words.strip_suffix(&["with", "data"]));
        if words.ends_with(&["emit", "changes"]) {
            return Err(usage("the query without EMIT CHANGES, which is ksqlDB syntax"));
        }
        let mut query = query.unwrap_or(words);
        if let Some(rest) = query.strip_suffix(&["emit", "on", "window", "close"]) {
            query = rest;
            view.emit = Emit::OnWindowClose;
        }
        view.query = text(start..start + query.len()).trim().to_owned();
        Ok(view)
    }

    /// The statement of a stored view, without the settings of its topic.
    pub(crate) fn of(definition: &Definition) -> Self {
        let Definition {
            name, query, column_names, declared_key, is_distributed, value_format, emit, ..
        } = definition.clone();
        let watched =
            definition.sources.first().filter(|_| emit.is_alert()).map(|source| source.topic.clone());
        Self {
            name,
            columns: column_names,
            key: declared_key,
            is_distributed,
            value_format,
            query,
            emit,
            watched,
            ..Self::default()
        }
    }

    /// A statement that reads as this one.
    pub(crate) fn text(&self) -> String {
        let word = |is_there: bool, word| if is_there { word } else { "" };
        let list = |before: &str, items: Vec<String>| {
            if items.is_empty() { String::new() } else { format!("{before}({})", items.join(", ")) }
        };
        let key =
            (!self.key.is_empty()).then(|| format!("key = '{}'", self.key.join(",").replace('\'', "''")));
        let partitions = self.partitions.map(|count| format!("partitions = {count}"));
        let distributed = self.is_distributed.then(|| "distributed = true".to_owned());
        let retention = self.retention_ms.map(|period| format!("retention = '{period} milliseconds'"));
        let discards = self.discards_history.then(|| "discard_history = true".to_owned());
        let format = self.value_format.map(|format| format!("value_format = '{}'", format.name()));
        let hold = if let Emit::Alerts { hold: hold @ 1.. } = self.emit {
            Some(format!("hold = '{} milliseconds'", hold / 1000))
        } else {
            None
        };
        let options = list(
            " WITH ",
            [key, partitions, format, distributed, hold, retention, discards].into_iter().flatten().collect(),
        );

        let replaces = word(self.replaces, "OR REPLACE ");
        let name = word(self.if_not_exists, "IF NOT EXISTS ").to_owned() + &quoted(&self.name);
        if let Some(watched) = &self.watched {
            return format!("CREATE {replaces}ALERT {name} ON {}{options}", quoted(watched));
        }
        format!(
            "CREATE {replaces}MATERIALIZED VIEW {name}{}{options} AS {}{}{}",
            list(" ", self.columns.iter().map(|name| quoted(name)).collect()),
            self.query,
            word(self.emit == Emit::OnWindowClose, " EMIT ON WINDOW CLOSE"),
            word(self.is_in_background, " WITH NO DATA")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatting_does_not_change_a_query() {
        let query = "select a from t where b = 'x'";
        assert!(is_same_query(query, "SELECT A -- one\n FROM t WHERE b='x'"));
        assert!(!is_same_query(query, "select a from t where b = 'X'"));
        assert!(!is_same_query(query, "select \"A\" from t where b = 'x'"));
    }

    #[test]
    fn retention_is_an_interval() {
        assert_eq!(
            ["1 day 2 s", "86402000 milliseconds", "soon"].map(milliseconds),
            [Some(86_402_000), Some(86_402_000), None]
        );
    }
}
