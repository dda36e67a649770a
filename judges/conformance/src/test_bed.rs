//! The environment of the scenarios: Kafka's jars, the clients, our binary and the work directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, ensure};
use ottla_rival::{Kafka, Machine, Node, Pair, Product, Release};

use crate::Options;
use crate::clients::{self, Kcat};
use crate::process::{TIMEOUT, execute};
use crate::scenarios::first_applications;
use crate::schedule::{Entry, Need};
use crate::slice::Slice;

/// The folder of our Java sources.
const JAVA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/java");

/// The folder of our Python programs.
const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python");

/// The folder of our programs for Node.js.
const JS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/js");

/// The heap size of our Java programs.
const HEAP_MIB: u32 = 256;

#[derive(Debug)]
pub(crate) struct TestBed {
    /// The binaries of both products.
    pub(crate) pair: Pair,
    /// The product that is tested.
    pub(crate) subject: Product,
    /// Whether to record transcripts instead of comparing them.
    pub(crate) record: bool,
    /// The commit whose results are to be recorded.
    pub(crate) record_release: Option<String>,
    pub(crate) kcat: Kcat,
    /// Whether to run only the quick parts.
    pub(crate) quick: bool,
    /// Whether to run tests of suites as well that are listed as failing.
    pub(crate) absent: bool,
    /// Runs only the tests of suites whose names contain this.
    pub(crate) only: Option<String>,
    /// A checkout of Karapace.
    pub(crate) karapace: Option<PathBuf>,
    /// The first seed of random scenarios.
    pub(crate) seed: Option<u64>,
    /// How many seeds they run.
    pub(crate) seeds: Option<u64>,
    /// How many rounds of kills a scenario has.
    rounds: Option<u64>,
    pub(crate) slice: Slice,
    /// How many parts [`TestBed::selects`] has assigned to slices.
    parts: AtomicUsize,
    /// The directory with the clients that scenarios share.
    pub(crate) shared: PathBuf,
}

/// Installs the clients that these scenarios share. Runs of other scenarios may use the work directory at the same time.
pub(crate) fn install(options: &Options, entries: &[&Entry]) -> anyhow::Result<()> {
    let needs = |need| entries.iter().any(|entry| entry.needs.contains(&need));
    let work = options.work.as_path();
    fs::create_dir_all(work)?;
    let lock = fs::File::create(work.join("install.lock"))?;
    lock.lock()?;

    if needs(Need::Java) || options.against == Product::Kafka {
        Kafka::prepare_release(options.kafka, work, options.libs.as_deref(), Some(Path::new(JAVA)))?;
    }
    if needs(Need::Python) {
        clients::python(work)?;
    }
    if needs(Need::Kcat) {
        Kcat::at(work).install()?;
    }
    if needs(Need::KafkaJs) {
        clients::kafkajs(work)?;
    }
    if needs(Need::FirstApplications) {
        first_applications::compile_libraries(work, options.test.as_deref())?;
    }
    Ok(())
}

impl TestBed {
    /// The environment of a scenario that works in `dir`, after [`install`].
    pub(crate) fn open(options: &Options, dir: &Path) -> anyhow::Result<Self> {
        let shared = options.work.clone();
        let kafka = Kafka::borrowing(options.kafka, dir, options.libs.as_deref(), &shared)?;
        let kcat = Kcat::at(&shared);
        let ottla = match options.against {
            Product::Kafka => options.ottla.clone(),
            Product::Ottla => options
                .ottla
                .canonicalize()
                .with_context(|| format!("there is no binary {}", options.ottla.display()))?,
        };
        let Options { quick, record, absent, seed, seeds, rounds, slice, against: subject, .. } = *options;
        let (only, karapace) = (options.test.clone(), options.karapace.clone());
        let pair = Pair { kafka, ottla, machine: Machine::Quick };
        Ok(Self {
            pair,
            subject,
            record,
            record_release: options.record_release.clone(),
            kcat,
            quick,
            absent,
            only,
            karapace,
            seed,
            seeds,
            rounds,
            slice,
            parts: AtomicUsize::new(0),
            shared,
        })
    }

    /// `full`, or `quick` with `--quick`.
    pub(crate) fn pick<T>(&self, full: T, quick: T) -> T {
        if self.quick { quick } else { full }
    }

    /// The value of `--rounds`, or else the usual number for this form.
    pub(crate) fn rounds<T: TryFrom<u64>>(&self, full: T, quick: T) -> T {
        self.rounds.and_then(|rounds| rounds.try_into().ok()).unwrap_or_else(|| self.pick(full, quick))
    }

    /// Whether `--test` and `--slice` select a part. A scenario asks once for each of its parts, always in the same order.
    pub(crate) fn selects(&self, part: &str) -> bool {
        self.only.as_ref().is_none_or(|only| part.contains(only)) && self.is_next_in_slice()
    }

    /// The same for a part that `--test` has selected already.
    pub(crate) fn is_next_in_slice(&self) -> bool {
        self.slice.has(self.parts.fetch_add(1, Ordering::Relaxed))
    }

    /// The release of Apache Kafka's jars.
    pub(crate) fn release(&self) -> Release {
        self.pair.kafka.release
    }

    /// The work directory of this scenario alone, as an absolute path.
    pub(crate) fn work(&self) -> &Path {
        &self.pair.kafka.work
    }

    /// Formats and starts a node of the tested product.
    pub(crate) fn fresh(&self, name: &str) -> anyhow::Result<Node<'_>> {
        self.fresh_with(name, &[])
    }

    /// The same with additional settings.
    pub(crate) fn fresh_with(&self, name: &str, settings: &[(&str, &str)]) -> anyhow::Result<Node<'_>> {
        let mut node = Node::formatted_with(&self.pair, self.subject, name, settings)?;
        node.start()?;
        Ok(node)
    }

    /// A tool of either product by the middle of its script's name, such as `topics` for `kafka-topics.sh`.
    pub(crate) fn tool(&self, product: Product, name: &str) -> anyhow::Result<Command> {
        self.pair.tool(product, name)
    }

    /// The binary of an earlier commit, which is built once.
    pub(crate) fn former(&self, commit: &str) -> anyhow::Result<PathBuf> {
        let binary = ottla_rival::former_binary(&self.shared, commit);
        ottla_rival::build_commit(commit, &binary)?;
        Ok(binary)
    }

    /// One of our Java classes.
    pub(crate) fn java(&self, class: &str) -> Command {
        let mut java = self.pair.kafka.java(HEAP_MIB);
        java.arg(class);
        java
    }

    /// Python with the shared clients.
    pub(crate) fn interpreter(&self) -> PathBuf {
        self.shared.join(clients::VENV).join("bin/python")
    }

    /// The folder with the modules of kafkajs.
    pub(crate) fn kafkajs(&self) -> anyhow::Result<PathBuf> {
        clients::kafkajs(&self.shared)
    }

    /// One of our Python programs.
    pub(crate) fn python(&self, program: &str) -> Command {
        let mut python = Command::new(self.interpreter());
        python.arg("-u").arg(format!("{PYTHON}/{program}.py"));
        python
    }

    /// One of our programs for Node.js, which can use kafkajs.
    pub(crate) fn node_js(&self, program: &str) -> anyhow::Result<Command> {
        let modules = self.kafkajs()?;
        let mut node = Command::new("node");
        node.env("NODE_PATH", modules).arg(format!("{JS}/{program}.js"));
        Ok(node)
    }

    /// The values of a topic's committed records, one line each; empty if the topic does not exist yet.
    pub(crate) fn committed(&self, node: &Node<'_>, topic: &str) -> anyhow::Result<String> {
        self.committed_as("%s\\n", &node.bootstrap(), topic)
    }

    /// The same in another format of kcat.
    pub(crate) fn committed_as(&self, format: &str, bootstrap: &str, topic: &str) -> anyhow::Result<String> {
        let mut kcat = self.kcat.command();
        kcat.args(["-b", bootstrap, "-C", "-t", topic, "-o", "beginning", "-e", "-q", "-f", format]);
        // kcat ends once a partition has nothing more. While others write, a longer wait would always end with new records.
        kcat.args(["-X", "isolation.level=read_committed", "-X", "fetch.wait.max.ms=5"]);
        let said = execute(kcat, "", TIMEOUT)?;
        if said.stderr.contains("Unknown topic or partition") {
            return Ok(String::new());
        }
        Ok(said.ok()?.stdout)
    }

    /// Creates `bin/` and `config/` in `dir` as in Apache Kafka's download.
    pub(crate) fn lay_out(&self, dir: &Path) -> anyhow::Result<()> {
        match self.subject {
            Product::Kafka => clients::lay_out_kafka(&self.pair.kafka, dir),
            Product::Ottla => {
                let laid = Command::new(&self.pair.ottla)
                    .arg("scripts")
                    .arg(dir)
                    .output()
                    .context("cannot start ottla")?;
                ensure!(
                    laid.status.success(),
                    "ottla scripts failed: {}",
                    String::from_utf8_lossy(&laid.stderr)
                );
                ensure!(fs::exists(dir.join("bin"))?, "ottla scripts laid out no bin/ in {}", dir.display());
                Ok(())
            }
        }
    }
}
