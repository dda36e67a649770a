//! Runs the statements about materialized views for a session.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::LogicalPlanBuilder;
use futures_util::{StreamExt, TryFutureExt};
use ottla_sql_state::views::Definition;

use super::circuit::ViewCircuit;
use super::client::{ViewClient, ViewDescription};
use super::compile::session_json;
use super::statement::{CreateView, ViewStatement};
use super::subscription::Subscription;
use super::transaction::no_rename;
use super::{refusal, source};
use crate::answer::AnswerColumn;
use crate::dialect::{Need, TableName};
use crate::error::{QueryError, Result, code};
use crate::execution::Runner;
use crate::planning::{Planner, Started};
use crate::statement::Question;
use crate::topics::{Extras, View};

/// The rows of a view are not sampled, so the batches of a snapshot are sized for wide ones.
const SNAPSHOT_ROW_BYTES: usize = 8 << 10;

fn explained(circuit: &ViewCircuit) -> Result<Started> {
    let rows: RecordBatch = circuit.explained()?;
    let columns = rows.schema().fields().iter().map(|field| AnswerColumn::of_field(field)).collect();
    Ok(Started { columns, fields: Vec::new(), first: vec![rows], rest: None })
}

impl Planner {
    pub(crate) async fn view_statement(&mut self, statement: &ViewStatement) -> Result<Started> {
        let (cluster, notices) = (Arc::clone(&self.cluster), self.moment.notices.clone());
        let server = ViewClient(&cluster);
        match statement {
            ViewStatement::Create(view) => {
                let circuit = self.circuit(view).await?;
                server.create(view, &circuit.definition, &notices).await?;
            }
            ViewStatement::Drop { names, if_exists, cascades } => {
                server.drop(names, *if_exists, *cascades, &notices).await?
            }
            ViewStatement::Refresh(name) => server.wait(name, &notices).await?,
            ViewStatement::Rename { from, .. } => return Err(no_rename(from)),
            ViewStatement::ExplainCreate(view) => return explained(&self.circuit(view).await?),
            ViewStatement::Explain(name) => {
                let hidden = || {
                    QueryError::new(
                        code::DENIED,
                        format!("the plan of {name} names topics that you may not see"),
                    )
                };
                return explained(&ViewCircuit::new(
                    self.described(name).await?.definition.as_ref().ok_or_else(hidden)?,
                )?);
            }
            ViewStatement::Subscribe { name, has_snapshot } => {
                return self.subscribe(name, *has_snapshot).await;
            }
        }
        Ok(Started { columns: Vec::new(), fields: Vec::new(), first: Vec::new(), rest: None })
    }

    async fn described(&self, name: &str) -> Result<Arc<ViewDescription>> {
        let missing = || {
            QueryError::new(
                code::INVALID,
                format!("{name} is no materialized view; SHOW MATERIALIZED VIEWS lists them"),
            )
        };
        self.moment.view(name).await?.ok_or_else(missing)
    }

    /// Plans a new view, with the columns that its sources have now.
    pub(super) async fn circuit(&mut self, view: &CreateView) -> Result<ViewCircuit> {
        let (question, mut searched) = (Question::new(&view.query)?, Vec::new());
        let extras = Extras::mentioned(|name| question.mentions(name));
        let mut definition = Definition {
            name: view.name.clone(),
            query: view.query.clone(),
            column_names: view.columns.clone(),
            declared_key: view.key.clone(),
            session: session_json(&self.context),
            ..Definition::default()
        };
        loop {
            match ViewCircuit::planned(&definition)? {
                Ok(_) if definition.sources.is_empty() => {
                    return Err(refusal("a query without a topic", "it would never change"));
                }
                Ok(circuit) => return Ok(circuit),
                Err(Need::Table(name)) => {
                    let written = source::written(&name)?;
                    let (name, records) = match name {
                        TableName::Topic(name, records) => (name, records),
                        TableName::OfDatabase(name) | TableName::Catalog(_, name) => {
                            (self.of_database(&name).await?, View::Named)
                        }
                    };
                    definition
                        .sources
                        .push(Box::pin(self.moment.view_source(&name, records, extras, written)).await?);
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

    async fn subscribe(&self, name: &str, has_snapshot: bool) -> Result<Started> {
        let view = self.described(name).await?;
        let subscription = Subscription::new(Arc::clone(&self.cluster), Arc::clone(&view), &self.context)?;
        let (records, follower) = self.moment.follow_view(&view.name).await?;
        let mut snapshot = None;
        if has_snapshot {
            let runner =
                Runner::new(&self.shared, self.context.zone(), SNAPSHOT_ROW_BYTES, self.cancellation.clone())
                    .with_one_thread();
            let plan = runner.optimize(
                &LogicalPlanBuilder::scan("records", provider_as_source(records), None)?.build()?,
            )?;
            let shared = Arc::clone(&self.shared);
            let taken = async move {
                shared.snapshots.take(&view.name, async { Ok(runner.stream(&plan).await?) }).await
            };
            snapshot = Some(taken.try_flatten_stream().boxed());
        }
        let columns =
            subscription.schema.fields().iter().map(|field| AnswerColumn::of_field(field)).collect();
        Ok(Started {
            columns,
            fields: Vec::new(),
            first: Vec::new(),
            rest: Some(subscription.stream(snapshot, follower)),
        })
    }
}
