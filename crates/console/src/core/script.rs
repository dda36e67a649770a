//! Splits an SQL script into requests for the server, which runs only one query at a time and keeps no settings between requests. Wrong
//! statements are sent to the server, which reports the errors.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The settings of `SET` and `DEFINE`, which apply to later statements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SqlSession {
    /// Set by `SET`.
    pub(crate) properties: BTreeMap<String, String>,
    /// Set by `DEFINE`, with names in upper case.
    pub(crate) variables: BTreeMap<String, String>,
}

/// A part of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// `SELECT` or `PRINT`, which returns rows.
    Query(String),
    /// Other statements, which are sent together.
    Statements(String),
    /// A change of the session.
    Change(Change),
}

/// A change of the session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// Sets a property.
    Set(String, String),
    /// Resets a property to the server's default.
    Unset(String),
    /// Sets a variable.
    Define(String, String),
    /// Removes a variable.
    Undefine(String),
}

impl SqlSession {
    /// Parses `{"properties": {…}, "variables": {…}}`.
    pub(crate) fn read(value: &Value) -> Option<Self> {
        let texts = |key: &str| {
            let Some(entries) = value.get(key) else { return Some(BTreeMap::new()) };
            let entry = |(name, value): (&String, &Value)| Some((name.clone(), value.as_str()?.to_owned()));
            entries.as_object()?.iter().map(entry).collect::<Option<BTreeMap<_, _>>>()
        };
        value.is_object().then_some(())?;
        Some(Self { properties: texts("properties")?, variables: texts("variables")? })
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"properties": self.properties, "variables": self.variables})
    }

    /// Applies a change, and returns the same message as the shell.
    pub(crate) fn change(&mut self, change: Change) -> String {
        match change {
            Change::Set(name, value) => {
                let text = format!("{name} is {value}");
                self.properties.insert(name, value);
                text
            }
            Change::Unset(name) => {
                self.properties.remove(&name);
                format!("{name} is as the server has it")
            }
            Change::Define(name, value) => {
                let value = self.expand(&value);
                let text = format!("${{{name}}} is {value}");
                self.variables.insert(name.to_uppercase(), value);
                text
            }
            Change::Undefine(name) => {
                self.variables.remove(&name.to_uppercase());
                format!("${{{name}}} has no value any more")
            }
        }
    }

    /// Replaces variables by their values. In all other statements the server does this.
    pub(super) fn expand(&self, text: &str) -> String {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some(start) = rest.find("${") {
            let Some(length) = rest[start..].find('}') else { break };
            let end = start + length + 1;
            expanded.push_str(&rest[..start]);
            let value = self.variables.get(&rest[start + 2..end - 1].trim().to_uppercase());
            expanded.push_str(value.map_or(&rest[start..end], String::as_str));
            rest = &rest[end..];
        }
        expanded + rest
    }
}

/// Splits a script into its parts.
pub(crate) fn parts(script: &str) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    for (text, words) in statements(script) {
        let part = match (change(&words), words.first()) {
            (Some(change), _) => Part::Change(change),
            (None, Some(word))
                if ["SELECT", "PRINT"].iter().any(|query| word.eq_ignore_ascii_case(query)) =>
            {
                Part::Query(text.trim().to_owned())
            }
            _ => match parts.last_mut() {
                Some(Part::Statements(before)) => {
                    before.push_str(text);
                    continue;
                }
                _ => Part::Statements(text.trim_start().to_owned()),
            },
        };
        parts.push(part);
    }
    parts
}

/// Whether a query is a push query, which goes on with new rows.
pub(crate) fn is_push_query(query: &str) -> bool {
    tokens(query).any(|token| token.eq_ignore_ascii_case("EMIT"))
}

/// Parses `SET 'name' = 'value'` and similar statements; none for other or wrong ones.
fn change(words: &[&str]) -> Option<Change> {
    let word = words.first()?.to_ascii_uppercase();
    let words = if words.last() == Some(&";") { &words[..words.len() - 1] } else { words };
    match (word.as_str(), &words[1..]) {
        ("SET", [name, "=", value]) => Some(Change::Set(unquoted(name)?, unquoted(value)?)),
        ("UNSET", [name]) => Some(Change::Unset(unquoted(name)?)),
        ("DEFINE", [name, "=", value]) if is_name(name) => {
            Some(Change::Define((*name).to_owned(), unquoted(value)?))
        }
        ("UNDEFINE", [name]) if is_name(name) => Some(Change::Undefine((*name).to_owned())),
        _ => None,
    }
}

fn is_name(word: &str) -> bool {
    word.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

fn unquoted(word: &str) -> Option<String> {
    let text = word.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(text.replace("''", "'"))
}

/// Each statement with its semicolon, and its first words, which show its kind.
fn statements(script: &str) -> Vec<(&str, Vec<&str>)> {
    const WORDS_MAX: usize = 6;
    let bytes = script.as_bytes();
    let (mut found, mut words) = (Vec::new(), Vec::new());
    let (mut start, mut at) = (0, 0);
    while at < bytes.len() {
        let end = token_end(script, at);
        let token = &script[at..end];
        let is_comment = token.starts_with("--") || token.starts_with("/*");
        if !is_comment && !token.trim().is_empty() && words.len() < WORDS_MAX {
            words.push(token);
        }
        at = end;
        if token == ";" {
            found.push((&script[start..at], std::mem::take(&mut words)));
            start = at;
        }
    }
    if !words.is_empty() {
        found.push((&script[start..], words));
    }
    found
}

/// The tokens of a script, including white space and comments.
pub(crate) fn tokens(script: &str) -> impl Iterator<Item = &str> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let start = at;
        at = token_end(script, start);
        (start < at).then(|| &script[start..at])
    })
}

/// The end of the token at this position: a comment, quoted text, word or single character.
fn token_end(script: &str, at: usize) -> usize {
    let rest = &script[at..];
    let length = match rest.as_bytes() {
        [b'-', b'-', ..] => rest.find('\n'),
        [b'/', b'*', ..] => rest.find("*/").map(|end| end + 2),
        [quote @ (b'\'' | b'"' | b'`'), ..] => quoted_end(rest.as_bytes(), *quote),
        [first, ..] if first.is_ascii_alphanumeric() || *first == b'_' => {
            rest.find(|character: char| !character.is_ascii_alphanumeric() && character != '_')
        }
        _ => rest.chars().next().map(char::len_utf8),
    };
    length.map_or(script.len(), |length| at + length)
}

fn quoted_end(bytes: &[u8], quote: u8) -> Option<usize> {
    let mut at = 1;
    loop {
        at += bytes.get(at..)?.iter().position(|byte| *byte == quote)? + 1;
        if bytes.get(at) != Some(&quote) {
            return Some(at);
        }
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> Part {
        Part::Query(text.to_owned())
    }

    fn plain(text: &str) -> Part {
        Part::Statements(text.to_owned())
    }

    #[test]
    fn queries_and_settings_are_separate_parts() {
        let set = Part::Change(Change::Set("auto.offset.reset".to_owned(), "earliest".to_owned()));
        let script = "set 'auto.offset.reset' = 'earliest';\nSELECT * FROM a EMIT CHANGES; SHOW STREAMS;\n SHOW TOPICS;print a;";
        let expected = [
            set,
            query("SELECT * FROM a EMIT CHANGES;"),
            plain("SHOW STREAMS;\n SHOW TOPICS;"),
            query("print a;"),
        ];
        assert_eq!(parts(script), expected);
        assert_eq!(parts("-- all\n /* ; */ select 1"), [query("-- all\n /* ; */ select 1")]);
        assert_eq!((parts(""), parts(" -- nothing; here")), (Vec::new(), Vec::new()));
    }

    #[test]
    fn semicolons_in_quotes() {
        for text in [
            "INSERT INTO a VALUES ('it''s; SELECT 1;');",
            "CREATE STREAM `;` AS SELECT * FROM \"a;b\";",
            "CREATE STREAM é AS SELECT 'ä;' FROM b -- ;\n;",
            "SHOW 'without an end; SELECT 1;",
            "SET 'a' = b;",
            "SET 'a';",
        ] {
            assert_eq!(parts(text), [plain(text)]);
        }
    }

    #[test]
    fn session_after_several_changes() {
        let mut session = SqlSession::default();
        let said: Vec<String> =
            parts("DEFINE t='it''s'; DEFINE u='${T}!'; SET 'a'='b'; SET 'c'='d'; UNSET 'c'; UNDEFINE t;")
                .into_iter()
                .map(|part| match part {
                    Part::Change(change) => session.change(change),
                    other => panic!("{other:?}"),
                })
                .collect();
        let expected = [
            "${t} is it's",
            "${u} is it's!",
            "a is b",
            "c is d",
            "c is as the server has it",
            "${t} has no value any more",
        ];
        assert_eq!(said, expected);
        assert_eq!(session.to_json(), json!({"properties": {"a": "b"}, "variables": {"U": "it's!"}}));
        assert_eq!(SqlSession::read(&session.to_json()), Some(session));
        assert_eq!(SqlSession::read(&json!({})), Some(SqlSession::default()));
        assert_eq!(
            (SqlSession::read(&json!([])), SqlSession::read(&json!({"variables": {"a": 1}}))),
            (None, None)
        );
    }
}
