//! The keys of an operator, ordered by a time at which each needs attention.

use std::collections::BTreeSet;

use super::Context;
use crate::error::Result;
use crate::views::codec::{Reader, integer_bytes};
use crate::views::tree::{Direction, Store, Tree};

/// Operators number their own collections from 0.
pub(super) const FIRST_COLLECTION: usize = 0xff00;

pub(super) struct Timers(Tree);

impl Timers {
    pub(super) fn of(context: &Context<'_, '_>, side: usize) -> Self {
        Self(context.space(FIRST_COLLECTION + side).tree(&[]))
    }

    /// A timer that exists stays one.
    pub(super) fn add(&self, store: &mut Store<'_>, mut timers: Vec<(i64, &[u8])>) -> Result<()> {
        timers.sort_unstable();
        timers.dedup();

        let items =
            Vec::from_iter(timers.into_iter().map(|(time, key)| [&integer_bytes(time), key].concat()));
        self.0.update(store, &Vec::from_iter(items.iter().map(Vec::as_slice)), &mut |_, _, value| {
            value.push(1);
            Ok(())
        })
    }

    /// Removes some of the timers before a time, and returns their keys.
    pub(super) fn take_before(&self, store: &mut Store<'_>, end: i64) -> Result<BTreeSet<Vec<u8>>> {
        let mut keys = BTreeSet::new();
        self.0.take_before(store, Some(end), &mut |item, _| {
            let mut reader = Reader(item);
            reader.long().map(|_| _ = keys.insert(reader.0.to_vec()))
        })?;
        Ok(keys)
    }

    pub(super) fn first(&self, store: &Store<'_>) -> Result<Option<i64>> {
        let mut first = None;
        self.0.scan(store, None, Direction::Forward, &mut |item, _| {
            first = Some(Reader(item).long()?);
            Ok(false)
        })?;
        Ok(first)
    }
}
