//! ListGroups.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ottla_coordinator::Token;
use ottla_wire::KafkaString;
use ottla_wire::api::list_groups::ListedGroup;
use ottla_wire::messages::{ListGroupsRequest, ListGroupsResponse};

use super::GroupCoordinator;
use crate::java::timeline_place;
use crate::outcome::{Outcome, Response};

/// Type and protocol type of share groups.
const SHARE: &str = "share";

/// The filters of a ListGroups request. They are parsed once and used for every coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupFilter {
    /// Group types in lower case; none for all.
    types: Option<BTreeSet<String>>,
    /// States in lower case; none for all.
    states: Option<BTreeSet<String>>,
}

impl GroupFilter {
    /// Reads the filters of a request, ignoring case.
    pub fn new(request: &ListGroupsRequest) -> Self {
        let names = |names: &[KafkaString]| {
            let names = names.iter().map(|name| name.trim().to_ascii_lowercase());
            Some(names.collect()).filter(|names: &BTreeSet<String>| !names.is_empty())
        };
        Self { types: names(&request.types_filter), states: names(&request.states_filter) }
    }

    fn matches(&self, group_type: &str, state: &str) -> bool {
        let is_wanted = |wanted: &Option<BTreeSet<String>>, name: &str| {
            wanted.as_ref().is_none_or(|wanted| wanted.contains(&name.to_ascii_lowercase()))
        };
        is_wanted(&self.types, group_type) && is_wanted(&self.states, state)
    }
}

impl GroupCoordinator {
    /// Lists the groups that match the filter, in the order of Kafka's coordinator.
    pub fn handle_list_groups(&mut self, filter: &GroupFilter, token: Token) -> Outcome {
        let of_consumers = self.groups.iter().map(|(id, group)| ListedGroup {
            group_id: id.clone(),
            protocol_type: group.protocol_type(),
            group_state: KafkaString::from_static(group.state_name()),
            group_type: KafkaString::from_static(group.type_name()),
            ..ListedGroup::default()
        });
        let of_sharers = self.share_groups().map(|group| ListedGroup {
            group_id: group.id.clone(),
            protocol_type: KafkaString::from_static(SHARE),
            group_state: KafkaString::from_static(group.state_name()),
            group_type: KafkaString::from_static(SHARE),
            ..ListedGroup::default()
        });
        let all = of_consumers.chain(of_sharers);
        let mut groups: Vec<ListedGroup> =
            all.filter(|group| filter.matches(&group.group_type, &group.group_state)).collect();
        let count = self.groups.len() + self.share_groups.len();
        groups.sort_by_cached_key(|group| {
            let (place, id) = timeline_place(&group.group_id, count);
            (place, Reverse(id.0.clone()))
        });
        let response = ListGroupsResponse { groups, ..ListGroupsResponse::default() };
        self.reply(token, Response::ListGroups(response));
        self.take_outcome()
    }
}
