//! When a source looks after the tables that need a new copy.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{Topics, Warnings};

use crate::{EventSettings, Requests, Timestamp};

/// The time between two looks. Each costs more than an event.
const PAUSE: Duration = Duration::from_millis(200);

const ESTIMATE_AGE: Duration = Duration::from_secs(60);

/// Begins copies, and keeps the status true.
#[derive(Debug)]
pub struct CopyPacer {
    connector: String,
    warnings: Warnings,
    /// The cluster, if its sinks decide which tables are copied.
    topics: Option<Arc<dyn Topics>>,
    /// The id of the copy that the last look has seen.
    announced: Option<i64>,
    due: Timestamp,
    /// The running copy's id, with the time and the rows from which its rate is measured.
    measured: Option<(i64, Timestamp, u64)>,
    /// When the estimates were last requested.
    estimated: Option<Timestamp>,
    was_reading: bool,
    was_busy: bool,
}

impl CopyPacer {
    pub fn new(
        connector: &str,
        events: &EventSettings,
        warnings: &Warnings,
        topics: Option<Arc<dyn Topics>>,
    ) -> Self {
        if let Some(key) = &events.anew.obstacle {
            tracing::info!(connector, "ottla.snapshot.anew has no effect together with {key}");
        }

        let topics = topics.filter(|_| events.anew.is_for_sinks);
        Self {
            connector: connector.to_owned(),
            warnings: warnings.clone(),
            topics,
            announced: None,
            due: Timestamp(0),
            measured: None,
            estimated: None,
            was_reading: false,
            was_busy: false,
        }
    }

    /// Comes before each step of the source. Returns for how long that may wait.
    pub fn attend(
        &mut self,
        requests: &mut Requests,
        events: &EventSettings,
        wait: Duration,
        now: impl FnOnce() -> Timestamp,
    ) -> Duration {
        if !requests.is_busy() && !self.was_busy {
            return wait;
        }
        let now = now();
        let is_due = self.is_due(now);
        if is_due && let Some(topics) = &self.topics {
            requests.find_sinks(|table| topics.has_sink(&events.topic_of(table)));
        }
        if is_due || self.was_reading && requests.due().is_none() {
            if requests.begin_copy(&events.anew, now)
                && let Some(table) = requests.due()
            {
                self.warnings.end_incidents(format!("unread:{}", table.name));
            }
            self.was_reading = requests.due().is_some();
        }
        self.announce(requests, events);
        if is_due {
            self.show(requests, events, now);
        }
        wait.min(PAUSE)
    }

    /// Updates the status, unless that was done a moment ago.
    pub fn show(&mut self, requests: &Requests, events: &EventSettings, now: Timestamp) {
        if !self.is_due(now) {
            return;
        }

        let rows = requests.rows_done();
        self.measured = requests
            .copy()
            .map(|(id, _)| self.measured.filter(|(known, ..)| *known == id).unwrap_or((id, now, rows)));
        let rate = self.measured.and_then(|(_, since, first)| {
            let seconds = (now.0 - since.0) as f64 / 1e6;
            (seconds >= 1.0).then(|| rows.saturating_sub(first) as f64 / seconds)
        });

        requests.show(events, &self.connector, &self.warnings, now, rate);
        self.due = Timestamp(now.0 + PAUSE.as_micros() as i64);
        self.was_busy = requests.is_busy();
    }

    /// A clock that is set back must not hold copies up.
    fn is_due(&self, now: Timestamp) -> bool {
        !(1..=PAUSE.as_micros() as i64).contains(&(self.due.0 - now.0))
    }

    /// Whether the source must now [set the estimates](Requests::set_estimates).
    pub fn needs_estimates(&mut self, requests: &Requests, now: Timestamp) -> bool {
        let is_old = self
            .estimated
            .is_none_or(|time| (now.0 - time.0).unsigned_abs() > ESTIMATE_AGE.as_micros() as u64);
        let is_needed = is_old && requests.is_busy();
        if is_needed {
            self.estimated = Some(now);
        }
        is_needed
    }

    /// The time of a pause must not count for the rate.
    pub const fn pause(&mut self) {
        self.measured = None;
    }

    /// Warns once of each copy that sends rows a second time.
    fn announce(&mut self, requests: &Requests, events: &EventSettings) {
        let id = requests.copy().map(|(id, _)| id);
        if std::mem::replace(&mut self.announced, id) == id || events.anew.is_pipeline {
            return;
        }

        if let Some((table, text)) = requests.repetition_warning(events) {
            self.warnings.incident(format!("repeated:{table}"), text);
        }
    }
}
