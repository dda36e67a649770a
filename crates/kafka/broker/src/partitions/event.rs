//! Events for the background thread.

/// An event for the background thread.
#[derive(Debug)]
pub(crate) enum Event {
    /// A file in a log directory failed.
    DirectoryFailed {
        /// Position of the directory in `log.dirs`.
        index: usize,
        /// The cause.
        cause: String,
    },
    /// The node stops.
    Stop,
}
