//! The commands for the disks of one node.

use std::collections::BTreeSet;
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use anyhow::{anyhow, ensure};
use ottla_cli_frame::{Column, Console, Stop, write_columns};
use ottla_controller::image::{ConfigResource, ConfigResourceType};
use ottla_io::{Disk, RealDisk, SystemClock, now_ms};
use ottla_log::paths::META_PROPERTIES;
use ottla_record::Timestamp;
use ottla_recover::id_list;
use ottla_recover::quorum::{Plan, StoppedNode, StoredLog, Survivor};

use super::{LOST, Recovery};

const MIN_ISR: &str = "min.insync.replicas";

impl Recovery<'_> {
    fn survivor(&self) -> anyhow::Result<Survivor> {
        Ok(Survivor::read(&(Arc::new(RealDisk) as _), &self.config, &(Arc::new(SystemClock::new()) as _))?)
    }

    fn lock<'a>(&'a self, disk: &'a Arc<dyn Disk>) -> anyhow::Result<StoppedNode<'a>> {
        let owner = fs::metadata(Path::new(&self.config.metadata_log_dir).join(META_PROPERTIES))
            .map_or(0, |file| file.uid());
        ensure!(
            owner == 0 || !rustix::process::geteuid().is_root(),
            "the node could not write files that root creates; run this as its user: sudo -u '#{owner}' ottla recover ..."
        );
        Ok(StoppedNode::lock(disk, &self.config)?)
    }

    pub(super) fn show(&self, console: &mut Console<'_>) -> Result<(), Stop> {
        let (survivor, file, out) = (self.survivor()?, self.file, console.out());
        write_logs(&survivor, out)?;
        if survivor.has_journal {
            writeln!(
                out,
                "After a power failure, logs may end later than shown: a start or a recovery adds the records of the journal."
            )?;
        }
        write_summary(&survivor, out)?;
        Ok(writeln!(
            out,
            "\nIf a majority of the voters can run, start them. Otherwise, choose the surviving node with the highest \
             epoch, and among those the highest end offset:\
             \n  ottla recover quorum --config {file}\
             \nIf a quorum is running, and this node stops with the error \"another history\":\
             \n  ottla recover rejoin --config {file}"
        )?)
    }

    pub(super) fn become_quorum(&self, console: &mut Console<'_>) -> Result<(), Stop> {
        let (disk, id, file) = (Arc::new(RealDisk) as _, self.config.node_id, self.file);
        let (node, survivor) = (self.lock(&disk)?, self.survivor()?);
        let lost = match self.arguments.value(&LOST)? {
            Some(ids) => {
                ids.split_terminator(',').map(|id| id.trim().parse()).collect::<Result<_, _>>().map_err(
                    |_| {
                        Stop::Usage(format!(
                            "--lost {ids} is not a valid list of node ids; use a value such as 2,3."
                        ))
                    },
                )?
            }
            None => lost_voters(&survivor)?,
        };
        let plan =
            Plan::new(&survivor, &self.config, &lost, Timestamp(now_ms())).map_err(anyhow::Error::from)?;
        let (metadata, out) = (&survivor.metadata, console.out());
        let is_alone = metadata.voters.len() == 1
            && metadata.voters.is_voter(survivor.key)
            && !metadata.election.is_catching_up;
        if is_alone && lost.is_empty() && plan.adopted.is_empty() && metadata.damage.is_none() {
            writeln!(out, "Node {id} is the only voter already, so nothing has changed.")?;
            return Ok(self.write_next_steps(&survivor, out)?);
        }
        plan.losses.iter().try_for_each(|loss| writeln!(out, "{loss}"))?;
        writeln!(out)?;
        write_summary(&survivor, out)?;
        writeln!(
            out,
            "Later changes of topics, settings, ACLs, users and erasures are lost.\nLost nodes: {}.",
            or_none(&lost)
        )?;
        let others: BTreeSet<_> =
            metadata.image.cluster().brokers.keys().copied().filter(|other| *other != id).collect();
        if !others.is_subset(&lost) {
            writeln!(
                out,
                "Brokers that are expected back: {}. If that is wrong, list all lost nodes with --lost.",
                id_list(&others - &lost)
            )?;
        }
        if !plan.adopted.is_empty() {
            let names = id_list(&plan.adopted);
            writeln!(
                out,
                "Topics recovered from the disk, with one replica; check their settings and partition counts: {names}."
            )?;
        }
        if metadata.has_static_voters {
            writeln!(
                out,
                "The quorum permanently becomes dynamic, which Apache Kafka supports from 3.9 on. {file} does not need \
                 to change."
            )?;
        }
        if self.agrees(console, &format!("Make node {id} the only voter?"))? {
            let kept = node.become_only_voter(&plan, Timestamp(now_ms())).map_err(anyhow::Error::from)?;
            writeln!(
                console.out(),
                "\nNode {id} is the only voter. The former metadata log and losses.txt are in {}.",
                kept.display()
            )?;
            self.write_next_steps(&survivor, console.out())?;
        }
        Ok(())
    }

    fn write_next_steps(&self, survivor: &Survivor, out: &mut dyn io::Write) -> io::Result<()> {
        if !self.config.keys.quorum.ottla_quorum_absent_voters.is_empty() {
            writeln!(
                out,
                "Remove ottla.quorum.absent.voters from all configuration files: with it, empty nodes could form a \
                 separate cluster."
            )?;
        }
        let address = self.broker_address().unwrap_or_else(|| "BROKER".to_owned());
        writeln!(out, "Start it, and then the other survivors:\n  ottla server {}", self.file)?;
        writeln!(
            out,
            "Do not start a lost node until the surviving nodes lead their partitions: it could be elected leader with \
             the discarded history."
        )?;
        writeln!(
            out,
            "Replace each lost controller, on its new machine:\n  ottla join {address} --id ID --controller"
        )?;
        let configs = survivor.metadata.image.configs();
        let is_strict =
            |resource: &ConfigResource| configs.value(resource, MIN_ISR).map(|value| value.trim() != "1");
        let mut entities = Vec::new();
        if is_strict(&ConfigResource::ALL_BROKERS)
            .unwrap_or(self.config.topic_defaults.min_insync_replicas > 1)
        {
            entities.push("brokers --entity-default".to_owned());
        }
        let topics = configs
            .resources()
            .map(|(resource, _)| resource)
            .filter(|one| one.resource_type == ConfigResourceType::Topic);
        entities.extend(
            topics
                .filter(|topic| is_strict(topic) == Some(true))
                .map(|topic| format!("topics --entity-name {}", topic.name)),
        );
        if !entities.is_empty() {
            writeln!(
                out,
                "Writes, groups and tiered topics are blocked until {MIN_ISR} is met. To continue with one replica until \
                 then:"
            )?;
        }
        entities.iter().try_for_each(|entity| {
            writeln!(out, "  ottla configs --bootstrap-server {address} --alter --entity-type {entity} --add-config {MIN_ISR}=1")
        })
    }

    pub(super) fn rejoin(&self, console: &mut Console<'_>) -> Result<(), Stop> {
        let (disk, id, file) = (Arc::new(RealDisk) as _, self.config.node_id, self.file);
        let node = self.lock(&disk)?;
        if !self.config.names_other_controllers() {
            return Err(anyhow!(
                "{file} lists no other controller; list the quorum in controller.quorum.bootstrap.servers"
            )
            .into());
        }
        let out = console.out();
        match self.survivor() {
            Ok(survivor) => write_logs(&survivor, out).and_then(|()| write_summary(&survivor, out))?,
            Err(error) => writeln!(out, "{}", error.to_string().lines().next().unwrap_or_default())?,
        }
        writeln!(
            out,
            "\nThe node replaces this metadata with the quorum's, and its partitions follow their leaders. Partitions \
             that the quorum does not know, and records that their leaders lack, move to *-stray directories, which \
             `ottla recover` lists."
        )?;
        if self.agrees(console, &format!("Set the metadata log of node {id} aside?"))? {
            if let Some(kept) = node.set_metadata_aside(Timestamp(now_ms())).map_err(anyhow::Error::from)? {
                writeln!(console.out(), "The former metadata log is in {}.", kept.display())?;
            }
            writeln!(
                console.out(),
                "Run this to start the node and, if it is a controller, make it a voter:\
                 \n  ottla join BROKER --config {file}\
                 \nIf its partitions still have no leader although all surviving nodes are running:\
                 \n  ottla leader-election --election-type unclean --all-topic-partitions"
            )?;
        }
        Ok(())
    }
}

/// The other voters, unless one of them runs: a recovery could take the lead from a quorum that has lost nothing.
fn lost_voters(survivor: &Survivor) -> anyhow::Result<BTreeSet<i32>> {
    let (voters, others) = (&survivor.metadata.voters, survivor.other_voters());
    let listens = |id: &&i32| {
        let endpoints = voters.endpoints(**id);
        let mut addresses =
            endpoints.iter().flat_map(|at| (at.host.as_str(), at.port).to_socket_addrs()).flatten();
        addresses.any(|address| TcpStream::connect_timeout(&address, Duration::from_secs(2)).is_ok())
    };
    let running: Vec<_> = others.iter().filter(listens).collect();
    ensure!(
        running.is_empty(),
        "nothing has changed, since these voters still run: {}. If they are a majority with this node, start it. Otherwise stop them, \
         and specify the nodes whose data are lost with --lost",
        id_list(running)
    );
    Ok(others)
}

fn or_none(ids: &BTreeSet<i32>) -> String {
    if ids.is_empty() { "none".to_owned() } else { id_list(ids) }
}

fn write_summary(survivor: &Survivor, out: &mut dyn io::Write) -> io::Result<()> {
    let (metadata, count) = (&survivor.metadata, survivor.logs.iter().filter(|log| !log.is_stray).count());
    writeln!(
        out,
        "Node {} of cluster {}. Partitions on its disks: {count}.",
        survivor.key.id, survivor.cluster_id
    )?;
    let time = jiff::Timestamp::from_millisecond(metadata.image.provenance.timestamp.0)
        .ok()
        .filter(|time| time.as_second() > 0);
    let last = time.map_or_else(|| "no records".to_owned(), |time| format!("last record at {time:.0}"));
    writeln!(out, "Metadata log: epoch {}, end offset {}, {last}.", metadata.epoch, metadata.end_offset)?;
    if let Some(damage) = &metadata.damage {
        writeln!(out, "{damage}.")?;
    }
    let kind = if metadata.has_static_voters { "static" } else { "dynamic" };
    writeln!(out, "Voters: {} ({kind}).", or_none(&metadata.voters.ids().collect()))?;
    if metadata.election.is_catching_up || metadata.last_committed >= Some(metadata.end_offset) {
        writeln!(
            out,
            "This copy of the metadata log is incomplete. Prefer another node, also one that is only a broker."
        )?;
    }
    survivor.unreadable.iter().try_for_each(|dir| writeln!(out, "Cannot read {dir}"))
}

fn write_logs(survivor: &Survivor, out: &mut dyn io::Write) -> io::Result<()> {
    let (topics, id) = (survivor.metadata.image.topics(), survivor.key.id);
    let row = |log: &StoredLog| {
        let topic = log.topic_id.or_else(|| topics.topic_id(&log.partition.topic));
        let state = match topic.and_then(|topic| topics.partition(topic, log.partition.partition)) {
            _ if log.is_stray => format!("set aside in {}", log.path.display()),
            Some(known) if known.isr.contains(&id) || known.elr.contains(&id) => "in sync".to_owned(),
            Some(_) => "out of sync".to_owned(),
            None => "not in the metadata".to_owned(),
        };
        [log.partition.to_string(), log.start.to_string(), log.end.to_string(), log.epoch.to_string(), state]
    };
    let columns = [
        Column::Left("PARTITION"),
        Column::Right("START"),
        Column::Right("END"),
        Column::Right("EPOCH"),
        Column::Left("STATE"),
    ];
    write_columns(out, columns, &survivor.logs.iter().map(row).collect::<Vec<_>>())?;
    writeln!(out)
}
