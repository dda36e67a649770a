//! The messages by which a console copies the samples of the node that takes them for the cluster.

use ottla_client::TopicPartition;
use ottla_wire::{KafkaString, Message, Struct};

use super::group_health::GroupSample;
use super::history::{History, Number, Period, Points, Unit};
use super::progress::{CopiedPosition, ProgressTracker};
use super::traffic::{Amount, TrafficMeter};

/// Asks for samples. Without any part, it only tells whether the node has a console.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub(crate) struct CopyRequest {
    /// Whether to send the values for graphs.
    pub(crate) wants_series: bool,
    /// The time of the first value to send.
    pub(crate) since_ms: i64,
    /// Whether to send the current rates and the state of groups, which only a page needs.
    pub(crate) wants_current: bool,
}

/// The requested parts of a history.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub(crate) struct HistoryCopy {
    /// The time of the copy on the clock of its source.
    pub(crate) time_ms: i64,
    /// The series that describe the cluster. Those of a node stay there.
    pub(crate) series: Vec<CopiedSeries>,
    /// The rates of all topics.
    pub(crate) rates: Vec<CopiedRate>,
    /// The progress of groups.
    pub(crate) positions: Vec<CopiedPosition>,
    /// Their problems.
    pub(crate) groups: GroupSample,
}

/// A series with its key.
#[derive(Debug, Clone, PartialEq, Struct)]
pub(crate) struct CopiedSeries {
    /// What it measures. A reader skips kinds that it does not know.
    pub(crate) kind: KafkaString,
    /// The topic; empty for all.
    pub(crate) topic: KafkaString,
    /// The group or the partition, if the kind has one.
    pub(crate) part: KafkaString,
    /// The values of the last hour.
    pub(crate) hour: CopiedPoints,
    /// The values of the last day.
    pub(crate) day: CopiedPoints,
}

/// Values at regular intervals.
#[derive(Debug, Clone, PartialEq, Struct)]
pub(crate) struct CopiedPoints {
    /// The time of the last one.
    pub(crate) last_ms: i64,
    /// The interval.
    pub(crate) step_ms: i64,
    /// The bits of each value.
    pub(crate) values: Vec<i64>,
}

/// What is written to a topic in a second; NaN if that is not known yet.
#[derive(Debug, Clone, PartialEq, Struct)]
pub(crate) struct CopiedRate {
    /// The topic.
    pub(crate) topic: KafkaString,
    /// Its messages.
    pub(crate) messages: f64,
    /// Its bytes.
    pub(crate) bytes: f64,
}

impl HistoryCopy {
    pub(crate) fn of(history: &History, request: &CopyRequest, now_ms: i64) -> Self {
        let mut copy = Self { time_ms: now_ms, ..Self::default() };
        if request.wants_series {
            copy.series = history
                .numbers()
                .filter_map(|number| CopiedSeries::of(history, number, request.since_ms))
                .collect();
        }

        if request.wants_current {
            for (topic, rate) in history.traffic.rates() {
                let Amount { messages, bytes } =
                    rate.unwrap_or(Amount { messages: f64::NAN, bytes: f64::NAN });
                copy.rates.push(CopiedRate { topic: topic.into(), messages, bytes });
            }
            copy.positions = history.progress.to_copy();
            copy.groups = history.groups.clone();
        }
        copy
    }

    pub(crate) fn apply(self, request: &CopyRequest, history: &mut History) {
        for series in self.series {
            let Some(number) = series.number() else { continue };
            let periods = [series.hour, series.day].map(|CopiedPoints { last_ms, step_ms, values }| Points {
                last_ms,
                step_ms,
                values: values.into_iter().map(|bits| f64::from_bits(bits as u64)).collect(),
            });
            history.merge(number, periods);
        }

        if request.wants_current {
            history.traffic = TrafficMeter::with_rates(self.rates.into_iter().map(
                |CopiedRate { topic, messages, bytes }| {
                    (topic.to_string(), (!messages.is_nan()).then_some(Amount { messages, bytes }))
                },
            ));
            history.progress = ProgressTracker::from_copy(&self.positions);
            history.groups = self.groups;
        }
    }
}

impl CopiedSeries {
    fn of(history: &History, number: &Number, since_ms: i64) -> Option<Self> {
        let (kind, topic, part) = match number {
            Number::Node(_) => return None,
            Number::End(partition) => ("end", &*partition.topic, partition.partition.to_string()),
            Number::Lag(group, topic) => ("lag", &**topic, group.clone()),
            Number::Written(topic, Unit::Messages) => {
                ("messages", topic.as_deref().unwrap_or(""), String::new())
            }
            Number::Written(topic, Unit::Bytes) => ("bytes", topic.as_deref().unwrap_or(""), String::new()),
            Number::Size(topic) => ("size", &**topic, String::new()),
        };
        let points = |period| {
            let Points { last_ms, step_ms, values } = history.points_since(number, period, since_ms)?;
            Some(CopiedPoints {
                last_ms,
                step_ms,
                values: values.into_iter().map(|value| value.to_bits() as i64).collect(),
            })
        };

        let day = points(Period::Day).filter(|day| !day.values.is_empty())?;
        Some(Self {
            kind: kind.into(),
            topic: topic.into(),
            part: part.into(),
            hour: points(Period::Hour)?,
            day,
        })
    }

    fn number(&self) -> Option<Number> {
        let topic = (!self.topic.is_empty()).then(|| self.topic.to_string());
        Some(match &*self.kind {
            "end" => Number::End(TopicPartition::new(topic?, self.part.parse().ok()?)),
            "lag" => Number::Lag(self.part.to_string(), topic?),
            "messages" => Number::Written(topic, Unit::Messages),
            "bytes" => Number::Written(topic, Unit::Bytes),
            "size" => Number::Size(topic?),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_795_603_200_000;

    #[test]
    fn incremental_copies_equal_their_source() {
        let partition = TopicPartition::new("orders", 3);
        let numbers = [
            Number::End(partition.clone()),
            Number::lag("billing", "orders"),
            Number::Written(None, Unit::Messages),
            Number::Written(Some("orders".to_owned()), Unit::Bytes),
            Number::Size("orders".to_owned()),
        ];
        let [mut source, mut target] = [History::default(), History::default()];
        let mut request = CopyRequest { wants_series: true, since_ms: 0, wants_current: true };

        for step in 0..=700 {
            let now_ms = START + step * 10_000;
            for number in numbers.iter().chain([&Number::Node("bytes-in-total")]) {
                source.put(number.clone(), now_ms, step as f64);
            }
            source.progress.record(
                "billing",
                &[(partition.clone(), 1)].into(),
                &[(partition.clone(), 9)].into(),
                now_ms,
            );
            if step % 7 == 0 {
                let bytes = HistoryCopy::of(&source, &request, now_ms).to_bytes(0).unwrap();
                assert!(bytes.len() < 1000);
                HistoryCopy::decode(bytes, 0).unwrap().apply(&request, &mut target);
                request.since_ms = now_ms;
            }
        }

        assert_eq!(target.numbers().count(), numbers.len());
        for (number, period) in
            numbers.iter().flat_map(|number| [(number, Period::Hour), (number, Period::Day)])
        {
            assert_eq!(target.points(number, period), source.points(number, period));
        }
        assert!(target.progress.is_late("billing", request.since_ms));
    }
}
