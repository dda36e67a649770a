//! Takes a request through all steps: page, login, call, answer.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_client::consumer::MemoryAccount;
use ottla_http::HttpResponse;
use ottla_http::server::WebPage;
use ottla_service::LoginRules;
use serde_json::Value;

use super::instances::{Instance, Name};
use super::proxy::Proxy;
use super::reader::Held;
use super::{instance_calls, peers, produce, stream, tickets, topics};
use crate::rest::pages::PageRequest;
use crate::rest::{Accepted, Call, FORWARDED, RestError, accepted, route, written_format};
use crate::shared::bodies::Taken;
use crate::webhook::Refusal;

/// The longest body. Base64 makes a record of 27 MB longer by a third.
const BODY_BYTES_MAX: usize = 40 << 20;

/// How long a body may take to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a caller is to wait after 503, in seconds.
const RETRY_AFTER: &str = "5";

/// A request whose body is read when it is needed.
pub(super) struct Incoming<'a> {
    pub(super) proxy: &'a Arc<Proxy>,
    pub(super) head: &'a Parts,
}

pub(super) async fn answer(State(proxy): State<Arc<Proxy>>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    if let Some(Err(error)) = page_request(&head).map(|request| proxy.pages.check(&request)) {
        return refused(&error, proxy.context.logins.rules());
    }
    let mut response = if head.method == Method::OPTIONS {
        StatusCode::NO_CONTENT.into_response()
    } else {
        let answered = respond(&proxy, &head, body).await;
        answered.unwrap_or_else(|error| refused(&error, proxy.context.logins.rules()))
    };
    if let Some(page) = head.extensions.get::<WebPage>() {
        allow_reading(&mut response, page);
    }
    response
}

/// None unless the request names the page that sends it.
fn page_request(head: &Parts) -> Option<PageRequest<'_>> {
    // A header that is no text still counts as present, and matches nothing.
    let text = |name: &str| head.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let asked = text("access-control-request-method").filter(|_| head.method == Method::OPTIONS);
    Some(PageRequest {
        origin: text("origin")?,
        host: text("host").unwrap_or_default(),
        is_same_origin: text("sec-fetch-site") == Some("same-origin"),
        method: asked.unwrap_or_else(|| head.method.as_str()),
        path: head.uri.path(),
    })
}

/// Tells the browser that this page may read the answer, and which requests it may send.
fn allow_reading(response: &mut Response, WebPage(origin): &WebPage) {
    let headers = response.headers_mut();
    if let Ok(origin) = HeaderValue::from_str(origin) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    let fixed: [(HeaderName, &str); 4] = [
        (header::VARY, "Origin"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, DELETE"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Content-Type, Accept, Last-Event-ID"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    for (name, value) in fixed {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

fn refused(error: &RestError, rules: &LoginRules) -> Response {
    let status = StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response =
        (status, [(header::CONTENT_TYPE, "application/json")], error.to_json().to_string()).into_response();
    let header = match status {
        StatusCode::UNAUTHORIZED => (header::WWW_AUTHENTICATE, "Basic realm=\"kafka\", charset=\"UTF-8\""),
        StatusCode::SERVICE_UNAVAILABLE => (header::RETRY_AFTER, RETRY_AFTER),
        _ => return response,
    };
    response.headers_mut().insert(header.0, HeaderValue::from_static(header.1));
    if status == StatusCode::UNAUTHORIZED && rules.takes_tokens {
        response.headers_mut().append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// An answer in JSON.
pub(super) fn json(accepted: &Accepted, body: impl Into<Body>) -> Response {
    ([(header::CONTENT_TYPE, accepted.media_type.as_str())], body.into()).into_response()
}

/// What another node has answered.
pub(super) fn relayed(answer: HttpResponse, accepted: &Accepted, held: &MemoryAccount) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::BAD_GATEWAY);
    if answer.body.is_empty() {
        return status.into_response();
    }
    (status, json(accepted, Bytes::from_owner(Held::new(answer.body, held)))).into_response()
}

/// The answer to a change that returns nothing.
pub(super) fn done() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

async fn respond(proxy: &Arc<Proxy>, head: &Parts, body: Body) -> Result<Response, RestError> {
    let incoming = Incoming { proxy, head };
    let call = route(head.method.as_str(), head.uri.path());
    let login = match &call {
        // The ticket is the login.
        Ok(Call::RedeemTicket { ticket, topic }) => return tickets::redeem(proxy, ticket, topic),
        Ok(Call::Stream(topic)) => tickets::login(&incoming, topic).await?,
        _ => proxy.login(head).await?,
    };
    let (call, caller) = (call?, login.caller.clone());
    if let Call::Stream(topic) = call {
        return Ok(proxy.context.logins.until_end(&login, stream::open(&incoming, caller, topic).await?));
    }
    let accepted = accepted(incoming.text(&header::ACCEPT))?;
    let value = match call {
        Call::Root => Value::Object(serde_json::Map::new()),
        Call::Brokers => topics::brokers(proxy).await?,
        Call::Topics => topics::list(proxy, &caller).await?,
        Call::Topic(topic) => topics::topic(proxy, &caller, &topic).await?,
        Call::Partitions(topic) => topics::partitions(proxy, &caller, &topic).await?,
        Call::Partition(topic, partition) => topics::partition(proxy, &caller, &topic, partition).await?,
        Call::Offsets(topic, partition) => topics::offsets(proxy, &caller, &topic, partition).await?,
        Call::Produce(topic, partition) => {
            let format = written_format(incoming.text(&header::CONTENT_TYPE))?;
            let body = incoming.body(body).await?;
            let target = produce::Target { topic: &topic, partition, format };
            let (status, value) = produce::produce(proxy, &caller, &target, &body.bytes).await?;
            return Ok((status, json(&accepted, value.to_string())).into_response());
        }
        Call::CreateInstance(group) => {
            let body = incoming.json_body(body).await?;
            instance_calls::create(&incoming, caller, group, &body).await?
        }
        Call::Instance { group, name, call } => {
            let name = Name { group, instance: name };
            let found = proxy.instances.get(&name);
            let caller =
                peers::caller_of_instance(&incoming, caller, found.as_ref().map(|found| &found.owner)).await;
            proxy.check_group(&caller, &name.group)?;
            let Some(instance) = found.filter(|found| found.owner.principal == caller.principal) else {
                if incoming.is_forwarded() {
                    return Err(Instance::missing());
                }
                let body = incoming.body(body).await?;
                return peers::forward(&incoming, &caller, &name, &body.bytes, &accepted).await;
            };
            instance.touch();
            let body = incoming.json_body(body).await?;
            return instance_calls::answer(&incoming, &caller, instance, call, &body, &accepted).await;
        }
        Call::IssueTicket => {
            let body = incoming.json_body(body).await?;
            tickets::issue(proxy, login, &body)?
        }
        Call::Stream(_) | Call::RedeemTicket { .. } => unreachable!("they are answered above"),
    };
    Ok(json(&accepted, value.to_string()))
}

impl Incoming<'_> {
    /// Whether another node has forwarded the request.
    pub(super) fn is_forwarded(&self) -> bool {
        self.head.headers.contains_key(FORWARDED)
    }

    /// A header as text.
    pub(super) fn text(&self, name: &HeaderName) -> Option<&str> {
        self.head.headers.get(name).and_then(|value| value.to_str().ok())
    }

    async fn body(&self, body: Body) -> Result<Taken, RestError> {
        if let Some(coding) = self.text(&header::CONTENT_ENCODING).filter(|coding| *coding != "identity") {
            return Err(RestError::new(415, format!("Content-Encoding {coding} is not supported")));
        }
        let read = self.proxy.bodies.read(body, BODY_BYTES_MAX, BODY_TIMEOUT).await;
        read.map_err(|refusal| match &refusal {
            Refusal::TooLong(bytes) => {
                RestError::new(413, format!("The body exceeds the maximum of {bytes} bytes"))
            }
            Refusal::Busy => RestError::new(503, "Too many requests are in progress"),
            _ => RestError::new(400, refusal.to_string()),
        })
    }

    /// A body with JSON; null if there is none.
    async fn json_body(&self, body: Body) -> Result<Value, RestError> {
        let body = self.body(body).await?;
        if body.bytes.trim_ascii().is_empty() {
            return Ok(Value::Null);
        }
        written_format(self.text(&header::CONTENT_TYPE))?;
        serde_json::from_slice(&body.bytes)
            .map_err(|error| RestError::new(400, format!("Malformed request: {error}")))
    }
}
