//! The tokens that each model has used since midnight UTC, as the audit topic has them.

use std::collections::BTreeMap;

const DAY_MS: i64 = 86_400_000;

/// The tokens of one day. Times are in milliseconds since 1970.
#[derive(Debug, Default)]
pub(crate) struct Spending {
    day: i64,
    tokens: BTreeMap<String, u64>,
}

/// The start of the day.
pub(crate) const fn midnight_before(time: i64) -> i64 {
    time.div_euclid(DAY_MS) * DAY_MS
}

/// The time until the next day begins.
pub(crate) const fn until_midnight(time: i64) -> i64 {
    DAY_MS - time.rem_euclid(DAY_MS)
}

impl Spending {
    /// Adds a call that was written at this time.
    pub(crate) fn add(&mut self, model: &str, tokens: u64, time: i64) {
        let day = midnight_before(time);
        if day > self.day {
            self.day = day;
            self.tokens.clear();
        }
        if day == self.day {
            let sum = self.tokens.entry(model.to_owned()).or_default();
            *sum = sum.saturating_add(tokens);
        }
    }

    /// The tokens that a model has used on the day of `now`.
    pub(crate) fn of(&self, model: &str, now: i64) -> u64 {
        if midnight_before(now) > self.day { 0 } else { self.tokens.get(model).copied().unwrap_or_default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_counts_from_zero() {
        let midnight = 20_000 * DAY_MS;
        let mut spending = Spending::default();
        spending.add("A", 5, midnight - 1);
        spending.add("A", 7, midnight);
        spending.add("A", 1, midnight + DAY_MS - 1);
        spending.add("B", 2, midnight + 5);
        // A record of the day before that arrived late.
        spending.add("A", 100, midnight - 1);
        assert_eq!((spending.of("A", midnight + 9), spending.of("B", midnight + 9)), (8, 2));
        assert_eq!(spending.of("A", midnight + DAY_MS), 0);
        assert_eq!((midnight_before(midnight + 9), until_midnight(midnight + 9)), (midnight, DAY_MS - 9));
    }
}
