//! The messages that a source has pulled and not yet acknowledged. No IO.
//!
//! A message waits, is written in a batch, is committed with it, and is then acknowledged. After a crash between the last two steps
//! Pub/Sub sends it again. So the offset of each batch lists all written messages that are not acknowledged. The next run *recalls* them,
//! and acknowledges them without a record. It cannot know which of them will come, so it keeps them in its notes for a time.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use md5::{Digest as _, Md5};
use ottla_connect_core::NOTES;
use ottla_connect_data::{SourceOffset, Value};
use prost::Message as _;

use super::api::{MESSAGES_MAX, PubsubMessage, ReceivedMessage};

/// No pull begins while so many messages are open. Each takes 11 bytes in an offset.
const OPEN_MAX: usize = 4000;
/// Nor while waiting messages have so many bytes.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// A subscription's deadline is at least 10 s. Most messages are acknowledged before this.
const FIRST_EXTENSION: Duration = Duration::from_secs(3);
/// The deadline that an extension sets.
pub(super) const EXTENSION: Duration = Duration::from_secs(30);

/// For so long of a run, messages are recalled after the last one was added.
const RECALL: Duration = Duration::from_secs(3600);
const RECALLED_MAX: usize = 20_000;

/// A hash of a message's id and time. Emulators use the same ids again after a restart.
pub(super) type Fingerprint = [u8; 8];

/// Times count from the start of the run.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    open: BTreeMap<Fingerprint, Lease>,
    waiting: VecDeque<(Fingerprint, PubsubMessage)>,
    waiting_bytes: usize,
    /// The number of the last batch of this run.
    batch: i64,
    committed_batch: i64,
    /// Whether the last offset lists messages.
    has_listed: bool,
    /// Messages that Kafka has and that may come again, oldest first.
    recalled: VecDeque<Fingerprint>,
    is_recalled: HashSet<Fingerprint>,
    recalled_at: Duration,
    has_new_notes: bool,
    /// The messages that this run has acknowledged last, in two generations. Without exactly-once delivery, Pub/Sub accepts an ack id
    /// although its message is on its way again.
    acknowledged: [HashSet<Fingerprint>; 2],
    /// How many messages have come in this run.
    deliveries: u64,
}

#[derive(Debug)]
struct Lease {
    /// That of the last delivery.
    ack_id: String,
    /// None while it waits; zero if an earlier run has written it.
    batch: Option<i64>,
    extend_at: Duration,
    /// Its place among the deliveries.
    number: u64,
}

impl Ledger {
    /// Recalls what the stored notes and offset list.
    pub(super) fn new(stored: &[(SourceOffset, SourceOffset)]) -> Self {
        let mut ledger = Self::default();
        for field in ["recalled", "unacknowledged"] {
            for text in stored.iter().filter_map(|(_, offset)| offset.get(field)?.as_str()) {
                let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
                bytes.as_chunks().0.iter().for_each(|message| ledger.recall(*message, Duration::ZERO));
            }
        }
        ledger
    }

    pub(super) fn has_room(&self) -> bool {
        self.open.len() < OPEN_MAX && self.waiting_bytes < WAITING_BYTES_MAX
    }

    pub(super) const fn has_uncommitted(&self) -> bool {
        self.committed_batch < self.batch
    }

    pub(super) fn handle_pulled(&mut self, pulled: Vec<ReceivedMessage>, now: Duration) {
        for ReceivedMessage { ack_id, message } in pulled {
            let fingerprint = fingerprint(&message);
            let batch = match self.open.get(&fingerprint) {
                Some(lease) => lease.batch,
                None if self.is_recalled.contains(&fingerprint) => Some(0),
                None if self.acknowledged.iter().any(|known| known.contains(&fingerprint)) => Some(0),
                None => {
                    self.waiting_bytes += message.encoded_len();
                    self.waiting.push_back((fingerprint, message));
                    None
                }
            };
            self.deliveries += 1;
            self.open.insert(
                fingerprint,
                Lease { ack_id, batch, extend_at: now + FIRST_EXTENSION, number: self.deliveries },
            );
        }
    }

    /// The next messages to write, with their offset. The runtime commits only whole batches.
    pub(super) fn take_batch(&mut self, room: usize) -> Option<(Vec<PubsubMessage>, SourceOffset)> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < room
            && let Some((fingerprint, message)) = self.waiting.pop_front()
        {
            self.open.entry(fingerprint).and_modify(|lease| lease.batch = Some(self.batch + 1));
            bytes += message.encoded_len();
            messages.push(message);
        }
        self.waiting_bytes -= bytes;
        (!messages.is_empty()).then(|| (messages, self.next_offset()))
    }

    /// An offset without messages, once all are acknowledged. Otherwise the next run would recall them in vain.
    pub(super) fn take_empty_offset(&mut self) -> Option<SourceOffset> {
        (self.has_listed && self.open.is_empty()).then(|| self.next_offset())
    }

    fn next_offset(&mut self) -> SourceOffset {
        self.batch += 1;
        let written = self.open.iter().filter(|(_, lease)| lease.batch.is_some());
        let listed = encode(written.map(|(fingerprint, _)| fingerprint));
        self.has_listed = !listed.is_empty();
        SourceOffset::from([("batch", Value::from(self.batch)), ("unacknowledged", listed.into())])
    }

    pub(super) fn handle_committed(&mut self, offset: &SourceOffset) {
        self.committed_batch = offset.get("batch").and_then(Value::as_i64).unwrap_or(self.committed_batch);
    }

    /// Messages that Kafka has, with their ack ids: as many as one request takes.
    pub(super) fn due_acknowledgements(&self) -> (Vec<Fingerprint>, Vec<String>) {
        let is_committed = |lease: &Lease| lease.batch.is_some_and(|batch| batch <= self.committed_batch);
        let mut due: Vec<_> = self.open.iter().filter(|(_, lease)| is_committed(lease)).collect();
        // With ordering keys, Pub/Sub repeats all that follows a message that is not acknowledged.
        due.sort_by_key(|(_, lease)| lease.number);
        due.iter()
            .take(MESSAGES_MAX)
            .map(|(fingerprint, lease)| (**fingerprint, lease.ack_id.clone()))
            .unzip()
    }

    /// Pub/Sub has taken these ack ids. A message that has come again meanwhile stays open with its new one.
    pub(super) fn handle_acknowledged(&mut self, messages: &[Fingerprint], ack_ids: &[String]) {
        for (message, ack_id) in messages.iter().zip(ack_ids) {
            if self.open.get(message).is_some_and(|lease| lease.ack_id == *ack_id) {
                self.open.remove(message);
                self.acknowledged[0].insert(*message);
            }
        }
        if self.acknowledged[0].len() >= RECALLED_MAX {
            self.acknowledged.swap(0, 1);
            self.acknowledged[0].clear();
        }
    }

    /// Pub/Sub has refused ack ids among these, as it does with expired ones under exactly-once delivery. Their messages come again.
    pub(super) fn handle_expired(&mut self, messages: &[Fingerprint], ack_ids: &[String], now: Duration) {
        self.handle_acknowledged(messages, ack_ids);
        messages.iter().for_each(|message| self.recall(*message, now));
    }

    /// The ack ids whose deadline is to be extended now.
    pub(super) fn take_extensions(&mut self, now: Duration) -> Vec<String> {
        let due = self.open.values_mut().filter(|lease| lease.extend_at <= now);
        due.map(|lease| {
            lease.extend_at = now + EXTENSION / 3;
            lease.ack_id.clone()
        })
        .collect()
    }

    pub(super) fn open_ack_ids(&self) -> Vec<String> {
        self.open.values().map(|lease| lease.ack_id.clone()).collect()
    }

    /// The notes, if they have changed. They are committed with the first offset that no longer lists their messages.
    pub(super) fn take_notes(&mut self, now: Duration) -> Option<(SourceOffset, SourceOffset)> {
        if !self.recalled.is_empty() && now >= self.recalled_at + RECALL {
            (self.recalled, self.is_recalled) = Default::default();
            self.has_new_notes = true;
        }
        std::mem::take(&mut self.has_new_notes)
            .then(|| ([(NOTES, "pubsub")].into(), [("recalled", encode(self.recalled.iter()))].into()))
    }

    fn recall(&mut self, message: Fingerprint, now: Duration) {
        if self.is_recalled.insert(message) {
            self.recalled.push_back(message);
        }
        if self.recalled.len() > RECALLED_MAX
            && let Some(oldest) = self.recalled.pop_front()
        {
            self.is_recalled.remove(&oldest);
        }
        (self.recalled_at, self.has_new_notes) = (now, true);
    }
}

fn fingerprint(message: &PubsubMessage) -> Fingerprint {
    let time = message.publish_time.unwrap_or_default();
    let hash = Md5::new().chain_update(&message.message_id).chain_update(time.seconds.to_be_bytes());
    let hash = hash.chain_update(time.nanos.to_be_bytes()).finalize();
    std::array::from_fn(|place| hash[place])
}

fn encode<'a>(messages: impl Iterator<Item = &'a Fingerprint>) -> String {
    BASE64_STANDARD.encode(messages.flatten().copied().collect::<Vec<u8>>())
}

#[cfg(test)]
mod tests {
    use super::super::api::Timestamp;
    use super::*;

    const START: Duration = Duration::ZERO;

    /// Each ack id begins with the letter that is its message's id.
    fn pull(ledger: &mut Ledger, ack_ids: &[&str]) {
        let received = |ack_id: &&str| ReceivedMessage {
            ack_id: (*ack_id).to_owned(),
            message: PubsubMessage { message_id: ack_id[..1].to_owned(), ..PubsubMessage::default() },
        };
        ledger.handle_pulled(ack_ids.iter().map(received).collect(), START);
    }

    fn write(ledger: &mut Ledger) -> (String, SourceOffset) {
        let (messages, offset) = ledger.take_batch(1000).unwrap_or_default();
        (messages.into_iter().map(|message| message.message_id).collect(), offset)
    }

    fn acknowledge(ledger: &mut Ledger) -> String {
        let (messages, mut ack_ids) = ledger.due_acknowledgements();
        ledger.handle_acknowledged(&messages, &ack_ids);
        ack_ids.sort();
        ack_ids.join(" ")
    }

    fn restarted(offset: SourceOffset, notes: Option<(SourceOffset, SourceOffset)>) -> Ledger {
        Ledger::new(&[(SourceOffset::default(), offset)].into_iter().chain(notes).collect::<Vec<_>>())
    }

    #[test]
    fn only_committed_messages_are_acknowledged() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1", "b1"]);
        let (_, first) = write(&mut ledger);
        pull(&mut ledger, &["c1"]);
        write(&mut ledger);
        pull(&mut ledger, &["d1"]);
        assert_eq!(acknowledge(&mut ledger), "");
        ledger.handle_committed(&first);
        assert_eq!(acknowledge(&mut ledger), "a1 b1");
        assert!(ledger.has_uncommitted());
    }

    #[test]
    fn committed_message_is_not_written_again_after_two_crashes() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1", "b1"]);
        let (_, offset) = write(&mut ledger);
        pull(&mut ledger, &["c1"]);
        let mut ledger = restarted(offset, None);
        pull(&mut ledger, &["a2", "c2"]);
        let (written, offset) = write(&mut ledger);
        assert_eq!((&*written, &*acknowledge(&mut ledger)), ("c", "a2"));
        let mut ledger = restarted(offset, ledger.take_notes(START));
        pull(&mut ledger, &["b3", "c3", "d3"]);
        assert_eq!((&*write(&mut ledger).0, &*acknowledge(&mut ledger)), ("d", "b3 c3"));
    }

    #[test]
    fn waiting_message_is_not_in_the_offset() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1", "b1"]);
        let mut ledger = restarted(ledger.take_batch(1).unwrap().1, None);
        pull(&mut ledger, &["a2", "b2"]);
        assert_eq!(write(&mut ledger).0, "b");
    }

    #[test]
    fn repeat_of_an_open_message_replaces_its_ack_id() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1", "a2"]);
        let (written, offset) = write(&mut ledger);
        ledger.handle_committed(&offset);
        let (messages, ack_ids) = ledger.due_acknowledgements();
        pull(&mut ledger, &["a3"]);
        ledger.handle_acknowledged(&messages, &ack_ids);
        assert_eq!((&*written, &*ack_ids[0], &*acknowledge(&mut ledger)), ("a", "a2", "a3"));
    }

    #[test]
    fn repeat_that_crosses_its_acknowledgement_is_dropped() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1"]);
        let (_, offset) = write(&mut ledger);
        ledger.handle_committed(&offset);
        acknowledge(&mut ledger);
        pull(&mut ledger, &["a2", "b1"]);
        assert_eq!((&*write(&mut ledger).0, &*acknowledge(&mut ledger)), ("b", "a2"));
    }

    #[test]
    fn message_with_an_expired_ack_id_is_recalled_for_an_hour() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1"]);
        let (_, offset) = write(&mut ledger);
        ledger.handle_committed(&offset);
        let (messages, ack_ids) = ledger.due_acknowledgements();
        ledger.handle_expired(&messages, &ack_ids, START);
        pull(&mut ledger, &["a2"]);
        assert_eq!((&*write(&mut ledger).0, &*acknowledge(&mut ledger)), ("", "a2"));
        assert!(ledger.take_notes(START).is_some() && ledger.take_notes(RECALL / 2).is_none());
        assert_eq!(ledger.take_notes(RECALL).unwrap().1, [("recalled", "")].into());
    }

    #[test]
    fn offset_is_emptied_once() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1"]);
        let (_, offset) = write(&mut ledger);
        ledger.handle_committed(&offset);
        assert_eq!(ledger.take_empty_offset(), None);
        acknowledge(&mut ledger);
        assert_eq!(ledger.take_empty_offset().unwrap().get("unacknowledged"), Some(&"".into()));
        assert_eq!(ledger.take_empty_offset(), None);
    }

    #[test]
    fn deadlines_are_extended_before_they_end() {
        let mut ledger = Ledger::default();
        pull(&mut ledger, &["a1"]);
        let is_extended = |second: &u64| !ledger.take_extensions(Duration::from_secs(*second)).is_empty();
        assert_eq!((0..30).filter(is_extended).collect::<Vec<_>>(), [3, 13, 23]);
    }

    #[test]
    fn same_id_at_another_time_is_another_message() {
        let at = |seconds| PubsubMessage {
            publish_time: Some(Timestamp { seconds, nanos: 0 }),
            ..PubsubMessage::default()
        };
        assert_ne!(fingerprint(&at(1)), fingerprint(&at(2)));
    }
}
