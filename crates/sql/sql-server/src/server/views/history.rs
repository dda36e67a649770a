//! Decides how a new build of a view keeps the rows of records that its sources have lost: it inherits them, or gets them from a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::OffsetSpec;
use ottla_service::Caller;
use ottla_sql::topics::{list_offsets, offsets_since, partitions_of};
use ottla_sql_state::views::{Circuit, Definition, Staleness, ViewSource};

use super::statements::{invalid, offset_sum, topic_settings};
use super::{Build, progress};
use crate::server::connectors;
use crate::server::engine::Engine;
use crate::server::error::ApiError;

const REMEDY: &str = "CREATE OR REPLACE MATERIALIZED VIEW … WITH (discard_history = true) rebuilds it anyway";

/// What a topic has kept.
#[derive(Debug, Default)]
struct Retained {
    /// The start offset of each partition; none if all are 0.
    starts: Vec<i64>,
    /// `None` if there is no limit.
    retention_ms: Option<i64>,
}

/// How a new build gets the rows of a topic that has lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Supply {
    /// A condition with `now()` has ended the rows of these records.
    Expired,
    /// Nothing says whether compaction has removed any.
    Compacted,
    Snapshot,
    Missing,
    /// The view's own topic has lost them, and a rebuild would append them again.
    Repeated,
}

/// By topic: how many records it has lost since a build began.
type Losses = BTreeMap<String, (i64, Supply)>;

impl Retained {
    async fn of(engine: &Engine, topic: &str) -> Result<Self, ApiError> {
        let failed = |error| ApiError::of_kafka(&format!("read the offsets of {topic}"), &error);
        let partitions = partitions_of(engine.admin(), topic).await.map_err(failed)?;
        let starts = list_offsets(engine.admin(), &partitions, OffsetSpec::Earliest).await.map_err(failed)?;
        if starts.values().all(|start| start.0 == 0) {
            return Ok(Self::default());
        }

        let settings = topic_settings(engine.admin(), topic).await;
        let policy = settings
            .get("cleanup.policy")
            .ok_or_else(|| ApiError::failed(format!("cannot read the settings of {topic}")))?;
        let limit = |name: &str| settings.get(name)?.parse().ok().filter(|limit: &i64| *limit >= 0);
        Ok(Self {
            starts: starts.values().map(|start| start.0).collect(),
            retention_ms: limit("retention.ms").filter(|_| policy != "compact"),
        })
    }

    /// The time from which on a snapshot is whole if its start is left. Other partitions may lose their part earlier.
    fn oldest_snapshot(&self, now: i64) -> i64 {
        self.retention_ms.filter(|_| self.starts.len() > 1).map_or(0, |kept| now - kept)
    }

    /// Whether it has the snapshot or the `TRUNCATE` at which a source begins.
    fn has_start_of(&self, source: &ViewSource, now: i64) -> bool {
        source.is_latest
            && source.truncations.iter().any(|start| {
                self.starts.get(start.partition as usize).is_some_and(|first| *first <= start.offset)
                    && start.time_ms >= self.oldest_snapshot(now)
            })
    }
}

/// Whether each partition has lost no record, or still has one from before this time.
async fn has_all_since(engine: &Engine, topic: &str, time: i64) -> Result<bool, ApiError> {
    let failed = |error| ApiError::of_kafka(&format!("read the offsets of {topic}"), &error);
    let partitions = partitions_of(engine.admin(), topic).await.map_err(failed)?;
    let ends = list_offsets(engine.admin(), &partitions, OffsetSpec::Latest).await.map_err(failed)?;
    let firsts = offsets_since(engine.admin(), &ends, time).await.map_err(failed)?;
    let starts = list_offsets(engine.admin(), &partitions, OffsetSpec::Earliest).await.map_err(failed)?;
    Ok(firsts.values().zip(starts.values()).all(|(first, start)| start.0 == 0 || first > start))
}

/// The compacted topics of which a view counts all records, and not only the last of each key.
pub(super) async fn compacted_histories<'a>(
    engine: &Engine,
    definition: &'a Definition,
) -> BTreeSet<&'a str> {
    let mut topics = BTreeSet::new();
    for source in definition.sources.iter().filter(|source| !source.is_latest) {
        if has_compaction(engine, &source.topic).await {
            topics.insert(&*source.topic);
        }
    }
    topics
}

/// Whether a build inherits the state for a compacted topic that is no view.
pub(in crate::server) async fn inherits_compacted(engine: &Engine, definition: &Definition) -> bool {
    for source in definition.sources.iter().filter(|source| source.is_inherited && source.view.is_none()) {
        if has_compaction(engine, &source.topic).await {
            return true;
        }
    }
    false
}

async fn has_compaction(engine: &Engine, topic: &str) -> bool {
    topic_settings(engine.admin(), topic)
        .await
        .get("cleanup.policy")
        .is_some_and(|policy| policy.contains("compact"))
}

/// How many appended rows have expired from the topic of a view.
pub(super) async fn expired_rows(engine: &Engine, build: &Build) -> Result<i64, ApiError> {
    match build.job.circuit().await {
        Ok(circuit) if !circuit.keeps_rows() => {
            offset_sum(engine.admin(), &build.definition().name, OffsetSpec::Earliest).await
        }
        _ => Ok(0),
    }
}

/// A request would start Connect, so only a topic that looks like that of a table is asked for.
async fn has_connector(engine: &Engine, owner: &Caller, source: &ViewSource) -> bool {
    source.may_be_table() && connectors::snapshot(engine, owner, &source.topic, false).await
}

async fn losses(engine: &Engine, old: &Build, new: &dyn Circuit) -> Result<Losses, ApiError> {
    let now = ottla_io::now_ms();
    let expired = expired_rows(engine, old).await?;
    let compacted = compacted_histories(engine, new.definition()).await;
    let mut losses = Losses::new();
    for topic in
        new.definition().topics().into_iter().filter(|topic| old.definition().topics().contains(topic))
    {
        let retained = Retained::of(engine, topic).await?;
        let count = retained.starts.iter().sum::<i64>() - old.starts.get(topic).unwrap_or(&0);
        let sources: Vec<_> =
            new.definition().sources.iter().filter(|source| source.topic == topic).collect();
        let supply = match &sources[..] {
            _ if expired > 0 && count <= 0 => Supply::Repeated,
            _ if count <= 0 && compacted.contains(topic) => Supply::Compacted,
            _ if count <= 0 || sources.iter().all(|source| retained.has_start_of(source, now)) => continue,
            _ if let Some(period) = new.period_of(topic, now * 1000)
                && has_all_since(engine, topic, now - period).await? =>
            {
                Supply::Expired
            }
            [source] if has_connector(engine, &old.origin.owner, source).await => Supply::Snapshot,
            _ => Supply::Missing,
        };
        losses.insert(topic.to_owned(), (count, supply));
    }
    Ok(losses)
}

/// Says which records only the view still counts, if there are any.
fn missing(losses: &Losses) -> Option<String> {
    let lost = losses.iter().filter(|(_, (_, supply))| *supply == Supply::Missing);
    let parts: Vec<_> =
        lost.map(|(topic, (count, _))| format!("{topic} no longer has up to {count} records")).collect();
    let repeats = losses.values().any(|(_, supply)| *supply == Supply::Repeated);
    (!parts.is_empty())
        .then(|| format!("{} that the view has read", parts.join(", and ")))
        .or_else(|| repeats.then(|| "a rebuild would append the view's expired rows again".to_owned()))
}

/// The definition for a replacement that reads its sources from their start. It is refused if that would lose rows.
pub(super) async fn replacement(
    engine: &Engine,
    old: &Build,
    new: &dyn Circuit,
) -> Result<Definition, ApiError> {
    let losses = losses(engine, old, new).await?;
    if let Some(missing) = missing(&losses) {
        return Err(invalid(format!("{missing}; {REMEDY}")));
    }

    let mut definition = new.definition().clone();
    definition.rules.keeps_history = true;
    definition.rules.needs_snapshots = losses.values().any(|(_, supply)| *supply == Supply::Snapshot);
    Ok(definition)
}

/// Checks that the sources have all records of a build. An erasure must not read a person's rows from a database again.
pub(super) async fn check_erasure(engine: &Engine, build: &Build) -> Result<(), ApiError> {
    let mut losses = losses(engine, build, &**build.job.circuit().await.map_err(invalid)?).await?;
    losses
        .values_mut()
        .filter(|(_, supply)| *supply == Supply::Snapshot)
        .for_each(|(_, supply)| *supply = Supply::Missing);
    missing(&losses).map_or(Ok(()), |missing| Err(invalid(format!("{missing}; {REMEDY}"))))
}

/// The definition for a build of the same query, which inherits the state for the topics that have lost records.
pub(super) async fn successor(
    engine: &Engine,
    old: &Build,
    new: &dyn Circuit,
) -> Result<Definition, ApiError> {
    let losses = losses(engine, old, new).await?;
    let state = progress::state(engine, old, true).await?;
    let circuit = old.job.circuit().await.map_err(invalid)?;

    let mut inherited = BTreeSet::new();
    let mut definition = new.definition().clone();
    definition.rules.keeps_history = true;
    definition.rules.needs_snapshots = definition
        .sources
        .iter()
        .zip(&old.definition().sources)
        .any(|(new, old)| new.truncations != old.truncations);
    for (topic, (_, supply)) in &losses {
        let mut topics = inherited.iter().chain([topic]).cloned().collect();
        let failed = old.job.conversion_error.lock().clone();
        let planned = match old.running(engine) {
            _ if let Some(cause) = failed => Err(cause),
            _ if state.staleness == Staleness::Diverged => Err("its state is not intact".to_owned()),
            _ if *supply == Supply::Snapshot && (state.has_gap || definition.rules.needs_snapshots) => {
                Err(String::new())
            }
            Some(job) if job.host.is_some() => new
                .plan_inheritance(&**circuit, &mut topics, state.is_ahead_of_clock)
                .map_err(|failure| failure.0),
            _ => Err("a distributed view cannot convert its state".to_owned()),
        };
        match (planned, supply) {
            (Ok(()), _) => inherited = topics,
            (Err(_), Supply::Expired | Supply::Compacted) => {}
            (Err(_), Supply::Snapshot) => definition.rules.needs_snapshots = true,
            (Err(cause), Supply::Missing | Supply::Repeated) => {
                return Err(invalid(format!(
                    "{}, and {cause}; {REMEDY}",
                    missing(&losses).unwrap_or_default()
                )));
            }
        }
    }

    definition.sources.iter_mut().for_each(|source| source.is_inherited = inherited.contains(&source.topic));
    Ok(definition)
}

/// Whether retention has begun to remove records since a build was planned, which it would have had to inherit.
pub(super) async fn is_overtaken(engine: &Engine, old: &Build, new: &Build) -> Result<bool, ApiError> {
    if !new.definition().rules.keeps_history {
        return Ok(false);
    }

    let losses = losses(engine, old, &**new.job.circuit().await.map_err(invalid)?).await?;
    let awaits_snapshot = |topic: &str| {
        new.definition()
            .sources
            .iter()
            .any(|source| source.topic == topic && source.awaits_snapshot.is_some())
    };
    Ok(losses.iter().any(|(topic, (_, supply))| {
        matches!(supply, Supply::Missing | Supply::Snapshot)
            && !new.definition().inherits_topic(topic)
            && !awaits_snapshot(topic)
    }))
}

/// Whether snapshots can replace all records that a build has missed.
pub(super) async fn can_fill_gap(engine: &Engine, build: &Build) -> bool {
    let Ok(circuit) = build.job.circuit().await else { return false };
    losses(engine, build, &**circuit).await.is_ok_and(|losses| {
        !losses.is_empty() && losses.values().all(|(_, supply)| *supply == Supply::Snapshot)
    })
}

/// Notes which captured tables of a new build are complete only after a snapshot.
pub(super) async fn await_snapshots(
    engine: &Engine,
    owner: &Caller,
    definition: &mut Definition,
) -> Result<(), ApiError> {
    for source in definition.sources.iter_mut().filter(|source| source.is_latest && source.view.is_none()) {
        source.awaits_snapshot.take_if(|_| source.is_inherited || source.truncations.is_empty());
        let retained = Retained::of(engine, &source.topic).await?;
        if !retained.starts.is_empty()
            && !source.is_inherited
            && (source.is_captured() || has_connector(engine, owner, source).await)
        {
            source.awaits_snapshot = Some(retained.oldest_snapshot(ottla_io::now_ms()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_sql_state::views::Truncation;

    use super::*;

    #[test]
    fn old_snapshot_counts_only_in_a_single_partition() {
        let source = ViewSource {
            is_latest: true,
            truncations: vec![Truncation { partition: 0, offset: 10, time_ms: 50 }],
            ..ViewSource::default()
        };
        let has = |starts: &[i64], now| {
            Retained { starts: starts.to_vec(), retention_ms: Some(100) }.has_start_of(&source, now)
        };
        assert_eq!(
            [has(&[10], 200), has(&[11], 100), has(&[10, 7], 100), has(&[10, 7], 200)],
            [true, false, true, false]
        );
    }

    #[test]
    fn message_counts_only_records_without_a_substitute() {
        let mut losses =
            Losses::from([("a".to_owned(), (5, Supply::Snapshot)), ("b".to_owned(), (6, Supply::Expired))]);
        assert_eq!(missing(&losses), None);

        losses.insert("c".to_owned(), (7, Supply::Missing));
        assert_eq!(missing(&losses).unwrap(), "c no longer has up to 7 records that the view has read");
    }
}
