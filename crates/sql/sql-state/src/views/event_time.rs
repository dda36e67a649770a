//! The watermarks of a view. Its runner keeps them for all tasks, and the first task stores them.

use serde_json::Value;

use super::queue::{Collection, bytes_of, entry, value_of};
use super::watermark::{Timeliness, Watermark, WatermarkRule};
use super::{Circuit, ViewTask};
use crate::Failure;
use crate::state::State;

/// A source whose watermark a view uses.
#[derive(Debug, Clone, Copy)]
pub struct TimedSource {
    /// Its number in the circuit.
    pub source: usize,
    /// The number of its topic in [`Definition::topics`](super::Definition::topics).
    pub topic: usize,
    pub rule: WatermarkRule,
}

#[derive(Debug, Default)]
pub struct EventTime {
    sources: Vec<(TimedSource, Watermark)>,
    /// The watermarks that the operators have got since the runner has started.
    announced: Vec<(usize, i64)>,
}

impl EventTime {
    pub fn open(circuit: &dyn Circuit, state: &dyn State) -> Result<Self, Failure> {
        let open = |source: TimedSource| {
            let Some(stored) = state.get(0, &key_of(source)) else {
                return Some((source, Watermark::new(source.rule)));
            };
            let json: Value = serde_json::from_slice(bytes_of(stored.values.first()?)?).ok()?;
            Some((source, Watermark::from_json(source.rule, json)?))
        };
        let sources = circuit.timed_sources().into_iter().map(open).collect::<Option<_>>();
        Ok(Self {
            sources: sources.ok_or_else(|| Failure("its watermarks are damaged".to_owned()))?,
            announced: Vec::new(),
        })
    }

    /// The start of the keys under which it is stored.
    pub fn prefix() -> Vec<u8> {
        Collection::Watermarks.key(&[])
    }

    pub fn store(&self, state: &mut dyn State) {
        for (source, watermark) in &self.sources {
            let bytes = watermark.to_json().to_string().into_bytes();
            state.put(0, key_of(*source), Some(entry(vec![value_of(Some(bytes))])));
        }
    }

    /// `None` if the view uses no watermark of this topic.
    pub fn of_topic(&self, topic: usize) -> Option<i64> {
        self.sources
            .iter()
            .filter(|(source, _)| source.topic == topic)
            .map(|(_, watermark)| watermark.time)
            .min()
    }

    pub fn lowest(&self) -> Option<i64> {
        self.sources.iter().map(|(_, watermark)| watermark.time).min()
    }

    /// Whether a watermark will advance without further records.
    pub fn is_waiting(&self) -> bool {
        self.sources.iter().any(|(_, watermark)| watermark.is_waiting())
    }

    /// Separates the late rows from the records that the tasks have just read.
    pub fn classify(&mut self, tasks: &mut [(i32, &mut ViewTask)], now: i64) {
        for (TimedSource { source, rule, .. }, watermark) in &mut self.sources {
            let inputs = Vec::from_iter(
                tasks.iter_mut().map(|(number, task)| (*number, task.circuit.take_events(*source))),
            );
            for ((_, task), rows) in tasks.iter_mut().zip(watermark.classify(&inputs, now)) {
                let count = |wanted| rows.iter().filter(|row| **row == wanted).count() as i64;
                task.progress.late += count(Timeliness::Late) + count(Timeliness::Overtaken);
                task.progress.has_late_versions |= rule.has_versions && count(Timeliness::Late) > 0;
                task.progress.overtaken += count(Timeliness::Overtaken);
                task.progress.ahead = rows.iter().fold(task.progress.ahead, |count, row| {
                    if *row == Timeliness::Ahead { count + 1 } else { 0 }
                });
                task.circuit.set_late(
                    *source,
                    rows.iter().map(|row| matches!(row, Timeliness::Late | Timeliness::Overtaken)).collect(),
                );
            }
        }
    }

    /// Returns the watermark of each source, if one has advanced. `next` gives the timestamps of the first unread records of a topic.
    pub fn advance(
        &mut self,
        next: impl Fn(usize) -> Vec<Option<i64>>,
        now: i64,
    ) -> Option<Vec<(usize, i64)>> {
        for (source, watermark) in &mut self.sources {
            watermark.advance(&next(source.topic), now);
        }

        let times =
            Vec::from_iter(self.sources.iter().map(|(source, watermark)| (source.source, watermark.time)));
        (std::mem::replace(&mut self.announced, times.clone()) != times).then_some(times)
    }
}

fn key_of(source: TimedSource) -> Vec<u8> {
    Collection::Watermarks.key(&(source.source as u32).to_be_bytes())
}
