//! `ottla forget` beyond the replicas: in a remote tier and its caches, in a mirror, and in a restore.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::files::{files, renew};
use ottla_rival::process::{execute_ok, until};
use ottla_rival::{Cluster, Node, Product, Settings};

use super::clients::Clients;
use super::{MARK, ORDERS, PROFILES, SETTINGS, Story, files_with};
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::scenarios::tiered::{Folder, PROMPT};
use crate::test_bed::TestBed;

const NAME: &str = "forget-copies";

pub(in crate::scenarios) const SCENARIO: Scenario = Scenario {
    name: NAME,
    about: "erased records leave a remote tier, its caches and a mirror, and a restore of an earlier run lacks them",
    is_of_our_tools: false,
    run,
};

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject != Product::Ottla {
        return Ok(());
    }
    let [store, backup] =
        ["store", "backup"].map(|part| bed.work().join("nodes").join(format!("{NAME}-{part}")));
    renew(&store).and_then(|()| renew(&backup))?;
    // The quick form has Aiven's format, and the long one that which Apache Kafka reads without a plugin.
    let settings = match bed.quick {
        true => Settings::default().with(&[("ottla.remote.storage", &store.display().to_string())]),
        false => Folder::new(bed, NAME)?.settings(),
    };
    let settings = settings.with(&PROMPT).with(SETTINGS);
    let mut cluster = Cluster::formatted_with(&bed.pair, [Product::Ottla; 3], NAME, &settings.pairs(), &[])?;
    cluster.start()?;
    let tiered = ["remote.storage.enable=true", "internal.segment.bytes=65536", "local.retention.bytes=1"];
    let configs = tiered.into_iter().flat_map(|config| ["--config", config]);
    let arguments: Vec<_> =
        ["--create", "--topic", ORDERS, "--partitions", "3"].into_iter().chain(configs).collect();
    cluster.tool("topics", &arguments)?;
    cluster.tool("topics", &["--create", "--topic", PROFILES, "--config", "cleanup.policy=compact"])?;
    let clients = Clients::start(&cluster.bootstrap())?;
    let story = Story { bed, cluster, clients, expected: Vec::new(), order: String::new() };
    let mut copies = Copies { story, store, backup, mirror: bed.fresh(&format!("{NAME}-mirror"))? };
    let holds = report
        .check("the records are in the store, a cache, a mirror and a backup", || copies.write())
        && report.check("a read-only tier fails the order, and names its key", || copies.order())
        && report.check("after the receipt no object and no cache has the text", || copies.finish())
        && report.check("all other records are as before", || copies.story.must_read_expected())
        && report.check("the mirror takes over the order", || copies.follow())
        && report.check("a restore of the earlier run lacks the records", || copies.restore())
        && (bed.quick || report.check("Apache Kafka reads the new remote segments", || copies.hand_over()));
    ensure!(holds, "the later steps were left out");
    Ok(())
}

struct Copies<'a> {
    story: Story<'a>,
    store: PathBuf,
    backup: PathBuf,
    mirror: Node<'a>,
}

impl Copies<'_> {
    fn write(&mut self) -> anyhow::Result<()> {
        let story = &mut self.story;
        story.clients.write(story.bed.pick(1800, 900))?;
        story.clients.go_on()?;
        story.clients.until_stable()?;
        let is_first =
            |path: &PathBuf| (0..3).any(|index| path.ends_with(format!("{ORDERS}-{index}/{:020}.log", 0)));
        for node in story.cluster.nodes() {
            // A listing fails if the node removes a file meanwhile.
            until(|| Ok(files(&node.data()).is_ok_and(|files| !files.iter().any(is_first))))
                .context("nothing leaves the disk")?;
        }
        story.expected = story.clients.read()?;
        let source = story.cluster.bootstrap();
        self.ottla(&["mirror", "start", "old", "--from", &source, "--yes"], &self.mirror.bootstrap())?;
        self.ottla(&["backup", &self.backup.display().to_string()], &source)?;
        self.until_reads_expected(&self.mirror)?;
        // It would otherwise ask for orders only some seconds later.
        self.ottla(&["mirror", "pause", "old"], &self.mirror.bootstrap())?;
        let cache = self.story.cluster.nodes()[0].data().join("remote-log-index-cache");
        for dir in [&self.store, &cache, &self.mirror.data(), &self.backup] {
            ensure!(!files_with(dir, MARK)?.is_empty(), "{} lacks the text", dir.display());
        }
        Ok(())
    }

    fn order(&mut self) -> anyhow::Result<()> {
        self.configure("remote.log.copy.disable=true,local.retention.bytes=-2")?;
        let story = &mut self.story;
        let said = story.forget(&["--topics", "orders|profiles", "--text", MARK, "--yes"], "")?;
        let id = said.stdout.split("The order ").nth(1).and_then(|rest| rest.split(' ').next());
        story.order = id.with_context(|| format!("no order in {said:?}"))?.to_owned();
        for records in &mut story.expected {
            records.retain(|read| !read.value.contains(MARK) && (read.topic != PROFILES || read.key != "42"));
        }
        let status = story.forget(&["status", &story.order, "--wait"], "")?;
        ensure!(
            status.status == Some(1) && status.stdout.contains("remote.log.copy.disable=false"),
            "{status:?}"
        );
        Ok(())
    }

    fn finish(&mut self) -> anyhow::Result<()> {
        self.configure("remote.log.copy.disable=false,local.retention.bytes=1")?;
        if !self.story.bed.quick {
            self.story.cluster.node(2).kill()?;
            self.story.cluster.node(2).start()?;
        }
        let (story, mut last) = (&self.story, None);
        // A broker that has not heard of the new configuration yet ends a wait.
        let waited = until(|| {
            Ok(last.insert(story.forget(&["status", &story.order, "--wait"], "")?).status == Some(0))
        });
        waited.with_context(|| format!("{last:?}"))?;
        ensure!(last.as_ref().is_some_and(|receipt| receipt.stdout.contains("Backups: ")), "{last:?}");
        let objects = files_with(&self.store, MARK)?;
        ensure!(objects.is_empty(), "the text is in {objects:?}");
        story.must_have_no_mark()
    }

    fn follow(&self) -> anyhow::Result<()> {
        let (order, mirror) = (&self.story.order, self.mirror.bootstrap());
        self.ottla(&["mirror", "resume", "old"], &mirror)?;
        self.ottla(&["forget", "status", order, "--wait"], &mirror)?;
        self.must_be_erased(&self.mirror)
    }

    fn restore(&self) -> anyhow::Result<()> {
        let (backup, target) =
            (self.backup.display().to_string(), self.story.bed.fresh(&format!("{NAME}-restored"))?);
        self.ottla(&["backup", &backup], &self.story.cluster.bootstrap())?;
        let said =
            self.ottla(&["restore", &backup, "--run", "1", "--no-retention", "--yes"], &target.bootstrap())?;
        ensure!(said.contains("records that ottla forget has erased are left out"), "{said}");
        self.must_be_erased(&target)
    }

    fn hand_over(&mut self) -> anyhow::Result<()> {
        self.mirror.stop()?;
        let story = &mut self.story;
        story.cluster.until_in_sync()?;
        for id in 1..=3 {
            story.cluster.node(id).kill()?;
            story.cluster.node(id).switch_to(Product::Kafka);
        }
        story.cluster.start()?;
        story.cluster.until_in_sync()?;
        story.clients = Clients::start(&story.cluster.bootstrap())?;
        story.clients.until_stable()?;
        story.must_read_expected()
    }

    fn must_be_erased(&self, node: &Node<'_>) -> anyhow::Result<()> {
        let files = files_with(node.dir(), MARK)?;
        ensure!(files.is_empty(), "the text is in {files:?}");
        self.until_reads_expected(node)
    }

    fn until_reads_expected(&self, node: &Node<'_>) -> anyhow::Result<()> {
        let clients = Clients::start(&node.bootstrap())?;
        until(|| Ok(clients.read().is_ok_and(|read| read == self.story.expected)))
            .context("it has other records")
    }

    fn configure(&self, configs: &str) -> anyhow::Result<()> {
        self.story.cluster.tool("configs", &["--alter", "--topic", ORDERS, "--add-config", configs]).map(drop)
    }

    /// Returns all that the command has printed.
    fn ottla(&self, arguments: &[&str], bootstrap: &str) -> anyhow::Result<String> {
        let mut command = Command::new(&self.story.bed.pair.ottla);
        command.args(arguments).args(["--bootstrap-server", bootstrap]);
        execute_ok(command, "").map(|said| said.stdout + &said.stderr)
    }
}
