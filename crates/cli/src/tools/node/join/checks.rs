//! Whether a configuration fits the cluster and the command line.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use ottla_client::Address;
use ottla_config::ServerConfig;

use super::cluster::Cluster;
use super::configuration::{Wishes, absolute_dirs};
use super::host::is_loopback;
use crate::tools::node::container::is_this_machine;

/// Whether the broker advertises this address.
pub(super) fn is_at(config: &ServerConfig, address: &Address) -> bool {
    let mut endpoints = config.listeners.advertised_broker.iter();
    endpoints
        .any(|own| own.port == address.port && own.host.as_ref().is_none_or(|host| *host == address.host))
}

/// Refuses options that a file that exists contradicts. The same command line must pass again after a failure.
pub(super) fn wishes(wishes: &Wishes, config: &ServerConfig, file: &str) -> anyhow::Result<()> {
    let listeners = &config.listeners;
    let endpoints = || listeners.advertised_broker.iter().chain(&listeners.advertised_controller);
    let dirs = wishes.dirs.as_deref().map(absolute_dirs).transpose()?;
    let own_dirs = absolute_dirs(&config.log_dirs.join(","))?;
    let contradictions = [
        ("--id", "node.id", wishes.id.is_some_and(|id| id != config.node_id)),
        ("--controller", "process.roles", wishes.is_controller && !config.process_roles.controller),
        ("--dir", "log.dirs", dirs.is_some_and(|dirs| dirs != own_dirs)),
        (
            "--host",
            "advertised.listeners",
            wishes.host.is_some() && endpoints().all(|own| own.host != wishes.host),
        ),
        (
            "--port",
            "advertised.listeners",
            wishes.port.is_some_and(|port| endpoints().all(|own| own.port != port)),
        ),
        ("--rack", "broker.rack", wishes.rack.is_some() && wishes.rack != config.keys.general.broker_rack),
    ];
    match contradictions.into_iter().find(|(_, _, differs)| *differs) {
        Some((option, key, _)) => bail!(
            "{file} exists, and its {key} differs from {option}; change the file, or specify a new file with --config"
        ),
        None => Ok(()),
    }
}

/// Refuses a node that would not be part of this cluster, or would harm it.
pub(super) fn fits(config: &ServerConfig, cluster: &Cluster) -> anyhow::Result<()> {
    quorum(config, cluster)?;
    let (id, model) = (config.node_id, &cluster.model);
    let neighbour = cluster.membership.brokers.iter().find(|broker| {
        // A listener without a host is at the name of its machine, whichever that is.
        let has_host = config.listeners.advertised_broker.iter().all(|own| own.host.is_some());
        broker.id != id && has_host && is_at(config, &broker.address)
    });
    if let Some(other) = neighbour {
        let remedy = match other.is_fenced {
            true => format!(
                "if this machine was that node and has lost its disk, join with --id {}; otherwise ",
                other.id
            ),
            false => String::new(),
        };
        bail!(
            "node {} already has the address {}: {remedy}choose another address with --host or --port",
            other.id,
            other.address
        );
    }
    let inter_broker =
        model.text("inter.broker.listener.name").or_else(|| model.text("security.inter.broker.protocol"));
    let controller = config.listeners.controller_listener_names.first().map_or("", String::as_str);
    let mut shared = vec![
        ("controller.listener.names", controller, model.controller_names().next().unwrap_or_default()),
        (
            "authorizer.class.name",
            config.keys.general.authorizer_class_name.as_str(),
            model.text("authorizer.class.name").unwrap_or_default(),
        ),
    ];
    if config.process_roles.broker {
        let own = config.listeners.inter_broker_listener.as_str();
        shared.push(("inter.broker.listener.name", own, inter_broker.unwrap_or("PLAINTEXT")));
        // Kafka's controller places replicas by rack only among brokers that have one.
        let has_racks = cluster.membership.brokers.iter().all(|broker| broker.rack.is_some());
        ensure!(
            !has_racks || config.keys.general.broker_rack.is_some(),
            "all brokers of the cluster have a rack, and this one has none: set --rack, or broker.rack in its \
             configuration file"
        );
    }
    for (key, own, theirs) in shared {
        ensure!(
            own.eq_ignore_ascii_case(theirs.trim()),
            "{key} is \"{own}\" here, but \"{theirs}\" on node {}; all nodes must agree on it",
            model.id
        );
    }
    Ok(())
}

/// Refuses a controller that a static quorum does not have.
pub(super) fn may_vote(id: i32, cluster: &Cluster) -> anyhow::Result<()> {
    ensure!(
        cluster.has_dynamic_voters || cluster.membership.voter(id).is_some(),
        "node {id} cannot become a controller: the voters of this cluster are fixed by controller.quorum.voters; join as a broker only"
    );
    Ok(())
}

fn quorum(config: &ServerConfig, cluster: &Cluster) -> anyhow::Result<()> {
    let (id, quorum) = (config.node_id, &cluster.membership.quorum);
    let voters: BTreeSet<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
    let is_static_controller = config.process_roles.controller && !cluster.has_dynamic_voters;
    if config.process_roles.controller {
        may_vote(id, cluster)?;
    }
    // With other voters, a node could elect itself and found a second cluster with the same id.
    let own: BTreeSet<i32> = config.quorum_voters.keys().copied().collect();
    // `recover quorum` makes static voters dynamic, and leaves the files as they are.
    let is_former_list =
        cluster.has_dynamic_voters && own.is_superset(&voters) && own.iter().any(|voter| *voter != id);
    ensure!(
        own == voters || is_former_list || own.is_empty() && !is_static_controller,
        "controller.quorum.voters lists the nodes {own:?}, but the voters of the cluster are {voters:?}"
    );
    ensure!(
        own.is_empty() || is_former_list || !cluster.has_dynamic_voters || !config.process_roles.controller,
        "the voters of this cluster are dynamic: replace controller.quorum.voters by controller.quorum.bootstrap.servers"
    );
    ensure!(
        config.names_other_controllers(),
        "controller.quorum.bootstrap.servers lists only this node; add the controllers of the cluster to it"
    );
    let mut addresses = quorum.nodes.iter().flat_map(|node| &node.listeners);
    ensure!(
        !addresses.all(|(_, address)| is_loopback(&address.host)) || is_this_machine(&cluster.contact.host),
        "the controllers of this cluster listen on loopback, so only their own machine can join it"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::cluster::tests::cluster;
    use super::super::configuration::tests::derived;
    use super::*;

    fn config(cluster: &Cluster, id: i32, overrides: &[&str]) -> ServerConfig {
        let written = derived(cluster, Wishes { rack: Some("r".to_owned()), ..Wishes::default() }, id);
        ServerConfig::from_written(&written.with_overrides(overrides.iter().copied())).unwrap()
    }

    fn refusal(cluster: &Cluster, id: i32, overrides: &[&str]) -> String {
        fits(&config(cluster, id, overrides), cluster).unwrap_err().to_string()
    }

    #[test]
    fn derived_configurations_fit() {
        for has_dynamic_voters in [false, true] {
            let cluster = Cluster { has_dynamic_voters, ..cluster(&[]) };
            for id in [2, 4] {
                fits(&config(&cluster, id, &[]), &cluster).unwrap();
            }
        }
    }

    #[test]
    fn node_that_could_elect_itself_is_refused() {
        let said = refusal(&cluster(&[]), 2, &["controller.quorum.voters=2@n2.example:9093"]);
        assert_eq!(
            said,
            "controller.quorum.voters lists the nodes {2}, but the voters of the cluster are {1, 2, 3}"
        );
        let dynamic = Cluster { has_dynamic_voters: true, ..cluster(&[]) };
        let said = refusal(&dynamic, 2, &["controller.quorum.bootstrap.servers=n2.example:9093"]);
        assert!(said.contains("lists only this node"), "{said}");
    }

    #[test]
    fn address_of_a_fenced_node_suggests_its_id() {
        let mut cluster = cluster(&[]);
        let same = ["advertised.listeners=PLAINTEXT://n2.example:9092"];
        assert!(!refusal(&cluster, 4, &same).contains("--id"));
        cluster.membership.brokers[1].is_fenced = true;
        assert!(refusal(&cluster, 4, &same).contains("join with --id 2"));
    }

    #[test]
    fn node_without_the_authorizer_is_refused() {
        let cluster = cluster(&[("authorizer.class.name", Some("Standard"))]);
        assert!(
            refusal(&cluster, 4, &["authorizer.class.name="])
                .starts_with("authorizer.class.name is \"\" here")
        );
    }

    #[test]
    fn file_must_agree_with_the_options() {
        let config = config(&cluster(&[]), 4, &[]);
        let same =
            Wishes { id: Some(4), port: Some(9092), dirs: Some("/data/".to_owned()), ..Wishes::default() };
        wishes(&same, &config, "a").unwrap();
        let error = wishes(&Wishes { is_controller: true, ..same }, &config, "a").unwrap_err().to_string();
        assert!(error.starts_with("a exists, and its process.roles differs from --controller"), "{error}");
    }

    #[test]
    fn static_file_fits_a_recovered_quorum() {
        let mut recovered = Cluster { has_dynamic_voters: true, ..cluster(&[]) };
        recovered.membership.quorum.voters.truncate(1);
        fits(&config(&cluster(&[]), 2, &[]), &recovered).unwrap();
    }
}
