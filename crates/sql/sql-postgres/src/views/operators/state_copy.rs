//! Carries the state of a view with a watermark into a build with the same operators, without a person.
//!
//! Its first operators have freed their closed windows, so the later ones [cannot compute](super::inheritance) their state again.
//! All entries are copied instead, and each operator loses the person's rows if they are [separable](is_separable).

use datafusion::arrow::datatypes::DataType;
use ottla_sql_state::state::Committed;
use ottla_sql_state::views::{EventTime, Person};

use super::Arrangement;
use super::aggregate::Aggregate;
use super::clock::Clock;
use super::erasure::{Trace, is_separable};
use super::inference::Inference;
use super::inheritance::{PART_BYTES, obstacle};
use super::join::Join;
use super::latest::{Latest, ROWS};
use super::over::Over;
use super::result::{Keys, ViewRows};
use super::timers::FIRST_COLLECTION;
use super::top::Top;
use crate::error::{QueryError, Result, code};
use crate::views::changes::{Changes, by_key};
use crate::views::circuit::{Node, ViewCircuit, Work};
use crate::views::codec::{Reader, damaged};
use crate::views::delta::{Formula, types_of};
use crate::views::tree::{Space, Store, Tree, content, leaf_items, stored};

/// The first byte of a message with copied state. Each of its changes has a key of the store, an item as its order, and a value as its row.
pub(in crate::views) const COPIED: u8 = 2;

/// The weights that tell a plain entry from an item of a tree.
const ENTRY: i64 = 1;
const ITEM: i64 = 2;

/// Stores the rest of such a message.
pub(in crate::views) fn apply(store: &mut Store<'_>, message: &[u8]) -> Result<()> {
    let mut changes = Changes::default();
    changes.read(message)?;

    for of_key in by_key(&Vec::from_iter(changes.iter())) {
        let key = of_key[0].key.to_vec();
        if of_key[0].weight == ENTRY {
            store.put(key, of_key[0].row());
            continue;
        }

        let mut items = of_key.to_vec();
        items.sort_by_key(|item| item.order());
        Tree { root: key }.update(
            store,
            &Vec::from_iter(items.iter().map(|item| item.order())),
            &mut |index, _, value| {
                value.extend(items[index].row());
                Ok(())
            },
        )?;
    }
    Ok(())
}

/// Finds the person in the state for one input of an operator.
struct Finder<'a> {
    node: &'a Node,
    side: usize,
    trace: Trace<'a>,
    types: Vec<DataType>,
}

fn has_trees(node: &Node, collection: usize) -> bool {
    match node.operator::<ViewRows>() {
        Some(rows) => matches!(rows.keys, Keys::Columns(_)),
        None if node.operator::<Aggregate>().is_some() => collection > 0,
        None if node.operator::<Clock>().is_some() => collection == 0,
        None => node.operator::<Latest>().is_none() && node.operator::<Inference>().is_none(),
    }
}

impl Finder<'_> {
    fn arrangement(&self) -> Option<&Arrangement> {
        let Self { node, side, .. } = *self;
        let of_rows = || Some(&node.operator::<Join>()?.sides[side]);
        let of_partitions =
            || node.operator::<Top>().map(|top| &top.input).or_else(|| Some(&node.operator::<Over>()?.input));
        node.operator::<Aggregate>().map(|groups| &groups.sets[0]).or_else(of_rows).or_else(of_partitions)
    }

    fn is_in(&self, formulas: &[Formula], bytes: &[u8]) -> Result<bool> {
        let types = Vec::from_iter(formulas.iter().map(|formula| formula.data_type.clone()));
        self.trace.of(formulas).matches(&types, bytes)
    }

    /// `root` is the key of an entry or a tree in the store. A plain entry has no `item`.
    fn finds(&self, space: Space, root: &[u8], item: &[u8], value: &[u8]) -> Result<bool> {
        let key = || root.strip_prefix(&space.key(&[])[..]).ok_or_else(|| obstacle("a key exceeds 16 KiB"));
        let after_number = |bytes| {
            let mut reader = Reader(bytes);
            reader.long().map(|_| reader.0)
        };

        if let Some(rows) = self.node.operator::<ViewRows>() {
            let row = if item.is_empty() { after_number(value)? } else { item };
            return Ok(self.trace.matches_object(&rows.names, &String::from_utf8_lossy(row)));
        }
        if let Some(latest) = self.node.operator::<Latest>().filter(|_| space.1 == ROWS) {
            let mut entry = Reader(value);
            entry.part()?;
            return Ok(self.is_in(&latest.input.key, key()?)? || self.is_in(&latest.input.row, entry.0)?);
        }
        match (self.arrangement(), self.node.operator::<Join>()) {
            (Some(input), _) if space.1 >= FIRST_COLLECTION => self.is_in(&input.key, after_number(item)?),
            (_, Some(join)) => self.trace.matches(&self.types, join.row_of(item)),
            (Some(input), _) => self.is_in(&input.key, key()?),
            _ => Ok(!item.is_empty() && self.trace.matches(&self.types, stored(item, value)?.row())?),
        }
    }
}

impl ViewCircuit {
    pub(in crate::views) fn has_watermark(&self) -> bool {
        self.sources.iter().any(|source| source.watermark.is_some())
    }

    /// Nothing tells whose input the stored answer of a model has had.
    pub(super) fn stores_answers(&self) -> bool {
        self.nodes.iter().filter_map(Node::operator::<Inference>).any(|inference| !inference.is_append_only)
    }

    /// One for each input; `None` if it is not separable.
    fn finders<'a>(&'a self, node: &'a Node, person: Option<&'a dyn Person>) -> Vec<Option<Finder<'a>>> {
        let traces = Vec::from_iter(node.inputs.iter().map(|input| self.trace(*input, person)));
        let finder = |side: usize| {
            let types = types_of(&self.nodes[node.inputs[side]].schema);
            is_separable(node, side, &Vec::from_iter(&traces)).then(|| Finder {
                node,
                side,
                trace: traces[side].clone().only_copies(),
                types,
            })
        };
        (0..traces.len()).map(finder).collect()
    }

    /// Whether each operator that the searched topics reach can tell the person's rows apart.
    pub(in crate::views) fn is_traced_throughout(&self, person: &dyn Person) -> bool {
        let mut is_reached = Vec::new();
        self.nodes.iter().all(|node| {
            is_reached.push(match node.work {
                Work::Read(source) => {
                    person.identifier(&self.definition.sources[self.sources[source].index]).is_some()
                }
                _ => node.inputs.iter().any(|input| is_reached[*input]),
            });
            !matches!(node.work, Work::Run(_))
                || node
                    .inputs
                    .iter()
                    .zip(self.finders(node, Some(person)))
                    .all(|(input, finder)| !is_reached[*input] || finder.is_some())
        })
    }

    /// `send` gets the messages for the same task of the new build, and returns whether to continue.
    pub(super) fn copy_state(
        &self,
        entries: &Committed,
        without: Option<&dyn Person>,
        send: &mut dyn FnMut(Vec<u8>) -> bool,
    ) -> Result<()> {
        let finders = Vec::from_iter(self.nodes.iter().map(|node| self.finders(node, without)));
        let mut flush = |changes: Changes| {
            let mut message = vec![COPIED];
            changes.iter().for_each(|change| change.write(&mut message));
            send(message).then_some(()).ok_or_else(|| obstacle("the new build has stopped"))
        };

        let mut changes = Changes::default();
        let mut copy = |key: &[u8], entry| {
            let space = Space::of(key).ok_or_else(damaged)?;
            let Some(node) = self.nodes.get(space.0) else {
                if key.starts_with(&EventTime::prefix()) {
                    changes.push(key, &[], &[&content(entry)?], ENTRY);
                }
                return Ok(());
            };

            let entry = content(entry)?;
            let root = space.root_of(key).ok_or_else(damaged)?;
            let finder = finders[space.0][space.1 % node.inputs.len()].as_ref();
            let (kind, items) = if has_trees(node, space.1) {
                (ITEM, leaf_items(&entry)?)
            } else {
                (ENTRY, vec![(&[][..], &*entry)])
            };
            for (item, value) in items {
                if !finder.map_or(Ok(false), |finder| finder.finds(space, &root, item, value))? {
                    changes.push(&root, item, &[value], kind);
                }
            }
            if changes.bytes() > PART_BYTES { flush(std::mem::take(&mut changes)) } else { Ok(()) }
        };

        let mut copied = Ok(());
        let scanned = entries.with_prefix(0, &[], &mut |key, entry| {
            copied = copy(key, entry);
            copied.is_ok()
        });
        scanned.map_err(|error| QueryError::new(code::INTERNAL, error.to_string())).and(copied)?;
        flush(changes)
    }
}
