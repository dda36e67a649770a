//! The shell around every HTTP server of a node: it opens the socket, accepts connections, and starts and stops the server's threads.
//!
//! [`Listener::bind`] opens the port. [`Listener::serve`] gives a [`Service`] threads of its own, and returns the [`Server`] that
//! stops them. [`Listener::stand_by`] does so only once the service is needed. [`Listener::answer`] runs routes on the caller's
//! runtime instead. Requests pass a [`Guard`] against foreign web pages first.

mod body;
mod connections;
mod guard;
mod idle;
mod own_page;
mod paced;
mod places;
mod shutdown;
mod spill;
mod stalls;
mod standby;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;

use axum::serve::Listener as _;
use axum::{Router, middleware};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

pub use body::{BodyError, BodyLimits, read_body};
use connections::{Accepted, Connections};
pub use connections::{ClientAddress, ClientCertificate, Connection, ConnectionOptions};
use guard::PortGuard;
pub use guard::{ALLOW_HOSTS, AllowedOrigins, Guard, WebPage};
pub use own_page::{is_own_origin, is_this_machine};
pub use paced::{holding, paced_body};
pub use places::PlaceKey;
pub use shutdown::shut_down;
pub use spill::{Spill, SpillSpace};
pub use stalls::{MemoryPressure, MemoryState, StallWatch};
pub use standby::Standby;

/// An open socket, before anything is served on it.
#[derive(Debug)]
pub struct Listener {
    socket: std::net::TcpListener,
    address: SocketAddr,
    connections: ConnectionOptions,
    guard: Option<Guard>,
    /// The names by which browsers may call it, besides addresses and private names.
    hosts: Vec<String>,
}

/// What a server does between its start and its end.
pub trait Service: Sized + Send + 'static {
    /// The threads that the service runs on.
    const THREADS: Threads;

    /// By how much these threads give way to others, as for the command `nice`.
    const NICENESS: i32 = 0;

    /// Limits and encryption of its connections.
    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions::default()
    }

    /// Which web pages may call it. None only for a server whose every request proves its sender, such as by a signature.
    fn guard(&self) -> Option<Guard> {
        Some(Guard::default())
    }

    /// Prepares the service, calls [`Listener::answer`] with its routes, and closes what it has opened once that returns. `stopped`
    /// becomes true when the server is to stop. The thread of the server runs this future; the runtime ends with it.
    fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running;
}

/// The work of a service. Behind the box it is compiled in the service's own crate, and not again where the service is started.
pub type Running = Pin<Box<dyn Future<Output = ()>>>;

/// The threads of a server.
#[derive(Debug, Clone, Copy)]
pub struct Threads {
    /// Their name.
    pub name: &'static str,
    /// Threads that answer requests. With none, the thread that accepts connections answers requests, too.
    pub workers: usize,
    /// The stack of each thread. The operating system provides only what is used of it.
    pub stack_bytes: usize,
}

/// A running server; it stops when this is dropped.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    is_encrypted: bool,
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    /// Opens `HOST:PORT`.
    ///
    /// # Errors
    ///
    /// The operating system refuses, mostly since another process has the port.
    pub fn bind(address: &str) -> io::Result<Self> {
        let socket = std::net::TcpListener::bind(address)?;
        socket.set_nonblocking(true)?;
        let bound = socket.local_addr()?;
        let (connections, guard) = (ConnectionOptions::default(), Some(Guard::default()));
        let mut listener = Self { socket, address: bound, connections, guard, hosts: Vec::new() };
        listener.allow_hosts(own_page::host_name(address));
        listener.allow_hosts(&rustix::system::uname().nodename().to_string_lossy());
        Ok(listener)
    }

    /// Adds names by which browsers may call the server, as [`ALLOW_HOSTS`] has them: separated by commas, `*.corp.example` for
    /// all with this ending, `*` for all. The name that it was bound to and that of the machine count without it.
    pub fn allow_hosts(&mut self, names: &str) {
        // Users write the address that their browser shows.
        let names = names.split(',').map(|name| name.trim().rsplit("://").next().unwrap_or_default());
        let names = names.map(|name| own_page::host_name(name.trim_end_matches('/')).to_ascii_lowercase());
        self.hosts.extend(names.filter(|name| !name.is_empty()));
    }

    /// The same socket with other options for its connections.
    #[must_use]
    pub fn with_connections(self, connections: ConnectionOptions) -> Self {
        Self { connections, ..self }
    }

    /// The address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts a server on threads of its own, and does not wait until it is ready.
    ///
    /// # Errors
    ///
    /// A thread cannot be started.
    pub fn serve<S: Service>(self, service: S) -> io::Result<Server> {
        let address = self.address;
        let listener = Self { guard: service.guard(), ..self.with_connections(service.connections()) };
        let is_encrypted = listener.connections.tls.is_some();
        let (stop, stopped) = watch::channel(false);
        let runtime = S::THREADS.runtime(S::NICENESS)?;
        let work = move || {
            give_way(S::NICENESS);
            runtime.block_on(service.run(listener, stopped));
            shut_down(runtime);
        };
        let Threads { name, stack_bytes, .. } = S::THREADS;
        let thread = std::thread::Builder::new().name(name.to_owned()).stack_size(stack_bytes).spawn(work)?;
        Ok(Server { address, is_encrypted, stop, thread: Some(thread) })
    }

    /// Answers requests until `stopped` is true. It does not wait for requests that are under way then.
    ///
    /// # Errors
    ///
    /// The runtime does not take the socket.
    pub async fn answer(self, mut routes: Router, mut stopped: watch::Receiver<bool>) -> io::Result<()> {
        let (is_loopback, is_encrypted) = (self.address.ip().is_loopback(), self.connections.tls.is_some());
        let connections = Connections::new(self.socket, self.connections)?;
        if let Some(rules) = self.guard {
            let guard = PortGuard { rules, hosts: self.hosts, is_loopback, is_encrypted };
            routes = routes.layer(middleware::from_fn_with_state(Arc::new(guard), guard::check));
        }
        let routes = routes.layer(middleware::from_fn(places::note_exchange));
        let routes = routes.into_make_service_with_connect_info::<Accepted>();
        tokio::select! {
            ended = axum::serve(connections, routes).into_future() => ended,
            _ = stopped.wait_for(|stopped| *stopped) => Ok(()),
        }
    }

    /// Gives each connection a task of its own, for protocols other than HTTP, until `stopped` is true.
    ///
    /// # Errors
    ///
    /// The runtime does not take the socket.
    pub async fn serve_each<F>(
        self,
        mut serve: impl FnMut(Connection, SocketAddr) -> F,
        mut stopped: watch::Receiver<bool>,
    ) -> io::Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut connections = Connections::new(self.socket, self.connections)?;
        loop {
            tokio::select! {
                (connection, address) = connections.accept() => drop(tokio::spawn(serve(connection, address))),
                _ = stopped.wait_for(|stopped| *stopped) => return Ok(()),
            }
        }
    }
}

/// Lowers the priority of this thread.
fn give_way(niceness: i32) {
    if niceness > 0
        && let Err(error) = rustix::process::nice(niceness)
    {
        tracing::debug!(%error, "cannot lower the priority of the server's threads");
    }
}

impl Threads {
    fn runtime(self, niceness: i32) -> io::Result<Runtime> {
        let mut builder = match self.workers {
            0 => Builder::new_current_thread(),
            _ => Builder::new_multi_thread(),
        };
        builder.worker_threads(self.workers.max(1)).on_thread_start(move || give_way(niceness));
        builder.thread_name(self.name).thread_stack_size(self.stack_bytes).enable_all().build()
    }
}

impl Server {
    /// The address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address as a URL.
    pub fn url(&self) -> String {
        url(self.address, self.is_encrypted)
    }

    /// Waits until the server stops by itself, which only a failure makes it do.
    pub fn join(mut self) {
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn url(address: SocketAddr, is_encrypted: bool) -> String {
    format!("{}://{address}", if is_encrypted { "https" } else { "http" })
}
