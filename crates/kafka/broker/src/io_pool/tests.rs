//! Tasks that block, and the other tasks of their pool.

use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};

use ottla_io::{Disk, MemoryDisk, OpenMode, SystemClock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(30);

/// Starts a task that blocks its thread until the result is dropped.
fn block(pool: &IoPool, before: impl FnOnce() + Send + 'static) -> Sender<()> {
    let ((release, released), (begin, begun)) = (channel(), channel());
    pool.spawn(async move {
        begin.send(()).unwrap();
        before();
        let _ = released.recv();
    });
    begun.recv_timeout(PATIENCE).unwrap();
    release
}

/// Starts a task that needs the pool's event queue.
fn echo(pool: &IoPool) -> Receiver<u8> {
    let (sender, receiver) = channel();
    pool.spawn(async move {
        let (mut near, mut far) = tokio::net::UnixStream::pair().unwrap();
        let (read, written) = tokio::join!(far.read_u8(), near.write_u8(7));
        written.unwrap();
        sender.send(read.unwrap()).unwrap();
    });
    receiver
}

#[test]
fn blocked_thread_is_replaced() {
    let pool = IoPool::start(1).unwrap();
    let _blocked = [block(&pool, || ()), block(&pool, || ())];
    assert_eq!(echo(&pool).recv_timeout(PATIENCE), Ok(7));
}

#[test]
fn many_tasks_wait_for_one_lock() {
    let pool = IoPool::start(1).unwrap();
    let mutex = Arc::new(Mutex::new(()));
    let _held = mutex.lock().unwrap();
    let waiter = |_| {
        let mutex = Arc::clone(&mutex);
        block(&pool, move || drop(lock(&mutex)))
    };
    let _blocked: Vec<_> = (0..50).map(waiter).collect();
    assert_eq!(echo(&pool).recv_timeout(PATIENCE), Ok(7));
}

/// More tasks than would be replaced without an announcement.
#[test]
fn many_tasks_wait_after_a_sync() {
    let pool = IoPool::start(1).unwrap();
    let clock = Arc::new(SystemClock::new());
    let disk = WatchedDisk::new(Arc::new(MemoryDisk::new(Arc::<SystemClock>::clone(&clock))), clock);
    let file = disk.open(Path::new("/file"), OpenMode::Create).unwrap();
    let waiter = |_| {
        let file = Arc::clone(&file);
        block(&pool, move || file.sync().unwrap())
    };
    let _blocked: Vec<_> = (0..50).map(waiter).collect();
    assert_eq!(echo(&pool).recv_timeout(PATIENCE), Ok(7));
}

#[test]
fn busy_task_does_not_starve_sockets() {
    let pool = IoPool::start(1).unwrap();
    let (_running, ended) = channel::<()>();
    pool.spawn(async move {
        while ended.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty) {
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(echo(&pool).recv_timeout(PATIENCE), Ok(7));
}

#[test]
fn panic_ends_only_its_task() {
    let pool = IoPool::start(1).unwrap();
    pool.spawn(async { panic!("a bug in one task") });
    assert_eq!(echo(&pool).recv_timeout(PATIENCE), Ok(7));
}

#[test]
fn pool_outlives_its_handles_until_tasks_end() {
    let pool = IoPool::start(2).unwrap();
    let (release, released) = tokio::sync::oneshot::channel::<()>();
    let (alive, ended) = channel::<u8>();
    pool.spawn(async move {
        released.await.unwrap();
        alive.send(7).unwrap();
        spawn(async move {
            tokio::time::sleep(10 * PATIENCE).await;
            drop(alive);
        });
    });
    drop(pool);
    release.send(()).unwrap();
    assert_eq!(ended.recv_timeout(PATIENCE), Ok(7));
    assert_eq!(ended.recv_timeout(PATIENCE), Err(std::sync::mpsc::RecvTimeoutError::Disconnected));
}
