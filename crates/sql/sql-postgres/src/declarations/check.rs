//! Plans the statements of a deployment before the first of them runs.
//!
//! A statement may read what an earlier one will create. A planned source is then an empty table, and a planned materialized view is
//! taken for a plain view.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_sql_state::views::{Relation, RelationKind, Shape};

use super::{Declaration, Form};
use crate::dialect::Known;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::planning::Planner;
use crate::relations::statement::{CreateRelation, RelationStatement};
use crate::session::Session;
use crate::statement::Question;
use crate::views::client::ViewClient;
use crate::views::statement::{CreateView, ViewStatement, quoted};

/// What a deployment creates before its statements, by names in lowercase.
#[derive(Debug, Clone, Default)]
pub struct Expected {
    /// Topics that will be empty.
    pub empty_topics: BTreeSet<String>,
    /// Objects whose columns or results are not known yet. Statements that name one are not checked.
    pub unknown: BTreeSet<String>,
}

impl Session {
    /// The error of each statement that has one, with its index. The statements are in the order in which they will run.
    ///
    /// # Errors
    ///
    /// The check itself has failed.
    pub async fn check(
        &self,
        declarations: Vec<Declaration>,
        expected: Expected,
    ) -> Result<Vec<(usize, QueryError)>, QueryError> {
        let work = |planner| async move {
            let mut trial = Trial { planner, expected, relations: Vec::new(), views: BTreeSet::new() };
            let mut errors = Vec::new();
            for (index, declaration) in declarations.iter().enumerate() {
                errors.extend(Box::pin(trial.check(declaration)).await.map(|error| (index, error)));
            }
            Ok(errors)
        };
        self.with_planner(work).await
    }
}

struct Trial {
    planner: Planner,
    expected: Expected,
    /// What the statements so far will create.
    relations: Vec<Relation>,
    /// Those of them that are materialized views or read one, in lowercase.
    views: BTreeSet<String>,
}

impl Trial {
    async fn check(&mut self, declaration: &Declaration) -> Option<QueryError> {
        let name = declaration.name().to_lowercase();
        let names = |others: &BTreeSet<String>| {
            declaration.mentions.iter().any(|word| *word != name && others.contains(word))
        };
        let reads_view = names(&self.views);
        if names(&self.expected.unknown) && declaration.input_topic().is_none() {
            self.expected.unknown.insert(name);
            return None;
        }

        self.reset(declaration);
        let error = match Box::pin(self.plan(declaration)).await {
            Ok(relation) => {
                // The query of a planned materialized view would count as part of this one.
                let refusal = if reads_view { None } else { Box::pin(self.refusal(declaration)).await };

                // The columns of an alert are not those of its query.
                if declaration.kind() == "alert" {
                    self.expected.unknown.insert(name);
                } else if reads_view || declaration.writes_topic() {
                    self.views.insert(name);
                }
                self.relations.extend(relation);
                return refusal;
            }
            Err(error) => error,
        };

        // The errors of the statements that read this one would only repeat it.
        self.expected.unknown.insert(name);
        // A materialized view has a history and the columns of its records, which a plain view lacks.
        let is_certain =
            error.code == code::NO_COLUMN && !declaration.mentions.iter().any(|word| is_of_records(word));
        (!reads_view || is_certain).then_some(error)
    }

    /// Why the server would refuse to replace an existing materialized view.
    async fn refusal(&mut self, declaration: &Declaration) -> Option<QueryError> {
        let Form::View(view) = &declaration.form else { return None };
        if view.discards_history {
            return None;
        }

        self.reset(declaration);
        self.planner.moment.view(&view.name).await.ok()??;
        let circuit = Box::pin(self.planner.circuit(view)).await.ok()?;
        let cause = ViewClient(&self.planner.cluster).refusal_of(&circuit.definition).await?;
        Some(QueryError::new(code::INVALID, cause))
    }

    fn reset(&mut self, declaration: &Declaration) {
        let Planner { shared, cluster, context, .. } = &self.planner;
        let mut settings = (*context.settings).clone();
        // The script has checked the zone.
        let _ = settings.set("timezone", &declaration.zone);

        let mut planner = Planner::new(Arc::clone(shared), Arc::clone(cluster), settings, Notices::default());
        planner.known = Known { relations: self.relations.clone(), ..Known::default() };
        planner.planned = self.relations.iter().map(|relation| relation.name.to_lowercase()).collect();
        planner.planned.extend(self.expected.empty_topics.iter().cloned());
        self.planner = planner;
    }

    /// Returns what later statements see of it.
    async fn plan(&mut self, declaration: &Declaration) -> Result<Option<Relation>> {
        let planner = &mut self.planner;
        let reads_planned = declaration.mentions.iter().any(|word| planner.planned.contains(word));
        let relation = match &declaration.form {
            Form::Relation(relation) => {
                let statement = RelationStatement::Create(relation.clone());
                Box::pin(planner.relation_statement(&statement, &[], true)).await?;
                relation.clone()
            }
            Form::Index(index) => {
                let columns = Vec::from_iter(index.columns.iter().map(|column| quoted(column))).join(", ");
                let query = Question::new(&format!("SELECT {columns} FROM {}", quoted(&index.view)))?;
                return Box::pin(planner.bind(&query, &[], false)).await.map(|_| None);
            }
            Form::View(view) if !reads_planned => {
                Box::pin(planner.view_statement(&ViewStatement::ExplainCreate(view.clone()), &[])).await?;
                as_plain_view(view)
            }
            Form::View(view) => {
                planner.context.is_view = true;
                Box::pin(planner.bind(&Question::new(&view.query)?, &[], false)).await?;
                as_plain_view(view)
            }
        };

        let CreateRelation { kind, name, text, .. } = relation;
        let inputs = declaration.input_topic().into_iter().collect();
        Ok(Some(Relation { name, kind, text, inputs, extended: Vec::new(), shape: Shape::default() }))
    }
}

fn is_of_records(word: &str) -> bool {
    ["history", "latest"].contains(&word) || word.split('.').any(|part| part.starts_with('_'))
}

fn as_plain_view(view: &CreateView) -> CreateRelation {
    let columns = Vec::from_iter(view.columns.iter().map(|column| quoted(column))).join(", ");
    let text = if columns.is_empty() {
        format!("AS {}", view.query)
    } else {
        format!("({columns}) AS {}", view.query)
    };
    CreateRelation {
        kind: RelationKind::View,
        name: view.name.clone(),
        text,
        replaces: false,
        if_not_exists: false,
    }
}
