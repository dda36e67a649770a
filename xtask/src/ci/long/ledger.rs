//! The latest result of each shard, in the format of `judges/long-run.tsv`.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, bail};

use super::shard::Shard;

const HEADER: &str = "shard\tresult\ttime\tcommit\tprofile\tseed\tseconds\trotation\tnote";

/// Stands for an empty field.
const NONE: &str = "-";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    Failed,
    /// It has never started, was interrupted, or lacks something that no package registry has.
    #[default]
    NotRun,
}

impl Verdict {
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::NotRun => "not run",
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) shard: String,
    pub(super) verdict: Verdict,
    /// The end of the run in UTC, in a format that sorts by time. Empty if the shard has never started.
    pub(super) time: String,
    /// Followed by `+` if the tree had uncommitted changes.
    pub(super) commit: String,
    pub(super) profile: String,
    pub(super) seed: Option<u64>,
    pub(super) seconds: u64,
    /// Counts the runs with `--due`.
    pub(super) rotation: u64,
    pub(super) note: String,
}

impl Row {
    fn parse(line: &str) -> anyhow::Result<Self> {
        let fields: Vec<&str> =
            line.split('\t').map(|field| if field == NONE { "" } else { field }).collect();
        let [shard, result, time, commit, profile, seed, seconds, rotation, note] = fields[..] else {
            bail!("expected the fields {HEADER:?}");
        };
        let verdict = [Verdict::Passed, Verdict::Failed, Verdict::NotRun]
            .into_iter()
            .find(|verdict| verdict.word() == result);

        Ok(Self {
            shard: shard.to_owned(),
            verdict: verdict.context("the result must be passed, failed or not run")?,
            time: time.to_owned(),
            commit: commit.to_owned(),
            profile: profile.to_owned(),
            seed: (!seed.is_empty()).then(|| seed.parse()).transpose()?,
            seconds: seconds.parse()?,
            rotation: rotation.parse()?,
            note: note.to_owned(),
        })
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seed = self.seed.map(|seed| seed.to_string()).unwrap_or_default();
        let seconds = self.seconds.to_string();
        let rotation = self.rotation.to_string();
        let fields: [&str; 9] = [
            &self.shard,
            self.verdict.word(),
            &self.time,
            &self.commit,
            &self.profile,
            &seed,
            &seconds,
            &rotation,
            &self.note,
        ];
        f.write_str(&fields.map(|field| if field.is_empty() { NONE } else { field }).join("\t"))
    }
}

#[derive(Debug, Default)]
pub(super) struct Ledger(BTreeMap<String, Row>);

impl Ledger {
    /// Adds the rows of a file.
    pub(super) fn merge(&mut self, text: &str) -> anyhow::Result<()> {
        for line in text.lines().filter(|line| !line.is_empty() && *line != HEADER) {
            self.add(Row::parse(line).with_context(|| format!("in the line {line:?}"))?);
        }
        Ok(())
    }

    /// Keeps the newer row, except that an attempt without a result hides neither a failure nor a pass.
    pub(super) fn add(&mut self, row: Row) {
        let rank = |row: &Row| (row.verdict != Verdict::NotRun, row.time.clone());
        if self.0.get(&row.shard).is_none_or(|known| rank(known) <= rank(&row)) {
            self.0.insert(row.shard.clone(), row);
        }
    }

    pub(super) fn row(&self, shard: &Shard) -> Row {
        self.0
            .get(&shard.name)
            .cloned()
            .unwrap_or_else(|| Row { shard: shard.name.clone(), ..Row::default() })
    }

    pub(super) fn last_rotation(&self) -> u64 {
        self.0.values().map(|row| row.rotation).max().unwrap_or(0)
    }

    /// The file with a row for each of these shards.
    pub(super) fn text_for(&self, shards: &[Shard]) -> String {
        text(shards.iter().map(|shard| self.row(shard)))
    }

    /// The file with all rows, also those of shards that only another branch has.
    pub(super) fn text(&self) -> String {
        text(self.0.values().cloned())
    }
}

fn text(rows: impl Iterator<Item = Row>) -> String {
    rows.fold(format!("{HEADER}\n"), |text, row| format!("{text}{row}\n"))
}

#[cfg(test)]
mod tests {
    use super::super::shard;
    use super::*;

    const FAILED: &str = "a\tfailed\t2026-01-02T00:00:00Z\t1234abcd\tdev\t7\t60\t3\t4 passed, 1 failed";

    fn merged(files: [&str; 2]) -> String {
        let mut ledger = Ledger::default();
        files.iter().for_each(|text| ledger.merge(text).unwrap());
        ledger.text_for(&shard::parse("a\tdev\t1\tsim\nb\tdev\t1\tsim").unwrap())
    }

    #[test]
    fn failure_stays_until_a_later_pass() {
        let earlier_pass = "a\tpassed\t2026-01-01T00:00:00Z\t1234abcd\tdev\t-\t60\t2\t-";
        let interrupted = "a\tnot run\t2026-01-03T00:00:00Z\t1234abcd\tdev\t7\t5\t4\tinterrupted";
        let later_pass = "a\tpassed\t2026-01-04T00:00:00Z\t1234abcd+\trelease\t7\t60\t5\t-";

        for (other, kept) in [(earlier_pass, FAILED), (interrupted, FAILED), (later_pass, later_pass)] {
            let expected = format!("{HEADER}\n{kept}\nb\tnot run\t-\t-\t-\t-\t0\t0\t-\n");
            assert_eq!(merged([FAILED, other]), expected);
            assert_eq!(merged([other, FAILED]), expected);
            assert_eq!(merged([&expected, ""]), expected);
        }
    }

    #[test]
    fn merge_conflict_is_refused() {
        assert!(Ledger::default().merge(&format!("<<<<<<< HEAD\n{FAILED}")).is_err());
    }
}
