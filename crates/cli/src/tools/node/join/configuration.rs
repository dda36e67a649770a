//! The configuration of a joining node: the settings of one of the cluster's brokers, with this machine's own addresses.

use std::collections::BTreeSet;
use std::path::absolute;

use anyhow::{Context, ensure};
use ottla_client::Address;
use ottla_config::{Origin, ServerConfig, Written};

use super::cluster::{Cluster, Model};
use super::host::is_loopback;

/// What the command line asks for.
#[derive(Debug, Default)]
pub(super) struct Wishes {
    pub(super) id: Option<i32>,
    pub(super) is_controller: bool,
    pub(super) dirs: Option<String>,
    pub(super) host: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) rack: Option<String>,
}

/// Keys that describe one node or its machine, and are not copied.
const OWN_KEYS: [&str; 18] = [
    "advertised.listeners",
    "broker.id",
    "broker.rack",
    // With it, a controller would take the vote of its id before the cluster has admitted it.
    "controller.quorum.auto.join.enable",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "cordoned.log.dirs",
    "early.start.listeners",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "ottla.console.connect",
    "ottla.query.spill.dir",
    "ottla.quorum.absent.voters",
    "ottla.sql.state.dir",
    "process.roles",
];

/// The distance between the ports of a service if several nodes share a machine, as with `ottla --nodes`.
const SERVICE_STEP: usize = 100;

fn origin() -> Origin {
    Origin::Environment("the cluster's settings")
}

/// The configuration of node `id`, without the values that the cluster does not tell. `own_host` finds the name of this
/// machine, and `is_free` tells whether a port of it is.
pub(super) fn derive(
    cluster: &Cluster,
    wishes: &Wishes,
    id: i32,
    own_host: &dyn Fn() -> anyhow::Result<String>,
    is_free: &dyn Fn(u16) -> bool,
) -> anyhow::Result<Written> {
    let Cluster { membership, model, .. } = cluster;
    let (broker, voter) = (membership.broker(id), voter_address(cluster, id));
    let former = broker.map(|broker| &broker.address);
    let host = match wishes.host.as_ref().or_else(|| former.or(voter).map(|address| &address.host)) {
        Some(host) => host.clone(),
        None => own_host()?,
    };
    let port = wishes.port.or_else(|| former.map(|address| address.port)).unwrap_or(model.address.port);
    let place = Place { model, host, shift: i32::from(port) - i32::from(model.address.port) };
    // A voter without a registration as a broker was a controller alone.
    let is_broker = broker.is_some() || voter.is_none();
    let is_controller = wishes.is_controller || voter.is_some();

    let mut written = Written::default();
    for (key, value) in model.settings.iter().filter(|(key, _)| !OWN_KEYS.contains(&key.as_str())) {
        let Some(value) = value else { continue };
        match key.strip_prefix("ottla.").and_then(|rest| rest.strip_suffix(".listener")) {
            Some(service) if !is_broker && !["metrics", "probes"].contains(&service) => {}
            Some(_) => written.set(key, place.service(value, is_free), origin()),
            None => written.set(key, value, origin()),
        }
    }
    let (mut listeners, mut advertised) =
        if is_broker { place.broker_listeners()? } else { Default::default() };
    if is_controller {
        // Static voters are at the addresses in the files of the others, wherever this machine is.
        let has_moved = cluster.has_dynamic_voters && (wishes.host.is_some() || wishes.port.is_some());
        let (bound, public) = place.controller_listener(cluster, voter.filter(|_| !has_moved))?;
        listeners.push(bound);
        advertised.push(public);
    }
    let roles = [("broker", is_broker), ("controller", is_controller)];
    let roles: Vec<&str> = roles.into_iter().filter_map(|(role, has)| has.then_some(role)).collect();
    let dirs = absolute_dirs(wishes.dirs.as_deref().unwrap_or("ottla-data"))?;
    let (quorum_key, quorum) = quorum(cluster);
    for (key, value) in [
        ("node.id", id.to_string()),
        ("process.roles", roles.join(",")),
        ("listeners", listeners.join(",")),
        ("advertised.listeners", advertised.join(",")),
        ("log.dirs", dirs.join(",")),
        (quorum_key, quorum),
    ] {
        written.set(key, value, origin());
    }
    if let Some(rack) = wishes.rack.as_ref().or_else(|| broker?.rack.as_ref()) {
        written.set("broker.rack", rack, origin());
    }
    Ok(written)
}

/// Refuses to guess if the model is in several networks. With one host for all, a private listener could become public.
pub(super) fn check_networks(model: &Model, wishes: &Wishes, overrides: &[&str]) -> anyhow::Result<()> {
    for key in ["listeners", "advertised.listeners"] {
        let listeners = model.listeners(key);
        let hosts: BTreeSet<&str> = listeners
            .iter()
            .filter(|listener| wishes.is_controller || !model.is_for_controllers(listener))
            .filter(|listener| !listener.is_on_all_addresses() && !is_loopback(listener.host))
            .map(|listener| listener.host)
            .collect();
        let is_given = overrides.iter().any(|text| text.split_once('=').is_some_and(|(name, _)| name == key));
        ensure!(
            hosts.len() <= 1 || is_given,
            "node {} has several hosts in {key}={}; specify this machine's hosts with --override {key}=LIST",
            model.id,
            model.text(key).or_else(|| model.text("listeners")).unwrap_or_default()
        );
    }
    Ok(())
}

pub(super) fn absolute_dirs(list: &str) -> anyhow::Result<Vec<String>> {
    let path = |dir: &str| {
        absolute(dir.trim()).with_context(|| format!("--dir {list} is not a valid list of directories"))
    };
    list.split(',').map(|dir| Ok(path(dir)?.components().as_path().display().to_string())).collect()
}

fn voter_address(cluster: &Cluster, id: i32) -> Option<&Address> {
    cluster.membership.voter(id)?;
    let node = cluster.membership.quorum.nodes.iter().find(|node| node.id == id)?;
    let name = cluster.model.controller_names().next()?;
    let named = node.listeners.iter().find(|(listener, _)| listener.eq_ignore_ascii_case(name));
    named.or_else(|| node.listeners.first()).map(|(_, address)| address)
}

/// The key and the value that name the controllers.
fn quorum(cluster: &Cluster) -> (&'static str, String) {
    let voters = cluster.membership.quorum.voters.iter();
    let mut voters: Vec<_> =
        voters.filter_map(|voter| Some((voter.id, voter_address(cluster, voter.id)?))).collect();
    voters.sort_by_key(|(id, _)| *id);
    type Entry = fn(&(i32, &Address)) -> String;
    let (key, entry): (_, Entry) = match cluster.has_dynamic_voters {
        true => ("controller.quorum.bootstrap.servers", |(_, address)| address.to_string()),
        false => ("controller.quorum.voters", |(id, address)| format!("{id}@{address}")),
    };
    (key, voters.iter().map(entry).collect::<Vec<_>>().join(","))
}

impl Model {
    pub(super) fn controller_names(&self) -> impl Iterator<Item = &str> {
        self.text("controller.listener.names").unwrap_or_default().split(',').map(str::trim)
    }

    fn listeners(&self, key: &str) -> Vec<Listener<'_>> {
        let list = self.text(key).or_else(|| self.text("listeners")).unwrap_or("PLAINTEXT://:9092");
        list.split(',').filter_map(Listener::parse).collect()
    }

    fn is_for_controllers(&self, listener: &Listener<'_>) -> bool {
        self.controller_names().any(|name| name.eq_ignore_ascii_case(listener.name))
    }
}

/// `NAME://HOST:PORT`, or `HOST:PORT` for a service without TLS.
struct Listener<'a> {
    name: &'a str,
    host: &'a str,
    port: u16,
}

impl<'a> Listener<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (name, address) = text.trim().split_once("://").unwrap_or_else(|| ("", text.trim()));
        let (host, port) = address.rsplit_once(':')?;
        Some(Self { name, host: host.trim_matches(['[', ']']), port: port.parse().ok()? })
    }

    fn at(&self, host: &str, port: u16) -> String {
        let separator = if self.name.is_empty() { "" } else { "://" };
        format!("{}{separator}{}", self.name, Address::new(host, port))
    }

    fn is_on_all_addresses(&self) -> bool {
        ["", "0.0.0.0", "::"].contains(&self.host)
    }
}

/// Where this node is, compared with the model.
struct Place<'a> {
    model: &'a Model,
    host: String,
    /// How far its ports are from the model's.
    shift: i32,
}

impl Place<'_> {
    /// A listener that the model keeps to its own machine stays on loopback here, too.
    fn advertised_host<'a>(&'a self, listener: &Listener<'a>) -> &'a str {
        let is_private = is_loopback(listener.host) && !is_loopback(&self.model.address.host);
        if is_private { listener.host } else { &self.host }
    }

    fn bound_host<'a>(&'a self, listener: &Listener<'a>) -> &'a str {
        if listener.is_on_all_addresses() { listener.host } else { self.advertised_host(listener) }
    }

    fn port(&self, of_model: u16) -> anyhow::Result<u16> {
        let port = u16::try_from(i32::from(of_model) + self.shift).ok().filter(|port| *port > 0);
        port.with_context(|| format!("--port moves the port {of_model} of another listener out of range"))
    }

    /// The entries of `listeners` and of `advertised.listeners`.
    fn broker_listeners(&self) -> anyhow::Result<(Vec<String>, Vec<String>)> {
        let of_brokers = |key| {
            self.model.listeners(key).into_iter().filter(|listener| !self.model.is_for_controllers(listener))
        };
        let bound =
            of_brokers("listeners").map(|each| Ok(each.at(self.bound_host(&each), self.port(each.port)?)));
        let advertised = of_brokers("advertised.listeners")
            .map(|each| Ok(each.at(self.advertised_host(&each), self.port(each.port)?)));
        Ok((bound.collect::<anyhow::Result<_>>()?, advertised.collect::<anyhow::Result<_>>()?))
    }

    /// The same for the controller. `known` is where the other voters expect it.
    fn controller_listener(
        &self,
        cluster: &Cluster,
        known: Option<&Address>,
    ) -> anyhow::Result<(String, String)> {
        let name = self.model.controller_names().next().unwrap_or_default();
        let leader = voter_address(cluster, cluster.membership.quorum.leader);
        let leader = leader.context("the cluster does not report the addresses of its controllers")?;
        let own = self
            .model
            .listeners("listeners")
            .into_iter()
            .find(|listener| listener.name.eq_ignore_ascii_case(name));
        // A model that is only a broker has no such listener.
        let host = if is_loopback(&leader.host) { &leader.host } else { "" };
        let listener = own.unwrap_or(Listener { name, host, port: leader.port });
        let (host, port) = match known {
            Some(address) => (address.host.as_str(), address.port),
            None => (self.advertised_host(&listener), self.port(listener.port)?),
        };
        let bound = if listener.is_on_all_addresses() { listener.host } else { host };
        Ok((listener.at(bound, port), listener.at(host, port)))
    }

    /// The value of a key such as `ottla.console.listener`.
    fn service(&self, value: &str, is_free: &dyn Fn(u16) -> bool) -> String {
        let moved = |text: &str| {
            let Some(listener) = Listener::parse(text) else { return text.to_owned() };
            let free = (listener.port..=u16::MAX).step_by(SERVICE_STEP).find(|port| is_free(*port));
            listener.at(self.bound_host(&listener), free.unwrap_or(listener.port))
        };
        value.split(',').map(moved).collect::<Vec<_>>().join(",")
    }
}

/// Adds the values that the model does not tell, and the overrides. A node without them would lock users out, or let them in.
pub(super) fn with_secrets(
    learnt: Written,
    model: &Model,
    secrets: Option<&Written>,
    overrides: &[&str],
) -> anyhow::Result<Written> {
    let mut written = learnt.with_overrides(overrides.iter().copied());
    let mut missing = Vec::new();
    for (key, _) in model.settings.iter().filter(|(_, value)| value.is_none()) {
        match (written.text(key), secrets.and_then(|secrets| secrets.get(key))) {
            (Some(""), _) => drop(written.remove(key)),
            (Some(_), _) => {}
            (None, Some(value)) => written.set(key, &value.text, value.origin.clone()),
            (None, None) => missing.push(key.as_str()),
        }
    }
    ensure!(
        missing.is_empty(),
        "node {id} does not disclose the values of these settings:\n  {}\nsupply them with --secrets FILE, such as a \
         copy of the configuration file of node {id}; --override KEY= omits a setting",
        missing.join("\n  "),
        id = model.id
    );
    Ok(written)
}

/// Such as "node 4, a broker, at PLAINTEXT://four.example:9092".
pub(super) fn summary(config: &ServerConfig) -> String {
    let roles = match (config.process_roles.broker, config.process_roles.controller) {
        (true, true) => "broker and controller",
        (true, false) => "a broker",
        (false, _) => "a controller",
    };
    let endpoints = config.listeners.advertised_broker.iter().chain(&config.listeners.advertised_controller);
    let endpoints: Vec<String> = endpoints
        .map(|each| {
            format!(
                "{}://{}",
                each.listener,
                Address::new(each.host.as_deref().unwrap_or_default(), each.port)
            )
        })
        .collect();
    format!("node {}, {roles}, at {}", config.node_id, endpoints.join(" and "))
}

#[cfg(test)]
pub(super) mod tests {
    use expect_test::expect;

    use super::super::cluster::tests::cluster;
    use super::*;

    pub(in super::super) fn derived(cluster: &Cluster, wishes: Wishes, id: i32) -> Written {
        let wishes = Wishes { dirs: Some("/data".to_owned()), ..wishes };
        derive(cluster, &wishes, id, &|| Ok("new.example".to_owned()), &|port| port != 8081).unwrap()
    }

    fn text(written: &Written) -> String {
        ServerConfig::from_written(written).unwrap();
        written.iter().map(|(key, value)| format!("{key}={}\n", value.text)).collect()
    }

    #[test]
    fn new_broker_takes_shared_settings_and_its_own_addresses() {
        let cluster = cluster(&[
            ("ottla.console.listener", Some("127.0.0.1:8080")),
            ("ottla.registry.listener", Some("https://n1.example:8081")),
            ("ottla.sql.listener", Some("")),
            ("ottla.sql.state.dir", Some("/one-sql")),
        ]);
        expect![[r#"
            advertised.listeners=PLAINTEXT://new.example:9092
            controller.listener.names=CONTROLLER
            controller.quorum.voters=1@n1.example:9093,2@n2.example:9093,3@n3.example:9093
            listeners=PLAINTEXT://:9092
            log.dirs=/data
            min.insync.replicas=2
            node.id=4
            ottla.console.listener=127.0.0.1:8080
            ottla.registry.listener=https://new.example:8181
            ottla.sql.listener=
            process.roles=broker
        "#]]
        .assert_eq(&text(&derived(&cluster, Wishes::default(), 4)));
    }

    #[test]
    fn wiped_node_gets_its_address_rack_and_roles_back() {
        let mut cluster = cluster(&[]);
        let written = derived(&cluster, Wishes::default(), 2);
        let values =
            ["advertised.listeners", "broker.rack", "process.roles"].map(|key| written.text(key).unwrap());
        assert_eq!(
            values,
            ["PLAINTEXT://n2.example:9092,CONTROLLER://n2.example:9093", "r2", "broker,controller"]
        );
        cluster.membership.brokers.remove(1);
        let alone = text(&derived(&cluster, Wishes::default(), 2));
        assert!(
            alone.contains("\nlisteners=CONTROLLER://n2.example:9093\n")
                && alone.ends_with("roles=controller\n"),
            "{alone}"
        );
    }

    #[test]
    fn new_controller_moves_all_its_ports() {
        let cluster = Cluster { has_dynamic_voters: true, ..cluster(&[]) };
        let wishes = Wishes {
            is_controller: true,
            port: Some(9192),
            host: Some("::1".to_owned()),
            ..Wishes::default()
        };
        let written = derived(&cluster, wishes, 4);
        assert_eq!(written.text("listeners"), Some("PLAINTEXT://:9192,CONTROLLER://[::1]:9193"));
        assert_eq!(written.text("controller.quorum.voters"), None);
        assert!(
            text(&written).contains("bootstrap.servers=n1.example:9093,n2.example:9093,n3.example:9093\n")
        );
    }

    #[test]
    fn listeners_in_several_networks_must_be_given() {
        let check = |cluster: &Cluster, overrides: &[&str]| {
            check_networks(&cluster.model, &Wishes::default(), overrides)
        };
        check(&cluster(&[]), &[]).unwrap();
        let split = cluster(&[("listeners", Some("PLAINTEXT://10.0.0.1:9092,SSL://n1.example:9094"))]);
        let error = check(&split, &[]).unwrap_err().to_string();
        assert!(error.ends_with("--override listeners=LIST"), "{error}");
        check(&split, &["listeners=PLAINTEXT://10.0.0.4:9092,SSL://n4.example:9094"]).unwrap();
    }

    #[test]
    fn untold_values_must_be_given_or_left_out() {
        let cluster = cluster(&[("super.users", None), ("ssl.key.password", None)]);
        let complete = |secrets: &str, overrides: &[&str]| {
            let secrets = Written::from_file("one.properties", secrets.as_bytes()).unwrap();
            with_secrets(derived(&cluster, Wishes::default(), 4), &cluster.model, Some(&secrets), overrides)
        };
        let error = complete("super.users=User:a", &[]).unwrap_err().to_string();
        assert!(error.contains("settings:\n  ssl.key.password\nsupply"), "{error}");
        let written = complete("super.users=User:a\nnode.id=1", &["ssl.key.password="]).unwrap();
        let values = ["super.users", "node.id", "ssl.key.password"].map(|key| written.text(key));
        assert_eq!(values, [Some("User:a"), Some("4"), None]);
    }
}
