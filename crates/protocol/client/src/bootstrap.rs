//! Checks quickly whether a Kafka node is reachable at any bootstrap address, and if not, why.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_wire::api::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf, split};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::config::{Address, ClientConfig};
use crate::net::{
    ConnectionError, Connector, FrameReader, HostAddresses, OtherProtocol, Tcp, Transport, first_answer,
    first_request, login_answer, login_request,
};

/// The pause before another attempt after a refused connection, as the node may be starting.
const PAUSE: Duration = Duration::from_millis(100);

/// The part of the time limit that is reserved for servers which respond only after the client has closed its side, such as
/// simple HTTP servers that read lines.
const LAST_WORDS: Duration = Duration::from_millis(250);

/// How long to wait for the response about authentication; nodes other than Kafka's may not support the request.
const LOGIN_ANSWER: Duration = Duration::from_millis(500);

/// The shortest ClientHello of TLS 1.2: with zeros as random bytes, one cipher suite and no compression. Every TLS server
/// responds to it, if only with an alert.
const CLIENT_HELLO: [u8; 50] = {
    let mut hello = [0; 50];
    let head = [0x16, 3, 1, 0, 45, 1, 0, 0, 41, 3, 3];
    let mut at = 0;
    while at < head.len() {
        hello[at] = head[at];
        at += 1;
    }
    // These bytes follow the random bytes and an empty session id.
    (hello[45], hello[46], hello[47], hello[48]) = (2, 0xc0, 0x2f, 1);
    hello
};

/// No Kafka node is reachable at any bootstrap address. The message has the error of each address.
#[derive(Debug, Clone)]
pub struct NoNodeAnswers {
    /// The addresses in the order of the configuration, each with its last error.
    pub causes: Vec<(Address, ConnectionError)>,
}

impl std::error::Error for NoNodeAnswers {}

impl fmt::Display for NoNodeAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [(address, error)] = &*self.causes {
            let what = if is_node(error) { "cannot use the node" } else { "no Kafka node responds" };
            return write!(f, "{what} at {address}: {}", Cause(error));
        }
        f.write_str("no Kafka node responds at any of the bootstrap addresses")?;
        for (index, (address, error)) in self.causes.iter().enumerate() {
            let separator = if index == 0 { ": " } else { "; " };
            write!(f, "{separator}{address}: {}", Cause(error))?;
        }
        Ok(())
    }
}

/// Whether the error shows that there is a node, but the client's configuration does not fit it.
fn is_node(error: &ConnectionError) -> bool {
    error.is_controller_port() || matches!(error, ConnectionError::Authentication(_))
}

/// The error of an address, without the address.
struct Cause<'a>(&'a ConnectionError);

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ConnectionError::Resolve { error, .. } => write!(f, "unknown host ({error})"),
            ConnectionError::Connect { error, .. } if error.kind() == io::ErrorKind::ConnectionRefused => {
                f.write_str("connection refused, nothing listens on this port")
            }
            ConnectionError::Connect { error, .. } => error.fmt(f),
            ConnectionError::ConnectTimedOut { after, .. } => {
                write!(f, "no connection within {} ms", after.as_millis())
            }
            ConnectionError::TimedOut { after, .. } => {
                write!(f, "the server accepts connections but sent no response within {} ms", after.as_millis())
            }
            ConnectionError::ClosedByNode => f.write_str(
                "the server closed the connection without a response; the port may use TLS or another protocol",
            ),
            // No login was attempted; the error says that one is required.
            ConnectionError::Authentication(why) => f.write_str(why),
            other => other.fmt(f),
        }
    }
}

/// Waits until a node responds at one of the bootstrap addresses, and returns that address. A running node responds within
/// milliseconds.
///
/// All addresses are tried at the same time. If a connection is refused, it is tried again until `limit`, as the node may be
/// starting; if all addresses fail permanently, the function returns at once. It does not use the connections of clients. Must be
/// called within a tokio runtime.
///
/// # Errors
///
/// No node was reachable within `limit`, or the configuration does not fit the nodes: they are controllers instead of brokers, or
/// they require authentication and none is configured.
pub async fn find_node(config: &ClientConfig, limit: Duration) -> Result<Address, NoNodeAnswers> {
    find_node_over(&Tcp, config, limit).await
}

async fn find_node_over(
    connector: &dyn Connector,
    config: &ClientConfig,
    limit: Duration,
) -> Result<Address, NoNodeAnswers> {
    let addresses = config.bootstrap.addresses();
    let mut searches: FuturesUnordered<_> = addresses
        .iter()
        .enumerate()
        .map(|(index, address)| async move { (index, search(connector, config, address, limit).await) })
        .collect();
    let mut failed = Vec::with_capacity(addresses.len());
    while let Some((index, found)) = searches.next().await {
        match found {
            Ok(()) => return Ok(addresses[index].clone()),
            Err(error) => failed.push((index, error)),
        }
    }
    failed.sort_by_key(|(index, _)| *index);
    let causes = failed.into_iter().map(|(index, error)| (addresses[index].clone(), error)).collect();
    Err(NoNodeAnswers { causes })
}

/// Tries one address until a node responds, a permanent error occurs or the time is up.
async fn search(
    connector: &dyn Connector,
    config: &ClientConfig,
    address: &Address,
    limit: Duration,
) -> Result<(), ConnectionError> {
    let deadline = Instant::now() + limit;
    let mut addresses = HostAddresses::default();
    loop {
        let connecting = async {
            let target = addresses.next(connector, address).await?;
            // Leaves time for the other IP addresses of the host.
            let turn = Instant::now() + (deadline - Instant::now()) / (addresses.left() as u32 + 1);
            let timed_out =
                |_| ConnectionError::ConnectTimedOut { address: target.to_string(), after: limit };
            let opened = async {
                let stream = connector.connect(target, config).await?;
                config
                    .security
                    .encrypt(stream, &address.host)
                    .await
                    .map_err(|error| first_handshake(address, error))
            };
            let stream = timeout_at(turn, opened).await.map_err(timed_out)??;
            Ok::<_, ConnectionError>((target, stream))
        };
        let timed_out = |_| ConnectionError::ConnectTimedOut { address: address.to_string(), after: limit };
        let connected = timeout_at(deadline, connecting).await.map_err(timed_out).flatten();
        let error = match connected {
            Ok((target, stream)) => match greet(stream, address, config, deadline, limit).await {
                Ok(()) => return Ok(()),
                Err(ConnectionError::ClosedByNode) if !config.security.has_tls() => {
                    let is_tls = timeout_at(deadline, speaks_tls(connector, target, config)).await;
                    if is_tls == Ok(true) {
                        ConnectionError::OtherProtocol(OtherProtocol::Tls)
                    } else {
                        ConnectionError::ClosedByNode
                    }
                }
                Err(error) => error,
            },
            Err(error) => error,
        };
        let is_first_round = addresses.left() > 0;
        if !(may_pass(&error) || is_first_round) || Instant::now() + PAUSE + last_words(limit) >= deadline {
            return Err(error);
        }
        if !is_first_round {
            sleep(PAUSE).await;
        }
    }
}

/// A server that ends the very first handshake most likely has no TLS, so waiting for it would only delay the error.
fn first_handshake(address: &Address, error: ConnectionError) -> ConnectionError {
    match error {
        ConnectionError::Broken(error) => {
            ConnectionError::Tls { host: address.host.clone(), problem: error.to_string() }
        }
        error => error,
    }
}

fn last_words(limit: Duration) -> Duration {
    LAST_WORDS.min(limit / 4)
}

fn may_pass(error: &ConnectionError) -> bool {
    !error.is_controller_port()
        && matches!(
            error,
            ConnectionError::Connect { .. }
                | ConnectionError::ConnectTimedOut { .. }
                | ConnectionError::ClosedByNode
                | ConnectionError::Broken(_)
        )
}

/// Whether a server that closes the connection after a Kafka request responds to a ClientHello.
async fn speaks_tls(connector: &dyn Connector, target: SocketAddr, config: &ClientConfig) -> bool {
    let Ok(mut stream) = connector.connect(target, config).await else { return false };
    let mut answer = [0; 3];
    let asked = async {
        stream.write_all(&CLIENT_HELLO).await?;
        stream.read_exact(&mut answer).await
    };
    asked.await.is_ok() && OtherProtocol::of(&answer) == Some(OtherProtocol::Tls)
}

/// Sends ApiVersions to a node and checks whether the client's configuration fits it.
async fn greet(
    stream: Box<dyn Transport>,
    address: &Address,
    config: &ClientConfig,
    deadline: Instant,
    limit: Duration,
) -> Result<(), ConnectionError> {
    let request = first_request(&config.client_id)
        .unwrap_or_else(|error| panic!("ApiVersions can be written at its own version: {error}"));
    let (read, mut write) = split(stream);
    let mut answers = FrameReader::new(read, config.response_bytes_max);
    let answer = async {
        write.write_all(&request).await?;
        answers.next().await
    };
    let last_words = last_words(limit);
    if let Ok(answer) = timeout_at(deadline - last_words, answer).await {
        let answer = answer?;
        if is_controller(&answer) && !config.bootstrap.is_controllers() {
            return Err(ConnectionError::controller_port(address.to_string()));
        }
        return check_login(&answer, &mut write, &mut answers, config).await;
    }
    // Servers that wait for the end of a line respond once the client closes its side.
    let answer = async {
        write.shutdown().await?;
        answers.next().await
    };
    match timeout(last_words, answer).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error @ ConnectionError::OtherProtocol(_))) => Err(error),
        _ => Err(ConnectionError::TimedOut { api: ApiKey::ApiVersions, after: limit }),
    }
}

/// Whether a node with this response is a controller.
fn is_controller(answer: &Bytes) -> bool {
    let Ok(versions) = first_answer(answer) else { return false };
    !versions.of(ApiKey::Vote).is_empty() && versions.of(ApiKey::Metadata).is_empty()
}

/// Checks whether a node requires authentication that is not configured. Incomplete responses are ignored.
async fn check_login(
    answer: &Bytes,
    write: &mut WriteHalf<Box<dyn Transport>>,
    answers: &mut FrameReader<ReadHalf<Box<dyn Transport>>>,
    config: &ClientConfig,
) -> Result<(), ConnectionError> {
    let Ok(versions) = first_answer(answer) else { return Ok(()) };
    if config.security.has_login() || versions.of(ApiKey::SaslHandshake).is_empty() {
        return Ok(());
    }
    let question = login_request(&config.client_id)
        .unwrap_or_else(|error| panic!("SaslHandshake can be written at its own version: {error}"));
    let asked = async {
        write.write_all(&question).await?;
        login_answer(&answers.next().await?)
    };
    match timeout(LOGIN_ANSWER, asked).await {
        Ok(Ok(mechanisms)) if !mechanisms.is_empty() => {
            let protocol = if config.security.has_tls() { "SASL_SSL" } else { "SASL_PLAINTEXT" };
            let mechanisms = mechanisms.join(" or ");
            Err(ConnectionError::Authentication(format!(
                "this port requires a login: set security.protocol to {protocol}, sasl.mechanism to {mechanisms}, and sasl.jaas.config"
            )))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::BytesMut;
    use ottla_wire::api::api_versions::{ApiVersion, ApiVersionsResponse};
    use ottla_wire::api::sasl_handshake::SaslHandshakeResponse;
    use ottla_wire::{ErrorCode, Message};
    use tokio::io::duplex;

    use super::*;
    use crate::net::{Connecting, Resolving};

    const LIMIT: Duration = Duration::from_secs(3);

    /// Servers by port. Port 1 refuses connections, 2 has an unknown host, 3 does not exist, 4 accepts and stays silent, 5
    /// closes; 80 is an HTTP server that responds at once, 81 one that reads a line first; 443 requires TLS and responds with an
    /// alert, 444 only responds to a ClientHello; 9092 is a node, 9093 one that refuses connections in the first second, 9094 a
    /// controller, 9095 a node that requires authentication, and 9096 one that does not respond when asked about it.
    struct Servers {
        started: Instant,
    }

    impl Connector for Servers {
        fn resolve<'a>(&'a self, host: &'a Address) -> Resolving<'a> {
            Box::pin(async move {
                if host.port == 2 {
                    let error = Arc::new(io::Error::other("Name or service not known"));
                    return Err(ConnectionError::Resolve { host: host.host.clone(), error });
                }
                let target = |port| SocketAddr::from(([10, 0, 0, 1], port));
                let hanging = (host.host == "two-addresses").then_some(target(3));
                Ok(hanging.into_iter().chain([target(host.port)]).collect())
            })
        }

        fn connect<'a>(&'a self, target: SocketAddr, _: &'a ClientConfig) -> Connecting<'a> {
            Box::pin(async move {
                let is_starting = target.port() == 9093 && self.started.elapsed() < Duration::from_secs(1);
                match target.port() {
                    3 => std::future::pending().await,
                    port if port == 1 || is_starting => {
                        let error = Arc::new(io::Error::from(io::ErrorKind::ConnectionRefused));
                        return Err(ConnectionError::Connect { address: target.to_string(), error });
                    }
                    _ => {}
                }
                let (client, server) = duplex(1 << 10);
                tokio::spawn(serve(server, target.port()));
                Ok(Box::new(client) as Box<dyn Transport>)
            })
        }
    }

    async fn serve(mut stream: tokio::io::DuplexStream, port: u16) {
        if port >= 9094 {
            return serve_kafka(stream, port).await;
        }
        let mut request = [0; 8];
        stream.read_exact(&mut request).await.unwrap();
        let is_tls = request[0] == 0x16;
        assert!(is_tls || request[4..6] == [0, 18]);
        let answer: &[u8] = match port {
            4 => std::future::pending().await,
            444 if is_tls => b"\x16\x03\x03\0\x2a",
            5 | 444 => b"",
            80 => b"HTTP/1.1 400 Bad Request\r\n\r\n",
            81 => {
                stream.read_to_end(&mut Vec::new()).await.unwrap();
                b"<!DOCTYPE HTML>"
            }
            443 => b"\x15\x03\x03\0\x02\x02\x50",
            _ => b"\0\0\0\x06\0\0\0\0\0\x23",
        };
        stream.write_all(answer).await.unwrap();
    }

    async fn serve_kafka(mut stream: tokio::io::DuplexStream, port: u16) {
        let api = |key: ApiKey| ApiVersion { api_key: key.number(), max_version: 1, ..ApiVersion::default() };
        let known = if port == 9094 { ApiKey::Vote } else { ApiKey::Metadata };
        let versions = ApiVersionsResponse {
            api_keys: vec![api(ApiKey::ApiVersions), api(ApiKey::SaslHandshake), api(known)],
            ..ApiVersionsResponse::default()
        };
        // The controller does not support authentication.
        let login = match port {
            9094 => SaslHandshakeResponse {
                error_code: ErrorCode::IllegalSaslState.number(),
                ..SaslHandshakeResponse::default()
            },
            _ => SaslHandshakeResponse {
                error_code: ErrorCode::UnsupportedSaslMechanism.number(),
                mechanisms: vec!["SCRAM-SHA-256".into(), "SCRAM-SHA-512".into()],
            },
        };
        let answers = [encoded(&versions, ApiVersionsResponse::VALID.last), encoded(&login, 1)];
        for (correlation_id, answer) in (0..).zip(answers) {
            let size = stream.read_i32().await.unwrap();
            stream.read_exact(&mut vec![0; size as usize]).await.unwrap();
            if correlation_id == 1 && port == 9096 {
                return std::future::pending().await;
            }
            stream.write_i32(4 + answer.len() as i32).await.unwrap();
            stream.write_i32(correlation_id).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    }

    fn encoded(message: &impl Message, version: i16) -> Vec<u8> {
        let mut bytes = BytesMut::new();
        message.encode(version, &mut bytes).unwrap();
        bytes.to_vec()
    }

    async fn find(servers: &str) -> (Result<Address, NoNodeAnswers>, Duration) {
        let config = ClientConfig::admin([("bootstrap.servers", servers)]).unwrap();
        let started = Instant::now();
        let found = find_node_over(&Servers { started }, &config, LIMIT).await;
        (found, started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_found_among_other_addresses() {
        assert_eq!(find("a:1,a:3,a:9092").await.0.unwrap(), Address::new("a", 9092));
        assert!(find("two-addresses:9092").await.0.is_ok());
        let (found, after) = find("a:9093").await;
        assert_eq!(found.unwrap(), Address::new("a", 9093));
        assert!((1000..1200).contains(&after.as_millis()), "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn error_names_each_address_and_cause() {
        for (port, cause, milliseconds) in [
            (1, "connection refused, nothing listens on this port", 2700),
            (2, "unknown host (Name or service not known)", 0),
            (3, "no connection within 3000 ms", 3000),
            (4, "the server accepts connections but sent no response within 3000 ms", 3000),
            (
                5,
                "the server closed the connection without a response; the port may use TLS or another protocol",
                2700,
            ),
            (80, "this is an HTTP server, not a Kafka node", 0),
            (81, "this is an HTTP server, not a Kafka node", 2750),
            (443, "this port speaks TLS: set security.protocol to SSL or SASL_SSL", 0),
            (444, "this port speaks TLS: set security.protocol to SSL or SASL_SSL", 0),
            (9094, "this is the port of a controller; brokers listen on another one, usually 9092", 0),
            (
                9095,
                "this port requires a login: set security.protocol to SASL_PLAINTEXT, sasl.mechanism to SCRAM-SHA-256 or \
                 SCRAM-SHA-512, and sasl.jaas.config",
                0,
            ),
        ] {
            let (found, after) = find(&format!("host:{port}")).await;
            let what = if port > 9093 { "cannot use the node" } else { "no Kafka node responds" };
            assert_eq!(found.unwrap_err().to_string(), format!("{what} at host:{port}: {cause}"));
            assert_eq!(after.as_millis(), milliseconds, "port {port}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn matching_configuration_finds_the_node() {
        assert!(find("host:9096").await.0.is_ok(), "silence does not ask for a login");
        let controllers = ClientConfig::admin([("bootstrap.controllers", "host:9094")]).unwrap();
        let login = [
            ("bootstrap.servers", "host:9095"),
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "SCRAM-SHA-256"),
            (
                "sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"ann\" password=\"x\";",
            ),
        ];
        for config in [controllers, ClientConfig::admin(login).unwrap()] {
            let servers = Servers { started: Instant::now() };
            assert!(find_node_over(&servers, &config, LIMIT).await.is_ok(), "{config:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn several_addresses_are_named_in_order() {
        let error = find("a:1,b:80").await.0.unwrap_err();
        assert!(matches!(error.causes[1].1, ConnectionError::OtherProtocol(OtherProtocol::Http)));
        assert_eq!(
            error.to_string(),
            "no Kafka node responds at any of the bootstrap addresses: a:1: connection refused, nothing listens on this port; b:80: this is an HTTP server, not a Kafka node"
        );
    }
}
