//! The commands of a program with their results in one release, and the intended differences of today's results.
//!
//! ```text
//! $ a command that runs once
//! > its next line
//!   a line of its result
//! ? a command that only reads, and is repeated until it has its result
//!   the release's result
//! wrong: why that result was wrong
//!   today's result
//! conflict VALUE: why both releases cannot have their results; VALUE in ottla.legacy gives the one above
//!   today's result without that value
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, bail, ensure};

/// A shorter reason explains nothing.
const REASON_WORDS_MIN: usize = 5;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Recording {
    pub(super) steps: Vec<Step>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) command: String,
    pub(super) only_reads: bool,
    pub(super) result: Vec<String>,
    differences: Vec<Difference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Difference {
    /// The value of `ottla.legacy` that removes it; none if the release's result was wrong.
    legacy: Option<String>,
    reason: String,
    result: Vec<String>,
}

/// What runs the commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// The release itself.
    Release,
    /// Today's binary.
    Defaults,
    /// Today's binary with the values of `ottla.legacy` that the conflicts name.
    Legacy,
}

impl Recording {
    /// The value of `ottla.legacy` for [`Mode::Legacy`].
    pub(super) fn legacy(&self) -> String {
        let differences = self.steps.iter().flat_map(|step| &step.differences);
        let values: BTreeSet<_> = differences.filter_map(|difference| difference.legacy.as_deref()).collect();
        Vec::from_iter(values).join(",")
    }

    /// Takes over the differences of an earlier recording, for the commands whose results are the same.
    pub(super) fn keep_differences(&mut self, earlier: &Self) {
        let mut unused: Vec<&Step> = earlier.steps.iter().collect();
        for step in &mut self.steps {
            if let Some(index) =
                unused.iter().position(|old| old.command == step.command && old.result == step.result)
            {
                step.differences.clone_from(&unused.remove(index).differences);
            }
        }
    }

    pub(super) fn add_line(&mut self, line: &str) -> anyhow::Result<()> {
        let (sign, text) = line.split_once(' ').unwrap_or((line, ""));
        if let "$" | "?" = sign {
            self.steps.push(Step::new(text, sign == "?"));
            return Ok(());
        }

        let step = self.steps.last_mut().context("it comes before the first command")?;
        match sign {
            ">" => step.command.extend(["\n", text]),
            "" => {
                let result =
                    step.differences.last_mut().map_or(&mut step.result, |difference| &mut difference.result);
                result.push(text.trim_start().to_owned());
            }
            "wrong:" => step.add_difference(None, text)?,
            "conflict" => {
                let (legacy, reason) =
                    text.split_once(": ").context("a conflict needs a value of ottla.legacy and a reason")?;
                step.add_difference(Some(legacy), reason)?;
            }
            _ => bail!("it is no command, result or difference"),
        }
        Ok(())
    }
}

impl Step {
    pub(super) fn new(command: &str, only_reads: bool) -> Self {
        Self { command: command.to_owned(), only_reads, ..Self::default() }
    }

    pub(super) fn expected(&self, mode: Mode) -> &[String] {
        let counts = |difference: &&Difference| {
            mode == Mode::Defaults || mode == Mode::Legacy && difference.legacy.is_none()
        };
        self.differences.iter().rfind(counts).map_or(&self.result, |difference| &difference.result)
    }

    fn add_difference(&mut self, legacy: Option<&str>, reason: &str) -> anyhow::Result<()> {
        ensure!(
            reason.split_whitespace().count() >= REASON_WORDS_MIN,
            "a difference needs a sentence with its reason"
        );

        self.differences.push(Difference {
            legacy: legacy.map(str::to_owned),
            reason: reason.to_owned(),
            result: Vec::new(),
        });
        Ok(())
    }
}

impl FromStr for Recording {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let mut recording = Self::default();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.is_empty()) {
            recording.add_line(line).with_context(|| format!("line {number}"))?;
        }
        Ok(recording)
    }
}

impl fmt::Display for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.steps {
            writeln!(
                f,
                "{} {}",
                if step.only_reads { '?' } else { '$' },
                step.command.replace('\n', "\n> ")
            )?;
            step.result.iter().try_for_each(|line| writeln!(f, "  {line}"))?;

            for Difference { legacy, reason, result } in &step.differences {
                match legacy {
                    Some(legacy) => writeln!(f, "conflict {legacy}: {reason}")?,
                    None => writeln!(f, "wrong: {reason}")?,
                }
                result.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "$ a\n> b\n? c\n  1\nwrong: one and one are two\n  2\nconflict old: the next release had decimals\n  2.0\n";

    #[test]
    fn each_mode_has_its_result() {
        let recording: Recording = TEXT.parse().unwrap();

        let results = [Mode::Release, Mode::Legacy, Mode::Defaults]
            .map(|mode| recording.steps[1].expected(mode).concat());
        assert_eq!(results, ["1", "2", "2.0"]);
        assert_eq!((recording.legacy().as_str(), recording.to_string().as_str()), ("old", TEXT));
    }

    #[test]
    fn difference_needs_a_reason() {
        for text in ["$ a\nwrong: changed", "$ a\nconflict: the next release had decimals"] {
            assert!(text.parse::<Recording>().is_err(), "{text}");
        }
    }

    #[test]
    fn difference_is_kept_only_for_the_same_result() {
        let mut recording: Recording = "? c\n  3\n? c\n  1".parse().unwrap();
        recording.keep_differences(&TEXT.parse().unwrap());

        assert_eq!(Vec::from_iter(recording.steps.iter().map(|step| step.differences.len())), [0, 2]);
    }
}
