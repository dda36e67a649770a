//! What `ottla.cross.zone=store` would save, and why it would not.

use std::collections::BTreeMap;

use crate::bill::{Cluster, TopicBill, share};
use crate::prices::Prices;
use crate::savings::{DOLLARS_MIN, rack_bytes, without_replica};
use crate::{ClientReport, CostReport};

/// What still crosses of a batch in the store, each time: its header, its reference, and its share of requests and responses, all
/// compressed.
const STORED_BATCH_BYTES: f64 = 30.0;

/// A smaller batch does not go through the store.
const BATCH_BYTES_MIN: f64 = 190.0;

/// The requests may cost this share of the traffic that they save. The prediction is too coarse for a smaller gain.
const REQUESTS_SHARE_MAX: f64 = 0.8;

/// More than the listings of a broker cost that uploads nothing.
const IDLE_DOLLARS: f64 = 1.0;

/// The most clients that the notes name.
const NOTED_TOOLS_MAX: usize = 3;

/// The time of an upload and two downloads, as with S3.
const STORE_MS: f64 = 160.0;

/// What the store would do for some topics together.
#[derive(Debug, Clone, Default)]
pub struct StoreProspect {
    /// The bytes in a second that would no longer cross between zones, for the topics for which it pays.
    pub bytes: f64,
    /// How much later a record would typically reach its consumers.
    pub added_latency_ms: f64,
    /// The topics with traffic between zones for which it does not pay, each with the reason.
    pub against: Vec<(String, String)>,
}

/// The time that a produce request takes through the store with this `ottla.cross.zone.interval.ms`.
pub fn round_trip_ms(interval_ms: i32) -> f64 {
    f64::from(interval_ms) + STORE_MS
}

/// Returns the dollars of each of the `wanted` topics for which the store pays.
pub(crate) fn predict<'a>(
    topics: &[TopicBill],
    wanted: &[&'a TopicBill],
    cluster: &Cluster,
    prices: Prices,
) -> (Vec<(f64, &'a String)>, StoreProspect) {
    let is_candidate = |bill: &&TopicBill| !bill.report.crosses_by_store && !bill.topic.is_internal;
    let mut candidates: Vec<_> = wanted.iter().copied().filter(is_candidate).collect();
    candidates.sort_by(|one, other| other.crossing().amount.total_cmp(&one.crossing().amount));
    let terms = Terms::of(topics, &candidates, cluster, prices);

    let interval_ms =
        cluster.reports.values().map(|report| report.zones.interval_ms).max().unwrap_or_default();
    let mut prospect = StoreProspect {
        added_latency_ms: f64::from(interval_ms) / 2.0 + STORE_MS,
        ..StoreProspect::default()
    };
    let mut saved = Vec::new();
    for bill in candidates {
        let bytes = saved_bytes(bill, cluster) * terms.carried_share;
        let requests = unthrottled(bill) * terms.byte_price;
        let dollars = prices.of_crossing(bytes) - requests;

        if dollars >= DOLLARS_MIN && requests <= REQUESTS_SHARE_MAX * prices.of_crossing(bytes) {
            // With this key, consumers need no `client.rack`.
            let of_tools = tools_of(bill).map(|tool| tool.counts.consumed.crossing(cluster.all_zones()));
            let of_consumers = (rack_bytes(bill, cluster) - of_tools.sum::<f64>()).max(0.0);
            prospect.bytes += bytes + of_consumers;
            saved.push((dollars + prices.of_crossing(of_consumers), &bill.topic.name));
        } else if bill.producers.dollars + bill.replication.dollars >= DOLLARS_MIN {
            prospect.against.push((bill.topic.name.clone(), reason_against(bill, terms)));
        }
    }
    (saved, prospect)
}

fn tools_of(bill: &TopicBill) -> impl Iterator<Item = &ClientReport> {
    bill.report.clients.iter().filter(|client| client.is_tool)
}

/// What keeps the topics that use the store from saving money.
pub(crate) fn notes(topics: &[TopicBill], cluster: &Cluster, prices: Prices) -> Vec<String> {
    let stored = || topics.iter().filter(|bill| bill.report.crosses_by_store);
    let zones = cluster.all_zones();

    let mut tools = BTreeMap::<_, f64>::new();
    for bill in stored() {
        for tool in tools_of(bill) {
            let key = (tool.id.as_deref().unwrap_or_default(), &bill.topic.name);
            *tools.entry(key).or_default() += prices.of_crossing(tool.counts.consumed.crossing(zones));
        }
    }
    let costly = tools.into_iter().filter(|(_, dollars)| *dollars >= DOLLARS_MIN).take(NOTED_TOOLS_MAX);
    let mut notes: Vec<_> = costly
        .map(|((id, topic), _)| {
            format!("The client {id:?} reads {topic} from other zones, since an id that contains admin or begins with ottla has no zone. Give it another client.id.")
        })
        .collect();

    // Directly, a byte would cross to each follower, and from the producers in the other zones.
    let crossings = |bill: &TopicBill| bill.topic.replicas as f64 - 1.0 / zones.max(1) as f64;
    let saved = prices.of_crossing(stored().map(|bill| bill.counts.carried * crossings(bill)).sum());
    let requests: f64 =
        stored().filter(|bill| bill.topic.store_bytes.is_none()).map(|bill| bill.requests.dollars).sum();
    if requests - saved >= IDLE_DOLLARS * cluster.reports.len() as f64 {
        notes.push(format!(
            "The requests for ottla.cross.zone=store cost {requests:.0} dollars, and save {saved:.0} \
             dollars of producer and replication traffic. Set ottla.cross.zone=direct on these \
             topics, and client.rack on their consumers."
        ));
    }
    notes
}

/// What the topics would meet if they took the store together.
#[derive(Clone, Copy)]
struct Terms {
    /// The share of their bytes that is on entries with enough for an object.
    carried_share: f64,
    /// The dollars of the further requests for each byte a second.
    byte_price: f64,
    /// The bytes a second that an entry needs.
    rate_min: f64,
}

impl Terms {
    fn of(topics: &[TopicBill], candidates: &[&TopicBill], cluster: &Cluster, prices: Prices) -> Self {
        let all_puts: f64 = cluster.reports.values().map(|report| report.of_zones.puts).sum();
        let carried_today: f64 = topics.iter().map(|bill| bill.counts.carried).sum();
        let saving = candidates.iter().copied().filter(|bill| saved_bytes(bill, cluster) > 0.0);
        let added = entry_rates(saving, cluster);

        let mut carried = 0.0;
        let mut dollars = 0.0;
        let mut rate_min = 0.0;
        for (report, added) in cluster.reports.values().zip(&added) {
            let puts_min = 1000.0 / f64::from(report.zones.interval_ms.max(1));
            rate_min = puts_min * f64::from(report.zones.direct_bytes);
            let requests = |rate: f64| {
                let puts = (rate / f64::from(report.zones.buffer_bytes.max(1))).max(puts_min);
                let gets = puts * (cluster.reports.len() as f64 - 1.0);
                (rate > 0.0 && rate >= rate_min).then(|| prices.of_requests(puts, gets))
            };

            let before = carried_today * share(report.of_zones.puts, all_puts);
            if let Some(after) = requests(before + added) {
                carried += added;
                dollars += after - requests(before).unwrap_or_default();
            }
        }

        let all = added.iter().sum();
        Self { carried_share: share(carried, all), byte_price: share(dollars, all), rate_min }
    }
}

/// The bytes a second of the producers that can wait for the store.
fn unthrottled(bill: &TopicBill) -> f64 {
    bill.counts.produced.all - bill.counts.throttled
}

/// The average size of the batches that the store would get.
fn batch_bytes(bill: &TopicBill) -> f64 {
    unthrottled(bill) / (bill.counts.batches - bill.counts.spared_batches).max(f64::MIN_POSITIVE)
}

/// The bytes of these topics that each broker would upload as an entry. What it gets from its own zone today tells where the producers are.
fn entry_rates<'a>(topics: impl Iterator<Item = &'a TopicBill>, cluster: &Cluster) -> Vec<f64> {
    let rates: BTreeMap<_, _> = topics.map(|bill| (bill.topic.name.as_str(), unthrottled(bill))).collect();
    let near_of_client = |ClientReport { counts, .. }: &ClientReport| {
        let near = counts.produced.all - counts.produced.crossing(cluster.all_zones());
        near * (1.0 - share(counts.throttled, counts.produced.all))
    };
    let near = |report: &CostReport| {
        let topics = report.topics.iter().filter(|topic| rates.contains_key(topic.name.as_str()));
        // Without any sign, all brokers get the same.
        topics.flat_map(|topic| &topic.clients).map(near_of_client).sum::<f64>() + 1.0
    };

    let weights: Vec<f64> = cluster.reports.values().map(near).collect();
    let rate: f64 = rates.values().sum();
    let all: f64 = weights.iter().sum();
    weights.iter().map(|weight| rate * weight / all).collect()
}

/// The bytes a second that producers and replication would save on busy entries.
fn saved_bytes(bill: &TopicBill, cluster: &Cluster) -> f64 {
    if bill.topic.replicas < 2 || batch_bytes(bill) < BATCH_BYTES_MIN {
        return 0.0;
    }

    let rate = bill.counts.produced.all;
    let producers = (bill.producers.amount - rate * without_replica(bill, cluster)).max(0.0);
    // The rest is for replicas that move or catch up, whose batches are not in the store.
    let replication = bill.replication.amount.min(rate * (bill.topic.replicas - 1) as f64);

    let remaining = (bill.counts.batches - bill.counts.spared_batches) * STORED_BATCH_BYTES;
    (producers + replication) * share((unthrottled(bill) - remaining).max(0.0), rate)
}

fn reason_against(bill: &TopicBill, terms: Terms) -> String {
    let throttled = share(bill.counts.throttled, bill.counts.produced.all);
    let batch_bytes = batch_bytes(bill);

    if bill.topic.replicas < 2 {
        "The topic has one replica, so its producers cannot write in their own zone.".to_owned()
    } else if throttled >= 0.5 {
        let clients = bill.report.clients.iter();
        let largest = clients.max_by(|one, other| one.counts.throttled.total_cmp(&other.counts.throttled));
        let example = largest.and_then(|client| client.id.as_deref()).map(|id| format!(", such as {id:?}"));
        format!(
            "{:.0} % of its bytes are from producers that the store would throttle{}, and would still \
             be sent directly. They seem to wait for each response, or need a higher batch.size.",
            100.0 * throttled,
            example.unwrap_or_default()
        )
    } else if batch_bytes < BATCH_BYTES_MIN {
        format!(
            "The topic's batches have {batch_bytes:.0} bytes, which is too small for the store. Raise \
             linger.ms of its producers."
        )
    } else if terms.carried_share < 0.5 {
        format!(
            "A broker uses the store only if it receives at least {:.0} kB/s for such topics from its \
             zone.",
            terms.rate_min / 1000.0
        )
    } else {
        "The requests to the store would cost about as much as the traffic that they save.".to_owned()
    }
}
