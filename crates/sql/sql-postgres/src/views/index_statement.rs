//! `CREATE INDEX` and `DROP INDEX`.

use super::statement::{list, name, quoted, skips, usage};
use crate::error::Result;

const CREATE: &str = "CREATE [UNIQUE] INDEX [CONCURRENTLY] [IF NOT EXISTS] [name] ON view (column [DESC], …), without expressions, WHERE, operator classes, a non-default order of nulls, or a method other than btree or hash";
const DROP: &str = "DROP INDEX [IF EXISTS] name, … [ON view]";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum IndexStatement {
    Create(CreateIndex),
    Drop { names: Vec<String>, view: Option<String>, if_exists: bool },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CreateIndex {
    pub(crate) name: Option<String>,
    pub(crate) view: String,
    pub(crate) columns: Vec<String>,
    pub(crate) is_unique: bool,
    pub(crate) if_not_exists: bool,
    /// `CONCURRENTLY`: the statement ends before the index is built.
    pub(crate) is_in_background: bool,
}

fn quoted_list(names: &[String]) -> String {
    names.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", ")
}

const fn word(is_there: bool, word: &str) -> &str {
    if is_there { word } else { "" }
}

impl IndexStatement {
    /// `None` if the statement is of another kind.
    pub(super) fn read(words: &[&str]) -> Option<Result<Self>> {
        Some(match words {
            ["create", "index", rest @ ..] | ["create", "unique", "index", rest @ ..] => {
                CreateIndex::read(rest, words[1] == "unique").map(Self::Create).ok_or_else(|| usage(CREATE))
            }
            ["drop", "index", rest @ ..] => Self::drop(rest).ok_or_else(|| usage(DROP)),
            _ => return None,
        })
    }

    fn drop(mut words: &[&str]) -> Option<Self> {
        skips(&mut words, &["concurrently"]);
        let if_exists = skips(&mut words, &["if", "exists"]);
        let mut names = vec![name(&mut words)?];
        while skips(&mut words, &[","]) {
            names.push(name(&mut words)?);
        }

        let view = if skips(&mut words, &["on"]) { Some(name(&mut words)?) } else { None };
        matches!(words, [] | ["cascade" | "restrict"]).then_some(Self::Drop { names, view, if_exists })
    }

    /// A statement that reads as this one.
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Create(index) => index.text(),
            Self::Drop { names, view, if_exists } => {
                let view = view.as_ref().map(|view| format!(" ON {}", quoted(view))).unwrap_or_default();
                format!("DROP INDEX {}{}{view}", word(*if_exists, "IF EXISTS "), quoted_list(names))
            }
        }
    }
}

impl CreateIndex {
    fn read(mut words: &[&str], is_unique: bool) -> Option<Self> {
        let mut index = Self { is_unique, ..Self::default() };
        index.is_in_background = skips(&mut words, &["concurrently"]);
        index.if_not_exists = skips(&mut words, &["if", "not", "exists"]);
        if !skips(&mut words, &["on"]) {
            index.name = Some(name(&mut words)?);
            words = words.strip_prefix(&["on"])?;
        }
        index.view = name(&mut words)?;
        if let ["using", "btree" | "hash", rest @ ..] = words {
            words = rest;
        }

        // An index is read in either direction, and gives whole rows.
        for item in list(&mut words)? {
            let (
                column,
                []
                | ["asc" | "desc"]
                | ["nulls", "last"]
                | ["asc", "nulls", "last"]
                | ["desc", "nulls", "first"],
            ) = item.split_first()?
            else {
                return None;
            };
            index.columns.push((*column).to_owned());
        }
        if skips(&mut words, &["include"]) {
            list(&mut words)?;
        }
        words.is_empty().then_some(index)
    }

    pub(crate) fn text(&self) -> String {
        format!(
            "CREATE {}INDEX {}{}{}ON {} ({})",
            word(self.is_unique, "UNIQUE "),
            word(self.is_in_background, "CONCURRENTLY "),
            word(self.if_not_exists, "IF NOT EXISTS "),
            self.name.as_ref().map(|name| quoted(name) + " ").unwrap_or_default(),
            quoted(&self.view),
            quoted_list(&self.columns),
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::statement::Question;
    use crate::views::statement::ViewStatement;

    fn read(text: &str) -> Option<String> {
        let ViewStatement::Index(statement) = Question::new(text).ok()?.view()?.clone() else { return None };
        Some(statement.text())
    }

    #[test]
    fn forms_of_postgresql_are_read() {
        for (text, plain) in [
            (
                "create index on public.v (a desc nulls first, \"B\") include (c)",
                r#"CREATE INDEX ON "v" ("a", "B")"#,
            ),
            (
                "create unique index if not exists i on v using btree (a)",
                r#"CREATE UNIQUE INDEX IF NOT EXISTS "i" ON "v" ("a")"#,
            ),
            ("drop index if exists public.i, j on v cascade", r#"DROP INDEX IF EXISTS "i", "j" ON "v""#),
        ] {
            assert_eq!([read(text).unwrap(), read(plain).unwrap()], [plain; 2]);
        }
        for rest in [
            "",
            "on v",
            "on v ()",
            "on v (a desc nulls last)",
            "on v (lower(a))",
            "on v (a) where b",
            "on v using gin (a)",
        ] {
            assert_eq!(read(&format!("create index {rest}")), None, "{rest}");
        }
    }
}
