//! All models of a process: finds them by name, and answers the rows of queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};

use super::apis;
use super::audit::{AuditTopic, Outcomes};
use super::config::ModelConfig;
use super::definition::{Audit, Definition, Provider};
use super::key::Keys;
use super::local::{Loaded, LocalModel, ModelStore, Priority};
use super::recent::Recent;
use super::record::{Asker, Call, Outcome, hash_of, to_json};
use super::rows::{Question, fill, take_questions};
use super::server::{Capacity, Limits, ModelServer, Unanswered};
use super::spending::until_midnight;
use crate::expressions::{ModelCall, ModelTask};
use crate::operators::Row;
use crate::parser::StatementError;
use crate::parser::ast::{IfTaken, Statement};
use crate::types::Value;

/// After this time no further questions are asked for the rows that are answered together: the query would lose its partitions. It
/// restarts, and has the answers that it got.
const ROWS_LIMIT: Duration = Duration::from_secs(300);

/// The most names without a statement that are known at once. Records may have any.
const NAMES_MAX: usize = 1000;

/// The query of the questions of pull queries in the audit topic.
const PULL_QUERY: &str = "PULL";

/// All models of a process.
#[derive(Debug)]
pub struct Models {
    config: ModelConfig,
    keys: Keys,
    audit: Arc<AuditTopic>,
    store: Arc<ModelStore>,
    /// Asks models and writes to the audit topic, even if the query that asks ends meanwhile.
    runtime: Handle,
    /// By their names in statements.
    created: Mutex<BTreeMap<String, Arc<ModelServer>>>,
    /// Names that no statement has created, at the server of `ottla.sql.model.url`.
    others: Mutex<BTreeMap<String, Arc<ModelServer>>>,
    capacity_of_others: Arc<Capacity>,
    /// Whether models may be asked.
    is_open: watch::Sender<bool>,
    /// Notified by `RESUME`, and when a model is replaced.
    resumed: Notify,
}

/// Questions that are sent in one request, by their indexes and hashes.
struct Group {
    server: Arc<ModelServer>,
    task: ModelTask,
    priority: Priority,
    questions: Vec<(usize, String)>,
}

impl Models {
    /// Must be called within the runtime that is to ask the models.
    pub fn new(config: ModelConfig, keys: Keys, audit: AuditTopic, store: ModelStore) -> Self {
        Self {
            capacity_of_others: Capacity::new(config.rate, config.concurrency),
            config,
            keys,
            audit: Arc::new(audit),
            store: Arc::new(store),
            runtime: Handle::current(),
            created: Mutex::default(),
            others: Mutex::default(),
            is_open: watch::Sender::new(false),
            resumed: Notify::new(),
        }
    }

    /// Creates the audit topic unless it exists, and returns its name.
    pub async fn create_audit_topic(&self) -> Result<&'static str, String> {
        self.audit.open().await.map(|_| super::audit::TOPIC)
    }

    /// Lets queries ask. Before that, a server that has just started could ask for a query that a later statement has ended, or a model
    /// that a later one has replaced.
    pub fn open(&self) {
        self.is_open.send_replace(true);
        self.created.lock().values().filter_map(|server| server.local.as_ref()).for_each(LocalModel::load);
    }

    /// Loads the local model that a new statement creates, and adds its revision and fingerprint to the statement's text, so that all
    /// servers use the same files. The caller keeps the result until the statement has run, or else the model is loaded again.
    pub async fn pin(
        &self,
        statement: &Statement,
        text: &mut String,
    ) -> Result<Option<Arc<Loaded>>, StatementError> {
        let Statement::CreateModel(create) = statement else { return Ok(None) };
        let definition = Definition::read(&create.name, &create.properties)?;
        let is_taken =
            create.if_taken != IfTaken::Replace && self.created.lock().contains_key(&definition.name);
        if definition.provider != Provider::Local || is_taken {
            return Ok(None);
        }
        let (sender, receiver) = oneshot::channel();
        self.store.load(definition, |loaded| drop(sender.send(loaded)));
        let (pinned, loaded) =
            receiver.await.unwrap_or_else(|error| Err(error.to_string())).map_err(|why| {
                StatementError::new(
                    create.name.at,
                    format!("the model {} cannot be loaded: {why}", create.name.text),
                )
            })?;
        *text = pinned.statement(create.if_taken);
        Ok(Some(loaded))
    }

    /// Refuses a new definition of a model that the calls of a query could not use, or that would mix the vectors of a local model with
    /// others. Vendors' models may be replaced, since their names do not tell whether the weights differ.
    pub fn check_replacement(
        &self,
        new: &Definition,
        query: &str,
        calls: &[ModelCall],
    ) -> Result<(), String> {
        let Some(old) = self.created(&new.name).map(|server| Arc::clone(&server.definition)) else {
            return Ok(());
        };
        if old.provider != Provider::Local && new.provider != Provider::Local {
            return Ok(());
        }
        for call in calls.iter().filter(|call| self.uses(call, &new.name)) {
            apis::check(new, &call.task).map_err(|why| format!("{query} could not continue: {why}"))?;
            if call.task == ModelTask::Embed && old.vector_space() != new.vector_space() {
                return Err(format!(
                    "{query} writes vectors of {}, which cannot be compared with vectors from different \
                     model weights: give the new model another name, or TERMINATE the query first",
                    new.name
                ));
            }
        }
        Ok(())
    }

    /// Adds a model, or replaces the one with its name.
    pub fn create(&self, definition: Arc<Definition>) {
        let limits = Limits { usual: self.config.load_timeout, first: self.config.load_timeout };
        let capacity = Capacity::new(self.config.rate, self.config.concurrency);
        let name = definition.name.clone();
        let local = || LocalModel::new(Arc::clone(&definition), Arc::clone(&self.store));
        let local = (definition.provider == Provider::Local).then(local);
        // Until all stored statements have run, a later one may drop the model.
        local.iter().filter(|_| *self.is_open.borrow()).for_each(LocalModel::load);
        let server = ModelServer::new(definition, None, limits, capacity).with_local(local);
        self.created.lock().insert(name, Arc::new(server));
        self.resumed.notify_waiters();
    }

    /// Waits for [`open`](Self::open).
    pub async fn until_statements_have_run(&self) {
        let _ = self.is_open.subscribe().wait_for(|is_open| *is_open).await;
    }

    pub fn remove(&self, name: &str) {
        self.created.lock().remove(name);
    }

    /// Asks paused models again, since a person says that the cause is gone.
    pub fn resume(&self) {
        let (created, others) = (self.created.lock(), self.others.lock());
        created.values().chain(others.values()).for_each(|server| server.resume());
        self.resumed.notify_waiters();
    }

    /// The created model that a name in a statement means. Names in statements are in upper case unless quoted.
    fn created(&self, name: &str) -> Option<Arc<ModelServer>> {
        let created = self.created.lock();
        created.get(name).or_else(|| created.get(&name.to_uppercase())).cloned()
    }

    /// Whether a call uses a created model with this name.
    pub fn uses(&self, call: &ModelCall, name: &str) -> bool {
        let called = call.model.as_deref().and_then(|called| self.created(called));
        called.is_some_and(|server| server.definition.name == name)
    }

    /// Refuses a new model with a key if the server allows no references to keys.
    pub fn check_key(&self, definition: &Definition) -> Result<(), &'static str> {
        definition.key.as_ref().map_or(Ok(()), |_| self.keys.check_allowed())
    }

    /// Checks a call of a new statement. An error says what is missing.
    pub fn check(&self, call: &ModelCall) -> Result<(), String> {
        let server = call.model.as_deref().and_then(|name| self.created(name));
        match (server, &call.model, &self.config.url) {
            (Some(server), ..) => apis::check(&server.definition, &call.task),
            (None, _, Some(_)) => Ok(()),
            (None, Some(name), None) => Err(no_model(name)),
            (None, None, None) => {
                Err("write the name of the model in quotes, as in AI_COMPLETE('sums', text)".to_owned())
            }
        }
    }

    fn server(&self, name: &str, is_named: bool) -> Result<Arc<ModelServer>, Unanswered> {
        if let Some(server) = is_named.then(|| self.created(name)).flatten() {
            return Ok(server);
        }
        let Some(url) = &self.config.url else {
            let until = Instant::now() + Duration::from_secs(60);
            return Err(Unanswered::new(name, no_model(name), until));
        };
        let mut others = self.others.lock();
        if !others.contains_key(name) && others.len() >= NAMES_MAX {
            others.clear();
        }
        let new = || {
            let definition = Definition::new(name, Provider::OpenAi, name, url);
            let definition = Arc::new(Definition { audit: self.config.audit, ..definition });
            let limits = Limits { usual: self.config.timeout, first: self.config.load_timeout };
            let capacity = Arc::clone(&self.capacity_of_others);
            Arc::new(ModelServer::new(definition, self.config.key.clone(), limits, capacity))
        };
        Ok(Arc::clone(others.entry(name.to_owned()).or_insert_with(new)))
    }

    /// The most time that rows take that are answered together.
    pub fn duration_max(&self) -> Duration {
        ROWS_LIMIT + 2 * self.config.load_timeout.max(self.config.timeout)
    }

    /// Fills in the answers of rows. Returns them in order, each with the error if its text cannot be answered.
    pub async fn answer(
        self: &Arc<Self>,
        asker: &Arc<Asker>,
        recent: &Arc<Recent>,
        calls: &[ModelCall],
        mut rows: Vec<Row>,
    ) -> Result<Vec<(Row, Option<String>)>, Unanswered> {
        self.until_statements_have_run().await;
        let questions = Arc::new(take_questions(calls, &mut rows));
        let mut outcomes: Vec<Option<Outcome>> = vec![None; questions.len()];
        let mut groups = Vec::new();
        for (index, question) in questions.iter().enumerate() {
            let server = self.server(&question.model, question.is_named)?;
            let request = apis::request(&server.definition, &question.task, &[&question.text]);
            let hash = request.as_ref().map(hash_of).unwrap_or_default();
            outcomes[index] = recent.take(asker.partition, &hash);
            if outcomes[index].is_none() {
                add_to_group(&mut groups, server, &question.task, (index, hash));
            }
        }
        let give_up = Instant::now() + ROWS_LIMIT;
        let asked = groups.into_iter().map(|mut group| {
            if asker.partition < 0 {
                group.priority = Priority::Interactive;
            }
            let (models, asker, recent) = (Arc::clone(self), Arc::clone(asker), Arc::clone(recent));
            let questions = Arc::clone(&questions);
            self.runtime.spawn(async move { models.ask(group, &asker, &recent, &questions, give_up).await })
        });
        // All of them are awaited, so that no answer is lost.
        for answered in join_all(asked).await {
            let answered = answered.map_err(|error| {
                let model = questions.first().map_or("", |question| &question.model);
                Unanswered::new(model, format!("the request has ended: {error}"), Instant::now())
            })?;
            for (index, outcome) in answered? {
                outcomes[index] = Some(outcome);
            }
        }
        let missing = || Outcome::Fault("the response has no result for this row".to_owned());
        let outcomes = outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(missing)).collect();
        Ok(fill(rows, &questions, outcomes))
    }

    /// The vector of one text, for a pull query. It blocks the thread for up to `limit`, so no task of the models' runtime may call it.
    /// The caller checks the user's right to the model. A local model answers before the rows of streams.
    pub fn vector_of(self: &Arc<Self>, model: &str, text: &str, limit: Duration) -> Result<Vec<f64>, String> {
        let server = self.server(model, true).map_err(|unanswered| unanswered.why)?;
        apis::check(&server.definition, &ModelTask::Embed)?;
        let hash = apis::request(&server.definition, &ModelTask::Embed, &[text]).as_ref().map(hash_of);
        let questions = vec![(0, hash.unwrap_or_default())];
        let group = Group {
            server: Arc::clone(&server),
            task: ModelTask::Embed,
            priority: Priority::Interactive,
            questions,
        };
        let (models, question) = (Arc::clone(self), Question::of_pull_query(model, text));
        let (sender, receiver) = std::sync::mpsc::channel();
        let give_up = Instant::now() + limit;
        self.runtime.spawn(async move {
            let asker = Asker {
                service: models.audit.service().to_owned(),
                query: PULL_QUERY.to_owned(),
                topic: None,
                topic_id: None,
                partition: -1,
                hides_texts: false,
            };
            let _ = sender.send(models.ask(group, &asker, &Recent::default(), &[question], give_up).await);
        });
        let answered = receiver.recv_timeout(limit).map_err(|_| {
            let why = server.obstacle().or_else(|| self.audit.problem());
            let why = why.unwrap_or_else(|| "it is busy or slow; try again".to_owned());
            format!("the model {model} did not respond within {} s: {why}", limit.as_secs_f32())
        })?;
        match answered.map_err(|unanswered| unanswered.to_string())?.pop() {
            Some((_, Outcome::Answer(Value::Array(numbers)))) => Ok(numbers
                .iter()
                .filter_map(|number| if let Value::Double(number) = number { Some(*number) } else { None })
                .collect()),
            Some((_, Outcome::Fault(why))) => Err(format!("the model {model} returned no result: {why}")),
            _ => Err(format!("the model {model} returned no vector")),
        }
    }

    /// Asks the questions of a group. If one text of several is at fault, it is found by halves.
    async fn ask(
        &self,
        group: Group,
        asker: &Asker,
        recent: &Recent,
        questions: &[Question],
        give_up: Instant,
    ) -> Result<Vec<(usize, Outcome)>, Unanswered> {
        let Group { server, task, priority, questions: all } = group;
        let mut answered = Vec::new();
        let mut parts = vec![&all[..]];
        while let Some(part) = parts.pop() {
            // Also until the audit topic has the answers, so that few requests exceed the tokens of a day.
            let skips_queue = server.local.is_some() && priority == Priority::Interactive;
            let _permit = if skips_queue { None } else { server.permit().await };
            self.check_budget(&server).await?;
            let texts: Vec<&str> = part.iter().map(|(index, _)| questions[*index].text.as_str()).collect();
            let started = Instant::now();
            let (response, took) = match &server.local {
                Some(local) => (local.ask(&task, &texts, priority, give_up).await?, started.elapsed()),
                None => server.ask(&self.keys, &task, &texts, give_up).await?,
            };
            let (outcomes, tokens) = match response {
                Ok(reply) => (reply.answers.into_iter().map(Outcome::Answer).collect(), reply.tokens),
                Err(_) if part.len() > 1 => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                    continue;
                }
                Err((why, tokens)) => (vec![Outcome::Fault(why)], tokens),
            };
            let milliseconds = took.as_millis() as u64;
            let mut records = Vec::new();
            for (number, ((index, hash), outcome)) in part.iter().zip(outcomes).enumerate() {
                if server.definition.audit == Audit::None {
                    answered.push((*index, outcome));
                    continue;
                }
                let call = Call {
                    offset: questions[*index].offset,
                    question: questions[*index].text.clone(),
                    hash: hash.clone(),
                    outcome,
                    tokens: share(tokens, part.len(), number),
                    milliseconds,
                };
                let time = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string();
                records.push(to_json(&server.definition, asker, &call, &time));
                recent.add(asker.partition, call.hash, call.outcome.clone());
                answered.push((*index, call.outcome));
            }
            if !records.is_empty() {
                self.audit.write(&asker.query, records).await;
            }
        }
        Ok(answered)
    }

    /// Pauses a model that has used its tokens of the day.
    async fn check_budget(&self, server: &ModelServer) -> Result<(), Unanswered> {
        let Definition { name, tokens_per_day: Some(tokens), .. } = &*server.definition else {
            return Ok(());
        };
        let used = self.audit.tokens_today(name).await;
        let used = used.map_err(|why| Unanswered::new(name, why, Instant::now() + Duration::from_secs(1)))?;
        if used < *tokens {
            return Ok(());
        }
        let now = ottla_io::now_ms();
        let why = format!(
            "it has used {used} tokens today, and TOKENS_PER_DAY is {tokens}; it continues at midnight UTC"
        );
        Err(server.pause_for(Duration::from_millis(until_midnight(now) as u64), why))
    }

    /// Why the models of a query get no requests at the moment.
    pub fn obstacle(&self, calls: &[ModelCall]) -> Option<String> {
        let of_call = |call: &ModelCall| {
            let name = call.model.as_deref()?;
            let why = self.server(name, true).ok()?.obstacle()?;
            Some(format!("waits for the model {name}: {why}"))
        };
        self.audit.problem().or_else(|| calls.iter().find_map(of_call))
    }

    /// Waits until it makes sense to ask again.
    pub async fn until_open(&self, unanswered: &Unanswered) {
        if unanswered.is_of_statement {
            let _ = tokio::time::timeout_at(unanswered.until.into(), self.resumed.notified()).await;
            return;
        }
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let is_open =
                || self.server(&unanswered.model, true).is_ok_and(|server| server.obstacle().is_none());
            if Instant::now() >= unanswered.until || is_open() {
                return;
            }
        }
    }

    /// The state of a created model, and the tokens that it has used today.
    pub async fn state(self: &Arc<Self>, name: &str) -> (Option<String>, Option<u64>) {
        let server = self.created(name);
        let obstacle = server.as_ref().and_then(|server| server.obstacle());
        // If it has failed some time ago, the next look may find it loaded.
        server.iter().filter_map(|server| server.local.as_ref()).for_each(LocalModel::load);
        if server.is_some_and(|server| server.definition.audit == Audit::None) {
            return (obstacle, None);
        }
        let (models, name) = (Arc::clone(self), name.to_owned());
        let tokens = self.runtime.spawn(async move { models.audit.tokens_today(&name).await });
        (obstacle, tokens.await.ok().and_then(Result::ok))
    }

    /// What the user of a created model should know, though it answers.
    pub fn warning(&self, name: &str) -> Option<String> {
        self.created(name)?.local.as_ref()?.warning()
    }

    /// The answers that a query has in the audit topic, for each partition from a [position](Self::position) on. Later positions are
    /// behind all of them.
    pub async fn find_answers(&self, query: &str, from: BTreeMap<i32, i64>) -> Result<Outcomes, String> {
        let (audit, query) = (Arc::clone(&self.audit), query.to_owned());
        let found = self.runtime.spawn(async move { Box::pin(audit.outcomes(&query, &from)).await });
        found.await.map_err(|error| error.to_string())?
    }

    /// The position in the audit topic from which on all later answers are.
    pub fn position(&self) -> i64 {
        self.audit.position()
    }
}

fn no_model(name: &str) -> String {
    let example = "PROVIDER='openai', MODEL='…', KEY='${env:OPENAI_API_KEY}'";
    format!("there is no model {name}: create it with CREATE MODEL {name} WITH ({example})")
}

/// Adds a question to a group for the same model that has room for it.
fn add_to_group(
    groups: &mut Vec<Group>,
    server: Arc<ModelServer>,
    task: &ModelTask,
    question: (usize, String),
) {
    let size = if *task == ModelTask::Embed || server.local.is_some() { apis::TEXTS_MAX } else { 1 };
    let has_room = |group: &&mut Group| {
        group.task == *task && group.questions.len() < size && Arc::ptr_eq(&group.server, &server)
    };
    match groups.iter_mut().find(has_room) {
        Some(group) => group.questions.push(question),
        None => groups.push(Group {
            server,
            task: task.clone(),
            priority: Priority::Background,
            questions: vec![question],
        }),
    }
}

/// The tokens of one text if a request for several has cost this many. The shares add up to all.
const fn share(tokens: u64, texts: usize, number: usize) -> u64 {
    let texts = texts as u64;
    tokens / texts + if (number as u64) < tokens % texts { 1 } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_add_up() {
        assert_eq!([0, 1, 2].map(|number| share(8, 3, number)), [3, 3, 2]);
        assert_eq!(share(8, 1, 0), 8);
    }
}
