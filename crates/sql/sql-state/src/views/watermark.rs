//! Decides which records of a source are late, and up to which event time its rows are complete. All times are in microseconds.
//!
//! Lateness depends only on the log, so that a replay equals the live run. The *arrival* of a record is the highest Kafka timestamp of its
//! partition so far. A record is compared with the earlier records of its partition, and with those of all partitions that arrived half
//! the idle timeout before it. The clock only tells that the next record of an idle partition will arrive after that.
//!
//! A watermark only frees state and releases buffered rows, so no operator waits for it. The runner passes it to one operator after
//! another, while no change is being processed.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Stands for a time that is not known yet.
pub const NO_TIME: i64 = i64::MIN;

/// A partition that keeps getting records with old timestamps is passed after this many idle timeouts.
const LAGGING_TIMEOUTS: i64 = 6;

/// A longer history is thinned out. Only a lagging partition lets it grow.
const HISTORY_MAX: usize = 4096;

/// The options of a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WatermarkRule {
    pub delay: i64,
    pub idle_timeout: i64,
    /// How far an event time may be ahead of its record's timestamp.
    pub skew_max: i64,
    /// How far it may be behind its arrival.
    pub lag_max: Option<i64>,
    /// Whether the records are versions of rows. One without a time, such as a deletion, then has its timestamp, and advances nothing.
    pub has_versions: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Event {
    /// That of the Kafka record.
    pub timestamp: i64,
    pub time: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timeliness {
    OnTime,
    /// It counts, but does not advance the watermark, since its clock seems to be wrong.
    Ahead,
    Late,
    /// It is late only because it was appended long after its timestamp. A replay would count it.
    Overtaken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Peak {
    /// The highest event time.
    time: i64,
    /// When its record was appended, as far as the view can tell.
    appended: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Watermark {
    rule: WatermarkRule,
    /// Each with the arrival of its last record.
    partitions: BTreeMap<i32, (i64, Peak)>,
    /// By the tick of arrival, with rising times.
    history: BTreeMap<i64, Peak>,
    /// No later record counts if its time is before this.
    pub(super) time: i64,
    /// When the view last had all records.
    caught_up: i64,
}

const NO_RECORD: (i64, Peak) = (NO_TIME, Peak { time: NO_TIME, appended: NO_TIME });

impl WatermarkRule {
    /// A clock that is further ahead than this is wrong.
    pub const CLOCK_ERROR: i64 = 60_000_000;

    /// A record is compared with those that arrived at least this many [ticks](Self::tick) before it.
    pub const TICKS_APART: i64 = 6;

    pub const fn tick(self) -> i64 {
        self.idle_timeout / 10
    }

    /// [`NO_TIME`] for the timestamp of a producer whose clock is ahead.
    pub const fn credible(timestamp: i64, now: i64) -> i64 {
        if timestamp > now + Self::CLOCK_ERROR { NO_TIME } else { timestamp }
    }

    /// The time to which an event advances its partition.
    fn progress_of(self, event: Event, now: i64) -> Option<i64> {
        let limit = Self::credible(event.timestamp, now).saturating_add(self.skew_max);
        event.time.filter(|time| *time <= limit.saturating_add(Self::CLOCK_ERROR)).map(|time| time.min(limit))
    }

    fn threshold(self, highest: i64, arrival: i64) -> i64 {
        highest
            .saturating_sub(self.delay)
            .max(self.lag_max.map_or(NO_TIME, |lag| arrival.saturating_sub(lag)))
    }
}

impl Watermark {
    pub(super) const fn new(rule: WatermarkRule) -> Self {
        Self {
            rule,
            partitions: BTreeMap::new(),
            history: BTreeMap::new(),
            time: NO_TIME,
            caught_up: NO_TIME,
        }
    }

    /// The peaks with which a record of this arrival is compared, highest first.
    fn peaks_before(&self, arrival: i64) -> impl Iterator<Item = &Peak> {
        let tick = arrival.div_euclid(self.rule.tick()) - WatermarkRule::TICKS_APART;
        self.history.range(..=tick).rev().map(|(_, peak)| peak)
    }

    fn highest_before(&self, arrival: i64) -> i64 {
        self.peaks_before(arrival).next().map_or(NO_TIME, |peak| peak.time)
    }

    /// Returns for each event its arrival, and the highest earlier time of its partition.
    fn add(&mut self, partition: i32, events: &[Event], now: i64) -> Vec<(i64, i64)> {
        let (arrival, peak) = self.partitions.entry(partition).or_insert(NO_RECORD);
        let mut places = Vec::with_capacity(events.len());
        for event in events {
            *arrival = WatermarkRule::credible(event.timestamp, now).max(*arrival);
            let is_backdated = arrival.saturating_add(self.rule.idle_timeout / 2) < self.caught_up;
            peak.appended = if is_backdated { now } else { *arrival };
            places.push((*arrival, peak.time));

            if let Some(time) = self.rule.progress_of(*event, now).filter(|time| *time > peak.time) {
                peak.time = time;
                let known = self.history.entry(arrival.div_euclid(self.rule.tick())).or_insert(*peak);
                *known = std::cmp::max_by_key(*known, *peak, |peak| peak.time);
            }
        }
        places
    }

    /// Takes the next events of some partitions. No unread record may have arrived before them.
    pub(super) fn classify(&mut self, inputs: &[(i32, Vec<Event>)], now: i64) -> Vec<Vec<Timeliness>> {
        let places =
            Vec::from_iter(inputs.iter().map(|(partition, events)| self.add(*partition, events, now)));
        let mut highest = NO_TIME;
        self.history.retain(|_, peak| {
            let is_higher = peak.time > highest;
            highest = highest.max(peak.time);
            is_higher
        });

        let of_event = |(event, (arrival, own)): (&Event, (i64, i64))| match event.time {
            None if !self.rule.has_versions => Timeliness::Late,
            None if event.timestamp < self.time => Timeliness::Overtaken,
            None => Timeliness::OnTime,
            Some(time) if time < self.rule.threshold(own.max(self.highest_before(arrival)), arrival) => {
                Timeliness::Late
            }
            Some(time) if time < self.time => Timeliness::Overtaken,
            Some(_) if self.rule.progress_of(*event, now).is_none() => Timeliness::Ahead,
            Some(_) => Timeliness::OnTime,
        };
        inputs
            .iter()
            .zip(places)
            .map(|((_, events), places)| events.iter().zip(places).map(of_event).collect())
            .collect()
    }

    /// `next` has for each partition the timestamp of its first unread record, if it had one at the time `now`.
    pub(super) fn advance(&mut self, next: &[Option<i64>], now: i64) {
        let lowest = (0..).zip(next).map(|(partition, next)| self.threshold_of(partition, *next, now)).min();
        self.time = self.time.max(lowest.unwrap_or(NO_TIME));
        if next.iter().all(Option::is_none) {
            self.caught_up = now;
        }

        while self.history.values().nth(1).is_some_and(|peak| self.has_reached(peak)) {
            self.history.pop_first();
        }
        while self.history.len() > HISTORY_MAX {
            let mut remaining = self.history.len();
            self.history.retain(|_, _| {
                remaining -= 1;
                remaining.is_multiple_of(2)
            });
        }
    }

    /// The time before which the next record of a partition will be late.
    fn threshold_of(&self, partition: i32, next: Option<i64>, now: i64) -> i64 {
        let (arrival, own) = self.partitions.get(&partition).copied().unwrap_or(NO_RECORD);
        if let Some(timestamp) = next {
            let arrival = arrival.max(WatermarkRule::credible(timestamp, now));
            return self.rule.threshold(own.time.max(self.highest_before(arrival)), arrival);
        }

        let timeout = self.rule.idle_timeout;
        let wait = if own.appended > now - timeout { LAGGING_TIMEOUTS * timeout } else { timeout };
        let expected = now - timeout / 2;
        let waited = self
            .peaks_before(expected)
            .find(|peak| peak.appended <= now - wait)
            .map_or(NO_TIME, |peak| peak.time);
        self.rule.threshold(own.time.max(self.highest_before(arrival)).max(waited), expected)
    }

    const fn has_reached(&self, peak: &Peak) -> bool {
        peak.time.saturating_sub(self.rule.delay) <= self.time
    }

    /// Whether it will advance without further records.
    pub(super) fn is_waiting(&self) -> bool {
        self.rule.lag_max.is_some()
            || self.history.values().next_back().is_some_and(|peak| !self.has_reached(peak))
    }

    pub(super) fn to_json(&self) -> Value {
        let partitions = self
            .partitions
            .iter()
            .map(|(number, (arrival, peak))| (number, arrival, peak.time, peak.appended));
        let history = self.history.iter().map(|(tick, peak)| (tick, peak.time, peak.appended));
        json!([self.time, self.caught_up, Vec::from_iter(partitions), Vec::from_iter(history)])
    }

    pub(super) fn from_json(rule: WatermarkRule, json: Value) -> Option<Self> {
        let (time, caught_up, partitions, history): (_, _, Vec<_>, Vec<_>) =
            serde_json::from_value(json).ok()?;
        let partitions = partitions
            .into_iter()
            .map(|(number, arrival, time, appended)| (number, (arrival, Peak { time, appended })));
        let history = history.into_iter().map(|(tick, time, appended)| (tick, Peak { time, appended }));
        Some(Self { rule, partitions: partitions.collect(), history: history.collect(), time, caught_up })
    }
}

#[cfg(test)]
mod tests {
    use super::Timeliness::{Ahead, Late, OnTime, Overtaken};
    use super::*;

    const SECOND: i64 = 1_000_000;
    const RULE: WatermarkRule = WatermarkRule {
        delay: 2 * SECOND,
        idle_timeout: 10 * SECOND,
        skew_max: 0,
        lag_max: None,
        has_versions: false,
    };

    fn event(timestamp: i64, time: i64) -> Event {
        Event { timestamp: timestamp * SECOND, time: Some(time * SECOND) }
    }

    /// Reads one record of a topic with three partitions, after a restart.
    fn read(watermark: &mut Watermark, partition: i32, event: Event, now: i64) -> Timeliness {
        *watermark = Watermark::from_json(watermark.rule, watermark.to_json()).unwrap();
        watermark.advance(&[None; 3], now * SECOND);
        watermark.classify(&[(partition, vec![event])], now * SECOND)[0][0]
    }

    #[test]
    fn idle_partition_delays_by_the_timeout() {
        let mut watermark = Watermark::new(RULE);
        read(&mut watermark, 0, event(1000, 500), 1000);

        watermark.advance(&[None; 3], 1009 * SECOND);
        assert_eq!((watermark.time, watermark.is_waiting()), (NO_TIME, true));
        watermark.advance(&[None; 3], 1011 * SECOND);
        assert_eq!((watermark.time, watermark.is_waiting()), (498 * SECOND, false));

        assert_eq!(read(&mut watermark, 1, event(1012, 497), 1012), Late);
        assert_eq!(read(&mut watermark, 2, event(1001, 497), 1012), Overtaken);
    }

    #[test]
    fn wrong_clock_makes_no_record_late() {
        let mut watermark = Watermark::new(RULE);
        let events = [event(1000, 8200), event(2800, 2800), event(1000, 1030), event(1000, 999)];
        assert_eq!(events.map(|event| read(&mut watermark, 0, event, 1000)), [Ahead, Ahead, OnTime, OnTime]);
    }

    #[test]
    fn backfill_waits_for_its_other_partitions() {
        let mut watermark = Watermark::new(RULE);
        read(&mut watermark, 0, event(900, 900), 5000);
        assert_eq!(read(&mut watermark, 1, event(100, 100), 5003), OnTime);
    }

    #[test]
    fn silent_source_follows_the_clock_with_a_maximum_lag() {
        let mut watermark = Watermark::new(WatermarkRule { lag_max: Some(60 * SECOND), ..RULE });
        assert_eq!(read(&mut watermark, 0, event(1000, 939), 1000), Late);
        assert_eq!(watermark.time, 935 * SECOND);
    }

    #[test]
    fn replay_equals_the_live_run() {
        let mut random = 7_u64;
        let mut below = |end: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((random >> 33) % end) as i64
        };

        let mut live = Watermark::new(RULE);
        let mut log = [0, 1, 2].map(|partition| (partition, Vec::new()));
        let mut found = vec![Vec::new(); 3];
        let mut now = 1000;
        for _ in 0..2000 {
            now += below(4) * below(4);
            let partition = below(3) * below(2);
            let event = event(now - below(5), now - below(6) * below(6));
            log[partition as usize].1.push(event);
            found[partition as usize].push(read(&mut live, partition as i32, event, now));
        }

        assert!(found[2].contains(&Late) && live.history.len() < 20);
        assert_eq!(Watermark::new(RULE).classify(&log, now * SECOND), found);
    }

    #[test]
    fn deletion_makes_no_version_late() {
        let mut watermark = Watermark::new(WatermarkRule { has_versions: true, ..RULE });
        let events = [Event { time: None, ..event(1000, 0) }, event(1000, 5)];
        assert_eq!(events.map(|event| read(&mut watermark, 0, event, 1000)), [OnTime, OnTime]);
    }

    #[test]
    fn open_transaction_is_no_idle_partition() {
        let mut watermark = Watermark::new(RULE);
        read(&mut watermark, 0, event(1000, 500), 1000);
        watermark.advance(&[None, Some(NO_TIME)], 2000 * SECOND);
        assert_eq!(watermark.time, NO_TIME);
    }
}
