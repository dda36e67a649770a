//! A worker for tests, with a node in this process.

use std::sync::Arc;

use ottla_connect_core::{BuiltIn, Plugins, TaskId};
use ottla_connect_data::topics::{ConfigRecord, Settings};
use ottla_testing::TestServer;
use tokio::sync::{mpsc, watch};

use super::rights::Owner;
use super::state::{State, configs};
use super::task::{Order, Task};
use super::worker::Worker;
use super::{Child, WorkerConfig, start};

/// A worker that knows one connector and runs no task by itself. The node has the topic `orders`.
pub(super) struct TestWorker {
    pub(super) worker: Arc<Worker>,
    name: &'static str,
    built_in: &'static BuiltIn,
    settings: Settings,
    _end: watch::Sender<bool>,
    _server: TestServer,
}

impl TestWorker {
    pub(super) async fn new(
        name: &'static str,
        connectors: &'static [BuiltIn; 1],
        settings: Settings,
    ) -> Self {
        let server = TestServer::builder().topic("orders", 1).start().unwrap();
        let plugins = Plugins { connectors, converters: &[], transforms: &[], predicates: &[] };
        let servers = [("bootstrap.servers".to_owned(), server.bootstrap_servers().to_owned())];
        let config = WorkerConfig::new(servers, plugins, "w".to_owned()).unwrap();
        let (end, ended) = watch::channel(false);
        let (java, _) = Child::start(&config, ended.clone());
        let worker = start(config, java, State::default(), mpsc::unbounded_channel().0, &ended).unwrap();
        let connector = ConfigRecord::Connector {
            connector: name.to_owned(),
            settings: Some(settings.clone()),
            owner: None,
        };
        worker.configs.catch_up().await.unwrap();
        worker.statuses.catch_up().await.unwrap();
        worker.configs.write(&configs(&[connector])).await.unwrap();
        Self {
            worker: Arc::new(worker),
            name,
            built_in: &connectors[0],
            settings,
            _end: end,
            _server: server,
        }
    }

    /// The connector's first task, with the sender of its orders.
    pub(super) fn task(&self) -> (Task, watch::Sender<Order>) {
        let id = TaskId { connector: self.name.to_owned(), task: 0 };
        let (order, orders) = watch::channel(Order::Run);
        let (worker, settings) = (Arc::clone(&self.worker), self.settings.clone());
        (Task::new(worker, id, self.built_in, settings, Owner::read(None), orders, 1), order)
    }

    /// The texts of the connector's lasting warnings.
    pub(super) fn incidents(&self) -> String {
        let known = self.worker.state.read();
        let incidents = known.statuses.find(self.name).into_iter().flat_map(|known| known.incidents.values());
        incidents.map(|incident| &*incident.text).collect()
    }
}
