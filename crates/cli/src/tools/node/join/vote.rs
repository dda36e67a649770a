//! Makes a controller a voter of a dynamic quorum (KIP-853).

use std::time::{Duration, Instant};

use ottla_cli_kafka::metadata_quorum::voter_listeners;
use ottla_client::admin::RaftVoter;
use ottla_client::{Admin, ClientError};
use ottla_config::ServerConfig;
use ottla_record::Timestamp;
use ottla_wire::{ErrorCode, Uuid};

/// The leader refuses while the node copies the metadata log, and while another change of the voters is under way.
const LIMIT: Duration = Duration::from_secs(60);
/// A voter that has not fetched for this long is gone.
const LOST_MS: i64 = 3000;
const PAUSE: Duration = Duration::from_millis(250);

/// Returns once the node votes with this directory. A voter with its id and another directory is its lost disk, and is removed.
pub(super) async fn take(
    admin: &Admin,
    config: &ServerConfig,
    directory_id: Uuid,
) -> Result<(), ClientError> {
    let started = Instant::now();
    loop {
        match step(admin, config, RaftVoter { id: config.node_id, directory_id }).await {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error)
                if error.code() == ErrorCode::ClusterAuthorizationFailed || started.elapsed() > LIMIT =>
            {
                return Err(error);
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Makes one change, and returns whether it was the last.
async fn step(admin: &Admin, config: &ServerConfig, own: RaftVoter) -> Result<bool, ClientError> {
    let quorum = admin.describe_quorum().await?;
    let latest = quorum.voters.iter().filter_map(|voter| voter.last_fetch).max();
    match quorum.voters.iter().find(|voter| voter.id == own.id) {
        Some(voter) if voter.directory_id == own.directory_id => Ok(true),
        // Another process with this id still votes, or has only just ended.
        Some(other) if other.last_fetch.map(|then| Timestamp(then.0 + LOST_MS)) > latest => {
            Err(ErrorCode::DuplicateVoter.into())
        }
        Some(lost) => admin
            .remove_raft_voter(RaftVoter { directory_id: lost.directory_id, ..own })
            .await
            .map(|()| false),
        None => admin.add_raft_voter(own, &voter_listeners(config)).await.map(|()| true),
    }
}
