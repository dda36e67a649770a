//! Reads topics from their start to their high watermarks, with the records of open and aborted transactions.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::Decoder;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Service, Stop, write_table};
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, DescribeTopicsOptions, IsolationLevel,
    OffsetSpec, TopicDescription, TopicSelector,
};
use ottla_client::{Admin, TopicPartition};
use ottla_console::{RecordFilter, RecordPart, Verdict};
use ottla_forget::{Offsets, PartitionId, Run, is_internal};
use ottla_mirror::{Filter, count, listed};
use ottla_record::{Batches, Decompressor, LeaderEpoch, Offset, Record};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::Instant;

pub(super) const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry; by default schema.registry.url of --command-config, or port 8081 of the first server.",
);

/// How many records of a topic are shown.
const SAMPLES_MAX: usize = 10;
/// How many characters of a key or value are shown.
const SHOWN_CHARS_MAX: usize = 100;
/// The limit of a decompressed batch, as in a broker.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;
/// How long a follower may take for one fetch.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a search says where it is.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The result of a search.
#[derive(Debug)]
pub(super) struct Found {
    topics: Vec<FoundInTopic>,
    /// Why schemas could not be fetched.
    notice: Option<String>,
}

#[derive(Debug, Default)]
struct FoundInTopic {
    name: KafkaString,
    id: Uuid,
    searched: u64,
    matching: u64,
    /// The records to erase, by partition.
    runs: BTreeMap<i32, Vec<Run>>,
    /// The first of them, as rows of a table.
    samples: Vec<Vec<String>>,
    undecoded: u64,
    /// Where the first of those are.
    undecoded_samples: Vec<String>,
    /// Whether a partition starts above offset 0. Its first segment may still have earlier records, which no client can read.
    is_cut: bool,
}

/// Searches the topics whose names match.
pub(super) async fn search(
    arguments: &Arguments,
    admin: &Admin,
    pattern: &str,
    filter: &RecordFilter,
    console: &mut Console<'_>,
) -> Result<Found, Stop> {
    let registry = Service::REGISTRY.client(arguments.value(&REGISTRY)?, &arguments.client_properties()?)?;
    let (mut decoder, mut topics) = (Decoder::new(registry), Vec::new());
    for topic in selected_topics(admin, pattern, console).await? {
        let mut found = FoundInTopic { name: topic.name.clone(), id: topic.id, ..FoundInTopic::default() };
        let (is_compacted, mut keys) = (is_compacted(admin, &topic.name).await?, HashSet::new());
        let mut reader = Reader::new(admin, &topic).await?;
        reader
            .read(console, async |partition, epoch, record| {
                judge(&mut decoder, filter, record, |verdict, parts| {
                    found.note(verdict, partition, Run::of_record(record.offset, epoch), parts);
                    keys.extend(
                        record.key.filter(|_| is_compacted && verdict == Verdict::Found).map(<[u8]>::to_vec),
                    );
                })
                .await;
            })
            .await?;
        if is_compacted {
            for (broker, cause) in
                search_compacted(&mut reader, &topic, &mut decoder, filter, keys, &mut found, console).await?
            {
                writeln!(
                    console.err()?,
                    "WARNING: {} is compacted, and broker {broker} was not searched to its end: {cause}. It may keep an older value that the leader no longer has, so search again later.",
                    topic.name
                )?;
            }
        }
        topics.push(FoundInTopic { is_cut: reader.is_cut, ..found });
    }
    Ok(Found { topics, notice: decoder.take_notice() })
}

/// Adds what only followers have, since each replica compacts by itself, and all records of the found keys. Returns the brokers that
/// could not be read, with the cause.
async fn search_compacted(
    reader: &mut Reader<'_>,
    topic: &TopicDescription,
    decoder: &mut Decoder,
    filter: &RecordFilter,
    mut keys: HashSet<Vec<u8>>,
    found: &mut FoundInTopic,
    console: &mut Console<'_>,
) -> Result<BTreeMap<i32, String>, Stop> {
    // If the leader has records that cannot be decoded, the user is warned already.
    let (is_warned, mut undecoded) = (found.undecoded > 0, HashSet::new());
    let mut unread = reader
        .read_followers(topic, async |partition, epoch, record| {
            let run = Run::of_record(record.offset, epoch);
            judge(decoder, filter, record, |verdict, parts| match verdict {
                Verdict::Found => {
                    found.add(partition, run);
                    found.add_sample(partition, record.offset, parts);
                    keys.extend(record.key.map(<[u8]>::to_vec));
                }
                Verdict::Undecoded if !is_warned && undecoded.insert((partition, record.offset)) => {
                    found.note(verdict, partition, run, parts);
                }
                Verdict::Undecoded | Verdict::Other => {}
            })
            .await;
        })
        .await?;
    if !keys.is_empty() {
        // Otherwise an older value of the key would count again. It may be in another partition, if partitions were added.
        let mut add = async |partition, epoch, record: &Record<'_>| {
            if record.key.is_some_and(|key| keys.contains(key)) {
                found.add(partition, Run::of_record(record.offset, epoch));
                let parts = [record.key, record.value].map(|bytes| RecordPart { bytes, decoded: None });
                found.add_sample(partition, record.offset, parts);
            }
        };
        reader.read(console, &mut add).await?;
        unread.extend(reader.read_followers(topic, &mut add).await?);
    }
    Ok(unread)
}

async fn selected_topics(
    admin: &Admin,
    pattern: &str,
    console: &mut Console<'_>,
) -> Result<Vec<TopicDescription>, Stop> {
    let filter = Filter::new(Some(pattern), None).map_err(Stop::Usage)?;
    let all = admin.list_topics().await.context("cannot list the topics")?;
    let matching = all.into_iter().filter(|topic| filter.selects(&topic.name));
    let (internal, topics): (Vec<_>, Vec<_>) =
        matching.partition(|topic| topic.is_internal || is_internal(&topic.name));
    let names = listed(internal.iter().map(|topic| &topic.name));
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
    let names: Vec<_> = topics.into_iter().map(|topic| TopicSelector::Name(topic.name)).collect();
    let described = admin.describe_topics(&names, DescribeTopicsOptions::default()).await;
    let described = described.and_then(|topics| topics.into_values().collect::<Result<_, _>>());
    Ok(described.context("cannot describe the topics")?)
}

async fn is_compacted(admin: &Admin, topic: &KafkaString) -> anyhow::Result<bool> {
    let resources = [ConfigResource::new(ConfigResourceType::Topic, topic.clone())];
    let mut configs = admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await;
    let entries =
        configs.remove(&resources[0]).unwrap_or_else(|| Err(ErrorCode::UnknownTopicOrPartition.into()));
    let entries = entries.with_context(|| format!("cannot read the cleanup.policy of {topic}"))?;
    let policy =
        entries.iter().find(|entry| entry.name == "cleanup.policy").and_then(|entry| entry.value.as_ref());
    Ok(policy.is_some_and(|policy| policy.contains("compact")))
}

/// Gives `take` the verdict on a record, with its key and value as their schemas decode them.
async fn judge(
    decoder: &mut Decoder,
    filter: &RecordFilter,
    record: &Record<'_>,
    take: impl FnOnce(Verdict, [RecordPart<'_>; 2]),
) {
    let mut text = async |bytes: Option<&[u8]>, name: &[u8]| {
        let header = record.headers.iter().find(|header| header.key == name).and_then(|header| header.value);
        decoder.text(bytes?, header).await
    };
    let (key, value) =
        (text(record.key, b"__key_schema_id").await, text(record.value, b"__value_schema_id").await);
    let key = RecordPart { bytes: record.key, decoded: key.as_deref() };
    let value = RecordPart { bytes: record.value, decoded: value.as_deref() };
    let headers = record.headers.iter().flat_map(|header| [Some(header.key), header.value]);
    take(filter.judge(key, value, &headers.flatten().collect::<Vec<_>>()), [key, value]);
}

/// Reads a topic up to the high watermarks that it had at first.
struct Reader<'a> {
    admin: &'a Admin,
    ends: BTreeMap<TopicPartition, Offset>,
    decompressor: Decompressor,
    progress_due: Instant,
    is_cut: bool,
}

impl<'a> Reader<'a> {
    async fn new(admin: &'a Admin, topic: &TopicDescription) -> anyhow::Result<Self> {
        let partitions =
            topic.partitions.iter().map(|partition| TopicPartition::new(topic.name.clone(), partition.index));
        let ends = offsets(admin, partitions, OffsetSpec::Latest).await?;
        let decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
        Ok(Self {
            admin,
            ends,
            decompressor,
            progress_due: Instant::now() + PROGRESS_INTERVAL,
            is_cut: false,
        })
    }

    /// Calls `visit` with each record, its partition, and the leader epoch of its batch.
    async fn read(
        &mut self,
        console: &mut Console<'_>,
        mut visit: impl AsyncFnMut(i32, LeaderEpoch, &Record<'_>),
    ) -> Result<(), Stop> {
        for (partition, mut next) in
            offsets(self.admin, self.ends.keys().cloned(), OffsetSpec::Earliest).await?
        {
            let end = self.ends[&partition];
            self.is_cut |= next > Offset(0);
            while next < end {
                if Instant::now() >= self.progress_due {
                    writeln!(console.err()?, "Searching {partition}: at offset {next} of {end}")?;
                    self.progress_due = Instant::now() + PROGRESS_INTERVAL;
                }
                let from = next;
                let failed = || format!("cannot read {partition} at offset {from}, so nothing is erased");
                let bytes = match self.admin.fetch_batches(&partition, from).await {
                    // Retention may have deleted the records meanwhile.
                    Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                        next =
                            offsets(self.admin, [partition.clone()], OffsetSpec::Earliest).await?[&partition];
                        Default::default()
                    }
                    bytes => bytes.with_context(failed)?,
                };
                next = self.visit_batches(&partition, &bytes, next, &mut visit).await.with_context(failed)?;
                if next <= from {
                    return Err(anyhow!("the leader has no whole batch there").context(failed()).into());
                }
            }
        }
        Ok(())
    }

    /// The same for all followers. Returns the brokers that could not be read, with the cause.
    async fn read_followers(
        &mut self,
        topic: &TopicDescription,
        mut visit: impl AsyncFnMut(i32, LeaderEpoch, &Record<'_>),
    ) -> anyhow::Result<BTreeMap<i32, String>> {
        let starts = offsets(self.admin, self.ends.keys().cloned(), OffsetSpec::Earliest).await?;
        let mut unread = BTreeMap::new();
        for described in &topic.partitions {
            let partition = TopicPartition::new(topic.name.clone(), described.index);
            for &broker in described.replicas.iter().filter(|broker| described.leader != Some(**broker)) {
                if described.offline.contains(&broker) {
                    unread.insert(broker, "it is down".to_owned());
                }
                let mut next = starts[&partition];
                while next < self.ends[&partition] && !unread.contains_key(&broker) {
                    let deadline = Instant::now() + FOLLOWER_TIMEOUT;
                    let read = match self.admin.fetch_batches_at(broker, &partition, next, deadline).await {
                        Ok(bytes) => self.visit_batches(&partition, &bytes, next, &mut visit).await,
                        Err(error) => Err(error.into()),
                    };
                    match read {
                        Ok(end) if end > next => next = end,
                        // Its high watermark is a moment behind the leader's.
                        Ok(_) if described.in_sync.contains(&broker) => break,
                        Ok(_) => drop(unread.insert(broker, format!("{partition} is not in sync"))),
                        Err(error) => drop(unread.insert(broker, format!("{partition}: {error:#}"))),
                    }
                }
            }
        }
        Ok(unread)
    }

    /// Returns the offset after the last whole batch, at least `next`.
    async fn visit_batches(
        &mut self,
        partition: &TopicPartition,
        bytes: &[u8],
        mut next: Offset,
        visit: &mut impl AsyncFnMut(i32, LeaderEpoch, &Record<'_>),
    ) -> anyhow::Result<Offset> {
        // The last batch may be incomplete. If another one is damaged, the next fetch begins with it.
        for batch in Batches::new(bytes).map_while(Result::ok) {
            batch.verify()?;
            next = next.max(batch.next_offset());
            if batch.attributes.is_control() {
                continue;
            }
            for record in batch.records(&mut self.decompressor)? {
                visit(partition.partition, batch.partition_leader_epoch, &record?).await;
            }
        }
        Ok(next)
    }
}

async fn offsets(
    admin: &Admin,
    partitions: impl IntoIterator<Item = TopicPartition>,
    spec: OffsetSpec,
) -> anyhow::Result<BTreeMap<TopicPartition, Offset>> {
    let wanted = partitions.into_iter().map(|partition| (partition, spec)).collect();
    let mut offsets = BTreeMap::new();
    for (partition, listed) in admin.list_offsets(wanted, IsolationLevel::ReadUncommitted).await {
        let offset = listed.and_then(|listed| match listed.offset {
            offset if offset.is_some() => Ok(offset),
            _ => Err(ErrorCode::OffsetNotAvailable.into()),
        });
        let offset = offset
            .with_context(|| format!("cannot read the offsets of {partition}, so nothing is erased"))?;
        offsets.insert(partition, offset);
    }
    Ok(offsets)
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

impl Found {
    /// The records to erase.
    pub(super) fn offsets(&self) -> BTreeMap<PartitionId, Offsets> {
        self.topics.iter().flat_map(FoundInTopic::offsets).collect()
    }

    /// Prints what was found. Records that could not be decoded make the command end with status 1.
    pub(super) fn show(&self, console: &mut Console<'_>) -> Result<(), Stop> {
        let samples: Vec<_> = self.topics.iter().flat_map(|topic| topic.samples.iter().cloned()).collect();
        if !samples.is_empty() {
            write_table(console.out(), &["PARTITION", "OFFSET", "KEY", "VALUE"], &samples)?;
            writeln!(console.out())?;
        }
        for topic in &self.topics {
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
        if samples.is_empty() {
            let hint = "Nothing matches. Check the spelling of topics and paths; the items of a list need [*], as in items[*].id=42.";
            writeln!(console.err()?, "{hint}")?;
        }
        let cut: Vec<_> = self.topics.iter().filter(|topic| topic.is_cut).map(|topic| &topic.name).collect();
        if !cut.is_empty() {
            writeln!(
                console.err()?,
                "Records below the start offsets of {} cannot be searched. Some may stay on disk until retention deletes their segment.",
                listed(cut)
            )?;
        }
        let mut undecoded = self.topics.iter().filter(|topic| topic.undecoded > 0).peekable();
        let notice = self.notice.as_ref().filter(|_| undecoded.peek().is_some());
        for topic in undecoded {
            let (records, first) = (count(topic.undecoded, "record"), topic.undecoded_samples.join(", "));
            writeln!(
                console.err()?,
                "WARNING: {records} of {} could not be decoded, and may match but will stay. The first, as partition@offset: {first}",
                topic.name
            )?;
            console.note_failure();
        }
        if let Some(notice) = notice {
            writeln!(console.err()?, "WARNING: {notice}; --registry names the schema registry.")?;
        }
        Ok(())
    }
}
