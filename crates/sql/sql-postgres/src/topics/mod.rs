//! Topics as tables.
//!
//! A [`Moment`] resolves the names of one question. It finds a topic's [`Layout`] in a [`sample`], and makes a [`table`] of it, whose
//! scans [`read`] records and [`decode`] the columns in use.

pub(crate) mod arrays;
mod captured;
mod cluster;
mod declared;
mod decode;
mod follow;
mod guess;
mod hidden;
mod inferred;
mod layout;
pub(crate) mod markers;
pub(crate) mod nested;
mod read;
mod renames;
mod sample;
mod schemas;
mod seek;
pub(crate) mod sources;
mod stored;
mod table;
mod truncations;
mod typing;
mod values;
mod view_tables;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::catalog::TableProvider;
use ottla_sql_state::views::Relation;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

pub(crate) use self::cluster::CLIENT_ID;
pub(crate) use self::cluster::Cluster;
pub use self::cluster::Source;
use self::cluster::Topic;
use self::declared::Declaration;
pub(crate) use self::decode::{is_overlap, is_repeated};
pub(crate) use self::follow::{Follower, with_guard};
pub(crate) use self::inferred::InferredSource;
pub(crate) use self::layout::Extras;
use self::layout::Layout;
pub(crate) use self::sample::SampleCache;
pub(crate) use self::stored::{StoredDecoder, StoredLayout};
use self::table::TopicTable;
use crate::dialect::TableFacts;
use crate::engine::Shared;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::settings::{Settings, TypeRules};
use crate::times::Zone;
use crate::views::client::{ListedView, ViewClient};

/// Which records of a topic a table has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum View {
    /// The latest ones if the name is that of a table of streaming SQL, else all but the rows of repeated snapshots.
    Named,
    /// All.
    History,
    /// The last one of each key.
    Latest,
    /// The last one of each key up to this instant.
    LatestAt(i64),
}

impl View {
    const fn is_latest(self) -> bool {
        matches!(self, Self::Latest | Self::LatestAt(_))
    }

    const fn ends_before(self, time_ms: i64) -> bool {
        matches!(self, Self::LatestAt(instant) if time_ms.saturating_mul(1000) > instant)
    }
}

/// The cluster as one question sees it. Each topic ends where it ended when the question first asked for it.
#[derive(Debug)]
pub(crate) struct Moment {
    shared: Arc<Shared>,
    cluster: Arc<Cluster>,
    pub(crate) zone: Zone,
    type_rules: TypeRules,
    pub(crate) notices: Notices,
    names: OnceCell<Names>,
    topics: Mutex<HashMap<String, SampledTopic>>,
}

/// A topic with the layouts of its records and of its state.
type SampledTopic = (Arc<Topic>, Arc<Layout>, Arc<Layout>);

#[derive(Debug)]
struct Names {
    topics: BTreeSet<String>,
    /// `None` if the SQL server has not answered.
    declarations: Option<Vec<Declaration>>,
    views: Vec<ListedView>,
    /// Declared sources and plain views.
    relations: Vec<ListedView>,
}

impl Moment {
    pub(crate) fn new(
        shared: Arc<Shared>,
        cluster: Arc<Cluster>,
        settings: &Settings,
        notices: Notices,
    ) -> Self {
        Self {
            shared,
            cluster,
            zone: settings.zone.clone(),
            type_rules: settings.type_rules(),
            notices,
            names: OnceCell::new(),
            topics: Mutex::default(),
        }
    }

    /// The tables that catalogs list. The topics of services are left out.
    pub(crate) async fn table_names(&self) -> Result<BTreeSet<String>> {
        let Names { topics, declarations, relations, .. } = self.names().await?;
        let declarations = declarations.as_deref().unwrap_or_default();
        let is_listed = |topic: &&String| {
            !topic.starts_with('_')
                && !declarations.iter().any(|declared| declared.topic == **topic && declared.is_named(topic))
        };
        Ok(topics
            .iter()
            .filter(is_listed)
            .chain(declarations.iter().map(|declared| &declared.name))
            .cloned()
            .chain(relations.iter().map(|relation| relation.text("name")))
            .collect())
    }

    pub(crate) async fn relation(&self, name: &str) -> Result<Option<Relation>> {
        let listed = self.names().await?.relations.iter().find(|relation| relation.0["name"] == name);
        Ok(listed.and_then(|relation| Relation::from_json(&relation.0)))
    }

    /// The sources and plain views, and the streams and tables of ksqlDB's dialect.
    pub(crate) async fn declared(&self) -> Result<Vec<ListedView>> {
        let Names { declarations, relations, .. } = self.names().await?;
        let listed = |Declaration { name, topic, is_table, .. }: &Declaration| {
            ListedView(
                serde_json::json!({ "name": name, "kind": if *is_table { "ksqlDB table" } else { "ksqlDB stream" }, "inputs": [topic] }),
            )
        };
        Ok(relations.iter().cloned().chain(declarations.iter().flatten().map(listed)).collect())
    }

    pub(crate) async fn is_of_ksqldb(&self, name: &str) -> Result<bool> {
        Ok(self.names().await?.declarations.iter().flatten().any(|declared| declared.is_named(name)))
    }

    pub(crate) async fn has_table(&self, name: &str) -> Result<bool> {
        Ok(self.names().await?.resolve(name).is_ok())
    }

    /// The usual size of the records of the widest table so far.
    pub(crate) fn record_bytes(&self) -> usize {
        self.topics.lock().values().map(|(_, layout, _)| layout.record_bytes).max().unwrap_or(0)
    }

    /// Whether a scan has met a value or schema for which a column in use is too narrow, or a truncation. The next moment knows of it.
    pub(crate) fn has_widened(&self) -> bool {
        let topics = self.topics.lock();
        let mut layouts = topics.values().flat_map(|(_, records, state)| [records, state]);
        layouts.any(|layout| layout.has_widened.load(Ordering::SeqCst))
    }

    /// Looks beyond the samples of the topics so far for a field with this name, in any case. If one has it, the next moment has its column.
    pub(crate) async fn search_field(&self, name: &str) -> Result<bool> {
        let topics: Vec<SampledTopic> = self.topics.lock().values().cloned().collect();
        let mut is_found = false;
        for (topic, records, state) in topics {
            if !records
                .fields
                .iter()
                .chain(&state.fields)
                .any(|column| column.name.eq_ignore_ascii_case(name))
            {
                is_found |= Box::pin(sample::search(&self.cluster, &topic, &state, name)).await?;
            }
        }
        Ok(is_found)
    }

    /// The columns of the topics so far, each as `topic.column` with its kind.
    pub(crate) fn field_kinds(&self) -> Vec<(String, String)> {
        let mut kinds = Vec::new();
        for (topic, records, state) in self.topics.lock().values() {
            // The rows of change events have other columns than their records.
            let of_state =
                state.fields.iter().filter(|own| records.fields.iter().all(|other| other.name != own.name));
            let columns = records.fields.iter().chain(of_state);
            kinds.extend(
                columns
                    .map(|column| (format!("{}.{}", topic.name, column.name), format!("{:?}", column.kind))),
            );
        }
        kinds
    }

    /// The offsets of the largest topic so far.
    pub(crate) fn record_count(&self) -> i64 {
        self.topics.lock().values().map(|(topic, ..)| topic.size()).max().unwrap_or(0)
    }

    /// Warns of each column that a question orders as text, although it has numbers or times.
    pub(crate) fn warn_of_text_order(&self, is_ordered: impl Fn(&str) -> bool) {
        let mut warnings = BTreeSet::new();
        for (topic, records, state) in self.topics.lock().values() {
            let columns = records.misordered.iter().chain(&state.misordered);
            warnings.extend(columns.filter(|(column, _)| is_ordered(column)).map(|(column, content)| {
                let (pattern, to) = if content.starts_with("times") {
                    ("^[0-9]{4}-", "timestamptz")
                } else {
                    ("^-?[0-9.]+$", "numeric")
                };
                format!(
                    "{}.{column} has {content}, so it is ordered as text; to order it by value, write \
                     CASE WHEN \"{column}\" ~ '{pattern}' THEN \"{column}\"::{to} END",
                    topic.name
                )
            }));
        }
        warnings.into_iter().for_each(|warning| self.notices.add(warning));
    }

    pub(crate) async fn table(
        &self,
        name: &str,
        view: View,
        extras: Extras,
    ) -> Result<(Arc<dyn TableProvider>, TableFacts)> {
        let (topic, layout, view) = Box::pin(self.records(name, view)).await?;
        let keys = [layout.primary_key.clone(), vec![layout::KEY.to_owned()]].into_iter().filter(|key| {
            view.is_latest() && !key.is_empty() && !layout.lacks_keys && layout.window.is_none()
        });
        let mut facts = TableFacts { keys: keys.collect(), nested: layout.nested.clone() };
        let mask = self.cluster.source.masks.of(&topic.name);
        nested::retain(&mut facts.nested, &|name| layout.is_declared || !mask.hides(name));

        let table = TopicTable::new(
            Arc::clone(&self.cluster),
            topic,
            layout,
            extras,
            view,
            self.zone.clone(),
            self.notices.clone(),
        );
        Ok((if view.is_latest() { table.latest()? } else { Arc::new(table) }, facts))
    }

    /// The records that a name stands for, their layout, and which of them count.
    async fn records(&self, name: &str, view: View) -> Result<(Arc<Topic>, Arc<Layout>, View)> {
        let is_announced = self.topics.lock().values().any(|(topic, ..)| topic.name == name);
        let source = self.relation(name).await?.as_ref().map(Declaration::of_source).transpose()?;
        let (topic, declaration) = match self.names().await?.resolve(name) {
            _ if let Some(source) = &source => (&*source.topic, Some(source)),
            Err(_) if is_announced || view == View::Latest && self.announce(name).await? => (name, None),
            resolved => resolved?,
        };

        let is_table =
            view == View::Named && declaration.is_some_and(|declared| declared.is_table_named(name));
        if is_table || view.is_latest() {
            let (topic, state) = Box::pin(self.state(topic, declaration, view)).await?;
            return Ok((topic, state, if is_table { View::Latest } else { view }));
        }
        let (topic, records, _) = self.topic(topic, declaration).await?;
        Ok((topic, records, view))
    }

    async fn topic(&self, name: &str, declaration: Option<&Declaration>) -> Result<SampledTopic> {
        let key = format!("{name} {}", declaration.map_or("", |declared| &declared.name));
        if let Some(known) = self.topics.lock().get(&key) {
            return Ok(known.clone());
        }
        let seen = self
            .topics
            .lock()
            .values()
            // An entry that has only a state may lack the first records.
            .find(|(topic, records, state)| {
                topic.name == name && (!Arc::ptr_eq(records, state) || !state.may_be_captured)
            })
            .map(|(topic, ..)| Arc::clone(topic));
        let topic = match seen {
            Some(topic) => topic,
            None => Arc::new(self.cluster.topic(name, &self.notices).await?),
        };
        let sample = self.shared.samples.get(&self.cluster, &topic, (self.type_rules, None)).await?;
        let columns = match declaration {
            Some(declaration) => Some(declaration.columns(&self.cluster, &sample).await?),
            None => None,
        };
        let [records, state] =
            [false, true].map(|is_state| Arc::new(Layout::new(&sample, columns.as_ref(), is_state)));
        Ok(self.topics.lock().entry(key).or_insert((topic, records, state)).clone())
    }

    async fn names(&self) -> Result<&Names> {
        let list = || async {
            let topics = self.cluster.topic_names().await?;
            let listed = async {
                match declared::is_in_use(&self.cluster, &topics).await? {
                    true => {
                        tokio::try_join!(declared::list(&self.cluster), ViewClient(&self.cluster).list(false))
                    }
                    false => Ok(Default::default()),
                }
            };
            let listed = Box::pin(listed).await;
            if let Err(error) = &listed {
                self.notices.add(format!("cannot list the streams and tables of streaming SQL: {error}"));
            }
            let (declarations, views) = listed.ok().unzip();
            let [views, relations] = views.unwrap_or_default();
            Ok(Names { topics, declarations, views, relations })
        };
        self.names.get_or_try_init(list).await
    }
}

impl Names {
    /// The topic that a name stands for, and the stream or table that declares its columns.
    fn resolve(&self, name: &str) -> Result<(&str, Option<&Declaration>)> {
        let declarations = self.declarations.as_deref().unwrap_or_default();
        let topic = self.topics.get(name);
        let named = declarations.iter().find(|declared| declared.is_named(name));
        if let Some(declared) = named.filter(|declared| topic.is_none_or(|topic| *topic == declared.topic)) {
            return Ok((&declared.topic, Some(declared)));
        }
        // The name may be that of an unknown table, whose topic has all its changes.
        let mut alike = self
            .topics
            .iter()
            .filter(|topic| topic.eq_ignore_ascii_case(name) && self.declarations.is_some());
        let Some(topic) = topic.or_else(|| alike.next().filter(|_| alike.next().is_none())) else {
            let hint =
                "SHOW TABLES lists the topics that you may see; write a name with a hyphen in double quotes";
            return Err(QueryError::new(
                code::NO_TABLE,
                format!("relation \"{name}\" does not exist; {hint}"),
            ));
        };
        Ok((topic, declarations.iter().find(|declared| declared.topic == *topic)))
    }
}
