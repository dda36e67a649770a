//! Partitions that wait while the task goes on with the others.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_core::TaskError;
use tokio::time::Instant;

use super::super::sink::Partition;

/// The pauses between the attempts for a table. After the last one the task starts again, which also renews its connections.
const PAUSES: [Duration; 5] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(5),
    Duration::from_secs(20),
    Duration::from_secs(60),
];

/// After so many failures a table is replaced, if that can help.
pub(super) const FAILURES_BEFORE_COPY: usize = 3;

/// The partitions whose tables are in trouble.
#[derive(Debug, Default)]
pub(super) struct Holds(BTreeMap<Partition, Hold>);

#[derive(Debug)]
struct Hold {
    /// The record that has failed.
    offset: i64,
    cause: String,
    failures: usize,
    until: Instant,
}

impl Holds {
    /// Notes a failure at this offset, and returns how many it has had. `topics` is the number of the task's topics.
    ///
    /// # Errors
    ///
    /// The task ends as it does after any other error, since it has no other table, or starts again after many attempts.
    pub(super) fn fail(
        &mut self,
        partition: &Partition,
        offset: i64,
        error: TaskError,
        topics: usize,
    ) -> Result<usize, TaskError> {
        let failures =
            self.0.get(partition).filter(|hold| hold.offset == offset).map_or(0, |hold| hold.failures);
        if topics <= 1 {
            return Err(error);
        }
        let (TaskError::Stop(cause) | TaskError::Again { cause, .. }) = error;
        let Some(pause) = PAUSES.get(failures) else { return Err(TaskError::retriable(cause)) };
        self.0.insert(
            partition.clone(),
            Hold { offset, cause, failures: failures + 1, until: Instant::now() + *pause },
        );
        Ok(failures + 1)
    }

    pub(super) fn is_held(&self, partition: &Partition) -> bool {
        self.0.get(partition).is_some_and(|hold| Instant::now() < hold.until)
    }

    /// The task has got past all records of the partition before `next`.
    pub(super) fn pass(&mut self, partition: &Partition, next: i64) {
        if self.0.get(partition).is_some_and(|hold| hold.offset < next) {
            self.0.remove(partition);
        }
    }

    pub(super) fn end(&mut self, partition: &Partition) {
        self.0.remove(partition);
    }

    /// For each waiting topic, why it waits.
    pub(super) fn causes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|((topic, _), hold)| (&**topic, &*hold.cause))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_table_ends_the_task() {
        let error = TaskError::Stop("another key".to_owned());
        assert_eq!(Holds::default().fail(&("a".into(), 0), 5, error.clone(), 1), Err(error));
    }

    #[test]
    fn lasting_trouble_restarts_the_task_and_never_fails_it() {
        let (mut holds, partition) = (Holds::default(), ("a".into(), 0));
        let mut fail = |offset| holds.fail(&partition, offset, TaskError::Stop("another key".to_owned()), 2);
        assert_eq!([4, 5, 5, 5, 5, 5].map(|offset| fail(offset).unwrap()), [1, 1, 2, 3, 4, 5]);
        assert_eq!(fail(5), Err(TaskError::retriable("another key".to_owned())));
        holds.pass(&partition, 5);
        assert!(holds.is_held(&partition) && !holds.is_held(&("b".into(), 0)));
        holds.pass(&partition, 6);
        assert!(holds.is_empty());
    }
}
