//! The produce requests that an entry holds until their batches are in the store.
//!
//! Uploads overlap, but the requests of a connection leave in the order in which they came.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// An idempotent producer has no more requests on their way.
const IN_FLIGHT_MAX: usize = 5;

/// A buffer that holds up a producer is uploaded early, once the requests to the store cost only this share of the direct way.
const EARLY_SHARE: usize = 5;

/// The intervals over which the load of the entry is averaged.
const RECENT_INTERVALS: usize = 4;

/// With so many buffers the store does not keep up.
const UPLOADS_MAX: usize = 32;

/// When a buffer becomes an object.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// After so many milliseconds.
    pub interval_ms: i64,
    /// With so many bytes.
    pub buffer_bytes: usize,
    /// Fewer bytes cost less between the zones than the requests to the store.
    pub direct_bytes: usize,
}

/// What decides the way of a request.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// Tells the connections apart.
    pub connection: u64,
    /// Those that the store could carry.
    pub bytes: usize,
    /// Whether its producer is idempotent.
    pub has_sequences: bool,
    /// Why it must not wait for the store, if so. The earlier requests of its connection then stop waiting, too.
    pub direct: Option<Direct>,
}

/// How the batches of a request travel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// In the object of their buffer.
    Store,
    /// Within the request.
    Direct(Direct),
}

/// Why batches travel within their request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direct {
    /// There are too few for an object.
    Quiet,
    /// The wait for the store would throttle their producer, or the entry is [measuring](crate::Pace) that.
    Stalled,
    /// Their producer may soon send to another broker, where later batches would overtake them.
    Handover,
    /// The store fails, or is too slow.
    StoreFails,
}

/// See the module.
#[derive(Debug)]
pub struct Queue<T> {
    limits: Limits,
    open: Vec<(Arrival, T)>,
    open_bytes: usize,
    opened: i64,
    closed: VecDeque<Buffer<T>>,
    next_number: i64,
    ready: VecDeque<(T, Way)>,
    /// Each connection with requests in a buffer.
    waiting: BTreeMap<u64, Waiting>,
    /// The number of the current interval.
    interval: i64,
    /// The bytes of the current interval, and of those before it.
    recent: [usize; 1 + RECENT_INTERVALS],
    store_works: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct Waiting {
    requests: usize,
    /// Those of them in the open buffer.
    open: usize,
}

#[derive(Debug)]
struct Buffer<T> {
    number: i64,
    requests: Vec<(Arrival, T)>,
    is_uploading: bool,
    /// `None` until its upload has ended.
    way: Option<Way>,
}

impl Direct {
    /// Its name in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quiet => "quiet",
            Self::Stalled => "stalled",
            Self::Handover => "handover",
            Self::StoreFails => "store-fails",
        }
    }
}

impl<T> Queue<T> {
    /// An empty queue.
    pub fn new(limits: Limits) -> Self {
        let (open, closed, ready) = (Vec::new(), VecDeque::new(), VecDeque::new());
        Self {
            limits,
            open,
            open_bytes: 0,
            opened: 0,
            closed,
            next_number: 0,
            ready,
            waiting: BTreeMap::new(),
            interval: 0,
            recent: [0; 1 + RECENT_INTERVALS],
            store_works: true,
        }
    }

    /// While the store does not work, no request waits for it.
    pub const fn set_store_works(&mut self, works: bool) {
        self.store_works = works;
    }

    /// Adds a request.
    pub fn add(&mut self, now: i64, arrival: Arrival, request: T) {
        let Arrival { connection, bytes, has_sequences, direct } = arrival;
        if let Some(cause) = direct {
            if self.waiting.contains_key(&connection) {
                self.release(cause, |other| other == connection);
            }
            return self.ready.push_back((request, Way::Direct(cause)));
        }

        let load = self.count(now, bytes);
        let obstacle = if bytes == 0 { Some(Direct::Quiet) } else { self.obstacle(load) };
        if let Some(cause) = obstacle.filter(|_| !self.waiting.contains_key(&connection)) {
            return self.ready.push_back((request, Way::Direct(cause)));
        }

        if self.open.is_empty() {
            self.opened = now;
        }
        self.open.push((arrival, request));
        self.open_bytes += bytes;

        let waiting = self.waiting.entry(connection).or_default();
        waiting.requests += 1;
        waiting.open += 1;
        if has_sequences
            && waiting.open >= IN_FLIGHT_MAX
            && self.open_bytes >= EARLY_SHARE * self.limits.direct_bytes
        {
            self.opened = now - self.limits.interval_ms;
        }
        self.tick(now);
    }

    /// Ends the wait of each connection that has such a request, since its client may soon send to another broker.
    pub fn hand_over(&mut self, is_affected: impl Fn(&T) -> bool) {
        let all = self.closed.iter().flat_map(|buffer| &buffer.requests).chain(&self.open);
        let affected = all.filter(|(_, request)| is_affected(request));
        let connections: BTreeSet<u64> = affected.map(|(arrival, _)| arrival.connection).collect();

        self.release(Direct::Handover, |connection| connections.contains(&connection));
    }

    /// Takes all requests of some connections out of the buffers, also of those that are being uploaded.
    fn release(&mut self, cause: Direct, is_released: impl Fn(u64) -> bool) {
        let buffers = self.closed.iter_mut().map(|buffer| &mut buffer.requests).chain([&mut self.open]);
        for requests in buffers {
            let released = requests.extract_if(.., |(arrival, _)| is_released(arrival.connection));
            self.ready.extend(released.map(|(_, request)| (request, Way::Direct(cause))));
        }

        for buffer in self.closed.iter_mut().filter(|buffer| !buffer.is_uploading) {
            if buffer.requests.iter().all(|(arrival, _)| arrival.bytes == 0) {
                buffer.way.get_or_insert(Way::Direct(Direct::Quiet));
            }
        }

        self.waiting.retain(|connection, _| !is_released(*connection));
        self.open_bytes = self.open.iter().map(|(arrival, _)| arrival.bytes).sum();
    }

    /// Returns the bytes that an interval has at the present load. Producers that wait for the same upload continue together, so
    /// single intervals of a busy entry may be empty.
    fn count(&mut self, now: i64, bytes: usize) -> usize {
        let interval = now / self.limits.interval_ms.max(1);
        let passed = usize::try_from(interval - self.interval).unwrap_or(0).min(self.recent.len());
        self.interval = interval;
        self.recent.rotate_right(passed);
        self.recent[..passed].fill(0);
        self.recent[0] += bytes;

        let average = self.recent[1..].iter().sum::<usize>() / RECENT_INTERVALS;
        average.max(self.recent[0]).max(self.recent[1])
    }

    fn obstacle(&self, bytes: usize) -> Option<Direct> {
        if bytes < self.limits.direct_bytes.max(1) {
            return Some(Direct::Quiet);
        }
        (!self.store_works || self.closed.len() >= UPLOADS_MAX).then_some(Direct::StoreFails)
    }

    /// When [`tick`](Self::tick) has something to do.
    pub fn next_due(&self) -> Option<i64> {
        (!self.open.is_empty()).then_some(self.opened + self.limits.interval_ms)
    }

    /// Closes the buffer if it is due.
    pub fn tick(&mut self, now: i64) {
        if self.next_due().is_some_and(|due| due <= now || self.open_bytes >= self.limits.buffer_bytes) {
            let way = self.obstacle(self.open_bytes).map(Way::Direct);
            self.waiting.values_mut().for_each(|waiting| waiting.open = 0);
            self.closed.push_back(Buffer {
                number: self.next_number,
                requests: std::mem::take(&mut self.open),
                is_uploading: false,
                way,
            });
            (self.next_number, self.open_bytes) = (self.next_number + 1, 0);
        }
    }

    /// The number and the requests of the next buffer to upload. The caller reports the end to [`uploaded`](Self::uploaded).
    pub fn next_upload(&mut self) -> Option<(i64, impl Iterator<Item = &mut T>)> {
        let buffer = self.closed.iter_mut().find(|buffer| buffer.way.is_none() && !buffer.is_uploading)?;
        buffer.is_uploading = true;
        Some((buffer.number, buffer.requests.iter_mut().map(|(_, request)| request)))
    }

    /// Ends an upload.
    pub fn uploaded(&mut self, number: i64, has_succeeded: bool) {
        if let Some(buffer) = self.closed.iter_mut().find(|buffer| buffer.number == number) {
            buffer.way = Some(if has_succeeded { Way::Store } else { Way::Direct(Direct::StoreFails) });
        }
    }

    /// The next request to forward.
    pub fn next_ready(&mut self) -> Option<(T, Way)> {
        while let Some(Buffer { requests, way: Some(way), .. }) =
            self.closed.pop_front_if(|buffer| buffer.way.is_some())
        {
            for (Arrival { connection, .. }, request) in requests {
                self.ready.push_back((request, way));
                let waiting = self.waiting.entry(connection).or_default();
                waiting.requests -= 1;
                if waiting.requests == 0 {
                    self.waiting.remove(&connection);
                }
            }
        }
        self.ready.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Way = Way::Direct(Direct::Quiet);

    fn queue() -> Queue<char> {
        Queue::new(Limits { interval_ms: 250, buffer_bytes: 1000, direct_bytes: 100 })
    }

    fn add(queue: &mut Queue<char>, now: i64, connection: u64, bytes: usize, name: char) {
        queue.add(now, Arrival { connection, bytes, has_sequences: true, direct: None }, name);
    }

    fn ready(queue: &mut Queue<char>) -> Vec<(char, Way)> {
        std::iter::from_fn(|| queue.next_ready()).collect()
    }

    #[test]
    fn quiet_requests_do_not_wait() {
        let mut queue = queue();
        add(&mut queue, 0, 1, 60, 'a');
        add(&mut queue, 1, 1, 60, 'b');
        add(&mut queue, 2, 1, 0, 'c');
        add(&mut queue, 3, 2, 0, 'd');
        assert_eq!((ready(&mut queue), queue.next_due()), (vec![('a', QUIET), ('d', QUIET)], Some(251)));
        queue.tick(251);
        assert!(queue.next_upload().is_none());
        add(&mut queue, 600, 2, 60, 'e');
        assert_eq!(ready(&mut queue), [('e', QUIET), ('b', QUIET), ('c', QUIET)]);
    }

    #[test]
    fn later_upload_waits_for_the_earlier_one() {
        let mut queue = queue();
        for name in ['a', 'b'] {
            add(&mut queue, 0, 1, 1000, name);
            assert!(queue.next_upload().is_some());
        }
        queue.uploaded(1, true);
        assert_eq!(ready(&mut queue), []);
        queue.uploaded(0, false);
        assert_eq!(ready(&mut queue), [('a', Way::Direct(Direct::StoreFails)), ('b', Way::Store)]);
    }

    #[test]
    fn small_producers_with_full_windows_share_an_upload() {
        let mut queue = queue();
        add(&mut queue, 0, 9, 400, 'x');
        queue.tick(250);
        queue.uploaded(0, true);
        assert_eq!(ready(&mut queue), [('x', Way::Store)]);

        // The interval before these is empty.
        for connection in 1..=4 {
            "abcde".chars().for_each(|name| add(&mut queue, 500, connection, 10, name));
        }
        queue.tick(750);
        assert_eq!(ready(&mut queue), []);
        assert_eq!(queue.next_upload().unwrap().1.count(), 20);
    }

    #[test]
    fn direct_request_takes_the_earlier_ones_of_its_connection_along() {
        let mut queue = queue();
        add(&mut queue, 0, 1, 500, 'x');
        add(&mut queue, 1, 2, 10, 'a');
        queue.tick(250);
        assert!(queue.next_upload().is_some());
        add(&mut queue, 251, 2, 10, 'b');

        let direct = Some(Direct::Stalled);
        queue.add(252, Arrival { connection: 2, bytes: 10, has_sequences: true, direct }, 'c');
        assert_eq!(ready(&mut queue), ['a', 'b', 'c'].map(|name| (name, Way::Direct(Direct::Stalled))));
        assert_eq!(queue.next_due(), None);

        queue.uploaded(0, true);
        assert_eq!(ready(&mut queue), [('x', Way::Store)]);
    }

    #[test]
    fn handover_ends_the_wait_of_whole_connections() {
        let mut queue = queue();
        add(&mut queue, 0, 1, 500, 'x');
        "abc".chars().for_each(|name| add(&mut queue, 1, 2, 10, name));

        queue.hand_over(|name| *name == 'b');
        assert_eq!(ready(&mut queue), ['a', 'b', 'c'].map(|name| (name, Way::Direct(Direct::Handover))));

        queue.tick(250);
        assert_eq!(queue.next_upload().unwrap().1.map(|name| *name).collect::<String>(), "x");
    }

    #[test]
    fn full_window_with_large_batches_ends_the_buffer() {
        let mut queue = queue();
        "abcd".chars().for_each(|name| add(&mut queue, 0, 1, 100, name));
        assert!(queue.next_upload().is_none());
        add(&mut queue, 1, 1, 100, 'e');
        assert_eq!(queue.next_upload().unwrap().1.count(), 5);
    }
}
