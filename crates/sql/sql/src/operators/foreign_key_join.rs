//! Joins a table with the rows of another one to which its foreign keys point.
//!
//! The two rows are in different partitions, so the join has three steps. [`Subscribe`] runs where the left rows are. It stores them, and
//! sends the key of each to the partition of its right row. [`Subscriptions`] stores these keys there, and answers with the right row:
//! at once, and after each change. [`Answers`] runs where the left rows are again, and joins them with the answers.
//!
//! Answers of different partitions may overtake each other. So each change of a left row has a number, and an answer is dropped once a
//! later change has got its own. An answer that is dropped may be the one that removes a row from the result. So the left side knows
//! which of its rows are in the result, and requests an answer for those in any case.
//!
//! A row may change again before its answer arrives. The left side keeps such versions until they are answered, or else a row that
//! changes all the time would never reach the result.

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::expressions::Compiled;
use crate::functions::Fault;
use crate::state::codec::write_values;
use crate::state::{State, StoreId, Stored, key_behind};
use crate::types::Value;

/// The store key for the number of the last change. No row has an empty key.
const LAST_CHANGE: &[u8] = &[];

/// The most earlier versions of a row that wait for their answers. Further ones are left out of the result.
const VERSIONS_MAX: usize = 16;

/// What a left row requests from the partition of its foreign key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SubscriptionRequest {
    /// No more answers.
    Leave,
    /// One last answer, which removes the row from the result.
    LeaveWithTombstone,
    /// Answers, the first at once, even without a right row.
    Answer,
    /// Answers, the first once there is a right row.
    AnswerIfFound,
}

impl SubscriptionRequest {
    const ALL: [Self; 4] = [Self::Leave, Self::LeaveWithTombstone, Self::Answer, Self::AnswerIfFound];

    const fn to_value(self) -> Value {
        Value::Integer(self as i32)
    }

    fn from_value(value: &Value) -> Option<Self> {
        Self::ALL.into_iter().find(|request| request.to_value() == *value)
    }
}

/// What the left side stores for a row besides its columns.
#[derive(Debug, Clone, PartialEq)]
struct RowState {
    /// The number of its last change that gets an answer.
    change: Value,
    /// Whether the row is, or may be, in the result.
    is_in_result: bool,
    /// Whether an answer to `change` is sure to come, and has not yet.
    is_awaited: bool,
    /// The changes before it whose columns are stored until an answer comes, oldest first. There are none unless `is_awaited`.
    earlier: Vec<Value>,
}

impl RowState {
    fn to_value(&self) -> Value {
        let flags = [self.is_in_result, self.is_awaited].map(Value::Boolean);
        Value::Struct(
            [self.change.clone()].into_iter().chain(flags).chain(self.earlier.iter().cloned()).collect(),
        )
    }

    /// Earlier releases have stored only the first field, or the first two.
    fn of(values: &[Value]) -> Option<Self> {
        let fields = match values.first()? {
            Value::Struct(fields) => fields,
            change => std::slice::from_ref(change),
        };
        Some(Self {
            change: fields.first()?.clone(),
            is_in_result: fields.get(1) != Some(&Value::Boolean(false)),
            is_awaited: fields.get(2) == Some(&Value::Boolean(true)),
            earlier: fields.get(3..).unwrap_or_default().to_vec(),
        })
    }
}

/// The store key for an earlier version of a row.
fn version_key(row_key: &[u8], change: &Value) -> Vec<u8> {
    let mut key = row_key.to_vec();
    write_values(&mut key, std::slice::from_ref(change));
    key
}

/// Stores the left rows, and sends their keys to the partitions of their foreign keys.
#[derive(Debug)]
pub(crate) struct Subscribe {
    /// By key: the [`RowState`], the foreign key, and the columns. A deleted row keeps its [`RowState`] until it has left the result.
    /// Earlier versions of a row have the same under their [`version_key`].
    pub(crate) store: StoreId,
    pub(crate) foreign_key: Compiled,
    pub(crate) columns: Vec<Compiled>,
    /// `LEFT JOIN`
    pub(crate) keeps_unmatched: bool,
    /// The foreign key in SQL.
    pub(crate) text: String,
}

impl Subscribe {
    fn evaluated(&self, context: &mut Context<'_>, row: &Row, values: &[Value]) -> (Value, Vec<Value>) {
        let cells = row.cells(values);
        let mut value = |result: Result<Value, Fault>| {
            result.unwrap_or_else(|fault| {
                context.problem(format!("{} is null: {fault}", self.text));
                Value::Null
            })
        };
        (value(self.foreign_key.eval(&cells)), Compiled::eval_row(&self.columns, cells).map(value).collect())
    }

    /// The requests to the old and to the new foreign key. A key is `None` if there is no row, and null if the row has none.
    fn requests(
        &self,
        old: Option<Value>,
        new: Option<Value>,
        is_in_result: bool,
    ) -> Vec<(Value, SubscriptionRequest)> {
        let is_same = old == new;
        let left = old.filter(|key| !key.is_null());
        let mut requests = Vec::new();
        if self.keeps_unmatched {
            requests.extend(left.filter(|_| !is_same).map(|key| (key, SubscriptionRequest::Leave)));
            // Rows without a foreign key and deleted rows need an answer, too.
            requests.push((new.unwrap_or(Value::Null), SubscriptionRequest::Answer));
            return requests;
        }
        let answer =
            if is_in_result { SubscriptionRequest::Answer } else { SubscriptionRequest::AnswerIfFound };
        match (left, new.filter(|key| !key.is_null())) {
            (Some(left), Some(_)) if is_same => requests.push((left, answer)),
            (Some(left), Some(key)) => {
                requests.extend([(left, SubscriptionRequest::Leave), (key, SubscriptionRequest::Answer)])
            }
            (Some(left), None) => requests.push((left, SubscriptionRequest::LeaveWithTombstone)),
            (None, Some(key)) => requests.push((key, answer)),
            (None, None) => {}
        }
        requests
    }
}

/// The number of the next change of a task's left rows.
fn next_change(state: &mut dyn State, store: StoreId) -> Value {
    let last = state.get(store, LAST_CHANGE).and_then(|stored| stored.values.first()?.as_whole());
    let next = Value::Bigint(last.unwrap_or(0) + 1);
    state.put(store, LAST_CHANGE.to_vec(), Some(Stored { time: 0, values: vec![next.clone()] }));
    next
}

impl Operator for Subscribe {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        if row.key.has_null() {
            context.problem("a record of a table has no key");
            return Ok(());
        }
        let store_key = row.key.bytes();
        let before = context.state.get(self.store, &store_key);
        let old_key = before.as_ref().and_then(|stored| stored.values.get(1).cloned());
        let new = row.new.take().map(|values| self.evaluated(context, &row, &values));
        if old_key.is_none() && new.is_none() {
            return Ok(());
        }
        let unknown =
            || RowState { change: Value::Null, is_in_result: false, is_awaited: false, earlier: Vec::new() };
        let mut row_state =
            before.as_ref().and_then(|stored| RowState::of(&stored.values)).unwrap_or_else(unknown);
        // An awaited answer may put the row into the result.
        row_state.is_in_result |= row_state.is_awaited;
        let has_row = old_key.is_some();
        let requests =
            self.requests(old_key, new.as_ref().map(|(key, _)| key.clone()), row_state.is_in_result);
        // Without a request, the answer to the previous change may still arrive, and removes the row from the result.
        if let Some((_, request)) = requests.last() {
            if has_row && row_state.is_awaited && row_state.earlier.len() < VERSIONS_MAX {
                context.state.put(self.store, version_key(&store_key, &row_state.change), before);
                row_state.earlier.push(row_state.change);
            }
            row_state.change = next_change(context.state, self.store);
            row_state.is_awaited = *request != SubscriptionRequest::AnswerIfFound;
        }
        let change = row_state.change.clone();
        let values = match new {
            Some((foreign_key, columns)) => {
                Some([row_state.to_value(), foreign_key].into_iter().chain(columns).collect())
            }
            None => (row_state.is_in_result || row_state.is_awaited).then(|| vec![row_state.to_value()]),
        };
        let stored = values.map(|values| Stored { time: row.time, values });
        context.state.put(self.store, store_key, stored);
        for (foreign_key, request) in requests {
            let subscription =
                vec![request.to_value(), Value::Struct(row.key.values.clone()), change.clone()];
            let key = Key { values: vec![foreign_key], window: None };
            context.out.push(Row { key, old: None, new: Some(subscription), ..row });
        }
        Ok(())
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let key = rows.evaluated([&self.foreign_key]);
        let values = [vec![Value::Null], key.clone(), rows.evaluated(&self.columns)].concat();
        stores.push((self.store, rows.shape_with(&[], values)));
        Trace { key, values: vec![Value::Null, Value::Struct(rows.key.clone())], ..rows }
    }

    fn describe(&self) -> String {
        format!("SUBSCRIBE TO {}", self.text)
    }
}

/// Input 0 has the requests of [`Subscribe`], input 1 the right table.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    /// By foreign key and left key: the left key, and the number of its change.
    pub(crate) store: StoreId,
    /// The right rows.
    pub(crate) table: StoreId,
}

impl Subscriptions {
    fn answer(row: &Row, key: &Value, change: &Value, right: Option<&Stored>, time: i64) -> Row {
        let values = if let Value::Struct(values) = key { values.clone() } else { Vec::new() };
        let right = right.map_or(Value::Null, |stored| Value::Struct(stored.values.clone()));
        let key = Key { values, window: None };
        Row { key, old: None, new: Some(vec![change.clone(), right]), time, ..*row }
    }

    fn subscribe(&self, context: &mut Context<'_>, row: &Row, subscription: &[Value]) {
        let [request, key, change] = subscription else { return };
        let Some(request) = SubscriptionRequest::from_value(request) else { return };
        let foreign_key = row.key.values.first().filter(|key| !key.is_null());
        let mut found = None;
        if let Some(foreign_key) = foreign_key {
            let mut store_key = Vec::with_capacity(64);
            write_values(&mut store_key, std::slice::from_ref(foreign_key));
            found = context.state.get(self.table, &store_key);
            write_values(&mut store_key, std::slice::from_ref(key));
            let stays = matches!(request, SubscriptionRequest::Answer | SubscriptionRequest::AnswerIfFound);
            let stored = Stored { time: row.time, values: vec![key.clone(), change.clone()] };
            context.state.put(self.store, store_key, stays.then_some(stored));
        }
        let time = found.as_ref().map_or(row.time, |found| found.time.max(row.time));
        let right = match (request, &found) {
            (SubscriptionRequest::Leave, _) | (SubscriptionRequest::AnswerIfFound, None) => return,
            (SubscriptionRequest::LeaveWithTombstone, _) => None,
            (SubscriptionRequest::Answer | SubscriptionRequest::AnswerIfFound, found) => found.as_ref(),
        };
        context.out.push(Self::answer(row, key, change, right, time));
    }
}

impl Operator for Subscriptions {
    fn on_row(&self, context: &mut Context<'_>, input: usize, mut row: Row) -> Result<(), Failure> {
        let new = row.new.take();
        if input == 0 {
            self.subscribe(context, &row, &new.unwrap_or_default());
            return Ok(());
        }
        if row.key.has_null() {
            context.problem("a record of a table has no key");
            return Ok(());
        }
        let right_key = row.key.bytes();
        let right = new.map(|values| Stored { time: row.time, values });
        for (_, subscription) in context.state.range(self.store, &right_key..&key_behind(&right_key)) {
            if let [key, change] = &subscription.values[..] {
                context.out.push(Self::answer(&row, key, change, right.as_ref(), row.time));
            }
        }
        context.state.put(self.table, right_key, right);
        Ok(())
    }

    fn trace(&self, [requests, right]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let left_key = requests.values.last().cloned().unwrap_or(Value::Null);
        // A tombstone has the left key only in its own key.
        let key = [&requests.key[..], std::slice::from_ref(&left_key)].concat();
        stores.extend([
            (self.store, Trace { key, values: Vec::new(), ..requests }.shape()),
            (self.table, right.shape()),
        ]);
        let key = if let Value::Struct(key) = left_key { key } else { Vec::new() };
        Trace { key, values: vec![Value::Null, right.row()], ..requests.joined(&right) }
    }

    fn describe(&self) -> String {
        "ANSWER SUBSCRIPTIONS".to_owned()
    }
}

/// Joins the left rows with the answers to them.
#[derive(Debug)]
pub(crate) struct Answers {
    /// The store of [`Subscribe`].
    pub(crate) store: StoreId,
    /// Columns of the right side.
    pub(crate) right_columns: usize,
    /// `LEFT JOIN`
    pub(crate) keeps_unmatched: bool,
}

impl Operator for Answers {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let Some([change, right]) = row.new.take().and_then(|values| <[Value; 2]>::try_from(values).ok())
        else {
            return Ok(());
        };
        let store_key = row.key.bytes();
        let Some(mut left) = context.state.get(self.store, &store_key) else {
            // Earlier releases have stored nothing for a deleted row of a left join, and given its change no number.
            context.out.extend(change.is_null().then_some(row));
            return Ok(());
        };
        let Some(before) = RowState::of(&left.values) else { return Ok(()) };
        let right = match right {
            Value::Struct(values) => Some(values),
            _ if self.keeps_unmatched => Some(vec![Value::Null; self.right_columns]),
            _ => None,
        };
        let joined = |left: &Stored| Some([left.values.get(2..)?, right.as_ref()?].concat());
        let mut row_state = before.clone();
        // The new row, unless the answer is dropped.
        let mut answered = None;
        if change == row_state.change {
            let new = joined(&left);
            (row_state.is_in_result, row_state.is_awaited) = (new.is_some(), false);
            row_state.earlier.clear();
            answered = Some(new);
        } else if let Some(index) = row_state.earlier.iter().position(|earlier| *earlier == change) {
            row_state.earlier.drain(..=index);
            answered = context
                .state
                .get(self.store, &version_key(&store_key, &change))
                .map(|version| joined(&version));
        } else {
            // The row had a match. From now on its changes are sure of an answer, so that their versions are kept.
            row_state.is_in_result |= right.is_some()
                && !row_state.is_awaited
                && left.values.get(1).is_some_and(|key| !key.is_null());
        }
        for done in &before.earlier[..before.earlier.len() - row_state.earlier.len()] {
            context.state.put(self.store, version_key(&store_key, done), None);
        }
        if left.values.len() == 1 && change == row_state.change {
            context.state.put(self.store, store_key, None);
        } else if row_state != before {
            left.values[0] = row_state.to_value();
            context.state.put(self.store, store_key, Some(left));
        }
        let Some(new) = answered else { return Ok(()) };
        context.out.push(Row { old: None, new, ..row });
        Ok(())
    }

    fn trace(&self, [answers, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let left = stores.iter().filter(|(store, _)| *store == self.store);
        let mut values: Vec<Value> =
            left.flat_map(|(_, shape)| shape.trace.values.iter().skip(2).cloned()).collect();
        if let Some(Value::Struct(right)) = answers.values.last() {
            values.extend(right.iter().cloned());
        }
        Trace { values, ..answers }
    }

    fn describe(&self) -> String {
        format!("{}JOIN BY FOREIGN KEY", if self.keeps_unmatched { "LEFT " } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_request_round_trip() {
        for request in SubscriptionRequest::ALL {
            assert_eq!(SubscriptionRequest::from_value(&request.to_value()), Some(request));
        }
        assert_eq!(SubscriptionRequest::from_value(&Value::Integer(4)), None);
    }

    #[test]
    fn change_numbers_are_unique() {
        let mut state = crate::testing::state(1);
        let numbers: Vec<Value> = (0..3).map(|_| next_change(&mut state, 0)).collect();
        assert_eq!(numbers, [1, 2, 3].map(Value::Bigint));
    }

    #[test]
    fn row_states_of_earlier_releases() {
        let read = |value: Value| {
            RowState::of(&[value])
                .map(|state| (state.change, state.is_in_result, state.is_awaited, state.earlier))
        };
        assert_eq!(read(Value::Bigint(7)), Some((Value::Bigint(7), true, false, Vec::new())));
        let of_inner_join = Value::Struct(vec![Value::Bigint(7), Value::Boolean(false)]);
        assert_eq!(read(of_inner_join), Some((Value::Bigint(7), false, false, Vec::new())));
    }
}
