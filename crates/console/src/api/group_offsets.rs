//! Plans and executes a reset of a group's offsets.

use std::collections::BTreeMap;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, OffsetAndMetadata, TopicPartition};
use ottla_record::{Offset, Timestamp};
use ottla_registry::api::Request;
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::groups::{committed, describe};
use super::reader::{Offsets, offsets, partitions};
use super::{Answer, Context, queues, reply, text};
use crate::core::reset::{Bounds, Target};
use crate::server::error::ApiError;

/// A partition of a plan.
struct Planned {
    partition: TopicPartition,
    bounds: Bounds,
    /// The new offset; none for a shift without a committed offset.
    offset: Option<i64>,
}

/// The target of a reset, and its scope: one topic, or all topics with committed offsets.
struct Choice {
    target: Target,
    topic: Option<String>,
}

impl Choice {
    fn new(to: &str, topic: Option<&str>) -> Result<Self, ApiError> {
        let target = Target::parse(to).map_err(|error| ApiError::bad_request(error.to_string()))?;
        Ok(Self { target, topic: topic.filter(|topic| !topic.is_empty()).map(str::to_owned) })
    }

    async fn plan(&self, admin: &Admin, group: &KafkaString) -> Result<Vec<Planned>, ApiError> {
        let committed = match is_queue(admin, group).await {
            true => start_offsets(admin, group).await?,
            false => committed(admin, group).await?,
        };
        let chosen: Vec<TopicPartition> = match &self.topic {
            Some(topic) => partitions(admin, topic, None).await?,
            None => committed.keys().cloned().collect(),
        };
        let starts = offsets(admin, &chosen, OffsetSpec::Earliest).await?;
        let ends = offsets(admin, &chosen, OffsetSpec::Latest).await?;
        let times = match self.target {
            Target::Time(time) => offsets(admin, &chosen, OffsetSpec::AtTimestamp(Timestamp(time))).await?,
            _ => Offsets::new(),
        };
        let planned = |partition: TopicPartition| {
            let bounds = Bounds {
                committed: committed.get(&partition).copied(),
                start: *starts.get(&partition)?,
                end: *ends.get(&partition)?,
                at_time: times.get(&partition).copied(),
            };
            Some(Planned { partition, bounds, offset: self.target.offset(bounds) })
        };
        Ok(chosen.into_iter().filter_map(planned).collect())
    }
}

async fn is_queue(admin: &Admin, group: &KafkaString) -> bool {
    describe(admin, group).await.is_ok_and(|description| queues::is_queue(&description))
}

async fn start_offsets(admin: &Admin, queue: &KafkaString) -> Result<Offsets, ApiError> {
    let states = admin.list_share_group_offsets(queue).await?.into_iter();
    Ok(states.filter_map(|(partition, state)| Some((partition, state.ok()??.start_offset))).collect())
}

/// The new offsets for a reset: `?to=earliest&topic=orders`. Without a topic, the reset affects all topics with committed offsets.
pub(super) async fn plan(context: &Context, group: &str, request: &Request) -> Answer {
    let choice = Choice::new(request.parameter("to").unwrap_or_default(), request.parameter("topic"))?;
    let admin = &context.access.admin;
    let id = KafkaString::from(group);
    let plan = choice.plan(admin, &id).await?;
    let rows = plan.iter().map(|Planned { partition, bounds, offset }| {
        json!({
            "topic": partition.topic.as_str(),
            "partition": partition.partition,
            "committed": bounds.committed,
            "offset": offset,
            "lag": offset.map(|offset| (bounds.end - offset).max(0)),
        })
    });
    let rows: Vec<Value> = rows.collect();
    // A group that does not exist can get offsets, too.
    let members = describe(admin, &id).await.map_or(0, |description| description.members.len());
    Ok(reply(&json!({"partitions": rows, "members": members})))
}

/// Resets a group: `{"to": "earliest", "topic": "orders"}`. With `offsets` from the plan, it sets exactly these, or refuses if the plan has
/// changed. Without `to`, it sets the given offsets: `{"offsets": [{"topic": "orders", "partition": 0, "offset": 17}]}`.
pub(super) async fn set(context: &Context, group: &str, request: &Request) -> Answer {
    let body = request.object()?;
    let shown = body.get("offsets").map(read_offsets).transpose()?;
    let offsets = match body.get("to") {
        None => shown.ok_or_else(wrong_offsets)?,
        Some(_) => {
            let choice = Choice::new(text(&body, "to")?, body.get("topic").and_then(Value::as_str))?;
            let plan = choice.plan(&context.access.admin, &KafkaString::from(group)).await?;
            check_shown(choice.target, &plan, shown)?
        }
    };
    if offsets.is_empty() {
        return Err(ApiError::bad_request("there are no offsets to reset"));
    }

    let admin = &context.access.admin;
    let id = KafkaString::from(group);
    let results = if is_queue(admin, &id).await {
        admin.alter_share_group_offsets(&id, &offsets).await?
    } else {
        let offsets: BTreeMap<TopicPartition, OffsetAndMetadata> = offsets
            .into_iter()
            .map(|(partition, offset)| (partition, OffsetAndMetadata::new(Offset(offset))))
            .collect();
        admin.alter_group_offsets(&id, &offsets).await?
    };
    for (partition, result) in results {
        result.map_err(|error| match error.code() {
            ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup | ErrorCode::RebalanceInProgress => {
                let problem = format!("the group {group} has active members; stop them, then reset it");
                ApiError::new(409, problem)
            }
            _ => ApiError::new(ApiError::from(error.clone()).status, format!("{partition}: {error}")),
        })?;
    }
    Ok(reply(&json!({})))
}

fn wrong_offsets() -> ApiError {
    ApiError::bad_request("'offsets' must be a list of objects with topic, partition and offset")
}

fn read_offsets(list: &Value) -> Result<Offsets, ApiError> {
    let entry = |entry: &Value| {
        let partition = i32::try_from(entry["partition"].as_i64()?).ok()?;
        let offset = entry["offset"].as_i64().filter(|offset| *offset >= 0)?;
        Some((TopicPartition::new(entry["topic"].as_str()?, partition), offset))
    };
    let entries = list.as_array().ok_or_else(wrong_offsets)?;
    entries.iter().map(entry).collect::<Option<_>>().ok_or_else(wrong_offsets)
}

/// Checks that the offsets that the user has seen still match the plan, and returns them; without any, returns the offsets of the plan.
fn check_shown(target: Target, plan: &[Planned], shown: Option<Offsets>) -> Result<Offsets, ApiError> {
    let planned = plan.iter().filter_map(|row| Some((row.partition.clone(), row.offset?)));
    let Some(shown) = shown else { return Ok(planned.collect()) };
    let holds = |row: &Planned| match (row.offset, shown.get(&row.partition)) {
        (Some(_), Some(shown)) => target.still_leads_to(*shown, row.bounds),
        (None, None) => true,
        _ => false,
    };
    if planned.count() != shown.len() || !plan.iter().all(holds) {
        let problem = "the new offsets have changed since the preview; review them again";
        return Err(ApiError::new(409, problem));
    }
    Ok(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(index: i32, offset: Option<i64>) -> Planned {
        let bounds = Bounds { committed: offset, start: 0, end: 2000, at_time: None };
        Planned { partition: TopicPartition::new("orders", index), bounds, offset }
    }

    fn shown(offsets: &[(i32, i64)]) -> Option<Offsets> {
        let offset = |(index, offset): &(i32, i64)| (TopicPartition::new("orders", *index), *offset);
        Some(offsets.iter().map(offset).collect())
    }

    #[test]
    fn outdated_offsets_are_refused() {
        let plan = [planned(0, Some(1000)), planned(1, None), planned(2, Some(1000))];
        let target = Target::Offset(1000);
        let right = shown(&[(0, 1000), (2, 1000)]);
        assert_eq!(check_shown(target, &plan, None).ok(), right, "offsets of the plan");
        assert_eq!(check_shown(target, &plan, right.clone()).ok(), right);
        for wrong in [&[(0, 0), (2, 0)][..], &[(0, 1000)], &[(0, 1000), (1, 5)], &[(0, 1000), (3, 1000)], &[]]
        {
            let refusal = check_shown(target, &plan, shown(wrong)).err();
            assert_eq!(refusal.map(|error| error.status), Some(409), "{wrong:?}");
        }
    }

    #[test]
    fn offsets_in_a_body() {
        let read = |text: &str| read_offsets(&serde_json::from_str(text).unwrap()).ok();
        assert_eq!(read(r#"[{"topic": "orders", "partition": 0, "offset": 17}]"#), shown(&[(0, 17)]));
        for wrong in [
            "{}",
            r#"[{"topic": "orders", "partition": 0}]"#,
            r#"[{"topic": "o", "partition": 0, "offset": -1}]"#,
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
