//! The longest time in which a client made no progress in one of its lanes. It has no IO.

use std::fmt;
use std::time::Duration;

use crate::recorder::Timed;

/// A client that was silent for this long when a blow ended has not got over the blow.
const STUCK: Duration = Duration::from_secs(1);

/// The times of a round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    pub(crate) struck: Duration,
    pub(crate) healed: Duration,
    pub(crate) recovered: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Silence {
    pub(crate) length: Duration,
    /// It outlasted the blow, so a longer blow may have made it longer.
    pub(crate) is_lower_bound: bool,
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1}{}", self.length.as_secs_f64(), if self.is_lower_bound { "+" } else { "" })
    }
}

/// The longest silence of a client in any of its lanes, which count from 0.
pub(crate) fn longest(events: &[Timed], client: &str, lanes: i32, window: Window) -> Silence {
    let mut longest = Silence { length: Duration::ZERO, is_lower_bound: false };
    for lane in 0..lanes {
        let progress = events.iter().filter(|(_, event)| event.progress() == Some((client, lane)));
        let times = progress.map(|(at, _)| *at).filter(|at| (window.struck..window.recovered).contains(at));
        let mut last = window.struck;
        for time in times.chain([window.recovered]) {
            let is_lower_bound = last + STUCK <= window.healed && window.healed <= time;
            longest = longest.max(Silence { length: time - last, is_lower_bound });
            last = time;
        }
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The blow lasts from second 10 to 15, and the round until 20. Lane 1 has an answer in each second.
    fn silence(answers_of_lane_0: &[u64]) -> String {
        let answer =
            |lane, at| (Duration::from_secs(at), format!("acknowledged p {lane} 1 1").parse().unwrap());
        let mut events: Vec<Timed> = (0..30).map(|at| answer(1, at)).collect();
        events.extend(answers_of_lane_0.iter().map(|at| answer(0, *at)));
        let [struck, healed, recovered] = [10, 15, 20].map(Duration::from_secs);
        longest(&events, "p", 2, Window { struck, healed, recovered }).to_string()
    }

    #[test]
    fn one_silent_lane_counts_from_the_blow_on() {
        assert_eq!(silence(&[2, 13, 14, 16, 18, 29]), "3.0");
    }

    #[test]
    fn silence_that_outlasts_the_blow_is_a_lower_bound() {
        assert_eq!(silence(&[11, 17, 19]), "6.0+");
        assert_eq!(silence(&[]), "10.0+");
    }
}
