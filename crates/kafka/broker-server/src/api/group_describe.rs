//! ConsumerGroupDescribe, ShareGroupDescribe and StreamsGroupDescribe: describe groups of one type, with their members.
//!
//! The group coordinator builds the descriptions, so that the same code can serve all three APIs.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::{ErrorCode, KafkaString};

use super::authorized_operations;

macro_rules! describing {
    ($($module:ident: $request:ident, $response:ident, $kind:ident, $describe:ident, $heartbeat:ident;)+) => {$(
        pub(super) mod $module {
            use ottla_wire::api::$module::{DescribedGroup, $request, $response};

            use super::*;
            use crate::api::$heartbeat::are_served;

            pub(in crate::api) async fn handle(
                broker: &Arc<Broker>,
                _context: &RequestContext,
                request: $request,
            ) -> $response {
                if !are_served(broker) {
                    let groups = failed(request.group_ids, ErrorCode::UnsupportedVersion);
                    return $response { groups, ..$response::default() };
                }
                let mut by_partition: BTreeMap<i32, Vec<KafkaString>> = BTreeMap::new();
                for group in request.group_ids {
                    by_partition.entry(broker.groups.partition_of(&group)).or_default().push(group);
                }
                let describing =
                    by_partition.into_iter().map(|(partition, groups)| describe(broker, partition, groups));
                let mut groups: Vec<DescribedGroup> = join_all(describing).await.into_iter().flatten().collect();
                if request.include_authorized_operations {
                    let described = groups.iter_mut().filter(|group| group.error_code == 0);
                    described.for_each(|group| group.authorized_operations = authorized_operations::GROUP);
                }
                $response { groups, ..$response::default() }
            }

            async fn describe(
                broker: &Arc<Broker>,
                partition: i32,
                groups: Vec<KafkaString>,
            ) -> Vec<DescribedGroup> {
                let ids = groups.clone();
                let describing = broker
                    .groups
                    .call_partition(partition, move |core, _, token| core.$describe(&ids, token));
                match describing.await {
                    Ok(Response::$kind(described)) => described,
                    Ok(_) => failed(groups, ErrorCode::UnknownServerError),
                    Err(error) => failed(groups, error),
                }
            }

            fn failed(groups: Vec<KafkaString>, error: ErrorCode) -> Vec<DescribedGroup> {
                let failed = |group_id| DescribedGroup {
                    group_id,
                    error_code: error.number(),
                    ..DescribedGroup::default()
                };
                groups.into_iter().map(failed).collect()
            }
        }
    )+};
}

describing! {
    consumer_group_describe: ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupDescribe,
        handle_consumer_group_describe, consumer_group_heartbeat;
    share_group_describe: ShareGroupDescribeRequest, ShareGroupDescribeResponse, ShareGroupDescribe,
        handle_share_group_describe, share_group_heartbeat;
    streams_group_describe: StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupDescribe,
        handle_streams_group_describe, streams_group_heartbeat;
}
