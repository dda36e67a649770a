//! ListGroups (KIP-518, KIP-848).

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use ottla_wire::api::ApiKey;
use ottla_wire::api::list_groups::{ListGroupsRequest, ListGroupsResponse};
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::Admin;
use crate::client::{CallOptions, Target, is_unsupported, unsupported};
use crate::error::{ApiError, ClientError};

/// Which groups to list; an empty list means all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupFilter {
    /// In one of these states, with Kafka's names.
    pub states: Vec<KafkaString>,
    /// Of one of these types: `classic`, `consumer`, `share`, `streams`.
    pub types: Vec<KafkaString>,
    /// With one of these protocol types, such as `consumer`; checked by the client.
    pub protocol_types: Vec<KafkaString>,
}

/// A group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupListing {
    /// Its id.
    pub group_id: KafkaString,
    /// Its protocol type; empty for a group that only stores offsets.
    pub protocol_type: KafkaString,
    /// Its state; empty if the node does not return it.
    pub state: KafkaString,
    /// Its type; empty if the node does not return it.
    pub group_type: KafkaString,
}

/// The groups that brokers have listed, and the errors of the others.
type GroupLists = Result<(Vec<GroupListing>, Vec<ClientError>), ClientError>;

impl Admin {
    /// The groups of all brokers, by id, and the errors of brokers that did not respond.
    ///
    /// # Errors
    ///
    /// No node returned the cluster's metadata.
    pub fn list_groups<'a>(&'a self, filter: &'a GroupFilter) -> BoxFuture<'a, GroupLists> {
        Box::pin(async move {
            let brokers = match self.client.survey() {
                Some(survey) => survey.brokers.clone(),
                None => {
                    self.client.metadata().refresh(self.deadline()).await?.brokers.keys().copied().collect()
                }
            };
            let asked = brokers.iter().map(|broker| self.groups_of(*broker, filter));
            let (mut groups, mut errors) = (Vec::new(), Vec::new());
            for result in join_all(asked).await {
                match result {
                    Ok(response) => groups.extend(listings(response, filter)),
                    Err(error) => errors.push(error),
                }
            }
            groups.sort();
            groups.dedup_by(|a, b| a.group_id == b.group_id);
            Ok((groups, errors))
        })
    }

    async fn groups_of(&self, broker: i32, filter: &GroupFilter) -> Result<ListGroupsResponse, ClientError> {
        // Old nodes cannot filter by state, and all their groups are classic.
        let wants_types = filter.types.iter().any(|kind| !kind.eq_ignore_ascii_case("classic"));
        let first = match (wants_types, filter.states.is_empty()) {
            (true, _) => 5,
            (false, false) => 4,
            (false, true) => 0,
        };
        let call = CallOptions { versions: Versions::new(first, i16::MAX), ..self.options() };
        let request = |version| ListGroupsRequest {
            states_filter: filter.states.clone(),
            types_filter: if version >= 5 { filter.types.clone() } else { Vec::new() },
            ..ListGroupsRequest::default()
        };
        let check = |response: &ListGroupsResponse| ErrorCode::from(response.error_code);
        let response = self.client.call(&Target::Broker(broker), call, request, check).await;
        let response = response.map_err(|error| match is_unsupported(&error) {
            true => unsupported(ApiKey::ListGroups, "filter groups by state or type"),
            false => error,
        })?;
        ApiError::check(response.error_code, None)?;
        Ok(response)
    }
}

fn listings(response: ListGroupsResponse, filter: &GroupFilter) -> Vec<GroupListing> {
    let fits = |group: &GroupListing| {
        filter.protocol_types.is_empty() || filter.protocol_types.contains(&group.protocol_type)
    };
    let listing = |group: ottla_wire::api::list_groups::ListedGroup| GroupListing {
        group_id: group.group_id,
        protocol_type: group.protocol_type,
        state: group.group_state,
        group_type: group.group_type,
    };
    response.groups.into_iter().map(listing).filter(fits).collect()
}
