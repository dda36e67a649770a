//! Collects the events of all clients with their times, and writes them to a file.

use std::fs::File;
use std::io::{LineWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::history::Event;

/// An event with its time since the start of the run.
pub(crate) type Timed = (Duration, Event);

#[derive(Debug, Clone)]
pub(crate) struct Recorder {
    start: Instant,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    /// In the order of their times.
    events: Vec<Timed>,
    file: LineWriter<File>,
}

impl Recorder {
    pub(crate) fn create(file: &Path) -> anyhow::Result<Self> {
        let state = State { events: Vec::new(), file: LineWriter::new(File::create(file)?) };
        Ok(Self { start: Instant::now(), state: Arc::new(Mutex::new(state)) })
    }

    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    pub(crate) fn record(&self, event: Event) {
        let mut state = self.state.lock();
        let now = self.now();
        // The verdict does not depend on the file.
        let _ = writeln!(state.file, "{:.3} {event}", now.as_secs_f64());
        state.events.push((now, event));
    }

    pub(crate) fn error(&self, client: &str, error: impl std::fmt::Display) {
        self.record(Event::Error { client: client.to_owned(), text: error.to_string().replace('\n', " ") });
    }

    /// Writes what the harness does into the file, with the time of day that the nodes' logs have.
    pub(crate) fn note(&self, text: &str) {
        let day = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64() % 86_400.0;
        let clock = format!("{:02}:{:02}:{:06.3}", day as u32 / 3600, day as u32 / 60 % 60, day % 60.0);
        let _ = writeln!(self.state.lock().file, "{:.3} # {clock} UTC {text}", self.now().as_secs_f64());
    }

    /// Shows the events from this time on. Clients wait meanwhile.
    pub(crate) fn since<T>(&self, time: Duration, look: impl FnOnce(&[Timed]) -> T) -> T {
        let events = &self.state.lock().events;
        look(&events[events.partition_point(|(at, _)| *at < time)..])
    }
}
