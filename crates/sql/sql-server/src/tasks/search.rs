//! Finds the rows of a table that are nearest to a vector. The result is that of sorting all rows.

use std::sync::Arc;

use hashbrown::HashSet;
use ottla_sql::functions::numbers_of;
use ottla_sql::plan::{Pull, Search};
use ottla_sql::state::{Committed, Stored, VectorIndex};

use super::pull::{PullError, Table};
use super::summary::Summary;

/// A search that has looked up this many rows, and this part of all, reads the others in the order of the store, which is faster. That
/// happens if few rows meet its `WHERE`, or if many vectors are almost equal.
const LOOK_UPS_MIN: usize = 1000;
const LOOK_UPS_FRACTION: usize = 16;

/// Adds the rows of a partition to the summary, unless they are too far away for its result. Returns a warning if that was slow.
pub(super) fn search_partition(
    table: &Table,
    entries: &Committed,
    query: &Pull,
    search: &Search,
    summary: &mut Summary,
) -> Result<Option<String>, PullError> {
    let memory = Arc::clone(&summary.memory.budget().vectors);
    let index = entries.vector_index(search.column, || {
        let (reader, column) = (table.clone(), search.column);
        let read_vector =
            move |key: &[u8], stored| numbers_of(reader.row(key, stored)?.new?.get(column)?).ok();
        VectorIndex::new(table.store, column, Arc::clone(&memory), Box::new(read_vector))
    });
    let add = |summary: &mut Summary, key: &[u8], stored: Stored| {
        let Some(row) = table.row(key, stored) else { return Ok(()) };
        query.select(&row)?.map_or(Ok(()), |values| summary.add(values, row.time))
    };
    let mut read: HashSet<Vec<u8>> = HashSet::new();
    let is_complete = index.search(entries, (&search.vector, search.metric), |nearest| {
        for (bound, key) in nearest.keys {
            if bound > summary.distance_max() || query.limit == Some(0) {
                break;
            }
            if read.len() > LOOK_UPS_MIN.max(nearest.count / LOOK_UPS_FRACTION) {
                return Ok(false);
            }
            entries.get(table.store, key)?.map_or(Ok(()), |stored| add(summary, key, stored))?;
            read.insert(key.to_vec());
        }
        nearest.other_sizes.into_iter().for_each(|(rows, size)| search.leave_out(rows, size));
        Ok::<_, PullError>(true)
    });
    let is_complete = is_complete?.transpose()?;
    if is_complete != Some(true) {
        let mut added = Ok(());
        entries.with_prefix(table.store, &[], &mut |key, stored| {
            if !read.contains(key) {
                added = add(summary, key, stored);
            }
            added.is_ok()
        })?;
        added?;
    }
    Ok(is_complete.is_none().then(|| {
        format!(
            "the search has read rows of {} from the disk, which is slow: the vectors of all tables need more than {} MiB. Raise \
             ottla.sql.memory",
            query.source.name,
            memory.bytes_max >> 20
        )
    }))
}
