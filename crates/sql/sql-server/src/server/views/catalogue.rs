//! The materialized views of a service, and the records of the command topic that change them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use ottla_service::HostNode;
use ottla_service::{Caller, ServiceClient};
use ottla_sql::models::BoundModel;
use ottla_sql::plan::{Origin, QueryNames, Rules};
use ottla_sql_state::views::{Compile, Definition};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{Notify, Semaphore};

use super::indexes::Index;
use super::progress::CachedState;
use super::relations::{Declared, Relations};
use crate::server::commands::Command;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::start::{self, PlannedQuery};
use crate::tasks::{Job, Turn, ViewJob};
use crate::tasks::{Placement, Server, ViewBuild, ViewHost};

#[derive(Debug)]
pub(in crate::server) struct Views {
    pub(super) compile: Option<Compile>,
    all: Mutex<BTreeMap<String, View>>,
    pub(super) relations: Mutex<Relations>,
    pub(in crate::server) placement: Arc<Placement>,
    /// It starts with the first view.
    host: Mutex<Option<Arc<ViewHost>>>,
    /// Wakes the supervisor.
    pub(in crate::server) changed: Arc<Notify>,
    /// Wakes the builder of indexes.
    pub(super) indexes_changed: Notify,
    /// Limits the scans that read the stores at the same time.
    pub(super) scans: Arc<Semaphore>,
}

#[derive(Debug, Clone)]
pub(in crate::server) struct View {
    /// It writes the view's topic.
    pub(in crate::server) current: Arc<Build>,
    /// It takes over once it has caught up.
    pub(in crate::server) next: Option<Arc<Build>>,
    pub(super) indexes: Arc<Vec<Index>>,
}

/// One query of a view.
#[derive(Debug)]
pub(in crate::server) struct Build {
    pub(in crate::server) id: String,
    pub(in crate::server) group: String,
    pub(in crate::server) origin: Origin,
    pub(in crate::server) job: Arc<ViewJob>,
    /// The sum of the start offsets of each topic that it reads, when it began. Release 8fb4b272 left out views.
    pub(super) starts: BTreeMap<String, i64>,
    /// Why this server has not built it anew, although it is stale.
    pub(super) obstacle: Mutex<Option<String>>,
    /// The id of the build by which this server would replace it.
    pub(super) next_id: Mutex<String>,
    pub(super) state: CachedState,
    /// Whether a query has asked this server for rows in the order of the key.
    pub(super) needs_key_index: AtomicBool,
    pub(in crate::server) store_reads: AtomicU64,
    /// Whether a view that it reads has a problem. Only the server that runs the build sets it.
    pub(in crate::server) reads_degraded: AtomicBool,
    /// Whether the last attempt to replace it was abandoned.
    pub(super) has_lost_successor: AtomicBool,
    /// The sources that differ from their tables, according to their connectors.
    pub(super) diverged_sources: Mutex<Vec<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server) enum ViewCommand {
    /// Creates a view, or begins to replace it.
    Build {
        id: String,
        definition: Box<Definition>,
        tasks: i32,
        owner: Caller,
        starts: BTreeMap<String, i64>,
    },
    /// The next build takes over, if it still has this id.
    Swap {
        name: String,
        id: String,
    },
    /// The next build ends, if it still has this id.
    Abandon {
        name: String,
        id: String,
    },
    Drop {
        name: String,
    },
    /// The builds of the view continue for another owner.
    Owner {
        name: String,
        owner: Caller,
    },
    CreateIndex {
        view: String,
        index: Index,
    },
    DropIndex {
        view: String,
        index: String,
    },
    /// Changes declared sources and plain views.
    Relations {
        removed: Vec<String>,
        added: Vec<Declared>,
    },
}

impl Views {
    pub(in crate::server) fn new(compile: Option<Compile>, server: Server) -> Self {
        Self {
            compile,
            all: Mutex::default(),
            relations: Mutex::default(),
            placement: Arc::new(Placement::new(server)),
            host: Mutex::default(),
            changed: Arc::default(),
            indexes_changed: Notify::new(),
            scans: Arc::new(Semaphore::new(super::lookups::SCANS_MAX)),
        }
    }

    /// The node on which a view runs in epochs. `None` if it is distributed.
    fn node_for<'a>(&self, engine: &'a Engine, view: &ViewJob) -> Option<&'a Arc<dyn HostNode>> {
        let has_epochs =
            self.compile.is_some() && !engine.config().distributes_views && !view.definition.is_distributed;
        engine.cluster().node().filter(|_| has_epochs)
    }

    pub(in crate::server) fn host_of(
        &self,
        engine: &Engine,
        view: &ViewJob,
    ) -> Result<Option<Arc<ViewHost>>, ApiError> {
        let Some(node) = self.node_for(engine, view) else { return Ok(None) };
        let mut host = self.host.lock();
        if host.is_none() {
            let started = ViewHost::start(
                engine.cluster(),
                Arc::clone(node),
                Arc::clone(&self.placement),
                engine.config().query_threads,
            );
            *host = Some(
                started
                    .map_err(|error| ApiError::failed(format!("cannot start the threads of views: {error}")))?
                    .into(),
            );
        }
        Ok(host.clone())
    }

    fn announce_builds(&self, engine: &Engine) {
        let mut builds = Vec::new();
        for view in self.all.lock().values() {
            for build in view.builds().filter(|build| self.node_for(engine, &build.job).is_some()) {
                builds.push(ViewBuild {
                    id: build.id.clone(),
                    job: Arc::clone(&build.job),
                    is_current: build.id == view.current.id,
                });
            }
        }
        self.placement.set_builds(builds);
        self.changed.notify_one();
    }

    pub(in crate::server) fn get(&self, name: &str) -> Option<View> {
        self.all.lock().get(name).cloned()
    }

    pub(in crate::server) fn all(&self) -> Vec<View> {
        self.all.lock().values().cloned().collect()
    }

    fn change_indexes(&self, view: &str, change: impl FnOnce(&mut Vec<Index>)) {
        if let Some(view) = self.all.lock().get_mut(view) {
            change(Arc::make_mut(&mut view.indexes));
        }
        self.indexes_changed.notify_one();
    }

    pub(in crate::server) fn clear(&self) {
        self.all.lock().clear();
        self.relations.lock().clear();
        self.placement.set_builds(Vec::new());
    }

    /// The views that a view reads, directly or through other views.
    pub(super) fn sources_of(&self, view: &View) -> Vec<View> {
        let all = self.all.lock();
        let mut found = BTreeMap::new();
        let mut open = vec![view];
        while let Some(reader) = open.pop() {
            let sources =
                reader.current.definition().sources.iter().filter_map(|source| all.get(&source.topic));
            open.extend(sources.filter(|source| found.insert(source.name(), *source).is_none()));
        }
        found.into_values().cloned().collect()
    }

    /// The views that read a topic, directly or through other views. Each comes after those that it reads.
    pub(in crate::server) fn readers(&self, is_reached: &dyn Fn(&str) -> bool) -> Vec<View> {
        self.with_readers(&|view| view.topics().any(is_reached))
    }

    /// The selected views and their [`readers`](Self::readers), in the same order.
    pub(in crate::server) fn with_readers(&self, is_selected: &dyn Fn(&View) -> bool) -> Vec<View> {
        let (mut others, mut readers) = (self.all(), Vec::<View>::new());
        let reads = |view: &View, views: &[View]| {
            views.iter().any(|other| view.topics().any(|topic| topic == other.name()))
        };
        while let Some(index) = others.iter().position(|view| is_selected(view) || reads(view, &readers)) {
            readers.push(others.remove(index));
        }
        let mut ordered = Vec::new();
        while !readers.is_empty() {
            ordered.push(readers.remove(readers.iter().position(|view| !reads(view, &readers)).unwrap_or(0)));
        }
        ordered
    }
}

impl View {
    pub(in crate::server) fn name(&self) -> &str {
        &self.current.definition().name
    }

    pub(in crate::server) fn latest(&self) -> &Arc<Build> {
        self.next.as_ref().unwrap_or(&self.current)
    }

    pub(in crate::server) fn builds(&self) -> impl Iterator<Item = &Arc<Build>> {
        [&self.current].into_iter().chain(&self.next)
    }

    /// The topics that its builds read.
    pub(in crate::server) fn topics(&self) -> impl Iterator<Item = &str> {
        self.builds().flat_map(|build| build.definition().topics())
    }
}

impl Build {
    pub(super) fn new(
        engine: &Engine,
        id: &str,
        (definition, tasks): (Definition, i32),
        owner: &Caller,
        starts: BTreeMap<String, i64>,
    ) -> Self {
        let config = engine.config();
        let models = definition
            .models
            .iter()
            .filter_map(|model| BoundModel::new(&engine.catalogue.lock(), &model.usage).ok())
            .collect();
        let registry =
            engine.clients.context().registry.as_ref().map(|peer| ServiceClient::of_peer(peer, owner));
        Self {
            id: id.to_owned(),
            next_id: super::statements::new_id(&definition.name).into(),
            group: QueryNames::new(&config.service_id, id).group().to_owned(),
            origin: Origin {
                owner: owner.clone(),
                inputs: definition.topics().into_iter().map(str::to_owned).collect(),
            },
            job: Arc::new(ViewJob::new(
                definition,
                models,
                tasks,
                engine.views.compile,
                registry,
                config.query_threads,
            )),
            starts,
            obstacle: Mutex::default(),
            state: CachedState::default(),
            needs_key_index: AtomicBool::new(false),
            store_reads: AtomicU64::new(0),
            reads_degraded: AtomicBool::new(false),
            has_lost_successor: AtomicBool::new(false),
            diverged_sources: Mutex::default(),
        }
    }

    pub(in crate::server) fn definition(&self) -> &Definition {
        &self.job.definition
    }

    /// Keeps the cause for warnings, unless it may pass.
    pub(super) fn note_obstacle(&self, error: &ApiError) {
        if error.status() < 500 {
            *self.obstacle.lock() = Some(error.message.clone());
        }
    }

    /// `None` if it has ended.
    pub(super) fn running(&self, engine: &Engine) -> Option<Arc<Job>> {
        Some(engine.running.lock().get(&self.id)?.runners.job().0)
    }

    /// Stops the build, and starts it for another owner as a restart of the server would.
    async fn restarted_for(&self, engine: &Engine, owner: &Caller, predecessor: Weak<ViewJob>) -> Arc<Self> {
        engine.suspend(&self.id).await;
        if let Some(query) = engine.catalogue.lock().queries.get_mut(&self.id) {
            query.origin.owner = owner.clone();
        }

        let build = Self::new(
            engine,
            &self.id,
            (self.definition().clone(), self.job.tasks),
            owner,
            self.starts.clone(),
        );
        *build.job.turn.lock() = self.job.turn.lock().clone();
        *build.job.predecessor.lock() = predecessor;
        *build.job.erased.lock() = self.job.erased.lock().clone();
        for (new, old) in [
            (&build.job.is_outdated, &self.job.is_outdated),
            (&build.job.is_being_erased, &self.job.is_being_erased),
            (&build.has_lost_successor, &self.has_lost_successor),
        ] {
            new.store(old.load(Ordering::Relaxed), Ordering::Relaxed);
        }

        if let Err(error) = build.start(engine).await {
            tracing::warn!(view = self.definition().name, error, "a materialized view cannot start");
        }
        Arc::new(build)
    }

    async fn start(&self, engine: &Engine) -> Result<(), String> {
        let Definition { name, query, .. } = self.definition();
        let command = Command {
            statement: format!("CREATE MATERIALIZED VIEW \"{name}\" AS {query};"),
            properties: BTreeMap::new(),
            columns: None,
            spelling: None,
            caller: Some(self.origin.owner.clone()),
            rules: Rules::LATEST,
        };
        let query = PlannedQuery::of_view(engine.config(), &self.id, &self.job)
            .ok_or("the view does not read any topic")?;
        start::run(engine, &command, query).await.map(drop)
    }
}

impl ViewCommand {
    /// To earlier releases, it is a statement that changes nothing.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let view = match self {
            Self::Build { id, definition, tasks, owner, starts } => {
                json!({ "action": "build", "id": id, "definition": definition.to_json(), "tasks": tasks, "owner": owner.to_string(), "starts": starts })
            }
            Self::Swap { name, id } => json!({ "action": "swap", "name": name, "id": id }),
            Self::Abandon { name, id } => json!({ "action": "abandon", "name": name, "id": id }),
            Self::Relations { removed, added } => {
                json!({ "action": "relations", "removed": removed, "added": added.iter().map(Declared::to_json).collect::<Value>() })
            }
            Self::Owner { name, owner } => {
                json!({ "action": "owner", "name": name, "owner": owner.to_string() })
            }
            Self::Drop { name } => json!({ "action": "drop", "name": name }),
            Self::CreateIndex { view, index } => {
                json!({ "action": "createIndex", "name": view, "index": index.name, "columns": index.columns })
            }
            Self::DropIndex { view, index } => json!({ "action": "dropIndex", "name": view, "index": index }),
        };
        json!({ "version": 1, "statement": "DROP TYPE IF EXISTS `materialized view`;", "properties": {}, "view": view }).to_string().into()
    }

    /// `None` for other commands.
    pub(in crate::server) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let view = serde_json::from_slice::<Value>(bytes).ok()?.get_mut("view")?.take();
        let text = |member: &str| view[member].as_str().map(str::to_owned);
        Some(match view["action"].as_str()? {
            "build" => Self::Build {
                id: text("id")?,
                definition: Definition::from_json(&view["definition"])?.into(),
                tasks: view["tasks"].as_i64()?.try_into().ok()?,
                owner: text("owner")?.parse().ok()?,
                starts: serde_json::from_value(view["starts"].clone()).ok()?,
            },
            "swap" => Self::Swap { name: text("name")?, id: text("id")? },
            "abandon" => Self::Abandon { name: text("name")?, id: text("id")? },
            "relations" => Self::Relations {
                removed: serde_json::from_value(view["removed"].clone()).ok()?,
                added: view["added"].as_array()?.iter().map(Declared::from_json).collect::<Option<_>>()?,
            },
            "owner" => Self::Owner { name: text("name")?, owner: text("owner")?.parse().ok()? },
            "drop" => Self::Drop { name: text("name")? },
            "createIndex" => Self::CreateIndex {
                view: text("name")?,
                index: Index {
                    name: text("index")?,
                    columns: serde_json::from_value(view["columns"].clone()).ok()?,
                },
            },
            "dropIndex" => Self::DropIndex { view: text("name")?, index: text("index")? },
            _ => return None,
        })
    }

    pub(in crate::server) async fn apply(self, engine: &Engine) {
        let views = &engine.views;
        let ended = match self {
            Self::Build { id, definition, tasks, owner, starts } => {
                let (name, old) = (definition.name.clone(), views.get(&definition.name));
                // The owner may have changed while the replacement was prepared.
                let owner = old.as_ref().map_or(owner, |old| old.current.origin.owner.clone());
                let build = Arc::new(Build::new(engine, &id, (*definition, tasks), &owner, starts));
                *build.job.turn.lock() = if old.is_some() { Turn::Later } else { Turn::Now };
                *build.job.predecessor.lock() =
                    old.as_ref().map(|old| Arc::downgrade(&old.current.job)).unwrap_or_default();
                if let Some(old) = &old {
                    let is_erasure =
                        !build.definition().rules.writes_differences && !build.definition().inherits();
                    old.current.job.is_being_erased.store(is_erasure, Ordering::Relaxed);
                }
                if let Err(error) = build.start(engine).await {
                    tracing::warn!(view = name, error, "a materialized view cannot start");
                }
                let view = match &old {
                    Some(old) => View { next: Some(build), ..old.clone() },
                    None => View { current: build, next: None, indexes: Arc::default() },
                };
                views.all.lock().insert(name, view);
                old.and_then(|old| old.next).into_iter().collect()
            }
            Self::Swap { name, id } => match views.get(&name) {
                Some(View { current, next: Some(next), mut indexes }) if next.id == id => {
                    *next.job.turn.lock() = Turn::After(current.group.clone());
                    *next.job.predecessor.lock() = Weak::new();
                    for reader in views.all.lock().values().flat_map(View::builds) {
                        let is_outdated = super::statements::sources_with(
                            &reader.definition().sources,
                            &name,
                            &next.definition().shape,
                        )
                        .is_some();
                        reader.job.is_outdated.fetch_or(is_outdated, Ordering::Relaxed);
                    }
                    next.job.wake.notify_one();
                    Arc::make_mut(&mut indexes).retain(|index| index.fits(&next.definition().shape));
                    views.all.lock().insert(name, View { current: next, next: None, indexes });
                    vec![current]
                }
                _ => Vec::new(),
            },
            Self::Abandon { name, id } => Vec::from_iter(views.all.lock().get_mut(&name).and_then(|view| {
                *view.current.next_id.lock() = super::statements::new_id(&name);
                view.next.take_if(|next| next.id == id).inspect(|_| {
                    view.current.has_lost_successor.store(true, Ordering::Relaxed);
                    view.current.job.is_being_erased.store(false, Ordering::Relaxed);
                })
            })),
            Self::Owner { name, owner } => {
                let Some(mut view) = views.get(&name) else { return };
                view.current = Box::pin(view.current.restarted_for(engine, &owner, Weak::new())).await;
                if let Some(next) = &mut view.next {
                    *next =
                        Box::pin(next.restarted_for(engine, &owner, Arc::downgrade(&view.current.job))).await;
                }
                views.all.lock().insert(name, view);
                views.indexes_changed.notify_one();
                Vec::new()
            }
            Self::Drop { name } => {
                views.all.lock().remove(&name).iter().flat_map(View::builds).cloned().collect()
            }
            Self::Relations { removed, added } => {
                let mut relations = views.relations.lock();
                removed.iter().for_each(|name| _ = relations.remove(name));
                return relations
                    .extend(added.into_iter().map(|declared| (declared.relation.name.clone(), declared)));
            }
            Self::CreateIndex { view, index } => {
                return views.change_indexes(&view, |indexes| indexes.push(index));
            }
            Self::DropIndex { view, index } => {
                return views.change_indexes(&view, |indexes| indexes.retain(|other| other.name != index));
            }
        };
        views.announce_builds(engine);
        for build in ended {
            engine.terminate(&build.id).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_command_changes_nothing_in_earlier_releases() {
        let (definition, starts) = (Box::default(), [("orders".to_owned(), 7)].into());
        let build = ViewCommand::Build {
            id: "MV_v_1".to_owned(),
            definition,
            tasks: 3,
            owner: Caller::local_anonymous(),
            starts,
        };
        let index = Index { name: "i".to_owned(), columns: vec!["a".to_owned()] };
        let create_index = ViewCommand::CreateIndex { view: "v".to_owned(), index };
        let drop_index = ViewCommand::DropIndex { view: "v".to_owned(), index: "i".to_owned() };
        for command in [build, create_index, drop_index, ViewCommand::Drop { name: "v".to_owned() }] {
            assert!(
                Command::from_bytes(&command.to_bytes())
                    .unwrap()
                    .statement
                    .starts_with("DROP TYPE IF EXISTS")
            );
            assert_eq!(ViewCommand::from_bytes(&command.to_bytes()), Some(command));
        }
    }
}
