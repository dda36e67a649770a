//! The warning of `unregister` about replicas that stay assigned to the broker.

use std::io;
use std::time::Duration;

use ottla_cli_frame::Console;
use ottla_cli_frame::membership::{describe_all_topics, partitions_on, some_of};
use ottla_client::Admin;
use ottla_client::config::Bootstrap;

/// The broker is unregistered already, so the warning must not take long.
const LIMIT: Duration = Duration::from_secs(5);

/// Writes to standard error alone, since scripts read the output of Kafka's tool.
pub(super) async fn warn(admin: &Admin, id: i32, console: &mut Console<'_>) -> io::Result<()> {
    // Controllers describe no topics.
    if matches!(admin.client().config().bootstrap, Bootstrap::Controllers(_)) {
        return writeln!(console.err()?, "If broker {id} still has replicas, `ottla drain {id}` moves them.");
    }
    match describe_all_topics(&admin.with_timeout(LIMIT)).await.map(|topics| partitions_on(&topics, id)) {
        Ok(partitions) if partitions.is_empty() => Ok(()),
        Ok(partitions) => writeln!(
            console.err()?,
            "Warning: broker {id} still has replicas, {} in all: {}.\nThese partitions remain under-replicated, or have \
             no leader if this broker had the only replica. `ottla drain {id}` moves the replicas; to move an only \
             replica, start the broker first.",
            partitions.len(),
            some_of(&partitions)
        ),
        Err(error) => writeln!(
            console.err()?,
            "Warning: cannot tell whether broker {id} still has replicas: {error}. `ottla drain {id}` moves them."
        ),
    }
}
