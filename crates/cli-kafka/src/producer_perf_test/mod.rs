//! `producer-perf-test`: sends many records and measures the throughput, as Kafka's `ProducerPerformance` does.

mod metrics;
mod options;
mod stats;
mod throttle;

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_cli_frame::java::{SplittableRandom, exception_class};
use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool};
use ottla_client::producer::{Delivery, Producer, ProducerRecord, TransactionError};
use ottla_record::Timestamp;
use tokio::time::Instant;

use options::{Keys, Plan, Values};
use stats::Stats;
use throttle::Throttle;

pub static TOOL: Tool = Tool {
    name: "producer-perf-test",
    script: Some("kafka-producer-perf-test"),
    summary: "Measure producer throughput and latency.",
    description: "This tool is used to verify the producer performance. With a transactional id, or with \
                  --transaction-duration-ms, it sends transactions.",
    syntax: Syntax::Commands {
        program: "kafka-producer-perf-test",
        shows_usage: true,
        options: options::OPTIONS,
        exclusive: options::EXCLUSIVE,
        commands: &[],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// How many records to send between two checks for acknowledgements.
const STRIDE: u64 = 64;

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let plan = Plan::of(arguments, console)?;
    arguments.find_node(&plan.config.client).await?;
    let producer =
        Producer::with_own_thread(plan.config.clone()).map_err(|error| Stop::Failed(error.into()))?;
    if plan.warmup > 0 {
        writeln!(
            console.out(),
            "Warmup first {} records. Steady state results will print after the complete test summary.",
            plan.warmup
        )?;
    }
    console.flush()?;
    if plan.transaction_ms.is_some() {
        producer.init_transactions().await.map_err(failed)?;
    }
    let mut test = Test::new(&plan, producer);
    test.send_all(console).await?;
    if plan.prints_metrics {
        test.producer.flush().await;
    } else {
        test.producer.close(Duration::MAX).await;
    }
    test.take_finished(console)?;
    test.print_totals(console)?;
    if plan.prints_metrics {
        metrics::write(&test.producer, console.out())?;
        test.producer.close(Duration::MAX).await;
    }
    Ok(())
}

/// A running test.
struct Test<'a> {
    plan: &'a Plan,
    producer: Producer,
    clock: Clock,
    stats: Stats,
    steady: Option<Stats>,
    /// Records in flight. The producer's buffer limits them.
    sent: VecDeque<Sent>,
}

struct Sent {
    at: u64,
    bytes: usize,
    delivery: Delivery,
    /// Whether it counts towards the steady state.
    is_steady: bool,
}

/// Converts monotonic times to milliseconds since the start of the test.
struct Clock {
    start: Instant,
    start_of_day: i64,
}

impl Clock {
    fn start() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { start: Instant::now(), start_of_day: i64::try_from(since.as_millis()).unwrap_or(i64::MAX) }
    }

    fn at(&self, instant: Instant) -> u64 {
        instant.saturating_duration_since(self.start).as_millis() as u64
    }

    fn now(&self) -> u64 {
        self.at(Instant::now())
    }
}

impl<'a> Test<'a> {
    fn new(plan: &'a Plan, producer: Producer) -> Self {
        Self {
            plan,
            producer,
            clock: Clock::start(),
            stats: Stats::new(plan.records, plan.reporting_interval, false, 0),
            steady: None,
            sent: VecDeque::new(),
        }
    }

    async fn send_all(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        let mut source = Source::new(&self.plan.values, self.plan.keys, self.plan.seed);
        let mut throttle = Throttle::new(self.plan.throughput);
        let mut transaction = Transaction::new(self.plan.transaction_ms);
        for n in 0..self.plan.records {
            transaction.begin_if_due(&self.producer, &self.clock)?;
            let (key, value) = source.record(n);
            let at = self.clock.now();
            if self.plan.warmup > 0 && n == self.plan.warmup {
                let rest = self.plan.records - self.plan.warmup;
                self.steady = Some(Stats::new(rest, self.plan.reporting_interval, true, at));
                self.stats.silence();
            }
            let record = ProducerRecord {
                timestamp: Some(Timestamp(self.clock.start_of_day + at as i64)),
                key,
                ..ProducerRecord::value(&self.plan.topic, value)
            };
            match self.producer.send(&record).await {
                Ok(delivery) => {
                    let is_steady = self.steady.is_some();
                    self.sent.push_back(Sent { at, bytes: value.len(), delivery, is_steady });
                }
                Err(error) if error.is_about_the_cluster() => return Err(Stop::Message(error.to_string())),
                Err(error) => {
                    writeln!(console.err()?, "{}: {error}", exception_class(error.code()))?;
                }
            }
            transaction.commit_if_due(&self.producer, at).await?;
            if n % STRIDE == 0 {
                self.take_finished(console)?;
            }
            if let Some(wait) = throttle.wait(n, at) {
                self.take_finished(console)?;
                tokio::time::sleep(wait).await;
            }
        }
        transaction.commit_if_open(&self.producer).await
    }

    /// Removes the acknowledged and failed records from the front of the queue.
    fn take_finished(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        while let Some((result, done)) = self.sent.front().and_then(|front| front.delivery.try_done()) {
            let Some(Sent { at, bytes, is_steady, .. }) = self.sent.pop_front() else { break };
            if let Err(error) = result {
                writeln!(console.err()?, "{}: {error}", exception_class(error.code()))?;
                continue;
            }
            let done = self.clock.at(done);
            let latency = done.saturating_sub(at);
            self.stats.record(latency, bytes, done, console.out())?;
            if let Some(steady) = self.steady.as_mut().filter(|_| is_steady) {
                steady.record(latency, bytes, done, console.out())?;
            }
        }
        Ok(())
    }

    fn print_totals(&mut self, console: &mut Console<'_>) -> io::Result<()> {
        let now = self.clock.now();
        self.stats.print_total(now, console.out())?;
        match &mut self.steady {
            Some(steady) => steady.print_total(now, console.out()),
            None => Ok(()),
        }
    }
}

fn failed(error: TransactionError) -> Stop {
    Stop::Failed(error.into())
}

/// The open transaction, if the test uses transactions.
struct Transaction {
    /// How many milliseconds a transaction lasts.
    duration: Option<u64>,
    /// When the open transaction began.
    began: Option<u64>,
}

impl Transaction {
    const fn new(duration: Option<u64>) -> Self {
        Self { duration, began: None }
    }

    fn begin_if_due(&mut self, producer: &Producer, clock: &Clock) -> Result<(), Stop> {
        if self.duration.is_some() && self.began.is_none() {
            producer.begin_transaction().map_err(failed)?;
            self.began = Some(clock.now());
        }
        Ok(())
    }

    async fn commit_if_due(&mut self, producer: &Producer, now: u64) -> Result<(), Stop> {
        match (self.duration, self.began) {
            (Some(duration), Some(began)) if duration <= now.saturating_sub(began) => {
                self.commit_if_open(producer).await
            }
            _ => Ok(()),
        }
    }

    async fn commit_if_open(&mut self, producer: &Producer) -> Result<(), Stop> {
        match self.began.take() {
            Some(_) => producer.commit_transaction().await.map_err(failed),
            None => Ok(()),
        }
    }
}

/// Generates keys and values, the same ones as Kafka's own test.
struct Source<'a> {
    values: &'a Values,
    random: SplittableRandom,
    buffer: Vec<u8>,
    keys: Keys,
    key: Option<String>,
}

impl<'a> Source<'a> {
    fn new(values: &'a Values, keys: Keys, seed: i64) -> Self {
        let size = if let Values::Letters(size) = values { *size } else { 0 };
        Self { values, random: SplittableRandom::new(seed), buffer: vec![0; size], keys, key: None }
    }

    /// Key and value of a record. The value is drawn first.
    fn record(&mut self, n: u64) -> (Option<&[u8]>, &[u8]) {
        let mut chosen = None;
        match self.values {
            Values::Letters(_) => {
                for byte in &mut self.buffer {
                    *byte = b'A' + self.random.below(26) as u8;
                }
            }
            Values::OneOf(values) => {
                let count = u32::try_from(values.len()).unwrap_or(u32::MAX).max(1);
                chosen = Some(&values[self.random.below(count) as usize]);
            }
            Values::Numbers => self.buffer = n.to_string().into_bytes(),
        }
        self.key = match self.keys {
            Keys::None => None,
            Keys::InTurn(range) => Some((n % u64::from(range)).to_string()),
            Keys::Random(range) => Some(self.random.below(range).to_string()),
        };
        (self.key.as_deref().map(str::as_bytes), chosen.unwrap_or(&self.buffer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_in_turn_or_by_the_seed() {
        let keys = |keys, seed| -> String {
            let mut source = Source::new(&Values::Numbers, keys, seed);
            (0..8).map(|n| source.record(n).0.map_or('-', |key| char::from(key[0]))).collect()
        };
        assert_eq!(keys(Keys::None, 0), "--------");
        assert_eq!(keys(Keys::InTurn(3), 0), "01201201");
        assert_eq!(keys(Keys::Random(10), 7), keys(Keys::Random(10), 7));
        assert_ne!(keys(Keys::Random(10), 7), keys(Keys::Random(10), 8));
    }
}
