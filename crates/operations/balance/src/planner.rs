//! Finds a plan by local search: it goes through the partitions, and changes one replica or the leader where that lowers the
//! [cost](crate::cost). A pass takes time in proportion to replicas times brokers, and there are few passes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::cluster::{BrokerState, Cluster, Disk, FILL_MAX, Partition, PartitionId};
use crate::cost::{Cost, Load, Share, Tolerance, load_of};
use crate::plan::{BrokerLoad, Move, Obstacle, Plan};

const PASSES_MAX: usize = 20;
/// Smaller gains are errors of rounding.
const GAIN_MIN: f64 = 1e-12;
/// The least gain for which a replica is copied, for each share of a broker's disk that it takes. Without it, large partitions would
/// move for next to nothing.
const GAIN_PER_COPY: f64 = 0.01;

/// A plan after which brokers are within the tolerance, as far as single moves get them, and replicas are in as many racks as possible.
///
/// First it moves the replicas that are outside their topic's region, and those that overfill a disk. Apart from that, it leaves partitions alone that have a replica on a broker that takes none, or whose move would add to a lack of in-sync replicas.
pub fn balance(cluster: &Cluster, tolerance: Tolerance) -> Plan {
    balance_with_replicas(cluster, tolerance, |_| 0)
}

/// As [`balance`], and topics with a lower replication factor than `factor` says get as many more replicas as there is room for.
pub fn balance_with_replicas(
    cluster: &Cluster,
    tolerance: Tolerance,
    factor: impl Fn(&str) -> usize,
) -> Plan {
    let mut search = Search::new(cluster, &[], tolerance);
    let is_outside = |id: &PartitionId, broker: i32| !cluster.may_hold(broker, &id.topic);
    let obstacles = search.evacuate_all(&search.with_replica(is_outside), is_outside);
    let is_movable = |partition: &Partition| {
        let is_served = partition.replicas.iter().all(|&broker| cluster.is_serving(broker));
        is_served && !partition.is_reassigning && partition.leader.is_some()
    };
    let movable: Vec<usize> =
        (0..search.entries.len()).filter(|&at| is_movable(search.entries[at].partition)).collect();
    search.relieve_full_disks(&movable);
    for &at in &movable {
        let Entry { id, replicas, .. } = &search.entries[at];
        if !replicas.iter().any(|&broker| is_outside(id, broker)) {
            // A small cluster keeps fewer replicas.
            let _ = search.add_replicas(at, factor(&id.topic));
        }
    }
    search.share_out(tolerance);
    for _ in 0..PASSES_MAX {
        // Leaders first, since they move without a copy.
        search.settle_leaders(&movable);
        if movable.iter().filter(|&&at| search.improve_replicas(at)).count() == 0 {
            break;
        }
    }
    search.into_plan(obstacles)
}

/// A plan after which these brokers have no replica. It changes only their partitions, and keeps the number of replicas.
pub fn drain(cluster: &Cluster, brokers: &[i32]) -> Plan {
    let mut search = Search::new(cluster, brokers, Tolerance::Narrow);
    let is_drained = |_: &PartitionId, broker: i32| brokers.contains(&broker);
    let affected = search.with_replica(is_drained);
    let obstacles = search.evacuate_all(&affected, is_drained);
    let is_moved = |at: &usize| search.entries[*at].replicas != search.entries[*at].partition.replicas;
    let moved: Vec<usize> = affected.into_iter().filter(is_moved).collect();
    search.settle_leaders(&moved);
    search.into_plan(obstacles)
}

/// A plan after which each topic has at least the replication factor that `factor` says. It changes only partitions that have less.
pub fn replicate(cluster: &Cluster, factor: impl Fn(&str) -> usize) -> Plan {
    let mut search = Search::new(cluster, &[], Tolerance::Narrow);
    let short = search.with_replica(|id, _| cluster.partitions[id].replicas.len() < factor(&id.topic));
    let mut obstacles: BTreeMap<_, _> =
        search.evacuate_all(&short, |id, broker| !cluster.may_hold(broker, &id.topic)).into_iter().collect();
    for at in short {
        let Entry { id, partition, .. } = search.entries[at];
        if !obstacles.contains_key(id)
            && let Err(obstacle) = search.add_replicas(at, factor(&id.topic))
        {
            search.change(at, partition.replicas.clone());
            obstacles.insert(id.clone(), obstacle);
        }
    }
    search.into_plan(obstacles.into_iter().collect())
}

struct Entry<'a> {
    id: &'a PartitionId,
    partition: &'a Partition,
    /// Its replicas in the plan so far.
    replicas: Vec<i32>,
}

/// A broker that takes replicas.
struct Target {
    load: Load,
    share: Share,
    disk: Option<Disk>,
    /// Bytes that it copies. What leaves it does not count, since that may leave later.
    arriving: u64,
    /// With a load of more bytes, its disks are overfilled.
    bytes_max: f64,
}

struct Search<'a> {
    cluster: &'a Cluster,
    entries: Vec<Entry<'a>>,
    targets: BTreeMap<i32, Target>,
    /// The bytes of an average broker.
    bytes_mean: f64,
}

impl<'a> Search<'a> {
    fn new(cluster: &'a Cluster, drained: &[i32], tolerance: Tolerance) -> Self {
        let loads = Plan::default().loads(cluster);
        let serving =
            cluster.brokers.iter().filter(|(id, _)| cluster.is_serving(**id) && !drained.contains(id));
        let mut total = Load::default();
        for (_, load) in loads.iter().filter(|(id, _)| cluster.is_serving(**id) || drained.contains(id)) {
            total.iter_mut().zip(load_of(*load)).for_each(|(total, load)| *total += load);
        }
        let capacities: Vec<f64> =
            serving.clone().map(|(_, broker)| broker.disk.map_or(f64::INFINITY, Disk::capacity)).collect();
        let targets =
            serving.zip(Share::of_all(total, &capacities, tolerance)).map(|((&id, broker), share)| {
                let load = load_of(loads[&id]);
                let room =
                    broker.disk.map_or(f64::INFINITY, |disk| disk.capacity() * FILL_MAX - disk.used as f64);
                (id, Target { load, share, disk: broker.disk, arriving: 0, bytes_max: load[0] + room })
            });
        let entry = |(id, partition): (_, &'a Partition)| Entry {
            id,
            partition,
            replicas: partition.replicas.clone(),
        };
        let mut entries: Vec<Entry<'a>> = cluster.partitions.iter().map(entry).collect();
        entries.sort_by_cached_key(|entry| spread_order(entry.id));
        let bytes_mean = (total[0] / capacities.len().max(1) as f64).max(f64::from(16 << 20));
        Self { cluster, entries, targets: targets.collect(), bytes_mean }
    }

    /// Computes the shares anew, since added replicas are more load.
    fn share_out(&mut self, tolerance: Tolerance) {
        let total = std::array::from_fn(|kind| self.targets.values().map(|target| target.load[kind]).sum());
        let capacities: Vec<f64> =
            self.targets.values().map(|target| target.disk.map_or(f64::INFINITY, Disk::capacity)).collect();
        for (target, share) in self.targets.values_mut().zip(Share::of_all(total, &capacities, tolerance)) {
            target.share = share;
        }
    }

    /// What it costs to give a partition these replicas.
    fn cost(&self, at: usize, replicas: &[i32]) -> Cost {
        let entry = &self.entries[at];
        let mut cost = Cost::default();
        for (broker, change) in changes(entry.partition, &entry.replicas, replicas) {
            if let Some(target) = self.targets.get(&broker) {
                target.share.add_change(&mut cost, &target.load, &change);
            }
        }
        cost
    }

    fn change(&mut self, at: usize, replicas: Vec<i32>) {
        let entry = &mut self.entries[at];
        for (broker, change) in changes(entry.partition, &entry.replicas, &replicas) {
            let Some(target) = self.targets.get_mut(&broker) else { continue };
            target.load.iter_mut().zip(change).for_each(|(load, change)| *load += change);
            if !entry.partition.replicas.contains(&broker) {
                target.arriving = target.arriving.saturating_add_signed(change[0] as i64);
            }
        }
        entry.replicas = replicas;
    }

    /// The replicas with another broker at one place or behind the last, for each broker that may take the partition.
    fn replacements(&self, at: usize, place: usize) -> impl Iterator<Item = (Vec<i32>, bool)> {
        let Entry { id, partition, replicas } = &self.entries[at];
        let may_take = |broker: i32| !replicas.contains(&broker) && self.cluster.may_hold(broker, &id.topic);
        self.targets.iter().filter(move |(broker, _)| may_take(**broker)).map(move |(&broker, target)| {
            let fits = |disk: Disk| disk.has_room_for(target.arriving.saturating_add(partition.bytes));
            let mut replicas = replicas.clone();
            match replicas.get_mut(place) {
                Some(replica) => *replica = broker,
                None => replicas.push(broker),
            }
            let may_stay = partition.replicas.contains(&broker)
                && target.load[0] + partition.bytes as f64 <= target.bytes_max;
            (replicas, may_stay || target.disk.is_none_or(fits))
        })
    }

    /// The best of some replicas: racks count before the cost.
    fn best(&self, at: usize, candidates: impl Iterator<Item = Vec<i32>>) -> Option<Vec<i32>> {
        let rated = candidates.map(|replicas| {
            (self.cluster.pairs_in_one_rack(&replicas), self.cost(at, &replicas).rank(), replicas)
        });
        rated
            .min_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)))
            .map(|(_, _, replicas)| replicas)
    }

    /// The partitions that have such a replica.
    fn with_replica(&self, is_meant: impl Fn(&PartitionId, i32) -> bool) -> Vec<usize> {
        let has_one = |entry: &Entry<'_>| entry.replicas.iter().any(|&broker| is_meant(entry.id, broker));
        (0..self.entries.len()).filter(|&at| has_one(&self.entries[at])).collect()
    }

    /// Moves these replicas of the partitions. Returns the partitions that stay as they are, since not all of those can leave.
    fn evacuate_all(
        &mut self,
        partitions: &[usize],
        is_meant: impl Fn(&PartitionId, i32) -> bool,
    ) -> Vec<(PartitionId, Obstacle)> {
        let mut largest_first = partitions.to_vec();
        largest_first.sort_by_key(|&at| Reverse(self.entries[at].partition.bytes));
        let (cluster, mut obstacles) = (self.cluster, Vec::new());
        for at in largest_first {
            let id = self.entries[at].id;
            // The controller refuses an assignment with a cordoned or unregistered broker, so such replicas leave, too.
            let must_leave = |broker: i32| {
                let state = cluster.brokers.get(&broker).map(|broker| broker.state);
                is_meant(id, broker) || state.is_none_or(|state| state == BrokerState::Cordoned)
            };
            if let Err(obstacle) = self.evacuate(at, must_leave) {
                self.change(at, self.entries[at].partition.replicas.clone());
                obstacles.push((id.clone(), obstacle));
            }
        }
        obstacles.sort();
        obstacles
    }

    fn evacuate(&mut self, at: usize, must_leave: impl Fn(i32) -> bool) -> Result<(), Obstacle> {
        let partition = self.entries[at].partition;
        if partition.is_reassigning {
            return Err(Obstacle::Reassigning);
        }
        partition.leader.ok_or(Obstacle::NoLeader)?;
        let mut places = (0..partition.replicas.len()).filter(|&place| must_leave(partition.replicas[place]));
        places.try_for_each(|place| self.best_at(at, place).map(|best| self.change(at, best)))
    }

    fn add_replicas(&mut self, at: usize, factor: usize) -> Result<(), Obstacle> {
        (self.entries[at].replicas.len()..factor)
            .try_for_each(|place| self.best_at(at, place).map(|best| self.change(at, best)))
    }

    /// The best replicas with another broker at one place.
    fn best_at(&self, at: usize, place: usize) -> Result<Vec<i32>, Obstacle> {
        let has_region = self.cluster.regions.contains_key(&self.entries[at].id.topic);
        let too_few = if has_region { Obstacle::RegionTooSmall } else { Obstacle::TooFewBrokers };
        self.replacements(at, place).next().ok_or(too_few)?;
        let fitting = self.replacements(at, place).filter_map(|(replicas, fits)| fits.then_some(replicas));
        self.best(at, fitting).ok_or(Obstacle::NoRoom)
    }

    /// Moves replicas off overfilled disks, the largest first. A new broker can take only one replica of a partition, so the
    /// fullest broker gives it, and one that has room again leaves the other partitions to the rest.
    fn relieve_full_disks(&mut self, partitions: &[usize]) {
        let mut largest_first = partitions.to_vec();
        largest_first.retain(|&at| self.entries[at].partition.bytes > 0);
        largest_first.sort_by_key(|&at| Reverse(self.entries[at].partition.bytes));
        for at in largest_first {
            let replicas = self.entries[at].replicas.clone();
            let excess = |place: usize| {
                self.targets.get(&replicas[place]).map_or(0.0, |target| target.load[0] - target.bytes_max)
            };
            let mut places: Vec<usize> = (0..replicas.len()).filter(|&place| excess(place) > 0.0).collect();
            places.sort_by(|&one, &other| excess(other).total_cmp(&excess(one)));
            for place in places {
                if let Ok(best) = self.best_at(at, place)
                    && self.cluster.pairs_in_one_rack(&best) <= self.cluster.pairs_in_one_rack(&replicas)
                {
                    self.change(at, best);
                }
            }
        }
    }

    /// Moves one replica of a partition, if that is worth it.
    fn improve_replicas(&mut self, at: usize) -> bool {
        let Entry { partition, replicas, .. } = &self.entries[at];
        let is_behind =
            |broker: &i32| partition.replicas.contains(broker) && !partition.in_sync.contains(broker);
        let keeps_only_sound = |place: &usize| {
            replicas.iter().enumerate().all(|(other, broker)| other == *place || !is_behind(broker))
        };
        let pairs = self.cluster.pairs_in_one_rack(replicas);
        let gain_min = GAIN_MIN + GAIN_PER_COPY * partition.bytes as f64 / self.bytes_mean;
        let is_worth = |candidate: &Vec<i32>| {
            let is_cheaper = self.cost(at, candidate).excess < -gain_min;
            (is_cheaper || pairs > 0)
                && self.cluster.pairs_in_one_rack(candidate) < pairs + usize::from(is_cheaper)
        };
        let candidates =
            (0..replicas.len()).filter(keeps_only_sound).flat_map(|place| self.replacements(at, place));
        let best = self
            .best(at, candidates.filter_map(|(replicas, fits)| fits.then_some(replicas)).filter(is_worth));
        best.map(|best| self.change(at, best)).is_some()
    }

    fn settle_leaders(&mut self, partitions: &[usize]) {
        for _ in 0..PASSES_MAX {
            if partitions.iter().filter(|&&at| self.improve_leader(at)).count() == 0 {
                return;
            }
        }
    }

    fn improve_leader(&mut self, at: usize) -> bool {
        let Entry { partition, replicas, .. } = &self.entries[at];
        let may_lead = |place: &usize| {
            let broker = &replicas[*place];
            self.targets.contains_key(broker)
                && (partition.in_sync.contains(broker) || !partition.replicas.contains(broker))
        };
        let candidates = (1..replicas.len()).filter(may_lead).map(|place| {
            let mut replicas = replicas.clone();
            replicas.swap(0, place);
            replicas
        });
        let best = self.best(at, candidates.filter(|replicas| self.cost(at, replicas).excess < -GAIN_MIN));
        best.map(|best| self.change(at, best)).is_some()
    }

    fn into_plan(self, obstacles: Vec<(PartitionId, Obstacle)>) -> Plan {
        let moves = self.entries.into_iter().filter_map(|Entry { id, partition, replicas }| {
            let one = Move {
                partition: id.clone(),
                from: partition.replicas.clone(),
                to: replicas,
                bytes: partition.bytes,
            };
            (one.to.first() != one.from.first() || one.destinations().next().is_some()).then_some(one)
        });
        Plan { moves: moves.collect(), obstacles }
    }
}

/// How the load of each broker changes between two assignments of a partition.
fn changes<'a>(
    partition: &'a Partition,
    old: &'a [i32],
    new: &'a [i32],
) -> impl Iterator<Item = (i32, Load)> + 'a {
    let place =
        |replicas: &[i32], broker| replicas.iter().position(|&other| other == broker).map(|place| place == 0);
    let load = |is_leader: Option<bool>| {
        is_leader.map(|is_leader| load_of(BrokerLoad::of(partition, is_leader))).unwrap_or_default()
    };
    let brokers = old.iter().chain(new.iter().filter(|broker| !old.contains(broker)));
    brokers.filter_map(move |&broker| {
        let (before, after) = (place(old, broker), place(new, broker));
        (before != after).then(|| {
            let (before, after) = (load(before), load(after));
            (broker, std::array::from_fn(|kind| after[kind] - before[kind]))
        })
    })
}

/// An order in which each stretch has an even share of each topic's partitions, so that a new broker gets some of each topic, and not
/// all of the first. Steps of the golden ratio do that.
fn spread_order(id: &PartitionId) -> u64 {
    const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
    let start = id
        .topic
        .bytes()
        .fold(0_u64, |hash, byte| (hash.rotate_left(23) ^ u64::from(byte)).wrapping_mul(GOLDEN));
    start.wrapping_add(u64::from(id.index.unsigned_abs()).wrapping_mul(GOLDEN))
}
