//! `latest(topic)`: a record replaces the row of its key, and a whole snapshot or a `TRUNCATE` replaces all rows before it.

use std::cmp::Ordering;

use ottla_sql_state::views::{Progress, Truncation};

use super::{Arrangement, Context, Inbox, Operator, Route, Router};
use crate::error::Result;
use crate::topics::markers::Markers;
use crate::views::changes::{Change, by_key};
use crate::views::codec::{Reader, damaged, write_integer, write_part};
use crate::views::delta::Delta;
use crate::views::tree::{Entries, content};

/// The sides of the inbox, and the collections.
pub(super) const ROWS: usize = 0;
pub(in crate::views) const MARKERS: usize = 1;

/// A key of a topic may be in several partitions, so an older record may come later, and a deleted key keeps its entry. The topic of a view
/// has each key in one partition, and its records stay in their task.
#[derive(Debug)]
pub(in crate::views) struct Latest {
    pub(in crate::views) input: Arrangement,
    /// Its index in the definition.
    pub(in crate::views) source: usize,
    pub(in crate::views) awaits_snapshot: Option<i64>,
}

/// A record, or the entry of its key. The numbers are its order; release 8fb4b272 stored only the first two.
#[derive(Debug, Clone, Copy)]
struct Version<'a> {
    time: i64,
    offset: i64,
    partition: Option<i32>,
    /// In a table without a key, the copies that the row gains or has; otherwise 0.
    count: i64,
    misfits: i64,
    /// `None` if it deletes the key.
    columns: Option<&'a [u8]>,
    row: &'a [u8],
}

impl<'a> Version<'a> {
    fn new(order: &[u8], row: &'a [u8]) -> Result<Self> {
        let mut order = Reader(order);
        let mut columns = Reader(row);
        let mut next = || (!order.0.is_empty()).then(|| order.long()).transpose();
        Ok(Self {
            time: next()?.ok_or_else(damaged)?,
            offset: next()?.ok_or_else(damaged)?,
            partition: next()?.map(|partition| partition as i32),
            count: next()?.unwrap_or(0),
            misfits: next()?.unwrap_or(0),
            columns: (columns.long()? == 0).then_some(columns.0),
            row,
        })
    }

    fn of_entry(entry: &'a [u8]) -> Result<Self> {
        let mut reader = Reader(entry);
        Self::new(reader.part()?, reader.0)
    }

    fn entry(&self) -> Vec<u8> {
        let mut order = Vec::with_capacity(64);
        [self.time, self.offset].into_iter().for_each(|number| write_integer(&mut order, number));
        for number in
            self.partition.into_iter().flat_map(|partition| [partition.into(), self.count, self.misfits])
        {
            write_integer(&mut order, number);
        }

        let mut entry = Vec::with_capacity(64 + self.row.len());
        write_part(&mut entry, &order);
        entry.extend_from_slice(self.row);
        entry
    }

    fn emit(&self, context: &mut Context<'_, '_>, sign: i64) {
        let weight = sign * if self.count == 0 { 1 } else { self.count.max(0) };
        if let Some(columns) = self.columns {
            context.out.emit(&[columns], weight);
            context.progress.latest_misfits += weight * self.misfits;
        }
    }

    /// Whether a truncation has removed it. If only the times could tell and are equal, it stays, and counts as a misfit.
    fn is_removed(&self, context: &mut Context<'_, '_>, markers: &Markers, starts: &[Truncation]) -> bool {
        starts.iter().any(|start| {
            match (self.partition == Some(start.partition), (self.time / 1000).cmp(&start.time_ms)) {
                (true, _) => self.offset < start.offset,
                (false, Ordering::Equal) => {
                    context.progress.misfits +=
                        i64::from(markers.0.iter().any(|marker| marker.id == 0 && marker.place == *start));
                    false
                }
                (false, order) => order.is_lt(),
            }
        })
    }
}

impl Latest {
    /// All markers so far. Starts the removal of rows if a new one calls for that.
    fn markers(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<Markers> {
        let key = context.space(MARKERS).key(&[]);
        let read = |bytes: &[u8]| Markers::from_bytes(bytes).ok_or_else(damaged);
        let mut markers = context.store.bytes(&key)?.as_deref().map(read).transpose()?.unwrap_or_default();
        if inbox.sides[MARKERS].is_empty() {
            return Ok(markers);
        }

        let before = markers.truncations();
        for change in std::mem::take(&mut inbox.sides[MARKERS]).iter() {
            markers.extend(read(change.item)?.0);
        }
        markers.prune();
        context.store.put(key, &markers.to_bytes());
        if markers.truncations() != before {
            inbox.cursor = context.space(ROWS).key(&[]);
        }

        let bit = Progress::bit_of(self.source);
        context.progress.open_snapshots =
            context.progress.open_snapshots & !bit | if markers.is_replacing() { bit } else { 0 };
        if markers.lacks_start() {
            context.progress.awaited_snapshots |= bit;
        } else if markers.whole().any(|start| Some(start.time_ms) >= self.awaits_snapshot) {
            context.progress.awaited_snapshots &= !bit;
        }
        Ok(markers)
    }

    /// Removes the next rows that lie before a truncation. Returns the next cursor.
    fn sweep(
        context: &mut Context<'_, '_>,
        cursor: &[u8],
        markers: &Markers,
        starts: &[Truncation],
    ) -> Result<Vec<u8>> {
        let (entries, rest) = context.store.part_from(context.space(ROWS), cursor);
        for (key, stored) in entries {
            if context.is_full() {
                return Ok(key);
            }

            let entry = content(stored)?;
            let version = Version::of_entry(&entry)?;
            if version.is_removed(context, markers, starts) {
                version.emit(context, -1);
                context.store.put(key, &[]);
            }
        }
        Ok(rest.unwrap_or_default())
    }

    fn update(
        &self,
        context: &mut Context<'_, '_>,
        changes: &[Change<'_>],
        markers: &Markers,
        starts: &[Truncation],
    ) -> Result<()> {
        let is_in_order = self.input.route == Route::Local;
        let key = context.space(ROWS).key(changes[0].key);
        let entry = context.store.bytes(&key)?;
        let old = entry.as_deref().map(Version::of_entry).transpose()?;

        let mut new = old.filter(|old| !old.is_removed(context, markers, starts));
        for change in changes {
            let record = Version::new(change.order(), change.row())?;
            new = match new {
                _ if record.is_removed(context, markers, starts) => new,
                Some(known) if record.count != 0 => {
                    let count = known.count + record.count;
                    (count != 0).then_some(Version { count, ..if record.count > 0 { record } else { known } })
                }
                Some(known) if (known.time, known.offset) > (record.time, record.offset) && !is_in_order => {
                    new
                }
                _ => (record.columns.is_some() || !is_in_order).then_some(record),
            };
        }

        // A repeated snapshot changes no row, and then costs the later operators nothing.
        let [before, after] = [old, new]
            .map(|version| version.map(|version| (version.columns, version.count, version.misfits)));
        if before != after {
            old.inspect(|old| old.emit(context, -1));
            new.inspect(|new| new.emit(context, 1));
        }
        if old.is_some() || new.is_some() {
            context.store.put(key, &new.as_ref().map(Version::entry).unwrap_or_default());
        }
        Ok(())
    }
}

impl Operator for Latest {
    fn arrange(&self, _: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        self.input.send(delta, router)
    }

    fn start(&self, context: &mut Context<'_, '_>) -> Result<()> {
        if self.awaits_snapshot.is_some() {
            context.progress.awaited_snapshots |= Progress::bit_of(self.source);
        }
        Ok(())
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let markers = self.markers(context, inbox)?;
        let starts = Vec::from_iter(markers.truncations().iter());
        if !inbox.cursor.is_empty() {
            inbox.cursor = Self::sweep(context, &inbox.cursor, &markers, &starts)?;
        }

        // The rows need not wait for the end of the removal, which each step would otherwise store again.
        by_key(&inbox.sides[ROWS].consolidate())
            .try_for_each(|changes| self.update(context, changes, &markers, &starts))?;
        inbox.sides[ROWS].clear();
        Ok(())
    }
}
