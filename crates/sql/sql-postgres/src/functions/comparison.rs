//! Equality and order. Arrow compares intervals, JSON and arrays otherwise than PostgreSQL, so plans use a [`key`] in their place.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{ColumnarValue, Operator, binary_expr};
use datafusion::scalar::ScalarValue;
use ottla_decimal::Number;
use parking_lot::Mutex;
use pgwire::api::Type;

use super::call::{cells, of_arrays, strict, with_nulls};
use super::types::{NUMERIC, common, item_of, list_of};
use super::{Context, Mark, Typed, intervals, json, missing};
use crate::cells::{Cell, Cells, JSONB};
use crate::error::{QueryError, Result, code};
use crate::times::Zone;

/// The items of an array, and their indexes in the order of their values.
struct SortedItems {
    values: ArrayRef,
    items: Cells,
    sorted: Vec<usize>,
}

/// Whether Arrow's equality and order of this type are PostgreSQL's.
pub(crate) fn is_own_key(data_type: &DataType) -> bool {
    !(data_type.is_nested() || matches!(data_type, DataType::LargeUtf8 | DataType::Interval(_)))
}

/// A value that Arrow compares as PostgreSQL compares this one.
pub(crate) fn key(value: Typed) -> Typed {
    match &value.data_type {
        own if is_own_key(own) => value,
        DataType::Interval(_) => {
            strict("key", vec![value], DataType::Int64, |a| Ok(Cell::Integer(intervals::length(&a[0]))))
        }
        _ => strict("key", vec![value], DataType::Binary, |a| Ok(Cell::Bytes(key_bytes(&a[0]).into()))),
    }
}

/// The key for `ORDER BY`, whose sort tells 0 from -0.
pub(crate) fn sort_key(value: Typed) -> Typed {
    if !value.data_type.is_floating() {
        return key(value);
    }
    strict("key", vec![value], DataType::Float64, |a| Ok(Cell::Double(canonical(a[0].float()))))
}

/// The order of two values of one type. Null comes last.
pub(crate) fn order(a: &Cell<'_>, b: &Cell<'_>) -> Ordering {
    match (a, b) {
        (Cell::Null, _) | (_, Cell::Null) => a.is_null().cmp(&b.is_null()),
        (Cell::Text(_) | Cell::Bytes(_), _) => a.bytes().cmp(b.bytes()),
        (Cell::Real(_) | Cell::Double(_), _) => canonical(a.float()).total_cmp(&canonical(b.float())),
        (Cell::Decimal(a, scale), Cell::Decimal(b, same)) if scale == same => a.cmp(b),
        (Cell::Integer(_) | Cell::Date(_) | Cell::Time(_) | Cell::Timestamp(_) | Cell::Instant(_), _) => {
            a.int().cmp(&b.int())
        }
        _ => key_bytes(a).cmp(&key_bytes(b)),
    }
}

fn canonical(number: f64) -> f64 {
    if number.is_nan() { f64::NAN } else { number + 0.0 }
}

fn key_bytes(cell: &Cell<'_>) -> Vec<u8> {
    let mut key = Vec::new();
    write_key(&mut key, cell);
    key
}

/// No key begins with another one.
fn write_key(out: &mut Vec<u8>, cell: &Cell<'_>) {
    out.push(if cell.is_null() { 2 } else { 1 });
    match cell {
        Cell::Null => {}
        Cell::Bool(value) => out.push((*value).into()),
        Cell::Real(_) | Cell::Double(_) => {
            let bits = canonical(cell.float()).to_bits();
            out.extend((if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }).to_be_bytes());
        }
        Cell::Decimal(..) => write_number(out, &cell.text(&Zone::default()).unwrap_or_default()),
        Cell::Text(_) | Cell::Bytes(_) => write_bytes(out, cell.bytes()),
        Cell::Json(text) => json::write_key(out, text),
        Cell::Interval(..) => write_integer(out, intervals::length(cell)),
        Cell::List(items) => {
            items.iter().for_each(|item| write_key(out, item));
            out.push(0);
        }
        Cell::Record(fields) => fields.iter().for_each(|(_, value)| write_key(out, value)),
        _ => write_integer(out, cell.int()),
    }
}

pub(super) fn write_integer(out: &mut Vec<u8>, number: i64) {
    out.extend((number ^ i64::MIN).to_be_bytes());
}

pub(super) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    for byte in bytes {
        out.push(*byte);
        out.extend((*byte == 0).then_some(1));
    }
    out.extend([0, 0]);
}

pub(super) fn write_number(out: &mut Vec<u8>, text: &str) {
    let number = Number::new(text);
    let sign = number.cmp(&Number::new("0"));
    out.push((sign as i8 + 1) as u8);
    let start = out.len();
    write_integer(out, number.order());
    out.extend(number.digits().map(|digit| digit + 1).chain([0]));
    if sign.is_lt() {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}

impl Context {
    pub(crate) fn compare(&self, left: Typed, operator: Operator, right: Typed) -> Result<Typed> {
        let mut keys = self.comparable(vec![left, right], operator)?.into_iter().map(|value| key(value).expr);
        let (left, right) = (keys.next().unwrap_or_default(), keys.next().unwrap_or_default());
        Ok(Typed::condition(binary_expr(left, operator, right)))
    }

    /// Converts values that are compared with each other to one type.
    pub(crate) fn comparable(&self, mut values: Vec<Typed>, operator: Operator) -> Result<Vec<Typed>> {
        // The catalogs have the names of functions in place of their oids. Tools compare these with 0, which stands for none.
        if let [function, none] = &mut values[..]
            && matches!(&function.mark, Mark::Catalog(of) if *of == Type::REGPROC)
            && none.literal_integer() == Some(0)
        {
            *none = Typed::constant("-");
        }
        // A literal beside `char(n)` or `uuid` gets the spelling of these.
        let respelling = values.iter().find_map(|value| match &value.mark {
            Mark::Padded(_) => Some("rtrim"),
            Mark::Catalog(of) if *of == Type::UUID => Some("lower"),
            _ => None,
        });
        for value in values.iter_mut().filter(|value| value.is_untyped()) {
            if let Some(function) = respelling {
                *value = self.apply(function, vec![value.clone()])?;
            }
        }
        self.unify_by(values, |a, b| compared_type(a, b, operator))
    }

    /// `value operator ANY (array)`
    pub(crate) fn any(&self, value: Typed, operator: Operator, array: Typed) -> Result<Typed> {
        let item = match item_of(&array.data_type) {
            Some(item) if value.is_untyped() => item.clone(),
            Some(item) => compared_type(&value.data_type, item, operator)?,
            None if array.data_type != DataType::Utf8 => {
                return Err(QueryError::new(
                    code::TYPES,
                    "ANY and ALL require an array or a subquery on their right side",
                ));
            }
            None if value.data_type.is_decimal() => compared_type(&value.data_type, &NUMERIC, operator)?,
            None => value.data_type.clone(),
        };
        let (value, array) = (self.cast(value, &item)?, self.cast(array, &list_of(item.clone()))?);
        // A scan reads less for a list of partitions, offsets or keys. The plans of stored views must not change.
        if let (Operator::Eq, Some(ScalarValue::List(list))) = (operator, array.literal())
            && (item.is_integer() || item == DataType::Utf8 && !self.is_view)
            && list.is_valid(0)
            // The optimiser forgets nulls in a list.
            && (list.values().null_count() == 0 || self.has_first_view_rules)
            && (if self.is_view { 1..1000 } else { 0..1001 }).contains(&list.values().len())
        {
            if list.values().is_empty() {
                return Ok(Typed::condition(Typed::constant(false).expr));
            }
            let item = |index| Ok(Typed::constant(ScalarValue::try_from_array(list.values(), index)?).expr);
            let items = (0..list.values().len()).map(item).collect::<Result<_>>()?;
            return Ok(Typed::condition(value.expr.in_list(items, false)));
        }
        let last: Mutex<Option<Arc<SortedItems>>> = Mutex::default();
        let kernel = move |arguments: &[ColumnarValue], rows: usize| -> Result<ArrayRef> {
            let values = Cells::new(&arguments[0].to_array(rows)?)?;
            let ColumnarValue::Scalar(ScalarValue::List(list)) = &arguments[1] else {
                let lists = cells(&arguments[1])?;
                let found = values.iter().zip(lists.iter()).map(|(value, list)| {
                    any_of(&value, operator, list.items().iter().cloned()).filter(|_| !list.is_null())
                });
                return Ok(Arc::new(found.collect::<BooleanArray>()));
            };
            // The list of a subquery may be long, and is the same for each batch.
            let known = last.lock().clone().filter(|known| Arc::ptr_eq(&known.values, list.values()));
            let sorted = known.map_or_else(|| SortedItems::of(Arc::clone(list) as ArrayRef), Ok)?;
            *last.lock() = Some(Arc::clone(&sorted));
            let found = values.iter().map(|value| sorted.any(&value, operator).filter(|_| list.is_valid(0)));
            Ok(Arc::new(found.collect::<BooleanArray>()))
        };
        Ok(of_arrays(format!("{operator} any"), vec![value, array], DataType::Boolean, Box::new(kernel)))
    }

    /// `greatest` or `least`, which pass over nulls.
    pub(crate) fn extreme(&self, name: &str, values: Vec<Typed>) -> Result<Typed> {
        let values = self.unify(values, &name.to_uppercase())?;
        let data_type = values.first().ok_or_else(|| missing(name, &values))?.data_type.clone();
        let wanted = if name == "greatest" { Ordering::Greater } else { Ordering::Less };
        Ok(with_nulls(name, values, data_type, move |a| {
            let values = a.iter().filter(|value| !value.is_null());
            let best = values.reduce(|best, next| if order(next, best) == wanted { next } else { best });
            Ok(best.cloned().unwrap_or(Cell::Null))
        }))
    }
}

/// PostgreSQL refuses to compare a text or JSON with a value of another type. Here it is read as such a value.
fn compared_type(a: &DataType, b: &DataType, operator: Operator) -> Result<DataType> {
    let read_as = |text: &DataType, other: &DataType| {
        let is_read =
            *text == DataType::Utf8 || *text == JSONB && (other.is_numeric() || *other == DataType::Boolean);
        is_read.then(|| common(other, &NUMERIC).unwrap_or_else(|| other.clone()))
    };
    let data_type = common(a, b).or_else(|| read_as(a, b)).or_else(|| read_as(b, a));
    let data_type = data_type.ok_or_else(|| {
        missing(&operator.to_string(), &[a, b].map(|of| Typed::new(Default::default(), of.clone())))
    })?;
    Ok(if data_type == DataType::Float32 && a != b { DataType::Float64 } else { data_type })
}

fn holds(operator: Operator, order: Ordering) -> bool {
    match operator {
        Operator::Eq => order.is_eq(),
        Operator::NotEq => order.is_ne(),
        Operator::Lt => order.is_lt(),
        Operator::LtEq => order.is_le(),
        Operator::Gt => order.is_gt(),
        _ => order.is_ge(),
    }
}

pub(crate) fn any_of<'a>(
    value: &Cell<'_>,
    operator: Operator,
    items: impl Iterator<Item = Cell<'a>>,
) -> Option<bool> {
    let mut found = Some(false);
    for item in items {
        if value.is_null() || item.is_null() {
            found = None;
        } else if holds(operator, order(value, &item)) {
            return Some(true);
        }
    }
    found
}

impl SortedItems {
    fn of(lists: ArrayRef) -> Result<Arc<Self>> {
        let lists = lists.as_list::<i32>();
        let items = Cells::new(&lists.value(0))?;
        let mut sorted: Vec<usize> = (0..lists.value(0).len()).collect();
        sorted.sort_unstable_by(|a, b| order(&items.get(*a), &items.get(*b)));
        Ok(Arc::new(Self { values: Arc::clone(lists.values()), items, sorted }))
    }

    /// The first item, the last one, the last one that is not null, and an equal one decide.
    fn any(&self, value: &Cell<'_>, operator: Operator) -> Option<bool> {
        let place = |value: &Cell<'_>| {
            self.sorted.partition_point(|item| order(&self.items.get(*item), value).is_lt())
        };
        let last = self.sorted.len().wrapping_sub(1);
        let other = if operator == Operator::Eq { place(value) } else { place(&Cell::Null).wrapping_sub(1) };
        let deciding = [0, other, last].into_iter().filter_map(|index| self.sorted.get(index));
        any_of(value, operator, deciding.map(|item| self.items.get(*item)))
    }
}
