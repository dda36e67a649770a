//! One round: strike a node, wait for the cluster's answer, heal the node, and wait until all is as before.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{ptr, thread};

use anyhow::{Context, ensure};
use ottla_rival::process::until_within;
use ottla_rival::{Pair, Product};

use crate::cluster::{Cluster, LOOK, PATIENCE};
use crate::load::{Load, PARTITIONS};
use crate::network::{self, Direction, HARNESS, NODES};
use crate::plan::{Blow, Round};
use crate::recorder::Recorder;
use crate::silence::{self, Silence, Window};

/// The cluster has answered a blow when each partition has acknowledged [`STEADY_ANSWERS`] records of the probe within this time.
const STEADY: Duration = Duration::from_secs(1);
const STEADY_ANSWERS: usize = 2;

/// How long a blow goes on after that for clients that are still silent.
const GRACE: Duration = Duration::from_secs(1);

/// A blow ends after this time without an answer. Apache Kafka needs up to 2 s for an election and 9 s for a session to end.
const UNANSWERED: Duration = Duration::from_secs(15);

/// A slow disk is frozen for this long, again and again. The cluster need not answer that, so the blow has a fixed length.
const SLOW_WRITE: Duration = Duration::from_millis(500);
const SLOW_DISK: Duration = Duration::from_secs(5);

/// A full disk shows only when a file needs another block, and a wrong clock when a timer looks at it.
const LATE_EFFECT: Duration = Duration::from_secs(3);

/// The figures of a round.
#[derive(Debug)]
pub(crate) struct Played {
    pub(crate) blow: Blow,
    pub(crate) victim: i32,
    pub(crate) window: Window,
    /// Until another node had acknowledged a record for the partition that the victim led, if one did during the blow.
    pub(crate) new_leader: Option<Duration>,
    pub(crate) silences: BTreeMap<&'static str, Silence>,
}

/// A cluster under load.
#[derive(Debug)]
pub(crate) struct Stage<'a> {
    pub(crate) load: Load,
    pub(crate) cluster: Cluster<'a>,
    pub(crate) recorder: Recorder,
    /// The binaries between which upgrades change.
    pub(crate) former: &'a Pair,
    pub(crate) current: &'a Pair,
    /// The shortest blow.
    pub(crate) hold: Duration,
}

impl<'a> Stage<'a> {
    pub(crate) fn play(&mut self, round: Round) -> anyhow::Result<Played> {
        self.cluster.elect_preferred_leaders()?;
        self.until_progress(&Load::kafka_clients())?;
        let controller = self.cluster.controller()?;
        let nodes = round.places.map(|place| NODES[(controller as usize - 1 + place) % NODES.len()]);
        let victim = nodes[0];
        let led = (0..PARTITIONS).find(|partition| self.load.probe.leader(*partition) == Some(victim));

        self.recorder.note(&format!("{} of node {victim}; node {controller} is the controller", round.blow));
        let struck = self.recorder.now();
        let healed = self.strike(round, nodes)?;
        self.cluster.until_in_sync()?;
        self.until_progress(&Load::kafka_clients())?;
        let window = Window { struck, healed, recovered: self.recorder.now() };
        self.recorder.note("recovered");

        let mut answers =
            self.load.probe.answers_since(struck).into_iter().take_while(|answer| answer.at < healed);
        let replaced = answers.find(|answer| Some(answer.partition) == led && answer.leader != victim);
        let silences = self.recorder.since(struck, |events| {
            let longest = |(client, lanes)| (client, silence::longest(events, client, lanes, window));
            self.load.measured().into_iter().map(longest).collect()
        });
        Ok(Played {
            blow: round.blow,
            victim,
            window,
            new_leader: replaced.map(|answer| answer.at - struck),
            silences,
        })
    }

    /// Waits until these clients have made progress in all their lanes, from now on.
    pub(crate) fn until_progress(&mut self, clients: &[(&str, i32)]) -> anyhow::Result<()> {
        let now = self.recorder.now();
        self.cluster.until(|| self.load.progress_since(now, clients))
    }

    /// Strikes the first of these nodes and heals it. Returns when the healing began.
    fn strike(&mut self, round: Round, nodes: [i32; 3]) -> anyhow::Result<Duration> {
        let victim = nodes[0];
        let [_, second, third] = nodes.map(network::host);
        match round.blow {
            Blow::Kill | Blow::Wipe => {
                self.cluster.node(victim).kill()?;
                let healed = self.until_answered(Duration::ZERO);
                let node = self.cluster.node(victim);
                if round.blow == Blow::Wipe {
                    node.disk.wipe()?;
                    node.format()?;
                }
                node.start().map(|()| healed)
            }
            Blow::Stop => {
                self.stop(victim)?;
                let healed = self.until_answered(Duration::ZERO);
                self.cluster.node(victim).start().map(|()| healed)
            }
            Blow::Hang => {
                self.cluster.node(victim).signal("STOP")?;
                let healed = self.until_answered(Duration::ZERO);
                self.cluster.node(victim).signal("CONT").map(|()| healed)
            }
            Blow::Cut => self.cut(victim, &[second, third, HARNESS.to_owned()], Direction::Both),
            Blow::Isolate => self.cut(victim, &[second, third], Direction::Both),
            Blow::CutLink => self.cut(victim, &[second], Direction::Both),
            Blow::OneWayIn => self.cut(victim, &[second, third], Direction::In),
            Blow::OneWayOut => self.cut(victim, &[second, third], Direction::Out),
            Blow::FullDisk => self.fill_disk(victim),
            Blow::SlowDisk => {
                let end = self.recorder.now() + SLOW_DISK.max(self.hold);
                while self.recorder.now() < end {
                    self.cluster.node(victim).disk.freeze()?;
                    thread::sleep(SLOW_WRITE);
                    self.cluster.node(victim).disk.thaw()?;
                    thread::sleep(SLOW_WRITE / 25);
                }
                Ok(self.recorder.now())
            }
            Blow::StalledDisk => {
                self.cluster.node(victim).disk.freeze()?;
                let healed = self.until_answered(Duration::ZERO);
                self.cluster.node(victim).disk.thaw().map(|()| healed)
            }
            Blow::Clock => self.move_clock(victim, round.jump_seconds),
            Blow::Upgrade => {
                if !ptr::eq(self.cluster.node(victim).pair, self.former) {
                    self.roll(nodes, self.former)?;
                }
                self.roll(nodes, self.current).map(|()| self.recorder.now())
            }
        }
    }

    /// Lets a blow last until the cluster has answered it, and at least this long. Returns the time of its end.
    fn until_answered(&self, shortest: Duration) -> Duration {
        let start = self.recorder.now();
        thread::sleep(shortest.max(self.hold).max(STEADY));
        let recently = || self.recorder.now() - STEADY;
        let is_steady = || {
            let answers = self.load.probe.answers_since(recently());
            let count = |partition| answers.iter().filter(|answer| answer.partition == partition).count();
            (0..PARTITIONS).all(|partition| count(partition) >= STEADY_ANSWERS)
        };
        while !is_steady() && self.recorder.now() < start + UNANSWERED {
            thread::sleep(LOOK);
        }
        let end = self.recorder.now() + GRACE;
        while self.load.progress_since(recently(), &Load::kafka_clients()).is_err()
            && self.recorder.now() < end
        {
            thread::sleep(LOOK);
        }
        self.recorder.note("the blow ends");
        self.recorder.now()
    }

    fn stop(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.cluster.node(id);
        node.signal("TERM")?;
        let mut status = None;
        let has_ended = || {
            status = node.poll_exit()?;
            Ok(status.is_some())
        };
        until_within(PATIENCE, has_ended).with_context(|| format!("node {id} does not stop"))?;
        // After SIGTERM, Java ends with status 128 + 15.
        if let Some(status) = status.filter(|status| !matches!(status.code(), Some(0 | 143))) {
            self.cluster.crashes.push(format!("node {id} has stopped with {status}"));
        }
        Ok(())
    }

    fn cut(&self, victim: i32, peers: &[String], direction: Direction) -> anyhow::Result<Duration> {
        network::cut(victim, peers, direction)?;
        let healed = self.until_answered(Duration::ZERO);
        network::mend(victim).map(|()| healed)
    }

    fn fill_disk(&mut self, victim: i32) -> anyhow::Result<Duration> {
        self.cluster.node(victim).disk.fill()?;
        let healed = self.until_answered(LATE_EFFECT);
        let product = self.cluster.product;
        let node = self.cluster.node(victim);
        node.disk.free()?;
        // Apache Kafka ends when its disk is full, or keeps the directory offline until a restart. Ottla must go on.
        if product == Product::Kafka {
            node.kill()?;
            node.start()?;
        }
        Ok(healed)
    }

    fn move_clock(&mut self, victim: i32, seconds: i64) -> anyhow::Result<Duration> {
        let start = self.recorder.now();
        self.recorder.note(&format!("the clock jumps by {seconds} s"));
        self.cluster.node(victim).set_clock(seconds)?;
        let healed = self.until_answered(LATE_EFFECT);
        self.cluster.node(victim).set_clock(0)?;
        let mut answers = self.load.probe.answers_since(start + STEADY);
        answers.retain(|answer| answer.leader == victim && answer.at < healed);
        let has_jumped = answers.iter().any(|answer| (answer.clock_seconds - seconds).abs() < 5);
        ensure!(
            has_jumped || answers.is_empty(),
            "the clock has not jumped; is the binary linked statically?"
        );
        Ok(healed)
    }

    /// Restarts the nodes one by one with this binary.
    fn roll(&mut self, nodes: [i32; 3], pair: &'a Pair) -> anyhow::Result<()> {
        for id in nodes {
            self.recorder.note(&format!("node {id} changes to {}", pair.ottla.display()));
            self.stop(id)?;
            self.cluster.node(id).pair = pair;
            self.cluster.node(id).start()?;
            self.cluster.until_in_sync()?;
            self.until_progress(&Load::kafka_clients())?;
        }
        Ok(())
    }
}
