//! Whether a node is ready: once it is, a rolling upgrade may stop the next one.
//!
//! A node must catch up once. Afterwards only its own fencing makes it unready. Otherwise the failure of a leader or of the
//! quorum would take healthy nodes out of service.

use ottla_controller::image::{MetadataImage, PartitionRegistration};
use ottla_record::Offset;

/// Why a node is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotReady {
    #[error("the node is loading its logs")]
    Loading,
    #[error(
        "the node is waiting for a majority of the controllers to accept its registration; a \
         controller with an empty disk waits for all voters"
    )]
    Unregistered,
    #[error("the broker is fenced")]
    Fenced,
    #[error("replicas that are not in sync yet: {0}")]
    Replicas(usize),
    #[error("the controller has not caught up with the metadata quorum yet")]
    Metadata,
    #[error("the node is stopping")]
    Stopping,
}

#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// Since the start, or since the broker was last seen fenced.
    has_caught_up: bool,
}

impl Readiness {
    /// `epoch` is that of this process's registration. An older one in the image has in-sync replicas from before the start.
    pub(super) fn of_broker(&mut self, image: &MetadataImage, id: i32, epoch: i64) -> Result<(), NotReady> {
        let registration = image.cluster().broker(id).filter(|broker| broker.epoch == epoch);
        if registration.is_none_or(|broker| broker.fenced) {
            self.has_caught_up = false;
            return Err(registration.map_or(NotReady::Unregistered, |_| NotReady::Fenced));
        }
        if self.has_caught_up {
            return Ok(());
        }
        // A replica that is being added was never counted on.
        let is_behind = |partition: &PartitionRegistration| {
            partition.replicas.contains(&id)
                && !partition.isr.contains(&id)
                && !partition.adding_replicas.contains(&id)
        };
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
        let (led, leaderless): (Vec<_>, Vec<_>) =
            partitions.filter(|partition| is_behind(partition)).partition(|partition| partition.has_leader());
        // A replica without a leader cannot catch up, and its leader may be a node that waits for this one. It counts once
        // that leader is back.
        self.has_caught_up = led.is_empty() && leaderless.is_empty();
        if led.is_empty() { Ok(()) } else { Err(NotReady::Replicas(led.len())) }
    }

    /// For a node that is no broker. `committed` is the high watermark of the metadata log while a leader is known.
    pub(super) fn of_controller(
        &mut self,
        applied: Offset,
        committed: Option<Offset>,
    ) -> Result<(), NotReady> {
        self.has_caught_up |= committed.is_some_and(|end| end.0 > 0 && applied.0 + 1 >= end.0);
        if self.has_caught_up { Ok(()) } else { Err(NotReady::Metadata) }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;
    use ottla_wire::metadata::partition::PartitionRecord;
    use ottla_wire::metadata::register_broker::RegisterBrokerRecord;
    use ottla_wire::metadata::topic::TopicRecord;

    use super::*;

    const EPOCH: i64 = 7;

    /// The cluster of broker 1, with one partition on the brokers 1 and 2.
    fn image(fenced: bool, leader: i32, isr: &[i32], adding: &[i32]) -> MetadataImage {
        let topic_id = Uuid([9; 16]);
        let broker = RegisterBrokerRecord { broker_id: 1, broker_epoch: EPOCH, fenced, ..Default::default() };
        let topic = TopicRecord { name: "orders".into(), topic_id, ..Default::default() };
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            leader,
            replicas: vec![1, 2],
            isr: isr.to_vec(),
            adding_replicas: adding.to_vec(),
            ..Default::default()
        };
        let mut image = MetadataImage::default();
        for record in [broker.into(), topic.into(), partition.into()] {
            image.replay(&record).unwrap();
        }
        image
    }

    #[test]
    fn broker_catches_up_once_and_again_after_it_was_fenced() {
        let mut readiness = Readiness::default();
        let mut check = |fenced, isr: &[i32]| readiness.of_broker(&image(fenced, 2, isr, &[]), 1, EPOCH);
        assert_eq!(check(false, &[2]), Err(NotReady::Replicas(1)));
        assert_eq!(check(false, &[1, 2]), Ok(()));
        assert_eq!(check(false, &[2]), Ok(()), "a slow leader takes no follower out of service");
        assert_eq!(check(true, &[2]), Err(NotReady::Fenced));
        assert_eq!(check(false, &[2]), Err(NotReady::Replicas(1)));
    }

    #[test]
    fn registration_of_the_former_process_does_not_count() {
        let stale = image(false, 2, &[1, 2], &[]);
        assert_eq!(Readiness::default().of_broker(&stale, 1, EPOCH + 1), Err(NotReady::Unregistered));
    }

    #[test]
    fn leaderless_and_new_replicas_are_not_waited_for() {
        for image in [image(false, -1, &[2], &[]), image(false, 2, &[2], &[1])] {
            assert_eq!(Readiness::default().of_broker(&image, 1, EPOCH), Ok(()));
        }
    }

    #[test]
    fn replica_must_catch_up_once_its_leader_is_back() {
        let mut readiness = Readiness::default();
        assert_eq!(readiness.of_broker(&image(false, -1, &[2], &[]), 1, EPOCH), Ok(()));
        assert_eq!(readiness.of_broker(&image(false, 2, &[2], &[]), 1, EPOCH), Err(NotReady::Replicas(1)));
    }

    #[test]
    fn controller_stays_ready_without_a_quorum() {
        let mut readiness = Readiness::default();
        assert_eq!(readiness.of_controller(Offset(9), None), Err(NotReady::Metadata));
        assert_eq!(readiness.of_controller(Offset(8), Some(Offset(10))), Err(NotReady::Metadata));
        assert_eq!(readiness.of_controller(Offset(9), Some(Offset(10))), Ok(()));
        assert_eq!(readiness.of_controller(Offset(9), None), Ok(()));
    }
}
