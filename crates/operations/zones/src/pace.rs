//! Finds out whether the wait for the store throttles a producer.
//!
//! A producer has a limited number of requests in flight, and most fill that window while they wait for the store. Some then send larger
//! batches and lose nothing. Others have reached their `batch.size`, or wait for each response. The requests alone do not tell these
//! apart, so the entry measures it: a producer with a full window gets the direct route for a second, and keeps it if it sends more.

/// The shortest time over which the rate of a producer is measured, on either route.
const SAMPLE_MS: i64 = 1000;

/// A shorter pause between two requests is no wait for the store.
const WAIT_MIN_MS: i64 = 10;

/// The time in which the responses of the direct route arrive.
const SETTLING_MS: i64 = 100;

/// A window counts as full if the producer has waited for this share of a sample.
const FULL_SHARE: f64 = 0.6;

/// A producer keeps the direct route if it is faster by this factor there.
const GAIN_MIN: f64 = 1.15;

/// The same for a producer with slack. Its rate may only have changed by chance, as it does while an application starts.
const GAIN_WITH_SLACK_MIN: f64 = 2.5;

/// A producer is tested again at once if its rate or its waits have grown by this factor, or its records have become this much older.
const GROWTH_MIN: f64 = 1.5;
const DELAY_MIN_MS: i64 = 1000;

/// For how long the result of a test holds. The time grows while the results are the same.
const HOLD_MIN_MS: i64 = 30_000;
const HOLD_MAX_MS: i64 = 300_000;
const HOLD_FACTOR: i64 = 4;

/// A producer that sends this many times more on the direct route will not return to the store. From this rate on, the entry's forwarding
/// limits it.
const REDIRECT_GAIN_MIN: f64 = 3.0;
const REDIRECT_BYTES_PER_MS_MIN: f64 = 8000.0;

/// The requests and responses of one connection.
#[derive(Debug, Default)]
pub struct Pace {
    /// The requests since the route was last chosen, or the last sample has ended.
    sample: Sample,
    route: Route,
    last_request: i64,
    /// The last response, if there has been one since the last request.
    last_response: Option<i64>,
    /// Until then, responses may still be those of the direct route.
    settled: i64,
    verdict: Option<Verdict>,
    is_redirect_due: bool,
}

#[derive(Debug, Clone, Copy, Default)]
enum Route {
    #[default]
    Store,
    /// The direct route, until it is known whether the producer sends more than in this sample of the store.
    Test(Measured),
    /// The direct route, until the verdict expires.
    Direct,
}

#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    /// `None` before its first request.
    since: Option<i64>,
    bytes: usize,
    /// The sum of the pauses that a response has ended.
    waited_ms: i64,
    longest_wait_ms: i64,
    /// The lowest age of a request's records.
    age_ms: i64,
    largest_request: usize,
    /// Whether the producer has spent a place in its window on a small request. It has then had nothing more to send.
    has_slack: bool,
}

#[derive(Debug, Clone, Copy)]
struct Measured {
    bytes_per_ms: f64,
    longest_wait_ms: i64,
    age_ms: i64,
    has_slack: bool,
}

/// The result of the last test.
#[derive(Debug, Clone, Copy)]
struct Verdict {
    is_throttled: bool,
    hold_ms: i64,
    expires: i64,
    has_slack: bool,
    /// The highest that were tested.
    bytes_per_ms: f64,
    longest_wait_ms: i64,
    /// The lowest age of records since the test, and by how much it may grow without another test.
    age_ms: i64,
    delay_max_ms: i64,
}

impl Pace {
    /// Notes a request with so many bytes for the store, and returns whether it takes the direct route.
    ///
    /// `age_ms` is the age of its oldest record by its timestamp. Only changes of the age count, so the clocks need not agree.
    pub fn handle_request(&mut self, now: i64, bytes: usize, age_ms: i64) -> bool {
        let follows_response = self.last_response.is_some();
        self.note_wait(now);

        let elapsed_ms = self.sample.since.map_or(0, |since| now - since);
        match self.route {
            Route::Store if elapsed_ms >= SAMPLE_MS && follows_response => self.end_sample(now, elapsed_ms),
            Route::Test(store) if elapsed_ms >= SAMPLE_MS => self.end_test(now, store),
            Route::Direct if self.verdict.is_none_or(|verdict| verdict.expires <= now) => {
                self.take(now, Route::Store);
            }
            Route::Direct if elapsed_ms >= SAMPLE_MS => self.end_direct_sample(now, elapsed_ms),
            Route::Store | Route::Test(_) | Route::Direct => {}
        }

        // A sample of the store begins and ends right after a response, or its rate would be off by a whole window.
        let is_direct = !matches!(self.route, Route::Store);
        let sample = &mut self.sample;
        if sample.since.is_none() && !is_direct && (!follows_response || now < self.settled) {
            return false;
        }

        sample.age_ms = if sample.since.is_some() { sample.age_ms.min(age_ms) } else { age_ms };
        sample.since.get_or_insert(now);
        sample.bytes = sample.bytes.saturating_add(bytes);
        sample.has_slack |= !follows_response && bytes < sample.largest_request / 2;
        sample.largest_request = sample.largest_request.max(bytes);
        is_direct
    }

    /// Notes that the client has got a response.
    pub const fn handle_response(&mut self, now: i64) {
        self.last_response = Some(now);
    }

    /// Discards the running measurement, since a change of a leader or of the entry has disturbed it.
    pub fn interrupt(&mut self, now: i64) {
        let route = if matches!(self.route, Route::Direct) { Route::Direct } else { Route::Store };
        self.take(now, route);
        self.settled = now + SETTLING_MS;
    }

    /// Whether the producer has just been so fast that it should send to the leaders itself.
    pub const fn take_redirect(&mut self) -> bool {
        std::mem::replace(&mut self.is_redirect_due, false)
    }

    /// A producer that pauses, and continues right after a response, has waited for it.
    fn note_wait(&mut self, now: i64) {
        let pause_ms = now - std::mem::replace(&mut self.last_request, now);
        let Some(responded) = self.last_response.take() else { return };

        if self.sample.since.is_some() && pause_ms >= WAIT_MIN_MS && 3 * (now - responded) <= pause_ms {
            self.sample.waited_ms += pause_ms;
            self.sample.longest_wait_ms = self.sample.longest_wait_ms.max(pause_ms);
        }
    }

    fn take(&mut self, now: i64, route: Route) {
        if !matches!(self.route, Route::Store) {
            self.settled = now + SETTLING_MS;
        }
        self.route = route;
        self.sample = Sample::default();
    }

    fn end_sample(&mut self, now: i64, elapsed_ms: i64) {
        let Sample { bytes, waited_ms, longest_wait_ms, age_ms, has_slack, .. } = self.sample;
        let bytes_per_ms = bytes as f64 / elapsed_ms as f64;
        let measured = Measured { bytes_per_ms, longest_wait_ms, age_ms, has_slack };
        let is_full = waited_ms as f64 >= FULL_SHARE * elapsed_ms as f64;

        let is_in_doubt = self.verdict.as_mut().is_none_or(|verdict| {
            verdict.age_ms = verdict.age_ms.min(age_ms);
            verdict.expires <= now || !verdict.covers(measured)
        });
        self.take(now, if is_full && is_in_doubt { Route::Test(measured) } else { Route::Store });
    }

    fn end_direct_sample(&mut self, now: i64, elapsed_ms: i64) {
        let of_store = self.verdict.map_or(0.0, |verdict| verdict.bytes_per_ms);
        let bytes_per_ms_min = (REDIRECT_GAIN_MIN * of_store).max(REDIRECT_BYTES_PER_MS_MIN);

        self.is_redirect_due = self.sample.bytes as f64 >= bytes_per_ms_min * elapsed_ms as f64;
        self.take(now, Route::Direct);
    }

    fn end_test(&mut self, now: i64, store: Measured) {
        let is_suspect = !store.has_slack
            || self.verdict.is_some_and(|before| before.is_throttled || before.is_delayed(store));
        let gain = if is_suspect { GAIN_MIN } else { GAIN_WITH_SLACK_MIN };
        // The producer has first sent what it had gathered during its last wait, which is no gain.
        let expected_ms = gain * SAMPLE_MS as f64 + store.longest_wait_ms as f64;
        let is_throttled = self.sample.bytes as f64 > store.bytes_per_ms * expected_ms;

        let repeated = self.verdict.filter(|before| before.is_throttled == is_throttled);
        // A producer without slack may be at its limit already, and then nothing shows that it would send more.
        let hold_ms = repeated
            .filter(|_| is_throttled || store.has_slack)
            .map_or(HOLD_MIN_MS, |before| (before.hold_ms * HOLD_FACTOR).min(HOLD_MAX_MS));
        // Timestamps that the application sets may age without a backlog.
        let delay_max_ms = match repeated {
            Some(before) if before.is_delayed(store) => before.delay_max_ms.saturating_mul(HOLD_FACTOR),
            Some(before) => before.delay_max_ms,
            None => DELAY_MIN_MS,
        };
        // A load that swings is tested only at a new peak.
        let valid = repeated.filter(|before| now < before.expires);

        self.verdict = Some(Verdict {
            is_throttled,
            hold_ms,
            expires: now + hold_ms,
            has_slack: store.has_slack && valid.is_none_or(|before| before.has_slack),
            bytes_per_ms: store.bytes_per_ms.max(valid.map_or(0.0, |before| before.bytes_per_ms)),
            longest_wait_ms: store.longest_wait_ms.max(valid.map_or(0, |before| before.longest_wait_ms)),
            age_ms: store.age_ms,
            delay_max_ms,
        });
        self.take(now, if is_throttled { Route::Direct } else { Route::Store });
    }
}

impl Verdict {
    /// Whether the test has had such conditions.
    fn covers(&self, measured: Measured) -> bool {
        (measured.has_slack || !self.has_slack)
            && measured.bytes_per_ms <= GROWTH_MIN * self.bytes_per_ms
            && measured.longest_wait_ms as f64 <= GROWTH_MIN * self.longest_wait_ms as f64
            && !self.is_delayed(measured)
    }

    const fn is_delayed(&self, measured: Measured) -> bool {
        measured.age_ms.saturating_sub(self.age_ms) > self.delay_max_ms
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const BUFFER_MS: i64 = 250;
    const STORE_MS: i64 = 150;
    const DIRECT_MS: i64 = 4;

    /// A client library with its settings.
    #[derive(Clone, Copy)]
    struct Producer {
        window: usize,
        request_bytes_max: usize,
        linger_ms: i64,
        /// Whether its records have the time at which the application has written them.
        has_true_timestamps: bool,
    }

    const JAVA: Producer =
        Producer { window: 5, request_bytes_max: 48_000, linger_ms: 5, has_true_timestamps: true };
    const FRANZ_GO: Producer = Producer { request_bytes_max: 1_000_000, linger_ms: 10, ..JAVA };
    const LIBRDKAFKA: Producer = Producer { window: usize::MAX, ..FRANZ_GO };
    const SYNCHRONOUS: Producer = Producer { window: 1, request_bytes_max: 1000, linger_ms: 0, ..JAVA };

    #[derive(Debug)]
    struct Outcome {
        /// Of the offered bytes.
        sent_share: f64,
        /// Of the sent bytes.
        direct_share: f64,
        longest_delay_ms: i64,
        is_redirected: bool,
    }

    /// `offered` gives the bytes of each millisecond.
    fn run(producer: Producer, seconds: i64, offered: impl Fn(i64) -> usize) -> Outcome {
        let mut pace = Pace::default();
        let mut backlog = VecDeque::<(i64, usize)>::new();
        let mut in_flight = VecDeque::<i64>::new();
        let mut buffer_closes = 0;
        let mut is_redirected = false;
        let (mut all, mut sent, mut direct, mut longest_delay_ms) = (0, 0, 0, 0);

        for now in 1..=seconds * 1000 {
            all += offered(now);
            backlog.extend(Some((now, offered(now))).filter(|(_, bytes)| *bytes > 0));
            while in_flight.pop_front_if(|due| *due <= now).is_some() {
                pace.handle_response(now);
            }

            while in_flight.len() < producer.window
                && let Some(&(oldest, _)) = backlog.front().filter(|(at, _)| now - at >= producer.linger_ms)
            {
                let mut bytes = 0;
                while let Some((_, more)) = backlog.pop_front_if(|_| bytes < producer.request_bytes_max) {
                    bytes += more;
                }

                let age_ms = if producer.has_true_timestamps { now - oldest } else { now };
                if pace.handle_request(now, bytes, age_ms) {
                    in_flight.iter_mut().for_each(|due| *due = (*due).min(now + DIRECT_MS));
                    in_flight.push_back(now + DIRECT_MS);
                    direct += bytes;
                } else {
                    if buffer_closes <= now {
                        buffer_closes = now + BUFFER_MS;
                    }
                    in_flight.push_back(buffer_closes + STORE_MS);
                }
                is_redirected |= pace.take_redirect();
                sent += bytes;
                longest_delay_ms = longest_delay_ms.max(now - oldest);
            }
        }
        let sent_share = sent as f64 / all as f64;
        Outcome { sent_share, direct_share: direct as f64 / sent as f64, longest_delay_ms, is_redirected }
    }

    #[test]
    fn throttled_producer_gets_the_direct_route() {
        for bytes_per_ms in [900, 2500, 20_000] {
            let outcome = run(JAVA, 60, |_| bytes_per_ms);
            assert!(outcome.sent_share > 0.99 && outcome.longest_delay_ms < 2000, "{outcome:?}");
            assert_eq!(outcome.is_redirected, bytes_per_ms == 20_000);
        }
    }

    #[test]
    fn producer_with_large_requests_is_redirected_only_far_above_the_rate_of_the_store() {
        let is_redirected = |bytes_per_ms| run(FRANZ_GO, 60, |_| bytes_per_ms).is_redirected;
        assert_eq!([10_000, 80_000].map(is_redirected), [false, true]);
    }

    #[test]
    fn synchronous_producer_gets_the_direct_route() {
        let outcome = run(SYNCHRONOUS, 60, |now| if now % 20 == 0 { 1000 } else { 0 });
        assert!(outcome.sent_share > 0.99 && outcome.direct_share > 0.95, "{outcome:?}");
    }

    #[test]
    fn full_window_with_growing_batches_stays_with_the_store() {
        for (producer, bytes_per_ms) in [(FRANZ_GO, 100), (FRANZ_GO, 2000), (JAVA, 100)] {
            let outcome = run(producer, 600, |_| bytes_per_ms);
            assert!(outcome.sent_share > 0.99 && outcome.direct_share < 0.01, "{outcome:?}");
        }
    }

    #[test]
    fn producer_without_a_full_window_is_never_tested() {
        for period_ms in [1, 50, 700, 5000] {
            let outcome = run(LIBRDKAFKA, 60, |now| if now % period_ms == 0 { 1000 } else { 0 });
            assert!(outcome.direct_share <= 0.0, "{period_ms}: {outcome:?}");
        }
    }

    #[test]
    fn growing_load_is_noticed_before_the_verdict_expires() {
        // The second load begins just below the limit, so that only the age of its records shows the backlog.
        for before in [50, 450] {
            let outcome = run(JAVA, 100, |now| if now < 50_000 { before } else { 2500 });
            assert!(outcome.sent_share > 0.99 && outcome.longest_delay_ms < 4000, "{before}: {outcome:?}");
        }
    }

    #[test]
    fn synchronous_producer_near_its_limit_is_tested_regularly() {
        let unstamped = Producer { has_true_timestamps: false, ..SYNCHRONOUS };
        let outcome = run(unstamped, 500, |now| {
            let period_ms = if now < 300_000 { 450 } else { 20 };
            if now % period_ms == 0 { 1000 } else { 0 }
        });
        assert!(outcome.longest_delay_ms < HOLD_MIN_MS + 3000, "{outcome:?}");
    }

    #[test]
    fn verdict_from_a_quiet_entry_ends_when_the_waits_grow() {
        let mut pace = Pace::default();
        let mut now = 0;
        let mut exchange = |wait_ms| {
            let is_direct = pace.handle_request(now, 1000, 0);
            now += if is_direct { 15 } else { wait_ms };
            pace.handle_response(now);
            is_direct
        };

        (0..300).for_each(|_| _ = exchange(15));
        assert!(!exchange(15));
        assert!((0..8).any(|_| exchange(400)));
    }

    #[test]
    fn producer_returns_to_the_store_when_its_load_falls() {
        let outcome = run(JAVA, 600, |now| if now < 5000 { 2500 } else { 100 });
        assert!(outcome.direct_share < 0.25, "{outcome:?}");
    }

    #[test]
    fn interrupted_test_gives_no_verdict() {
        let mut pace = Pace::default();
        let began = (0..10).map(|cycle| cycle * 400).find(|now| {
            pace.handle_response(*now);
            pace.handle_request(*now, 1000, 0)
        });

        let now = began.unwrap();
        pace.handle_request(now + 900, 1_000_000, 0);
        pace.interrupt(now + 900);
        assert!(!pace.handle_request(now + 1100, 1000, 0));
    }

    #[test]
    fn constant_timestamps_cause_few_tests() {
        let outcome = run(Producer { has_true_timestamps: false, ..FRANZ_GO }, 600, |_| 100);
        assert!(outcome.direct_share < 0.02, "{outcome:?}");
    }
}
