//! One node changes to the other product and back, with the same directory, settings and store.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use ottla_rival::files::segments_of;
use ottla_rival::{Bucket, Node, Product, Settings};

use super::SMALL_SEGMENTS;
use super::clients::Clients;
use super::store::{Store, must_match};
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;
use crate::toolbox::Toolbox;

const TOPIC: &str = "orders";

pub(super) fn run(
    bed: &TestBed,
    report: &mut Report,
    name: &str,
    [first, second]: [Product; 2],
    settings: Settings,
    store: &dyn Store,
) -> anyhow::Result<()> {
    let settings = settings.with(&[
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
        ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
    ]);
    let mut node = Node::formatted_with(&bed.pair, first, name, &settings.pairs())?;
    node.set_environment(&Bucket::ENVIRONMENT);
    node.start()?;
    let clients = Clients::start(bed, &node.bootstrap(), node.dir())?;
    let mut run = Handover { bed, node, clients, toolbox: Toolbox::open(bed)?, times: Vec::new() };
    let mut check = |what: String, step: &mut dyn FnMut() -> anyhow::Result<()>| {
        report.check(&format!("{name}: {what}"), step)
    };
    let mut holds = check(format!("{first} copies segments, and reads them"), &mut || {
        run.clients.run(&format!("create {TOPIC} 1/1 1000 {SMALL_SEGMENTS}"))?;
        run.write()
    });
    for (from, to) in [(first, second), (second, first)] {
        holds = holds
            && check(format!("{to} has the offsets, producers and records of {from}"), &mut || {
                run.switch_to(to)
            })
            && check(format!("{to} copies more"), &mut || run.write());
    }
    if holds {
        check("objects and metadata topic match".into(), &mut || {
            must_match(store, &mut run.clients, &[TOPIC])
        });
        check("kafka-dump-log reads the metadata topic".into(), &mut || run.dump());
        check(format!("{first} deletes the segments of both with their topic"), &mut || {
            run.clients.run(&format!("delete {TOPIC}"))?;
            must_match(store, &mut run.clients, &[])
        });
    }
    Ok(())
}

struct Handover<'a> {
    bed: &'a TestBed,
    node: Node<'a>,
    clients: Clients,
    toolbox: Toolbox,
    /// Times in the middle of what each product has written.
    times: Vec<String>,
}

impl Handover<'_> {
    fn write(&mut self) -> anyhow::Result<()> {
        self.clients.run(&format!("write {TOPIC} 300000"))?;
        self.times.push(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis().to_string());
        self.clients.write_and_read(TOPIC)
    }

    fn switch_to(&mut self, product: Product) -> anyhow::Result<()> {
        let before = self.facts()?;
        self.node.stop()?;
        self.node.switch_to(product);
        self.node.start()?;
        self.clients.settle_and_read(TOPIC)?;
        let after = self.facts()?;
        ensure!(after == before, "before the change:\n{before}\nafter it:\n{after}");
        Ok(())
    }

    /// The node's producers, and what `kafka-get-offsets` says about it.
    fn facts(&mut self) -> anyhow::Result<String> {
        let mut facts = self.clients.ask(&format!("producers {TOPIC}"))?;
        for time in ["-1", "-2", "-4", "-5", "-6"].into_iter().chain(self.times.iter().map(String::as_str)) {
            let arguments = ["--bootstrap-server", &self.node.bootstrap(), "--topic", TOPIC, "--time", time]
                .map(str::to_owned);
            let said = self.toolbox.run("get-offsets", &arguments, "")?.ok()?.stdout;
            ensure!(said.lines().count() == 2, "--time {time} does not answer for both partitions: {said}");
            if self.bed.subject == Product::Ottla {
                let mut tool = self.bed.tool(Product::Ottla, "get-offsets")?;
                tool.args(&arguments);
                let ours = execute_ok(tool, "")?.stdout;
                ensure!(ours == said, "for --time {time}, our tool says {ours} and Apache Kafka's {said}");
            }
            facts.push_str(&format!("\n--time {time}: {}", said.replace('\n', " ")));
        }
        Ok(facts)
    }

    fn dump(&mut self) -> anyhow::Result<()> {
        let mut files = Vec::new();
        for partition in
            0..self.node.setting("rlmm.config.remote.log.metadata.topic.num.partitions")?.parse()?
        {
            let segments = segments_of(&self.node.data(), "__remote_log_metadata", partition)?;
            files.extend(segments.iter().map(|path| path.display().to_string()));
        }
        let arguments = ["--remote-log-metadata-decoder", "--files", &files.join(",")].map(str::to_owned);
        let said = self.toolbox.run("dump-log", &arguments, "")?.ok()?.stdout;
        let mut records = said.lines().filter(|line| line.starts_with("| offset"));
        let unread = records.find(|line| !line.contains("payload: RemoteLogSegmentMetadata"));
        ensure!(unread.is_none(), "it says {unread:?}");
        let dumped = said.matches("state=COPY_SEGMENT_FINISHED").count();
        let segments = self.clients.ask("segments")?.split_whitespace().count();
        ensure!(dumped == segments, "it shows {dumped} finished copies of {segments}");
        Ok(())
    }
}
