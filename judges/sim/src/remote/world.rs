//! The cluster: a controller that decides at once, and nodes that learn of it later.

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use ottla_forget::Offsets;
use ottla_io::Clock as _;
use ottla_io::sim::{Dice, SimClock};
use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{LogHandle, lock};
use ottla_log::manager::{CloseOptions, delete_old_segments};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_tiered::{
    CacheOptions, CustomField, Format, Layout, PartitionId, RemoteSegment, SegmentState, TierSettings,
    note_copies,
};
use ottla_wire::Uuid;

use super::erasure::Order;
use super::node::{Node, empty_disk};
use super::store::Store;
use super::truth::Truth;
use super::{Plant, RemoteStats};

pub(super) const TOPIC: &str = "t";
pub(super) const NODES: usize = 3;

pub(super) fn text(error: impl Display) -> String {
    error.to_string()
}

/// The cluster's metadata at one moment.
#[derive(Debug, Clone)]
pub(super) struct Image {
    pub(super) partition: PartitionId,
    pub(super) leader: usize,
    pub(super) epoch: LeaderEpoch,
    pub(super) config: Arc<LogConfig>,
    pub(super) erased: Arc<Offsets>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    Shutdown,
    Kill,
    PowerLoss,
    LostDisk,
}

pub(super) struct World {
    pub(super) dice: Dice,
    pub(super) clock: SimClock,
    pub(super) plant: Option<Plant>,
    pub(super) settings: TierSettings,
    pub(super) cache_options: CacheOptions,
    pub(super) cache_bytes: u64,
    /// One of so many requests and answers is lost; none for 0.
    pub(super) failure_odds: u64,
    /// Whether the last replica in sync may lose records, and others may be elected.
    pub(super) allows_unclean: bool,
    pub(super) erases: bool,
    pub(super) orders: Vec<Order>,
    pub(super) images: Vec<Image>,
    pub(super) in_sync: [bool; NODES],
    /// How far the current leader knows each follower to be.
    pub(super) fetched: [i64; NODES],
    pub(super) nodes: Vec<Node>,
    pub(super) store: Store,
    pub(super) truth: Truth,
    /// For each copy of the current topic, its writer's image and the offset behind it.
    copies: Vec<(usize, i64)>,
    /// The first broken rule that a task has met.
    pub(super) fault: Option<String>,
    pub(super) stats: RemoteStats,
    pub(super) trace: Option<Vec<String>>,
}

impl World {
    pub(super) fn new(seed: u64, plant: Option<Plant>, with_trace: bool) -> Self {
        let (mut dice, clock) = (Dice::new(seed), SimClock::new(1_000_000));
        let layout = Layout {
            format: *dice.pick(&[Format::Aiven, Format::Aiven, Format::KafkaTests]),
            chunk_bytes: *dice.pick(&[64, 200, 4096]),
            custom_fields: dice
                .pick(&[vec![], vec![CustomField::RemoteSize, CustomField::ObjectKey]])
                .clone(),
            ..Layout::plain(String::new())
        };
        let layout = Layout { compresses: layout.format == Format::Aiven && dice.one_in(2), ..layout };
        let cache_options = CacheOptions {
            dir: "/cache".into(),
            piece_bytes: *dice.pick(&[50, 128, 300, 4096]),
            ahead_bytes_max: *dice.pick(&[0, 500, 4096]),
            retention_ms: *dice.pick(&[None, Some(1000)]),
        };
        let config = LogConfig {
            segment_bytes: *dice.pick(&[300, 500, 900]),
            index_interval_bytes: *dice.pick(&[0, 150, 4096]),
            file_delete_delay_ms: 100,
            ..LogConfig::default()
        };
        let partition = PartitionId { topic: Uuid::from_halves(1, 1), index: 0 };
        Self {
            settings: TierSettings {
                broker: 0,
                layout: layout.clone(),
                abandoned_copy_ms: *dice.pick(&[500, 3000]),
                delete_delay_ms: *dice.pick(&[0, 200]),
            },
            cache_bytes: *dice.pick(&[800, 2000, 20_000]),
            failure_odds: *dice.pick(&[0, 15, 60]),
            allows_unclean: dice.one_in(3),
            images: vec![Image {
                partition,
                leader: 0,
                epoch: LeaderEpoch(0),
                config: Arc::new(config),
                erased: Arc::default(),
            }],
            erases: seed.is_multiple_of(3),
            orders: Vec::new(),
            in_sync: [true; NODES],
            fetched: [0; NODES],
            nodes: (0..NODES).map(|_| Node::new(dice.roll(), &clock, &cache_options)).collect(),
            store: Store::new(layout),
            truth: Truth::default(),
            copies: Vec::new(),
            fault: None,
            stats: RemoteStats::default(),
            trace: with_trace.then(Vec::new),
            cache_options,
            plant,
            clock,
            dice,
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    pub(super) fn new_id(&mut self) -> Uuid {
        Uuid::from_halves(self.dice.roll(), self.dice.roll())
    }

    pub(super) fn note(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(line());
        }
    }

    pub(super) fn report(&mut self, checked: Result<(), String>) {
        self.fault = self.fault.take().or_else(|| checked.err());
    }

    pub(super) fn newest(&self) -> &Image {
        &self.images[self.images.len() - 1]
    }

    pub(super) fn partition(&self) -> PartitionId {
        self.newest().partition
    }

    pub(super) fn image_of(&self, node: usize) -> Option<&Image> {
        Some(&self.images[self.nodes[node].image?])
    }

    /// A node's log, if it is of the current topic.
    pub(super) fn current_log(&self, node: usize) -> Option<LogHandle> {
        self.nodes[node].log().filter(|log| lock(log).topic_id() == Some(self.partition().topic))
    }

    /// A node's log and image, once it knows the current topic.
    pub(super) fn replica(&self, node: usize) -> Option<(LogHandle, Image)> {
        self.current_log(node).zip(self.image_of(node).cloned())
    }

    pub(super) fn give_up(&mut self, end: i64) {
        if end > self.truth.given_up {
            self.note(|| format!("  records below {end} are given up"));
            self.truth.given_up = end;
        }
    }

    pub(super) fn note_copy(&mut self, image: usize, segment: &RemoteSegment) {
        if segment.partition == self.partition() {
            self.copies.push((image, segment.next_offset().0));
        }
    }

    pub(super) fn publish(&mut self, image: Image) {
        let (number, Image { partition, leader, epoch, config, .. }) = (self.images.len(), &image);
        let limits = (config.retention_ms, config.retention_bytes, config.tiering);
        self.note(|| {
            format!(
                "image {number}: topic {}, node {leader} leads in epoch {epoch}, {limits:?}",
                partition.topic
            )
        });
        self.images.push(image);
    }

    pub(super) fn change_config(&mut self) {
        let dice = &mut self.dice;
        let tier = TierConfig {
            local_retention_ms: *dice.pick(&[None, Some(0), Some(500)]),
            local_retention_bytes: *dice.pick(&[Some(0), Some(0), Some(1000)]),
            copies: !dice.one_in(15),
            copy_lag_ms: *dice.pick(&[Some(0), Some(0), Some(0), Some(400), None]),
            copy_lag_bytes: Some(600),
        };
        let tiering = if dice.one_in(8) { Tiering::Off { deletes_remote: true } } else { Tiering::On(tier) };
        let (retention_ms, retention_bytes) = *dice.pick(&[
            (None, None),
            (None, None),
            (None, None),
            (Some(1500), None),
            (Some(4000), Some(5000)),
            (None, Some(3000)),
        ]);
        let config = Arc::new(LogConfig {
            tiering,
            has_remote_store: true,
            retention_ms,
            retention_bytes,
            ..LogConfig::clone(&self.newest().config)
        });
        self.publish(Image { config, ..self.newest().clone() });
    }

    /// Deletes the topic, and creates one of the same name.
    pub(super) fn create_topic(&mut self) -> Result<(), String> {
        let (partition, leader) = (PartitionId { topic: self.new_id(), index: 0 }, self.newest().leader);
        (self.truth, self.in_sync, self.fetched) = (Truth::default(), [true; NODES], [0; NODES]);
        self.copies.clear();
        self.orders.clear();
        self.publish(Image {
            partition,
            epoch: LeaderEpoch(0),
            erased: Arc::default(),
            ..self.newest().clone()
        });
        self.nodes[leader].disk.restore_power();
        self.apply_metadata(leader, self.images.len() - 1)
    }

    /// Makes a node the leader, which learns so at once.
    pub(super) fn elect(&mut self, leader: usize) -> Result<(), String> {
        self.publish(Image {
            leader,
            epoch: LeaderEpoch(self.newest().epoch.0 + 1),
            ..self.newest().clone()
        });
        self.nodes[leader].disk.restore_power();
        self.fetched = [0; NODES];
        self.apply_metadata(leader, self.images.len() - 1)?;
        let handle = self.current_log(leader).ok_or("the leader has no log")?;
        let log = lock(&handle);
        let (history, end) = (self.truth.history_of(&log), log.log_end_offset().0);
        if self.in_sync[leader] {
            let last = self
                .truth
                .below(self.truth.acknowledged)
                .last()
                .filter(|last| last.next() > self.truth.given_up);
            if last.is_some_and(|last| !history.iter().any(|batch| Rc::ptr_eq(batch, last))) {
                return Err(format!(
                    "node {leader} lacks acknowledged records below {}",
                    self.truth.acknowledged
                ));
            }
        } else {
            self.note(|| "  the election is unclean".to_owned());
            self.stats.unclean_elections += 1;
            self.in_sync = std::array::from_fn(|node| node == leader);
            self.truth.acknowledged = end;
            self.truth.compared_from = self.truth.compared_from.max(log.log_start_offset().0);
        }
        self.truth.batches = history;
        Ok(())
    }

    /// Lets a node apply an image, unless it has a newer one.
    pub(super) fn apply_metadata(&mut self, node: usize, number: usize) -> Result<(), String> {
        if self.nodes[node].image >= Some(number) {
            return Ok(());
        }
        self.note(|| format!("node {node} applies image {number}"));
        let (image, now) = (self.images[number].clone(), self.now());
        let handle = self.nodes[node].log_of(&image, now)?;
        let mut log = lock(&handle);
        if !image.config.tiering.may_be_remote() && image.partition == self.partition() {
            // Turning it off gives up what was copied before, but not what is copied after it is turned on again.
            let copied = self.copies.iter().filter(|(image, _)| *image < number).map(|(_, end)| *end).max();
            self.give_up(copied.unwrap_or(0).min(log.local_start_offset().0));
        }
        log.set_config(image.config);
        if image.leader == node {
            let start_offset = log.log_end_offset();
            log.assign_epoch_start_offset(EpochEntry { epoch: image.epoch, start_offset });
        }
        self.nodes[node].image = Some(number);
        Ok(())
    }

    pub(super) fn read_metadata_topic(&mut self, node: usize, end: usize) -> Result<(), String> {
        let node = &mut self.nodes[node];
        while node.position < end {
            let mut position = Offset(node.position as i64);
            node.catalog.apply_batches(&self.store.batches[node.position], &mut position)?;
            node.position = position.0 as usize;
        }
        node.is_ready |= node.position == self.store.batches.len();
        Ok(())
    }

    /// Tells a node's log what is copied.
    pub(super) fn survey(&mut self, node: usize) {
        let Some((log, image)) =
            self.nodes[node].log().zip(self.image_of(node)).filter(|_| self.nodes[node].is_ready)
        else {
            return;
        };
        let mut catalog = self.nodes[node].catalog.clone();
        if self.plant == Some(Plant::LocalSegmentGoesEarly) {
            for segment in catalog.segments(image.partition).iter() {
                catalog.apply(&segment.update(SegmentState::CopyFinished, 0, self.now()));
            }
        }
        note_copies(&mut lock(&log), &catalog.segments(image.partition));
    }

    /// Applies local retention, and removes deleted files.
    pub(super) fn retain(&mut self, node: usize) -> Result<(), String> {
        let now = self.now();
        for handle in self.nodes[node].logs() {
            let deleted = delete_old_segments(&handle, now);
            let (log, topic) = (lock(&handle), self.partition().topic);
            let config = log.config();
            // Without copies, each replica applies the whole retention by itself. The simulator `log` checks that.
            let is_own = config.tiering != Tiering::Unknown && config.tiering.copying().is_none();
            if is_own
                && (config.retention_ms.is_some() || config.retention_bytes.is_some())
                && log.topic_id() == Some(topic)
            {
                self.give_up(log.log_start_offset().0);
            }
            deleted.map_err(text)?;
        }
        for manager in &mut self.nodes[node].managers {
            manager.due_file_deletions(now).into_iter().try_for_each(|job| job.run()).map_err(text)?;
            manager.due_directory_deletion(now).map_or(Ok(()), |job| job.run()).map_err(text)?;
        }
        Ok(())
    }

    /// Whether a node may lose records now.
    pub(super) fn may_lose(&self, node: usize) -> bool {
        self.allows_unclean || (0..NODES).any(|other| other != node && self.in_sync[other])
    }

    /// Stops a node and starts it again. If it was the leader, another is elected.
    pub(super) fn restart(&mut self, node: usize, mut crash: Crash) -> Result<(), String> {
        self.note(|| format!("node {node}: {crash:?}"));
        self.stats.crashes += u64::from(crash != Crash::Shutdown);
        let (now, config) = (self.now(), Arc::clone(&self.newest().config));
        if crash == Crash::Shutdown {
            self.nodes[node].disk.restore_power();
            let options = CloseOptions { broker_epoch: 1, threads: 1, now };
            self.nodes[node]
                .managers
                .drain(..)
                .try_for_each(|manager| manager.close(&options))
                .map_err(text)?;
        }
        loop {
            self.in_sync[node] &= matches!(crash, Crash::Shutdown | Crash::Kill);
            let disk = match crash {
                Crash::Shutdown | Crash::Kill => self.nodes[node].disk.kill(),
                Crash::PowerLoss => self.nodes[node].disk.crash(self.dice.roll()),
                Crash::LostDisk => empty_disk(self.dice.roll(), &self.clock),
            };
            if self.dice.one_in(8) {
                disk.cut_power_after(self.dice.below(15));
            }
            self.nodes[node].disk = disk.clone();
            match self.nodes[node].start(&config, &self.cache_options, self.cache_bytes, now) {
                Err(_) if disk.is_off() => {}
                Ok(()) if disk.is_off() => {}
                started => break started?,
            }
            crash = if self.may_lose(node) { Crash::PowerLoss } else { Crash::Kill };
            self.note(|| format!("  {crash:?} while it starts"));
        }
        self.nodes[node].disk.restore_power();
        if self.newest().leader != node {
            return Ok(());
        }
        let first = self.dice.below(NODES as u64) as usize;
        let candidate = (first..NODES).chain(0..first).find(|node| self.in_sync[*node]);
        self.elect(candidate.unwrap_or(first))
    }

    /// Checks what must hold after each step.
    pub(super) fn check(&mut self) -> Result<(), String> {
        self.fault.take().map_or(Ok(()), Err)?;
        let segments = self.store.catalog.segments(self.partition());
        for node in 0..NODES {
            let Some(handle) = self.current_log(node) else { continue };
            let log = lock(&handle);
            log.invariants();
            let (start, given_up) = (log.log_start_offset().0, self.truth.given_up);
            if start > given_up {
                return Err(format!(
                    "node {node} starts at {start}, but only records below {given_up} are given up"
                ));
            }
            if self.in_sync[node] {
                self.truth
                    .check_copied(&segments, log.local_start_offset().0)
                    .map_err(|what| format!("node {node}: {what}"))?;
            }
        }
        Ok(())
    }

    /// The offsets of all logs, for the trace.
    pub(super) fn describe(&self) -> String {
        let describe = |handle: LogHandle| {
            let log = lock(&handle);
            let epochs: Vec<_> = log
                .leader_epochs()
                .entries()
                .iter()
                .map(|entry| format!("{}@{}", entry.epoch, entry.start_offset))
                .collect();
            let (start, first) = (log.log_start_offset(), log.first_segment_base_offset());
            format!("{start}/{first}/{}/{} {}", log.high_watermark(), log.log_end_offset(), epochs.join(","))
        };
        let node = |node: usize| {
            let logs: Vec<_> = self.nodes[node].logs().into_iter().map(describe).collect();
            format!("{}{}", if self.in_sync[node] { "*" } else { "" }, logs.join(" -> "))
        };
        (0..NODES).map(node).collect::<Vec<_>>().join(" | ")
    }
}
