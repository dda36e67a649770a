//! Compares and changes the text of `CREATE` statements, by their tokens.

use std::ops::Range;

use super::lexer::{self, Kind};

/// Each token with its place. Names are as the catalog has them, and a text that is no SQL has no tokens.
fn tokens(text: &str) -> Vec<(String, Range<usize>)> {
    let token = |token: &lexer::Token| {
        let range = token.start as usize..token.end as usize;
        let written = &text[range.clone()];
        let word = match token.kind {
            Kind::Word => written.to_uppercase(),
            Kind::QuotedName => written.trim_matches(['`', '"']).to_owned(),
            _ => written.to_owned(),
        };
        (word, range)
    };
    let all = lexer::tokens(text).unwrap_or_default();
    all.iter().filter(|token| token.kind != Kind::End).map(token).filter(|(word, _)| word != ";").collect()
}

/// The tokens of a statement. Two statements with the same ones differ only in white space, comments and case.
pub fn words(text: &str) -> Vec<String> {
    tokens(text).into_iter().map(|(word, _)| word).collect()
}

/// The statement without `OR REPLACE`, `IF NOT EXISTS` and its semicolon.
pub fn without_conditions(text: &str) -> String {
    /// As in `CREATE OR REPLACE SOURCE TABLE IF NOT EXISTS`.
    const HEAD_WORDS: usize = 8;

    let tokens = tokens(text);
    let mut plain = text[..tokens.last().map_or(text.len(), |(_, range)| range.end)].to_owned();
    let head = &tokens[..tokens.len().min(HEAD_WORDS + 1)];

    // The later phrase goes first, so that the place of the other stays.
    for phrase in [&["IF", "NOT", "EXISTS"][..], &["OR", "REPLACE"]] {
        let is_phrase =
            |found: &&[(String, Range<usize>)]| found.iter().zip(phrase).all(|((word, _), own)| word == own);
        if let Some(found) = head.windows(phrase.len() + 1).find(is_phrase) {
            plain.replace_range(found[0].1.start..found[phrase.len()].1.start, "");
        }
    }
    plain.trim_start().to_owned()
}

/// The statement of a stream or table over a topic, with these columns in place of its own.
pub fn with_columns(text: &str, columns: &str) -> String {
    let tokens = tokens(text);
    let Some(with) = tokens.windows(2).rposition(|pair| pair[0].0 == "WITH" && pair[1].0 == "(") else {
        return text.to_owned();
    };

    let first = tokens[..with].iter().position(|(word, _)| word == "(").unwrap_or(with);
    format!("{}({columns}) {}", &text[..tokens[first].1.start], &text[tokens[with].1.start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_removed_only_from_the_head() {
        for text in [
            "create or replace stream s AS SELECT 'IF NOT EXISTS';",
            "create stream if not exists s AS SELECT 'IF NOT EXISTS'",
        ] {
            assert_eq!(without_conditions(text), "create stream s AS SELECT 'IF NOT EXISTS'");
        }
    }

    #[test]
    fn layout_does_not_change_the_words() {
        assert_eq!(words("create stream `S` -- one\n (a int);"), words("CREATE STREAM s(A INT)"));
        assert_ne!(words("select 'a'"), words("select 'A'"));
    }

    #[test]
    fn columns_are_added_or_replaced() {
        for text in ["CREATE STREAM s WITH (A='(')", "CREATE STREAM s (b DECIMAL(4, 2)) WITH (A='(')"] {
            assert_eq!(with_columns(text, "c INT"), "CREATE STREAM s (c INT) WITH (A='(')");
        }
    }
}
