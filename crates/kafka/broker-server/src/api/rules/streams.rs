//! Rules for streams groups: the client must be allowed to describe all topics of the application.

use ottla_security::AclOperation::{Describe, Read};
use ottla_security::ResourceType;
use ottla_wire::api::{streams_group_describe, streams_group_heartbeat};

use super::super::authorized_operations::NOT_ASKED;
use super::super::guard::{Guard, Guarded, RuleContext, take_refused};
use super::super::streams_group_heartbeat::{name_fault, topics};
use super::{GROUP, TOPIC};

impl Guarded for streams_group_heartbeat::StreamsGroupHeartbeatRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let refusal = |error_code| Self::Response { error_code, ..Default::default() };
        if !context.access.group(Read, &self.group_id) {
            return Guard::Refuse(refusal(GROUP));
        }
        // The handler refuses invalid topic names.
        let is_allowed = name_fault(self).is_some()
            || topics(self).into_iter().all(|topic| context.access.topic(Describe, topic));
        Guard::pass_if(is_allowed, || refusal(TOPIC))
    }
}

impl Guarded for streams_group_describe::StreamsGroupDescribeRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use streams_group_describe::{DescribedGroup, Subtopology};
        let access = context.access.clone();
        let refused = take_refused(&mut self.group_ids, |group| access.group(Describe, group));
        let refusal =
            |group_id, error_code| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        Guard::complete(move |response: &mut Self::Response| {
            let sees = |part: &Subtopology| {
                let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
                let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
                let mut all = named.chain(internal.map(|topic| &topic.name));
                all.all(|topic| access.hides_nothing(Describe, ResourceType::Topic, topic))
            };
            for group in &mut response.groups {
                let subtopologies =
                    group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
                if !subtopologies.into_iter().all(sees) {
                    let message =
                        "The described group uses topics that the client is not authorized to describe.";
                    *group = refusal(std::mem::take(&mut group.group_id), TOPIC);
                    group.error_message = Some(message.into());
                } else if group.authorized_operations != NOT_ASKED {
                    group.authorized_operations = access.operations(ResourceType::Group, &group.group_id);
                }
            }
            response.groups.extend(refused.into_iter().map(|group_id| refusal(group_id, GROUP)));
        })
    }
}
