//! Lost disks, in every order in which the machines return. No other faults happen.

use ottla_io::sim::Dice;
use ottla_record::{Offset, Timestamp};

use super::truth::Truth;
use super::world::{Layout, World};

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
/// Longer than a fetch timeout and several elections.
const ELECTION_MS: i64 = 3000;

impl World {
    fn calm(seed: usize, layout: Layout) -> Self {
        let mut world = Self::with_layout(Dice::new(seed as u64), layout, None, false);
        (world.faults_ended, world.takes_snapshots, world.election_ms) = (true, false, 100);
        world
    }

    fn pass(&mut self, ms: i64) {
        self.run_until(Timestamp(self.now.0 + ms));
    }

    fn leader(&mut self) -> Option<i32> {
        (1..=self.machines.len() as i32)
            .find(|id| self.machine(*id).replica.as_ref().is_some_and(|replica| replica.raft.is_leader()))
    }

    fn acknowledge(&mut self, appends: u64) {
        let (wanted, begin) = (self.stats.acknowledged + appends, self.now);
        while self.stats.acknowledged < wanted {
            assert!(self.now - begin < 20_000, "the quorum commits nothing");
            self.pass(100);
        }
    }

    fn stop_all(&mut self) {
        (1..=self.machines.len() as i32).for_each(|id| self.stop(id));
        self.pass(100);
    }
}

fn three(is_dynamic: bool) -> Layout {
    Layout { machines: 3, voters: 3, is_dynamic }
}

/// A stopped cluster with its leader, a follower, and a follower that lacks acknowledged records.
fn stopped_cluster(seed: usize, is_dynamic: bool) -> (World, [i32; 3]) {
    let mut world = World::calm(seed, three(is_dynamic));
    (1..=3).for_each(|id| world.start(id));
    world.acknowledge(3);
    let leader = world.leader().unwrap();
    let nodes = [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
    world.stop(nodes[2]);
    world.acknowledge(3);
    world.stop_all();
    (world, nodes)
}

#[test]
fn last_copy_survives_every_order_of_return() {
    for is_dynamic in [false, true] {
        for wiped in [&[0][..], &[1], &[2], &[0, 2], &[1, 2]] {
            for (seed, order) in ORDERS.into_iter().enumerate() {
                let (mut world, nodes) = stopped_cluster(seed, is_dynamic);
                wiped.iter().for_each(|index| world.wipe(nodes[*index]));
                world.start(nodes[order[0]]);
                world.pass(300);
                world.start(nodes[order[1]]);
                world.pass(ELECTION_MS);
                let have_disks = wiped == [order[2]];
                assert_eq!(world.leader().is_some(), have_disks, "{wiped:?} wiped, order {order:?}");
                world.start(nodes[order[2]]);
                world.acknowledge(5);
                world.check_recovered();
                assert!(world.machines.iter().all(|machine| !machine.is_catching_up));
            }
        }
    }
}

#[test]
fn new_cluster_waits_for_all_voters_and_then_needs_a_majority() {
    for is_dynamic in [false, true] {
        let mut world = World::calm(1, Layout { machines: 5, voters: 5, is_dynamic });
        (1..=4).for_each(|id| world.start(id));
        world.pass(ELECTION_MS);
        assert_eq!(world.leader(), None);
        world.start(5);
        world.acknowledge(3);
        world.stop_all();
        (1..=3).for_each(|id| world.start(id));
        world.acknowledge(3);
    }
}

/// The new history is shorter or longer than the old one, and begins at offset 0 or after a common part.
#[test]
fn voter_that_was_given_up_stops_with_its_log_intact() {
    for seed in 0..16 {
        let [is_dynamic, is_longer, is_founded_again, was_leader] = [1, 2, 4, 8].map(|bit| seed & bit != 0);
        let (mut world, [leader, follower, lagging]) = stopped_cluster(seed, is_dynamic);
        let (survivor, wiped) = if was_leader { (leader, follower) } else { (follower, leader) };
        world.wipe(wiped);
        if is_founded_again {
            world.wipe(lagging);
        }
        (world.absent_voters, world.truth) = (vec![survivor], Truth::default());
        world.start(wiped);
        world.start(lagging);
        world.acknowledge(if is_longer { 15 } else { 1 });
        world.has_two_histories = true;
        world.start(survivor);
        let before = world.machine(survivor).replica.as_mut().unwrap().read_records(Offset(0), u32::MAX);
        world.pass(ELECTION_MS);
        // If the old history wins an election, the nodes of the new one stop.
        assert!(world.machines.iter().any(|machine| machine.replica.is_none()), "seed {seed}: no node stops");
        world.stop_all();
        world.start(survivor);
        let after = world.machine(survivor).replica.as_mut().unwrap().read_records(Offset(0), u32::MAX);
        assert!(after.starts_with(&before), "seed {seed}: the log was cut");
    }
}

#[test]
fn running_observer_stops_when_the_only_voter_returns_empty() {
    for restarts in [0, 2] {
        let mut world = World::calm(1, Layout { machines: 2, voters: 1, is_dynamic: false });
        world.start(2);
        for _ in 0..=restarts {
            world.start(1);
            world.pass(ELECTION_MS);
            world.stop(1);
        }
        world.wipe(1);
        world.cut.insert((2, 1));
        world.pass(100);
        (world.truth, world.has_two_histories) = (Truth::default(), true);
        world.start(1);
        world.pass(2 * ELECTION_MS);
        world.cut.clear();
        world.pass(ELECTION_MS);
        assert!(world.machine(2).replica.is_none() && world.stats.truncations == 0, "{restarts} restarts");
    }
}
