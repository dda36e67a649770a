//! Limits the size and the age of the [quarantined files](ottla_log::repair::quarantine) in each log directory.

use std::sync::Arc;

use ottla_log::repair::quarantine;

use super::super::Partitions;

const AGE_MAX_MS: i64 = 7 * 86_400_000;

impl Partitions {
    pub(super) fn trim_quarantines(&self) {
        let partitions = self.watched_partitions();
        let bytes_max = self.config().keys.log.ottla_quarantine_bytes.unsigned_abs();

        for directory in self.online_directories() {
            let here =
                partitions.iter().filter(|(partition, _)| Arc::ptr_eq(&partition.directory(), directory));
            let dirs = here.filter_map(|(partition, _)| {
                partition.with_log(|log| log.damage().has_quarantine().then(|| log.dir().to_owned()))
            });
            let mut files: Vec<_> = dirs.flat_map(|dir| quarantine::list(&*self.disk, &dir)).collect();
            files.sort();

            let mut bytes: u64 = files.iter().map(|file| file.bytes).sum();
            for file in files {
                // The last copies of records only make way for new records.
                let is_in_the_way = if file.is_truncated {
                    directory.is_full()
                } else {
                    bytes > bytes_max || !directory.has_ample_room()
                };
                let is_due = is_in_the_way || self.now().0.saturating_sub(file.time.0) > AGE_MAX_MS;
                if is_due && self.disk.remove_file(&file.path).is_ok() {
                    tracing::info!(file = %file.path.display(), "removed a file from the quarantine");
                    bytes -= file.bytes;
                }
            }
        }
    }
}
