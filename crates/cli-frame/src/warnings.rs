//! Warnings of clients, beside a tool's own output.

use std::io;

use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt;

/// Prints warnings of clients to standard error from now on, as Kafka's tools do, for example that a node does not
/// answer.
pub fn show() {
    let subscriber =
        fmt().with_writer(io::stderr).with_target(false).with_ansi(false).with_max_level(LevelFilter::WARN);
    // Another tool in this process may have done so before.
    let _ = subscriber.try_init();
}
