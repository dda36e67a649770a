//! Compares a recovery that resumed at a checkpoint with a full recovery of the same files.

use std::fmt::Debug;
use std::sync::Arc;

use ottla_io::Disk;
use ottla_io::sim::SimDisk;
use ottla_log::log::{Log, OpenOptions};
use ottla_log::paths::RECOVERY_CHECKPOINTS;
use ottla_log::producer_state::encode_snapshot;
use ottla_record::Offset;

use super::round::Round;

impl Round {
    /// `copy` is the disk as it was before `resumed` was opened.
    pub(super) fn compare_with_full_recovery(
        &self,
        resumed: &Log,
        copy: &SimDisk,
        options: &OpenOptions,
    ) -> Result<(), String> {
        copy.clear_faults();
        for name in RECOVERY_CHECKPOINTS {
            // One of them may be missing.
            copy.remove_file(&self.dir.join(name)).ok();
        }
        let (full, summary) = Log::open(Arc::new(copy.clone()), &self.dir, options)
            .map_err(|error| format!("the full recovery fails: {error}"))?;
        assert_eq!(summary.resumed_at, None);
        let (logs, disks) = ([resumed, &full], [&self.disk, copy]);
        same("offsets", logs.map(|log| (log.log_start_offset(), log.log_end_offset())))?;
        same("log files", disks.map(|disk| self.contents(disk, ".log")))?;
        // The log may have dropped the epochs and producers of deleted records, and each recovery restores only those that it reads.
        let offsets = self.truth.log_start_max.max(full.log_start_offset().0)..full.log_end_offset().0;
        let epochs = |log: &Log| {
            offsets
                .clone()
                .map(|offset| log.leader_epochs().epoch_for_offset(Offset(offset)))
                .collect::<Vec<_>>()
        };
        same("leader epochs", logs.map(epochs))?;
        let first = self.truth.batches.first().map(|batch| batch.base);
        if first == Some(full.first_segment_base_offset().0) && !self.truth.has_hole {
            same(
                "producers",
                logs.map(|log| encode_snapshot(log.active_producers().collect::<Vec<_>>().into_iter())),
            )?;
            same("aborted transactions", disks.map(|disk| self.contents(disk, ".txnindex")))?;
        }
        Ok(())
    }

    /// Names and bytes of the files with this suffix that are not empty.
    fn contents(&self, disk: &SimDisk, suffix: &str) -> Vec<(Vec<u8>, String)> {
        let entries = disk.list(&self.dir).expect("no fault is scheduled").into_iter();
        let read = |name: &str| disk.read(&self.dir.join(name), u64::MAX).expect("no fault is scheduled");
        entries
            .filter(|entry| entry.name.ends_with(suffix) && entry.len > 0)
            .map(|entry| (read(&entry.name), entry.name))
            .collect()
    }
}

fn same<T: PartialEq + Debug>(what: &str, [resumed, full]: [T; 2]) -> Result<(), String> {
    match resumed == full {
        true => Ok(()),
        false => {
            Err(format!("{what} are {resumed:?} after a resumed recovery, but {full:?} after a full one"))
        }
    }
}
