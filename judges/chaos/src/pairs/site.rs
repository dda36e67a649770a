//! All that faults strike and that the person on call can touch.

use std::sync::Arc;

use parking_lot::Mutex;

use super::backups::Backups;
use super::certificate::Certificate;
use super::load::Load;
use super::machine::{Machine, Presence, properties};
use super::plan::{Fault, Plan, Voters};
use super::store::Store;
use super::terminal::Terminal;
use crate::network::NODES;

#[derive(Debug)]
pub(super) struct Site {
    pub(super) terminal: Terminal,
    pub(super) machines: Vec<Machine>,
    pub(super) store: Store,
    pub(super) backups: Arc<Mutex<Backups>>,
    pub(super) load: Load,
    pub(super) certificate: Option<Certificate>,
    /// The command of a restore that was killed, as the shell's history has it.
    pub(super) killed_restore: Option<String>,
    plan: Plan,
    /// How many clusters were founded here.
    clusters: usize,
}

impl Site {
    pub(super) fn new(plan: &Plan, terminal: Terminal, load: Load) -> anyhow::Result<Self> {
        Ok(Self {
            machines: NODES.into_iter().map(|id| Machine::new(id, &terminal)).collect::<Result<_, _>>()?,
            store: if plan.has_share { Store::with_share()? } else { Store::in_bucket()? },
            backups: Backups::schedule(&terminal, plan),
            certificate: plan.pair.has(Fault::Certificate).then(Certificate::create).transpose()?,
            killed_restore: None,
            plan: *plan,
            clusters: 0,
            terminal,
            load,
        })
    }

    pub(super) fn voters(&self) -> Voters {
        self.plan.voters
    }

    pub(super) fn machine(&mut self, id: i32) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    /// Starts a new cluster on empty machines.
    pub(super) fn found_cluster(&mut self) -> anyhow::Result<()> {
        self.clusters += 1;
        for machine in &self.machines {
            machine.configure(&self.plan, &self.store.tiers_url)?;
            machine.format(&self.cluster_id(), self.plan.voters)?;
        }
        NODES.into_iter().try_for_each(|id| self.boot(id))
    }

    /// Starts a node as its service manager or its pod does.
    pub(super) fn boot(&mut self, id: i32) -> anyhow::Result<()> {
        let (cluster_id, voters, terminal) = (self.cluster_id(), self.plan.voters, self.terminal.clone());
        let machine = self.machine(id);
        machine.presence = Presence::Here;
        if voters == Voters::Static
            && !machine.is_formatted()
            && let Err(error) = machine.format(&cluster_id, voters)
        {
            terminal.note(&format!("the pod of node {id} cannot format its volume: {error}"));
        }
        machine.start_with(&format!("ottla server {}", properties(id)))
    }

    pub(super) fn start_clients(&mut self) -> anyhow::Result<()> {
        self.backups.lock().is_paused = false;
        self.load.start(&self.terminal)
    }

    pub(super) fn stop_clients(&mut self) -> anyhow::Result<()> {
        self.load.stop();
        let mut backups = self.backups.lock();
        backups.is_paused = true;
        backups.kill()
    }

    pub(super) fn has_late_machine(&self) -> bool {
        self.machines.iter().any(|machine| machine.presence == Presence::Late)
    }

    /// The chart gives a new cluster the id of the old one.
    fn cluster_id(&self) -> String {
        let number = if self.plan.voters == Voters::Static { 1 } else { self.clusters };
        format!("C{number:020}A")
    }
}
