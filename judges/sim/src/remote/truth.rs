//! The records of the current topic, kept apart from logs and store.

use std::collections::BTreeMap;
use std::rc::Rc;

use ottla_log::config::LogConfig;
use ottla_log::log::Log;
use ottla_record::{LeaderEpoch, Offset, ProducerId};
use ottla_tiered::{RemoteSegment, SegmentState, Segments};

/// Producers below this id are idempotent, the others transactional.
pub(super) const FIRST_TRANSACTIONAL: i64 = 3;
pub(super) const PRODUCERS: i64 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// Records, with the sequence of the last one.
    Data(i32),
    Marker,
}

#[derive(Debug)]
pub(super) struct Batch {
    pub(super) base: i64,
    pub(super) epoch: i32,
    pub(super) timestamps: Vec<i64>,
    pub(super) producer: i64,
    pub(super) content: Content,
    /// Whether its transaction is aborted in the end. A marker that is lost is written again with the same result.
    pub(super) aborts: bool,
    pub(super) bytes: Vec<u8>,
    /// The batch before it in its leader's log, if that is known.
    pub(super) previous: Option<Rc<Batch>>,
}

impl Batch {
    pub(super) fn next(&self) -> i64 {
        self.base + self.timestamps.len() as i64
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.producer >= FIRST_TRANSACTIONAL && matches!(self.content, Content::Data(_))
    }
}

#[derive(Debug, Default)]
pub(super) struct Truth {
    /// Each batch that a leader has appended, by epoch and the offset behind it.
    pub(super) appended: BTreeMap<(i32, i64), Rc<Batch>>,
    /// The batches of the current leader, deleted ones too.
    pub(super) batches: Vec<Rc<Batch>>,
    /// The offset below which they are acknowledged.
    pub(super) acknowledged: i64,
    /// Records below it may be gone. It never falls.
    pub(super) given_up: i64,
    /// Below it, replicas may differ: an unclean leader has started there, and could not compare.
    pub(super) compared_from: i64,
}

impl Truth {
    /// The last batch of a log.
    pub(super) fn last_of(&self, log: &Log) -> Option<Rc<Batch>> {
        let end = log.log_end_offset().0;
        let epoch = log.leader_epochs().epoch_for_offset(Offset(end - 1))?;
        self.appended.get(&(epoch.0, end)).cloned()
    }

    /// The batches of a log; an empty one takes those of the current leader.
    pub(super) fn history_of(&self, log: &Log) -> Vec<Rc<Batch>> {
        let Some(last) = self.last_of(log) else { return self.below(log.log_end_offset().0).to_vec() };
        let mut batches: Vec<_> = std::iter::successors(Some(last), |batch| batch.previous.clone()).collect();
        batches.reverse();
        batches
    }

    /// The batches that end at or below an offset.
    pub(super) fn below(&self, offset: i64) -> &[Rc<Batch>] {
        &self.batches[..self.batches.partition_point(|batch| batch.next() <= offset)]
    }

    /// The batches from the one with this offset on.
    pub(super) fn from(&self, offset: i64) -> &[Rc<Batch>] {
        &self.batches[self.below(offset).len()..]
    }

    /// Whether the current leader has the last batch of a segment.
    pub(super) fn has_end_of(&self, segment: &RemoteSegment) -> bool {
        self.from(segment.end_offset.0)
            .first()
            .is_some_and(|batch| segment.last_epoch().is_some_and(|last| last.0 == batch.epoch))
    }

    /// The first record from an offset on that `counts`, and is not older than `timestamp`.
    pub(super) fn search(
        &self,
        start: i64,
        timestamp: i64,
        counts: impl Fn(Offset, LeaderEpoch) -> bool,
    ) -> Option<(i64, i64)> {
        let mut records = self.from(start).iter().flat_map(|batch| {
            let records = (batch.base..).zip(batch.timestamps.iter().copied());
            records.filter(|record| counts(Offset(record.0), LeaderEpoch(batch.epoch)))
        });
        records.find(|record| record.0 >= start && record.1 >= timestamp)
    }

    /// The offset below which a configuration's retention lets a log give up its records.
    pub(super) fn expired_end(&self, log: &Log, config: &LogConfig, now: i64) -> i64 {
        let history = self.history_of(log);
        let kept = history.iter().skip_while(|batch| batch.next() <= self.given_up);
        // The size of copies that overlap is estimated, and one segment may count on both tiers.
        let slack = 2 * u64::from(config.segment_bytes);
        let (mut left, mut end) =
            (kept.clone().map(|batch| batch.bytes.len() as u64).sum::<u64>(), self.given_up);
        for batch in kept {
            left -= batch.bytes.len() as u64;
            let is_old = |age| batch.timestamps.iter().all(|timestamp| now - timestamp > age);
            if !config.retention_ms.is_some_and(is_old)
                && config.retention_bytes.is_none_or(|limit| left + slack < limit)
            {
                break;
            }
            end = batch.next();
        }
        end
    }

    /// Checks that finished copies have the records below an offset that are not given up.
    pub(super) fn check_copied(&self, segments: &Segments, local_start: i64) -> Result<(), String> {
        let mut holder: Option<&RemoteSegment> = None;
        for batch in
            self.from(self.given_up).iter().take_while(|batch| batch.base.max(self.given_up) < local_start)
        {
            let last = Offset(batch.next() - 1);
            let has = |segment: &&RemoteSegment| {
                let entry = segment.epochs.iter().rfind(|entry| entry.start_offset <= last);
                segment.state == SegmentState::CopyFinished
                    && last <= segment.end_offset
                    && entry.is_some_and(|entry| entry.epoch.0 == batch.epoch)
            };
            holder = holder.filter(has).or_else(|| segments.iter().map(|segment| &**segment).find(has));
            if holder.is_none() {
                return Err(format!("offset {last} is neither on its disk nor in a finished copy"));
            }
        }
        Ok(())
    }

    /// Checks the epochs and producers of a log that has nothing but the current leader's batches.
    pub(super) fn check_state(&self, log: &Log) -> Result<(), String> {
        let batches = self.below(log.log_end_offset().0);
        let is_kept = |batch: &&Rc<Batch>| batch.base >= self.given_up;
        for batch in batches.iter().filter(is_kept) {
            let epoch = log.leader_epochs().epoch_for_offset(Offset(batch.base)).map(|epoch| epoch.0);
            if epoch != Some(batch.epoch) {
                return Err(format!("offset {} has epoch {epoch:?} instead of {}", batch.base, batch.epoch));
            }
        }
        for producer in 1..=PRODUCERS {
            let own = batches.iter().rev().take_while(is_kept).filter(|batch| batch.producer == producer);
            let Some(last) = own.clone().next() else { continue };
            let entry = log
                .producer(ProducerId(producer))
                .ok_or_else(|| format!("producer {producer} is unknown"))?;
            if matches!(last.content, Content::Data(sequence) if sequence != entry.last_sequence()) {
                return Err(format!(
                    "producer {producer} is at sequence {} after {:?}",
                    entry.last_sequence(),
                    last.content
                ));
            }
            let open = own.take_while(|batch| batch.is_in_transaction()).last().map(|batch| batch.base);
            let known = entry.current_transaction_first_offset().map(|offset| offset.0);
            let began_earlier = open.is_some() && known.is_some_and(|known| known < self.given_up);
            if known != open && !began_earlier {
                return Err(format!(
                    "the transaction of producer {producer} begins at {known:?} instead of {open:?}"
                ));
            }
        }
        Ok(())
    }
}
