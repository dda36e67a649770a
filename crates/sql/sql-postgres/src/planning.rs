//! Gives the binder the tables and values that a question needs, and starts its plan.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::TreeNode;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::scalar::ScalarValue;
use datafusion::sql::sqlparser::ast::Statement;
use futures_util::TryStreamExt;
use ottla_sql_state::views::Relation;
use pgwire::api::Type;

use crate::answer::{AnswerColumn, Description};
use crate::cancellation::Cancellation;
use crate::catalog;
use crate::dialect::{self, Bound, Known, Need, Parameter, Request, TableFacts, TableName};
use crate::engine::Shared;
use crate::error::{QueryError, Result, code};
use crate::execution::Runner;
use crate::functions::Context;
use crate::models::ModelCall;
use crate::notices::Notices;
use crate::relations::source::SourceSpec;
use crate::relations::statement::RelationStatement;
use crate::settings::Settings;
use crate::statement::{Question, TYPE_LOOKUP};
use crate::topics::{Cluster, Extras, Moment, View, sources};
use crate::views::client::ViewClient;
use crate::views::lookup_plan::lookup_plan;
use crate::views::selection::count_reads;
use crate::views::statement::ViewStatement;

/// The rows that are computed before the client learns the columns. Until then, the question can begin again.
const HELD_BYTES: usize = 1 << 20;

/// How often a question begins again with wider columns. A scan with `LIMIT` may learn them in steps.
const WIDENINGS_MAX: usize = 3;

/// With fewer records, threads cost more than they gain. As in PostgreSQL, tests get them with `debug_parallel_query`.
const PARALLEL_RECORDS_MIN: i64 = 10_000;

/// Plans one question.
pub(crate) struct Planner {
    pub(crate) shared: Arc<Shared>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) moment: Moment,
    pub(crate) context: Context,
    pub(crate) known: Known,
    pub(crate) cancellation: Cancellation,
    /// The sources and topics that a [deployment](crate::declarations) has yet to create, in lowercase. They count as empty.
    pub(crate) planned: BTreeSet<String>,
}

/// A question that runs.
#[derive(Default)]
pub(crate) struct Started {
    pub(crate) columns: Vec<AnswerColumn>,
    pub(crate) fields: Vec<(String, String)>,
    pub(crate) lookup: Option<serde_json::Value>,
    pub(crate) first: Vec<RecordBatch>,
    /// `None` if the first rows are all.
    pub(crate) rest: Option<SendableRecordBatchStream>,
}

impl Started {
    pub(crate) fn of(rows: RecordBatch) -> Self {
        let columns = rows.schema().fields().iter().map(|field| AnswerColumn::of_field(field)).collect();
        Self { columns, first: vec![rows], ..Self::default() }
    }
}

/// The further columns that the topics of a query need.
pub(crate) fn extras(table: &TableName, question: &Question, relations: &[Relation]) -> Extras {
    let is_in_view = |name: &str| {
        relations.iter().any(|relation| relation.topic().is_none() && dialect::mentions(&relation.text, name))
    };
    Extras::mentioned(|name| {
        matches!(table, TableName::Source(..)) || question.mentions(name) || is_in_view(name)
    })
}

impl Planner {
    pub(crate) fn new(
        shared: Arc<Shared>,
        cluster: Arc<Cluster>,
        settings: Settings,
        notices: Notices,
    ) -> Self {
        let moment = Moment::new(Arc::clone(&shared), Arc::clone(&cluster), &settings, notices.clone());
        let context = Context {
            settings: settings.into(),
            now: jiff::Timestamp::now().as_microsecond(),
            tables: Arc::default(),
            is_view: false,
            has_first_view_rules: false,
            notices,
        };
        Self {
            shared,
            cluster,
            moment,
            context,
            known: Known::default(),
            cancellation: Cancellation::default(),
            planned: BTreeSet::new(),
        }
    }

    pub(crate) async fn start(&mut self, question: &Question, parameters: &[Parameter]) -> Result<Started> {
        if parameters.len() < question.parameter_count {
            let missing = format!("there is no value for the parameter ${}", question.parameter_count);
            return Err(QueryError::new(code::PROTOCOL, missing));
        }
        if let Some(statement) = question.view() {
            return Box::pin(self.view_statement(statement, parameters)).await;
        }
        Box::pin(self.start_query(question, parameters)).await
    }

    pub(crate) async fn start_query(
        &mut self,
        question: &Question,
        parameters: &[Parameter],
    ) -> Result<Started> {
        let (mut widenings, mut fields) = (0, Vec::new());
        loop {
            let bound = Box::pin(self.bind(question, parameters, false)).await?;
            fields.extend(self.moment.field_kinds());
            self.moment.warn_of_text_order(|field| bound.ordered_fields.contains(field));
            count_reads(&bound.plan)?;
            let mut runner = self.runner();
            let plan = runner.optimize(&bound.plan)?;
            let mut started = first_rows(&runner, &plan).await;
            let may_have_join =
                |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Join(_)) || question.mentions("join"));
            if started.as_ref().is_err_and(|error| error.code == code::MEMORY)
                && plan.exists(may_have_join)?
                && runner.stop_hash_joins()
            {
                self.moment.notices.forget_counts();
                started = first_rows(&runner, &plan).await;
            }
            if widenings == WIDENINGS_MAX || !self.moment.has_widened() {
                // Nothing would tell the cache that a plain view was replaced.
                let lookup = lookup_plan(question, &bound.plan)
                    .filter(|_| self.known.relations.is_empty() && self.known.models.is_empty());
                return started.map(|(first, rest)| Started {
                    columns: bound.columns,
                    fields,
                    lookup,
                    first,
                    rest,
                });
            }
            widenings += 1;
            drop(started);
            self.begin_again();
        }
    }

    /// `types` are those that the client has named.
    pub(crate) async fn describe(
        &mut self,
        question: &Question,
        mut types: Vec<Option<Type>>,
    ) -> Result<Description> {
        if let Some(ViewStatement::Subscribe { name, filter, .. }) = question.view() {
            return Box::pin(self.describe_subscription(name, filter.as_deref(), types)).await;
        }
        if let Some(ViewStatement::Relation(RelationStatement::Insert(insert))) = question.view() {
            self.insert_target(&insert.table).await?;
        } else if let Some(statement) = question.view() {
            let columns = if statement.tag().is_some() {
                Vec::new()
            } else {
                Box::pin(self.view_statement(statement, &[])).await?.columns
            };
            return Ok(Description { columns, ..Description::default() });
        }
        if question.mentions(TYPE_LOOKUP) {
            types = vec![Some(Type::OID_ARRAY)];
        }
        types.resize(types.len().max(question.parameter_count), None);
        loop {
            let null = |known: &Option<Type>| Parameter {
                postgres_type: known.clone().unwrap_or(Type::TEXT),
                text: None,
            };
            let nulls: Vec<_> = types.iter().map(null).collect();
            let bound = Box::pin(self.bind(question, &nulls, true)).await?;
            if !types.contains(&None) {
                return Ok(Description {
                    parameters: types.into_iter().flatten().collect(),
                    columns: bound.columns,
                    fields: self.moment.field_kinds(),
                    lookup: None,
                });
            }
            // The first plan tells the types of open parameters. The plan with those types has the columns of a real run.
            types
                .iter_mut()
                .zip(bound.parameters)
                .for_each(|(known, inferred)| _ = known.get_or_insert(inferred));
        }
    }

    pub(crate) async fn bind(
        &mut self,
        question: &Question,
        parameters: &[Parameter],
        is_described: bool,
    ) -> Result<Bound> {
        let (statement, mut searched) = (dialect::parse(&question.text)?, Vec::new());
        loop {
            let request = Request {
                statement: &statement,
                parameters,
                is_described,
                context: &self.context,
                known: &self.known,
            };
            match dialect::bind(&request)? {
                Ok(bound) => return Ok(bound),
                Err(Need::Table(name)) => {
                    // A query of a known view lists no names, unless that view has gone.
                    let was_view = |moment: &Moment| matches!(&name, TableName::Topic(name, View::Named) if moment.was_view(name));
                    let mut table = None;
                    if was_view(&self.moment) {
                        let read = Box::pin(self.table(&name, question, &statement, parameters)).await;
                        table = was_view(&self.moment).then_some(read);
                    }
                    let (table, facts) = match table {
                        Some(table) => table?,
                        None if let Some(relation) = self.relation_for(&name).await? => {
                            self.known.tables.clear();
                            self.known.relations.push(relation);
                            continue;
                        }
                        None => Box::pin(self.table(&name, question, &statement, parameters)).await?,
                    };
                    self.known.tables.push((name, table, facts));
                }
                Err(Need::Value(text, plan)) => {
                    let runner = self.runner();
                    let rows = runner.collect(&runner.optimize(&plan)?).await?;
                    let row = rows.iter().find(|batch| batch.num_rows() > 0);
                    let row =
                        row.ok_or_else(|| QueryError::new(code::INTERNAL, "a constant has no value"))?;
                    self.known.values.insert(text, ScalarValue::try_from_array(row.column(0), 0)?);
                }
                Err(Need::Model(usage)) => {
                    let call = ModelCall::new(ViewClient(&self.cluster).model(&usage).await?, &self.context)?;
                    self.known
                        .models
                        .push(call.with_server(Arc::clone(&self.cluster), self.cancellation.clone()));
                }
                Err(Need::Kept(name)) => _ = self.known.kept.insert(name),
                Err(Need::TableNames) => {
                    drop(self.context.tables.set(catalog::oids(self.moment.table_names().await?)))
                }
                Err(Need::Field(name, error)) => {
                    if searched.contains(&name) || !self.moment.search_field(&name).await? {
                        return Err(error);
                    }
                    searched.push(name);
                    self.begin_again();
                }
            }
        }
    }

    pub(crate) async fn relation_for(&self, table: &TableName) -> Result<Option<Relation>> {
        match table {
            TableName::OfDatabase(name) if self.of_database(name).await? != *name => Ok(None),
            TableName::Topic(name, _) | TableName::OfDatabase(name) => {
                // A deployment that is being checked may replace the stored one.
                let is_planned = |relation: &&Relation| {
                    relation.name == *name && self.planned.contains(&name.to_lowercase())
                };
                match self.known.relations.iter().find(is_planned) {
                    Some(planned) => Ok(Some(planned.clone())),
                    None => self.moment.relation(name).await,
                }
            }
            TableName::Catalog(..) | TableName::Source(..) => Ok(None),
        }
    }

    async fn table(
        &self,
        name: &TableName,
        question: &Question,
        statement: &Statement,
        parameters: &[Parameter],
    ) -> Result<(Arc<dyn TableProvider>, TableFacts)> {
        if let TableName::Source(name, _) | TableName::Topic(name, _) = name
            && self.planned.contains(&name.to_lowercase())
        {
            let source = self.known.relations.iter().find(|relation| relation.name == *name);
            let spec = source.map(|source| SourceSpec::parse(&source.text)).transpose()?;
            return sources::without_records(&spec.unwrap_or_default(), &self.context);
        }

        let extras = extras(name, question, &self.known.relations);
        match name {
            TableName::Source(name, records) => self.moment.table(name, records.view(), extras).await,
            TableName::Topic(name, view) => {
                self.moment.table_or_view(name, *view, extras, &self.context).await
            }
            TableName::OfDatabase(name) => {
                self.moment
                    .table_or_view(&self.of_database(name).await?, View::Named, extras, &self.context)
                    .await
            }
            TableName::Catalog(schema, name) => catalog::table(
                schema,
                name,
                dialect::only_table(statement, parameters),
                &self.moment,
                &self.context,
            )
            .await
            .map(|table| (table, TableFacts::default())),
        }
    }

    /// The table that `database.public.name` stands for.
    pub(crate) async fn of_database(&self, name: &str) -> Result<String> {
        let dotted = format!("{}.public.{name}", self.context.settings.database);
        Ok(if self.moment.has_table(&dotted).await? { dotted } else { name.to_owned() })
    }

    /// Looks at the topics again, with what has been learnt about their columns.
    pub(crate) fn begin_again(&mut self) {
        let notices = self.moment.notices.clone();
        notices.take();
        self.moment =
            Moment::new(Arc::clone(&self.shared), Arc::clone(&self.cluster), &self.context.settings, notices);
        let Known { relations, models, .. } = std::mem::take(&mut self.known);
        self.known = Known { relations, models, ..Known::default() };
    }

    pub(crate) fn runner(&self) -> Runner {
        let runner = Runner::new(
            &self.shared,
            self.context.zone(),
            self.moment.record_bytes(),
            self.cancellation.clone(),
        );
        let runner = if self.known.models.is_empty() { runner } else { runner.with_projections_in_place() };

        let tables = &self.known.tables;
        if !tables.is_empty() && tables.iter().all(|(name, ..)| matches!(name, TableName::Catalog(..))) {
            runner.with_one_thread().with_joins_as_written()
        } else if self.moment.record_count() >= PARALLEL_RECORDS_MIN
            || self.context.settings.get("debug_parallel_query") == Ok("on")
        {
            runner
        } else {
            runner.with_one_thread()
        }
    }
}

async fn first_rows(
    runner: &Runner,
    plan: &LogicalPlan,
) -> Result<(Vec<RecordBatch>, Option<SendableRecordBatchStream>)> {
    let (mut batches, mut first, mut bytes) = (runner.stream(plan).await?, Vec::new(), 0);
    while let Some(batch) = batches.try_next().await? {
        if batch.num_rows() > 0 {
            bytes += batch.get_array_memory_size() + batch.num_rows();
            let is_explained = matches!(plan, LogicalPlan::Explain(_) | LogicalPlan::Analyze(_));
            first.push(if is_explained { without_null_characters(&batch)? } else { batch });
        }
        if bytes > HELD_BYTES {
            return Ok((first, Some(batches)));
        }
    }
    Ok((first, None))
}

/// The names of internal columns have a null character, at which a client would cut the text of a plan.
fn without_null_characters(plans: &RecordBatch) -> Result<RecordBatch> {
    let printable = |texts: &ArrayRef| -> ArrayRef {
        Arc::new(
            texts
                .as_string::<i32>()
                .iter()
                .map(|text| Some(text?.replace('\0', "#")))
                .collect::<StringArray>(),
        )
    };
    Ok(RecordBatch::try_new(plans.schema(), plans.columns().iter().map(printable).collect())?)
}
