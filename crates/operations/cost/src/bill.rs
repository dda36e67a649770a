//! The dollars of a month, by item, topic and client.

use std::collections::BTreeMap;

use ottla_wire::KafkaString;

use crate::report::{Amounts, Counts, Requests};
use crate::savings::{Remedy, Saving};
use crate::{CostReport, Prices, TopicReport, store_saving};

/// What a bill is made from.
#[derive(Debug, Default)]
pub struct Cluster {
    /// The racks of the brokers.
    pub zones: usize,
    /// The topics that the user may describe.
    pub topics: Vec<StoredTopic>,
    /// One for each broker that counts.
    pub reports: BTreeMap<i32, CostReport>,
}

/// The size of a topic.
#[derive(Debug, Clone, Default)]
pub struct StoredTopic {
    /// Its name.
    pub name: String,
    /// Whether the cluster or a service keeps its own state in it, so that users should not change it.
    pub is_internal: bool,
    /// Their number.
    pub partitions: usize,
    /// The replication factor.
    pub replicas: usize,
    /// Of all replicas.
    pub disk_bytes: f64,
    /// `None` unless it is tiered.
    pub store_bytes: Option<f64>,
}

/// An amount, and its dollars in a month.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Item {
    /// Bytes that are kept, or else bytes or requests in a second.
    pub amount: f64,
    /// The dollars.
    pub dollars: f64,
}

/// What a topic costs, or all topics.
#[derive(Debug, Clone, Default)]
pub struct TopicBill {
    /// Its name and size.
    pub topic: StoredTopic,
    /// Of all its clients, in a second.
    pub counts: Counts,
    /// Bytes of producers between zones.
    pub producers: Item,
    /// Bytes for followers between zones.
    pub replication: Item,
    /// Bytes for consumers between zones.
    pub consumers: Item,
    /// Bytes on the brokers' disks.
    pub disks: Item,
    /// Bytes in tiered storage.
    pub store: Item,
    /// Its share of the requests to the store.
    pub requests: Item,
    /// The reports of all brokers as one.
    pub(crate) report: TopicReport,
}

/// What the clients with one id cause. A producer has its share of all that its topics cost, except for their consumers.
#[derive(Debug, Clone, Default)]
pub struct ClientBill {
    /// `None` for the sum of those that brokers do not tell apart.
    pub id: Option<KafkaString>,
    /// In a second.
    pub counts: Counts,
    /// Bytes between zones in a second, with those for followers.
    pub crossing: f64,
    /// In a month.
    pub dollars: f64,
}

/// See the module. Its lists have the most dollars first.
#[derive(Debug, Clone)]
pub struct Bill {
    /// The shortest time for which a broker has counted.
    pub seconds: f64,
    /// The sum of the topics.
    pub total: TopicBill,
    /// The topics.
    pub topics: Vec<TopicBill>,
    /// Their clients.
    pub clients: Vec<ClientBill>,
    /// Each remedy alone; they do not add up.
    pub savings: Vec<Saving>,
    /// What is estimated or missing, or costs more than the user expects.
    pub notes: Vec<String>,
}

/// 0 if there is no whole.
pub(crate) fn share(part: f64, whole: f64) -> f64 {
    if whole > 0.0 { part / whole } else { 0.0 }
}

impl Cluster {
    /// The zones of brokers or of clients, whichever are more.
    pub(crate) fn all_zones(&self) -> usize {
        self.reports
            .values()
            .map(|report| usize::try_from(report.client_zones).unwrap_or_default())
            .fold(self.zones, usize::max)
    }
}

impl TopicBill {
    /// The bytes between zones.
    pub fn crossing(&self) -> Item {
        self.producers.plus(self.replication).plus(self.consumers)
    }

    /// The sum of all items.
    pub fn dollars(&self) -> f64 {
        self.crossing().dollars + self.disks.dollars + self.store.dollars + self.requests.dollars
    }

    fn new(topic: StoredTopic, report: TopicReport, zones: usize, prices: Prices) -> Self {
        let counts = report.clients.iter().fold(Counts::default(), |sum, client| sum.plus(client.counts));
        let crossing = |amount| Item { amount, dollars: prices.of_crossing(amount) };
        let stored = topic.store_bytes.unwrap_or_default();
        Self {
            counts,
            producers: crossing(counts.produced.crossing(zones)),
            replication: crossing(report.replicated),
            consumers: crossing(counts.consumed.crossing(zones)),
            disks: Item { amount: topic.disk_bytes, dollars: prices.of_disks(topic.disk_bytes) },
            store: Item { amount: stored, dollars: prices.of_store(stored) },
            requests: Item::default(),
            topic,
            report,
        }
    }

    fn plus(self, other: &Self) -> Self {
        Self {
            counts: self.counts.plus(other.counts),
            producers: self.producers.plus(other.producers),
            replication: self.replication.plus(other.replication),
            consumers: self.consumers.plus(other.consumers),
            disks: self.disks.plus(other.disks),
            store: self.store.plus(other.store),
            requests: self.requests.plus(other.requests),
            ..self
        }
    }
}

impl Item {
    fn plus(self, other: Self) -> Self {
        Self { amount: self.amount + other.amount, dollars: self.dollars + other.dollars }
    }
}

impl Bill {
    /// The bill of a cluster, or the part of one of its topics.
    pub fn new(cluster: &Cluster, prices: Prices, only: Option<&str>) -> Self {
        let mut reports = joined(cluster);
        let bill = |topic: &StoredTopic| {
            TopicBill::new(
                topic.clone(),
                reports.remove(topic.name.as_str()).unwrap_or_default(),
                cluster.all_zones(),
                prices,
            )
        };
        let mut topics: Vec<_> = cluster.topics.iter().map(bill).collect();
        let requests = |of: fn(&CostReport) -> Requests| {
            cluster.reports.values().map(of).fold(Requests::default(), Amounts::plus)
        };
        divide(&mut topics, requests(|report| report.of_zones), prices, |bill| {
            f64::from(u8::from(bill.report.crosses_by_store)).max(bill.counts.carried)
        });
        divide(&mut topics, requests(|report| report.of_tiers), prices, |bill| {
            bill.topic.store_bytes.map_or(0.0, |_| bill.counts.produced.all.max(1.0))
        });
        let mut savings: Vec<_> =
            Remedy::ALL.iter().map(|remedy| remedy.saving(&topics, cluster, prices, only)).collect();
        savings.sort_by(|one, other| other.dollars.total_cmp(&one.dollars));
        topics.retain(|bill| only.is_none_or(|name| bill.topic.name == name));
        topics.sort_by(|one, other| other.dollars().total_cmp(&one.dollars()));
        let total = topics.iter().fold(TopicBill::default(), TopicBill::plus);
        let clients = clients(&topics, cluster.all_zones());
        Self {
            seconds: cluster
                .reports
                .values()
                .map(|report| report.seconds)
                .reduce(f64::min)
                .unwrap_or_default(),
            notes: [notes(cluster, &topics, &total, &clients), store_saving::notes(&topics, cluster, prices)]
                .concat(),
            clients,
            total,
            topics,
            savings,
        }
    }
}

fn joined(cluster: &Cluster) -> BTreeMap<&str, TopicReport> {
    let mut joined = BTreeMap::<&str, TopicReport>::new();
    for report in cluster.reports.values().flat_map(|report| &report.topics) {
        let add = |sum: &mut TopicReport| {
            sum.replicated += report.replicated;
            sum.clients.extend_from_slice(&report.clients);
            // A broker that has tried no batch reports 0.
            if sum.compressible <= 0.0 {
                sum.compressible = report.compressible;
            }
        };
        joined.entry(report.name.as_str()).and_modify(add).or_insert_with(|| report.clone());
    }
    joined
}

/// Brokers do not count requests by topic, and one object may have many topics.
fn divide(topics: &mut [TopicBill], requests: Requests, prices: Prices, weight: impl Fn(&TopicBill) -> f64) {
    let all = topics.iter().map(&weight).sum();
    for bill in topics {
        let part = share(weight(bill), all);
        let (puts, gets) = (requests.puts * part, requests.gets * part);
        bill.requests =
            bill.requests.plus(Item { amount: puts + gets, dollars: prices.of_requests(puts, gets) });
    }
}

fn clients(topics: &[TopicBill], zones: usize) -> Vec<ClientBill> {
    let mut by_id = BTreeMap::<_, ClientBill>::new();
    for bill in topics {
        let direct = |counts: &Counts| counts.produced.all - counts.carried;
        let price = share(bill.crossing().dollars, bill.crossing().amount);
        for client in &bill.report.clients {
            let counts = client.counts;
            let of_produced = share(counts.produced.all, bill.counts.produced.all);
            let of_replication = if direct(&bill.counts) >= 1.0 {
                share(direct(&counts), direct(&bill.counts))
            } else {
                of_produced
            };
            let crossing = counts.produced.crossing(zones)
                + counts.consumed.crossing(zones)
                + bill.replication.amount * of_replication;
            let sum = by_id
                .entry(&client.id)
                .or_insert_with(|| ClientBill { id: client.id.clone(), ..ClientBill::default() });
            sum.counts = sum.counts.plus(counts);
            sum.crossing += crossing;
            sum.dollars += crossing * price + (bill.dollars() - bill.crossing().dollars) * of_produced;
        }
    }
    let mut clients: Vec<_> = by_id.into_values().collect();
    clients.sort_by(|one, other| other.dollars.total_cmp(&one.dollars));
    clients
}

fn notes(cluster: &Cluster, topics: &[TopicBill], total: &TopicBill, clients: &[ClientBill]) -> Vec<String> {
    let mut notes = Vec::new();
    let Counts { produced, consumed, .. } = total.counts;
    let unplaced = 100.0 * share(produced.unplaced + consumed.unplaced, produced.all + consumed.all);
    let seconds = || cluster.reports.values().map(|report| report.seconds);
    if seconds().fold(0.0, f64::max) > 2.5 * seconds().fold(f64::INFINITY, f64::min).max(60.0) {
        notes.push(
            "Some brokers have been measuring much longer than the broker that started last, so traffic \
         that has moved between brokers may be counted twice. The figures for the last minute are \
         accurate."
                .to_owned(),
        );
    }
    if cluster.zones < 2 && total.crossing().amount <= 0.0 {
        notes.push("No traffic is counted as cross-zone, since the brokers are not assigned to several zones. Set broker.rack of each \
            broker to its zone.".to_owned());
    } else if unplaced >= 1.0 {
        let is_unplaced =
            |client: &&ClientBill| client.counts.produced.unplaced + client.counts.consumed.unplaced > 0.0;
        let example = clients
            .iter()
            .filter(is_unplaced)
            .find_map(|client| client.id.as_deref())
            .map(|id| format!(", such as {id:?}"))
            .unwrap_or_default();
        notes.push(format!(
            "{unplaced:.0} % of the clients' bytes are from clients in no known zone{example}. They \
             are assumed to be spread over all {}. Add their networks to ottla.client.racks on the \
             brokers.",
            cluster.all_zones()
        ));
    }
    let failures = cluster.reports.iter().filter(|(_, report)| !report.store_failure.is_empty());
    notes.extend(failures.map(|(broker, report)| {
        format!("Broker {broker} sends records between zones directly: {}", report.store_failure.as_str())
    }));
    let goes_directly = |bill: &&TopicBill| {
        cluster.reports.values().all(|report| report.store_failure.is_empty())
            && bill.report.crosses_by_store
            && bill.counts.carried < bill.counts.produced.all / 2.0
            && bill.replication.dollars >= 1.0
    };
    notes.extend(topics.iter().filter(goes_directly).take(5).map(|bill| {
        format!(
            "{} has ottla.cross.zone=store, but only {:.0} % of it went through the store. Producers \
             need up to six minutes, or a restart, to find their same-zone brokers. Otherwise, its \
             brokers have too little traffic, or the store would throttle its producers, which the \
             metric ottla_cross_zone_stalled_bytes reports. If this persists, the mode saves nothing \
             for this topic.",
            bill.topic.name,
            100.0 * share(bill.counts.carried, bill.counts.produced.all)
        )
    }));
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientReport, Flow, StoreProspect};

    /// Three brokers in three zones take so many bytes a second in batches of 16 KiB, keep them for a week, and have three groups.
    fn cluster(rate: f64) -> Cluster {
        let third = rate / 3.0;
        let producer = Counts {
            produced: Flow { all: third, far: third * 2.0 / 3.0, unplaced: 0.0 },
            batches: third / 16_384.0,
            uncompressed: third / 2.0,
            ..Counts::default()
        };
        let consumer = Counts { consumed: Flow { all: rate, far: 0.0, unplaced: rate }, ..Counts::default() };
        let clients = [("shop", producer), ("billing", consumer)].map(|(id, counts)| ClientReport {
            id: Some(id.into()),
            counts,
            is_tool: false,
        });
        let topic = TopicReport {
            name: "clicks".into(),
            can_be_tiered: true,
            segment_bytes: 1e9,
            compressible: 0.8,
            replicated: 2.0 * third,
            clients: clients.into(),
            ..TopicReport::default()
        };
        let stored = |name: &str, disk_bytes| StoredTopic {
            name: name.to_owned(),
            partitions: 12,
            replicas: 3,
            disk_bytes,
            ..StoredTopic::default()
        };
        Cluster {
            zones: 3,
            topics: vec![stored("empty", 0.0), stored("clicks", 3.0 * rate * 604_800.0)],
            reports: (1..=3)
                .map(|broker| (broker, CostReport { topics: vec![topic.clone()], ..CostReport::default() }))
                .collect(),
        }
    }

    fn savings(bill: &Bill) -> Vec<(Remedy, f64)> {
        bill.savings.iter().map(|saving| (saving.remedy, saving.dollars.round())).collect()
    }

    /// 100 MB/s are 244,752 GiB a month.
    #[test]
    fn bill_of_a_busy_cluster() {
        let bill = Bill::new(&cluster(1e8), Prices::default(), None);
        let TopicBill { producers, replication, consumers, disks, .. } = bill.total;
        assert_eq!(
            [producers, replication, consumers, disks].map(|item| item.dollars.round()),
            [3263.0, 9790.0, 9790.0, 13_518.0]
        );
        let clients: Vec<_> =
            bill.clients.iter().map(|client| (client.id.as_deref(), client.dollars.round())).collect();
        assert_eq!(clients, [(Some("shop"), 26_572.0), (Some("billing"), 9790.0)]);
        assert_eq!(
            savings(&bill),
            [
                (Remedy::Store, 22_456.0),
                (Remedy::Compression, 14_545.0),
                (Remedy::Tiers, 11_985.0),
                (Remedy::Rack, 9790.0)
            ]
        );
        assert_eq!(bill.savings[0].topics, ["clicks"]);
        assert!(matches!(&bill.notes[..], [note] if note.starts_with("75 % of the clients' bytes")));
    }

    #[test]
    fn store_saves_nothing_of_a_quiet_cluster_or_of_free_traffic() {
        for (rate, prices) in [(1e6, ""), (1e8, "zones=0")] {
            let bill = Bill::new(&cluster(rate), prices.parse().unwrap(), None);
            assert!(savings(&bill).contains(&(Remedy::Store, 0.0)), "{:?}", bill.savings);
        }
    }

    fn store_prospect(cluster: &Cluster) -> StoreProspect {
        let bill = Bill::new(cluster, Prices::default(), None);
        bill.savings.into_iter().find_map(|saving| saving.store).unwrap()
    }

    fn change_producers(cluster: &mut Cluster, change: impl Fn(&mut Counts)) {
        cluster.reports.values_mut().for_each(|report| change(&mut report.topics[0].clients[0].counts));
    }

    #[test]
    fn store_saves_only_the_bytes_of_producers_that_can_wait() {
        let mut cluster = cluster(1e8);
        let megabytes = |cluster: &Cluster| (store_prospect(cluster).bytes / 1e6).round();
        assert_eq!((megabytes(&cluster), store_prospect(&cluster).added_latency_ms), (466.0, 285.0));

        change_producers(&mut cluster, |counts| {
            counts.throttled = counts.produced.all / 2.0;
            counts.spared_batches = counts.batches / 2.0;
        });
        assert_eq!(megabytes(&cluster), 333.0);
    }

    #[test]
    fn advice_against_the_store_has_its_reason() {
        let reason = |rate, change: fn(&mut Counts)| {
            let mut cluster = cluster(rate);
            change_producers(&mut cluster, change);
            let StoreProspect { bytes, mut against, .. } = store_prospect(&cluster);
            assert_eq!((bytes, against.len()), (0.0, 1));
            against.remove(0).1
        };

        let throttled = reason(1e8, |counts| counts.throttled = counts.produced.all);
        assert!(throttled.starts_with("100 % of its bytes") && throttled.contains("\"shop\""), "{throttled}");
        assert!(reason(1e8, |counts| counts.batches = counts.produced.all / 150.0).contains("150 bytes"));
        assert!(reason(1e6, |_| {}).contains("400 kB/s"));
        assert!(reason(1.3e6, |_| {}).starts_with("The requests"));
    }

    #[test]
    fn tool_is_neither_promised_an_entry_nor_left_unexplained() {
        let mut cluster = cluster(1e8);
        cluster.reports.values_mut().for_each(|report| report.topics[0].clients[1].is_tool = true);
        assert_eq!((store_prospect(&cluster).bytes / 1e6).round(), 266.0);

        cluster.reports.values_mut().for_each(|report| report.topics[0].crosses_by_store = true);
        let notes = Bill::new(&cluster, Prices::default(), None).notes;
        assert!(
            notes.iter().any(|note| note.starts_with("The client \"billing\" reads clicks")),
            "{notes:?}"
        );
    }

    #[test]
    fn store_that_costs_more_than_it_saves_is_named() {
        let mut cluster = cluster(3e6);
        change_producers(&mut cluster, |counts| counts.carried = counts.produced.all);
        for report in cluster.reports.values_mut() {
            report.of_zones.puts = 4.0;
            report.topics[0].crosses_by_store = true;
        }

        let is_named = |prices: &str| {
            let notes = Bill::new(&cluster, prices.parse().unwrap(), None).notes;
            notes.iter().any(|note| note.contains("Set ottla.cross.zone=direct"))
        };
        assert_eq!(["", "zones=0.002"].map(is_named), [false, true]);
    }

    #[test]
    fn requests_belong_to_the_topics_that_use_the_store() {
        let mut cluster = cluster(1e8);
        cluster.topics[0].store_bytes = Some(0.0);
        for report in cluster.reports.values_mut() {
            (report.of_zones.puts, report.of_tiers.gets) = (4.0, 1.0);
            report.topics[0].crosses_by_store = true;
        }
        let requests = |name| Bill::new(&cluster, Prices::default(), Some(name)).total.requests;
        assert_eq!(
            ["clicks", "empty"].map(requests).map(|item| (item.amount, item.dollars.round())),
            [(12.0, 158.0), (3.0, 3.0)]
        );
        assert!(
            Bill::new(&cluster, Prices::default(), None).notes[1]
                .starts_with("clicks has ottla.cross.zone=store, but only 0 %")
        );
    }

    /// Alone, the topic would pay for all the requests.
    #[test]
    fn small_topic_saves_only_beside_a_busy_one() {
        let (mut both, small) = (cluster(1e8), cluster(1.3e6));
        for (report, mut topic) in
            both.reports.values_mut().zip(small.reports.into_values().flat_map(|report| report.topics))
        {
            topic.name = "empty".into();
            topic.clients.pop();
            report.topics.push(topic);
        }
        let topics = |only| {
            Bill::new(&both, Prices::default(), only)
                .savings
                .into_iter()
                .find(|saving| saving.remedy == Remedy::Store)
                .unwrap()
                .topics
        };
        assert_eq!([None, Some("empty")].map(topics), [vec!["clicks", "empty"], vec![]]);
    }

    #[test]
    fn store_saves_nothing_of_a_move() {
        let mut cluster = cluster(1e8);
        let moved = TopicReport { name: "empty".into(), replicated: 1e7, ..TopicReport::default() };
        cluster.reports.values_mut().for_each(|report| report.topics.push(moved.clone()));
        assert_eq!(Bill::new(&cluster, Prices::default(), None).savings[0].topics, ["clicks"]);
    }

    #[test]
    fn rack_does_not_help_consumers_in_a_zone_without_brokers() {
        let mut cluster = Cluster { zones: 2, ..cluster(1e8) };
        cluster.reports.values_mut().for_each(|report| report.client_zones = 3);
        assert!(savings(&Bill::new(&cluster, Prices::default(), None)).contains(&(Remedy::Rack, 4895.0)));
    }

    /// 1 MB/s would be too little for three entries.
    #[test]
    fn store_pays_sooner_if_all_producers_are_in_one_zone() {
        let mut cluster = cluster(1e6);
        for (broker, report) in &mut cluster.reports {
            report.topics[0].clients.pop();
            let produced = &mut report.topics[0].clients[0].counts.produced;
            produced.far = if *broker == 1 { 0.0 } else { produced.all };
        }
        assert!(savings(&Bill::new(&cluster, Prices::default(), None)).contains(&(Remedy::Store, 69.0)));
    }
}
