//! The objects of a cluster as declarations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use ottla_sql_state::views::{Relation, RelationKind};
use serde_json::Value;

use super::{Build, DEFAULT_ZONE, Declaration};
use crate::dialect::mentions;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::planning::Planner;
use crate::relations::statement::{CreateRelation, RelationStatement};
use crate::session::{Place, Session};
use crate::topics::{Cluster, Extras, InferredSource, View};
use crate::views::client::{ListedView, ViewClient};
use crate::views::index_statement::CreateIndex;
use crate::views::statement::CreateView;

/// How many views are described at the same time.
const REQUESTS_AT_ONCE: usize = 8;

impl Session {
    /// The objects that the user can see, and the names of the views whose statements are hidden from the user.
    ///
    /// # Errors
    ///
    /// The SQL server does not answer.
    pub async fn declarations(&self) -> Result<(Vec<Declaration>, Vec<String>), QueryError> {
        self.with_planner(|planner| async move { list(&planner.cluster).await }).await
    }

    /// A source for each of these topics whose columns are inferred from its records, since a new cluster has none.
    ///
    /// `views` know the columns even if the records have expired. Nested fields are declared only if `queries` names them, since the
    /// names in a map are data.
    ///
    /// # Errors
    ///
    /// The name of a field cannot be that of a column.
    pub async fn inferred_sources(
        &self,
        topics: Vec<String>,
        views: &[Declaration],
        queries: String,
    ) -> Result<Vec<Declaration>, QueryError> {
        let mut stored = BTreeMap::<String, Vec<Value>>::new();
        for (topic, layout) in views.iter().flat_map(|view| view.build.layouts.clone()) {
            stored.entry(topic).or_default().push(layout);
        }

        let work = |planner: Planner| async move {
            let mut sources = Vec::new();
            for name in topics {
                let sampled =
                    Box::pin(planner.moment.view_source(&name, View::Named, Extras::ALL, Value::Null)).await;
                let layouts = stored
                    .remove(&name)
                    .into_iter()
                    .flatten()
                    .chain(sampled.ok().map(|source| source.layout));
                let Some(source) = InferredSource::of(layouts) else { continue };

                let text = source.columns_text(&|field| is_named(&queries, field));
                let relation = CreateRelation {
                    kind: RelationKind::Source,
                    name,
                    text,
                    replaces: false,
                    if_not_exists: false,
                };
                sources.push(Declaration::of_statement(&RelationStatement::Create(relation).text())?);
            }
            Ok(sources)
        };
        self.with_planner(work).await
    }

    /// Runs on the engine's threads, whose stacks suffice for planning.
    pub(super) async fn with_planner<T, F>(&self, work: impl FnOnce(Planner) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let Place::Here(engine, cluster) = &self.place else {
            return Err(QueryError::unsupported("declarations in a node's session"));
        };

        let settings = self.settings.with_current_types();
        let planner =
            Planner::new(Arc::clone(&engine.shared), Arc::clone(cluster), settings, Notices::default());
        let task = engine.runtime().spawn(Box::pin(work(planner)));
        task.await.map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?
    }
}

/// A name with other characters than letters and digits is no word of the text.
fn is_named(queries: &str, field: &str) -> bool {
    mentions(queries, field) || queries.contains(&format!("\"{field}\""))
}

async fn list(cluster: &Arc<Cluster>) -> Result<(Vec<Declaration>, Vec<String>)> {
    let [views, listed_relations] = ViewClient(cluster).list(false).await?;

    let mut declarations = Vec::new();
    let mut relations = BTreeMap::new();
    for listed in listed_relations {
        let Some(relation) = Relation::from_json(&listed.0) else { continue };
        let Relation { name, kind, text, .. } = relation.clone();
        let statement = RelationStatement::Create(CreateRelation {
            kind,
            name,
            text,
            replaces: false,
            if_not_exists: false,
        });
        declarations
            .push(Declaration { team: team_of(&listed), ..Declaration::of_statement(&statement.text())? });
        relations.insert(relation.name.clone(), relation);
    }

    let relations = Arc::new(relations);
    let names: Vec<String> = views.iter().map(|view| view.text("name")).collect();
    let requests: Vec<_> =
        views.into_iter().map(|view| of_view(Arc::clone(cluster), view, Arc::clone(&relations))).collect();
    let mut results = stream::iter(requests).buffered(REQUESTS_AT_ONCE);

    let mut hidden = Vec::new();
    for name in names {
        let Some(result) = results.next().await else { break };
        match unless_dropped(result)? {
            Some(own) if own.is_empty() => hidden.push(name),
            own => declarations.extend(own.into_iter().flatten()),
        }
    }
    Ok((declarations, hidden))
}

/// Another user may drop a view after it has been listed.
fn unless_dropped<T>(described: Result<T>) -> Result<Option<T>> {
    match described {
        Err(error) if error.code == code::NO_TABLE => Ok(None),
        described => described.map(Some),
    }
}

/// The view and its indexes; nothing if its statement is hidden.
async fn of_view(
    cluster: Arc<Cluster>,
    listed: ListedView,
    relations: Arc<BTreeMap<String, Relation>>,
) -> Result<Vec<Declaration>> {
    let view = ViewClient(&cluster).describe(&listed.text("name"), false).await?;
    let Some(definition) = &view.definition else { return Ok(Vec::new()) };

    let retention_ms = cluster.retention_ms(&view.name).await;
    let statement = CreateView { partitions: Some(view.tasks), retention_ms, ..CreateView::of(definition) };
    let is_outdated = |known: &Relation| relations.get(&known.name).is_some_and(|now| !now.extends(known));
    let build = Build {
        relations: definition.relations.iter().map(|relation| relation.name.clone()).collect(),
        is_outdated: definition.relations.iter().any(is_outdated),
        is_being_replaced: view.is_being_replaced,
        counted_topics: definition
            .sources
            .iter()
            .filter(|source| !source.is_latest && source.view.is_none())
            .map(|source| source.topic.clone())
            .collect(),
        layouts: definition
            .sources
            .iter()
            .map(|source| (source.topic.clone(), source.layout.clone()))
            .collect(),
    };

    let mut own = Declaration::of_statement(&statement.text())?;
    own.reads.extend(definition.topics().into_iter().map(str::to_lowercase).collect::<BTreeSet<_>>());
    own.zone = definition.session["zone"].as_str().unwrap_or(DEFAULT_ZONE).to_owned();
    own.team = team_of(&listed);
    own.build = build;

    let mut all = vec![own];
    for (name, columns) in view.indexes {
        let index =
            CreateIndex { name: Some(name), view: view.name.clone(), columns, ..CreateIndex::default() };
        all.push(Declaration { team: team_of(&listed), ..Declaration::of_statement(&index.text())? });
    }
    Ok(all)
}

fn team_of(listed: &ListedView) -> Option<String> {
    listed.0["team"].as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_view_is_absent_but_an_outage_is_an_error() {
        let failed = |code| unless_dropped::<()>(Err(QueryError::new(code, "")));

        assert!(matches!(failed(code::NO_TABLE), Ok(None)));
        assert!(failed(code::CONNECTION).is_err());
        assert!(failed(code::DENIED).is_err());
    }
}
