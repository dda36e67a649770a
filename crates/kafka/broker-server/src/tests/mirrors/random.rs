//! Two clusters of three brokers that follow each other in turn, with elections, lost records and power losses on both sides. A seed
//! decides the order of everything.

use ottla_record::Batches;

use super::*;

const BROKERS: [i32; 3] = [1, 2, 3];

struct Random(u64);

impl Random {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % count
    }
}

/// A cluster with one partition. The test is its controller.
struct Cluster {
    rigs: Vec<Rig>,
    partition: PartitionRecord,
    phase: Option<Phase>,
    cut: Option<Cut>,
}

impl Cluster {
    fn new(leader_epoch: i32, phase: Option<Phase>) -> Self {
        let rigs = BROKERS.iter().map(|id| Rig::with_config(&format!("node.id={id}\n"))).collect();
        let partition = PartitionRecord {
            replicas: BROKERS.into(),
            isr: BROKERS.into(),
            leader_epoch,
            ..partition_record(TOPIC_ID, 0)
        };
        let mut cluster = Self { rigs, partition, phase, cut: None };
        cluster.publish();
        cluster
    }

    fn publish(&mut self) {
        self.partition.partition_epoch += 1;
        let cut = self.cut.as_ref().map(|cut| Entry::cut(TOPIC, 0, Some(cut)));
        let entries: Vec<Entry> = self.phase.map(in_phase).into_iter().chain(cut).collect();
        self.rigs.iter().for_each(|rig| publish_partition(rig, self.partition.clone(), entries.clone()));
    }

    fn begin_epoch(&mut self) {
        self.partition.leader_epoch += 1;
        self.publish();
    }

    fn enter(&mut self, phase: Option<Phase>) {
        self.phase = phase;
        self.cut.take_if(|_| phase.is_none_or(|phase| phase == Phase::Ending));
        self.begin_epoch();
    }

    fn leader(&self) -> &Rig {
        &self.rigs[self.partition.leader as usize - 1]
    }

    /// A follower fetches once. It is in sync again if it has all records.
    fn replicate(&mut self, broker: i32) {
        if broker == self.partition.leader {
            return;
        }
        let follower = &self.rigs[broker as usize - 1];
        let has_all = follower.partition(0).fetch_once_from(&self.leader().partition(0));
        if has_all && !self.partition.isr.contains(&broker) {
            self.partition.isr.push(broker);
            self.publish();
        }
    }

    fn replicate_all(&mut self) {
        BROKERS.iter().cycle().take(18).for_each(|broker| self.replicate(*broker));
    }

    fn elect(&mut self, broker: i32, is_clean: bool) {
        if is_clean && !self.partition.isr.contains(&broker) {
            return;
        }
        if !is_clean {
            self.partition.isr = vec![broker];
        }
        self.partition.leader = broker;
        self.begin_epoch();
    }

    /// A follower loses what it has not flushed, and so its place among the in-sync replicas.
    fn lose_power(&mut self, broker: i32) {
        if broker == self.partition.leader {
            return;
        }
        let rig = self.rigs.remove(broker as usize - 1);
        self.rigs.insert(
            broker as usize - 1,
            Rig::on(rig.disk.crash(3), rig.clock, &format!("node.id={broker}\n")),
        );
        self.partition.isr.retain(|other| *other != broker);
        self.publish();
    }
}

/// The batches of a replica with their offsets and epochs.
fn log_of(rig: &Rig) -> Vec<(i64, i32, u32)> {
    let bytes = rig.partition(0).all_batches();
    Batches::new(&bytes)
        .flatten()
        .map(|batch| (batch.base_offset.0, batch.partition_leader_epoch.0, batch.crc))
        .collect()
}

struct World {
    random: Random,
    source: Cluster,
    target: Cluster,
    written: i64,
    /// The checksum of the batch at each offset and epoch.
    contents: BTreeMap<(i64, i32), u32>,
    cuts: usize,
}

impl World {
    async fn step(&mut self) {
        let broker = BROKERS[self.random.below(3)];
        match self.random.below(24) {
            0..5 => {
                self.written += 1;
                let batch = batch_at(
                    1 + self.random.below(3),
                    Timestamp(NOW.0 + self.written),
                    BatchSettings::default(),
                );
                self.source.leader().append_batch(0, &batch);
            }
            5..10 => self.source.replicate(broker),
            10..13 => self.target.replicate(broker),
            13..17 => self.copy().await,
            17 => self.source.elect(broker, true),
            18 | 19 => self.source.elect(broker, false),
            20 | 21 => self.target.elect(broker, true),
            22 => self.target.lose_power(broker),
            _ => self.source.lose_power(broker),
        }
    }

    /// The mirror's leader copies. It never loses a record, unless a cut is accepted.
    async fn copy(&mut self) {
        let before = log_of(self.target.leader());
        let status = copy(self.source.leader(), self.target.leader()).await;
        assert!(log_of(self.target.leader()).starts_with(&before));
        let is_prefix = log_of(self.source.leader()).starts_with(&before);
        assert_eq!(status.state() == State::Diverged, !is_prefix, "{status:?}");
        if status.state() == State::Diverged && status.is_replicated {
            let (offset, end_offset) = (Offset(status.diverging_offset), Offset(status.end_offset));
            self.target.cut = Some(Cut { offset, end_offset, last_epoch: LeaderEpoch(status.last_epoch) });
            self.target.begin_epoch();
            self.cuts += 1;
            let source = log_of(self.source.leader());
            let common = before.iter().zip(&source).take_while(|(one, other)| one == other).count();
            assert_eq!(
                log_of(self.target.leader()),
                before[..common],
                "the cut removes what only the mirror has"
            );
        }
    }

    fn check_contents(&mut self) {
        for (offset, epoch, crc) in self.source.rigs.iter().chain(&self.target.rigs).flat_map(log_of) {
            assert_eq!(
                *self.contents.entry((offset, epoch)).or_insert(crc),
                crc,
                "offset {offset} of epoch {epoch}"
            );
        }
    }

    /// Promotes the target, after a complete copy or at once, and lets the source follow it.
    async fn switch(&mut self, is_complete: bool) {
        for _ in 0..if is_complete { 3 } else { 0 } {
            self.source.replicate_all();
            self.copy().await;
            self.target.replicate_all();
        }
        self.target.enter(Some(Phase::Stopped));
        self.target.replicate_all();
        let kept = log_of(if is_complete { &self.source } else { &self.target }.leader());
        for phase in [Some(Phase::Ending), None] {
            self.target.elect(BROKERS[self.random.below(3)], true);
            self.target.enter(phase);
        }
        self.target.rigs.iter().for_each(|rig| assert_eq!(log_of(rig), kept));
        self.source.partition.leader_epoch = self.target.partition.leader_epoch + EPOCH_LEAD;
        self.source.enter(Some(Phase::Following));
        std::mem::swap(&mut self.source, &mut self.target);
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_of_both_clusters_agree_after_each_promotion() {
    let mut cuts = 0;
    for seed in 0..12 {
        let (source, target) = (Cluster::new(0, None), Cluster::new(EPOCH_LEAD, Some(Phase::Following)));
        let mut world =
            World { random: Random(seed), source, target, written: 0, contents: BTreeMap::new(), cuts: 0 };
        for _ in 0..4 {
            for _ in 0..60 {
                world.step().await;
                world.check_contents();
            }
            let is_complete = world.random.below(3) > 0;
            world.switch(is_complete).await;
        }
        cuts += world.cuts;
    }
    assert!(cuts > 5, "only {cuts} cuts were tried");
}
