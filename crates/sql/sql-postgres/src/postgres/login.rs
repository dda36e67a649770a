//! The start of a connection: TLS, requests to cancel, and the login.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use ottla_http::server::{ClientCertificate, Connection as Stream};
use ottla_service::{Login, Logins};
use pgwire::messages::startup::{Authentication, NegotiateProtocolVersion};
use pgwire::messages::{PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend};
use tokio_rustls::TlsAcceptor;

use super::QueryService;
use super::socket::{FIRST_MESSAGE_BYTES_MAX, Socket, invalid};
use crate::error::{QueryError, Result, code};
use crate::session::Session;

const TIMEOUT: Duration = Duration::from_secs(30);

/// What the first four bytes of a first message say.
const CANCEL: u32 = 80_877_102;
const TLS: u32 = 80_877_103;
const KERBEROS: u32 = 80_877_104;
const MAJOR_VERSION: u32 = 3;

/// A client that has logged in.
pub(super) struct Admitted {
    pub(super) socket: Socket,
    pub(super) session: Session,
    pub(super) login: Login,
}

/// Returns `None` if the connection has ended in order.
pub(super) async fn admit(
    service: &QueryService,
    stream: Stream,
    address: SocketAddr,
) -> io::Result<Option<Admitted>> {
    let place = stream.place();
    let admitted = tokio::time::timeout(TIMEOUT, start(service, Socket::new(stream), address)).await??;
    place.iter().for_each(|place| place.keep());
    Ok(admitted)
}

async fn start(
    service: &QueryService,
    mut socket: Socket,
    address: SocketAddr,
) -> io::Result<Option<Admitted>> {
    let (mut tls, mut certificate) = (service.0.context.tls.clone(), None);
    let (version, startup) = loop {
        let mut body = socket.read_first().await?;
        match body.get_u32() {
            CANCEL if body.len() == 8 => {
                service
                    .0
                    .cancels
                    .lock()
                    .get(&(body.get_i32(), body.get_i32()))
                    .inspect(|cancel| cancel.notify_waiters());
                return Ok(None);
            }
            request @ (TLS | KERBEROS) => {
                let accepted = tls.take_if(|_| request == TLS);
                socket.output.put_u8(if accepted.is_some() { b'S' } else { b'N' });
                socket.flush().await?;
                if let Some(config) = accepted {
                    let stream = TlsAcceptor::from(config).accept(socket.stream).await?;
                    let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                    certificate = shown.map(|shown| ClientCertificate(Arc::new(shown.clone())));
                    socket = Socket::new(stream);
                }
            }
            version if version >> 16 == MAJOR_VERSION => break (version, body),
            _ => return Err(invalid("the client does not use version 3 of the PostgreSQL protocol")),
        }
    };
    let startup = String::from_utf8_lossy(&startup);
    let texts: Vec<&str> = startup.split('\0').collect();
    let parameters: Vec<(&str, &str)> = texts
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| (pair[0], pair[1]))
        .filter(|(name, _)| !name.is_empty())
        .collect();
    let extensions: Vec<String> = parameters
        .iter()
        .filter(|(name, _)| name.starts_with("_pq_."))
        .map(|(name, _)| (*name).to_owned())
        .collect();
    if version != MAJOR_VERSION << 16 || !extensions.is_empty() {
        socket.send(Backend::NegotiateProtocolVersion(NegotiateProtocolVersion::new(
            (MAJOR_VERSION << 16) as i32,
            extensions,
        )));
    }
    let user = parameters.iter().find(|(name, _)| *name == "user").map_or("", |(_, user)| user);
    let caller = match tls {
        Some(_) => {
            Err(QueryError::new(code::LOGIN, "this port requires TLS; connect with sslmode=verify-full"))
        }
        None => log_in(&service.0.context.logins, &mut socket, user, certificate.as_ref(), address).await?,
    };
    match caller.and_then(|login| Ok((configured(service.session(&login.caller)?, &parameters)?, login))) {
        Ok((session, login)) => {
            socket.send(Backend::Authentication(Authentication::Ok));
            Ok(Some(Admitted { socket, session, login }))
        }
        Err(error) => {
            socket.send_error("FATAL", &error);
            socket.flush().await.map(|()| None)
        }
    }
}

/// The cluster keeps no secrets for PostgreSQL's SCRAM, so the client sends its password or token as it is, as with HTTP.
async fn log_in(
    logins: &Logins,
    socket: &mut Socket,
    user: &str,
    certificate: Option<&ClientCertificate>,
    address: SocketAddr,
) -> io::Result<Result<Login>> {
    let (rules, address) = (logins.rules(), address.ip());
    let has_certificate = certificate.is_some() && rules.certificates.is_some();
    let is_anonymous = !rules.is_required && user.eq_ignore_ascii_case("anonymous");
    let caller = if has_certificate || is_anonymous || !(rules.takes_passwords || rules.takes_tokens) {
        logins.of_connection(certificate, address)
    } else {
        socket.send(Backend::Authentication(Authentication::CleartextPassword));
        socket.flush().await?;
        let Some(Frontend::PasswordMessageFamily(message)) = socket.read(FIRST_MESSAGE_BYTES_MAX).await?
        else {
            return Err(invalid("the client has sent no password"));
        };
        let secret = message.into_password().map_err(invalid)?.password;
        logins.of_secret(user, &secret, address).await
    };
    let hint = if rules.is_required { "" } else { "; the user anonymous needs no password" };
    Ok(caller.map_err(|error| QueryError::new(code::LOGIN, format!("{error}{hint}"))))
}

fn configured(mut session: Session, parameters: &[(&str, &str)]) -> Result<Session> {
    for &(name, value) in parameters {
        match name {
            "user" => {}
            "database" => value.clone_into(&mut session.settings.database),
            "replication" => {
                return Err(QueryError::new(
                    code::UNSUPPORTED,
                    "PostgreSQL replication is not supported; use a Kafka consumer to follow a topic",
                ));
            }
            "options" => {
                for (name, value) in value.split_whitespace().filter_map(|option| option.split_once('=')) {
                    session.set(name.trim_start_matches("--").trim_start_matches("-c"), value)?;
                }
            }
            // psql names the encoding of its terminal, and takes the one that it is then told.
            "client_encoding" => {}
            _ => session.set(name, value)?,
        }
    }
    Ok(session)
}
