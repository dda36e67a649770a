//! Objects as the statements that create them, for `ottla export`, `diff` and `apply`.
//!
//! A [`Declaration`] comes from a [script](Declaration::read_all) or from [the cluster](crate::Session::declarations), so that the two can
//! be [compared](Declaration::compare).

mod check;
mod script;
mod stored;

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};
use ottla_sql_state::views::RelationKind;
use serde_json::Value;

pub use self::check::Expected;
use crate::relations::source::SourceSpec;
use crate::relations::statement::{CreateRelation, RelationStatement};
use crate::views::index_statement::{CreateIndex, IndexStatement};
use crate::views::statement::{CreateView, is_same_query, quoted};

/// The time zone of a script that sets none.
pub const DEFAULT_ZONE: &str = "UTC";

/// The kinds of objects, as [`Declaration::kind`] names them.
pub const KINDS: [&str; 6] = ["source", "table", "view", "materialized view", "alert", "index"];

/// A source, table, view, materialized view, alert or index.
#[derive(Debug, Clone)]
pub struct Declaration {
    form: Form,
    /// The team that owns it.
    pub team: Option<String>,
    /// The time zone in which a materialized view is created.
    pub zone: String,
    /// The names that it certainly reads, in lowercase.
    pub reads: BTreeSet<String>,
    /// All its names and texts, in lowercase.
    pub mentions: BTreeSet<String>,
    /// What only the cluster knows.
    pub build: Build,
}

/// What a stored materialized view was built from.
#[derive(Debug, Clone, Default)]
pub struct Build {
    /// The sources and plain views whose definitions it has copied.
    pub relations: Vec<String>,
    /// Whether one of them has changed since.
    pub is_outdated: bool,
    /// Whether a replacement is being built, which may have another statement.
    pub is_being_replaced: bool,
    /// The topics of which it counts all records, and not only the last of each key.
    pub counted_topics: Vec<String>,
    /// The topics that it reads, each with the columns that it has found there.
    layouts: Vec<(String, Value)>,
}

/// A statement of a script.
#[derive(Debug, Clone)]
pub enum Scripted {
    /// It creates an object of this dialect.
    Object(Box<Declaration>),
    /// `CREATE MODEL`, which both dialects share, with the team of its script.
    Model(String, Option<String>),
}

/// How a declaration differs from the stored one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Whether its statement must run.
    pub differs: bool,
    /// The data that this would lose.
    pub loss: Option<String>,
    /// Why the statement would be refused.
    pub obstacle: Option<String>,
}

/// Each lacks `OR REPLACE` and `IF NOT EXISTS`.
#[derive(Debug, Clone)]
enum Form {
    Relation(CreateRelation),
    View(CreateView),
    Index(CreateIndex),
}

impl Declaration {
    /// One of [`KINDS`].
    pub const fn kind(&self) -> &'static str {
        match &self.form {
            Form::Relation(relation) => relation.kind.name(),
            Form::View(view) if view.emit.is_alert() => "alert",
            Form::View(_) => "materialized view",
            Form::Index(_) => "index",
        }
    }

    /// Its name. An index need not have one, so its view and its columns identify it.
    pub fn name(&self) -> String {
        match &self.form {
            Form::Relation(CreateRelation { name, .. }) | Form::View(CreateView { name, .. }) => name.clone(),
            Form::Index(index) => format!("{} ({})", index.view, index.columns.join(", ")),
        }
    }

    /// The topic that a source or table reads.
    pub fn input_topic(&self) -> Option<String> {
        match &self.form {
            Form::Relation(CreateRelation {
                kind: RelationKind::Source | RelationKind::Table,
                name,
                text,
                ..
            }) => Some(SourceSpec::parse(text).ok()?.topic.unwrap_or_else(|| name.clone())),
            _ => None,
        }
    }

    /// Whether it writes a topic with its name, which is deleted with it.
    pub const fn writes_topic(&self) -> bool {
        matches!(self.form, Form::View(_))
    }

    /// Whether `DROP` may delete records.
    pub const fn has_records(&self) -> bool {
        matches!(self.form, Form::View(_) | Form::Relation(CreateRelation { kind: RelationKind::Table, .. }))
    }

    /// The statement as a file has it.
    pub fn text(&self) -> String {
        self.statement(false)
    }

    /// The statement that creates or replaces it, and can be repeated.
    pub fn replacement(&self) -> String {
        self.statement(true)
    }

    fn statement(&self, replaces: bool) -> String {
        match self.form.clone() {
            Form::Relation(relation) => {
                RelationStatement::Create(CreateRelation { replaces, ..relation }).text()
            }
            Form::View(view) => CreateView { replaces, ..view }.text(),
            Form::Index(index) => {
                CreateIndex { if_not_exists: replaces && index.name.is_some(), ..index }.text()
            }
        }
    }

    /// The statement that drops a stored object.
    pub fn removal(&self) -> String {
        match &self.form {
            Form::Index(CreateIndex { name, view, .. }) => IndexStatement::Drop {
                names: name.iter().cloned().collect(),
                view: Some(view.clone()),
                if_exists: true,
            }
            .text(),
            _ => format!("DROP {} IF EXISTS {}", self.kind().to_uppercase(), quoted(&self.name())),
        }
    }

    /// The statement that gives it to a team; `None` for an index, which belongs to its view.
    pub fn transfer(&self, team: &str) -> Option<String> {
        let owner = quoted(&format!("Group:{team}"));
        (!matches!(self.form, Form::Index(_))).then(|| {
            format!("ALTER {} {} OWNER TO {owner}", self.kind().to_uppercase(), quoted(&self.name()))
        })
    }

    /// White space, comments and the case of keywords do not count, nor options that this one leaves to the cluster.
    pub fn compare(&self, stored: &Self) -> Comparison {
        match (&self.form, &stored.form) {
            (Form::Relation(own), Form::Relation(other)) => Comparison {
                differs: !is_same_query(&unquoted(&own.text), &unquoted(&other.text)),
                ..Comparison::default()
            },
            (Form::View(own), Form::View(other)) => {
                compare_views(own, other, self.zone.eq_ignore_ascii_case(&stored.zone))
            }
            _ => Comparison::default(),
        }
    }

    /// Whether both are materialized views that differ at most in their retention, which needs no rebuild.
    pub fn has_query_of(&self, stored: &Self) -> bool {
        let (Form::View(own), Form::View(other)) = (&self.form, &stored.form) else { return false };
        let own = CreateView { retention_ms: other.retention_ms, ..own.clone() };
        !own.discards_history
            && !compare_views(&own, other, self.zone.eq_ignore_ascii_case(&stored.zone)).differs
    }
}

/// Removes the quotes of names in lowercase, which `export` writes and a person does not.
fn unquoted(text: &str) -> String {
    let Ok(tokens) = Tokenizer::new(&PostgreSqlDialect {}, text).with_unescape(false).tokenize() else {
        return text.to_owned();
    };
    let is_plain = |name: &str| name.chars().all(|sign| sign.is_ascii_lowercase() || sign == '_');
    let words = tokens.into_iter().map(|token| match token {
        Token::Word(word) if word.quote_style.is_some() && is_plain(&word.value) => {
            format!(" {} ", word.value)
        }
        other => other.to_string(),
    });
    words.collect()
}

fn compare_views(own: &CreateView, stored: &CreateView, has_same_zone: bool) -> Comparison {
    let options = |view: &CreateView| {
        (
            view.columns.clone(),
            view.key.clone(),
            view.is_distributed,
            view.value_format,
            view.emit,
            view.watched.clone(),
        )
    };
    let has_same_query = own.watched.is_some() || has_same_zone && is_same_query(&own.query, &stored.query);
    let has_new_retention = own.retention_ms.is_some() && own.retention_ms != stored.retention_ms;

    let obstacle = match own.partitions.zip(stored.partitions) {
        Some((wanted, now)) if wanted != now => {
            Some(format!("it has {now} partitions, and a replacement keeps their number"))
        }
        _ if own.watched != stored.watched => Some("it watches another view".to_owned()),
        _ => None,
    };
    let loss = match own.retention_ms {
        _ if own.discards_history => {
            Some("discard_history drops the rows of records that its sources have lost")
        }
        Some(period) if stored.retention_ms.is_none_or(|now| period < now) => Some("its older rows expire"),
        _ => None,
    };
    Comparison {
        differs: !has_same_query || has_new_retention || options(own) != options(stored),
        loss: loss.map(str::to_owned),
        obstacle: obstacle.map(|cause| format!("{cause}; give it another name, or drop it first")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str =
        r#"CREATE MATERIALIZED VIEW "v" WITH (partitions = 2, retention = '2 days') AS select a from t"#;

    fn compare(script: &str) -> (bool, bool, bool) {
        let Some((_, Ok(Scripted::Object(own)))) = Declaration::read_all(script).pop() else {
            panic!("{script}")
        };
        let Comparison { differs, loss, obstacle } = own.compare(&Declaration::of_statement(STORED).unwrap());
        (differs, loss.is_some(), obstacle.is_some())
    }

    #[test]
    fn needless_quotes_are_no_change() {
        let is_same = |one, other| is_same_query(&unquoted(one), &unquoted(other));
        assert!(is_same(r#"("a" STRUCT<"b" text>)"#, "(a struct<b text>)"));
        assert!(!is_same(r#"("A" text)"#, "(a text)") && !is_same(r#"(a AS '"b"')"#, "(a AS 'b')"));
    }

    #[test]
    fn layout_and_omitted_options_are_no_change() {
        assert_eq!(
            compare("create or replace materialized view v as\n  SELECT a -- one\n  FROM t;"),
            (false, false, false)
        );
    }

    #[test]
    fn changes_are_classified() {
        for (script, expected) in [
            ("create materialized view v as select b from t", (true, false, false)),
            (
                "set time zone 'Asia/Tokyo'; create materialized view v as select a from t",
                (true, false, false),
            ),
            (
                "create materialized view v with (retention = '3 days') as select a from t",
                (true, false, false),
            ),
            ("create materialized view v with (retention = '1 day') as select a from t", (true, true, false)),
            ("create materialized view v with (partitions = 3) as select a from t", (false, false, true)),
        ] {
            assert_eq!(compare(script), expected, "{script}");
        }
    }
}
