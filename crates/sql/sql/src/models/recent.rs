//! The answers for the rows of a query that are not committed yet. If the query restarts, it does not ask for them again.

use parking_lot::Mutex;

use super::audit::Outcomes;
use super::record::Outcome;

/// The latest answers of a query, shared by its runners.
#[derive(Debug, Default)]
pub struct Recent {
    /// By partition and hash, each with whether a row has used it since the last commit.
    outcomes: Mutex<std::collections::BTreeMap<(i32, String), (Outcome, bool)>>,
}

impl Recent {
    /// Adds answers that the audit topic has.
    pub fn load(&self, found: Outcomes) {
        let mut outcomes = self.outcomes.lock();
        for (partition, found) in found {
            for (hash, outcome) in found {
                outcomes.entry((partition, hash)).or_insert((outcome, false));
            }
        }
    }

    /// Adds an answer that a row is going to use.
    pub(super) fn add(&self, partition: i32, hash: String, outcome: Outcome) {
        self.outcomes.lock().insert((partition, hash), (outcome, true));
    }

    /// The answer for a row, if there is one.
    pub(super) fn take(&self, partition: i32, hash: &str) -> Option<Outcome> {
        let mut outcomes = self.outcomes.lock();
        let (outcome, is_used) = outcomes.get_mut(&(partition, hash.to_owned()))?;
        *is_used = true;
        Some(outcome.clone())
    }

    /// Drops all answers. The audit topic has those that are not erased.
    pub fn clear(&self) {
        self.outcomes.lock().clear();
    }

    /// The rows that have used answers are committed.
    pub fn committed(&self, partition: i32) {
        self.outcomes.lock().retain(|(known, _), (_, is_used)| *known != partition || !*is_used);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_stay_until_their_rows_are_committed() {
        let fault = |text: &str| Outcome::Fault(text.to_owned());
        let recent = Recent::default();
        recent.load([(1, [("a".to_owned(), fault("a")), ("b".to_owned(), fault("b"))].into())].into());
        recent.add(1, "c".to_owned(), fault("c"));
        recent.add(2, "c".to_owned(), fault("other"));
        assert_eq!(recent.take(1, "a"), Some(fault("a")));
        assert_eq!(recent.take(1, "a"), Some(fault("a")), "the query has restarted");
        recent.committed(1);
        assert_eq!((recent.take(1, "a"), recent.take(1, "c")), (None, None));
        assert_eq!((recent.take(1, "b"), recent.take(2, "c")), (Some(fault("b")), Some(fault("other"))));
    }
}
