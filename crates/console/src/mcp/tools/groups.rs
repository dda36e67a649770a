//! Lists groups, explains their lag, and resets them.

use std::cmp::Reverse;
use std::collections::HashMap;

use serde_json::{Value, json};

use super::cluster::concern;
use super::records::search;
use super::{
    Answer, ApiError, CONFIRMATION, Call, Kind, LIMIT, MATCH, Parameter, ROWS_DEFAULT, Role, Run, Tool, pick,
    place, rows,
};

const GROUP: Parameter = Parameter::required("group", Kind::Text, "The id of the group.");

pub(super) const LIST: Tool = Tool {
    name: "list_groups",
    about: "Lists consumer groups with their state and lag, largest lag first. A group without a lag field has no committed offsets that \
        the user may see.",
    parameters: &[
        MATCH,
        Parameter::optional("behind", Kind::Flag, "Return only groups that have lag."),
        LIMIT,
    ],
    run: Run::Read(|call| Box::pin(list(call))),
};

pub(super) const EXPLAIN: Tool = Tool {
    name: "explain_lag",
    about: "Explains why a consumer group lags. Returns causes with remedies, the members, the lag of each partition, and the next message \
        in the partition that is stuck or lags most.",
    parameters: &[GROUP],
    run: Run::Read(|call| Box::pin(explain(call))),
};

pub(super) const RESET: Tool = Tool {
    name: "reset_offsets",
    about: "Resets the committed offsets of a consumer group that has no members, so that it skips or rereads messages. The first call \
        only previews the new offsets.",
    parameters: &[
        GROUP,
        Parameter::required(
            "to",
            Kind::Text,
            "The reset target: earliest, latest, offset:17, shift:-10 or time:2026-01-31T12:00:00Z.",
        ),
        Parameter::optional(
            "topic",
            Kind::Text,
            "The topic to reset. Default: all topics in which the group has committed offsets.",
        ),
        CONFIRMATION,
    ],
    run: Run::Change {
        role: Role::Operate,
        plan: |call| Box::pin(plan(call)),
        act: |call, plan| Box::pin(reset(call, plan)),
    },
};

async fn list(Call { visit, arguments, deadline }: Call<'_>) -> Result<Answer, ApiError> {
    let known = visit.lines(&["groups"], &[], deadline).await?;
    let first = known
        .lines
        .first()
        .ok_or_else(|| ApiError::new(503, "the cluster has not listed its groups in time"))?;
    let lags = known.lines.iter().map(|line| &line["lag"]);
    let lags: HashMap<&str, i64> =
        lags.filter_map(|lag| Some((lag["group"].as_str()?, lag["lag"].as_i64()?))).collect();
    let mut groups = Vec::new();
    for group in rows(&first["groups"]).iter().filter(|group| arguments.matches(&group["id"])) {
        let mut shown = pick(group, &["id", "state", "type"]);
        let lag = group["id"].as_str().and_then(|id| lags.get(id));
        if let Some(lag) = lag {
            shown["lag"] = (*lag).into();
        }
        if arguments.value("behind") != true || lag.is_some_and(|lag| *lag > 0) {
            groups.push(shown);
        }
    }
    groups.sort_by_cached_key(|group| (Reverse(group["lag"].as_i64()), group["id"].to_string()));
    let mut failures = rows(&first["failures"]).to_vec();
    failures
        .extend((!known.is_whole).then(|| json!("The time ran out before the lag of all groups was known.")));
    let answer = Answer::new(json!({"groups": groups, "failures": failures}));
    Ok(answer
        .with_limit(arguments.count("limit").unwrap_or(ROWS_DEFAULT))
        .with_remedy("use a more specific match argument, or raise limit"))
}

async fn explain(Call { visit, arguments, deadline }: Call<'_>) -> Result<Answer, ApiError> {
    let group = visit.get(&["groups", arguments.name("group")], &[]).await?;
    let mut partitions = rows(&group["partitions"]).to_vec();
    partitions.sort_by_key(|partition| Reverse(partition["lag"].as_i64()));
    let (mut record, mut failures) = (None, Vec::new());
    if let Some(partition) = in_question(&partitions, rows(&group["causes"])) {
        let topic = partition["topic"].as_str().unwrap_or_default();
        // A list finds the next record if compaction has removed the one at the offset.
        let (index, from) =
            (partition["partition"].to_string(), format!("offset:{}", partition["committed"]));
        match search(visit, topic, &[("partition", &index), ("from", &from), ("limit", "1")], deadline).await
        {
            Ok(mut found) => record = found.records.pop(),
            Err(error) => failures.push(format!("The next message cannot be read: {error}")),
        }
        record.iter_mut().for_each(|record| record["topic"] = topic.into());
    }
    let partition =
        |known| pick(known, &["topic", "partition", "committed", "end", "lag", "waitingMs", "member"]);
    let member = |known| pick(known, &["id", "client", "host", "partitions"]);
    Ok(Answer::new(json!({
        "group": group["id"],
        "state": group["state"],
        "lag": partitions.iter().filter_map(|partition| partition["lag"].as_i64()).reduce(|sum, lag| sum + lag),
        "causes": rows(&group["causes"]).iter().map(concern).collect::<Value>(),
        "nextRecord": record,
        "members": rows(&group["members"]).iter().map(member).collect::<Value>(),
        "partitions": partitions.iter().map(partition).collect::<Value>(),
        "deadLetterTopics": group["deadLetters"],
        "failures": failures,
    })))
}

/// The partition with which a cause begins, as that of a stuck member does, or else the first one with a lag.
fn in_question<'a>(partitions: &'a [Value], causes: &[Value]) -> Option<&'a Value> {
    let behind =
        || partitions.iter().filter(|partition| partition["lag"].as_i64().is_some_and(|lag| lag > 0));
    let is_named = |partition: &&Value| {
        let name = format!("{}-{} ", partition["topic"].as_str().unwrap_or_default(), partition["partition"]);
        causes.iter().any(|cause| cause["text"].as_str().is_some_and(|text| text.starts_with(&name)))
    };
    behind().find(is_named).or_else(|| behind().next())
}

async fn plan(Call { visit, arguments, .. }: Call<'_>) -> Result<Value, ApiError> {
    let (group, to) = (arguments.name("group"), place(arguments.name("to")));
    let plan =
        visit.get(&["groups", group, "plan"], &[("to", &to), ("topic", arguments.name("topic"))]).await?;
    if plan["members"] != 0 {
        return Err(ApiError::new(
            409,
            format!("the group {group} has active members; stop them, then reset it"),
        ));
    }
    let moved: Vec<&Value> =
        rows(&plan["partitions"]).iter().filter(|row| !row["offset"].is_null()).collect();
    if moved.is_empty() {
        return Err(ApiError::bad_request(format!(
            "the group {group} has no committed offsets to move; specify a topic, and a target other than shift"
        )));
    }
    let change =
        "Sets each committed offset to the value in the field offset. The field lag is the resulting lag.";
    Ok(json!({"change": change, "group": group, "to": to, "partitions": moved}))
}

/// Sets the offsets that were shown. The API refuses them if the target leads elsewhere by now.
async fn reset(Call { visit, arguments, .. }: Call<'_>, plan: Value) -> Result<Value, ApiError> {
    let body = json!({"to": plan["to"], "topic": arguments.value("topic"), "offsets": plan["partitions"]});
    visit.post(&["groups", arguments.name("group"), "offsets"], &body).await?;
    let partition = |known| pick(known, &["topic", "partition", "offset"]);
    Ok(
        json!({"group": plan["group"], "partitions": rows(&plan["partitions"]).iter().map(partition).collect::<Value>()}),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::lag::{PartitionLag, Reader, stuck};
    use crate::core::progress::Progress;

    #[test]
    fn stuck_partition_comes_before_the_largest_lag() {
        let partitions = [(1, 900), (10, 2), (3, 0)]
            .map(|(index, lag)| json!({"topic": "a", "partition": index, "lag": lag}));
        let cause = stuck(&[PartitionLag {
            name: "a-10".to_owned(),
            end: 2,
            member: Some(Reader::default()),
            progress: Progress { late_ms: Some(120_000), ..Progress::default() },
            ..PartitionLag::default()
        }]);
        assert_eq!(in_question(&partitions, &[cause.unwrap().to_json()]), Some(&partitions[1]));
        assert_eq!(in_question(&partitions, &[]), Some(&partitions[0]));
        assert_eq!(in_question(&partitions[2..], &[]), None);
    }
}
