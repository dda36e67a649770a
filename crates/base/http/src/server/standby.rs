//! Servers that have their port from the start, but threads and memory only once they are needed.

use std::io;
use std::net::SocketAddr;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::{Listener, Server, Service, url};

/// A server that starts with its first connection. It stops when this is dropped.
pub struct Standby {
    address: SocketAddr,
    is_encrypted: bool,
    state: State,
}

type Start = Box<dyn FnOnce(Listener) -> io::Result<Server> + Send>;

enum State {
    Waiting(Listener, Start),
    Running {
        /// Stops when it is dropped.
        _server: Server,
    },
    /// It could not start, and its port is closed.
    Failed,
}

impl Listener {
    /// Keeps the port open for a service that starts later; see [`Standby::start_when`].
    pub fn stand_by<S: Service>(self, service: S) -> Standby {
        let (address, is_encrypted) = (self.address, service.connections().tls.is_some());
        let start = Box::new(|listener: Self| listener.serve(service));
        Standby { address, is_encrypted, state: State::Waiting(self, start) }
    }

    /// Waits for a client, whose connection stays in the operating system's queue.
    #[expect(
        deprecated,
        reason = "the replacement is unsafe, and this socket keeps its descriptor as long as it lives"
    )]
    async fn until_connected(&self) -> io::Result<()> {
        let socket = AsyncFd::with_interest(self.socket.try_clone()?, Interest::READABLE)?;
        let connected = socket.readable().await;
        connected.map(drop)
    }
}

impl Standby {
    /// The address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// See [`Listener::allow_hosts`]. It counts if the server has not started yet.
    pub fn allow_hosts(&mut self, names: &str) {
        if let State::Waiting(listener, _) = &mut self.state {
            listener.allow_hosts(names);
        }
    }

    /// The address as a URL.
    pub fn url(&self) -> String {
        url(self.address, self.is_encrypted)
    }

    /// Starts the server as soon as a client connects or `needed` completes. The client notices nothing, since its connection
    /// waits until the server accepts it. Does nothing if the server has started already.
    ///
    /// # Errors
    ///
    /// The server cannot be started. Its port is closed then.
    pub async fn start_when(&mut self, needed: impl Future<Output = ()>) -> io::Result<()> {
        let State::Waiting(listener, _) = &self.state else { return Ok(()) };
        tokio::select! {
            // If it cannot wait for a client, it starts at once.
            _ = listener.until_connected() => {}
            () = needed => {}
        }
        if let State::Waiting(listener, start) = std::mem::replace(&mut self.state, State::Failed) {
            self.state = State::Running { _server: start(listener)? };
        }
        Ok(())
    }

    /// Whether the server has started.
    pub fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use axum::Router;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::sync::watch;

    use super::super::{Running, Threads};
    use super::*;

    struct Greeting;

    impl Service for Greeting {
        const THREADS: Threads = Threads { name: "greeting", workers: 0, stack_bytes: 1 << 20 };

        fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running {
            Box::pin(async move {
                let routes = Router::new().fallback(|| async { "hello" });
                listener.answer(routes, stopped).await.unwrap();
            })
        }
    }

    fn standby() -> Standby {
        Listener::bind("127.0.0.1:0").unwrap().stand_by(Greeting)
    }

    #[tokio::test]
    async fn first_client_is_answered() {
        let mut server = standby();
        let mut client = TcpStream::connect(server.address()).await.unwrap();
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
        assert!(!server.is_running());
        server.start_when(pending()).await.unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert!(response.ends_with("hello"), "{response}");
    }

    #[tokio::test]
    async fn needed_server_starts_without_a_client() {
        let mut server = standby();
        server.start_when(ready(())).await.unwrap();
        assert!(server.is_running());
    }
}
