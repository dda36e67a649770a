//! A cluster as its operator sees it: through tools, kcat and its directories.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::Node;
use ottla_rival::files::{files, log_of};
use serde_json::{Value, json};

use super::eventually;
use crate::process::{Output, TIMEOUT, execute, execute_ok};
use crate::test_bed::TestBed;

/// The addresses and directories of a cluster. It does not borrow the nodes, so they can be killed meanwhile.
pub(super) struct Site<'a> {
    pub(super) bed: &'a TestBed,
    pub(super) bootstrap: String,
    /// The log directory of each node.
    pub(super) data: Vec<PathBuf>,
    /// For other files.
    pub(super) dir: PathBuf,
}

/// A committed record. A null key or value is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) key: String,
    pub(super) value: String,
}

/// The records of each partition that has some.
pub(super) type Records = BTreeMap<u32, Vec<Record>>;

impl<'a> Site<'a> {
    pub(super) fn of(bed: &'a TestBed, nodes: &[Node<'_>]) -> Self {
        Self {
            bed,
            bootstrap: nodes.iter().map(Node::bootstrap).collect::<Vec<_>>().join(","),
            data: nodes.iter().map(Node::data).collect(),
            dir: nodes[0].dir().to_owned(),
        }
    }

    pub(super) fn of_one(bed: &'a TestBed, node: &Node<'_>) -> Self {
        Self::of(bed, std::slice::from_ref(node))
    }

    /// `ottla` with these words, for this cluster.
    pub(super) fn command(&self, words: &str) -> Command {
        let (tool, options) = words.split_at(words.find(" --").unwrap_or(words.len()));
        let mut ottla = Command::new(&self.bed.pair.ottla);
        ottla.args(tool.split_whitespace()).args(["--bootstrap-server", &self.bootstrap]);
        if tool.starts_with("mirror ") {
            // On a busy machine a node may take longer to answer than the default allows.
            ottla.args(["--timeout", "30s"]);
        }
        ottla.args(options.split_whitespace());
        ottla
    }

    /// Runs it, whether it fails or not.
    pub(super) fn attempt(&self, words: &str) -> anyhow::Result<Output> {
        execute(self.command(words), "", TIMEOUT)
    }

    /// Runs it and returns what it prints.
    pub(super) fn run(&self, words: &str) -> anyhow::Result<String> {
        Ok(self.attempt(words)?.ok()?.stdout)
    }

    /// Creates a topic, and waits until its partitions have leaders.
    pub(super) fn create(&self, topic: &str, options: &str) -> anyhow::Result<()> {
        // The brokers of a new cluster listen before all of them are registered.
        eventually(|| self.run(&format!("topics --create --if-not-exists --topic {topic} {options}")))?;
        eventually(|| self.ends(topic)).map(drop)
    }

    /// Writes a record for each number, by an idempotent producer.
    pub(super) fn write(&self, topic: &str, partition: u32, numbers: Range<i64>) -> anyhow::Result<()> {
        let lines: String = numbers.map(|number| format!("{number}\n")).collect();
        self.write_lines(topic, &format!("-p {partition} -X enable.idempotence=true"), &lines)
    }

    /// Writes a record for each line, with these options of kcat.
    pub(super) fn write_lines(&self, topic: &str, options: &str, lines: &str) -> anyhow::Result<()> {
        let mut kcat = self.bed.kcat.command();
        kcat.args(["-b", &self.bootstrap, "-P", "-t", topic, "-X", "linger.ms=50"]);
        kcat.args(options.split_whitespace());
        execute_ok(kcat, lines).map(drop)
    }

    /// The committed records of a topic.
    pub(super) fn read(&self, topic: &str) -> anyhow::Result<Records> {
        let mut records = Records::new();
        for line in self.bed.committed_as("%p %o %T %k %s\\n", &self.bootstrap, topic)?.lines() {
            let fields: Vec<&str> = line.splitn(5, ' ').collect();
            let [partition, offset, timestamp, key, value] = fields[..] else {
                anyhow::bail!("kcat printed {line:?}");
            };
            records.entry(partition.parse()?).or_default().push(Record {
                offset: offset.parse()?,
                timestamp: timestamp.parse()?,
                key: key.to_owned(),
                value: value.to_owned(),
            });
        }
        Ok(records)
    }

    /// Fails unless the committed records of a partition are these numbers.
    pub(super) fn must_hold(
        &self,
        topic: &str,
        partition: u32,
        numbers: impl IntoIterator<Item = i64>,
    ) -> anyhow::Result<()> {
        let records = self.read(topic)?.remove(&partition).unwrap_or_default();
        must_be_numbers(&records, numbers).with_context(|| format!("{topic}-{partition}"))
    }

    /// The end offset of each partition.
    pub(super) fn ends(&self, topic: &str) -> anyhow::Result<Vec<i64>> {
        self.offsets(topic, "latest")
    }

    /// The log start offset of each partition.
    pub(super) fn starts(&self, topic: &str) -> anyhow::Result<Vec<i64>> {
        self.offsets(topic, "earliest")
    }

    fn offsets(&self, topic: &str, time: &str) -> anyhow::Result<Vec<i64>> {
        let said = self.attempt(&format!("get-offsets --topic {topic} --time {time}"))?.ok()?;
        // The tool skips partitions without a leader.
        ensure!(said.stderr.is_empty() && !said.stdout.is_empty(), "no offsets of {topic}: {}", said.stderr);
        said.stdout.lines().map(|line| Ok(line.rsplit(':').next().unwrap_or_default().parse()?)).collect()
    }

    /// The committed offsets of a group by topic and partition.
    pub(super) fn committed(&self, group: &str) -> anyhow::Result<BTreeMap<(String, u32), i64>> {
        let said = self.run(&format!("consumer-groups --describe --group {group}"))?;
        let row = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
            [name, topic, partition, offset, ..] if name == group => {
                Some(((topic.to_owned(), partition.parse().ok()?), offset.parse().ok()?))
            }
            _ => None,
        };
        let offsets: BTreeMap<_, _> = said.lines().filter_map(row).collect();
        ensure!(!offsets.is_empty(), "{group} has no offsets:\n{said}");
        Ok(offsets)
    }

    /// Commits an offset for the first partition of a topic.
    pub(super) fn commit(&self, group: &str, topic: &str, offset: i64) -> anyhow::Result<()> {
        let reset = format!("--reset-offsets --group {group} --topic {topic}:0 --to-offset {offset}");
        eventually(|| {
            self.run(&format!("consumer-groups {reset} --execute"))?;
            self.must_have_committed(group, topic, offset)
        })
    }

    pub(super) fn must_have_committed(&self, group: &str, topic: &str, offset: i64) -> anyhow::Result<()> {
        let offsets = self.committed(group)?;
        ensure!(
            offsets.get(&(topic.to_owned(), 0)) == Some(&offset),
            "{group} has {offsets:?}, not {offset}"
        );
        Ok(())
    }

    /// Deletes the records of the first partition that are before `offset`.
    pub(super) fn delete_records(&self, topic: &str, offset: i64) -> anyhow::Result<()> {
        let file = self.dir.join("delete-records.json");
        let partitions = json!([{"topic": topic, "partition": 0, "offset": offset}]);
        std::fs::write(&file, json!({"version": 1, "partitions": partitions}).to_string())?;
        let mut delete = self.command("delete-records --offset-json-file");
        delete.arg(file);
        let said = execute_ok(delete, "")?.stdout;
        ensure!(said.contains(&format!("low_watermark: {offset}")), "delete-records printed {said}");
        Ok(())
    }

    /// Runs a check of `mirroring.py` on this cluster, with these variables.
    pub(super) fn python(&self, check: &str, variables: &[(&str, &str)]) -> anyhow::Result<String> {
        let mut python = self.bed.python("mirroring");
        python.args([&self.bootstrap, check]).envs(variables.iter().copied());
        Ok(execute_ok(python, "")?.stdout)
    }

    /// Starts a mirror of `source` here.
    pub(super) fn follow(&self, source: &Site<'_>, mirror: &str, options: &str) -> anyhow::Result<()> {
        eventually(|| self.must_have_all_brokers())?;
        self.run(&format!("mirror start {mirror} --from {} {options} --yes", source.bootstrap)).map(drop)
    }

    pub(super) fn must_have_all_brokers(&self) -> anyhow::Result<()> {
        let said = self.run("broker-api-versions")?;
        ensure!(said.matches("(id: ").count() == self.data.len(), "not all brokers are registered");
        Ok(())
    }

    /// All mirrors, as `ottla mirror status` shows them.
    pub(super) fn mirrors(&self) -> anyhow::Result<Vec<Value>> {
        let said = self.run("mirror status --json")?;
        let status: Value = serde_json::from_str(&said).with_context(|| format!("status printed {said}"))?;
        status["mirrors"].as_array().cloned().with_context(|| format!("no mirrors in {status}"))
    }

    /// The status of a mirrored topic.
    pub(super) fn status(&self, topic: &str) -> anyhow::Result<Value> {
        let mirrors = self.mirrors()?;
        let mut topics = mirrors.iter().filter_map(|mirror| mirror["topics"].as_array()).flatten();
        let status = topics.find(|status| status["name"] == topic).cloned();
        status.with_context(|| format!("{topic} is not in {}", json!(mirrors)))
    }

    /// Waits until a topic has this state, and returns the status of its partitions.
    pub(super) fn until_state(&self, topic: &str, state: &str) -> anyhow::Result<Value> {
        eventually(|| {
            let status = self.status(topic)?;
            ensure!(status["state"] == state, "{topic} is not {state}: {status}");
            Ok(status["partitions"].clone())
        })
    }

    /// Waits until a topic has the end offsets of `source`.
    pub(super) fn until_caught_up(&self, source: &Site<'_>, topic: &str) -> anyhow::Result<()> {
        let caught_up = eventually(|| {
            let (here, there) = (self.ends(topic)?, source.ends(topic)?);
            ensure!(here == there, "{topic} ends at {here:?}, at the source at {there:?}");
            Ok(())
        });
        caught_up.with_context(|| format!("{:?}", self.mirrors().map(|mirrors| json!(mirrors).to_string())))
    }

    /// Waits until every replica here has the same bytes as the first replica of `source`.
    pub(super) fn until_same_bytes(&self, source: &Site<'_>, topic: &str) -> anyhow::Result<()> {
        eventually(|| {
            for partition in 0..source.ends(topic)?.len() as u32 {
                let (replicas, originals) =
                    (self.replicas(topic, partition), source.replicas(topic, partition));
                ensure!(replicas.len() >= originals.len(), "{topic}-{partition} is only in {replicas:?}");
                let there =
                    log_of(originals.first().context("the source has no replica")?, topic, partition)?;
                ensure!(!there.is_empty(), "{topic}-{partition} is empty at the source");
                for data in replicas {
                    let here = log_of(data, topic, partition)?;
                    ensure!(
                        here == there,
                        "{} has {} bytes of {topic}-{partition}, the source {}; they part at {:?}",
                        data.display(),
                        here.len(),
                        there.len(),
                        here.iter().zip(&there).position(|(here, there)| here != there)
                    );
                }
            }
            Ok(())
        })
    }

    /// The log directories that have a partition.
    fn replicas(&self, topic: &str, partition: u32) -> Vec<&PathBuf> {
        self.data.iter().filter(|data| data.join(format!("{topic}-{partition}")).exists()).collect()
    }

    /// Fails unless consumers get the same committed records from both clusters.
    pub(super) fn must_read_as(&self, source: &Site<'_>, topic: &str) -> anyhow::Result<()> {
        must_be_equal(&self.read(topic)?, &source.read(topic)?).with_context(|| topic.to_owned())
    }

    /// Accepts the cut of a topic, and returns the values that it has saved, by partition.
    pub(super) fn accept_cut(&self, mirror: &str, topic: &str) -> anyhow::Result<BTreeMap<u32, Vec<i64>>> {
        let dir = self.dir.join(format!("cut-{mirror}-{topic}"));
        let mut accept = self.command(&format!("mirror accept-cut {mirror} {topic} --yes --save-to"));
        accept.arg(&dir);
        execute_ok(accept, "")?;
        let mut saved = BTreeMap::<u32, Vec<i64>>::new();
        for file in files(&dir)? {
            let folder = file.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
            let partition = folder.strip_prefix(&format!("{topic}-"));
            let partition = partition.with_context(|| format!("{} is of no partition", file.display()))?;
            let mut dump = Command::new(&self.bed.pair.ottla);
            dump.args(["dump-log", "--print-data-log", "--files"]).arg(&file);
            let dumped = execute_ok(dump, "")?.stdout;
            for (_, value) in dumped.lines().filter_map(|line| line.split_once(" payload: ")) {
                saved.entry(partition.parse()?).or_default().push(value.parse()?);
            }
        }
        Ok(saved)
    }

    /// Promotes a mirror that has all records of a quiet source.
    pub(super) fn promote(&self, mirror: &str) -> anyhow::Result<()> {
        self.run(&format!("mirror promote {mirror} --wait 100s --yes"))?;
        let mirrors = self.mirrors()?;
        ensure!(mirrors.iter().all(|left| left["name"] != mirror), "{mirror} is left: {}", json!(mirrors));
        Ok(())
    }
}

/// Fails unless the values of the records are these numbers.
pub(super) fn must_be_numbers(
    records: &[Record],
    numbers: impl IntoIterator<Item = i64>,
) -> anyhow::Result<()> {
    let numbers: Vec<i64> = numbers.into_iter().collect();
    for (record, number) in records.iter().zip(&numbers) {
        ensure!(record.value == number.to_string(), "{record:?} is where {number} is due");
    }
    ensure!(records.len() == numbers.len(), "there are {} records, not {}", records.len(), numbers.len());
    Ok(())
}

/// Fails at the first record that differs.
pub(super) fn must_be_equal(found: &Records, expected: &Records) -> anyhow::Result<()> {
    for (found, expected) in found.values().flatten().zip(expected.values().flatten()) {
        ensure!(found == expected, "{found:?} is where {expected:?} is due");
    }
    let counts = |records: &Records| -> Vec<(u32, usize)> {
        records.iter().map(|(partition, records)| (*partition, records.len())).collect()
    };
    ensure!(found == expected, "partitions have {:?} records, not {:?}", counts(found), counts(expected));
    Ok(())
}
