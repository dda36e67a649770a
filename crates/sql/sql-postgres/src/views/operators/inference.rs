//! Adds the answer of a model to each row. Rows wait in the backlog until the runner has their answers.
//!
//! A model may answer differently each time. So if rows can be taken back, an answer is stored for as long as a row has its input.
//!
//! A model call is an operator instead of a function, because the call is slow and a view must retract exactly the row that it added.

use datafusion::arrow::datatypes::DataType;
use ottla_sql_state::views::Answer;
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::xxh3_64;

use super::{Context, Inbox, Operator, ROW_BYTES_MAX, Router, too_long};
use crate::cells::Cell;
use crate::error::Result;
use crate::models::ModelCall;
use crate::views::changes::{Change, by_key};
use crate::views::codec::{self, Columns, NULL, Reader, write_integer};
use crate::views::delta::{Delta, Formula};
use crate::views::tree::{Entries, Space};

#[derive(Debug)]
pub(in crate::views) struct Inference {
    pub(in crate::views) call: ModelCall,
    pub(in crate::views) input: Formula,
    /// Such rows keep their task and their order.
    pub(in crate::views) is_append_only: bool,
    pub(in crate::views) stores_answers: bool,
}

struct Entry {
    /// The weight of its rows, and the sum of their hashes. The weights of different rows can cancel out within an epoch.
    sums: [i64; 2],
    answer: Answer,
}

impl Entry {
    fn key(node: usize, input: &str) -> Vec<u8> {
        Space(node, 0).key(&Sha256::digest(input))
    }

    fn read(bytes: &[u8]) -> Result<Self> {
        let mut reader = Reader(bytes);
        let sums = [reader.long()?, reader.long()?];
        let kind = if reader.long()? == 1 { Ok } else { Err };
        Ok(Self { sums, answer: kind(String::from_utf8_lossy(reader.0).into_owned()) })
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if self.sums != [0, 0] {
            let (Ok(text) | Err(text)) = &self.answer;
            self.sums
                .into_iter()
                .chain([self.answer.is_ok().into()])
                .for_each(|number| write_integer(&mut bytes, number));
            bytes.extend(text.as_bytes());
        }
        bytes
    }
}

impl Inference {
    fn entry(&self, entries: &dyn Entries, node: usize, input: &str) -> Result<Option<Entry>> {
        if !self.stores_answers {
            return Ok(None);
        }
        entries.bytes(&Entry::key(node, input))?.as_deref().map(Entry::read).transpose()
    }

    pub(in crate::views) fn stored_answer(
        &self,
        entries: &dyn Entries,
        node: usize,
        input: &str,
    ) -> Option<String> {
        self.entry(entries, node, input).ok()??.answer.ok()
    }

    fn emit(&self, context: &mut Context<'_, '_>, changes: &[Change<'_>], input: &str, mut entry: Entry) {
        let mut bytes = Vec::new();
        let written = self
            .call
            .value(&entry.answer)
            .map(|value| codec::write(&mut bytes, &value, &self.call.result, false));
        for change in changes {
            match &written {
                Ok(()) => context.out.push(&[], change.order(), &[change.row(), &bytes], change.weight),
                Err(error) => context.failures.add(change.weight, error),
            }
            for (sum, factor) in entry.sums.iter_mut().zip([1, xxh3_64(change.row()) as i64]) {
                *sum = sum.wrapping_add(change.weight.wrapping_mul(factor));
            }
        }

        if self.stores_answers {
            context.store.put(Entry::key(context.node, input), &entry.to_bytes());
        }
    }
}

impl Operator for Inference {
    fn arrange(&self, _: usize, mut delta: Delta, router: &mut Router<'_>) -> Result<()> {
        let inputs = Columns::new(&delta.evaluate(std::slice::from_ref(&self.input), router.failures)?)?;
        let rows = Columns::new(delta.rows.columns())?;
        for (index, &weight) in delta.weights.iter().enumerate() {
            let [mut key, mut row] = Default::default();
            let is_null = inputs.write_key(&mut key, index);
            rows.write_row(&mut row, index);
            if key.len() + row.len() > ROW_BYTES_MAX {
                router.failures.add(weight, &too_long());
                continue;
            }

            let record =
                delta.records.get(index).filter(|_| self.is_append_only).map(|record| record.to_bytes());
            let route = (!self.is_append_only && !is_null).then_some(&key[..]);
            router.to(route).push(&key, &record.unwrap_or_default(), &[&row], weight);
        }
        Ok(())
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let Inbox { sides: [waiting, _], answers, requests, .. } = inbox;
        let changes = if self.is_append_only { waiting.iter().collect() } else { waiting.consolidate() };
        let batch_size = self.call.model.usage.function.batch_size();

        let mut done = 0;
        requests.clear();
        for changes in by_key(&changes) {
            if requests.len() == batch_size || context.is_full() {
                break;
            }

            let Cell::Text(input) = Reader(changes[0].key).cell(&DataType::Utf8)? else {
                for change in changes.iter().filter(|_| requests.is_empty()) {
                    context.out.push(&[], change.order(), &[change.row(), &[NULL]], change.weight);
                    done += 1;
                }
                continue;
            };
            let new = || Some(Entry { sums: [0, 0], answer: answers.get(&*input)?.clone() });
            match self.entry(context.store, context.node, &input)?.or_else(new) {
                None => _ = requests.insert(input.into_owned()),
                Some(entry) if requests.is_empty() => {
                    self.emit(context, changes, &input, entry);
                    done += changes.len();
                }
                Some(_) => {}
            }
        }

        waiting.remove_first(done);
        if waiting.is_empty() {
            answers.clear();
        }
        Ok(())
    }
}
