//! Makes the circuit of a view from its definition.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, NullEquality, NullHandling, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{self as logical, Expr, ExprSchemable, JoinType, LogicalPlan, TableScan};
use datafusion::physical_expr::create_physical_expr;
use datafusion::physical_expr::expressions::Column;
use ottla_sql_state::views::{Definition, Emit, Shape};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::circuit::{Growth, Node, StoredPart, ViewCircuit, Work};
use super::delta::{Formula, batch, guarded, schema_of, types_of};
use super::event_time::{EventTime, TimeColumns};
use super::frontier::Frontier;
use super::json::type_json;
use super::model_calls::CallLifter;
use super::operators::alert::{self, Alert};
use super::operators::join::Join;
use super::operators::latest::Latest;
use super::operators::result::{Keys, ViewRows};
use super::operators::unnest::Unnest;
use super::operators::{Arrangement, Operator, Route};
use super::source::{self, DETAILS, KEY, SourcePlan, SourceTable, TIME, not_constant};
use super::time_ranges::TimeRange;
use super::{codec, now, refusal, subqueries};
use crate::cells::{JSONB, plain_type};
use crate::dialect::{self, Bound, Known, Need, Request, plans, rules};
use crate::error::{QueryError, Result, code};
use crate::execution::view_optimizer;
use crate::functions::{Context, Mark};
use crate::models::ModelCall;
use crate::settings::Settings;

/// Each node of a circuit has a number of 16 bits, and the plan is walked many times.
pub(super) const NODES_MAX: usize = 2000;

/// The keys that are followed through a plan.
const KEYS_MAX: usize = 8;

/// A node with what is known of its rows.
#[derive(Debug, Clone)]
pub(super) struct Rows {
    pub(super) node: usize,
    pub(super) types: Vec<DataType>,
    /// Whether no row is ever taken back.
    pub(super) is_append_only: bool,
    /// Each is some columns that tell all rows apart.
    pub(super) keys: Vec<Vec<usize>>,
    pub(super) growth: Growth,
    pub(super) hops: usize,
}

pub(super) struct Compiler<'a> {
    pub(super) context: &'a Context,
    pub(super) nodes: Vec<Node>,
    pub(super) stores: Vec<StoredPart>,
    /// By the index in the definition: the columns in use, and their rows.
    sources: BTreeMap<usize, (Vec<usize>, Rows)>,
    /// All that decides the meaning of the state.
    pub(super) outline: String,
    keeps_null_keys: bool,
    /// Views of earlier releases have their joins' rows in no order of time.
    has_interval_joins: bool,
    pub(super) emit: Emit,
    /// By node.
    pub(super) times: BTreeMap<usize, TimeColumns>,
    /// The sources whose watermarks an operator uses.
    pub(super) timed_sources: BTreeSet<usize>,
}

/// What a definition stores of the session that creates it.
pub(super) fn session_json(context: &Context) -> Value {
    let Settings { user, database, .. } = &*context.settings;
    json!({ "user": user, "database": database, "zone": context.settings.get("timezone").ok(), "now": context.now, "rules": 3 })
}

pub(super) fn context_of(session: &Value) -> Result<Context> {
    let text = |name: &str| session[name].as_str().unwrap_or_default();
    let mut settings = Settings::new(text("user"));
    text("database").clone_into(&mut settings.database);
    settings.set("timezone", text("zone"))?;
    let now = session["now"].as_i64().unwrap_or_default();
    Ok(Context {
        settings: settings.into(),
        now,
        tables: Arc::default(),
        is_view: true,
        has_first_view_rules: session["rules"].is_null(),
        notices: Default::default(),
    })
}

/// The inner error is a table or a field that the sources lack.
fn bind(definition: &Definition, context: &Context) -> Result<Result<Bound, Need>> {
    let statement = dialect::parse(&definition.query)?;
    let mut known = Known { relations: definition.relations.clone(), ..Known::default() };
    known.models = definition
        .models
        .iter()
        .map(|model| ModelCall::new(model.clone(), context))
        .collect::<Result<_>>()?;
    loop {
        let request =
            Request { statement: &statement, parameters: &[], is_described: false, context, known: &known };
        match dialect::bind(&request)? {
            Ok(bound) => return Ok(Ok(bound)),
            Err(Need::Table(name)) => {
                let written = source::written(&name)?;
                let index = definition.sources.iter().position(|source| source.written == written);
                let Some(index) = index else { return Ok(Err(Need::Table(name))) };
                let table = SourceTable::new(index, definition, context)?;
                let facts = table.facts();
                known.tables.push((name, Arc::new(table), facts));
            }
            Err(Need::Value(text, plan)) => {
                let value =
                    plan.expressions().first().and_then(|expr| formula(expr, &DFSchema::empty()).ok());
                let value = value.ok_or_else(not_constant)?.values(&batch(&schema_of([]), Vec::new(), 1)?)?;
                known.values.insert(text, ScalarValue::try_from_array(&value, 0)?);
            }
            Err(Need::Kept(name)) if !known.models.is_empty() => {
                return Err(refusal(
                    format_args!("two uses of {name}"),
                    "its model would be called twice; store its result in a separate materialized view first",
                ));
            }
            Err(Need::Kept(_)) => return Err(not_repeatable("random")),
            Err(Need::TableNames) => {
                return Err(refusal("regclass", "it can read only topics and other views"));
            }
            Err(need @ (Need::Field(..) | Need::Model(_))) => return Ok(Err(need)),
        }
    }
}

fn not_repeatable(function: &str) -> QueryError {
    refusal(
        format_args!("{function}()"),
        "its result would not be deterministic; use md5() of a key for a repeatable sample",
    )
}

impl ViewCircuit {
    pub(super) fn new(definition: &Definition) -> Result<Self> {
        Self::planned(definition)?.map_err(|need| match need {
            Need::Field(_, error) => error,
            _ => QueryError::new(code::NO_TABLE, "a source is missing from the view's definition"),
        })
    }

    /// The inner error is a table or a field that the sources lack.
    pub(super) fn planned(definition: &Definition) -> Result<Result<Self, Need>> {
        guarded(|| {
            let context = &context_of(&definition.session)?;
            let Bound { plan, columns, marks, .. } = match bind(definition, context)? {
                Ok(bound) => bound,
                Err(need) => return Ok(Err(need)),
            };
            let mut names =
                column_names(columns.into_iter().map(|column| column.name).collect(), definition)?;
            let mut lifter = CallLifter::default();
            let mut lifted = |plan| if definition.models.is_empty() { Ok(plan) } else { lifter.lifted(plan) };
            let plan = view_optimizer(context.zone()).optimize(&lifted(subqueries::flattened(plan)?)?)?;
            let plan = lifted(plan)?;
            let mut compiler = Compiler {
                context,
                nodes: Vec::new(),
                stores: Vec::new(),
                sources: BTreeMap::new(),
                outline: String::new(),
                keeps_null_keys: definition.rules.keeps_null_keys,
                has_interval_joins: definition.session["rules"].as_i64() >= Some(3),
                emit: definition.emit,
                times: BTreeMap::new(),
                timed_sources: BTreeSet::new(),
            };
            let sources = compiler.read_sources(&plan, definition)?;
            let mut rows = compiler.plan(&plan)?;
            if let Emit::Alerts { hold } = definition.emit {
                rows = compiler.alert(&rows, &definition.name, hold)?;
                names = alert::COLUMNS.map(str::to_owned).into();
            }

            let mut circuit = compiler.finish(rows, names.clone(), sources, definition)?;
            let Shape { arrays, vectors, .. } = &mut circuit.definition.shape;
            for (name, mark) in names.into_iter().zip(marks) {
                match mark {
                    Mark::Array(items) => _ = arrays.insert(name, items.to_json()),
                    Mark::Vector(space) => _ = vectors.insert(name, (*space).into()),
                    _ => {}
                }
            }
            Ok(Ok(circuit))
        })
    }
}

fn column_names(mut names: Vec<String>, definition: &Definition) -> Result<Vec<String>> {
    if definition.column_names.len() > names.len() {
        return Err(QueryError::new(
            code::SYNTAX,
            "the view specifies more column names than its query has columns",
        ));
    }
    names[..definition.column_names.len()].clone_from_slice(&definition.column_names);
    match names.iter().enumerate().find(|(index, name)| names[..*index].contains(name)) {
        Some((_, name)) => {
            let message = format!("column \"{name}\" specified more than once; rename one of them with AS");
            Err(QueryError::new(code::DUPLICATE_COLUMN, message))
        }
        None => Ok(names),
    }
}

pub(super) fn formula(expr: &Expr, schema: &DFSchema) -> Result<Formula> {
    expr.apply(|part| match part {
        Expr::Placeholder(_) => Err(now::misplaced().into()),
        Expr::ScalarFunction(call) if part.is_volatile_node() => Err(not_repeatable(call.name()).into()),
        _ => Ok(TreeNodeRecursion::Continue),
    })?;
    let physical =
        create_physical_expr(expr, schema, &ExecutionProps::new(), &PhysicalPlanningContext::default())?;
    Ok(Formula { expr: physical, data_type: expr.get_type(schema)? })
}

pub(super) fn formulas<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    schema: &DFSchema,
) -> Result<Vec<Formula>> {
    exprs.into_iter().map(|expr| formula(expr, schema)).collect()
}

pub(super) fn condition(expr: Expr, schema: &DFSchema) -> Result<Formula> {
    Ok(Formula { data_type: DataType::Boolean, ..formula(&rules::in_order(expr), schema)? })
}

/// The column that a formula is.
pub(super) fn column_of(formula: &Formula) -> Option<usize> {
    formula.expr.downcast_ref::<Column>().map(Column::index)
}

/// Expressions as the user knows them: columns without their numbers.
pub(super) fn shown<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> String {
    let columns = exprs.into_iter().flat_map(|expr| expr.column_refs().into_iter().collect::<BTreeSet<_>>());
    let names: Vec<&str> = columns.filter_map(|column| Some(column.name.rsplit_once('#')?.0)).collect();
    if names.is_empty() { String::new() } else { format!(" by {}", names.join(", ")) }
}

impl Rows {
    pub(super) fn column(&self, index: usize) -> Formula {
        Formula { expr: Arc::new(Column::new("", index)), data_type: self.types[index].clone() }
    }

    pub(super) fn columns(&self) -> Vec<Formula> {
        (0..self.types.len()).map(|index| self.column(index)).collect()
    }

    pub(super) fn schema(&self) -> SchemaRef {
        schema_of(&self.types)
    }

    /// Whether no two rows have the same values for these formulas.
    fn is_unique_by(&self, formulas: &[Formula]) -> bool {
        self.keys
            .iter()
            .any(|key| key.iter().all(|column| formulas.iter().any(|own| column_of(own) == Some(*column))))
    }
}

impl Compiler<'_> {
    /// Adds a node, whose rows are described by `rows`.
    pub(super) fn add(&mut self, work: Work, inputs: Vec<usize>, rows: Rows) -> Result<Rows> {
        if self.nodes.len() == NODES_MAX {
            return Err(subqueries::too_large());
        }
        if matches!(work, Work::Filter(_) | Work::Union) {
            self.times.insert(self.nodes.len(), self.common_times(&inputs));
        }
        self.nodes.push(Node { work, inputs, schema: rows.schema(), expiries: Vec::new() });
        Ok(Rows { node: self.nodes.len() - 1, ..rows })
    }

    /// Adds an operator. `outline` has all besides its arrangements that its state depends on.
    pub(super) fn run(
        &mut self,
        operator: impl Operator + 'static,
        inputs: &[(&Rows, &Arrangement)],
        outline: &str,
        mut rows: Rows,
    ) -> Result<Rows> {
        let _ = write!(self.outline, "{} {outline}", self.nodes.len());
        for (input, Arrangement { key, order, row, directions, route }) in inputs {
            for formula in key.iter().chain(order).chain(row) {
                if !codec::supports(&formula.data_type) {
                    return Err(refusal(
                        format_args!("values of the type {}", formula.data_type),
                        "cast them to another type",
                    ));
                }
                let _ = write!(self.outline, " {:?}{}", column_of(formula), type_json(&formula.data_type));
            }
            let directions: Vec<_> =
                directions.iter().map(|order| (order.descending, order.nulls_first)).collect();
            let _ = writeln!(
                self.outline,
                " {} {} {directions:?} {route:?} {}",
                input.node,
                key.len(),
                input.is_append_only
            );
            rows.hops = rows.hops.max(input.hops + 1);
        }
        self.add(Work::Run(Arc::new(operator)), inputs.iter().map(|(input, _)| input.node).collect(), rows)
    }

    pub(super) fn note_state(&mut self, step: String, content: &'static str, growth: Growth) {
        self.stores.push(StoredPart { step, content, growth });
    }

    pub(super) fn map(&mut self, input: &Rows, formulas: Vec<Formula>) -> Result<Rows> {
        let place = |column: &usize| formulas.iter().position(|formula| column_of(formula) == Some(*column));
        let keys = input.keys.iter().filter_map(|key| key.iter().map(place).collect()).collect();
        let types = formulas.iter().map(|formula| formula.data_type.clone()).collect();
        let time = |(index, formula): (usize, &Formula)| {
            let column = column_of(formula).filter(|column| input.types[*column] == formula.data_type)?;
            Some((index, self.time_at(input, column)?))
        };
        self.times.insert(self.nodes.len(), formulas.iter().enumerate().filter_map(time).collect());
        self.add(Work::Map(formulas), vec![input.node], Rows { types, keys, ..input.clone() })
    }

    /// A source is decoded once, however often the query names it.
    fn read_sources(&mut self, plan: &LogicalPlan, definition: &Definition) -> Result<Vec<SourcePlan>> {
        let (mut used, mut count) = (BTreeMap::new(), 0);
        plan.apply(|node| {
            if let LogicalPlan::TableScan(scan) = node
                && let Some(index) = source_of(scan)
            {
                used.entry(index).or_insert_with(BTreeSet::new).extend(projection(scan));
            }
            count += 1;
            if count > NODES_MAX {
                Err(subqueries::too_large().into())
            } else {
                Ok(TreeNodeRecursion::Continue)
            }
        })?;
        let mut plans = Vec::new();
        for (index, used) in used {
            let source = &definition.sources[index];
            let topic =
                definition.topics().iter().position(|topic| *topic == source.topic).unwrap_or_default();
            let table = SourceTable::new(index, definition, self.context)?;
            let plan = table.plan(source, topic, used)?;
            let types = types_of(&plan.schema);
            let records = Rows {
                node: 0,
                types,
                is_append_only: true,
                keys: Vec::new(),
                growth: Growth::Records,
                hops: 0,
            };
            let mut rows = self.add(Work::Read(plans.len()), Vec::new(), records)?;
            // The versions of different keys come in any order, as in a snapshot. Only final rows are worth losing one.
            let may_be_late = !plan.has_versions || self.emit == Emit::OnWindowClose;
            if plan.wants_late {
                self.timed_sources.insert(plans.len());
            } else if plan.event_time.is_some() && may_be_late {
                let time = EventTime {
                    frontier: Frontier::of_source(plans.len()),
                    origin: format!("source {index}"),
                    period: 0,
                };
                self.times.insert(rows.node, vec![(rows.types.len() - 1, time)]);
            }
            if plan.is_latest {
                let place = |column: &usize| plan.used.iter().position(|own| own == column);
                let keys = table.keys.iter().filter_map(|key| key.iter().map(place).collect()).collect();
                rows = self.latest(&rows, &plan, keys, source.awaits_snapshot)?;
                self.note_state(
                    format!("latest rows of {}", source.topic),
                    "the row of each key",
                    Growth::Keys,
                );
            }
            self.sources.insert(index, (plan.used.clone(), rows));
            plans.push(plan);
        }
        Ok(plans)
    }

    fn latest(
        &mut self,
        records: &Rows,
        source: &SourcePlan,
        keys: Vec<Vec<usize>>,
        awaits_snapshot: Option<i64>,
    ) -> Result<Rows> {
        let width = source.used.len();
        let mut all = records.columns();
        let details = all.split_off(all.len() - DETAILS);
        let input = Arrangement {
            key: all[width + KEY..].to_vec(),
            order: all[width + TIME..width + KEY].to_vec(),
            directions: vec![SortOptions::default(); KEY - TIME],
            row: [&all[width..=width], &all[..width]].concat(),
            route: if source.is_view() { Route::Local } else { Route::ByKey },
        };
        let rows = Rows {
            types: records.types[..width].to_vec(),
            is_append_only: false,
            keys,
            growth: Growth::Keys,
            ..*records
        };

        // Entries may lack the details, so these do not change the fingerprint.
        let mut detailed = input.clone();
        detailed.order.extend(details);
        detailed.directions.resize(detailed.order.len(), SortOptions::default());
        self.run(
            Latest { input: detailed, source: source.index, awaits_snapshot },
            &[(records, &input)],
            "latest",
            rows,
        )
    }

    pub(super) fn plan(&mut self, plan: &LogicalPlan) -> Result<Rows> {
        let types = types_of(plan.schema().as_arrow());
        match plan {
            LogicalPlan::TableScan(scan) if let Some(index) = source_of(scan) => {
                let (used, rows) = self.sources[&index].clone();
                let place =
                    |column| used.iter().position(|own| *own == column).map(|index| rows.column(index));
                self.map(&rows, projection(scan).into_iter().filter_map(place).collect())
            }
            LogicalPlan::EmptyRelation(empty) => {
                let unit = Rows {
                    node: 0,
                    types: Vec::new(),
                    is_append_only: true,
                    keys: vec![Vec::new()],
                    growth: Growth::Fixed,
                    hops: 0,
                };
                match empty.produce_one_row {
                    true => self.add(Work::Unit, Vec::new(), unit),
                    false => self.add(Work::Union, Vec::new(), Rows { types, ..unit }),
                }
            }
            LogicalPlan::Projection(projection)
                if let Some(Expr::Alias(last)) = projection.expr.last()
                    && let Some((call, argument)) = ModelCall::of(&last.expr) =>
            {
                self.inference(&projection.input, call, argument)
            }
            LogicalPlan::Projection(projection) => {
                let input = self.plan(&projection.input)?;
                self.projected(input, projection)
            }
            LogicalPlan::SubqueryAlias(alias) => self.plan(&alias.input),
            LogicalPlan::Filter(filter) => {
                let terms = split_conjunction(&filter.predicate);
                let input = match &*filter.input {
                    LogicalPlan::Window(window) => self.window(window, &terms)?,
                    // The optimizer drops the columns that only the window needs. Views of earlier rules keep their state.
                    LogicalPlan::Projection(list)
                        if let LogicalPlan::Window(window) = &*list.input
                            && self.has_interval_joins
                            && list.expr.iter().all(|expr| expr.try_as_col().is_some()) =>
                    {
                        let input = self.window(window, &terms)?;
                        self.projected(input, list)?
                    }
                    other => self.plan(other)?,
                };
                self.filter(input, &terms, filter.input.schema())
            }
            LogicalPlan::Window(window) => self.window(window, &[]),
            LogicalPlan::Aggregate(aggregate) => self.aggregate(aggregate),
            LogicalPlan::Join(join) => self.join(join),
            LogicalPlan::Unnest(unnest) => self.unnest(unnest),
            LogicalPlan::Union(union) => {
                let mut rows = Rows {
                    node: 0,
                    types,
                    is_append_only: true,
                    keys: Vec::new(),
                    growth: Growth::Fixed,
                    hops: 0,
                };
                let mut inputs = Vec::new();
                for input in &union.inputs {
                    let input = self.plan(input)?;
                    inputs.push(self.converted(&input, &rows.types)?.node);
                    (rows.growth, rows.hops) = (rows.growth.max(input.growth), rows.hops.max(input.hops));
                    rows.is_append_only &= input.is_append_only;
                }
                self.add(Work::Union, inputs, rows)
            }
            LogicalPlan::RecursiveQuery(_) => Err(subqueries::recursion()),
            LogicalPlan::TableScan(scan) => {
                Err(refusal(&scan.table_name, "it can read only topics and other views"))
            }
            other => Err(QueryError::unsupported(format!("{} in a materialized view", other.display()))),
        }
    }

    fn projected(&mut self, input: Rows, projection: &logical::Projection) -> Result<Rows> {
        let mut exprs = projection.expr.clone();
        let (input, schema) = self.with_clock_columns(input, &mut exprs, projection.input.schema())?;
        let rows = self.map(&input, formulas(&exprs, &schema)?)?;
        self.times.insert(rows.node, self.times_of(&input, &exprs, &schema));
        Ok(rows)
    }

    fn converted(&mut self, input: &Rows, types: &[DataType]) -> Result<Rows> {
        let converted =
            |(column, data_type): (Formula, &DataType)| Formula { data_type: data_type.clone(), ..column };
        self.map(input, input.columns().into_iter().zip(types).map(converted).collect())
    }

    pub(super) fn filter(&mut self, mut rows: Rows, terms: &[&Expr], schema: &DFSchema) -> Result<Rows> {
        let (timed, plain): (Vec<&Expr>, Vec<&Expr>) = terms.iter().partition(|term| now::is_in(term));
        if let Some(plain) = conjunction(plain.into_iter().cloned()) {
            rows = self.add(Work::Filter(condition(plain, schema)?), vec![rows.node], rows)?;
        }
        timed.into_iter().try_fold(rows, |rows, term| self.timed(rows, term, schema))
    }

    fn join(&mut self, join: &logical::Join) -> Result<Rows> {
        let (left, right, kind) = (self.plan(&join.left)?, self.plan(&join.right)?, join.join_type);
        let route = if join.null_equality == NullEquality::NullEqualsNull {
            Route::ByKey
        } else {
            Route::ByKeyWithoutNulls
        };
        let side =
            |rows: &Rows, key| Arrangement { key, row: rows.columns(), route, ..Arrangement::default() };
        let mut sides = [
            side(&left, formulas(join.on.iter().map(|(own, _)| own), join.left.schema())?),
            side(&right, formulas(join.on.iter().map(|(_, own)| own), join.right.schema())?),
        ];
        let (schema, types) =
            (join.left.schema().join(join.right.schema())?, [&left.types[..], &right.types].concat());
        let range = TimeRange::of(join, &schema).filter(|_| self.has_interval_joins);
        for ((side, input), time) in
            sides.iter_mut().zip([&join.left, &join.right]).zip(range.iter().flat_map(|range| range.times))
        {
            side.order.push(formula(time, input.schema())?);
            side.directions.push(SortOptions::new(false, false));
        }
        let timing = self.join_timing(join, [&left, &right], &sides, range.as_ref());

        let of_pairs = join.filter.clone().filter(|_| kind != JoinType::Inner);
        let of_pairs = of_pairs
            .map(|filter| condition(filter, &schema))
            .transpose()?
            .map(|filter| (filter, schema_of(&types)));
        let mut rows = match kind {
            JoinType::LeftSemi | JoinType::LeftAnti => left.clone(),
            JoinType::RightSemi | JoinType::RightAnti => right.clone(),
            JoinType::LeftMark | JoinType::RightMark => {
                return Err(QueryError::unsupported("this kind of join"));
            }
            _ => Rows {
                types,
                keys: pair_keys([&left, &right], &sides, kind),
                growth: left.growth.max(right.growth),
                ..left
            },
        };
        let only_adds = matches!(kind, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi);
        rows.is_append_only = only_adds && left.is_append_only && right.is_append_only;
        let by = if join.on.is_empty() {
            " without an equality, in one task".to_owned()
        } else {
            shown(join.on.iter().map(|(own, _)| own))
        };
        self.note_state(format!("join{by}"), "the rows of both sides", left.growth.max(right.growth));
        let keeps_null_keys = [&left, &right]
            .map(|side| side.is_append_only && self.keeps_null_keys && timing.expiries.is_empty());
        let operator = Join {
            sides: sides.clone(),
            kind,
            condition: of_pairs,
            keeps_null_keys,
            span: range.map(|range| range.span),
        };
        let rows =
            self.run(operator, &[(&left, &sides[0]), (&right, &sides[1])], &format!("join {kind:?}"), rows)?;
        let rows = self.with_timing(rows, timing)?;
        match join.filter.as_ref().filter(|_| kind == JoinType::Inner) {
            Some(filter) => self.filter(rows, &split_conjunction(filter), &schema),
            None => Ok(rows),
        }
    }

    fn unnest(&mut self, unnest: &logical::Unnest) -> Result<Rows> {
        let rows = self.plan(&unnest.input)?;
        let input = Arrangement { row: rows.columns(), route: Route::Local, ..Arrangement::default() };
        let is_unnested = (0..rows.types.len())
            .map(|column| unnest.list_type_columns.iter().any(|(own, _)| *own == column));
        let keeps_empty = unnest.options.null_handling == NullHandling::PreserveAndExpandEmpty;
        let operator = Unnest { input: input.clone(), is_unnested: is_unnested.collect(), keeps_empty };
        let items = Rows { types: types_of(unnest.schema.as_arrow()), keys: Vec::new(), ..rows };
        let items = self.run(operator, &[(&rows, &input)], "unnest", items)?;
        self.times.insert(items.node, self.common_times(&[rows.node]));
        Ok(items)
    }

    fn alert(&mut self, records: &Rows, name: &str, hold: i64) -> Result<Rows> {
        let time = self.context.zone().data_type();
        if records.types != [JSONB, JSONB, time.clone(), DataType::Int64] {
            return Err(QueryError::unsupported("an alert with this query"));
        }

        let input = Arrangement {
            key: vec![records.column(0)],
            order: vec![records.column(3)],
            directions: vec![SortOptions::default()],
            row: records.columns(),
            route: Route::Local,
        };
        let types = vec![DataType::Utf8, DataType::Utf8, DataType::Utf8, JSONB, JSONB, time.clone(), time];
        let operator = Alert { input: input.clone(), name: name.to_owned(), hold, created: self.context.now };
        self.note_state("alert".to_owned(), "the rows of its view", Growth::Keys);
        self.run(operator, &[(records, &input)], "alert", Rows { types, keys: Vec::new(), ..*records })
    }

    fn check_event_time(&self, rows: &Rows, definition: &Definition) -> Result<()> {
        if self.emit == Emit::OnWindowClose && !rows.is_append_only {
            return Err(refusal(
                "EMIT ON WINDOW CLOSE with this query",
                "no watermark makes its rows final. Declare the source with WATERMARK FOR, group by a window of that column (a session by window_end), and join within an interval or as of a time, before the window. Rows that depend on lead() or now() never become final",
            ));
        }
        if definition.is_distributed && !self.timed_sources.is_empty() {
            return Err(refusal(
                "distributed = true with a watermark",
                "the watermark of all tasks is tracked on a single node",
            ));
        }
        Ok(())
    }

    fn finish(
        mut self,
        rows: Rows,
        names: Vec<String>,
        mut sources: Vec<SourcePlan>,
        definition: &Definition,
    ) -> Result<ViewCircuit> {
        self.check_event_time(&rows, definition)?;
        if definition.is_distributed && !definition.models.is_empty() {
            return Err(refusal(
                "distributed = true with a model",
                "a view that calls a model must run on a single node",
            ));
        }
        for (index, source) in sources.iter_mut().enumerate() {
            source.watermark.take_if(|_| !self.timed_sources.contains(&index));
        }

        let types: Vec<DataType> = rows.types.iter().map(plain_type).collect();
        let rows = self.converted(&rows, &types)?;
        let declared = |name: &String| {
            let missing = || {
                QueryError::new(code::NO_COLUMN, format!("the key column {name} is not a column of the view"))
            };
            names.iter().position(|own| own == name).ok_or_else(missing)
        };
        // A sink makes more of the columns of a key than of its text.
        let cost = |key: &&Vec<usize>| (key.iter().any(|column| names[*column] == "_key"), key.len());
        let keys = match rows.keys.iter().min_by_key(cost) {
            _ if !definition.declared_key.is_empty() => {
                Keys::Columns(definition.declared_key.iter().map(declared).collect::<Result<_>>()?)
            }
            _ if self.emit == Emit::OnWindowClose => Keys::Numbers,
            Some(key) => Keys::Columns(key.clone()),
            None if rows.is_append_only => Keys::Numbers,
            None => Keys::Hashes,
        };
        let key: Option<Vec<String>> = if let Keys::Columns(key) = &keys {
            Some(key.iter().map(|index| names[*index].clone()).collect())
        } else {
            None
        };
        let step = match key.as_deref() {
            None => "result without a key".to_owned(),
            Some([]) => "result of one row".to_owned(),
            Some(key) => format!("result with the key {}", key.join(", ")),
        };
        self.note_state(
            step,
            if keys == Keys::Numbers { "its rows, only in its topic" } else { "its rows" },
            rows.growth,
        );
        let mut shape = Shape {
            columns: names.iter().cloned().zip(types.iter().map(type_json)).collect(),
            key,
            ..Shape::default()
        };
        let _ = write!(self.outline, "{} {keys:?} {}", self.nodes.len(), shape.to_json());
        // An earlier release must not write JSON to its topic.
        self.outline.extend(definition.value_format.map(ottla_sql_state::views::Format::name));
        shape.schemas.clone_from(&definition.shape.schemas);

        let (hops, fingerprint) = (rows.hops + 1, format!("{:016x}", xxh3_64(self.outline.as_bytes())));
        let result = Arc::new(ViewRows {
            names,
            keys,
            order_column: self.emit.is_alert().then_some(alert::KEY_COLUMN),
        });
        self.add(Work::Run(Arc::clone(&result) as _), vec![rows.node], rows)?;
        let definition = Definition { shape, hops, fingerprint, ..definition.clone() };
        Ok(ViewCircuit {
            definition,
            sources,
            nodes: self.nodes,
            rows: result,
            stores: self.stores,
            warnings: self.context.notices.take(),
        })
    }
}

fn source_of(scan: &TableScan) -> Option<usize> {
    Some(source_as_provider(&scan.source).ok()?.downcast_ref::<SourceTable>()?.index)
}

fn projection(scan: &TableScan) -> Vec<usize> {
    scan.projection.clone().unwrap_or_else(|| (0..scan.source.schema().fields().len()).collect())
}

/// The keys of the pairs that a join makes.
fn pair_keys([left, right]: [&Rows; 2], sides: &[Arrangement; 2], kind: JoinType) -> Vec<Vec<usize>> {
    let shifted = |key: &Vec<usize>| key.iter().map(|column| column + left.types.len()).collect::<Vec<_>>();
    let mut keys = Vec::new();
    if matches!(kind, JoinType::Inner | JoinType::Left) && right.is_unique_by(&sides[1].key) {
        keys.extend(left.keys.iter().cloned());
    }
    if matches!(kind, JoinType::Inner | JoinType::Right) && left.is_unique_by(&sides[0].key) {
        keys.extend(right.keys.iter().map(shifted));
    }
    if keys.is_empty() && kind != JoinType::Full {
        keys.extend(
            left.keys
                .iter()
                .flat_map(|own| right.keys.iter().map(|other| [own.clone(), shifted(other)].concat())),
        );
    }
    // In an inner join, either column of an equality may be the one that the query shows.
    for (own, other) in sides[0].key.iter().zip(&sides[1].key).filter(|_| kind == JoinType::Inner) {
        let Some(pair) = column_of(own).zip(column_of(other).map(|column| column + left.types.len())) else {
            continue;
        };
        for (from, to) in [pair, (pair.1, pair.0)] {
            let replaced = |key: &Vec<usize>| {
                key.iter().map(|own| if *own == from { to } else { *own }).collect::<indexmap::IndexSet<_>>()
            };
            let more: Vec<Vec<usize>> = keys
                .iter()
                .map(|key| replaced(key).into_iter().collect())
                .filter(|key| !keys.contains(key))
                .collect();
            keys.extend(more.into_iter().take(KEYS_MAX.saturating_sub(keys.len())));
        }
    }
    keys.truncate(KEYS_MAX);
    keys
}

/// The plan with these expressions as further columns, and the columns.
pub(super) fn with_columns(input: &LogicalPlan, exprs: &mut [&mut Expr]) -> Result<LogicalPlan> {
    let mut computed: Vec<Expr> = Vec::new();
    for expr in exprs.iter_mut().filter(|expr| !matches!(expr, Expr::Column(_) | Expr::Literal(..))) {
        let name = format!("value {}.{}", input.schema().fields().len(), computed.len());
        computed.push(std::mem::replace(*expr, logical::ident(&name)).alias(name));
    }
    plans::extend(input.clone(), computed)
}
