//! Which offsets lie in tiered storage and which on the brokers' disks, and what fails there.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_tiered::report::{Problem, TierReport, TieredPartition};

use super::concern::{Concern, Moment, count, grouped, names};

/// A broker reports no more problems than these.
const PROBLEMS_MAX: usize = 100;

/// What the brokers report about tiered storage. Apache Kafka, and a broker without a store, report nothing.
#[derive(Debug, Clone, Default)]
pub struct Tiers {
    /// The addresses of the stores, such as `s3://logs/prod`. Usually all brokers have the same one.
    pub stores: BTreeSet<String>,
    /// The tiered partitions whose leader has reported.
    pub partitions: BTreeMap<TopicPartition, PartitionTiers>,
    failures: Vec<StoreFailure>,
}

/// Where the records of a partition lie. Offsets from `local_start` to `remote_end` are in both places.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PartitionTiers {
    /// The start offset.
    pub start: i64,
    /// The first offset on the leader's disk.
    pub local_start: i64,
    /// The offset behind the last one in the store; `start` if none is there.
    pub remote_end: i64,
    /// The end offset.
    pub end: i64,
    /// Bytes in the store, before compression, if they are known.
    pub remote_bytes: Option<i64>,
    /// Number and bytes of the rolled segments that are not copied yet, if they are known.
    pub waiting: Option<(i32, i64)>,
}

/// One cause for which an action fails, on any number of partitions and brokers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreFailure {
    /// When the first of them began, in milliseconds since 1970.
    pub since_ms: i64,
    action: String,
    store: String,
    /// The message of that first one.
    message: String,
    partitions: BTreeSet<TopicPartition>,
    brokers: BTreeSet<i32>,
    /// Whether a broker may have left out further partitions.
    is_cut: bool,
}

impl Tiers {
    /// Adds the report of a broker.
    pub fn add(&mut self, broker: i32, report: &TierReport) {
        self.stores.insert(report.store.as_str().to_owned());
        for led in &report.partitions {
            self.partitions.insert(TopicPartition::new(led.topic.as_str(), led.partition), led.into());
        }
        for problem in &report.problems {
            let failure = self.failure_like(&report.store, problem);
            if problem.since_ms < failure.since_ms {
                (failure.since_ms, failure.message) = (problem.since_ms, problem.message.as_str().to_owned());
            }
            if problem.partition >= 0 {
                failure.partitions.insert(TopicPartition::new(problem.topic.as_str(), problem.partition));
            }
            failure.brokers.insert(broker);
            failure.is_cut |= report.problems.len() >= PROBLEMS_MAX;
        }
        self.failures.sort_by_key(|failure| failure.since_ms);
    }

    /// What fails at the moment, oldest first; with a topic, only what may concern that.
    pub fn failures<'a>(&'a self, topic: Option<&'a str>) -> impl Iterator<Item = &'a StoreFailure> {
        self.failures.iter().filter(move |failure| topic.is_none_or(|topic| failure.may_concern(topic)))
    }

    /// The bytes of each topic in the store.
    pub fn remote_bytes(&self) -> BTreeMap<&str, i64> {
        let mut topics = BTreeMap::new();
        for (partition, tiers) in &self.partitions {
            *topics.entry(partition.topic.as_str()).or_default() += tiers.remote_bytes.unwrap_or_default();
        }
        topics
    }

    /// Why a read of this offset may not arrive; none if the leader has it on its disk.
    pub(crate) fn delay(&self, partition: &TopicPartition, offset: i64) -> Option<String> {
        self.partitions.get(partition).filter(|tiers| offset < tiers.local_start)?;
        // A store that is away has often failed a copy before a read has had the time to fail.
        let of_reads = self
            .failures
            .iter()
            .find(|failure| failure.action == "read" && failure.partitions.contains(partition));
        let failure = of_reads.or_else(|| self.failures.iter().find(|failure| failure.action == "copy"));
        let stores = names(&self.stores.iter().collect::<Vec<_>>());
        Some(match failure {
            Some(failure) => format!("older messages are only in {stores}, which fails: {}", failure.cause()),
            None => format!("older messages are only in {stores}, which has not sent them in time"),
        })
    }

    fn failure_like(&mut self, store: &str, problem: &Problem) -> &mut StoreFailure {
        let is_like = |known: &StoreFailure| {
            known.action == problem.action.as_str()
                && known.store == store
                // Each gap has its own offsets.
                && (known.action != "list" || known.message == problem.message.as_str())
                && without_digits(known.cause()).eq(without_digits(cause(&problem.message)))
        };
        let index = self.failures.iter().position(is_like).unwrap_or_else(|| {
            self.failures.push(StoreFailure {
                since_ms: problem.since_ms,
                action: problem.action.as_str().to_owned(),
                store: store.to_owned(),
                message: problem.message.as_str().to_owned(),
                partitions: BTreeSet::new(),
                brokers: BTreeSet::new(),
                is_cut: false,
            });
            self.failures.len() - 1
        });
        &mut self.failures[index]
    }
}

/// The end of a message, where the store's own words are. What stands before them names an object, and so differs by partition.
fn cause(message: &str) -> &str {
    let last = message.rsplit(": ").map(str::trim).find(|part| !part.is_empty());
    // Advice may follow the cause.
    last.and_then(|part| part.split(". ").next()).unwrap_or(message).trim_end_matches('.')
}

/// Offsets and seconds differ by partition, too.
fn without_digits(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter(|character| !character.is_ascii_digit())
}

impl From<&TieredPartition> for PartitionTiers {
    fn from(led: &TieredPartition) -> Self {
        Self {
            remote_bytes: Some(led.remote_bytes),
            waiting: Some((led.waiting_segments, led.waiting_bytes)),
            ..Self::of_offsets(led.log_start..led.high_watermark, led.local_start, led.copied_end)
        }
    }
}

impl PartitionTiers {
    /// The offsets may be from different moments. `remote_end` is 0 or less if nothing is copied.
    pub(crate) fn of_offsets(all: std::ops::Range<i64>, local_start: i64, remote_end: i64) -> Self {
        let (start, end) = (all.start, all.end.max(all.start));
        let local_start = local_start.clamp(start, end);
        // What has left the disk is in the store, also if a new leader does not know yet how far it has copied.
        Self { start, local_start, remote_end: remote_end.clamp(local_start, end), end, ..Self::default() }
    }

    /// `remote 0 to 812,000 · local from 790,000 · 2 segments wait`.
    pub fn text(&self) -> String {
        let remote = if self.remote_end > self.start {
            format!("remote {} to {}", grouped(self.start), grouped(self.remote_end - 1))
        } else {
            "nothing remote".to_owned()
        };
        let waiting = match self.waiting {
            Some((segments @ 1.., _)) => {
                format!(" · {}", count(segments.unsigned_abs() as usize, "segment waits", "segments wait"))
            }
            _ => String::new(),
        };
        format!("{remote} · local from {}{waiting}", grouped(self.local_start))
    }
}

impl StoreFailure {
    /// `Copying to s3://logs has failed since 12:04: access denied`, with the time of [`Self::since_ms`] as the reader's clock shows it.
    pub fn headline(&self, since: &str) -> String {
        let store = &self.store;
        let what = match self.action.as_str() {
            "list" => return self.message.clone(),
            "keep" => {
                return format!(
                    "A disk ran out of space at {since}, so segments that are in {store} were deleted from the disk early."
                );
            }
            "resume" => format!("Comparing a new leader's log with {store}"),
            "copy" => format!("Copying to {store}"),
            "read" => format!("Reading from {store}"),
            "delete" => format!("Deleting from {store}"),
            "erase" => format!("Erasing records in {store}"),
            "metadata" => format!("Access to the topic {}", ottla_tiered::METADATA_TOPIC),
            _ => format!("Tiered storage in {store}"),
        };
        format!("{what} has failed since {since}: {}", self.cause())
    }

    /// Whether it keeps segments from leaving the disks.
    pub(crate) fn holds_segments(&self) -> bool {
        matches!(self.action.as_str(), "copy" | "metadata" | "resume")
    }

    /// What follows from it, and for which partitions and brokers.
    pub fn effect(&self) -> String {
        let effect = match self.action.as_str() {
            "copy" => "Segments stay on the disks until they are copied, so the disks fill. ",
            "read" => {
                "Consumers of offsets that are only in remote storage must wait; other consumers are not delayed. "
            }
            "delete" => "Expired segments remain in remote storage. ",
            "erase" => "Records that ottla forget should erase remain in remote storage. ",
            "metadata" => "Copying, deleting and reading remote segments may fail in the meantime. ",
            "resume" => {
                "Clients must wait, because new records would hide records in remote storage. First restore access to remote storage, and \
                 bring back the replicas of __remote_log_metadata or lower that topic's min.insync.replicas: this loses no data. As a \
                 last resort, which can lose records in remote storage, briefly set \
                 remote.log.copy.disable=true,local.retention.ms=-2,local.retention.bytes=-2. "
            }
            _ => "",
        };
        let brokers: Vec<_> = self.brokers.iter().collect();
        let brokers =
            format!("{} {}", if brokers.len() == 1 { "broker" } else { "brokers" }, names(&brokers));
        let partitions = names(&self.partitions.iter().collect::<Vec<_>>());
        let at_least = if self.is_cut { "at least " } else { "" };
        if self.action == "list" {
            return format!(
                "Rebuild the list of remote segments with the configuration file of {brokers}: ottla recover tiers --config FILE. If \
                 remote storage also lacks the records, use delete-records so that consumers can continue after them."
            );
        }
        if self.action == "keep" {
            return format!(
                "All records can still be read, but producers pause each time. Lower local.retention.bytes or local.retention.ms for \
                 {at_least}{partitions}, or enlarge the disk of {brokers}."
            );
        }
        if partitions.is_empty() {
            return format!("{effect}The operation is retried on {brokers}.");
        }
        format!("{effect}The operation is retried on {brokers}, for {at_least}{partitions}.")
    }

    /// The whole message of the first failure, unless the headline has all of it.
    pub fn details(&self) -> Option<&str> {
        Some(self.message.as_str())
            .filter(|message| self.action != "list" && message.trim_end_matches('.') != self.cause())
    }

    pub(crate) fn concern(&self, now_ms: i64) -> Concern {
        let since = Moment::new(self.since_ms, now_ms);
        let (text, mut remedy) = (self.headline(&since.text), self.effect());
        // `top` shows no details, so it needs their advice here.
        if let Some((_, advice)) = self.message.rsplit_once(&format!("{}. ", self.cause())) {
            remedy = format!("{remedy} {}.", advice.trim_end_matches('.'));
        }
        Concern {
            is_urgent: matches!(self.action.as_str(), "read" | "list" | "resume"),
            since: text.contains(&since.text).then_some(since),
            details: self.details().map(str::to_owned),
            ..Concern::mild(text, remedy)
        }
    }

    fn cause(&self) -> &str {
        cause(&self.message)
    }

    fn may_concern(&self, topic: &str) -> bool {
        self.action == "metadata"
            || self.is_cut
            || self.partitions.iter().any(|partition| partition.topic.as_str() == topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(action: &str, partition: i32, since_ms: i64, message: &str) -> Problem {
        Problem {
            action: action.into(),
            topic: "orders".into(),
            partition,
            since_ms,
            message: message.into(),
        }
    }

    fn denied(partition: i32, since_ms: i64) -> Problem {
        let message =
            format!("cannot write s3://logs/orders-x/{partition}/a.log: AccessDenied: Access Denied.");
        problem("copy", partition, since_ms, &message)
    }

    fn reported(brokers: Vec<Vec<Problem>>) -> Tiers {
        let mut tiers = Tiers::default();
        for (broker, problems) in (1..).zip(brokers) {
            let led = TieredPartition {
                topic: "orders".into(),
                local_start: 50,
                copied_end: 60,
                high_watermark: 70,
                ..TieredPartition::default()
            };
            let report = TierReport {
                store: "s3://logs".into(),
                problems,
                partitions: vec![led],
                ..TierReport::default()
            };
            tiers.add(broker, &report);
        }
        tiers
    }

    #[test]
    fn one_cause_on_many_partitions_is_one_warning() {
        let noon = 12 * 3_600_000;
        let tiers = reported(vec![vec![denied(0, noon + 300_000)], vec![denied(1, noon + 240_000)]]);
        let [failure] = &tiers.failures[..] else { panic!("{tiers:?}") };
        let concern = failure.concern(noon + 600_000);
        assert_eq!(concern.text, "Copying to s3://logs has failed since 12:04 UTC: Access Denied");
        assert!(concern.remedy.ends_with("on brokers 1, 2, for orders-0, orders-1."), "{}", concern.remedy);
        assert!(concern.details.is_some_and(|details| details.contains("orders-x/1/a.log")));
        assert_eq!((tiers.failures(Some("orders")).count(), tiers.failures(Some("other")).count()), (1, 0));
    }

    #[test]
    fn other_actions_and_causes_stay_apart() {
        let slow = |action, partition| {
            problem(action, partition, 0, &format!("s3://logs has not answered a request for 1{partition} s"))
        };
        let tiers = reported(vec![vec![denied(0, 0), slow("copy", 1), slow("copy", 2), slow("read", 1)]]);
        let partitions: Vec<usize> = tiers.failures(None).map(|failure| failure.partitions.len()).collect();
        assert_eq!(partitions, [1, 2, 1]);
    }

    #[test]
    fn store_is_blamed_only_for_offsets_that_have_left_the_disk() {
        let (tiers, partition) = (reported(vec![vec![denied(0, 0)]]), TopicPartition::new("orders", 0));
        let blamed = "older messages are only in s3://logs, which fails: Access Denied";
        assert_eq!(tiers.delay(&partition, 49).as_deref(), Some(blamed));
        assert_eq!(tiers.delay(&partition, 50), None);
    }

    #[test]
    fn text_of_a_partition() {
        let tiers = PartitionTiers::of_offsets(0..900_000, 790_000, 812_001);
        let waiting = PartitionTiers { waiting: Some((2, 1)), ..tiers };
        assert_eq!(waiting.text(), "remote 0 to 812,000 · local from 790,000 · 2 segments wait");
        assert_eq!(PartitionTiers::of_offsets(7..9, 7, -1).text(), "nothing remote · local from 7");
        assert_eq!(PartitionTiers::of_offsets(7..9, 0, 5).text(), "nothing remote · local from 7");
        assert_eq!(PartitionTiers::of_offsets(0..9, 5, -1).text(), "remote 0 to 4 · local from 5");
    }

    #[test]
    fn early_removal_holds_no_segments() {
        let holds = |action| {
            reported(vec![vec![problem(action, 0, 0, "")]])
                .failures(None)
                .any(|failure| failure.holds_segments())
        };
        assert_eq!(["copy", "keep"].map(holds), [true, false]);
    }

    #[test]
    fn each_gap_is_named_with_the_command_that_closes_it() {
        let gap = |partition| {
            problem("list", partition, 0, &format!("orders-{partition} cannot read offsets 0 to 9."))
        };
        let concerns: Vec<_> =
            reported(vec![vec![gap(0), gap(1)]]).failures(None).map(|failure| failure.concern(0)).collect();
        assert_eq!(concerns[1].text, "orders-1 cannot read offsets 0 to 9.");
        assert!(
            concerns[1].is_urgent
                && concerns[1].remedy.contains("broker 1: ottla recover tiers --config FILE. ")
        );
    }

    #[test]
    fn waiting_leader_gets_the_harmless_advice_first() {
        let effect = reported(vec![vec![problem("resume", 0, 0, "no list")]]).failures[0].effect();
        let steps = ["min.insync.replicas", "can lose records", "remote.log.copy.disable"];
        assert!(steps.map(|step| effect.find(step).unwrap()).is_sorted(), "{effect}");
    }
}
