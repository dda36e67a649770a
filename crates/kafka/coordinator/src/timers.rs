//! Timers of a coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ottla_record::Timestamp;

#[derive(Debug, Clone, Copy)]
struct Due {
    /// When the timer fires.
    deadline: Timestamp,
    /// Its position in the queue: at its deadline or before.
    queued: Timestamp,
}

/// At most one timer for each key.
///
/// A timer that moves to a later deadline keeps its place in the queue and is queued again only when that place is reached: a
/// heartbeat, which moves a timer, costs only a lookup.
#[derive(Debug)]
pub struct Timers<T> {
    due: BTreeMap<T, Due>,
    queue: BTreeSet<(Timestamp, T)>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { due: BTreeMap::new(), queue: BTreeSet::new() }
    }
}

impl<T: Ord + Clone + fmt::Debug> Timers<T> {
    /// Sets the timer to fire at `deadline`, instead of any earlier setting.
    pub fn schedule(&mut self, timer: T, deadline: Timestamp) {
        match self.due.get_mut(&timer) {
            Some(due) if due.queued <= deadline => due.deadline = deadline,
            Some(due) => {
                self.queue.remove(&(due.queued, timer.clone()));
                *due = Due { deadline, queued: deadline };
                self.queue.insert((deadline, timer));
            }
            None => {
                self.due.insert(timer.clone(), Due { deadline, queued: deadline });
                self.queue.insert((deadline, timer));
            }
        }
    }

    /// Cancels the timer, if it is set.
    pub fn cancel(&mut self, timer: &T) {
        if let Some(due) = self.due.remove(timer) {
            self.queue.remove(&(due.queued, timer.clone()));
        }
    }

    /// Whether the timer is set.
    pub fn is_scheduled(&self, timer: &T) -> bool {
        self.due.contains_key(timer)
    }

    /// Removes and returns the next timer that fires by `now`.
    pub fn pop(&mut self, now: Timestamp) -> Option<T> {
        while self.queue.first().is_some_and(|(queued, _)| *queued <= now) {
            let (_, timer) = self.queue.pop_first()?;
            let due = self.due.get_mut(&timer)?;
            if due.deadline <= now {
                self.due.remove(&timer);
                return Some(timer);
            }
            due.queued = due.deadline;
            self.queue.insert((due.deadline, timer));
        }
        None
    }

    /// When to call [`pop`](Self::pop) next: the earliest deadline, or somewhat before it.
    pub fn next(&self) -> Option<Timestamp> {
        self.queue.first().map(|(queued, _)| *queued)
    }

    /// Checks the invariants.
    ///
    /// # Panics
    /// When one does not hold.
    pub fn check(&self) {
        assert_eq!(self.due.len(), self.queue.len(), "a timer is queued once");
        for (queued, timer) in &self.queue {
            let due = self.due.get(timer);
            assert!(
                due.is_some_and(|due| due.queued == *queued && due.queued <= due.deadline),
                "{timer:?} is queued at {queued}, known as {due:?}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_once_and_in_order() {
        let mut timers = Timers::default();
        timers.schedule("b", Timestamp(20));
        timers.schedule("a", Timestamp(10));
        assert_eq!((timers.next(), timers.pop(Timestamp(9))), (Some(Timestamp(10)), None));
        assert_eq!(timers.pop(Timestamp(20)), Some("a"));
        assert_eq!(timers.pop(Timestamp(20)), Some("b"));
        assert_eq!((timers.next(), timers.pop(Timestamp(99))), (None, None));
    }

    #[test]
    fn timers_can_be_moved_and_cancelled() {
        let mut timers = Timers::default();
        timers.schedule("later", Timestamp(10));
        timers.schedule("later", Timestamp(30));
        timers.schedule("sooner", Timestamp(50));
        timers.schedule("sooner", Timestamp(20));
        timers.schedule("never", Timestamp(15));
        timers.cancel(&"never");
        timers.check();
        assert_eq!(timers.pop(Timestamp(29)), Some("sooner"));
        assert_eq!(timers.pop(Timestamp(29)), None);
        assert_eq!(timers.next(), Some(Timestamp(30)));
        assert!(timers.is_scheduled(&"later") && !timers.is_scheduled(&"never"));
        assert_eq!(timers.pop(Timestamp(30)), Some("later"));
        timers.check();
    }
}
