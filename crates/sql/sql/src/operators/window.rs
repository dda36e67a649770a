//! The windows of `WINDOW` clauses.

use std::time::Duration;

use crate::parser::ast::{Window, WindowKind};

/// A day: the default of a window's size and grace period together.
const DAY_MS: i64 = 86_400_000;

/// The windows of an aggregate, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Windows {
    /// The size, or the gap of sessions.
    pub(crate) size: i64,
    /// `None` for sessions.
    pub(crate) advance: Option<i64>,
    /// How long after its end a window still accepts records.
    pub(crate) grace: i64,
    /// How long after its end pull queries can read a window.
    pub(crate) retention: i64,
}

fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl Windows {
    pub(crate) fn new(window: &Window) -> Self {
        let (size, advance) = match window.kind {
            WindowKind::Tumbling { size } => (milliseconds(size), Some(milliseconds(size))),
            WindowKind::Hopping { size, advance } => (milliseconds(size), Some(milliseconds(advance))),
            WindowKind::Session { gap } => (milliseconds(gap), None),
        };
        let grace = window.grace.map_or_else(|| (DAY_MS - size).max(0), milliseconds);
        let retention = window.retention.map_or(DAY_MS, milliseconds).max(size.saturating_add(grace));
        Self { size, advance, grace, retention }
    }

    /// How long after its end a window can no longer change. A session still grows by a row that is the gap away.
    pub(crate) const fn open_after_end(&self) -> i64 {
        match self.advance {
            Some(_) => self.grace,
            None => self.grace.saturating_add(self.size).saturating_add(1),
        }
    }

    /// The tumbling or hopping windows that contain a time, earliest first.
    pub fn of(&self, time: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let (size, advance) = (self.size, self.advance.unwrap_or(self.size));
        let first = time.saturating_sub(size).saturating_add(advance).max(0).div_euclid(advance) * advance;
        (0..)
            .map(move |index| first + index * advance)
            .take_while(move |start| *start <= time)
            .map(move |start| (start, start.saturating_add(size)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn windows(size: i64, advance: i64) -> Windows {
        Windows { size, advance: Some(advance), grace: 0, retention: 0 }
    }

    #[test]
    fn windows_begin_at_multiples() {
        let of = |windows: Windows, time| windows.of(time).collect::<Vec<_>>();
        assert_eq!(of(windows(10, 10), 19), [(10, 20)]);
        assert_eq!(of(windows(10, 10), 20), [(20, 30)]);
        assert_eq!(of(windows(30, 10), 25), [(0, 30), (10, 40), (20, 50)]);
        assert_eq!(of(windows(30, 10), 5), [(0, 30)]);
    }

    #[test]
    fn late_records_have_a_day_by_default() {
        let hour = Duration::from_secs(3600);
        let window = |kind| Windows::new(&Window { at: 0, kind, retention: None, grace: None });
        let tumbling = window(WindowKind::Tumbling { size: hour });
        assert_eq!((tumbling.grace, tumbling.retention), (23 * 3_600_000, DAY_MS));
        assert_eq!(window(WindowKind::Tumbling { size: hour * 48 }).grace, 0);
    }
}
