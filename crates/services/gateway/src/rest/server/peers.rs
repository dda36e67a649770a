//! The REST proxies of the cluster's other nodes. A balancer brings a caller to any node, which forwards what belongs to another one.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::Response;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeClusterOptions, DescribeConfigsOptions,
};
use ottla_client::{Admin, ClientError};
use ottla_http::{HttpClient, HttpOptions, HttpResponse};
use ottla_service::{Caller, Principal};
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};
use tokio_rustls::rustls::ClientConfig;

use super::answer::{Incoming, relayed};
use super::instances::{Instance, Name};
use crate::rest::{
    Accepted, FORWARDED, RestError, authorization, forwarded_headers, is_forwarded_without_caller, peer_url,
};

/// The key in the configuration of a node that says where its proxy listens.
const LISTENER: &str = "ottla.rest.listener";

/// How long the addresses of the proxies count.
const CACHE_TIME: Duration = Duration::from_secs(2);

/// The time limit for a node to say where its proxy is. One that has just died must not delay requests for others.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit for connecting to another node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for finding an instance.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit of a forwarded request: the longest wait for records, and a pause for a quota.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(95);

/// Instances of other nodes to remember; when they are more, all are searched for again.
const PLACES_MAX: usize = 10_000;

/// The other nodes, by their ids.
type Clients = BTreeMap<i32, Arc<HttpClient>>;

pub(super) struct Peers {
    pub(super) node_id: i32,
    tls: Option<Arc<ClientConfig>>,
    known: Mutex<Clients>,
    /// When the others were last looked up. Held during a look-up.
    looked_up: tokio::sync::Mutex<Option<Instant>>,
    /// The nodes on which instances were found.
    places: Mutex<HashMap<Name, i32>>,
}

/// Sends requests to other nodes for a caller.
pub(super) struct Forwarder<'a> {
    headers: &'a HeaderMap,
    /// Names the caller with its address.
    ticket: Option<String>,
    password: Option<&'a str>,
    is_anonymous: bool,
}

impl<'a> Forwarder<'a> {
    pub(super) fn new(incoming: &Incoming<'a>, caller: &Caller) -> Self {
        Self {
            headers: &incoming.head.headers,
            ticket: incoming.proxy.context.forwarding_authorization(caller),
            password: password(incoming),
            is_anonymous: caller.is_anonymous(),
        }
    }

    async fn send(
        &self,
        client: &HttpClient,
        (method, target): (&str, &str),
        body: &[u8],
    ) -> io::Result<HttpResponse> {
        let answer = client
            .send(method, target, &forwarded_headers(self.headers, self.ticket.as_deref()), body)
            .await?;
        // Nodes of earlier releases know no tickets. They have done nothing with the request.
        if answer.status == 401 && (self.password.is_some() || self.is_anonymous) {
            return client.send(method, target, &forwarded_headers(self.headers, self.password), body).await;
        }
        Ok(answer)
    }
}

/// The header `Authorization`, if the caller has logged in by a password.
fn password<'a>(incoming: &Incoming<'a>) -> Option<&'a str> {
    authorization(&incoming.head.headers, "Basic")
        .filter(|_| incoming.proxy.context.logins.rules().takes_passwords)
}

/// The caller of a request for an instance with this owner. A node of an earlier release does not say where its caller is, so the
/// address of the owner counts. Nor does it pass on a certificate's user: without ACLs, the owner stands in for that, too.
pub(super) async fn caller_of_instance(
    incoming: &Incoming<'_>,
    caller: Caller,
    owner: Option<&Caller>,
) -> Caller {
    if !is_forwarded_without_caller(&incoming.head.headers) {
        return caller;
    }
    let proxy = incoming.proxy;
    let principal = if password(incoming).is_some() { caller.principal } else { Principal::anonymous() };
    let caller = Caller::new(principal, caller.address);
    let may_be_owner = |owner: &&Caller| {
        owner.principal == caller.principal || caller.is_anonymous() && !proxy.context.cluster.has_acls()
    };
    match owner.filter(may_be_owner) {
        // Any caller can send the header of a node.
        Some(owner) if proxy.peers.has_address(&proxy.clients.admin, caller.address).await => owner.clone(),
        _ => caller,
    }
}

impl Peers {
    pub(super) fn new(node_id: i32, tls: Option<Arc<ClientConfig>>) -> Self {
        Self {
            node_id,
            tls,
            known: Mutex::default(),
            looked_up: tokio::sync::Mutex::default(),
            places: Mutex::default(),
        }
    }

    /// The proxies of all other nodes.
    async fn all(&self, admin: &Admin) -> Clients {
        let mut looked_up = self.looked_up.lock().await;
        if looked_up.is_none_or(|at| at.elapsed() >= CACHE_TIME) {
            match self.look_up(admin).await {
                Ok(found) => *self.known.lock() = found,
                Err(error) => tracing::debug!(%error, "the other nodes' REST proxies cannot be looked up"),
            }
            *looked_up = Some(Instant::now());
        }
        self.known.lock().clone()
    }

    async fn look_up(&self, admin: &Admin) -> Result<Clients, ClientError> {
        let nodes = admin.describe_cluster(DescribeClusterOptions::default()).await?.nodes;
        let own = nodes.iter().find(|node| node.id == self.node_id);
        let own_host = own.map_or("", |node| &node.address.host);
        let others = nodes.iter().filter(|node| node.id != self.node_id);
        let listeners =
            join_all(others.map(|node| async move { (node, listener_of(admin, node.id).await) })).await;
        let known = self.known.lock().clone();
        let mut clients = Clients::new();
        for (node, listener) in listeners {
            let before = known.get(&node.id);
            let client = match listener {
                Some(listener) => peer_url(&listener, &node.address.host, own_host).and_then(|url| {
                    before.filter(|client| client.url() == url).cloned().or_else(|| self.client(&url))
                }),
                // It may be restarting. Whether it is back shows when it is asked.
                None => before.cloned(),
            };
            clients.extend(client.map(|client| (node.id, client)));
        }
        Ok(clients)
    }

    fn client(&self, url: &str) -> Option<Arc<HttpClient>> {
        let options = HttpOptions {
            headers: vec![(FORWARDED.to_owned(), self.node_id.to_string())],
            tls: self.tls.clone().filter(|_| url.starts_with("https:")),
            connect_limit: CONNECT_TIMEOUT,
            answer_limit: ANSWER_TIMEOUT,
            ..HttpOptions::default()
        };
        HttpClient::new(url, options)
            .inspect_err(|error| tracing::warn!(%error, url, "no requests can be forwarded to this node"))
            .ok()
            .map(Arc::new)
    }

    /// Searches all other nodes for an instance of the forwarder's caller.
    pub(super) async fn find(
        &self,
        admin: &Admin,
        name: &Name,
        forwarder: &Forwarder<'_>,
    ) -> Option<(i32, Arc<HttpClient>)> {
        let (clients, path) = (self.all(admin).await, name.path());
        let path = path.as_str();
        let ask = |(id, client): (i32, Arc<HttpClient>)| async move {
            let answer = forwarder.send(&client, ("GET", path), &[]).await;
            answer.is_ok_and(|answer| answer.status == 204).then_some((id, client))
        };
        let search = async {
            let mut asked: FuturesUnordered<_> = clients.into_iter().map(ask).collect();
            while let Some(answer) = asked.next().await {
                if answer.is_some() {
                    return answer;
                }
            }
            None
        };
        let found = timeout(SEARCH_TIMEOUT, search).await.ok().flatten();
        let mut places = self.places.lock();
        if places.len() >= PLACES_MAX {
            places.clear();
        }
        match &found {
            Some((id, _)) => places.insert(name.clone(), *id),
            None => places.remove(name),
        };
        found
    }

    /// Whether the proxy of another node has this address.
    async fn has_address(&self, admin: &Admin, address: IpAddr) -> bool {
        for client in self.all(admin).await.into_values() {
            let url = client.url();
            let host = url.split('/').nth(2).unwrap_or_default();
            if lookup_host(host).await.is_ok_and(|mut found| found.any(|found| found.ip() == address)) {
                return true;
            }
        }
        false
    }

    /// The node on which an instance was found before.
    fn known_place(&self, name: &Name) -> Option<(i32, Arc<HttpClient>)> {
        let id = self.places.lock().get(name).copied()?;
        Some((id, Arc::clone(self.known.lock().get(&id)?)))
    }

    /// Asks the node with this id.
    pub(super) async fn send(
        &self,
        admin: &Admin,
        node_id: i32,
        (method, path): (&str, &str),
    ) -> Option<HttpResponse> {
        let known = self.known.lock().get(&node_id).cloned();
        let client = match known {
            Some(client) => client,
            None => self.all(admin).await.remove(&node_id)?,
        };
        client.send(method, path, &[], &[]).await.ok()
    }
}

/// The address of a node's proxy, empty if it has none. None if the node does not answer.
async fn listener_of(admin: &Admin, node_id: i32) -> Option<String> {
    let broker = ConfigResource::new(ConfigResourceType::Broker, node_id.to_string());
    let options =
        DescribeConfigsOptions { keys: Some(vec![LISTENER.into()]), ..DescribeConfigsOptions::default() };
    let described = timeout(LOOKUP_TIMEOUT, admin.describe_configs(&[broker], &options)).await.ok()?;
    let entries = described.into_values().next()?.ok()?;
    let value =
        entries.into_iter().find(|entry| entry.name.as_str() == LISTENER).and_then(|entry| entry.value);
    Some(value.map(|value| value.as_str().to_owned()).unwrap_or_default())
}

/// Has the node of an instance answer a request.
///
/// # Errors
///
/// No node has the instance, or its node does not answer.
pub(super) async fn forward(
    incoming: &Incoming<'_>,
    caller: &Caller,
    name: &Name,
    body: &[u8],
    accepted: &Accepted,
) -> Result<Response, RestError> {
    let (proxy, head) = (incoming.proxy, incoming.head);
    let (peers, admin) = (&proxy.peers, &proxy.clients.admin);
    let forwarder = Forwarder::new(incoming, caller);
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let mut place = peers.known_place(name);
    let mut is_known = place.is_some();
    loop {
        if place.is_none() {
            place = peers.find(admin, name, &forwarder).await;
        }
        let (id, client) = place.take().ok_or_else(Instance::missing)?;
        let answer =
            forwarder.send(&client, (head.method.as_str(), target), body).await.map_err(|error| {
                peers.places.lock().remove(name);
                tracing::debug!(%error, node = id, "a request could not be forwarded");
                let problem = format!(
                    "Consumer instance not found: node {id}, which hosted it, does not respond; create it again"
                );
                RestError::new(RestError::INSTANCE, problem)
            })?;
        let error = if answer.status >= 400 { RestError::read(&answer.body) } else { None };
        match error {
            // It was deleted there, and may have been created again elsewhere.
            Some(error) if error.code() == RestError::INSTANCE && is_known => is_known = false,
            Some(error) => return Err(error),
            None => return Ok(relayed(answer, accepted, &proxy.memory)),
        }
    }
}
