//! Detects that most controllers have ended. A stopping node need not wait for an active controller then.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_raft::{SendFailure, VoterSet};
use ottla_wire::api::api_versions::ApiVersionsRequest;

use super::network::Network;

/// Wait before the first connections to the other controllers, and between attempts.
const DIAL_INTERVAL: Duration = Duration::from_millis(150);

/// So many voters have ended that the others are no majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QuorumEnded {
    pub(crate) ended: usize,
    pub(crate) voters: usize,
}

/// Waits until so many voters refuse connections that the others are no majority. This node does not count as ended.
pub(super) async fn quorum_ended(network: &dyn Network, node_id: i32, voters: &VoterSet) -> QuorumEnded {
    let mut had_ended = false;
    loop {
        tokio::time::sleep(DIAL_INTERVAL).await;
        let others = voters.iter().filter(|voter| voter.key.id != node_id);
        let addresses = others.filter_map(|voter| voter.endpoints.iter().next());
        let responses = addresses
            .map(|address| network.send(&address.host, address.port, ApiVersionsRequest::default().into()));
        let refuses = |answer: &Result<_, SendFailure>| matches!(answer, Err(SendFailure::Refused));
        let ended = join_all(responses).await.iter().filter(|answer| refuses(answer)).count();
        let has_ended = 2 * (voters.len() - ended) <= voters.len();
        // A controller that restarts also refuses connections, but not for long.
        if had_ended && has_ended {
            return QuorumEnded { ended, voters: voters.len() };
        }
        had_ended = has_ended;
    }
}

#[cfg(test)]
mod tests {
    use ottla_raft::{Endpoint, Endpoints, ReplicaKey, VoterNode};
    use ottla_wire::KafkaString;
    use ottla_wire::api::RequestBody;

    use super::*;
    use crate::network::Answering;

    /// Nodes with ports up to this one have ended; the others do not respond.
    struct EndedNodes(u16);

    impl Network for EndedNodes {
        fn send(&self, _: &KafkaString, port: u16, _: RequestBody) -> Answering {
            let failure = if port <= self.0 { SendFailure::Refused } else { SendFailure::Disconnected };
            Box::pin(std::future::ready(Err(failure)))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn quorum_has_ended_without_a_majority() {
        let voter = |id: i32| VoterNode {
            key: ReplicaKey { id, directory_id: None },
            endpoints: Endpoints::from_iter([Endpoint {
                listener: KafkaString::default(),
                host: KafkaString::default(),
                port: id as u16,
            }]),
            kraft_versions: (0, 0),
        };
        let voters = VoterSet::from_iter((1..=3).map(voter));
        let found = async |ended, node_id| {
            let network = EndedNodes(ended);
            tokio::time::timeout(DIAL_INTERVAL * 10, quorum_ended(&network, node_id, &voters)).await.ok()
        };
        assert_eq!(found(1, 3).await, None);
        assert_eq!(found(2, 3).await, Some(QuorumEnded { ended: 2, voters: 3 }));
        // Node 1 itself is running.
        assert_eq!(found(2, 1).await, None);
        assert_eq!(found(3, 4).await, Some(QuorumEnded { ended: 3, voters: 3 }));
    }
}
