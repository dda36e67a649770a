//! Arbitrary requests to a whole node in memory. Each must be answered, or its connection closed.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::panic;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

use ottla_broker_server::{Node, NodeOptions};
use ottla_config::{ServerConfig, Written};
use ottla_io::sim::{SimClock, SimDisk};
use ottla_io::{Clock, Disk, SystemClock};
use ottla_quorum::storage::{Formatter, random_bytes};
use ottla_record::Timestamp;

use super::request;
use crate::Target;

/// The input is one frame, sent with its length on a connection that is closed for writing soon after. A panic on any
/// thread of the node is a failure.
pub(super) const TARGET: Target = Target::new("node", run, request::seeds).slow();

const CONFIG: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.quorum.voters=1@127.0.0.1:9093\n\
    log.dirs=/data\nnum.network.threads=1\nlog.index.size.max.bytes=4096\noffsets.topic.num.partitions=1\n\
    offsets.topic.replication.factor=1\ntransaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\n";

/// Number of inputs after which a new node starts, since they fill the memory with what they create.
const INPUTS_MAX: u32 = 5_000;

/// Time for the node to handle a request before it sees the closed connection and drops the request.
const REQUEST_TIME: Duration = Duration::from_millis(20);

/// Far longer than any response takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

struct Running {
    /// Leaves its threads behind if it is dropped without being stopped.
    node: Option<Node>,
    address: SocketAddr,
    inputs: u32,
}

static RUNNING: Mutex<Option<Running>> = Mutex::new(None);
static HAS_PANICKED: AtomicBool = AtomicBool::new(false);

fn run(input: &[u8]) {
    record_panics();
    let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let node = running.get_or_insert_with(Running::start);
    if let Err(error) = send(node.address, input) {
        panic!("the node neither answered nor hung up: {error}");
    }
    assert!(!HAS_PANICKED.load(Ordering::Relaxed), "a thread of the node has panicked");
    node.inputs += 1;
    if node.inputs >= INPUTS_MAX {
        *running = None;
    }
}

/// Records panics of the node's threads. They only close a connection, so they would go unnoticed.
fn record_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.store(true, Ordering::Relaxed);
            hook(panic);
        }));
    });
}

/// Sends a frame and reads until the node closes the connection, at the latest when it sees that we have closed our
/// side.
fn send(address: SocketAddr, frame: &[u8]) -> io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    let bytes = [&(frame.len() as u32).to_be_bytes()[..], frame].concat();
    // The node may close the connection before it has read everything.
    let _ = stream.write_all(&bytes);
    stream.set_read_timeout(Some(REQUEST_TIME))?;
    let _ = stream.read(&mut [0; 4]);
    let _ = stream.shutdown(Shutdown::Write);
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    match stream.read_to_end(&mut Vec::new()) {
        Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            Err(error)
        }
        _ => Ok(()),
    }
}

impl Running {
    fn start() -> Self {
        let written = Written::from_file("server.properties", CONFIG.as_bytes()).expect("properties");
        let config = ServerConfig::from_written(&written).expect("a valid configuration");
        let clock = SystemClock::new();
        let now = Timestamp(clock.now_ms());
        let disk = SimDisk::new(0, &SimClock::new(now.0));
        disk.create_dir_all(Path::new("/data")).expect("an empty disk takes a directory");
        let formatter = Formatter::for_config(&config, "AAAAAAAAAAAAAAAAAAAAAQ").expect("a node to format");
        formatter.run(&disk, now, &mut random_bytes, &mut |_| {}).expect("formatted");
        let options = NodeOptions {
            written,
            config,
            disk: Arc::new(disk),
            clock: Arc::new(clock),
            loggers: Arc::default(),
        };
        let node = Node::start(options).expect("a node that starts");
        let address = node.listeners()[0].address;
        Self { node: Some(node), address, inputs: 0 }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(node) = self.node.take() {
            node.shutdown();
        }
    }
}
