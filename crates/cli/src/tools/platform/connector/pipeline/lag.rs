//! The lag of a pipeline's sink in each of its topics.

use std::collections::BTreeMap;

use ottla_cli_frame::Stop;
use ottla_client::admin::IsolationLevel;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, TopicPartition};
use ottla_connect::rest::escape;
use ottla_console::EmptyTails;
use ottla_security::{AclOperation, ResourceType, ReviewRequest};
use ottla_service::review;
use ottla_wire::ErrorCode;
use serde_json::Value;

use super::Worker;
use crate::tools::daily::lag::{lag, lags_of};

/// The topic and the lag of each partition. The owner of a sink needs no ACL for its group, and gets its offsets from the worker.
pub(super) async fn of_sink(admin: &Admin, worker: &Worker, sink: &str) -> Result<Vec<(String, i64)>, Stop> {
    let group = format!("connect-{sink}");
    let check = ReviewRequest::Check(None, None, AclOperation::Describe, ResourceType::Group, group.clone());

    if !review(admin, &check).await.is_ok_and(|decision| decision["isAllowed"] == false) {
        let (found, tails) = lags_of(admin, &[group.into()]).await;
        if !found
            .values()
            .any(|rows| rows.as_ref().is_err_and(|error| error.code() == ErrorCode::GroupAuthorizationFailed))
        {
            let rows = found.values().flatten().flat_map(|(_, rows)| rows);
            return Ok(rows
                .map(|row| (row.partition.topic.to_string(), lag(row, &tails).unwrap_or_default()))
                .collect());
        }
    }

    let committed =
        committed_offsets(&worker.ask("GET", &format!("/connectors/{}/offsets", escape(sink)), None).await?);
    let latest = committed.keys().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(latest, IsolationLevel::ReadUncommitted).await;
    let unread: Vec<_> = committed
        .iter()
        .filter_map(|(partition, offset)| {
            Some((partition, *offset..ends.get(partition)?.as_ref().ok()?.offset.0))
        })
        .collect();

    let tails = EmptyTails::find(admin, unread.clone()).await;
    let lags = unread.into_iter().map(|(partition, range)| {
        let is_read = range.is_empty() || tails.contains(partition, range.start);
        (partition.topic.to_string(), if is_read { 0 } else { range.end - range.start })
    });
    Ok(lags.collect())
}

fn committed_offsets(response: &Value) -> BTreeMap<TopicPartition, i64> {
    let read = |entry: &Value| {
        let index = entry["partition"]["kafka_partition"].as_i64()?.try_into().ok()?;
        Some((
            TopicPartition::new(entry["partition"]["kafka_topic"].as_str()?, index),
            entry["offset"]["kafka_offset"].as_i64()?,
        ))
    };

    response["offsets"].as_array().into_iter().flatten().filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn partition_without_an_offset_is_left_out() {
        let response = json!({"offsets": [
            {"partition": {"kafka_topic": "t", "kafka_partition": 0}, "offset": null},
            {"partition": {"kafka_topic": "t", "kafka_partition": 1}, "offset": {"kafka_offset": 7}},
        ]});

        assert_eq!(committed_offsets(&response), [(TopicPartition::new("t", 1), 7)].into());
    }
}
