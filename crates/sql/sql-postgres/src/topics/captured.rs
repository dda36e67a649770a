//! The current rows of a captured table: those from its last whole snapshot on. If retention has removed that, its connector writes another.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_sql_state::views::Truncation;
use ottla_wire::Uuid;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::cluster::{Offsets, Topic};
use super::declared::Declaration;
use super::layout::Layout;
use super::markers::{Marker, Markers};
use super::read::RangeReader;
use super::sample::CACHED_MAX;
use super::{Moment, View};
use crate::error::{Result, code};
use crate::views::client::ViewClient;

/// How long a query waits for a requested snapshot to begin, and to end.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const END_TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(100);

/// The markers within the offsets that were searched, by user and topic.
pub(super) type MarkerCache = Mutex<HashMap<(String, Uuid), (Offsets, Markers)>>;

impl Moment {
    /// The records that make up the state of a topic, and their layout.
    pub(super) async fn state(
        &self,
        name: &str,
        declaration: Option<&Declaration>,
        view: View,
    ) -> Result<(Arc<Topic>, Arc<Layout>)> {
        let key = format!("{name} {} {view:?}", declaration.map_or("", |declared| &declared.name));
        if let Some((topic, _, state)) = self.topics.lock().get(&key).cloned() {
            return Ok((topic, state));
        }
        let (mut topic, _, state) = self.topic(name, declaration).await?;
        if !state.may_be_captured {
            return Ok((topic, state));
        }

        let mut markers = self.markers(&topic).await?;
        markers.0.extend(state.truncations.iter().copied().map(Marker::truncation));
        markers.0.retain(|marker| !view.ends_before(marker.place.time_ms));
        markers.prune();
        if view == View::Latest && !self.is_whole(&topic, &markers).await? {
            (topic, markers) = self.with_snapshot(topic, markers).await?;
        }
        if view == View::Latest && ViewClient(&self.cluster).is_diverged(&topic.name).await {
            self.notices.add(format!("the source table of {name} was dropped, or changed without change events; ottla connector status shows the cause"));
        }
        if markers.is_replacing() {
            self.notices.add(format!(
                "a snapshot is replacing the rows of {name}, so some may be missing or outdated"
            ));
        }
        if markers.lacks_start() && view == View::Latest {
            self.notices.add(format!("{name} has lost the start of its last snapshot, so it may still show deleted rows; run ottla connector snapshot to write a new snapshot"));
        }
        if markers.0.is_empty() {
            return Ok((topic, state));
        }

        let is_whole = self.is_whole(&topic, &markers).await?;
        // A plain `TRUNCATE` may not say which columns the table has.
        let snapshots = Markers(markers.0.iter().copied().filter(|marker| marker.id != 0).collect());
        let start = snapshots.truncations().iter().max_by_key(|start| start.time_ms);
        let topic = self.starting_at(topic, start).await?;
        let sample = self
            .shared
            .samples
            .get(&self.cluster, &topic, (self.type_rules, start.map(|start| start.time_ms)))
            .await?;
        let columns = match declaration {
            Some(declaration) => Some(declaration.columns(&self.cluster, &sample).await?),
            None => None,
        };

        let mut state = Layout::new(&sample, columns.as_ref(), true);
        state.is_whole = is_whole;
        state.may_be_captured = true;
        state.truncations.extend(markers.truncations().iter());
        for first in markers.open() {
            state.ends.entry(first.place.partition).and_modify(|end| *end = first.place.offset.min(*end));
        }
        let state = Arc::new(state);
        self.topics.lock().insert(key, (Arc::clone(&topic), Arc::clone(&state), Arc::clone(&state)));
        Ok((topic, state))
    }

    /// Has a connector announce a table that has no topic, since it has never had a row. Returns whether the topic exists now.
    pub(super) async fn announce(&self, name: &str) -> Result<bool> {
        let deadline = Instant::now() + START_TIMEOUT / 2;
        let is_requested = name.contains('.') && ViewClient(&self.cluster).request_snapshot(name).await;
        while is_requested && Instant::now() < deadline {
            sleep(POLL).await;
            match self.cluster.topic(name, &self.notices).await {
                Ok(topic) if topic.size() > 0 => return Ok(true),
                Err(error) if error.code != code::NO_TABLE => return Err(error),
                _ => {}
            }
        }
        Ok(false)
    }

    async fn starting_at(&self, topic: Arc<Topic>, start: Option<Truncation>) -> Result<Arc<Topic>> {
        let Some(start) = start else { return Ok(topic) };
        let mut topic = Arc::unwrap_or_clone(topic);
        if topic.offsets.len() > 1 {
            self.cluster.seek(&topic.name, &mut topic.offsets, start.time_ms).await?;
        }
        topic.offsets.entry(start.partition).and_modify(|range| range.start = start.offset);
        Ok(topic.into())
    }

    /// Whether the topic has a record for each row of the table, and can tell them from deleted ones.
    async fn is_whole(&self, topic: &Topic, markers: &Markers) -> Result<bool> {
        if markers.lacks_start() || topic.offsets.values().all(|range| range.start == 0) {
            return Ok(!markers.lacks_start());
        }

        // Retention may have removed a part of an old snapshot from another partition than that of its start.
        let cleanup = self.cluster.cleanup(&topic.name).await?;
        let oldest = cleanup
            .retention_ms
            .filter(|_| topic.offsets.len() > 1 && !cleanup.only_compacts)
            .map(|kept| ottla_io::now_ms() - kept);
        Ok(markers.whole().any(|start| topic.has(start) && Some(start.time_ms) > oldest))
    }

    async fn with_snapshot(
        &self,
        mut topic: Arc<Topic>,
        mut markers: Markers,
    ) -> Result<(Arc<Topic>, Markers)> {
        if !ViewClient(&self.cluster).request_snapshot(&topic.name).await {
            return Ok((topic, markers));
        }

        let began = Instant::now();
        while !self.is_whole(&topic, &markers).await? {
            if began.elapsed() > if markers.open().next().is_some() { END_TIMEOUT } else { START_TIMEOUT } {
                self.notices.add(format!(
                    "a new snapshot of {} was requested; ottla connector status shows its progress",
                    topic.name
                ));
                break;
            }
            sleep(POLL).await;
            topic = self.cluster.topic(&topic.name, &self.notices).await?.into();
            markers = self.markers(&topic).await?;
            markers.prune();
        }
        Ok((topic, markers))
    }

    /// Reads the headers of the records that no earlier query has searched.
    async fn markers(&self, topic: &Arc<Topic>) -> Result<Markers> {
        let key = (self.cluster.source.user.clone(), topic.id);
        let (searched, mut markers) =
            self.shared.samples.markers.lock().get(&key).cloned().unwrap_or_default();
        markers.0.retain(|marker| topic.has(marker.place));

        let mut offsets = topic.offsets.clone();
        for (partition, done) in searched {
            offsets.entry(partition).and_modify(|range| range.start = range.start.max(done.end));
        }
        let mut reader = Box::pin(RangeReader::open(&self.cluster, topic, offsets, 10_000)).await?;
        while let Some(records) = reader.next().await? {
            markers.extend(reader.within(&records).filter_map(|record| Marker::of(&record)));
        }

        let mut cache = self.shared.samples.markers.lock();
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        cache.insert(key, (topic.offsets.clone(), markers.clone()));
        Ok(markers)
    }
}
