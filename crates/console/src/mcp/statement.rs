//! Decides whether a text of streaming SQL only reads, and writes the query of a search by meaning; no IO.
//!
//! The server gets a statement that is built from the checked tokens, without comments. A `SELECT` goes to the path that runs nothing
//! else. Other statements go to the path that runs everything, so they must not have a semicolon anywhere, not even in quotes: then no
//! server can find a second statement in them, however it reads quotes.

use serde_json::Value;

use crate::core::script::{SqlSession, is_push_query, tokens};
use crate::core::tile_query::TileQuery;

const ONLY_READS: &str = "run_sql is read-only: it accepts one SELECT, SHOW, DESCRIBE or EXPLAIN SELECT";

/// A statement that only reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Statement {
    Select(TileQuery),
    /// `SHOW`, `DESCRIBE` or `EXPLAIN`.
    Description(String),
}

impl Statement {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let is_blank =
            |token: &str| token.trim().is_empty() || token.starts_with("--") || token.starts_with("/*");
        let sql: String = tokens(text).map(|token| if is_blank(token) { " " } else { token }).collect();
        let sql = sql.trim_start().trim_end_matches([' ', ';']);
        let words: Vec<String> =
            tokens(sql).filter(|token| *token != " ").map(str::to_ascii_uppercase).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match words[..] {
            ["SELECT", ..] if !words.contains(&";") => {
                let query = select(format!("{sql};"));
                match query.model_function() {
                    Some(function) => Err(format!(
                        "run_sql is read-only and cannot use {function}, because it would send rows to a model; use search_similar for semantic search"
                    )),
                    None => Ok(Self::Select(query)),
                }
            }
            ["SHOW" | "LIST" | "DESCRIBE", _, ..] | ["EXPLAIN", "SELECT", ..] | ["EXPLAIN", _]
                if !sql.contains(';') =>
            {
                Ok(Self::Description(format!("{sql};")))
            }
            _ => Err(ONLY_READS.to_owned()),
        }
    }
}

pub(super) fn select(sql: String) -> TileQuery {
    TileQuery { is_live: is_push_query(&sql), sql, session: SqlSession::default() }
}

/// A name or a string in these quotes. The server takes `${` for a variable, and `$${` for `${`.
pub(super) fn quoted(text: &str, quote: &str) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &quote.repeat(2)).replace("${", "$${"))
}

/// The name that is written like this, or else like this in another case.
pub(super) fn find_name<'a>(names: &[&'a str], wanted: &str) -> Option<&'a str> {
    let exact = names.iter().find(|name| **name == wanted);
    exact.or_else(|| names.iter().find(|name| name.eq_ignore_ascii_case(wanted))).copied()
}

/// A search for the rows of a table whose vectors are nearest to that of a text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Similarity<'a> {
    pub(super) text: &'a str,
    pub(super) column: Option<&'a str>,
    pub(super) model: Option<&'a str>,
    pub(super) limit: usize,
}

impl Similarity<'_> {
    /// The query for a table with this answer of `DESCRIBE`.
    pub(super) fn query(&self, description: &Value) -> Result<String, String> {
        let (mut vectors, mut others) = (Vec::new(), Vec::new());
        for field in description["fields"].as_array().into_iter().flatten() {
            let schema = &field["schema"];
            let is_vector = schema["type"] == "ARRAY" && schema["memberSchema"]["type"] == "DOUBLE";
            if is_vector { &mut vectors } else { &mut others }.extend(field["name"].as_str());
        }
        let model_of = |column: &str| {
            description["vectors"].as_array()?.iter().find(|known| known["column"] == column)?["model"]
                .as_str()
        };
        let with_model: Vec<&str> =
            vectors.iter().copied().filter(|column| model_of(column).is_some()).collect();
        let column = match (self.column, &vectors[..], &with_model[..]) {
            (_, [], _) => {
                return Err(
                    "the table has no vectors: create a column of the type ARRAY<DOUBLE> with AI_EMBEDDING"
                        .to_owned(),
                );
            }
            (Some(wanted), ..) => find_name(&vectors, wanted),
            (None, [only], _) | (None, _, [only]) => Some(*only),
            (None, ..) => None,
        };
        let column =
            column.ok_or_else(|| format!("the argument column must be one of {}", vectors.join(", ")))?;
        let unknown =
            || format!("the embedding model of {column} is not known; specify it in the argument model");
        let model = self.model.or_else(|| model_of(column)).ok_or_else(unknown)?;
        let [model, text] = [model, self.text].map(|text| quoted(text, "'"));
        let distance = format!("VECTOR_DISTANCE({}, AI_EMBEDDING({model}, {text}))", quoted(column, "`"));
        let mut alias = "DISTANCE".to_owned();
        while others.contains(&alias.as_str()) {
            alias.push('_');
        }
        let mut columns: Vec<String> = others.iter().map(|name| quoted(name, "`")).collect();
        columns.push(format!("{distance} AS {alias}"));
        let table = quoted(description["name"].as_str().unwrap_or_default(), "`");
        Ok(format!("SELECT {} FROM {table} ORDER BY {distance} LIMIT {};", columns.join(", "), self.limit))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn statements_that_change_are_refused() {
        for text in [
            "",
            "DROP STREAM a",
            "CREATE STREAM b AS SELECT * FROM a;",
            "INSERT INTO a SELECT * FROM b;",
            "/* SELECT */ TERMINATE ALL;",
            "-- SHOW\nDROP STREAM a;",
            "SELECT * FROM a; DROP STREAM a;",
            "SHOW STREAMS; DROP STREAM a",
            "SHOW STREAMS /*/; DROP STREAM a; */",
            r"DESCRIBE `a\`; DROP STREAM a; --`",
            "DESCRIBE 'a; DROP STREAM a;'",
            "DEFINE x = 'a'; SELECT * FROM ${x};",
            "EXPLAIN CREATE STREAM b AS SELECT * FROM a;",
            "PRINT 'connect-configs';",
            "SELECT ai_complete('m', text) FROM a;",
        ] {
            assert!(Statement::read(text).unwrap_err().starts_with("run_sql is read-only"), "{text}");
        }
    }

    #[test]
    fn server_gets_no_comments() {
        // For the server a carriage return ends the comment.
        let read = Statement::read("show/**/streams --\r; DROP STREAM a;");
        assert_eq!(read, Ok(Statement::Description("show streams;".to_owned())));
        let read = Statement::read("\n-- all\nSELECT 'a;\n--' FROM b ; ;\n");
        assert_eq!(read, Ok(Statement::Select(select("SELECT 'a;\n--' FROM b;".to_owned()))));
    }

    fn similar(vectors: &[&str], models: &Value, column: Option<&str>) -> Result<String, String> {
        let vector =
            |name| json!({"name": name, "schema": {"type": "ARRAY", "memberSchema": {"type": "DOUBLE"}}});
        let mut fields = vec![json!({"name": "DISTANCE", "schema": {"type": "DOUBLE"}})];
        fields.extend(vectors.iter().map(vector));
        let search = Similarity { text: "it's ${x}", column, model: None, limit: 3 };
        search.query(&json!({"name": "a`b", "fields": fields, "vectors": models}))
    }

    #[test]
    fn search_quotes_names_and_text() {
        let distance = "VECTOR_DISTANCE(`V`, AI_EMBEDDING('M', 'it''s $${x}'))";
        let expected =
            format!("SELECT `DISTANCE`, {distance} AS DISTANCE_ FROM `a``b` ORDER BY {distance} LIMIT 3;");
        assert_eq!(similar(&["W", "V"], &json!([{"column": "V", "model": "M"}]), None), Ok(expected));
    }

    #[test]
    fn search_names_the_argument_that_it_lacks() {
        let error = |vectors, column| similar(vectors, &Value::Null, column).unwrap_err();
        assert!(error(&[], None).starts_with("the table has no vectors"));
        assert_eq!(error(&["V", "W"], None), "the argument column must be one of V, W");
        assert_eq!(
            error(&["V", "W"], Some("w")),
            "the embedding model of W is not known; specify it in the argument model"
        );
    }
}
