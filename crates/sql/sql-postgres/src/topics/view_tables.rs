//! What a [`Moment`] knows of materialized views, and what a new view stores of its sources.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use ottla_sql_state::views::{QUERY_PREFIX, RowCodec, ViewSource};
use serde_json::Value;

use super::cluster::Topic;
use super::decode::repeated_rows_notice;
use super::layout::Layout;
use super::sample::Sample;
use super::table::TopicTable;
use super::truncations::Truncations;
use super::{Extras, Follower, Moment, StoredLayout, View};
use crate::dialect::TableFacts;
use crate::error::{QueryError, Result, code};
use crate::functions::Context;
use crate::views::client::{ListedView, ViewClient, ViewDescription};
use crate::views::table::ViewTable;

impl Moment {
    pub(crate) async fn views(&self, has_states: bool) -> Result<Vec<ListedView>> {
        let views = &self.names().await?.views;
        if has_states && !views.is_empty() {
            ViewClient(&self.cluster).list(true).await.map(|[views, _]| views)
        } else {
            Ok(views.clone())
        }
    }

    /// Whether a name was that of a materialized view in an earlier query.
    pub(crate) fn was_view(&self, name: &str) -> bool {
        self.cluster.known_views.lock().contains(name)
    }

    /// The view that a name stands for, if it is one.
    pub(crate) async fn view(&self, name: &str) -> Result<Option<Arc<ViewDescription>>> {
        if self.cluster.known_views.lock().contains(name) {
            match self.describe_view(name, !self.names.initialized()).await {
                Ok(view) => return Ok(Some(view)),
                Err(_) => _ = self.cluster.known_views.lock().remove(name),
            }
        }

        let names = self.names().await?;
        let Ok((topic, _)) = names.resolve(name) else { return Ok(None) };
        if names.declarations.is_none() || self.cluster.source.sql.is_none() {
            // As a plain topic, a view would show all rows that it has ever had.
            let part = format!("query_{QUERY_PREFIX}{topic}_");
            let is_of_view = |other: &String| {
                let id = other.split_once(&part).and_then(|(_, rest)| rest.split_once('-'));
                id.is_some_and(|(id, _)| id.len() == 8 && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
            };
            let all = self.cluster.all_topic_names().await?;
            if all.iter().flatten().chain(&names.topics).any(is_of_view) {
                let cause = self.notices.take().pop().filter(|_| self.cluster.source.sql.is_some());
                let cause = cause.unwrap_or_else(|| {
                    "this node does not know an SQL server; connect to a node that has ottla.sql.listener"
                        .to_owned()
                });
                return Err(QueryError::new(
                    code::CONNECTION,
                    format!("{topic} is a materialized view, but {cause}"),
                ));
            }
        }
        if names.views.iter().all(|view| view.0["name"] != topic) {
            return Ok(None);
        }
        self.cluster.known_views.lock().insert(topic.to_owned());
        self.describe_view(topic, false).await.map(Some)
    }

    async fn describe_view(&self, name: &str, refreshes: bool) -> Result<Arc<ViewDescription>> {
        let view = ViewClient(&self.cluster).describe(name, refreshes).await?;
        view.warnings.iter().for_each(|warning| self.notices.add(warning));
        Ok(view.into())
    }

    /// A table with PostgreSQL's meaning of its name: a view has its rows, and `history` its records.
    pub(crate) async fn table_or_view(
        &self,
        name: &str,
        view: View,
        extras: Extras,
        context: &Context,
    ) -> Result<(Arc<dyn TableProvider>, TableFacts)> {
        let described = if view == View::History { None } else { Box::pin(self.view(name)).await? };
        let Some(described) = described else { return self.table(name, view, extras).await };
        let (_, records) = self.view_records(&described, view).await?;
        let at_end = !matches!(view, View::LatestAt(_));
        let facts = TableFacts {
            keys: Vec::from_iter(described.shape.key.clone().filter(|key| !key.is_empty())),
            ..TableFacts::default()
        };
        Ok((
            Arc::new(ViewTable::new(
                Arc::clone(&self.cluster),
                described,
                (records, at_end),
                context,
                self.notices.clone(),
            )?),
            facts,
        ))
    }

    /// The latest records of a view now, and a reader of all later ones.
    pub(crate) async fn follow_view(
        &self,
        view: &ViewDescription,
    ) -> Result<(Arc<dyn TableProvider>, Follower)> {
        let (topic, records) = self.view_records(view, View::Latest).await?;
        Ok((
            records,
            Box::pin(Follower::open(
                &self.cluster,
                topic,
                self.zone.clone(),
                RowCodec::new(&view.shape.schemas),
            ))
            .await?,
        ))
    }

    /// The table has the columns `_key`, `_time` and `_value`.
    async fn view_records(
        &self,
        described: &ViewDescription,
        view: View,
    ) -> Result<(Arc<Topic>, Arc<dyn TableProvider>)> {
        let ViewDescription { name, shape, .. } = described;
        let view_codec = (!shape.schemas.is_empty()).then(|| RowCodec::new(&shape.schemas));
        let layout = Arc::new(Layout { view_codec, ..Layout::new(&Sample::default(), None, true) });
        let topic = Arc::new(self.cluster.topic(name, &self.notices).await?);
        let sampled = (topic, Arc::clone(&layout), Arc::clone(&layout));
        let topic = Arc::clone(&self.topics.lock().entry(format!("{name}\0view")).or_insert(sampled).0);
        let (cluster, zone, notices) = (Arc::clone(&self.cluster), self.zone.clone(), self.notices.clone());
        let view = if view == View::Named { View::Latest } else { view };
        let records = TopicTable::new(
            cluster,
            Arc::clone(&topic),
            layout,
            Extras::mentioned(|_| false),
            view,
            zone,
            notices,
        );
        Ok((topic, records.latest()?))
    }

    /// `written` is how the query of a new view names it.
    pub(crate) async fn view_source(
        &self,
        name: &str,
        view: View,
        extras: Extras,
        written: Value,
    ) -> Result<ViewSource> {
        if view != View::History
            && let Some(described) = Box::pin(self.view(name)).await?
        {
            let (topic, view) = (described.name.clone(), Some(described.shape.clone()));
            return Ok(ViewSource { written, topic, is_latest: true, view, ..ViewSource::default() });
        }
        let (topic, layout, counted) = Box::pin(self.records(name, view)).await?;
        let is_latest = counted.is_latest();
        if is_latest {
            // It refuses records without keys.
            self.table(name, view, extras).await?;
        }
        let is_cut = topic.offsets.values().any(|range| range.start > 0);
        if is_latest && is_cut && !layout.is_whole && !self.cluster.cleanup(&topic.name).await?.only_compacts
        {
            self.notices.add(format!(
                "retention has removed the first records of {}, so keys without a later record are missing",
                topic.name
            ));
        }

        layout.problems.iter().for_each(|problem| self.notices.add(format!("{}: {problem}", topic.name)));
        if layout.may_lack_originals && view == View::Named && !is_latest {
            self.notices.add(repeated_rows_notice(&topic.name));
        }
        let truncations = layout.truncations.iter().copied().collect::<Truncations>().iter().collect();
        let layout = StoredLayout::new(&layout, extras, topic.size() == 0, &self.zone).to_json();
        Ok(ViewSource {
            written,
            topic: topic.name.clone(),
            is_latest,
            layout,
            truncations,
            ..ViewSource::default()
        })
    }
}
