//! What fails at the moment, for the console, `ottla disk` and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_io::Clock;
use ottla_tiered::report::Problem;
use ottla_wire::KafkaString;
use parking_lot::Mutex;

/// A failure that was not repeated for so long is over: its partition has moved, or its reader has left.
const FORGOTTEN_MS: i64 = 120_000;

/// The least time between two lines in the log about one action.
const LOG_INTERVAL_MS: i64 = 60_000;

/// What can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Copy,
    Read,
    Delete,
    Erase,
    Metadata,
    List,
    Resume,
}

impl Action {
    pub(crate) const ALL: [Self; 7] =
        [Self::Copy, Self::Read, Self::Delete, Self::Erase, Self::Metadata, Self::List, Self::Resume];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Read => "read",
            Self::Delete => "delete",
            Self::Erase => "erase",
            Self::Metadata => "metadata",
            Self::List => "list",
            Self::Resume => "resume",
        }
    }
}

/// An action on a partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject {
    pub(super) action: Action,
    pub(super) topic: KafkaString,
    pub(super) partition: i32,
}

#[derive(Debug)]
struct Failure {
    since_ms: i64,
    last_ms: i64,
    message: String,
}

pub(super) struct Problems {
    clock: Arc<dyn Clock>,
    failures: Mutex<BTreeMap<Subject, Failure>>,
    logged_ms: Mutex<BTreeMap<Action, i64>>,
}

impl Problems {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, failures: Mutex::default(), logged_ms: Mutex::default() }
    }

    pub(super) fn note(&self, subject: &Subject, message: String) {
        let (now, mut logged) = (self.clock.now_ms(), self.logged_ms.lock());
        if logged.get(&subject.action).is_none_or(|logged| !(0..LOG_INTERVAL_MS).contains(&(now - logged))) {
            logged.insert(subject.action, now);
            let Subject { action, topic, partition } = subject;
            tracing::error!(action = action.name(), %topic, partition, cause = message, "a tiered storage operation failed and will be retried");
        }
        let mut failures = self.failures.lock();
        let since_ms = failures
            .get(subject)
            .filter(|known| now - known.last_ms < FORGOTTEN_MS)
            .map_or(now, |known| known.since_ms);
        failures.insert(subject.clone(), Failure { since_ms, last_ms: now, message });
    }

    pub(super) fn clear(&self, subject: &Subject) {
        self.failures.lock().remove(subject);
    }

    /// The last cause of a problem that goes on.
    pub(super) fn of(&self, subject: &Subject) -> Option<String> {
        let (now, failures) = (self.clock.now_ms(), self.failures.lock());
        failures
            .get(subject)
            .filter(|known| now - known.last_ms < FORGOTTEN_MS)
            .map(|known| known.message.clone())
    }

    /// The current problems, oldest first.
    pub(super) fn current(&self) -> Vec<Problem> {
        let (now, mut failures) = (self.clock.now_ms(), self.failures.lock());
        failures.retain(|_, failure| now - failure.last_ms < FORGOTTEN_MS);
        let problem = |(subject, failure): (&Subject, &Failure)| Problem {
            action: subject.action.name().into(),
            topic: subject.topic.clone(),
            partition: subject.partition,
            since_ms: failure.since_ms,
            message: format!("{:.2000}", failure.message).into(),
        };
        let mut problems: Vec<_> = failures.iter().map(problem).collect();
        problems.sort_by_key(|problem| problem.since_ms);
        problems
    }
}
