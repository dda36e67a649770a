//! Runs a circuit for one partition.
//!
//! A step passes one input through all nodes. An operator may leave some of its work for later steps, which then begin at the last node
//! with such a backlog, and take no input. So a step's memory is limited, and the backlog is part of the state.
//!
//! A record of the repartition topic has a version, and then for some inputs of operators: the node, the side, and changes.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_client::consumer::ConsumerRecord;
use ottla_service::ServiceClient;
use ottla_sql_state::Failure;
use ottla_sql_state::state::State;
use ottla_sql_state::views::{
    Answer, CLOCK_TOLERANCE, Circuit as _, CircuitTask, Event, LEFT_OUT, ModelRequest, Progress, Staleness,
    Step, Stepped, ViewSource,
};

use super::changes::Changes;
use super::circuit::{Node, ViewCircuit, Work};
use super::codec::{Reader, damaged, write_integer, write_part};
use super::delta::{Delta, Failures, batch, guarded};
use super::frontier::Watermarks;
use super::operators::inference::Inference;
use super::operators::latest::MARKERS;
use super::operators::{Context, Inbox, Place, Router, state_copy};
use super::source::{Decoded, SourceReader};
use super::tree::{Entries as _, Space, Store};
use crate::error::Result;
use crate::topics::markers::Markers;

const VERSION: u8 = 1;

/// A record of the repartition topic, or an entry of the backlog, ends after so many bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// These belong to no node. The runtime has the collections after them.
const START_MARK: Space = Space(u16::MAX as usize, 0);
const BACKLOG: Space = Space(u16::MAX as usize, 1);

/// The side under which the backlog has the cursor of an operator.
const CURSOR: usize = 2;

/// The side under which an operator gets watermarks.
const WATERMARKS: usize = 3;

pub(super) struct ViewTask {
    circuit: Arc<ViewCircuit>,
    place: Place,
    registry: Option<ServiceClient>,
    /// By source. It is empty while the task is idle.
    readers: Vec<SourceReader>,
    queue: VecDeque<Input>,
    /// By node.
    inboxes: Vec<Inbox>,
    /// The number of entries that the stored backlog has; `None` before the first step.
    backlog_entries: Option<usize>,
    next_tick: i64,
}

enum Input {
    /// For each source with this topic.
    Records(Vec<(usize, Decoded)>),
    Exchanged(Vec<Vec<u8>>),
}

/// Collects changes for other tasks, or for the backlog.
#[derive(Default)]
pub(super) struct Chunks(pub(super) Vec<Vec<u8>>);

impl Chunks {
    fn add(&mut self, node: usize, side: usize, bytes: &[u8]) {
        if self.0.last().is_none_or(|last| last.len() + bytes.len() > CHUNK_BYTES) {
            self.0.push(vec![VERSION]);
        }
        if let Some(last) = self.0.last_mut() {
            [node, side].into_iter().for_each(|number| write_integer(last, number as u64));
            write_part(last, bytes);
        }
    }

    pub(super) fn add_watermarks(&mut self, node: usize, watermarks: &Watermarks) {
        self.add(node, WATERMARKS, &watermarks.to_bytes());
    }

    pub(super) fn add_changes(&mut self, node: usize, side: usize, changes: &Changes) {
        let (mut bytes, count) = (Vec::new(), changes.iter().len());
        for (index, change) in changes.iter().enumerate() {
            change.write(&mut bytes);
            if bytes.len() >= CHUNK_BYTES || index + 1 == count {
                self.add(node, side, &bytes);
                bytes.clear();
            }
        }
    }
}

/// What the nodes of one step share.
struct Pass<'a, 's> {
    store: Store<'s>,
    progress: &'a mut Progress,
    records: &'a mut Vec<ottla_sql_state::views::ViewRecord>,
    now: i64,
    starts: bool,
    ticks: bool,
    failures: Failures,
    /// By task.
    outgoing: Vec<Chunks>,
}

impl std::fmt::Debug for ViewTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ViewTask").field(&self.place).finish()
    }
}

impl ViewTask {
    pub(super) fn new(circuit: Arc<ViewCircuit>, place: Place, registry: Option<ServiceClient>) -> Self {
        Self {
            readers: Vec::new(),
            registry,
            inboxes: circuit.nodes.iter().map(|_| Inbox::default()).collect(),
            next_tick: if circuit.follows_clock() { i64::MIN } else { i64::MAX },
            circuit,
            place,
            queue: VecDeque::new(),
            backlog_entries: None,
        }
    }

    /// Puts the content of a chunk into the inboxes.
    fn deliver(&mut self, chunk: &[u8]) -> Result<()> {
        let mut reader = Reader(chunk.strip_prefix(&[VERSION]).ok_or_else(damaged)?);
        while !reader.0.is_empty() {
            let inbox = self.inboxes.get_mut(reader.count()?).ok_or_else(damaged)?;
            match (reader.count()?, reader.part()?) {
                (CURSOR, cursor) => inbox.cursor = cursor.to_vec(),
                (WATERMARKS, bytes) => inbox.watermarks = Some(Watermarks::from_bytes(bytes)?),
                (side, changes) => inbox.sides.get_mut(side).ok_or_else(damaged)?.read(changes)?,
            }
        }
        Ok(())
    }

    fn load(&mut self, store: &Store<'_>, progress: &mut Progress) -> Result<()> {
        // The offsets were reset, or the state is lost.
        if self.place.has_state() && store.bytes(&START_MARK.key(&[]))?.is_some() != progress.has_started {
            (progress.staleness, progress.has_started) = (Staleness::Diverged, true);
        }
        let mut count = 0_usize;
        while let Some(chunk) = store.bytes(&BACKLOG.key(&(count as u32).to_be_bytes()))? {
            self.deliver(&chunk)?;
            count += 1;
        }
        self.backlog_entries = Some(count);
        Ok(())
    }

    /// Returns whether there is a backlog.
    fn store_backlog(&mut self, store: &mut Store<'_>) -> bool {
        let mut chunks = Chunks::default();
        for (node, inbox) in self.inboxes.iter().enumerate().filter(|(_, inbox)| !inbox.is_empty()) {
            inbox
                .sides
                .iter()
                .enumerate()
                .for_each(|(side, changes)| chunks.add_changes(node, side, changes));
            chunks.add(node, CURSOR, &inbox.cursor);
            inbox.watermarks.iter().for_each(|watermarks| chunks.add_watermarks(node, watermarks));
        }
        let before = self.backlog_entries.replace(chunks.0.len()).unwrap_or(0);
        for index in 0..before.max(chunks.0.len()) {
            store.put(
                BACKLOG.key(&(index as u32).to_be_bytes()),
                chunks.0.get(index).map_or(&[], |chunk| chunk),
            );
        }
        !chunks.0.is_empty()
    }

    fn take_step(&mut self, step: &mut Step<'_>) -> Result<Stepped> {
        let mut store = Store::new(step.state);
        let staleness = step.progress.staleness;
        if self.backlog_entries.is_none() {
            self.load(&store, step.progress)?;
        }
        let resumed = self.inboxes.iter().rposition(|inbox| !inbox.is_empty());
        let input = resumed.is_none().then(|| self.queue.pop_front()).flatten();
        let starts = !step.progress.has_started;
        let was_set_back = self.next_tick != i64::MAX && step.now + CLOCK_TOLERANCE < self.next_tick;
        let is_copying = step.progress.is_inheriting && self.circuit.has_watermark();
        let ticks = resumed.is_none() && !is_copying && (step.now >= self.next_tick || was_set_back);
        let mut stepped = match &input {
            Some(_) => Stepped::Input,
            None if starts || resumed.is_some() || staleness != step.progress.staleness => Stepped::Work,
            None if ticks => Stepped::Nothing,
            None => return Ok(Stepped::Nothing),
        };
        let mut read = Vec::new();
        let mut outgoing: Vec<_> = (0..self.place.count).map(|_| Chunks::default()).collect();
        match input {
            Some(Input::Records(decoded)) => {
                for (source, Decoded { markers, .. }) in
                    decoded.iter().filter(|(_, decoded)| !decoded.markers.0.is_empty())
                {
                    self.broadcast(*source, markers, &mut outgoing);
                }
                read = self.accept(decoded, step.progress, &mut step.problems)?
            }
            Some(Input::Exchanged(chunks)) => {
                chunks.iter().try_for_each(|chunk| match chunk.strip_prefix(&[state_copy::COPIED]) {
                    Some(message) => state_copy::apply(&mut store, message),
                    None => self.deliver(chunk),
                })?
            }
            None => {}
        }
        let (progress, records, now) = (&mut *step.progress, &mut step.records, step.now);
        // A copy of the state has the rows that need no input.
        let is_fresh = starts && !(self.circuit.has_watermark() && self.circuit.definition.inherits());
        let mut pass = Pass {
            store,
            progress,
            records,
            now,
            starts: is_fresh,
            ticks,
            failures: Failures::default(),
            outgoing,
        };
        let circuit = Arc::clone(&self.circuit);
        let topic = read
            .first()
            .map_or("", |(source, _)| &circuit.definition.sources[circuit.sources[*source].index].topic);
        let mut results: Vec<Vec<Delta>> = vec![Vec::new(); resumed.unwrap_or(0)];
        for (index, node) in circuit.nodes.iter().enumerate().skip(results.len()) {
            let deltas = match node.work {
                Work::Read(source) => {
                    read.extract_if(.., |(own, _)| *own == source).map(|(_, delta)| delta).collect()
                }
                _ => self.run_node(index, node, &results, &mut pass)?,
            };
            if stepped == Stepped::Nothing
                && (!deltas.is_empty() || pass.store.written > 0 || staleness != pass.progress.staleness)
            {
                stepped = Stepped::Work;
            }
            results.push(deltas);
        }
        if starts && self.place.has_state() {
            pass.store.put(START_MARK.key(&[]), &[VERSION]);
        }
        self.next_tick = if ticks { now + 1 } else { self.next_tick };
        pass.progress.has_backlog = self.store_backlog(&mut pass.store);
        pass.progress.has_started = true;
        pass.progress.inputs += i64::from(stepped == Stepped::Input);
        pass.progress.left_out = pass.progress.left_out.wrapping_add(pass.failures.weight);
        let record = pass.failures.record.filter(|_| !topic.is_empty()).map(|record| {
            format!(", in partition {} of {topic} at offset {}", self.place.number, record.offset)
        });
        step.problems.extend(
            pass.failures.first.map(|cause| format!("{LEFT_OUT}{cause}{}", record.unwrap_or_default())),
        );
        for (task, chunks) in (0..).zip(pass.outgoing) {
            step.exchanged.extend(chunks.0.into_iter().map(|chunk| (task, chunk)));
        }
        Ok(stepped)
    }

    /// Sends markers to the operator `latest` of their source in all tasks, ahead of the rows that were read with them.
    fn broadcast(&mut self, source: usize, markers: &Markers, outgoing: &mut [Chunks]) {
        let read = self
            .circuit
            .nodes
            .iter()
            .take_while(|node| !matches!(node.work, Work::Read(own) if own == source))
            .count();
        let bytes = markers.to_bytes();
        let mut changes = Changes::default();
        changes.emit(&[&bytes], 1);

        for (task, chunks) in (0..).zip(outgoing) {
            match task == self.place.number {
                true => self.inboxes[read + 1].sides[MARKERS].emit(&[&bytes], 1),
                false => chunks.add_changes(read + 1, MARKERS, &changes),
            }
        }
    }

    fn queued(&mut self, source: usize) -> Option<&mut Decoded> {
        let Input::Records(all) = self.queue.back_mut()? else { return None };
        all.iter_mut().find(|(own, _)| *own == source).map(|(_, decoded)| decoded)
    }

    /// The rows of decoded records, by source.
    fn accept(
        &self,
        decoded: Vec<(usize, Decoded)>,
        progress: &mut Progress,
        problems: &mut Vec<String>,
    ) -> Result<Vec<(usize, Delta)>> {
        progress.times.resize(self.circuit.sources.len(), 0);
        let accept = |(source, decoded): (usize, Decoded)| {
            progress.misfits += decoded.misfits;
            progress.has_overlap |= decoded.has_overlap;
            if decoded.is_narrow {
                progress.staleness = progress.staleness.max(Staleness::Narrow);
            }
            problems.extend(decoded.problems);
            let rows = self.circuit.sources[source].after(decoded.rows, &mut progress.times[source])?;
            let mut weights = vec![1; rows.num_rows()];
            for (weight, is_late) in weights.iter_mut().zip(decoded.is_late) {
                *weight = (is_late == self.circuit.sources[source].wants_late).into();
            }
            Ok((source, Delta { weights, rows, records: decoded.records }.compacted()?))
        };
        decoded.into_iter().map(accept).collect()
    }

    fn run_node(
        &mut self,
        index: usize,
        node: &Node,
        results: &[Vec<Delta>],
        pass: &mut Pass<'_, '_>,
    ) -> Result<Vec<Delta>> {
        let inputs = node.inputs.iter().flat_map(|input| &results[*input]).cloned();
        let mut deltas = Vec::new();
        match &node.work {
            Work::Unit if pass.starts && self.place.number == 0 => {
                deltas.push(Delta::new(batch(&node.schema, Vec::new(), 1)?, vec![1]));
            }
            Work::Unit | Work::Read(_) => {}
            Work::Union => deltas.extend(inputs),
            Work::Map(formulas) => {
                for mut delta in inputs {
                    let columns = delta.evaluate(formulas, &mut pass.failures)?;
                    delta.rows = batch(&node.schema, columns, delta.weights.len())?;
                    deltas.push(delta.compacted()?);
                }
            }
            Work::Filter(condition) => {
                for mut delta in inputs {
                    delta.test(condition, &mut pass.failures)?;
                    deltas.push(delta.compacted()?);
                }
            }
            Work::Run(operator) => {
                let (place, inbox) = (self.place, &mut self.inboxes[index]);
                for (side, (input, own)) in node.inputs.iter().zip(&mut inbox.sides).enumerate() {
                    let mut router = Router { place, own, others: Vec::new(), failures: &mut pass.failures };
                    results[*input]
                        .iter()
                        .try_for_each(|delta| operator.arrange(side, delta.clone(), &mut router))?;
                    for (chunks, mut changes) in pass.outgoing.iter_mut().zip(router.others) {
                        // Only a task without state sends rows whose order counts.
                        if place.has_state() {
                            changes.consolidate();
                        }
                        chunks.add_changes(index, side, &changes);
                    }
                }
                let Pass { store, progress, records, failures, now, starts, ticks, .. } = pass;
                store.written = 0;
                let out = Changes::default();
                let mut context =
                    Context { store, node: index, place, now: *now, out, failures, progress, records };
                if *starts && place.has_state() {
                    operator.start(&mut context)?;
                }
                if let Some(watermarks) = inbox.watermarks.take() {
                    let mut has_more = operator.advance(&mut context, &watermarks)?;
                    for expiry in &node.expiries {
                        has_more |= expiry.expire(&**operator, &mut context, &watermarks)?;
                    }
                    inbox.watermarks = has_more.then_some(watermarks);
                } else if !inbox.is_empty() || *ticks && operator.follows_clock() && place.has_state() {
                    node.expiries.iter().try_for_each(|expiry| expiry.schedule(&mut context, inbox))?;
                    operator.run(&mut context, inbox)?;
                }
                if !context.out.is_empty() {
                    deltas.push(Delta::of(&context.out, &node.schema, context.failures)?);
                }
            }
        }
        deltas.retain(|delta| !delta.weights.is_empty());
        Ok(deltas)
    }
}

impl CircuitTask for ViewTask {
    fn read<'a>(
        &'a mut self,
        topic: usize,
        records: &'a [ConsumerRecord<'a>],
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            if self.readers.is_empty() {
                self.readers =
                    self.circuit.sources.iter().map(|source| source.reader(self.registry.clone())).collect();
            }

            let mut decoded = Vec::new();
            for (index, reader) in self.readers.iter_mut().enumerate() {
                if self.circuit.sources[index].topic == topic {
                    decoded.push((index, reader.read(records).await?));
                }
            }
            self.queue.push_back(Input::Records(decoded));
            Ok(())
        })
    }

    fn refuse_outgrown(&mut self) -> bool {
        let is_outgrown = |input: &mut Input| matches!(input, Input::Records(all) if all.iter().any(|(_, decoded)| decoded.is_narrow));
        self.queue.pop_back_if(is_outgrown).is_some()
    }

    fn take_events(&mut self, source: usize) -> Vec<Event> {
        self.queued(source).map(|decoded| std::mem::take(&mut decoded.events)).unwrap_or_default()
    }

    fn set_late(&mut self, source: usize, is_late: Vec<bool>) {
        if let Some(decoded) = self.queued(source) {
            decoded.is_late = is_late;
        }
    }

    fn receive(&mut self, values: &mut dyn Iterator<Item = &[u8]>) {
        self.queue.push_back(Input::Exchanged(values.map(<[u8]>::to_vec).collect()));
    }

    fn take_request(&mut self) -> Option<ModelRequest> {
        let node = self.inboxes.iter().position(|inbox| !inbox.requests.is_empty())?;
        let signature = (*self.circuit.nodes[node].operator::<Inference>()?.call.model).clone();
        Some(ModelRequest { node, signature, inputs: self.inboxes[node].requests.drain(..).collect() })
    }

    fn answer(&mut self, request: ModelRequest, answers: Vec<Answer>) {
        self.inboxes[request.node].answers.extend(request.inputs.into_iter().zip(answers));
    }

    fn step(&mut self, step: &mut Step<'_>) -> Result<Stepped, Failure> {
        Ok(guarded(|| self.take_step(step))?)
    }

    fn publish(&mut self, state: &mut dyn State, progress: &mut Progress) -> Result<(), Failure> {
        progress.is_published = true;
        Ok(self.circuit.rows.release(self.circuit.result_space(), &mut Store::new(state))?)
    }

    fn release_buffers(&mut self) {
        self.readers = Vec::new();
        self.inboxes.fill_with(Inbox::default);
    }

    fn next_sources(&self) -> Vec<ViewSource> {
        let mut sources = self.circuit.definition.sources.clone();
        for (plan, reader) in self.circuit.sources.iter().zip(&self.readers) {
            reader.update(&mut sources[plan.index]);
        }
        sources
    }
}
