//! Measures questions over a topic: their time beside a plain read, their memory, and their effect on a producer.
//!
//! `psql` asks them, and a wrong answer ends the run. Rounds take turns, so that other load on the machine affects all figures alike.

mod orders;

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::{execute, until};
use ottla_rival::{Node, Pair, Product, ports, usage};

use self::orders::{PARTITIONS, Question, TOPIC};
use crate::connection::Connection;
use crate::figures::{markdown, ratio_cell};
use crate::hostile::{Client, Times, quantile};
use crate::spread::{Spread, rounded};
use crate::turns::Products;

/// How long one question or read may take.
const PATIENCE: Duration = Duration::from_secs(3600);

/// A question that reads little and computes for days.
const CROSS_JOIN: &str = "\
with few as (select id, cents from orders limit 100000)
select count(*) from few a, few b, few c where (a.cents + b.cents + c.id) % 1009 = 7";

/// The producers, by the pause after each of their requests.
const PRODUCERS: [(&str, Duration); 2] =
    [("pauses of 1 ms", Duration::from_millis(1)), ("no pauses", Duration::ZERO)];

/// Options for measuring questions.
#[derive(Debug, Args)]
pub struct QuestionsOptions {
    /// Orders in JSON, of about 150 bytes each
    #[arg(long, default_value_t = 5_000_000, value_parser = clap::value_parser!(u64).range(1000..))]
    records: u64,
    /// The parts to run
    #[arg(long, value_delimiter = ',', default_value = "speed,producer,memory", value_parser = ["speed", "producer", "memory"])]
    parts: Vec<String>,
    /// How many times the orders the part `memory` has
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    times: u64,
    /// The node's ottla.query.memory, in MiB
    #[arg(long, default_value_t = 512)]
    memory: u64,
    /// Rounds of the parts `speed` and `producer`
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Requests of a producer in a round
    #[arg(long, default_value_t = 3000)]
    requests: usize,
    #[command(flatten)]
    products: Products,
}

/// The listener for PostgreSQL's clients.
#[derive(Debug, Clone, Copy)]
struct Listener {
    port: u16,
}

/// Measures and prints the figures.
pub fn run(options: &QuestionsOptions) -> anyhow::Result<()> {
    let pair = options.products.without_kafka()?;
    let [port] = ports::free()?;
    let (address, memory) = (format!("127.0.0.1:{port}"), (options.memory << 20).to_string());
    let timeout = PATIENCE.as_millis().to_string();
    let settings = [
        ("ottla.query.listener", &*address),
        ("ottla.query.memory", &memory),
        ("ottla.query.timeout.ms", &timeout),
    ];
    let mut node = Node::formatted_with(&pair, Product::Ottla, "bench-questions", &settings)?;
    let listener = Listener { port };
    listener.start(&mut node)?;

    let mut connection = Connection::open(&node)?;
    connection.create_topics([TOPIC.to_owned()].into_iter(), PARTITIONS)?;
    let bytes = orders::produce(&mut connection, 0..options.records)? as u64 / options.records;
    println!("# questions: {} orders of {bytes} bytes in {PARTITIONS} partitions", options.records);
    let has_part = |part: &str| options.parts.iter().any(|wanted| wanted == part);
    if has_part("speed") {
        measure_speed(options, &pair, &node, listener)?;
    }
    if has_part("producer") {
        measure_producers(options, &node, listener)?;
    }
    if has_part("memory") {
        measure_memory(options, &mut node, listener)?;
    }
    node.stop()?;
    renew(&node.data())
}

fn measure_speed(
    options: &QuestionsOptions,
    pair: &Pair,
    node: &Node<'_>,
    listener: Listener,
) -> anyhow::Result<()> {
    let question = orders::best_customers(options.records);
    let tool = |arguments: &[&str]| {
        let mut tool = Command::new(&pair.ottla);
        tool.args(arguments).args(["--bootstrap-server", &node.bootstrap()]);
        tool
    };
    let consume = || {
        let status = tool(&["consume", TOPIC]).stdout(Stdio::null()).status()?;
        ensure!(status.success(), "ottla consume ended with {status}");
        Ok(())
    };
    // The tool's own time of fetching leaves out its start and the joining of its group.
    let fetch_seconds = || {
        let count = options.records.to_string();
        let test = tool(&["consumer-perf-test", "--topic", TOPIC, "--num-records", &count]);
        let said = execute(test, "", PATIENCE)?.ok()?.stdout;
        let field = |name: &str| {
            let mut lines = said
                .lines()
                .skip_while(|line| !line.contains(name))
                .map(|line| line.split(',').map(str::trim));
            let (_, value) = lines.next()?.zip(lines.next()?).find(|(header, _)| *header == name)?;
            Some(value)
        };
        ensure!(
            field("data.consumed.in.nMsg") == Some(&count),
            "consumer-perf-test has not read all: {said}"
        );
        Ok(field("fetch.time.ms").context("consumer-perf-test has printed no time")?.parse::<f64>()? / 1000.0)
    };

    let first = seconds(|| listener.ask(&question))?;
    let [mut asked, mut consumed, mut fetched] = <[Spread; 3]>::default();
    for _ in 0..options.rounds {
        consumed.add(seconds(consume)?);
        fetched.add(fetch_seconds()?);
        asked.add(seconds(|| listener.ask(&question))?);
    }
    let read =
        |what: &str, times: &Spread| [what.to_owned(), times.to_string(), ratio_cell(asked.ratio_to(times))];
    let rows = [
        ["GROUP BY with ORDER BY, the first time".to_owned(), rounded(first), String::new()],
        ["GROUP BY with ORDER BY".to_owned(), asked.to_string(), String::new()],
        read("ottla consume > /dev/null", &consumed),
        read("consumer-perf-test, fetch time", &fetched),
    ];
    print!("\n{}", markdown(["median (range)", "seconds", "the question takes times"], rows));
    Ok(())
}

fn measure_producers(options: &QuestionsOptions, node: &Node<'_>, listener: Listener) -> anyhow::Result<()> {
    let scan = orders::best_customers(options.records);
    let mut client = Client::new(node)?;
    client.round(options.requests, &mut Times::default())?;
    let mut measure = |p99s: &mut [Spread; PRODUCERS.len()]| {
        for ((_, pause), p99) in PRODUCERS.iter().zip(p99s) {
            let mut times = Times::default();
            for _ in 0..options.requests {
                client.round(1, &mut times)?;
                thread::sleep(*pause);
            }
            p99.add(quantile(&mut times.produce, 99));
        }
        Ok(())
    };
    let [mut rest, mut join, mut scans] = <[[Spread; PRODUCERS.len()]; 3]>::default();
    for _ in 0..options.rounds {
        until(|| Ok(cores_in_use(node)? < 0.1)).context("the node does not come to rest")?;
        measure(&mut rest)?;
        beside_cross_join(node, listener, || measure(&mut join))?;
        until(|| Ok(cores_in_use(node)? < 0.1)).context("the cross join goes on without its client")?;
        beside_scans(listener, &scan, || measure(&mut scans))?;
    }
    let mut rows = Vec::new();
    for (index, (producer, _)) in PRODUCERS.iter().enumerate() {
        for (what, p99s) in
            [("at rest", &rest), ("beside a cross join", &join), ("beside repeated scans", &scans)]
        {
            let ratio = ratio_cell(p99s[index].ratio_to(&rest[index]));
            rows.push([format!("{producer}, {what}"), p99s[index].to_string(), ratio]);
        }
    }
    print!("\n{}", markdown(["a producer with acks=1, median (range)", "p99, µs", "times"], rows));
    Ok(())
}

fn beside_cross_join(
    node: &Node<'_>,
    listener: Listener,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut psql = listener.psql(CROSS_JOIN).stdout(Stdio::null()).spawn()?;
    let worked = until(|| Ok(psql.try_wait()?.is_some() || cores_in_use(node)? > 0.2)).and_then(|()| work());
    let has_ended = psql.try_wait()?.is_some();
    psql.kill()?;
    psql.wait()?;
    ensure!(!has_ended, "the cross join has ended before the round");
    worked
}

fn beside_scans(
    listener: Listener,
    scan: &Question,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let scanning = scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                listener.ask(scan)?;
            }
            Ok(())
        });
        // The first scan has begun.
        thread::sleep(Duration::from_millis(100));
        let worked = work();
        is_over.store(true, Ordering::Relaxed);
        worked.and(scanning.join().map_err(|_| anyhow!("the scans have panicked"))?)
    })
}

fn measure_memory(options: &QuestionsOptions, node: &mut Node<'_>, listener: Listener) -> anyhow::Result<()> {
    let count = options.records * options.times;
    orders::produce(&mut Connection::open(node)?, options.records..count)?;
    let (mut rows, mut outcome) = (Vec::new(), Ok(()));
    for (what, question) in
        [("full sort", orders::full_sort(count)), ("a group for two orders", orders::many_groups(count))]
    {
        // A new process has a new peak.
        node.stop()?;
        listener.start(node)?;
        let pid = node.server()?.pid();
        // Questions run in a child of the node.
        let mib = |field| {
            let processes = usage::children(pid)?.into_iter().chain([pid]);
            let kib: anyhow::Result<u64> = processes.map(|pid| usage::memory_kib(pid, field)).sum();
            anyhow::Ok(kib? as f64 / 1024.0)
        };
        let before = mib("VmRSS")?;
        let time = seconds(|| listener.ask(&question));
        let peak = mib("VmHWM")?;
        let share = ratio_cell(Some((peak - before) / options.memory as f64));
        let shown = time.as_ref().map_or_else(|_| "failed".to_owned(), |time| rounded(*time));
        rows.push([what.to_owned(), shown, rounded(before), rounded(peak), share]);
        outcome = outcome.and_then(|_| time.map(drop));
    }
    let (title, limit) = (format!("{count} orders"), format!("growth / {} MiB", options.memory));
    print!("\n{}", markdown([&title, "seconds", "RSS before, MiB", "peak RSS, MiB", &limit], rows));
    outcome
}

impl Listener {
    /// Starts the node, and returns when it answers questions.
    fn start(self, node: &mut Node<'_>) -> anyhow::Result<()> {
        node.start()?;
        until(|| {
            node.must_run()?;
            Ok(execute(self.psql("select 1"), "", PATIENCE)?.status == Some(0))
        })
        .context("the node answers no query")
    }

    fn ask(self, Question { statement, answer }: &Question) -> anyhow::Result<()> {
        let given = execute(self.psql(statement), "", PATIENCE)?.ok()?.stdout;
        ensure!(given == *answer, "`{statement}` gives\n{given}in place of\n{answer}");
        Ok(())
    }

    fn psql(self, statement: &str) -> Command {
        let mut psql = Command::new("psql");
        psql.args(["-X", "-t", "-A", "-h", "127.0.0.1", "-p", &self.port.to_string(), "-c", statement]);
        psql
    }
}

/// The node's CPU time for each second, measured for a moment.
fn cores_in_use(node: &Node<'_>) -> anyhow::Result<f64> {
    let moment = Duration::from_millis(300);
    let before = node.server()?.cpu_seconds()?;
    thread::sleep(moment);
    Ok((node.server()?.cpu_seconds()? - before) / moment.as_secs_f64())
}

fn seconds(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let start = Instant::now();
    work()?;
    Ok(start.elapsed().as_secs_f64())
}
