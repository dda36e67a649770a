//! Notifies the service manager by systemd's protocol (`sd_notify(3)`).

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use ottla_cli_frame::Console;

/// The environment variable with the service manager's socket. systemd sets it for units with `Type=notify`.
pub(crate) const SOCKET: &str = "NOTIFY_SOCKET";

/// Sent once the node serves clients.
pub(crate) const READY: &str = "READY=1";

/// The service manager, if it has given a socket.
pub(super) struct Supervisor(Option<String>);

impl Supervisor {
    pub(super) fn of(console: &Console<'_>) -> Self {
        Self(console.variable(SOCKET).filter(|socket| !socket.is_empty()))
    }

    /// Reports that the node serves clients.
    pub(super) fn ready(&self) {
        self.notify(READY);
    }

    /// Reports that the node is stopping.
    pub(super) fn stopping(&self) {
        self.notify("STOPPING=1");
    }

    /// Failures are ignored, since the node works without the service manager.
    fn notify(&self, state: &str) {
        let Some(socket) = &self.0 else { return };
        if let Err(error) = send(socket, state) {
            tracing::warn!(socket, %error, "cannot notify the service manager {state}");
        }
    }
}

fn send(socket: &str, state: &str) -> io::Result<()> {
    // A leading @ stands for the zero byte of an abstract socket's name.
    let address = match socket.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(listener: &UnixDatagram) -> String {
        let mut buffer = [0; 64];
        let length = listener.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    #[test]
    fn tells_ready_and_stopping_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let listener = UnixDatagram::bind(&path).unwrap();
        let supervisor = Supervisor(Some(path.to_str().unwrap().to_owned()));
        supervisor.ready();
        supervisor.stopping();
        assert_eq!([received(&listener), received(&listener)], ["READY=1", "STOPPING=1"]);
    }

    #[test]
    fn finds_socket_without_file() {
        let name = format!("ottla-test-{}", std::process::id());
        let listener = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(&format!("@{name}"), "READY=1").unwrap();
        assert_eq!(received(&listener), "READY=1");
    }
}
