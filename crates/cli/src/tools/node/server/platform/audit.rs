//! Writes the node's logins, denials and reads to the audit log, whose topic it creates: `ottla.audit.enable`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::security::Audit;
use ottla_broker_server::Node;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
    CreateTopicsOptions, DescribeConfigsOptions, NewTopic,
};
use ottla_client::producer::{Delivery, Producer, ProducerRecord};
use ottla_config::ServerConfig;
use ottla_record::Timestamp;
use ottla_security::AUDIT_TOPIC;
use ottla_service::{Cluster, random_text};
use ottla_wire::ErrorCode;
use tokio::time::{sleep, timeout};

const RETRY: Duration = Duration::from_secs(2);

/// How long a stopping node tries to write its last entries.
const LAST_WRITE_MAX: Duration = Duration::from_secs(5);

const CLIENT_ID: (&str, &str) = ("client.id", "ottla-audit");

pub(super) struct AuditWriter {
    audit: Arc<Audit>,
    cluster: Cluster,
    cluster_id: String,
    config: ServerConfig,
    /// None until the topic exists.
    producer: Option<Producer>,
    /// The oldest unwritten entries, which the producer already has. A stop interrupts the wait for them, and must not send them again.
    in_flight: VecDeque<Delivery>,
    /// With the number of an entry, it is the entry's id. A reader tells by that one which was written twice.
    run: String,
    written: usize,
    problem: Option<String>,
}

impl AuditWriter {
    pub(super) fn new(node: &Node, config: &ServerConfig, cluster: &Cluster) -> Option<Self> {
        let broker = node
            .monitor()
            .broker()
            .filter(|_| config.keys.company.audit_enable && config.process_roles.broker)?;
        Some(Self {
            audit: Arc::clone(&broker.audit),
            cluster: cluster.clone(),
            cluster_id: broker.cluster_id.to_string(),
            config: config.clone(),
            producer: None,
            in_flight: VecDeque::new(),
            run: random_text::<8>(),
            written: 0,
            problem: None,
        })
    }

    pub(super) async fn keep_writing(&mut self) {
        loop {
            match self.write_all().await {
                Ok(()) => {
                    if self.problem.take().is_some() {
                        tracing::info!("writing to the audit log has resumed");
                    }
                    self.audit.changed().await;
                }
                Err(problem) => {
                    if self.problem.as_ref() != Some(&problem) {
                        tracing::error!(
                            problem,
                            "the audit log cannot be written; its entries are buffered in memory"
                        );
                    }
                    (self.problem, self.producer) = (Some(problem), None);
                    self.in_flight.clear();
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Writes what is left as the node stops. What the topic does not take goes to the log.
    pub(super) async fn finish(&mut self) {
        self.audit.end_counts();
        let _ = timeout(LAST_WRITE_MAX, self.write_all()).await;
        while let records @ [_, ..] = &self.records()[..] {
            records.iter().for_each(|(_, record)| {
                tracing::warn!(record, "this entry could not be written to the audit log")
            });
            self.pass(records.len());
        }
    }

    fn records(&self) -> Vec<(Timestamp, String)> {
        let entries = (self.written..).zip(self.audit.unwritten());
        entries
            .map(|(number, entry)| {
                let id = format!("{}-{number}", self.run);
                (entry.first, entry.to_ocsf(&self.cluster_id, self.config.node_id, &id).to_string())
            })
            .collect()
    }

    fn pass(&mut self, count: usize) {
        self.audit.written(count);
        self.written += count;
    }

    async fn write_all(&mut self) -> Result<(), String> {
        let producer = match self.producer.clone() {
            Some(producer) => producer,
            None => {
                Box::pin(self.prepare_topic()).await?;
                let producer =
                    self.cluster.audit_writer().producer(&[CLIENT_ID, ("compression.type", "lz4")]);
                self.producer.insert(producer.map_err(|error| error.to_string())?).clone()
            }
        };
        while let records @ [_, ..] = &self.records()[..] {
            for (time, record) in records.iter().skip(self.in_flight.len()) {
                let record = ProducerRecord {
                    timestamp: Some(*time),
                    ..ProducerRecord::value(AUDIT_TOPIC, record.as_bytes())
                };
                let delivery = producer.send(&record).await.map_err(|error| error.to_string())?;
                self.in_flight.push_back(delivery);
            }

            while let Some(delivery) = self.in_flight.front() {
                delivery.done().await.map_err(|error| error.to_string())?;
                self.in_flight.pop_front();
                self.pass(1);
            }
        }
        Ok(())
    }

    /// The topic has its own value for each default by which an administrator could remove its records.
    async fn prepare_topic(&self) -> Result<(), String> {
        const WEEK_MS: u64 = 7 * 86_400_000;

        let retention = self.config.keys.company.audit_retention_ms;
        // Only whole segments expire.
        let segment =
            u64::try_from(retention).map_or(WEEK_MS, |ms| (ms / 10).clamp(10_000, WEEK_MS)).to_string();
        let retention = retention.to_string();
        let configs = [
            ("cleanup.policy", "delete"),
            ("retention.ms", &retention),
            ("retention.bytes", "-1"),
            ("segment.ms", &segment),
            ("max.message.bytes", "1048588"),
            // The relay of changes finds its records by their times.
            ("message.timestamp.type", "CreateTime"),
            ("message.timestamp.before.max.ms", "9223372036854775807"),
            ("message.timestamp.after.max.ms", "9223372036854775807"),
            ("unclean.leader.election.enable", "false"),
        ];
        let admin = self.cluster.own().admin(&[CLIENT_ID]).map_err(|error| error.to_string())?;
        let resource = ConfigResource::new(ConfigResourceType::Topic, AUDIT_TOPIC.to_owned());
        let described =
            admin.describe_configs(std::slice::from_ref(&resource), &DescribeConfigsOptions::default()).await;
        let entries = match described.into_values().next().ok_or("the cluster does not describe its topic")? {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {
                let replicas = self.config.keys.group_coordinator.offsets_topic_replication_factor;
                let mut topic = NewTopic::new(AUDIT_TOPIC, Some(1), Some(replicas));
                topic.configs = configs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
                let created = admin
                    .create_topics(&[topic], CreateTopicsOptions::default())
                    .await
                    .map_err(|error| error.to_string())?;
                let error = created
                    .into_values()
                    .find_map(Result::err)
                    .filter(|error| error.code() != ErrorCode::TopicAlreadyExists);
                return error.map_or(Ok(()), |error| Err(error.to_string()));
            }
            described => described.map_err(|error| error.to_string())?,
        };
        let has = |(key, value): &(&str, &str)| {
            entries.iter().any(|entry| entry.name == *key && entry.value.as_deref() == Some(*value))
        };
        if !configs.iter().all(has) {
            let writer =
                self.cluster.audit_writer().admin(&[CLIENT_ID]).map_err(|error| error.to_string())?;
            let set = |(key, value): (&str, &str)| ConfigChange {
                name: key.into(),
                value: Some(value.into()),
                operation: AlterOperation::Set,
            };
            let changes = [(resource, configs.map(set).into())].into();
            let changed = writer.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
            if let Some(error) = changed.into_values().find_map(Result::err) {
                tracing::error!(%error, "the required settings could not be applied to {AUDIT_TOPIC}; controllers need ottla.audit.enable, too");
            }
        }
        Ok(())
    }
}
