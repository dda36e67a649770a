//! The state of this node's files, for `ottla top`, `ottla scrub` and the metrics.

use std::sync::atomic::Ordering;

use ottla_controller::incidents::LOSS_SHOWN_MS;
use ottla_controller::scrub::{DamagedReplica, ScrubReport};
use ottla_log::log::Damage;
use ottla_log::repair::quarantine;
use ottla_wire::damage::{DamageReport, LostRecords, Quarantine};
use rustix::process::{Resource, getrlimit};

use super::super::{Partition, Partitions};

/// The descriptors that a node needs beside one for each replica: listeners, connections to other nodes, and open indexes.
const OTHER_FILES: usize = 150;

impl Partitions {
    /// The report for a user who may see these topics. Blocks while logs are locked.
    pub fn scrub_report(&self, is_visible: impl Fn(&str) -> bool) -> ScrubReport {
        let repairs = self.repairs();
        let replicas: usize = self.topics().iter().map(|topic| topic.partitions().count()).sum();
        let mut report = ScrubReport {
            repairs: repairs.completed.value() as i64,
            last_repair_ms: repairs.last_completed_ms.load(Ordering::Relaxed),
            files_needed: open_files().max(replicas + OTHER_FILES) as i64,
            files_max: getrlimit(Resource::Nofile)
                .current
                .and_then(|max| i64::try_from(max).ok())
                .unwrap_or(0),
            ..repairs.scrubber.report()
        };

        for (replica, watched) in self.watched_partitions() {
            let topic = &replica.topic().name;
            let partition = replica.index();
            if !is_visible(topic) {
                continue;
            }

            let damage = replica.with_log(|log| log.damage().clone());
            let files = quarantine::list(&*self.disk, &replica.with_log(|log| log.dir().to_owned()));
            report.quarantine_bytes += files.iter().map(|file| file.bytes as i64).sum::<i64>();

            let is_blocked = watched.obstacle.is_some() || !damage.needs_repair();
            let state = state_of(&damage, watched.obstacle.as_deref());
            report.damaged.extend(state.map(|state| DamagedReplica {
                topic: topic.clone(),
                partition,
                state: state.into(),
                is_blocked,
            }));

            let is_recent = |lost: &LostRecords| self.now().0.saturating_sub(lost.time_ms) < LOSS_SHOWN_MS;
            report.lost.extend(lost_records(&replica, &damage).filter(is_recent));
        }
        report
    }

    /// The losses and quarantines of these topics. Blocks while logs are locked.
    pub fn damage_report(&self, is_visible: impl Fn(&str) -> bool) -> DamageReport {
        let mut report = DamageReport::default();
        let replicas = self.watched_partitions().into_iter().map(|(replica, _)| replica);
        for replica in replicas.filter(|replica| is_visible(&replica.topic().name)) {
            let damage = replica.with_log(|log| log.damage().clone());
            report.lost.extend(lost_records(&replica, &damage));

            if !quarantine::list(&*self.disk, &replica.with_log(|log| log.dir().to_owned())).is_empty() {
                report
                    .quarantines
                    .push(Quarantine { topic: replica.topic().name.clone(), partition: replica.index() });
            }
        }
        report
    }

    /// Logs a warning when the node comes close to its limit on open files.
    pub(in super::super) fn check_open_files(&self) {
        let report = self.scrub_report(|_| false);
        let was_short = self.is_short_of_files.swap(report.is_short_of_files(), Ordering::Relaxed);
        if report.is_short_of_files() && !was_short {
            tracing::warn!(
                needed = report.files_needed,
                limit = report.files_max,
                "this node is close to its limit on open files; raise LimitNOFILE in its systemd unit, or ulimit -n"
            );
        }
    }
}

fn lost_records(replica: &Partition, damage: &Damage) -> impl Iterator<Item = LostRecords> {
    damage.losses().iter().map(|loss| LostRecords {
        topic: replica.topic().name.clone(),
        partition: replica.index(),
        first: loss.offsets.start.0,
        last: loss.offsets.end.0 - 1,
        time_ms: loss.time.0,
    })
}

fn state_of(damage: &Damage, obstacle: Option<&str>) -> Option<String> {
    let lacking = match damage.holes() {
        [only] => format!("lacks offsets {} to {}", only.start, only.end.0 - 1),
        [first, .., last] => format!(
            "lacks {} ranges within offsets {} to {}",
            damage.holes().len(),
            first.start,
            last.end.0 - 1
        ),
        [] if damage.needs_repair() => "has a damaged segment".to_owned(),
        [] => return damage.lacks_tail().then(|| "lacks the end of its log".to_owned()),
    };
    Some(obstacle.map_or_else(|| lacking.clone(), |obstacle| format!("{lacking} ({obstacle})")))
}

fn open_files() -> usize {
    const FOLDER: &str = "/proc/self/fd";
    // Since Linux 6.2, the folder's size is the number of its entries.
    match std::fs::metadata(FOLDER).map_or(0, |folder| folder.len() as usize) {
        0 => std::fs::read_dir(FOLDER).map_or(0, Iterator::count),
        count => count,
    }
}
