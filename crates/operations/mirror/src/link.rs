//! Mirrors in the metadata.
//!
//! A mirror is a resource of [`RESOURCE_TYPE`] with ordinary `ConfigRecord`s. Beside those of its [`Settings`] it has these keys:
//!
//! | key | value |
//! | --- | --- |
//! | `generation` | a number; the mirror exists as long as this key does |
//! | `paused`, `throttle`, `acl-mark`, `acls-copied`, `early-producers` | numbers |
//! | `topic/NAME` | phase, id here, id at the source |
//! | `cut/NAME/PARTITION` | first offset to remove, end offset, leader epoch of the last record |
//! | `commit/PRODUCER/EPOCH` | empty |
//! | `revocation/CHANGE` | empty |
//! | `rule/RULE` | the value of a [`Rule`] at the source, when it was last copied |

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::Uuid;

use crate::Settings;
use crate::messages::{Transaction, numbered};
use crate::rules::{Rule, Rules};
use crate::settings::BACKUP;

/// The resource type of mirrors in a `ConfigRecord`. Apache Kafka and earlier releases ignore such records, and no request
/// describes them, since they contain secrets.
pub const RESOURCE_TYPE: i8 = 111;

const GENERATION: &str = "generation";
const PAUSED: &str = "paused";
const THROTTLE: &str = "throttle";
const ACL_MARK: &str = "acl-mark";
const ACLS_COPIED: &str = "acls-copied";
const REVOCATION_PREFIX: &str = "revocation/";
const EARLY_PRODUCERS: &str = "early-producers";
const RULE_PREFIX: &str = "rule/";
const TOPIC_PREFIX: &str = "topic/";

numbered! {
    /// How far a topic has come. Its partitions get a new leader epoch with each step.
    Phase {
        /// Its leaders copy from the source.
        Following = 0,
        /// Its leaders no longer copy. It can still follow again.
        Stopped = 1,
        /// Its leaders end the open transactions, in an epoch of their own.
        Ending = 2,
        /// It is an ordinary topic, which the mirror leaves alone.
        Promoted = 3,
        /// It was deleted, and will be created with a new id.
        Anew = 4,
    }
}

/// A topic that a mirror has copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MirroredTopic {
    /// How far it has come.
    pub phase: Phase,
    /// Its id here. If no topic has it, the topic was deleted.
    pub id: Uuid,
    /// Its id at the source; zero if the source has none.
    pub source_id: Uuid,
}

impl MirroredTopic {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let phase = Phase::from_id(words.next()?.parse().ok()?)?;
        Some(Self { phase, id: words.next()?.parse().ok()?, source_id: words.next()?.parse().ok()? })
    }

    /// Whether the topic with this id is read-only.
    pub fn holds(&self, id: Uuid) -> bool {
        self.id == id && self.phase <= Phase::Ending
    }
}

/// An operator's consent to remove the records that only this cluster has.
///
/// It applies to a log with exactly this end and epoch. So each replica that becomes the leader makes the cut if it has not yet,
/// and no record is removed that the operator has not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cut {
    /// The first offset that is removed.
    pub offset: Offset,
    /// The end offset of the log before the cut.
    pub end_offset: Offset,
    /// The leader epoch of its last record.
    pub last_epoch: LeaderEpoch,
}

impl Cut {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let (offset, end_offset) = (Offset(words.next()?.parse().ok()?), Offset(words.next()?.parse().ok()?));
        Some(Self { offset, end_offset, last_epoch: LeaderEpoch(words.next()?.parse().ok()?) })
    }
}

/// A key of a mirror with its new value; `None` removes it.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// The value.
    pub value: Option<String>,
}

impl Entry {
    fn new(key: impl Into<String>, value: impl ToString) -> Self {
        Self { key: key.into(), value: Some(value.to_string()) }
    }

    /// Sets [`Link::is_paused`].
    pub fn paused(is_paused: bool) -> Self {
        Self::new(PAUSED, u8::from(is_paused))
    }

    /// Sets [`Link::bytes_per_second`].
    pub fn throttle(bytes_per_second: i64) -> Self {
        Self::new(THROTTLE, bytes_per_second)
    }

    /// Sets [`Link::acl_mark`].
    pub fn acl_mark(mark: u64) -> Self {
        Self::new(ACL_MARK, mark)
    }

    /// Sets [`Link::has_copied_acls`].
    pub fn acls_copied() -> Self {
        Self::new(ACLS_COPIED, 1)
    }

    /// Adds one of [`Link::revocations`].
    pub fn revocation(change: &str) -> Self {
        Self::new(format!("{REVOCATION_PREFIX}{change}"), "")
    }

    /// Sets one of [`Link::rules`], or removes it.
    pub fn rule(rule: &Rule, value: Option<&String>) -> Self {
        Self { key: format!("{RULE_PREFIX}{rule}"), value: value.cloned() }
    }

    /// The entry that removes the same key.
    #[must_use]
    pub fn removed(self) -> Self {
        Self { value: None, ..self }
    }

    /// Sets [`Link::early_producers`].
    pub fn early_producers(end: i64) -> Self {
        Self::new(EARLY_PRODUCERS, end)
    }

    /// Sets [`Link::topic`].
    pub fn topic(name: &str, topic: &MirroredTopic) -> Self {
        let MirroredTopic { phase, id, source_id } = topic;
        Self::new(format!("{TOPIC_PREFIX}{name}"), format!("{} {id} {source_id}", *phase as i8))
    }

    /// Sets one of [`Link::cuts`], or removes it.
    pub fn cut(topic: &str, partition: i32, cut: Option<&Cut>) -> Self {
        let value = cut.map(|cut| format!("{} {} {}", cut.offset, cut.end_offset, cut.last_epoch));
        Self { key: format!("cut/{topic}/{partition}"), value }
    }

    /// Sets [`Link::commits`].
    pub fn commit(transaction: &Transaction) -> Self {
        Self::new(format!("commit/{}/{}", transaction.producer_id, transaction.producer_epoch), "")
    }
}

/// A mirror.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Link {
    entries: BTreeMap<String, String>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link").field("generation", &self.generation()).finish_non_exhaustive()
    }
}

impl Link {
    fn number<T: std::str::FromStr + Default>(&self, key: &str) -> T {
        self.entries.get(key).and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let from = self.entries.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
    }

    /// What it copies, and from where.
    pub fn settings(&self) -> Settings {
        Settings::of(self.entries.iter().map(|(key, value)| (key.as_str(), value.as_str())))
    }

    /// The bootstrap servers of the source. Cheaper than [`Link::settings`].
    pub fn source(&self) -> &str {
        self.entries
            .get("client/bootstrap.servers")
            .or_else(|| self.entries.get(BACKUP))
            .map_or("", String::as_str)
    }

    /// Whether it is a [restore](Settings::backup).
    pub fn is_restore(&self) -> bool {
        self.entries.contains_key(BACKUP)
    }

    /// Increases with each command of an operator. Brokers then copy everything at once, and report the generation that they have
    /// reached.
    pub fn generation(&self) -> i64 {
        self.number(GENERATION)
    }

    /// Whether nothing is copied for now.
    pub fn is_paused(&self) -> bool {
        self.number::<u8>(PAUSED) != 0
    }

    /// The limit for each broker; 0 for none.
    pub fn bytes_per_second(&self) -> i64 {
        self.number(THROTTLE)
    }

    /// The first half of the ids of the ACLs that it has copied. It leaves other ACLs alone.
    pub fn acl_mark(&self) -> u64 {
        self.number(ACL_MARK)
    }

    /// Whether it has copied all ACLs once.
    pub fn has_copied_acls(&self) -> bool {
        self.number::<u8>(ACLS_COPIED) != 0
    }

    /// The changes of ACLs by which it has taken a right to write away, in words. Producers that move here would be refused.
    pub fn revocations(&self) -> impl Iterator<Item = &str> {
        self.below(REVOCATION_PREFIX).map(|(change, _)| change)
    }

    /// The source's rules at their last copy. Only what changes there is copied again, so a change here stays.
    pub fn rules(&self) -> Rules {
        Rules::of_texts(self.below(RULE_PREFIX))
    }

    /// Producer ids below this one were given out here before the mirror started, so the source may use them, too.
    pub fn early_producers(&self) -> i64 {
        self.number(EARLY_PRODUCERS)
    }

    /// A topic that it has copied.
    pub fn topic(&self, name: &str) -> Option<MirroredTopic> {
        MirroredTopic::parse(self.entries.get(&format!("{TOPIC_PREFIX}{name}"))?)
    }

    /// All topics that it has copied, by name.
    pub fn topics(&self) -> impl Iterator<Item = (&str, MirroredTopic)> {
        self.below(TOPIC_PREFIX).filter_map(|(name, text)| Some((name, MirroredTopic::parse(text)?)))
    }

    /// The accepted cuts of a topic, by partition.
    pub fn cuts(&self, topic: &str) -> BTreeMap<i32, Cut> {
        let cut = |(partition, text): (&str, &str)| Some((partition.parse().ok()?, Cut::parse(text)?));
        self.below(&format!("cut/{topic}/")).filter_map(cut).collect()
    }

    /// Whether a transaction that is open at the promotion is committed.
    pub fn commits(&self, transaction: &Transaction) -> bool {
        self.entries.contains_key(&Entry::commit(transaction).key)
    }

    /// The entry that begins the next generation, or creates the mirror.
    pub fn next_generation(&self) -> Entry {
        Entry::new(GENERATION, self.generation() + 1)
    }

    /// The entries that replace its settings.
    pub fn change_settings(&self, settings: &Settings) -> Vec<Entry> {
        let new = settings.entries();
        let removed = self.settings().entries().into_keys().filter(|key| !new.contains_key(key));
        let mut entries: Vec<Entry> = removed.map(|key| Entry { key, value: None }).collect();
        entries.extend(new.into_iter().map(|(key, value)| Entry::new(key, value)));
        entries
    }

    /// The entry that removes it with all of its keys.
    pub fn removal() -> Entry {
        Entry { key: GENERATION.to_owned(), value: None }
    }

    /// All keys and values, for a snapshot.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.entries.iter().map(|(key, value)| Entry::new(key, value))
    }
}

/// All mirrors of a cluster, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links(BTreeMap<String, Arc<Link>>);

impl Links {
    /// The mirror with this name.
    pub fn link(&self, name: &str) -> Option<&Arc<Link>> {
        self.0.get(name)
    }

    /// All mirrors.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Arc<Link>)> {
        self.0.iter().map(|(name, link)| (name.as_str(), link))
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The lowest producer id that may be given out: the source may use those of blocks that brokers got before a mirror started.
    pub fn first_producer_id(&self) -> i64 {
        self.0.values().map(|link| link.early_producers()).max().unwrap_or(0)
    }

    /// The mirror that keeps a topic read-only, with its name, if there is one.
    pub fn of_topic(&self, name: &str, id: Uuid) -> Option<(&str, &Arc<Link>, MirroredTopic)> {
        self.iter().find_map(|(of, link)| Some((of, link, link.topic(name).filter(|topic| topic.holds(id))?)))
    }

    /// Applies a record.
    pub fn replay(&mut self, name: &str, entry: Entry) {
        match entry.value {
            Some(value) => {
                Arc::make_mut(self.0.entry(name.to_owned()).or_default()).entries.insert(entry.key, value);
            }
            None if entry.key == GENERATION => drop(self.0.remove(name)),
            None => {
                if let Some(link) = self.0.get_mut(name) {
                    Arc::make_mut(link).entries.remove(&entry.key);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid::from_halves(7, 7);

    fn links(entries: impl IntoIterator<Item = Entry>) -> Links {
        let mut links = Links::default();
        entries.into_iter().for_each(|entry| links.replay("old", entry));
        links
    }

    fn topic(name: &str, phase: Phase) -> Entry {
        Entry::topic(name, &MirroredTopic { phase, id: ID, source_id: Uuid::ZERO })
    }

    #[test]
    fn promoted_or_replaced_topic_is_not_mirrored() {
        let links = links([topic("a", Phase::Ending), topic("b", Phase::Promoted)]);
        assert_eq!(
            links.of_topic("a", ID).map(|(name, _, topic)| (name, topic.phase)),
            Some(("old", Phase::Ending))
        );
        assert!(links.of_topic("a", Uuid::from_halves(8, 8)).is_none());
        assert!(links.of_topic("b", ID).is_none());
    }

    #[test]
    fn cuts_of_topics_with_similar_names_stay_apart() {
        let cut = Cut { offset: Offset(5), end_offset: Offset(9), last_epoch: LeaderEpoch(2) };
        let links = links([Entry::cut("a", 1, Some(&cut)), Entry::cut("ab", 2, Some(&cut))]);
        assert_eq!(links.link("old").unwrap().cuts("a"), [(1, cut)].into());
    }

    #[test]
    fn new_settings_remove_former_keys() {
        let client = |key: &str| [(key.to_owned(), "old:9092".to_owned())].into();
        let first =
            Settings { client: client("password"), topics: Some("a".to_owned()), ..Settings::default() };
        let mut links = links(Link::default().change_settings(&first));
        let second = Settings { client: client(Settings::SERVERS), ..Settings::default() };
        for entry in links.link("old").unwrap().change_settings(&second) {
            links.replay("old", entry);
        }
        let link = links.link("old").unwrap();
        assert_eq!((link.settings(), link.source()), (second, "old:9092"));
        links.replay("old", Link::removal());
        assert!(links.is_empty());
    }
}
