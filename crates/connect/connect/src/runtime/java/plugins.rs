//! The plugins that Apache's worker has.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use ottla_connect_core::ConnectorKind;
use serde_json::Value;

use crate::java::catalog::by_name;
use crate::java::home::Home;
use crate::java::install::installed;
use crate::rest::Rest;

/// Connector classes with their versions.
pub(super) type Classes = BTreeMap<String, (ConnectorKind, String)>;

/// The installed plugins, with the times of their installation. A worker only knows those that were there when it started.
pub(super) type Installed = Vec<(String, Option<SystemTime>)>;

pub(super) fn installed_at(home: &Home) -> Installed {
    let time = |folder: &Path| fs::metadata(folder).and_then(|found| found.modified()).ok();
    let names = installed(home).unwrap_or_default().into_iter();
    names.map(|name| (name.clone(), time(&home.plugins().join(name)))).collect()
}

/// The connector classes that a worker has.
pub(super) async fn classes(rest: &Rest) -> Classes {
    let list = rest.request("GET", "/connector-plugins", None, Duration::ZERO).await.unwrap_or_default();
    let class = |plugin: &Value| {
        let kind = match plugin["type"].as_str()? {
            "sink" => ConnectorKind::Sink,
            "source" => ConnectorKind::Source,
            _ => return None,
        };
        let version = plugin["version"].as_str().unwrap_or_default().to_owned();
        Some((plugin["class"].as_str()?.to_owned(), (kind, version)))
    };
    list.as_array().into_iter().flatten().filter_map(class).collect()
}

/// The classes of installed connectors, as far as the catalogue has them.
pub(super) fn catalogued(installed: &[String]) -> Classes {
    let connectors = installed.iter().filter_map(|name| by_name(name));
    let classes = connectors.flat_map(|connector| {
        let version = connector.artifact.coordinates.version;
        connector.classes.iter().map(move |class| (*class, version))
    });
    classes.map(|(class, version)| (class.to_owned(), (kind_of(class), version.to_owned()))).collect()
}

/// The kind of a class in the catalogue, where only sinks have the word in their names.
fn kind_of(class: &str) -> ConnectorKind {
    if class.ends_with("SinkConnector") { ConnectorKind::Sink } else { ConnectorKind::Source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installed_connectors_of_the_catalogue_have_their_classes() {
        let classes = catalogued(&["debezium-mongodb".to_owned(), "jdbc".to_owned(), "own".to_owned()]);
        let kinds: Vec<_> = classes.iter().map(|(class, (kind, _))| (class.as_str(), *kind)).collect();
        assert_eq!(
            kinds,
            [
                ("io.debezium.connector.jdbc.JdbcSinkConnector", ConnectorKind::Sink),
                ("io.debezium.connector.mongodb.MongoDbConnector", ConnectorKind::Source),
            ]
        );
    }
}
