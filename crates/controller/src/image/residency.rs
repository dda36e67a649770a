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
