//! Which record is sent next, and when. No IO: records, answers and the time come in, attempts go out.
//!
//! The records of a partition are spread over [`LANES`] lanes by the hash of their keys. A lane sends one record after another, so records with the
//! same key arrive in order, and a record that fails holds up its own lane only.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytestring::ByteString;
use md5::{Digest as _, Md5};
use ottla_connect_core::{DeliveryNews, RefusedDelivery, SinkOffsets, TaskError};
use ottla_io::Backoff;

/// Lanes of a partition.
pub(super) const LANES: usize = 16;

/// Requests at the same time, so that a topic with many partitions does not run over the server.
const ATTEMPTS_MAX: usize = 64;

const FIRST_DELAY: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(FIRST_DELAY, Duration::from_secs(300));

/// For so long records may fail before users see it.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) type Partition = (ByteString, i32);

/// A record to send. Times are since 1970.
#[derive(Debug, Clone)]
pub(super) struct Record<T> {
    pub(super) offset: i64,
    /// When it was written.
    pub(super) written: Duration,
    /// What to send, or why that is impossible; none if there is nothing to send.
    pub(super) content: Option<Result<T, String>>,
}

/// What came of an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The server has the record.
    Delivered,
    /// The server does not take this record.
    Refused(String),
    /// The same request may succeed later.
    Again {
        cause: String,
        /// How long the server asks to wait.
        after: Duration,
    },
    /// The same, and the server has too much to do for all other records, too.
    Busy { cause: String, after: Duration },
    /// The server takes no records now, as while its program or its secret is replaced. None is given up.
    Halted(String),
    /// The address is wrong, and only the user can help.
    Closed(String),
}

/// A request to send now. Its answer goes to [`Lanes::handle_outcome`].
#[derive(Debug)]
pub(super) struct Attempt<T> {
    pub(super) content: Arc<T>,
    partition: Partition,
    lane: usize,
    number: u64,
}

/// All records that the task has taken and that have not arrived.
#[derive(Debug)]
pub(super) struct Lanes<T> {
    partitions: BTreeMap<Partition, PartitionLanes<T>>,
    /// Lanes with a record to send, by the time of the next attempt.
    queue: BTreeSet<(Duration, Partition, usize)>,
    /// After so long, a record that keeps failing is a dead letter.
    give_up: Duration,
    /// Changes with the settings on which a record's lane depends.
    tag: String,
    attempts: u64,
    under_way: usize,
    is_held: bool,
    has_delivered: bool,
    /// No request begins before this time.
    busy_until: Duration,
    closed: Option<TaskError>,
    /// Delivered records that the runtime does not know of yet.
    done: Vec<(Partition, i64)>,
}

#[derive(Debug)]
struct PartitionLanes<T> {
    /// After the last record that was taken.
    next: Option<i64>,
    /// The position of an earlier task. It holds until a record is taken, and the runtime may commit before that.
    recalled: String,
    lanes: [Lane<T>; LANES],
}

#[derive(Debug)]
struct Lane<T> {
    state: State,
    waiting: VecDeque<Waiting<T>>,
    /// Refused records that the runtime does not know of yet.
    refused: Vec<(i64, String)>,
    /// Failed attempts for the first record.
    failures: u32,
    /// Since when nothing arrives, and the first cause.
    failing: Option<(Duration, String)>,
    /// An earlier task has delivered the records before this offset.
    done_to: i64,
}

#[derive(Debug)]
struct Waiting<T> {
    offset: i64,
    written: Duration,
    content: Arc<T>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Empty,
    /// The first record is sent at this time.
    Due(Duration),
    /// The attempt with this number is under way.
    Sending(u64),
}

impl<T> Default for PartitionLanes<T> {
    fn default() -> Self {
        let lane = |_| Lane {
            state: State::Empty,
            waiting: VecDeque::new(),
            refused: Vec::new(),
            failures: 0,
            failing: None,
            done_to: 0,
        };
        Self { next: None, recalled: String::new(), lanes: std::array::from_fn(lane) }
    }
}

impl<T> Lane<T> {
    /// Before this offset, all records of the lane are done.
    fn position(&self, next: i64) -> i64 {
        let refused = self.refused.iter().map(|(offset, _)| *offset);
        self.waiting.front().map(|record| record.offset).into_iter().chain(refused).min().unwrap_or(next)
    }
}

/// Records without a key have no order, so all lanes share them.
fn lane_of(key: Option<&[u8]>, offset: i64) -> usize {
    match key {
        Some(key) => usize::from(Md5::digest(key)[0]) % LANES,
        None => offset.rem_euclid(LANES as i64) as usize,
    }
}

/// The pause after so many failures in a row: 1 s, doubling to 5 minutes, and up to a quarter more or less by `random`, which is from 0 to 1.
fn pause(failures: u32, random: f64) -> Duration {
    BACKOFF.after(failures).mul_f64(0.75 + random / 2.0)
}

impl<T> Lanes<T> {
    pub(super) fn new(give_up: Duration, tag: String) -> Self {
        Self {
            partitions: BTreeMap::new(),
            queue: BTreeSet::new(),
            give_up,
            tag,
            attempts: 0,
            under_way: 0,
            is_held: false,
            has_delivered: false,
            busy_until: Duration::ZERO,
            closed: None,
            done: Vec::new(),
        }
    }

    /// Takes a record, behind all others of its partition.
    pub(super) fn handle_record(
        &mut self,
        partition: &Partition,
        key: Option<&[u8]>,
        record: Record<T>,
        now: Duration,
    ) {
        let Record { offset, written, content } = record;
        let of_partition = self.partitions.entry(partition.clone()).or_default();
        if of_partition.next.is_some_and(|next| offset < next) {
            // The topic was deleted and created again.
            of_partition.lanes.iter_mut().for_each(|lane| lane.done_to = 0);
        }
        of_partition.next = Some(offset + 1);
        let index = lane_of(key, offset);
        let lane = &mut of_partition.lanes[index];
        let Some(content) = content.filter(|_| offset >= lane.done_to) else {
            return self.done.push((partition.clone(), offset));
        };
        match content {
            // Clocks of producers may be ahead.
            Ok(content) => {
                lane.waiting.push_back(Waiting {
                    offset,
                    written: written.min(now),
                    content: Arc::new(content),
                });
            }
            Err(cause) => return lane.refused.push((offset, cause)),
        }
        if lane.state == State::Empty {
            lane.state = State::Due(now);
            self.queue.insert((now, partition.clone(), index));
        }
    }

    /// The next request, if one is due.
    pub(super) fn poll_attempt(&mut self, now: Duration) -> Option<Attempt<T>> {
        if self.next_time()? > now {
            return None;
        }
        let (_, partition, index) = self.queue.pop_first()?;
        let lane = &mut self.partitions.get_mut(&partition)?.lanes[index];
        let content = Arc::clone(&lane.waiting.front()?.content);
        self.attempts += 1;
        self.under_way += 1;
        lane.state = State::Sending(self.attempts);
        Some(Attempt { content, partition, lane: index, number: self.attempts })
    }

    /// When the next request is due. None if only an answer or a record can change something.
    pub(super) fn next_time(&self) -> Option<Duration> {
        let is_open = !self.is_held && self.closed.is_none() && self.under_way < ATTEMPTS_MAX;
        self.queue.first().filter(|_| is_open).map(|(time, ..)| self.busy_until.max(*time))
    }

    /// Handles the outcome of an attempt.
    pub(super) fn handle_outcome(
        &mut self,
        attempt: Attempt<T>,
        outcome: Outcome,
        now: Duration,
        random: f64,
    ) {
        let Attempt { partition, lane: index, number, .. } = attempt;
        self.under_way -= 1;
        match &outcome {
            Outcome::Closed(cause) => self.closed = Some(TaskError::Stop(cause.clone())),
            Outcome::Halted(cause) if self.closed.is_none() => {
                self.closed = Some(TaskError::retriable(cause.clone()));
            }
            Outcome::Busy { after, .. } => {
                self.busy_until = self.busy_until.max(now + FIRST_DELAY.max(*after))
            }
            _ => {}
        }
        let Some(of_partition) = self.partitions.get_mut(&partition) else { return };
        let lane = &mut of_partition.lanes[index];
        if lane.state != State::Sending(number) {
            // Another task has had the partition meanwhile.
            return;
        }
        let Some(record) = lane.waiting.front() else { return };
        let offset = record.offset;
        let mut next = now;
        let mut is_done = true;
        match outcome {
            Outcome::Delivered => {
                (lane.failures, lane.failing) = (0, None);
                self.has_delivered = true;
                self.done.push((partition.clone(), offset));
            }
            Outcome::Refused(cause) => {
                (lane.failures, lane.failing) = (0, None);
                lane.refused.push((offset, cause));
            }
            Outcome::Again { cause, after } | Outcome::Busy { cause, after } => {
                let since = lane.failing.get_or_insert_with(|| (now, cause.clone())).0;
                // A record that waited behind others has its own time.
                let end = since.max(record.written) + self.give_up;
                if now >= end {
                    lane.failures = 0;
                    next = now + pause(1, random).max(after);
                    lane.refused.push((offset, format!("given up: {cause}")));
                } else {
                    lane.failures += 1;
                    next = (now + pause(lane.failures, random)).min(end).max(now + after);
                    is_done = false;
                }
            }
            Outcome::Halted(_) | Outcome::Closed(_) => is_done = false,
        }
        if is_done {
            lane.waiting.pop_front();
        }
        lane.state = if lane.waiting.is_empty() { State::Empty } else { State::Due(next) };
        if lane.state != State::Empty {
            self.queue.insert((next, partition, index));
        }
    }

    /// Begins no attempts while `is_held`.
    pub(super) fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Whether no request is under way.
    pub(super) fn is_quiet(&self) -> bool {
        self.under_way == 0
    }

    /// The first offset of each partition that is not done.
    pub(super) fn offsets(&self) -> SinkOffsets {
        let offset = |(partition, of_partition): (&Partition, &PartitionLanes<T>)| {
            let next = of_partition.next?;
            let first = of_partition.lanes.iter().map(|lane| lane.position(next)).min();
            Some((partition.clone(), first.unwrap_or(next)))
        };
        self.partitions.iter().filter_map(offset).collect()
    }

    /// Where each lane of a partition is done, as `TAG FIRST +0 +7 …`; empty if all are done.
    pub(super) fn position(&self, partition: &Partition) -> String {
        let Some(of_partition) = self.partitions.get(partition) else { return String::new() };
        let Some(next) = of_partition.next else { return of_partition.recalled.clone() };
        let positions = of_partition.lanes.each_ref().map(|lane| lane.position(next));
        let first = positions.iter().copied().min().unwrap_or(next);
        if first == next {
            return String::new();
        }
        let steps = positions.map(|position| format!("+{}", position - first));
        format!("{} {first} {}", self.tag, steps.join(" "))
    }

    /// Reads what [`position`](Self::position) has returned to an earlier task. Anything else is ignored: then records are sent once more.
    pub(super) fn recall(&mut self, partition: &Partition, position: &str) {
        let mut words = position.split(' ');
        if words.next() != Some(&self.tag) {
            return;
        }
        let first = words.next().and_then(|first| first.parse::<i64>().ok());
        let steps: Option<Vec<i64>> =
            words.map(|word| word.strip_prefix('+')?.parse().ok().filter(|step| *step >= 0)).collect();
        let (Some(first), Some(steps)) = (first, steps.filter(|steps| steps.len() == LANES)) else { return };
        let of_partition = self.partitions.entry(partition.clone()).or_default();
        position.clone_into(&mut of_partition.recalled);
        for (lane, step) in of_partition.lanes.iter_mut().zip(steps) {
            lane.done_to = first.saturating_add(step);
        }
    }

    /// Forgets partitions that other tasks read now.
    pub(super) fn forget(&mut self, partitions: &[Partition]) {
        self.partitions.retain(|partition, _| !partitions.contains(partition));
        self.queue.retain(|(_, partition, _)| !partitions.contains(partition));
        self.done.retain(|(partition, _)| !partitions.contains(partition));
    }

    /// What the runtime does not know yet.
    pub(super) fn take_news(&mut self, now: Duration) -> DeliveryNews {
        let mut refused = Vec::new();
        for (partition, of_partition) in &mut self.partitions {
            for (offset, cause) in of_partition.lanes.iter_mut().flat_map(|lane| lane.refused.drain(..)) {
                refused.push(RefusedDelivery { partition: partition.clone(), offset, cause });
            }
        }
        // Answers that are still to come may save records from being sent twice.
        let closed = self.closed.clone().filter(|_| self.is_quiet());
        DeliveryNews {
            done: std::mem::take(&mut self.done),
            refused,
            problem: self.problem(now),
            failure: closed,
        }
    }

    /// Why records do not arrive: shown after a minute, or at once if none ever has, since then the address may be wrong.
    fn problem(&self, now: Duration) -> Option<String> {
        let lanes = self.partitions.values().flat_map(|of_partition| &of_partition.lanes);
        let (since, cause) = lanes.filter_map(|lane| lane.failing.as_ref()).min()?;
        let is_shown = !self.has_delivered || now.saturating_sub(*since) >= PATIENCE;
        is_shown.then(|| cause.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::from_secs(1_000_000);
    const DAY: Duration = Duration::from_secs(86_400);

    fn orders() -> Partition {
        ("orders".into(), 0)
    }

    fn lanes() -> Lanes<i64> {
        Lanes::new(DAY, "tag".to_owned())
    }

    /// Takes a record whose content is its offset.
    fn take(lanes: &mut Lanes<i64>, key: &str, offset: i64, now: Duration) {
        let record = Record { offset, written: now, content: Some(Ok(offset)) };
        lanes.handle_record(&orders(), Some(key.as_bytes()), record, now);
    }

    fn again(after: u64) -> Outcome {
        Outcome::Again { cause: "busy".to_owned(), after: Duration::from_secs(after) }
    }

    fn first_offset(lanes: &Lanes<i64>) -> i64 {
        lanes.offsets()[0].1
    }

    #[test]
    fn failing_record_holds_up_its_lane_only() {
        let mut lanes = lanes();
        for offset in 0..6 {
            take(&mut lanes, ["a", "b"][offset as usize % 2], offset, START);
        }
        let (first, second) = (lanes.poll_attempt(START).unwrap(), lanes.poll_attempt(START).unwrap());
        assert!(lanes.poll_attempt(START).is_none(), "one request a lane");
        let (failing, other) = if *first.content == 0 { (first, second) } else { (second, first) };
        lanes.handle_outcome(failing, again(0), START, 0.5);
        lanes.handle_outcome(other, Outcome::Delivered, START, 0.5);
        for offset in [3, 5] {
            let attempt = lanes.poll_attempt(START).unwrap();
            assert_eq!(*attempt.content, offset);
            lanes.handle_outcome(attempt, Outcome::Delivered, START, 0.5);
        }
        assert_eq!((first_offset(&lanes), lanes.next_time()), (0, Some(START + Duration::from_secs(1))));
    }

    #[test]
    fn pauses_double_and_the_server_may_ask_for_longer_ones() {
        let pauses: Vec<u64> = (1..12).map(|failures| pause(failures, 0.5).as_secs()).collect();
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
        assert_eq!([0.0, 1.0].map(|random| pause(3, random).as_secs()), [3, 5]);
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        let attempt = lanes.poll_attempt(START).unwrap();
        lanes.handle_outcome(attempt, again(600), START, 0.5);
        assert_eq!(lanes.next_time(), Some(START + Duration::from_secs(600)));
    }

    #[test]
    fn busy_server_gets_no_request_of_any_lane() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        let attempt = lanes.poll_attempt(START).unwrap();
        let after = Duration::from_secs(30);
        lanes.handle_outcome(attempt, Outcome::Busy { cause: String::new(), after }, START, 0.5);
        take(&mut lanes, "b", 1, START);
        assert_eq!(lanes.next_time(), Some(START + after));
    }

    #[test]
    fn halted_task_keeps_its_records_and_starts_again() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        let attempt = lanes.poll_attempt(START).unwrap();
        lanes.handle_outcome(attempt, Outcome::Halted("404".to_owned()), START + DAY * 2, 0.5);
        assert!(matches!(lanes.take_news(START).failure, Some(TaskError::Again { .. })));
        assert_eq!(first_offset(&lanes), 0);
    }

    #[test]
    fn tombstone_is_done_without_a_request() {
        let mut lanes = lanes();
        lanes.handle_record(&orders(), None, Record { offset: 0, written: START, content: None }, START);
        let news = lanes.take_news(START);
        assert_eq!(
            (news.done.len(), news.refused.len(), first_offset(&lanes), lanes.next_time()),
            (1, 0, 1, None)
        );
    }

    #[test]
    fn record_is_given_up_after_its_time() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        take(&mut lanes, "a", 1, START + DAY / 2);
        let mut refused = Vec::new();
        while refused.len() < 2 {
            let now = lanes.next_time().unwrap();
            let attempt = lanes.poll_attempt(now).unwrap();
            lanes.handle_outcome(attempt, again(0), now, 0.5);
            refused
                .extend(lanes.take_news(now).refused.into_iter().map(|letter| (letter.offset, now - START)));
        }
        assert_eq!(refused, [(0, DAY), (1, DAY * 3 / 2)]);
        assert_eq!((first_offset(&lanes), lanes.next_time()), (2, None));
    }

    #[test]
    fn refused_record_counts_as_done_once_the_runtime_has_it() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 7, START);
        let attempt = lanes.poll_attempt(START).unwrap();
        lanes.handle_outcome(attempt, Outcome::Refused("no id".to_owned()), START, 0.5);
        assert_eq!(first_offset(&lanes), 7);
        let cause = "no id".to_owned();
        assert_eq!(
            lanes.take_news(START).refused,
            [RefusedDelivery { partition: orders(), offset: 7, cause }]
        );
        assert_eq!((first_offset(&lanes), lanes.position(&orders())), (8, String::new()));
    }

    #[test]
    fn record_without_a_request_is_refused_at_once() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        let record = Record { offset: 1, written: START, content: Some(Err("no value".to_owned())) };
        lanes.handle_record(&orders(), Some(b"a"), record, START);
        let attempt = lanes.poll_attempt(START).unwrap();
        lanes.handle_outcome(attempt, Outcome::Refused("no id".to_owned()), START, 0.5);
        assert_eq!((first_offset(&lanes), lanes.next_time()), (0, None));
        let refused: Vec<i64> = lanes.take_news(START).refused.iter().map(|letter| letter.offset).collect();
        assert_eq!((refused, first_offset(&lanes)), (vec![1, 0], 2));
    }

    #[test]
    fn closed_address_ends_the_task_after_the_last_answer() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        take(&mut lanes, "b", 1, START);
        let (first, second) = (lanes.poll_attempt(START).unwrap(), lanes.poll_attempt(START).unwrap());
        lanes.handle_outcome(first, Outcome::Closed("gone".to_owned()), START, 0.5);
        assert_eq!((lanes.take_news(START).failure, lanes.next_time()), (None, None));
        lanes.handle_outcome(second, Outcome::Delivered, START, 0.5);
        let news = lanes.take_news(START);
        assert_eq!((news.failure, news.done.len()), (Some(TaskError::Stop("gone".to_owned())), 1));
    }

    #[test]
    fn problem_shows_after_a_minute_or_if_nothing_ever_arrived() {
        let mut lanes = lanes();
        let mut send = |offset, outcome, now| {
            take(&mut lanes, "a", offset, now);
            let attempt = lanes.poll_attempt(now).unwrap();
            lanes.handle_outcome(attempt, outcome, now, 0.5);
            lanes.take_news(now).problem
        };
        assert_eq!(send(0, again(0), START), Some("busy".to_owned()));
        let later = START + Duration::from_secs(10);
        assert_eq!(send(1, Outcome::Delivered, later), None);
        assert_eq!(send(2, again(0), later), None);
        assert_eq!(lanes.take_news(later + PATIENCE).problem, Some("busy".to_owned()));
    }

    #[test]
    fn answer_for_a_partition_that_was_given_away_counts_nothing() {
        let mut lanes = lanes();
        take(&mut lanes, "a", 0, START);
        let old = lanes.poll_attempt(START).unwrap();
        lanes.forget(&[orders()]);
        assert_eq!((lanes.offsets(), lanes.is_quiet()), (vec![], false));
        take(&mut lanes, "a", 0, START);
        lanes.handle_outcome(old, Outcome::Delivered, START, 0.5);
        assert_eq!((first_offset(&lanes), lanes.is_quiet()), (0, true));
        assert!(lanes.poll_attempt(START).is_some());
    }

    #[test]
    fn recalled_position_holds_before_the_first_record() {
        let position = format!("tag 5{}", " +1".repeat(LANES));
        let mut lanes = lanes();
        lanes.recall(&orders(), &position);
        assert_eq!(lanes.position(&orders()), position);
    }

    #[test]
    fn foreign_positions_are_ignored() {
        let position = format!("tag 5{}", " +1".repeat(LANES));
        let is_sent = |position: &str| {
            let mut lanes = lanes();
            lanes.recall(&orders(), position);
            assert_eq!(lanes.offsets(), vec![]);
            take(&mut lanes, "a", 5, START);
            lanes.poll_attempt(START).is_some()
        };
        assert!(!is_sent(&position));
        for wrong in
            ["", "tag", "tag 5", &position[4..], &position.replace("tag", "old"), &position.replace('+', "-")]
        {
            assert!(is_sent(wrong), "{wrong:?}");
        }
    }

    /// Tasks that end at any moment and go on at the committed offset, with a server that fails at random.
    #[test]
    fn records_of_a_key_arrive_in_order_over_restarts() {
        const RECORDS: i64 = 400;
        for seed in 1..40_u64 {
            let mut state = seed;
            let mut random = |below: u64| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (state >> 33) % below
            };
            let mut now = START;
            let mut committed = (0, String::new());
            let mut arrived: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
            let mut sent = 0;
            while committed.0 < RECORDS {
                let mut lanes = lanes();
                lanes.recall(&orders(), &committed.1);
                let mut next = committed.0;
                let mut under_way = Vec::new();
                for _ in 0..random(300) + 20 {
                    if next < RECORDS && random(2) == 0 {
                        take(&mut lanes, &(next % 37).to_string(), next, now);
                        next += 1;
                    }
                    under_way.extend(lanes.poll_attempt(now));
                    if !under_way.is_empty() && random(2) == 0 {
                        let attempt = under_way.swap_remove(random(under_way.len() as u64) as usize);
                        let offset = *attempt.content;
                        let outcome = if random(4) == 0 { again(0) } else { Outcome::Delivered };
                        // A server may have the record although its answer is lost.
                        if outcome == Outcome::Delivered || random(2) == 0 {
                            sent += 1;
                            let of_key = arrived.entry(offset % 37).or_default();
                            if !of_key.contains(&offset) {
                                of_key.push(offset);
                            }
                        }
                        lanes.handle_outcome(attempt, outcome, now, 0.5);
                    }
                    now += Duration::from_millis(random(500));
                    if random(20) == 0 && next > committed.0 {
                        committed = (first_offset(&lanes), lanes.position(&orders()));
                    }
                }
            }
            assert_eq!(arrived.values().map(Vec::len).sum::<usize>(), RECORDS as usize, "seed {seed}");
            assert!(arrived.values().all(|offsets| offsets.is_sorted()), "seed {seed}: {arrived:?}");
            assert!(sent < RECORDS * 3, "seed {seed}: {sent} requests");
        }
    }
}
