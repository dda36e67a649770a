//! Functions of regular expressions in Java's syntax.

use ottla_java::regex::{JavaMatch, JavaRegex, JavaRegexError, Replacement, UnknownGroup};

use super::super::{Call, Fault, Function};
use super::text;
use crate::size::{TEXT_BYTES_MAX, array_of, array_of_texts, check_row, check_text};
use crate::types::Value;

/// The parser needs a hundred times the size of a pattern.
const PATTERN_BYTES_MAX: usize = 1 << 20;

fn regex(value: &Value) -> Result<JavaRegex, Fault> {
    let pattern = text(value);
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Fault::new(format!("the pattern exceeds the maximum of {PATTERN_BYTES_MAX} bytes")));
    }
    JavaRegex::new(pattern)
        .map_err(|error| Fault::new(format!("'{pattern}' is not a valid pattern: {error}")))
}

fn failed(error: JavaRegexError) -> Fault {
    Fault::new(error.to_string())
}

/// The number of the group in the third argument; `None` if the pattern has fewer groups.
fn group(values: &[Value], regex: &JavaRegex) -> Result<Option<usize>, Fault> {
    let number = values.get(2).and_then(Value::as_whole).unwrap_or(0);
    let group = usize::try_from(number)
        .map_err(|_| Fault::new(format!("the pattern has no capture group {number}")))?;
    Ok(Some(group).filter(|group| *group <= regex.groups()))
}

/// The parts between matches. A pattern that matches the empty text splits between all characters: then, as in Java, there are no empty
/// parts at the start and the end.
fn split(all: &str, regex: &JavaRegex) -> Result<Value, Fault> {
    let matches_empty = regex.is_match("").map_err(failed)?;
    let (mut parts, mut start) = (Vec::new(), 0);
    for found in regex.matches(all) {
        let found = found.map_err(failed)?;
        if !(matches_empty && found.end() == 0) {
            parts.push(&all[start..found.start()]);
            check_row(parts.len() * size_of::<Value>())?;
            start = found.end();
        }
    }
    parts.push(&all[start..]);
    while matches_empty && parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    array_of_texts(parts)
}

/// Checks the length of a text with all matches replaced. Each `$` counts as the longest group, which a lookahead makes longer
/// than the match.
fn check_replaced(all: &str, regex: &JavaRegex, replacement: &str) -> Result<(), Fault> {
    let references = replacement.matches('$').count();
    let replaced = |longest: usize| replacement.len() + references * longest;
    if (all.len() + 1).saturating_mul(replaced(all.len()) + 1) <= TEXT_BYTES_MAX {
        return Ok(());
    }
    let mut bytes = 0;
    for found in regex.matches(all) {
        let found = found.map_err(failed)?;
        let groups = (0..=regex.groups()).filter_map(|group| found.group(group));
        bytes += replaced(groups.map(str::len).max().unwrap_or(0));
        check_text(bytes)?;
    }
    Ok(())
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "REGEXP_EXTRACT",
        help: "Returns the first match of a regular expression (the first argument) in a string. The optional third argument \
               selects a capture group.",
        signatures: &["(VARCHAR, VARCHAR) VARCHAR", "(VARCHAR, VARCHAR, INT) VARCHAR"],
        examples: &[
            ("REGEXP_EXTRACT('.*fox', 'the quick brown fox')", "\"the quick brown fox\""),
            ("REGEXP_EXTRACT('(\\w+) fox', 'the brown fox', 1)", "\"brown\""),
            ("REGEXP_EXTRACT('fox', 'the brown fox', 1)", "null"),
        ],
        call: Call::Strict(|values| {
            let regex = regex(&values[0])?;
            let Some(group) = group(values, &regex)? else { return Ok(Value::Null) };
            let found = regex.matches(text(&values[1])).next().transpose().map_err(failed)?;
            Ok(found.and_then(|found| found.group(group)).map_or(Value::Null, Value::text))
        }),
    },
    Function {
        name: "REGEXP_EXTRACT_ALL",
        help: "Returns all matches of a regular expression (the first argument) in a string. The optional third argument \
               selects a capture group.",
        signatures: &["(VARCHAR, VARCHAR) ARRAY<VARCHAR>", "(VARCHAR, VARCHAR, INT) ARRAY<VARCHAR>"],
        examples: &[
            ("REGEXP_EXTRACT_ALL('\\d+', '1 and 22')", "[\"1\",\"22\"]"),
            ("REGEXP_EXTRACT_ALL('\\d+', '1 and 22', 1)", "null"),
        ],
        call: Call::Strict(|values| {
            let regex = regex(&values[0])?;
            let Some(group) = group(values, &regex)? else { return Ok(Value::Null) };
            let part = |found: Result<JavaMatch<'_>, JavaRegexError>| {
                found.map(|found| found.group(group).map_or(Value::Null, Value::text)).map_err(failed)
            };
            array_of(regex.matches(text(&values[1])).map(part))
        }),
    },
    Function {
        name: "REGEXP_REPLACE",
        help: "Replaces all matches of a regular expression in a string. In the replacement, $1 refers to the first capture \
               group, and \\$ is a literal dollar sign.",
        signatures: &["(VARCHAR, VARCHAR, VARCHAR) VARCHAR"],
        examples: &[
            ("REGEXP_REPLACE('a1b22', '\\d+', '-')", "\"a-b-\""),
            ("REGEXP_REPLACE('Ada Lovelace', '(\\w+) (\\w+)', '$2_$1')", "\"Lovelace_Ada\""),
            ("REGEXP_REPLACE('5 USD', '(\\d+) USD', '\\$$1')", "\"$5\""),
        ],
        call: Call::Strict(|values| {
            let regex = regex(&values[1])?;
            let replacement =
                Replacement::new(text(&values[2]), &regex, UnknownGroup::Refused).map_err(failed)?;
            check_replaced(text(&values[0]), &regex, text(&values[2]))?;
            regex.replace_all(text(&values[0]), &replacement).map(Value::text).map_err(failed)
        }),
    },
    Function {
        name: "REGEXP_SPLIT_TO_ARRAY",
        help: "Splits a string at each match of a regular expression. An empty regular expression splits the string into its \
               characters.",
        signatures: &["(VARCHAR, VARCHAR) ARRAY<VARCHAR>"],
        examples: &[
            ("REGEXP_SPLIT_TO_ARRAY('a1b22c', '\\d+')", "[\"a\",\"b\",\"c\"]"),
            ("REGEXP_SPLIT_TO_ARRAY('1a1', '1')", "[\"\",\"a\",\"\"]"),
            ("REGEXP_SPLIT_TO_ARRAY('abc', '')", "[\"a\",\"b\",\"c\"]"),
            ("REGEXP_SPLIT_TO_ARRAY('axbc', 'x*')", "[\"a\",\"\",\"b\",\"c\"]"),
        ],
        call: Call::Strict(|values| split(text(&values[0]), &regex(&values[1])?)),
    },
];
