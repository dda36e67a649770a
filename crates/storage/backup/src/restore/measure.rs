//! What a plan comes to in all of its runs.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use futures_util::TryStreamExt as _;
use ottla_record::crc32c;

use super::Plan;
use crate::manifest::{first_series, run_of};
use crate::{Backup, BackupError};

impl Plan {
    /// Reads all manifests that the restore needs. Sets [`Span::local_bytes`](super::Span::local_bytes), and warns of the losses that
    /// earlier runs have seen: a backup goes on after a loss, and its later runs look whole. It may be called again.
    ///
    /// # Errors
    ///
    /// A manifest is damaged, or the store fails.
    pub async fn measure(&mut self, backup: &Backup, now_ms: i64) -> Result<(), BackupError> {
        let mut spans = BTreeMap::new();
        for topic in &mut self.topics {
            let limits = topic.local_limits();
            topic.partitions.iter_mut().for_each(|span| span.local_bytes = 0);
            spans.extend(topic.partitions.iter_mut().map(|span| (span.series, (span, limits))));
        }
        let first = spans.keys().next().map_or(self.run + 1, |series| run_of(*series));
        let mut manifests = pin!(backup.manifests(first..=self.run));
        while let Some(manifest) = manifests.try_next().await? {
            let run = manifest.run;
            let begins_series = spans.range(first_series(run)..first_series(run + 1)).next().is_some();
            if run < self.run && begins_series {
                self.warnings.extend(manifest.losses.iter().map(|loss| format!("before run {run}, {loss}")));
            }
            for piece in &manifest.pieces {
                let Some((span, [bytes_max, age_max])) = spans.get_mut(&piece.series) else { continue };
                let is_inside =
                    piece.start_offset >= span.start_offset && piece.end_offset <= span.cut_offset;
                if is_inside && now_ms.saturating_sub(piece.max_timestamp) <= *age_max {
                    span.local_bytes = (span.local_bytes + i64::from(piece.size)).min(*bytes_max);
                }
            }
        }
        let mut seen = BTreeSet::new();
        self.warnings.retain(|warning| seen.insert(warning.clone()));
        Ok(())
    }

    /// The same for two plans if they send the same batches to the same partitions, so that one can continue the other.
    pub fn fingerprint(&self) -> u32 {
        let mut numbers = vec![self.base.token, self.run, self.time_ms];
        for topic in &self.topics {
            numbers.push(crc32c(topic.new_name.as_bytes()).into());
            for span in &topic.partitions {
                // Orders of `ottla forget` only ever add offsets.
                let erased = self.erased.get(&span.series).map_or(0, |erased| erased.count().cast_signed());
                numbers.extend([span.series, span.start_offset, span.cut_offset, erased]);
            }
        }
        crc32c(&numbers.into_iter().flat_map(i64::to_be_bytes).collect::<Vec<_>>())
    }
}
