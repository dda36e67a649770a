//! Tests of state. Most run in memory and on disk.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::*;
use crate::testing::{TombstoneStore, specs, state};

fn stored(time: i64) -> Option<Stored> {
    Some(Stored { time, values: vec![Value::Bigint(time)] })
}

fn on_both(check: impl Fn(Arc<dyn KeyValues>)) {
    check(Arc::new(Memory::new(usize::MAX)));
    let folder = tempfile::tempdir().unwrap();
    let directory = StateDirectory::new(folder.path(), 1 << 20);
    // The entries of other tasks must never be visible.
    let [previous, task, next] = ["a/0", "b/0", "c/0"].map(|task| directory.task(task).unwrap());
    let others = [previous, next];
    for other in &others {
        other.write(vec![(vec![1, b'a'], Some(vec![9])), (vec![0xff; 9], Some(vec![9]))]).unwrap();
    }
    check(task);
    assert!(others.iter().all(|other| other.get(&[1, b'a']) == Ok(Some(vec![9]))));
}

fn keys(state: &mut TaskState, store: StoreId, prefix: &[u8]) -> Vec<String> {
    let end = if prefix.is_empty() { vec![u8::MAX] } else { key_behind(prefix) };
    let found = state.range(store, prefix..&end).into_iter();
    found.map(|(key, _)| String::from_utf8(key).unwrap()).collect()
}

#[test]
fn taken_entry_is_written_again() {
    on_both(|entries| {
        let mut state = TaskState::new(specs(1), entries);
        state.put(0, b"a".to_vec(), stored(1));
        let bytes = state.buffered_bytes();
        assert_eq!(state.take(0, b"a"), stored(1));
        state.put(0, b"a".to_vec(), stored(2));
        assert_eq!((state.get(0, b"a"), state.buffered_bytes()), (stored(2), bytes));
        state.commit(2).unwrap();
        assert_eq!((state.take(0, b"a"), state.take(0, b"b")), (stored(2), None));
        // A long key is looked up in another way.
        for length in [62, 63, 64, 65] {
            state.put(0, vec![b'k'; length], stored(length as i64));
            state.commit(2).unwrap();
            assert_eq!(state.get(0, &vec![b'k'; length]), stored(length as i64));
        }
    });
}

#[test]
fn other_threads_see_only_committed_entries() {
    on_both(|entries| {
        let mut state = TaskState::new(specs(2), entries);
        let seen = |state: &TaskState| {
            let mut seen = 0;
            state
                .committed()
                .with_prefix(0, b"a", &mut |_, _| {
                    seen += 1;
                    true
                })
                .unwrap();
            seen
        };
        state.put(0, b"ab".to_vec(), stored(1));
        assert_eq!((state.get(0, b"ab"), seen(&state)), (stored(1), 0));
        state.commit(1).unwrap();
        assert_eq!((seen(&state), state.buffered_bytes()), (1, 0));
        state.put(0, b"ab".to_vec(), None);
        state.put(0, b"ac".to_vec(), stored(2));
        state.put(1, b"ad".to_vec(), stored(2));
        assert_eq!(keys(&mut state, 0, b"a"), ["ac"]);
        assert_eq!(state.get(0, b"ab"), None);
        assert_eq!(state.take_failure(), None);
    });
}

#[test]
fn windows_expire_with_stream_time() {
    on_both(|entries| {
        let mut state = TaskState::new(specs(1), entries);
        state.put(0, b"old".to_vec(), stored(1));
        state.put(0, b"new".to_vec(), stored(1));
        state.commit(5).unwrap();
        state.put(0, b"new".to_vec(), stored(12));
        state.commit(12).unwrap();
        assert_eq!(keys(&mut state, 0, b""), ["new"]);
        // A late window expires at the next commit.
        state.put(0, b"late".to_vec(), stored(1));
        state.commit(13).unwrap();
        assert_eq!(keys(&mut state, 0, b""), ["new"]);
    });
}

#[test]
fn first_entry() {
    on_both(|entries| {
        let mut state = TaskState::new(specs(1), entries);
        let first = |state: &mut TaskState| state.first(0).map(|(key, _)| String::from_utf8(key).unwrap());
        assert_eq!(first(&mut state), None);
        for key in ["b", "c", "d"] {
            state.put(0, key.into(), stored(1));
        }
        state.commit(1).unwrap();
        assert_eq!(first(&mut state).as_deref(), Some("b"));
        state.put(0, b"b".to_vec(), None);
        assert_eq!(first(&mut state).as_deref(), Some("c"));
        state.put(0, b"a".to_vec(), stored(1));
        assert_eq!(first(&mut state).as_deref(), Some("a"));
        for key in ["a", "c", "d"] {
            state.put(0, key.into(), None);
        }
        assert_eq!(first(&mut state), None);
        state.put(0, b"e".to_vec(), stored(1));
        assert_eq!(first(&mut state).as_deref(), Some("e"));
    });
}

#[test]
fn state_after_restart() {
    let folder = tempfile::tempdir().unwrap();
    let checkpoint = Checkpoint { written_at: 3, positions: vec![Position { topic_id: [7; 16], offset: 5 }] };
    {
        let directory = StateDirectory::new(folder.path(), 1 << 20);
        let mut state = TaskState::new(specs(1), directory.task("a/0").unwrap());
        state.restore(Vec::new(), checkpoint.clone()).unwrap();
        state.put(0, b"a".to_vec(), stored(1));
        state.commit(1).unwrap();
        // Uncommitted entries are lost.
        state.put(0, b"b".to_vec(), stored(1));
    }
    let directory = StateDirectory::new(folder.path(), 1 << 20);
    let mut state = TaskState::new(specs(1), directory.task("a/0").unwrap());
    assert_eq!(keys(&mut state, 0, b""), ["a"]);
    assert_eq!(state.committed().checkpoint(), Ok(Some(checkpoint)));
    state.committed().clear().unwrap();
    assert_eq!(state.committed().checkpoint(), Ok(None));
}

#[test]
fn state_after_crash() {
    let (folder, copies) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let directory = StateDirectory::new(folder.path(), 1 << 20);
    let mut state = TaskState::new(specs(1), directory.task("a/0").unwrap());
    let checkpoint =
        |offset| Checkpoint { written_at: 3, positions: vec![Position { topic_id: [7; 16], offset }] };
    // What a process finds that starts with the files as they are now.
    let found = |copy: &str| {
        let path = copies.path().join(copy);
        copy_files(folder.path(), &path);
        let directory = StateDirectory::new(path, 1 << 20);
        let mut state = TaskState::new(specs(1), directory.task("a/0").unwrap());
        (keys(&mut state, 0, b""), state.committed().checkpoint().unwrap())
    };
    state.restore(Vec::new(), checkpoint(5)).unwrap();
    state.put(0, b"a".to_vec(), stored(1));
    state.commit(1).unwrap();
    assert_eq!(keys(&mut state, 0, b""), ["a"]);
    state.set_changelog_offset(0, 6, 3);
    state.put(0, b"b".to_vec(), stored(1));
    state.commit(1).unwrap();
    // Neither the last change nor its checkpoint is on disk, so it is read from the changelog.
    assert_eq!(state.get(0, b"b"), stored(1));
    assert_eq!(found("1"), (vec!["a".to_owned()], Some(checkpoint(5))));
    // A scan writes all changes.
    assert_eq!(keys(&mut state, 0, b""), ["a", "b"]);
    assert_eq!(found("2"), (vec!["a".to_owned(), "b".to_owned()], Some(checkpoint(6))));
}

fn copy_files(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_files(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[test]
fn only_latest_owner_writes() {
    let folder = tempfile::tempdir().unwrap();
    let directory = StateDirectory::new(folder.path(), 1 << 20);
    let old = directory.task("a/0").unwrap();
    let new = directory.task("a/0").unwrap();
    assert!(old.write(vec![(vec![1], Some(vec![1]))]).is_err());
    assert_eq!(new.get(&[1]), Ok(None));
    directory.delete_query("a").unwrap();
    assert!(new.write(vec![(vec![1], Some(vec![1]))]).is_err());
}

#[test]
fn sweep_deletes_moved_tasks() {
    let folder = tempfile::tempdir().unwrap();
    let start = Instant::now();
    let later = |minutes: u64| start + Duration::from_secs(60 * minutes);
    let has =
        |directory: &StateDirectory, task: &str| directory.task(task).unwrap().get(&[1]).unwrap().is_some();
    {
        let directory = StateDirectory::new(folder.path(), 1 << 20);
        for task in ["a/0", "a/1", "a/2"] {
            directory.task(task).unwrap().write(vec![(vec![1], Some(vec![1]))]).unwrap();
        }
        let old = directory.task("a/0").unwrap();
        old.leave(start);
        directory.sweep(later(9)).unwrap();
        assert!(has(&directory, "a/0"));
        // The task was opened again, so its previous owner no longer counts.
        old.leave(start);
        directory.sweep(later(10)).unwrap();
        let new = directory.task("a/0").unwrap();
        assert_eq!(new.get(&[1]), Ok(Some(vec![1])));
        new.leave(start);
        directory.sweep(later(10)).unwrap();
        assert!(!has(&directory, "a/0"));
    }
    // After a restart, the retention of unopened tasks starts at the first sweep.
    let directory = StateDirectory::new(folder.path(), 1 << 20);
    assert!(has(&directory, "a/1"));
    directory.sweep(later(20)).unwrap();
    directory.sweep(later(30)).unwrap();
    assert!(has(&directory, "a/1"));
    assert!(!has(&directory, "a/2"));
}

#[test]
fn clear_scans_entries_once() {
    let entries = Arc::new(TombstoneStore::default());
    let batch = (0..30_000_u32).map(|key| (key.to_be_bytes().to_vec(), Some(Vec::new()))).collect();
    entries.write(batch).unwrap();
    Committed::new(Arc::clone(&entries) as Arc<dyn KeyValues>, 1).clear().unwrap();
    assert!(entries.entries.lock().values().all(Option::is_none));
    assert!(entries.scanned.load(Ordering::Relaxed) < 30_010);
}

#[test]
fn last_entry_of_range() {
    on_both(|entries| {
        let mut state = TaskState::new(specs(1), entries);
        let last = |state: &mut TaskState, end: &str| {
            let last = state.last(0, b"b".as_slice()..end.as_bytes());
            last.map(|(key, _)| String::from_utf8(key).unwrap())
        };
        for key in ["a", "b", "c", "d"] {
            state.put(0, key.into(), stored(1));
        }
        assert_eq!(last(&mut state, "d").as_deref(), Some("c"));
        state.commit(1).unwrap();
        assert_eq!(last(&mut state, "d").as_deref(), Some("c"));
        state.put(0, b"c".to_vec(), None);
        assert_eq!(last(&mut state, "d").as_deref(), Some("b"));
        state.put(0, b"bb".to_vec(), stored(1));
        assert_eq!(last(&mut state, "d").as_deref(), Some("bb"));
        assert_eq!(last(&mut state, "e").as_deref(), Some("d"));
        assert_eq!(last(&mut state, "b"), None);
        assert_eq!(last(&mut state, "a"), None);
    });
}

#[test]
fn first_entry_with_late_keys() {
    let mut state = state(1);
    let first = |state: &mut TaskState| state.first(0).map(|(key, _)| key);
    state.put(0, vec![9], stored(1));
    assert_eq!(first(&mut state), Some(vec![9]));
    for key in [5, 3, 7] {
        state.put(0, vec![key], stored(1));
    }
    state.commit(1).unwrap();
    for key in [3, 5, 7, 9] {
        assert_eq!(first(&mut state), Some(vec![key]));
        state.put(0, vec![key], None);
    }
    assert_eq!(first(&mut state), None);
}

#[test]
fn entry_added_and_deleted_between_commits() {
    let mut state = state(1);
    state.put(0, b"kept".to_vec(), stored(1));
    state.commit(1).unwrap();
    state.put(0, b"kept".to_vec(), stored(2));
    state.put(0, b"brief".to_vec(), stored(2));
    for key in ["kept", "brief"] {
        state.put(0, key.into(), None);
    }
    let changes: Vec<_> = state.changes().map(|(_, key, value)| (key, value.is_some())).collect();
    assert_eq!(changes, [(b"kept".as_slice(), false)]);
    state.put(0, b"kept".to_vec(), stored(3));
    state.commit(3).unwrap();
    assert_eq!(state.buffered_bytes(), 0);
}

#[test]
fn erased_query_is_in_no_file_and_others_go_on() {
    fn is_in(path: &Path, text: &[u8]) -> bool {
        match std::fs::read_dir(path) {
            Ok(mut entries) => entries.any(|entry| is_in(&entry.unwrap().path(), text)),
            Err(_) => memchr::memmem::find(&std::fs::read(path).unwrap(), text).is_some(),
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let open = || StateDirectory::new(folder.path().join("host.example-8088"), 1 << 20);
    let directory = open();
    let [erased, other] = ["a/0", "b/0"].map(|task| directory.task(task).unwrap());
    erased.write(vec![(b"ann@example.com".to_vec(), Some(vec![1]))]).unwrap();
    other.write(vec![(b"joe".to_vec(), Some(vec![2]))]).unwrap();
    other.scan(&[0][..]..&[255][..], Order::LowestFirst, &mut |_, _| true).unwrap();
    drop(erased);
    assert!(directory.last_erasure() == Ok(None) && is_in(folder.path(), b"ann@example.com"));
    directory.erase(&["a".to_owned()], "first").unwrap();
    assert!(!is_in(folder.path(), b"ann@example.com"));
    other.write(vec![(b"kim".to_vec(), Some(vec![3]))]).unwrap();
    drop((other, directory));
    let directory = open();
    assert_eq!(directory.last_erasure(), Ok(Some("first".to_owned())));
    let other = directory.task("b/0").unwrap();
    assert_eq!([other.get(b"joe"), other.get(b"kim")], [Ok(Some(vec![2])), Ok(Some(vec![3]))]);
}
