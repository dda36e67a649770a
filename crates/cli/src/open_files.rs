//! The limit of open files of this process.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the limit of open files to what the system allows. Shells commonly start with about a thousand, but a node
/// needs some for each partition and one for each connection. Java does the same for Kafka.
pub(crate) fn allow_all_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = rustix::process::Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, wanted) {
        tracing::warn!(%error, open_files = limit.current, "cannot raise the limit on open files");
    }
}
