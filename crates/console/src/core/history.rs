//! The values of the last day for graphs, in bounded memory.
//!
//! Each series has two ring buffers: one for the last hour, with a value every ten seconds, and one for the day, with a value every two
//! minutes. Groups and topics have fewer values, because there may be many. A missing value is NaN.

use std::collections::{HashMap, VecDeque};

use ottla_client::TopicPartition;

use super::group_health::GroupSample;
use super::progress::ProgressTracker;
use super::traffic::TrafficMeter;

/// Milliseconds between the values of the last hour.
pub(crate) const STEP_MS: i64 = 10_000;

/// The maximum number of series of partitions, with those of the node. With 1,080 values of 8 bytes each they take 16 MiB.
const SERIES_MAX: usize = 2000;

/// The maximum number of series of groups, which have one for each topic. With 360 values of 8 bytes each they take 14 MiB.
const LAGS_MAX: usize = 5000;

/// The maximum number of series of topics, which have three each. They take 16 MiB.
const TOPIC_SERIES_MAX: usize = 6000;

const HOUR: Resolution = Resolution { step_ms: STEP_MS, places: 360 };
const DAY: Resolution = Resolution { step_ms: 120_000, places: 720 };
const HOUR_OF_MANY: Resolution = Resolution { step_ms: 30_000, places: 120 };
const DAY_OF_MANY: Resolution = Resolution { step_ms: 360_000, places: 240 };

/// The step and the length of a ring buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Resolution {
    step_ms: i64,
    places: usize,
}

/// The key of a series.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Number {
    /// A value of the node, by name.
    Node(&'static str),
    /// The end offset of a partition.
    End(TopicPartition),
    /// The lag of a group in a topic. A user may see the group, but only some of its topics.
    Lag(String, String),
    /// What was written to a topic, or to all: a counter.
    Written(Option<String>, Unit),
    /// The bytes of a topic.
    Size(String),
}

/// What a counter counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Unit {
    Messages,
    Bytes,
}

/// Series with a common limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    General,
    Groups,
    Topics,
}

impl Class {
    const fn limit(self) -> usize {
        match self {
            Self::General => SERIES_MAX,
            Self::Groups => LAGS_MAX,
            Self::Topics => TOPIC_SERIES_MAX,
        }
    }
}

impl Number {
    pub(crate) fn lag(group: &str, topic: &str) -> Self {
        Self::Lag(group.to_owned(), topic.to_owned())
    }

    /// The resolutions of its two ring buffers.
    const fn resolutions(&self) -> [Resolution; 2] {
        match self.class() {
            Class::General => [HOUR, DAY],
            Class::Groups | Class::Topics => [HOUR_OF_MANY, DAY_OF_MANY],
        }
    }

    const fn class(&self) -> Class {
        match self {
            Self::Node(_) | Self::End(_) | Self::Written(None, _) => Class::General,
            Self::Lag(..) => Class::Groups,
            Self::Written(Some(_), _) | Self::Size(_) => Class::Topics,
        }
    }
}

/// The period of a graph.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Period {
    Hour,
    Day,
}

/// Values at regular intervals. The last one is from `last_ms`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Points {
    pub(crate) last_ms: i64,
    pub(crate) step_ms: i64,
    pub(crate) values: Vec<f64>,
}

/// All series.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The progress of groups.
    pub(crate) progress: ProgressTracker,
    /// The groups as the last sample has found them.
    pub(crate) groups: GroupSample,
    /// What is written to topics.
    pub(crate) traffic: TrafficMeter,
    series: HashMap<Number, [Ring; 2]>,
    /// The number of series of each class.
    counts: [usize; 3],
}

#[derive(Debug, Clone, Default)]
struct Ring {
    /// The time of the last value, in steps since 1970.
    last: i64,
    values: VecDeque<f64>,
}

impl Ring {
    fn put(&mut self, resolution: Resolution, now_ms: i64, value: f64) {
        let step = now_ms / resolution.step_ms;
        if step < self.last {
            // The clock was set back, so the later values would hide the new ones.
            self.values.truncate(self.values.len().saturating_sub((self.last - step) as usize));
            self.last = step;
        }
        if self.values.is_empty() || step - self.last >= resolution.places as i64 {
            self.values.clear();
            self.last = step - 1;
        }
        while self.last < step {
            self.values.push_back(f64::NAN);
            self.last += 1;
        }
        if let Some(place) = self.values.back_mut() {
            *place = value;
        }
        while self.values.len() > resolution.places {
            self.values.pop_front();
        }
    }
}

impl History {
    /// Adds a value. A new series is ignored if there are too many.
    pub(crate) fn put(&mut self, number: Number, now_ms: i64, value: f64) {
        let resolutions = number.resolutions();
        let rings = self.rings(number).into_iter().flatten();
        rings.zip(resolutions).for_each(|(ring, resolution)| ring.put(resolution, now_ms, value));
    }

    fn rings(&mut self, number: Number) -> Option<&mut [Ring; 2]> {
        if !self.has_place(&number) {
            return None;
        }
        self.counts[number.class() as usize] += usize::from(!self.series.contains_key(&number));
        Some(self.series.entry(number).or_default())
    }

    /// Whether the series exists, or there is room for it.
    pub(crate) fn has_place(&self, number: &Number) -> bool {
        let class = number.class();
        matches!(number, Number::Node(_) | Number::Written(None, _))
            || self.counts[class as usize] < class.limit()
            || self.series.contains_key(number)
    }

    /// Removes series without a value in the last day.
    pub(crate) fn forget_old(&mut self, now_ms: i64) {
        self.series.retain(|number, [_, day]| {
            let [_, resolution] = number.resolutions();
            day.last > now_ms / resolution.step_ms - resolution.places as i64
        });
        self.counts = [0; 3];
        self.series.keys().for_each(|number| self.counts[number.class() as usize] += 1);
    }

    /// The values of a series in a period.
    pub(crate) fn points(&self, number: &Number, period: Period) -> Option<Points> {
        self.points_since(number, period, 0)
    }

    /// The same, from the value that covers `since_ms` on.
    pub(crate) fn points_since(&self, number: &Number, period: Period, since_ms: i64) -> Option<Points> {
        let index = usize::from(period == Period::Day);
        let (ring, resolution) = (&self.series.get(number)?[index], number.resolutions()[index]);
        let count = usize::try_from(ring.last - since_ms / resolution.step_ms + 1).unwrap_or(0);
        let values = ring.values.range(ring.values.len().saturating_sub(count)..).copied().collect();
        Some(Points { last_ms: ring.last * resolution.step_ms, step_ms: resolution.step_ms, values })
    }

    /// The keys of all series.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = &Number> {
        self.series.keys()
    }

    /// Adds values that another node has sampled, except those before the last known one.
    pub(crate) fn merge(&mut self, number: Number, periods: [Points; 2]) {
        let resolutions = number.resolutions();
        let Some(rings) = self.rings(number) else { return };
        for ((ring, resolution), points) in rings.iter_mut().zip(resolutions).zip(periods) {
            for (age, value) in points.values.iter().rev().enumerate().rev() {
                let time_ms = points.last_ms - age as i64 * points.step_ms;
                if time_ms / resolution.step_ms >= ring.last {
                    ring.put(resolution, time_ms, *value);
                }
            }
        }
    }

    /// The time lag of a group at this offset: the milliseconds since the end of the partition passed the offset. None if that was before the
    /// first known value.
    pub(crate) fn waiting_for(&self, partition: &TopicPartition, offset: i64, now_ms: i64) -> Option<i64> {
        let end = Number::End(partition.clone());
        [Period::Hour, Period::Day].into_iter().find_map(|period| {
            let points = self.points(&end, period)?;
            let place = points.values.iter().rev().position(|end| *end <= offset as f64)?;
            Some((now_ms - points.last_ms + place as i64 * points.step_ms).max(0))
        })
    }
}

impl Points {
    /// The sum of series with the same step. A series adds nothing before its first value and after its last one.
    pub(crate) fn sum(series: impl Iterator<Item = Self>) -> Option<Self> {
        let series: Vec<Self> = series.collect();
        let &Self { last_ms, step_ms, .. } = series.iter().max_by_key(|points| points.last_ms)?;
        let mut values = vec![0.0; series.iter().map(|points| points.values.len()).max()?];
        for points in &series {
            let age = ((last_ms - points.last_ms) / step_ms) as usize;
            values
                .iter_mut()
                .rev()
                .skip(age)
                .zip(points.values.iter().rev())
                .for_each(|(sum, value)| *sum += value);
        }
        Some(Self { last_ms, step_ms, values })
    }

    /// The growth of a counter per second; NaN after a reset of the counter.
    pub(crate) fn rates(&self) -> Self {
        let seconds = self.step_ms as f64 / 1000.0;
        let rate = |pair: &[f64]| {
            let grown = pair[1] - pair[0];
            if grown >= 0.0 { grown / seconds } else { f64::NAN }
        };
        Self { values: self.values.windows(2).map(rate).collect(), ..*self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_795_603_200_000;

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new("orders", index)
    }

    fn bits(points: &Points) -> Vec<Option<i64>> {
        points.values.iter().map(|value| (!value.is_nan()).then_some(*value as i64)).collect()
    }

    #[test]
    fn clock_that_goes_back_continues_the_series() {
        let [resolution, _] = Number::Node("n").resolutions();
        let mut ring = Ring::default();
        for (step, value) in [(0, 1.0), (50, 2.0), (1, 3.0), (2, 4.0)] {
            ring.put(resolution, START + step * resolution.step_ms, value);
        }
        assert_eq!(Vec::from_iter(ring.values.iter().map(|value| *value as i64)), [1, 3, 4]);
    }

    #[test]
    fn values_of_an_hour_and_of_a_day() {
        let mut history = History::default();
        for step in 0..10_000 {
            history.put(Number::Node("n"), START + step * STEP_MS, step as f64);
        }
        let hour = history.points(&Number::Node("n"), Period::Hour).unwrap();
        assert_eq!((hour.values.len(), hour.values[0], hour.last_ms), (360, 9640.0, START + 9999 * STEP_MS));
        let day = history.points(&Number::Node("n"), Period::Day).unwrap();
        assert_eq!((day.values.len(), day.values[719]), (720, 9999.0));
    }

    #[test]
    fn missing_values_are_nan() {
        let mut history = History::default();
        for (step, value) in [(0, 0.0), (1, 50.0), (4, 80.0), (5, 10.0), (5, 20.0)] {
            history.put(Number::Node("n"), START + step * STEP_MS, value);
        }
        let points = history.points(&Number::Node("n"), Period::Hour).unwrap();
        assert_eq!(bits(&points), [Some(0), Some(50), None, None, Some(80), Some(20)]);
        assert_eq!(bits(&points.rates()), [Some(5), None, None, None, None]);
        history.put(Number::Node("n"), START + 400 * STEP_MS, 1.0);
        assert_eq!(bits(&history.points(&Number::Node("n"), Period::Hour).unwrap()), [Some(1)]);
    }

    #[test]
    fn sum_aligns_series_by_time() {
        let points = |last_ms, values: &[f64]| Points { last_ms, step_ms: 10, values: values.to_vec() };
        let series = [points(30, &[1.0, 2.0, 3.0]), points(20, &[10.0]), points(30, &[100.0])];
        assert_eq!(Points::sum(series.into_iter()), Some(points(30, &[1.0, 12.0, 103.0])));
    }

    #[test]
    fn lags_have_a_value_every_half_minute() {
        let mut history = History::default();
        for step in 0..7 {
            history.put(Number::lag("g", "t"), START + step * STEP_MS, step as f64);
        }
        let points = history.points(&Number::lag("g", "t"), Period::Hour).unwrap();
        assert_eq!((bits(&points), points.step_ms), (vec![Some(2), Some(5), Some(6)], 30_000));
        (0..10_000).for_each(|index| history.put(Number::End(partition(index)), START, 1.0));
        (0..2 * LAGS_MAX).for_each(|index| history.put(Number::lag(&index.to_string(), "t"), START, 1.0));
        assert_eq!(history.series.len(), SERIES_MAX + LAGS_MAX);
    }

    #[test]
    fn time_lag_begins_when_the_end_passes_the_offset() {
        let mut history = History::default();
        for (step, end) in [(0, 10.0), (1, 20.0), (2, 30.0), (3, 30.0)] {
            history.put(Number::End(partition(0)), START + step * STEP_MS, end);
        }
        let waiting = |offset| history.waiting_for(&partition(0), offset, START + 3 * STEP_MS + 500);
        assert_eq!([waiting(30), waiting(20), waiting(9)], [Some(500), Some(20_500), None]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut history = History::default();
        (0..10_000).for_each(|index| history.put(Number::End(partition(index)), START, 1.0));
        assert_eq!(history.series.len(), SERIES_MAX);
        history.forget_old(START + 720 * DAY.step_ms);
        assert!(history.series.is_empty());
    }
}
