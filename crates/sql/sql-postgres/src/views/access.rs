//! Chooses how a query gets the rows of a view from its stores: by keys, by a prefix of the key, or by an index.
//!
//! Each way may return more rows than the query needs, since that applies its conditions again.

use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use ottla_sql_state::state::{Order, prefix_range};
use ottla_sql_state::views::Scan;

use super::codec::{Columns, NULL};
use super::delta::{Formula, batch};
use super::index::sort_key;
use super::json::{Fields, read_objects};
use super::operators::result::KeyWriter;
use super::operators::task_of;
use super::table::schema;
use crate::error::Result;
use crate::functions::comparison::is_own_key;
use crate::times::DAY;

/// The combinations of values that a request may have.
const KEYS_MAX: usize = Scan::RANGES_MAX / 2;

type Column = (String, DataType);

/// A query needs only the first rows that meet its condition.
#[derive(Debug, Clone)]
pub(super) struct Demand {
    pub(super) count: usize,
    /// The keys of its `ORDER BY`; `None` for one that is not a column.
    pub(super) order: Vec<Option<(String, SortOptions)>>,
    pub(super) condition: Option<Formula>,
    /// Set if the first key is the distance of a column from a vector.
    pub(super) search: Option<(String, ottla_sql_state::views::VectorSearch)>,
}

/// A scan that has all rows for a query.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) scan: Scan,
    /// How many keys of the demand's order the scan has; `None` if it cannot stop early.
    pub(super) sorted_keys: Option<usize>,
    /// Twice the columns with given values, and one more for a range.
    narrowness: usize,
}

/// The operator and the constant with which a condition compares a column.
fn comparison(filter: &Expr, column: &Column) -> Option<(Operator, ScalarValue)> {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq};

    match filter {
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Eq | Gt | GtEq | Lt | LtEq), right }) => {
            let compared = |tested, operator, value| {
                let exact = constant(tested, value, column).map(|value| (operator, value));
                exact.or_else(|| {
                    loose_bound(
                        operator,
                        is_cast_of(tested, column).then_some(value)?.as_literal()?,
                        &column.1,
                    )
                })
            };
            compared(left, *op, right).or_else(|| compared(right, op.swap()?, left))
        }
        Expr::Not(negated) => is_column(negated, column).then(|| (Eq, false.into())),
        _ => is_column(filter, column).then(|| (Eq, true.into())),
    }
}

fn is_column(expr: &Expr, (name, _): &Column) -> bool {
    expr.try_as_col().is_some_and(|own| own.name == *name)
}

fn is_cast_of(expr: &Expr, column: &Column) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == "cast" && call.args.iter().any(|value| is_column(value, column)))
}

/// A bound in a column's own type that includes all values within a bound in another type.
fn loose_bound(
    operator: Operator,
    value: &ScalarValue,
    column: &DataType,
) -> Option<(Operator, ScalarValue)> {
    let (operator, outwards) = match operator {
        Operator::Gt | Operator::GtEq => (Operator::GtEq, -1_i32),
        Operator::Lt | Operator::LtEq => (Operator::LtEq, 1),
        _ => return None,
    };

    let bound = match (value, column) {
        // No time zone is a day away from UTC.
        (ScalarValue::TimestampMicrosecond(Some(time), _), DataType::Date32) => {
            ScalarValue::Date32(Some(time.div_euclid(DAY) as i32 + outwards))
        }
        (
            ScalarValue::TimestampMicrosecond(Some(time), _),
            DataType::Timestamp(TimeUnit::Microsecond, zone),
        ) => ScalarValue::TimestampMicrosecond(
            Some(time.checked_add(DAY * i64::from(outwards))?),
            zone.clone(),
        ),
        // No value of the column lies between a number and its rounded form.
        (ScalarValue::Float64(Some(number)), DataType::Float32) if !number.is_nan() => {
            (*number as f32).into()
        }
        (ScalarValue::Decimal128(Some(digits), _, wider), &DataType::Decimal128(precision, scale)) => {
            ScalarValue::Decimal128(
                Some(digits / 10_i128.checked_pow(u32::try_from(wider - scale).ok()?)?),
                precision,
                scale,
            )
        }
        (ScalarValue::Decimal128(Some(digits), _, scale), _) if column.is_signed_integer() => {
            i64::try_from(digits / 10_i128.checked_pow(u32::try_from(*scale).ok()?)?).ok()?.into()
        }
        _ => return None,
    };
    Some((operator, bound))
}

/// The constant with which `tested` is compared, as a value of the column, if `tested` is that column.
fn constant(tested: &Expr, constant: &Expr, column: &Column) -> Option<ScalarValue> {
    let value = constant.as_literal()?;
    // Decimals are compared in a wider type.
    if is_cast_of(tested, column)
        && let (ScalarValue::Decimal128(Some(digits), _, wider), &DataType::Decimal128(precision, scale)) =
            (value, &column.1)
    {
        let unit = 10_i128.checked_pow(u32::try_from(wider - scale).ok()?)?;
        return (digits % unit == 0).then(|| ScalarValue::Decimal128(Some(digits / unit), precision, scale));
    }

    match value {
        _ if !is_column(tested, column) || value.data_type() != column.1 => None,
        // NaN has several forms, which an index does not tell apart.
        ScalarValue::Float32(Some(number)) if number.is_nan() => None,
        ScalarValue::Float64(Some(number)) if number.is_nan() => None,
        value => Some(value.clone()),
    }
}

/// The values that a condition leaves for a column.
fn wanted_values(filter: &Expr, column: &Column) -> Option<Vec<ScalarValue>> {
    match filter {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let mut values = wanted_values(left, column)?;
            values.extend(wanted_values(right, column)?);
            Some(values)
        }
        Expr::InList(list) if !list.negated => {
            list.list.iter().map(|item| constant(&list.expr, item, column)).collect()
        }
        Expr::IsNull(tested) if is_column(tested, column) && is_own_key(&column.1) => {
            Some(vec![ScalarValue::try_from(&column.1).ok()?])
        }
        _ => comparison(filter, column)
            .filter(|(operator, _)| *operator == Operator::Eq)
            .map(|(_, value)| vec![value]),
    }
}

/// Whether a condition can narrow a scan by this column.
pub(super) fn narrows(filter: &Expr, column: &Column) -> bool {
    value_range(filter, column).is_some() || wanted_values(filter, column).is_some()
}

/// The values that some conditions leave for the first columns of a key or an index.
struct Prefixes {
    values: Vec<Vec<ArrayRef>>,
    length: usize,
    /// The first columns that have only one value.
    fixed: usize,
}

impl Prefixes {
    fn new<'c>(columns: impl Iterator<Item = &'c Column>, filters: &[Expr]) -> Self {
        let mut prefixes = Self { values: vec![Vec::new()], length: 0, fixed: 0 };
        for column in columns {
            let wanted =
                filters.iter().filter_map(|filter| wanted_values(filter, column)).min_by_key(Vec::len);
            let wanted = wanted.filter(|wanted| wanted.len() * prefixes.values.len() <= KEYS_MAX);
            let arrays = wanted.and_then(|wanted| {
                wanted.iter().map(|value| value.to_array().ok()).collect::<Option<Vec<_>>>()
            });
            let Some(arrays) = arrays else { break };

            let longer = prefixes
                .values
                .iter()
                .flat_map(|prefix| arrays.chunks(1).map(move |value| [prefix, value].concat()));
            prefixes.values = longer.collect();
            prefixes.length += 1;
            prefixes.fixed += usize::from(prefixes.values.len() == 1);
        }
        prefixes
    }

    /// Doubles have two zeros, and so two keys for one value.
    fn of_key(key: &[Column], filters: &[Expr]) -> Self {
        Self::new(key.iter().take_while(|(_, data_type)| !data_type.is_floating()), filters)
    }
}

/// The task and the record key for the values of the first columns.
pub(super) fn record_key(key: &[Column], values: &[ArrayRef], tasks: i32) -> Option<(i32, String)> {
    let names: Vec<&String> = key.iter().map(|(name, _)| name).collect();
    let mut text = String::new();
    let mut route = Vec::new();
    KeyWriter::new(&names, values).ok()?.write(&mut text, &mut route, 0);
    Some((task_of(&route, tasks), text))
}

/// The whole keys that some conditions leave, each with its task.
pub(super) fn wanted_keys(key: &[Column], filters: &[Expr], tasks: i32) -> Option<Vec<(i32, String)>> {
    let prefixes = Some(Prefixes::of_key(key, filters)).filter(|prefixes| prefixes.length == key.len())?;
    let mut keys =
        prefixes.values.iter().map(|values| record_key(key, values, tasks)).collect::<Option<Vec<_>>>()?;
    keys.sort_unstable();
    keys.dedup();
    Some(keys)
}

/// The scans that are better than reading the topic, the best first.
pub(super) fn choose(
    key: &[Column],
    indexes: &[Fields],
    filters: &[Expr],
    demand: Option<&Demand>,
) -> Vec<Access> {
    let sortable = indexes.iter().map(Vec::as_slice).chain([key]);
    let sortable = sortable
        .filter(|columns| !columns.is_empty() && columns.iter().all(|(_, data_type)| is_own_key(data_type)));
    let by_index = sortable.filter_map(|columns| Access::by_index(columns, filters, demand));

    let mut all: Vec<Access> = Access::by_key(key, filters, demand).into_iter().chain(by_index).collect();
    all.retain(|access| access.narrowness > 0 || access.sorted_keys.is_some());
    all.sort_by_key(|access| std::cmp::Reverse((access.narrowness, access.sorted_keys)));
    // The first use of the key's index builds it, which does not pay if the store's own order is as good.
    let plain = all
        .iter()
        .find(|access| access.scan.index.is_none())
        .map(|access| (access.narrowness, access.sorted_keys));
    all.retain(|access| {
        access.scan.index.is_none()
            || plain.is_none_or(|plain| access.narrowness > plain.0 || access.sorted_keys > plain.1)
    });
    all
}

fn new_scan(index: Option<&[Column]>, mut ranges: Vec<Range<Vec<u8>>>, order: Order) -> Scan {
    ranges.sort_unstable_by(|one, other| one.start.cmp(&other.start));
    ranges.dedup();
    let index = index.map(|columns| columns.iter().map(|(name, _)| name.clone()).collect());
    Scan { index, ranges, order, count: 0, search: None }
}

impl Access {
    /// The store has the rows in the order of their record keys as JSON. That groups equal values, but does not sort them.
    fn by_key(key: &[Column], filters: &[Expr], demand: Option<&Demand>) -> Option<Self> {
        let prefixes = Prefixes::of_key(key, filters);
        let mut ranges = Vec::new();
        for values in &prefixes.values {
            if values.is_empty() {
                ranges.push(Vec::new()..vec![u8::MAX]);
                continue;
            }
            // A key omits a null of the type jsonb, so it may end after these columns.
            let (_, object) = record_key(key, values, 1)?;
            ranges.extend(
                [format!("{},", object.strip_suffix('}')?), object]
                    .map(|prefix| prefix_range(prefix.into_bytes())),
            );
        }

        let sorted_keys = demand.filter(|demand| demand.order.is_empty()).map(|_| 0);
        Some(Self {
            scan: new_scan(None, ranges, Order::LowestFirst),
            sorted_keys,
            narrowness: 2 * prefixes.length,
        })
    }

    fn by_index(columns: &[Column], filters: &[Expr], demand: Option<&Demand>) -> Option<Self> {
        let prefixes = Prefixes::new(columns.iter(), filters);
        let next = columns.get(prefixes.length);
        let range_of = |filter| value_range(filter, next?);
        let bounds = filters.iter().filter_map(range_of).reduce(intersection);
        let is_narrowed =
            filters.iter().any(|filter| !matches!(filter, Expr::IsNotNull(_)) && range_of(filter).is_some());

        let mut ranges = Vec::new();
        for prefix in &prefixes.values {
            let prefix = sort_key(prefix).ok()?;
            ranges.push(match &bounds {
                Some(Range { start, end }) => [&prefix[..], start].concat()..[&prefix[..], end].concat(),
                None => prefix_range(prefix),
            });
        }

        let without_nulls = next.filter(|_| bounds.is_some());
        let sorted =
            demand.and_then(|demand| demand.sorted_keys(columns.split_at(prefixes.fixed), without_nulls));
        Some(Self {
            scan: new_scan(Some(columns), ranges, sorted.map_or(Order::LowestFirst, |(_, order)| order)),
            sorted_keys: sorted.map(|(count, _)| count),
            narrowness: 2 * prefixes.length + usize::from(is_narrowed),
        })
    }
}

/// A range of encoded values that has all for which a condition can hold, if that excludes null.
fn value_range(filter: &Expr, column: &Column) -> Option<Range<Vec<u8>>> {
    match filter {
        Expr::IsNotNull(tested) => is_column(tested, column).then(|| Vec::new()..vec![NULL]),
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            [left, right].into_iter().filter_map(|term| value_range(term, column)).reduce(intersection)
        }
        // A comparison of rows, as for the next page, has this form.
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let left = value_range(left, column)?;
            let right = value_range(right, column)?;
            Some(left.start.min(right.start)..left.end.max(right.end))
        }
        _ => {
            let (operator, value) = comparison(filter, column).filter(|(_, value)| !value.is_null())?;
            let equal = prefix_range(sort_key(&[value.to_array().ok()?]).ok()?.split_off(1));
            Some(match operator {
                Operator::Gt => equal.end..vec![NULL],
                Operator::GtEq => equal.start..vec![NULL],
                Operator::Lt => Vec::new()..equal.start,
                Operator::LtEq => Vec::new()..equal.end,
                _ => equal,
            })
        }
    }
}

fn intersection(one: Range<Vec<u8>>, other: Range<Vec<u8>>) -> Range<Vec<u8>> {
    one.start.max(other.start)..one.end.min(other.end)
}

impl Demand {
    /// How many keys of the order an index has, and in which direction. Its `fixed` columns have one value.
    fn sorted_keys(
        &self,
        (fixed, others): (&[Column], &[Column]),
        without_nulls: Option<&Column>,
    ) -> Option<(usize, Order)> {
        let mut others = others.iter();
        let mut is_descending = None;
        let is_sorted = |(name, options): &&(String, SortOptions)| {
            fixed.iter().any(|column| column.0 == *name)
                || others.next().is_some_and(|column| {
                    column.0 == *name
                        && (options.nulls_first == options.descending || without_nulls == Some(column))
                        && *is_descending.get_or_insert(options.descending) == options.descending
                })
        };
        let count = self.order.iter().map_while(Option::as_ref).take_while(is_sorted).count();

        let order = if is_descending == Some(true) { Order::HighestFirst } else { Order::LowestFirst };
        (count == self.order.len() || is_descending.is_some()).then_some((count, order))
    }

    /// Whether the first rows of a scan have all that the query needs.
    pub(super) fn is_met(&self, rows: &[String], fields: &Fields, sorted_keys: usize) -> Result<bool> {
        let (columns, _) = read_objects(rows.iter().map(|row| Some(row.as_str())), fields)?;
        let mut rows = batch(&schema(fields), columns, rows.len())?;

        if sorted_keys < self.order.len() {
            // The other keys order the rows that tie with the last one, and the scan may lack some of those.
            let keys = self.order[..sorted_keys].iter().flatten();
            let keys = Columns::new(
                &keys.filter_map(|(name, _)| rows.column_by_name(name).cloned()).collect::<Vec<_>>(),
            )?;
            let key_of = |row| {
                let mut key = Vec::new();
                keys.write_key(&mut key, row);
                key
            };
            let ties_from = (1..rows.num_rows()).rfind(|row| key_of(*row) != key_of(row - 1));
            rows = rows.slice(0, ties_from.unwrap_or(0));
        }

        let matches = match &self.condition {
            Some(condition) => condition.values(&rows)?.as_boolean().true_count(),
            None => rows.num_rows(),
        };
        Ok(matches >= self.count)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::{ident, lit};
    use expect_test::expect;

    use super::*;

    fn columns(names: &str) -> Fields {
        names.chars().map(|name| (name.to_string(), DataType::Int64)).collect()
    }

    /// A capital letter sorts in descending order.
    fn demand(order: &str) -> Demand {
        let key = |name: char| {
            Some((
                name.to_lowercase().to_string(),
                SortOptions::new(name.is_uppercase(), name.is_uppercase()),
            ))
        };
        Demand { count: 2, order: order.chars().map(key).collect(), condition: None, search: None }
    }

    #[test]
    fn best_scan_follows_conditions_and_order() {
        let seven = || ident("a").eq(lit(7_i64));
        let cases = [
            (vec![], None),
            (vec![], Some("")),
            (vec![], Some("b")),
            (vec![], Some("Ca")),
            (vec![seven()], None),
            (vec![seven()], Some("aB")),
            (vec![seven(), lit(3_i64).lt(ident("b"))], None),
            (vec![ident("c").is_null()], None),
        ];
        let best = cases.map(|(filters, order)| {
            let all = choose(&columns("ab"), &[columns("c")], &filters, order.map(demand).as_ref());
            let Some(Access { scan, sorted_keys, .. }) = all.first() else { return "topic".to_owned() };
            let Range { start, end } = &scan.ranges[0];
            let index = scan.index.as_ref().map_or_else(|| "store".to_owned(), |columns| columns.concat());
            format!("{index} {}..{} {:?} {sorted_keys:?}", hex::encode(start), hex::encode(end), scan.order)
        });
        expect![[r"
            topic
            store ..ff LowestFirst Some(0)
            topic
            c 00..01 HighestFirst Some(1)
            store 7b2261223a372c..7b2261223a372d LowestFirst None
            ab 008107..008108 HighestFirst Some(2)
            ab 0081078104..008107ff LowestFirst None
            c 00ff..01 LowestFirst None"]]
        .assert_eq(&best.join("\n"));
    }

    #[test]
    fn rows_that_tie_with_the_last_do_not_count() {
        let is_met = |values: [i64; 3], order| {
            demand(order)
                .is_met(&values.map(|value| format!("{{\"a\":{value}}}")), &columns("ab"), 1)
                .unwrap()
        };
        assert_eq!(
            [is_met([1, 2, 2], "ab"), is_met([1, 1, 2], "ab"), is_met([1, 2, 2], "a")],
            [false, true, true]
        );
    }
}
