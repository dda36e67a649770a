//! `EMIT FINAL`: sends each window once, when it can no longer change.

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{KeyPart, Shapes, Trace};
use crate::state::codec::{Reader, write_values};
use crate::state::{StoreId, Stored};

/// Holds the rows of a window back until stream time is past its end and grace period.
#[derive(Debug)]
pub(crate) struct Suppress {
    pub(crate) store: StoreId,
    pub(crate) grace: i64,
    /// Number of key columns.
    pub(crate) key_length: usize,
}

impl Suppress {
    /// Sorts windows by their end.
    fn store_key(key: &Key) -> Vec<u8> {
        let (start, end) = key.window.unwrap_or_default();
        let mut bytes = Vec::with_capacity(48);
        bytes.extend(end.to_be_bytes());
        bytes.extend(start.to_be_bytes());
        write_values(&mut bytes, &key.values);
        bytes
    }

    fn key(&self, bytes: &[u8]) -> Option<Key> {
        let (end, rest) = bytes.split_first_chunk()?;
        let (start, rest) = rest.split_first_chunk()?;
        let values = Reader::new(rest).values(self.key_length).ok()?;
        Some(Key { values, window: Some((i64::from_be_bytes(*start), i64::from_be_bytes(*end))) })
    }
}

impl Operator for Suppress {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        *context.stream_time = row.time.max(*context.stream_time);
        let stored = row.new.take().map(|values| Stored { time: row.time, values });
        context.state.put(self.store, Self::store_key(&row.key), stored);
        let until = context.closed_time();
        while self.send_closed(context, until, row.partition) {}
        Ok(())
    }

    fn holds_rows(&self) -> bool {
        true
    }

    fn send_closed(&self, context: &mut Context<'_>, until: i64, partition: i32) -> bool {
        let Some((store_key, stored)) = context.state.first(self.store) else { return false };
        let Some(key) = self.key(&store_key) else { return false };
        if key.window.is_some_and(|(_, end)| end > until.saturating_sub(self.grace)) {
            return false;
        }
        context.state.put(self.store, store_key, None);
        context.out.push(Row {
            key,
            old: None,
            new: Some(stored.values),
            time: stored.time,
            partition,
            offset: 0,
        });
        true
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        stores.push((self.store, rows.shape_with(&[KeyPart::Skip(16)], rows.values.clone())));
        rows
    }

    fn describe(&self) -> String {
        "SUPPRESS until windows are closed".to_owned()
    }
}
