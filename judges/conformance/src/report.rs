//! Collects the results of checks.

use std::thread;
use std::time::{Duration, Instant};

use ottla_rival::Product;

use crate::gaps;
use crate::scenarios::Scenario;
use crate::summary::Summary;
use crate::test_bed::TestBed;

/// The results of a scenario so far.
#[derive(Debug, Default)]
pub(crate) struct Report {
    scenario: &'static str,
    /// Whether expected failures of Ottla are allowed.
    has_gaps: bool,
    lines: Vec<Line>,
    /// The reason why no check has run.
    obstacle: Option<&'static str>,
}

#[derive(Debug)]
struct Line {
    what: String,
    outcome: Outcome,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Holds,
    /// Fails as expected, for this reason.
    Gap(String),
    /// Passes although it was expected to fail for this reason.
    News(String),
    Fails,
}

/// What a check lacks to pass.
#[derive(Debug, Clone, Copy)]
enum Gap<'a> {
    /// A feature that Ottla lacks. If the check passes, that is a failure, so that the table of gaps stays up to date.
    MustFail(&'a str),
    /// The same for another project's test, which may pass by chance. If it passes, that is only reported.
    MayFail(&'a str),
}

impl Report {
    /// Runs a scenario. If it returns an error, that counts as a failed check.
    pub(crate) fn scenario(&mut self, scenario: &Scenario, bed: &TestBed) {
        self.scenario = scenario.name;
        self.has_gaps = bed.subject == Product::Ottla || scenario.is_of_our_tools;
        eprintln!("== {}: {}", scenario.name, scenario.about);
        let start = Instant::now();
        if let Err(error) = (scenario.run)(bed, self) {
            self.note("to its end", start.elapsed(), None, Err(error));
        }
    }

    /// Runs a check and prints its result. Returns whether it passed.
    pub(crate) fn check(&mut self, what: &str, check: impl FnOnce() -> anyhow::Result<()>) -> bool {
        let start = Instant::now();
        let outcome = check();
        let gap = gaps::missing_for(self.scenario, what).filter(|_| self.has_gaps).map(Gap::MustFail);
        self.note(what, start.elapsed(), gap, outcome)
    }

    /// Runs parts of a scenario at the same time, each in a thread.
    pub(crate) fn at_once<P: Sync>(&mut self, parts: &[P], run: impl Fn(&P, &mut Self) + Sync) {
        let (scenario, has_gaps) = (self.scenario, self.has_gaps);
        let lines_of = |part| {
            let mut report = Self { scenario, has_gaps, ..Self::default() };
            run(part, &mut report);
            report.lines
        };
        thread::scope(|scope| {
            let threads: Vec<_> = parts.iter().map(|part| scope.spawn(|| lines_of(part))).collect();
            for thread in threads {
                self.lines.extend(thread.join().expect("a part does not panic"));
            }
        });
    }

    /// Adds the result of a suite's test. `absent` is what Ottla lacks for it.
    pub(crate) fn test(
        &mut self,
        what: &str,
        took: Duration,
        absent: Option<&str>,
        outcome: anyhow::Result<()>,
    ) -> bool {
        let gap = absent.filter(|_| self.has_gaps).map(Gap::MayFail);
        self.note(what, took, gap, outcome)
    }

    fn note(
        &mut self,
        what: &str,
        took: Duration,
        gap: Option<Gap<'_>>,
        outcome: anyhow::Result<()>,
    ) -> bool {
        let (outcome, words) = match (outcome, gap) {
            (Ok(()), None) => (Outcome::Holds, None),
            (Ok(()), Some(Gap::MustFail(_))) => {
                (Outcome::Fails, Some("it holds now: strike it from the gaps".to_owned()))
            }
            (Ok(()), Some(Gap::MayFail(missing))) => (Outcome::News(missing.to_owned()), None),
            (Err(_), Some(Gap::MustFail(missing) | Gap::MayFail(missing))) => {
                (Outcome::Gap(missing.to_owned()), None)
            }
            (Err(error), None) => (Outcome::Fails, Some(format!("{error:#}"))),
        };
        let word = match outcome {
            Outcome::Holds => "ok",
            Outcome::Gap(_) => "gap",
            Outcome::News(_) => "NEWS",
            Outcome::Fails => "FAIL",
        };
        eprintln!("{word:<5} {}: {what} ({:.1} s)", self.scenario, took.as_secs_f64());
        if let Some(words) = words {
            eprintln!("      {}", words.replace('\n', "\n      "));
        }
        let holds = outcome == Outcome::Holds;
        self.lines.push(Line { what: what.to_owned(), outcome });
        holds
    }

    /// Notes why the scenario runs no check.
    pub(crate) fn not_run(&mut self, reason: &'static str) {
        self.obstacle = Some(reason);
    }

    pub(crate) fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for Line { what, outcome } in &self.lines {
            let (count, remark) = match outcome {
                Outcome::Holds => (&mut summary.passed, None),
                Outcome::News(missing) => {
                    (&mut summary.passed, Some(format!("news: {what} holds, though: {missing}")))
                }
                Outcome::Gap(missing) => (&mut summary.gaps, Some(format!("gap: {what}: {missing}"))),
                Outcome::Fails => (&mut summary.failed, Some(format!("failed: {what}"))),
            };
            *count += 1;
            summary.remarks.extend(remark);
        }
        if !summary.has_run() {
            let reason = self.obstacle.unwrap_or("it has no check for these options");
            summary.remarks.push(format!("not run: {reason}"));
        }
        summary
    }
}
