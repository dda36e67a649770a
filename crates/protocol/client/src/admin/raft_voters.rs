//! AddRaftVoter and RemoveRaftVoter (KIP-853).

use ottla_wire::api::add_raft_voter::{AddRaftVoterRequest, Listener};
use ottla_wire::api::remove_raft_voter::RemoveRaftVoterRequest;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{Admin, outcome};
use crate::client::Target;
use crate::config::Address;
use crate::error::ClientError;

/// A voter of the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftVoter {
    /// Its node.
    pub id: i32,
    /// The id of its metadata log directory.
    pub directory_id: Uuid,
}

impl Admin {
    /// Makes a controller a voter. It must already replicate the metadata log.
    ///
    /// # Errors
    ///
    /// The request failed: the quorum is static, or the controller is a voter already or too far behind.
    pub async fn add_raft_voter(
        &self,
        voter: RaftVoter,
        listeners: &[(KafkaString, Address)],
    ) -> Result<(), ClientError> {
        let listener = |(name, address): &(KafkaString, Address)| Listener {
            name: name.clone(),
            host: KafkaString::from(address.host.as_str()),
            port: address.port,
            ..Listener::default()
        };
        let request = AddRaftVoterRequest {
            // The default is an empty string, which never matches a cluster id.
            cluster_id: None,
            timeout_ms: self.timeout_ms(),
            voter_id: voter.id,
            voter_directory_id: voter.directory_id,
            listeners: listeners.iter().map(listener).collect(),
            ..AddRaftVoterRequest::default()
        };
        let check = |code: i16| ErrorCode::from(code);
        let response = self.call(&Target::Controller, request, |response| check(response.error_code)).await?;
        outcome(response.error_code, response.error_message.as_ref())
    }

    /// Removes a voter from the quorum.
    ///
    /// # Errors
    ///
    /// The request failed: the quorum is static, or the controller is not a voter.
    pub async fn remove_raft_voter(&self, voter: RaftVoter) -> Result<(), ClientError> {
        let request = RemoveRaftVoterRequest {
            cluster_id: None,
            voter_id: voter.id,
            voter_directory_id: voter.directory_id,
            ..RemoveRaftVoterRequest::default()
        };
        let check = |code: i16| ErrorCode::from(code);
        let response = self.call(&Target::Controller, request, |response| check(response.error_code)).await?;
        outcome(response.error_code, response.error_message.as_ref())
    }
}
