//! Prints plans and their progress.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use ottla_balance::{BrokerLoad, BrokerState, Cluster, Move, Obstacle, Plan};
use ottla_cli_frame::{Column, Console, write_columns};
use tokio::time::Instant;

use super::run::Run;
use super::survey::Survey;
use crate::tools::node::disk;

/// Time between two lines of progress, unless a terminal can overwrite one.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// After this time without progress, the line says what the run waits for.
const STALLED: Duration = Duration::from_secs(30);

pub(super) fn size(bytes: u64) -> String {
    disk::size(i64::try_from(bytes).unwrap_or(i64::MAX))
}

pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn ids(brokers: &[i32], separator: &str) -> String {
    brokers.iter().map(i32::to_string).collect::<Vec<_>>().join(separator)
}

pub(super) fn brokers(brokers: &[i32]) -> String {
    format!("broker{} {}", if brokers.len() == 1 { "" } else { "s" }, ids(brokers, ", "))
}

fn time(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{:.1} h", seconds as f64 / 3600.0),
    }
}

/// What keeps a balance from being complete.
pub(super) fn write_notes(out: &mut dyn Write, survey: &Survey) -> io::Result<()> {
    let mut notes = Vec::new();
    for id in survey.missing_brokers() {
        notes.push(format!("Broker {id} is down, so its partitions stay as they are. If it is permanently gone, run: ottla drain {id}"));
    }
    for (id, _) in survey.cluster.brokers.iter().filter(|(_, broker)| broker.state == BrokerState::Cordoned) {
        notes.push(format!("Broker {id} is cordoned, so it keeps its partitions and gets no new ones. To uncordon it, run: ottla drain \
             {id} --cancel"));
    }
    let without_rack: Vec<i32> = survey
        .cluster
        .brokers
        .iter()
        .filter(|(_, broker)| broker.rack.is_none())
        .map(|(&id, _)| id)
        .collect();
    if !without_rack.is_empty() && without_rack.len() < survey.cluster.brokers.len() {
        notes.push(format!(
            "Brokers without broker.rack are each treated as a separate rack: {}.",
            brokers(&without_rack)
        ));
    }
    if survey.unmeasured() > 0 {
        let partitions = count(survey.unmeasured(), "partition");
        notes.push(format!("The traffic of {partitions} is assumed to be zero: a leader needs 10 s to measure traffic, and Apache Kafka \
             brokers do not measure it."));
    }
    if notes.is_empty() { Ok(()) } else { writeln!(out, "{}\n", notes.join("\n")) }
}

/// The loads after a plan, with the real leaders of the partitions that it leaves alone.
fn loads(cluster: &Cluster, plan: &Plan) -> BTreeMap<i32, BrokerLoad> {
    let mut loads = plan.loads(cluster);
    loads.values_mut().for_each(|load| load.leaders = 0);
    let mut leaders: BTreeMap<_, _> =
        cluster.partitions.iter().map(|(id, partition)| (id, partition.leader)).collect();
    leaders.extend(plan.moves.iter().map(|one| (&one.partition, one.to.first().copied())));
    leaders.into_values().flatten().for_each(|leader| loads.entry(leader).or_default().leaders += 1);
    loads
}

/// The brokers as they are, and as a plan leaves them.
pub(super) fn write_loads(out: &mut dyn Write, cluster: &Cluster, plan: Option<&Plan>) -> io::Result<()> {
    let before = loads(cluster, &Plan::default());
    let after = plan.map_or_else(|| before.clone(), |plan| loads(cluster, plan));
    let row = |(id, before): (&i32, &BrokerLoad)| {
        let cell = |text: fn(&BrokerLoad) -> String| match (
            text(before),
            text(&after.get(id).copied().unwrap_or_default()),
        ) {
            (before, after) if before == after => before,
            (before, after) => format!("{before} -> {after}"),
        };
        let broker = cluster.brokers.get(id);
        [
            id.to_string(),
            broker.and_then(|broker| broker.rack.clone()).unwrap_or_else(|| "-".to_owned()),
            cell(|load| size(load.bytes)),
            broker.and_then(|broker| broker.disk).map_or_else(|| "-".to_owned(), |disk| size(disk.free)),
            cell(|load| size(load.traffic)),
            cell(|load| load.leaders.to_string()),
            cell(|load| load.replicas.to_string()),
        ]
    };
    let columns = [
        Column::Right("BROKER"),
        Column::Left("RACK"),
        Column::Right("DISK"),
        Column::Right("FREE"),
        Column::Right("TRAFFIC/S"),
        Column::Right("LEADERS"),
        Column::Right("REPLICAS"),
    ];
    write_columns(out, columns, &before.iter().map(row).collect::<Vec<_>>())
}

pub(super) fn write_moves(out: &mut dyn Write, plan: &Plan) -> io::Result<()> {
    let mut moves: Vec<&Move> = plan.moves.iter().collect();
    moves.sort_by_key(|one| &one.partition);
    let row = |one: &Move| {
        [one.partition.to_string(), ids(&one.from, ","), ids(&one.to, ","), size(one.copied_bytes())]
    };
    let columns =
        [Column::Left("PARTITION"), Column::Left("FROM"), Column::Left("TO"), Column::Right("COPIES")];
    write_columns(out, columns, &moves.into_iter().map(row).collect::<Vec<_>>())
}

/// `rate` is the throttle, if there is one.
pub(super) fn write_summary(
    out: &mut dyn Write,
    cluster: &Cluster,
    plan: &Plan,
    rate: Option<u64>,
) -> io::Result<()> {
    let replicas = count(plan.moves.iter().flat_map(Move::destinations).count(), "replica");
    let bytes = size(plan.moves.iter().map(Move::copied_bytes).sum());
    let leader = |one: &Move| cluster.partitions.get(&one.partition).and_then(|partition| partition.leader);
    let leaders =
        count(plan.moves.iter().filter(|one| leader(one) != one.to.first().copied()).count(), "leader");
    write!(out, "To move: {replicas} with {bytes}, and {leaders}")?;
    match rate {
        Some(rate) => writeln!(
            out,
            ". About {} at {} a second for each broker.",
            time(plan.duration(cluster, rate)),
            size(rate)
        )?,
        None => writeln!(out, ", without a throttle.")?,
    }
    let grows = |one: &&Move| one.to.len() > one.from.len();
    let grown: BTreeMap<_, _> =
        plan.moves.iter().filter(grows).map(|one| (&one.partition.topic, one.to.len())).collect();
    for (topic, factor) in grown {
        writeln!(out, "The replication factor of {topic} rises to {factor}.")?;
    }
    let is_worse = |one: &&Move| {
        !grows(one) && cluster.pairs_in_one_rack(&one.to) > cluster.pairs_in_one_rack(&one.from)
    };
    match plan.moves.iter().filter(is_worse).count() {
        0 => Ok(()),
        worse => writeln!(
            out,
            "Warning: {} will be in fewer racks, because no broker in another rack has enough space.",
            count(worse, "partition")
        ),
    }
}

/// A line for each kind of obstacle, with its remedy.
pub(super) fn obstacles(plan: &Plan) -> String {
    let mut kinds = BTreeMap::<Obstacle, Vec<String>>::new();
    for (partition, obstacle) in &plan.obstacles {
        kinds.entry(*obstacle).or_default().push(partition.to_string());
    }
    let line = |(obstacle, names): (Obstacle, Vec<String>)| {
        let why = match obstacle {
            Obstacle::TooFewBrokers => {
                "each other broker has a replica already, or is down or cordoned. Add a broker with `ottla join`, or lower the \
                 replication factor with `ottla reassign-partitions`"
            }
            Obstacle::RegionTooSmall => {
                "the topic's region (ottla.placement) has too few brokers that accept replicas. Add a broker whose \
                 broker.rack is in the region, or lower the replication factor with `ottla reassign-partitions`"
            }
            Obstacle::NoRoom => {
                "the other disks would be more than 90 % full. Add a broker or a disk, or delete records"
            }
            Obstacle::NoLeader => {
                "no leader to copy from. Start the broker, or elect another replica with `ottla leader-election --election-type \
                 unclean`, or delete the topic; then run this again"
            }
            Obstacle::Reassigning => {
                "another reassignment is in progress. Run this command again when it has finished; `ottla \
                 reassign-partitions --list` shows it"
            }
        };
        let more = if names.len() > 3 { format!(" and {} more", names.len() - 3) } else { String::new() };
        format!("  {}{more}: {why}.", names[..names.len().min(3)].join(", "))
    };
    kinds.into_iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Shows how far a run has come.
pub(super) struct ProgressLine {
    moves: usize,
    bytes: u64,
    began: Instant,
    shown: Instant,
}

impl ProgressLine {
    pub(super) fn new<'a>(moves: impl Iterator<Item = &'a Move>, now: Instant) -> Self {
        let (moves, bytes) =
            moves.fold((0, 0), |(moves, bytes), one| (moves + 1, bytes + one.copied_bytes()));
        Self { moves, bytes, began: now, shown: now }
    }

    fn text(&self, run: &Run<'_>) -> String {
        let progress = run.progress();
        format!(
            "{} of {}, {} of {}",
            progress.done,
            count(self.moves, "move"),
            size(progress.bytes),
            size(self.bytes)
        )
    }

    pub(super) fn update(&mut self, console: &mut Console<'_>, run: &Run<'_>) -> io::Result<()> {
        if !console.terminals().out && self.shown.elapsed() < LINE_INTERVAL {
            return Ok(());
        }
        self.shown = Instant::now();
        let progress = run.progress();
        let of_moves = (progress.done + progress.dropped) as f64 / self.moves.max(1) as f64;
        let share = if self.bytes > 0 { progress.bytes as f64 / self.bytes as f64 } else { of_moves };
        let outlook = match run.mover.running().next() {
            Some(one) if run.stalled_for() >= STALLED => {
                format!("; {} waits for {}", one.partition, brokers(&one.destinations().collect::<Vec<_>>()))
            }
            _ if (0.001..1.0).contains(&share) => {
                format!(", about {} left", time(self.began.elapsed().mul_f64((1.0 - share) / share)))
            }
            _ => String::new(),
        };
        write_line(console, &(self.text(run) + &outlook), "")
    }

    pub(super) fn end(&self, console: &mut Console<'_>, run: &Run<'_>) -> io::Result<()> {
        if self.moves == 0 {
            return Ok(());
        }
        write_line(console, &format!("{}, in {}", self.text(run), time(self.began.elapsed())), "\n")
    }
}

/// A terminal's line is overwritten by the next one, unless it has an `end`.
fn write_line(console: &mut Console<'_>, text: &str, end: &str) -> io::Result<()> {
    match console.terminals().out {
        true => write!(console.out(), "\r\x1b[K{text}{end}")?,
        false => writeln!(console.out(), "{text}")?,
    }
    console.flush()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_balance::{Broker, Disk, Partition, PartitionId};

    use super::*;

    #[test]
    fn plan_of_a_drain_that_gives_up_a_rack() {
        let mut cluster = Cluster::default();
        for (id, rack) in [(1, "a"), (2, "a"), (3, "b")] {
            let disk = Some(Disk { used: 0, free: 1 << 40 });
            cluster
                .brokers
                .insert(id, Broker { rack: Some(rack.to_owned()), state: BrokerState::Serving, disk });
        }
        let partition = Partition {
            replicas: vec![3, 1],
            in_sync: vec![3, 1],
            leader: Some(3),
            bytes: 30 << 30,
            ..Partition::default()
        };
        cluster.partitions.insert(PartitionId { topic: "orders".into(), index: 0 }, partition);
        let (plan, mut out) = (ottla_balance::drain(&cluster, &[3]), Vec::new());
        write_loads(&mut out, &cluster, Some(&plan)).unwrap();
        write_moves(&mut out, &plan).unwrap();
        write_summary(&mut out, &cluster, &plan, Some(50 << 20)).unwrap();
        expect![[r#"
            BROKER  RACK             DISK     FREE  TRAFFIC/S  LEADERS  REPLICAS
                 1  a            30.0 GiB  1.0 TiB        0 B        0         1
                 2  a     0 B -> 30.0 GiB  1.0 TiB        0 B   0 -> 1    0 -> 1
                 3  b     30.0 GiB -> 0 B  1.0 TiB        0 B   1 -> 0    1 -> 0
            PARTITION  FROM  TO     COPIES
            orders-0   3,1   2,1  30.0 GiB
            To move: 1 replica with 30.0 GiB, and 1 leader. About 10 min at 50.0 MiB a second for each broker.
            Warning: 1 partition will be in fewer racks, because no broker in another rack has enough space.
        "#]]
        .assert_eq(&String::from_utf8(out).unwrap());
    }
}
