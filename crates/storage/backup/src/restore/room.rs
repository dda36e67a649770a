//! What a restore needs on the disks: the check before it, and the wait while segments move to the tiered store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::{DescribeClusterOptions, LogDir};
use ottla_client::{Admin, TopicPartition};
use ottla_mirror::restore::Append;
use tokio::time::{Instant, sleep};

use super::{PlannedTopic, Receiver};
use crate::BackupError;

/// A broker that has just died must not hold up the restore.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const QUIET_WAIT: Duration = Duration::from_secs(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// The log directories of each broker. A broker that does not tell has none here.
#[derive(Debug)]
pub struct Disks(BTreeMap<i32, Vec<LogDir>>);

/// Why topics cannot fit.
#[derive(Debug, PartialEq, Eq)]
pub struct Shortage {
    /// Such as "broker 2".
    pub place: String,
    /// The least bytes that it needs.
    pub needed: i64,
    /// Those that it has.
    pub free: i64,
}

/// Leaves twice a broker's reserve, so that it still takes the records of producers, and its own about copied segments.
fn room(directory: &LogDir) -> Option<i64> {
    let (usable, reserve) = (directory.usable_bytes?, (directory.total_bytes? / 16).min(64 << 20));
    // A few records fit for as long as the broker takes any.
    let least = ((usable - reserve) / 2).min(reserve / 8).min(256 << 10);
    Some((usable - 2 * reserve).max(least))
}

impl Disks {
    /// Asks all brokers.
    pub async fn measure(admin: &Admin) -> Self {
        let admin = admin.with_timeout(MEASURE_TIMEOUT);
        let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await;
        let brokers: Vec<i32> =
            cluster.iter().flat_map(|cluster| &cluster.nodes).map(|node| node.id).collect();
        let described = admin.describe_log_dirs(&brokers).await.into_iter();
        Self(
            described
                .map(|(broker, found)| (broker, found.unwrap_or_default().into_values().collect()))
                .collect(),
        )
    }

    /// Says why no placement of these topics' replicas can fit. What lies on the disks under their names counts as free.
    pub fn shortage(&self, topics: &[PlannedTopic]) -> Option<Shortage> {
        let names: BTreeSet<_> = topics.iter().map(|topic| &topic.new_name).collect();
        let free_in = |directory: &LogDir| {
            let own = directory.replicas.iter().filter(|(partition, _)| names.contains(&partition.topic));
            Some((room(directory)? + own.map(|(_, replica)| replica.size).sum::<i64>()).max(0))
        };
        let mut brokers = Vec::new();
        for (broker, directories) in &self.0 {
            brokers.push((directories.iter().filter_map(free_in).reduce(i64::saturating_add)?, broker));
        }
        let (mut in_all, mut on_each, mut largest) = (0, 0, 0);
        for topic in topics {
            let replicas = usize::from(topic.replication_factor.unsigned_abs()).max(1).min(brokers.len());
            for bytes in topic.partitions.iter().map(|span| span.local_bytes) {
                in_all += bytes * replicas as i64;
                on_each += if replicas == brokers.len() { bytes } else { 0 };
                largest = largest.max(bytes);
            }
        }
        let (least, broker) = *brokers.iter().min()?;
        let places = [
            (format!("broker {broker}"), on_each, least),
            (
                "the cluster".to_owned(),
                in_all,
                brokers.iter().map(|(free, _)| *free).fold(0, i64::saturating_add),
            ),
            (
                "the largest partition".to_owned(),
                largest,
                self.0.values().flatten().filter_map(free_in).max()?,
            ),
        ];
        let (place, needed, free) = places.into_iter().find(|(_, needed, free)| needed > free)?;
        Some(Shortage { place, needed, free })
    }

    /// The bytes that each directory has left after these appends, or a broker that has no room for them.
    fn left_after(&self, appends: &[Append]) -> Result<i64, i32> {
        let mut least = None;
        for (broker, directories) in &self.0 {
            for directory in directories {
                let Some(room) = room(directory) else { continue };
                let is_here = |append: &&Append| {
                    directory
                        .replicas
                        .contains_key(&TopicPartition::new(append.topic.clone(), append.partition))
                };
                let bytes = bytes_of(appends.iter().filter(is_here));
                if bytes > room.max(0) {
                    return Err(*broker);
                }
                least = Some(least.unwrap_or(i64::MAX).min(room - bytes));
            }
        }
        Ok(least.unwrap_or(0))
    }
}

fn bytes_of<'a>(appends: impl Iterator<Item = &'a Append>) -> i64 {
    appends.map(|append| append.records.len() as i64).sum()
}

/// Passes batches on only when all their replicas have room. Tiering, compaction and the removal of deleted topics make some.
#[derive(Debug)]
pub struct Paced<'a, R> {
    receiver: R,
    admin: &'a Admin,
    patience: Duration,
    report: fn(&str),
    /// The bytes that may pass before the next measurement.
    allowance: i64,
}

impl<'a, R> Paced<'a, R> {
    /// `report` gets a sentence now and then while it waits.
    pub const fn new(receiver: R, admin: &'a Admin, patience: Duration, report: fn(&str)) -> Self {
        Self { receiver, admin, patience, report, allowance: 0 }
    }

    async fn wait_for_room(&self, appends: &[Append]) -> Result<i64, BackupError> {
        let (began, mut report_due) = (Instant::now(), QUIET_WAIT);
        loop {
            let broker = match Box::pin(Disks::measure(self.admin)).await.left_after(appends) {
                Ok(left) => return Ok(left),
                Err(broker) => broker,
            };
            let cause = format!("a disk of broker {broker} is nearly full");
            if began.elapsed() >= self.patience {
                return Err(BackupError::Unavailable(format!(
                    "{cause}; add space, or use --local-bytes 0 to keep less data of tiered topics on \
                     the disk. ottla disk shows the disk usage, and whether tiered storage is failing"
                )));
            }
            if began.elapsed() >= report_due {
                report_due += REPORT_INTERVAL;
                (self.report)(&format!("{cause}; waiting until segments are tiered, compacted or removed"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl<R: Receiver> Receiver for Paced<'_, R> {
    async fn append(&mut self, appends: Vec<Append>) -> Result<(), BackupError> {
        self.allowance -= bytes_of(appends.iter());
        if self.allowance < 0 {
            // Producers write to the same disks.
            self.allowance = (self.wait_for_room(&appends).await? / 2).min(1 << 30);
        }
        self.receiver.append(appends).await
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::ReplicaSize;
    use ottla_wire::ErrorCode;

    use super::*;
    use crate::restore::Span;

    /// Brokers with so much room each. The first has 5 bytes of `a-0`.
    fn disks(rooms: &[i64]) -> Disks {
        let replica = (TopicPartition::new("a", 0), ReplicaSize { size: 5, offset_lag: 0, is_future: false });
        let directory = |broker, room| LogDir {
            error: ErrorCode::None,
            replicas: (broker == 1).then(|| replica.clone()).into_iter().collect(),
            total_bytes: Some(800),
            usable_bytes: Some(100 + room),
            is_cordoned: false,
        };
        Disks((1..).zip(rooms).map(|(broker, room)| (broker, vec![directory(broker, *room)])).collect())
    }

    fn shortage(rooms: &[i64], replication_factor: i16, sizes: &[i64]) -> String {
        let partitions = sizes.iter().map(|&local_bytes| Span { local_bytes, ..Span::default() }).collect();
        let topic =
            PlannedTopic { new_name: "a".into(), replication_factor, partitions, ..PlannedTopic::default() };
        let found = disks(rooms).shortage(&[topic]);
        found
            .map(|Shortage { place, needed, free }| format!("{place}: {needed} > {free}"))
            .unwrap_or_default()
    }

    #[test]
    fn only_what_no_placement_can_hold_is_refused() {
        assert_eq!(shortage(&[40], 3, &[45]), "");
        assert_eq!(shortage(&[], 3, &[45]), "");
        assert_eq!(shortage(&[500, 40], 2, &[20, 25]), "broker 2: 45 > 40");
        assert_eq!(shortage(&[25, 30, 30], 2, &[20, 20, 20]), "the cluster: 120 > 90");
        assert_eq!(shortage(&[25, 30, 30], 1, &[40]), "the largest partition: 40 > 30");
    }

    #[test]
    fn few_records_fit_a_nearly_full_disk() {
        assert_eq!(shortage(&[500, -20], 2, &[4]), "");
        assert_eq!(shortage(&[500, -50], 2, &[4]), "broker 2: 4 > 0");
    }

    #[test]
    fn batches_wait_only_for_the_disks_of_their_replicas() {
        let appends = [Append { topic: "a".into(), records: vec![0; 10].into(), ..Append::default() }];
        assert_eq!(disks(&[9, 500]).left_after(&appends), Err(1));
        assert_eq!(disks(&[30, 500]).left_after(&appends), Ok(20));
        assert!(disks(&[30, -5]).left_after(&appends).is_ok());
    }
}
