//! Carries the state of a view into a build of the same query, with wider types or without a person, if its sources have lost their first records.
//!
//! Only the first operator behind a source needs its state. That is converted and sent as input to the new build, whose later operators
//! then compute theirs. They can therefore take back each row, even if an expression gives another result in the new types.

use std::any::Any;
use std::collections::BTreeSet;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use ottla_sql_state::state::Committed;
use ottla_sql_state::views::{Inherited, Person};

use super::accumulator::{Accumulated, Call};
use super::aggregate::{Aggregate, INHERITED};
use super::alert::{self, Alert, Episode};
use super::clock::Clock;
use super::erasure::{Purpose, Role, Trace};
use super::inference::Inference;
use super::join::Join;
use super::latest::{Latest, MARKERS, ROWS};
use super::result::{Keys, ViewRows};
use super::top::Top;
use super::unnest::Unnest;
use super::{Operator, Place, Route, Router};
use crate::cells::convert;
use crate::error::{QueryError, Result, code};
use crate::views::changes::Changes;
use crate::views::circuit::{ViewCircuit, Work};
use crate::views::codec::{Columns, Reader, decode, write_integer, write_part};
use crate::views::delta::{Delta, Failures, Formula, batch, schema_of, types_of};
use crate::views::json::read_objects;
use crate::views::task::Chunks;
use crate::views::tree::{Direction, Space, stored, weight_of};

/// This much is converted and sent at once.
pub(super) const PART_BYTES: usize = 1 << 20;

/// An input of an operator that gets rows straight from topics.
struct Entrance<'a> {
    node: usize,
    side: usize,
    operator: &'a dyn Operator,
    circuit: &'a ViewCircuit,
    types: Vec<DataType>,
    topics: BTreeSet<&'a str>,
    /// Whether it also gets the rows of another operator, which its state does not tell apart.
    is_mixed: bool,
}

/// Converts encoded values.
pub(super) struct Widening {
    pub(super) from: Vec<DataType>,
    pub(super) to: Vec<DataType>,
}

/// Gets changes with their task, and returns whether to go on.
type Receive<'a> = dyn FnMut(i32, Vec<u8>) -> bool + 'a;

/// Collects the changes for one input in all tasks.
struct Sender<'a> {
    node: usize,
    side: usize,
    router: Router<'a>,
    bytes: usize,
    receive: &'a mut Receive<'a>,
    /// The rows of the old input that are left out.
    erased: Trace<'a>,
    /// Whether one of those had displaced rows that the operator has not kept.
    lacks_rows: &'a mut bool,
}

pub(super) fn obstacle(cause: &str) -> QueryError {
    QueryError::new(code::UNSUPPORTED, format!("its state cannot be converted, since {cause}"))
}

fn other_plan() -> QueryError {
    obstacle("the new columns require a different query plan")
}

fn widens(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(_, from), DataType::Decimal128(_, to)) => from <= to,
        (DataType::List(from), DataType::List(to)) => widens(from.data_type(), to.data_type()),
        (DataType::Struct(from), DataType::Struct(to)) => {
            from.len() == to.len()
                && from.iter().zip(to).all(|(from, to)| widens(from.data_type(), to.data_type()))
        }
        // A column that has had only nulls is text.
        (DataType::Utf8, _) | (DataType::Date32, DataType::Timestamp(_, None)) => true,
        (_, DataType::Float64) => from.is_numeric(),
        _ => from == to || from.is_integer() && to.is_numeric(),
    }
}

fn types_at(formulas: &[Formula], indexes: impl IntoIterator<Item = usize>) -> Vec<DataType> {
    indexes.into_iter().map(|index| formulas[index].data_type.clone()).collect()
}

impl Widening {
    fn new([from, to]: [Vec<DataType>; 2]) -> Result<Self> {
        if from.len() != to.len() {
            return Err(other_plan());
        }
        let is_wider = from.iter().zip(&to).all(|(from, to)| widens(from, to));
        is_wider
            .then_some(Self { from, to })
            .ok_or_else(|| obstacle("a new column type cannot hold all values of the old type"))
    }

    fn of(formulas: [&[Formula]; 2]) -> Result<Self> {
        Self::new(formulas.map(|formulas| types_at(formulas, 0..formulas.len())))
    }

    fn columns(&self, columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
        columns.iter().zip(&self.to).map(|(column, to)| Ok(convert(column, to)?)).collect()
    }

    pub(super) fn row(&self, row: &[u8]) -> Result<Vec<u8>> {
        if self.from == self.to {
            return Ok(row.to_vec());
        }

        let mut bytes = Vec::new();
        Columns::new(&self.columns(&decode(&self.from, [row].into_iter())?)?)?.write_row(&mut bytes, 0);
        Ok(bytes)
    }

    /// Two keys must not become one.
    fn key(&self, key: Option<&[u8]>) -> Result<Vec<u8>> {
        let key = key.ok_or_else(|| obstacle("a key exceeds 16 KiB"))?;
        let new = self.row(key)?;
        let is_exact =
            self.from == self.to || Self { from: self.to.clone(), to: self.from.clone() }.row(&new)? == key;
        is_exact.then_some(new).ok_or_else(|| obstacle("the new type of a key column would round its values"))
    }
}

impl Sender<'_> {
    fn push(
        &mut self,
        route: Option<&[u8]>,
        key: &[u8],
        (order, row): (&[u8], &[u8]),
        weight: i64,
    ) -> Result<()> {
        self.router.to(route).push(key, order, &[row], weight);
        self.bytes += 64 + key.len() + row.len();
        if self.bytes > PART_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        self.bytes = 0;
        let own = (self.router.place.number, std::mem::take(self.router.own));
        for (task, changes) in (0..).zip(std::mem::take(&mut self.router.others)).chain([own]) {
            let mut chunks = Chunks::default();
            chunks.add_changes(self.node, self.side, &changes);
            if !chunks.0.into_iter().all(|chunk| (self.receive)(task, chunk)) {
                return Err(obstacle("the new build has stopped"));
            }
        }
        Ok(())
    }
}

/// How the state of an entrance is converted.
enum Conversion<'a> {
    /// The operator stores the rows of its input. Each new column has the index of its old one.
    Rows(Vec<usize>, Widening),
    Episodes,
    Latest {
        key: Widening,
        row: Widening,
        route: Route,
        old: &'a Latest,
    },
    Groups {
        operators: [&'a Aggregate; 2],
        key: Widening,
        calls: Vec<Widening>,
    },
}

impl<'a> Entrance<'a> {
    fn operator<T: Operator>(&self) -> Option<&'a T> {
        (self.operator as &dyn Any).downcast_ref()
    }

    fn conversion(&self, new: &Self) -> Result<Conversion<'a>> {
        if self.is_mixed {
            return Err(obstacle("a UNION combines topic records with other rows"));
        }
        if self.operator::<Alert>().is_some() {
            return Ok(Conversion::Episodes);
        }
        if let Some((old, new)) = self.operator::<Latest>().zip(new.operator::<Latest>()) {
            let key = Widening::of([&old.input.key, &new.input.key])?;
            return Ok(Conversion::Latest {
                key,
                row: Widening::of([&old.input.row, &new.input.row])?,
                route: new.input.route,
                old,
            });
        }
        if let Some((old, new)) = self.operator::<Aggregate>().zip(new.operator::<Aggregate>()) {
            let operators = [old, new];
            let of_call = |index: usize| {
                let [old_order, new_order] = operators
                    .map(|own| types_at(&own.sets[0].row, own.calls[index].order.iter().map(|key| key.0)));
                if !new.calls[index].continues(&old.calls[index]) || old_order != new_order {
                    return Err(other_plan());
                }
                Widening::new(
                    operators
                        .map(|own| types_at(&own.sets[0].row, own.calls[index].arguments.iter().copied())),
                )
            };
            let count =
                (old.calls.len() == new.calls.len()).then_some(old.calls.len()).ok_or_else(other_plan)?;
            let calls = (0..count).map(of_call).collect::<Result<_>>()?;
            return Ok(Conversion::Groups {
                operators,
                key: Widening::of([&old.sets[0].key, &new.sets[0].key])?,
                calls,
            });
        }

        if self.operator::<Clock>().is_some_and(|clock| !clock.ends_rows) {
            return Err(obstacle("a condition with now() does not store rows after their time has passed"));
        }
        if self.operator::<Join>().is_some_and(|join| {
            join.shows_matched(self.side) == Some(false) && !join.keeps_null_keys[self.side]
        }) {
            return Err(obstacle("an earlier release did not store all rows of its outer join"));
        }
        let places = self.places_for(new).ok_or_else(other_plan)?;
        let widening = Widening::new([
            places.iter().map(|place| self.types[*place].clone()).collect(),
            new.types.clone(),
        ])?;
        Ok(Conversion::Rows(places, widening))
    }

    /// For each column, the columns of sources that it is computed from, and whether it is a plain copy.
    fn origins(&self) -> Vec<(BTreeSet<&'a str>, bool)> {
        let mut origins = vec![(BTreeSet::new(), false); self.types.len()];
        let input = self.circuit.nodes[self.node].inputs[self.side];
        for name in self.circuit.sources.iter().flat_map(|source| &source.names) {
            let trace = self.circuit.trace_columns(Purpose::State, input, &|_, column, _| {
                if column == name { Role::Copy } else { Role::Unrelated }
            });
            for ((names, is_copy), role) in origins.iter_mut().zip(trace.roles) {
                names.extend((role != Role::Unrelated).then_some(&**name));
                *is_copy |= role == Role::Copy;
            }
        }
        origins
    }

    /// The optimizer moves a column to the front if a new type needs the same conversion of it twice.
    fn places_for(&self, new: &Self) -> Option<Vec<usize>> {
        let [old, new] = [self, new].map(Self::origins);
        if old == new || self.operator::<ViewRows>().is_some() {
            return Some((0..old.len()).collect());
        }

        let place = |origin: &(BTreeSet<&str>, bool)| {
            let count = |all: &[_]| all.iter().filter(|own| *own == origin).count();
            let needs_copy = match (count(&old), count(&new)) {
                (0, 1) => true,
                (1.., _) if origin.1 => true,
                (1, 1) => false,
                _ => return None,
            };
            old.iter().position(|own| own.0 == origin.0 && own.1 == needs_copy)
        };
        new.iter().map(place).collect()
    }

    fn send_rows(
        &self,
        new: &Self,
        (places, widening): (&[usize], &Widening),
        entries: &Committed,
        sender: &mut Sender<'_>,
    ) -> Result<()> {
        let mut send = |rows: Changes| {
            let columns = match self.operator::<ViewRows>() {
                Some(result) => {
                    let fields = Vec::from_iter(result.names.iter().cloned().zip(self.types.iter().cloned()));
                    read_objects(rows.iter().map(|row| str::from_utf8(row.item).ok()), &fields)?.0
                }
                None => decode(&self.types, rows.iter().map(|row| row.item))?,
            };
            let mut weights: Vec<_> = rows.iter().map(|row| row.weight).collect();
            sender.erased.clear_weights(&columns, &mut weights)?;
            let is_cut = |top: &Top| top.is_append_only && !sender.erased.of(&top.input.key).is_exact();
            *sender.lacks_rows |= weights.contains(&0) && self.operator::<Top>().is_some_and(is_cut);

            let columns = Vec::from_iter(places.iter().map(|place| ArrayRef::clone(&columns[*place])));
            let rows = batch(&schema_of(&new.types), widening.columns(&columns)?, weights.len())?;
            new.operator.arrange(new.side, Delta::new(rows, weights), &mut sender.router)?;
            sender.flush()
        };

        let join = self.operator::<Join>();
        let mut rows = Changes::default();
        Space(self.node, self.side).each_item(entries, |item, value| {
            rows.emit(
                &[if let Some(join) = join { join.row_of(item) } else { stored(item, value)?.row() }],
                weight_of(value)?,
            );
            if rows.bytes() > PART_BYTES { send(std::mem::take(&mut rows)) } else { Ok(()) }
        })?;
        if rows.is_empty() { Ok(()) } else { send(rows) }
    }

    fn send_group(
        &self,
        ([old, new], calls): ([&Aggregate; 2], &[Widening]),
        [old_key, key, entry]: [&[u8]; 3],
        entries: &Committed,
        sender: &mut Sender<'_>,
    ) -> Result<()> {
        let of_call =
            |call: &Call| sender.erased.of(call.arguments.iter().map(|index| &old.sets[0].row[*index]));
        let erased = Vec::from_iter(old.calls.iter().map(of_call));
        let mut send = |part: usize, bytes: &[u8], weight| {
            let mut order = Vec::new();
            write_integer(&mut order, part as u64);
            sender.push(Some(key), key, (&order, bytes), weight)
        };

        let mut reader = Reader(entry);
        let mut converted = Vec::new();
        let mut lacks_rows = false;
        write_integer(&mut converted, reader.long()?);
        for (index, ((old, new), values)) in old.calls.iter().zip(&new.calls).zip(calls).enumerate() {
            let mut state = Accumulated::default();
            old.read(&mut reader, &mut state)?;
            if !new.keeps_values() {
                if !state.result.is_empty() && erased[index].matches(&values.from, &state.result)? {
                    state.result.clear();
                    lacks_rows = true;
                }
                new.write(&mut converted, &new.widened(old, state, values)?);
                continue;
            }

            Space(self.node, 1 + index).tree(old_key).scan(
                entries,
                None,
                Direction::Forward,
                &mut |item, value| {
                    let (order, row) = item.split_at(if old.order.is_empty() {
                        0
                    } else {
                        stored(item, value)?.order_length
                    });
                    if erased[index].matches(&values.from, row)? {
                        return Ok(true);
                    }

                    let mut bytes = Vec::new();
                    write_part(&mut bytes, order);
                    bytes.extend(values.row(row)?);
                    send(1 + index, &bytes, weight_of(value)?).map(|()| true)
                },
            )?;
        }
        send(0, &converted, 1)?;
        *sender.lacks_rows |= lacks_rows;
        Ok(())
    }

    fn send(&self, new: &Self, entries: &Committed, sender: &mut Sender<'_>) -> Result<()> {
        match self.conversion(new)? {
            Conversion::Rows(places, widening) => {
                self.send_rows(new, (&places, &widening), entries, sender)?
            }
            Conversion::Episodes => {
                sender.side = alert::INHERITED;
                Space(self.node, 0).each_entry(entries, |_, entry| {
                    let record = Episode::read(entry)?.last;
                    if sender.erased.matches(&self.types, record.bytes)? {
                        Ok(())
                    } else {
                        sender.push(None, record.key, (&[], entry), 1)
                    }
                })?;
            }
            Conversion::Latest { key, row, route, old } => {
                sender.side = MARKERS;
                Space(self.node, MARKERS)
                    .each_entry(entries, |_, markers| sender.push(None, &[], (&[], markers), 1))?;
                sender.flush()?;

                sender.side = ROWS;
                let [erased_key, erased_row] =
                    [&old.input.key, &old.input.row].map(|formulas| sender.erased.of(formulas));
                Space(self.node, ROWS).each_entry(entries, |old_key, entry| {
                    let new_key = key.key(old_key)?;
                    let mut reader = Reader(entry);
                    let order = reader.part()?;
                    if erased_key.matches(&key.to, &new_key)? || erased_row.matches(&row.from, reader.0)? {
                        return Ok(());
                    }
                    sender.push(
                        (route != Route::Local).then_some(&new_key),
                        &new_key,
                        (order, &row.row(reader.0)?),
                        1,
                    )
                })?;
            }
            Conversion::Groups { operators, key, calls } => {
                sender.side = INHERITED;
                let erased = sender.erased.of_groups(operators[0]);
                Space(self.node, 0).each_entry(entries, |old_key, entry| {
                    let new_key = key.key(old_key)?;
                    if erased.matches(&key.to, &new_key)? {
                        return Ok(());
                    }
                    self.send_group(
                        (operators, &calls),
                        [old_key.unwrap_or_default(), &new_key, entry],
                        entries,
                        sender,
                    )
                })?;
            }
        }
        sender.flush()
    }
}

impl ViewCircuit {
    fn entrances(&self) -> Vec<Entrance<'_>> {
        let mut entrances = Vec::new();
        // By node: the topics whose records reach its result without state, and whether other rows do.
        let mut feeds: Vec<(BTreeSet<&str>, bool)> = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let feed = match &node.work {
                Work::Read(source) => {
                    ([&*self.definition.sources[self.sources[*source].index].topic].into(), false)
                }
                Work::Unit => (BTreeSet::new(), true),
                Work::Run(operator)
                    if node.operator::<Unnest>().is_none()
                        && node.operator::<Inference>().is_none_or(|inference| !inference.is_append_only) =>
                {
                    for (side, &input) in
                        node.inputs.iter().enumerate().filter(|(_, input)| !feeds[**input].0.is_empty())
                    {
                        let (topics, is_mixed) = feeds[input].clone();
                        let types = types_of(&self.nodes[input].schema);
                        entrances.push(Entrance {
                            node: index,
                            side,
                            operator: &**operator,
                            circuit: self,
                            types,
                            topics,
                            is_mixed,
                        });
                    }
                    (BTreeSet::new(), true)
                }
                _ => {
                    let inputs = || node.inputs.iter().map(|input| &feeds[*input]);
                    (inputs().flat_map(|feed| feed.0.clone()).collect(), inputs().any(|feed| feed.1))
                }
            };
            feeds.push(feed);
        }
        entrances
    }

    /// The entrances with state that these topics reach, in an older build and in this one.
    fn pairs<'a>(
        &'a self,
        old: &'a Self,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<(Entrance<'a>, Entrance<'a>)>> {
        let [old, new] = [old, self].map(|circuit| {
            let mut entrances = circuit.entrances();
            entrances.retain(|entrance| {
                entrance.topics.iter().any(|topic| is_wanted(topic))
                    && entrance.operator::<ViewRows>().is_none_or(|rows| rows.keys != Keys::Numbers)
            });
            entrances
        });

        let outline = |entrance: &Entrance<'a>| {
            (
                (entrance.operator as &dyn Any).type_id(),
                entrance.side,
                entrance.topics.clone(),
                entrance.is_mixed,
            )
        };
        let is_same = old.iter().map(outline).eq(new.iter().map(outline));
        is_same.then(|| old.into_iter().zip(new).collect()).ok_or_else(other_plan)
    }

    pub(in crate::views) fn period(&self, topic: &str, now: i64) -> Option<i64> {
        let mut entrances = self.entrances().into_iter().filter(|entrance| entrance.topics.contains(topic));
        entrances.try_fold(0, |longest, entrance| {
            // Another column, such as the end of a contract, says nothing about the age of its record.
            let input = self.nodes[entrance.node].inputs[entrance.side];
            let times = self.trace_columns(Purpose::State, input, &|_, column, _| {
                if column == "_time" { Role::Copy } else { Role::Unrelated }
            });
            let clock =
                entrance.operator::<Clock>().filter(|clock| times.of(&clock.input.order).is_exact())?;
            Some(clock.period(now)?.max(longest))
        })
    }

    pub(in crate::views) fn check_inheritance(
        &self,
        old: &Self,
        topics: &mut BTreeSet<String>,
        after_clock_step: bool,
    ) -> Result<()> {
        if old.has_watermark() || self.has_watermark() {
            topics.extend(self.definition.topics().into_iter().map(str::to_owned));
            let is_same = old.definition.fingerprint == self.definition.fingerprint && !after_clock_step;
            return is_same
                .then_some(())
                .ok_or_else(|| obstacle("part of the state was discarded as the watermark advanced"));
        }
        if self.rows.keys == Keys::Numbers || old.rows.keys == Keys::Numbers {
            let follows_clock = self
                .nodes
                .iter()
                .any(|node| matches!(&node.work, Work::Run(operator) if operator.follows_clock()));
            if self.rows.keys != old.rows.keys || follows_clock {
                return Err(other_plan());
            }
            // The published rows stay, so they must fit the new types, and no record may be read again.
            Widening::new(
                [old, self].map(|circuit| types_of(&circuit.nodes[circuit.nodes.len() - 1].schema)),
            )?;
            topics.extend(self.definition.topics().into_iter().map(str::to_owned));
        }

        let mut count = 0;
        while std::mem::replace(&mut count, topics.len()) != topics.len() {
            let pairs = self.pairs(old, &|topic| topics.contains(topic))?;
            for (old, new) in pairs {
                if after_clock_step && old.operator::<Clock>().is_some() {
                    return Err(obstacle("it has dropped rows while the clock was ahead"));
                }
                old.conversion(&new)?;
                topics.extend(old.topics.into_iter().map(str::to_owned));
            }
        }
        Ok(())
    }

    fn trace_of<'a>(&self, entrance: &Entrance<'_>, person: Option<&'a dyn Person>) -> Trace<'a> {
        self.trace(self.nodes[entrance.node].inputs[entrance.side], person)
    }

    pub(in crate::views) fn is_traced(&self, person: &dyn Person) -> bool {
        if self.has_watermark() {
            return self.is_traced_throughout(person) && !self.stores_answers();
        }

        let is_searched = |topic: &&str| {
            self.definition.sources.iter().any(|source| {
                source.is_inherited && source.topic == *topic && person.identifier(source).is_some()
            })
        };
        let is_exact = |entrance: &Entrance<'_>| {
            let trace = self.trace_of(entrance, Some(person));
            match entrance.operator::<Aggregate>() {
                Some(aggregate) => aggregate.sets.iter().all(|set| trace.of(&set.key).is_exact()),
                None => trace.is_exact(),
            }
        };
        self.entrances().iter().filter(|entrance| entrance.topics.iter().any(is_searched)).all(is_exact)
            && (self.rows.keys != Keys::Numbers || self.result_trace(person).is_exact())
    }

    pub(in crate::views) fn convert_state(
        &self,
        old: &Self,
        entries: &Committed,
        place: Place,
        without: Option<&dyn Person>,
        receive: &mut Receive<'_>,
    ) -> Result<Inherited> {
        if self.has_watermark() {
            return old
                .copy_state(entries, without, &mut |part| receive(place.number, part))
                .map(|()| Inherited { failed: 0, lacks_rows: false });
        }

        let mut lacks_rows = false;
        let mut failures = Failures::default();
        for (entrance, new) in self.pairs(old, &|topic| self.definition.inherits_topic(topic))? {
            let mut erased = old.trace_of(&entrance, without);
            if without.is_some_and(|person| self.is_traced(person)) && erased.is_exact() {
                erased = erased.only_copies();
            }
            let router =
                Router { place, own: &mut Changes::default(), others: Vec::new(), failures: &mut failures };
            entrance.send(
                &new,
                entries,
                &mut Sender {
                    node: new.node,
                    side: new.side,
                    router,
                    bytes: 0,
                    receive,
                    erased,
                    lacks_rows: &mut lacks_rows,
                },
            )?;
        }
        Ok(Inherited { failed: failures.weight, lacks_rows })
    }
}
