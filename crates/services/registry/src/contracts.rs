//! A node's own copy of the topic `_schemas`, for the contracts of its topics. It needs no registry on that node, and also reads the
//! topic of Confluent's registry.

use std::collections::BTreeMap;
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
    /// Counts the records of the topic.
    revision: u64,
    /// Those that records have named, each with the revision at which it was last found. Every batch looks here, and to hash an id
    /// costs more than to compare some.
    found: BTreeMap<Wanted, (u64, Arc<[Registered]>)>,
}

impl Schemas {
    fn replay(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        // The registry itself logs the records that it leaves out.
        let _ = replay(&mut self.state, key, value);
        self.revision += 1;
    }

    /// Finds a schema in the state. If it is as before, it keeps its checker, which an IO thread would have to compile again.
    fn refresh(&mut self, wanted: &Wanted) -> Option<Arc<[Registered]>> {
        let before = self.found.remove(wanted).map(|(_, schema)| schema);
        let now = Some(self.state.registered(wanted)).filter(|now| self.is_loaded && !now.is_empty())?;
        let schema = before.filter(|before| **before == *now).unwrap_or_else(|| now.into());
        self.found.insert(wanted.clone(), (self.revision, Arc::clone(&schema)));
        Some(schema)
    }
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
                records.iter().for_each(|record| schemas.replay(record.key(), record.value()));
            }
            TopicEvent::Loaded => schemas.is_loaded = true,
            // As in the registry: a topic with schemas was deleted by mistake, and records still have their ids.
            TopicEvent::Reset if !schemas.state.is_empty() => {}
            TopicEvent::Reset => *schemas = Schemas::default(),
        }
    }
}

fn find(schemas: &RwLock<Schemas>, wanted: &Wanted) -> Option<Arc<[Registered]>> {
    {
        let schemas = schemas.read();
        match schemas.found.get(wanted) {
            Some((revision, schema)) if *revision == schemas.revision => return Some(Arc::clone(schema)),
            // A flood of unknown ids must not take the lock from other topics.
            None if schemas.state.registered(wanted).is_empty() => return None,
            _ => {}
        }
    }
    schemas.write().refresh(wanted)
}

impl SchemaSource for SchemaCopy {
    fn find(&self, wanted: &Wanted) -> Option<Arc<[Registered]>> {
        find(&self.schemas, wanted)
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn loaded() -> RwLock<Schemas> {
        RwLock::new(Schemas { is_loaded: true, ..Schemas::default() })
    }

    /// Writes a version of a subject, or with `None` deletes it for good.
    fn write(schemas: &RwLock<Schemas>, subject: &str, version: i32, id: Option<i32>) {
        let key = json!({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1});
        let value = id.map(|id| {
            let schema = json!({"type": "fixed", "name": "F", "size": id}).to_string();
            json!({"subject": subject, "version": version, "id": id, "schema": schema, "deleted": false})
                .to_string()
        });
        schemas.write().replay(Some(key.to_string().as_bytes()), value.as_deref().map(str::as_bytes));
    }

    fn replay(schemas: &RwLock<Schemas>, kind: &str, subject: &str, value: &serde_json::Value) {
        let key = json!({"keytype": kind, "subject": subject, "magic": 0});
        schemas.write().replay(Some(key.to_string().as_bytes()), Some(value.to_string().as_bytes()));
    }

    /// For each schema with this id, the subjects that lead to it.
    fn subjects(schemas: &RwLock<Schemas>, id: i32) -> Vec<String> {
        let joined = |schema: &Registered| schema.subjects.iter().cloned().collect::<Vec<_>>().join(" ");
        find(schemas, &Wanted::Id(id)).unwrap().iter().map(joined).collect()
    }

    fn latest(schemas: &RwLock<Schemas>, subject: &str) -> Option<i32> {
        find(schemas, &Wanted::Latest(subject.into())).map(|found| found[0].id)
    }

    #[test]
    fn alias_leads_to_its_target() {
        let schemas = loaded();
        write(&schemas, "orders", 1, Some(1));
        write(&schemas, "shop.Order", 1, Some(2));
        replay(&schemas, "CONFIG", "orders", &json!({"alias": "shop.Order"}));
        assert_eq!(subjects(&schemas, 1), ["orders"]);
        assert_eq!(subjects(&schemas, 2), ["orders shop.Order"]);
        assert_eq!(latest(&schemas, "orders"), Some(2));
        write(&schemas, ":.team:Order", 1, Some(1));
        replay(&schemas, "CONFIG", "orders", &json!({"alias": ":.team:Order"}));
        assert_eq!(subjects(&schemas, 1), ["", "Order orders"]);
    }

    #[test]
    fn other_context_counts_unless_the_default_one_has_the_subject() {
        let schemas = loaded();
        write(&schemas, "payments", 1, Some(1));
        write(&schemas, ":.team:orders", 1, Some(1));
        assert_eq!(subjects(&schemas, 1), ["payments", "orders"]);
        assert_eq!(latest(&schemas, "orders"), Some(1));
        write(&schemas, "orders", 1, Some(2));
        assert_eq!(subjects(&schemas, 1), ["payments", ""]);
        assert_eq!(latest(&schemas, "orders"), Some(2));
    }

    #[test]
    fn soft_deleted_version_counts_by_its_id_but_not_as_the_latest() {
        let schemas = loaded();
        write(&schemas, "orders", 1, Some(1));
        replay(&schemas, "DELETE_SUBJECT", "orders", &json!({"subject": "orders", "version": 1}));
        assert_eq!(latest(&schemas, "orders"), None);
        assert_eq!(subjects(&schemas, 1), ["orders"]);
    }

    #[test]
    fn checker_outlives_other_registrations() {
        let schemas = loaded();
        write(&schemas, "orders", 1, Some(1));
        let before = find(&schemas, &Wanted::Id(1)).unwrap();
        write(&schemas, "payments", 1, Some(2));
        assert!(Arc::ptr_eq(&before, &find(&schemas, &Wanted::Id(1)).unwrap()));
    }

    #[test]
    fn found_schema_follows_changes() {
        let schemas = loaded();
        let latest = || find(&schemas, &Wanted::Latest("orders".into())).map(|found| found[0].id);
        let subjects = || find(&schemas, &Wanted::Id(1)).map_or(0, |found| found[0].subjects.len());
        write(&schemas, "orders", 1, Some(1));
        assert_eq!((latest(), subjects()), (Some(1), 1));
        write(&schemas, "orders", 2, Some(2));
        write(&schemas, "payments", 1, Some(1));
        assert_eq!((latest(), subjects()), (Some(2), 2));
        for (subject, version) in [("orders", 1), ("orders", 2), ("payments", 1)] {
            write(&schemas, subject, version, None);
        }
        assert_eq!((latest(), subjects()), (None, 0));
    }

    #[test]
    fn no_schema_before_the_topic_is_read() {
        let schemas = RwLock::default();
        write(&schemas, "orders", 1, Some(1));
        assert_eq!(find(&schemas, &Wanted::Id(1)), None);
    }
}
