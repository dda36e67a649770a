//! Tries the first records of a sink's topics before it is created, and finds the settings with which they pass. Nothing is written.

use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecords};
use ottla_connect_core::{BuiltIn, GUESS_COLUMNS, TRY_RECORDS, TaskContext, TaskError};
use ottla_connect_data::topics::Settings;
use ottla_connect_formats::AUTO_CONVERTER;
use ottla_service::Caller;

use super::clients::Clients;
use super::pipeline::{Pipeline, Refusal};
use super::sink::{consumer_error, existing_topics};
use super::worker::Worker;

/// Of a sink with more topics, only the first are tried.
const TOPICS_MAX: usize = 10;

const POLL: Duration = Duration::from_millis(50);

const CONSUMER: &[(&str, &str)] = &[
    ("auto.offset.reset", "earliest"),
    ("isolation.level", "read_committed"),
    ("fetch.max.bytes", "1048576"),
    ("fetch.max.wait.ms", "50"),
];

/// Settings that may let records pass. Of two that help alike, the later one is named.
const REMEDIES: &[(&str, &str)] = &[
    ("key.converter.form", "id"),
    ("value.converter.text.field", "message"),
    ("value.converter.ottla.long.numbers", "text"),
    ("key.converter", AUTO_CONVERTER),
    ("value.converter", AUTO_CONVERTER),
    ("key.ignore", "true"),
    ("quote.identifiers", "true"),
    (GUESS_COLUMNS.name, "true"),
];

/// A sink that a user is about to create.
pub(super) struct Trial<'a> {
    pub(super) worker: &'a Worker,
    pub(super) caller: &'a Caller,
    pub(super) clients: Clients,
    pub(super) built_in: &'a BuiltIn,
}

/// What has become of some records.
#[derive(Default)]
struct Outcome {
    tried: usize,
    failed: usize,
    /// Why the first has failed.
    cause: Option<String>,
}

impl Trial<'_> {
    /// Fails with [`TaskError::Stop`] if nine in ten of a topic's first records do not pass. Fewer are a warning.
    pub(super) async fn run(&self, context: &TaskContext) -> Result<(), TaskError> {
        let settings = &context.settings;
        let count =
            settings.get(TRY_RECORDS.name).map(|count| count.trim()).or_else(|| TRY_RECORDS.default_text());
        let count: usize = count.and_then(|count| count.parse().ok()).unwrap_or_default();
        if count == 0 {
            return Ok(());
        }
        let fixed = vec![("enable.auto.commit", "false".to_owned()), ("max.poll.records", count.to_string())];
        let mut consumer = self.clients.consumer(CONSUMER, fixed)?;
        for topic in existing_topics(&self.clients, settings).await?.into_iter().take(TOPICS_MAX) {
            let records =
                first_records(&mut consumer, &topic, count).await.map_err(|error| consumer_error(&error))?;
            let Outcome { tried, failed, cause } = self.outcome(settings, &records).await?;
            let Some(cause) = cause else { continue };
            let problem =
                format!("{failed} of the first {tried} records of {topic} cannot be written: {cause}");
            if failed * 10 < tried * 9 {
                context.warnings.condition(topic, problem);
                continue;
            }
            return Err(TaskError::Stop(match self.remedy(settings, &records).await {
                Some(remedy) => format!("{}. They pass with: {remedy}", problem.trim_end_matches('.')),
                None => {
                    let problem = problem.trim_end_matches('.');
                    format!("{problem}. If later records differ, skip this check with {}=0", TRY_RECORDS.name)
                }
            }));
        }
        Ok(())
    }

    async fn outcome(&self, settings: &Settings, records: &[ConsumerRecords]) -> Result<Outcome, TaskError> {
        let mut outcome = Outcome::default();
        if records.is_empty() {
            return Ok(outcome);
        }
        let mut pipeline = Pipeline::of(self.worker, self.caller, self.built_in, settings)?;
        let mut check = (self.built_in.checks.records)(settings)?;
        // Tombstones do not show the format.
        for raw in records
            .iter()
            .flat_map(ConsumerRecords::iter)
            .filter(|raw| raw.value().is_some())
            .collect::<Vec<_>>()
        {
            let cause = match pipeline.read(&raw).await {
                Ok(record) => record.and_then(|record| check(&record).err()),
                Err(Refusal::Record(failure)) => Some(failure.cause),
                Err(Refusal::Task(error)) => return Err(error),
            };
            outcome.tried += 1;
            outcome.failed += usize::from(cause.is_some());
            outcome.cause = outcome.cause.or(cause);
        }
        Ok(outcome)
    }

    /// Tries all remedies at once, and then leaves out each one that is not needed.
    async fn remedy(&self, settings: &Settings, records: &[ConsumerRecords]) -> Option<String> {
        let with = |remedies: &[(&str, &str)]| {
            let mut settings = settings.clone();
            settings.extend(remedies.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
            settings
        };
        let mut needed = REMEDIES.to_vec();
        let best =
            self.outcome(&with(&needed), records).await.ok().filter(|best| best.failed * 2 <= best.tried)?;
        for remedy in REMEDIES {
            let mut others = needed.clone();
            others.retain(|other| other != remedy);
            if self.outcome(&with(&others), records).await.is_ok_and(|outcome| outcome.failed <= best.failed)
            {
                needed = others;
            }
        }
        // Other keys would hide what the sink says about a table of SQL.
        let loses_rows = needed.contains(&REMEDIES[0])
            && records.iter().flat_map(ConsumerRecords::iter).all(|raw| raw.key().is_some());
        let words: Vec<String> = needed.iter().map(|(key, value)| format!("{key}={value}")).collect();
        (!loses_rows).then(|| words.join(" "))
    }
}

/// About so many records, or all that the topic has.
async fn first_records(
    consumer: &mut Consumer,
    topic: &str,
    count: usize,
) -> Result<Vec<ConsumerRecords>, ConsumerError> {
    let client = consumer.client().clone();
    let partitions = client.metadata().topic(&topic.into(), client.deadline()).await?.partitions.len();
    let partitions: Vec<_> =
        (0..).take(partitions).map(|number| TopicPartition::new(topic, number)).collect();
    consumer.assign(partitions.clone()).await?;
    let (mut records, mut read) = (Vec::new(), 0);
    while read < count && partitions.iter().any(|partition| consumer.current_lag(partition) != Some(0)) {
        let polled = consumer.poll(POLL).await?;
        read += polled.iter().count();
        records.extend((!polled.is_empty()).then_some(polled));
    }
    Ok(records)
}
