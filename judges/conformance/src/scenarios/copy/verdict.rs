//! Decides whether what the connectors say excuses a difference. It does only if it fits what the seed really did.

use std::fmt;
use std::ops::AddAssign;

use super::rows::{Row, difference};
use super::table::Table;

/// A blow after which no connector can keep the copy equal. A message names it if it has one of these words.
pub(super) type Loss = &'static [&'static str];

/// The database has lost changes that the connector had read.
pub(super) const LOG_WENT_BACK: Loss =
    &["went back", "was rewound", "restore", "timeline", "failover", "diverged"];

/// Rows of a snapshot that broke off were sent, and may have been deleted before the next one.
pub(super) const SNAPSHOT_BROKE_OFF: Loss = &["broke off", "interrupted"];

/// How a source announces a repeated snapshot. That excuses nothing, unless the sink says that it could not apply the snapshot.
const SENT_AGAIN: &str = "gets all rows of its table again";
const NOT_REPLACED: &str = "the sink cannot replace what it has written";

/// Something that a connector says where the user looks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Notice {
    pub(super) is_of_sink: bool,
    pub(super) level: Level,
    pub(super) text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    /// From `connector create`, or among the warnings of a task.
    Warning,
    Restarting,
    Failed,
}

impl Notice {
    /// Whether it names the table, and the cause that the table has.
    pub(super) fn fits(&self, table: &Table) -> bool {
        self.names_cause(table) && !self.has_any(&[SENT_AGAIN])
    }

    fn names_cause(&self, table: &Table) -> bool {
        self.has_any(&[&table.mention]) && table.quirk.is_some_and(|quirk| self.has_any(quirk.words))
    }

    /// Whether it is the cause for which a task stands still, and the seed has given the task that cause.
    pub(super) fn is_rightful_stop(&self, tables: &[Table], losses: &[Loss]) -> bool {
        self.level != Level::Warning
            && (self.names_loss(losses) || tables.iter().any(|table| self.fits(table)))
    }

    pub(super) fn names_loss(&self, losses: &[Loss]) -> bool {
        !self.is_of_sink && !self.has_any(&[SENT_AGAIN]) && losses.iter().any(|words| self.has_any(words))
    }

    pub(super) fn has_any(&self, words: &[&str]) -> bool {
        let text = self.text.to_lowercase();
        words.iter().any(|word| text.contains(word))
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {:?}: {}", if self.is_of_sink { "sink" } else { "source" }, self.level, self.text)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Equal,
    /// The copy differs, and a connector says why.
    Named,
    /// The copy differs in this way, and no connector says why.
    Wrong(String),
}

pub(super) fn judge(
    table: &Table,
    source: &[Row],
    copy: Result<&[Row], &str>,
    notices: &[Notice],
    losses: &[Loss],
) -> Verdict {
    let differs = |ignored: Option<&str>| match copy {
        Ok(copy) => difference(table, source, copy, ignored.as_slice()),
        Err(error) => Some(format!("the copy has values of another kind: {error}")),
    };
    let Some(whole) = differs(None) else { return Verdict::Equal };
    if notices.iter().any(|notice| notice.names_loss(losses)) {
        return Verdict::Named;
    }

    let is_unreplaced =
        notices.iter().any(|notice| notice.has_any(&[NOT_REPLACED]) && notice.has_any(&[&table.mention]));
    let fitting: Vec<_> = notices
        .iter()
        .filter(|notice| notice.fits(table) || is_unreplaced && notice.names_cause(table))
        .collect();
    if fitting.is_empty() {
        return Verdict::Wrong(whole);
    }
    // A sink refuses whole rows for one value. A source that warns of one column must get the others right.
    let harmed = table.quirk.and_then(|quirk| quirk.harms);
    if harmed.is_none() || copy.is_err() || fitting.iter().any(|notice| notice.is_of_sink) {
        return Verdict::Named;
    }
    differs(harmed).map_or(Verdict::Named, Verdict::Wrong)
}

/// Counts of tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) equal: usize,
    pub(super) named: usize,
    /// Not compared, since a task has stopped for a cause that it names.
    pub(super) stopped: usize,
    pub(super) wrong: usize,
    /// Those of the named tables that the connector's role may not read.
    pub(super) unreadable: usize,
}

impl Tally {
    /// The share of the equal tables among those that the role may read.
    pub(super) fn percent_equal(self) -> f64 {
        100.0 * self.equal as f64
            / (self.equal + self.named + self.stopped + self.wrong - self.unreadable).max(1) as f64
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.equal += other.equal;
        self.named += other.named;
        self.stopped += other.stopped;
        self.wrong += other.wrong;
        self.unreadable += other.unreadable;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { equal, named, stopped, wrong, unreadable } = self;
        write!(
            f,
            "{equal} tables equal, {named} named ({unreadable} not readable), {stopped} behind a named stop, {wrong} wrong"
        )
    }
}

#[cfg(test)]
mod tests {
    use ottla_rival::Kind;

    use super::super::quirks;
    use super::super::table::{Column, Role};
    use super::super::types::NOTE;
    use super::*;

    fn table(quirk: &str) -> Table {
        let mut table = Table::new(Kind::Postgres, 1, "");
        table.columns.push(Column::new("total", NOTE, Role::Nullable));
        table.quirk = quirks::of(Kind::Postgres).into_iter().find(|found| found.name == quirk);
        table
    }

    fn notice(level: Level, text: &str) -> Notice {
        Notice { is_of_sink: false, level, text: text.to_owned() }
    }

    /// Whether the warning excuses a copy with this row in place of the row 1 with the total 20.
    fn excuses(quirk: &str, copy: [&str; 2], warning: &str, losses: &[Loss]) -> bool {
        let rows = |row: [&str; 2]| vec![row.map(|value| Some(value.to_owned())).to_vec()];
        let notices = [notice(Level::Warning, warning)];
        judge(&table(quirk), &rows(["1", "20"]), Ok(&rows(copy)), &notices, losses) == Verdict::Named
    }

    #[test]
    fn excuse_needs_table_and_cause() {
        assert!(excuses("truncate", ["2", "20"], "public.tab01: TRUNCATE is not sent", &[]));
        assert!(!excuses("truncate", ["2", "20"], "public.tab02: TRUNCATE is not sent", &[]));
        assert!(!excuses("truncate", ["2", "20"], "public.tab01 has a generated column", &[]));
    }

    #[test]
    fn plain_table_has_no_excuse() {
        assert!(!excuses("", ["2", "20"], "public.tab01: TRUNCATE is not sent", &[]));
    }

    #[test]
    fn excuse_for_a_column_covers_no_rows() {
        assert!(excuses("generated column", ["1", "10"], "tab01 has a generated column", &[]));
        assert!(!excuses("generated column", ["2", "20"], "tab01 has a generated column", &[]));
    }

    #[test]
    fn loss_counts_only_after_its_blow() {
        assert!(excuses("", ["2", "20"], "the log went back", &[LOG_WENT_BACK]));
        assert!(!excuses("", ["2", "20"], "the log went back", &[]));
    }

    #[test]
    fn stop_needs_a_cause_that_was_dealt() {
        let tables = [table("truncate")];
        assert!(notice(Level::Failed, "tab01 was truncated").is_rightful_stop(&tables, &[]));
        assert!(!notice(Level::Warning, "tab01 was truncated").is_rightful_stop(&tables, &[]));
        assert!(!notice(Level::Restarting, "connection refused").is_rightful_stop(&tables, &[LOG_WENT_BACK]));
    }
}
