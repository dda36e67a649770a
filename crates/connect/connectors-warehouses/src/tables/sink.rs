//! The sink that the runtime drives: it decides when batches end, and has the target write them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, SystemTime};

use bytestring::ByteString;
use ottla_connect_core::{
    Batches, CopyRoute, CopySums, Destination, FoundPosition, Migration, OffsetUse, Prepared, Refused,
    RefusedDelivery, Sealing, Sink, SinkOffsets, TableCopies, TaskContext, TaskError, Trouble, TroubleKind,
    Work,
};
use ottla_connect_data::SinkRecord;
use tokio::time::Instant;

use super::batch::{Batch, Partition};
use super::lane::Lane;
use super::settings::{Mode, TableSettings};
use super::sums::TableSums;
use super::target::{Abilities, FlushMode, Outcome, Replacing, Stored, Target};
use super::writer::{Refusal, Writer};

/// The longest time between two flushes.
const TICK: Duration = Duration::from_secs(1);

struct TableSink {
    writer: Writer,
    abilities: Abilities,
    leaves_out: bool,
    /// None if the runtime takes none.
    troubles: Option<Vec<Trouble>>,
    /// When the interval last ended with rows. Rows that come after a quiet time do not wait.
    last_due: Option<Instant>,
    flush_mode: FlushMode,
    /// Whether the target is in the midst of a call, or has batches of partitions that other tasks have now. Only a new start clears that up.
    is_in_doubt: bool,
}

/// A sink that writes to this target.
pub(crate) fn start(
    target: Box<dyn Target>,
    settings: TableSettings,
    context: &TaskContext,
) -> Box<dyn Sink> {
    let abilities = target.abilities();
    let (lanes, tables, partition_counts, found_positions, fresh, routes) = Default::default();
    let warnings = context.warnings.clone();
    let writer = Writer {
        target,
        settings,
        lanes,
        tables,
        partition_counts,
        found_positions,
        fresh,
        swapped: HashSet::new(),
        warnings,
        routes,
    };
    let leaves_out = context.leaves_out;
    Box::new(TableSink {
        writer,
        abilities,
        leaves_out,
        troubles: context.holds_tables.then(Vec::new),
        last_due: None,
        flush_mode: FlushMode::None,
        is_in_doubt: false,
    })
}

impl TableSink {
    /// Comes before each use of the target. The runtime drops a flush within a rebalance when the task gets an order.
    fn enter(&mut self) -> Result<(), TaskError> {
        match std::mem::replace(&mut self.is_in_doubt, true) {
            true => Err(TaskError::retriable("a rebalance interrupted the writing of a batch".to_owned())),
            false => Ok(()),
        }
    }

    const fn end<T>(&mut self, outcome: T) -> Result<T, TaskError> {
        self.is_in_doubt = false;
        Ok(outcome)
    }

    /// Ends the rounds of each table whose open batches together are full.
    fn seal_full_tables(&mut self) {
        let lanes = &mut self.writer.lanes;
        let mut sums: BTreeMap<&str, usize> = BTreeMap::new();
        for (table, bytes) in lanes.values().flat_map(Lane::open_bytes) {
            *sums.entry(table).or_default() += bytes;
        }

        sums.retain(|_, bytes| *bytes >= self.abilities.batch_bytes);
        for table in sums.into_keys().map(str::to_owned).collect::<Vec<_>>() {
            lanes.values_mut().filter(|lane| lane.open_batch(&table).is_some()).for_each(Lane::seal);
        }
    }

    /// Writes the prepared batches of one table.
    async fn write_table(&mut self, name: &str, refused: &mut Vec<RefusedDelivery>) -> Result<(), TaskError> {
        let Writer { target, lanes, tables, .. } = &mut self.writer;
        let batches = lanes.values().filter_map(|lane| Some(&lane.prepared()?.batches.get(name)?.batch));
        let (batches, empty): (Vec<&Batch>, Vec<&Batch>) =
            batches.partition(|batch| batch.truncates || !batch.rows.is_empty());
        let mut outcomes = if batches.is_empty() {
            Vec::new()
        } else {
            target.write(&tables[name].layout.table, &batches).await?
        };
        assert_eq!(outcomes.len(), batches.len(), "a target returns an outcome for each batch");
        outcomes.extend(empty.iter().map(|_| Outcome::Stored));
        let partitions: Vec<Partition> =
            batches.iter().chain(&empty).map(|batch| batch.partition.clone()).collect();
        for (partition, outcome) in partitions.into_iter().zip(outcomes) {
            let Some(lane) = lanes.get_mut(&partition) else { continue };
            let Outcome::Refused(mut rows) = outcome else {
                lane.written(name, outcome == Outcome::Pending);
                continue;
            };
            rows.sort_by_key(|(offset, _)| *offset);
            rows.dedup_by_key(|(offset, _)| *offset);
            if rows.is_empty()
                || !lane.refuse(name, &rows.iter().map(|(offset, _)| *offset).collect::<Vec<_>>())
            {
                let cause = rows.first().map_or("", |(_, cause)| cause);
                return Err(TaskError::retriable(format!(
                    "{} rejected a batch for {name}: {cause}",
                    self.abilities.name
                )));
            }
            refused.extend(rows.into_iter().map(|(offset, cause)| RefusedDelivery {
                partition: partition.clone(),
                offset,
                cause,
            }));
        }
        Ok(())
    }
}

impl Sink for TableSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            self.enter()?;
            self.writer.fresh.clear();
            let Abilities { batch_bytes, announces, .. } = self.abilities;
            let (mut refused, mut stopped) = (Vec::new(), BTreeSet::new());
            for (index, record) in records.into_iter().enumerate() {
                let (partition, offset) = (&record.original, record.offset);
                if stopped.contains(partition) {
                    continue;
                }
                if !self
                    .writer
                    .lanes
                    .get_mut(partition)
                    .is_some_and(|lane| lane.arrive(offset, batch_bytes, announces))
                {
                    return Err(TaskError::retriable(format!(
                        "the task has lost its position in {}-{}",
                        partition.0, partition.1
                    )));
                }
                match self.writer.add(&record).await {
                    Ok(()) => {}
                    Err(Refusal::Task(error)) => return Err(error),
                    Err(Refusal::Table(TroubleKind::Waits { error, .. })) if self.troubles.is_none() => {
                        return Err(error);
                    }
                    Err(Refusal::Table(kind)) => {
                        let goes_on = matches!(kind, TroubleKind::Stale(_));
                        self.troubles.get_or_insert_default().push(Trouble {
                            partition: partition.clone(),
                            offset,
                            kind,
                        });
                        if !goes_on {
                            stopped.insert(partition.clone());
                            continue;
                        }
                    }
                    Err(Refusal::Record(cause)) if self.leaves_out => refused.push(Refused { index, cause }),
                    Err(Refusal::Record(cause)) => return self.end(vec![Refused { index, cause }]),
                }
                self.writer.lanes.get_mut(partition).into_iter().for_each(|lane| lane.pass(offset));
            }

            if self.abilities.joins_batches {
                self.seal_full_tables();
            }
            self.end(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async move {
            self.enter()?;
            let Writer { target, lanes, .. } = &mut self.writer;
            let flush_mode = std::mem::replace(&mut self.flush_mode, FlushMode::None);
            for Stored { table, partition, last } in target.settle(flush_mode).await? {
                lanes.get_mut(&partition).into_iter().for_each(|lane| lane.stored(&table, last));
            }
            if let Some(target) = target.replacing() {
                target
                    .find_losses(
                        lanes
                            .iter()
                            .filter(|(_, lane)| !lane.is_new())
                            .map(|(partition, _)| partition.clone())
                            .collect(),
                    )
                    .await?;
            }

            let done = lanes
                .iter()
                .filter_map(|(partition, lane)| Some((partition.clone(), lane.done()?)))
                .collect();
            self.end(done)
        })
    }

    fn partitioned(&mut self, topic: &ByteString, count: usize) {
        self.writer.partition_counts.insert(topic.clone(), count);
    }

    fn offset_use(&self) -> OffsetUse {
        // A target that gets announced batches knows repeats by their stamps.
        if self.abilities.announces { OffsetUse::None } else { OffsetUse::Records }
    }

    fn revoked(&mut self, partitions: &[Partition]) {
        for partition in partitions {
            self.is_in_doubt |= self.writer.lanes.remove(partition).is_some_and(|lane| lane.has_pending());
        }
        if !self.is_in_doubt {
            self.writer.target.revoked(partitions);
        }
    }

    fn waits_until(&self) -> Option<String> {
        // A target that streams gets all rows at once: if they stay open, it is slow.
        let interval = self.writer.settings.interval.as_millis();
        (!self.abilities.streams).then(|| {
            format!("the next batch, which is written every {interval} ms (ottla.table.interval.ms)")
        })
    }

    fn take_troubles(&mut self) -> Vec<Trouble> {
        self.troubles.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn copies(&mut self) -> Option<&mut dyn TableCopies> {
        if self.writer.settings.mode == Mode::Append { None } else { Some(self) }
    }

    fn batches(&mut self) -> Option<&mut dyn Batches> {
        Some(self)
    }
}

impl TableCopies for TableSink {
    fn set_route(&mut self, topic: &ByteString, route: CopyRoute) {
        self.writer.routes.insert(topic.clone(), route);
    }

    fn begin<'a>(&'a mut self, first: &'a SinkRecord, hints: &'a str) -> Work<'a, Destination> {
        Box::pin(async move {
            match self.writer.begin_copy(first, hints).await {
                Ok(destination) => Ok(destination),
                Err(Refusal::Task(error)) => Err(error),
                Err(Refusal::Record(_) | Refusal::Table(_)) => {
                    Ok(Destination::InPlace("its first record cannot be converted to a row".to_owned()))
                }
            }
        })
    }

    fn swap<'a>(&'a mut self, table: &'a str) -> Work<'a, bool> {
        Box::pin(self.writer.swap_copy(table))
    }

    fn migrate<'a>(&'a mut self, sample: &'a SinkRecord, migration: &'a Migration) -> Work<'a, bool> {
        Box::pin(self.writer.migrate(sample, migration))
    }

    fn sums<'a>(&'a mut self, sample: &'a SinkRecord) -> Work<'a, Option<Box<dyn CopySums + 'a>>> {
        Box::pin(async move {
            Ok(TableSums::open(&mut self.writer, sample)
                .await?
                .map(|sums| Box::new(sums) as Box<dyn CopySums>))
        })
    }

    fn discard<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(self.writer.discard_copy(table))
    }
}

impl Batches for TableSink {
    fn interval(&self) -> Duration {
        self.writer.settings.interval.min(TICK)
    }

    fn held_bytes(&self) -> usize {
        self.writer.lanes.values().map(Lane::bytes).sum()
    }

    fn has_sealed(&self) -> bool {
        self.writer.lanes.values().any(Lane::has_sealed)
    }

    fn recall(&mut self, partition: &Partition, committed: Option<(i64, &str)>) {
        self.writer.lanes.insert(partition.clone(), Lane::new(partition.clone(), committed));
    }

    fn read_up_to(&mut self, partition: &Partition, offset: i64) {
        self.writer.lanes.get_mut(partition).into_iter().for_each(|lane| lane.read_up_to(offset));
    }

    fn take_stale(&mut self) -> Vec<Partition> {
        self.writer.target.replacing().map(Replacing::take_stale).unwrap_or_default()
    }

    fn take_found_positions(&mut self) -> Vec<FoundPosition> {
        std::mem::take(&mut self.writer.found_positions)
    }

    fn seal(&mut self, sealing: Sealing) {
        let Writer { lanes, settings, .. } = &mut self.writer;
        let is_due = self.last_due.is_none_or(|last| last.elapsed() >= settings.interval)
            && lanes.values().any(Lane::has_work);
        if is_due {
            self.last_due = Some(Instant::now());
        }
        self.flush_mode = match sealing {
            Sealing::Last => FlushMode::Last,
            _ if is_due => FlushMode::Due,
            _ => FlushMode::None,
        };
        if is_due || sealing != Sealing::Tick || self.abilities.streams {
            lanes.values_mut().for_each(Lane::seal);
        }
    }

    fn prepare(&mut self) -> Work<'_, Prepared> {
        Box::pin(async move {
            self.enter()?;
            let Writer { target, lanes, tables, .. } = &mut self.writer;
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64;
            let mut prepared = Prepared::Nothing;
            for lane in lanes.values_mut() {
                // Without a note before its first rows, the next task would take their position for a reset of the offsets.
                let needs_note = self.abilities.announces || lane.is_new();
                let Some(round) = lane.prepare(now) else { continue };
                if prepared != Prepared::Announced {
                    prepared = if needs_note { Prepared::Announced } else { Prepared::Ready };
                }
                let names =
                    round.batches.keys().filter(|name| self.abilities.announces && round.lacks_handle(name));
                for name in names.cloned().collect::<Vec<_>>() {
                    let handle =
                        target.handle(&tables[&name].layout.table, &round.batches[&name].batch).await?;
                    round.set_handle(&name, handle);
                }
            }
            self.end(prepared)
        })
    }

    fn write(&mut self) -> Work<'_, Vec<RefusedDelivery>> {
        Box::pin(async move {
            self.enter()?;
            let rounds = self.writer.lanes.values().filter_map(Lane::prepared);
            let names: BTreeSet<String> = rounds.flat_map(|round| round.batches.keys().cloned()).collect();
            let mut refused = Vec::new();
            for name in names {
                self.write_table(&name, &mut refused).await?;
            }
            self.end(refused)
        })
    }

    fn note(&self, partition: &Partition) -> Option<String> {
        self.writer.lanes.get(partition)?.note(self.abilities.announces)
    }
}
