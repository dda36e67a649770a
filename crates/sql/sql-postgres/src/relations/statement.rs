//! The statements about declared sources and plain views.

use std::ops::Range;

use ottla_sql_state::views::RelationKind;

use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::views::statement::{ViewStatement, list, name, quoted, skips, usage};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RelationStatement {
    Create(CreateRelation),
    Drop {
        kind: RelationKind,
        names: Vec<String>,
        if_exists: bool,
        cascades: bool,
    },
    Rename {
        from: String,
        to: String,
        swaps: bool,
    },
    /// `ALTER … OWNER TO`, also of a materialized view.
    Owner {
        tag: &'static str,
        name: String,
        owner: String,
    },
    Insert(Insert),
    /// `CREATE MODEL` or `DROP MODEL`, whose text the SQL server reads.
    Model {
        text: String,
        drops: bool,
    },
    DropAlerts {
        names: Vec<String>,
        if_exists: bool,
        cascades: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CreateRelation {
    pub(crate) kind: RelationKind,
    pub(crate) name: String,
    /// What follows the name.
    pub(crate) text: String,
    pub(crate) replaces: bool,
    pub(crate) if_not_exists: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Insert {
    pub(crate) table: String,
    /// The whole statement.
    pub(crate) text: String,
    pub(crate) parameters: Vec<Parameter>,
}

impl Insert {
    /// The statement by which a `COMMIT` writes computed records. Its parameters are their keys and values.
    pub(crate) fn of_records(table: &str) -> String {
        format!("INSERT INTO {} RECORDS", quoted(table))
    }
}

impl RelationStatement {
    /// `None` if the statement is of another kind. `text` gives the text of a range of the words.
    pub(crate) fn read(all: &[&str], text: &dyn Fn(Range<usize>) -> String) -> Option<Result<Self>> {
        let mut words = all;
        let verb = *words.split_off_first()?;
        if verb == "insert" && skips(&mut words, &["into"]) {
            return Some(Ok(Self::Insert(Insert {
                table: name(&mut words)?,
                text: text(0..all.len()),
                parameters: Vec::new(),
            })));
        }

        if verb == "drop" && skips(&mut words, &["alert"]) {
            let ViewStatement::Drop { names, if_exists, cascades } = ViewStatement::drop(words)? else {
                return None;
            };
            return Some(Ok(Self::DropAlerts { names, if_exists, cascades }));
        }

        if let ["alter", ref object @ .., "owner", "to", owner] = *all {
            let (tag, mut rest) = match object {
                ["materialized", "view", rest @ ..] => ("ALTER MATERIALIZED VIEW", rest),
                ["view", rest @ ..] => ("ALTER VIEW", rest),
                ["table", rest @ ..] => ("ALTER TABLE", rest),
                ["source", rest @ ..] => ("ALTER SOURCE", rest),
                ["alert", rest @ ..] => ("ALTER ALERT", rest),
                _ => return None,
            };
            let name = name(&mut rest)
                .filter(|_| rest.is_empty())
                .ok_or_else(|| usage(&format!("{tag} name OWNER TO team")));
            return Some(name.map(|name| Self::Owner { tag, name, owner: owner.to_owned() }));
        }

        let replaces = verb == "create" && skips(&mut words, &["or", "replace"]);
        if ["create", "drop"].contains(&verb) && skips(&mut words, &["model"]) {
            return Some(Ok(Self::Model { text: text(0..all.len()), drops: verb == "drop" }));
        }

        let kind = RelationKind::named(words.split_off_first()?)?;
        match verb {
            "create" => {
                let if_not_exists = skips(&mut words, &["if", "not", "exists"]);
                let name = name(&mut words)?;
                let text = text(all.len() - words.len()..all.len()).trim().to_owned();
                Some(
                    check_body(kind, words)
                        .map(|()| Self::Create(CreateRelation { kind, name, text, replaces, if_not_exists })),
                )
            }
            "drop" => Some(match ViewStatement::drop(words) {
                Some(ViewStatement::Drop { names, if_exists, cascades }) => {
                    Ok(Self::Drop { kind, names, if_exists, cascades })
                }
                _ => Err(usage("DROP SOURCE | TABLE | VIEW [IF EXISTS] name, … [CASCADE]")),
            }),
            "alter" => {
                let from = name(&mut words)?;
                let swaps = skips(&mut words, &["swap", "with"]);
                let to = (swaps || skips(&mut words, &["rename", "to"])).then(|| name(&mut words))??;
                words.is_empty().then_some(Ok(Self::Rename { from, to, swaps }))
            }
            _ => None,
        }
    }

    pub(crate) const fn tag(&self) -> &'static str {
        match self {
            Self::Create(create) => ["CREATE SOURCE", "CREATE TABLE", "CREATE VIEW"][create.kind as usize],
            Self::Drop { kind, .. } => ["DROP SOURCE", "DROP TABLE", "DROP VIEW"][*kind as usize],
            Self::DropAlerts { .. } => "DROP ALERT",
            Self::Rename { .. } => "ALTER VIEW",
            Self::Owner { tag, .. } => tag,
            Self::Insert(_) => "INSERT",
            Self::Model { drops: true, .. } => "DROP MODEL",
            Self::Model { .. } => "CREATE MODEL",
        }
    }

    /// A statement that reads as this one.
    pub(crate) fn text(&self) -> String {
        let words = |is_there: bool, words| if is_there { words } else { "" };
        match self {
            Self::Create(CreateRelation { kind, name, text, replaces, if_not_exists }) => {
                let kind = kind.name().to_uppercase();
                format!(
                    "CREATE {}{kind} {}{} {text}",
                    words(*replaces, "OR REPLACE "),
                    words(*if_not_exists, "IF NOT EXISTS "),
                    quoted(name)
                )
            }
            Self::Drop { names, if_exists, cascades, .. }
            | Self::DropAlerts { names, if_exists, cascades } => {
                let names = Vec::from_iter(names.iter().map(|name| quoted(name))).join(", ");
                format!(
                    "{} {}{names}{}",
                    self.tag(),
                    words(*if_exists, "IF EXISTS "),
                    words(*cascades, " CASCADE")
                )
            }
            Self::Rename { from, to, swaps } => format!(
                "ALTER VIEW {} {} {}",
                quoted(from),
                if *swaps { "SWAP WITH" } else { "RENAME TO" },
                quoted(to)
            ),
            Self::Owner { tag, name, owner } => format!("{tag} {} OWNER TO {}", quoted(name), quoted(owner)),
            Self::Insert(Insert { text, .. }) | Self::Model { text, .. } => text.clone(),
        }
    }
}

fn check_body(kind: RelationKind, mut words: &[&str]) -> Result<()> {
    if kind == RelationKind::View {
        list(&mut words);
    }

    match (kind, words.first().copied()) {
        (RelationKind::View, Some("as")) => Ok(()),
        (RelationKind::View, _) => Err(usage("CREATE [OR REPLACE] VIEW name [(columns)] AS query")),
        (_, Some("(")) => Ok(()),
        (_, Some("as")) => Err(QueryError::new(
            code::READ_ONLY,
            "cannot execute CREATE TABLE AS: use CREATE MATERIALIZED VIEW to store a result, or in dbt +materialized: materialized_view",
        )),
        _ => Err(usage(
            "CREATE SOURCE name (column type, …) [WITH (topic = 'name')] [FORMAT PLAIN ENCODE JSON]",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statement::Question;

    #[test]
    fn statement_reads_as_its_text() {
        for text in [
            r#"CREATE OR REPLACE VIEW "a" (b) as select 1"#,
            r#"CREATE SOURCE IF NOT EXISTS "a.b" (c numeric(4, 2))"#,
            r#"DROP TABLE IF EXISTS "a", "B" CASCADE"#,
            r#"ALTER VIEW "a" SWAP WITH "b""#,
            "insert into a values ($1)",
        ] {
            let question = Question::new(text).unwrap();
            assert!(
                matches!(question.view(), Some(ViewStatement::Relation(statement)) if statement.text() == text),
                "{question:?}"
            );
        }
    }

    #[test]
    fn change_of_owner_is_written_as_it_is_read() {
        let words = ["alter", "materialized", "view", "pay", ".", "sum", "owner", "to", "User:Ann"];

        let statement = RelationStatement::read(&words, &|_| String::new()).unwrap().unwrap();

        assert_eq!(statement.text(), r#"ALTER MATERIALIZED VIEW "pay.sum" OWNER TO "User:Ann""#);
    }
}
