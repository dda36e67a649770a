//! How far an attempt at a run has come, so that the next attempt continues there.
//!
//! Each checkpoint has the pieces since the one before, and the state of all partitions after them. It is written beside its chunks, in
//! no order, and counts only if they all are there. None is ever replaced, which a locked bucket would refuse.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use ottla_mirror::Filter;
use ottla_wire::api::metadata::MetadataResponseTopic;
use ottla_wire::{KafkaString, Message};

use super::Run;
use crate::backup::REQUESTS_AT_ONCE;
use crate::manifest::{Piece, Topic, from_object, to_object};
use crate::{Backup, BackupError, OFFSETS_TOPIC};

const NAME_START: &str = "checkpoint-";

/// Its object has the form of a manifest's.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub(crate) struct Checkpoint {
    /// The name of the checkpoint before; empty in the first one.
    pub(crate) previous: KafkaString,
    pub(crate) token: i64,
    pub(crate) previous_token: i64,
    pub(crate) cluster_id: KafkaString,
    pub(crate) is_full: bool,
    /// When the first attempt has begun.
    pub(crate) began_ms: i64,
    /// How many series the attempts have begun.
    pub(crate) next_series: i64,
    /// Without their configurations.
    pub(crate) topics: Vec<Topic>,
    pub(crate) pieces: Vec<Piece>,
    pub(crate) losses: Vec<KafkaString>,
    pub(crate) slow_topics: Vec<KafkaString>,
}

impl Checkpoint {
    /// Names sort by the bytes that are copied, so each comes after the one before.
    pub(crate) fn name(token: i64, bytes: i64, last_chunk: i32) -> KafkaString {
        format!("{NAME_START}{bytes:020}-{token:016x}-{last_chunk:06}").into()
    }

    pub(crate) fn object(&self) -> Result<Bytes, BackupError> {
        to_object(self, &[])
            .map_err(|error| BackupError::Refused(format!("cannot write a checkpoint: {error}")))
    }

    /// Whether an attempt that begins as `new` may continue it. Records of a topic that is left out by now must not get into the backup.
    pub(crate) fn suits(&self, new: &Self, filter: &Filter) -> bool {
        let copied: BTreeSet<i64> = self.pieces.iter().map(|piece| piece.series).collect();
        let is_copied =
            |topic: &&Topic| topic.partitions.iter().any(|partition| copied.contains(&partition.series));
        (self.previous_token, &self.cluster_id, self.is_full)
            == (new.previous_token, &new.cluster_id, new.is_full)
            && self
                .topics
                .iter()
                .filter(is_copied)
                .all(|topic| topic.name == OFFSETS_TOPIC || filter.selects(&topic.name))
    }

    /// The whole checkpoint of a run that has come furthest, with its name, and with the pieces of those before it.
    pub(crate) async fn furthest(
        backup: &Backup,
        run: i64,
        is_usable: impl Fn(&Self) -> bool,
    ) -> Result<Option<(KafkaString, Self)>, BackupError> {
        let (directory, sizes) = (backup.data_directory(run), backup.data_sizes(run).await?);
        let names = sizes
            .keys()
            .filter_map(|key| key.strip_prefix(&directory))
            .filter(|name| name.starts_with(NAME_START));
        let mut objects = stream::iter(names)
            .map(async |name| (KafkaString::from(name), backup.get(&format!("{directory}{name}")).await))
            .buffered(REQUESTS_AT_ONCE);
        let (mut links, mut last) = (BTreeMap::new(), None);
        while let Some((name, bytes)) = objects.next().await {
            let Some((mut found, _)) = bytes?.and_then(|bytes| from_object::<Self>(&bytes).ok()) else {
                continue;
            };
            let is_linked = found.previous.is_empty() || links.contains_key(&found.previous);
            if is_linked && backup.has_chunks(&sizes, run, found.token, &found.pieces) && is_usable(&found) {
                links.insert(name.clone(), (found.previous.detach(), std::mem::take(&mut found.pieces)));
                last = Some((name, found));
            }
        }
        let Some((name, last)) = last else { return Ok(None) };
        let chain: Vec<_> =
            std::iter::successors(links.remove(&name), |(previous, _)| links.remove(previous)).collect();
        let pieces = chain.into_iter().rev().flat_map(|(_, pieces)| pieces).collect();
        Ok(Some((name, Self { pieces, ..last })))
    }
}

/// What a run has taken over from earlier attempts.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Continued {
    pub(super) bytes: i64,
    /// How many series they have begun.
    pub(super) series: i64,
}

impl Run<'_> {
    /// Takes over the furthest checkpoint. The round then goes on as one after a failure: it compares all with the cluster.
    pub(super) async fn continue_attempt(
        &mut self,
        topics: &[MetadataResponseTopic],
    ) -> Result<Continued, BackupError> {
        let (new, ids) = (self.state(), topics.iter().map(|topic| topic.topic_id).collect::<BTreeSet<_>>());
        // A cluster that is built anew may have the old id.
        let is_usable = |found: &Checkpoint| {
            found.suits(&new, &self.options.topics)
                && found.topics.iter().any(|topic| ids.contains(&topic.id))
        };
        let Some((name, found)) = Checkpoint::furthest(self.backup, self.manifest.run, is_usable).await?
        else {
            return Ok(Continued::default());
        };
        self.chunks.continue_after(name, found.token, found.pieces);
        (self.manifest.token, self.manifest.topics, self.manifest.losses) =
            (found.token, found.topics, found.losses);
        (self.began_ms, self.next_series) = (found.began_ms, found.next_series);
        self.slow_topics.extend(found.slow_topics);
        Ok(Continued { bytes: self.chunks.bytes, series: found.next_series })
    }

    /// Begins to write the chunk, with a checkpoint if one is due.
    pub(super) async fn write_chunk(&mut self) -> Result<(), BackupError> {
        let partitions = self.manifest.topics.iter().map(|topic| topic.partitions.len()).sum();
        self.chunks.write(self.chunks.is_checkpoint_due(partitions).then(|| self.state())).await
    }

    /// Writes all that a large run has copied, with a checkpoint.
    pub(super) async fn save(&mut self) -> Result<(), BackupError> {
        if self.chunks.is_worth_saving() { self.chunks.write(Some(self.state())).await } else { Ok(()) }
    }

    fn state(&self) -> Checkpoint {
        let bare = |topic: &Topic| Topic {
            name: topic.name.clone(),
            configs: Vec::new(),
            partitions: topic.partitions.clone(),
            ..*topic
        };
        Checkpoint {
            previous_token: self.manifest.previous_token,
            cluster_id: self.manifest.cluster_id.clone(),
            is_full: self.is_full,
            began_ms: self.began_ms,
            next_series: self.next_series,
            topics: self.manifest.topics.iter().map(bare).collect(),
            losses: self.manifest.losses.clone(),
            slow_topics: self.slow_topics.iter().cloned().collect(),
            ..Checkpoint::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::chunks::Chunks;
    use crate::testing::{Recorder, plain};
    use crate::verify;

    /// Adds a record, in a chunk of its own with a checkpoint.
    async fn advance(recorder: &mut Recorder, topic: &str) {
        recorder.append(topic, plain(1));
        let state = Checkpoint { topics: recorder.manifest.topics.clone(), ..Checkpoint::default() };
        recorder.chunks.write(Some(state)).await.unwrap();
        recorder.chunks.finish().await.unwrap();
    }

    async fn attempt_with(topics: &[&str]) -> Recorder {
        let mut recorder = Recorder::new(&["a", "b"]);
        for topic in topics {
            advance(&mut recorder, topic).await;
        }
        recorder
    }

    async fn next_attempt(backup: &Backup) -> Recorder {
        let (name, found) = Checkpoint::furthest(backup, 1, |_| true).await.unwrap().unwrap();
        let mut next =
            Recorder { backup: backup.clone(), chunks: Chunks::new(backup, 1, 99), ..Recorder::new(&[]) };
        next.chunks.continue_after(name, found.token, found.pieces);
        next.manifest.topics = found.topics;
        next
    }

    async fn usable_pieces(backup: &Backup, new: &Checkpoint, exclude: Option<&str>) -> usize {
        let filter = Filter::new(None, exclude).unwrap();
        let found = Checkpoint::furthest(backup, 1, |found| found.suits(new, &filter)).await.unwrap();
        found.map_or(0, |(_, found)| found.pieces.len())
    }

    #[tokio::test]
    async fn three_attempts_make_one_run_although_the_first_still_lives() {
        let mut first = attempt_with(&["a", "b"]).await;
        let backup = first.backup.clone();
        let mut second = next_attempt(&backup).await;
        advance(&mut second, "a").await;
        advance(&mut second, "a").await;
        advance(&mut first, "b").await;
        let mut third = next_attempt(&backup).await;
        assert_eq!((third.partition("a").end_offset, third.partition("b").end_offset), (3, 1));
        third.end_run(10).await;
        assert!(matches!(backup.commit(&first.manifest).await, Err(BackupError::Refused(_))));
        let verified = verify(&backup, &mut |damage| panic!("{damage}")).await.unwrap();
        assert_eq!((verified.records, backup.data_sizes(1).await.unwrap().len()), (4, 4));
    }

    #[tokio::test]
    async fn nothing_counts_after_a_missing_or_short_object() {
        // Three chunks, and then their checkpoints.
        for (position, is_missing) in (0..6).flat_map(|position| [(position, true), (position, false)]) {
            let backup = attempt_with(&["a", "a", "a"]).await.backup;
            let key = backup.data_sizes(1).await.unwrap().into_keys().nth(position).unwrap();
            match is_missing {
                true => backup.store.delete(&key).await.unwrap(),
                false => backup.store.put(&key, "x".into()).await.unwrap(),
            }
            assert_eq!(usable_pieces(&backup, &Checkpoint::default(), None).await, position % 3, "{key}");
        }
    }

    #[tokio::test]
    async fn other_cluster_other_kind_and_excluded_topic_are_not_continued() {
        let (backup, same) = (attempt_with(&["a", "b", "a"]).await.backup, Checkpoint::default);
        assert_eq!(usable_pieces(&backup, &same(), None).await, 3);
        assert_eq!(usable_pieces(&backup, &same(), Some("b")).await, 1);
        for other in [
            Checkpoint { cluster_id: "other".into(), ..same() },
            Checkpoint { is_full: true, ..same() },
            Checkpoint { previous_token: 5, ..same() },
        ] {
            assert_eq!(usable_pieces(&backup, &other, None).await, 0);
        }
    }
}
