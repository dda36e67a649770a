//! Runs the statements about declared sources and plain views for a session.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, StringArray};
use ottla_sql_state::views::{Relation, RelationKind, Shape};
use serde_json::{Value, json};

use super::source::SourceSpec;
use super::statement::{CreateRelation, RelationStatement};
use crate::cells::plain_type;
use crate::dialect::{self, Parameter, TableName};
use crate::error::{QueryError, Result, code};
use crate::planning::{Planner, Started};
use crate::statement::Question;
use crate::topics::sources;
use crate::views::client::ViewClient;
use crate::views::json::type_json;
use crate::views::statement::{CreateView, is_same_query, quoted};

/// The settings of a topic that a source creates.
fn topic_settings(kind: RelationKind, spec: &SourceSpec, needs_timestamps: bool) -> Value {
    let mut settings = json!({});
    if !spec.key.is_empty() && !spec.has_changes && spec.watermark.is_none() {
        settings["cleanup.policy"] = "compact".into();
    } else if kind == RelationKind::Table || !spec.key.is_empty() && !spec.has_changes {
        settings["retention.ms"] = "-1".into();
    }
    // No producer's clock or delay can then change which records are late.
    if spec.watermark.is_some() && !needs_timestamps {
        settings["message.timestamp.type"] = "LogAppendTime".into();
    }
    settings
}

impl Planner {
    /// With `is_trial`, it only checks the statement.
    pub(crate) async fn relation_statement(
        &mut self,
        statement: &RelationStatement,
        parameters: &[Parameter],
        is_trial: bool,
    ) -> Result<Started> {
        let (action, body) = match statement {
            RelationStatement::Insert(insert) => return self.insert(insert, parameters, is_trial).await,
            RelationStatement::Model { text, .. } => ("changeModel", json!({ "text": text })),
            RelationStatement::Create(create) => ("declare", self.declaration(create).await?),
            RelationStatement::Drop { kind, names, if_exists, cascades } => {
                for name in names.iter().filter(|_| *kind == RelationKind::Table) {
                    self.check_is_no_topic(name).await?;
                }
                (
                    "undeclare",
                    json!({ "kind": kind.name(), "names": names, "ifExists": if_exists, "cascade": cascades }),
                )
            }
            RelationStatement::DropAlerts { names, if_exists, cascades } => (
                "drop",
                json!({ "names": names, "ifExists": if_exists, "cascade": cascades, "alerts": true }),
            ),
            RelationStatement::Owner { name, owner, .. } => {
                ("changeOwner", json!({ "name": name, "owner": owner }))
            }
            RelationStatement::Rename { from, to, swaps } => {
                ("rename", json!({ "name": from, "to": to, "swap": swaps }))
            }
        };

        if !is_trial {
            ViewClient(&self.cluster).change(action, body, &self.moment.notices).await?;
        }
        Ok(Started::default())
    }

    async fn check_is_no_topic(&self, name: &str) -> Result<()> {
        if self.moment.relation(name).await?.is_none() && self.moment.has_table(name).await? {
            let message = format!(
                "cannot execute DROP TABLE: {name} is not a declared table; use SHOW OBJECTS to see its kind, or ottla topics to delete a topic"
            );
            return Err(QueryError::new(code::READ_ONLY, message));
        }
        Ok(())
    }

    /// The request that stores a relation.
    async fn declaration(&mut self, create: &CreateRelation) -> Result<Value> {
        let CreateRelation { kind, name, text, replaces, if_not_exists } = create.clone();
        let mut body = json!({ "replace": replaces, "ifNotExists": if_not_exists });
        let mut relation =
            Relation { name, kind, text, inputs: Vec::new(), extended: Vec::new(), shape: Shape::default() };
        match self.moment.relation(&relation.name).await?.filter(|stored| stored.kind == kind) {
            Some(stored) if is_same_query(&stored.text, &relation.text) => {
                relation.text = stored.text;
                relation.extended = stored.extended;
            }
            Some(stored)
                if kind != RelationKind::View
                    && SourceSpec::parse(&relation.text)?.extends(&SourceSpec::parse(&stored.text)?) =>
            {
                relation.extended = stored.extended.into_iter().chain([stored.text]).collect();
            }
            _ => {}
        }

        if kind != RelationKind::View {
            let spec = SourceSpec::parse(&relation.text)?;
            let (table, facts) = sources::without_records(&spec, &self.context)?;
            if spec.watermark.is_some() {
                dialect::event_time(
                    &spec,
                    &Vec::from_iter(table.schema().fields().iter().map(|field| (**field).clone())),
                    &self.context,
                )?;
            }
            self.known.tables.push((TableName::of_source(&relation.name, &spec), table, facts));

            body["partitions"] = spec.partitions.into();
            body["settings"] = topic_settings(kind, &spec, dialect::mentions(&relation.text, "_time"));
            relation.inputs.push(spec.topic.unwrap_or_else(|| relation.name.clone()));
        }

        self.known.relations.push(relation.clone());
        let bound = Box::pin(self.bind(
            &Question::new(&format!("SELECT * FROM {}", quoted(&relation.name)))?,
            &[],
            false,
        ))
        .await?;
        for (column, field) in bound.columns.into_iter().zip(bound.plan.schema().fields()) {
            if relation.shape.columns.iter().any(|(known, _)| *known == column.name) {
                return Err(QueryError::new(
                    code::DUPLICATE_COLUMN,
                    format!("column \"{}\" specified more than once", column.name),
                ));
            }
            relation.shape.columns.push((column.name, type_json(&plain_type(field.data_type()))));
        }
        relation.inputs.extend(bound.inputs.into_iter().filter(|_| kind == RelationKind::View));

        body["relation"] = relation.to_json();
        Ok(body)
    }

    pub(crate) async fn show_create(&self, name: &str) -> Result<Started> {
        let text = if let Some(Relation { name, kind, text, .. }) = self.moment.relation(name).await? {
            RelationStatement::Create(CreateRelation {
                kind,
                name,
                text,
                replaces: false,
                if_not_exists: false,
            })
            .text()
        } else {
            let view = self.described(name).await?;
            let hidden = || {
                QueryError::new(
                    code::DENIED,
                    format!(
                        "the definition of {name} refers to topics that you do not have permission to see"
                    ),
                )
            };
            let create = CreateView::of(view.definition.as_ref().ok_or_else(hidden)?);
            let retention_ms = self.cluster.retention_ms(&view.name).await;
            CreateView { partitions: Some(view.tasks), retention_ms, ..create }.text()
        };

        let column = |text: &str| Arc::new(StringArray::from(vec![text])) as _;
        Ok(Started::of(RecordBatch::try_from_iter([("name", column(name)), ("create_sql", column(&text))])?))
    }
}
