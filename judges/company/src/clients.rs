//! The firm's programs: a producer, a consumer and callers of the services. They keep their connections, since a login costs more
//! CPU time than a day's records.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Client, ClientConfig, TopicPartition};
use ottla_http::{Authorization, HttpClient, HttpOptions};
use ottla_tls::{TlsSettings, rustls};
use serde_json::{Value, json};

use crate::cluster::Site;
use crate::model::Record;
use crate::terminal::Terminal;
use crate::verdict::Finding;

pub(crate) const USER: &str = "admin";
pub(crate) const PASSWORD: &str = "admin-secret";
pub(crate) const AUTHORITY: &str = "/run/firm/certificates/ca.pem";

/// A look that takes longer fails, and is repeated.
pub(crate) const LOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// A client pauses this long between two requests for metadata, and each look makes one.
const QUICK_METADATA: (&str, &str) = ("retry.backoff.ms", "20");

const READER: &[(&str, &str)] = &[
    ("isolation.level", "read_committed"),
    ("auto.offset.reset", "earliest"),
    ("allow.auto.create.topics", "false"),
    ("fetch.max.wait.ms", "20"),
    QUICK_METADATA,
];

#[derive(Debug, Clone, Copy)]
pub(crate) enum Port {
    Kafka,
    Controller,
    Registry,
    Sql,
    Connect,
    Mqtt,
}

/// A record as a consumer gets it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
    pub(crate) key: String,
    pub(crate) value: String,
}

pub(crate) struct Clients {
    pub(crate) tls: Arc<rustls::ClientConfig>,
    site: Site,
    terminal: Terminal,
    observer: RefCell<Option<Client>>,
    producer: RefCell<Option<Producer>>,
    consumer: RefCell<Option<Consumer>>,
    services: RefCell<BTreeMap<String, HttpClient>>,
}

impl Clients {
    pub(crate) fn new(site: Site, terminal: Terminal) -> anyhow::Result<Self> {
        let settings = settings(site, &[]);
        Ok(Self {
            tls: TlsSettings::from_keys(|key| anyhow::Ok(settings.get(key).cloned()))?.client()?,
            site,
            terminal,
            observer: RefCell::default(),
            producer: RefCell::default(),
            consumer: RefCell::default(),
            services: RefCell::default(),
        })
    }

    /// Stops Kafka's clients. The next use starts new ones, which know nothing of earlier topics.
    pub(crate) fn disconnect(&self) {
        self.observer.take();
        self.consumer.take();
        if let Some(producer) = self.producer.take() {
            block_on(producer.close(Duration::ZERO));
        }
    }

    /// The brokers and all topics, as one broker has them now.
    pub(crate) fn metadata(&self) -> anyhow::Result<Arc<ottla_client::Cluster>> {
        let client = match self.observer.take() {
            Some(client) => client,
            None => Client::new(ClientConfig::admin(settings(self.site, &[QUICK_METADATA]))?),
        };
        client.metadata().want_all();
        let view = block_on(client.metadata().refresh((Instant::now() + LOOK_TIMEOUT).into()))?;
        self.observer.replace(Some(client));
        Ok(view)
    }

    /// The names of all topics but those of the brokers.
    pub(crate) fn topics(&self) -> anyhow::Result<Vec<String>> {
        Ok(self
            .metadata()?
            .topics()
            .map(|topic| topic.name.to_string())
            .filter(|name| !name.starts_with("__"))
            .collect())
    }

    /// Sends keys with values, and waits for the acknowledgements.
    pub(crate) fn send(&self, topic: &str, records: &[(String, String)]) -> anyhow::Result<()> {
        let mut slot = self.producer.borrow_mut();
        let producer = match &mut *slot {
            Some(producer) => producer,
            empty => empty.insert(Producer::from_properties(of_application(self.site, &[]))?),
        };
        block_on(async {
            let mut deliveries = Vec::new();
            for (key, value) in records {
                deliveries.push(
                    producer.send(&ProducerRecord::keyed(topic, key.as_bytes(), value.as_bytes())).await?,
                );
            }
            for delivery in deliveries {
                delivery.done().await?;
            }
            Ok(())
        })
    }

    /// Sends records of one topic, with their shops as keys.
    pub(crate) fn write(&self, records: &[Record]) -> anyhow::Result<()> {
        let topic = records.first().context("no records")?.topic;
        let records: Vec<_> = records.iter().map(|record| (record.shop(), record.json())).collect();
        Ok(self
            .send(topic, &records)
            .map_err(|error| Finding::wrong("write fails", format!("{topic}: {error:#}")))?)
    }

    /// The committed records of each topic, by partition and offset.
    pub(crate) fn read(&self, topics: &[impl AsRef<str>]) -> anyhow::Result<BTreeMap<String, Vec<Row>>> {
        let (view, mut partitions) = (self.metadata()?, Vec::new());
        let mut rows = BTreeMap::new();
        for name in topics.iter().map(AsRef::as_ref) {
            let topic =
                view.topic(name).with_context(|| format!("{} has no topic {name}", self.site.dir()))?;
            partitions
                .extend(topic.partitions.iter().map(|partition| TopicPartition::new(name, partition.index)));
            rows.insert(name.to_owned(), Vec::new());
        }
        let mut consumer = match self.consumer.take() {
            Some(consumer) => consumer,
            None => Consumer::new(ConsumerConfig::new(of_application(self.site, READER))?),
        };
        block_on(tokio::time::timeout(LOOK_TIMEOUT, read_to_end(&mut consumer, &partitions, &mut rows)))
            .with_context(|| format!("cannot read {:?} to the end", rows.keys()))??;
        self.consumer.replace(Some(consumer));
        rows.values_mut().for_each(|rows| rows.sort());
        Ok(rows)
    }

    /// Calls a service of a node: by POST if there is a body.
    pub(crate) fn call(
        &self,
        node: u16,
        port: Port,
        path: &str,
        body: Option<Value>,
    ) -> anyhow::Result<Value> {
        let mut services = self.services.borrow_mut();
        let url = format!("https://{}", self.site.address(node, port));
        let service = match services.entry(url.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let headers = vec![Authorization::Basic { user: USER, password: PASSWORD }.header()];
                let tls = Some(Arc::clone(&self.tls));
                entry.insert(HttpClient::new(&url, HttpOptions { headers, tls, ..HttpOptions::default() })?)
            }
        };
        let response = match body {
            Some(body) => block_on(service.post(
                path,
                &[("Content-Type", "application/json")],
                body.to_string().as_bytes(),
            )),
            None => block_on(service.get(path)),
        };
        let response = response.with_context(|| format!("{url}{path}"))?;
        let text = String::from_utf8_lossy(&response.body);
        ensure!(response.status == 200, "{path} answers {}: {text}", response.status);
        serde_json::from_str(&text).with_context(|| format!("{path} answers {text}"))
    }

    /// Registers the schema of a topic's values, and returns its id.
    pub(crate) fn register(&self, topic: &str, format: &str, schema: &Value) -> anyhow::Result<u64> {
        self.terminal.note(&format!("{topic}-value of {} gets the schema {schema}", self.site.dir()));
        let (path, body) = (
            format!("/subjects/{topic}-value/versions"),
            json!({"schemaType": format, "schema": schema.to_string()}),
        );
        self.terminal.until("registry fails", || {
            self.call(1, Port::Registry, &path, Some(body.clone()))?["id"].as_u64().context("no id")
        })
    }
}

async fn read_to_end(
    consumer: &mut Consumer,
    partitions: &[TopicPartition],
    rows: &mut BTreeMap<String, Vec<Row>>,
) -> anyhow::Result<()> {
    consumer.assign(partitions.to_vec()).await?;
    consumer.seek_to_beginning(partitions)?;
    for (partition, end) in consumer.end_offsets(partitions).await? {
        while consumer.position(&partition).await? < end {
            for record in consumer.poll(Duration::from_millis(30)).await?.iter() {
                rows.entry(record.topic().to_owned()).or_default().push(Row {
                    partition: record.partition(),
                    offset: record.offset().0,
                    timestamp: record.timestamp().0,
                    key: text(record.key()),
                    value: text(record.value()),
                });
            }
        }
    }
    Ok(consumer.unsubscribe().await?)
}

/// The settings of a client of Kafka.
pub(crate) fn settings(site: Site, own: &[(&'static str, &str)]) -> BTreeMap<&'static str, String> {
    let servers = (1..=site.voters).map(|node| site.address(node, Port::Kafka)).collect::<Vec<_>>().join(",");
    let login = format!(
        r#"org.apache.kafka.common.security.scram.ScramLoginModule required username="{USER}" password="{PASSWORD}";"#
    );
    let common = [
        ("bootstrap.servers", &*servers),
        ("security.protocol", "SASL_SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", AUTHORITY),
        ("sasl.mechanism", "SCRAM-SHA-512"),
        ("sasl.jaas.config", &login),
    ];
    common.iter().chain(own).map(|(key, value)| (*key, (*value).to_owned())).collect()
}

/// With the default id a client has no zone, and so no entries.
fn of_application(site: Site, own: &[(&'static str, &str)]) -> BTreeMap<&'static str, String> {
    settings(site, &[own, &[("client.id", "firm")]].concat())
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(future)
}

pub(crate) fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
}

/// A field of a record in JSON. SQL writes its name in capitals.
pub(crate) fn number(json: &str, field: &str) -> Option<u64> {
    let value: Value = serde_json::from_str(json).ok()?;
    value[field].as_u64().or_else(|| value[field.to_uppercase()].as_u64())
}

pub(crate) fn ids(rows: &[Row]) -> Vec<u64> {
    rows.iter().filter_map(|row| number(&row.value, "id")).collect()
}
