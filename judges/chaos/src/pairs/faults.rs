//! What each fault does, and which records it destroys.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::Context;
use ottla_rival::files::files;
use ottla_rival::process::until_within;

use super::client::Client;
use super::load::{BULK, PLAIN};
use super::machine::{DISK_BYTES, Machine, Presence};
use super::plan::{Fault, Plan};
use super::site::Site;
use super::terminal::at_cluster;
use super::verdict::{Destroyed, Partition, Record};
use super::{backups, copies};
use crate::network::{self, Direction, HARNESS, NODES};

/// How long the bucket answers 503.
const SLOW: Duration = Duration::from_secs(12);

/// How long a wrong retention lasts.
const MISTAKE: Duration = Duration::from_secs(3);

/// How long a fault waits for its moment.
const AMBUSH: Duration = Duration::from_secs(6);

const INTERNAL_TOPICS: [&str; 2] = ["__remote_log_metadata", "__consumer_offsets"];

pub(super) struct Striker<'a> {
    pub(super) plan: &'a Plan,
    pub(super) site: &'a mut Site,
    pub(super) client: &'a mut Client,
    pub(super) destroyed: &'a mut Destroyed,
}

impl Striker<'_> {
    pub(super) fn strike(&mut self, fault: Fault, victim: i32) -> anyhow::Result<()> {
        self.site.terminal.note(&format!("FAULT {fault}"));
        match fault {
            Fault::Kill => self.stop(victim, Presence::Here),
            Fault::Late => self.stop(victim, Presence::Late),
            Fault::Wipe => {
                self.wipe(&[victim], Presence::Here)?;
                self.boot(&[victim])?;
            }
            Fault::Lost => self.wipe(&[victim], Presence::Gone)?,
            Fault::ClusterLost => self.wipe(&NODES, Presence::Gone)?,
            Fault::Power => self.site.machines.iter_mut().for_each(Machine::kill),
            Fault::PowerWipe => {
                self.site.machines.iter_mut().for_each(Machine::kill);
                self.stop(self.plan.order[2], Presence::Late);
                self.wipe(&[victim], Presence::Here)?;
                self.boot(&self.plan.order)?;
            }
            Fault::Cut => self.cut(victim)?,
            Fault::FullDisks => self.fill_disks(),
            Fault::ForeignFile => {
                self.site.machine(victim).has_foreign_file = true;
                self.site.machine(victim).disk.fill()?;
            }
            Fault::StoreRefuses => self.site.store.bucket.lock().refuses = true,
            Fault::StoreSlow => self.site.store.bucket.lock().slow_until = Some(Instant::now() + SLOW),
            Fault::StoreUnmounted => self.site.store.unmount()?,
            Fault::Retention => {
                self.change_internal_topics("configs --alter --add-config retention.ms=1")?;
                thread::sleep(MISTAKE);
                self.change_internal_topics("configs --alter --add-config retention.ms=-1")?;
            }
            Fault::Partitions => self.change_internal_topics("topics --alter --partitions 5")?,
            Fault::KilledBackup => self.kill_backup()?,
            Fault::KilledRestore => self.kill_restore()?,
            Fault::DamagedManifest => self.damage_manifest()?,
            Fault::Certificate => self.site.certificate.as_mut().context("no certificate")?.await_end(),
        }
        Ok(())
    }

    fn stop(&mut self, id: i32, presence: Presence) {
        let machine = self.site.machine(id);
        machine.kill();
        if machine.presence == Presence::Here || presence == Presence::Gone {
            machine.presence = presence;
        }
        self.site.terminal.note(&format!("  node {id} is killed"));
    }

    fn boot(&mut self, ids: &[i32]) -> anyhow::Result<()> {
        for &id in ids {
            if self.site.machine(id).presence == Presence::Here {
                self.site.boot(id)?;
            }
        }
        Ok(())
    }

    fn wipe(&mut self, ids: &[i32], presence: Presence) -> anyhow::Result<()> {
        ids.iter().for_each(|id| self.stop(*id, presence));
        let mut taken = BTreeSet::new();
        for &id in ids {
            let machine = self.site.machine(id);
            taken.extend(copies::on_disk(machine.disk.dir()));
            machine.has_foreign_file = false;
            machine.disk.wipe()?;
        }
        self.count_destroyed(&format!("the disks {ids:?}"), &taken);
        Ok(())
    }

    /// Notes those of the records that have no other copy.
    fn count_destroyed(&mut self, what: &str, taken: &BTreeSet<Record>) {
        let disks = || self.site.machines.iter().map(|machine| machine.disk.dir());
        let (tiers, backup) = (&self.site.store.tiers_dir, backups::dir());
        // Segments move from the disks to the tiers, so this order misses none.
        let mut left: BTreeSet<Record> = disks().flat_map(copies::on_disk).collect();
        left.extend(copies::in_tiers(tiers));
        left.extend(copies::in_backup(&backup));
        let count = taken.difference(&left).count();
        self.site.terminal.note(&format!("  with {what}, {count} records lose their last copy"));
        let is_known = |topic: &str| disks().any(|disk| copies::knows_topic(disk, topic));
        self.destroyed.add(taken, &left, &self.client.ledger.lock().acknowledged, is_known);
    }

    fn cut(&mut self, victim: i32) -> anyhow::Result<()> {
        let mut peers: Vec<String> =
            NODES.into_iter().filter(|id| *id != victim).map(network::host).collect();
        peers.extend(self.plan.cuts_clients.then(|| HARNESS.to_owned()));
        self.site.terminal.note(&format!("  node {victim} is cut off from {}", peers.join(", ")));
        self.site.machine(victim).is_cut = true;
        network::cut(victim, &peers, Direction::Both)
    }

    /// Writes ever smaller batches until none fits, or until it has written more than a disk holds.
    fn fill_disks(&mut self) {
        let (bulk, mut written) = (Partition::new(BULK, 0), 0);
        let _ = until_within(AMBUSH, || {
            Ok(self.client.survey().contains(&bulk) && self.client.write(&bulk, 0).is_ok())
        });
        // Each size comes twice, since a write also fails on a busy machine, or when its leader changes.
        for bytes in [256 << 10, 32 << 10, 4 << 10, 256].into_iter().flat_map(|bytes| [bytes; 2]) {
            self.client.survey();
            while written < DISK_BYTES && self.client.write(&bulk, bytes).is_ok() {
                written += bytes;
            }
        }
        self.site.terminal.note(&format!("  {bulk} has taken {} KiB", written >> 10));
    }

    /// The product may refuse that.
    fn change_internal_topics(&self, change: &str) -> anyhow::Result<()> {
        for topic in INTERNAL_TOPICS {
            self.site.terminal.run(None, &at_cluster(&format!("ottla {change} --topic {topic}")))?;
        }
        Ok(())
    }

    /// Kills a run between its chunks and its manifest, or else where the first fault holds it up.
    fn kill_backup(&self) -> anyhow::Result<()> {
        let bucket = &self.site.store.bucket;
        bucket.lock().held_manifests = Some(0);
        let _ = until_within(AMBUSH, || Ok(bucket.lock().held_manifests > Some(0)));
        self.site.backups.lock().kill()?;
        bucket.lock().held_manifests = None;
        Ok(())
    }

    /// Kills a restore as soon as it has created its topic.
    fn kill_restore(&mut self) -> anyhow::Result<()> {
        let mut line = format!("ottla restore {} --yes --topics {PLAIN}", backups::url());
        let mut target = Partition::new(PLAIN, 0);
        if self.client.survey().contains(&target) {
            target.topic += "_before";
            line += &format!(" --rename {PLAIN}={}", target.topic);
        }
        let mut restore = self.site.terminal.start("restore", None, &at_cluster(&line))?;
        let end = Instant::now() + AMBUSH;
        while restore.runs() && Instant::now() < end && !self.client.survey().contains(&target) {
            thread::sleep(Duration::from_millis(10));
        }
        let fate = if restore.runs() { "is killed" } else { "has ended before the kill" };
        let output = restore.finish(Duration::ZERO)?;
        self.site.terminal.note(&format!("  `{line}` {fate}\n{}", output.text));
        self.site.killed_restore = Some(line);
        Ok(())
    }

    /// Damages the newest manifest between two runs.
    fn damage_manifest(&mut self) -> anyhow::Result<()> {
        let mut job = self.site.backups.lock();
        job.kill()?;
        let taken = copies::in_backup(&backups::dir());
        let manifest = files(&backups::dir().join("runs"))?.pop().context("the backup has no run")?;
        fs::write(&manifest, copies::DAMAGE)?;
        drop(job);
        self.count_destroyed(&manifest.display().to_string(), &taken);
        Ok(())
    }
}
