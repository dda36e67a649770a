//! Pull queries that read the rows of a table from the committed store of its query.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use ottla_client::partitioner::partition_of_key;
use ottla_sql::formats::Layout;
use ottla_sql::functions::Fault;
use ottla_sql::operators::{Context, Failure, Progress, Row};
use ottla_sql::plan::{Plan, Pull, Search, Step};
use ottla_sql::size::{RESULT_BYTES_MAX, bytes_of};
use ottla_sql::state::codec::write_values;
use ottla_sql::state::{Committed, State, StoreError, StoreId, Stored};
use ottla_sql::types::Value;

use super::budget::Exhausted;
use super::search::search_partition;
use super::status::Stores;
use super::summary::Summary;

/// The maximum number of rows in the result of a pull query, since all are in memory.
pub(super) const ROWS_MAX: usize = 1_000_000;

/// Why a pull query has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PullError {
    #[error("the table has no state store")]
    NotMaterialized,
    #[error("the result exceeds the maximum of {ROWS_MAX} rows; use WHERE, LIMIT or EMIT CHANGES")]
    TooMany,
    #[error("the result exceeds the maximum of {} MiB; use WHERE, LIMIT or EMIT CHANGES", RESULT_BYTES_MAX >> 20)]
    TooLarge,
    #[error(transparent)]
    Value(#[from] Fault),
    #[error(
        "the query exceeds the {} MiB of memory that pull queries may use for groups and rows. Use a \
         narrower WHERE, fewer groups, or a LIMIT after ORDER BY; or store the result with CREATE TABLE \
         … AS SELECT; or raise ottla.sql.memory (the limit is half of it)",
        .0.bytes_max >> 20
    )]
    Memory(Exhausted),
    #[error(
        "{table} cannot be read as of that time: {cause} has removed records of partition {partition} of \
         its topic. Query its source stream instead. For the current rows that have not changed since a \
         time, use WHERE NOT ROWTIME >= …"
    )]
    NoHistory { table: String, cause: &'static str, partition: i32 },
    #[error(
        "another server has planned the query differently; try again when all servers have applied the same statements and run the same release"
    )]
    OtherPlan,
    #[error(transparent)]
    Aggregate(#[from] Failure),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<Exhausted> for PullError {
    fn from(exhausted: Exhausted) -> Self {
        Self::Memory(exhausted)
    }
}

/// The rows in this process.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Pulled {
    pub(crate) rows: Vec<Vec<Value>>,
    /// The partitions of these rows.
    pub(crate) partitions: BTreeSet<i32>,
    /// Partitions of other processes that may have more rows.
    pub(crate) missing: BTreeSet<i32>,
    pub(crate) warnings: Vec<String>,
}

/// The store of a table in the plan of its query.
#[derive(Clone)]
pub(super) struct Table {
    plan: Arc<Plan>,
    node: usize,
    pub(super) store: StoreId,
}

impl Table {
    fn of(plan: &Arc<Plan>) -> Option<(Self, &Layout)> {
        let (node, layout) = plan.materialized.as_ref()?;
        let Step::Run(operator) = &plan.nodes[*node].step else { return None };
        Some((Self { plan: Arc::clone(plan), node: *node, store: operator.store()? }, layout))
    }

    /// The row of an entry, unless the query filters it out.
    pub(super) fn row(&self, key: &[u8], stored: Stored) -> Option<Row> {
        let Step::Run(operator) = &self.plan.nodes[self.node].step else { return None };
        apply_later_nodes(&self.plan, self.node, operator.stored_row(key, stored)?)
    }
}

/// Calls `each` with the rows that a partition of a table has sent, until it returns `false`. `None` if the store does not tell them.
pub(super) fn each_row(
    plan: &Arc<Plan>,
    entries: &Committed,
    each: &mut dyn FnMut(Row) -> bool,
) -> Option<Result<(), StoreError>> {
    let holds_rows =
        plan.nodes.iter().any(|node| matches!(&node.step, Step::Run(operator) if operator.holds_rows()));
    let (table, _) = Table::of(plan).filter(|_| !holds_rows && plan.models.is_empty())?;
    Some(
        entries
            .with_prefix(table.store, &[], &mut |key, stored| table.row(key, stored).is_none_or(&mut *each)),
    )
}

/// The encoded keys that a query looks up in a partition; `None` for all rows.
type Keys = Option<Arc<Vec<Vec<u8>>>>;

/// The partitions that may have rows of a query.
fn wanted_partitions(plan: &Plan, layout: &Layout, query: &Pull, partitions: usize) -> BTreeMap<i32, Keys> {
    let encoded = |key: &Vec<Value>| {
        let mut bytes = Vec::new();
        write_values(&mut bytes, key);
        bytes
    };
    // Without a repartition, the producers of the source have chosen the partitions, and librdkafka's hash is not ours.
    let Some(keys) = query.keys.as_ref().filter(|_| !plan.repartitions.is_empty()) else {
        let keys = query.keys.as_ref().map(|keys| Arc::new(keys.iter().map(encoded).collect()));
        return (0..partitions as i32).map(|partition| (partition, keys.clone())).collect();
    };
    let mut wanted: BTreeMap<i32, Vec<Vec<u8>>> = BTreeMap::new();
    for key in keys {
        let bytes = layout.encode(key).ok().flatten().unwrap_or_default();
        wanted.entry(partition_of_key(&bytes, partitions)).or_default().push(encoded(key));
    }
    wanted.into_iter().map(|(partition, keys)| (partition, Some(Arc::new(keys)))).collect()
}

/// Calls `each` with the entries that have these keys, until it returns `false`.
fn read_entries(
    entries: &Committed,
    store: StoreId,
    (keys, has_windows): (&Keys, bool),
    each: &mut dyn FnMut(&[u8], Stored) -> bool,
) -> Result<(), StoreError> {
    let Some(keys) = keys else { return entries.with_prefix(store, &[], each) };
    let mut goes_on = true;
    for key in keys.iter() {
        if has_windows {
            entries.with_prefix(store, key, &mut |key, stored| {
                goes_on = each(key, stored);
                goes_on
            })?;
        } else if let Some(stored) = entries.get(store, key)? {
            goes_on = each(key, stored);
        }
        if !goes_on {
            break;
        }
    }
    Ok(())
}

/// Runs a pull query on the partitions in this process. With a summary, the rows are added to that.
pub(crate) fn pull(
    plan: &Arc<Plan>,
    stores: &Stores,
    query: &Pull,
    partitions: usize,
    mut summary: Option<&mut Summary>,
) -> Result<Pulled, PullError> {
    let (table, layout) = Table::of(plan).ok_or(PullError::NotMaterialized)?;
    let wanted = wanted_partitions(plan, layout, query, partitions);
    let mut owned = stores.all();
    let reported = owned
        .keys()
        .filter(|partition| query.has_key_list || wanted.contains_key(partition))
        .copied()
        .collect();
    owned.retain(|partition, _| wanted.contains_key(partition));
    let missing = wanted.keys().filter(|partition| !owned.contains_key(partition)).copied().collect();
    let mut pulled = Pulled { rows: Vec::new(), partitions: reported, missing, warnings: Vec::new() };
    let limit = query.limit.filter(|_| summary.is_none()).map_or(usize::MAX, |limit| limit as usize);
    let mut bytes = 0;
    for (partition, entries) in owned {
        if let (Some(search), Some(summary), None) = (&query.search, &mut summary, &query.keys) {
            pulled.warnings.extend(search_partition(&table, &entries, query, search, summary)?);
            continue;
        }
        let (rows, mut added) = (&mut pulled.rows, Ok(()));
        read_entries(
            &entries,
            table.store,
            (&wanted[&partition], query.source.window.is_some()),
            &mut |key, stored| {
                let Some(row) = table.row(key, stored) else { return true };
                match (query.select(&row), &mut summary) {
                    (Err(fault), _) => added = Err(fault.into()),
                    (Ok(None), _) => {}
                    (Ok(Some(values)), Some(summary)) => added = summary.add(values, row.time),
                    (Ok(Some(values)), None) => {
                        bytes += bytes_of(&values);
                        rows.push(values);
                        if bytes > RESULT_BYTES_MAX {
                            added = Err(PullError::TooLarge);
                        }
                    }
                }
                added.is_ok() && rows.len() < limit.min(ROWS_MAX + 1)
            },
        )?;
        added?;
        if rows.len() >= limit {
            return Ok(Pulled { missing: BTreeSet::new(), ..pulled });
        }
        if rows.len() > ROWS_MAX {
            return Err(PullError::TooMany);
        }
    }
    pulled.warnings.dedup();
    pulled.warnings.extend(query.search.as_ref().and_then(Search::warning));
    Ok(pulled)
}

/// Applies the nodes after `node` to a row. None of them has state.
fn apply_later_nodes(plan: &Plan, mut node: usize, mut row: Row) -> Option<Row> {
    while let Some(next) = plan.nodes[node].next {
        let Step::Run(operator) = &plan.nodes[next.node].step else { return None };
        let mut out = Vec::new();
        let mut context = Context {
            state: &mut NoState,
            keeps_old: false,
            stream_time: &mut 0,
            progress: Progress::IN_ORDER,
            out: &mut out,
            key: &mut Vec::new(),
            problems: &mut Vec::new(),
        };
        operator.on_row(&mut context, next.input, row).ok()?;
        row = out.pop()?;
        node = next.node;
    }
    Some(row)
}

/// For operators without state.
struct NoState;

impl State for NoState {
    fn get(&self, _: StoreId, _: &[u8]) -> Option<Stored> {
        None
    }

    fn range(&mut self, _: StoreId, _: Range<&[u8]>) -> Vec<(Vec<u8>, Stored)> {
        Vec::new()
    }

    fn last(&mut self, _: StoreId, _: Range<&[u8]>) -> Option<(Vec<u8>, Stored)> {
        None
    }

    fn first(&mut self, _: StoreId) -> Option<(Vec<u8>, Stored)> {
        None
    }

    fn put(&mut self, _: StoreId, _: Vec<u8>, _: Option<Stored>) {}
}

#[cfg(test)]
mod tests {
    use ottla_sql::parser::ast::Statement;
    use ottla_sql::parser::parse;
    use ottla_sql::plan::{plan_pull, plan_source_table};
    use ottla_sql::state::Memory;
    use ottla_sql::testing::catalogue;

    use super::*;
    use crate::tasks::task::{Partition, PlanOutput, QueuedRecord, Task};

    #[test]
    fn source_table_with_key_in_any_partition() {
        let catalogue = catalogue(&[
            "CREATE SOURCE TABLE stock (sku VARCHAR PRIMARY KEY, qty INT) WITH (KAFKA_TOPIC='stock', VALUE_FORMAT='JSON');",
        ]);
        let plan = Arc::new(plan_source_table(&catalogue.sources["STOCK"]).plan);
        let Some(Statement::Query(query)) = parse("SELECT qty FROM stock WHERE sku = 'a';").unwrap().pop()
        else {
            panic!()
        };
        let query = plan_pull(&catalogue, &query).unwrap();
        for number in 0..3 {
            let partition = Partition { number, count: 3 };
            let mut task = Task::new(
                Arc::clone(&plan),
                PlanOutput::Nothing,
                partition,
                Arc::new(Memory::new(usize::MAX)),
            );
            for (key, value) in [("a", r#"{"qty":1}"#), ("b", r#"{"qty":2}"#), ("a", r#"{"qty":145}"#)] {
                task.add(
                    0,
                    QueuedRecord {
                        key: Some(key.into()),
                        value: Some(value.into()),
                        ..QueuedRecord::default()
                    },
                );
            }
            while task.step(i64::MAX).unwrap().is_some() {}
            assert!(task.outputs.is_empty() && task.rows.is_empty(), "a source is never written to");
            task.state.commit(0).unwrap();
            let stores = Stores::default();
            stores.insert(number, 0, task.committed());
            assert_eq!(pull(&plan, &stores, &query, 3, None).unwrap().rows, [[Value::Integer(145)]]);
        }
    }
}
