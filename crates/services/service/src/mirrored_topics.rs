//! Finds the topics that a mirror or a restore is still writing, for jobs that must not run before it has ended.

use ottla_client::{Admin, CallOptions, ClientError, Target};
use ottla_mirror::messages::{Action, CARRIER_VERSION, MirrorRequest, MirrorResponse};
use ottla_wire::{ErrorCode, Versions};

/// A topic that is read-only until its mirror is promoted, or its restore has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MirroredTopic {
    /// The name of the topic.
    pub name: String,
    /// The name of the mirror that copies it.
    pub mirror: String,
}

impl MirroredTopic {
    /// Whether the records come from a backup.
    pub fn is_restored(&self) -> bool {
        self.mirror.starts_with("restore-")
    }
}

/// There are none in Apache Kafka, or if `admin` lacks DESCRIBE on the cluster.
///
/// # Errors
/// The cluster does not answer.
pub async fn mirrored_topics(admin: &Admin) -> Result<Vec<MirroredTopic>, ClientError> {
    let Ok(carrier) = MirrorRequest::new(Action::Status, "").wrap() else { return Ok(Vec::new()) };
    let options =
        CallOptions { versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION), ..CallOptions::default() };
    let response =
        match admin.client().call(&Target::Any, options, |_| carrier.clone(), |_| ErrorCode::None).await {
            Err(error) if error.code() == ErrorCode::UnsupportedVersion => return Ok(Vec::new()),
            response => response?,
        };

    let mut topics = Vec::new();
    for link in MirrorResponse::within(&response).into_iter().flat_map(|status| status.links) {
        let mirror = link.name.to_string();
        topics.extend(
            link.topics
                .iter()
                .map(|topic| MirroredTopic { name: topic.name.to_string(), mirror: mirror.clone() }),
        );
    }
    Ok(topics)
}
