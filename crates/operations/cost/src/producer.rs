//! Predicts from a producer's requests how it would fare with `ottla.cross.zone=store`.
//!
//! Each request then takes about 0.4 s. A producer that this would throttle gets the direct route, and saves nothing.

use std::collections::BTreeMap;

use ottla_wire::Uuid;

/// The time over which requests are counted.
const PERIOD_MS: i64 = 1000;

/// The batches of a partition that a producer has in flight. sarama has only one.
const WINDOW: f64 = 5.0;

/// The default `batch.size` of Java and of the Python clients. It is also assumed for libraries that do not name themselves.
const SMALL_BATCH_BYTES: usize = 16_384;

/// That of librdkafka and of the Go clients.
const LARGE_BATCH_BYTES: usize = 1_000_000;

/// librdkafka has one partition in each request. With so many on each broker, the partitions of an idempotent producer must take turns.
const TAKING_TURNS_MIN: usize = 3;

/// What is known of a producer apart from its batches.
#[derive(Debug, Clone, Copy)]
pub struct Sender<'a> {
    /// The name that its library has given (KIP-511), or empty.
    pub library: &'a str,
    /// Whether it has ever sent a request before it had the response to the last one.
    pub has_pipelined: bool,
    /// The time that a request would take through the store.
    pub round_trip_ms: f64,
}

/// A batch that a producer has sent.
#[derive(Debug, Clone, Copy)]
pub struct SentBatch {
    /// The id of its topic, and the number of its partition.
    pub partition: (Uuid, i32),
    /// Its size.
    pub bytes: usize,
    /// The number of its records.
    pub records: i32,
    /// Whether its producer is idempotent.
    pub has_sequence: bool,
}

/// What would become of a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Prospect {
    /// Whether it would keep the direct route.
    pub is_throttled: bool,
    /// The share by which there would be fewer batches, since a producer with a full window gathers more records in each.
    pub merged_share: f64,
}

/// The batches of one connection.
#[derive(Debug, Default)]
pub struct ProducerProfile {
    since: i64,
    /// The bytes and the batches of each partition in this period.
    partitions: BTreeMap<(Uuid, i32), (usize, usize)>,
    largest_batch: usize,
    /// Whether a batch has ever had several records.
    has_gathered: bool,
    /// The fewest and the most records of a batch in this period.
    records: Option<(i32, i32)>,
    /// By the last period.
    prospect: Prospect,
}

impl ProducerProfile {
    /// Counts a batch.
    pub fn handle_batch(&mut self, now: i64, sender: Sender<'_>, batch: SentBatch) -> Prospect {
        if now - self.since >= PERIOD_MS {
            if !self.partitions.is_empty() {
                let round_trips = (now - self.since) as f64 / sender.round_trip_ms;
                self.prospect = self.predict(sender, batch.has_sequence, round_trips);
            }
            self.since = now;
            self.partitions.clear();
            self.records = None;
        }

        let (bytes, batches) = self.partitions.entry(batch.partition).or_default();
        *bytes += batch.bytes;
        *batches += 1;

        let (fewest, most) = self.records.unwrap_or((batch.records, batch.records));
        self.records = Some((fewest.min(batch.records), most.max(batch.records)));
        self.largest_batch = self.largest_batch.max(batch.bytes);
        self.has_gathered |= batch.records > 1;
        self.prospect
    }

    /// `round_trips` is the length of the period.
    fn predict(&self, sender: Sender<'_>, has_sequences: bool, round_trips: f64) -> Prospect {
        let of_partitions = self.partitions.values();
        let batches = of_partitions.clone().map(|(_, batches)| *batches).sum::<usize>() as f64;
        let (bytes_max, batches_max) =
            of_partitions.fold((0, 0), |most, (bytes, batches)| (most.0.max(*bytes), most.1.max(*batches)));

        // Equal batches that never overlap come from a synchronous call, or from a library with one batch in flight for each partition.
        let waits_for_responses = !sender.has_pipelined
            && match self.records {
                Some((1, 1)) => !self.has_gathered && batches > round_trips,
                Some((fewest, most)) => fewest == most && batches_max as f64 > round_trips,
                None => false,
            };

        let is_librdkafka = sender.library == "librdkafka" || sender.library.starts_with("confluent-kafka");
        let has_large_batches = is_librdkafka || ["kgo", "sarama"].contains(&sender.library);
        let batch_bytes = if has_large_batches { LARGE_BATCH_BYTES } else { SMALL_BATCH_BYTES };
        let has_window = has_sequences || !is_librdkafka;
        let window = if sender.library == "sarama" { 1.0 } else { WINDOW };
        let capacity = window * round_trips * batch_bytes.max(self.largest_batch) as f64;
        let exceeds_window = has_window
            && (bytes_max as f64 > capacity
                || is_librdkafka
                    && self.partitions.len() >= TAKING_TURNS_MIN
                    && batches > WINDOW * round_trips);

        let windowed = window * round_trips * self.partitions.len() as f64;
        Prospect {
            is_throttled: waits_for_responses || exceeds_window,
            merged_share: if has_window { (1.0 - windowed / batches).max(0.0) } else { 0.0 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAVA: Sender<'_> =
        Sender { library: "apache-kafka-java", has_pipelined: true, round_trip_ms: 400.0 };
    const LIBRDKAFKA: Sender<'_> = Sender { library: "confluent-kafka-python", ..JAVA };
    const BATCH: SentBatch =
        SentBatch { partition: (Uuid::ZERO, 0), bytes: 15_000, records: 1, has_sequence: true };

    /// Sends a batch at each interval, to the partitions in turn.
    fn prospect(sender: Sender<'_>, batch: SentBatch, interval_ms: i64, partitions: i64) -> Prospect {
        let mut profile = ProducerProfile::default();
        let mut last = Prospect::default();
        for number in 0..5000 / interval_ms {
            let partition = (Uuid::ZERO, (number % partitions) as i32);
            last =
                profile.handle_batch(7000 + number * interval_ms, sender, SentBatch { partition, ..batch });
        }
        last
    }

    #[test]
    fn java_is_throttled_above_five_batches_for_a_partition() {
        assert!(prospect(JAVA, BATCH, 20, 1).is_throttled);
        assert!(!prospect(JAVA, BATCH, 100, 1).is_throttled);
        assert!(!prospect(JAVA, BATCH, 20, 10).is_throttled);
    }

    #[test]
    fn batches_that_can_grow_are_merged() {
        let found = prospect(Sender { library: "kgo", ..JAVA }, BATCH, 20, 1);
        assert_eq!(found, Prospect { is_throttled: false, merged_share: 0.75 });
    }

    #[test]
    fn sarama_has_one_batch_in_flight() {
        let large = SentBatch { bytes: 100_000, ..BATCH };
        let are_throttled =
            ["sarama", "kgo"].map(|library| prospect(Sender { library, ..JAVA }, large, 20, 1).is_throttled);
        assert_eq!(are_throttled, [true, false]);
    }

    #[test]
    fn producer_that_has_once_gathered_records_is_asynchronous() {
        let sender = Sender { library: "kgo", has_pipelined: false, ..JAVA };
        let mut profile = ProducerProfile::default();
        profile.handle_batch(0, sender, SentBatch { records: 2, ..BATCH });
        assert!((1..50).all(|number| !profile.handle_batch(number * 100, sender, BATCH).is_throttled));
    }

    #[test]
    fn librdkafka_has_a_window_only_with_idempotence() {
        assert_eq!(
            prospect(LIBRDKAFKA, SentBatch { has_sequence: false, ..BATCH }, 5, 16),
            Prospect::default()
        );
        assert!(prospect(LIBRDKAFKA, BATCH, 5, 16).is_throttled);
        assert!(!prospect(LIBRDKAFKA, BATCH, 5, 1).is_throttled);
    }

    #[test]
    fn producer_that_waits_for_each_response_is_throttled() {
        let waiting = Sender { library: "sarama", has_pipelined: false, ..JAVA };
        assert!(prospect(waiting, BATCH, 20, 10).is_throttled);
        assert!(!prospect(waiting, BATCH, 1000, 1).is_throttled);

        let hundred = SentBatch { records: 100, ..BATCH };
        assert!(prospect(waiting, hundred, 100, 1).is_throttled);
        assert!(!prospect(waiting, hundred, 100, 10).is_throttled);
    }
}
