//! Describes share groups in the form of consumer groups, for `lag` and `top`.

use futures_util::future::join_all;
use ottla_cli_kafka::consumer_groups::{GroupRows, OffsetRow};
use ottla_client::admin::{GroupDescription, GroupFilter, GroupListing, Results};
use ottla_client::{Admin, TopicPartition};
use ottla_console::QueuePartition;
use ottla_wire::KafkaString;

/// The listing of consumer groups reports the brokers that do not answer.
pub(super) async fn queues(admin: &Admin) -> Vec<GroupListing> {
    let filter = GroupFilter { protocol_types: vec!["share".into()], ..GroupFilter::default() };
    admin.list_groups(&filter).await.unwrap_or_default().0
}

/// Those of the groups that are share groups. The offset of a row is that of a consumer group with the same lag.
pub(super) async fn rows_of(admin: &Admin, groups: &[KafkaString]) -> Results<KafkaString, GroupRows> {
    let described = admin.describe_share_groups(groups).await.into_values().flatten();
    let asked = described.map(async |group| {
        let partitions = QueuePartition::of_group(admin, &group.group_id).await;
        let rows = partitions.map(|all| all.into_iter().map(|(at, state)| row(&group, at, state)).collect());
        (group.group_id.clone(), rows.map(|rows| (group, rows)))
    });
    join_all(asked).await.into_iter().collect()
}

fn row(group: &GroupDescription, partition: TopicPartition, state: QueuePartition) -> OffsetRow {
    let readers = group.members.iter().filter(|member| member.assignment.contains(&partition));
    let clients: Vec<&str> = readers.map(|member| member.client_id.as_str()).collect();
    let member = match clients[..] {
        [] => None,
        [client] => Some(client.to_owned()),
        _ => Some(format!("{} members", clients.len())),
    };

    OffsetRow {
        partition,
        leader_epoch: None,
        offset: state.end.zip(state.lag).map(|(end, lag)| end - lag),
        start: state.start,
        end: state.lag.and(state.end),
        member: member.map(|client| [String::new(), String::new(), client]),
    }
}
