//! The events that a webhook has stored or is storing, so that a repeat is not stored again.

use std::collections::{HashMap, HashSet, VecDeque};

use aws_lc_rs::digest;

/// Events that are remembered.
const EVENTS_MAX: usize = 100_000;

/// How long an event is remembered. Most vendors repeat within hours; later repeats have the same [`ID_HEADER`](super::ID_HEADER).
const AGE_MAX_MS: i64 = 24 * 3600 * 1000;

/// The hash of an event's id, in 16 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct EventId([u8; 16]);

impl EventId {
    /// Hashes an id.
    pub fn new(id: &[u8]) -> Self {
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&digest::digest(&digest::SHA256, id).as_ref()[..16]);
        Self(bytes)
    }
}

/// What to do with an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// It is new: store it, and call [`Repeats::end`] with the outcome.
    New,
    /// It is stored already.
    Stored,
    /// It is being stored.
    UnderWay,
}

/// The events of one webhook. `W` waits for the outcome of an event that is under way.
#[derive(Debug)]
pub struct Repeats<W> {
    stored: HashSet<EventId>,
    /// The same events with the time at which they were stored, the oldest first.
    by_age: VecDeque<(EventId, i64)>,
    under_way: HashMap<EventId, Vec<W>>,
}

impl<W> Default for Repeats<W> {
    fn default() -> Self {
        Self { stored: HashSet::new(), by_age: VecDeque::new(), under_way: HashMap::new() }
    }
}

impl<W> Repeats<W> {
    /// Takes an event. Unless it is stored already, its waiter learns the outcome by [`end`](Self::end).
    pub fn begin(&mut self, id: EventId, now_ms: i64, waiter: W) -> Arrival {
        self.forget(now_ms);
        if self.stored.contains(&id) {
            return Arrival::Stored;
        }
        let waiters = self.under_way.entry(id).or_default();
        waiters.push(waiter);
        if waiters.len() == 1 { Arrival::New } else { Arrival::UnderWay }
    }

    /// Ends an event that was new. Returns all that wait for its outcome.
    pub fn end(&mut self, id: EventId, is_stored: bool, now_ms: i64) -> Vec<W> {
        if is_stored && self.stored.insert(id) {
            self.by_age.push_back((id, now_ms));
        }
        self.under_way.remove(&id).unwrap_or_default()
    }

    /// Adds events that were stored before all that are known, the oldest first.
    pub fn recall(&mut self, older: Vec<(EventId, i64)>, now_ms: i64) {
        for (id, stored_ms) in older.into_iter().rev() {
            if self.by_age.len() < EVENTS_MAX && self.stored.insert(id) {
                self.by_age.push_front((id, stored_ms));
            }
        }
        self.forget(now_ms);
    }

    fn forget(&mut self, now_ms: i64) {
        while let Some((id, stored_ms)) = self.by_age.front()
            && (self.by_age.len() > EVENTS_MAX || now_ms - stored_ms > AGE_MAX_MS)
        {
            self.stored.remove(id);
            self.by_age.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> EventId {
        EventId::new(number.to_string().as_bytes())
    }

    #[test]
    fn repeat_waits_for_the_first() {
        let mut repeats = Repeats::default();
        assert_eq!(repeats.begin(id(1), 0, 'a'), Arrival::New);
        assert_eq!(repeats.begin(id(1), 0, 'b'), Arrival::UnderWay);
        assert_eq!(repeats.begin(id(2), 0, 'c'), Arrival::New);
        assert_eq!(repeats.end(id(1), true, 0), ['a', 'b']);
        assert_eq!(repeats.begin(id(1), 0, 'd'), Arrival::Stored);
    }

    #[test]
    fn event_that_was_not_stored_is_new_again() {
        let mut repeats = Repeats::default();
        assert_eq!(repeats.begin(id(1), 0, 'a'), Arrival::New);
        assert_eq!(repeats.begin(id(1), 0, 'b'), Arrival::UnderWay);
        assert_eq!(repeats.end(id(1), false, 0), ['a', 'b']);
        assert_eq!(repeats.begin(id(1), 0, 'c'), Arrival::New);
    }

    #[test]
    fn events_are_forgotten_by_age_and_number() {
        let mut repeats = Repeats::<()>::default();
        let mut arrives = |number, now_ms| {
            let arrival = repeats.begin(id(number), now_ms, ());
            repeats.end(id(number), true, now_ms);
            arrival
        };
        assert_eq!([arrives(1, 0), arrives(1, AGE_MAX_MS)], [Arrival::New, Arrival::Stored]);
        assert_eq!(arrives(1, AGE_MAX_MS + 1), Arrival::New);
        for number in 2..=EVENTS_MAX {
            arrives(number, AGE_MAX_MS + 1);
        }
        assert_eq!(arrives(1, AGE_MAX_MS + 1), Arrival::Stored);
        arrives(EVENTS_MAX + 1, AGE_MAX_MS + 1);
        assert_eq!(arrives(1, AGE_MAX_MS + 1), Arrival::New);
    }

    #[test]
    fn recalled_events_are_the_oldest() {
        let mut repeats = Repeats::<()>::default();
        repeats.begin(id(9), 50, ());
        repeats.end(id(9), true, 50);
        repeats.recall(vec![(id(1), 10), (id(2), 20), (id(9), 30)], 60);
        assert_eq!(repeats.by_age, [(id(1), 10), (id(2), 20), (id(9), 50)]);
        assert_eq!(repeats.begin(id(2), AGE_MAX_MS + 11, ()), Arrival::Stored);
        assert_eq!(repeats.begin(id(1), AGE_MAX_MS + 11, ()), Arrival::New);
    }
}
