//! The sorted rows of one key, as a B-tree whose pages are entries of the task's store.
//!
//! An entry for each row would need scans of the store, which pass over all rows that were deleted lately, and cost as much for an empty
//! key as for a full one. Most keys have one page, so a change takes one read and one write.
//!
//! A page has its level, the number of the next new page if it is the root, and items with their values. Above level 0, an item is the
//! lowest one that a child may have, and the value is the child's number. Pages that shrink are not merged; empty ones go.

use std::sync::Arc;

use ottla_sql_state::Value;
use ottla_sql_state::state::{Committed, State, Stored};
use sha2::{Digest, Sha256};

use super::changes::Change;
use super::codec::{Reader, damaged, integer_bytes, write_integer, write_part};
use crate::error::{QueryError, Result, code};

/// Each commit writes the pages that have changed to the changelog as a whole.
const PAGE_BYTES_MAX: usize = 2048;

/// The store takes keys of 64 KiB. In place of a longer key than this, it gets a hash.
pub(super) const KEY_BYTES_MAX: usize = 16 << 10;

/// This much is removed from a tree at once.
const TAKEN_BYTES_MAX: usize = 256 << 10;

type Entry = (Vec<u8>, Stored);

/// Reads the entries of a task.
pub(super) trait Entries {
    fn bytes(&self, key: &[u8]) -> Result<Option<Arc<[u8]>>>;
}

/// The entries of a task, with its uncommitted changes.
pub(super) struct Store<'a> {
    state: &'a mut dyn State,
    /// About the memory that the current operator's writes have taken.
    pub(super) written: usize,
}

impl<'a> Store<'a> {
    pub(super) fn new(state: &'a mut dyn State) -> Self {
        Self { state, written: 0 }
    }

    /// The next entries of a collection from this key in the store on, and the key at which its other entries begin.
    pub(super) fn part_from(&mut self, space: Space, start: &[u8]) -> (Vec<Entry>, Option<Vec<u8>>) {
        let end = Space(space.0, space.1 + 1).key(&[]);
        let split = self.state.split_key(0, start..&end);
        (self.state.range(0, start..split.as_ref().unwrap_or(&end)), split)
    }

    /// No bytes delete the entry.
    pub(super) fn put(&mut self, key: Vec<u8>, bytes: &[u8]) {
        let stored =
            (!bytes.is_empty()).then(|| Stored { time: 0, values: vec![Value::Bytes(bytes.into())] });
        self.written += key.len() + bytes.len() + 100;
        self.state.put(0, key, stored);
    }
}

impl Entries for Store<'_> {
    fn bytes(&self, key: &[u8]) -> Result<Option<Arc<[u8]>>> {
        self.state.get(0, key).map(content).transpose()
    }
}

impl Entries for Committed {
    fn bytes(&self, key: &[u8]) -> Result<Option<Arc<[u8]>>> {
        let stored = self.get(0, key).map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?;
        stored.map(content).transpose()
    }
}

pub(super) fn content(mut stored: Stored) -> Result<Arc<[u8]>> {
    if let Some(Value::Bytes(bytes)) = stored.values.pop() { Ok(bytes) } else { Err(damaged()) }
}

/// The number of an operator, and of one of its collections.
#[derive(Debug, Clone, Copy)]
pub(super) struct Space(pub(super) usize, pub(super) usize);

impl Space {
    /// The collection of a key in the store.
    pub(super) fn of(key: &[u8]) -> Option<Self> {
        let [node, collection] = key.as_chunks().0.first_chunk()?.map(u16::from_be_bytes);
        Some(Self(node.into(), collection.into()))
    }

    /// The key in the store. Its fifth byte has the bit 1 for a hash, and the bit 2 for a page below a root.
    pub(super) fn key(self, key: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(8 + key.len().min(KEY_BYTES_MAX));
        bytes.extend((self.0 as u16).to_be_bytes());
        bytes.extend((self.1 as u16).to_be_bytes());
        bytes.push((key.len() > KEY_BYTES_MAX).into());
        match key.len() > KEY_BYTES_MAX {
            true => bytes.extend(Sha256::digest(key)),
            false => bytes.extend_from_slice(key),
        }
        bytes
    }

    /// The key in the store of the root to which a page belongs, if that is of this collection. An entry outside a tree is its own root.
    pub(super) fn root_of(self, page: &[u8]) -> Option<Vec<u8>> {
        let (space @ [.., kind], rest) = page.split_first_chunk::<5>()?;
        if space[..2] != (self.0 as u16).to_be_bytes() || space[2..4] != (self.1 as u16).to_be_bytes() {
            return None;
        }

        let mut key = Reader(rest);
        if kind & 2 != 0 {
            key.long().ok()?;
        }
        Some([&space[..4], &[kind & !2], key.0].concat())
    }

    /// Visits the entries of the collection. The key is `None` for a page below a root, or if only its hash is stored.
    pub(super) fn each_entry(
        self,
        entries: &Committed,
        mut visit: impl FnMut(Option<&[u8]>, &[u8]) -> Result<()>,
    ) -> Result<()> {
        let prefix = self.key(&[]);
        let mut result = Ok(());
        let scanned = entries.with_prefix(0, &prefix[..prefix.len() - 1], &mut |key, stored| {
            result = content(stored).and_then(|entry| visit(key.strip_prefix(&prefix[..]), &entry));
            result.is_ok()
        });
        scanned.map_err(|error| QueryError::new(code::INTERNAL, error.to_string())).and(result)
    }

    /// Visits the items of all its trees, with their values.
    pub(super) fn each_item(
        self,
        entries: &Committed,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.each_entry(entries, |_, bytes| {
            leaf_items(bytes)?.into_iter().try_for_each(|(item, value)| visit(item, value))
        })
    }

    pub(super) fn tree(self, key: &[u8]) -> Tree {
        Tree { root: self.key(key) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// Gets an item and its value, and returns whether to go on.
type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<bool> + 'a;

/// Gets a removed item and its value.
type Take<'a> = dyn FnMut(&[u8], &[u8]) -> Result<()> + 'a;

/// Gets the index of an item and its old value, and appends the new value. An empty value is none.
type Edit<'a> = dyn FnMut(usize, &[u8], &mut Vec<u8>) -> Result<()> + 'a;

pub(super) struct Tree {
    /// Its key in the store.
    pub(super) root: Vec<u8>,
}

struct Page<'a> {
    level: usize,
    next_number: i64,
    items: Vec<(&'a [u8], &'a [u8])>,
}

/// An update of a tree.
struct Update<'u, 's> {
    tree: &'u Tree,
    store: &'u mut Store<'s>,
    items: &'u [&'u [u8]],
    edit: &'u mut Edit<'u>,
    next_number: i64,
}

impl<'a> Page<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self> {
        let mut reader = Reader(bytes);
        let (level, next_number) = if bytes.is_empty() { (0, 0) } else { (reader.count()?, reader.long()?) };
        Ok(Self { level, next_number, items: pairs(reader.0)? })
    }

    /// The index of the child that has an item.
    fn child_of(&self, item: &[u8]) -> usize {
        self.items.get(1..).unwrap_or_default().partition_point(|(lowest, _)| *lowest <= item)
    }
}

fn pairs(bytes: &[u8]) -> Result<Vec<(&[u8], &[u8])>> {
    let (mut reader, mut items) = (Reader(bytes), Vec::with_capacity(bytes.len().min(PAGE_BYTES_MAX) / 16));
    while !reader.0.is_empty() {
        items.push((reader.part()?, reader.part()?));
    }
    Ok(items)
}

fn write_pair(out: &mut Vec<u8>, item: &[u8], value: &[u8]) {
    write_part(out, item);
    write_part(out, value);
}

/// The bytes of a page; none if it has no items.
fn page_bytes(level: usize, next_number: i64, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    if !body.is_empty() {
        bytes.reserve(body.len() + 32);
        write_integer(&mut bytes, level as u64);
        write_integer(&mut bytes, next_number);
        bytes.extend_from_slice(body);
    }
    bytes
}

impl Tree {
    fn page_key(&self, number: &[u8]) -> Vec<u8> {
        let (space, key) = self.root.split_at(5);
        [&space[..4], &[space[4] | 2], number, key].concat()
    }

    /// Visits the items beyond `from`, or all.
    pub(super) fn scan(
        &self,
        entries: &dyn Entries,
        from: Option<&[u8]>,
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        let Some(root) = entries.bytes(&self.root)? else { return Ok(()) };
        self.scan_page(entries, &root, from, direction, visit).map(drop)
    }

    fn scan_page(
        &self,
        entries: &dyn Entries,
        bytes: &[u8],
        from: Option<&[u8]>,
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<bool> {
        let page = Page::read(bytes)?;
        let mut items = match (from, page.level, direction) {
            (None, ..) => &page.items[..],
            (Some(from), 0, Direction::Forward) => {
                &page.items[page.items.partition_point(|(own, _)| *own <= from)..]
            }
            (Some(from), 0, Direction::Backward) => {
                &page.items[..page.items.partition_point(|(own, _)| *own < from)]
            }
            (Some(from), _, Direction::Forward) => &page.items[page.child_of(from)..],
            (Some(from), _, Direction::Backward) => &page.items[..=page.child_of(from)],
        }
        .iter();
        while let Some((item, value)) =
            if direction == Direction::Forward { items.next() } else { items.next_back() }
        {
            let goes_on = if page.level == 0 {
                visit(item, value)?
            } else {
                let child = entries.bytes(&self.page_key(value))?.ok_or_else(damaged)?;
                self.scan_page(entries, &child, from, direction, visit)?
            };
            if !goes_on {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The value of an item.
    pub(super) fn get(&self, entries: &dyn Entries, item: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut found = None;
        self.scan(entries, Some(&[item, &[0]].concat()), Direction::Backward, &mut |own, value| {
            found = (own == item).then(|| value.to_vec());
            Ok(false)
        })?;
        Ok(found)
    }

    /// The first item with a positive [weight](Self::add).
    pub(super) fn first(&self, entries: &dyn Entries, direction: Direction) -> Result<Option<Vec<u8>>> {
        entries.bytes(&self.root)?.map_or(Ok(None), |root| self.first_below(entries, &root, direction))
    }

    /// The same, if the root is read already.
    pub(super) fn first_below(
        &self,
        entries: &dyn Entries,
        root: &[u8],
        direction: Direction,
    ) -> Result<Option<Vec<u8>>> {
        let mut found = None;
        self.scan_page(entries, root, None, direction, &mut |item, value| {
            found = (Reader(value).long()? > 0).then(|| item.to_vec());
            Ok(found.is_none())
        })?;
        Ok(found)
    }

    /// Adds consolidated changes to a tree whose values are a weight and the length of the order. [`stored`] reads them.
    pub(super) fn add(&self, store: &mut Store<'_>, changes: &[Change<'_>]) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.add_below(store, &self.root(store)?, changes).map(drop)
    }

    /// Removes the first items that begin with a number below `end`, or any. Returns whether more may be left.
    pub(super) fn take_before(
        &self,
        store: &mut Store<'_>,
        end: Option<i64>,
        take: &mut Take<'_>,
    ) -> Result<bool> {
        let end = end.map(integer_bytes);
        let mut items = Vec::new();
        let mut bytes = 0;
        self.scan(store, None, Direction::Forward, &mut |item, _| {
            let is_before = end.as_deref().is_none_or(|end| item < end);
            items.extend(is_before.then(|| item.to_vec()));
            bytes += usize::from(is_before) * (item.len() + 64);
            Ok(is_before && bytes < TAKEN_BYTES_MAX)
        })?;

        let items = Vec::from_iter(items.iter().map(Vec::as_slice));
        self.update(store, &items, &mut |index, value, _| take(items[index], value))?;
        Ok(bytes >= TAKEN_BYTES_MAX)
    }

    /// Removes all such items.
    pub(super) fn remove_before(&self, store: &mut Store<'_>, end: Option<i64>) -> Result<()> {
        while self.take_before(store, end, &mut |_, _| Ok(()))? {}
        Ok(())
    }

    /// Empty if the tree is.
    pub(super) fn root(&self, entries: &dyn Entries) -> Result<Arc<[u8]>> {
        Ok(entries.bytes(&self.root)?.unwrap_or_default())
    }

    /// Like [`Self::add`], if the root is read already. Returns the new one.
    pub(super) fn add_below(
        &self,
        store: &mut Store<'_>,
        root: &[u8],
        changes: &[Change<'_>],
    ) -> Result<Vec<u8>> {
        let items: Vec<&[u8]> = changes.iter().map(|change| change.item).collect();
        self.update_below(store, root, &items, &mut |index, old, new| {
            let weight = weight_of(old)?.wrapping_add(changes[index].weight);
            if weight != 0 {
                write_integer(new, weight);
                write_integer(new, changes[index].order_length as u64);
            }
            Ok(())
        })
    }

    /// Edits the values of these items, which are sorted and distinct.
    pub(super) fn update(&self, store: &mut Store<'_>, items: &[&[u8]], edit: &mut Edit<'_>) -> Result<()> {
        if items.is_empty() {
            return Ok(());
        }
        self.update_below(store, &self.root(store)?, items, edit).map(drop)
    }

    fn update_below(
        &self,
        store: &mut Store<'_>,
        old: &[u8],
        items: &[&[u8]],
        edit: &mut Edit<'_>,
    ) -> Result<Vec<u8>> {
        let page = Page::read(old)?;
        let edit = &mut |index, old: &[u8], new: &mut Vec<u8>| edit(index, old, new);
        let mut update = Update { tree: self, store, items, edit, next_number: page.next_number };
        let (mut level, mut body) = (page.level, update.merged(&page, 0..items.len())?);
        while body.len() > PAGE_BYTES_MAX && pairs(&body)?.len() > 2 {
            let mut parent = Vec::new();
            update.split(level, &body, (&[], None), &mut parent)?;
            (level, body) = (level + 1, parent);
        }
        let new = page_bytes(level, update.next_number, &body);
        if new != *old {
            store.put(self.root.clone(), &new);
        }
        Ok(new)
    }
}

/// The items of a page with their values; none if it only has other pages below it.
pub(super) fn leaf_items(page: &[u8]) -> Result<Vec<(&[u8], &[u8])>> {
    Page::read(page).map(|page| if page.level == 0 { page.items } else { Vec::new() })
}

/// The first number of a value, or 0 if there is no value.
pub(super) fn weight_of(value: &[u8]) -> Result<i64> {
    if value.is_empty() { Ok(0) } else { Reader(value).long() }
}

/// An item that was [added](Tree::add).
pub(super) fn stored<'a>(item: &'a [u8], value: &[u8]) -> Result<Change<'a>> {
    let mut reader = Reader(value);
    let (weight, order_length) = (reader.long()?, reader.count()?);
    Ok(Change { key: &[], item, order_length: order_length.min(item.len()), weight })
}

impl Update<'_, '_> {
    /// The items of a page after the edits with these indexes. They may be too many for a page.
    fn merged(&mut self, page: &Page<'_>, mut edits: std::ops::Range<usize>) -> Result<Vec<u8>> {
        let mut body = Vec::with_capacity(PAGE_BYTES_MAX);
        if page.level == 0 {
            let (mut old, mut new) = (page.items.iter().peekable(), Vec::with_capacity(64));
            for index in edits {
                let item = self.items[index];
                while let Some((before, value)) = old.next_if(|(own, _)| *own < item) {
                    write_pair(&mut body, before, value);
                }
                new.clear();
                (self.edit)(
                    index,
                    old.next_if(|(own, _)| *own == item).map_or(&[], |(_, value)| value),
                    &mut new,
                )?;
                if !new.is_empty() {
                    write_pair(&mut body, item, &new);
                }
            }
            old.for_each(|(item, value)| write_pair(&mut body, item, value));
            return Ok(body);
        }
        for (index, (lowest, number)) in page.items.iter().enumerate() {
            let is_own = |item: &&[u8]| page.items.get(index + 1).is_none_or(|(next, _)| item < next);
            let count = self.items[edits.clone()].partition_point(is_own);
            if count == 0 {
                write_pair(&mut body, lowest, number);
                continue;
            }
            let bytes = self.store.bytes(&self.tree.page_key(number))?.ok_or_else(damaged)?;
            let child = self.merged(&Page::read(&bytes)?, edits.start..edits.start + count)?;
            edits.start += count;
            if child.is_empty() {
                self.store.put(self.tree.page_key(number), &[]);
            } else if page_bytes(page.level - 1, 0, &child) == *bytes {
                write_pair(&mut body, lowest, number);
            } else {
                self.split(page.level - 1, &child, (lowest, Some(number)), &mut body)?;
            }
        }
        Ok(body)
    }

    /// Stores items as one or more pages, and adds these to their parent. `first` has the bound and the number of the first one.
    fn split(
        &mut self,
        level: usize,
        body: &[u8],
        first: (&[u8], Option<&[u8]>),
        parent: &mut Vec<u8>,
    ) -> Result<()> {
        let count =
            if body.len() <= PAGE_BYTES_MAX { 1 } else { body.len().div_ceil(PAGE_BYTES_MAX / 4 * 3) };
        let (mut rest, (mut lowest, mut number)) = (Reader(body), first);
        while !rest.0.is_empty() {
            let (start, mut last, mut items) = (rest.0, &[][..], 0);
            if count == 1 {
                rest.0 = &[];
            }
            // With two items in each page, a tree of long items still narrows towards its root.
            while !rest.0.is_empty() && (items < 2 || start.len() - rest.0.len() < body.len() / count) {
                (last, _, items) = (rest.part()?, rest.part()?, items + 1);
            }
            let mut own = number.take().map(<[u8]>::to_vec).unwrap_or_default();
            if own.is_empty() {
                write_integer(&mut own, self.next_number);
                self.next_number += 1;
            }
            self.store
                .put(self.tree.page_key(&own), &page_bytes(level, 0, &start[..start.len() - rest.0.len()]));
            write_pair(parent, lowest, &own);
            if !rest.0.is_empty() {
                let next = { rest }.part()?;
                let common = last.iter().zip(next).take_while(|(a, b)| a == b).count();
                lowest = if level == 0 { &next[..=common] } else { next };
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_sql_state::state::{Memory, StoreSpec, TaskState};
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn equals_a_map_and_leaves_no_pages() {
        let spec = StoreSpec { name: String::new(), retention: None };
        let mut state = TaskState::new(vec![spec], Arc::new(Memory::new(usize::MAX)));
        let (mut model, tree) = (BTreeMap::<Vec<u8>, Vec<u8>>::new(), Space(1, 2).tree(b"key"));
        let mut numbers = (0_u64..).map(|index| xxh3_64(&index.to_be_bytes()) as usize);
        let mut below = |end: usize| numbers.next().unwrap() % end;
        for round in 0..60 {
            let item = |number: usize| format!("{}{number:04}", "x".repeat(number % 3 * 400)).into_bytes();
            let mut edits: BTreeMap<_, _> =
                (0..below(200)).map(|_| (item(below(900)), vec![7; below(3)])).collect();
            if round % 20 == 19 {
                edits = model.keys().map(|item| (item.clone(), Vec::new())).collect();
            }
            let (items, values): (Vec<&[u8]>, Vec<_>) =
                edits.iter().map(|(item, value)| (&item[..], value)).unzip();
            tree.update(&mut Store::new(&mut state), &items, &mut |index, old, new| {
                assert_eq!(old, model.get(items[index]).map_or(&[][..], |value| value));
                new.extend(values[index]);
                Ok(())
            })
            .unwrap();
            model.extend(edits);
            model.retain(|_, value| !value.is_empty());
            let from = item(below(900));
            let [after, before] = [Direction::Forward, Direction::Backward].map(|direction| {
                let mut found = Vec::new();
                let mut visit = |item: &[u8], _: &[u8]| {
                    found.push(item.to_vec());
                    Ok(true)
                };
                tree.scan(&Store::new(&mut state), Some(&from), direction, &mut visit).unwrap();
                found
            });
            assert!(after.iter().eq(model.keys().filter(|item| **item > from)));
            assert!(before.iter().eq(model.keys().rev().filter(|item| **item < from)));
            assert_eq!(tree.get(&Store::new(&mut state), &from).unwrap().as_ref(), model.get(&from));
            state.commit(0).unwrap();
        }
        assert_eq!(state.first(0), None);
    }

    #[test]
    fn page_names_its_root() {
        let tree = Space(3, 0).tree(b"key");
        let mut number = Vec::new();
        write_integer(&mut number, 300);

        for page in [tree.root.clone(), tree.page_key(&number)] {
            assert_eq!(
                [Space(3, 0), Space(3, 1), Space(2, 0)].map(|space| space.root_of(&page)),
                [Some(tree.root.clone()), None, None]
            );
        }
    }
}
