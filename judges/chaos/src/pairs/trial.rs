//! One pair from the start of its cluster to the verdict.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{mem, thread};

use anyhow::{Context, ensure};
use ottla_rival::Wait;
use ottla_rival::process::until_within;

use super::client::{Client, EARLIEST_LOCAL};
use super::faults::Striker;
use super::load::{self, BATCH_BYTES, BULK, IDLE, Load, NEWCOMER, TIERED};
use super::machine::{Machine, Presence};
use super::person::Person;
use super::plan::{Fault, Moment, Plan};
use super::site::Site;
use super::terminal::Terminal;
use super::verdict::{self, Audit, Destroyed, Finding, Partition};
use super::{backups, certificate, copies};
use crate::cluster::admin;
use crate::network::NODES;

/// For each step of the start. Only a very busy machine needs more than seconds.
const PATIENCE: Duration = Duration::from_secs(300);

/// Between two looks of the person on call.
const PAUSE: Duration = Duration::from_secs(1);

/// How long a fault lasts at least before the person on call looks.
const ALARM: Duration = Duration::from_secs(3);

/// When a late machine returns. By then the others have had the time to elect a leader without it.
const LATE: Duration = Duration::from_secs(10);

/// How long after the last step of a repair a pair can pass: with a healthy `top`, and with one that still shows problems.
const HEALTHY_SECONDS: u64 = 2;
const SETTLED_SECONDS: u64 = 12;

/// How long after the last step of a repair a pair fails.
const STUCK_SECONDS: u64 = 45;

/// Advice that takes more steps goes in a circle.
const STEPS_MAX: usize = 50;

/// How long `top` may take to notice that clients fail.
const NOTICE_SECONDS: u64 = 20;

struct Trial<'a> {
    plan: &'a Plan,
    site: Site,
    person: Person,
    client: Client,
    destroyed: Destroyed,
    /// When late machines return.
    late_until: Option<Instant>,
    /// Since when `top` says "healthy" while that is false.
    false_health_since: Option<Wait>,
    /// Set once that has lasted too long.
    false_health: Option<Finding>,
}

pub(super) fn play(plan: &Plan, ottla: &Path, dir: &Path) -> anyhow::Result<Vec<Finding>> {
    let client = Client::new(Arc::default());
    let site = Site::new(plan, Terminal::new(ottla, dir), Load::new(Arc::clone(&client.ledger)))?;
    let (person, destroyed) = Default::default();
    let mut trial = Trial {
        plan,
        site,
        person,
        client,
        destroyed,
        late_until: None,
        false_health_since: None,
        false_health: None,
    };
    trial.prepare().context("before the first fault")?;
    trial.strike(plan.pair.0, plan.victims[0])?;
    trial.create_newcomer();
    thread::sleep(ALARM);
    trial.await_moment()?;
    trial.strike(plan.pair.1, plan.victims[1])?;
    trial.late_until = Some(Instant::now() + LATE);
    thread::sleep(ALARM);
    let mut findings = trial.repair()?;
    if findings.is_empty() && trial.uncover()? {
        findings = trial.repair()?;
    }
    findings.extend(trial.lasting_findings());
    Ok(findings)
}

impl Trial<'_> {
    /// Ends when records are on the disks, only in the tiers, and in a backup.
    fn prepare(&mut self) -> anyhow::Result<()> {
        self.site.found_cluster()?;
        let topics = load::first_topics(self.plan);
        until_within(PATIENCE, || {
            load::create(&topics);
            Ok(self.client.survey().iter().filter(|partition| partition.index == 0).count() == topics.len())
        })
        .context("the topics are not created")?;
        let (tiered, begin) = (Partition::new(TIERED, 0), Instant::now());
        self.site.start_clients()?;
        until_within(PATIENCE, || {
            self.client.survey();
            let is_written = self.client.write(&tiered, 2 * BATCH_BYTES).is_ok();
            Ok(is_written
                && self.client.offset(&tiered, EARLIEST_LOCAL).is_ok_and(|start| start > 0)
                && self.client.commit(IDLE).is_ok())
        })
        .context("no segment leaves the disks, or no group can commit")?;
        // With two runs, one stays whole after a damaged manifest.
        let has_runs = || {
            let backups = self.site.backups.lock();
            backups.has_succeeded_since(begin)
                && backups.runs.iter().filter(|(_, run)| run.is_ok).count() >= 2
        };
        until_within(PATIENCE, || Ok(has_runs() && !copies::in_backup(&backups::dir()).is_empty()))
            .context("the judge finds no records in the backup")?;
        // A judge that cannot read a format would take its records for destroyed.
        ensure!(
            !copies::in_tiers(&self.site.store.tiers_dir).is_empty(),
            "the judge finds no records in the tiers"
        );
        Ok(())
    }

    fn strike(&mut self, fault: Fault, victim: i32) -> anyhow::Result<()> {
        let Self { plan, site, client, destroyed, .. } = self;
        Striker { plan, site, client, destroyed }
            .strike(fault, victim)
            .with_context(|| format!("the fault {fault}"))?;
        self.person.alarm();
        Ok(())
    }

    /// Creates a topic on the nodes that the first fault has spared, if they can.
    fn create_newcomer(&mut self) {
        if matches!(self.plan.pair.0, Fault::Power | Fault::PowerWipe | Fault::ClusterLost) {
            return;
        }
        let partition = Partition::new(NEWCOMER, 0);
        let created = until_within(2 * ALARM, || {
            if !self.client.survey().contains(&partition) {
                load::create(&[load::assigned(NEWCOMER, &[&self.plan.order[1..]])]);
            }
            Ok(self.client.write(&partition, BATCH_BYTES).is_ok())
        });
        self.site.terminal.note(&format!(
            "  the new topic {NEWCOMER} takes {}records",
            if created.is_ok() { "" } else { "no " }
        ));
    }

    /// Lets the person on call work until the second fault is due, and possible.
    fn await_moment(&mut self) -> anyhow::Result<()> {
        if let Moment::DuringRepair { steps, delay } = self.plan.moment {
            self.late_until = Some(Instant::now() + ALARM);
            self.look()?;
            // A fault that needs no further step is struck while the cluster catches up.
            let is_over =
                |person: &Person| person.idle.is_over(if person.is_healthy { 0 } else { SETTLED_SECONDS });
            while self.person.steps < steps && !is_over(&self.person) {
                thread::sleep(PAUSE);
                self.look()?;
            }
            thread::sleep(delay);
        }
        while self.plan.pair.1.needs_cluster()
            && !self.can_be_struck()
            && !self.person.idle.is_over(SETTLED_SECONDS)
        {
            self.late_until.get_or_insert_with(Instant::now);
            self.look()?;
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn can_be_struck(&mut self) -> bool {
        let has_bulk =
            self.plan.pair.1 != Fault::FullDisks || self.client.survey().contains(&Partition::new(BULK, 0));
        let has_clients = self.site.load.runs() || self.plan.pair.1 == Fault::KilledRestore;
        has_bulk && has_clients && self.site.machines.iter_mut().any(Machine::runs) && check_quorum().is_ok()
    }

    fn look(&mut self) -> anyhow::Result<()> {
        // These faults end by themselves. Until then the person tries no remedy that gives a node up, and no time limit runs.
        if self.site.has_late_machine() || self.site.store.bucket.lock().is_slow() {
            self.person.idle = Wait::default();
        }
        for id in NODES {
            if self.site.machine(id).presence == Presence::Late
                && self.late_until.is_some_and(|end| Instant::now() >= end)
            {
                self.site.terminal.note(&format!("the machine of node {id} is back"));
                self.site.boot(id)?;
            }
        }
        self.person.look(&mut self.site)
    }

    /// Lets the person on call work until all is well, or until no advice is left. Returns what is wrong then.
    fn repair(&mut self) -> anyhow::Result<Vec<Finding>> {
        loop {
            self.look()?;
            let (idle, is_healthy) = (self.person.idle, self.person.is_healthy);
            let is_stuck = idle.is_over(STUCK_SECONDS) || self.person.steps > STEPS_MAX;
            let is_settled = idle.is_over(if is_healthy { HEALTHY_SECONDS } else { SETTLED_SECONDS });
            if !is_healthy {
                self.false_health_since = None;
            }
            // The audit writes, which no client may do before a new cluster has its topics back.
            if is_stuck || (is_settled && self.site.load.runs()) {
                let mut findings = verdict::judge(&self.audit(), &self.destroyed, &self.person.losses);
                self.watch_health(verdict::false_health(&findings).filter(|_| is_healthy));
                let backups = self.site.backups.lock();
                if findings.is_empty() && !backups.has_succeeded_since(idle.since) {
                    let last = backups.runs.last().filter(|(_, run)| !run.is_ok);
                    findings.push(Finding::Backup(
                        last.map_or("a run does not end", |(_, run)| run.text.trim()).to_owned(),
                    ));
                }
                if findings.is_empty() || is_stuck || self.false_health.is_some() {
                    return Ok(findings);
                }
            }
            thread::sleep(PAUSE);
        }
    }

    fn watch_health(&mut self, finding: Option<Finding>) {
        let mut wait = self.false_health_since.unwrap_or_default();
        wait.count_look();
        self.false_health_since = finding.is_some().then_some(wait);
        self.false_health = finding.filter(|_| wait.is_over(NOTICE_SECONDS));
    }

    /// Reads and writes every partition.
    fn audit(&mut self) -> Audit {
        let mut audit =
            Audit { acknowledged: self.client.ledger.lock().acknowledged.clone(), ..Audit::default() };
        let mut results = vec![check_quorum()];
        for partition in self.client.survey() {
            if partition.topic == IDLE {
                results.push(self.client.commit(IDLE).context("committing an offset"));
                continue;
            }
            results.push(
                self.client
                    .read(&partition, &mut audit.readable)
                    .with_context(|| format!("reading {partition}")),
            );
            results.push(
                self.client.write(&partition, BATCH_BYTES).with_context(|| format!("writing {partition}")),
            );
        }
        if self.site.certificate.is_some() {
            results.push(NODES.into_iter().try_for_each(|id| certificate::connect(&self.site.terminal, id)));
        }
        audit.refusals =
            results.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
        audit
    }

    /// Ends the outage of a store that no advice has named, and restarts the nodes after faults that their memory and caches can
    /// hide. Returns whether it has done anything.
    fn uncover(&mut self) -> anyhow::Result<bool> {
        let has_refused = mem::take(&mut self.site.store.bucket.lock().refuses);
        if self.site.store.is_unmounted {
            self.site.store.mount()?;
        }
        let restarts = [Fault::Retention, Fault::Partitions, Fault::StoreUnmounted]
            .iter()
            .any(|fault| self.plan.pair.has(*fault));
        if restarts {
            self.site.terminal.note("all is readable; the store is there, and the judge restarts the nodes");
            self.site.machines.iter_mut().for_each(Machine::kill);
            NODES.into_iter().try_for_each(|id| self.site.boot(id))?;
        }
        self.person.alarm();
        Ok(has_refused || restarts)
    }

    /// What no repair makes good.
    fn lasting_findings(&mut self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.false_health.take());
        for machine in &self.site.machines {
            let log = machine.log();
            let panic = log.lines().find(|line| line.contains("panicked at"));
            findings.extend(panic.map(|line| Finding::Panic(format!("node {}: {line}", machine.id))));
        }
        let backups = self.site.backups.lock();
        let last_lines = backups.runs.iter().filter_map(|(_, run)| run.text.lines().last());
        let mut errors = last_lines.filter(|line| line.starts_with("ottla backup:"));
        let impatient = errors.find(|line| line.contains("SlowDown"));
        findings.extend(
            impatient.map(|line| Finding::Backup(format!("a run has given up within seconds: {line}"))),
        );
        findings
    }
}

fn check_quorum() -> anyhow::Result<()> {
    admin(async |admin| Ok(admin.with_timeout(2 * PAUSE).describe_quorum().await.map(drop)?))
        .context("asking the controllers")
}
