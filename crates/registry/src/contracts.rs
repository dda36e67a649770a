//! A node's own copy of the topic `_schemas`, for the contracts of its topics. It needs no registry on that node, and also reads the
//! topic of Confluent's registry.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_contract::{CatchUp, Registered, SchemaSource, Wanted};
use ottla_service::{FollowedTopic, FollowedTopicConfig, KafkaLogin, TopicEvent};
use parking_lot::RwLock;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::core::State;
use crate::server::topic::replay;

const TOPIC: &str = "_schemas";

/// The copy. It starts a thread and reads the topic when the first record needs a schema.
#[derive(Debug)]
pub struct SchemaCopy {
    login: KafkaLogin,
    schemas: Arc<RwLock<Schemas>>,
    reader: OnceLock<Result<Reader, String>>,
}

#[derive(Debug, Default)]
struct Schemas {
    state: State,
    is_loaded: bool,
    /// Those that records have named since the last change.
    found: HashMap<Wanted, Arc<Registered>>,
}

#[derive(Debug)]
struct Reader {
    topic: FollowedTopic,
    runtime: Handle,
    /// The thread ends when this is dropped.
    _stop: oneshot::Sender<()>,
}

impl SchemaCopy {
    /// A copy that reads with this login.
    pub fn new(login: KafkaLogin) -> Self {
        Self { login, schemas: Arc::default(), reader: OnceLock::new() }
    }

    fn start(&self) -> std::io::Result<Reader> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let config = FollowedTopicConfig {
            creates: false,
            // Below the broker's own limit, so that the producer learns the cause.
            timeout: Duration::from_secs(4),
            isolation: IsolationLevel::ReadUncommitted,
            ..FollowedTopicConfig::new(TOPIC, "ottla-contracts")
        };
        let topic = {
            let _within = runtime.enter();
            FollowedTopic::new(self.login.clone(), config)
        };
        let (stop, stopped) = oneshot::channel();
        let reader = Reader { topic: topic.clone(), runtime: runtime.handle().clone(), _stop: stop };
        let schemas = Arc::clone(&self.schemas);
        let run = move || {
            runtime.spawn(follow(topic, schemas));
            let _ = runtime.block_on(stopped);
        };
        std::thread::Builder::new().name("ottla-contracts".to_owned()).spawn(run)?;
        Ok(reader)
    }
}

async fn follow(topic: FollowedTopic, schemas: Arc<RwLock<Schemas>>) {
    let mut follower = topic.follower();
    loop {
        let event = follower.next().await;
        let mut schemas = schemas.write();
        match event {
            TopicEvent::Records(records) => {
                // The registry itself logs the records that it leaves out.
                records
                    .iter()
                    .for_each(|record| drop(replay(&mut schemas.state, record.key(), record.value())));
                schemas.found.clear();
            }
            TopicEvent::Loaded => schemas.is_loaded = true,
            // As in the registry: a topic with schemas was deleted by mistake, and records still have their ids.
            TopicEvent::Reset if !schemas.state.is_empty() => {}
            TopicEvent::Reset => *schemas = Schemas::default(),
        }
    }
}

impl SchemaSource for SchemaCopy {
    fn find(&self, wanted: &Wanted) -> Option<Arc<Registered>> {
        {
            let schemas = self.schemas.read();
            if let Some(found) = schemas.found.get(wanted) {
                return Some(Arc::clone(found));
            }
            // A flood of unknown ids must not take the lock from other topics.
            schemas.state.registered(wanted)?;
        }
        let mut schemas = self.schemas.write();
        let found = Arc::new(schemas.is_loaded.then(|| schemas.state.registered(wanted))??);
        Some(Arc::clone(schemas.found.entry(wanted.clone()).or_insert(found)))
    }

    fn catch_up(&self) -> CatchUp {
        let reader = self
            .reader
            .get_or_init(|| self.start().map_err(|error| format!("cannot start to read {TOPIC}: {error}")));
        let caught_up = reader.as_ref().map_err(Clone::clone).map(|Reader { topic, runtime, .. }| {
            let topic = topic.clone();
            runtime.spawn(async move { topic.catch_up().await.map_err(|error| error.to_string()) })
        });
        Box::pin(async move { caught_up?.await.map_err(|error| error.to_string())? })
    }
}
