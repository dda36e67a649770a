//! What a seed has found, and the counts of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context, bail};

/// A longer detail is whole only in the transcript.
const DETAIL_CHARS_MAX: usize = 400;
const CAUSE_CHARS_MAX: usize = 100;

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    Right,
    /// A service stopped, and was right after the command that it named.
    Advised,
    /// The product refused a change with a remedy, and changed nothing.
    Refused,
    /// A service stands still and names the cause, but no way on.
    Stopped,
    Wrong,
    /// The judge itself could not go on.
    Unknown,
}

const VERDICTS: [(Verdict, &str); 6] = [
    (Verdict::Right, "right"),
    (Verdict::Advised, "right after advice"),
    (Verdict::Refused, "refused"),
    (Verdict::Stopped, "STOPPED"),
    (Verdict::Wrong, "WRONG"),
    (Verdict::Unknown, "NO VERDICT"),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) verdict: Verdict,
    /// The kind of fault, or the cause. A run counts by it.
    pub(crate) kind: String,
    pub(crate) detail: String,
    /// A service that stands still would explain it.
    pub(crate) is_lag: bool,
}

impl Verdict {
    pub(crate) fn of(findings: &[Finding]) -> Self {
        findings.iter().map(|finding| finding.verdict).max().unwrap_or(Self::Right)
    }
}

impl Finding {
    pub(crate) fn wrong(kind: &str, detail: impl fmt::Display) -> Self {
        Self { verdict: Verdict::Wrong, kind: kind.to_owned(), detail: format!("{detail:#}"), is_lag: false }
    }

    pub(crate) fn lag(kind: &str, detail: impl fmt::Display) -> Self {
        Self { is_lag: true, ..Self::wrong(kind, detail) }
    }

    /// Its kind is the beginning of the product's message, without the numbers.
    pub(crate) fn with_cause(verdict: Verdict, message: &str) -> Self {
        let words =
            message.split_whitespace().map(|word| if word.contains(char::is_numeric) { "N" } else { word });
        let cause: String = words.collect::<Vec<_>>().join(" ").chars().take(CAUSE_CHARS_MAX).collect();
        Self { verdict, ..Self::wrong(&cause, message) }
    }

    pub(crate) fn of_error(error: anyhow::Error) -> Self {
        error
            .downcast()
            .unwrap_or_else(|error| Self { verdict: Verdict::Unknown, ..Self::wrong("error", error) })
    }

    /// The line in which it leaves the sandbox.
    pub(crate) fn row(&self) -> String {
        let detail = self.detail.split_whitespace().collect::<Vec<_>>().join(" ");
        format!("{}\t{}\t{detail:.DETAIL_CHARS_MAX$}\n", self.verdict, self.kind)
    }

    pub(crate) fn from_row(row: &str) -> anyhow::Result<Self> {
        let [verdict, kind, detail] = row.split('\t').collect::<Vec<_>>()[..] else {
            bail!("no finding: {row}")
        };
        let (verdict, _) =
            VERDICTS.into_iter().find(|(_, name)| *name == verdict).context("no such verdict")?;
        Ok(Self { verdict, ..Self::wrong(kind, detail) })
    }
}

/// The seeds of each kind and cause, and how many seeds have each verdict.
pub(crate) fn summary(seeds: &[(u64, Vec<Finding>)]) -> String {
    let mut kinds: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
    let mut verdicts: BTreeMap<Verdict, usize> = BTreeMap::new();
    for (seed, findings) in seeds {
        *verdicts.entry(Verdict::of(findings)).or_default() += 1;
        for finding in findings {
            kinds.entry((finding.verdict, &finding.kind)).or_default().insert(*seed);
        }
    }
    let kinds = kinds
        .iter()
        .map(|((verdict, kind), seeds)| format!("{:>4} {verdict}: {kind} {seeds:?}\n", seeds.len()));
    let verdicts: Vec<String> =
        verdicts.iter().map(|(verdict, count)| format!("{count} {verdict}")).collect();
    format!("{}seeds: {}", kinds.collect::<String>(), verdicts.join(", "))
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(VERDICTS[*self as usize].1)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.verdict {
            Verdict::Wrong => write!(f, "{}: {}", self.kind, self.detail),
            verdict => write!(f, "{verdict}: {}", self.detail),
        }
    }
}

impl std::error::Error for Finding {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verdict_survives_its_row() {
        for (verdict, _) in VERDICTS {
            let row = Finding::with_cause(verdict, "a\tb\nc").row();
            assert_eq!(Finding::from_row(row.trim_end()).unwrap(), Finding::with_cause(verdict, "a b c"));
        }
    }

    #[test]
    fn causes_count_without_their_numbers_and_seeds_by_their_worst() {
        let stop = |message| Finding::with_cause(Verdict::Stopped, message);
        let seeds =
            [(1, vec![]), (2, vec![stop("at 20")]), (3, vec![stop("at 7"), Finding::wrong("sum", "")])];
        assert_eq!(
            summary(&seeds),
            "   2 STOPPED: at N {2, 3}\n   1 WRONG: sum {3}\nseeds: 1 right, 1 STOPPED, 1 WRONG"
        );
    }
}
