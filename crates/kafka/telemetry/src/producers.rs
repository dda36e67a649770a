//! Which clients write to a topic, and how fast.
//!
//! The report travels in a tagged field of DescribeLogDirs: the request has an empty one. Apache Kafka answers without the field.

use ottla_record::Timestamp;
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{ErrorCode, KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "prod".
const TAG: u32 = 0x7072_6f64;

/// The clients of a topic that are told apart. Further ones are counted together.
const CLIENTS_MAX: usize = 32;
/// A client chooses its id, which may have 32 KiB.
const ID_BYTES_MAX: usize = 200;
/// Rates are averages over this time.
const WINDOW_MS: i64 = 10_000;
/// How long a client is reported after its last batch.
const IDLE_MAX_MS: i64 = 60 * 60 * 1000;
/// How long a refusal is reported.
const REFUSAL_AGE_MAX_MS: i64 = 5 * 60 * 1000;

/// The recent producers of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ProducerReport {
    /// One entry for each topic and client id.
    pub producers: Vec<TopicProducer>,
}

/// What the clients with one id write to one topic.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct TopicProducer {
    /// The topic.
    pub topic: KafkaString,
    /// The `client.id`.
    pub client_id: KafkaString,
    /// Whether this entry is the sum of all clients that have no entry of their own.
    pub is_remainder: bool,
    /// The rate of the last ten seconds.
    pub records_per_minute: i64,
    /// Why a batch was refused in the last five minutes, or 0.
    pub error_code: i16,
}

impl ProducerReport {
    /// Adds this report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}

/// The recent producers of one topic. Only a new client id allocates.
#[derive(Debug, Default)]
pub struct RecentProducers(Vec<Client>);

#[derive(Debug, Default)]
struct Client {
    /// None for the remainder, which follows a full list.
    id: Option<Box<str>>,
    last_ms: i64,
    /// Records in the window before that of `last_ms`, and in that window.
    records: [i64; 2],
    refusal: Option<(Timestamp, ErrorCode)>,
}

impl RecentProducers {
    /// Counts the records of an appended batch.
    pub fn count(&mut self, client_id: &str, records: i64, now: Timestamp) {
        self.client(client_id, now).records[1] += records;
    }

    /// Notes a batch that the client cannot mend by sending it again.
    pub fn refuse(&mut self, client_id: &str, error: ErrorCode, now: Timestamp) {
        self.client(client_id, now).refusal = Some((now, error));
    }

    /// The clients of the last hour.
    pub fn report(&self, topic: &KafkaString, now: Timestamp) -> Vec<TopicProducer> {
        let entry = |client: &Client| {
            let [before, current] = client.records_at(now.0);
            let overlap_ms = WINDOW_MS - now.0 % WINDOW_MS;
            let per_minute = 60_000 / WINDOW_MS;
            let refusal = client.refusal.filter(|(at, _)| now.0 - at.0 < REFUSAL_AGE_MAX_MS);
            TopicProducer {
                topic: topic.clone(),
                client_id: client.id.as_deref().unwrap_or_default().into(),
                is_remainder: client.id.is_none(),
                records_per_minute: before * per_minute * overlap_ms / WINDOW_MS + current * per_minute,
                error_code: refusal.map_or(0, |(_, error)| error.number()),
            }
        };
        self.0.iter().filter(|client| now.0 - client.last_ms < IDLE_MAX_MS).map(entry).collect()
    }

    fn client(&mut self, id: &str, now: Timestamp) -> &mut Client {
        let id = &id[..id.floor_char_boundary(ID_BYTES_MAX)];
        let known = self.0.iter().position(|client| client.id.as_deref() == Some(id));
        let index = known.unwrap_or_else(|| self.admit(id, now));
        let client = &mut self.0[index];
        client.records = client.records_at(now.0);
        // Threads read the clock before they get here. A longer step back is a change of the clock.
        if !(0..WINDOW_MS).contains(&(client.last_ms - now.0)) {
            client.last_ms = now.0;
        }
        client
    }

    /// Only a client without a rate makes room, so that the rates add up to that of the topic.
    fn admit(&mut self, id: &str, now: Timestamp) -> usize {
        let new = || Client { id: Some(id.into()), ..Client::default() };
        if self.0.len() < CLIENTS_MAX {
            self.0.push(new());
            return self.0.len() - 1;
        }
        let oldest = (0..CLIENTS_MAX).min_by_key(|index| self.0[*index].last_ms).unwrap_or_default();
        if now.0 - self.0[oldest].last_ms >= 2 * WINDOW_MS {
            self.0[oldest] = new();
            return oldest;
        }
        self.0.resize_with(CLIENTS_MAX + 1, Client::default);
        CLIENTS_MAX
    }
}

impl Client {
    fn records_at(&self, now_ms: i64) -> [i64; 2] {
        match now_ms / WINDOW_MS - self.last_ms / WINDOW_MS {
            -1 | 0 => self.records,
            1 => [self.records[1], 0],
            _ => [0, 0],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(producers: &RecentProducers, now_ms: i64) -> Vec<TopicProducer> {
        producers.report(&"orders".into(), Timestamp(now_ms))
    }

    #[test]
    fn rate_is_steady_across_windows_and_then_fades() {
        let mut producers = RecentProducers::default();
        for second in 0..35 {
            producers.count("shop", 5, Timestamp(second * 1000));
            let rate = report(&producers, (second + 1) * 1000)[0].records_per_minute;
            assert!(second < 10 || rate == 300, "{rate} after {second} s");
        }
        assert_eq!(report(&producers, 50_000)[0].records_per_minute, 0);
        assert_eq!(report(&producers, 34_000 + IDLE_MAX_MS), []);
    }

    #[test]
    fn clients_beyond_the_limit_are_counted_together() {
        let mut producers = RecentProducers::default();
        (0..1000).for_each(|number| producers.count(&format!("{number:é<300}"), 1, Timestamp(0)));
        let found = report(&producers, 0);
        assert_eq!((found.len(), found[CLIENTS_MAX].is_remainder), (CLIENTS_MAX + 1, true));
        assert_eq!(found.iter().map(|client| client.records_per_minute).sum::<i64>(), 6000);
        assert!(found.iter().all(|client| client.client_id.len() <= ID_BYTES_MAX));
        producers.count("late", 1, Timestamp(20_000));
        assert_eq!(report(&producers, 20_000)[0].client_id.as_str(), "late");
    }

    #[test]
    fn batch_with_an_earlier_time_loses_no_records() {
        let mut producers = RecentProducers::default();
        for now_ms in [9000, 10_000, 9999, 10_000] {
            producers.count("shop", 1, Timestamp(now_ms));
        }
        assert_eq!(report(&producers, 10_000)[0].records_per_minute, 24);
    }

    #[test]
    fn refusal_is_reported_for_five_minutes() {
        let mut producers = RecentProducers::default();
        producers.refuse("shop", ErrorCode::InvalidRecord, Timestamp(0));
        let codes = [1, REFUSAL_AGE_MAX_MS].map(|now_ms| report(&producers, now_ms)[0].error_code);
        assert_eq!(codes, [ErrorCode::InvalidRecord.number(), 0]);
    }
}
