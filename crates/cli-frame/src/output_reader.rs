//! Notices when the reader of a tool's output is gone.

use std::io::{Error, ErrorKind, stdout};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// How often to check.
const INTERVAL: Duration = Duration::from_millis(500);

/// Waits until the reader of standard output is gone, and returns the error of the next write. Without this, a tool
/// that waits for records would not notice that `head` or `grep -q` after it has ended.
pub async fn reader_gone() -> Error {
    while !is_reader_gone() {
        tokio::time::sleep(INTERVAL).await;
    }
    ErrorKind::BrokenPipe.into()
}

/// Always false for a file.
fn is_reader_gone() -> bool {
    let out = stdout();
    let mut streams = [PollFd::new(&out, PollFlags::empty())];
    let found = poll(&mut streams, Some(&Timespec::default()));
    found.is_ok() && streams[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
