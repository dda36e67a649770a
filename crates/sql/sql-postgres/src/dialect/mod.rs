//! Binds PostgreSQL's SQL: finds the meaning of each name and the type of each value, and builds a plan of DataFusion.
//!
//! DataFusion's own planner has other rules for both, and knows columns by names that may repeat. In the plans made here each column
//! has a name of its own, such as `id#7`, each operand has the type that its operator needs, and no subquery is left.

mod aggregates;
mod arrival;
mod as_of;
mod calls;
mod expression;
mod from;
mod grammar;
mod insert;
mod matches;
pub(crate) mod models;
mod names;
pub(crate) mod plans;
mod query;
mod relations;
pub(crate) mod rules;
mod scope;
mod select;
mod subqueries;
mod time_windows;
mod windows;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ident};
use datafusion::scalar::ScalarValue;
use datafusion::sql::sqlparser::ast::{self, Statement};
use ottla_sql_state::views::{ModelUse, Relation};
use pgwire::api::Type;

pub(crate) use self::from::RECORD_COLUMNS;
pub(crate) use self::grammar::{parse, parse_with};
pub(crate) use self::names::{only_table, type_parts};
use self::query::{CommonTable, Rows};
pub(crate) use self::relations::{EVENT_TIME, event_time, mentions};
use self::scope::{Capture, Level};
use crate::answer::AnswerColumn;
use crate::cells::postgres_type;
use crate::error::{QueryError, Result, code};
use crate::functions::{Context, Mark, Typed, system};
use crate::statement::refusal;
use crate::topics::View;

/// The value for a `$n`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Parameter {
    pub(crate) postgres_type: Type,
    /// Its text; `None` for null.
    pub(crate) text: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TableName {
    Topic(String, View),
    /// A name after that of the database and `public`.
    OfDatabase(String),
    /// A schema, and a table of it.
    Catalog(String, String),
    /// The records behind a declared source.
    Source(String, Records),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Records {
    Of(View),
    /// Only a materialized view reads these as a table.
    Late,
}

impl Records {
    pub(crate) const fn view(self) -> View {
        if let Self::Of(view) = self { view } else { View::Named }
    }
}

/// What the schema of a table does not tell.
#[derive(Debug, Default)]
pub(crate) struct TableFacts {
    /// Each is some columns that tell its rows apart.
    pub(crate) keys: Vec<Vec<String>>,
    pub(crate) nested: crate::topics::nested::Members,
}

/// What the binder cannot find out by itself. It is run again once this is [`Known`].
pub(crate) enum Need {
    Table(TableName),
    Model(ModelUse),
    /// The value of an expression with this text, which the plan computes.
    Value(String, Box<LogicalPlan>),
    /// The rows of the `WITH` query with this name must be computed once, and kept.
    Kept(String),
    /// [`Context::tables`]
    TableNames,
    /// A field that the samples of the topics lack. The error counts if no topic has it.
    Field(String, QueryError),
}

#[derive(Default)]
pub(crate) struct Known {
    pub(crate) tables: Vec<(TableName, Arc<dyn TableProvider>, TableFacts)>,
    pub(crate) relations: Vec<Relation>,
    pub(crate) models: Vec<crate::models::ModelCall>,
    pub(crate) values: HashMap<String, ScalarValue>,
    pub(crate) kept: HashSet<String>,
}

/// A statement with all that it is bound to.
pub(crate) struct Request<'a> {
    pub(crate) statement: &'a Statement,
    pub(crate) parameters: &'a [Parameter],
    /// Whether only the types of the parameters are known.
    pub(crate) is_described: bool,
    pub(crate) context: &'a Context,
    pub(crate) known: &'a Known,
}

pub(crate) struct Bound {
    pub(crate) plan: LogicalPlan,
    pub(crate) columns: Vec<AnswerColumn>,
    /// The type that each parameter has, or that its first place needs.
    pub(crate) parameters: Vec<Type>,
    /// The fields whose order as texts decides the answer.
    pub(crate) ordered_fields: HashSet<String>,
    /// For each column.
    pub(crate) marks: Vec<Mark>,
    /// The names in the plain views that the statement itself reads.
    pub(crate) inputs: BTreeSet<String>,
}

struct Binder<'a> {
    context: &'a Context,
    known: &'a Known,
    is_described: bool,
    parameters: Vec<Typed>,
    need: Option<Need>,
    /// The queries around the current expression, outermost first.
    levels: Vec<Level>,
    captures: Vec<Capture>,
    common_tables: Vec<CommonTable>,
    /// The number in the last name of a column.
    count: usize,
    /// Expressions around the current one.
    depth: usize,
    /// For each column that has a field of a table as it is, the name of that field.
    fields: HashMap<String, String>,
    ordered_fields: HashSet<String>,
    marks: Vec<Mark>,
    arrivals: Vec<arrival::TimeColumn>,
    /// The keys of tables, each with all columns of its table.
    keys: Vec<(Vec<Expr>, Vec<Expr>)>,
    /// The statement and the plain views around the current expression, each with its name and text.
    texts: Vec<(String, String)>,
    view_uses: usize,
    inputs: BTreeSet<String>,
}

pub(crate) fn bind(request: &Request<'_>) -> Result<Result<Bound, Need>> {
    let Request { statement, parameters, is_described, context, known } = *request;
    let mut binder = Binder {
        is_described,
        parameters: parameters.iter().map(|parameter| parameter.value(context)).collect::<Result<_>>()?,
        texts: Vec::from_iter(known.relations.first().map(|_| (String::new(), statement.to_string()))),
        ..Binder::new(context, known)
    };
    let (plan, columns) = match binder.statement(statement) {
        Ok(bound) => bound,
        Err(error) => return binder.need.map(Err).ok_or(error),
    };
    let inferred = |(value, parameter): (&Typed, &Parameter)| match &value.mark {
        Mark::Untyped(noted) if let Some(data_type) = noted.get() => postgres_type(data_type),
        _ => parameter.postgres_type.clone(),
    };
    let parameters = binder.parameters.iter().zip(parameters).map(inferred).collect();
    Ok(Ok(Bound {
        plan,
        columns,
        parameters,
        ordered_fields: binder.ordered_fields,
        marks: binder.marks,
        inputs: binder.inputs,
    }))
}

impl Parameter {
    /// A text takes the type that its place needs, since drivers send many values as texts.
    fn value(&self, context: &Context) -> Result<Typed> {
        if self.text.as_ref().is_some_and(|text| text.contains('\0')) {
            return Err(QueryError::new(code::DATA, "a parameter cannot contain a null character"));
        }
        let value = Typed::untyped(self.text.clone());
        match context.type_named(self.postgres_type.name()) {
            None | Some(DataType::Utf8) => Ok(value),
            Some(DataType::List(item)) if item.data_type().is_decimal() => context.numerics(value),
            Some(DataType::Decimal128(..)) => context.numeric(value),
            Some(data_type) => context.cast(value, &data_type),
        }
    }
}

impl<'a> Binder<'a> {
    fn new(context: &'a Context, known: &'a Known) -> Self {
        Self {
            context,
            known,
            is_described: false,
            parameters: Vec::new(),
            need: None,
            levels: Vec::new(),
            captures: Vec::new(),
            common_tables: Vec::new(),
            count: 0,
            depth: 0,
            fields: HashMap::new(),
            ordered_fields: HashSet::new(),
            marks: Vec::new(),
            arrivals: Vec::new(),
            keys: Vec::new(),
            texts: Vec::new(),
            view_uses: 0,
            inputs: BTreeSet::new(),
        }
    }

    fn answer(&mut self, rows: Rows) -> Result<(LogicalPlan, Vec<AnswerColumn>)> {
        let mut exprs = Vec::new();
        let mut columns = Vec::new();
        for column in &rows.columns {
            let value = self.shown(column.value.clone())?;
            self.marks.push(value.mark.clone());
            columns.push(AnswerColumn::new(&column.name, &value.data_type, &value.mark));
            self.computed(&column.name, &value, &mut exprs);
        }
        Ok((plans::project(self.sorted(rows.plan, &rows.order)?, exprs)?, columns))
    }

    fn statement(&mut self, statement: &Statement) -> Result<(LogicalPlan, Vec<AnswerColumn>)> {
        match statement {
            Statement::Query(query) => self.query(query).and_then(|rows| self.answer(rows)),
            Statement::Insert(insert) => self.inserted(insert).and_then(|rows| self.answer(rows)),
            Statement::Explain { analyze, verbose, statement, options, .. }
                if matches!(**statement, Statement::Query(_)) =>
            {
                let is_on = |option: &ast::UtilityOption| {
                    !option
                        .arg
                        .as_ref()
                        .is_some_and(|value| ["false", "off"].contains(&&*value.to_string().to_lowercase()))
                };
                let has = |name: &str| {
                    options
                        .iter()
                        .flatten()
                        .any(|option| option.name.value.eq_ignore_ascii_case(name) && is_on(option))
                };
                let plan = LogicalPlanBuilder::from(self.statement(statement)?.0);
                let plan = plan.explain(*verbose || has("verbose"), *analyze || has("analyze"))?.build()?;
                let columns =
                    plan.schema().fields().iter().map(|field| AnswerColumn::of_field(field)).collect();
                Ok((plan, columns))
            }
            Statement::Explain { statement, .. } => self.statement(statement),
            other => Err(refusal(other.to_string().split(' ').next().unwrap_or_default())),
        }
    }

    /// A value as an answer has it.
    fn shown(&self, value: Typed) -> Result<Typed> {
        match value.mark {
            Mark::Padded(length) => self.context.apply("rpad", vec![value, Typed::constant(length as i64)]),
            _ => Ok(system::named(self.context, value)),
        }
    }

    /// Ends this run of the binder.
    fn needs<T>(&mut self, need: Need) -> Result<T> {
        self.need = Some(need);
        Err(QueryError::new(code::INTERNAL, "internal error: the binder is missing a table or a value"))
    }

    /// The value of an expression that uses no column.
    fn constant(&mut self, written: &ast::Expr, data_type: &DataType) -> Result<Typed> {
        let outer = (std::mem::take(&mut self.levels), std::mem::take(&mut self.captures));
        let value =
            self.within(Level::of_clause(Default::default(), "a constant"), |binder| binder.expr(written))?;
        (self.levels, self.captures) = outer;
        let value = self.context.cast(value, data_type)?;
        let text = format!("{written} {data_type}");
        match self.known.values.get(&text) {
            _ if value.literal().is_some() => Ok(value),
            Some(known) => Ok(Typed::constant(known.clone())),
            None => self.needs(Need::Value(
                text,
                plans::project(plans::unit(), vec![value.expr.alias("value")])?.into(),
            )),
        }
    }

    /// A name that no other column has.
    fn fresh(&mut self, name: &str) -> String {
        self.count += 1;
        format!("{name:.40}#{}", self.count)
    }

    /// Adds a value to the expressions of a projection, and returns its column.
    fn computed(&mut self, name: &str, value: &Typed, exprs: &mut Vec<Expr>) -> Typed {
        let own = self.fresh(name);
        if let Some(field) = self.field_of(value) {
            self.fields.insert(own.clone(), field);
        }
        exprs.push(value.expr.clone().alias(&own));
        value.with_expr(ident(own))
    }

    fn field_of(&self, value: &Typed) -> Option<String> {
        self.fields.get(&value.expr.try_as_col()?.name).cloned()
    }

    /// Notes that the answer depends on the order of a value.
    fn note_order(&mut self, value: &Typed) {
        if let Mark::Misordered(warning) = &value.mark {
            self.context.notices.add(&**warning);
        }
        self.ordered_fields.extend(self.field_of(value).filter(|_| value.data_type == DataType::Utf8));
    }
}
