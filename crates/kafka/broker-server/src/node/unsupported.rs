//! Refuses configurations and data that need an unsupported feature. Without it, the node would allow what must be denied or hide
//! existing data.

use std::path::Path;

use ottla_broker::remote::{RemoteError, RemoteSettings};
use ottla_broker::security::AUTHORIZER_CLASS;
use ottla_config::ServerConfig;
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataImage};
use ottla_io::Disk;
use ottla_log::meta_properties::{MetaProperties, MetaPropertiesVersion};
use ottla_log::paths::{PartitionDir, PartitionDirState};
use ottla_quorum::metadata::METADATA_LOG_DIR_NAME;
use ottla_wire::KafkaString;

/// An unsupported feature that the node needs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedError {
    /// Another authorizer than the supported one.
    #[error(
        "authorizer.class.name: {0} is set, but only {AUTHORIZER_CLASS} is supported; leave it empty to allow everything"
    )]
    Authorizer(String),
    /// A policy for new topics or configurations.
    #[error("{key}: {class} is set, but policies are not supported yet; remove it to allow everything")]
    Policy {
        /// The configuration key.
        key: &'static str,
        /// The class of the policy.
        class: String,
    },
    /// The keys of tiered storage are wrong, or need what is not supported.
    #[error(transparent)]
    TieredStorage(#[from] RemoteError),
    /// A topic is tiered, but the node has no store.
    #[error(
        "topic {0} has remote.storage.enable=true, but this node has no remote storage, so older \
         records would be missing; start it with --remote, or set ottla.remote.storage"
    )]
    TieredTopic(String),
    /// The cluster of a log directory was never migrated to KRaft.
    #[error(
        "{0} has partitions of a cluster that still uses ZooKeeper: migrate it to KRaft with Apache Kafka 3.9 first; for a new \
         cluster, use an empty directory"
    )]
    ZooKeeper(String),
}

/// What the configuration requires, but is not supported.
pub(super) fn in_configuration(config: &ServerConfig) -> Vec<UnsupportedError> {
    let mut found = Vec::new();
    let authorizer = &config.keys.general.authorizer_class_name;
    if !authorizer.is_empty() && authorizer != AUTHORIZER_CLASS {
        found.push(UnsupportedError::Authorizer(authorizer.clone()));
    }
    let log = &config.keys.log;
    let policies = [
        ("create.topic.policy.class.name", &log.create_topic_policy_class_name),
        ("alter.config.policy.class.name", &log.alter_config_policy_class_name),
    ];
    for (key, class) in policies {
        found.extend(class.clone().map(|class| UnsupportedError::Policy { key, class }));
    }
    found.extend(RemoteSettings::of(config).err().map(UnsupportedError::from));
    found
}

/// Topics with tiered storage, which a broker without a store would serve without their older records.
pub(super) fn in_topics(
    image: &MetadataImage,
    config: &ServerConfig,
) -> impl Iterator<Item = UnsupportedError> {
    let lacks_store = config.process_roles.broker && !config.keys.remote_log.remote_log_storage_system_enable;
    let is_tiered = move |name: &KafkaString| {
        let resource = ConfigResource::new(ConfigResourceType::Topic, name.clone());
        let value = image.configs().value(&resource, "remote.storage.enable");
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let names = image.topics().iter().map(|topic| &topic.name);
    names
        .filter(move |name| lacks_store && is_tiered(name))
        .map(|name| UnsupportedError::TieredTopic(name.to_string()))
}

/// Refuses log directories whose cluster still has its metadata in ZooKeeper: the node would start an empty cluster and set all
/// logs aside as strays. After a migration to KRaft there is a metadata log.
pub(super) fn check_zookeeper(disk: &dyn Disk, config: &ServerConfig) -> Result<(), UnsupportedError> {
    let metadata_log = Path::new(&config.metadata_log_dir).join(METADATA_LOG_DIR_NAME);
    // Formatting creates only a snapshot.
    if entry_names(disk, &metadata_log).iter().any(|name| name.ends_with(".log")) {
        return Ok(());
    }
    match config.log_dirs.iter().find(|dir| has_zookeeper_partitions(disk, Path::new(dir))) {
        Some(dir) => Err(UnsupportedError::ZooKeeper(dir.clone())),
        None => Ok(()),
    }
}

fn has_zookeeper_partitions(disk: &dyn Disk, dir: &Path) -> bool {
    let is_partition = |name: &String| {
        PartitionDir::parse(name).is_some_and(|partition| partition.state == PartitionDirState::Live)
    };
    let properties = MetaProperties::read(disk, dir).ok().flatten();
    properties.is_some_and(|properties| properties.version == MetaPropertiesVersion::V0)
        && entry_names(disk, dir).iter().any(|name| name != METADATA_LOG_DIR_NAME && is_partition(name))
}

/// The names of a directory's entries; empty after an error, which is reported when the directory is opened.
fn entry_names(disk: &dyn Disk, dir: &Path) -> Vec<String> {
    disk.list(dir).unwrap_or_default().into_iter().map(|entry| entry.name).collect()
}

#[cfg(test)]
mod tests {
    use ottla_controller::image::{MetadataLoader, Provenance};
    use ottla_record::Offset;
    use ottla_wire::Uuid;
    use ottla_wire::metadata::MetadataRecord;
    use ottla_wire::metadata::config::ConfigRecord;
    use ottla_wire::metadata::topic::TopicRecord;

    use super::*;

    fn config(more: &str) -> ServerConfig {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=/data\n{more}"
        );
        ServerConfig::from_properties("server.properties", file.as_bytes()).expect("a valid configuration")
    }

    fn checked(more: &str) -> Result<(), String> {
        let found = in_configuration(&config(more));
        found.first().map_or(Ok(()), |error| Err(error.to_string()))
    }

    const PLAIN: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n";

    #[test]
    fn plain_configuration_is_accepted() {
        assert_eq!(checked(PLAIN), Ok(()));
    }

    #[test]
    fn other_authorizers_are_refused() {
        let authorizer = "authorizer.class.name=org.example.Authorizer\n";
        assert!(checked(&format!("{PLAIN}{authorizer}")).unwrap_err().starts_with("authorizer.class.name: "));
    }

    #[test]
    fn everything_unsupported_is_found() {
        let file = "authorizer.class.name=a.B\ncreate.topic.policy.class.name=a.C\nalter.config.policy.class.name=a.D\n";
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
            controller.quorum.bootstrap.servers=localhost:9093\n{file}"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).expect("valid");
        assert_eq!(in_configuration(&config).len(), 3);
    }

    #[test]
    fn policies_are_refused() {
        for key in ["create.topic.policy.class.name", "alter.config.policy.class.name"] {
            let refused = checked(&format!("{PLAIN}{key}=org.example.Policy\n")).unwrap_err();
            assert!(refused.starts_with(&format!("{key}: org.example.Policy is set")), "{refused}");
        }
    }

    #[test]
    fn tiered_topics_are_refused_without_a_store() {
        let topic = TopicRecord { name: "t".into(), topic_id: Uuid([1; 16]), ..TopicRecord::default() };
        let tiered = ConfigRecord {
            resource_type: ConfigResourceType::Topic.id(),
            resource_name: "t".into(),
            name: "remote.storage.enable".into(),
            value: Some("true".into()),
            ..ConfigRecord::default()
        };
        let mut loader = MetadataLoader::new();
        for (offset, record) in (0..).map(Offset).zip([MetadataRecord::from(topic), tiered.into()]) {
            assert_eq!(in_topics(loader.published(), &config(PLAIN)).next(), None);
            loader.replay(Provenance { offset, ..Provenance::NONE }, &record).expect("fits");
            loader.publish();
        }
        let refused = in_topics(loader.published(), &config(PLAIN)).next().expect("is tiered").to_string();
        assert!(refused.starts_with("topic t has remote.storage.enable=true"), "{refused}");
    }

    #[test]
    fn unknown_storage_manager_is_refused() {
        let tiered = "remote.log.storage.system.enable=true\n\
            remote.log.metadata.manager.listener.name=PLAINTEXT\nremote.log.storage.manager.class.name=x\n";
        assert!(
            checked(&format!("{PLAIN}{tiered}")).unwrap_err().starts_with("remote.log.storage.system.enable")
        );
    }
}
