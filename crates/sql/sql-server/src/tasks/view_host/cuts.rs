//! The source offsets at which epochs end. Views that read the same topics share the requests for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use ottla_client::{ClientError, TopicPartition};
use ottla_record::Offset;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::ViewHost;

/// An end offset for each partition.
pub(in crate::tasks) type Cut = BTreeMap<TopicPartition, Offset>;

/// A cut with the time of its first request.
type Taken = (Instant, Result<Arc<Cut>, ClientError>);

/// The series of cuts by their topics.
#[derive(Debug, Default)]
pub(super) struct Cuts(Mutex<BTreeMap<BTreeSet<String>, Weak<Series>>>);

#[derive(Debug, Default)]
pub(super) struct Series {
    topics: BTreeSet<String>,
    last: tokio::sync::Mutex<Option<Taken>>,
}

impl Cuts {
    pub(super) fn of(&self, topics: &BTreeSet<String>) -> Arc<Series> {
        let mut all = self.0.lock();
        all.get(topics).and_then(Weak::upgrade).unwrap_or_else(|| {
            let series = Arc::new(Series { topics: topics.clone(), ..Series::default() });
            all.retain(|_, series| series.strong_count() > 0);
            all.insert(topics.clone(), Arc::downgrade(&series));
            series
        })
    }
}

impl Series {
    /// A cut after all records that are committed now. `announce` gets it before any view can get a later one.
    pub(super) async fn next(
        &self,
        host: &ViewHost,
        announce: impl FnOnce(&Arc<Cut>),
    ) -> Result<Arc<Cut>, ClientError> {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        let (_, cut) = match last.take().filter(|(began, _)| *began >= asked) {
            Some(recent) => last.insert(recent),
            None => last.insert((
                Instant::now(),
                host.admin.consistent_ends(&self.partitions(host)).await.map(Arc::new),
            )),
        };
        cut.clone().inspect(announce)
    }

    /// A missing topic is left out, so that it stops only the views that read it.
    fn partitions(&self, host: &ViewHost) -> Vec<TopicPartition> {
        let mut partitions = Vec::new();
        for topic in &self.topics {
            let count = host.node.topic_epochs(topic).map_or(0, |(_, epochs)| epochs.len());
            partitions.extend((0..count as i32).map(|number| TopicPartition::new(topic.as_str(), number)));
        }
        partitions
    }
}
