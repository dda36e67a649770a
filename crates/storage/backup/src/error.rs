//! Why a run or a restore ends early.

use ottla_client::ClientError;
use ottla_object_stores::StoreError;

/// A failure, with its cause and its remedy in words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// An object is missing, or is not what was written.
    #[error("{0}")]
    Damaged(String),
    /// The store has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster has failed in a way that may pass.
    #[error("{0}")]
    Unavailable(String),
    /// Another attempt would fail as well.
    #[error("{0}")]
    Refused(String),
}

impl BackupError {
    /// The failure of a request to the cluster. `what` says what could not be done.
    pub(crate) fn of_client(what: impl std::fmt::Display, error: &ClientError) -> Self {
        use ottla_wire::ErrorCode::{
            ClusterAuthorizationFailed, GroupAuthorizationFailed, TopicAuthorizationFailed,
        };
        let text = format!("cannot {what}: {error}");
        match error.code() {
            TopicAuthorizationFailed => Self::Refused(format!(
                "{text}; the user needs READ and DESCRIBE_CONFIGS on the topic, or skip the topic \
                 with --exclude"
            )),
            ClusterAuthorizationFailed | GroupAuthorizationFailed => Self::Refused(text),
            _ => Self::Unavailable(text),
        }
    }
}
