//! Windows, and the functions that only they have.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, SortExpr, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition,
    WindowUDF, ident,
};
use datafusion::scalar::ScalarValue;
use datafusion::sql::sqlparser::ast::{self, Ident, NamedWindowExpr, WindowSpec, WindowType};

use super::aggregates::Options;
use super::names::folded;
use super::query::SortKey;
use super::{Binder, plans};
use crate::error::{QueryError, Result, code};
use crate::functions::comparison::sort_key;
use crate::functions::library::{LIBRARY, result_type};
use crate::functions::types::{INTERVAL, common};
use crate::functions::{Typed, missing};
use crate::times::LOCAL;

#[derive(Clone)]
pub(super) struct Window {
    partition: Vec<Expr>,
    order: Vec<SortExpr>,
    frame: WindowFrame,
}

impl Window {
    /// Whether rows leave the frame.
    pub(super) fn is_moving(&self) -> bool {
        !self.frame.is_ever_expanding()
    }
}

/// Windows without an order see the rows in that of `FROM`. For ranks they stay peers.
pub(super) fn order_windows(calls: &mut [(String, Expr)], order: &[SortKey]) {
    for (_, call) in calls {
        if let Expr::WindowFunction(call) = call
            && call.params.order_by.is_empty()
            && !["rank", "dense_rank", "percent_rank", "cume_dist"].contains(&call.fun.name())
        {
            call.params.order_by = order.iter().map(SortKey::expr).collect();
        }
    }
}

impl Binder<'_> {
    pub(super) fn window(&mut self, over: &WindowType) -> Result<Window> {
        let known = self.level().named_windows.len();
        let written = match over {
            WindowType::NamedWindow(name) => self.named_window(name, known)?,
            WindowType::WindowSpec(written) => self.with_base(written, known)?,
        };
        let partition =
            self.exprs(&written.partition_by)?.into_iter().map(|value| sort_key(value).expr).collect();
        let mut order = self.sort_keys(&written.order_by)?;
        let (units, start, end) = match &written.window_frame {
            Some(frame) => (
                frame.units.into(),
                &frame.start_bound,
                frame.end_bound.as_ref().unwrap_or(&ast::WindowFrameBound::CurrentRow),
            ),
            None => (
                WindowFrameUnits::Range,
                &ast::WindowFrameBound::Preceding(None),
                &ast::WindowFrameBound::CurrentRow,
            ),
        };
        let offsets = [start, end].map(|bound| match bound {
            ast::WindowFrameBound::Preceding(offset) | ast::WindowFrameBound::Following(offset) => {
                offset.as_deref()
            }
            ast::WindowFrameBound::CurrentRow => None,
        });
        let is_by_peers = units == WindowFrameUnits::Range && offsets == [None, None];
        let offset_type = if units == WindowFrameUnits::Range && !is_by_peers {
            self.range_type(&mut order, offsets)?
        } else {
            DataType::UInt64
        };
        let mut bound = |written: &ast::WindowFrameBound, offset: Option<&ast::Expr>| {
            let offset = match offset {
                None => Some(ScalarValue::UInt64(None)),
                Some(_) if offset_type == DataType::UInt64 => {
                    self.count(offset)?.map(|count| ScalarValue::from(count as u64))
                }
                Some(offset) => {
                    self.constant(offset, &offset_type)?.literal().cloned().filter(|offset| !offset.is_null())
                }
            };
            let offset =
                offset.or_else(|| ScalarValue::new_zero(&offset_type).ok().filter(|_| self.is_described));
            let offset =
                offset.ok_or_else(|| QueryError::new(code::DATA, "frame offset must not be null"))?;
            Ok::<_, QueryError>(match written {
                ast::WindowFrameBound::CurrentRow => WindowFrameBound::CurrentRow,
                ast::WindowFrameBound::Preceding(_) => WindowFrameBound::Preceding(offset),
                ast::WindowFrameBound::Following(_) => WindowFrameBound::Following(offset),
            })
        };
        let (start, end) = (bound(start, offsets[0])?, bound(end, offsets[1])?);
        let frame = match units {
            // Without an order, all rows are peers.
            _ if is_by_peers && order.is_empty() => WindowFrame::new(None),
            WindowFrameUnits::Groups if order.is_empty() => {
                return Err(QueryError::new(code::INVALID, "GROUPS mode requires an ORDER BY clause"));
            }
            // It means the same, and DataFusion takes keys of any type for it.
            _ if is_by_peers && !order.iter().all(|key| key.value.data_type.is_primitive()) => {
                WindowFrame::new_bounds(WindowFrameUnits::Groups, start, end)
            }
            _ => WindowFrame::new_bounds(units, start, end),
        };
        Ok(Window { partition, order: order.iter().map(SortKey::expr).collect(), frame })
    }

    /// The type of the offsets of `RANGE`. The key gets one that they can be added to.
    fn range_type(&mut self, order: &mut [SortKey], offsets: [Option<&ast::Expr>; 2]) -> Result<DataType> {
        let [SortKey { value, .. }] = order else {
            return Err(QueryError::new(
                code::INVALID,
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
            ));
        };
        let (key_type, offset_type) = match &value.data_type {
            DataType::Date32 => (LOCAL, INTERVAL),
            time @ DataType::Timestamp(..) => (time.clone(), INTERVAL),
            number if number.is_numeric() => {
                let offsets = self.exprs(offsets.into_iter().flatten())?;
                let types = offsets.iter().map(|offset| &offset.data_type).chain([&DataType::Int64]);
                let wide = types.fold(number.clone(), |all, next| common(&all, next).unwrap_or(all));
                (wide.clone(), wide)
            }
            _ => return Err(QueryError::unsupported("RANGE with an offset for this type")),
        };
        *value = self.context.cast(value.clone(), &key_type)?;
        Ok(offset_type)
    }

    /// The window with this name, among the first `known` ones of the `WINDOW` clause.
    fn named_window(&mut self, name: &Ident, known: usize) -> Result<WindowSpec> {
        let windows = &self.level().named_windows[..known];
        let index = windows.iter().position(|window| folded(&window.0) == folded(name));
        let index =
            index.ok_or_else(|| QueryError::new(code::INVALID, format!("window {name} does not exist")))?;
        match windows[index].1.clone() {
            NamedWindowExpr::NamedWindow(other) => self.named_window(&other, index),
            NamedWindowExpr::WindowSpec(written) => self.with_base(&written, index),
        }
    }

    fn with_base(&mut self, written: &WindowSpec, known: usize) -> Result<WindowSpec> {
        let Some(name) = &written.window_name else { return Ok(written.clone()) };
        let base = self.named_window(name, known)?;
        if !written.partition_by.is_empty()
            || !written.order_by.is_empty() && !base.order_by.is_empty()
            || base.window_frame.is_some()
        {
            return Err(QueryError::new(code::INVALID, format!("cannot override a clause of window {name}")));
        }
        Ok(WindowSpec {
            order_by: [base.order_by, written.order_by.clone()].concat(),
            partition_by: base.partition_by,
            ..written.clone()
        })
    }

    pub(super) fn window_function(
        &mut self,
        name: &str,
        mut arguments: Vec<Typed>,
        options: &Options,
    ) -> Result<Typed> {
        let context = self.context;
        let number = match name {
            "ntile" => arguments.first_mut(),
            _ => arguments.get_mut(1),
        };
        if let Some(number) = number {
            *number = context.cast(number.clone(), &DataType::Int64)?;
            match number.literal_integer() {
                None if self.is_described => *number = Typed::constant(1i64),
                None => {
                    return Err(QueryError::unsupported(format!(
                        "{name} with a null or non-constant offset or bucket count"
                    )));
                }
                Some(..=0) if !["lag", "lead"].contains(&name) => {
                    return Err(QueryError::new(
                        code::DATA,
                        format!("argument of {name} must be greater than zero"),
                    ));
                }
                Some(_) => {}
            }
        }
        // DataFusion takes only a constant for the value of rows that do not exist.
        if let ("lag" | "lead", [value, offset, default]) = (name, &arguments[..]) {
            let values = context.unify(vec![value.clone(), default.clone()], name)?;
            let found = self.window_function(name, vec![values[0].clone(), offset.clone()], options)?;
            let is_there =
                self.window_function(name, vec![Typed::constant(true), offset.clone()], options)?;
            return Ok(found.with_expr(plans::when(
                is_there.expr.is_null(),
                values[1].expr.clone(),
                Some(found.expr.clone()),
            )));
        }
        let function = LIBRARY.windows.get(name).ok_or_else(|| missing(name, &arguments))?;
        let data_type = result_type(name, &arguments, &|arguments| function.call(arguments))?;
        let arguments = arguments.into_iter().map(|value| value.expr).collect();
        let column =
            self.over_window(WindowFunctionDefinition::WindowUDF(Arc::clone(function)), arguments, options)?;
        let value = context.plain(Typed::new(column, data_type));
        if name == "ntile" { context.cast(value, &DataType::Int32) } else { Ok(value) }
    }

    /// The column of one of DataFusion's functions over the window of a call.
    pub(super) fn over_window(
        &mut self,
        function: WindowFunctionDefinition,
        arguments: Vec<Expr>,
        options: &Options,
    ) -> Result<Expr> {
        let name = function.name().to_owned();
        let mut call = WindowFunction::new(function, arguments);
        if let Some(Window { partition, order, frame }) = options.window.clone() {
            (call.params.partition_by, call.params.order_by, call.params.window_frame) =
                (partition, order, frame);
        }
        (call.params.filter, call.params.distinct) =
            (options.filter.clone().map(Box::new), options.is_distinct);
        call.params.null_treatment = options.null_treatment;
        let call = Expr::WindowFunction(call.into());
        if call
            .column_refs()
            .iter()
            .any(|column| self.level().windows.iter().any(|(known, _)| *known == column.name))
        {
            return Err(QueryError::new(code::INVALID, "window function calls cannot be nested"));
        }
        self.collect(&name, call, "window", |level| &mut level.windows)
    }

    /// A node for each partition and order, whose keys are computed before.
    pub(super) fn windowed(
        &mut self,
        mut plan: LogicalPlan,
        calls: Vec<(String, Expr)>,
    ) -> Result<LogicalPlan> {
        let mut keys: Vec<(String, Expr)> = Vec::new();
        let mut nodes: Vec<(_, Vec<Expr>)> = Vec::new();
        for (name, mut call) in calls {
            let Expr::WindowFunction(function) = &mut call else { continue };
            let params = &mut function.params;
            for key in
                params.partition_by.iter_mut().chain(params.order_by.iter_mut().map(|key| &mut key.expr))
            {
                if key.try_as_col().is_none() {
                    let known = keys.iter().find(|(_, known)| known == key).map(|(name, _)| name.clone());
                    let name = known.clone().unwrap_or_else(|| self.fresh("key"));
                    keys.extend(known.is_none().then(|| (name.clone(), key.clone())));
                    *key = ident(name);
                }
            }
            let window = (params.partition_by.clone(), params.order_by.clone());
            match nodes.iter_mut().find(|(known, _)| *known == window) {
                Some((_, calls)) => calls.push(call.alias(name)),
                None => nodes.push((window, vec![call.alias(name)])),
            }
        }
        plan = plans::extend(plan, keys.into_iter().map(|(name, key)| key.alias(name)).collect())?;
        for (_, calls) in nodes {
            plan = LogicalPlan::Window(datafusion::logical_expr::Window::try_new(calls, plan.into())?);
        }
        Ok(plan)
    }

    /// Adds a column with the result of `rank` or `row_number`.
    pub(super) fn numbered(
        &mut self,
        plan: LogicalPlan,
        function: &str,
        partition: &[Typed],
        order: &[SortKey],
    ) -> Result<(LogicalPlan, Expr)> {
        let call = (Arc::clone(&LIBRARY.windows[function]), Vec::new());
        let (plan, mut columns) = self.over_partitions(plan, vec![call], partition, order)?;
        Ok((plan, columns.swap_remove(0)))
    }

    /// Adds a column for each of these functions with its arguments. They have no frame.
    pub(super) fn over_partitions(
        &mut self,
        plan: LogicalPlan,
        calls: Vec<(impl Into<Arc<WindowUDF>>, Vec<Expr>)>,
        partition: &[Typed],
        order: &[SortKey],
    ) -> Result<(LogicalPlan, Vec<Expr>)> {
        let mut named = Vec::new();
        for (function, arguments) in calls {
            let mut call = WindowFunction::new(function.into(), arguments);
            call.params.partition_by = partition.iter().map(|value| sort_key(value.clone()).expr).collect();
            call.params.order_by = order.iter().map(SortKey::expr).collect();
            call.params.window_frame = WindowFrame::new(Some(true));
            named.push((self.fresh(call.fun.name()), Expr::WindowFunction(call.into())));
        }
        let columns = named.iter().map(|(name, _)| ident(name)).collect();
        Ok((self.windowed(plan, named)?, columns))
    }
}
