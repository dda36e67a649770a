//! Further clusters of a console. Each has a file with the properties of a Kafka client, and the addresses of its services.

use anyhow::{Context, bail, ensure};
use ottla_console::server::{ClusterConfig, OtherCluster};

use crate::frame::load_properties;

/// Keys of the file for services that are no part of the cluster.
const REGISTRY: &str = "schema.registry.url";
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
            bail!("'{pair}' is no NAME{separator}FILE");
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
    let servers = settings.remove("bootstrap.servers").filter(|servers| !servers.trim().is_empty());
    let bootstrap_servers = servers.with_context(|| format!("{file} has no bootstrap.servers"))?;
    let mut service = |key: &str| settings.remove(key).filter(|value| !value.trim().is_empty());
    let schema_registry = service(REGISTRY);
    let [connect, sql] = [service(CONNECT), service(SQL)].map(|address| address.map(|text| host_of(&text)));
    let cluster = ClusterConfig { bootstrap_servers, settings: settings.into_iter().collect() };
    Ok(OtherCluster { name: name.to_owned(), cluster, schema_registry, sql, connect })
}

/// `HOST:PORT` of an address that may be a URL.
pub(crate) fn host_of(address: &str) -> String {
    address.trim().trim_start_matches("http://").trim_end_matches('/').to_owned()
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
            "bootstrap.servers=west:9092\nclient.id=page\nschema.registry.url=http://west:8081\n",
        )
        .unwrap();
        let read = |text: String| read_clusters(text.split(';'), ':').map_err(|error| format!("{error:#}"));
        let west = read(format!("west:{}", file.display())).unwrap().remove(0);
        assert_eq!((west.name.as_str(), west.cluster.bootstrap_servers.as_str()), ("west", "west:9092"));
        assert_eq!(west.cluster.settings, [("client.id".to_owned(), "page".to_owned())]);
        assert_eq!((west.schema_registry.as_deref(), west.sql), (Some("http://west:8081"), None));
        let twice = format!("west:{0};west:{0}", file.display());
        assert_eq!(read(twice).unwrap_err(), "two clusters have the name west");
        assert_eq!(read("west".to_owned()).unwrap_err(), "'west' is no NAME:FILE");
        assert!(read("a/b:x".to_owned()).unwrap_err().starts_with("the name 'a/b' may only have"));
        assert!(read("west:/nowhere".to_owned()).unwrap_err().contains("/nowhere"));
    }
}
