//! The state of the server: the catalogue, and the queries of this process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::TopicSelector;
use ottla_client::{Admin, ConfigError};
use ottla_service::{Caller, Cluster, FollowedTopic, Principal};
use ottla_sql::models::{AuditTopic, Callers, Definition, Keys, ModelStore, Models};
use ottla_sql::parser::ast::{Name, SourceKind, Statement};
use ottla_sql::parser::parse;
use ottla_sql::plan::{Catalogue, Origin, PersistentQuery, Plan, Source, alter, create_source};
use ottla_sql::state::StateDirectory;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::clients::Clients;
use super::commands::{Command, command_topic};
use super::config::ServerConfig;
use super::erasure::Holds;
use super::forward::Peers;
use super::views::Views;
use super::{embeddings, inference, predictors, start};
use crate::rights::{Needs, Rights};
use crate::tasks::push_memory::PushMemory;
use crate::tasks::{Budget, Runners, Server, Status, Stores, Upstream, member_name};
use ottla_sql_state::views::{Compile, QUERY_PREFIX};

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) result: Result<String, String>,
    pub(super) query_id: Option<String>,
}

/// A persistent query in this process.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) runners: Runners,
    pub(super) status: Status,
    pub(super) stores: Stores,
    pub(super) plan: Arc<Plan>,
    pub(super) sink: Arc<Source>,
    /// The topics to delete when the query ends.
    pub(super) internal_topics: Vec<String>,
    pub(super) group: String,
    pub(super) owner: Rights,
    pub(super) needs: Needs,
    /// Whether it reads streams from their latest offset.
    pub(super) from_latest: bool,
}

/// The maximum number of outcomes in memory.
const OUTCOMES_MAX: usize = 10_000;

/// How long a request waits for the commands of other servers, before it takes the catalogue as it is.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Stands between the address and the machine in the name of a server.
const ON_MACHINE: &str = "_on_";

/// The catalogue, the queries and what they share.
#[derive(Debug)]
pub(super) struct Engine {
    config: ServerConfig,
    /// The name of this process, which stays the same after a restart.
    process: String,
    /// `HOST:PORT` at which other servers reach this one, if it knows its name.
    pub(super) address: Option<String>,
    /// Has the rights of the service itself.
    admin: Admin,
    pub(super) clients: Clients,
    pub(super) catalogue: Mutex<Catalogue>,
    pub(super) running: Mutex<BTreeMap<String, Running>>,
    /// Each task that deletes what a terminated query has left holds a receiver.
    cleanups: watch::Sender<()>,
    outcomes: Mutex<BTreeMap<i64, Outcome>>,
    pub(super) commands: FollowedTopic,
    /// Held while a request writes a command.
    pub(super) turn: tokio::sync::Mutex<()>,
    /// The latest offset of each command key with the user who sent it, for `/status`.
    offsets: Mutex<BTreeMap<String, (i64, Principal)>>,
    /// The state of queries on disk.
    pub(super) directory: Arc<StateDirectory>,
    pub(super) budget: Arc<Budget>,
    pub(super) models: Arc<Models>,
    pub(super) upstream: Arc<Upstream>,
    pub(super) promotion: Arc<crate::tasks::Promotion>,
    pub(super) peers: Peers,
    pub(super) holds: Holds,
    pub(super) views: Views,
    /// Push queries by their ids, with their users and handles to stop them.
    pub(super) pushes: Mutex<BTreeMap<String, (Principal, AbortHandle)>>,
    pub(super) push_memory: Arc<PushMemory>,
}

impl Engine {
    /// For a server that listens on this port.
    pub(super) fn new(
        config: ServerConfig,
        clients: Clients,
        compile: Option<Compile>,
        port: u16,
    ) -> Result<Self, ConfigError> {
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let process = process_name(&machine, config.named_listener(), port);
        let directory = config.state_dir.join(format!("{machine}-{port}"));
        let address = clients.context().advertised_host.as_ref().map(|host| format!("{host}:{port}"));
        let own = clients.context().cluster.own();
        let admin = own.admin(&[("client.id", "ottla-sql")])?;

        let budget = Arc::new(Budget::new(config.memory));
        let directory = Arc::new(StateDirectory::new(directory, budget.state_bytes()));
        let memory = clients.context().cluster.memory();
        let push_memory =
            PushMemory::new(memory.readers_max(), memory.service_bytes().max(config.memory as usize));
        super::metrics::report_memory(memory, &budget, &directory, &push_memory);

        let audit =
            AuditTopic::new(own.clone(), config.service_id.clone(), config.internal_replicas, admin.clone());
        let keys = Keys::new(&config.config_providers, Callers::of(&config.listener))?;
        let store = ModelStore::new(&config.state_dir, config.memory);
        Ok(Self {
            upstream: Arc::new(Upstream::new(admin.clone())),
            promotion: Arc::default(),
            peers: Peers::default(),
            holds: Holds::default(),
            views: Views::new(
                compile,
                Server {
                    process: process.clone(),
                    address: address.clone().unwrap_or_else(|| format!("{machine}:{port}")),
                },
            ),
            admin,
            commands: command_topic(&config, own),
            directory,
            budget,
            push_memory,
            models: Arc::new(Models::new(config.models.clone(), keys, audit, store)),
            pushes: Mutex::default(),
            cleanups: watch::Sender::new(()),
            config,
            process,
            address,
            clients,
            catalogue: Mutex::default(),
            running: Mutex::default(),
            outcomes: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            offsets: Mutex::default(),
        })
    }

    /// Stores the offset of a command for `/status`.
    pub(super) fn set_command_offset(&self, key: &str, offset: i64, user: Principal) {
        self.offsets.lock().insert(key.to_owned(), (offset, user));
    }

    /// The stored offsets of the commands that a caller may see, by their keys.
    pub(super) fn command_offsets(&self, rights: &Rights) -> BTreeMap<String, i64> {
        let offsets = self.offsets.lock();
        let seen = offsets.iter().filter(|(_, (_, user))| rights.manages(user));
        seen.map(|(key, (offset, _))| (key.clone(), *offset)).collect()
    }

    pub(super) const fn config(&self) -> &ServerConfig {
        &self.config
    }

    /// The client with the rights of the service itself, for its own topics and groups.
    pub(super) const fn admin(&self) -> &Admin {
        &self.admin
    }

    pub(super) const fn cluster(&self) -> &Cluster {
        &self.clients.context().cluster
    }

    pub(super) fn rights(&self, caller: &Caller) -> Rights {
        Rights::new(self.cluster(), caller)
    }

    pub(super) fn process(&self) -> &str {
        &self.process
    }

    /// Waits until all commands that existed at the start have run. Returns `false` after the timeout.
    pub(super) async fn until_ready(&self, timeout: Duration) -> bool {
        let mut readiness = self.commands.readiness();
        tokio::time::timeout(timeout, readiness.wait_for(|is_ready| *is_ready)).await.is_ok()
    }

    /// Waits until all commands before an offset have run. Returns `false` after the timeout.
    pub(super) async fn until_applied(&self, offset: i64, timeout: Duration) -> bool {
        tokio::time::timeout(timeout, self.commands.has_read(&[offset])).await == Ok(true)
    }

    /// Waits until the state and the internal topics of terminated queries are deleted, or for the timeout.
    pub(super) async fn until_cleaned_up(&self, timeout: Duration) {
        let _ = tokio::time::timeout(timeout, self.cleanups.closed()).await;
    }

    /// Runs the commands that other servers have acknowledged, so that a caller finds here what it has created there.
    pub(super) async fn refresh(&self) {
        let _ = tokio::time::timeout(REFRESH_TIMEOUT, self.commands.catch_up()).await;
    }

    /// The same only if there is no stream or table with this name, for requests that must not wait for a broker otherwise.
    pub(super) async fn refresh_unless_known(&self, name: &Name) {
        let is_known = self.catalogue.lock().sources.contains_key(&name.text);
        if !is_known {
            self.refresh().await;
        }
    }

    /// The result of the command at an offset; `None` if it has not run yet.
    pub(super) fn outcome(&self, offset: i64) -> Option<Outcome> {
        self.outcomes.lock().get(&offset).cloned()
    }

    /// Runs a command. It was validated before it was written, so an error now occurs on all servers.
    pub(super) async fn apply(&self, offset: i64, command: &Command) {
        let (result, query_id) = match self.run(offset, command).await {
            Ok((message, query_id)) => (Ok(message), query_id),
            Err(error) => {
                tracing::warn!(offset, statement = command.statement, error, "a statement failed");
                (Err(error), None)
            }
        };
        let mut outcomes = self.outcomes.lock();
        outcomes.insert(offset, Outcome { result, query_id });
        while outcomes.len() > OUTCOMES_MAX {
            outcomes.pop_first();
        }
    }

    async fn run(&self, offset: i64, command: &Command) -> Result<(String, Option<String>), String> {
        let text = &command.statement;
        let located = |error: ottla_sql::parser::StatementError| error.with_place(text);
        let statement = parse(text).map_err(located)?.pop().ok_or("there is no statement")?;
        let done = |message: &str| Ok((message.to_owned(), None));
        match &statement {
            Statement::CreateSource(create) => {
                let create = inference::complete(create, command).map_err(located)?;
                let (source, _) = create_source(&self.catalogue.lock(), &create, text).map_err(located)?;
                let source = Arc::new(command.declared(source));
                let origin = Origin { owner: command.owner(), inputs: Vec::new() };
                self.catalogue.lock().add_source(Arc::clone(&source), origin);
                if source.is_source && source.kind == SourceKind::Table {
                    start::start_source_table(self, offset, command, &source).await?;
                }
                done(&format!("{} created", capitalized(create.kind.name())))
            }
            Statement::CreateType { name, sql_type, .. } => {
                let mut catalogue = self.catalogue.lock();
                let resolved = catalogue.resolved(sql_type, 0).map_err(located)?;
                catalogue.types.insert(name.clone(), resolved);
                done(&format!("Registered custom type with name '{name}'"))
            }
            Statement::DropType { name, .. } => {
                self.catalogue.lock().types.remove(name);
                done(&format!("Dropped type '{name}'"))
            }
            Statement::CreateModel(create) => {
                if let Some(file) = predictors::file_of(command) {
                    predictors::create(&mut self.catalogue.lock(), create, file);
                    return done("Model created");
                }
                let definition = Definition::read(&create.name, &create.properties).map_err(located)?;
                embeddings::follow_replacement(self, &definition);
                let definition = Arc::new(definition);
                self.models.create(Arc::clone(&definition));
                self.catalogue.lock().models.insert(definition.name.clone(), definition);
                done("Model created")
            }
            Statement::DropModel { name, .. } => {
                self.models.remove(&name.text);
                let mut catalogue = self.catalogue.lock();
                catalogue.models.remove(&name.text);
                catalogue.predictors.remove(&name.text);
                done(&format!("Model `{}` was dropped.", name.text))
            }
            Statement::Drop { name, .. } => {
                self.drop_source(&name.text).await;
                done(&format!("Source `{}` was dropped.", name.text))
            }
            Statement::Terminate(id) => {
                for id in self.one_or_all(id.as_ref()).iter().filter(|id| !id.starts_with(QUERY_PREFIX)) {
                    self.terminate(id).await;
                }
                done("Query terminated.")
            }
            Statement::Pause(id) => {
                self.pause(id.as_ref(), true);
                done("Query paused.")
            }
            Statement::Resume(id) => {
                self.pause(id.as_ref(), false);
                self.models.resume();
                done("Query resumed.")
            }
            Statement::Alter(change) => {
                let mut catalogue = self.catalogue.lock();
                let source = alter(&catalogue, change).map_err(located)?;
                catalogue.sources.insert(source.name.clone(), Arc::new(source));
                done(&format!("{} altered", capitalized(change.kind.name())))
            }
            Statement::CreateAs(_) | Statement::InsertSelect { .. } => {
                let id = start::start(self, offset, command, &statement).await?;
                Ok((format!("Created query with ID {id}"), Some(id)))
            }
            _ => Err("this statement changes nothing".to_owned()),
        }
    }

    /// Removes a stream or table, and ends the query that created it.
    async fn drop_source(&self, name: &str) {
        let writers: Vec<String> = {
            let mut catalogue = self.catalogue.lock();
            catalogue.sources.remove(name);
            catalogue.origins.remove(name);
            catalogue.vector_columns.remove(name);
            catalogue.users(name).1.iter().map(|query| query.id.clone()).collect()
        };
        for id in writers {
            self.terminate(&id).await;
        }
    }

    /// The given id, or the ids of all queries.
    fn one_or_all(&self, id: Option<&String>) -> Vec<String> {
        let all = || self.catalogue.lock().all_queries().map(|query| query.id.clone()).collect();
        id.map_or_else(all, |id| vec![id.clone()])
    }

    /// Pauses or resumes a query, or all queries without an id.
    fn pause(&self, id: Option<&String>, is_paused: bool) {
        for id in self.one_or_all(id) {
            if let Some(running) = self.running.lock().get(&id) {
                running.runners.pause(is_paused);
            }
            self.upstream.pause(&id, is_paused);
            if let Some(query) = self.catalogue.lock().queries.get_mut(&id) {
                query.is_paused = is_paused;
            }
        }
    }

    /// Commits a query and stops it in this process. Another query can continue from there.
    pub(super) async fn suspend(&self, id: &str) {
        let running = self.running.lock().remove(id);
        if let Some(Running { runners, .. }) = running {
            runners.stop();
            let _ = tokio::task::spawn_blocking(move || drop(runners)).await;
        }
    }

    /// Forgets all commands, since their topic was replaced. Queries keep their state, which those of the new topic may need.
    pub(super) async fn reset(&self) {
        let Catalogue { queries, models, .. } = std::mem::take(&mut *self.catalogue.lock());
        for id in queries.keys() {
            self.upstream.remove(id);
            self.suspend(id).await;
        }
        models.keys().for_each(|name| self.models.remove(name));
        self.outcomes.lock().clear();
        self.offsets.lock().clear();
        self.holds.clear();
        self.views.clear();
    }

    /// Adds a query that has started.
    pub(super) fn add(&self, query: PersistentQuery, running: Running) {
        self.running.lock().insert(query.id.clone(), running);
        self.catalogue.lock().queries.insert(query.id.clone(), query);
    }

    /// Ends a query, and deletes its state, group and internal topics.
    pub(super) async fn terminate(&self, id: &str) {
        self.catalogue.lock().queries.remove(id);
        self.upstream.remove(id);
        let Some(Running { runners, internal_topics, group, .. }) = self.running.lock().remove(id) else {
            return;
        };
        runners.stop();
        self.peers.forget(&group);
        let transactional_ids = runners.job().0.transactional_ids.clone();
        let members = self.members();
        let admin = self.admin.clone();
        let directory = Arc::clone(&self.directory);
        let cleanup = self.cleanups.subscribe();
        // Runs in the background, since the query commits before it ends.
        tokio::spawn(async move {
            let _cleanup = cleanup;
            let query = group.clone();
            let deleted = tokio::task::spawn_blocking(move || {
                drop(runners);
                directory.delete_query(&query)
            });
            if let Ok(Err(error)) = deleted.await {
                tracing::warn!(%error, group, "cannot delete the state of a terminated query");
            }
            crate::tasks::abort_open_transactions(&admin, &transactional_ids).await;
            crate::tasks::leave_group(&admin, &group, &members).await;
            // It stays while it has the members of other servers.
            let _ = admin.delete_groups(&[group.as_str().into()]).await;
            let topics: Vec<_> =
                internal_topics.iter().map(|topic| TopicSelector::Name(topic.as_str().into())).collect();
            if !topics.is_empty()
                && let Err(error) = admin.delete_topics(&topics).await
            {
                tracing::warn!(%error, group, "cannot delete the topics of a terminated query");
            }
        });
    }

    /// The names of this process in the groups of queries, one for each thread.
    pub(super) fn members(&self) -> Vec<String> {
        (0..self.config.query_threads).map(|runner| member_name(&self.process, runner)).collect()
    }

    /// Stops all queries of this process. They continue after a restart.
    pub(super) fn stop(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        running.values().for_each(|running| running.runners.stop());
        drop(running);
    }
}

/// The name of a server in groups and transactional ids. Two servers with the same name would fence each other for ever. Those
/// that listen on addresses of their own can have the same port on one machine, so the address is part of the name. It
/// is not enough alone: containers on different machines can have the same address.
fn process_name(machine: &str, listener: &str, port: u16) -> String {
    match listener.rsplit_once(':').map_or("", |(host, _)| host) {
        "" | "0.0.0.0" | "[::]" | "localhost" | "127.0.0.1" | "[::1]" => format!("{machine}-{port}"),
        // The names of members have only the characters of topics' names.
        host => {
            let is_refused = |letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter);
            format!("{}{ON_MACHINE}{machine}-{port}", host.trim_matches(['[', ']']).replace(is_refused, "_"))
        }
    }
}

/// The name of a server as `HOST:PORT`.
pub(super) fn shown_address(process: &str) -> String {
    let Some((host, port)) = process.rsplit_once('-') else { return process.to_owned() };
    format!("{}:{port}", host.split_once(ON_MACHINE).map_or(host, |(address, _)| address))
}

/// `Stream` for `STREAM`.
pub(super) fn capitalized(word: &str) -> String {
    format!("{}{}", &word[..1], word[1..].to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_on_one_machine_and_port_differ_by_their_addresses() {
        let name = |listener| process_name("machine", listener, 8088);
        let own = ["10.0.0.1:8088", "127.0.0.2:8088", "[fd00::1]:8088"];
        assert_eq!(
            own.map(name),
            ["10.0.0.1_on_machine-8088", "127.0.0.2_on_machine-8088", "fd00__1_on_machine-8088"]
        );
        assert_eq!(["0.0.0.0:8088", "127.0.0.1:0", "[::]:8088"].map(name), ["machine-8088"; 3]);
    }

    #[test]
    fn servers_with_one_address_differ_by_their_machines() {
        let [one, other] = ["node-1", "node-2"].map(|machine| process_name(machine, "172.17.0.2:8088", 8088));
        assert_ne!(one, other);
        assert_eq!([one.as_str(), "node-1-8088"].map(shown_address), ["172.17.0.2:8088", "node-1:8088"]);
    }
}
