//! The jars of Apache Kafka, and our own Java classes that use them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::command::run;
use crate::files::renew;
use crate::{Release, install};

const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/pom.xml");

/// The log configuration of Kafka's processes: warnings and errors, to standard error.
pub const LOGGING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/log4j2.properties");

/// Kafka's command line tools by the middle of their scripts' names (`topics` for `kafka-topics.sh`), each with its
/// class.
pub const TOOLS: &[(&str, &str)] = &[
    ("broker-api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand"),
    ("cluster", "org.apache.kafka.tools.ClusterTool"),
    ("configs", "kafka.admin.ConfigCommand"),
    ("console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
    ("console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    ("consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ("consumer-perf-test", "org.apache.kafka.tools.ConsumerPerformance"),
    ("delete-records", "org.apache.kafka.tools.DeleteRecordsCommand"),
    ("dump-log", "org.apache.kafka.tools.DumpLogSegments"),
    ("features", "org.apache.kafka.tools.FeatureCommand"),
    ("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("groups", "org.apache.kafka.tools.GroupsCommand"),
    ("leader-election", "org.apache.kafka.tools.LeaderElectionCommand"),
    ("log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    ("metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand"),
    ("producer-perf-test", "org.apache.kafka.tools.ProducerPerformance"),
    ("reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
    ("server-start", "kafka.Kafka"),
    ("storage", "kafka.tools.StorageTool"),
    ("topics", "org.apache.kafka.tools.TopicCommand"),
    ("transactions", "org.apache.kafka.tools.TransactionsCommand"),
];

/// JVM options that cost little CPU in a short life. No measured JVM has them.
pub const QUICK_JVM: [&str; 2] = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/// The JVM options of Kafka's own scripts.
const AS_SHIPPED: &[&str] = &[
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
];

/// A release of Apache Kafka, ready to run.
#[derive(Debug)]
pub struct Kafka {
    /// The directory for everything that is written; an absolute path.
    pub work: PathBuf,
    /// The release of the jars.
    pub release: Release,
    libs: PathBuf,
    classes: PathBuf,
    /// Locked as long as this process runs, since two in one directory would delete each other's nodes.
    _lock: File,
}

impl Kafka {
    /// Downloads the jars unless they are there, and compiles the Java sources in `sources`.
    pub fn prepare(work: &Path, libs: Option<&Path>, sources: Option<&Path>) -> anyhow::Result<Self> {
        Self::prepare_release(Release::default(), work, libs, sources)
    }

    /// The same for any release.
    pub fn prepare_release(
        release: Release,
        work: &Path,
        libs: Option<&Path>,
        sources: Option<&Path>,
    ) -> anyhow::Result<Self> {
        fs::create_dir_all(work).with_context(|| format!("cannot create {}", work.display()))?;
        let work = work.canonicalize()?;
        let lock = File::create(work.join("lock"))?;
        lock.try_lock().with_context(|| format!("another process is using {}", work.display()))?;
        let libs = match libs {
            Some(libs) => libs.canonicalize().with_context(|| format!("no jars in {}", libs.display()))?,
            None => fetch(release, &work)?,
        };
        let classes = classes_in(release, &work);
        let kafka = Self { work, release, libs, classes, _lock: lock };
        renew(&kafka.temporary())?;
        if let Some(sources) = sources {
            kafka.compile(sources)?;
        }
        Ok(kafka)
    }

    /// Works in `work` with the jars and classes that another process has prepared in `prepared`, an absolute path.
    pub fn borrowing(
        release: Release,
        work: &Path,
        libs: Option<&Path>,
        prepared: &Path,
    ) -> anyhow::Result<Self> {
        let kafka = Self::prepare_release(release, work, Some(work), None)?;
        let libs = libs.map_or_else(|| Ok(libs_in(release, prepared)), Path::canonicalize)?;
        Ok(Self { libs, classes: classes_in(release, prepared), ..kafka })
    }

    /// The directory into which [`prepare`](Self::prepare) downloads the jars.
    pub fn jars_in(work: &Path) -> PathBuf {
        libs_in(Release::default(), work)
    }

    /// Leaves current classes alone, since the JVMs of another run may be loading them.
    fn compile(&self, sources: &Path) -> anyhow::Result<()> {
        let listing = fs::read_dir(sources).with_context(|| format!("cannot list {}", sources.display()))?;
        let mut files = listing.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
        files.retain(|path| path.extension().is_some_and(|extension| extension == "java"));
        files.sort();

        let input = self.jars() + &files.iter().map(fs::read_to_string).collect::<Result<String, _>>()?;
        let compiled = self.classes.join("sources");
        if fs::read_to_string(&compiled).is_ok_and(|compiled| compiled == input) {
            return Ok(());
        }

        renew(&self.classes)?;
        let mut javac = javac();
        javac.args(["-nowarn", "-Xlint:none", "-proc:none", "-XDsuppressNotes", "-d"]).arg(&self.classes);
        run(javac.arg("-cp").arg(self.jars()).args(files))?;
        Ok(fs::write(compiled, input)?)
    }

    /// A JVM with the jars and our classes, with options for a quick start rather than for speed.
    pub fn java(&self, heap_mib: u32) -> Command {
        let mut java = Command::new("java");
        java.arg(format!("-Xmx{heap_mib}m")).args(QUICK_JVM);
        self.with_classes(java)
    }

    /// A JVM with the options of Kafka's own scripts, and with their heap size for the class: `-Xmx1G -Xms1G` for a
    /// broker, `-Xmx512M` for a performance test.
    pub fn java_as_shipped(&self, heap: &[&str]) -> Command {
        let mut java = Command::new("java");
        java.args(heap).args(AS_SHIPPED);
        self.with_classes(java)
    }

    /// One of Kafka's tools by its name in [`TOOLS`].
    pub fn tool(&self, name: &str, heap_mib: u32) -> anyhow::Result<Command> {
        let mut java = self.java(heap_mib);
        java.arg(self.release.class_of(name)?);
        Ok(java)
    }

    fn with_classes(&self, mut java: Command) -> Command {
        java.arg(format!("-Dlog4j2.configurationFile={LOGGING}"))
            .arg("-Dfile.encoding=UTF-8")
            .arg(format!("-Djava.io.tmpdir={}", self.temporary().display()))
            .arg("-cp")
            .arg(format!("{}:{}", self.classes.display(), self.jars()));
        java
    }

    /// The directory where libraries may unpack themselves.
    fn temporary(&self) -> PathBuf {
        self.work.join("tmp")
    }

    fn jars(&self) -> String {
        format!("{}/*", self.libs.display())
    }
}

fn libs_in(release: Release, work: &Path) -> PathBuf {
    work.join(format!("kafka-{release}"))
}

fn classes_in(release: Release, work: &Path) -> PathBuf {
    release.own(&work.join("classes"))
}

/// Java's compiler.
pub fn javac() -> Command {
    let mut javac = Command::new("javac");
    javac.args(QUICK_JVM.map(|option| format!("-J{option}")));
    javac
}

/// The class of one of Kafka's tools by its name in [`TOOLS`].
pub fn class_of(tool: &str) -> anyhow::Result<&'static str> {
    let class = TOOLS.iter().find(|(name, _)| *name == tool);
    Ok(class.with_context(|| format!("Kafka has no tool called {tool}"))?.1)
}

/// The directory with the jars of Apache Kafka.
fn fetch(release: Release, work: &Path) -> anyhow::Result<PathBuf> {
    let libs = libs_in(release, work);
    release.fetch_jars(Path::new(POM), &libs)?;
    Ok(libs)
}

/// Downloads the dependencies of a Maven project into `libs`, unless they are there. The directory gets its final name
/// only when it is complete, with the project's file in it.
pub fn fetch_jars(pom: &Path, libs: &Path) -> anyhow::Result<()> {
    fetch_jars_with(pom, libs, None)
}

/// The same with one of the project's profiles.
pub(crate) fn fetch_jars_with(pom: &Path, libs: &Path, profile: Option<&str>) -> anyhow::Result<()> {
    let fetched = |dir: &Path| dir.join("pom.xml");
    let wanted = fs::read(pom)?;
    if fs::read(fetched(libs)).is_ok_and(|had| had == wanted) {
        return Ok(());
    }
    let part = libs.with_added_extension("part");
    renew(&part)?;
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B", "-f"]).arg(pom).arg("dependency:copy-dependencies");
    maven.args(profile.map(|profile| format!("-P{profile}")));
    install::by_maven(maven.arg(format!("-DoutputDirectory={}", part.display())))?;
    ensure!(fs::read_dir(&part)?.next().is_some(), "maven fetched no jars into {}", part.display());
    fs::write(fetched(&part), wanted)?;
    if libs.exists() {
        fs::remove_dir_all(libs)?;
    }
    fs::rename(&part, libs)?;
    Ok(())
}
