//! Linux's `sync_file_range`.

#![expect(unsafe_code, reason = "neither the standard library nor rustix has this system call")]

use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Starts to write the dirty pages of a range. It does not wait for them, so it leaves a write error for the next sync to report.
pub(crate) fn start(file: BorrowedFd<'_>, range: Range<u32>) -> io::Result<()> {
    // The length 0 would mean the rest of the file.
    if range.is_empty() {
        return Ok(());
    }

    let len = range.end - range.start;
    // SAFETY: The call takes no pointers, and the borrow keeps the descriptor open.
    let result = unsafe {
        libc::sync_file_range(file.as_raw_fd(), range.start.into(), len.into(), libc::SYNC_FILE_RANGE_WRITE)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn accepts_a_file_and_reports_the_error_of_a_pipe() {
        let file = tempfile::tempfile().unwrap();
        start(file.as_fd(), 0..4096).unwrap();

        let (pipe, _writer) = io::pipe().unwrap();
        assert_eq!(start(pipe.as_fd(), 0..4096).unwrap_err().kind(), io::ErrorKind::NotSeekable);
        start(pipe.as_fd(), 7..7).unwrap();
    }
}
