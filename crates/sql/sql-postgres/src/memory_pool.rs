//! The memory of all queries.

use std::fmt;

use datafusion::error::Result;
use datafusion::execution::memory_pool::{
    FairSpillPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation,
};

/// The name under which a sort merges its batches in order to spill them.
const SORT_MERGE: &str = "ExternalSorterMerge";

/// The name under which the results of parallel sorts are merged. This merge holds a few batches of each, and cannot spill.
const FINAL_MERGE: &str = "SortPreservingMergeExec";

/// The spill files that a merge reads at a time. Without a limit, it takes all free memory and keeps it until its client has read the
/// last row. A file needs room for four batches, so all threads of a query take about three eighths of the pool.
pub(crate) const MERGED_FILES_MAX: usize = 6;

/// Merges may exceed the pool by this fraction of it.
const OVERDRAFT_FRACTION: usize = 4;

/// DataFusion's fair pool with an overdraft. Sorts that run side by side can fill the fair pool, and then none of them gets the
/// memory that it needs to spill.
#[derive(Debug)]
pub(crate) struct QueryMemoryPool {
    fair: FairSpillPool,
    bytes: usize,
}

impl QueryMemoryPool {
    pub(crate) fn new(bytes: usize) -> Self {
        Self { fair: FairSpillPool::new(bytes), bytes }
    }

    fn may_overdraw(&self, reservation: &MemoryReservation, additional: usize) -> bool {
        let overdraft = self.bytes / OVERDRAFT_FRACTION;
        [SORT_MERGE, FINAL_MERGE].iter().any(|merge| reservation.consumer().name().starts_with(merge))
            && reservation.size() + additional <= overdraft
            && (self.reserved() + additional).saturating_sub(self.bytes) <= overdraft
    }
}

impl fmt::Display for QueryMemoryPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fair.fmt(f)
    }
}

impl MemoryPool for QueryMemoryPool {
    fn name(&self) -> &str {
        self.fair.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.fair.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.fair.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.fair.grow(reservation, additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.fair.shrink(reservation, shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        match self.fair.try_grow(reservation, additional) {
            Err(_) if self.may_overdraw(reservation, additional) => {
                self.fair.grow(reservation, additional);
                Ok(())
            }
            grown => grown,
        }
    }

    fn reserved(&self) -> usize {
        self.fair.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.fair.memory_limit()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn only_the_merge_of_a_sort_exceeds_a_full_pool() {
        let pool: Arc<dyn MemoryPool> = Arc::new(QueryMemoryPool::new(100));
        let sort = MemoryConsumer::new("ExternalSorter[0]").with_can_spill(true).register(&pool);
        sort.try_grow(100).unwrap();

        let [join, merge, other_merge] =
            ["HashJoinInput", "ExternalSorterMerge[0]", "ExternalSorterMerge[1]"]
                .map(|name| MemoryConsumer::new(name).register(&pool));
        assert!(join.try_grow(1).is_err());
        merge.try_grow(25).unwrap();
        assert!(other_merge.try_grow(1).is_err());

        drop(merge);
        MemoryConsumer::new("SortPreservingMergeExec[0]").register(&pool).try_grow(25).unwrap();
    }
}
