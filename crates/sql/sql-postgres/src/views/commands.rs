//! Runs the statements about materialized views for a session.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, StringArray};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode;
use datafusion::datasource::provider_as_source;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures_util::{StreamExt, TryFutureExt};
use ottla_sql_state::views::{Definition, ViewSource};
use pgwire::api::Type;

use super::change_filter::{ChangeFilter, RowCondition, Tested};
use super::circuit::ViewCircuit;
use super::client::{ListedView, ViewClient, ViewDescription};
use super::compile::{condition, session_json};
use super::json::Fields;
use super::selection::Selection;
use super::statement::is_same_query;
use super::statement::{CreateView, ViewStatement, quoted};
use super::subscription::Subscription;
use super::transaction::no_rename;
use super::{refusal, source};
use crate::answer::Description;
use crate::dialect::{Need, Parameter, TableName};
use crate::error::{QueryError, Result, code};
use crate::execution::Runner;
use crate::planning::{Planner, Started, extras};
use crate::statement::Question;
use crate::topics::{View, nested};

/// The rows of a view are not sampled, so the batches of a snapshot are sized for wide ones.
const SNAPSHOT_ROW_BYTES: usize = 8 << 10;

/// The filter of one subscription may take this fraction of the memory of queries.
const FILTER_SHARES: usize = 4;

fn explained(circuit: &ViewCircuit) -> Result<Started> {
    circuit.explained().map(Started::of)
}

fn shown_models(models: &[ListedView]) -> Result<Started> {
    let columns = [
        ("name", "name"),
        ("provider", "PROVIDER"),
        ("model", "MODEL"),
        ("features", "INPUT"),
        ("tokens_today", "tokensToday"),
        ("problem", "problem"),
    ];
    let column = |(name, member)| {
        (name, Arc::new(StringArray::from_iter_values(models.iter().map(|model| model.text(member)))) as _)
    };
    Ok(Started::of(RecordBatch::try_from_iter(columns.map(column))?))
}

fn drop_unused_members(source: &mut ViewSource, definition: &Definition) {
    let texts = definition.relations.iter().map(|relation| &relation.text).chain([&definition.query]);
    let text = texts.map(|text| text.to_lowercase()).collect::<String>();
    if let Some(members) = source.layout.get_mut("nested").and_then(serde_json::Value::as_object_mut) {
        nested::retain(members, &|name| text.contains(&name.to_lowercase()));
    }
}

fn unsupported_filter() -> QueryError {
    let message = "the condition of SUBSCRIBE must depend only on the row; for now() or a subquery, subscribe to a view with that condition";
    QueryError::new(code::UNSUPPORTED, message)
}

/// A query with the condition of a subscription.
fn filter_query(view: &str, filter: &str) -> Result<Question> {
    if Question::new(&format!("({filter}\n)"))?.mentions("select") {
        return Err(unsupported_filter());
    }
    Question::new(&format!("SELECT 1 FROM {} WHERE ({filter}\n)", quoted(view)))
}

impl Planner {
    pub(crate) async fn view_statement(
        &mut self,
        statement: &ViewStatement,
        parameters: &[Parameter],
    ) -> Result<Started> {
        let (cluster, notices) = (Arc::clone(&self.cluster), self.moment.notices.clone());
        let server = ViewClient(&cluster);
        match statement {
            ViewStatement::Create(view) => {
                let ViewCircuit { definition, warnings, .. } = self.circuit_or_stored(view).await?;
                warnings.into_iter().for_each(|warning| notices.add(warning));
                server.create(view, &definition, &notices).await?;
            }
            ViewStatement::Drop { names, if_exists, cascades } => {
                for name in names.iter().filter(|_| !if_exists) {
                    self.check_dialect(name).await?;
                }
                server
                    .change(
                        "drop",
                        serde_json::json!({ "names": names, "ifExists": if_exists, "cascade": cascades }),
                        &notices,
                    )
                    .await?
            }
            ViewStatement::Refresh(name) => server.wait(name, None, &notices).await?,
            ViewStatement::Rename { from, .. } => return Err(no_rename(from)),
            ViewStatement::ExplainCreate(view) => return explained(&self.circuit_or_stored(view).await?),
            ViewStatement::Explain(name) => {
                let hidden = || {
                    QueryError::new(
                        code::DENIED,
                        format!("the plan of {name} refers to topics that you do not have permission to see"),
                    )
                };
                return explained(&ViewCircuit::new(
                    self.described(name).await?.definition.as_ref().ok_or_else(hidden)?,
                )?);
            }
            ViewStatement::Subscribe { name, has_snapshot, has_progress, filter } => {
                return Box::pin(self.subscribe(
                    name,
                    (*has_snapshot, *has_progress),
                    filter.as_deref(),
                    parameters,
                ))
                .await;
            }
            ViewStatement::Relation(statement) => {
                return Box::pin(self.relation_statement(statement, parameters, false)).await;
            }
            ViewStatement::ExplainRelation(statement) => {
                return Box::pin(self.relation_statement(statement, parameters, true)).await;
            }
            ViewStatement::ShowCreate(name) => return Box::pin(self.show_create(name)).await,
            ViewStatement::ShowModels => return shown_models(&server.models().await?),
            ViewStatement::Index(statement) => server.change_index(statement, &notices).await?,
        }
        Ok(Started::default())
    }

    async fn check_dialect(&self, name: &str) -> Result<()> {
        if self.moment.is_of_ksqldb(name).await? && self.moment.view(name).await?.is_none() {
            return Err(QueryError::new(
                code::NO_TABLE,
                format!(
                    "{name} was created in ksqlDB's dialect, so only SELECT works on it here; use ottla sql to drop it, describe it, or follow it with EMIT CHANGES"
                ),
            ));
        }
        Ok(())
    }

    pub(crate) async fn described(&self, name: &str) -> Result<Arc<ViewDescription>> {
        let missing = || {
            QueryError::new(
                code::INVALID,
                format!("{name} is not a materialized view; SHOW MATERIALIZED VIEWS lists them"),
            )
        };
        let view = self.moment.view(name).await?;
        if view.is_none() {
            self.check_dialect(name).await?;
        }
        if view.is_none()
            && self.moment.relation(name).await?.is_none()
            && !self.moment.has_table(name).await?
        {
            return Err(QueryError::new(
                code::NO_TABLE,
                format!("relation \"{name}\" does not exist; SHOW MATERIALIZED VIEWS lists the views"),
            ));
        }
        view.ok_or_else(missing)
    }

    /// The sources of an unchanged view may no longer have the records that show their columns.
    async fn circuit_or_stored(&mut self, view: &CreateView) -> Result<ViewCircuit> {
        match self.circuit(view).await {
            Err(error) => ViewCircuit::new(&self.unchanged(view).await.ok_or(error)?),
            planned => planned,
        }
    }

    /// The stored definition, if a statement only repeats it.
    async fn unchanged(&self, view: &CreateView) -> Option<Definition> {
        let stored = self.moment.view(&view.name).await.ok()??.definition.clone()?;
        let is_same = (view.replaces || view.if_not_exists)
            && !view.discards_history
            && stored.emit == view.emit
            && stored.relations.is_empty()
            && is_same_query(&stored.query, &view.query)
            && (&stored.column_names, &stored.declared_key, stored.is_distributed, stored.value_format)
                == (&view.columns, &view.key, view.is_distributed, view.value_format);
        is_same.then_some(stored)
    }

    /// Plans a new view, with the columns that its sources have now.
    pub(crate) async fn circuit(&mut self, view: &CreateView) -> Result<ViewCircuit> {
        let (question, mut searched) = (Question::new(&view.query)?, Vec::new());
        if let Some(watched) = &view.watched
            && self.described(watched).await?.shape.key.is_none()
        {
            return Err(QueryError::new(
                code::INVALID,
                format!(
                    "an alert requires a view with a key, but {watched} has none; create that view WITH (key = 'columns')"
                ),
            ));
        }

        let mut definition = Definition {
            name: view.name.clone(),
            query: view.query.clone(),
            column_names: view.columns.clone(),
            declared_key: view.key.clone(),
            is_distributed: view.is_distributed,
            value_format: view.value_format,
            session: session_json(&self.context),
            emit: view.emit,
            ..Definition::default()
        };
        loop {
            match ViewCircuit::planned(&definition)? {
                Ok(_) if definition.sources.is_empty() => {
                    return Err(refusal("a query without a topic", "its result would never change"));
                }
                Ok(circuit) => return Ok(circuit),
                Err(Need::Table(name)) if let Some(relation) = self.relation_for(&name).await? => {
                    definition.sources.clear();
                    definition.relations.push(relation);
                }
                Err(Need::Table(name)) => {
                    let written = source::written(&name)?;
                    let extras = extras(&name, &question, &definition.relations);
                    let (name, records) = match name {
                        TableName::Topic(name, records) => (name, records),
                        TableName::Source(name, records) => (name, records.view()),
                        TableName::OfDatabase(name) | TableName::Catalog(_, name) => {
                            (self.of_database(&name).await?, View::Named)
                        }
                    };
                    let mut source =
                        Box::pin(self.moment.view_source(&name, records, extras, written)).await?;
                    drop_unused_members(&mut source, &definition);
                    definition.sources.push(source);
                }
                Err(Need::Model(usage)) => {
                    definition.models.push(ViewClient(&self.cluster).model(&usage).await?)
                }
                Err(Need::Field(name, error)) => {
                    if searched.contains(&name) || !self.moment.search_field(&name).await? {
                        return Err(error);
                    }
                    searched.push(name);
                    definition.sources.clear();
                    self.begin_again();
                }
                Err(_) => return Err(source::not_constant()),
            }
        }
    }

    /// The columns of a subscription, and the types of its parameters.
    pub(crate) async fn describe_subscription(
        &mut self,
        name: &str,
        filter: Option<&str>,
        types: Vec<Option<Type>>,
    ) -> Result<Description> {
        let view = self.described(name).await?;
        let parameters = match filter {
            Some(filter) => {
                Box::pin(self.describe(&filter_query(&view.name, filter)?, types)).await?.parameters
            }
            None => Vec::new(),
        };

        let subscription = Subscription::new(Arc::clone(&self.cluster), view, &self.context)?;
        Ok(Description { parameters, columns: subscription.columns(), ..Description::default() })
    }

    async fn row_condition(
        &mut self,
        view: &ViewDescription,
        fields: Fields,
        filter: &str,
        parameters: &[Parameter],
    ) -> Result<RowCondition> {
        // Otherwise now() would be the time of this statement for ever.
        self.context.is_view = true;
        let bound = Box::pin(self.bind(&filter_query(&view.name, filter)?, parameters, false)).await?;
        let plan = self.runner().optimize(&bound.plan)?;
        if plan.exists(|node| Ok(matches!(node, LogicalPlan::EmptyRelation(_))))? {
            return Ok(RowCondition {
                formula: condition(lit(false), &DFSchema::empty())?,
                fields,
                tested: Tested::Keys,
            });
        }

        let selection = Selection::of(&plan).ok_or_else(unsupported_filter)?;
        let key = view.shape.key.as_deref().unwrap_or_default();
        let is_of_key =
            selection.conditions.iter().flat_map(Expr::column_refs).all(|column| key.contains(&column.name));
        let of_rows = if view.only_appends { Tested::AppendedRows } else { Tested::ChangingRows };
        let tested = if is_of_key { Tested::Keys } else { of_rows };
        Ok(RowCondition {
            formula: selection.condition().ok_or_else(unsupported_filter)?,
            fields: selection.table.fields,
            tested,
        })
    }

    async fn subscribe(
        &mut self,
        name: &str,
        (has_snapshot, has_progress): (bool, bool),
        filter: Option<&str>,
        parameters: &[Parameter],
    ) -> Result<Started> {
        let view = self.described(name).await?;
        let mut subscription =
            Subscription::new(Arc::clone(&self.cluster), Arc::clone(&view), &self.context)?;
        let condition = match filter {
            Some(filter) => {
                Some(self.row_condition(&view, subscription.fields.clone(), filter, parameters).await?)
            }
            None => None,
        };
        subscription.filter = condition.clone().map(|condition| {
            ChangeFilter::new(
                condition,
                MemoryConsumer::new("the filter of SUBSCRIBE").register(&self.shared.environment.memory_pool),
                self.shared.limits.memory_bytes / FILTER_SHARES,
            )
        });

        let (records, mut follower) = self.moment.follow_view(&view).await?;
        if has_progress {
            follower.report_progress();
        }
        let mut snapshot = None;
        if has_snapshot
            || condition.as_ref().is_some_and(|condition| condition.tested == Tested::ChangingRows)
        {
            let runner =
                Runner::new(&self.shared, self.context.zone(), SNAPSHOT_ROW_BYTES, self.cancellation.clone())
                    .with_one_thread();
            let plan = runner.optimize(
                &LogicalPlanBuilder::scan("records", provider_as_source(records), None)?.build()?,
            )?;
            let shared = Arc::clone(&self.shared);
            let query = async move {
                let records = runner.stream(&plan).await?;
                let Some(condition) = condition else { return Ok(records) };
                let schema = records.schema();
                Ok(Box::pin(RecordBatchStreamAdapter::new(
                    schema,
                    records.map(move |records| Ok(condition.select(&records?)?)),
                )))
            };
            let taken = async move { shared.snapshots.take(&view.name, query).await };
            snapshot = Some(taken.try_flatten_stream().boxed());
        }

        let columns = subscription.columns();
        Ok(Started {
            columns,
            rest: Some(subscription.stream(snapshot, has_snapshot, follower)),
            ..Started::default()
        })
    }
}
