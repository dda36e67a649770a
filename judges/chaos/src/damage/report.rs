//! Runs the product's tools, and parses what they report about damage and losses.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::process::{Output, execute};
use serde_json::Value;

use crate::pairs::advice;
use crate::pairs::terminal::{Terminal, at_cluster};

const STATUS_TIMEOUT: Duration = Duration::from_secs(15);

/// What a release without `scrub` prints.
const UNKNOWN_TOOL: &str = "there is no tool";

/// Topics identify partitions, since each topic of a round has only one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) damaged: Vec<String>,
    lost: Vec<(String, RangeInclusive<i64>)>,
}

impl Report {
    pub(super) fn fetch(terminal: &Terminal) -> anyhow::Result<Self> {
        let status = run(terminal, "ottla scrub --status --json", STATUS_TIMEOUT)?;
        if status.stderr.contains(UNKNOWN_TOOL) {
            return Ok(Self::of_top(&run(terminal, "ottla top", STATUS_TIMEOUT)?.stdout));
        }

        Self::of_status(&status.stdout)
            .with_context(|| format!("scrub --status has printed: {}{}", status.stdout, status.stderr))
    }

    pub(super) fn lost_in(&self, topic: &str) -> Vec<RangeInclusive<i64>> {
        self.lost.iter().filter(|(name, _)| name == topic).map(|(_, offsets)| offsets.clone()).collect()
    }

    pub(super) fn has_lost_tail(&self, topic: &str) -> bool {
        self.lost_in(topic).iter().any(|offsets| *offsets.end() == i64::MAX)
    }

    fn of_status(json: &str) -> Option<Self> {
        let status: Value = serde_json::from_str(json).ok()?;
        let topic = |entry: &Value| entry["topic"].as_str().map(str::to_owned);
        let loss = |entry: &Value| {
            let last = entry.get("last")?;
            let last = if last.is_null() { i64::MAX } else { last.as_i64()? };
            Some((topic(entry)?, entry["first"].as_i64()?..=last))
        };

        Some(Self {
            damaged: status["damaged"].as_array()?.iter().map(topic).collect::<Option<_>>()?,
            lost: status["lost"].as_array()?.iter().map(loss).collect::<Option<_>>()?,
        })
    }

    fn of_top(page: &str) -> Self {
        let lost = advice::losses(page).into_iter().map(|loss| (loss.partition.topic, loss.offsets));
        Self { damaged: Vec::new(), lost: lost.collect() }
    }
}

/// A failure is only noted, since old releases lack the command.
pub(super) fn scrub(terminal: &Terminal, limit: Duration) {
    if let Err(error) = run(terminal, "ottla scrub", limit) {
        terminal.note(&format!("{error:#}"));
    }
}

fn run(terminal: &Terminal, line: &str, limit: Duration) -> anyhow::Result<Output> {
    let output = execute(terminal.command(None, &at_cluster(line)), "", limit)?;
    terminal.note(&format!("$ {line}\n{}{}", output.stdout, output.stderr));
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_has_closed_and_open_ranges() {
        let json = r#"{"damaged": [{"topic": "b"}],
            "lost": [{"topic": "a", "first": 3, "last": 5}, {"topic": "a", "first": 9, "last": null}]}"#;

        let report = Report::of_status(json).unwrap();

        assert_eq!(report.lost_in("a"), [3..=5, 9..=i64::MAX]);
        assert_eq!(report.lost_in("b"), []);
        assert_eq!(report.damaged, ["b"]);
        assert_eq!(Report::of_status("{}"), None);
    }

    #[test]
    fn top_has_open_ranges() {
        let report = Report::of_top(
            "2 partitions may have lost records: busy7-0 from offset 0, mixed7-0 from offset 12.",
        );
        assert_eq!(report.lost_in("mixed7"), [RangeInclusive::new(12, i64::MAX)]);
    }
}
