//! One round: random steps, then a time in which all is well. The round is also the executor of the nodes' tasks.

use std::cell::{RefCell, RefMut};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use ottla_io::sim::SimDisk;
use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_log::log::{FetchIsolation, lock};
use ottla_log::manager::{checkpoint_log, flush_log};
use ottla_record::{Offset, ProducerId, Timestamp};
use ottla_tiered::{
    Cache, Copier, LogView, PartitionId, TierError, Unavailable, erase, expire, sweep_deleted_topic,
};

use super::node::open_cache;
use super::reads::{Attempt, Source, visible_end};
use super::tier::{NodeTier, Work, give_way};
use super::truth::{FIRST_TRANSACTIONAL, PRODUCERS};
use super::world::{Crash, Image, NODES, World, text};
use super::{Plant, RemoteStats};

const ISOLATIONS: [FetchIsolation; 2] = [FetchIsolation::HighWatermark, FetchIsolation::TransactionCommitted];

/// The most attempts at something that must succeed once all is well.
const ATTEMPTS_MAX: usize = 200;

struct Task {
    node: usize,
    work: Work,
    partition: PartitionId,
    future: Pin<Box<dyn Future<Output = ()>>>,
    asleep_until: Timestamp,
}

impl Task {
    /// Runs it up to its next `await`. Returns whether it has ended.
    fn poll(&mut self) -> bool {
        self.future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }
}

pub(super) struct Round {
    world: Rc<RefCell<World>>,
    tasks: Vec<Task>,
    /// Where the consumer of each node reads next.
    positions: [Offset; NODES],
    /// The offsets of the logs as the trace last had them.
    described: String,
}

impl Round {
    pub(super) fn new(seed: u64, plant: Option<Plant>, with_trace: bool) -> Self {
        let world = Rc::new(RefCell::new(World::new(seed, plant, with_trace)));
        Self { world, tasks: Vec::new(), positions: [Offset(0); NODES], described: String::new() }
    }

    pub(super) fn finish(self) -> (RemoteStats, Vec<String>) {
        let mut world = self.world();
        (world.stats, world.trace.take().unwrap_or_default())
    }

    fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    fn below(&self, bound: usize) -> usize {
        self.world().dice.below(bound as u64) as usize
    }

    pub(super) fn run(&mut self) -> Result<(), String> {
        self.begin()?;
        // One of so many steps disturbs the cluster.
        let calm = *self.world().dice.pick(&[8, 20, 50]);
        for _ in 0..300 + self.below(900) {
            let pause = Duration::from_millis(self.below(25) as u64);
            self.world().clock.advance(pause);
            let node = self.below(NODES);
            if self.world().erases && self.below(60) == 0 {
                self.world().order_erasure()?;
            }
            let done = if self.below(calm) == 0 { self.disturb(node) } else { self.work(node) };
            self.end_step(done)?;
        }
        self.settle()
    }

    fn begin(&self) -> Result<(), String> {
        let world = &mut *self.world();
        let line = format!("{:?} {:?} cache {}", world.settings, world.cache_options, world.cache_bytes);
        world.note(|| line);
        let (config, now) = (Arc::clone(&world.newest().config), world.now());
        for node in &mut world.nodes {
            node.start(&config, &world.cache_options, world.cache_bytes, now)?;
        }
        world.change_config();
        world.create_topic()
    }

    /// Restarts the nodes whose disk has stopped during a step, and checks the rules.
    fn end_step(&mut self, mut done: Result<(), String>) -> Result<(), String> {
        for node in 0..NODES {
            if self.world().nodes[node].disk.is_off() {
                let crash = if self.world().may_lose(node) && self.below(4) > 0 {
                    Crash::PowerLoss
                } else {
                    Crash::Kill
                };
                self.restart(node, crash)?;
                done = Ok(());
            }
        }
        let mut world = self.world.borrow_mut();
        if world.trace.is_some() && world.describe() != self.described {
            self.described = world.describe();
            let now = world.now();
            world.note(|| format!("        {now}: {}", self.described));
        }
        done.and_then(|()| world.check())
    }

    fn restart(&mut self, node: usize, crash: Crash) -> Result<(), String> {
        self.tasks.retain(|task| task.node != node);
        self.world().restart(node, crash)
    }

    fn work(&mut self, node: usize) -> Result<(), String> {
        match self.below(100) {
            0..14 => {
                let leader = self.world().newest().leader;
                let node = if self.below(6) == 0 { node } else { leader };
                self.world().produce(node)
            }
            14..34 => (0..=self.below(3)).try_for_each(|_| self.world().fetch(node)),
            34..42 => self.learn(node),
            42..50 => self.maintain(node),
            50..62 => self.consume(node),
            62..64 => self.move_log(node, false),
            64..74 => {
                (0..NODES).for_each(|node| self.start_tasks(node));
                Ok(())
            }
            _ => {
                self.run_some_task();
                Ok(())
            }
        }
    }

    fn disturb(&mut self, node: usize) -> Result<(), String> {
        let what = self.below(100);
        match what {
            0..25 => {
                let crashes = [Crash::Shutdown, Crash::Kill, Crash::PowerLoss, Crash::LostDisk];
                let count = if self.world().may_lose(node) { 4 } else { 2 };
                return self.restart(node, crashes[self.below(count)]);
            }
            25..30 => return self.move_log(node, true),
            30..35 => return self.audit(node),
            35..45 if !self.tasks.is_empty() => {
                let index = self.below(self.tasks.len());
                let now = self.world().now();
                self.tasks[index].asleep_until = Timestamp(now.0 + self.below(4000) as i64);
                // The broker drops a download only together with its cache.
                if self.tasks[index].work != Work::Download && self.below(3) == 0 {
                    self.tasks.remove(index);
                }
                return Ok(());
            }
            _ => {}
        }
        let world = &mut *self.world();
        match what {
            45..57 if world.in_sync[node] || world.allows_unclean => return world.elect(node),
            57..65 if node != world.newest().leader => world.in_sync[node] = false,
            65..73 if world.nodes.iter().all(|node| !node.is_cut_off) => {
                // The node misses a change.
                world.note(|| format!("node {node} is cut off"));
                world.nodes[node].is_cut_off = true;
                if node != world.newest().leader && world.dice.one_in(4) {
                    return world.create_topic();
                }
                world.change_config();
            }
            65..73 => world.nodes.iter_mut().for_each(|node| node.is_cut_off = false),
            73..83 => world.change_config(),
            83..86 => return world.delete_records(),
            86..88 => return world.create_topic(),
            88.. => world.nodes[node].disk.cut_power_after(world.dice.below(30)),
            _ => {}
        }
        Ok(())
    }

    /// Lets a node read some of both kinds of metadata.
    fn learn(&self, node: usize) -> Result<(), String> {
        let world = &mut *self.world();
        let (lag, newest) = (*world.dice.pick(&[0, 0, 0, 1, 3]), world.images.len() - 1);
        world.read_metadata_topic(node, world.store.batches.len().saturating_sub(lag))?;
        match &world.nodes[node] {
            node if node.is_cut_off => Ok(()),
            // A node that starts catches up before it takes any role.
            own => world
                .apply_metadata(node, if own.image.is_some() { newest.saturating_sub(lag) } else { newest }),
        }
    }

    fn maintain(&self, node: usize) -> Result<(), String> {
        let world = &mut *self.world();
        let now = world.now();
        for manager in &mut world.nodes[node].managers {
            manager.due_flushes(now).iter().try_for_each(|log| flush_log(log, now)).map_err(text)?;
            match world.dice.below(8) {
                0 => manager.checkpoint_recovery_points().map_err(text)?,
                1 => manager.checkpoint_log_starts().map_err(text)?,
                2..5 => manager.uncompacted_logs().iter().try_for_each(checkpoint_log).map_err(text)?,
                _ => {}
            }
        }
        if !world.dice.one_in(4) {
            world.survey(node);
        }
        match world.plant {
            Some(Plant::EvictedWhileSent) => {
                world.nodes[node].trim_cache_with_holes(world.cache_bytes, now).map_err(text)?
            }
            _ => world.nodes[node].trim_cache(world.cache_bytes, now),
        }
        world.check_held(node)?;
        world.report_erasures(node);
        world.check_erased()?;
        world.retain(node)
    }

    fn move_log(&self, node: usize, begins: bool) -> Result<(), String> {
        let world = &mut *self.world();
        let Some((log, image)) = world.replica(node).filter(|_| begins || world.nodes[node].copy().is_some())
        else {
            return Ok(());
        };
        let (now, has_remote_part) = (world.now(), lock(&log).has_remote_part());
        for _ in 0..world.dice.between(1, 6) {
            if world.nodes[node].move_log(&image, *world.dice.pick(&[1, 1000]), now)? {
                world.note(|| format!("node {node} has moved its log"));
                world.stats.moves += u64::from(has_remote_part);
                break;
            }
        }
        Ok(())
    }

    /// A read or a search with the node's own cache, which need not succeed.
    fn consume(&mut self, node: usize) -> Result<(), String> {
        let world = &mut *self.world.borrow_mut();
        let Some(source) = world.source(node) else { return Ok(()) };
        let attempt = if world.dice.one_in(5) {
            let time = world.draw_time();
            world.search(&source, time)?
        } else {
            let (isolation, position) = (*world.dice.pick(&ISOLATIONS), &mut self.positions[node]);
            let start = lock(&source.log).log_start_offset().0.max(world.truth.compared_from);
            let end = visible_end(&source.log, isolation).0;
            if start >= end {
                return Ok(());
            }
            if !(start..end).contains(&position.0) || world.dice.one_in(15) {
                *position = Offset(start + world.dice.below((end - start) as u64) as i64);
            }
            world.read(&source, *position, isolation)?.map(|next| *position = next)
        };
        match attempt {
            Err(Unavailable::Failed(cause)) if cause.contains("damaged") || cause.contains("of no use") => {
                Err(cause)
            }
            _ => Ok(()),
        }
    }

    fn spawn(&mut self, node: usize, work: Work, partition: PartitionId) {
        if self.tasks.iter().any(|task| (task.node, task.work, task.partition) == (node, work, partition)) {
            return;
        }
        let (tier, world) = (NodeTier::new(&self.world, node, work, partition), Rc::clone(&self.world));
        let future = async move {
            let ended = match work {
                Work::Expire => expire(&tier).await.map(drop),
                Work::Erase => erase(&tier).await,
                Work::Sweep => sweep_deleted_topic(&tier).await.map(drop),
                Work::Copy | Work::Download => {
                    let mut copier = Copier::default();
                    while let copied @ (Ok(Some(_)) | Err(TierError::Failed(_) | TierError::Missing(_))) =
                        copier.copy_next(&tier).await
                    {
                        world.borrow_mut().note(|| format!("  node {node} has copied: {copied:?}"));
                        give_way().await;
                    }
                    tier.check_end();
                    Ok(())
                }
            };
            if let Err(error) = ended {
                world.borrow_mut().note(|| format!("  node {node} fails in {work:?}: {error}"));
            }
        };
        self.tasks.push(Task { node, work, partition, future: Box::pin(future), asleep_until: Timestamp(0) });
    }

    /// The next download of a cache.
    fn download(&self, node: usize, cache: &Arc<Cache>) -> Option<Task> {
        let now = self.world().now();
        let (download, cache) = (cache.next_download(true, now)?, Arc::clone(cache));
        let (work, partition) = (Work::Download, download.segment().partition);
        let tier = NodeTier::new(&self.world, node, work, partition);
        let future = Box::pin(async move { drop(cache.download(&tier, &download).await) });
        Some(Task { node, work, partition, future, asleep_until: now })
    }

    /// Starts what the broker's thread would.
    fn start_tasks(&mut self, node: usize) {
        let cache = Arc::clone(&self.world().nodes[node].cache);
        while let Some(task) = self.download(node, &cache) {
            self.tasks.push(task);
        }
        let world = self.world.borrow();
        let Some(image) = world.image_of(node).cloned().filter(|_| world.nodes[node].is_ready) else {
            return;
        };
        let unknown: Vec<_> = world.nodes[node]
            .catalog
            .partitions()
            .map(|(id, _)| id)
            .filter(|id| *id != image.partition)
            .collect();
        drop(world);
        unknown.into_iter().for_each(|partition| self.spawn(node, Work::Sweep, partition));
        if image.leader == node {
            self.spawn(node, Work::Copy, image.partition);
            self.spawn(node, Work::Expire, image.partition);
            if !image.erased.is_empty() {
                self.spawn(node, Work::Erase, image.partition);
            }
        }
    }

    fn run_some_task(&mut self) {
        for _ in 0..=self.below(3) {
            if self.tasks.is_empty() {
                return;
            }
            let (index, polls) = (self.below(self.tasks.len()), self.below(14));
            let (now, task) = (self.world.borrow().now(), &mut self.tasks[index]);
            // The process ends with its disk.
            let is_up = |node: usize| !self.world.borrow().nodes[node].disk.is_off();
            if task.asleep_until <= now && (0..=polls).any(|_| is_up(task.node) && task.poll()) {
                self.tasks.remove(index);
            }
        }
    }

    fn run_all_tasks(&mut self) -> Result<(), String> {
        for _ in 0..100 * ATTEMPTS_MAX {
            self.tasks.retain_mut(|task| !task.poll());
            if self.tasks.is_empty() {
                return Ok(());
            }
        }
        Err(format!("{:?} of node {} does not end", self.tasks[0].work, self.tasks[0].node))
    }

    /// Reads all that a replica in sync must have, with a new cache and a store that works.
    fn audit(&self, node: usize) -> Result<(), String> {
        let mut world = self.world();
        world.nodes[node].disk.restore_power();
        let Some(source) = world.source(node) else { return Ok(()) };
        let cache = open_cache(&SimDisk::new(0, &world.clock), &world.cache_options, u64::MAX);
        let source = Source { cache, segments: world.store.catalog.segments(world.partition()), ..source };
        let (odds, start) = (std::mem::take(&mut world.failure_odds), Offset(world.truth.given_up));
        drop(world);
        self.read_all(&source, start)?;
        self.world().failure_odds = odds;
        Ok(())
    }

    fn read_all(&self, source: &Source, start: Offset) -> Result<(), String> {
        for isolation in ISOLATIONS {
            let mut offset = start.max(lock(&source.log).log_start_offset());
            while offset < visible_end(&source.log, isolation) {
                offset = self.patiently(source, |world| world.read(source, offset, isolation))?;
            }
        }
        if start <= lock(&source.log).log_start_offset() {
            for _ in 0..3 {
                let time = self.world().draw_time();
                self.patiently(source, |world| world.search(source, time))?;
            }
        }
        Ok(())
    }

    /// Repeats an attempt, and runs its downloads.
    fn patiently<T>(
        &self,
        source: &Source,
        mut attempt: impl FnMut(&mut World) -> Attempt<T>,
    ) -> Result<T, String> {
        for _ in 0..ATTEMPTS_MAX {
            self.world().clock.advance(Duration::from_millis(1));
            match attempt(&mut self.world())? {
                Ok(value) => return Ok(value),
                Err(error @ Unavailable::NoSegment(_)) => {
                    return Err(format!("node {}: {error}", source.node));
                }
                Err(Unavailable::Pending | Unavailable::Failed(_)) => {}
            }
            while let Some(mut task) = self.download(source.node, &source.cache) {
                while !task.poll() {}
            }
        }
        Err(format!("node {} never answers: {:?}", source.node, attempt(&mut self.world())?.err()))
    }

    /// Ends all faults, lets the cluster catch up, and checks that it has.
    fn settle(&mut self) -> Result<(), String> {
        self.heal()?;
        for attempt in 0.. {
            self.catch_up()?;
            match self.check_settled() {
                // Tasks that were asleep end in the first attempt.
                Ok(()) if attempt > 0 => break,
                Err(what) if attempt == ATTEMPTS_MAX / 10 => return Err(what),
                _ => {}
            }
        }
        for node in 0..NODES {
            let world = self.world();
            let source = world.source(node).ok_or("a node is not ready")?;
            world.nodes[node].trim_cache(20_000, world.now());
            // Leaders that knew different log starts may have left a hole among the records that are given up.
            let start = Offset(world.truth.given_up);
            drop(world);
            self.read_all(&source, start)?;
            self.world().check_held(node)?;
            self.world().check_cache_erased(node)?;
        }
        Ok(())
    }

    fn heal(&self) -> Result<(), String> {
        let world = &mut *self.world();
        world.note(|| "all is well from here on".to_owned());
        world.failure_odds = 0;
        let tier = TierConfig {
            local_retention_ms: None,
            local_retention_bytes: Some(0),
            copies: true,
            copy_lag_ms: Some(0),
            copy_lag_bytes: None,
        };
        let config = LogConfig {
            tiering: Tiering::On(tier),
            retention_ms: None,
            retention_bytes: None,
            ..LogConfig::clone(&world.newest().config)
        };
        world.publish(Image { config: Arc::new(config), ..world.newest().clone() });
        for node in 0..NODES {
            world.nodes[node].is_cut_off = false;
            world.nodes[node].disk.restore_power();
            world.apply_metadata(node, world.images.len() - 1)?;
        }
        let leader = world.newest().leader;
        for producer in FIRST_TRANSACTIONAL..=PRODUCERS {
            if world
                .current_log(leader)
                .is_some_and(|log| lock(&log).has_ongoing_transaction(ProducerId(producer), 0))
            {
                world.produce_as(leader, producer, true)?;
            }
        }
        world.produce_as(leader, 1, false)
    }

    fn catch_up(&mut self) -> Result<(), String> {
        self.world().clock.advance(Duration::from_secs(11));
        for node in 0..NODES {
            let end = self.world().store.batches.len();
            self.world().read_metadata_topic(node, end)?;
            let done = (0..12).try_for_each(|_| self.world().fetch(node));
            self.end_step(done)?;
            let done = self.maintain(node);
            self.end_step(done)?;
            self.start_tasks(node);
        }
        let done = self.run_all_tasks();
        self.end_step(done)
    }

    fn check_settled(&self) -> Result<(), String> {
        let mut world = self.world();
        if let Some(node) = (0..NODES).find(|node| !world.report_erasures(*node)) {
            return Err(format!("node {node} does not finish an erasure"));
        }
        world.check_erased()?;
        let leader = world.current_log(world.newest().leader).ok_or("the leader has no log")?;
        let (start, end) =
            (lock(&leader).log_start_offset(), world.truth.batches.last().map_or(0, |last| last.next()));
        for node in 0..NODES {
            let source = world.source(node).ok_or_else(|| format!("node {node} does not get in sync"))?;
            let log = lock(&source.log);
            if log.high_watermark().0 != end
                || log.log_start_offset() < start
                || world.nodes[node].position < world.store.batches.len()
            {
                return Err(format!("node {node} does not catch up"));
            }
            if node == world.newest().leader && log.local_start_offset().0 != end {
                return Err(format!(
                    "the leader keeps the records from offset {} on its disk",
                    log.local_start_offset()
                ));
            }
        }
        let (log, segments) = (LogView::of(&lock(&leader)), world.store.catalog.segments(world.partition()));
        if start < log.local_start && log.lineage(&segments).at(start).is_none() {
            return Err(format!("the leader starts at offset {start}, which no segment has"));
        }
        world.store.check_tidy(world.partition())
    }
}
