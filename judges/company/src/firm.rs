//! The firm of one seed: its clusters, its model and its days.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::cluster::{Cluster, Site};
use crate::departments::{self, Topic};
use crate::events::backups::{self, Backups};
use crate::model::Model;
use crate::plan::Plan;
use crate::terminal::Terminal;
use crate::verdict::{Finding, Verdict};
use crate::{Options, audit};

pub(crate) const REGION: &str = "eu";

pub(crate) struct Firm {
    /// The cluster at which the firm works.
    pub(crate) main: Cluster,
    /// The mirror of `main`.
    pub(crate) standby: Option<Cluster>,
    /// The cluster that the last failover has left. Its nodes are down.
    pub(crate) former: Option<Cluster>,
    pub(crate) backups: Backups,
    pub(crate) model: Model,
    /// The ids that the programs of each department have got.
    pub(crate) received: BTreeMap<&'static str, Vec<u64>>,
    pub(crate) findings: Vec<Finding>,
    /// Only events draw from it: the number of looks differs from run to run.
    pub(crate) random: ChaCha8Rng,
    /// The binary that an upgrade installs.
    pub(crate) newest: PathBuf,
    unaudited: Vec<String>,
    days: u16,
    sites: u16,
}

impl Firm {
    pub(crate) fn found(options: &Options, logs: &Path) -> anyhow::Result<Self> {
        let terminal = Terminal::new(options.from.as_ref().unwrap_or(&options.ottla), logs, options.patience);
        let made = terminal.run_quietly("ottla tls certificates")?;
        ensure!(made.is_ok, "no certificates: {}", made.text);
        let (creates_topics, has_teams) = (!options.seed.is_multiple_of(3), options.from.is_none());
        if has_teams {
            terminal.run("ottla secrets add-key ottla.keys")?;
        }
        let site = Site {
            number: 1,
            voters: 3,
            region: REGION,
            creates_topics,
            has_teams,
            has_zones: options.cross_zone,
            flushes: options.flush,
        };
        terminal.note(&format!("all nodes have auto.create.topics.enable={}", site.creates_topics));
        Ok(Self {
            main: Cluster::found(site, &terminal)?,
            standby: None,
            former: None,
            backups: Backups::default(),
            model: Model::default(),
            received: BTreeMap::new(),
            findings: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(!options.seed),
            newest: options.ottla.clone(),
            unaudited: options.without.clone(),
            days: 0,
            sites: 1,
        })
    }

    /// Plays up to the first event after which something is wrong.
    pub(crate) fn play(mut self, plan: &Plan) -> Vec<Finding> {
        self.note(&format!("== the firm opens: cargo xtask company {plan}"));
        let mut goes_on = self.step("the opening", Self::open);
        for choice in &plan.events {
            goes_on = goes_on
                && self.step(&choice.to_string(), |firm| {
                    firm.note(&format!("== {choice}: {}", choice.event.about));
                    (choice.event.play)(firm, choice.form.unwrap_or_default())?;
                    firm.audited_day()
                });
        }
        self.findings
    }

    /// Returns whether the firm can go on.
    fn step(&mut self, name: &str, play: impl FnOnce(&mut Self) -> anyhow::Result<()>) -> bool {
        let known = self.findings.len();
        let result = play(self);
        self.findings.extend(result.err().map(Finding::of_error));
        for finding in &mut self.findings[known..] {
            finding.detail = format!("at {name}: {}", finding.detail);
            self.main.terminal.note(&format!("!! {finding}"));
        }
        Verdict::of(&self.findings) < Verdict::Stopped
    }

    fn open(&mut self) -> anyhow::Result<()> {
        departments::topics().try_for_each(|topic| self.create(topic))?;
        departments::ALL.iter().try_for_each(|department| (department.open)(self))?;
        self.audited_day()?;
        backups::run(self)
    }

    pub(crate) fn create(&self, topic: &Topic) -> anyhow::Result<()> {
        let configs: String = topic.configs.iter().map(|config| format!(" --config '{config}'")).collect();
        self.main
            .run(&format!("ottla topics --create --topic {} --partitions 2{configs}", topic.name))
            .map(drop)
    }

    /// Writes a day's records to each topic.
    pub(crate) fn day(&mut self) -> anyhow::Result<()> {
        self.days += 1;
        departments::topics().try_for_each(|topic| self.write(topic))
    }

    pub(crate) fn write(&mut self, topic: &Topic) -> anyhow::Result<()> {
        let first = self.model.records.len();
        let records = self.model.add_day(topic.name);
        self.note(&format!("{} gets the ids {first} to {}", topic.name, self.model.records.len() - 1));
        (topic.write)(self, &records)
    }

    pub(crate) fn audited_day(&mut self) -> anyhow::Result<()> {
        self.day()?;
        audit::all(self)
    }

    pub(crate) fn audits(&self, department: &str) -> bool {
        !self.unaudited.iter().any(|name| name == department)
    }

    /// The node that programs call today.
    pub(crate) fn node(&self) -> u16 {
        self.days % self.main.size() + 1
    }

    /// Starts an empty cluster. Most have one node, which costs a third.
    pub(crate) fn new_cluster(&mut self, region: &'static str) -> anyhow::Result<Cluster> {
        self.sites += 1;
        let voters = if self.random.random_ratio(1, 4) { 3 } else { 1 };
        Cluster::found(Site { number: self.sites, voters, region, ..self.main.site }, &self.main.terminal)
    }

    pub(crate) fn clusters(&self) -> impl Iterator<Item = &Cluster> {
        [&self.main].into_iter().chain(&self.standby)
    }

    pub(crate) fn note(&self, text: &str) {
        self.main.terminal.note(text);
    }
}
