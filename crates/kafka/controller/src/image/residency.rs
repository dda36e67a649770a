//! The rules of residency in the metadata.

use ottla_residency::messages::UnawareNodes;
use ottla_residency::{FEATURE, PLACEMENT, PREFIXES, PrefixRules, Region};

use super::{ConfigResource, MetadataImage};

impl MetadataImage {
    /// The cluster's rules for prefixes. Only a controller that does not know them accepts invalid ones.
    pub(crate) fn prefix_rules(&self) -> PrefixRules {
        let text = self.configs().value(&ConfigResource::ALL_BROKERS, PREFIXES);
        text.and_then(|text| PrefixRules::parse(text).ok()).unwrap_or_default()
    }

    /// The racks that may hold a topic. The rules count beside its key, since a controller that does not know them writes no key.
    pub fn region_of(&self, topic: &str) -> Region {
        let own = self.configs().value(&ConfigResource::topic(topic), PLACEMENT);
        Region::stored(own.map(|own| own.as_str())).intersection(&self.prefix_rules().region_of(topic))
    }

    /// Whether a registered broker outside a topic's region has a replica of it.
    pub fn has_replica_outside_region(&self, topic: &str) -> bool {
        let region = self.region_of(topic);
        let Some(topic) = self.topics().topic_by_name(topic).filter(|_| !region.is_anywhere()) else {
            return false;
        };
        let replicas = topic.partitions.values().flat_map(|partition| partition.replicas.iter());
        let mut brokers = replicas.filter_map(|id| self.cluster().brokers.get(id));
        brokers.any(|broker| !region.allows(broker.rack.as_deref()))
    }

    /// The registered nodes that do not know these rules.
    pub fn nodes_without_residency(&self) -> UnawareNodes {
        let cluster = self.cluster();
        let controllers =
            cluster.controllers.values().filter(|node| !node.supported_features.contains_key(FEATURE));
        let brokers = cluster.brokers.values().filter(|node| !node.supported_features.contains_key(FEATURE));
        UnawareNodes {
            controllers: controllers.map(|node| node.id).collect(),
            brokers: brokers.map(|node| node.id).collect(),
        }
    }
}
