//! A port on the loopback interface that leads to another, as a name in the DNS or a load balancer would.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// How often it looks for new connections.
const LOOK: Duration = Duration::from_millis(5);

/// When it is dropped, its port and all its connections close.
pub(crate) struct Forwarder {
    switches: Arc<Switches>,
    accepting: Option<JoinHandle<()>>,
}

/// Sees each piece of a response, which waits until this returns.
type Watcher = Box<dyn Fn(&[u8]) + Send + Sync>;

struct Switches {
    watcher: Watcher,
    loses_responses: AtomicBool,
    is_closed: AtomicBool,
}

impl Forwarder {
    pub(crate) fn open(port: u16, to: u16) -> io::Result<Self> {
        Self::open_watched(port, to, Box::new(|_| {}))
    }

    pub(crate) fn open_watched(port: u16, to: u16, watcher: Watcher) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", port))?;
        listener.set_nonblocking(true)?;
        let switches = Arc::new(Switches { watcher, loses_responses: false.into(), is_closed: false.into() });
        let shared = Arc::clone(&switches);
        let accepting = thread::spawn(move || {
            let mut clients = Vec::new();
            while !shared.is_closed.load(Ordering::Relaxed) {
                match listener.accept() {
                    // If the node is down, the client's connection closes.
                    Ok((client, _)) => clients.extend(connect(client, to, &shared)),
                    Err(_) => thread::sleep(LOOK),
                }
            }
            clients.iter().for_each(close);
        });
        Ok(Self { switches, accepting: Some(accepting) })
    }

    /// From now on, requests arrive and their responses do not.
    pub(crate) fn lose_responses(&self) {
        self.switches.loses_responses.store(true, Ordering::Relaxed);
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        self.switches.is_closed.store(true, Ordering::Relaxed);
        if let Some(accepting) = self.accepting.take() {
            let _ = accepting.join();
        }
    }
}

fn connect(client: TcpStream, to: u16, switches: &Arc<Switches>) -> io::Result<TcpStream> {
    let node = TcpStream::connect(("127.0.0.1", to))?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let (requests, responses) = ((client.try_clone()?, node.try_clone()?), (node, client.try_clone()?));
    let switches = Arc::clone(switches);
    thread::spawn(move || copy(requests, |_| true));
    thread::spawn(move || {
        copy(responses, |piece| {
            (switches.watcher)(piece);
            !switches.loses_responses.load(Ordering::Relaxed)
        });
    });
    Ok(client)
}

fn copy((mut from, mut to): (TcpStream, TcpStream), passes: impl Fn(&[u8]) -> bool) {
    let mut buffer = [0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if passes(&buffer[..count]) && to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    close(&from);
    close(&to);
}

fn close(stream: &TcpStream) {
    // The other end may have closed it already.
    let _ = stream.shutdown(Shutdown::Both);
}
