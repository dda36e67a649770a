//! Whether a source gets anywhere. A task that starts over again and again is busy, too.

use std::time::Duration;

use ottla_connect_data::topics::offset_value;
use ottla_connect_data::{Bytes, SourceOffset, Value};

/// A source that has waited so long in vain has nothing to do.
const IDLE: Duration = Duration::from_secs(1);

/// A task that has run for so long works although its offset stays the same, as that of heartbeats does.
const STEADY: Duration = Duration::from_secs(30);

/// Judges one run of a task by the offsets that earlier runs have stored.
#[derive(Debug)]
pub(super) struct SourceProgress {
    stored: Vec<Option<Bytes>>,
    /// Whether the run reads a snapshot that has broken off before. It has got further only at the snapshot's end.
    repeats_snapshot: bool,
}

impl SourceProgress {
    pub(super) fn new<'a>(stored: impl Iterator<Item = &'a SourceOffset> + Clone) -> Self {
        let repeats_snapshot = stored.clone().any(is_within_snapshot);
        Self { stored: stored.map(|offset| offset_value(Some(offset))).collect(), repeats_snapshot }
    }

    pub(super) fn has_run(&self) -> bool {
        !self.stored.is_empty()
    }

    /// Whether this offset is progress, which was committed when the task had run for `age`.
    pub(super) fn has_moved(&mut self, offset: &SourceOffset, age: Duration) -> bool {
        self.repeats_snapshot &= is_within_snapshot(offset);
        !self.repeats_snapshot && (age >= STEADY || !self.stored.contains(&offset_value(Some(offset))))
    }

    /// Whether a source has nothing to do that returned no record after `waited`.
    pub(super) fn is_idle(waited: Duration, age: Duration) -> bool {
        waited >= IDLE || age >= STEADY
    }
}

/// Debezium's connectors begin their snapshot anew at such an offset.
fn is_within_snapshot(offset: &SourceOffset) -> bool {
    let is_true = |name| offset.get(name) == Some(&Value::Boolean(true));
    let is_done = is_true("snapshot_completed") || is_true("last_snapshot_record");
    offset.get("snapshot").is_some_and(|value| !value.is_null()) && !is_done
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(time: i64, is_done: bool) -> SourceOffset {
        let fields: [(&str, Value); 3] = [
            ("ts_usec", time.into()),
            ("snapshot", "INITIAL".into()),
            ("snapshot_completed", is_done.into()),
        ];
        fields.into()
    }

    #[test]
    fn repeated_snapshot_counts_at_its_end() {
        assert!(SourceProgress::new([].iter()).has_moved(&snapshot(1, false), Duration::ZERO));
        let mut again = SourceProgress::new([snapshot(1, false)].iter());
        assert!(!again.has_moved(&snapshot(2, false), STEADY));
        assert!(again.has_moved(&snapshot(2, true), Duration::ZERO));
    }

    #[test]
    fn stored_offset_is_no_progress_at_first() {
        let at = |position: i64| SourceOffset::from([("lsn", position)]);
        let mut progress = SourceProgress::new([at(5)].iter());
        assert!(!progress.has_moved(&at(5), Duration::ZERO));
        assert!(progress.has_moved(&at(5), STEADY));
        assert!(progress.has_moved(&at(6), Duration::ZERO));
    }
}
