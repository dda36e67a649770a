//! Literals, operators, casts and the other forms of expressions.

use datafusion::arrow::array::Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::utils::{conjunction, disjunction};
use datafusion::logical_expr::{Case, Expr, Like, Operator, binary_expr, lit};
use datafusion::scalar::ScalarValue;
use datafusion::sql::sqlparser::ast::{
    self, AccessExpr, BinaryOperator, CastKind, CeilFloorKind, DateTimeField, Expr as Written, Ident,
    Subscript, UnaryOperator, Value, ValueWithSpan,
};
use pgwire::api::Type;

use super::names::{bare, last_name, parts, trim_function, type_parts};
use super::{Binder, Need};
use crate::cells::{Cell, JSONB};
use crate::error::{QueryError, Result, code};
use crate::functions::call::{constant, strict, with_nulls};
use crate::functions::comparison::key;
use crate::functions::types::{INTERVAL, item_of, list_of};
use crate::functions::{Mark, Typed, arrays, decimal, system};
use crate::subplan::{Shape, has_random};

/// Operators within each other. DataFusion's time for a plan grows faster than that.
const DEPTH_MAX: usize = 1000;

/// The items of an array that each get a copy of an expression.
const EXPANDED_MAX: usize = 200;

/// The collations that sort by bytes, as all texts do here.
const COLLATIONS: [&str; 5] = ["c", "posix", "default", "ucs_basic", "c.utf8"];

impl Binder<'_> {
    pub(super) fn expr(&mut self, written: &Written) -> Result<Typed> {
        self.check_depth(1)?;
        self.depth += 1;
        let value = self.expr_within_depth(written)?;
        self.depth -= 1;
        Ok(value)
    }

    pub(super) fn exprs<'e>(&mut self, written: impl IntoIterator<Item = &'e Written>) -> Result<Vec<Typed>> {
        written.into_iter().map(|value| self.expr(value)).collect()
    }

    pub(super) fn check_depth(&self, more: usize) -> Result<()> {
        let message = || {
            format!(
                "the expression exceeds the maximum of {DEPTH_MAX} chained operators; use IN for long lists"
            )
        };
        (self.depth + more <= DEPTH_MAX).then_some(()).ok_or_else(|| QueryError::new(code::LIMIT, message()))
    }

    fn expr_within_depth(&mut self, written: &Written) -> Result<Typed> {
        let context = self.context;
        match written {
            Written::Nested(inner) => self.expr(inner),
            Written::Identifier(name) => self.column(std::slice::from_ref(name)),
            Written::CompoundIdentifier(names) => self.column(names),
            Written::QualifiedWildcard(name, _) => self.row_of(&parts(name)),
            Written::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            Written::Value(value) => self.literal(&value.value),
            Written::TypedString(typed) => {
                let value = self.literal(&typed.value.value)?;
                self.cast(value, &typed.data_type, false)
            }
            Written::Interval(interval) => self.interval(interval),
            Written::Cast { kind, expr, data_type, array: false, format: None } => {
                let value = self.expr(expr)?;
                self.cast(value, data_type, matches!(kind, CastKind::TryCast | CastKind::SafeCast))
            }
            Written::Collate { expr, collation }
                if COLLATIONS.contains(&&*last_name(collation).to_lowercase()) =>
            {
                self.expr(expr)
            }
            Written::UnaryOp { op, expr } => self.unary(*op, expr),
            Written::BinaryOp { left, op, right } => self.binary(left, op, right),
            Written::IsNull(value) => self.is_null(value, true),
            Written::IsNotNull(value) => self.is_null(value, false),
            Written::IsTrue(value) => self.test(value, Expr::is_true),
            Written::IsNotTrue(value) => self.test(value, Expr::is_not_true),
            Written::IsFalse(value) => self.test(value, Expr::is_false),
            Written::IsNotFalse(value) => self.test(value, Expr::is_not_false),
            Written::IsUnknown(value) => self.test(value, Expr::is_null),
            Written::IsNotUnknown(value) => self.test(value, Expr::is_not_null),
            Written::IsDistinctFrom(left, right) => self.comparison(left, Operator::IsDistinctFrom, right),
            Written::IsNotDistinctFrom(left, right) => {
                self.comparison(left, Operator::IsNotDistinctFrom, right)
            }
            Written::Between { expr, negated, low, high } => {
                let (value, low, high) = (self.row(expr)?, self.row(low)?, self.row(high)?);
                let above = self.compare_rows(value.clone(), Operator::GtEq, low)?.expr;
                Ok(negation(
                    *negated,
                    Typed::condition(above.and(self.compare_rows(value, Operator::LtEq, high)?.expr)),
                ))
            }
            Written::InList { expr, list, negated } => Ok(negation(*negated, self.in_list(expr, list)?)),
            Written::InSubquery { expr, subquery, negated } => {
                Ok(negation(*negated, self.any_row(expr, Operator::Eq, subquery, false)?))
            }
            Written::AnyOp { left, compare_op, right, .. } => self.quantified(left, compare_op, right, false),
            Written::AllOp { left, compare_op, right } => self.quantified(left, compare_op, right, true),
            Written::Like { negated, any, expr, pattern, escape_char }
            | Written::ILike { negated, any, expr, pattern, escape_char } => {
                let operator = match (matches!(written, Written::ILike { .. }), negated) {
                    (false, false) => BinaryOperator::PGLikeMatch,
                    (false, true) => BinaryOperator::PGNotLikeMatch,
                    (true, false) => BinaryOperator::PGILikeMatch,
                    (true, true) => BinaryOperator::PGNotILikeMatch,
                };
                match bare(pattern) {
                    _ if *any => self.quantified(expr, &operator, pattern, false),
                    // The parser takes ALL for the name of a function.
                    Written::Function(all)
                        if last_name(&all.name) == "all"
                            && let [array] = super::calls::plain_arguments(all)?[..] =>
                    {
                        self.quantified(expr, &operator, array, true)
                    }
                    _ => {
                        let (value, pattern) =
                            (self.expr(expr)?, self.pattern("like_escape", pattern, escape_char.as_ref())?);
                        self.operator(value, &operator, pattern)
                    }
                }
            }
            Written::SimilarTo { negated, expr, pattern, escape_char } => {
                let operands =
                    vec![self.expr(expr)?, self.pattern("similar_to_escape", pattern, escape_char.as_ref())?];
                context.apply(if *negated { "!~" } else { "~" }, operands)
            }
            Written::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Written::Exists { subquery, negated } => Ok(negation(*negated, self.exists(subquery)?)),
            Written::Subquery(query) => self.subquery(query, Shape::Value),
            Written::Array(array) => Ok(arrays::array(context.unify(self.exprs(&array.elem)?, "ARRAY")?)),
            Written::Tuple(values) => Ok(anonymous_record(self.exprs(values)?)),
            Written::Function(function) => self.function(function),
            Written::AtTimeZone { timestamp, time_zone } => {
                context.apply("timezone", self.exprs([&**time_zone, timestamp])?)
            }
            Written::Extract { field, expr, .. } => context.apply(
                "extract",
                vec![Typed::untyped(Some(field.to_string().trim_matches('\'').to_owned())), self.expr(expr)?],
            ),
            Written::Ceil { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                context.apply("ceil", vec![self.expr(expr)?])
            }
            Written::Floor { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                context.apply("floor", vec![self.expr(expr)?])
            }
            Written::Position { expr, r#in } => context.apply("strpos", self.exprs([&**r#in, expr])?),
            Written::Substring { expr, substring_from, substring_for, shorthand, .. } => {
                let start = substring_from
                    .as_deref()
                    .map_or_else(|| Ok(Typed::constant(1)), |start| self.expr(start))?;
                let arguments =
                    [vec![self.expr(expr)?, start], self.exprs(substring_for.as_deref())?].concat();
                context.apply(if *shorthand { "substr" } else { "substring" }, arguments)
            }
            Written::Trim { trim_where, trim_what, expr, trim_characters } => {
                let arguments =
                    [&**expr].into_iter().chain(trim_what.as_deref()).chain(trim_characters.iter().flatten());
                context.apply(trim_function(trim_where.as_ref()), self.exprs(arguments)?)
            }
            Written::Overlay { expr, overlay_what, overlay_from, overlay_for } => context.apply(
                "overlay",
                self.exprs([&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref()))?,
            ),
            other => Err(QueryError::unsupported(other)),
        }
    }

    fn literal(&self, value: &Value) -> Result<Typed> {
        Ok(match value {
            Value::Null => Typed::untyped(None),
            Value::Boolean(value) => Typed::constant(*value),
            Value::Number(digits, _) => number(&digits.replace('_', ""))?,
            Value::HexStringLiteral(digits) => {
                self.context.cast(Typed::untyped(Some(format!("\\x{digits}"))), &DataType::Binary)?
            }
            Value::SingleQuotedByteStringLiteral(_) => {
                return Err(QueryError::unsupported("a bit string"));
            }
            Value::Placeholder(name) => {
                let index =
                    name.strip_prefix('$').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
                let value = index.and_then(|index| self.parameters.get(index).cloned());
                value.ok_or_else(|| QueryError::new(code::SYNTAX, format!("there is no parameter {name}")))?
            }
            other => Typed::untyped(Some(
                other.clone().into_string().ok_or_else(|| QueryError::unsupported(other))?,
            )),
        })
    }

    /// `interval '1 day'`, `interval '90' minute`
    fn interval(&mut self, written: &ast::Interval) -> Result<Typed> {
        if written.leading_precision.or(written.fractional_seconds_precision).is_some() {
            return Err(QueryError::unsupported("an interval with a precision"));
        }
        let mut value = self.expr(&written.value)?;
        let Some(unit) =
            written.last_field.as_ref().or(written.leading_field.as_ref()).map(ToString::to_string)
        else {
            return self.context.cast(value, &INTERVAL);
        };
        if value.data_type.is_numeric()
            || value.literal_text().is_some_and(|text| text.trim().parse::<f64>().is_ok())
        {
            value = self.context.apply("||", vec![value, Typed::constant(format!(" {unit}"))])?;
        } else if unit == "SECOND" && value.literal_text().is_some_and(|text| text.matches(':').count() == 1)
        {
            return Err(QueryError::unsupported(written));
        }
        let value = self.context.cast(value, &INTERVAL)?;
        if ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE"].contains(&&*unit) {
            return self.context.apply("date_trunc", vec![Typed::constant(unit), value]);
        }
        Ok(value)
    }

    pub(super) fn cast(&mut self, value: Typed, written: &ast::DataType, is_lenient: bool) -> Result<Typed> {
        let (name, numbers, is_array) = type_parts(written);
        let context = self.context;
        match (&*name, is_array) {
            ("vector", false) if !is_lenient => return context.sized_vector(value, numbers.first().copied()),
            ("regclass", false) => return self.by_name(value, Type::REGCLASS, true),
            ("regtype", false) => return self.by_name(value, Type::REGTYPE, true),
            ("regnamespace", false) => return self.by_name(value, Type::REGNAMESPACE, true),
            ("regproc", false) => {
                return Ok(Typed {
                    mark: Mark::Catalog(Type::REGPROC),
                    ..context.cast(value, &DataType::Utf8)?
                });
            }
            _ => {}
        }
        let item = match (&*name, &numbers[..]) {
            ("numeric", &[precision, ref scale @ ..]) => match scale.first().copied().unwrap_or(0) {
                // 37 digits mark another type.
                scale if scale <= precision && (1..=38).contains(&precision) => {
                    DataType::Decimal128(precision as u8 + u8::from(precision == 37), scale as i8)
                }
                _ => {
                    return Err(QueryError::unsupported(format!(
                        "{written}, since a numeric has at most 38 digits,"
                    )));
                }
            },
            ("interval", [_]) => return Err(QueryError::unsupported("an interval with a precision")),
            ("float8", [..=24]) => DataType::Float32,
            ("int2vector" | "oidvector", _) => list_of(DataType::Int32),
            ("regclass" | "regtype", _) => DataType::Int32,
            _ => context
                .type_named(&name)
                .ok_or_else(|| QueryError::unsupported(format!("the type {written}")))?,
        };
        let is_nested = item_of(&value.data_type).is_some_and(|inner| item_of(inner).is_some());
        let to = (0..usize::from(is_array) + usize::from(is_array && is_nested))
            .fold(item, |item, _| list_of(item));
        if is_lenient {
            return Ok(context.try_cast(value, &to));
        }
        let value = match (&*name, numbers.is_empty(), is_array) {
            ("numeric", true, false) => context.numeric(value)?,
            ("numeric", true, true) => context.numerics(value)?,
            _ => context.cast(value, &to)?,
        };
        let with_number = |function, value, number: u32| {
            context.apply(function, vec![value, Typed::constant(i64::from(number))])
        };
        match (&*name, numbers.first().copied()) {
            _ if is_array => Ok(value),
            ("varchar", Some(length)) => with_number("left", value, length),
            ("bpchar", length)
                if let Some(length) = length
                    .or_else(|| (!written.to_string().to_lowercase().contains("bpchar")).then_some(1)) =>
            {
                Ok(Typed {
                    mark: Mark::Padded(length as usize),
                    ..context.apply("rtrim", vec![with_number("left", value, length)?])?
                })
            }
            ("timestamp" | "timestamptz" | "time", Some(digits)) => {
                with_number("with_precision", value, digits)
            }
            ("oid", _) => Ok(Typed { mark: Mark::Catalog(Type::OID), ..value }),
            ("uuid", _) => Ok(Typed {
                mark: Mark::Catalog(Type::UUID),
                ..strict("uuid", vec![value], DataType::Utf8, |a| uuid(a[0].str()))
            }),
            _ => Ok(value),
        }
    }

    /// A cast to `regclass` and the like.
    pub(super) fn by_name(&mut self, value: Typed, of: Type, must_exist: bool) -> Result<Typed> {
        if of == Type::REGCLASS && self.context.tables.get().is_none() {
            return self.needs(Need::TableNames);
        }
        system::by_name(self.context, value, of, must_exist)
    }

    /// `array[1]`, `json['name']`, `(record).field`
    fn access(&mut self, root: &Written, steps: &[AccessExpr]) -> Result<Typed> {
        // The parser takes a name such as `user` for a function.
        let name_of = |written: &Written| match written {
            Written::Identifier(name) => Some(name.clone()),
            Written::Function(function) if function.args == ast::FunctionArguments::None => {
                parts(&function.name).pop()
            }
            _ => None,
        };
        let step_name =
            |step: &AccessExpr| if let AccessExpr::Dot(name) = step { name_of(name) } else { None };
        let names: Vec<Ident> =
            [name_of(root)].into_iter().chain(steps.iter().map(step_name)).map_while(|name| name).collect();
        let mut value = if names.is_empty() { self.expr(root)? } else { self.column(&names)? };
        for step in &steps[names.len().saturating_sub(1)..] {
            value = match step {
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let index = self.expr(index)?;
                    let value = self.context.as_array(value);
                    let name = match &value.data_type {
                        DataType::List(_) => "[]",
                        nested if nested.is_nested() => "get_field",
                        _ => "->",
                    };
                    self.context.apply(name, vec![value, index])?
                }
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None }) => {
                    let mut bound = |written: &Option<Written>, open: i32| {
                        written.as_ref().map_or_else(|| Ok(Typed::constant(open)), |bound| self.expr(bound))
                    };
                    let arguments = vec![value, bound(lower_bound, 1)?, bound(upper_bound, i32::MAX)?];
                    self.context.apply("[:]", arguments)?
                }
                other => {
                    self.field(value, &step_name(other).ok_or_else(|| QueryError::unsupported(other))?)?
                }
            };
        }
        Ok(value)
    }

    fn unary(&mut self, operator: UnaryOperator, written: &Written) -> Result<Typed> {
        if let (UnaryOperator::Minus, Written::Value(ValueWithSpan { value: Value::Number(digits, _), .. })) =
            (operator, written)
        {
            return number(&format!("-{}", digits.replace('_', "")));
        }
        let value = self.expr(written)?;
        let name = match operator {
            UnaryOperator::Not => return Ok(negation(true, self.context.boolean(value, "NOT")?)),
            UnaryOperator::Plus => return Ok(value),
            UnaryOperator::PGAbs => "abs".to_owned(),
            UnaryOperator::PGSquareRoot => "sqrt".to_owned(),
            other => other.to_string(),
        };
        self.context.apply(&name, vec![value])
    }

    fn binary(&mut self, left: &Written, operator: &BinaryOperator, right: &Written) -> Result<Typed> {
        if let Some(operator) = comparison_of(operator) {
            return self.comparison(left, operator, right);
        }
        if *operator == BinaryOperator::Overlaps {
            return Err(QueryError::new(
                code::UNSUPPORTED,
                "OVERLAPS is not supported; write start1 < end2 AND start2 < end1",
            ));
        }
        let (left, right) = (self.expr(left)?, self.expr(right)?);
        self.operator(left, operator, right)
    }

    /// An operator that is no comparison.
    fn operator(&mut self, left: Typed, operator: &BinaryOperator, right: Typed) -> Result<Typed> {
        let (context, name) = (self.context, symbol(operator));
        match &*name {
            "AND" | "OR" => {
                let (left, right) = (context.boolean(left, &name)?.expr, context.boolean(right, &name)?.expr);
                Ok(Typed::condition(binary_expr(
                    left,
                    if name == "AND" { Operator::And } else { Operator::Or },
                    right,
                )))
            }
            "~~" | "~~*" | "!~~" | "!~~*" => {
                context.check_pattern(&left, &right);
                let pattern = context.cast(right, &DataType::Utf8)?.expr;
                let is_negated = name.starts_with('!');
                context.test_text(left, is_negated, |text| {
                    let like = Like::new(
                        is_negated,
                        text.expr.into(),
                        pattern.clone().into(),
                        None,
                        name.ends_with('*'),
                    );
                    Ok(Typed::condition(Expr::Like(like)))
                })
            }
            "||" if crate::functions::vectors::has_vector_literal([&left, &right]) => {
                context.apply("||", vec![context.vector(left)?, context.vector(right)?])
            }
            "||" => {
                // A literal has the type of the other side, if that has this operator. Beside a text, any value is one.
                let types = [&left, &right].map(|value| (!value.is_untyped()).then_some(&value.data_type));
                let has_list = types.iter().flatten().any(|data_type| item_of(data_type).is_some());
                let is_json = |value: &Typed| {
                    value.data_type == JSONB
                        || value.is_untyped()
                            && context
                                .cast(Typed::untyped(value.literal_text().map(str::to_owned)), &JSONB)
                                .is_ok()
                };
                let is_all = |wanted: &DataType| {
                    types != [None, None] && types.iter().flatten().all(|own| *own == wanted)
                };
                if has_list
                    || is_all(&DataType::Binary)
                    || is_all(&JSONB) && is_json(&left) && is_json(&right)
                {
                    let candidates = super::calls::candidates("||", [&left, &right]);
                    return Ok(context.apply("||", vec![left, right])?.chosen_from(&candidates));
                }
                context.apply(
                    "||",
                    vec![context.implicit_text(left, "||")?, context.implicit_text(right, "||")?],
                )
            }
            _ if let Some(mark) = Mark::of_member(&name, &left, &right) => {
                Ok(Typed { mark, ..context.apply(&name, vec![left, right])? })
            }
            _ => context.apply(&name, vec![left, right]),
        }
    }

    /// The values of `(a, b)` or `ROW(a, b)`, or the one value of another expression.
    pub(super) fn row(&mut self, written: &Written) -> Result<Vec<Typed>> {
        match bare(written) {
            Written::Tuple(values) => self.exprs(values),
            Written::Function(function) if last_name(&function.name) == "row" => {
                self.exprs(super::calls::plain_arguments(function)?)
            }
            other => Ok(vec![self.expr(other)?]),
        }
    }

    fn comparison(&mut self, left: &Written, operator: Operator, right: &Written) -> Result<Typed> {
        let (left, right) = (self.row(left)?, self.row(right)?);
        self.compare_rows(left, operator, right)
    }

    pub(super) fn compare_rows(
        &mut self,
        left: Vec<Typed>,
        operator: Operator,
        right: Vec<Typed>,
    ) -> Result<Typed> {
        if left.len() != right.len() {
            return Err(QueryError::new(code::SYNTAX, "unequal number of entries in row expressions"));
        }
        self.check_depth(left.len())?;
        let is_order = matches!(operator, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq);
        let mut rest: Option<Expr> = None;
        for (left, right) in left.into_iter().zip(right).rev() {
            if is_order && left.data_type == right.data_type {
                [&left, &right].into_iter().for_each(|value| self.note_order(value));
            }
            let compared = |operator| {
                Ok::<_, QueryError>(self.context.compare(left.clone(), operator, right.clone())?.expr)
            };
            rest = Some(match (rest, operator) {
                (None, _) => compared(operator)?,
                (Some(rest), Operator::Eq | Operator::IsNotDistinctFrom) => compared(operator)?.and(rest),
                (Some(rest), Operator::NotEq | Operator::IsDistinctFrom) => compared(operator)?.or(rest),
                (Some(rest), Operator::Lt | Operator::LtEq) => {
                    compared(Operator::Lt)?.or(compared(Operator::Eq)?.and(rest))
                }
                (Some(rest), _) => compared(Operator::Gt)?.or(compared(Operator::Eq)?.and(rest)),
            });
        }
        Ok(Typed::condition(rest.unwrap_or_else(|| lit(true))))
    }

    /// A row is null if all its values are, and is not null if none is.
    fn is_null(&mut self, written: &Written, is_null: bool) -> Result<Typed> {
        let values = match <[Typed; 1]>::try_from(self.row(written)?) {
            Ok([record]) if matches!(record.data_type, DataType::Struct(_)) => {
                arrays::fields(&record).into_iter().map(|(_, value)| value).collect()
            }
            Ok(one) => one.into(),
            Err(values) => values,
        };
        let tests = values
            .into_iter()
            .map(|value| if is_null { value.expr.is_null() } else { value.expr.is_not_null() });
        Ok(Typed::condition(conjunction(tests).unwrap_or_else(|| lit(true))))
    }

    fn test(&mut self, written: &Written, test: fn(Expr) -> Expr) -> Result<Typed> {
        let value = self.expr(written)?;
        Ok(Typed::condition(test(self.context.boolean(value, "IS")?.expr)))
    }

    fn in_list(&mut self, value: &Written, list: &[Written]) -> Result<Typed> {
        let value = self.row(value)?;
        let rows = list.iter().map(|row| self.row(row)).collect::<Result<Vec<_>>>()?;
        if value.len() != 1 || rows.iter().any(|row| row.len() != 1) {
            let mut terms = rows
                .into_iter()
                .map(|row| Ok(self.compare_rows(value.clone(), Operator::Eq, row)?.expr))
                .collect::<Result<Vec<_>>>()?;
            // A balanced tree stays flat for long lists.
            while terms.len() > 1 {
                terms = terms.chunks(2).filter_map(|pair| disjunction(pair.to_vec())).collect();
            }
            return Ok(Typed::condition(terms.pop().unwrap_or_else(|| lit(false))));
        }
        let items = self.listed_beside(&value[0], rows.concat())?;
        let mut values = self.context.comparable([value, items].concat(), Operator::Eq)?;
        let value = values.remove(0);
        // DataFusion's list tells 0 from -0, and its optimiser forgets nulls in it.
        if value.data_type.is_floating()
            || values.iter().any(|item| item.literal().is_none_or(ScalarValue::is_null))
        {
            let (name, values) = ("in", [vec![value], values].concat());
            return Ok(with_nulls(name, values, DataType::Boolean, |a| {
                Ok(crate::functions::comparison::any_of(&a[0], Operator::Eq, a[1..].iter().cloned())
                    .map_or(Cell::Null, Cell::Bool))
            }));
        }
        Ok(Typed::condition(
            key(value).expr.in_list(values.into_iter().map(|item| key(item).expr).collect(), false),
        ))
    }

    /// Unlike `=`, a list with several constants compares them with a `real` in that type.
    fn listed_beside(&self, value: &Typed, items: Vec<Typed>) -> Result<Vec<Typed>> {
        let is_constant = |item: &Typed| !item.expr.any_column_refs();
        let constants = || items.iter().filter(|item| is_constant(item));
        let is_real = value.data_type == DataType::Float32
            && constants().count() > 1
            && constants().all(|item| item.data_type != DataType::Float64);
        if !is_real || self.context.has_first_view_rules {
            return Ok(items);
        }

        let converted = |item: Typed| match is_constant(&item) && item.data_type.is_numeric() {
            true => self.context.cast(item, &DataType::Float32),
            false => Ok(item),
        };
        items.into_iter().map(converted).collect()
    }

    /// `left operator ANY (right)`, or with `is_all` `left operator ALL (right)`.
    fn quantified(
        &mut self,
        left: &Written,
        written: &BinaryOperator,
        right: &Written,
        is_all: bool,
    ) -> Result<Typed> {
        let Some(operator) = comparison_of(written) else {
            let value = self.expr(left)?;
            let patterns = match bare(right) {
                Written::Array(array) => self.exprs(&array.elem)?,
                other => match self.constant(other, &list_of(DataType::Utf8))?.literal() {
                    Some(ScalarValue::List(list)) if list.is_valid(0) => {
                        let item =
                            |index| Ok(Typed::constant(ScalarValue::try_from_array(list.values(), index)?));
                        (0..list.values().len()).map(item).collect::<Result<_>>()?
                    }
                    _ => return Typed::null(&DataType::Boolean),
                },
            };
            if patterns.len() > EXPANDED_MAX {
                return Err(QueryError::new(
                    code::LIMIT,
                    format!("ANY and ALL accept at most {EXPANDED_MAX} patterns"),
                ));
            }
            let terms =
                patterns.into_iter().map(|pattern| Ok(self.operator(value.clone(), written, pattern)?.expr));
            let terms = terms.collect::<Result<Vec<_>>>()?;
            return Ok(Typed::condition(
                if is_all { conjunction(terms) } else { disjunction(terms) }.unwrap_or_else(|| lit(is_all)),
            ));
        };
        // All hold unless the opposite holds for any.
        let operator = operator.negate().filter(|_| is_all).unwrap_or(operator);
        let any = match right {
            Written::Subquery(query) => self.any_row(left, operator, query, false)?,
            array => {
                let (value, array) = (self.expr(left)?, self.expr(array)?);
                self.context.any(value, operator, self.context.as_array(array))?
            }
        };
        Ok(negation(is_all, any))
    }

    /// A pattern with its `ESCAPE` applied by this function.
    fn pattern(
        &mut self,
        function: &str,
        pattern: &Written,
        escape: Option<&ValueWithSpan>,
    ) -> Result<Typed> {
        let escape =
            escape.map_or_else(|| Ok(Typed::constant("\\")), |escape| self.literal(&escape.value))?;
        self.context.apply(function, vec![self.expr(pattern)?, escape])
    }

    fn case(
        &mut self,
        operand: Option<&Written>,
        branches: &[ast::CaseWhen],
        otherwise: Option<&Written>,
    ) -> Result<Typed> {
        let operand = operand.map(|operand| self.row(operand)).transpose()?;
        let (mut tested, mut conditions) = (None, Vec::new());
        // Each comparison would draw another value.
        if let Some([value]) = operand.as_deref()
            && has_random(&value.expr)
        {
            let values =
                [vec![value.clone()], self.exprs(branches.iter().map(|branch| &branch.condition))?].concat();
            conditions.extend(
                self.context
                    .comparable(values, Operator::Eq)?
                    .into_iter()
                    .map(|value| Box::new(key(value).expr)),
            );
            tested = Some(conditions.remove(0));
        }
        for branch in branches.iter().filter(|_| tested.is_none()) {
            let condition = match &operand {
                Some(operand) => {
                    let value = self.row(&branch.condition)?;
                    self.compare_rows(operand.clone(), Operator::Eq, value)?
                }
                None => self.expr(&branch.condition)?,
            };
            conditions
                .push(Box::new(super::rules::in_order(self.context.boolean(condition, "CASE/WHEN")?.expr)));
        }
        let results = self
            .context
            .unify(self.exprs(branches.iter().map(|branch| &branch.result).chain(otherwise))?, "CASE")?;
        let first = results[0].clone();
        let mut results = results.into_iter().map(|result| Box::new(result.expr));
        let branches = conditions.into_iter().zip(results.by_ref()).collect();
        Ok(first.with_expr(Expr::Case(Case::new(tested, branches, results.next()))))
    }
}

pub(super) fn anonymous_record(values: Vec<Typed>) -> Typed {
    arrays::record(
        values.into_iter().enumerate().map(|(index, value)| (format!("f{}", index + 1), value)).collect(),
    )
}

fn negation(is_negated: bool, condition: Typed) -> Typed {
    if is_negated { Typed::condition(Expr::Not(condition.expr.into())) } else { condition }
}

/// The text of an operator, also of `OPERATOR(pg_catalog.~)`.
fn symbol(operator: &BinaryOperator) -> String {
    match operator {
        BinaryOperator::PGCustomBinaryOperator(parts) => parts.last().cloned().unwrap_or_default(),
        other => other.to_string(),
    }
}

fn comparison_of(operator: &BinaryOperator) -> Option<Operator> {
    Some(match &*symbol(operator) {
        "=" => Operator::Eq,
        "<>" | "!=" => Operator::NotEq,
        "<" => Operator::Lt,
        "<=" => Operator::LtEq,
        ">" => Operator::Gt,
        ">=" => Operator::GtEq,
        _ => return None,
    })
}

/// The smallest of `integer`, `bigint` and `numeric` that holds it; else a double.
fn number(digits: &str) -> Result<Typed> {
    if let Ok(whole) = digits.parse::<i64>() {
        return Ok(i32::try_from(whole).map_or_else(|_| Typed::constant(whole), Typed::constant));
    }
    let rough: f64 =
        digits.parse().map_err(|_| QueryError::new(code::SYNTAX, format!("{digits} is not a number")))?;
    let has_room = !digits.contains(['e', 'E']) || (1e-10..1e19).contains(&rough.abs());
    match decimal(digits).filter(|_| has_room) {
        Some(exact @ Cell::Decimal(_, scale)) => constant(&exact, &DataType::Decimal128(38, scale as i8)),
        _ => Ok(Typed::constant(rough)),
    }
}

fn uuid(written: &str) -> Result<Cell<'static>> {
    let hex = written.trim_matches(['{', '}']).replace('-', "").to_ascii_lowercase();
    if hex.len() != 32 || !hex.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(QueryError::new(
            code::INVALID_TEXT,
            format!("invalid input syntax for type uuid: \"{written:.60}\""),
        ));
    }
    Ok(Cell::Text([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-").into()))
}
