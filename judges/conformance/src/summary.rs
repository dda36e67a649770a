//! The results of scenarios, and their table.

use std::fs;
use std::path::Path;
use std::time::Duration;

/// The result of a scenario.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) passed: usize,
    pub(crate) gaps: usize,
    pub(crate) failed: usize,
    /// The CPU time of all its processes that have ended.
    pub(crate) cpu_seconds: f64,
    /// A line for each check that did not pass, or the reason why none ran.
    pub(crate) remarks: Vec<String>,
}

impl Summary {
    /// The result of a scenario whose process left none.
    pub(crate) fn of_error(error: &anyhow::Error) -> Self {
        Self { failed: 1, remarks: vec![format!("failed: {error:#}")], ..Self::default() }
    }

    pub(crate) fn has_run(&self) -> bool {
        self.passed + self.gaps + self.failed > 0
    }

    pub(crate) fn verdict(&self) -> &'static str {
        match (self.has_run(), self.failed) {
            (false, _) => "not run",
            (true, 0) => "ok",
            (true, _) => "FAIL",
        }
    }

    pub(crate) fn write(&self, file: &Path) -> anyhow::Result<()> {
        let Self { passed, gaps, failed, cpu_seconds, remarks } = self;
        Ok(fs::write(file, serde_json::to_vec(&(passed, gaps, failed, cpu_seconds, remarks))?)?)
    }

    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        let (passed, gaps, failed, cpu_seconds, remarks) = serde_json::from_slice(&fs::read(file)?)?;
        Ok(Self { passed, gaps, failed, cpu_seconds, remarks })
    }
}

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) wall: Duration,
    pub(crate) summary: Summary,
}

/// Prints the table, the dearest scenario first, and then all remarks.
pub(crate) fn print(rows: &mut [Row]) {
    rows.sort_by(|a, b| b.summary.cpu_seconds.total_cmp(&a.summary.cpu_seconds));
    println!("scenario        result   hold  gaps  fail   wall s    CPU s");
    for Row { name, wall, summary } in &*rows {
        let Summary { passed, gaps, failed, cpu_seconds, .. } = summary;
        let (verdict, wall) = (summary.verdict(), wall.as_secs_f64());
        println!("{name:<15} {verdict:<7} {passed:>5} {gaps:>5} {failed:>5} {wall:>8.1} {cpu_seconds:>8.1}");
    }
    for Row { name, summary, .. } in &*rows {
        summary.remarks.iter().for_each(|remark| println!("{name}: {remark}"));
    }
}
