//! Records that get dead letters.

use super::DeadLetterCause::{DeliveryLimit, Rejected};
use super::*;

const WITH_LETTERS: ShareLimits = ShareLimits { has_dead_letters: true, delivery_count_limit: 2, ..LIMITS };

fn scene(stored: &[(i64, i64, i8, i16)]) -> Scene {
    Scene::limited(WITH_LETTERS, &[(0, 9)], Some(0), stored)
}

impl Scene {
    /// First and last offsets, delivery counts and causes of the letters that are asked for.
    fn asked(&self) -> Vec<(i64, i64, i16, DeadLetterCause)> {
        self.letters
            .iter()
            .map(|of| (of.range.first.0, of.range.last.0, of.delivery_count, of.cause))
            .collect()
    }

    fn write_letters(&mut self, written_to: Option<i64>) {
        assert!(!std::mem::take(&mut self.letters).is_empty(), "no letters are asked for");
        let outcome = self.partition.handle_dead_letters(self.now, written_to.map(Offset));
        self.settle(outcome);
    }

    fn stored_states(&self) -> Vec<(i64, i64, i8)> {
        let batches = self.writes.iter().flat_map(|write| &write.batches);
        batches.map(|batch| (batch.first_offset.0, batch.last_offset.0, batch.delivery_state)).collect()
    }
}

#[test]
fn rejected_record_is_stored_as_archiving_then_lettered_then_archived() {
    let mut scene = scene(&[]);
    scene.fetch("a", 500);
    scene.answers = None;
    scene.acknowledge("a", &[(4, 5, &[REJECT])]);
    assert_eq!((scene.stored_states(), scene.asked()), (vec![(4, 5, 3)], vec![]));
    assert_eq!(scene.writes[0].delivery_complete_count, 0);
    scene.answer(Ok(()));
    assert_eq!(scene.asked(), [(4, 5, 1, Rejected)]);
    scene.write_letters(Some(5));
    assert_eq!(scene.stored_states(), [(4, 5, 4)]);
    assert_eq!(scene.writes[0].delivery_complete_count, 2);
}

#[test]
fn last_release_and_last_expired_lock_get_letters_but_gaps_do_not() {
    let mut scene = scene(&[(0, 9, 0, 1)]);
    scene.fetch("a", 500);
    scene.acknowledge("a", &[(0, 2, &[RELEASE, 0, REJECT]), (4, 9, &[ACCEPT])]);
    assert_eq!(scene.asked(), [(0, 0, 2, DeliveryLimit), (2, 2, 2, Rejected)]);
    scene.write_letters(Some(2));
    scene.pass(30_000);
    assert_eq!(scene.asked(), [(3, 3, 2, DeliveryLimit)]);
    scene.write_letters(Some(3));
    assert_eq!(scene.summary(), "at 10");
}

#[test]
fn failed_letters_hold_the_start_offset_and_are_repeated_after_growing_pauses() {
    let mut scene = scene(&[]);
    scene.fetch("a", 500);
    scene.acknowledge("a", &[(0, 3, &[REJECT]), (4, 9, &[ACCEPT])]);
    for pause in [100, 200, 400] {
        scene.write_letters(None);
        scene.pass(pause - 1);
        assert_eq!((scene.asked(), scene.partition.start_offset()), (vec![], Offset(0)));
        scene.pass(1);
    }
    scene.write_letters(Some(1));
    assert_eq!((scene.asked(), scene.partition.start_offset()), (vec![(2, 3, 1, Rejected)], Offset(2)));
}

#[test]
fn letter_of_an_expired_lock_waits_until_the_state_is_stored() {
    let mut scene = scene(&[(0, 9, 0, 1)]);
    scene.fetch("a", 500);
    scene.answers = Some(Err(ErrorCode::CoordinatorNotAvailable));
    scene.pass(30_000);
    assert_eq!((scene.summary(), scene.asked()), ("0-9 archiving 2".to_owned(), vec![]));
    scene.answers = Some(Ok(()));
    scene.pass(100);
    assert_eq!(scene.asked(), [(0, 9, 2, DeliveryLimit)]);
}

#[test]
fn new_leader_writes_stored_letters_even_if_the_group_has_no_more() {
    let limits = ShareLimits { has_dead_letters: false, ..WITH_LETTERS };
    let mut scene = Scene::limited(limits, &[(0, 9)], Some(0), &[(0, 0, 3, 1), (1, 1, 3, 2)]);
    scene.pass(0);
    assert_eq!(scene.asked(), [(0, 0, 1, Rejected), (1, 1, 2, DeliveryLimit)]);
    assert_eq!(scene.fetch("a", 500), [(2, 9, 1)]);
}

#[test]
fn letters_outlast_the_retention_of_their_records() {
    let mut scene = scene(&[(0, 1, 0, 1), (2, 2, 3, 1)]);
    scene.pass(0);
    scene.partition.handle_log_start(Offset(20));
    assert_eq!(
        (scene.partition.start_offset(), scene.partition.next_fetch_offset()),
        (Offset(2), Offset(20))
    );
    scene.write_letters(Some(2));
    assert_eq!(scene.summary(), "at 20");
}
