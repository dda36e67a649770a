//! How fast a model may be asked. All queries that use the model share its pace, so that a busy server gets no more requests from any of
//! them.

use std::time::{Duration, Instant};

use ottla_io::Backoff;

/// The pause after the first busy response that does not say how long to wait. It doubles with each further one.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// A model keeps at least this part of its rate, however often its server asks for fewer requests.
const SLOWEST: f64 = 1.0 / 64.0;

/// The pace of a model.
#[derive(Debug)]
pub(crate) struct Pace {
    /// The most requests a second, and how many of them the server takes at the moment.
    rate_max: f64,
    rate: f64,
    /// The rate allows no request before this time.
    next: Instant,
    /// The server asks for no request before this time, and why.
    busy_until: Option<(Instant, String)>,
    /// The time of the last busy response that has changed the backoff; `None` after an answer.
    busy_since: Option<Instant>,
    failures: u32,
}

impl Pace {
    /// The pace of this many requests a second.
    pub(crate) fn new(rate: u32, now: Instant) -> Self {
        let rate = f64::from(rate.max(1));
        Self { rate_max: rate, rate, next: now, busy_until: None, busy_since: None, failures: 0 }
    }

    /// Takes a turn for a request, or returns the time at which to ask for one again.
    pub(crate) fn turn(&mut self, now: Instant) -> Result<(), Instant> {
        let busy_until = self.busy_until.as_ref().map(|(until, _)| *until);
        let earliest = busy_until.map_or(self.next, |until| until.max(self.next));
        if now < earliest {
            return Err(earliest);
        }
        self.busy_until = None;
        self.next = now + Duration::from_secs_f64(1.0 / self.rate);
        Ok(())
    }

    /// The model has answered, if only to refuse a text.
    pub(crate) fn answered(&mut self) {
        self.rate = (self.rate + self.rate_max / 100.0).min(self.rate_max);
        self.failures = 0;
        self.busy_since = None;
    }

    /// The server is busy, or cannot be reached. `started` is the time of the request. `wait` is how long the server asks to wait;
    /// `jitter`, from 0 to 1, spreads the requests of several processes.
    pub(crate) fn busy(
        &mut self,
        now: Instant,
        started: Instant,
        wait: Option<Duration>,
        jitter: f64,
        why: String,
    ) {
        let wait = wait.filter(|wait| !wait.is_zero()).unwrap_or_else(|| self.backoff(now, started));
        let until = now + wait.mul_f64(1.0 + jitter.clamp(0.0, 1.0) / 4.0);
        if self.busy_until.as_ref().is_none_or(|(known, _)| *known < until) {
            self.busy_until = Some((until, why));
        }
    }

    /// Requests that were under way together fail together, which counts as one failure.
    fn backoff(&mut self, now: Instant, started: Instant) -> Duration {
        if self.busy_since.is_none_or(|since| started >= since) {
            self.failures += 1;
            self.busy_since = Some(now);
        }
        BACKOFF.after(self.failures)
    }

    /// The server asks for fewer requests.
    pub(crate) fn slow_down(&mut self, now: Instant, started: Instant, why: String) {
        if self.busy_since.is_none_or(|since| started >= since) {
            self.rate = (self.rate / 2.0).max(self.rate_max * SLOWEST);
        }
        self.busy(now, started, None, 0.0, why);
    }

    /// Why the model gets no requests at the moment.
    pub(crate) fn obstacle(&self, now: Instant) -> Option<&str> {
        self.busy_until.as_ref().filter(|(until, _)| now < *until).map(|(_, why)| why.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn requests_keep_the_rate() {
        let now = Instant::now();
        let mut pace = Pace::new(4, now);
        assert_eq!(pace.turn(now), Ok(()));
        assert_eq!(pace.turn(now), Err(now + ms(250)));
        assert_eq!(pace.turn(now + ms(250)), Ok(()));
        assert_eq!(pace.turn(now + ms(2000)), Ok(()));
    }

    #[test]
    fn all_requests_wait_as_long_as_the_server_asks() {
        let now = Instant::now();
        let mut pace = Pace::new(1000, now);
        pace.busy(now, now, Some(ms(20_000)), 0.0, "busy".to_owned());
        pace.busy(now, now, Some(ms(5000)), 0.0, "less".to_owned());
        assert_eq!(pace.obstacle(now), Some("busy"));
        assert_eq!(pace.turn(now + ms(19_999)), Err(now + ms(20_000)));
        assert_eq!(pace.obstacle(now + ms(20_000)), None);
        assert_eq!(pace.turn(now + ms(20_000)), Ok(()));
    }

    #[test]
    fn waits_double_until_an_answer() {
        let mut now = Instant::now();
        let mut pace = Pace::new(1000, now);
        let mut waits = Vec::new();
        for round in 0..10 {
            if round == 8 {
                pace.answered();
            }
            // Three requests that fail together. A server may also ask to wait for no time.
            for wait in [None, Some(Duration::ZERO), None] {
                pace.busy(now + ms(10), now, wait, 0.0, String::new());
            }
            let until = pace.turn(now + ms(10)).unwrap_err();
            waits.push((until - now - ms(10)).as_secs());
            now = until;
        }
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60, 1, 2]);
    }

    #[test]
    fn jitter_adds_up_to_a_quarter() {
        let now = Instant::now();
        let mut pace = Pace::new(1000, now);
        pace.busy(now, now, Some(ms(1000)), 1.0, String::new());
        assert_eq!(pace.turn(now), Err(now + ms(1250)));
    }

    #[test]
    fn rate_halves_and_recovers() {
        let now = Instant::now();
        let mut pace = Pace::new(100, now);
        pace.slow_down(now, now, String::new());
        assert!((pace.rate - 50.0).abs() < 0.001);
        for _ in 0..10 {
            pace.answered();
        }
        assert!((pace.rate - 60.0).abs() < 0.001);
        for second in 1..100 {
            let now = now + ms(1000 * second);
            pace.slow_down(now, now, String::new());
        }
        assert!(pace.rate > 1.0);
    }
}
