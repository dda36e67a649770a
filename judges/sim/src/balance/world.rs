//! A model of a cluster that reassigns partitions as Kafka's controller does.

use std::collections::{BTreeMap, BTreeSet};

use ottla_balance::{Broker, BrokerState, Cluster, Disk, Move, Partition, PartitionId, Traffic};
use ottla_io::sim::Dice;

pub(super) struct World {
    racks: BTreeMap<i32, Option<String>>,
    capacities: BTreeMap<i32, u64>,
    down: BTreeSet<i32>,
    cordoned: Option<i32>,
    partitions: BTreeMap<PartitionId, Partition>,
    /// The new replicas of the partitions that move.
    targets: BTreeMap<PartitionId, Vec<i32>>,
    topics: u32,
    /// Whether some disks have little room.
    pub(super) is_tight: bool,
}

impl World {
    /// Topics of all sizes, on some of the brokers, and without regard to racks.
    pub(super) fn new(dice: &mut Dice) -> Self {
        let (brokers, racks) = (dice.between(2, 7) as i32, *dice.pick(&[0, 0, 0, 2, 3]));
        let mut world = Self {
            racks: (1..=brokers)
                .map(|id| (id, (racks > 0).then(|| format!("rack-{}", id % racks))))
                .collect(),
            capacities: BTreeMap::new(),
            down: BTreeSet::new(),
            cordoned: None,
            partitions: BTreeMap::new(),
            targets: BTreeMap::new(),
            topics: 0,
            is_tight: dice.one_in(4),
        };
        let used: Vec<i32> = (1..=dice.between(1, brokers as u64) as i32).collect();
        (0..dice.between(1, 20)).for_each(|_| world.create_topic(dice, &used));
        let used = world.used();
        let mean = used.values().sum::<u64>() / brokers as u64;
        let capacity = |(&id, &used): (&i32, &u64)| {
            (id, if world.is_tight { used + mean * dice.between(1, 30) / 20 } else { 1 << 50 })
        };
        world.capacities = used.iter().map(capacity).collect();
        world
    }

    fn create_topic(&mut self, dice: &mut Dice, brokers: &[i32]) {
        self.topics += 1;
        let (factor, size, rate) = (dice.between(1, 3), 1 << dice.between(10, 30), 1 << dice.between(0, 20));
        for index in 0..dice.between(1, 60) as i32 {
            let mut replicas = Vec::new();
            while replicas.len() < brokers.len().min(factor as usize) {
                replicas.extend(Some(*dice.pick(brokers)).filter(|broker| !replicas.contains(broker)));
            }
            let traffic = Some(Traffic { bytes_in: dice.below(rate), bytes_out: dice.below(3 * rate) });
            let partition =
                Partition { replicas, bytes: size + dice.below(size), traffic, ..Partition::default() };
            self.partitions
                .insert(PartitionId { topic: format!("topic-{}", self.topics).into(), index }, partition);
        }
    }

    fn used(&self) -> BTreeMap<i32, u64> {
        let mut used: BTreeMap<i32, u64> = self.racks.keys().map(|&id| (id, 0)).collect();
        for partition in self.partitions.values() {
            partition.replicas.iter().for_each(|&broker| *used.entry(broker).or_default() += partition.bytes);
        }
        used
    }

    fn takes_replicas(&self, broker: i32) -> bool {
        !self.down.contains(&broker) && self.cordoned != Some(broker)
    }

    pub(super) fn survey(&self) -> Cluster {
        let broker = |(id, used): (i32, u64)| {
            let state = match id {
                _ if self.down.contains(&id) => BrokerState::Down,
                _ if self.cordoned == Some(id) => BrokerState::Cordoned,
                _ => BrokerState::Serving,
            };
            let disk = Some(Disk { used, free: self.capacities[&id].saturating_sub(used) });
            (id, Broker { rack: self.racks[&id].clone(), state, disk })
        };
        let partition = |(id, partition): (&PartitionId, &Partition)| {
            let in_sync: Vec<i32> =
                partition.replicas.iter().copied().filter(|broker| !self.down.contains(broker)).collect();
            let replicas = self.targets.get(id).unwrap_or(&partition.replicas).clone();
            let is_reassigning = self.is_reassigning(id);
            (
                id.clone(),
                Partition {
                    replicas,
                    leader: in_sync.first().copied(),
                    in_sync,
                    is_reassigning,
                    ..*partition
                },
            )
        };
        Cluster {
            brokers: self.used().into_iter().map(broker).collect(),
            partitions: self.partitions.iter().map(partition).collect(),
            regions: BTreeMap::new(),
        }
    }

    pub(super) fn is_reassigning(&self, partition: &PartitionId) -> bool {
        self.targets.contains_key(partition)
    }

    pub(super) fn cordon_any(&mut self, dice: &mut Dice) -> i32 {
        *self.cordoned.insert(dice.between(1, self.racks.len() as u64) as i32)
    }

    pub(super) fn begin(&mut self, one: &Move) -> Result<(), String> {
        let partition =
            self.partitions.get(&one.partition).ok_or_else(|| format!("{one:?} is of a deleted topic"))?;
        if partition.replicas != one.from || self.is_reassigning(&one.partition) {
            return Err(format!("{one:?} undoes another tool's change"));
        }
        if one.to.iter().collect::<BTreeSet<_>>().len() != partition.replicas.len() {
            return Err(format!("{one:?} changes the replication factor"));
        }
        if !one.destinations().all(|broker| self.takes_replicas(broker))
            || self.cordoned.is_some_and(|id| one.to.contains(&id))
        {
            return Err(format!("{one:?} names a broker that takes no replicas"));
        }
        self.targets.insert(one.partition.clone(), one.to.clone());
        Ok(())
    }

    pub(super) fn cancel(&mut self, partition: &PartitionId) {
        self.targets.remove(partition);
    }

    /// Completes some of the reassignments that have a leader and all their destinations.
    pub(super) fn copy(&mut self, dice: &mut Dice) -> Result<(), String> {
        let mut used = self.used();
        for (id, target) in self.targets.clone() {
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            let destinations: Vec<i32> =
                target.iter().copied().filter(|broker| !partition.replicas.contains(broker)).collect();
            let has_leader = partition.replicas.iter().any(|broker| !self.down.contains(broker));
            if !has_leader && dice.one_in(10) {
                self.down.clear();
            }
            if !has_leader || destinations.iter().any(|broker| self.down.contains(broker)) || dice.one_in(4) {
                continue;
            }
            for broker in destinations {
                let used = used.entry(broker).or_default();
                *used += partition.bytes;
                if *used > self.capacities[&broker] {
                    return Err(format!("{id} overfills the disk of broker {broker}"));
                }
            }
            partition.replicas = target;
            self.targets.remove(&id);
        }
        Ok(())
    }

    /// One fault or change. Returns its description.
    pub(super) fn disturb(&mut self, dice: &mut Dice) -> String {
        let broker = dice.between(1, self.racks.len() as u64) as i32;
        let open: Vec<i32> = self.racks.keys().copied().filter(|&id| self.takes_replicas(id)).collect();
        let Some(id) =
            self.partitions.keys().nth(dice.below(self.partitions.len().max(1) as u64) as usize).cloned()
        else {
            return "nothing happens".to_owned();
        };
        match dice.below(6) {
            0 => {
                self.down.insert(broker);
                format!("broker {broker} stops")
            }
            // A topic's records would fill a tight disk without any move.
            1 if !open.is_empty() && !self.is_tight => {
                self.create_topic(dice, &open);
                format!("topic {} is created", self.topics)
            }
            2 => {
                self.partitions.retain(|other, _| other.topic != id.topic);
                self.targets.retain(|other, _| other.topic != id.topic);
                format!("{} is deleted", id.topic)
            }
            3 if !self.is_reassigning(&id) => {
                self.partitions.entry(id.clone()).and_modify(|partition| partition.replicas.rotate_left(1));
                format!("another tool reorders {id}")
            }
            _ => {
                self.down.clear();
                "all brokers run".to_owned()
            }
        }
    }

    /// Starts all brokers, and lets the reassignments end.
    pub(super) fn calm_down(&mut self, dice: &mut Dice) -> Result<(), String> {
        self.down.clear();
        while !self.targets.is_empty() {
            self.copy(dice)?;
        }
        Ok(())
    }

    /// Whether nothing stands in the way of even brokers: no racks, no tight disk, and partitions that are small beside a broker.
    pub(super) fn can_be_even(&self) -> bool {
        let brokers = self.racks.len() as u64;
        let mean = self.used().values().sum::<u64>() / brokers;
        let is_fine = self.partitions.values().all(|partition| partition.bytes * 20 < mean);
        let is_large = self.partitions.len() as u64 >= 40 * brokers && mean > 64 << 20;
        !self.is_tight && self.racks.values().all(Option::is_none) && is_fine && is_large
    }
}
