//! Erases a person from materialized views. Each is rebuilt from its sources, which have lost the person's records, or
//! [inherits](super::inheritance) its state without the person. An order then erases all that its topic had before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::admin::{GroupFilter, TopicDescription};
use ottla_client::{ClientError, TopicPartition};
use ottla_forget::{Offsets, Order, PartitionId, Run};
use ottla_forget_client::{ReadBatch, ReadRecord, Reader, Search, store_order};
use ottla_record::{Offset, Timestamp};
use ottla_sql::plan::QueryNames;
use ottla_sql_state::views::Circuit;
use ottla_wire::Uuid;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::holds::Report;
use super::inheritance::{self, Subject};
use super::lineage::Lineage;
use super::scan::describe;
use super::{POLL, until_erased};
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::forward;
use crate::server::views::{self, View};

/// Subscribers have no offsets that could be waited for. They get so long to delete the person's rows.
const TOMBSTONES_KEPT: Duration = Duration::from_secs(2);

/// How long it waits for a group with members to read them. A sink commits every five seconds.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(15);

/// How the note ends about a view that cannot be rebuilt.
pub(super) const AGAIN: &str = "then run the command again)";

fn note(view: &View, error: &ApiError) -> String {
    format!("the view {} ({error}; {AGAIN}", view.name())
}

/// How the views lose a person.
pub(super) struct Plan {
    subject: Arc<Subject>,
    /// The builds whose state is inherited. They are not held.
    inherited: BTreeSet<String>,
    /// What these keep of the person.
    pub(super) notes: Vec<String>,
    /// A note for each view that cannot be rebuilt.
    pub(super) obstacles: Vec<String>,
}

impl Plan {
    pub(super) async fn of(engine: &Engine, lineage: &Lineage, subject: Arc<Subject>) -> Self {
        let is_derived = |topic: &str| {
            lineage.views.iter().any(|view| view.name() == topic)
                || lineage.results.get(topic).is_some_and(|trace| trace.is_reached)
        };
        let mut plan = Self { subject, inherited: BTreeSet::new(), notes: Vec::new(), obstacles: Vec::new() };
        for view in lineage.views.iter().filter(|view| view.next.is_none()) {
            let heir = views::heir_for_erasure(
                engine,
                view,
                (!plan.subject.has_any_depth()).then_some(&*plan.subject as _),
            )
            .await
            .inspect_err(|error| plan.obstacles.push(note(view, error)));
            let Ok(Some(heir)) = heir else { continue };

            plan.inherited.insert(view.current.id.clone());
            plan.notes.extend(remains(engine, view, &*heir, &plan.subject, &is_derived).await);
        }
        plan
    }

    /// An heir would write the rows of an unknown person again.
    pub(super) fn leave_out_heirs(&mut self, lineage: &mut Lineage) {
        let mut incomplete = BTreeSet::new();
        for view in lineage.views.extract_if(.., |view| self.inherited.contains(&view.current.id)) {
            lineage.notes.push(format!("the view {} (it cannot be rebuilt from its sources)", view.name()));
            incomplete.insert(view.name().to_owned());
        }

        // Their readers lose the person, but are rebuilt from topics that lack other rows, too.
        for view in &lineage.views {
            let Some(source) = view.topics().find(|topic| incomplete.contains(*topic)) else { continue };
            lineage.notes.push(format!("the view {} (it reads the incomplete view {source})", view.name()));
            incomplete.insert(view.name().to_owned());
        }

        self.inherited.clear();
        self.notes.clear();
    }

    pub(super) fn is_inherited(&self, build: &str) -> bool {
        self.inherited.contains(build)
    }

    pub(super) fn has_heirs(&self) -> bool {
        !self.inherited.is_empty()
    }
}

/// The note about what an heir may keep of the person.
async fn remains(
    engine: &Engine,
    view: &View,
    heir: &dyn Circuit,
    subject: &Subject,
    is_derived: &(dyn Fn(&str) -> bool + Sync),
) -> Option<String> {
    let name = view.name();
    if let Some(watched) = inheritance::watched_by(engine, view).await {
        let is_exact = !subject.has_any_depth()
            && watched.shows(subject)
            && !watched.definition().topics().into_iter().any(is_derived);
        return (!is_exact).then(|| format!("the events of the alert {name} (its view does not have the searched field in each row; search the topic {name} by their fields)"));
    }

    let definition = Some(heir.definition()).filter(|definition| definition.inherits())?;
    if subject.has_any_depth()
        || !heir.traces(subject)
        || definition.sources.iter().any(|source| source.is_inherited && is_derived(&source.topic))
    {
        let what = match heir.timed_sources().is_empty() {
            true => format!("totals and rows of the view {name} that lack the searched field"),
            false => format!(
                "the state and the rows of the view {name}, since the searched field is not a key of all its steps"
            ),
        };
        return Some(format!(
            "{what} (retention prevents a rebuild; search by a field that the view stores, or replace the view WITH (discard_history = true) and repeat the command)"
        ));
    }

    // The tool erases all records with the person's keys from a compacted topic.
    let lacks_keys =
        !matches!(subject.search, Search::Key(_)) && views::inherits_compacted(engine, definition).await;
    lacks_keys.then(|| format!("rows of the view {name} derived from versions of the person's keys that had another value in that field (search for those values too)"))
}

pub(super) fn not_emptied(server: &str) -> ApiError {
    ApiError::failed(format!(
        "the SQL server {server} has not deleted the state of its views; see SHOW QUERIES on that server"
    ))
}

/// Waits until all servers have deleted the state of held views. One that a view has left still has a copy, but is not in its group.
pub(super) async fn until_emptied(engine: &Engine, all: &[View], plan: &Plan) -> Result<(), ApiError> {
    // A server deletes the state of all held queries at once.
    let Some(build) = all.iter().map(|view| &view.current).find(|build| !plan.is_inherited(&build.id)) else {
        return Ok(());
    };
    let body = json!({ "build": build.id });
    let deadline = Instant::now() + super::SERVERS_TIMEOUT;
    loop {
        let mut late = (!engine.holds.is_emptied(&build.id)).then(|| engine.process().to_owned());
        for server in engine.views.placement.other_servers() {
            let answer = forward::post(
                engine,
                &server.address,
                Some(&build.origin.owner),
                "/views/health",
                &body,
                GROUPS_TIMEOUT,
            )
            .await;
            let answer: Value = serde_json::from_str(&answer.unwrap_or_default()).unwrap_or_default();
            late = late.or_else(|| (answer[0]["isEmptied"] != true).then_some(server.address));
        }

        let Some(server) = late else { return Ok(()) };
        if Instant::now() >= deadline {
            return Err(not_emptied(&server));
        }
        sleep(POLL).await;
    }
}

/// The views that the plan rebuilds must be held, and each view must come after those that it reads.
pub(super) async fn erase(
    engine: &Engine,
    id: Uuid,
    (all, plan): (&[View], &Plan),
    report: &mut Report,
) -> Result<(), ApiError> {
    report.notes.extend(plan.notes.iter().cloned());
    for (number, view) in (1..).zip(all) {
        let name = view.name();
        let Some(topic) = describe(engine, name).await? else { continue };
        let mut ends = Reader::open(engine.admin(), &topic).await?.ends().clone();
        let inherits = plan.is_inherited(&view.current.id);
        let rebuilt = async {
            if inherits {
                // An earlier erasure may have replaced the build.
                let view = engine.views.get(name).unwrap_or_else(|| view.clone());
                ends = inheritance::rebuild(engine, id, &view, &plan.subject)
                    .await?
                    .into_iter()
                    .map(|(partition, end)| (partition, Offset(end)))
                    .collect();
                return Ok(());
            }
            views::rebuild_for_erasure(engine, view).await?;
            views::until_swapped(engine, view).await
        };
        match Box::pin(rebuilt).await {
            Err(error) if error.status() < 500 => {
                report.notes.push(note(view, &error));
                continue;
            }
            rebuilt => rebuilt?,
        }

        // An heir does not write appended rows again, so these are searched.
        let circuit =
            view.current.job.circuit().await.ok().filter(|circuit| inherits && !circuit.keeps_rows());
        let person = inheritance::person_in(engine, view, &plan.subject).await;
        let is_persons = circuit.map(|circuit| circuit.rows_of(&*person));

        let watched = inheritance::watched_by(engine, view).await;
        let has_older_events = AtomicBool::new(false);
        let is_found = |key: Option<&[u8]>, value: Option<&[u8]>| match (value, &is_persons) {
            (Some(value), Some(is_persons)) => view.current.job.codec().decode(value).is_some_and(|row| {
                let is_found = is_persons(&row);
                if !is_found
                    && watched
                        .as_ref()
                        .is_some_and(|watched| !inheritance::has_current_columns(&row, &**watched))
                {
                    has_older_events.store(true, Ordering::Relaxed);
                }
                is_found
            }),
            (value, _) => value.is_none() && key.is_some_and(|key| plan.subject.search.is_mentioned(key)),
        };
        let OldRecords { partitions, count, tombstones } =
            old_records(engine, &topic, &ends, is_found).await?;
        if has_older_events.into_inner() {
            report.notes.push(format!("the events of the alert {name} from before the columns of its view changed (search that topic by their fields)"));
        }
        if partitions.is_empty() {
            continue;
        }
        let lagging = until_read(engine, &tombstones)
            .await
            .map_err(|error| ApiError::of_kafka("list the offsets of groups", &error))?;
        report.notes.extend(lagging.iter().map(|group| {
            format!("the data that the group {group} has copied from the view {name} (it had not read the deletions; clear its target, and reset its offsets)")
        }));
        // The first byte stays, so that the text of the id begins with no dash.
        let id = Uuid((u128::from_be_bytes(id.0) ^ number).to_be_bytes());
        let order = Order { id, principal: String::new(), time: Timestamp::NONE, partitions };
        order.check().map_err(ApiError::failed)?;
        store_order(engine.admin(), &order, &[]).await?;
        report.records += count;
        // Otherwise the next view would read them.
        until_erased(engine, id).await?;
    }

    if plan.has_heirs() {
        inheritance::purge(engine, id, plan.inherited.iter().cloned().collect(), &plan.subject).await?;
    }
    Ok(())
}

/// Waits until the groups that read a view have passed these offsets. Returns those that have not.
async fn until_read(
    engine: &Engine,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> Result<Vec<String>, ClientError> {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    sleep(TOMBSTONES_KEPT).await;
    // The erasure holds the server's own queries, and reaches their copies.
    let (own, deadline) = (QueryNames::new(&engine.config().service_id, ""), Instant::now() + GROUPS_TIMEOUT);
    let (mut groups, errors) = engine.admin().list_groups(&GroupFilter::default()).await?;
    errors.into_iter().next().map_or(Ok(()), Err)?;
    groups.retain(|group| group.protocol_type != "share" && !group.group_id.starts_with(own.group()));
    loop {
        let ids: Vec<_> = groups.iter().map(|group| group.group_id.clone()).collect();
        let committed = engine.admin().list_offsets_of_groups(&ids).await;
        groups.retain(|group| {
            let mut positions = committed.get(&group.group_id).into_iter().flatten().flatten();
            positions.any(|(partition, position)| {
                matches!((offsets.get(partition), position), (Some(last), Ok(Some(position))) if position.offset <= *last)
            })
        });
        if groups.iter().all(|group| group.state == "Empty") || Instant::now() >= deadline {
            return Ok(groups.iter().map(|group| group.group_id.to_string()).collect());
        }
        sleep(POLL).await;
    }
}

/// What an order erases from the topic of a view.
struct OldRecords {
    partitions: BTreeMap<PartitionId, Offsets>,
    count: u64,
    /// The last tombstone among them, by partition.
    tombstones: BTreeMap<TopicPartition, Offset>,
}

/// The offsets before `ends`, with one run for each leader epoch, and those of later records that are found by their key and value.
async fn old_records(
    engine: &Engine,
    topic: &TopicDescription,
    ends: &BTreeMap<i32, Offset>,
    is_found: impl Fn(Option<&[u8]>, Option<&[u8]>) -> bool,
) -> Result<OldRecords, ApiError> {
    let mut tombstones = BTreeMap::new();
    let reader = Reader::open(engine.admin(), topic).await?;
    let (mut runs, mut count, mut pass) = (BTreeMap::<_, Run>::new(), 0, reader.leaders());
    while let Some(ReadBatch { partition, records, .. }) = pass.next().await? {
        for ReadRecord { place, key, value, .. } in records {
            let is_old = ends.get(&partition).is_some_and(|end| place.last < *end);
            if is_old || is_found(key.as_deref(), value.as_deref()) {
                runs.entry((partition, place.leader_epoch, (!is_old).then_some(place.first)))
                    .or_insert(place)
                    .last = place.last;
                count += 1;
                if value.is_none() {
                    tombstones.insert(TopicPartition::new(topic.name.clone(), partition), place.last);
                }
            }
        }
    }
    let mut all = BTreeMap::<i32, Vec<Run>>::new();
    runs.into_iter().for_each(|((partition, ..), run)| all.entry(partition).or_default().push(run));
    let mut offsets = reader.purges();
    for (partition, runs) in all {
        let known = offsets.entry(PartitionId { topic_id: topic.id, partition }).or_default();
        *known = known.union(&runs.into_iter().collect());
    }
    Ok(OldRecords { partitions: offsets, count, tombstones })
}
