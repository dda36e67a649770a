//! One suite of tests for the contract of a disk, run on each implementation.

#![expect(clippy::unwrap_used, reason = "a failed step of a test is a failed test")]

mod suite;

mod real {
    use std::path::PathBuf;
    use std::sync::Arc;

    use ottla_io::{Disk, EntryKind, RealDisk};

    struct Place {
        disk: Arc<dyn Disk>,
        root: PathBuf,
        _dir: tempfile::TempDir,
    }

    fn place() -> Place {
        let dir = tempfile::tempdir().unwrap();
        Place { disk: Arc::new(RealDisk), root: dir.path().to_owned(), _dir: dir }
    }

    super::suite::contract!(place);

    #[test]
    fn uncached_file_is_read_at_any_position() {
        let place = place();
        let path = place.root.join("records");
        let bytes: Vec<u8> = (0..10_000_u32).map(|number| (number % 251) as u8).collect();
        std::fs::write(&path, &bytes).unwrap();
        let file = place.disk.open_uncached(&path).unwrap();

        for (start, len) in [(0, 4096), (4095, 2), (1, 9000), (9990, 100), (10_000, 1)] {
            let mut buffer = vec![0; len];
            let read = file.read_at(&mut buffer, start as u64).unwrap();
            assert_eq!(buffer[..read], bytes[start..bytes.len().min(start + len)]);
        }
    }

    #[test]
    fn links_count_as_their_targets() {
        let (place, elsewhere) = (place(), place());
        std::os::unix::fs::symlink(&elsewhere.root, place.root.join("topic-0")).unwrap();
        let entries = place.disk.list(&place.root).unwrap();
        assert_eq!(entries.iter().map(|entry| entry.kind).collect::<Vec<_>>(), [EntryKind::Directory]);
        std::fs::write(elsewhere.root.join("records"), "").unwrap();
        place.disk.remove_dir_all(&place.root.join("topic-0")).unwrap();
        let left = [&place.root, &elsewhere.root].map(|root| place.disk.list(root).unwrap().len());
        assert_eq!(left, [0, 0]);
    }
}

mod sim {
    use std::path::PathBuf;
    use std::sync::Arc;

    use ottla_io::Disk;
    use ottla_io::sim::{SimClock, SimDisk};

    struct Place {
        disk: Arc<dyn Disk>,
        root: PathBuf,
    }

    fn place() -> Place {
        let disk = SimDisk::new(1, &SimClock::new(1_700_000_000_000));
        disk.create_dir_all("/data/d1".as_ref()).unwrap();
        Place { disk: Arc::new(disk), root: "/data/d1".into() }
    }

    super::suite::contract!(place);
}

mod memory {
    use std::path::PathBuf;
    use std::sync::Arc;

    use ottla_io::{Disk, MemoryDisk, SystemClock};

    struct Place {
        disk: Arc<dyn Disk>,
        root: PathBuf,
    }

    fn place() -> Place {
        let disk = MemoryDisk::new(Arc::new(SystemClock::new()));
        disk.create_dir_all("/data/d1".as_ref()).unwrap();
        Place { disk: Arc::new(disk), root: "/data/d1".into() }
    }

    super::suite::contract!(place);
}
