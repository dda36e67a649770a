//! Finds a repeated batch that is older than the five which its producer's state remembers.
//!
//! A producer limits its requests for each broker, not for each partition. While a former leader still owes it responses, it can send
//! later batches to the new one, and only then repeat the earlier ones. If these were refused, it would retry them until its timeout,
//! or raise its epoch and store them twice.

use std::ops::{ControlFlow, Range};

use ottla_record::{BatchHeader, LeaderEpoch, Offset};

use super::super::Log;

/// The search goes back in windows, each twice as long as the one before.
const FIRST_WINDOW_OFFSETS: i64 = 64;

/// Limits how long the search holds the log.
const HEADERS_MAX: usize = 20_000;

/// Whether a sequence comes before another one. Sequences wrap.
const fn precedes(one: i32, other: i32) -> bool {
    matches!(other.wrapping_sub(one) & i32::MAX, 1..0x4000_0000)
}

impl Log {
    /// The stored header of `batch`, if it was appended before this leader epoch.
    pub(super) fn find_overtaken(
        &mut self,
        batch: &BatchHeader,
        leader_epoch: LeaderEpoch,
    ) -> Option<BatchHeader> {
        let producer = self.producers.entry(batch.producer_id)?;
        let oldest = producer.batches().first()?;
        if producer.producer_epoch() != batch.producer_epoch
            || !precedes(batch.last_sequence(), oldest.first_sequence())
        {
            return None;
        }

        let own_epoch = self.leader_epochs.latest_entry().filter(|latest| latest.epoch == leader_epoch);
        let mut end =
            own_epoch.map_or(self.log_end_offset, |own| own.start_offset).min(oldest.first_offset());
        let mut window = FIRST_WINDOW_OFFSETS;
        let mut headers_left = HEADERS_MAX;
        while end > self.local_start_offset() {
            let start = Offset(end.0 - window).max(self.local_start_offset());
            if let Some(stored) =
                self.last_batch_up_to(batch, start..end, &mut headers_left).continue_value()?
            {
                let has_same_time =
                    stored.max_timestamp == batch.max_timestamp || batch.log_append_time().is_some();
                let has_same_sequences = stored.base_sequence == batch.base_sequence
                    && stored.last_sequence() == batch.last_sequence();
                return (has_same_time && has_same_sequences).then_some(stored);
            }
            end = start;
            window = window.saturating_mul(2);
        }
        None
    }

    /// The producer's last batch at these offsets that does not follow `batch`. Breaks at the limit, and if a segment cannot be read.
    fn last_batch_up_to(
        &mut self,
        batch: &BatchHeader,
        offsets: Range<Offset>,
        headers_left: &mut usize,
    ) -> ControlFlow<(), Option<BatchHeader>> {
        let is_candidate = |stored: &&BatchHeader| {
            stored.producer_id == batch.producer_id
                && stored.producer_epoch == batch.producer_epoch
                && !stored.attributes.is_control()
                && !precedes(batch.base_sequence, stored.base_sequence)
        };

        let [first, last] =
            [offsets.start, Offset(offsets.end.0 - 1)].map(|offset| self.segments.floor(offset).unwrap_or(0));
        for index in (first..=last).rev() {
            let headers =
                self.query_segment(index, |segment| segment.headers(offsets.clone(), *headers_left));
            let Ok(headers) = headers else { return ControlFlow::Break(()) };
            if let Some(found) = headers.iter().rfind(is_candidate) {
                return ControlFlow::Continue(Some(*found));
            }

            *headers_left -= headers.len();
            if *headers_left == 0 {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_of_sequences_wraps() {
        assert!(precedes(0, 1) && precedes(i32::MAX, 0));
        assert!(!precedes(1, 1) && !precedes(1, 0) && !precedes(0, i32::MAX));
    }
}
