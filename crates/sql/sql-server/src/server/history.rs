//! The topic of a table with a `HISTORY`. It has the versions from which a new query starts, so compaction and retention must leave them.

use std::collections::BTreeMap;

use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions, NewTopic, OffsetSpec};
use ottla_client::{Admin, ClientError};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Planned, Source};
use ottla_sql::topics::{list_offsets, offsets_since, partitions_of};
use ottla_sql::types::timestamp_text;
use ottla_wire::ErrorCode;

const LAG: &str = "min.compaction.lag.ms";
const RETENTION: &str = "retention.ms";

/// Lets a new topic keep the history of its table. A `RETENTION_MS` of the statement stays.
pub(super) fn configure(topic: &mut NewTopic, table: &Source) {
    let Some(history) = table.history else { return };
    topic.configs.insert(LAG.into(), history.to_string().into());
    // Retention would also remove the latest version of a row that has not changed for long.
    topic.configs.entry(RETENTION.into()).or_insert_with(|| "-1".into());
}

/// The age in milliseconds from which records may be removed, by each setting that applies.
async fn ages(admin: &Admin, topic: &str) -> Result<BTreeMap<&'static str, i64>, ClientError> {
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let described = admin.describe_configs(&[resource], &DescribeConfigsOptions::default()).await;
    let entries = described.into_values().next().ok_or(ErrorCode::UnknownTopicOrPartition)??;
    let value =
        |name: &str| entries.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref());
    let policy = value("cleanup.policy").unwrap_or_default();
    let applied =
        [("compact", LAG), ("delete", RETENTION)].into_iter().filter(|(word, _)| policy.contains(word));
    Ok(applied
        .filter_map(|(_, name)| Some((name, value(name)?.parse().ok().filter(|age| *age >= 0)?)))
        .collect())
}

/// A warning if the topic of a table does not keep its history.
pub(super) async fn check_topic(admin: &Admin, table: &Source) -> Option<String> {
    let (history, Source { name, topic, .. }) = (table.history?, table);
    let ages = match ages(admin, topic).await {
        Ok(ages) => ages,
        Err(error) => {
            return Some(format!(
                "cannot determine whether the topic {topic} retains the HISTORY of {name}: {error}"
            ));
        }
    };
    let short = ages.into_iter().filter(|(_, age)| *age < history);
    let settings: Vec<String> =
        short.map(|(key, _)| format!("{key}={}", if key == LAG { history } else { -1 })).collect();
    (!settings.is_empty()).then(|| {
        format!(
            "the topic {topic} removes versions before the HISTORY of {name} has passed, so later joins would miss them. To keep them: \
             ottla configs --bootstrap-server … --alter --topic {topic} --add-config {}",
            settings.join(",")
        )
    })
}

/// A warning if the topic of a table may have lost versions that a new join needs.
pub(super) async fn check_versions(admin: &Admin, table: &Source) -> Option<String> {
    let name = &table.name;
    let checked = async {
        let partitions = partitions_of(admin, &table.topic).await?;
        let firsts = list_offsets(admin, &partitions, OffsetSpec::Earliest).await?;
        if firsts.values().any(|first| first.0 > 0) {
            return Ok(Some(format!(
                "the oldest records of {name} have been removed: rows that need one of the removed versions find no match"
            )));
        }
        let Some(lag) = ages(admin, &table.topic).await?.remove(LAG) else { return Ok(None) };
        let kept_since = ottla_io::now_ms().saturating_sub(lag).max(0);
        let ends = list_offsets(admin, &partitions, OffsetSpec::Latest).await?;
        let has_older = offsets_since(admin, &ends, kept_since).await? != firsts;
        let time = timestamp_text(kept_since).filter(|_| has_older);
        Ok::<_, ClientError>(time.map(|time| {
            format!(
                "compaction may have removed versions of {name} that were replaced before {time}: rows as of an earlier time may get an \
                 older version, or none. For those, recreate the table with a longer HISTORY"
            )
        }))
    };
    checked.await.unwrap_or_else(|error| {
        Some(format!("cannot determine whether {name} still has all its versions: {error}"))
    })
}

/// A warning if the versions of a query's result depend on the order in which it reads partitions.
pub(super) fn check_order(planned: &Planned, result: &Source) -> Option<String> {
    let has_several = planned.plan.inputs.len() > 1 || !planned.plan.repartitions.is_empty();
    (result.history.is_some() && planned.from.kind == SourceKind::Table && has_several).then(|| {
        format!(
            "while this query reads old records, the versions of {} may lack changes from other partitions. For an exact HISTORY, group a \
             stream, or join each table as of a time",
            result.name
        )
    })
}

/// The time before which compaction may have removed versions of a table with a history.
pub(super) async fn kept_since(admin: &Admin, table: &Source) -> Option<i64> {
    table.history?;
    let lag = ages(admin, &table.topic).await.ok()?.remove(LAG);
    Some(lag.map_or(i64::MIN, |lag| ottla_io::now_ms().saturating_sub(lag)))
}
