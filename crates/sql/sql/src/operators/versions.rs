//! The versions of the rows of a table, by time.
//!
//! A version holds from its time until that of the next. Of two with the same time, the one that arrives later counts.

use super::Key;
use crate::state::{State, StoreId, Stored, key_behind};
use crate::types::Value;

/// The two stores with the versions.
#[derive(Debug)]
pub(crate) struct Versions {
    /// By key: the latest version, and the time of the first.
    pub(crate) latest: StoreId,
    /// By key and time. The time of an entry is the end of its version, so it expires only when no recent row can need it.
    pub(crate) earlier: StoreId,
    /// Whether rows have their time in a column. A deletion has only that of its record, which may be long after that of the next row.
    pub(crate) has_time_column: bool,
}

/// The version that a row had has expired.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Expired;

struct Latest {
    first_time: i64,
    time: i64,
    /// A struct of the columns, or null if the row is deleted.
    row: Value,
}

fn version_key(key: &[u8], time: i64) -> Vec<u8> {
    [key, &(time ^ i64::MIN).to_be_bytes()].concat()
}

fn columns(row: Value) -> Option<Vec<Value>> {
    if let Value::Struct(values) = row { Some(values) } else { None }
}

impl Versions {
    fn latest(&self, state: &dyn State, key: &[u8]) -> Option<Latest> {
        let Stored { time, mut values } = state.get(self.latest, key)?;
        Some(Latest { row: values.pop()?, first_time: values.pop()?.as_whole()?, time })
    }

    /// The entry of the earlier version that holds at a time. Older ones may expire later than it, so its end is checked.
    fn earlier_at(&self, state: &mut dyn State, key: &[u8], time: i64) -> Option<(Vec<u8>, Stored)> {
        let end = key_behind(&version_key(key, time));
        state.last(self.earlier, key..&end).filter(|(_, version)| time < version.time)
    }

    /// Adds a version; `None` deletes the row from this time on.
    pub(super) fn add(&self, state: &mut dyn State, key: &Key, time: i64, values: Option<Vec<Value>>) {
        let (key, row) = (key.bytes(), values.map_or(Value::Null, Value::Struct));
        let put_earlier = |state: &mut dyn State, start, end, row| {
            state.put(self.earlier, version_key(&key, start), Some(Stored { time: end, values: vec![row] }));
        };
        let latest = match self.latest(state, &key) {
            None => Latest { first_time: time, time, row },
            Some(latest) if time == latest.time => Latest { row, ..latest },
            Some(latest) if time > latest.time => {
                put_earlier(state, latest.time, time, latest.row);
                Latest { time, row, ..latest }
            }
            Some(latest)
                if self.has_time_column && latest.row.is_null() && latest.first_time == latest.time =>
            {
                Latest { first_time: time, time, row }
            }
            Some(latest) if time < latest.first_time => {
                put_earlier(state, time, latest.first_time, row);
                Latest { first_time: time, ..latest }
            }
            Some(latest) => {
                // Without a version at this time, the new one would end before the history begins.
                let Some((before, version)) = self.earlier_at(state, &key, time) else { return };
                let end = version.time;
                state.put(self.earlier, before, Some(Stored { time, ..version }));
                if !(self.has_time_column && latest.row.is_null() && end == latest.time) {
                    return put_earlier(state, time, end, row);
                }
                Latest { time, row, ..latest }
            }
        };
        let values = vec![Value::Bigint(latest.first_time), latest.row];
        state.put(self.latest, key, Some(Stored { time: latest.time, values }));
    }

    /// The columns that the row with this key had at a time, if it existed. Before `start`, only a row that has not changed since is known.
    pub(super) fn at(
        &self,
        state: &mut dyn State,
        key: &Key,
        time: i64,
        start: i64,
    ) -> Result<Option<Vec<Value>>, Expired> {
        let key = key.bytes();
        match self.latest(state, &key) {
            Some(latest) if time >= latest.time => Ok(columns(latest.row)),
            Some(_) if time < start => Err(Expired),
            Some(latest) if time >= latest.first_time => {
                let (_, mut version) = self.earlier_at(state, &key, time).ok_or(Expired)?;
                Ok(version.values.pop().and_then(columns))
            }
            None if time < start => Err(Expired),
            _ => Ok(None),
        }
    }
}
