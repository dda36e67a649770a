//! Tests of three nodes with a network in memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread;

use ottla_controller::Via;
use ottla_raft::{SendFailure, VoterSet};
use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::api::{ApiKey, RequestBody};

use crate::log::{MetadataLog, MetadataLogOptions};
use crate::metadata::testing::{Rig, Running};
use crate::network::{Answering, Network};
use crate::{ClientOrigin, ControllerHandle};

/// The controllers by port, and their release. Other ports refuse connections.
#[derive(Default)]
struct InMemoryNetwork(Mutex<BTreeMap<u16, ControllerHandle>>, Release);

/// The release of the controllers, which limits the versions of requests.
#[derive(Default, Clone, Copy, PartialEq)]
enum Release {
    #[default]
    ThisOne,
    Kafka42,
}

impl Release {
    /// The latest version of a request. `None` if the request cannot be encoded at it.
    fn version(self, request: &mut RequestBody) -> Option<i16> {
        let version = match request.api_key() {
            ApiKey::BrokerHeartbeat if self == Self::Kafka42 => 1,
            key => key.api()?.versions().last,
        };
        ottla_link::fit_to_version(request, version);
        request.encoded_len(version).is_ok().then_some(version)
    }
}

impl Network for InMemoryNetwork {
    fn send(&self, _: &KafkaString, port: u16, mut request: RequestBody) -> Answering {
        let controller = self.0.lock().unwrap().get(&port).cloned();
        let version = self.1.version(&mut request);
        Box::pin(async move {
            let controller = controller.ok_or(SendFailure::Refused)?;
            let version = version.ok_or(SendFailure::UnsupportedVersion)?;
            let listener = KafkaString::from_static("CONTROLLER");
            let client = ClientOrigin::default();
            let answer = controller.ask_here(request, version, Via::Broker, client, listener).await;
            answer.ok().flatten().ok_or(SendFailure::Disconnected)
        })
    }
}

fn rig(id: usize) -> Rig {
    Rig::new(&format!(
        "node.id={id}\nlisteners=PLAINTEXT://localhost:909{id},CONTROLLER://localhost:919{id}\n\
         controller.quorum.voters=1@localhost:9191,2@localhost:9192,3@localhost:9193\n\
         controller.quorum.election.timeout.ms=200\ncontroller.quorum.election.backoff.max.ms=50\n\
         broker.session.timeout.ms=1000\nbroker.heartbeat.interval.ms=50\n"
    ))
}

/// Starts all nodes at the same time.
fn start(rigs: &[Rig], network: &Arc<InMemoryNetwork>) -> Vec<Running> {
    thread::scope(|scope| {
        let starting: Vec<_> = (1..)
            .zip(rigs)
            .map(|(id, rig)| {
                let network = Arc::clone(network);
                scope.spawn(move || {
                    let add_handle = |handle| drop(network.0.lock().unwrap().insert(9190 + id, handle));
                    rig.start_on(Arc::clone(&network) as Arc<dyn Network>, add_handle).unwrap()
                })
            })
            .collect();
        starting.into_iter().map(|node| node.join().unwrap()).collect()
    })
}

fn stop(nodes: Vec<Running>) {
    thread::scope(|scope| {
        for node in nodes {
            scope.spawn(|| node.abandon());
        }
    });
}

#[test]
fn three_nodes_elect_a_controller_and_replicate_its_log() {
    let rigs: Vec<Rig> = (1..=3).map(rig).collect();
    let network: Arc<InMemoryNetwork> = Arc::default();
    let nodes = start(&rigs, &network);
    let leader = nodes[0].handle.active().unwrap();
    // Other brokers serve once their unfencing is committed, which may be before the leader has published it.
    nodes[leader as usize - 1].wait_for_registration();
    let brokers = |node: &Running| node.cache.image().cluster().unfenced().map(|broker| broker.id).collect();
    let leader_brokers: Vec<i32> = brokers(&nodes[leader as usize - 1]);
    assert_eq!(leader_brokers, [1, 2, 3]);
    assert_eq!(nodes[leader as usize - 1].create("a"), Ok(0));
    // Without connections, nothing more is committed. After a restart with a majority, nothing is lost.
    let before: Vec<_> = nodes.iter().map(|node| node.cache.quorum().epoch).collect();
    assert!(before.iter().all(|epoch| *epoch == before[0]), "{before:?}");
    network.0.lock().unwrap().clear();
    stop(nodes);

    let nodes = start(&rigs, &network);
    assert!(nodes.iter().all(|node| node.topic_names() == ["a"]), "all have the topic");
    assert!(nodes[0].cache.quorum().epoch > before[0], "the new leader has a new epoch");
    network.0.lock().unwrap().clear();
    stop(nodes);
}

#[test]
fn nodes_remember_a_committed_batch() {
    let rigs: Vec<Rig> = (1..=3).map(rig).collect();
    let network: Arc<InMemoryNetwork> = Arc::default();
    let nodes = start(&rigs, &network);
    network.0.lock().unwrap().clear();
    stop(nodes);
    for rig in rigs {
        let options = MetadataLogOptions::of(&rig.config());
        let (_, state) =
            MetadataLog::open(Arc::new(rig.disk), options, VoterSet::default(), Timestamp(0)).unwrap();
        assert!(state.last_committed.unwrap().base_offset.0 > 0);
    }
}

#[test]
fn absent_voters_must_be_ids() {
    let error = Rig::new("ottla.quorum.absent.voters=2,kafka-3").open().err().unwrap().to_string();
    assert!(error.starts_with(r#"ottla.quorum.absent.voters has "kafka-3""#), "{error}");
}

/// This network opens no envelope. A controller with an authorizer would refuse one, since it has no principal of the broker.
#[test]
fn broker_creates_topics_in_its_own_name() {
    let rigs: Vec<Rig> = (1..=3).map(rig).collect();
    let network: Arc<InMemoryNetwork> = Arc::default();
    let nodes = start(&rigs, &network);
    let leader = nodes[0].handle.active().unwrap();
    assert_eq!(nodes[leader as usize % 3].create("a"), Ok(0));
    network.0.lock().unwrap().clear();
    stop(nodes);
}

/// With the `metadata.version` of Kafka 4.2, heartbeats must not have fields that its controllers do not know.
#[test]
fn brokers_serve_under_older_controllers() {
    let rigs: Vec<Rig> = (1..=3).map(rig).collect();
    rigs.iter().for_each(|rig| rig.begin_at(29));
    let network = Arc::new(InMemoryNetwork(Mutex::default(), Release::Kafka42));
    let nodes = start(&rigs, &network);
    let leader = nodes[0].handle.active().unwrap();
    nodes[leader as usize - 1].wait_for_registration();
    let image = nodes[leader as usize - 1].cache.image();
    assert_eq!(image.cluster().unfenced().count(), 3);
    network.0.lock().unwrap().clear();
    stop(nodes);
}
