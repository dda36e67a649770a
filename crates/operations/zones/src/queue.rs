//! The produce requests that an entry holds until their batches are in the store.
//!
//! Uploads overlap, but the requests of a connection leave in the order in which they came.

use std::collections::{BTreeMap, VecDeque};

/// An idempotent producer has no more requests on their way.
const IN_FLIGHT_MAX: usize = 5;

/// A buffer that holds up a producer is uploaded early, once the requests to the store cost only this share of the direct way.
const EARLY_SHARE: usize = 5;

/// For so long the small requests of a producer that has stalled go directly. Otherwise some would land in a buffer that closes before the
/// fifth arrives, again and again.
const STALLED_MS: i64 = 10_000;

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
    /// Their producer can send no more until they are answered.
    Stalled,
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
    /// The connections that have stalled, and until when that counts.
    stalled: BTreeMap<u64, i64>,
    /// The number of the current interval, its bytes, and those of the interval before.
    recent: (i64, usize, usize),
    store_works: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct Waiting {
    requests: usize,
    /// Those of them in the open buffer.
    open: usize,
    bytes: usize,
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
            stalled: BTreeMap::new(),
            recent: (0, 0, 0),
            store_works: true,
        }
    }

    /// While the store does not work, no request waits for it.
    pub const fn set_store_works(&mut self, works: bool) {
        self.store_works = works;
    }

    /// Adds a request.
    pub fn add(&mut self, now: i64, arrival: Arrival, request: T) {
        let Arrival { connection, bytes, has_sequences } = arrival;
        if self
            .stalled
            .get(&connection)
            .is_some_and(|until| *until <= now || bytes * IN_FLIGHT_MAX >= self.limits.direct_bytes)
        {
            self.stalled.remove(&connection);
        }
        let obstacle = if bytes == 0 {
            Some(Direct::Quiet)
        } else if self.stalled.contains_key(&connection) {
            Some(Direct::Stalled)
        } else {
            let recent_bytes = self.count(now, bytes);
            self.obstacle(recent_bytes)
        };
        if let Some(cause) = obstacle.filter(|_| !self.waiting.contains_key(&connection)) {
            return self.ready.push_back((request, Way::Direct(cause)));
        }
        if self.open.is_empty() {
            self.opened = now;
        }
        self.open.push((arrival, request));
        self.open_bytes += bytes;
        let waiting = self.waiting.entry(connection).or_default();
        *waiting =
            Waiting { requests: waiting.requests + 1, open: waiting.open + 1, bytes: waiting.bytes + bytes };
        if has_sequences && waiting.requests >= IN_FLIGHT_MAX && waiting.bytes < self.limits.direct_bytes {
            self.stalled.insert(connection, now + STALLED_MS);
        } else if has_sequences
            && waiting.open >= IN_FLIGHT_MAX
            && self.open_bytes >= EARLY_SHARE * self.limits.direct_bytes
        {
            self.opened = now - self.limits.interval_ms;
        }
        self.release_stalled(connection);
        self.tick(now);
    }

    /// Takes the requests of a stalled connection out of the open buffer, unless they would overtake earlier ones.
    fn release_stalled(&mut self, connection: u64) {
        if self.stalled.contains_key(&connection)
            && let Some(&Waiting { requests, open, bytes }) = self.waiting.get(&connection)
            && requests == open
        {
            self.waiting.remove(&connection);
            self.open_bytes -= bytes;
            let own = self.open.extract_if(.., |(arrival, _)| arrival.connection == connection);
            self.ready.extend(own.map(|(_, request)| (request, Way::Direct(Direct::Stalled))));
        }
    }

    /// Returns the bytes of this interval and the one before.
    fn count(&mut self, now: i64, bytes: usize) -> usize {
        let interval = now / self.limits.interval_ms.max(1);
        self.recent = match self.recent {
            (known, current, before) if known == interval => (interval, current + bytes, before),
            (known, current, _) => (interval, bytes, if known + 1 == interval { current } else { 0 }),
        };
        self.recent.1.max(self.recent.2)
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
            self.stalled.retain(|_, until| now < *until);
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
            for (Arrival { connection, bytes, .. }, request) in requests {
                self.ready.push_back((request, way));
                let waiting = self.waiting.entry(connection).or_default();
                (waiting.requests, waiting.bytes) = (waiting.requests - 1, waiting.bytes - bytes);
                if waiting.requests == 0 {
                    self.waiting.remove(&connection);
                }
                self.release_stalled(connection);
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
        queue.add(now, Arrival { connection, bytes, has_sequences: true }, name);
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
    fn stalled_producer_leaves_the_buffer() {
        let mut queue = queue();
        add(&mut queue, 0, 1, 500, 'x');
        "abcde".chars().for_each(|name| add(&mut queue, 1, 2, 10, name));
        assert_eq!(
            ready(&mut queue),
            ['a', 'b', 'c', 'd', 'e'].map(|name| (name, Way::Direct(Direct::Stalled)))
        );
        queue.tick(250);
        assert_eq!(queue.next_upload().unwrap().1.map(|name| *name).collect::<String>(), "x");
    }

    #[test]
    fn stalled_producer_with_large_batches_ends_the_buffer() {
        let mut queue = queue();
        "abcd".chars().for_each(|name| add(&mut queue, 0, 1, 100, name));
        assert!(queue.next_upload().is_none());
        add(&mut queue, 1, 1, 100, 'e');
        assert_eq!(queue.next_upload().unwrap().1.count(), 5);
    }

    #[test]
    fn producer_that_stalls_over_two_buffers_goes_directly_for_a_while() {
        let (mut queue, stalled) = (queue(), Way::Direct(Direct::Stalled));
        add(&mut queue, 0, 1, 500, 'x');
        "ab".chars().for_each(|name| add(&mut queue, 1, 2, 10, name));
        queue.tick(250);
        "cde".chars().for_each(|name| add(&mut queue, 251, 2, 10, name));
        assert_eq!(ready(&mut queue), []);
        queue.uploaded(0, true);
        assert_eq!(
            ready(&mut queue)[2..],
            [('b', Way::Store), ('c', stalled), ('d', stalled), ('e', stalled)]
        );
        add(&mut queue, 300, 2, 10, 'f');
        add(&mut queue, 300, 2, 20, 'g');
        assert_eq!(ready(&mut queue), [('f', stalled)]);
    }
}
