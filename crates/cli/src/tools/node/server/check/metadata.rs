//! The metadata in the directory: features, topics and dynamic configurations of the cluster.

use ottla_broker_server::{StartCheck, StoredNode};
use ottla_config::{Layers, ServerConfig, Written};
use ottla_controller::features::{METADATA_VERSION, MetadataVersion, VersionRange, supported_features};
use ottla_quorum::metadata::config::resolve_with_image;

use super::findings::Findings;

/// Opens a copy of the metadata, and adds what the node cannot serve.
pub(super) fn check(check: &StartCheck, written: &Written, config: &ServerConfig, findings: &mut Findings) {
    let stored = match check.metadata() {
        Ok(stored) => stored,
        Err(error) => return findings.stop(error.to_string()),
    };
    findings.note(summary(&stored, config));
    for (dir, error) in &stored.offline {
        findings.differ(format!(
            "{dir} will be offline: {error}; repair the file, or remove the directory from log.dirs"
        ));
    }
    check.unsupported(&stored).iter().for_each(|error| findings.stop(error.to_string()));
    check_features(&stored, config, findings);
    check_dynamic_configuration(&stored, written, config, findings);
}

fn summary(stored: &StoredNode, config: &ServerConfig) -> String {
    let version = stored.image.features().metadata_version();
    let version = version.map_or_else(String::new, |version| format!(", {METADATA_VERSION} {version}"));
    format!("Node {} of cluster {}{version}.", config.node_id, stored.cluster_id)
}

/// The active controller refuses a broker that does not support the cluster's features.
fn check_features(stored: &StoredNode, config: &ServerConfig, findings: &mut Findings) {
    let supported = supported_features(config.keys.general.unstable_feature_versions_enable);
    for (name, level) in stored.image.features().all_levels() {
        let range = supported.get(&name).copied().unwrap_or(VersionRange::DISABLED);
        if !range.contains(level) {
            let version = MetadataVersion::from_level(level).filter(|_| name == METADATA_VERSION);
            let version = version.map_or_else(String::new, |version| format!(" ({version})"));
            findings.stop(format!(
                "the cluster has {name} {level}{version}, and this release supports {range}: lower it with \
                 `ottla features downgrade --feature {name}={}`, or use a later release",
                range.max
            ));
        }
    }
}

fn check_dynamic_configuration(
    stored: &StoredNode,
    written: &Written,
    config: &ServerConfig,
    findings: &mut Findings,
) {
    let mut ignored = Vec::new();
    let merged = resolve_with_image(&mut Layers::new(written), config.node_id, &stored.image, &mut ignored);
    for reason in ignored {
        findings.differ(format!(
            "dynamic configuration of brokers: {reason}; delete it with `ottla configs --alter --entity-type brokers \
             --delete-config`"
        ));
    }
    let warnings = merged.map(|merged| merged.warnings).unwrap_or_default();
    let of_file = |warning: &String| config.warnings.contains(warning);
    warnings.into_iter().filter(|warning| !of_file(warning)).for_each(|warning| findings.differ(warning));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use ottla_controller::image::{MetadataImage, Provenance};
    use ottla_wire::metadata::MetadataRecord;
    use ottla_wire::metadata::config::ConfigRecord;
    use ottla_wire::metadata::feature_level::FeatureLevelRecord;

    use super::*;

    const FILE: &str = "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
        controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=/data\n";

    /// The findings about a cluster with these records.
    fn check(records: &[MetadataRecord]) -> Findings {
        let written = Written::from_file("server.properties", FILE.as_bytes()).unwrap();
        let config = ServerConfig::from_written(&written).unwrap();
        let image = MetadataImage::of_snapshot(Provenance::NONE, records).unwrap();
        let stored =
            StoredNode { cluster_id: "A".to_owned(), offline: BTreeMap::new(), image: Arc::new(image) };
        let mut findings = Findings::default();
        check_features(&stored, &config, &mut findings);
        check_dynamic_configuration(&stored, &written, &config, &mut findings);
        findings
    }

    fn metadata_version(feature_level: i16) -> MetadataRecord {
        let name = METADATA_VERSION.into();
        FeatureLevelRecord { name, feature_level, ..FeatureLevelRecord::default() }.into()
    }

    fn dynamic(name: &str, value: &str) -> MetadataRecord {
        ConfigRecord {
            resource_type: 4,
            name: name.into(),
            value: Some(value.into()),
            ..ConfigRecord::default()
        }
        .into()
    }

    #[test]
    fn later_metadata_version_stops_the_node() {
        assert_eq!(check(&[metadata_version(7)]).stops(), [""; 0]);
        assert_eq!(check(&[metadata_version(33)]).stops(), [""; 0]);
        assert_eq!(
            check(&[metadata_version(34)]).stops(),
            ["the cluster has metadata.version 34 (4.5-IV0), and this release supports 7-33: lower it with \
              `ottla features downgrade --feature metadata.version=33`, or use a later release"]
        );
    }

    #[test]
    fn ignored_dynamic_configurations_make_a_difference() {
        let records = [
            dynamic("log.retention.ms", "5000"),
            dynamic("log.cleaner.threads", "many"),
            dynamic("metric.reporters", "org.example.Reporter"),
        ];
        let findings = check(&records);
        let [invalid, unused] = findings.differences() else { panic!("{findings:?}") };
        assert!(
            invalid.contains("log.cleaner.threads: the value is not valid, ignored; delete it"),
            "{invalid}"
        );
        assert!(unused.starts_with("metadata log: metric.reporters has no effect here"), "{unused}");
    }
}
