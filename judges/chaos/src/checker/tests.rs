//! Each test plants a fault in a history that is right.

use super::FaultKind::{Aborted, Doubled, Lost, Moved, Phantom, Reordered, Torn};
use super::*;

/// The producer `p` has 1 to 3 acknowledged and no answer for 4. `t` has committed 1, aborted 2, and no answer for the commit of 3.
const HISTORY: &str = "\
sent p 0 1, acknowledged p 0 1 0, sent p 0 2, acknowledged p 0 2 -1, sent p 0 3, acknowledged p 0 3 -1, sent p 0 4, \
begun t 1, sent t 1 1, sent t 2 1, committed t 1, \
begun t 2, sent t 1 2, aborted t 2, acknowledged t 1 2 -1, \
begun t 3, sent t 1 3, sent t 2 3, acknowledged t 1 3 -1, acknowledged t 2 3 -1";

const RIGHT: &str = "p 0 1, p 0 2, p 0 3, t 1 1, t 2 1";

fn expected() -> Expected {
    let events: Vec<Event> = HISTORY.split(", ").map(|line| line.parse().unwrap()).collect();
    Expected::sent_by(&["p", "t"], &events)
}

/// Records in the partitions of their lanes, with offsets that count through all.
fn topic(ids: &str) -> Vec<Stored> {
    let stored = |(offset, id): (i64, &str)| {
        let Ok(Event::Sent(id)) = format!("sent {id}").parse() else { panic!("{id} is no id") };
        Stored { partition: id.lane, offset, id }
    };
    (0..).zip(ids.split(", ")).map(stored).collect()
}

#[track_caller]
fn assert_faults(found: &[Fault], planted: &[(FaultKind, &str)]) {
    let found: Vec<_> = found.iter().map(|fault| (fault.kind, fault.id.to_string())).collect();
    let planted: Vec<_> = planted.iter().map(|(kind, id)| (*kind, (*id).to_owned())).collect();
    assert_eq!(found, planted);
}

#[track_caller]
fn check(promise: Promise, ids: &str, planted: &[(FaultKind, &str)]) {
    assert_faults(&check_topic(&expected(), promise, &topic(ids)), planted);
}

/// `reads` are offsets of [`RIGHT`], `assigned`, or ids that it does not have.
#[track_caller]
fn check_reads(reads: &str, planted: &[(FaultKind, &str)]) {
    let right = topic(RIGHT);
    let event = |read: &str| {
        let consumer = "c".to_owned();
        match read.parse::<usize>() {
            Ok(offset) => Event::Read { consumer, record: right[offset].clone() },
            Err(_) if read == "assigned" => Event::Assigned { consumer, partition: 0 },
            Err(_) => Event::Read { consumer, record: topic(read).remove(0) },
        }
    };
    let events: Vec<Event> = reads.split(", ").map(event).collect();
    assert_faults(&check_consumer("c", &events, &expected(), &right), planted);
}

#[test]
fn records_without_an_answer_may_be_missing_or_there_or_late() {
    check(Promise::ExactlyOnce, RIGHT, &[]);
    check(Promise::ExactlyOnce, "p 0 1, p 0 2, p 0 4, p 0 3, t 1 1, t 2 1, t 1 3, t 2 3", &[]);
}

#[test]
fn acknowledged_record_is_lost() {
    check(Promise::ExactlyOnce, "p 0 1, p 0 3, t 1 1, t 2 1", &[(Lost, "p 0 2")]);
    check(Promise::AtLeastOnce, "p 0 1, p 0 2, t 1 1, t 2 1", &[(Lost, "p 0 3")]);
}

#[test]
fn committed_record_is_lost() {
    check(Promise::ExactlyOnce, "p 0 1, p 0 2, p 0 3, t 1 1", &[(Lost, "t 2 1")]);
}

#[test]
fn record_is_doubled_even_if_it_had_no_answer() {
    check(Promise::ExactlyOnce, &format!("{RIGHT}, p 0 2"), &[(Doubled, "p 0 2")]);
    check(Promise::ExactlyOnce, &format!("{RIGHT}, p 0 4, p 0 4"), &[(Doubled, "p 0 4")]);
}

#[test]
fn at_least_once_allows_late_repeats() {
    check(Promise::AtLeastOnce, &format!("{RIGHT}, p 0 2"), &[]);
}

#[test]
fn records_are_reordered() {
    for promise in [Promise::ExactlyOnce, Promise::AtLeastOnce] {
        check(promise, "p 0 1, p 0 3, p 0 2, t 1 1, t 2 1", &[(Reordered, "p 0 2")]);
    }
}

#[test]
fn aborted_record_is_visible() {
    check(Promise::ExactlyOnce, &format!("{RIGHT}, t 1 2"), &[(Aborted, "t 1 2")]);
}

#[test]
fn transaction_in_doubt_is_torn() {
    check(Promise::ExactlyOnce, &format!("{RIGHT}, t 1 3"), &[(Torn, "t 2 3")]);
}

#[test]
fn record_is_not_at_its_acknowledged_offset() {
    check(Promise::ExactlyOnce, "t 1 1, p 0 1, p 0 2, p 0 3, t 2 1", &[(Moved, "p 0 1")]);
}

#[test]
fn record_was_never_sent() {
    check(Promise::AtLeastOnce, &format!("{RIGHT}, p 0 9"), &[(Phantom, "p 0 9")]);
}

#[test]
fn copy_has_another_record_than_its_source() {
    let copy = topic("p 0 1, p 0 2, p 0 3, t 1 1, t 1 2");
    let found = check_topic(&Expected::copy_of(&topic(RIGHT)), Promise::ExactlyOnce, &copy);
    assert_faults(&found, &[(Phantom, "t 1 2"), (Lost, "t 2 1")]);
}

#[test]
fn consumer_reads_again_only_after_an_assignment() {
    check_reads("0, 1, assigned, 1, 2, 3, 4", &[]);
    check_reads("0, 1, 1, 2, 3, 4", &[(Doubled, "p 0 2")]);
}

#[test]
fn consumer_skips_a_record() {
    check_reads("0, assigned, 2, 3, 4", &[(Lost, "p 0 2")]);
}

#[test]
fn consumer_reads_out_of_order() {
    check_reads("0, 2, 1, 3, 4", &[(Reordered, "p 0 2")]);
}

#[test]
fn consumer_reads_an_aborted_record() {
    check_reads("0, 1, 2, 3, 4, t 1 2", &[(Aborted, "t 1 2")]);
}

#[test]
fn consumer_reads_a_record_that_is_truncated_later() {
    check_reads("p 0 4, 0, 1, 2, 3, 4", &[(Phantom, "p 0 4")]);
}

#[test]
fn counts_are_too_low_or_too_high() {
    let counts = |p, t| BTreeMap::from([("p".to_owned(), p), ("t".to_owned(), t)]);
    assert_faults(&check_counts(&counts(3, 2), &topic(RIGHT)), &[]);
    assert_faults(&check_counts(&counts(2, 3), &topic(RIGHT)), &[(Lost, "p 0 2"), (Doubled, "t 0 3")]);
    assert_faults(&check_counts(&BTreeMap::new(), &topic("p 0 1")), &[(Lost, "p 0 0")]);
}
