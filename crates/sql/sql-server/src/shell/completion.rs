//! Completes the word before the cursor.

use std::collections::BTreeSet;

use ottla_sql::functions::{aggregates, functions, table_functions};

/// The keywords of statements.
const KEYWORDS: &str = "\
ADD ALL ALTER AND ARRAY AS ASSERT BETWEEN BIGINT BOOLEAN BY BYTES CASE CAST CHANGES COLUMN CREATE DATE DECIMAL DEFINE DELETE DESCRIBE \
DOUBLE DROP ELSE EMIT END EXISTS EXPLAIN EXTENDED FINAL FROM FULL FUNCTION FUNCTIONS GRACE GROUP HAVING HOPPING HOUR HOURS IN INNER \
INSERT INT INTO IS JOIN KEY LEFT LIKE LIMIT MAP MINUTES MODEL MODELS NOT NULL ON OR OUTER PARTITION PAUSE PERIOD PRIMARY PRINT PROPERTIES QUERIES \
REPLACE RESUME RETENTION RIGHT SCHEMA SECONDS SELECT SESSION SET SHOW SIZE STREAM STREAMS STRUCT TABLE TABLES TERMINATE THEN TIME \
TIMEOUT TIMESTAMP TOPIC TOPICS TUMBLING TYPE TYPES UNDEFINE UNSET VALUES VARCHAR VARIABLES WHEN WHERE WINDOW WITH WITHIN";

/// Completes the word before the cursor with keywords, functions and `names` of streams, tables and columns. Returns
/// the start of the word and its completions, which are in lower case if the word is.
pub fn completions(line: &str, cursor: usize, names: &BTreeSet<String>) -> (usize, Vec<String>) {
    let before = line.get(..cursor).unwrap_or(line);
    let is_part = |character: char| character.is_alphanumeric() || character == '_';
    let start = before
        .rfind(|character| !is_part(character))
        .map_or(0, |at| at + before[at..].chars().next().map_or(1, char::len_utf8));
    let prefix = &before[start..];
    let is_in_string = before.matches('\'').count() % 2 == 1;
    if prefix.is_empty() || is_in_string {
        return (start, Vec::new());
    }
    let is_lower = !prefix.contains(char::is_uppercase);
    let upper = prefix.to_uppercase();
    let of_functions = functions()
        .map(|function| function.name)
        .chain(aggregates().map(|function| function.name))
        .chain(table_functions().map(|function| function.name));
    let all = KEYWORDS.split(' ').chain(of_functions).chain(names.iter().map(String::as_str));
    let found: BTreeSet<String> = all
        // Names with lower case letters need quotes, and are not completed.
        .filter(|word| word.starts_with(&upper) && !word.contains(char::is_lowercase))
        .map(|word| if is_lower { word.to_lowercase() } else { word.to_owned() })
        .collect();
    (start, found.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completions_keep_the_case() {
        let names = BTreeSet::from(["PAGE_VIEWS".to_owned(), "page_quoted".to_owned()]);
        let completed = |line: &str| completions(line, line.len(), &names);
        assert_eq!(completed("SELECT * FROM pag"), (14, vec!["page_views".to_owned()]));
        assert_eq!(completed("SELECT * FROM PAGE_"), (14, vec!["PAGE_VIEWS".to_owned()]));
        assert_eq!(completed("desc"), (0, vec!["describe".to_owned()]));
        assert_eq!(completed("SELECT COUNT_D"), (7, vec!["COUNT_DISTINCT".to_owned()]));
        assert_eq!(completed("SELECT é.PAGE").0, 10);
    }

    #[test]
    fn no_completions_in_strings_and_after_spaces() {
        for line in ["", "SELECT ", "WITH (KAFKA_TOPIC='pa"] {
            assert!(completions(line, line.len(), &BTreeSet::from(["PA".to_owned()])).1.is_empty(), "{line}");
        }
    }
}
