//! Pauses of a model that last until a person acts: the account has no money, the key or the name of the model is wrong. No row is at
//! fault, so the rows wait.

use std::time::{Duration, Instant};

use ottla_io::Backoff;

/// The length of the first pause. The model then gets one request, and the next pause is twice as long.
const LENGTH: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(1800));

/// How long all others wait for the response to the first request after a pause.
const PROBE: Duration = Duration::from_secs(30);

/// The pauses of a model.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    current: Option<(Instant, String)>,
    /// The pauses in a row after the first one.
    repeats: u32,
}

impl Pauses {
    /// The end of the pause, and its reason; `None` if the model may be asked.
    pub(crate) fn current(&self, now: Instant) -> Option<(Instant, &str)> {
        let current = self.current.as_ref().filter(|(until, _)| now < *until);
        current.map(|(until, why)| (*until, why.as_str()))
    }

    /// A request is sent. After a pause, the others wait until it is known whether the cause is gone.
    pub(crate) fn request(&mut self, now: Instant) {
        if let Some((until, _)) = &mut self.current {
            *until = now + PROBE;
        }
    }

    /// The model has answered, or a person says that the cause is gone.
    pub(crate) fn end(&mut self) {
        *self = Self::default();
    }

    /// Begins a pause, unless there is one.
    pub(crate) fn begin(&mut self, now: Instant, why: String) {
        if let Some((until, _)) = &self.current {
            // Requests that were under way together fail together, which counts as one failure.
            if *until > now + PROBE {
                return;
            }
            self.repeats += 1;
        }
        self.current = Some((now + LENGTH.after(self.repeats + 1), why));
    }

    /// Begins a pause whose end is known.
    pub(crate) fn begin_until(&mut self, until: Instant, why: String) {
        self.current = Some((until, why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn one_request_tries_whether_the_cause_is_gone() {
        let now = Instant::now();
        let mut pauses = Pauses::default();
        pauses.request(now);
        assert_eq!(pauses.current(now), None);
        pauses.begin(now, "status 401".to_owned());
        pauses.begin(now, "another request of the same time".to_owned());
        assert_eq!(pauses.current(now + seconds(59)), Some((now + seconds(60), "status 401")));
        let later = now + seconds(60);
        assert_eq!(pauses.current(later), None);
        pauses.request(later);
        assert!(pauses.current(later).is_some(), "the others wait for the first request");
        pauses.begin(later, "status 401".to_owned());
        assert_eq!(pauses.current(later), Some((later + seconds(120), "status 401")));
        pauses.end();
        assert_eq!(pauses.current(later), None);
        pauses.begin(later, String::new());
        assert_eq!(pauses.current(later), Some((later + seconds(60), "")));
    }

    #[test]
    fn pauses_last_half_an_hour_at_most() {
        let mut now = Instant::now();
        let mut pauses = Pauses::default();
        for _ in 0..20 {
            pauses.begin(now, String::new());
            let (until, _) = pauses.current(now).unwrap();
            assert!(until - now <= seconds(1800));
            now = until;
        }
    }
}
