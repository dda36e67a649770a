//! The rates of links that no broker reports, from the growth of committed offsets.

use std::collections::{BTreeMap, VecDeque};

use super::{Ends, Flow};

/// Offsets grow in steps, for a sink once a minute, so a rate is the average of up to this time.
const WINDOW_MS: i64 = 70_000;
/// The shortest time between two samples, however many pages ask.
const STEP_MS: i64 = 4000;
/// A lag of so many seconds is usual between two commits.
const KEEPING_UP_SECONDS: f64 = 10.0;

/// The recent positions of each link with their times, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct RateMeter(BTreeMap<Ends, VecDeque<(i64, i64)>>);

impl RateMeter {
    /// Fills in the missing rates, and forgets the links that the flow no longer has.
    pub(crate) fn measure(&mut self, flow: &mut Flow, now_ms: i64) {
        self.0.retain(|ends, _| flow.links.contains_key(ends));
        for (ends, link) in &mut flow.links {
            let Some(position) = link.position else { continue };
            let samples = self.0.entry(ends.clone()).or_default();
            // The offsets were reset, or the clock was.
            if samples.back().is_some_and(|&(at_ms, last)| position < last || now_ms < at_ms) {
                samples.clear();
            }
            samples.retain(|(at_ms, _)| now_ms - at_ms <= WINDOW_MS);
            let first = samples.front().filter(|(at_ms, _)| now_ms - at_ms >= STEP_MS);
            let measured =
                first.map(|(at_ms, first)| (position - first) as f64 * 1000.0 / (now_ms - at_ms) as f64);
            if samples.back().is_none_or(|(at_ms, _)| now_ms - at_ms >= STEP_MS) {
                samples.push_back((now_ms, position));
            }
            // A reader that keeps up is as fast as its topic, whose rate has no steps.
            let seconds = if measured == Some(0.0) { 0.0 } else { KEEPING_UP_SECONDS };
            let of_topic = flow.vertices[&ends.0]
                .rate
                .filter(|rate| link.lag.is_some_and(|lag| lag as f64 <= rate * seconds));
            link.rate = link.rate.or(of_topic).or(measured);
        }
    }
}
