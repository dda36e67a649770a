//! Removes from a result what differs between two runs, and compares results.

use std::sync::LazyLock;

use jiff::Timestamp;
use regex::{Captures, Regex};
use serde_json::Value;

/// A time that is nearer than this comes from the clock, and not from the program's data.
const NEAR_SECONDS: u64 = 3 * 86_400;

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"\b(\d{4}-\d\d-\d\d)([T ])\d\d:\d\d:\d\d(?:\.\d+)?|\b(\d{10})(?:\d{3}){0,3}\b")
});

static ID: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(TopicId: |"queryId":"|"(?:lsn|txId)":|"sequence":")(?:\[.*?\]|[\w-]+)"#,
    )
});

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// The lines of an output without the clock's times, random ids, warnings, and the widths of columns. A time keeps its form.
pub(super) fn normalised(output: &str, now: Timestamp) -> Vec<String> {
    let is_near = |seconds: i64| seconds.abs_diff(now.as_second()) < NEAR_SECONDS;
    let output = TIME.replace_all(output, |time: &Captures<'_>| match time.get(1) {
        Some(day)
            if format!("{}T00:00Z", day.as_str())
                .parse()
                .is_ok_and(|day: Timestamp| is_near(day.as_second())) =>
        {
            format!("<date>{}<time>", &time[2])
        }
        None if time[3].parse().is_ok_and(is_near) => "1".repeat(time[0].len()),
        _ => time[0].to_owned(),
    });
    let output = ID.replace_all(&output, "${1}0");

    let is_rule = |line: &str| line.chars().all(|sign| "-+| \t".contains(sign));
    let lines = output.lines().filter(|line| !is_rule(line) && !line.starts_with("Warning: "));
    lines.map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

/// Whether a command has its expected result. The objects in the response to an HTTP call may have gained members.
pub(super) fn is_expected(command: &str, expected: &[String], found: &[String]) -> bool {
    let is_http = command.starts_with("curl") || command.starts_with("http ");
    expected.len() == found.len()
        && expected
            .iter()
            .zip(found)
            .all(|(expected, found)| expected == found || is_http && extends(found, expected))
}

/// Whether each of the `lines` is in `text`, with the members of its objects in any order.
pub(super) fn has_lines(text: &[String], lines: &[String]) -> bool {
    lines.iter().all(|line| text.iter().any(|own| own == line || extends(own, line)))
}

fn extends(new: &str, old: &str) -> bool {
    matches!((new.parse(), old.parse()), (Ok(new), Ok(old)) if contains(&new, &old))
}

fn contains(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            old.iter().all(|(name, old)| new.get(name).is_some_and(|new| contains(new, old)))
        }
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| contains(new, old))
        }
        _ => new == old,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_the_data_stay() {
        let now = "2030-01-01T12:00Z".parse().unwrap();
        let output = " a  | 2030-01-01 11:59:58.25+00\n---+--\n2024-05-06T07:08:09Z 1893499200123 1714979289000 {\"lsn\":77}\n[]";

        assert_eq!(
            normalised(output, now),
            ["a | <date> <time>+00", "2024-05-06T07:08:09Z 1111111111111 1714979289000 {\"lsn\":0}", "[]"]
        );
    }

    #[test]
    fn only_a_response_may_gain_members() {
        let accepts =
            |command, found: &str| is_expected(command, &[r#"{"a":[30]}"#.to_owned()], &[found.to_owned()]);

        assert!(accepts("curl x", r#"{"b":1,"a":[30]}"#));
        assert!(!accepts("ottla consume x", r#"{"b":1,"a":[30]}"#));
        for changed in [r#"{"a":[30.0]}"#, r#"{"a":["30"]}"#, r#"{"a":[30,30]}"#, "{}"] {
            assert!(!accepts("curl x", changed), "{changed}");
        }
    }
}
