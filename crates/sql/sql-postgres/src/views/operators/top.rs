//! The first rows of each partition, with their ranks: `LIMIT`, `DISTINCT ON`, and a condition such as `row_number() OVER (…) <= 10`.

use super::{Arrangement, Context, Inbox, Operator, Router};
use crate::error::{QueryError, Result, code};
use crate::views::changes::{Change, Changes, by_key};
use crate::views::codec::write_integer;
use crate::views::delta::{Delta, WORK_BYTES_MAX};
use crate::views::tree::{Direction, Entries, Tree, stored};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::views) enum Ranking {
    RowNumber,
    Rank,
    DenseRank,
}

impl Ranking {
    pub(in crate::views) fn named(name: &str) -> Option<Self> {
        let all = [("row_number", Self::RowNumber), ("rank", Self::Rank), ("dense_rank", Self::DenseRank)];
        all.into_iter().find_map(|(own, ranking)| (own == name).then_some(ranking))
    }
}

#[derive(Debug)]
pub(in crate::views) struct Top {
    pub(in crate::views) input: Arrangement,
    pub(in crate::views) ranking: Ranking,
    pub(in crate::views) rank_max: i64,
    /// If no row is taken back, those behind the first ones are not needed again.
    pub(in crate::views) is_append_only: bool,
}

/// Gives ranks to the rows of a partition, which come in order.
struct Ranks<'a> {
    top: &'a Top,
    rows: i64,
    rank: i64,
    order: Option<Vec<u8>>,
}

impl Ranks<'_> {
    /// The rank of the row's first copy, and the number of its copies among the first rows.
    fn next(&mut self, row: &Change<'_>) -> (i64, i64) {
        let weight = row.weight.max(0);
        if self.top.ranking == Ranking::RowNumber {
            self.rank = self.rows + 1;
        } else if weight > 0 && self.order.as_deref() != Some(row.order()) {
            self.order = Some(row.order().to_vec());
            self.rank = if self.top.ranking == Ranking::Rank { self.rows + 1 } else { self.rank + 1 };
        }
        self.rows = self.rows.saturating_add(weight).min(i64::MAX - 1);
        let room = (self.top.rank_max - self.rank + 1).max(0);
        (
            self.rank,
            if self.top.ranking == Ranking::RowNumber || room == 0 { weight.min(room) } else { weight },
        )
    }
}

impl Top {
    const fn ranks(&self) -> Ranks<'_> {
        Ranks { top: self, rows: 0, rank: 0, order: None }
    }

    /// The stored rows that have one of the first ranks.
    fn first_rows(&self, tree: &Tree, entries: &dyn Entries) -> Result<Changes> {
        let (mut first, mut ranks) = (Changes::default(), self.ranks());
        tree.scan(entries, None, Direction::Forward, &mut |item, value| {
            let row = stored(item, value)?;
            let (rank, copies) = ranks.next(&row);
            first.push(&[], row.order(), &[row.row()], copies);
            check_size(&first).map(|()| rank <= self.rank_max)
        })?;
        Ok(first)
    }

    /// The first rows after the changes.
    fn updated(
        &self,
        context: &mut Context<'_, '_>,
        tree: &Tree,
        old: &Changes,
        changes: &[Change<'_>],
    ) -> Result<Changes> {
        if !self.is_append_only {
            tree.add(context.store, changes)?;
            return self.first_rows(tree, context.store);
        }
        if old.is_empty()
            && let [only @ Change { weight: 1, .. }] = changes
            && self.rank_max > 0
        {
            let mut new = Changes::default();
            new.push(&[], only.order(), &[only.row()], 1);
            return tree.add_below(context.store, &[], changes).map(|_| new);
        }

        let mut all: Vec<Change<'_>> = old.iter().chain(changes.iter().copied()).collect();
        all.sort_by_key(|row| row.item);
        let (mut new, mut difference, mut ranks) = (Changes::default(), Changes::default(), self.ranks());
        all.iter().for_each(|row| new.push(&[], row.order(), &[row.row()], ranks.next(row).1));
        for (row, sign) in old.iter().map(|row| (row, -1)).chain(new.iter().map(|row| (row, 1))) {
            difference.push(&[], row.order(), &[row.row()], sign * row.weight);
        }
        tree.add(context.store, &difference.consolidate())?;
        Ok(new)
    }

    fn emit(&self, out: &mut Changes, rows: &Changes, sign: i64) -> Result<()> {
        let (mut ranks, mut bytes) = (self.ranks(), Vec::new());
        for row in rows.iter() {
            let (first, copies) = ranks.next(&row);
            let (count, weight) = if self.ranking == Ranking::RowNumber { (copies, 1) } else { (1, copies) };
            for rank in first..first + count {
                bytes.clear();
                write_integer(&mut bytes, rank);
                out.emit(&[row.row(), &bytes], sign * weight);
                check_size(out)?;
            }
        }
        Ok(())
    }
}

fn check_size(rows: &Changes) -> Result<()> {
    let message =
        || format!("the top rows of a partition exceed {} MiB; select fewer rows", WORK_BYTES_MAX >> 20);
    (rows.bytes() <= WORK_BYTES_MAX).then_some(()).ok_or_else(|| QueryError::new(code::LIMIT, message()))
}

impl Operator for Top {
    fn arrange(&self, _: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        self.input.send(delta, router)
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let (mut done, mut both) = (0, Changes::default());
        for changes in by_key(&inbox.sides[0].consolidate()) {
            if context.is_full() {
                break;
            }
            let tree = context.space(0).tree(changes[0].key);
            let old = self.first_rows(&tree, context.store)?;
            let new = self.updated(context, &tree, &old, changes)?;
            self.emit(&mut both, &old, -1)?;
            self.emit(&mut both, &new, 1)?;
            both.consolidate().iter().for_each(|change| context.out.emit(&[change.row()], change.weight));
            both.clear();
            done += changes.len();
        }
        inbox.sides[0].remove_first(done);
        Ok(())
    }
}
