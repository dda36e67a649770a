use futures_util::FutureExt;
use proptest::prelude::*;

use super::*;

const BLOCK_BYTES: usize = 1000;

fn source() -> Source {
    let mode = FetchMode { read_committed: true, check_crcs: true, rack: "".into(), batching: None };
    Source { scope: Scope::All, node: 1, mode }
}

/// A reader whose login has the same id.
fn open(cache: &mut Cache, id: u64, offset: i64) -> (Arc<Subscriber>, Cursor) {
    let reader = Arc::new(Subscriber { id, login: id, seeks_back: false, wake: Notify::new() });
    let partition = TopicPartition::new("t", 0);
    let key = LogKey { source: source(), partition, topic_id: Uuid::default(), leader_epoch: 0 };
    let (_, cursor) = cache.open(key, &reader, offset);
    (reader, cursor)
}

/// Inserts a block of a log whose stable offsets end at 100.
fn fetch(cache: &mut Cache, cursor: Cursor, offsets: Range<i64>, now: Instant) {
    let bounds = Bounds { log_start_offset: 0, last_stable_offset: 100, high_watermark: 110 };
    let fetch = cache.begin_fetch();
    cache.insert(cursor.log, fetch, bounds, vec![Block::of_size(offsets, BLOCK_BYTES)], now);
}

fn is_woken(reader: &Subscriber) -> bool {
    reader.wake.notified().now_or_never().is_some()
}

#[test]
fn block_serves_and_wakes_only_earlier_readers_in_its_range() {
    let mut cache = Cache::new(1 << 20);
    let (near, cursor) = open(&mut cache, 1, 5);
    let (far, _) = open(&mut cache, 2, 10);
    fetch(&mut cache, cursor, 0..10, Instant::now());
    let (_, late) = open(&mut cache, 3, 5);

    assert!(is_woken(&near) && !is_woken(&far));
    assert!(cache.block(cursor).is_some() && cache.block(late).is_none());
}

#[test]
fn finished_blocks_are_evicted_before_unread_ones() {
    let mut cache = Cache::new(2 * BLOCK_BYTES);
    let now = Instant::now();
    let (_, cursor) = open(&mut cache, 1, 0);
    fetch(&mut cache, cursor, 0..10, now);
    fetch(&mut cache, cursor, 10..20, now);
    cache.touch(Cursor { offset: 10, ..cursor }, 20, now);
    fetch(&mut cache, cursor, 20..30, now);
    assert_eq!(
        [0, 10, 20].map(|offset| cache.block(Cursor { offset, ..cursor }).is_some()),
        [true, false, true]
    );

    cache.expire(now + UNREAD_LIFETIME);
    assert_eq!(cache.bytes(), 0);
}

#[test]
fn tail_is_followed_from_the_lowest_position_and_changes_its_login() {
    let mut cache = Cache::new(1 << 20);
    let (first, cursor) = open(&mut cache, 1, 110);
    let (second, _) = open(&mut cache, 2, 100);
    fetch(&mut cache, cursor, 0..10, Instant::now());

    assert_eq!(cache.supply(cursor.log, 99, 1), Supply::Fetch);
    assert_eq!(cache.supply(cursor.log, 110, 1), Supply::Start);
    assert_eq!(cache.supply(cursor.log, 100, 2), Supply::Added(1));
    assert_eq!(cache.supply(cursor.log, 110, 1), Supply::Followed);
    assert_eq!(cache.followed(&(1, source()))[0].2, 100);

    cache.close(cursor, &first);
    assert!(is_woken(&second) && cache.end_if_unused(&(1, source())));
    assert_eq!(cache.supply(cursor.log, 100, 2), Supply::Start);
}

#[test]
fn tail_of_stalled_readers_ends() {
    let mut cache = Cache::new(1 << 20);
    let (_, cursor) = open(&mut cache, 1, 100);
    fetch(&mut cache, cursor, 0..10, Instant::now());
    cache.supply(cursor.log, 100, 1);

    cache.advance_tail(cursor.log, 100..101, TAIL_UNREAD_BYTES_MAX);
    assert!(!cache.end_if_unused(&(1, source())));
    cache.advance_tail(cursor.log, 101..102, 1);
    assert!(cache.end_if_unused(&(1, source())));
}

proptest! {
    #[test]
    fn overlapping_fetches_stay_within_the_limit_and_leave_nothing(
        fetches in prop::collection::vec((0..60_i64, 1..20_i64), 1..40),
    ) {
        let mut cache = Cache::new(5 * BLOCK_BYTES);
        let mut now = Instant::now();
        let (reader, cursor) = open(&mut cache, 1, 0);
        for (start, count) in fetches {
            now += Duration::from_millis(1);
            let fetched = start..start + count;
            fetch(&mut cache, cursor, fetched.clone(), now);

            prop_assert!(cache.bytes() <= 5 * BLOCK_BYTES);
            for offset in 0..80 {
                let found = cache.block(Cursor { offset, ..cursor }).map(|block| &block.offsets);
                prop_assert!(found.is_none_or(|found| found.contains(&offset)));
                prop_assert!(!fetched.contains(&offset) || found == Some(&fetched));
            }
        }

        cache.close(cursor, &reader);
        prop_assert!(cache.bytes() == 0 && cache.ids.is_empty() && cache.usage.by_expiry.is_empty());
    }
}
