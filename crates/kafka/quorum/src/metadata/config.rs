//! [`DynamicConfig`]: the configuration file of the node, overridden by dynamic values in the metadata log (KIP-226).

use std::fmt;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use ottla_config::{ConfigErrors, Layers, ServerConfig, Written};
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataDelta, MetadataImage};
use parking_lot::Mutex;

/// The current configuration. Reading it takes no lock. To react to changes, compare it with the previous one.
pub struct DynamicConfig {
    node_id: i32,
    current: ArcSwap<ServerConfig>,
    layers: ArcSwap<Layers>,
    /// Warnings about ignored values that are in the log already, so that they are not repeated after each change.
    logged: Mutex<Vec<String>>,
}

impl DynamicConfig {
    /// Starts with the configuration file.
    pub fn new(written: &Written, config: Arc<ServerConfig>) -> Self {
        Self {
            node_id: config.node_id,
            layers: ArcSwap::from_pointee(Layers::new(written)),
            current: ArcSwap::new(config),
            logged: Mutex::default(),
        }
    }

    /// The current configuration, for long use.
    pub fn current(&self) -> Arc<ServerConfig> {
        self.current.load_full()
    }

    /// The current configuration, for short use.
    pub fn peek(&self) -> Guard<Arc<ServerConfig>> {
        self.current.load()
    }

    /// The sources of the values, for DescribeConfigs.
    pub fn layers(&self) -> Arc<Layers> {
        self.layers.load_full()
    }

    /// Applies changes of this broker's values and of the default values for all brokers.
    pub(super) fn apply(&self, delta: &MetadataDelta) {
        let (own, all) = (ConfigResource::broker(self.node_id), all_brokers());
        if delta.changed_configs().any(|resource| *resource == own || *resource == all) {
            self.update(&delta.image);
        }
    }

    fn update(&self, image: &MetadataImage) {
        let mut layers = Layers::clone(&self.layers.load());
        let mut ignored = Vec::new();
        match resolve_with_image(&mut layers, self.node_id, image, &mut ignored) {
            Ok(config) => {
                // Conflicting values are ignored, but still described, so that users find and delete them.
                self.layers.store(Arc::new(layers));
                self.current.store(Arc::new(config));
            }
            Err(error) => {
                tracing::error!(%error, "cannot apply the dynamic configuration, keeping the previous one")
            }
        }
        let mut logged = self.logged.lock();
        for reason in ignored.iter().filter(|reason| !logged.contains(reason)) {
            tracing::warn!("dynamic configuration of brokers: {reason}");
        }
        *logged = ignored;
    }
}

/// The dynamic values of all brokers.
fn all_brokers() -> ConfigResource {
    ConfigResource::new(ConfigResourceType::Broker, "")
}

/// Replaces the dynamic values in `layers` by those of an image, and resolves all. Adds the values that a broker ignores
/// to `ignored`, each with the reason.
///
/// # Errors
///
/// If the file itself is invalid.
pub fn resolve_with_image(
    layers: &mut Layers,
    node_id: i32,
    image: &MetadataImage,
    ignored: &mut Vec<String>,
) -> Result<ServerConfig, ConfigErrors> {
    ignored.extend(layers.set_cluster(image.configs().texts(&all_brokers())));
    ignored.extend(layers.set_broker(image.configs().texts(&ConfigResource::broker(node_id))));
    let (config, conflicting) = layers.resolve_lenient()?;
    ignored.extend(conflicting);
    Ok(config)
}

impl fmt::Debug for DynamicConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamicConfig").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use ottla_controller::image::Provenance;
    use ottla_wire::metadata::MetadataRecord;
    use ottla_wire::metadata::config::ConfigRecord;

    use super::*;
    use crate::metadata::testing::Rig;

    #[test]
    fn conflict_with_the_file_does_not_affect_other_values() {
        let record = |(broker, name, value): (&str, &str, &str)| -> MetadataRecord {
            ConfigRecord {
                resource_type: 4,
                resource_name: broker.into(),
                name: name.into(),
                value: Some(value.into()),
                ..ConfigRecord::default()
            }
            .into()
        };
        // The directory was taken out of log.dirs after it had been cordoned.
        let records =
            [("", "log.retention.ms", "-1"), ("1", "cordoned.log.dirs", "/data/former")].map(record);
        let image = MetadataImage::of_snapshot(Provenance::NONE, &records).unwrap();
        let rig = Rig::unformatted("");
        let config = DynamicConfig::new(&rig.written, Arc::new(rig.config()));
        config.update(&image);
        assert_eq!(config.current().log_retention_ms, None);
        assert!(config.current().cordoned_log_dirs.is_empty());
    }
}
