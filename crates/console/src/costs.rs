//! Asks a cluster for what a [`Bill`] needs.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Admin, ClientError};
use ottla_cost::{
    Bill, ClientBill, Cluster, CostReport, Item, Period, Prices, Saving, StoredTopic, TopicBill,
};
use ottla_wire::codec::UnknownTaggedFields;
use serde_json::{Map, Value, json};

use crate::core::concern::names;
use crate::core::health::{ClusterView, TopicSummary};
use crate::server::view;

/// The counts and sizes of a cluster.
#[derive(Debug)]
pub struct Costs {
    cluster: Cluster,
    /// What is missing.
    gaps: Vec<String>,
}

impl Costs {
    /// Asks all brokers.
    ///
    /// # Errors
    ///
    /// No broker answers, or none lets the user describe the cluster.
    pub async fn look(admin: &Admin, period: Period) -> Result<Self, ClientError> {
        let admin = &view::survey(admin).await?;
        Self::with_view(admin, &view::look(admin).await?, period).await
    }

    pub(crate) async fn with_view(
        admin: &Admin,
        view: &ClusterView,
        period: Period,
    ) -> Result<Self, ClientError> {
        let nodes = &view.cluster.nodes;
        let answers = |id: &i32| {
            !view.silent.contains(id) && nodes.iter().any(|node| node.id == *id && !node.is_fenced)
        };
        let (asked, mut absent): (Vec<i32>, Vec<i32>) = nodes.iter().map(|node| node.id).partition(answers);
        let mut wanted = UnknownTaggedFields::default();
        CostReport { is_of_minute: period == Period::Minute, ..CostReport::default() }.add_to(&mut wanted);
        let (mut reports, mut others, mut failure) = (BTreeMap::new(), Vec::new(), None);
        for (broker, found) in admin.describe_log_dirs_with(&asked, &wanted).await {
            match found.map(|found| CostReport::within(&found.fields)) {
                Ok(Some(report)) => _ = reports.insert(broker, report),
                Ok(None) => others.push(broker),
                Err(error) => {
                    absent.push(broker);
                    failure = Some(error);
                }
            }
        }
        if let Some(error) = failure.filter(|_| reports.is_empty() && others.is_empty()) {
            return Err(error);
        }
        let gap = |brokers: Vec<i32>, text: &str| match &brokers[..] {
            [] => None,
            [broker] => Some(format!("Broker {broker} {text}.")),
            several => Some(format!("Each of the brokers {} {text}.", names(several))),
        };
        let gaps = [
            gap(absent, "does not answer, so its traffic and disk usage are not included"),
            gap(others, "runs Apache Kafka or an earlier Ottla release, and reports only its disk usage"),
        ];
        let stored = |topic: &TopicSummary| StoredTopic {
            name: topic.name.clone(),
            is_internal: topic.is_internal,
            partitions: topic.partitions,
            replicas: topic.replicas,
            disk_bytes: topic.bytes.unwrap_or_default() as f64,
            store_bytes: topic.remote_bytes.map(|bytes| bytes as f64),
        };
        let zones = nodes.iter().filter_map(|node| node.rack.as_deref()).collect::<BTreeSet<_>>().len();
        let cluster = Cluster { zones, topics: view.topics.iter().map(stored).collect(), reports };
        Ok(Self { cluster, gaps: gaps.into_iter().flatten().collect() })
    }

    /// The topics that the user may describe.
    pub fn topics(&self) -> impl Iterator<Item = &str> + Clone {
        self.cluster.topics.iter().map(|topic| topic.name.as_str())
    }

    /// The bill of the cluster, or of one topic.
    pub fn bill(&self, prices: Prices, topic: Option<&str>) -> Bill {
        let mut bill = Bill::new(&self.cluster, prices, topic);
        bill.notes.splice(..0, self.gaps.iter().cloned());
        bill
    }

    /// The same for the page, and for scripts.
    pub fn to_json(&self, prices: Prices, topic: Option<&str>) -> Value {
        let bill = self.bill(prices, topic);
        let client = |client: &ClientBill| {
            json!({
                "id": client.id.as_deref(), "produced": client.counts.produced.all, "consumed": client.counts.consumed.all,
                "crossing": client.crossing, "dollars": client.dollars,
            })
        };
        json!({
            "seconds": bill.seconds,
            "prices": prices.all().map(|(name, price)| (name.to_owned(), json!(price))).collect::<Map<_, _>>(),
            "total": topic_to_json(&bill.total),
            "savings": bill.savings.iter().map(saving_to_json).collect::<Vec<_>>(),
            "topics": bill.topics.iter().map(topic_to_json).collect::<Vec<_>>(),
            "clients": bill.clients.iter().map(client).collect::<Vec<_>>(),
            "notes": bill.notes,
        })
    }
}

fn saving_to_json(saving: &Saving) -> Value {
    let Saving { remedy, dollars, topics, store } = saving;
    let mut value =
        json!({"name": remedy.name(), "advice": saving.advice(), "dollars": dollars, "topics": topics});

    if let Some(store) = store {
        let against = store.against.iter().map(|(topic, reason)| json!({"topic": topic, "reason": reason}));
        value["bytes"] = json!(store.bytes);
        value["added_latency_ms"] = json!(store.added_latency_ms);
        value["against"] = against.collect();
    }
    value
}

fn topic_to_json(bill: &TopicBill) -> Value {
    let item = |Item { amount, dollars }| json!({"amount": amount, "dollars": dollars});
    json!({
        "name": bill.topic.name, "produced": bill.counts.produced.all, "consumed": bill.counts.consumed.all, "dollars": bill.dollars(),
        "producers": item(bill.producers), "replication": item(bill.replication), "consumers": item(bill.consumers),
        "disks": item(bill.disks), "store": item(bill.store), "requests": item(bill.requests),
    })
}
