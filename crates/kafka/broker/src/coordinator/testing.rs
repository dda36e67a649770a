//! A node with metadata from the test.

use ottla_controller::image::{MetadataDelta, MetadataLoader, Provenance};
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::Uuid;
use ottla_wire::messages::{PartitionChangeRecord, RegisterBrokerRecord, TopicRecord};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::register_broker::BrokerEndpoint;

use crate::testing::{NODE, NOW, Rig, partition_record};

/// A node with metadata from the test.
pub struct MetadataScene {
    pub rig: Rig,
    loader: MetadataLoader,
    next_offset: i64,
}

impl MetadataScene {
    /// A registered node without topics.
    pub fn new(config: &str) -> Self {
        Self::on(Rig::with_config(config))
    }

    pub(crate) fn on(rig: Rig) -> Self {
        let mut scene = Self { rig, loader: MetadataLoader::new(), next_offset: 0 };
        let end_point = BrokerEndpoint {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            ..BrokerEndpoint::default()
        };
        scene.apply(vec![
            RegisterBrokerRecord {
                broker_id: NODE,
                end_points: vec![end_point],
                fenced: false,
                ..RegisterBrokerRecord::default()
            }
            .into(),
        ]);
        scene
    }

    /// Replays and publishes records as the metadata thread does. Returns the changes.
    pub fn apply(&mut self, records: Vec<MetadataRecord>) -> MetadataDelta {
        for record in records {
            let provenance =
                Provenance { offset: Offset(self.next_offset), epoch: LeaderEpoch(1), timestamp: NOW };
            self.loader.replay(provenance, &record).expect("a record that fits");
            self.next_offset += 1;
        }
        let delta = self.loader.publish().expect("something new");
        self.rig.broker.metadata.publish(delta.image.clone());
        self.rig.broker.partitions.apply(&delta);
        self.rig.broker.groups.apply(&delta);
        self.rig.broker.transactions.apply(&delta);
        self.rig.broker.share_states.apply(&delta);
        delta
    }

    pub fn create(&mut self, name: &'static str, id: Uuid, partitions: i32) -> MetadataDelta {
        let topic = TopicRecord { name: name.into(), topic_id: id, ..TopicRecord::default() };
        let partitions = (0..partitions).map(|index| partition_record(id, index).into());
        self.apply(std::iter::once(topic.into()).chain(partitions).collect())
    }

    /// Starts a new leader epoch for all partitions of a topic.
    pub fn next_epoch(&mut self, topic_id: Uuid, partitions: i32) -> MetadataDelta {
        let change = |partition_id| {
            PartitionChangeRecord { partition_id, topic_id, leader: NODE, ..PartitionChangeRecord::default() }
                .into()
        };
        self.apply((0..partitions).map(change).collect())
    }
}
