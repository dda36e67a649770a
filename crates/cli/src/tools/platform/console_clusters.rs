//! Further clusters of a console. Each has a file with the properties of a Kafka client, and the addresses of its services.

use anyhow::{Context, bail, ensure};
use ottla_cli_frame::{ClientProperties, Service, load_properties};
use ottla_console::server::{ClusterConfig, OtherCluster, ServicePort, ServicePorts};

/// Keys of the file that only the console reads. They go before those of all tools.
const CONNECT: &str = "ottla.console.connect";
const SQL: &str = "ottla.console.sql";

/// Reads clusters such as `west=west.properties`.
pub(crate) fn read_clusters<'a>(
    pairs: impl Iterator<Item = &'a str>,
    separator: char,
) -> anyhow::Result<Vec<OtherCluster>> {
    let mut clusters: Vec<OtherCluster> = Vec::new();
    for pair in pairs {
        let Some((name, file)) = pair.split_once(separator) else {
            bail!("'{pair}' does not have the form NAME{separator}FILE");
        };
        let (name, file) = (name.trim(), file.trim());
        let is_plain = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
        ensure!(
            !name.is_empty() && name.chars().all(is_plain),
            "the name '{name}' may only have letters, digits, dots, hyphens and underscores"
        );
        ensure!(clusters.iter().all(|known| known.name != name), "two clusters have the name {name}");
        clusters.push(read_cluster(name, file).with_context(|| format!("the cluster {name}"))?);
    }
    Ok(clusters)
}

fn read_cluster(name: &str, file: &str) -> anyhow::Result<OtherCluster> {
    let mut settings = load_properties(file)?;
    let named = |key: &str| settings.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
    let bootstrap_servers =
        named("bootstrap.servers").with_context(|| format!("{file} has no bootstrap.servers"))?.to_owned();
    let ports = ServicePorts {
        registry: port(Service::REGISTRY, None, &settings)?,
        sql: port(Service::SQL, named(SQL), &settings)?,
        connect: port(Service::CONNECT, named(CONNECT), &settings)?,
    };
    settings.remove("bootstrap.servers");
    let cluster = ClusterConfig { bootstrap_servers, settings: settings.into_iter().collect() };
    Ok(OtherCluster { name: name.to_owned(), cluster, ports })
}

/// A service outside the node, if it is given or the properties name it. The console guesses no address: the page would offer a service
/// that the cluster may lack.
pub(crate) fn port(
    service: Service,
    given: Option<&str>,
    properties: &ClientProperties,
) -> anyhow::Result<Option<ServicePort>> {
    let address = given.or_else(|| service.named_in(properties));
    address.map(|address| service.client(Some(address), properties).map(ServicePort::Other)).transpose()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn clusters_with_their_files() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("west.properties");
        fs::write(
            &file,
            "bootstrap.servers=west:9092\nschema.registry.url=http://west:8081\nottla.console.connect=west:8083\n",
        )
        .unwrap();
        let read = |text: String| read_clusters(text.split(';'), ':').map_err(|error| format!("{error:#}"));
        let west = read(format!("west:{}", file.display())).unwrap().remove(0);
        assert_eq!((west.name.as_str(), west.cluster.bootstrap_servers.as_str()), ("west", "west:9092"));
        let url = |port: Option<ServicePort>| match port? {
            ServicePort::Other(client) => Some(client.url().to_owned()),
            ServicePort::Own(_) | ServicePort::Direct(_) => panic!("another cluster must get no ticket"),
        };
        let ServicePorts { registry, sql, connect } = west.ports;
        assert_eq!(
            [registry, sql, connect].map(url),
            [Some("http://west:8081".to_owned()), None, Some("http://west:8083".to_owned())]
        );
        let twice = format!("west:{0};west:{0}", file.display());
        assert_eq!(read(twice).unwrap_err(), "two clusters have the name west");
        assert_eq!(read("west".to_owned()).unwrap_err(), "'west' does not have the form NAME:FILE");
        assert!(read("a/b:x".to_owned()).unwrap_err().starts_with("the name 'a/b' may only have"));
        assert!(read("west:/nowhere".to_owned()).unwrap_err().contains("/nowhere"));
    }
}
