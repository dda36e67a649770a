//! A TLS handshake in memory.

use std::io::{Read, Write};
use std::sync::Arc;

use ottla_tls::rustls::pki_types::ServerName;
use ottla_tls::rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};
use ottla_tls::{ClientAuth, TlsSettings};

/// Runs a handshake until it succeeds or one side fails.
pub(crate) fn shake_hands(
    server: &TlsSettings,
    auth: ClientAuth,
    client: &TlsSettings,
    host: &str,
) -> Result<(), String> {
    shake_hands_as(server, auth, client.client().map_err(|error| error.to_string())?, host)
}

/// The same for a client with these settings of rustls.
pub(crate) fn shake_hands_as(
    server: &TlsSettings,
    auth: ClientAuth,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<(), String> {
    connect(server.server(auth).map_err(|error| error.to_string())?, client, host)
}

/// The same for a server with these settings of rustls.
pub(crate) fn connect(
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<(), String> {
    let mut server = ServerConnection::new(server).expect("in memory");
    let name = ServerName::try_from(host.to_owned()).expect("in memory");
    let mut client = ClientConnection::new(client, name).expect("in memory");
    client.writer().write_all(b"hello").expect("in memory");
    let mut heard = Vec::new();
    while heard != b"hello" {
        let mut bytes = Vec::new();
        while client.wants_write() {
            client.write_tls(&mut bytes).expect("in memory");
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            server.read_tls(&mut rest).expect("in memory");
            let state = server.process_new_packets().map_err(|error| format!("server: {error}"))?;
            let mut said = vec![0; state.plaintext_bytes_to_read()];
            server.reader().read_exact(&mut said).expect("in memory");
            heard.extend(said);
        }
        let mut bytes = Vec::new();
        while server.wants_write() {
            server.write_tls(&mut bytes).expect("in memory");
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            client.read_tls(&mut rest).expect("in memory");
            client.process_new_packets().map_err(|error| format!("client: {error}"))?;
        }
    }
    Ok(())
}
