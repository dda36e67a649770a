//! Groups, sorts and limits the rows of a pull query, in bounded memory. Each server summarizes its own partitions, and the one
//! that was asked merges their parts.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use ottla_sql::expressions::Cells;
use ottla_sql::operators::{AggregateColumn, identity};
use ottla_sql::plan::{Groups, Pull};
use ottla_sql::size::bytes_of;
use ottla_sql::state::Stored;
use ottla_sql::state::codec::{Reader, read_record, record};
use ottla_sql::types::Value;

use super::budget::{Budget, Reservation};
use super::pull::PullError;
use super::sorted_rows::SortedRows;

/// What a hash table adds to each entry, with the room into which it grows.
const ENTRY_BYTES: usize = 64;

/// The result of a pull query, for the rows so far.
#[derive(Debug)]
pub(crate) struct Summary {
    query: Arc<Pull>,
    /// By the [`identity`] of the keys, followed by the start and end of the window if there is one.
    groups: HashMap<Box<[u8]>, Group>,
    rows: SortedRows,
    pub(super) memory: Reservation,
    /// A buffer for keys of groups.
    key: Vec<u8>,
}

#[derive(Debug)]
struct Group {
    /// The state of each function.
    states: Vec<Value>,
    /// The [`identity`] of the arguments that each function with `DISTINCT` has had; empty if there are no such functions.
    seen: Vec<HashSet<Box<[u8]>>>,
    /// The time of its latest row.
    time: i64,
    rows: u64,
    /// The size of `states` when it was last measured.
    bytes: usize,
}

impl Group {
    fn new(aggregates: &[AggregateColumn]) -> Self {
        let sets = if aggregates.iter().any(|column| column.is_distinct) { aggregates.len() } else { 0 };
        Self {
            states: AggregateColumn::start(aggregates),
            seen: vec![HashSet::new(); sets],
            time: 0,
            rows: 0,
            bytes: 0,
        }
    }

    /// Adds the arguments of one function, unless it has `DISTINCT` and has had them.
    fn add(
        &mut self,
        index: usize,
        column: &AggregateColumn,
        arguments: &[Value],
        memory: &mut Reservation,
    ) -> Result<(), PullError> {
        if column.is_distinct {
            let mut bytes = Vec::new();
            identity(&mut bytes, arguments);
            let length = bytes.len();
            if !self.seen[index].insert(bytes.into()) {
                return Ok(());
            }
            memory.grow(ENTRY_BYTES + length)?;
        }
        Ok(column.step(column.function.add, &mut self.states[index], arguments)?)
    }

    fn measure(&mut self, memory: &mut Reservation) -> Result<(), PullError> {
        memory.shrink(self.bytes);
        self.bytes = bytes_of(&self.states);
        Ok(memory.grow(self.bytes)?)
    }
}

impl Summary {
    pub(crate) fn new(query: Arc<Pull>, budget: &Arc<Budget>) -> Self {
        let memory = Reservation::new(budget);
        Self { query, groups: HashMap::new(), rows: SortedRows::default(), memory, key: Vec::new() }
    }

    /// Adds what [`Pull::select`] returns for a row with this time.
    pub(crate) fn add(&mut self, inputs: Vec<Value>, time: i64) -> Result<(), PullError> {
        let Self { query, groups, rows, memory, key } = self;
        let Some(plan) = &query.groups else { return rows.add(query, inputs, memory) };
        let (keys, arguments) = inputs.split_at(plan.key_length);
        let mut add = |window: &[Value]| {
            key.clear();
            identity(key, keys);
            identity(key, window);
            let group = group(groups, key, plan, memory)?;
            for (index, column) in plan.aggregates.iter().enumerate() {
                group.add(index, column, &arguments[column.arguments.clone()], memory)?;
            }
            (group.time, group.rows) = (group.time.max(time), group.rows + 1);
            // States such as lists grow, and take long to measure.
            if group.rows.is_power_of_two() { group.measure(memory) } else { Ok(()) }
        };
        match plan.windows {
            Some(windows) => {
                windows.of(time).try_for_each(|(start, end)| add(&[Value::Bigint(start), Value::Bigint(end)]))
            }
            None => add(&[]),
        }
    }

    /// The distance beyond which a row cannot be part of the result of a search.
    pub(super) fn distance_max(&self) -> f64 {
        let worst = self.query.search.as_ref().zip(self.rows.worst(&self.query));
        worst.and_then(|(search, row)| row[search.distance].as_double()).unwrap_or(f64::INFINITY)
    }

    /// Encodes each group or row for [`merge`](Self::merge). A group is its key, then for each function its state, or with
    /// `DISTINCT` the arguments that it has had.
    pub(crate) fn into_parts(self) -> impl Iterator<Item = Vec<u8>> + Send {
        let Self { query, groups, rows, memory, .. } = self;
        let groups = groups.into_iter().map(move |(key, group)| {
            let _until_sent = &memory;
            let mut values = vec![Value::Bytes(key.into())];
            let aggregates = query.groups.iter().flat_map(|plan| &plan.aggregates);
            for (index, (column, state)) in aggregates.zip(group.states).enumerate() {
                let seen =
                    || group.seen[index].iter().map(|bytes| Value::Bytes(Arc::from(&**bytes))).collect();
                values.push(if column.is_distinct { Value::Array(seen()) } else { state });
            }
            record(group.time, &values)
        });
        groups.chain(rows.into_rows().map(|values| record(0, &values)))
    }

    /// Adds a part of another server's summary.
    pub(crate) fn merge(&mut self, part: &[u8]) -> Result<(), PullError> {
        let Self { query, groups, rows, memory, .. } = self;
        let Stored { time, values } = read_record(part).map_err(|_| PullError::OtherPlan)?;
        let Some(plan) = &query.groups else {
            let length = query.order.iter().map(|(index, _)| index + 1).fold(query.header.len(), usize::max);
            return if values.len() == length {
                rows.add(query, values, memory)
            } else {
                Err(PullError::OtherPlan)
            };
        };
        let mut values = values.into_iter();
        let Some(Value::Bytes(key)) = values.next().filter(|_| values.len() == plan.aggregates.len()) else {
            return Err(PullError::OtherPlan);
        };
        let group = group(groups, &key, plan, memory)?;
        for (index, (column, state)) in plan.aggregates.iter().zip(values).enumerate() {
            match state {
                Value::Array(seen) if column.is_distinct => {
                    for arguments in seen {
                        let Value::Bytes(bytes) = arguments else { return Err(PullError::OtherPlan) };
                        let arguments = Reader::new(&bytes).values(column.arguments.len());
                        group.add(index, column, &arguments.map_err(|_| PullError::OtherPlan)?, memory)?;
                    }
                }
                state => column.merge(&mut group.states[index], state)?,
            }
        }
        group.time = group.time.max(time);
        group.measure(memory)
    }

    /// The rows of the result. Their memory stays reserved until they have been taken.
    pub(crate) fn finish(self) -> Result<impl Iterator<Item = Vec<Value>> + Send, PullError> {
        let Self { query, mut groups, mut rows, mut memory, .. } = self;
        if let Some(plan) = &query.groups {
            if plan.key_length == 0 && plan.windows.is_none() {
                // The total of no rows is a row, too.
                group(&mut groups, &[], plan, &mut memory)?;
            }
            for (key, group) in groups {
                let mut reader = Reader::new(&key);
                let key = reader.values(plan.key_length).map_err(|_| PullError::OtherPlan)?;
                let window =
                    reader.values(2).ok().and_then(|bounds| bounds[0].as_whole().zip(bounds[1].as_whole()));
                let value = AggregateColumn::finish(&plan.aggregates, &group.states);
                memory.shrink(group.bytes);
                if let Some(values) = plan.select(&Cells {
                    key: &key,
                    value: &value,
                    window,
                    time: group.time,
                    ..Cells::EMPTY
                })? {
                    rows.add(&query, values, &mut memory)?;
                }
            }
        }
        Ok(rows.into_rows().map(move |mut values| {
            let _until_sent = &memory;
            values.truncate(query.header.len());
            values
        }))
    }
}

/// The group with this key, which is added if it is new.
fn group<'a>(
    groups: &'a mut HashMap<Box<[u8]>, Group>,
    key: &[u8],
    plan: &Groups,
    memory: &mut Reservation,
) -> Result<&'a mut Group, PullError> {
    if !groups.contains_key(key) {
        let group = Group::new(&plan.aggregates);
        memory.grow(ENTRY_BYTES + size_of::<Group>() + key.len() + size_of_val(&group.seen[..]))?;
        groups.insert(key.into(), group);
    }
    Ok(groups.get_mut(key).expect("the group was added"))
}
