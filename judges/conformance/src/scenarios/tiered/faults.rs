//! Three nodes copy to SeaweedFS under load, while nodes and the store are killed or hang.

use std::thread;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::{AivenPlugin, Bucket, Cluster, Product};

use super::clients::Clients;
use super::seaweed::Seaweed;
use super::store::{must_be_whole, must_match};
use super::{PROMPT, SMALL_SEGMENTS};
use crate::report::Report;
use crate::test_bed::TestBed;

const NAME: &str = "tiered-faults";

/// The replicas of three partitions, of which each node leads one.
const SPREAD: &str = "1,2,3/2,3,1/3,1,2";

/// A topic whose segments are uploaded in parts and read in several chunks.
const LARGE_SEGMENTS: &str = "remote.storage.enable=true segment.bytes=10000000 local.retention.bytes=1";

/// A topic that is written and read throughout.
struct Load {
    topic: &'static str,
    replicas: &'static str,
    value_bytes: u32,
    configs: &'static [&'static str],
    /// It begins with enough records that some are remote, however short the run is.
    first_bytes: u32,
    bytes_per_second: u32,
}

/// A quick run has the first two.
const LOADS: [Load; 3] = [
    Load {
        topic: "kept",
        replicas: SPREAD,
        value_bytes: 4000,
        configs: &[SMALL_SEGMENTS],
        first_bytes: 800_000,
        bytes_per_second: 80_000,
    },
    Load {
        topic: "bounded",
        replicas: SPREAD,
        value_bytes: 4000,
        configs: &[SMALL_SEGMENTS, "retention.bytes=500000"],
        first_bytes: 1_500_000,
        bytes_per_second: 80_000,
    },
    Load {
        topic: "large",
        replicas: "2,3,1",
        value_bytes: 50_000,
        configs: &[LARGE_SEGMENTS],
        first_bytes: 11_000_000,
        bytes_per_second: 400_000,
    },
];

/// Settings by which a killed node soon loses its partitions, and gets them back.
const SHORT_SESSIONS: [(&str, &str); 3] = [
    ("broker.session.timeout.ms", "4000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("leader.imbalance.check.interval.seconds", "5"),
];

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let plugin = AivenPlugin::from_environment()?;
    if bed.subject == Product::Kafka && plugin.is_none() {
        report.not_run(AivenPlugin::MISSING);
        return Ok(());
    }
    let store = Seaweed::start(bed, NAME)?;
    let settings = match plugin.filter(|_| bed.subject == Product::Kafka) {
        Some(plugin) => plugin.settings(store.bucket()).with(&[("rsm.config.chunk.size", "4194304")]),
        None => store.bucket().short_settings(),
    };
    let settings = settings.with(&PROMPT).with(&SHORT_SESSIONS);
    let mut cluster = Cluster::formatted_with(&bed.pair, [bed.subject; 3], NAME, &settings.pairs(), &[])?;
    (1..=3).for_each(|id| cluster.node(id).set_environment(&Bucket::ENVIRONMENT));
    cluster.start()?;
    let clients = Clients::start(bed, &cluster.bootstrap(), cluster.nodes()[0].dir())?;
    let mut trial = Trial { bed, cluster, store, clients, topics: Vec::new() };
    if bed.selects("outages") {
        for &blow in bed.pick(&[Outage::Hung, Outage::Killed][..], &[Outage::Hung]) {
            if !trial.outage(report, blow) {
                return Ok(());
            }
        }
    }
    if bed.selects("kills") {
        trial.kills(report);
    }
    Ok(())
}

/// What is wrong with the store.
#[derive(Debug, Clone, Copy)]
enum Outage {
    Hung,
    Killed,
}

struct Trial<'a> {
    bed: &'a TestBed,
    cluster: Cluster<'a>,
    store: Seaweed,
    clients: Clients,
    /// The topics that are to be there at the end.
    topics: Vec<&'static str>,
}

impl Trial<'_> {
    fn outage(&mut self, report: &mut Report, outage: Outage) -> bool {
        let (state, cold, hot) = match outage {
            Outage::Hung => ("hangs", "cold-hung", "hot-hung"),
            Outage::Killed => ("is away", "cold-killed", "hot-killed"),
        };
        // A full run waits longer than a client waits for an answer.
        let seconds = self.bed.pick(40, 3);
        let goes_on =
            format!("new records reach consumers while the store {state}, also beside a remote partition");
        report.check(&goes_on, || {
            self.create(cold, &format!("1,2,3 4000 {SMALL_SEGMENTS}"))?;
            self.create(hot, &format!("1,2,3 4000 {SMALL_SEGMENTS}"))?;
            self.clients.run(&format!("write {cold} 600000"))?;
            self.clients.run(&format!("write {hot} 200000"))?;
            self.clients.run(&format!("settle {cold}"))?;
            match outage {
                Outage::Hung => self.store.server()?.suspend()?,
                Outage::Killed => self.store.kill()?,
            }
            let longest = self.clients.ask(&format!("outage {cold} {hot} {seconds}"))?;
            eprintln!("      the slowest took {longest} ms");
            Ok(())
        }) && report.check(
            "afterwards the same consumers read the remote part, and copying catches up",
            || {
                match outage {
                    Outage::Hung => self.store.server()?.resume()?,
                    Outage::Killed => self.store.restart()?,
                }
                self.clients.run("outage-over")?;
                self.clients.run(&format!("settle {hot}"))
            },
        )
    }

    fn create(&mut self, topic: &'static str, rest: &str) -> anyhow::Result<()> {
        self.topics.push(topic);
        self.clients.run(&format!("create {topic} {rest}"))
    }

    fn kills(&mut self, report: &mut Report) {
        let rounds = self.bed.rounds(50, 3);
        let loads = self.bed.pick(&LOADS[..], &LOADS[..2]);
        let leaders = self.bed.pick(&["1,2,3", "2,3,1", "3,1,2"][..], &["3,1,2"]);
        let _ = report.check(&format!("clients write and read through {rounds} rounds of kills"), || {
            loads.iter().try_for_each(|load| self.start(load))?;
            for round in 0..rounds {
                self.round(round).with_context(|| format!("round {round}"))?;
            }
            self.clients.run("progress")?;
            self.clients.run(&format!("delete brief-{}", (rounds - 1) / 2 * 2))?;
            loads.iter().try_for_each(|load| self.clients.run(&format!("unload {}", load.topic)))
        }) && report.check("every offset from the log start on has the acknowledged bytes", || {
            for replicas in leaders {
                for Load { topic, .. } in loads {
                    self.clients.run(&format!("move {topic} {replicas}"))?;
                    self.clients.settle_and_read(topic)?;
                }
            }
            Ok(())
        }) && report.check("objects and metadata topic match, without any of deleted topics", || {
            match self.bed.subject {
                Product::Ottla => must_match(&self.store, &mut self.clients, &self.topics),
                // It leaves abandoned copies, and the segments of topics that are deleted while a leader is down.
                Product::Kafka => must_be_whole(&self.store, &mut self.clients),
            }
        });
    }

    fn start(&mut self, load: &Load) -> anyhow::Result<()> {
        let Load { topic, replicas, value_bytes, configs, first_bytes, bytes_per_second } = load;
        self.create(topic, &format!("{replicas} {value_bytes} {}", configs.join(" ")))?;
        self.clients.run(&format!("write {topic} {first_bytes}"))?;
        self.clients.run(&format!("load {topic} {bytes_per_second}"))
    }

    fn round(&mut self, round: u64) -> anyhow::Result<()> {
        self.clients.run("progress")?;
        self.cluster.until_in_sync()?;
        if round.is_multiple_of(2) {
            self.clients.run(&format!("create brief-{round} {SPREAD} 4000 {SMALL_SEGMENTS}"))?;
            self.clients.run(&format!("write brief-{round} 600000"))?;
            self.clients.run(&format!("load brief-{round} 80000"))?;
            if round > 0 {
                // The blow comes while its segments are deleted.
                self.clients.run(&format!("delete brief-{}", round - 2))?;
            }
        }
        let victim = 1 + (round / 3 + round) as usize % 3;
        // In some rounds the other nodes take over before the killed one returns, in others not.
        let pause = Duration::from_millis(round * 2399 % self.bed.pick(6000, 1000));
        match round % 3 {
            0 => {
                self.cluster.node(victim).kill()?;
                thread::sleep(pause);
                self.cluster.node(victim).start()?;
            }
            1 => {
                self.store.kill()?;
                self.store.restart()?;
            }
            _ => {
                // The node dies with copies under way, whose requests the store answers afterwards.
                self.store.server()?.suspend()?;
                thread::sleep(Duration::from_secs(2));
                self.cluster.node(victim).kill()?;
                self.store.server()?.resume()?;
                thread::sleep(pause);
                self.cluster.node(victim).start()?;
            }
        }
        (1..=3).try_for_each(|id| self.cluster.node(id).must_run())
    }
}
