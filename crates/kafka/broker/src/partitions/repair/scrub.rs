//! The scrubber, which reads all segments at a limited rate, so that damage is repaired while other replicas are intact.
//!
//! A pass can take days, so the file `ottla-scrub` keeps its position over restarts. It has the time of the last complete pass in
//! milliseconds and, during a pass, the topic, partition and offset, separated by spaces.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use ottla_controller::scrub::{ScrubReport, ScrubRequest};
use ottla_log::cleaner::Pace;
use ottla_log::log::scrub_segment;
use ottla_log::paths::{SCRUB_POSITION, TopicPartition};
use ottla_record::Offset;
use parking_lot::{Condvar, Mutex};

use super::super::metrics::Counter;
use super::super::{Partition, Partitions};

/// After a start, the disks are busy with replicas that catch up.
const START_DELAY: Duration = Duration::from_secs(600);

/// How often the position is stored, and how often an idle scrubber checks whether a pass is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// A read counts as at least this many bytes, which limits the rate of small segments.
const READ_BYTES_MIN: u64 = 64 << 10;

/// The scrubber sleeps once it is this far ahead of its rate, since each wake-up costs CPU time.
const SLEEP_MIN: Duration = Duration::from_millis(200);

/// Further requests are merged into one for all topics.
const REQUESTS_MAX: usize = 16;

/// What the scrubber's thread shares with requests.
#[derive(Debug, Default)]
pub(super) struct Scrubber {
    state: Mutex<State>,
    changed: Condvar,
    verified_bytes: Counter,
}

#[derive(Debug, Default)]
struct State {
    is_stopped: bool,
    /// The first one may be running.
    requests: VecDeque<ScrubRequest>,
    last_pass_ms: i64,
}

/// The next segment of a pass.
type Position = (TopicPartition, Offset);

impl Scrubber {
    pub(super) fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_all();
    }

    pub(super) fn report(&self) -> ScrubReport {
        let state = self.state.lock();
        ScrubReport {
            requested: state.requests.len() as i32,
            verified_bytes: self.verified_bytes.value() as i64,
            last_pass_ms: state.last_pass_ms,
            ..ScrubReport::default()
        }
    }

    /// Sleeps, unless the node stops or `ends` holds.
    fn sleep(&self, duration: Duration, ends: fn(&State) -> bool) -> ControlFlow<()> {
        let mut state = self.state.lock();
        if !duration.is_zero() {
            self.changed.wait_while_for(&mut state, |state| !state.is_stopped && !ends(state), duration);
        }
        if state.is_stopped || ends(&state) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// A pace of so many bytes per second.
    fn pace(&self, rate: i64, ends: fn(&State) -> bool) -> impl FnMut(u64) -> ControlFlow<()> {
        let mut due = Instant::now();
        move |bytes| {
            self.verified_bytes.add(bytes);
            let now = Instant::now();
            let charged = if bytes == 0 { 0 } else { bytes.max(READ_BYTES_MIN) };
            due = due.max(now) + Duration::from_secs_f64(charged as f64 / rate as f64);
            self.sleep(Some(due - now).filter(|ahead| *ahead >= SLEEP_MIN).unwrap_or_default(), ends)
        }
    }
}

fn has_request(state: &State) -> bool {
    !state.requests.is_empty()
}

pub(super) fn start(partitions: &Arc<Partitions>) -> io::Result<JoinHandle<()>> {
    let repairs = Arc::clone(partitions.repairs());
    let delay = START_DELAY.min(partitions.scrub_interval());
    let (last_pass_ms, position) = partitions.read_scrub_position();
    repairs.scrubber.state.lock().last_pass_ms = last_pass_ms;

    let partitions = Arc::downgrade(partitions);
    Builder::new()
        .name("ottla-scrub".to_owned())
        .spawn(move || run(&partitions, &repairs.scrubber, position, delay))
}

fn run(
    partitions: &Weak<Partitions>,
    scrubber: &Scrubber,
    mut position: Option<Position>,
    mut pause: Duration,
) {
    loop {
        let _ = scrubber.sleep(pause, has_request);
        let Some(partitions) = partitions.upgrade().filter(|_| !scrubber.state.lock().is_stopped) else {
            return;
        };
        let interval = partitions.scrub_interval();
        pause = CHECK_INTERVAL.min(interval);

        let request = scrubber.state.lock().requests.front().cloned();
        let rate = partitions.config().keys.log.ottla_scrub_bytes_per_second;
        let age_ms = partitions.now().0.abs_diff(scrubber.state.lock().last_pass_ms);
        let is_complete = if let Some(request) = &request {
            let is_wanted = |topic: &str| {
                request.topics.is_empty() || request.topics.iter().any(|wanted| wanted.as_str() == topic)
            };
            let pace = &mut scrubber.pace(request.bytes_per_second, |_| false);
            partitions.scrub(is_wanted, None, pace, |_| {}).is_continue() && request.topics.is_empty()
        } else if rate > 0 && (position.is_some() || Duration::from_millis(age_ms) >= interval) {
            let mut stored = Instant::now();
            let scrubbed = partitions.scrub(
                |_| true,
                position.clone(),
                &mut scrubber.pace(rate, has_request),
                |next| {
                    position = Some(next);
                    if stored.elapsed() >= CHECK_INTERVAL {
                        stored = Instant::now();
                        partitions.write_scrub_position(position.as_ref());
                    }
                },
            );
            scrubbed.is_continue()
        } else {
            false
        };

        if is_complete {
            position = None;
            scrubber.state.lock().last_pass_ms = partitions.now().0;
            partitions.write_scrub_position(None);
        }
        if request.is_some() {
            scrubber.state.lock().requests.pop_front();
        }
    }
}

impl Partitions {
    /// Makes the scrubber verify replicas now.
    pub fn request_scrub(&self, request: ScrubRequest) {
        let scrubber = &self.repairs().scrubber;
        let mut state = scrubber.state.lock();
        match state.requests.get_mut(REQUESTS_MAX - 1) {
            Some(last) => last.topics.clear(),
            None => state.requests.push_back(request),
        }
        scrubber.changed.notify_all();
    }

    /// Verifies the replicas of the wanted topics from a position on, and calls `note` before each segment.
    pub fn scrub(
        &self,
        is_wanted: impl Fn(&str) -> bool,
        from: Option<Position>,
        pace: &mut Pace<'_>,
        mut note: impl FnMut(Position),
    ) -> ControlFlow<()> {
        let topics = Arc::clone(&self.topics());
        let wanted = topics.iter().filter(|topic| is_wanted(&topic.state.name));
        let mut names: Vec<_> =
            wanted.flat_map(|topic| topic.partitions()).map(|partition| partition.name()).collect();
        drop(topics);
        names.sort();

        for name in names.into_iter().filter(|name| from.as_ref().is_none_or(|(first, _)| name >= first)) {
            let Ok(partition) = self.partition(&name.topic, name.partition) else { continue };
            // A log may grow faster than the scrubber reads.
            let end = partition.with_log(|log| log.log_end_offset());
            let mut next = Some(
                from.as_ref().filter(|(first, _)| *first == name).map_or(Offset(0), |(_, offset)| *offset),
            );

            while let Some(offset) = next.filter(|offset| *offset < end) {
                note((name.clone(), offset));
                next = partition.scrub_segment(offset, pace);
                pace(0)?;
            }
        }
        ControlFlow::Continue(())
    }

    fn scrub_interval(&self) -> Duration {
        Duration::from_millis(self.config().keys.log.ottla_scrub_interval_ms.unsigned_abs())
    }

    fn read_scrub_position(&self) -> (i64, Option<Position>) {
        let bytes = self
            .online_directories()
            .find_map(|directory| self.disk.read(&directory.path().join(SCRUB_POSITION), 1024).ok());
        parse_position(&String::from_utf8_lossy(&bytes.unwrap_or_default()))
    }

    /// Without the file, the next start only repeats some work.
    fn write_scrub_position(&self, position: Option<&Position>) {
        let text = position_text(self.repairs().scrubber.state.lock().last_pass_ms, position);
        if let Some(directory) = self.online_directories().next()
            && let Err(error) = self.disk.replace(&directory.path().join(SCRUB_POSITION), text.as_bytes())
        {
            tracing::debug!(%error, "cannot store the position of the scrubber");
        }
    }
}

impl Partition {
    fn scrub_segment(&self, offset: Offset, pace: &mut Pace<'_>) -> Option<Offset> {
        let next = scrub_segment(&self.home().log, offset, pace).unwrap_or_else(|error| {
            tracing::error!(partition = %self.name(), %error, "the scrubber cannot read a segment");
            // The error may pass, so an only replica does not give up its records for it.
            let is_replicated = !self.peers().is_empty();
            self.with_log(|log| {
                let offsets = log.segment_offsets(offset.max(log.log_start_offset()));
                if is_replicated && !error.is_out_of_files() {
                    log.suspect(offsets.start);
                }
                Some(offsets.end).filter(|end| *end > offset)
            })
        });
        self.note_damage();
        next
    }
}

fn position_text(last_pass_ms: i64, position: Option<&Position>) -> String {
    match position {
        Some((name, offset)) => format!("{last_pass_ms} {} {} {offset}\n", name.topic, name.partition),
        None => format!("{last_pass_ms}\n"),
    }
}

fn parse_position(text: &str) -> (i64, Option<Position>) {
    let mut words = text.split_whitespace();
    let last_pass_ms = words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
    let mut position = || {
        let name = TopicPartition { topic: words.next()?.to_owned(), partition: words.next()?.parse().ok()? };
        Some((name, Offset(words.next()?.parse().ok()?)))
    };
    (last_pass_ms, position())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_survives_a_restart() {
        let position = (TopicPartition { topic: "a-1".to_owned(), partition: 2 }, Offset(30));
        for position in [Some(position), None] {
            assert_eq!(parse_position(&position_text(17, position.as_ref())), (17, position));
        }
        assert_eq!(parse_position("\0\0"), (0, None));
    }
}
