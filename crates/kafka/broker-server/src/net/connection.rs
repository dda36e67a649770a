//! One connection, from its first byte to its last.

use std::future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use ottla_broker::Broker;
use ottla_broker::gates::memory::RequestMemory;
use ottla_broker::io_pool::{Linger, make_way, signalled};
use ottla_broker::metrics::RequestTimes;
use ottla_broker::request::{Connection, RequestContext};
use ottla_broker::security::{ListenerSecurity, answer_service, is_gateway};
use ottla_coordinator::Now;
use ottla_record::Timestamp;
use ottla_security::{AuditEvent, AuditKind};
use ottla_wire::Message;
use ottla_wire::api::ApiKey;
use ottla_wire::api::sasl_authenticate::SaslAuthenticateRequest;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::{debug, error, warn};

use super::encode::encode_frame;
use super::error::ConnectionError;
use super::frame::{Frame, Incoming};
use super::header::HeaderReader;
use super::login::{LOGIN_MAX, Login, Step};
use super::outgoing::Outgoing;
use super::pending::{PendingRequests, ReceivedRequest, release_when_answered, release_when_begun, timed};
use super::sending::UnsentResponses;
use super::stream::Stream;
use super::throttle::Throttle;
use crate::api::{self, Piece, Reply, RequestError, Started};

/// The most produce requests of one connection that are handled at once.
const PIPELINED_MAX: usize = 64;

/// The same while its requests wait for the store of `ottla.cross.zone`, and the most bytes that they may have.
const QUEUED_MAX: usize = 1024;
const QUEUED_BYTES_MAX: usize = 16 << 20;

/// Bytes of unsent responses in memory above which no other request starts, since a client may send requests and never read the
/// responses.
const UNREAD_BYTES_MAX: usize = 64 << 10;

/// Bytes of requests after which the pool's other tasks get their turn.
const TURN_BYTES: usize = 1 << 20;

/// Bytes that a request counts for in addition to its size.
const REQUEST_BYTES: usize = 32 << 10;

/// Limits how long a stopping node waits for responses, and then for clients to read them.
const LAST_ANSWERS_MAX: Duration = Duration::from_secs(5);

/// Longer than any node runs.
const NEVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The limits of a connection.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionOptions {
    /// The largest request, in bytes.
    pub(crate) request_bytes_max: i32,
    /// Time without bytes in either direction after which the connection is closed; none for never.
    pub(crate) idle_max: Option<Duration>,
    /// The memory that all requests share.
    pub(crate) memory: Arc<RequestMemory>,
    /// Decides when the connection's pool lingers.
    pub(crate) linger: Arc<Linger>,
}

pub(crate) struct ConnectionTask {
    broker: Arc<Broker>,
    connection: Arc<Connection>,
    stream: Stream,
    /// How clients authenticate; none if the listener has neither TLS nor SASL.
    security: Option<Arc<ListenerSecurity>>,
    /// The client's SASL login; none if the listener does not use SASL.
    login: Option<Login>,
    /// A token of the login that must be handled on another thread. No request starts meanwhile.
    slow_token: Option<Box<(ReceivedRequest, Bytes)>>,
    options: ConnectionOptions,
    incoming: Incoming,
    headers: HeaderReader,
    /// The last API and version that was looked up and found served.
    served: Option<(ApiKey, i16)>,
    outgoing: Outgoing,
    /// Requests that wait for their responses.
    pending: PendingRequests,
    /// Responses that the socket has not taken completely.
    sending: UnsentResponses,
    /// When bytes last arrived, since the node's start.
    read: Duration,
    /// When the last step ended, and so when the next one begins, since the node's start.
    latest: Duration,
    /// The wake-up of the thread in which the last request came.
    last_wake: u32,
    /// The bytes of requests since other connections last had their turn.
    done_bytes: usize,
    throttle: Throttle,
}

impl ConnectionTask {
    pub(crate) fn new(
        broker: Arc<Broker>,
        connection: Arc<Connection>,
        stream: TcpStream,
        options: ConnectionOptions,
    ) -> Self {
        Self {
            incoming: Incoming::new(options.request_bytes_max, Arc::clone(&options.memory)),
            broker,
            connection,
            stream: Stream::plain(stream),
            security: None,
            login: None,
            slow_token: None,
            options,
            headers: HeaderReader::default(),
            served: None,
            outgoing: Outgoing::default(),
            pending: PendingRequests::default(),
            sending: UnsentResponses::default(),
            read: Duration::ZERO,
            latest: Duration::ZERO,
            last_wake: 0,
            done_bytes: 0,
            throttle: Throttle::default(),
        }
    }

    /// Applies the TLS and SASL settings of the listener.
    ///
    /// # Errors
    ///
    /// If rustls refuses the listener's configuration.
    pub(crate) fn protected(mut self, security: &Arc<ListenerSecurity>) -> Result<Self, ConnectionError> {
        if security.is_plain() {
            return Ok(self);
        }
        if let Some(tls) = security.tls() {
            self.stream.encrypt(tls)?;
        }
        self.login = Login::new(security);
        if self.login.is_some() {
            self.incoming.set_size_max(security.receive_bytes_max);
        }
        self.security = Some(Arc::clone(security));
        Ok(self)
    }

    /// Serves the client until it disconnects, breaks the protocol or is idle for too long, or the node stops.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let ended = tokio::select! {
            biased;
            ended = self.serve() => Some(ended),
            _ = signalled(stop.wait_for(|stop| *stop)) => None,
        };
        let ended = match ended {
            Some(ended) => ended,
            None => self.finish().await,
        };
        if let (Some(&broker), Some(suspects)) = (self.connection.heartbeats_of.get(), &self.broker.suspects)
        {
            suspects.name(broker);
        }
        if let Err(error) = ended {
            self.report(&error);
        }
    }

    /// Logs why the connection was closed: as a warning if the client may not know the reason, or may have lost records that it
    /// takes for written.
    fn report(&self, error: &ConnectionError) {
        let client = self.connection.client_address;
        if matches!(error, ConnectionError::Socket(_) | ConnectionError::Idle(_)) {
            debug!(%client, %error, "connection closed");
            return;
        }
        let Some(left_out) = self.broker.client_log_limiter.next_line(self.now()) else { return };
        match error {
            ConnectionError::File(error) => {
                error!(%client, %error, left_out, "connection closed because records cannot be read");
            }
            error => warn!(%client, %error, left_out, "connection closed"),
        }
    }

    /// Sends the finished responses as the node stops. It waits for those to produce requests, so that clients do not send the
    /// appended records again.
    async fn finish(&mut self) -> Result<(), ConnectionError> {
        let until = Instant::now() + LAST_ANSWERS_MAX;
        // Only the last pending request may be of another kind, since no request starts while it waits.
        while (self.pending.only_produce || self.pending.len() > 1)
            && let Ok(Some((request, reply))) = timeout_at(until, self.pending.next()).await
        {
            self.note_time();
            self.answer(request, reply)?;
        }
        while let Some(Some((request, reply))) = self.pending.next().now_or_never() {
            self.note_time();
            self.answer(request, reply)?;
        }
        let deadline = Instant::now() + LAST_ANSWERS_MAX;
        while !self.stream.write(&mut self.outgoing)? {
            match timeout_at(deadline, self.stream.writable()).await {
                Ok(writable) => writable?,
                // The client does not read its responses.
                Err(_) => break,
            }
        }
        Ok(())
    }

    async fn serve(&mut self) -> Result<(), ConnectionError> {
        let idle_max = self.options.idle_max.unwrap_or(NEVER).min(NEVER);
        let mut active = Instant::now();
        let idle = signalled(sleep(if self.is_authenticated() { idle_max } else { idle_max.min(LOGIN_MAX) }));
        tokio::pin!(idle);
        // Closes the connection once the earlier requests have their responses.
        let mut refused = None;
        let mut may_read_on = false;
        // With TLS, one read can bring requests and the client's end. A producer with `acks=0` does not wait before it closes.
        let mut is_closed = false;
        loop {
            if self.done_bytes >= TURN_BYTES {
                self.done_bytes = 0;
                yield_now().await;
                self.note_time();
            }
            if refused.is_none() {
                refused = self.start_requests().err();
            }
            if let Some(slow) = self.slow_token.take() {
                refused = Box::pin(self.take_slow_token(slow.0, slow.1)).await.err();
                continue;
            }
            // Sending costs more than all else that a request needs, so the next requests may join the responses.
            if may_read_on && refused.is_none() && self.can_read_on() {
                may_read_on = false;
                is_closed |= !self.read()?;
                continue;
            }
            if is_closed && refused.is_none() && !self.incoming.has_frame() {
                // A request that must flush its records begins that when it is first polled.
                let _ = self.pending.next().now_or_never();
                return Ok(());
            }
            let is_written = self.write()?;
            may_read_on = is_written;
            if let Some(refused) = refused.take_if(|_| is_written && self.pending.is_empty()) {
                return Err(refused);
            }
            let may_continue = is_written && refused.is_none();
            if may_continue && self.can_start() && self.incoming.has_frame() {
                continue;
            }
            let has_frame = self.incoming.has_frame();
            self.connection.has_next_request.store(has_frame, Ordering::Relaxed);
            let wants_bytes = may_continue && !has_frame && !self.throttle.is_on();
            let has_room = !wants_bytes || self.incoming.reserve_room();
            self.incoming.free_if_empty();
            tokio::select! {
                biased;
                writable = self.stream.writable(), if !is_written => {
                    writable?;
                    make_way().await;
                    self.note_time();
                }
                Some((request, reply)) = self.pending.next(), if is_written && !self.pending.is_empty() => {
                    self.note_time();
                    self.answer(request, reply)?;
                }
                readable = self.stream.readable(), if wants_bytes && has_room => {
                    readable?;
                    is_closed |= !self.read()?;
                }
                () = self.options.memory.has_room(), if !has_room => continue,
                () = self.throttle.end(), if self.throttle.is_on() => {
                    self.note_time();
                    continue;
                }
                () = &mut idle, if self.options.idle_max.is_some() || !self.is_authenticated() => {
                    if !self.is_authenticated() {
                        return Err(ConnectionError::Login(format!("the client did not authenticate within {} s", LOGIN_MAX.as_secs())));
                    }
                    if active.elapsed() >= idle_max {
                        return Err(ConnectionError::Idle(idle_max));
                    }
                    idle.set(signalled(sleep_until(active + idle_max)));
                    continue;
                }
            }
            active = Instant::now();
            self.connection.touch(self.latest);
        }
    }

    /// Returns whether all is written.
    fn write(&mut self) -> Result<bool, ConnectionError> {
        if self.sending.is_empty() && self.throttle.payer().is_none() {
            return Ok(self.stream.write(&mut self.outgoing)?);
        }
        let began = self.latest;
        self.sending.begin(began);
        let is_written = self.stream.write(&mut self.outgoing)?;
        self.note_time();
        if let Some(payer) = self.throttle.payer() {
            self.broker.quotas.charge_writing(payer, self.latest.saturating_sub(began));
            if is_written {
                self.throttle.forget_payer();
            }
        }
        if is_written {
            self.sending.end(&self.broker.requests, self.latest);
        }
        Ok(is_written)
    }

    fn now(&self) -> Duration {
        self.broker.clock.monotonic()
    }

    /// Reads the clock once for the end of a step and the beginning of the next one.
    fn note_time(&mut self) {
        self.latest = self.now();
    }

    /// Whether the client has authenticated, if it must.
    fn is_authenticated(&self) -> bool {
        self.security.is_none() || self.connection.has_principal()
    }

    /// Reads the bytes that have arrived. Returns false if the client has closed the connection.
    fn read(&mut self) -> Result<bool, ConnectionError> {
        let is_open = self.stream.read(&mut self.incoming)??;
        self.note_time();
        self.read = self.latest;
        // With SASL the principal is known after the login.
        if let Some(security) =
            self.security.as_ref().filter(|_| self.login.is_none() && !self.is_authenticated())
            && self.stream.is_established()
        {
            let certificate = self.stream.client_certificate();
            let principal = security
                .principal(certificate)
                .inspect_err(|reason| self.note_failed_login("certificate", "", reason));
            self.connection.set_principal(Arc::new(principal.map_err(ConnectionError::Login)?));
            if certificate.is_some() {
                self.broker.audit.note(self.connection.event(AuditKind::Login, "certificate"));
            }
        }
        Ok(is_open)
    }

    /// Whether the next request may start. All but produce requests must see the effects of earlier requests, so they wait.
    fn can_start(&self) -> bool {
        let may_join = || {
            let count_max = match self.connection.queued_bytes() {
                0 => PIPELINED_MAX,
                1..QUEUED_BYTES_MAX => QUEUED_MAX,
                _ => 0,
            };
            self.pending.only_produce
                && self.pending.len() < count_max
                && self.incoming.is_next(ApiKey::Produce)
        };
        !self.throttle.is_on()
            && self.slow_token.is_none()
            && self.outgoing.memory_bytes() < UNREAD_BYTES_MAX
            && (self.pending.is_empty() || may_join())
    }

    /// Whether there are responses to send, and more requests to read without a wait.
    fn can_read_on(&self) -> bool {
        self.incoming.has_more()
            && !self.incoming.has_frame()
            && !self.outgoing.is_empty()
            && !self.throttle.is_on()
            && self.done_bytes < TURN_BYTES
    }

    /// Starts the complete requests that may start.
    fn start_requests(&mut self) -> Result<(), ConnectionError> {
        while self.can_start() && self.done_bytes < TURN_BYTES {
            let Some(frame) = self.incoming.take_frame()? else { break };
            self.start_request(frame)?;
        }
        Ok(())
    }

    fn start_request(&mut self, Frame { bytes: frame, lease }: Frame) -> Result<(), ConnectionError> {
        self.options.linger.note_request(&mut self.last_wake);
        let begun = self.latest;
        let times = RequestTimes { read: self.read, begun, ..RequestTimes::default() };
        let bytes = frame.len();
        self.done_bytes += REQUEST_BYTES + bytes;
        let now =
            |broker: &Broker| Now { time_of_day: broker.now(), steady: Timestamp(begun.as_millis() as i64) };
        if let Some(login) = self.login.as_mut().filter(|login| login.expects_bare_token()) {
            let step = login.take_token(now(&self.broker), &frame);
            let api_key = ApiKey::SaslAuthenticate;
            let request =
                ReceivedRequest { times, bytes, api_key, version: 0, correlation_id: 0, account: None };
            return self.handle_login_step(request, step).map(drop);
        }
        let (context, body) = self.read_header(frame)?;
        let (api_key, version) = (context.api_key, context.api_version);
        let (correlation_id, account) = (context.correlation_id, context.account.clone());
        let mut request = ReceivedRequest { times, bytes, api_key, version, correlation_id, account };
        if !self.serves(api_key, version) {
            return self.refuse(request, &context);
        }
        if api_key == ApiKey::SaslAuthenticate
            && let Some(reply) = self.answer_service(version, &body)
        {
            return self.answer_in_turn(request, reply);
        }
        if let Some(login) = &mut self.login {
            let now = now(&self.broker);
            let step = login.take_request(now, api_key, version, &body).map_err(RequestError::from)?;
            if api_key == ApiKey::ApiVersions && matches!(step, Step::Served) {
                login.served_versions();
            }
            if !self.handle_login_step(request.clone(), step)? {
                return Ok(());
            }
        }
        if let Some(account) = request.account.as_ref().filter(|_| api_key == ApiKey::Produce) {
            // Even if this request has no response, the next one starts only after the throttle time.
            let wait = self.broker.quotas.charge_produce(account, bytes);
            self.throttle.begin(wait);
        }
        if api_key == ApiKey::Produce && (!self.pending.is_empty() || self.incoming.has_frame()) {
            self.connection.has_pipelined.store(true, Ordering::Relaxed);
        }
        let started = api::start(&self.broker, context, body)?;
        self.note_time();
        request.times.worked = self.latest.saturating_sub(begun);
        match started {
            Started::Done(reply) => self.answer_in_turn(request, reply)?,
            Started::Waiting(reply) => {
                let reply = timed(&self.broker, request.account.as_ref(), reply);
                self.pending.push(request, release_when_begun(lease, reply));
            }
            Started::Alone(reply) => {
                let reply = timed(&self.broker, request.account.as_ref(), reply);
                self.pending.push(request, release_when_answered(lease, reply));
                self.pending.only_produce = false;
            }
        }
        Ok(())
    }

    /// Answers a SaslAuthenticate request if a service of a node has sent it after its login.
    fn answer_service(&mut self, version: i16, body: &[u8]) -> Option<Reply> {
        if !self.is_authenticated() || self.login.as_ref().is_some_and(|login| !login.is_complete()) {
            return None;
        }
        let request = SaslAuthenticateRequest::decode(Bytes::copy_from_slice(body), version).ok()?;
        answer_service(&self.broker, &mut self.connection, self.security.as_deref(), &request.auth_bytes)
            .map(Reply::message)
    }

    async fn take_slow_token(
        &mut self,
        request: ReceivedRequest,
        token: Bytes,
    ) -> Result<(), ConnectionError> {
        let failed = || ConnectionError::Login("the client's credentials cannot be verified".to_owned());
        let now = Now { time_of_day: self.broker.now(), steady: Timestamp(self.latest.as_millis() as i64) };
        let security = self.security.as_ref().ok_or_else(failed)?;
        // The connection is never without a login, since it would then need none.
        let login = std::mem::replace(&mut self.login, Login::new(security)).ok_or_else(failed)?;
        let (login, step) = login.take_slow_token(now, token).await.ok_or_else(failed)?;
        self.login = Some(login);
        self.handle_login_step(request, step).map(drop)
    }

    fn note_failed_login(&self, way: &str, user: &str, reason: &str) {
        let (address, port) =
            (self.connection.client_address.ip(), self.connection.endpoint.listener.as_str());
        self.broker
            .audit
            .note(AuditEvent::new(AuditKind::FailedLogin, user, address, port, way).with(reason));
    }

    /// Sends the response of the login, if there is one. Returns whether to handle the request.
    fn handle_login_step(&mut self, request: ReceivedRequest, step: Step) -> Result<bool, ConnectionError> {
        match step {
            Step::Served => Ok(true),
            Step::Slow(token) => {
                self.slow_token = Some(Box::new((request, token)));
                Ok(false)
            }
            Step::Answered(reply) => {
                self.note_time();
                self.answer_in_turn(request, reply)?;
                if let Some(login) = self.login.as_ref().filter(|login| login.is_complete())
                    && let Some(principal) = login.principal()
                    && !self.connection.acts_for_user
                {
                    self.connection.set_principal(Arc::clone(principal));
                    self.broker.audit.note(self.connection.event(AuditKind::Login, login.attempt().0));
                    self.incoming.set_size_max(self.options.request_bytes_max);
                }
                Ok(false)
            }
            Step::Refused(reply, reason) => {
                if let (Some(login), ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) =
                    (&self.login, request.api_key)
                {
                    let (mechanism, user) = login.attempt();
                    self.note_failed_login(mechanism, &user, &reason);
                }
                let delay = self.security.as_ref().map_or(Duration::ZERO, |security| security.failure_delay);
                self.pending.push(
                    request,
                    Box::pin(async move {
                        sleep(delay).await;
                        reply.unwrap_or(Reply::Nothing)
                    }),
                );
                Err(ConnectionError::Login(reason))
            }
        }
    }

    fn serves(&mut self, api_key: ApiKey, version: i16) -> bool {
        if self.served == Some((api_key, version)) {
            return true;
        }
        let Some(api) = api_key.api().filter(|_| api::is_served(&self.broker, api_key)) else { return false };
        let is_served = api.is_on(self.connection.listener)
            && api.served_versions(self.broker.unstable_api_versions()).contains(version);
        if is_served {
            self.served = Some((api_key, version));
        }
        is_served
    }

    /// The client learns the supported versions of ApiVersions; for any other API the connection is closed.
    fn refuse(&mut self, request: ReceivedRequest, context: &RequestContext) -> Result<(), ConnectionError> {
        if request.api_key != ApiKey::ApiVersions {
            return Err(RequestError::not_served(context).into());
        }
        let body = api::unsupported_api_versions(self.connection.listener);
        self.answer_in_turn(ReceivedRequest { version: 0, ..request }, Reply::message(body))
    }

    /// Sends a response after those of earlier requests.
    fn answer_in_turn(&mut self, request: ReceivedRequest, reply: Reply) -> Result<(), ConnectionError> {
        if self.pending.is_empty() {
            return self.answer(request, reply);
        }
        self.pending.push(request, Box::pin(future::ready(reply)));
        Ok(())
    }

    /// Splits a frame into its header and its body.
    fn read_header(&mut self, mut frame: BytesMut) -> Result<(RequestContext, BytesMut), ConnectionError> {
        let (api_key, header, len) = self.headers.read(&frame).map_err(ConnectionError::Header)?;
        let body = frame.split_off(len);
        let account =
            self.broker.quotas.open_account(|| self.connection.principal(), header.client_id.as_ref());
        let context = RequestContext {
            account: account.filter(|_| {
                !is_gateway(
                    &self.broker,
                    &self.connection,
                    self.security.as_deref(),
                    header.client_id.as_deref(),
                )
            }),
            api_key,
            api_version: header.request_api_version,
            correlation_id: header.correlation_id,
            client_id: header.client_id,
            connection: Arc::clone(&self.connection),
        };
        Ok((context, body))
    }

    fn answer(&mut self, request: ReceivedRequest, mut reply: Reply) -> Result<(), ConnectionError> {
        let mut handled = request.handled(&self.connection);
        handled.times.answered = self.latest;
        let ReceivedRequest { api_key, version, correlation_id, account, .. } = request;
        if let Some(account) = account {
            handled.times.throttled = self.throttle.settle(&self.broker.quotas, account, &mut reply);
        }
        if let Reply::Message(body) = &reply {
            handled.successes = self.broker.requests.answered(handled.of, body);
        }
        if let Some(queued) = self.connection.queued.get().filter(|_| api_key == ApiKey::Produce) {
            queued.handle_response(self.latest.as_millis() as i64, correlation_id);
        }
        self.sending.push(handled);
        match reply {
            Reply::Message(body) => {
                let frame = encode_frame(correlation_id, &body, version)
                    .map_err(|source| ConnectionError::Response { api: api_key, version, source })?;
                self.outgoing.push(Piece::Bytes(frame));
                Ok(())
            }
            Reply::Pieces(pieces) => {
                let len: usize = pieces.iter().map(Piece::len).sum();
                self.outgoing.push(Piece::Bytes(Bytes::copy_from_slice(&(len as u32).to_be_bytes())));
                pieces.into_iter().for_each(|piece| self.outgoing.push(piece));
                Ok(())
            }
            Reply::Nothing => Ok(()),
            Reply::Close(reason) => Err(ConnectionError::Closed(reason)),
        }
    }
}

impl Drop for ConnectionTask {
    /// Counts abandoned requests, too: otherwise the slowest ones would be missing in the metrics.
    fn drop(&mut self) {
        self.broker.fetch_sessions.replace_of_follower(&self.connection.follower_session, None);
        if let Some(queued) = self.connection.queued.get() {
            queued.routes.lock().close();
        }
        let now = self.now();
        self.pending.abandoned(&self.connection, now).for_each(|handled| self.sending.push(handled));
        self.sending.end(&self.broker.requests, now);
    }
}
