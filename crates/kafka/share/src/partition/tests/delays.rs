//! Delays of records that members give back.

use super::*;

const DELAY: RetryDelay = RetryDelay { first_ms: 1000, growth_permille: 3000, max_ms: 5000 };
const WITH_DELAY: ShareLimits = ShareLimits { retry_delay: DELAY, ..LIMITS };

fn scene(stored: &[(i64, i64, i8, i16)]) -> Scene {
    Scene::limited(WITH_DELAY, &[(0, 0)], Some(0), stored)
}

impl Scene {
    /// Asserts that record 0 comes after exactly this time, and that waiting fetches are woken then.
    fn expect_after(&mut self, milliseconds: i64, delivery_count: i16) {
        self.pass(milliseconds - 1);
        assert_eq!(self.fetch("a", 500), []);
        assert_eq!(self.partition.poll_timeout(), Some(Timestamp(self.now.0 + 1)));
        self.has_woken = false;
        self.pass(1);
        assert!(self.has_woken);
        assert_eq!(self.fetch("a", 500), [(0, 0, delivery_count)]);
    }
}

#[test]
fn delay_grows_up_to_its_limit() {
    assert_eq!([0, 1, 2, 3, i16::MAX].map(|count| DELAY.after(count)), [0, 1000, 3000, 5000, 5000]);
    let slow = RetryDelay { first_ms: 1, growth_permille: 1500, max_ms: i64::MAX };
    assert_eq!([1, 2, 3, 5].map(|count| slow.after(count)), [1, 1, 2, 5]);
    assert_eq!(RetryDelay::NONE.after(3), 0);
}

#[test]
fn release_expired_lock_and_leaving_member_all_delay() {
    let mut scene = scene(&[]);
    scene.fetch("a", 500);
    scene.acknowledge("a", &[(0, 0, &[RELEASE])]);
    scene.expect_after(1000, 2);
    scene.pass(30_000);
    scene.expect_after(3000, 3);
    scene.release("a");
    scene.expect_after(5000, 4);
}

#[test]
fn later_records_pass_a_delayed_one_until_the_window_is_full() {
    let mut scene = Scene::limited(WITH_DELAY, &[(0, 0), (1, 199), (200, 209)], Some(0), &[]);
    scene.fetch("a", 1);
    scene.acknowledge("a", &[(0, 0, &[RELEASE])]);
    assert_eq!(scene.fetch("a", 500), [(1, 199, 1)]);
    scene.acknowledge("a", &[(1, 199, &[ACCEPT])]);
    assert!(!scene.partition.can_acquire());
    scene.expect_after(1000, 2);
}

#[test]
fn new_leader_begins_delays_again() {
    scene(&[(0, 0, 0, 2)]).expect_after(3000, 3);
}

#[test]
fn reload_on_the_same_leader_continues_delays() {
    let former = scene(&[(0, 0, 0, 2)]);
    let stored = StoredState {
        state_epoch: 3,
        start_offset: Some(Offset(0)),
        batches: vec![StateBatch {
            first_offset: Offset(0),
            last_offset: Offset(0),
            delivery_state: 0,
            delivery_count: 2,
        }],
    };
    for (state_epoch, left) in [(3, 1000), (4, 3000)] {
        let mut scene = scene(&[]);
        scene.now.0 += 2000;
        let stored = StoredState { state_epoch, ..stored.clone() };
        scene.partition = SharePartition::new(scene.now, WITH_DELAY, LeaderEpoch(7), &stored, Offset(0));
        scene.partition.continue_delays(scene.now, &former.partition);
        scene.expect_after(left, 3);
    }
}

#[test]
fn changed_keys_apply_to_running_delays() {
    let mut scene = scene(&[(0, 0, 0, 3)]);
    scene.partition.set_limits(LIMITS);
    scene.pass(0);
    assert_eq!(scene.fetch("a", 500), [(0, 0, 4)]);
}
