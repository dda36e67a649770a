//! A cluster of both products, in which each goes on with a topic that the other has begun.

use anyhow::ensure;
use ottla_rival::{Bucket, Cluster, Product, Settings};

use super::SMALL_SEGMENTS;
use super::clients::Clients;
use super::store::{Store, must_match};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) fn run(
    bed: &TestBed,
    report: &mut Report,
    name: &str,
    settings: &Settings,
    store: &dyn Store,
) -> anyhow::Result<()> {
    let products = [bed.subject, Product::Kafka, bed.subject];
    let mut cluster = Cluster::formatted_with(&bed.pair, products, name, &settings.pairs(), &[])?;
    (1..=3).for_each(|id| cluster.node(id).set_environment(&Bucket::ENVIRONMENT));
    cluster.start()?;
    let mut clients = Clients::start(bed, &cluster.bootstrap(), cluster.nodes()[0].dir())?;
    for (first, second) in [(1, 2), (2, 1)] {
        let (one, other) = (products[first - 1], products[second - 1]);
        let topic = format!("of-{first}");
        let mut story = Story { clients: &mut clients, store, topic, first, second, other };
        let steps: [(String, Step); 6] = [
            (format!("{one} copies segments"), |story| story.begin()),
            (format!("a new replica on {other} leads, and has all that it should"), |story| {
                story.add_replica()
            }),
            (format!("{one} and {other} lead, copy and read in turns"), |story| story.change_leaders()),
            (format!("{other} deletes records of {one}"), |story| story.delete_records()),
            (format!("{other} deletes segments of {one} by retention"), |story| story.apply_retention()),
            (format!("{other} deletes the topic"), |story| story.delete_topic()),
        ];
        for (what, step) in steps {
            if !report.check(&format!("{name}: {what}"), || step(&mut story)) {
                return Ok(());
            }
        }
    }
    Ok(())
}

type Step = fn(&mut Story<'_>) -> anyhow::Result<()>;

/// The life of a topic that begins on the node `first`.
struct Story<'a> {
    clients: &'a mut Clients,
    store: &'a dyn Store,
    topic: String,
    first: usize,
    second: usize,
    /// The product of `second`.
    other: Product,
}

impl Story<'_> {
    fn begin(&mut self) -> anyhow::Result<()> {
        let Self { topic, first, .. } = self;
        self.clients
            .run(&format!("create {topic} {first}/{first} 1000 {SMALL_SEGMENTS} min.insync.replicas=1"))?;
        self.clients.write_and_read(topic)?;
        // Another leader comes and goes, so that the remote part has several leader epochs.
        self.clients.run(&format!("move {topic} 3,{first}"))?;
        self.clients.run(&format!("write {topic} 100000"))?;
        self.clients.run(&format!("move {topic} {first}"))?;
        self.clients.write_and_read(topic)
    }

    fn add_replica(&mut self) -> anyhow::Result<()> {
        let before = self.clients.ask(&format!("producers {}", self.topic))?;
        self.lead([self.first, self.second])?;
        self.lead([self.second, self.first])?;
        let after = self.clients.ask(&format!("producers {}", self.topic))?;
        // A new replica of Apache Kafka deletes the snapshot that it has fetched, and so forgets producers.
        let may_forget = self.other == Product::Kafka;
        ensure!(
            may_forget || after == before,
            "the former leader knew the producers {before}, the new one knows {after}"
        );
        Ok(())
    }

    fn change_leaders(&mut self) -> anyhow::Result<()> {
        for replicas in [[self.first, self.second], [self.second, self.first]] {
            self.clients.write_and_read(&self.topic)?;
            self.lead(replicas)?;
        }
        must_match(self.store, self.clients, &[&self.topic])
    }

    fn delete_records(&mut self) -> anyhow::Result<()> {
        self.clients.run(&format!("delete-records {}", self.topic))?;
        self.read_from_both()
    }

    fn apply_retention(&mut self) -> anyhow::Result<()> {
        self.clients.run(&format!("configure {} retention.bytes=700000", self.topic))?;
        self.read_from_both()
    }

    fn delete_topic(&mut self) -> anyhow::Result<()> {
        self.clients.run(&format!("delete {}", self.topic))?;
        must_match(self.store, self.clients, &[])
    }

    /// Reads from `second`, which leads before and afterwards, and from `first`.
    fn read_from_both(&mut self) -> anyhow::Result<()> {
        self.clients.settle_and_read(&self.topic)?;
        must_match(self.store, self.clients, &[&self.topic])?;
        self.lead([self.first, self.second])?;
        self.lead([self.second, self.first])
    }

    fn lead(&mut self, [leader, follower]: [usize; 2]) -> anyhow::Result<()> {
        self.clients.run(&format!("move {} {leader},{follower}", self.topic))?;
        self.clients.settle_and_read(&self.topic)
    }
}
