//! Searches topics, and shows what it has found.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::Decoder;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Service, Stop, write_table};
use ottla_client::Admin;
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, DescribeTopicsOptions, TopicDescription,
    TopicSelector,
};
use ottla_console::{RecordFilter, RecordPart, Verdict};
use ottla_forget::{Offsets, PARTITIONS_MAX, PartitionId, RETAINED_MESSAGES, Run, is_erasable};
use ottla_forget_client::{Pass, ReadBatch, ReadRecord, Reader};
use ottla_mirror::{Filter, count, listed};
use ottla_record::Offset;
use ottla_security::AclOperation;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::copies::{Origins, Scope};
use super::services::allows;

pub(super) const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file, then to the cluster's \
     own registry.",
);

/// How many records of a topic are shown.
const SAMPLES_MAX: usize = 10;
/// How many characters of a key or value are shown.
const SHOWN_CHARS_MAX: usize = 100;
/// How often a search says where it is.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// A search of several topics.
#[derive(Debug)]
pub(super) struct Searcher<'a> {
    admin: &'a Admin,
    filter: &'a RecordFilter,
    origins: &'a Origins,
    decoder: Decoder,
    progress_due: Instant,
    topics: Vec<FoundInTopic>,
    /// What it has not checked, for the user and the receipt.
    pub(super) notes: Vec<String>,
}

#[derive(Debug, Default)]
struct FoundInTopic {
    name: KafkaString,
    id: Uuid,
    /// `None` unless the topic has copies of other topics' records.
    scope: Option<Scope>,
    is_compacted: bool,
    searched: u64,
    matching: u64,
    /// The records to erase, by partition.
    runs: BTreeMap<i32, Vec<Run>>,
    /// The first of them, as rows of a table.
    samples: Vec<Vec<String>>,
    undecoded: u64,
    /// Where the first of those are.
    undecoded_samples: Vec<String>,
    other_case: u64,
    purges: BTreeMap<PartitionId, Offsets>,
}

/// The names that match, without those of topics that no order may name.
pub(super) fn selected(
    all: &BTreeSet<String>,
    pattern: &str,
    console: &mut Console<'_>,
) -> Result<BTreeSet<String>, Stop> {
    let filter = Filter::new(Some(pattern), None).map_err(Stop::Usage)?;
    let matching = all.iter().filter(|topic| filter.selects(topic)).cloned();
    let (topics, internal): (BTreeSet<_>, BTreeSet<_>) = matching.partition(|topic| is_erasable(topic));
    let names = listed(&internal);
    match (topics.is_empty(), internal.is_empty()) {
        (true, true) => {
            return Err(anyhow!("no topic that you may describe has a name that matches {pattern}").into());
        }
        (true, false) => {
            return Err(anyhow!("the records of internal topics cannot be erased: {names}").into());
        }
        (false, false) => writeln!(console.err()?, "Internal topics are not searched: {names}")?,
        (false, true) => {}
    }
    Ok(topics)
}

/// The topics with the user's rights on them.
pub(super) async fn describe(
    admin: &Admin,
    names: impl Iterator<Item = &String>,
) -> anyhow::Result<Vec<TopicDescription>> {
    let names: Vec<_> = names.map(|name| TopicSelector::Name(name.as_str().into())).collect();
    let options =
        DescribeTopicsOptions { include_authorized_operations: true, ..DescribeTopicsOptions::default() };
    let described = admin.describe_topics(&names, options).await;
    described.and_then(|topics| topics.into_values().collect()).context("cannot describe the topics")
}

impl<'a> Searcher<'a> {
    pub(super) fn new(
        arguments: &Arguments,
        admin: &'a Admin,
        filter: &'a RecordFilter,
        origins: &'a Origins,
    ) -> Result<Self, Stop> {
        let registry =
            Service::REGISTRY.client(arguments.value(&REGISTRY)?, &arguments.client_properties()?)?;
        let (decoder, progress_due) = (Decoder::new(registry), Instant::now() + PROGRESS_INTERVAL);
        Ok(Self { admin, filter, origins, decoder, progress_due, topics: Vec::new(), notes: Vec::new() })
    }

    /// Searches a topic, unless the user lacks a right on it. Without a scope it is one that the user has named.
    pub(super) async fn search(
        &mut self,
        topic: &TopicDescription,
        scope: Option<Scope>,
        console: &mut Console<'_>,
    ) -> anyhow::Result<()> {
        let name = &topic.name;
        let mut needed = vec![AclOperation::Read, AclOperation::DescribeConfigs];
        needed.extend(scope.map(|_| AclOperation::Delete));
        needed.extend((*name == RETAINED_MESSAGES).then_some(AclOperation::Write));
        needed.retain(|operation| !allows(topic.authorized_operations, *operation));
        if !needed.is_empty() {
            let rights = listed(needed.iter().map(|operation| operation.name()));
            self.notes.push(format!(
                "the topic {name} (you lack {rights} on it; a topic of a service needs an ACL with its name)"
            ));
            if scope.is_none() {
                console.note_failure();
            }
            return Ok(());
        }
        let mut found = FoundInTopic { name: name.clone(), id: topic.id, scope, ..FoundInTopic::default() };
        let ((is_compacted, is_tiered), mut keys) = (policies(self.admin, name).await?, HashSet::new());
        found.is_compacted = is_compacted;
        let reader = Reader::open(self.admin, topic).await?;
        let mut pass = reader.leaders();
        while let Some(ReadBatch { partition, records, .. }) = self.next(&mut pass, console).await? {
            for record in &records {
                self.judge(scope, record, |verdict, parts| {
                    found.note(verdict, partition, record.place, parts);
                    keys.extend(
                        record.key.as_ref().filter(|_| is_compacted && verdict == Verdict::Found).cloned(),
                    );
                })
                .await;
            }
        }
        if is_compacted {
            for (broker, cause) in self.search_compacted(&reader, keys, &mut found, console).await? {
                self.notes.push(format!("older values of {name} on broker {broker}, which the leader may have compacted ({cause}; search again later)"));
            }
        }
        found.purges = reader.purges();
        if !found.purges.is_empty() && !allows(topic.authorized_operations, AclOperation::Delete) {
            found.purges.clear();
            self.notes.push(format!("the files of {name} below its start offsets (you lack DELETE on it)"));
        } else if !found.purges.is_empty() && is_tiered {
            self.notes.push(format!(
                "the remote tier of {name} below its start offsets (retention deletes it segment by segment)"
            ));
        }
        self.topics.push(found);
        Ok(())
    }

    /// Adds what only followers have, since each replica compacts by itself, and all records of the found keys. Returns the brokers that
    /// could not be read, with the cause.
    async fn search_compacted(
        &mut self,
        reader: &Reader<'_>,
        mut keys: HashSet<Vec<u8>>,
        found: &mut FoundInTopic,
        console: &mut Console<'_>,
    ) -> anyhow::Result<BTreeMap<i32, String>> {
        // If the leader has records that cannot be decoded, the user is warned already.
        let (is_warned, mut undecoded, mut pass) = (found.undecoded > 0, HashSet::new(), reader.followers());
        while let Some(ReadBatch { partition, records, .. }) = self.next(&mut pass, console).await? {
            for record in &records {
                self.judge(found.scope, record, |verdict, parts| match verdict {
                    Verdict::Found => {
                        found.add(partition, record.place);
                        found.add_sample(partition, record.place.first, parts);
                        keys.extend(record.key.clone());
                    }
                    Verdict::Undecoded if !is_warned && undecoded.insert((partition, record.place.first)) => {
                        found.note(verdict, partition, record.place, parts);
                    }
                    Verdict::Undecoded | Verdict::OtherCase | Verdict::Other => {}
                })
                .await;
            }
        }
        let mut unread = pass.unread;
        // The key of a retained message is its MQTT topic, whose later messages may be about other people.
        if keys.is_empty() || found.scope.is_some() {
            return Ok(unread);
        }
        // Otherwise an older value of the key would count again. It may be in another partition, if partitions were added.
        for mut pass in [reader.leaders(), reader.followers()] {
            while let Some(ReadBatch { partition, records, .. }) = self.next(&mut pass, console).await? {
                for record in
                    records.iter().filter(|record| record.key.as_ref().is_some_and(|key| keys.contains(key)))
                {
                    found.add(partition, record.place);
                    let parts = [&record.key, &record.value]
                        .map(|bytes| RecordPart { bytes: bytes.as_deref(), decoded: None });
                    found.add_sample(partition, record.place.first, parts);
                }
            }
            unread.extend(pass.unread);
        }
        Ok(unread)
    }

    async fn next(
        &mut self,
        pass: &mut Pass<'_>,
        console: &mut Console<'_>,
    ) -> anyhow::Result<Option<ReadBatch>> {
        if Instant::now() >= self.progress_due && !pass.position().is_empty() {
            writeln!(console.err()?, "Searching {}", pass.position())?;
            self.progress_due = Instant::now() + PROGRESS_INTERVAL;
        }
        pass.next().await.context("nothing is erased")
    }

    /// Gives `take` the verdict on a record that counts, with its key and value as their schemas decode them.
    async fn judge(
        &mut self,
        scope: Option<Scope>,
        record: &ReadRecord,
        take: impl FnOnce(Verdict, [RecordPart<'_>; 2]),
    ) {
        let mut text =
            async |bytes: Option<&[u8]>, name: &str| self.decoder.text(bytes?, record.header(name)).await;
        let (key, value) = (
            text(record.key.as_deref(), "__key_schema_id").await,
            text(record.value.as_deref(), "__value_schema_id").await,
        );
        let key = RecordPart { bytes: record.key.as_deref(), decoded: key.as_deref() };
        let value = RecordPart { bytes: record.value.as_deref(), decoded: value.as_deref() };
        let verdict = self.filter.judge(key, value, &record.header_parts().collect::<Vec<_>>());
        let verdict = scope.map_or(Some(verdict), |scope| {
            self.origins.judge(scope, self.filter, record, [key, value], verdict)
        });
        if let Some(verdict) = verdict {
            take(verdict, [key, value]);
        }
    }
}

/// Whether a topic is compacted, and whether it is tiered.
async fn policies(admin: &Admin, topic: &KafkaString) -> anyhow::Result<(bool, bool)> {
    let resources = [ConfigResource::new(ConfigResourceType::Topic, topic.clone())];
    let mut configs = admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await;
    let entries =
        configs.remove(&resources[0]).unwrap_or_else(|| Err(ErrorCode::UnknownTopicOrPartition.into()));
    let entries = entries.with_context(|| format!("cannot read the cleanup.policy of {topic}"))?;
    let has = |name: &str, word: &str| {
        entries
            .iter()
            .any(|entry| entry.name == name && entry.value.as_ref().is_some_and(|value| value.contains(word)))
    };
    Ok((has("cleanup.policy", "compact"), has("remote.storage.enable", "true")))
}

impl FoundInTopic {
    fn note(&mut self, verdict: Verdict, partition: i32, record: Run, parts: [RecordPart<'_>; 2]) {
        self.searched += 1;
        match verdict {
            Verdict::Found => {
                self.matching += 1;
                self.add(partition, record);
                self.add_sample(partition, record.first, parts);
            }
            Verdict::Undecoded => {
                self.undecoded += 1;
                if self.undecoded_samples.len() < SAMPLES_MAX {
                    self.undecoded_samples.push(format!("{partition}@{}", record.first));
                }
            }
            Verdict::OtherCase => self.other_case += 1,
            Verdict::Other => {}
        }
    }

    fn add_sample(&mut self, partition: i32, offset: Offset, parts: [RecordPart<'_>; 2]) {
        if self.samples.len() < SAMPLES_MAX {
            let place = [format!("{}-{partition}", self.name), offset.to_string()];
            if !self.samples.iter().any(|sample| sample.starts_with(&place)) {
                self.samples.push(place.into_iter().chain(parts.map(shown)).collect());
            }
        }
    }

    fn add(&mut self, partition: i32, record: Run) {
        let runs = self.runs.entry(partition).or_default();
        match runs.last_mut() {
            Some(last) if last.leader_epoch == record.leader_epoch && last.last + 1 == record.first => {
                last.last = record.last
            }
            _ => runs.push(record),
        }
    }

    fn offsets(&self) -> impl Iterator<Item = (PartitionId, Offsets)> {
        let id = |partition: &i32| PartitionId { topic_id: self.id, partition: *partition };
        self.runs.iter().map(move |(partition, runs)| (id(partition), runs.iter().copied().collect()))
    }
}

/// The beginning of a key or value, on one line.
fn shown(part: RecordPart<'_>) -> String {
    match (part.text(), part.bytes) {
        (Some(text), _) => {
            let start = text
                .chars()
                .take(SHOWN_CHARS_MAX)
                .map(|letter| if letter.is_control() { ' ' } else { letter });
            start.chain(text.chars().nth(SHOWN_CHARS_MAX).map(|_| '…')).collect()
        }
        (None, Some(bytes)) => format!("({})", count(bytes.len(), "byte")),
        (None, None) => "null".to_owned(),
    }
}

impl Searcher<'_> {
    /// The records to erase, and the purges if an order has room for them.
    pub(super) fn offsets(&mut self) -> BTreeMap<PartitionId, Offsets> {
        let found: BTreeMap<_, _> = self.topics.iter().flat_map(FoundInTopic::offsets).collect();
        let mut all = found.clone();
        for (id, purge) in self.topics.iter().flat_map(|topic| &topic.purges) {
            all.insert(*id, found.get(id).map_or_else(|| purge.clone(), |offsets| offsets.union(purge)));
        }
        if all.len() <= PARTITIONS_MAX || all.len() == found.len() {
            return all;
        }
        self.notes.push("the files below the start offsets (there are too many partitions for one order; select fewer topics at a time)".to_owned());
        found
    }

    /// The named topics that lose whole keys.
    pub(super) fn compacted(&self) -> Vec<&str> {
        let loses_keys =
            |topic: &&FoundInTopic| topic.is_compacted && topic.scope.is_none() && !topic.runs.is_empty();
        self.topics.iter().filter(loses_keys).map(|topic| topic.name.as_str()).collect()
    }

    /// The found offsets for the SQL server, which looks for the calls of models that they have caused.
    pub(super) fn found_json(&self) -> Value {
        let of_topic = |topic: &FoundInTopic| -> Vec<Value> {
            let of_partition = |(partition, runs): (&i32, &Vec<Run>)| {
                let offsets: Vec<_> = runs.iter().map(|run| [run.first.0, run.last.0]).collect();
                json!({ "topic": &*topic.name, "partition": partition, "offsets": offsets })
            };
            topic.runs.iter().map(of_partition).collect()
        };
        self.topics.iter().flat_map(of_topic).collect()
    }

    /// Prints what was found. Records of a named topic that could not be decoded make the command end with status 1.
    pub(super) fn show(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        let samples: Vec<_> = self.topics.iter().flat_map(|topic| topic.samples.iter().cloned()).collect();
        if !samples.is_empty() {
            write_table(console.out(), &["PARTITION", "OFFSET", "KEY", "VALUE"], &samples)?;
            writeln!(console.out())?;
        }
        for topic in self.topics.iter().filter(|topic| topic.scope.is_none() || topic.searched > 0) {
            let FoundInTopic { name, matching, .. } = topic;
            write!(console.out(), "{name}: found {matching} of {}", count(topic.searched, "record"))?;
            if *matching > topic.samples.len() as u64 {
                write!(console.out(), " (the first {SAMPLES_MAX} are shown)")?;
            }
            let all: u64 = topic.offsets().map(|(_, offsets)| offsets.count()).sum();
            if all > *matching {
                write!(
                    console.out(),
                    ", and {} more with the same keys, since the topic is compacted",
                    all - matching
                )?;
            }
            writeln!(console.out(), ".")?;
        }
        for topic in &self.topics {
            let FoundInTopic { name, undecoded, other_case, .. } = topic;
            if *undecoded > 0 {
                let (records, first) = (count(*undecoded, "record"), topic.undecoded_samples.join(", "));
                let or_derived =
                    if topic.scope.is_some() { " or are from the result of a query" } else { "" };
                self.notes.push(format!("{records} of {name} could not be decoded{or_derived}, and may match but will stay. The first, as partition@offset: {first}"));
                if topic.scope.is_none() {
                    console.note_failure();
                }
            }
            if *other_case > 0 {
                let records = count(*other_case, "record");
                self.notes.push(format!("{records} of {name} with the id in another letter case (if that is the same person, add --ignore-case)"));
            }
        }
        if let Some(notice) =
            self.decoder.take_notice().filter(|_| self.topics.iter().any(|topic| topic.undecoded > 0))
        {
            writeln!(console.err()?, "WARNING: {notice}; use --registry to specify the schema registry.")?;
        }
        Ok(())
    }
}
