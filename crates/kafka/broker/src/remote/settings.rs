//! The keys of tiered storage: Kafka's, those of Aiven's plugin, and `ottla.remote.storage`, which stands for them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;

use ottla_config::{Definition, RemoteLogMetadataConfig, ServerConfig, Written};
use ottla_object_stores::StoreSettings;
use ottla_tiered::{CustomField, Format, Layout, TierSettings};

const AIVEN: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
const KAFKA_TESTS: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
const METADATA_MANAGER: &str =
    "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager";

/// The prefix of the keys of Aiven's cache.
const CACHE: &str = "fetch.chunk.cache.";

/// Keys of the plug-ins that tune their Java code. A key that ends in a dot stands for all that begin so.
const IGNORED: [&str; 12] = [
    "fetch.chunk.cache.class",
    "fetch.chunk.cache.thread.pool.size",
    "fetch.chunk.cache.get.timeout.ms",
    "fetch.indexes.cache.",
    "fetch.manifest.cache.",
    "segment.manifest.cache.",
    "metrics.",
    "key.prefix.mask",
    "broker.id",
    "delete.on.close",
    "delete.enable",
    "transferer.class",
];

/// Why tiered storage cannot be set up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RemoteError(pub(super) String);

/// The settings that only a restart changes.
#[derive(Debug, Clone)]
pub struct RemoteSettings {
    pub store: StoreSettings,
    pub tier: TierSettings,
    pub metadata: RemoteLogMetadataConfig,
    /// Whether the metadata topic gets as many replicas as there are brokers, at most three.
    pub adapts_replicas: bool,
    pub cache_dir: Option<PathBuf>,
    pub cache_bytes: Option<u64>,
    pub cache_retention_ms: Option<i64>,
    pub ahead_bytes_max: u32,
    pub upload_bytes_per_second: Option<i64>,
}

impl RemoteSettings {
    /// The settings of a node; `None` if it has no tiered storage.
    pub fn of(config: &ServerConfig) -> Result<Option<Self>, RemoteError> {
        let is_on = config.keys.remote_log.remote_log_storage_system_enable && config.process_roles.broker;
        is_on.then(|| Self::parse(config, &|name| std::env::var(name).ok())).transpose().map_err(RemoteError)
    }

    fn parse(config: &ServerConfig, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let (keys, platform) = (&config.keys.remote_log, &config.keys.platform);
        if keys.remote_log_metadata_manager_class_name != METADATA_MANAGER {
            return Err(format!(
                "remote.log.metadata.manager.class.name: only {METADATA_MANAGER} is supported"
            ));
        }
        let prefix = &keys.remote_log_storage_manager_impl_prefix;
        let mut plugin = PluginKeys::of(prefix, &config.keys_with_prefix(prefix));
        let (store, format) =
            match (&platform.remote_storage, keys.remote_log_storage_manager_class_name.as_deref()) {
                (Some(url), None) => (
                    StoreSettings::from_url(url, variable)
                        .map_err(|error| format!("ottla.remote.storage: {error}"))?,
                    Format::Aiven,
                ),
                (Some(_), Some(_)) => {
                    return Err(
                    "ottla.remote.storage and remote.log.storage.manager.class.name both specify a store; \
                 remove one of them"
                        .to_owned(),
                );
                }
                (None, Some(AIVEN)) => {
                    let of_store = plugin
                        .values
                        .extract_if(.., |key, _| key.starts_with("storage.") || key == "key.prefix");
                    let store = StoreSettings::from_plugin_keys(&of_store.collect());
                    (
                        store
                            .map_err(|error| format!("in the settings that begin with {prefix}: {error}"))?,
                        Format::Aiven,
                    )
                }
                (None, Some(KAFKA_TESTS)) => {
                    let dir = plugin
                        .take("dir")?
                        .ok_or_else(|| format!("{prefix}dir must specify the folder of {KAFKA_TESTS}"))?;
                    (StoreSettings::folder(dir), Format::KafkaTests)
                }
                (None, _) => {
                    return Err(format!(
                        "remote.log.storage.system.enable: tiered storage requires ottla.remote.storage, \
                     or remote.log.storage.manager.class.name with {AIVEN} or {KAFKA_TESTS}"
                    ));
                }
            };
        let custom_bytes_max =
            usize::try_from(keys.remote_log_metadata_custom_metadata_max_bytes).unwrap_or(0);
        let mut layout = Layout { format, custom_bytes_max, ..Layout::plain(store.prefix.clone()) };
        if store.folder_path().is_some() {
            layout.directory_bytes_max = super::folder::NAME_BYTES_MAX;
        }
        if format == Format::Aiven {
            plugin.apply_to(&mut layout)?;
        }
        let written = config.keys_with_prefix(&keys.remote_log_metadata_manager_impl_prefix);
        let mut in_cache = |name: &str| plugin.take::<i64>(&format!("{CACHE}{name}"));
        let settings = Self {
            store,
            tier: TierSettings {
                broker: config.node_id,
                layout,
                abandoned_copy_ms: platform.remote_abandoned_copy_ms,
                delete_delay_ms: platform.remote_delete_delay_ms,
            },
            metadata: metadata_keys(&written)?,
            adapts_replicas: platform.remote_storage.is_some()
                && !written.contains("remote.log.metadata.topic.replication.factor"),
            cache_bytes: in_cache("size")?.and_then(|size| u64::try_from(size).ok()),
            cache_retention_ms: in_cache("retention.ms")?.filter(|ms| *ms >= 0),
            ahead_bytes_max: in_cache("prefetch.max.size")?
                .map_or(32 << 20, |bytes| bytes.clamp(0, 1 << 30) as u32),
            cache_dir: plugin
                .take::<PathBuf>(&format!("{CACHE}path"))?
                .map(|dir| dir.join(format!("ottla-{}", config.node_id))),
            upload_bytes_per_second: plugin
                .take("upload.rate.limit.bytes.per.second")?
                .filter(|rate| *rate > 0),
        };
        plugin.check_rest().map(|()| settings)
    }
}

fn metadata_keys(written: &Written) -> Result<RemoteLogMetadataConfig, String> {
    let values = Definition::REMOTE_LOG_METADATA.parse(written);
    let values =
        values.map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))?;
    Ok(RemoteLogMetadataConfig::resolve(&values))
}

/// The keys of the storage manager that are not used yet.
struct PluginKeys<'a> {
    prefix: &'a str,
    values: BTreeMap<String, String>,
}

impl<'a> PluginKeys<'a> {
    fn of(prefix: &'a str, written: &Written) -> Self {
        Self {
            prefix,
            values: written.iter().map(|(key, value)| (key.to_owned(), value.text.clone())).collect(),
        }
    }

    fn take<T: FromStr>(&mut self, key: &str) -> Result<Option<T>, String> {
        let parse = |text: String| {
            text.parse().map_err(|_| format!("{}{key}: {text} is not a valid value", self.prefix))
        };
        self.values.remove(key).map(parse).transpose()
    }

    fn is_true(&mut self, key: &str) -> Result<bool, String> {
        self.values.entry(key.to_owned()).and_modify(|text| text.make_ascii_lowercase());
        Ok(self.take(key)? == Some(true))
    }

    fn apply_to(&mut self, layout: &mut Layout) -> Result<(), String> {
        let prefix = self.prefix;
        if self.is_true("encryption.enabled")? {
            return Err(format!(
                "{prefix}encryption.enabled: encrypted segments are not supported yet; keep Apache \
                 Kafka for them, or use the object store's server-side encryption"
            ));
        }
        self.values.retain(|key, _| !key.starts_with("encryption."));
        if self.take::<String>("segment.format")?.is_some_and(|format| format != "kafka") {
            return Err(format!("{prefix}segment.format: only kafka is supported"));
        }
        layout.chunk_bytes = self.take("chunk.size")?.unwrap_or(layout.chunk_bytes);
        if !(1..=1 << 30).contains(&layout.chunk_bytes) {
            return Err(format!("{prefix}chunk.size must be between 1 and 1073741824"));
        }
        layout.compresses = self.is_true("compression.enabled")?;
        layout.skips_compressed = self.is_true("compression.heuristic.enabled")?;
        let fields: String = self.take("custom.metadata.fields.include")?.unwrap_or_default();
        for name in fields.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            layout.custom_fields.push(match name {
                "REMOTE_SIZE" => CustomField::RemoteSize,
                "OBJECT_PREFIX" => CustomField::ObjectPrefix,
                "OBJECT_KEY" => CustomField::ObjectKey,
                _ => return Err(format!("{prefix}custom.metadata.fields.include: {name} is not REMOTE_SIZE, OBJECT_PREFIX or OBJECT_KEY")),
            });
        }
        layout.custom_fields.sort_unstable();
        layout.custom_fields.dedup();
        Ok(())
    }

    /// Refuses a key that was not used. It might have decided where records go, or how.
    fn check_rest(&self) -> Result<(), String> {
        let is_ignored = |key: &str| {
            IGNORED
                .iter()
                .any(|ignored| key == *ignored || ignored.ends_with('.') && key.starts_with(ignored))
        };
        match self.values.keys().find(|key| !is_ignored(key)) {
            Some(key) => Err(format!(
                "{}{key} is not a known setting for this store; correct or remove it",
                self.prefix
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(more: &str) -> Result<RemoteSettings, String> {
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=localhost:9093\n{more}"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        assert!(config.keys.remote_log.remote_log_storage_system_enable);
        RemoteSettings::parse(&config, &|_| None)
    }

    #[test]
    fn file_for_aivens_plugin() {
        let settings = parsed(&format!(
            "remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name={AIVEN}\n\
             rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage\n\
             rsm.config.storage.root=/store\nrsm.config.key.prefix=prod/\nrsm.config.chunk.size=1024\nrsm.config.compression.enabled=TRUE\n\
             rsm.config.fetch.chunk.cache.class=x\nrsm.config.fetch.chunk.cache.size=-1\n\
             rlmm.config.remote.log.metadata.topic.num.partitions=5\n"
        ))
        .unwrap();
        assert_eq!(
            settings.tier.layout,
            Layout {
                chunk_bytes: 1024,
                compresses: true,
                directory_bytes_max: 255,
                ..Layout::plain("prod/".to_owned())
            }
        );
        assert_eq!(
            (settings.metadata.remote_log_metadata_topic_num_partitions, settings.cache_bytes),
            (5, None)
        );
    }

    #[test]
    fn keys_that_could_misplace_records_are_refused() {
        for (line, expected) in [
            (
                "rsm.config.encryption.enabled=true",
                "rsm.config.encryption.enabled: encrypted segments are not supported yet",
            ),
            ("rsm.config.segment.format=iceberg", "rsm.config.segment.format: only kafka"),
            ("rsm.config.key.prefix=a/", "rsm.config.key.prefix is not a known setting for this store"),
            ("remote.log.storage.manager.class.name=a.B", "both specify a store"),
        ] {
            let error = parsed(&format!("ottla.remote.storage=/store\n{line}")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
